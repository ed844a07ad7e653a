"""Check that a sender or server channel has a receiver of its name, and that one end can call."""

from collections.abc import Iterator
from dataclasses import replace
from difflib import get_close_matches
from typing import Final

from clwl_spark.mq import commands
from clwl_spark.routing.paths.connections.pairs import ChannelPair, address_owner, alter_channel
from clwl_spark.routing.paths.model import ChannelAnswer, Obstacle
from clwl_spark.routing.paths.network import Network
from clwl_spark.tables import MESSAGE_CHANNELS
from clwl_spark.tables import columns as c

RECEIVERS: Final = ("RCVR", "RQSTR")


def check_channel_pair(ends: ChannelPair) -> Iterator[Obstacle]:
    """Yield a fault if a SDR or SVR has no matching receiver, or neither end has a CONNAME."""
    qmgr, channel, dest, is_automatic = ends.connection
    sender_type = ends.sender.get(c.CHLTYPE)
    if is_automatic or not qmgr or sender_type == "CLUSSDR":
        return
    if dest and ends.receiver.get(c.CHLTYPE) not in RECEIVERS:
        yield from _missing_receiver_obstacles(ends)
    elif ends.receiver and sender_type == "SVR" and _has_no_conname(ends):
        text = (
            f"nothing can start channel {channel}: it is a SVR on {qmgr} and a "
            f"{ends.receiver[c.CHLTYPE]} on {dest}, and {ends.caller[c.QMGR]} has no CONNAME for it"
        )
        fix = alter_channel(ends.caller, CONNAME=...)
        yield ends.obstacle(ChannelAnswer.NO, "PAIR", text, fix, ends.caller)


def _has_no_conname(ends: ChannelPair) -> bool:
    return all(
        not end[c.CONNAME] and (end[c.CONNAME] is not None or ends.network.is_scripted(end[c.QMGR]))
        for end in (ends.sender, ends.caller)
    )


def _missing_receiver_obstacles(ends: ChannelPair) -> Iterator[Obstacle]:
    network = ends.network
    qmgr, channel, dest, _ = ends.connection
    is_linked = (qmgr, ends.sender_or_status.get(c.XMITQ)) in network.links
    is_partner = is_linked or _is_evident_partner(ends)
    # With CHAD, MQ defines a missing receiver by itself.
    is_missing = network.has_all_channels(dest) and not network.snapshot.qmgr(dest).get(c.CHAD)
    if is_partner and (is_missing or ends.receiver):
        yield _no_receiver_obstacle(ends)
    elif not is_linked:
        text = f"the snapshot has no receiver for channel {channel} of {qmgr}"
        fix = f"ingest the output of {commands.display('CHANNEL', '*', 'ALL')} from its other end"
        yield Obstacle(ChannelAnswer.UNKNOWN, "NO_RECEIVER", qmgr, channel, text, fix)


def _is_evident_partner(ends: ChannelPair) -> bool:
    network = ends.network
    dest = ends.connection.dest
    sender = ends.sender_or_status
    xmitq = sender.get(c.XMITQ)
    if xmitq == dest or (sender and address_owner(network, sender) == dest):
        return True
    group = network.snapshot.groups.get(dest)
    if not group:
        return False
    old = ends.old
    if old and old.receiver and old.addresses == ends.addresses:
        return True
    members = network.snapshot.groups.named(group)
    return xmitq == group and all(network.has_all_channels(member) for member in members)


def _no_receiver_obstacle(ends: ChannelPair) -> Obstacle:
    network = ends.network
    _, channel, dest, _ = ends.connection
    sender = ends.sender_or_status
    text = f"channel {channel} cannot start, because {dest} has no receiver of that name"
    if ends.receiver:
        text += f". Its {channel} has CHLTYPE({ends.receiver[c.CHLTYPE]}), and must be replaced"
    elif similar := _similar_receiver(network, dest, channel):
        text += f". It has one named {similar}"

    members = network.snapshot.groups.members(dest)
    is_for_whole_group = ends.calls_group and not any(
        network.channel(member, channel) for member in members
    )
    define = commands.define(
        "CHANNEL",
        channel,
        CHLTYPE="RCVR",
        SSLCIPH=sender.get(c.SSLCIPH) or None,
        QSGDISP="GROUP" if is_for_whole_group else None,
    )
    obstacle = ends.obstacle(ChannelAnswer.NO, "NO_RECEIVER", text, f"{define} on {dest}", sender)
    return replace(obstacle, owner=dest)


def _similar_receiver(network: Network, qmgr: str, channel: str) -> str:
    """Return the name of an unpaired receiver channel that resembles `channel`, or ''."""
    unpaired: dict[str, str] = {}
    for chltype in RECEIVERS:
        for receiver in network.rows(MESSAGE_CHANNELS, qmgr, c.CHLTYPE, chltype):
            name = receiver[c.CHANNEL]
            if len(network.snapshot.lookup(MESSAGE_CHANNELS, c.CHANNEL, [name])) == 1:
                unpaired[name.upper()] = name
    matches = get_close_matches(channel.upper(), unpaired, n=1)
    return unpaired[matches[0]] if matches else ""
