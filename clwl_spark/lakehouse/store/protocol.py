"""Open Delta tables with delta-rs and cache them; list their files, features and transactions.

A file's *fingerprint* changes whenever the file does. A `look` is a function that returns one, and
the default may answer from what this job has already seen of an object store (`looks`).
`add_actions` lists a table's data files with their statistics.

Source: "Delta Transaction Log Protocol": table features, reader and writer version requirements.
"""

import json
import re
import threading
from bisect import bisect_left, bisect_right
from collections.abc import Callable, Container, Iterator, Mapping, Sequence
from dataclasses import dataclass
from functools import wraps
from pathlib import Path
from typing import Any, Final, TypeVar
from urllib.parse import unquote

import pyarrow as pa
import pyarrow.compute as pc
from deltalake import DeltaTable
from deltalake.exceptions import DeltaError, DeltaProtocolError
from pyarrow.dataset import FileSystemDataset, ParquetFileFormat, ParquetReadOptions
from pyarrow.fs import FileSystem, LocalFileSystem, SubTreeFileSystem
from pyspark.sql.types import StructType

from clwl_spark.lakehouse.store.creation import LOG, delta_table, has_log
from clwl_spark.lakehouse.store.delta_log import logged_transactions
from clwl_spark.lakehouse.store.looks import look_again, seen_fingerprint
from clwl_spark.lakehouse.store.retention import TRANSACTION_RETENTION
from clwl_spark.spark.filesystem import access
from clwl_spark.spark.filesystem.files import fingerprint
from clwl_spark.spark.filesystem.locations import base_name, is_plain_uri, is_store, is_uri
from clwl_spark.tables.timestamps import SECOND

Fact = TypeVar("Fact")
Look = Callable[[str], tuple[object, ...] | None]
"""Returns a file's fingerprint, or None if it is missing."""

INT96_AS_MICROS: Final = ParquetReadOptions(coerce_int96_timestamp_unit="us")
"""Spark writes timestamps as INT96, whose range does not fit Arrow's nanoseconds."""
_SKIPPED_BY: Final = ("snapshot_id", "load_id", "run_id", "batch_id", "qmgr", "put_seq", "put_time")
"""The columns that differ from commit to commit, so that a filter on them can skip files."""

NO_TRANSACTION: Final = -1
"""Comes before the version of any transaction."""
_SUPPORTED: Final = frozenset(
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
_READABLE: Final = _SUPPORTED | {"v2Checkpoint"}
"""delta-rs reads V2 checkpoints, but our log clean-up does not know their sidecar files."""
_UNSAFE_IN_PATH: Final = re.compile(r"[\[\]^|\\\n]|%[0-9A-Fa-f]{2}")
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


def has_unsafe_name(folder: str) -> bool:
    """Return whether a folder's name makes delta-rs panic, or write to the wrong place.

    Reading the folder, and committing existing files, either works or fails cleanly.
    """
    if is_store(folder):
        return not is_plain_uri(folder)
    return _UNSAFE_IN_PATH.search(str(Path(folder).absolute())) is not None


def describe_unsafe_name(folder: str) -> str:
    """Explain to the user why delta-rs cannot write to a folder with this name."""
    if is_store(folder):
        lake_folder, _, _ = folder.rpartition("/")
        return (
            f"the name of {lake_folder} has a character other than letters, "
            "digits and . _ - = + @ : / (rename it)"
        )
    return (
        f"the name of {Path(folder).absolute().parent} has one of the characters [ ] "
        "^ | \\ or an escape like %20, which delta-rs misreads (rename it)"
    )


@dataclass(frozen=True, slots=True)
class _OpenTable:
    """A cached table, with the `log_state` from when it was read."""

    table: DeltaTable
    log: tuple[object, ...]

    def is_newest(self, folder: str, look: Look = seen_fingerprint) -> bool:
        """Return whether a cached Delta table's log is unchanged since it was read."""
        # An empty state means that the table was already outdated when it was cached.
        return bool(self.log) and self.log == log_state(folder, self.table.version(), look)


_NEWEST: Final[dict[str, _OpenTable]] = {}
"""Tables by folder. A log takes milliseconds to read, and a run asks 40 times for eight of them."""
MAX_CACHED_TABLES: Final = 100
SMALL_FILES: Final = 16
SMALL_ROWS: Final = 5_000
SMALL_BYTES: Final = 2**19
"""Beyond one of these a reader gains by leaving out the files and columns that it does not need."""
_OPENING: Final[dict[str, threading.Lock]] = {}
"""Held while a table of an object store is opened, by folder."""


def open_table(folder: str) -> DeltaTable | None:
    """Open a Delta table with delta-rs, cached while its log is unchanged; None if unreadable."""
    if not is_store(folder):
        return _open_cached(folder)
    # Threads that ask at once would each list the log.
    with _OPENING.setdefault(folder, threading.Lock()):
        return _open_cached(folder)


def query_version(
    folder: str, version: int | None, ask: Callable[[DeltaTable], Fact]
) -> Fact | None:
    """Return `ask(table)` for a Delta table's version (None = newest); None if it is unreadable.

    The result must not hold the table object, because a writer may take it over.
    """
    table = open_table(folder)
    if table is not None and version in (None, table.version()):
        answer = ask(table)
        # Check again, because another thread's write moves this object to a newer version.
        if version in (None, table.version()):
            return answer

    # Only a specific version is worth opening apart from the cache.
    table = None if version is None else _open_uncached(folder, version)
    return None if table is None else ask(table)


def _open_cached(folder: str) -> DeltaTable | None:
    """Return a delta-rs table from the cache, or reopen it if stale; None if it is unreadable."""
    cached = _NEWEST.get(folder)
    if cached is not None and cached.is_newest(folder):
        return cached.table
    _NEWEST.pop(folder, None)
    table = _open_uncached(folder, None)
    if table is not None:
        cache_table(folder, table)
    return table


def open_to_write(folder: str) -> DeltaTable | None:
    """Open a Delta table with delta-rs for the caller's sole use; None if it is unreadable.

    A write changes the object. Reading a log again costs more than a small write, so the cached
    object is taken out of the cache and handed over.
    """
    cached = _NEWEST.pop(folder, None)
    # A writer asks the storage itself, because a remembered fingerprint may be out of date.
    if cached is not None and cached.is_newest(folder, look=fingerprint):
        return cached.table
    return _open_uncached(folder, None)


def cache_table(folder: str, table: DeltaTable) -> None:
    """Cache a delta-rs table that was just read or written, so that its log is not read again."""
    # This version may be new. The other tables must not seem older than it, so their logs are
    # checked again on their next read.
    look_again()
    if len(_NEWEST) >= MAX_CACHED_TABLES:
        _NEWEST.clear()
    _NEWEST[folder] = _OpenTable(table, log_state(folder, table.version()))


def _open_uncached(folder: str, version: int | None) -> DeltaTable | None:
    """Open a version of a Delta table with delta-rs; None if it is missing or unreadable."""
    if not has_log(folder):
        return None
    try:
        return delta_table(folder, version)
    except (DeltaError, OSError):
        return None


def cached_per_version(function: Callable[[DeltaTable], Fact]) -> Callable[[DeltaTable], Fact]:
    """Decorate a function of a table, to cache its result until the table's version changes."""

    @wraps(function)
    def cached(table: DeltaTable) -> Fact:
        # The cache is stored on the table object, so that it is freed with it.
        results: dict[object, tuple[int, Fact]] = vars(table).setdefault("_clwl_facts", {})
        # Threads wait for one result. The lock is reentrant, as cached functions call each other.
        lock = vars(table).setdefault("_clwl_lock", threading.RLock())
        with lock:
            version = table.version()
            if function not in results or results[function][0] != version:
                results[function] = (version, function(table))
            return results[function][1]

    return cached


@cached_per_version
def add_actions(table: DeltaTable) -> pa.Table:
    """Return a table's data files.

    Grain: one row per file: path (as the log escapes it), name (relative, as on the disk),
    num_records (null if its writer did not count), `max.<column>` and so on.
    """
    files = pa.table(table.get_add_actions(flatten=True))
    names = pa.array(list(map(unquote, files["path"].to_pylist())), pa.string())
    return files.append_column("name", names)


def files_reaching(
    table: DeltaTable, at_least: Mapping[str, int], before: Mapping[str, int] | None = None
) -> pa.Table:
    """Return a Delta table's data files whose statistics reach the column minimums `at_least`.

    Files that start at or after the timestamps in `before`, in microseconds, are left out too.
    """
    files = add_actions(table)
    for column, end in (before or {}).items():
        statistic = f"min.{column}"
        # Only a timestamp with a time zone can be compared with `end`.
        if statistic in files.column_names and getattr(files[statistic].type, "tz", None):
            earliest = files[statistic].cast(pa.timestamp("us", "UTC")).cast(pa.int64())
            # Statistics have less precision than the rows, so allow a margin.
            files = files.filter(pc.less(earliest, end + SECOND).fill_null(True))
    for column, least in at_least.items():
        statistic = f"max.{column}"
        if statistic in files.column_names:
            files = files.filter(_may_reach(files[statistic], least))
    return files


def files_with_values(
    files: pa.Table, column: str, values: Sequence[str] | Sequence[int]
) -> pa.Table:
    """Select the rows of `add_actions` whose statistics allow one of the values in a column."""
    has_statistics = {f"min.{column}", f"max.{column}"} <= set(files.column_names)
    if not has_statistics or None in values:  # A minimum and a maximum say nothing about nulls.
        return files
    ordered: list[Any] = sorted(values)

    def may_match(low: Any, high: Any) -> bool:  # noqa: ANN401
        """Return whether one of the values is between `low` and `high`, inclusive."""
        try:
            # The two positions differ exactly if some value lies in that range.
            return bisect_left(ordered, low) < bisect_right(ordered, high)
        except TypeError:  # There are no statistics, or the column has the wrong type.
            return True

    lows = files[f"min.{column}"].to_pylist()
    highs = files[f"max.{column}"].to_pylist()
    return files.filter(pa.array(map(may_match, lows, highs), pa.bool_()))


def _may_reach(greatest: pa.ChunkedArray, least: int) -> pa.Array | pa.ChunkedArray:
    """Return a mask of the files whose maximum statistic may be `least` or higher.

    `greatest` has each file's maximum. For a timestamp column, `least` is in microseconds.
    """
    if pa.types.is_timestamp(greatest.type) and greatest.type.tz:
        greatest = greatest.cast(pa.timestamp("us", "UTC"))
        least -= SECOND  # Statistics truncate timestamps.
    elif not pa.types.is_integer(greatest.type):
        return pa.repeat(True, len(greatest))  # It cannot be compared, so no file is skipped.
    return pc.greater_equal(greatest.cast(pa.int64()), least).fill_null(True)


def partitions_among(table: DeltaTable, columns: Container[str]) -> list[str]:
    """Return those of the columns that partition the table, whose values are in no file."""
    partition_columns = table.metadata().partition_columns
    return [name for name in partition_columns if name in columns or name.lower() in columns]


def why_files_elsewhere(folder: str) -> str:
    """Return a message if a Delta table has data files outside its folder; otherwise ''."""
    table = open_table(folder)
    if table is None or not has_absolute_paths(table):
        return ""
    return f"table '{base_name(folder)}' refers to files in another folder, as a shallow clone does"


@cached_per_version
def has_absolute_paths(table: DeltaTable) -> bool:
    """Return whether a Delta log names any current data file by a URI or an absolute path."""
    paths = add_actions(table)["path"].to_pylist()
    return any(is_uri(path) or path.startswith("/") for path in paths)


def column_types(table: DeltaTable) -> dict[str, str]:
    """Return the Spark SQL type of each of a table's columns."""
    fields = StructType.fromJson(json.loads(table.schema().to_json()))
    return {field.name: field.dataType.simpleString() for field in fields}


@cached_per_version
def arrow_dataset(table: DeltaTable) -> FileSystemDataset:
    """Return a Delta table as a lazy Arrow dataset, on Arrow's own file systems if possible.

    delta-rs' own dataset takes milliseconds to convert each file's statistics. It also describes a
    column without statistics as `>= null`, so that a filter on it finds no row.
    """
    features = unreadable_features(table)
    if features:
        raise DeltaProtocolError(f"the table needs a reader that supports {', '.join(features)}")

    schema = pa.schema(table.schema().to_arrow())
    parquet = ParquetFileFormat(INT96_AS_MICROS)
    file_system = _file_system(table)
    files = add_actions(table)
    partition_fields = [schema.field(name) for name in table.metadata().partition_columns]

    names = files["name"].to_pylist()
    conditions = _file_conditions(files, partition_fields)
    # Without a file's size, Arrow would ask an object store for it on each read.
    sizes = files["size_bytes"].to_pylist() if is_store(table.table_uri) else [None] * len(files)
    fragments = [
        parquet.make_fragment(name, file_system, condition, file_size=size)
        for name, condition, size in zip(names, conditions, sizes, strict=True)
    ]
    return FileSystemDataset(fragments, schema, parquet, file_system)


def _file_conditions(files: pa.Table, partition_fields: Sequence[pa.Field]) -> list[pc.Expression]:
    """Return for each row of `add_actions` a condition that all rows of that file meet.

    Arrow uses it to skip the file, and to fill in the values of partition columns.
    """
    if not len(files):
        return []  # The log may then have no columns for partition values.

    partition_names = [f"partition.{field.name}" for field in partition_fields]
    file_rows = files.select(["name", *partition_names]).to_pylist()
    conditions = [_partition_condition(file, partition_fields) for file in file_rows]
    # Add each file's minimum and maximum of the columns that differ from commit to commit.
    for column in _SKIPPED_BY:
        for position, bounds in _bounds_of_files(files, column):
            conditions[position] &= bounds
    return conditions


def _file_system(table: DeltaTable) -> FileSystem:
    uri = table.table_uri
    if not is_store(uri):
        folder = unquote(uri.removeprefix("file://"))
        return SubTreeFileSystem(folder, LocalFileSystem())
    if not is_plain_uri(uri):
        # Arrow and delta-rs may escape its characters differently, so let delta-rs find the files.
        return table.to_pyarrow_dataset().filesystem
    store, path = access.arrow_location(uri)
    return SubTreeFileSystem(path, store)


def _bounds_of_files(files: pa.Table, column: str) -> Iterator[tuple[int, pc.Expression]]:
    """Yield the position of each file with statistics and no nulls in a column, and its bounds."""
    if not {f"min.{column}", f"max.{column}", f"null_count.{column}"} <= set(files.column_names):
        return
    least = files[f"min.{column}"]
    greatest = files[f"max.{column}"]
    null_counts = files[f"null_count.{column}"].to_pylist()
    if pa.types.is_timestamp(least.type):  # Statistics truncate timestamps.
        greatest = pc.add(greatest, pa.scalar(SECOND, pa.duration("us")))
    elif not (pa.types.is_integer(least.type) or pa.types.is_string(least.type)):
        return

    cell = pc.field(column)
    statistics = zip(least, greatest, null_counts, strict=True)
    for position, (low, high, null_count) in enumerate(statistics):
        # Arrow trusts the bounds to hold for every row, and a null is within none.
        if low.is_valid and high.is_valid and null_count == 0:
            yield position, (cell >= low) & (cell <= high)


def _partition_condition(
    file: Mapping[str, object], partition_fields: Sequence[pa.Field]
) -> pc.Expression:
    """Return the condition that a row has the partition values of `file`, a row of the log."""
    condition = pc.scalar(True)
    for field in partition_fields:
        cell = pc.field(field.name)
        value = file[f"partition.{field.name}"]
        condition &= cell.is_null() if value is None else cell == pa.scalar(value, field.type)
    return condition


@cached_per_version
def cached_rows(table: DeltaTable) -> pa.Table | None:
    """Return all rows of a small Delta table in Arrow, cached per version; None if it is large."""
    files = add_actions(table)

    row_counts = files["num_records"].to_pylist()
    total_bytes = sum(files["size_bytes"].to_pylist())
    has_few_rows = None not in row_counts and sum(row_counts) <= SMALL_ROWS
    if files.num_rows > SMALL_FILES or not has_few_rows or total_bytes > SMALL_BYTES:
        return None
    return arrow_dataset(table).to_table().combine_chunks()


def log_state(folder: str, version: int, look: Look = seen_fingerprint) -> tuple[object, ...]:
    """Return a fingerprint of a Delta table's log; () if `version` is not its newest."""
    log = f"{folder.rstrip('/')}/{LOG}"  # A job calls this too often to parse a path each time.
    commit_fingerprint = look(f"{log}/{version:020}.json")
    # The version is the newest if its commit file exists, and the next one does not.
    if commit_fingerprint is None or look(f"{log}/{version + 1:020}.json"):
        return ()
    # A local folder also shows that other files came or went. A store has no folders.
    folder_fingerprint = None if is_store(folder) else fingerprint(log)
    return commit_fingerprint, folder_fingerprint


def unreadable_features(table: DeltaTable) -> list[str]:
    """Return the table's features that keep us from reading its Parquet files as they are."""
    protocol = table.protocol()
    # Reader version 1 has no features. From version 3 on, a table names those that it has.
    if protocol.min_reader_version == 1:
        return []
    if protocol.min_reader_version < _NAMED_FROM_READER:
        return ["columnMapping"]  # That is what reader version 2 stands for.
    return sorted(set(protocol.reader_features or ()) - _READABLE)


def unwritable_features(table: DeltaTable) -> list[str]:
    """Return the table's writer features that this package does not support."""
    protocol = table.protocol()
    # Up to version 3, a writer needs only appendOnly, invariants and CHECKs. Version 4 adds the
    # change data feed, which we support, and generated columns. From version 7 on, a table names
    # its features.
    if protocol.min_writer_version <= _LEGACY_WRITER:
        return []
    if protocol.min_writer_version == _FEED_WRITER:
        is_generated = "delta.generationExpression" in table.schema().to_json()
        return ["generatedColumns"] if is_generated else []
    if protocol.min_writer_version < _NAMED_FROM_WRITER:
        return [f"version {protocol.min_writer_version}"]
    return sorted(set(protocol.writer_features or ()) - _SUPPORTED)


def unknown_features(table: DeltaTable) -> list[str]:
    """Return a Delta table's reader and writer features that only Spark can handle."""
    return [*unreadable_features(table), *unwritable_features(table)]


def newest_transaction(folder: str, table: DeltaTable, application: str) -> int:
    """Return a txnAppId's newest Delta txnVersion, even if expired; NO_TRANSACTION if none."""
    newest = table.transaction_version(application)
    if newest is None and TRANSACTION_RETENTION in table.metadata().configuration:
        # The table may have let it expire, but its commit may still be in the log.
        logged = logged_transactions(folder, application)
        newest = next((version for _, version in logged), None)
    return NO_TRANSACTION if newest is None else int(newest)
