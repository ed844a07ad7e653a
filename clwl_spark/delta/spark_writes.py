"""Frames written to Delta tables by Spark: where delta-rs cannot, or there may be many rows.

`delta.local_writes` has the same for rows in memory.
"""

from collections.abc import Iterator, Mapping, Sequence
from contextlib import AbstractContextManager, contextmanager
from functools import partial
from typing import Final

from py4j.protocol import Py4JJavaError
from pyspark.errors import PySparkException
from pyspark.sql import DataFrame, DataFrameWriter, SparkSession
from pyspark.sql import functions as F

from clwl_spark.delta.place import Place
from clwl_spark.delta.protocol import Transaction
from clwl_spark.delta.small_writes import after_append, after_merge, writing_through
from clwl_spark.delta.spark_reads import is_small_table
from clwl_spark.spark.conf import MOMENTS_AS_NUMBERS, with_settings
from clwl_spark.spark.frames import rows_at_hand
from clwl_spark.spark.small_queries import in_one_task, interpreting, reading_logs, small_logs
from clwl_spark.spark.temp_views import named_frame
from clwl_spark.tables import Table

_UNKNOWN: Final = "the table does not have this transaction: row "
_CONSTANT_SOURCE: Final = {"spark.databricks.delta.merge.materializeSource": "none"}
"""MERGE reads its source twice, and first copies it in case it changes."""


def append_frame(
    place: Place, table: Table, frame: DataFrame, transaction: Transaction | None
) -> None:
    """Append rows; with a transaction, once."""
    writer = _writer(table, frame, "append").options(**_once(transaction))
    name, is_once = place.sql_name(table.name), transaction is not None
    through = writing_through(place.spark, name, frame, after_append, may_be_skipped=is_once)
    with _writing(frame), through:
        if place.in_catalog:
            writer.saveAsTable(name)
        else:
            writer.save(place.path(table.name))


def is_appended(place: Place, table: Table, transaction: Transaction) -> bool:
    """Whether a table has a transaction, or a later one; it takes the right to write, and does not.

    Spark's SQL does not show transactions. But Delta passes over an append that it knows without
    looking at its rows, and the one row of this append cannot be worked out.

    Source: Delta Lake's manual, "Idempotent writes".
    """
    cells = [F.lit(None).cast(x.type).alias(x.name) for x in table.columns]
    message = F.concat(F.lit(_UNKNOWN), F.col("id").cast("string"))  # not in the plan's own text
    row = place.spark.range(0, 1, 1, 1).where(F.assert_true(F.col("id") < 0, message).isNull())
    try:
        with reading_logs(place.spark):
            append_frame(place, table, row.select(*cells), transaction)
    except (PySparkException, Py4JJavaError) as error:
        if f"{_UNKNOWN}0" not in str(error):
            raise
        return False
    return True


def replace_frame(
    place: Place,
    table: Table,
    frame: DataFrame,
    condition: str,
    transaction: Transaction | None = None,
) -> None:
    """Replace the rows for which a condition of Spark's SQL holds."""
    with _writing(frame):
        if not place.in_catalog:
            writer = _writer(table, frame, "overwrite").option("replaceWhere", condition)
            writer.options(**_once(transaction)).save(place.path(table.name))
            return
        # By `saveAsTable` it would be REPLACE TABLE, which only who owns a table may do, and which
        # changes the catalog's entry.
        rows = frame.select(*table.names).writeTo(place.sql_name(table.name))
        rows.options(mergeSchema="true", **_once(transaction)).overwrite(F.expr(condition))


def merge_frame(place: Place, table: Table, frame: DataFrame) -> None:
    """Update the rows whose key is there, insert the others."""
    keys = " AND ".join(f"t.`{key}` <=> s.`{key}`" for key in table.keys)
    name = place.sql_name(table.name)
    through = writing_through(place.spark, name, frame, partial(after_merge, table.keys))
    with _writing(frame, name), through, named_frame(frame) as source:
        frame.sparkSession.sql(
            f"MERGE INTO {name} t USING {source} s ON {keys} "
            "WHEN MATCHED THEN UPDATE SET * WHEN NOT MATCHED THEN INSERT *"
        )


def change_frame(place: Place, table: Table, frame: DataFrame, gone: str, condition: str) -> None:
    """Insert or replace rows by their key, delete those where the column `gone` is true.

    Args:
        place: the lake's.
        table: with keys, which are not null.
        frame: its columns, and `gone`.
        gone: name of a boolean column.
        condition: in Spark's SQL, of all rows `t` that may change.
    """
    keys = " AND ".join(f"t.`{key}` = s.`{key}`" for key in table.keys)
    sets = ", ".join(f"t.`{name}` = s.`{name}`" for name in table.names)
    columns, values = (", ".join(f"{x}`{name}`" for name in table.names) for x in ("", "s."))
    with _writing(frame, place.sql_name(table.name)), named_frame(frame) as source:
        frame.sparkSession.sql(
            f"MERGE INTO {place.sql_name(table.name)} t USING {source} s "  # noqa: S608 (our names)
            f"ON {keys} AND {condition} WHEN MATCHED AND s.`{gone}` THEN DELETE "
            f"WHEN MATCHED THEN UPDATE SET {sets} "
            f"WHEN NOT MATCHED AND NOT s.`{gone}` THEN INSERT ({columns}) VALUES ({values})"
        )


def update_frame(
    place: Place, table: Table, frame: DataFrame, on: str, values: Mapping[str, str]
) -> None:
    """Set values in the rows `t` that match one of the frame's rows `s`."""
    sets = ", ".join(f"t.{name} = {value}" for name, value in values.items())
    with _writing(frame, place.sql_name(table.name)), named_frame(frame) as source:
        frame.sparkSession.sql(
            f"MERGE INTO {place.sql_name(table.name)} t USING {source} s ON {on} "
            f"WHEN MATCHED THEN UPDATE SET {sets}"
        )


def delete_by_spark(place: Place, table: Table, condition: str) -> None:
    """Delete the rows for which a condition of Spark's SQL holds."""
    with write_settings(place.spark):
        place.spark.sql(f"DELETE FROM {place.sql_name(table.name)} WHERE {condition}")  # noqa: S608


def clear_by_spark(place: Place, table: Table, columns: Sequence[str], condition: str) -> None:
    """Set columns to null in the rows for which a condition of Spark's SQL holds."""
    name = place.sql_name(table.name)
    nulls = ", ".join(f"`{x}` = NULL" for x in columns)
    place.spark.sql(f"UPDATE {name} SET {nulls} WHERE {condition}")  # noqa: S608


def write_settings(spark: SparkSession) -> AbstractContextManager[None]:
    """Apply the settings of every write, such as a timestamp type that all readers support."""
    return with_settings(spark, MOMENTS_AS_NUMBERS | small_logs(spark))


@contextmanager
def _writing(frame: DataFrame, joined_table: str = "") -> Iterator[None]:
    """Apply the settings for writing a frame, which a MERGE also joins with a table."""
    spark = frame.sparkSession
    with write_settings(spark):
        if rows_at_hand(frame) is None:
            yield
            return
        is_small = not joined_table or is_small_table(spark, joined_table)
        with (
            in_one_task(spark) if is_small else interpreting(spark),
            with_settings(spark, _CONSTANT_SOURCE),
        ):
            yield


def _once(transaction: Transaction | None) -> dict[str, str]:
    if transaction is None:
        return {}
    return {"txnAppId": transaction.application, "txnVersion": str(transaction.version)}


def _writer(table: Table, frame: DataFrame, mode: str) -> DataFrameWriter:
    """A writer of the table's columns."""
    writer = frame.select(*table.names).write.format("delta").mode(mode)
    if any(column.optional for column in table.columns):
        # A table of others may lack these; they become columns of it.
        writer = writer.option("mergeSchema", "true")
    if table.change_feed:
        writer = writer.option("compression", "zstd")
    return writer
