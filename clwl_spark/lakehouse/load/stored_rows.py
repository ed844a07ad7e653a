"""Helpers for the steps that read and change the rows of earlier loads."""

from collections.abc import Iterable, Sequence

from pyspark.sql import DataFrame
from pyspark.sql import functions as F

from clwl_spark.lakehouse.store.lake import Lake
from clwl_spark.tables.declare import Table
from clwl_spark.tables.loading import LOAD_ID


def existing_tables(lake: Lake, tables: Iterable[Table]) -> list[Table]:
    return [table for table in tables if lake.exists(table.name)]


def check_deletable(lake: Lake, tables: Iterable[Table]) -> None:
    """Raise unless rows of these tables can be changed and deleted."""
    lake.check_writable([table.name for table in tables], deletes=True)


def same_names(columns: Iterable[str]) -> dict[str, str]:
    """Return the `on` of `Lake.update` for columns that have one name on both sides."""
    return {column: column for column in columns}


def without_loads(rows: DataFrame, load_ids: Sequence[str]) -> DataFrame:
    """Leave out the rows of some loads. Rows without a load ID stay."""
    return rows.where(~F.coalesce(LOAD_ID, F.lit("")).isin(*load_ids)) if load_ids else rows
