"""List a lake's snapshots, after dropping one if requested."""

from collections.abc import Sequence
from dataclasses import dataclass
from typing import Any

from clwl_spark.pipeline.ledger.staleness import StaleCause, stale_causes
from clwl_spark.pipeline.maintenance.deletion import DROPPED_FROM, drop_snapshot
from clwl_spark.pipeline.snapshots.listing import SnapshotEntry, list_snapshots
from clwl_spark.services.context import Context, TableAccess
from clwl_spark.snapshots.comparison import WRITABLE
from clwl_spark.tables import DATA_CHANGES, SNAPSHOTS


@dataclass(frozen=True, slots=True)
class SnapshotList:
    """A lake's snapshots.

    Attributes:
        snapshots: in the order in which they take effect.
        based_on_dropped: the snapshots based on the dropped one. They keep their rows.
        stale: after a drop, why `clwl restate` is needed.
    """

    snapshots: Sequence[SnapshotEntry]
    based_on_dropped: Sequence[str] = ()
    stale: Sequence[StaleCause] = ()

    def to_json(self) -> dict[str, Any]:
        """Return the document of `clwl snapshots --json`."""
        return {"snapshots": [entry.to_json() for entry in self.snapshots]}


def footprint(drop: str | None = None) -> TableAccess:
    """Return the tables that `snapshots` reads and writes."""
    written = (*DROPPED_FROM, DATA_CHANGES.name)
    return TableAccess(WRITABLE, () if drop is None else written, needs=SNAPSHOTS.name)


def snapshots(context: Context, drop: str | None = None) -> SnapshotList:
    """Drop the snapshot named `drop`, if any, and list the others with their row counts."""
    context.lake.read(SNAPSHOTS.name)  # A missing table is an error, not an empty list.
    if drop is None:
        return SnapshotList(list_snapshots(context.lake))
    based_on_dropped = drop_snapshot(context.lake, drop)
    return SnapshotList(list_snapshots(context.lake), based_on_dropped, stale_causes(context.lake))
