"""Table and column declarations, and their Spark and Arrow types."""

from collections.abc import Container, Sequence
from dataclasses import dataclass, replace
from enum import StrEnum
from inspect import signature
from typing import Any, Final

import pyarrow as pa
from pyspark.sql.pandas import types as spark_types
from pyspark.sql.types import (
    ArrayType,
    BinaryType,
    BooleanType,
    DataType,
    DateType,
    DoubleType,
    IntegerType,
    LongType,
    MapType,
    StringType,
    StructField,
    StructType,
    TimestampType,
)

# Before 4.2, PySpark has moments in UTC without being asked.
_IN_UTC: Final[dict[str, Any]] = (
    {"timezone": "UTC"} if "timezone" in signature(spark_types.to_arrow_type).parameters else {}
)


def to_arrow_type(type_: DataType) -> pa.DataType:
    """Convert a Spark type to Arrow, with timestamps in UTC on every PySpark version."""
    return spark_types.to_arrow_type(type_, **_IN_UTC)


def to_arrow_schema(types: StructType) -> pa.Schema:
    """Convert a Spark schema to Arrow, with timestamps in UTC on every PySpark version."""
    return spark_types.to_arrow_schema(types, **_IN_UTC)


def from_arrow_schema(schema: pa.Schema) -> StructType:
    """Convert an Arrow schema to Spark. A timestamp without a zone stays without one."""
    return spark_types.from_arrow_schema(schema, prefer_timestamp_ntz=True)


_TYPES: Final[dict[str, DataType]] = {
    type_.simpleString(): type_
    for type_ in (
        StringType(),
        LongType(),
        IntegerType(),
        DoubleType(),
        BooleanType(),
        TimestampType(),
        DateType(),
        BinaryType(),
        ArrayType(StringType()),
        ArrayType(LongType()),
        MapType(StringType(), LongType()),
        MapType(StringType(), StringType()),
    )
}
"""Spark types by name. Spark's own parser of these names needs a JVM, which workers lack."""
FOR_ANALYSTS: Final = "For analysts."
"""The start of the comments of the few tables that an analyst needs, for catalogs to show."""


@dataclass(frozen=True, slots=True)
class Column:
    """A column's name, Spark type and description, and the CHECK constraint from MQ's ranges.

    `reason` describes a value that fails `check`. A missing `optional` column is read as null.
    One that is also `on_request` is added only for the feature that needs it, because a new column
    breaks the positional inserts and the streams of the table's other users.
    """

    name: str
    type: str
    comment: str
    key: bool = False
    check: str | None = None
    reason: str = ""
    nullable_key: bool = False
    optional: bool = False
    on_request: bool = False

    @property
    def required(self) -> bool:
        """Whether the column is NOT NULL in its Delta table, as all keys but nullable ones are."""
        return self.key and not self.nullable_key


@dataclass(frozen=True, slots=True)
class Table:
    """A table's name, description and columns, in order.

    Attributes:
        change_feed: Delta's change data feed is enabled.
        skipped_by: the columns with min/max statistics for file skipping; none = the first 32.
        by_anyone: other programs write it, possibly with other types (see `require`).
    """

    name: str
    comment: str
    columns: tuple[Column, ...]
    change_feed: bool = False
    skipped_by: tuple[str, ...] = ()
    by_anyone: bool = False

    @property
    def keys(self) -> tuple[str, ...]:
        return tuple(column.name for column in self.columns if column.key)

    @property
    def schema(self) -> StructType:
        """The Spark schema; required columns are not nullable."""
        fields = [
            StructField(x.name, _TYPES[x.type], not x.required, {"comment": x.comment})
            for x in self.columns
        ]
        return StructType(fields)

    @property
    def names(self) -> list[str]:
        return [column.name for column in self.columns]

    def only_columns(self, *names: str) -> list[Column]:
        """Select columns by name. They keep the table's order."""
        return [column for column in self.columns if column.name in names]

    def without_columns(self, *names: str) -> list[Column]:
        return [column for column in self.columns if column.name not in names]

    def as_stored(self, existing: Container[str] = ()) -> "Table":
        """Return the declaration without the columns on request that a stored table lacks."""
        columns = (each for each in self.columns if not each.on_request or each.name in existing)
        return replace(self, columns=tuple(columns))

    def requesting(self, name: str) -> "Table":
        """Return a declaration with which a column on request is created too."""
        columns = (
            replace(column, on_request=False) if column.name == name else column
            for column in self.columns
        )
        return replace(self, columns=tuple(columns))

    def arrow(self, names: Sequence[str]) -> pa.Schema:
        """Return the Arrow schema of the named columns, all of them nullable."""
        types = {column.name: _TYPES[column.type] for column in self.columns}
        return pa.schema([(name, to_arrow_type(types[name])) for name in names])


def key(name: str, comment: str, type_: str = "string") -> Column:
    return Column(name, type_, comment, key=True)


def word(
    name: str, words: type[StrEnum] | tuple[str, ...], comment: str, *, optional: bool = False
) -> Column:
    values = ", ".join(f"'{word}'" for word in words)
    check = f"{name} IS NULL OR {name} IN ({values})"
    return Column(
        name, "string", comment, check=check, reason=f"is not one of {values}", optional=optional
    )


def key_word(name: str, words: tuple[str, ...], comment: str) -> Column:
    values = ", ".join(f"'{word}'" for word in words)
    check = f"{name} IN ({values})"
    return Column(name, "string", comment, key=True, check=check, reason=f"is not one of {values}")


def number(name: str, low: int, high: int, comment: str) -> Column:
    check = f"{name} IS NULL OR {name} BETWEEN {low} AND {high}"
    return Column(name, "int", comment, False, check, f"is out of range {low}..{high}")


def text(name: str, comment: str, *, optional: bool = False) -> Column:
    return Column(name, "string", comment, optional=optional)


def boolean(name: str, comment: str, *, optional: bool = False) -> Column:
    return Column(name, "boolean", comment, optional=optional)
