"""A catalog's Delta table of puts. It is tracked by version, like the same table in a folder."""

import re

from pyspark.errors import PySparkException, PythonException
from pyspark.sql import DataFrame, SparkSession
from pyspark.sql import functions as F

from clwl_spark.errors import EngineError, InputError, UsageError
from clwl_spark.spark.embedded import is_embedded
from clwl_spark.traffic.ledger import LoadedContents
from clwl_spark.traffic.model import FileOptions, LoadFile
from clwl_spark.traffic.tabular.delta_tables import hashes_of
from clwl_spark.traffic.tabular.file_table import UnreadableFileError
from clwl_spark.traffic.tabular.large_tables import take_frame


def catalog_table(
    spark: SparkSession, name: str, known: LoadedContents, options: FileOptions
) -> LoadFile | None:
    """Return the rows that were appended since the last load; None if there is no new version.

    Raises:
        UsageError: the name is invalid, or the session has no catalogs.
        InputError: it is not a readable Delta table, or loaded rows have changed.
    """
    if not re.fullmatch(r"[\w-]+(\.[\w-]+){0,2}", name):
        raise UsageError(f"invalid --table {name}: expected CATALOG.SCHEMA.TABLE")
    if is_embedded(spark):
        raise EngineError("the embedded engine cannot read a catalog's table; use --engine spark")
    table = ".".join(f"`{x}`" for x in name.split("."))
    try:
        size = spark.sql(f"DESCRIBE HISTORY {table} LIMIT 1").collect()[0]["version"] + 1
        hashes = hashes_of(spark.sql(f"DESCRIBE DETAIL {table}").collect()[0]["id"], size)
        file = LoadFile(name, known.new_part(hashes, options.bounds.name), size)
        if file.is_waiting:
            return None
        rows = spark.read.option("versionAsOf", size - 1).table(table)
        if start := file.part.start:
            rows = _appended(name, spark.read.option("versionAsOf", start - 1).table(table), rows)
        take_frame(file, rows, options)
    except PythonException:
        raise  # An executor failed, which says nothing about the table.
    except PySparkException as error:
        raise InputError(
            f"cannot read {name} as a Delta table ({str(error).strip().splitlines()[0]}). Check "
            "the name. For a view or another format, use load_frame in Python"
        ) from error
    except UnreadableFileError as error:
        raise InputError(f"{name}: {error}") from error
    return file


def _appended(name: str, before: DataFrame, now: DataFrame) -> DataFrame:
    """Return the new rows: those of the new files, or the difference after a compaction."""
    old, files = ({x.rpartition("/")[2] for x in y.inputFiles()} for y in (before, now))
    if old <= files:
        rows = now.where(F.col("_metadata.file_name").isin([*files - old]))
    else:
        # Spark cannot compare maps, and no column of a put is one.
        names = [x for x, kind in now.dtypes if "map<" in kind or "variant" in kind]
        same_columns = now.limit(0).unionByName(before, allowMissingColumns=True)
        rows = now.drop(*names).exceptAll(same_columns.drop(*names))
    if before.count() + rows.count() != now.count():
        raise InputError(
            f"rows of {name} were changed or deleted after they were loaded, and clwl can only "
            f"follow appends. Run `clwl unload {name}`, then load the table again"
        )
    return rows
