"""Examine a whole snapshot: choose the puts to follow, and run the checks on their flows."""

from collections import defaultdict
from collections.abc import Collection, Hashable, Iterable, Iterator, Mapping
from dataclasses import replace

from clwl_spark.checks.channels import DOWN_STATUSES, channel_findings, listener_findings
from clwl_spark.checks.cluster_updates import command_queue_findings, stale_cache_findings
from clwl_spark.checks.dead_ends import dead_end_findings
from clwl_spark.checks.limits import long_message_findings, stages
from clwl_spark.checks.references import (
    name_conflict_findings,
    reference_findings,
    stranded_findings,
)
from clwl_spark.checks.starvation import starvation_findings
from clwl_spark.checks.usage import FlowUsage, History, Shares, impact_if_used
from clwl_spark.mq.vocabulary import SYSTEM_CLUSTER_TRANSMIT, ObjectType, QueueType
from clwl_spark.paths.access import Entrance, chlauth_key, has_qmgrmap_rules
from clwl_spark.paths.caches import stale_records
from clwl_spark.paths.channels import is_stalled
from clwl_spark.paths.connections import Connection, connection_statuses
from clwl_spark.paths.engine import Paths
from clwl_spark.paths.findings import Finding
from clwl_spark.paths.flows import Flow
from clwl_spark.paths.model import Put
from clwl_spark.paths.network import Network, cached_per_network, openable_names
from clwl_spark.paths.opens import repository_problem, repository_receivers
from clwl_spark.paths.queues import delivery_ending, xmitq_rejection
from clwl_spark.tables import CHANNEL_STATUS, CLUSTER_CHANNELS, QUEUES
from clwl_spark.tables import columns as c


def follow_usage(
    paths: Paths,
    traffic: Mapping[Put, float],
    asked: Put | None = None,
    history: History | None = None,
) -> FlowUsage:
    """Return the hop-by-hop paths of recorded puts, and sample puts to each queue and topic."""
    known, merged = history or History(), paths.merged_by_persistence
    traffic = merged(traffic)
    known = replace(known, other_times=merged(known.other_times), routed=merged(known.routed))
    puts = [*traffic, *_sample_puts(paths.network), *([asked] if asked else [])]
    return FlowUsage(paths, paths.flows(puts), traffic, asked, known)


def snapshot_findings(usage: FlowUsage) -> list[Finding]:
    """List a configuration's undeliverable puts, channel faults and starved queue instances.

    Symptoms of one cause are still separate items.
    """
    flows = [usage.flows[x] for x in usage.traffic or usage.flows]
    faults = [x for x in object_findings(usage.network, usage.network.defined) if x.established]
    users = defaultdict(list)
    for flow in usage.flows.values() if faults else ():
        for x in stages(usage.network, flow):
            users[x.qmgr, x.name or x.qmgr].append((flow.put, 1.0))
    return [
        *dead_end_findings(usage),
        *channel_findings(usage),
        *stale_cache_findings(usage),
        *command_queue_findings(usage.network, usage.network.defined),
        *starvation_findings(usage),
        *long_message_findings(usage.paths, flows),
        *(_with_users(usage, x, users[x.qmgr, x.object]) for x in faults),
    ]


def _with_users(usage: FlowUsage, found: Finding, users: Shares) -> Finding:
    """Add the flows that use a faulty object. With traffic, one that none uses is not a cause."""
    flows = usage.affected(users)
    impact = impact_if_used(found.impact, flows or found.held or not usage.traffic)
    return replace(found, flows=flows, impact=impact)


def object_findings(network: Network, qmgrs: Collection[str]) -> list[Finding]:
    """Run the checks that need no flows on the objects of some queue managers."""
    return [
        *reference_findings(network, qmgrs),
        *name_conflict_findings(network, qmgrs),
        *stranded_findings(network, qmgrs),
        *listener_findings(network, qmgrs),
        *command_queue_findings(network, qmgrs),
    ]


def flow_findings(paths: Paths, flow: Flow) -> list[Finding]:
    """List the root causes of one flow's problems, and the faults of the objects that it uses."""
    network = paths.network
    used = {(x.qmgr, x.name or x.qmgr) for x in stages(network, flow)}
    faults = (y for x in sorted({x for x, _ in used}) for y in _qmgr_findings(network, x))
    return [
        *map(Finding.of, flow.problems),
        *(x for x in faults if x.established and (x.qmgr, x.object) in used),
        *long_message_findings(paths, [] if flow.put.length else [flow]),
    ]


@cached_per_network
def _qmgr_findings(network: Network, qmgr: str) -> list[Finding]:
    return object_findings(network, [qmgr])


def _sample_puts(network: Network) -> list[Put]:
    """Return puts to each queue and topic from a representative sample of queue managers.

    All senders times all names would be millions of puts in a large cluster, nearly all alike.
    """
    network.prefetch(network.defined)
    senders = {x for x in network.defined if network.is_ingested(x)}
    cut_off: dict[str, set[str]] = defaultdict(set)  # By host: senders whose channel to it is down.
    for x in network.snapshot.lookup(
        CHANNEL_STATUS, c.STATUS, (*DOWN_STATUSES, "REQUESTING", "SWITCHING")
    ):
        ends = (x[c.QMGR], x[c.REMOTE_QMGR])
        sender, host = ends if x[c.CHLTYPE] == "CLUSSDR" else reversed(ends)
        cut_off[host].add(sender)
    backed_up = network.snapshot.select(CHANNEL_STATUS.name, lambda col: col(c.BACKLOG) > 0)
    for x in filter(is_stalled, backed_up.to_pylist()):
        cut_off[x[c.REMOTE_QMGR]].add(x[c.QMGR])
    for host in (x for x in senders if has_qmgrmap_rules(network, x)):
        cut_off[host] |= _senders_by_chlauth_outcome(network, host)
    kinds = _group_similar_senders(network, sorted(senders))
    names: dict[tuple[str, str, str], set[tuple[str, str]]] = defaultdict(set)
    for owner, cluster, kind, name, qmgr in openable_names(network):
        if qmgr != owner:
            names[kind, name, qmgr].add((owner, cluster))
    puts = []
    for (kind, name, qmgr), definitions in names.items():
        owners, clusters = {x for x, _ in definitions}, {x for _, x in definitions if x}
        chosen = {
            owner
            for owner, cluster in definitions
            if kind == ObjectType.TOPIC
            or (clusters and not cluster)
            or not _is_healthy_local_queue(network, owner, qmgr or name)
        }
        affected = {x for host, cluster in definitions if cluster for x in cut_off[host]}
        chosen |= {x for x in affected if network.snapshot.clusters(x) & clusters}
        taken = owners | affected
        for alike in (x for cluster in clusters for x in kinds[cluster]):
            chosen.add(next((x for x in alike if x not in taken), alike[0]))
        puts += [Put(x, name, qmgr, object_type=kind) for x in chosen & senders if x != qmgr]
    return sorted(puts)


def _senders_by_chlauth_outcome(network: Network, host: str) -> set[str]:
    """Return one sender from each group of members that a host's CHLAUTH rules treat alike."""
    found: dict[Hashable, str] = {}
    for receiver in network.snapshot.lookup(CLUSTER_CHANNELS, c.QMGR, [host]):
        for x in network.snapshot.lookup(CLUSTER_CHANNELS, c.CLUSTER, [receiver[c.CLUSTER]]):
            if x[c.QMGR] != host:
                entrance = Entrance(host, receiver[c.CHANNEL], x[c.QMGR])
                is_running = "RUNNING" in connection_statuses(
                    network, Connection(x[c.QMGR], receiver[c.CHANNEL], host)
                )
                found.setdefault(
                    (receiver[c.CHANNEL], is_running, chlauth_key(network, entrance)), x[c.QMGR]
                )
    return {*found.values()}


def _is_healthy_local_queue(network: Network, qmgr: str, name: str) -> bool:
    """Return whether a queue is local, put-enabled, not streamed, and has no delivery problem."""
    queue = network.queue(qmgr, name)
    is_open = queue.get(c.QTYPE) == QueueType.QLOCAL and queue[c.PUT_ENABLED]
    return bool(
        is_open and not queue[c.STREAMQ] and not delivery_ending(network, qmgr, name, 0).cause
    )


def _group_similar_senders(network: Network, senders: Iterable[str]) -> dict[str, list[list[str]]]:
    """Group each cluster's queue managers whose puts behave alike, so one can stand for all."""
    snapshot = network.snapshot
    repositories = {x[c.QMGR] for x in repository_receivers(snapshot)}
    groups: dict[Hashable, list[str]] = defaultdict(list)
    for qmgr in senders:
        clusters = frozenset(snapshot.clusters(qmgr))
        is_special = (
            qmgr in snapshot.caveats
            or any(_broken_xmitqs(network, qmgr))
            or any(repository_problem(snapshot, qmgr, x) for x in clusters)
        )
        stale = ((x.host, x.name, x.values(x.cached)) for x in stale_records(network).get(qmgr, ()))
        groups[clusters, is_special and qmgr, *stale].append(qmgr)
    kinds = defaultdict(list)
    for members in groups.values():
        # A full repository is the least likely to have applications.
        members.sort(key=lambda x: x in repositories)
        for cluster in snapshot.clusters(members[0]):
            kinds[cluster].append(members)
    return kinds


def _broken_xmitqs(network: Network, qmgr: str) -> Iterator[object]:
    """Yield whether each of a queue manager's cluster transmission queues is disabled or full."""
    for x in network.snapshot.lookup(QUEUES, c.QMGR, [qmgr]):
        if x[c.CLCHNAME] or x[c.QUEUE].startswith(SYSTEM_CLUSTER_TRANSMIT):
            yield x[c.QGET] or not x[c.PUT_ENABLED] or xmitq_rejection(network, qmgr, x[c.QUEUE], 0)
