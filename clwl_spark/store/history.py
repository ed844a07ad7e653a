"""The versions and commits of a lake's tables, on either back end."""

from collections.abc import Iterable, Sequence
from datetime import UTC, datetime
from typing import Any, Final

from deltalake.exceptions import DeltaError
from py4j.protocol import Py4JJavaError
from pyspark.errors import PySparkException
from pyspark.sql import Row

from clwl_spark.snapshots.snapshot import Snapshot
from clwl_spark.snapshots.table_source import TableSource
from clwl_spark.spark.files import files_at
from clwl_spark.store.backends import identity_of
from clwl_spark.store.creation import LOG
from clwl_spark.store.delta_log import Commit, actions_of, of_actions, of_history
from clwl_spark.store.lake import Lake
from clwl_spark.store.local_reads import commit_actions
from clwl_spark.store.protocol import log_state
from clwl_spark.store.spark_tables import table_detail, table_history
from clwl_spark.tables.timestamps import MILLISECOND, moment_at

# MERGED history:
# A table's commits: from its log where this process reads it, else from Spark's history.


_FIRST_LOOK: Final = 16
"""Commits among which a version is looked for first."""


def commits_after(
    lake: Lake, table: str, version: int, upto: int | None = None
) -> list[Commit] | None:
    """The commits after a version of a table, in no order; None = the log has lost some.

    Args:
        lake: has the table.
        table: its name.
        version: -1 = before the first one.
        upto: the last one's version; None = the newest.
    """
    last = lake.version(table) if upto is None else upto
    if lake.uses_delta_rs:
        try:
            return [*map(of_actions, commit_actions(lake.path(table), version + 1, last))]
        except (OSError, ValueError):
            return None
    rows = _history(lake, table, range(version + 1, last + 1), last - version)
    return None if len(rows) < last - version else [of_history(x.asDict()) for x in rows]


def changes_after(lake: Lake, table: str, version: int, upto: int | None = None) -> bool | None:
    """Whether rows came, changed or went in `commits_after`; None = the log has lost some."""
    commits = commits_after(lake, table, version, upto)
    return None if commits is None else any(x.changes_rows for x in commits)


def brings_rows(lake: Lake, table: str, version: int) -> bool | None:
    """Whether a commit after a version may have added rows; None = the log has lost some."""
    commits = commits_after(lake, table, version)
    return None if commits is None else any(x.new_rows != 0 for x in commits)


def is_made_after(lake: Lake, table: str, version: int, moment: datetime) -> bool:
    """Whether the writer of a version says that it came after a moment; False if it is silent.

    Args:
        lake: has the table.
        table: its name.
        version: of it.
        moment: with a zone.
    """
    try:
        if lake.uses_delta_rs:
            (actions,) = commit_actions(lake.path(table), version, version)
        else:
            actions = _actions_if_newer(lake, table, version, moment)
        timestamp = next(x["commitInfo"]["timestamp"] for x in actions if "commitInfo" in x)
        return moment_at(int(timestamp) * MILLISECOND) > moment
    except (OSError, ValueError, KeyError, TypeError, StopIteration):
        return False


def _actions_if_newer(
    lake: Lake, table: str, version: int, moment: datetime
) -> list[dict[str, Any]]:
    """Those of a commit, by Spark, whose history has the moment of the file: a copy's is later."""
    rows = _history(lake, table, range(version, version + 1), _FIRST_LOOK)
    if not rows or rows[0].timestamp.astimezone(UTC) <= moment:
        return []
    detail = table_detail(lake.spark, lake.sql_name(table))
    try:
        texts = files_at(lake.spark, f"{detail.location}/{LOG}/{version:020}.json", "content")
    except (PySparkException, Py4JJavaError):  # a catalog lets nobody at the files that it manages
        return []
    return [x for text in texts for x in actions_of(text)]


def _history(lake: Lake, table: str, versions: range, most: int) -> list[Row]:
    """Those of the versions that the log has; Spark counts from the newest, and more may come."""
    while most > 0:
        rows = table_history(lake.spark, lake.sql_name(table), most)
        if len(rows) < most or min(x.version for x in rows) <= versions.start:
            return [x for x in rows if x.version in versions]
        most *= 2
    return []


# MERGED versions:
# Which version of each table a lake has, told without Spark: what an answer is worked out from.


Versions = tuple[tuple[str, int] | None, ...]
"""(Delta's id of the table, version) by table; None = no such table.

The id tells a table from another one that was made at the same place.
"""

States = tuple[tuple[object, ...] | None, ...]
"""As `Versions`, with what tells the logs of two copies of a table apart."""


def versions_of(lake: TableSource, tables: Iterable[str]) -> Versions | None:
    """The newest versions of tables.

    Args:
        lake: the lake.
        tables: names.

    Returns:
        (tables,) versions; None where only Spark can tell: in a catalog, elsewhere than
        where this process reads, or of tables that delta-rs does not know how to read.
    """
    if isinstance(lake, Snapshot):
        return versions_of(lake.source, tables)
    if not isinstance(lake, Lake) or lake.memory is not None:  # Tables in memory never change.
        return tuple(None for _ in tables)
    if not lake.uses_delta_rs:
        return None
    try:
        return tuple(identity_of(lake.path(table)) for table in tables)
    except (DeltaError, OSError):
        return None


def states_of(lake: TableSource, tables: Sequence[str]) -> States | None:
    """As `versions_of`, for what is kept while somebody may put another lake in this one's place.

    Copies of a table have its id, and come to the same version by other commits.
    """
    if isinstance(lake, Snapshot):
        return states_of(lake.source, tables)
    versions = versions_of(lake, tables)
    if versions is None or not isinstance(lake, Lake):
        return versions
    return tuple(
        version and (*version, *log_state(lake.path(table), version[1]))
        for table, version in zip(tables, versions, strict=True)
    )
