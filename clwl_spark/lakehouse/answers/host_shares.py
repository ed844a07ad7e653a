"""Derive a day's rows of `host_shares`: each chooser's stretches, and the messages of each host.

A stretch in which a host was behind has two *phases*: while it catches up, and afterwards.
"""

from collections import Counter, defaultdict
from collections.abc import Collection, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from datetime import date
from functools import cached_property
from typing import Final

import pyarrow as pa

from clwl_spark.lakehouse.answers.choices import (
    Bucket,
    Choice,
    Chooser,
    Plans,
    buckets_by_path,
    channel_turns,
    find_choices,
    least,
    plan_ids_of,
    turn_of,
)
from clwl_spark.lakehouse.answers.days import midnights
from clwl_spark.lakehouse.answers.final_counts import FinalCounts
from clwl_spark.lakehouse.answers.share_reasons import Balance, HostChanges, Received, explain_share
from clwl_spark.lakehouse.answers.standings import NO_HOST, read_plans
from clwl_spark.lakehouse.answers.stretches import Stretch, Stretches, stretch_under
from clwl_spark.lakehouse.store.lake import Lake
from clwl_spark.lakehouse.store.time_ranges import END
from clwl_spark.lakehouse.store.zone import lake_zone
from clwl_spark.mq.vocabulary import DEFAULT_OBSERVER
from clwl_spark.rows import Row, group_by
from clwl_spark.snapshots.catalog import snapshot_catalog
from clwl_spark.tables import QUEUE_MANAGERS
from clwl_spark.tables import columns as c
from clwl_spark.tables.counts import FIRST_PUT, LAST_PUT, PATH_ID, PUT_DATE, WEIGHT
from clwl_spark.tables.published import HOST_SHARES
from clwl_spark.tables.timestamps import FIRST

_SCHEMA: Final = HOST_SHARES.arrow(HOST_SHARES.names)
_SUMS: Final = (
    *(WEIGHT, "arrived", "waiting", "failed", "unknown"),
    *("forwarded", c.BOUND, "delayed", "rerouted"),
)


class _Snapshots:
    """When each of a lake's snapshots is in force, and the CLWLMRUC under some of them."""

    def __init__(self, lake: Lake, used_ids: Collection[str]) -> None:
        catalog = snapshot_catalog(lake, or_empty=True)
        self.starts = {head.snapshot_id: head.valid_from for head in catalog.ordered}
        self.ends: dict[str, int] = {}
        """Only the snapshots that routing uses have an end, which is END for the last."""
        self._captures: dict[str, str] = {}
        capture_id = ""
        next_starts = [*(ref.valid_from for ref in catalog.refs[1:]), END]
        for head, end in zip(catalog.valid, next_starts, strict=False):
            self.ends[head.snapshot_id] = end
            # A snapshot that events have derived has no rows of its own in `queue_managers`.
            capture_id = head.snapshot_id if head.changed_tables is None else capture_id
            if head.snapshot_id in used_ids:
                self._captures[head.snapshot_id] = capture_id

        self._limits: dict[tuple[str, str], list[int]] = defaultdict(list)
        capture_ids = sorted(set(self._captures.values()))
        names = [c.SNAPSHOT_ID, c.QMGR, c.OBSERVER, c.CLWLMRUC]
        rows = lake.in_memory(QUEUE_MANAGERS.name, c.SNAPSHOT_ID, capture_ids, names=names)
        for row in rows.to_pylist():
            if row[c.OBSERVER] in (DEFAULT_OBSERVER, row[c.QMGR]) and row[c.CLWLMRUC] is not None:
                self._limits[row[c.SNAPSHOT_ID], row[c.QMGR]].append(row[c.CLWLMRUC])

    def order(self, snapshot_id: str) -> tuple[int, str]:
        start = self.starts.get(snapshot_id)
        return FIRST if start is None else start, snapshot_id

    def clwlmruc(self, snapshot_ids: Collection[str], qmgr: str) -> int | None:
        """Return a queue manager's lowest CLWLMRUC under some snapshots; None if unknown."""
        captures = {self._captures.get(snapshot_id, "") for snapshot_id in snapshot_ids}
        limits = [limit for each in captures for limit in self._limits.get((each, qmgr), ())]
        return min(limits, default=None)


@dataclass
class _Part:
    """A stretch's part of one day: its snapshots, and each choice that has messages."""

    stretch: Stretch
    snapshot_ids: list[str] = field(default_factory=list)
    counted: list[tuple[Choice, Sequence[Bucket]]] = field(default_factory=list)


@dataclass
class DayShares:
    """The choices of one day. `rows` continues the `stretches` of the day before, in place."""

    day: date
    final: FinalCounts
    stretches: Stretches
    _selected: Collection[int] | None = None

    def select(self, path_ids: Collection[int]) -> None:
        """Count only some paths, before any choice is read. All still take the channels' turns."""
        self._selected = path_ids

    @cached_property
    def _midnights(self) -> tuple[int, int]:
        return midnights(self.day, lake_zone(self.final.lake))

    @cached_property
    def buckets(self) -> Mapping[int, Sequence[Bucket]]:
        return buckets_by_path(self.final)

    @cached_property
    def choices(self) -> list[Choice]:
        paths = self.final.paths
        if self._selected is not None:
            paths = {path_id: paths[path_id] for path_id in paths if path_id in self._selected}
        choosers = {chooser for chooser, stretch in self.stretches.items() if stretch.has_chosen}
        return find_choices(paths, self.final.endings, self.plans, choosers)

    @cached_property
    def plans(self) -> Plans:
        """The plans of the day's paths, and those of the stretches that these may continue."""
        paths = self.final.paths
        plan_ids = plan_ids_of(paths)
        names = {path[0][c.OBJECT_NAME] for path in paths.values()}
        for chooser, stretch in self.stretches.items():
            if chooser.object_name in names:
                plan_ids |= {stretch.plan_id, stretch.previous_plan_id, stretch.last_plan_id}
        return read_plans(self.final.lake, plan_ids)

    @cached_property
    def _turns(self) -> Counter[tuple[str, ...]]:
        return channel_turns(self.final.paths, self.buckets, self.plans)

    @cached_property
    def _snapshots(self) -> _Snapshots:
        used_ids = {choice.step[c.SNAPSHOT_ID] for choice in self.choices}
        return _Snapshots(self.final.lake, used_ids)

    def buckets_of(self, choice: Choice) -> Sequence[Bucket]:
        """Return the messages that a row of `host_shares` counts for a choice."""
        is_counted = choice.happens and choice.is_shown
        return self.buckets.get(choice.step[PATH_ID], ()) if is_counted else ()

    def rows(self) -> pa.Table:
        """Return the day's rows of `host_shares`. Call it only once."""
        rows: list[Row] = []
        for chooser, choices in group_by(self.choices, lambda choice: choice.chooser).items():
            for part in self._parts(chooser, choices):
                if part.counted:
                    self._add_counts(chooser, part)
                    rows += self._rows_of(chooser, part)
        return pa.Table.from_pylist(rows, _SCHEMA)

    def _parts(self, chooser: Chooser, choices: Sequence[Choice]) -> list[_Part]:
        """Divide a chooser's day into stretches, and remember the last of them."""
        snapshots = self._snapshots
        relevant = [choice for choice in choices if self._shows_choice(choice)]
        by_snapshot = group_by(relevant, lambda choice: choice.step[c.SNAPSHOT_ID])
        stretch = self.stretches.get(chooser)
        plans = [self.plans.get(choice.step[c.PLAN_ID]) for choice in relevant]
        queues = [plan.row[c.RESOLVED_OBJECT] for plan in plans if plan]
        earlier_queue = stretch.any_queue if stretch else None
        any_queue = max(filter(None, [*queues, earlier_queue]), default=None)

        parts: list[_Part] = []
        for snapshot_id in sorted(by_snapshot, key=snapshots.order):
            under = by_snapshot[snapshot_id]
            stretch = stretch_under(stretch, under, self.plans, snapshots.starts.get(snapshot_id))
            stretch.any_queue = any_queue
            stretch.has_chosen = choices[0].is_shown
            self.stretches[chooser] = stretch
            if not parts or parts[-1].stretch is not stretch:
                parts.append(_Part(stretch))
            parts[-1].snapshot_ids.append(snapshot_id)
            counted = [(choice, self.buckets_of(choice)) for choice in under]
            parts[-1].counted += [(choice, buckets) for choice, buckets in counted if buckets]
        return parts

    def _shows_choice(self, choice: Choice) -> bool:
        """Return whether a choice says how its chooser chose, even if no message has kept to it."""
        step = choice.step
        is_known = choice.happens or step[c.PLAN_ID] in self.plans
        is_in_use = step[c.SNAPSHOT_ID] in self._snapshots.ends
        return bool(self.buckets_of(choice)) or (is_known and is_in_use)

    def _add_counts(self, chooser: Chooser, part: _Part) -> None:
        """Add a day's part to the totals of its stretch."""
        stretch = part.stretch
        # The first capture also serves earlier puts.
        first_put = min(buckets[0].first_put for _, buckets in part.counted)
        stretch.began_at = min(first_put, END if stretch.began_at is None else stretch.began_at)
        for choice, buckets in part.counted:
            if choice.is_balanced:
                host = choice.host
                messages = sum(bucket.messages for bucket in buckets)
                stretch.balanced[host] = stretch.balanced.get(host, 0) + messages
                first_turn = stretch.first_turns.get(host, END)
                stretch.first_turns[host] = min(first_turn, buckets[0].start)

        plan = self.plans.get(stretch.plan_id)
        used_ids = {choice.step[c.SNAPSHOT_ID] for choice, _ in part.counted}
        for host, channel in dict.fromkeys(map(turn_of, plan.survivors if plan else ())):
            turns = sum(self._turns[each, chooser.qmgr, host, channel] for each in used_ids)
            stretch.turns[host] = stretch.turns.get(host, 0) + turns

    def _rows_of(self, chooser: Chooser, part: _Part) -> Iterator[Row]:
        """Yield a row for each host and phase of a stretch's part of the day."""
        stretch = part.stretch
        clwlmruc = self._snapshots.clwlmruc(part.snapshot_ids, chooser.qmgr)
        balance = Balance(stretch, self.plans.get(stretch.plan_id), chooser.qmgr, clwlmruc)
        changes = HostChanges(stretch, self.plans)
        last_start = max(buckets[-1].start for _, buckets in part.counted)
        caught_up_at = balance.caught_up_at(last_start)
        day_start, day_end = self._midnights
        ended_at = max(self._snapshots.ends.get(each, END) for each in part.snapshot_ids)

        phases = {False: (FIRST, caught_up_at), True: (caught_up_at, END)}
        for is_caught_up, (start, end) in phases.items():
            received = _received(part.counted, start, end)
            if not received:
                continue
            is_first_day = is_caught_up not in stretch.told
            if is_first_day:
                stretch.told.append(is_caught_up)
            changed_at = caught_up_at if is_caught_up else stretch.began_at or FIRST
            change = f"{balance.host_behind}: caught up" if is_caught_up else changes.text
            shared = {
                **chooser._asdict(),
                c.QUEUE: stretch.any_queue if stretch.is_kept else stretch.queue,
                PUT_DATE: self.day,
                "starts_at": max(changed_at, day_start),
                "ends_at": min(end, ended_at, day_end),
                c.SNAPSHOT_ID: stretch.snapshot_id,
                c.PLAN_ID: stretch.plan_id,
                "changed_at": changed_at,
                "change": change if is_first_day else None,
            }
            totals = Received.sum_of(received)
            for host in sorted({*changes.hosts, *received}):
                own = received.get(host, Received())
                standing = balance.standing(host)
                if host == NO_HOST and not (own.messages or standing.expected_share):
                    continue
                has_changed = balance.is_behind(host) if is_caught_up else changes.concerns(host)
                kind, reason = explain_share(host, own, totals, balance, is_caught_up=is_caught_up)
                is_kept = stretch.is_kept and host == chooser.qmgr
                yield {
                    **shared,
                    **{name: own.sums.get(name, 0) for name in _SUMS},
                    "host": host or None,
                    "share": own.messages / totals.messages,
                    "expected_share": 1.0 if is_kept else standing.expected_share,
                    "rule": standing.rule,
                    "reason_kind": kind.value,
                    c.REASON: reason,
                    "has_changed": is_first_day and has_changed,
                    "cause": own.cause or None,
                    "detail": own.detail or None,
                    FIRST_PUT: own.first_put,
                    LAST_PUT: own.last_put,
                }


def _received(
    counted: Sequence[tuple[Choice, Sequence[Bucket]]], start: int, end: int
) -> dict[str, Received]:
    """Sum each host's messages that were put from `start` to `end`."""
    received: dict[str, Received] = defaultdict(Received)
    harmed: dict[str, dict[str, float]] = defaultdict(lambda: defaultdict(float))
    details: dict[tuple[str, str], str] = defaultdict(str)
    for choice, all_buckets in counted:
        buckets = [bucket for bucket in all_buckets if start <= bucket.start < end]
        if not buckets:
            continue
        host = choice.host
        own = received[host]
        sums = choice.sums(buckets)
        own.add(sums)
        own.reason_code = max(own.reason_code, choice.step[c.REASON] or 0)
        own.doubt = least(own.doubt, choice.doubt)
        own.first_put = min(buckets[0].first_put, END if own.first_put is None else own.first_put)
        own.last_put = max(buckets[-1].last_put, FIRST if own.last_put is None else own.last_put)
        if choice.cause is not None:
            harmed[host][choice.cause] += sums["waiting"] + sums["failed"]
            details[host, choice.cause] = max(details[host, choice.cause], choice.detail or "")

    for host, by_cause in harmed.items():
        _, cause = max((messages, cause) for cause, messages in by_cause.items())
        received[host].cause = cause
        received[host].detail = details[host, cause]
    return dict(received)
