"""Derive a load's counts and synthetic puts, and write its rows to the lake exactly once."""

import hashlib
import uuid
from collections import defaultdict
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from datetime import UTC, datetime, timedelta
from functools import reduce
from typing import Any, Final

import pyarrow as pa
from pyspark.sql import DataFrame
from pyspark.sql import functions as F

from clwl_spark.errors import UsageError, first_names
from clwl_spark.rows import Row
from clwl_spark.spark.frames import frame_from_arrow, to_arrow
from clwl_spark.spark.machine import machine_memory_mib
from clwl_spark.spark.materialize import MAX_INLINE_ROWS, checkpoint, releasing
from clwl_spark.store.lake import Lake
from clwl_spark.store.protocol import Transaction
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
)
from clwl_spark.tables import columns as c
from clwl_spark.tables import loading as t
from clwl_spark.traffic.backouts import apply_backouts
from clwl_spark.traffic.earlier_closes import store_closes
from clwl_spark.traffic.ledger import (
    LoadedContents,
    absolute_name,
    current_loads,
    derive_load_id,
    load_transaction,
    read_loaded_contents,
)
from clwl_spark.traffic.linking.link import link_loads
from clwl_spark.traffic.linking.precedence import prefer_records
from clwl_spark.traffic.model import OF_UNITS, CountedFrame, FileOptions, LoadFile
from clwl_spark.traffic.records.counters import (
    FROM,
    TO,
    ReadingCounts,
    count_hash,
    counts_application_puts,
    counts_from_readings,
    synthesize_puts,
)
from clwl_spark.traffic.spool import SLICE, index_slices
from clwl_spark.traffic.tabular.file_table import LoadReject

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
        """The load ID for these synthetic puts, hashed from the message counts behind them."""
        return derive_load_id(hashlib.sha256(" ".join(sorted(self.counts)).encode()).hexdigest())


def add_counts_from_readings(
    lake: Lake, tables: Mapping[str, pa.Table]
) -> tuple[dict[str, pa.Table], ReadingCounts]:
    """Derive message counts per interval from the MQ counter readings among a load's tables.

    Return the tables with those counts added, and the counts themselves.
    """
    by_table = dict(tables)
    if COUNTER_READINGS.name not in by_table:
        return by_table, ReadingCounts(OBSERVED_COUNTS.arrow(OBSERVED_COUNTS.names).empty_table())
    counts = counts_from_readings(lake, by_table[COUNTER_READINGS.name])
    rows = [by_table[OBSERVED_COUNTS.name]] if OBSERVED_COUNTS.name in by_table else []
    by_table[OBSERVED_COUNTS.name] = pa.concat_tables([*rows, counts.rows])
    return by_table, counts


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
    rows = tables[OBSERVED_COUNTS.name].to_pylist() if OBSERVED_COUNTS.name in tables else []
    done = {
        count_hash(x): 0
        for x in _counts_within([x for x in split if loaded.has(count_hash(x), 0)], rows)
    }
    if options.seed is None:
        return SyntheticPuts(MESSAGES.arrow(MESSAGES.names).empty_table(), done)
    existing = lake.in_memory(OBSERVED_COUNTS.name)
    rows = [*options.bounds.within(OBSERVED_COUNTS.name, existing).to_pylist(), *rows]
    left_out = {*done, *map(count_hash, split)}
    usable = {count_hash(x): x for x in rows if counts_application_puts(x)}
    fresh = {x: y for x, y in usable.items() if x not in left_out and not loaded.has(x, 0)}
    counts = {name: x["messages"] for name, x in fresh.items()}
    _check_puts_fit_in_memory(sum(counts.values()))
    why_none = "" if fresh else _why_no_puts(rows, existing.num_rows)
    return SyntheticPuts(synthesize_puts(fresh.values(), options.seed), done | counts, why_none)


def _why_no_puts(counts: Sequence[Row], stored: int) -> str:
    """Explain why the counts of a period give no synthetic puts. The lake has `stored` in all."""
    queues = [x for x in counts if x[c.OBJECT_TYPE] == "QUEUE"]
    if any(map(counts_application_puts, counts)):
        return "the messages of all counts were generated before"
    if names := sorted({x[c.OBJECT_NAME] for x in queues if x["messages"] and x[FROM] < x[TO]}):
        return (
            f"only SYSTEM queues have puts ({first_names(names)}). MQ counts a put to a remote "
            "queue under its transmission queue, so the target is unknown. Load an activity "
            "trace, spans or a table of puts instead"
        )
    if queues:
        return "every queue's count is zero, or its interval is empty"
    if counts:
        return "the counts are of channels, which do not show the queues. Load queue statistics"
    if stored:
        return "no count lies entirely within --since and --until"
    return "there are no counts. Load queue statistics or accounting, or two readings of a counter"


def _counts_within(wholes: Iterable[Row], rows: Iterable[Row]) -> Iterator[Row]:
    """Yield the message counts whose interval lies within one of `wholes` for the same queue."""
    spans = defaultdict(list)
    for whole in wholes:
        spans[whole[c.QMGR], whole[c.OBJECT_NAME]].append((whole[FROM], whole[TO]))
    for row in rows:
        intervals = spans.get((row[c.QMGR], row[c.OBJECT_NAME]), ())
        if any(begin <= row[FROM] and row[TO] <= end for begin, end in intervals):
            yield row


def _check_puts_fit_in_memory(puts: int) -> None:
    """Raise `UsageError` if this many synthetic puts need over half of the machine's memory."""
    limit = machine_memory_mib() // 2 * _PUTS_PER_MIB
    if puts > limit:
        raise UsageError(
            f"--synthesize would generate {puts:,} messages from the statistics, but only "
            f"{limit:,} fit in this machine's memory. Nothing was loaded: use --since and --until "
            "to load a shorter period at a time"
        )


def keep_last_per_key(rows: pa.Table, name: str) -> pa.Table:
    """Keep only the last row for each primary key of the table `name`."""
    keys = TABLES[name].keys
    last_at: dict[tuple[Any, ...], int] = {
        tuple(row[x] for x in keys): at for at, row in enumerate(rows.to_pylist())
    }
    return rows.take(pa.array(sorted(last_at.values()), pa.int64()))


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
    joint = next((x for x in files if x.is_joint), None)
    for file in files:
        file.load_id = derive_load_id((joint if joint and file.is_joint else file).part.content)
        for name in file.rows.keys() & WITH_LOAD_ID:
            file.rows[name] = with_load_id(file.rows[name], file.load_id)


def with_load_id(rows: pa.Table, load_id: str) -> pa.Table:
    """Return Arrow rows with this load_id in every row, sharing one buffer to save memory."""
    chunk = pa.repeat(load_id, min(rows.num_rows, SLICE))
    chunks = [chunk[: x.stop - x.start] for x in index_slices(rows.num_rows)]
    at = rows.schema.get_field_index(t.LOAD_ID)
    return rows.set_column(at, t.LOAD_ID, pa.chunked_array(chunks, pa.string()))


def write_load(
    lake: Lake,
    files: Sequence[LoadFile],
    tables: Mapping[str, pa.Table | CountedFrame],
    rejects: Sequence[LoadReject],
    synthetic: SyntheticPuts = _NOT_DERIVED,
    split: Sequence[Row] = (),
) -> None:
    """Write input files' rows and errors to Delta tables exactly once, and mark them as loaded.

    A row of `loads` has no `loaded_at` until its table is written. The `split` counts are deleted
    before the readings are written, so that a retry finds them again.
    """
    names = [x for x in LOADED_TABLES if x in tables and (tables[x].num_rows or x == MESSAGES.name)]
    lake.create([*(TABLES[x] for x in names), LOADS, LOAD_REJECTS])
    transaction_id = uuid.uuid4().hex
    rows = [{**x, t.TRANSACTION_ID: transaction_id} for x in _load_rows(files, synthetic)]
    transaction = load_transaction(transaction_id)
    usable = [file for file in files if file.has_valid_content]
    store_closes(lake, [(file.load_id, file.closes) for file in usable if file.closes is not None])
    _write_loads(lake, rows, names)
    _write_rejects(lake, rejects, transaction)
    if split and lake.exists(OBSERVED_COUNTS.name):
        _delete_counts(lake, split)
    for name in names:
        write_rows(lake, name, tables[name], transaction)
        if name not in _LINKED:
            _write_loads(lake, [row for row in rows if row[c.TABLE] == name])
    _link_written(lake, files)
    _write_loads(lake, [row for row in rows if row[c.TABLE] in _LINKED])


def _link_written(lake: Lake, files: Sequence[LoadFile]) -> None:
    records = [file for file in files if REPEATED_PUTS.name in file.rows and not file.fields]
    if records:
        prefer_records(lake, pa.concat_tables(file.rows[REPEATED_PUTS.name] for file in records))
    large = [file.load_id for file in files if file.frames]
    if large:
        link_loads(lake, large)
    if any(name in OF_UNITS for file in files for name in file.rows):
        apply_backouts(lake, [file.load_id for file in files])


def finish_killed_loads(lake: Lake) -> None:
    """Link the puts of the loads that were killed after they had written all their rows."""
    loaded = read_loaded_contents(lake)
    unfinished = [load for load in current_loads(lake) if load[c.LOADED_AT] is None]
    written = [load for load in unfinished if loaded.has(load[t.CONTENT], load[t.BYTES])]
    if not written:
        return
    load_ids = sorted({load[t.LOAD_ID] for load in written})
    repeats = lake.read_or_empty(REPEATED_PUTS.name, t.LOAD_ID, load_ids)
    records = to_arrow(repeats.dropna(subset=[c.RECORDED_QMGR]))
    if records.num_rows:
        prefer_records(lake, records.cast(lake.declared_schema(REPEATED_PUTS.name)))
    link_loads(lake, load_ids)
    apply_backouts(lake, load_ids)
    lake.create([LOADS])
    _write_loads(lake, [{**load, c.LOADED_AT: datetime.now(UTC)} for load in written])


def write_rows(
    lake: Lake, table: str, rows: pa.Table | CountedFrame, transaction: Transaction
) -> None:
    """Write a load's rows to a table exactly once: merge counts and events, and append the rest."""
    if isinstance(rows, CountedFrame):
        # `Lake.append` collects a frame that it knows to be small, which is faster.
        max_rows = rows.num_rows if rows.num_rows <= MAX_INLINE_ROWS else None
        if rows.num_rows:
            lake.append(table, rows.frame, transaction, max_rows)
    elif table in _KEYED:
        lake.merge(table, keep_last_per_key(rows, table), transaction)
    elif not lake.backend.needs_jobs or rows.num_rows <= SENT_ROWS:
        lake.append(table, rows, transaction)
    else:
        with releasing():
            lake.append(table, _send_in_parts(lake, table, rows), transaction)


def _send_in_parts(lake: Lake, table: str, rows: pa.Table) -> DataFrame:
    """Store rows temporarily, because the driver's heap holds all of a frame from Arrow."""
    parts = []
    for start in range(0, rows.num_rows, SENT_ROWS):
        part = frame_from_arrow(lake.spark, rows.slice(start, SENT_ROWS), TABLES[table].schema)
        parts.append(checkpoint(part, detached=True))
    return reduce(lambda earlier, later: earlier.union(later), parts)


def _write_loads(lake: Lake, rows: Sequence[Row], pending: Sequence[str] = ()) -> None:
    """Upsert records of loaded files into the table `loads`.

    Those for the `pending` tables, which are not written yet, get no `loaded_at`.
    """
    if loads := [{**x, c.LOADED_AT: None} if x[c.TABLE] in pending else x for x in rows]:
        lake.merge(LOADS.name, pa.Table.from_pylist(loads, lake.arrow_schema(LOADS.name)))


def _write_rejects(lake: Lake, rejects: Sequence[LoadReject], transaction: Transaction) -> None:
    """Append rejected input records to the table `load_rejects`, idempotently."""
    if rows := [(x.file, x.line, x.text, x.reason) for x in rejects]:
        lake.append(LOAD_REJECTS.name, lake.arrow_rows(LOAD_REJECTS.name, rows), transaction)


def _load_rows(files: Sequence[LoadFile], synthetic: SyntheticPuts) -> Iterator[Row]:
    """Yield the rows of the table `loads` that record which inputs have been stored.

    There is one per file and target table, and one per MQ count that messages were generated for.
    """
    now = datetime.now(UTC)
    for at, file in enumerate(x for x in files if x.has_valid_content):
        load = {
            t.CONTENT: file.part.content,
            t.BYTES: file.size,
            t.FILE: file.name,
            t.PATH: absolute_name(file.name),
            c.LOADED_AT: now + timedelta(microseconds=at),  # `unload` needs the files' order.
            t.LOAD_ID: file.load_id,
            t.WHOLE: file.part.whole if file.between.name else None,
            t.SINCE: file.between.since,
            t.UNTIL: file.between.until,
            t.FIRST_RECORD: file.times and file.times.first,
            t.LAST_RECORD: file.times and file.times.last,
            t.NUMBERED: file.is_numbered,
            t.REWRITTEN: file.is_rewritten or None,
            t.CONTINUES: next(reversed(file.part.earlier_loads), None),
        }
        for name, rows in (file.counts or {"": 0}).items():
            yield {**load, c.TABLE: name, t.ROWS: rows}
    load = {
        t.BYTES: 0,
        t.FILE: "",
        c.LOADED_AT: now,
        t.LOAD_ID: synthetic.load_id,
        t.NUMBERED: True,
    }
    for content, rows in synthetic.counts.items():
        # A count that gives no messages is finished when the count itself is written.
        name = MESSAGES.name if rows else OBSERVED_COUNTS.name
        yield {**load, t.CONTENT: content, c.TABLE: name, t.ROWS: rows}


def _delete_counts(lake: Lake, counts: Sequence[Row]) -> None:
    """Delete these message counts from the table `observed_counts`."""
    rows = pa.Table.from_pylist([*counts], lake.arrow_schema(OBSERVED_COUNTS.name))
    frame = frame_from_arrow(lake.spark, rows).withColumn(_GONE, F.lit(True))
    lake.change(OBSERVED_COUNTS.name, frame, _GONE, c.QMGR, {x[c.QMGR] for x in counts})
