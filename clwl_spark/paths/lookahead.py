"""Guess the requests of later hops, so that one planning pass can cover a whole path.

A pass has a high fixed cost, and a few more requests add almost nothing to it. A wrong guess is
never used, and a request that was not guessed is planned in the next pass.
"""

from collections.abc import Iterator, Sequence
from typing import Final

from clwl_spark.mq.algorithm.request import Request
from clwl_spark.mq.vocabulary import ClusterRoute, ObjectType, QueueType, Via
from clwl_spark.paths.network import Network
from clwl_spark.tables import QUEUES, TOPICS
from clwl_spark.tables import columns as c

_MOST: Final = 100
_FEW_REQUESTS: Final = 1_000


def with_later_hops(network: Network, requests: Sequence[Request]) -> list[Request]:
    """Return the requests and, if they are few, those that they probably lead to."""
    found, seen = [*requests], {*requests}
    if len(found) > _FEW_REQUESTS:
        return found
    network.snapshot.lookup(QUEUES, c.QMGR, {x.qmgr for x in found})
    network.snapshot.lookup(QUEUES, c.QUEUE, {x.object_qmgr or x.object_name for x in found})
    for request in found:
        if len(found) >= _MOST + 2 * len(requests):
            break
        guess = _next if request.object_type == ObjectType.QUEUE else _at_topic_hosts
        new = [x for x in dict.fromkeys(guess(network, request)) if x not in seen][:_MOST]
        found += new
        seen.update(new)
    return found


def _at_topic_hosts(network: Network, request: Request) -> Iterator[Request]:
    if request.via != Via.CLUSTER:
        onward = request._replace(object_qmgr=request.qmgr, via=Via.CLUSTER.value)
        for row in network.snapshot.lookup(TOPICS, c.CLROUTE, [ClusterRoute.TOPICHOST.value]):
            if request.object_name.startswith(row[c.TOPICSTR] or ""):
                yield onward._replace(qmgr=row[c.QMGR])


def _next(network: Network, request: Request) -> Iterator[Request]:
    qmgr, name = request.qmgr, request.object_name
    named = "" if request.object_qmgr == qmgr else request.object_qmgr
    own = network.queue(qmgr, named or name)
    name = own.get(c.TARGET) or own.get(c.RNAME) or name
    named = own[c.RQMNAME] if own.get(c.QTYPE) == QueueType.QREMOTE else named
    onward = request._replace(object_name=name, object_qmgr=named, via=Via.CLUSTER.value)
    if other := network.links.get((qmgr, own.get(c.XMITQ) or named)):
        yield onward._replace(qmgr=other, via=Via.LOCAL.value)
    elif named in network.defined:
        yield onward._replace(qmgr=named)
    for row in network.snapshot.lookup(QUEUES, c.QUEUE, [named or name]):
        if row[c.CLUSTER] and (host := row[c.QMGR]) != qmgr:
            yield from (onward._replace(qmgr=host, object_qmgr=named or x) for x in ("", host))
