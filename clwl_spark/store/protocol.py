"""Open Delta tables with delta-rs and cache them; list their files, features and transactions.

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
import pyarrow.parquet as pq
from deltalake import DeltaTable
from deltalake.exceptions import DeltaError, DeltaProtocolError
from pyarrow.dataset import (
    FileSystemDataset,
    ParquetFileFormat,
    ParquetReadOptions,
)
from pyarrow.fs import FileSystem, LocalFileSystem, SubTreeFileSystem
from pyspark.sql.types import StructType

from clwl_spark.filesystem import access
from clwl_spark.filesystem.files import fingerprint
from clwl_spark.filesystem.locations import base_name, is_plain_uri, is_store, is_uri
from clwl_spark.store.creation import LOG, delta_table, has_log
from clwl_spark.store.delta_log import logged_transactions
from clwl_spark.store.looks import look_again, seen_fingerprint
from clwl_spark.store.retention import TRANSACTION_RETENTION
from clwl_spark.tables.timestamps import SECOND

Fact = TypeVar("Fact")
Look = Callable[[str], tuple[object, ...] | None]
"""Returns a file's fingerprint, or None if it is missing."""

INT96_AS_MICROS: Final = ParquetReadOptions(coerce_int96_timestamp_unit="us")
"""Spark writes timestamps as INT96, whose range does not fit Arrow's nanoseconds."""
_SKIPPED_BY: Final = (
    "snapshot_id",
    "batch_id",
    "mark_id",
    "load_id",
    "run_id",
    "qmgr",
    "put_seq",
    "put_time",
)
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


def has_unsafe_name(folder: str) -> bool:
    """Return whether a folder's name makes delta-rs panic, or write to the wrong place.

    Reading the folder, and committing existing files, either works or fails cleanly.
    """
    if is_store(folder):
        return not is_plain_uri(folder)
    return _ODD.search(str(Path(folder).absolute())) is not None


def describe_unsafe_name(folder: str) -> str:
    """Explain to the user why delta-rs cannot write to a folder with this name."""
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
    """A cached table, with the `log_state` from when it was read."""

    table: DeltaTable
    log: tuple[object, ...]

    def is_newest(self, folder: str, look: Look = seen_fingerprint) -> bool:
        """Return whether a cached Delta table's log is unchanged since it was read."""
        return bool(self.log) and self.log == log_state(folder, self.table.version(), look)


_NEWEST: Final[dict[str, _OpenTable]] = {}
"""Tables by folder. A log takes milliseconds to read, and a run asks 40 times for eight of them."""
MAX_CACHED_TABLES: Final = 100
SMALL_FILES: Final = 16
SMALL_ROWS: Final = 5_000
SMALL_BYTES: Final = 2**19
"""Beyond one of these a reader gains by leaving out the files and columns that it does not need."""
FEW_VALUES: Final = 2**18
"""This many values of a list column are read in milliseconds, however few rows they are in."""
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
        if version in (None, table.version()):  # no thread has written through it meanwhile
            return answer
    table = None if version is None else _open_uncached(folder, version)
    return None if table is None else ask(table)


def _open_cached(folder: str) -> DeltaTable | None:
    """Return a delta-rs table from the cache, or reopen it if stale; None if it is unreadable."""
    seen = _NEWEST.get(folder)
    if seen is not None and seen.is_newest(folder):
        return seen.table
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
    seen = _NEWEST.pop(folder, None)
    if seen is not None and seen.is_newest(folder, fingerprint):
        return seen.table
    return _open_uncached(folder, None)


def cache_table(folder: str, table: DeltaTable) -> None:
    """Cache a delta-rs table that was just read or written, so that its log is not read again."""
    look_again()  # The other tables must not seem older than this one.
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
        results: dict[object, tuple[int, Fact]] = vars(table).setdefault("_clwl_facts", {})
        with vars(table).setdefault("_clwl_lock", threading.RLock()):  # Threads share the work.
            version, entry = table.version(), results.get(function)
            if entry is None or entry[0] != version:
                entry = results[function] = (version, function(table))
        return entry[1]

    return cached


@cached_per_version
def add_actions(table: DeltaTable) -> pa.Table:
    """Return a table's data files.

    Grain: one row per file: path (as the log escapes it), name (relative, as on the disk),
    num_records (null if its writer did not count), `max.<column>` and so on.
    """
    files = pa.table(table.get_add_actions(flatten=True))
    names = pa.array([*map(unquote, files["path"].to_pylist())], pa.string())
    return files.append_column("name", names)


def files_reaching(
    table: DeltaTable, at_least: Mapping[str, int], before: Mapping[str, int] | None = None
) -> pa.Table:
    """Return a Delta table's data files whose statistics reach the column minimums `at_least`.

    Files that start at or after the timestamps in `before`, in microseconds, are left out too.
    """
    files = add_actions(table)
    for column, end in (before or {}).items():
        name = f"min.{column}"
        if name in files.column_names and getattr(files[name].type, "tz", None):
            first = files[name].cast(pa.timestamp("us", "UTC")).cast(pa.int64())
            files = files.filter(pc.less(first, end + SECOND).fill_null(True))
    for column, least in at_least.items():
        if (name := f"max.{column}") in files.column_names:
            files = files.filter(_may_reach(files[name], least))
    return files


def files_with_values(
    files: pa.Table, column: str, values: Sequence[str] | Sequence[int]
) -> pa.Table:
    """Select the rows of `add_actions` whose statistics allow one of the values in a column."""
    if not {f"min.{column}", f"max.{column}"} <= set(files.column_names) or None in values:
        return files
    ordered: list[Any] = sorted(values)

    def may_match(low: Any, high: Any) -> bool:  # noqa: ANN401
        try:
            return bisect_left(ordered, low) < bisect_right(ordered, high)
        except TypeError:  # There are no statistics, or the column has the wrong type.
            return True

    lows = files[f"min.{column}"].to_pylist()
    highs = files[f"max.{column}"].to_pylist()
    return files.filter(pa.array(map(may_match, lows, highs), pa.bool_()))


def _may_reach(greatest: pa.ChunkedArray, least: int) -> pa.Array | pa.ChunkedArray:
    """Return a mask of the files whose maximum statistic may be `least` or higher."""
    if pa.types.is_timestamp(greatest.type) and greatest.type.tz:
        # Statistics truncate timestamps.
        greatest, least = greatest.cast(pa.timestamp("us", "UTC")), least - SECOND
    elif not pa.types.is_integer(greatest.type):
        return pa.repeat(True, len(greatest))
    return pc.greater_equal(greatest.cast(pa.int64()), least).fill_null(True)


def partitions_among(table: DeltaTable, columns: Container[str]) -> list[str]:
    """Return those of the columns that partition the table, whose values are in no file."""
    return [x for x in table.metadata().partition_columns if x in columns or x.lower() in columns]


def why_files_elsewhere(folder: str) -> str:
    """Return a message if a Delta table has data files outside its folder; otherwise ''."""
    table = open_table(folder)
    if table is None or not has_absolute_paths(table):
        return ""
    return f"table '{base_name(folder)}' refers to files in another folder, as a shallow clone does"


@cached_per_version
def has_absolute_paths(table: DeltaTable) -> bool:
    """Return whether a Delta log names any current data file by a URI or an absolute path."""
    return any(is_uri(x) or x.startswith("/") for x in add_actions(table)["path"].to_pylist())


def column_types(table: DeltaTable) -> dict[str, str]:
    """Return the Spark SQL type of each of a table's columns."""
    fields = StructType.fromJson(json.loads(table.schema().to_json()))
    return {x.name: x.dataType.simpleString() for x in fields}


@cached_per_version
def arrow_dataset(table: DeltaTable) -> FileSystemDataset:
    """Return a Delta table as a lazy Arrow dataset, on Arrow's own file systems if possible.

    delta-rs' own dataset takes milliseconds to convert each file's statistics. It also describes a
    column without statistics as `>= null`, so that a filter on it finds no row.
    """
    if lacks := unreadable_features(table):
        raise DeltaProtocolError(f"the table needs a reader that supports {', '.join(lacks)}")
    schema, parquet = pa.schema(table.schema().to_arrow()), ParquetFileFormat(INT96_AS_MICROS)
    files, actions = _file_system(table), add_actions(table)
    parts = [schema.field(x) for x in table.metadata().partition_columns]
    listed = (
        actions.select(["name", *(f"partition.{x.name}" for x in parts)]).to_pylist()
        if len(actions)
        else []
    )
    conditions = [
        _partition_condition({y.name: x[f"partition.{y.name}"] for y in parts}, parts)
        for x in listed
    ]
    for column in _SKIPPED_BY:
        for at, bounds in _bounds_of_files(actions, column):
            conditions[at] &= bounds
    # Without a file's size, Arrow would ask the store for it on each read.
    sizes = actions["size_bytes"].to_pylist() if is_store(table.table_uri) else [None] * len(listed)
    fragments = [
        parquet.make_fragment(file["name"], files, condition, file_size=size)
        for file, condition, size in zip(listed, conditions, sizes, strict=True)
    ]
    return FileSystemDataset(fragments, schema, parquet, files)


def _file_system(table: DeltaTable) -> FileSystem:
    uri = table.table_uri
    if not is_store(uri):
        return SubTreeFileSystem(unquote(uri.removeprefix("file://")), LocalFileSystem())
    if not is_plain_uri(uri):
        return table.to_pyarrow_dataset().filesystem
    store, path = access.arrow_location(uri)
    return SubTreeFileSystem(path, store)


def _bounds_of_files(files: pa.Table, column: str) -> Iterator[tuple[int, pc.Expression]]:
    """Yield the position of each file with statistics and no nulls in a column, and its bounds."""
    names, cell = [f"{x}.{column}" for x in ("min", "max", "null_count")], pc.field(column)
    if not {*names} <= {*files.column_names}:
        return
    least, greatest, nulls = (files[x] for x in names)
    if pa.types.is_timestamp(least.type):  # Statistics truncate timestamps.
        greatest = pc.add(greatest, pa.scalar(SECOND, pa.duration("us")))
    elif not (pa.types.is_integer(least.type) or pa.types.is_string(least.type)):
        return
    for at, (low, high, missing) in enumerate(zip(least, greatest, nulls.to_pylist(), strict=True)):
        if low.is_valid and high.is_valid and missing == 0:
            yield at, (cell >= low) & (cell <= high)


def _partition_condition(values: Mapping[str, object], parts: Sequence[pa.Field]) -> pc.Expression:
    """Return the condition that all rows of a file with these partition values meet."""
    condition = pc.scalar(True)
    for x in parts:
        cell, value = pc.field(x.name), values.get(x.name)
        condition &= cell.is_null() if value is None else cell == pa.scalar(value, x.type)
    return condition


@cached_per_version
def cached_rows(table: DeltaTable) -> pa.Table | None:
    """Return all rows of a small Delta table in Arrow, cached per version; None if it is large."""
    files = add_actions(table)
    if files.num_rows > SMALL_FILES:
        return None
    rows, size = files["num_records"].to_pylist(), sum(files["size_bytes"].to_pylist())
    if None in rows or sum(rows) > SMALL_ROWS or size > SMALL_BYTES:
        return None
    return None if has_long_lists(table) else arrow_dataset(table).to_table().combine_chunks()


@cached_per_version
def has_long_lists(table: DeltaTable) -> bool:
    """Return whether a Delta table's array columns hold too many values to read quickly.

    That happens to `runs` after months: each row names all snapshots, which takes almost no bytes.
    """
    if not any(x.type.type == "array" for x in table.schema().fields):
        return False
    return (
        sum(max_column_values(x.metadata) for x in arrow_dataset(table).get_fragments())
        > FEW_VALUES
    )


def max_column_values(file: pq.FileMetaData) -> int:
    """Return the number of values in a Parquet file's fullest column, counting list elements."""
    groups = [file.row_group(x) for x in range(file.num_row_groups)]
    lists = [x for x in range(file.num_columns) if file.schema.column(x).max_repetition_level]
    values = (sum(y.column(x).num_values for y in groups) for x in lists)
    return int(max([file.num_rows, *values]))


def log_state(folder: str, version: int, look: Look = seen_fingerprint) -> tuple[object, ...]:
    """Return a fingerprint of a Delta table's log; () if `version` is not its newest."""
    log = f"{folder.rstrip('/')}/{LOG}"  # A job calls this too often to parse a path each time.
    newest = look(f"{log}/{version:020}.json")
    if newest is None or look(f"{log}/{version + 1:020}.json"):
        return ()
    return (newest, None if is_store(folder) else fingerprint(log))


def unreadable_features(table: DeltaTable) -> list[str]:
    """Return the table's features that keep us from reading its Parquet files as they are."""
    protocol = table.protocol()
    if protocol.min_reader_version == 1:
        return []
    if protocol.min_reader_version < _NAMED_FROM_READER:
        return ["columnMapping"]
    return sorted(set(protocol.reader_features or ()) - _READABLE)


def unwritable_features(table: DeltaTable) -> list[str]:
    """Return the table's writer features that this package does not support."""
    protocol = table.protocol()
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
        logged = logged_transactions(folder, application)
        newest = next((version for _, version in logged), None)
    return NO_TRANSACTION if newest is None else int(newest)


def has_transaction(folder: str, table: DeltaTable, application: str, version: int) -> bool:
    """Return whether a Delta table has recorded a txnAppId at this txnVersion or a later one."""
    return newest_transaction(folder, table, application) >= version
