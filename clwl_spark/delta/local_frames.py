"""Delta tables that this process reads, as frames.

delta-rs reads the log and says which files there are; few rows come here as Arrow, more are read
by Sail from the Parquet files. Sail's own reader of Delta tables is not used: it refuses files
that delta-rs wrote with string views, and finds nothing in folders with unusual names.
"""

import json
from collections import defaultdict
from collections.abc import Iterable, Mapping, Sequence
from functools import reduce
from typing import Final

import pyarrow as pa
import pyarrow.parquet as pq
from deltalake import DeltaTable
from deltalake.exceptions import DeltaError
from pyarrow.dataset import ParquetFileFormat, dataset
from pyspark.sql import DataFrame, SparkSession
from pyspark.sql import functions as F
from pyspark.sql.types import StructField, StructType

from clwl_spark.delta.protocol import (
    SPARKS_TIMES,
    add_actions,
    cached_rows,
    files_reaching,
    has_long_lists,
    partitions_among,
    rows_of,
)
from clwl_spark.delta.table_usage import note_read
from clwl_spark.spark.embedded import is_embedded, plain_path
from clwl_spark.spark.files import without_patterns
from clwl_spark.spark.frames import frame_from_arrow
from clwl_spark.storage import access
from clwl_spark.storage.files import parquet_source
from clwl_spark.storage.places import is_store, joined
from clwl_spark.tables import Table
from clwl_spark.tables.arrow import to_arrow_schema
from clwl_spark.tables.cells import with_readable_texts

INLINE_ROWS: Final = 20_000
"""Up to so many rows are held by the frame's plan; there is no file to open then."""

AtLeast = Mapping[str, int]
"""By column, the least whole number, or moment in microseconds, that wanted rows have."""


def frame_of(
    spark: SparkSession,
    table: DeltaTable,
    folder: str,
    at_least: AtLeast | None = None,
    like: Table | None = None,
) -> DataFrame | None:
    """All rows of a table's version, each column nullable; None where Spark reads them itself.

    Args:
        spark: the session.
        table: one of whose reader features this package has all.
        folder: the table's.
        at_least: the files that have no such row may be left out.
        like: what it is in the contract; other columns that it is partitioned by are left out.
    """
    note_read(folder)
    types = _types(table, like)
    some = _files_with(table, types, at_least)
    actions = add_actions(table) if some is None else some
    names = actions["name"].to_pylist()
    try:
        if not _is_inlined(spark, table, actions, types):
            rows = None
        elif some is None:
            rows = _all_rows(table).select(types.names)
        else:
            rows = _in_memory([joined(folder, x) for x in names], types)
    except (DeltaError, OSError, pa.ArrowException):
        if is_embedded(spark):
            raise
        return None
    if rows is not None:
        return frame_from_arrow(
            spark, with_readable_texts(rows) if is_embedded(spark) else rows, types
        )
    if not is_embedded(spark):
        return None
    return _by_sail(spark, folder, names, types)


def _types(table: DeltaTable, like: Table | None) -> StructType:
    fields = StructType.fromJson(json.loads(table.schema().to_json()))
    parts = table.metadata().partition_columns
    wanted = (
        x for x in fields if like is None or x.name.lower() in like.names or x.name not in parts
    )
    return StructType([StructField(x.name, x.dataType) for x in wanted])


def _files_with(table: DeltaTable, types: StructType, at_least: AtLeast | None) -> pa.Table | None:
    """Of `add_actions` the files that may have such rows; None = all are read."""
    if not at_least or partitions_among(table, types.names):
        return None
    return files_reaching(table, at_least)


def _is_inlined(spark: SparkSession, table: DeltaTable, files: pa.Table, types: StructType) -> bool:
    """Whether the rows are read at once: they are few, or Sail would find a column in no file."""
    if is_embedded(spark) and partitions_among(table, types.names):
        return True
    counted = files["num_records"].to_pylist()
    return None not in counted and sum(counted) <= INLINE_ROWS and not has_long_lists(table)


def _all_rows(table: DeltaTable) -> pa.Table:
    cached = cached_rows(table)
    return rows_of(table).to_table() if cached is None else cached


def frame_of_files(
    spark: SparkSession, folder: str, files: Sequence[tuple[str, int]], types: StructType
) -> DataFrame:
    """Rows of some of a table's Parquet files.

    Args:
        spark: the session.
        folder: the table's, on this machine.
        files: (path, rows) each, below the folder.
        types: the columns; one that a file does not have is null.
    """
    nullable = StructType([StructField(x.name, x.dataType) for x in types])
    if sum(rows for _, rows in files) <= INLINE_ROWS:
        return frame_from_arrow(spark, _in_memory([x for x, _ in files], nullable), nullable)
    if is_embedded(spark):
        names = [x.removeprefix(f"{folder.rstrip('/')}/") for x, _ in files]
        return _by_sail(spark, folder, names, nullable)
    return spark.read.schema(nullable).parquet(*(without_patterns(x) for x, _ in files))


def _in_memory(files: Sequence[str], types: StructType) -> pa.Table:
    wanted = to_arrow_schema(types)
    if not files:
        return wanted.empty_table()
    spark_s = ParquetFileFormat(SPARKS_TIMES)
    if is_store(files[0]):
        store, _ = access.within(files[0])
        paths = [access.within(x)[1] for x in files]
        return dataset(paths, schema=wanted, format=spark_s, filesystem=store).to_table()
    return dataset([*files], schema=wanted, format=spark_s).to_table()


def _by_sail(
    spark: SparkSession, folder: str, names: Iterable[str], types: StructType
) -> DataFrame:
    here = folder.rstrip("/") if is_store(folder) else plain_path(spark, folder)
    frames = (_typed(spark.read.parquet(*files), types) for files in _by_types(folder, here, names))
    return reduce(DataFrame.unionByName, frames)


def _typed(frame: DataFrame, types: StructType) -> DataFrame:
    """The columns of a table, of files that were written before it had all of them."""
    present = set(frame.columns)
    return frame.select(
        *(
            (F.col(x.name) if x.name in present else F.lit(None)).cast(x.dataType).alias(x.name)
            for x in types
        )
    )


def _by_types(folder: str, here: str, names: Iterable[str]) -> list[list[str]]:
    """Files by the types of their columns: Sail reads no two together that differ in them.

    Nor in what they call the parts of a map, as those of compaction and of an append do.
    """
    groups: dict[str, list[str]] = defaultdict(list)
    for name in names:
        schema = pq.read_metadata(parquet_source(joined(folder, name))).schema
        types = [(x.name, str(x.type)) for x in schema.to_arrow_schema()]
        paths = [schema.column(x).path for x in range(len(schema))]
        groups[json.dumps([types, paths])].append(f"{here}/{name}")
    return list(groups.values())
