"""Find the rows that were appended to a catalog's Delta table, without reading the older ones."""

from collections.abc import Collection
from contextlib import suppress
from dataclasses import dataclass
from functools import reduce
from itertools import groupby
from typing import Final

from pyspark.errors import PySparkException
from pyspark.sql import DataFrame, Row, SparkSession
from pyspark.sql import functions as F

from clwl_spark.errors import InputError
from clwl_spark.spark.conf import in_one_task
from clwl_spark.spark.files import escape_glob
from clwl_spark.spark.java_errors import Py4JJavaError
from clwl_spark.spark.materialize import checkpoint
from clwl_spark.store.delta_log import classify_history_row
from clwl_spark.store.history import history_rows
from clwl_spark.store.mirror import may_read_files

_FEED_COLUMNS: Final = ("_change_type", "_commit_version", "_commit_timestamp")
_MAX_RUNS: Final = 100
"""Each series of appends takes Spark two replays of the log."""


@dataclass(frozen=True)
class SourceTable:
    """A user's table. `name` is as the user wrote it, and `detail` is from DESCRIBE DETAIL."""

    spark: SparkSession
    name: str
    sql_name: str
    detail: Row

    def as_of(self, version: int) -> DataFrame:
        return self.spark.read.option("versionAsOf", version).table(self.sql_name)

    def appended(self, after: int, last: int) -> DataFrame:
        """Return the rows appended between two versions; raise if earlier rows have changed."""
        appends = self._runs_of_appends(after, last)
        if appends and not self._can_read_as_parquet(()):
            inserted = self._from_change_feed(appends[0][0], last)
            if inserted is not None:
                return inserted
        # Without access to the files, each series of appends would scan the table.
        if appends is None or (len(appends) > 1 and not self._can_read_as_parquet(())):
            return self._compare(self.as_of(after), self.as_of(last))
        parts = [self._rows_in_new_files(*versions) for versions in appends]
        return reduce(_union, parts, _no_rows(self.as_of(last)))

    def _runs_of_appends(self, after: int, last: int) -> list[tuple[int, int]] | None:
        """Return the versions before and after each unbroken series of appends.

        A compaction ends a series, because its files mix new rows with old ones. The result is None
        if the history has expired, or if only the rows can show what has changed.
        """
        history = history_rows(self.spark, self.sql_name, range(after + 1, last + 1), last - after)
        if len(history) < last - after or any("COLUMN" in row.operation for row in history):
            return None
        commits = {row.version: classify_history_row(row.asDict()) for row in history}
        if any(commit.changes_rows and not commit.is_append for commit in commits.values()):
            return None
        runs = []
        for is_append, group in groupby(sorted(commits), lambda number: commits[number].is_append):
            versions = list(group)
            if is_append:
                runs.append((versions[0] - 1, versions[-1]))
        return runs if len(runs) <= _MAX_RUNS else None

    def _from_change_feed(self, after: int, last: int) -> DataFrame | None:
        """Read some appends through the catalog; None if the change data feed lacks them."""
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

    def _rows_in_new_files(self, after: int, last: int) -> DataFrame:
        rows = self.as_of(last)
        return self._rows_in(rows, _files_of(rows) - _files_of(self.as_of(after)))

    def _rows_in(self, rows: DataFrame, files: Collection[str]) -> DataFrame:
        if not files:
            return _no_rows(rows)
        if self._can_read_as_parquet(files):
            paths = [escape_glob(file) for file in sorted(files)]
            reader = self.spark.read.schema(rows.schema)
            if self.detail.partitionColumns:
                reader = reader.option("basePath", self.detail.location)
            with suppress(PySparkException, Py4JJavaError):  # Access to files can be denied.
                return _union(_no_rows(rows), reader.parquet(*paths))
        return _select_files(rows, files)

    def _can_read_as_parquet(self, files: Collection[str]) -> bool:
        """Return whether newly appended files have the table's columns, or show them as folders."""
        parts = self.name.split(".")
        catalog = parts[0] if parts[2:] else self.spark.catalog.currentCatalog()
        mapping = self.detail.properties.get("delta.columnMapping.mode", "none")
        if not may_read_files(self.spark, catalog) or mapping.lower() != "none":
            return False
        types = dict(self.spark.read.table(self.sql_name).dtypes)
        # A folder has a timestamp in its writer's time zone.
        return all(
            types[column] != "timestamp" and f"/{column}=" in file
            for column in self.detail.partitionColumns
            for file in files
        )

    def _compare(self, before: DataFrame, now: DataFrame) -> DataFrame:
        old_files = _files_of(before)
        files = _files_of(now)
        if old_files <= files:
            rows = _select_files(now, files - old_files)
        else:
            # Spark cannot compare maps, and no column of a put is one.
            names = [name for name, kind in now.dtypes if "map<" in kind or "variant" in kind]
            old_rows = _union(now.limit(0), before).drop(*names)
            rows = checkpoint(now.drop(*names).exceptAll(old_rows), on_disk=True)
        if before.count() + rows.count() != now.count():
            raise InputError(
                f"rows of {self.name} were changed or deleted after they were loaded, and clwl can "
                f"only follow appends. Run `clwl unload {self.name}`, then load the table again"
            )
        return rows


def _files_of(rows: DataFrame) -> set[str]:
    with in_one_task(rows.sparkSession):
        return set(rows.inputFiles())


def _select_files(rows: DataFrame, files: Collection[str]) -> DataFrame:
    """Delta skips no file for this filter, so the whole table is read, but only once."""
    names = [file.rpartition("/")[2] for file in files]
    return checkpoint(rows.where(F.col("_metadata.file_name").isin(names)), on_disk=True)


def _no_rows(like: DataFrame) -> DataFrame:
    return like.where(F.lit(False))


def _union(rows: DataFrame, more: DataFrame) -> DataFrame:
    return rows.unionByName(more, allowMissingColumns=True)
