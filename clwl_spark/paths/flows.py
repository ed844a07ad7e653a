"""Flows: all paths of one put, and the share of its messages with each disposition."""

from collections import defaultdict, deque
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from itertools import accumulate
from math import isfinite
from typing import NamedTuple

import numpy as np
from numpy.typing import NDArray

from clwl_spark.mq import commands
from clwl_spark.mq.vocabulary import (
    DEFAULT_STATUS,
    ClusterRoute,
    Disposition,
    End,
    ObjectType,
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
    WayEnd,
    fault_of,
    ranked,
    refused,
    unknown,
)
from clwl_spark.paths.network import Network
from clwl_spark.paths.opens import (
    doubts_about,
    failed_put,
    lookup_problem,
    not_ingested,
    publication_doubts,
)
from clwl_spark.paths.put_plans import topic_string
from clwl_spark.paths.queues import (
    Arrival,
    Fallback,
    Subscription,
    as_nonpersistent,
    dead_lettering,
    delivery,
)
from clwl_spark.rows import Row
from clwl_spark.tables import QUEUES, TOPICS
from clwl_spark.tables import columns as c

# MERGED chances:
# Where a message ends that goes from place to place by chance. Pure Python and numpy, no Spark.
#
# A place is left for others with fixed shares; what is missing to 1 ends there. A message may come
# back to a place: then the shares along all its ways, however often it goes round, are summed,
# which
# a system of linear equations per loop does exactly.


Ways = Sequence[Mapping[int, float]]
"""For each place the shares of the places that come next."""
ROUNDED = 12
_NOTHING_LEFT = 1e-9


@dataclass(frozen=True, slots=True)
class Loop:
    """Places that lead back to one another.

    Attributes:
        places: one way round, without the first place repeated at its end.
        share: messages that get into it.
        is_closed: nothing leads out of it: its messages never end.
    """

    places: tuple[int, ...]
    share: float
    is_closed: bool


@dataclass(frozen=True, slots=True)
class Chances:
    """What becomes of a message that starts at place 0.

    Attributes:
        visits: (places,) how often it is put to each place on average; infinite in a closed loop.
        loops: in the order of their first place.
    """

    visits: list[float]
    loops: list[Loop] = field(default_factory=list)


def chances(ways: Ways) -> Chances:
    """Follow all ways from place 0.

    Args:
        ways: (places,) for each place the shares of those that come next, summing to 1 at most.
    """
    if all(to > at for at, shares in enumerate(ways) for to in shares):
        return _without_loops(ways)
    coming = np.zeros(len(ways))
    coming[0] = 1.0
    visits = np.zeros(len(ways))
    loops = []
    for group in _groups(ways):
        entering = round(float(coming[group].sum()), ROUNDED)
        goes_round = len(group) > 1 or group[0] in ways[group[0]]
        is_closed = goes_round and _is_closed(ways, group)
        if goes_round and entering > 0:
            loops.append(Loop(_round(ways, min(group)), entering, is_closed))
        if is_closed:
            visits[group] = np.inf if entering > 0 else 0.0
            continue
        visits[group] = _loop_visits(ways, group, coming[group]) if goes_round else coming[group]
        _send_on(ways, group, visits, coming)
    loops.sort(key=lambda loop: loop.places)
    return Chances([round(float(x), ROUNDED) for x in visits], loops)


def _without_loops(ways: Ways) -> Chances:
    """The common case, in which every place leads only to later ones."""
    visits = [1.0] + [0.0] * (len(ways) - 1)
    for at, shares in enumerate(ways):
        for to, share in shares.items():
            visits[to] += visits[at] * share
    return Chances([round(x, ROUNDED) for x in visits])


def _send_on(
    ways: Ways, group: list[int], visits: NDArray[np.float64], coming: NDArray[np.float64]
) -> None:
    """Add to `coming` what leaves a group for other places."""
    inside = set(group)
    for place in group:
        for other, share in ways[place].items():
            if other not in inside:
                coming[other] += visits[place] * share


def _loop_visits(ways: Ways, group: list[int], coming: NDArray[np.float64]) -> NDArray[np.float64]:
    """Visits of the places of a loop that can be left: those that come in, and come round."""
    return np.linalg.solve(np.eye(len(group)) - _inner(ways, group), coming).astype(np.float64)


def _inner(ways: Ways, group: list[int]) -> NDArray[np.float64]:
    """The transition matrix between the places of a loop."""
    at = {place: position for position, place in enumerate(group)}
    inner = np.zeros((len(group), len(group)))
    for place in group:
        for other, share in ways[place].items():
            if other in at:
                inner[at[other], at[place]] += share
    return inner


def _is_closed(ways: Ways, group: list[int]) -> bool:
    """Whether the loop never empties. Copies of a publication can even multiply in it."""
    return bool(1 - np.abs(np.linalg.eigvals(_inner(ways, group))).max() < _NOTHING_LEFT)


def _groups(ways: Ways) -> list[list[int]]:
    """Places that lead to one another, together; whoever leads to another group comes first."""
    reached = [_reached(ways, place) for place in range(len(ways))]
    groups: list[list[int]] = []
    placed: set[int] = set()
    for place in range(len(ways)):
        if place not in placed:
            group = sorted(x for x in reached[place] if place in reached[x]) or [place]
            groups.append(group)
            placed.update(group)
    # A group reaches all that a later one reaches, and itself.
    groups.sort(key=lambda group: -len(reached[group[0]] | set(group)))
    return groups


def _reached(ways: Ways, start: int) -> set[int]:
    """The places that a place leads to; itself only where it leads back."""
    reached: set[int] = set()
    waiting = list(ways[start])
    while waiting:
        place = waiting.pop()
        if place not in reached:
            reached.add(place)
            waiting.extend(ways[place])
    return reached


def _round(ways: Ways, start: int) -> tuple[int, ...]:
    """A shortest way from a place back to itself."""
    waiting: deque[tuple[int, ...]] = deque([(start,)])
    seen: set[int] = set()
    while waiting:
        way = waiting.popleft()
        for other in sorted(ways[way[-1]]):
            if other == start:
                return way
            if other not in seen:
                seen.add(other)
                waiting.append((*way, other))
    return (start,)


# MERGED transfers:
# What becomes of the messages on each route of a hop.
#
# Source: SEMANTICS 11.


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
        """Why the messages stay on the transmission queue, if they do."""
        return self.crossing.wait if self.crossing else None


@dataclass(frozen=True, slots=True)
class Step:
    """A hop, what becomes of its messages, and the reasons to doubt that."""

    hop: Hop
    transfers: Sequence[Transfer]
    doubts: Sequence[Ending] = ()

    @property
    def next_puts(self) -> list[Put]:
        """The puts that the routes and subscriptions lead to, even if nothing gets there."""
        onward = [x.to for x in self.hop.branches if x.to]
        return [
            *onward,
            *(x.to for x in self.transfers if x.to and (x.subscription or not x.branch)),
        ]


def arrivals_of(hop: Hop, snapshot_id: str) -> list[Arrival]:
    """Return where a hop's publication meets subscriptions, its own queue manager first."""
    string, place = topic_string(hop.plan), hop.place
    if string is None or hop.plan[c.REASON]:
        return []
    # A put to an alias of a topic is published wherever the alias is.
    is_origin = place.via != Via.CLUSTER or place.object_type != ObjectType.TOPIC
    others = {x.qmgr for x, _ in hop.endings if x.end == End.TOPIC} - {place.qmgr}
    own = Arrival(snapshot_id, place.qmgr, string, is_origin)
    return [own, *(Arrival(snapshot_id, x, string, is_local=False) for x in sorted(others))]


def step_of(network: Network, hop: Hop, subscribers: Subscribers, *, has_exit: bool) -> Step:
    """Apply channel status, queue limits and subscriptions to the routes of a hop."""
    lookup = lookup_problem(network, hop)
    if lookup and lookup.is_harm:
        return Step(hop, [Transfer(x.share, x, ending=lookup) for x in hop.branches])
    doubts = [*filter(None, [lookup]), *doubts_about(network, hop, has_exit=has_exit)]
    arrivals = {x.qmgr: x for x in arrivals_of(hop, network.snapshot_id)}
    for qmgr in arrivals:
        doubts += publication_doubts(network, qmgr, is_clustered=bool(hop.routes))
    transfers: list[Transfer] = []
    own = arrivals.get(hop.place.qmgr)
    if own and (own.is_local or hop.place.object_qmgr != own.qmgr):
        transfers += _copies(network, hop, Transfer(1.0, None), own, subscribers.get(own, ()))
        transfers += _forwarding(network, hop, own)
    statuses = {(x[c.DEST_QMGR], x[c.CHANNEL]): x[c.STATUS] for x in hop.candidates}
    for branch in hop.branches:
        transfer = _transfer(network, hop, branch, _crossing(network, hop, branch, statuses))
        if transfer.ending or transfer.to:
            transfers.append(transfer)
        elif transfer.crossing:
            arrival = arrivals[transfer.crossing.link.dest]
            transfers += _copies(network, hop, transfer, arrival, subscribers.get(arrival, ()))
    doubts += (x for y in transfers if y.crossing for x in y.crossing.doubts)
    return Step(hop, transfers, doubts)


def _crossing(
    network: Network, hop: Hop, branch: Branch, statuses: Mapping[tuple[str, str], str]
) -> Crossing | None:
    place, route = hop.place, branch.route
    if branch.end and branch.end.reason:
        return None
    if hop.plan[c.KIND] == PlanKind.XMITQ:
        dest = branch.to.qmgr if branch.to else ""
        return sender_crossing(network, place.qmgr, hop.plan[c.XMITQ], dest, place.length)
    if route is None or route[c.IS_LOCAL]:
        return None
    link = Link(place.qmgr, route[c.XMITQ], route[c.CHANNEL], route[c.DEST_QMGR])
    status = statuses.get((link.dest, link.channel), DEFAULT_STATUS)
    return cluster_crossing(network, link, status, place.length)


def _transfer(network: Network, hop: Hop, branch: Branch, crossing: Crossing | None) -> Transfer:
    """Follow one route. The result is incomplete if it hands a publication to subscriptions."""
    share = branch.share * (hop.plan["choices"] if branch.route else 1)
    if crossing and crossing.failure:
        return Transfer(share, branch, crossing, crossing.failure)
    if crossing and branch.to:
        fallback = dead_lettering(network, branch.to.qmgr, crossing.link.channel, hop.place.length)
        crossing = crossing.delivering(network, branch.to)
        return Transfer(share, branch, crossing, None, branch.to, fallback)
    end, ending = branch.end, None
    if end and end.reason:
        ending = failed_put(network, hop, branch.route)
    elif end and end.end != End.TOPIC:
        ending = (
            _outside(network, end, crossing.link)
            if crossing
            else delivery(network, end.qmgr, end.object_name, hop.place.length)
        )
    return Transfer(share, branch, crossing, ending)


def _outside(network: Network, end: WayEnd, link: Link) -> Ending:
    """Return the ending of a route to a queue manager whose definitions the snapshot lacks."""
    seen = network.snapshot.lookup(QUEUES, c.QUEUE, [end.object_name], observer=link.qmgr)
    is_final = any((x[c.QMGR], x[c.QTYPE]) == (link.dest, QueueType.QLOCAL) for x in seen)
    if end.end == End.QUEUE and is_final:
        return Ending(Disposition.DELIVERED, end.qmgr, end.object_name)
    dest = link.dest or network.links.get((link.qmgr, link.xmitq)) or end.object_qmgr or link.xmitq
    text = f"the path leaves {link.qmgr} through {link.xmitq} for {dest}, which was not ingested"
    return replace(not_ingested(dest, dest, text), queue=end.object_name)


def _copies(
    network: Network,
    hop: Hop,
    transfer: Transfer,
    arrival: Arrival,
    subscriptions: Sequence[Subscription],
) -> Iterator[Transfer]:
    """Yield one transfer for each subscription that gets a publication on one queue manager."""
    qmgr, length = arrival.qmgr, hop.place.length
    if transfer.crossing and not subscriptions:
        ending = Ending(Disposition.NO_SUBSCRIBER, qmgr)
        if not network.captured(qmgr, "SUB"):
            text = f"the snapshot does not show which subscription on {qmgr} gets its copy"
            capture = f"ingest the output of {commands.display('SUB', '*', 'ALL')} from {qmgr}"
            ending = unknown(qmgr, "SUBSCRIPTION", arrival.topic, text, capture)
        yield transfer._replace(ending=ending)
    channel = transfer.crossing.link.channel if transfer.crossing else ""
    for one in subscriptions:
        copy = transfer._replace(subscription=one)
        # MQ creates the queue of a managed subscription, and dumps leave it out.
        is_managed = (one.dest or "").startswith(("SYSTEM.MANAGED.", "AMQ."))
        if not one.dest or (is_managed and not network.queue(qmgr, one.dest)):
            yield copy._replace(ending=Ending(Disposition.DELIVERED, qmgr, one.dest or ""))
        else:
            put = Put(qmgr, one.dest, one.dest_qmgr or "", length=length)
            yield copy._replace(to=put, fallback=_undeliverable(network, arrival, channel, length))


def _topics_above(network: Network, arrival: Arrival) -> list[Row]:
    """Return the topic objects that a publication inherits from, the nearest first."""
    strings = ["", *accumulate(arrival.topic.split("/"), "{}/{}".format)]
    clusters = network.snapshot.clusters(arrival.qmgr)
    topics = network.snapshot.lookup(TOPICS, c.TOPICSTR, strings)
    seen = (x for x in topics if x[c.QMGR] == arrival.qmgr or x[c.CLUSTER] in clusters)
    return sorted(seen, key=lambda x: (-len(x[c.TOPICSTR]), x[c.QMGR] != arrival.qmgr))


def _inherited(topics: Sequence[Row], column: str) -> str | None:
    return next((x[column] for x in topics if x[column]), None)


def _forwarding(network: Network, hop: Hop, own: Arrival) -> Iterator[Transfer]:
    """Yield the put by which a topic host sends its own application's publication to others.

    The application's plan is local, so the copies are planned as if the host had received it.
    """
    topics, qmgr = _topics_above(network, own), own.qmgr
    hosts = {x[c.QMGR] for x in topics if x[c.CLUSTER] and x[c.CLROUTE] == ClusterRoute.TOPICHOST}
    is_kept = Reach.QMGR in (hop.place.scope, _inherited(topics, c.PUB_SCOPE))
    if own.is_local and hop.plan[c.KIND] == PlanKind.LOCAL and qmgr in hosts and not is_kept:
        received = (Via.CLUSTER.value, ObjectType.TOPIC.value)
        yield Transfer(1.0, None, to=Put(qmgr, own.topic, qmgr, *received, length=hop.place.length))


def _undeliverable(network: Network, arrival: Arrival, channel: str, length: int) -> Fallback:
    """Return what becomes of a persistent publication that a subscriber's queue does not take."""
    qmgr = arrival.qmgr
    topics = _topics_above(network, arrival)
    fallback = dead_lettering(network, qmgr, "", length)
    why = (
        "the topic has USEDLQ(NO)" if _inherited(topics, c.USEDLQ) == "NO" else fallback.consequence
    )
    if not why:
        return fallback
    if _inherited(topics, c.PMSGDLV) == "ALLAVAIL":
        return Fallback(Disposition.DISCARDED, consequence=why)
    why += ", so the publication fails with 2502, also for other subscribers"
    if arrival.is_local:
        return Fallback(Disposition.REFUSED, consequence=why)
    return dead_lettering(network, qmgr, channel, length)._replace(consequence=why)


# MERGED flows:
# A flow: all paths of one put, and the share of its messages that ends in each way.


Endings = Mapping[Ending, float]


@dataclass(frozen=True, slots=True)
class Flow:
    """What becomes of the messages of one put.

    Attributes:
        put: the put.
        steps: each put that messages get to, once, nearest first.
        visits: by step, how often a message is put there on average.
        endings: the share of the messages that ends in each way. The shares add up to 1, except
            in a publication, where each subscriber's copy counts as 1.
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
        """The hops of `steps`."""
        return [x.hop for x in self.steps]

    @property
    def is_publication(self) -> bool:
        """Whether the endings are those of copies."""
        return any(topic_string(x.hop.plan) is not None for x in self.steps)

    @property
    def problems(self) -> dict[Ending, float]:
        """The harmful and unknown endings, including those of copies, and the doubts on the way."""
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
        crossings = (x.crossing for step in self.steps for x in step.transfers)
        return {x.link.qmgr for x in crossings if x and x.is_assumed}

    @property
    def trusted(self) -> set[str]:
        """The queue managers whose CHLAUTH rules or groups are assumed to admit the channels."""
        crossings = (x.crossing for step in self.steps for x in step.transfers)
        return {x.link.dest for x in crossings if x and x.check.is_assumed}

    def share(self, *dispositions: Disposition) -> float:
        """Return the share of the messages, or the number of copies, with these dispositions."""
        return sum((y for x, y in self.endings.items() if x.disposition in dispositions), 0.0)

    def path_to(self, ending: Ending) -> list[Hop]:
        """Return the hops of a shortest path to an ending."""
        paths: dict[Put, list[Hop]] = {self.put: []}
        nearest: list[Hop] = []
        for step in self.steps:
            path = [*paths[step.hop.place], step.hop]
            own = (*step.doubts, *(y for x in step.transfers for y in (x.wait, x.ending)))
            if any(
                x == ending or (x and x.reason and fault_of(x) == fault_of(ending)) for x in own
            ):
                return path
            if not nearest or step.hop.place.qmgr == ending.qmgr:
                nearest = path
            for transfer in step.transfers:
                if transfer.to and not transfer.wait:
                    paths.setdefault(transfer.to, path)
        return nearest

    def ranked(self) -> list[tuple[Ending, float]]:
        """Return the endings, with the problems first and then by share."""
        return ranked(self.endings)

    def to_json(self) -> Row:
        """The keys `dispositions` and `doubts`."""
        doubts = (x for x in self.problems if x.is_unknown and x not in self.endings)
        return {
            "dispositions": [{**x.to_json(), "share": share} for x, share in self.ranked()],
            "doubts": [x.to_json() for x in doubts],
        }


def walk(
    start: Put, onward: Callable[[Put], Iterable[tuple[Put, float]]], most_hops: int
) -> tuple[dict[Put, int], Chances]:
    """Return the puts that a put leads to, each with its hop number, and their expected visits."""
    levels, positions, queue = {start: 1}, {start: 0}, [start]
    transitions = []
    for place in queue:
        shares: dict[int, float] = {}
        level = levels[place]
        for to, share in onward(place):
            if (at := positions.get(to)) is None:
                # A subscriber's queue on the same queue manager is not a further hop.
                is_hop = to.qmgr != place.qmgr
                if level + is_hop > most_hops:
                    continue
                at = positions[to] = len(queue)
                levels[to] = level + is_hop
                queue.append(to)
            shares[at] = shares.get(at, 0.0) + share
        transitions.append(shares)
    return levels, chances(transitions)


def not_put(put: Put) -> Flow:
    """Return the flow of a put whose own queue manager is down."""
    qmgr = put.qmgr
    endings = {refused(qmgr, 0, "QMGR_DOWN", qmgr, (f"{qmgr} is down", f"start {qmgr}")): 1.0}
    return Flow(put, (), (), endings, endings)


def flow_of(
    put: Put, steps: Mapping[Put, Step], network: Network, most_hops: int, *, waits: bool = True
) -> Flow:
    """Add up the endings of a put whose steps are all planned."""
    if put.qmgr in network.down:
        return not_put(put)

    def onward(place: Put) -> list[tuple[Put, float]]:
        return [(x.to, x.share) for x in steps[place].transfers if x.to and not (waits and x.wait)]

    levels, odds = walk(put, onward, most_hops)
    reached = {x: steps[x] for x in levels}
    totals: dict[Ending, float] = defaultdict(float)
    # A refusal belongs to whoever made the put: the application here, and otherwise a channel.
    for refusal, share in _refusals(steps[put]):
        by_channel = put.via == Via.CLUSTER and dead_lettering(network, put.qmgr, "", put.length)
        totals[by_channel.applied_to(refusal) if by_channel else refusal] += share
    for step, visits in zip(reached.values(), odds.visits, strict=True):
        for transfer in step.transfers if isfinite(visits) else ():
            wait = waits and transfer.wait
            for ending, share in [(wait, 1.0)] if wait else _endings(transfer, reached):
                totals[ending] += visits * transfer.share * share
    for loop in (x for x in odds.loops if x.is_closed):
        totals[_looping([[*levels][x] for x in loop.places])] += loop.share
    totals = totals if put.is_persistent else _nonpersistent(network, totals)
    endings = {x: round(share, ROUNDED) for x, share in totals.items() if share > 0}
    endings = endings or {Ending(Disposition.NO_SUBSCRIBER, put.qmgr): 1.0}
    eventual: Endings = endings
    if any(x.disposition == Disposition.WAITING for x in endings):
        eventual = flow_of(put, steps, network, most_hops, waits=False).endings
    return Flow(put, [*reached.values()], odds.visits, endings, eventual)


def _nonpersistent(network: Network, endings: Endings) -> dict[Ending, float]:
    totals: dict[Ending, float] = defaultdict(float)
    for ending, share in endings.items():
        totals[as_nonpersistent(network, ending)] += share
    return totals


def _refusals(step: Step) -> list[tuple[Ending, float]]:
    return [
        (x.ending, x.share)
        for x in step.transfers
        if x.ending and x.ending.disposition == Disposition.REFUSED
    ]


def _endings(transfer: Transfer, reached: Mapping[Put, Step]) -> list[tuple[Ending, float]]:
    """Return the endings that a transfer accounts for, as shares of it."""
    ending, to = transfer.ending, transfer.to
    if to is None:
        return [(ending, 1.0)] if ending and ending.disposition != Disposition.REFUSED else []
    if step := reached.get(to):
        return [(transfer.fallback.applied_to(x), share) for x, share in _refusals(step)]
    text = f"the hop limit is reached before {to.qmgr}"
    return [(unknown(to.qmgr, "HOP_LIMIT", to.object_name, text, "increase --hops"), 1.0)]


def _looping(places: Sequence[Put]) -> Ending:
    first = min(places)
    name = first.object_name if first.object_qmgr in ("", first.qmgr) else first.object_qmgr
    text = f"the path {' > '.join(x.qmgr for x in (*places, places[0]))} has no way out"
    fix = f"correct the definitions that resolve {name} on one of these queue managers"
    fault = ("LOOP", name, first.qmgr)
    return Ending(Disposition.LOOPING, first.qmgr, "", 0, *fault, diagnosis=(text, fix))
