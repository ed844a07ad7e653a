"""What commits did to a table's rows: by its log where this process reads it, else as Spark says.

Sources: "Delta Transaction Log Protocol": add and remove file; Delta Lake's manual: table history,
its operation metrics, and `skipChangeCommits`.
"""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from datetime import UTC, datetime
from typing import Any, Final

from py4j.protocol import Py4JJavaError
from pyspark.errors import PySparkException
from pyspark.sql import Row

from clwl_spark.delta.compaction import COMPACTION
from clwl_spark.delta.creation import LOG
from clwl_spark.delta.files import actions_of, commit_actions
from clwl_spark.delta.reader import LakeReader
from clwl_spark.spark.files import files_at
from clwl_spark.tables.moments import MILLISECOND, moment_at

_FIRST_LOOK: Final = 16
"""Commits among which a version is looked for first."""
_BRING_NO_ROWS: Final = ("DELETE", "UPDATE", "TRUNCATE")
_REPLACE: Final = ("REPLACE TABLE", "CREATE OR REPLACE TABLE", "RESTORE", "CLONE")
_LEAVE_ROWS: Final = (
    "OPTIMIZE",
    "VACUUM START",
    "VACUUM END",
    "SET TBLPROPERTIES",
    "ADD COLUMNS",
    "CLUSTER BY",
    "UPGRADE PROTOCOL",
)


@dataclass(frozen=True, slots=True)
class Commit:
    """What one commit did.

    Attributes:
        changes_rows: rows came, changed or went; not so where they only moved, as by compaction.
        hides_rows: it may have brought new rows, and took files away, as a MERGE that updates and
            an overwrite do: a stream passes over all of it.
        new_rows: how many it brought; None = that was not told.
    """

    changes_rows: bool
    hides_rows: bool = False
    new_rows: int | None = None


def commits_after(
    lake: LakeReader, table: str, version: int, upto: int | None = None
) -> list[Commit] | None:
    """The commits after a version of a table, in no order; None = the log has lost some.

    Args:
        lake: has the table.
        table: its name.
        version: -1 = before the first one.
        upto: the last one's version; None = the newest.
    """
    last = lake.version(table) if upto is None else upto
    if lake.is_here:
        try:
            return [*map(_of_actions, commit_actions(lake.path(table), version + 1, last))]
        except (OSError, ValueError):
            return None
    rows = _history(lake, table, range(version + 1, last + 1), last - version)
    return None if len(rows) < last - version else [*map(_of_history, rows)]


def changes_after(
    lake: LakeReader, table: str, version: int, upto: int | None = None
) -> bool | None:
    """Whether rows came, changed or went in `commits_after`; None = the log has lost some."""
    commits = commits_after(lake, table, version, upto)
    return None if commits is None else any(x.changes_rows for x in commits)


def is_made_after(lake: LakeReader, table: str, version: int, moment: datetime) -> bool:
    """Whether the writer of a version says that it came after a moment; False if it is silent.

    Args:
        lake: has the table.
        table: its name.
        version: of it.
        moment: with a zone.
    """
    try:
        if lake.is_here:
            (actions,) = commit_actions(lake.path(table), version, version)
        else:
            actions = _actions_if_newer(lake, table, version, moment)
        timestamp = next(x["commitInfo"]["timestamp"] for x in actions if "commitInfo" in x)
        return moment_at(int(timestamp) * MILLISECOND) > moment
    except (OSError, ValueError, KeyError, TypeError, StopIteration):
        return False


def _actions_if_newer(
    lake: LakeReader, table: str, version: int, moment: datetime
) -> list[dict[str, Any]]:
    """Those of a commit, by Spark, whose history has the moment of the file: a copy's is later."""
    rows = _history(lake, table, range(version, version + 1), _FIRST_LOOK)
    if not rows or rows[0].timestamp.astimezone(UTC) <= moment:
        return []
    (detail,) = lake.spark.sql(f"DESCRIBE DETAIL {lake.sql_name(table)}").collect()
    try:
        texts = files_at(lake.spark, f"{detail.location}/{LOG}/{version:020}.json", "content")
    except (PySparkException, Py4JJavaError):  # a catalog lets nobody at the files that it manages
        return []
    return [x for text in texts for x in actions_of(text)]


def _of_actions(actions: Sequence[Mapping[str, Any]]) -> Commit:
    adds, removes = (
        any(x[kind].get("dataChange", True) for x in actions if x.get(kind))
        for kind in ("add", "remove")
    )
    operations = {x.get("commitInfo", {}).get("operation") for x in actions}
    return Commit(adds or removes, adds and removes and operations.isdisjoint(_BRING_NO_ROWS))


def _history(lake: LakeReader, table: str, versions: range, most: int) -> list[Row]:
    """Those of the versions that the log has; Spark counts from the newest, and more may come."""
    while most > 0:
        rows = lake.spark.sql(f"DESCRIBE HISTORY {lake.sql_name(table)} LIMIT {most:d}").collect()
        if len(rows) < most or min(x.version for x in rows) <= versions.start:
            return [x for x in rows if x.version in versions]
        most *= 2
    return []


def _of_history(row: Row) -> Commit:
    operation, parameters = row.operation, row.operationParameters or {}
    if row.userMetadata == COMPACTION:
        operation = "OPTIMIZE"
    if operation in (*_LEAVE_ROWS, *_BRING_NO_ROWS):
        return Commit(operation in _BRING_NO_ROWS, new_rows=0)
    if operation == "MERGE":
        kinds = ("inserted", "updated", "deleted")
        new, *others = (_metric(row, f"numtargetrows{x}") for x in kinds)
        # Files in which a row matches are written anew, though no condition lets it be changed.
        took_files = others != [0, 0] or _metric(row, "numtargetfilesremoved") != 0
        return Commit(True, new != 0 and took_files, new)
    mode = parameters.get("mode", parameters.get("outputMode", ""))
    if not operation or operation.startswith(_REPLACE) or mode in ("Overwrite", "Complete"):
        return Commit(True, True)
    return Commit(True, new_rows=_metric(row, "numoutputrows", "numaddedrows"))


def _metric(row: Row, *names: str) -> int | None:
    """A number of a commit's; Spark writes numTargetRows, delta-rs num_target_rows."""
    metrics = (row.operationMetrics or {}).items()
    return next((int(y) for x, y in metrics if x.replace("_", "").lower() in names), None)
