"""Find out whether anything reads the queue instances that messages go to.

MQ ignores readers when it chooses a route, so nothing here affects routing.
"""

from collections import defaultdict
from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from enum import StrEnum
from typing import Final

from clwl_spark.mq.vocabulary import SHARED, PlanKind, QueueType, TargetType, Usage
from clwl_spark.paths.planned_put import PlannedPut, listed
from clwl_spark.paths.put_plans import EXPECTED_SHARE
from clwl_spark.snapshots.applications import ApplicationFinding, application_findings
from clwl_spark.snapshots.snapshot import Row, Snapshot
from clwl_spark.tables import (
    APPLICATION_STATUS,
    CLUSTER_CHANNELS,
    QUEUE_MANAGERS,
    QUEUE_STATUS,
    QUEUES,
)
from clwl_spark.tables import columns as c

_MOST_APPLICATIONS: Final = 5


class ReaderState(StrEnum):
    """Whether a queue instance has a reader."""

    READ = "READ"
    NO_READER = "NO_READER"
    TRIGGERED = "TRIGGERED"
    """It has no reader and no messages now, but a message starts a reader."""
    UNKNOWN = "UNKNOWN"
    """Its IPPROCS was not ingested."""


@dataclass(frozen=True, slots=True)
class InstanceReaders:
    """A queue instance, its share of a put's messages, and its readers.

    Attributes:
        qmgr: the queue manager that the messages go to.
        queue: the local queue; for an alias, its target.
        share: 0 to 1.
        state: whether it has a reader.
        ipprocs: handles open for input, for a shared queue on all members; None = unknown.
        curdepth: messages on the queue; None = unknown.
    """

    qmgr: str
    queue: str
    share: float
    state: ReaderState
    ipprocs: int | None = None
    curdepth: int | None = None


def readers_of(put: PlannedPut) -> list[InstanceReaders]:
    """Return the readers at the destinations of a put; empty for publications and failures."""
    if put.reason or put.is_publication:
        return []
    if put.plan[c.KIND] == PlanKind.LOCAL:
        return readers_at(put.index, [(put.qmgr, put.name, 1.0)])
    routes = (x for x in put.routes if not x.get(c.PUT_REASON))
    return readers_at(
        put.index, ((x[c.DEST_QMGR], x[c.DEST_OBJECT], x[EXPECTED_SHARE]) for x in routes)
    )


def readers_at(
    index: Snapshot, destinations: Iterable[tuple[str, str, float]]
) -> list[InstanceReaders]:
    """Return the readers of each distinct (queue manager, queue, share).

    Transmission queues and SYSTEM queues are left out, because MQ itself reads them.
    """
    shares: dict[tuple[str, str], float] = defaultdict(float)
    for qmgr, name, share in destinations:
        shares[qmgr, name] += share
    # Each lookup scans a table, so fill the cache for all destinations at once.
    index.lookup(QUEUE_MANAGERS, c.QMGR, (qmgr for qmgr, _ in shares))
    index.lookup(QUEUES, c.QUEUE, (name for _, name in shares), any_case=True)
    resolved: dict[tuple[str, str], float] = defaultdict(float)
    for (qmgr, name), share in shares.items():
        resolved[qmgr, _base_queue(index, qmgr, name)] += share
    names = {name for _, name in resolved}
    index.lookup(QUEUES, c.QUEUE, names, any_case=True)
    index.lookup(QUEUE_STATUS, c.QUEUE, names)
    found = (_instance(index, *key, share) for key, share in sorted(resolved.items()) if share > 0)
    return [x for x in found if x is not None]


def _base_queue(index: Snapshot, qmgr: str, name: str) -> str:
    queue = index.queue(qmgr, name)
    if queue is None or queue[c.QTYPE] != QueueType.QALIAS or queue[c.TARGTYPE] == TargetType.TOPIC:
        return name
    return str(queue[c.TARGET] or name)


def _instance(index: Snapshot, qmgr: str, name: str, share: float) -> InstanceReaders | None:
    statuses = {x[c.QMGR]: x for x in index.lookup(QUEUE_STATUS, c.QUEUE, [name])}
    queue: Row = index.queue(qmgr, name) or {}
    if name.startswith("SYSTEM.") or queue.get(c.USAGE) == Usage.XMITQ:
        return None
    hosts = {qmgr}
    if queue.get(c.QSGDISP) == SHARED and (group := index.qmgr(qmgr).get(c.QSGNAME)):
        # Each member of a queue-sharing group counts only its own handles.
        hosts |= {x[c.QMGR] for x in index.lookup(QUEUE_MANAGERS, c.QSGNAME, [group])}
    handles = [statuses.get(x, {}).get(c.IPPROCS) for x in hosts]
    depths = (statuses.get(x, {}).get(c.CURDEPTH) for x in hosts)
    depth = max((x for x in depths if x is not None), default=None)
    if any(handles):
        ipprocs = sum(filter(None, handles))
        return InstanceReaders(qmgr, name, share, ReaderState.READ, ipprocs, depth)
    if None in handles:
        return InstanceReaders(qmgr, name, share, ReaderState.UNKNOWN, None, depth)
    is_idle = queue.get(c.TRIGGERED) and not depth
    state = ReaderState.TRIGGERED if is_idle else ReaderState.NO_READER
    return InstanceReaders(qmgr, name, share, state, 0, depth)


def share_with(state: ReaderState, readers: Iterable[InstanceReaders]) -> float:
    """Return the share of the messages that go to instances in this state."""
    return min(1.0, sum((x.share for x in readers if x.state == state), 0.0))


def unread_share(readers: Sequence[InstanceReaders]) -> float | None:
    """Return the share known to go to instances without a reader; None if nothing is known."""
    if all(x.state == ReaderState.UNKNOWN for x in readers):
        return None
    return share_with(ReaderState.NO_READER, readers)


def instances_text(state: ReaderState, readers: Iterable[InstanceReaders]) -> str:
    """List the instances in this state, each with its depth if messages wait."""
    return listed(
        f"{x.queue} on {x.qmgr}" + (f" (CURDEPTH {x.curdepth:,})" if x.curdepth else "")
        for x in readers
        if x.state == state
    )


def reader_warnings(readers: Sequence[InstanceReaders], puts: str = "these puts") -> list[str]:
    """Warn of the instances without a reader."""
    share = unread_share(readers)
    if not share:
        return []
    instances = instances_text(ReaderState.NO_READER, readers)
    return [f"{share:.1%} of {puts} go to an instance without a reader: {instances}"]


def reader_notes(index: Snapshot, readers: Sequence[InstanceReaders]) -> list[str]:
    """Note the instances whose readers are uncertain, and why some may have none."""
    if unread_share(readers) is None:
        return []
    notes = []
    if unknown := instances_text(ReaderState.UNKNOWN, readers):
        notes.append(f"the readers of {unknown} are unknown; ingest DISPLAY QSTATUS to check")
    if triggered := instances_text(ReaderState.TRIGGERED, readers):
        notes.append(f"nothing reads {triggered} now, but a message triggers a reader")
    findings = applications_near(index, readers)[:_MOST_APPLICATIONS]
    return [*notes, *(f"application {x.applname}: {x.detail}" for x in findings)]


def applications_near(
    index: Snapshot, readers: Sequence[InstanceReaders]
) -> list[ApplicationFinding]:
    """Return the findings about applications in the clusters of the instances without a reader.

    DISPLAY APSTATUS does not show which queues an application opens, so these are only suspects.
    """
    hosts = {x.qmgr for x in readers if x.state == ReaderState.NO_READER}
    types = ("APPL", "QMGR", "LOCAL") if hosts else ()
    statuses = index.lookup(APPLICATION_STATUS, c.STATUS_TYPE, types)
    if not statuses:
        return []
    clusters = {x[c.CLUSTER] for x in index.lookup(CLUSTER_CHANNELS, c.QMGR, hosts)}
    channels = index.lookup(CLUSTER_CHANNELS, c.CLUSTER, clusters)
    members = hosts | {x[c.QMGR] for x in channels}
    qmgrs = index.lookup(QUEUE_MANAGERS, c.QMGR, members)
    findings = application_findings([x for x in statuses if x[c.QMGR] in members], channels, qmgrs)
    return [x for x in findings if x.cluster in clusters or not x.cluster]
