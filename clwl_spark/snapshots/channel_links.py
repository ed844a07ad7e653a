"""Find the queue manager to which each transmission queue's sender channel leads."""

from collections import defaultdict
from collections.abc import Sequence
from typing import Final

from clwl_spark.mq.syntax import addresses_without_default_port
from clwl_spark.rows import Row
from clwl_spark.snapshots.snapshot import Snapshot
from clwl_spark.snapshots.table_source import TableSource
from clwl_spark.tables import CLUSTER_CHANNELS, MESSAGE_CHANNEL_STATUS, MESSAGE_CHANNELS
from clwl_spark.tables import columns as c

_RECEIVING: Final = ("RCVR", "RQSTR")
_Xmitq = tuple[str, str]
"""A queue manager, and the name of one of its transmission queues."""


def channel_links(source: TableSource, snapshot_id: str) -> dict[_Xmitq, str]:
    """Map (queue manager, transmission queue) to the queue manager or group at the other end.

    The RQMNAME in the sender's status decides. Without it, if several queue managers have a
    receiver of the sender's name, the one whose CLUSRCVR has the sender's CONNAME is taken. A
    transmission queue that remains ambiguous is left out.
    """
    snapshot = Snapshot.of(source, snapshot_id)
    channels = snapshot.select(MESSAGE_CHANNELS.name).to_pylist()
    partners = _partners_by_definition(source, snapshot, channels)
    partners |= _partners_by_status(source, snapshot, channels)
    return {xmitq: min(qmgrs) for xmitq, qmgrs in partners.items() if len(qmgrs) == 1}


def _partners_by_definition(
    source: TableSource, snapshot: Snapshot, channels: Sequence[Row]
) -> dict[_Xmitq, set[str]]:
    by_name: dict[str, set[str]] = defaultdict(set)
    for channel in channels:
        if channel[c.CHLTYPE] in _RECEIVING:
            by_name[channel[c.CHANNEL]].add(channel[c.QMGR])
    # Each sender, with the other queue managers that have a receiver of its name.
    senders = [(row, by_name[row[c.CHANNEL]] - {row[c.QMGR]}) for row in channels if row[c.XMITQ]]
    ambiguous = {qmgr for _, receivers in senders if len(receivers) > 1 for qmgr in receivers}
    addresses: dict[str, set[str]] = defaultdict(set)
    if ambiguous:
        stored = source.read_or_empty(CLUSTER_CHANNELS.name, c.SNAPSHOT_ID, [snapshot.snapshot_id])
        connames = stored.where(stored[c.QMGR].isin(*ambiguous)).select(c.QMGR, c.CONNAME)
        for qmgr, written in connames.distinct().collect():
            addresses[qmgr] |= addresses_without_default_port(written)

    partners: dict[_Xmitq, set[str]] = defaultdict(set)
    for sender, receivers in senders:
        conname = addresses_without_default_port(sender[c.CONNAME])
        at_conname = {qmgr for qmgr in receivers if addresses[qmgr] & conname}
        for host in snapshot.hosts(sender[c.QMGR], sender[c.XMITQ]):
            partners[host, sender[c.XMITQ]] |= at_conname or receivers

    # Several members of one queue-sharing group are one partner: the group.
    for (host, xmitq), qmgrs in partners.items():
        if len(qmgrs) > 1 and xmitq not in qmgrs:
            partners[host, xmitq] = {snapshot.groups.get(qmgr, qmgr) for qmgr in qmgrs}
    return partners


def _partners_by_status(
    source: TableSource, snapshot: Snapshot, channels: Sequence[Row]
) -> dict[_Xmitq, set[str]]:
    defined_xmitqs = {
        (row[c.QMGR], row[c.CHANNEL]): row[c.XMITQ] for row in channels if row[c.XMITQ]
    }
    statuses = source.in_memory(MESSAGE_CHANNEL_STATUS.name, c.SNAPSHOT_ID, [snapshot.snapshot_id])
    partners = {}
    for status in statuses.to_pylist():
        xmitq = defined_xmitqs.get((status[c.QMGR], status[c.CHANNEL]), status[c.XMITQ])
        if xmitq and status[c.REMOTE_QMGR]:
            for host in snapshot.hosts(status[c.QMGR], xmitq):
                partners[host, xmitq] = {status[c.REMOTE_QMGR]}
    return partners
