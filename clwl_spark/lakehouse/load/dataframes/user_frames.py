"""A Spark job's own DataFrames: topology tables and messages in, outcomes out.

Input is a Spark DataFrame of the lake's session, or a pandas DataFrame. `reading` converts puts.
"""

from collections.abc import Mapping, Sequence
from contextlib import nullcontext
from dataclasses import asdict, dataclass, field, replace
from datetime import UTC, datetime
from typing import Any, Final

import structlog
from pyspark.sql import DataFrame
from pyspark.sql import functions as F

from clwl_spark.errors import UsageError
from clwl_spark.lakehouse.ingest.earlier_puts import record_stated_start
from clwl_spark.lakehouse.ingest.gaps import GapPolicy
from clwl_spark.lakehouse.ingest.later_captures import renew_kept_statuses
from clwl_spark.lakehouse.ingest.lost_columns import GivenColumns
from clwl_spark.lakehouse.ingest.whole_capture import store_tables
from clwl_spark.lakehouse.load.compare.changed_values import note_changed_values
from clwl_spark.lakehouse.load.compare.lost_columns import note_lost_columns
from clwl_spark.lakehouse.load.compare.multiplied import note_multiplied
from clwl_spark.lakehouse.load.compare.overlap import IDENTITY
from clwl_spark.lakehouse.load.compare.problems import Problems
from clwl_spark.lakehouse.load.compare.unclear_puts import describe_unclear_puts
from clwl_spark.lakehouse.load.dataframes.fingerprint import SOURCE
from clwl_spark.lakehouse.load.dataframes.reading import Batch, read_frame
from clwl_spark.lakehouse.load.inputs.record_sources import NothingLoadedError
from clwl_spark.lakehouse.load.kept.columns import (
    KeptColumn,
    changed_types,
    store_types,
    why_not_kept,
    with_stored_types,
)
from clwl_spark.lakehouse.load.linking.link import link_loads
from clwl_spark.lakehouse.load.loaded.contents import (
    current_loads,
    load_transaction,
    read_loaded_contents,
)
from clwl_spark.lakehouse.load.loaded.feed_period import FeedChange
from clwl_spark.lakehouse.load.model import FileOptions
from clwl_spark.lakehouse.load.tabular.file_table import LoadReject
from clwl_spark.lakehouse.load.write.earlier_closes import (
    store_added_closes,
    store_closes,
    with_earlier_closes,
)
from clwl_spark.lakehouse.load.write.frames import NewPuts, prepare_new_puts
from clwl_spark.lakehouse.load.write.writing import (
    DatedRejects,
    hide_new_loads,
    write_loads,
    write_new_puts,
    write_rejects,
)
from clwl_spark.lakehouse.runs.run_record import RunSummary
from clwl_spark.lakehouse.runs.runs import outcomes_of_run
from clwl_spark.lakehouse.store.lake import Lake
from clwl_spark.lakehouse.stored_snapshots.restoring import restore_repeats_of
from clwl_spark.lakehouse.stored_snapshots.write import (
    SnapshotRow,
    commit_snapshots,
    snapshot_frame,
)
from clwl_spark.mq.vocabulary import SnapshotStatus
from clwl_spark.rows import json_list, only_keys, optional_json, without_keys, without_nulls
from clwl_spark.snapshots.comparison import CONTENT
from clwl_spark.snapshots.from_frames import checked_frames, open_tables
from clwl_spark.snapshots.in_memory import check_snapshot_name
from clwl_spark.snapshots.table_columns import ignored_columns
from clwl_spark.snapshots.table_gaps import stated_columns
from clwl_spark.spark.conf import ONE_TASK_ROWS, interpreting
from clwl_spark.spark.frames import frame_from_rows, to_arrow
from clwl_spark.spark.materialize import releasing
from clwl_spark.spark.user_frames import Frame
from clwl_spark.tables import (
    LOAD_REJECTS,
    LOADS,
    MESSAGES,
    OUTCOMES,
    REPEATED_PUTS,
    SNAPSHOTS,
    loading,
)
from clwl_spark.tables import columns as c
from clwl_spark.tables.puts.cells import ReadOptions
from clwl_spark.time_options import TimeOption, parse_time_option

_EMPTY_LOAD: Final = "empty"


@dataclass(frozen=True, slots=True)
class FrameIngestResult:
    """The result of `ingest_frames`.

    Attributes:
        rows: its rows, by table.
        changed: false if the snapshot already had exactly these rows.
        captures: the queue managers that are missing, retired or accepted.
    """

    snapshot_id: str
    rows: Mapping[str, int]
    changed: bool
    captures: list[dict[str, Any]] = field(default_factory=list)

    def to_json(self) -> dict[str, Any]:
        """Return the result of ingesting topology DataFrames as a JSON object."""
        return asdict(self)


@dataclass(frozen=True, slots=True)
class FrameLoadResult:
    """The result of `load_frame`.

    Attributes:
        messages: the number of messages written.
        already_loaded: exactly these rows were loaded before, so nothing was written.
        reused: messages whose put_seq is not above their queue manager's last one in the lake.
        unused: the DataFrame's columns that `messages` does not have.
        load_id: identifies the load in `messages` and `loads`, and for `unload`.
        repeated: rows that were skipped, because an earlier load or row supplied the same put.
        renumbered: queue managers whose put_seq restarts, and was prefixed with the put's minute.
        late: messages that clwl numbered after a later put of the lake, until it is restated.
        warnings: about rows that may count twice, or whose kept values have changed.
        feed: the puts that were added to a feed's period and removed from it; None = no feed.
        rejects: the invalid rows, which were not loaded. `line` is the row's number.
    """

    messages: int
    already_loaded: bool = False
    reused: int = 0
    unused: Sequence[str] = ()
    load_id: str | None = None
    repeated: int = 0
    renumbered: Sequence[str] = ()
    late: int = 0
    warnings: Sequence[str] = ()
    feed: FeedChange | None = None
    rejects: Sequence[LoadReject] = ()

    def to_json(self) -> dict[str, Any]:
        """Return the result of loading a DataFrame of messages as a JSON object."""
        counts = without_keys(asdict(self), ["feed"])
        return counts | without_nulls({"feed": optional_json(self.feed)})


@releasing()
def ingest_frames(  # noqa: PLR0913
    lake: Lake,
    tables: Mapping[str, Frame],
    snapshot: str,
    valid_from: TimeOption | None = None,
    policy: GapPolicy | None = None,
    *,
    fields: Mapping[str, str] | None = None,
    ignore: Sequence[str] = (),
) -> FrameIngestResult:
    """Validate DataFrames of cluster topology, and store them as a snapshot's entire content.

    Only a table's key columns are required. `snapshot_id` is filled in, and `observer` defaults to
    '*' (except in `views`). Any other missing column is null, which means MQ's default.

    Args:
        tables: DataFrames by table name. A table that is left out has no rows.
        valid_from: when it takes effect. Default: now if it is new, otherwise unchanged.
        policy: keep the last known definitions of missing queue managers; None = do not.

    Raises:
        InputError: a table or column is unknown, or there are no rows.
        MissingColumnsError: a key column is missing.
        TopologyError: a value is invalid, or a key is null or repeated.
        LakeStateError: routing has used the snapshot, and it would change.
    """
    check_snapshot_name(snapshot)
    start = None if valid_from is None else parse_time_option("valid_from", valid_from)
    opened = [table.in_memory() for table in open_tables(lake.spark, tables, fields or {}, ignore)]
    inspection = checked_frames(lake, opened, snapshot)
    stored = None
    if policy:
        # Missing queue managers are filled in as for ingested files, which needs the rows in Arrow.
        arrow_tables = {name: to_arrow(inspection.frames[name]) for name in tables}
        columns = {
            table.table.name: GivenColumns(
                stated_columns(table.table, table.texts),
                ignored_columns(table.table, fields or {}, ignore),
            )
            for table in opened
        }
        stored = store_tables(lake, arrow_tables, snapshot, start, SOURCE, policy, columns=columns)
    if stored is None:
        row = _snapshot_row(lake, snapshot, start, has_changed=bool(inspection.changed_content))
        if inspection.changed_content:
            restore_repeats_of(lake, snapshot)
        commit_snapshots(lake, inspection, snapshot_frame(lake, row))
    snapshot, inspection, captures = stored or (snapshot, inspection, ())
    if policy:
        renew_kept_statuses(lake, policy, snapshot)
    if policy and start:
        record_stated_start(lake, snapshot)

    counts = only_keys(inspection.rows, CONTENT)
    reported = json_list(captures)
    return FrameIngestResult(snapshot, counts, bool(inspection.changed_content), reported)


def _snapshot_row(
    lake: Lake, snapshot: str, valid_from: datetime | None, *, has_changed: bool
) -> SnapshotRow:
    """Return the row to store in the table `snapshots` for a snapshot from DataFrames.

    An existing snapshot keeps its `valid_from`, unless a new one is specified. If its content is
    unchanged and completely written, it also keeps its status and origin.
    """
    row = SnapshotRow(snapshot, datetime.now(UTC), SOURCE)
    # The loop runs once if the snapshot exists, and otherwise not at all.
    for stored in lake.in_memory(SNAPSHOTS.name, c.SNAPSHOT_ID, [snapshot]).to_pylist():
        row = replace(row, valid_from=stored[c.VALID_FROM])
        if not has_changed and not stored[c.BEING_WRITTEN]:
            # Running a job again must not lift a quarantine.
            row = replace(
                row,
                status=stored[c.STATUS] or SnapshotStatus.VALID.value,
                source=stored[c.SOURCE],
                base=stored[c.BASE],
                base_loaded_at=stored[c.BASE_LOADED_AT],
            )
    return replace(row, valid_from=valid_from or row.valid_from)


@releasing()
def load_frame(  # noqa: PLR0913
    lake: Lake,
    messages: Frame,
    *,
    fields: Mapping[str, str] | None = None,
    kept: Sequence[KeptColumn] = (),
    keep_repeated: bool = False,
    reading: ReadOptions | None = None,
    equal_puts: int = 1,
) -> FrameLoadResult:
    """Append a DataFrame to the table `messages` in one commit, unless it was loaded before.

    A DataFrame is identified by its content, in any row order, so a job can safely be retried. Its
    rows are converted, skipped and rejected as those of a file are.

    Args:
        messages: it needs qmgr, put_time and object_name. Without put_seq, it is numbered.
        fields: column of `messages` -> the DataFrame's column.
        kept: the DataFrame's own columns to store with the messages.
        keep_repeated: also load the rows with a stored message ID, and accept equal rows without.
        reading: the zone and the format of its times.
        equal_puts: the setting of that name.

    Raises:
        InputError: a required column is missing, or all rows are invalid.
    """
    kept = with_stored_types(lake, kept)
    options = FileOptions(
        fields or {},
        reading or ReadOptions(),
        keep_repeated=keep_repeated,
        kept=kept,
        equal_puts=equal_puts,
    )
    batch = read_frame(lake, messages, options)
    file = batch.file
    findings: dict[str, Any] = {"unused": tuple(file.unused), "rejects": tuple(file.rejects)}
    contents = read_loaded_contents(lake)
    # A DataFrame has no size in bytes, so `loads` records it with 0.
    if not contents.has(batch.content, size=0):
        problem = "" if keep_repeated else describe_unclear_puts(lake, [file])
        if problem:
            raise NothingLoadedError(problem)
        note_multiplied([file], options)
        note_lost_columns(lake, [file], {file.load_id: batch.survey.half_hours}, options)
        type_changes = changed_types(lake, kept, [(f"the {SOURCE}", file.kept_types)])
        store_types(lake, kept, type_changes)
        return replace(_store_batch(lake, batch, options), **findings)
    # These rows were loaded before, so no puts are written.
    load_id = contents.ids[batch.content]
    if keep_repeated:  # The user confirms that the puts in doubt are all real.
        problems = Problems.read(lake)
        problems.delete(problems.overlaps_of([load_id]))
    # Closes are not part of the puts' fingerprint, which lakes store.
    if batch.closes is not None:
        store_added_closes(lake, load_id, batch.closes)
    if why := why_not_kept(kept):
        structlog.get_logger().warning("columns not kept", load_id=load_id, why=why)
    return FrameLoadResult(0, already_loaded=True, load_id=load_id, **findings)


def _store_batch(lake: Lake, batch: Batch, options: FileOptions) -> FrameLoadResult:
    load_id = batch.file.load_id
    count = batch.survey.rows
    lake.create([MESSAGES, LOADS])
    if batch.closes is not None:
        store_closes(lake, [(load_id, batch.closes)])
    elif not count:
        # Nothing is recorded for an empty DataFrame. `filter_by_load` knows this special ID.
        return FrameLoadResult(0, load_id=_EMPTY_LOAD)
    if not count:  # It has only closes.
        return _append_load(lake, NewPuts(), batch)
    # For few rows, Spark is faster with few tasks and without code generation.
    with interpreting(lake.spark) if count <= ONE_TASK_ROWS else nullcontext():
        puts = with_earlier_closes(lake, batch.file, batch.puts)
        new = prepare_new_puts(
            lake, puts, batch.survey, load_id, keep_repeated=options.keep_repeated
        )
        warnings = _compare_with_lake(lake, batch, new, options)
        return replace(_append_load(lake, new, batch), warnings=warnings)


def _compare_with_lake(
    lake: Lake, batch: Batch, new: NewPuts, options: FileOptions
) -> tuple[str, ...]:
    # The search needs the repeated puts, which are only in `new`.
    file = replace(batch.file, frames=dict(new.tables))
    warnings = [*file.warnings, *note_changed_values(lake, file, options.kept_types)]
    for warning in warnings:
        structlog.get_logger().warning(
            "rows loaded with a warning", load_id=file.load_id, why=warning.message
        )
    return tuple(warning.message for warning in warnings)


def _append_load(lake: Lake, new: NewPuts, batch: Batch) -> FrameLoadResult:
    """Append a DataFrame's prepared messages to Delta idempotently, and return the row counts.

    Duplicates of stored puts go to `repeated_puts`, and the load is recorded in the table `loads`.
    """
    file = batch.file
    load_id = file.load_id
    # The transaction is named after the content, so that a retry, even a concurrent one, writes
    # nothing twice. After an unload the same content must be written again.
    earlier_rows = lake.in_memory(LOADS.name, loading.CONTENT, [batch.content])
    unloaded_at = max(earlier_rows[loading.UNLOADED_AT].drop_null().to_pylist(), default=None)
    transaction_id = (
        f"{batch.content}-{unloaded_at:%Y%m%d%H%M%S%f}" if unloaded_at else batch.content
    )

    # The problems are stored before the puts, so that a kill cannot hide them.
    if file.rejects or file.doubts:
        lake.create([LOAD_REJECTS])
        Problems.read(lake).add([file], has_known_files=False)
        write_rejects(
            lake, *DatedRejects.of(file.rejects, [file]), load_transaction(transaction_id)
        )
    hide_new_loads(lake, {load_id})
    write_new_puts(lake, new, transaction_id)
    # Stored puts of receiving channels may turn out to be later hops of the new puts.
    link_loads(lake, [load_id])
    write_loads(lake, _load_rows(new, batch, transaction_id))
    return FrameLoadResult(
        new.count(MESSAGES.name),
        reused=new.reused,
        load_id=load_id,
        repeated=new.count(REPEATED_PUTS.name),
        renumbered=new.renumbered,
        late=new.late,
    )


def _load_rows(new: NewPuts, batch: Batch, transaction_id: str) -> list[dict[str, Any]]:
    first, last = batch.file.times or (None, None)
    load = {
        loading.CONTENT: batch.content,
        loading.BYTES: 0,
        loading.FILE: SOURCE,
        loading.LOAD_ID: batch.file.load_id,
        loading.TRANSACTION_ID: transaction_id,
        c.LOADED_AT: datetime.now(UTC),
        loading.NUMBERED: batch.file.needs_put_seq,
        loading.FIRST_RECORD: first,
        loading.LAST_RECORD: last,
        loading.SENDERS: batch.file.sender_counts,
    }
    # A load of only closes needs a row too, so that it can be unloaded.
    written = [name for name in new.tables if new.count(name)] or [MESSAGES.name]
    return [{**load, c.TABLE: name, loading.ROWS: new.count(name)} for name in written]


def read_outcomes(lake: Lake, run: RunSummary | str | None = None) -> DataFrame:
    """Return the predicted message destinations of one routing run, or of all, as a DataFrame.

    Do not call this within `command_scope` or `releasing`, which may delete files that the
    DataFrame reads.

    Args:
        run: a run's summary, or its run_id.

    Raises:
        MissingLakeError: nothing has been routed yet.
        UsageError: there is no such run.
        LakeStateError: the run is unfinished, or the table's history no longer covers it.
    """
    if run is None:
        return lake.read(OUTCOMES.name)
    if isinstance(run, RunSummary) and not run.outcomes:  # A run without messages is not recorded.
        why = (
            "this run routed nothing, so a check of its outcomes always passes. In a job that may "
            "be retried, use outcomes(load_id=...)"
        )
        structlog.get_logger().warning("empty run", why=why)
        return frame_from_rows(lake.spark, [], OUTCOMES.schema)
    run_id = run if isinstance(run, str) else run.run_id
    return outcomes_of_run(lake, run_id)


def filter_by_load(lake: Lake, routed: DataFrame, load_id: str) -> DataFrame:
    """Filter a DataFrame of predicted destinations to the messages that one `clwl load` supplied.

    That includes its messages that an earlier load had already stored.

    Raises:
        UsageError: the load is unknown, or its messages do not carry its ID.
    """
    if load_id == _EMPTY_LOAD:
        return routed.limit(0)
    # The rows of a load without a transaction ID have no load ID.
    rows_have_load_id = any(
        load[loading.LOAD_ID] == load_id and load[loading.TRANSACTION_ID]
        for load in current_loads(lake)
    )
    if not rows_have_load_id:
        raise UsageError(
            f"no messages are known to come from load {load_id!r}: it does not exist, was "
            "unloaded, or did not mark its rows. Filter outcomes() by put_time instead"
        )
    key = [c.QMGR, c.PUT_SEQ, c.PUT_TIME]
    own_keys = lake.read(MESSAGES.name, loading.LOAD_ID, [load_id]).select(*key)
    repeats = lake.read_or_empty(REPEATED_PUTS.name, loading.LOAD_ID, [load_id]).select(*IDENTITY)
    # Limit the outcomes to the time from the load's first put on, so that the joins read less.
    times = own_keys.select(c.PUT_TIME).union(repeats.select(c.PUT_TIME))
    ((first_time,),) = times.agg(F.min(F.unix_micros(c.PUT_TIME))).collect()
    recent = routed.where(F.col(c.PUT_TIME) >= F.timestamp_micros(F.lit(first_time or 0)))
    # A repeated put is stored with the earlier load's put_seq, so it is found by its identity.
    repeated_keys = recent.join(repeats, [*IDENTITY], "left_semi").select(*key)
    return recent.join(own_keys.union(repeated_keys), key, "left_semi").select(*routed.columns)
