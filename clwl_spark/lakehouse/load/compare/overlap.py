"""Find the puts that an earlier load, or an earlier row, already supplied.

A put is identified by its queue manager, object, message ID and time. Sources round that time or
take it at different points, so within a second a put takes the time that the earlier source has.
`unclear_puts` deals with the rows without an ID.

Within one input, a "copy" is a row without a put_seq that `routing.intake.numbering` describes.
Other rows with the same ID and time are separate puts, so they are counted: if the lake has two and
a load has three, one is new. A traced put that was backed out is counted too, so that a table of
puts does not turn it into a message.

The lake's files from before the load's period are not read. Files are checked with Arrow in this
process, and a DataFrame is checked on its cluster.

A "source" is one table of put keys in a comparison: the lake's, or one file's. Sources are listed
oldest first. A "suspect" is a put whose hash another put has too; only suspects are compared in
full. MQ's records are compared too, but only the rows of tables are changed or skipped here.
"""

from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass
from datetime import datetime
from functools import reduce
from typing import Final

import numpy as np
import pandas as pd
import pyarrow as pa
import pyarrow.compute as pc
from pyspark.sql import Column, DataFrame, Window
from pyspark.sql import functions as F

from clwl_spark.lakehouse.load.model import LoadFile, earlier_loads_of
from clwl_spark.lakehouse.load.spool import (
    Longs,
    Mask,
    as_codes,
    in_schema,
    indices_of_duplicates,
    scratch_array,
    spool_tables,
    suspects_in_parts,
    table_ends,
    table_slices,
    with_columns,
)
from clwl_spark.lakehouse.load.stored_rows import without_loads
from clwl_spark.lakehouse.store.lake import Lake
from clwl_spark.routing.intake.numbering import (
    MOST_TIMES,
    PROPERTIES,
    count_times,
    may_repeat,
    put_order,
)
from clwl_spark.spark.materialize import checkpoint, collect_in_parts
from clwl_spark.tables import MESSAGES, PENDING_PUTS, TABLES
from clwl_spark.tables import columns as c
from clwl_spark.tables.loading import COPIES, IS_BACKED_OUT, LINE, LOAD_ID
from clwl_spark.tables.routing import KEPT_VALUES
from clwl_spark.tables.timestamps import FIRST, LAST, SECOND, from_epoch_micros, to_epoch_micros

IDENTITY: Final = (c.QMGR, c.PUT_TIME, c.MESSAGE_ID, c.OBJECT_NAME)
MESSAGE: Final = (c.QMGR, c.MESSAGE_ID, c.OBJECT_NAME)
IS_REPEAT: Final = "is_repeat"
_IS_COPY: Final = "is_copy"
_WITH_TARGET: Final = (*IDENTITY, c.OBJECT_QMGR)
_COPY_KEY: Final = (*_WITH_TARGET, *PROPERTIES)
"""The columns in which a copy equals another row of its input."""
_NO_ID: Final = r"^[\x00 ]*$"
"""MQMI_NONE, which an export shows when it records the MQMD from before the put."""
_STRIDE: Final = 1_000_003
"""Spreads the times, so that a later put with a lower ID does not get the same sum."""
_TAIL: Final = 8


def skip_repeats(lake: Lake, files: Sequence[LoadFile]) -> int:
    """Skip the puts of tables that are already stored, are in an earlier file, or are copies.

    Return their number. They will be written to `repeated_puts`. Traces and spans have already been
    compared with the lake, so nothing is skipped in them, but a table can repeat their puts.
    """
    # MQ's records come first, so that a table's row is the repeat and the record stays.
    sources = sorted(filter(_has_message_ids, files), key=lambda file: bool(file.fields))
    if not any(file.fields for file in sources):
        return 0
    keys = [file.rows[MESSAGES.name].select(_COPY_KEY) for file in sources]
    first, last = _period_around(pa.concat_tables(keys)[c.PUT_TIME])
    # Stored rows are compared in full only with the new rows of their own file.
    names = (*(_COPY_KEY if earlier_loads_of(sources) else IDENTITY), LOAD_ID)
    batches = read_rows_in_period(lake, MESSAGES.name, names, (first, last))
    stored = spool_tables(MESSAGES.arrow(names), batches)
    backed_out = _read_backed_out(lake, files, to_epoch_micros(first))
    known = pa.concat_tables([stored.select(IDENTITY), *backed_out])
    whole_files = _as_whole_files(sources, keys, stored)
    has_others = bool(known.num_rows) or len(sources) > 1
    if not has_others and not whole_files[0].is_copy.any():
        return 0
    _align_times(known, whole_files)
    # Each array has 0 for a new put. The first one is for `known`, and is not needed.
    is_copy = np.concatenate(
        [np.zeros(len(known), np.bool_), *(whole.is_copy for whole in whole_files)]
    )
    all_keys = [known, *(whole.keys for whole in whole_files)]
    _of_known, *copies_by_file = _copies_of_repeats(all_keys, is_copy)
    skipped = 0
    for whole, copies in zip(whole_files, copies_by_file, strict=True):
        if whole.file.fields:
            skipped += whole.file.skip_puts(copies[whole.loaded_rows :])
    return skipped


@dataclass
class _WholeFile:
    """The IDENTITY of all puts of a file. The first `loaded_rows` are from before it grew."""

    file: LoadFile
    keys: pa.Table
    loaded_rows: int
    is_copy: Mask


def _as_whole_files(
    files: Sequence[LoadFile], new_keys: Sequence[pa.Table], stored: pa.Table
) -> list[_WholeFile]:
    """Return the keys of each whole file: its already loaded rows, and then its new ones.

    If a file has grown, its stored rows are part of it. A new row that equals one of them is a
    further put, unless it is a copy.
    """
    # One pass over all stored rows leaves few to filter for each file.
    of_grown_files = _rows_of_loads(stored, earlier_loads_of(files))
    whole_files = []
    for file, keys in zip(files, new_keys, strict=True):
        loaded = in_schema(_rows_of_loads(of_grown_files, file.part.earlier_loads), keys.schema)
        whole = pa.concat_tables([loaded, keys])
        is_copy = np.zeros(whole.num_rows, np.bool_)
        # Routing rejects the copies that have a put_seq.
        needs_number = file.rows[MESSAGES.name][c.PUT_SEQ].is_null().to_numpy()
        if file.fields and needs_number.any():
            is_copy[loaded.num_rows :] = _find_copies(whole)[loaded.num_rows :] & needs_number
        whole_files.append(_WholeFile(file, whole.select(IDENTITY), loaded.num_rows, is_copy))
    return whole_files


def _find_copies(keys: pa.Table) -> Mask:
    """Return a mask of the rows of one input that are copies of an earlier row."""
    is_copy = np.zeros(keys.num_rows, np.bool_)
    for rows, part in suspects_in_parts(keys, _hash_all(keys, _hash_ids)):
        targets = with_columns(part, {c.OBJECT_QMGR: part[c.OBJECT_QMGR].fill_null("")})
        puts = pd.DataFrame(as_codes(targets, _COPY_KEY))
        times = puts.groupby([*MESSAGE, c.OBJECT_QMGR])[c.PUT_TIME].transform("nunique")
        is_repeated = (puts.duplicated() & (times <= MOST_TIMES)).to_numpy()
        is_copy[rows] = is_repeated & ~lacks_message_id(part)
    return is_copy


def _rows_of_loads(rows: pa.Table, load_ids: Sequence[str]) -> pa.Table:
    return rows.filter(pc.is_in(rows[LOAD_ID], pa.array(load_ids, pa.string())))


def _align_times(known: pa.Table, whole_files: Sequence[_WholeFile]) -> None:
    """Give the puts of tables the times that the lake, or an earlier file, has for them.

    `known` has the IDENTITY of the lake's puts. Both the `keys` and the file's new rows are changed
    in place.
    """
    sources = [known, *(whole.keys for whole in whole_files)]
    for position, times in _aligned_times(sources).items():
        whole = whole_files[position - 1]  # Position 0 is `known`, which never changes.
        file = whole.file
        if file.fields:
            whole.keys = with_columns(whole.keys, {c.PUT_TIME: times})
            new_times = {c.PUT_TIME: times[whole.loaded_rows :]}
            file.rows[MESSAGES.name] = with_columns(file.rows[MESSAGES.name], new_times)


def _aligned_times(sources: Sequence[pa.Table]) -> dict[int, pa.Array]:
    """Give each put the time that an earlier source has for the same message.

    Return the new put_time column of each source that changes, by its position in `sources`.
    """
    keys = pa.concat_tables(sources)
    source_ends = table_ends(sources)
    micros = None
    changed_sources: set[int] = set()
    for puts in _find_counterparts(sources):
        # `first` is the put's time in the earliest source that has it. The index is its row in
        # `keys`.
        moved = puts[puts["time"] != puts["first"]]
        if moved.empty:
            continue
        if micros is None:  # The copy is large, and most loads do not need it.
            micros = keys[c.PUT_TIME].cast(pa.int64()).fill_null(0).to_numpy().copy()
        micros[moved.index] = moved["first"]
        changed_sources.update(moved["source"].unique().tolist())
    if micros is None:
        return {}
    times = np.split(micros, source_ends[:-1])
    return {
        position: pa.array(times[position], keys[c.PUT_TIME].type)
        for position in sorted(changed_sources)
    }


def _find_counterparts(sources: Sequence[pa.Table]) -> Iterator[pd.DataFrame]:
    """Yield the puts that an earlier source has too, with a time less than a second away.

    Puts are matched by queue manager, object and message ID. An ID that occurs twice in one source
    is left out, because it does not show which puts belong together.

    The result comes in several pandas DataFrames. `source` is the position of the put's source,
    `time` is its own time, and `first` is the time in the earliest source. The index is the put's
    row in the concatenated sources.
    """
    keys = pa.concat_tables(sources)
    ends = table_ends(sources)
    for rows, part in suspects_in_parts(keys, _hash_all(keys, _hash_ids)):
        puts = pd.DataFrame(as_codes(part, MESSAGE), index=rows)
        puts["time"] = part[c.PUT_TIME].cast(pa.int64()).fill_null(0).to_numpy()
        puts["source"] = np.searchsorted(ends, rows, "right")
        puts["is_reused"] = puts.duplicated([*MESSAGE, "source"]) | lacks_message_id(part)
        same_message = puts.groupby([*MESSAGE], sort=False)
        puts["first"] = same_message["time"].transform("first")
        is_near = (puts["time"] - puts["first"]).abs() < SECOND
        is_later_copy = same_message.cumcount() > 0
        has_reused_id = same_message["is_reused"].transform("any")
        yield puts[is_near & is_later_copy & ~has_reused_id]


def is_listed(lake: Lake, keys: pa.Table, without: Sequence[str]) -> Mask:
    """Return a mask of the traced puts in `keys` that a user's table has already supplied.

    The table's time may differ by less than a second. The loads in `without` are ignored.
    """
    is_found = np.zeros(keys.num_rows, dtype=np.bool_)
    times = keys[c.PUT_TIME]
    if times.null_count == keys.num_rows:
        return is_found
    names = (*IDENTITY, c.RECORDED_QMGR, LOAD_ID)
    # MQ's records have a recorded queue manager, and the rows of other programs have no load ID.
    is_from_table = pc.field(c.RECORDED_QMGR).is_null() & pc.field(LOAD_ID).is_valid()
    has_id = pc.field(c.MESSAGE_ID).is_valid()
    batches = read_rows_in_period(lake, MESSAGES.name, names, _period_around(times), without)
    with_ids = (batch.filter(is_from_table & has_id).select(IDENTITY) for batch in batches)
    listed = spool_tables(keys.schema, (batch.cast(keys.schema) for batch in with_ids))
    if not listed.num_rows:
        return is_found
    # This yields only puts from `keys`, the later source. Their index counts the rows of `listed`
    # first.
    for puts in _find_counterparts([listed, keys]):
        is_found[puts.index - listed.num_rows] = True
    return is_found


def _period_around(times: pa.ChunkedArray) -> tuple[datetime, datetime]:
    """Return the period of some put times, extended by just under a second at each end.

    Another source can have the same puts anywhere in that period.
    """
    period = pc.min_max(times.cast(pa.int64())).as_py()
    first = max(period["min"] - SECOND + 1, FIRST)
    last = min(period["max"] + SECOND - 1, LAST)
    return from_epoch_micros(first), from_epoch_micros(last)


def with_aligned_times(puts: DataFrame, stored: DataFrame) -> DataFrame:
    """Give each put the time of the stored put with the same message ID.

    That is done only if the times are less than a second apart, and the ID occurs once on each
    side.
    """
    stored_ids = stored.groupBy(*MESSAGE).agg(
        F.min(c.PUT_TIME).alias("stored_time"), F.count(F.lit(1)).alias("stored")
    )
    rows = puts.join(stored_ids.where(F.col("stored") == 1), [*MESSAGE], "left")
    time = F.unix_micros(c.PUT_TIME)
    stored_time = F.unix_micros("stored_time")
    is_near = F.abs(time - stored_time) < SECOND
    is_single = F.count(F.lit(1)).over(Window.partitionBy(*MESSAGE)) == 1
    aligned = F.when(is_near & is_single, F.col("stored_time")).otherwise(F.col(c.PUT_TIME))
    return rows.withColumn(c.PUT_TIME, aligned).select(*puts.columns)


def backed_out_puts(lake: Lake, since: int = FIRST) -> DataFrame:
    """Return the backed-out rows of `pending_puts` from a put time on that have a message ID.

    That table has the traced puts that their own file does not commit. `since` is in microseconds.
    """
    puts = lake.read(PENDING_PUTS.name).where(F.col(IS_BACKED_OUT) & has_message_id())
    return puts.where(F.col(c.PUT_TIME) >= F.timestamp_micros(F.lit(since)))


def _read_backed_out(lake: Lake, files: Sequence[LoadFile], since: int) -> Iterator[pa.Table]:
    """Yield the IDENTITY of the puts that stored traces, or some new files, back out."""
    schema = MESSAGES.arrow(IDENTITY)
    if lake.exists(PENDING_PUTS.name):
        yield from collect_in_parts(backed_out_puts(lake, since).select(*IDENTITY), schema)
    # A trace's rows for `pending_puts` are the puts that it does not commit.
    for file in files:
        if PENDING_PUTS.name in file.rows:
            puts = file.rows[PENDING_PUTS.name].filter(pc.field(IS_BACKED_OUT))
            yield puts.select(IDENTITY).cast(schema)


def has_message_id() -> Column:
    """Return the condition that a put has a real message ID, not only zero bytes and blanks.

    The condition is null if the ID is null.
    """
    # An ID whose first byte is above a blank passes the first test, which is much faster.
    return (F.col(c.MESSAGE_ID) >= F.lit(b"!")) | ~F.hex(c.MESSAGE_ID).rlike("^(00|20)*$")


def lacks_message_id(puts: pa.Table) -> Mask:
    """Return a mask of the puts whose message ID is null, or has only zero bytes and blanks."""
    mask: Mask = pc.match_substring_regex(puts[c.MESSAGE_ID], _NO_ID).fill_null(True).to_numpy()
    return mask


def source_order(puts: DataFrame) -> list[Column]:
    """Return the sort keys of new puts. Equal times keep the order of their file or table.

    LINE is a put's position in its input. Without it, equal times are sorted by the puts' values,
    so that a retry gets the same order.
    """
    return [F.col(c.PUT_TIME), F.col(LINE)] if LINE in puts.columns else put_order(puts)


def same_message() -> list[Column]:
    """Return the keys that a put's rows share. Those of a distribution list differ in them."""
    return [*map(F.col, MESSAGE), F.coalesce(c.OBJECT_QMGR, F.lit(""))]


def without_repeated_ids(puts: DataFrame) -> DataFrame | None:
    """Keep only the last row of each put in a delivery; return None if no ID is repeated.

    A delivery can hold two exports, which number their rows and round their times differently. So
    put_seq does not matter here, and an ID's two times are one if they lie within a second.
    Rows that differ in any other value are separate puts.
    """
    if not may_repeat(puts.where(has_message_id()), c.QMGR, c.OBJECT_NAME):
        return None
    same_id = Window.partitionBy(*same_message())
    time = F.unix_micros(c.PUT_TIME)
    is_reused = F.max(time).over(same_id) - F.min(time).over(same_id) >= SECOND
    order = [F.col(LINE).desc()] if LINE in puts.columns else put_order(puts)
    rows = puts.where(has_message_id()).withColumns(
        {"_time": F.when(is_reused, time), "_times": count_times(same_id)}
    )
    same_put = Window.partitionBy(*same_message(), "_time", *PROPERTIES)
    copy = F.row_number().over(same_put.orderBy(*order))
    is_put = (F.col("_copy") == 1) | (F.col("_times") > MOST_TIMES)
    distinct = rows.withColumn("_copy", copy).where(is_put).select(*puts.columns)
    without_id = puts.where(~F.coalesce(has_message_id(), F.lit(False)))
    return checkpoint(distinct.union(without_id), on_disk=True)


def mark_repeats(
    lake: Lake,
    puts: DataFrame,
    period: tuple[int, int],
    load_id: str,
    earlier_loads: Sequence[str],
    *,
    finds_copies: bool,
) -> DataFrame | None:
    """Mark the puts in a DataFrame that the lake already has, or that are copies.

    The result has two more columns: IS_REPEAT, and COPIES with how often the input has that put,
    apart from copies. It is None if there can be no such put.

    `load_id` is this load's own ID. Its stored rows come from a killed attempt, and are ignored.

    Args:
        period: the first and last microsecond of the puts that have a message ID.
        earlier_loads: loads of the same source table, whose rows are part of this input.
        finds_copies: the input may have copies.
    """
    stored = _stored_around(lake, period, load_id)
    is_same_table = F.coalesce(F.col(LOAD_ID).isin([*earlier_loads]), F.lit(False))
    names = puts.columns
    flagged = None
    if finds_copies:
        earlier = stored.where(is_same_table) if stored is not None and earlier_loads else None
        flagged = _flag_copies(puts, earlier)
    if flagged is None and stored is None:
        return None
    puts = puts.withColumn(_IS_COPY, F.lit(False)) if flagged is None else flagged

    same_put = Window.partitionBy(*IDENTITY)
    in_order = same_put.orderBy(*source_order(puts)).rowsBetween(Window.unboundedPreceding, 0)
    is_counted = F.when(~F.col(_IS_COPY), 1)
    in_input = F.count(is_counted).over(same_put)
    if stored is None:
        marks = (F.col(_IS_COPY).alias(IS_REPEAT), in_input.alias(COPIES))
        return checkpoint(puts.select(*names, *marks), on_disk=True)

    puts = with_aligned_times(puts, stored.where(~is_same_table) if earlier_loads else stored)
    count_of_table = F.count(F.when(is_same_table, 1)) if earlier_loads else F.lit(0)
    # For each put, count its stored rows, and how many of those the same table has supplied.
    stored_counts = stored.groupBy(*IDENTITY).agg(
        F.count(F.lit(1)).alias("stored"), count_of_table.alias("from_table")
    )
    # Count and number its rows in the input too.
    counts = {COPIES: in_input, "number": F.count(is_counted).over(in_order)}
    joined = puts.withColumns(counts).join(stored_counts, [*IDENTITY], "left")

    # The new rows of a put come after those that the same table has supplied.
    supplied_before = F.coalesce("from_table", F.lit(0))
    is_stored = F.col("number") + supplied_before <= F.coalesce("stored", F.lit(0))
    is_repeat = F.col(_IS_COPY) | is_stored
    all_copies = F.col(COPIES) + supplied_before
    marked = joined.select(*names, is_repeat.alias(IS_REPEAT), all_copies.alias(COPIES))
    return checkpoint(marked, on_disk=True)


def _flag_copies(puts: DataFrame, earlier: DataFrame | None) -> DataFrame | None:
    """Add _IS_COPY to an input's new puts; return None if it has no copies.

    `earlier` has the keys of the puts that the same input has supplied before.
    """
    rows = puts.withColumn("is_new", F.lit(True))
    if earlier is not None:
        old_rows = earlier.withColumn("is_new", F.lit(False))
        rows = rows.unionByName(old_rows, allowMissingColumns=True)
    if not may_repeat(rows.where(has_message_id()), c.QMGR, c.PUT_TIME):
        return None
    same_time = Window.partitionBy(*same_message(), c.PUT_TIME, *PROPERTIES)
    is_later = F.row_number().over(same_time.orderBy("is_new", *source_order(puts))) > 1
    is_identified = count_times(Window.partitionBy(*same_message())) <= MOST_TIMES
    # Routing rejects the copies that have a put_seq.
    is_copy = is_later & is_identified & has_message_id() & F.col(c.PUT_SEQ).isNull()
    flagged = rows.withColumn(_IS_COPY, F.coalesce(is_copy, F.lit(False)))
    return flagged.where("is_new").drop("is_new")


def _stored_around(lake: Lake, period: tuple[int, int], load_id: str) -> DataFrame | None:
    """Return other loads' puts with an ID, up to a second around a period; None if there are none.

    They include the puts that were backed out.
    """
    first_put, last_put = period
    first = first_put - SECOND + 1
    last = last_put + SECOND - 1
    sources = []
    if lake.exists(MESSAGES.name):
        sources.append(lake.read_from(MESSAGES.name, {c.PUT_TIME: first}))
    if lake.exists(PENDING_PUTS.name):
        no_kept_values = F.lit(None).cast("string")
        sources.append(backed_out_puts(lake, first).withColumn(KEPT_VALUES, no_kept_values))
    if not sources:
        return None
    stored = reduce(DataFrame.union, (rows.select(*_COPY_KEY, LOAD_ID) for rows in sources))
    stored = stored.where(_is_put_between(first, last) & has_message_id())
    stored = stored.where(~F.col(LOAD_ID).eqNullSafe(load_id))  # A killed attempt wrote those.
    return None if stored.isEmpty() else stored


def _is_put_between(first: int, last: int) -> Column:
    """Return the condition that `first` <= put_time <= `last`. Both are in microseconds."""
    start = F.timestamp_micros(F.lit(first))
    end = F.timestamp_micros(F.lit(last))
    return F.col(c.PUT_TIME).between(start, end)


def read_rows_in_period(
    lake: Lake,
    table: str,
    names: Sequence[str],
    period: tuple[datetime, datetime],
    without: Sequence[str] = (),
) -> Iterator[pa.Table]:
    """Yield some columns of a lake table's rows with a put_time in a period, in batches.

    The loads in `without` are left out.
    """
    schema = TABLES[table].arrow(names)
    if not lake.exists(table):
        return
    first, last = map(to_epoch_micros, period)
    # This only skips older files, so the rows are filtered by time below.
    rows = without_loads(lake.read_from(table, {c.PUT_TIME: first}), without)
    rows = rows.where(_is_put_between(first, last)).select(*names)
    yield from collect_in_parts(rows, schema)


def _has_message_ids(file: LoadFile) -> bool:
    """Return whether any put in an input file has a message ID."""
    rows = file.rows.get(MESSAGES.name)
    return rows is not None and rows[c.MESSAGE_ID].null_count < rows.num_rows


def _copies_of_repeats(sources: Sequence[pa.Table], is_copy: Mask) -> list[Longs]:
    """Find the puts in each source that repeat those of an earlier source, or are copies.

    Return an array for each source. It has 0 for a new put; for a repeat, it has how often that put
    occurs in its own source, apart from copies. `is_copy` marks those, in all sources.
    """
    keys = pa.concat_tables(sources)
    ends = table_ends(sources)
    hashes = _hash_all(keys, _hash_puts)
    copies = scratch_array(keys.num_rows)
    for rows, part in suspects_in_parts(keys, hashes):
        puts = pd.DataFrame(as_codes(part, IDENTITY))
        puts["source"] = np.searchsorted(ends, rows, "right")
        puts["counts"] = ~is_copy[rows]
        same_in_source = puts.groupby([*IDENTITY, "source"], sort=False)["counts"]
        # A source's nth such put is a repeat if an earlier source has an nth too. A copy has the
        # number of the row before it.
        numbered = puts.assign(number=same_in_source.cumsum())
        is_repeat = numbered.duplicated([*IDENTITY, "number"]).to_numpy()
        has_id = ~lacks_message_id(part)
        copies[rows] = np.where(is_repeat & has_id, same_in_source.transform("sum"), 0)
    return np.split(copies, ends[:-1])


def suspected_repeats(keys: pa.Table) -> Longs:
    """Return the indices of the puts that may have the same IDENTITY as another."""
    return indices_of_duplicates(_hash_all(keys, _hash_puts))


def _hash_all(keys: pa.Table, hash_part: Callable[[pa.Table], Longs]) -> Longs:
    """Apply a hash function to the puts one slice at a time, and return all hashes.

    The result has one hash for each row of `keys`, and is kept in a temporary file.
    """
    hashes: Longs = scratch_array(keys.num_rows)
    for start, part in table_slices(keys):
        hashes[start : start + part.num_rows] = hash_part(part)
    return hashes


def _id_tails(keys: pa.Table) -> Longs:
    """Return the last 8 bytes of each message ID as an integer.

    They make a cheap hash, because MQ counts up at the end of the IDs that it generates.
    """
    ids = keys[c.MESSAGE_ID].combine_chunks().fill_null(b"")
    # Leading zeros give every ID at least 8 bytes, so the tails form one buffer of integers.
    padded = pc.binary_join_element_wise(bytes(_TAIL), ids, b"")
    tails = pc.binary_slice(padded, -_TAIL)
    _validity, _offsets, data = tails.buffers()
    return np.frombuffer(data, np.int64, len(ids))


def _hash_ids(keys: pa.Table) -> Longs:
    """Return a hash that is equal for puts with the same message ID, whatever their times are."""
    # Puts without an ID are hashed with their time. With one hash, they would all be suspects.
    numbers = np.where(lacks_message_id(keys), _hash_puts(keys), _id_tails(keys))
    hashes: Longs = pd.util.hash_array(numbers).view(np.int64)
    return hashes


def _hash_puts(keys: pa.Table) -> Longs:
    """Return a hash of each put's time and message ID."""
    times = keys[c.PUT_TIME].cast(pa.int64()).to_numpy()
    # _STRIDE spreads the times, so that a later put with a lower ID does not get the same sum.
    hashes: Longs = pd.util.hash_array(times * _STRIDE + _id_tails(keys)).view(np.int64)
    return hashes
