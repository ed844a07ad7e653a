"""Find the rows that were written to a catalog's Delta table, without reading the older ones."""

import posixpath
import re
from collections.abc import Collection
from contextlib import suppress
from dataclasses import dataclass
from functools import reduce
from typing import ClassVar, Final, Self

from pyspark.errors import PySparkException
from pyspark.sql import DataFrame, Row, SparkSession
from pyspark.sql import functions as F

from clwl_spark.lakehouse.load.source_tables.new_puts import union_by_name, with_zone_margin
from clwl_spark.lakehouse.load.source_tables.table_history import Change, History, Run
from clwl_spark.lakehouse.store.history import history_rows
from clwl_spark.lakehouse.store.mirror import may_read_files
from clwl_spark.lakehouse.store.table_copies import table_detail, table_version
from clwl_spark.lakehouse.store.time_ranges import ALWAYS, TimeRanges
from clwl_spark.spark.conf import in_one_task
from clwl_spark.spark.files import escape_glob
from clwl_spark.spark.java_errors import Py4JJavaError
from clwl_spark.spark.materialize import checkpoint
from clwl_spark.spark.user_frames import quoted_column

_FEED_COLUMNS: Final = ("_change_type", "_commit_version", "_commit_timestamp")
_MAX_RUNS: Final = 100
"""Each series of writes takes Spark two replays of the log."""
_GONE: Final = re.compile(
    "FILE_NOT_EXIST|FILE_NOT_FOUND|PATH_NOT_FOUND|FileNotFoundException|VERSION_NOT_FOUND"
    "|Cannot time travel|DELTA_TRUNCATED_TRANSACTION_LOG|DELTA_UNSUPPORTED_TIME_TRAVEL_BEYOND"
)


class _UnlistedFilesError(Exception):
    """A catalog does not reveal which files a table has."""


@dataclass
class CatalogTable:
    """A `SourceTable` in a catalog. `name` is the user's, and `detail` is from DESCRIBE DETAIL."""

    is_folder: ClassVar[bool] = False
    spark: SparkSession
    name: str
    sql_name: str
    detail: Row
    version: int
    _was_restored: bool = False

    @classmethod
    def open(cls, spark: SparkSession, name: str) -> Self:
        sql_name = ".".join(f"`{part}`" for part in name.split("."))
        detail = table_detail(spark, sql_name)
        return cls(spark, name, sql_name, detail, table_version(spark, sql_name))

    @property
    def table_id(self) -> str:
        return str(self.detail.id)

    def is_gone(self, error: Exception) -> bool:
        is_from_spark = isinstance(error, PySparkException | Py4JJavaError)
        return is_from_spark and bool(_GONE.search(str(error)))

    def history(self, after: int) -> History | None:
        """Return what each commit after a version did; None if the log has lost some."""
        versions = range(after + 1, self.version + 1)
        commits = history_rows(self.spark, self.sql_name, versions, len(versions))
        if len(commits) < len(versions):
            return None
        # `written_rows` needs to know this later.
        self._was_restored = any(commit.operation == "RESTORE" for commit in commits)
        return History({row.version: Change.of_history_row(row.asDict()) for row in commits})

    def rows_at(self, version: int, field: str = "", times: TimeRanges = ALWAYS) -> DataFrame:
        """Return the table's rows at a version."""
        rows = self.spark.read.option("versionAsOf", version).table(self.sql_name)
        field_type = dict(rows.dtypes).get(field, "")
        if not field_type.startswith("timestamp"):
            return rows
        column = quoted_column(field)
        is_needed = F.lit(False)
        # The ranges are wider for a column without a time zone. Their ends are exclusive.
        for start, end in with_zone_margin(times, has_zone=field_type == "timestamp").ranges:
            first = F.timestamp_micros(F.lit(start)).cast(field_type)
            last = F.timestamp_micros(F.lit(end - 1)).cast(field_type)
            is_needed |= column.between(first, last)
        return rows.where(is_needed)

    def written_rows(self, history: History) -> DataFrame | None:
        """Return the rows that the commits in `history` wrote; None if they cannot be found."""
        try:
            return self._written_rows(history)
        except _UnlistedFilesError:
            return None

    def _written_rows(self, history: History) -> DataFrame | None:
        """Choose a method to read the rows that the commits in `history` wrote, and apply it.

        The result is None if those rows cannot be found; the caller then compares the whole table.
        `_UnlistedFilesError` is raised if the catalog hides the table's files.
        """
        runs = history.runs
        # A RESTORE can bring rows back without adding a file, by dropping a deletion vector. The
        # added files would not show those rows.
        if self._was_restored:
            return None
        # The table has only grown, but its data files cannot be read directly.
        if runs and history.only_appends and not self._can_read_as_parquet(files=()):
            inserted = self._from_change_feed(runs[0].after, self.version)
            if inserted is not None:
                return inserted
            # Without access to the files, each series of appends would scan the table.
            if len(runs) > 1:
                return self._rows_gained_since(runs[0].after)
        # Reading so many runs one by one would be slow.
        if len(runs) > _MAX_RUNS:
            return self._rows_gained_since(runs[0].after) if history.only_appends else None
        return self._rows_of_each_run(history)

    def _rows_of_each_run(self, history: History) -> DataFrame | None:
        """Return the rows that the commits in `history` wrote, reading one run at a time.

        The result is None if a run has a column that the newest version no longer has. The caller
        then compares the whole table.
        """
        newest = self.rows_at(self.version)
        # For a table that has only grown, `_written_rows` has already tried the change data feed,
        # if the data files are not readable. It is not tried again.
        may_use_feed = not history.only_appends
        parts = [self._rows_of_run(run, may_use_feed=may_use_feed) for run in history.runs]
        if not all(set(part.dtypes) <= set(newest.dtypes) for part in parts):
            return None  # A column was renamed, dropped or given another type.
        # Starting with no rows of the newest version gives the result all its columns.
        return reduce(union_by_name, parts, _no_rows(newest))

    def _rows_of_run(self, run: Run, *, may_use_feed: bool) -> DataFrame:
        """Return the rows that one series of commits wrote.

        With `may_use_feed`, the change data feed is tried first if the data files cannot be read
        directly. Otherwise the rows are those of the files that the run added.
        """
        if may_use_feed and run.only_appends and not self._can_read_as_parquet(files=()):
            inserted = self._from_change_feed(run.after, run.last)
            if inserted is not None:
                return inserted
        rows = self.rows_at(run.last)
        added_files = _files_of(rows) - _files_of(self.rows_at(run.after))
        return self._rows_in_files(rows, added_files)

    def _from_change_feed(self, after: int, last: int) -> DataFrame | None:
        """Read the rows that the versions from `after` + 1 to `last` appended.

        They come from the change data feed, which needs no access to the data files. The result is
        None if the feed is not enabled, or does not cover these versions.
        """
        if self.detail.properties.get("delta.enableChangeDataFeed", "").lower() != "true":
            return None
        reader = self.spark.read.options(
            readChangeFeed=True, startingVersion=after + 1, endingVersion=last
        )
        try:
            # A feed that was enabled after these versions fails only when it is read.
            return checkpoint(reader.table(self.sql_name).drop(*_FEED_COLUMNS), on_disk=True)
        except (PySparkException, Py4JJavaError):
            return None

    def _rows_in_files(self, rows: DataFrame, files: Collection[str]) -> DataFrame:
        """Return the rows that are stored in `files`, given all `rows` of their table version.

        The result stays readable when Delta no longer allows time travel to that version.
        """
        if not files:
            return _no_rows(self.rows_at(self.version))
        if self._can_read_as_parquet(files):
            paths = [escape_glob(file) for file in sorted(files)]
            reader = self.spark.read.schema(rows.schema)
            if self.detail.partitionColumns:
                reader = reader.option("basePath", self.detail.location)
            with suppress(PySparkException, Py4JJavaError):  # Access to files can be denied.
                return reader.parquet(*paths)
        # Reading through Delta always works, but scans the whole table.
        return _select_files(rows, files)

    def _can_read_as_parquet(self, files: Collection[str]) -> bool:
        """Return whether appended files can be read without Delta, and give the same rows.

        Without `files`, only the catalog's permission and the table's settings are checked.
        """
        name_parts = self.name.split(".")
        names_catalog = bool(name_parts[2:])  # as in CATALOG.SCHEMA.TABLE
        catalog = name_parts[0] if names_catalog else self.spark.catalog.currentCatalog()
        column_mapping = self.detail.properties.get("delta.columnMapping.mode", "none")
        # With column mapping, the files have other column names than the table.
        if not may_read_files(self.spark, catalog) or column_mapping.lower() != "none":
            return False
        types = dict(self.spark.read.table(self.sql_name).dtypes)
        # Partition values come from folder names, where a timestamp is in its writer's time zone.
        return all(
            types[column] != "timestamp" and f"/{column}=" in file
            for column in self.detail.partitionColumns
            for file in files
        )

    def _rows_gained_since(self, after: int) -> DataFrame:
        """Return the rows that a table has gained since a version, if it has only grown."""
        before = self.rows_at(after)
        now = self.rows_at(self.version)
        old_files = _files_of(before)
        current_files = _files_of(now)
        if old_files <= current_files:
            return _select_files(now, current_files - old_files)
        # Some old files were replaced, as by a compaction, so the rows themselves are compared.
        # Maps and variants are left out: Spark cannot compare maps, and no column of a put is one.
        incomparable = [name for name, type_ in now.dtypes if "map<" in type_ or "variant" in type_]
        # The union adds the columns that the table has gained since.
        old_rows = union_by_name(now.limit(0), before).select(*map(quoted_column, now.columns))
        gained = now.drop(*incomparable).exceptAll(old_rows.drop(*incomparable))
        return checkpoint(gained, on_disk=True)


def _files_of(rows: DataFrame) -> set[str]:
    """Return the data files that a DataFrame reads, or raise if the catalog hides them."""
    with in_one_task(rows.sparkSession):
        files = set(rows.inputFiles())
    # `inputFiles` is only a best effort. Without the files, no row would seem to be new.
    if not files and not rows.isEmpty():
        raise _UnlistedFilesError
    return files


def _select_files(rows: DataFrame, files: Collection[str]) -> DataFrame:
    """Return the rows of some files, checkpointed because this filter reads the whole table."""
    names = list(map(posixpath.basename, files))
    return checkpoint(rows.where(F.col("_metadata.file_name").isin(names)), on_disk=True)


def _no_rows(like: DataFrame) -> DataFrame:
    return like.where(F.lit(False))
