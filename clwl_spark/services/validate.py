"""Run the quality gates on a snapshot, on outcomes, or on MQ's own records."""

from collections.abc import Sequence
from contextlib import ExitStack
from dataclasses import dataclass, replace
from functools import cache, partial
from pathlib import Path

import structlog

from clwl_spark.checks.gates import validate as checks
from clwl_spark.checks.gates.outcomes import PutPeriod
from clwl_spark.checks.gates.results import ValidationReport, run_hook, words_of
from clwl_spark.errors import UsageError
from clwl_spark.render.gates import page
from clwl_spark.render.output_files import write_whole
from clwl_spark.services import ask
from clwl_spark.services.context import Context, TableAccess
from clwl_spark.tables import (
    GATE_FAILURES,
    GATE_RESULTS,
    MESSAGES,
    OBSERVED_ROUTES,
    OUTCOMES,
    SNAPSHOTS,
)
from clwl_spark.time_options import Moment, moment_or_age


@dataclass(frozen=True, slots=True)
class ValidateOptions:
    """What to validate and where to report it. The fields are the options of `clwl validate`."""

    snapshot: str | None = None
    outcomes: bool = False
    observed: bool = False
    gates: Sequence[Path] = ()
    html: Path | None = None
    data_docs: Path | None = None
    on_failure: str | None = None
    suite_table: str | None = None
    since: Moment | None = None
    until: Moment | None = None

    def __post_init__(self) -> None:
        if self.outcomes and self.observed:
            raise UsageError("--outcomes and --observed cannot be combined; run them separately")
        if self.snapshot and (self.outcomes or self.observed):
            raise UsageError(
                "--snapshot cannot be combined with --outcomes or --observed; remove --snapshot"
            )
        if self.on_failure is not None:
            words_of(self.on_failure)
        if self.period() and not self.outcomes:
            raise UsageError("--since and --until apply only to --outcomes; add that option")

    def period(self) -> PutPeriod:
        """Parse `since` and `until`."""
        since, until = (
            None if given is None else moment_or_age(option, given)
            for option, given in (("--since", self.since), ("--until", self.until))
        )
        if since and until and since >= until:
            raise UsageError("--since must be earlier than --until")
        return PutPeriod(since, until)

    def footprint(self) -> TableAccess:
        """Return the tables that these options read and write."""
        written = (GATE_RESULTS.name, GATE_FAILURES.name)
        if self.outcomes or self.observed:
            read = (MESSAGES, OUTCOMES, *([OBSERVED_ROUTES] if self.observed else []))
            return TableAccess([x.name for x in read], written, needs=SNAPSHOTS.name)
        return TableAccess(
            writes=(*written, SNAPSHOTS.name), scans_messages=True, needs=SNAPSHOTS.name
        )


def validate(context: Context, options: ValidateOptions) -> ValidationReport:
    """Run the gates and store their results. A snapshot becomes valid or is quarantined.

    The command line calls the two steps itself and shows the report between them, so that the
    report is seen even if the page cannot be written.
    """
    report = run_gates(context, options)
    for note in report.notes:
        structlog.get_logger().warning("gates not evaluated", why=note)
    if problem := deliver(context, options, report):
        why = f"a quality check failed, and so did the on_failure command ({problem}). Correct it"
        structlog.get_logger().warning("on-failure command failed", why=why)
    return report


def run_gates(context: Context, options: ValidateOptions) -> ValidationReport:
    """Do the first step of `validate`: everything except `html` and `on_failure`."""
    how = checks.ValidateOptions(
        tuple(options.gates),
        data_docs=options.data_docs,
        least_agreement=context.settings.least_agreement,
        suite_table=options.suite_table,
        period=options.period(),
    )
    context.progress("gates", 0, 1)
    if options.outcomes:
        with ExitStack() as lifetime:
            view = cache(partial(ask.view, context, lifetime=lifetime))
            report = checks.validate_outcomes(context.lake, replace(how, view=view))
    elif options.observed:
        # This imports all of routing, which the other gates do not need.
        from clwl_spark.analyses.conform.gates import validate_observed  # noqa: PLC0415

        report = validate_observed(context.lake, how)
    elif options.snapshot is None:
        report = checks.validate_unchecked(context.lake, how)
    else:
        report = checks.validate_snapshot(context.lake, options.snapshot, how)
    context.progress("gates", 1, 1)
    structlog.get_logger().info(
        "validated", subject=report.subject, status=report.status, seconds=report.seconds
    )
    return report


def deliver(context: Context, options: ValidateOptions, report: ValidationReport) -> str:
    """Write the HTML page, and run the `on_failure` command for each report that did not pass.

    Returns:
        Why that command failed, or an empty string.
    """
    if options.html is not None:
        write_whole(options.html, page(report), "--html")
    if options.on_failure is None:
        return ""
    bad = (x for x in (report, *report.others) if x.failed or x.broken)
    problems = [run_hook(options.on_failure, x, context.source.root) for x in bad]
    return next(filter(None, problems), "")
