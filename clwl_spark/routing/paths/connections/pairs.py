"""A connection, and the definitions and addresses at its two ends, as the checks read them."""

import re
from collections import defaultdict
from dataclasses import dataclass
from functools import cached_property
from typing import Final, NamedTuple

from clwl_spark.mq import commands
from clwl_spark.mq.syntax import split_conname
from clwl_spark.mq.text.lists import only_name
from clwl_spark.mq.vocabulary import CLIENT_CHANNELS
from clwl_spark.routing.paths.connections.chlauth import Entrance
from clwl_spark.routing.paths.model import ChannelAnswer, Obstacle
from clwl_spark.routing.paths.network import Network, cached_per_network
from clwl_spark.rows import Row
from clwl_spark.tables import CHANNEL_STATUS, CLUSTER_CHANNELS, LISTENERS, MESSAGE_CHANNEL_STATUS
from clwl_spark.tables import columns as c

_DEFAULT_PORT: Final = 1414
ROUTER_PORT: Final = 443
"""A sender that names this port goes through a router, such as that of OpenShift."""
_ADDRESS: Final = re.compile(r"([^(]*)(?:\(([0-9]{1,5})\))?")
_LOOPBACK: Final = re.compile(r"localhost(\.localdomain)?|127\.[\d.]+|::1|0\.0\.0\.0")


class Address(NamedTuple):
    """One entry of a CONNAME."""

    host: str
    port: int

    @property
    def is_loopback(self) -> bool:
        return bool(_LOOPBACK.fullmatch(self.host))

    @property
    def has_real_host(self) -> bool:
        """Whether it names a host that other machines can connect to."""
        return bool(self.host) and not self.is_loopback


class Connection(NamedTuple):
    """A channel between two queue managers, either of which is blank if it is not known.

    `is_automatic` means that MQ defines the sending end from the CLUSRCVR.
    """

    qmgr: str
    channel: str
    dest: str
    is_automatic: bool = False


@dataclass(frozen=True)
class ChannelPair:
    """The definitions at both ends of a connection. A row is empty if the snapshot lacks it.

    `earlier` is the same connection before a simulated change, even if it did not exist then.
    """

    network: Network
    connection: Connection
    earlier: "ChannelPair | None" = None

    @cached_property
    def receiver(self) -> Row:
        """The definition of the channel's receiving end."""
        return self.network.channel(self.connection.dest, self.connection.channel)

    @cached_property
    def sender(self) -> Row:
        """The definition of a channel's sending end; for an automatic CLUSSDR, the CLUSRCVR's."""
        qmgr, channel, _, is_automatic = self.connection
        return self.receiver if is_automatic else self.network.channel(qmgr, channel)

    @property
    def old(self) -> "ChannelPair | None":
        """A channel's two ends before the simulated change; None without one, or if it is new."""
        if self.earlier is None:
            return None
        # Only the receiving end is known if the sender is outside the snapshot.
        known_end = self.earlier.sender if self.connection.qmgr else self.earlier.receiver
        return self.earlier if known_end else None

    @property
    def is_replacement(self) -> bool:
        """Whether this is a new channel between queue managers that were already connected."""
        if self.earlier is None or self.old:
            return False
        return any(
            source == self.connection.qmgr and dest == self.connection.dest
            for (source, _), dest in self.earlier.network.links.items()
        )

    @property
    def is_requested(self) -> bool:
        """Whether the channel is a SVR/RQSTR pair, so that the receiving end connects."""
        return self.sender.get(c.CHLTYPE) == "SVR" and self.receiver.get(c.CHLTYPE) == "RQSTR"

    @property
    def sender_or_status(self) -> Row:
        """The sending end's definition or, if the snapshot lacks that, its status row."""
        qmgr, channel, _, _ = self.connection
        return self.sender or self.network.row(MESSAGE_CHANNEL_STATUS, qmgr, c.CHANNEL, channel)

    @property
    def calls_group(self) -> bool:
        """Whether the channel calls a queue-sharing group, which has an address of its own."""
        xmitq = self.sender.get(c.XMITQ) or ""
        return len(self.network.other_ends(self.connection.qmgr, xmitq, "")) > 1

    @property
    def caller(self) -> Row:
        """The definition of the channel end that opens the connection, whose CONNAME is used."""
        return self.receiver if self.is_requested else self.sender

    @property
    def entrance(self) -> Entrance:
        """The queue manager, channel name and partner of the end that accepts the connection."""
        qmgr, channel, dest, _ = self.connection
        return Entrance(qmgr, channel, dest) if self.is_requested else Entrance(dest, channel, qmgr)

    @cached_property
    def addresses(self) -> list[Address]:
        """The (host, port) pairs in the CONNAME of the channel end that opens the connection."""
        return parse_addresses(self.caller)

    @cached_property
    def listeners(self) -> dict[int, Row]:
        """The listeners of the queue manager that accepts the connection, by port."""
        rows = self.network.snapshot.lookup(LISTENERS, c.QMGR, [self.entrance.qmgr])
        listeners = [row for row in rows if not _is_unused_default(row)]
        # If several have one port, the last wins: one that runs, or else one that starts by itself.
        listeners.sort(key=lambda row: (row[c.STATUS] == "RUNNING", starts_with_qmgr(row)))
        return {listener[c.PORT] or _DEFAULT_PORT: listener for listener in listeners}

    @property
    def hosts(self) -> set[str]:
        return {address.host for address in self.addresses}

    @property
    def ports(self) -> list[int]:
        return [address.port for address in self.addresses]

    @property
    def called_listeners(self) -> list[Row]:
        """The accepting queue manager's listeners on a port that the channel's CONNAME names."""
        return [self.listeners[port] for port in self.ports if port in self.listeners]

    @cached_property
    def statuses(self) -> set[str]:
        """The statuses of the channel's sending end."""
        return connection_statuses(self.network, self.connection)

    @property
    def caller_and_conname(self) -> str:
        """The connecting channel end as text, such as `SDR TO.QM2 on QM1 has CONNAME(...)`."""
        row = self.caller
        conname = commands.parameter("CONNAME", row.get(c.CONNAME) or "")
        return f"{row[c.CHLTYPE]} {row[c.CHANNEL]} on {row[c.QMGR]} has {conname}"

    @property
    def ping(self) -> str:
        """The command that shows whether the channel connects, and where to run it."""
        where = self.connection.qmgr or f"a queue manager that sends to {self.connection.dest}"
        if self.receiver.get(c.CHLTYPE) in CLIENT_CHANNELS:
            shown = commands.display("CHSTATUS", self.connection.channel, "ALL")
            return f"{shown} on {self.connection.dest}"
        return f"{commands.command('PING', 'CHANNEL', self.connection.channel)} on {where}"

    def obstacle(
        self, answer: ChannelAnswer, cause: str, text: str, fix: str, at_fault: Row
    ) -> Obstacle:
        # The row at fault is usually one of the two ends, and must not be listed twice.
        rows = {id(row): row for row in (at_fault, self.sender, self.receiver) if row}.values()
        evidence = tuple(
            (row, f"{row[c.CHLTYPE]} {row[c.CHANNEL]} on {row[c.QMGR]}") for row in rows
        )
        return Obstacle(
            answer, cause, at_fault[c.QMGR], at_fault[c.CHANNEL], text, fix, self.ping, evidence
        )

    def unconfirmed(self, cause: str, text: str, changed: Row) -> Obstacle:
        """Build a warning that a changed channel definition must be tested by connecting."""
        return self.obstacle(
            ChannelAnswer.UNKNOWN, cause, text, f"check it with {self.ping}", changed
        )


def connection_statuses(network: Network, connection: Connection) -> set[str]:
    """Return the statuses of a channel's sending end, or of all ends if the sender is unknown."""
    qmgr, channel, dest, _ = connection
    if qmgr:
        cluster_rows = network.rows(CHANNEL_STATUS, qmgr, c.CHANNEL, channel)
        rows = cluster_rows + network.channel_statuses(qmgr, channel)
    else:
        rows = [
            row
            for table in (CHANNEL_STATUS, MESSAGE_CHANNEL_STATUS)
            for row in network.snapshot.lookup(table, c.CHANNEL, [channel])
            if row[c.QMGR] == dest or row[c.REMOTE_QMGR] in ("", dest)
        ]
    return {row[c.STATUS] or "" for row in rows}


def parse_addresses(channel: Row) -> list[Address]:
    """Return the addresses in a channel's CONNAME, without any that are malformed."""
    addresses = []
    for entry in split_conname(channel.get(c.CONNAME)):
        if match := _ADDRESS.fullmatch(entry):
            host, port = match.groups()
            addresses.append(Address(host, int(port or _DEFAULT_PORT)))
    return addresses


@cached_per_network
def advertisers(network: Network) -> dict[Address, set[str]]:
    """Map each address that a CLUSRCVR advertises to its queue managers."""
    owners = defaultdict(set)
    for row in network.snapshot.lookup(CLUSTER_CHANNELS, c.QMGR, sorted(network.defined)):
        for address in parse_addresses(row):
            owners[address].add(row[c.QMGR])
    return dict(owners)


def address_owner(network: Network, sender: Row) -> str:
    """Return the one other queue manager that advertises a sender's address, if there is one."""
    owners: set[str] = set()
    for address in parse_addresses(sender):
        owners.update(advertisers(network).get(address, ()))
    owners.discard(sender[c.QMGR])
    return only_name(owners)


def starts_with_qmgr(listener: Row) -> bool:
    """Return whether a listener's CONTROL makes it start with its queue manager."""
    return listener[c.CONTROL] in ("QMGR", "STARTONLY")


def _is_unused_default(listener: Row) -> bool:
    is_template = listener[c.LISTENER].startswith("SYSTEM.DEFAULT.")
    return is_template and not listener[c.PORT] and not listener[c.STATUS]


def alter_channel(row: Row, **attributes: object) -> str:
    """Return the ALTER CHANNEL command for a definition, and where to run it."""
    command = commands.alter("CHANNEL", row[c.CHANNEL], CHLTYPE=row[c.CHLTYPE], **attributes)
    return f"{command} on {row[c.QMGR]}"
