"""Whether a queue takes a message, and what becomes of a message that cannot be put.

Source: SEMANTICS 11.
"""

from dataclasses import replace
from typing import Final, NamedTuple

from clwl_spark.mq import commands
from clwl_spark.mq.vocabulary import FailedStep, QueueType, Reason, StreamQuality, Usage
from clwl_spark.paths.model import Ending, refused, unknown
from clwl_spark.paths.network import Network, per_network
from clwl_spark.paths.readers import readers_at, unread_share
from clwl_spark.tables import QUEUE_STATUS
from clwl_spark.tables import columns as c
from clwl_spark.tables.journeys import Disposition

XQH_LENGTH: Final = 428
"""Bytes that the transmission header adds to a message."""
DLH_LENGTH: Final = 172


class Fallback(NamedTuple):
    """What MQ does with a message when its own put fails; the fields are those of `Ending`."""

    disposition: Disposition
    queue: str = ""
    channel: str = ""
    consequence: str = ""

    def applied_to(self, refusal: Ending) -> Ending:
        """Return the ending of a message whose put was refused."""
        return replace(refusal, **self._asdict())


@per_network
def rejection(network: Network, qmgr: str, name: str, length: int) -> Ending | None:
    """Return the failure of a put to a local queue that is full, or too small for the message."""
    queue = network.queue(qmgr, name)
    limits = (
        (network.snapshot.qmgr(qmgr), Reason.MSG_TOO_BIG_FOR_Q_MGR, "QMGR", None),
        (queue, Reason.MSG_TOO_BIG_FOR_Q, "QLOCAL", name),
    )
    for row, reason, kind, subject in limits:
        if (limit := row.get(c.MAXMSGL)) is not None and length > limit:
            owner = f"{subject} on {qmgr}" if subject else qmgr
            text = f"{owner} has MAXMSGL({limit}), and the message needs {length:,} bytes"
            fix = f"{commands.alter(kind, subject, MAXMSGL=length)} on {qmgr}"
            return refused(qmgr, reason, "MAXMSGL", subject or qmgr, (text, fix))
    depth = network.row(QUEUE_STATUS, qmgr, c.QUEUE, name).get(c.CURDEPTH) or 0
    if (limit := queue.get(c.MAXDEPTH)) is None or depth < limit:
        return None
    text = f"{name} on {qmgr} is full, with CURDEPTH({depth}) and MAXDEPTH({limit})"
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
    if queue.get(c.QGET):
        why, fix = "GET(DISABLED)", f"{commands.alter('QLOCAL', name, GET=True)} on {qmgr}"
    elif handles == 0 and unread_share(readers_at(network.snapshot, [(qmgr, name, 1.0)])):
        why, fix = "IPPROCS(0)", "start the application that reads it"
    else:
        return Ending(Disposition.DELIVERED, qmgr, name)
    text = f"{name} on {qmgr} has {why}"
    return Ending(
        Disposition.NO_READER, qmgr, name, 0, "NO_READER", name, qmgr, diagnosis=(text, fix)
    )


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
        return Fallback(Disposition.DEAD_LETTERED, name)
    return Fallback(Disposition.BLOCKING, "", channel, why)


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
