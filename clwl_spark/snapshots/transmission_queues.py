"""Read the settings that select each cluster-sender channel's transmission queue.

Source: SEMANTICS 7, P3, P16.
"""

from collections import defaultdict
from collections.abc import Collection
from operator import itemgetter

from clwl_spark.mq.algorithm.transmit import TransmissionQueues
from clwl_spark.mq.vocabulary import ChannelType, DefaultTransmissionQueue, QueueType, Usage
from clwl_spark.rows import group_by
from clwl_spark.snapshots.snapshot import AnyColumn, ColumnByName, Snapshot, is_in
from clwl_spark.tables import CHANNEL_STATUS, QUEUE_MANAGERS, QUEUES
from clwl_spark.tables import columns as c


def read_transmission_queues(
    snapshot: Snapshot, qmgrs: Collection[str]
) -> dict[str, TransmissionQueues]:
    """Return each queue manager's DEFCLXQ, its CLCHNAMEs, and the queues that channels use now."""

    def has_clchname(col: ColumnByName) -> AnyColumn:
        return is_in(col(c.QMGR), qmgrs) & (col(c.CLCHNAME) != "")

    def shows_xmitq(col: ColumnByName) -> AnyColumn:
        is_sender = col(c.CHLTYPE) == ChannelType.CLUSSDR.value
        return is_in(col(c.QMGR), qmgrs) & is_sender & (col(c.XMITQ) != "")

    definitions = defaultdict(list)
    queues = snapshot.lookup(QUEUES, c.QUEUE, snapshot.names(QUEUES.name, c.QUEUE, has_clchname))
    # A queue has a row for each of its clusters, and the first decides.
    for (qmgr, name), (queue, *_) in group_by(queues, itemgetter(c.QMGR, c.QUEUE)).items():
        is_xmitq = queue[c.USAGE] == Usage.XMITQ and queue[c.QTYPE] != QueueType.QMODEL
        if is_xmitq and queue[c.CLCHNAME]:
            definitions[qmgr].append((name, queue[c.CLCHNAME]))

    current: dict[str, dict[tuple[str, str], str]] = defaultdict(dict)
    columns = (c.QMGR, c.CHANNEL, c.REMOTE_QMGR, c.XMITQ)
    for qmgr, channel, remote_qmgr, xmitq in snapshot.distinct(
        CHANNEL_STATUS.name, columns, shows_xmitq
    ):
        current[qmgr][channel, remote_qmgr] = xmitq

    stated = {row[c.QMGR]: row[c.DEFCLXQ] for row in snapshot.lookup(QUEUE_MANAGERS, c.QMGR, qmgrs)}
    default = DefaultTransmissionQueue.SCTQ.value
    return {
        qmgr: TransmissionQueues(stated.get(qmgr) or default, definitions[qmgr], current[qmgr])
        for qmgr in qmgrs
    }
