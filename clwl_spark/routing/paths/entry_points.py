"""List the puts that applications could make, for when their real traffic is not known."""

from collections import defaultdict
from collections.abc import Callable, Collection, Iterable, Iterator
from typing import Final, NamedTuple

from clwl_spark.mq.vocabulary import ObjectType, QueueType, Usage
from clwl_spark.routing.paths.model import ANY_QUEUE, Put
from clwl_spark.routing.paths.network import Network, cached_per_network
from clwl_spark.snapshots.snapshot import Condition, every_row, is_in
from clwl_spark.snapshots.views import DEFAULT_OBSERVER
from clwl_spark.tables import CLUSTER_CHANNELS, QUEUE_MANAGERS, QUEUES, SUBSCRIPTIONS, TOPICS
from clwl_spark.tables import columns as c

_INTERNAL: Final = ("SYSTEM.", "AMQ.", "$SYS")
_WILDCARDS: Final = ("#", "+")


class OpenableName(NamedTuple):
    """A target of puts, which is known on `owner` and to the members of `cluster`."""

    owner: str
    cluster: str
    object_type: str
    object_name: str
    object_qmgr: str = ""


Selection = Callable[[str, str, str, Iterable[str]], Iterable[str]]
"""Takes an object type, name and queue manager and their senders, and returns some senders."""


def entry_points(
    network: Network,
    *,
    addressed: bool = True,
    select: Selection | None = None,
    near: tuple[Collection[str], Collection[str]] | None = None,
) -> list[Put]:
    """List the puts that applications could make: from each queue manager to each name it knows.

    MQ's own queues and transmission queues are left out. Topic objects and subscriptions each
    contribute one topic string.

    Args:
        addressed: also put to `ANY_QUEUE` on each queue manager and alias that the sender knows,
            as replies do.
        select: narrows the senders of each name, before the puts are listed.
        near: (names, senders). Puts to other queues from other senders may be left out, which is
            much faster in a large estate.
    """
    # Each lookup scans a table, so fill the cache for all queue managers at once.
    for table in (QUEUE_MANAGERS, CLUSTER_CHANNELS):
        network.snapshot.lookup(table, c.QMGR, network.defined)
    senders = {qmgr for qmgr in network.defined - network.down if network.is_ingested(qmgr)}
    members: dict[str, set[str]] = defaultdict(set)
    for qmgr in senders:
        for cluster in network.snapshot.clusters(qmgr):
            members[cluster].add(qmgr)
    names = _openable(network, _queues_near(network, *near)) if near else openable_names(network)

    # There can be millions of puts, and tuples sort much faster than `Put`s.
    puts = set()
    for owner, cluster, object_type, name, object_qmgr in names:
        if object_qmgr and not addressed:
            continue
        known_to: Iterable[str] = (owner, *members[cluster])
        if select:
            known_to = select(object_type, name, object_qmgr, known_to)
        for sender in known_to:
            if sender in senders and sender != object_qmgr:
                puts.add((sender, name, object_qmgr, object_type))
    return [
        Put(sender, name, object_qmgr, object_type=object_type)
        for sender, name, object_qmgr, object_type in sorted(puts)
    ]


@cached_per_network
def openable_names(network: Network) -> set[OpenableName]:
    return _openable(network, every_row)


def _queues_near(network: Network, names: Collection[str], senders: Collection[str]) -> Condition:
    receivers = network.snapshot.lookup(CLUSTER_CHANNELS, c.QMGR, senders)
    clusters = {receiver[c.CLUSTER] for receiver in receivers} - {""}
    return lambda col: (
        is_in(col(c.QUEUE), names)
        | is_in(col(c.QMGR), senders)
        | is_in(col(c.OBSERVER), senders)
        | is_in(col(c.CLUSTER), clusters)
    )


def _openable(network: Network, queues: Condition) -> set[OpenableName]:
    names = (*_queue_names(network, queues), *_topic_strings(network))
    return {
        name for name in names if not (name.object_qmgr or name.object_name).startswith(_INTERNAL)
    }


def _queue_names(network: Network, queues: Condition) -> Iterator[OpenableName]:
    snapshot = network.snapshot
    object_type = ObjectType.QUEUE.value
    qmgrs_and_groups = network.defined.union(snapshot.groups.values())
    columns = (c.OBSERVER, c.QMGR, c.CLUSTER, c.QUEUE, c.QTYPE, c.RNAME, c.USAGE)
    rows = snapshot.distinct(QUEUES.name, columns, queues)
    for observer, host, cluster, name, qtype, rname, usage in rows:
        # A row from a cluster cache shows only that the cache's own queue manager knows the name.
        is_cached = observer not in (DEFAULT_OBSERVER, host)
        owner = observer if is_cached else host
        shared_in = "" if is_cached else cluster
        is_xmitq = usage == Usage.XMITQ
        is_qmgr_alias = qtype == QueueType.QREMOTE and not rname
        if is_qmgr_alias or (is_xmitq and name in qmgrs_and_groups):
            yield OpenableName(owner, shared_in, object_type, ANY_QUEUE, object_qmgr=name)
        elif not is_xmitq and qtype != QueueType.QMODEL:
            yield OpenableName(owner, shared_in, object_type, name)
    for member, cluster in snapshot.distinct(CLUSTER_CHANNELS.name, (c.QMGR, c.CLUSTER)):
        if member in network.defined:
            yield OpenableName(member, cluster, object_type, ANY_QUEUE, object_qmgr=member)


def _topic_strings(network: Network) -> Iterator[OpenableName]:
    object_type = ObjectType.TOPIC.value
    cluster_topics = set()
    topics = network.snapshot.distinct(TOPICS.name, (c.QMGR, c.CLUSTER, c.TOPICSTR, c.TOPIC))
    for host, cluster, string, name in topics:
        if string and not name.startswith(_INTERNAL):
            yield OpenableName(host, cluster, object_type, string)
            if cluster:
                cluster_topics.add((cluster, string))

    subscriptions = network.snapshot.distinct(SUBSCRIPTIONS.name, (c.QMGR, c.TOPICSTR, c.SUB_NAME))
    for host, pattern, name in subscriptions:
        if not pattern or name.startswith(_INTERNAL):
            continue
        levels = pattern.split("/")
        yield OpenableName(host, "", object_type, _example_topic_string(levels, []))
        # Other members reach the subscription with a string below one of their cluster's topics.
        for cluster, root in cluster_topics:
            string = _example_topic_string(levels, root.split("/"))
            if f"{string}/".startswith(f"{root}/"):
                yield OpenableName(host, cluster, object_type, string)


def _example_topic_string(pattern: list[str], root: list[str]) -> str:
    """Return a topic string that matches a subscription, filling wildcards from `root` or "any"."""
    fillers = root + ["any"] * len(pattern)
    return "/".join(
        fillers[depth] if level in _WILDCARDS else level for depth, level in enumerate(pattern)
    )
