"""Read the members of a queue-sharing group from a snapshot."""

from pyspark.sql import functions as F

from clwl_spark.analyses.shared_queue.group import SharingGroupError
from clwl_spark.snapshots.catalog import select_snapshot
from clwl_spark.snapshots.table_source import TableSource
from clwl_spark.tables import QUEUE_MANAGERS, QUEUES
from clwl_spark.tables import columns as c

SHARED = "SHARED"


def read_group_members(
    lake: TableSource, group: str, queue: str, snapshot: str | None = None
) -> list[str]:
    """Return the sorted members of a queue-sharing group, by default in the last valid snapshot.

    Raises SharingGroupError if it has no members, or none defines `queue` with QSGDISP(SHARED).
    """
    chosen = select_snapshot(lake, snapshot)
    of_snapshot = F.col(c.SNAPSHOT_ID) == chosen
    qmgrs = lake.read_or_empty(QUEUE_MANAGERS.name).where(of_snapshot & (F.col(c.QSGNAME) != ""))
    groups = qmgrs.select(c.QSGNAME, c.QMGR).distinct().orderBy(c.QSGNAME, c.QMGR).collect()
    members = [str(row[1]) for row in groups if row[0] == group]
    if not members:
        others = ", ".join(sorted({str(row[0]) for row in groups})) or "none"
        raise SharingGroupError(
            f"no queue manager belongs to queue-sharing group {group} in snapshot {chosen}: use "
            f"--group with one of the groups in the snapshot ({others})"
        )
    _check_queue_is_shared(lake, chosen, members, queue)
    return members


def _check_queue_is_shared(
    lake: TableSource, snapshot: str, members: list[str], queue: str
) -> None:
    """Raise SharingGroupError unless a queue-sharing group's member has the queue as SHARED."""
    defined = (
        lake.read_or_empty(QUEUES.name)
        .where(F.col(c.SNAPSHOT_ID) == snapshot)
        .where((F.col(c.QUEUE) == queue) & F.col(c.QMGR).isin(members))
        .select(c.QSGDISP)
        .distinct()
        .collect()
    )
    dispositions = {str(row[0] or "QMGR") for row in defined}
    if SHARED not in dispositions:
        how = f"has QSGDISP {', '.join(sorted(dispositions))}" if dispositions else "does not exist"
        raise SharingGroupError(
            f"queue {queue} {how} on {', '.join(members)} in snapshot {snapshot}: use --queue with "
            "a queue that has QSGDISP(SHARED)"
        )
