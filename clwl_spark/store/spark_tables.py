"""Read and write Delta tables with Spark, in folders and in catalogs."""

import os
import re
import threading
import time
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import AbstractContextManager, contextmanager, nullcontext
from dataclasses import dataclass
from functools import partial
from typing import Any, Final, NamedTuple, Protocol
from weakref import WeakKeyDictionary

import pyarrow as pa
import pyarrow.compute as pc
from py4j.protocol import Py4JJavaError
from pyspark.errors import AnalysisException, PySparkException
from pyspark.sql import DataFrame, DataFrameWriter, Row, SparkSession
from pyspark.sql import functions as F

from clwl_spark.errors import LakeStateError, MissingSchemaError, UsageError
from clwl_spark.spark.conf import (
    MOMENTS_AS_NUMBERS,
    in_one_task,
    interpreting,
    reading_logs,
    setting,
    small_logs,
    takes_setting,
    with_settings,
)
from clwl_spark.spark.frames import named_frame, rows_at_hand
from clwl_spark.store.delta_log import of_history
from clwl_spark.store.protocol import MOST_KEPT, SMALL_ROWS, Transaction
from clwl_spark.tables import Table
from clwl_spark.tables.declare import to_arrow_schema

# MERGED place:
# How Spark addresses a lake's tables.


class TableNames(Protocol):
    """The part of a `Lake` that locates its tables; see there for each member."""

    @property
    def spark(self) -> SparkSession:
        """The session."""

    @property
    def in_catalog(self) -> bool:
        """Whether the lake is a `catalog.schema`."""

    def path(self, table: str) -> str:
        """The table's folder."""

    def sql_name(self, table: str) -> str:
        """The table's name in SQL."""

    def version(self, table: str) -> int:
        """The table's newest version."""


def name_in_catalog(schema: str, table: str) -> str:
    """The name within SQL of a table of `catalog.schema`."""
    return ".".join(f"`{part}`" for part in (*schema.split("."), table))


def name_of_folder(folder: str) -> str:
    """The name within SQL of a table in a folder, or at a URI."""
    quoted = folder.replace("`", "``")
    return f"delta.`{quoted}`"


# MERGED spark_reads:
# Tables that Spark alone reads: in a catalog, a store, over Connect; small ones once a version.
#
# Each query of a Delta table takes Spark a job over its log, and a command asks dozens of times for
# a dozen small tables. DESCRIBE DETAIL tells without one whether a table is what it was.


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


def load_table(place: TableNames, table: str) -> DataFrame:
    """All rows of a table, by Spark's own reader."""
    if place.in_catalog:
        return place.spark.read.table(place.sql_name(table))
    return place.spark.read.format("delta").load(place.path(table))


def load_if_there(place: TableNames, table: str) -> DataFrame | None:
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


# MERGED small_writes:
# Keep the cached rows of a small table current after writing to it with Spark.
#
# Reading a table back takes two more jobs. The new rows are derived from the cached ones instead,
# but
# only if the table's version shows that this write was the only commit in between.


Remaining = Callable[[pa.Table, pa.Table], pa.Table | None]
"""Given a table's rows and the written ones, returns the old rows that stay; None = unknown."""
_LAST_COMMIT: Final = "spark.databricks.delta.lastCommitVersionInSession"
_TRANSACTIONS: Final = threading.Lock()


@contextmanager
def writing_through(
    spark: SparkSession,
    name: str,
    frame: DataFrame,
    remaining: Remaining,
    *,
    may_be_skipped: bool = False,
) -> Iterator[None]:
    """Update the cache for a block that writes a frame to a table in exactly one commit.

    Args:
        spark: the session.
        name: the table's name in SQL.
        frame: the written rows. Nothing is cached unless they are in memory.
        remaining: what the write does to the old rows.
        may_be_skipped: the write has a transaction, so the next version may be a rival's.
    """
    new = rows_at_hand(frame)
    is_known = new is not None and new.num_rows > 0
    is_provable = not may_be_skipped or takes_setting(spark, _LAST_COMMIT)
    before = cached_version(spark, name) if is_known and is_provable else None
    if new is None or before is None:
        yield
        return
    old, version = before
    with _TRANSACTIONS if may_be_skipped else nullcontext():
        if may_be_skipped:
            spark.conf.unset(_LAST_COMMIT)
        yield
        if may_be_skipped and setting(spark, _LAST_COMMIT, "") != str(version + 1):
            return
    try:
        new = new.select(old.column_names).cast(old.schema)
    except (pa.ArrowException, KeyError, ValueError):
        return
    if (kept := remaining(old, new)) is not None:
        keep_rows(spark, name, pa.concat_tables([kept, new]), version + 1)


def after_append(old: pa.Table, _new: pa.Table) -> pa.Table:
    """An append keeps all rows."""
    return old


def after_replace(column: str, values: Sequence[str], old: pa.Table, _new: pa.Table) -> pa.Table:
    """A replacement keeps the rows that have none of the values in a column."""
    return old.filter(pc.invert(pc.is_in(old[column], pa.array(values, pa.string()))))


def after_merge(keys: Sequence[str], old: pa.Table, new: pa.Table) -> pa.Table | None:
    """A merge keeps the rows of other keys. It would keep a repeated key repeated."""
    had, written = ([*zip(*(x[y].to_pylist() for y in keys), strict=True)] for x in (old, new))
    if len(set(had)) < len(had):
        return None
    gone = set(written)
    return old.filter(pa.array([x not in gone for x in had], pa.bool_()))


# MERGED spark_writes:
# Frames written to Delta tables by Spark: where delta-rs cannot, or there may be many rows.
#
# `delta.local_writes` has the same for rows in memory.


_UNKNOWN: Final = "the table does not have this transaction: row "
_CONSTANT_SOURCE: Final = {"spark.databricks.delta.merge.materializeSource": "none"}
"""MERGE reads its source twice, and first copies it in case it changes."""


def append_frame(
    place: TableNames, table: Table, frame: DataFrame, transaction: Transaction | None
) -> None:
    """Append rows; with a transaction, once."""
    writer = _writer(table, frame, "append").options(**_once(transaction))
    name, is_once = place.sql_name(table.name), transaction is not None
    through = writing_through(place.spark, name, frame, after_append, may_be_skipped=is_once)
    with _writing(frame), through:
        if place.in_catalog:
            writer.saveAsTable(name)
        else:
            writer.save(place.path(table.name))


def is_appended(place: TableNames, table: Table, transaction: Transaction) -> bool:
    """Whether a table has a transaction, or a later one; it takes the right to write, and does not.

    Spark's SQL does not show transactions. But Delta passes over an append that it knows without
    looking at its rows, and the one row of this append cannot be worked out.

    Source: Delta Lake's manual, "Idempotent writes".
    """
    cells = [F.lit(None).cast(x.type).alias(x.name) for x in table.columns]
    message = F.concat(F.lit(_UNKNOWN), F.col("id").cast("string"))  # not in the plan's own text
    row = place.spark.range(0, 1, 1, 1).where(F.assert_true(F.col("id") < 0, message).isNull())
    try:
        with reading_logs(place.spark):
            append_frame(place, table, row.select(*cells), transaction)
    except (PySparkException, Py4JJavaError) as error:
        if f"{_UNKNOWN}0" not in str(error):
            raise
        return False
    return True


def replace_frame(
    place: TableNames,
    table: Table,
    frame: DataFrame,
    condition: str,
    transaction: Transaction | None = None,
) -> None:
    """Replace the rows for which a condition of Spark's SQL holds."""
    with _writing(frame):
        if not place.in_catalog:
            writer = _writer(table, frame, "overwrite").option("replaceWhere", condition)
            writer.options(**_once(transaction)).save(place.path(table.name))
            return
        # By `saveAsTable` it would be REPLACE TABLE, which only who owns a table may do, and which
        # changes the catalog's entry.
        rows = frame.select(*table.names).writeTo(place.sql_name(table.name))
        rows.options(mergeSchema="true", **_once(transaction)).overwrite(F.expr(condition))


def merge_frame(place: TableNames, table: Table, frame: DataFrame) -> None:
    """Update the rows whose key is there, insert the others."""
    keys = " AND ".join(f"t.`{key}` <=> s.`{key}`" for key in table.keys)
    name = place.sql_name(table.name)
    through = writing_through(place.spark, name, frame, partial(after_merge, table.keys))
    with _writing(frame, name), through, named_frame(frame) as source:
        frame.sparkSession.sql(
            f"MERGE INTO {name} t USING {source} s ON {keys} "
            "WHEN MATCHED THEN UPDATE SET * WHEN NOT MATCHED THEN INSERT *"
        )


def change_frame(
    place: TableNames, table: Table, frame: DataFrame, gone: str, condition: str
) -> None:
    """Insert or replace rows by their key, delete those where the column `gone` is true.

    Args:
        place: the lake's.
        table: with keys, which are not null.
        frame: its columns, and `gone`.
        gone: name of a boolean column.
        condition: in Spark's SQL, of all rows `t` that may change.
    """
    keys = " AND ".join(f"t.`{key}` = s.`{key}`" for key in table.keys)
    sets = ", ".join(f"t.`{name}` = s.`{name}`" for name in table.names)
    columns, values = (", ".join(f"{x}`{name}`" for name in table.names) for x in ("", "s."))
    with _writing(frame, place.sql_name(table.name)), named_frame(frame) as source:
        frame.sparkSession.sql(
            f"MERGE INTO {place.sql_name(table.name)} t USING {source} s "  # noqa: S608 (our names)
            f"ON {keys} AND {condition} WHEN MATCHED AND s.`{gone}` THEN DELETE "
            f"WHEN MATCHED THEN UPDATE SET {sets} "
            f"WHEN NOT MATCHED AND NOT s.`{gone}` THEN INSERT ({columns}) VALUES ({values})"
        )


def update_frame(
    place: TableNames, table: Table, frame: DataFrame, on: str, values: Mapping[str, str]
) -> None:
    """Set values in the rows `t` that match one of the frame's rows `s`."""
    sets = ", ".join(f"t.{name} = {value}" for name, value in values.items())
    with _writing(frame, place.sql_name(table.name)), named_frame(frame) as source:
        frame.sparkSession.sql(
            f"MERGE INTO {place.sql_name(table.name)} t USING {source} s ON {on} "
            f"WHEN MATCHED THEN UPDATE SET {sets}"
        )


def delete_by_spark(place: TableNames, table: Table, condition: str) -> None:
    """Delete the rows for which a condition of Spark's SQL holds."""
    with write_settings(place.spark):
        place.spark.sql(f"DELETE FROM {place.sql_name(table.name)} WHERE {condition}")  # noqa: S608


def clear_by_spark(place: TableNames, table: Table, columns: Sequence[str], condition: str) -> None:
    """Set columns to null in the rows for which a condition of Spark's SQL holds."""
    name = place.sql_name(table.name)
    nulls = ", ".join(f"`{x}` = NULL" for x in columns)
    place.spark.sql(f"UPDATE {name} SET {nulls} WHERE {condition}")  # noqa: S608


def write_settings(spark: SparkSession) -> AbstractContextManager[None]:
    """Apply the settings of every write, such as a timestamp type that all readers support."""
    return with_settings(spark, MOMENTS_AS_NUMBERS | small_logs(spark))


@contextmanager
def _writing(frame: DataFrame, joined_table: str = "") -> Iterator[None]:
    """Apply the settings for writing a frame, which a MERGE also joins with a table."""
    spark = frame.sparkSession
    with write_settings(spark):
        if rows_at_hand(frame) is None:
            yield
            return
        is_small = not joined_table or is_small_table(spark, joined_table)
        with (
            in_one_task(spark) if is_small else interpreting(spark),
            with_settings(spark, _CONSTANT_SOURCE),
        ):
            yield


def _once(transaction: Transaction | None) -> dict[str, str]:
    if transaction is None:
        return {}
    return {"txnAppId": transaction.application, "txnVersion": str(transaction.version)}


def _writer(table: Table, frame: DataFrame, mode: str) -> DataFrameWriter:
    """A writer of the table's columns."""
    writer = frame.select(*table.names).write.format("delta").mode(mode)
    if any(column.optional for column in table.columns):
        # A table of others may lack these; they become columns of it.
        writer = writer.option("mergeSchema", "true")
    if table.change_feed:
        writer = writer.option("compression", "zstd")
    return writer


# MERGED catalogs:
# A lake in a catalog: that the catalog keeps what it is given, and that the schema is there.
#
# Both are looked at before any work, which would be lost, or fail at its end.


BUILT_IN: Final = "spark_catalog"
_METASTORES: Final = (
    "spark.hadoop.javax.jdo.option.ConnectionURL",
    "spark.hadoop.hive.metastore.uris",
)
_WAREHOUSE: Final = "spark.sql.warehouse.dir"
_HIVE: Final = ("spark.sql.catalogImplementation", "hive")


def refuse_forgotten(schema: str, settings: Mapping[str, str]) -> None:
    """Refuse a catalog that a session which is started here would not know, or forget.

    Spark's own one is in memory, with its tables' files in a folder that ends with the session,
    unless the settings name a Hive metastore, and a folder. Nothing is refused where Spark has a
    folder of settings of its own (`SPARK_CONF_DIR`).

    Args:
        schema: `catalog.schema`; '' = the lake is in no catalog.
        settings: Spark's, by full name.

    Raises:
        UsageError: it is so; the sentence has the settings that it takes.
    """
    if not schema or "SPARK_CONF_DIR" in os.environ:
        return
    catalog = schema.partition(".")[0]
    if catalog != BUILT_IN and f"spark.sql.catalog.{catalog}" not in settings:
        raise UsageError(
            f"catalog {catalog} is not configured in clwl's Spark session. Set "
            f"sql.catalog.{catalog} in the [spark] section of the --config file, or run clwl in a "
            "Spark session that has the catalog"
        )
    is_kept = settings.get(_HIVE[0]) == _HIVE[1] and any(x in settings for x in _METASTORES)
    if catalog == BUILT_IN and not (is_kept and _WAREHOUSE in settings):
        raise UsageError(
            f"the catalog {BUILT_IN} has no metastore, so its tables would be lost when the Spark "
            "session ends. Run clwl in a session that has a permanent catalog, or configure one "
            "in the [spark] section of the --config file: set sql.catalogImplementation = "
            '"hive", sql.warehouse.dir, and either hadoop.hive.metastore.uris or '
            "hadoop.javax.jdo.option.ConnectionURL"
        )


def require_schema(spark: SparkSession, schema: str, *, makes: bool) -> None:
    """Look whether a schema is there, and make it if that is wanted.

    Raises:
        MissingSchemaError: it is not there, and it is not made.
    """
    try:
        if spark.catalog.databaseExists(schema):
            return
    except PySparkException as error:
        raise MissingSchemaError(schema, _first_line(error)) from error
    if not makes:
        raise MissingSchemaError(schema)
    try:
        spark.sql(create_schema(schema))
    except (PySparkException, Py4JJavaError) as error:
        raise MissingSchemaError(schema, _first_line(error)) from error


def create_schema(schema: str) -> str:
    """SQL that makes a schema."""
    return f"CREATE SCHEMA IF NOT EXISTS {'.'.join(f'`{x}`' for x in schema.split('.'))}"


@contextmanager
def ddl_named(schema: str, table: str, name: str) -> Iterator[None]:
    """Where a catalog refuses to make or change a table, say who can, and by which SQL.

    Args:
        schema: `catalog.schema`.
        table: the contract's name of it.
        name: what it is called there; `clwl ddl` knows no tables of later hops.

    Raises:
        LakeStateError: it refused.
    """
    try:
        yield
    except (PySparkException, Py4JJavaError) as error:
        renamed = "" if name == table else f" for table {table}, with the name {name}"
        raise LakeStateError(
            f"table {schema}.{name} cannot be created or changed ({_first_line(error)}). "
            f"Ask an administrator to run the SQL that `clwl ddl --catalog {schema}` "
            f"prints{renamed}"
        ) from error


def _first_line(error: Exception) -> str:
    lines = [x.strip() for x in str(error).splitlines()]
    messages = [x for x in lines if x and not x.startswith("An error occurred while calling")]
    return messages[0].removeprefix(": ") if messages else type(error).__name__
