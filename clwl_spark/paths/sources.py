"""What a change takes from the senders that no flow shows, such as clients and partners.

Source: SEMANTICS 11.
"""

from collections.abc import Iterator
from dataclasses import replace

from clwl_spark.mq import commands
from clwl_spark.mq.vocabulary import CLIENT_CHANNELS
from clwl_spark.paths.connections import RECEIVERS, Connection, can_start, connections, statuses_of
from clwl_spark.paths.model import Answer, Obstacle
from clwl_spark.paths.network import Network, per_network
from clwl_spark.tables import CLUSTER_CHANNELS, MESSAGE_CHANNELS
from clwl_spark.tables import columns as c


def lost_sources(network: Network) -> list[Obstacle]:
    """Return what a change puts in the way of the channels that no flow crosses.

    These are the channels of clients and partners, whose other end is never in the files, and the
    manual CLUSSDRs. Whether they are in use is not known, so no answer is worse than unknown.
    """
    if (before := network.before) is None:
        return []
    found = []
    for connection in _unseen(before):
        qmgr, channel, dest, _ = connection
        if {qmgr, dest} & network.down or not network.is_ingested(qmgr or dest):
            continue
        was, now = (x.channel(qmgr or dest, channel) for x in (before, network))
        if qmgr and not now:
            continue  # A member that has joined its cluster no longer needs its CLUSSDR.
        stops = (
            not qmgr and _is_stopped(network, connection) and not _is_stopped(before, connection)
        )
        if now.get(c.CHLTYPE) != was[c.CHLTYPE] or stops:
            state = "is stopped" if now.get(c.CHLTYPE) == was[c.CHLTYPE] else "no longer exists"
            senders = "clients" if was[c.CHLTYPE] in CLIENT_CHANNELS else "other queue managers"
            text = f"{was[c.CHLTYPE]} {channel} on {dest} {state}, and {senders} may still use it"
            check = f"{commands.display('CHSTATUS', channel, 'ALL')} on {dest}"
            found.append(Obstacle(Answer.UNKNOWN, "SOURCE", dest, channel, text, f"run {check}"))
        elif obstacles := can_start(network, connection).obstacles:
            old = can_start(before, connection).obstacles
            found += (replace(x, answer=Answer.UNKNOWN) for x in obstacles if x not in old)
    return [*dict.fromkeys(found)]


def _is_stopped(network: Network, connection: Connection) -> bool:
    return statuses_of(network, connection) == {"STOPPED"}


@per_network
def _unseen(network: Network) -> list[Connection]:
    return [*_unseen_connections(network)]


def _unseen_connections(network: Network) -> Iterator[Connection]:
    snapshot = network.snapshot
    network.prefetch(network.defined)
    paired = set()
    for one in connections(network):
        if one.is_automatic:
            cluster = network.channel(one.dest, one.channel)[c.CLUSTER]
            yield from [one] if _has_outside_members(network, cluster) else []
        elif network.channel(one.qmgr, one.channel)[c.CHLTYPE] == "CLUSSDR":
            yield one
        else:
            paired.add((one.dest, one.channel))
    for qmgr in sorted(network.defined):
        own = snapshot.grouped(MESSAGE_CHANNELS, qmgr, c.CHANNEL)
        for name in sorted({*own, *network.definitions(qmgr, "channel")}):
            is_inbound = network.channel(qmgr, name).get(c.CHLTYPE) in (
                *RECEIVERS,
                *CLIENT_CHANNELS,
            )
            is_template = name.startswith(("SYSTEM.DEF.", "SYSTEM.AUTO."))
            if is_inbound and not is_template and (qmgr, name) not in paired:
                yield Connection("", name, qmgr)


@per_network
def _has_outside_members(network: Network, cluster: str) -> bool:
    rows = network.snapshot.lookup(CLUSTER_CHANNELS, c.CLUSTER, [cluster])
    members = {x[c.QMGR] for x in rows}
    return len(members) == 1 or not all(map(network.is_ingested, members))
