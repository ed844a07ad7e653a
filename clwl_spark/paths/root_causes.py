"""Trace an ending from its symptom to the object to fix, for `hop_endings` and for findings.

The result depends only on the snapshot, so every sender and every batch names the same cause.
"""

from collections.abc import Sequence
from dataclasses import replace
from difflib import get_close_matches

from clwl_spark.mq.vocabulary import Disposition, FailedStep, QueueType
from clwl_spark.paths.causes import disabled_topic_hosts, excluded_instances
from clwl_spark.paths.model import Ending
from clwl_spark.paths.network import Network, cached_per_network
from clwl_spark.paths.put_plans import PlannedPut, describe_queue
from clwl_spark.rows import Row
from clwl_spark.snapshots.sharing_groups import COPY, GROUP
from clwl_spark.snapshots.snapshot import LEADS_TO
from clwl_spark.tables import QUEUES
from clwl_spark.tables import columns as c
from clwl_spark.text.lists import join_names


def at_root(network: Network, ending: Ending) -> Ending:
    """Return an ending with the cause, owner, object and fix of its root cause."""
    if root := ending.root:
        named = replace(ending, cause=root.cause, owner=root.owner, object=root.object)
        return replace(named, diagnosis=(root.text, root.fix))
    if ending.cause == "REPOSITORIES":  # Every name that is not cached fails alike.
        return replace(ending, object=ending.owner)
    if ending.plan and ending.object:
        ending = _failed_put_at_root(network, PlannedPut(network.snapshot, ending.plan), ending)
    first = _first_member(network, ending.owner, ending.object)
    return ending if first == ending.owner else replace(ending, owner=first)


def _first_member(network: Network, qmgr: str, name: str) -> str:
    """Return the member that stands for a shared queue, or for equal copies of a group's alias."""
    row = network.queue(qmgr, name) if qmgr in network.snapshot.groups else {}
    if row.get(c.QSGDISP) not in (GROUP, COPY) or row[c.QTYPE] == QueueType.QLOCAL:
        return network.snapshot.hosts(qmgr, name)[0]
    copies = (network.queue(x, name) for x in network.snapshot.groups.members(qmgr))
    return next(
        str(x[c.QMGR])
        for x in copies
        if x.get(c.QSGDISP) in (GROUP, COPY)
        and all(x[y] == row[y] for y in (c.PUT_ENABLED, *LEADS_TO))
        and all(_has_queue(network, x, y) == _has_queue(network, row, y) for y in LEADS_TO)
    )


def _has_queue(network: Network, row: Row, column: str) -> bool:
    return bool(network.queue(row[c.QMGR], row[column] or ""))


def _failed_put_at_root(network: Network, put: PlannedPut, ending: Ending) -> Ending:
    if ending.cause == FailedStep.TOPIC:
        return replace(ending, owner=min(disabled_topic_hosts(put, ending.object) or [put.qmgr]))
    if network.queue(ending.owner, ending.object):
        return ending
    if referrers := _local_referrers(network, put, ending) or _remote_referrers(network, ending):
        return _at_definitions(ending, referrers)
    return replace(ending, owner=_unshared_host(network, put, ending) or ending.owner)


def _local_referrers(network: Network, put: PlannedPut, ending: Ending) -> list[Row]:
    """Return the definition that leads a put to a missing name, with its twins in the cluster."""
    name = ending.object
    row = next((x for x in reversed(put.definitions) if name in (x[y] for y in LEADS_TO)), None)
    if row is None or row[c.QMGR] != ending.owner:
        return []
    if not row[c.CLUSTER] or _exists_anywhere(network, name):
        return [row]
    namesakes = network.snapshot.lookup(QUEUES, c.QUEUE, [row[c.QUEUE]])
    return [row, *(x for x in namesakes if all(x[y] == row[y] for y in (c.CLUSTER, *LEADS_TO)))]


def _remote_referrers(network: Network, ending: Ending) -> list[Row]:
    """Return the QREMOTE whose misspelled name fails only after a channel, if just one has it.

    A name that resembles no other is more likely a queue that is missing at the destination.
    """
    qmgr, name = ending.qmgr, ending.object
    columns: dict[str, str] = {FailedStep.OBJECT_NAME: c.RNAME, FailedStep.QMGR_NAME: c.RQMNAME}
    if ending.disposition == Disposition.REFUSED or ending.cause not in columns:
        return []
    rows = network.snapshot.lookup(QUEUES, columns[ending.cause], [name])
    rows = [x for x in rows if x[c.QMGR] != qmgr]
    is_one = len({(x[c.QUEUE], x[c.CLUSTER] or x[c.QMGR]) for x in rows}) == 1
    is_typo = is_one and not _exists_anywhere(network, name) and similar_name(network, qmgr, name)
    return rows if is_typo else []


def _at_definitions(ending: Ending, rows: Sequence[Row]) -> Ending:
    """Blame equal definitions as one cause, on the first of their queue managers."""
    hosts, (detail, fix) = {x[c.QMGR] for x in rows}, ending.detail_and_fix()
    if hosts != {ending.owner}:
        fix += f". The name is in {describe_queue(rows[0])} on {join_names(hosts)}"
    name = rows[0][c.QUEUE]
    return replace(ending, owner=min(hosts), object=name, diagnosis=(detail, fix), plan=None)


def _unshared_host(network: Network, put: PlannedPut, ending: Ending) -> str:
    """Return the cluster member that has the queue of a failed open but does not share it."""
    if ending.cause != FailedStep.OBJECT_NAME or put.named_qmgr:
        return ""
    clusters = network.snapshot.clusters
    hosts = (x for found in excluded_instances(put, ending.object)[:1] for x in found.hosts)
    rows = (network.queue(x, ending.object) for x in hosts if clusters(x) & clusters(put.qmgr))
    return min(
        (x[c.QMGR] for x in rows if x and x[c.CLUSTER] not in clusters(x[c.QMGR])), default=""
    )


def _exists_anywhere(network: Network, name: str) -> bool:
    return name in network.defined or bool(network.snapshot.lookup(QUEUES, c.QUEUE, [name]))


@cached_per_network
def similar_name(network: Network, qmgr: str, name: str) -> str:
    """Return the queue or queue manager that a missing name may be a misspelling of."""
    shared = network.snapshot.lookup(QUEUES, c.CLUSTER, network.snapshot.clusters(qmgr))
    rows = (*network.snapshot.lookup(QUEUES, c.QMGR, [qmgr]), *shared)
    names = {x[c.QUEUE] for x in rows if name not in (x[c.TARGET], x[c.RQMNAME])} | network.defined
    near = [x for x in names if abs(len(x) - len(name)) <= 1]
    return "" if name in names else "".join(get_close_matches(name, near, 1, 0.85))
