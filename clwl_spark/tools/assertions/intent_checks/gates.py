"""Evaluate assertions as gates, so that a validation stores and reports them like any other.

An assertion never quarantines a snapshot: the configuration is real, however wrong it is.
"""

import time
from collections import Counter
from collections.abc import Iterator, Mapping, Sequence
from datetime import UTC, datetime, timedelta
from functools import cached_property
from pathlib import Path
from typing import Final, NamedTuple
from zoneinfo import ZoneInfo

from pyspark.sql import functions as F

from clwl_spark.lakehouse.choice_changes.listing import ChoiceChange, list_choice_changes
from clwl_spark.lakehouse.context import Context
from clwl_spark.lakehouse.validate.results import KEPT_ROWS, GateFinding, GateResult, Severity
from clwl_spark.routing.paths.engine import Paths
from clwl_spark.routing.paths.network import open_network
from clwl_spark.routing.paths.put_volume import PutVolume
from clwl_spark.routing.paths.verdicts import Assessment, Verdict
from clwl_spark.rows import Row, pick
from clwl_spark.snapshots.catalog import MissingSnapshotError, snapshot_catalog
from clwl_spark.snapshots.snapshot import Snapshot
from clwl_spark.spark.frames import to_arrow
from clwl_spark.tables import CHANNEL_STATUS, CLUSTER_CHANNELS, MESSAGES
from clwl_spark.tables import columns as c
from clwl_spark.tables.days import round_down_sql
from clwl_spark.tables.gates import ASSERTION_SUITE
from clwl_spark.tables.timestamps import HOUR, from_epoch_micros, to_epoch_micros
from clwl_spark.time_options import TimeSpan
from clwl_spark.tools.assertions.answering import SnapshotAnswers
from clwl_spark.tools.assertions.evaluate import precise_percent, required_value
from clwl_spark.tools.assertions.intent import declared_standbys, read_assertions
from clwl_spark.tools.assertions.intent_checks.draws import Draws
from clwl_spark.tools.assertions.intent_checks.hourly import BadHour, HourlyCheck, is_hourly
from clwl_spark.tools.assertions.intent_checks.proposed import (
    check_assertions,
    expiry_problem,
    hour_text,
)
from clwl_spark.tools.assertions.intent_checks.routed import RoutedCounts
from clwl_spark.tools.assertions.intent_checks.targets import Instances, NotEvaluatedError, Targets
from clwl_spark.tools.assertions.model import (
    Assertion,
    ComparisonOperator,
    ShareFact,
    StandbyFact,
    Statement,
    is_about_traffic,
    matches,
    statement_text,
)
from clwl_spark.tools.assertions.results import AssertionReport, AssertionVerdict

_HOUR: Final = timedelta(hours=1)
_LOOK_BACK: Final = timedelta(days=7)
"""How long before the period a change is looked for, if none in the period explains a failure."""
_UNEXPLAINED: Final = "No recent change of choice explains it."
_REMEDY: Final = "Remove the cause, or correct the assertion."
_REMEDY_IF_UNPROVEN: Final = "Supply what is missing, remove the cause, or correct the assertion."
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


class _Breach(NamedTuple):
    """A row that fails an assertion's gate, with its verdict and a sentence for the first line."""

    row: Row
    assessment: Assessment
    is_evaluated: bool = True


class AssertionGates:
    """The user's assertions as the gates of a validation.

    In the daily job, those that depend on traffic run with the outcomes, once the period's messages
    are routed, and the others with each new snapshot. Any other validation runs all of them.
    """

    def __init__(
        self,
        context: Context,
        files: Sequence[Path],
        puts: Sequence[PutVolume] = (),
        *,
        is_daily: bool = False,
    ) -> None:
        self._context = context
        self._assertions = read_assertions(files)
        self._puts = puts
        self._is_daily = is_daily
        self.standbys = declared_standbys(None, self._assertions)

    def of_snapshot(self, snapshot_id: str, *, is_valid: bool) -> list[GateResult]:
        """Check the assertions against a snapshot, with the lake's traffic or the stated puts."""
        started = time.monotonic()
        assertions = [each for each in self._assertions if not self._waits_for_outcomes(each)]
        if not (is_valid and assertions):
            why = "the snapshot has failed other gates, so its paths are not reliable"
            return _as_gates(dict.fromkeys(assertions, (_not_evaluated(why),)), started)
        context = self._context
        paths = Paths(open_network(context.source, snapshot_id), context.routed_rule_set())
        start = snapshot_catalog(context.source).whole(snapshot_id).valid_from
        before = _snapshot_before(context, start)
        report = check_assertions(assertions, paths, before, context=context, puts=self._puts)
        return _as_gates(_breaches(report), started)

    def of_outcomes(self) -> list[GateResult]:
        """Check each hour of the period. What assumes a failure is checked on its last snapshot."""
        started = time.monotonic()
        assertions = [
            each
            for each in self._assertions
            if self._waits_for_outcomes(each) or not self._is_daily
        ]
        if not assertions:
            return []
        context = _in_whole_hours(self._context)
        rule_set = context.routed_rule_set()
        try:
            paths = Paths(open_network(context.source, context.snapshot()), rule_set)
        except MissingSnapshotError as error:
            return _as_gates(dict.fromkeys(assertions, (_not_evaluated(str(error)),)), started)

        hourly = [each for each in assertions if is_hourly(each.statement)]
        assumed = [each for each in assertions if each not in hourly]
        since = context.lake.span.since
        before = _snapshot_before(context, to_epoch_micros(since) if since else None)
        report = check_assertions(
            assumed, paths, before, context=context, standbys=self.standbys, may_be_idle=True
        )
        rows = _breaches(report)

        facts = [assertion.statement.fact for assertion in hourly]
        causes = Causes(context)
        draws = Draws(context, rule_set, RoutedCounts(context.lake, facts), causes.returned_at)
        check = HourlyCheck(context, draws, facts, self.standbys, is_judged=self._is_judged)
        names = SnapshotAnswers(paths.network, rule_set).network()
        targets = Targets(Instances.of([paths.network.snapshot]), names)
        expiry = expiry_problem(context.lake) if hourly else ""
        for assertion in hourly:
            try:
                bad_hours = check.bad_hours(assertion.statement, targets)
                rows[assertion] = [*causes.breaches_of(assertion.statement, bad_hours)]
                rows[assertion] += [_not_evaluated(expiry)] if expiry else []
            except NotEvaluatedError as error:
                rows[assertion] = [_not_evaluated(str(error))]
        return _as_gates(pick(rows, assertions), started)

    def _is_judged(self, hour: datetime) -> bool:
        """Return whether an hour is this job's. A job that corrects an old day has gaps."""
        return not self._context.lake.leaves_out_puts or hour in self._judged_hours

    @cached_property
    def _judged_hours(self) -> set[datetime]:
        messages = self._context.lake.read(MESSAGES.name)
        hour = F.expr(round_down_sql(c.PUT_TIME, HOUR, self._context.zone))
        hours = to_arrow(messages.select(hour).distinct()).column(0)
        return {from_epoch_micros(start) for start in hours.to_pylist()}

    def _waits_for_outcomes(self, assertion: Assertion) -> bool:
        statement = assertion.statement
        return self._is_daily and (is_hourly(statement) or is_about_traffic(statement.fact))


def _snapshot_before(context: Context, time: int | None) -> Snapshot | None:
    """Return the snapshot that was in force just before a time in microseconds, if any."""
    snapshot_id = None if time is None else snapshot_catalog(context.source).in_force(time - 1)
    return Snapshot.of(context.source, snapshot_id) if snapshot_id else None


def _in_whole_hours(context: Context) -> Context:
    """Return all puts of the hours that a period touches, since a part can hide an overload."""

    def hour_of(time: datetime) -> datetime:
        local = time.astimezone(context.zone)
        return local.replace(minute=0, second=0, microsecond=0).astimezone(UTC)

    span = context.lake.span
    since = span.since and hour_of(span.since)
    until = span.until and hour_of(span.until - timedelta.resolution) + _HOUR
    return context.for_all_time().during(TimeSpan(since, until))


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

    def breaches_of(self, statement: Statement, bad_hours: Sequence[BadHour]) -> Iterator[_Breach]:
        """Yield a breach for each run of consecutive hours with one name, verdict and cause."""
        run: list[BadHour] = []
        cause = None
        for bad in sorted(bad_hours, key=lambda bad: (bad.name, bad.hour)):
            change = None
            if bad.is_explained_by:
                change = _cause_among(self._in_period, bad) or _cause_among(
                    self._before_period, bad
                )
            previous = run and (run[-1].name, run[-1].end, run[-1].verdict, cause)
            if run and previous != (bad.name, bad.hour, bad.verdict, change):
                yield self._breach(statement, run, cause)
                run = []
            run.append(bad)
            cause = change
        if run:
            yield self._breach(statement, run, cause)

    def _breach(
        self, statement: Statement, run: Sequence[BadHour], cause: ChoiceChange | None
    ) -> _Breach:
        zone = self._context.zone
        worst = max(run, key=lambda bad: bad.violation)
        since, until = run[0].hour, run[-1].end
        is_unproven = worst.verdict == Verdict.UNKNOWN

        when = f"In the worst hour, from {worst.hour.astimezone(zone):%H:%M}, " if run[1:] else ""
        if worst.end - worst.hour > _HOUR:
            when = "Over the whole period, "
        sentences = [f"{when}{worst.name} had {worst.found}."]
        sentences += [f"Cause: {cause.sentence}"] if cause else []
        if worst.reason and (is_unproven or not cause):
            sentences.append(f"{'This is not proven' if is_unproven else 'Cause'}: {worst.reason}.")
        detail = " ".join(sentences if sentences[1:] else [*sentences, _UNEXPLAINED])
        row = {"since": hour_text(since, zone), "until": hour_text(until, zone), "detail": detail}

        varies = any(bad.claim != worst.claim for bad in run)
        summary = f"{worst.claim}{' in the worst hour' if varies else ''}"
        summary += f" {_times_text(since, until, zone)}{_intent_text(statement)}"
        if cause and not is_unproven:
            summary += f", because of {cause.text}"
        elif worst.reason:
            summary += f", because {worst.reason}"
        return _Breach(row, Assessment(worst.verdict, summary))


def _times_text(since: datetime, until: datetime, zone: ZoneInfo) -> str:
    start, end = since.astimezone(zone), until.astimezone(zone)
    if start.date() == end.date():
        return f"from {start:%H:%M} to {end:%H:%M} on {start:%Y-%m-%d}"
    return f"from {start:%Y-%m-%d %H:%M} to {end:%Y-%m-%d %H:%M}"


def _intent_text(statement: Statement) -> str:
    """Say in brackets what a share or a limit requires; blank for a standby."""
    if isinstance(statement.fact, StandbyFact):
        return ""
    comparison, target, up_to = required_value(statement)
    form = precise_percent if isinstance(statement.fact, ShareFact) else "{:,.0f}".format
    bounds = " to ".join(form(float(bound)) for bound in (target, up_to) if bound is not None)
    return f" (intended: {_COMPARISONS[comparison]}{bounds})"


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


def _breaches(report: AssertionReport) -> dict[Assertion, list[_Breach]]:
    breaches = {}
    for result in report.results:
        assertion = result.assertion
        verdict, state = Verdict.HARM, "fails"
        if result.verdict == AssertionVerdict.UNKNOWN:
            verdict, state = Verdict.UNKNOWN, "is not proven"
        assessment = Assessment(verdict, f"assertion {assertion.name} {state}: {result.said}")
        has_outages = bool(assertion.statement.conditions)
        details = [
            f"{each.found} when {each.case}" if has_outages else each.found
            for each in result.failing
        ]
        breaches[assertion] = [_Breach({"detail": detail}, assessment) for detail in details]
        if result.verdict == AssertionVerdict.ERROR:
            breaches[assertion] = [_not_evaluated(result.error)]
    return breaches


def _not_evaluated(why: str) -> _Breach:
    """Return a failing row. A gate with an error would leave its snapshot unpublished instead."""
    detail = f"cannot be evaluated: {why}"
    assessment = Assessment(Verdict.UNKNOWN, f"an assertion {detail}")
    return _Breach({"detail": detail}, assessment, is_evaluated=False)


def _as_gates(breaches: Mapping[Assertion, Sequence[_Breach]], started: float) -> list[GateResult]:
    seconds = round((time.monotonic() - started) / max(len(breaches), 1), 4)
    names = Counter(assertion.name for assertion in breaches)
    results = []
    for assertion, found in breaches.items():
        # Two files can use the same name, but a gate's ID is a key of its stored results.
        where = f" ({assertion.file}:{assertion.line})" if names[assertion.name] > 1 else ""
        certain_first = sorted(found, key=lambda breach: breach.assessment.verdict != Verdict.HARM)
        worst = certain_first[0].assessment if found else None
        rows = tuple(breach.row for breach in certain_first[:KEPT_ROWS])
        is_unproven = bool(found) and all(
            breach.is_evaluated and breach.assessment.verdict == Verdict.UNKNOWN for breach in found
        )
        result = GateResult(
            gate=assertion.name + where,
            suite=ASSERTION_SUITE,
            table="",
            severity=Severity.ERROR,
            found=GateFinding(len(found), rows, assessment=worst, is_unproven=is_unproven),
            engine=ASSERTION_SUITE,
            seconds=seconds,
            title=statement_text(assertion.statement),
            why=assertion.why,
            remedy=_REMEDY_IF_UNPROVEN if worst and worst.verdict != Verdict.HARM else _REMEDY,
            quarantine=False,
        )
        results.append(result)
    return results
