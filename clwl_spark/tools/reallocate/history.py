"""The balancing history that a channel event starts from.

It is the history after the last routed batch. The events of one run add their choices to a copy of
it, which neither routing nor a later run sees.

`order` always lists the IDs of the valid snapshots, oldest first. A snapshot whose configuration
differs from the one before it can reset the history, and each reset is applied only once.

Source: SEMANTICS P29; C1, P20 and P21 for the resets.
"""

from collections import defaultdict
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field
from itertools import chain
from typing import Final

from pyspark.sql import DataFrame
from pyspark.sql import functions as F

from clwl_spark.lakehouse.runs.state import states_in
from clwl_spark.lakehouse.store.lake import Lake
from clwl_spark.lakehouse.stored_snapshots.listing import known_snapshots
from clwl_spark.mq.text.lists import among
from clwl_spark.routing.state import parse_state
from clwl_spark.rows import Row
from clwl_spark.snapshots.catalog import snapshot_catalog
from clwl_spark.snapshots.history_resets import (
    SnapshotDifferences,
    consecutive_pairs,
    find_resets,
    pair_rows,
)
from clwl_spark.snapshots.views import VIEWER, read_topology
from clwl_spark.spark.conf import broadcast
from clwl_spark.spark.frames import frame_from_rows
from clwl_spark.spark.materialize import Materialize
from clwl_spark.tables import BALANCE_HISTORY, OUTCOMES, ROUTER_MEMORY, SNAPSHOT_RESETS
from clwl_spark.tables import columns as c
from clwl_spark.tables.waiting import FACTOR
from clwl_spark.tables.waiting import LAST as LAST_CHOICE
from clwl_spark.tools.reallocate.events import LakeEvent

_RemoteChannel = tuple[str, str]
_Transition = tuple[str, str, str]
"""A queue manager, a snapshot, and the snapshot before that one."""
_TRANSITION_SCHEMA: Final = f"{VIEWER} string, snapshot_id string, previous_id string"
_SEQUENCE_NUMBER: Final = 0
_SEQUENCE_FACTOR: Final = 1


@dataclass
class PriorHistory:
    """A queue manager's balancing history before its first new event.

    Attributes:
        counter: the number of choices ever made.
        balance: (dest_qmgr, channel) -> [dest_seq_number, dest_seq_factor].
        applied_snapshots: snapshots whose history resets have been applied.
        resetting: IDs of new events that set every factor to 0 before their first choice.
    """

    counter: int = 0
    balance: dict[_RemoteChannel, list[int]] = field(default_factory=dict)
    applied_snapshots: set[str] = field(default_factory=set)
    resetting: list[str] = field(default_factory=list)

    def add_choices(self, chosen: Sequence[Row], total: int) -> None:
        """Advance the balancing counters by the routes that an earlier reallocation chose.

        `chosen` has a row of `reallocation_choices` for each channel: the position of its last
        choice within the event (LAST_CHOICE), and how much its factor grew. `total` counts all of
        the event's choices.
        """
        for row in chosen:
            values = self.balance.setdefault((row[c.DEST_QMGR], row[c.CHANNEL]), [0, 0])
            values[_SEQUENCE_NUMBER] = self.counter + row[LAST_CHOICE]
            values[_SEQUENCE_FACTOR] += row[FACTOR]
        self.counter += total

    def reset(self) -> None:
        """Zero each channel's destination sequence factor, but not its sequence number (C1)."""
        for values in self.balance.values():
            values[_SEQUENCE_FACTOR] = 0


def prior_histories(
    lake: Lake, events: Sequence[LakeEvent], materialize: Materialize
) -> dict[str, PriorHistory]:
    """Return each queue manager's workload-balancing counters, from which reallocation starts.

    `events` are the channel stops, in order.
    """
    qmgrs = sorted({event.what.qmgr for event in events})
    order = [ref.snapshot_id for ref in snapshot_catalog(lake).refs]
    by_qmgr = _histories_after_routing(lake, qmgrs, order)
    resetting = _pending_resets(lake, by_qmgr, events, order, materialize)

    # The events' choices are not known yet, so only note which of them start with a reset.
    for stop in events:
        history = by_qmgr[stop.what.qmgr]
        if _advance_to_snapshot(history, stop, order, resetting):
            history.resetting.append(stop.event_id)
    return by_qmgr


def _histories_after_routing(
    lake: Lake, qmgrs: Sequence[str], order: Sequence[str]
) -> dict[str, PriorHistory]:
    """Read each queue manager's workload balancing counters after the last routed batch.

    The counter is the highest sequence number, because each choice is numbered by the counter.
    """
    # The first snapshot has no predecessor, so it resets nothing.
    by_qmgr = {qmgr: PriorHistory(applied_snapshots=set(order[:1])) for qmgr in qmgrs}
    for row in _only_qmgrs(lake.read(BALANCE_HISTORY.name), qmgrs).collect():
        history = by_qmgr[row[c.QMGR]]
        number = row[c.DEST_SEQ_NUMBER]
        history.balance[row[c.DEST_QMGR], row[c.CHANNEL]] = [number, row[c.DEST_SEQ_FACTOR]]
        history.counter = max(history.counter, number)

    applied = chain(_applied_by_own_puts(lake, qmgrs, order), _applied_by_forwarding(lake, qmgrs))
    for qmgr, snapshot_ids in applied:
        by_qmgr[qmgr].applied_snapshots.update(snapshot_ids)
    return by_qmgr


def _applied_by_own_puts(
    lake: Lake, qmgrs: Sequence[str], order: Sequence[str]
) -> Iterator[tuple[str, set[str]]]:
    """Yield (queue manager, snapshot IDs) for the history resets that routing has applied.

    Routing a message applies the resets of all snapshots up to its own, so the snapshots in
    `outcomes` show which are done. A queue manager can be yielded several times.
    """
    outcomes = _only_qmgrs(lake.read(OUTCOMES.name), qmgrs)
    used_by_qmgr: dict[str, set[str]] = defaultdict(set)
    for qmgr, snapshot_id in outcomes.select(c.QMGR, c.SNAPSHOT_ID).distinct().collect():
        used_by_qmgr[qmgr].add(snapshot_id)

    run_snapshots = [set(known.names) for known in known_snapshots(lake)]
    for qmgr, used in used_by_qmgr.items():
        for snapshot_id in _latest_per_run(used, order, run_snapshots):
            yield qmgr, _applied_by_routing(snapshot_id, order, run_snapshots)


def _applied_by_forwarding(lake: Lake, qmgrs: Sequence[str]) -> Iterator[tuple[str, set[str]]]:
    """Yield (queue manager, snapshot IDs) for the resets applied where puts were forwarded.

    Forwarded puts apply resets too, but have no rows in `outcomes`. The queue manager's routing
    state lists the applied snapshots instead, in `brought`.
    """
    payloads = states_in(lake.in_memory(ROUTER_MEMORY.name, c.QMGR, qmgrs))
    for qmgr, payload in payloads.items():
        state = parse_state(payload, qmgr)
        if state.forwarded.arrivals:
            yield qmgr, set(state.brought)


def _latest_per_run(
    used: set[str], order: Sequence[str], run_snapshots: Sequence[set[str]]
) -> set[str]:
    """Return the newest snapshot that a queue manager `used` in each run of `clwl route`.

    Only these need to be examined, because using a snapshot also applies the resets of the earlier
    ones that its run knew. `run_snapshots` has the set of snapshots that each run knew. The used
    snapshots that are in none of these sets are treated as one more run.
    """
    groups = [*(used & run for run in run_snapshots), used.difference(*run_snapshots)]
    latest = set()
    for group in groups:
        in_order = among(order, group)
        latest.update(in_order[-1:])
    return latest


def _applied_by_routing(
    snapshot_id: str, order: Sequence[str], run_snapshots: Sequence[set[str]]
) -> set[str]:
    """Return the snapshots whose history resets were applied by routing under `snapshot_id`.

    These resets must not be applied again (SEMANTICS P21). The result is this snapshot and the
    earlier ones, as far as a run of `clwl route` knew them together. `run_snapshots` has the set of
    snapshots that each run knew.

    A snapshot that was inserted later counts as applied if any run knew both. The tables do not
    show which queue managers put messages in that run, so all are assumed to have done so.
    """
    up_to_snapshot = set(_up_to(snapshot_id, order))
    known_to_its_runs: set[str] = set().union(*(run for run in run_snapshots if snapshot_id in run))
    # If no run lists this snapshot, all earlier ones are assumed to have been known.
    return up_to_snapshot & (known_to_its_runs or up_to_snapshot)


def _pending_resets(
    lake: Lake,
    by_qmgr: dict[str, PriorHistory],
    stops: Sequence[LakeEvent],
    order: Sequence[str],
    materialize: Materialize,
) -> set[tuple[str, str]]:
    """Return the (qmgr, snapshot) pairs whose changes zero the workload balancing factors.

    Only snapshots up to the channel stops in `stops` count, and only if not applied yet.
    """
    needed = _unapplied_transitions(by_qmgr, stops, order)
    if not needed:
        return set()
    # Use the stored answers where there are any, and compare the snapshots only for the rest.
    verdicts = _stored_verdicts(lake, sorted(needed))
    missing = sorted(needed - verdicts.keys())
    if missing:
        verdicts |= _computed_verdicts(lake, missing, materialize)
    return {(qmgr, snapshot) for (qmgr, snapshot, _), is_reset in verdicts.items() if is_reset}


def _unapplied_transitions(
    by_qmgr: dict[str, PriorHistory], stops: Sequence[LakeEvent], order: Sequence[str]
) -> set[_Transition]:
    """Return the snapshot changes that may still reset a queue manager's history for these events.

    Each is (queue manager, snapshot, previous snapshot). They go up to each event's snapshot, and
    leave out those that the history in `by_qmgr` has already applied.
    """
    transitions = set()
    for stop in stops:
        for snapshot, previous in consecutive_pairs(_up_to(stop.snapshot_id, order)):
            if snapshot not in by_qmgr[stop.what.qmgr].applied_snapshots:
                transitions.add((stop.what.qmgr, snapshot, previous))
    return transitions


def _stored_verdicts(lake: Lake, transitions: Sequence[_Transition]) -> dict[_Transition, bool]:
    wanted = frame_from_rows(lake.spark, transitions, _TRANSITION_SCHEMA)
    keys = [c.QMGR, c.SNAPSHOT_ID, c.PREVIOUS_ID]
    stored = lake.read_or_empty(SNAPSHOT_RESETS.name).join(
        broadcast(wanted.withColumnRenamed(VIEWER, c.QMGR)), keys, "left_semi"
    )
    return _reset_verdicts(stored.select(*keys, c.IS_RESET))


def _computed_verdicts(
    lake: Lake, transitions: Sequence[_Transition], materialize: Materialize
) -> dict[_Transition, bool]:
    pairs = {(later, earlier) for _, later, earlier in transitions}
    snapshot_ids = set(chain.from_iterable(pairs))
    topology = read_topology(lake, sorted(snapshot_ids), materialize)
    differences = SnapshotDifferences(pair_rows(lake.spark, pairs), topology, materialize)
    wanted = frame_from_rows(lake.spark, transitions, _TRANSITION_SCHEMA)
    return _reset_verdicts(find_resets(wanted, differences, materialize))


def _reset_verdicts(rows: DataFrame) -> dict[tuple[str, str, str], bool]:
    return {
        (qmgr, later, earlier): is_reset for qmgr, later, earlier, is_reset, *_ in rows.collect()
    }


def _advance_to_snapshot(
    history: PriorHistory, stop: LakeEvent, order: Sequence[str], resetting: set[tuple[str, str]]
) -> bool:
    """Record in `history` that all configuration snapshots up to a channel stop are applied.

    Returns whether a newly applied one resets the queue manager's workload-balancing factors.
    `resetting` has the (qmgr, snapshot) pairs that do.
    """
    pending = set(_up_to(stop.snapshot_id, order)) - history.applied_snapshots
    history.applied_snapshots |= pending
    return any((stop.what.qmgr, snapshot) in resetting for snapshot in pending)


def _up_to(snapshot_id: str, order: Sequence[str]) -> Sequence[str]:
    """Return a snapshot and the earlier ones; none if it is no longer valid."""
    return order[: order.index(snapshot_id) + 1] if snapshot_id in order else ()


def _only_qmgrs(frame: DataFrame, qmgrs: Sequence[str]) -> DataFrame:
    return frame.where(F.col(c.QMGR).isin(list(qmgrs)))
