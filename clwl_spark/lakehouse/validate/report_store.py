"""Record validation reports in the lake, and reuse them for snapshots with the same content."""

import hashlib
import json
from collections.abc import Sequence
from dataclasses import replace
from datetime import datetime
from importlib import metadata
from typing import Final, NamedTuple

import pyarrow as pa
from pyarrow import csv
from pydantic import TypeAdapter, ValidationError

from clwl_spark.lakehouse.store.lake import Lake
from clwl_spark.lakehouse.validate.results import ValidationReport
from clwl_spark.lakehouse.validate.suites import Gates
from clwl_spark.lakehouse.validate.views import SnapshotRows
from clwl_spark.mq.text.lists import other_than
from clwl_spark.snapshots.catalog import lake_semantics
from clwl_spark.snapshots.table_source import TableSource
from clwl_spark.tables import GATE_FAILURES, GATE_RESULTS
from clwl_spark.tables import columns as c
from clwl_spark.tables.gates import DIGEST, JUDGED_AT, REPORT, SNAPSHOT_LOADED_AT
from clwl_spark.version import __version__

_REPORTS: Final = TypeAdapter(ValidationReport)


class ValidatedSnapshot(NamedTuple):
    """What `gate_results` records about a validated snapshot.

    `digest` and `report`, which is JSON, are set only if the report can be reused.
    """

    snapshot_id: str | None = None
    loaded_at: datetime | None = None
    digest: str | None = None
    report: str | None = None


def record_report(lake: Lake, report: ValidationReport) -> ValidationReport:
    """Store the report of a validation that is not about a snapshot, and return it."""
    record_reports(lake, [(report, ValidatedSnapshot())])
    return report


def record_reports(
    lake: Lake,
    validations: Sequence[tuple[ValidationReport, ValidatedSnapshot]],
    *,
    may_wait: bool = False,
) -> None:
    """Append reports to `gate_results` and `gate_failures`, with at most one commit to each.

    With `may_wait`, they share the commits of the job's next report, or are written at its end.
    """
    results = []
    failures = []
    for report, snapshot in validations:
        for position, result in enumerate(report.results):
            row = {
                "validation_id": report.validation_id,
                "gate": result.gate,
                c.SNAPSHOT_ID: snapshot.snapshot_id,
                "severity": result.severity.value,
            }
            for number, failing in enumerate(result.found.rows, 1):
                detail = str(failing.get("detail") or "")
                text = json.dumps(failing, ensure_ascii=False, default=str)
                failures.append(row | {"row_no": number, "detail": detail, "failing_row": text})
            if position == 0:  # The reusable report is large, so only the first row has it.
                row |= {DIGEST: snapshot.digest, REPORT: snapshot.report}
            results.append(
                row
                | {
                    "scope": report.scope.value,
                    "suite": result.suite,
                    "verdict": result.verdict.value,
                    "checked": result.found.checked,
                    "failing": result.found.failing,
                    "title": result.title,
                    "why": result.why,
                    "remedy": result.remedy,
                    c.ERROR: result.found.error,
                    "engine": result.engine,
                    "seconds": float(result.seconds),
                    JUDGED_AT: report.judged_at,
                    SNAPSHOT_LOADED_AT: snapshot.loaded_at,
                }
            )

    lake.create([GATE_RESULTS, GATE_FAILURES])
    # The failures go first, so that a kill leaves no failed gate without its rows.
    for table, rows in ((GATE_FAILURES.name, failures), (GATE_RESULTS.name, results)):
        lake.append_later(table, pa.Table.from_pylist(rows, lake.declared_schema(table)))
    if not may_wait:
        lake.append_unwritten()


def validation_digest(lake: TableSource, rows: SnapshotRows, gates: Gates) -> str | None:
    """Hash a snapshot's rows, quality gates and versions, as a cache key for its validation.

    It is None if the rows are not in memory, or if the user has added gates. Those can read the
    clock, the snapshot's name or other tables, so they always run.
    """
    if gates.user_gates or not rows.arrow:
        return None
    expectations = [(gate.words, gate.severity) for gate in gates.expectations]
    rules = [(gate.words, gate.severity) for gate in gates.rules]
    setup = (
        __version__,
        metadata.version("great_expectations"),
        lake_semantics(lake),
        expectations,
        rules,
    )
    digest = hashlib.sha256(repr((setup, rows.paths.standbys)).encode())
    for name, table in sorted(rows.arrow.items()):
        # The rows are hashed as CSV, because Arrow's own buffers can differ for equal values.
        columns = other_than(table.column_names, c.SNAPSHOT_ID)
        text = pa.BufferOutputStream()
        csv.write_csv(table.select(columns), text)
        digest.update(f"{name} {table.num_rows}\n".encode())
        digest.update(text.getvalue())
    return digest.hexdigest()


def stored_report(lake: TableSource, digest: str) -> ValidationReport | None:
    """Return the validation report cached in `gate_results` under a content hash, if any."""
    rows = lake.in_memory(GATE_RESULTS.name, DIGEST, [digest], names=[REPORT])
    for text in rows[REPORT].to_pylist():
        if report := _parse_report(text or ""):
            return report
    return None


def serialize_reusable_report(report: ValidationReport) -> str | None:
    """Serialize a validation report for reuse on identical snapshots; None if not reusable."""
    anonymous = replace(report, subject="", status=None, used=None)
    text = _REPORTS.dump_json(anonymous).decode()

    # A report that quotes the name of its snapshot would be wrong for another one.
    name_in_json = json.dumps(report.subject, ensure_ascii=False)[1:-1]
    if report.broken or name_in_json in text or _parse_report(text) != anonymous:
        return None
    return text


def _parse_report(text: str) -> ValidationReport | None:
    try:
        return _REPORTS.validate_json(text)
    except ValidationError:
        return None
