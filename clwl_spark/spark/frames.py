"""Convert between rows in this process and DataFrames, and other helpers for both engines."""

import re
import uuid
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from functools import cache
from itertools import count
from typing import Any, Final, cast

import pyarrow as pa
import pyarrow.compute as pc
from pyarrow.parquet import write_table
from pyspark.sql import Column, DataFrame, SparkSession
from pyspark.sql import functions as F
from pyspark.sql.types import ArrayType, DataType, MapType, StringType, StructField, StructType

from clwl_spark.spark.conf import broadcast, may_be_restricted
from clwl_spark.spark.embedded import is_embedded, new_scratch_folder
from clwl_spark.spark.internals import (
    collect_with_schema,
    create_frame,
    empty_relation,
    has_jvm,
    local_relation,
    set_cached_schema,
)
from clwl_spark.spark.session_copies import in_session
from clwl_spark.tables.declare import from_arrow_schema, to_arrow_schema
from clwl_spark.tables.portable import collect_arrow, parse_ddl

MAX_LIMIT: Final = 2**31 - 1
"""The greatest value that `DataFrame.limit` accepts."""


INLINE_BYTES: Final = 2**20
"""The embedded engine holds up to this many bytes of rows in a plan. A plan that reads them five
times holds them five times, and the engine accepts no plan above 128 MiB."""

_ROWS: Final = "_clwl_rows"
"""The attribute of a frame that holds its rows."""

_MAX_IN_LIST: Final = 1_000
"""Up to this many values are listed in a query. More are joined."""

Cells = Sequence[Any] | Mapping[str, Any]

Condition = Callable[[Callable[[str], Any]], Any]
"""A test that is written once for Spark and Arrow, such as `lambda col: col("qmgr") == "A"`."""


def frame_from_rows(
    spark: SparkSession, rows: Iterable[Cells], schema: StructType | str
) -> DataFrame:
    """Build a DataFrame from sequences or mappings, held in its plan; naive times are UTC.

    `createDataFrame` with a list would ask a Python worker for the rows each time they are read.
    """
    types = _parse_ddl(schema) if isinstance(schema, str) else schema
    arrow_schema = to_arrow_schema(types)
    names = arrow_schema.names
    cells = [list(map(row.get, names)) if isinstance(row, Mapping) else row for row in rows]
    by_column = zip(*cells, strict=True) if cells else ([] for _ in arrow_schema)
    columns = [pa.array(x, y.type) for x, y in zip(by_column, arrow_schema, strict=True)]
    return frame_from_arrow(spark, pa.table(columns, schema=arrow_schema), types)


@cache
def _parse_ddl(columns: str) -> StructType:
    """Parse a DDL schema. It is cached, because PySpark asks the engine to do that."""
    return cast(StructType, parse_ddl(columns))


def frame_from_arrow(
    spark: SparkSession, table: pa.Table, types: StructType | None = None
) -> DataFrame:
    """Build a DataFrame from an Arrow table. The embedded engine puts a large one in a file.

    Column metadata is dropped from `types`, because Sail takes structs with different comments for
    different types. Empty chunks are dropped too: Spark rejects a column without chunks, and
    ignores the rows after an empty one.
    """
    chunked: pa.Table = table if table.num_rows else table.schema.empty_table()
    bare = chunked.replace_schema_metadata(None)
    # Connect's client does not look for the types of a table without rows.
    schema = from_arrow_schema(bare.schema) if types is None else types
    columns = StructType([StructField(x.name, x.dataType, x.nullable) for x in schema])
    if is_embedded(spark) and bare.nbytes > INLINE_BYTES:
        return _frame_from_scratch_file(spark, bare)
    frame = _inline_for_sail(spark, bare, columns)
    if frame is None:
        batches = [batch for batch in bare.to_batches() if batch.num_rows]
        filled = pa.Table.from_batches(batches, bare.schema) if batches else bare
        frame = create_frame(spark, filled, columns)
    set_cached_schema(frame, columns)
    return with_rows(frame, bare) if bare.nbytes <= INLINE_BYTES else frame


def with_rows(frame: DataFrame, rows: pa.Table) -> DataFrame:
    """Attach an Arrow copy of a DataFrame's rows to it, to save queries; return the frame."""
    setattr(frame, _ROWS, rows)
    return frame


def rows_at_hand(frame: DataFrame) -> pa.Table | None:
    """Return the Arrow copy of its rows that a DataFrame carries; None if it has none.

    They save queries, and let callers leave out steps that no row needs. Prefer the functions
    below, which choose between these rows and a query, so that a caller has only one path.
    """
    return vars(frame).get(_ROWS)


def is_known_empty(frame: DataFrame) -> bool:
    """Return whether a frame is known, without a query, to have no rows."""
    rows = rows_at_hand(frame)
    return rows is not None and not rows.num_rows


def may_have_row(frame: DataFrame, condition: pc.Expression) -> bool:
    """Return False only if it is known, without a query, that no row meets a condition."""
    rows = rows_at_hand(frame)
    return rows is None or bool(rows.filter(condition).num_rows)


def has_row(frame: DataFrame, condition: Condition | None = None) -> bool:
    rows = rows_at_hand(frame)
    if rows is None:
        selected = frame.where(condition(F.col)) if condition else frame
        return not selected.isEmpty()
    matching = rows.filter(condition(pc.field)) if condition else rows
    return bool(matching.num_rows)


def where(frame: DataFrame, condition: Condition) -> DataFrame:
    """Select the rows that meet a condition. Rows at hand stay at hand."""
    selected = frame.where(condition(F.col))
    rows = rows_at_hand(frame)
    return selected if rows is None else with_rows(selected, rows.filter(condition(pc.field)))


def where_in(frame: DataFrame, column: str, values: Sequence[str] | Sequence[int]) -> DataFrame:
    """Select the rows that have one of the values in a column; all rows if `column` is blank."""
    if not column:
        return frame
    if (rows := rows_at_hand(frame)) is not None:
        is_selected = pc.is_in(rows[column], pa.array(values, rows[column].type), skip_nulls=True)
        selected = rows.filter(is_selected)
        if selected.num_rows == rows.num_rows:
            return frame
        return frame_from_arrow(frame.sparkSession, selected, frame.schema)
    if len(values) <= _MAX_IN_LIST:
        return frame.where(F.col(column).isin(list(values)))
    keys = frame_from_rows(frame.sparkSession, ([x] for x in values), frame.select(column).schema)
    return frame.join(broadcast(keys), column, "left_semi")


def where_greatest(rows: pa.Table, column: str) -> pa.Table:
    return rows.filter(pc.equal(rows[column], pc.max(rows[column])))


def count_rows(frame: DataFrame, limit: int | None = None) -> int:
    rows = rows_at_hand(frame)
    if rows is not None:
        return int(rows.num_rows)
    return frame.count() if limit is None else frame.limit(limit).count()


def collect_rows(frame: DataFrame, limit: int | None = None) -> pa.Table:
    """Return a frame's rows in Arrow. A query returns at most `limit` of them."""
    rows = rows_at_hand(frame)
    if rows is not None:
        return rows
    return to_arrow(frame if limit is None else frame.limit(limit))


def collect_dicts(frame: DataFrame) -> list[dict[str, Any]]:
    """Collect rows as Spark does, so a timestamp is in local time and has no zone."""
    return [row.asDict() for row in frame.collect()]


def distinct_values(frame: DataFrame, column: str, limit: int) -> pa.Array:
    """Return the distinct values of a column. A query returns at most `limit` of them."""
    rows = rows_at_hand(frame)
    if rows is None:
        rows = to_arrow(frame.select(column).distinct().limit(limit))
    return rows[column].unique()


def select_distinct(frame: DataFrame, columns: Sequence[str], names: Sequence[str]) -> DataFrame:
    """Select the distinct values of some columns, under new names."""
    rows = rows_at_hand(frame)
    if rows is None:
        renamed = (F.col(column).alias(name) for column, name in zip(columns, names, strict=True))
        return frame.select(*renamed).distinct()
    distinct = rows.group_by(list(columns)).aggregate([])
    return frame_from_arrow(frame.sparkSession, distinct.rename_columns(list(names)))


def distinct_rows(frame: DataFrame, *columns: str) -> list[tuple[str, ...]]:
    """Return the distinct values of some string columns, in no order."""
    rows = rows_at_hand(frame)
    if rows is None:
        return [tuple(row) for row in frame.select(*columns).distinct().collect()]
    return [*dict.fromkeys(zip(*(rows[x].to_pylist() for x in columns), strict=True))]


def _inline_for_sail(spark: SparkSession, table: pa.Table, types: StructType) -> DataFrame | None:
    """Build a DataFrame for Sail straight from Arrow rows; None if `createDataFrame` must."""
    if not is_embedded(spark) or "[ns" in str(table.schema.types):
        return None
    if not table.num_rows:  # Sail divides by zero on a batch without rows.
        return empty_relation(spark, types)

    def encode() -> bytes:
        return _to_ipc_stream(table, pa.schema(map(_with_sail_names, to_arrow_schema(types))))

    return local_relation(spark, table, encode)


def _with_sail_names(field: pa.Field) -> pa.Field:
    """Rename an Arrow field's nested list elements to `item`, as Sail's types require."""
    arrow_type = field.type
    if pa.types.is_list(arrow_type):
        return field.with_type(pa.list_(_with_sail_names(arrow_type.value_field).with_name("item")))
    if pa.types.is_map(arrow_type):
        return field.with_type(
            pa.map_(_with_sail_names(arrow_type.key_field), _with_sail_names(arrow_type.item_field))
        )
    if pa.types.is_struct(arrow_type):
        return field.with_type(pa.struct(map(_with_sail_names, arrow_type)))
    return field


def _to_ipc_stream(table: pa.Table, schema: pa.Schema) -> bytes:
    columns = [x.combine_chunks() for x in table.cast(schema).columns]
    sink = pa.BufferOutputStream()
    with pa.ipc.new_stream(sink, schema) as stream:
        stream.write_batch(pa.record_batch(columns, schema=schema))
    return bytes(sink.getvalue())


def repartition_by_number(frame: DataFrame, partitions: int, column: str) -> DataFrame:
    """Put the rows with each number in a column into a partition of their own, if Spark can."""
    if hasattr(DataFrame, "repartitionById") and not is_embedded(frame.sparkSession):
        return frame.repartitionById(partitions, F.col(column))
    # The number is hashed, so some partitions get several numbers and others none.
    return frame.repartition(partitions, column)


def with_plain_strings(spark: SparkSession, schema: StructType) -> StructType:
    """Adapt the schema of a Python function's result, so that its strings have no collation.

    Connect's client sends the default collation by name, and Spark 4.2 takes that as explicit. A
    Delta table then gets the type `string collate UTF8_BINARY`, which delta-rs cannot read.

    The client caches this schema, which is invalid as JSON. Select the result's columns before
    anything uses its `schema`, as a checkpoint on serverless compute does.
    """

    def plain(kind: DataType) -> DataType:
        if isinstance(kind, StructType):
            return StructType(
                [StructField(x.name, plain(x.dataType), x.nullable, x.metadata) for x in kind]
            )
        if isinstance(kind, ArrayType):
            return ArrayType(plain(kind.elementType), kind.containsNull)
        if isinstance(kind, MapType):
            return MapType(plain(kind.keyType), plain(kind.valueType), kind.valueContainsNull)
        return StringType("") if kind == StringType() else kind

    return schema if has_jvm(spark) or is_embedded(spark) else cast(StructType, plain(schema))


def to_arrow(frame: DataFrame) -> pa.Table:
    """Collect a frame as `toArrow` does, but with one call less on the embedded engine."""
    if not is_embedded(frame.sparkSession):
        return collect_arrow(frame)
    rows, types = typed_rows(frame)
    return rows.cast(to_arrow_schema(types))


def typed_rows(frame: DataFrame) -> tuple[pa.Table, StructType]:
    """Collect a DataFrame, and return its rows as an Arrow table along with its Spark schema.

    On the embedded engine the rows are not cast to that schema.
    """
    if is_embedded(frame.sparkSession):
        return collect_with_schema(frame)
    return collect_arrow(frame), frame.schema


def _frame_from_scratch_file(spark: SparkSession, table: pa.Table) -> DataFrame:
    folder = new_scratch_folder(spark)
    folder.mkdir(parents=True)
    write_table(table, folder / "rows.parquet", compression="lz4")
    return spark.read.parquet(str(folder))


_FIELDS: Final = count()
"""Sail distinguishes two aggregates of structs only by the names of their fields."""


def greatest_by(value: Column | str, *order: Column | str, where: Column | None = None) -> Column:
    """Aggregate like `max_by` with several order columns, for groups that fit into an array.

    If `max_by` orders by a struct, Sail charges each group with a whole batch of rows, and a few
    thousand groups use up any memory. Null sorts lowest, and the greatest value wins a tie. A group
    in which no row meets `where` gives null.
    """
    cells = {f"_{next(_FIELDS)}": F.col(x) if isinstance(x, str) else x for x in (*order, value)}
    row = F.struct(*(x.alias(name) for name, x in cells.items()))
    rows = F.collect_list(row if where is None else F.when(where, row))
    return F.get(F.sort_array(rows, asc=False), 0)[[*cells][-1]]


class NamedFrames:
    """Frames under names for SQL, which do not clash with the session's own views.

    The result of `query` can be read until `forget` is called. With `is_lasting`, it carries the
    frames in its own plan, so it stays valid and leaves nothing in the session.
    """

    def __init__(self, spark: SparkSession, *, is_lasting: bool = False) -> None:
        self._spark = spark
        self._mark = f"clwl_{uuid.uuid4().hex[:12]}"
        self._names: list[str] = []
        self._arguments: dict[str, Any] = {}
        self._queries: dict[str, str] = {}
        # Sail keeps the plan of each temporary view, with its rows, even after it is dropped.
        self._has_views = not (is_lasting or is_embedded(spark) or may_be_restricted(spark))

    def add(self, name: str, frame: DataFrame) -> None:
        if not self._has_views:
            self._arguments[name] = frame
            return
        # A cached frame can belong to the session of an earlier command.
        in_session(frame, self._spark).createOrReplaceTempView(f"{self._mark}_{name}")
        if name not in self._names:
            self._names.append(name)

    def add_query(self, name: str, sql: str) -> None:
        if self._has_views:
            self.add(name, self.query(sql))
        else:  # As an argument, its plan would be repeated in each query that reads it.
            self._queries[name] = sql

    def query(self, sql: str, parameters: dict[str, Any] | list[Any] | None = None) -> DataFrame:
        if not self._has_views:
            return self._query_with_arguments(sql, parameters)
        used = _words_of(sql).intersection(self._names)
        views = ", ".join(f"`{x}` AS (TABLE `{self._mark}_{x}`)" for x in sorted(used))
        # A query within parentheses may begin with a WITH of its own.
        return self._spark.sql(f"WITH {views} (\n{sql}\n)" if views else sql, parameters)

    def _query_with_arguments(
        self, sql: str, parameters: dict[str, Any] | list[Any] | None
    ) -> DataFrame:
        """Pass the frames as arguments, which Connect sends as part of the query."""
        words = _words_of(sql)
        # A query can read only earlier ones. A later one's name is a column or a comment there.
        needed = {}
        for name, definition in reversed(self._queries.items()):
            if name in words:
                needed[name] = definition
                words |= _words_of(definition)
        used = sorted(words.intersection(self._arguments))
        frames = {f"frame_{name}": self._arguments[name] for name in used}

        def escaped(text: str) -> str:  # PySpark formats the text only if there are frames.
            return text.replace("{", "{{").replace("}", "}}") if frames else text

        clauses = [f"`{name}` AS (TABLE {{frame_{name}}})" for name in used]
        clauses += [f"`{name}` AS (\n{escaped(needed[name])}\n)" for name in reversed(needed)]
        text = f"WITH {', '.join(clauses)} (\n{escaped(sql)}\n)" if clauses else sql
        return self._spark.sql(text, parameters, **frames)

    def forget(self) -> None:
        while self._names:
            self._spark.catalog.dropTempView(f"{self._mark}_{self._names.pop()}")


def _words_of(sql: str) -> set[str]:
    return set(re.findall(r"\w+", sql))


@contextmanager
def named_frames(spark: SparkSession) -> Iterator[NamedFrames]:
    """Yield a registry of DataFrames to query by name in SQL, and drop its views afterwards."""
    frames = NamedFrames(spark)
    try:
        yield frames
    finally:
        frames.forget()


@contextmanager
def named_frame(frame: DataFrame) -> Iterator[str]:
    """Register a frame as a temporary view for the block, and yield the view's name."""
    name = f"clwl_{uuid.uuid4().hex[:12]}"
    frame.createOrReplaceTempView(name)
    try:
        yield name
    finally:
        frame.sparkSession.catalog.dropTempView(name)
