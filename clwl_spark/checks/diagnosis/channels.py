"""Find the channels that are down, and the definitions that keep a channel from starting."""

import re
from collections import defaultdict
from collections.abc import Iterator, Sequence
from dataclasses import replace
from difflib import get_close_matches
from typing import Final, NamedTuple

from clwl_spark.checks.diagnosis.usage import Usage, if_used
from clwl_spark.checks.findings import Depth, Finding, Impact, evidence_in, sentence
from clwl_spark.mq import commands
from clwl_spark.mq.evidence.damage import Evidence
from clwl_spark.paths.channels import cipher_conflict
from clwl_spark.paths.model import Row
from clwl_spark.paths.network import Network, per_network
from clwl_spark.paths.planned_put import listed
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

DOWN: Final = ("RETRYING", "STOPPED", "PAUSED")
_STATUS_TABLES: Final = (CHANNEL_STATUS, MESSAGE_CHANNEL_STATUS)
_RECEIVERS: Final = ("RCVR", "RQSTR")
_LONG_BACKLOG: Final = 1_000
_DEFAULT_PORT: Final = 1414
_ADDRESS: Final = re.compile(r"([^(]*)(?:\(([0-9]{1,5})\))?")
_LOOPBACK: Final = re.compile(r"localhost(\.localdomain)?|127\.[\d.]+|::1|0\.0\.0\.0")


class _Connection(NamedTuple):
    """A definition whose CONNAME should lead to a partner, and the partner's end if it is known."""

    row: Row
    chltype: str
    partner: str
    receiver: Row
    statuses: set[str]

    def finding(self, kind: str, summary: str, fix: str, *evidence: Evidence) -> Finding:
        qmgr, channel = self.row[c.QMGR], self.row[c.CHANNEL]
        where = "a queue manager that sends to it" if qmgr == self.partner else qmgr
        return Finding(
            f"channel-{kind}",
            qmgr,
            channel,
            summary,
            fix,
            established="RETRYING" in self.statuses,
            confirm=f"{commands.command('PING', 'CHANNEL', channel)} on {where}",
            evidence=(*evidence_in(self.row, f"{self.name} has {self.conname}"), *evidence),
            # Other queue managers can have a sender of the same name, with another fault or none.
            subjects=(("status", qmgr, channel),),
            explains=(("channel", channel),)
            if qmgr == self.partner
            else (("status", self.partner, channel), ("status", "", channel)),
        )

    @property
    def name(self) -> str:
        return f"{self.chltype} {self.row[c.CHANNEL]} on {self.row[c.QMGR]}"

    @property
    def conname(self) -> str:
        return commands.parameter("CONNAME", self.row[c.CONNAME] or "")

    def alter(self, **attributes: object) -> str:
        command = commands.alter("CHANNEL", self.row[c.CHANNEL], CHLTYPE=self.chltype, **attributes)
        return f"{command} on {self.row[c.QMGR]}"


def channel_status(
    network: Network, qmgr: str, channel: str, files: str | tuple[str, ...] = ""
) -> str | None:
    """Return a channel's worst status; '' if none was captured, None if the channel is unknown.

    Only the statuses whose source starts with one of `files` count.
    """
    rows = (x for y in _STATUS_TABLES for x in network.snapshot.lookup(y, c.CHANNEL, [channel]))
    rows = (x for x in rows if (x[c.SOURCE] or "").startswith(files))
    if statuses := {x[c.STATUS] or "" for x in rows if qmgr in ("", x[c.QMGR])}:
        return str(min(statuses, key=lambda x: (x not in DOWN, x == "RUNNING", x)))
    tables = (MESSAGE_CHANNELS, CLUSTER_CHANNELS, CLUSTER_SENDERS)
    return "" if any(network.snapshot.lookup(x, c.CHANNEL, [channel]) for x in tables) else None


def channel_findings(usage: Usage) -> Iterator[Finding]:
    """Yield the faults in channel definitions, and the channels that are down."""
    network = usage.network
    for one in _connections(network):
        # A running channel disproves a fault, except that localhost works for a neighbour.
        is_running = "RUNNING" in one.statuses
        if is_running and "RETRYING" not in one.statuses:
            continue
        checks = (_loopback,) if is_running else (_loopback, _port, _receiver, _cipher, _host)
        if found := next((x for check in checks for x in check(network, one)), None):
            end = (one.row[c.QMGR], one.row[c.CHANNEL])
            shares = [] if one.chltype == "CLUSSDR" else usage.by_channel.get(end, [])
            flows = usage.affected(shares)
            impact = if_used(Impact.RISK, one.chltype.startswith("CLUS") or not usage.traffic)
            if flows:
                impact = Impact.HARM if found.established else Impact.SUSPECTED
            yield replace(found, impact=impact, flows=flows)
    down: dict[tuple[str, str, str], list[Row]] = defaultdict(list)
    for table in _STATUS_TABLES:
        for x in network.snapshot.lookup(table, c.STATUS, DOWN):
            is_shared = (x[c.CHLTYPE], x[c.STATUS]) == ("CLUSSDR", "RETRYING")
            down[x[c.CHANNEL], x[c.STATUS], "" if is_shared else x[c.QMGR]].append(x)
        backed_up = network.snapshot.select(table.name, lambda col: col(c.BACKLOG) > 0)
        yield from (y for x in backed_up.to_pylist() for y in _stalled(x))
    yield from (_down(usage, rows) for rows in down.values())


def _stalled(row: Row) -> Iterator[Finding]:
    """Suspect a channel that is not down, but does not seem to move its messages."""
    qmgr, channel, status, held = (row[x] for x in (c.QMGR, c.CHANNEL, c.STATUS, c.BACKLOG))
    if status not in DOWN and (status != "RUNNING" or held >= _LONG_BACKLOG):
        yield replace(
            status_finding([{**row, c.STATUS: status or "INACTIVE"}]),
            kind="backlog",
            summary=f"Channel {channel} on {qmgr} is {status}, but has XQMSGSA({held}).",
            fix="Check whether MSGS grows. If not, SUBSTATE shows what the channel waits for.",
            confirm=f"{commands.display('CHSTATUS', channel, 'MSGS', 'SUBSTATE')} on {qmgr}",
            held=held,
        )


def status_finding(rows: Sequence[Row], conname: str = "") -> Finding:
    """Describe a channel that has the same status on one or more queue managers."""
    qmgr, channel, status = (rows[0][x] for x in (c.QMGR, c.CHANNEL, c.STATUS))
    subjects: list[tuple[str, ...]] = [("status", x[c.QMGR], channel) for x in rows]
    summary = f"Channel {channel} is {status} on {listed(x[c.QMGR] for x in rows)}"
    fix = f"Pass the error log of {qmgr} to clwl diagnose: it has the reason."
    confirm = commands.display("CHSTATUS", channel, "ALL")
    if status == "STOPPED":
        fix = f"Unless it was stopped on purpose, run {commands.start_channel(channel)} on {qmgr}."
    elif status == "PAUSED":
        summary += ", because it is retrying a put to a full or put-disabled queue"
    else:
        subjects += [("channel", channel), *([("address", conname.lower())] if conname else [])]
        summary += f", towards {conname}" if conname else ""
        fix = f"Check CONNAME, and that the partner and its listener run. {fix}"
        confirm = commands.command("PING", "CHANNEL", channel)
    texts = ((x, f"{channel} on {x[c.QMGR]} has STATUS({status})") for x in rows)
    return Finding(
        status.lower(),
        qmgr,
        channel,
        f"{summary}.",
        fix,
        Impact.SUSPECTED,
        established=status == "STOPPED",
        confirm=f"{confirm} on {qmgr}",
        evidence=tuple(x for row, text in texts for x in evidence_in(row, text)),
        may_be_deliberate=status == "STOPPED",
        depth=Depth.SYMPTOM,
        subjects=tuple(subjects),
    )


def _down(usage: Usage, rows: Sequence[Row]) -> Finding:
    network, first = usage.network, rows[0]
    qmgr, channel = first[c.QMGR], first[c.CHANNEL]
    receiver = network.row(CLUSTER_CHANNELS, first[c.REMOTE_QMGR], c.CHANNEL, channel)
    own = network.row(MESSAGE_CHANNELS, qmgr, c.CHANNEL, channel)
    found = status_finding(rows, (receiver or own or first).get(c.CONNAME) or "")
    if receiver and len(rows) > 1 and found.kind == "retrying":
        found = replace(found, qmgr=receiver[c.QMGR])
    backlogs = [x[c.BACKLOG] for x in rows]
    is_cluster = first[c.CHLTYPE].startswith("CLUS")
    if not is_cluster and None in backlogs:
        xmitq = first[c.XMITQ] or own.get(c.XMITQ) or ""
        backlogs = [network.row(QUEUE_STATUS, qmgr, c.QUEUE, xmitq).get(c.CURDEPTH)]
    if held := sum(filter(None, backlogs)):
        summary = f"{found.summary} Messages waiting for it: {held:,}."
        return replace(found, summary=summary, impact=Impact.HARM, held=held)
    # If a flow waits for the channel, that finding is merged into this one and raises its impact.
    is_idle = None not in backlogs and (usage.traffic or found.may_be_deliberate)
    return replace(found, impact=if_used(Impact.SUSPECTED, is_cluster or not is_idle))


def _addresses(row: Row) -> list[tuple[str, int]]:
    parts = (row.get(c.CONNAME) or "").lower().replace(" ", "").split(",")
    found = (_ADDRESS.fullmatch(x) for x in parts if x)
    return [(x[1], int(x[2] or _DEFAULT_PORT)) for x in found if x]


def _connections(network: Network) -> Iterator[_Connection]:
    index, qmgrs = network.snapshot, sorted(network.defined)
    anywhere: dict[str, set[str]] = defaultdict(set)
    for channel, status in network.snapshot.distinct(CHANNEL_STATUS.name, (c.CHANNEL, c.STATUS)):
        anywhere[channel].add(status)
    receivers = {x[c.CHANNEL]: x for x in index.lookup(CLUSTER_CHANNELS, c.QMGR, qmgrs)}
    for channel, row in receivers.items():
        yield _Connection(row, "CLUSRCVR", row[c.QMGR], {}, anywhere[channel])
    for row in index.lookup(CLUSTER_SENDERS, c.QMGR, qmgrs):
        other = receivers.get(row[c.CHANNEL])
        if other and (_addresses(row), row[c.SSLCIPH]) != (_addresses(other), other[c.SSLCIPH]):
            statuses = {channel_status(network, row[c.QMGR], row[c.CHANNEL]) or ""}
            yield _Connection(row, "CLUSSDR", other[c.QMGR], other, statuses)
    for row in index.lookup(MESSAGE_CHANNELS, c.CHLTYPE, ["SDR", "SVR"]):
        if row[c.CONNAME] and (partner := _partner(network, row)):
            receiver = network.row(MESSAGE_CHANNELS, partner, c.CHANNEL, row[c.CHANNEL])
            statuses = {channel_status(network, row[c.QMGR], row[c.CHANNEL]) or ""}
            yield _Connection(row, row[c.CHLTYPE], partner, receiver, statuses)


@per_network
def _owners(network: Network) -> dict[tuple[str, int], set[str]]:
    """Map each address that a CLUSRCVR advertises to its queue managers."""
    owners = defaultdict(set)
    for row in network.snapshot.lookup(CLUSTER_CHANNELS, c.QMGR, sorted(network.defined)):
        for address in _addresses(row):
            owners[address].add(row[c.QMGR])
    return dict(owners)


def _partner(network: Network, sender: Row) -> str:
    """Identify a sender's partner by its receiver, transmission queue, status or address."""
    qmgr = sender[c.QMGR]
    status = network.row(MESSAGE_CHANNEL_STATUS, qmgr, c.CHANNEL, sender[c.CHANNEL])
    named = network.other_end(qmgr, sender[c.XMITQ] or "", status.get(c.REMOTE_QMGR, ""))
    owners = {x for y in _addresses(sender) for x in _owners(network).get(y, ())} - {qmgr}
    return named or (min(owners) if len(owners) == 1 else "")


def _loopback(network: Network, one: _Connection) -> Iterator[Finding]:
    addresses = _addresses(one.row)
    if not addresses or not all(_LOOPBACK.fullmatch(x) for x, _ in addresses):
        return
    is_receiver = one.chltype == "CLUSRCVR"
    column, values = c.QMGR, [one.row[c.QMGR], one.partner]
    if is_receiver:
        column, values = c.CLUSTER, [one.row[c.CLUSTER]]
    hosts = _real_hosts(network, column, *values)
    if len(hosts) > (not is_receiver and "RETRYING" not in one.statuses):
        yield one.finding(
            "localhost",
            f"{one.name} has {one.conname}, but other queue managers are on {listed(hosts)}. "
            f"A sender connects to its own machine instead of {one.partner}.",
            f"{one.alter(CONNAME=...)}, with the real address of {one.partner}.",
        )


@per_network
def _real_hosts(network: Network, column: str, *values: str) -> set[str]:
    rows = network.snapshot.lookup(CLUSTER_CHANNELS, column, values)
    return {x for row in rows for x, _ in _addresses(row) if x and not _LOOPBACK.fullmatch(x)}


def _port(network: Network, one: _Connection) -> Iterator[Finding]:
    partner, addresses = one.partner, _addresses(one.row)
    listeners = [
        x
        for x in network.snapshot.lookup(LISTENERS, c.QMGR, [partner])
        if x[c.PORT] or x[c.STATUS] or not x[c.LISTENER].startswith("SYSTEM.DEFAULT.")
    ]
    # A listener that runmqlsr started has no definition, so having none proves nothing.
    if not listeners or not addresses:
        return
    ports = {x[c.PORT] or _DEFAULT_PORT: x for x in sorted(listeners, key=_is_running)}
    matching = [ports[port] for _, port in addresses if port in ports]
    texts = ((x, f"listener {x[c.LISTENER]} has PORT({port})") for port, x in ports.items())
    evidence = [x for row, text in texts for x in evidence_in(row, text)]
    if not matching:
        wanted = listed(str(port) for _, port in addresses)
        corrected = ",".join(f"{host}({min(ports)})" for host, _ in addresses)
        summary = (
            f"{one.name} names port {wanted}, but {partner} listens on {listed(map(str, ports))}."
        )
        fix = f"{one.alter(CONNAME=corrected)}, or start a listener on port {wanted}."
        found = one.finding("port", summary, fix, *evidence)
    elif not any(map(_is_running, matching)) and (
        matching[0][c.STATUS] or network.captured(partner, "LSSTATUS")
    ):
        name = matching[0][c.LISTENER]
        summary = f"Listener {name} on {partner} is not running, so nothing answers {one.conname}."
        fix = f"{commands.command('START', 'LISTENER', name)} on {partner}."
        found = replace(one.finding("listener", summary, fix, *evidence), qmgr=partner, object=name)
    else:
        return
    confirm = f"{commands.display('LSSTATUS', '*', 'PORT')} on {partner}"
    subjects = (*found.subjects, ("port", partner, str(addresses[0][1])))
    yield replace(found, confirm=confirm, subjects=subjects)


def _is_running(listener: Row) -> bool:
    return bool(listener[c.STATUS] == "RUNNING")


def _receiver(network: Network, one: _Connection) -> Iterator[Finding]:
    partner, channel = one.partner, one.row[c.CHANNEL]
    if one.chltype.startswith("CLUS") or one.receiver.get(c.CHLTYPE) in _RECEIVERS:
        return
    is_automatic = network.snapshot.qmgr(partner).get(c.CHAD) in (True, "ENABLED")
    if not one.receiver and (is_automatic or not network.has_all_channels(partner)):
        return
    summary = f"{one.name} cannot start, because {partner} has no receiver of that name."
    others = (x for y in _RECEIVERS for x in network.rows(MESSAGE_CHANNELS, partner, c.CHLTYPE, y))
    namesakes = (
        network.snapshot.lookup(MESSAGE_CHANNELS, c.CHANNEL, [x[c.CHANNEL]]) for x in others
    )
    unpaired = {x[0][c.CHANNEL].upper(): x[0][c.CHANNEL] for x in namesakes if len(x) == 1}
    if one.receiver:
        summary += f" Its {channel} has CHLTYPE({one.receiver[c.CHLTYPE]}), and must be replaced."
    elif similar := get_close_matches(channel.upper(), unpaired, 1):
        summary += f" It has one named {unpaired[similar[0]]}."
    define = commands.define("CHANNEL", channel, CHLTYPE="RCVR", SSLCIPH=one.row[c.SSLCIPH] or None)
    yield replace(one.finding("receiver", summary, f"{define} on {partner}."), qmgr=partner)


def _cipher(network: Network, one: _Connection) -> Iterator[Finding]:
    if conflict := cipher_conflict(network, one.row, one.receiver):
        summary, fix = map(sentence, conflict)
        other = evidence_in(one.receiver, f"its other end on {one.partner}")
        yield replace(one.finding("cipherspec", summary, fix, *other), established=True)


def _host(network: Network, one: _Connection) -> Iterator[Finding]:
    """Suspect a retrying sender's address if the partner advertises only others."""
    rows = network.snapshot.lookup(CLUSTER_CHANNELS, c.QMGR, [one.partner])
    known = {
        x: row for row in rows for x in _addresses(row) if x[0] and not _LOOPBACK.fullmatch(x[0])
    }
    is_suspect = "RETRYING" in one.statuses and one.chltype != "CLUSRCVR"
    if is_suspect and known and known.keys().isdisjoint(_addresses(one.row)):
        conname = known[min(known)][c.CONNAME]
        summary = f"{one.name} retries with {one.conname}, but {one.partner} advertises {conname}."
        found = one.finding("address", summary, f"{one.alter(CONNAME=conname)}.")
        yield replace(found, established=False, depth=Depth.HINT)
