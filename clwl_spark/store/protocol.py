"""What a Delta table asks of those who read and write its files without Delta's help.

Source: "Delta Transaction Log Protocol": table features, reader and writer version requirements.
"""

import json
import re
import threading
from collections.abc import Callable, Container, Mapping, Sequence
from dataclasses import dataclass
from functools import wraps
from pathlib import Path
from typing import Final, TypeVar
from urllib.parse import unquote

import pyarrow as pa
import pyarrow.compute as pc
import pyarrow.parquet as pq
from deltalake import DeltaTable
from deltalake.exceptions import DeltaError, DeltaProtocolError
from pyarrow.dataset import (
    FileSystemDataset,
    ParquetFileFormat,
    ParquetReadOptions,
    get_partition_keys,
)
from pyarrow.fs import FileSystem, LocalFileSystem, SubTreeFileSystem
from pyspark.sql.types import StructType

from clwl_spark.filesystem import access
from clwl_spark.filesystem.files import fingerprint, is_file
from clwl_spark.filesystem.locations import is_plain_uri, is_store, is_uri, joined, name_of
from clwl_spark.store.creation import LOG, TRANSACTION_RETENTION, delta_table, has_log
from clwl_spark.store.delta_log import logged_transactions
from clwl_spark.tables.timestamps import SECOND

Fact = TypeVar("Fact")

SPARKS_TIMES: Final = ParquetReadOptions(coerce_int96_timestamp_unit="us")
"""Spark writes moments as INT96, whose range Arrow's nanoseconds do not have."""
NO_TRANSACTION: Final = -1
"""Comes before the version of any transaction."""
_KNOWN: Final = frozenset(
    {
        "appendOnly",
        "invariants",
        "checkConstraints",
        "changeDataFeed",
        "timestampNtz",
        "vacuumProtocolCheck",
    }
)
"""With timestampNtz the files say which timestamps have no zone. vacuumProtocolCheck asks that the
writer features be checked before a vacuum, which maintenance always does."""
_READABLE: Final = _KNOWN | {"v2Checkpoint"}
"""delta-rs reads V2 checkpoints, but our log clean-up does not know their sidecar files."""
_ODD: Final = re.compile(r"[\[\]^|\\\n]|%[0-9A-Fa-f]{2}")
_LEGACY_WRITER: Final = 3
"""Writer versions up to here have the first three of these features and no other."""
_FEED_WRITER: Final = 4
"""Adds the change data feed and generated columns."""
_NAMED_FROM_READER: Final = 3
_NAMED_FROM_WRITER: Final = 7
"""From these versions on a table names its features; those before have a fixed set, unnamed."""


@dataclass(frozen=True, slots=True)
class Transaction:
    """Makes an append idempotent: the same application and version is written once.

    The application comes from the routing's identity, never from a constant: after a lost
    checkpoint a constant would silently drop data.
    """

    application: str
    version: int


def is_odd_place(folder: str) -> bool:
    """Whether delta-rs cannot write to a folder of such a name: it ends in a panic, or goes astray.

    Reading it, and committing files that are there, works or is refused as by `opened`.
    """
    if is_store(folder):
        return not is_plain_uri(folder)
    return _ODD.search(str(Path(folder).absolute())) is not None


def odd_place(folder: str) -> str:
    """What a folder is for which `is_odd_place` holds, in words."""
    if is_store(folder):
        return (
            f"the name of {folder.rpartition('/')[0]} has a character other than letters, "
            "digits and . _ - = + @ : / (rename it)"
        )
    return (
        f"the name of {Path(folder).absolute().parent} has one of the characters [ ] "
        "^ | \\ or an escape like %20, which delta-rs misreads (rename it)"
    )


@dataclass(frozen=True, slots=True)
class _OpenTable:
    """A table as it was read, with the state of its log then (`log_state`)."""

    table: DeltaTable
    log: tuple[object, ...]

    def is_newest(self, folder: str) -> bool:
        return bool(self.log) and self.log == log_state(folder, self.table.version())


_NEWEST: Final[dict[str, _OpenTable]] = {}
"""Tables by folder: a log takes milliseconds to read, and a run asks 40 times for eight of them."""
MOST_KEPT: Final = 100
"""Tables that are kept."""
SMALL_FILES: Final = 16
SMALL_ROWS: Final = 5_000
SMALL_BYTES: Final = 2**19
"""Beyond one of these a reader gains by leaving out the files and columns that it does not need."""
FEW_VALUES: Final = 2**18
"""Of a column of lists, so many are read in some milliseconds, however few rows they are in."""
_OPENING: Final[dict[str, threading.Lock]] = {}
"""Held while a table of an object store is opened, by folder."""


def opened(folder: str) -> DeltaTable | None:
    """The newest version of the table, to read; None where delta-rs can read none.

    It is the object of the call before, as long as the log is the same.
    """
    if not is_store(folder):
        return _newest(folder)
    # Threads that ask at once would each list the log.
    with _OPENING.setdefault(folder, threading.Lock()):
        return _newest(folder)


def as_of(folder: str, version: int | None, ask: Callable[[DeltaTable], Fact]) -> Fact | None:
    """What a function says of a version of the table; None where delta-rs cannot read that one.

    Args:
        folder: of the table.
        version: None = the newest, whose log is not read again if it is named by its number either.
        ask: its answer must not hold the table's object, with which a writer may go on.
    """
    table = opened(folder)
    if table is not None and version in (None, table.version()):
        answer = ask(table)
        if version in (None, table.version()):  # no thread has written through it meanwhile
            return answer
    table = None if version is None else _read(folder, version)
    return None if table is None else ask(table)


def _newest(folder: str) -> DeltaTable | None:
    seen = _NEWEST.get(folder)
    if seen is not None and seen.is_newest(folder):
        return seen.table
    table = opened_to_write(folder)
    if table is not None:
        keep_opened(folder, table)
    return table


def opened_to_write(folder: str) -> DeltaTable | None:
    """As `opened`, but the caller owns the object, because a write through it changes it.

    Reading a log again costs more than a small write, so the cached object is handed over.
    """
    seen = _NEWEST.pop(folder, None)
    if seen is not None and seen.is_newest(folder):
        return seen.table
    return _read(folder, None)


def keep_opened(folder: str, table: DeltaTable) -> None:
    """Let `opened` have a table that was just read, or written to by this object."""
    if len(_NEWEST) >= MOST_KEPT:
        _NEWEST.clear()
    _NEWEST[folder] = _OpenTable(table, log_state(folder, table.version()))


def _read(folder: str, version: int | None) -> DeltaTable | None:
    if not has_log(folder):
        return None
    try:
        return delta_table(folder, version)
    except (DeltaError, OSError):
        return None


def once_a_version(function: Callable[[DeltaTable], Fact]) -> Callable[[DeltaTable], Fact]:
    """Keep what a function says of a table with the table's object, until its version changes."""

    @wraps(function)
    def cached(table: DeltaTable) -> Fact:
        known: dict[object, tuple[int, Fact]] = vars(table).setdefault("_clwl_facts", {})
        version, entry = table.version(), known.get(function)
        if entry is None or entry[0] != version:
            entry = known[function] = (version, function(table))
        return entry[1]

    return cached


@once_a_version
def add_actions(table: DeltaTable) -> pa.Table:
    """A table's data files.

    Grain: one row a file: path (as the log escapes it), name (below the folder, as on the disk),
    num_records (null = its writer did not count), `max.<column>` and so on.
    """
    files = pa.table(table.get_add_actions(flatten=True))
    names = pa.array([*map(unquote, files["path"].to_pylist())], pa.string())
    return files.append_column("name", names)


def files_reaching(table: DeltaTable, at_least: Mapping[str, int]) -> pa.Table:
    """Return the `add_actions` of the files that may have these numbers or times, or higher."""
    files = add_actions(table)
    for column, least in at_least.items():
        if (name := f"max.{column}") in files.column_names:
            files = files.filter(_may_reach(files[name], least))
    return files


def _may_reach(greatest: pa.ChunkedArray, least: int) -> pa.Array | pa.ChunkedArray:
    """(files,) whether one may have the value; the bounds of texts say nothing of numbers."""
    if pa.types.is_timestamp(greatest.type) and greatest.type.tz:
        # Statistics truncate timestamps.
        greatest, least = greatest.cast(pa.timestamp("us", "UTC")), least - SECOND
    elif not pa.types.is_integer(greatest.type):
        return pa.repeat(True, len(greatest))
    return pc.greater_equal(greatest.cast(pa.int64()), least).fill_null(True)


def partitions_among(table: DeltaTable, columns: Container[str]) -> list[str]:
    """Those of some columns that a table is partitioned by: their values are in no file."""
    return [x for x in table.metadata().partition_columns if x in columns]


def files_elsewhere(folder: str) -> str:
    """That a table has files outside its folder, which only Spark reads; '' = it has none."""
    table = opened(folder)
    if table is None or not _has_absolute_paths(table):
        return ""
    return f"table '{name_of(folder)}' refers to files in another folder, as a shallow clone does"


@once_a_version
def _has_absolute_paths(table: DeltaTable) -> bool:
    return any(is_uri(x) or x.startswith("/") for x in add_actions(table)["path"].to_pylist())


def types_of(table: DeltaTable) -> dict[str, str]:
    """A table's types in Spark's words, by column."""
    fields = StructType.fromJson(json.loads(table.schema().to_json()))
    return {x.name: x.dataType.simpleString() for x in fields}


@once_a_version
def rows_of(table: DeltaTable) -> FileSystemDataset:
    """A table's rows, of which nothing is read yet; by Arrow's own file systems."""
    place, files = table.table_uri, None
    if is_plain_uri(place):
        here = (LocalFileSystem(), place.removeprefix("file://"))
        store, path = access.within(place) if is_store(place) else here
        files = SubTreeFileSystem(path, store)
    try:
        rows = table.to_pyarrow_dataset(filesystem=files, parquet_read_options=SPARKS_TIMES)
    except DeltaProtocolError:
        # delta-rs builds no dataset for some features that change no row (vacuumProtocolCheck).
        if unread_features(table) or (files is None and is_store(place)):
            raise
        folder = unquote(place.removeprefix("file://"))
        return _of_files(table, files or SubTreeFileSystem(folder, LocalFileSystem()))
    return _without_false_bounds(table, rows)


def _of_files(table: DeltaTable, files: FileSystem) -> FileSystemDataset:
    """Build the dataset from the table's list of files."""
    schema, parquet = pa.schema(table.schema().to_arrow()), ParquetFileFormat(SPARKS_TIMES)
    names = table.metadata().partition_columns
    parts = [schema.field(x) for x in names]
    listed = add_actions(table).select(["name", *(f"partition.{x}" for x in names)])
    fragments = [
        parquet.make_fragment(
            x["name"], files, _partition_of({y: x[f"partition.{y}"] for y in names}, parts)
        )
        for x in listed.to_pylist()
    ]
    return FileSystemDataset(fragments, schema, parquet, files)


def _without_false_bounds(table: DeltaTable, rows: FileSystemDataset) -> FileSystemDataset:
    """The same rows; a file whose statistics lack a column is not passed over for it.

    delta-rs says of such a file that the column is `>= null`: a filter on it finds no row there.
    The values of partitions, which it says in the same place, are all that is left of that.
    """
    false = _without_bounds(add_actions(table))
    if not false:
        return rows
    parts = [rows.schema.field(x) for x in table.metadata().partition_columns]
    mended = [
        rows.format.make_fragment(
            x.path,
            rows.filesystem,
            _partition_of(get_partition_keys(x.partition_expression), parts),
        )
        if x.path in false
        else x
        for x in rows.get_fragments()
    ]
    return FileSystemDataset(mended, rows.schema, rows.format, rows.filesystem)


def _partition_of(values: Mapping[str, object], parts: Sequence[pa.Field]) -> pc.Expression:
    """What is true of all rows of a file by the partition that it is in."""
    condition = pc.scalar(True)
    for x in parts:
        cell, value = pc.field(x.name), values.get(x.name)
        condition &= cell.is_null() if value is None else cell == pa.scalar(value, x.type)
    return condition


def _without_bounds(files: pa.Table) -> set[str]:
    """Of `add_actions`, the files that may have a text or whole number, and no bound of it."""
    unbounded: set[str] = set()
    for name, cells in zip(files.column_names, files.columns, strict=True):
        bound, _, column = name.partition(".")
        is_looked_for = pa.types.is_integer(cells.type) or pa.types.is_string(cells.type)
        if bound in ("min", "max") and is_looked_for and cells.null_count:
            all_null = pc.equal(files[f"null_count.{column}"], files["num_records"])
            lacks = pc.and_not(cells.is_null(), all_null.fill_null(False))
            unbounded.update(files["name"].filter(lacks).to_pylist())
    return unbounded


@once_a_version
def cached_rows(table: DeltaTable) -> pa.Table | None:
    """All rows of a small table, read once for all who ask; None = it is not small.

    Raises:
        DeltaError, OSError, ArrowException: its files cannot be read.
    """
    files = add_actions(table)
    if files.num_rows > SMALL_FILES:
        return None
    rows, size = files["num_records"].to_pylist(), sum(files["size_bytes"].to_pylist())
    if None in rows or sum(rows) > SMALL_ROWS or size > SMALL_BYTES:
        return None
    return None if has_long_lists(table) else rows_of(table).to_table().combine_chunks()


@once_a_version
def has_long_lists(table: DeltaTable) -> bool:
    """Whether a table has far more in it than its rows and bytes say.

    So it is with `runs` after months: each row names all snapshots, which takes next to no bytes.

    Raises:
        DeltaError, OSError, ArrowException: its files cannot be read.
    """
    if not any(x.type.type == "array" for x in table.schema().fields):
        return False
    return sum(most_values(x.metadata) for x in rows_of(table).get_fragments()) > FEW_VALUES


def most_values(file: pq.FileMetaData) -> int:
    """The values in a Parquet file's fullest column: its rows, unless it has lists."""
    groups = [file.row_group(x) for x in range(file.num_row_groups)]
    lists = [x for x in range(file.num_columns) if file.schema.column(x).max_repetition_level]
    values = (sum(y.column(x).num_values for y in groups) for x in lists)
    return int(max([file.num_rows, *values]))


def log_state(folder: str, version: int) -> tuple[object, ...]:
    """What changes when a log does whose newest version this is; () = it is not the newest one."""
    log = joined(folder, LOG)
    newest = fingerprint(joined(log, f"{version:020}.json"))
    if newest is None or is_file(joined(log, f"{version + 1:020}.json")):
        return ()
    return (newest, None if is_store(folder) else fingerprint(log))


def unread_features(table: DeltaTable) -> list[str]:
    """Features that make a row something else than what a Parquet file says; none = plain."""
    protocol = table.protocol()
    if protocol.min_reader_version == 1:
        return []
    if protocol.min_reader_version < _NAMED_FROM_READER:
        return ["columnMapping"]
    return sorted(set(protocol.reader_features or ()) - _READABLE)


def unwritten_features(table: DeltaTable) -> list[str]:
    """Features that a writer of this package does not have; none = it may write."""
    protocol = table.protocol()
    if protocol.min_writer_version <= _LEGACY_WRITER:
        return []
    if protocol.min_writer_version == _FEED_WRITER:
        is_generated = "delta.generationExpression" in table.schema().to_json()
        return ["generatedColumns"] if is_generated else []
    if protocol.min_writer_version < _NAMED_FROM_WRITER:
        return [f"version {protocol.min_writer_version}"]
    return sorted(set(protocol.writer_features or ()) - _KNOWN)


def unknown_features(table: DeltaTable) -> list[str]:
    """Features that keep this package from reading a table's rows and writing them anew."""
    return [*unread_features(table), *unwritten_features(table)]


def newest_transaction(folder: str, table: DeltaTable, application: str) -> int:
    """The version of an application's newest transaction; NO_TRANSACTION = it has none."""
    newest = table.transaction_version(application)
    if newest is None and TRANSACTION_RETENTION in table.metadata().configuration:
        logged = logged_transactions(folder, application)
        newest = next((version for _, version in logged), None)
    return NO_TRANSACTION if newest is None else int(newest)


def has_transaction(folder: str, table: DeltaTable, application: str, version: int) -> bool:
    """Whether the table has the transaction, or a later one of the same application."""
    return newest_transaction(folder, table, application) >= version
