"""The step `publish`: store the job's findings and each day's verdict, and take the job's own."""

from collections.abc import Iterator, Sequence
from dataclasses import replace
from typing import Final

from clwl_spark.lakehouse.context import Context
from clwl_spark.lakehouse.findings import marks
from clwl_spark.lakehouse.findings.feed_days import (
    FeedDay,
    day_of,
    in_whole_days,
    read_feed_days,
    span_of_day,
    times_of_spans,
)
from clwl_spark.lakehouse.findings.gates import read_gate_findings
from clwl_spark.lakehouse.findings.model import PeriodFinding
from clwl_spark.lakehouse.findings.unreported import others_than, unreported_breaches
from clwl_spark.lakehouse.job.judged_puts import JudgedPuts
from clwl_spark.lakehouse.job.result import DailyResult
from clwl_spark.lakehouse.job.summary import Summary
from clwl_spark.lakehouse.job.validate import GateRequest, check_assertions_again
from clwl_spark.lakehouse.load.loaded.feed_period import FeedPeriod
from clwl_spark.lakehouse.runs.journal import Changes
from clwl_spark.lakehouse.store.time_ranges import NEVER, TimeRanges
from clwl_spark.lakehouse.summary.doubt import NOTHING_ROUTED, Doubt, DoubtKind
from clwl_spark.lakehouse.summary.failures import FailureStatus
from clwl_spark.lakehouse.summary.tolerance import read_tolerance
from clwl_spark.lakehouse.validate.kept_findings import findings_of, keep_snapshot_findings
from clwl_spark.lakehouse.validate.results import GateScope, GateVerdict, Severity
from clwl_spark.lakehouse.validate.suites import load_gates
from clwl_spark.lakehouse.verdicts.doubts import finding_of_doubt
from clwl_spark.lakehouse.verdicts.messages import QUIET_PERIOD
from clwl_spark.lakehouse.verdicts.model import PeriodVerdict
from clwl_spark.lakehouse.verdicts.publishing import JobFindings, publish_verdicts
from clwl_spark.routing.paths.verdicts import Verdict
from clwl_spark.tables.gates import ASSERTION_SUITE
from clwl_spark.time_options import TimeSpan

_OUTCOME_ASSERTIONS: Final = (GateScope.OUTCOMES, ASSERTION_SUITE)


def publish_job(
    context: Context,
    gates: GateRequest,
    result: DailyResult,
    *,
    judged: JudgedPuts,
    changes: Changes,
    summary: Summary,
) -> None:
    """Publish the days of the job's puts, and the others whose findings have changed."""
    lake = context.lake
    period = summary.account.period
    own = NEVER
    if period.first_put:
        own = judged.times & TimeRanges.during(
            TimeSpan.including(period.first_put, period.last_put)
        )
    ingested = result.ingest.capture if result.ingest else None
    keep_snapshot_findings(
        lake, result.validate, has_all_assertions=True, job=own, ingested=ingested
    )
    if result.validate_outcomes and not judged.omits_changes:
        changed = marks.put_times_of(changes.runs)
        if changes.changed_since:  # The end of an outage changes an earlier day without a run.
            changed |= in_whole_days(TimeRanges.during(changes.span), context.zone)
        _check_other_days(context, gates, changed)

    # A repeated job routes nothing, but it can have other options.
    moments = (TimeSpan.including(change.at, change.at) for change in result.choice_changes)
    delivery = FeedPeriod.of_load(changes.delivery)
    marks.mark_due(lake, own | times_of_spans(moments) | (delivery.times if delivery else NEVER))
    found = None
    if judged.times and judged.left_out is None:
        doubts = map(finding_of_doubt, summary.period_doubts)
        found = summary.found._replace(findings=[*summary.found.findings, *doubts])
    feed = delivery.feed if delivery else None
    publish_verdicts(context, JobFindings(feed, judged.span, found, result.choice_changes))


def _check_other_days(context: Context, gates: GateRequest, changed: TimeRanges) -> None:
    """Check the other days whose results have changed, as by the correction of an earlier one.

    The job has compared how their messages end, but a share or a load can have changed too. The
    user's own gates on outcomes are too costly to repeat, so with those, the days stay unchecked.
    """
    lake = context.lake
    unchecked = marks.read_unchecked(lake)
    times = unchecked.times & changed
    if not times:
        return
    suites = gates.project.suites
    table = gates.suite_table
    own_gates = load_gates(GateScope.OUTCOMES, suites, table, is_daily=True, runs_assertions=True)
    # A share must also hold over a whole period, so a longer one would dilute a bad day.
    for day in sorted({puts.put_date for puts in read_feed_days(lake, times)}):
        if not check_assertions_again(context.during(span_of_day(day, context.zone)), gates):
            break
    if not own_gates.user_gates:
        marks.mark_checked(lake, unchecked, times)


def with_verdict(
    context: Context,
    result: DailyResult,
    summary: Summary | None = None,
    judged: JudgedPuts | None = None,
    *,
    is_quiet: bool = False,
) -> DailyResult:
    """Give a job the verdict that follows from the findings about its own puts.

    `is_quiet` means that it has no puts, and need not have any.
    """
    account = result.puts
    if result.load_error:
        # An error's last sentence is its remedy.
        detail, _, remedy = str(result.load_error).rpartition(". ")
        account = account.with_doubts([Doubt(DoubtKind.NOTHING_LOADED, detail, remedy)])
    verdict = PeriodVerdict(if_empty=NOTHING_ROUTED)
    findings = [*map(finding_of_doubt, account.doubts), *([QUIET_PERIOD] if is_quiet else [])]
    findings += (change.as_finding(context.zone) for change in result.choice_changes)
    if summary:
        new = {each.fault.key for each in summary.failures if each.status == FailureStatus.NEW}
        verdict = replace(verdict, counts=summary.found.counts, new_keys=new)
        findings += summary.found.findings
    findings += _findings_of_gates(context, result, judged)
    findings += _breaches_of_other_times(context, result, findings)
    return replace(result, puts=account, period_verdict=verdict.with_findings(findings))


def _findings_of_gates(
    context: Context, result: DailyResult, judged: JudgedPuts | None
) -> list[PeriodFinding]:
    """Return what the job's gates have found, and the failures of those that it has not run."""
    # Each job checks all assertions on its outcomes, and knows best which breaches are its own.
    stored = [
        each.finding
        for each in read_gate_findings(context.lake)
        if each.finding.verdict != Verdict.OK
        and not (result.validate_outcomes and (each.scope, each.suite) == _OUTCOME_ASSERTIONS)
        and judged
        and judged.times & TimeRanges.during(each.finding.span)
    ]
    has_feeds = any(finding.feed is not None for _, finding in _own_findings(result))
    days: Sequence[FeedDay] = []
    if judged and judged.times and (stored or has_feeds):
        days = read_feed_days(judged.select(context).lake)

    feeds = {None, *(day.feed for day in days)}
    own = [
        finding
        for has_failed, finding in _own_findings(result)
        if (finding.feed in feeds or not days) and (has_failed or finding.verdict == Verdict.OK)
    ]
    # A gate that fails the job must show in its verdict, whichever feed it names.
    if all(finding.verdict == Verdict.OK for finding in own):
        own += (finding for has_failed, finding in _own_findings(result) if has_failed)
    keys = {finding.key for finding in own if finding.verdict != Verdict.OK}
    earlier = [
        finding
        for finding in stored
        if finding.key not in keys
        and any(finding.concerns(day.feed) and finding.span.overlaps(day.span) for day in days)
    ]
    return [*own, *earlier]


def _breaches_of_other_times(
    context: Context, result: DailyResult, known: Sequence[PeriodFinding]
) -> Iterator[PeriodFinding]:
    """Yield the breaches of the job's feed that no job has reported. Without input, yield all."""
    delivery = result.load.summary.feed if result.load else None
    feed = delivery.period.feed if delivery else "" if result.load else None
    for finding in others_than(unreported_breaches(context.lake), known):
        if finding.concerns(feed):
            day = f" on {day_of(finding.since, context.zone)}" if finding.since else ""
            text = f"no job has reported this breach{day}: {finding.text}"
            is_accepted = finding.key in read_tolerance(context.lake).values
            yield replace(finding, text=text, is_accepted=is_accepted)


def _own_findings(result: DailyResult) -> Iterator[tuple[bool, PeriodFinding]]:
    """Yield the findings of the job's gates, each with whether its gate fails the job."""
    for validation in result.validations:
        for report in (validation, *validation.others):
            for gate in report.results:
                is_error = gate.verdict == GateVerdict.FAILED and gate.severity == Severity.ERROR
                has_failed = is_error or gate.verdict == GateVerdict.ERROR
                # The warnings of earlier snapshots are no longer of interest.
                if has_failed or report is validation:
                    yield from ((has_failed, finding) for finding in findings_of(gate, report))
