"""Work out what becomes of the messages on each route of one hop.

Source: SEMANTICS 11.
"""

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from typing import NamedTuple

from clwl_spark.mq.vocabulary import Disposition, End, ObjectType, PlanKind, QueueType, Via
from clwl_spark.routing.paths.channels import Crossing, Link, cluster_crossing, sender_crossing
from clwl_spark.routing.paths.doubts import publication_doubts, routing_doubts
from clwl_spark.routing.paths.failed_puts import failed_put_ending, not_ingested_ending
from clwl_spark.routing.paths.model import Branch, Ending, Hop, Put, RouteEnd
from clwl_spark.routing.paths.network import Network
from clwl_spark.routing.paths.put_plans import topic_string
from clwl_spark.routing.paths.queues import Fallback, channel_fallback, delivery_ending
from clwl_spark.routing.paths.repositories import repository_lookup_problem
from clwl_spark.routing.paths.subscriptions import Arrival, Subscription
from clwl_spark.routing.paths.topics import (
    is_forwarded_by_own_host,
    is_unlisted_managed_queue,
    managed_queue_ending,
    no_subscriber_ending,
    publication_fallback,
)
from clwl_spark.tables import QUEUES
from clwl_spark.tables import columns as c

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
class FlowHop:
    """A hop, what becomes of its messages, and the reasons to doubt that."""

    hop: Hop
    transfers: Sequence[Transfer]
    doubts: Sequence[Ending] = ()

    @property
    def crossings(self) -> list[Crossing]:
        """The predicted result of each channel that carries a put's messages away from this hop."""
        return [transfer.crossing for transfer in self.transfers if transfer.crossing]

    @property
    def links(self) -> list[Link]:
        return [crossing.link for crossing in self.crossings]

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


def evaluate_hop(
    network: Network, hop: Hop, subscribers: Subscribers, *, has_exit: bool
) -> FlowHop:
    """Work out what becomes of a hop's messages, from channel status, limits and subscriptions."""
    lookup_problem = None if hop.is_queued else repository_lookup_problem(network, hop)
    if lookup_problem and lookup_problem.is_harm:
        # The MQOPEN fails, so no route is taken.
        return FlowHop(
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
    for crossing in FlowHop(hop, transfers).crossings:
        doubts += crossing.doubts
    return FlowHop(hop, transfers, doubts)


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


def _publish_locally(
    network: Network, hop: Hop, arrival: Arrival, subscribers: Subscribers
) -> Iterator[Transfer]:
    # In both cases, the local subscribers got their copies when it was first put.
    is_forwarded_by_publisher = not arrival.is_local and hop.place.object_qmgr == arrival.qmgr
    if hop.is_queued or is_forwarded_by_publisher:
        return
    every_message = Transfer(share=1.0, branch=None)
    yield from _fan_out(network, hop, every_message, arrival, subscribers.get(arrival, ()))
    if is_forwarded_by_own_host(network, hop, arrival):
        # The application's own put is local, so the copies are routed as if the topic host had
        # received it.
        yield Transfer(1.0, None, to=hop.place.published(arrival.qmgr, arrival.topic))


def _follow_branches(
    network: Network, hop: Hop, arrivals: Mapping[str, Arrival], subscribers: Subscribers
) -> Iterator[Transfer]:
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
    """Return an ending or a further put; neither at a topic, whose subscribers come separately."""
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
    if end is None or end.end == End.TOPIC:
        return None
    if end.reason:
        return failed_put_ending(network, hop, branch.route)
    if crossing:
        return _ending_outside_snapshot(network, end, crossing.link)
    return delivery_ending(network, end.qmgr, end.object_name, hop.place.length)


def _ending_outside_snapshot(network: Network, end: RouteEnd, link: Link) -> Ending:
    # The ending is unknown, unless the sender's cluster cache shows a local queue there.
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
    """Yield where each subscriber's copy goes, once `transfer` has brought the publication."""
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
