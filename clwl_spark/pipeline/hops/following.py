"""Route a lake's outcomes over their later hops, exactly once.

There is one way to change stored hops: route them again from the start of a day, and replace that
period in one commit. It serves restatements, a higher --hops, and lost commits.
"""

from collections.abc import Callable, Sequence
from contextlib import ExitStack
from dataclasses import dataclass, field, replace
from datetime import UTC, datetime
from functools import partial, reduce
from typing import Any, Final

import pyarrow as pa
import pyarrow.compute as pc
import structlog
from pyspark.sql import DataFrame
from pyspark.sql import functions as F

from clwl_spark.errors import LakeStateError
from clwl_spark.logs import OnProgress, ignore_progress
from clwl_spark.pipeline.hops.dispositions import follow_stored
from clwl_spark.pipeline.hops.migration import hop_lake_at, later_hop_lakes, migrate_hops
from clwl_spark.pipeline.hops.state import (
    BatchState,
    HopBatch,
    HopLog,
    HopNote,
    Key,
    StateHistory,
    claim_hop_batch,
    current_states,
    finished_batch,
    write_states,
    written_upto,
)
from clwl_spark.pipeline.horizon import horizon
from clwl_spark.pipeline.ledger.lock import one_runner
from clwl_spark.pipeline.ledger.runs import DONE
from clwl_spark.pipeline.ledger.staleness import credible_until
from clwl_spark.pipeline.output import describe_file
from clwl_spark.pipeline.run import explaining_failures
from clwl_spark.pipeline.snapshots.listing import usable_snapshots
from clwl_spark.pipeline.state import Chain, earliest_after, last_before, state_chains
from clwl_spark.routing.hops import FollowedHop, HopReader, check_hops
from clwl_spark.routing.options import RouteOptions
from clwl_spark.routing.router import RoutedHop, Router, Snapshots
from clwl_spark.routing.state import NO_PUT_SEQ
from clwl_spark.snapshots.catalog import MissingSnapshotError, lake_semantics
from clwl_spark.spark.conf import ONE_TASK_ROWS, in_one_task
from clwl_spark.spark.embedded import queries_released
from clwl_spark.spark.frames import distinct_rows
from clwl_spark.spark.materialize import checkpoint, keep_lazy, releasing
from clwl_spark.store.lake import Lake
from clwl_spark.store.periods import Period
from clwl_spark.store.protocol import NO_TRANSACTION
from clwl_spark.tables import (
    HOP_BATCHES,
    HOP_ENDINGS,
    HOP_SAVED_STATES,
    HOP_STATES,
    HOPS,
    OUTCOMES,
    REJECTED_MESSAGES,
    RUNS,
    SNAPSHOT_RESETS,
    SNAPSHOTS,
    XMITQ_LINKS,
)
from clwl_spark.tables import columns as c
from clwl_spark.tables import hops as j
from clwl_spark.tables.hops import ENDS, HOP
from clwl_spark.tables.runs import OLDEST_PUT_TIME, RESTATES
from clwl_spark.tables.timestamps import DAY, FIRST, LAST, to_epoch_micros

HOP_TABLES: Final = (HOPS, HOP_ENDINGS, HOP_BATCHES, HOP_STATES, HOP_SAVED_STATES)
_OUTCOMES: Final = "outcomes"
_RUN_COLUMNS: Final = (c.RUN_ID, j.BATCH_ID, c.STATUS, _OUTCOMES, OLDEST_PUT_TIME, RESTATES)


@dataclass(slots=True)
class HopFollower:
    """Routes the later hops of a lake, and keeps its plans while the snapshots stay the same."""

    lake: Lake
    options: RouteOptions
    progress: OnProgress = ignore_progress
    _known: tuple[pa.Table, Snapshots] | None = field(default=None, repr=False)

    def follow(self, max_hops: int, again_from: int = LAST) -> None:
        """Route messages on from their first destination, and store each hop in table `hops`.

        It takes newly routed messages, and those whose paths a lower hop limit had cut off.

        Args:
            max_hops: 1 to 64.
            again_from: also replace the hops of all puts from this time on, in microseconds.

        Raises:
            LakeStateError: the tables of hops do not match, or another run is writing them.
            MissingSnapshotError: messages continue, and no snapshot is valid any more.
        """
        check_hops(max_hops)
        lake = self.lake
        with queries_released(lake.spark), explaining_failures(lake):
            lake.create([*HOP_TABLES, XMITQ_LINKS])
            if not lake.exists(RUNS.name):
                return
            with one_runner(lake):
                self._catch_up(max_hops)
                log = HopLog.of(lake)
                if again_from == LAST and (batch := self._new_batch(log, max_hops)):
                    self._route(batch)
                    log = HopLog.of(lake)
                if (since := min(again_from, log.cut_off_from(max_hops))) < LAST:
                    self._route_again(log, since, max_hops)
        self.progress("hops", max_hops, max_hops)

    def _catch_up(self, max_hops: int) -> None:
        """Bring table `hops` up to date after an upgrade, a killed run or a loss of rows."""
        lake, log = self.lake, HopLog.of(self.lake)
        if (last := log.last) is None:
            if log.depth:
                self._migrate(log, max_hops)
            elif not lake.read(HOPS.name).isEmpty():
                raise _unlogged_hops_error(lake)
            return
        finished, written = finished_batch(lake), written_upto(lake, last)
        if finished > last.batch_id:
            raise _unlogged_hops_error(lake)
        if written == NO_TRANSACTION:  # Spark does not show transactions, and they can expire.
            is_lost = lake.backend.shows_transactions and not lake.count(HOPS.name)
            written = -1 if is_lost else finished
        lacking = log.after(min(finished, written))
        if lacking == [last] and finished < last.batch_id:
            self._route(last)
        elif lacking:
            since = FIRST if min(finished, written) < 0 else min(x.oldest for x in lacking)
            self._route_again(log, since, max_hops)

    def _migrate(self, log: HopLog, max_hops: int) -> None:
        """Convert an earlier release's per-hop tables, and route again the hops they lack."""
        lake, earlier = self.lake, migrate_hops(self.lake)
        batch_id, query_id = log.next_ids(lake)
        batch = HopBatch(batch_id, query_id, log.limit, None, earlier.runs_upto)
        if (since := earlier.unfinished_from) < LAST:
            write_states(lake, batch_id - 1, earlier.states)
            stale = (x.stale_from for x in earlier.notes)
            since = min(since, earlier.cut_off_from, *stale)
            self._route_again(log, since, max_hops, earlier.runs_upto)
            return
        write_states(lake, batch_id, earlier.states)
        lake.backend.mark(HOPS.name, batch.once(HOPS.name))
        oldest = FIRST if earlier.cut_off_from == LAST else earlier.cut_off_from
        claim_hop_batch(lake, replace(batch, oldest=oldest), earlier.notes)

    def _new_batch(self, log: HopLog, max_hops: int) -> HopBatch | None:
        """Describe the next batch of messages to route beyond their first hop; None if none."""
        after = None if log.last is None else log.last.runs_upto
        runs = self._read_runs()
        if not (new := _new_runs(runs, after, _last_finished_batch(runs))).num_rows:
            return None
        ids = log.next_ids(self.lake)
        return HopBatch(*ids, max_hops, after, _last_finished_batch(runs), _oldest_put_time(new))

    def _route_again(
        self, log: HopLog, since: int, max_hops: int, runs_after: int | None = None
    ) -> None:
        """Recompute and replace the stored hops of all messages put from `since` on.

        It starts at a midnight, and earlier if older messages have missing or outdated hops.
        """
        lake, runs, limit = self.lake, self._read_runs(), max(max_hops, log.limit)
        after = runs_after if log.last is None else log.last.runs_upto
        pending = _oldest_put_time(_new_runs(runs, after, _last_finished_batch(runs)))
        late = (to_epoch_micros(x.since) for x in log.late_arrivals())
        since = min(since, pending, log.cut_off_from(limit), *late)
        start = _clean_start(lake, [*StateHistory(lake).chains.values()], since)
        ids = log.next_ids(lake)
        self._route(HopBatch(*ids, limit, None, _last_finished_batch(runs), start, replaces=True))

    def _read_runs(self) -> pa.Table:
        """Read the log of routing runs, table `runs`, into an Arrow table."""
        return self.lake.in_memory(RUNS.name, names=_RUN_COLUMNS)

    def _period(self, batch: HopBatch) -> Period:
        """Return the put-time range of the messages whose hops a batch routes.

        It excludes messages that were put before the range, but that a wrong clock dated far ahead.
        """
        lake, since = self.lake, batch.period.since
        if not batch.replaces or since is None:
            return batch.period
        ahead = lake.read_period(OUTCOMES.name, Period(max(since, credible_until(lake))))
        if not (senders := sorted(x for (x,) in distinct_rows(ahead, c.QMGR))):
            return batch.period
        states = state_chains(lake)
        kept = (
            (x, states[x][last_before(states[x], since)].put_seq) for x in senders if x in states
        )
        return Period(since, kept=tuple(x for x in kept if x[1] != NO_PUT_SEQ))

    def _outcomes(self, batch: HopBatch, period: Period) -> tuple[DataFrame, int]:
        """Return the first-hop results of the messages to route on, and a bound on their count."""
        runs, run_id = self._read_runs(), F.col(c.RUN_ID)
        rows = self.lake.read_period(OUTCOMES.name, period)
        if batch.runs_after is not None:
            included = _new_runs(runs, batch.runs_after, batch.runs_upto)
            return rows.where(run_id.isin(included[c.RUN_ID].to_pylist())), _total_outcomes(
                included
            )
        if later := runs.filter(pc.field(j.BATCH_ID) > batch.runs_upto)[c.RUN_ID].to_pylist():
            rows = rows.where(run_id.isNull() | ~run_id.isin(later))
        return rows, _total_outcomes(runs)

    def _router(self) -> Router:
        """Return the object that routes messages at the queue managers after their first hop.

        It keeps the routes computed so far, unless the snapshots have changed.
        """
        lake, rows = self.lake, self.lake.in_memory(SNAPSHOTS.name)
        if self._known is None or not self._known[0].equals(rows):
            snapshots = usable_snapshots(lake, only_checked=self.options.only_checked)
            self._known = rows, Snapshots(lake, snapshots, is_complete=True)
        return Router(self._known[1], self.options, lake_semantics(lake))

    def _route(self, batch: HopBatch) -> None:
        """Route a batch of messages over all their hops, and store the hops and states."""
        lake, router, limit = self.lake, self._router(), batch.hop_limit
        start = StateHistory(lake).before(batch.oldest) if batch.replaces else current_states(lake)
        # Whether a snapshot resets a queue manager's history is the same for every hop.
        plans, resets = router.plans(2).tables, lake.in_memory(SNAPSHOT_RESETS.name)
        plans.tables[SNAPSHOT_RESETS.name] = resets.cast(lake.arrow_schema(SNAPSHOT_RESETS.name))
        period = self._period(batch)
        outcomes, max_rows = self._outcomes(batch, period)
        lake.check_writable([x.name for x in HOP_TABLES])
        lake.check_deletable([HOPS.name, HOP_SAVED_STATES.name] if batch.replaces else [])
        with ExitStack() as stack:
            stack.enter_context(releasing())
            stack.enter_context(in_one_task(lake.spark, when=max_rows <= ONE_TASK_ROWS))
            first, later, state = self._route_all_hops(router, outcomes, max_rows, batch, start)
            found = [first, *(x.found for x in later)]
            notes = [
                HopNote(hop == limit and x.continues, state.stale_from.get(hop, LAST))
                for hop, x in enumerate(found, 1)
            ]
            claim_hop_batch(lake, batch, notes)
            new_resets = plans.in_memory(SNAPSHOT_RESETS.name).slice(resets.num_rows)
            writes: dict[str, Callable[[], None]] = {
                HOP_ENDINGS.name: partial(_write_endings, lake, found),
                HOP_SAVED_STATES.name: state.write_saved,
                SNAPSHOT_RESETS.name: partial(lake.append, SNAPSHOT_RESETS.name, new_resets),
                REJECTED_MESSAGES.name: partial(_write_rejected, lake, batch, later, state),
            }
            lake.side_by_side(lambda x: writes[x](), writes)
            _write_hops(lake, batch, period, found, max_rows)
            state.finish()
        lake.backend.compact_small_files(HOP_BATCHES.name)

    def _route_all_hops(
        self,
        router: Router,
        outcomes: DataFrame,
        max_rows: int,
        batch: HopBatch,
        start: dict[Key, bytes],
    ) -> tuple[FollowedHop, list[RoutedHop], BatchState]:
        """Route a batch of messages over all hops; return the hops and states without writing.

        Joining millions of outcomes with their messages is slow, and persistence rarely matters.
        A large batch is therefore routed without it first, and again only if it does matter.
        """
        lake, limit, paths_of = self.lake, batch.hop_limit, router.paths_of()
        reader, is_large = HopReader(lake, paths_of, is_last=limit == 1), max_rows > ONE_TASK_ROWS
        keep = checkpoint if is_large else keep_lazy
        reads = not is_large or bool(self.options.message_exit)
        while True:
            self.progress("hops", 0, limit)
            first = follow_stored(lake, reader, outcomes, keep=keep, reads_persistence=reads)
            if first.continues and limit > 1 and not router.refs:
                raise _no_snapshot_error(lake)
            state, later = BatchState(lake, batch, start), []
            for one in router.later_hops(first, limit, state, paths_of):
                later.append(one)
                self.progress("hops", len(later), limit)
            depends = any(x.depends_on_persistence for x in (first, *(y.found for y in later)))
            # Rejected messages are stored with their persistence.
            if not (first.assumes_persistence and (depends or state.rejecting)):
                return first, later, state
            reads = True


def _last_finished_batch(runs: pa.Table) -> int:
    """Return the highest batch ID of the finished routing runs; -1 if there is none."""
    return max(runs.filter(pc.field(c.STATUS) == DONE)[j.BATCH_ID].to_pylist(), default=-1)


def _new_runs(runs: pa.Table, after: int | None, upto: int) -> pa.Table:
    """Return the rows of the routing runs in a range of batch IDs that produced results.

    If `after` is given, runs that only routed past messages again are left out.
    """
    routing = runs.filter((pc.field(j.BATCH_ID) <= upto) & (pc.field(_OUTCOMES) > 0))
    if after is None:
        return routing
    return routing.filter((pc.field(j.BATCH_ID) > after) & pc.field(RESTATES).is_null())


def _oldest_put_time(runs: pa.Table) -> int:
    """Return the earliest put time that these routing runs routed, in microseconds."""
    times = (FIRST if x is None else to_epoch_micros(x) for x in runs[OLDEST_PUT_TIME].to_pylist())
    return min(times, default=LAST)


def _total_outcomes(runs: pa.Table) -> int:
    """Return the total number of result rows that these routing runs wrote."""
    return pc.sum(runs[_OUTCOMES]).as_py() or 0


def _clean_start(lake: Lake, later: Sequence[Chain], time: int) -> int:
    """Return the last midnight up to `time` from which hops can be rerouted; FIRST = none.

    No queue manager may have routed an earlier put after a later one across that midnight.
    """
    first = state_chains(lake)
    oldest = horizon(lake, first)

    def earliest(chains: Sequence[Chain], day: int) -> int:
        return min((earliest_after(x, last_before(x, day)) for x in chains), default=LAST)

    lowest = FIRST
    if oldest is not None:
        lowest = to_epoch_micros(oldest) // DAY * DAY
        if lowest <= earliest([*first.values()], lowest) < to_epoch_micros(oldest):
            lowest += DAY  # part of that day was deleted, and its hops must stay
    day = max(time // DAY * DAY, lowest)
    while day > lowest and (time := earliest([*first.values(), *later], day)) < day:
        day = max(time // DAY * DAY, lowest)
    if oldest is not None and earliest(later, day) == FIRST:
        why = (
            "later hops have no saved routing state from before the lake's horizon, so their round "
            "robin starts again there. Shares are not affected"
        )
        structlog.get_logger().warning("no saved state", why=why)
    return day


def _write_endings(lake: Lake, found: Sequence[FollowedHop]) -> None:
    """Add the new ways in which messages end (disposition, cause, fix) to `hop_endings`."""
    table = HOP_ENDINGS.name
    stored = {*lake.in_memory(table, names=[j.ENDING_ID])[j.ENDING_ID].to_pylist()}
    rows: dict[Any, Any] = {(x[j.ENDING_ID], x[j.ORDINAL]): x for y in found for x in y.endings}
    if new := [x for (ending_id, _), x in rows.items() if ending_id not in stored]:
        lake.merge(table, pa.Table.from_pylist(new, lake.arrow_schema(table)))


def _write_rejected(
    lake: Lake, batch: HopBatch, later: Sequence[RoutedHop], state: BatchState
) -> None:
    """Store the messages that were rejected at a later hop because no snapshot covers them."""
    table, key = REJECTED_MESSAGES.name, [c.QMGR, c.PUT_SEQ]
    for hop in range(2, HopLog.of(lake).depth + 1):
        hop_lake = hop_lake_at(lake, hop)
        if batch.replaces and hop_lake.exists(table):
            hop_lake.delete_period(table, batch.period)
        if hop in state.rejecting:
            _, outcomes, messages = later[hop - 2]
            errors = outcomes.where(F.col(c.ERROR).isNotNull()).select(*key, c.ERROR)
            rows = messages.join(errors, key).withColumn(c.REJECTED_AT, F.lit(datetime.now(UTC)))
            hop_lake.create([REJECTED_MESSAGES])
            once = None if batch.replaces else batch.once(table)
            hop_lake.append(table, rows.select(*REJECTED_MESSAGES.names), once)


def _write_hops(
    lake: Lake, batch: HopBatch, period: Period, found: Sequence[FollowedHop], max_rows: int
) -> None:
    """Write a batch's rows to table `hops` in one commit, so no reader sees half a message path."""
    rows = reduce(DataFrame.union, (x.rows.select(*HOPS.names) for x in found))
    once = batch.once(HOPS.name)
    if batch.replaces:
        lake.replace_period(HOPS.name, rows, period, once)
    elif max_rows <= ONE_TASK_ROWS:
        lake.append(HOPS.name, rows, once, max_rows * len(found))
    else:
        lake.append_staged(HOPS.name, rows, once, describe_file)
    if not lake.has_transaction(HOPS.name, once):  # there were no rows
        lake.backend.mark(HOPS.name, once)


def _unlogged_hops_error(lake: Lake) -> LakeStateError:
    """Build the error for a `hops` table with rows that its log, `hop_batches`, lacks."""
    return LakeStateError(
        f"the tables that `clwl route --hops` writes in lake {lake.root} do not match: "
        f"{HOPS.name} has results that are missing from its progress log, {HOP_BATCHES.name}. "
        "Restore both from the same backup, or start again in a new lake"
    )


def _no_snapshot_error(lake: Lake) -> MissingSnapshotError:
    return MissingSnapshotError(
        "cannot follow the messages to their next queue manager (hop 2), because "
        f"{lake.root} has no valid snapshot of the cluster's configuration. Run `clwl "
        "validate` to see which checks fail, fix the snapshot, then run `clwl route` again"
    )


GOES_ON: Final = "GOES_ON"
REJECTED: Final = "REJECTED"


def follow_messages(
    lake: Lake, options: RouteOptions, max_hops: int, progress: OnProgress = ignore_progress
) -> None:
    """Route newly routed messages on through further queue managers, and store each hop.

    The rows go to table `hops`, at most `max_hops` for a message's path.
    """
    HopFollower(lake, options, progress).follow(max_hops)


def count_hops(lake: Lake) -> list[dict[str, Any]]:
    """Return a dict for each hop number, with its messages counted by how their paths end there.

    GOES_ON counts the paths that continue. REJECTED counts messages that were rejected at a later
    hop, where they have no row in `hops`.
    """
    ends = F.coalesce(ENDS, F.lit(GOES_ON)).alias(ENDS)
    counts: dict[int, dict[str, int]] = {}
    for hop, end, count in sorted(lake.read(HOPS.name).groupBy(HOP, ends).count().collect()):
        counts.setdefault(hop, {})[end] = count
    for hop_lake in later_hop_lakes(lake):
        if hop_lake.exists(REJECTED_MESSAGES.name) and (
            count := hop_lake.count(REJECTED_MESSAGES.name)
        ):
            counts.setdefault(hop_lake.hop, {})[REJECTED] = count
    return [
        {HOP: hop, "messages": sum(by_end.values()), ENDS: by_end} for hop, by_end in counts.items()
    ]
