"""Whether a channel carries a message from its transmission queue to the next queue manager.

Source: SEMANTICS 11.
"""

from collections.abc import Iterator, Sequence
from typing import Final, NamedTuple

from clwl_spark.mq import commands
from clwl_spark.mq.vocabulary import (
    QSG_TRANSMIT_QUEUE,
    SHARED,
    STATUS_TIERS,
    TIER_OF_WAITING,
    ChannelType,
    Reason,
)
from clwl_spark.paths.model import Diagnosis, Ending, Row, refused, unknown
from clwl_spark.paths.network import Network, per_network
from clwl_spark.paths.queues import XQH_LENGTH, dead_lettering, xmitq_rejection
from clwl_spark.snapshots.for_everybody import is_shown
from clwl_spark.tables import (
    CHANNEL_STATUS,
    CLUSTER_CHANNELS,
    MESSAGE_CHANNEL_STATUS,
    MESSAGE_CHANNELS,
    QUEUE_MANAGERS,
)
from clwl_spark.tables import columns as c
from clwl_spark.tables.journeys import Disposition

_RECEIVERS: Final = ("RCVR", "RQSTR")


class Link(NamedTuple):
    """A transmission queue, its channel, and the queue manager at the other end; '' = unknown."""

    qmgr: str
    xmitq: str
    channel: str
    dest: str

    def waiting(self, cause: str, name: str, owner: str, diagnosis: Diagnosis) -> Ending:
        """Return the ending of messages that stay on the transmission queue."""
        where = (Disposition.WAITING, self.qmgr, self.xmitq)
        return Ending(*where, 0, cause, name, owner, self.channel, diagnosis=diagnosis)


class Crossing(NamedTuple):
    """What happens to a message between two queue managers.

    Attributes:
        link: what it travels over.
        failure: why it never crosses.
        wait: why it does not cross now.
        doubts: why the snapshot cannot show that it crosses.
        is_assumed: the channel is assumed to run, because its status was not ingested.
    """

    link: Link
    failure: Ending | None = None
    wait: Ending | None = None
    doubts: Sequence[Ending] = ()
    is_assumed: bool = False


@per_network
def cluster_crossing(network: Network, link: Link, status: str, length: int) -> Crossing:
    """Return the crossing of a cluster channel that has this status on the sender."""
    receiving = [
        x
        for x in network.rows(CHANNEL_STATUS, link.dest, c.CHANNEL, link.channel)
        if x[c.CHLTYPE] == ChannelType.CLUSRCVR and x[c.REMOTE_QMGR] in ("", link.qmgr)
    ]
    ends = [network.row(CLUSTER_CHANNELS, link.dest, c.CHANNEL, link.channel)]
    problems = [*_stoppages(network, link, status, receiving)]
    is_stale = is_shown(ends[0].get(c.SOURCE)) and network.captured(link.dest, "CHANNEL")
    if is_stale and status != "RUNNING":
        text = f"a full repository shows channel {link.channel}, but {link.dest} does not define it"
        capture = _capture("CHANNEL", link.dest)
        problems.append(unknown(link.dest, "STALE_CACHE", link.channel, text, capture))
    return _crossing(network, link, ends, problems, length)


@per_network
def sender_crossing(network: Network, qmgr: str, xmitq: str, dest: str, length: int) -> Crossing:
    """Return the crossing of the best sender or server channel of a transmission queue."""
    hosts = [qmgr]
    if network.queue(qmgr, xmitq).get(c.QSGDISP) == SHARED:
        group = network.snapshot.qmgr(qmgr).get(c.QSGNAME)
        members = network.snapshot.lookup(QUEUE_MANAGERS, c.QSGNAME, [group] if group else [])
        hosts += [x[c.QMGR] for x in members]
    senders = [x for host in hosts for x in network.rows(MESSAGE_CHANNELS, host, c.XMITQ, xmitq)]
    if not senders and not network.has_all_channels(qmgr):
        senders = network.rows(MESSAGE_CHANNEL_STATUS, qmgr, c.XMITQ, xmitq)
    crossings = [
        _by_sender(network, Link(x[c.QMGR], xmitq, x[c.CHANNEL], dest), x, length) for x in senders
    ]
    if crossings:
        return min(crossings, key=lambda x: (bool(x.wait), bool(x.failure), bool(x.doubts)))
    link = Link(qmgr, xmitq, "", dest)
    problems = [*_stoppages(network, link, "", ()), *_unserved(network, link)]
    return _crossing(network, link, (), problems, length)


def _by_sender(network: Network, link: Link, sender: Row, length: int) -> Crossing:
    own, receiving = (
        network.rows(MESSAGE_CHANNEL_STATUS, x, c.CHANNEL, link.channel)
        for x in (link.qmgr, link.dest)
    )
    receiving = [x for x in receiving if x[c.REMOTE_QMGR] in ("", link.qmgr)]
    status = min((x[c.STATUS] or "" for x in own), key=_tier, default="INACTIVE")
    status = "STOPPED" if (link.qmgr, link.channel) in network.stopped else status
    receiver = network.row(MESSAGE_CHANNELS, link.dest, c.CHANNEL, link.channel)
    problems = [*_stoppages(network, link, status, receiving)]
    if link.dest and receiver.get(c.CHLTYPE) not in _RECEIVERS:
        problems += _no_receiver(network, link)
    elif status not in ("RUNNING", "STOPPED") and (
        why := cipher_conflict(network, sender, receiver)
    ):
        problems.insert(0, link.waiting("SSLCIPH", link.channel, link.qmgr, why))
    # A server channel, and a sender with a requester, are started from the other end.
    needs_start = sender[c.CHLTYPE] == "SDR" and receiver.get(c.CHLTYPE) != "RQSTR"
    if needs_start and status == "INACTIVE":
        problems += _not_started(network, link)
    return _crossing(network, link, (sender, receiver), problems, length)


def cipher_conflict(network: Network, sender: Row, receiver: Row) -> Diagnosis | None:
    """Describe the CipherSpecs of a channel's two definitions if they certainly conflict."""
    ends = (sender, receiver)
    if not all(
        c.SSLCIPH in x and (x[c.SSLCIPH] is not None or network.is_scripted(x[c.QMGR]))
        for x in ends
    ):
        return None
    own, other = ((x[c.SSLCIPH] or "").upper() for x in ends)
    # An alias such as ANY_TLS12 negotiates, and z/OS also accepts a CipherSpec's number.
    is_open = any(x.startswith("ANY") or "_" not in x for x in (own, other))
    if own == other or (own and other and is_open):
        return None
    channel = sender[c.CHANNEL]
    here, there = (commands.parameter("SSLCIPH", x) for x in (own, other))
    # Never advise turning TLS off. The rows of cluster channels have no CHLTYPE.
    end, kind = (sender, "CLUSSDR") if other else (receiver, "CLUSRCVR")
    fix = commands.alter("CHANNEL", channel, CHLTYPE=end.get(c.CHLTYPE, kind), SSLCIPH=other or own)
    text = f"channel {channel} has {here} on {sender[c.QMGR]}, but {there} on {receiver[c.QMGR]}"
    return text, f"{fix} on {end[c.QMGR]}"


def _tier(status: str) -> int:
    return STATUS_TIERS.get(status, 1)


def _stoppages(
    network: Network, link: Link, status: str, receiving: Sequence[Row]
) -> Iterator[Ending]:
    """Yield what keeps a channel of any type from sending, the most basic cause first."""
    qmgr, xmitq, channel, dest = link
    # The channel of a shared transmission queue can run on another member than the put.
    for end in (x for x in (dest, qmgr) if x in network.down):
        yield link.waiting("QMGR_DOWN", end, end, (f"{end} is down", f"start {end}"))
    if network.queue(qmgr, xmitq).get(c.QGET):
        fix = f"{commands.alter('QLOCAL', xmitq, GET=True)} on {qmgr}"
        yield link.waiting("XMITQ_GET", xmitq, qmgr, (f"{xmitq} on {qmgr} has GET(DISABLED)", fix))
    if {x[c.STATUS] for x in receiving} == {"STOPPED"}:
        text = f"the receiving end of channel {channel} on {dest} is STOPPED"
        fix = f"{commands.start_channel(channel)} on {dest}"
        yield link.waiting("CHANNEL_DOWN", channel, dest, (text, fix))
    if _tier(status) >= TIER_OF_WAITING:
        fix = f"look for the channel's errors in the error log of {qmgr}"
        if status == "STOPPED":
            fix = f"{commands.start_channel(channel)} on {qmgr}"
        text = f"channel {channel} on {qmgr} is {status}"
        yield link.waiting("CHANNEL_DOWN", channel, qmgr, (text, fix))


def _unserved(network: Network, link: Link) -> Iterator[Ending]:
    qmgr, xmitq = link.qmgr, link.xmitq
    if xmitq == QSG_TRANSMIT_QUEUE or (qmgr, xmitq) in network.stated:
        return
    if network.has_all_channels(qmgr):
        text = f"no channel on {qmgr} serves transmission queue {xmitq}"
        fix = f"define a sender channel with {commands.parameter('XMITQ', xmitq)} on {qmgr}"
        yield link.waiting("NO_CHANNEL", xmitq, qmgr, (text, fix))
    else:
        text = f"the snapshot shows no channel for transmission queue {xmitq} on {qmgr}"
        yield unknown(qmgr, "NO_CHANNEL", xmitq, text, _capture("CHANNEL", qmgr))


def _no_receiver(network: Network, link: Link) -> Iterator[Ending]:
    qmgr, xmitq, channel, dest = link
    is_linked = (qmgr, xmitq) in network.links
    is_missing = network.has_all_channels(dest) and not network.snapshot.qmgr(dest).get(c.CHAD)
    if is_missing and (is_linked or xmitq == dest):
        text = f"channel {channel} cannot start, because {dest} has no receiver of that name"
        fix = f"{commands.define('CHANNEL', channel, CHLTYPE='RCVR')} on {dest}"
        yield link.waiting("NO_RECEIVER", channel, dest, (text, fix))
    elif not is_linked:
        text = f"the snapshot has no receiver for channel {channel} of {qmgr}"
        yield unknown(qmgr, "NO_RECEIVER", channel, text, _capture("CHANNEL", "its other end"))


def _not_started(network: Network, link: Link) -> Iterator[Ending]:
    qmgr, xmitq, channel, _ = link
    is_known = network.captured(qmgr, "CHSTATUS") and network.is_scripted(qmgr)
    if is_known and not network.queue(qmgr, xmitq).get(c.TRIGGERED):
        text = f"channel {channel} on {qmgr} is not running, and {xmitq} does not trigger it"
        fix = f"{commands.start_channel(channel)} on {qmgr}"
        yield link.waiting("CHANNEL_DOWN", channel, qmgr, (text, fix))


def _capture(subject: str, qmgr: str) -> str:
    return f"ingest the output of {commands.display(subject, '*', 'ALL')} from {qmgr}"


def _crossing(
    network: Network, link: Link, ends: Sequence[Row], problems: Sequence[Ending], length: int
) -> Crossing:
    """Combine a channel's problems with the limits and exits in its definitions, `ends`."""
    qmgr, channel = link.qmgr, link.channel
    if failure := xmitq_rejection(network, qmgr, link.xmitq, length):
        return Crossing(link, failure)
    doubts = [x for x in problems if x.is_unknown]
    if network.captured(qmgr, "CHSTATUS") is False:
        text = f"DISPLAY CHSTATUS failed on {qmgr}"
        doubts.append(unknown(qmgr, "DISPLAY", qmgr, text, _capture("CHSTATUS", qmgr)))
    for end in ends:
        if end.get(c.MSGEXIT):
            text = f"channel {channel} has MSGEXIT({end[c.MSGEXIT]}), which can redirect messages"
            doubts.append(unknown(end[c.QMGR], "EXIT", channel, text, "check it with dspmqrte"))
        # MAXMSGL(0) stands for the queue manager's limit.
        if length and 0 < (end.get(c.MAXMSGL) or 0) < length + XQH_LENGTH:
            text = f"channel {channel} on {end[c.QMGR]} has MAXMSGL({end[c.MAXMSGL]})"
            fix = f"raise the channel's MAXMSGL to at least {length + XQH_LENGTH}"
            too_big = refused(qmgr, Reason.MSG_TOO_BIG_FOR_CHANNEL, "MAXMSGL", channel, (text, fix))
            failure = dead_lettering(network, qmgr, channel, length).applied_to(too_big)
    wait = next((x for x in problems if x.is_harm), None)
    return Crossing(link, failure, wait, doubts, not network.has_status(qmgr))
