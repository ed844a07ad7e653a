"""The versions and commits of a lake's tables: from their logs, or else from Spark's history."""

from collections.abc import Hashable, Sequence
from datetime import UTC, datetime
from typing import Any, Final

from deltalake.exceptions import DeltaError
from pyspark.errors import PySparkException
from pyspark.sql import Row, SparkSession

from clwl_spark.lakehouse.store.creation import commit_file
from clwl_spark.lakehouse.store.delta_log import (
    Commit,
    classify_actions,
    classify_history_row,
    commit_info,
    count_new_rows,
    parse_commit,
)
from clwl_spark.lakehouse.store.lake import Lake
from clwl_spark.lakehouse.store.local_reads import commit_actions
from clwl_spark.lakehouse.store.table_copies import table_detail, table_history
from clwl_spark.snapshots.snapshot import Snapshot
from clwl_spark.snapshots.table_source import TableSource
from clwl_spark.spark.files import read_small_files
from clwl_spark.spark.java_errors import Py4JJavaError
from clwl_spark.tables.timestamps import MILLISECOND, from_epoch_micros

_FIRST_LOOK: Final = 16
"""How many recent commits are searched first for a version."""


def commits_after(
    lake: Lake, table: str, version: int, upto: int | None = None
) -> list[Commit] | None:
    """Summarize a table's commits after `version`, up to `upto` or else the newest.

    They come in no particular order. The result is None if the log no longer has all of them.
    """
    first = version + 1
    last = lake.version(table) if upto is None else upto
    # There is a folder if this process can read the log. Otherwise Spark's history has to serve.
    folder = lake.backend.log_folder(table, first)
    if folder:
        try:
            return list(map(classify_actions, commit_actions(folder, first, last)))
        except (OSError, ValueError):
            return None

    versions = range(first, last + 1)
    rows = history_rows(lake.spark, lake.sql_name(table), versions, limit=len(versions))
    if len(rows) < len(versions):
        return None
    return [classify_history_row(row.asDict()) for row in rows]


def has_changes_after(lake: Lake, table: str, version: int, upto: int | None = None) -> bool | None:
    """Return whether a Delta commit after a version changed rows; None if some have expired."""
    commits = commits_after(lake, table, version, upto)
    return None if commits is None else any(commit.changes_rows for commit in commits)


def may_add_rows_after(lake: Lake, table: str, version: int) -> bool | None:
    """Return whether a commit after a version may have added rows; None if the log lost some."""
    commits = commits_after(lake, table, version)
    # The count is None if the number is unknown, and such commits may have added rows too.
    return None if commits is None else count_new_rows(commits) != 0


def is_committed_after(lake: Lake, table: str, version: int, time: datetime) -> bool:
    """Return whether a Delta table's version was committed after `time`; False if unknown."""
    try:
        # There is a folder if this process can read the log. Otherwise Spark fetches the commit.
        folder = lake.backend.log_folder(table, version)
        if folder:
            (actions,) = commit_actions(folder, version, version)
        else:
            actions = _actions_if_newer(lake, table, version, time)
        commit_micros = int(commit_info(actions)["timestamp"]) * MILLISECOND
        return from_epoch_micros(commit_micros) > time
    except (OSError, ValueError, KeyError, TypeError):
        return False


def _actions_if_newer(lake: Lake, table: str, version: int, time: datetime) -> list[dict[str, Any]]:
    """Return a commit's actions if it may be newer than `time`; otherwise an empty list.

    DESCRIBE HISTORY shows when the log file was written, which in a copy of the table is later than
    the commit. So it can only rule a commit out, and the caller needs the timestamp in the actions.
    The list is also empty if the file cannot be read.
    """
    # If even the newest commit is not newer, no job has to read the history.
    copy = lake.backend.copy(table)
    if copy and from_epoch_micros(copy.version.millis * MILLISECOND) <= time:
        return []
    name = lake.sql_name(table)
    rows = history_rows(lake.spark, name, range(version, version + 1), limit=_FIRST_LOOK)
    if not rows or rows[0].timestamp.astimezone(UTC) <= time:
        return []
    location = table_detail(lake.spark, name).location
    try:
        texts = read_small_files(lake.spark, commit_file(location, version), "content")
    except (PySparkException, Py4JJavaError):  # A catalog denies access to its managed files.
        return []
    return parse_commit("\n".join(texts))


def history_rows(spark: SparkSession, name: str, versions: range, limit: int) -> list[Row]:
    """Return a table's DESCRIBE HISTORY rows for these versions, even while commits arrive.

    Spark only lists the newest `limit` commits, so the limit is doubled until it is enough.
    """
    while limit > 0:
        rows = table_history(spark, name, limit)
        is_whole_history = len(rows) < limit
        if is_whole_history or min(row.version for row in rows) <= versions.start:
            return [row for row in rows if row.version in versions]
        limit *= 2
    return []


States = tuple[Hashable, ...]
"""For each table, a value that changes with its rows; None = no such table."""


def table_states(source: TableSource, tables: Sequence[str]) -> States | None:
    """Return the key under which an answer from some tables may be cached; None if there is none.

    There is none for a view, or for a table whose versions the user may not see.
    """
    if isinstance(source, Snapshot):  # It is a view of another source, whose versions apply.
        return table_states(source.source, tables)
    if not isinstance(source, Lake) or not source.is_stored:  # Tables in memory never change.
        return (None,) * len(tables)
    try:
        return tuple(
            source.ledger_state(table)
            if source.is_in_ledger(table)
            else source.backend.state(source.holder_of(table))
            for table in tables
        )
    except (DeltaError, OSError, PySparkException, Py4JJavaError):
        return None
