"""Check DataFrames against table declarations, and cast them to the declared types.

A table that other programs write may have compatible types. A cell that cannot be converted, such
as an invalid timestamp or too large a number, becomes null, and an `unread_` column flags it.
"""

import re
from collections.abc import Mapping, Sequence
from typing import Final

from pyspark.sql import Column, DataFrame
from pyspark.sql import functions as F

from clwl_spark.errors import MissingColumnsError
from clwl_spark.tables import MESSAGES, Table
from clwl_spark.tables import Column as TableColumn
from clwl_spark.tables import columns as c
from clwl_spark.tables.normalize import by_spark, spellings
from clwl_spark.tables.portable import try_cast
from clwl_spark.tables.routing import ANNOTATIONS
from clwl_spark.tables.timestamps import ISO_8601, PARTS, SPELLED

_COMPATIBLE_TYPES: Final = (
    ("tinyint", "smallint", "int", "bigint"),
    ("timestamp", "timestamp_ntz"),
)
_INTEGERS: Final = r"tinyint|smallint|int|bigint|decimal\(\d+,0\)"
_ACCEPTED_TYPES: Final = {
    "bigint": _INTEGERS,
    "int": _INTEGERS,
    "boolean": f"boolean|string|{_INTEGERS}",
    "timestamp": "timestamp|timestamp_ntz|date|string",
    "string": "string|binary",
    "binary": "binary|string",
}
"""Declared type -> a pattern of the types that other programs may write it in."""
_FLAGGED_COLUMNS: Final = (c.PUT_SEQ, c.PUT_TIME, c.OPEN_ID, c.GROUP_ID, c.MSG_LENGTH)
"""The columns in which an unreadable cell must not be mistaken for a missing value."""


def conform_to_table(frame: DataFrame, table: Table, also: Sequence[str] = ()) -> DataFrame:
    """Apply `cast_to_table`, and also normalize the values if the table is `messages`."""
    typed = cast_to_table(frame, table, also)
    return by_spark.normalize(typed, message_columns(frame)) if table is MESSAGES else typed


def message_columns(frame: DataFrame) -> set[str]:
    """Return the lower-case names of the columns that describe a DataFrame's messages."""
    types = {x.lower(): y for x, y in frame.dtypes}
    calls = [spellings.OPERATION] if types.get(spellings.OPERATION) == "string" else []
    return types.keys() & {*MESSAGES.names, *calls}


def cast_to_table(frame: DataFrame, table: Table, also: Sequence[str] = ()) -> DataFrame:
    """Return a DataFrame cast to a table's declared columns; missing optional ones are null.

    Integers may be wider, and timestamps without a zone are taken as UTC. A table that other
    programs write also gets `unread_` columns, which flag failed casts. The columns in `also` are
    kept. Raise `MissingColumnsError` if a column is missing or has an incompatible type.
    """
    if table.by_anyone and (lower := [x.lower() for x in frame.columns]) != frame.columns:
        frame = frame.toDF(*lower)
    dtypes = dict(frame.dtypes)
    check_column_types(dtypes, table)
    if [*dtypes.items()] == [(x.name, x.type) for x in table.columns]:
        return frame
    columns = [_cast_to_declared(x, dtypes.get(x.name), table).alias(x.name) for x in table.columns]
    lost = [
        (_is_given(x) & _cast_to_declared(x, dtypes[x.name], table).isNull()).alias(
            unread_name(x.name)
        )
        for x in table.columns
        if table.by_anyone and x.name in _FLAGGED_COLUMNS and _cast_may_fail(x, dtypes.get(x.name))
    ]
    if table is MESSAGES and (calls := spellings.OPERATION) in message_columns(frame):
        lost += [F.col(calls), by_spark.is_other_call().alias(unread_name(calls))]
    return frame.select(*columns, *lost, *also)


def _is_given(column: TableColumn) -> Column:
    """True where a cell that needs a cast has a value. A blank ID has none."""
    name = column.name
    return (by_spark.hex_digits(name) if column.type == "binary" else F.col(name)).isNotNull()


def check_column_types(dtypes: Mapping[str, str], table: Table) -> None:
    if wrong := wrong_columns(dtypes, table):
        types = {x.name: x.type for x in table.columns if x.name in wrong}
        raise MissingColumnsError(table.name, types, dtypes)


def wrong_columns(dtypes: Mapping[str, str], table: Table) -> list[str]:
    lowered = {x.lower(): y for x, y in dtypes.items()}
    if table.by_anyone:
        dtypes = lowered
    return [
        x.name
        for x in table.columns
        # PUT is not taken for a `put` that is left out.
        if not (x.optional and x.name not in lowered)
        and not _is_readable_as(dtypes.get(x.name), x, by_anyone=table.by_anyone)
    ]


def unread_name(column: str) -> str:
    return f"unread_{column}"


def unread(frame: DataFrame, column: str) -> Column:
    """Return a Boolean column: true where casting `column` to its declared type lost a value."""
    name = unread_name(column)
    return F.col(name) if name in frame.columns else F.lit(False)


def _cast_to_declared(column: TableColumn, dtype: str | None, table: Table) -> Column:
    """Cast a column from `dtype` to its declared type; null if it is missing or unreadable."""
    cells = F.col(column.name)
    if dtype == column.type:
        return cells
    if dtype is None or (table.by_anyone and column.name in ANNOTATIONS):
        return F.lit(None).cast(column.type)
    if column.type == "timestamp":
        return to_timestamps(cells, dtype)
    if not table.by_anyone:
        return cells.cast(column.type)
    if column.type == "boolean":
        return by_spark.parse_flag(column.name, dtype)
    return (
        by_spark.parse_identifier(column.name)
        if column.type == "binary"
        else try_cast(cells, column.type)
    )


def to_timestamps(cells: Column, dtype: str) -> Column:
    """Cast cells to timestamps. Those without a zone are in UTC, whatever the session's zone."""
    if dtype == "timestamp":
        return cells
    if dtype == "string":
        return _parse_timestamps(cells)
    midnight = "T00:00:00" if dtype == "date" else ""
    return try_cast(F.concat(cells.cast("string"), F.lit(f"{midnight}Z")), "timestamp")


def _parse_timestamps(texts: Column) -> Column:
    """Parse ISO 8601 strings as timestamps; null where one is invalid."""
    parts = {x: F.regexp_extract(texts, ISO_8601, at) for at, x in enumerate(PARTS, 1)}
    filled = {x: F.when(parts[x] == "", y).otherwise(parts[x]) for x, y in PARTS.items()}
    normalized = F.concat(*(filled.get(x, F.lit(x)) for x in SPELLED))
    return F.when(parts["date"] != "", try_cast(normalized, "timestamp"))


def _cast_may_fail(column: TableColumn, dtype: str | None) -> bool:
    if dtype in (None, column.type):
        return False
    return column.type in ("timestamp", "binary") or str(dtype).startswith("decimal")


def _is_readable_as(dtype: str | None, column: TableColumn, *, by_anyone: bool) -> bool:
    if dtype is None:
        return False
    declared = column.type
    if by_anyone and column.name in ANNOTATIONS:
        return True
    if by_anyone:
        constants = "|tinyint|smallint|int|bigint" if column.name in spellings.OPTIONS else ""
        return re.fullmatch(_ACCEPTED_TYPES[declared] + constants, dtype) is not None
    return dtype == declared or any(dtype in kin and declared in kin for kin in _COMPATIBLE_TYPES)
