"""A snapshot taken out of the lake, with all its rows."""

from typing import Final

from pyspark.sql import functions as F

from clwl_spark.delta.lake import Lake
from clwl_spark.errors import LakeStateError
from clwl_spark.pipeline.snapshots.run_snapshots import snapshots_of
from clwl_spark.pipeline.snapshots.timeline import refuse_followed
from clwl_spark.pipeline.snapshots.write import DROPPED, first_used, withdraw
from clwl_spark.snapshots.catalog import require_snapshots
from clwl_spark.snapshots.inspection import OF_SNAPSHOTS
from clwl_spark.tables import OUTCOMES, RUNS, SNAPSHOTS, TABLES, TOPIC_CONFLICTS, TOPIC_COSTS
from clwl_spark.tables import columns as c

DROPPED_FROM: Final = (TOPIC_COSTS.name, TOPIC_CONFLICTS.name, *OF_SNAPSHOTS)


def drop_snapshot(lake: Lake, snapshot_id: str) -> list[str]:
    """Delete a snapshot that routing has not used; interrupted, it can be done again.

    Args:
        lake: where it is.
        snapshot_id: the snapshot.

    Returns:
        The snapshots that were made of it; they keep their rows.

    Raises:
        MissingSnapshotError: there is no such snapshot.
        LakeStateError: routing has used it, or a run that is not done holds it.
    """
    require_snapshots(lake, snapshot_id)
    refuse_followed(lake, snapshot_id)
    _refuse_needed(lake, snapshot_id)
    existing = [TABLES[x] for x in DROPPED_FROM if lake.exists(x)]
    lake.create(existing)  # those of an earlier version get what they lack
    withdraw(lake, frozenset({snapshot_id}), DROPPED)
    for table in existing:
        lake.delete(table.name, c.SNAPSHOT_ID, snapshot_id)
    heads = lake.in_memory(SNAPSHOTS.name).to_pylist()
    return sorted(x[c.SNAPSHOT_ID] for x in heads if x[c.BASE] == snapshot_id)


def _refuse_needed(lake: Lake, snapshot_id: str) -> None:
    """Refuse to drop what outcomes were derived from, or will be."""
    it = F.lit(snapshot_id)
    # Messages under a snapshot of a timeline may have the plan of an earlier one.
    is_step = snapshot_id in lake.steps()
    outcomes = lake.read_or_empty(OUTCOMES.name).where((F.col(c.SNAPSHOT_ID) == it) & is_step)
    if first_used(lake, frozenset({snapshot_id})) or not outcomes.isEmpty():
        raise LakeStateError(
            f"cannot drop snapshot '{snapshot_id}' in {lake.root}: messages were routed with it, "
            "and it is needed to explain their destinations; nothing was deleted. To stop "
            "using it for new messages, ingest a newer snapshot"
        )
    runs = lake.read_or_empty(RUNS.name).where(F.col("finished_at").isNull()).collect()
    if any(snapshot_id in snapshots_of(lake, x.asDict()) for x in runs):
        raise LakeStateError(
            f"an unfinished routing run in {lake.root} is using snapshot '{snapshot_id}'; "
            "nothing was deleted. Run `clwl route` to finish it first."
        )
