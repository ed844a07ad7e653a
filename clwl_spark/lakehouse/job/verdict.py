"""The end of the daily job: let its failed steps count in the verdict."""

from dataclasses import replace
from typing import Final

from clwl_spark.errors import first_names
from clwl_spark.lakehouse.job.result import DailyResult
from clwl_spark.lakehouse.summary.doubt import Doubt, DoubtKind
from clwl_spark.lakehouse.validate.results import GateVerdict, Severity, ValidationReport
from clwl_spark.mq.text.plurals import counted, plural
from clwl_spark.routing.paths.verdicts import Assessment, Verdict

_REMEDY: Final = "See the failing rows"


def with_failed_steps(result: DailyResult) -> DailyResult:
    """Add a load that failed and the gates that did not pass, so that the verdict cannot be OK."""
    account = result.puts
    if result.load_error:
        # An error's last sentence is its remedy.
        detail, _, remedy = str(result.load_error).rpartition(". ")
        account = account.with_doubts([Doubt(DoubtKind.NOTHING_LOADED, detail, remedy)])
    breaches = sorted(_breaches(result), key=lambda breach: breach[1].verdict != Verdict.HARM)
    failed_gates = [*filter(None, (_describe(gates, result) for gates in result.validations))]
    if breaches:
        subject, worst = breaches[0]
        detail = worst.summary.removesuffix(".")
        if others := len(breaches) - 1:
            detail += f". {counted(others, 'more assertion')} did not pass"
        doubt = Doubt(DoubtKind.FAILED_GATES, detail, _REMEDY, subject=subject)
        if worst.verdict == Verdict.HARM or not failed_gates:
            failed_gates.insert(0, doubt)
            account = replace(account, assertion_verdict=worst.verdict)
        else:
            failed_gates.append(doubt)  # The gate that failed may be why it is not proven.
    return replace(result, puts=replace(account, failed_gates=failed_gates))


def _breaches(result: DailyResult) -> list[tuple[str, Assessment]]:
    """Return the verdict on each assertion that did not pass, with what it was checked on."""
    breaches: dict[str, tuple[str, Assessment]] = {}
    for validation in result.validations:
        for report in (validation, *validation.others):
            for gate in report.results:
                found = gate.found.assessment
                if found and (gate.gate not in breaches or found.verdict == Verdict.HARM):
                    breaches[gate.gate] = (report.subject, found)
    return list(breaches.values())


def _describe(gates: ValidationReport, result: DailyResult) -> Doubt | None:
    """Name the gates, other than assertions, that failed or could not be evaluated."""
    results = (*gates.having(GateVerdict.FAILED, Severity.ERROR), *gates.broken)
    names = list(dict.fromkeys(each.gate for each in results if not each.found.assessment))
    if not names:
        return None
    subject = "the outcomes" if gates is result.validate_outcomes else f"snapshot {gates.subject}"
    noun = plural(len(names), "gate")
    detail = f"{subject} did not pass the {noun} {first_names(names)}"
    return Doubt(DoubtKind.FAILED_GATES, detail, _REMEDY, subject=gates.subject)
