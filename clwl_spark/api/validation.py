"""The result of the quality gates, for a lake or a topology."""

from collections.abc import Sequence
from dataclasses import dataclass
from typing import Any, Final, Self

import pandas as pd
from rich.console import RenderableType

from clwl_spark.api.conversions import rows_to_pandas
from clwl_spark.api.document import CheckResult
from clwl_spark.lakehouse.validate.evaluate import require_evaluated
from clwl_spark.lakehouse.validate.results import GateVerdict, ValidationReport, sort_by_urgency
from clwl_spark.routing.paths.verdicts import Assessment, Verdict

_FINDING: Final = ("gate", "severity", "verdict", "failing", "title", "remedy", "error", "rows")


@dataclass(frozen=True, repr=False, kw_only=True)
class ValidationResult(CheckResult[ValidationReport]):
    """The result of `OpenLake.validate` and `OpenLake.lint`."""

    @property
    def findings(self) -> pd.DataFrame:
        """One row per gate that did not pass, worst first. `rows` lists its failing rows."""
        gates = sort_by_urgency(self.value.results)
        rows = [gate.to_json() for gate in gates if gate.verdict != GateVerdict.PASSED]
        return rows_to_pandas(rows, _FINDING)

    def raise_if_failed(self) -> Self:
        """Raise `GateError` if a gate failed, or `InputError` if one could not be evaluated."""
        if not self.value.failed:
            require_evaluated(self.value.results)
        return super().raise_if_failed()

    def _parts(self) -> Sequence[RenderableType]:
        from clwl_spark.cli.screen.gates import explain_failed_gates  # noqa: PLC0415

        return explain_failed_gates(self.value)


@dataclass(frozen=True, repr=False, kw_only=True)
class BatchResult(ValidationResult):
    """The result of `check`. It has `failed` if a gate or the `verdict` fails it."""

    _assessment: Assessment

    @property
    def verdict(self) -> Verdict:
        """Whether the messages arrive, as in the daily job: "ok", "unknown" or "harm"."""
        return self._assessment.verdict

    def to_json(self) -> Any:  # noqa: ANN401
        """Return the verdict and the results of the gates."""
        return self._assessment.to_json() | super().to_json()

    def _parts(self) -> Sequence[RenderableType]:
        return [self._assessment.sentence, *super()._parts()]


def validation_result(report: ValidationReport, *, failed: bool) -> ValidationResult:
    """Wrap the quality gates' report as an API result. A gate that could not run fails it."""
    return ValidationResult(report, failed=failed or bool(report.broken))
