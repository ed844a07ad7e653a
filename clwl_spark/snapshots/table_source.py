"""Where the rules and the analyses read tables from, whether or not a lake stores them."""

from abc import ABC, abstractmethod
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from functools import cache
from typing import Any, Self, cast

import pyarrow as pa
import pyarrow.compute as pc
from pyarrow.dataset import Dataset, dataset
from pyspark.sql import DataFrame, SparkSession
from pyspark.sql import functions as F

from clwl_spark.mq.text.lists import among
from clwl_spark.spark.embedded import is_embedded
from clwl_spark.spark.frames import frame_from_arrow, rows_at_hand, to_arrow, where_greatest
from clwl_spark.tables import TABLES
from clwl_spark.tables import columns as c
from clwl_spark.tables.declare import to_arrow_schema

Values = Sequence[str] | Sequence[int]


class TableSource(ABC):
    """Read access to the contract's tables. A lake, tables in memory and a snapshot provide it.

    Each method can select the rows that have one of `values` in `column`.

    Attributes:
        spark: the caller's session; it is used as it is and never stopped.
        root: where the tables are, for messages.
    """

    spark: SparkSession
    root: str

    @abstractmethod
    def exists(self, table: str) -> bool:
        """Return whether the source has the table."""

    @abstractmethod
    def read_or_empty(self, table: str, column: str = "", values: Values = ()) -> DataFrame:
        """Return a table's rows as a DataFrame; empty if the table is missing."""

    @abstractmethod
    def few_in_memory(
        self,
        table: str,
        column: str = "",
        values: Values = (),
        most: int | None = None,
        *,
        names: Sequence[str] = (),
    ) -> pa.Table | None:
        """Read a table into Arrow without Spark; None if impossible or over `most` rows.

        `names` selects columns.
        """

    @abstractmethod
    def reads_directly(self, table: str, column: str = "", values: Values = ()) -> bool:
        """Return whether these rows can be read without a Spark query, if they are few enough."""

    def look_again(self) -> None:  # noqa: B027  (only a lake has other writers)
        """Make the next reads see all that other writers have committed, even within a step."""

    def read_together(self, tables: Iterable[str]) -> None:  # noqa: B027  (as above)
        """Announce that these small tables are read next, in case one query can fetch them all."""

    @property
    def is_embedded(self) -> bool:
        return is_embedded(self.spark)

    @property
    def has_group_objects(self) -> bool:
        """Whether each member of a queue-sharing group already has the group's objects."""
        return False

    @property
    def is_local(self) -> bool:
        """Whether this process can read the tables without Spark."""
        return True

    def arrow_schema(self, table: str, names: Sequence[str] = ()) -> pa.Schema:
        """Return the table's columns, or those in `names`, with Arrow's types."""
        return self.declared_schema(table, names)

    def declared_schema(self, table: str, names: Sequence[str] = ()) -> pa.Schema:
        """Return `arrow_schema` with all columns on request, as rows are read."""
        schema = _arrow_schema(table)
        return pa.schema([column for column in schema if column.name in names]) if names else schema

    def read(self, table: str, column: str = "", values: Values = ()) -> DataFrame:
        """Return a table's rows as a DataFrame. Only a lake raises an error if it is missing."""
        return self.read_or_empty(table, column, values)

    def in_memory(
        self,
        table: str,
        column: str = "",
        values: Values = (),
        *,
        names: Sequence[str] = (),
        or_empty: bool = True,
    ) -> pa.Table:
        """Read a table into Arrow, with a query if necessary; `or_empty` allows a missing one."""
        # A required table that is missing is left to `read`, which raises the error.
        if or_empty or not self._is_absent(table):
            rows = self.few_in_memory(table, column, values, names=names)
            if rows is not None:
                return rows
        schema = self.declared_schema(table, names)
        read = self.read_or_empty if or_empty else self.read
        return to_arrow(read(table, column, values).select(*schema.names)).cast(schema)

    def rows(self, table: str, column: str = "", values: Values = ()) -> list[dict[str, Any]]:
        """Return a required table's rows as dicts, with UTC timestamps and maps as pairs."""
        rows = self.in_memory(table, column, values, or_empty=False)
        return cast("list[dict[str, Any]]", rows.to_pylist())

    def tables_of(self, snapshot_id: str, tables: Iterable[str]) -> dict[str, pa.Table]:
        """Read a snapshot's rows of some tables into Arrow, by table."""
        tables = list(tables)
        self.read_together(tables)
        return {table: self.in_memory(table, c.SNAPSHOT_ID, [snapshot_id]) for table in tables}

    def is_known_without(self, table: str, column: str, values: Values) -> bool:
        """Return whether it is known, without a query, that no row has one of some values."""
        # With a limit of 0 rows, the result is None if there is any, or if a query would be needed.
        return self.few_in_memory(table, column, values, 0, names=[column]) is not None

    def greatest(self, table: str, column: str) -> list[dict[str, Any]]:
        """Return a small table's rows that have the greatest number in a column, as dicts."""
        return list(where_greatest(self.in_memory(table), column).to_pylist())

    def count(self, table: str) -> int:
        return self.read_or_empty(table).count()

    def scan(self, table: str, column: str, values: Sequence[str]) -> Dataset | DataFrame:
        """Read the rows with one of `values` in a column, and maybe more, for further filtering.

        The result is an Arrow dataset if they fit in memory, and otherwise a DataFrame.
        """
        rows = self.few_in_memory(table, column, values)
        return self.read_or_empty(table, column, values) if rows is None else dataset(rows)

    def _is_absent(self, table: str) -> bool:
        return not self.exists(table)


class WritableSource(TableSource):
    """A source that also keeps the plans that are made from it."""

    @abstractmethod
    def add_rows(self, table: str, rows: DataFrame | pa.Table) -> None:
        """Append rows to a table. They must be computed already, and few enough to count."""

    def arrow_rows(self, table: str, rows: Iterable[Sequence[Any]]) -> pa.Table:
        """Build an Arrow table with a lake table's schema from tuples in column order."""
        dicts = [dict(zip(TABLES[table].names, row, strict=True)) for row in rows]
        return pa.Table.from_pylist(dicts, schema=self.declared_schema(table))


@dataclass(frozen=True)
class MemoryTables(WritableSource):
    """Tables that no lake stores: Arrow tables, or DataFrames if they are too large to hold.

    Attributes:
        tables: by name, with the contract's columns.
        arguments: the command-line arguments that name the files that they were read from.
        base: supplies the tables that are not in `tables`.
    """

    spark: SparkSession
    tables: dict[str, pa.Table | DataFrame] = field(repr=False, compare=False)
    arguments: Sequence[str] = field(default=(), compare=False)
    root: str = "memory://files"
    base: TableSource | None = field(default=None, repr=False, compare=False)

    @classmethod
    def over(cls, base: TableSource, tables: Mapping[str, pa.Table | DataFrame]) -> Self:
        return cls(base.spark, {**tables}, root=base.root, base=base)

    @property
    def is_local(self) -> bool:
        return self.base is None or self.base.is_local

    def add_rows(self, table: str, rows: DataFrame | pa.Table) -> None:
        schema = self.declared_schema(table)
        if isinstance(rows, DataFrame):
            in_memory = rows_at_hand(rows)
            rows = to_arrow(rows.select(*schema.names)) if in_memory is None else in_memory
        new = rows.select(schema.names).cast(schema)
        self.tables[table] = pa.concat_tables([self.in_memory(table), new])

    def _delegate(self, table: str) -> TableSource | None:
        return None if table in self.tables else self.base

    def exists(self, table: str) -> bool:
        if other := self._delegate(table):
            return other.exists(table)
        return table in self.tables

    def reads_directly(self, table: str, column: str = "", values: Values = ()) -> bool:
        if other := self._delegate(table):
            return other.reads_directly(table, column, values)
        return not isinstance(self.tables.get(table), DataFrame)

    def few_in_memory(
        self,
        table: str,
        column: str = "",
        values: Values = (),
        most: int | None = None,
        *,
        names: Sequence[str] = (),
    ) -> pa.Table | None:
        """Return a table's matching rows as Arrow; None if it is held as a DataFrame.

        The row limit `most` applies only to tables read from `base`.
        """
        if other := self._delegate(table):
            return other.few_in_memory(table, column, values, most, names=names)
        rows = (
            self.tables[table] if self.exists(table) else self.declared_schema(table).empty_table()
        )
        return None if isinstance(rows, DataFrame) else select_rows(rows, column, values, names)

    def read_or_empty(self, table: str, column: str = "", values: Values = ()) -> DataFrame:
        if other := self._delegate(table):
            return other.read_or_empty(table, column, values)
        rows = self.tables.get(table)
        if isinstance(rows, DataFrame):
            return rows.where(F.col(column).isin(*values)) if column else rows
        return frame_from_arrow(self.spark, self.in_memory(table, column, values))


def select_rows(rows: pa.Table, column: str, values: Values, names: Sequence[str] = ()) -> pa.Table:
    if column:
        rows = rows.filter(pc.is_in(rows[column], pa.array(values, rows[column].type)))
    if names:
        rows = rows.select(among(rows.column_names, names))
    return rows


def with_snapshot_id(rows: pa.Table, snapshot_id: str) -> pa.Table:
    position = rows.column_names.index(c.SNAPSHOT_ID)
    return rows.set_column(position, rows.field(position), pa.repeat(snapshot_id, rows.num_rows))


def by_snapshot_id(rows: pa.Table) -> dict[str, dict[str, Any]]:
    """Index the rows of a table that has one for each snapshot."""
    return {row[c.SNAPSHOT_ID]: row for row in rows.to_pylist()}


def collect_column(frame: DataFrame, column: str) -> list[Any]:
    return [row[column] for row in frame.select(column).collect()]


def column_tuples(rows: pa.Table, *columns: str) -> list[tuple[Any, ...]]:
    return list(zip(*(rows[column].to_pylist() for column in columns), strict=True))


@cache
def _arrow_schema(table: str) -> pa.Schema:
    return to_arrow_schema(TABLES[table].schema)
