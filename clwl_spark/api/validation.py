"""The result of running quality gates."""

from dataclasses import dataclass
from typing import Final, Self

import pandas as pd

from clwl_spark.api.document import CheckResult
from clwl_spark.checks.gates.evaluate import refuse_broken
from clwl_spark.checks.gates.results import ValidationReport, Verdict, ordered
from clwl_spark.render.gates import explained
from clwl_spark.render.notebook import frame_of

_FINDING: Final = ("gate", "severity", "verdict", "failing", "title", "remedy", "error", "rows")


@dataclass(frozen=True, repr=False, kw_only=True)
class ValidationResult(CheckResult[ValidationReport]):
    """The result of `OpenLake.validate` and `OpenLake.lint`."""

    @property
    def findings(self) -> pd.DataFrame:
        """One row per gate that did not pass, worst first. `rows` lists its failing rows."""
        gates = (x for x in ordered(self.value.results) if x.verdict != Verdict.PASSED)
        return frame_of((x.to_json() for x in gates), _FINDING)

    def raise_if_failed(self) -> Self:
        """Raise `GateError` if a gate failed, or `InputError` if one could not be evaluated."""
        if not self.value.failed:
            refuse_broken(self.value.results)
        return super().raise_if_failed()


def validation_result(report: ValidationReport, *, failed: bool) -> ValidationResult:
    """Wrap a report. A gate that could not be evaluated counts as a failure."""
    return ValidationResult(report, explained(report), failed=failed or bool(report.broken))
