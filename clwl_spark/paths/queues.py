"""Whether a queue takes a message, and what becomes of a message that cannot be put.

Source: SEMANTICS 11.
"""

from collections.abc import Iterable
from dataclasses import replace
from typing import Final, NamedTuple

from clwl_spark.mq import commands
from clwl_spark.mq.attributes import default_of
from clwl_spark.mq.syntax import LONGEST_MESSAGE
from clwl_spark.mq.vocabulary import FailedStep, QueueType, Reason, StreamQuality, Usage
from clwl_spark.paths.model import Ending, Row, refused, unknown
from clwl_spark.paths.network import Network, per_network
from clwl_spark.paths.planned_put import listed
from clwl_spark.paths.readers import readers_at, unread_share
from clwl_spark.tables import CLUSTER_CHANNELS, MESSAGE_CHANNELS, QUEUE_STATUS, QUEUES
from clwl_spark.tables import columns as c
from clwl_spark.tables.journeys import Disposition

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
        """Return the ending of a message whose put was refused."""
        disposition, queue, channel, why, retry = self
        if retry and refusal.reason in _RETRIED:
            disposition, queue, (channel, why) = Disposition.BLOCKING, "", retry
        elif disposition == Disposition.BLOCKING:
            why += _IF_FAST
        return replace(
            refusal, disposition=disposition, queue=queue, channel=channel, consequence=why
        )


def length_limits(values: Iterable[int | None]) -> list[int]:
    """Return the message lengths above which one of these values of MAXMSGL is exceeded."""
    limits = {int(default_of(QUEUES.name, c.MAXMSGL)) if x is None else x for x in values}
    return sorted({x - header for x in limits for header in (0, DLH_LENGTH, XQH_LENGTH)})


def exceeded(network: Network, row: Row, column: str, amount: int) -> str:
    """Return an object's MAXDEPTH or MAXMSGL in words if an amount exceeds it, otherwise ''."""
    if (limit := row.get(column)) is not None:
        return f"{column.upper()}({limit})" if amount > limit else ""
    default = int(default_of(QUEUES.name, column))
    if not row or amount <= default:
        return ""
    qmgr, kind = row[c.QMGR], next((x for x in (c.QUEUE, c.CHANNEL) if x in row), None)
    is_whole = network.is_whole(qmgr, kind, row[kind]) if kind else network.is_scripted(qmgr)
    is_zos = network.snapshot.qmgr(qmgr).get(c.QSGNAME)  # It has other defaults.
    return f"the default {column.upper()}({default})" if is_whole and not is_zos else ""


@per_network
def rejection(network: Network, qmgr: str, name: str, length: int) -> Ending | None:
    """Return the failure of a put to a local queue that is full, or too small for the message."""
    queue = network.queue(qmgr, name)
    limits = (
        (network.snapshot.qmgr(qmgr), Reason.MSG_TOO_BIG_FOR_Q_MGR, "QMGR", None),
        (queue, Reason.MSG_TOO_BIG_FOR_Q, "QLOCAL", name),
    )
    for row, reason, kind, subject in limits:
        if limit := exceeded(network, row, c.MAXMSGL, length):
            owner = f"{subject} on {qmgr}" if subject else qmgr
            text = f"{owner} has {limit}, and the message needs {length:,} bytes"
            fix = f"{commands.alter(kind, subject, MAXMSGL=length)} on {qmgr}"
            if length > LONGEST_MESSAGE:
                fix = f"split the message: MQ allows at most {LONGEST_MESSAGE:,} bytes"
            return refused(qmgr, reason, "MAXMSGL", subject or qmgr, (text, fix))
    depth = network.row(QUEUE_STATUS, qmgr, c.QUEUE, name).get(c.CURDEPTH) or 0
    if not (limit := exceeded(network, queue, c.MAXDEPTH, depth + 1)):
        return None
    text = f"{name} on {qmgr} is full, with CURDEPTH({depth}) and {limit}"
    larger = commands.alter("QLOCAL", name, MAXDEPTH=min(2 * depth or 5000, 999_999_999))
    fix = f"find out why it is not being emptied, or {larger} on {qmgr}"
    return refused(qmgr, Reason.Q_FULL, "QUEUE_FULL", name, (text, fix))


@per_network
def delivery(network: Network, qmgr: str, name: str, length: int) -> Ending:
    """Return the ending of a put that resolves to a local queue."""
    queue = network.queue(qmgr, name)
    failure = rejection(network, qmgr, name, length)
    if queue.get(c.STREAMQ) and queue[c.STRMQOS] == StreamQuality.MUSTDUP:
        failure = failure or rejection(network, qmgr, queue[c.STREAMQ], length)
    if failure:
        return failure
    if queue.get(c.USAGE) == Usage.XMITQ:
        text = f"{name} on {qmgr} has USAGE(XMITQ), so each message must carry its own MQXQH"
        return unknown(qmgr, "USAGE", name, text, "put to a remote queue, or set USAGE(NORMAL)")
    handles = network.row(QUEUE_STATUS, qmgr, c.QUEUE, name).get(c.IPPROCS)
    cause = "NO_READER"
    if queue.get(c.QGET):
        cause = "GET_DISABLED"
        why, fix = "GET(DISABLED)", f"{commands.alter('QLOCAL', name, GET=True)} on {qmgr}"
    elif handles == 0 and unread_share(readers_at(network.snapshot, [(qmgr, name, 1.0)])):
        why, fix = "IPPROCS(0)", "start the application that reads it"
        if not queue.get(c.TRIGGERED) and (hidden := shadowed(network, queue)):
            cause, hosts = "STRAY_QUEUE", listed(x[c.QMGR] for x in hidden)
            why += f", and captures messages for the cluster queue on {hosts}"
            delete = commands.with_warning(commands.command("DELETE", "QLOCAL", name))
            fix = f"unless an application is meant to read it, move its messages and run {delete}"
    else:
        return Ending(Disposition.DELIVERED, qmgr, name)
    text = f"{name} on {qmgr} has {why}"
    return Ending(Disposition.NO_READER, qmgr, name, 0, cause, name, qmgr, diagnosis=(text, fix))


def shadowed(network: Network, queue: Row) -> list[Row]:
    """Return the cluster queues that a queue hides, because it has their name but is not shared."""
    if not queue:
        return []
    clusters = network.snapshot.clusters
    rows = network.snapshot.lookup(QUEUES, c.QUEUE, [queue[c.QUEUE]])
    own = clusters(queue[c.QMGR])
    shared = [x for x in rows if x[c.CLUSTER] in own and x[c.CLUSTER] in clusters(x[c.QMGR])]
    return [] if any(x[c.QMGR] == queue[c.QMGR] for x in shared) else shared


def xmitq_rejection(network: Network, qmgr: str, xmitq: str, length: int) -> Ending | None:
    """Return the failure of a put to a transmission queue that planning accepted."""
    if network.queue(qmgr, xmitq).get(c.USAGE) != Usage.NORMAL:
        return rejection(network, qmgr, xmitq, length and length + XQH_LENGTH)
    text = f"transmission queue {xmitq} on {qmgr} has USAGE(NORMAL)"
    fix = f"{commands.alter('QLOCAL', xmitq, USAGE='XMITQ')} on {qmgr}"
    step = FailedStep.CLUSTER_XMITQ.value
    return refused(qmgr, Reason.XMIT_Q_USAGE_ERROR, step, xmitq, (text, fix))


@per_network
def dead_lettering(network: Network, qmgr: str, channel: str, length: int) -> Fallback:
    """Return what a channel on this queue manager does with a message that it cannot pass on."""
    name = network.snapshot.qmgr(qmgr).get(c.DEADQ)
    caveats = network.snapshot.caveats.get(qmgr, ())
    if any((x.attribute, x.kind, x.name) == ("USEDLQ", "CHANNEL", channel) for x in caveats):
        why = f"channel {channel} on {qmgr} has USEDLQ(NO)"
    elif name is None:
        why = f"the snapshot shows no DEADQ for {qmgr}"
    elif not name:
        why = f"{qmgr} has no dead-letter queue (DEADQ)"
    elif not (why := _unusable(network, qmgr, name, length)):
        return Fallback(Disposition.DEAD_LETTERED, name, retry=_long_retry(network, qmgr, channel))
    return Fallback(Disposition.BLOCKING, "", channel, why)


def _long_retry(network: Network, qmgr: str, channel: str) -> tuple[str, str] | None:
    """Return a receiving channel and its retry settings, if it holds a message for a long time."""
    count, pause = (
        network.attribute(qmgr, "channel", channel, *x) or ""
        for x in (("MRRTY", "10"), ("MRTMR", "1000"))
    )
    if not (count.isdecimal() and pause.isdecimal()) or int(count) * int(pause) < _LONG_RETRY_MS:
        return None
    return channel, f"{_RETRIES} with MRRTY({count}) MRTMR({pause}) before it dead-letters it"


def as_nonpersistent(network: Network, ending: Ending) -> Ending:
    """Return the ending of a nonpersistent message. A fast channel discards it and carries on."""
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


def _unusable(network: Network, qmgr: str, name: str, length: int) -> str:
    """Return why a dead-letter queue cannot take a message, or an empty string."""
    queue = network.queue(qmgr, name)
    if not queue:
        is_known = network.snapshot.qmgr(qmgr)[c.QUEUES_COMPLETE] and not name.startswith("SYSTEM.")
        return f"DEADQ({name}) is not defined on {qmgr}" if is_known else ""
    if not queue[c.PUT_ENABLED]:
        return f"DEADQ({name}) on {qmgr} has PUT(DISABLED)"
    if queue[c.QTYPE] != QueueType.QLOCAL:
        return f"DEADQ({name}) on {qmgr} is not a local queue"
    failure = rejection(network, qmgr, name, length and length + DLH_LENGTH)
    return f"the dead-letter queue cannot take it: {failure.detail}" if failure else ""
