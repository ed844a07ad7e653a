"""Guess the routing requests that some puts cause on later hops, to plan them all in one pass.

A planning pass has a high fixed cost, and a few more requests add almost nothing to it. A wrong
guess is never used, and a request that was not guessed is planned in the next pass.
"""

import re
from collections.abc import Iterator, Sequence
from typing import Final

from clwl_spark.mq.algorithm.resolution import Request
from clwl_spark.mq.vocabulary import ClusterRoute, ObjectType, QueueType, SubType, Via
from clwl_spark.routing.paths.network import Network, cached_per_network
from clwl_spark.tables import QUEUES, SUBSCRIPTIONS, TOPICS
from clwl_spark.tables import columns as c

_MAX_GUESSES: Final = 100
_FEW_REQUESTS: Final = 1_000


def with_later_hops(network: Network, requests: Sequence[Request]) -> list[Request]:
    """Return a small batch of requests, plus those that they probably cause on later hops."""
    batch = list(requests)
    if len(batch) > _FEW_REQUESTS:
        return batch
    # Each lookup scans a table, so fill the cache for all requests at once.
    network.snapshot.lookup(QUEUES, c.QMGR, {request.qmgr for request in batch})
    network.snapshot.lookup(
        QUEUES, c.QUEUE, {request.object_qmgr or request.object_name for request in batch}
    )

    seen = set(requests)
    size_limit = _MAX_GUESSES + 2 * len(requests)
    for request in batch:  # The list grows, so that a guess leads to further guesses.
        if len(batch) >= size_limit:
            break
        if request.object_type == ObjectType.QUEUE:
            guesses = _guess_queue_hops(network, request)
        else:
            guesses = _guess_topic_hops(network, request)
        unseen = [guess for guess in dict.fromkeys(guesses) if guess not in seen][:_MAX_GUESSES]
        batch += unseen
        seen.update(unseen)
    return batch


def _guess_queue_hops(network: Network, request: Request) -> Iterator[Request]:
    # Resolve the names through one local alias or remote queue, which is the usual case.
    qmgr = request.qmgr
    object_qmgr = "" if request.object_qmgr == qmgr else request.object_qmgr
    definition = network.queue(qmgr, object_qmgr or request.object_name)
    name = definition.get(c.TARGET) or definition.get(c.RNAME) or request.object_name
    if definition.get(c.QTYPE) == QueueType.QREMOTE:
        object_qmgr = definition[c.RQMNAME]
    onward = request._replace(object_name=name, object_qmgr=object_qmgr, via=Via.CLUSTER.value)

    # The message may take a sender channel, or a cluster channel to the named queue manager.
    linked = network.links.get((qmgr, definition.get(c.XMITQ) or object_qmgr))
    if linked:
        receiver = min(network.snapshot.groups.named(linked), default=linked)
        yield onward._replace(qmgr=receiver, via=Via.LOCAL.value)
    elif object_qmgr in network.defined:
        yield onward._replace(qmgr=object_qmgr)

    # It may also go to any host of a cluster object of that name, either unbound or bound.
    for instance in network.snapshot.lookup(QUEUES, c.QUEUE, [object_qmgr or name]):
        host = instance[c.QMGR]
        if instance[c.CLUSTER] and host != qmgr:
            yield onward._replace(qmgr=host)
            yield onward._replace(qmgr=host, object_qmgr=object_qmgr or host)


def _guess_topic_hops(network: Network, request: Request) -> Iterator[Request]:
    if request.via == Via.CLUSTER:
        return
    topic = request.object_name
    to_queue = request._replace(object_type=ObjectType.QUEUE.value, scope=None)
    for prefix, qmgr, queue, object_qmgr in _subscriber_queues(network):
        if topic.startswith(prefix):
            yield to_queue._replace(qmgr=qmgr, object_name=queue, object_qmgr=object_qmgr)
    to_host = request._replace(object_qmgr=request.qmgr, via=Via.CLUSTER.value)
    for hosted in network.snapshot.lookup(TOPICS, c.CLROUTE, [ClusterRoute.TOPICHOST.value]):
        if topic.startswith(hosted[c.TOPICSTR] or ""):
            yield to_host._replace(qmgr=hosted[c.QMGR])


@cached_per_network
def _subscriber_queues(network: Network) -> list[tuple[str, str, str, str]]:
    """Return the first few real subscriptions: their string up to a wildcard, and destination."""
    rows = network.snapshot.distinct(
        SUBSCRIPTIONS.name,
        (c.TOPICSTR, c.QMGR, c.DEST, c.DEST_QMGR),
        lambda col: (col(c.DEST) != "") & (col(c.SUBTYPE) != SubType.PROXY.value),
    )
    return [
        (re.split(r"/?[#+*?]", pattern or "")[0], qmgr, dest, dest_qmgr or "")
        for pattern, qmgr, dest, dest_qmgr in rows[:_MAX_GUESSES]
    ]
