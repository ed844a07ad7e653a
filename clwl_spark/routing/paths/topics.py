"""What topic objects decide about a publication, and how a copy ends that cannot be put.

Source: SEMANTICS 9 and 11, P19, P39; Hughson's deck, "Cluster Topic Hosts".
"""

from collections.abc import Sequence
from dataclasses import replace
from itertools import accumulate

from clwl_spark.mq.vocabulary import ClusterRoute, Disposition, PlanKind, Reach
from clwl_spark.routing.paths.model import Ending, Hop, unknown_ending
from clwl_spark.routing.paths.network import Network, capture_advice
from clwl_spark.routing.paths.queues import Fallback, channel_fallback, queue_rejection
from clwl_spark.routing.paths.subscriptions import Arrival, Subscription
from clwl_spark.rows import Row
from clwl_spark.tables import TOPICS
from clwl_spark.tables import columns as c


def topic_and_ancestors(topic: str) -> list[str]:
    """Return "", "a" and "a/b" for the topic string "a/b"."""
    return ["", *accumulate(topic.split("/"), "{}/{}".format)]


def topics_above(network: Network, arrival: Arrival) -> list[Row]:
    """Return the topic objects that a publication inherits from, the nearest first."""

    def precedence(topic: Row) -> tuple[object, ...]:
        is_remote = topic[c.QMGR] != arrival.qmgr
        tie_breakers = (topic[c.TOPIC], topic[c.CLUSTER] or "", topic[c.QMGR])
        return -len(topic[c.TOPICSTR]), is_remote, tie_breakers

    prefixes = topic_and_ancestors(arrival.topic)
    clusters = network.snapshot.clusters(arrival.qmgr)
    visible = [
        topic
        for topic in network.snapshot.lookup(TOPICS, c.TOPICSTR, prefixes)
        if topic[c.QMGR] == arrival.qmgr or topic[c.CLUSTER] in clusters
    ]
    return sorted(visible, key=precedence)


def _inherited_topic_value(topics: Sequence[Row], column: str) -> str | None:
    return next((topic[column] for topic in topics if topic[column]), None)


def topic_with_qmgr_scope(topics: Sequence[Row], column: str) -> Row | None:
    """Return the nearest of `topics_above` that sets PUBSCOPE or SUBSCOPE, if it sets QMGR."""
    for topic in topics:
        if topic[column] and topic[c.TOPICSTR]:
            return topic if topic[column] == Reach.QMGR else None
    return None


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
    stays_on_qmgr = hop.place.scope == Reach.QMGR or topic_with_qmgr_scope(topics, c.PUB_SCOPE)
    return is_topic_host and not stays_on_qmgr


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
    destination_class = network.attribute(arrival.qmgr, "sub", subscription.sub_name, "DESTCLAS")
    if subscription.dest:
        is_managed = subscription.dest.startswith("SYSTEM.MANAGED.DURABLE.")
    else:
        is_managed = destination_class == "MANAGED"
    if not is_managed:
        return None
    for topic in topics_above(network, replace(arrival, topic=subscription.topicstr)):
        if model := network.attribute(topic[c.QMGR], "topic", topic[c.TOPIC], "MDURMDL"):
            return queue_rejection(network, arrival.qmgr, model, length)
    return queue_rejection(network, arrival.qmgr, "SYSTEM.DURABLE.MODEL.QUEUE", length)
