"""The commit sequence of every batch: routed, resumed, restated or repaired, on any engine.

The order is plans, endings, paths, outcomes, rejected messages, saved states,
balancing history, routing state, and last the run's row. Every write is idempotent, so a batch that
is killed anywhere is routed and committed again.

A restatement replaces its period in one commit per table, where other batches append.

A run's `restates` is the period that it routes again, and None for new messages. `run.once(table)`
is the transaction of its write to a table. A *block* is a part of a batch's routed messages.
"""

from collections import Counter
from collections.abc import Container, Iterable, Mapping, Sequence
from dataclasses import replace
from typing import Final, Protocol, TypeAlias

import pyarrow as pa
import pyarrow.compute as pc
from pyarrow.dataset import Dataset
from pyspark.sql import DataFrame
from pyspark.sql import functions as F

from clwl_spark.lakehouse.route.output import PARQUET_SETTINGS
from clwl_spark.lakehouse.route.stored_plans import store_batch_plans
from clwl_spark.lakehouse.runs.horizon import first_put_time
from clwl_spark.lakehouse.runs.progress import ends_before, may_have_expired
from clwl_spark.lakehouse.runs.run_record import Run, RunSummary
from clwl_spark.lakehouse.runs.runs import finish
from clwl_spark.lakehouse.runs.staleness import record_stale
from clwl_spark.lakehouse.runs.state import history_rows, starting_states, state_rows
from clwl_spark.lakehouse.store.commits import DataFile
from clwl_spark.lakehouse.store.delta_log import repeat_application
from clwl_spark.lakehouse.store.lake import Lake
from clwl_spark.lakehouse.store.marks import Version, current_versions, note_append
from clwl_spark.lakehouse.store.periods import Period
from clwl_spark.lakehouse.store.protocol import Transaction
from clwl_spark.lakehouse.store.time_ranges import ALWAYS, TimeRanges
from clwl_spark.lakehouse.store.unpublished import keep_previous_rows
from clwl_spark.routing.links.transitions import WalkPlan
from clwl_spark.routing.results.hop_rows import CUT_OFF, ENDINGS, SEQUENCES
from clwl_spark.routing.results.output import TIMES, parse_statistics
from clwl_spark.routing.results.paths import WalkPaths
from clwl_spark.routing.state import NO_PUT_SEQ, read_state_position
from clwl_spark.rows import Row, only_keys
from clwl_spark.spark.conf import tuned_for, with_settings
from clwl_spark.tables import (
    BALANCE_HISTORY,
    HOP_ENDINGS,
    OUTCOMES,
    PATHS,
    REJECTED_MESSAGES,
    ROUTER_MEMORY,
    SAVED_STATES,
)
from clwl_spark.tables import columns as c
from clwl_spark.tables.counts import STEP
from clwl_spark.tables.hops import ENDING_ID, HOP, ORDINAL
from clwl_spark.tables.timestamps import FIRST, LAST

DELETED_FROM_BATCH: Final = "messages of an interrupted run were deleted before it was resumed"
_RESULTS: Final = (OUTCOMES.name, REJECTED_MESSAGES.name)
_STATE: Final = (SAVED_STATES.name, BALANCE_HISTORY.name, ROUTER_MEMORY.name)
Results: TypeAlias = DataFrame | Dataset | list[DataFile]
"""Rows, or files that are in the table's folder but not yet in its log."""


class RoutedBatch(Protocol):
    """What an engine supplies. Rows are requested only if they have to be written."""

    @property
    def summary(self) -> RunSummary:
        """The numbers of messages routed and rejected in this batch, and its duration so far."""

    def members(self) -> DataFrame | None:
        """Return the puts that shared the plan of a name pattern, such as AMQ.*; None if none."""

    @property
    def statistics(self) -> Sequence[str]:
        """The counts of each routed block, as JSON."""

    @property
    def walk(self) -> WalkPlan | None:
        """The plan of the batch's later hops; None if only first hops were routed."""

    def outcomes(self, *, missing_only: bool) -> Results:
        """Return the rows for `outcomes`; with `missing_only`, those not yet stored."""

    def rejected(self, *, missing_only: bool) -> Results:
        """Return a row per rejected message; with `missing_only`, those not yet stored."""

    def saved_states(self) -> DataFrame | Dataset | pa.Table | None:
        """Return the senders' end-of-day routing states; None if none began a new day."""

    def history(self) -> DataFrame | pa.Table:
        """Return the senders' round-robin counters, as rows for `balance_history`."""

    def states(self) -> DataFrame | pa.Table:
        """Return the senders' new routing states, as rows for `router_memory`."""


def commit_batch(lake: Lake, run: Run, batch: RoutedBatch, *, may_grow: bool = False) -> RunSummary:
    """Store a batch of routed messages and the new round-robin state; mark the run DONE.

    Return its message counts. `may_grow` means that a killed attempt may have committed fewer
    messages under the same Delta transactions.
    """
    run, summary = write_batch(lake, run, batch, may_grow=may_grow)
    if run.resumed:
        # A killed attempt may have stored outcomes of messages that were deleted before it was
        # resumed. Those took turns in the round robin which the new state lacks, so the results are
        # stale.
        stored_outcomes = lake.read(OUTCOMES.name).where(F.col(c.RUN_ID) == run.run_id)
        if stored_outcomes.count() > summary.outcomes:
            record_stale(lake, [first_put_time(stored_outcomes)], DELETED_FROM_BATCH)
    finish(lake, run, summary)
    return summary


def write_batch(
    lake: Lake, run: Run, batch: RoutedBatch, *, may_grow: bool = False
) -> tuple[Run, RunSummary]:
    """Store a batch of routed messages and the new round-robin state in their Delta tables.

    Return the run, which is not marked DONE yet, and its message counts.

    `may_grow` means that a killed attempt may have committed fewer messages under the same
    transactions. The batch then writes under new ones, and only the rows that are missing.
    """
    # Fail before the first write if any of the batch's tables cannot be written.
    rejected_tables = [REJECTED_MESSAGES.name] if batch.summary.rejected else []
    lake.check_writable([*_STATE, *rejected_tables])
    walk_tables = (HOP_ENDINGS, PATHS) if run.hop_limit else ()
    lake.check_writable([table.name for table in walk_tables])

    if batch.summary.rejected:  # These rows do not name their run, so they are hidden by time.
        keep_previous_rows(lake, [REJECTED_MESSAGES], ALWAYS)

    _write_references(lake, batch)
    before = current_versions(lake, [OUTCOMES])[OUTCOMES.name]

    for table in _RESULTS:
        transaction = _unused_transaction(lake, run, table) if may_grow else run.once(table)
        # An expired transaction no longer stops a repeated write, so the keys are compared then.
        missing_only = may_grow or may_have_expired(lake, run, table)
        _write_results(lake, run, batch, table, transaction, missing_only=missing_only)
    if batch.summary.outcomes:
        _note_new_outcomes(lake, run, before)

    run = _write_state(lake, run, batch, is_repeated=may_grow)
    return run, batch.summary


def _write_references(lake: Lake, batch: RoutedBatch) -> None:
    """Store the plans, endings and paths that a batch's outcomes refer to, unless they exist."""
    if batch.walk is None or not batch.summary.outcomes:
        _write_plans(lake, batch, later_ids=[])
        return

    ending_ids: set[int] = set()
    sequences: set[str] = set()
    for block in map(parse_statistics, batch.statistics):
        ending_ids.update(block.get(ENDINGS, ()))
        sequences.update(block.get(SEQUENCES, ()))
    paths = WalkPaths(batch.walk.legs).rows(map(bytes.fromhex, sequences))

    # A successful local delivery needs no plan.
    fails_or_sends_on = (pc.field(c.REASON) != 0) | ~pc.field(c.IS_LOCAL)
    later_hops = paths.filter((pc.field(HOP) > 1) & fails_or_sends_on)
    _write_plans(lake, batch, later_hops[c.PLAN_ID].unique().to_pylist())
    write_endings(lake, [row for row in batch.walk.endings if row[ENDING_ID] in ending_ids])
    _write_paths(lake, paths)


def _write_paths(lake: Lake, paths: pa.Table) -> None:
    """Add the paths that the lake lacks, and correct those that another program has changed."""
    # A path belongs to one snapshot, so only the rows of these snapshots are read.
    snapshots = paths[c.SNAPSHOT_ID].unique().to_pylist()
    stored = lake.in_memory(PATHS.name, c.SNAPSHOT_ID, snapshots).cast(paths.schema)
    stored = stored.filter(pc.is_in(stored[c.PATH_ID], paths[c.PATH_ID].combine_chunks()))
    is_stored = pc.is_in(paths[c.PATH_ID], stored[c.PATH_ID].combine_chunks())

    known = paths.filter(is_stored)
    order = [(c.PATH_ID, "ascending"), (STEP, "ascending")]
    if not stored.sort_by(order).equals(known.sort_by(order)):
        lake.replace(PATHS.name, known, c.PATH_ID, known[c.PATH_ID].unique().to_pylist())
    lake.append(PATHS.name, paths.filter(pc.invert(is_stored)))
    lake.backend.compact_small_files(PATHS.name)


def _write_plans(lake: Lake, batch: RoutedBatch, later_ids: Sequence[int]) -> None:
    """Store the plans of a batch's first hops, and of some later ones."""
    members = batch.members()
    outcomes = batch.summary.outcomes
    planned = batch.walk.plans if batch.walk else None
    with tuned_for(lake.spark if members is None else members.sparkSession, outcomes):
        store_batch_plans(lake, planned, later_ids, members, outcomes)


def _note_new_outcomes(lake: Lake, run: Run, before: Version) -> None:
    """Note the put times of a batch's commit, which the release of backlogs asks for next."""
    if run.resumed or run.restates is not None or run.oldest_put_time > run.newest_put_time:
        return
    after = current_versions(lake, [OUTCOMES])[OUTCOMES.name]
    if after.number == before.number + 1:
        times = TimeRanges.of([(run.oldest_put_time, run.newest_put_time + 1)])
        note_append(lake, OUTCOMES.name, before, after, times)


def write_endings(lake: Lake, rows: Sequence[Row]) -> None:
    """Store the endings that `hop_endings` does not have yet."""
    if not rows:
        return
    table = HOP_ENDINGS.name
    stored_ids = set(lake.in_memory(table, names=[ENDING_ID])[ENDING_ID].to_pylist())
    # An ending can have several rows, which ORDINAL numbers. This also removes repeated rows.
    new_rows = {
        (row[ENDING_ID], row[ORDINAL]): row for row in rows if row[ENDING_ID] not in stored_ids
    }
    if not new_rows:
        return

    lake.append(table, pa.Table.from_pylist(list(new_rows.values()), lake.arrow_schema(table)))


def commit_lost(lake: Lake, run: Run, batch: RoutedBatch, lost: Container[str]) -> None:
    """Repair the tables named in `lost`, which have lost the rows of a finished batch.

    `batch` has that batch's results, which the caller has routed again.
    """
    _write_references(lake, batch)
    for table in _RESULTS:
        if table not in lost:
            continue
        transaction = _unused_transaction(lake, run, table)
        # A table without any row of this batch gets all of them. Finding the missing rows by key is
        # the fallback, because it would also drop a message that was really put twice.
        missing_only = not ends_before(lake, run, table)
        _write_results(lake, run, batch, table, transaction, missing_only=missing_only)
    if ROUTER_MEMORY.name in lost:
        _write_state(lake, run, batch, is_repeated=True)


def _unused_transaction(lake: Lake, run: Run, table: str) -> Transaction:
    """Return a transaction ID under which a batch can write to a table once more.

    Delta would skip a write with the batch's own ID if the table has seen that, so the result is
    then a new one.
    """
    transaction = run.once(table)
    if not lake.has_transaction(table, transaction):
        return transaction
    new_application = repeat_application(transaction.application, lake.version(table))
    return replace(transaction, application=new_application)


def _write_results(
    lake: Lake, run: Run, batch: RoutedBatch, table: str, once: Transaction, *, missing_only: bool
) -> None:
    """Store a batch's routing results or rejected messages, unless already committed."""
    is_rejected = table == REJECTED_MESSAGES.name
    count = batch.summary.rejected if is_rejected else batch.summary.outcomes
    if not count:
        # A restatement without any rows must still remove the period's old ones.
        if run.restates is not None:
            lake.delete_period(table, run.restates)
        return
    if lake.has_transaction(table, once):
        return

    # A restatement replaces its whole period, and so needs all rows.
    missing_only = missing_only and run.restates is None
    if is_rejected:
        rows = batch.rejected(missing_only=missing_only)
    else:
        rows = batch.outcomes(missing_only=missing_only)
    if isinstance(rows, list):  # The engine has written files, which only need committing.
        lake.add_files(table, rows, once, run.restates)
        return

    # A micro-batch has a session of its own, whose settings are those that the writer reads.
    spark = rows.sparkSession if isinstance(rows, DataFrame) else lake.spark
    # PARQUET_SETTINGS spare Spark's writer the statistics that no reader of results uses.
    settings = {} if is_rejected else PARQUET_SETTINGS
    # Rejected messages are usually few. With an upper bound of their number, delta-rs writes them.
    max_rows = count if is_rejected else None
    with with_settings(spark, settings):
        if run.restates is None:
            lake.append(table, rows, once, max_rows)
        else:
            lake.replace_period(table, rows, run.restates, once)


def _write_state(lake: Lake, run: Run, batch: RoutedBatch, *, is_repeated: bool) -> Run:
    """Write a batch's saved states, balancing history and routing state; return the run.

    Doing so twice is harmless. `is_repeated` means that the tables may have seen this batch's
    transactions without having its rows. A restatement also changes the run's put times
    (`_rewind`).
    """
    if run.restates is not None:
        run = _rewind(lake, run, run.restates, starting_states(lake, run))
    # The transaction outlives a rewind or a RESTORE, and would make Delta skip the write.
    uses_transaction = not is_repeated and run.restates is None

    def write(table: str) -> None:
        transaction = run.once(table) if uses_transaction else None
        if table == BALANCE_HISTORY.name:
            lake.merge(table, batch.history())
        elif table == ROUTER_MEMORY.name:
            lake.merge(table, batch.states(), transaction)
        elif (saved := batch.saved_states()) is not None:
            lake.append(table, saved, transaction)

    # Without outcomes, no choice was made, so the history and the current state stay the same.
    tables = _STATE if batch.summary.outcomes else (SAVED_STATES.name,)
    # Each write is then a Spark job that takes seconds, so they run in parallel.
    if lake.backend.needs_jobs and run.restates is None:
        # A resumed batch starts from the version that it claimed, so the order does not matter.
        lake.side_by_side(write, tables)
    else:
        for table in tables:
            write(table)
    return run


def _rewind(lake: Lake, run: Run, period: Period, states: Mapping[str, bytes]) -> Run:
    """Reset the stored routing state to the start of a period that is being routed again.

    The batch's own states are not enough, because some senders may have no puts left in that
    period. Return the run, with its newest put time extended to the outcomes before the period.

    `states` has each queue manager's state at that start.
    """
    is_whole_lake = period.since is None
    lake.delete_period(SAVED_STATES.name, None if is_whole_lake else period)
    if states:
        lake.replace(BALANCE_HISTORY.name, history_rows(lake, states), c.QMGR, states)
        lake.merge(ROUTER_MEMORY.name, state_rows(lake, run.batch_id, states))

    # `runs.staleness` ignores the runs before a restatement, so this run's newest put time must
    # cover the outcomes before the period too.
    newest = run.newest_put_time
    # If a state records no time, the last microsecond before the period stands in.
    latest_possible = FIRST if period.since is None else period.since - 1
    for put_seq, span in map(read_state_position, states.values()):
        if put_seq != NO_PUT_SEQ:
            newest = max(newest, latest_possible if span.newest == FIRST else span.newest)
    # A `stale_from` of LAST says that nothing is stale any more.
    return replace(run, newest_put_time=newest, stale_from=LAST)


def summarize_blocks(run: Run, statistics_of_blocks: Iterable[str]) -> RunSummary:
    """Add up the counts of a run's routed blocks, each of which is given as a JSON text."""
    reasons: Counter[str] = Counter()
    totals: Counter[str] = Counter()
    peak = 0.0
    for text in statistics_of_blocks:
        counts = parse_statistics(text)
        reasons.update(counts.get("by_reason", {}))
        totals.update(only_keys(counts, ("outcomes", "out_of_order", "own_opens")))
        peak = max(peak, counts.get("peak_mib", 0.0))
    return RunSummary(
        run.run_id,
        outcomes=totals["outcomes"],
        out_of_order=totals["out_of_order"],
        own_opens=totals["own_opens"],
        by_reason=dict(sorted(reasons.items())),
        snapshots=[snapshot.snapshot_id for snapshot in run.refs],
        worker_peak_mib=round(peak, 1),
        batch_id=run.batch_id,
    )


def with_put_times(run: Run, statistics_of_blocks: Iterable[str]) -> Run:
    """Return a copy of a routing run with its messages' oldest and newest put times.

    Its `stale_from` is the earliest put time of the messages that arrived late. This also
    counts its `cut_off` paths.
    """
    blocks = list(map(parse_statistics, statistics_of_blocks))
    run = replace(run, cut_off=sum(block.get(CUT_OFF, 0) for block in blocks))
    # Each bucket of senders reports three put times: its newest, the earliest that a late message
    # has made stale, and its oldest.
    times_by_bucket = [block[TIMES] for block in blocks if TIMES in block]
    if not times_by_bucket:
        return run
    newest, stale_from, oldest = zip(*times_by_bucket, strict=True)
    return replace(
        run, oldest_put_time=min(oldest), newest_put_time=max(newest), stale_from=min(stale_from)
    )
