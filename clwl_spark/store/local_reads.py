"""Read Delta tables with delta-rs."""

import json
from collections import defaultdict
from collections.abc import Iterable, Iterator, Mapping, Sequence
from collections.abc import Set as AbstractSet
from dataclasses import dataclass
from functools import partial, reduce
from pathlib import Path
from typing import Any, Final
from urllib.parse import unquote

import pyarrow as pa
import pyarrow.compute as pc
import pyarrow.parquet as pq
from deltalake import DeltaTable
from deltalake.exceptions import DeltaError
from pyarrow.dataset import Dataset, FileSystemDataset, ParquetFileFormat, dataset
from pyspark.sql import DataFrame, SparkSession
from pyspark.sql import functions as F
from pyspark.sql.types import StructField, StructType

from clwl_spark.filesystem import access
from clwl_spark.filesystem.files import first_missing, parquet_file, parquet_source, read_text
from clwl_spark.filesystem.locations import is_store, is_uri, joined
from clwl_spark.spark.embedded import is_embedded, plain_path
from clwl_spark.spark.files import without_patterns
from clwl_spark.spark.frames import frame_from_arrow
from clwl_spark.store.creation import LOG, has_log, note_read
from clwl_spark.store.delta_log import actions_of, of_actions
from clwl_spark.store.delta_log import transactions_of_files as transactions_of_files  # noqa: PLC0414  (re-export)
from clwl_spark.store.protocol import (
    SPARKS_TIMES,
    add_actions,
    as_of,
    cached_rows,
    files_reaching,
    has_long_lists,
    opened,
    partitions_among,
    rows_of,
    unread_features,
)
from clwl_spark.tables import Table
from clwl_spark.tables.cells import with_readable_texts
from clwl_spark.tables.declare import to_arrow_schema

# MERGED local_tables:
# Small Delta tables read by delta-rs within this process, where Spark would run a job.


_FEW_COMMITS: Final = 100
_AN_ADD: Final = {"dataChange": True}


def dataset_of(
    folder: str,
    wanted: pa.Schema,
    version: int | None = None,
    without: AbstractSet[str] = frozenset(),
    optional: AbstractSet[str] = frozenset(),
) -> Dataset | None:
    """A table where this process reads, of which nothing is read yet.

    Args:
        folder: of the Delta table.
        wanted: its columns.
        version: of the table; None = the newest.
        without: names of files that are left out.
        optional: names of columns that it may lack; they are null then.

    Returns:
        Its rows; none where there is no folder; None where Spark has to read: elsewhere, no Delta
        table, other columns, a file that is elsewhere, or a table that delta-rs does not know how
        to read (deletion vectors, column mapping).
    """
    note_read(folder)
    if is_absent(folder):
        return dataset(wanted.empty_table())
    rows = as_of(folder, version, partial(_readable_rows, folder))
    if rows is None:
        return None
    present = set(rows.schema.names)
    lacking = [x for x in wanted if x.name in optional and x.name not in present]
    if lacking:
        rows = rows.replace_schema(pa.schema([*rows.schema, *lacking]))
    types = {x.name: x.type for x in rows.schema}
    if any(types.get(x.name) != x.type for x in wanted):
        return None
    return _without(rows, without) if without else rows


def _readable_rows(folder: str, table: DeltaTable) -> FileSystemDataset | None:
    if first_missing(_files(folder, table)):
        return None
    try:
        return rows_of(table)
    except (DeltaError, OSError, pa.ArrowException):
        return None


def scan(
    folder: str,
    source: Dataset,
    columns: Sequence[str],
    one_of: tuple[str, pa.Array | None],
    most: int | None,
) -> pa.Table | None:
    """Some rows and columns of a table's dataset; the files of a small table are read once.

    Args:
        folder: of the Delta table.
        source: `dataset_of` it.
        columns: names of those wanted.
        one_of: a column, and the values that wanted rows have in it; None = all rows.
        most: beyond so many rows, reading may stop; None = it goes on.

    Returns:
        They; None where a file cannot be read.
    """
    table = opened(folder)
    try:
        rows = cached_rows(table) if table is not None and rows_of(table) is source else None
        if rows is not None:
            return among(rows, columns, one_of)
        return read_among(source, columns, one_of, most)
    except (OSError, pa.ArrowException):
        return None


def read_among(
    source: Dataset,
    columns: Sequence[str],
    one_of: tuple[str, pa.Array | None],
    most: int | None = None,
) -> pa.Table:
    """Some of the rows and columns of a dataset, as by `scan`.

    Files that delta-rs wrote anew (DELETE, MERGE, OPTIMIZE) say that their texts are views, and
    Arrow fails to hold a text against their statistics. It does not try with a function's result.
    """

    def read(condition: pc.Expression | None) -> pa.Table:
        if most is None:
            return source.to_table(columns, filter=condition)
        return source.head(most + 1, columns=columns, filter=condition)

    column, values = one_of
    if values is None:
        return read(None)
    try:
        return read(pc.field(column).isin(values))
    except pa.ArrowNotImplementedError:
        return read(pc.coalesce(pc.field(column)).isin(values))


def searchable(source: Dataset, column: str, values: Sequence[str]) -> Dataset:
    """At least the rows with one of some texts in a column, to be searched for any other text.

    They are in memory where a file of theirs has views (`read_among`).
    """
    wanted = pa.array(values, pa.string())
    files = source.get_fragments(pc.field(column).isin(wanted))
    if not any(pa.string_view() in x.physical_schema.types for x in files):
        return source
    return dataset(read_among(source, source.schema.names, (column, wanted)))


def among(rows: pa.Table, columns: Sequence[str], one_of: tuple[str, pa.Array | None]) -> pa.Table:
    """Some of the rows and columns of a table in memory, as by `scan`."""
    (column, values), wanted = one_of, rows.select(columns)
    return wanted if values is None else wanted.filter(pc.is_in(rows[column], values))


def _without(source: FileSystemDataset, names: AbstractSet[str]) -> Dataset:
    """A dataset without some of its files."""
    fragments = [x for x in source.get_fragments() if x.path not in names]
    return FileSystemDataset(fragments, source.schema, source.format, source.filesystem)


def greatest_rows(folder: str, column: str) -> pa.Table | None:
    """The rows of a table that have the greatest number in a column, whatever else there is.

    Only the files are opened whose statistics say that they may have it.

    Args:
        folder: of the Delta table, where this process reads.
        column: a column of whole numbers, of which Delta keeps statistics.

    Returns:
        The rows; None where Spark has to read: as by `dataset_of`, or without statistics.
    """
    note_read(folder)
    table = opened(folder)
    if table is None:
        return None
    name = f"max.{column}"
    try:
        if (rows := cached_rows(table)) is not None and column in rows.column_names:
            return rows.filter(pc.equal(rows[column], pc.max(rows[column])))
        known = add_actions(table)
        if name not in known.column_names or known[name].null_count:
            return None
        greatest = pc.field(column) == pc.max(known[name])
        return rows_of(table).to_table(filter=greatest)
    except (DeltaError, OSError, pa.ArrowException):
        return None


def is_absent(folder: str) -> bool:
    """True where it is sure that there is no table: there is no folder, or in a store no log."""
    if is_store(folder):
        return not has_log(folder)
    return not is_uri(folder) and not Path(folder).exists()


@dataclass(frozen=True, slots=True)
class NewFiles:
    """The files that commits brought, (path, rows) each, in their order.

    Attributes:
        appended: by appends; all of their rows are new.
        changed: by commits that may mix new rows with old ones (`Commit.hides_rows`).
    """

    appended: list[tuple[str, int]]
    changed: list[tuple[str, int]]


def active_files(
    folder: str, version: int, at_least: Mapping[str, int] | None = None
) -> list[tuple[str, int]] | None:
    """The files of a table's version, (path, rows) each.

    Args:
        folder: of the Delta table, where this process reads.
        version: of it.
        at_least: files whose values are all lower may be left out.

    Returns:
        They; None where the log does not say it, or rows are only marked as deleted.
    """
    return as_of(folder, version, partial(_active_files, folder, at_least=at_least))


def _active_files(
    folder: str, table: DeltaTable, at_least: Mapping[str, int] | None = None
) -> list[tuple[str, int]] | None:
    if "deletionVectors" in unread_features(table):
        return None
    files = files_reaching(table, at_least or {})
    paths = (joined(folder, x) for x in files["name"].to_pylist())
    try:
        return sorted(map(_counted, paths, files["num_records"].to_pylist()))
    except (OSError, pa.ArrowException):
        return None


def count_rows(folder: str, table: DeltaTable) -> int:
    """The rows of a table's files; too few where one has no statistics and cannot be asked."""
    rows = add_actions(table)["num_records"]
    files = _active_files(folder, table) if rows.null_count else None
    return sum(x for _, x in files) if files else pc.sum(rows).as_py() or 0


def _counted(file: str, rows: int | None) -> tuple[str, int]:
    """A file with its rows; it is asked itself where its writer has kept no statistics."""
    if rows is not None:
        return file, rows
    with parquet_file(file) as parquet:
        return file, parquet.metadata.num_rows


def new_files(folder: str, after: int, upto: int) -> NewFiles | None:
    """The files that commits after a version brought, up to another one.

    Commits that only move, update or delete rows bring nothing.

    Args:
        folder: of the Delta table, where this process reads.
        after: version.
        upto: version.

    Returns:
        They; None where the log does not say it (any more), or rows are only marked as deleted.
    """
    files = NewFiles([], [])
    try:
        for actions in commit_actions(folder, after + 1, upto):
            commit = of_actions(actions)
            if commit.hides_rows or commit.is_append:
                (files.appended if commit.is_append else files.changed).extend(
                    _added(folder, actions)
                )
    except (OSError, ValueError, KeyError):
        return None
    return files


def is_only_appended(folder: str) -> bool:
    """Whether a table's rows are those of all its commits: each one only ever appended some.

    Args:
        folder: of the Delta table, where this process reads.

    Returns:
        True where the whole log says so; False where it does not, or is too long to be asked.
    """
    newest = newest_version(folder)
    if newest is None or newest > _FEW_COMMITS:
        return False
    described = 0
    try:
        for actions in commit_actions(folder, 0, newest):
            described += sum("metaData" in x for x in actions)
            if any("remove" in x or not x.get("add", _AN_ADD)["dataChange"] for x in actions):
                return False
    except (OSError, ValueError, KeyError):
        return False
    return described == 1


def commit_actions(folder: str, first: int, last: int) -> Iterator[list[dict[str, Any]]]:
    """The actions of each of these commits.

    Raises:
        OSError: the log has lost one.
        ValueError: one is no log.
    """
    for version in range(first, last + 1):
        commit = read_text(joined(folder, LOG, f"{version:020}.json"))
        yield actions_of(commit)


def _added(folder: str, actions: Sequence[dict[str, Any]]) -> Iterator[tuple[str, int]]:
    """The files that a commit brought.

    Raises:
        OSError, ValueError: how many rows a file has cannot be told.
    """
    for added in (x["add"] for x in actions if "add" in x):
        if added["dataChange"]:
            if added.get("deletionVector") or is_uri(added["path"]):
                raise ValueError(added["path"])
            rows = json.loads(added.get("stats") or "{}").get("numRecords")
            yield _counted(joined(folder, unquote(added["path"])), rows)


def newest_version(folder: str) -> int | None:
    """The newest version of a table in a folder of this machine; None where only Spark can tell."""
    delta = opened(folder)
    return None if delta is None else int(delta.version())


def _files(folder: str, table: DeltaTable) -> list[str]:
    return [joined(folder, x) for x in add_actions(table)["name"].to_pylist()]


# MERGED local_frames:
# Delta tables that this process reads, as frames.
#
# delta-rs reads the log and says which files there are; few rows come here as Arrow, more are read
# by Sail from the Parquet files. Sail's own reader of Delta tables is not used: it refuses files
# that delta-rs wrote with string views, and finds nothing in folders with unusual names.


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
