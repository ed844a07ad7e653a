"""Why a queue that exists in the snapshot is not a candidate of a put.

Source: SEMANTICS 1 (S2, S3), 2, 3, P4, P5.
"""

from collections import defaultdict
from collections.abc import Iterator
from typing import Final, NamedTuple

from clwl_spark.mq import commands
from clwl_spark.mq.vocabulary import PlanKind, QueueType
from clwl_spark.paths.network import Network
from clwl_spark.paths.planned_put import PlannedPut, listed, object_text
from clwl_spark.snapshots.snapshot import Row
from clwl_spark.tables import CLUSTER_CHANNELS, QUEUES
from clwl_spark.tables import columns as c

_LEAVE_BLANK: Final = "leave the queue manager name blank"


class Exclusion(NamedTuple):
    """Instances of a queue that are left out for the same reason.

    Attributes:
        hosts: the queue managers that define them.
        why: a clause that can follow "because".
        fix: what would make them candidates.
        is_by_name: only the queue manager name in the put keeps them out.
    """

    hosts: list[str]
    why: str
    fix: str
    is_by_name: bool


def instances(put: PlannedPut, name: str) -> list[Row]:
    """Return the queues of this name in any letter case, as defined and as the sender sees them."""
    defined = put.index.lookup(QUEUES, c.QUEUE, [name], any_case=True)
    return [*defined, *put.index.lookup(QUEUES, c.QUEUE, [name], observer=put.qmgr, any_case=True)]


def exclusions(put: PlannedPut, name: str) -> list[Exclusion]:
    """Explain the instances of a queue that are neither candidates nor used by name resolution.

    The instances that come closest to being candidates are first.
    """
    is_chosen = put.plan[c.KIND] == PlanKind.QUEUE and name == put.name
    used = {x[c.DEST_QMGR] for x in put.candidates} if is_chosen else set()
    # The target of an alias may be a second alias, which name resolution skips.
    if not (is_chosen and put.candidates):
        # A shared queue may be defined by another member of the queue-sharing group.
        used |= {put.qmgr, (put.own(name) or {}).get(c.QMGR)}
    clusters = put.index.clusters(put.qmgr)
    by_host: dict[str, Row] = {}
    rows = (x for x in instances(put, name) if x[c.QUEUE] == name and x[c.QMGR] not in used)
    for row in sorted(rows, key=lambda x: (x[c.CLUSTER] not in clusters, not x[c.CLUSTER])):
        by_host.setdefault(row[c.QMGR], row)
    put.index.lookup(CLUSTER_CHANNELS, c.QMGR, by_host)
    hosts: dict[tuple[str, str], list[str]] = defaultdict(list)
    for host, row in by_host.items():
        hosts[next(_obstacles(put, row, clusters))].append(host)
    return [
        Exclusion(
            names, why, fix.replace(") on the host", f") on {listed(names)}"), fix == _LEAVE_BLANK
        )
        for (why, fix), names in hosts.items()
    ]


def _obstacles(put: PlannedPut, queue: Row, clusters: set[str]) -> Iterator[tuple[str, str]]:
    """Yield (why, fix) for whatever keeps an instance out, the most basic obstacle first."""
    qmgr, name, cluster = put.qmgr, queue[c.QUEUE], queue[c.CLUSTER]
    if queue[c.QMGR] == qmgr:
        yield (
            f"it is a {queue[c.QTYPE]}, and an alias cannot resolve to another local alias",
            "point the first alias at the local target queue",
        )
    if queue[c.QTYPE] == QueueType.QREMOTE and not queue[c.RNAME]:
        yield (
            "it is a queue manager alias (RNAME is blank), not a queue",
            f"use {name} as the object queue manager",
        )
    if not clusters:
        yield (
            f"{qmgr} has no CLUSRCVR channel, so it is in no cluster",
            f"join {qmgr} to the cluster, or define a QREMOTE on it",
        )
    share = f"advertise an alias for it on a gateway, or join its host to a cluster of {qmgr}"
    if common := clusters & put.index.clusters(queue[c.QMGR]):
        has_list = Network(put.index).attribute(queue[c.QMGR], "queue", name, "CLUSNL")
        shared = {"CLUSTER": min(common), "CLUSNL": "" if has_list else None}
        share = f"{commands.alter(queue[c.QTYPE], name, **shared)} on the host"
    if not cluster:
        yield "it is not shared in a cluster", share
    if cluster not in clusters:
        yield _other_cluster(put, cluster, clusters, share)
    yield from _resolution_obstacles(put, name)
    if cluster not in put.index.clusters(queue[c.QMGR]):
        yield (
            f"its host has no CLUSRCVR channel in {cluster}",
            f"define a CLUSRCVR in {cluster} on the host",
        )
    yield (
        f"the DISPLAY QCLUSTER output of {qmgr} does not list it",
        f"check the channels from the host and from {qmgr} to the full repositories",
    )


def _other_cluster(put: PlannedPut, cluster: str, own: set[str], share: str) -> tuple[str, str]:
    why = f"it is shared in cluster {cluster}, while {put.qmgr} is in {listed(own)}"
    if cluster.upper() in {x.upper() for x in own}:
        return f"{why} (names are case-sensitive)", share
    return why, f"share it in a cluster of {put.qmgr}, or advertise an alias for it on a gateway"


def _resolution_obstacles(put: PlannedPut, name: str) -> Iterator[tuple[str, str]]:
    """Yield the obstacle, if any, that keeps name resolution from looking in the cluster."""
    qmgr = next((qmgr for at, qmgr in reversed(put.path) if at == name), put.named_qmgr)
    own = put.own(name)
    if qmgr:
        yield f"the put names queue manager {qmgr}", _LEAVE_BLANK
    elif own is not None and (name != put.name or not put.candidates):
        shared = ", which is not shared in a cluster," if own[c.QTYPE] == QueueType.QLOCAL else ""
        yield (
            f"{object_text(own)} on {put.qmgr}{shared} takes precedence",
            "delete or rename the local definition",
        )
