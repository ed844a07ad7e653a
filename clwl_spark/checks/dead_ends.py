"""Turn the endings of flows into findings about the definitions at fault."""

import shlex
from collections import defaultdict
from collections.abc import Iterable, Iterator
from dataclasses import replace
from typing import Final

from clwl_spark.checks.usage import FlowUsage, Shares, impact_if_used
from clwl_spark.mq import commands
from clwl_spark.mq.vocabulary import Disposition, FailedStep, QueueType
from clwl_spark.paths.findings import (
    AffectedFlow,
    Depth,
    Finding,
    Impact,
    as_sentence,
    evidence_in,
    summed_flows,
)
from clwl_spark.paths.flows import Flow
from clwl_spark.paths.model import Ending
from clwl_spark.paths.network import Network
from clwl_spark.paths.put_plans import PlannedPut, describe_queue
from clwl_spark.paths.queues import channel_fallback
from clwl_spark.paths.root_causes import at_root, similar_name
from clwl_spark.rows import Row
from clwl_spark.snapshots.snapshot import LEADS_TO
from clwl_spark.tables import MESSAGE_CHANNELS, QUEUE_MANAGERS, QUEUE_STATUS, QUEUES, SUBSCRIPTIONS
from clwl_spark.tables import columns as c

_NOT_DEAD_LETTERED: Final = (Disposition.BLOCKING, Disposition.DISCARDED)


def all_endings(flow: Flow) -> dict[Ending, float]:
    """Map each possible fate of a put's messages, such as delivered, to its share of them.

    This includes the failures that they would meet after a channel that is now down.
    """
    hidden = {x: share for x, share in flow.eventual.items() if x.is_harm}
    return {**hidden, **flow.problems, **flow.endings}


def dead_end_findings(usage: FlowUsage) -> Iterator[Finding]:
    """Yield findings for messages that do not reach a reader, and for DEADQ problems."""
    blocked: dict[str, list[AffectedFlow]] = defaultdict(list)
    for ending, found in _ending_findings(usage):
        yield found
        if ending.channel and ending.disposition in _NOT_DEAD_LETTERED:
            blocked[ending.qmgr] += found.flows
    for qmgr in usage.network.snapshot.lookup(
        QUEUE_MANAGERS, c.QMGR, sorted(usage.network.defined)
    ):
        yield from dead_letter_queue_findings(usage, qmgr, blocked[qmgr[c.QMGR]])


def _problem_shares(usage: FlowUsage) -> dict[tuple[Ending, Ending], Shares]:
    """Group the puts whose messages may not reach a reader by their ending and its root cause."""
    groups: dict[tuple[Ending, Ending], Shares] = defaultdict(list)
    roots: dict[tuple[Ending, int], Ending] = {}
    for put, flow in usage.flows.items():
        for ending, share in all_endings(flow).items():
            if ending.is_harm or ending.is_unknown or ending.disposition == Disposition.NO_READER:
                # Equal endings can come from different aliases of one missing queue.
                if (key := (ending, id(ending.plan))) not in roots:
                    roots[key] = at_root(usage.network, ending)
                groups[ending, roots[key]].append((put, share))
    return groups


def _ending_findings(usage: FlowUsage) -> Iterator[tuple[Ending, Finding]]:
    """Yield each expected or routed ending that is a problem, with its finding."""
    routed = {**usage.history.endings}
    for (ending, root), shares in _problem_shares(usage).items():
        # Earlier releases stored the symptom.
        stored = {x: routed.pop(x) for x in (root, ending) if x in routed}
        expected = usage.affected(shares, None if ending.is_unknown else ending)
        flows = usage.routed_flows((x for y in stored.values() for x in y), expected)
        if impact := _ending_impact(usage, ending, shares, is_used=bool(flows)):
            put = max((x for x, _ in shares), key=lambda x: usage.traffic.get(x, 0))
            found = ending_finding(usage.network, usage.flows[put], ending)
            subjects = found.subjects if impact.is_cause else found.subjects[:1]
            found = replace(found, impact=impact, flows=flows, subjects=subjects)
            yield ending, found if ending.is_unknown else _with_causes(found, [root, *stored])
    # A handle that was bound earlier can meet a fault that every new open avoids.
    for ending, counts in routed.items():
        found = ending_finding(usage.network, None, ending)
        impact = Impact.HARM if ending.is_harm else Impact.UNREAD
        found = replace(found, impact=impact, flows=usage.routed_flows(counts))
        if ending.disposition == Disposition.WAITING and ending.cause != "XMITQ_GET":
            subjects = (*found.subjects, ("status", ending.qmgr, ending.channel))
            found = replace(found, depth=Depth.EFFECT, subjects=subjects)
        yield ending, _with_causes(found, [ending])


def _with_causes(found: Finding, endings: Iterable[Ending]) -> Finding:
    """Give a finding the causes of some endings, so that it merges with others that have them."""
    causes = frozenset(x.stored_cause for x in endings)
    subjects = sorted(causes) if found.impact.is_cause else []
    return replace(found, root_causes=causes, subjects=(*found.subjects, *subjects))


def _ending_impact(
    usage: FlowUsage, ending: Ending, shares: Shares, *, is_used: bool
) -> Impact | None:
    """Rate the severity of undelivered or unread messages; None if not worth reporting."""
    network = usage.network
    if ending.is_unknown:
        return Impact.UNCLEAR if is_used else None
    queue = network.queue(ending.qmgr, ending.object)
    is_private = not queue.get(c.CLUSTER) and all(x.qmgr == ending.qmgr for x, _ in shares)
    depth = network.row(QUEUE_STATUS, ending.qmgr, c.QUEUE, ending.object).get(c.CURDEPTH)
    if ending.has_arrived and not ending.is_harm:
        # Work and backout queues have no reader most of the time, and so do idle applications.
        if is_private and not (usage.traffic and is_used):
            return None
        others = network.snapshot.lookup(QUEUE_STATUS, c.QUEUE, [ending.object])
        is_odd = queue.get(c.CLUSTER) and any(x[c.IPPROCS] for x in others)
        return Impact.UNREAD if depth or (is_used and is_odd) else None
    if ending.cause == "QUEUE_FULL" and depth:
        return Impact.HARM if is_used else Impact.SUSPECTED
    if is_private and not usage.traffic and _looks_retired(network, ending):
        return Impact.UNCLEAR
    return impact_if_used(Impact.HARM, is_used)


def _looks_retired(network: Network, ending: Ending) -> bool:
    """Return whether an alias's target is gone everywhere, rather than misspelled or hidden."""
    if ending.cause != FailedStep.ALIAS_TARGET:
        return False
    exists = network.snapshot.lookup(QUEUES, c.QUEUE, [ending.object], any_case=True)
    return not exists and not similar_name(network, ending.qmgr, ending.object)


def spelling_hint(network: Network, ending: Ending) -> str:
    """Return " A similar name is X." if a put fails on a name that looks misspelled, or ''."""
    owner, name = ending.owner or ending.qmgr, ending.object
    is_missing = ending.reason and not network.queue(owner, name)
    similar = similar_name(network, owner, name) if is_missing else ""
    return similar and f" A similar name is {similar}."


def ending_finding(network: Network, flow: Flow | None, ending: Ending) -> Finding:
    """Build the finding for a put's undelivered or unread messages, citing the definitions."""
    owner, name = ending.owner or ending.qmgr, ending.object
    if ending.is_unknown:
        return _doubt_finding(ending)
    # The finding about a channel's own fault absorbs that of the messages that wait for it.
    root = ending if ending.disposition == Disposition.WAITING else at_root(network, ending)
    hops = flow.path_to(ending) if flow else []
    path = [x for y in hops for x in PlannedPut(network.snapshot, y.plan).definitions]
    queue = network.queue(owner, name)
    effect = (
        "Messages arrive there, but nothing reads them"
        if ending.has_arrived
        else f"Messages are {ending.phrase}"
    )
    summary = f"{as_sentence(ending.detail)} {effect}.".removeprefix(". ")
    subjects: list[tuple[str, ...]] = [("queue", owner, name)]
    if ending.reason and not queue:
        # A name that exists nowhere, or that fails alike for many applications, is one cause.
        if not path or not network.snapshot.lookup(QUEUES, c.QUEUE, [name]):
            subjects.append(("name", name))
        summary += spelling_hint(network, ending)
        referrer = next((x for x in reversed(path) if name in (x[y] for y in LEADS_TO)), None)
        if referrer and referrer[c.QMGR] != owner:
            summary += f" The name comes from {describe_queue(referrer)} on {referrer[c.QMGR]}."
    owner, name = root.owner or owner, root.object
    rows = [x for x in (queue or network.queue(owner, name), *reversed(path)) if x]
    evidence = [y for x in rows for y in evidence_in(x, definition_text(x))]
    status = network.row(QUEUE_STATUS, owner, c.QUEUE, name)
    is_of_status = ending.cause in ("QUEUE_FULL", "NO_READER", "STRAY_QUEUE")
    if is_of_status:
        evidence += evidence_in(status, status_text(status))
    for x in network.rows(SUBSCRIPTIONS, owner, c.DEST, ending.object):
        evidence += evidence_in(x, f"subscription {x[c.SUB_NAME]} delivers to {x[c.DEST]}")
    for x in network.rows(MESSAGE_CHANNELS, ending.qmgr, c.CHANNEL, ending.channel):
        evidence += evidence_in(x, f"{x[c.CHLTYPE]} channel {ending.channel} on {ending.qmgr}")
    subject = (
        "QSTATUS" if is_of_status else "TOPIC" if ending.cause == FailedStep.TOPIC else "QUEUE"
    )
    # The finding about a stray queue's definition has its depth, and absorbs this one.
    is_held = ending.has_arrived and ending.cause != "STRAY_QUEUE" and owner == ending.qmgr
    found = Finding(
        ending.fault.kind or "refused",
        owner,
        name,
        summary,
        as_sentence(root.fix or "open the queue again"),
        confirm=f"{commands.display(subject, name or '*', 'ALL')} on {owner}",
        evidence=tuple(dict.fromkeys(evidence))
        or evidence_in(network.snapshot.qmgr(owner), f"definitions of {owner}"),
        held=(status.get(c.CURDEPTH) or 0) if is_held else 0,
        depth=Depth.HINT if ending.has_arrived else Depth.DEFINITION,
        subjects=tuple(subjects),
        also_on=frozenset({ending.owner or owner} - {owner}),
        fault=ending.fault,
    )
    return _relate_to_channels(found, ending)


def _doubt_finding(ending: Ending) -> Finding:
    """Return a finding that the captured configuration cannot show whether messages arrive."""
    owner, texts = (
        ending.owner or ending.qmgr,
        (as_sentence(ending.detail), as_sentence(ending.fix)),
    )
    found = Finding(
        "not-followed", owner, ending.object, *texts, established=False, fault=ending.fault
    )
    if not ending.channel or ending.cause == "NO_RECEIVER":
        return replace(found, subjects=(("unknown", owner, ending.cause),))
    # The finding about the channel absorbs this one.
    at = owner if ending.cause == "CHANNEL_DOWN" else ending.qmgr
    return replace(found, depth=Depth.EFFECT, subjects=(("status", at, ending.channel),))


def _relate_to_channels(found: Finding, ending: Ending) -> Finding:
    """Return a delivery problem tagged with its channel, to merge it with that channel's faults."""
    channel, owner = ending.channel, found.qmgr
    if ending.cause == "REPOSITORIES":
        confirm = f"{commands.display('CLUSQMGR', '*', 'QMTYPE', 'STATUS')} on {owner}"
        return replace(found, confirm=confirm, subjects=(("repositories", owner),))
    if not channel:
        return found
    if channel == found.object:
        found = replace(found, confirm=f"{commands.display('CHSTATUS', channel)} on {owner}")
    if ending.cause == "CHANNEL_DOWN":
        return replace(found, depth=Depth.EFFECT, subjects=(("status", owner, channel),))
    if channel == found.object and ending.disposition == Disposition.WAITING:
        return replace(found, depth=Depth.ERROR, subjects=(("status", ending.qmgr, channel),))
    if ending.disposition == Disposition.WAITING:
        return replace(found, subjects=(*found.subjects, ("status", ending.qmgr, channel)))
    return found


def definition_text(queue: Row) -> str:
    """Format a queue's name, queue manager and routing attributes in MQSC style."""
    columns = (c.CLUSTER, *LEADS_TO, c.CLWLRANK, c.CLWLPRTY)
    values = [commands.parameter(x.upper(), queue[x]) for x in columns if queue[x]]
    if queue[c.CLUSTER] and queue[c.QTYPE] != QueueType.QLOCAL:
        values.append(f"DEFBIND({queue[c.DEFBIND]})")
    if not queue[c.PUT_ENABLED]:
        values.append("PUT(DISABLED)")
    return " ".join([describe_queue(queue), *values, "on", queue[c.QMGR]])


def status_text(status: Row) -> str:
    """Format a queue status as `CURDEPTH(n) IPPROCS(n)`, omitting unknown values."""
    known = (x for x in (c.CURDEPTH, c.IPPROCS) if status.get(x) is not None)
    return " ".join(f"{x.upper()}({status[x]})" for x in known)


def dead_letter_queue_findings(
    usage: FlowUsage, row: Row, blocked: Iterable[AffectedFlow]
) -> Iterator[Finding]:
    """Yield a finding if a queue manager's DEADQ is missing or unusable, or holds messages."""
    network, qmgr, name = usage.network, row[c.QMGR], row[c.DEADQ]
    flows = summed_flows(blocked)
    # Some sites have no DEADQ on purpose, to keep messages in order.
    if name is None or not (name or flows):
        return
    if why := channel_fallback(network, qmgr, "", 0).consequence:
        fix = f"Make {name} a put-enabled local queue with free space"
        if not name:
            fix = f"Define a local queue, and run {commands.alter('QMGR', DEADQ=...)}"
        elif not network.queue(qmgr, name):
            fix = commands.define("QLOCAL", name)
        yield Finding(
            "dead-letter-queue",
            qmgr,
            name or qmgr,
            f"{as_sentence(why)} One undeliverable message stops its channel for all others.",
            f"{fix} on {qmgr}.",
            Impact.HARM if flows else Impact.RISK,
            confirm=f"{commands.display('QMGR', None, 'DEADQ')} on {qmgr}",
            evidence=evidence_in(row, commands.parameter("DEADQ", name)),
            flows=flows,
            depth=Depth.CONFIRMED,
            subjects=(("queue", qmgr, name),),
        )
    if depth := (status := network.row(QUEUE_STATUS, qmgr, c.QUEUE, name)).get(c.CURDEPTH):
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
