"""Whether a channel carries a message from its transmission queue to the next queue manager.

Source: SEMANTICS 11.
"""

from collections.abc import Iterator, Sequence
from dataclasses import replace
from typing import Final, NamedTuple

from clwl_spark.mq import commands
from clwl_spark.mq.text.lists import join_names
from clwl_spark.mq.vocabulary import (
    DEFAULT_STATUS,
    QSG_TRANSMIT_QUEUE,
    TIER_OF_WAITING,
    ChannelType,
    Disposition,
    Reason,
    status_tier,
)
from clwl_spark.routing.paths.caches import STALE_CACHE, records_used_by
from clwl_spark.routing.paths.connections.pairs import Connection, connection_statuses
from clwl_spark.routing.paths.connections.start import NEGOTIATED, can_put, can_start
from clwl_spark.routing.paths.connections.triggers import trigger_fault
from clwl_spark.routing.paths.model import (
    ADDRESS_CAUSES,
    ChannelAnswer,
    ChannelCheck,
    DetailAndFix,
    Ending,
    Obstacle,
    Put,
    refused_ending,
    unknown_ending,
    without_causes,
)
from clwl_spark.routing.paths.network import Network, cached_per_network, capture_advice
from clwl_spark.routing.paths.put_plans import alter_queue
from clwl_spark.routing.paths.queues import (
    XQH_LENGTH,
    channel_fallback,
    exceeded_limit,
    xmitq_rejection,
)
from clwl_spark.rows import Row
from clwl_spark.snapshots.default_view import is_from_repository
from clwl_spark.tables import (
    CHANNEL_STATUS,
    CLUSTER_CHANNELS,
    MESSAGE_CHANNEL_STATUS,
    MESSAGE_CHANNELS,
)
from clwl_spark.tables import columns as c

_LONG_BACKLOG: Final = 1_000


class Link(NamedTuple):
    """A transmission queue, its channel, and the queue manager at the other end; '' = unknown."""

    qmgr: str
    xmitq: str
    channel: str
    dest: str

    def waiting(self, cause: str, name: str, owner: str, diagnosis: DetailAndFix) -> Ending:
        """Build the ending of messages that stay on the XMITQ because of `name` on `owner`."""
        return Ending(
            Disposition.WAITING,
            self.qmgr,
            self.xmitq,
            cause=cause,
            object=name,
            owner=owner,
            channel=self.channel,
            diagnosis=diagnosis,
        )

    def doubt(self, cause: str, name: str, owner: str, diagnosis: DetailAndFix) -> Ending:
        waiting = self.waiting(cause, name, owner, diagnosis)
        return replace(waiting, disposition=Disposition.UNKNOWN, queue="")

    def endings(self, check: ChannelCheck) -> list[Ending]:
        """Turn each obstacle of the channel into an ending: waiting if certain, or else unknown."""
        endings = []
        for obstacle in check.obstacles:
            build = self.waiting if obstacle.answer == ChannelAnswer.NO else self.doubt
            diagnosis = (obstacle.text, obstacle.fix)
            endings.append(build(obstacle.cause, obstacle.object, obstacle.owner, diagnosis))
        return endings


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
        link = self.link
        authority = can_put(network, Connection(link.qmgr, link.channel, link.dest), put)
        if authority == ChannelCheck():
            return self
        combined = ChannelCheck(
            obstacles=[*self.check.obstacles, *authority.obstacles],
            is_assumed=self.check.is_assumed or authority.is_assumed,
        )
        return self._replace(doubts=[*self.doubts, *link.endings(authority)], check=combined)


class _ChannelState(NamedTuple):
    """What a snapshot shows about whether a channel runs.

    Attributes:
        status: that of the sending end; blank if there is no channel.
        receiving: the status rows of the receiving end.
        check: whether the definitions let it start.
    """

    is_cluster_channel: bool
    status: str = ""
    receiving: Sequence[Row] = ()
    check: ChannelCheck = ChannelCheck()

    @property
    def is_down(self) -> bool:
        return status_tier(self.status) >= TIER_OF_WAITING


@cached_per_network
def cluster_crossing(
    network: Network, link: Link, status: str, length: int, *, is_queued: bool = False
) -> Crossing:
    """Return what happens to a message on a cluster channel with this status on the sender.

    A blank status is looked up, because a bound route need not be among a plan's candidates.
    With `is_queued`, the transmission queue has accepted the message already.
    """
    if not status:
        sending = _cluster_statuses(network, link.qmgr, link, ChannelType.CLUSSDR, link.dest)
        status = min((row[c.STATUS] for row in sending), key=status_tier, default=DEFAULT_STATUS)
    receiving = _cluster_statuses(network, link.dest, link, ChannelType.CLUSRCVR, link.qmgr)
    check = _check_cluster_channel(network, link, status)
    state = _ChannelState(is_cluster_channel=True, status=status, receiving=receiving, check=check)
    problems = list(_stoppages(network, link, state))

    receiver = network.row(CLUSTER_CHANNELS, link.dest, c.CHANNEL, link.channel)
    is_stale = is_from_repository(receiver.get(c.SOURCE)) and network.captured(link.dest, "CHANNEL")
    if is_stale and status != "RUNNING":
        text = f"a full repository shows channel {link.channel}, but {link.dest} does not define it"
        capture = capture_advice("CHANNEL", link.dest)
        problems.append(unknown_ending(link.dest, STALE_CACHE, link.channel, text, capture))
    crossing = _crossing(network, link, [receiver], problems, length, is_queued=is_queued)
    return crossing._replace(check=check)


def _cluster_statuses(
    network: Network, qmgr: str, link: Link, chltype: ChannelType, partner: str
) -> list[Row]:
    rows = network.rows(CHANNEL_STATUS, qmgr, c.CHANNEL, link.channel)
    return [
        row for row in rows if row[c.CHLTYPE] == chltype and row[c.REMOTE_QMGR] in ("", partner)
    ]


def _check_cluster_channel(network: Network, link: Link, status: str) -> ChannelCheck:
    check = can_start(network, Connection(link.qmgr, link.channel, link.dest, is_automatic=True))
    if status == "RUNNING":
        return check
    for record in records_used_by(network, link.qmgr):
        is_of_channel = record.host == link.dest and record.name == link.channel
        is_outdated = status == "RETRYING" or not record.is_newer
        if is_of_channel and record.affects_connecting and is_outdated:
            # The sender connects as its cache says, so the defined address does not matter.
            others = without_causes(check.obstacles, *ADDRESS_CAUSES)
            check = check._replace(obstacles=[*others, record.obstacle])
    return check


@cached_per_network
def sender_crossing(
    network: Network, qmgr: str, xmitq: str, dest: str, length: int, *, is_queued: bool = False
) -> Crossing:
    """Return what happens to a message on a transmission queue's SDR or SVR channel."""
    # Where definitions may be missing, a status can show the queue's channels.
    senders = network.senders(qmgr, xmitq) or [
        status
        for host in network.snapshot.hosts(qmgr, xmitq)
        if not network.has_all_channels(host)
        for status in network.rows(MESSAGE_CHANNEL_STATUS, host, c.XMITQ, xmitq)
    ]
    if not senders:
        link = Link(qmgr, xmitq, channel="", dest=dest)
        problems = list(_stoppages(network, link, _ChannelState(is_cluster_channel=False)))
        problems += _unserved_endings(network, link)
        return _crossing(network, link, (), problems, length, is_queued=is_queued)

    crossings = []
    for sender in _possible_holders(network, xmitq, senders):
        link = Link(sender[c.QMGR], xmitq, sender[c.CHANNEL], dest)
        crossings.append(_cross_sender(network, link, sender, length, is_queued=is_queued))
    # Any one of these channels can take the message, so the healthiest counts.
    return min(
        crossings,
        key=lambda crossing: (bool(crossing.wait), bool(crossing.failure), bool(crossing.doubts)),
    )


def _possible_holders(network: Network, xmitq: str, senders: Sequence[Row]) -> Sequence[Row]:
    """Return the sender that runs or is triggered, as only one can open the queue; else all."""
    if len(senders) == 1:
        return senders
    running = []
    triggered = []
    for sender in senders:
        qmgr = sender[c.QMGR]
        channel = sender[c.CHANNEL]
        if qmgr in network.down or (qmgr, channel) in network.stopped:
            continue
        if "RUNNING" in connection_statuses(network, Connection(qmgr, channel, dest="")):
            running.append(sender)
        if not trigger_fault(network, qmgr, xmitq, channel):
            triggered.append(sender)
    return running or triggered or senders


def _cross_sender(
    network: Network, link: Link, sender: Row, length: int, *, is_queued: bool
) -> Crossing:
    receiving_members: Sequence[str] = ()
    if link.dest in network.snapshot.groups:
        receiving_members = network.other_ends(link.qmgr, link.xmitq, link.dest)
    check = can_start(network, Connection(link.qmgr, link.channel, link.dest))
    rows = network.channel_statuses(link.qmgr, link.channel)
    status = min((row[c.STATUS] or "" for row in rows), key=status_tier, default="INACTIVE")
    snapshot = network.snapshot
    sender_names = ("", snapshot.groups.get(link.qmgr), *snapshot.hosts(link.qmgr, link.xmitq))
    state = _ChannelState(
        is_cluster_channel=False,
        status="STOPPED" if (link.qmgr, link.channel) in network.stopped else status,
        receiving=[
            row
            for member in receiving_members or [link.dest]
            for row in network.channel_statuses(member, link.channel)
            if row[c.REMOTE_QMGR] in sender_names
        ],
        check=check,
    )
    problems = list(_stoppages(network, link, state))
    problems += _other_member_doubts(network, link, check)
    if receiving_members:
        problems += _other_receiver_doubts(network, link, check)

    receiver = network.row(MESSAGE_CHANNELS, link.dest, c.CHANNEL, link.channel)
    crossing = _crossing(network, link, [sender, receiver], problems, length, is_queued=is_queued)
    return crossing._replace(check=check)


def _other_member_doubts(network: Network, link: Link, check: ChannelCheck) -> Iterator[Ending]:
    known_causes = {obstacle.cause for obstacle in check.obstacles}
    for member in network.snapshot.hosts(link.qmgr, link.xmitq):
        if (
            member == link.qmgr
            or member in network.down
            or not network.channel(member, link.channel)
        ):
            continue
        for obstacle in can_start(network, Connection(member, link.channel, link.dest)).obstacles:
            if obstacle.cause not in known_causes:
                text = f"the shared channel can also start on {member}, but {obstacle.text}"
                yield link.doubt("GROUP_MEMBER", link.channel, member, (text, obstacle.fix))


def _other_receiver_doubts(network: Network, link: Link, check: ChannelCheck) -> Iterator[Ending]:
    causes = {"NO_RECEIVER", *NEGOTIATED} - {obstacle.cause for obstacle in check.obstacles}
    members = set(network.other_ends(link.qmgr, link.xmitq, link.dest))
    if network.before:
        # A member that has lost its receiver still answers at the group's address.
        earlier_members = set(network.before.other_ends(link.qmgr, link.xmitq, link.dest))
        if earlier_members.issuperset(members):
            members = earlier_members
    for member in sorted(members - {link.dest} - network.down):
        for obstacle in can_start(network, Connection(link.qmgr, link.channel, member)).obstacles:
            if obstacle.cause in causes:
                text = f"the channel can also connect to {member}, but {obstacle.text}"
                yield link.doubt("GROUP_MEMBER", link.channel, member, (text, obstacle.fix))


def is_stalled(status: Row) -> bool:
    """Return whether a channel is not down, but does not seem to move its messages."""
    backlog = status[c.BACKLOG] or 0
    suspicious_backlog = _LONG_BACKLOG if status[c.STATUS] == "RUNNING" else 1
    return backlog >= suspicious_backlog and status_tier(status[c.STATUS]) < TIER_OF_WAITING


def _stoppages(network: Network, link: Link, state: _ChannelState) -> Iterator[Ending]:
    # The channel of a shared transmission queue can run on another member than the put.
    for qmgr in (link.dest, link.qmgr):
        if qmgr in network.down:
            yield link.waiting("QMGR_DOWN", qmgr, qmgr, (f"{qmgr} is down", f"start {qmgr}"))
    yield from _get_disabled_stoppages(network, link, state)
    yield from _receiver_stoppages(link, state.receiving)
    yield from _sender_stoppages(network, link, state)
    yield from _backlog_doubts(network, link, state)


def _start_command(network: Network, link: Link) -> str:
    is_shared = len(network.snapshot.hosts(link.qmgr, link.xmitq)) > 1
    return f"{commands.start_channel(link.channel, is_shared=is_shared)} on {link.qmgr}"


def _get_disabled_stoppages(network: Network, link: Link, state: _ChannelState) -> Iterator[Ending]:
    xmitq = network.queue(link.qmgr, link.xmitq)
    # MQ itself sets GET(DISABLED) when a sender stops, but not on a cluster's transmission queue.
    is_side_effect = not state.is_cluster_channel and state.is_down
    if not xmitq.get(c.QGET) or is_side_effect:
        return
    text = f"{link.xmitq} on {link.qmgr} has GET(DISABLED)"
    fix = f"{alter_queue(xmitq, GET=True)} on {link.qmgr}"
    if link.channel and not state.is_cluster_channel and state.status != "RUNNING":
        fix += f". If the channel was stopped, run {_start_command(network, link)}"
    yield link.waiting("XMITQ_GET", link.xmitq, link.qmgr, (text, fix))


def _receiver_stoppages(link: Link, receiving: Sequence[Row]) -> Iterator[Ending]:
    if not receiving:
        return
    channel = link.channel
    dest = receiving[0][c.QMGR]  # Any member of a group can show the status.
    statuses = {row[c.STATUS] for row in receiving}
    if statuses == {"STOPPED"}:
        text = f"the receiving end of channel {channel} on {dest} is STOPPED"
        fix = f"{commands.start_channel(channel)} on {dest}"
        yield link.waiting("CHANNEL_DOWN", channel, dest, (text, fix))
    elif "PAUSED" in statuses:
        text = f"the receiving end of channel {channel} on {dest} is PAUSED, to retry a put"
        fix = f"look for a full or put-disabled queue in the error log of {dest}"
        yield link.doubt("CHANNEL_DOWN", channel, dest, (text, fix))


def _sender_stoppages(network: Network, link: Link, state: _ChannelState) -> Iterator[Ending]:
    text = f"channel {link.channel} on {link.qmgr} is {state.status}"
    if state.status == "STOPPED":
        fix = _start_command(network, link)
        yield link.waiting("CHANNEL_DOWN", link.channel, link.qmgr, (text, fix))
    endings = link.endings(state.check)
    if state.is_down:
        fix = f"look for the channel's errors in the error log of {link.qmgr}"
        endings.append(link.waiting("CHANNEL_DOWN", link.channel, link.qmgr, (text, fix)))
    for ending in endings:
        is_symptom = ending.is_harm and ending.cause == "CHANNEL_DOWN"
        yield replace(ending, root=_why_down(network, link, state)) if is_symptom else ending


def _why_down(network: Network, link: Link, state: _ChannelState) -> Obstacle | None:
    """Return the fault that best explains why a channel does not run, if the snapshot has one."""
    is_retrying = state.status == "RETRYING"
    obstacles = list(state.check.obstacles)
    if network.channel(link.qmgr, link.channel).get(c.CHLTYPE) == ChannelType.CLUSSDR:
        # The sender may still be using its manual definition.
        obstacles += can_start(network, Connection(link.qmgr, link.channel, link.dest)).obstacles
    obstacles = [obstacle for obstacle in obstacles if not obstacle.is_gap]

    faults = without_causes(obstacles, "CHANNEL_DOWN")
    for fault in faults:
        if fault.is_established(is_retrying=is_retrying):
            return fault
    if faults:
        # An unconfirmed address is the weakest explanation.
        likely = min(faults, key=lambda fault: fault.cause == "ADDRESS")
        return replace(likely, text=f"the channel is down, probably because {likely.text}")

    trigger = trigger_fault(network, link.qmgr, link.xmitq, link.channel)
    if trigger and trigger.is_misnamed and obstacles:
        return replace(obstacles[0], cause="TRIGGER", object=link.xmitq)
    return _unreachable_receiver(network, link.dest, link.channel) if is_retrying else None


@cached_per_network
def _unreachable_receiver(network: Network, dest: str, channel: str) -> Obstacle | None:
    receiver = network.row(CLUSTER_CHANNELS, dest, c.CHANNEL, channel)
    retrying = [
        row[c.QMGR]
        for row in network.snapshot.lookup(CHANNEL_STATUS, c.CHANNEL, [channel])
        if row[c.CHLTYPE] == ChannelType.CLUSSDR and row[c.STATUS] == "RETRYING"
    ]
    if not receiver or len(retrying) <= 1:
        return None
    text = f"channel {channel} is RETRYING on {join_names(retrying)}"
    conname = commands.parameter("CONNAME", receiver[c.CONNAME] or "")
    fix = f"check {conname} of {channel} on {dest}, and that {dest} and its listener run"
    return Obstacle(ChannelAnswer.UNKNOWN, "CHANNEL_DOWN", dest, channel, text, fix)


def _backlog_doubts(network: Network, link: Link, state: _ChannelState) -> Iterator[Ending]:
    qmgr, _, channel, dest = link
    status = state.status
    table = CHANNEL_STATUS if state.is_cluster_channel else MESSAGE_CHANNEL_STATUS
    captured = network.snapshot.unedited.grouped(table, qmgr, c.CHANNEL).get(channel, ())
    for row in captured:
        if row[c.STATUS] == status and row[c.REMOTE_QMGR] in ("", dest) and is_stalled(row):
            display = commands.display("CHSTATUS", channel, "MSGS", "SUBSTATE")
            text = f"channel {channel} on {qmgr} is {status}, but has XQMSGSA({row[c.BACKLOG]})"
            fix = f"check whether MSGS grows in {display} on {qmgr}"
            yield link.doubt("BACKLOG", channel, qmgr, (text, fix))


def _unserved_endings(network: Network, link: Link) -> Iterator[Ending]:
    qmgr = link.qmgr
    xmitq = link.xmitq
    # Intra-group queuing needs no channel, and a link that the user supplied is trusted.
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
    """Apply MAXMSGL and MSGEXIT. `problems` are the reasons why the channel may not run."""
    qmgr = link.qmgr
    failure = None if is_queued else xmitq_rejection(network, qmgr, link.xmitq, length)
    if failure:
        return Crossing(link, failure)

    doubts = [problem for problem in problems if problem.is_unknown]
    if network.captured(qmgr, "CHSTATUS") is False:
        text = f"DISPLAY CHSTATUS failed on {qmgr}"
        doubts.append(unknown_ending(qmgr, "DISPLAY", qmgr, text, capture_advice("CHSTATUS", qmgr)))
    for end in ends:
        if end.get(c.MSGEXIT):
            text = (
                f"channel {link.channel} has MSGEXIT({end[c.MSGEXIT]}), which can redirect messages"
            )
            fix = "check it with dspmqrte"
            doubts.append(unknown_ending(end[c.QMGR], "EXIT", link.channel, text, fix))
        failure = _too_big_for_channel(network, link, end, length) or failure
    wait = next((problem for problem in problems if problem.is_harm), None)
    return Crossing(link, failure, wait, doubts, is_assumed=not network.has_status(qmgr))


def _too_big_for_channel(network: Network, link: Link, end: Row, length: int) -> Ending | None:
    if not length or not end:
        return None
    host = end[c.QMGR]
    # MAXMSGL(0) stands for the queue manager's limit.
    is_inherited = end.get(c.MAXMSGL) == 0
    definition = network.snapshot.qmgr(host) if is_inherited else end
    limit = exceeded_limit(network, definition, c.MAXMSGL, length + XQH_LENGTH)
    if not limit:
        return None

    subject = host if is_inherited else f"channel {link.channel} on {host}"
    text = f"{subject} has {limit}"
    fix = f"raise the MAXMSGL of {subject} to at least {length + XQH_LENGTH}"
    refusal = refused_ending(
        link.qmgr, Reason.MSG_TOO_BIG_FOR_CHANNEL, "MAXMSGL", link.channel, (text, fix)
    )
    root = Obstacle(ChannelAnswer.NO, "MAXMSGL", host, link.channel, text, fix)
    fallback = channel_fallback(network, link.qmgr, link.channel, length)
    return fallback.applied_to(replace(refusal, root=root))
