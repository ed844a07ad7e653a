"""Whether a queue accepts a message, and what a channel does with one that it cannot put.

Source: SEMANTICS 11.
"""

import math
from collections.abc import Iterable
from dataclasses import replace
from itertools import product
from typing import Final, NamedTuple

from clwl_spark.mq import commands
from clwl_spark.mq.attributes import column_default
from clwl_spark.mq.syntax import LONGEST_MESSAGE
from clwl_spark.mq.text.lists import join_names
from clwl_spark.mq.vocabulary import (
    SCTQ,
    SYSTEM_CLUSTER_TRANSMIT,
    Disposition,
    FailedStep,
    QueueType,
    Reason,
    StreamQuality,
    Usage,
)
from clwl_spark.routing.paths.model import Ending, refused_ending, unknown_ending
from clwl_spark.routing.paths.network import Network, cached_per_network
from clwl_spark.routing.paths.put_plans import alter_queue
from clwl_spark.routing.paths.readers import readers_at, unread_share
from clwl_spark.routing.paths.references import exists
from clwl_spark.rows import Row
from clwl_spark.snapshots.sharing_groups import disposition
from clwl_spark.snapshots.snapshot import Snapshot
from clwl_spark.tables import CLUSTER_CHANNELS, MESSAGE_CHANNELS, QUEUE_STATUS, QUEUES
from clwl_spark.tables import columns as c

XQH_LENGTH: Final = 428
"""Bytes that the transmission header adds to a message."""
DLH_LENGTH: Final = 172
_RETRIED: Final = (Reason.PUT_INHIBITED, Reason.Q_FULL)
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
                is_retried=True,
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
            is_retried=False,
        )


def length_limits(values: Iterable[int | None]) -> list[int]:
    """Return the sorted message lengths at which a put starts to exceed these MAXMSGL values.

    Each value gives three: without a header, with an MQDLH and with an MQXQH.
    """
    default = int(column_default(QUEUES.name, c.MAXMSGL))
    limits = {default if value is None else value for value in values}
    return sorted({limit - header for limit in limits for header in (0, DLH_LENGTH, XQH_LENGTH)})


def maxmsgl_limits(*snapshots: Snapshot) -> tuple[int, ...]:
    """Return the message lengths above which some MAXMSGL of the snapshots is exceeded."""
    tables = ("queue_managers", "queues", "cluster_channels", "message_channels")
    limits = set()
    for snapshot, table in product(snapshots, tables):
        limits |= {limit for (limit,) in snapshot.distinct(table, [c.MAXMSGL])}
    return tuple(length_limits(limits))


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
    queue = queue_or_model(network, qmgr, name)
    return (
        _too_big_ending(network, qmgr, network.snapshot.qmgr(qmgr), length)
        or _too_big_ending(network, qmgr, queue, length)
        or _queue_full_ending(network, qmgr, name, queue)
    )


def _too_big_ending(network: Network, qmgr: str, definition: Row, length: int) -> Ending | None:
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
        ending = Ending.caused_on(qmgr, Disposition.NO_READER, cause, name, (text, fix))
        return replace(ending, queue=name)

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
    fix = f"unless an application is meant to read it, move its messages and run {delete} on {qmgr}"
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
    count = network.attribute(qmgr, "channel", channel, "MRRTY", default="10") or ""
    pause_ms = network.attribute(qmgr, "channel", channel, "MRTMR", default="1000") or ""
    is_known = count.isdecimal() and pause_ms.isdecimal()
    if not is_known or int(count) * int(pause_ms) < _LONG_RETRY_MS:
        return None
    settings = f"MRRTY({count}) MRTMR({pause_ms})"
    explanation = f"the channel retries the put with {settings} before it dead-letters it"
    return LongRetry(channel, explanation)


def as_nonpersistent(network: Network, ending: Ending) -> Ending:
    """Turn "blocks the channel" into "discarded" for a nonpersistent message on a fast channel."""
    if ending.disposition != Disposition.BLOCKING or ending.is_retried:
        return ending
    if _has_normal_speed(network, ending.qmgr, ending.channel):
        return ending
    why = f"{ending.consequence.removesuffix(_IF_FAST)}, and the message is not persistent"
    return replace(ending, disposition=Disposition.DISCARDED, consequence=why)


def _has_normal_speed(network: Network, qmgr: str, channel: str) -> bool:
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
