"""Separate the warnings that are new since the previous job from the standing advice."""

import json
from collections import defaultdict
from collections.abc import Iterable, Iterator, Mapping, Sequence
from datetime import datetime
from operator import attrgetter
from typing import Final, NamedTuple

from clwl_spark.lakehouse.validate.results import KEPT_ROWS, GateVerdict, Severity, ValidationReport
from clwl_spark.rows import Row
from clwl_spark.snapshots.catalog import snapshot_catalog
from clwl_spark.snapshots.table_source import TableSource
from clwl_spark.tables import GATE_FAILURES, GATE_RESULTS
from clwl_spark.tables import columns as c
from clwl_spark.tables.gates import JUDGED_AT

_VALIDATION: Final = "validation_id"
_GATE: Final = "gate"
_RESULT_COLUMNS: Final = (_VALIDATION, _GATE, "scope", c.SNAPSHOT_ID, "verdict", JUDGED_AT)
_NAMES: Final = (
    c.QMGR, c.OBSERVER, c.CLUSTER, c.CHANNEL, c.QUEUE, c.TOPIC, c.SUB_NAME, c.OBJECT,
    c.OBJECT_NAME, c.REMOTE_QMGR, c.DEST_QMGR, c.KIND,
)  # fmt: skip
"""The columns that identify a failing row. Counts, times and file names change every day."""
_SHOWN_WITH_THE_VERDICT: Final = ("outcomes.doubts", "outcomes.arrived")


class NewWarning(NamedTuple):
    """A gate, and those of its failing rows that the previous job did not have."""

    gate: str
    title: str
    rows: list[Row]


def find_new_warnings(
    lake: TableSource, reports: Sequence[ValidationReport], last_job: datetime | None
) -> list[NewWarning]:
    """Return what to show with the verdict: the changes since `last_job`, and other new rows."""
    newest = [max((*report.others, report), key=attrgetter("judged_at")) for report in reports]
    titles_of_comparisons = {
        result.gate: result.title
        for report in newest
        for result in report.results
        if result.compares and result.severity == Severity.WARN
    }
    # Every validation has a row for its first gate, so the other gates need not be read.
    first_gates = [result.gate for report in newest for result in report.results[:1]]
    gates = [*first_gates, *titles_of_comparisons]
    stored = lake.in_memory(GATE_RESULTS.name, _GATE, gates, names=_RESULT_COLUMNS)
    results = stored.sort_by(JUDGED_AT).to_pylist()

    start = last_job or min(
        each.judged_at for report in reports for each in (*report.others, report)
    )
    # Each scope is compared with its last validation before `start`, or else with its first.
    earlier: dict[str, str] = {}
    for result in results:
        if result[JUDGED_AT] < start or result["scope"] not in earlier:
            earlier[result["scope"]] = result[_VALIDATION]
    changes = _changes_since(lake, results, start, titles_of_comparisons)
    return [*changes, *_new_rows(lake, newest, earlier)]


def _changes_since(
    lake: TableSource, results: Sequence[Row], start: datetime, titles: Mapping[str, str]
) -> Iterator[NewWarning]:
    """Yield what the gates that compare snapshots have found since `start`.

    Such a gate warns only of the snapshot in which something changes. That can be any of the job's
    snapshots, or one that a failed attempt has validated, so the stored results are used.
    """
    # Each job validates the newest snapshot again. Only its first failure is news.
    first_failures: dict[tuple[str, str], Row] = {}
    for result in results:
        if result[_GATE] in titles and result["verdict"] == GateVerdict.FAILED:
            first_failures.setdefault((result[_GATE], result[c.SNAPSHOT_ID]), result)
    new_failures = [result for result in first_failures.values() if result[JUDGED_AT] >= start]
    if not new_failures:
        return

    # The first snapshot is compared with empty tables, so all of it would seem to have changed.
    first_snapshot = snapshot_catalog(lake).ordered[0].snapshot_id
    failing_rows = _failing_rows(lake, {result[_VALIDATION] for result in new_failures})
    rows_by_gate = defaultdict(list)
    for result in new_failures:
        if result[c.SNAPSHOT_ID] != first_snapshot:
            for row in failing_rows[result[_VALIDATION], result[_GATE]]:
                rows_by_gate[result[_GATE]].append({"snapshot": result[c.SNAPSHOT_ID], **row})
    for gate, rows in rows_by_gate.items():
        yield NewWarning(gate, titles[gate], rows)


def _new_rows(
    lake: TableSource, reports: Sequence[ValidationReport], earlier: Mapping[str, str]
) -> Iterator[NewWarning]:
    warnings = [
        (earlier[report.scope], result)
        for report in reports
        if report.scope in earlier and earlier[report.scope] != report.validation_id
        for result in report.having(GateVerdict.FAILED, Severity.WARN)
        # An assertion's findings are shown every night.
        if not (result.compares or result.found.findings or result.gate in _SHOWN_WITH_THE_VERDICT)
    ]
    if not warnings:
        return

    failing_rows = _failing_rows(lake, {validation for validation, _ in warnings})
    for validation, result in warnings:
        standing = failing_rows[validation, result.gate]
        known = {_identity(row) for row in standing}
        rows = [row for row in result.found.rows if _identity(row) not in known]
        # If the earlier rows were cut off, a row that is not among them need not be new.
        if rows and len(standing) < KEPT_ROWS:
            yield NewWarning(result.gate, result.title, rows)


def _failing_rows(
    lake: TableSource, validations: Iterable[str]
) -> dict[tuple[str, str], list[Row]]:
    failures = lake.in_memory(GATE_FAILURES.name, _VALIDATION, sorted(validations))
    rows = defaultdict(list)
    for failure in failures.to_pylist():
        rows[failure[_VALIDATION], failure[_GATE]].append(json.loads(failure["failing_row"]))
    return rows


def _identity(row: Row) -> tuple[str, ...]:
    return tuple(str(row.get(name)) for name in _NAMES)
