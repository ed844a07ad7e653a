"""What becomes of the messages on each route of a hop.

Source: SEMANTICS 11.
"""

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from itertools import accumulate
from typing import NamedTuple

from clwl_spark.mq import commands
from clwl_spark.mq.vocabulary import (
    DEFAULT_STATUS,
    ClusterRoute,
    ObjectType,
    PlanKind,
    QueueType,
    Reach,
    Via,
)
from clwl_spark.paths.channels import Crossing, Link, cluster_crossing, sender_crossing
from clwl_spark.paths.model import Branch, Ending, Hop, Place, Row, WayEnd, unknown
from clwl_spark.paths.network import Network
from clwl_spark.paths.opens import (
    doubts_about,
    failed_put,
    lookup_problem,
    not_ingested,
    publication_doubts,
)
from clwl_spark.paths.planned_put import topic_string
from clwl_spark.paths.queues import Fallback, dead_lettering, delivery
from clwl_spark.paths.subscriptions import Arrival, Subscription
from clwl_spark.tables import QUEUES, TOPICS
from clwl_spark.tables import columns as c
from clwl_spark.tables.journeys import Disposition, End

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
    to: Place | None = None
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
    def next_puts(self) -> list[Place]:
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
            put = Place(qmgr, one.dest, one.dest_qmgr or "", length=length)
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
        yield Transfer(
            1.0, None, to=Place(qmgr, own.topic, qmgr, *received, length=hop.place.length)
        )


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
