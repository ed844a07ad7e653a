"""Read the part of a growing table that a period's rows refer to by a hashed ID."""

from typing import Final

from pyspark.sql import DataFrame

from clwl_spark.lakehouse.store.delta_tables import DeltaTables
from clwl_spark.lakehouse.store.local_reads import active_files, files_with_hashes
from clwl_spark.lakehouse.store.protocol import SMALL_ROWS
from clwl_spark.spark.filesystem.locations import join_path
from clwl_spark.spark.frames import distinct_values
from clwl_spark.tables import Table

_MAX_IDS: Final = 200_000


def read_referenced(
    lake: DeltaTables, table: Table, referring: DataFrame, *columns: str
) -> DataFrame:
    """Return at least the rows that have one of some IDs in any of `columns`.

    The IDs are those that `referring` has in the first of these columns. A small table is read
    whole, and so is one that only Spark reaches, because the look-up would cost more than it saves.
    """
    delta = lake.backend.open_log(table.name) if lake.reads_directly(table.name) else None
    # Files that are read one by one would lack the values of partition columns.
    if delta is None or delta.metadata().partition_columns or lake.count(table.name) <= SMALL_ROWS:
        return lake.read_or_empty(table.name)

    # At most `_MAX_IDS` are collected. With that many, some may be missing, so all rows are read.
    ids = distinct_values(referring, columns[0], _MAX_IDS)
    version = delta.version()
    source = lake.dataset(table.name, version=version)
    folder = lake.path(table.name)
    files = active_files(folder, version)
    may_lack_ids = len(ids) >= _MAX_IDS
    if source is None or files is None or may_lack_ids:
        return lake.read_or_empty(table.name)

    needed_paths = {
        join_path(folder, name)
        for column in columns
        for name in files_with_hashes(source, column, ids.drop_null())
    }
    needed_files = [(path, row_count) for path, row_count in files if path in needed_paths]
    return lake.read_files(table.name, needed_files)
