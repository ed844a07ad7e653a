"""Flows: all paths of one put, and the share of its messages with each ending.

A `Step` says what becomes of the messages at one hop. A `Flow` adds up the steps of a put, each
weighted by how often a message gets there.

Source: SEMANTICS 11.
"""

from collections import defaultdict, deque
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from itertools import accumulate, chain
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
    """Return how often a message passes each hop on average, and any loops. It starts at hop 0."""
    if all(next_hop > hop for hop, shares in enumerate(transitions) for next_hop in shares):
        return _visits_without_loops(transitions)

    inflow = np.zeros(len(transitions))
    inflow[0] = 1.0
    visits = np.zeros(len(transitions))
    loops = []
    # A group's inflow is complete once all earlier groups have passed their messages on.
    for group in _strongly_connected_groups(transitions):
        is_loop = len(group) > 1 or group[0] in transitions[group[0]]
        if not is_loop:
            visits[group] = inflow[group]
            _add_outflow(transitions, group, visits, inflow)
            continue

        entering = round(float(inflow[group].sum()), SHARE_DECIMALS)
        is_closed = _is_closed_loop(transitions, group)
        if entering > 0:
            loops.append(Loop(_shortest_cycle(transitions, min(group)), entering, is_closed))
        if is_closed:
            visits[group] = np.inf if entering > 0 else 0.0
        else:
            visits[group] = _solve_loop(transitions, group, inflow[group])
            _add_outflow(transitions, group, visits, inflow)

    loops.sort(key=lambda loop: loop.places)
    return ExpectedVisits([round(float(count), SHARE_DECIMALS) for count in visits], loops)


def _visits_without_loops(transitions: Transitions) -> ExpectedVisits:
    """Return how often a message visits each hop on average, if hops lead only to later ones."""
    visits = [1.0] + [0.0] * (len(transitions) - 1)
    for hop, shares in enumerate(transitions):
        for next_hop, share in shares.items():
            visits[next_hop] += visits[hop] * share
    return ExpectedVisits([round(count, SHARE_DECIMALS) for count in visits])


def _add_outflow(
    transitions: Transitions,
    group: list[int],
    visits: NDArray[np.float64],
    inflow: NDArray[np.float64],
) -> None:
    """Add the messages that leave a group of hops to the inflow of the hops that they go to."""
    inside = set(group)
    for hop in group:
        for next_hop, share in transitions[hop].items():
            if next_hop not in inside:
                inflow[next_hop] += visits[hop] * share


def _solve_loop(
    transitions: Transitions, group: list[int], inflow: NDArray[np.float64]
) -> NDArray[np.float64]:
    """Return the expected visits to the hops of a loop that messages can leave, over all rounds."""
    # visits = inflow + matrix @ visits, solved for visits.
    matrix = _transition_matrix(transitions, group)
    return np.linalg.solve(np.eye(len(group)) - matrix, inflow).astype(np.float64)


def _transition_matrix(transitions: Transitions, group: list[int]) -> NDArray[np.float64]:
    """Return the matrix of the shares of messages that pass between the hops of a routing loop."""
    positions = {hop: position for position, hop in enumerate(group)}
    matrix = np.zeros((len(group), len(group)))
    for hop in group:
        for next_hop, share in transitions[hop].items():
            if next_hop in positions:
                matrix[positions[next_hop], positions[hop]] += share
    return matrix


def _is_closed_loop(transitions: Transitions, group: list[int]) -> bool:
    """Return whether messages circle in a routing loop forever, or even multiply as copies."""
    # The largest eigenvalue is the factor by which each further hop multiplies the messages.
    eigenvalues = np.linalg.eigvals(_transition_matrix(transitions, group))
    return bool(1 - np.abs(eigenvalues).max() < _NOTHING_LEFT)


def _strongly_connected_groups(transitions: Transitions) -> list[list[int]]:
    """Group the hops that lead to one another, with each group before those that it leads to."""
    reached = [_reachable_hops(transitions, hop) for hop in range(len(transitions))]
    groups: list[list[int]] = []
    placed: set[int] = set()
    for hop in range(len(transitions)):
        if hop not in placed:
            group = sorted(other for other in reached[hop] if hop in reached[other]) or [hop]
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
        for next_hop in sorted(transitions[path[-1]]):
            if next_hop == start:
                return path
            if next_hop not in seen:
                seen.add(next_hop)
                waiting.append((*path, next_hop))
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
        return [transfer.crossing for transfer in self.transfers if transfer.crossing]

    @property
    def next_puts(self) -> list[Put]:
        """The puts that channels and subscriptions make after this hop, even if now blocked."""
        copies = [
            transfer.to for transfer in self.transfers if transfer.to and transfer.subscription
        ]
        return self.next_hops + copies

    @property
    def next_hops(self) -> list[Put]:
        """The puts that the hop's routes lead to, whether or not its messages get there."""
        puts = [branch.to for branch in self.hop.branches]
        puts += [transfer.next_hop for transfer in self.transfers]
        return [put for put in dict.fromkeys(puts) if put]


def publication_arrivals(hop: Hop, snapshot_id: str) -> list[Arrival]:
    """Return the queue managers where a publication is matched to subscriptions, local first."""
    put = hop.place
    topic = topic_string(hop.plan)
    if topic is None or hop.plan[c.REASON]:
        return []
    # A put to an alias of a topic is published wherever the alias is.
    is_published_here = put.via != Via.CLUSTER or put.object_type != ObjectType.TOPIC
    arrivals = [Arrival(snapshot_id, put.qmgr, topic, is_local=is_published_here)]
    receivers = {end.qmgr for end, _ in hop.endings if end.end == End.TOPIC} - {put.qmgr}
    arrivals += [Arrival(snapshot_id, qmgr, topic, is_local=False) for qmgr in sorted(receivers)]
    return arrivals


def evaluate_hop(network: Network, hop: Hop, subscribers: Subscribers, *, has_exit: bool) -> Step:
    """Work out what becomes of a hop's messages, from channel status, limits and subscriptions."""
    lookup_problem = None if hop.is_queued else repository_lookup_problem(network, hop)
    if lookup_problem and lookup_problem.is_harm:
        # The MQOPEN fails, so no route is taken.
        return Step(
            hop, [Transfer(branch.share, branch, ending=lookup_problem) for branch in hop.branches]
        )

    doubts = [lookup_problem] if lookup_problem else []
    doubts += routing_doubts(network, hop, has_exit=has_exit)
    arrivals = {arrival.qmgr: arrival for arrival in publication_arrivals(hop, network.snapshot_id)}
    for qmgr in arrivals:
        doubts += publication_doubts(network, qmgr, is_clustered=bool(hop.routes))

    transfers: list[Transfer] = []
    if hop.place.qmgr in arrivals:
        transfers += _publish_locally(network, hop, arrivals[hop.place.qmgr], subscribers)
    transfers += _follow_branches(network, hop, arrivals, subscribers)
    for transfer in transfers:
        if transfer.crossing:
            doubts += transfer.crossing.doubts
    return Step(hop, transfers, doubts)


def _publish_locally(
    network: Network, hop: Hop, arrival: Arrival, subscribers: Subscribers
) -> Iterator[Transfer]:
    """Yield what becomes of a publication on the hop's own queue manager."""
    # In both cases, the local subscribers got their copies when it was first put.
    is_forwarded_by_publisher = not arrival.is_local and hop.place.object_qmgr == arrival.qmgr
    if hop.is_queued or is_forwarded_by_publisher:
        return
    every_message = Transfer(share=1.0, branch=None)
    yield from _fan_out(network, hop, every_message, arrival, subscribers.get(arrival, ()))
    yield from _forward_from_topic_host(network, hop, arrival)


def _follow_branches(
    network: Network, hop: Hop, arrivals: Mapping[str, Arrival], subscribers: Subscribers
) -> Iterator[Transfer]:
    """Yield what becomes of the messages on each route of a hop. `arrivals` is by queue manager."""
    statuses = {(row[c.DEST_QMGR], row[c.CHANNEL]): row[c.STATUS] for row in hop.candidates}
    for branch in hop.branches:
        crossing = _branch_crossing(network, hop, branch, statuses)
        transfer = _follow_branch(network, hop, branch, crossing)
        if transfer.ending or transfer.to:
            yield transfer
        elif transfer.crossing:
            # The route carries a publication to the subscribers of another queue manager.
            arrival = arrivals[transfer.crossing.link.dest]
            yield from _fan_out(network, hop, transfer, arrival, subscribers.get(arrival, ()))


def _branch_crossing(
    network: Network, hop: Hop, branch: Branch, statuses: Mapping[tuple[str, str], str]
) -> Crossing | None:
    """Return what happens on a route's channel; None if the route is local or its put fails."""
    put = hop.place
    route = branch.route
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
    """Work out what becomes of the messages on one route of a put: an ending, or a further put.

    There is neither if the route ends at a topic, whose subscribers are handled separately.
    """
    # A branch's share is divided among a publication's copies, while a transfer counts each copy.
    copies = hop.plan["choices"] if branch.route else 1
    share = branch.share * copies
    if crossing and crossing.failure:
        return Transfer(share, branch, crossing, ending=crossing.failure)
    if crossing and branch.to:
        channel = crossing.link.channel
        fallback = channel_fallback(network, branch.to.qmgr, channel, hop.place.length)
        crossing = crossing.with_put_authority(network, branch.to)
        return Transfer(share, branch, crossing, to=branch.to, fallback=fallback)
    return Transfer(share, branch, crossing, ending=_branch_ending(network, hop, branch, crossing))


def _branch_ending(
    network: Network, hop: Hop, branch: Branch, crossing: Crossing | None
) -> Ending | None:
    """Return how messages end on a route that leads to no further put; None at a topic."""
    end = branch.end
    if end is None:
        return None
    if end.reason:
        return failed_put_ending(network, hop, branch.route)
    if end.end == End.TOPIC:
        return None
    if crossing:
        return _ending_outside_snapshot(network, end, crossing.link)
    return delivery_ending(network, end.qmgr, end.object_name, hop.place.length)


def _ending_outside_snapshot(network: Network, end: RouteEnd, link: Link) -> Ending:
    """Return the ending of messages sent to a queue manager that was not ingested.

    It is unknown, unless the sender's cluster cache shows a local queue there.
    """
    cached = network.snapshot.lookup(QUEUES, c.QUEUE, [end.object_name], observer=link.qmgr)
    is_local_queue = any(
        row[c.QMGR] == link.dest and row[c.QTYPE] == QueueType.QLOCAL for row in cached
    )
    if end.end == End.QUEUE and is_local_queue:
        return Ending(Disposition.DELIVERED, end.qmgr, end.object_name)

    # Use the best name that there is for the other end.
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
    """Yield where each subscriber's copy of a publication goes on one queue manager.

    `transfer` is how the publication gets to that queue manager.
    """
    if transfer.crossing and not subscriptions:
        yield transfer._replace(ending=no_subscriber_ending(network, arrival))
    length = hop.place.length
    channel = transfer.crossing.link.channel if transfer.crossing else ""
    for subscription in subscriptions:
        copy = transfer._replace(subscription=subscription)
        if subscription.dest and not is_unlisted_managed_queue(
            network, arrival.qmgr, subscription.dest
        ):
            put = Put(arrival.qmgr, subscription.dest, subscription.dest_qmgr or "", length=length)
            fallback = publication_fallback(network, arrival, channel, length)
            yield copy._replace(to=put, fallback=fallback)
        else:
            ending = managed_queue_ending(network, arrival, subscription, channel, length)
            yield copy._replace(ending=ending)


def no_subscriber_ending(network: Network, arrival: Arrival) -> Ending:
    """Return the ending of a publication that is sent to a queue manager without a subscriber."""
    qmgr = arrival.qmgr
    if network.captured(qmgr, "SUB"):
        return Ending(Disposition.NO_SUBSCRIBER, qmgr)
    text = f"the snapshot does not show which subscription on {qmgr} gets its copy"
    return unknown_ending(qmgr, "SUBSCRIPTION", arrival.topic, text, capture_advice("SUB", qmgr))


def is_unlisted_managed_queue(network: Network, qmgr: str, queue: str) -> bool:
    """Return whether MQ has created a queue for a subscription, and the dump leaves it out."""
    return queue.startswith(("SYSTEM.MANAGED.", "AMQ.")) and not network.queue(qmgr, queue)


def managed_queue_ending(
    network: Network, arrival: Arrival, subscription: Subscription, channel: str, length: int
) -> Ending:
    """Return how a copy ends if the snapshot has no definition of the subscriber's queue."""
    refusal = _model_rejection(network, arrival, subscription, length) if length else None
    if refusal:
        return publication_fallback(network, arrival, channel, length).applied_to(refusal)
    return Ending(Disposition.DELIVERED, arrival.qmgr, subscription.dest or "")


def _model_rejection(
    network: Network, arrival: Arrival, subscription: Subscription, length: int
) -> Ending | None:
    """Return why a managed durable subscription's queue, a copy of its model, refuses a message."""
    destination_class = network.attribute(arrival.qmgr, "sub", subscription.sub_name, "DESTCLAS")
    if subscription.dest:
        is_managed = subscription.dest.startswith("SYSTEM.MANAGED.DURABLE.")
    else:
        is_managed = destination_class == "MANAGED"
    if not is_managed:
        return None
    model = _durable_model_queue(network, replace(arrival, topic=subscription.topicstr))
    return queue_rejection(network, arrival.qmgr, model, length)


def _durable_model_queue(network: Network, arrival: Arrival) -> str:
    """Return the MDURMDL that a topic string inherits."""
    for topic in topics_above(network, arrival):
        if model := network.attribute(topic[c.QMGR], "topic", topic[c.TOPIC], "MDURMDL"):
            return model
    return "SYSTEM.DURABLE.MODEL.QUEUE"


def topics_above(network: Network, arrival: Arrival) -> list[Row]:
    """Return the topic objects that a publication inherits from, the nearest first."""

    def precedence(topic: Row) -> tuple[object, ...]:
        is_remote = topic[c.QMGR] != arrival.qmgr
        tie_breakers = (topic[c.TOPIC], topic[c.CLUSTER] or "", topic[c.QMGR])
        return -len(topic[c.TOPICSTR]), is_remote, tie_breakers

    # For "a/b", these are "", "a" and "a/b".
    prefixes = ["", *accumulate(arrival.topic.split("/"), "{}/{}".format)]
    clusters = network.snapshot.clusters(arrival.qmgr)
    visible = [
        topic
        for topic in network.snapshot.lookup(TOPICS, c.TOPICSTR, prefixes)
        if topic[c.QMGR] == arrival.qmgr or topic[c.CLUSTER] in clusters
    ]
    return sorted(visible, key=precedence)


def _inherited_topic_value(topics: Sequence[Row], column: str) -> str | None:
    """Return an attribute's value on the nearest topic object that sets it."""
    return next((topic[column] for topic in topics if topic[column]), None)


def _forward_from_topic_host(network: Network, hop: Hop, arrival: Arrival) -> Iterator[Transfer]:
    """Yield the extra put with which a topic host forwards a local publication to the cluster.

    The application's own put is local, so the copies are routed as if the host had received it.
    """
    if is_forwarded_by_own_host(network, hop, arrival):
        qmgr = arrival.qmgr
        put = Put(
            qmgr,
            arrival.topic,
            qmgr,
            Via.CLUSTER.value,
            ObjectType.TOPIC.value,
            length=hop.place.length,
        )
        yield Transfer(share=1.0, branch=None, to=put)


def is_forwarded_by_own_host(network: Network, hop: Hop, arrival: Arrival) -> bool:
    """Return whether a publication is made on a topic host, which sends it on to the cluster."""
    if not arrival.is_local or hop.plan[c.KIND] != PlanKind.LOCAL:
        return False
    topics = topics_above(network, arrival)
    clusters = network.snapshot.clusters(arrival.qmgr)
    is_topic_host = any(
        topic[c.QMGR] == arrival.qmgr
        and topic[c.TOPIC] == hop.plan[c.RESOLVED_OBJECT]
        and topic[c.CLUSTER] in clusters
        and topic[c.CLROUTE] == ClusterRoute.TOPICHOST
        for topic in topics
    )
    below_root = [topic for topic in topics if topic[c.TOPICSTR]]
    inherited_scope = _inherited_topic_value(below_root, c.PUB_SCOPE)
    return is_topic_host and Reach.QMGR not in (hop.place.scope, inherited_scope)


def publication_fallback(network: Network, arrival: Arrival, channel: str, length: int) -> Fallback:
    """Return what becomes of a persistent publication that a subscriber's queue does not take."""
    topics = topics_above(network, arrival)
    dead_lettering = channel_fallback(network, arrival.qmgr, "", length)
    if _inherited_topic_value(topics, c.USEDLQ) == "NO":
        why = "the topic has USEDLQ(NO)"
    elif dead_lettering.consequence:
        why = dead_lettering.consequence
    else:
        return dead_lettering

    # The copy cannot be dead-lettered, so PMSGDLV decides whether the whole publication fails.
    if _inherited_topic_value(topics, c.PMSGDLV) == "ALLAVAIL":
        return Fallback(Disposition.DISCARDED, consequence=why)
    why += ", so the publication fails with 2502, also for other subscribers"
    if arrival.is_local:
        return Fallback(Disposition.REFUSED, consequence=why)
    return channel_fallback(network, arrival.qmgr, channel, length)._replace(consequence=why)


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
        return [step.hop for step in self.steps]

    @property
    def crossings(self) -> list[Crossing]:
        """The predicted result of each channel that a put's messages cross, on all their paths."""
        return [crossing for step in self.steps for crossing in step.crossings]

    @property
    def is_publication(self) -> bool:
        """Whether the put reaches a topic at some hop, so that shares count subscribers' copies."""
        return any(topic_string(step.hop.plan) is not None for step in self.steps)

    @property
    def problems(self) -> dict[Ending, float]:
        """The endings in which the messages or STREAMQ copies fail or may fail, with shares."""
        problems = {
            ending: share
            for endings in (self.streamed, self.endings)
            for ending, share in endings.items()
            if ending.is_harm or ending.is_unknown
        }
        for step, visits in zip(self.steps, self.visits, strict=True):
            for doubt in step.doubts:
                problems.setdefault(doubt, min(visits, 1.0))
        return problems

    @property
    def assumed(self) -> set[str]:
        """The queue managers whose channels are assumed to run, for lack of their status."""
        return {crossing.link.qmgr for crossing in self.crossings if crossing.is_assumed}

    @property
    def trusted(self) -> set[str]:
        """The queue managers whose CHLAUTH rules or groups are assumed to admit the channels."""
        return {crossing.link.dest for crossing in self.crossings if crossing.check.is_assumed}

    def share(self, *dispositions: Disposition) -> float:
        """Return the share of a put's messages with these dispositions, such as REFUSED.

        For a publication, it is the number of subscribers' copies.
        """
        return sum(
            (share for ending, share in self.endings.items() if ending.disposition in dispositions),
            0.0,
        )

    def path_to(self, ending: Ending) -> list[Hop]:
        """Return the hops of a shortest path from the put to where some of its messages end.

        If no step has the ending, as for a loop, the path leads to the ending's queue manager.
        """
        hops_before: dict[Put, list[Hop]] = {self.put: []}
        best_guess: list[Hop] = []
        for step in self.steps:
            path = [*hops_before[step.hop.place], step.hop]
            if _is_origin_of(step, ending):
                return path
            if not best_guess or step.hop.place.qmgr == ending.qmgr:
                best_guess = path
            for transfer in step.transfers:
                if transfer.to and not transfer.wait:
                    hops_before.setdefault(transfer.to, path)
        return best_guess

    def ranked(self) -> list[tuple[Ending, float]]:
        """Return each ending of the put's messages, with its share, problems first."""
        return rank_endings(self.endings)

    def to_json(self) -> Row:
        """Return how the put's messages end, and what is uncertain about that, for JSON output."""
        doubts = [
            ending for ending in self.problems if ending.is_unknown and ending not in self.endings
        ]
        return {
            "dispositions": [
                {**ending.to_json(), "share": share} for ending, share in self.ranked()
            ],
            "doubts": [doubt.to_json() for doubt in doubts],
        }


def _is_origin_of(step: Step, ending: Ending) -> bool:
    """Return whether an ending arises at a step, or results from a put that fails there."""
    own_endings = list(step.doubts)
    for transfer in step.transfers:
        own_endings += filter(None, (transfer.wait, transfer.ending))
    # A step has a refusal where the flow has what the channel then does, such as dead-lettering.
    return any(
        own == ending or (own.reason and fault_key(own) == fault_key(ending)) for own in own_endings
    )


def walk_hops(
    start: Put, onward: Callable[[Put], Iterable[tuple[Put, float]]], max_hops: int
) -> tuple[dict[Put, int], ExpectedVisits]:
    """Follow a put from hop to hop, breadth-first.

    Args:
        onward: returns the puts that follow a put, each with its share of the messages.

    Returns:
        Each put reached with its hop number, and in the same order how often a message passes it.
    """
    hop_numbers = {start: 1}
    positions = {start: 0}
    reached = [start]
    transitions = []
    for put in reached:  # The list grows as further puts are found.
        shares: dict[int, float] = {}
        for next_put, share in onward(put):
            position = positions.get(next_put)
            if position is None:
                # A subscriber's queue on the same queue manager is not a further hop.
                number = hop_numbers[put] + int(next_put.qmgr != put.qmgr)
                if number > max_hops:
                    continue
                position = len(reached)
                positions[next_put] = position
                hop_numbers[next_put] = number
                reached.append(next_put)
            shares[position] = shares.get(position, 0.0) + share
        transitions.append(shares)
    return hop_numbers, expected_visits(transitions)


def flow_of_stopped_sender(put: Put) -> Flow:
    """Return the flow of a put whose own queue manager is down: all messages are refused."""
    qmgr = put.qmgr
    refusal = refused_ending(qmgr, 0, "QMGR_DOWN", qmgr, (f"{qmgr} is down", f"start {qmgr}"))
    endings = {refusal: 1.0}
    return Flow(put, steps=(), visits=(), endings=endings, eventual=endings)


def build_flow(
    put: Put, steps: Mapping[Put, Step], network: Network, max_hops: int, *, waits: bool = True
) -> Flow:
    """Return the shares of a put's messages that are delivered, refused and so on, over all hops.

    `steps` must have every hop. With `waits=False`, messages pass channels that are down.
    """
    if put.qmgr in network.down:
        return flow_of_stopped_sender(put)

    def onward(source: Put) -> list[tuple[Put, float]]:
        return [
            (transfer.to, transfer.share)
            for transfer in steps[source].transfers
            if transfer.to and not (waits and transfer.wait)
        ]

    hop_numbers, expected = walk_hops(put, onward, max_hops)
    reached = {hop_put: steps[hop_put] for hop_put in hop_numbers}
    shares = chain(
        _first_put_refusals(network, put, steps[put]),
        _endings_on_routes(reached, expected.visits, waits=waits),
        _endings_in_loops(list(reached), expected.loops),
    )
    endings = _total_endings(network, put, shares)

    eventual: Endings = endings
    if any(ending.disposition == Disposition.WAITING for ending in endings):
        eventual = build_flow(put, steps, network, max_hops, waits=False).endings
    return Flow(put, list(reached.values()), expected.visits, endings, eventual)


def _first_put_refusals(network: Network, put: Put, step: Step) -> list[tuple[Ending, float]]:
    """Return the failures of a flow's first put, with shares.

    An application gets a reason code, while a channel dead-letters the message or blocks.
    """
    refusals = _refusals(step)
    if not refusals or put.via != Via.CLUSTER:
        return refusals
    fallback = channel_fallback(network, put.qmgr, "", put.length)
    return [(fallback.applied_to(refusal), share) for refusal, share in refusals]


def _endings_on_routes(
    reached: Mapping[Put, Step], visits: Sequence[float], *, waits: bool
) -> Iterator[tuple[Ending, float]]:
    """Yield the endings on the routes of all steps, each with its share of the flow's messages."""
    for step, visit_count in zip(reached.values(), visits, strict=True):
        if not isfinite(visit_count):
            continue  # The step is in a closed loop, whose messages never end.
        for transfer in step.transfers:
            transfer_share = visit_count * transfer.share
            if waits and transfer.wait:
                yield transfer.wait, transfer_share
                continue
            for ending, share in _transfer_endings(transfer, reached):
                yield ending, transfer_share * share


def _endings_in_loops(puts: Sequence[Put], loops: Iterable[Loop]) -> Iterator[tuple[Ending, float]]:
    """Yield an ending for each loop that messages never leave, with the share that enters it."""
    for loop in loops:
        if loop.is_closed:
            yield _loop_ending([puts[position] for position in loop.places]), loop.share


def _total_endings(network: Network, put: Put, shares: Iterable[tuple[Ending, float]]) -> Endings:
    """Add up the shares of equal endings, and adjust them to the put's persistence."""
    totals: dict[Ending, float] = defaultdict(float)
    for ending, share in shares:
        totals[ending] += share
    if put.persistence == Persistence.NO:
        totals = _nonpersistent_endings(network, totals)
    endings = {
        ending: round(share, SHARE_DECIMALS) for ending, share in totals.items() if share > 0
    }
    # Only a publication without subscribers has no ending at all.
    return endings or {Ending(Disposition.NO_SUBSCRIBER, put.qmgr): 1.0}


def _nonpersistent_endings(network: Network, endings: Endings) -> dict[Ending, float]:
    """Convert a put's endings to those that nonpersistent messages would have."""
    totals: dict[Ending, float] = defaultdict(float)
    for ending, share in endings.items():
        totals[as_nonpersistent(network, ending)] += share
    return totals


def _refusals(step: Step) -> list[tuple[Ending, float]]:
    """Return the failures of the MQPUT at one hop, each with its share of the messages."""
    return [
        (transfer.ending, transfer.share)
        for transfer in step.transfers
        if transfer.ending and transfer.ending.disposition == Disposition.REFUSED
    ]


def _transfer_endings(
    transfer: Transfer, reached: Mapping[Put, Step]
) -> list[tuple[Ending, float]]:
    """Return the endings, with shares, of messages that end on a route or fail at its far end."""
    next_put = transfer.to
    if next_put is None:
        # A refusal is counted for whoever made the put: the previous hop, or the application.
        if transfer.ending is None or transfer.ending.disposition == Disposition.REFUSED:
            return []
        return [(transfer.ending, 1.0)]

    next_step = reached.get(next_put)
    if next_step is None:
        text = f"the hop limit is reached before {next_put.qmgr}"
        ending = unknown_ending(
            next_put.qmgr, "HOP_LIMIT", next_put.object_name, text, "increase --hops"
        )
        return [(ending, 1.0)]
    return [
        (transfer.fallback.applied_to(refusal), share) for refusal, share in _refusals(next_step)
    ]


def _loop_ending(puts: Sequence[Put]) -> Ending:
    """Build the ending of messages that circle through these puts forever."""
    # The smallest put stands for the loop, so that it is the same wherever messages enter it.
    first = min(puts)
    name = first.object_name if first.object_qmgr in ("", first.qmgr) else first.object_qmgr
    round_trip = " > ".join(put.qmgr for put in (*puts, puts[0]))
    text = f"the path {round_trip} has no way out"
    fix = f"correct the definitions that resolve {name} on one of these queue managers"
    return Ending(
        Disposition.LOOPING,
        first.qmgr,
        cause="LOOP",
        object=name,
        owner=first.qmgr,
        diagnosis=(text, fix),
    )
