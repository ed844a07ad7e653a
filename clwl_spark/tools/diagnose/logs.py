"""Turn the events of error logs into findings: one for each channel, with its latest cause.

Each event has a *role*, such as "start", "end" for a normal end, or "abend" for an abnormal one. A
channel *worked* if it ended normally.

The keys of _DEPTHS are the roles of errors. A greater `Impact` is a milder one. Findings with a
common subject are merged later, into the one whose depth is closest to the root cause.
"""

import re
from collections import defaultdict
from collections.abc import Callable, Iterable, Iterator, Sequence
from dataclasses import replace
from datetime import datetime, timedelta
from operator import attrgetter
from typing import Final, NamedTuple

from clwl_spark.mq.evidence.catalog import errno_text, fill_template, reason_code
from clwl_spark.mq.evidence.error_logs import ErrorLogs, LogEvent, Order, format_log_time
from clwl_spark.mq.evidence.log_entries import Log
from clwl_spark.mq.evidence.passages import Evidence
from clwl_spark.mq.text.lists import join_names
from clwl_spark.routing.paths.findings import Depth, Finding, Impact
from clwl_spark.tools.diagnose.authority import authority_findings, merged_values

ChannelLookup = Callable[[str, set[str]], set[str]]
"""Returns the channels that a queue manager, or with '' any, can start to one of some addresses."""
StatusLookup = Callable[[str, str], str | None]
"""Returns the status of a queue manager's message channel: '' = not captured, None = no channel."""

_DEPTHS: Final = {
    "authority": Depth.ERROR,
    "failure": Depth.ERROR,
    "unknown": Depth.HINT,
    "symptom": Depth.HINT,
    "dropped": Depth.HINT,
    "abend": Depth.SYMPTOM,
}
"""The roles of errors, from the one that explains most."""
_ATTEMPT: Final = timedelta(minutes=3)
"""An attempt to start a channel has failed by then, even if the connection times out."""
_RETRY: Final = timedelta(minutes=30)
_QUIET: Final = timedelta(hours=2)
"""By default, a channel that still fails does so every 20 minutes."""
_CLIENT: Final = re.compile(r"SVRCON|SRVCON|CLIENT|CLNT", re.IGNORECASE)
_ADDRESS_ERRORS: Final = ("unreachable", "unknown-host")
_NEVER: Final[Order] = ("", -1)
_NO_TIME: Final = "The entry has no time, so this may be over."
_REPEATS: Final = 3
"""A channel that has failed this often is unreliable, even if it works in between."""
_RECENT: Final = timedelta(days=1)


def _is_named(event: LogEvent) -> bool:
    return "channel" in event.values or "queue" in event.values


def _time(order: Order) -> str:
    time, _ = order
    return time


def log_findings(logs: ErrorLogs, status_of: StatusLookup) -> Iterator[Finding]:
    """Yield a finding for each problem in MQ error logs, noting whether it still continues."""
    yield from _standalone_findings(logs)

    # Authority failures are reported by user, further down, unless their channel has recovered.
    denials = {
        id(event): event for event in logs.events.values() if event.meaning.role == "authority"
    }
    for failure in _last_failures(logs, status_of):
        impact, note = _assess_failure(failure)
        if failure.cause.meaning.role == "authority":
            if impact != Impact.RECOVERED:
                continue
            for error in failure.errors:
                denials.pop(id(error), None)
        yield from _unknown_error_findings(failure, impact)
        finding = _error_finding(failure.errors)
        # An error that is over must not be taken for the cause of a current symptom.
        may_continue = impact.is_cause and impact != Impact.RISK
        yield replace(
            finding,
            summary=f"{finding.summary} {note}".strip(),
            impact=impact,
            established=finding.established and impact == Impact.HARM,
            subjects=finding.subjects if may_continue else (),
        )

    def is_old(denial: LogEvent) -> bool:
        return is_long_before(_time(denial.order), logs.ends.get(denial.log, ""))

    yield from authority_findings(denials.values(), is_old)
    yield from _first_failure_findings(logs)


def with_channels_named(
    findings: Iterable[Finding], logs: ErrorLogs, channels_to: ChannelLookup
) -> Iterator[Finding]:
    """Yield the findings. One that has only an address names the channels with that CONNAME.

    Its impact stays, because a client can connect to the same address.
    """
    events = {event.evidence: event for event in logs.events.values()}
    for finding in findings:
        event = events[finding.evidence[0]] if finding.kind in _ADDRESS_ERRORS else None
        channels = set[str]()
        if event and not _is_named(event):
            channels = channels_to(event.qmgr, _addresses(event))
        if not channels:
            yield finding
            continue
        summary = f"{finding.summary} That address is in the CONNAME of {join_names(channels)}."
        name = min(channels) if len(channels) == 1 else finding.object
        yield replace(finding, object=name, summary=summary)


def _addresses(event: LogEvent) -> set[str]:
    """Return an entry's remote end as a CONNAME would have it, without the default port."""
    ports = re.findall(r"\((\d+)\)", event.values.get("host", ""))
    port = f"({ports[-1]})" if ports else ""
    return {f"{host}{port}".removesuffix("(1414)") for host in _host_names(event)}


def _standalone_findings(logs: ErrorLogs) -> Iterator[Finding]:
    """Yield the findings for log events that no later start of a channel can resolve.

    These have the role "risk", which has done no harm yet, or "problem", whose harm remains.
    """
    for event in logs.events.values():
        if event.meaning.role == "risk":
            finding = replace(_error_finding([event]), impact=Impact.RISK, subjects=())
            yield _limit_certainty(finding, event)
        elif event.meaning.role == "problem":
            # The channel has dead-lettered messages. This subject merges the finding with others
            # about the queue manager's dead letters.
            finding = replace(_error_finding([event]), subjects=(("dead letters", event.qmgr),))
            yield _limit_certainty(finding, event)


def _events_by_channel(logs: ErrorLogs) -> dict[tuple[Log, str], list[LogEvent]]:
    """Group the starts, ends and errors of each log by channel, or by whatever else they name."""
    groups: dict[tuple[Log, str], list[LogEvent]] = defaultdict(list)
    for event in logs.events.values():
        role = event.meaning.role
        is_denial_without_channel = role == "authority" and "channel" not in event.values
        # `_standalone_findings` and `authority_findings` report these instead.
        if role in ("risk", "problem") or is_denial_without_channel:
            continue
        name = event.values.get("channel") or event.values.get("queue")
        groups[event.log, name or _partner_address(event) or event.message_id].append(event)
    return groups


def _last_failures(logs: ErrorLogs, status_of: StatusLookup) -> Iterator["_Failure"]:
    """Yield the last failure of each channel that has one, separately for each log."""
    # When each channel of a named queue manager last ended normally, in any log.
    worked: dict[tuple[str, str], str] = defaultdict(str)
    for event in logs.events.values():
        if event.meaning.role == "end" and event.qmgr:
            key = (event.qmgr, event.values.get("channel", ""))
            worked[key] = max(worked[key], _time(event.order))
    for (log, name), events in _events_by_channel(logs).items():
        errors = _latest_errors(events)
        if errors:
            status = status_of(log.qmgr, name)
            yield _Failure(errors, events, logs.ends.get(log, ""), status, worked[log.qmgr, name])


def _unknown_error_findings(failure: "_Failure", impact: Impact) -> Iterator[Finding]:
    """Yield extra findings for a channel's unrecognized log messages that carry a reason code.

    A channel's main finding reports only one error, its cause, so a different reason code would be
    lost. Only the errors since the channel last worked count. They get the main finding's `impact`,
    but no worse than UNCLEAR.
    """
    for event in failure.events:
        is_hidden = event.values.get("reason") not in (None, failure.cause.values.get("reason"))
        if is_hidden and event.meaning.role == "unknown" and event.order > failure.worked:
            yield replace(_error_finding([event]), impact=max(impact, Impact.UNCLEAR), subjects=())


def _limit_certainty(finding: Finding, event: LogEvent) -> Finding:
    """Downgrade a finding to suspected if its log entry is too vague to prove it.

    That is so if the entry has no time, or if the finding is harm but the entry names no channel or
    queue.
    """
    if event.log.is_timed and (_is_named(event) or finding.impact != Impact.HARM):
        return finding
    summary = finding.summary if event.log.is_timed else f"{finding.summary} {_NO_TIME}"
    impact = max(finding.impact, Impact.SUSPECTED)
    return replace(finding, summary=summary, impact=impact, established=False)


def _first_failure_findings(logs: ErrorLogs) -> Iterator[Finding]:
    """Yield a finding per FDC record, marked recovered if the log continues a day after it."""
    latest = logs.latest
    for fdc in logs.first_failures.values():
        # If no log names the FDC's queue manager, the logs that name none are used.
        log_end = latest.get(fdc.qmgr) or latest.get("", "")
        fields = ", ".join(filter(None, (fdc.probe and f"probe {fdc.probe}", fdc.code, fdc.time)))
        yield Finding(
            "first-failure",
            fdc.qmgr,
            fdc.probe or "FDC",
            f"MQ recorded an internal error in an FDC file ({fields or 'without details'}).",
            "Search IBM's support pages for the probe ID, or send the file to IBM.",
            Impact.RECOVERED if _elapsed(fdc.time, log_end) > _RECENT else Impact.UNCLEAR,
            established=False,
            evidence=(Evidence(fdc.file, fdc.line, f"FDC {fields}".strip()),),
            depth=Depth.HINT,
        )


def _partner_address(event: LogEvent) -> str:
    """Return the IP address, or else the host name, of the remote end in an error log entry."""
    return min(_host_names(event), key=lambda host: (not host[0].isdigit(), host), default="")


def _latest(events: Sequence[LogEvent], *roles: str) -> Order:
    """Return the time and position of the last log event of some kinds, such as "start".

    The result is _NEVER, which sorts before every event, if there is none.
    """
    return max((event.order for event in events if event.meaning.role in roles), default=_NEVER)


def _elapsed(earlier: str, later: str) -> timedelta:
    """Return the time between two ISO timestamps from a log; zero if either is invalid."""
    try:
        return datetime.fromisoformat(later[:19]) - datetime.fromisoformat(earlier[:19])
    except (ValueError, TypeError):
        return timedelta()


def is_long_before(time: str, later: str) -> bool:
    """Return whether a log timestamp is more than two hours before another."""
    return _elapsed(time, later) > _QUIET


def _latest_errors(events: Sequence[LogEvent]) -> list[LogEvent]:
    """Return the logged errors of a channel's last failed attempt to run, the cause first.

    If that attempt shows only symptoms, an earlier one since the channel last worked can show why.
    """
    last_error = _latest(events, *_DEPTHS)
    earlier_events = [event for event in events if event.order < last_error]
    started = _latest(earlier_events, "start")
    worked = _latest(earlier_events, "end")
    errors = [event for event in events if event.meaning.role in _DEPTHS and event.order > worked]
    errors.sort(key=attrgetter("order"), reverse=True)

    def is_of_last_attempt(error: LogEvent) -> bool:
        return error.order > started and _elapsed(_time(error.order), _time(last_error)) <= _ATTEMPT

    last_attempt = list(filter(is_of_last_attempt, errors))
    has_only_symptoms = all(_DEPTHS[error.meaning.role] < Depth.ERROR for error in last_attempt)
    if has_only_symptoms:
        causes = [
            error
            for error in errors
            if error.meaning.role == "failure"
            and error.meaning.kind != "stopped"
            and not is_long_before(_time(error.order), _time(last_error))
        ]
        last_attempt += causes[:1]
    roles = list(_DEPTHS)
    return sorted(last_attempt, key=lambda error: roles.index(error.meaning.role))


class _Failure:
    """A channel's last failed attempt to run, and what its log shows before and after it.

    Attributes:
        errors: those of the attempt, with the cause first.
        events: all of the channel's starts, ends and errors in that log.
        log_end: the time of the log's latest entry.
        status: as `StatusLookup` returns it.
        worked_elsewhere: the latest normal end in any log of the same queue manager.
        failed, started, worked: the orders of the last error, start and normal end. Each is _NEVER
            if the log has none.
    """

    def __init__(
        self,
        errors: Sequence[LogEvent],
        events: Sequence[LogEvent],
        log_end: str,
        status: str | None,
        worked_elsewhere: str,
    ) -> None:
        self.errors = errors
        self.events = events
        self.log_end = log_end
        self.status = status
        self.worked_elsewhere = worked_elsewhere
        self.cause = errors[0]
        self.failed = _latest(errors, *_DEPTHS)
        self.failed_at = _time(self.failed)
        self.started = _latest(events, "start")
        self.worked = _latest(events, "end")
        self.abends = [event for event in events if event.meaning.role == "abend"]

    @property
    def has_abended(self) -> bool:
        return _latest(self.errors, "abend") != _NEVER

    @property
    def is_named(self) -> bool:
        """Whether one of the errors names a channel or a queue."""
        return any(map(_is_named, self.errors))

    @property
    def is_message_channel(self) -> bool:
        """Whether the channel is known to be a message channel. MQ logs the start of no other."""
        return self.started != _NEVER or self.status is not None

    @property
    def is_client(self) -> bool:
        """Whether the channel's name suggests a client channel, and nothing contradicts that."""
        name = self.cause.values.get("channel", "")
        return not self.is_message_channel and bool(_CLIENT.search(name))

    @property
    def is_old(self) -> bool:
        """Whether the log continues for hours after the failure."""
        return is_long_before(self.failed_at, self.log_end)

    @property
    def has_started_since(self) -> bool:
        """Whether another attempt has begun, whatever its result."""
        return self.started > self.failed

    @property
    def has_worked_since(self) -> bool:
        """Whether a log with times shows a normal end after the failure."""
        return self.cause.log.is_timed and self.worked > self.failed

    @property
    def has_recovered(self) -> bool:
        """Whether a log with times shows a later normal end, or a later start that succeeded."""
        # A start proves a recovery only after a stop, or if the log continues for long enough to
        # show that the attempt did not fail.
        was_stopped = self.cause.meaning.kind == "stopped"
        has_lasted = _elapsed(_time(self.started), self.log_end) > _ATTEMPT
        has_restarted = self.has_started_since and (was_stopped or has_lasted)
        return self.has_worked_since or (self.cause.log.is_timed and has_restarted)

    @property
    def abend_count(self) -> int:
        """The number of the channel's abnormal ends in the whole log."""
        return sum(abend.count for abend in self.abends)

    @property
    def previous_abend(self) -> Order:
        """The time and position of the channel's second-last abnormal end, or else _NEVER."""
        # An event stands for all repeats of one entry. `order` is its last, and `previous` the one
        # before that.
        orders = sorted(order for abend in self.abends for order in (abend.order, abend.previous))
        return orders[-2] if orders else _NEVER

    @property
    def is_failed_retry(self) -> bool:
        """Whether the previous abnormal end was within a retry interval of this failure."""
        return _elapsed(_time(self.previous_abend), self.failed_at) <= _RETRY

    @property
    def is_unreliable(self) -> bool:
        """Whether a message channel has failed often, and in separate outages of the last day."""
        is_frequent = self.is_message_channel and self.abend_count >= _REPEATS
        is_recent = _elapsed(_time(self.previous_abend), self.log_end) <= _RECENT
        return is_frequent and is_recent and not self.is_failed_retry


class _Case(NamedTuple):
    """A condition, and the impact and the note that a failure gets if it holds."""

    applies: bool
    impact: Impact
    note: str = ""


def _assess_failure(failure: _Failure) -> tuple[Impact, str]:
    """Return the impact of a channel's logged failure, and a note on whether it continues.

    The first case that applies wins. If none does, the failure is harm.
    """
    cases = (
        *_cases_by_cause(failure),
        *_cases_by_later_success(failure),
        *_cases_by_status(failure),
        *_cases_of_vague_entries(failure),
        *_cases_of_doubt(failure),
    )
    matches = ((case.impact, case.note) for case in cases if case.applies)
    return next(matches, (Impact.HARM, ""))


def _cases_by_cause(failure: _Failure) -> list[_Case]:
    """List the causes that need not be faults: an unknown message, a stray connection, a stop."""
    cause = failure.cause.meaning
    is_unexplained = cause.role == "unknown" and not failure.has_abended
    was_cut_off = cause.role == "dropped" and failure.has_abended
    # A stray connection, such as a port scanner's, fails before it names a channel.
    is_stray = not failure.is_named and (cause.kind == "invalid-data" or was_cut_off)
    has_stayed_down = failure.started < failure.failed and failure.status != "RUNNING"
    return [
        _Case(is_unexplained, Impact.UNCLEAR),
        _Case(is_stray, Impact.NOISE, "The connection never named a channel."),
        _Case(cause.kind == "stopped" and has_stayed_down, Impact.SUSPECTED),
    ]


def _cases_by_later_success(failure: _Failure) -> list[_Case]:
    has_run_since = max(failure.started, failure.worked) > failure.failed
    works_only_for_others = (
        has_run_since and not failure.is_old and _only_others_worked(failure.errors, failure.events)
    )
    return [
        _Case(
            works_only_for_others,
            Impact.SUSPECTED,
            "It works for other partners, but the log does not show that this one has recovered.",
        ),
        _Case(
            failure.has_recovered and failure.is_unreliable,
            Impact.RISK,
            f"It works in between, but has failed {failure.abend_count:,} times.",
        ),
        _Case(failure.has_worked_since, Impact.RECOVERED, "It has worked since."),
        _Case(failure.has_recovered, Impact.RECOVERED, "It has started since, without an error."),
    ]


def _cases_by_status(failure: _Failure) -> list[_Case]:
    is_running = failure.status == "RUNNING"
    shows_restart = failure.cause.log.is_timed and failure.has_started_since
    log_agrees = shows_restart or not failure.has_abended
    return [
        _Case(failure.status == "RETRYING", Impact.HARM),
        _Case(is_running and log_agrees, Impact.RECOVERED, "Its status is RUNNING."),
        _Case(is_running, Impact.UNCLEAR, "Its status is RUNNING, but the log shows no restart."),
    ]


def _cases_of_vague_entries(failure: _Failure) -> list[_Case]:
    """List the cases in which the entries may be about a client, or lack a time or a name."""
    role = failure.cause.meaning.role
    may_be_dropped_client = role == "dropped" and not failure.is_message_channel
    return [
        _Case(failure.is_client and role in ("dropped", "abend"), Impact.NOISE),
        _Case(may_be_dropped_client, Impact.UNCLEAR, "This may be only a client."),
        _Case(not failure.cause.log.is_timed, Impact.SUSPECTED, _NO_TIME),
        _Case(not failure.is_named, Impact.SUSPECTED, "The log does not name the channel."),
    ]


def _cases_of_doubt(failure: _Failure) -> list[_Case]:
    # If the previous attempt also failed a short while ago, the next is expected to fail too.
    keeps_failing = failure.previous_abend > failure.worked and failure.is_failed_retry
    never_abended = failure.started != _NEVER and not failure.abends
    last_time = format_log_time(failure.failed_at)
    return [
        _Case(
            failure.has_started_since and not keeps_failing,
            Impact.SUSPECTED,
            "The log ends before the result of the next attempt.",
        ),
        _Case(failure.is_client, Impact.SUSPECTED, "The name suggests a client channel."),
        _Case(
            failure.cause.meaning.kind == "unreachable" and never_abended,
            Impact.SUSPECTED,
            "It did not end, so it may be running on another address in its CONNAME.",
        ),
        _Case(
            failure.worked_elsewhere > failure.failed_at,
            Impact.SUSPECTED,
            "Another log of a queue manager with this name shows it working later.",
        ),
        _Case(
            failure.is_old,
            Impact.SUSPECTED,
            f"The log shows neither a failure nor a recovery after {last_time}.",
        ),
    ]


def _only_others_worked(errors: Sequence[LogEvent], events: Sequence[LogEvent]) -> bool:
    """Return whether a failed receiver's log shows success only with other remote hosts.

    Many partners can use one receiver channel, so a later success need not mean that the failing
    partner has recovered.
    """
    cause = errors[0]
    failing = {host for error in errors for host in _host_names(error)}
    # A broken connection or an unreachable address does not point to one partner of a receiver.
    is_network_error = cause.meaning.role == "dropped" or cause.meaning.kind in _ADDRESS_ERRORS
    if not failing or is_network_error:
        return False
    ends = [event for event in events if event.meaning.role == "end" and _host_names(event)]
    same_partner = [end for end in ends if failing & _host_names(end)]
    others_worked = len(same_partner) < len(ends)
    worked_only_before = all(end.order < cause.order for end in same_partner)
    return others_worked and worked_only_before


def _host_names(event: LogEvent) -> set[str]:
    """Return the host names and IP addresses in a log entry's `depot (192.0.2.7) (1414)`."""
    parts = re.findall(r"[\w.:-]+", event.values.get("host", "").lower())
    return {part for part in parts if not part.isdigit()}


def _error_finding(errors: Sequence[LogEvent]) -> Finding:
    """Build one finding from related error log entries, of which the first is the cause."""
    cause = errors[0]
    meaning = cause.meaning
    hosts = sorted(
        {
            each.values["host"]
            for each in errors
            if each.meaning is meaning and "host" in each.values
        }
    )
    # Merge the entries' fields. Those of the cause win.
    values = merged_values(reversed(errors))
    values |= {"qmgr": cause.qmgr, "id": cause.message_id, "text": cause.message}
    values["host"] = " or ".join(hosts[:3]) or values.get("host", "")
    if meaning.role == "unknown" and "reason" not in cause.values:
        values.pop("reason", None)  # It belongs to another message.
    values = _with_codes_explained(values)
    channel = values.get("channel", "")
    return Finding(
        meaning.kind,
        cause.qmgr,
        cause.values.get("queue") or channel or values.get("name") or values["host"],
        fill_template(meaning.summary, values),
        fill_template(meaning.fix, values),
        # A mere symptom, such as a broken connection, does not prove a cause.
        established=meaning.role in ("failure", "problem", "risk"),
        confirm=fill_template(meaning.confirm, values),
        evidence=tuple(error.evidence for error in errors),
        entries=sum(error.count for error in errors),
        may_be_deliberate=meaning.kind in ("stopped", "chlauth"),
        depth=_DEPTHS.get(meaning.role, Depth.SYMPTOM),
        subjects=_error_subjects(cause, channel, hosts),
    )


def _with_codes_explained(fields: dict[str, str]) -> dict[str, str]:
    """Replace a log entry's errno and reason code with their texts, and add the reason's remedy."""
    values = dict(fields)
    errno = int(values.pop("errno", 0))
    reason = int(values.pop("reason", 0))
    if errno:
        values["errno"] = errno_text(errno)
    if reason:
        values["reason"] = str(reason_code(reason))
    values["remedy"] = fill_template(reason_code(reason).fix, values)
    return values


def _error_subjects(
    cause: LogEvent, channel: str, hosts: Sequence[str]
) -> tuple[tuple[str, ...], ...]:
    """Return the keys by which an error's finding is merged with others.

    A "status" subject is this end of a channel, and a "channel" subject joins both of its ends.
    A stopped channel has only the first, so it is not merged with errors at the other end.
    """
    subjects: list[tuple[str, ...]] = []
    if cause.values.get("queue"):
        subjects.append(("queue", cause.qmgr, cause.values["queue"]))
    if channel:
        subjects.append(("status", cause.qmgr, channel))
    if channel and cause.meaning.kind != "stopped":
        subjects.append(("channel", channel))
    if cause.meaning.kind in _ADDRESS_ERRORS:
        subjects += [("address", host) for host in hosts]
    return tuple(subjects)
