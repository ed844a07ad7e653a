"""Find the puts that an earlier load already supplied.

A put is identified by its queue manager, object, message ID and time. Sources round that time or
take it at different points, so within a second a put takes the time that the earlier source has.
`rewrites` and `equal_puts` compare the rows without an ID.

Equal rows within one load are separate puts, because an application can reuse an ID, so
copies are counted: if the lake has two and a load has three, one is new. A traced put that was
backed out counts as a copy, so that a table of puts does not turn it into a message.

The lake's files from before the load's period are not read. Files are checked with Arrow in this
process, and a DataFrame is checked on its cluster.
"""

from collections.abc import Callable, Iterator, Sequence
from datetime import datetime
from functools import reduce
from typing import Final

import numpy as np
import pandas as pd
import pyarrow as pa
import pyarrow.compute as pc
from pyspark.sql import Column, DataFrame, Window
from pyspark.sql import functions as F

from clwl_spark.routing.intake.entrance import put_order
from clwl_spark.spark.materialize import checkpoint, collect_in_parts
from clwl_spark.store.lake import Lake
from clwl_spark.tables import MESSAGES, PENDING_PUTS
from clwl_spark.tables import columns as c
from clwl_spark.tables.loading import COPIES, IS_BACKED_OUT, LINE, LOAD_ID
from clwl_spark.tables.timestamps import FIRST, LAST, SECOND, from_epoch_micros, to_epoch_micros
from clwl_spark.traffic.model import LoadFile
from clwl_spark.traffic.spool import (
    Gatherer,
    Longs,
    Mask,
    count_slices,
    indices_of_duplicates,
    scratch_array,
    spool_tables,
    table_slices,
    with_columns,
)

IDENTITY: Final = (c.QMGR, c.PUT_TIME, c.MESSAGE_ID, c.OBJECT_NAME)
MESSAGE: Final = (c.QMGR, c.MESSAGE_ID, c.OBJECT_NAME)
IS_REPEAT: Final = "is_repeat"
_NO_ID: Final = r"^[\x00 ]*$"
"""MQMI_NONE, which an export shows when it records the MQMD from before the put."""
_STRIDE: Final = 1_000_003
_TAIL: Final = 8


def skip_repeats(lake: Lake, files: Sequence[LoadFile]) -> int:
    """Set aside the input files' messages that are already stored or in an earlier file.

    Return how many. They will be written to `repeated_puts`. Traces and spans have been compared
    with the stored messages already, so here they only count as earlier.
    """
    sources = sorted(filter(_has_message_ids, files), key=lambda x: bool(x.fields))
    if not any(x.fields for x in sources):
        return 0
    keys = [x.rows[MESSAGES.name].select(IDENTITY) for x in sources]
    first, last = _period_around(pa.concat_tables(keys)[c.PUT_TIME])
    # The rows that a file had before it grew are its own, so they are not earlier copies.
    own_loads = pa.array([y for x in sources for y in x.part.earlier_loads], pa.string())
    stored = spool_tables(
        MESSAGES.arrow((*IDENTITY, LOAD_ID)),
        read_rows_in_period(lake, MESSAGES.name, (*IDENTITY, LOAD_ID), (first, last)),
    )
    backed_out = _read_backed_out(lake, files, to_epoch_micros(first))
    known = pa.concat_tables([stored.select(IDENTITY), *backed_out])
    if not known.num_rows and len(sources) == 1:
        return 0
    earlier = stored.filter(pc.is_in(stored[LOAD_ID], own_loads))
    before = [
        earlier.filter(pc.is_in(earlier[LOAD_ID], pa.array(x.part.earlier_loads, pa.string())))
        for x in sources
    ]
    whole = [pa.concat_tables([x.select(IDENTITY), y]) for x, y in zip(before, keys, strict=True)]
    for at, times in _aligned_times([known, *whole]).items():
        file = sources[at - 1]
        if file.fields:
            whole[at - 1] = with_columns(whole[at - 1], {c.PUT_TIME: times})
            new_times = {c.PUT_TIME: times[before[at - 1].num_rows :]}
            file.rows[MESSAGES.name] = with_columns(file.rows[MESSAGES.name], new_times)
    copies = _copies_of_repeats([known, *whole])[1:]
    return sum(
        file.skip_puts(counts[old.num_rows :])
        for file, counts, old in zip(sources, copies, before, strict=True)
        if file.fields
    )


def _aligned_times(sources: Sequence[pa.Table]) -> dict[int, pa.Array]:
    """Return the put times of the sources that `_find_counterparts` changes, by their position."""
    keys = pa.concat_tables(sources)
    ends = np.cumsum([source.num_rows for source in sources])
    micros = None
    changed: set[int] = set()
    for puts in _find_counterparts(sources):
        moved = puts[puts["time"] != puts["first"]]
        if moved.empty:
            continue
        if micros is None:
            micros = keys[c.PUT_TIME].cast(pa.int64()).fill_null(0).to_numpy().copy()
        micros[moved.index] = moved["first"]
        changed.update(moved["source"].unique().tolist())
    if micros is None:
        return {}
    times = np.split(micros, ends[:-1])
    return {at: pa.array(times[at], keys[c.PUT_TIME].type) for at in sorted(changed)}


def _find_counterparts(sources: Sequence[pa.Table]) -> Iterator[pd.DataFrame]:
    """Yield, in parts, the puts that an earlier source has with the same ID within a second.

    An ID that occurs twice in one source is reused, and is left out. A part has the columns
    `source`, `time`, and `first` for the earlier time. Its index counts the rows of all sources.
    """
    keys = pa.concat_tables(sources)
    ends = np.cumsum([source.num_rows for source in sources])
    hashes = _hash_all(keys, _hash_ids)
    suspects = indices_of_duplicates(hashes)
    gatherer = Gatherer(keys)
    buckets = hashes[suspects] % max(count_slices(len(suspects)), 1)
    for bucket in np.unique(buckets):
        rows = suspects[buckets == bucket]
        part = gatherer.take(rows)
        codes = {name: pc.index_in(part[name], part[name].unique()).to_numpy() for name in MESSAGE}
        puts = pd.DataFrame(codes, index=rows)
        puts["time"] = part[c.PUT_TIME].cast(pa.int64()).fill_null(0).to_numpy()
        puts["source"] = np.searchsorted(ends, rows, "right")
        puts["is_reused"] = puts.duplicated([*MESSAGE, "source"]) | lacks_message_id(part)

        same = puts.groupby([*MESSAGE], sort=False)
        puts["first"] = same["time"].transform("first")
        is_near = (puts["time"] - puts["first"]).abs() < SECOND
        yield puts[is_near & (same.cumcount() > 0) & ~same["is_reused"].transform("any")]


def is_listed(lake: Lake, keys: pa.Table, without: Sequence[str]) -> Mask:
    """Mark the recorded puts that a loaded table of puts has too, perhaps with another time."""
    is_found = np.zeros(keys.num_rows, dtype=np.bool_)
    times = keys[c.PUT_TIME]
    if times.null_count == keys.num_rows:
        return is_found
    names = (*IDENTITY, c.RECORDED_QMGR, LOAD_ID)
    is_of_table = pc.field(c.RECORDED_QMGR).is_null() & pc.field(LOAD_ID).is_valid()
    has_id = pc.field(c.MESSAGE_ID).is_valid()
    batches = read_rows_in_period(lake, MESSAGES.name, names, _period_around(times), without)
    wanted = (batch.filter(is_of_table & has_id).select(IDENTITY) for batch in batches)
    listed = spool_tables(keys.schema, (batch.cast(keys.schema) for batch in wanted))
    for puts in _find_counterparts([listed, keys]) if listed.num_rows else ():
        is_found[puts.index - listed.num_rows] = True
    return is_found


def _period_around(times: pa.ChunkedArray) -> tuple[datetime, datetime]:
    """Return the period in which another source can have the puts of some times."""
    period = pc.min_max(times.cast(pa.int64())).as_py()
    first = max(period["min"] - SECOND + 1, FIRST)
    last = min(period["max"] + SECOND - 1, LAST)
    return from_epoch_micros(first), from_epoch_micros(last)


def with_aligned_times(puts: DataFrame, stored: DataFrame) -> DataFrame:
    """Do what `_aligned_times` does, for a DataFrame."""
    single = stored.groupBy(*MESSAGE).agg(
        F.min(c.PUT_TIME).alias("stored_time"), F.count(F.lit(1)).alias("stored")
    )
    rows = puts.join(single.where(F.col("stored") == 1), [*MESSAGE], "left")
    time = F.unix_micros(c.PUT_TIME)
    stored_time = F.unix_micros("stored_time")
    is_near = F.abs(time - stored_time) < SECOND
    is_single = F.count(F.lit(1)).over(Window.partitionBy(*MESSAGE)) == 1
    aligned = F.when(is_near & is_single, F.col("stored_time")).otherwise(F.col(c.PUT_TIME))
    return rows.withColumn(c.PUT_TIME, aligned).select(*puts.columns)


def backed_out_puts(lake: Lake, since: int = FIRST) -> DataFrame:
    """Return the backed-out rows of `pending_puts` from a put time on that have a message ID."""
    puts = lake.read(PENDING_PUTS.name).where(F.col(IS_BACKED_OUT) & has_message_id())
    return puts.where(F.col(c.PUT_TIME) >= F.timestamp_micros(F.lit(since)))


def _read_backed_out(lake: Lake, files: Sequence[LoadFile], since: int) -> Iterator[pa.Table]:
    """Yield the IDENTITY of the puts that stored traces, or some new files, back out."""
    schema = MESSAGES.arrow(IDENTITY)
    if lake.exists(PENDING_PUTS.name):
        yield from collect_in_parts(backed_out_puts(lake, since).select(*IDENTITY), schema)
    for file in files:
        if PENDING_PUTS.name in file.rows:
            puts = file.rows[PENDING_PUTS.name].filter(pc.field(IS_BACKED_OUT))
            yield puts.select(IDENTITY).cast(schema)


def has_message_id() -> Column:
    """Return the condition that a put has a message ID."""
    # The comparison settles most IDs, which saves the regular expression.
    return (F.col(c.MESSAGE_ID) >= F.lit(b"!")) | ~F.hex(c.MESSAGE_ID).rlike("^(00|20)*$")


def lacks_message_id(puts: pa.Table) -> Mask:
    mask: Mask = pc.match_substring_regex(puts[c.MESSAGE_ID], _NO_ID).fill_null(True).to_numpy()
    return mask


def source_order(puts: DataFrame) -> list[Column]:
    """Return the sort keys of new puts. Equal times keep the order of their file or table."""
    return [F.col(c.PUT_TIME), F.col(LINE)] if LINE in puts.columns else put_order(puts)


def mark_repeats(
    lake: Lake, puts: DataFrame, period: tuple[int, int], load_id: str, earlier_loads: Sequence[str]
) -> DataFrame | None:
    """Return a DataFrame of puts with `is_repeat` and `copies` added, to flag those already stored.

    The result is None if nothing is stored for their period.

    Args:
        period: the first and last microsecond of the puts that have a message ID.
        earlier_loads: loads of the same source table, whose rows do not count as earlier copies.
    """
    period = (period[0] - SECOND + 1, period[1] + SECOND - 1)
    known = []
    if lake.exists(MESSAGES.name):
        known.append(lake.read_from(MESSAGES.name, {c.PUT_TIME: period[0]}))
    if lake.exists(PENDING_PUTS.name):
        known.append(backed_out_puts(lake, period[0]))
    if not known:
        return None
    stored = reduce(DataFrame.union, (rows.select(*IDENTITY, LOAD_ID) for rows in known))
    in_period = F.col(c.PUT_TIME).between(*(F.timestamp_micros(F.lit(x)) for x in period))
    stored = stored.where(in_period & has_message_id())
    stored = stored.where(~F.col(LOAD_ID).eqNullSafe(load_id))  # A killed attempt wrote those.
    if stored.isEmpty():
        return None
    is_own = F.coalesce(F.col(LOAD_ID).isin([*earlier_loads]), F.lit(False))
    puts = with_aligned_times(puts, stored.where(~is_own) if earlier_loads else stored)
    own = F.count(F.when(is_own, 1)) if earlier_loads else F.lit(0)
    counted = stored.groupBy(*IDENTITY).agg(F.count(F.lit(1)).alias("stored"), own.alias("own"))
    same = Window.partitionBy(*IDENTITY)
    copies = {
        COPIES: F.count(F.lit(1)).over(same),
        "copy": F.row_number().over(same.orderBy(*source_order(puts))),
    }
    joined = puts.withColumns(copies).join(counted, [*IDENTITY], "left")
    before = F.coalesce("own", F.lit(0))
    is_repeat = F.col("copy") + before <= F.coalesce("stored", F.lit(0))
    marks = (is_repeat.alias(IS_REPEAT), (F.col(COPIES) + before).alias(COPIES))
    return checkpoint(joined.select(*puts.columns, *marks), on_disk=True)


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
    schema = pa.schema([(x, lake.declared_schema(table).field(x).type) for x in names])
    if not lake.exists(table):
        return
    start, end = (F.timestamp_micros(F.lit(to_epoch_micros(x))) for x in period)
    rows = lake.read_from(table, {c.PUT_TIME: to_epoch_micros(period[0])})
    if without:
        rows = rows.where(~F.coalesce(LOAD_ID, F.lit("")).isin(*without))
    rows = rows.where(F.col(c.PUT_TIME).between(start, end)).select(*names)
    yield from collect_in_parts(rows, schema)


def _has_message_ids(file: LoadFile) -> bool:
    """Return whether any put in an input file has a message ID."""
    rows = file.rows.get(MESSAGES.name)
    return rows is not None and rows[c.MESSAGE_ID].null_count < rows.num_rows


def _copies_of_repeats(sources: Sequence[pa.Table]) -> list[Longs]:
    """Find the puts in each Arrow table that duplicate those of an earlier table in the list.

    Return an array per table: 0 for a new put, or else how often the put occurs in its own table.
    """
    keys = pa.concat_tables(sources)
    ends = np.cumsum([x.num_rows for x in sources])
    hashes, copies = _hash_all(keys, _hash_puts), scratch_array(keys.num_rows)
    suspects, gatherer = indices_of_duplicates(hashes), Gatherer(keys)
    buckets = hashes[suspects] % max(count_slices(len(suspects)), 1)
    for bucket in np.unique(buckets):
        rows = suspects[buckets == bucket]
        part = gatherer.take(rows)
        codes = {x: pc.index_in(part[x], part[x].unique()).to_numpy() for x in IDENTITY}
        puts = pd.DataFrame({**codes, "source": np.searchsorted(ends, rows, "right")})
        same = puts.groupby([*IDENTITY, "source"], sort=False)["source"]
        is_repeat = puts.assign(copy=same.cumcount()).duplicated([*IDENTITY, "copy"]).to_numpy()
        has_no_id = lacks_message_id(part)
        copies[rows] = np.where(is_repeat & ~has_no_id, same.transform("size"), 0)
    return np.split(copies, ends[:-1])


def suspected_repeats(keys: pa.Table) -> Longs:
    """Return the indices of the puts that may have the same IDENTITY as another."""
    return indices_of_duplicates(_hash_all(keys, _hash_puts))


def _hash_all(keys: pa.Table, hash_part: Callable[[pa.Table], Longs]) -> Longs:
    hashes: Longs = scratch_array(keys.num_rows)
    for start, part in table_slices(keys):
        hashes[start : start + part.num_rows] = hash_part(part)
    return hashes


def _tails(keys: pa.Table) -> Longs:
    """Return the last 8 bytes of each message ID, which MQ counts up."""
    ids = keys[c.MESSAGE_ID].combine_chunks().fill_null(b"")
    tails = pc.binary_slice(pc.binary_join_element_wise(bytes(_TAIL), ids, b""), -_TAIL)
    return np.frombuffer(tails.buffers()[2], np.int64, len(ids))


def _hash_ids(keys: pa.Table) -> Longs:
    # Rows without an ID would otherwise all fall into one bucket.
    numbers = np.where(lacks_message_id(keys), _hash_puts(keys), _tails(keys))
    hashes: Longs = pd.util.hash_array(numbers).view(np.int64)
    return hashes


def _hash_puts(keys: pa.Table) -> Longs:
    times = keys[c.PUT_TIME].cast(pa.int64()).to_numpy()
    hashes: Longs = pd.util.hash_array(times * _STRIDE + _tails(keys)).view(np.int64)
    return hashes
