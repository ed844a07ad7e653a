"""Choose a few puts that meet every fault which any put in a snapshot would meet.

All senders times all names would be millions of puts in a large cluster, nearly all alike.
"""

from collections import defaultdict
from collections.abc import Collection, Hashable, Iterable, Mapping
from functools import partial
from typing import Final, NamedTuple

from clwl_spark.checks.channels import DOWN_STATUSES
from clwl_spark.mq.vocabulary import SYSTEM_CLUSTER_TRANSMIT, ObjectType, QueueType
from clwl_spark.routing.paths.caches import stale_records
from clwl_spark.routing.paths.channels import is_stalled
from clwl_spark.routing.paths.connections.chlauth import Entrance, chlauth_key, has_qmgrmap_rules
from clwl_spark.routing.paths.connections.pairs import Connection, connection_statuses
from clwl_spark.routing.paths.entry_points import openable_names
from clwl_spark.routing.paths.model import Put
from clwl_spark.routing.paths.network import Network
from clwl_spark.routing.paths.queues import delivery_ending, xmitq_rejection
from clwl_spark.routing.paths.repositories import repository_problem, repository_receivers
from clwl_spark.rows import group_by
from clwl_spark.tables import CHANNEL_STATUS, CLUSTER_CHANNELS, QUEUES
from clwl_spark.tables import columns as c

_NOT_SENDING: Final = (*DOWN_STATUSES, "REQUESTING", "SWITCHING")


class _Target(NamedTuple):
    """What an application can open."""

    object_type: str
    name: str
    object_qmgr: str


class _Instance(NamedTuple):
    """Where a target is defined. The cluster is blank if it is not shared."""

    host: str
    cluster: str


def sample_puts(network: Network) -> list[Put]:
    """Return puts to each queue and topic from a representative sample of queue managers."""
    network.prefetch(network.defined)
    senders = {qmgr for qmgr in network.defined if network.is_ingested(qmgr)}
    obstructed = _obstructed_senders(network, senders)
    similar = _group_similar_senders(network, sorted(senders))
    by_target: dict[_Target, set[_Instance]] = defaultdict(set)
    for host, cluster, object_type, name, object_qmgr in openable_names(network):
        if object_qmgr != host:
            by_target[_Target(object_type, name, object_qmgr)].add(_Instance(host, cluster))

    puts = []
    for target, instances in by_target.items():
        chosen = _choose_senders(network, target, instances, obstructed, similar)
        puts += [
            Put(sender, target.name, target.object_qmgr, object_type=target.object_type)
            for sender in chosen & senders
            if sender != target.object_qmgr
        ]
    return sorted(puts)


def _choose_senders(
    network: Network,
    target: _Target,
    instances: Collection[_Instance],
    obstructed: Mapping[str, set[str]],
    similar: Mapping[str, list[list[str]]],
) -> set[str]:
    """Choose the queue managers from which to put to one target."""
    clusters = {instance.cluster for instance in instances if instance.cluster}

    # A host, unless its own put simply lands on a healthy local queue.
    chosen = {
        host
        for host, cluster in instances
        if target.object_type == ObjectType.TOPIC
        or (clusters and not cluster)
        or not _is_healthy_local_queue(network, host, target.object_qmgr or target.name)
    }

    # Every member that may be unable to reach one of the hosts.
    affected = {
        sender for host, cluster in instances if cluster for sender in obstructed.get(host, ())
    }
    chosen |= {sender for sender in affected if network.snapshot.clusters(sender) & clusters}

    # One of each group of similar members, preferably a typical one.
    untypical = affected | {instance.host for instance in instances}
    for cluster in clusters:
        for group in similar.get(cluster, ()):
            chosen.add(next((sender for sender in group if sender not in untypical), group[0]))
    return chosen


def _obstructed_senders(network: Network, qmgrs: Iterable[str]) -> dict[str, set[str]]:
    """Map each host to the senders whose channel to it is down, stalled, or subject to CHLAUTH."""
    senders: dict[str, set[str]] = defaultdict(set)
    for status in network.snapshot.lookup(CHANNEL_STATUS, c.STATUS, _NOT_SENDING):
        if status[c.CHLTYPE] == "CLUSSDR":
            senders[status[c.REMOTE_QMGR]].add(status[c.QMGR])
        else:
            senders[status[c.QMGR]].add(status[c.REMOTE_QMGR])
    with_backlog = network.snapshot.select(CHANNEL_STATUS.name, lambda col: col(c.BACKLOG) > 0)
    for status in filter(is_stalled, with_backlog.to_pylist()):
        senders[status[c.REMOTE_QMGR]].add(status[c.QMGR])
    for host in qmgrs:
        if has_qmgrmap_rules(network, host):
            senders[host] |= _senders_by_chlauth_outcome(network, host)
    return senders


def _senders_by_chlauth_outcome(network: Network, host: str) -> set[str]:
    """Return one sender from each group of members that a host's CHLAUTH rules treat alike."""
    first_senders: dict[Hashable, str] = {}
    for receiver in network.snapshot.lookup(CLUSTER_CHANNELS, c.QMGR, [host]):
        channel = receiver[c.CHANNEL]
        for member in network.snapshot.lookup(CLUSTER_CHANNELS, c.CLUSTER, [receiver[c.CLUSTER]]):
            sender = member[c.QMGR]
            if sender == host:
                continue
            statuses = connection_statuses(network, Connection(sender, channel, host))
            treatment = chlauth_key(network, Entrance(host, channel, sender))
            first_senders.setdefault((channel, "RUNNING" in statuses, treatment), sender)
    return set(first_senders.values())


def _is_healthy_local_queue(network: Network, qmgr: str, name: str) -> bool:
    queue = network.queue(qmgr, name)
    if queue.get(c.QTYPE) != QueueType.QLOCAL or not queue[c.PUT_ENABLED] or queue[c.STREAMQ]:
        return False
    return not delivery_ending(network, qmgr, name, 0).cause


def _group_similar_senders(network: Network, senders: Iterable[str]) -> dict[str, list[list[str]]]:
    """Group each cluster's queue managers whose puts behave alike, so one can stand for all."""
    groups = group_by(senders, partial(_similarity_key, network))

    repositories = {receiver[c.QMGR] for receiver in repository_receivers(network.snapshot)}
    by_cluster = defaultdict(list)
    for members in groups.values():
        # A full repository is the least likely to have applications, so it comes last.
        members.sort(key=lambda qmgr: qmgr in repositories)
        for cluster in network.snapshot.clusters(members[0]):
            by_cluster[cluster].append(members)
    return by_cluster


def _similarity_key(network: Network, qmgr: str) -> Hashable:
    """Return a value that is equal for senders with the same clusters and stale records.

    A sender with a problem of its own is like no other.
    """
    snapshot = network.snapshot
    clusters = frozenset(snapshot.clusters(qmgr))
    if (
        qmgr in snapshot.caveats
        or _has_broken_xmitq(network, qmgr)
        or any(repository_problem(snapshot, qmgr, cluster) for cluster in clusters)
    ):
        return qmgr
    records = stale_records(network).get(qmgr, ())
    stale = tuple((record.host, record.name, record.values(record.cached)) for record in records)
    return clusters, stale


def _has_broken_xmitq(network: Network, qmgr: str) -> bool:
    for queue in network.snapshot.lookup(QUEUES, c.QMGR, [qmgr]):
        name = queue[c.QUEUE]
        if queue[c.CLCHNAME] or name.startswith(SYSTEM_CLUSTER_TRANSMIT):
            # The column for GET is set only if it is disabled.
            is_disabled = queue[c.QGET] or not queue[c.PUT_ENABLED]
            if is_disabled or xmitq_rejection(network, qmgr, name, 0):
                return True
    return False
