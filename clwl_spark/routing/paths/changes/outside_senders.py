"""The effect of a change on senders that no flow shows, such as clients.

Source: SEMANTICS 11.
"""

from collections.abc import Collection, Iterator
from dataclasses import replace

from clwl_spark.mq import commands
from clwl_spark.mq.vocabulary import CLIENT_CHANNELS
from clwl_spark.routing.paths.connections.listing import list_connections
from clwl_spark.routing.paths.connections.pairs import Connection, connection_statuses
from clwl_spark.routing.paths.connections.receivers import RECEIVERS
from clwl_spark.routing.paths.connections.start import can_start
from clwl_spark.routing.paths.model import ChannelAnswer, Obstacle
from clwl_spark.routing.paths.network import Network, cached_per_network
from clwl_spark.tables import MESSAGE_CHANNELS, QUEUE_MANAGERS
from clwl_spark.tables import columns as c


def new_obstacles(network: Network, qmgrs: Collection[str]) -> list[Obstacle]:
    """Return the obstacles after a change, minus those before, on channels to or from `qmgrs`.

    This covers the channels that no flow shows, such as those of clients and manual CLUSSDRs.
    Whether they are in use is not known, so no answer is worse than unknown.
    """
    before = network.before
    if before is None or not qmgrs:
        return []
    obstacles = []
    for connection in dict.fromkeys(_connections(before, qmgrs) + _connections(network, qmgrs)):
        if not _can_be_checked(network, connection):
            continue
        if closed := _closed_entrance(before, network, connection):
            obstacles.append(closed)
        else:
            obstacles += _added_obstacles(before, network, connection)
    return list(dict.fromkeys(obstacles))


def _can_be_checked(network: Network, connection: Connection) -> bool:
    """Return whether a connection's queue managers run, and the files show enough of its ends."""
    qmgr, channel, dest, _ = connection
    if {qmgr, dest} & network.down or not network.is_ingested(qmgr or dest):
        return False
    if not qmgr:
        return True
    # A deleted sender is skipped: a member that has joined its cluster needs no CLUSSDR.
    return bool(network.channel(qmgr, channel)) and (not dest or dest in network.defined)


def _closed_entrance(before: Network, after: Network, connection: Connection) -> Obstacle | None:
    qmgr, channel, dest, _ = connection
    old = before.channel(dest, channel)
    if qmgr or not old:
        return None
    chltype = old[c.CHLTYPE]
    if after.channel(dest, channel).get(c.CHLTYPE) != chltype:
        state = "no longer exists"
    elif _is_stopped(after, connection) and not _is_stopped(before, connection):
        state = "is stopped"
    else:
        return None
    senders = "clients" if chltype in CLIENT_CHANNELS else "other queue managers"
    text = f"{chltype} {channel} on {dest} {state}, and {senders} may still use it"
    fix = f"run {commands.display('CHSTATUS', channel, 'ALL')} on {dest}"
    return Obstacle(ChannelAnswer.UNKNOWN, "SOURCE", dest, channel, text, fix)


def _added_obstacles(before: Network, after: Network, connection: Connection) -> list[Obstacle]:
    obstacles = can_start(after, connection).obstacles
    if not obstacles:
        return []
    is_new_channel = not before.channel(connection.qmgr or connection.dest, connection.channel)
    old_obstacles = () if is_new_channel else can_start(before, connection).obstacles
    old_faults = {obstacle.fault for obstacle in old_obstacles}
    return [
        replace(obstacle, answer=ChannelAnswer.UNKNOWN)
        for obstacle in obstacles
        if obstacle.fault not in old_faults
        and not _is_expected(obstacle, is_new_channel=is_new_channel)
    ]


def _is_expected(obstacle: Obstacle, *, is_new_channel: bool) -> bool:
    """Return whether a channel is only idle, lacks its partner's files, or is created closed."""
    is_created_closed = is_new_channel and obstacle.is_own_rule
    return is_created_closed or obstacle.is_gap or obstacle.cause == "CHANNEL_DOWN"


def _is_stopped(network: Network, connection: Connection) -> bool:
    return connection_statuses(network, connection) == {"STOPPED"}


def _connections(network: Network, qmgrs: Collection[str]) -> list[Connection]:
    """List the connections to or from some queue managers, including those from outside the files.

    Automatic cluster channels between ingested members are left out, because flows cross them all.
    """
    connections = []
    with_known_sender = set()
    for connection in list_connections(network, qmgrs):
        if connection.is_automatic:
            cluster = network.channel(connection.dest, connection.channel)[c.CLUSTER]
            if _has_outside_members(network, cluster):
                connections.append(connection)
        else:
            connections.append(connection)
            with_known_sender.add((connection.dest, connection.channel))
    for qmgr in sorted(qmgrs):
        connections += [
            Connection(qmgr="", channel=channel, dest=qmgr)
            for channel in _inbound_channels(network, qmgr)
            if (qmgr, channel) not in with_known_sender
        ]
    return connections


def _inbound_channels(network: Network, qmgr: str) -> Iterator[str]:
    message_channels = network.snapshot.grouped(MESSAGE_CHANNELS, qmgr, c.CHANNEL)
    for name in sorted({*message_channels, *network.definitions(qmgr, "channel")}):
        is_inbound = network.channel(qmgr, name).get(c.CHLTYPE) in (*RECEIVERS, *CLIENT_CHANNELS)
        if is_inbound and not name.startswith(("SYSTEM.DEF.", "SYSTEM.AUTO.")):
            yield name


@cached_per_network
def _has_outside_members(network: Network, cluster: str) -> bool:
    members = network.cluster_members([cluster])
    # Each lookup scans a table, so fill the cache for all members at once.
    network.snapshot.lookup(QUEUE_MANAGERS, c.QMGR, members)
    return len(members) == 1 or not all(map(network.is_ingested, members))
