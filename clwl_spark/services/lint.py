"""Check a cluster's design against the lint rules."""

import time
import uuid
from collections.abc import Sequence
from dataclasses import dataclass, field
from datetime import UTC, datetime
from pathlib import Path
from typing import Any, Final

from clwl_spark.checks.gates.evaluate import IN_MEMORY_ROWS, causes_of, run_rules, snapshot_judged
from clwl_spark.checks.gates.results import Scope, ValidationReport, Verdict
from clwl_spark.checks.gates.suites import Gates, Rule, load_gates
from clwl_spark.checks.gates.views import read_rows
from clwl_spark.render.gates import page
from clwl_spark.render.output_files import write_whole
from clwl_spark.services.context import Context, TableAccess
from clwl_spark.snapshots.catalog import snapshot_catalog
from clwl_spark.store.lake import Lake
from clwl_spark.tables import SNAPSHOTS

FOOTPRINT: Final = TableAccess(scans_messages=True, needs=SNAPSHOTS.name)


@dataclass(frozen=True, slots=True)
class LintOptions:
    """The options of `clwl lint`. The suites are read here, so a bad one fails before any work."""

    snapshot: str | None = None
    gates: Sequence[Path] = ()
    html: Path | None = None
    strict: bool = False
    suites: Gates = field(init=False, repr=False, compare=False)

    def __post_init__(self) -> None:
        object.__setattr__(self, "suites", load_gates(Scope.TOPOLOGY, self.gates).only_lint())


@dataclass(frozen=True, slots=True)
class LintResult:
    """The findings. `report.broken` lists the rules that could not be evaluated."""

    report: ValidationReport
    strict: bool = False

    @property
    def failed(self) -> bool:
        """Whether a rule of severity error failed or, with `strict`, any rule."""
        return bool(self.report.having(Verdict.FAILED)) if self.strict else self.report.failed

    def to_json(self) -> dict[str, Any]:
        """Return the document of `clwl lint --json`."""
        return self.report.to_json()


@dataclass(frozen=True, slots=True)
class LintRules:
    """The rules that `lint` applies."""

    rules: Sequence[Rule]

    def to_json(self) -> list[dict[str, Any]]:
        """Return the document of `clwl lint --rules --json`."""
        shown = {"id", "severity", "title", "why", "remedy"}
        return [x.words.model_dump(include=shown) for x in self.rules]


def lint(context: Context, options: LintOptions) -> LintResult:
    """Apply the lint rules to a snapshot, by default the newest. The lake is not modified."""
    report = advice(context.lake, options.snapshot, options.suites)
    if options.html is not None:
        write_whole(options.html, page(report), "--html")
    return LintResult(report, options.strict)


def lint_rules(options: LintOptions) -> LintRules:
    """List the built-in lint rules and those in `options.gates`. No lake is needed."""
    return LintRules(options.suites.rules)


def advice(lake: Lake, snapshot_id: str | None, gates: Gates) -> ValidationReport:
    """Evaluate the SQL rules of `gates` on a snapshot."""
    started = time.monotonic()
    head = snapshot_catalog(lake).whole(snapshot_id)
    rows = read_rows(lake, head.snapshot_id, IN_MEMORY_ROWS)
    judged = snapshot_judged(lake, rows)
    try:
        results = run_rules(gates.rules, judged)
    finally:
        judged.close()
    now, seconds = datetime.now(UTC), round(time.monotonic() - started, 3)
    return ValidationReport(
        uuid.uuid4().hex,
        Scope.TOPOLOGY,
        head.snapshot_id,
        now,
        tuple(results),
        seconds=seconds,
        causes=causes_of(rows, gates.rules, results),
        notes=gates.notes,
    )
