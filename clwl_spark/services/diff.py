"""Compare two snapshots."""

from typing import Final

from clwl_spark.services.context import Context, TableAccess
from clwl_spark.snapshots.comparison import WRITABLE
from clwl_spark.snapshots.diff import SnapshotDiff, compare
from clwl_spark.tables import SNAPSHOTS

FOOTPRINT: Final = TableAccess(WRITABLE, needs=SNAPSHOTS.name)


def diff(context: Context, before: str, after: str) -> SnapshotDiff:
    """Return the rows and attributes that were added, removed or changed."""
    return compare(context.source, before, after)
