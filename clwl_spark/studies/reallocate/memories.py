"""The balancing history that an event begins with.

It is that of the last routed batch, changed by the choices of all earlier events; routing itself
never sees those. Nothing of an event but its sums per channel is needed for that.

Source: SEMANTICS P29, with C1, P20 and P21 for the resets.
"""

from collections import defaultdict
from collections.abc import Sequence
from dataclasses import dataclass, field
from typing import Any

from pyspark.sql import DataFrame, Row
from pyspark.sql import functions as F

from clwl_spark.delta.lake import Lake
from clwl_spark.pipeline.snapshots.run_snapshots import known_snapshots
from clwl_spark.snapshots.catalog import snapshot_catalog
from clwl_spark.snapshots.history_resets import neighbours, resets
from clwl_spark.snapshots.neighbour_deltas import Differences, pair_rows
from clwl_spark.snapshots.views import VIEWER, read_topology
from clwl_spark.spark.frames import frame_from_rows
from clwl_spark.spark.materialize import Materialize
from clwl_spark.studies.reallocate.events import LakeEvent, done_events
from clwl_spark.tables import (
    BALANCE_HISTORY,
    OUTCOMES,
    REALLOCATION_CHOICES,
    SNAPSHOT_RESETS,
)
from clwl_spark.tables import columns as c
from clwl_spark.tables import waiting as w

Channel = tuple[str, str]


@dataclass
class PriorHistory:
    """What a queue manager remembers before its first new event.

    Attributes:
        counter: choices ever made.
        balance: (dest_qmgr, channel) -> [dest_seq_number, dest_seq_factor].
        brought: snapshots whose resets were brought.
        resetting: new events (by event_id) that set every factor to 0 before their first choice.
    """

    counter: int = 0
    balance: dict[Channel, list[int]] = field(default_factory=dict)
    brought: set[str] = field(default_factory=set)
    resetting: list[str] = field(default_factory=list)

    def to_json(self) -> dict[str, Any]:
        """As the worker reads it."""
        return {
            "counter": self.counter,
            "balance": [[*channel, *values] for channel, values in self.balance.items()],
            "resetting": self.resetting,
        }

    def add_choices(self, chosen: Sequence[Row], total: int) -> None:
        """Add what an earlier event chose: its rows of `reallocation_choices`, and how many."""
        for row in chosen:
            values = self.balance.setdefault((row[c.DEST_QMGR], row[c.CHANNEL]), [0, 0])
            values[0] = self.counter + row[w.LAST]
            values[1] += row[w.FACTOR]
        self.counter += total

    def reset(self) -> None:
        """Set every factor to 0; numbers and counter stay (C1)."""
        for values in self.balance.values():
            values[1] = 0


@dataclass(frozen=True, slots=True)
class _EventStep:
    """An event among others: which snapshots' resets it may bring."""

    event_id: str
    qmgr: str
    snapshot_id: str


def pasts(lake: Lake, events: Sequence[LakeEvent], keep: Materialize) -> dict[str, PriorHistory]:
    """The past of each event's queue manager, earlier events and all resets counted.

    Args:
        lake: with the routing's tables and earlier events.
        events: the new events, in order.
        keep: what to do with frames that several steps read.
    """
    qmgrs = sorted({event.what.qmgr for event in events})
    order = [pin.snapshot_id for pin in snapshot_catalog(lake).pins]
    by_qmgr = _routed(lake, qmgrs, order)
    earlier = _earlier(lake, qmgrs)
    steps = [_EventStep(row[w.EVENT_ID], row[c.QMGR], row[c.SNAPSHOT_ID]) for row in earlier]
    new = [_EventStep(x.event_id, x.what.qmgr, x.snapshot_id) for x in events]
    resetting = _resets(lake, by_qmgr, [*steps, *new], order, keep)
    chosen = _chosen(lake, [step.event_id for step in steps])
    for step, row in zip(steps, earlier, strict=True):
        past = by_qmgr[step.qmgr]
        if _brings_reset(past, step, order, resetting):
            past.reset()
        past.add_choices(chosen[step.event_id], row[w.CHOICES_MADE])
    for step in new:
        if _brings_reset(by_qmgr[step.qmgr], step, order, resetting):
            by_qmgr[step.qmgr].resetting.append(step.event_id)
    return by_qmgr


def _routed(lake: Lake, qmgrs: Sequence[str], order: Sequence[str]) -> dict[str, PriorHistory]:
    """The histories after the last routed batch; a choice's number is the counter then."""
    by_qmgr = {qmgr: PriorHistory(brought=set(order[:1])) for qmgr in qmgrs}
    rows = _of_qmgrs(lake.read(BALANCE_HISTORY.name), qmgrs).collect()
    for row in rows:
        past = by_qmgr[row[c.QMGR]]
        number, factor = row[c.DEST_SEQ_NUMBER], row[c.DEST_SEQ_FACTOR]
        past.balance[row[c.DEST_QMGR], row[c.CHANNEL]] = [number, factor]
        past.counter = max(past.counter, number)
    used = (
        _of_qmgrs(lake.read(OUTCOMES.name), qmgrs)
        .select(c.QMGR, c.SNAPSHOT_ID)
        .distinct()
        .collect()
    )
    pinned = [set(x.names) for x in known_snapshots(lake)]
    own: dict[str, set[str]] = defaultdict(set)
    for qmgr, snapshot_id in used:
        own[qmgr].add(snapshot_id)
    for qmgr, snapshot_ids in own.items():
        for snapshot_id in _last_ones(snapshot_ids, order, pinned):
            by_qmgr[qmgr].brought |= _brought_by(snapshot_id, order, pinned)
    return by_qmgr


def _last_ones(used: set[str], order: Sequence[str], pinned: Sequence[set[str]]) -> set[str]:
    """Of some snapshots the last of each run, and of those of none: others bring nothing more."""
    groups = [*(used & run for run in pinned), used.difference(*pinned)]
    return {x for group in groups for x in [y for y in order if y in group][-1:]}


def _brought_by(snapshot_id: str, order: Sequence[str], pinned: Sequence[set[str]]) -> set[str]:
    """The snapshots whose resets a routed message of this one brought (P21).

    Those up to its own that a run with its snapshot knew. Where a snapshot was put between two
    known ones, and messages of the later one were routed before and after, the tables do not say
    whose messages came after it: they count as those of this queue manager.
    """
    if snapshot_id not in order:
        return set()
    upto = set(order[: order.index(snapshot_id) + 1])
    known: set[str] = set().union(*(run for run in pinned if snapshot_id in run))
    return upto & (known or upto)


def _earlier(lake: Lake, qmgrs: Sequence[str]) -> list[Row]:
    """The events that ran before, in order."""
    return _of_qmgrs(done_events(lake), qmgrs).orderBy(w.EVENT_NUMBER).collect()


def _chosen(lake: Lake, event_ids: Sequence[str]) -> dict[str, list[Row]]:
    """What each earlier event chose."""
    by_event: dict[str, list[Row]] = defaultdict(list)
    if event_ids:
        rows = lake.read(REALLOCATION_CHOICES.name)
        for row in rows.where(F.col(w.EVENT_ID).isin(list(event_ids))).collect():
            by_event[row[w.EVENT_ID]].append(row)
    return by_event


def _resets(
    lake: Lake,
    by_qmgr: dict[str, PriorHistory],
    steps: Sequence[_EventStep],
    order: Sequence[str],
    keep: Materialize,
) -> set[tuple[str, str]]:
    """The (queue manager, snapshot) that reset, among those that events may bring."""
    before = dict(neighbours(order))
    wanted = {
        (step.qmgr, snapshot, before[snapshot])
        for step in steps
        for snapshot in order[
            1 : order.index(step.snapshot_id) + 1 if step.snapshot_id in order else 1
        ]
        if snapshot not in by_qmgr[step.qmgr].brought
    }
    if not wanted:
        return set()
    types = f"{VIEWER} string, snapshot_id string, previous_id string"
    pairs = frame_from_rows(lake.spark, sorted(wanted), types)
    keys = [c.QMGR, c.SNAPSHOT_ID, c.PREVIOUS_ID]
    known = lake.read_or_empty(SNAPSHOT_RESETS.name).join(
        F.broadcast(pairs.withColumnRenamed(VIEWER, c.QMGR)), keys, "left_semi"
    )
    verdicts = {
        (row[0], row[1], row[2]): row[3] for row in known.select(*keys, c.IS_RESET).collect()
    }
    missing = sorted(wanted - verdicts.keys())
    if missing:
        topology = read_topology(lake, sorted({x for _, *two in missing for x in two}), keep)
        rows = pair_rows(lake.spark, {(later, earlier) for _, later, earlier in missing})
        differences = Differences(rows, topology, keep)
        computed = resets(frame_from_rows(lake.spark, missing, types), differences, keep)
        verdicts |= {(row[0], row[1], row[2]): row[3] for row in computed.collect()}
    return {(qmgr, snapshot) for (qmgr, snapshot, _), is_reset in verdicts.items() if is_reset}


def _brings_reset(
    past: PriorHistory, step: _EventStep, order: Sequence[str], resetting: set[tuple[str, str]]
) -> bool:
    """Bring the resets up to the event's snapshot that were not brought; is any one."""
    if step.snapshot_id not in order:
        return False
    brings = set(order[: order.index(step.snapshot_id) + 1]) - past.brought
    past.brought |= brings
    return any((step.qmgr, snapshot) in resetting for snapshot in brings)


def _of_qmgrs(frame: DataFrame, qmgrs: Sequence[str]) -> DataFrame:
    return frame.where(F.col(c.QMGR).isin(list(qmgrs)))
