"""The results of gates, and the report of a validation."""

import time
import uuid
from collections.abc import Sequence
from dataclasses import asdict, dataclass, field, fields, replace
from datetime import UTC, datetime
from enum import StrEnum
from typing import Any, Final, NamedTuple

from clwl_spark.lakehouse.counts.covered_period import CoveredPeriod
from clwl_spark.lakehouse.findings.model import PeriodFinding
from clwl_spark.mq.text.lists import other_than
from clwl_spark.routing.paths.findings import Finding
from clwl_spark.routing.paths.verdicts import Assessment
from clwl_spark.rows import Row, json_list, optional_json
from clwl_spark.tables.timestamps import format_timestamp

KEPT_ROWS: Final = 1_000
"""The most failing rows that a gate keeps. `failing` counts all of them."""


class Severity(StrEnum):
    ERROR = "error"
    WARN = "warn"


class GateVerdict(StrEnum):
    PASSED = "PASSED"
    FAILED = "FAILED"
    ERROR = "ERROR"


class GateScope(StrEnum):
    """The data that a validation checks."""

    TOPOLOGY = "topology"
    OUTCOMES = "outcomes"
    OBSERVED = "observed"


class Subject(NamedTuple):
    """The kind of data that is validated, and its name, such as the ID of a snapshot."""

    scope: GateScope
    name: str


@dataclass(frozen=True, slots=True)
class GateFinding:
    """The rows that fail one gate.

    Attributes:
        failing: the number of rows, or groups of rows, that fail.
        rows: the first `KEPT_ROWS` of them; `detail` says what is wrong.
        checked: the number of rows that were checked; None = not counted.
        error: why the gate could not be evaluated; blank = it was.
        assessment: for an assertion that does not pass, whether that is harm or unknown, and why.
        is_unproven: the assertion was evaluated in full, and holds under some readings.
        findings: an assertion's breaches. They are published instead of one finding for the gate.
    """

    failing: int
    rows: tuple[Row, ...] = ()
    checked: int | None = None
    error: str = ""
    assessment: Assessment | None = None
    is_unproven: bool = False
    findings: tuple[PeriodFinding, ...] = ()


@dataclass(frozen=True, slots=True)
class GateResult:
    """The result of one gate, with its title, reason (`why`) and remedy from the suite.

    Attributes:
        table: blank for a rule, which can read several.
        engine: pandas, sqlite or spark.
        seconds: for an expectation, an equal share of its table's time.
        quarantine: false for a policy, whose failure leaves the snapshot in use.
        compares: the gate reads the previous snapshot, so it fails only where a change occurs.
        owner: the user's suite that defines the gate, or makes it an error; blank = none.
    """

    gate: str
    suite: str
    table: str
    severity: Severity
    found: GateFinding
    engine: str
    seconds: float
    title: str
    why: str
    remedy: str
    quarantine: bool = True
    compares: bool = False
    owner: str = ""

    @property
    def verdict(self) -> GateVerdict:
        """Whether the quality gate PASSED or FAILED, or ERROR if it could not be evaluated."""
        if self.found.error:
            return GateVerdict.ERROR
        return GateVerdict.FAILED if self.found.failing else GateVerdict.PASSED

    def to_json(self) -> dict[str, Any]:
        # `asdict` is too slow for a backfill, which has a hundred results for each of its hours.
        return {name: getattr(self, name) for name in _RESULT_KEYS} | {
            "severity": self.severity.value,
            "verdict": self.verdict.value,
            "failing": self.found.failing,
            "checked": self.found.checked,
            "error": self.found.error,
            "assessment": optional_json(self.found.assessment),
            "rows": [dict(row) for row in self.found.rows],
        }


_RESULT_KEYS: Final = other_than(
    [each.name for each in fields(GateResult)], "found", "compares", "owner"
)


@dataclass(frozen=True, slots=True)
class Arrivals:
    """The routed messages or copies, and how many of them are harmed or have an unknown end."""

    messages: float
    not_arrived: float
    unknown: float
    is_expected: bool
    waiting: float = 0.0
    arrived_late: float = 0.0


@dataclass(frozen=True, slots=True)
class ValidationReport:
    """The results of all gates in one validation.

    Attributes:
        validation_id: its key in `gate_results` and `gate_failures`.
        subject: the snapshot, or whatever else was validated.
        judged_at: in UTC.
        status: of the snapshot afterwards; None if the subject is not a snapshot.
        used: the snapshot that routing uses instead of a quarantined one, if any.
        causes: what keeps messages from arriving, ranked as in `clwl diagnose`.
        reused_from: the earlier validation of the same content whose results these are, if any.
        others: the reports of further snapshots that were checked at the same time.
        skipped: the gates that lacked an input. They have no result, and `notes` has the reasons.
        period: the puts that were checked; None for a snapshot.
        arrivals: how those puts end; None unless the outcomes were checked.
        doubts: why those endings may be wrong, for a batch without a lake.
        guessed_harm: the messages of such a batch that fail only by a simulated choice.
        repeats: the later captures that the snapshot was checked for, in place of its own.
        user_suites: the names of the user's suites, also of those with no gate left to run.
        binding_suites: those with a gate that can fail, even if it had no rows to check.
        user_gates_digest: a hash of the user's gates and severities.
    """

    validation_id: str
    scope: GateScope
    subject: str
    judged_at: datetime
    results: tuple[GateResult, ...]
    status: str | None = None
    used: str | None = None
    seconds: float = 0.0
    notes: tuple[str, ...] = field(default=())
    causes: tuple[Finding, ...] = ()
    reused_from: str | None = None
    others: tuple["ValidationReport", ...] = ()
    skipped: tuple[str, ...] = ()
    period: CoveredPeriod | None = None
    arrivals: Arrivals | None = None
    doubts: tuple[str, ...] = ()
    guessed_harm: float = 0.0
    repeats: tuple[str, ...] = ()
    user_suites: tuple[str, ...] = ()
    binding_suites: tuple[str, ...] = ()
    user_gates_digest: str = ""

    @property
    def captures(self) -> tuple[str, ...]:
        """The names of the snapshot or the repeats that it is about."""
        return self.repeats or (self.subject,)

    @classmethod
    def of(
        cls, subject: Subject, results: Sequence[GateResult], started: float, notes: Sequence[str]
    ) -> "ValidationReport":
        """Build a report with a new ID. `started` is a `time.monotonic()` value."""
        seconds = round(time.monotonic() - started, 3)
        now = datetime.now(UTC)
        return cls(
            uuid.uuid4().hex, *subject, now, tuple(results), seconds=seconds, notes=tuple(notes)
        )

    def without(self, gate: str, why: str) -> "ValidationReport":
        """Return this report with a gate as not evaluated, if it passed."""
        kept = tuple(
            result
            for result in self.results
            if result.gate != gate or result.verdict != GateVerdict.PASSED
        )
        if kept == self.results:
            return self
        notes = (*self.notes, f"Not evaluated: {gate}, because {why}.")
        return replace(self, results=kept, skipped=(*self.skipped, gate), notes=notes)

    def having(self, verdict: GateVerdict, *severities: Severity) -> list[GateResult]:
        """Return the quality gate results with this verdict, and these severities if given."""
        return [
            result
            for result in self.results
            if result.verdict == verdict and (not severities or result.severity in severities)
        ]

    @property
    def failed(self) -> bool:
        """Whether a quality gate of severity error failed."""
        return bool(self.having(GateVerdict.FAILED, Severity.ERROR))

    @property
    def fails_for_certain(self) -> bool:
        """Whether it has `failed`, and not only because of assertions that are unproven."""
        failures = self.having(GateVerdict.FAILED, Severity.ERROR)
        return not all(gate.found.is_unproven for gate in failures)

    @property
    def quarantines(self) -> bool:
        """Whether a snapshot failed a gate that quarantines it, and not only a team's policy."""
        failures = self.having(GateVerdict.FAILED, Severity.ERROR)
        return self.scope == GateScope.TOPOLOGY and any(gate.quarantine for gate in failures)

    @property
    def broken(self) -> list[GateResult]:
        """The results of the quality gates that could not be evaluated, as with invalid SQL."""
        return self.having(GateVerdict.ERROR)

    def to_json(self) -> dict[str, Any]:
        return {
            "validation_id": self.validation_id,
            "scope": self.scope.value,
            "subject": self.subject,
            "status": self.status,
            "used": self.used,
            "judged_at": format_timestamp(self.judged_at),
            "seconds": self.seconds,
            "gates": len(self.results),
            "errors": len(self.having(GateVerdict.FAILED, Severity.ERROR)),
            "warnings": len(self.having(GateVerdict.FAILED, Severity.WARN)),
            "not_evaluated": len(self.broken),
            "skipped": list(self.skipped),
            "period": optional_json(self.period),
            "arrivals": self.arrivals and asdict(self.arrivals),
            "notes": list(self.notes),
            "causes": json_list(self.causes),
            "results": json_list(sort_by_urgency(self.results)),
            "reused_from": self.reused_from,
            "others": json_list(self.others),
        }


def sort_by_urgency(results: Sequence[GateResult]) -> list[GateResult]:
    """Sort gate results stably: not evaluated, failed errors, failed warnings, and then passed."""

    def rank(result: GateResult) -> tuple[bool, bool, bool]:
        is_warning = result.verdict == GateVerdict.FAILED and result.severity == Severity.WARN
        return result.verdict == GateVerdict.PASSED, not result.found.error, is_warning

    return sorted(results, key=rank)


def row_text(row: Row) -> str:
    """Format a row that failed a quality gate on one line: its key columns, then its detail."""
    location = ", ".join(
        f"{name} {value}" for name, value in row.items() if name != "detail" and value is not None
    )
    detail = row.get("detail")
    if location and detail:
        return f"{location}: {detail}"
    return location or str(detail)
