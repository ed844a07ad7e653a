"""Read a Delta table of puts in a local folder or an object store, for `new_puts`."""

import re
from collections.abc import Iterable, Sequence
from itertools import starmap
from pathlib import Path
from typing import Final
from urllib.parse import unquote

import pyarrow as pa
from deltalake import DeltaTable
from deltalake.exceptions import DeltaError

from clwl_spark.lakehouse.load.loaded.contents import LoadedContents, NewPart
from clwl_spark.lakehouse.load.model import FileOptions, LoadFile
from clwl_spark.lakehouse.load.read.put_tables import add_table_puts
from clwl_spark.lakehouse.load.source_tables.delta_scan import (
    AddedFile,
    arrow_schema,
    scan_files,
    scan_table,
)
from clwl_spark.lakehouse.load.source_tables.new_puts import (
    TableReader,
    hash_versions,
    with_zone_margin,
)
from clwl_spark.lakehouse.load.source_tables.table_history import Change, History, Run
from clwl_spark.lakehouse.load.spool import spool_tables
from clwl_spark.lakehouse.load.tabular.file_table import FileTable, LoadReject, UnreadableFileError
from clwl_spark.lakehouse.store.delta_log import Actions, parse_commit
from clwl_spark.lakehouse.store.lake import Lake
from clwl_spark.lakehouse.store.time_ranges import ALWAYS, TimeRanges
from clwl_spark.spark.filesystem.access import delta_options
from clwl_spark.spark.filesystem.files import as_store_error, list_files, read_texts
from clwl_spark.spark.filesystem.locations import Location, StorePath
from clwl_spark.tables.timestamps import SECOND

_LOG: Final = "_delta_log"
_PARTITION: Final = re.compile(r"(?:(?P<parent>.*)/)?(?P<column>[^/=]+)=(?P<value>[^/]*)")
_NULL_PARTITION: Final = "__HIVE_DEFAULT_PARTITION__"
_UNSUPPORTED: Final = "Unsupported table features"
_USE_SPARK: Final = (
    ". Only Spark reads this feature: name the table with --table and --engine spark, or pass it "
    "to load_frame as a DataFrame"
)


def separate_delta_tables(
    files: Iterable[Path], paths: Sequence[Path] = ()
) -> tuple[list[Path], list[Path]]:
    """Return the files that are outside any Delta table, and the folders of the rest.

    Such a folder is the table's root, or else a partition that is among the user's `paths`.
    """
    partitions = {path for path in paths if split_partition(path)[1]}
    plain: list[Path] = []
    tables: dict[Path, None] = {}
    cache: dict[Path, Path | None] = {}
    for file in files:
        root = _enclosing_table(file.parent, cache)
        if root is None:
            plain.append(file)
        else:
            tables[next(filter(partitions.__contains__, reversed(file.parents)), root)] = None
    # A table that is read whole includes its partitions.
    return plain, [table for table in tables if tables.keys().isdisjoint(table.parents)]


def split_partition(folder: Location) -> tuple[Location, dict[str, str]]:
    """Return the table and the values of a partition, such as puts/day=1; else the folder, {}."""
    root = str(folder).rstrip("/")
    values: dict[str, str] = {}
    while partition := _PARTITION.fullmatch(root):
        root = partition["parent"] or "."
        values[unquote(partition["column"])] = unquote(partition["value"])
        parent = StorePath(root) if isinstance(folder, StorePath) else Path(root)
        if list_files(str(parent / _LOG)):
            return parent, values
    return folder, {}


def _enclosing_table(folder: Path, cache: dict[Path, Path | None]) -> Path | None:
    """Return the outermost Delta table that a folder is or is inside; None if there is none."""
    if folder not in cache:
        is_root = folder == folder.parent
        outer_table = None if is_root else _enclosing_table(folder.parent, cache)
        cache[folder] = outer_table or (folder if (folder / _LOG).is_dir() else None)
    return cache[folder]


def read_delta_folder(
    lake: Lake, folder: Location, loaded: LoadedContents, options: FileOptions
) -> LoadFile | None:
    """Read the new puts of a Delta table; None if it is unchanged."""
    name = str(folder)
    try:
        file = TableReader(lake, FolderTable(folder), _add_puts, loaded, options).read()
    except (DeltaError, UnreadableFileError, OSError, ValueError) as error:
        # A failure of the object store stops the load. Any other error only rejects this table.
        store_error = as_store_error(name, error) if isinstance(folder, StorePath) else None
        if store_error:
            raise store_error from None
        file = LoadFile(name, NewPart(0, name), 0)
        advice = _USE_SPARK if _UNSUPPORTED in str(error) else ""
        file.rejects.append(
            LoadReject(name, 0, "", f"cannot read the Delta table: {error}{advice}")
        )
    if file:
        # A killed attempt at this version may have stored some of its rows already.
        file.drop_written_tables()
    return file


def _add_puts(file: LoadFile, rows: pa.Table, options: FileOptions) -> None:
    add_table_puts(file, FileTable(rows), options)


def version_hashes(folder: Path) -> dict[int, str]:
    """Return the hash by which `loads` identifies each version of a Delta table.

    The key is the version plus one, which `loads` stores as the table's size. The result is empty
    if the table cannot be read.
    """
    try:
        table = FolderTable(folder)
    except (DeltaError, OSError):
        return {}
    return hash_versions(table.table_id, table.version + 1)


class FolderTable:
    """A user's Delta table in a folder, or one of its partitions. It implements `SourceTable`."""

    is_folder = True

    def __init__(self, folder: Location) -> None:
        self.name = str(folder)
        folder, partition = split_partition(folder)
        if isinstance(folder, StorePath):
            self._table = DeltaTable(folder.uri, storage_options=delta_options(folder.uri))
        else:
            self._table = DeltaTable(folder.absolute())  # a colon would make it a URI
        # Each partition has its own rows, so its loads are recorded like those of another table.
        self.table_id = "/".join(
            [str(self._table.metadata().id), *map("=".join, partition.items())]
        )
        self._is_in_partition = " AND ".join(starmap(_has_value, partition.items())) or "true"
        self.version: int = self._table.version()
        self._folder = folder
        self._commits: dict[int, Actions] = {}

    def is_gone(self, error: Exception) -> bool:
        if isinstance(error, FileNotFoundError):
            return True
        # delta-rs raises the same class when the object store fails, which is not a cleanup.
        return isinstance(error, DeltaError) and not as_store_error(self.name, error)

    def history(self, after: int) -> History | None:
        """Return what each commit after a version did; None if the log has lost some."""
        versions = range(after + 1, self.version + 1)
        files = [str(self._folder / _LOG / f"{version:020}.json") for version in versions]
        try:
            commits = dict(zip(versions, map(parse_commit, read_texts(files)), strict=True))
        except FileNotFoundError:
            return None
        # `written_rows` needs the commits' actions later.
        self._commits |= commits
        return History({version: Change.of_actions(commits[version]) for version in versions})

    def written_rows(self, history: History) -> pa.Table | None:
        """Return the rows of the data files that the commits in `history` added.

        The result is None if some files were written with columns that the table no longer has, or
        with other partition columns.
        """
        newest = self._table_at(self.version)
        schema = arrow_schema(newest)
        partitions = newest.metadata().partition_columns
        metadata_changes = [
            version for version in history.changes if self._actions(version, "metaData")
        ]
        files: list[AddedFile] = []
        for run in history.runs:
            # Opening a version takes many requests, so do that only if its columns can differ.
            may_differ = any(version > run.last for version in metadata_changes)
            if may_differ and not self._fits_layout(run.last, schema, partitions):
                return None
            files += self._files_of(run)
        return spool_tables(
            schema, scan_files(self._table_at(self.version), files, self._is_in_partition)
        )

    def _fits_layout(self, version: int, schema: pa.Schema, partitions: list[str]) -> bool:
        table = self._table_at(version)
        has_same_columns = all(field in list(schema) for field in arrow_schema(table))
        return has_same_columns and table.metadata().partition_columns == partitions

    def rows_at(self, version: int, field: str = "", times: TimeRanges = ALWAYS) -> pa.Table:
        table = self._table_at(version)
        schema = arrow_schema(table)
        condition = self._is_in_partition
        if field in schema.names and pa.types.is_timestamp(schema.field(field).type):
            condition += f" AND ({_is_during(schema.field(field), times)})"
        return spool_tables(schema, scan_table(table, condition))

    def _table_at(self, version: int) -> DeltaTable:
        """Switch the open table to a version, and return it.

        Every call returns the same object, so an earlier result changes its version too.
        """
        if self._table.version() != version:
            self._table.load_as_version(version)
        return self._table

    def _actions(self, version: int, kind: str) -> list[AddedFile]:
        return [action[kind] for action in self._commits[version] if kind in action]

    def _files_of(self, run: Run) -> list[AddedFile]:
        """Return the `add` actions of the files that a run of commits wrote and did not remove."""
        files: dict[str, AddedFile] = {}
        for version in range(run.after + 1, run.last + 1):
            # A file gets a deletion vector by being removed and added in one commit.
            for file in self._actions(version, "remove"):
                files.pop(unquote(file["path"]), None)
            for file in self._actions(version, "add"):
                # A file without a data change only holds rows that were moved, as by a compaction.
                if file.get("dataChange", True):
                    files[unquote(file["path"])] = file
        return list(files.values())


def _identifier(name: str) -> str:
    return '"' + name.replace('"', '""') + '"'


def _has_value(column: str, value: str) -> str:
    text = "'" + value.replace("'", "''") + "'"
    return f"{_identifier(column)} {'IS NULL' if value == _NULL_PARTITION else f'= {text}'}"


def _is_during(field: pa.Field, times: TimeRanges) -> str:
    column = _identifier(field.name)
    conditions = []
    # The ranges are wider for a column without a time zone.
    for start, end in with_zone_margin(times, has_zone=bool(field.type.tz)).ranges:
        # The statistics by which files are skipped truncate timestamps.
        first = f"to_timestamp_micros({start - SECOND})"
        conditions.append(f"{column} BETWEEN {first} AND to_timestamp_micros({end})")
    return " OR ".join(conditions) or "false"
