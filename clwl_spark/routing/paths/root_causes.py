"""Trace an ending from its symptom to the object to fix, for `hop_endings` and for findings.

The result depends only on the snapshot, so every sender and every batch names the same cause.
"""

from collections.abc import Iterable, Sequence
from dataclasses import replace
from difflib import get_close_matches
from functools import lru_cache
from math import ceil
from operator import itemgetter
from typing import Final

from clwl_spark.mq.text.lists import join_names
from clwl_spark.mq.vocabulary import Disposition, FailedStep, QueueType
from clwl_spark.routing.paths.causes import disabled_topic_hosts, excluded_instances
from clwl_spark.routing.paths.model import Ending
from clwl_spark.routing.paths.network import Network, cached_per_network
from clwl_spark.routing.paths.put_plans import PlannedPut, describe_queue
from clwl_spark.rows import Row
from clwl_spark.snapshots.sharing_groups import COPY, GROUP
from clwl_spark.snapshots.snapshot import LEADS_TO
from clwl_spark.tables import QUEUES
from clwl_spark.tables import columns as c

_SIMILARITY: Final = 0.85
"""The part of two names' characters that must match for one to be a misspelling of the other."""


def at_root(network: Network, ending: Ending) -> Ending:
    """Return an ending with the cause, owner, object and fix of its root cause."""
    if root := ending.root:
        return replace(
            ending,
            cause=root.cause,
            owner=root.owner,
            object=root.object,
            diagnosis=(root.text, root.fix),
        )
    if ending.cause == "REPOSITORIES":  # Every name that is not cached fails alike.
        return replace(ending, object=ending.owner)
    if ending.plan and ending.object:
        ending = _failed_put_at_root(network, PlannedPut(network.snapshot, ending.plan), ending)
    owner = _first_member(network, ending.owner, ending.object)
    return ending if owner == ending.owner else replace(ending, owner=owner)


def _first_member(network: Network, qmgr: str, name: str) -> str:
    """Return the member that stands for a shared queue, or for equal copies of a group's alias."""
    groups = network.snapshot.groups
    queue = network.queue(qmgr, name) if qmgr in groups else {}
    if not _is_group_copy(queue) or queue[c.QTYPE] == QueueType.QLOCAL:
        return network.snapshot.hosts(qmgr, name)[0]
    copies = (network.queue(member, name) for member in groups.members(qmgr))
    return next(
        str(copy[c.QMGR])
        for copy in copies
        if _is_group_copy(copy) and _resolve_alike(network, copy, queue)
    )


def _is_group_copy(queue: Row) -> bool:
    return queue.get(c.QSGDISP) in (GROUP, COPY)


def _resolve_alike(network: Network, one: Row, other: Row) -> bool:

    def target_exists(queue: Row, column: str) -> bool:
        return bool(network.queue(queue[c.QMGR], queue[column] or ""))

    return one[c.PUT_ENABLED] == other[c.PUT_ENABLED] and all(
        one[column] == other[column] and target_exists(one, column) == target_exists(other, column)
        for column in LEADS_TO
    )


def _failed_put_at_root(network: Network, put: PlannedPut, ending: Ending) -> Ending:
    if ending.cause == FailedStep.TOPIC:
        hosts = disabled_topic_hosts(put, ending.object)
        return replace(ending, owner=min(hosts, default=put.qmgr))
    if network.queue(ending.owner, ending.object):
        return ending

    # The object does not exist, so the fault is in whatever refers to it, or fails to share it.
    referrers = _local_referrers(network, put, ending) or _remote_referrers(network, ending)
    if referrers:
        return _blame_definitions(ending, referrers)
    return replace(ending, owner=_unshared_host(network, put, ending) or ending.owner)


def _local_referrers(network: Network, put: PlannedPut, ending: Ending) -> list[Row]:
    """Return the definition that leads a put to a missing name, and equal ones in the cluster."""
    missing = ending.object
    referrers = [queue for queue in put.definitions if missing in itemgetter(*LEADS_TO)(queue)]
    if not referrers or referrers[-1][c.QMGR] != ending.owner:
        return []
    referrer = referrers[-1]
    if not referrer[c.CLUSTER] or _exists_anywhere(network, missing):
        return [referrer]
    namesakes = network.snapshot.lookup(QUEUES, c.QUEUE, [referrer[c.QUEUE]])
    definition = itemgetter(c.CLUSTER, *LEADS_TO)
    equal = [queue for queue in namesakes if definition(queue) == definition(referrer)]
    return [referrer, *equal]


def _remote_referrers(network: Network, ending: Ending) -> list[Row]:
    """Return the QREMOTE whose misspelled name fails only after a channel, if just one has it.

    A name that resembles no other is more likely a queue that is missing at the destination.
    """
    columns: dict[str, str] = {FailedStep.OBJECT_NAME: c.RNAME, FailedStep.QMGR_NAME: c.RQMNAME}
    if ending.disposition == Disposition.REFUSED or ending.cause not in columns:
        return []
    missing = ending.object
    referrers = network.snapshot.lookup(QUEUES, columns[ending.cause], [missing])
    remotes = [queue for queue in referrers if queue[c.QMGR] != ending.qmgr]
    # The instances of a clustered QREMOTE count as one definition.
    definitions = {(queue[c.QUEUE], queue[c.CLUSTER] or queue[c.QMGR]) for queue in remotes}
    if len(definitions) != 1 or _exists_anywhere(network, missing):
        return []
    return remotes if similar_name(network, ending.qmgr, missing) else []


def _blame_definitions(ending: Ending, queues: Sequence[Row]) -> Ending:
    hosts = {queue[c.QMGR] for queue in queues}
    detail, fix = ending.detail_and_fix()
    if hosts != {ending.owner}:
        fix += f". The name is in {describe_queue(queues[0])} on {join_names(hosts)}"
    name = queues[0][c.QUEUE]
    return replace(ending, owner=min(hosts), object=name, diagnosis=(detail, fix), plan=None)


def _unshared_host(network: Network, put: PlannedPut, ending: Ending) -> str:
    if ending.cause != FailedStep.OBJECT_NAME or put.named_qmgr:
        return ""
    exclusions = excluded_instances(put, ending.object)
    if not exclusions:
        return ""
    sender_clusters = network.snapshot.clusters(put.qmgr)
    for host in sorted(exclusions[0].hosts):
        host_clusters = network.snapshot.clusters(host)
        queue = network.queue(host, ending.object)
        if host_clusters & sender_clusters and queue and queue[c.CLUSTER] not in host_clusters:
            return host
    return ""


def _exists_anywhere(network: Network, name: str) -> bool:
    return name in network.defined or bool(network.snapshot.lookup(QUEUES, c.QUEUE, [name]))


@cached_per_network
def similar_name(network: Network, qmgr: str, name: str) -> str:
    """Return the queue or queue manager that a missing name may be a misspelling of, or ''."""
    snapshot = network.snapshot
    cluster_queues = snapshot.lookup(QUEUES, c.CLUSTER, snapshot.clusters(qmgr))
    visible = (*snapshot.lookup(QUEUES, c.QMGR, [qmgr]), *cluster_queues)
    # A definition that refers to the missing name cannot be what it was meant to name.
    known = {queue[c.QUEUE] for queue in visible if name not in (queue[c.TARGET], queue[c.RQMNAME])}
    known |= network.defined
    if name in known:
        return ""
    return closest_name(name, known)


def closest_name(name: str, known: Iterable[str]) -> str:
    """Return the most similar name that is at most one character longer or shorter, or ''."""
    # difflib is too slow for thousands of names. A character that only one of two names has cannot
    # match, so most can be ruled out by counting those.
    length = len(name)
    characters = _characters(name)
    most_unmatched = ceil((1 - _SIMILARITY) * (2 * length + 1))
    possible = [
        other
        for other in known
        if abs(len(other) - length) <= 1
        and (characters ^ _characters(other)).bit_count() <= most_unmatched
    ]
    matches = get_close_matches(name, possible, n=1, cutoff=_SIMILARITY)
    return matches[0] if matches else ""


@lru_cache(maxsize=100_000)
def _characters(name: str) -> int:
    """Return the set of a name's characters, with one bit for each."""
    return sum(1 << ord(character) for character in set(name))
