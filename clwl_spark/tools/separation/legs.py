"""The channels and transmission queues that a put's messages can use, on all of their hops."""

from collections.abc import Collection, Iterator, Sequence
from dataclasses import replace
from typing import NamedTuple

from clwl_spark.mq.algorithm.resolution import Request
from clwl_spark.mq.algorithm.rules import CONFIGURED
from clwl_spark.mq.algorithm.transmit import (
    TransmissionQueues,
    current_xmitq,
    xmitq_after_next_start,
)
from clwl_spark.mq.vocabulary import PlanKind
from clwl_spark.routing.paths.engine import Paths
from clwl_spark.routing.paths.model import MAX_HOPS, Hop, Put
from clwl_spark.routing.paths.network import Network
from clwl_spark.routing.paths.put_plans import EXPECTED_SHARE, PutPlan
from clwl_spark.routing.paths.visits import walk_hops
from clwl_spark.routing.planning.plans import RuleSet
from clwl_spark.rows import Row
from clwl_spark.snapshots.transmission_queues import read_transmission_queues
from clwl_spark.tables import columns as c


class Transport(NamedTuple):
    """A queue manager's transmission queue, and the channel that takes messages from it.

    Attributes:
        xmitq: the channel's queue now, or after its next start.
        channel: None if a definition names the transmission queue.
        is_lasting: the channel uses this queue after its next start.
    """

    qmgr: str
    xmitq: str
    channel: str | None
    dest_qmgr: str
    is_lasting: bool = True


def possible_legs(
    starts: Sequence[Put], network: Network, rule_set: RuleSet
) -> dict[Put, frozenset[Transport]]:
    """Return the channels and transmission queues that each put's messages can use, on all hops.

    `starts` are the applications' puts. A standby is a route that is used only if others are down.
    """
    paths = _paths_with_standbys(network, rule_set)
    paths.explore(starts)
    hops = {put: flow_hop.hop for put, flow_hop in paths.flow_hops.items()}
    queues = read_transmission_queues(network.snapshot, {put.qmgr for put in hops})

    def legs_from(start: Put) -> frozenset[Transport]:
        reached, _ = walk_hops(start, lambda put: hops[put].onward, MAX_HOPS)
        return frozenset(leg for put in reached for leg in _hop_legs(hops[put], queues[put.qmgr]))

    return {start: legs_from(start) for start in starts}


def _paths_with_standbys(network: Network, rule_set: RuleSet) -> Paths:
    """Return a route predictor (`Paths`) that also follows the routes that are only standbys.

    A standby is used only if other routes are down. A workload exit is not called.
    """
    usual_paths = Paths(network, replace(rule_set, exit_function=None))

    def with_standbys(requests: Collection[Request]) -> dict[Request, PutPlan]:
        return {
            request: replace(plan, routes=_routes_with_standbys(plan))
            for request, plan in usual_paths.plans_of(requests).items()
        }

    return Paths(network, usual_paths.rule_set, with_standbys)


def _routes_with_standbys(plan: PutPlan) -> list[Row]:
    """Return a put's routes, with equal shares, including those used only if others are down."""
    # CONFIGURED has the rules that eliminate a candidate whatever the channel status.
    rows = [
        candidate for candidate in plan.candidates if candidate[c.ELIMINATED_BY] not in CONFIGURED
    ]
    return [
        {
            **candidate,
            c.CLUSTER: candidate[c.CHANNEL_CLUSTER],
            c.XMITQ: "",
            EXPECTED_SHARE: 1 / len(rows),
        }
        for candidate in rows
    ]


def _hop_legs(hop: Hop, queues: TransmissionQueues) -> Iterator[Transport]:
    """Yield each (xmitq, channel) by which a put can leave a qmgr, now and after a restart."""
    qmgr = hop.place.qmgr
    plan = hop.plan
    # A definition names the transmission queue, so no cluster channel is involved.
    if plan[c.REASON] == 0 and plan[c.KIND] == PlanKind.XMITQ:
        dest_qmgr = next((put.qmgr for put, _ in hop.onward), plan[c.RESOLVED_QMGR])
        yield Transport(qmgr, plan[c.XMITQ], None, dest_qmgr)
    for route in hop.routes:
        if route[c.IS_LOCAL]:
            continue
        channel = route[c.CHANNEL]
        dest_qmgr = route[c.DEST_QMGR]
        next_xmitq = xmitq_after_next_start(channel, queues)
        for xmitq in (current_xmitq(channel, dest_qmgr, queues), next_xmitq):
            yield Transport(qmgr, xmitq, channel, dest_qmgr, is_lasting=xmitq == next_xmitq)
