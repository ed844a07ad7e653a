"""Copy a frame's rows to where no executor holds them: the driver, a folder or a table."""

import atexit
import uuid
from contextlib import ExitStack
from typing import Final

import structlog
from pyspark.errors import PySparkException
from pyspark.sql import Column, DataFrame, Observation, SparkSession
from pyspark.sql import functions as F
from pyspark.sql.types import ArrayType, BinaryType, MapType, StringType, StructType

from clwl_spark.errors import EngineError
from clwl_spark.spark.conf import serverless_folder
from clwl_spark.spark.frames import frame_from_arrow, rows_at_hand, to_arrow, with_rows
from clwl_spark.spark.internals import has_jvm
from clwl_spark.spark.java_errors import Py4JError
from clwl_spark.spark.session_copies import origin_of

DRIVER_BYTES: Final = 32 * 2**20
"""Rows up to this size stay with the driver, which needs no storage and leaves nothing behind."""
_ROW_BYTES: Final = 512
"""A row's size is rounded up to a multiple of this."""
_IS_ROW: Final = "is_row"
_FOLDER: Final = "_clwl_folder"
_AT_STOP: Final = "_clwl_at_stop"


def store_rows_under(spark: SparkSession, checkpoints: str) -> None:
    """Choose the folder for a session's large temporary results; '' if there is none."""
    setattr(spark, _FOLDER, checkpoints and f"{checkpoints.rstrip('/')}/rows")


def copy_rows(frame: DataFrame, cleanup: ExitStack | None) -> DataFrame:
    """Return a frame over a copy of the rows, which lasts until `cleanup` or the session ends."""
    spark = frame.sparkSession
    # Tables do not accept every column name.
    plain = frame.toDF(*(f"_{x}" for x in range(len(frame.columns))))
    if (copy := _copy_if_small(plain)) is not None:
        rows, named = rows_at_hand(copy), copy.toDF(*frame.columns)
        return named if rows is None else with_rows(named, rows.rename_columns(frame.columns))
    try:
        copy = _copy_to_storage(plain, cleanup or _cleanup_at_stop(spark))
    except (PySparkException, Py4JError, EngineError) as error:
        # If the frame itself is at fault, this raises its error again.
        copy = frame_from_arrow(spark, to_arrow(plain), plain.schema)
        why = (
            "a large intermediate result is held in the driver's memory, because it could not be "
            "stored. Set `checkpoints` to a folder that all workers can write to"
        )
        cause = str(error).partition("\n")[0]
        structlog.get_logger().warning("rows collected", cause=cause, why=why)
    return copy.toDF(*frame.columns)


def copy_to_folder(frame: DataFrame, parent: str, cleanup: ExitStack) -> DataFrame:
    """Write a frame as Parquet, and read it back without inferring its schema."""
    from clwl_spark.spark.files import delete_or_warn, escape_glob  # noqa: PLC0415  (rarely needed)

    spark, folder = frame.sparkSession, f"{parent}/{uuid.uuid4().hex}"
    cleanup.callback(delete_or_warn, spark, folder)
    frame.write.parquet(folder)
    return spark.read.schema(frame.schema).parquet(escape_glob(folder))


def _copy_if_small(frame: DataFrame) -> DataFrame | None:
    """Return the rows as a local relation; None if they exceed DRIVER_BYTES.

    Empty rows follow each large one, so that a limit on rows also limits the bytes. Measuring
    first would compute the frame twice.
    """
    most = DRIVER_BYTES // _ROW_BYTES
    size = _variable_bytes(frame.schema)
    row = F.struct(*frame.columns, F.lit(True).alias(_IS_ROW))
    padding = F.array_repeat(F.when(F.lit(False), row), (size / _ROW_BYTES).cast("int"))
    rows = to_arrow(frame.select(F.inline(F.concat(F.array(row), padding))).limit(most + 1))
    if rows.num_rows > most:
        return None
    rows = rows.filter(rows[_IS_ROW]).drop_columns(_IS_ROW)
    return frame_from_arrow(frame.sparkSession, rows, frame.schema)


def _variable_bytes(schema: StructType) -> Column:
    variable = StringType | BinaryType | ArrayType | MapType | StructType
    sizes = [
        f"coalesce(octet_length(CAST({field.name} AS string)), 0)"
        for field in schema
        if isinstance(field.dataType, variable)
    ]
    # This is SQL text, because Spark Connect cannot send a sum of 50 nested columns.
    return F.expr(" + ".join(["0", *sizes]))


def _copy_to_storage(frame: DataFrame, cleanup: ExitStack) -> DataFrame:
    """Write a frame to the session's folder or, without one, to a table in the current schema."""
    spark, written = frame.sparkSession, Observation()
    counted = frame.observe(written, F.count(F.lit(1)).alias("rows"))
    folder = serverless_folder(spark) or getattr(origin_of(spark), _FOLDER, "")
    if not folder and has_jvm(spark):
        folder = spark.sparkContext.getCheckpointDir()
    if folder:
        copy = copy_to_folder(counted, folder, cleanup)
    else:
        (schema,) = spark.sql("SELECT current_catalog(), current_schema()").collect()
        parts = (*schema, f"clwl_temporary_{uuid.uuid4().hex}")
        name = ".".join(f"`{x.replace('`', '``')}`" for x in parts)
        cleanup.callback(_drop_or_warn, spark, name)
        counted.write.saveAsTable(name)
        copy = spark.read.table(name)
    # A write to a path that is local to each worker succeeds, and loses their rows.
    if copy.count() < max(1, written.get.get("rows", 0)):
        raise EngineError("the driver cannot see the files that the workers wrote")
    return copy


def _drop_or_warn(spark: SparkSession, table: str) -> None:
    try:
        spark.sql(f"DROP TABLE IF EXISTS {table}")
    except (PySparkException, Py4JError):
        why = "this temporary table could not be dropped; you can drop it yourself"
        structlog.get_logger().warning("rows kept", left_in=table, why=why)


def _cleanup_at_stop(spark: SparkSession) -> ExitStack:
    """Return a stack that is closed just before the session stops or Python exits.

    It cannot be closed when the frames are collected, because a view or a stream may still read the
    rows. PySpark has no listener for a session's end, so this wraps `stop`.
    """
    spark = origin_of(spark)
    if _AT_STOP not in vars(spark):
        cleanup, stop = ExitStack(), spark.stop

        def clean_up_and_stop() -> None:
            try:
                cleanup.close()
            finally:
                stop()

        vars(spark).update({_AT_STOP: cleanup, "stop": clean_up_and_stop})
        atexit.register(cleanup.close)
    stack: ExitStack = vars(spark)[_AT_STOP]
    return stack
