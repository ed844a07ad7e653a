"""Keep what Spark has read of a Delta table, until the table has another commit.

Spark needs a job to replay each version of a log, and another to read the rows. A command reads
the ledger and the topology hundreds of times. So the answers to its queries are kept with the
version that they are about, and our own writes are applied to the kept rows.

Each use first asks the catalog for the table's newest version, as far as `looks` has not just done
so. This serves the tables that `mirror` cannot read.

A table's *copy* is a `TableCopy`, which holds those answers. A `name` is the table's quoted name in
SQL.
"""

import re
import threading
import time
from collections.abc import Callable, Hashable, Iterator, Mapping, Sequence
from contextlib import contextmanager, suppress
from dataclasses import dataclass, field
from functools import partial, reduce
from typing import Any, Final, NamedTuple, TypeVar, cast
from weakref import WeakKeyDictionary

import pyarrow as pa
import pyarrow.compute as pc
from pyspark.errors import PySparkException
from pyspark.sql import DataFrame, Row, SparkSession
from pyspark.sql import functions as F

from clwl_spark.lakehouse.store.looks import look_again
from clwl_spark.snapshots.table_source import column_tuples
from clwl_spark.spark.conf import (
    allows_setting,
    in_one_task,
    interpreting,
    serverless_folder,
    setting,
)
from clwl_spark.spark.frames import rows_at_hand, to_arrow
from clwl_spark.spark.internals import (
    DeltaVersion,
    has_jvm,
    is_missing_in_catalog,
    newest_delta_version,
)
from clwl_spark.spark.java_errors import Py4JJavaError
from clwl_spark.spark.session_copies import origin_of
from clwl_spark.tables.declare import to_arrow_schema

Answer = TypeVar("Answer")
Remaining = Callable[[pa.Table, pa.Table], pa.Table | None]
"""Given a table's rows and the written ones, returns the old rows that stay; None = unknown."""

MAX_ROWS: Final = 100_000
_MAX_BYTES_IN_MEMORY: Final = 2**26
_SMALL_FILES: Final = 128
_SMALL_BYTES: Final = 2**21
"""A daily job adds a file a day to each table, and reading them all beats a query per question."""
_BYTES_TOGETHER: Final = 2**19
_MAX_ROWS_TOGETHER: Final = 50_000
"""A row of several tables' union is mostly nulls, so that pays only for very small tables."""
_MAX_TABLES: Final = 300
_MAX_ANSWERS: Final = 16
RECENT_COMMITS: Final = 16
"""Commits of a table's history that are kept."""
_COARSEST_SECONDS: Final = 1.1
"""Some stores time commits only to the second. A commit this much later has another time."""
_NO_SUCH_VERSION: Final = 2**62
_VERSIONS: Final = re.compile(r"Available versions: \[(\d+), (\d+)\]")
_NAME_IN_CATALOG: Final = re.compile(r"`([^`]+)`\.`([^`]+)`\.`([^`]+)`")
_NAME_OF_FOLDER: Final = re.compile(r"delta\.`([^`]+)`")
_LAST_COMMIT: Final = "spark.databricks.delta.lastCommitVersionInSession"
_TRANSACTIONS: Final = threading.Lock()
_ROWS: Final = "rows"
_POSITION: Final = "position"


class _Detail(NamedTuple):
    """From DESCRIBE DETAIL: all of a `DeltaVersion` but its number."""

    table_id: str
    millis: int
    size: tuple[int, int]
    created_millis: int | None

    def numbered(self, number: int) -> DeltaVersion:
        """Combine these details with a version's number, which DESCRIBE DETAIL does not show."""
        return DeltaVersion(self.table_id, number, self.millis, self.size, self.created_millis)


@dataclass(eq=False)
class TableCopy:
    """What a session has read of one version of a table.

    An answer is read after the version, so it can be newer. The next look then discards it.

    Attributes:
        has_own_time: no later commit can have the same time, so DESCRIBE DETAIL would show it.
    """

    name: str
    version: DeltaVersion
    first_seen: float = field(default_factory=time.monotonic)
    has_own_time: bool = False
    _answers: dict[Hashable, Any] = field(default_factory=dict)

    def remember(self, question: Hashable, read: Callable[[], Answer]) -> Answer:
        """Return the answer to a question about this version, which is read the first time."""
        # Start afresh once there are many answers, to limit the driver's memory.
        if len(self._answers) >= _MAX_ANSWERS:
            self._answers = {}
        answers = self._answers
        if question not in answers:
            answers[question] = read()
        return cast("Answer", answers[question])

    @property
    def known_rows(self) -> pa.Table | None:
        """All rows, if they were read and are few."""
        return self._answers.get(_ROWS)

    def is_tiny_and_unread(self, spark: SparkSession) -> bool:
        """Return whether `rows` would run a query that is mostly its fixed cost."""
        size = None if _ROWS in self._answers else self.size(spark)
        files, total_bytes = size or (0, 0)
        return 0 < files <= _SMALL_FILES and total_bytes <= _BYTES_TOGETHER

    def size(self, spark: SparkSession) -> tuple[int, int] | None:
        """Return the number of the table's files and their bytes; None if they are not shown."""
        # The version has a size only if that was known without a job.
        if self.version.size is not None:
            return self.version.size
        detail = self.remember("detail", lambda: _describe(spark, self.name))
        return None if detail is None else detail.size

    def rows(
        self, spark: SparkSession, load: Callable[[], DataFrame], most: int = MAX_ROWS
    ) -> pa.Table | None:
        """Return all rows, from `load` the first time; None if there are more than `most`."""

        def read() -> pa.Table | None:
            size = self.size(spark)
            if size is None or not is_small_size(*size):
                return None
            files, _ = size
            # An empty table needs no query.
            if not files:
                return to_arrow_schema(load().schema).empty_table()
            self.refresh_spark_cache(spark)
            # With a bare limit, Delta would choose among the files in a slower way.
            return collect_if_few(_without_table_totals(load()).coalesce(1), most)

        return self.remember(_ROWS, read)

    def refresh_spark_cache(self, spark: SparkSession) -> None:
        """Make Spark's next read of the table see its newest version.

        A user's `cache()` can hold an older one, whose rows must not be kept under this version.
        """
        # A serverless session forbids this, but it has no such cache either. Without the profile,
        # only the error shows that the session is one.
        if not serverless_folder(spark):
            with suppress(PySparkException, Py4JJavaError):
                spark.catalog.refreshTable(self.name)


_COPIES: Final[WeakKeyDictionary[SparkSession, dict[str, TableCopy]]] = WeakKeyDictionary()
"""By session, because sessions can have different rights, and then by table name.

A clone of a session shares the copies of the original."""
_MISSING: Final[WeakKeyDictionary[SparkSession, set[str]]] = WeakKeyDictionary()


def is_small_size(files: int, size: int) -> bool:
    """Return whether a table of so many files, and `size` bytes in all, is worth keeping whole."""
    return files <= _SMALL_FILES and size <= _SMALL_BYTES


def _without_table_totals(frame: DataFrame) -> DataFrame:
    """Add a filter that keeps every row of a table's frame, which saves one of its three jobs.

    Without a filter on a column, Delta first adds up the table's files and bytes in a job of its
    own. With one, it does that while it lists the files. A hash is never null.
    """
    return frame.where(f"hash(`{frame.columns[0]}`) % 1 = 0")


def if_few(rows: pa.Table | None, most: int | None) -> pa.Table | None:
    """Return the rows, or None if there are more than `most`. None sets no limit."""
    return rows if rows is not None and (most is None or rows.num_rows <= most) else None


def collect_if_few(frame: DataFrame, most: int = MAX_ROWS) -> pa.Table | None:
    """Collect a frame's rows; None if there are more than `most`."""
    with in_one_task(frame.sparkSession):
        return if_few(to_arrow(frame.limit(most + 1)), most)


def fill_copies(spark: SparkSession, loads: Mapping[TableCopy, Callable[[], DataFrame]]) -> None:
    """Read the rows of several small tables in one query, which saves a job for each."""
    unread = [copy for copy in loads if copy.is_tiny_and_unread(spark)]
    if len(unread) <= 1:
        return
    # Each table has columns of its own in the union, which are null in the rows of the others.
    parts = []
    column_names = []
    for position, copy in enumerate(unread):
        copy.refresh_spark_cache(spark)
        frame = _without_table_totals(loads[copy]())
        own_names = {f"{name}_{position}": name for name in frame.columns}
        parts.append(frame.toDF(*own_names).withColumn(_POSITION, F.lit(position)))
        column_names.append(own_names)
    union = reduce(lambda left, right: left.unionByName(right, allowMissingColumns=True), parts)
    rows = collect_if_few(union.coalesce(1), _MAX_ROWS_TOGETHER)
    if rows is None:
        return
    for position, (copy, own_names) in enumerate(zip(unread, column_names, strict=True)):
        own_rows = rows.select(list(own_names)).filter(pc.equal(rows[_POSITION], position))
        copy.remember(_ROWS, partial(own_rows.rename_columns, list(own_names.values())))


# Looking for commits.


def current_copy(spark: SparkSession, name: str) -> TableCopy | None:
    """Return the copy of a table's newest version, which is blank if that version is new.

    The result is None for a missing table, a view, or a table of which only rows are shared.
    """
    copies = _COPIES.setdefault(origin_of(spark), {})
    known = copies.get(name)
    # The JVM answers fastest. Spark Connect and serverless sessions need SQL statements.
    version = _version_in_jvm(spark, name) or _version_by_sql(spark, name, known)
    if version is None:
        copies.pop(name, None)
        return None
    if known is not None and known.version == version:
        return known
    if len(copies) >= _MAX_TABLES:
        copies.clear()
    look_again()  # The other tables must not seem older than this version.
    copy = copies[name] = TableCopy(name, version)
    return copy


def is_known_table(spark: SparkSession, name: str) -> bool:
    """Return True if a Delta table exists, as far as that can be seen without a query."""
    return _version_in_jvm(spark, name) is not None


def note_missing(spark: SparkSession, name: str) -> None:
    """Remember that a read has not found a table, for `is_still_missing`."""
    if _NAME_IN_CATALOG.fullmatch(name) and has_jvm(spark) and not serverless_folder(spark):
        _MISSING.setdefault(origin_of(spark), set()).add(name)
        look_again()  # The job may remember that the table is not known to be missing.


def is_still_missing(spark: SparkSession, name: str) -> bool:
    """Return True if a read has not found a table, and its catalog still lacks it.

    Rarely used tables are missing in most lakes, and a job asks for them hundreds of times. This is
    one request, whereas PySpark needs dozens to convert the error of a read. Only a read can be the
    first to find out, because a catalog need not count a view as a table.
    """
    missing = _MISSING.get(origin_of(spark), set())
    if name in missing and is_missing_in_catalog(spark, *name.strip("`").split("`.`")):
        return True
    missing.discard(name)
    return False


def is_known_without_files(spark: SparkSession, name: str) -> bool:
    """Return True if a Delta table has no data file, as far as that can be seen without a query."""
    version = _version_in_jvm(spark, name)
    # The size is the number of files and their bytes.
    return version is not None and version.size == (0, 0)


def _version_in_jvm(spark: SparkSession, name: str) -> DeltaVersion | None:
    """Return a table's newest version from the JVM's catalog; None if that cannot be asked.

    This is faster than a statement, and takes no job.
    """
    if not has_jvm(spark) or serverless_folder(spark):
        return None
    if in_catalog := _NAME_IN_CATALOG.fullmatch(name):
        return newest_delta_version(spark, *in_catalog.groups())
    if in_folder := _NAME_OF_FOLDER.fullmatch(name):
        return newest_delta_version(spark, "spark_catalog", "delta", in_folder[1])
    return None


def _version_by_sql(spark: SparkSession, name: str, known: TableCopy | None) -> DeltaVersion | None:
    """Return a table's newest version from DESCRIBE DETAIL; None if it cannot be determined.

    That statement takes a job for each new version, and does not show the version's number. So the
    number is asked for separately, unless the details prove that `known` is still the newest.
    """
    asked_at = time.monotonic()
    detail = _describe(spark, name)
    if detail is None:
        return None
    if known is not None and _proves_unchanged(detail, known):
        return known.version

    number = table_version(spark, name)
    version = detail.numbered(number)
    if known is not None and known.version == version:
        # If this version is still the newest over a second after it was first seen, any later
        # commit has a later time. DESCRIBE DETAIL is then enough from now on.
        known.has_own_time = asked_at - known.first_seen > _COARSEST_SECONDS
        return version

    # A commit between the two statements would give one version's number to another's details.
    is_consistent = _describe(spark, name) == detail
    return version if is_consistent else None


def _proves_unchanged(detail: _Detail, copy: TableCopy) -> bool:
    """Return whether DESCRIBE DETAIL proves that a table has no commit after a copy's version."""
    has_same_details = detail.numbered(copy.version.number) == copy.version
    # If a store times commits only to the second, two of them can have the same details.
    # `has_own_time` means that this version outlasted its second, so no later one shares its time.
    has_milliseconds = detail.millis % 1000 != 0
    return has_same_details and (has_milliseconds or copy.has_own_time)


def table_detail(spark: SparkSession, name: str) -> Row:
    with interpreting(spark):
        return spark.sql(f"DESCRIBE DETAIL {name}").collect()[0]  # to select from it takes a job


def _describe(spark: SparkSession, name: str) -> _Detail | None:
    """Return a table's details; None if DESCRIBE DETAIL fails, or does not show them all."""
    try:
        row = table_detail(spark, name)
    except (PySparkException, Py4JJavaError):
        return None
    if None in (row.id, row.lastModified, row.numFiles, row.sizeInBytes):
        return None
    millis = round(row.lastModified.timestamp() * 1000)
    created_millis = round(row.createdAt.timestamp() * 1000) if row.createdAt else None
    return _Detail(row.id, millis, (row.numFiles, row.sizeInBytes), created_millis)


def table_version(spark: SparkSession, name: str) -> int:
    """Return a table's newest version."""
    # Try the cheapest source first: the JVM, then a statement without a job, and last the history.
    version = _version_in_jvm(spark, name)
    if version is not None:
        return version.number
    available = _available_versions(spark, name)
    if available:
        return available[-1]
    return int(_read_history(spark, name, 1)[0]["version"])


def _available_versions(spark: SparkSession, name: str) -> range | None:
    """Return the versions in a Delta table's log without a Spark job; None if that fails.

    They are parsed from the error for time travel to a version that does not exist.
    """
    try:
        _ = spark.sql(f"SELECT * FROM {name} VERSION AS OF {_NO_SUCH_VERSION}").columns  # noqa: S608
    except (PySparkException, Py4JJavaError) as error:
        if found := _VERSIONS.search(str(error)):
            return range(int(found[1]), int(found[2]) + 1)
    return None


def table_history(spark: SparkSession, name: str, limit: int) -> list[Row]:
    """Return the newest rows of DESCRIBE HISTORY, which takes a job."""
    # A short history is kept in the table's copy. A longer one is read each time.
    available = _available_versions(spark, name) if limit <= RECENT_COMMITS else None
    copy = current_copy(spark, name) if available else None
    if copy is None:
        return _read_history(spark, name, limit)
    # A clean-up of the log shortens the history without a commit.
    recent = copy.remember(
        ("history", available), lambda: _read_history(spark, name, RECENT_COMMITS)
    )
    return recent[:limit]


def _read_history(spark: SparkSession, name: str, limit: int) -> list[Row]:
    with interpreting(spark):
        return spark.sql(f"DESCRIBE HISTORY {name} LIMIT {limit:d}").collect()


# Applying our own writes.


@contextmanager
def writing_through(
    spark: SparkSession,
    name: str,
    frame: DataFrame,
    remaining: Remaining,
    *,
    may_be_skipped: bool = False,
) -> Iterator[None]:
    """Apply the `with` block's write to the table's copy too, to save reading it again.

    The copy is updated only if that write is the only new commit. In every other case, such as
    after an error, the table is read again if it has changed.

    Args:
        frame: the written rows. Nothing is applied unless they are in memory.
        remaining: returns the old rows that the write leaves in the table.
        may_be_skipped: the write has a transaction, so Delta may skip it. The next version
            would then be another writer's.
    """
    written_rows = rows_at_hand(frame)
    old_copy = _COPIES.get(origin_of(spark), {}).get(name)
    # This is taken now, because another thread could read the rows after our commit.
    old_rows = old_copy and old_copy.known_rows
    # If Delta may skip the write, only the setting _LAST_COMMIT shows that the next commit is ours.
    can_detect_commit = not may_be_skipped or allows_setting(spark, _LAST_COMMIT)
    # Delta need not commit a write without rows.
    if old_copy is None or old_rows is None or not written_rows or not can_detect_commit:
        yield
        return
    next_version = old_copy.version.number + 1
    # The copy may be of a table that has been replaced since.
    is_ours = current_copy(spark, name) is old_copy
    if may_be_skipped:
        with _TRANSACTIONS:  # All threads share the setting, so such writes take turns.
            spark.conf.unset(_LAST_COMMIT)
            yield
            is_ours &= setting(spark, _LAST_COMMIT, "") == str(next_version)
    else:
        yield
    rows = _rows_after(old_rows, written_rows, remaining) if is_ours else None
    if rows is None:
        return
    # Nothing is kept if another commit came too, because its rows are not known.
    new_copy = current_copy(spark, name)
    expected = (old_copy.version.table_id, next_version)
    if new_copy and (new_copy.version.table_id, new_copy.version.number) == expected:
        new_copy.remember(_ROWS, lambda: rows)


def _rows_after(old: pa.Table, written: pa.Table, remaining: Remaining) -> pa.Table | None:
    """Return a table's rows after a write; None if they are unknown, or too many to keep."""
    try:
        new = written.select(old.column_names).cast(old.schema)
    except (pa.ArrowException, KeyError, ValueError):
        return None
    kept = remaining(old, new)
    if kept is None:
        return None
    rows = pa.concat_tables([kept, new])
    return rows if rows.num_rows <= MAX_ROWS and rows.nbytes <= _MAX_BYTES_IN_MEMORY else None


def after_append(old: pa.Table, _new: pa.Table) -> pa.Table:
    """Return the old rows that stay after an append, which is all of them."""
    return old


def after_replace(
    column: str, values: Sequence[str | int], old: pa.Table, _new: pa.Table
) -> pa.Table:
    """Return the old rows that a replacement leaves: those without one of `values` in `column`."""
    is_replaced = pc.is_in(old[column], pa.array(values, old[column].type))
    return old.filter(pc.invert(is_replaced))


def after_merge(keys: Sequence[str], old: pa.Table, new: pa.Table) -> pa.Table | None:
    """Return the rows whose keys a MERGE did not write; None if old keys repeat."""
    if old.group_by(list(keys)).aggregate([]).num_rows < old.num_rows:
        return None  # MERGE updates each of those rows.
    return unmatched(old, new, keys)


def unmatched(rows: pa.Table, others: pa.Table, keys: Sequence[str]) -> pa.Table:
    """Return the rows whose key is not in `others`. Null equals null."""
    matched = set(column_tuples(others, *keys))
    own_keys = column_tuples(rows, *keys)
    return rows.filter(pa.array([key not in matched for key in own_keys], pa.bool_()))
