"""Compact and vacuum a lake's tables while others read, append or route."""

import re
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import asdict, dataclass
from datetime import UTC, datetime, timedelta
from pathlib import Path
from typing import Any, Final

from clwl_spark.errors import MissingLakeError, UsageError
from clwl_spark.filesystem.files import folders_in
from clwl_spark.filesystem.locations import is_uri, name_of
from clwl_spark.logs import OnProgress
from clwl_spark.pipeline.hops.migration import later_hops
from clwl_spark.pipeline.ledger.progress import taken_before
from clwl_spark.pipeline.ledger.runs import RUNNING, after, newest_run, still_taken
from clwl_spark.pipeline.run import WRITTEN
from clwl_spark.settings import duration
from clwl_spark.store.delta_log import Offsets
from clwl_spark.store.history import brings_rows, changes_after, versions_of
from clwl_spark.store.lake import Lake
from clwl_spark.store.maintenance import Permission, TableUpkeep
from clwl_spark.store.table_maintenance import maintain_table
from clwl_spark.tables import MESSAGES, RUNS, TABLES
from clwl_spark.tables import columns as c

# MERGED followers:
# How far the streams that follow a lake's tables have come, told from their checkpoints.


BEFORE_ALL: Final = -1


@dataclass(frozen=True, slots=True)
class Follower:
    """A stream over a table.

    Attributes:
        name: of its checkpoint's folder.
        table_id: Delta's, of the table.
        version: of the table, up to which it has taken all; None = that cannot be told.
        reads_from: version of the first commit that it reads when it starts again: Spark lists
            what the last batch took once more before it looks for new commits.
    """

    name: str
    table_id: str
    version: int | None
    reads_from: int = 0


def followers(lake: Lake) -> list[Follower]:
    """The streams whose checkpoints are where the lake's own are, if this process reads there."""
    root = lake.checkpoint_root if lake.backend.shows_files else ""
    if not root or not lake.backend.can_list(root):
        return []
    streams = map(_follower, folders_in(root))
    return [x for x in streams if x is not None]


def _follower(checkpoint: str) -> Follower | None:
    """The stream of a checkpoint; None where it is none over a Delta table, or has not begun."""
    offsets = Offsets(checkpoint)
    batches = offsets.batches()
    table_id = offsets.end(batches[-1]).get("reservoirId") if batches else None
    if not isinstance(table_id, str):
        return None
    done = [x for x in batches if offsets.is_done(x)]
    if not done:
        return Follower(name_of(checkpoint), table_id, BEFORE_ALL)
    end = offsets.whole_end(done[-1])
    before = offsets.end(max(done[-1] - 1, 0))
    version = None if end is None else end[1]
    return Follower(name_of(checkpoint), table_id, version, before.get("reservoirVersion", 0))


# MERGED checkpoints:
# Checkpoints of routing that no run will use any more.


_OF_ROUTER: Final = re.compile(
    r"(?:buckets|route|transform|plan|asked|missing)-(.+?)(?:-from-\d+(-by-key-.+)?)?"
)
_OF_WHAT_IF: Final = re.compile(r"what-if-[0-9a-f]{32}")


def old_checkpoints(lakes: Sequence[Lake], keep: timedelta) -> list[Path]:
    """Folders beside the checkpoint that nothing has been written to for `keep`.

    Those of a router that no row of `runs` names, those that a batch by key began and the newest
    run has not used, and what a killed what-if has left. They are looked for within the lake alone:
    a folder that the setting `checkpoints` names may be shared.

    Args:
        lakes: the lake, and those of its hops.
        keep: how long they stay.
    """
    lake = lakes[0]
    if not lake.backend.shows_files or lake.checkpoints:
        return []
    routers = {x for here in lakes for x in _routers(here)}
    used = {x for here in lakes for x in _in_use(here)}
    unused = (x for x in _folders(lake) if x.name not in used and _is_nobodys(x.name, routers))
    return sorted(x for x in unused if _is_old(x, keep))


def idle_plan_streams(lake: Lake, streams: Iterable[Follower], keep: timedelta) -> Iterator[Path]:
    """Checkpoints of the stream that plans, which was not needed for `keep` and is behind.

    All that it has not seen is routed. Where it is needed again, it begins anew.

    Args:
        lake: all of whose messages are routed.
        streams: that follow its tables.
        keep: how long they stay.
    """
    names = {f"plan-{x}" for x in _routers(lake)}
    for stream in streams:
        folder = Path(lake.checkpoint_root, stream.name)
        if stream.name in names and _is_old(folder, keep) and _is_behind(lake, stream):
            yield folder


def _is_behind(lake: Lake, stream: Follower) -> bool:
    if stream.version is None:
        return True
    return changes_after(lake, MESSAGES.name, stream.version) is not False


def _routers(lake: Lake) -> set[str]:
    """The routers that rows of `runs` name."""
    rows = lake.read_or_empty(RUNS.name).select("router_id").distinct().collect()
    return {row[0] for row in rows if row[0] is not None}


def _in_use(lake: Lake) -> set[str]:
    """The checkpoints that the next run goes on with."""
    row = newest_run(lake) if lake.exists(RUNS.name) else None
    if row is None:
        return set()
    run = after(row)
    return {run.checkpoint, f"plan-{run.planning_checkpoint}"}


def _folders(lake: Lake) -> list[Path]:
    root = Path(lake.checkpoint_root)
    if is_uri(lake.checkpoint_root) or not root.is_dir():
        return []
    return [x for x in root.iterdir() if x.is_dir()]


def _is_nobodys(name: str, routers: set[str]) -> bool:
    router = _OF_ROUTER.fullmatch(name)
    if router is None:
        return _OF_WHAT_IF.fullmatch(name) is not None
    return router[1] not in routers or bool(router[2])


def _is_old(folder: Path, keep: timedelta) -> bool:
    """Whether nothing in a folder has changed for so long, nor changes now."""
    try:
        newest = max(x.stat().st_mtime for x in (folder, *folder.rglob("*")))
    except FileNotFoundError:
        return False
    return datetime.fromtimestamp(newest, UTC) <= datetime.now(UTC) - keep


# MERGED permissions:
# What maintenance may do to a table, so that whoever follows it finds what is still to come.


ROUTERS_OWN: Final = ("buckets-", "route-", "transform-", "plan-")
"""Checkpoints of routing's own streams; `routed_until` says how far it has come."""
OF_HOPS: Final = "hops-"
"""Checkpoints with which earlier releases followed outcomes. Nothing reads them any more."""
_WRITTEN: Final = frozenset(x.name for x in WRITTEN)
_RUNS: Final = "a routing run is in progress or was killed (RUNNING in table runs)"
_AFTERWARDS: Final = "run clwl route, then retry"


def is_running(lake: Lake) -> bool:
    """Whether a run of routing is in hand, or was killed and will be gone on with."""
    return any(row[c.STATUS] == RUNNING for row in _newest_runs(lake))


def permission(lake: Lake, table: str, streams: Sequence[Follower], *, running: bool) -> Permission:
    """What may be done to a table.

    A file that a commit brought must stay until everybody who follows the commits has read it, and
    so must the commits. So a table that is followed is compacted and vacuumed only when all of its
    rows are taken; its log is kept from where its last follower stands.

    Args:
        lake: of the table.
        table: its name.
        streams: that follow tables of the lake.
        running: whether `is_running`.
    """
    if running:
        return _beside_a_run(table)
    own = [x for x in _streams_of(lake, table, streams) if not x.name.startswith(OF_HOPS)]
    taken = _taken(lake, table, own)
    if not taken:
        return Permission()
    return _of_followed(lake, table, taken, [x.reads_from for x in own])


def _beside_a_run(table: str) -> Permission:
    """A run's tables are left alone, so that no commit of it is contradicted; no file goes."""
    if table in _WRITTEN:
        why = f"skipped: {_RUNS}; {_AFTERWARDS}"
        return Permission(compact=False, vacuum=False, checkpoint=False, why=why)
    why = f"no file was deleted: {_RUNS}; {_AFTERWARDS}"
    return Permission(compact=table != MESSAGES.name, vacuum=False, why=why)


def _of_followed(
    lake: Lake, table: str, taken: Sequence[int | None], reads_from: Sequence[int]
) -> Permission:
    """What may be done to a table that is taken up to these versions, and read from these."""
    known = [x for x in taken if x is not None]
    if len(known) < len(taken):
        return _only_checkpoint(
            "clwl cannot determine how much of the table `clwl route` has processed"
        )
    changed = brings_rows(lake, table, min(known))
    if changed is None:
        return _only_checkpoint(
            "its Delta log has lost commits that `clwl route` has not processed yet"
        )
    if changed:
        rows = (
            "messages that are not routed"
            if table == MESSAGES.name
            else "rows that are not processed"
        )
        return _only_checkpoint(f"it has {rows} yet")
    return Permission(log_from=min([min(known) + 1, *reads_from]))


def routed_until(lake: Lake) -> int | None:
    """The version of `messages` up to which all are routed.

    Returns:
        BEFORE_ALL where nothing ever was; UNKNOWN where only keys tell; None where that cannot be
        told.
    """
    rows = _newest_runs(lake)
    if not rows:
        return BEFORE_ALL
    taken = taken_before(lake, after(rows[0]))
    taken = still_taken(lake, taken, rows[0].get("finished_at"))
    return None if taken is None else taken.version


def _newest_runs(lake: Lake) -> list[dict[str, Any]]:
    """The rows of the newest batch; none where nothing was routed."""
    try:
        return lake.greatest(RUNS.name, "batch_id")
    except MissingLakeError:
        return []


def _only_checkpoint(reason: str) -> Permission:
    why = f"its files were left unchanged: {reason}; {_AFTERWARDS}"
    return Permission(compact=False, vacuum=False, why=why)


def _streams_of(lake: Lake, table: str, streams: Sequence[Follower]) -> list[Follower]:
    """Those of the streams that follow this table."""
    versions = versions_of(lake, [table])
    table_id = versions[0][0] if versions and versions[0] else None
    return [x for x in streams if x.table_id == table_id]


def _taken(lake: Lake, table: str, streams: Sequence[Follower]) -> list[int | None]:
    """How far each one who follows a table has taken it; nothing where nobody does."""
    taken = [x.version for x in streams if not x.name.startswith(ROUTERS_OWN)]
    if table == MESSAGES.name:
        taken.append(routed_until(lake))
    return taken


# MERGED by_spark:
# A table that only Spark can maintain: in a catalog, elsewhere, or with features of its own.


# MERGED upkeep:
# All tables of a lake maintained, beside whoever reads, appends or routes.


_LEAST: Final = timedelta(hours=1)


@dataclass(frozen=True, slots=True)
class Upkeep:
    """What was done to a lake, or would be.

    Attributes:
        tables: what was done to each.
        checkpoints: names of the folders of old checkpoints that were deleted.
        checkpoint_bytes: that those had.
    """

    tables: tuple[TableUpkeep, ...]
    checkpoints: tuple[str, ...]
    checkpoint_bytes: int

    @property
    def bytes_freed(self) -> int:
        """Bytes that were freed, as far as they are known."""
        return self.checkpoint_bytes + sum(x.bytes_freed or 0 for x in self.tables)

    def total(self, name: str) -> int:
        """The sum of a figure over the tables, as far as it is known."""
        return sum(getattr(x, name) or 0 for x in self.tables)

    def to_json(self) -> dict[str, Any]:
        """The document of `clwl maintain --json`, but for its words."""
        summed = ("files_before", "files_after", "files_deleted", "orphans", "log_files_deleted")
        return {
            "tables": [asdict(x) for x in self.tables],
            "checkpoints": list(self.checkpoints),
            "totals": {**{x: self.total(x) for x in summed}, "bytes_freed": self.bytes_freed},
        }


def read_keep(text: str) -> timedelta:
    """How long files stay that no table needs.

    Raises:
        UsageError: it is no duration, or less than an hour.
    """
    try:
        keep = duration(text)
    except UsageError as error:
        raise UsageError(f"--keep {error}") from error
    if keep < _LEAST:
        raise UsageError(
            f"--keep {text} is less than an hour, and active readers or writers may still "
            "need files that old. Use 1h or more, for example --keep 7d"
        )
    return keep


def maintain(lake: Lake, keep: timedelta, *, dry_run: bool, on_progress: OnProgress) -> Upkeep:
    """Compact every table of a lake, and delete what nobody needs any more.

    What follows a table finds all that is still to come, and a run of routing that is in hand is
    left alone (`permissions`): before each table it is asked whether there is one. Rows stay what
    they are, and so do the versions of the last `keep`.

    Args:
        lake: whose tables they are; those of its hops are among them.
        keep: how long files stay that the newest version does not have, at least.
        dry_run: change nothing, and say what would be done.
        on_progress: told (stage, done, total).

    Raises:
        MissingLakeError: there is no table at all.
        InputError: a table is damaged.
    """
    lakes = [lake, *later_hops(lake)]
    tables = [(here, name) for here in lakes for name in _tables_of(here, lake)]
    if not tables:
        raise MissingLakeError(MESSAGES.name, f"lake {lake.root}")
    reports: list[TableUpkeep] = []
    running = is_running(lake)
    for done, (here, name) in enumerate(tables):
        on_progress("tables", done, len(tables))
        if not dry_run:
            running = is_running(lake)
        allowed = permission(here, name, followers(here), running=running)
        reports.append(maintain_table(here, name, allowed, keep, dry_run=dry_run))
    on_progress("tables", len(tables), len(tables))
    folders = [] if is_running(lake) else _checkpoints(lakes, reports, keep)
    freed = sum(x.stat().st_size for y in folders for x in y.rglob("*") if x.is_file())
    if not dry_run:
        for folder in folders:
            lake.remove_folder(str(folder))
    return Upkeep(tuple(reports), tuple(x.name for x in folders), freed)


def _tables_of(here: Lake, lake: Lake) -> list[str]:
    """The tables that a lake, or a hop, has of its own."""
    own = (x for x in TABLES if here is lake or here.path(x) != lake.path(x))
    return [x for x in own if here.backend.has_table(x)]


def _checkpoints(
    lakes: Sequence[Lake], reports: Sequence[TableUpkeep], keep: timedelta
) -> list[Path]:
    """Folders of checkpoints that may go."""
    routed = {x.table for x in reports if not x.note}
    here = [
        x for x in lakes if x.backend.shows_files and Path(x.path(MESSAGES.name)).name in routed
    ]
    idle = (y for x in here for y in idle_plan_streams(x, followers(x), keep))
    return sorted({*old_checkpoints(lakes, keep), *idle})
