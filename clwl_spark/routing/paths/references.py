"""Whether the object that an attribute or command names exists.

`mq.attributes` declares which kind of object each of them names.
"""

import re
from difflib import get_close_matches
from typing import Final

from clwl_spark.mq.vocabulary import CHLAUTH
from clwl_spark.routing.paths.network import Network, cached_per_network
from clwl_spark.routing.paths.repositories import channel_names
from clwl_spark.snapshots.snapshot import Snapshot
from clwl_spark.snapshots.table_source import MemoryTables
from clwl_spark.tables import CHANNEL_STATUS, CLUSTER_CHANNELS, CLUSTER_SENDERS, DEFINITIONS
from clwl_spark.tables import columns as c

_BUILT_IN: Final = re.compile(
    r"(SYSTEM|AMQ)\.|\* TYPE\(BLOCKUSER\)"
    r"|DEV\.(QUEUE\.[123]|DEAD\.LETTER\.QUEUE|(APP|ADMIN)\.SVRCONN|AUTHINFO|LISTENER\.TCP)($| )"
)
_OFTEN_TYPED: Final = ("CHANNEL.INITQ", "DEAD.LETTER.QUEUE", "DEFAULT.INITIATION.QUEUE")


def is_built_in(name: str) -> bool:
    """Return whether MQ, or IBM's container for developers, may create an object by itself."""
    suffix = name.removeprefix("SYSTEM.")
    if suffix == name or suffix in _OFTEN_TYPED:
        return bool(_BUILT_IN.match(name))
    # A name that is nearly one that administrators often type is a misspelling.
    return not get_close_matches(suffix, _OFTEN_TYPED, n=1, cutoff=0.88)


def exists(network: Network, qmgr: str, kind: str, name: str) -> bool | None:
    """Return whether a queue manager has an object; None if its files are too incomplete to say.

    It has a cluster if it is a member, and a channel also if MQ defines that automatically.
    """
    if _is_in_snapshot(network, qmgr, kind, name):
        return True
    if kind == "channel":
        is_automatic = _is_automatic(network, qmgr, name)
        if is_automatic is not False:
            return is_automatic
    # Files often omit built-in objects, but a dump would show those of the container.
    would_be_listed = name.startswith("DEV.") and network.captured(qmgr, "DUMP")
    if is_built_in(name) and not would_be_listed:
        return True
    return False if lists_all(network, qmgr, kind) else None


def _is_in_snapshot(network: Network, qmgr: str, kind: str, name: str) -> bool:
    if kind == "queue":
        return bool(network.queue(qmgr, name))
    if kind == "cluster":
        return name in network.snapshot.clusters(qmgr)
    return (qmgr, name) in _defined(network.snapshot, kind)


def lists_all(network: Network, qmgr: str, kind: str) -> bool:
    """Return whether the snapshot has all of a queue manager's objects of one kind."""
    if kind == "queue":
        return network.has_all_queues(qmgr)
    if kind in ("channel", "cluster"):
        return network.has_all_channels(qmgr)
    if kind == CHLAUTH:
        return has_all_chlauth_rules(network, qmgr)
    if network.captured(qmgr, kind.upper()):
        return True
    # A stored snapshot may lack a whole kind of object, if ingest did not keep it.
    original = network.snapshot.unedited
    is_read_from_files = isinstance(original.source, MemoryTables)
    return network.is_scripted(qmgr) and (is_read_from_files or bool(_defined(original, kind)))


def has_all_chlauth_rules(network: Network, qmgr: str) -> bool:
    is_dumped = network.captured(qmgr, "DUMP") and network.definitions(qmgr, CHLAUTH)
    return bool(is_dumped or network.captured(qmgr, "SCRIPT") or network.captured(qmgr, "CHLAUTH"))


def _defined(snapshot: Snapshot, kind: str) -> set[tuple[str, str]]:
    def read() -> set[tuple[str, str]]:
        columns = (c.QMGR, c.OBJECT)
        return set(snapshot.distinct(DEFINITIONS.name, columns, lambda col: col(c.KIND) == kind))

    return snapshot.memo.get(("objects", kind), read)


def _is_automatic(network: Network, qmgr: str, channel: str) -> bool | None:
    """Return whether MQ defines a channel by itself; None if it can, for an unknown partner."""
    snapshot = network.snapshot
    clusters = snapshot.clusters(qmgr)
    receivers = snapshot.lookup(CLUSTER_CHANNELS, c.CHANNEL, [channel])
    receivers += snapshot.lookup(CLUSTER_CHANNELS, c.CHANNEL, [channel], observer=qmgr)
    is_seen = network.channel(qmgr, channel) or network.row(
        CHANNEL_STATUS, qmgr, c.CHANNEL, channel
    )
    # MQ defines a CLUSSDR for each CLUSRCVR in the queue manager's clusters.
    if is_seen or any(receiver[c.CLUSTER] in clusters for receiver in receivers):
        return True
    has_unknown_members = any(lacks_members(network, cluster) for cluster in clusters)
    return None if has_unknown_members or snapshot.qmgr(qmgr).get(c.CHAD) else False


@cached_per_network
def lacks_members(network: Network, cluster: str) -> bool:
    """Return whether a cluster seems to have members that the snapshot does not show at all."""
    receivers = channel_names(network.snapshot.lookup(CLUSTER_CHANNELS, c.CLUSTER, [cluster]))
    senders = channel_names(network.snapshot.lookup(CLUSTER_SENDERS, c.CLUSTER, [cluster]))
    has_sender_without_receiver = bool(senders - receivers)
    return len(receivers) <= 1 or has_sender_without_receiver
