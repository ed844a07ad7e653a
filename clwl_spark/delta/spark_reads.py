"""Tables that Spark alone reads: in a catalog, a store, over Connect; small ones once a version.

Each query of a Delta table takes Spark a job over its log, and a command asks dozens of times for
a dozen small tables. DESCRIBE DETAIL tells without one whether a table is what it was.
"""

import re
import time
from collections.abc import Callable
from dataclasses import dataclass
from typing import Any, Final, NamedTuple
from weakref import WeakKeyDictionary

import pyarrow as pa
from py4j.protocol import Py4JJavaError
from pyspark.errors import AnalysisException, PySparkException
from pyspark.sql import DataFrame, Row, SparkSession

from clwl_spark.delta.commit_kinds import of_history
from clwl_spark.delta.place import Place
from clwl_spark.delta.protocol import MOST_KEPT, SMALL_ROWS
from clwl_spark.spark.small_queries import reading_logs
from clwl_spark.tables.arrow import to_arrow_schema

_NOT_THERE: Final = (
    "PATH_NOT_FOUND",
    "DELTA_TABLE_NOT_FOUND",
    "DELTA_PATH_DOES_NOT_EXIST",
    "TABLE_OR_VIEW_NOT_FOUND",
    "DELTA_MISSING_DELTA_TABLE",
    "SCHEMA_NOT_FOUND",
    "DELTA_SCHEMA_NOT_SET",
)
_SMALL_FILES: Final = 128
_SMALL_BYTES: Final = 2**21
"""A daily job adds a file a day to each table, and reading them all beats a query per question."""
_COARSEST_SECONDS: Final = 1.1
"""Some stores tell the second of a commit only: one that comes so much later has another moment."""
_NO_SUCH_VERSION: Final = 2**62
_VERSIONS: Final = re.compile(r"Available versions: \[(\d+), (\d+)\]")
_RECENT: Final = 16
"""Commits of a table's history that are cached."""


class _TableDetail(NamedTuple):
    """Of DESCRIBE DETAIL: Delta's id, files, their bytes, and the last commit's milliseconds."""

    table_id: str
    files: int
    size: int
    millis: int

    @property
    def is_small(self) -> bool:
        return self.files <= _SMALL_FILES and self.size <= _SMALL_BYTES


@dataclass(frozen=True, slots=True)
class _CachedTable:
    """A table as it was read.

    Attributes:
        state: what DESCRIBE DETAIL said before.
        since: when it first said so, by `time.monotonic`.
        rows: what was read; None = they are too many.
        is_certain: no commit after the reading can leave the same state.
    """

    state: _TableDetail
    since: float
    rows: Any
    is_certain: bool


_READ: Final[WeakKeyDictionary[SparkSession, dict[str, _CachedTable]]] = WeakKeyDictionary()
"""By session, whose rights may be other ones than another's, and the table's name."""


def load_table(place: Place, table: str) -> DataFrame:
    """All rows of a table, by Spark's own reader."""
    if place.in_catalog:
        return place.spark.read.table(place.sql_name(table))
    return place.spark.read.format("delta").load(place.path(table))


def load_if_there(place: Place, table: str) -> DataFrame | None:
    """As `load_table`; None where there is no such table."""
    try:
        frame = load_table(place, table)
        # With Spark Connect, this is what looks whether it is there.
        names = frame.columns
    except AnalysisException as error:
        if any(word in str(error.getCondition()) for word in _NOT_THERE):
            return None
        raise
    return frame if names else None


def was_small(spark: SparkSession, name: str) -> bool:
    """Whether `small_table` gave rows the last time; it need not be asked whether that is there."""
    before = _READ.get(spark, {}).get(name)
    return before is not None and before.rows is not None


def small_table(spark: SparkSession, name: str, load: Callable[[], DataFrame]) -> pa.Table | None:
    """All rows of a table as it is now; None = it is not small, or no table of Delta's.

    Args:
        spark: the session.
        name: within SQL, of a table or view that is there, or `was_small`.
        load: gives its rows, as they are to be kept.
    """
    with reading_logs(spark):
        state = _state(spark, name)
        if state is None or not state.is_small:
            _READ.get(spark, {}).pop(name, None)
            return None
        return _kept(spark, name, state, lambda: _few_rows(load(), is_empty=not state.files)).rows


def is_small_table(spark: SparkSession, name: str) -> bool:
    """Whether a table has few and small files. Its rows are not read."""
    state = _state(spark, name)
    return state is not None and state.is_small


def cached_version(spark: SparkSession, name: str) -> tuple[pa.Table, int] | None:
    """Return a table's cached rows and its version; None unless they are certainly current."""
    cached = _READ.get(spark, {}).get(name)
    if cached is None or cached.rows is None or not cached.is_certain:
        return None
    version = _reported_version(spark, name)
    is_current = version is not None and _state(spark, name) == cached.state
    return (cached.rows, version) if version is not None and is_current else None


def keep_rows(spark: SparkSession, name: str, rows: pa.Table, version: int) -> None:
    """Cache the rows that a version of a table has, if it is still the newest."""
    state = _state(spark, name) if rows.num_rows <= SMALL_ROWS else None
    if state is not None and _reported_version(spark, name) == version:
        _READ.get(spark, {}).pop(name, None)
        _kept(spark, name, state, lambda: rows)


def table_version(spark: SparkSession, name: str) -> int:
    """Return a table's newest version."""
    version = _reported_version(spark, name)
    return int(table_history(spark, name, 1)[0]["version"]) if version is None else version


def _reported_version(spark: SparkSession, name: str) -> int | None:
    versions = _reported_versions(spark, name)
    return versions and versions[1]


def _reported_versions(spark: SparkSession, name: str) -> tuple[int, int] | None:
    """Return the oldest and newest version without a job: Delta names them to reject another."""
    try:
        _ = spark.sql(f"SELECT * FROM {name} VERSION AS OF {_NO_SUCH_VERSION}").columns  # noqa: S608
    except (PySparkException, Py4JJavaError) as error:
        if found := _VERSIONS.search(str(error)):
            return int(found[1]), int(found[2])
    return None


def table_history(spark: SparkSession, name: str, most: int) -> list[Row]:
    """Return the newest rows of DESCRIBE HISTORY, which takes a job.

    Recent commits are cached with the log's oldest version, since a clean-up changes only that.
    """
    with reading_logs(spark):
        versions = _reported_versions(spark, name) if most <= _RECENT else None
        state = _state(spark, name) if versions or most == 1 else None
        query = f"DESCRIBE HISTORY {name} LIMIT {_RECENT if versions else most:d}"
        if state is None:
            return spark.sql(query).collect()
        key = f"{query} {versions and versions[0]}"
        return [*_kept(spark, key, state, lambda: spark.sql(query).collect()).rows[:most]]


def is_only_appended(spark: SparkSession, name: str) -> bool:
    """Whether a table's recent history is its whole life, with nothing but appends."""
    *later, first = table_history(spark, name, _RECENT)
    is_append = (x.operation == "WRITE" and of_history(x.asDict()).is_append for x in later)
    return first.version == 0 and first.operation == "CREATE TABLE" and all(is_append)


def table_detail(spark: SparkSession, name: str) -> Row:
    """Return the row of DESCRIBE DETAIL."""
    with reading_logs(spark):
        return spark.sql(f"DESCRIBE DETAIL {name}").collect()[0]  # to select from it takes a job


def _kept(
    spark: SparkSession, key: str, state: _TableDetail, read: Callable[[], object]
) -> _CachedTable:
    """Call `read`, unless the table certainly has not changed since the last call."""
    known, since = _READ.setdefault(spark, {}), time.monotonic()
    if (before := known.get(key)) is not None and before.state == state:
        if before.is_certain:
            return before
        since = before.since
    is_certain = state.millis % 1000 != 0 or time.monotonic() - since > _COARSEST_SECONDS
    fresh = _CachedTable(state, since, read(), is_certain)
    if len(known) >= MOST_KEPT:
        known.clear()
    known[key] = fresh
    return fresh


def _state(spark: SparkSession, name: str) -> _TableDetail | None:
    try:
        x = table_detail(spark, name)
    except (PySparkException, Py4JJavaError):  # a view, or a table of which only rows are shared
        return None
    detail = (x.id, x.numFiles, x.sizeInBytes)
    if None in (*detail, x.lastModified):
        return None
    return _TableDetail(*detail, round(x.lastModified.timestamp() * 1000))


def _few_rows(frame: DataFrame, *, is_empty: bool) -> pa.Table | None:
    if is_empty:
        return to_arrow_schema(frame.schema).empty_table()
    rows = frame.limit(SMALL_ROWS + 1).toArrow()
    return rows if rows.num_rows <= SMALL_ROWS else None
