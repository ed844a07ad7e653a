"""Whether an application reads the queue instances that messages go to.

MQ ignores readers when it chooses a route, so they do not affect routing.

Source: SEMANTICS 11.
"""

from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from enum import StrEnum
from typing import TYPE_CHECKING, Final

from clwl_spark.mq.text.lists import join_names
from clwl_spark.mq.vocabulary import PlanKind, QueueType, TargetType, Usage
from clwl_spark.routing.paths.put_plans import EXPECTED_SHARE, PlannedPut
from clwl_spark.rows import Row, sum_by
from clwl_spark.snapshots.snapshot import Snapshot
from clwl_spark.tables import (
    APPLICATION_STATUS,
    CLUSTER_CHANNELS,
    QUEUE_MANAGERS,
    QUEUE_STATUS,
    QUEUES,
)
from clwl_spark.tables import columns as c

if TYPE_CHECKING:
    from clwl_spark.snapshots.applications import ApplicationFinding

_MAX_APPLICATIONS: Final = 5


class ReaderState(StrEnum):
    READ = "READ"
    NO_READER = "NO_READER"
    TRIGGERED = "TRIGGERED"
    """It has no reader and no messages now, but a message starts a reader."""
    UNKNOWN = "UNKNOWN"
    """Its IPPROCS was not ingested."""


@dataclass(frozen=True, slots=True)
class InstanceReaders:
    """A queue instance, its share of a put's messages (0 to 1), and its readers.

    Attributes:
        queue: the local queue; for an alias, its target.
        ipprocs: handles open for input, for a shared queue on all members; None = unknown.
        curdepth: None = unknown.
    """

    qmgr: str
    queue: str
    share: float
    state: ReaderState
    ipprocs: int | None = None
    curdepth: int | None = None


def readers_for_put(put: PlannedPut) -> list[InstanceReaders]:
    """Return whether each destination queue of a put has a reader; [] for topics and failures."""
    if put.reason or put.is_publication:
        return []
    if put.plan[c.KIND] == PlanKind.LOCAL:
        return readers_at(put.index, [(put.qmgr, put.name, 1.0)])
    destinations = [
        (route[c.DEST_QMGR], route[c.DEST_OBJECT], route[EXPECTED_SHARE])
        for route in put.routes
        if not route.get(c.PUT_REASON)
    ]
    return readers_at(put.index, destinations)


def readers_at(
    snapshot: Snapshot, destinations: Iterable[tuple[str, str, float]]
) -> list[InstanceReaders]:
    """Return whether an application reads each destination (queue manager, queue, share).

    Transmission queues and SYSTEM queues are left out, because MQ itself reads them.
    """
    named = sum_by(((qmgr, name), share) for qmgr, name, share in destinations)
    # Each lookup scans a table, so fill the cache for all queues at once.
    snapshot.lookup(QUEUE_MANAGERS, c.QMGR, (qmgr for qmgr, _ in named))
    snapshot.lookup(QUEUES, c.QUEUE, (name for _, name in named), any_case=True)
    shares = sum_by(
        ((qmgr, _base_queue(snapshot, qmgr, name)), share) for (qmgr, name), share in named.items()
    )
    names = {name for _, name in shares}
    snapshot.lookup(QUEUES, c.QUEUE, names, any_case=True)
    snapshot.lookup(QUEUE_STATUS, c.QUEUE, names)
    instances = (
        _instance_readers(snapshot, qmgr, name, share)
        for (qmgr, name), share in sorted(shares.items())
        if share > 0
    )
    return [instance for instance in instances if instance is not None]


def _base_queue(snapshot: Snapshot, qmgr: str, name: str) -> str:
    queue = snapshot.queue(qmgr, name)
    if queue is None or queue[c.QTYPE] != QueueType.QALIAS or queue[c.TARGTYPE] == TargetType.TOPIC:
        return name
    return str(queue[c.TARGET] or name)


def _instance_readers(
    snapshot: Snapshot, qmgr: str, name: str, share: float
) -> InstanceReaders | None:
    """Return whether a queue instance has a reader; None for a queue that MQ itself reads."""
    statuses = {row[c.QMGR]: row for row in snapshot.lookup(QUEUE_STATUS, c.QUEUE, [name])}
    queue: Row = snapshot.queue(qmgr, name) or {}
    if name.startswith("SYSTEM.") or queue.get(c.USAGE) == Usage.XMITQ:
        return None
    depth = statuses.get(qmgr, {}).get(c.CURDEPTH)
    ipprocs = input_handles(snapshot, qmgr, name)
    if ipprocs is None:
        state = ReaderState.UNKNOWN
    elif ipprocs:
        state = ReaderState.READ
    elif queue.get(c.TRIGGERED) and not depth:
        state = ReaderState.TRIGGERED
    else:
        state = ReaderState.NO_READER
    return InstanceReaders(qmgr, name, share, state, ipprocs, depth)


def input_handles(snapshot: Snapshot, qmgr: str, name: str) -> int | None:
    """Return a queue's IPPROCS; None if it is unknown. Each member of a group counts its own."""
    statuses = snapshot.lookup(QUEUE_STATUS, c.QUEUE, [name])
    handles_by_qmgr = {row[c.QMGR]: row[c.IPPROCS] for row in statuses}
    counts = [handles_by_qmgr.get(host) for host in snapshot.hosts(qmgr, name)]
    total: int = sum(count or 0 for count in counts)
    if total == 0 and None in counts:
        return None  # A member without a status may have the only reader.
    return total


def share_with(state: ReaderState, readers: Iterable[InstanceReaders]) -> float:
    """Return the share of messages that go to queue instances in a state such as NO_READER."""
    return min(1.0, sum((instance.share for instance in readers if instance.state == state), 0.0))


def unread_share(readers: Sequence[InstanceReaders]) -> float | None:
    """Return the share of messages that go to queues without a reader; None if none is known."""
    if all(instance.state == ReaderState.UNKNOWN for instance in readers):
        return None
    return share_with(ReaderState.NO_READER, readers)


def instances_text(state: ReaderState, readers: Iterable[InstanceReaders]) -> str:
    """Format the queue instances in a reader state as `Q on QM`, with any nonzero CURDEPTH."""
    names = []
    for instance in readers:
        if instance.state == state:
            depth = f" (CURDEPTH {instance.curdepth:,})" if instance.curdepth else ""
            names.append(f"{instance.queue} on {instance.qmgr}{depth}")
    return join_names(names)


def reader_warnings(readers: Sequence[InstanceReaders], puts: str = "these puts") -> list[str]:
    share = unread_share(readers)
    if not share:
        return []
    instances = instances_text(ReaderState.NO_READER, readers)
    return [f"{share:.1%} of {puts} go to an instance without a reader: {instances}"]


def reader_notes(snapshot: Snapshot, readers: Sequence[InstanceReaders]) -> list[str]:
    if unread_share(readers) is None:
        return []
    notes = []
    if uncertain := instances_text(ReaderState.UNKNOWN, readers):
        notes.append(f"the readers of {uncertain} are unknown; ingest DISPLAY QSTATUS to check")
    if triggered := instances_text(ReaderState.TRIGGERED, readers):
        notes.append(f"nothing reads {triggered} now, but a message triggers a reader")
    findings = suspect_applications(snapshot, readers)[:_MAX_APPLICATIONS]
    notes += [f"application {finding.applname}: {finding.detail}" for finding in findings]
    return notes


def suspect_applications(
    snapshot: Snapshot, readers: Sequence[InstanceReaders]
) -> list["ApplicationFinding"]:
    """Return the unbalanced applications that may explain why some queues have no reader.

    DISPLAY APSTATUS does not show which queues an application opens, so these are only suspects.
    """
    hosts = {instance.qmgr for instance in readers if instance.state == ReaderState.NO_READER}
    if not hosts:
        return []
    statuses = snapshot.lookup(APPLICATION_STATUS, c.STATUS_TYPE, ("APPL", "QMGR", "LOCAL"))
    if not statuses:
        return []

    # Few snapshots have the status of applications, so routing does not load this for the others.
    from clwl_spark.snapshots.applications import find_unbalanced_applications  # noqa: PLC0415

    # Applications are balanced over a whole cluster, so all of its members count.
    clusters = {row[c.CLUSTER] for row in snapshot.lookup(CLUSTER_CHANNELS, c.QMGR, hosts)}
    receivers = snapshot.lookup(CLUSTER_CHANNELS, c.CLUSTER, clusters)
    members = hosts | {row[c.QMGR] for row in receivers}
    member_statuses = [row for row in statuses if row[c.QMGR] in members]
    qmgrs = snapshot.lookup(QUEUE_MANAGERS, c.QMGR, members)
    findings = find_unbalanced_applications(member_statuses, receivers, qmgrs)
    return [finding for finding in findings if finding.cluster in clusters or not finding.cluster]
