"""Find the queue managers whose shares are wrong when only first hops are routed.

Every plain `route` asks, so later hops are planned only for puts that probably reach one.
"""

from collections import defaultdict
from collections.abc import Iterable, Iterator, Mapping
from typing import Final

import pyarrow.compute as pc

from clwl_spark.mq.algorithm.resolution import REQUEST, Request
from clwl_spark.mq.vocabulary import PlanKind, QueueType, Via
from clwl_spark.paths.engine import Paths
from clwl_spark.paths.flows import Flow
from clwl_spark.paths.later_hops import with_later_hops
from clwl_spark.paths.model import Hop, Put
from clwl_spark.paths.network import Network, open_network
from clwl_spark.pipeline.ledger.runs import newest_run
from clwl_spark.planning.plans import RuleSet
from clwl_spark.routing.arrow_rows import as_tuples
from clwl_spark.snapshots.catalog import snapshot_catalog, timeline_starts
from clwl_spark.store.lake import Lake
from clwl_spark.tables import QUEUES, ROUTE_CANDIDATES, ROUTE_PLANS
from clwl_spark.tables import columns as c
from clwl_spark.tables.runs import NEWEST_PUT_TIME
from clwl_spark.tables.timestamps import to_epoch_micros

_MAX_PLANS: Final = 20_000
_MAX_FOLLOWED: Final = 50
_Channels = frozenset[tuple[str, str]]
"""The (dest_qmgr, channel) pairs that one choice has."""


def gateways_with_own_puts(lake: Lake, rule_set: RuleSet) -> list[str]:
    """Return queue managers that balance own and forwarded puts over a common channel.

    Only the snapshot of the last run's newest put is checked, and only if Arrow can read the lake.
    """
    last = None if lake.backend.needs_jobs else newest_run(lake)
    if not last or not last[NEWEST_PUT_TIME]:
        return []
    time, heads = (
        to_epoch_micros(last[NEWEST_PUT_TIME]),
        timeline_starts(snapshot_catalog(lake).refs),
    )
    name = next((x.snapshot_id for x in reversed(heads) if x.valid_from <= time), "")
    own, onward = _first_hops(lake, name)
    if not own or not onward:
        return []
    paths = Paths(open_network(lake, name), rule_set)
    puts = [Put.of(x) for x in onward[:_MAX_FOLLOWED] if _may_pass(paths.network, x, own)]
    found = set()
    for hop in _forwarded_hops(paths.flows(puts).values()):
        channels = {(x[c.DEST_QMGR], x[c.CHANNEL]) for x in hop.routes}
        # The copies of a publication are not alternatives.
        balances = len(channels) > max(hop.plan["choices"] or 0, 1)
        if any(x & channels and (balances or len(x) > 1) for x in own.get(hop.place.qmgr, ())):
            found.add(hop.place.qmgr)
    return sorted(found)


def _forwarded_hops(flows: Iterable[Flow]) -> Iterator[Hop]:
    """Yield the hops on queue managers that channels take the messages to."""
    for flow in flows:
        sent = {y.to.qmgr for x in flow.steps for y in x.hop.branches if y.to}
        yield from (x.hop for x in flow.steps[1:] if x.hop.place.qmgr in sent)


def _first_hops(lake: Lake, name: str) -> tuple[dict[str, set[_Channels]], list[Request]]:
    """Return each sender's choices in a snapshot, and a put for each target that forwards."""
    names = [c.PLAN_ID, c.KIND, c.RESOLVED_QMGR, *REQUEST]
    rows = lake.few_in_memory(ROUTE_PLANS.name, c.SNAPSHOT_ID, [name], _MAX_PLANS, names=names)
    if rows is None or len(rows[c.QMGR].unique()) <= 1:
        return {}, []
    plans = {x[0]: (x[1], x[2], Request(*x[3:])) for x in as_tuples(rows.select(names))}
    queues = lake.in_memory(QUEUES.name, c.SNAPSHOT_ID, [name], names=[c.QMGR, c.QUEUE, c.QTYPE])
    queues = queues.filter(pc.field(c.QTYPE) != QueueType.QLOCAL.value)
    aliases = {*as_tuples(queues.select([c.QMGR, c.QUEUE]))}
    if not aliases:
        return {}, []
    onward = {
        ("", x.qmgr, x.object_qmgr or x.object_name): x
        for kind, _, x in plans.values()
        if kind == PlanKind.XMITQ
    }
    names = [c.PLAN_ID, c.CHOICE, c.DEST_QMGR, c.DEST_OBJECT, c.CHANNEL]
    rows = lake.in_memory(
        ROUTE_CANDIDATES.name, c.PLAN_ID, [*plans], names=[*names, c.ELIMINATED_BY]
    )
    choices, own = defaultdict(set), defaultdict(set)
    for plan, copy, dest, queue, channel in as_tuples(
        rows.filter(pc.field(c.ELIMINATED_BY).is_null()).select(names)
    ):
        _, target, request = plans[plan]
        choices[request, copy].add((dest, channel))
        if (dest, queue) in aliases or (dest, target) in aliases:
            onward[dest, target or "", queue] = request
    # The trace of such a gateway already has the puts that it forwards.
    traced = {x.qmgr for x, _ in choices if x.via == Via.CLUSTER}
    for (request, _), channels in choices.items():
        if request.qmgr not in traced:
            own[request.qmgr].add(frozenset(channels))
    likely_first = sorted(onward, key=lambda x: (x[0] not in own, x))
    return own, [*dict.fromkeys(onward[x] for x in likely_first)]


def _may_pass(network: Network, request: Request, own: Mapping[str, set[_Channels]]) -> bool:
    """Guess from the definitions whether a sender forwards a put to where its own puts go."""
    for put in (x for x in with_later_hops(network, [request])[1:] if x.qmgr in own):
        name = network.queue(put.qmgr, put.object_name).get(c.TARGET) or put.object_name
        is_local = network.queue(put.qmgr, name).get(c.QTYPE) == QueueType.QLOCAL
        if not is_local or put.object_qmgr not in ("", put.qmgr):
            # A queue manager alias can blank the name, so that any host of the queue is eligible.
            name = network.queue(put.qmgr, name).get(c.RNAME) or name
            blanked = put._replace(object_name=name, object_qmgr="")
            hosts = {x.qmgr for x in with_later_hops(network, [put, blanked])} - {put.qmgr}
            if any(dest in hosts for x in own[put.qmgr] for dest, _ in x):
                return True
    return False
