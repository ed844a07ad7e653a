"""A snapshot taken out of the lake, with all its rows."""

from datetime import datetime
from typing import Final

from pyspark.sql import functions as F

from clwl_spark.delta.lake import Lake
from clwl_spark.errors import LakeStateError
from clwl_spark.pipeline.ledger.changes import record
from clwl_spark.pipeline.ledger.one_runner import PATIENCE, exclusively
from clwl_spark.pipeline.ledger.staleness import dropped_reason, stale_causes
from clwl_spark.pipeline.snapshots.run_snapshots import snapshots_of
from clwl_spark.pipeline.snapshots.timeline import refuse_followed
from clwl_spark.pipeline.snapshots.write import DROPPED, first_used, withdraw
from clwl_spark.snapshots.catalog import require_snapshots, snapshot_catalog
from clwl_spark.snapshots.inspection import OF_SNAPSHOTS
from clwl_spark.tables import OUTCOMES, RUNS, SNAPSHOTS, TABLES, TOPIC_CONFLICTS, TOPIC_COSTS
from clwl_spark.tables import columns as c
from clwl_spark.tables.moments import moment_at
from clwl_spark.tables.runs import ChangeKind

DROPPED_FROM: Final = (TOPIC_COSTS.name, TOPIC_CONFLICTS.name, *OF_SNAPSHOTS)


def drop_snapshot(lake: Lake, snapshot_id: str) -> list[str]:
    """Delete a snapshot, and mark the outcomes that depend on it as stale. It can be retried.

    Its plans stay, because outcomes refer to them until they are restated.

    Args:
        lake: where it is.
        snapshot_id: the snapshot.

    Returns:
        The snapshots that were made of it; they keep their rows.

    Raises:
        MissingSnapshotError: there is no such snapshot.
        LakeStateError: a timeline follows it, or an unfinished run is using it.
        LakeBusyError: a routing run did not finish in time.
    """
    require_snapshots(lake, snapshot_id)
    refuse_followed(lake, snapshot_id)
    with exclusively(lake, PATIENCE):
        _refuse_unfinished(lake, snapshot_id)
        if (since := _stale_since(lake, snapshot_id)) is not None:
            record(lake, ChangeKind.STALE, since, dropped_reason(snapshot_id))
        existing = [TABLES[x] for x in DROPPED_FROM if lake.exists(x)]
        lake.create(existing)  # those of an earlier version get what they lack
        withdraw(lake, frozenset({snapshot_id}), DROPPED)
        for table in existing:
            lake.delete(table.name, c.SNAPSHOT_ID, snapshot_id)
    heads = lake.in_memory(SNAPSHOTS.name).to_pylist()
    return sorted(x[c.SNAPSHOT_ID] for x in heads if x[c.BASE] == snapshot_id)


def _stale_since(lake: Lake, snapshot_id: str) -> datetime | None:
    """Return the snapshot's start, unless no outcome can depend on it."""
    head = next(x for x in snapshot_catalog(lake).ordered if x.snapshot_id == snapshot_id)
    if head.valid_from is None or not lake.count(RUNS.name):
        return None
    start = moment_at(head.valid_from)
    if not head.is_valid:
        # Once its row is gone, nothing else shows that the restatement is still due.
        return start if any(x.since == start for x in stale_causes(lake)) else None
    if first_used(lake, frozenset({snapshot_id})):
        return start
    if snapshot_id not in lake.steps():
        return None
    # Messages under a snapshot of a timeline may have the plan of an earlier one.
    outcomes = lake.read_or_empty(OUTCOMES.name, c.SNAPSHOT_ID, [snapshot_id])
    return None if outcomes.isEmpty() else start


def _refuse_unfinished(lake: Lake, snapshot_id: str) -> None:
    runs = lake.read_or_empty(RUNS.name).where(F.col("finished_at").isNull()).collect()
    if any(snapshot_id in snapshots_of(lake, x.asDict()) for x in runs):
        raise LakeStateError(
            f"an unfinished routing run in {lake.root} is using snapshot '{snapshot_id}'; "
            "nothing was deleted. Run `clwl route` to finish it first."
        )
