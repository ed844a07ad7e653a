"""Whether a channel can start, and whether it can put a message.

`can_start` and `can_put` answer yes, no or unknown, with the evidence. A channel that is RUNNING
outweighs its definitions, except for a fault that a change introduces: it keeps its old definitions
only until it restarts. After a change, whatever the files cannot confirm is unknown too.

Source: SEMANTICS 11.
"""

import re
from collections import defaultdict
from collections.abc import Callable, Collection, Iterator
from dataclasses import dataclass, replace
from difflib import get_close_matches
from functools import cached_property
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


def trigger_fault(network: Network, qmgr: str, xmitq: str, channel: str) -> TriggerFault | None:
    """Return the first reason why a message on a transmission queue may not trigger its channel."""

    def value(keyword: str, default: str = "") -> str | None:
        return network.attribute(qmgr, "queue", xmitq, keyword, default)

    def fault(text: str, *, is_certain: bool, is_misnamed: bool = False) -> TriggerFault:
        lowest = 0 if value("TRIGMPRI", "0") not in (None, "0") else None
        settings = {"TRIGTYPE": "FIRST", "INITQ": _CHANNEL_INITQ, "TRIGDATA": channel}
        settings |= disposition(network.queue(qmgr, xmitq))
        settings |= {"PROCESS": ""} if "PROCESS(" in text else {}
        command = commands.command("ALTER", "QLOCAL", xmitq, "TRIGGER", **settings, TRIGMPRI=lowest)
        initiation = network.queue(qmgr, _CHANNEL_INITQ)
        if initiation and (initiation[c.QGET] or not initiation[c.PUT_ENABLED]):
            command += f" and {commands.alter('QLOCAL', _CHANNEL_INITQ, GET=True, PUT=True)}"
        return TriggerFault(f"{xmitq} {text}", f"{command} on {qmgr}", is_certain, is_misnamed)

    if not xmitq:
        display = f"{commands.display('CHANNEL', channel, 'XMITQ')} on {qmgr}"
        return TriggerFault("its transmission queue is not known", display, is_certain=False)
    if not network.queue(qmgr, xmitq).get(c.TRIGGERED):
        is_known = network.is_scripted(qmgr) or value("TRIGTYPE", "FIRST") is not None
        return fault("does not trigger it", is_certain=is_known)
    kind, initq, data = value("TRIGTYPE", "FIRST"), value("INITQ"), value("TRIGDATA")
    target = network.queue(qmgr, initq or "")
    misnamed = {
        f"has {commands.parameter(x, name)}, which is not defined": True
        for x, of in (("INITQ", "queue"), ("PROCESS", "process"))
        if (name := value(x)) and exists(network, qmgr, of, name) is False
    }
    setting = commands.parameter("TRIGDATA", data or "")
    process = value("PROCESS") if data == "" else ""
    if process:
        data = network.attribute(qmgr, "process", process, "USERDATA")
        setting = f"PROCESS({process}) with {commands.parameter('USERDATA', data or '')}"
    # If neither names a channel, the channel initiator looks for one that serves the queue.
    if data and data != channel:
        is_standby = network.channel(qmgr, data).get(c.XMITQ) == xmitq
        misnamed[f"has {setting}"] = not is_standby
    reasons = {
        "has TRIGTYPE(NONE)": kind == "NONE",
        "has no INITQ": initq == "",
        f"has INITQ({initq}), which is disabled": target
        and (target[c.QGET] or not target[c.PUT_ENABLED]),
        **dict.fromkeys(misnamed, True),
    }
    doubts = {
        f"has PROCESS({process}), whose USERDATA is not stored": process
        and network.is_secret(qmgr, "process", process, "USERDATA"),
        f"has INITQ({initq}), which needs a channel initiator of its own": initq
        and initq != _CHANNEL_INITQ,
        f"triggers only at a depth of {value('TRIGDPTH', '1')}": kind == "DEPTH",
        f"triggers only from priority {value('TRIGMPRI')}": value("TRIGMPRI", "0")
        not in (None, "0"),
    }
    text = next((x for x, holds in (reasons | doubts).items() if holds), None)
    return (
        None
        if text is None
        else fault(text, is_certain=text in reasons, is_misnamed=misnamed.get(text, False))
    )


RECEIVERS: Final = ("RCVR", "RQSTR")
NEGOTIATED: Final = ("CHLAUTH", "SEQWRAP", "SSLCIPH")
"""The faults that MQ looks for only when a channel connects."""
_DEFAULT_PORT: Final = 1414
_ROUTER_PORT: Final = 443
"""A sender that names this port goes through a router, such as that of OpenShift."""
_ADDRESS: Final = re.compile(r"([^(]*)(?:\(([0-9]{1,5})\))?")
_LOOPBACK: Final = re.compile(r"localhost(\.localdomain)?|127\.[\d.]+|::1|0\.0\.0\.0")
_TLS_13: Final = re.compile(r"ANY_TLS13.*|TLS_(AES|CHACHA20)_.*")

Address = tuple[str, int]


class Connection(NamedTuple):
    """A channel between two queue managers, either of which is blank if it is not known.

    `is_automatic` means that MQ defines the sending end from the CLUSRCVR.
    """

    qmgr: str
    channel: str
    dest: str
    is_automatic: bool = False


@dataclass(frozen=True)
class _Ends:
    """The definitions at both ends of a connection. A row is empty if the snapshot lacks it."""

    network: Network
    connection: Connection
    earlier: "_Ends | None" = None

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
    def old(self) -> "_Ends | None":
        """A channel's two ends before the simulated change; None without one, or if it is new."""
        old = self.earlier
        is_outside = not self.connection.qmgr
        return old if old and (old.receiver if is_outside else old.sender) else None

    @property
    def is_replacement(self) -> bool:
        """Whether this is a new channel between queue managers that were already connected."""
        qmgr, _, dest, _ = self.connection
        links = self.earlier.network.links.items() if self.earlier and not self.old else ()
        return any((x, other) == (qmgr, dest) for (x, _), other in links)

    @property
    def is_requested(self) -> bool:
        """Whether the channel is a SVR/RQSTR pair, so that the receiving end connects."""
        return (self.sender.get(c.CHLTYPE), self.receiver.get(c.CHLTYPE)) == ("SVR", "RQSTR")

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
        return _parse_addresses(self.caller)

    @cached_property
    def listeners(self) -> dict[int, Row]:
        """The listeners of the queue manager that accepts the connection, by port."""
        rows = [
            x
            for x in self.network.snapshot.lookup(LISTENERS, c.QMGR, [self.entrance.qmgr])
            if x[c.PORT] or x[c.STATUS] or not x[c.LISTENER].startswith("SYSTEM.DEFAULT.")
        ]
        rows.sort(key=lambda x: (x[c.STATUS] == "RUNNING", _starts_with_qmgr(x)))
        return {x[c.PORT] or _DEFAULT_PORT: x for x in rows}

    @property
    def matching(self) -> list[Row]:
        """The accepting queue manager's listeners on a port that the channel's CONNAME names."""
        return [self.listeners[x] for _, x in self.addresses if x in self.listeners]

    @cached_property
    def statuses(self) -> set[str]:
        """The statuses of the channel's sending end."""
        return connection_statuses(self.network, self.connection)

    @property
    def calling(self) -> str:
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

    def obstacle(self, answer: ChannelAnswer, cause: str, text: str, fix: str, at: Row) -> Obstacle:
        """Build the report of a fault in the channel definition `at`, with its fix and evidence."""
        rows = {id(x): x for x in (at, self.sender, self.receiver) if x}.values()
        evidence = tuple((x, f"{x[c.CHLTYPE]} {x[c.CHANNEL]} on {x[c.QMGR]}") for x in rows)
        return Obstacle(answer, cause, at[c.QMGR], at[c.CHANNEL], text, fix, self.ping, evidence)

    def unconfirmed(self, cause: str, text: str, at: Row) -> Obstacle:
        """Build a warning that a changed channel attribute must be tested by connecting."""
        return self.obstacle(ChannelAnswer.UNKNOWN, cause, text, f"check it with {self.ping}", at)


def connection_statuses(network: Network, connection: Connection) -> set[str]:
    """Return the statuses of a channel's sending end, or of all ends if the sender is unknown."""
    qmgr, channel, dest, _ = connection
    tables = (CHANNEL_STATUS, MESSAGE_CHANNEL_STATUS)
    if qmgr:
        own = network.rows(CHANNEL_STATUS, qmgr, c.CHANNEL, channel)
        return {x[c.STATUS] or "" for x in (*own, *network.channel_statuses(qmgr, channel))}
    rows = (x for y in tables for x in network.snapshot.lookup(y, c.CHANNEL, [channel]))
    return {x[c.STATUS] or "" for x in rows if dest == x[c.QMGR] or x[c.REMOTE_QMGR] in ("", dest)}


@cached_per_network
def can_start(network: Network, connection: Connection) -> ChannelCheck:
    """Return whether the definitions let a channel start, whatever its status is now."""
    qmgr, _, dest, is_automatic = connection
    if not (is_automatic and qmgr):
        return _run_checks(network, connection, _CHECKS)
    # All senders use the CLUSRCVR's address, so it is checked only once.
    anyone = connection._replace(qmgr="")
    check = can_start(network, anyone)
    if has_qmgrmap_rules(network, dest) or (
        network.before and has_qmgrmap_rules(network.before, dest)
    ):
        specific = _run_checks(network, connection, ())
        shared = [x for x in check.obstacles if x.cause not in ("CHLAUTH", "AUTHORITY")]
        check = ChannelCheck([*shared, *specific.obstacles], specific.is_assumed)
    if (
        check.obstacles
        and not network.before
        and "RUNNING" in connection_statuses(network, connection)
    ):
        return ChannelCheck()
    return check


def can_put(network: Network, connection: Connection, put: Put) -> ChannelCheck:
    """Check whether a receiving channel's user may put a message; the result has any warnings."""
    qmgr, channel, dest, _ = connection
    if put.object_type == ObjectType.TOPIC or put.object_name == ANY_QUEUE:
        return ChannelCheck()
    name, object_qmgr = put.object_name, put.object_qmgr
    queues: tuple[str, ...] = (name,)
    if object_qmgr not in ("", dest) or not network.queue(dest, name):
        # Which of these MQ checks for a message in transit depends on qm.ini.
        alias = network.queue(dest, object_qmgr)
        others = (object_qmgr, alias.get(c.XMITQ), alias.get(c.RQMNAME), SCTQ)
        queues = (name, *filter(None, others))
    return check_authority(network, Entrance(dest, channel, qmgr), queues)


def _run_checks(
    network: Network,
    connection: Connection,
    checks: tuple[Callable[[_Ends], Iterator[Obstacle]], ...],
) -> ChannelCheck:
    """Run `checks`, CHLAUTH and authority checks on a channel, and return its faults.

    A channel that is RUNNING disproves most faults, except those that a change introduces.
    """

    def inspect(ends: _Ends) -> ChannelCheck:
        found = [x for check in checks for x in check(ends)]
        dest = Entrance(connection.dest, connection.channel, connection.qmgr)
        if any((x.cause, x.answer) == ("PORT", ChannelAnswer.NO) for x in found):
            found = [x for x in found if x.cause != "ADDRESS"]
        if not ends.receiver:
            return ChannelCheck(found)
        parts = [check_chlauth(ends.network, ends.entrance)]
        if connection.qmgr or connection.is_automatic:
            parts.append(check_authority(ends.network, dest))
        else:
            found += changed_user_doubts(ends.network, dest)
        found += (x for part in parts for x in part.obstacles)
        return ChannelCheck(found, any(x.is_assumed for x in parts))

    earlier = _Ends(network.before, connection) if network.before else None
    ends = _Ends(network, connection, earlier)
    check = inspect(ends)
    if not (check.obstacles or check.is_assumed):
        return check
    # A simulated START CHANNEL proves nothing.
    captured = connection_statuses(Network(network.snapshot.unedited), connection)
    if "RUNNING" in ends.statuses & captured:
        old = inspect(earlier).obstacles if earlier else check.obstacles
        # A neighbour on the same machine does reach localhost.
        lasting = ("NO_RECEIVER", "LOCALHOST" if "RETRYING" in ends.statuses else "")
        check = ChannelCheck([x for x in check.obstacles if x not in old or x.cause in lasting])
    return check._replace(
        obstacles=sorted(check.obstacles, key=lambda x: x.answer != ChannelAnswer.NO)
    )


def list_connections(network: Network, ends: Collection[str] = ()) -> Iterator[Connection]:
    """Yield the channel, sending and receiving queue manager of each connection in a snapshot.

    There is one for each CLUSRCVR, SDR and SVR, and each manual CLUSSDR that has a CLUSRCVR.
    With `ends`, only those to or from these queue managers are yielded.
    """
    snapshot, qmgrs = network.snapshot, sorted(network.defined)
    wanted = {*(ends or qmgrs)}
    receivers: dict[str, set[str]] = defaultdict(set)
    for row in snapshot.lookup(CLUSTER_CHANNELS, c.QMGR, qmgrs):
        receivers[row[c.CHANNEL]].add(row[c.QMGR])
    for channel, owners in receivers.items():
        yield from (Connection("", channel, x, is_automatic=True) for x in sorted(owners & wanted))
    manual = {(x[c.QMGR], x[c.CHANNEL]) for x in snapshot.lookup(CLUSTER_SENDERS, c.QMGR, qmgrs)}
    for qmgr, channel in sorted(manual):
        if qmgr not in wanted and wanted.isdisjoint(receivers[channel]):
            continue
        partners = _clussdr_partners(network, network.channel(qmgr, channel), receivers[channel])
        yield from (Connection(qmgr, channel, x) for x in partners)
    for row in snapshot.lookup(MESSAGE_CHANNELS, c.CHLTYPE, ["SDR", "SVR"]):
        is_twin = (
            row[c.QMGR] in snapshot.groups
            and row[c.XMITQ]
            and row not in network.senders(row[c.QMGR], row[c.XMITQ])
        )
        if (row[c.XMITQ] or row[c.CONNAME]) and not is_twin:
            found = Connection(row[c.QMGR], row[c.CHANNEL], _identify_partner(network, row))
            yield from [found] if not ends or wanted & {found.qmgr, found.dest} else ()


def _clussdr_partners(network: Network, sender: Row, owners: set[str]) -> list[str]:
    """Return which of the `owners` of a CLUSRCVR with its name a manual CLUSSDR connects to.

    The best match in cluster, address and host is chosen, in that order. A tie returns several.
    """
    if len(owners) <= 1:
        return [*owners]
    addresses = {*_parse_addresses(sender)}
    hosts = {host for host, _ in addresses}

    def clusters(table: Table, qmgr: str) -> set[str]:
        return {x[c.CLUSTER] for x in network.rows(table, qmgr, c.CHANNEL, sender[c.CHANNEL])}

    def match(owner: str) -> tuple[bool, bool, bool]:
        advertised = _parse_addresses(network.channel(owner, sender[c.CHANNEL]))
        return (
            bool(clusters(CLUSTER_SENDERS, sender[c.QMGR]) & clusters(CLUSTER_CHANNELS, owner)),
            not addresses.isdisjoint(advertised),
            any(host in hosts for host, _ in advertised),
        )

    best = max(map(match, owners))
    return [x for x in sorted(owners) if match(x) == best]


def _parse_addresses(row: Row) -> list[Address]:
    """Return the (host, port) pairs in a channel's CONNAME."""
    found = map(_ADDRESS.fullmatch, split_conname(row.get(c.CONNAME)))
    return [(x[1], int(x[2] or _DEFAULT_PORT)) for x in found if x]


@cached_per_network
def _advertisers(network: Network) -> dict[Address, set[str]]:
    """Map each address that a CLUSRCVR advertises to its queue managers."""
    owners = defaultdict(set)
    for row in network.snapshot.lookup(CLUSTER_CHANNELS, c.QMGR, sorted(network.defined)):
        for address in _parse_addresses(row):
            owners[address].add(row[c.QMGR])
    return dict(owners)


def _address_owner(network: Network, sender: Row) -> str:
    """Return the one other queue manager that advertises a sender's address, if there is one."""
    owners = {x for y in _parse_addresses(sender) for x in _advertisers(network).get(y, ())}
    owners -= {sender[c.QMGR]}
    return min(owners) if len(owners) == 1 else ""


def _identify_partner(network: Network, sender: Row) -> str:
    """Return the queue manager that a sender channel connects to; '' if it is not known."""
    qmgr = sender[c.QMGR]
    status = network.row(MESSAGE_CHANNEL_STATUS, qmgr, c.CHANNEL, sender[c.CHANNEL])
    linked = network.other_end(qmgr, sender[c.XMITQ] or "", status.get(c.REMOTE_QMGR, ""))
    return linked or _address_owner(network, sender)


def _alter_channel(row: Row, **attributes: object) -> str:
    """Return the ALTER CHANNEL command for a definition, and where to run it."""
    command = commands.alter("CHANNEL", row[c.CHANNEL], CHLTYPE=row[c.CHLTYPE], **attributes)
    return f"{command} on {row[c.QMGR]}"


def _check_channel_pair(ends: _Ends) -> Iterator[Obstacle]:
    """Yield a fault if a SDR or SVR has no matching receiver, or neither end has a CONNAME."""
    network, sender, receiver = ends.network, ends.sender, ends.receiver
    qmgr, channel, dest, is_automatic = ends.connection
    if is_automatic or not qmgr or sender.get(c.CHLTYPE) == "CLUSSDR":
        return
    if dest and receiver.get(c.CHLTYPE) not in RECEIVERS:
        yield from _missing_receiver_obstacles(ends)
    elif receiver and sender.get(c.CHLTYPE) == "SVR":
        callers = (sender, receiver) if ends.is_requested else (sender,)
        is_known = all(x[c.CONNAME] is not None or network.is_scripted(x[c.QMGR]) for x in callers)
        if is_known and not any(x[c.CONNAME] for x in callers):
            text = (
                f"nothing can start channel {channel}: it is a SVR on {qmgr} and a "
                f"{receiver[c.CHLTYPE]} on {dest}, and {ends.caller[c.QMGR]} has no CONNAME for it"
            )
            yield ends.obstacle(
                ChannelAnswer.NO,
                "PAIR",
                text,
                _alter_channel(ends.caller, CONNAME=...),
                ends.caller,
            )


def _missing_receiver_obstacles(ends: _Ends) -> Iterator[Obstacle]:
    """Yield a certain or possible fault for a sender channel that has no matching receiver."""
    network, (qmgr, channel, dest, _) = ends.network, ends.connection
    sender = ends.sender or network.row(MESSAGE_CHANNEL_STATUS, qmgr, c.CHANNEL, channel)
    is_linked = (qmgr, sender.get(c.XMITQ)) in network.links
    is_partner = is_linked or dest in (
        sender.get(c.XMITQ),
        sender and _address_owner(network, sender),
    )
    if group := network.snapshot.groups.get(dest):
        old = ends.old
        had_receiver = bool(old and old.receiver and old.addresses == ends.addresses)
        is_known = all(map(network.has_all_channels, network.snapshot.groups.named(group)))
        is_partner = is_partner or had_receiver or (is_known and group == sender.get(c.XMITQ))
    is_missing = network.has_all_channels(dest) and not network.snapshot.qmgr(dest).get(c.CHAD)
    if is_partner and (is_missing or ends.receiver):
        text = f"channel {channel} cannot start, because {dest} has no receiver of that name"
        if ends.receiver:
            text += f". Its {channel} has CHLTYPE({ends.receiver[c.CHLTYPE]}), and must be replaced"
        elif similar := _similar_receiver(network, dest, channel):
            text += f". It has one named {similar}"
        cipher = sender.get(c.SSLCIPH) or None
        others = (network.channel(x, channel) for x in network.snapshot.groups.members(dest))
        scope = "GROUP" if ends.calls_group and not any(others) else None
        define = commands.define("CHANNEL", channel, CHLTYPE="RCVR", SSLCIPH=cipher, QSGDISP=scope)
        fix = f"{define} on {dest}"
        yield replace(ends.obstacle(ChannelAnswer.NO, "NO_RECEIVER", text, fix, sender), owner=dest)
    elif not is_linked:
        text = f"the snapshot has no receiver for channel {channel} of {qmgr}"
        fix = f"ingest the output of {commands.display('CHANNEL', '*', 'ALL')} from its other end"
        yield Obstacle(ChannelAnswer.UNKNOWN, "NO_RECEIVER", qmgr, channel, text, fix)


def _similar_receiver(network: Network, qmgr: str, channel: str) -> str:
    """Return the name of an unpaired receiver channel that resembles `channel`, or ''."""
    receivers = (x for y in RECEIVERS for x in network.rows(MESSAGE_CHANNELS, qmgr, c.CHLTYPE, y))
    namesakes = (
        network.snapshot.lookup(MESSAGE_CHANNELS, c.CHANNEL, [x[c.CHANNEL]]) for x in receivers
    )
    unpaired = {x[0][c.CHANNEL].upper(): x[0][c.CHANNEL] for x in namesakes if len(x) == 1}
    return "".join(unpaired[x] for x in get_close_matches(channel.upper(), unpaired, 1))


def _check_loopback(ends: _Ends) -> Iterator[Obstacle]:
    """Yield a warning if a channel's CONNAME is localhost while other members use real hosts."""
    called, is_automatic = ends.entrance.qmgr, ends.connection.is_automatic
    if not (called and ends.addresses and all(_LOOPBACK.fullmatch(x) for x, _ in ends.addresses)):
        return
    where = (c.CLUSTER, ends.caller[c.CLUSTER]) if is_automatic else (c.QMGR, *ends.connection[::2])
    hosts = _real_hosts(ends.network, *where)
    if len(hosts) > (not is_automatic and "RETRYING" not in ends.statuses):
        text = (
            f"{ends.calling}, but other queue managers are on {join_names(hosts)}. A sender "
            f"connects to its own machine instead of {called}"
        )
        fix = f"{_alter_channel(ends.caller, CONNAME=...)}, with the real address of {called}"
        yield ends.obstacle(ChannelAnswer.UNKNOWN, "LOCALHOST", text, fix, ends.caller)


@cached_per_network
def _real_hosts(network: Network, column: str, *values: str) -> set[str]:
    """Return the hosts, other than localhost, in the CONNAMEs of the selected CLUSRCVRs."""
    rows = network.snapshot.lookup(CLUSTER_CHANNELS, column, values)
    return {x for row in rows for x, _ in _parse_addresses(row) if x and not _LOOPBACK.fullmatch(x)}


def _check_address(ends: _Ends) -> Iterator[Obstacle]:
    """Yield a warning if a CONNAME changes to an unknown address, or retries at an unlisted one."""
    called, new = ends.entrance.qmgr, {*ends.addresses}
    if not ends.caller:
        return
    if ends.earlier and _is_unproven_address(ends, ends.earlier):
        text = f"{ends.calling}, and nothing shows that {called or 'its partner'} answers there"
        yield ends.unconfirmed("ADDRESS", text, ends.caller)
    if ends.connection.is_automatic or "RETRYING" not in ends.statuses or ends.calls_group:
        return
    rows = ends.network.snapshot.lookup(CLUSTER_CHANNELS, c.QMGR, [called])
    real = {
        x: row
        for row in rows
        for x in _parse_addresses(row)
        if not _LOOPBACK.fullmatch(x[0] or "::1")
    }
    if real and new.isdisjoint(real):
        conname = real[min(real)][c.CONNAME]
        text = f"{ends.calling} and retries, but {called} advertises {conname}"
        fix = _alter_channel(ends.caller, CONNAME=conname)
        yield ends.obstacle(ChannelAnswer.UNKNOWN, "ADDRESS", text, fix, ends.caller)


def _is_unproven_address(ends: _Ends, earlier: _Ends) -> bool:
    """Return whether a new or changed channel calls an address that its partner is not known at."""
    called, new, old = ends.entrance.qmgr, {*ends.addresses}, {*earlier.addresses}
    known = old | _known_addresses(earlier.network, called)
    known |= {(host, port) for host, _ in known for port in ends.listeners}
    if ends.old or ends.is_replacement:
        return not (old <= new if old else not ends.is_replacement) and known.isdisjoint(new - old)
    if not (called and new) or ends.connection.is_automatic or _ROUTER_PORT in dict(new).values():
        return False
    known |= {x for x, owners in _advertisers(ends.network).items() if called in owners}
    # A wrong port on the right host is reported with the listeners.
    known |= {x for x in new if ends.listeners and x[0] in dict(known)}
    if any(x and not _LOOPBACK.fullmatch(x) for x, _ in known):
        return known.isdisjoint(new)
    others = earlier.network.defined - {called}
    return any((new - known) & _known_addresses(earlier.network, x) for x in others)


@cached_per_network
def _known_addresses(network: Network, qmgr: str) -> set[Address]:
    """Return the addresses that a queue manager advertises, or that senders use for it."""
    rows = network.snapshot.lookup(CLUSTER_CHANNELS, c.QMGR, [qmgr])
    rows += network.snapshot.lookup(CLUSTER_SENDERS, c.CHANNEL, [x[c.CHANNEL] for x in rows])
    names = (qmgr, network.snapshot.groups.get(qmgr))
    for sender in (x for x, other in network.links.items() if other in names):
        rows += network.rows(MESSAGE_CHANNELS, sender[0], c.XMITQ, sender[1])
    return {x for row in rows for x in _parse_addresses(row)}


def _starts_with_qmgr(listener: Row) -> bool:
    """Return whether a listener's CONTROL makes it start with its queue manager."""
    return listener[c.CONTROL] in ("QMGR", "STARTONLY")


def _check_listener(ends: _Ends) -> Iterator[Obstacle]:
    """Yield faults if no running listener is known on the port in a channel's CONNAME.

    Most are only possible faults, because a listener that runmqlsr started has no definition.
    """
    called, old, ports = ends.entrance.qmgr, ends.old, [x for _, x in ends.addresses]
    confirm = f"{commands.display('LSSTATUS', '*', 'PORT')} on {called}"
    evidence = tuple(
        (x, f"listener {x[c.LISTENER]} has PORT({y})") for y, x in ends.listeners.items()
    )

    def about(listener: Row, text: str, fix: str) -> Obstacle:
        name = listener[c.LISTENER]
        return Obstacle(
            ChannelAnswer.UNKNOWN, "LISTENER", called, name, text, fix, confirm, evidence
        )

    # A first listener takes nothing from channels that connected without one.
    is_first = old and not old.listeners and old.addresses == ends.addresses
    is_routed = _ROUTER_PORT in ports
    if ports and ends.listeners and not (ends.matching or is_first or is_routed):
        # A firewall can translate the port, unless it used to be the same on this host.
        hosts = [{x for x, _ in y.addresses} for y in (ends, old or ends)]
        is_certain = old and old.matching and hosts[0] == hosts[1]
        is_certain = is_certain and not (old and ends.listeners.keys() < old.listeners.keys())
        corrected = ",".join(f"{host}({min(ends.listeners)})" for host, _ in ends.addresses)
        text = (
            f"{ends.calling}, but {called} listens on port {join_names(map(str, ends.listeners))}"
        )
        alter = _alter_channel(ends.caller, CONNAME=corrected)
        fix = f"{alter}, or start a listener on port {ports[0]}"
        answer = ChannelAnswer.NO if is_certain else ChannelAnswer.UNKNOWN
        found = ends.obstacle(answer, "PORT", text, fix, ends.caller)
        yield replace(found, confirm=confirm, evidence=(*found.evidence, *evidence))
    elif ends.matching and not is_first and all(x[c.STATUS] != "RUNNING" for x in ends.matching):
        listener = ends.matching[0]
        if listener[c.STATUS] or ends.network.captured(called, "LSSTATUS"):
            text = f"listener {listener[c.LISTENER]} on {called} is not running"
            yield about(listener, text, f"{_start_listener_advice(listener)} on {called}")
    if old and (loss := _lost_listener(old, ends)):
        text = f"listener {loss[0][c.LISTENER]} on {called} {loss[1]}"
        yield about(loss[0], text, f"check that senders still connect, and run {confirm}")


def _start_listener_advice(listener: Row) -> str:
    """Return the commands that start a listener now, and with its queue manager in future."""
    start = commands.command("START", "LISTENER", listener[c.LISTENER])
    if _starts_with_qmgr(listener):
        return start
    alter = commands.alter("LISTENER", listener[c.LISTENER], TRPTYPE="TCP", CONTROL="QMGR")
    return f"{start} and, so that it starts with its queue manager, {alter}"


def _lost_listener(old: _Ends, new: _Ends) -> tuple[Row, str] | None:
    """Return a channel's listener that a change removes or restricts, and a phrase for how."""
    if old.matching and new.listeners and not new.matching:
        return None  # The port is reported.
    for port, was in old.listeners.items():
        if old.matching and was not in old.matching:
            continue
        now = next(iter(new.matching), None) if old.matching else new.listeners.get(port)
        if now is None:
            return was, f"no longer listens on port {port}"
        if _starts_with_qmgr(was) and not _starts_with_qmgr(now):
            return now, "no longer starts with its queue manager"
        if now[c.IPADDR] and now[c.IPADDR] != was[c.IPADDR]:
            return now, f"now listens only on '{now[c.IPADDR]}'"
    return None


def _ciphers_conflict(one: str, other: str) -> bool:
    """Return whether two CipherSpecs certainly have no cipher in common."""
    if one == other or not (one and other):
        return one != other
    # z/OS also accepts a CipherSpec's number, and ANY negotiates whatever the other end has.
    if any(x in ("ANY", "ANY_TLS12_OR_HIGHER") or "_" not in x for x in (one, other)):
        return False
    is_same_protocol = bool(_TLS_13.fullmatch(one)) == bool(_TLS_13.fullmatch(other))
    return not (is_same_protocol and any(x.startswith("ANY") for x in (one, other)))


def _check_cipher(ends: _Ends) -> Iterator[Obstacle]:
    """Yield a fault if a channel's ends disagree on SSLCIPH, or a warning if a new one may fail."""
    network, old, channel = ends.network, ends.old, ends.connection.channel
    rows = (ends.sender, ends.receiver)
    sending, receiving = map(network.cipher, rows)
    if sending is not None and receiving is not None and _ciphers_conflict(sending, receiving):
        here, there = (commands.parameter("SSLCIPH", x) for x in (sending, receiving))
        text = (
            f"channel {channel} has {here} on {rows[0][c.QMGR]}, but {there} on {rows[1][c.QMGR]}"
        )
        # Never advise turning TLS off.
        fix = _alter_channel(rows[not receiving], SSLCIPH=receiving or sending)
        yield ends.obstacle(ChannelAnswer.NO, "SSLCIPH", text, fix, rows[0])
        return
    earlier = (
        [old.network.cipher(x) for x in (old.sender, old.receiver)] if old else [sending, receiving]
    )
    for row, was, now in zip(rows, earlier, (sending, receiving), strict=True):
        if old is None or was is None or now in (None, was):
            continue
        text = f"channel {channel} on {row[c.QMGR]} now has {commands.parameter('SSLCIPH', now)}"
        if sending != receiving and (
            None in (sending, receiving) or not str(receiving).startswith("ANY")
        ):
            yield ends.unconfirmed("SSLCIPH", f"{text}, which its other end may not accept", row)
        elif now and not _has_certificate(old.network, row[c.QMGR], now):
            text += f", and nothing shows that {row[c.QMGR]} has a certificate for it"
            yield ends.unconfirmed("SSLCIPH", text, row)


def _has_certificate(network: Network, qmgr: str, cipher: str) -> bool:
    """Return whether a queue manager already uses TLS, with the type of key that a cipher needs."""
    rows = (network.channel(qmgr, x) for x in network.definitions(qmgr, "channel"))
    return any(x and ("ECDSA" in x or "ECDSA" not in cipher) for x in map(network.cipher, rows))


def _check_seqwrap(ends: _Ends) -> Iterator[Obstacle]:
    """Yield a fault if a channel's ends disagree on SEQWRAP, or a warning if a new one may."""

    def values(side: _Ends) -> list[str | None]:
        names = ((x.get(c.QMGR, ""), x.get(c.CHANNEL, "")) for x in (side.sender, side.receiver))
        return [side.network.attribute(x, "channel", y, "SEQWRAP", "999999999") for x, y in names]

    (sending, receiving), rows = values(ends), (ends.sender, ends.receiver)
    channel = ends.connection.channel
    if sending and receiving and sending.lstrip("0") != receiving.lstrip("0"):
        text = (
            f"channel {channel} has SEQWRAP({sending}) on {rows[0][c.QMGR]}, but "
            f"SEQWRAP({receiving}) on {rows[1][c.QMGR]}"
        )
        at = int(sending == "999999999")
        fix = _alter_channel(rows[at], SEQWRAP=sending if at else receiving)
        yield ends.obstacle(ChannelAnswer.NO, "SEQWRAP", text, fix, rows[at])
    elif ends.old and sending != receiving:
        for row, was, now in zip(rows, values(ends.old), (sending, receiving), strict=True):
            if was and now and was != now:
                text = f"channel {channel} on {row[c.QMGR]} now has SEQWRAP({now})"
                yield ends.unconfirmed("SEQWRAP", f"{text}, which its other end must match", row)


def _check_channel_is_started(ends: _Ends) -> Iterator[Obstacle]:
    """Yield a fault if a SDR or SVR channel is idle with messages waiting, or has no trigger."""
    network, (qmgr, channel, _, is_automatic) = ends.network, ends.connection
    sender = ends.sender or network.row(MESSAGE_CHANNEL_STATUS, qmgr, c.CHANNEL, channel)
    xmitq = sender.get(c.XMITQ)
    if is_automatic or not xmitq or any(STATUS_TIERS.get(x, 1) > 1 for x in ends.statuses):
        return
    is_waiting = ends.receiver.get(c.CHLTYPE) == "RQSTR" or (
        sender[c.CHLTYPE] == "SVR" and not (ends.receiver and sender[c.CONNAME])
    )
    fault = None if is_waiting else trigger_fault(network, qmgr, xmitq, channel)
    queue = network.row(QUEUE_STATUS, qmgr, c.QUEUE, xmitq)
    depth, readers = queue.get(c.CURDEPTH), input_handles(network.snapshot, qmgr, xmitq)
    is_captured = all(network.captured(x, "CHSTATUS") for x in network.snapshot.hosts(qmgr, xmitq))
    is_idle = "RUNNING" not in ends.statuses and not readers
    is_idle = is_idle and bool(ends.statuses or readers == 0 or is_captured)
    confirm = f"{commands.display('CHSTATUS', channel)} on {qmgr}"
    rows = (
        (network.queue(qmgr, xmitq), f"transmission queue {xmitq}"),
        (queue, f"CURDEPTH({depth})"),
    )
    if is_idle and (depth or (fault and fault.is_certain)):
        facts = [f"{xmitq} has CURDEPTH({depth})"] if depth else []
        facts += [fault.text] if fault else []
        text = f"channel {channel} on {qmgr} is not running, and {', and '.join(facts)}"
        where = ends.connection.dest if ends.is_requested else qmgr
        fix = f"{commands.start_channel(channel)} on {where}"
        if fault:  # START CHANNEL lasts only until the channel is next idle.
            fix = f"run {fault.fix}, so that messages start the channel. Then run {fix}"
        # A trigger may have just fired, and a requester calls when it chooses to.
        is_certain = (fault and fault.is_certain) or (readers == 0 and not is_waiting)
        answer = ChannelAnswer.NO if is_certain else ChannelAnswer.UNKNOWN
        evidence = rows if depth else rows[:1]
        yield Obstacle(answer, "CHANNEL_DOWN", qmgr, channel, text, fix, confirm, evidence)
    elif fault and (fault.is_misnamed or _now_needs_manual_start(ends, fault)):
        text = f"nothing may start channel {channel} on {qmgr} once it is idle: {fault.text}"
        fix = f"check that something else starts it, or run {fault.fix}"
        yield Obstacle(
            ChannelAnswer.UNKNOWN, "TRIGGER", qmgr, channel, text, fix, confirm, rows[:1]
        )


def _check_server_trigger(ends: _Ends) -> Iterator[Obstacle]:
    """Yield a warning if a change takes the CONNAME or trigger from a triggered SVR channel."""
    (qmgr, channel, *_), old = ends.connection, ends.old
    if not (old and old.sender.get(c.CHLTYPE) == "SVR" and old.sender[c.CONNAME]):
        return
    if not ends.sender or (ends.receiver and not ends.is_requested):
        return  # The other checks treat it as a sender.
    was, now = (
        trigger_fault(x.network, qmgr, x.sender.get(c.XMITQ) or "", channel) for x in (old, ends)
    )
    if not was and (now or {*_parse_addresses(old.sender)} - {*_parse_addresses(ends.sender)}):
        text = f"messages may no longer start the server channel {channel} on {qmgr}"
        fix = "check that its requester starts it, or restore its CONNAME and trigger"
        confirm = f"{commands.display('CHSTATUS', channel)} on {qmgr}"
        yield Obstacle(ChannelAnswer.UNKNOWN, "TRIGGER", qmgr, channel, text, fix, confirm)


def _now_needs_manual_start(ends: _Ends, fault: TriggerFault) -> bool:
    """Return whether a change makes a channel without a trigger depend on a manual start."""
    qmgr, channel, *_ = ends.connection
    if (old := ends.old) is None:
        if ends.is_replacement or not ends.earlier:
            return ends.is_replacement and "RUNNING" not in ends.statuses
        # Some sites start all senders by other means, and then no queue is triggered.
        network = ends.network
        xmitqs = network.snapshot.grouped(MESSAGE_CHANNELS, qmgr, c.XMITQ)
        is_usual = any(network.queue(qmgr, x or "").get(c.TRIGGERED) for x in xmitqs)
        return is_usual and network.attribute(qmgr, "channel", channel, "DISCINT") != "0"
    was = trigger_fault(old.network, qmgr, old.sender.get(c.XMITQ) or "", channel)
    if was is None or old.receiver.get(c.CHLTYPE) == "RQSTR":
        return True
    texts = (x.network.attribute(qmgr, "channel", channel, "DISCINT", "6000") for x in (old, ends))
    before, now = (int(x) or float("inf") if x and x.isdecimal() else None for x in texts)
    return (not was.is_certain and was.text != fault.text) or bool(before and now and now < before)


_CHECKS: Final = (
    _check_channel_pair,
    _check_cipher,
    _check_seqwrap,
    _check_loopback,
    _check_listener,
    _check_address,
    _check_channel_is_started,
    _check_server_trigger,
)
