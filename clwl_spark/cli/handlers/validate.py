"""`clwl validate`: quality gates on a snapshot, on outcomes, or on MQ's own records."""

from clwl_spark.checks.gates.evaluate import refuse_broken
from clwl_spark.checks.gates.results import ValidationReport
from clwl_spark.cli.commands.validate import ValidateWords
from clwl_spark.cli.options import Common, service_options
from clwl_spark.cli.screen import note
from clwl_spark.cli.work import Work, at_work
from clwl_spark.render.gates import explained, report_table, sentence
from clwl_spark.services.validate import ValidateOptions, deliver, run_gates


def run(common: Common, options: ValidateWords) -> int:
    """Run the gates, show the report, and return the exit code."""
    wanted = service_options(ValidateOptions, options)
    with at_work("validate", common, uses=wanted.footprint()) as work:
        with work.progress("validating") as context:
            report = run_gates(context, wanted)
        _show(work, report, explain=options.explain)
        if problem := deliver(work.context, wanted, report):
            note(f"clwl: --on-failure: {problem}")
    if report.failed:
        return 1
    refuse_broken(report.results)
    return 0


def _show(work: Work, report: ValidationReport, *, explain: bool) -> None:
    work.screen.document(report.to_json())
    work.screen.show(*(explained(report) if explain else [report_table(report)]))
    if report.failed and not explain:
        work.screen.show("Add --explain to see the failing rows and how to fix them")
    if report.failed and work.screen.as_json:
        note(f"clwl: {report.subject}: {sentence(report)}")
