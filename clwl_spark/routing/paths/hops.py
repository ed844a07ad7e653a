"""Turn a put's plan into a `Hop`: where each of its routes leads, and with what share.

This follows only the definitions. `flow_hops.py` adds whether the messages really get there.
"""

from collections.abc import Sequence

from clwl_spark.mq.algorithm.resolution import header_qmgr
from clwl_spark.mq.vocabulary import ClusterRoute, End, PlanKind, Via
from clwl_spark.routing.paths.model import Branch, Hop, Put, RouteEnd
from clwl_spark.routing.paths.network import Network
from clwl_spark.routing.paths.put_plans import EXPECTED_SHARE, topic_string
from clwl_spark.rows import Row
from clwl_spark.tables import columns as c


def build_hop(
    put: Put, plan: Row, routes: Sequence[Row], network: Network, candidates: Sequence[Row] = ()
) -> Hop:
    if plan[c.REASON] != 0:
        branches = [Branch(1.0, end=_dead_end(put, plan[c.REASON]))]
    elif plan[c.KIND] == PlanKind.LOCAL:
        end = RouteEnd(_end_kind(plan), put.qmgr, plan[c.RESOLVED_OBJECT])
        branches = [Branch(1.0, end=end)]
    elif plan[c.KIND] == PlanKind.XMITQ:
        branches = [_point_to_point_branch(put, plan, network)]
    else:
        used_routes = (route for route in routes if route[EXPECTED_SHARE] > 0)
        branches = [_cluster_branch(put, plan, route, network) for route in used_routes]
    return Hop(put, plan, routes, branches, candidates)


def _point_to_point_branch(put: Put, plan: Row, network: Network) -> Branch:
    queue = plan[c.RESOLVED_OBJECT]
    object_qmgr = plan[c.RESOLVED_QMGR]
    xmitq = plan[c.XMITQ]
    receiver = network.other_end(put.qmgr, xmitq, object_qmgr)
    if receiver is None:
        return Branch(1.0, end=RouteEnd(End.LEAVES, put.qmgr, queue, object_qmgr, xmitq=xmitq))
    # Its `via` is LOCAL, because only cluster channels prefer the local instance (rule 6).
    return Branch(1.0, to=put.forwarded(receiver, queue, object_qmgr))


def _cluster_branch(put: Put, plan: Row, route: Row, network: Network) -> Branch:
    share = route[EXPECTED_SHARE]
    if route.get(c.PUT_REASON):
        return Branch(share, route, end=_dead_end(put, route[c.PUT_REASON]))

    dest = route[c.DEST_QMGR]
    end = RouteEnd(_end_kind(plan), dest, route[c.DEST_OBJECT])
    # Only a topic host forwards a publication. Any other receiver gives it to its subscribers.
    is_for_subscribers = end.end == End.TOPIC and plan[c.CLROUTE] != ClusterRoute.TOPICHOST
    if route[c.IS_LOCAL] or is_for_subscribers:
        return Branch(share, route, end=end)
    if dest in network.defined:
        topic = topic_string(plan)
        if topic is not None:
            return Branch(share, route, to=put.published(dest, topic))
        object_qmgr = header_qmgr(
            plan[c.KIND], plan[c.RESOLVED_QMGR], dest, put.bind, plan[c.BIND_DEFAULT]
        )
        forwarded = put.forwarded(dest, plan[c.RESOLVED_OBJECT], object_qmgr, Via.CLUSTER.value)
        return Branch(share, route, to=forwarded)

    # The destination's definitions are missing, so the path cannot be followed any further.
    if plan[c.KIND] == PlanKind.QMGR:
        end = RouteEnd(
            End.LEAVES, put.qmgr, end.object_name, plan[c.RESOLVED_QMGR], xmitq=route[c.XMITQ]
        )
    return Branch(share, route, end=end)


def _dead_end(put: Put, reason: int) -> RouteEnd:
    return RouteEnd(End.DEAD_END, put.qmgr, put.object_name, put.object_qmgr, reason)


def _end_kind(plan: Row) -> End:
    return End.QUEUE if topic_string(plan) is None else End.TOPIC
