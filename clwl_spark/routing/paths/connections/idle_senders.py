"""Check that something starts a sender or server channel when messages wait for it."""

import math
from collections.abc import Iterator

from clwl_spark.mq import commands
from clwl_spark.mq.vocabulary import status_tier
from clwl_spark.routing.paths.connections.pairs import ChannelPair, parse_addresses
from clwl_spark.routing.paths.connections.triggers import TriggerFault, trigger_fault
from clwl_spark.routing.paths.model import ChannelAnswer, Obstacle
from clwl_spark.routing.paths.readers import input_handles
from clwl_spark.tables import MESSAGE_CHANNELS, QUEUE_STATUS
from clwl_spark.tables import columns as c


def check_channel_is_started(ends: ChannelPair) -> Iterator[Obstacle]:
    """Yield a fault if a SDR or SVR channel is idle with messages waiting, or has no trigger."""
    network = ends.network
    qmgr, channel, _, is_automatic = ends.connection
    xmitq = ends.sender_or_status.get(c.XMITQ)
    if is_automatic or not xmitq:
        return
    if any(status_tier(status) > 1 for status in ends.statuses):
        return  # It has been started or stopped, and its status is reported instead.

    fault = None if _waits_for_partner(ends) else trigger_fault(network, qmgr, xmitq, channel)
    depth = network.row(QUEUE_STATUS, qmgr, c.QUEUE, xmitq).get(c.CURDEPTH)
    if _is_idle(ends, xmitq) and (depth or (fault and fault.is_certain)):
        yield _idle_channel_obstacle(ends, xmitq, fault)
    elif fault and (fault.is_misnamed or _now_needs_manual_start(ends, fault)):
        text = f"nothing may start channel {channel} on {qmgr} once it is idle: {fault.text}"
        fix = f"check that something else starts it, or run {fault.fix}"
        confirm = _display_status(ends)
        evidence = ((network.queue(qmgr, xmitq), f"transmission queue {xmitq}"),)
        yield Obstacle(
            ChannelAnswer.UNKNOWN, "TRIGGER", qmgr, channel, text, fix, confirm, evidence
        )


def _waits_for_partner(ends: ChannelPair) -> bool:
    """Return whether the other end starts the channel, so that it needs no trigger."""
    if ends.receiver.get(c.CHLTYPE) == "RQSTR":
        return True
    sender = ends.sender_or_status
    return sender[c.CHLTYPE] == "SVR" and not (ends.receiver and sender[c.CONNAME])


def _is_idle(ends: ChannelPair, xmitq: str) -> bool:
    """Return whether the snapshot shows that a channel is not running, rather than omitting it."""
    network = ends.network
    qmgr = ends.connection.qmgr
    readers = input_handles(network.snapshot, qmgr, xmitq)
    if "RUNNING" in ends.statuses or readers:
        return False
    if ends.statuses or readers == 0:
        return True
    # DISPLAY CHSTATUS leaves out an inactive channel.
    return all(network.captured(host, "CHSTATUS") for host in network.snapshot.hosts(qmgr, xmitq))


def _idle_channel_obstacle(ends: ChannelPair, xmitq: str, fault: TriggerFault | None) -> Obstacle:
    network = ends.network
    qmgr, channel, dest, _ = ends.connection
    facts = []
    evidence = [(network.queue(qmgr, xmitq), f"transmission queue {xmitq}")]
    queue_status = network.row(QUEUE_STATUS, qmgr, c.QUEUE, xmitq)
    if depth := queue_status.get(c.CURDEPTH):
        facts.append(f"{xmitq} has CURDEPTH({depth})")
        evidence.append((queue_status, f"CURDEPTH({depth})"))
    fix = f"{commands.start_channel(channel)} on {dest if ends.is_requested else qmgr}"
    if fault:
        facts.append(fault.text)
        # START CHANNEL lasts only until the channel is next idle.
        fix = f"run {fault.fix}, so that messages start the channel. Then run {fix}"
    text = f"channel {channel} on {qmgr} is not running, and {', and '.join(facts)}"

    # A trigger may have just fired, and a requester calls when it chooses to.
    is_unread = input_handles(network.snapshot, qmgr, xmitq) == 0
    is_certain = (fault and fault.is_certain) or (is_unread and not _waits_for_partner(ends))
    answer = ChannelAnswer.NO if is_certain else ChannelAnswer.UNKNOWN
    confirm = _display_status(ends)
    return Obstacle(answer, "CHANNEL_DOWN", qmgr, channel, text, fix, confirm, tuple(evidence))


def _display_status(ends: ChannelPair) -> str:
    return f"{commands.display('CHSTATUS', ends.connection.channel)} on {ends.connection.qmgr}"


def _sender_trigger_fault(ends: ChannelPair) -> TriggerFault | None:
    xmitq = ends.sender.get(c.XMITQ) or ""
    return trigger_fault(ends.network, ends.connection.qmgr, xmitq, ends.connection.channel)


def check_server_trigger(ends: ChannelPair) -> Iterator[Obstacle]:
    """Yield a warning if a change takes the CONNAME or trigger from a triggered SVR channel."""
    qmgr, channel, _, _ = ends.connection
    old = ends.old
    if not old or old.sender.get(c.CHLTYPE) != "SVR" or not old.sender[c.CONNAME]:
        return
    if not ends.sender or (ends.receiver and not ends.is_requested):
        return  # The other checks treat it as a sender.
    if _sender_trigger_fault(old):
        return  # Messages did not start it before, either.
    lost_addresses = set(parse_addresses(old.sender)) - set(parse_addresses(ends.sender))
    if _sender_trigger_fault(ends) or lost_addresses:
        text = f"messages may no longer start the server channel {channel} on {qmgr}"
        fix = "check that its requester starts it, or restore its CONNAME and trigger"
        yield Obstacle(
            ChannelAnswer.UNKNOWN, "TRIGGER", qmgr, channel, text, fix, _display_status(ends)
        )


def _now_needs_manual_start(ends: ChannelPair, fault: TriggerFault) -> bool:
    if ends.earlier is None:
        return False
    old = ends.old
    if old is None:
        return _new_channel_needs_trigger(ends)
    old_fault = _sender_trigger_fault(old)
    if old_fault is None or old.receiver.get(c.CHLTYPE) == "RQSTR":
        return True  # It used to be started by a trigger, or by its requester.
    if not old_fault.is_certain and old_fault.text != fault.text:
        return True  # The earlier trigger may have worked.
    # A channel that was started by hand runs until it has been idle for DISCINT.
    before = _disconnect_interval(old)
    after = _disconnect_interval(ends)
    return before is not None and after is not None and after < before


def _new_channel_needs_trigger(ends: ChannelPair) -> bool:
    if ends.is_replacement:
        return "RUNNING" not in ends.statuses
    network = ends.network
    qmgr, channel, _, _ = ends.connection
    # Some sites start all senders by other means, and then no queue is triggered.
    xmitqs = network.snapshot.grouped(MESSAGE_CHANNELS, qmgr, c.XMITQ)
    uses_triggers = any(network.queue(qmgr, xmitq or "").get(c.TRIGGERED) for xmitq in xmitqs)
    return uses_triggers and network.attribute(qmgr, "channel", channel, "DISCINT") != "0"


def _disconnect_interval(ends: ChannelPair) -> float | None:
    """Return the seconds after which an idle sender ends; None if DISCINT is not known."""
    qmgr, channel, _, _ = ends.connection
    seconds = ends.network.attribute(qmgr, "channel", channel, "DISCINT", default="6000")
    if not seconds or not seconds.isdecimal():
        return None
    return int(seconds) or math.inf  # DISCINT(0) means never.
