"""DataFrame helpers that work on both Spark and Sail."""

import re
import uuid
from collections.abc import Iterable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from functools import cache
from itertools import count
from typing import Any, Final, cast

import pyarrow as pa
import pyarrow.compute as pc
from pyarrow.parquet import write_table
from pyspark.sql import Column, DataFrame, SparkSession
from pyspark.sql import functions as F
from pyspark.sql.types import DataType, StructField, StructType

from clwl_spark.spark.embedded import is_embedded, new_scratch_folder
from clwl_spark.spark.internals import (
    collect_with_schema,
    empty_relation,
    known_to_have,
    local_relation,
)
from clwl_spark.tables.declare import from_arrow_schema, to_arrow_schema

# MERGED frames:
# Rows of this process as frames of Spark's.


MOST_ROWS: Final = 2**31 - 1
"""The greatest limit that a frame takes."""


INLINE_BYTES: Final = 2**20
"""Rows of so many bytes are held in a plan of the embedded engine's. A plan that reads them five
times holds them five times, and no plan above 128 MiB reaches the engine."""

_ROWS: Final = "_clwl_rows"
"""Attribute of a frame: its rows."""

_NAMED: Final = 1_000
"""Values that a query names; more are joined with."""

Cells = Sequence[Any] | Mapping[str, Any]


def frame_from_rows(
    spark: SparkSession, rows: Iterable[Cells], schema: StructType | str
) -> DataFrame:
    """Rows as a frame whose plan holds them.

    Spark's own way with a list asks a Python worker for the rows, whenever they are read.

    Args:
        spark: the session.
        rows: cells in the order of the schema, or by name; a moment without zone is in UTC.
        schema: the columns, as types or in Spark's words.
    """
    types = _parsed(schema) if isinstance(schema, str) else schema
    wanted = to_arrow_schema(types)
    names = wanted.names
    cells = [_in_order(row, names) for row in rows]
    by_column = zip(*cells, strict=True) if cells else ([] for _ in wanted)
    columns = [pa.array(x, y.type) for x, y in zip(by_column, wanted, strict=True)]
    return frame_from_arrow(spark, pa.table(columns, schema=wanted), types)


@cache
def _parsed(columns: str) -> StructType:
    """Columns in Spark's words, which PySpark sends to its engine to have them read."""
    return cast(StructType, DataType.fromDDL(columns))


def frame_from_arrow(
    spark: SparkSession, table: pa.Table, types: StructType | None = None
) -> DataFrame:
    """A table as a frame whose plan holds its rows; on the embedded engine, few rows.

    A column without chunks, as that of a table read without rows may be, is none that Spark takes;
    and what is behind a chunk without rows it leaves out.

    Args:
        spark: the session.
        table: the rows.
        types: of the columns; None = as the table has them. What is said of a column beside its
            type is left out: with comments in them, Sail takes structs of two columns for two
            types.
    """
    whole: pa.Table = table if table.num_rows else table.schema.empty_table()
    bare = whole.replace_schema_metadata(None)
    # Connect's client does not look for the types of a table without rows.
    schema = from_arrow_schema(bare.schema) if types is None else types
    columns = StructType([StructField(x.name, x.dataType, x.nullable) for x in schema])
    if is_embedded(spark) and bare.nbytes > INLINE_BYTES:
        return _in_a_file(spark, bare)
    frame = _local_relation(spark, bare, columns) or spark.createDataFrame(
        _without_gaps(bare), columns
    )
    known_to_have(frame, columns)
    return with_rows(frame, bare) if bare.nbytes <= INLINE_BYTES else frame


def _without_gaps(table: pa.Table) -> pa.Table:
    """A table whose chunks all have rows, unless it has none at all."""
    batches = table.to_batches()
    if all(x.num_rows for x in batches):
        return table
    return pa.Table.from_batches([x for x in batches if x.num_rows], table.schema)


def with_rows(frame: DataFrame, rows: pa.Table) -> DataFrame:
    """A frame of which its rows are known here."""
    setattr(frame, _ROWS, rows)
    return frame


def rows_at_hand(frame: DataFrame) -> pa.Table | None:
    """The rows of a frame whose plan holds them; None = of another one, they are not here.

    What no row has need not be looked for: plans are smaller then, and planned faster.
    """
    return vars(frame).get(_ROWS)


def is_known_empty(frame: DataFrame) -> bool:
    """Whether a frame's rows are at hand, and there are none."""
    rows = rows_at_hand(frame)
    return rows is not None and not rows.num_rows


def distinct_rows(frame: DataFrame, *columns: str) -> list[tuple[str, ...]]:
    """The distinct rows of these columns of texts, in no order."""
    rows = rows_at_hand(frame)
    if rows is None:
        return [tuple(row) for row in frame.select(*columns).distinct().collect()]
    return [*dict.fromkeys(zip(*(rows[x].to_pylist() for x in columns), strict=True))]


def _local_relation(spark: SparkSession, table: pa.Table, types: StructType) -> DataFrame | None:
    """A frame of the embedded engine's whose plan holds the rows; None where PySpark makes it.

    PySpark would ask the server for a dozen settings before, and write the rows down anew in each
    plan that has them. It would send their types along as JSON, which Sail tries to read as SQL
    twice, wherever a plan has the rows; so they go in Sail's own types, and nothing is said.
    """
    if not is_embedded(spark) or "[ns" in str(table.schema.types):
        return None
    if not table.num_rows:  # Sail divides by zero on a batch without rows.
        return empty_relation(spark, types)

    def encode() -> bytes:
        return _as_stream(table, pa.schema(map(_as_of_sail, to_arrow_schema(types))))

    return local_relation(spark, table, encode)


def _as_of_sail(field: pa.Field) -> pa.Field:
    """A column whose lists call their elements as Sail's do; to Sail, others are other types."""
    arrow_type = field.type
    if pa.types.is_list(arrow_type):
        return field.with_type(pa.list_(_as_of_sail(arrow_type.value_field).with_name("item")))
    if pa.types.is_map(arrow_type):
        return field.with_type(
            pa.map_(_as_of_sail(arrow_type.key_field), _as_of_sail(arrow_type.item_field))
        )
    if pa.types.is_struct(arrow_type):
        return field.with_type(pa.struct(map(_as_of_sail, arrow_type)))
    return field


def _as_stream(table: pa.Table, schema: pa.Schema) -> bytes:
    """Rows as an Arrow stream of one batch, in these types."""
    columns = [x.combine_chunks() for x in table.cast(schema).columns]
    sink = pa.BufferOutputStream()
    with pa.ipc.new_stream(sink, schema) as stream:
        stream.write_batch(pa.record_batch(columns, schema=schema))
    return bytes(sink.getvalue())


def with_one_of(frame: DataFrame, column: str, values: Sequence[str] | Sequence[int]) -> DataFrame:
    """The rows that have one of the values in a column; all rows where none is named."""
    if not column:
        return frame
    if (rows := rows_at_hand(frame)) is not None:
        is_wanted = pc.is_in(rows[column], pa.array(values, rows[column].type), skip_nulls=True)
        return frame_from_arrow(frame.sparkSession, rows.filter(is_wanted), frame.schema)
    if len(values) <= _NAMED:
        return frame.where(F.col(column).isin(list(values)))
    wanted = frame_from_rows(frame.sparkSession, ([x] for x in values), frame.select(column).schema)
    return frame.join(F.broadcast(wanted), column, "left_semi")


def repartition_by_number(frame: DataFrame, partitions: int, column: str) -> DataFrame:
    """Put the rows with each number in a column into a partition of their own, if Spark can."""
    if hasattr(DataFrame, "repartitionById") and not is_embedded(frame.sparkSession):
        return frame.repartitionById(partitions, F.col(column))
    # The number is hashed, so some partitions get several numbers and others none.
    return frame.repartition(partitions, column)


def to_arrow(frame: DataFrame) -> pa.Table:
    """A frame's rows, as by `toArrow`."""
    if not is_embedded(frame.sparkSession):
        return frame.toArrow()
    rows, types = typed_rows(frame)
    return rows.cast(to_arrow_schema(types))


def typed_rows(frame: DataFrame) -> tuple[pa.Table, StructType]:
    """A frame's rows and their types; those of the embedded engine are not cast to them.

    There they come together: `toArrow` would have the types worked out before.
    """
    if is_embedded(frame.sparkSession):
        return collect_with_schema(frame)
    return frame.toArrow(), frame.schema


def _in_a_file(spark: SparkSession, table: pa.Table) -> DataFrame:
    """A frame whose rows are in a file of the session: plans name it, wherever they read it."""
    folder = new_scratch_folder(spark)
    folder.mkdir(parents=True)
    write_table(table, folder / "rows.parquet", compression="lz4")
    return spark.read.parquet(str(folder))


def _in_order(row: Cells, names: Sequence[str]) -> Sequence[Any]:
    return [row.get(x) for x in names] if isinstance(row, Mapping) else row


# MERGED aggregates:
# Aggregates that are written otherwise than Spark's own, so that every engine has them.


_FIELDS: Final = count()
"""Sail tells two aggregates of structs apart by the names of their fields alone."""


def greatest_by(value: Column | str, *order: Column | str, where: Column | None = None) -> Column:
    """`max_by` of several columns, for groups whose rows fit into an array.

    Where `max_by` or `min_by` is given a struct to order by, Sail charges each group with a whole
    batch of rows: some thousand groups use up any memory.

    Args:
        value: of the group's greatest row; of equal rows, the greatest value.
        order: what rows are compared by; null is least.
        where: the rows that count; None = all. A group without one gives null.
    """
    cells = {f"_{next(_FIELDS)}": F.col(x) if isinstance(x, str) else x for x in (*order, value)}
    row = F.struct(*(x.alias(name) for name, x in cells.items()))
    rows = F.collect_list(row if where is None else F.when(where, row))
    return F.get(F.sort_array(rows, asc=False), 0)[[*cells][-1]]


# MERGED temp_views:
# Frames that SQL calls by name, in a session that is left as it was.


class NamedFrames:
    """Frames by the names that SQL has for them, whatever the session calls so.

    A frame of a query that was asked by these names can be read as long as they are kept.
    """

    def __init__(self, spark: SparkSession) -> None:
        """Name nothing yet."""
        self._spark = spark
        self._mark = f"clwl_{uuid.uuid4().hex[:12]}"
        self._names: list[str] = []

    def add(self, name: str, frame: DataFrame) -> None:
        """Give a frame a name, which may replace an earlier frame."""
        frame.createOrReplaceTempView(f"{self._mark}_{name}")
        if name not in self._names:
            self._names.append(name)

    def query(self, sql: str) -> DataFrame:
        """The rows of a query, as a frame."""
        used = set(re.findall(r"\w+", sql)).intersection(self._names)
        named = ", ".join(f"`{x}` AS (TABLE `{self._mark}_{x}`)" for x in sorted(used))
        # A query within parentheses may begin with a WITH of its own.
        return self._spark.sql(f"WITH {named} (\n{sql}\n)" if named else sql)

    def forget(self) -> None:
        """Take all names back."""
        while self._names:
            self._spark.catalog.dropTempView(f"{self._mark}_{self._names.pop()}")


@contextmanager
def named_frames(spark: SparkSession) -> Iterator[NamedFrames]:
    """Lend names for frames, for the block."""
    named = NamedFrames(spark)
    try:
        yield named
    finally:
        named.forget()


@contextmanager
def named_frame(frame: DataFrame) -> Iterator[str]:
    """Lend a name for a frame, for the block; it is the frame's session that knows it."""
    name = f"clwl_{uuid.uuid4().hex[:12]}"
    frame.createOrReplaceTempView(name)
    try:
        yield name
    finally:
        frame.sparkSession.catalog.dropTempView(name)
