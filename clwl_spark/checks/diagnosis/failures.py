"""Explain failures that were observed: dead letters, waiting messages and reason codes."""

from __future__ import annotations

import re
from collections.abc import Iterator, Sequence
from dataclasses import replace
from typing import TYPE_CHECKING, Final, NamedTuple

from clwl_spark.checks.diagnosis.authority import NOT_AUTHORIZED, denial
from clwl_spark.checks.findings import Depth, Finding, Impact, sentence
from clwl_spark.mq import commands
from clwl_spark.mq.evidence.browsed import BrowsedMessages
from clwl_spark.mq.evidence.catalog import fill, reason_code
from clwl_spark.mq.evidence.damage import Evidence
from clwl_spark.mq.vocabulary import REASON_TEXTS, Reason
from clwl_spark.paths.model import Place

if TYPE_CHECKING:
    from clwl_spark.paths.engine import Paths
    from clwl_spark.paths.flows import Flow
    from clwl_spark.paths.network import Network

_GENERATED: Final = re.compile(r"(?:AMQ|CSQ)\..*|.*(?=[0-9]*[A-F])[0-9A-F]{16}")
"""MQ completes the name of a dynamic queue with 16 hexadecimal digits."""
_GONE: Final = (Reason.UNKNOWN_OBJECT_NAME, 2052)


class Failure(NamedTuple):
    """Messages of one put that did not arrive.

    Attributes:
        put: the put that failed, which a retry repeats. Its queue manager can be unknown.
        reason: the reason code; None if the messages wait on a transmission queue.
        messages: how many.
        evidence: where they were seen.
        queue: the dead-letter or transmission queue; None if an application's put was refused.
        channel: the channel that they wait for, if it is known.
    """

    put: Place
    reason: int | None
    messages: int
    evidence: Evidence
    queue: str | None = None
    channel: str = ""


def browsed_failures(browsed: BrowsedMessages) -> Iterator[Failure]:
    """Yield one failure for each destination and reason."""
    for x, group in browsed.groups.items():
        # Most reasons arise at the destination, so that is where the dead-letter queue is.
        is_elsewhere = x.reason in (
            None,
            Reason.UNKNOWN_REMOTE_Q_MGR,
            Reason.MSG_TOO_BIG_FOR_CHANNEL,
        )
        put = Place(x.qmgr or ("" if is_elsewhere else x.dest_qmgr), x.dest_queue, x.dest_qmgr)
        header = "MQXQH" if x.reason is None else f"MQDLH with reason {x.reason}"
        text = f"{header} for {put.target} {group.details}".strip()
        evidence = Evidence(group.file, group.line, text)
        yield Failure(put, x.reason, group.count, evidence, x.queue, x.channel)


def failure_findings(failures: Sequence[Failure], paths: Paths | None) -> Iterator[Finding]:
    """Yield a finding for each failure, with the definition at fault where the snapshot has it."""
    combined: dict[tuple[object, ...], Failure] = {}
    for x in failures:
        put = x.put
        if _is_dynamic(x):  # Each requester has its own queue, but the cause is the same.
            put = replace(put, object_name=put.object_name[:-16])
        first = combined.setdefault(key := (put, x.reason, x.queue), x._replace(messages=0))
        combined[key] = first._replace(messages=first.messages + x.messages)
    known = paths.network.defined if paths else ()
    puts = [x.put for x in combined.values() if x.put.qmgr in known and x.put.object_name]
    flows = paths.flows(puts) if paths else {}
    for x in combined.values():
        found = _waiting(x) if x.reason is None else _failed(x, x.reason)
        if paths and x.put in flows and not _is_dynamic(x):
            found = with_definitions(found, x, paths.network, flows[x.put])
        yield found


def _is_dynamic(failure: Failure) -> bool:
    return failure.reason in _GONE and bool(_GENERATED.fullmatch(failure.put.object_name))


def _waiting(failure: Failure) -> Finding:
    put, channel = failure.put, failure.channel
    count = "1 message" if failure.messages == 1 else f"{failure.messages:,} messages"
    return Finding(
        "waiting",
        put.qmgr,
        channel or failure.queue or put.object_name,
        f"{failure.queue or 'A transmission queue'} holds {count} for {put.target}"
        + (f", waiting for channel {channel}." if channel else "."),
        "Start the channel. If it does not start, pass the error log to clwl diagnose.",
        Impact.SUSPECTED,
        established=False,
        confirm=commands.display("CHSTATUS", channel or "*", "XQMSGSA"),
        evidence=(failure.evidence,),
        held=failure.messages,
        depth=Depth.EFFECT,
        subjects=(("status", put.qmgr, channel), ("channel", channel)) if channel else (),
    )


def _failed(failure: Failure, code: int) -> Finding:
    put, reason, is_one = failure.put, reason_code(code), failure.messages == 1
    name, is_denied = put.object_name, code == NOT_AUTHORIZED
    if failure.queue is None:
        count = "A put" if is_one else f"{failure.messages:,} puts"
        summary = f"{count} from {put.qmgr} to {put.target} failed with {reason}."
    else:
        count, verb = ("1 message", "was") if is_one else (f"{failure.messages:,} messages", "were")
        summary = f"{count} for {put.target} {verb} dead-lettered with {reason}."
    fix = fill(reason.fix, {"queue": name})
    if _is_dynamic(failure):
        summary += " The name is that of a dynamic queue, which was deleted before the reply came."
        fix = (
            "Make the requester wait longer, or give its replies an expiry or a permanent queue. "
            "A retry cannot succeed."
        )
    confirm = commands.display("QUEUE", name or "*", "CLUSINFO", "ALL")
    if code in (Reason.UNKNOWN_REMOTE_Q_MGR, Reason.CLUSTER_RESOLUTION_ERROR):
        confirm = commands.display("CLUSQMGR", "*", "QMTYPE", "STATUS")
    return Finding(
        f"reason-{code}",
        put.qmgr,
        name,
        summary,
        fix,
        established=False,
        confirm=f"{confirm} on {put.qmgr}" if put.qmgr else confirm,
        evidence=(failure.evidence,),
        held=failure.messages,
        depth=Depth.HINT if is_denied else Depth.ERROR,
        subjects=(denial(put.qmgr, name),) if is_denied else (),
        explains=()
        if failure.queue is None
        else (("dead letters", put.qmgr), ("dead letters", "")),
    )


def with_definitions(found: Finding, failure: Failure, network: Network, flow: Flow) -> Finding:
    """Repeat the put in the snapshot, to find the fault and the outcome of a retry."""
    # Without definitions, a diagnosis must not import the path engine.
    from clwl_spark.checks.diagnosis.dead_ends import ending_finding, spelling_hint  # noqa: PLC0415

    harms = [x for x in flow.problems if x.is_harm]
    if same := next((x for x in harms if x.reason == (failure.reason or 0)), None):
        fault = ending_finding(network, flow, same)
        if failure.reason is None:
            return replace(fault, evidence=(*found.evidence, *fault.evidence), held=found.held)
        detail = sentence(same.detail) + spelling_hint(network, same)
        return replace(
            fault,
            summary=f"{found.summary} {detail} A retry would fail again.",
            evidence=(*found.evidence, *fault.evidence),
            held=found.held,
            depth=Depth.CONFIRMED,
            explains=found.explains,
            retry="fails",
        )
    if failure.reason is None:
        return found
    if harms:
        text = f"A retry would not arrive either, for another reason: {harms[0].detail}."
        fix = sentence(harms[0].fix)
        return replace(found, summary=f"{found.summary} {text}", fix=fix, retry="fails")
    if flow.problems or not _can_be_checked(failure.reason, network, flow):
        text = "The snapshot does not show whether a retry would succeed."
        return replace(found, summary=f"{found.summary} {text}")
    fix = "Retry the messages with the dead-letter queue handler, runmqdlq."
    if failure.queue is None:
        fix = (
            "Retry the put. If it still fails, capture the definitions and DISPLAY QCLUSTER again."
        )
    text = "With the definitions given, a retry would now succeed."
    return replace(found, summary=f"{found.summary} {text}", fix=fix, retry="succeeds")


def _can_be_checked(reason: int, network: Network, flow: Flow) -> bool:
    """Return whether the path engine would have found this failure if it still occurred."""
    from clwl_spark.tables import QUEUE_STATUS  # noqa: PLC0415
    from clwl_spark.tables import columns as c  # noqa: PLC0415

    if reason == Reason.Q_FULL:
        return all(
            network.row(QUEUE_STATUS, x.qmgr, c.QUEUE, x.queue).get(c.CURDEPTH) is not None
            and network.queue(x.qmgr, x.queue).get(c.MAXDEPTH) is not None
            for x in flow.endings
        )
    if reason == Reason.CLUSTER_RESOLUTION_ERROR:
        return False  # The repository's answer comes back over channels that no flow crosses.
    return reason in REASON_TEXTS and "TOO_BIG" not in REASON_TEXTS[reason]
