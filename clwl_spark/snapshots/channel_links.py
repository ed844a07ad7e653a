"""Where transmission queues lead: a sender channel's other end is the receiver of the same name."""

from collections import defaultdict
from typing import Final

from clwl_spark.snapshots.table_source import TableSource
from clwl_spark.tables import CLUSTER_CHANNELS, MESSAGE_CHANNEL_STATUS, MESSAGE_CHANNELS
from clwl_spark.tables import columns as c

_RECEIVING: Final = ("RCVR", "RQSTR")


def channel_links(lake: TableSource, snapshot_id: str) -> dict[tuple[str, str], str]:
    """Map (queue manager, transmission queue) to the queue manager at the other end.

    The RQMNAME in the sender's status decides. Without it, if several queue managers have a
    receiver of the sender's name, the one whose CLUSRCVR has the sender's CONNAME is taken. A
    transmission queue that remains ambiguous is left out.
    """
    rows = lake.in_memory(MESSAGE_CHANNELS.name, c.SNAPSHOT_ID, [snapshot_id]).to_pylist()
    receivers: dict[str, set[str]] = defaultdict(set)
    for row in rows:
        if row[c.CHLTYPE] in _RECEIVING:
            receivers[row[c.CHANNEL]].add(row[c.QMGR])
    senders = [(x, receivers[x[c.CHANNEL]] - {x[c.QMGR]}) for x in rows if x[c.XMITQ]]
    rivals = {name for _, names in senders if len(names) > 1 for name in names}
    addresses = _addresses(lake, snapshot_id, rivals)
    ends: dict[tuple[str, str], set[str]] = defaultdict(set)
    for sender, names in senders:
        wanted = _split(sender[c.CONNAME])
        matching = {x for x in names if addresses[x] & wanted}
        ends[sender[c.QMGR], sender[c.XMITQ]] |= matching or names
    xmitqs = {(x[c.QMGR], x[c.CHANNEL]): x[c.XMITQ] for x, _ in senders}
    for row in lake.in_memory(
        MESSAGE_CHANNEL_STATUS.name, c.SNAPSHOT_ID, [snapshot_id]
    ).to_pylist():
        xmitq = xmitqs.get((row[c.QMGR], row[c.CHANNEL]), row[c.XMITQ])
        if xmitq and row[c.REMOTE_QMGR]:
            ends[row[c.QMGR], xmitq] = {row[c.REMOTE_QMGR]}
    return {xmitq: min(names) for xmitq, names in ends.items() if len(names) == 1}


def _addresses(lake: TableSource, snapshot_id: str, qmgrs: set[str]) -> dict[str, set[str]]:
    addresses: dict[str, set[str]] = defaultdict(set)
    if qmgrs:
        channels = lake.read_or_empty(CLUSTER_CHANNELS.name, c.SNAPSHOT_ID, [snapshot_id])
        own = channels.where(channels[c.QMGR].isin(*qmgrs)).select(c.QMGR, c.CONNAME)
        for qmgr, conname in own.distinct().collect():
            addresses[qmgr] |= _split(conname)
    return addresses


def _split(conname: str | None) -> set[str]:
    """The addresses of a CONNAME; 1414 is the default port, and host names ignore case."""
    return set((conname or "").lower().replace(" ", "").replace("(1414)", "").split(",")) - {""}
