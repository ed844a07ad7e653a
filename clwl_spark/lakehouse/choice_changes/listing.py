"""List a period's changes of choice, each with the messages that it moved.

A chooser's *span* is a run of snapshots between two edits that can affect it, so one plan serves
for all of them. It is identified by its first position, which `edits` explains.
"""

from bisect import bisect_right
from collections import Counter, defaultdict
from collections.abc import Callable, Collection, Iterator, Sequence
from dataclasses import asdict, dataclass, field
from datetime import datetime
from zoneinfo import ZoneInfo

from clwl_spark.lakehouse.choice_changes.chosen import sum_choices
from clwl_spark.lakehouse.choice_changes.edits import Edit, Subject, find_edits
from clwl_spark.lakehouse.choice_changes.effects import Effect, can_affect, effects_of
from clwl_spark.lakehouse.findings.causes import Cause, channel_cause, dated_episode, times_text
from clwl_spark.lakehouse.findings.model import MESSAGES, ChangedObject, PeriodFinding
from clwl_spark.lakehouse.store.lake import Lake
from clwl_spark.mq.algorithm.resolution import Request
from clwl_spark.mq.text.lists import join_names
from clwl_spark.mq.text.plurals import counted
from clwl_spark.routing.links.hops import load_plans
from clwl_spark.routing.paths.put_plans import PutPlan, plan_requests
from clwl_spark.routing.planning.plans import RuleSet
from clwl_spark.rows import Row
from clwl_spark.snapshots.catalog import SnapshotHead, snapshot_catalog
from clwl_spark.snapshots.views import DEFAULT_OBSERVER, read_topology
from clwl_spark.tables import CHANNEL_STATUS, OUTCOMES
from clwl_spark.tables import columns as c
from clwl_spark.tables.findings import FindingKind, FindingSeverity
from clwl_spark.tables.timestamps import (
    format_timestamp,
    from_epoch_micros,
    optional_timestamp,
    to_epoch_micros,
)


@dataclass(frozen=True, slots=True)
class ChoiceChange:
    """A change of one attribute that altered which hosts get a queue's messages.

    Attributes:
        until: when the attribute changed back; None = not in the period.
        is_recovery: it put a channel, queue or queue manager back into service.
        snapshot_id, previous_id: the first snapshot with the change, and the one before it.
        table, name: the object's table and name. `object` is its name in MQSC.
        observers: the queue managers that saw the change, if it is only in their cluster caches.
        attribute: the MQSC keyword. It is CLUSTER for an object that was added or removed.
        old, new: its values as MQSC parameters. `new` lists several if it changed again.
        messages: the estimated number that would otherwise have gone to another host.
        queues: the names that the affected puts use or resolve to.
        gained, lost: the hosts whose share rose and fell. A blank stands for puts that fail.
    """

    at: datetime
    until: datetime | None
    is_recovery: bool
    snapshot_id: str
    previous_id: str
    table: str
    qmgr: str
    name: str
    object: str
    observers: tuple[str, ...]
    column: str
    attribute: str
    old: str
    new: str
    messages: int
    queues: tuple[str, ...]
    gained: tuple[str, ...]
    lost: tuple[str, ...]

    @property
    def is_undone(self) -> bool:
        return self.until is not None and not self.is_recovery

    @property
    def text(self) -> str:
        """The object and its values: `CHANNEL(TO.DR1) on DR1: CLWLRANK(0) -> CLWLRANK(1)`."""
        seen = f", as seen by {join_names(self.observers)}" if self.observers else ""
        return f"{self.object} on {self.qmgr}{seen}: {self.old} -> {self.new}"

    @property
    def sentence(self) -> str:
        """`text`, with its times and the messages that it moved."""
        times = f"at {format_timestamp(self.at, 'seconds')}"
        if self.until and self.is_undone:
            times += f", undone at {format_timestamp(self.until, 'seconds')}"
        queues = join_names(self.queues)
        if not self.messages:
            return f"{self.text} {times}. It changed the choice for {queues}, but moved no message."
        lost = join_names(host or "no host" for host in self.lost)
        gained = join_names(host or "no host" for host in self.gained)
        moved = f"{counted(self.messages, 'message')} for {queues} from {lost} to {gained}"
        return f"{self.text} {times}. It moved {moved}."

    def as_cause(self, zone: ZoneInfo) -> Cause:
        """Return the change as the cause of a finding, with its times on the clocks of a zone."""
        changed = ChangedObject(self.qmgr, self.object, self.old, self.new)
        end = self.until if self.is_undone else None
        if self.table == CHANNEL_STATUS.name and not self.is_recovery:
            is_retrying = self.new == "STATUS(RETRYING)"
            host = self.lost[0] if is_retrying and len(self.lost) == 1 else ""
            subject, state = channel_cause(self.name, self.qmgr, host)
        elif self.column == c.SUSPENDED:
            verb = "resumed" if self.is_recovery else "suspended"
            subject = f"{verb}:{self.qmgr}"
            state = f"{self.qmgr} was {verb}"
        else:
            subject = f"{self.attribute.lower()}:{self.name}@{self.qmgr}"
            state = f"{self.object} on {self.qmgr} had {self.new} instead of {self.old}"
        clause = f"{state} {times_text(self.at, end, zone)}"
        return Cause(dated_episode(subject, self.at), clause, changed)

    def as_finding(self, zone: ZoneInfo) -> PeriodFinding:
        cause = self.as_cause(zone)
        return PeriodFinding(
            key=f"change:{self.attribute}:{self.name}@{self.qmgr}",
            kind=FindingKind.CHANGE,
            severity=FindingSeverity.INFO,
            text=self.sentence,
            since=self.at,
            until=self.until if self.is_undone else None,
            subject=self.attribute,
            host=", ".join(sorted({*self.lost, *self.gained} - {""})),
            queue=", ".join(self.queues),
            actual=float(self.messages),
            unit=MESSAGES,
            cause=cause.clause,
            change=cause.change,
            episode=cause.episode,
        )

    def to_json(self) -> Row:
        """Return the change, with its times in ISO 8601."""
        document = asdict(self)
        del document["column"]
        return document | {
            "at": format_timestamp(self.at),
            "until": optional_timestamp(self.until),
            "is_undone": self.is_undone,
            "text": self.sentence,
        }


@dataclass(slots=True)
class _Chooser:
    """A put on the queue manager that chooses, with its plans and messages by position.

    Attributes:
        names: what the applications put to, and what that resolves to.
        choices: the positions and hosts for which a message chose, and was not bound already.
        edits: those that can affect it. `starts` are the first positions of its spans.
    """

    put: Request
    names: set[str] = field(default_factory=set)
    plans: dict[int, PutPlan] = field(default_factory=dict)
    received: dict[int, Counter[str]] = field(default_factory=lambda: defaultdict(Counter))
    choices: set[tuple[int, str]] = field(default_factory=set)
    edits: Sequence[Edit] = ()
    starts: Sequence[int] = (0,)

    def span_of(self, position: int) -> int:
        return self.starts[bisect_right(self.starts, position) - 1]

    def divide_into_spans(self, edits: Sequence[Edit]) -> None:
        """Keep the edits that can affect it, and index its plans and messages by span."""
        plans = {put.plan[c.PLAN_ID]: put for put in self.plans.values()}.values()
        self.edits = [edit for edit in edits if can_affect(edit, plans)]
        self.starts = sorted({0, *(start for edit in self.edits for start in edit.boundaries)})
        self.plans = {self.span_of(position): plan for position, plan in self.plans.items()}
        by_position = self.received
        self.received = defaultdict(Counter)
        for position, hosts in by_position.items():
            self.received[self.span_of(position)] += hosts

    def comparisons(self) -> set[tuple[int, int]]:
        """Return pairs of spans: the one before an edit, and one in which that edit holds."""
        pairs = set()
        for edit in self.edits:
            first = edit.positions[0]
            spans = {span for span, hosts in self.received.items() if hosts and edit.holds_at(span)}
            # A changed definition is news before it moves a message. A brief outage is not.
            if edit.subject.table != CHANNEL_STATUS.name:
                spans.add(first)
            pairs |= {(self.span_of(first - 1), span) for span in spans}
        return pairs

    def effects(self) -> Iterator[Effect]:
        """Yield each edit's effect in each span, compared with the choice just before the edit."""
        for before, now in self.comparisons():
            # The edits are in order of time, so an attribute's latest one is kept.
            latest = {edit.subject: edit for edit in self.edits if edit.separates(before, now)}
            between = list(latest.values())
            received = self.received[now]
            chosen = {host for at, host in self.choices if before < self.span_of(at) <= now}
            plans = (self.plans[before], self.plans[now])
            for effect in effects_of(between, *plans, received, chosen):
                edit = effect.edit
                # The other edits are compared with their own earlier choice.
                if edit.holds_at(now) and self.span_of(edit.positions[0] - 1) == before:
                    yield effect


def list_choice_changes(
    lake: Lake,
    get_rule_set: Callable[[], RuleSet],
    *,
    names: Collection[str] = (),
    sender: str | None = None,
) -> list[ChoiceChange]:
    """Return the changes of choice in a lake's period, those that moved most messages first.

    It runs no query unless an attribute that planning reads has changed in the period.

    Args:
        get_rule_set: returns the rules for the plans that no message has needed.
        names: selects the puts that use or resolve to one of these names.
        sender: counts only the messages that were first put on this queue manager.
    """
    heads = _snapshots_of_period(lake)
    edits = find_edits(lake, heads)
    if not (edits and lake.exists(OUTCOMES.name)):
        return []

    choosers = _read_choosers(lake, heads, sender)
    choosers = [each for each in choosers if not names or each.names.intersection(names)]
    for chooser in choosers:
        chooser.divide_into_spans(edits)
    _add_missing_plans(lake, choosers, heads, get_rule_set)

    # Several cluster caches can show the same edit.
    alike: dict[tuple[Subject, int, str], list[tuple[Effect, _Chooser]]] = defaultdict(list)
    for chooser in choosers:
        for effect in chooser.effects():
            edit = effect.edit
            subject = edit.subject._replace(observer=DEFAULT_OBSERVER)
            alike[subject, edit.positions[0], str(edit.values)].append((effect, chooser))
    changes = [_sum_effects(effects, heads) for effects in alike.values()]
    return sorted(changes, key=lambda change: (-change.messages, change.at, change.text))


def _snapshots_of_period(lake: Lake) -> list[SnapshotHead]:
    """Return the snapshot in force before the lake's period, and those that take effect in it."""
    heads = snapshot_catalog(lake, or_empty=True).valid
    if lake.span.until:
        until = to_epoch_micros(lake.span.until)
        heads = [head for head in heads if (head.valid_from or 0) < until]
    if lake.span.since:
        since = to_epoch_micros(lake.span.since)
        earlier = sum((head.valid_from or 0) < since for head in heads)
        heads = heads[max(earlier - 1, 0) :]
    return heads


def _read_choosers(lake: Lake, heads: Sequence[SnapshotHead], sender: str | None) -> list[_Chooser]:
    """Return the choosers that have a stored plan under these snapshots."""
    positions = {head.snapshot_id: position for position, head in enumerate(heads)}
    rows = sum_choices(lake, list(positions))
    rows = [
        row for row in rows if row[c.SNAPSHOT_ID] in positions and sender in (None, row["sender"])
    ]
    plans = load_plans(lake, sorted({row[c.PLAN_ID] for row in rows} - {None}))

    choosers: dict[Request, _Chooser] = {}
    for row in rows:
        target = (row[c.OBJECT_TYPE], row["at_object_name"], row["at_object_qmgr"], row[c.VIA])
        put = Request("", row[c.QMGR], *target)
        chooser = choosers.setdefault(put, _Chooser(put))
        position = positions[row[c.SNAPSHOT_ID]]
        chooser.received[position][row["host"]] += row["messages"]
        if row["messages"] and not row["is_bound"]:
            chooser.choices.add((position, row["host"]))
        chooser.names |= {row[c.OBJECT_NAME], put.object_name}
        if plan := plans.get(row[c.PLAN_ID]):
            chooser.plans[position] = plan
            chooser.names.add(plan.plan[c.RESOLVED_OBJECT] or put.object_name)
    return [chooser for chooser in choosers.values() if chooser.plans]


def _add_missing_plans(
    lake: Lake,
    choosers: Sequence[_Chooser],
    heads: Sequence[SnapshotHead],
    get_rule_set: Callable[[], RuleSet],
) -> None:
    """Plan, in one pass, the spans that are to be compared but have no stored plan."""
    missing = {
        chooser.put._replace(snapshot_id=heads[span].snapshot_id): (chooser, span)
        for chooser in choosers
        for pair in chooser.comparisons()
        for span in pair
        if span not in chooser.plans
    }
    if not missing:
        return
    topology = read_topology(lake, sorted({request.snapshot_id for request in missing}))
    for request, plan in plan_requests(missing, topology, get_rule_set()).items():
        chooser, span = missing[request]
        chooser.plans[span] = plan


def _sum_effects(
    found: Sequence[tuple[Effect, _Chooser]], heads: Sequence[SnapshotHead]
) -> ChoiceChange:
    """Combine the effects that one edit had on all choosers."""
    observers = set()
    messages = []
    queues: set[str] = set()
    gained: set[str] = set()
    lost: set[str] = set()
    for effect, chooser in found:
        observers.add(effect.edit.subject.observer)
        messages.append(effect.messages)
        queues.update(chooser.names)
        gained.update(effect.gained)
        lost.update(effect.lost)

    first_effect, _ = found[0]
    edit = first_effect.edit
    first = edit.positions[0]
    texts = edit.value_texts()
    is_only_cached = observers.isdisjoint((DEFAULT_OBSERVER, edit.subject.qmgr))
    return ChoiceChange(
        at=from_epoch_micros(heads[first].valid_from or 0),
        until=None if edit.end is None else from_epoch_micros(heads[edit.end].valid_from or 0),
        is_recovery=edit.is_recovery,
        snapshot_id=heads[first].snapshot_id,
        previous_id=heads[first - 1].snapshot_id,
        table=edit.subject.table,
        qmgr=edit.subject.qmgr,
        name=edit.subject.name,
        object=edit.object,
        observers=tuple(sorted(observers)) if is_only_cached else (),
        column=edit.subject.column,
        attribute=edit.keyword,
        old=texts[0],
        new=" -> ".join(dict.fromkeys(texts[1:])),
        messages=max(round(sum(messages)), 0),
        queues=tuple(sorted(queues)),
        gained=tuple(sorted(gained)),
        lost=tuple(sorted(lost)),
    )
