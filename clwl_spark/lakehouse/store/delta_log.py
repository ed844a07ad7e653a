"""Read a table's commits from its Delta log, and a stream's position from its checkpoint.

All engines share the rule for which commits bring new rows. Only a known kind of append has its
rows taken as they are. Any other commit that adds rows may add old ones (RESTORE and CLONE do), so
its rows are compared by key with those already routed.

Sources: "Delta Transaction Log Protocol": log entries, add and remove file, transaction
identifiers. Delta Lake's manual: table history, operation metrics, RESTORE, `skipChangeCommits`.
"""

import json
import re
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any, Final
from urllib.parse import unquote

from pyspark.sql import SparkSession

from clwl_spark.lakehouse.store.creation import LOG
from clwl_spark.rows import without_nulls
from clwl_spark.spark.files import read_small_files
from clwl_spark.spark.filesystem.files import is_file, list_files, read_text
from clwl_spark.spark.filesystem.locations import base_name, join_path

COMPACTION: Final = "clwl maintain: compaction"
"""The userMetadata of our compaction, whose operation is WRITE."""
_MAY_APPEND: Final = frozenset(
    {"WRITE", "STREAMING UPDATE", "COPY INTO", "MERGE", "CREATE TABLE", "CREATE TABLE AS SELECT"}
)
"""Operations that only add rows, unless their mode or their metrics say otherwise."""
_REPLACING_MODES: Final = ("overwrite", "complete")
_CHANGE_OLD_ROWS: Final = frozenset({"DELETE", "UPDATE", "TRUNCATE", "FSCK"})
_MERGE_REMOVAL_METRICS: Final = (
    "numtargetrowsupdated",
    "numtargetrowsdeleted",
    "numtargetfilesremoved",
)
"""A MERGE rewrites a file with a matching row even if no condition lets the row change."""
_LEAVE_ROWS: Final = frozenset(
    {
        "ADD COLUMN",
        "ADD COLUMNS",
        "ADD CONSTRAINT",
        "ADD FEATURE",
        "CHANGE COLUMN",
        "CLUSTER BY",
        "COMPUTE STATS",
        "DROP COLUMNS",
        "DROP CONSTRAINT",
        "OPTIMIZE",
        "REORG",
        "SET TBLPROPERTIES",
        "UNSET TBLPROPERTIES",
        "UPGRADE PROTOCOL",
        "VACUUM END",
        "VACUUM START",
    }
)

Actions = Sequence[Mapping[str, Any]]
CommitInfo = Mapping[str, Any]
"""The commitInfo action. DESCRIBE HISTORY has the same fields."""


@dataclass(frozen=True, slots=True)
class Commit:
    """What one commit did.

    Attributes:
        changes_rows: rows were added, changed or deleted. Compaction only moves them.
        hides_rows: its files may hold both new and old rows, which only their keys tell apart.
        new_rows: how many rows are new; None = unknown.
        edits_rows: it is an UPDATE or a MERGE.
    """

    changes_rows: bool
    hides_rows: bool = False
    new_rows: int | None = None
    edits_rows: bool = field(default=False, compare=False)

    @property
    def is_append(self) -> bool:
        """Whether the Delta commit adds rows, all of which are new."""
        # `new_rows` is None if their number is unknown, and such a commit is an append too.
        return not self.hides_rows and self.new_rows != 0


def count_new_rows(commits: Sequence[Commit]) -> int | None:
    """Return how many new rows some commits have added; None if that is unknown for any."""
    counts = [commit.new_rows for commit in commits]
    return None if None in counts else sum(filter(None, counts))


def commit_info(actions: Actions) -> CommitInfo:
    """Return the commitInfo among a Delta commit's actions; empty if the writer omitted it."""
    return next(_actions_of_kind(actions, "commitInfo"), {})


def _actions_of_kind(actions: Actions, kind: str) -> Iterator[dict[str, Any]]:
    return (action[kind] for action in actions if kind in action)


def classify_actions(actions: Actions) -> Commit:
    """Determine from a Delta commit's actions whether it changed rows, and how many are new."""
    # A compaction only rearranges rows, and says so with `dataChange`.
    adds = any(file.get("dataChange", True) for file in _actions_of_kind(actions, "add"))
    removes = any(file.get("dataChange", True) for file in _actions_of_kind(actions, "remove"))
    return _classify(commit_info(actions), adds=adds, removes=removes)


def classify_history_row(info: CommitInfo) -> Commit:
    """Determine from DESCRIBE HISTORY whether a commit changed rows, and how many are new."""
    operation = info.get("operation")
    # These operations change no rows. Our own compaction is a WRITE, which its metadata marks.
    if operation in _LEAVE_ROWS or info.get("userMetadata") == COMPACTION:
        return _classify(info, adds=False, removes=False)

    # The history does not list a commit's files, so assume whatever its operation can do.
    if operation == "MERGE":
        # A missing metric is None, and so counts as a removal.
        removes = any(operation_metric(info, name) != 0 for name in _MERGE_REMOVAL_METRICS)
    else:
        removes = operation not in _MAY_APPEND
    return _classify(info, adds=True, removes=removes)


def _classify(info: CommitInfo, *, adds: bool, removes: bool) -> Commit:
    """Determine whether a Delta commit changed rows, and how many are new, from its commitInfo.

    `adds` and `removes` say whether it added and removed data files, other than by compacting.
    """
    if not adds:
        return Commit(changes_rows=removes, new_rows=0)

    operation = info.get("operation")
    inserted = operation_metric(info, "numtargetrowsinserted") if operation == "MERGE" else None
    edits_rows = operation in ("UPDATE", "MERGE")
    # A DELETE, an UPDATE or a MERGE without inserts adds files, but only with rows that existed.
    only_rewrites_old_rows = removes and (operation in _CHANGE_OLD_ROWS or inserted == 0)
    if only_rewrites_old_rows:
        return Commit(changes_rows=True, new_rows=0, edits_rows=edits_rows)

    # Anything but a plain append may mix old rows into its new files.
    parameters = info.get("operationParameters") or {}
    # A batch write records `mode`, and a stream `outputMode`.
    mode = str(parameters.get("mode", parameters.get("outputMode"))).lower()
    if removes or operation not in _MAY_APPEND or mode in _REPLACING_MODES:
        return Commit(changes_rows=True, hides_rows=True, new_rows=inserted, edits_rows=edits_rows)

    written = operation_metric(info, "numoutputrows", "numaddedrows")
    # The commit added files, so a reported count of 0 cannot be trusted and becomes "unknown".
    return Commit(changes_rows=True, new_rows=inserted or written or None)


def operation_metric(info: CommitInfo, *names: str) -> int | None:
    """Return the first of a Delta commit's operation metrics that has one of the names, or None.

    Give the names in lower case and without underscores. They then match both Spark's spelling
    (numAddedRows) and that of delta-rs (num_added_rows).
    """
    metrics = info.get("operationMetrics") or {}
    for name, count in metrics.items():
        if name.replace("_", "").lower() in names and str(count).isdecimal():
            return int(count)
    return None


COMMIT_FILE: Final = re.compile(r"\d{20}\.json")
"""The log has other JSON files too: log compactions and V2 checkpoints."""
_REPEAT_MARKER: Final = "-again-"


def repeat_application(application: str, table_version: int) -> str:
    """Return a new Delta txnAppId for writing a batch again, so that Delta does not skip it."""
    return f"{application}{_REPEAT_MARKER}{table_version}"


def parse_commit(commit: str) -> list[dict[str, Any]]:
    """Parse the text of a Delta commit file into its actions, dropping null members."""
    return [without_nulls(json.loads(line)) for line in commit.split("\n") if line.strip()]


def transactions_of_files(folder: str, application: str) -> dict[str, int]:
    """Map a Delta table's data files to the txnVersion of this txnAppId that added them.

    Only the commits that are still in the log are covered.
    """
    version_by_file = {}
    for _, actions in _commits_newest_first(folder):
        # A repair writes a batch again under a derived txnAppId. Its files count too.
        first_writes, repeats = _transaction_versions(actions, application)
        for version in first_writes | repeats:
            for file in _actions_of_kind(actions, "add"):
                version_by_file[unquote(file["path"])] = version
    return version_by_file


def logged_transactions(folder: str, application: str) -> Iterator[tuple[int, int]]:
    """Yield (table version, txnVersion) of a txnAppId's commits in a Delta log, newest first.

    A commit still names its transaction when the table's state has let it expire.
    """
    for table_version, actions in _commits_newest_first(folder):
        first_writes, _ = _transaction_versions(actions, application)
        for version in first_writes:
            yield table_version, version


def undone_by_restore(folder: str, application: str) -> set[int]:
    """Return the txnVersions of a txnAppId whose rows a RESTORE has removed from a table.

    RESTORE removes the rows but leaves the transaction, so Delta would skip writing them again.
    Writes that have been repeated since are left out. Only the commits since the txnAppId's last
    normal write are searched for a RESTORE.

    A RESTORE may name its target by a timestamp in the writer's zone. The target is therefore found
    by going back through the log until the same files are active.
    """
    undone: set[int] = set()
    repaired: set[int] = set()  # Written again after the RESTORE.
    # These are the files by which the restored table differs from the version that the loop has
    # reached. The set is empty again at the RESTORE's target.
    differing_files: set[str] = set()
    for _, actions in _commits_newest_first(folder):
        first_writes, repeats = _transaction_versions(actions, application)
        is_restore = commit_info(actions).get("operation") == "RESTORE"
        is_after_target = bool(differing_files)
        if is_restore or is_after_target:
            undone |= (first_writes | repeats) - repaired
            # A file that the commit has both added and removed stays as it was.
            for file in (*_actions_of_kind(actions, "add"), *_actions_of_kind(actions, "remove")):
                differing_files ^= {unquote(file["path"])}
        elif first_writes:
            break  # This is the last normal write.
        else:
            repaired |= repeats
    return undone


def _commits_newest_first(folder: str) -> Iterator[tuple[int, Actions]]:
    for file in reversed(list_files(join_path(folder, LOG))):
        if COMMIT_FILE.fullmatch(file.name):
            try:
                text = read_text(file.place)
            except FileNotFoundError:  # another writer is cleaning up the log
                return
            version = int(file.name.removesuffix(".json"))
            yield version, parse_commit(text)


def _transaction_versions(actions: Actions, application: str) -> tuple[set[int], set[int]]:
    """Return a commit's txnVersions under a txnAppId, and under the derived ones of repairs."""
    first_writes = set()
    repeats = set()
    for transaction in _actions_of_kind(actions, "txn"):
        if transaction["appId"] == application:
            first_writes.add(int(transaction["version"]))
        elif transaction["appId"].startswith(application + _REPEAT_MARKER):
            repeats.add(int(transaction["version"]))
    return first_writes, repeats


@dataclass(frozen=True, slots=True)
class Offsets:
    """The checkpoint of a Spark stream over a Delta table. Without `spark`, this process reads it.

    The last line of a batch's file in `offsets` says where it ends in the table's log. Its file in
    `commits` says that it is done.

    Source: the classes `OffsetSeqLog` and `CommitLog` of Spark, and `DeltaSourceOffset` of Delta.
    """

    folder: str
    spark: SparkSession | None = None

    def batches(self) -> list[int]:
        """Return the numbers of the micro-batches in a streaming checkpoint, in order."""
        return self._batch_numbers("offsets")

    def done(self) -> list[int]:
        """Return the numbers of the micro-batches that Spark has committed, in order."""
        return self._batch_numbers("commits")

    def has_begun(self, batch: int) -> bool:
        return self._has_file(f"offsets/{batch}")

    def is_done(self, batch: int) -> bool:
        return self._has_file(f"commits/{batch}")

    def is_last(self, batch: int) -> bool:
        """Return whether a micro-batch is committed and no later one has begun."""
        return self.is_done(batch) and not self.has_begun(batch + 1)

    def end(self, batch: int) -> dict[str, Any]:
        """Return the Delta source offset at which a micro-batch ends; empty if unknown."""
        file = join_path(self.folder, f"offsets/{batch}")
        try:
            text = (
                read_small_files(self.spark, file, "content")[0] if self.spark else read_text(file)
            )
            parsed = json.loads(text.splitlines()[-1])
        except (OSError, ValueError, IndexError):
            return {}
        return parsed if isinstance(parsed, dict) else {}

    def whole_end(self, batch: int) -> tuple[str, int] | None:
        """Return the source Delta table's ID, and its last version that a micro-batch read whole.

        The result is None if the batch ended inside a version, or the checkpoint does not say.
        """
        end = self.end(batch)
        # Delta's offset calls the table a reservoir. `index` is a position among a version's files.
        version = end.get("reservoirVersion")
        file_index = end.get("index")
        if not isinstance(version, int) or not isinstance(file_index, int):
            return None

        # A negative index stands before the version's first file. In the stream's starting
        # version, that means that nothing has been read yet.
        if file_index >= 0 or end.get("isStartingVersion"):
            return None
        return str(end.get("reservoirId")), version - 1

    def _has_file(self, name: str) -> bool:
        file = join_path(self.folder, name)
        if self.spark is None:
            return is_file(file)
        return bool(read_small_files(self.spark, file, "path"))

    def _batch_numbers(self, part: str) -> list[int]:
        folder = join_path(self.folder, part)
        if self.spark is None:
            names = [file.name for file in list_files(folder)]
        else:
            paths = read_small_files(self.spark, folder, "path")
            names = list(map(base_name, paths))
        # The folder also has checksums and temporary files.
        return sorted(int(name) for name in names if name.isdecimal())
