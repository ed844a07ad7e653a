"""The path engine of a lake's snapshot, kept warm between requests, and the flows of an object."""

from collections.abc import Iterable, Iterator, Sequence
from typing import Final

from clwl_spark.lakehouse.context import Context
from clwl_spark.routing.paths.changes.scope import puts_through
from clwl_spark.routing.paths.engine import Paths
from clwl_spark.routing.paths.entry_points import entry_points
from clwl_spark.routing.paths.flow_hops import FlowHop
from clwl_spark.routing.paths.flows import Flow, build_flow
from clwl_spark.routing.paths.model import MAX_HOPS, Put
from clwl_spark.routing.paths.network import Network, open_network
from clwl_spark.tables import columns as c
from clwl_spark.tools.explain.explain import PlanCache, cached_paths
from clwl_spark.tools.what_if.simulate import Proposal, apply_proposal

_MAX_PUTS: Final = 20_000


def snapshot_paths(context: Context, snapshot: str | None, changes: Sequence[str] = ()) -> Paths:
    """Return a route predictor (`Paths`) for a configuration snapshot, after any given MQSC."""
    lake = context.source
    rule_set = context.rule_set()
    if changes:
        sides, _ = apply_proposal(context, Proposal(changes, snapshot=snapshot))
        # The changed snapshot keeps the links between queue managers that the user has stated.
        links = snapshot_paths(context, snapshot).network.stated
        return Paths(Network(sides.changed, links), rule_set)
    # The version is None if the lake's snapshots cannot be cached.
    version = context.cache(PlanCache).current(lake)
    # An exit may answer differently each time, so its plans are not kept.
    if version is None or rule_set.exit_function:
        return Paths(open_network(lake, context.snapshot(snapshot)), rule_set)
    return cached_paths(version.snapshot(lake, snapshot), rule_set.semantics)


def flows_through(
    paths: Paths, recorded: Iterable[Put], kind: str, name: str, *, possible: bool = False
) -> tuple[dict[Put, Flow], bool, int]:
    """Find the puts whose messages use a queue, channel or queue manager, with their paths.

    `recorded` are the puts of the lake's traffic, and are searched first. If none of them uses the
    object, or with `possible`, the puts that the definitions allow are searched too.

    Returns each matching put's flow, whether the possible puts were searched, and how many of those
    were skipped because there were too many.
    """
    # `kind` is the type of the object called `name`. The scope is a cheap first filter, with the
    # puts that might use it.
    scope = puts_through(paths.network, kind, name)

    def users(puts: Sequence[Put]) -> dict[Put, Flow]:
        return {
            put: flow
            for put, flow in paths.flows(puts).items()
            if (kind, name) in _objects_used(paths, flow)
        }

    flows = users([put for put in recorded if put in scope])
    if flows and not possible:
        return flows, False, 0

    # A blank snapshot ID is enough here, because the requests are only compared with each other.
    followed = {put.request("") for put in flows}
    possible_puts = entry_points(paths.network, select=scope.senders_to)
    others = [put for put in possible_puts if put.request("") not in followed]
    flows |= users(others[:_MAX_PUTS])
    return flows, True, len(others[_MAX_PUTS:])


def eventual_flow_hops(paths: Paths, flow: Flow) -> Sequence[FlowHop]:
    """Return the hops of a put's messages, including those beyond a channel that is down."""
    # `eventual` is how the messages end once the channels run again, and `endings` is how they end
    # now. The two are the same object if none of the messages waits.
    if flow.eventual is flow.endings:
        return flow.flow_hops
    return build_flow(flow.put, paths.flow_hops, paths.network, MAX_HOPS, waits=False).flow_hops


def _objects_used(paths: Paths, flow: Flow) -> Iterator[tuple[str, str]]:
    copies = paths.flows(put for put, _ in paths.streams(flow))
    for own_flow in (flow, *copies.values()):
        for ending in own_flow.eventual:
            yield c.QUEUE, ending.queue
        for flow_hop in eventual_flow_hops(paths, own_flow):
            yield from _objects_of_flow_hop(flow_hop)


def _objects_of_flow_hop(flow_hop: FlowHop) -> Iterator[tuple[str, str]]:
    put = flow_hop.hop.place
    plan = flow_hop.hop.plan
    resolved = (*(plan[c.RESOLUTION_PATH] or ()), plan[c.RESOLVED_OBJECT])
    for name in (put.object_name, put.object_qmgr, *resolved):
        yield c.QUEUE, name
    yield c.QMGR, put.qmgr
    for crossing in flow_hop.crossings:
        yield c.QUEUE, crossing.link.xmitq
        yield c.CHANNEL, crossing.link.channel
        yield c.QMGR, crossing.link.qmgr
        yield c.QMGR, crossing.link.dest
