"""Accept a user's Spark or pandas DataFrame as a Spark DataFrame."""

from collections.abc import Container
from typing import Any

import pandas as pd
import pyarrow as pa
from pyspark.errors import PySparkTypeError
from pyspark.sql import Column, DataFrame, SparkSession
from pyspark.sql import functions as F

from clwl_spark.errors import InputError
from clwl_spark.spark.frames import frame_from_arrow
from clwl_spark.tables import Table
from clwl_spark.tables.normalize.spellings import OPERATION

Frame = DataFrame | pd.DataFrame


def quoted_column(name: str) -> Column:
    """Refer to a user's column, whose name may contain dots or backticks."""
    return F.col("`" + name.replace("`", "``") + "`")


def from_pandas(
    spark: SparkSession, table: Table, frame: pd.DataFrame, others: Container[str] = ()
) -> DataFrame:
    """Convert the rows for a table. Timestamps without a zone are UTC, and the index is dropped.

    Columns that the table does not have are null, unless they are among the `others`.
    """
    types, columns = {x.name: x.type for x in table.arrow(table.names)}, {}
    for label, values in frame.items():
        name = str(label)
        expected = types.get(name.lower())
        try:
            if expected is not None or name in others:
                columns[name] = _arrow_column(values, expected)
            elif name.lower() == OPERATION:
                columns[name] = _arrow_column(values.astype("string"), pa.string())
            else:
                columns[name] = pa.nulls(len(frame), pa.string())
        except (pa.ArrowException, OverflowError) as error:
            raise InputError(
                f"column '{name}' for table '{table.name}' has an invalid value ({error}); "
                "correct it"
            ) from error
    try:
        return frame_from_arrow(spark, pa.table(columns))
    except PySparkTypeError as error:
        raise InputError(
            f"a column has a type that Spark does not support ({error}). Convert it to text"
        ) from error


def _arrow_column(values: "pd.Series[Any]", expected: pa.DataType | None) -> pa.Array:
    """Convert a pandas column to Arrow, fixing float integers, nanoseconds and categoricals."""
    column = pa.array(values, from_pandas=True)
    if pa.types.is_null(column.type) or (expected is not None and column.null_count == len(column)):
        return pa.nulls(len(column), pa.string() if expected is None else expected)
    if pa.types.is_dictionary(column.type):
        column = column.cast(column.type.value_type)
    kind = column.type
    if pa.types.is_timestamp(kind) or pa.types.is_duration(kind):
        micros = pa.duration("us") if pa.types.is_duration(kind) else pa.timestamp("us", "UTC")
        return column.cast(micros, safe=False)  # Nanoseconds are dropped.
    # pandas stores integers as floats if any of them is missing.
    is_whole = expected is not None and not pa.types.is_floating(expected)
    if pa.types.is_unsigned_integer(kind) or (is_whole and pa.types.is_floating(kind)):
        return column.cast(pa.int64())
    return column.cast(pa.string()) if pa.types.is_large_string(kind) else column
