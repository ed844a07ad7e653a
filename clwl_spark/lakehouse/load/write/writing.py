"""Derive a load's counts and synthetic puts, and write its rows to the lake exactly once.

A "count" is a row of `observed_counts`, and two "readings" of a counter give one. A stored count
is "split" when a new reading falls within its interval, and is then replaced by its parts.
`loads` records each count that --synthesize has used under its hash, like a file of size 0.
"""

import hashlib
import uuid
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import asdict, dataclass
from datetime import UTC, datetime, timedelta
from functools import reduce
from operator import itemgetter
from typing import Final, NamedTuple

import pyarrow as pa
from pyspark.sql import DataFrame
from pyspark.sql import functions as F
from pyspark.sql.types import StructType

from clwl_spark.errors import UsageError, first_names
from clwl_spark.lakehouse.load.linking.link import link_loads
from clwl_spark.lakehouse.load.linking.precedence import prefer_records
from clwl_spark.lakehouse.load.loaded.contents import (
    LoadedContents,
    absolute_name,
    current_loads,
    derive_load_id,
    ids_of_loads,
    load_transaction,
    read_loaded_contents,
)
from clwl_spark.lakehouse.load.loaded.numbering import mark_late
from clwl_spark.lakehouse.load.model import OF_UNITS, CountedFrame, FileOptions, LoadFile
from clwl_spark.lakehouse.load.records.counters import (
    FROM,
    TO,
    ReadingCounts,
    count_hash,
    counts_application_puts,
    counts_from_readings,
    synthesize_puts,
)
from clwl_spark.lakehouse.load.spool import SLICE, index_slices
from clwl_spark.lakehouse.load.tabular.file_table import LoadReject
from clwl_spark.lakehouse.load.write.backouts import apply_backouts
from clwl_spark.lakehouse.load.write.earlier_closes import store_closes
from clwl_spark.lakehouse.load.write.frames import NewPuts
from clwl_spark.lakehouse.store.lake import Lake
from clwl_spark.lakehouse.store.protocol import Transaction
from clwl_spark.lakehouse.store.unpublished import hide_new_rows
from clwl_spark.rows import Row, group_by
from clwl_spark.snapshots.reading import as_table
from clwl_spark.snapshots.table_source import column_tuples
from clwl_spark.spark.conf import tuned_for
from clwl_spark.spark.frames import frame_from_arrow, to_arrow
from clwl_spark.spark.machine import machine_memory_mib
from clwl_spark.spark.materialize import MAX_INLINE_ROWS, checkpoint, releasing
from clwl_spark.tables import (
    CONFIG_EVENTS,
    COUNTER_READINGS,
    FAILED_STARTS,
    LOAD_REJECTS,
    LOADS,
    MESSAGES,
    OBSERVED_COUNTS,
    OBSERVED_ROUTES,
    REPEATED_PUTS,
    SIGHTINGS,
    STATUS_EVENTS,
    TABLES,
    loading,
)
from clwl_spark.tables import columns as c

SENT_ROWS: Final = 1 << 18
"""The most rows that the driver hands to Spark at once."""
_PUTS_PER_MIB: Final = 4_000
"""Synthetic puts that can be generated, sorted and written per MiB of memory; 4,900 measured."""


@dataclass(frozen=True, slots=True)
class SyntheticPuts:
    """Messages that were generated from counts.

    Attributes:
        counts: the hash of each count, and how many messages it gave.
        why_none: why there are no messages, although they were requested.
    """

    puts: pa.Table
    counts: Mapping[str, int]
    why_none: str = ""

    @property
    def load_id(self) -> str:
        return derive_load_id(hashlib.sha256(" ".join(sorted(self.counts)).encode()).hexdigest())


def add_counts_from_readings(
    lake: Lake, tables: Mapping[str, pa.Table]
) -> tuple[dict[str, pa.Table], ReadingCounts]:
    """Derive message counts per interval from the MQ counter readings among a load's tables.

    Return the tables with those counts added, and the counts themselves.
    """
    no_counts = OBSERVED_COUNTS.arrow(OBSERVED_COUNTS.names).empty_table()
    if COUNTER_READINGS.name not in tables:
        return dict(tables), ReadingCounts(no_counts)
    counts = counts_from_readings(lake, tables[COUNTER_READINGS.name])
    rows = pa.concat_tables([tables.get(OBSERVED_COUNTS.name, no_counts), counts.rows])
    return {**tables, OBSERVED_COUNTS.name: rows}, counts


def synthesize_new_puts(
    lake: Lake,
    tables: Mapping[str, pa.Table],
    loaded: LoadedContents,
    options: FileOptions,
    split: Sequence[Row] = (),
) -> SyntheticPuts:
    """Generate synthetic messages to match the put counts in MQ's statistics, if a seed is set.

    Counts that already have their messages are skipped. `split` has the stored counts whose
    interval a new reading divides; if one has its messages, its parts get none.

    Raises:
        UsageError: the puts would not fit in this machine's memory.
    """
    counts = tables[OBSERVED_COUNTS.name].to_pylist() if OBSERVED_COUNTS.name in tables else []
    counts_with_earlier_puts = _covered_counts(counts, split, loaded)
    # Those counts are recorded even without --synthesize, so that a later load with it skips them.
    if options.seed is None:
        return SyntheticPuts(MESSAGES.arrow(MESSAGES.names).empty_table(), counts_with_earlier_puts)

    # Use the stored counts within --since and --until as well as the new ones.
    stored_counts = lake.in_memory(OBSERVED_COUNTS.name)
    counts = [*options.bounds.within(OBSERVED_COUNTS.name, stored_counts).to_pylist(), *counts]
    left_out = {*counts_with_earlier_puts, *map(count_hash, split)}
    new_counts = {}
    for count in filter(counts_application_puts, counts):
        digest = count_hash(count)
        if digest not in left_out and not loaded.has(digest, size=0):
            new_counts[digest] = count
    puts_by_count = {digest: count["messages"] for digest, count in new_counts.items()}
    puts = sum(puts_by_count.values())
    limit = machine_memory_mib() // 2 * _PUTS_PER_MIB
    if puts > limit:
        raise UsageError(
            f"--synthesize would generate {puts:,} messages from the statistics, but only "
            f"{limit:,} fit in this machine's memory. Nothing was loaded: use --since and --until "
            "to load a shorter period at a time"
        )
    why_none = "" if new_counts else _why_no_puts(counts, stored_counts.num_rows)
    puts = synthesize_puts(new_counts.values(), options.seed)
    return SyntheticPuts(puts, counts_with_earlier_puts | puts_by_count, why_none)


def _covered_counts(
    counts: Sequence[Row], split: Sequence[Row], loaded: LoadedContents
) -> dict[str, int]:
    """Return the counts that need no synthetic puts, because a longer count has supplied them.

    For example, puts were generated for 10:00 to 12:00, and a new reading at 11:00 splits that
    count in two. Generating puts for the halves would double them. The result maps each half's hash
    to 0 puts, so that `loads` records it as done.
    """
    split_with_puts = [count for count in split if loaded.has(count_hash(count), size=0)]
    queue_of = itemgetter(c.QMGR, c.OBJECT_NAME)
    by_queue = group_by(split_with_puts, queue_of)
    covered = {}
    for count in counts:
        outers = by_queue.get(queue_of(count), ())
        if any(outer[FROM] <= count[FROM] and count[TO] <= outer[TO] for outer in outers):
            covered[count_hash(count)] = 0
    return covered


def _why_no_puts(counts: Sequence[Row], stored: int) -> str:
    """Explain why the `counts` of the requested period give no synthetic puts.

    `stored` is the number of counts in the whole lake.
    """
    queue_counts = [count for count in counts if count[c.OBJECT_TYPE] == "QUEUE"]
    # Such a count would give puts, so it must have been used by an earlier load.
    if any(map(counts_application_puts, counts)):
        return "the messages of all counts were generated before"
    names = sorted(
        {
            count[c.OBJECT_NAME]
            for count in queue_counts
            if count["messages"] and count[FROM] < count[TO]
        }
    )
    if names:
        return (
            f"only SYSTEM queues have puts ({first_names(names)}). MQ counts a put to a remote "
            "queue under its transmission queue, so the target is unknown. Load an activity "
            "trace, spans or a table of puts instead"
        )
    if queue_counts:
        return "every queue's count is zero, or its interval is empty"
    if counts:
        return "the counts are of channels, which do not show the queues. Load queue statistics"
    if stored:
        return "no count lies entirely within --since and --until"
    return "there are no counts. Load queue statistics or accounting, or two readings of a counter"


def keep_last_per_key(rows: pa.Table, name: str) -> pa.Table:
    last_index = {key: index for index, key in enumerate(column_tuples(rows, *TABLES[name].keys))}
    return rows.take(pa.array(sorted(last_index.values()), pa.int64()))


LOADED_TABLES: Final = (
    OBSERVED_ROUTES.name, OBSERVED_COUNTS.name, COUNTER_READINGS.name, STATUS_EVENTS.name,
    FAILED_STARTS.name, CONFIG_EVENTS.name, *OF_UNITS, REPEATED_PUTS.name, SIGHTINGS.name,
    MESSAGES.name,
)  # fmt: skip
"""The tables that a load writes, in order: counts before the readings that they come from."""
WITH_LOAD_ID: Final = (
    OBSERVED_ROUTES.name,
    *OF_UNITS,
    REPEATED_PUTS.name,
    SIGHTINGS.name,
    MESSAGES.name,
)
_LINKED: Final = (*OF_UNITS, REPEATED_PUTS.name, MESSAGES.name)
"""A load of these tables is finished only when its puts are linked with the stored ones."""
_NOT_DERIVED: Final = SyntheticPuts(pa.table({}), {})
_GONE: Final = "_gone"
_KEYED: Final = frozenset(
    table.name
    for table in (OBSERVED_COUNTS, COUNTER_READINGS, STATUS_EVENTS, FAILED_STARTS, CONFIG_EVENTS)
)
"""Tables that are merged by key, so a record that another file repeats is stored once."""


def assign_load_ids(files: Sequence[LoadFile]) -> None:
    """Derive each input file's load ID from its hash, and fill in its rows' load_id column."""
    # Overlapping traces form one load, which is named after the first of them.
    first_joint = next((file for file in files if file.is_joint), None)
    for file in files:
        naming_file = first_joint if first_joint and file.is_joint else file
        file.load_id = derive_load_id(naming_file.part.content)
        for name in file.rows.keys() & WITH_LOAD_ID:
            file.rows[name] = with_load_id(file.rows[name], file.load_id)


def with_load_id(rows: pa.Table, load_id: str) -> pa.Table:
    """Return Arrow rows with this load_id in every row, sharing one buffer to save memory."""
    chunk = pa.repeat(load_id, min(rows.num_rows, SLICE))
    chunks = [chunk[: part.stop - part.start] for part in index_slices(rows.num_rows)]
    index = rows.schema.get_field_index(loading.LOAD_ID)
    return rows.set_column(index, loading.LOAD_ID, pa.chunked_array(chunks, pa.string()))


class DatedRejects(NamedTuple):
    """The rejects of a load, and by file name the time of each file's last valid record."""

    rows: Sequence[LoadReject]
    file_times: Mapping[str, datetime]

    @classmethod
    def of(cls, rejects: Sequence[LoadReject], files: Sequence[LoadFile]) -> "DatedRejects":
        """Date rejects by all files of their load, which may be stored in several writes."""
        return cls(rejects, {file.name: file.times.last for file in files if file.times})


def write_load(
    lake: Lake,
    files: Sequence[LoadFile],
    tables: Mapping[str, pa.Table | CountedFrame],
    rejects: DatedRejects,
    synthetic: SyntheticPuts = _NOT_DERIVED,
    split: Sequence[Row] = (),
) -> None:
    """Write input files' rows and errors to Delta tables exactly once, and mark them as loaded.

    The rows of `loads` are stored first, and each gets its `loaded_at` once its table is written.
    So a retry after a kill can tell which writes to check.

    The stored counts in `split` are deleted. That is done before the new readings are written,
    because a retry works out from the stored readings which counts they split.
    """
    # `messages` is created even if the load has no puts.
    table_names = [
        name
        for name in LOADED_TABLES
        if name in tables and (tables[name].num_rows or name == MESSAGES.name)
    ]
    lake.create([*(TABLES[name] for name in table_names), LOADS])
    transaction_id = uuid.uuid4().hex
    transaction = load_transaction(transaction_id)
    load_rows = [
        {**row, loading.TRANSACTION_ID: transaction_id} for row in _load_rows(files, synthetic)
    ]

    closes = [
        (file.load_id, file.closes)
        for file in files
        if file.has_valid_content and file.closes is not None
    ]
    store_closes(lake, closes)
    hide_new_loads(lake, ids_of_loads(load_rows))
    write_loads(lake, load_rows, pending=table_names)
    write_rejects(lake, rejects.rows, rejects.file_times, transaction)
    if split and lake.exists(OBSERVED_COUNTS.name):
        rows = pa.Table.from_pylist([*split], lake.arrow_schema(OBSERVED_COUNTS.name))
        # `change` deletes the stored rows whose key matches a row with _GONE set.
        frame = frame_from_arrow(lake.spark, rows).withColumn(_GONE, F.lit(True))
        lake.change(OBSERVED_COUNTS.name, frame, _GONE, c.QMGR, {count[c.QMGR] for count in split})

    for name in table_names:
        write_rows(lake, name, tables[name], transaction)
        if name not in _LINKED:
            _mark_written(lake, load_rows, [name])
    # The tables in _LINKED count as written only after their puts are linked with the stored ones.
    _link_written(lake, files)
    _mark_written(lake, load_rows, _LINKED)


def hide_new_loads(lake: Lake, load_ids: set[str]) -> None:
    """Keep the puts of some loads out of the views until they are published, unless they were."""
    finished = [load for load in current_loads(lake) if load[c.LOADED_AT]]
    hide_new_rows(lake, sorted(load_ids - ids_of_loads(finished)))


def _mark_written(lake: Lake, load_rows: Sequence[Row], tables: Sequence[str]) -> None:
    write_loads(lake, [row for row in load_rows if row[c.TABLE] in tables])


def _link_written(lake: Lake, files: Sequence[LoadFile]) -> None:
    """Do the steps of a load that need its rows to be in the lake already."""
    # A file without `fields` has MQ's records, and one with `frames` was written by Spark.
    records = [
        file.rows[REPEATED_PUTS.name]
        for file in files
        if REPEATED_PUTS.name in file.rows and not file.fields
    ]
    if records:
        prefer_records(lake, pa.concat_tables(records))
    large_loads = [file.load_id for file in files if file.frames]
    if large_loads:
        link_loads(lake, large_loads)
    if any(file.rows.keys() & OF_UNITS for file in files):
        apply_backouts(lake, [file.load_id for file in files])


def finish_killed_loads(lake: Lake) -> None:
    """Complete the loads that were killed after they had written all their rows.

    This repeats the steps of `_link_written`, and then marks the loads as finished.
    """
    loaded = read_loaded_contents(lake)
    # A load without a time has not finished. `loaded` has it only if all its rows are written.
    written = [
        load
        for load in current_loads(lake)
        if load[c.LOADED_AT] is None and loaded.has(load[loading.CONTENT], load[loading.BYTES])
    ]
    if not written:
        return
    load_ids = sorted(ids_of_loads(written))
    repeats = lake.read_or_empty(REPEATED_PUTS.name, loading.LOAD_ID, load_ids)
    # The repeats with a recorded destination are MQ's records, and replace the rows of tables.
    records = to_arrow(repeats.dropna(subset=[c.RECORDED_QMGR]))
    if records.num_rows:
        prefer_records(lake, records.cast(lake.declared_schema(REPEATED_PUTS.name)))
    link_loads(lake, load_ids)
    apply_backouts(lake, load_ids)
    write_loads(lake, [{**load, c.LOADED_AT: datetime.now(UTC)} for load in written])


def write_new_puts(lake: Lake, new: NewPuts, transaction_id: str) -> None:
    """Append the prepared puts of a DataFrame or a delivery, exactly once."""
    if REPEATED_PUTS.name in new.tables:
        lake.create([REPEATED_PUTS])
    mark_late(lake, new.late_times)
    for table, rows in new.tables.items():
        write_rows(lake, table, rows, load_transaction(transaction_id))


def write_rows(
    lake: Lake, table: str, rows: pa.Table | CountedFrame, transaction: Transaction
) -> None:
    """Write a load's rows to a table exactly once: merge counts and events, and append the rest."""
    if isinstance(rows, CountedFrame):
        # `Lake.append` collects a frame that it knows to be small, which is faster.
        max_rows = rows.num_rows if rows.num_rows <= MAX_INLINE_ROWS else None
        if rows.num_rows:
            with tuned_for(lake.spark, rows.num_rows):
                lake.append(table, rows.frame, transaction, max_rows)
    elif table in _KEYED:
        lake.merge(table, keep_last_per_key(rows, table), transaction)
    # Only a lake that Spark writes (`needs_jobs`) has to get a large table in slices.
    elif not lake.backend.needs_jobs or rows.num_rows <= SENT_ROWS:
        lake.append(table, rows, transaction)
    else:
        with releasing():
            lake.append(table, send_in_parts(lake, rows, TABLES[table].schema), transaction)


def send_in_parts(lake: Lake, rows: pa.Table, types: StructType | None = None) -> DataFrame:
    """Turn a large Arrow table into a DataFrame, by checkpointing one slice at a time.

    A DataFrame that is created from Arrow is held entirely in the driver's heap.
    """
    parts = []
    for start in range(0, rows.num_rows, SENT_ROWS):
        part = frame_from_arrow(lake.spark, rows.slice(start, SENT_ROWS), types)
        parts.append(checkpoint(part, detached=True))
    return reduce(DataFrame.union, parts)


def write_loads(lake: Lake, rows: Sequence[Row], pending: Sequence[str] = ()) -> None:
    """Upsert records of loaded files into the table `loads`.

    Those for the `pending` tables, which are not written yet, get no `loaded_at`.
    """
    loads = [{**row, c.LOADED_AT: None} if row[c.TABLE] in pending else row for row in rows]
    lake.merge(LOADS.name, pa.Table.from_pylist(loads, lake.arrow_schema(LOADS.name)))


def write_rejects(
    lake: Lake,
    rejects: Sequence[LoadReject],
    file_times: Mapping[str, datetime],
    transaction: Transaction,
) -> None:
    """Append rejected input records to the table `load_rejects`, idempotently.

    A reject may have no valid time, so it expires by that of its file, from `file_times`.
    """
    now = datetime.now(UTC)
    rows = [
        {**asdict(reject), loading.FILE_TIME: file_times.get(reject.file, now)}
        for reject in rejects
    ]
    if rows:
        lake.append(LOAD_REJECTS.name, as_table(LOAD_REJECTS.name, rows), transaction)


def _load_rows(files: Sequence[LoadFile], synthetic: SyntheticPuts) -> Iterator[Row]:
    now = datetime.now(UTC)
    valid_files = [file for file in files if file.has_valid_content]
    for position, file in enumerate(valid_files):
        # `unload` needs the files' order, so their times differ.
        yield from _load_rows_of_file(file, now + timedelta(microseconds=position))
    yield from _load_rows_of_counts(synthetic, now)


def _load_rows_of_file(file: LoadFile, loaded_at: datetime) -> Iterator[Row]:
    load = {
        loading.CONTENT: file.part.content,
        loading.BYTES: file.size,
        loading.FILE: file.name,
        loading.PATH: absolute_name(file.name),
        c.LOADED_AT: loaded_at,
        loading.LOAD_ID: file.load_id,
        # `between` has --since and --until if they left rows out. CONTENT is then not the file's
        # own hash, so that is stored too.
        loading.WHOLE: file.part.whole if file.between.name else None,
        loading.SINCE: file.between.since,
        loading.UNTIL: file.between.until,
        loading.FIRST_RECORD: file.times and file.times.first,
        loading.LAST_RECORD: file.times and file.times.last,
        loading.NUMBERED: file.needs_put_seq,
        loading.REWRITTEN: file.is_rewritten or None,
        # For a file that has grown, this is the latest load of its earlier content.
        loading.CONTINUES: next(reversed(file.part.earlier_loads), None),
    }
    # A file without new rows is recorded too, under no table.
    counts = file.counts or {"": 0}
    for table, rows in counts.items():
        senders = file.sender_counts if table == MESSAGES.name else None
        yield {**load, c.TABLE: table, loading.ROWS: rows, loading.SENDERS: senders}


def _load_rows_of_counts(synthetic: SyntheticPuts, loaded_at: datetime) -> Iterator[Row]:
    """Yield a row of `loads` for each count whose synthetic puts are done.

    A later load finds the count's hash there, and does not generate its puts again.
    """
    load = {
        loading.BYTES: 0,
        loading.FILE: "",
        c.LOADED_AT: loaded_at,
        loading.LOAD_ID: synthetic.load_id,
        loading.NUMBERED: True,
    }
    for content, rows in synthetic.counts.items():
        # The row names the table whose write completes it. Without any messages, that is the table
        # of the counts.
        table = MESSAGES.name if rows else OBSERVED_COUNTS.name
        yield {**load, loading.CONTENT: content, c.TABLE: table, loading.ROWS: rows}
