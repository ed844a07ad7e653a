"""Stop and start sender, server, receiver and requester channels in a snapshot.

A change to one end, or to its queue manager, also sets the status that the other end would show.
"""

from collections.abc import Sequence
from typing import Final, NamedTuple

from clwl_spark.mq.vocabulary import STATUS_TIERS, TIER_OF_WAITING
from clwl_spark.paths.network import Network
from clwl_spark.snapshots.snapshot import Row, Snapshot, every_row
from clwl_spark.tables import MESSAGE_CHANNEL_STATUS, MESSAGE_CHANNELS
from clwl_spark.tables import columns as c

SENDING: Final = ("SDR", "SVR")
_SENDER_STATUS: Final = {
    **{("STOPPED", tier): "RETRYING" for tier in range(1, TIER_OF_WAITING)},
    ("RUNNING", TIER_OF_WAITING): "RUNNING",
}
"""(new status of the receiving side, tier of the sender's status) -> the sender's new status."""

ChannelEnds = dict[tuple[str, str], tuple[str, str]]
"""(queue manager, channel) -> its CHLTYPE and XMITQ."""


class Operation(NamedTuple):
    """A new status of a channel, or of the whole queue manager if `channel` is blank.

    `other` restricts it to the instances that are connected to that queue manager.
    """

    qmgr: str
    channel: str
    status: str
    other: str = ""


def channel_ends(snapshot: Snapshot) -> ChannelEnds:
    """Return the message channels that the snapshot has a definition or a status of."""
    columns = (c.QMGR, c.CHANNEL, c.CHLTYPE, c.XMITQ)
    return {
        (qmgr, channel): (kind, xmitq or "")
        for table in (MESSAGE_CHANNEL_STATUS, MESSAGE_CHANNELS)
        for qmgr, channel, kind, xmitq in snapshot.distinct(table.name, columns)
    }


def operated(snapshot: Snapshot, operations: Sequence[Operation]) -> Snapshot:
    """Return the snapshot with the statuses that the operations leave."""
    if not operations or not (ends := channel_ends(snapshot)):
        return snapshot
    network, table = Network(snapshot), MESSAGE_CHANNEL_STATUS.name
    senders = {x: network.other_end(x[0], y[1], "") for x, y in ends.items() if y[0] in SENDING}
    statuses: dict[tuple[str, str], list[Row]] = {x: [] for x in ends}
    for row in snapshot.select(table).to_pylist():
        statuses[row[c.QMGR], row[c.CHANNEL]].append(row)

    def set_status(key: tuple[str, str], status: str, other: str = "") -> None:
        rows = [x for x in statuses[key] if not other or x[c.REMOTE_QMGR] in ("", other)]
        if not rows:
            names = (c.QMGR, c.CHANNEL, c.CHLTYPE, c.XMITQ, c.REMOTE_QMGR)
            rows = [dict(zip(names, (*key, *ends[key], other), strict=True))]
            statuses[key] += rows
        for row in rows:
            row[c.STATUS] = status

    for qmgr, channel, status, other in operations:
        if (qmgr, channel) in ends:
            set_status((qmgr, channel), status, other)
        for key in (x for x, to in senders.items() if to == qmgr and channel in ("", x[1])):
            tier = max((STATUS_TIERS.get(x[c.STATUS], 1) for x in statuses[key]), default=1)
            if other in ("", key[0]) and (new := _SENDER_STATUS.get((status, tier))):
                set_status(key, new)
    return snapshot.replacing(table, every_row, (x for own in statuses.values() for x in own))
