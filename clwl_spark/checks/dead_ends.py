"""Turn the endings of flows into findings about the definitions at fault."""

import shlex
from collections import defaultdict
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import replace
from itertools import chain
from operator import itemgetter
from typing import Final

from clwl_spark.checks.usage import FlowUsage, Shares, impact_if_used
from clwl_spark.mq import commands
from clwl_spark.mq.evidence.passages import Evidence
from clwl_spark.mq.vocabulary import Disposition, FailedStep, QueueType
from clwl_spark.routing.paths.findings import (
    AffectedFlow,
    Depth,
    Finding,
    Impact,
    as_sentence,
    evidence_in,
    summed_flows,
)
from clwl_spark.routing.paths.flows import Flow
from clwl_spark.routing.paths.model import Ending, Put
from clwl_spark.routing.paths.network import Network
from clwl_spark.routing.paths.put_plans import PlannedPut, describe_queue
from clwl_spark.routing.paths.queues import channel_fallback
from clwl_spark.routing.paths.root_causes import at_root, similar_name
from clwl_spark.rows import Row, without_nulls
from clwl_spark.snapshots.snapshot import LEADS_TO
from clwl_spark.tables import MESSAGE_CHANNELS, QUEUE_MANAGERS, QUEUE_STATUS, QUEUES, SUBSCRIPTIONS
from clwl_spark.tables import columns as c

_NOT_DEAD_LETTERED: Final = (Disposition.BLOCKING, Disposition.DISCARDED)

_SHOWN_BY_QSTATUS: Final = ("QUEUE_FULL", "NO_READER", "STRAY_QUEUE")
"""The causes for which a queue's status is the evidence."""


def all_endings(flow: Flow) -> dict[Ending, float]:
    """Map each possible fate of a put's messages, such as delivered, to its share of them.

    This includes the failures that they would meet after a channel that is now down.
    """
    hidden = {ending: share for ending, share in flow.eventual.items() if ending.is_harm}
    return {**hidden, **flow.problems, **flow.endings}


def dead_end_findings(usage: FlowUsage) -> Iterator[Finding]:
    blocked: dict[str, list[AffectedFlow]] = defaultdict(list)
    for ending, finding in _ending_findings(usage):
        yield finding
        if ending.channel and ending.disposition in _NOT_DEAD_LETTERED:
            blocked[ending.qmgr] += finding.flows
    network = usage.network
    for row in network.snapshot.lookup(QUEUE_MANAGERS, c.QMGR, sorted(network.defined)):
        yield from dead_letter_queue_findings(usage, row, blocked[row[c.QMGR]])


def _problem_shares(usage: FlowUsage) -> dict[tuple[Ending, Ending], Shares]:
    groups: dict[tuple[Ending, Ending], Shares] = defaultdict(list)
    roots: dict[tuple[Ending, int], Ending] = {}
    for put, flow in usage.flows.items():
        for ending, share in all_endings(flow).items():
            if ending.is_harm or ending.is_unknown or ending.disposition == Disposition.NO_READER:
                # Equal endings can come from different aliases of one missing queue.
                key = (ending, id(ending.plan))
                if key not in roots:
                    roots[key] = at_root(usage.network, ending)
                groups[ending, roots[key]].append((put, share))
    return groups


def _ending_findings(usage: FlowUsage) -> Iterator[tuple[Ending, Finding]]:
    unmatched = dict(usage.history.endings)
    for (ending, root), shares in _problem_shares(usage).items():
        # Routed messages can be stored under the root cause or under the symptom.
        routed = {stored: unmatched.pop(stored) for stored in (root, ending) if stored in unmatched}
        expected = usage.affected(shares, None if ending.is_unknown else ending)
        flows = usage.routed_flows(chain(*routed.values()), expected)
        impact = _ending_impact(usage, ending, shares, is_used=bool(flows))
        if not impact:
            continue

        busiest_put = max((put for put, _ in shares), key=lambda put: usage.traffic.get(put, 0))
        finding = ending_finding(usage.network, usage.flows[busiest_put], ending)
        subjects = finding.subjects if impact.is_cause else finding.subjects[:1]
        finding = replace(finding, impact=impact, flows=flows, subjects=subjects)
        if not ending.is_unknown:
            finding = _with_causes(finding, [root, *routed])
        yield ending, finding

    # A handle that was bound earlier can meet a fault that every new open avoids.
    for ending, counts in unmatched.items():
        yield ending, _routed_ending_finding(usage, ending, counts)


def _routed_ending_finding(
    usage: FlowUsage, ending: Ending, counts: Iterable[tuple[Put, float]]
) -> Finding:
    """Build the finding for an ending that routed messages met, but that no flow predicts."""
    finding = replace(
        ending_finding(usage.network, None, ending),
        impact=Impact.HARM if ending.is_harm else Impact.UNREAD,
        flows=usage.routed_flows(counts),
    )
    if ending.disposition == Disposition.WAITING and ending.cause != "XMITQ_GET":
        # The finding about the channel's status absorbs this one.
        subjects = (*finding.subjects, ("status", ending.qmgr, ending.channel))
        finding = replace(finding, depth=Depth.EFFECT, subjects=subjects)
    return _with_causes(finding, [ending])


def _with_causes(finding: Finding, endings: Iterable[Ending]) -> Finding:
    """Give a finding the causes of some endings, so that it merges with others that have them."""
    causes = frozenset(ending.stored_cause for ending in endings)
    subjects = sorted(causes) if finding.impact.is_cause else []
    return replace(finding, root_causes=causes, subjects=(*finding.subjects, *subjects))


def _ending_impact(
    usage: FlowUsage, ending: Ending, shares: Shares, *, is_used: bool
) -> Impact | None:
    """Rate the severity of undelivered or unread messages; None if not worth reporting."""
    network = usage.network
    if ending.is_unknown:
        return Impact.UNCLEAR if is_used else None
    queue = network.queue(ending.qmgr, ending.object)
    is_private = not queue.get(c.CLUSTER) and all(put.qmgr == ending.qmgr for put, _ in shares)
    depth = network.row(QUEUE_STATUS, ending.qmgr, c.QUEUE, ending.object).get(c.CURDEPTH)
    if ending.has_arrived and not ending.is_harm:
        # Work and backout queues have no reader most of the time, and so do idle applications.
        if is_private and not (usage.traffic and is_used):
            return None
        statuses = network.snapshot.lookup(QUEUE_STATUS, c.QUEUE, [ending.object])
        is_read_elsewhere = queue.get(c.CLUSTER) and any(status[c.IPPROCS] for status in statuses)
        return Impact.UNREAD if depth or (is_used and is_read_elsewhere) else None
    if ending.cause == "QUEUE_FULL" and depth:
        return Impact.HARM if is_used else Impact.SUSPECTED
    if is_private and not usage.traffic and ending.cause == FailedStep.ALIAS_TARGET:
        # The alias looks retired if its target is gone everywhere, and not misspelled or hidden.
        exists = network.snapshot.lookup(QUEUES, c.QUEUE, [ending.object], any_case=True)
        if not exists and not similar_name(network, ending.qmgr, ending.object):
            return Impact.UNCLEAR
    return impact_if_used(Impact.HARM, is_used)


def spelling_hint(network: Network, ending: Ending) -> str:
    """Return " A similar name is X." if a put fails on a name that looks misspelled, or ''."""
    if not _is_missing_queue(network, ending):
        return ""
    similar = similar_name(network, _owner(ending), ending.object)
    return f" A similar name is {similar}." if similar else ""


def _owner(ending: Ending) -> str:
    return ending.owner or ending.qmgr


def _is_missing_queue(network: Network, ending: Ending) -> bool:
    return bool(ending.reason) and not network.queue(_owner(ending), ending.object)


def ending_finding(network: Network, flow: Flow | None, ending: Ending) -> Finding:
    """Build the finding for a put's undelivered or unread messages, citing the definitions."""
    if ending.is_unknown:
        return _doubt_finding(ending)
    # The finding about a channel's own fault absorbs that of the messages that wait for it.
    root = ending if ending.disposition == Disposition.WAITING else at_root(network, ending)
    qmgr = root.owner or _owner(ending)
    name = root.object
    hops = flow.path_to(ending) if flow else []
    path = [queue for hop in hops for queue in PlannedPut(network.snapshot, hop.plan).definitions]

    # The finding about a stray queue's definition has its depth, and absorbs this one.
    held = 0
    if ending.has_arrived and ending.cause != "STRAY_QUEUE" and qmgr == ending.qmgr:
        held = network.row(QUEUE_STATUS, qmgr, c.QUEUE, name).get(c.CURDEPTH) or 0
    subjects: list[tuple[str, ...]] = [("queue", _owner(ending), ending.object)]
    # A name that exists nowhere, or that fails alike for many applications, is one cause.
    if _is_missing_queue(network, ending) and (
        not path or not network.snapshot.lookup(QUEUES, c.QUEUE, [ending.object])
    ):
        subjects.append(("name", ending.object))
    finding = Finding(
        ending.fault.kind or "refused",
        qmgr,
        name,
        _ending_summary(network, ending, path),
        as_sentence(root.fix or "open the queue again"),
        confirm=f"{commands.display(_type_to_display(ending), name or '*', 'ALL')} on {qmgr}",
        evidence=_ending_evidence(network, ending, qmgr, name, path),
        held=held,
        depth=Depth.HINT if ending.has_arrived else Depth.DEFINITION,
        subjects=tuple(subjects),
        also_on=frozenset({ending.owner or qmgr} - {qmgr}),
        fault=ending.fault,
    )
    return _relate_to_channels(finding, ending)


def _ending_summary(network: Network, ending: Ending, path: Sequence[Row]) -> str:
    """Describe an ending. `path` has the queue definitions through which the put resolves."""
    if ending.has_arrived:
        effect = "Messages arrive there, but nothing reads them"
    else:
        effect = f"Messages are {ending.phrase}"
    summary = f"{as_sentence(ending.detail)} {effect}.".removeprefix(". ")
    if not _is_missing_queue(network, ending):
        return summary

    summary += spelling_hint(network, ending)
    referrers = [queue for queue in path if ending.object in itemgetter(*LEADS_TO)(queue)]
    if referrers and referrers[-1][c.QMGR] != _owner(ending):
        referrer = referrers[-1]
        summary += f" The name comes from {describe_queue(referrer)} on {referrer[c.QMGR]}."
    return summary


def _ending_evidence(
    network: Network, ending: Ending, qmgr: str, name: str, path: Sequence[Row]
) -> tuple[Evidence, ...]:
    evidence: list[Evidence] = []
    at_fault = network.queue(_owner(ending), ending.object) or network.queue(qmgr, name)
    for queue in filter(None, (at_fault, *reversed(path))):
        evidence += evidence_in(queue, definition_text(queue))
    if ending.cause in _SHOWN_BY_QSTATUS:
        status = network.row(QUEUE_STATUS, qmgr, c.QUEUE, name)
        evidence += evidence_in(status, status_text(status))
    for row in network.rows(SUBSCRIPTIONS, qmgr, c.DEST, ending.object):
        evidence += evidence_in(row, f"subscription {row[c.SUB_NAME]} delivers to {row[c.DEST]}")
    for row in network.rows(MESSAGE_CHANNELS, ending.qmgr, c.CHANNEL, ending.channel):
        evidence += evidence_in(row, f"{row[c.CHLTYPE]} channel {ending.channel} on {ending.qmgr}")
    if not evidence:
        return evidence_in(network.snapshot.qmgr(qmgr), f"definitions of {qmgr}")
    return tuple(dict.fromkeys(evidence))


def _type_to_display(ending: Ending) -> str:
    if ending.cause in _SHOWN_BY_QSTATUS:
        return "QSTATUS"
    return "TOPIC" if ending.cause == FailedStep.TOPIC else "QUEUE"


def _doubt_finding(ending: Ending) -> Finding:
    owner = _owner(ending)
    finding = Finding(
        "not-followed",
        owner,
        ending.object,
        as_sentence(ending.detail),
        as_sentence(ending.fix),
        established=False,
        fault=ending.fault,
    )
    if not ending.channel or ending.cause == "NO_RECEIVER":
        return replace(finding, subjects=(("unknown", owner, ending.cause),))
    # The finding about the channel absorbs this one.
    status_qmgr = owner if ending.cause == "CHANNEL_DOWN" else ending.qmgr
    return replace(finding, depth=Depth.EFFECT, subjects=(("status", status_qmgr, ending.channel),))


def _relate_to_channels(finding: Finding, ending: Ending) -> Finding:
    """Return a delivery problem tagged with its channel, to merge it with that channel's faults."""
    channel = ending.channel
    owner = finding.qmgr
    if ending.cause == "REPOSITORIES":
        confirm = f"{commands.display('CLUSQMGR', '*', 'QMTYPE', 'STATUS')} on {owner}"
        return replace(finding, confirm=confirm, subjects=(("repositories", owner),))
    if not channel:
        return finding
    if channel == finding.object:
        finding = replace(finding, confirm=f"{commands.display('CHSTATUS', channel)} on {owner}")
    if ending.cause == "CHANNEL_DOWN":
        return replace(finding, depth=Depth.EFFECT, subjects=(("status", owner, channel),))
    if channel == finding.object and ending.disposition == Disposition.WAITING:
        return replace(finding, depth=Depth.ERROR, subjects=(("status", ending.qmgr, channel),))
    if ending.disposition == Disposition.WAITING:
        return replace(finding, subjects=(*finding.subjects, ("status", ending.qmgr, channel)))
    return finding


def definition_text(queue: Row) -> str:
    columns = (c.CLUSTER, *LEADS_TO, c.CLWLRANK, c.CLWLPRTY)
    values = [
        commands.parameter(column.upper(), queue[column]) for column in columns if queue[column]
    ]
    if queue[c.CLUSTER] and queue[c.QTYPE] != QueueType.QLOCAL:
        values.append(f"DEFBIND({queue[c.DEFBIND]})")
    if not queue[c.PUT_ENABLED]:
        values.append("PUT(DISABLED)")
    return " ".join([describe_queue(queue), *values, "on", queue[c.QMGR]])


def status_text(status: Row) -> str:
    """Format a queue status as `CURDEPTH(n) IPPROCS(n)`, omitting unknown values."""
    known = without_nulls({"CURDEPTH": status.get(c.CURDEPTH), "IPPROCS": status.get(c.IPPROCS)})
    return " ".join(f"{keyword}({count})" for keyword, count in known.items())


def dead_letter_queue_findings(
    usage: FlowUsage, row: Row, blocked: Iterable[AffectedFlow]
) -> Iterator[Finding]:
    network = usage.network
    qmgr = row[c.QMGR]
    name = row[c.DEADQ]
    flows = summed_flows(blocked)
    # Some sites have no DEADQ on purpose, to keep messages in order.
    if name is None or not (name or flows):
        return
    if why := channel_fallback(network, qmgr, "", 0).consequence:
        yield Finding(
            "dead-letter-queue",
            qmgr,
            name or qmgr,
            f"{as_sentence(why)} One undeliverable message stops its channel for all others.",
            f"{_deadq_fix(network, qmgr, name)} on {qmgr}.",
            Impact.HARM if flows else Impact.RISK,
            confirm=f"{commands.display('QMGR', None, 'DEADQ')} on {qmgr}",
            evidence=evidence_in(row, commands.parameter("DEADQ", name)),
            flows=flows,
            depth=Depth.CONFIRMED,
            subjects=(("queue", qmgr, name),),
        )
    status = network.row(QUEUE_STATUS, qmgr, c.QUEUE, name)
    if depth := status.get(c.CURDEPTH):
        yield Finding(
            "dead-letters",
            qmgr,
            name,
            f"The dead-letter queue {name} on {qmgr} has CURDEPTH({depth}).",
            "Browse it with amqsbcg, and pass the output to clwl diagnose.",
            Impact.SUSPECTED,
            established=False,
            confirm=shlex.join(["amqsbcg", name, qmgr]),
            evidence=evidence_in(status, status_text(status)),
            depth=Depth.SYMPTOM,
            subjects=(("dead letters", qmgr),),
        )


def _deadq_fix(network: Network, qmgr: str, name: str) -> str:
    if not name:
        return f"Define a local queue, and run {commands.alter('QMGR', DEADQ=...)}"
    if not network.queue(qmgr, name):
        return commands.define("QLOCAL", name)
    return f"Make {name} a put-enabled local queue with free space"
