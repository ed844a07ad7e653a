"""Check that the CONNAME of a channel is an address of its partner."""

from collections.abc import Iterator

from clwl_spark.mq.text.lists import join_names
from clwl_spark.routing.paths.connections.pairs import (
    ROUTER_PORT,
    Address,
    ChannelPair,
    advertisers,
    alter_channel,
    parse_addresses,
)
from clwl_spark.routing.paths.model import ChannelAnswer, Obstacle
from clwl_spark.routing.paths.network import Network, cached_per_network
from clwl_spark.tables import CLUSTER_CHANNELS, CLUSTER_SENDERS, MESSAGE_CHANNELS
from clwl_spark.tables import columns as c


def check_loopback(ends: ChannelPair) -> Iterator[Obstacle]:
    """Yield a warning if a channel's CONNAME is localhost while other members use real hosts."""
    connection = ends.connection
    called = ends.entrance.qmgr
    is_loopback = ends.addresses and all(address.is_loopback for address in ends.addresses)
    if not called or not is_loopback:
        return
    if connection.is_automatic:
        hosts = _real_hosts(ends.network, c.CLUSTER, (ends.caller[c.CLUSTER],))
    else:
        hosts = _real_hosts(ends.network, c.QMGR, (connection.qmgr, connection.dest))
    # The two ends of a manual channel may share one machine, unless the channel is retrying.
    may_share_host = not connection.is_automatic and "RETRYING" not in ends.statuses
    if not hosts or (may_share_host and len(hosts) == 1):
        return
    text = (
        f"{ends.caller_and_conname}, but other queue managers are on {join_names(hosts)}. A sender "
        f"connects to its own machine instead of {called}"
    )
    fix = f"{alter_channel(ends.caller, CONNAME=...)}, with the real address of {called}"
    yield ends.obstacle(ChannelAnswer.UNKNOWN, "LOCALHOST", text, fix, ends.caller)


@cached_per_network
def _real_hosts(network: Network, column: str, values: tuple[str, ...]) -> set[str]:
    """Return the hosts, other than localhost, of the CLUSRCVRs whose `column` has these values."""
    return {
        address.host
        for receiver in network.snapshot.lookup(CLUSTER_CHANNELS, column, values)
        for address in parse_addresses(receiver)
        if address.has_real_host
    }


def check_changed_address(ends: ChannelPair) -> Iterator[Obstacle]:
    """Yield a warning if a change makes a channel call an address that nothing confirms."""
    if ends.caller and ends.earlier and _is_unproven_address(ends, ends.earlier):
        called = ends.entrance.qmgr or "its partner"
        text = f"{ends.caller_and_conname}, and nothing shows that {called} answers there"
        yield ends.unconfirmed("ADDRESS", text, ends.caller)


def check_retried_address(ends: ChannelPair) -> Iterator[Obstacle]:
    """Yield a warning if a channel retries at an address that its partner does not advertise."""
    is_manual = ends.caller and not ends.connection.is_automatic
    if not is_manual or "RETRYING" not in ends.statuses or ends.calls_group:
        return
    called = ends.entrance.qmgr
    advertised = {
        address: receiver[c.CONNAME]
        for receiver in ends.network.snapshot.lookup(CLUSTER_CHANNELS, c.QMGR, [called])
        for address in parse_addresses(receiver)
        if address.has_real_host
    }
    if advertised and advertised.keys().isdisjoint(ends.addresses):
        conname = advertised[min(advertised)]
        text = f"{ends.caller_and_conname} and retries, but {called} advertises {conname}"
        fix = alter_channel(ends.caller, CONNAME=conname)
        yield ends.obstacle(ChannelAnswer.UNKNOWN, "ADDRESS", text, fix, ends.caller)


def _is_unproven_address(ends: ChannelPair, earlier: ChannelPair) -> bool:
    """Return whether a new or changed channel calls an address that its partner is not known at."""
    addresses = set(ends.addresses)
    old_addresses = set(earlier.addresses)
    known = old_addresses | _known_addresses(earlier.network, ends.entrance.qmgr)
    # The partner also answers on each of its listeners' ports.
    known |= {Address(address.host, port) for address in known for port in ends.listeners}
    if not ends.old and not ends.is_replacement:
        return _is_unproven_first_address(ends, earlier, known)

    # A channel that only gains addresses, such as that of a standby, connects as it did before.
    loses_address = bool(old_addresses - addresses) if old_addresses else ends.is_replacement
    return loses_address and known.isdisjoint(addresses - old_addresses)


def _is_unproven_first_address(
    ends: ChannelPair, earlier: ChannelPair, known: set[Address]
) -> bool:
    # If no address is `known`, only one that belongs to another queue manager counts.
    called = ends.entrance.qmgr
    addresses = set(ends.addresses)
    port_by_host = {address.host: address.port for address in addresses}
    is_routed = ROUTER_PORT in port_by_host.values()
    if not called or not addresses or ends.connection.is_automatic or is_routed:
        return False

    advertised = {
        address for address, owners in advertisers(ends.network).items() if called in owners
    }
    known = known | advertised
    if ends.listeners:
        # A wrong port on the right host is reported with the listeners.
        known_hosts = {address.host for address in known}
        known |= {address for address in addresses if address.host in known_hosts}
    if any(address.has_real_host for address in known):
        return known.isdisjoint(addresses)
    unknown = addresses - known
    others = earlier.network.defined - {called}
    return any(unknown & _known_addresses(earlier.network, other) for other in others)


@cached_per_network
def _known_addresses(network: Network, qmgr: str) -> set[Address]:
    snapshot = network.snapshot
    receivers = snapshot.lookup(CLUSTER_CHANNELS, c.QMGR, [qmgr])
    receiver_names = [receiver[c.CHANNEL] for receiver in receivers]
    channels = receivers + snapshot.lookup(CLUSTER_SENDERS, c.CHANNEL, receiver_names)
    own_names = (qmgr, snapshot.groups.get(qmgr))
    for (source, xmitq), dest in network.links.items():
        if dest in own_names:
            channels += network.rows(MESSAGE_CHANNELS, source, c.XMITQ, xmitq)
    return {address for channel in channels for address in parse_addresses(channel)}
