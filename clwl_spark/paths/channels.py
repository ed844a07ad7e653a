"""Whether a channel carries a message from its transmission queue to the next queue manager.

Source: SEMANTICS 11.
"""

from collections.abc import Iterator, Sequence
from dataclasses import replace
from typing import Final, NamedTuple

from clwl_spark.mq import commands
from clwl_spark.mq.vocabulary import (
    DEFAULT_STATUS,
    QSG_TRANSMIT_QUEUE,
    STATUS_TIERS,
    TIER_OF_WAITING,
    ChannelType,
    Disposition,
    Reason,
)
from clwl_spark.paths.caches import STALE_CACHE, records_used_by
from clwl_spark.paths.connections import (
    NEGOTIATED,
    Connection,
    can_put,
    can_start,
    connection_statuses,
    trigger_fault,
)
from clwl_spark.paths.model import (
    ADDRESS_CAUSES,
    ChannelAnswer,
    ChannelCheck,
    DetailAndFix,
    Ending,
    Obstacle,
    Put,
    refused_ending,
    unknown_ending,
)
from clwl_spark.paths.network import Network, cached_per_network, capture_advice
from clwl_spark.paths.put_plans import alter_queue
from clwl_spark.paths.queues import XQH_LENGTH, channel_fallback, exceeded_limit, xmitq_rejection
from clwl_spark.rows import Row
from clwl_spark.snapshots.default_view import is_from_repository
from clwl_spark.tables import (
    CHANNEL_STATUS,
    CLUSTER_CHANNELS,
    MESSAGE_CHANNEL_STATUS,
    MESSAGE_CHANNELS,
    Table,
)
from clwl_spark.tables import columns as c
from clwl_spark.text.lists import join_names

_LONG_BACKLOG: Final = 1_000


class Link(NamedTuple):
    """A transmission queue, its channel, and the queue manager at the other end; '' = unknown."""

    qmgr: str
    xmitq: str
    channel: str
    dest: str

    def waiting(self, cause: str, name: str, owner: str, diagnosis: DetailAndFix) -> Ending:
        """Build the "waiting" delivery result for messages that stay on a channel's XMITQ."""
        where = (Disposition.WAITING, self.qmgr, self.xmitq)
        return Ending(*where, 0, cause, name, owner, self.channel, diagnosis=diagnosis)

    def doubt(self, cause: str, name: str, owner: str, diagnosis: DetailAndFix) -> Ending:
        """Build the "unknown" delivery result for messages that a channel may not deliver."""
        waiting = self.waiting(cause, name, owner, diagnosis)
        return replace(waiting, disposition=Disposition.UNKNOWN, queue="")

    def endings(self, check: ChannelCheck) -> list[Ending]:
        """Turn each fault of a channel into a delivery result: waiting if certain, or unknown."""
        return [
            (self.waiting if x.answer == ChannelAnswer.NO else self.doubt)(
                x.cause, x.object, x.owner, (x.text, x.fix)
            )
            for x in check.obstacles
        ]


class Crossing(NamedTuple):
    """What happens to a message on the channel between two queue managers.

    Attributes:
        failure: why it never crosses.
        wait: why it does not cross now.
        doubts: why the snapshot cannot show that it crosses.
        is_assumed: the channel is assumed to run, because its status was not ingested.
        check: whether the definitions let the channel start and put the message.
    """

    link: Link
    failure: Ending | None = None
    wait: Ending | None = None
    doubts: Sequence[Ending] = ()
    is_assumed: bool = False
    check: ChannelCheck = ChannelCheck()

    def with_put_authority(self, network: Network, put: Put) -> "Crossing":
        """Return a channel's predicted result, adding a warning if its MCA may lack authority."""
        link, (obstacles, is_assumed) = self.link, self.check
        check = can_put(network, Connection(link.qmgr, link.channel, link.dest), put)
        if check == ChannelCheck():
            return self
        both = ChannelCheck([*obstacles, *check.obstacles], is_assumed or check.is_assumed)
        return self._replace(doubts=[*self.doubts, *link.endings(check)], check=both)


@cached_per_network
def cluster_crossing(
    network: Network, link: Link, status: str, length: int, *, is_queued: bool = False
) -> Crossing:
    """Return what happens to a message on a cluster channel with this status on the sender.

    A blank status is looked up, because a bound route need not be among a plan's candidates.
    With `is_queued`, the transmission queue has accepted the message already.
    """
    if not status:
        rows = network.rows(CHANNEL_STATUS, link.qmgr, c.CHANNEL, link.channel)
        sending = (x for x in rows if x[c.CHLTYPE] == ChannelType.CLUSSDR)
        statuses = (x[c.STATUS] for x in sending if x[c.REMOTE_QMGR] in ("", link.dest))
        status = min(statuses, key=_status_tier, default=DEFAULT_STATUS)
    receiving = [
        x
        for x in network.rows(CHANNEL_STATUS, link.dest, c.CHANNEL, link.channel)
        if x[c.CHLTYPE] == ChannelType.CLUSRCVR and x[c.REMOTE_QMGR] in ("", link.qmgr)
    ]
    ends = [network.row(CLUSTER_CHANNELS, link.dest, c.CHANNEL, link.channel)]
    check = can_start(network, Connection(link.qmgr, link.channel, link.dest, is_automatic=True))
    for x in records_used_by(network, link.qmgr) if status != "RUNNING" else ():
        is_called = x.affects_connecting and (x.host, x.name) == (link.dest, link.channel)
        if is_called and (status == "RETRYING" or not x.is_newer):
            # The sender connects as its cache says, so the defined address does not matter.
            others = [y for y in check.obstacles if y.cause not in ADDRESS_CAUSES]
            check = check._replace(obstacles=[*others, x.obstacle])
    problems = [*_stoppages(network, link, status, receiving, check, CHANNEL_STATUS)]
    is_stale = is_from_repository(ends[0].get(c.SOURCE)) and network.captured(link.dest, "CHANNEL")
    if is_stale and status != "RUNNING":
        text = f"a full repository shows channel {link.channel}, but {link.dest} does not define it"
        capture = capture_advice("CHANNEL", link.dest)
        problems.append(unknown_ending(link.dest, STALE_CACHE, link.channel, text, capture))
    return _crossing(network, link, ends, problems, length, is_queued=is_queued)._replace(
        check=check
    )


@cached_per_network
def sender_crossing(
    network: Network, qmgr: str, xmitq: str, dest: str, length: int, *, is_queued: bool = False
) -> Crossing:
    """Return what happens to a message on a transmission queue's SDR or SVR channel."""
    senders = network.senders(qmgr, xmitq) or [
        x
        for host in network.snapshot.hosts(qmgr, xmitq)
        if not network.has_all_channels(host)
        for x in network.rows(MESSAGE_CHANNEL_STATUS, host, c.XMITQ, xmitq)
    ]
    crossings = [
        _cross_sender(
            network, Link(x[c.QMGR], xmitq, x[c.CHANNEL], dest), x, length, is_queued=is_queued
        )
        for x in (_possible_holders(network, xmitq, senders) if senders[1:] else senders)
    ]
    if crossings:
        return min(crossings, key=lambda x: (bool(x.wait), bool(x.failure), bool(x.doubts)))
    link = Link(qmgr, xmitq, "", dest)
    stoppages = _stoppages(network, link, "", (), ChannelCheck(), MESSAGE_CHANNEL_STATUS)
    return _crossing(
        network,
        link,
        (),
        [*stoppages, *_unserved_endings(network, link)],
        length,
        is_queued=is_queued,
    )


def _possible_holders(network: Network, xmitq: str, senders: Sequence[Row]) -> Sequence[Row]:
    """Return the sender that runs or is triggered, as only one can open the queue; else all."""
    ends = [(x, Connection(x[c.QMGR], x[c.CHANNEL], "")) for x in senders]
    ends = [(x, y) for x, y in ends if y.qmgr not in network.down and y[:2] not in network.stopped]
    running = [x for x, y in ends if "RUNNING" in connection_statuses(network, y)]
    triggered = [x for x, y in ends if not trigger_fault(network, y.qmgr, xmitq, y.channel)]
    return running or triggered or senders


def _cross_sender(
    network: Network, link: Link, sender: Row, length: int, *, is_queued: bool
) -> Crossing:
    """Return what happens to a message on one sender or server channel."""
    sending, groups = network.channel_statuses(link.qmgr, link.channel), network.snapshot.groups
    ends = network.other_ends(link.qmgr, link.xmitq, link.dest) if link.dest in groups else ()
    names = ("", groups.get(link.qmgr), *network.snapshot.hosts(link.qmgr, link.xmitq))
    receiving = [
        x
        for end in ends or [link.dest]
        for x in network.channel_statuses(end, link.channel)
        if x[c.REMOTE_QMGR] in names
    ]
    status = min((x[c.STATUS] or "" for x in sending), key=_status_tier, default="INACTIVE")
    status = "STOPPED" if (link.qmgr, link.channel) in network.stopped else status
    receiver = network.row(MESSAGE_CHANNELS, link.dest, c.CHANNEL, link.channel)
    check = can_start(network, Connection(link.qmgr, link.channel, link.dest))
    problems = [*_stoppages(network, link, status, receiving, check, MESSAGE_CHANNEL_STATUS)]
    problems += _other_member_doubts(network, link, check)
    problems += _other_receiver_doubts(network, link, check) if ends else ()
    return _crossing(
        network, link, (sender, receiver), problems, length, is_queued=is_queued
    )._replace(check=check)


def _other_member_doubts(network: Network, link: Link, check: ChannelCheck) -> Iterator[Ending]:
    """Yield the faults that a shared channel has only if it starts on another member."""
    known = {x.cause for x in check.obstacles}
    for member in network.snapshot.hosts(link.qmgr, link.xmitq):
        if member in (link.qmgr, *network.down) or not network.channel(member, link.channel):
            continue
        for x in can_start(network, Connection(member, link.channel, link.dest)).obstacles:
            if x.cause not in known:
                text = f"the shared channel can also start on {member}, but {x.text}"
                yield link.doubt("GROUP_MEMBER", link.channel, member, (text, x.fix))


def _other_receiver_doubts(network: Network, link: Link, check: ChannelCheck) -> Iterator[Ending]:
    """Yield the faults that a channel to a group has only if another member accepts it."""
    causes = {"NO_RECEIVER", *NEGOTIATED} - {x.cause for x in check.obstacles}
    ends = [
        {*x.other_ends(link.qmgr, link.xmitq, link.dest)}
        for x in (network, network.before or network)
    ]
    # A member that has lost its receiver still answers at the group's address.
    members = ends[0] | ends[1] if ends[0] < ends[1] else ends[0]
    for member in sorted(members - {link.dest, *network.down}):
        for x in can_start(network, Connection(link.qmgr, link.channel, member)).obstacles:
            if x.cause in causes:
                text = f"the channel can also connect to {member}, but {x.text}"
                yield link.doubt("GROUP_MEMBER", link.channel, member, (text, x.fix))


def _status_tier(status: str) -> int:
    """Return how workload balancing ranks a channel status: 1 is best, and is used if unknown."""
    return STATUS_TIERS.get(status, 1)


def is_stalled(status: Row) -> bool:
    """Return whether a channel is not down, but does not seem to move its messages."""
    backlog = status[c.BACKLOG] or 0
    least = _LONG_BACKLOG if status[c.STATUS] == "RUNNING" else 1
    return backlog >= least and _status_tier(status[c.STATUS]) < TIER_OF_WAITING


def _stoppages(
    network: Network,
    link: Link,
    status: str,
    receiving: Sequence[Row],
    check: ChannelCheck,
    table: Table,
) -> Iterator[Ending]:
    """Yield each reason why a channel does not, or may not, send messages, the most basic first."""
    qmgr, xmitq, channel, dest = link
    start = channel and commands.start_channel(
        channel, is_shared=len(network.snapshot.hosts(qmgr, xmitq)) > 1
    )
    # The channel of a shared transmission queue can run on another member than the put.
    for end in (x for x in (dest, qmgr) if x in network.down):
        yield link.waiting("QMGR_DOWN", end, end, (f"{end} is down", f"start {end}"))
    # MQ itself sets GET(DISABLED) when a sender stops, but not on a cluster's transmission queue.
    is_side_effect = table is MESSAGE_CHANNEL_STATUS and _status_tier(status) >= TIER_OF_WAITING
    if network.queue(qmgr, xmitq).get(c.QGET) and not is_side_effect:
        fix = f"{alter_queue(network.queue(qmgr, xmitq), GET=True)} on {qmgr}"
        if channel and table is MESSAGE_CHANNEL_STATUS and status != "RUNNING":
            fix += f". If the channel was stopped, run {start} on {qmgr}"
        yield link.waiting("XMITQ_GET", xmitq, qmgr, (f"{xmitq} on {qmgr} has GET(DISABLED)", fix))
    at_receiver = {x[c.STATUS] for x in receiving}
    dest = receiving[0][c.QMGR] if receiving else dest  # Any member of a group can show it.
    if at_receiver == {"STOPPED"}:
        text = f"the receiving end of channel {channel} on {dest} is STOPPED"
        fix = f"{commands.start_channel(channel)} on {dest}"
        yield link.waiting("CHANNEL_DOWN", channel, dest, (text, fix))
    elif "PAUSED" in at_receiver:
        text = f"the receiving end of channel {channel} on {dest} is PAUSED, to retry a put"
        fix = f"look for a full or put-disabled queue in the error log of {dest}"
        yield link.doubt("CHANNEL_DOWN", channel, dest, (text, fix))
    text = f"channel {channel} on {qmgr} is {status}"
    if status == "STOPPED":
        yield link.waiting("CHANNEL_DOWN", channel, qmgr, (text, f"{start} on {qmgr}"))
    endings = link.endings(check)
    if _status_tier(status) >= TIER_OF_WAITING:
        fix = f"look for the channel's errors in the error log of {qmgr}"
        endings.append(link.waiting("CHANNEL_DOWN", channel, qmgr, (text, fix)))
    for x in endings:
        is_symptom = x.is_harm and x.cause == "CHANNEL_DOWN"
        yield replace(x, root=_why_down(network, link, status, check)) if is_symptom else x
    yield from _backlog_doubts(network, link, status, table)


def _why_down(network: Network, link: Link, status: str, check: ChannelCheck) -> Obstacle | None:
    """Return the fault that best explains why a channel does not run, if the snapshot has one."""
    qmgr, xmitq, channel, dest = link
    kind, is_retrying = network.channel(qmgr, channel).get(c.CHLTYPE), status == "RETRYING"
    obstacles = [*check.obstacles]
    if kind == ChannelType.CLUSSDR:
        obstacles += can_start(network, Connection(qmgr, channel, dest)).obstacles
    faults = [x for x in obstacles if x.cause != "CHANNEL_DOWN" and not x.is_gap]
    if proven := [x for x in faults if x.is_established(is_retrying=is_retrying)]:
        return proven[0]
    if likely := min(faults, key=lambda x: x.cause == "ADDRESS", default=None):
        return replace(likely, text=f"the channel is down, probably because {likely.text}")
    trigger = trigger_fault(network, qmgr, xmitq, channel)
    if trigger and trigger.is_misnamed and (idle := [x for x in obstacles if not x.is_gap]):
        return replace(idle[0], cause="TRIGGER", object=xmitq)
    return _unreachable_receiver(network, dest, channel) if is_retrying else None


@cached_per_network
def _unreachable_receiver(network: Network, dest: str, channel: str) -> Obstacle | None:
    """Blame a CLUSRCVR if several senders are retrying it."""
    receiver = network.row(CLUSTER_CHANNELS, dest, c.CHANNEL, channel)
    rows = network.snapshot.lookup(CHANNEL_STATUS, c.CHANNEL, [channel])
    retrying = [x for x in rows if (x[c.CHLTYPE], x[c.STATUS]) == ("CLUSSDR", "RETRYING")]
    if not receiver or len(retrying) <= 1:
        return None
    text = f"channel {channel} is RETRYING on {join_names(x[c.QMGR] for x in retrying)}"
    conname = commands.parameter("CONNAME", receiver[c.CONNAME] or "")
    fix = f"check {conname} of {channel} on {dest}, and that {dest} and its listener run"
    return Obstacle(ChannelAnswer.UNKNOWN, "CHANNEL_DOWN", dest, channel, text, fix)


def _backlog_doubts(network: Network, link: Link, status: str, table: Table) -> Iterator[Ending]:
    """Yield a warning if a channel's XQMSGSA suggests a stall, unless its status was changed."""
    qmgr, _, channel, dest = link
    for row in network.snapshot.unedited.grouped(table, qmgr, c.CHANNEL).get(channel, ()):
        if row[c.STATUS] == status and row[c.REMOTE_QMGR] in ("", dest) and is_stalled(row):
            display = commands.display("CHSTATUS", channel, "MSGS", "SUBSTATE")
            text = f"channel {channel} on {qmgr} is {status}, but has XQMSGSA({row[c.BACKLOG]})"
            fix = f"check whether MSGS grows in {display} on {qmgr}"
            yield link.doubt("BACKLOG", channel, qmgr, (text, fix))


def _unserved_endings(network: Network, link: Link) -> Iterator[Ending]:
    """Yield "waiting" or "unknown" for messages on an XMITQ that no known channel serves."""
    qmgr, xmitq = link.qmgr, link.xmitq
    if xmitq == QSG_TRANSMIT_QUEUE or (qmgr, xmitq) in network.stated:
        return
    if all(map(network.has_all_channels, network.snapshot.hosts(qmgr, xmitq))):
        text = f"no channel on {qmgr} serves transmission queue {xmitq}"
        fix = f"define a sender channel with {commands.parameter('XMITQ', xmitq)} on {qmgr}"
        yield link.waiting("NO_CHANNEL", xmitq, qmgr, (text, fix))
    else:
        text = f"the snapshot shows no channel for transmission queue {xmitq} on {qmgr}"
        yield unknown_ending(qmgr, "NO_CHANNEL", xmitq, text, capture_advice("CHANNEL", qmgr))


def _crossing(
    network: Network,
    link: Link,
    ends: Sequence[Row],
    problems: Sequence[Ending],
    length: int,
    *,
    is_queued: bool,
) -> Crossing:
    """Return what happens to a message on a channel, given its faults, MAXMSGL and MSGEXIT."""
    qmgr, channel = link.qmgr, link.channel
    if failure := None if is_queued else xmitq_rejection(network, qmgr, link.xmitq, length):
        return Crossing(link, failure)
    doubts = [x for x in problems if x.is_unknown]
    if network.captured(qmgr, "CHSTATUS") is False:
        text = f"DISPLAY CHSTATUS failed on {qmgr}"
        doubts.append(unknown_ending(qmgr, "DISPLAY", qmgr, text, capture_advice("CHSTATUS", qmgr)))
    for end in ends:
        if end.get(c.MSGEXIT):
            text = f"channel {channel} has MSGEXIT({end[c.MSGEXIT]}), which can redirect messages"
            doubts.append(
                unknown_ending(end[c.QMGR], "EXIT", channel, text, "check it with dspmqrte")
            )
        # MAXMSGL(0) stands for the queue manager's limit.
        is_inherited = end.get(c.MAXMSGL) == 0
        limited = network.snapshot.qmgr(end[c.QMGR]) if is_inherited else end
        if length and (limit := exceeded_limit(network, limited, c.MAXMSGL, length + XQH_LENGTH)):
            owner = end[c.QMGR] if is_inherited else f"channel {channel} on {end[c.QMGR]}"
            text = f"{owner} has {limit}"
            fix = f"raise the MAXMSGL of {owner} to at least {length + XQH_LENGTH}"
            too_big = refused_ending(
                qmgr, Reason.MSG_TOO_BIG_FOR_CHANNEL, "MAXMSGL", channel, (text, fix)
            )
            root = Obstacle(ChannelAnswer.NO, "MAXMSGL", end[c.QMGR], channel, text, fix)
            too_big = replace(too_big, root=root)
            failure = channel_fallback(network, qmgr, channel, length).applied_to(too_big)
    wait = next((x for x in problems if x.is_harm), None)
    return Crossing(link, failure, wait, doubts, not network.has_status(qmgr))
