"""Link the puts of a load with each other, and with those in the lake.

Every put of a receiving channel becomes a row of `sightings`. It stays a message only if no earlier
put of its message is known. The puts are matched in buckets of message IDs, to bound the memory.

A put is a sighting if it has an `inbound_channel`. MAX_SKEW is how much two clocks may differ, and
MAX_TRANSIT how long a message may take between two recorded puts. `since` is always a midnight, in
microseconds: the sightings from then on are linked again, and earlier ones keep their links.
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

from clwl_spark.lakehouse.backlogs.corrections.model import MAX_SKEW, MAX_TRANSIT
from clwl_spark.lakehouse.backlogs.corrections.records import dead_letter_queues
from clwl_spark.lakehouse.load.linking.matching import EVIDENCE, LINK, RESULT, link_puts, own_hops
from clwl_spark.lakehouse.load.linking.stored import (
    Corrections,
    read_stored,
    rows_since,
    stands_for_message,
)
from clwl_spark.lakehouse.load.model import LoadFile, interrupted_loads
from clwl_spark.lakehouse.load.spool import (
    Gatherer,
    TableSpool,
    count_slices,
    index_slices,
    scratch_array,
    spool_tables,
    table_ends,
    table_slices,
    with_columns,
)
from clwl_spark.lakehouse.load.tabular.series import MESSAGE_ID_BYTES
from clwl_spark.lakehouse.store.lake import Lake
from clwl_spark.lakehouse.store.time_ranges import TimeRanges
from clwl_spark.spark.frames import frame_from_arrow
from clwl_spark.tables import MESSAGES, SIGHTINGS
from clwl_spark.tables import columns as c
from clwl_spark.tables.loading import AMBIGUOUS, LOAD_ID, ORIGIN_QMGR, POSITION
from clwl_spark.tables.timestamps import DAY, LAST, to_epoch_micros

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
    """Link the channels' puts in some files, and move them to each file's `sightings`.

    Return the counts to report, and the corrections that stored rows need, if any. Nothing is
    written.
    """
    # The rows that a killed attempt at these files has stored must not take part.
    interrupted = interrupted_loads(files)
    files = [file for file in files if file.counts.get(MESSAGES.name)]
    if not files:
        return LinkCounts(), None

    columns = [c.PUT_TIME, c.MESSAGE_ID, c.INBOUND_CHANNEL]
    new_puts = pa.concat_tables(file.rows[MESSAGES.name].select(columns) for file in files)
    first_put = to_epoch_micros(pc.min(new_puts[c.PUT_TIME]).as_py())
    since = _first_affected_day(first_put)
    stored = read_stored(lake, _ids_to_link(lake, new_puts, since), since, interrupted)
    if _has_sightings(new_puts) or stored.sightings.num_rows:
        tables = [file.rows[MESSAGES.name] for file in files]
        # The results come in this order: two for the stored puts, and then one for each file.
        results = _link([stored.sightings, stored.origins, *tables], since)
        corrections = Corrections.of(
            lake, stored, of_sightings=next(results), of_origins=next(results)
        )
        counts = LinkCounts(
            merged=corrections.removed.num_rows,
            ambiguous=pc.sum(corrections.sightings[AMBIGUOUS]).as_py() or 0,
        )
        dead_letters = dead_letter_queues(lake)
        for file, links in zip(files, results, strict=True):
            _separate_sightings(file, links, counts, dead_letters)
        return counts, corrections

    # Without sightings there is nothing to link, and each put's recorded route is just its own hop.
    for file in files:
        if not file.fields:  # It has MQ's records, and is not a user's table.
            puts = file.rows[MESSAGES.name]
            schema = MESSAGES.arrow([c.RECORDED_ROUTE])
            routes = (pa.table([own_hops(batch)], schema=schema) for batch in puts.to_batches())
            file.rows[MESSAGES.name] = with_columns(puts, spool_tables(schema, routes))
    return LinkCounts(), None


def _has_sightings(puts: pa.Table) -> bool:
    return bool(puts[c.INBOUND_CHANNEL].null_count < puts.num_rows)


def _ids_to_link(lake: Lake, new_puts: pa.Table, since: int) -> DataFrame | None:
    """Return the message IDs whose stored puts must be read to link the new puts.

    Only a message with a sighting needs linking. So these are the IDs of the new sightings, and of
    the new puts that share an ID with a stored sighting. The result is None if nothing needs
    reading.
    """
    stored_ids = _sighted_ids(lake, since)
    # Without stored sightings, the lake matters only if a new sighting can follow a stored message.
    if stored_ids is None and not (_has_sightings(new_puts) and lake.exists(MESSAGES.name)):
        return None
    puts = frame_from_arrow(lake.spark, new_puts.drop_columns(c.PUT_TIME))
    ids = puts.dropna().select(c.MESSAGE_ID)  # Only a sighting has an inbound channel.
    if stored_ids is None:
        return ids
    # Add the IDs of the stored sightings that any new put shares.
    return ids.union(stored_ids.join(puts, c.MESSAGE_ID, "left_semi"))


def link_loads(lake: Lake, load_ids: Sequence[str], *, are_leaving: bool = False) -> None:
    """Correct the links for loads that have been written, or are about to be removed.

    With `are_leaving`, the stored puts are linked as if those loads were gone already.
    """
    # Every link belongs to a sighting, so without any there is nothing to correct.
    if not lake.exists(SIGHTINGS.name):
        return

    def loaded_puts(table: str) -> DataFrame:
        rows = lake.read_or_empty(table, LOAD_ID, load_ids)
        return rows.select(c.MESSAGE_ID, c.PUT_TIME).dropna()

    puts = loaded_puts(MESSAGES.name).union(loaded_puts(SIGHTINGS.name))
    ((first_put,),) = puts.agg(F.min(F.unix_micros(c.PUT_TIME))).collect()
    if first_put is None:
        return
    since = _first_affected_day(first_put)
    sighted_ids = _sighted_ids(lake, since)
    if sighted_ids is not None:
        ids = sighted_ids.join(puts, c.MESSAGE_ID, "left_semi")
        _link_again(lake, ids, since, without=load_ids if are_leaving else ())


def link_period(lake: Lake, times: TimeRanges) -> None:
    """Correct the links after the messages of some put times were replaced."""
    since = _first_affected_day(times.start)
    if not lake.exists(SIGHTINGS.name):
        return
    # A later sighting is too far from the period to be a hop of one of its messages.
    latest = F.timestamp_micros(F.lit(min(times.end + MAX_TRANSIT + MAX_SKEW, LAST)))
    sightings = rows_since(lake, SIGHTINGS, since - MAX_SKEW).where(F.col(c.PUT_TIME) <= latest)
    if not sightings.isEmpty():
        _link_again(lake, sightings.select(c.MESSAGE_ID), since, without=())


def _link_again(lake: Lake, ids: DataFrame, since: int, without: Sequence[str]) -> None:
    """Link the stored puts with these message `ids` again, and write the links that change."""
    stored = read_stored(lake, ids, since, without)
    results = _link([stored.sightings, stored.origins], since)
    Corrections.of(lake, stored, *results).write(lake)


def _first_affected_day(put_time: int) -> int:
    """Return the midnight from which a put at this time can change any links.

    Both times are in microseconds. Clocks can differ, so that may be the day before the put.
    """
    return (put_time - MAX_SKEW) // DAY * DAY


def _sighted_ids(lake: Lake, since: int) -> DataFrame | None:
    """Return the message IDs of the stored sightings from a day on; None if there are none."""
    if not lake.exists(SIGHTINGS.name):
        return None
    ids = rows_since(lake, SIGHTINGS, since - MAX_SKEW).select(c.MESSAGE_ID)
    return None if ids.isEmpty() else ids


def _link(tables: Sequence[pa.Table], since: int) -> Iterator[pa.Table]:
    """Link the puts of all tables together, and yield the results of each table.

    A result has a row for each put of its table, with the put's link and its recorded route.
    """
    inputs = [_input(batch) for table in tables for batch in table.to_batches()]
    puts = pa.concat_tables([_INPUT.empty_table(), *inputs])
    results, result_of_put = _link_by_bucket(puts, since)

    for result_rows in np.split(result_of_put, table_ends(tables)[:-1]):
        slices = index_slices(len(result_rows))
        yield spool_tables(RESULT, (results.take(result_rows[some]) for some in slices))


def _link_by_bucket(puts: pa.Table, since: int) -> tuple[Gatherer, np.ndarray]:
    """Link the puts of one bucket at a time, since only those with one message ID can be linked.

    Return the results in the order of the buckets, and the row that each put has among them.
    """
    bucket_count = count_slices(puts.num_rows)
    # All puts with one message ID get the same bucket.
    bucket_of_put = scratch_array(puts.num_rows, np.int32)
    for start, part in table_slices(puts.select([c.MESSAGE_ID])):
        hashes = _hash_ids(part[c.MESSAGE_ID].combine_chunks())
        bucket_of_put[start : start + len(part)] = hashes % bucket_count
    result_of_put = scratch_array(puts.num_rows)
    source = Gatherer(puts)
    spool = TableSpool(RESULT)
    for bucket in range(bucket_count):
        rows = np.flatnonzero(bucket_of_put == bucket)
        if len(rows):
            result_of_put[rows] = spool.rows + np.arange(len(rows))
            spool.write(link_puts(source.take(rows), since))
    return Gatherer(spool.table()), result_of_put


def _input(puts: pa.RecordBatch) -> pa.Table:
    """Return a batch of puts with the columns that `link_puts` needs.

    The columns that the batch lacks are null. They share one buffer of zeros, to save memory.
    """
    zeros = pa.py_buffer(np.zeros(len(puts) + 1, np.int64))
    present = puts.column_names
    columns = []
    for field in _INPUT:
        if field.name in present:
            columns.append(puts[field.name])
        else:  # With zeros as its validity bitmap, a column is all null.
            buffers = [zeros] * field.type.num_buffers
            columns.append(pa.Array.from_buffers(field.type, len(puts), buffers))
    return pa.table(columns, schema=_INPUT)


def _hash_ids(ids: pa.Array) -> np.ndarray:
    """Hash message IDs, to divide the puts into buckets.

    A put without an ID gets its position instead, so that those puts are spread evenly.
    """
    # With the same length for all IDs, their bytes can be read as a matrix of 64-bit words.
    padded = pc.binary_join_element_wise(ids.fill_null(b""), bytes(MESSAGE_ID_BYTES), b"")
    _validity, _offsets, data = pc.binary_slice(padded, 0, MESSAGE_ID_BYTES).buffers()
    words = np.frombuffer(data, np.int64, len(ids) * MESSAGE_ID_BYTES // 8)
    hashes = pd.util.hash_array(words).reshape(len(ids), -1).sum(axis=1)
    return np.where(ids.is_valid(), hashes, np.arange(len(ids), dtype=np.uint64))


def _separate_sightings(
    file: LoadFile, links: pa.Table, counts: LinkCounts, dead_letters: Sequence[str]
) -> None:
    """Divide a file's puts into messages and sightings, and add them to `counts`."""
    puts = file.rows[MESSAGES.name]
    messages = TableSpool(puts.schema)
    sightings = TableSpool(SIGHTINGS.arrow(SIGHTINGS.names))
    is_message = puts[c.INBOUND_CHANNEL].is_null().to_numpy()
    for start, part in table_slices(puts):
        positions = slice(start, start + len(part))
        part_links = links.slice(start, len(part))
        is_sighting = ~is_message[positions]
        sighted = with_columns(part, part_links.select(LINK)).filter(is_sighting)

        # A sighting without an earlier put stays a message too.
        is_first_record = stands_for_message(sighted, dead_letters)
        is_message[start + np.flatnonzero(is_sighting)] = is_first_record
        # A sighting is linked if it has an origin.
        counts.linked += len(sighted) - sighted[ORIGIN_QMGR].null_count
        counts.unlinked += int(is_first_record.sum())
        counts.without_id += sighted[c.MESSAGE_ID].filter(is_first_record).null_count
        counts.ambiguous += pc.sum(sighted[AMBIGUOUS]).as_py() or 0

        # POSITION numbers the file's sightings, so that equal ones can be told apart later.
        sighted = with_columns(sighted, {POSITION: sightings.rows + np.arange(len(sighted))})
        sightings.write(sighted.select(SIGHTINGS.names))
        route = pc.coalesce(part_links[c.RECORDED_ROUTE], part[c.RECORDED_ROUTE])
        messages.write(with_columns(part, {c.RECORDED_ROUTE: route}).filter(is_message[positions]))
    file.rows |= {MESSAGES.name: messages.table(), SIGHTINGS.name: sightings.table()}
    # The file's other references to its messages must follow their new positions.
    file.keep_messages(is_message)
