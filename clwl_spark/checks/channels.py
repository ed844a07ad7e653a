"""Turn the channel model's obstacles, and the channels that are down, into findings."""

from collections import defaultdict
from collections.abc import Collection, Iterator, Sequence
from dataclasses import replace
from itertools import chain, permutations
from operator import itemgetter
from typing import TYPE_CHECKING, Final

from clwl_spark.checks.usage import FlowUsage, Shares, impact_if_used
from clwl_spark.mq import commands
from clwl_spark.mq.evidence.catalog import UNKNOWN, fill_template, message_meaning
from clwl_spark.mq.evidence.passages import Evidence
from clwl_spark.mq.text.lists import join_names
from clwl_spark.routing.paths.caches import STALE_CACHE
from clwl_spark.routing.paths.channels import is_stalled
from clwl_spark.routing.paths.connections.listing import list_connections
from clwl_spark.routing.paths.connections.pairs import Connection, connection_statuses
from clwl_spark.routing.paths.connections.start import can_start
from clwl_spark.routing.paths.connections.triggers import trigger_fault
from clwl_spark.routing.paths.findings import Depth, Finding, Impact, as_sentence, evidence_in
from clwl_spark.routing.paths.model import ChannelAnswer, Obstacle
from clwl_spark.routing.paths.network import Network
from clwl_spark.rows import Row, group_by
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

    Only the statuses whose source starts with one of `files` count. A blank `qmgr` means any.
    """
    statuses: set[str] = set()
    for table in _STATUS_TABLES:
        for row in network.snapshot.lookup(table, c.CHANNEL, [channel]):
            if (row[c.SOURCE] or "").startswith(files) and qmgr in ("", row[c.QMGR]):
                statuses.add(row[c.STATUS] or "")
    if statuses:
        return min(
            statuses, key=lambda status: (status not in DOWN_STATUSES, status == "RUNNING", status)
        )
    definition_tables = (MESSAGE_CHANNELS, CLUSTER_CHANNELS, CLUSTER_SENDERS)
    is_defined = any(
        network.snapshot.lookup(table, c.CHANNEL, [channel]) for table in definition_tables
    )
    return "" if is_defined else None


def channel_findings(usage: FlowUsage) -> Iterator[Finding]:
    network = usage.network
    yield from _obstacle_findings(usage)
    down: dict[tuple[str, str, str], list[Row]] = defaultdict(list)
    for table in _STATUS_TABLES:
        for row in network.snapshot.lookup(table, c.STATUS, DOWN_STATUSES):
            # All CLUSSDRs that retry towards one CLUSRCVR are one finding.
            has_common_cause = row[c.CHLTYPE] == "CLUSSDR" and row[c.STATUS] == "RETRYING"
            qmgr = "" if has_common_cause else row[c.QMGR]
            down[row[c.CHANNEL], row[c.STATUS], qmgr].append(row)
        with_backlog = network.snapshot.select(table.name, lambda col: col(c.BACKLOG) > 0)
        yield from (_backlog_finding(row) for row in with_backlog.to_pylist() if is_stalled(row))
    yield from (_down_channel_finding(usage, rows) for rows in down.values())


def _obstacle_findings(usage: FlowUsage) -> Iterator[Finding]:
    network = usage.network
    obstructed: dict[Obstacle, set[Connection]] = defaultdict(set)
    shares: dict[Obstacle, Shares] = defaultdict(list)
    for flow_hop, puts in usage.flow_hops:
        for transfer in flow_hop.transfers:
            if crossing := transfer.crossing:
                link = crossing.link
                for obstacle in crossing.check.obstacles:
                    obstructed[obstacle].add(Connection(link.qmgr, link.channel, link.dest))
                    shares[obstacle] += [(put, share * transfer.share) for put, share in puts]

    for connection in list_connections(network):
        xmitq = network.channel(connection.qmgr, connection.channel).get(c.XMITQ) or ""
        depth = network.row(QUEUE_STATUS, connection.qmgr, c.QUEUE, xmitq).get(c.CURDEPTH)
        for obstacle in can_start(network, connection).obstacles:
            # A channel that no flow needs does not have to run.
            if obstacle in obstructed or obstacle.cause != "CHANNEL_DOWN" or depth:
                obstructed[obstacle].add(connection)

    for obstacle, connections in obstructed.items():
        if not obstacle.is_gap and obstacle.cause != STALE_CACHE:
            yield _obstacle_finding(usage, obstacle, sorted(connections), shares[obstacle])


def _obstacle_finding(
    usage: FlowUsage, obstacle: Obstacle, connections: Sequence[Connection], shares: Shares
) -> Finding:
    network = usage.network
    first = connections[0]
    statuses = {connection: connection_statuses(network, connection) for connection in connections}
    is_retrying = any("RETRYING" in of_connection for of_connection in statuses.values())
    flows = usage.affected(shares)
    waiting = max((row.get(c.CURDEPTH) or 0 for row, _ in obstacle.evidence), default=0)
    if flows or waiting:
        impact = Impact.HARM if obstacle.answer == ChannelAnswer.NO else Impact.SUSPECTED
    else:
        is_cluster = network.channel(first.dest, first.channel).get(c.CHLTYPE) == "CLUSRCVR"
        impact = impact_if_used(Impact.RISK, is_cluster or not usage.traffic)

    # A stopped channel has to be started too, so that stays a finding of its own.
    subjects: list[tuple[str, ...]] = [
        ("status", connection.qmgr or connection.dest, connection.channel)
        for connection in connections
        if statuses[connection] != {"STOPPED"}
    ]
    if obstacle.cause in ("CHLAUTH", "AUTHORITY"):
        subjects.append((obstacle.cause, obstacle.owner, obstacle.object))
    explains: list[tuple[str, ...]] = [("channel", first.channel)]
    if not first.is_automatic:
        explains = [("status", connection.dest, connection.channel) for connection in connections]
        explains.append(("status", "", first.channel))
    return Finding(
        f"channel-{_KINDS.get(obstacle.cause, obstacle.cause.lower())}",
        obstacle.owner,
        obstacle.object,
        as_sentence(obstacle.text),
        as_sentence(obstacle.fix),
        impact,
        established=obstacle.is_established(is_retrying=is_retrying),
        confirm=obstacle.confirm,
        evidence=tuple(
            cited for row, text in obstacle.evidence for cited in evidence_in(row, text)
        ),
        flows=flows,
        held=waiting,
        depth=_DEPTHS.get(obstacle.cause, Depth.DEFINITION),
        subjects=tuple(subjects),
        explains=tuple(explains),
        lasting=_lasting_fix(network, first.qmgr, first.channel, obstacle.fix),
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
    qmgr = row[c.QMGR]
    channel = row[c.CHANNEL]
    status = row[c.STATUS]
    backlog = row[c.BACKLOG]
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
    qmgr = rows[0][c.QMGR]
    channel = rows[0][c.CHANNEL]
    status = rows[0][c.STATUS]
    subjects: list[tuple[str, ...]] = [("status", row[c.QMGR], channel) for row in rows]
    summary = f"Channel {channel} is {status} on {join_names(row[c.QMGR] for row in rows)}"
    fix = f"Pass the error log of {qmgr} to clwl diagnose: it has the reason."
    confirm = commands.display("CHSTATUS", channel, "ALL")
    if status == "STOPPED":
        fix = f"Unless it was stopped on purpose, run {commands.start_channel(channel)} on {qmgr}."
    elif status == "PAUSED":
        summary += ", because it is retrying a put to a full or put-disabled queue"
    else:
        subjects.append(("channel", channel))
        if conname:
            subjects.append(("address", conname.lower()))
            summary += f", towards {conname}"
        fix = f"Check CONNAME, and that the partner and its listener run. {fix}"
        confirm = commands.command("PING", "CHANNEL", channel)
    evidence: list[Evidence] = []
    for row in rows:
        evidence += evidence_in(row, f"{channel} on {row[c.QMGR]} has STATUS({status})")
    return Finding(
        status.lower(),
        qmgr,
        channel,
        f"{summary}.",
        fix,
        Impact.SUSPECTED,
        established=status == "STOPPED",
        confirm=f"{confirm} on {qmgr}",
        evidence=tuple(evidence),
        may_be_deliberate=status == "STOPPED",
        depth=Depth.SYMPTOM,
        subjects=tuple(subjects),
    )


def _down_channel_finding(usage: FlowUsage, rows: Sequence[Row]) -> Finding:
    finding = _describe_down_channel(usage.network, rows)
    chltype = rows[0][c.CHLTYPE]
    backlogs = _backlogs(usage.network, rows)
    waiting = sum(backlog or 0 for backlog in backlogs)
    if waiting:
        summary = f"{finding.summary} Messages waiting for it: {waiting:,}."
        if chltype == "CLUSSDR":
            summary += (
                " MQ does not reallocate those that are bound, have no other route, or are in a "
                "batch that is in doubt."
            )
        return replace(finding, summary=summary, impact=Impact.HARM, held=waiting)

    # If a flow waits for the channel, that finding is merged into this one and raises its impact.
    is_idle = None not in backlogs and (usage.traffic or finding.may_be_deliberate)
    is_needed = chltype.startswith("CLUS") or not is_idle
    return replace(finding, impact=impact_if_used(Impact.SUSPECTED, is_needed))


def _describe_down_channel(network: Network, rows: Sequence[Row]) -> Finding:
    first = rows[0]
    qmgr = first[c.QMGR]
    channel = first[c.CHANNEL]
    receiver = network.row(CLUSTER_CHANNELS, first[c.REMOTE_QMGR], c.CHANNEL, channel)
    sender = network.row(MESSAGE_CHANNELS, qmgr, c.CHANNEL, channel)
    conname = (receiver or sender or first).get(c.CONNAME) or ""
    finding = replace(status_finding(rows, conname), lasting=_lasting_fix(network, qmgr, channel))
    if receiver and len(rows) > 1 and finding.kind == "retrying":
        # Several senders cannot reach it, so the fault is likely at the receiving end.
        finding = replace(finding, qmgr=receiver[c.QMGR])
    in_doubt = {row[c.QMGR] for row in rows if row.get(c.INDOUBT) == "YES"}
    if in_doubt:
        doubt = f"Its last batch is in doubt on {join_names(in_doubt)}, and is not reallocated."
        finding = replace(finding, summary=f"{finding.summary} {doubt}")
    return finding


def _backlogs(network: Network, rows: Sequence[Row]) -> list[int | None]:
    """Return how many messages wait for each instance of a channel; None = unknown."""
    first = rows[0]
    backlogs = [row[c.BACKLOG] for row in rows]
    if first[c.CHLTYPE].startswith("CLUS") or None not in backlogs:
        return backlogs
    # Without XQMSGSA, the depth of a sender's own transmission queue shows it.
    sender = network.row(MESSAGE_CHANNELS, first[c.QMGR], c.CHANNEL, first[c.CHANNEL])
    xmitq = first[c.XMITQ] or sender.get(c.XMITQ) or ""
    return [network.row(QUEUE_STATUS, first[c.QMGR], c.QUEUE, xmitq).get(c.CURDEPTH)]


def in_doubt_findings(readings: Sequence["FileReading"]) -> Iterator[Finding]:
    """Yield a finding for each channel that is down with INDOUBT(YES), also in saved status.

    A running channel is briefly in doubt in every batch.
    """
    meaning = message_meaning("AMQ9507") or UNKNOWN
    # Only the last display of each channel instance counts.
    latest = {}
    for state in chain.from_iterable(reading.states for reading in readings):
        for status in state.views:
            channel = status.attributes.get("CHANNEL") or status.attributes.get("CHSTATUS")
            if channel and "INDOUBT" in status.attributes:
                partner = status.attributes.get("RQMNAME")
                latest[state.qmgr, channel, partner] = (state.source, status)

    for (qmgr, channel, _partner), (file, status) in latest.items():
        is_down = status.attributes.get("STATUS") in DOWN_STATUSES
        if is_down and status.attributes["INDOUBT"] == "YES":
            values = {"qmgr": qmgr, "channel": channel}
            yield Finding(
                meaning.kind,
                qmgr,
                channel,
                fill_template(meaning.summary, values),
                "MQ resolves this when the channel reconnects. Do it by hand only if it cannot. "
                + fill_template(meaning.fix, values),
                confirm=fill_template(meaning.confirm, values),
                evidence=(Evidence(file, status.line, f"{channel} on {qmgr} has INDOUBT(YES)"),),
            )


def listener_findings(network: Network, qmgrs: Collection[str]) -> Iterator[Finding]:
    """Yield a finding for each listener whose address and port another one also has."""
    listeners = network.snapshot.lookup(LISTENERS, c.QMGR, sorted(qmgrs))
    for (qmgr, port), rows in group_by(listeners, itemgetter(c.QMGR, c.PORT)).items():
        for row, other in permutations(rows, 2):
            if port and _is_blocked_by(row, other):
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


def _is_blocked_by(listener: Row, other: Row) -> bool:
    other_runs = other[c.STATUS] or other[c.CONTROL] in ("QMGR", "STARTONLY")
    if listener[c.STATUS] or not other_runs:
        return False
    # A listener without IPADDR listens on all addresses.
    return not listener[c.IPADDR] or not other[c.IPADDR] or listener[c.IPADDR] == other[c.IPADDR]
