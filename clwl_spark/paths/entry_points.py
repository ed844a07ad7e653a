"""List the puts that applications can make in a snapshot: every sender and every name it knows."""

from collections import defaultdict
from collections.abc import Callable, Iterable, Iterator
from typing import Final

from clwl_spark.mq.vocabulary import ObjectType, QueueType, Usage
from clwl_spark.paths.model import ANY_QUEUE, Place
from clwl_spark.paths.network import Network, per_network
from clwl_spark.snapshots.views import EVERYBODY
from clwl_spark.tables import CLUSTER_CHANNELS, QUEUE_MANAGERS, QUEUES, SUBSCRIPTIONS, TOPICS
from clwl_spark.tables import columns as c

_INTERNAL: Final = ("SYSTEM.", "AMQ.", "$SYS")
_WILDCARDS: Final = ("#", "+")
_Name = tuple[str, str, str, str, str]
"""Owner, cluster, object type, object name and object queue manager."""
Selection = Callable[[str, str, str, Iterable[str]], Iterable[str]]
"""Takes an object type, name and queue manager and their senders, and returns some senders."""


def entry_points(
    network: Network, *, addressed: bool = True, select: Selection | None = None
) -> list[Place]:
    """Return a put for each ingested queue manager and each name defined on it or in its clusters.

    MQ's own queues and transmission queues are left out. Topic objects and subscriptions each
    contribute one topic string.

    Args:
        network: the snapshot.
        addressed: also put to `ANY_QUEUE` on each queue manager and alias that the sender knows,
            as replies do.
        select: narrows the senders of each name, before the puts are listed.
    """
    for table in (QUEUE_MANAGERS, CLUSTER_CHANNELS):
        network.snapshot.lookup(table, c.QMGR, network.defined)
    senders = {x for x in network.defined - network.down if network.is_ingested(x)}
    members: dict[str, set[str]] = defaultdict(set)
    for qmgr in senders:
        for cluster in network.snapshot.clusters(qmgr):
            members[cluster].add(qmgr)
    puts = {
        (sender, name, qmgr, kind)
        for owner, cluster, kind, name, qmgr in known_names(network)
        if addressed or not qmgr
        for known_to in [(owner, *members[cluster])]
        for sender in (select(kind, name, qmgr, known_to) if select else known_to)
        if sender in senders and sender != qmgr
    }
    return [Place(*x[:3], object_type=x[3]) for x in sorted(puts)]


@per_network
def known_names(network: Network) -> set[_Name]:
    """Return each name that applications can put to, with its owner and its cluster."""
    names = (*_queue_names(network), *_topic_strings(network))
    return {x for x in names if not (x[4] or x[3]).startswith(_INTERNAL)}


def _queue_names(network: Network) -> Iterator[_Name]:
    kind, snapshot = ObjectType.QUEUE.value, network.snapshot
    columns = (c.OBSERVER, c.QMGR, c.CLUSTER, c.QUEUE, c.QTYPE, c.RNAME, c.USAGE)
    for observer, host, *row in snapshot.distinct(QUEUES.name, columns):
        cluster, name, qtype, rname, usage = row
        known_to = (host, cluster) if observer in (EVERYBODY, host) else (observer, "")
        is_xmitq = usage == Usage.XMITQ
        if (qtype == QueueType.QREMOTE and not rname) or (is_xmitq and name in network.defined):
            yield *known_to, kind, ANY_QUEUE, name
        elif not is_xmitq and qtype != QueueType.QMODEL:
            yield *known_to, kind, name, ""
    for host, cluster in snapshot.distinct(CLUSTER_CHANNELS.name, (c.QMGR, c.CLUSTER)):
        if host in network.defined:
            yield host, cluster, kind, ANY_QUEUE, host


def _topic_strings(network: Network) -> Iterator[_Name]:
    kind, snapshot = ObjectType.TOPIC.value, network.snapshot
    topics = snapshot.distinct(TOPICS.name, (c.QMGR, c.CLUSTER, c.TOPICSTR, c.TOPIC))
    topics = [x[:3] for x in topics if x[2] and not x[3].startswith(_INTERNAL)]
    yield from ((host, cluster, kind, string, "") for host, cluster, string in topics)
    shared = {(cluster, string) for _, cluster, string in topics if cluster}
    columns = (c.QMGR, c.TOPICSTR, c.SUB_NAME)
    for host, pattern, name in snapshot.distinct(SUBSCRIPTIONS.name, columns):
        if not pattern or name.startswith(_INTERNAL):
            continue
        levels = pattern.split("/")
        yield host, "", kind, _example(levels, []), ""
        for cluster, root in shared:
            string = _example(levels, root.split("/"))
            if f"{string}/".startswith(f"{root}/"):
                yield host, cluster, kind, string, ""


def _example(pattern: list[str], root: list[str]) -> str:
    """Return a string that matches a pattern, filling its wildcards from `root` where possible."""
    fillers = [*root, *["any"] * len(pattern)]
    return "/".join(fillers[at] if x in _WILDCARDS else x for at, x in enumerate(pattern))
