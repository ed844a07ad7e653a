"""The table `runs`, which makes routing exactly-once.

A run records what it uses before it routes, and its counts afterwards. A killed run stays RUNNING.
The next run then uses the same snapshots for the same batch, and so produces the same outcomes.
"""

import platform
import uuid
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import replace
from datetime import UTC, datetime, timedelta
from functools import cache
from importlib import metadata
from itertools import product
from typing import Any, Final

import pyarrow as pa
import pyspark
import structlog
from pyspark.sql import DataFrame
from pyspark.sql import functions as F

from clwl_spark.errors import LakeBusyError, LakeStateError, UsageError
from clwl_spark.filesystem.files import first_missing
from clwl_spark.mq.algorithm.rules import ANY, NEWEST, Semantics, SemanticsOptions
from clwl_spark.mq.vocabulary import Algorithm, Duplicates, Edition, NullOpenId
from clwl_spark.pipeline.ledger.run_record import (
    UNKNOWN,
    IntakeMark,
    Run,
    RunSummary,
    first_checkpoint,
)
from clwl_spark.pipeline.snapshots.listing import (
    omissible,
    omits_start_of,
    omitted_hash,
    run_snapshots,
    usable_snapshots,
)
from clwl_spark.routing.options import RouteOptions
from clwl_spark.rows import Row
from clwl_spark.settings import format_duration, parse_duration
from clwl_spark.snapshots.catalog import SnapshotRef, run_semantics, snapshot_catalog
from clwl_spark.spark.frames import frame_from_rows
from clwl_spark.store.delta_log import logged_transactions
from clwl_spark.store.history import is_committed_after
from clwl_spark.store.lake import Lake
from clwl_spark.store.local_reads import new_files
from clwl_spark.store.periods import Period
from clwl_spark.store.protocol import Transaction
from clwl_spark.tables import MESSAGES, OUTCOMES, REJECTED_MESSAGES, ROUTER_MEMORY, RUNS
from clwl_spark.tables import columns as c
from clwl_spark.tables.require import conform_to_table
from clwl_spark.tables.runs import (
    HOP_LIMIT,
    MESSAGES_EXPECTED,
    NEWEST_PUT_TIME,
    OMITTED_SNAPSHOTS,
    RESTATES,
)
from clwl_spark.tables.timestamps import FIRST, LAST, from_epoch_micros, to_epoch_micros
from clwl_spark.version import __version__


def mark_imported(lake: Lake, semantics: Semantics, batch_id: int) -> None:
    """Record in the Delta log that round-robin state was imported before batch `batch_id`.

    The record names the variant of the workload algorithm that produced the state.
    """
    lake.backend.mark(ROUTER_MEMORY.name, Transaction(_import_application(semantics), batch_id))


def imported_before(lake: Lake) -> int:
    """Return the ID of the first batch after the last import of routing state; 0 if none."""
    table = ROUTER_MEMORY.name
    return max(0, *(lake.newest_transaction(table, _import_application(x)) for x in _ALL))


def imported_semantics(lake: Lake) -> Semantics | None:
    """Return the algorithm settings of the imported routing state; None without an import."""
    table = ROUTER_MEMORY.name
    return next(
        (x for x in _ALL if lake.newest_transaction(table, _import_application(x)) >= 0), None
    )


def _import_application(semantics: Semantics) -> str:
    """Return the Delta `txnAppId` that records that `clwl state import` was run.

    It names the variant of the workload algorithm that produced the imported round-robin state.
    """
    edition = "" if semantics.edition == Edition.FIRST else f"-{semantics.edition.value}"
    opens = f"-{semantics.null_open_id.value}" if semantics.shares_null_opens else ""
    return f"clwl-imported-{semantics.algorithm.value}{edition}{opens}"


_ALL: Final = tuple(Semantics(*x) for x in product(Algorithm, Edition, NullOpenId))


BUCKETS: Final = 256
"""Buckets of a new lake: enough for the cores of a large cluster, and few enough for fat blocks."""
RUNNING: Final = "RUNNING"
DONE: Final = "DONE"
_PACKAGES: Final = ("delta-spark", "pyarrow", "pandas", "numba")
_BATCH: Final = "batch_id"
_CHECKPOINT: Final = "checkpoint"
_STREAM: Final = "stream"
_EXIT: Final = "exit_function"


def begin_run(
    lake: Lake,
    requested: SemanticsOptions = ANY,
    duplicates: Duplicates = Duplicates.KEEP,
    *,
    only_checked: bool = False,
) -> Run:
    """Return the record of the next routing run: a new one, or a killed one to resume.

    Nothing is written.

    Raises:
        LakeStateError: the lake was routed with other semantics, or a snapshot is unchecked.
    """
    runs_version = lake.version(RUNS.name)
    last = newest_run(lake)
    if last is None:
        imported = imported_semantics(lake)
        if imported is not None:
            _require_same_semantics(lake, imported, requested)
        used = imported or requested.or_those(NEWEST)
        router_id = f"{BUCKETS}-{uuid.uuid4().hex}"
        run = Run(uuid.uuid4().hex, 0, (), used, router_id, datetime.now(UTC))
    else:
        _require_same_semantics(lake, run_semantics(last), requested)
        if last[c.STATUS] == RUNNING:
            run = _run_from_row(lake, last)
            return replace(run, upto=run.upto or _reached_end(lake, run))
        run = next_run(lake, last)
    snapshots = usable_snapshots(lake, only_checked=only_checked)
    return replace(
        run,
        refs=snapshots,
        semantics=requested.or_those(run.semantics),
        omitted_snapshots=0 if last is None else omissible(last, _snapshot_ids(snapshots)),
        memory_version=lake.version(ROUTER_MEMORY.name),
        outcomes_version=lake.version(OUTCOMES.name) if duplicates == Duplicates.REJECT else None,
        runs_version=runs_version,
    )


def next_run(lake: Lake, last: Mapping[str, Any]) -> Run:
    """Build the record of the routing run after `last`, noting a rollback of table `messages`."""
    run = run_after(last)
    return replace(run, taken=verified_mark(lake, run.taken, last["finished_at"]))


def verified_mark(
    lake: Lake, taken: IntakeMark | None, finished_at: datetime | None
) -> IntakeMark | None:
    """Return `taken`, the routed Delta version of `messages`; UNKNOWN if since rolled back.

    A version that a run has read must have been committed before the run finished.
    """
    if taken is None or taken.version < 0 or finished_at is None:
        return taken
    is_other = is_committed_after(lake, MESSAGES.name, taken.version, finished_at)
    return replace(taken, version=UNKNOWN) if is_other else taken


def run_after(row: Mapping[str, Any]) -> Run:
    """Build the record of the next routing run from the last one's row; it has no snapshots yet."""
    return Run(
        uuid.uuid4().hex,
        row[_BATCH] + 1,
        (),
        run_semantics(row),
        row["router_id"],
        datetime.now(UTC),
        taken=_end_mark(row),
        checkpoint=_checkpoint_name(row),
        is_first_here=row.get("memory_version") is None,
        exit_function=row.get(_EXIT),
        hop_limit=row.get(HOP_LIMIT) or 0,
        knows_times=row.get(NEWEST_PUT_TIME) is not None,
    )


def detach_checkpoint(lake: Lake, row: Mapping[str, Any]) -> None:
    """Make the next routing run ignore Spark's checkpoint and use the stored round-robin state.

    This clears the checkpoint's name in `row`, the last finished run's row of `runs`.

    Raises:
        LakeStateError: only Spark's checkpoint knows which messages are routed.
    """
    if _end_mark(row) is None:
        raise LakeStateError(
            f"cannot determine which messages of lake {lake.root} are already routed, because "
            "that is recorded only in the Spark checkpoint. Run `clwl route` once to record it "
            "in the lake, then retry"
        )
    if row[_CHECKPOINT] is not None:
        _write_row(lake, {**row, _CHECKPOINT: None})


def _end_mark(row: Mapping[str, Any]) -> IntakeMark | None:
    """Return the Delta version of `messages` that a logged run routed up to; None if unrecorded."""
    version = row.get("messages_version")
    return None if version is None else IntakeMark(row["messages_id"], version)


def _checkpoint_name(row: Mapping[str, Any]) -> str:
    """Return the name of the Spark checkpoint that a row of `runs` used; '' if it used none."""
    is_older = row.get("memory_version") is None
    return first_checkpoint(row["router_id"]) if is_older else row[_CHECKPOINT] or ""


def claim(lake: Lake, run: Run) -> None:
    """Reserve a batch for a new routing run with a RUNNING row in `runs`; raise if it is taken."""
    if run.resumed:
        return
    once = Transaction(f"clwl-{RUNS.name}", run.runs_version)
    lake.append(RUNS.name, _build_row(lake, run, RunSummary(run.run_id), RUNNING), once)
    claimed = lake.in_memory(RUNS.name, _BATCH, [run.batch_id], names=[c.RUN_ID])[0].to_pylist()
    if claimed != [run.run_id]:
        if run.run_id in claimed:  # a third one's commit gave the two different transactions
            abandon(lake, run)
        raise lake_busy_error(lake)


def written_end(lake: Lake, run: Run) -> IntakeMark | None:
    """Return the Delta version of `messages` that a retry of a routing batch must read up to.

    It is None if the batch has written nothing yet, and so may still take other messages.
    """
    return _recorded_end(lake, run) or _reached_end(lake, run)


def _recorded_end(lake: Lake, run: Run) -> IntakeMark | None:
    """Read from `runs` the Delta version of `messages` that a run routes up to; None if unset."""
    return next(map(_end_mark, _find_rows(lake, run)), None)


def _reached_end(lake: Lake, run: Run) -> IntakeMark | None:
    """Return the Delta version of `messages` that a killed routing run planned to read up to.

    It is None unless the run has already stored some results.
    """
    if run.expected is None:
        return None
    outcomes = lake.read(OUTCOMES.name).where(F.col(c.RUN_ID) == run.run_id)
    rejected = lake.read(REJECTED_MESSAGES.name).where(F.col(c.REJECTED_AT) == run.started_at)
    return None if outcomes.isEmpty() and rejected.isEmpty() else run.expected


def _find_rows(lake: Lake, run: Run) -> list[dict[str, Any]]:
    """Read a routing run's row from table `runs`, as a list that is empty if there is none."""
    return [x for x in lake.rows(RUNS.name, _BATCH, [run.batch_id]) if x[c.RUN_ID] == run.run_id]


def write_end(lake: Lake, run: Run) -> None:
    """Record in `runs` the Delta version of `messages` up to which a run is routing.

    A retry needs it if Spark's checkpoint is lost.

    Raises:
        LakeBusyError: another run took this one for killed, and gave the batch other messages.
    """
    end = _recorded_end(lake, run)
    if end not in (None, run.upto):
        raise lake_busy_error(lake)
    if end is None and run.upto != run.expected:
        update_claim(lake, run)


def update_claim(lake: Lake, run: Run) -> None:
    """Rewrite an unfinished routing run's row in table `runs` with its current details."""
    _merge_row(lake, _build_row(lake, run, RunSummary(run.run_id), RUNNING))


def lake_busy_error(lake: Lake) -> LakeBusyError:
    """Build the error for a lake that another run is routing."""
    return LakeBusyError(
        f"lake {lake.root} is being routed by another run of `clwl route` or `clwl restate`. Wait "
        "for it to finish. If it was killed, run the command again to resume its work"
    )


def _require_same_semantics(lake: Lake, first: Semantics, requested: SemanticsOptions) -> None:
    """Raise if the requested routing algorithm or variant differs from the lake's first."""
    if not requested.or_those(first).can_continue(first):
        raise LakeStateError(
            f"lake {lake.root} was first routed with {first}, and cannot switch to {requested}, "
            "because new results would be inconsistent with the earlier ones. Use the original "
            "setting, or start again in a new lake"
        )


def previous_run(lake: Lake, run: Run) -> Run:
    """Read from table `runs` the routing run that came before this one."""
    return run_of_batch(lake, run.batch_id - 1)


def run_of_batch(lake: Lake, batch_id: int) -> Run:
    """Read from `runs` the routing run of a batch, with its snapshots; raise if it has none."""
    rows = lake.rows(RUNS.name, _BATCH, [batch_id])
    if not rows:
        raise LakeStateError(
            f"the log of routing runs (table runs) has no row for batch {batch_id}, which other "
            "tables refer to. Restore the table from a backup"
        )
    return _run_from_row(lake, rows[0])


def newest_run(lake: Lake) -> dict[str, Any] | None:
    """Return the newest row of table `runs`; None if the lake was never routed."""
    rows = lake.greatest(RUNS.name, _BATCH)
    return rows[0] if rows else None


def last_restatement(lake: Lake) -> int:
    """Return the ID of the last finished batch that routed past messages again, or 0."""
    rows = lake.in_memory(RUNS.name, names=[_BATCH, c.STATUS, RESTATES])
    restating = rows.filter(rows[RESTATES].is_valid()).to_pylist()
    return max((int(x[_BATCH]) for x in restating if x[c.STATUS] == DONE), default=0)


def _run_from_row(lake: Lake, row: dict[str, Any]) -> Run:
    """Rebuild a routing run from its row of `runs`, to resume it with its original snapshots."""
    snapshots = snapshot_catalog(lake).refs_for(run_snapshots(lake, row))
    omitted = row.get(OMITTED_SNAPSHOTS) if omits_start_of(row, _snapshot_ids(snapshots)) else None
    before, upto = row["messages_from"], _end_mark(row)
    memory_version, expected = row["memory_version"], row.get(MESSAGES_EXPECTED)
    is_earlier = bool(row.get(HOP_LIMIT)) and not row.get("channel_handles")
    return Run(
        row[c.RUN_ID],
        row[_BATCH],
        snapshots,
        replace(run_semantics(row), has_earlier_hops=is_earlier),
        row["router_id"],
        row["started_at"],
        lake.version(ROUTER_MEMORY.name) if memory_version is None else memory_version,
        None if before is None else IntakeMark(row["messages_id"], before),
        upto,
        _checkpoint_name(row),
        row["outcomes_version"],
        is_first_here=memory_version is None,
        resumed=True,
        written=row["messages"] if row[c.STATUS] == DONE else None,
        exit_function=row.get(_EXIT),
        binding_ttl=row.get("binding_ttl"),
        message_exit=row.get("message_exit"),
        omitted_snapshots=omitted or 0,
        hop_limit=row.get(HOP_LIMIT) or 0,
        restates=Period.from_text(row[RESTATES]) if row.get(RESTATES) else None,
        expected=None if expected is None else IntakeMark(row["messages_id"], expected),
    )


def _snapshot_ids(snapshots: Iterable[SnapshotRef]) -> list[str]:
    return [x.snapshot_id for x in snapshots]


def finish(
    lake: Lake, run: Run, summary: RunSummary, stream: Mapping[str, int] | None = None
) -> None:
    """Mark a run as DONE with its counts and stream metrics, once all its tables are written."""
    _merge_row(lake, _build_row(lake, run, summary, DONE, stream))


def write_stream_metrics(lake: Lake, run: Run, metrics: Mapping[str, int]) -> None:
    """Add Spark's stream metrics to a finished run. Spark reports them only after the batch.

    A process that is killed in between only leaves them null.
    """
    if metrics:
        (row,) = _find_rows(lake, run)
        _write_row(lake, {**row, _STREAM: list(metrics.items())})


def _write_row(lake: Lake, row: Mapping[str, Any]) -> None:
    """Upsert a row of table `runs`, given as a mapping."""
    _merge_row(lake, lake.arrow_rows(RUNS.name, [[row.get(x) for x in RUNS.names]]))


def _merge_row(lake: Lake, row: pa.Table) -> None:
    """Upsert a row of table `runs`, without reading the files of earlier batches."""
    lake.merge(RUNS.name, row, None, _BATCH)


def stored_summary(lake: Lake, run: Run) -> RunSummary:
    """Read a run's counts from `runs`; they are zero if it has not finished."""
    row = _find_rows(lake, run)[0]
    if row[c.STATUS] != DONE:
        return RunSummary(run.run_id)
    fields = {name: row[name] for name in RunSummary.__slots__ if row.get(name) is not None}
    fields |= {"by_reason": dict(sorted(fields["by_reason"])), "snapshots": _snapshot_ids(run.refs)}
    return RunSummary(**fields)


def abandon(lake: Lake, run: Run) -> None:
    """Delete a routing run's row from `runs`, if it had no messages or lost a race."""
    lake.delete(RUNS.name, "run_id", run.run_id)


def _build_row(
    lake: Lake, run: Run, summary: RunSummary, status: str, stream: Mapping[str, int] | None = None
) -> pa.Table:
    """Return a run's row for `runs`, with a status and its counts."""
    end = run.upto or run.taken
    names, omitted = _snapshot_ids(run.refs), run.omitted_snapshots
    row = (
        run.run_id,
        run.started_at,
        datetime.now(UTC) if status == DONE else None,
        status,
        run.batch_id,
        names[omitted:],
        summary.messages,
        summary.outcomes,
        summary.rejected,
        summary.out_of_order,
        list(summary.by_reason.items()),
        summary.seconds,
        summary.worker_peak_mib,
        run.semantics.algorithm.value,
        run.semantics.edition.value,
        run.router_id,
        list(_library_versions().items()),
        summary.engine if status == DONE else None,
        end.table_id if end else None,
        run.taken.version if run.taken else None,
        run.upto.version if run.upto else None,
        run.memory_version,
        run.checkpoint or None,
        run.outcomes_version,
        run.semantics.null_open_id.value if run.semantics.shares_null_opens else None,
        summary.own_opens,
        list(stream.items()) if stream else None,
        run.exit_function,
        omitted or None,
        omitted_hash(names[:omitted]),
        None if run.newest_put_time == FIRST else from_epoch_micros(run.newest_put_time),
        None if run.stale_from == LAST else from_epoch_micros(run.stale_from),
        run.restates and run.restates.to_text(),
        run.binding_ttl,
        run.message_exit,
        run.expected.version if run.expected and not run.upto else None,
        None if run.oldest_put_time == LAST else from_epoch_micros(run.oldest_put_time),
        [*run.semantics.dynamic_prefixes],
        run.hop_limit or None,
        run.cut_off if run.hop_limit else None,
        None if run.semantics.has_earlier_hops else run.semantics.channel_handles.value,
        run.semantics.binding_source.value,
    )
    return lake.arrow_rows(RUNS.name, [row])


@cache
def _library_versions() -> dict[str, str]:
    versions = {
        "python": platform.python_version(),
        "clwl-spark": __version__,
        "pyspark": pyspark.__version__,
    }
    for package in _PACKAGES:
        try:
            versions[package] = metadata.version(package)
        except metadata.PackageNotFoundError:
            versions[package] = "not installed"
    return versions


_CLOCK_SKEW: Final = 60_000_000
"""Microseconds by which a store's clock may differ from the driver's."""


def outcomes_of_run(lake: Lake, run_id: str) -> DataFrame:
    """Return the rows that a run wrote to `outcomes`, unless they were restated or expired.

    Outcomes name their run. Those of earlier releases do not, but each run appended them in one
    commit, which the table's history identifies.

    Raises:
        UsageError: there is no such run.
        LakeStateError: the run is unfinished, or the table's history no longer covers it.
    """
    rows = lake.rows(RUNS.name, c.RUN_ID, [run_id])
    if not rows:
        raise UsageError(
            f"lake {lake.root} has no run {run_id!r}. Use a run_id from its runs table"
        )
    run = rows[0]
    if run["finished_at"] is None:
        raise LakeStateError(
            f"routing run {run_id} has not finished. Run `clwl route` again to complete it"
        )
    if not run["outcomes"]:
        return frame_from_rows(lake.spark, [], OUTCOMES.schema)
    if run[NEWEST_PUT_TIME] is not None:
        return lake.read(OUTCOMES.name, c.RUN_ID, [run_id])
    has_plain_files = lake.dataset(OUTCOMES.name) is not None
    frame = _outcomes_from_log(lake, run) if has_plain_files else _outcomes_from_history(lake, run)
    if frame is None:
        raise LakeStateError(
            f"cannot determine which rows run {run_id} wrote, because the Delta history of table "
            "outcomes no longer goes back that far. Read the whole table and filter it instead"
        )
    return frame


def _outcomes_from_log(lake: Lake, run: Mapping[str, Any]) -> DataFrame | None:
    """Return a run's outcomes from the files that its Delta commit added; None if gone."""
    folder, once = lake.path(OUTCOMES.name), run_of_batch(lake, run["batch_id"]).once(OUTCOMES.name)
    for version, batch_id in logged_transactions(folder, once.application):
        added = new_files(folder, version - 1, version) if batch_id == once.version else None
        if added is not None and sum(rows for _, rows in added.appended) == run["outcomes"]:
            is_gone = first_missing([path for path, _ in added.appended])
            return None if is_gone else lake.read_files(OUTCOMES.name, added.appended)
    return None


def _outcomes_from_history(lake: Lake, run: Mapping[str, Any]) -> DataFrame | None:
    """Return a run's outcomes from the Delta commit that matches its size and time, or None.

    Spark's history shows no transactions to find it by.
    """
    at = F.unix_micros("timestamp")
    early, late = to_epoch_micros(run["started_at"]) - at, at - to_epoch_micros(run["finished_at"])
    written = F.try_element_at("operationMetrics", F.lit("numOutputRows"))
    # delta-rs records no row count under this name.
    may_fit = written.isNull() | (written == str(run["outcomes"]))
    commits = (
        lake.spark.sql(f"DESCRIBE HISTORY {lake.sql_name(OUTCOMES.name)}")
        .where((F.col("operation") == "WRITE") & may_fit)
        .select("version", F.greatest(early, late).alias("distance"))
        .where(F.col("distance") <= _CLOCK_SKEW)
    )
    for version, _ in commits.orderBy("distance").limit(1).collect():
        after, before = (lake.frame_as_of(OUTCOMES.name, x) for x in (version, version - 1))
        if after.count() - before.count() == run["outcomes"]:
            return conform_to_table(after, OUTCOMES).exceptAll(conform_to_table(before, OUTCOMES))
    return None


_TTL: Final = "binding_ttl"
_SETTINGS: Final = {_TTL: _TTL, "exit_function": "exit", "message_exit": "message_exit"}
"""The setting for each column of `runs`. `RouteOptions` uses the columns' names."""
_DEFAULTS: Final = RouteOptions()


def with_last_run_settings(lake: Lake, options: RouteOptions) -> RouteOptions:
    """Return the routing options, with the latest run's settings for those not given.

    Raises:
        LakeStateError: that run used an exit, and none was given.
    """
    runs = _settings_newest_first(lake)
    routing = next((x for x in runs if not x[RESTATES]), None)
    if routing and routing["outcomes_version"] is not None and "duplicates" not in options.given:
        options = replace(options, duplicates=Duplicates.REJECT)
    return _with_settings_of(runs[:1], options)


def with_period_settings(lake: Lake, options: RouteOptions, period: Period) -> RouteOptions:
    """Fill in unspecified routing options from the runs that first routed a put-time range.

    Raises:
        LakeStateError: a setting was not given, and is an exit or differs between those runs.
    """
    runs = _settings_newest_first(lake)
    if any(x["outcomes_version"] is not None for x in runs):
        # Otherwise the duplicates that those runs rejected would now be routed.
        options = replace(options, duplicates=Duplicates.REJECT)
    return _with_settings_of([*_runs_in_period(runs, period)] or runs[:1], options)


def _settings_newest_first(lake: Lake) -> list[Row]:
    """Return the rows of `runs` with their settings, newest first."""
    names = ("batch_id", "outcomes_version", NEWEST_PUT_TIME, RESTATES, *_SETTINGS)
    return [*lake.in_memory(RUNS.name, names=names).sort_by("batch_id").to_pylist()[::-1]]


def _runs_in_period(runs: Sequence[Row], period: Period) -> Iterator[Row]:
    """Yield the routing runs that produced the current results for a put-time range."""
    start = _period_start(period)
    for run in runs:
        if run[NEWEST_PUT_TIME] and to_epoch_micros(run[NEWEST_PUT_TIME]) >= start:
            yield run
        if run[RESTATES] and _period_start(Period.from_text(run[RESTATES])) <= start:
            return


def _period_start(period: Period) -> int:
    """Return the start of a put-time range in microseconds; the earliest time if it has none."""
    return FIRST if period.since is None else period.since


def _with_settings_of(runs: Sequence[Row], options: RouteOptions) -> RouteOptions:
    """Return the routing options, taking an unspecified `binding_ttl` from earlier runs.

    Warn if a specified setting differs from theirs. Raise if they used an exit or several values,
    and none is specified.
    """
    for column, setting in _SETTINGS.items():
        value = getattr(options, column)
        now = format_duration(value) if isinstance(value, timedelta) else value
        used = [*dict.fromkeys(x[column] for x in runs if x[column] is not None)]
        if used in ([], [now]):
            continue
        listed = " and ".join(x or "none" for x in used)
        if setting in options.given or value != getattr(_DEFAULTS, column):
            why = f"{setting} was {listed} in earlier runs and is now {now or 'none'}"
            structlog.get_logger().warning("other setting", why=f"{why}, so outcomes may change")
        elif column == _TTL and len(used) == 1:
            options = replace(options, binding_ttl=parse_duration(used[0]))
        else:
            # An exit is never loaded from here: whoever can write a table could then run code.
            raise LakeStateError(
                f"the messages were routed with {setting} {listed}. Specify the value to use now, "
                f"for example with --set {setting}={next(filter(None, used))}"
            )
    return options


def is_running(lake: Lake) -> bool:
    """Return whether a routing run is in progress, or was killed and will be resumed."""
    last = newest_run(lake) if lake.exists(RUNS.name) else None
    return last is not None and last["status"] == RUNNING
