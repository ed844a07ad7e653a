"""Turn what a check has found into findings, each with its hours, figure, cause and key."""

from collections.abc import Iterator, Sequence
from dataclasses import dataclass, replace
from datetime import datetime, timedelta
from functools import cached_property
from typing import Final
from zoneinfo import ZoneInfo

from clwl_spark.lakehouse.choice_changes.listing import ChoiceChange, list_choice_changes
from clwl_spark.lakehouse.context import Context
from clwl_spark.lakehouse.findings.causes import Cause, times_text
from clwl_spark.lakehouse.findings.model import MESSAGES, MESSAGES_PER_HOUR, PERCENT, PeriodFinding
from clwl_spark.mq.text.plurals import counted
from clwl_spark.routing.paths.verdicts import Verdict
from clwl_spark.rows import Row
from clwl_spark.tables import CHANNEL_STATUS, CLUSTER_CHANNELS
from clwl_spark.tables import columns as c
from clwl_spark.tables.findings import FindingKind, FindingSeverity
from clwl_spark.time_options import ALL_TIME, TimeSpan
from clwl_spark.tools.assertions.evaluate import (
    Measurement,
    is_met,
    precise_percent,
    required_value,
    violation_size,
)
from clwl_spark.tools.assertions.intent_checks.hourly import BadHour
from clwl_spark.tools.assertions.intent_checks.participants import PutSelection
from clwl_spark.tools.assertions.intent_checks.proposed import hour_text
from clwl_spark.tools.assertions.intent_checks.queue_names import QueueNames
from clwl_spark.tools.assertions.model import (
    Assertion,
    ComparisonOperator,
    LoadFact,
    MaintenanceWindow,
    ShareFact,
    StandbyFact,
    Statement,
    key_words,
    matches,
    statement_text,
)
from clwl_spark.tools.assertions.results import AssertionResult, AssertionVerdict

UNPROVEN: Final = ":unproven"
"""The end of the key of a breach that is not certain. Accepting it accepts no certain one."""
BINDING_REMEDY: Final = (
    "No weights divide the messages of a handle, so use DEFBIND(NOTFIXED) if the application "
    "allows it."
)
_HOUR: Final = timedelta(hours=1)
_LOOK_BACK: Final = timedelta(days=7)
"""How long before the period a change is looked for, if none in the period explains a failure."""
_UNEXPLAINED: Final = "No recent change of choice explains it."
_REMEDY: Final = "Remove the cause, or correct the assertion."
_REMEDY_IF_UNPROVEN: Final = (
    "Supply what is missing (for a handle: null_open_id, open_id or recorded_route), remove the "
    "cause, or correct the assertion."
)
_COMPARISONS: Final = {
    ComparisonOperator.EQUAL: "",
    ComparisonOperator.UNEQUAL: "not ",
    ComparisonOperator.LESS: "less than ",
    ComparisonOperator.AT_MOST: "at most ",
    ComparisonOperator.MORE: "more than ",
    ComparisonOperator.AT_LEAST: "at least ",
}
_RESETTING: Final = (c.CLWLRANK, c.CLWLPRTY, c.CLWLWGHT, c.NETPRTY)
"""A change to these attributes of a channel resets the balancing, as its recovery does (C1)."""


@dataclass(frozen=True)
class Breach:
    """A finding about an assertion, with the rows that fail its gate.

    Attributes:
        verdict: OK for a finding that breaks nothing.
        puts: those that take part; None if it is about the topology.
    """

    finding: PeriodFinding
    verdict: Verdict
    rows: Sequence[Row] = ()
    puts: PutSelection | None = None
    is_evaluated: bool = True


def breach_key(statement: Statement, names: Sequence[str] = ()) -> str:
    """Return the value of --accept, such as `load:PAY.IN-on-LDN2-at-most-300-per-hour`.

    It has the whole statement, so that a changed assertion is no longer accepted, and the `names`
    that a wildcard has matched.
    """
    text = statement_text(statement)
    kind = statement.fact.kind
    key = f"{key_words(kind)}:{key_words(text.replace(kind, '', 1))}"
    return f"{key}@{'+'.join(map(key_words, names))}" if names and "*" in text else key


def _finding(
    assertion: Assertion, verdict: Verdict, key: str, text: str, span: TimeSpan
) -> PeriodFinding:
    """Return the finding on a breach, with all that the assertion itself supplies."""
    statement = assertion.statement
    is_certain = verdict == Verdict.HARM
    severity = FindingSeverity.HARM if is_certain else FindingSeverity.UNKNOWN
    why = f" Why: {' '.join(assertion.why.split()).removesuffix('.')}." if assertion.why else ""
    finding = PeriodFinding(
        key if is_certain else key + UNPROVEN,
        FindingKind.ASSERTION,
        FindingSeverity.WARN if assertion.is_warning else severity,
        f"{text.removesuffix('.')}.{why if assertion.is_warning else ''}",
        span.since,
        span.until,
        subject=assertion.name,
        fix=_REMEDY if is_certain else _REMEDY_IF_UNPROVEN,
    )
    match statement.fact:
        case LoadFact(most=most):
            return replace(finding, upper_limit=most, unit=MESSAGES_PER_HOUR)
        case StandbyFact():
            return replace(finding, upper_limit=0, unit=MESSAGES)
        case ShareFact():
            lower, upper = _share_limits(statement)
            return replace(finding, lower_limit=lower, upper_limit=upper, unit=PERCENT)
    return finding


def _share_limits(statement: Statement) -> tuple[float | None, float | None]:
    comparison, target, up_to = required_value(statement)
    percent = float(target * 100)
    match comparison:
        case ComparisonOperator.EQUAL:
            return percent, float((up_to or target) * 100)
        case ComparisonOperator.LESS | ComparisonOperator.AT_MOST:
            return None, percent
        case ComparisonOperator.MORE | ComparisonOperator.AT_LEAST:
            return percent, None
    return None, None


def _in_unit(statement: Statement, figure: float | None) -> float | None:
    if figure is None:
        return None
    return round(figure * 100 if isinstance(statement.fact, ShareFact) else float(figure), 4)


def not_evaluated(assertion: Assertion, why: str, span: TimeSpan = ALL_TIME) -> Breach:
    """Return a failing row. A gate with an error would leave its snapshot unpublished instead."""
    key = breach_key(assertion.statement) + ":not-evaluated"
    text = f"assertion {assertion.name} cannot be evaluated: {why}"
    fix = f"Correct or remove it in {assertion.file}, and give that file to a job."
    finding = replace(_finding(assertion, Verdict.UNKNOWN, key, text, span), key=key, fix=fix)
    rows = [{"detail": f"cannot be evaluated: {why}"}]
    return Breach(finding, Verdict.UNKNOWN, rows, is_evaluated=False)


def breach_of_result(result: AssertionResult, span: TimeSpan = ALL_TIME) -> Breach | None:
    """Return the breach that a check of one snapshot has found, if any."""
    assertion = result.assertion
    statement = assertion.statement
    if result.verdict == AssertionVerdict.PASSED:
        return None
    if result.verdict == AssertionVerdict.ERROR:
        return not_evaluated(assertion, result.error, span)

    required = required_value(statement)
    missed = [
        (violation_size(Measurement(value, ""), required), figure.name, value)
        for figure in result.figures
        for value in (figure.least, figure.most)
        if not is_met(Measurement(value, ""), required)
    ]
    key = breach_key(statement, sorted({name for _, name, _ in missed}))
    verdict, state = Verdict.HARM, "fails"
    if result.verdict == AssertionVerdict.UNKNOWN:
        verdict, state = Verdict.UNKNOWN, "is not proven"
    text = f"assertion {assertion.name} {state}: {result.said}"
    finding = _finding(assertion, verdict, key, text, span)
    if missed:
        finding = replace(finding, actual=_in_unit(statement, max(missed)[-1]))
    details = [
        f"{each.found} when {each.case}" if statement.conditions else each.found
        for each in result.failing
    ]
    return Breach(finding, verdict, [{"detail": detail} for detail in details])


def excuse_of(window: MaintenanceWindow, span: TimeSpan, zone: ZoneInfo) -> Breach:
    """Return the finding that says why some hours were not judged. `span` is the window's."""
    assert span.since  # noqa: S101  (a window has both limits)
    why = f" ({' '.join(window.why.split())})" if window.why else ""
    text = (
        f"{window.qmgr} was in maintenance {times_text(span.since, span.until, zone)}{why}, so "
        "the shares and standbys of its queues were not judged."
    )
    finding = PeriodFinding(
        f"maintenance:{window.qmgr}",
        FindingKind.ASSERTION,
        FindingSeverity.INFO,
        text,
        span.since,
        span.until,
        subject="maintenance",
        host=window.qmgr,
    )
    return Breach(finding, Verdict.OK)


class Causes:
    """Joins bad hours into runs, and names the change of choice behind each."""

    def __init__(self, context: Context) -> None:
        self._context = context

    @cached_property
    def _in_period(self) -> list[ChoiceChange]:
        return list_choice_changes(self._context.lake, self._context.routed_rule_set)

    @cached_property
    def _before_period(self) -> list[ChoiceChange]:
        span = self._context.lake.span
        if span.since is None:
            return []
        week = self._context.for_all_time().during(TimeSpan(span.since - _LOOK_BACK, span.until))
        return list_choice_changes(week.lake, week.routed_rule_set)

    @cached_property
    def _ever(self) -> list[ChoiceChange]:
        history = self._context.for_all_time().during(TimeSpan(None, self._context.lake.span.until))
        return list_choice_changes(history.lake, history.routed_rule_set)

    def returned_at(self, host: str, hour: datetime, *, is_thorough: bool) -> str | None:
        """Say when a host last came back into use without a reset, up to the end of an hour."""
        changes = self._ever if is_thorough else [*self._in_period, *self._before_period]
        times = []
        for change in changes:
            is_of_channel = change.table == CLUSTER_CHANNELS.name
            if change.table == CHANNEL_STATUS.name or (
                is_of_channel and change.column in _RESETTING
            ):
                continue
            # Another host's suspension gives this one more, but leaves it nothing to catch up on.
            if host in change.gained and (change.qmgr == host or not change.is_undone):
                times.append(change.at)
            elif host in change.lost and change.until:
                times.append(change.until)
        last = max((time for time in times if time < hour + _HOUR), default=None)
        return hour_text(last, self._context.zone) if last else None

    def breaches_of(
        self, assertion: Assertion, bad_hours: Sequence[BadHour], queues: QueueNames
    ) -> Iterator[Breach]:
        """Yield a breach for each run of consecutive hours with one name, verdict and cause."""
        runs: list[tuple[ChoiceChange | None, list[BadHour]]] = []
        previous = None
        for bad in sorted(bad_hours, key=lambda bad: (bad.name, bad.hour)):
            change = None
            if bad.is_explained_by:
                change = _cause_among(self._in_period, bad) or _cause_among(
                    self._before_period, bad
                )
            if previous != (bad.name, bad.hour, bad.verdict, bad.is_high, change):
                runs.append((change, []))
            runs[-1][1].append(bad)
            previous = (bad.name, bad.end, bad.verdict, bad.is_high, change)

        for change, run in runs:
            span = TimeSpan(run[0].hour, run[-1].end)
            cause = change.as_cause(self._context.zone) if change else None
            if run[0].verdict == Verdict.OK:
                breach = Breach(self._takeover(assertion, run, cause), Verdict.OK)
            else:
                finding = self._finding(assertion, run, cause)
                breach = Breach(finding, run[0].verdict, [self._row(run, change)])
            puts = {group.put for bad in run for group in bad.groups}
            yield replace(breach, puts=PutSelection.of_puts(span, puts, queues))

    def _row(self, run: Sequence[BadHour], change: ChoiceChange | None) -> Row:
        zone = self._context.zone
        worst = max(run, key=lambda bad: bad.violation)
        is_unproven = worst.verdict == Verdict.UNKNOWN
        when = f"In the worst hour, from {worst.hour.astimezone(zone):%H:%M}, " if run[1:] else ""
        if worst.end - worst.hour > _HOUR:
            when = "Over the whole period, "
        sentences = [f"{when}{worst.name} had {worst.found}."]
        sentences += [f"Cause: {change.sentence}"] if change else []
        if worst.reason and (is_unproven or not change):
            sentences.append(f"{'This is not proven' if is_unproven else 'Cause'}: {worst.reason}.")
        return {
            "since": hour_text(run[0].hour, zone),
            "until": hour_text(run[-1].end, zone),
            "detail": " ".join(sentences if sentences[1:] else [*sentences, _UNEXPLAINED]),
        }

    def _finding(
        self, assertion: Assertion, run: Sequence[BadHour], cause: Cause | None
    ) -> PeriodFinding:
        statement = assertion.statement
        worst = max(run, key=lambda bad: bad.violation)
        span = TimeSpan(run[0].hour, run[-1].end)
        key = breach_key(statement, [worst.name])
        if isinstance(statement.fact, LoadFact):
            hour = f"{worst.hour.astimezone(self._context.zone):%H:%M}{self._date(worst.hour)}"
            text = f"{worst.name} got {worst.found} in the hour from {hour}"
            hours = f"; the worst of {len(run)} hours" if run[1:] else ""
            text += f" (limit {statement.fact.most:,}{hours})"
        else:
            text = worst.claim
            if any(bad.claim != worst.claim for bad in run):
                text += " in the worst hour"
            elif run[1:] and isinstance(statement.fact, StandbyFact):
                text += " in each hour"  # Unlike a share, its count is not that of the whole run.
            text += f" {self._times(run)}"
        if isinstance(statement.fact, ShareFact):
            text += f" (intended: {_share_text(statement)})"
            is_high = (worst.actual or 0) > required_value(statement).target
            key += ":high" if is_high else ":low"

        # An open choice is what a reader must settle, even if a change has led to it.
        clause = cause.clause if cause and worst.verdict == Verdict.HARM else worst.reason
        text += f", because {clause}" if clause else ""
        finding = _finding(assertion, worst.verdict, key, text, span)
        # The weights alone would have kept the assertion.
        if not worst.is_explained_by and any(group.path.is_bound for group in worst.groups):
            finding = replace(finding, fix=f"{BINDING_REMEDY} {finding.fix}")
        return replace(
            finding,
            host=worst.host or "",
            queue=worst.queue or "",
            actual=_in_unit(statement, worst.actual),
            cause=clause,
            change=cause.change if cause else None,
            episode=cause.episode if cause else "",
        )

    def _takeover(
        self, assertion: Assertion, run: Sequence[BadHour], cause: Cause | None
    ) -> PeriodFinding:
        first = run[0]
        messages = round(sum(hour.actual or 0 for hour in run))
        text = f"The standby {first.host} took over {counted(messages, 'message')} of {first.queue}"
        text += f" {self._times(run)}{f', because {cause.clause}' if cause else ''}."
        return PeriodFinding(
            f"takeover:{first.queue}@{first.host}",
            FindingKind.STANDBY,
            FindingSeverity.INFO,
            text,
            first.hour,
            run[-1].end,
            subject=assertion.name,
            host=first.host or "",
            queue=first.queue or "",
            actual=messages,
            unit=MESSAGES,
            cause=cause.clause if cause else "",
            change=cause.change if cause else None,
            episode=cause.episode if cause else "",
        )

    def _times(self, run: Sequence[BadHour]) -> str:
        since, until = run[0].hour, run[-1].end
        text = times_text(since, until, self._context.zone)
        return text + self._date(since) if self._is_one_day(TimeSpan(since, until)) else text

    def _date(self, time: datetime) -> str:
        """Return " on DATE"; blank if the period has only that day."""
        is_clear = self._is_one_day(self._context.lake.span)
        return "" if is_clear else f" on {time.astimezone(self._context.zone):%Y-%m-%d}"

    def _is_one_day(self, span: TimeSpan) -> bool:
        if not (span.since and span.until):
            return False
        last = span.until - timedelta.resolution
        zone = self._context.zone
        return span.since.astimezone(zone).date() == last.astimezone(zone).date()


def _share_text(statement: Statement) -> str:
    comparison, target, up_to = required_value(statement)
    bounds = (precise_percent(float(bound)) for bound in (target, up_to) if bound is not None)
    return _COMPARISONS[comparison] + " to ".join(bounds)


def _cause_among(changes: Sequence[ChoiceChange], bad: BadHour) -> ChoiceChange | None:
    """Return the change that explains a bad hour. `changes` has the largest first."""
    in_force = [
        change
        for change in changes
        if change.at < bad.end
        and (change.until is None or change.until > bad.hour)
        and not change.is_recovery
        and any(matches(bad.queue, name) for name in change.queues)
    ]
    # A gateway's choice names other gateways, and not the host.
    direct = [each for each in in_force if bad.host in (each.gained if bad.is_high else each.lost)]
    indirect = [each for each in in_force if bad.queue and bad.host not in each.gained + each.lost]
    return next(filter(bad.is_explained_by, direct + indirect), None)
