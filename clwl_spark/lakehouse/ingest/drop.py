"""Drop a snapshot, and mark the results that it gave as out of date.

A patch is *automatic* if clwl derived it from loaded events, and not at the user's request.
"""

from datetime import datetime
from typing import Final

from clwl_spark.errors import LakeStateError
from clwl_spark.lakehouse.events.timelines import remove_patches
from clwl_spark.lakehouse.runs.staleness import dropped_reason, record_change, stale_causes
from clwl_spark.lakehouse.store.lake import Lake
from clwl_spark.lakehouse.stored_snapshots.listing import (
    automatic_patches,
    derived_snapshots,
    run_snapshots,
)
from clwl_spark.lakehouse.stored_snapshots.repeats import find_repeat, write_repeats
from clwl_spark.lakehouse.stored_snapshots.restoring import restore_repeats_of
from clwl_spark.lakehouse.stored_snapshots.write import (
    DROPPED,
    first_used,
    require_no_later_patches,
    withdraw,
)
from clwl_spark.snapshots.catalog import require_snapshots, snapshot_catalog
from clwl_spark.snapshots.comparison import SNAPSHOT_TABLES
from clwl_spark.tables import (
    EVENT_MARKS,
    OUTCOMES,
    RUNS,
    TABLES,
    TIMELINE_GAPS,
    TOPIC_CONFLICTS,
    TOPIC_COSTS,
)
from clwl_spark.tables import columns as c
from clwl_spark.tables.runs import ChangeKind
from clwl_spark.tables.timestamps import from_epoch_micros

DROPPED_FROM: Final = (
    TOPIC_COSTS.name,
    TOPIC_CONFLICTS.name,
    EVENT_MARKS.name,
    TIMELINE_GAPS.name,
    *SNAPSHOT_TABLES,
)


def drop_snapshot(lake: Lake, snapshot_id: str) -> list[str]:
    """Delete a topology snapshot, and return the names of the snapshots derived from it.

    Those keep their rows. The results of messages routed with it are marked as out of date. Its
    stored routes stay, because those results refer to them until `clwl restate` replaces them. An
    interrupted drop can be retried. Its first repeat becomes a snapshot. Given a repeat's name,
    only that capture is forgotten.

    Raises:
        LakeStateError: a timeline follows it, or an unfinished run is using it.
    """
    if repeat := find_repeat(lake, snapshot_id):
        write_repeats(lake, (), removed=[repeat])
        return []
    require_snapshots(lake, snapshot_id)
    # Patches that clwl has derived from it are dropped with it. Any others prevent the drop.
    patches = [patch for patch, base in automatic_patches(lake).items() if base == snapshot_id]
    if not patches:
        require_no_later_patches(lake, snapshot_id)

    runs = lake.in_memory(RUNS.name).to_pylist()
    if any(snapshot_id in run_snapshots(lake, run) for run in runs if not run["finished_at"]):
        raise LakeStateError(
            f"an unfinished routing run in {lake.root} is using snapshot '{snapshot_id}'; "
            "nothing was deleted. Run `clwl route` to finish it first."
        )
    restore_repeats_of(lake, snapshot_id)
    remove_patches(lake, patches)
    stale_since = _stale_since(lake, snapshot_id)
    if stale_since is not None:
        record_change(lake, ChangeKind.STALE, stale_since, dropped_reason(snapshot_id))

    tables = [TABLES[name] for name in DROPPED_FROM if lake.exists(name)]
    lake.create(tables)  # Another program may have created them without optional columns.
    # Quarantine it and mark it as DROPPED first, so that nothing uses what a killed drop
    # leaves.
    withdraw(lake, frozenset({snapshot_id}), DROPPED)
    for table in tables:
        lake.delete(table.name, c.SNAPSHOT_ID, snapshot_id)
    return list(derived_snapshots(lake, snapshot_id))


def _stale_since(lake: Lake, snapshot_id: str) -> datetime | None:
    """Return from which put time results become stale if a snapshot is dropped; None if none do."""
    head = snapshot_catalog(lake).head(snapshot_id)
    if head.valid_from is None or not lake.count(RUNS.name):
        return None
    start = from_epoch_micros(head.valid_from)
    if head.is_valid:
        # Messages under a snapshot of a timeline may have the plan of an earlier one.
        was_used = first_used(lake, frozenset({snapshot_id})) or (
            snapshot_id in lake.patches()
            and not lake.read_or_empty(OUTCOMES.name, c.SNAPSHOT_ID, [snapshot_id]).isEmpty()
        )
    else:
        # Routing skips an invalid snapshot, but may have used it while it was valid. Its row in
        # `snapshots` then shows that a restatement is due. The drop deletes that row, so the cause
        # has to be logged.
        was_used = any(cause.since == start for cause in stale_causes(lake))
    return start if was_used else None
