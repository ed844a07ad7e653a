"""Read the members of a queue-sharing group from a snapshot."""

from clwl_spark.mq.vocabulary import SHARED
from clwl_spark.snapshots.catalog import select_snapshot
from clwl_spark.snapshots.snapshot import Snapshot
from clwl_spark.snapshots.table_source import TableSource
from clwl_spark.tables import columns as c
from clwl_spark.tools.share_queue.group import SharingGroupError


def read_group_members(
    lake: TableSource, group: str, queue: str, snapshot: str | None = None
) -> list[str]:
    """Return the sorted members of a queue-sharing group, by default in the last valid snapshot.

    Raises SharingGroupError if it has no members, or none defines `queue` with QSGDISP(SHARED).
    """
    snapshot_id = select_snapshot(lake, snapshot)
    opened = Snapshot.of(lake, snapshot_id)
    members = list(opened.groups.named(group))
    if not members:
        # `groups` maps each queue manager to its queue-sharing group.
        others = ", ".join(sorted(set(opened.groups.values()))) or "none"
        raise SharingGroupError(
            f"no queue manager belongs to queue-sharing group {group} in snapshot {snapshot_id}: "
            f"use --group with one of the groups in the snapshot ({others})"
        )
    definitions = (opened.queue(member, queue) for member in members)
    dispositions = {row[c.QSGDISP] or "QMGR" for row in definitions if row}
    if SHARED not in dispositions:
        how = f"has QSGDISP {', '.join(sorted(dispositions))}" if dispositions else "does not exist"
        raise SharingGroupError(
            f"queue {queue} {how} on {', '.join(members)} in snapshot {snapshot_id}: use --queue "
            "with a queue that has QSGDISP(SHARED)"
        )
    return members
