"""List a snapshot's lint and gate findings with the objects that they concern."""

import json
from dataclasses import dataclass
from typing import Final

from clwl_spark.checks.gates.results import Severity, Verdict
from clwl_spark.rows import Row
from clwl_spark.services.cached import SNAPSHOT_TABLES, cached
from clwl_spark.services.context import Context
from clwl_spark.services.lint import LintOptions, lint
from clwl_spark.snapshots.table_source import TableSource
from clwl_spark.tables import GATE_FAILURES, GATE_RESULTS, MESSAGES
from clwl_spark.tables import columns as c

_OBJECTS: Final = (c.QMGR, c.CHANNEL, c.QUEUE, c.TOPIC, c.CLUSTER)
_OTHER_NAMES: Final = (c.APPLNAME, "object", c.SUB_NAME, c.TOPICSTR, "file", "line")
"""Columns that identify something which the map does not show."""
_GATE: Final = ("gate", "severity", "title", "why", "remedy", "failing", "error")


@dataclass(frozen=True, slots=True)
class Findings:
    """The checks that a snapshot does not pass.

    Attributes:
        snapshot_id: the snapshot.
        is_validated: the lake holds the results of a validation of it.
        gates: one per check, errors first; its `rows` name the objects.
    """

    snapshot_id: str
    is_validated: bool
    gates: tuple[Row, ...]

    def to_json(self) -> Row:
        """Return the findings as a JSON document."""
        return {
            c.SNAPSHOT_ID: self.snapshot_id,
            "is_validated": self.is_validated,
            "gates": list(self.gates),
        }


def findings(context: Context, snapshot: str | None = None) -> Findings:
    """Run lint, and add the failures of the snapshot's latest stored validation.

    The validation is not repeated, because that would write to the lake.
    """
    snapshot_id = context.snapshot(snapshot)
    tables = (*SNAPSHOT_TABLES, GATE_RESULTS.name, GATE_FAILURES.name, MESSAGES.name)
    return cached(context, ("findings", snapshot_id), tables, lambda: _read(context, snapshot_id))


def _read(context: Context, snapshot_id: str) -> Findings:
    stored = _latest_validation(context.source, snapshot_id)
    linted = lint(context, LintOptions(snapshot=snapshot_id)).to_json()["results"]
    by_gate = {x["gate"]: x for x in (*stored, *linted)}
    gates = [
        {name: x[name] for name in _GATE} | {"rows": [_objects(row) for row in x["rows"]]}
        for x in by_gate.values()
        if x["verdict"] != Verdict.PASSED
    ]
    gates.sort(key=lambda x: x["severity"] != Severity.ERROR)
    return Findings(snapshot_id, bool(stored), tuple(gates))


def _objects(row: Row) -> Row:
    names = ":".join(str(row[x]) for x in _OTHER_NAMES if row.get(x))
    detail = ": ".join(str(x) for x in (names, row.get("detail")) if x)
    return {name: row.get(name) or None for name in _OBJECTS} | {"detail": detail or None}


def _latest_validation(lake: TableSource, snapshot_id: str) -> list[Row]:
    results = lake.in_memory(GATE_RESULTS.name, c.SNAPSHOT_ID, [snapshot_id]).to_pylist()
    if not results:
        return []
    latest = max(results, key=lambda x: x["judged_at"])["validation_id"]
    gates = {x["gate"]: x | {"rows": []} for x in results if x["validation_id"] == latest}
    for row in lake.in_memory(GATE_FAILURES.name, "validation_id", [latest]).to_pylist():
        gates[row["gate"]]["rows"].append(json.loads(row["failing_row"]))
    return list(gates.values())
