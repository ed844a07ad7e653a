"""Convert Arrow columns from any writer's Parquet files to the declared types.

A cell that cannot be converted becomes null, and invalid UTF-8 becomes U+FFFD. Such cells are
flagged, so that only their rows are rejected. `require` does the same for DataFrames.
"""

from datetime import datetime
from decimal import Decimal
from typing import Final

import numpy as np
import pyarrow as pa
import pyarrow.compute as pc
from numpy.typing import NDArray

from clwl_spark.tables.timestamps import (
    DAY,
    FIRST,
    ISO_8601,
    LAST,
    MILLISECOND,
    PARTS,
    SECOND,
    SPELLED,
)

Unread = NDArray[np.bool_] | None
"""A flag for each cell that could not be converted; None = all could."""

_TIMESTAMP: Final = pa.timestamp("us", tz="UTC")
_MICROS: Final = {"s": SECOND, "ms": MILLISECOND, "us": 1}
_NANOS: Final = 1_000


def convert_cells(
    cells: pa.Array, target: pa.DataType, *, as_words: bool = False
) -> tuple[pa.Array, Unread]:
    """Convert an Arrow array to a type; also return flags for the cells that cannot be converted.

    With `as_words`, a dictionary array stays one. Raise `ArrowException` if the array's type
    cannot be converted at all.
    """
    if isinstance(cells, pa.ExtensionArray):
        cells = cells.storage
    if not pa.types.is_dictionary(cells.type):
        return _convert_flat(cells, target)
    dictionary, unread = _convert_flat(cells.dictionary, target)
    if unread is not None:
        codes = cells.indices.fill_null(0).to_numpy()
        unread = unread[codes] & cells.indices.is_valid().to_numpy(zero_copy_only=False)
    if dictionary is not cells.dictionary:
        cells = pa.DictionaryArray.from_arrays(cells.indices.cast(pa.int32()), dictionary)
    return cells if as_words else cells.dictionary_decode(), unread


def with_valid_utf8(table: pa.Table) -> pa.Table:
    """Replace invalid UTF-8 in a table's text columns by U+FFFD, because Arrow rejects it."""
    for at, field in enumerate(table.schema):
        if is_text(field.type):
            chunks = [_to_strings(x)[0] for x in table.column(at).chunks]
            table = table.set_column(at, field.name, pa.chunked_array(chunks, pa.string()))
    return table


def is_text(kind: pa.DataType) -> bool:
    return kind in (pa.string(), pa.large_string(), pa.string_view())


def _convert_flat(cells: pa.Array, target: pa.DataType) -> tuple[pa.Array, Unread]:
    if pa.types.is_string(target):
        return _to_strings(cells)
    if pa.types.is_timestamp(target):
        return _to_timestamps(cells)
    if cells.type == target:
        return cells, None
    if pa.types.is_integer(target) and not pa.types.is_null(cells.type):
        return _to_integers(cells, target)
    return cells.cast(target), None


def _to_strings(cells: pa.Array) -> tuple[pa.Array, Unread]:
    try:
        if cells.type == pa.string():
            cells.validate(full=True)
            return cells, None
        cells = cells.cast(pa.binary())
        return cells.cast(pa.string()), None
    except pa.ArrowInvalid:
        raw: list[bytes | None] = cells.cast(pa.binary()).to_pylist()
    texts = [None if x is None else x.decode(errors="replace") for x in raw]
    unread = [text is not None and text.encode() != x for text, x in zip(texts, raw, strict=True)]
    return pa.array(texts, pa.string()), np.array(unread, dtype=np.bool_)


def _to_integers(cells: pa.Array, target: pa.DataType) -> tuple[pa.Array, Unread]:
    """Convert numbers to an integer type. Fractions and overflows become flagged nulls."""
    if not (pa.types.is_integer(cells.type) or pa.types.is_decimal(cells.type)):
        raise pa.ArrowTypeError(f"the column must contain integers, but its type is {cells.type}")
    try:
        return cells.cast(target), None
    except pa.ArrowInvalid:
        numbers: list[Decimal | int | None] = cells.to_pylist()
    limit = 2 ** (target.bit_width - 1)
    fitting = [
        int(x) if x is not None and -limit <= x < limit and x == int(x) else None for x in numbers
    ]
    return _flag_new_nulls(cells, pa.array(fitting, target))


def _to_timestamps(cells: pa.Array) -> tuple[pa.Array, Unread]:
    """Convert text, dates or timestamps of any unit to UTC, which is assumed without a zone."""
    kind = cells.type
    if pa.types.is_timestamp(kind):
        numbers, unit = cells.view(pa.int64()), kind.unit
        if unit == "ns":
            numbers, unit = _floor_to_micros(numbers), "us"
        timestamps = _scale_to_timestamps(numbers, _MICROS[unit])
    elif pa.types.is_date(kind):
        timestamps = _scale_to_timestamps(
            cells.cast(pa.date32()).view(pa.int32()).cast(pa.int64()), DAY
        )
    else:
        timestamps = _scale_to_timestamps(
            _parse_timestamps(_to_strings(cells)[0]).view(pa.int64()), 1
        )
    return _flag_new_nulls(cells, timestamps)


def _floor_to_micros(nanos: pa.Array) -> pa.Array:
    """Round nanoseconds down to microseconds. Arrow's own rounding overflows at the minimum."""
    micros = pc.divide(nanos, _NANOS)
    is_later = pc.greater(pc.multiply(micros, _NANOS), nanos)
    return pc.subtract(micros, is_later.cast(pa.int64()))


def _scale_to_timestamps(numbers: pa.Array, micros: int) -> pa.Array:
    """Convert epoch times in units of `micros` microseconds to timestamps; null if out of range."""
    low, high = -(-FIRST // micros), LAST // micros
    bounds = pc.min_max(numbers).as_py()
    if bounds["min"] is not None and (bounds["min"] < low or bounds["max"] > high):
        inside = pc.and_(pc.greater_equal(numbers, low), pc.less_equal(numbers, high))
        numbers = pc.if_else(inside, numbers, None)
    return (numbers if micros == 1 else pc.multiply(numbers, micros)).view(_TIMESTAMP)


def _parse_timestamps(texts: pa.Array) -> pa.Array:
    """Parse ISO 8601 strings as timestamps; null where one is invalid."""
    parts = dict(zip(PARTS, pc.extract_regex(texts, ISO_8601).flatten(), strict=True))
    for name, left_out in PARTS.items():
        parts[name] = pc.if_else(pc.equal(parts[name], ""), left_out, parts[name])
    normalized = pc.binary_join_element_wise(*(parts.get(x, x) for x in SPELLED), "")
    try:
        return normalized.cast(_TIMESTAMP)
    except pa.ArrowInvalid:
        return pa.array(map(_parse_or_none, normalized.to_pylist()), _TIMESTAMP)


def _parse_or_none(text: str | None) -> datetime | None:
    """Parse a normalized timestamp; None if its month has no such day."""
    try:
        return None if text is None else datetime.fromisoformat(text)
    except ValueError:
        return None


def _flag_new_nulls(cells: pa.Array, converted: pa.Array) -> tuple[pa.Array, Unread]:
    if converted.null_count == cells.null_count:
        return converted, None
    lost = pc.and_(converted.is_null(), cells.is_valid())
    return converted, lost.to_numpy(zero_copy_only=False)
