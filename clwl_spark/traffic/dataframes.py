"""A Spark job's own DataFrames: topology tables and messages in, outcomes out.

Input is a Spark DataFrame of the lake's session, or a pandas DataFrame. A Spark DataFrame is
evaluated once, and its rows are not collected to the driver unless they are few.
"""

from collections.abc import Container, Mapping, Sequence
from contextlib import nullcontext
from dataclasses import asdict, dataclass, field, replace
from datetime import UTC, datetime
from itertools import compress
from typing import Any, Final, NamedTuple

import pyarrow as pa
import structlog
from pyspark.sql import DataFrame
from pyspark.sql import functions as F

from clwl_spark.errors import InputError, UsageError
from clwl_spark.mq.vocabulary import SnapshotStatus
from clwl_spark.pipeline.ledger.run_record import RunSummary
from clwl_spark.pipeline.ledger.runs import outcomes_of_run
from clwl_spark.pipeline.snapshots.gaps import GapPolicy
from clwl_spark.pipeline.snapshots.whole_capture import store_tables
from clwl_spark.pipeline.snapshots.write import SnapshotRow, commit_snapshots, snapshot_frame
from clwl_spark.routing.intake.entrance import has_put_seq
from clwl_spark.routing.intake.user_frame import UserFrame
from clwl_spark.snapshots.comparison import CONTENT
from clwl_spark.snapshots.from_frames import checked_frames
from clwl_spark.snapshots.in_memory import check_snapshot_name
from clwl_spark.spark.conf import ONE_TASK_ROWS, interpreting
from clwl_spark.spark.frames import frame_from_rows, to_arrow
from clwl_spark.spark.materialize import checkpoint, releasing
from clwl_spark.spark.user_frames import Frame
from clwl_spark.store.lake import Lake
from clwl_spark.store.periods import put_during
from clwl_spark.tables import (
    LOADS,
    MESSAGES,
    OUTCOMES,
    REPEATED_PUTS,
    SNAPSHOTS,
)
from clwl_spark.tables import columns as c
from clwl_spark.tables import loading as t
from clwl_spark.tables.normalize.by_spark import is_other_call, normalize
from clwl_spark.tables.normalize.spellings import OPERATION
from clwl_spark.tables.require import message_columns, unread_name
from clwl_spark.tables.timestamps import FIRST, LAST, from_epoch_micros
from clwl_spark.time_options import ALL_TIME, TimeOption, parse_time_option
from clwl_spark.traffic.changed_values import note_changed_values
from clwl_spark.traffic.closed_handles import last_marked_closes, mark_closes, with_separate_opens
from clwl_spark.traffic.earlier_closes import store_added_closes, store_closes, with_earlier_closes
from clwl_spark.traffic.equal_puts import note_equal_puts
from clwl_spark.traffic.feed_period import FeedChange
from clwl_spark.traffic.fingerprint import (
    HASHES,
    SOURCE,
    fingerprint,
    fingerprint_closes,
    kept_hash,
    with_hashes,
    with_kept_values,
)
from clwl_spark.traffic.frames import NewPuts, SenderSurvey, prepare_new_puts, survey_senders
from clwl_spark.traffic.kept.by_spark import accept_with_kept_values
from clwl_spark.traffic.kept.columns import (
    KeptColumn,
    changed_types,
    require_fields,
    store_types,
    why_not_kept,
    with_stored_types,
)
from clwl_spark.traffic.ledger import (
    NewPart,
    RecordTimes,
    current_loads,
    derive_load_id,
    load_transaction,
    read_loaded_contents,
)
from clwl_spark.traffic.linking.link import link_loads
from clwl_spark.traffic.model import CountedFrame, FileOptions, LoadFile
from clwl_spark.traffic.numbering import mark_late
from clwl_spark.traffic.overlap import IDENTITY
from clwl_spark.traffic.problems import Problems
from clwl_spark.traffic.writing import write_rows

_EMPTY_LOAD: Final = "empty"


@dataclass(frozen=True, slots=True)
class FrameIngestResult:
    """The result of `ingest_frames`.

    Attributes:
        rows: its rows, by table.
        changed: false if the snapshot already had exactly these rows.
        captures: with `keep_missing`, the queue managers that are missing, retired or accepted.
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
        repeated: rows that were skipped, because an earlier load supplied the same put.
        renumbered: queue managers whose put_seq restarts, and was prefixed with the put's minute.
        late: messages that clwl numbered after a later put of the lake, until it is restated.
        warnings: about rows that may count twice, or whose kept values have changed.
        feed: the puts that were added to a feed's period and removed from it; None = no feed.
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

    def to_json(self) -> dict[str, Any]:
        """Return the result of loading a DataFrame of messages as a JSON object."""
        counts = {name: value for name, value in asdict(self).items() if name != "feed"}
        return counts | ({"feed": self.feed.to_json()} if self.feed else {})


@releasing()
def ingest_frames(
    lake: Lake,
    tables: Mapping[str, Frame],
    snapshot: str,
    valid_from: TimeOption | None = None,
    policy: GapPolicy | None = None,
    *,
    fields: Mapping[str, str] | None = None,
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
    inspection = checked_frames(lake, tables, snapshot, fields)
    if policy:
        given = {name: to_arrow(inspection.frames[name]) for name in tables}
        snapshot, inspection, captures = store_tables(lake, given, snapshot, start, SOURCE, policy)
        counts = {name: count for name, count in inspection.rows.items() if name in CONTENT}
        reported = [capture.to_json() for capture in captures]
        return FrameIngestResult(snapshot, counts, bool(inspection.changed_content), reported)
    head = SnapshotRow(snapshot, datetime.now(UTC), SOURCE)
    changed = bool(inspection.changed_content)
    for old in lake.in_memory(SNAPSHOTS.name, c.SNAPSHOT_ID, [snapshot]).to_pylist():
        head = replace(head, valid_from=old[c.VALID_FROM])
        if not changed and not old[c.BEING_WRITTEN]:
            # Running a job again must not lift a quarantine.
            status = old[c.STATUS] or SnapshotStatus.VALID.value
            head = replace(head, status=status, source=old[c.SOURCE])
            head = replace(head, base=old[c.BASE], base_loaded_at=old[c.BASE_LOADED_AT])
    head = replace(head, valid_from=start or head.valid_from)
    rows = commit_snapshots(lake, inspection, snapshot_frame(lake, head))
    return FrameIngestResult(snapshot, {x: rows[x] for x in CONTENT if x in rows}, changed)


@releasing()
def load_frame(
    lake: Lake,
    messages: Frame,
    *,
    fields: Mapping[str, str] | None = None,
    kept: Sequence[KeptColumn] = (),
    keep_repeated: bool = False,
) -> FrameLoadResult:
    """Append a DataFrame to the table `messages` in one commit, unless it was loaded before.

    A DataFrame is identified by its content, in any row order, so a job can safely be retried.
    Routing rejects invalid messages, as it does for any producer. Rows whose `operation` is another
    MQI call than a put are skipped, as in a file.

    Args:
        messages: it needs qmgr, put_time and object_name. Without put_seq, it is numbered.
        fields: column of `messages` -> the DataFrame's column.
        kept: the DataFrame's own columns to store with the messages.
        keep_repeated: also load the rows with a stored message ID, and accept equal rows without.

    Raises:
        MissingColumnsError: a required column is missing, or a column has the wrong type.
        InputError: a timestamp or number cannot be read, so that storing it would lose its value.
    """
    kept = with_stored_types(lake, kept)
    batch, kept_types, unused = read_frame(lake, messages, fields or {}, kept)
    contents = read_loaded_contents(lake)
    if not contents.has(batch.content, 0):
        store_types(lake, kept, changed_types(lake, kept, [(f"the {SOURCE}", kept_types)]))
        options = FileOptions(keep_repeated=keep_repeated, kept=kept)
        return replace(_store_batch(lake, batch, options), unused=unused)
    load_id = contents.ids[batch.content]
    if keep_repeated:
        problems = Problems.read(lake)
        problems.delete(problems.overlaps_of_loads([load_id]))
    # Closes are not part of the puts' fingerprint, which lakes store.
    if batch.closes is not None:
        store_added_closes(lake, load_id, batch.closes)
    if why := why_not_kept(kept):
        structlog.get_logger().warning("columns not kept", load_id=load_id, why=why)
    return FrameLoadResult(0, already_loaded=True, unused=unused, load_id=load_id)


@dataclass(frozen=True, slots=True)
class _Batch:
    """A DataFrame's checked puts, which have been evaluated once.

    Attributes:
        closes: its rows for `closed_handles`; None = it has no MQCLOSE.
        content: its fingerprint, for `loads`.
        has_calls: it has the column `operation`.
        is_numbered: it has no put_seq, so clwl numbers it.
    """

    puts: DataFrame
    senders: Sequence[SenderSurvey]
    closes: DataFrame | None
    content: str
    has_calls: bool
    is_numbered: bool

    @property
    def times(self) -> RecordTimes | None:
        ends = [time for sender in self.senders for time in (sender.first, sender.last)]
        # Routing rejects a put whose time is missing or outside the calendar.
        valid = [min(max(time, FIRST), LAST) for time in ends if time is not None]
        return RecordTimes(*map(from_epoch_micros, (min(valid), max(valid)))) if valid else None


class FrameInput(NamedTuple):
    """A user's DataFrame, with the types of its kept columns, and its unused columns."""

    batch: _Batch
    kept_types: Mapping[str, str]
    unused: Sequence[str]


def read_frame(
    lake: Lake, messages: Frame, fields: Mapping[str, str], kept: Sequence[KeptColumn]
) -> FrameInput:
    """Check and evaluate a DataFrame of messages. Nothing is written."""
    data, kept_types, kept_fields = accept_with_kept_values(lake.spark, messages, fields, kept)
    if data.isStreaming:
        raise UsageError("the messages are a stream; pass each batch with foreachBatch")
    used = message_columns(data) | {name.lower() for name in (*fields.values(), *kept_fields)}
    unused = tuple(name for name in data.columns if name.lower() not in used)
    require_fields(kept, kept_types, unused)
    # The requested names identify the batch, so that one without some of them is not a repeat.
    kept_keys = [column.key for column in kept] if kept_types else []
    batch = _read_batch(lake, data, kept_keys)
    if unused:
        why = (
            "some columns of the DataFrame are not stored. Name those that you want in the view "
            "puts with keep_columns=[...], or map them to clwl's columns with fields={...}"
        )
        structlog.get_logger().warning(
            "unused columns", table=MESSAGES.name, columns=unused, why=why
        )
    return FrameInput(batch, kept_types, unused)


def _read_batch(lake: Lake, data: DataFrame, kept_keys: Sequence[str]) -> _Batch:
    """Evaluate, normalize and identify the result of `accept_messages`. Nothing is written."""
    is_numbered = not has_put_seq(data)
    if is_numbered:
        data = data.withColumn(c.PUT_SEQ, F.lit(None).cast("bigint"))
    accepted = UserFrame.of(data)
    given = accepted.unnormalized
    typed, closes = _split_calls(accepted.typed, given, is_numbered=is_numbered)
    absent = {x.name: F.lit(None).cast(x.type) for x in MESSAGES.columns if x.name not in given}
    typed = checkpoint(typed.drop(*absent)).withColumns(absent)
    frame = normalize(with_separate_opens(with_hashes(typed)), given)

    unreadable = [x for x in MESSAGES.names if unread_name(x) in frame.columns]
    flags = [F.col(unread_name(x)).cast("int") for x in unreadable]
    of_kept = kept_hash() if kept_keys else F.lit(0)
    senders = survey_senders(frame, [*flags, *map(F.col, HASHES), of_kept])
    sums = [sum(x) for x in zip(*(x.sums for x in senders), strict=True)]
    for name in compress(unreadable, sums):
        _reject_unreadable(frame, name)

    count = sum(sender.rows for sender in senders)
    if closes is not None and not count:
        content = fingerprint_closes(closes)
    else:
        content = fingerprint(lake, typed, count, sums[len(flags) : -1])
    if count:
        loaded = (load[t.CONTENT] for load in current_loads(lake))
        content = with_kept_values(content, kept_keys, sums[-1], loaded)
    puts = frame.select(*MESSAGES.names)
    return _Batch(puts, senders, closes, content, OPERATION in given, is_numbered)


def _store_batch(lake: Lake, batch: _Batch, options: FileOptions) -> FrameLoadResult:
    """Write the puts and closes of a DataFrame that is not loaded yet."""
    load_id = derive_load_id(batch.content)
    count = sum(sender.rows for sender in batch.senders)
    lake.create([MESSAGES, LOADS])
    if batch.closes is not None:
        store_closes(lake, [(load_id, batch.closes)])
    elif not count:
        return FrameLoadResult(0, load_id=_EMPTY_LOAD)
    if not count:
        return _append_load(lake, NewPuts(), batch)
    with interpreting(lake.spark) if count <= ONE_TASK_ROWS else nullcontext():
        puts = with_earlier_closes(lake, batch.puts, load_id) if batch.has_calls else batch.puts
        new = prepare_new_puts(
            lake,
            puts,
            batch.senders,
            load_id,
            keep_repeated=options.keep_repeated,
            fills_put_seq=batch.is_numbered,
        )
        warnings = _compare_with_lake(lake, batch, new, options)
        return replace(_append_load(lake, new, batch), warnings=warnings)


def _compare_with_lake(
    lake: Lake, batch: _Batch, new: NewPuts, options: FileOptions
) -> tuple[str, ...]:
    """Store the doubts that a file with these rows would have, and return its warnings."""
    file = LoadFile(SOURCE, NewPart(0, batch.content), 0, times=batch.times)
    file.load_id = derive_load_id(batch.content)
    file.frames = {MESSAGES.name: CountedFrame(batch.puts, new.count(MESSAGES.name))}
    if not options.keep_repeated:
        note_equal_puts(lake, [file], options.kept_types)
    if file.overlaps:
        Problems.read(lake).add_overlaps(file)
    file.frames = dict(new.tables)
    warnings = [*file.warnings, *note_changed_values(lake, file, options.kept_types)]
    for warning in warnings:
        structlog.get_logger().warning("repeated puts", load_id=file.load_id, why=warning.message)
    return tuple(warning.message for warning in warnings)


def _split_calls(
    calls: DataFrame, given: Container[str], *, is_numbered: bool
) -> tuple[DataFrame, DataFrame | None]:
    """Return the puts among some MQI calls, and each handle's last close if there are closes."""
    if OPERATION not in given:
        return calls, None
    closes = None
    is_close = is_other_call() & F.upper(OPERATION).contains("CLOSE")
    if c.OPEN_ID in given and not calls.where(is_close).isEmpty():
        # Without numbers, a close comes after the puts of its time.
        order = is_close if is_numbered else c.PUT_SEQ
        calls = checkpoint(mark_closes(calls, is_close, order))
        closes = last_marked_closes(calls.where(is_close))
    return calls.where(~is_other_call()), closes


def _append_load(lake: Lake, new: NewPuts, batch: _Batch) -> FrameLoadResult:
    """Append a DataFrame's prepared messages to Delta idempotently, and return the row counts.

    Duplicates of stored puts go to `repeated_puts`, and the load is recorded in the table `loads`.
    """
    content = batch.content
    load_id = derive_load_id(content)
    # The transaction is named after the content, so it also protects against a concurrent retry.
    # Delta remembers a transaction, so the content needs a new one after each unload.
    earlier = lake.in_memory(LOADS.name, t.CONTENT, [content])
    unloads = earlier[t.UNLOADED_AT].drop_null().to_pylist()
    transaction_id = f"{content}-{max(unloads):%Y%m%d%H%M%S%f}" if unloads else content
    if REPEATED_PUTS.name in new.tables:
        lake.create([REPEATED_PUTS])
    if new.late_times:
        mark_late(lake, new.late_times)
    for name, rows in new.tables.items():
        write_rows(lake, name, rows, load_transaction(transaction_id))
    link_loads(lake, [load_id])
    first, last = batch.times or (None, None)
    load = {
        t.CONTENT: content, t.BYTES: 0, t.FILE: SOURCE, t.LOAD_ID: load_id,
        t.TRANSACTION_ID: transaction_id, c.LOADED_AT: datetime.now(UTC),
        t.NUMBERED: batch.is_numbered, t.FIRST_RECORD: first, t.LAST_RECORD: last,
    }  # fmt: skip
    # A load of only closes needs a row too, so that it can be unloaded.
    written = [name for name in new.tables if new.count(name)] or [MESSAGES.name]
    loads = pa.Table.from_pylist(
        [{**load, c.TABLE: name, t.ROWS: new.count(name)} for name in written],
        lake.arrow_schema(LOADS.name),
    )
    if earlier.num_rows:
        lake.merge(LOADS.name, loads)
    else:  # An append takes Spark far fewer jobs than a MERGE.
        lake.append(LOADS.name, loads, load_transaction(transaction_id))
    return FrameLoadResult(
        new.count(MESSAGES.name),
        reused=new.reused,
        load_id=load_id,
        repeated=new.count(REPEATED_PUTS.name),
        renumbered=new.renumbered,
        late=new.late,
    )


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
    # An earlier release's run is found by its files, which the lake's period does not filter.
    rows = outcomes_of_run(
        replace(lake, span=ALL_TIME), run if isinstance(run, str) else run.run_id
    )
    return put_during(rows, lake.span)


def filter_by_load(lake: Lake, routed: DataFrame, load_id: str) -> DataFrame:
    """Filter a DataFrame of predicted destinations to the messages that one `clwl load` supplied.

    That includes its messages that an earlier load had already stored.

    Raises:
        UsageError: the load is unknown, or its messages do not carry its ID.
    """
    if load_id == _EMPTY_LOAD:
        return routed.limit(0)
    if not any(x[t.LOAD_ID] == load_id and x[t.TRANSACTION_ID] for x in current_loads(lake)):
        raise UsageError(
            f"no messages are known to come from load {load_id!r}: it does not exist, was "
            "unloaded, or was made by an earlier release. Filter outcomes() by put_time instead"
        )
    key = [c.QMGR, c.PUT_SEQ, c.PUT_TIME]
    loaded = lake.read(MESSAGES.name, t.LOAD_ID, [load_id]).select(*key)
    repeats = lake.read_or_empty(REPEATED_PUTS.name, t.LOAD_ID, [load_id]).select(*IDENTITY)
    times = loaded.select(c.PUT_TIME).union(repeats.select(c.PUT_TIME))
    ((first,),) = times.agg(F.min(F.unix_micros(c.PUT_TIME))).collect()
    recent = routed.where(F.col(c.PUT_TIME) >= F.timestamp_micros(F.lit(first or 0)))
    shared = recent.join(repeats, [*IDENTITY], "left_semi").select(*key)
    return recent.join(loaded.union(shared), key, "left_semi").select(*routed.columns)


def _reject_unreadable(frame: DataFrame, name: str) -> None:
    """Raise `InputError`, naming a message whose value in this column could not be parsed."""
    (row,) = frame.where(unread_name(name)).select(c.QMGR, c.PUT_SEQ).limit(1).collect()
    message = f"a message of {row[c.QMGR]}"
    if row[c.PUT_SEQ] is not None:
        message = f"the message with qmgr={row[c.QMGR]} and put_seq={row[c.PUT_SEQ]}"
    formats = {c.PUT_TIME: "an ISO 8601 timestamp", c.GROUP_ID: "an identifier"}
    expected = formats.get(name, "a 64-bit integer")
    raise InputError(
        f"{message} has a {name} that is not {expected}; nothing was loaded. Correct or remove "
        "such rows"
    )
