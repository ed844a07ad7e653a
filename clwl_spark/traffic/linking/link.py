"""Link the puts of a load with each other, and with those in the lake.

Every put of a receiving channel becomes a row of `sightings`. It stays a message only if no earlier
put of its message is known. The puts are matched in buckets of message IDs, to bound the memory.
"""

from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from typing import Final

import numpy as np
import pandas as pd
import pyarrow as pa
import pyarrow.compute as pc
from pyspark.sql import DataFrame
from pyspark.sql import functions as F

from clwl_spark.pipeline.backlogs.corrections.model import MAX_SKEW, MAX_TRANSIT
from clwl_spark.pipeline.backlogs.corrections.records import dead_letter_queues
from clwl_spark.spark.frames import frame_from_arrow
from clwl_spark.store.lake import Lake
from clwl_spark.store.time_ranges import TimeRanges
from clwl_spark.tables import MESSAGES, SIGHTINGS
from clwl_spark.tables import columns as c
from clwl_spark.tables import loading as t
from clwl_spark.tables.timestamps import DAY, LAST, to_epoch_micros
from clwl_spark.traffic.linking.matching import (
    EVIDENCE,
    LINK,
    RESULT,
    link_puts,
    own_hops,
)
from clwl_spark.traffic.linking.stored import (
    Corrections,
    read_stored,
    rows_since,
    stands_for_message,
)
from clwl_spark.traffic.model import LoadFile, interrupted_loads
from clwl_spark.traffic.spool import (
    Gatherer,
    TableSpool,
    count_slices,
    index_slices,
    scratch_array,
    spool_tables,
    table_slices,
    with_columns,
)
from clwl_spark.traffic.tabular.series import MESSAGE_ID_BYTES

_INPUT: Final = pa.schema([*EVIDENCE, *SIGHTINGS.arrow(LINK)])


@dataclass(slots=True)
class LinkCounts:
    """What became of the channels' puts in a load.

    Attributes:
        linked: they are later hops of known messages.
        unlinked: they count as messages, because no earlier put is known.
        without_id: the unlinked ones that have no message ID.
        ambiguous: the records also allow another link. Relinked stored puts count too.
        merged: stored messages that turned out to be later hops, and were removed.
    """

    linked: int = 0
    unlinked: int = 0
    without_id: int = 0
    ambiguous: int = 0
    merged: int = 0


def link_files(lake: Lake, files: Sequence[LoadFile]) -> tuple[LinkCounts, Corrections | None]:
    """Move the channels' puts of each file to its `sightings`. Nothing is written."""
    counts, without = LinkCounts(), interrupted_loads(files)
    if not (files := [x for x in files if x.counts.get(MESSAGES.name)]):
        return counts, None
    tables = [x.rows[MESSAGES.name] for x in files]
    new = pa.concat_tables(x.select([c.PUT_TIME, c.MESSAGE_ID, c.INBOUND_CHANNEL]) for x in tables)
    since = _first_affected_day(to_epoch_micros(pc.min(new[c.PUT_TIME]).as_py()))
    has_sightings = new[c.INBOUND_CHANNEL].null_count < new.num_rows
    ids = None
    if (seen := _sighted_ids(lake, since)) is not None or (
        has_sightings and lake.exists(MESSAGES.name)
    ):
        rows = frame_from_arrow(lake.spark, new.drop_columns(c.PUT_TIME))
        ids = rows.dropna().select(c.MESSAGE_ID)
        if seen is not None:
            ids = ids.union(seen.join(rows, c.MESSAGE_ID, "left_semi"))
    stored = read_stored(lake, ids, since, without)
    if not (has_sightings or stored.sightings.num_rows):
        for file in (x for x in files if not x.fields):
            _add_own_hops(file)
        return counts, None
    results = _link([stored.sightings, stored.origins, *tables], since)
    corrections = Corrections.of(lake, stored, next(results), next(results))
    counts.merged = corrections.removed.num_rows
    counts.ambiguous = pc.sum(corrections.sightings[t.AMBIGUOUS]).as_py() or 0
    dead_letters = dead_letter_queues(lake)
    for file, links in zip(files, results, strict=True):
        _separate_sightings(file, links, counts, dead_letters)
    return counts, corrections


def link_loads(lake: Lake, load_ids: Sequence[str], *, are_leaving: bool = False) -> None:
    """Correct the links for loads that have been written, or are about to be removed."""
    if not lake.exists(SIGHTINGS.name):
        return
    messages, sightings = (
        lake.read_or_empty(x.name, t.LOAD_ID, load_ids).select(c.MESSAGE_ID, c.PUT_TIME).dropna()
        for x in (MESSAGES, SIGHTINGS)
    )
    puts = messages.union(sightings)
    ((first,),) = puts.agg(F.min(F.unix_micros(c.PUT_TIME))).collect()
    if first is None or (seen := _sighted_ids(lake, since := _first_affected_day(first))) is None:
        return
    ids = seen.join(puts, c.MESSAGE_ID, "left_semi")
    stored = read_stored(lake, ids, since, load_ids if are_leaving else ())
    Corrections.of(lake, stored, *_link([stored.sightings, stored.origins], since)).write(lake)


def link_period(lake: Lake, times: TimeRanges) -> None:
    """Correct the links after the messages of some put times were replaced."""
    since = _first_affected_day(times.start)
    if not lake.exists(SIGHTINGS.name):
        return
    latest = F.timestamp_micros(F.lit(min(times.end + MAX_TRANSIT + MAX_SKEW, LAST)))
    sightings = rows_since(lake, SIGHTINGS, since - MAX_SKEW).where(F.col(c.PUT_TIME) <= latest)
    if not sightings.isEmpty():
        stored = read_stored(lake, sightings.select(c.MESSAGE_ID), since, ())
        Corrections.of(lake, stored, *_link([stored.sightings, stored.origins], since)).write(lake)


def _first_affected_day(put_time: int) -> int:
    return (put_time - MAX_SKEW) // DAY * DAY


def _sighted_ids(lake: Lake, since: int) -> DataFrame | None:
    """Return the message IDs of the stored sightings from a day on; None if there are none."""
    if not lake.exists(SIGHTINGS.name):
        return None
    ids = rows_since(lake, SIGHTINGS, since - MAX_SKEW).select(c.MESSAGE_ID)
    return None if ids.isEmpty() else ids


def _link(tables: Sequence[pa.Table], since: int) -> Iterator[pa.Table]:
    """Link the puts of all tables together, and yield the results of each table."""
    puts = pa.concat_tables(
        [_INPUT.empty_table(), *(_input(y) for x in tables for y in x.to_batches())]
    )
    buckets = count_slices(puts.num_rows)
    bucket, position = scratch_array(puts.num_rows, np.int32), scratch_array(puts.num_rows)
    for start, part in table_slices(puts.select([c.MESSAGE_ID])):
        bucket[start : start + len(part)] = _hash_ids(part[0].combine_chunks()) % buckets
    source, spool = Gatherer(puts), TableSpool(RESULT)
    for number in range(buckets):
        if len(rows := np.flatnonzero(bucket == number)):
            position[rows] = spool.rows + np.arange(len(rows))
            spool.write(link_puts(source.take(rows), since))
    results = Gatherer(spool.table())
    for own in np.split(position, np.cumsum([x.num_rows for x in tables])[:-1]):
        yield spool_tables(RESULT, (results.take(own[x]) for x in index_slices(len(own))))


def _input(puts: pa.RecordBatch) -> pa.Table:
    """Select the columns for `link_puts`. Missing ones share a buffer of zeros."""
    zeros, names = pa.py_buffer(np.zeros(len(puts) + 1, np.int64)), puts.column_names
    columns = [
        puts[x.name]
        if x.name in names
        else pa.Array.from_buffers(x.type, len(puts), [zeros] * x.type.num_buffers)
        for x in _INPUT
    ]
    return pa.table(columns, schema=_INPUT)


def _hash_ids(ids: pa.Array) -> np.ndarray:
    """Hash message IDs. Missing ones are spread evenly."""
    padded = pc.binary_join_element_wise(ids.fill_null(b""), bytes(MESSAGE_ID_BYTES), b"")
    data = pc.binary_slice(padded, 0, MESSAGE_ID_BYTES).buffers()[2]
    words = np.frombuffer(data, np.int64, len(ids) * MESSAGE_ID_BYTES // 8)
    hashes = pd.util.hash_array(words).reshape(len(ids), -1).sum(axis=1)
    return np.where(ids.is_valid(), hashes, np.arange(len(ids), dtype=np.uint64))


def _add_own_hops(file: LoadFile) -> None:
    """Fill in `recorded_route` for messages that have no sightings."""
    puts, schema = file.rows[MESSAGES.name], MESSAGES.arrow([c.RECORDED_ROUTE])
    parts = (pa.table([own_hops(x)], schema=schema) for x in puts.to_batches())
    file.rows[MESSAGES.name] = with_columns(puts, spool_tables(schema, parts))


def _separate_sightings(
    file: LoadFile, links: pa.Table, counts: LinkCounts, dead_letters: Sequence[str]
) -> None:
    """Divide a file's puts into messages and sightings, and add them to `counts`."""
    puts = file.rows[MESSAGES.name]
    messages, sightings = TableSpool(puts.schema), TableSpool(SIGHTINGS.arrow(SIGHTINGS.names))
    is_message = puts[c.INBOUND_CHANNEL].is_null().to_numpy()
    for start, part in table_slices(puts):
        found, keeps = links.slice(start, len(part)), is_message[start : start + len(part)]
        seen = with_columns(part, found.select(LINK)).filter(~keeps)
        keeps[~keeps] = is_first = stands_for_message(seen, dead_letters)
        counts.linked += len(seen) - seen[t.ORIGIN_QMGR].null_count
        counts.unlinked += int(is_first.sum())
        counts.without_id += seen[c.MESSAGE_ID].filter(is_first).null_count
        counts.ambiguous += pc.sum(seen[t.AMBIGUOUS]).as_py() or 0
        seen = with_columns(seen, {t.POSITION: sightings.rows + np.arange(len(seen))})
        sightings.write(seen.select(SIGHTINGS.names))
        route = pc.coalesce(found[c.RECORDED_ROUTE], part[c.RECORDED_ROUTE])
        messages.write(with_columns(part, {c.RECORDED_ROUTE: route}).filter(keeps))
    file.rows |= {MESSAGES.name: messages.table(), SIGHTINGS.name: sightings.table()}
    file.keep_messages(is_message)
