"""What happens at a queue or topic: whether it accepts a message, and who reads it.

MQ ignores readers when it chooses a route, so they do not affect routing.

Source: SEMANTICS 9 and 11, P19, P39; Hughson's deck, "Cluster Topic Hosts".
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
    routes = (x for x in put.routes if not x.get(c.PUT_REASON))
    return readers_at(
        put.index, ((x[c.DEST_QMGR], x[c.DEST_OBJECT], x[EXPECTED_SHARE]) for x in routes)
    )


def readers_at(
    snapshot: Snapshot, destinations: Iterable[tuple[str, str, float]]
) -> list[InstanceReaders]:
    """Return whether an application reads each destination (queue manager, queue, share).

    Transmission queues and SYSTEM queues are left out, because MQ itself reads them.
    """
    shares: dict[tuple[str, str], float] = defaultdict(float)
    for qmgr, name, share in destinations:
        shares[qmgr, name] += share
    # Each lookup scans a table, so fill the cache for all destinations at once.
    snapshot.lookup(QUEUE_MANAGERS, c.QMGR, (qmgr for qmgr, _ in shares))
    snapshot.lookup(QUEUES, c.QUEUE, (name for _, name in shares), any_case=True)
    resolved: dict[tuple[str, str], float] = defaultdict(float)
    for (qmgr, name), share in shares.items():
        resolved[qmgr, _base_queue(snapshot, qmgr, name)] += share
    names = {name for _, name in resolved}
    snapshot.lookup(QUEUES, c.QUEUE, names, any_case=True)
    snapshot.lookup(QUEUE_STATUS, c.QUEUE, names)
    found = (
        _instance_readers(snapshot, *key, share)
        for key, share in sorted(resolved.items())
        if share > 0
    )
    return [x for x in found if x is not None]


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
    statuses = {x[c.QMGR]: x for x in snapshot.lookup(QUEUE_STATUS, c.QUEUE, [name])}
    queue: Row = snapshot.queue(qmgr, name) or {}
    if name.startswith("SYSTEM.") or queue.get(c.USAGE) == Usage.XMITQ:
        return None
    depth, ipprocs = statuses.get(qmgr, {}).get(c.CURDEPTH), input_handles(snapshot, qmgr, name)
    if ipprocs:
        return InstanceReaders(qmgr, name, share, ReaderState.READ, ipprocs, depth)
    if ipprocs is None:
        return InstanceReaders(qmgr, name, share, ReaderState.UNKNOWN, None, depth)
    is_idle = queue.get(c.TRIGGERED) and not depth
    state = ReaderState.TRIGGERED if is_idle else ReaderState.NO_READER
    return InstanceReaders(qmgr, name, share, state, 0, depth)


def input_handles(snapshot: Snapshot, qmgr: str, name: str) -> int | None:
    """Return a queue's IPPROCS; None if it is unknown. Each member of a group counts its own."""
    shown = {x[c.QMGR]: x[c.IPPROCS] for x in snapshot.lookup(QUEUE_STATUS, c.QUEUE, [name])}
    handles = [shown.get(x) for x in snapshot.hosts(qmgr, name)]
    return sum(filter(None, handles)) or (None if None in handles else 0)


def share_with(state: ReaderState, readers: Iterable[InstanceReaders]) -> float:
    """Return the share of messages that go to queue instances in a state such as NO_READER."""
    return min(1.0, sum((x.share for x in readers if x.state == state), 0.0))


def unread_share(readers: Sequence[InstanceReaders]) -> float | None:
    """Return the share of messages that go to queues without a reader; None if none is known."""
    if all(x.state == ReaderState.UNKNOWN for x in readers):
        return None
    return share_with(ReaderState.NO_READER, readers)


def instances_text(state: ReaderState, readers: Iterable[InstanceReaders]) -> str:
    """Format the queue instances in a reader state as `Q on QM`, with any nonzero CURDEPTH."""
    return join_names(
        f"{x.queue} on {x.qmgr}" + (f" (CURDEPTH {x.curdepth:,})" if x.curdepth else "")
        for x in readers
        if x.state == state
    )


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
    return [*notes, *(f"application {x.applname}: {x.detail}" for x in findings)]


def suspect_applications(
    snapshot: Snapshot, readers: Sequence[InstanceReaders]
) -> list[ApplicationFinding]:
    """Return the unbalanced applications that may explain why some queues have no reader.

    DISPLAY APSTATUS does not show which queues an application opens, so these are only suspects.
    """
    hosts = {x.qmgr for x in readers if x.state == ReaderState.NO_READER}
    types = ("APPL", "QMGR", "LOCAL") if hosts else ()
    statuses = snapshot.lookup(APPLICATION_STATUS, c.STATUS_TYPE, types)
    if not statuses:
        return []
    clusters = {x[c.CLUSTER] for x in snapshot.lookup(CLUSTER_CHANNELS, c.QMGR, hosts)}
    channels = snapshot.lookup(CLUSTER_CHANNELS, c.CLUSTER, clusters)
    members = hosts | {x[c.QMGR] for x in channels}
    qmgrs = snapshot.lookup(QUEUE_MANAGERS, c.QMGR, members)
    findings = find_unbalanced_applications(
        [x for x in statuses if x[c.QMGR] in members], channels, qmgrs
    )
    return [x for x in findings if x.cluster in clusters or not x.cluster]


XQH_LENGTH: Final = 428
"""Bytes that the transmission header adds to a message."""
DLH_LENGTH: Final = 172
_RETRIED: Final = (Reason.PUT_INHIBITED, Reason.Q_FULL)
_RETRIES: Final = "the channel retries the put"
_IF_FAST: Final = " (a fast nonpersistent message is discarded instead)"
_LONG_RETRY_MS: Final = 3_600_000
"""A channel that retries a put for this long is taken to be blocked. MQ's default is 10 s."""


class Fallback(NamedTuple):
    """What MQ does with a message when its own put fails; the fields are those of `Ending`.

    `retry` says why the channel keeps a message for a full or put-disabled queue instead.
    """

    disposition: Disposition
    queue: str = ""
    channel: str = ""
    consequence: str = ""
    retry: tuple[str, str] | None = None

    def applied_to(self, refusal: Ending) -> Ending:
        """Return what MQ does after a put of its own fails, such as dead-letter the message."""
        disposition, queue, channel, why, retry = self
        if retry and refusal.reason in _RETRIED:
            disposition, queue, (channel, why) = Disposition.BLOCKING, "", retry
        elif disposition == Disposition.BLOCKING:
            why += _IF_FAST
        return replace(
            refusal, disposition=disposition, queue=queue, channel=channel, consequence=why
        )


def length_limits(values: Iterable[int | None]) -> list[int]:
    """Return the sorted message lengths at which a put starts to exceed these MAXMSGL values.

    Each value gives three: without a header, with an MQDLH and with an MQXQH.
    """
    limits = {int(column_default(QUEUES.name, c.MAXMSGL)) if x is None else x for x in values}
    return sorted({x - header for x in limits for header in (0, DLH_LENGTH, XQH_LENGTH)})


def exceeded_limit(network: Network, row: Row, column: str, amount: int) -> str:
    """Return an object's MAXDEPTH or MAXMSGL as text if an amount exceeds it, otherwise ''."""
    if (limit := row.get(column)) is not None:
        return f"{column.upper()}({limit})" if amount > limit else ""
    default = int(column_default(QUEUES.name, column))
    if not row or amount <= default:
        return ""
    qmgr, kind = row[c.QMGR], next((x for x in (c.QUEUE, c.CHANNEL) if x in row), None)
    is_whole = network.is_whole(qmgr, kind, row[kind]) if kind else network.is_scripted(qmgr)
    is_zos = qmgr in network.snapshot.groups  # It has other defaults.
    return f"the default {column.upper()}({default})" if is_whole and not is_zos else ""


def queue_or_model(network: Network, qmgr: str, name: str) -> Row:
    """Return a queue's definition or, for one that MQ creates when needed, that of its model."""
    if (queue := network.queue(qmgr, name)) or name == SCTQ:
        return queue
    is_created = name.startswith(f"{SYSTEM_CLUSTER_TRANSMIT}.")
    return network.queue(qmgr, f"{SYSTEM_CLUSTER_TRANSMIT}.MODEL.QUEUE") if is_created else {}


@cached_per_network
def queue_rejection(network: Network, qmgr: str, name: str, length: int) -> Ending | None:
    """Return the failure of a put to a local queue that is full, or too small for the message."""
    queue = queue_or_model(network, qmgr, name)
    limits = (
        (network.snapshot.qmgr(qmgr), Reason.MSG_TOO_BIG_FOR_Q_MGR, "QMGR", None),
        (queue, Reason.MSG_TOO_BIG_FOR_Q, queue.get(c.QTYPE, ""), queue.get(c.QUEUE)),
    )
    for row, reason, kind, subject in limits:
        if limit := exceeded_limit(network, row, c.MAXMSGL, length):
            owner = f"{subject} on {qmgr}" if subject else qmgr
            text = f"{owner} has {limit}, and the message needs {length:,} bytes"
            fix = f"{commands.alter(kind, subject, **disposition(row), MAXMSGL=length)} on {qmgr}"
            if length > LONGEST_MESSAGE:
                fix = f"split the message: MQ allows at most {LONGEST_MESSAGE:,} bytes"
            return refused_ending(qmgr, reason, "MAXMSGL", subject or qmgr, (text, fix))
    depth = network.row(QUEUE_STATUS, qmgr, c.QUEUE, name).get(c.CURDEPTH) or 0
    if not (limit := exceeded_limit(network, queue, c.MAXDEPTH, depth + 1)):
        return None
    text = f"{name} on {qmgr} is full, with CURDEPTH({depth}) and {limit}"
    larger = commands.alter(
        "QLOCAL", name, **disposition(queue), MAXDEPTH=min(2 * depth or 5000, 999_999_999)
    )
    fix = f"find out why it is not being emptied, or {larger} on {qmgr}"
    return refused_ending(qmgr, Reason.Q_FULL, "QUEUE_FULL", name, (text, fix))


@cached_per_network
def delivery_ending(network: Network, qmgr: str, name: str, length: int) -> Ending:
    """Return whether a put to a local queue is delivered, left unread or refused, and why."""
    queue = network.queue(qmgr, name)
    failure = queue_rejection(network, qmgr, name, length)
    if queue.get(c.STREAMQ) and queue[c.STRMQOS] == StreamQuality.MUSTDUP:
        failure = failure or queue_rejection(network, qmgr, queue[c.STREAMQ], length)
    if failure:
        return failure
    if queue.get(c.USAGE) == Usage.XMITQ:
        text = f"{name} on {qmgr} has USAGE(XMITQ), so each message must carry its own MQXQH"
        return unknown_ending(
            qmgr, "USAGE", name, text, "put to a remote queue, or set USAGE(NORMAL)"
        )
    handles = network.row(QUEUE_STATUS, qmgr, c.QUEUE, name).get(c.IPPROCS)
    cause = "NO_READER"
    if queue.get(c.QGET):
        cause = "GET_DISABLED"
        why, fix = (
            "GET(DISABLED)",
            f"{commands.alter('QLOCAL', name, **disposition(queue), GET=True)} on {qmgr}",
        )
    elif handles == 0 and unread_share(readers_at(network.snapshot, [(qmgr, name, 1.0)])):
        why, fix = "IPPROCS(0)", "start the application that reads it"
        if not queue.get(c.TRIGGERED) and (hidden := shadowed_instances(network, queue)):
            cause, hosts = "STRAY_QUEUE", join_names(x[c.QMGR] for x in hidden)
            why += f", and captures messages for the cluster queue on {hosts}"
            delete = commands.with_warning(commands.command("DELETE", "QLOCAL", name))
            fix = f"unless an application is meant to read it, move its messages and run {delete}"
    else:
        return Ending(Disposition.DELIVERED, qmgr, name)
    text = f"{name} on {qmgr} has {why}"
    return Ending(Disposition.NO_READER, qmgr, name, 0, cause, name, qmgr, diagnosis=(text, fix))


def shadowed_instances(network: Network, queue: Row) -> list[Row]:
    """Return the cluster queue instances that a non-clustered queue of the same name hides."""
    if not queue:
        return []
    clusters = network.snapshot.clusters
    rows = network.snapshot.lookup(QUEUES, c.QUEUE, [queue[c.QUEUE]])
    host_clusters = clusters(queue[c.QMGR])
    shared = [
        x for x in rows if x[c.CLUSTER] in host_clusters and x[c.CLUSTER] in clusters(x[c.QMGR])
    ]
    return [] if any(x[c.QMGR] == queue[c.QMGR] for x in shared) else shared


def max_depth(network: Network, qmgr: str, name: str) -> float:
    """Return a queue's MAXDEPTH, which is infinite if the snapshot does not show it."""
    queue, default = (
        queue_or_model(network, qmgr, name),
        int(column_default(QUEUES.name, c.MAXDEPTH)),
    )
    if queue.get(c.MAXDEPTH) is not None:
        return int(queue[c.MAXDEPTH])
    return default if exceeded_limit(network, queue, c.MAXDEPTH, default + 1) else math.inf


FILLED_BY_BACKLOG = "waiting messages have filled"
"""Marks the stored detail of a QUEUE_FULL that was predicted, and not read from a CURDEPTH."""


def overflow_ending(network: Network, qmgr: str, xmitq: str) -> Ending:
    """Return the failure of a put to a transmission queue that a backlog has filled."""
    limit = int(max_depth(network, qmgr, xmitq))
    text = f"{FILLED_BY_BACKLOG} {xmitq} on {qmgr}, which has MAXDEPTH({limit})"
    larger = commands.alter(
        "QLOCAL",
        xmitq,
        **disposition(network.queue(qmgr, xmitq)),
        MAXDEPTH=min(2 * limit or 5000, 999_999_999),
    )
    fix = f"restore its channels if they are still down, or {larger} on {qmgr}"
    return refused_ending(qmgr, Reason.Q_FULL, "QUEUE_FULL", xmitq, (text, fix))


def xmitq_rejection(network: Network, qmgr: str, xmitq: str, length: int) -> Ending | None:
    """Return why a transmission queue refuses a message (full, MAXMSGL or USAGE), or None."""
    step, model = FailedStep.CLUSTER_XMITQ.value, queue_or_model(network, qmgr, xmitq)
    if model.get(c.QTYPE) == QueueType.QMODEL and not model[c.PUT_ENABLED]:
        text = f"{xmitq} on {qmgr} is created from {model[c.QUEUE]}, which has PUT(DISABLED)"
        fix = f"{commands.alter('QMODEL', model[c.QUEUE], PUT=True)} on {qmgr}"
        return refused_ending(qmgr, Reason.PUT_INHIBITED, step, model[c.QUEUE], (text, fix))
    if network.queue(qmgr, xmitq).get(c.USAGE) != Usage.NORMAL:
        return queue_rejection(network, qmgr, xmitq, length and length + XQH_LENGTH)
    text = f"transmission queue {xmitq} on {qmgr} has USAGE(NORMAL)"
    fix = f"{alter_queue(model, USAGE='XMITQ')} on {qmgr}"
    return refused_ending(qmgr, Reason.XMIT_Q_USAGE_ERROR, step, xmitq, (text, fix))


@cached_per_network
def channel_fallback(network: Network, qmgr: str, channel: str, length: int) -> Fallback:
    """Return whether a channel dead-letters a message that it cannot put, or blocks on it."""
    name = network.snapshot.qmgr(qmgr).get(c.DEADQ)
    caveats = network.snapshot.caveats.get(qmgr, ())
    if any((x.attribute, x.kind, x.name) == ("USEDLQ", "CHANNEL", channel) for x in caveats):
        why = f"channel {channel} on {qmgr} has USEDLQ(NO)"
    elif name is None:
        why = f"the snapshot shows no DEADQ for {qmgr}"
    elif not name:
        why = f"{qmgr} has no dead-letter queue (DEADQ)"
    elif not (why := _dead_letter_queue_problem(network, qmgr, name, length)):
        return Fallback(Disposition.DEAD_LETTERED, name, retry=_long_retry(network, qmgr, channel))
    return Fallback(Disposition.BLOCKING, "", channel, why)


def _long_retry(network: Network, qmgr: str, channel: str) -> tuple[str, str] | None:
    """Return (channel, explanation) if MRRTY and MRTMR retry a failed put for an hour or more."""
    count, pause = (
        network.attribute(qmgr, "channel", channel, *x) or ""
        for x in (("MRRTY", "10"), ("MRTMR", "1000"))
    )
    if not (count.isdecimal() and pause.isdecimal()) or int(count) * int(pause) < _LONG_RETRY_MS:
        return None
    return channel, f"{_RETRIES} with MRRTY({count}) MRTMR({pause}) before it dead-letters it"


def as_nonpersistent(network: Network, ending: Ending) -> Ending:
    """Turn "blocks the channel" into "discarded" for a nonpersistent message on a fast channel."""
    if ending.disposition != Disposition.BLOCKING or ending.consequence.startswith(_RETRIES):
        return ending
    tables = (MESSAGE_CHANNELS, CLUSTER_CHANNELS)
    for row in (x for y in tables for x in network.snapshot.lookup(y, c.CHANNEL, [ending.channel])):
        # Receivers on several queue managers often have the same name.
        is_end = row[c.QMGR] == ending.qmgr or row.get(c.CHLTYPE) != "RCVR"
        speed = network.attribute(row[c.QMGR], "channel", ending.channel, "NPMSPEED")
        if is_end and speed == "NORMAL":
            return ending
    why = f"{ending.consequence.removesuffix(_IF_FAST)}, and the message is not persistent"
    return replace(ending, disposition=Disposition.DISCARDED, consequence=why)


def _dead_letter_queue_problem(network: Network, qmgr: str, name: str, length: int) -> str:
    """Return why a dead-letter queue cannot take a message, or an empty string."""
    queue = network.queue(qmgr, name)
    if not queue:
        is_known = network.snapshot.qmgr(qmgr)[c.QUEUES_COMPLETE] and not exists(
            network, qmgr, "queue", name
        )
        return f"DEADQ({name}) is not defined on {qmgr}" if is_known else ""
    if not queue[c.PUT_ENABLED]:
        return f"DEADQ({name}) on {qmgr} has PUT(DISABLED)"
    if queue[c.QTYPE] != QueueType.QLOCAL:
        return f"DEADQ({name}) on {qmgr} is not a local queue"
    failure = queue_rejection(network, qmgr, name, length and length + DLH_LENGTH)
    return f"the dead-letter queue cannot take it: {failure.detail}" if failure else ""


_ARRIVED: Final = (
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
    arrived = frame_from_rows(session, map(astuple, arrivals), _ARRIVED)
    rows = receiving_subscriptions(arrived, topology, keep).toPandas().to_dict("records")
    by_arrival: dict[Arrival, list[Subscription]] = {}
    for row in sorted(rows, key=itemgetter(c.SUB_NAME, c.TOPICSTR)):
        at = Arrival(*(row[x] for x in (c.SNAPSHOT_ID, c.QMGR, c.OBJECT_NAME, c.IS_LOCAL)))
        fields = (row[x] for x in (c.QMGR, c.SUB_NAME, c.TOPICSTR, c.DEST, c.DEST_QMGR))
        by_arrival.setdefault(at, []).append(Subscription(*fields))
    return by_arrival
