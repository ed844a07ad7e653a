"""The calls that differ between PySpark 3.5 and 4, in a form that works on both.

Only a classic session is supported on 3.5, so its branches can use the JVM. They also use private
members, which no longer change in that release line. A test keeps the calls that need PySpark 4 out
of the other modules.
"""

from collections.abc import Callable, Iterator
from typing import Any, Final, TypeVar

import pyarrow as pa
import pyspark
from pyspark.errors import PySparkException
from pyspark.sql import Column, DataFrame, SparkSession, types
from pyspark.sql import functions as F
from pyspark.sql.pandas.conversion import SparkConversionMixin
from pyspark.sql.pandas.serializers import ArrowStreamSerializer

from clwl_spark.tables.declare import to_arrow_schema

# ruff: noqa: SLF001  (see above)

Result = TypeVar("Result")

IS_SPARK_3: Final = pyspark.__version__.startswith("3.")
CLASSIC_PACKAGE: Final = "sql" if IS_SPARK_3 else "sql.classic"
"""The package of the JVM's `Dataset` and `SparkSession`, under `org.apache.spark`."""
VARIANT_TYPES: Final[tuple[type[types.DataType], ...]] = () if IS_SPARK_3 else (types.VariantType,)
_BATCH_ROWS: Final = 10_000
"""Spark's default for the rows of one Arrow batch."""
_REBASE_MODES: Final = (
    "spark.sql.parquet.datetimeRebaseModeInRead",
    "spark.sql.parquet.datetimeRebaseModeInWrite",
)

# Columns


def try_cast(cells: Column, type_name: str) -> Column:
    """Cast cells to a type; null where that fails, whether or not ANSI mode is on."""
    if not IS_SPARK_3:
        return cells.try_cast(type_name)
    # Spark 3.5 has TRY_CAST only in SQL text, which cannot contain a `Column`.
    jvm: Any = pyspark.SparkContext._jvm
    sql = jvm.org.apache.spark.sql
    expressions = sql.catalyst.expressions
    java_column: Any = cells._jc
    target = sql.types.DataType.fromDDL(type_name)
    no_zone = jvm.scala.Option.empty()
    cast = expressions.Cast(java_column.expr(), target, no_zone, expressions.EvalMode.TRY())
    return Column(sql.Column(cast))


def nullif(cells: Column | str, value: Column) -> Column:
    if IS_SPARK_3:  # Its `F.nullif` asks for the type of a column that is not resolved yet.
        return F.call_function("nullif", cells, value)
    return F.nullif(cells, value)


def array_position(array: Column, value: Column) -> Column:
    """Return the first position of a value in an array, counted from 1; 0 if it is missing."""
    if IS_SPARK_3:  # Its `F.array_position` accepts only a constant.
        return F.call_function("array_position", array, value)
    return F.array_position(array, value)


def make_valid_utf8(cells: Column | str) -> Column:
    if IS_SPARK_3:  # `encode` first decodes the bytes into a Java string, which replaces them.
        return F.encode(cells, "UTF-8").cast("string")
    return F.make_valid_utf8(cells)


def is_valid_utf8(name: str) -> Column:
    if IS_SPARK_3:
        return make_valid_utf8(name) == F.col(name)
    return F.is_valid_utf8(name)


# Arrow


def collect_arrow(frame: DataFrame) -> pa.Table:
    """Collect a frame as an Arrow table. Use `frames.to_arrow`, which also suits Sail."""
    if not IS_SPARK_3:
        return frame.toArrow()
    schema = to_arrow_schema(frame.schema)
    batches = frame._collect_as_arrow()  # type: ignore[operator]
    return pa.Table.from_batches(batches).cast(schema) if batches else schema.empty_table()


def classic_frame(spark: SparkSession, rows: pa.Table, schema: types.StructType) -> DataFrame:
    """Build a frame from Arrow rows, without making the classic session the active one."""
    if not IS_SPARK_3:
        return SparkConversionMixin.createDataFrame(spark, rows, schema)
    # PySpark 3.5 accepts only pandas, which would turn integers with nulls into floats.
    # It sends that frame's Arrow batches in this way.
    wanted = to_arrow_schema(schema)
    batches = rows.rename_columns(wanted.names).cast(wanted).to_batches(_BATCH_ROWS)
    jvm: Any = spark._jvm
    context: Any = spark.sparkContext
    sent = context._serialize_to_jvm(
        batches or [pa.RecordBatch.from_pylist([], wanted)],
        ArrowStreamSerializer(),
        jvm.PythonSQLUtils.readArrowStreamFromFile,
        jvm.ArrowIteratorServer,
    )
    java_frame = jvm.PythonSQLUtils.toDataFrame(sent, schema.json(), spark._jsparkSession)
    return DataFrame(java_frame, spark)


def apply_in_arrow(
    frame: DataFrame, keys: list[str], function: Callable[[pa.Table], pa.Table], schema: str
) -> DataFrame:
    """Call a function with each group's rows, and return the rows of all its results."""
    if not IS_SPARK_3:
        return frame.groupBy(*keys).applyInArrow(function, schema)

    def apply_to_groups(batches: Iterator[pa.RecordBatch]) -> Iterator[pa.RecordBatch]:
        filled = [batch for batch in batches if batch.num_rows]
        if not filled:
            return
        rows = pa.Table.from_batches(filled)
        if not keys:
            yield from function(rows).to_batches()
            return
        # Each key is in one partition, but a partition can have several keys.
        positions = rows.select(keys).append_column("position", pa.array(range(rows.num_rows)))
        groups = positions.group_by(keys, use_threads=False).aggregate([("position", "list")])
        for group in groups["position_list"]:
            yield from function(rows.take(group.values)).to_batches()

    partitioned = frame.repartition(*keys) if keys else frame.repartition(1)
    return partitioned.mapInArrow(apply_to_groups, schema)


# Others


def parse_ddl(columns: str) -> types.DataType:
    """Parse a type or a list of columns, such as `qmgr string, puts bigint`."""
    return types._parse_datatype_string(columns) if IS_SPARK_3 else types.DataType.fromDDL(columns)


def error_condition(error: PySparkException) -> str | None:
    return error.getErrorClass() if IS_SPARK_3 else error.getCondition()


def allow_early_times(spark: SparkSession) -> None:
    """Let a session read and write times before 1900 in Parquet files, as Spark 4 does.

    By default Spark 3.5 fails on them, and programs write the year 1 for a time that is not set.
    """
    if not IS_SPARK_3:
        return
    for name in _REBASE_MODES:
        if spark.conf.get(name) == "EXCEPTION":
            spark.conf.set(name, "CORRECTED")


def inheriting_thread_state(
    spark: SparkSession, function: Callable[..., Result]
) -> Callable[..., Result]:
    """Wrap a function for another thread, so that its jobs get this thread's group and tags."""
    inherit: Any = pyspark.inheritable_thread_target
    wrapped: Callable[..., Result] = inherit(function) if IS_SPARK_3 else inherit(spark)(function)
    return wrapped
