"""What maintenance may do to a table, so that whoever follows it finds what is still to come."""

from collections.abc import Sequence
from typing import Any, Final

from clwl_spark.delta.history import brings_rows
from clwl_spark.delta.lake import Lake
from clwl_spark.delta.upkeep import Permission
from clwl_spark.delta.versions import versions_of
from clwl_spark.errors import MissingLakeError
from clwl_spark.pipeline.ledger.runs import RUNNING, after, still_taken
from clwl_spark.pipeline.ledger.source_offsets import taken_before
from clwl_spark.pipeline.maintenance.followers import BEFORE_ALL, Follower
from clwl_spark.pipeline.run import WRITTEN
from clwl_spark.tables import MESSAGES, RUNS
from clwl_spark.tables import columns as c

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
