"""Reuse the report of an earlier snapshot that had the same content, gates and release."""

import hashlib
import json
from dataclasses import replace
from typing import Final

import pyarrow as pa
from pyarrow import csv
from pydantic import TypeAdapter, ValidationError

from clwl_spark.checks.quality.library import gx
from clwl_spark.checks.quality.results import ValidationReport
from clwl_spark.checks.quality.suites import Gates
from clwl_spark.checks.quality.views import SnapshotRows
from clwl_spark.snapshots.semantics import semantics_of
from clwl_spark.snapshots.table_source import TableSource
from clwl_spark.tables import GATE_RESULTS
from clwl_spark.tables import columns as c
from clwl_spark.tables.quality import DIGEST, REPORT
from clwl_spark.version import __version__

_REPORTS: Final = TypeAdapter(ValidationReport)


def digest_of(lake: TableSource, rows: SnapshotRows, gates: Gates) -> str | None:
    """Hash everything that the verdicts depend on. Return None if that is not known.

    A user's gate can read the clock, the snapshot's name or other tables, so it always runs.
    """
    if gates.of_users or not rows.arrow:
        return None
    definitions = [(x.words, x.severity) for x in gates.expectations]
    rules = [(x.words, x.severity) for x in gates.rules]
    setup = (__version__, gx.__version__, semantics_of(lake), definitions, rules)
    digest = hashlib.sha256(repr(setup).encode())
    for name, table in sorted(rows.arrow.items()):
        # Arrow's own buffers can differ for equal values.
        text = pa.BufferOutputStream()
        csv.write_csv(table.select([x for x in table.column_names if x != c.SNAPSHOT_ID]), text)
        digest.update(f"{name} {table.num_rows}\n".encode())
        digest.update(text.getvalue())
    return digest.hexdigest()


def stored_report(lake: TableSource, digest: str | None) -> ValidationReport | None:
    """Return the report that was stored with a digest, if there is one."""
    if digest is None:
        return None
    for text in lake.in_memory(GATE_RESULTS.name, DIGEST, [digest], names=[REPORT])[0].to_pylist():
        if (report := _parsed(text or "")) is not None:
            return report
    return None


def report_text(report: ValidationReport) -> str | None:
    """Serialize a report for `stored_report`. Return None if it applies only to its snapshot."""
    anonymous = replace(report, subject="", status=None, used=None)
    text = _REPORTS.dump_json(anonymous).decode()
    is_named = json.dumps(report.subject, ensure_ascii=False)[1:-1] in text
    return None if report.broken or is_named or _parsed(text) != anonymous else text


def _parsed(text: str) -> ValidationReport | None:
    try:
        return _REPORTS.validate_json(text)
    except ValidationError:
        return None
