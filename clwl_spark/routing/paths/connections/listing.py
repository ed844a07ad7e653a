"""List the connections of a snapshot, by finding the partner of each sending channel."""

from collections import defaultdict
from collections.abc import Collection, Iterator

from clwl_spark.routing.paths.connections.pairs import Connection, address_owner, parse_addresses
from clwl_spark.routing.paths.network import Network
from clwl_spark.rows import Row
from clwl_spark.tables import (
    CLUSTER_CHANNELS,
    CLUSTER_SENDERS,
    MESSAGE_CHANNEL_STATUS,
    MESSAGE_CHANNELS,
)
from clwl_spark.tables import columns as c
from clwl_spark.tables.declare import Table


def list_connections(network: Network, ends: Collection[str] = ()) -> Iterator[Connection]:
    """Yield the channel, sending and receiving queue manager of each connection in a snapshot.

    There is one for each CLUSRCVR, SDR and SVR, and each manual CLUSSDR that has a CLUSRCVR.
    With `ends`, only those to or from these queue managers are yielded.
    """
    wanted = set(ends or network.defined)
    yield from _cluster_connections(network, wanted)
    for connection in _point_to_point_connections(network):
        if not ends or connection.qmgr in wanted or connection.dest in wanted:
            yield connection


def _cluster_connections(network: Network, wanted: set[str]) -> Iterator[Connection]:
    qmgrs = sorted(network.defined)
    owners_by_channel: dict[str, set[str]] = defaultdict(set)
    for receiver in network.snapshot.lookup(CLUSTER_CHANNELS, c.QMGR, qmgrs):
        owners_by_channel[receiver[c.CHANNEL]].add(receiver[c.QMGR])
    for channel, owners in owners_by_channel.items():
        for owner in sorted(owners & wanted):
            yield Connection(qmgr="", channel=channel, dest=owner, is_automatic=True)

    senders = network.snapshot.lookup(CLUSTER_SENDERS, c.QMGR, qmgrs)
    for qmgr, channel in sorted({(sender[c.QMGR], sender[c.CHANNEL]) for sender in senders}):
        owners = owners_by_channel[channel]
        if qmgr in wanted or owners & wanted:
            for partner in _clussdr_partners(network, network.channel(qmgr, channel), owners):
                yield Connection(qmgr, channel, partner)


def _point_to_point_connections(network: Network) -> Iterator[Connection]:
    for sender in network.snapshot.lookup(MESSAGE_CHANNELS, c.CHLTYPE, ["SDR", "SVR"]):
        qmgr = sender[c.QMGR]
        xmitq = sender[c.XMITQ]
        # Every member of a group defines a shared channel, but it runs on only one of them.
        runs_elsewhere = (
            qmgr in network.snapshot.groups and xmitq and sender not in network.senders(qmgr, xmitq)
        )
        if (xmitq or sender[c.CONNAME]) and not runs_elsewhere:
            status = network.row(MESSAGE_CHANNEL_STATUS, qmgr, c.CHANNEL, sender[c.CHANNEL])
            linked = network.other_end(qmgr, xmitq or "", status.get(c.REMOTE_QMGR, ""))
            yield Connection(qmgr, sender[c.CHANNEL], linked or address_owner(network, sender))


def _clussdr_partners(network: Network, sender: Row, owners: set[str]) -> list[str]:
    """Return the best match in cluster, address and host, in that order. A tie returns several."""
    if len(owners) <= 1:
        return list(owners)
    channel = sender[c.CHANNEL]
    addresses = set(parse_addresses(sender))
    hosts = {address.host for address in addresses}

    def clusters(table: Table, qmgr: str) -> set[str]:
        return {row[c.CLUSTER] for row in network.rows(table, qmgr, c.CHANNEL, channel)}

    def score(owner: str) -> tuple[bool, bool, bool]:
        advertised = parse_addresses(network.channel(owner, channel))
        common_clusters = clusters(CLUSTER_SENDERS, sender[c.QMGR]) & clusters(
            CLUSTER_CHANNELS, owner
        )
        has_address = not addresses.isdisjoint(advertised)
        has_host = any(address.host in hosts for address in advertised)
        return bool(common_clusters), has_address, has_host

    best = max(map(score, owners))
    return [owner for owner in sorted(owners) if score(owner) == best]
