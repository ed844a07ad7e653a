"""Apply the lint rules and the user's gates to a snapshot, without storing the results."""

import time
from contextlib import closing
from dataclasses import replace

from clwl_spark.checks.standbys import NO_STANDBYS, Standbys
from clwl_spark.lakehouse.store.lake import Lake
from clwl_spark.lakehouse.validate.coverage import Coverage
from clwl_spark.lakehouse.validate.evaluate import IN_MEMORY_ROWS, run_rules, snapshot_gate_input
from clwl_spark.lakehouse.validate.findings import ranked_causes
from clwl_spark.lakehouse.validate.results import GateScope, Subject, ValidationReport
from clwl_spark.lakehouse.validate.suites import Gates
from clwl_spark.lakehouse.validate.views import read_gate_tables
from clwl_spark.snapshots.catalog import snapshot_catalog


def lint_snapshot(
    lake: Lake, snapshot_id: str | None, gates: Gates, standbys: Standbys = NO_STANDBYS
) -> ValidationReport:
    """Run gates on a snapshot, by default the newest. The report is not stored."""
    if gates.expectations:
        # Great Expectations takes seconds to import, and the built-in lint rules do not need it.
        from clwl_spark.lakehouse.validate import validate  # noqa: PLC0415

        options = validate.ValidationSettings(standbys=standbys)
        gates = options.with_checked_arguments(gates)
        return validate.run_snapshot_gates(lake, snapshot_id, gates, options)

    started = time.monotonic()
    head = snapshot_catalog(lake).whole(snapshot_id)
    rows = read_gate_tables(lake, head.snapshot_id, IN_MEMORY_ROWS, standbys)
    with closing(snapshot_gate_input(lake, rows, gates)) as gate_input:
        results = run_rules(gates.rules, gate_input)
    subject = Subject(GateScope.TOPOLOGY, head.snapshot_id)
    report = ValidationReport.of(subject, results, started, gates.notes)
    report = replace(report, causes=ranked_causes(rows, gates.rules, results))
    coverage = Coverage(
        lake, lake.read_or_empty, paths=gate_input.user_paths, snapshot_id=head.snapshot_id
    )
    return coverage.applied_to(report, gates)
