"""Draw a snapshot: all of a small one, or a neighbourhood in a large one.

An `Inventory` has the snapshot's tables. Its `receivers` are the CLUSRCVRs of every queue manager,
and its `members` say, for each cluster, whether each member is a full repository. `sent` counts the
routed messages by (sender, channel, destination).
"""

from collections import Counter
from collections.abc import Collection, Sequence
from dataclasses import dataclass
from itertools import chain
from typing import Final

import pyarrow as pa
import pyarrow.compute as pc

from clwl_spark.mq.vocabulary import STATUS_TIERS
from clwl_spark.pipeline.context import Context
from clwl_spark.render.diagrams import layout_clusters
from clwl_spark.render.estate import IS_SENDER, Document, Inventory
from clwl_spark.render.report.traffic import channel_load
from clwl_spark.rows import Row
from clwl_spark.tables import CHANNEL_STATUS, CLUSTER_SENDERS
from clwl_spark.tables import columns as c
from clwl_spark.web.objects import snapshot_inventory

_MAX_DRAWN: Final = 24
"""A snapshot with more queue managers is shown one neighbourhood at a time."""
_NEIGHBOURS: Final = 10
_Link = tuple[str, str, str]
"""A sender, its channel, and the destination."""
_Sent = Counter[_Link]


@dataclass(frozen=True)
class ClusterMap(Document):
    """Queue managers with their positions, cluster outlines, and the channels between them.

    Attributes:
        total: the number of queue managers in the snapshot.
        centre: the queue manager whose neighbourhood this is; None if all are shown.
        queue_managers: the ones shown.
        clusters: rectangles; a cluster whose members are not adjacent has several.
        channels: the status is None where the snapshot has none.
    """

    snapshot_id: str
    total: int
    centre: str | None
    queue_managers: list[Row]
    clusters: list[Row]
    channels: list[Row]


def cluster_map(
    context: Context, snapshot: str | None, around: Sequence[str], cluster: str | None
) -> ClusterMap:
    """Lay out a snapshot's queue managers by cluster for the web map, with their channels.

    Args:
        around: the queue managers to show of a large snapshot. One is shown with its neighbours.
        cluster: without `around`, show the most troubled or else busiest member of this cluster.
    """
    objects = snapshot_inventory(context, snapshot)
    sent = channel_load(context)
    drawn = list(objects.receivers)
    centre = None
    if len(drawn) > _MAX_DRAWN:
        around = [qmgr for qmgr in dict.fromkeys(around) if qmgr in objects.receivers]
        centre = around[0] if around else _choose_centre(objects, sent, cluster)
        drawn = _neighbourhood(objects, sent, around or [centre])
    outlined = {qmgr: _clusters_to_outline(objects, qmgr, centre) for qmgr in drawn}
    positions, outlines = layout_clusters(outlined, centre)
    nodes = [_describe_qmgr(objects, qmgr) | positions[qmgr] for qmgr in sorted(drawn)]
    channels = _channels_between(objects, sent, [centre] if centre else drawn, drawn)
    return ClusterMap(
        objects.snapshot_id, len(objects.receivers), centre, nodes, outlines, channels
    )


def _clusters_of(objects: Inventory, qmgr: str) -> list[str]:
    return [name for name, members in objects.members.items() if qmgr in members]


def _clusters_to_outline(objects: Inventory, qmgr: str, centre: str | None) -> list[str]:
    """Return the clusters that a queue manager shares with `centre`, or else all of its own.

    In a neighbourhood, the neighbours' other clusters would only split the picture.
    """
    clusters = _clusters_of(objects, qmgr)
    shared = [name for name in clusters if centre in objects.members[name]]
    return shared or clusters


def _describe_qmgr(objects: Inventory, qmgr: str) -> Row:
    clusters = _clusters_of(objects, qmgr)
    suspended_in = {row[c.CLUSTER] for row in objects.receivers[qmgr] if row[c.SUSPENDED]}
    return {
        c.QMGR: qmgr,
        "clusters": clusters,
        "repository_of": [name for name in clusters if objects.members[name][qmgr]],
        "suspended_in": sorted(suspended_in),
    }


def _choose_centre(objects: Inventory, sent: _Sent, cluster: str | None) -> str:
    """Return the queue manager to centre the diagram on; a member of `cluster`, if that exists.

    Queue managers that send messages are preferred. Among them, the one with the most unhealthy
    channels wins, and then the busiest.
    """
    messages: Counter[str] = Counter()
    for (qmgr, _, _), count in sent.items():
        messages[qmgr] += count
    unhealthy = Counter(channel[c.QMGR] for channel in objects.unhealthy)
    names = objects.members.get(cluster or "") or objects.receivers
    return max(names, key=lambda name: (messages[name] > 0, unhealthy[name], messages[name]))


def _neighbourhood(objects: Inventory, sent: _Sent, around: Sequence[str]) -> list[str]:
    """Pick the queue managers to draw: `around`, and the first one's full repositories.

    A single one also gets its neighbours, those with unhealthy or busy channels first.
    """
    centre = around[0]
    # Each cluster is a mapping from its members' names to whether they are full repositories.
    clusters = [cluster for cluster in objects.members.values() if centre in cluster]
    drawn = list(around)
    drawn += [name for cluster in clusters for name in cluster if cluster[name]]
    if len(around) == 1:
        partners = _channel_partners(objects, sent, centre)
        # Other members of its clusters fill the places that its channel partners leave.
        nearest_first = dict.fromkeys(chain([centre], partners, *clusters))
        drawn += list(nearest_first)[: _NEIGHBOURS + 1]
    return list(dict.fromkeys(drawn))[:_MAX_DRAWN]


def _channel_partners(objects: Inventory, sent: _Sent, qmgr: str) -> list[str]:
    """Return both ends of each of a queue manager's channels, to choose its neighbours from.

    The ends of the least healthy channels come first, and then those of the busiest. Names repeat,
    and include `qmgr` itself.
    """
    channels = _channels_between(objects, sent, [qmgr], objects.receivers)
    channels.sort(
        key=lambda channel: (-STATUS_TIERS.get(channel[c.STATUS], 1), -channel["messages"])
    )
    return [channel[end] for channel in channels for end in (c.QMGR, c.DEST_QMGR)]


def _channels_between(
    objects: Inventory, sent: _Sent, these: Collection[str], others: Collection[str]
) -> list[Row]:
    """Return the channels between two sets of queue managers, with status and message counts.

    A channel is known from its status, from routed messages, or from a CLUSSDR definition.

    At least one end of a channel is in `these`, and both ends are in `others`, which includes them.
    """
    near = set(these)
    far = set(others)
    statuses = _sender_statuses(objects, near)

    def is_between(link: _Link) -> bool:
        qmgr, _, dest = link
        has_near_end = qmgr in near or dest in near
        return has_near_end and qmgr in far and dest in far and qmgr != dest

    known = {*statuses, *sent, *_defined_links(objects, far)}
    links = sorted(filter(is_between, known))
    return [_channel_row(link, statuses.get(link, {}), sent[link]) for link in links]


def _sender_statuses(objects: Inventory, qmgrs: set[str]) -> dict[_Link, Row]:
    """Return the status of each cluster sender from or to one of some queue managers."""
    names = pa.array(qmgrs, pa.string())
    touches = pc.field(c.QMGR).isin(names) | pc.field(c.REMOTE_QMGR).isin(names)
    return {
        (row[c.QMGR], row[c.CHANNEL], row[c.REMOTE_QMGR]): row
        for row in objects.rows(CHANNEL_STATUS, IS_SENDER & touches)
    }


def _defined_links(objects: Inventory, destinations: set[str]) -> list[_Link]:
    """Return (sender, channel, destination) for each defined CLUSSDR that leads to `destinations`.

    A CLUSSDR leads to the queue manager that has a CLUSRCVR of the same name.
    """
    owners = {
        receiver[c.CHANNEL]: qmgr
        for qmgr in sorted(destinations)
        for receiver in objects.receivers[qmgr]
    }
    senders = objects.table(CLUSTER_SENDERS).select([c.QMGR, c.CHANNEL]).to_pydict()
    return [
        (qmgr, channel, owners[channel])
        for qmgr, channel in zip(senders[c.QMGR], senders[c.CHANNEL], strict=True)
        if channel in owners
    ]


def _channel_row(link: _Link, status: Row, messages: int) -> Row:
    qmgr, channel, dest = link
    return {
        c.QMGR: qmgr,
        c.CHANNEL: channel,
        c.DEST_QMGR: dest,
        c.STATUS: status.get(c.STATUS),
        c.BACKLOG: status.get(c.BACKLOG),
        "messages": messages,
    }
