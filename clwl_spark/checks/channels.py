"""Turn the channel model's obstacles, and the channels that are down, into findings."""

from collections import defaultdict
from collections.abc import Collection, Iterator, Sequence
from dataclasses import replace
from itertools import permutations
from typing import TYPE_CHECKING, Final

from clwl_spark.checks.usage import FlowUsage, Shares, impact_if_used
from clwl_spark.mq import commands
from clwl_spark.mq.evidence.catalog import UNKNOWN, fill_template, message_meaning
from clwl_spark.mq.evidence.passages import Evidence
from clwl_spark.paths.caches import STALE_CACHE
from clwl_spark.paths.channels import is_stalled
from clwl_spark.paths.connections import (
    Connection,
    can_start,
    connection_statuses,
    list_connections,
    trigger_fault,
)
from clwl_spark.paths.findings import Depth, Finding, Impact, as_sentence, evidence_in
from clwl_spark.paths.model import ChannelAnswer, Obstacle
from clwl_spark.paths.network import Network
from clwl_spark.rows import Row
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
from clwl_spark.text.lists import join_names

if TYPE_CHECKING:  # `clwl explain` imports this module, and needs no parser.
    from clwl_spark.mq.read.texts import FileReading

DOWN_STATUSES: Final = ("RETRYING", "STOPPED", "PAUSED")
_STATUS_TABLES: Final = (CHANNEL_STATUS, MESSAGE_CHANNEL_STATUS)
_KINDS: Final = {"NO_RECEIVER": "receiver", "SSLCIPH": "cipherspec", "CHANNEL_DOWN": "down"}
_DEPTHS: Final = {"CHANNEL_DOWN": Depth.SYMPTOM, "ADDRESS": Depth.HINT}


def worst_channel_status(
    network: Network, qmgr: str, channel: str, files: str | tuple[str, ...] = ""
) -> str | None:
    """Return a channel's worst status; '' if none was captured, None if the channel is unknown.

    Only the statuses whose source starts with one of `files` count.
    """
    rows = (x for y in _STATUS_TABLES for x in network.snapshot.lookup(y, c.CHANNEL, [channel]))
    rows = (x for x in rows if (x[c.SOURCE] or "").startswith(files))
    if statuses := {x[c.STATUS] or "" for x in rows if qmgr in ("", x[c.QMGR])}:
        return str(min(statuses, key=lambda x: (x not in DOWN_STATUSES, x == "RUNNING", x)))
    tables = (MESSAGE_CHANNELS, CLUSTER_CHANNELS, CLUSTER_SENDERS)
    return "" if any(network.snapshot.lookup(x, c.CHANNEL, [channel]) for x in tables) else None


def channel_findings(usage: FlowUsage) -> Iterator[Finding]:
    """Yield the faults in channel definitions, and the channels that are down."""
    network = usage.network
    yield from _obstacle_findings(usage)
    down: dict[tuple[str, str, str], list[Row]] = defaultdict(list)
    for table in _STATUS_TABLES:
        for x in network.snapshot.lookup(table, c.STATUS, DOWN_STATUSES):
            is_shared = (x[c.CHLTYPE], x[c.STATUS]) == ("CLUSSDR", "RETRYING")
            down[x[c.CHANNEL], x[c.STATUS], "" if is_shared else x[c.QMGR]].append(x)
        backed_up = network.snapshot.select(table.name, lambda col: col(c.BACKLOG) > 0)
        yield from (_backlog_finding(x) for x in backed_up.to_pylist() if is_stalled(x))
    yield from (_down_channel_finding(usage, rows) for rows in down.values())


def _obstacle_findings(usage: FlowUsage) -> Iterator[Finding]:
    """Yield a finding for each fault that may stop a channel, such as a wrong port or cipher."""
    network = usage.network
    met: dict[Obstacle, set[Connection]] = defaultdict(set)
    shares: dict[Obstacle, Shares] = defaultdict(list)
    for step, puts in usage.steps:
        for crossing, part in ((x.crossing, x.share) for x in step.transfers if x.crossing):
            for x in crossing.check.obstacles:
                qmgr, _, channel, dest = crossing.link
                met[x].add(Connection(qmgr, channel, dest))
                shares[x] += [(put, share * part) for put, share in puts]
    for connection in list_connections(network):
        definition = network.channel(connection.qmgr, connection.channel)
        xmitq = definition.get(c.XMITQ) or ""
        depth = network.row(QUEUE_STATUS, connection.qmgr, c.QUEUE, xmitq).get(c.CURDEPTH)
        for x in can_start(network, connection).obstacles:
            # A channel that no flow needs does not have to run.
            if x in met or x.cause != "CHANNEL_DOWN" or depth:
                met[x].add(connection)
    for x, own_connections in met.items():
        if not x.is_gap and x.cause != STALE_CACHE:
            yield _obstacle_finding(usage, x, sorted(own_connections), shares[x])


def _obstacle_finding(
    usage: FlowUsage, obstacle: Obstacle, met: Sequence[Connection], shares: Shares
) -> Finding:
    """Build the finding for a fault that may stop a channel, with the puts that it affects."""
    network, (_, channel, dest, is_automatic) = usage.network, met[0]
    statuses = {x: connection_statuses(network, x) for x in met}
    flows, is_certain = usage.affected(shares), obstacle.answer == ChannelAnswer.NO
    waiting = max((row.get(c.CURDEPTH) or 0 for row, _ in obstacle.evidence), default=0)
    impact = Impact.HARM if is_certain else Impact.SUSPECTED
    if not (flows or waiting):
        is_cluster = network.channel(dest, channel).get(c.CHLTYPE) == "CLUSRCVR"
        impact = impact_if_used(Impact.RISK, is_cluster or not usage.traffic)
    is_retrying = any("RETRYING" in x for x in statuses.values())
    # A stopped channel has to be started too, so that stays a finding of its own.
    started = (x for x in met if statuses[x] != {"STOPPED"})
    subjects: list[tuple[str, ...]] = [("status", x.qmgr or x.dest, x.channel) for x in started]
    explains = [("status", x.dest, x.channel) for x in met] + [("status", "", channel)]
    if obstacle.cause in ("CHLAUTH", "AUTHORITY"):
        subjects.append((obstacle.cause, obstacle.owner, obstacle.object))
    return Finding(
        f"channel-{_KINDS.get(obstacle.cause, obstacle.cause.lower())}",
        obstacle.owner,
        obstacle.object,
        as_sentence(obstacle.text),
        as_sentence(obstacle.fix),
        impact,
        established=obstacle.is_established(is_retrying=is_retrying),
        confirm=obstacle.confirm,
        evidence=tuple(x for row, text in obstacle.evidence for x in evidence_in(row, text)),
        flows=flows,
        held=waiting,
        depth=_DEPTHS.get(obstacle.cause, Depth.DEFINITION),
        subjects=tuple(subjects),
        explains=(("channel", channel),) if is_automatic else tuple(explains),
        lasting=_lasting_fix(network, met[0].qmgr, channel, obstacle.fix),
        fault=obstacle.fault,
    )


def _lasting_fix(network: Network, qmgr: str, channel: str, fix: str = "") -> str:
    """Return advice to set up triggering for a SDR channel that nothing restarts, or else ''."""
    sender = network.row(MESSAGE_CHANNELS, qmgr, c.CHANNEL, channel)
    if sender.get(c.CHLTYPE) != "SDR" or not network.queue(qmgr, sender[c.XMITQ] or ""):
        return ""
    fault = trigger_fault(network, qmgr, sender[c.XMITQ], channel)
    if not (fault and fault.is_certain):
        return ""
    if fault.fix in fix:
        return as_sentence(fix)
    return f"Nothing restarts {channel} once it is idle, because {fault.text}: run {fault.fix}."


def _backlog_finding(row: Row) -> Finding:
    """Return a finding that a channel has messages waiting (XQMSGSA), although it is not down."""
    qmgr, channel, status, backlog = (row[x] for x in (c.QMGR, c.CHANNEL, c.STATUS, c.BACKLOG))
    return replace(
        status_finding([{**row, c.STATUS: status or "INACTIVE"}]),
        kind="backlog",
        summary=f"Channel {channel} on {qmgr} is {status}, but has XQMSGSA({backlog}).",
        fix="Check whether MSGS grows. If not, SUBSTATE shows what the channel waits for.",
        confirm=f"{commands.display('CHSTATUS', channel, 'MSGS', 'SUBSTATE')} on {qmgr}",
        held=backlog,
    )


def status_finding(rows: Sequence[Row], conname: str = "") -> Finding:
    """Build the finding for a RETRYING, STOPPED or PAUSED channel from its status rows."""
    qmgr, channel, status = (rows[0][x] for x in (c.QMGR, c.CHANNEL, c.STATUS))
    subjects: list[tuple[str, ...]] = [("status", x[c.QMGR], channel) for x in rows]
    summary = f"Channel {channel} is {status} on {join_names(x[c.QMGR] for x in rows)}"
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


def _down_channel_finding(usage: FlowUsage, rows: Sequence[Row]) -> Finding:
    """Build the finding for a channel that is down, rated as harmful if messages wait for it."""
    network, first = usage.network, rows[0]
    qmgr, channel = first[c.QMGR], first[c.CHANNEL]
    receiver = network.row(CLUSTER_CHANNELS, first[c.REMOTE_QMGR], c.CHANNEL, channel)
    definition = network.row(MESSAGE_CHANNELS, qmgr, c.CHANNEL, channel)
    found = status_finding(rows, (receiver or definition or first).get(c.CONNAME) or "")
    found = replace(found, lasting=_lasting_fix(network, qmgr, channel))
    if receiver and len(rows) > 1 and found.kind == "retrying":
        found = replace(found, qmgr=receiver[c.QMGR])
    if in_doubt := {x[c.QMGR] for x in rows if x.get(c.INDOUBT) == "YES"}:
        doubt = f"Its last batch is in doubt on {join_names(in_doubt)}, and is not reallocated."
        found = replace(found, summary=f"{found.summary} {doubt}")
    backlogs = [x[c.BACKLOG] for x in rows]
    is_cluster = first[c.CHLTYPE].startswith("CLUS")
    if not is_cluster and None in backlogs:
        xmitq = first[c.XMITQ] or definition.get(c.XMITQ) or ""
        backlogs = [network.row(QUEUE_STATUS, qmgr, c.QUEUE, xmitq).get(c.CURDEPTH)]
    if waiting := sum(filter(None, backlogs)):
        summary = f"{found.summary} Messages waiting for it: {waiting:,}."
        if first[c.CHLTYPE] == "CLUSSDR":
            summary += (
                " MQ does not reallocate those that are bound, have no other route, or are in a "
                "batch that is in doubt."
            )
        return replace(found, summary=summary, impact=Impact.HARM, held=waiting)
    # If a flow waits for the channel, that finding is merged into this one and raises its impact.
    is_idle = None not in backlogs and (usage.traffic or found.may_be_deliberate)
    return replace(found, impact=impact_if_used(Impact.SUSPECTED, is_cluster or not is_idle))


def in_doubt_findings(readings: Sequence["FileReading"]) -> Iterator[Finding]:
    """Yield a finding for each channel that is down with INDOUBT(YES), also in saved status.

    A running channel is in doubt for a moment in every batch.
    """
    meaning = message_meaning("AMQ9507") or UNKNOWN
    latest = {
        (state.qmgr, name, x.attributes.get("RQMNAME")): (state.source, x)
        for reading in readings
        for state in reading.states
        for x in state.views
        if "INDOUBT" in x.attributes
        and (name := x.attributes.get("CHANNEL") or x.attributes.get("CHSTATUS"))
    }
    for (qmgr, channel, _), (file, x) in latest.items():
        if x.attributes["INDOUBT"] == "YES" and x.attributes.get("STATUS") in DOWN_STATUSES:
            values = {"qmgr": qmgr, "channel": channel}
            yield Finding(
                meaning.kind,
                qmgr,
                channel,
                fill_template(meaning.summary, values),
                "MQ resolves this when the channel reconnects. Do it by hand only if it cannot. "
                + fill_template(meaning.fix, values),
                confirm=fill_template(meaning.confirm, values),
                evidence=(Evidence(file, x.line, f"{channel} on {qmgr} has INDOUBT(YES)"),),
            )


def listener_findings(network: Network, qmgrs: Collection[str]) -> Iterator[Finding]:
    """Yield a finding for each listener whose address and port another one also has."""
    by_port: dict[tuple[str, int], list[Row]] = defaultdict(list)
    for x in network.snapshot.lookup(LISTENERS, c.QMGR, sorted(qmgrs)):
        if x[c.PORT]:
            by_port[x[c.QMGR], x[c.PORT]].append(x)
    for (qmgr, port), rows in by_port.items():
        for row, other in permutations(rows, 2):
            addresses = {row[c.IPADDR] or "", other[c.IPADDR] or ""}
            is_used = other[c.STATUS] or other[c.CONTROL] in ("QMGR", "STARTONLY")
            if is_used and not row[c.STATUS] and (len(addresses) == 1 or "" in addresses):
                yield Finding(
                    "port-in-use",
                    qmgr,
                    row[c.LISTENER],
                    f"Listener {row[c.LISTENER]} on {qmgr} has PORT({port}), like "
                    f"{other[c.LISTENER]}. Only one of them can run.",
                    "Give it another PORT or IPADDR, or delete one of the two.",
                    Impact.RISK,
                    established=False,
                    confirm=f"{commands.display('LSSTATUS', '*', 'PORT')} on {qmgr}",
                    evidence=evidence_in(row, f"PORT({port})"),
                )
