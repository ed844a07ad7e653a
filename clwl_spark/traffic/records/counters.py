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
from itertools import groupby, pairwise
from typing import Any, Final

import numpy as np
import pyarrow as pa
from numpy.typing import NDArray

from clwl_spark.mq.traffic.records import ACCOUNTING, MAX_COUNT
from clwl_spark.rows import Row
from clwl_spark.store.lake import Lake
from clwl_spark.tables import COUNTER_READINGS, MESSAGES, OBSERVED_COUNTS
from clwl_spark.tables import columns as c
from clwl_spark.tables import loading as t
from clwl_spark.tables.timestamps import to_epoch_micros
from clwl_spark.traffic.tabular.series import MESSAGE_ID_BYTES

FROM: Final = "from_time"
TO: Final = "to_time"
COUNT: Final = "messages"
_ACCOUNTING_SUFFIX: Final = f" ({ACCOUNTING})"
_OBJECT: Final = (c.QMGR, c.OBJECT_TYPE, c.OBJECT_NAME, c.REMOTE_QMGR)
_COUNTER: Final = (*_OBJECT, t.COUNTER)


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
    for at, row in enumerate(rows.to_pylist()):
        key = _count_key(row) if _is_accounting(row) else (at,)
        before = by_key.setdefault(key, {**row, COUNT: 0})
        before[COUNT] = min(before[COUNT] + (row[COUNT] or 0), MAX_COUNT)
    if len(by_key) == rows.num_rows:
        return rows
    return pa.Table.from_pylist([*by_key.values()], rows.schema)


def resolve_duplicate_counts(lake: Lake, rows: pa.Table, grown: Container[str]) -> pa.Table:
    """Keep one message count per MQ object and interval, among new and already stored counts.

    Statistics and counters cover all puts, so they win over accounting, whichever came first. Among
    counts of one kind the last wins. For the files in `grown`, of which only the appended part was
    read, accounting is added to what the file gave before.

    Grain: one row per key.
    """
    new = rows.to_pylist()
    qmgrs = sorted({x[c.QMGR] for x in new if _is_accounting(x)})
    old = lake.in_memory(OBSERVED_COUNTS.name, c.QMGR, qmgrs).to_pylist() if qmgrs else []
    existing = {_count_key(x): x for x in old}
    by_key: dict[tuple[Any, ...], dict[str, Any]] = {}
    for row in new:
        key = _count_key(row)
        if key in by_key:
            by_key[key] = _choose_count(by_key[key], row)
        else:
            by_key[key] = _choose_count(existing.get(key), row, grown)
    return pa.Table.from_pylist([*by_key.values()], rows.schema)


def _choose_count(
    before: dict[str, Any] | None, row: dict[str, Any], grown: Container[str] = ()
) -> dict[str, Any]:
    """Choose between two message counts for one object and interval; statistics beat accounting.

    Otherwise the later one wins. Accounting counts from the same file in `grown` are added up.
    """
    if before is None or not _is_accounting(row):
        return row
    if not _is_accounting(before):
        return before
    if _source_file(row) == _source_file(before) and _source_file(row) in grown:
        return {**row, COUNT: min((before[COUNT] or 0) + row[COUNT], MAX_COUNT)}
    return row


def _is_accounting(row: Row) -> bool:
    """Return whether a message count comes from an MQ accounting record."""
    return str(row[c.SOURCE]).endswith(_ACCOUNTING_SUFFIX)


def _count_key(row: Row) -> tuple[Any, ...]:
    """Return the primary key of a row of `observed_counts`."""
    return tuple(row[x] for x in OBSERVED_COUNTS.keys)


def _source_file(count: Row) -> str:
    """Return the name of the file that an MQ accounting record's message count came from."""
    return str(count[c.SOURCE]).removesuffix(_ACCOUNTING_SUFFIX).rpartition(":")[0]


def counts_from_readings(lake: Lake, fresh: pa.Table) -> ReadingCounts:
    """Derive message counts per interval from new readings of MQ counters and the stored ones.

    Grain: one row per object and interval between two consecutive readings, at least one new.
    """
    new = {_reading_key(x): x for x in fresh.to_pylist()}
    qmgrs = sorted({x[c.QMGR] for x in new.values()})
    old = lake.in_memory(COUNTER_READINGS.name, c.QMGR, qmgrs) if qmgrs else fresh
    readings = {_reading_key(x): x for x in old.to_pylist()}
    read_once = restarted = 0
    changed = set()
    for history in _group_by_counter(readings | new):
        counts, breaks = _differences(history, new)
        changed |= {_count_key(x) for x in counts}
        restarted += breaks
        read_once += len(history) == 1 and not counts and _reading_key(history[0]) in new
    # A count takes the place of the lake's, so it is of all counters, whenever these were loaded.
    before, after = _derive_all_counts(readings), _derive_all_counts(readings | new)
    rows = [y for x, y in after.items() if x in changed or before.get(x) != y]
    split = tuple(y for x, y in before.items() if x not in after)
    schema = OBSERVED_COUNTS.arrow(OBSERVED_COUNTS.names)
    return ReadingCounts(pa.Table.from_pylist(rows, schema), read_once, restarted, split)


def _group_by_counter(readings: Mapping[Any, Row]) -> list[list[Row]]:
    """Group readings of MQ message counters by counter, each group in time order."""
    return [list(x) for _, x in groupby((readings[x] for x in sorted(readings)), _counter_key)]


def _derive_all_counts(readings: Mapping[Any, Row]) -> dict[tuple[Any, ...], dict[str, Any]]:
    """Derive the message count of each object and interval from readings of MQ counters."""
    rows = (
        x for history in _group_by_counter(readings) for x in _differences(history, readings)[0]
    )
    return {_count_key(x): x for x in _sum_per_object(rows)}


def _counter_key(reading: Row) -> tuple[str, ...]:
    """Return the queue manager, object and counter name that a counter reading belongs to."""
    return tuple(reading[x] for x in _COUNTER)


def _reading_key(reading: Row) -> tuple[Any, ...]:
    """Return the key of an MQ counter's reading: queue manager, object, counter and time."""
    return (*_counter_key(reading), reading[t.AT])


def _differences(history: list[Row], fresh: Container[Any]) -> tuple[list[dict[str, Any]], int]:
    """Return the message counts between a counter's readings, and how often it restarted.

    Only intervals with a reading whose key is in `fresh` are included.
    """
    rows: list[dict[str, Any]] = []
    breaks = 0
    if history[0][t.BEGAN] and _reading_key(history[0]) in fresh:
        rows += _count_row(
            history[0], history[0][t.BEGAN], history[0][t.VALUE], history[0][c.SOURCE]
        )
    for before, after in pairwise(history):
        if _reading_key(before) not in fresh and _reading_key(after) not in fresh:
            continue
        source = f"{before[c.SOURCE]} to {after[c.SOURCE]}"
        if after[t.SINCE_LAST]:
            rows += _count_row(after, before[t.AT], after[t.VALUE], source)
        elif _is_same_run(before, after):
            rows += _count_row(after, before[t.AT], after[t.VALUE] - before[t.VALUE], source)
        else:
            breaks += 1
            if after[t.BEGAN] and after[t.BEGAN] >= before[t.AT]:
                rows += _count_row(after, after[t.BEGAN], after[t.VALUE], after[c.SOURCE])
    return rows, breaks


def _is_same_run(before: Row, after: Row) -> bool:
    """Return whether two readings show no sign that the counter restarted between them."""
    return bool(before[t.BEGAN] == after[t.BEGAN] and before[t.VALUE] <= after[t.VALUE])


def _count_row(
    reading: Row, begin: datetime, messages: int, source: str
) -> Iterator[dict[str, Any]]:
    """Yield a row that counts an MQ object's messages from `begin` until a counter was read.

    Nothing is yielded if that interval is empty.
    """
    if begin < reading[t.AT]:
        yield {
            **{x: reading[x] for x in _OBJECT},
            FROM: begin,
            TO: reading[t.AT],
            COUNT: messages,
            c.SOURCE: source,
        }


def _sum_per_object(rows: Iterable[dict[str, Any]]) -> Iterator[dict[str, Any]]:
    """Add up the message counts that several counters give for one MQ object and interval."""
    by_key: dict[tuple[Any, ...], dict[str, Any]] = {}
    for row in rows:
        key = tuple(row[x] for x in (*_OBJECT, FROM, TO))
        if key in by_key:
            by_key[key][COUNT] = min(by_key[key][COUNT] + row[COUNT], MAX_COUNT)
        else:
            by_key[key] = row
    yield from by_key.values()


_SYSTEM_PREFIX: Final = "SYSTEM."
"""These queues belong to the queue manager, such as its transmission queues."""
_NONE: Final = np.empty(0, np.int64)


def counts_application_puts(count: Mapping[str, Any]) -> bool:
    """Return whether a message count is nonzero, has a duration, and is for a non-SYSTEM queue."""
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
    used = list(counts)
    hashes = [bytes.fromhex(count_hash(x)) for x in used]
    drawn = [_draw_put_times(x, y, seed) for x, y in zip(used, hashes, strict=True)]
    sizes = [len(x) for x in drawn]
    at = pa.array(np.repeat(np.arange(len(used)), sizes))
    rows = len(at)
    columns: dict[str, pa.Array] = {
        c.QMGR: pa.array([x[c.QMGR] for x in used], pa.string()).take(at),
        c.MESSAGE_ID: _synthetic_message_ids(hashes, sizes),
        c.PUT_TIME: pa.array(np.concatenate([_NONE, *drawn])).cast(pa.timestamp("us", "UTC")),
        c.OBJECT_TYPE: pa.array([x[c.OBJECT_TYPE] for x in used], pa.string()).take(at),
        c.OBJECT_NAME: pa.array([x[c.OBJECT_NAME] for x in used], pa.string()).take(at),
        c.SYNTHETIC: pa.repeat(pa.scalar(value=True), rows),
    }
    schema = MESSAGES.arrow(MESSAGES.names)
    cells = [columns.get(x.name, pa.nulls(rows, x.type)).cast(x.type) for x in schema]
    return pa.Table.from_arrays(cells, schema=schema)


def _draw_put_times(count: Mapping[str, Any], digest: bytes, seed: int) -> NDArray[np.int64]:
    """Draw sorted random times, in epoch microseconds, for the puts counted in an interval."""
    random = np.random.default_rng([seed, int.from_bytes(digest[:8])])
    begin, end = to_epoch_micros(count[FROM]), to_epoch_micros(count[TO])
    return np.sort(random.integers(begin, end, count[COUNT]))


def _synthetic_message_ids(hashes: Sequence[bytes], sizes: Sequence[int]) -> pa.Array:
    """Build 24-byte IDs for synthetic puts, from a hash per interval and each put's position."""
    size = MESSAGE_ID_BYTES - 8
    prefixes = np.frombuffer(b"".join(x[:size] for x in hashes), np.uint8).reshape(-1, size)
    positions = np.concatenate([_NONE, *map(np.arange, sizes)]).astype(">u8")
    id_bytes = np.empty((len(positions), MESSAGE_ID_BYTES), np.uint8)
    id_bytes[:, :size] = np.repeat(prefixes, sizes, axis=0)
    id_bytes[:, size:] = positions.view(np.uint8).reshape(-1, 8)
    buffers = [None, pa.py_buffer(id_bytes.tobytes())]
    kind = pa.binary(MESSAGE_ID_BYTES)
    return pa.FixedSizeBinaryArray.from_buffers(kind, len(positions), buffers)
