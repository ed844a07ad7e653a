"""Compact and vacuum a lake's tables, and delete old checkpoints, while others use the lake.

A stream that follows a table must still find every commit and file that it has not read.

Routing names its Spark checkpoints after the lake's `router_id` in `runs`. A *rescan* is a stream
that reads all of `messages` to find the unrouted rows by key.
"""

import re
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import asdict, dataclass
from datetime import UTC, datetime, timedelta
from pathlib import Path
from typing import Any, Final, cast

from clwl_spark.errors import MissingLakeError, UsageError
from clwl_spark.lakehouse.route.run import WRITTEN
from clwl_spark.lakehouse.runs.progress import mark_before
from clwl_spark.lakehouse.runs.runs import is_running, newest_run, run_after, verified_mark
from clwl_spark.lakehouse.store.delta_log import Offsets
from clwl_spark.lakehouse.store.history import has_changes_after, may_add_rows_after
from clwl_spark.lakehouse.store.lake import Lake
from clwl_spark.lakehouse.store.maintenance import Permission, TableUpkeep
from clwl_spark.lakehouse.store.table_maintenance import maintain_table
from clwl_spark.logs import OnProgress
from clwl_spark.settings import parse_duration
from clwl_spark.spark.filesystem.files import list_folders
from clwl_spark.spark.filesystem.locations import base_name, is_uri
from clwl_spark.tables import DELTA_TABLES, LEDGER, MESSAGES, RUNS

BEFORE_ALL: Final = -1


@dataclass(frozen=True, slots=True)
class Follower:
    """A stream over a table, named after its checkpoint's folder.

    Attributes:
        version: the last one that it has read completely; None = unknown.
        reads_from: the first commit that it reads when it restarts. Spark lists the files of the
            last batch again before it looks for new commits.
    """

    name: str
    table_id: str
    version: int | None
    reads_from: int = 0


def followers(lake: Lake) -> list[Follower]:
    """Return how far each Spark stream in the lake's checkpoint folder has read its table."""
    # The checkpoints are read as files, so no stream is found if only Spark can see them.
    if not (lake.backend.shows_files and lake.backend.can_list(lake.checkpoint_root)):
        return []
    streams = map(_read_follower, list_folders(lake.checkpoint_root))
    return [stream for stream in streams if stream is not None]


def _read_follower(checkpoint: str) -> Follower | None:
    """Read from a Spark checkpoint how far it has read its Delta table; None if it has not."""
    offsets = Offsets(checkpoint)
    batches = offsets.batches()
    # "Reservoir" is Delta's name for the table in a stream's offsets.
    table_id = offsets.end(batches[-1]).get("reservoirId") if batches else None
    if not isinstance(table_id, str):
        return None
    committed = [batch for batch in batches if offsets.is_done(batch)]
    if not committed:
        return Follower(base_name(checkpoint), table_id, BEFORE_ALL)

    last_batch = committed[-1]
    # A batch that ended within a version has no whole end, so its position is unknown.
    _, version = offsets.whole_end(last_batch) or (table_id, None)
    # A restart reads the last batch again, which begins where the one before it ended.
    previous_end = offsets.end(max(last_batch - 1, 0))
    reads_from = previous_end.get("reservoirVersion", 0)
    return Follower(base_name(checkpoint), table_id, version, reads_from)


_OF_ROUTER: Final = re.compile(
    r"(?:buckets|route|transform|stateless|plan|asked|missing|duplicates)-(?P<router_id>.+?)"
    r"(?:-from-\d+(?P<by_key>-by-key-.+)?)?"
)
_OF_WHAT_IF: Final = re.compile(r"what-if-[0-9a-f]{32}")


def old_checkpoints(lake: Lake, keep: timedelta) -> list[Path]:
    """Return the Spark checkpoint folders that no run will use again, and are older than `keep`.

    They were left by a router that `runs` no longer has, by an earlier rescan, or by a killed
    what-if analysis.
    """
    # A folder that the setting `checkpoints` names may be shared with other lakes, whose
    # checkpoints would look unused.
    if not lake.backend.shows_files or lake.checkpoints or is_uri(lake.checkpoint_root):
        return []
    router_ids = _router_ids(lake)
    in_use = set()
    if row := newest_run(lake):
        run = run_after(row)
        in_use = {run.checkpoint, f"plan-{run.planning_checkpoint}"}
    return [
        folder
        for folder in map(Path, list_folders(lake.checkpoint_root))
        if folder.name not in in_use
        and _is_orphan(folder.name, router_ids)
        and _is_old(folder, keep)
    ]


def _router_ids(lake: Lake) -> set[str]:
    return set(lake.in_memory(RUNS.name)["router_id"].to_pylist())


def idle_plan_streams(lake: Lake, streams: Iterable[Follower], keep: timedelta) -> Iterator[Path]:
    """Yield the checkpoint folders of planning streams that are no longer used.

    A planning stream finds the distinct puts of new messages. It is idle if it lags behind
    `messages` and its folder is unchanged for `keep`. Call this only if all messages are routed.
    The stream starts again if it is needed later.
    """
    names = {f"plan-{router_id}" for router_id in _router_ids(lake)}
    for stream in streams:
        folder = Path(lake.checkpoint_root, stream.name)
        if stream.name not in names or not _is_old(folder, keep):
            continue
        # None means that the log has lost commits, which may have been changes.
        if (
            stream.version is None
            or has_changes_after(lake, MESSAGES.name, stream.version) is not False
        ):
            yield folder


def _is_orphan(name: str, routers: set[str]) -> bool:
    """Return whether a checkpoint's name shows that it is a leftover which may be deleted.

    That is so if its router ID is not among `routers`, or if it belongs to a one-off rescan of
    `messages` or to a what-if analysis.
    """
    parts = _OF_ROUTER.fullmatch(name)
    if parts is None:
        return _OF_WHAT_IF.fullmatch(name) is not None
    return parts["router_id"] not in routers or bool(parts["by_key"])


def _is_old(folder: Path, keep: timedelta) -> bool:
    """Return whether a folder is unchanged for `keep`. A file that vanishes counts as a change."""
    try:
        newest = max(path.stat().st_mtime for path in (folder, *folder.rglob("*")))
    except FileNotFoundError:
        return False
    return datetime.fromtimestamp(newest, UTC) <= datetime.now(UTC) - keep


ROUTER_PREFIXES: Final = ("buckets-", "route-", "transform-", "stateless-", "plan-")
"""The checkpoints of routing's own streams, whose progress is in `runs`."""
_WRITTEN: Final = frozenset(table.name for table in (*WRITTEN, LEDGER))
_RUN_IS_UNFINISHED: Final = "a routing run is in progress or was killed (RUNNING in table runs)"
_ROUTE_FIRST: Final = "run clwl route, then retry"


def table_permission(lake: Lake, table: str) -> Permission:
    """Return which of compaction, VACUUM and a log checkpoint a Delta table may have now.

    That depends on whether routing is running, and on the Spark streams that read it. A commit and
    its files must stay until every stream has read them. A table with streams is therefore
    compacted and vacuumed only when all its rows are read, and its log is kept from the position of
    the slowest stream.
    """
    if is_running(lake):
        # The run's own tables are left alone, and `messages`, which it reads, keeps its files.
        if table in _WRITTEN:
            why = f"skipped: {_RUN_IS_UNFINISHED}; {_ROUTE_FIRST}"
            return Permission(compact=False, vacuum=False, checkpoint=False, why=why)
        why = f"no file was deleted: {_RUN_IS_UNFINISHED}; {_ROUTE_FIRST}"
        return Permission(compact=table != MESSAGES.name, vacuum=False, why=why)
    return _permission_of_readers(lake, table)


def _permission_of_readers(lake: Lake, table: str) -> Permission:
    streams = followers(lake)
    # A stream knows its source by Delta's table ID.
    identity = lake.backend.identity(table) if streams else None
    streams = [stream for stream in streams if identity and stream.table_id == identity[0]]
    # Routing's own progress is taken from `runs`, which also covers the embedded engine.
    versions = [stream.version for stream in streams if not stream.name.startswith(ROUTER_PREFIXES)]
    if table == MESSAGES.name:
        versions.append(_routed_until(lake))
    if not versions:
        return Permission()
    if None in versions:
        return _only_checkpoint(
            "clwl cannot determine how much of the table `clwl route` has processed"
        )
    slowest = min(cast("list[int]", versions))
    has_unread_rows = may_add_rows_after(lake, table, slowest)
    if has_unread_rows is None:
        return _only_checkpoint(
            "its Delta log has lost commits that `clwl route` has not processed yet"
        )
    if not has_unread_rows:
        return Permission(log_from=min([slowest + 1, *(stream.reads_from for stream in streams)]))
    if table == MESSAGES.name:
        return _only_checkpoint("it has messages that are not routed yet")
    return _only_checkpoint("it has rows that are not processed yet")


def _routed_until(lake: Lake) -> int | None:
    """Return the Delta version of `messages` up to which all messages are routed.

    It is BEFORE_ALL if none are, and None if it cannot be determined. If only a rescan can tell, it
    is the mark's version `run_record.UNKNOWN`, which is lower still.
    """
    last = newest_run(lake)
    if last is None:
        return BEFORE_ALL
    taken = verified_mark(lake, mark_before(lake, run_after(last)), last["finished_at"])
    return None if taken is None else taken.version


def _only_checkpoint(reason: str) -> Permission:
    """Return the decision that a Delta table may be checkpointed, but not compacted or vacuumed."""
    why = f"its files were left unchanged: {reason}; {_ROUTE_FIRST}"
    return Permission(compact=False, vacuum=False, why=why)


_MIN_KEEP: Final = timedelta(hours=1)


@dataclass(frozen=True, slots=True)
class Upkeep:
    """What maintenance did to a lake, or would do, including the checkpoint folders it deleted."""

    tables: tuple[TableUpkeep, ...]
    checkpoints: tuple[str, ...]
    checkpoint_bytes: int

    @property
    def bytes_freed(self) -> int:
        """The bytes of table files and checkpoints that maintenance freed, where known."""
        return self.checkpoint_bytes + sum(table.bytes_freed or 0 for table in self.tables)

    def total(self, name: str) -> int:
        """Sum one maintenance count, such as `files_deleted`, over all tables."""
        return sum(getattr(table, name) or 0 for table in self.tables)

    def to_json(self) -> dict[str, Any]:
        summed = ("files_before", "files_after", "files_deleted", "orphans", "log_files_deleted")
        totals = {name: self.total(name) for name in summed}
        return {
            "tables": [asdict(table) for table in self.tables],
            "checkpoints": list(self.checkpoints),
            "totals": {**totals, "bytes_freed": self.bytes_freed},
        }


def parse_keep(text: str) -> timedelta:
    """Parse `--keep`, which must be a duration of at least an hour."""
    try:
        keep = parse_duration(text)
    except UsageError as error:
        raise UsageError(f"--keep {error}") from error
    if keep < _MIN_KEEP:
        raise UsageError(
            f"--keep {text} is less than an hour, and active readers or writers may still "
            "need files that old. Use 1h or more, for example --keep 7d"
        )
    return keep


def maintain(lake: Lake, keep: timedelta, *, dry_run: bool, on_progress: OnProgress) -> Upkeep:
    """Compact every table of a lake, and delete what nobody needs any more.

    Rows do not change, and the versions within `keep` stay readable. Before each table it checks
    whether a routing run has started (`table_permission`).

    Raises:
        MissingLakeError: there is no table at all.
        InputError: a table is damaged.
    """
    tables = [table.name for table in DELTA_TABLES if lake.backend.has_table(table.name)]
    if not tables:
        raise MissingLakeError(MESSAGES.name, f"lake {lake.root}")
    if not (dry_run or is_running(lake)):
        lake.commit_ledger(rewrites=True)

    reports = []
    with lake.deferring_commits():
        for done, name in enumerate(tables):
            on_progress("tables", done, len(tables))
            reports.append(
                maintain_table(lake, name, table_permission(lake, name), keep, dry_run=dry_run)
            )
    on_progress("tables", len(tables), len(tables))
    folders = [] if is_running(lake) else _deletable_checkpoints(lake, reports, keep)
    freed = sum(
        path.stat().st_size for folder in folders for path in folder.rglob("*") if path.is_file()
    )
    if not dry_run:
        for folder in folders:
            lake.remove_folder(str(folder))
    return Upkeep(tuple(reports), tuple(folder.name for folder in folders), freed)


def _deletable_checkpoints(
    lake: Lake, reports: Sequence[TableUpkeep], keep: timedelta
) -> list[Path]:
    """Return the Spark checkpoint folders that are no longer needed and older than `keep`.

    Those of idle planning streams are included only if all messages are routed, which the `reports`
    of the tables' maintenance show.
    """
    folders = set(old_checkpoints(lake, keep))
    # `messages` is maintained without a note only if all of its rows are routed.
    fully_maintained = {report.table for report in reports if not report.note}
    if lake.backend.shows_files and MESSAGES.name in fully_maintained:
        folders.update(idle_plan_streams(lake, followers(lake), keep))
    return sorted(folders)
