"""Two engines for the same gate SQL: SQLite if the rows fit in memory, and Spark otherwise.

Built-in rules use SQL that both understand (`runs_on: any`). A user's rule runs on Spark unless it
declares the same. SQLite starts at once, whereas Spark needs a third of a second per query.
"""

import sqlite3
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass
from itertools import islice
from typing import Any, Final

import pyarrow as pa
from pyspark.errors import PySparkException
from pyspark.sql import DataFrame, SparkSession

from clwl_spark.lakehouse.validate.results import KEPT_ROWS, GateFinding
from clwl_spark.rows import Row
from clwl_spark.spark.frames import NamedFrames, frame_from_arrow
from clwl_spark.spark.materialize import checkpoint

_PRAGMAS: Final = (
    "PRAGMA case_sensitive_like = ON",
    "PRAGMA journal_mode = OFF",
    "PRAGMA temp_store = MEMORY",
)
_ROWS_PER_INSERT: Final = 50_000


@dataclass(frozen=True, slots=True)
class SqlView:
    name: str
    query: str


class SqliteEngine:
    name = "sqlite"

    def __init__(
        self,
        tables: Mapping[str, pa.Table],
        views: Iterable[SqlView],
        indexes: Mapping[str, Sequence[str]],
    ) -> None:
        self._database = sqlite3.connect(":memory:", isolation_level=None)
        for statement in _PRAGMAS:
            self._database.execute(statement)
        self._database.execute("BEGIN")
        for name, table in tables.items():
            self._load_table(name, table)
            self._create_indexes(name, indexes.get(name, ()))
        for view in views:
            self.add_view(view)
            self._create_indexes(view.name, indexes.get(view.name, ()))
        self._database.execute("COMMIT")

    def add_view(self, view: SqlView) -> None:
        self._database.execute(f'CREATE TABLE "{view.name}" AS {view.query}')

    def add_rows(self, name: str, table: pa.Table) -> None:
        """Load an Arrow table into SQLite, so that quality rules can query it by name."""
        self._database.execute(f'DROP TABLE IF EXISTS "{name}"')
        self._load_table(name, table)

    def failing(self, sql: str, max_rows: int = KEPT_ROWS) -> GateFinding:
        """Run a quality rule's SQL; return the number and first of its rows, or the SQL error."""
        try:
            cursor = self._database.execute(sql)
            if cursor.description is None:
                return GateFinding(0, error="the SQL is not a query")
            names = [column[0] for column in cursor.description]
            rows = tuple(
                dict(zip(names, values, strict=True)) for values in islice(cursor, max_rows)
            )
            remaining = sum(1 for _ in cursor)
        except sqlite3.Error as error:
            return GateFinding(0, error=str(error))
        return GateFinding(len(rows) + remaining, rows)

    def close(self) -> None:
        self._database.close()

    def _create_indexes(self, name: str, indexes: Sequence[str]) -> None:
        """Index a table. Each index is a list of columns in SQL, such as "qmgr, queue"."""
        for columns in indexes:
            self._database.execute(f'CREATE INDEX "{name} by {columns}" ON "{name}" ({columns})')

    def _load_table(self, name: str, table: pa.Table) -> None:
        columns = ", ".join(
            f'"{column.name}" {_sqlite_type(column.type)}' for column in table.schema
        )
        self._database.execute(f'CREATE TABLE "{name}" ({columns})')
        placeholders = ", ".join("?" * table.num_columns)
        insert = f'INSERT INTO "{name}" VALUES ({placeholders})'  # noqa: S608  (our own names)
        for batch in table.to_batches(_ROWS_PER_INSERT):
            cells = (_sqlite_values(column) for column in batch.columns)
            self._database.executemany(insert, zip(*cells, strict=True))


class SparkSqlEngine:
    name = "spark"

    def __init__(
        self, spark: SparkSession, tables: Mapping[str, DataFrame], views: Iterable[SqlView]
    ) -> None:
        self._spark = spark
        self._named = NamedFrames(spark)
        self._large: set[str] = set()
        for name, frame in tables.items():
            self._add_checkpointed(name, frame)
        for view in views:
            self.add_view(view)

    def add_view(self, view: SqlView) -> None:
        self._add_checkpointed(view.name, self._named.query(view.query))

    def failing(self, sql: str, max_rows: int = KEPT_ROWS) -> GateFinding:
        """Run a quality rule's SQL; return the number and first of its rows, or the SQL error."""
        try:
            frame = self._named.query(sql)
            rows = tuple(jsonable_row(row.asDict(recursive=True)) for row in frame.take(max_rows))
            failing = len(rows) if len(rows) < max_rows else frame.count()
        except PySparkException as error:
            first_line = str(error).strip().partition("\n")[0]
            return GateFinding(0, error=first_line.strip() or "unknown error")
        return GateFinding(failing, rows)

    def add_rows(self, name: str, table: pa.Table) -> None:
        """Load an Arrow table into Spark, so that quality rules can query it by name."""
        self._add_checkpointed(name, frame_from_arrow(self._spark, table))

    def add_large(self, name: str, frame: DataFrame) -> None:
        """Register a DataFrame under a name for Spark SQL queries, without copying its rows."""
        if name not in self._large:
            self._large.add(name)
            self._named.add(name, frame)

    def close(self) -> None:
        """Unregister the tables and views that were added to Spark for the quality rules."""
        self._named.forget()

    def _add_checkpointed(self, name: str, frame: DataFrame) -> None:
        # Views are built on views. Without a checkpoint, their plans would double at each level
        # and fill the memory.
        self._named.add(name, checkpoint(frame))


def _sqlite_type(arrow_type: pa.DataType) -> str:
    if pa.types.is_signed_integer(arrow_type) or pa.types.is_boolean(arrow_type):
        return "INTEGER"
    return "REAL" if pa.types.is_floating(arrow_type) else "TEXT"


def _sqlite_values(column: pa.Array) -> list[Any]:
    cells: list[Any] = column.to_pylist()
    kind = column.type
    if pa.types.is_timestamp(kind) or pa.types.is_date(kind) or pa.types.is_nested(kind):
        return [None if cell is None else str(cell) for cell in cells]
    return cells


def jsonable_row(row: Row) -> Row:
    """Return a row with every value that JSON cannot hold converted to text."""
    return {
        name: value if isinstance(value, str | int | float | bool | None) else str(value)
        for name, value in row.items()
    }
