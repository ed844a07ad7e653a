"""The end of the daily job: let its failed steps count in the verdict."""

from dataclasses import replace

from clwl_spark.job.result import DailyResult
from clwl_spark.pipeline.account.doubt import Doubt, DoubtKind


def with_failed_steps(result: DailyResult) -> DailyResult:
    """Add doubts about the steps that failed, so that the verdict cannot be OK."""
    account = result.puts
    # A quarantine that already has a doubt needs no second one for its gates.
    explained = {doubt.subject for doubt in account.doubts if doubt.kind == DoubtKind.QUARANTINED}
    failures = [doubt for doubt in _failed_steps(result) if doubt.subject not in explained]
    return replace(result, puts=account.with_doubts(failures))


def _failed_steps(result: DailyResult) -> list[Doubt]:
    """Return a doubt for a load that failed, and for each validation that did not pass."""
    doubts = []
    if result.load_error:
        # An error's last sentence is its remedy.
        detail, _, remedy = str(result.load_error).rpartition(". ")
        doubts.append(Doubt(DoubtKind.NOTHING_LOADED, detail, remedy))
    for gates in result.validations:
        # A broken gate is one that could not be evaluated.
        if not (gates.failed or gates.broken):
            continue
        detail = f"snapshot {gates.subject} did not pass its gates"
        if gates is result.validate_outcomes:
            detail = "the outcomes did not pass their gates"
        elif gates.quarantines:
            detail = f"snapshot {gates.subject} is quarantined"
        remedy = "See the failing rows"
        doubts.append(Doubt(DoubtKind.FAILED_GATES, detail, remedy, subject=gates.subject))
    return doubts
