"""Puts in compact form: a line gives the first put, their number and the interval between them.

`data/samples/messages.csv` has this form.
"""

import hashlib
from collections.abc import Collection, Iterator, Mapping, Sequence
from datetime import timedelta
from typing import Final, NamedTuple

import numpy as np
import pyarrow as pa
import pyarrow.compute as pc

from clwl_spark.errors import UsageError
from clwl_spark.lakehouse.load.spool import Longs, index_slices
from clwl_spark.mq.text import limits
from clwl_spark.rows import without_keys
from clwl_spark.settings import parse_duration
from clwl_spark.tables import columns as c
from clwl_spark.tables.puts.mapping import COUNT, INTERVAL, PER_GROUP, PER_OPEN
from clwl_spark.tables.puts.values import parse_integer
from clwl_spark.tables.timestamps import LAST

MESSAGE_ID_BYTES: Final = 24
_PER_LINE: Final = 1_000_000
"""Opens and groups are numbered from the series' number times this."""
_DEFAULTS: Final = {c.PERSISTENT: True, c.MSG_LENGTH: 1_000}


class Series(NamedTuple):
    """One line that stands for many puts at a fixed interval.

    Attributes:
        number: it goes into the identifiers of the line's messages, opens and groups.
        interval_micros: microseconds between the puts.
        per_open: puts of one open; 0 = the line does not divide them into opens.
        per_group: the same for groups.
    """

    number: int
    puts: int
    interval_micros: int
    per_open: int
    per_group: int


def parse_series(
    number: int, cells: Mapping[str, str | None], start: int, fields: Mapping[str, str]
) -> Series:
    """Parse an input row that stands for many puts: its count, interval, per_open and per_group.

    `start` is the first put's time in microseconds, and `fields` has the user's name of each cell.

    `number` distinguishes its generated identifiers from those of other series.

    Raises:
        UsageError: one of them is invalid.
    """
    interval = cells.get(INTERVAL) or ""
    try:
        duration = parse_duration(interval.lower().replace(" ", ""))
    except UsageError as error:
        why = f"{fields[INTERVAL]} {interval[:40]!r} is not a duration, such as 7s or 500ms"
        raise UsageError(why) from error
    interval_micros = duration // timedelta(microseconds=1)
    count = _parse_count(COUNT, cells, fields)
    if start + (count - 1) * interval_micros > LAST:
        raise UsageError(
            f"this row describes repeated puts, and with {fields[INTERVAL]} {interval!r} the last "
            "of them would be after the year 9999. Reduce its interval or count"
        )
    per_open = _parse_count(PER_OPEN, cells, fields) if cells.get(PER_OPEN) else 0
    per_group = _parse_count(PER_GROUP, cells, fields) if cells.get(PER_GROUP) else 0
    return Series(number, count, interval_micros if count > 1 else 0, per_open, per_group)


def _parse_count(name: str, cells: Mapping[str, str | None], fields: Mapping[str, str]) -> int:
    text = cells.get(name) or ""
    try:
        number = parse_integer(64, text)
    except ValueError:
        number = 0
    if not 0 < number <= limits.SERIES_LINE_PUTS:
        limit = f"{limits.SERIES_LINE_PUTS:,}"
        raise UsageError(f"{fields[name]} {text[:40]!r} is not a number from 1 to {limit}")
    return number


def expand_series(
    firsts: pa.Table, series: Sequence[Series], file_columns: Collection[str]
) -> Iterator[tuple[pa.Table, Longs]]:
    """Expand input rows that each stand for many evenly spaced puts; yield (puts, source rows).

    Args:
        firsts: the first put of each series, with the columns of `messages`.
        file_columns: the columns that the file has. Some others get a default.
    """
    by_row = np.array(series, dtype=np.int64).reshape(-1, len(Series._fields))
    counts = _SeriesArrays(*by_row.T).puts
    # The puts of all series are numbered consecutively, and these delimit those of each series.
    ends = np.cumsum(counts)
    starts = ends - counts
    defaults = without_keys(_DEFAULTS, file_columns)

    for some_puts in index_slices(int(counts.sum())):
        positions = np.arange(some_puts.start, some_puts.stop)
        source_rows = np.searchsorted(ends, positions, side="right")
        series_of_puts = _SeriesArrays(*by_row[source_rows].T)
        index_in_series = positions - starts[source_rows]
        puts = _advance(firsts.take(source_rows), series_of_puts, index_in_series, defaults)
        yield puts, source_rows


class _SeriesArrays(NamedTuple):
    """Many `Series`, with an array for each field."""

    number: Longs
    puts: Longs
    interval_micros: Longs
    per_open: Longs
    per_group: Longs


def _advance(
    firsts: pa.Table, series: _SeriesArrays, index: Longs, defaults: Mapping[str, object]
) -> pa.Table:
    """Turn each copy of a series' first put into the put at `index` in that series."""
    columns = dict(zip(firsts.column_names, firsts.columns, strict=True))
    # Generated identifiers and defaults fill only the values that the row does not give.
    start = firsts[c.PUT_TIME].cast(pa.int64()).fill_null(0).to_numpy()
    identifiers = _identifiers(series.number, start, index, series.per_open, series.per_group)
    for column, fallback in {**identifiers, **defaults}.items():
        columns[column] = pc.fill_null(firsts[column], fallback)
    delays = (index * series.interval_micros).astype("timedelta64[us]")
    columns[c.PUT_TIME] = pc.add(firsts[c.PUT_TIME], delays)
    columns[c.PUT_SEQ] = pc.add(firsts[c.PUT_SEQ], index)
    return pa.table(columns, schema=firsts.schema)


def _identifiers(
    number: Longs, start: Longs, index: Longs, per_open: Longs, per_group: Longs
) -> dict[str, pa.Array]:
    """Generate the message_id, open_id, group_id and logical_order of a series' puts.

    Each array has an element per put: its series' number and start, its index in the series, and
    how many puts of that series share an open and a group.
    """
    # Each day's file numbers its series from 1, so only the start keeps the days' IDs apart.
    places = zip(number.tolist(), start.tolist(), index.tolist(), strict=True)
    message_keys = [b"message|%d|%d|%d" % place for place in places]
    groups = _open_or_group_numbers(number, index, per_group).dictionary_encode()
    group_keys = [b"group|%d" % group for group in groups.dictionary.to_pylist()]
    return {
        c.MESSAGE_ID: _hash_to_identifiers(message_keys),
        c.OPEN_ID: _open_or_group_numbers(number, index, per_open),
        c.GROUP_ID: _hash_to_identifiers(group_keys).take(groups.indices),
        c.LOGICAL_ORDER: groups.is_valid(),
    }


def _open_or_group_numbers(number: Longs, index: Longs, per: Longs) -> pa.Array:
    """Return the number of each put's open or group, which `per` consecutive puts share.

    `number` is the number of each put's series, and `index` the put's position in it. Each series
    has its own range of _PER_LINE numbers. The result is null where `per` is 0.
    """
    return pa.array(number * _PER_LINE + index // np.maximum(per, 1), mask=per == 0)


def _hash_to_identifiers(keys: Sequence[bytes]) -> pa.Array:
    return pa.array([hashlib.sha256(key).digest()[:MESSAGE_ID_BYTES] for key in keys], pa.binary())
