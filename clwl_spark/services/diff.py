"""Compare two snapshots."""

from typing import Final

from clwl_spark.services.context import Context, Footprint
from clwl_spark.snapshots.diff import SnapshotDiff, compare
from clwl_spark.snapshots.inspection import WRITABLE
from clwl_spark.tables import SNAPSHOTS

FOOTPRINT: Final = Footprint(WRITABLE, needs=SNAPSHOTS.name)


def diff(context: Context, before: str, after: str) -> SnapshotDiff:
    """Return the rows and attributes that were added, removed or changed."""
    return compare(context.source, before, after)
