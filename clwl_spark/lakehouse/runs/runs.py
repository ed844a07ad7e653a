"""The table `runs`, which makes routing exactly-once.

A run records what it uses before it routes, and its counts afterwards. A killed run stays RUNNING.
The next run then uses the same snapshots for the same batch, and so produces the same outcomes.

To *claim* a batch is to add its RUNNING row. A *mark* is a version of the table `messages`: a batch
starts after `taken`, and its *end* is `upto`.
"""

import json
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
from clwl_spark.lakehouse.runs.run_record import UNKNOWN, IntakeMark, NewPuts, Run, RunSummary
from clwl_spark.lakehouse.store.history import is_committed_after
from clwl_spark.lakehouse.store.lake import Lake
from clwl_spark.lakehouse.store.periods import Period
from clwl_spark.lakehouse.store.protocol import Transaction
from clwl_spark.lakehouse.stored_snapshots.listing import (
    omissible,
    omits_start_of,
    omitted_hash,
    run_snapshots,
    usable_snapshots,
)
from clwl_spark.mq.algorithm.rules import ANY, NEWEST, Semantics, SemanticsOptions
from clwl_spark.mq.vocabulary import Algorithm, Duplicates, NullOpenId
from clwl_spark.routing.options import RouteOptions
from clwl_spark.rows import Row
from clwl_spark.settings import format_duration, parse_duration
from clwl_spark.snapshots.catalog import SnapshotRef, run_semantics, snapshot_catalog
from clwl_spark.snapshots.table_source import TableSource
from clwl_spark.spark.frames import frame_from_rows
from clwl_spark.tables import MESSAGES, OUTCOMES, REJECTED_MESSAGES, ROUTER_MEMORY, RUNS
from clwl_spark.tables import columns as c
from clwl_spark.tables.runs import (
    CUT_OFF_PATHS,
    DYNAMIC_PREFIXES,
    FIRST_NEW_PUT,
    HOP_LIMIT,
    LAST_NEW_PUT,
    MESSAGES_EXPECTED,
    NEW_MESSAGES,
    NEWEST_PUT_TIME,
    OLDEST_PUT_TIME,
    OMITTED_HASH,
    OMITTED_SNAPSHOTS,
    RESTATES,
    STALE_FROM,
)
from clwl_spark.tables.timestamps import FIRST, LAST, from_epoch_micros, to_epoch_micros
from clwl_spark.version import __version__

BUCKETS: Final = 256
"""Buckets of a new lake: enough for the cores of a large cluster, and few enough for fat blocks."""
RUNNING: Final = "RUNNING"
DONE: Final = "DONE"
_PACKAGES: Final = ("delta-spark", "pyarrow", "pandas", "numba")
_BATCH: Final = "batch_id"
_CHECKPOINT: Final = "checkpoint"
_STREAM: Final = "stream"
_EXIT: Final = "exit_function"
FIRST_BATCH: Final = "first_batch"
"""The lake's property that `first_batch` reads."""
OLD_DEFAULTS: Final = "old_defaults"
"""The lake's property with the settings that its runs up to a batch had only by default."""
_BY_ID: Final = "duplicates_by_id"


def begin_run(
    lake: Lake,
    requested: SemanticsOptions = ANY,
    duplicates: Duplicates = Duplicates.KEEP,
    *,
    only_checked: bool = False,
) -> Run:
    """Return the record of the next routing run: a new one, or a killed one to resume.

    Nothing is written.

    Args:
        requested: the semantics that the user has specified. The lake supplies the rest.
        only_checked: fail if the quality gates have not checked a snapshot.

    Raises:
        LakeStateError: the lake was routed with other semantics, or a snapshot is unchecked.
    """
    last = newest_run(lake)
    if last is None:
        # A lake's first run has the semantics of its imported state, if there is one.
        imported = imported_semantics(lake)
        if imported is not None:
            _require_same_semantics(lake, imported, requested)
        run = Run(
            run_id=uuid.uuid4().hex,
            batch_id=0,
            refs=(),
            semantics=imported or requested.or_those(NEWEST),
            router_id=f"{BUCKETS}-{uuid.uuid4().hex}",
            started_at=datetime.now(UTC),
        )
    else:
        _require_same_semantics(lake, run_semantics(last), requested)
        if last[c.STATUS] == RUNNING:
            run = _run_from_row(lake, last)
            return replace(run, upto=run.upto or _reached_end(lake, run))
        run = run_after(last)
        run = replace(run, taken=verified_mark(lake, run.taken, last["finished_at"]))

    snapshots = usable_snapshots(lake, only_checked=only_checked)
    return replace(
        run,
        refs=snapshots,
        semantics=requested.or_those(run.semantics),
        # To save space, the row omits the oldest snapshots if the last run had the same.
        omitted_snapshots=0 if last is None else omissible(last, _snapshot_ids(snapshots)),
        memory_version=lake.version(ROUTER_MEMORY.name),
        outcomes_version=None if duplicates == Duplicates.KEEP else lake.version(OUTCOMES.name),
        duplicates_by_id=duplicates == Duplicates.BY_ID,
    )


def verified_mark(
    lake: Lake, taken: IntakeMark | None, finished_at: datetime | None
) -> IntakeMark | None:
    """Return the mark `taken`, but with the version UNKNOWN if `messages` was rolled back since.

    `finished_at` is when the run that read up to `taken` finished. If that version was committed
    later, its number has been used again for other rows.
    """
    # A negative version means that nothing was read, or that it is already unknown how much.
    if taken is None or taken.version < 0 or finished_at is None:
        return taken
    was_rewritten = is_committed_after(lake, MESSAGES.name, taken.version, finished_at)
    return replace(taken, version=UNKNOWN) if was_rewritten else taken


def run_after(row: Mapping[str, Any]) -> Run:
    """Build the record of the run that follows a row of `runs`, starting where that one ended.

    Its snapshots, `refs`, are left empty for the caller to fill in.
    """
    return Run(
        run_id=uuid.uuid4().hex,
        batch_id=row[_BATCH] + 1,
        refs=(),
        semantics=run_semantics(row),
        router_id=row["router_id"],
        started_at=datetime.now(UTC),
        taken=_end_mark(row),
        checkpoint=row[_CHECKPOINT] or "",
        # These two start as the last run's, so that the caller can notice a change.
        exit_function=row[_EXIT],
        hop_limit=row[HOP_LIMIT] or 0,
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
    write_row(lake, {**row, _CHECKPOINT: None})


def _end_mark(row: Mapping[str, Any]) -> IntakeMark | None:
    """Return the Delta version of `messages` that a logged run routed up to; None if unrecorded."""
    return _mark_in(row, "messages_version")


def _mark_in(row: Mapping[str, Any], column: str) -> IntakeMark | None:
    """Return the version of `messages` that a column of a run's row names; None if it is null."""
    version = row[column]
    return None if version is None else IntakeMark(row["messages_id"], version)


def claim(lake: Lake, run: Run) -> None:
    """Reserve a batch for a new routing run with a RUNNING row in `runs`; raise if it is taken."""
    # A resumed run has the killed run's row.
    if run.resumed:
        return
    row = _build_row(run, RunSummary(run.run_id), RUNNING)
    lake.append_if_new(RUNS.name, pa.Table.from_pylist([row], lake.arrow_schema(RUNS.name)), _BATCH)
    if not _find_rows(lake, run):
        raise lake_busy_error(lake)


def written_end(lake: Lake, run: Run) -> IntakeMark | None:
    """Return the Delta version of `messages` that a retry of a routing batch must read up to.

    It is None if the batch has written nothing yet, and so may still take other messages.
    """
    # The end is either recorded, or was predicted in the claim and has results stored under it.
    return _recorded_end(lake, run) or _reached_end(lake, run)


def _reached_end(lake: Lake, run: Run) -> IntakeMark | None:
    """Return the end that a killed run had predicted for its batch, if a retry has to keep it.

    A run may record a predicted end, `expected`, with its claim, to save a later write. Once it has
    stored any results, a retry must take the same messages. Until then the result is None.
    """
    if run.expected is None:
        return None
    outcomes = lake.read(OUTCOMES.name).where(F.col(c.RUN_ID) == run.run_id)
    # Rejected messages have no run ID, but they are dated with their run's start.
    rejected = lake.read(REJECTED_MESSAGES.name).where(F.col(c.REJECTED_AT) == run.started_at)
    return None if outcomes.isEmpty() and rejected.isEmpty() else run.expected


def _recorded_end(lake: Lake, run: Run) -> IntakeMark | None:
    """Return the end of a run's batch as its row of `runs` now has it; None if it has none yet."""
    return next(map(_end_mark, _find_rows(lake, run)), None)


def _find_rows(lake: Lake, run: Run) -> list[Row]:
    return lake.rows(RUNS.name, c.RUN_ID, [run.run_id])


def write_end(lake: Lake, run: Run) -> None:
    """Record in `runs` the Delta version of `messages` up to which a run is routing.

    A retry needs it if Spark's checkpoint is lost.

    Raises:
        LakeBusyError: another run took this one for killed, and gave the batch other messages.
    """
    recorded = _recorded_end(lake, run)
    if recorded is not None and recorded != run.upto:
        raise lake_busy_error(lake)
    # An end that the claim has predicted need not be written again.
    if recorded is None and run.upto != run.expected:
        update_claim(lake, run)


def update_claim(lake: Lake, run: Run) -> None:
    write_row(lake, _build_row(run, RunSummary(run.run_id), RUNNING))


def lake_busy_error(lake: Lake) -> LakeBusyError:
    return LakeBusyError(
        f"lake {lake.root} is being routed by another run of `clwl route` or `clwl restate`. Wait "
        "for it to finish. If it was killed, run the command again to resume its work"
    )


def _require_same_semantics(lake: Lake, first: Semantics, requested: SemanticsOptions) -> None:
    """Raise if the requested routing algorithm or variant differs from the lake's first.

    `requested` has only what the user specified, so the rest counts as equal.
    """
    # The user may have stated this setting after the last run: see `stated_handles`.
    if stated := lake.read_property("null_open_id"):
        first = replace(first, null_open_id=NullOpenId(stated))
    if not requested.or_those(first).can_continue(first):
        raise LakeStateError(
            f"lake {lake.root} was first routed with {first}, and cannot switch to {requested}, "
            "because new results would be inconsistent with the earlier ones. Use the original "
            "setting, or start again in a new lake"
        )


def previous_run(lake: Lake, run: Run) -> Run:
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


def first_batch(lake: Lake) -> int:
    """Return the first batch that can be repeated. Earlier ones followed other rules."""
    return int(lake.read_property(FIRST_BATCH) or 0)


def finished_runs(lake: Lake, *names: str) -> list[Row]:
    """Return the batch ID and some other columns of the finished runs, oldest first."""
    runs = lake.in_memory(RUNS.name, c.STATUS, [DONE], names=[_BATCH, *names])
    return list(runs.sort_by(_BATCH).to_pylist())


def last_restatement(lake: Lake) -> int:
    """Return the ID of the last finished batch that routed past messages again, or 0."""
    return max((run[_BATCH] for run in finished_runs(lake, RESTATES) if run[RESTATES]), default=0)


def _run_from_row(lake: Lake, row: dict[str, Any]) -> Run:
    """Rebuild a routing run from its row of `runs`, to resume it with its original snapshots."""
    snapshots = snapshot_catalog(lake).refs_for(run_snapshots(lake, row))
    # To save space, a row stores only a hash of its oldest snapshots. It may go on omitting them
    # only if they still match that hash.
    omitted = row[OMITTED_SNAPSHOTS] if omits_start_of(row, _snapshot_ids(snapshots)) else None
    return Run(
        run_id=row[c.RUN_ID],
        batch_id=row[_BATCH],
        refs=snapshots,
        semantics=run_semantics(row),
        router_id=row["router_id"],
        started_at=row["started_at"],
        memory_version=row["memory_version"],
        taken=_mark_in(row, "messages_from"),
        upto=_end_mark(row),
        checkpoint=row[_CHECKPOINT] or "",
        outcomes_version=row["outcomes_version"],
        duplicates_by_id=bool(row[_BY_ID]),
        resumed=True,
        written=row["messages"] if row[c.STATUS] == DONE else None,
        exit_function=row[_EXIT],
        binding_ttl=row["binding_ttl"],
        message_exit=row["message_exit"],
        omitted_snapshots=omitted or 0,
        hop_limit=row[HOP_LIMIT] or 0,
        restates=Period.from_text(row[RESTATES]) if row[RESTATES] else None,
        expected=_mark_in(row, MESSAGES_EXPECTED),
        new_puts=NewPuts(row[NEW_MESSAGES], row[FIRST_NEW_PUT], row[LAST_NEW_PUT]),
    )


def count_new(run: Row, column: str = "messages") -> int:
    """Return the count in a row of `runs`, without what it routed for a second time."""
    return int(run[NEW_MESSAGES if run[RESTATES] else column] or 0)


def _snapshot_ids(snapshots: Iterable[SnapshotRef]) -> list[str]:
    return [snapshot.snapshot_id for snapshot in snapshots]


def finish(
    lake: Lake, run: Run, summary: RunSummary, stream: Mapping[str, int] | None = None
) -> None:
    """Mark a run as DONE with its counts and stream metrics, once all its tables are written."""
    ending = {
        "finished_at": datetime.now(UTC),
        "engine": summary.engine,
        _STREAM: list(stream.items()) if stream else None,
    }
    write_row(lake, _build_row(run, summary, DONE) | ending)


def write_stream_metrics(lake: Lake, run: Run, metrics: Mapping[str, int]) -> None:
    """Add Spark's stream metrics to a finished run. Spark reports them only after the batch.

    A process that is killed in between only leaves them null.
    """
    if metrics:
        (row,) = _find_rows(lake, run)
        write_row(lake, {**row, _STREAM: list(metrics.items())})


def write_row(lake: Lake, row: Mapping[str, Any]) -> None:
    """Insert or replace a row of `runs`."""
    lake.merge(RUNS.name, pa.Table.from_pylist([row], lake.arrow_schema(RUNS.name)))


def stored_summary(lake: Lake, run: Run) -> RunSummary:
    """Read a run's counts from `runs`; they are zero if it has not finished."""
    row = _find_rows(lake, run)[0]
    if row[c.STATUS] != DONE:
        return RunSummary(run.run_id)
    # The summary's fields have the names of their columns. A null leaves the default.
    fields = {name: row[name] for name in RunSummary.__slots__ if row[name] is not None}
    fields["by_reason"] = dict(sorted(fields["by_reason"]))
    fields["snapshots"] = _snapshot_ids(run.refs)  # The row may omit the first of them.
    return RunSummary(**fields)


def abandon(lake: Lake, run: Run) -> None:
    """Delete a routing run's row from `runs`, because it had no messages."""
    lake.delete(RUNS.name, "run_id", run.run_id)


def _build_row(run: Run, summary: RunSummary, status: str) -> Row:
    snapshot_ids = _snapshot_ids(run.refs)
    omitted = run.omitted_snapshots
    end = run.upto or run.taken
    semantics = run.semantics
    return {
        c.RUN_ID: run.run_id,
        _BATCH: run.batch_id,
        c.STATUS: status,
        "router_id": run.router_id,
        "started_at": run.started_at,
        "versions": list(_library_versions().items()),
        # The snapshots, messages and state that the run uses.
        "snapshots": snapshot_ids[omitted:],
        OMITTED_SNAPSHOTS: omitted or None,
        OMITTED_HASH: omitted_hash(snapshot_ids[:omitted]),
        "messages_id": end.table_id if end else None,
        "messages_from": run.taken.version if run.taken else None,
        "messages_version": run.upto.version if run.upto else None,
        # The end that was claimed in advance matters only until the real one is known.
        MESSAGES_EXPECTED: run.expected.version if run.expected and not run.upto else None,
        RESTATES: run.restates and run.restates.to_text(),
        NEW_MESSAGES: run.new_puts.messages,
        FIRST_NEW_PUT: run.new_puts.first,
        LAST_NEW_PUT: run.new_puts.last,
        "memory_version": run.memory_version,
        "outcomes_version": run.outcomes_version,
        _BY_ID: run.duplicates_by_id,
        _CHECKPOINT: run.checkpoint or None,
        # Its settings.
        "algorithm": semantics.algorithm.value,
        "null_open_id": semantics.null_open_id.value if semantics.shares_null_opens else None,
        DYNAMIC_PREFIXES: list(semantics.dynamic_prefixes),
        "binding_source": semantics.binding_source.value,
        _EXIT: run.exit_function,
        "message_exit": run.message_exit,
        "binding_ttl": run.binding_ttl,
        HOP_LIMIT: run.hop_limit or None,
        # Its results.
        "messages": summary.messages,
        "outcomes": summary.outcomes,
        "rejected": summary.rejected,
        "out_of_order": summary.out_of_order,
        "own_opens": summary.own_opens,
        "by_reason": list(summary.by_reason.items()),
        "seconds": summary.seconds,
        "worker_peak_mib": summary.worker_peak_mib,
        CUT_OFF_PATHS: run.cut_off if run.hop_limit else None,
        OLDEST_PUT_TIME: _time_or_null(run.oldest_put_time, unset=LAST),
        NEWEST_PUT_TIME: _time_or_null(run.newest_put_time, unset=FIRST),
        STALE_FROM: _time_or_null(run.stale_from, unset=LAST),
    }


def _time_or_null(micros: int, *, unset: int) -> datetime | None:
    """Convert microseconds to a time for a cell; None for the placeholder `unset`."""
    return None if micros == unset else from_epoch_micros(micros)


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


def outcomes_of_run(lake: Lake, run_id: str) -> DataFrame:
    """Return the rows that a run wrote to `outcomes`, unless they were restated or expired.

    Raises:
        UsageError: there is no such run.
        LakeStateError: the run is unfinished, or the outcomes do not name their runs.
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
    outcomes = lake.read(OUTCOMES.name, c.RUN_ID, [run_id])
    # An empty result would look as if the rows had been restated or expired.
    if outcomes.isEmpty() and not lake.read(OUTCOMES.name).where(F.isnull(c.RUN_ID)).isEmpty():
        raise LakeStateError(
            f"cannot determine which rows run {run_id} wrote, because some outcomes name no run. "
            "Filter the table by put_time instead"
        )
    return outcomes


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
    # A restatement may reject duplicates for the sake of earlier runs, so it does not count.
    last_ordinary = next((run for run in runs if not run[RESTATES]), None)
    if last_ordinary and "duplicates" not in options.given:
        options = replace(options, duplicates=_strictest([last_ordinary], options.duplicates))
    return _with_settings_of(runs[:1], options)


def with_period_settings(lake: Lake, options: RouteOptions, period: Period) -> RouteOptions:
    """Fill in unspecified routing options from the runs that first routed a put-time range.

    Raises:
        LakeStateError: a setting was not given, and is an exit or differs between those runs.
    """
    runs = _settings_newest_first(lake)
    # Otherwise the duplicates that those runs rejected would now be routed.
    options = replace(options, duplicates=_strictest(runs, options.duplicates))
    runs_of_period = list(_runs_in_period(runs, period))
    return _with_settings_of(runs_of_period or runs[:1], options)


def lake_duplicates(lake: TableSource) -> Duplicates:
    """Return the strictest check for duplicates with which a lake was routed."""
    return _strictest(_settings_newest_first(lake), Duplicates.KEEP)


def _strictest(runs: Sequence[Row], requested: Duplicates) -> Duplicates:
    """Return the check that rejects the most, among the requested one and those of some runs."""
    # Only a run that checks for duplicates records an `outcomes_version`.
    checking = [run for run in runs if run["outcomes_version"] is not None]
    if requested == Duplicates.REJECT or not all(run[_BY_ID] for run in checking):
        return Duplicates.REJECT
    return Duplicates.BY_ID if checking else requested


def _settings_newest_first(lake: TableSource) -> list[Row]:
    names = ("batch_id", "outcomes_version", _BY_ID, NEWEST_PUT_TIME, RESTATES, *_SETTINGS)
    oldest_first = lake.in_memory(RUNS.name, names=names).sort_by(_BATCH).to_pylist()
    # A default that has changed since is not passed on, because nobody chose it.
    defaults = json.loads(Lake.of(lake).read_property(OLD_DEFAULTS) or "{}")
    last_batch = defaults.pop(_BATCH, -1)
    for run in oldest_first:
        if run[_BATCH] <= last_batch:
            run |= {name: None for name, value in defaults.items() if run[name] == value}
    return list(reversed(oldest_first))


def _runs_in_period(runs: Sequence[Row], period: Period) -> Iterator[Row]:
    """Yield the routing runs that produced the current results for a put-time range.

    `runs` must be ordered newest first.
    """
    start = FIRST if period.since is None else period.since
    for run in runs:
        if run[NEWEST_PUT_TIME] and to_epoch_micros(run[NEWEST_PUT_TIME]) >= start:
            yield run
        if run[RESTATES]:
            since = Period.from_text(run[RESTATES]).since
            if since is None or since <= start:
                return  # This restatement has replaced what all earlier runs wrote for the period.


def _with_settings_of(runs: Sequence[Row], options: RouteOptions) -> RouteOptions:
    """Return the options, checked against the `binding_ttl` and exits that earlier runs used.

    An unspecified `binding_ttl` is taken from those runs, and a specified setting that differs
    causes a warning. It raises `LakeStateError` if the user has to specify a setting, because the
    runs used an exit or several values.
    """
    for column in _SETTINGS:
        recorded = (run[column] for run in runs if run[column] is not None)
        options = _with_setting(options, column, earlier_values=list(dict.fromkeys(recorded)))
    return options


def _with_setting(options: RouteOptions, column: str, earlier_values: list[str]) -> RouteOptions:
    """Return the options, with one setting checked against its values in earlier runs.

    `column` is the setting's column in `runs`. A value that the user has specified wins, with a
    warning if it differs. Otherwise a single earlier `binding_ttl` is adopted, and any other
    difference raises `LakeStateError`.
    """
    setting = _SETTINGS[column]
    value = getattr(options, column)
    current_text = format_duration(value) if isinstance(value, timedelta) else value
    if earlier_values in ([], [current_text]):
        return options

    listed = " and ".join(text or "none" for text in earlier_values)
    # `given` also has the settings that the user has specified with their default value.
    is_specified = setting in options.given or value != getattr(_DEFAULTS, column)
    if is_specified:
        why = f"{setting} was {listed} in earlier runs and is now {current_text or 'none'}"
        structlog.get_logger().warning("other setting", why=f"{why}, so outcomes may change")
        return options
    if column == _TTL and len(earlier_values) == 1:
        return replace(options, binding_ttl=parse_duration(earlier_values[0]))
    # An exit is never loaded from here: whoever can write a table could then run code.
    example = next(filter(None, earlier_values))
    raise LakeStateError(
        f"the messages were routed with {setting} {listed}. Specify the value to use now, "
        f"for example with --set {setting}={example}"
    )


def is_running(lake: Lake) -> bool:
    """Return whether a routing run is in progress, or was killed and will be resumed."""
    last = newest_run(lake)
    return last is not None and last["status"] == RUNNING


def mark_imported(lake: Lake, semantics: Semantics, batch_id: int) -> None:
    """Record in the Delta log that round-robin state was imported before batch `batch_id`.

    The record names the variant of the workload algorithm that produced the state.
    """
    lake.backend.mark(ROUTER_MEMORY.name, Transaction(_import_application(semantics), batch_id))


def imported_before(lake: Lake) -> int:
    """Return the ID of the first batch after the last import of routing state.

    It is 0 if nothing was imported, and also if the import came before the lake's first batch.
    """
    # An import is recorded under an ID that names its semantics, so each variant is tried.
    return max(0, *(_import_batch(lake, semantics) for semantics in _ALL_SEMANTICS))


def imported_semantics(lake: Lake) -> Semantics | None:
    """Return the algorithm settings of the imported routing state; None without an import."""
    # An import is recorded under an ID that names its semantics, so each variant is tried.
    imported = (semantics for semantics in _ALL_SEMANTICS if _import_batch(lake, semantics) >= 0)
    return next(imported, None)


def _import_batch(lake: Lake, semantics: Semantics) -> int:
    """Return the first batch after the last import with these semantics; negative if none."""
    return lake.newest_transaction(ROUTER_MEMORY.name, _import_application(semantics))


def _import_application(semantics: Semantics) -> str:
    """Return the application ID of the Delta transaction that records an import of state.

    The ID contains the semantics of the imported state, as in `clwl-imported-v9-2`.
    Lakes store it, so it must not change. The transaction's version is the first batch after the
    import.
    """
    opens = f"-{semantics.null_open_id.value}" if semantics.shares_null_opens else ""
    return f"clwl-imported-{semantics.algorithm.value}-2{opens}"


_ALL_SEMANTICS: Final = tuple(Semantics(*options) for options in product(Algorithm, NullOpenId))
