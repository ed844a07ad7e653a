"""Flows: all paths of one put, and the share of its messages with each disposition.

A `Step` says what becomes of the messages on each route of one hop, and a `Flow` adds up the steps
of a put. The hops form a Markov chain: each passes fixed shares on, and the rest ends there. Where
messages can return to a hop, one system of linear equations per loop sums all rounds exactly.

Source: SEMANTICS 11.
"""

from collections import defaultdict, deque
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from itertools import accumulate
from math import isfinite
from typing import NamedTuple

import numpy as np
from numpy.typing import NDArray

from clwl_spark.mq.vocabulary import (
    ClusterRoute,
    Disposition,
    End,
    ObjectType,
    Persistence,
    PlanKind,
    QueueType,
    Reach,
    Via,
)
from clwl_spark.paths.channels import Crossing, Link, cluster_crossing, sender_crossing
from clwl_spark.paths.model import (
    Branch,
    Ending,
    Hop,
    Put,
    RouteEnd,
    fault_key,
    rank_endings,
    refused_ending,
    unknown_ending,
)
from clwl_spark.paths.network import Network, capture_advice
from clwl_spark.paths.opens import (
    failed_put_ending,
    not_ingested_ending,
    publication_doubts,
    repository_lookup_problem,
    routing_doubts,
)
from clwl_spark.paths.put_plans import topic_string
from clwl_spark.paths.queues import (
    Arrival,
    Fallback,
    Subscription,
    as_nonpersistent,
    channel_fallback,
    delivery_ending,
    queue_rejection,
)
from clwl_spark.rows import Row
from clwl_spark.tables import QUEUES, TOPICS
from clwl_spark.tables import columns as c

Transitions = Sequence[Mapping[int, float]]
"""For each hop, the share of its messages that goes on to each other hop, by index."""
SHARE_DECIMALS = 12
"""Decimal places to which shares are rounded."""
_NOTHING_LEFT = 1e-9


@dataclass(frozen=True, slots=True)
class Loop:
    """Hops that lead back to one another.

    Attributes:
        places: the indexes of the hops on one round, without the first repeated at the end.
        share: of the messages that enter it.
        is_closed: nothing leads out of it, so its messages never end.
    """

    places: tuple[int, ...]
    share: float
    is_closed: bool


@dataclass(frozen=True, slots=True)
class ExpectedVisits:
    """The average visits of one message to each hop (infinite in a closed loop), and its loops."""

    visits: list[float]
    loops: list[Loop] = field(default_factory=list)


def expected_visits(transitions: Transitions) -> ExpectedVisits:
    """Return how often a message passes each hop of its possible paths on average, and any loops.

    The hops form a Markov chain, and every message starts at hop 0.
    """
    if all(to > at for at, shares in enumerate(transitions) for to in shares):
        return _visits_without_loops(transitions)
    inflow = np.zeros(len(transitions))
    inflow[0] = 1.0
    visits = np.zeros(len(transitions))
    loops = []
    for group in _strongly_connected_groups(transitions):
        entering = round(float(inflow[group].sum()), SHARE_DECIMALS)
        goes_round = len(group) > 1 or group[0] in transitions[group[0]]
        is_closed = goes_round and _is_closed_loop(transitions, group)
        if goes_round and entering > 0:
            loops.append(Loop(_shortest_cycle(transitions, min(group)), entering, is_closed))
        if is_closed:
            visits[group] = np.inf if entering > 0 else 0.0
            continue
        visits[group] = (
            _solve_loop(transitions, group, inflow[group]) if goes_round else inflow[group]
        )
        _add_outflow(transitions, group, visits, inflow)
    loops.sort(key=lambda loop: loop.places)
    return ExpectedVisits([round(float(x), SHARE_DECIMALS) for x in visits], loops)


def _visits_without_loops(transitions: Transitions) -> ExpectedVisits:
    """Return how often a message visits each hop on average, if hops lead only to later ones."""
    visits = [1.0] + [0.0] * (len(transitions) - 1)
    for at, shares in enumerate(transitions):
        for to, share in shares.items():
            visits[to] += visits[at] * share
    return ExpectedVisits([round(x, SHARE_DECIMALS) for x in visits])


def _add_outflow(
    transitions: Transitions,
    group: list[int],
    visits: NDArray[np.float64],
    inflow: NDArray[np.float64],
) -> None:
    """Add the messages that leave a group of hops to the inflow of the hops that they go to."""
    inside = set(group)
    for hop in group:
        for other, share in transitions[hop].items():
            if other not in inside:
                inflow[other] += visits[hop] * share


def _solve_loop(
    transitions: Transitions, group: list[int], inflow: NDArray[np.float64]
) -> NDArray[np.float64]:
    """Return the expected visits to the hops of a loop that messages can leave, over all rounds."""
    matrix = _transition_matrix(transitions, group)
    return np.linalg.solve(np.eye(len(group)) - matrix, inflow).astype(np.float64)


def _transition_matrix(transitions: Transitions, group: list[int]) -> NDArray[np.float64]:
    """Return the matrix of the shares of messages that pass between the hops of a routing loop."""
    at = {hop: position for position, hop in enumerate(group)}
    matrix = np.zeros((len(group), len(group)))
    for hop in group:
        for other, share in transitions[hop].items():
            if other in at:
                matrix[at[other], at[hop]] += share
    return matrix


def _is_closed_loop(transitions: Transitions, group: list[int]) -> bool:
    """Return whether messages circle in a routing loop forever, or even multiply as copies."""
    eigenvalues = np.linalg.eigvals(_transition_matrix(transitions, group))
    return bool(1 - np.abs(eigenvalues).max() < _NOTHING_LEFT)


def _strongly_connected_groups(transitions: Transitions) -> list[list[int]]:
    """Group the hops that lead to one another, with each group before those that it leads to."""
    reached = [_reachable_hops(transitions, hop) for hop in range(len(transitions))]
    groups: list[list[int]] = []
    placed: set[int] = set()
    for hop in range(len(transitions)):
        if hop not in placed:
            group = sorted(x for x in reached[hop] if hop in reached[x]) or [hop]
            groups.append(group)
            placed.update(group)
    # A group reaches all that a later one reaches, and itself.
    groups.sort(key=lambda group: -len(reached[group[0]] | set(group)))
    return groups


def _reachable_hops(transitions: Transitions, start: int) -> set[int]:
    """Return the hops that a hop leads to. That includes itself only if it is in a loop."""
    reached: set[int] = set()
    waiting = list(transitions[start])
    while waiting:
        hop = waiting.pop()
        if hop not in reached:
            reached.add(hop)
            waiting.extend(transitions[hop])
    return reached


def _shortest_cycle(transitions: Transitions, start: int) -> tuple[int, ...]:
    """Return the hops on a shortest path from a hop back to itself."""
    waiting: deque[tuple[int, ...]] = deque([(start,)])
    seen: set[int] = set()
    while waiting:
        path = waiting.popleft()
        for other in sorted(transitions[path[-1]]):
            if other == start:
                return path
            if other not in seen:
                seen.add(other)
                waiting.append((*path, other))
    return (start,)


Subscribers = Mapping[Arrival, Sequence[Subscription]]


class Transfer(NamedTuple):
    """Messages that take one route out of a hop, or the copies for one subscriber.

    Exactly one of `ending` and `to` is set. If `wait` is set too, they apply only after the wait.

    Attributes:
        share: messages, or copies, for each message that is put at the hop.
        branch: their route; None if the next put is on the hop's own queue manager.
        crossing: the channel that they take, if they leave the queue manager.
        ending: how they end. A refusal is that of the hop's put, whoever makes it.
        to: the put that a channel, or a subscription, makes next.
        fallback: what becomes of them if that put is refused.
        subscription: the one that gets the copies.
    """

    share: float
    branch: Branch | None
    crossing: Crossing | None = None
    ending: Ending | None = None
    to: Put | None = None
    fallback: Fallback = Fallback(Disposition.REFUSED)
    subscription: Subscription | None = None

    @property
    def wait(self) -> Ending | None:
        """Why these messages stay on the transmission queue; None if they do not."""
        return self.crossing.wait if self.crossing else None

    @property
    def next_hop(self) -> Put | None:
        """The message's own next put, by a channel or a topic host; not a subscriber's copy."""
        return None if self.subscription else self.to


@dataclass(frozen=True, slots=True)
class Step:
    """A hop, what becomes of its messages, and the reasons to doubt that."""

    hop: Hop
    transfers: Sequence[Transfer]
    doubts: Sequence[Ending] = ()

    @property
    def crossings(self) -> list[Crossing]:
        """The predicted result of each channel that carries a put's messages away from this hop."""
        return [x.crossing for x in self.transfers if x.crossing]

    @property
    def next_puts(self) -> list[Put]:
        """The puts that channels and subscriptions make after this hop, even if now blocked."""
        return [*self.next_hops, *(x.to for x in self.transfers if x.to and x.subscription)]

    @property
    def next_hops(self) -> list[Put]:
        """The puts that the hop's routes lead to, whether or not its messages get there."""
        routed = (x.to for x in self.hop.branches)
        return [*filter(None, dict.fromkeys((*routed, *(x.next_hop for x in self.transfers))))]


def publication_arrivals(hop: Hop, snapshot_id: str) -> list[Arrival]:
    """Return the queue managers where a publication is matched to subscriptions, local first."""
    string, put = topic_string(hop.plan), hop.place
    if string is None or hop.plan[c.REASON]:
        return []
    # A put to an alias of a topic is published wherever the alias is.
    is_origin = put.via != Via.CLUSTER or put.object_type != ObjectType.TOPIC
    others = {x.qmgr for x, _ in hop.endings if x.end == End.TOPIC} - {put.qmgr}
    local = Arrival(snapshot_id, put.qmgr, string, is_origin)
    return [local, *(Arrival(snapshot_id, x, string, is_local=False) for x in sorted(others))]


def evaluate_hop(network: Network, hop: Hop, subscribers: Subscribers, *, has_exit: bool) -> Step:
    """Work out what becomes of a hop's messages, from channel status, limits and subscriptions."""
    lookup = None if hop.is_queued else repository_lookup_problem(network, hop)
    if lookup and lookup.is_harm:
        return Step(hop, [Transfer(x.share, x, ending=lookup) for x in hop.branches])
    doubts = [*filter(None, [lookup]), *routing_doubts(network, hop, has_exit=has_exit)]
    arrivals = {x.qmgr: x for x in publication_arrivals(hop, network.snapshot_id)}
    for qmgr in arrivals:
        doubts += publication_doubts(network, qmgr, is_clustered=bool(hop.routes))
    transfers: list[Transfer] = []
    local = arrivals.get(hop.place.qmgr)
    if local and not hop.is_queued and (local.is_local or hop.place.object_qmgr != local.qmgr):
        transfers += _fan_out(network, hop, Transfer(1.0, None), local, subscribers.get(local, ()))
        transfers += _forward_from_topic_host(network, hop, local)
    statuses = {(x[c.DEST_QMGR], x[c.CHANNEL]): x[c.STATUS] for x in hop.candidates}
    for branch in hop.branches:
        transfer = _follow_branch(
            network, hop, branch, _branch_crossing(network, hop, branch, statuses)
        )
        if transfer.ending or transfer.to:
            transfers.append(transfer)
        elif transfer.crossing:
            arrival = arrivals[transfer.crossing.link.dest]
            transfers += _fan_out(network, hop, transfer, arrival, subscribers.get(arrival, ()))
    doubts += (x for y in transfers if y.crossing for x in y.crossing.doubts)
    return Step(hop, transfers, doubts)


def _branch_crossing(
    network: Network, hop: Hop, branch: Branch, statuses: Mapping[tuple[str, str], str]
) -> Crossing | None:
    """Return what happens on a route's channel; None if the route is local or its put fails."""
    put, route = hop.place, branch.route
    if branch.end and branch.end.reason:
        return None
    if hop.plan[c.KIND] == PlanKind.XMITQ:
        dest = branch.to.qmgr if branch.to else ""
        return sender_crossing(
            network, put.qmgr, hop.plan[c.XMITQ], dest, put.length, is_queued=hop.is_queued
        )
    if route is None or route[c.IS_LOCAL]:
        return None
    link = Link(put.qmgr, route[c.XMITQ], route[c.CHANNEL], route[c.DEST_QMGR])
    status = statuses.get((link.dest, link.channel), "")
    return cluster_crossing(network, link, status, put.length, is_queued=hop.is_queued)


def _follow_branch(
    network: Network, hop: Hop, branch: Branch, crossing: Crossing | None
) -> Transfer:
    """Work out what becomes of the messages on one route of a put: a result, or a further put.

    There is neither if the route ends at a topic, whose subscribers are handled separately.
    """
    share = branch.share * (hop.plan["choices"] if branch.route else 1)
    if crossing and crossing.failure:
        return Transfer(share, branch, crossing, crossing.failure)
    if crossing and branch.to:
        fallback = channel_fallback(
            network, branch.to.qmgr, crossing.link.channel, hop.place.length
        )
        crossing = crossing.with_put_authority(network, branch.to)
        return Transfer(share, branch, crossing, None, branch.to, fallback)
    end, ending = branch.end, None
    if end and end.reason:
        ending = failed_put_ending(network, hop, branch.route)
    elif end and end.end != End.TOPIC:
        ending = (
            _ending_outside_snapshot(network, end, crossing.link)
            if crossing
            else delivery_ending(network, end.qmgr, end.object_name, hop.place.length)
        )
    return Transfer(share, branch, crossing, ending)


def _ending_outside_snapshot(network: Network, end: RouteEnd, link: Link) -> Ending:
    """Return the result for messages sent to a queue manager that was not ingested.

    It is unknown, unless the sender's cluster cache shows a local queue there.
    """
    seen = network.snapshot.lookup(QUEUES, c.QUEUE, [end.object_name], observer=link.qmgr)
    is_final = any((x[c.QMGR], x[c.QTYPE]) == (link.dest, QueueType.QLOCAL) for x in seen)
    if end.end == End.QUEUE and is_final:
        return Ending(Disposition.DELIVERED, end.qmgr, end.object_name)
    dest = link.dest or network.links.get((link.qmgr, link.xmitq)) or end.object_qmgr or link.xmitq
    text = f"the path leaves {link.qmgr} through {link.xmitq} for {dest}, which was not ingested"
    return replace(not_ingested_ending(dest, dest, text), queue=end.object_name)


def _fan_out(
    network: Network,
    hop: Hop,
    transfer: Transfer,
    arrival: Arrival,
    subscriptions: Sequence[Subscription],
) -> Iterator[Transfer]:
    """Yield where each subscriber's copy of a publication goes on one queue manager."""
    qmgr, length = arrival.qmgr, hop.place.length
    if transfer.crossing and not subscriptions:
        ending = Ending(Disposition.NO_SUBSCRIBER, qmgr)
        if not network.captured(qmgr, "SUB"):
            text = f"the snapshot does not show which subscription on {qmgr} gets its copy"
            ending = unknown_ending(
                qmgr, "SUBSCRIPTION", arrival.topic, text, capture_advice("SUB", qmgr)
            )
        yield transfer._replace(ending=ending)
    channel = transfer.crossing.link.channel if transfer.crossing else ""
    for subscription in subscriptions:
        copy = transfer._replace(subscription=subscription)
        # MQ creates the queue of a managed subscription, and dumps leave it out.
        is_managed = (subscription.dest or "").startswith(("SYSTEM.MANAGED.", "AMQ."))
        if not subscription.dest or (is_managed and not network.queue(qmgr, subscription.dest)):
            ending = Ending(Disposition.DELIVERED, qmgr, subscription.dest or "")
            if length and (refusal := _model_rejection(network, arrival, subscription, length)):
                ending = _publication_fallback(network, arrival, channel, length).applied_to(
                    refusal
                )
            yield copy._replace(ending=ending)
        else:
            put = Put(qmgr, subscription.dest, subscription.dest_qmgr or "", length=length)
            yield copy._replace(
                to=put, fallback=_publication_fallback(network, arrival, channel, length)
            )


def _model_rejection(
    network: Network, arrival: Arrival, subscription: Subscription, length: int
) -> Ending | None:
    """Return why a managed durable subscription's queue, a copy of its model, refuses a message."""
    qmgr, dest = arrival.qmgr, subscription.dest or ""
    is_managed = network.attribute(qmgr, "sub", subscription.sub_name, "DESTCLAS") == "MANAGED"
    if not (dest.startswith("SYSTEM.MANAGED.DURABLE.") if dest else is_managed):
        return None
    topics = topics_above(network, replace(arrival, topic=subscription.topicstr))
    models = (network.attribute(x[c.QMGR], "topic", x[c.TOPIC], "MDURMDL") for x in topics)
    model = next(filter(None, models), "SYSTEM.DURABLE.MODEL.QUEUE")
    return queue_rejection(network, qmgr, model, length)


def topics_above(network: Network, arrival: Arrival) -> list[Row]:
    """Return the topic objects that a publication inherits from, the nearest first."""
    strings = ["", *accumulate(arrival.topic.split("/"), "{}/{}".format)]
    clusters = network.snapshot.clusters(arrival.qmgr)
    topics = network.snapshot.lookup(TOPICS, c.TOPICSTR, strings)
    seen = (x for x in topics if x[c.QMGR] == arrival.qmgr or x[c.CLUSTER] in clusters)
    return sorted(
        seen,
        key=lambda x: (
            -len(x[c.TOPICSTR]),
            x[c.QMGR] != arrival.qmgr,
            x[c.TOPIC],
            x[c.CLUSTER] or "",
            x[c.QMGR],
        ),
    )


def _inherited_topic_value(topics: Sequence[Row], column: str) -> str | None:
    """Return an attribute's value on the nearest topic object that sets it."""
    return next((x[column] for x in topics if x[column]), None)


def _forward_from_topic_host(network: Network, hop: Hop, arrival: Arrival) -> Iterator[Transfer]:
    """Yield the extra put with which a topic host forwards a local publication to the cluster.

    The application's own put is local, so the copies are routed as if the host had received it.
    """
    topics, qmgr = topics_above(network, arrival), arrival.qmgr
    shared = [x for x in topics if x[c.CLUSTER] in network.snapshot.clusters(qmgr)]
    nearest = (x for x in shared if x[c.TOPIC] == hop.plan[c.RESOLVED_OBJECT])
    hosts = {x[c.QMGR] for x in nearest if x[c.CLROUTE] == ClusterRoute.TOPICHOST}
    inherited = _inherited_topic_value([x for x in topics if x[c.TOPICSTR]], c.PUB_SCOPE)
    is_kept = Reach.QMGR in (hop.place.scope, inherited)
    if arrival.is_local and hop.plan[c.KIND] == PlanKind.LOCAL and qmgr in hosts and not is_kept:
        received = (Via.CLUSTER.value, ObjectType.TOPIC.value)
        yield Transfer(
            1.0, None, to=Put(qmgr, arrival.topic, qmgr, *received, length=hop.place.length)
        )


def _publication_fallback(
    network: Network, arrival: Arrival, channel: str, length: int
) -> Fallback:
    """Return what becomes of a persistent publication that a subscriber's queue does not take."""
    qmgr = arrival.qmgr
    topics = topics_above(network, arrival)
    fallback = channel_fallback(network, qmgr, "", length)
    why = (
        "the topic has USEDLQ(NO)"
        if _inherited_topic_value(topics, c.USEDLQ) == "NO"
        else fallback.consequence
    )
    if not why:
        return fallback
    if _inherited_topic_value(topics, c.PMSGDLV) == "ALLAVAIL":
        return Fallback(Disposition.DISCARDED, consequence=why)
    why += ", so the publication fails with 2502, also for other subscribers"
    if arrival.is_local:
        return Fallback(Disposition.REFUSED, consequence=why)
    return channel_fallback(network, qmgr, channel, length)._replace(consequence=why)


Endings = Mapping[Ending, float]


@dataclass(frozen=True, slots=True)
class Flow:
    """Where the messages of one put go, and how they end.

    Attributes:
        steps: each put that messages get to, once, nearest first.
        visits: by step, how often a message is put there on average.
        endings: the share of the messages with each ending. The shares add up to 1, except in a
            publication, where each subscriber's copy counts as 1.
        eventual: the endings once all waiting messages have been sent.
        streamed: the endings of the copies that streaming queues make.
    """

    put: Put
    steps: Sequence[Step]
    visits: Sequence[float]
    endings: Endings
    eventual: Endings
    streamed: Endings = field(default_factory=dict)

    @property
    def hops(self) -> list[Hop]:
        """The hops on all paths of a put, each with the routes that it chooses from."""
        return [x.hop for x in self.steps]

    @property
    def crossings(self) -> list[Crossing]:
        """The predicted result of each channel that a put's messages cross, on all their paths."""
        return [x for step in self.steps for x in step.crossings]

    @property
    def is_publication(self) -> bool:
        """Whether the put reaches a topic at some hop, so that shares count subscribers' copies."""
        return any(topic_string(x.hop.plan) is not None for x in self.steps)

    @property
    def problems(self) -> dict[Ending, float]:
        """The ways that the put's messages or STREAMQ copies fail or may fail, with shares."""
        found = {
            ending: share
            for endings in (self.streamed, self.endings)
            for ending, share in endings.items()
            if ending.is_harm or ending.is_unknown
        }
        for step, visits in zip(self.steps, self.visits, strict=True):
            for doubt in step.doubts:
                found.setdefault(doubt, min(visits, 1.0))
        return found

    @property
    def assumed(self) -> set[str]:
        """The queue managers whose channels are assumed to run, for lack of their status."""
        return {x.link.qmgr for x in self.crossings if x.is_assumed}

    @property
    def trusted(self) -> set[str]:
        """The queue managers whose CHLAUTH rules or groups are assumed to admit the channels."""
        return {x.link.dest for x in self.crossings if x.check.is_assumed}

    def share(self, *dispositions: Disposition) -> float:
        """Return the share of a put's messages with these dispositions, such as REFUSED.

        For a publication, it is the number of subscribers' copies.
        """
        return sum((y for x, y in self.endings.items() if x.disposition in dispositions), 0.0)

    def path_to(self, ending: Ending) -> list[Hop]:
        """Return the hops of a shortest path from the put to where some of its messages end."""
        paths: dict[Put, list[Hop]] = {self.put: []}
        nearest: list[Hop] = []
        for step in self.steps:
            path = [*paths[step.hop.place], step.hop]
            met = (*step.doubts, *(y for x in step.transfers for y in (x.wait, x.ending)))
            if any(
                x == ending or (x and x.reason and fault_key(x) == fault_key(ending)) for x in met
            ):
                return path
            if not nearest or step.hop.place.qmgr == ending.qmgr:
                nearest = path
            for transfer in step.transfers:
                if transfer.to and not transfer.wait:
                    paths.setdefault(transfer.to, path)
        return nearest

    def ranked(self) -> list[tuple[Ending, float]]:
        """Return each way that the put's messages end, with its share, problems first."""
        return rank_endings(self.endings)

    def to_json(self) -> Row:
        """Return how the put's messages end, and what is uncertain about that, for JSON output."""
        doubts = (x for x in self.problems if x.is_unknown and x not in self.endings)
        return {
            "dispositions": [{**x.to_json(), "share": share} for x, share in self.ranked()],
            "doubts": [x.to_json() for x in doubts],
        }


def walk_hops(
    start: Put, onward: Callable[[Put], Iterable[tuple[Put, float]]], max_hops: int
) -> tuple[dict[Put, int], ExpectedVisits]:
    """Follow a put from hop to hop; return each put reached with its hop number, and visits.

    The visits are how often a message passes each of these puts on average.
    """
    levels, positions, queue = {start: 1}, {start: 0}, [start]
    transitions = []
    for put in queue:
        shares: dict[int, float] = {}
        level = levels[put]
        for to, share in onward(put):
            if (at := positions.get(to)) is None:
                # A subscriber's queue on the same queue manager is not a further hop.
                is_hop = to.qmgr != put.qmgr
                if level + is_hop > max_hops:
                    continue
                at = positions[to] = len(queue)
                levels[to] = level + is_hop
                queue.append(to)
            shares[at] = shares.get(at, 0.0) + share
        transitions.append(shares)
    return levels, expected_visits(transitions)


def flow_of_stopped_sender(put: Put) -> Flow:
    """Return the result for a put whose own queue manager is down: all messages are refused."""
    qmgr = put.qmgr
    endings = {
        refused_ending(qmgr, 0, "QMGR_DOWN", qmgr, (f"{qmgr} is down", f"start {qmgr}")): 1.0
    }
    return Flow(put, (), (), endings, endings)


def build_flow(
    put: Put, steps: Mapping[Put, Step], network: Network, max_hops: int, *, waits: bool = True
) -> Flow:
    """Return the shares of a put's messages that are delivered, refused and so on, over all hops.

    `steps` must have every hop. With `waits=False`, messages pass channels that are down.
    """
    if put.qmgr in network.down:
        return flow_of_stopped_sender(put)

    def onward(source: Put) -> list[tuple[Put, float]]:
        return [(x.to, x.share) for x in steps[source].transfers if x.to and not (waits and x.wait)]

    levels, expected = walk_hops(put, onward, max_hops)
    reached = {x: steps[x] for x in levels}
    totals: dict[Ending, float] = defaultdict(float)
    # A refusal belongs to whoever made the put: the application here, and otherwise a channel.
    for refusal, share in _refusals(steps[put]):
        by_channel = put.via == Via.CLUSTER and channel_fallback(network, put.qmgr, "", put.length)
        totals[by_channel.applied_to(refusal) if by_channel else refusal] += share
    for step, visits in zip(reached.values(), expected.visits, strict=True):
        for transfer in step.transfers if isfinite(visits) else ():
            wait = waits and transfer.wait
            for ending, share in [(wait, 1.0)] if wait else _transfer_endings(transfer, reached):
                totals[ending] += visits * transfer.share * share
    for loop in (x for x in expected.loops if x.is_closed):
        totals[_loop_ending([[*levels][x] for x in loop.places])] += loop.share
    if put.persistence == Persistence.NO:
        totals = _nonpersistent_endings(network, totals)
    endings = {x: round(share, SHARE_DECIMALS) for x, share in totals.items() if share > 0}
    endings = endings or {Ending(Disposition.NO_SUBSCRIBER, put.qmgr): 1.0}
    eventual: Endings = endings
    if any(x.disposition == Disposition.WAITING for x in endings):
        eventual = build_flow(put, steps, network, max_hops, waits=False).endings
    return Flow(put, [*reached.values()], expected.visits, endings, eventual)


def _nonpersistent_endings(network: Network, endings: Endings) -> dict[Ending, float]:
    """Convert a put's delivery results to those that nonpersistent messages would have."""
    totals: dict[Ending, float] = defaultdict(float)
    for ending, share in endings.items():
        totals[as_nonpersistent(network, ending)] += share
    return totals


def _refusals(step: Step) -> list[tuple[Ending, float]]:
    """Return the ways in which the MQPUT at one hop fails, each with its share of the messages."""
    return [
        (x.ending, x.share)
        for x in step.transfers
        if x.ending and x.ending.disposition == Disposition.REFUSED
    ]


def _transfer_endings(
    transfer: Transfer, reached: Mapping[Put, Step]
) -> list[tuple[Ending, float]]:
    """Return (delivery result, share) for messages that end on one route or fail at its far end."""
    ending, to = transfer.ending, transfer.to
    if to is None:
        return [(ending, 1.0)] if ending and ending.disposition != Disposition.REFUSED else []
    if step := reached.get(to):
        return [(transfer.fallback.applied_to(x), share) for x, share in _refusals(step)]
    text = f"the hop limit is reached before {to.qmgr}"
    return [(unknown_ending(to.qmgr, "HOP_LIMIT", to.object_name, text, "increase --hops"), 1.0)]


def _loop_ending(puts: Sequence[Put]) -> Ending:
    """Build the "looping" result for messages that circle through these puts forever."""
    first = min(puts)
    name = first.object_name if first.object_qmgr in ("", first.qmgr) else first.object_qmgr
    text = f"the path {' > '.join(x.qmgr for x in (*puts, puts[0]))} has no way out"
    fix = f"correct the definitions that resolve {name} on one of these queue managers"
    fault = ("LOOP", name, first.qmgr)
    return Ending(Disposition.LOOPING, first.qmgr, "", 0, *fault, diagnosis=(text, fix))
