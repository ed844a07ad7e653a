"""Explain observed failures: failed MQ calls, dead letters and waiting messages.

Of the findings with a common subject, the deepest absorbs the others. A finding also absorbs those
whose subjects it `explains`. `paths` follows puts through the definitions, and is None without any.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from dataclasses import replace
from datetime import datetime, timedelta
from difflib import get_close_matches
from typing import TYPE_CHECKING, Final, NamedTuple

from clwl_spark.mq import commands
from clwl_spark.mq.algorithm.resolution import DYNAMIC_PREFIXES, dynamic_pattern
from clwl_spark.mq.evidence.browsed import BrowsedMessages
from clwl_spark.mq.evidence.catalog import client_cause, fill_template, reason_code
from clwl_spark.mq.evidence.error_logs import ErrorLogs
from clwl_spark.mq.evidence.failed_calls import Call, FailedCalls, Occurrences
from clwl_spark.mq.evidence.passages import Evidence
from clwl_spark.mq.text.lists import only_name
from clwl_spark.mq.text.plurals import counted, plural
from clwl_spark.mq.vocabulary import REASON_TEXTS, ObjectType, Reason
from clwl_spark.routing.paths.findings import Depth, Finding, Impact, as_sentence
from clwl_spark.routing.paths.model import Ending, Put
from clwl_spark.rows import without_empty
from clwl_spark.tools.diagnose.authority import NOT_AUTHORIZED, channel_subjects, denial_subject
from clwl_spark.tools.diagnose.logs import is_long_before

if TYPE_CHECKING:
    from clwl_spark.routing.paths.engine import Paths
    from clwl_spark.routing.paths.flows import Flow
    from clwl_spark.routing.paths.network import Network

_GENERATED: Final = re.compile(r".*(?=[0-9]*[A-F])[0-9A-F]{16}")
"""MQ completes the name of a dynamic queue with 16 hexadecimal digits."""
_MAX_STORED_CAUSES: Final = 3
_QUEUE_GONE: Final = (Reason.UNKNOWN_OBJECT_NAME, 2052)


class Failure(NamedTuple):
    """A number of messages of one put that did not arrive, and where they were seen.

    Attributes:
        put: the put that failed, which a retry repeats. Its queue manager can be unknown.
        reason: the reason code; None if the messages wait on a transmission queue.
        queue: the dead-letter or transmission queue; None if an application's put was refused.
        channel: the channel that they wait for, if it is known.
        day: when the first one failed, as YYYYMMDD, if it is known.
    """

    put: Put
    reason: int | None
    messages: int
    evidence: Evidence
    queue: str | None = None
    channel: str = ""
    day: str = ""


class StoredFailure(NamedTuple):
    """The routed messages of a lake that failed for one cause, and when they were put."""

    ending: Ending
    messages: int
    first_put: datetime
    last_put: datetime

    def may_include(self, failure: Failure) -> bool:
        """Return whether a failure's day fits. A message can fail the day after its put."""
        last = self.last_put + timedelta(days=1)
        return not failure.day or f"{self.first_put:%Y%m%d}" <= failure.day <= f"{last:%Y%m%d}"

    @property
    def text(self) -> str:
        """A clause that says how many messages failed, when and why."""
        count = counted(self.messages, "such failure")
        period = f"{self.first_put:%Y-%m-%dT%H:%M:%SZ} to {self.last_put:%Y-%m-%dT%H:%M:%SZ}"
        return f"{count} among the puts from {period}: {self.ending.detail}"


FindStored = Callable[[Failure], Sequence[StoredFailure]]
"""Returns the lake's failures with the reason, queue manager and name of one, the latest first."""


def none_stored(_failure: Failure) -> Sequence[StoredFailure]:
    """Stand in for a lake where there is none."""
    return ()


def browsed_failures(browsed: BrowsedMessages) -> Iterator[Failure]:
    """Yield a failure for each destination and reason among the browsed messages.

    These are the messages that amqsbcg or dmpmqmsg found on a dead-letter or transmission queue.
    """
    for address, group in browsed.groups.items():
        # Most failures happen on the destination queue manager, which then holds the message. These
        # happen on the way. None means that the message is on a transmission queue.
        is_before_destination = address.reason in (
            None,
            Reason.UNKNOWN_REMOTE_Q_MGR,
            Reason.MSG_TOO_BIG_FOR_CHANNEL,
        )
        # The put's queue manager is the one that holds the message, and is blank if that is not
        # known.
        put = Put(
            address.qmgr or ("" if is_before_destination else address.dest_qmgr),
            address.dest_queue,
            address.dest_qmgr,
        )
        header = "MQXQH" if address.reason is None else f"MQDLH with reason {address.reason}"
        text = f"{header} for {put.target} {group.details}".strip()
        evidence = Evidence(group.file, group.line, text)
        place = (address.queue, address.channel)
        yield Failure(put, address.reason, group.count, evidence, *place, group.put_date)


def failure_findings(
    failures: Sequence[Failure], paths: Paths | None, find_stored: FindStored = none_stored
) -> Iterator[Finding]:
    """Yield findings for failed puts and stuck messages, with the faulty definition if known."""
    prefixes = paths.rule_set.semantics.dynamic_prefixes if paths else DYNAMIC_PREFIXES
    combined = _combine_failures(failures, prefixes)
    flows: Mapping[Put, Flow] = {}
    if paths:
        defined = paths.network.defined
        flows = paths.flows(
            [each.put for each in combined if each.put.qmgr in defined and each.put.object_name]
        )
    for failure in combined:
        if failure.reason is None:
            finding = _waiting_finding(failure)
        else:
            finding = _failed_put_finding(failure, failure.reason, prefixes)
        can_replay = failure.put in flows and not _is_deleted_dynamic_queue(failure, prefixes)
        if paths and can_replay:
            yield _replay_failure(finding, failure, paths, find_stored)
        else:
            yield _with_stored_cause(finding, failure, find_stored)


def resolve_logged_queues(
    findings: Iterable[Finding], logs: ErrorLogs, paths: Paths | None, find_stored: FindStored
) -> Iterator[Finding]:
    """Yield an error log's findings, with the real queue behind each that a channel failed on."""
    events = {event.evidence: event for event in logs.events.values()}
    for finding in findings:
        values = events[finding.evidence[0]].values if finding.kind == "queue-failed" else {}
        reason = int(values.get("reason", 0))
        if not (paths and finding.qmgr in paths.network.defined and reason and "queue" in values):
            yield finding
            continue
        # A channel made the put, so a lake has it as a dead letter, on a queue of unknown name.
        failure = Failure(Put(finding.qmgr, values["queue"]), reason, 1, finding.evidence[0], "")
        yield _with_cause(finding, failure, paths.flow(failure.put), paths, find_stored)


def _combine_failures(failures: Sequence[Failure], prefixes: Sequence[str]) -> list[Failure]:
    """Add up the messages of failures that have the same put, reason and queue."""
    combined: dict[tuple[object, ...], Failure] = {}
    for failure in failures:
        put = failure.put
        if _is_deleted_dynamic_queue(failure, prefixes):
            # Each requester has its own queue, but the cause is the same. So drop the 16 digits
            # that MQ generated.
            put = replace(put, object_name=put.object_name[:-16])
        key = (put, failure.reason, failure.queue)
        first = combined.setdefault(key, failure._replace(messages=0))
        combined[key] = first._replace(messages=first.messages + failure.messages)
    return list(combined.values())


def _is_deleted_dynamic_queue(failure: Failure, prefixes: Sequence[str]) -> bool:
    """Return whether a put failed because its target is a dynamic queue that no longer exists."""
    name = failure.put.object_name
    is_dynamic = dynamic_pattern(name, prefixes) or _GENERATED.fullmatch(name)
    return failure.reason in _QUEUE_GONE and bool(is_dynamic)


def _waiting_finding(failure: Failure) -> Finding:
    put = failure.put
    channel = failure.channel
    count = counted(failure.messages, "message")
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
        subjects=channel_subjects(put.qmgr, channel),
    )


def _failed_put_finding(failure: Failure, code: int, prefixes: Sequence[str]) -> Finding:
    put = failure.put
    reason = reason_code(code)
    # Without a dead-letter queue in the failure, the put was refused to the application.
    if failure.queue is None:
        count = "A put" if failure.messages == 1 else f"{failure.messages:,} puts"
        summary = f"{count} from {put.qmgr} to {put.target} failed with {reason}."
    else:
        count = counted(failure.messages, "message")
        verb = plural(failure.messages, "was", "were")
        summary = f"{count} for {put.target} {verb} dead-lettered with {reason}."
    fix = fill_template(reason.fix, {"queue": put.object_name})
    if _is_deleted_dynamic_queue(failure, prefixes):
        summary += " The name is that of a dynamic queue, which was deleted before the reply came."
        fix = (
            "Make the requester wait longer, or give its replies an expiry or a permanent queue. "
            "A retry cannot succeed."
        )

    # Browsed dead letters explain the vaguer findings that this queue manager, or an unnamed one,
    # has dead letters.
    dead_letters = (("dead letters", put.qmgr), ("dead letters", ""))
    command = commands.display("QUEUE", put.object_name or "*", "CLUSINFO", "ALL")
    if code in (Reason.UNKNOWN_REMOTE_Q_MGR, Reason.CLUSTER_RESOLUTION_ERROR):
        command = commands.display("CLUSQMGR", "*", "QMTYPE", "STATUS")
    confirm = f"{command} on {put.qmgr}" if put.qmgr else command
    finding = Finding(
        f"reason-{code}",
        put.qmgr,
        put.object_name,
        summary,
        fix,
        established=False,
        confirm=confirm,
        evidence=(failure.evidence,),
        held=failure.messages,
        depth=Depth.ERROR,
        explains=() if failure.queue is None else dead_letters,
    )
    return _as_hint_if_denied(finding, code, denial_subject(put.qmgr, put.object_name))


def _as_hint_if_denied(finding: Finding, reason: int, subject: tuple[str, ...]) -> Finding:
    """Make a 2035 only a hint, so that the queue manager's log entry on the denial absorbs it."""
    if reason != NOT_AUTHORIZED:
        return finding
    return replace(finding, depth=Depth.HINT, subjects=(subject,))


def _replay_failure(
    finding: Finding, failure: Failure, paths: Paths, find_stored: FindStored
) -> Finding:
    """Add to a failed put's finding its cause, and whether a retry would work in the snapshot."""
    # Without definitions, a diagnosis must not import the path engine.
    from clwl_spark.checks.dead_ends import ending_finding, spelling_hint  # noqa: PLC0415
    from clwl_spark.tools.diagnose.resolution import flow_of_failure  # noqa: PLC0415

    network = paths.network
    flow = flow_of_failure(failure.put, failure.reason, paths)
    harms = [ending for ending in flow.problems if ending.is_harm]
    same_harm = next((harm for harm in harms if _is_same_harm(harm, failure)), None)
    if same_harm:
        fault = ending_finding(network, flow, same_harm)
        # Waiting messages are not retried, so they get only the snapshot's finding, with their
        # evidence.
        if failure.reason is None:
            return replace(fault, evidence=(*finding.evidence, *fault.evidence), held=finding.held)
        detail = as_sentence(same_harm.detail) + spelling_hint(network, same_harm)
        return replace(
            fault,
            summary=f"{finding.summary} {detail} A retry would fail again.",
            evidence=(*finding.evidence, *fault.evidence),
            held=finding.held,
            depth=Depth.CONFIRMED,
            explains=finding.explains,
            retry="fails",
        )
    if failure.reason is None:
        return finding

    # The snapshot does not predict the failure that was seen.
    usual_fix = finding.fix
    finding = _with_cause(finding, failure, flow, paths, find_stored)
    # A retry uses the names in the dead letter's header, which may not be those that were followed.
    if flow.put == failure.put and not flow.problems and _can_be_checked(failure, flow, paths):
        fix = "Retry the messages with the dead-letter queue handler, runmqdlq."
        if failure.queue is None:
            fix = (
                "Retry the put. If it still fails, capture the definitions and DISPLAY QCLUSTER "
                "again."
            )
        text = "With the definitions given, a retry would now succeed."
        return replace(finding, summary=f"{finding.summary} {text}", fix=fix, retry="succeeds")
    if harms:
        text = f"A retry would not arrive either, for another reason: {harms[0].detail}."
        # A fix that names the object at fault is needed as well.
        keeps_fix = finding.fix != usual_fix
        fix = f"{finding.fix} Before a retry: " * keeps_fix + as_sentence(harms[0].fix)
        return replace(finding, summary=f"{finding.summary} {text}", fix=fix, retry="fails")
    text = "The snapshot does not show whether a retry would succeed."
    return replace(finding, summary=f"{finding.summary} {text}")


def _is_same_harm(harm: Ending, failure: Failure) -> bool:
    """Return whether a predicted ending is the failure that was seen, and not one further on."""
    if failure.reason is None:
        return not harm.reason
    return (harm.reason, harm.qmgr) == (failure.reason, failure.put.qmgr)


def _with_cause(
    finding: Finding, failure: Failure, flow: Flow, paths: Paths, find_stored: FindStored
) -> Finding:
    """Name the object behind a failure: as the lake stored it, or else as the name resolves."""
    from clwl_spark.tools.diagnose.resolution import with_resolved_name  # noqa: PLC0415

    if not any(stored.may_include(failure) for stored in find_stored(failure)):
        finding = with_resolved_name(finding, failure.reason or 0, flow, paths)
    return _with_stored_cause(finding, failure, find_stored)


def _with_stored_cause(finding: Finding, failure: Failure, find_stored: FindStored) -> Finding:
    """Give a finding the cause of the lake's like failures. One of other days is only mentioned."""
    found = find_stored(failure) if failure.reason else ()
    if not found:
        return finding
    fitting = [stored for stored in found if stored.may_include(failure)]
    if not fitting:
        text = f"On other days, the lake has {found[0].text}."
        return replace(finding, summary=f"{finding.summary} {text}")

    ending = fitting[0].ending
    texts = [f"The lake has {stored.text}." for stored in fitting[:_MAX_STORED_CAUSES]]
    qmgr = ending.owner or ending.qmgr
    is_about_queue = ending.object and ending.reason != Reason.MSG_TOO_BIG_FOR_CHANNEL
    display = f"{commands.display('QUEUE', ending.object or '*', 'ALL')} on {qmgr}"
    return replace(
        finding,
        qmgr=qmgr,
        object=ending.object or finding.object,
        summary=" ".join([finding.summary, *texts]),
        fix=as_sentence(ending.fix) if ending.fix else finding.fix,
        confirm=display if is_about_queue else finding.confirm,
        root_causes=frozenset([ending.stored_cause]),
    )


def _can_be_checked(failure: Failure, flow: Flow, paths: Paths) -> bool:
    """Return whether the snapshot has enough data to rule out that a reason code recurs."""
    from clwl_spark.tools.diagnose.resolution import has_known_depths  # noqa: PLC0415

    reason = failure.reason or 0
    if reason == Reason.Q_FULL:
        return has_known_depths(flow, paths)
    if reason == Reason.CLUSTER_RESOLUTION_ERROR:
        return False  # The repository's answer comes back over channels that no flow crosses.
    # REASON_TEXTS has the reasons that clwl predicts. The failed message's length is not known, so
    # a limit on it cannot be checked.
    return reason in REASON_TEXTS and "TOO_BIG" not in REASON_TEXTS[reason]


_WRONG_QMGR = 2058
_NO_LISTENER = 2538
_UNKNOWN_CHANNEL = 2540
_TRANSIENT_REASONS: Final = (2003, 2009, 2161, 2162, 2202, 2203)
"""Reasons after which an application normally reconnects or retries."""
_ONLY_OF_PUTS: Final = (Reason.Q_FULL, Reason.MSG_TOO_BIG_FOR_Q, Reason.PUT_INHIBITED)
_ACTIONS: Final = {
    "connect": "connect",
    "open": "open",
    "put": "put to",
    "get": "get from",
    "subscribe": "subscribe to",
}


def call_findings(
    calls: FailedCalls, paths: Paths | None, find_stored: FindStored = none_stored
) -> Iterator[Finding]:
    """Yield a finding per failed MQ call in application logs, checked against any definitions."""
    # Applications often log the bare reason, and then the exception with the names.
    detailed = {
        (occurrences.source, call.reason)
        for call, occurrences in calls.groups.items()
        if not _has_only_reason(call, occurrences)
    }
    for call, occurrences in calls.groups.items():
        if _has_only_reason(call, occurrences) and (occurrences.source, call.reason) in detailed:
            continue
        is_old = is_long_before(occurrences.time, calls.latest[occurrences.source])
        yield _logged_call_finding(call, occurrences, paths, find_stored, is_old=is_old)


def _logged_call_finding(
    call: Call,
    occurrences: Occurrences,
    paths: Paths | None,
    find_stored: FindStored,
    *,
    is_old: bool,
) -> Finding:
    """Build the finding for a failed MQ call in an application's log.

    It is harm only if the call is recent, names a queue, channel or user, and has a reason that a
    retry does not normally cure. `is_old` means that the log continues for hours after the call.
    """
    fields = {
        "call": call.verb,
        "reason": call.reason,
        "topic" if call.is_topic else "queue": call.name,
        "queue manager": call.qmgr,
        "channel": call.channel,
        "host": call.host,
        "user": call.user,
        "last at": occurrences.time[:19],
    }
    text = ", ".join(f"{label} {value}" for label, value in without_empty(fields).items())
    evidence = Evidence(occurrences.source.file, occurrences.line, text)
    finding = replace(_call_finding(call, evidence), entries=occurrences.total)
    is_recent = occurrences.time and not is_old
    is_named = call.name or call.channel or call.user
    if is_recent and is_named and call.reason not in _TRANSIENT_REASONS:
        finding = replace(finding, impact=Impact.HARM)
    finding = _check_against_definitions(finding, call, paths, find_stored)
    if is_old:
        note = f"The log shows no such failure after {occurrences.time[:19]}."
        finding = replace(finding, summary=f"{finding.summary} {note}")
    return finding


def reason_finding(call: Call, paths: Paths | None, find_stored: FindStored) -> Finding:
    """Build the finding for a reason code that the user gave without queue manager or queue."""
    finding = _call_finding(call, Evidence("", 0, f"reason {call.reason}, as you specified"))
    return _check_against_definitions(finding, call, paths, find_stored)


def _has_only_reason(call: Call, occurrences: Occurrences) -> bool:
    """Return whether a logged call has a reason code, but no verb, object, channel or user.

    The queue manager that the log itself belongs to does not count as a detail.
    """
    return call == Call(call.reason, qmgr=occurrences.source.qmgr)


def _call_finding(call: Call, evidence: Evidence) -> Finding:
    """Build the finding for a failed MQ call, from its reason code and names only."""
    values = {"queue": call.name, "qmgr": call.qmgr, "channel": call.channel, "host": call.host}
    what = fill_template(_describe_call(call) + "[ at {host}][ over channel {channel}]", values)
    as_user = f" as user {call.user}" if call.user else ""
    summary = f"{what}{as_user}: {reason_code(call.reason)}. {client_cause(call.cause).meaning}"
    fix, confirm = _advice_templates(call)
    finding = Finding(
        f"reason-{call.reason}",
        call.qmgr,
        call.name or call.channel or call.user or call.host,
        summary.strip(),
        fill_template(fix, values),
        Impact.SUSPECTED,
        established=False,
        confirm=fill_template(confirm, values),
        evidence=(evidence,),
        depth=Depth.ERROR,
    )
    target = "" if call.verb == "connect" else call.name or "*"
    return _as_hint_if_denied(finding, call.reason, denial_subject(call.qmgr, target, call.user))


def _advice_templates(call: Call) -> tuple[str, str]:
    """Return the templates of a failed call's fix, and of the command that confirms its cause."""
    reason = reason_code(call.reason)
    # A client can log a nested error, whose fix is more specific than the reason code's.
    fix = client_cause(call.cause).fix or reason.fix
    confirm = reason.confirm

    # For these two reasons, the advice depends on what the call did.
    if call.reason == NOT_AUTHORIZED:
        fix = _authority_fix(call)
        confirm = ""
    elif call.reason == Reason.UNKNOWN_OBJECT_NAME:
        fix = "Correct the name in the application, or define {queue}. Names are case-sensitive."
        if call.verb != "put":
            fix += " A get needs a local queue: it cannot read a cluster queue that is elsewhere."

    if not call.name:
        fix = fix.replace("{queue}", "the queue")
    elif not confirm and not call.is_topic:
        confirm = "DISPLAY QUEUE({QUEUE}) CLUSINFO ALL"
    return fix, confirm


def _describe_call(call: Call) -> str:
    """Return a template that says what an application could not do.

    `fill_template` leaves out a part in square brackets if its value is not known.
    """
    if call.verb == "connect":
        return "An application could not connect[ to {qmgr}]"
    if not (call.verb or call.name):
        return "An MQ call[ to {qmgr}] failed"
    action = _ACTIONS.get(call.verb, "use")
    target = "{queue}" if call.name else "a queue"
    return f"An application could not {action} {target}[ on {{qmgr}}]"


def _authority_fix(call: Call) -> str:
    # On z/OS, the log can name the RACF resource, class and access that were denied.
    if call.racf:
        resource, kind, access = call.racf
        return (
            f"If the access is intended, run PERMIT {resource} CLASS({kind}) ID({call.user}) "
            f"ACCESS({access}) and refresh MQ's security. If only a generic profile covers the "
            "resource, define this one first."
        )
    log = "Add the queue manager's error log, which names the user and what was denied."
    if call.verb == "connect" or not call.name:
        return (
            f"{log} A connection is denied by a wrong or missing password, a CHLAUTH rule or a "
            "lack of CONNECT authority."
        )
    if call.is_topic:
        return log

    # A value of `...` becomes a placeholder that the user must fill in.
    grant = commands.command(
        "SET",
        "AUTHREC",
        None,
        PROFILE=call.name,
        OBJTYPE="QUEUE",
        PRINCIPAL=...,  # The channel can map the client's user to another.
        AUTHADD=call.verb.upper() if call.verb in ("put", "get") else ...,
    )
    return f"{log} If it is this queue and the access is intended, run {grant}."


def _check_against_definitions(
    finding: Finding, call: Call, paths: Paths | None, find_stored: FindStored
) -> Finding:
    """Return the finding on a failed MQ call, with its cause if the MQ definitions show one.

    The finding's severity is never raised.
    """
    if not paths:
        return finding
    network = paths.network
    qmgr = call.qmgr or _infer_qmgr(call, network)
    note = _connection_note(call, qmgr, network)
    if note:
        return replace(finding, summary=f"{finding.summary} {note}")
    may_be_put = call.name and call.verb in ("put", "open", "")
    # Following a put shows neither a user's authority nor a passing fault.
    is_explicable = call.reason not in (NOT_AUTHORIZED, *_TRANSIENT_REASONS)
    if qmgr in network.defined and may_be_put and is_explicable:
        return _replay_call(finding, call, qmgr, paths, find_stored)
    return finding


def _replay_call(
    finding: Finding, call: Call, qmgr: str, paths: Paths, find_stored: FindStored
) -> Finding:
    """Follow a failed call as a put on `qmgr`, and add what that shows to its finding."""
    kind = ObjectType.TOPIC if call.is_topic else ObjectType.QUEUE
    put = Put(qmgr, call.name, call.object_qmgr, object_type=kind.value)
    failure = Failure(put, call.reason, finding.entries, finding.evidence[0])
    replayed = _replay_failure(finding, failure, paths, find_stored)

    # CONFIRMED means that the definitions predict the very failure that was logged.
    is_put = call.verb == "put" or call.reason in _ONLY_OF_PUTS
    if not is_put and replayed.depth != Depth.CONFIRMED:
        return finding  # The open may have been for a get.
    is_certain = bool(call.qmgr) and finding.impact == Impact.HARM and replayed.retry != "succeeds"
    assumption = "" if call.qmgr else f" This assumes that the application connects to {qmgr}."
    return replace(
        replayed,
        summary=replayed.summary + assumption,
        impact=Impact.SUSPECTED if replayed.retry == "succeeds" else finding.impact,
        established=replayed.established and is_certain,
        entries=finding.entries,
    )


def _infer_qmgr(call: Call, network: Network) -> str:
    """Return the only queue manager on which a logged MQ call can have been made, or ''."""
    names = [*network.defined]
    # Unless the name was unknown, the call's queue manager should be one that defines the queue.
    if len(names) > 1 and call.name and call.reason != Reason.UNKNOWN_OBJECT_NAME:
        network.prefetch(names)
        names = [name for name in names if network.queue(name, call.name)]
    return only_name(names)


def _connection_note(call: Call, qmgr: str, network: Network) -> str:
    """Return a sentence if a failed client used an undefined queue manager, channel or port."""
    if qmgr not in network.defined:
        if call.reason != _WRONG_QMGR or not qmgr:
            return ""
        ending = _suggest_similar(qmgr, sorted(network.defined))
        return f"The definitions have no queue manager {qmgr}{ending}"
    if call.reason == _UNKNOWN_CHANNEL and call.channel:
        if not network.has_all_channels(qmgr) or network.channel(qmgr, call.channel):
            return ""
        ending = _suggest_similar(call.channel, sorted(network.definitions(qmgr, "channel")))
        return f"The definitions of {qmgr} have no channel {call.channel}{ending}"
    used_ports = re.findall(r"\((\d+)\)", call.host)
    if call.reason == _NO_LISTENER and used_ports:
        return _wrong_port_note(used_ports, qmgr, network)
    return ""


def _wrong_port_note(used_ports: Sequence[str], qmgr: str, network: Network) -> str:
    """Return a sentence if a queue manager's listeners use none of the ports that were tried."""
    from clwl_spark.tables import LISTENERS  # noqa: PLC0415
    from clwl_spark.tables import columns as c  # noqa: PLC0415

    listeners = network.snapshot.lookup(LISTENERS, c.QMGR, [qmgr])
    # A listener with PORT(0) uses the default port, 1414.
    ports = {str(row[c.PORT] or 1414) for row in listeners if row[c.PORT] is not None}
    if ports and ports.isdisjoint(used_ports):
        return f"The listeners of {qmgr} use port {', '.join(sorted(ports))}, not {used_ports[0]}."
    return ""


def _suggest_similar(name: str, known: Sequence[str]) -> str:
    by_case = {other.upper(): other for other in known}
    close = get_close_matches(name.upper(), by_case, 1)
    return f", but there is {by_case[close[0]]}." if close else "."
