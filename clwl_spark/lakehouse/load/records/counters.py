"""Derive counts from counter readings, and synthesize puts from counts.

A count is the difference between two consecutive readings. If the counter restarted in between,
only the count since the restart is known, and only if the reading has the time of the restart.

A count says how many messages were put to a queue in an interval, but not when. Synthetic puts
get uniformly random times, like those of many independent applications, and are marked synthetic.

Source: CONTRACT, `counter_readings`.
"""

import hashlib
from collections.abc import Container, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from datetime import datetime
from itertools import pairwise
from operator import itemgetter
from typing import Any, Final

import numpy as np
import pyarrow as pa
from numpy.typing import NDArray

from clwl_spark.lakehouse.load.records.trace_puts import as_messages
from clwl_spark.lakehouse.load.tabular.series import MESSAGE_ID_BYTES
from clwl_spark.lakehouse.store.lake import Lake
from clwl_spark.mq.traffic.records import ACCOUNTING, MAX_COUNT
from clwl_spark.rows import Row, group_by, pick
from clwl_spark.tables import COUNTER_READINGS, OBSERVED_COUNTS, loading
from clwl_spark.tables import columns as c
from clwl_spark.tables.timestamps import to_epoch_micros

FROM: Final = "from_time"
TO: Final = "to_time"
COUNT: Final = "messages"
_ACCOUNTING_SUFFIX: Final = f" ({ACCOUNTING})"
_OBJECT: Final = (c.QMGR, c.OBJECT_TYPE, c.OBJECT_NAME, c.REMOTE_QMGR)
_COUNTER: Final = (*_OBJECT, loading.COUNTER)
_count_key = itemgetter(*OBSERVED_COUNTS.keys)
_counter_key = itemgetter(*_COUNTER)
_reading_key = itemgetter(*_COUNTER, loading.AT)


@dataclass(frozen=True, slots=True)
class ReadingCounts:
    """The counts that new counter readings produce.

    Attributes:
        rows: with the columns of `observed_counts`.
        read_once: counters with one reading and no start time, which give no count.
        restarted: pairs of readings between which a counter restarted.
        split: stored counts to delete, because a new reading divides their interval.
    """

    rows: pa.Table
    read_once: int = 0
    restarted: int = 0
    split: tuple[Row, ...] = ()


def sum_accounting_counts(rows: pa.Table) -> pa.Table:
    """Add up the message counts of MQ accounting records with the same object and interval.

    Accounting counts each connection or task separately. Repeated statistics are the same count,
    so they are not added.

    Grain: one row per input row, or per key for accounting.
    """
    by_key: dict[tuple[Any, ...], dict[str, Any]] = {}
    for position, row in enumerate(rows.to_pylist()):
        # With its position as the key, any other row stays by itself.
        key = _count_key(row) if _is_accounting(row) else (position,)
        total = by_key.setdefault(key, {**row, COUNT: 0})
        total[COUNT] = min(total[COUNT] + (row[COUNT] or 0), MAX_COUNT)
    if len(by_key) == rows.num_rows:
        return rows
    return pa.Table.from_pylist([*by_key.values()], rows.schema)


def resolve_duplicate_counts(lake: Lake, rows: pa.Table, grown: Container[str]) -> pa.Table:
    """Keep one message count for each object and interval, given the new and stored counts.

    Statistics and counters cover all puts, so they win over accounting, whichever came first. Among
    counts of one kind, the last wins. `grown` names the files of which only the appended part was
    read; their accounting is added to what the same file supplied before.

    Grain: one row per key.
    """
    new_counts = rows.to_pylist()
    # The stored counts are needed only for new accounting, because any other new count wins.
    qmgrs = sorted({count[c.QMGR] for count in new_counts if _is_accounting(count)})
    stored_counts = lake.in_memory(OBSERVED_COUNTS.name, c.QMGR, qmgrs).to_pylist() if qmgrs else []
    stored_by_key = {_count_key(count): count for count in stored_counts}
    by_key: dict[tuple[Any, ...], dict[str, Any]] = {}
    for row in new_counts:
        key = _count_key(row)
        if key in by_key:
            by_key[key] = _choose_count(by_key[key], row)
        else:
            by_key[key] = _choose_count(stored_by_key.get(key), row, grown)
    return pa.Table.from_pylist([*by_key.values()], rows.schema)


def _choose_count(
    earlier: dict[str, Any] | None, later: dict[str, Any], grown: Container[str] = ()
) -> dict[str, Any]:
    """Return the count to keep, of two for the same object and interval.

    Statistics beat accounting, and otherwise the later one wins. But if both are accounting from
    one file in `grown`, their sum is returned, because `later` covers only the records that were
    appended to that file.
    """
    if earlier is None or not _is_accounting(later):
        return later
    if not _is_accounting(earlier):
        return earlier
    if _source_file(later) == _source_file(earlier) and _source_file(later) in grown:
        return {**later, COUNT: min((earlier[COUNT] or 0) + later[COUNT], MAX_COUNT)}
    return later


def _is_accounting(row: Row) -> bool:
    return str(row[c.SOURCE]).endswith(_ACCOUNTING_SUFFIX)


def _source_file(count: Row) -> str:
    source = str(count[c.SOURCE]).removesuffix(_ACCOUNTING_SUFFIX)
    file, _, _line = source.rpartition(":")
    return file


def counts_from_readings(lake: Lake, fresh: pa.Table) -> ReadingCounts:
    """Derive message counts per interval from new readings of MQ counters and the stored ones.

    `fresh` has the new readings, which are not stored yet.

    Grain: one row per object and interval between two consecutive readings, at least one new.
    """
    new = _by_reading_key(fresh)
    qmgrs = sorted({reading[c.QMGR] for reading in new.values()})
    stored = _by_reading_key(lake.in_memory(COUNTER_READINGS.name, c.QMGR, qmgrs)) if qmgrs else {}
    readings = stored | new

    touched: set[tuple[Any, ...]] = set()
    read_once = 0
    restarts = 0
    for history in _group_by_counter(readings):
        counts, restarts_of_counter = _differences(history, new)
        touched.update(map(_count_key, counts))
        restarts += restarts_of_counter
        if len(history) == 1 and _reading_key(history[0]) in new and not counts:
            read_once += 1

    # Several counters can add up to one count, and a written count replaces the stored one. So
    # derive all counts from all readings, and write those that are affected or have changed.
    old_counts = _derive_all_counts(stored)
    new_counts = _derive_all_counts(readings)
    rows = [
        count for key, count in new_counts.items() if key in touched or old_counts.get(key) != count
    ]
    # A count that no longer results had its interval divided by a new reading.
    split = tuple(count for key, count in old_counts.items() if key not in new_counts)
    table = pa.Table.from_pylist(rows, OBSERVED_COUNTS.arrow(OBSERVED_COUNTS.names))
    return ReadingCounts(table, read_once, restarts, split)


def _by_reading_key(readings: pa.Table) -> dict[tuple[Any, ...], Row]:
    return {_reading_key(reading): reading for reading in readings.to_pylist()}


def _group_by_counter(readings: Mapping[Any, Row]) -> list[list[Row]]:
    in_order = sorted(readings.values(), key=_reading_key)
    return list(group_by(in_order, _counter_key).values())


def _derive_all_counts(readings: Mapping[Any, Row]) -> dict[tuple[Any, ...], dict[str, Any]]:
    totals: dict[tuple[Any, ...], Row] = {}
    for history in _group_by_counter(readings):
        # With `readings` as the second argument, every pair of readings is used.
        counts, _ = _differences(history, readings)
        for count in counts:
            # Several counters can give a count for one object and interval.
            total = totals.setdefault(_count_key(count), count | {COUNT: 0})
            total[COUNT] = min(total[COUNT] + count[COUNT], MAX_COUNT)
    return totals


def _differences(history: list[Row], fresh: Container[Any]) -> tuple[list[Row], int]:
    """Derive message counts by subtracting one counter's consecutive readings.

    The result also has the number of restarts. `history` has the readings in time order, and
    `fresh` the keys of the new ones. A pair is used only if one of its readings is new.
    """
    counts: list[Row] = []
    first = history[0]
    # The first reading gives a count by itself, if it is known when the counter started from 0.
    if first[loading.BEGAN] and _reading_key(first) in fresh:
        counts += _count_since_start(first)

    restarts = 0
    for before, after in pairwise(history):
        if _reading_key(before) not in fresh and _reading_key(after) not in fresh:
            continue
        if after[loading.SINCE_LAST] or _is_same_run(before, after):
            counts += _count_between(before, after)
        else:
            restarts += 1
            # If the restart were earlier than the reading before, the counts would overlap.
            if after[loading.BEGAN] and after[loading.BEGAN] >= before[loading.AT]:
                counts += _count_since_start(after)
    return counts, restarts


def _count_between(before: Row, after: Row) -> Iterator[Row]:
    messages = after[loading.VALUE]
    # With SINCE_LAST, the reading is already a count since the previous one.
    if not after[loading.SINCE_LAST]:
        messages -= before[loading.VALUE]
    source = f"{before[c.SOURCE]} to {after[c.SOURCE]}"
    return _count_row(after, before[loading.AT], messages, source)


def _count_since_start(reading: Row) -> Iterator[Row]:
    return _count_row(reading, reading[loading.BEGAN], reading[loading.VALUE], reading[c.SOURCE])


def _is_same_run(before: Row, after: Row) -> bool:
    has_same_start = before[loading.BEGAN] == after[loading.BEGAN]
    return bool(has_same_start and before[loading.VALUE] <= after[loading.VALUE])


def _count_row(
    reading: Row, begin: datetime, messages: int, source: str
) -> Iterator[dict[str, Any]]:
    """Yield a row that counts an MQ object's messages from `begin` until a counter was read.

    Nothing is yielded if that interval is empty.
    """
    if begin < reading[loading.AT]:
        yield {
            **pick(reading, _OBJECT),
            FROM: begin,
            TO: reading[loading.AT],
            COUNT: messages,
            c.SOURCE: source,
        }


_SYSTEM_PREFIX: Final = "SYSTEM."
"""These queues belong to the queue manager, such as its transmission queues."""
_NO_NUMBERS: Final = np.empty(0, np.int64)


def counts_application_puts(count: Mapping[str, Any]) -> bool:
    """Return whether a message count is nonzero, has a duration, and is for a non-SYSTEM queue.

    Only such a count stands for puts by applications, which can be synthesized.
    """
    return bool(
        count[c.OBJECT_TYPE] == "QUEUE"
        and not count[c.OBJECT_NAME].startswith(_SYSTEM_PREFIX)
        and count[COUNT]
        and count[FROM] < count[TO]
    )


def count_hash(count: Mapping[str, Any]) -> str:
    """Hash a message count's queue and interval, so that its puts are synthesized only once."""
    parts = (
        count[c.QMGR],
        count[c.OBJECT_NAME],
        to_epoch_micros(count[FROM]),
        to_epoch_micros(count[TO]),
    )
    return hashlib.sha256(repr(("synthetic", *parts)).encode()).hexdigest()


def synthesize_puts(counts: Iterable[Mapping[str, Any]], seed: int) -> pa.Table:
    """Generate synthetic puts for message counts from MQ statistics, at random times in each.

    Grain: one row per message, `put_seq` null, in put order within a count.
    """
    count_rows = list(counts)
    hashes = [bytes.fromhex(count_hash(count)) for count in count_rows]
    put_times = [
        _draw_put_times(count, digest, seed)
        for count, digest in zip(count_rows, hashes, strict=True)
    ]
    sizes = list(map(len, put_times))
    count_of_put = pa.array(np.repeat(np.arange(len(count_rows)), sizes))
    put_count = len(count_of_put)

    # This gives each put the value that its count has in a column.
    def repeated(column: str) -> pa.Array:
        return pa.array([count[column] for count in count_rows], pa.string()).take(count_of_put)

    all_times = np.concatenate([_NO_NUMBERS, *put_times])
    columns: dict[str, pa.Array] = {
        c.QMGR: repeated(c.QMGR),
        c.MESSAGE_ID: _synthetic_message_ids(hashes, sizes),
        c.PUT_TIME: pa.array(all_times).cast(pa.timestamp("us", "UTC")),
        c.OBJECT_TYPE: repeated(c.OBJECT_TYPE),
        c.OBJECT_NAME: repeated(c.OBJECT_NAME),
        c.SYNTHETIC: pa.repeat(pa.scalar(value=True), put_count),
    }
    return as_messages(pa.table(columns))


def _draw_put_times(count: Mapping[str, Any], digest: bytes, seed: int) -> NDArray[np.int64]:
    """Draw sorted random times, in epoch microseconds, for the puts counted in an interval.

    `digest` is the count's hash. With it in the seed, a count's times do not depend on which other
    counts are loaded.
    """
    random = np.random.default_rng([seed, int.from_bytes(digest[:8])])
    begin = to_epoch_micros(count[FROM])
    end = to_epoch_micros(count[TO])
    return np.sort(random.integers(begin, end, size=int(count[COUNT]), dtype=np.int64))


def _synthetic_message_ids(hashes: Sequence[bytes], sizes: Sequence[int]) -> pa.Array:
    """Build 24-byte IDs for synthetic puts, from a hash per interval and each put's position."""
    position_size = 8
    prefix_size = MESSAGE_ID_BYTES - position_size
    prefix_bytes = b"".join(digest[:prefix_size] for digest in hashes)
    prefixes = np.frombuffer(prefix_bytes, np.uint8).reshape(-1, prefix_size)
    positions = np.concatenate([_NO_NUMBERS, *map(np.arange, sizes)]).astype(">u8")  # Big-endian.

    # One row of bytes for each put.
    id_bytes = np.empty((len(positions), MESSAGE_ID_BYTES), np.uint8)
    id_bytes[:, :prefix_size] = np.repeat(prefixes, sizes, axis=0)
    id_bytes[:, prefix_size:] = positions.view(np.uint8).reshape(-1, position_size)

    buffers = [None, pa.py_buffer(id_bytes.tobytes())]  # No ID is null, so there is no bitmap.
    return pa.FixedSizeBinaryArray.from_buffers(
        pa.binary(MESSAGE_ID_BYTES), len(positions), buffers
    )
