"""Build `kept_values` from the fields of a file or table.

An "untyped" table, such as a CSV file, has only text, so its types are derived from its values.
"""

import json
import re
from collections.abc import Mapping, Sequence
from typing import Final

import pyarrow as pa
import pyarrow.compute as pc

from clwl_spark.lakehouse.load.kept.columns import (
    BIGINT,
    DECIMAL,
    DOUBLE,
    FLOATS,
    INTEGERS,
    LONG_BIGINT,
    LONG_NUMBER,
    NO_VALUES,
    STRING,
    KeptColumn,
    common_type,
    kept_type,
)
from clwl_spark.lakehouse.load.spool import Mask
from clwl_spark.lakehouse.load.tabular.file_table import FileTable
from clwl_spark.spark.user_values import spark_type_name
from clwl_spark.tables.puts.values import (
    cells_as_text,
    cells_matching,
    clean_cells,
    decode_cells,
    is_bytes,
)

_ARROW_TYPES: Final[Mapping[str, pa.DataType]] = {
    "tinyint": pa.int8(),
    "smallint": pa.int16(),
    "int": pa.int32(),
    "bigint": pa.int64(),
    "float": pa.float32(),
    "double": pa.float64(),
    "boolean": pa.bool_(),
    "date": pa.date32(),
    "timestamp": pa.timestamp("us", "UTC"),
}
_NEEDS_ESCAPE: Final = r'["\\\x00-\x1f]'
_NOT_JUST_A_NUMBER: Final = r"^[+-]?0\d|^0[xX]"
"""As a number, an ID such as 007 would lose its zeros."""


class KeptFields:
    """The kept columns that one input has.

    Attributes:
        fields: the input's field for each of them.
        types: by name. For a file of text, they cover only the rows that `encode` has seen.
    """

    def __init__(self, table: FileTable, columns: Sequence[KeptColumn]) -> None:
        """Find the table's field for each kept column, and its type if the table declares one."""
        self._is_untyped = table.is_untyped
        self.fields: dict[KeptColumn, str] = {}
        self.types: dict[str, str] = {}
        for column in columns:
            field = column.find_field(table.fields)
            if field is None:
                continue
            self.fields[column] = field
            cells = table.rows[field]
            if table.is_untyped or cells.null_count == len(cells):
                self.types[column.name] = NO_VALUES
            else:
                self.types[column.name] = _type_of_cells(cells)

    def encode(self, rows: pa.Table, is_put: Mask) -> pa.Array:
        """Return a JSON object of each row's kept values, as text; null if the row has none.

        `is_put` marks the rows that will be loaded. Only their values can widen the `types`.
        """
        members = pa.nulls(rows.num_rows, pa.string())
        for column, field in self.fields.items():
            texts = _as_text(decode_cells(rows[field].combine_chunks()))
            if self._is_untyped:
                # Remove padding and a spreadsheet's marks. `is_topic` keeps quotes, which can be
                # part of the user's value.
                texts = clean_cells(texts, is_topic=True)
                # Widen the column's type, if needed, so that it also holds these values.
                loaded = texts.filter(is_put).drop_null()
                so_far = self.types[column.name]
                if len(loaded) and so_far != STRING:
                    type_ = _type_of_texts(loaded, column.stored_type)
                    self.types[column.name] = common_type(so_far, type_)
            member = _joined(f'"{column.key}":"', _escaped(texts), '"')
            # The joined text is null if either side is, and then the other side is taken.
            members = pc.coalesce(_joined(members, ",", member), members, member)
        return _joined("{", members, "}")


def _type_of_texts(texts: pa.Array, stored_type: str) -> str:
    """Return the type for some text values of a kept column.

    That is `stored_type`, the column's type in the lake, if it holds all of them. Otherwise it is a
    wider type, which in the end is string. A column that the lake does not have yet is string.
    """
    has_long_numbers = bool(cells_matching(texts, LONG_NUMBER).true_count)
    if has_long_numbers and stored_type in FLOATS:
        return STRING  # A double would round them.
    if _can_cast(texts, stored_type):
        return LONG_BIGINT if has_long_numbers and stored_type == BIGINT else stored_type
    if stored_type in INTEGERS and not has_long_numbers:
        return next((type_ for type_ in (BIGINT, DOUBLE) if _can_cast(texts, type_)), STRING)
    return STRING


def _type_of_cells(cells: pa.ChunkedArray) -> str:
    # Check for integers that a double would round. The one with the most digits is either the least
    # or the greatest.
    if cells.type == pa.int64():
        extremes = pc.min_max(cells).as_py().values()
        if any(re.match(LONG_NUMBER, str(number)) for number in extremes):
            return LONG_BIGINT
    return kept_type(spark_type_name(cells.type))


def _can_cast(texts: pa.Array, type_: str) -> bool:
    """Return whether text can be cast to a type other than string, without losing anything."""
    decimal = DECIMAL.fullmatch(type_)
    kind = pa.decimal128(*map(int, decimal.groups())) if decimal else _ARROW_TYPES.get(type_)
    if kind is None:
        return False
    # Text such as 007 or 0x1F would lose its spelling as a number.
    if not pa.types.is_temporal(kind) and cells_matching(texts, _NOT_JUST_A_NUMBER).true_count:
        return False
    # Arrow reads a time without seconds, but not every engine does.
    if type_ == "timestamp" and cells_matching(texts, r"\d:\d\d:\d\d").false_count:
        return False
    try:
        texts.cast(kind)
    except pa.ArrowInvalid:
        return False
    return True


def _joined(*parts: pa.Array | str) -> pa.Array:
    """Concatenate texts row by row; null if any part is."""
    return pc.binary_join_element_wise(*parts, "")


def _as_text(cells: pa.Array) -> pa.Array:
    """Write values as text that Spark, the embedded engine and DuckDB cast to the same value."""
    kind = cells.type
    if pa.types.is_timestamp(kind):
        in_utc = cells.cast(pa.timestamp("us"), safe=False)
        return _joined(in_utc.cast(pa.string()), "Z")
    if pa.types.is_date(kind):
        return cells.cast(pa.date32(), safe=False).cast(pa.string())
    if is_bytes(kind):
        digits = (None if value is None else value.hex().upper() for value in cells.to_pylist())
        return pa.array(digits, pa.string())
    if pa.types.is_floating(kind) or pa.types.is_decimal(kind):
        return cells.cast(pa.string())
    if pa.types.is_nested(kind):
        return pa.array(map(as_json, cells.to_pylist()), pa.string())
    return cells_as_text(cells)


def as_json(value: object) -> str | None:
    """Write a list, map or struct as text."""
    if value is None:
        return None
    return json.dumps(value, ensure_ascii=False, separators=(",", ":"), default=str)


def _escaped(texts: pa.Array) -> pa.Array:
    """Escape text for a JSON string. Only the values that need it go through Python."""
    needs_escape = cells_matching(texts, _NEEDS_ESCAPE)
    if not needs_escape.true_count:
        return texts
    values = texts.filter(needs_escape).to_pylist()
    # The slice removes the quotes that `json.dumps` adds.
    escaped = pa.array([json.dumps(value, ensure_ascii=False)[1:-1] for value in values])
    return pc.replace_with_mask(texts, needs_escape, escaped)
