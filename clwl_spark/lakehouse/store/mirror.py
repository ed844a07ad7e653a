"""Read the logs and small files of Spark's tables on the driver, which takes no Spark job.

Spark needs a job to replay a Delta log, and another to list the files for each query. Here the end
of the log is copied to a temporary folder, and delta-rs reads it there. Files are fetched through
the session's own file systems, with its credentials. Nothing is ever written this way.

Each use first looks for the next commit, as far as `looks` has not just done so. Whatever is
unusual or fails is left to Spark, which then reads the table or reports the error.

Source: "Delta Transaction Log Protocol": delta log entries, checkpoints, last checkpoint file.
"""

import json
import shutil
import tempfile
import threading
from collections.abc import Hashable
from dataclasses import dataclass, field
from pathlib import Path
from typing import Final
from weakref import WeakKeyDictionary, finalize

import pyarrow as pa
import pyarrow.compute as pc
import structlog
from deltalake import DeltaTable
from deltalake.exceptions import DeltaError
from pyspark.errors import PySparkException
from pyspark.sql import DataFrame, SparkSession

from clwl_spark.lakehouse.store.creation import LOG
from clwl_spark.lakehouse.store.local_reads import frame_schema
from clwl_spark.lakehouse.store.looks import look_again
from clwl_spark.lakehouse.store.protocol import (
    MAX_CACHED_TABLES,
    add_actions,
    arrow_dataset,
    files_with_values,
    has_absolute_paths,
    unknown_features,
)
from clwl_spark.lakehouse.store.spark_tables import BUILT_IN_CATALOG, TableNames
from clwl_spark.snapshots.table_source import Values
from clwl_spark.spark.conf import serverless_folder, setting
from clwl_spark.spark.files import HadoopPath, escape_glob, hadoop_path
from clwl_spark.spark.frames import frame_from_rows
from clwl_spark.spark.internals import delta_table_location, has_jvm, is_plain_session
from clwl_spark.spark.java_errors import Py4JError
from clwl_spark.spark.session_copies import origin_of
from clwl_spark.tables import Table

_MAX_BYTES: Final = 2**23
_MAX_ROWS: Final = 100_000
_MAX_FILES: Final = 1_000
"""Beyond one of these, a Spark job is faster than fetching the files one by one."""
_MAX_COMMITS: Final = 128
_MAX_LISTED_FILES: Final = 32
"""Spark runs a job to look up more paths than this."""
_FAULTS: Final = (Py4JError, PySparkException, DeltaError, pa.ArrowException, OSError, ValueError)


class _LogCopy:
    """A temporary folder with a table's last checkpoint and the commits since."""

    def __init__(self, table: HadoopPath) -> None:
        self.table = table
        self.folder = tempfile.mkdtemp(prefix="clwl-log-")
        finalize(self, shutil.rmtree, self.folder, ignore_errors=True)
        Path(self.folder, LOG).mkdir()
        self.first_version = 0
        # This file names the version of the newest checkpoint. Without one, all commits are needed.
        last_checkpoint = table.child(f"{LOG}/_last_checkpoint")
        if last_checkpoint.exists():
            self.first_version = json.loads(last_checkpoint.read()).get("version", 0)
            self.fetch(f"{LOG}/{self.first_version:020}.checkpoint.parquet")

    def fetch(self, name: str) -> None:
        """Copy a file of the table to the temporary folder, unless it is already there."""
        target = Path(self.folder, name)
        if not target.exists():
            # Another thread may be reading the log, so the file only gets its name when complete.
            unfinished = Path(self.folder, str(threading.get_ident()))
            unfinished.write_bytes(self.table.child(name).read_bytes(_MAX_BYTES))
            unfinished.replace(target)


def _commit_name(version: int) -> str:
    return f"{LOG}/{version:020}.json"


@dataclass(frozen=True)
class Mirror:
    """One version of a table, opened from the driver's copy of its log.

    The `files` that its methods take are rows of `add_actions`, one for each data file.

    Attributes:
        _commit: this version's commit file, in the real table.
        _fingerprint: that file's fingerprint when it was copied, to notice a replaced table.
        _next_commit: the commit file whose existence shows that there is a newer version.
        _rows_by_file: the data files that have been read, by name.
    """

    delta: DeltaTable
    _log: _LogCopy
    _commit: HadoopPath
    _fingerprint: object
    _next_commit: HadoopPath
    _rows_by_file: dict[str, pa.Table] = field(default_factory=dict)

    @classmethod
    def read(cls, log: _LogCopy, version: int) -> "Mirror":
        """Copy the commits from a version on, and open the last of them.

        That commit's fingerprint is kept, so that `updated` can notice a replaced table.
        """
        commit = log.table.child(_commit_name(version))
        while True:
            fingerprint = commit.fingerprint()
            log.fetch(_commit_name(version))
            next_commit = log.table.child(_commit_name(version + 1))
            if not next_commit.exists():
                return cls(DeltaTable(log.folder, version), log, commit, fingerprint, next_commit)
            commit = next_commit
            version += 1

    @property
    def state(self) -> Hashable:
        """What distinguishes this version from any other, even of a copy of the table."""
        return str(self.delta.metadata().id), self.delta.version(), self._fingerprint

    def updated(self) -> "Mirror | None":
        """Return the table's newest version; None if its log has to be copied again."""
        has_next = self._next_commit.exists()
        if self._commit.fingerprint() != self._fingerprint:
            return None  # The table was replaced, or its log was cleaned up.
        if not has_next:
            return self
        if self.delta.version() > self._log.first_version + _MAX_COMMITS:
            return None  # A new copy starts at the newest checkpoint, with fewer commits to replay.
        newer = self.read(self._log, self.delta.version() + 1)
        # Data files never change, so the rows that were read stay valid while the schema does.
        if newer.delta.schema() == self.delta.schema():
            newer._rows_by_file.update(self._rows_by_file)  # noqa: SLF001
        return newer

    def log_from(self, version: int) -> str | None:
        """Return a local folder whose log has the commits from a version on, if there are few."""
        first = min(max(version, 0), self.delta.version())  # It must be a version that exists.
        # The copy starts at a checkpoint, so any earlier commits still have to be fetched.
        earlier_versions = range(first, self._log.first_version)
        if len(earlier_versions) > _MAX_COMMITS:
            return None
        try:
            # A stream cannot start at a commit that only this copy still has.
            if not self._log.table.child(_commit_name(first)).exists():
                return None
            for number in reversed(earlier_versions):
                self._log.fetch(_commit_name(number))
        except _FAULTS:
            return None
        return self._log.folder

    def files(self, column: str = "", values: Values = ()) -> pa.Table:
        """Return the files that can have one of the values in a column; all without a column."""
        return files_with_values(add_actions(self.delta), column, values)

    def rows(self, table: Table, files: pa.Table, most: int = _MAX_ROWS) -> pa.Table | None:
        """Read some files, with the declared columns; None if Spark has to read them."""
        # Arrow may reject values that other programs wrote.
        if table.by_anyone or not _are_small(files, most):
            return None
        declared = table.arrow(table.names)
        try:
            stored = arrow_dataset(self.delta).schema
            if not _has_declared_types(stored, declared, table):
                return None
            parts = [self._read_file(name, declared) for name in files["name"].to_pylist()]
        except _FAULTS:
            return None

        cached_files = list(self._rows_by_file.values())  # Other threads may add to the dict.
        if sum(map(len, cached_files)) > 2 * _MAX_ROWS:
            self._rows_by_file.clear()  # This limits the driver's memory.
        return pa.concat_tables(parts).combine_chunks() if parts else declared.empty_table()

    def _read_file(self, name: str, schema: pa.Schema) -> pa.Table:
        """Return the rows of one Parquet file, which is only fetched the first time."""
        rows = self._rows_by_file.get(name)  # Delta never changes a data file.
        if rows is None:
            content = pa.py_buffer(self._log.table.child(name).read_bytes(_MAX_BYTES))
            parquet_format = arrow_dataset(self.delta).format
            rows = parquet_format.make_fragment(content).to_table(schema=schema)
            self._rows_by_file[name] = rows
        return rows

    def frame(self, spark: SparkSession, files: pa.Table) -> DataFrame | None:
        """Return a frame that reads these Parquet files directly, without a job over the log.

        The result is None if the files are too many, or if Spark cannot open them.
        """
        if files.num_rows > _MAX_LISTED_FILES:
            return None
        schema = frame_schema(self.delta, None)
        if not files.num_rows:
            return frame_from_rows(spark, [], schema)
        folder = self._log.table.path.toString()
        paths = [escape_glob(f"{folder}/{name}") for name in files["name"].to_pylist()]
        try:
            return spark.read.schema(schema).parquet(*paths)
        except _FAULTS:
            return None


def _are_small(files: pa.Table, most_rows: int) -> bool:
    """Return whether the log shows that the files are few and small enough for the driver."""
    if files.num_rows > _MAX_FILES or files["num_records"].null_count:
        return False
    # `min_count=0` makes the sum of no files 0 instead of null.
    row_count = pc.sum(files["num_records"], min_count=0).as_py()
    total_bytes = pc.sum(files["size_bytes"], min_count=0).as_py()
    return bool(row_count <= most_rows and total_bytes <= _MAX_BYTES)


def _has_declared_types(stored: pa.Schema, declared: pa.Schema, table: Table) -> bool:
    """Return whether each declared column is stored with its type. Optional ones may be absent."""
    stored_types = {column.name: column.type for column in stored}
    # A column that is stored in another case is not absent. It fails the comparison below.
    lower_case_names = {name.lower() for name in stored_types}
    return all(
        stored_types.get(column.name) == declared.field(column.name).type
        for column in table.columns
        if column.name in lower_case_names or not column.optional
    )


class _TableFolder:
    """Keeps the mirror of one location current. Without a path, the table is left to Spark."""

    def __init__(self, path: HadoopPath | None) -> None:
        self._path = path
        self._mirror: Mirror | None = None
        self._lock = threading.Lock()

    def newest(self) -> Mirror | None:
        """Return the mirror of the newest version. After one failure, always return None."""
        with self._lock:
            try:
                self._mirror = self._update()
            except _FAULTS as error:
                # Trying again on each read could cost more than Spark's jobs.
                structlog.get_logger().info("table read by Spark", cause=type(error).__name__)
                self._path = None
                self._mirror = None
            return self._mirror

    def _update(self) -> Mirror | None:
        """Bring the mirror up to date, or else copy the log afresh; None if there is no log."""
        # `updated` returns None if the log has to be copied again.
        mirror = self._mirror.updated() if self._mirror else None
        if mirror is None:
            if self._path is None or not self._path.child(LOG).exists():
                return None
            log = _LogCopy(self._path)
            mirror = Mirror.read(log, log.first_version)
        if mirror is self._mirror:  # This version has already been checked.
            return mirror
        look_again()  # The other tables must not seem older than this version.
        # Writer features count too: with some, a coordinator has commits that the log still lacks.
        delta = mirror.delta
        partition_columns = delta.metadata().partition_columns
        if unknown_features(delta) or partition_columns or has_absolute_paths(delta):
            raise DeltaError("the table's files cannot be read as they are")
        return mirror


_FOLDERS: Final[WeakKeyDictionary[SparkSession, dict[str, _TableFolder]]] = WeakKeyDictionary()
"""By session, because sessions can have different rights, and then by location."""


def may_read_files(spark: SparkSession, catalog: str = BUILT_IN_CATALOG) -> bool:
    """Return whether a catalog's tables may be read as files.

    Other catalogs than Spark's own can filter rows, and hand out the credentials themselves. A
    plug-in of the session can filter or audit any query, and would not see such a read.
    """
    return catalog == BUILT_IN_CATALOG and is_plain_session(spark)


def open_mirror(lake: TableNames, table: str) -> Mirror | None:
    """Return a table's newest version; None if it is missing, or only Spark can read it."""
    spark = lake.spark
    # Files are fetched through the JVM's file systems, which neither Spark Connect nor a serverless
    # session offers.
    if not (lake.is_stored and has_jvm(spark)) or serverless_folder(spark):
        return None
    try:
        location = _location(lake, table)
        return _table_folder(spark, location).newest() if location else None
    except _FAULTS:
        return None


def _table_folder(spark: SparkSession, location: str) -> _TableFolder:
    # A copy of a session shares the mirrors of the session that it was made from.
    folders = _FOLDERS.setdefault(origin_of(spark), {})
    folder = folders.get(location)
    if folder is not None:
        return folder
    if len(folders) >= MAX_CACHED_TABLES:
        folders.clear()
    # A log that may lack commits cannot be mirrored, so its folder gets no path.
    path = None if _commits_elsewhere(spark, location) else hadoop_path(spark, location)
    return folders.setdefault(location, _TableFolder(path))


def _location(lake: TableNames, table: str) -> str:
    """Return a table's folder or URI; '' if its files may not be read directly.

    The catalog is asked each time, because a name can be dropped or moved.
    """
    if not lake.in_catalog:
        return lake.path(table) if may_read_files(lake.spark) else ""
    catalog, _, schema = lake.root.partition(".")
    if not may_read_files(lake.spark, catalog):
        return ""
    return delta_table_location(lake.spark, schema, lake.name_of(table))


def _commits_elsewhere(spark: SparkSession, location: str) -> bool:
    """Return whether the session commits to a location through Delta's DynamoDB log store.

    DynamoDB can then have a commit that is not in the log until Delta's next reader puts it there.
    """
    scheme = location.partition(":")[0]
    log_store_settings = (
        "delta.logStore.class",
        f"delta.logStore.{scheme}.impl",
        "spark.delta.logStore.class",
        f"spark.delta.logStore.{scheme}.impl",
    )
    return any("DynamoDB" in setting(spark, name, "") for name in log_store_settings)
