"""Whether a queue accepts a message, and what a channel does with one that it cannot put.

Source: SEMANTICS 11.
"""

import math
from collections import defaultdict
from collections.abc import Iterable, Sequence
from dataclasses import astuple, dataclass, replace
from enum import StrEnum
from operator import itemgetter
from typing import Final, NamedTuple

from clwl_spark.mq import commands
from clwl_spark.mq.attributes import column_default
from clwl_spark.mq.syntax import LONGEST_MESSAGE
from clwl_spark.mq.vocabulary import (
    SCTQ,
    SYSTEM_CLUSTER_TRANSMIT,
    Disposition,
    FailedStep,
    PlanKind,
    QueueType,
    Reason,
    StreamQuality,
    TargetType,
    Usage,
)
from clwl_spark.paths.model import Ending, refused_ending, unknown_ending
from clwl_spark.paths.network import Network, cached_per_network
from clwl_spark.paths.put_plans import EXPECTED_SHARE, PlannedPut, alter_queue
from clwl_spark.paths.references import exists
from clwl_spark.planning.topic_tree import receiving_subscriptions
from clwl_spark.rows import Row
from clwl_spark.snapshots.applications import ApplicationFinding, find_unbalanced_applications
from clwl_spark.snapshots.sharing_groups import disposition
from clwl_spark.snapshots.snapshot import Snapshot
from clwl_spark.snapshots.views import TopologyFrames
from clwl_spark.spark.frames import frame_from_rows
from clwl_spark.spark.materialize import Materialize
from clwl_spark.tables import (
    APPLICATION_STATUS,
    CLUSTER_CHANNELS,
    MESSAGE_CHANNELS,
    QUEUE_MANAGERS,
    QUEUE_STATUS,
    QUEUES,
)
from clwl_spark.tables import columns as c
from clwl_spark.text.lists import join_names

_MAX_APPLICATIONS: Final = 5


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
    shares = _shares_by_base_queue(snapshot, destinations)
    # Each lookup scans a table, so fill the cache for all queues at once.
    names = {name for _, name in shares}
    snapshot.lookup(QUEUES, c.QUEUE, names, any_case=True)
    snapshot.lookup(QUEUE_STATUS, c.QUEUE, names)
    instances = (
        _instance_readers(snapshot, qmgr, name, share)
        for (qmgr, name), share in sorted(shares.items())
        if share > 0
    )
    return [instance for instance in instances if instance is not None]


def _shares_by_base_queue(
    snapshot: Snapshot, destinations: Iterable[tuple[str, str, float]]
) -> dict[tuple[str, str], float]:
    """Add up the shares by (queue manager, queue), with each alias replaced by its target."""
    shares: dict[tuple[str, str], float] = defaultdict(float)
    for qmgr, name, share in destinations:
        shares[qmgr, name] += share
    # Each lookup scans a table, so fill the cache for all destinations at once.
    snapshot.lookup(QUEUE_MANAGERS, c.QMGR, (qmgr for qmgr, _ in shares))
    snapshot.lookup(QUEUES, c.QUEUE, (name for _, name in shares), any_case=True)
    resolved: dict[tuple[str, str], float] = defaultdict(float)
    for (qmgr, name), share in shares.items():
        resolved[qmgr, _base_queue(snapshot, qmgr, name)] += share
    return resolved


def _base_queue(snapshot: Snapshot, qmgr: str, name: str) -> str:
    """Return the target of a queue alias, or else the name itself."""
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
    """Return a warning if some messages go to queue instances without a reader."""
    share = unread_share(readers)
    if not share:
        return []
    instances = instances_text(ReaderState.NO_READER, readers)
    return [f"{share:.1%} of {puts} go to an instance without a reader: {instances}"]


def reader_notes(snapshot: Snapshot, readers: Sequence[InstanceReaders]) -> list[str]:
    """Return notes on queues with unknown or triggered readers, and on unbalanced applications."""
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
) -> list[ApplicationFinding]:
    """Return the unbalanced applications that may explain why some queues have no reader.

    DISPLAY APSTATUS does not show which queues an application opens, so these are only suspects.
    """
    hosts = {instance.qmgr for instance in readers if instance.state == ReaderState.NO_READER}
    if not hosts:
        return []
    statuses = snapshot.lookup(APPLICATION_STATUS, c.STATUS_TYPE, ("APPL", "QMGR", "LOCAL"))
    if not statuses:
        return []

    # Applications are balanced over a whole cluster, so all of its members count.
    clusters = {row[c.CLUSTER] for row in snapshot.lookup(CLUSTER_CHANNELS, c.QMGR, hosts)}
    receivers = snapshot.lookup(CLUSTER_CHANNELS, c.CLUSTER, clusters)
    members = hosts | {row[c.QMGR] for row in receivers}
    member_statuses = [row for row in statuses if row[c.QMGR] in members]
    qmgrs = snapshot.lookup(QUEUE_MANAGERS, c.QMGR, members)
    findings = find_unbalanced_applications(member_statuses, receivers, qmgrs)
    return [finding for finding in findings if finding.cluster in clusters or not finding.cluster]


XQH_LENGTH: Final = 428
"""Bytes that the transmission header adds to a message."""
DLH_LENGTH: Final = 172
_RETRIED: Final = (Reason.PUT_INHIBITED, Reason.Q_FULL)
_RETRIES: Final = "the channel retries the put"
_IF_FAST: Final = " (a fast nonpersistent message is discarded instead)"
_LONG_RETRY_MS: Final = 3_600_000
"""A channel that retries a put for this long is taken to be blocked. MQ's default is 10 s."""


class LongRetry(NamedTuple):
    """A channel that retries a put to a full or put-disabled queue for so long that it blocks."""

    channel: str
    explanation: str


class Fallback(NamedTuple):
    """What MQ does with a message when its own put fails; the fields are those of `Ending`.

    `retry` is set if the channel keeps a message for a full or put-disabled queue instead.
    """

    disposition: Disposition
    queue: str = ""
    channel: str = ""
    consequence: str = ""
    retry: LongRetry | None = None

    def applied_to(self, refusal: Ending) -> Ending:
        """Return what MQ does after a put of its own fails, such as dead-letter the message."""
        if self.retry and refusal.reason in _RETRIED:
            return replace(
                refusal,
                disposition=Disposition.BLOCKING,
                queue="",
                channel=self.retry.channel,
                consequence=self.retry.explanation,
            )
        consequence = self.consequence
        if self.disposition == Disposition.BLOCKING:
            consequence += _IF_FAST
        return replace(
            refusal,
            disposition=self.disposition,
            queue=self.queue,
            channel=self.channel,
            consequence=consequence,
        )


def length_limits(values: Iterable[int | None]) -> list[int]:
    """Return the sorted message lengths at which a put starts to exceed these MAXMSGL values.

    Each value gives three: without a header, with an MQDLH and with an MQXQH.
    """
    default = int(column_default(QUEUES.name, c.MAXMSGL))
    limits = {default if value is None else value for value in values}
    return sorted({limit - header for limit in limits for header in (0, DLH_LENGTH, XQH_LENGTH)})


def exceeded_limit(network: Network, row: Row, column: str, amount: int) -> str:
    """Return an object's MAXDEPTH or MAXMSGL as text if an amount exceeds it, otherwise ''."""
    limit = row.get(column)
    if limit is not None:
        return f"{column.upper()}({limit})" if amount > limit else ""
    default = int(column_default(QUEUES.name, column))
    if row and amount > default and _has_default_limits(network, row):
        return f"the default {column.upper()}({default})"
    return ""


def _has_default_limits(network: Network, row: Row) -> bool:
    """Return whether a limit that a queue, channel or queue manager omits has MQ's usual value."""
    qmgr = row[c.QMGR]
    if c.QUEUE in row:
        is_complete = network.is_whole(qmgr, "queue", row[c.QUEUE])
    elif c.CHANNEL in row:
        is_complete = network.is_whole(qmgr, "channel", row[c.CHANNEL])
    else:
        is_complete = network.is_scripted(qmgr)
    # The members of queue-sharing groups run on z/OS, which has other defaults.
    return is_complete and qmgr not in network.snapshot.groups


def queue_or_model(network: Network, qmgr: str, name: str) -> Row:
    """Return a queue's definition or, for one that MQ creates when needed, that of its model."""
    queue = network.queue(qmgr, name)
    is_created_on_demand = name != SCTQ and name.startswith(f"{SYSTEM_CLUSTER_TRANSMIT}.")
    if not queue and is_created_on_demand:
        return network.queue(qmgr, f"{SYSTEM_CLUSTER_TRANSMIT}.MODEL.QUEUE")
    return queue


@cached_per_network
def queue_rejection(network: Network, qmgr: str, name: str, length: int) -> Ending | None:
    """Return the failure of a put to a local queue that is full, or too small for the message."""
    queue = queue_or_model(network, qmgr, name)
    return (
        _too_big_ending(network, qmgr, network.snapshot.qmgr(qmgr), length)
        or _too_big_ending(network, qmgr, queue, length)
        or _queue_full_ending(network, qmgr, name, queue)
    )


def _too_big_ending(network: Network, qmgr: str, definition: Row, length: int) -> Ending | None:
    """Return the failure of a message that exceeds the MAXMSGL of a queue or queue manager."""
    limit = exceeded_limit(network, definition, c.MAXMSGL, length)
    if not limit:
        return None
    queue = definition.get(c.QUEUE)
    if queue:
        reason = Reason.MSG_TOO_BIG_FOR_Q
        object_type = definition[c.QTYPE]
        subject = f"{queue} on {qmgr}"
    else:
        reason = Reason.MSG_TOO_BIG_FOR_Q_MGR
        object_type = "QMGR"
        subject = qmgr
    text = f"{subject} has {limit}, and the message needs {length:,} bytes"
    fix = (
        f"{commands.alter(object_type, queue, **disposition(definition), MAXMSGL=length)} on {qmgr}"
    )
    if length > LONGEST_MESSAGE:
        fix = f"split the message: MQ allows at most {LONGEST_MESSAGE:,} bytes"
    return refused_ending(qmgr, reason, "MAXMSGL", queue or qmgr, (text, fix))


def _queue_full_ending(network: Network, qmgr: str, name: str, queue: Row) -> Ending | None:
    """Return the failure of a put to a queue whose CURDEPTH has reached its MAXDEPTH."""
    depth = network.row(QUEUE_STATUS, qmgr, c.QUEUE, name).get(c.CURDEPTH) or 0
    limit = exceeded_limit(network, queue, c.MAXDEPTH, depth + 1)
    if not limit:
        return None
    text = f"{name} on {qmgr} is full, with CURDEPTH({depth}) and {limit}"
    fix = (
        f"find out why it is not being emptied, or {_enlarge_command(name, queue, depth)} on {qmgr}"
    )
    return refused_ending(qmgr, Reason.Q_FULL, "QUEUE_FULL", name, (text, fix))


def _enlarge_command(name: str, queue: Row, depth: int) -> str:
    """Return the command that lets a queue hold twice `depth`, within MQ's largest MAXDEPTH."""
    maxdepth = min(2 * depth or 5000, 999_999_999)
    return commands.alter("QLOCAL", name, **disposition(queue), MAXDEPTH=maxdepth)


@cached_per_network
def delivery_ending(network: Network, qmgr: str, name: str, length: int) -> Ending:
    """Return whether a put to a local queue is delivered, left unread or refused, and why."""
    queue = network.queue(qmgr, name)
    failure = queue_rejection(network, qmgr, name, length)
    if not failure and queue.get(c.STREAMQ) and queue[c.STRMQOS] == StreamQuality.MUSTDUP:
        # With MUSTDUP, the put fails if its copy does.
        failure = queue_rejection(network, qmgr, queue[c.STREAMQ], length)
    if failure:
        return failure
    if queue.get(c.USAGE) == Usage.XMITQ:
        text = f"{name} on {qmgr} has USAGE(XMITQ), so each message must carry its own MQXQH"
        fix = "put to a remote queue, or set USAGE(NORMAL)"
        return unknown_ending(qmgr, "USAGE", name, text, fix)
    return _unread_ending(network, qmgr, name) or Ending(Disposition.DELIVERED, qmgr, name)


def _unread_ending(network: Network, qmgr: str, name: str) -> Ending | None:
    """Return the ending of messages on a queue that nothing reads; None if it may have a reader."""

    def unread(cause: str, why: str, fix: str) -> Ending:
        text = f"{name} on {qmgr} has {why}"
        return Ending(
            Disposition.NO_READER,
            qmgr,
            name,
            cause=cause,
            object=name,
            owner=qmgr,
            diagnosis=(text, fix),
        )

    queue = network.queue(qmgr, name)
    if queue.get(c.QGET):  # The column is set only for GET(DISABLED).
        enable = commands.alter("QLOCAL", name, **disposition(queue), GET=True)
        return unread("GET_DISABLED", "GET(DISABLED)", f"{enable} on {qmgr}")

    handles = network.row(QUEUE_STATUS, qmgr, c.QUEUE, name).get(c.IPPROCS)
    if handles != 0 or not unread_share(readers_at(network.snapshot, [(qmgr, name, 1.0)])):
        return None
    hidden = [] if queue.get(c.TRIGGERED) else shadowed_instances(network, queue)
    if not hidden:
        return unread("NO_READER", "IPPROCS(0)", "start the application that reads it")

    hosts = join_names(instance[c.QMGR] for instance in hidden)
    why = f"IPPROCS(0), and captures messages for the cluster queue on {hosts}"
    delete = commands.with_warning(commands.command("DELETE", "QLOCAL", name))
    fix = f"unless an application is meant to read it, move its messages and run {delete}"
    return unread("STRAY_QUEUE", why, fix)


def shadowed_instances(network: Network, queue: Row) -> list[Row]:
    """Return the cluster queue instances that a non-clustered queue of the same name hides."""
    if not queue:
        return []
    snapshot = network.snapshot
    own_clusters = snapshot.clusters(queue[c.QMGR])
    instances = [
        row
        for row in snapshot.lookup(QUEUES, c.QUEUE, [queue[c.QUEUE]])
        if row[c.CLUSTER] in own_clusters and row[c.CLUSTER] in snapshot.clusters(row[c.QMGR])
    ]
    is_clustered = any(instance[c.QMGR] == queue[c.QMGR] for instance in instances)
    return [] if is_clustered else instances


def max_depth(network: Network, qmgr: str, name: str) -> float:
    """Return a queue's MAXDEPTH, which is infinite if the snapshot does not show it."""
    queue = queue_or_model(network, qmgr, name)
    if queue.get(c.MAXDEPTH) is not None:
        return int(queue[c.MAXDEPTH])
    if queue and _has_default_limits(network, queue):
        return int(column_default(QUEUES.name, c.MAXDEPTH))
    return math.inf


FILLED_BY_BACKLOG = "waiting messages have filled"
"""Marks the stored detail of a QUEUE_FULL that was predicted, and not read from a CURDEPTH."""


def overflow_ending(network: Network, qmgr: str, xmitq: str) -> Ending:
    """Return the failure of a put to a transmission queue that a backlog has filled."""
    limit = int(max_depth(network, qmgr, xmitq))
    text = f"{FILLED_BY_BACKLOG} {xmitq} on {qmgr}, which has MAXDEPTH({limit})"
    enlarge = _enlarge_command(xmitq, network.queue(qmgr, xmitq), limit)
    fix = f"restore its channels if they are still down, or {enlarge} on {qmgr}"
    return refused_ending(qmgr, Reason.Q_FULL, "QUEUE_FULL", xmitq, (text, fix))


def xmitq_rejection(network: Network, qmgr: str, xmitq: str, length: int) -> Ending | None:
    """Return why a transmission queue refuses a message (full, MAXMSGL or USAGE), or None."""
    cause = FailedStep.CLUSTER_XMITQ.value
    definition = queue_or_model(network, qmgr, xmitq)
    if definition.get(c.QTYPE) == QueueType.QMODEL and not definition[c.PUT_ENABLED]:
        model = definition[c.QUEUE]
        text = f"{xmitq} on {qmgr} is created from {model}, which has PUT(DISABLED)"
        fix = f"{commands.alter('QMODEL', model, PUT=True)} on {qmgr}"
        return refused_ending(qmgr, Reason.PUT_INHIBITED, cause, model, (text, fix))
    if network.queue(qmgr, xmitq).get(c.USAGE) == Usage.NORMAL:
        text = f"transmission queue {xmitq} on {qmgr} has USAGE(NORMAL)"
        fix = f"{alter_queue(definition, USAGE='XMITQ')} on {qmgr}"
        return refused_ending(qmgr, Reason.XMIT_Q_USAGE_ERROR, cause, xmitq, (text, fix))
    return queue_rejection(network, qmgr, xmitq, _with_header(length, XQH_LENGTH))


def _with_header(length: int, header_length: int) -> int:
    """Return a message's length once MQ has added a header. An unknown length stays 0."""
    return length + header_length if length else 0


@cached_per_network
def channel_fallback(network: Network, qmgr: str, channel: str, length: int) -> Fallback:
    """Return whether a channel dead-letters a message that it cannot put, or blocks on it."""
    deadq = network.snapshot.qmgr(qmgr).get(c.DEADQ)
    has_usedlq_no = any(
        caveat.attribute == "USEDLQ" and caveat.kind == "CHANNEL" and caveat.name == channel
        for caveat in network.snapshot.caveats.get(qmgr, ())
    )
    if has_usedlq_no:
        problem = f"channel {channel} on {qmgr} has USEDLQ(NO)"
    elif deadq is None:
        problem = f"the snapshot shows no DEADQ for {qmgr}"
    elif not deadq:
        problem = f"{qmgr} has no dead-letter queue (DEADQ)"
    else:
        problem = _dead_letter_queue_problem(network, qmgr, deadq, length)
        if not problem:
            retry = _long_retry(network, qmgr, channel)
            return Fallback(Disposition.DEAD_LETTERED, queue=deadq, retry=retry)
    return Fallback(Disposition.BLOCKING, channel=channel, consequence=problem)


def _long_retry(network: Network, qmgr: str, channel: str) -> LongRetry | None:
    """Explain it if a channel's MRRTY and MRTMR retry a failed put for an hour or more."""
    count = network.attribute(qmgr, "channel", channel, "MRRTY", default="10") or ""
    pause_ms = network.attribute(qmgr, "channel", channel, "MRTMR", default="1000") or ""
    if not (count.isdecimal() and pause_ms.isdecimal()):
        return None
    if int(count) * int(pause_ms) < _LONG_RETRY_MS:
        return None
    settings = f"MRRTY({count}) MRTMR({pause_ms})"
    return LongRetry(channel, f"{_RETRIES} with {settings} before it dead-letters it")


def as_nonpersistent(network: Network, ending: Ending) -> Ending:
    """Turn "blocks the channel" into "discarded" for a nonpersistent message on a fast channel."""
    if ending.disposition != Disposition.BLOCKING or ending.consequence.startswith(_RETRIES):
        return ending
    if _has_normal_speed(network, ending.qmgr, ending.channel):
        return ending
    why = f"{ending.consequence.removesuffix(_IF_FAST)}, and the message is not persistent"
    return replace(ending, disposition=Disposition.DISCARDED, consequence=why)


def _has_normal_speed(network: Network, qmgr: str, channel: str) -> bool:
    """Return whether either end of a channel on this queue manager has NPMSPEED(NORMAL)."""
    for table in (MESSAGE_CHANNELS, CLUSTER_CHANNELS):
        for row in network.snapshot.lookup(table, c.CHANNEL, [channel]):
            # Receivers on several queue managers often have the same name.
            is_own_end = row[c.QMGR] == qmgr or row.get(c.CHLTYPE) != "RCVR"
            speed = network.attribute(row[c.QMGR], "channel", channel, "NPMSPEED")
            if is_own_end and speed == "NORMAL":
                return True
    return False


def _dead_letter_queue_problem(network: Network, qmgr: str, name: str, length: int) -> str:
    """Return why a dead-letter queue cannot take a message, or an empty string."""
    queue = network.queue(qmgr, name)
    if not queue:
        has_all_queues = network.snapshot.qmgr(qmgr)[c.QUEUES_COMPLETE]
        is_missing = has_all_queues and not exists(network, qmgr, "queue", name)
        return f"DEADQ({name}) is not defined on {qmgr}" if is_missing else ""
    if not queue[c.PUT_ENABLED]:
        return f"DEADQ({name}) on {qmgr} has PUT(DISABLED)"
    if queue[c.QTYPE] != QueueType.QLOCAL:
        return f"DEADQ({name}) on {qmgr} is not a local queue"
    failure = queue_rejection(network, qmgr, name, _with_header(length, DLH_LENGTH))
    return f"the dead-letter queue cannot take it: {failure.detail}" if failure else ""


_ARRIVAL_SCHEMA: Final = (
    f"{c.SNAPSHOT_ID} string, {c.QMGR} string, {c.OBJECT_NAME} string, {c.IS_LOCAL} boolean"
)


@dataclass(frozen=True, slots=True)
class Arrival:
    """A publication to a topic string at one queue manager; `is_local` = it was published there."""

    snapshot_id: str
    qmgr: str
    topic: str
    is_local: bool


@dataclass(frozen=True, slots=True)
class Subscription:
    """A subscription on `qmgr` that gets a publication.

    Attributes:
        topicstr: may have wildcards.
        dest: destination queue; None = unknown.
        dest_qmgr: None or blank = the subscription's own queue manager.
    """

    qmgr: str
    sub_name: str
    topicstr: str
    dest: str | None
    dest_qmgr: str | None


def find_subscribers(
    arrivals: Iterable[Arrival], topology: TopologyFrames, keep: Materialize
) -> dict[Arrival, list[Subscription]]:
    """Return the subscriptions that get each distinct publication, sorted by name.

    A publication without a subscriber has no key.
    """
    session = topology.subscriptions.sparkSession
    publications = frame_from_rows(session, map(astuple, arrivals), _ARRIVAL_SCHEMA)
    rows = receiving_subscriptions(publications, topology, keep).toPandas().to_dict("records")
    by_arrival: dict[Arrival, list[Subscription]] = {}
    for row in sorted(rows, key=itemgetter(c.SUB_NAME, c.TOPICSTR)):
        arrival = Arrival(row[c.SNAPSHOT_ID], row[c.QMGR], row[c.OBJECT_NAME], row[c.IS_LOCAL])
        subscription = Subscription(
            row[c.QMGR], row[c.SUB_NAME], row[c.TOPICSTR], row[c.DEST], row[c.DEST_QMGR]
        )
        by_arrival.setdefault(arrival, []).append(subscription)
    return by_arrival
