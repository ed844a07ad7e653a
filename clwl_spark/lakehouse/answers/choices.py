"""The hops of each path on which a queue manager chooses, and the ends that follow from them.

A final delivery is not a choice. An end belongs to the last choice before it.
"""

from collections import Counter, defaultdict
from collections.abc import Container, Iterator, Mapping, Sequence
from dataclasses import dataclass
from typing import NamedTuple

import pyarrow as pa
import pyarrow.compute as pc

from clwl_spark.lakehouse.answers.endings import final_endings, is_harm, progress_of
from clwl_spark.lakehouse.answers.final_counts import IS_REROUTED, FinalCounts, Path
from clwl_spark.lakehouse.answers.standings import NO_HOST, Plan
from clwl_spark.mq.vocabulary import Disposition, Via
from clwl_spark.routing.arrow_rows import as_tuples
from clwl_spark.rows import Row
from clwl_spark.tables import columns as c
from clwl_spark.tables.backlogs import DELAYED_UNTIL
from clwl_spark.tables.counts import FIRST_PUT, LAST_PUT, OUTCOME_HOP, PATH_ID, STEP, WEIGHT
from clwl_spark.tables.hops import AT_QMGR, CAUSE, COPIES, DISPOSITION, HAPPENS, HOP

Plans = Mapping[int | None, Plan]


class Chooser(NamedTuple):
    """An application's put, and the put that it leads to on the queue manager that chooses.

    The fields are columns of `host_shares`.
    """

    object_type: str
    object_name: str
    object_qmgr: str
    qmgr: str
    hop: int
    via: str
    at_object_name: str
    at_object_qmgr: str


class Bucket(NamedTuple):
    """A path's messages that were put in the same ten minutes. Times are in microseconds.

    `known` are those whose snapshot is not quarantined.
    """

    start: int
    messages: int
    known: int
    first_put: int
    last_put: int


@dataclass(slots=True)
class Choice:
    """One choice on a path.

    Attributes:
        happens: False if the message stops earlier, or chooses again after a wait.
        is_kept: the gateway keeps the message on a queue of its own, without choosing.
        is_shown: False for such a gateway if it has never chosen for this put.
        ends: the ends per message that belong to this choice; above 1 only for a publication.
        by_progress: those ends, by their value of `progress`.
        cause: a cause of their harm, and `detail` what is wrong.
        doubt: why the end of a put without a route is not known.
    """

    chooser: Chooser
    step: Row
    happens: bool
    is_kept: bool
    by_progress: dict[str, float]
    is_shown: bool = True
    ends: float = 0.0
    cause: str | None = None
    detail: str | None = None
    doubt: str | None = None

    @property
    def host(self) -> str:
        return str(self.step[c.DEST_QMGR] or NO_HOST)

    @property
    def is_balanced(self) -> bool:
        """Whether the balancing chose the route, at the put."""
        return not (self.step[c.BOUND] or self.step[IS_REROUTED] or self.step[c.REASON])

    def sums(self, buckets: Sequence[Bucket]) -> dict[str, float]:
        """Return the counts of `host_shares` for some of the path's messages."""
        step = self.step
        messages = sum(bucket.messages for bucket in buckets)
        known = sum(bucket.known for bucket in buckets)
        arrived = self.by_progress["arrived"] + self.by_progress["arrived_late"]
        waiting = self.by_progress["waiting"]
        failed = self.by_progress["failed"]
        unknown = round(self.ends - arrived - waiting - failed, 12)
        return {
            "messages": messages,
            "arrived": known * arrived,
            "waiting": known * waiting,
            "failed": known * failed,
            "unknown": known * unknown + (messages - known) * self.ends,
            "forwarded": 0 if self.ends else messages,
            "bound": messages if step[c.BOUND] else 0,
            "delayed": messages if step[DELAYED_UNTIL] else 0,
            "rerouted": messages if step[IS_REROUTED] and not step[c.BOUND] else 0,
        }


def plan_ids_of(paths: Mapping[int, Path]) -> set[int | None]:
    return {step[c.PLAN_ID] for path in paths.values() for step in path}


def find_choices(
    paths: Mapping[int, Path],
    endings: Mapping[int, Sequence[Row]],
    plans: Plans,
    earlier_choosers: Container[Chooser] = (),
) -> list[Choice]:
    """Return the choices on some paths. `earlier_choosers` have made a choice before."""
    by_path = {path_id: list(_choices_on(path, plans)) for path_id, path in paths.items()}
    choices = [choice for on_path in by_path.values() for choice in on_path]
    # A gateway that stops forwarding must keep its rows, or its hosts would vanish without reason.
    choosers = {choice.chooser for choice in choices if not choice.is_kept}
    for choice in choices:
        choice.is_shown = choice.chooser in choosers or choice.chooser in earlier_choosers
    for path_id, on_path in by_path.items():
        shown = [choice for choice in on_path if choice.is_shown]
        if shown:
            _assign_ends(shown, list(final_endings(paths[path_id], endings)))
    return choices


def _choices_on(path: Path, plans: Plans) -> Iterator[Choice]:
    target = (path[0][c.OBJECT_TYPE], path[0][c.OBJECT_NAME], path[0][c.OBJECT_QMGR])
    first_puts: dict[tuple[int, str], Row] = {}
    for step in path:
        hop = max(step[HOP], 1)
        plan = plans.get(step[c.PLAN_ID])
        # A reallocation puts a message again, but it remains a result of the hop's first put.
        put = first_puts.setdefault((hop, step[AT_QMGR]), step)
        if hop == 1:
            is_choice = True
        elif step[c.REASON]:
            is_choice = plan is not None and plan.has_remote_candidate
        else:
            is_choice = not step[c.IS_LOCAL] or (plan is not None and plan.has_remote_route)
        if is_choice or _leads_to_own_queue(step):
            via = put[c.VIA] or (plan and plan.row[c.VIA]) or Via.LOCAL.value
            qmgr = step[AT_QMGR] or step[c.QMGR]
            chooser = Chooser(*target, qmgr, hop, via, put[c.OBJECT_NAME], put[c.OBJECT_QMGR])
            happens = step[HOP] == OUTCOME_HOP or bool(step[HAPPENS])
            yield Choice(chooser, step, happens, not is_choice, defaultdict(float))


def _leads_to_own_queue(step: Row) -> bool:
    """Return whether an alias leads to a queue on the gateway itself."""
    is_renamed = step[c.DEST_OBJECT] not in (None, step[c.OBJECT_NAME])
    names_other_qmgr = step[c.OBJECT_QMGR] not in (None, "", step[AT_QMGR])
    return bool(step[c.IS_LOCAL]) and (is_renamed or names_other_qmgr)


def _assign_ends(choices: Sequence[Choice], endings: Sequence[tuple[Row, Row]]) -> None:
    """Give each end of a path to the last of its choices before that end."""
    if not endings:  # As in `traffic`, the first hop then decides.
        for choice in choices:
            if choice.chooser.hop == 1 and choice.happens:
                choice.ends = 1.0
                choice.by_progress["failed" if choice.step[c.REASON] else "unknown"] = 1.0

    for step, ending in endings:
        ranks = [_closeness(choice, step) for choice in choices]
        last = choices[ranks.index(max(ranks))]
        last.ends += ending[COPIES]
        last.by_progress[progress_of(step, ending)] += ending[COPIES]
        if is_harm(ending):
            last.cause = least(last.cause, ending[CAUSE])
            last.detail = least(last.detail, ending["detail"])
        if ending[DISPOSITION] == Disposition.UNKNOWN and last.host == NO_HOST:
            last.doubt = least(last.doubt, ending["detail"] or "")


def _closeness(choice: Choice, step: Row) -> tuple[int, ...]:
    """Rank a choice as the last before a step. A publication's copies make several on one hop."""
    hop = choice.chooser.hop
    leads_there = choice.host in (step[AT_QMGR], step[c.DEST_QMGR])
    return choice.happens, hop <= step[HOP], hop, choice.step[STEP] == step[STEP], leads_there


def least(*texts: str | None) -> str | None:
    """Return the first of some texts in sorted order; None if there is none."""
    return min((text for text in texts if text is not None), default=None)


def buckets_by_path(final: FinalCounts) -> dict[int, list[Bucket]]:
    """Return the messages of each path that has any, in the order of their times."""
    counts = final.counts
    times = {name: counts[name].cast(pa.int64()) for name in (c.PUT_TIME, FIRST_PUT, LAST_PUT)}
    known = pc.if_else(final.is_quarantined, 0, counts[WEIGHT])
    rows = pa.table({PATH_ID: counts[PATH_ID], WEIGHT: counts[WEIGHT], "known": known, **times})
    rows = rows.filter(pc.greater(rows[WEIGHT], 0))
    totals = [(WEIGHT, "sum"), ("known", "sum"), (FIRST_PUT, "min"), (LAST_PUT, "max")]
    sums = rows.group_by([PATH_ID, c.PUT_TIME], use_threads=False).aggregate(totals)
    buckets = defaultdict(list)
    for path_id, *cells in as_tuples(sums.sort_by(c.PUT_TIME)):
        buckets[path_id].append(Bucket(*cells))
    return dict(buckets)


def channel_turns(
    paths: Mapping[int, Path], buckets: Mapping[int, Sequence[Bucket]], plans: Plans
) -> Counter[tuple[str, ...]]:
    """Count how often the balancing chose each channel, which all queues share.

    The keys are the snapshot, the queue manager that chose, and a value of `turn_of`.
    """
    turns: Counter[tuple[str, ...]] = Counter()
    for path_id, path in paths.items():
        messages = sum(bucket.messages for bucket in buckets.get(path_id, ()))
        for step in path:
            plan = plans.get(step[c.PLAN_ID])
            is_balanced = not (step[c.BOUND] or step[IS_REROUTED])
            happens = step[HOP] == OUTCOME_HOP or step[HAPPENS]
            if plan and plan.has_remote_route and is_balanced and happens:
                qmgr = step[AT_QMGR] or step[c.QMGR]
                turns[step[c.SNAPSHOT_ID], qmgr, *turn_of(step)] += messages
    return turns


def turn_of(route: Row) -> tuple[str, str]:
    """Return the host and channel of a step or candidate. A local instance takes turns too."""
    return route[c.DEST_QMGR], "" if route[c.IS_LOCAL] else route[c.CHANNEL]
