"""Separate the warnings that are new since the previous job from the standing advice."""

import json
from collections import defaultdict
from collections.abc import Iterator, Sequence
from datetime import datetime
from typing import Final, NamedTuple

import pyarrow.compute as pc

from clwl_spark.checks.gates.results import KEPT_ROWS, GateVerdict, Severity, ValidationReport
from clwl_spark.rows import Row
from clwl_spark.snapshots.table_source import TableSource
from clwl_spark.tables import GATE_FAILURES, GATE_RESULTS
from clwl_spark.tables import columns as c
from clwl_spark.tables.gates import JUDGED_AT

_VALIDATION: Final = "validation_id"
_NAMES: Final = (
    c.QMGR, c.OBSERVER, c.CLUSTER, c.CHANNEL, c.QUEUE, c.TOPIC, c.SUB_NAME, c.OBJECT,
    c.OBJECT_NAME, c.REMOTE_QMGR, c.DEST_QMGR, c.KIND,
)  # fmt: skip
"""The columns that identify a failing row. Counts, times and file names change every day."""
_SHOWN_WITH_THE_VERDICT: Final = ("outcomes.doubts", "outcomes.arrived")
_LOST_ROWS: Final = "previous.rows"


class NewWarning(NamedTuple):
    """A gate, and those of its failing rows that the previous job did not have."""

    gate: str
    title: str
    rows: list[Row]


def find_new_warnings(
    lake: TableSource, reports: Sequence[ValidationReport], last_job: datetime | None
) -> list[NewWarning]:
    """Return what to show with the verdict."""
    return [*_lost_rows(reports), *_compared_with_last_job(lake, reports, last_job)]


def _lost_rows(reports: Sequence[ValidationReport]) -> Iterator[NewWarning]:
    """Only the first snapshot that lacks the rows warns, and a job can have many after it."""
    for report in reports:
        for each in (*report.others, report):
            for result in each.having(GateVerdict.FAILED, Severity.WARN):
                if result.gate == _LOST_ROWS:
                    rows = [{"snapshot": each.subject, **row} for row in result.found.rows]
                    yield NewWarning(result.gate, result.title, rows)


def _compared_with_last_job(
    lake: TableSource, reports: Sequence[ValidationReport], last_job: datetime | None
) -> list[NewWarning]:
    """Compare each report with the last one of its scope up to `last_job`."""
    reports = [report for report in reports if any(_warnings_of(report))]
    earlier = _earlier_validations(lake, reports, last_job) if reports else {}
    if not earlier:
        return []
    standing = defaultdict(list)
    for row in lake.in_memory(GATE_FAILURES.name, _VALIDATION, list(earlier.values())).to_pylist():
        standing[row["gate"]].append(_identity(json.loads(row["failing_row"])))

    warnings = []
    for report in reports:
        if report.scope not in earlier:
            continue
        for warning in _warnings_of(report):
            known = set(standing[warning.gate])
            rows = [row for row in warning.rows if _identity(row) not in known]
            # If the earlier rows were cut off, a row that is not among them need not be new.
            is_comparable = len(standing[warning.gate]) < KEPT_ROWS
            is_shown_elsewhere = warning.gate in (*_SHOWN_WITH_THE_VERDICT, _LOST_ROWS)
            if rows and is_comparable and not is_shown_elsewhere:
                warnings.append(warning._replace(rows=rows))
    return warnings


def _warnings_of(report: ValidationReport) -> Iterator[NewWarning]:
    """Yield a report's warnings, after those about changes in the job's other snapshots.

    A gate that compares two snapshots warns only once, so the last report does not repeat it.
    """
    changes: dict[str, NewWarning] = {}
    for other in report.others:
        for result in other.having(GateVerdict.FAILED, Severity.WARN):
            if result.compares:
                warning = changes.setdefault(result.gate, NewWarning(result.gate, result.title, []))
                warning.rows.extend({"snapshot": other.subject, **row} for row in result.found.rows)
    yield from changes.values()

    for result in report.having(GateVerdict.FAILED, Severity.WARN):
        yield NewWarning(result.gate, result.title, list(result.found.rows))


def _earlier_validations(
    lake: TableSource, reports: Sequence[ValidationReport], last_job: datetime | None
) -> dict[str, str]:
    """Return the ID of each scope's validation to compare with."""
    # Every validation has a row for the first built-in gate, so the others need not be read.
    gates = [report.results[0].gate for report in reports]
    rows = lake.in_memory(GATE_RESULTS.name, "gate", gates, names=[_VALIDATION, "scope", JUDGED_AT])
    of_this_job = [each for report in reports for each in (*report.others, report)]
    first = min(of_this_job, key=lambda report: report.judged_at)
    rows = rows.filter(pc.field(JUDGED_AT) < (last_job or first.judged_at)).sort_by(JUDGED_AT)
    earlier = {row["scope"]: row[_VALIDATION] for row in rows.to_pylist()}
    # A lake's first job has nothing earlier, so its first snapshot sets the standard.
    return {first.scope.value: first.validation_id} | earlier


def _identity(row: Row) -> tuple[str, ...]:
    return tuple(str(row.get(name)) for name in _NAMES)
