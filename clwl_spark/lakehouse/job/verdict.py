"""The end of the daily job: let its failed steps count in the verdict."""

from dataclasses import replace

from clwl_spark.errors import first_names
from clwl_spark.lakehouse.job.result import DailyResult
from clwl_spark.lakehouse.summary.doubt import Doubt, DoubtKind
from clwl_spark.lakehouse.validate.results import GateVerdict, Severity, ValidationReport
from clwl_spark.mq.text.plurals import plural


def with_failed_steps(result: DailyResult) -> DailyResult:
    """Add a load that failed and the gates that did not pass, so that the verdict cannot be OK."""
    account = result.puts
    if result.load_error:
        # An error's last sentence is its remedy.
        detail, _, remedy = str(result.load_error).rpartition(". ")
        account = account.with_doubts([Doubt(DoubtKind.NOTHING_LOADED, detail, remedy)])
    failed_gates = [
        _describe(gates, is_of_outcomes=gates is result.validate_outcomes)
        for gates in result.validations
        if gates.failed or gates.broken
    ]
    return replace(result, puts=replace(account, failed_gates=failed_gates))


def _describe(gates: ValidationReport, *, is_of_outcomes: bool) -> Doubt:
    """Name the gates that failed, and those that could not be evaluated."""
    results = (*gates.having(GateVerdict.FAILED, Severity.ERROR), *gates.broken)
    names = list(dict.fromkeys(result.gate for result in results))
    subject = "the outcomes" if is_of_outcomes else f"snapshot {gates.subject}"
    noun = plural(len(names), "gate")
    detail = f"{subject} did not pass the {noun} {first_names(names)}"
    return Doubt(DoubtKind.FAILED_GATES, detail, "See the failing rows", subject=gates.subject)
