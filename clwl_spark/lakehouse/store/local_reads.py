"""Read Delta tables with delta-rs, as Arrow data or as frames, where Spark would run a job.

delta-rs reads the log and lists the files. Few rows are read with Arrow, and more by Sail from the
Parquet files. Sail's own Delta reader is not used: it rejects files that delta-rs wrote with string
views, and finds nothing in folders with unusual names.

`add_actions` lists a table's data files with their statistics, and its
`num_records` is null if the file's writer did not count the rows. A *string view* is an Arrow type
that delta-rs gives to the strings in some files, and that Arrow's datasets cannot filter.
"""

import json
from collections import defaultdict
from collections.abc import Iterable, Iterator, Mapping, Sequence
from collections.abc import Set as AbstractSet
from dataclasses import dataclass
from functools import lru_cache, partial, reduce
from typing import Any, Final
from urllib.parse import unquote

import numpy as np
import pyarrow as pa
import pyarrow.compute as pc
import pyarrow.parquet as pq
from deltalake import DeltaTable
from deltalake.exceptions import DeltaError
from pyarrow.dataset import Dataset, FileSystemDataset, ParquetFileFormat, dataset
from pyspark.sql import DataFrame, SparkSession
from pyspark.sql import functions as F
from pyspark.sql.types import StructField, StructType

from clwl_spark.lakehouse.store.creation import commit_file, has_log
from clwl_spark.lakehouse.store.delta_log import classify_actions, parse_commit
from clwl_spark.lakehouse.store.looks import has_all_files, seen_text
from clwl_spark.lakehouse.store.protocol import (
    INT96_AS_MICROS,
    add_actions,
    arrow_dataset,
    cached_per_version,
    cached_rows,
    files_reaching,
    open_table,
    partitions_among,
    query_version,
    unreadable_features,
)
from clwl_spark.lakehouse.store.table_access import note_read
from clwl_spark.rows import only_keys
from clwl_spark.snapshots.table_source import Values, select_rows
from clwl_spark.spark.embedded import is_embedded, plain_path
from clwl_spark.spark.files import escape_glob
from clwl_spark.spark.filesystem import access
from clwl_spark.spark.filesystem.files import parquet_file, parquet_source
from clwl_spark.spark.filesystem.locations import base_name, is_store, is_uri, join_path, local_mode
from clwl_spark.spark.frames import frame_from_arrow
from clwl_spark.spark.materialize import once_per_block
from clwl_spark.tables import SNAPSHOTS, Table
from clwl_spark.tables.cells import with_valid_utf8
from clwl_spark.tables.declare import to_arrow_schema

_FEW_COMMITS: Final = 100
_HASH_COLUMNS: Final = ("plan_id", "ending_id")
"""Columns by which statistics cannot skip files."""

Selection = tuple[str, Values | pa.Array]
"""A column, and the values that the selected rows have in it. A blank column selects all rows."""
CountedFile = tuple[str, int]
"""A data file's path and its number of rows."""


def open_dataset(
    folder: str,
    schema: pa.Schema,
    version: int | None = None,
    without: AbstractSet[str] = frozenset(),
    optional: AbstractSet[str] = frozenset(),
) -> Dataset | None:
    """Return a table as a lazy dataset with the columns of `schema`; empty if it is missing.

    The result is None if Spark has to read it: it is not a Delta table, has other columns, has a
    file elsewhere, or uses deletion vectors or column mapping.

    Args:
        version: None = the newest.
        without: the names of files to leave out.
        optional: the columns that the table may lack, which are then null.
    """
    # The job reports the tables that it has read as its lineage.
    note_read(folder)
    if is_absent(folder):
        return dataset(schema.empty_table())
    rows = query_version(folder, version, partial(_dataset_if_complete, folder))
    if rows is None:
        return None

    # A column that is spelled BIND has values, so it must not be read as a missing `bind`.
    absent = optional - set(map(str.lower, rows.schema.names))
    if absent:
        added = [field for field in schema if field.name in absent]
        rows = rows.replace_schema(pa.schema([*rows.schema, *added]))
    stored_types = set(zip(rows.schema.names, rows.schema.types, strict=True))
    if not stored_types.issuperset(zip(schema.names, schema.types, strict=True)):
        return None
    return _without_files(rows, without) if without else rows


def _dataset_if_complete(folder: str, table: DeltaTable) -> FileSystemDataset | None:
    """Return a Delta table as an Arrow dataset; None if a file is missing or it is unreadable."""
    # The files are looked for once per version, because a table gains files every day, and a
    # command opens it dozens of times.
    key = (folder, table.metadata().id, table.version())
    if not once_per_block(key, lambda: has_all_files(_paths(folder, add_actions(table)))):
        return None
    try:
        return arrow_dataset(table)
    except (DeltaError, OSError, pa.ArrowException):
        return None


def scan(
    folder: str, source: Dataset, columns: Sequence[str], one_of: Selection, max_rows: int | None
) -> pa.Table | None:
    """Read the selected rows of `source`, a dataset of the table in `folder`; None if that fails.

    All rows of a small table are cached. Reading may stop once there are over `max_rows`.
    """
    table = open_table(folder)
    # `snapshots` is cached whatever its size. For other tables, a large one gives None.
    read_cached = _snapshot_rows if base_name(folder) == SNAPSHOTS.name else cached_rows
    try:
        # The cache has the whole newest version. `source` may be an older one, or lack some files.
        if table is not None and arrow_dataset(table) is source:
            cached = read_cached(table)
            if cached is not None:
                return select_rows(cached, *one_of).select(columns)
        return read_selected(source, columns, one_of, max_rows)
    except (OSError, pa.ArrowException):
        return None


@cached_per_version
def _snapshot_rows(table: DeltaTable) -> pa.Table:
    """Return all of `snapshots`. It gains a file a day, and a command reads it dozens of times."""
    return _read_all_rows(table).combine_chunks()


def read_selected(
    source: Dataset, columns: Sequence[str], one_of: Selection, max_rows: int | None = None
) -> pa.Table:
    """Read columns of an Arrow dataset's selected rows; stop once there are over `max_rows`."""
    column, wanted = one_of
    if not column:
        return _read_matching(source, columns, condition=None, max_rows=max_rows)
    values = pa.array(wanted, source.schema.field(column).type)

    # Every file's statistics span nearly all hashes, so an index of its values selects the files.
    if column in _HASH_COLUMNS and isinstance(source, FileSystemDataset):
        needed = files_with_hashes(source, column, values)
        source = _without_files(source, set(source.files) - needed)
    try:
        return _read_matching(source, columns, pc.field(column).isin(values), max_rows)
    except pa.ArrowNotImplementedError:
        # Files that delta-rs rewrote (DELETE, MERGE, OPTIMIZE) declare string views, and Arrow
        # fails to compare a string with their statistics. It does not try that for the result of
        # a function such as `coalesce`.
        condition = pc.coalesce(pc.field(column)).isin(values)
        return _read_matching(source, columns, condition, max_rows)


def _read_matching(
    source: Dataset, columns: Sequence[str], condition: pc.Expression | None, max_rows: int | None
) -> pa.Table:
    """Read the rows that meet a condition, but at most one more than `max_rows`."""
    if max_rows is None:
        return source.to_table(columns, filter=condition)
    # One more row tells the caller that the limit was exceeded.
    return source.head(max_rows + 1, columns=columns, filter=condition)


def files_with_hashes(source: FileSystemDataset, column: str, values: pa.Array) -> set[str]:
    """Return the files of a dataset that have one of the `values` in a column of hashed IDs.

    Minimum and maximum statistics cannot skip files by a hash. So each file's values are read once,
    and cached for later searches.
    """
    if not len(values):
        return set()

    # Search the hashes of all files at once, laid end to end.
    hashes_by_file = _distinct_hashes(source, column, values.type)
    chunks = [chunk for hashes in hashes_by_file.values() for chunk in hashes.chunks]
    is_wanted = pc.is_in(pa.chunked_array(chunks, values.type), values)
    match_positions = np.flatnonzero(is_wanted.to_numpy())

    # A match belongs to the first file that ends after it.
    file_ends = np.cumsum(list(map(len, hashes_by_file.values())))
    file_numbers = np.searchsorted(file_ends, match_positions, side="right")
    files = list(hashes_by_file)
    return {files[number] for number in np.unique(file_numbers)}


def _distinct_hashes(
    source: FileSystemDataset, column: str, hash_type: pa.DataType
) -> dict[str, pa.ChunkedArray]:
    """Return the values that each file has in a column, reading only files that are not cached."""
    # File names are relative, so they can be cached only if the file system names its folder.
    folder = getattr(source.filesystem, "base_path", None)
    cache = _hashes_by_file(folder, column) if folder else {}
    cached = cache.copy()  # Another thread may replace the cache's content.
    hashes_by_file = only_keys(cached, set(source.files))
    unread = _without_files(source, hashes_by_file.keys())
    chunks: dict[str, list[pa.Array]] = defaultdict(list)
    for batch in unread.scanner(columns=[column]).scan_batches():
        chunks[batch.fragment.path].append(batch.record_batch[column].unique())
    hashes_by_file |= {file: pa.chunked_array(chunks[file], hash_type) for file in unread.files}

    cache.clear()  # Forget the files that the table no longer has.
    cache.update(hashes_by_file)
    return hashes_by_file


@lru_cache(maxsize=8)
def _hashes_by_file(_folder: str, _column: str) -> dict[str, pa.ChunkedArray]:
    """Return a table's cache for `files_with_hashes`. Delta never changes a data file."""
    return {}


def searchable(source: Dataset, column: str, values: Sequence[str]) -> Dataset:
    """Return an Arrow dataset that accepts string filters and has at least the matching rows.

    The rows with one of `values` in `column` are read into memory if one of their files has string
    views, which Arrow cannot filter.
    """
    wanted = pa.array(values, pa.string())
    files = source.get_fragments(pc.field(column).isin(wanted))
    if not any(pa.string_view() in file.physical_schema.types for file in files):
        return source
    return dataset(read_selected(source, source.schema.names, (column, wanted)))


def _without_files(source: FileSystemDataset, names: AbstractSet[str]) -> Dataset:
    fragments = [fragment for fragment in source.get_fragments() if fragment.path not in names]
    return FileSystemDataset(fragments, source.schema, source.format, source.filesystem)


def is_absent(folder: str) -> bool:
    """Return whether a table certainly does not exist: it has no folder, or in a store no log."""
    if is_store(folder):
        return not has_log(folder)
    # Only Spark can look at any other URI.
    return not is_uri(folder) and not local_mode(folder)


@dataclass(frozen=True, slots=True)
class NewFiles:
    """The (path, rows) of the files that some commits added, in order.

    Attributes:
        appended: by appends; all of their rows are new.
        changed: by commits that may mix new rows with old ones (`Commit.hides_rows`).
    """

    appended: list[CountedFile]
    changed: list[CountedFile]


def active_files(
    folder: str, version: int | None, at_least: Mapping[str, int] | None = None
) -> list[tuple[str, int]] | None:
    """List the (path, row count) of the data files in a version of a table; None = the newest.

    Files below the column minimums in `at_least` are skipped. The result is None if the log lacks
    the version, or the table has deletion vectors.
    """
    return query_version(folder, version, partial(_active_files, folder, at_least=at_least))


def _active_files(
    folder: str, table: DeltaTable, at_least: Mapping[str, int] | None = None
) -> list[tuple[str, int]] | None:
    """List the (path, row count) of an open Delta table's files; None if that needs Spark.

    Files below the column minimums in `at_least` are skipped.
    """
    if "deletionVectors" in unreadable_features(table):
        return None  # The files may still hold rows that were deleted.

    files = files_reaching(table, at_least or {})
    try:
        return sorted(map(_with_row_count, _paths(folder, files), files["num_records"].to_pylist()))
    except (OSError, pa.ArrowException):
        return None


def count_rows(folder: str, table: DeltaTable) -> int:
    """Count a table's rows from its log. An unreadable file without statistics counts as 0."""
    logged_counts = add_actions(table)["num_records"]
    # If some writer recorded no count, the footers of its files are read.
    if logged_counts.null_count and (files := _active_files(folder, table)):
        return sum(row_count for _, row_count in files)
    return pc.sum(logged_counts).as_py() or 0


def _with_row_count(file: str, rows: int | None) -> tuple[str, int]:
    """Return (path, row count) of a Parquet file, reading its footer if `rows` is None."""
    if rows is not None:
        return file, rows
    with parquet_file(file) as parquet:
        return file, parquet.metadata.num_rows


def new_files(folder: str, after: int, upto: int) -> NewFiles | None:
    """Return the data files with new rows that the Delta versions in (after, upto] added.

    The result is None if the log no longer has those commits, or they use deletion vectors.
    """
    files = NewFiles(appended=[], changed=[])
    try:
        for actions in commit_actions(folder, after + 1, upto):
            commit = classify_actions(actions)
            # Any other commit, such as a compaction or a DELETE, brings no new rows.
            if commit.is_append:
                files.appended.extend(_added_files(folder, actions))
            elif commit.hides_rows:
                files.changed.extend(_added_files(folder, actions))
    except (OSError, ValueError, KeyError):
        return None
    return files


def is_only_appended(folder: str) -> bool:
    """Return whether a table's log is short and complete, and has nothing but appends.

    A stream can then read the table commit by commit from version 0, which starts faster. False is
    always safe: the stream then starts from the table's current state.
    """
    newest = newest_version(folder)
    if newest is None or newest > _FEW_COMMITS:
        return False

    metadata_actions = 0
    try:
        for actions in commit_actions(folder, 0, newest):
            metadata_actions += sum("metaData" in action for action in actions)
            if any(map(_removes_or_moves_rows, actions)):
                return False
    except (OSError, ValueError, KeyError):
        return False
    # The first one created the table. Another would have changed its schema or properties.
    return metadata_actions == 1


def _removes_or_moves_rows(action: Mapping[str, Any]) -> bool:
    return "remove" in action or ("add" in action and not action["add"]["dataChange"])


def commit_actions(folder: str, first: int, last: int) -> Iterator[list[dict[str, Any]]]:
    """Yield the actions of each Delta commit in a range; raise OSError if one has expired."""
    for version in range(first, last + 1):
        yield parse_commit(seen_text(commit_file(folder, version)))


def _added_files(folder: str, actions: Sequence[dict[str, Any]]) -> Iterator[tuple[str, int]]:
    """Yield (path, row count) of each file that a Delta commit added, other than by compacting.

    Raises:
        ValueError: a file has a deletion vector, or is named by a URI.
    """
    for action in actions:
        if "add" not in action or not action["add"]["dataChange"]:
            continue
        file = action["add"]
        if file.get("deletionVector") or is_uri(file["path"]):
            raise ValueError(file["path"])

        statistics = json.loads(file.get("stats") or "{}")
        path = join_path(folder, unquote(file["path"]))
        yield _with_row_count(path, statistics.get("numRecords"))


def newest_version(folder: str) -> int | None:
    """Return the newest version of the table in a folder; None if delta-rs cannot open it."""
    delta = open_table(folder)
    return None if delta is None else int(delta.version())


def _paths(folder: str, files: pa.Table) -> list[str]:
    return [join_path(folder, name) for name in files["name"].to_pylist()]


INLINE_ROWS: Final = 20_000
"""Up to this many rows are held in the frame's plan, so that no file has to be opened."""

AtLeast = Mapping[str, int]
"""By column, the lowest integer, or timestamp in microseconds, that the needed rows have."""


def table_frame(
    spark: SparkSession,
    table: DeltaTable,
    folder: str,
    files: pa.Table | None = None,
    like: Table | None = None,
) -> DataFrame | None:
    """Read a delta-rs table as a DataFrame of nullable columns; None if Spark should read it.

    Args:
        files: rows of `add_actions`. The other files may be skipped.
        like: the table's declaration. Partition columns that it lacks are left out.
    """
    note_read(folder)
    types = frame_schema(table, like)
    all_files = add_actions(table)
    # Partition values are not in the files, and only the reader of a whole table fills them in.
    if files is None or partitions_among(table, types.names):
        files = all_files
    names = files["name"].to_pylist()

    on_sail = is_embedded(spark)
    rows = None
    try:
        if _is_inlined(spark, table, files, types):
            if len(files) == len(all_files):
                is_snapshots = base_name(folder) == SNAPSHOTS.name
                read_all = _snapshot_rows if is_snapshots else _read_all_rows
                rows = read_all(table).select(types.names)
            else:
                rows = _read_some_files(table, _paths(folder, files), types)
    except (DeltaError, OSError, pa.ArrowException):
        if on_sail:  # It has no other reader to fall back on.
            raise
        return None

    if rows is None:  # Many rows are read by Sail, or are left to Spark's own reader.
        return _read_by_sail(spark, folder, names, types) if on_sail else None
    if on_sail:
        # Other programs can write invalid UTF-8, which Arrow rejects.
        rows = with_valid_utf8(rows)
    return frame_from_arrow(spark, rows, types)


def _read_some_files(table: DeltaTable, files: Sequence[str], types: StructType) -> pa.Table:
    """Read a few of a table's files. A job asks for those of the same day again and again."""
    key = (tuple(files), types.json())
    cache = _last_selection(table)
    rows = cache.get(key)
    if rows is None:
        rows = _read_parquet(files, types)
        if files:  # An empty selection costs nothing, and must not displace the cached one.
            cache.clear()
            cache[key] = rows
    return rows


@cached_per_version
def _last_selection(_table: DeltaTable) -> dict[object, pa.Table]:
    """Return the cache of `_read_some_files`. Each version of a table starts with an empty one."""
    return {}


def frame_schema(table: DeltaTable, like: Table | None) -> StructType:
    """Return a table's schema as nullable columns, without undeclared partition columns."""
    fields = StructType.fromJson(json.loads(table.schema().to_json()))
    partition_columns = table.metadata().partition_columns
    undeclared = set(partition_columns) - set(partitions_among(table, like.names)) if like else ()
    return _nullable_schema(field for field in fields if field.name not in undeclared)


def _nullable_schema(fields: Iterable[StructField]) -> StructType:
    return StructType([StructField(field.name, field.dataType, nullable=True) for field in fields])


def _is_inlined(spark: SparkSession, table: DeltaTable, files: pa.Table, types: StructType) -> bool:
    """Return whether to load a Delta table into memory: it is small, or partitioned on Sail."""
    if is_embedded(spark) and partitions_among(table, types.names):
        return True  # Sail reads the Parquet files themselves, which lack the partition values.
    row_counts = files["num_records"].to_pylist()
    return None not in row_counts and sum(row_counts) <= INLINE_ROWS


def _read_all_rows(table: DeltaTable) -> pa.Table:
    cached = cached_rows(table)
    return arrow_dataset(table).to_table() if cached is None else cached


def files_frame(
    spark: SparkSession, folder: str, files: Sequence[tuple[str, int]], types: StructType
) -> DataFrame:
    """Read Parquet files, given as (path, row count), as a DataFrame; absent columns are null."""
    schema = _nullable_schema(types)
    paths = [path for path, _ in files]
    total_rows = sum(row_count for _, row_count in files)
    # Few rows are put into the frame's plan, so that the engine need not open any file.
    if total_rows <= INLINE_ROWS:
        return frame_from_arrow(spark, _read_parquet(paths, schema), schema)
    if is_embedded(spark):
        prefix = folder.rstrip("/") + "/"
        names = [path.removeprefix(prefix) for path in paths]
        return _read_by_sail(spark, folder, names, schema)
    return spark.read.schema(schema).parquet(*map(escape_glob, paths))


def _read_parquet(files: Sequence[str], types: StructType) -> pa.Table:
    schema = to_arrow_schema(types)
    if not files:
        return schema.empty_table()
    parquet = ParquetFileFormat(INT96_AS_MICROS)
    if is_store(files[0]):
        store, _ = access.arrow_location(files[0])
        paths = [path for _, path in map(access.arrow_location, files)]
        return dataset(paths, schema=schema, format=parquet, filesystem=store).to_table()
    return dataset(list(files), schema=schema, format=parquet).to_table()


def _read_by_sail(
    spark: SparkSession, folder: str, names: Iterable[str], types: StructType
) -> DataFrame:
    """Return a DataFrame over these Parquet files of a table, on Sail, the embedded engine."""
    # Sail misreads some characters in a local path, so it may get another name for the folder.
    sail_folder = folder.rstrip("/") if is_store(folder) else plain_path(spark, folder)
    frames = (
        _cast_to_schema(spark.read.parquet(*files), types)
        for files in _group_by_schema(folder, sail_folder, names)
    )
    return reduce(DataFrame.unionByName, frames)


def _cast_to_schema(frame: DataFrame, types: StructType) -> DataFrame:
    """Select and cast a table's columns. Those that older files lack are null."""
    present = set(frame.columns)
    columns = []
    for field in types:
        column = F.col(field.name) if field.name in present else F.lit(None)
        columns.append(column.cast(field.dataType).alias(field.name))
    return frame.select(*columns)


def _group_by_schema(folder: str, sail_folder: str, names: Iterable[str]) -> list[list[str]]:
    """Group files by their schema, because Sail cannot read different ones together.

    That includes the names of a map's parts, which differ between compaction and appends.

    The files are read under `folder` here. The result has their paths under `sail_folder`, which is
    the same folder as Sail has to name it.
    """
    groups: dict[str, list[str]] = defaultdict(list)
    for name in names:
        layout = _file_layout(join_path(folder, name))
        groups[layout].append(f"{sail_folder}/{name}")
    return list(groups.values())


@lru_cache(maxsize=4096)  # Delta never changes a data file.
def _file_layout(file: str) -> str:
    """Return a text that is equal for Parquet files with the same types and nested names."""
    schema = pq.read_metadata(parquet_source(file)).schema
    types = [(field.name, str(field.type)) for field in schema.to_arrow_schema()]
    leaf_paths = [schema.column(index).path for index in range(len(schema))]
    return json.dumps([types, leaf_paths])
