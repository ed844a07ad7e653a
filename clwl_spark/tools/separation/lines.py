"""The channels and transmission queues that each queue manager can use for each queue.

A line counts if the configuration allows it, whatever the channel status. A candidate that loses
only by status or priority counts, because its rival may be down tomorrow.

Planning 100,000 queues from each of 1,000 queue managers would be too slow, so one put stands for
many. Cluster queues are of one *kind* if they have the same hosts, clusters, PUT, CLWLRANK and
CLWLPRTY. Queue managers form a *group* if they have the same clusters, and no view of their own.
Only the queues that a queue manager defines, or has in its own view, are planned by name.

Source: SEMANTICS 3, 4, 7, P16; IBM's page on transmission queues.
"""

from collections import defaultdict
from collections.abc import Collection, Iterator, Mapping
from dataclasses import replace
from itertools import product
from typing import Final, NamedTuple

from clwl_spark.mq.algorithm.resolution import Request
from clwl_spark.mq.algorithm.rules import CONFIGURED
from clwl_spark.mq.algorithm.transmit import (
    TransmissionQueues,
    current_xmitq,
    xmitq_after_next_start,
)
from clwl_spark.mq.vocabulary import DEFAULT_OBSERVER, ObjectType, PlanKind, QueueType
from clwl_spark.routing.paths.put_plans import PutPlan, plan_requests
from clwl_spark.routing.planning.plans import RuleSet
from clwl_spark.rows import group_by, without_empty
from clwl_spark.snapshots.snapshot import Snapshot, is_in
from clwl_spark.snapshots.transmission_queues import read_transmission_queues
from clwl_spark.tables import CLUSTER_CHANNELS, QUEUES
from clwl_spark.tables import columns as c

_MAX_PUTS_PER_PASS: Final = 20_000

_Put = tuple[str, str]
"""A queue manager, and the queue that an application opens there."""


class Line(NamedTuple):
    """A transmission queue, and the channel that takes messages from it to a destination.

    Attributes:
        channel: blank if a definition names the transmission queue.
        next_xmitq: the transmission queue after the channel's next start.
    """

    xmitq: str
    channel: str
    dest_qmgr: str
    next_xmitq: str


class _Route(NamedTuple):
    """A destination, reached by a cluster channel or else by a named transmission queue."""

    dest_qmgr: str
    channel: str = ""
    xmitq: str = ""

    def line(self, settings: TransmissionQueues) -> Line:
        if self.xmitq:
            return Line(self.xmitq, "", self.dest_qmgr, self.xmitq)
        current = current_xmitq(self.channel, self.dest_qmgr, settings)
        next_xmitq = xmitq_after_next_start(self.channel, settings)
        return Line(current, self.channel, self.dest_qmgr, next_xmitq)


class _Kind(NamedTuple):
    clusters: set[str]
    queues: list[str]


def queues_by_line(
    snapshot: Snapshot, qmgrs: Collection[str], rule_set: RuleSet
) -> Iterator[tuple[str, dict[Line, set[str]]]]:
    """Yield each queue manager, with the queues whose messages can use each of its lines."""
    own_names, by_name = _own_queues(snapshot, qmgrs)
    groups = _sender_groups(snapshot, qmgrs)
    kinds = _queue_kinds(snapshot)
    samples = [
        _sample_puts(group, snapshot.clusters(group[0]), kinds, own_names) for group in groups
    ]
    puts_to_plan = [put for of_group in samples for put in of_group]
    puts_to_plan += [(qmgr, queue) for qmgr in qmgrs for queue in by_name[qmgr]]
    routes = _possible_routes(snapshot, puts_to_plan, rule_set)
    settings = read_transmission_queues(snapshot, qmgrs)

    for group, of_group in zip(groups, samples, strict=True):
        common: dict[_Route, set[str]] = defaultdict(set)
        for put, queues in of_group.items():
            for route in routes[put]:
                common[route].update(queues)
        for qmgr in group:
            by_route = {route: names - own_names[qmgr] for route, names in common.items()}
            for queue in by_name[qmgr]:
                for route in routes[qmgr, queue]:
                    by_route.setdefault(route, set()).add(queue)
            used = without_empty(by_route)
            yield qmgr, {route.line(settings[qmgr]): names for route, names in used.items()}


def _sample_puts(
    group: list[str], clusters: set[str], kinds: list[_Kind], own_names: Mapping[str, set[str]]
) -> dict[_Put, list[str]]:
    """Pick a put from a group to each kind in its clusters, with the queues that it stands for."""
    samples = {}
    for kind in kinds:
        if kind.clusters.isdisjoint(clusters):
            continue
        for qmgr, queue in product(group, kind.queues):
            if queue not in own_names[qmgr]:
                samples[qmgr, queue] = kind.queues
                break
    return samples


def _own_queues(
    snapshot: Snapshot, qmgrs: Collection[str]
) -> tuple[Mapping[str, set[str]], Mapping[str, set[str]]]:
    """Return the queues that each queue manager defines or displays, and those to plan by name."""
    own_names = defaultdict(set)
    by_name = defaultdict(set)
    columns = (c.OBSERVER, c.QMGR, c.QUEUE, c.QTYPE, c.CLUSTER)
    for observer, owner, queue, qtype, cluster in snapshot.distinct(
        QUEUES.name, columns, lambda col: is_in(col(c.QMGR), qmgrs) | is_in(col(c.OBSERVER), qmgrs)
    ):
        qmgr = owner if observer == DEFAULT_OBSERVER else observer
        own_names[qmgr].add(queue)
        # A QLOCAL that is in no cluster needs no channel.
        if cluster or qtype != QueueType.QLOCAL:
            by_name[qmgr].add(queue)
    return own_names, by_name


def _sender_groups(snapshot: Snapshot, qmgrs: Collection[str]) -> list[list[str]]:
    with_view: set[str] = set()
    for table in (QUEUES.name, CLUSTER_CHANNELS.name):
        with_view |= snapshot.names(table, c.OBSERVER, lambda col: col(c.OBSERVER) != col(c.QMGR))
    snapshot.lookup(CLUSTER_CHANNELS, c.QMGR, qmgrs)  # One fetch fills the cache for `clusters`.

    def group_key(qmgr: str) -> str | frozenset[str]:
        return qmgr if qmgr in with_view else frozenset(snapshot.clusters(qmgr))

    return list(group_by(sorted(qmgrs), group_key).values())


def _queue_kinds(snapshot: Snapshot) -> list[_Kind]:
    instances = defaultdict(set)
    columns = (c.QUEUE, c.QTYPE, c.RNAME, c.CLUSTER, c.QMGR, c.PUT_ENABLED, c.CLWLRANK, c.CLWLPRTY)
    for queue, qtype, rname, *instance in snapshot.distinct(
        QUEUES.name,
        columns,
        lambda col: (col(c.OBSERVER) == DEFAULT_OBSERVER) & (col(c.CLUSTER) != ""),
    ):
        is_qmgr_alias = qtype == QueueType.QREMOTE and not rname
        if not is_qmgr_alias:
            instances[queue].add(tuple(instance))
    kinds = group_by(sorted(instances), lambda queue: frozenset(instances[queue]))
    return [_Kind({cluster for cluster, *_ in kind}, queues) for kind, queues in kinds.items()]


def _possible_routes(
    snapshot: Snapshot, puts: list[_Put], rule_set: RuleSet
) -> dict[_Put, set[_Route]]:
    """Plan puts in batches, without a workload exit, and keep only their remote routes."""
    rules = replace(rule_set, exit_function=None)
    routes = {}
    for start in range(0, len(puts), _MAX_PUTS_PER_PASS):
        requests = [
            Request(snapshot.snapshot_id, qmgr, ObjectType.QUEUE.value, queue)
            for qmgr, queue in puts[start : start + _MAX_PUTS_PER_PASS]
        ]
        plans = plan_requests(requests, snapshot.topology_for(requests), rules)
        for request, planned in plans.items():
            routes[request.qmgr, request.object_name] = _remote_routes(planned)
    return routes


def _remote_routes(planned: PutPlan) -> set[_Route]:
    plan = planned.plan
    if plan[c.KIND] == PlanKind.XMITQ and plan[c.REASON] == 0:
        return {_Route(plan[c.RESOLVED_QMGR], xmitq=plan[c.XMITQ])}
    return {
        _Route(candidate[c.DEST_QMGR], candidate[c.CHANNEL])
        for candidate in planned.candidates
        if candidate[c.ELIMINATED_BY] not in CONFIGURED and not candidate[c.IS_LOCAL]
    }
