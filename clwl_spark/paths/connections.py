"""Whether a channel can start, and whether it can put a message.

`can_start` and `can_put` answer yes, no or unknown, with the evidence. A channel that is RUNNING
outweighs its definitions, except for a fault that a change introduces: it keeps its old definitions
only until it restarts. After a change, whatever the files cannot confirm is unknown too.

Source: SEMANTICS 11.
"""

import math
import re
from collections import defaultdict
from collections.abc import Callable, Collection, Iterator, Sequence
from dataclasses import dataclass, replace
from difflib import get_close_matches
from functools import cached_property, partial
from itertools import chain
from typing import Final, NamedTuple

from clwl_spark.mq import commands
from clwl_spark.mq.syntax import split_conname
from clwl_spark.mq.vocabulary import CLIENT_CHANNELS, SCTQ, STATUS_TIERS, ObjectType
from clwl_spark.paths.access import (
    Entrance,
    changed_user_doubts,
    check_authority,
    check_chlauth,
    has_qmgrmap_rules,
)
from clwl_spark.paths.model import ANY_QUEUE, ChannelAnswer, ChannelCheck, Obstacle, Put
from clwl_spark.paths.network import Network, cached_per_network
from clwl_spark.paths.queues import input_handles
from clwl_spark.paths.references import exists
from clwl_spark.rows import Row
from clwl_spark.snapshots.sharing_groups import disposition
from clwl_spark.tables import (
    CHANNEL_STATUS,
    CLUSTER_CHANNELS,
    CLUSTER_SENDERS,
    LISTENERS,
    MESSAGE_CHANNEL_STATUS,
    MESSAGE_CHANNELS,
    QUEUE_STATUS,
)
from clwl_spark.tables import columns as c
from clwl_spark.tables.declare import Table
from clwl_spark.text.lists import join_names

_CHANNEL_INITQ: Final = "SYSTEM.CHANNEL.INITQ"


class TriggerFault(NamedTuple):
    """Why a trigger does not start a channel, or may not, and the command that corrects it."""

    text: str
    fix: str
    is_certain: bool = True
    is_misnamed: bool = False


class _TriggerProblem(NamedTuple):
    """What is wrong with a transmission queue, as a predicate such as "has no INITQ"."""

    predicate: str
    is_certain: bool = True
    is_misnamed: bool = False


def trigger_fault(network: Network, qmgr: str, xmitq: str, channel: str) -> TriggerFault | None:
    """Return the first reason why a message on a transmission queue may not trigger its channel."""
    if not xmitq:
        display = f"{commands.display('CHANNEL', channel, 'XMITQ')} on {qmgr}"
        return TriggerFault("its transmission queue is not known", display, is_certain=False)
    trigger = _Trigger(network, qmgr, xmitq, channel)
    problem = next(chain(trigger.faults(), trigger.doubts()), None)
    if problem is None:
        return None
    text = f"{xmitq} {problem.predicate}"
    return TriggerFault(text, trigger.fix(problem), problem.is_certain, problem.is_misnamed)


@dataclass(frozen=True, slots=True)
class _Trigger:
    """The trigger of a transmission queue, which is meant to start `channel`."""

    network: Network
    qmgr: str
    xmitq: str
    channel: str

    def attribute(self, keyword: str, default: str = "") -> str | None:
        """Return an attribute of the transmission queue; None if it was not captured."""
        return self.network.attribute(self.qmgr, "queue", self.xmitq, keyword, default)

    @property
    def naming_process(self) -> str | None:
        """The PROCESS whose USERDATA names the channel, which applies only without TRIGDATA."""
        return self.attribute("PROCESS") if self.attribute("TRIGDATA") == "" else None

    @property
    def has_priority_threshold(self) -> bool:
        """Whether TRIGMPRI keeps messages of low priority from triggering."""
        return self.attribute("TRIGMPRI", default="0") not in (None, "0")

    def faults(self) -> Iterator[_TriggerProblem]:
        """Yield the reasons why the trigger does not start the channel, the most basic first."""
        trigger_type = self.attribute("TRIGTYPE", default="FIRST")
        if not self.network.queue(self.qmgr, self.xmitq).get(c.TRIGGERED):
            is_captured = self.network.is_scripted(self.qmgr) or trigger_type is not None
            yield _TriggerProblem("does not trigger it", is_certain=is_captured)
        if trigger_type == "NONE":
            yield _TriggerProblem("has TRIGTYPE(NONE)")
        initq = self.attribute("INITQ")
        if initq == "":
            yield _TriggerProblem("has no INITQ")
        if _is_disabled(self.network.queue(self.qmgr, initq or "")):
            yield _TriggerProblem(f"has INITQ({initq}), which is disabled")
        for keyword, kind in (("INITQ", "queue"), ("PROCESS", "process")):
            name = self.attribute(keyword)
            if name and exists(self.network, self.qmgr, kind, name) is False:
                setting = commands.parameter(keyword, name)
                yield _TriggerProblem(f"has {setting}, which is not defined", is_misnamed=True)
        yield from self._other_channel_faults()

    def _other_channel_faults(self) -> Iterator[_TriggerProblem]:
        """Yield a fault if TRIGDATA, or the process's USERDATA, names another channel."""
        if process := self.naming_process:
            named = self.network.attribute(self.qmgr, "process", process, "USERDATA")
            setting = f"PROCESS({process}) with {commands.parameter('USERDATA', named or '')}"
        else:
            named = self.attribute("TRIGDATA")
            setting = commands.parameter("TRIGDATA", named or "")
        # If neither names a channel, the channel initiator looks for one that serves the queue.
        if named and named != self.channel:
            serves_same_queue = self.network.channel(self.qmgr, named).get(c.XMITQ) == self.xmitq
            yield _TriggerProblem(f"has {setting}", is_misnamed=not serves_same_queue)

    def doubts(self) -> Iterator[_TriggerProblem]:
        """Yield the reasons why the trigger may not start the channel for every message."""
        doubt = partial(_TriggerProblem, is_certain=False)
        process = self.naming_process
        if process and self.network.is_secret(self.qmgr, "process", process, "USERDATA"):
            yield doubt(f"has PROCESS({process}), whose USERDATA is not stored")
        initq = self.attribute("INITQ")
        if initq and initq != _CHANNEL_INITQ:
            yield doubt(f"has INITQ({initq}), which needs a channel initiator of its own")
        if self.attribute("TRIGTYPE") == "DEPTH":
            yield doubt(f"triggers only at a depth of {self.attribute('TRIGDPTH', default='1')}")
        if self.has_priority_threshold:
            yield doubt(f"triggers only from priority {self.attribute('TRIGMPRI')}")

    def fix(self, problem: _TriggerProblem) -> str:
        """Return the commands that set up MQ's standard trigger, and where to run them."""
        settings = {"TRIGTYPE": "FIRST", "INITQ": _CHANNEL_INITQ, "TRIGDATA": self.channel}
        settings |= disposition(self.network.queue(self.qmgr, self.xmitq))
        if "PROCESS(" in problem.predicate:
            settings["PROCESS"] = ""
        priority = 0 if self.has_priority_threshold else None
        command = commands.command(
            "ALTER", "QLOCAL", self.xmitq, "TRIGGER", **settings, TRIGMPRI=priority
        )
        if _is_disabled(self.network.queue(self.qmgr, _CHANNEL_INITQ)):
            command += f" and {commands.alter('QLOCAL', _CHANNEL_INITQ, GET=True, PUT=True)}"
        return f"{command} on {self.qmgr}"


def _is_disabled(queue: Row) -> bool:
    """Return whether a queue exists, and has GET(DISABLED) or PUT(DISABLED)."""
    return bool(queue and (queue[c.QGET] or not queue[c.PUT_ENABLED]))


RECEIVERS: Final = ("RCVR", "RQSTR")
NEGOTIATED: Final = ("CHLAUTH", "SEQWRAP", "SSLCIPH")
"""The faults that MQ looks for only when a channel connects."""
_DEFAULT_PORT: Final = 1414
_ROUTER_PORT: Final = 443
"""A sender that names this port goes through a router, such as that of OpenShift."""
_ADDRESS: Final = re.compile(r"([^(]*)(?:\(([0-9]{1,5})\))?")
_LOOPBACK: Final = re.compile(r"localhost(\.localdomain)?|127\.[\d.]+|::1|0\.0\.0\.0")
_TLS_13: Final = re.compile(r"ANY_TLS13.*|TLS_(AES|CHACHA20)_.*")

_DEFAULT_SEQWRAP: Final = "999999999"


class Address(NamedTuple):
    """One entry of a CONNAME."""

    host: str
    port: int

    @property
    def is_loopback(self) -> bool:
        """Whether the host is localhost, under any of its names."""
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
        """The hosts in the CONNAME of the channel end that opens the connection."""
        return {address.host for address in self.addresses}

    @property
    def ports(self) -> list[int]:
        """The ports in the CONNAME of the channel end that opens the connection."""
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
        """Build the report of a fault in one channel definition, with both ends as evidence."""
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


@cached_per_network
def can_start(network: Network, connection: Connection) -> ChannelCheck:
    """Return whether the definitions let a channel start, whatever its status is now."""
    if connection.is_automatic and connection.qmgr:
        return _can_cluster_sender_start(network, connection)
    return _run_checks(network, connection, _CHECKS)


def _can_cluster_sender_start(network: Network, connection: Connection) -> ChannelCheck:
    """Return whether one member's automatic CLUSSDR can start."""
    # All senders use the CLUSRCVR's attributes, so these are checked only once, without a sender.
    check = can_start(network, connection._replace(qmgr=""))

    # Only a QMGRMAP rule can give this sender other access than the rest.
    networks = [network, network.before] if network.before else [network]
    if any(has_qmgrmap_rules(side, connection.dest) for side in networks):
        access = _run_checks(network, connection, checks=())
        common = [
            obstacle
            for obstacle in check.obstacles
            if obstacle.cause not in ("CHLAUTH", "AUTHORITY")
        ]
        check = ChannelCheck([*common, *access.obstacles], access.is_assumed)

    # Without a change, a running channel disproves the faults.
    if (
        check.obstacles
        and not network.before
        and "RUNNING" in connection_statuses(network, connection)
    ):
        return ChannelCheck()
    return check


def can_put(network: Network, connection: Connection, put: Put) -> ChannelCheck:
    """Check whether a receiving channel's user may put a message; the result has any warnings."""
    if put.object_type == ObjectType.TOPIC or put.object_name == ANY_QUEUE:
        return ChannelCheck()
    dest = connection.dest
    queues = [put.object_name]
    is_in_transit = put.object_qmgr not in ("", dest) or not network.queue(dest, put.object_name)
    if is_in_transit:
        # Which of these MQ checks for a message in transit depends on qm.ini.
        alias = network.queue(dest, put.object_qmgr)
        others = (put.object_qmgr, alias.get(c.XMITQ), alias.get(c.RQMNAME), SCTQ)
        queues += [name for name in others if name]
    entrance = Entrance(dest, connection.channel, remote=connection.qmgr)
    return check_authority(network, entrance, tuple(queues))


_Check = Callable[[ChannelPair], Iterator[Obstacle]]


def _run_checks(network: Network, connection: Connection, checks: Sequence[_Check]) -> ChannelCheck:
    """Run `checks`, CHLAUTH and authority checks on a channel, and return its faults.

    A channel that is RUNNING disproves most faults, except those that a change introduces.
    """
    earlier = ChannelPair(network.before, connection) if network.before else None
    ends = ChannelPair(network, connection, earlier)
    check = _check_definitions(ends, checks)
    if not check.obstacles and not check.is_assumed:
        return check

    # A simulated START CHANNEL proves nothing, so the captured status must be RUNNING too.
    captured = connection_statuses(Network(network.snapshot.unedited), connection)
    if "RUNNING" in ends.statuses & captured:
        disproved = _check_definitions(earlier, checks).obstacles if earlier else check.obstacles
        lasting_causes = {"NO_RECEIVER"}
        if "RETRYING" in ends.statuses:
            # A neighbour on the same machine does reach localhost, while others retry.
            lasting_causes.add("LOCALHOST")
        remaining = [
            obstacle
            for obstacle in check.obstacles
            if obstacle not in disproved or obstacle.cause in lasting_causes
        ]
        check = ChannelCheck(remaining)
    certain_first = sorted(
        check.obstacles, key=lambda obstacle: obstacle.answer != ChannelAnswer.NO
    )
    return check._replace(obstacles=certain_first)


def _check_definitions(ends: ChannelPair, checks: Sequence[_Check]) -> ChannelCheck:
    """Run `checks` on a channel's two ends, and then the checks of the receiver's security."""
    obstacles = [obstacle for check in checks for obstacle in check(ends)]
    # A port that is certainly wrong explains the unknown address.
    if any(
        obstacle.cause == "PORT" and obstacle.answer == ChannelAnswer.NO for obstacle in obstacles
    ):
        obstacles = [obstacle for obstacle in obstacles if obstacle.cause != "ADDRESS"]
    if not ends.receiver:
        return ChannelCheck(obstacles)

    connection = ends.connection
    receiving_end = Entrance(connection.dest, connection.channel, remote=connection.qmgr)
    security = [check_chlauth(ends.network, ends.entrance)]
    if connection.qmgr or connection.is_automatic:
        security.append(check_authority(ends.network, receiving_end))
    else:
        obstacles += changed_user_doubts(ends.network, receiving_end)
    for result in security:
        obstacles += result.obstacles
    return ChannelCheck(obstacles, is_assumed=any(result.is_assumed for result in security))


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
    """Yield a connection for each CLUSRCVR and manual CLUSSDR with an end in `wanted`."""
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
    """Yield a connection for each SDR and SVR that has an XMITQ or a CONNAME."""
    for sender in network.snapshot.lookup(MESSAGE_CHANNELS, c.CHLTYPE, ["SDR", "SVR"]):
        qmgr = sender[c.QMGR]
        xmitq = sender[c.XMITQ]
        # Every member of a group defines a shared channel, but it runs on only one of them.
        runs_elsewhere = (
            qmgr in network.snapshot.groups and xmitq and sender not in network.senders(qmgr, xmitq)
        )
        if (xmitq or sender[c.CONNAME]) and not runs_elsewhere:
            yield Connection(qmgr, sender[c.CHANNEL], _identify_partner(network, sender))


def _clussdr_partners(network: Network, sender: Row, owners: set[str]) -> list[str]:
    """Return which of the `owners` of a CLUSRCVR with its name a manual CLUSSDR connects to.

    The best match in cluster, address and host is chosen, in that order. A tie returns several.
    """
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
        has_address = any(address in addresses for address in advertised)
        has_host = any(address.host in hosts for address in advertised)
        return bool(common_clusters), has_address, has_host

    best = max(map(score, owners))
    return [owner for owner in sorted(owners) if score(owner) == best]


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
    return owners.pop() if len(owners) == 1 else ""


def _identify_partner(network: Network, sender: Row) -> str:
    """Return the queue manager that a sender channel connects to; '' if it is not known."""
    qmgr = sender[c.QMGR]
    status = network.row(MESSAGE_CHANNEL_STATUS, qmgr, c.CHANNEL, sender[c.CHANNEL])
    linked = network.other_end(qmgr, sender[c.XMITQ] or "", status.get(c.REMOTE_QMGR, ""))
    return linked or address_owner(network, sender)


def alter_channel(row: Row, **attributes: object) -> str:
    """Return the ALTER CHANNEL command for a definition, and where to run it."""
    command = commands.alter("CHANNEL", row[c.CHANNEL], CHLTYPE=row[c.CHLTYPE], **attributes)
    return f"{command} on {row[c.QMGR]}"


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
    """Return whether each end that could open the connection is known to have no CONNAME."""
    callers = [ends.sender, ends.receiver] if ends.is_requested else [ends.sender]
    is_captured = all(
        caller[c.CONNAME] is not None or ends.network.is_scripted(caller[c.QMGR])
        for caller in callers
    )
    return is_captured and not any(caller[c.CONNAME] for caller in callers)


def _missing_receiver_obstacles(ends: ChannelPair) -> Iterator[Obstacle]:
    """Yield a certain or possible fault for a sender channel that has no matching receiver."""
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
    """Return whether a sender's XMITQ or CONNAME shows that it leads to the presumed receiver."""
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
    """Build the fault of a channel whose partner certainly lacks a receiver of its name."""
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
    if not ends.caller or ends.connection.is_automatic:
        return
    if "RETRYING" not in ends.statuses or ends.calls_group:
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
    """Return whether the first channel to a partner calls none of its `known` addresses.

    If none is known, only an address that belongs to another queue manager counts.
    """
    called = ends.entrance.qmgr
    addresses = set(ends.addresses)
    port_by_host = {address.host: address.port for address in addresses}
    is_routed = _ROUTER_PORT in port_by_host.values()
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
    """Return the addresses that a queue manager advertises, or that senders use for it."""
    snapshot = network.snapshot
    receivers = snapshot.lookup(CLUSTER_CHANNELS, c.QMGR, [qmgr])
    receiver_names = [receiver[c.CHANNEL] for receiver in receivers]
    channels = receivers + snapshot.lookup(CLUSTER_SENDERS, c.CHANNEL, receiver_names)
    own_names = (qmgr, snapshot.groups.get(qmgr))
    for (source, xmitq), dest in network.links.items():
        if dest in own_names:
            channels += network.rows(MESSAGE_CHANNELS, source, c.XMITQ, xmitq)
    return {address for channel in channels for address in parse_addresses(channel)}


def _is_unused_default(listener: Row) -> bool:
    """Return whether a listener is one of MQ's templates, without a port or a status."""
    is_template = listener[c.LISTENER].startswith("SYSTEM.DEFAULT.")
    return is_template and not listener[c.PORT] and not listener[c.STATUS]


def starts_with_qmgr(listener: Row) -> bool:
    """Return whether a listener's CONTROL makes it start with its queue manager."""
    return listener[c.CONTROL] in ("QMGR", "STARTONLY")


def check_listener(ends: ChannelPair) -> Iterator[Obstacle]:
    """Yield a fault if no running listener is known on the port in a channel's CONNAME.

    Most are only possible faults, because a listener that runmqlsr started has no definition.
    """
    old = ends.old
    # A first listener takes nothing from channels that connected without one.
    if old and not old.listeners and old.addresses == ends.addresses:
        return
    listeners = ends.called_listeners
    if not listeners:
        if ends.ports and ends.listeners and _ROUTER_PORT not in ends.ports:
            yield _wrong_port_obstacle(ends)
        return

    if any(listener[c.STATUS] == "RUNNING" for listener in listeners):
        return
    called = ends.entrance.qmgr
    listener = listeners[0]
    if listener[c.STATUS] or ends.network.captured(called, "LSSTATUS"):
        text = f"listener {listener[c.LISTENER]} on {called} is not running"
        fix = f"{_start_listener_advice(listener)} on {called}"
        yield _listener_doubt(ends, listener, text, fix)


def check_changed_listener(ends: ChannelPair) -> Iterator[Obstacle]:
    """Yield a warning if a change removes or restricts the listener that a channel calls."""
    loss = _lost_listener(ends.old, ends) if ends.old else None
    if loss:
        text = f"listener {loss.listener[c.LISTENER]} on {ends.entrance.qmgr} {loss.predicate}"
        fix = f"check that senders still connect, and run {_display_listeners(ends)}"
        yield _listener_doubt(ends, loss.listener, text, fix)


def _wrong_port_obstacle(ends: ChannelPair) -> Obstacle:
    """Build the fault of a channel whose partner listens only on other ports."""
    # A firewall can translate the port, unless it used to be the same on this host. If listeners
    # were only removed, runmqlsr may have taken over.
    old = ends.old
    is_certain = (
        old is not None
        and old.called_listeners
        and old.hosts == ends.hosts
        and not ends.listeners.keys() < old.listeners.keys()
    )
    answer = ChannelAnswer.NO if is_certain else ChannelAnswer.UNKNOWN

    open_ports = join_names(map(str, ends.listeners))
    text = f"{ends.caller_and_conname}, but {ends.entrance.qmgr} listens on port {open_ports}"
    corrected = ",".join(f"{address.host}({min(ends.listeners)})" for address in ends.addresses)
    alter = alter_channel(ends.caller, CONNAME=corrected)
    fix = f"{alter}, or start a listener on port {ends.ports[0]}"
    obstacle = ends.obstacle(answer, "PORT", text, fix, ends.caller)
    evidence = (*obstacle.evidence, *_listener_evidence(ends))
    return replace(obstacle, confirm=_display_listeners(ends), evidence=evidence)


def _listener_doubt(ends: ChannelPair, listener: Row, text: str, fix: str) -> Obstacle:
    """Build a warning about a listener of the queue manager that a channel calls."""
    return Obstacle(
        ChannelAnswer.UNKNOWN,
        cause="LISTENER",
        owner=ends.entrance.qmgr,
        object=listener[c.LISTENER],
        text=text,
        fix=fix,
        confirm=_display_listeners(ends),
        evidence=_listener_evidence(ends),
    )


def _display_listeners(ends: ChannelPair) -> str:
    """Return the command that shows the called queue manager's listeners, and where to run it."""
    return f"{commands.display('LSSTATUS', '*', 'PORT')} on {ends.entrance.qmgr}"


def _listener_evidence(ends: ChannelPair) -> tuple[tuple[Row, str], ...]:
    """Return each listener of the called queue manager, with a description of its port."""
    return tuple(
        (listener, f"listener {listener[c.LISTENER]} has PORT({port})")
        for port, listener in ends.listeners.items()
    )


def _start_listener_advice(listener: Row) -> str:
    """Return the commands that start a listener now, and with its queue manager in future."""
    start = commands.command("START", "LISTENER", listener[c.LISTENER])
    if starts_with_qmgr(listener):
        return start
    alter = commands.alter("LISTENER", listener[c.LISTENER], TRPTYPE="TCP", CONTROL="QMGR")
    return f"{start} and, so that it starts with its queue manager, {alter}"


class _ListenerLoss(NamedTuple):
    """A listener, and what a change does to it, such as "no longer listens on port 1414"."""

    listener: Row
    predicate: str


def _lost_listener(old: ChannelPair, new: ChannelPair) -> _ListenerLoss | None:
    """Return a channel's listener that a change removes or restricts, if there is one."""
    if old.called_listeners and new.listeners and not new.called_listeners:
        return None  # `check_listener` reports the port.
    for port, before in old.listeners.items():
        if not old.called_listeners:
            # It is not known which listener the channel uses, so each one counts.
            after = new.listeners.get(port)
        elif before in old.called_listeners:
            after = next(iter(new.called_listeners), None)
        else:
            continue
        if after is None:
            return _ListenerLoss(before, f"no longer listens on port {port}")
        if starts_with_qmgr(before) and not starts_with_qmgr(after):
            return _ListenerLoss(after, "no longer starts with its queue manager")
        if after[c.IPADDR] and after[c.IPADDR] != before[c.IPADDR]:
            return _ListenerLoss(after, f"now listens only on '{after[c.IPADDR]}'")
    return None


class _EndValues(NamedTuple):
    """An attribute's values at the two ends of a channel; None = not captured."""

    sending: str | None
    receiving: str | None


def _ciphers(ends: ChannelPair) -> _EndValues:
    return _EndValues(ends.network.cipher(ends.sender), ends.network.cipher(ends.receiver))


def _ciphers_conflict(one: str, other: str) -> bool:
    """Return whether two CipherSpecs certainly have no cipher in common."""
    if one == other:
        return False
    if not one or not other:
        return True  # Only one end uses TLS.
    # z/OS also accepts a CipherSpec's number, and ANY negotiates whatever the other end has.
    if any(
        cipher in ("ANY", "ANY_TLS12_OR_HIGHER") or "_" not in cipher for cipher in (one, other)
    ):
        return False
    is_same_protocol = bool(_TLS_13.fullmatch(one)) == bool(_TLS_13.fullmatch(other))
    has_alias = one.startswith("ANY") or other.startswith("ANY")
    return not (is_same_protocol and has_alias)


def check_cipher(ends: ChannelPair) -> Iterator[Obstacle]:
    """Yield a fault if a channel's ends disagree on SSLCIPH, or a warning if a new one may fail."""
    sending, receiving = _ciphers(ends)
    if sending is not None and receiving is not None and _ciphers_conflict(sending, receiving):
        at_sender = f"{commands.parameter('SSLCIPH', sending)} on {ends.sender[c.QMGR]}"
        at_receiver = f"{commands.parameter('SSLCIPH', receiving)} on {ends.receiver[c.QMGR]}"
        text = f"channel {ends.connection.channel} has {at_sender}, but {at_receiver}"
        # Never advise turning TLS off.
        if receiving:
            fix = alter_channel(ends.sender, SSLCIPH=receiving)
        else:
            fix = alter_channel(ends.receiver, SSLCIPH=sending)
        yield ends.obstacle(ChannelAnswer.NO, "SSLCIPH", text, fix, ends.sender)
    elif ends.old:
        yield from _changed_cipher_doubts(ends.old, ends)


def _changed_cipher_doubts(old: ChannelPair, new: ChannelPair) -> Iterator[Obstacle]:
    """Yield a warning for each end whose new SSLCIPH the other end, or its keys, may not suit."""
    ciphers = _ciphers(new)
    receiver_negotiates = None not in ciphers and str(ciphers.receiving).startswith("ANY")
    ends_agree = ciphers.sending == ciphers.receiving or receiver_negotiates
    for end, before, after in zip((new.sender, new.receiver), _ciphers(old), ciphers, strict=True):
        if before is None or after is None or after == before:
            continue
        qmgr = end[c.QMGR]
        setting = commands.parameter("SSLCIPH", after)
        text = f"channel {new.connection.channel} on {qmgr} now has {setting}"
        if not ends_agree:
            yield new.unconfirmed("SSLCIPH", f"{text}, which its other end may not accept", end)
        elif after and not _has_certificate(old.network, qmgr, after):
            text += f", and nothing shows that {qmgr} has a certificate for it"
            yield new.unconfirmed("SSLCIPH", text, end)


def _has_certificate(network: Network, qmgr: str, cipher: str) -> bool:
    """Return whether a queue manager already uses TLS, with the type of key that a cipher needs."""
    needs_ecdsa_key = "ECDSA" in cipher
    for name in network.definitions(qmgr, "channel"):
        used = network.cipher(network.channel(qmgr, name))
        if used and (not needs_ecdsa_key or "ECDSA" in used):
            return True
    return False


def _seqwraps(ends: ChannelPair) -> _EndValues:
    def seqwrap(end: Row) -> str | None:
        qmgr = end.get(c.QMGR, "")
        channel = end.get(c.CHANNEL, "")
        return ends.network.attribute(qmgr, "channel", channel, "SEQWRAP", _DEFAULT_SEQWRAP)

    return _EndValues(seqwrap(ends.sender), seqwrap(ends.receiver))


def check_seqwrap(ends: ChannelPair) -> Iterator[Obstacle]:
    """Yield a fault if a channel's ends disagree on SEQWRAP, or a warning if a new one may."""
    sending, receiving = _seqwraps(ends)
    if sending and receiving and sending.lstrip("0") != receiving.lstrip("0"):
        text = (
            f"channel {ends.connection.channel} has SEQWRAP({sending}) on {ends.sender[c.QMGR]}, "
            f"but SEQWRAP({receiving}) on {ends.receiver[c.QMGR]}"
        )
        # Alter the sender, unless it has MQ's default.
        if sending == _DEFAULT_SEQWRAP:
            at_fault = ends.receiver
            fix = alter_channel(at_fault, SEQWRAP=sending)
        else:
            at_fault = ends.sender
            fix = alter_channel(at_fault, SEQWRAP=receiving)
        yield ends.obstacle(ChannelAnswer.NO, "SEQWRAP", text, fix, at_fault)
    elif ends.old and sending != receiving:
        yield from _changed_seqwrap_doubts(ends.old, ends)


def _changed_seqwrap_doubts(old: ChannelPair, new: ChannelPair) -> Iterator[Obstacle]:
    """Yield a warning for each end whose SEQWRAP a change alters."""
    definitions = (new.sender, new.receiver)
    for end, before, after in zip(definitions, _seqwraps(old), _seqwraps(new), strict=True):
        if before and after and before != after:
            text = f"channel {new.connection.channel} on {end[c.QMGR]} now has SEQWRAP({after})"
            yield new.unconfirmed("SEQWRAP", f"{text}, which its other end must match", end)


def check_channel_is_started(ends: ChannelPair) -> Iterator[Obstacle]:
    """Yield a fault if a SDR or SVR channel is idle with messages waiting, or has no trigger."""
    network = ends.network
    qmgr, channel, _, is_automatic = ends.connection
    xmitq = ends.sender_or_status.get(c.XMITQ)
    if is_automatic or not xmitq:
        return
    if any(STATUS_TIERS.get(status, 1) > 1 for status in ends.statuses):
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
    """Build the fault of an idle channel that has messages waiting, or that nothing triggers."""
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
    """Return the command that shows the status of the sending end, and where to run it."""
    return f"{commands.display('CHSTATUS', ends.connection.channel)} on {ends.connection.qmgr}"


def _sender_trigger_fault(ends: ChannelPair) -> TriggerFault | None:
    """Return why the XMITQ in the sending end's definition may not trigger the channel."""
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
    """Return whether a change makes a channel without a trigger depend on a manual start."""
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
    """Return whether a channel that a change creates seems meant to be triggered."""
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


_CHECKS: Final = (
    check_channel_pair,
    check_cipher,
    check_seqwrap,
    check_loopback,
    check_listener,
    check_changed_listener,
    check_changed_address,
    check_retried_address,
    check_channel_is_started,
    check_server_trigger,
)
"""The checks of a channel's definitions, in the order in which their faults are reported."""
