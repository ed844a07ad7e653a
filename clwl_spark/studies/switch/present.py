"""What is known of the transmission queues that a queue manager's channels have now.

Source: SEMANTICS 7, P16; IBM's page on transmission queues.
"""

from pyspark.sql import DataFrame
from pyspark.sql import functions as F

from clwl_spark.mq.algorithm.transmit import TransmissionQueues
from clwl_spark.mq.vocabulary import ChannelType
from clwl_spark.planning.facts import senders, transmission_queues
from clwl_spark.snapshots.catalog import snapshot_catalog
from clwl_spark.snapshots.table_source import TableSource
from clwl_spark.snapshots.views import VIEWER, TopologyFrames, own_rows, read_topology
from clwl_spark.spark.frames import frame_from_rows
from clwl_spark.studies.switch.causes import CurrentXmitq, is_default
from clwl_spark.tables import CHANNEL_STATUS
from clwl_spark.tables import columns as c

Pair = tuple[str, str]
"""A cluster-sender channel and the queue manager that it leads to."""


def one_viewer(lake: TableSource, qmgr: str, snapshot_id: str) -> DataFrame:
    """The queue manager as one that looks: (snapshot_id, viewer), one row."""
    row = [(snapshot_id, qmgr)]
    return frame_from_rows(lake.spark, row, f"{c.SNAPSHOT_ID} string, {VIEWER} string")


def queues_of(view_key: DataFrame, topology: TopologyFrames) -> TransmissionQueues:
    """What `one_viewer` has to choose transmission queues from."""
    return transmission_queues(senders(view_key, topology).collect()[0].asDict(recursive=True))


def present_queues(
    lake: TableSource, view_key: DataFrame, topology: TopologyFrames, queues: TransmissionQueues
) -> dict[Pair, CurrentXmitq]:
    """What is known of the queues that channels have now, by (channel, remote queue manager).

    Args:
        lake: with topology; the valid snapshot before tells what CLCHNAMEs were.
        view_key: (snapshot_id, viewer), one row.
        topology: the snapshot.
        queues: the queue manager's transmission queues.
    """
    snapshot_id, qmgr = view_key.collect()[0]
    used = sorted({x for x in queues.current.values() if x})
    own = own_rows(view_key, topology.queues, (c.QUEUE, c.CLUSTER))
    existing = {row[0] for row in own.where(F.col(c.QUEUE).isin(used)).select(c.QUEUE).collect()}
    backlogs = _backlogs(lake, snapshot_id, qmgr)
    names, before = dict(queues.definitions), _clchnames_before(lake, snapshot_id, qmgr)
    # One whose last queue was deleted has none; its channels still tell that it is defined.
    is_told = not own.isEmpty() or (bool(before) and _is_defined(view_key, topology))
    return {
        pair: CurrentXmitq(
            queue,
            is_told and not is_default(queue) and queue not in existing,
            before.get(queue),
            names.get(queue, ""),
            backlogs.get(pair),
        )
        for pair, queue in queues.current.items()
        if queue
    }


def _is_defined(view_key: DataFrame, topology: TopologyFrames) -> bool:
    """Whether the snapshot has a cluster-receiver that the queue manager defines."""
    return not own_rows(view_key, topology.cluster_channels, (c.CHANNEL, c.CLUSTER)).isEmpty()


def _backlogs(lake: TableSource, snapshot_id: str, qmgr: str) -> dict[Pair, int]:
    """Messages that wait for each CLUSSDR of the queue manager, where its status tells."""
    rows = lake.read_or_empty(CHANNEL_STATUS.name, c.SNAPSHOT_ID, [snapshot_id]).where(
        (F.col(c.QMGR) == qmgr) & (F.col(c.CHLTYPE) == ChannelType.CLUSSDR.value)
    )
    reported = rows.where(F.col(c.BACKLOG).isNotNull())
    sums = reported.groupBy(c.CHANNEL, c.REMOTE_QMGR).agg(F.sum(c.BACKLOG)).collect()
    return {(row[0], row[1]): int(row[2]) for row in sums}


def _clchnames_before(lake: TableSource, snapshot_id: str, qmgr: str) -> dict[str, str]:
    """CLCHNAME of the queue manager's queues in the valid snapshot before; none = there is none."""
    names = [pin.snapshot_id for pin in snapshot_catalog(lake).pins]
    at = names.index(snapshot_id) if snapshot_id in names else 0
    if at == 0:
        return {}
    earlier = names[at - 1]
    topology = read_topology(lake, [earlier])
    return dict(queues_of(one_viewer(lake, qmgr, earlier), topology).definitions)
