"""The path engine: follow any number of puts to their dispositions, in one batch per hop.

Create a `Paths` from a snapshot and a rule set, and pass the puts to its method `flows`.

A change is a second `Paths` on a changed `Snapshot`, and `compare_flows` finds the differences.

Source: SEMANTICS 11; Hughson's deck, "Routing Into and Out of clusters".
"""

from collections import defaultdict
from collections.abc import Callable, Collection, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from typing import Final

from clwl_spark.mq.algorithm.resolution import Request, dynamic_pattern, header_qmgr
from clwl_spark.mq.vocabulary import (
    ClusterRoute,
    Disposition,
    End,
    ObjectType,
    Persistence,
    PlanKind,
    QueueType,
    SubType,
    Via,
)
from clwl_spark.paths.dynamic_queues import persistence_problem
from clwl_spark.paths.flows import Flow, Step, build_flow, evaluate_hop, publication_arrivals
from clwl_spark.paths.model import MAX_HOPS, Branch, Ending, Hop, Put, RouteEnd
from clwl_spark.paths.network import Network, with_later_hops
from clwl_spark.paths.opens import not_ingested_ending
from clwl_spark.paths.put_plans import EXPECTED_SHARE, PutPlan, plan_requests, topic_string
from clwl_spark.paths.queues import Arrival, Subscription, channel_fallback, find_subscribers
from clwl_spark.planning.plans import RuleSet
from clwl_spark.rows import Row
from clwl_spark.spark.embedded import queries_released
from clwl_spark.spark.materialize import keep_lazy
from clwl_spark.tables import SUBSCRIPTIONS
from clwl_spark.tables import columns as c


def build_hop(
    put: Put, plan: Row, routes: Sequence[Row], network: Network, candidates: Sequence[Row] = ()
) -> Hop:
    """Build one hop of a put's path from its routes: where each leads, and with what share."""
    if plan[c.REASON] != 0:
        branches = [Branch(1.0, end=_dead_end(put, plan[c.REASON]))]
    elif plan[c.KIND] == PlanKind.LOCAL:
        branches = [Branch(1.0, end=RouteEnd(_end_kind(plan), put.qmgr, plan[c.RESOLVED_OBJECT]))]
    elif plan[c.KIND] == PlanKind.XMITQ:
        branches = [_point_to_point_branch(put, plan, network)]
    else:
        branches = [_cluster_branch(put, plan, x, network) for x in routes if x[EXPECTED_SHARE] > 0]
    return Hop(put, plan, routes, branches, candidates)


def _point_to_point_branch(put: Put, plan: Row, network: Network) -> Branch:
    """Return the next put of a message sent over a SDR or SVR, or that it leaves the snapshot."""
    name, for_qmgr, xmitq = plan[c.RESOLVED_OBJECT], plan[c.RESOLVED_QMGR], plan[c.XMITQ]
    other = network.other_end(put.qmgr, xmitq, for_qmgr)
    if other is None:
        return Branch(1.0, end=RouteEnd(End.LEAVES, put.qmgr, name, for_qmgr, xmitq=xmitq))
    # Its `via` is LOCAL, because only cluster channels prefer the local instance (rule 6).
    return Branch(1.0, to=put.forwarded(other, name, for_qmgr))


def _cluster_branch(put: Put, plan: Row, route: Row, network: Network) -> Branch:
    """Return where one cluster route takes a put's messages: to a further put, or a final place."""
    dest, name, share = route[c.DEST_QMGR], route[c.DEST_OBJECT], route[EXPECTED_SHARE]
    end = RouteEnd(_end_kind(plan), dest, name)
    is_copy = end.end == End.TOPIC and plan[c.CLROUTE] != ClusterRoute.TOPICHOST
    if route.get(c.PUT_REASON):
        end = _dead_end(put, route[c.PUT_REASON])
    elif not (route[c.IS_LOCAL] or is_copy):
        if dest in network.defined:
            return Branch(share, route, _next_put(put, plan, dest))
        if plan[c.KIND] == PlanKind.QMGR:
            end = RouteEnd(End.LEAVES, put.qmgr, name, plan[c.RESOLVED_QMGR], xmitq=route[c.XMITQ])
    return Branch(share, route, end=end)


def _next_put(put: Put, plan: Row, dest: str) -> Put:
    """Return the put that a cluster channel makes at its receiving end."""
    string, via = topic_string(plan), Via.CLUSTER.value
    if string is not None:
        return Put(dest, string, put.qmgr, via, ObjectType.TOPIC.value, length=put.length)
    object_qmgr = header_qmgr(
        plan[c.KIND], plan[c.RESOLVED_QMGR], dest, put.bind, plan[c.BIND_DEFAULT]
    )
    return put.forwarded(dest, plan[c.RESOLVED_OBJECT], object_qmgr, via)


def _dead_end(put: Put, reason: int) -> RouteEnd:
    """Build the marker for a route that goes no further, because its put fails with `reason`."""
    return RouteEnd(End.DEAD_END, put.qmgr, put.object_name, put.object_qmgr, reason)


def _end_kind(plan: Row) -> End:
    """Return whether a put resolves to a queue or to a topic."""
    return End.QUEUE if topic_string(plan) is None else End.TOPIC


PlanShortcut = Callable[[Collection[Request]], Mapping[Request, PutPlan]]
"""Returns the plans that it can supply more cheaply than a planning pass, such as cached ones."""

_MAX_REQUESTS_PER_PASS: Final = 50_000
_FLOWS_AT_ONCE: Final = 2_500


@dataclass(frozen=True)
class Paths:
    """The paths through one network. Each put is planned once, however many flows share it.

    `shortcut` is asked for plans first. `plans`, `steps` and `subscribers` are caches. `head` has
    a snapshot with the same subscriptions, and matches them instead.
    """

    network: Network
    rule_set: RuleSet = field(default_factory=RuleSet)
    shortcut: PlanShortcut | None = None
    plans: dict[Request, PutPlan] = field(default_factory=dict, repr=False)
    steps: dict[Put, Step] = field(default_factory=dict, repr=False)
    subscribers: dict[Arrival, list[Subscription]] = field(default_factory=dict, repr=False)
    head: "Paths | None" = field(default=None, repr=False)

    def flow(self, put: Put, most_hops: int = MAX_HOPS) -> Flow:
        """Trace where one put's messages end. For several puts, `flows` is much faster."""
        return self.flows([put], most_hops)[put]

    def flows(self, puts: Iterable[Put], most_hops: int = MAX_HOPS) -> dict[Put, Flow]:
        """Trace where each put's messages and STREAMQ copies end, across all queue managers."""
        flows = self._flows_without_streams(puts, most_hops)
        streams = {put: found for put, flow in flows.items() if (found := self.streams(flow))}
        # Copies are not copied again.
        copies = self._flows_without_streams((x for y in streams.values() for x, _ in y), most_hops)
        for put, found in streams.items():
            endings: dict[Ending, float] = defaultdict(float)
            for copy, share in found:
                for ending, part in copies[copy].endings.items():
                    is_dropped = ending.disposition == Disposition.REFUSED
                    dropped = is_dropped and replace(ending, disposition=Disposition.DISCARDED)
                    endings[dropped or ending] += share * part
            flows[put] = replace(flows[put], streamed={**endings})
        return flows

    def each_flow(self, puts: Iterable[Put]) -> Iterator[Flow]:
        """Yield the traced paths of many puts, in batches that are not cached, to bound memory."""
        # Puts to the same name share their later hops.
        ordered = sorted({*puts}, key=lambda x: (x.object_name, x))
        for start in range(0, len(ordered), _FLOWS_AT_ONCE):
            network = replace(self.network)  # with an empty cache
            part = Paths(network, self.rule_set, self.shortcut, {**self.plans}, {**self.steps})
            with queries_released(network.snapshot.spark):
                flows = iter(part.flows(ordered[start : start + _FLOWS_AT_ONCE]).values())
            yield from flows

    def merged_by_persistence(
        self, traffic: Mapping[Put, float], *changed: Network
    ) -> dict[Put, float]:
        """Return message counts by put, without their persistence where it makes no difference.

        It matters for a dynamic queue, and if a channel cannot dead-letter a message, here or in
        `changed`.
        """

        def can_block(flow: Flow) -> bool:
            links = {x.link for x in flow.crossings}
            return any(
                channel_fallback(network, x.dest, x.channel, 0).consequence
                for network in (self.network, *changed)
                for x in links
            ) or any(x.disposition == Disposition.BLOCKING for x in flow.eventual)

        def matters(put: Put, flow: Flow) -> bool:
            if put.persistence == Persistence.NO:
                return can_block(flow)
            return any(x.is_on_dynamic_queue for x in flow.eventual)

        twins = {x: replace(x, persistence=Persistence.UNKNOWN) for x in traffic if x.persistence}
        flows = self.flows(twins.values())
        merged: dict[Put, float] = {}
        for put, count in traffic.items():
            key = twins[put] if put in twins and not matters(put, flows[twins[put]]) else put
            merged[key] = merged.get(key, 0) + count
        return merged

    def replies(
        self, flow: Flow, queue: str, qmgr: str = "", most_hops: int = MAX_HOPS
    ) -> list[tuple[Flow, float]]:
        """Trace the replies to a request from each queue manager that gets it, with shares.

        `queue` and `qmgr` are the request's ReplyToQ and ReplyToQMgr, which MQ fills in if blank.
        """
        shares = self.reply_puts(flow, queue, qmgr)
        return [(x, shares[put]) for put, x in self.flows(sorted(shares), most_hops).items()]

    def reply_puts(self, flow: Flow, queue: str, qmgr: str = "") -> dict[Put, float]:
        """Return the reply put of each queue manager that gets a request, with its share."""
        alias = self.network.queue(flow.put.qmgr, queue)
        if not qmgr and alias.get(c.QTYPE) == QueueType.QREMOTE and alias[c.RNAME]:
            queue, qmgr = alias[c.RNAME], alias[c.RQMNAME]
        shares: dict[Put, float] = defaultdict(float)
        for ending, share in flow.eventual.items():
            if ending.has_arrived:
                shares[Put(ending.qmgr, queue, qmgr or flow.put.qmgr)] += share
        return {**shares}

    def explore(self, puts: Iterable[Put], most_hops: int = MAX_HOPS) -> None:
        """Compute and cache the routes of these puts, and of every later hop that they reach."""
        level = dict.fromkeys(puts, 1)
        seen = {**level}
        while level:
            following: dict[Put, int] = {}
            for put, step in self.steps_at(level).items():
                for to in step.next_puts:
                    number = level[put] + (to.qmgr != put.qmgr)
                    if number < seen.get(to, most_hops + 1):
                        seen[to] = following[to] = number
            level = following

    def steps_at(self, puts: Collection[Put]) -> dict[Put, Step]:
        """Return what becomes of each put's messages on their first hop only; cached."""
        network, name = self.network, self.network.snapshot_id
        if new := {x: x.request(name) for x in puts if x not in self.steps}:
            plans = self.plans_of(new.values())
            hops = [
                build_hop(put, plans[x].plan, plans[x].routes, network, plans[x].candidates)
                for put, x in new.items()
            ]
            self.steps.update(zip(new, self.steps_of(hops), strict=True))
        return {x: self.steps[x] for x in puts}

    def steps_of(self, hops: Collection[Hop]) -> list[Step]:
        """Work out what becomes of the messages at each of these hops, given their routes."""
        network, has_exit = self.network, self.rule_set.exit_function is not None
        hosts = {x[c.DEST_QMGR] for hop in hops for x in hop.routes}
        network.prefetch(hosts | {x.place.qmgr for x in hops})
        self.match_subscriptions(
            {x for hop in hops for x in publication_arrivals(hop, network.snapshot_id)}
        )
        steps = (evaluate_hop(network, x, self.subscribers, has_exit=has_exit) for x in hops)
        return [*map(self._with_dynamic_queue, steps)]

    def _with_dynamic_queue(self, step: Step) -> Step:
        """Report a delivery to an assumed dynamic queue under its pattern, such as `AMQ.*`."""
        plan, qmgr = step.hop.plan, step.hop.place.qmgr
        if plan[c.KIND] != PlanKind.LOCAL or topic_string(plan) is not None:
            return step
        name, ending = plan[c.RESOLVED_OBJECT], step.transfers[0].ending
        pattern = dynamic_pattern(name, self.rule_set.semantics.dynamic_prefixes)
        is_delivered = ending is not None and ending.disposition == Disposition.DELIVERED
        if not (pattern and is_delivered) or self.network.queue(qmgr, name):
            return step
        ending, doubts = Ending(Disposition.DELIVERED, qmgr, pattern), step.doubts
        is_persistent = step.hop.place.persistence == Persistence.YES
        if not self.network.is_ingested(qmgr):
            ending = not_ingested_ending(qmgr, qmgr)
        elif is_persistent and (problem := persistence_problem(self.network, qmgr)):
            ending, doubts = (problem, doubts) if problem.is_harm else (ending, [*doubts, problem])
        return Step(step.hop, [step.transfers[0]._replace(ending=ending)], doubts)

    def plans_of(self, requests: Collection[Request]) -> dict[Request, PutPlan]:
        """Return each put's possible routes, running the workload rules for uncached ones."""
        new = self.unplanned(requests)
        rules = replace(self.rule_set, is_onward=True)
        for start in range(0, len(new), _MAX_REQUESTS_PER_PASS):
            batch = new[start : start + _MAX_REQUESTS_PER_PASS]
            self.plans.update(
                plan_requests(batch, self.network.snapshot.topology_for(batch), rules)
            )
        return {x: self.plans[x] for x in requests}

    def unplanned(self, requests: Collection[Request]) -> list[Request]:
        """Return the requests that need a planning pass, with their probable later hops."""
        new = [x for x in dict.fromkeys(requests) if x not in self.plans]
        if new and self.shortcut:
            self.plans.update(self.shortcut(new))
            new = [x for x in new if x not in self.plans]
        if not self.rule_set.exit_function:  # An exit sees only the puts that are really made.
            new = [x for x in with_later_hops(self.network, new) if x not in self.plans]
        return new

    def match_subscriptions(self, arrivals: Collection[Arrival]) -> None:
        """Find and cache the subscriptions that get each publication."""
        if head := self.head:
            same = {x: replace(x, snapshot_id=head.network.snapshot_id) for x in arrivals}
            head.match_subscriptions(same.values())
            self.subscribers.update({x: head.subscribers[y] for x, y in same.items()})
            return
        for x in arrivals:  # The query is slow, and most publishers have no local subscriber.
            if {*self.network.snapshot.grouped(SUBSCRIPTIONS, x.qmgr, c.SUBTYPE)} <= {
                SubType.PROXY
            }:
                self.subscribers[x] = []
        if new := [x for x in arrivals if x not in self.subscribers]:
            puts = [Request(x.snapshot_id, x.qmgr, ObjectType.TOPIC.value, x.topic) for x in new]
            found = find_subscribers(new, self.network.snapshot.topology_for(puts), keep_lazy)
            self.subscribers.update({x: found.get(x, []) for x in new})

    def _flows_without_streams(self, puts: Iterable[Put], most_hops: int) -> dict[Put, Flow]:
        """Trace where each put's messages end, ignoring the copies that STREAMQ makes."""
        distinct = dict.fromkeys(puts)
        self.explore(distinct, most_hops)
        return {x: build_flow(x, self.steps, self.network, most_hops) for x in distinct}

    def streams(self, flow: Flow) -> list[tuple[Put, float]]:
        """Return the puts to STREAMQs that a put's delivered messages cause, with shares."""
        return [
            (Put(x.qmgr, name, length=flow.put.length), share)
            for x, share in flow.endings.items()
            if x.has_arrived and (name := self.network.queue(x.qmgr, x.queue).get(c.STREAMQ))
        ]
