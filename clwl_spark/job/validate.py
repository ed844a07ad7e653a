"""The steps `validate` and `validate outcomes`: run the quality gates, and deliver the results.

A gate has *failed* if it found a fault of severity error, and is *broken* if it could not be
evaluated. A report's *subject* is the snapshot that it is about, and its `others` are the reports
of further snapshots that were checked with it.
"""

from collections.abc import Sequence
from dataclasses import dataclass, replace
from functools import cache
from pathlib import Path
from typing import TYPE_CHECKING

import structlog

from clwl_spark.checks.gates.evaluate import require_evaluated
from clwl_spark.checks.gates.gx_project import GxProject
from clwl_spark.checks.gates.results import ValidationReport
from clwl_spark.checks.gates.suite_files import assertion_files
from clwl_spark.checks.gates.validate import (
    ValidationSettings,
    validate_outcomes,
    validate_snapshot,
    validate_unchecked,
)
from clwl_spark.errors import UsageError
from clwl_spark.job.alert import alert_of_validation
from clwl_spark.pipeline.account.inquiry import Inquiry
from clwl_spark.pipeline.context import Context
from clwl_spark.pipeline.derived import Derived, DoubtCheck, Inputs, refresh
from clwl_spark.pipeline.ingest.ingest import IngestSummary
from clwl_spark.time_options import ALL_TIME, TimeSpan

if TYPE_CHECKING:
    from clwl_spark.analyses.shares.expected import PutVolume


@dataclass(frozen=True, slots=True)
class GateRequest:
    """What to check, and where the results go. The default is the unchecked snapshots.

    Attributes:
        project: the user's suites, and the Great Expectations project that gets the results.
        with_unchecked: check those too, although `snapshot` names one.
        span: the puts to check, with `outcomes` or `observed`.
        on_failure: the command to run if a gate fails.
        is_daily: the same gates are given for both the snapshots and the outcomes.
        puts: an hour's traffic for the assertions about a snapshot, instead of the lake's.
        inherits_standbys: without assertions, the standbys are those that the last job declared.
    """

    project: GxProject
    snapshot: str | None = None
    outcomes: bool = False
    observed: bool = False
    span: TimeSpan = ALL_TIME
    suite_table: str | None = None
    html: Path | None = None
    on_failure: str | None = None
    is_daily: bool = False
    puts: Sequence["PutVolume"] = ()
    inherits_standbys: bool = False
    with_unchecked: bool = False


def validate_new_snapshots(
    context: Context, request: GateRequest, ingested: IngestSummary | None
) -> ValidationReport:
    """Check the job's snapshot and any other new ones, and quarantine those that are broken.

    `ingested` is the summary of the job's ingest; None if the job had no configuration.
    """
    report = validate(context, request)
    checked = {validation.subject for validation in (report, *report.others)}
    if ingested and ingested.snapshot_id not in checked and not (report.failed or report.broken):
        # The job's snapshot was not among those checked, so an earlier day is being repeated. Check
        # that one, because it may be in quarantine.
        note = f"These files were ingested before, and snapshot {report.subject} is newer."
        report = validate(context, replace(request, snapshot=ingested.snapshot_id))
        report = replace(report, notes=(*report.notes, note))
    # A broken gate that might have quarantined the snapshot stops the job. Any other fails it at
    # its end, so that the user still learns what became of the day's puts.
    if not report.quarantines:
        require_evaluated([result for result in report.results if result.quarantine])
    return report


def validate(context: Context, request: GateRequest) -> ValidationReport:
    """Run the gates, log their notes, and deliver their report."""
    report = run_gates(context, request)
    for why in report.notes:
        structlog.get_logger().warning("gates not evaluated", why=why)
    deliver_report(context, request, report)
    return report


def run_gates(context: Context, request: GateRequest) -> ValidationReport:
    """Run the quality gates on snapshots, outcomes or observed routes, and store the results."""
    settings = ValidationSettings(
        request.project.suites,
        project=request.project,
        least_agreement=context.settings.least_agreement,
        suite_table=request.suite_table,
        # The rules are loaded only if a gate needs them, and then only once.
        rule_set=cache(context.routed_rule_set),
        is_daily=request.is_daily,
    )
    context.progress("gates", 0, 1)
    period = context.during(request.span)
    if not request.observed:
        settings = _with_intent(settings, period, request)
    if request.outcomes:
        # The gates read the stored doubts, which only the daily job has just brought up to date.
        if not request.is_daily:
            refresh(Inputs(context.lake, doubts=DoubtCheck(Inquiry(period))), Derived.DOUBTS)
        report = validate_outcomes(period.lake, settings)
    elif request.observed:
        # This is imported late, so that a job which runs only the other gates loads no analysis.
        from clwl_spark.analyses.conform.gates import validate_observed  # noqa: PLC0415

        report = validate_observed(period.lake, settings)
    else:
        if request.snapshot is None or request.with_unchecked:
            report = validate_unchecked(context.lake, settings, request.snapshot)
        else:
            report = validate_snapshot(context.lake, request.snapshot, settings)
        # The events after a quarantined snapshot apply to the one before it, so the snapshots that
        # come from events are brought up to date.
        refresh(Inputs.of(context), Derived.TIMELINES)
    context.progress("gates", 1, 1)
    structlog.get_logger().info(
        "validated", subject=report.subject, status=report.status, seconds=report.seconds
    )
    return report


def _with_intent(
    settings: ValidationSettings, period: Context, request: GateRequest
) -> ValidationSettings:
    """Add the assertions among the user's gates, and their standbys."""
    # These are imported late, so that a job without assertions loads none of their code.
    files = assertion_files(request.project.suites)
    if files:
        from clwl_spark.analyses.intent_checks.gates import AssertionGates  # noqa: PLC0415

        gates = AssertionGates(period, files, request.puts, is_daily=request.is_daily)
        return replace(settings, assertions=gates, standbys=gates.standbys)
    if request.puts:
        raise UsageError("--put states the traffic for assertions. Pass their file with --gates")
    if not request.inherits_standbys:
        return settings
    from clwl_spark.analyses.intent import declared_standbys  # noqa: PLC0415

    return replace(settings, standbys=declared_standbys(period.source))


def deliver_report(context: Context, request: GateRequest, report: ValidationReport) -> None:
    """Write the --html page, run --on-failure if needed, and publish to Great Expectations."""
    if request.html is not None:
        # These are imported late, so that a job without a page does not load the renderers.
        from clwl_spark.render.gates import gates_page  # noqa: PLC0415
        from clwl_spark.render.output_files import write_output_file  # noqa: PLC0415

        write_output_file(request.html, gates_page(report), "--html")
    # The report is the worst of its validation, so the others have passed if it has.
    if request.on_failure and (report.failed or report.broken):
        alert_of_validation(request.on_failure, context.source.root, report)
    for validation in sorted((report, *report.others), key=lambda other: other.judged_at):
        request.project.publish(validation)
