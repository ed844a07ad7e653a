"""Derive counts from counter readings, and synthesize puts from counts."""

import hashlib
from collections.abc import Container, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from datetime import UTC, datetime
from itertools import groupby, pairwise
from typing import Any, Final

import numpy as np
import pyarrow as pa
from numpy.typing import NDArray

from clwl_spark.mq.traffic.records import ACCOUNTING, MOST
from clwl_spark.rows import Row
from clwl_spark.store.lake import Lake
from clwl_spark.tables import COUNTER_READINGS, MESSAGES, OBSERVED_COUNTS
from clwl_spark.tables import columns as c
from clwl_spark.tables import loading as t
from clwl_spark.traffic.tabular.series import MESSAGE_ID_BYTES

# MERGED counter_deltas:
# Counts from what counters showed: the difference of neighbouring readings.
#
# A counter that began anew between two readings counted something before that nobody knows. Where a
# reading tells when it began, the count from then on is a row; where it does not, there is none.
#
# Source: CONTRACT, `counter_readings`.


FROM: Final = "from_time"
TO: Final = "to_time"
COUNT: Final = "messages"
_PART: Final = f" ({ACCOUNTING})"
_OBJECT: Final = (c.QMGR, c.OBJECT_TYPE, c.OBJECT_NAME, c.REMOTE_QMGR)
_COUNTER: Final = (*_OBJECT, t.COUNTER)


@dataclass(frozen=True, slots=True)
class ReadingCounts:
    """What readings give.

    Attributes:
        rows: columns of `observed_counts`.
        alone: counters of which there is one reading, and no beginning.
        restarted: pairs of readings between which a counter began anew.
        split: counts of the lake's that go, as a new reading is in the midst of their time.
    """

    rows: pa.Table
    alone: int = 0
    restarted: int = 0
    split: tuple[Row, ...] = ()


def added_up(rows: pa.Table) -> pa.Table:
    """The counts of a file, those of several connections or tasks in the same time as one.

    Accounting counts each by itself, to the second; what statistics say again is the same count.

    Args:
        rows: columns of `observed_counts`, of one file.

    Grain: one row per row, or per key where accounting has several.
    """
    by_key: dict[tuple[Any, ...], dict[str, Any]] = {}
    for at, row in enumerate(rows.to_pylist()):
        own = _count_of(row) if _is_part(row) else (at,)
        before = by_key.setdefault(own, {**row, COUNT: 0})
        before[COUNT] = min(before[COUNT] + (row[COUNT] or 0), MOST)
    if len(by_key) == rows.num_rows:
        return rows
    return pa.Table.from_pylist([*by_key.values()], rows.schema)


def settled(lake: Lake, rows: pa.Table, grown: Container[str]) -> pa.Table:
    """The counts of a load, one of each key, as they stand beside those of the lake.

    Statistics and counters count all puts, accounting those of one connection or task: where both
    have the same time, the first stand, whichever came first. Of alike ones the last stands; what
    accounting of a file that grew has is added to what the file gave before.

    Args:
        lake: whose counts are looked at, where there is accounting.
        rows: columns of `observed_counts`, of all files.
        grown: names of the files of which only what they grew by is read.

    Grain: one row per key.
    """
    own = rows.to_pylist()
    qmgrs = sorted({x[c.QMGR] for x in own if _is_part(x)})
    old = lake.in_memory(OBSERVED_COUNTS.name, c.QMGR, qmgrs).to_pylist() if qmgrs else []
    existing = {_count_of(x): x for x in old}
    by_key: dict[tuple[Any, ...], dict[str, Any]] = {}
    for row in own:
        name = _count_of(row)
        if name in by_key:
            by_key[name] = _standing(by_key[name], row)
        else:
            by_key[name] = _standing(existing.get(name), row, grown)
    return pa.Table.from_pylist([*by_key.values()], rows.schema)


def _standing(
    before: dict[str, Any] | None, row: dict[str, Any], grown: Container[str] = ()
) -> dict[str, Any]:
    """Which of two counts of one key stands, or their sum.

    Args:
        before: the first one; None = there is none.
        row: the second one.
        grown: names of the files whose accounting is added up.
    """
    if before is None or not _is_part(row):
        return row
    if not _is_part(before):
        return before
    if _file_of(row) == _file_of(before) and _file_of(row) in grown:
        return {**row, COUNT: min((before[COUNT] or 0) + row[COUNT], MOST)}
    return row


def _is_part(row: Row) -> bool:
    """Whether a count is one of accounting."""
    return str(row[c.SOURCE]).endswith(_PART)


def _count_of(row: Row) -> tuple[Any, ...]:
    """The key of a count."""
    return tuple(row[x] for x in OBSERVED_COUNTS.keys)


def _file_of(part: Row) -> str:
    """The file that a count of accounting is of."""
    return str(part[c.SOURCE]).removesuffix(_PART).rpartition(":")[0]


def counted(lake: Lake, fresh: pa.Table) -> ReadingCounts:
    """The counts that new readings give, with those before and after them in the lake.

    Args:
        lake: whose `counter_readings` are looked at.
        fresh: new rows of `counter_readings`.

    Grain: one row per object and time between two neighbouring readings, at least one of them new.
    """
    new = {_key(x): x for x in fresh.to_pylist()}
    qmgrs = sorted({x[c.QMGR] for x in new.values()})
    old = lake.in_memory(COUNTER_READINGS.name, c.QMGR, qmgrs) if qmgrs else fresh
    readings = {_key(x): x for x in old.to_pylist()}
    alone = restarted = 0
    changed = set()
    for own in _by_counter(readings | new):
        counts, breaks = _differences(own, new)
        changed |= {_count_of(x) for x in counts}
        restarted += breaks
        alone += len(own) == 1 and not counts and _key(own[0]) in new
    # A count takes the place of the lake's, so it is of all counters, whenever these were loaded.
    before, after = _counts(readings), _counts(readings | new)
    rows = [y for x, y in after.items() if x in changed or before.get(x) != y]
    split = tuple(y for x, y in before.items() if x not in after)
    schema = OBSERVED_COUNTS.arrow(OBSERVED_COUNTS.names)
    return ReadingCounts(pa.Table.from_pylist(rows, schema), alone, restarted, split)


def _by_counter(readings: Mapping[Any, Row]) -> list[list[Row]]:
    """The readings of each counter, in the order of time."""
    return [list(x) for _, x in groupby((readings[x] for x in sorted(readings)), _counter)]


def _counts(readings: Mapping[Any, Row]) -> dict[tuple[Any, ...], dict[str, Any]]:
    """All that readings give, by key."""
    rows = (x for own in _by_counter(readings) for x in _differences(own, readings)[0])
    return {_count_of(x): x for x in _summed(rows)}


def _counter(reading: Row) -> tuple[str, ...]:
    return tuple(reading[x] for x in _COUNTER)


def _key(reading: Row) -> tuple[Any, ...]:
    return (*_counter(reading), reading[t.AT])


def _differences(own: list[Row], fresh: Container[Any]) -> tuple[list[dict[str, Any]], int]:
    """The counts of one counter's readings, and how often it began anew."""
    rows: list[dict[str, Any]] = []
    breaks = 0
    if own[0][t.BEGAN] and _key(own[0]) in fresh:
        rows += _row(own[0], own[0][t.BEGAN], own[0][t.VALUE], own[0][c.SOURCE])
    for before, after in pairwise(own):
        if _key(before) not in fresh and _key(after) not in fresh:
            continue
        source = f"{before[c.SOURCE]} to {after[c.SOURCE]}"
        if after[t.SINCE_LAST]:
            rows += _row(after, before[t.AT], after[t.VALUE], source)
        elif _goes_on(before, after):
            rows += _row(after, before[t.AT], after[t.VALUE] - before[t.VALUE], source)
        else:
            breaks += 1
            if after[t.BEGAN] and after[t.BEGAN] >= before[t.AT]:
                rows += _row(after, after[t.BEGAN], after[t.VALUE], after[c.SOURCE])
    return rows, breaks


def _goes_on(before: Row, after: Row) -> bool:
    """Whether a counter did not begin anew between two readings, as far as they tell."""
    return bool(before[t.BEGAN] == after[t.BEGAN] and before[t.VALUE] <= after[t.VALUE])


def _row(reading: Row, begin: datetime, messages: int, source: str) -> Iterator[dict[str, Any]]:
    """A count; none where no time passed."""
    if begin < reading[t.AT]:
        yield {
            **{x: reading[x] for x in _OBJECT},
            FROM: begin,
            TO: reading[t.AT],
            COUNT: messages,
            c.SOURCE: source,
        }


def _summed(rows: Iterable[dict[str, Any]]) -> Iterator[dict[str, Any]]:
    """Counts of several counters of one object in the same time as one row."""
    by_key: dict[tuple[Any, ...], dict[str, Any]] = {}
    for row in rows:
        key = tuple(row[x] for x in (*_OBJECT, FROM, TO))
        if key in by_key:
            by_key[key][COUNT] = min(by_key[key][COUNT] + row[COUNT], MOST)
        else:
            by_key[key] = row
    yield from by_key.values()


# MERGED puts_from_counts:
# Puts that counts could stand for, where nobody recorded the puts themselves.
#
# A count says how many messages were put to a queue in a time, not when each was: moments are drawn
# evenly over it, as those of many independent putters are. Every such message says that it is
# synthetic.


_OF_THE_QUEUE_MANAGER: Final = "SYSTEM."
"""Queues that begin so are the queue manager's own: transmission queues and the like."""
_NONE: Final = np.empty(0, np.int64)
_EPOCH: Final = datetime(1970, 1, 1, tzinfo=UTC)


def is_usable(count: Mapping[str, Any]) -> bool:
    """Whether a row of `observed_counts` says how many puts applications made to a queue."""
    return bool(
        count[c.OBJECT_TYPE] == "QUEUE"
        and not count[c.OBJECT_NAME].startswith(_OF_THE_QUEUE_MANAGER)
        and count[COUNT]
        and count[FROM] < count[TO]
    )


def identity(count: Mapping[str, Any]) -> str:
    """What the puts of a count are known by, in `loads`; the same whatever it counts."""
    parts = (count[c.QMGR], count[c.OBJECT_NAME], _micros(count[FROM]), _micros(count[TO]))
    return hashlib.sha256(repr(("synthetic", *parts)).encode()).hexdigest()


def puts_of(counts: Iterable[Mapping[str, Any]], seed: int) -> pa.Table:
    """Messages, as many as each count says.

    Args:
        counts: usable rows of `observed_counts`.
        seed: another one draws other moments.

    Grain: one row per message, `put_seq` null, in put order within a count.
    """
    used = list(counts)
    known_by = [bytes.fromhex(identity(x)) for x in used]
    drawn = [_moments(x, y, seed) for x, y in zip(used, known_by, strict=True)]
    sizes = [len(x) for x in drawn]
    at = pa.array(np.repeat(np.arange(len(used)), sizes))
    rows = len(at)
    columns: dict[str, pa.Array] = {
        c.QMGR: pa.array([x[c.QMGR] for x in used], pa.string()).take(at),
        c.MESSAGE_ID: _identifiers(known_by, sizes),
        c.PUT_TIME: pa.array(np.concatenate([_NONE, *drawn])).cast(pa.timestamp("us", "UTC")),
        c.OBJECT_TYPE: pa.array([x[c.OBJECT_TYPE] for x in used], pa.string()).take(at),
        c.OBJECT_NAME: pa.array([x[c.OBJECT_NAME] for x in used], pa.string()).take(at),
        c.SYNTHETIC: pa.repeat(pa.scalar(value=True), rows),
    }
    schema = MESSAGES.arrow(MESSAGES.names)
    cells = [columns.get(x.name, pa.nulls(rows, x.type)).cast(x.type) for x in schema]
    return pa.Table.from_arrays(cells, schema=schema)


def _moments(count: Mapping[str, Any], known_by: bytes, seed: int) -> NDArray[np.int64]:
    """(messages,) microseconds since 1970, in order."""
    random = np.random.default_rng([seed, int.from_bytes(known_by[:8])])
    begin, end = _micros(count[FROM]), _micros(count[TO])
    return np.sort(random.integers(begin, end, count[COUNT]))


def _identifiers(known_by: Sequence[bytes], sizes: Sequence[int]) -> pa.Array:
    """Identifiers of messages: what their count is known by, and their place in it."""
    size = MESSAGE_ID_BYTES - 8
    prefixes = np.frombuffer(b"".join(x[:size] for x in known_by), np.uint8).reshape(-1, size)
    places = np.concatenate([_NONE, *map(np.arange, sizes)]).astype(">u8")
    id_bytes = np.empty((len(places), MESSAGE_ID_BYTES), np.uint8)
    id_bytes[:, :size] = np.repeat(prefixes, sizes, axis=0)
    id_bytes[:, size:] = places.view(np.uint8).reshape(-1, 8)
    buffers = [None, pa.py_buffer(id_bytes.tobytes())]
    kind = pa.binary(MESSAGE_ID_BYTES)
    return pa.FixedSizeBinaryArray.from_buffers(kind, len(places), buffers)


def _micros(moment: datetime) -> int:
    """Microseconds since 1970."""
    since = moment - _EPOCH
    return (since.days * 86_400 + since.seconds) * 1_000_000 + since.microseconds
