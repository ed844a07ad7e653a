"""Turn the rows that fail built-in gates into findings, for a diagnosis or a review."""

import re
from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from contextlib import closing
from dataclasses import asdict, replace
from functools import cache, partial
from operator import attrgetter
from typing import Final

import pyarrow as pa

from clwl_spark.lakehouse.validate.arrow_expectations import unexpected_rows
from clwl_spark.lakehouse.validate.evaluate import (
    IN_MEMORY_ROWS,
    require_evaluated,
    run_rules,
    snapshot_gate_input,
)
from clwl_spark.lakehouse.validate.results import KEPT_ROWS, GateResult, GateScope, Severity
from clwl_spark.lakehouse.validate.suites import (
    Expectation,
    ExpectationWords,
    Gates,
    RuleWords,
    SqlRule,
    load_gates,
)
from clwl_spark.lakehouse.validate.views import SNAPSHOT_TABLES, SnapshotRows, with_derived_tables
from clwl_spark.mq.read.records import Reject
from clwl_spark.routing.paths.findings import Depth, Finding, Impact, evidence_in, merge_and_rank
from clwl_spark.routing.paths.model import Fault
from clwl_spark.rows import Row, group_by
from clwl_spark.snapshots.comparison import CONTENT
from clwl_spark.snapshots.snapshot import Memo, Snapshot
from clwl_spark.tables import (
    CLUSTER_CHANNELS,
    CLUSTER_SENDERS,
    INGEST_REJECTS,
    QUEUE_MANAGERS,
    QUEUE_STATUS,
    TABLES,
)
from clwl_spark.tables import columns as c

_EVIDENCE_COLUMNS: Final = (
    (QUEUE_STATUS, c.QUEUE),
    (CLUSTER_SENDERS, c.CHANNEL),
    (CLUSTER_CHANNELS, c.CHANNEL),
    (CLUSTER_CHANNELS, c.CONNAME),
    (CLUSTER_CHANNELS, c.CLUSTER),
)
"""The tables and columns in which the object of a finding is looked up."""


def ranked_causes(
    rows: SnapshotRows, rules: Sequence[SqlRule], results: Sequence[GateResult]
) -> tuple[Finding, ...]:
    """Return the message delivery problems that validating a snapshot found, worst first."""
    path_findings = rows.paths.findings if rows.paths.is_computed else ()
    ranked = merge_and_rank([*path_findings, *_rule_findings(rules, results)])
    return tuple(finding for finding in ranked if finding.impact.is_cause)


def risk_findings(snapshot: Snapshot) -> list[Finding]:
    """Find risks to delivery, such as a stopped repository manager, with built-in SQL rules."""
    rules = [rule for rule in _built_in_gates().rules if rule.words.confirm]
    tables = {name: snapshot.select(name) for name in CONTENT}
    results = _run_rules_in_memory(rules, snapshot, tables)
    return [_with_evidence(snapshot, finding) for finding in _rule_findings(rules, results)]


def quarantine_findings(snapshot: Snapshot, rejects: Sequence[Reject]) -> list[Finding]:
    """Return a finding per row that fails a built-in quality gate of severity error.

    These are the failures for which `clwl validate` quarantines a snapshot. Results for tables
    that a simulated change leaves alone are shared with the original snapshot.
    """
    gates = _built_in_gates()
    edited_tables = {edit.table for edit in snapshot.edits()}

    def memo_for(tables: Iterable[str]) -> Memo:
        return snapshot.unedited.memo if edited_tables.isdisjoint(tables) else snapshot.memo

    rules = [rule for rule in gates.rules if rule.severity == Severity.ERROR]
    passing = _passing_qmgr_rules(snapshot, rules)
    rules = [rule for rule in rules if rule.id not in passing]

    findings: list[Finding] = []
    expectations = [gate for gate in gates.expectations if gate.severity == Severity.ERROR]

    def check_table(table: str, own: Sequence[Expectation]) -> list[Finding]:
        rows = snapshot.select(table)
        return [
            _gate_finding(gate.words, row)
            for gate in own
            for row in unexpected_rows(gate.words, rows)
        ]

    for table, own in group_by(expectations, attrgetter("table")).items():
        findings += memo_for([table]).get(("gates", table), partial(check_table, table, own))

    def check_rules() -> list[Finding]:
        rows = [asdict(reject) for reject in rejects]
        schema = INGEST_REJECTS.arrow(INGEST_REJECTS.names)
        given = {INGEST_REJECTS.name: pa.Table.from_pylist(rows, schema)}
        return rule_failures(snapshot, [rule.id for rule in rules], given)

    key = ("rules", *sorted(passing), *rejects)
    return findings + memo_for(_tables_named(rules)).get(key, check_rules)


def _passing_qmgr_rules(snapshot: Snapshot, rules: Sequence[SqlRule]) -> set[str]:
    # Arrow finds the TABLE.qmgr rules that pass at once, without loading a table into SQLite.
    return {
        f"{table}.qmgr"
        for table in _tables_named(rules)
        if c.QMGR in TABLES[table].names
        and all(snapshot.select(table)[c.QMGR].unique().to_pylist())
    }


def rule_failures(
    snapshot: Snapshot, ids: Collection[str], given: Mapping[str, pa.Table]
) -> list[Finding]:
    """Return a finding for every row that fails some built-in SQL rules.

    The `given` tables are used in place of the snapshot's.
    """
    rules = [rule for rule in _built_in_gates().rules if rule.id in ids]
    tables = {name: snapshot.select(name) for name in _tables_named(rules) if name not in given}
    results = _run_rules_in_memory(rules, snapshot, {**tables, **given}, IN_MEMORY_ROWS)
    return [
        _gate_finding(rule.words, row)
        for rule, result in zip(rules, results, strict=True)
        for row in result.found.rows
    ]


def _tables_named(rules: Sequence[SqlRule]) -> list[str]:
    """Return the tables that rules need, because loading one into SQLite takes time."""
    # Views such as `members` are built on these two tables, without a rule naming them.
    always_needed = [CLUSTER_CHANNELS.name, QUEUE_MANAGERS.name]
    text = " ".join(always_needed + [rule.words.sql for rule in rules])
    # A suffix such as `_as_seen` makes a view of the table.
    return [table for table in CONTENT if re.search(rf"\b{table}(_\w+)?\b", text)]


def _gate_finding(gate: ExpectationWords | RuleWords, row: Row) -> Finding:
    fault = _gate_fault(gate.id, row)
    summary = f"{gate.title} Found: {row.get('detail')}"
    return Finding(fault.kind, fault.qmgr, fault.object, summary, gate.remedy, fault=fault)


def _gate_fault(gate: str, row: Mapping[str, object]) -> Fault:
    values = re.findall(r"[\w.*/%]*[A-Z\d][\w.*/%]*", str(row.get("detail")))
    return Fault(gate, str(row.get(c.QMGR) or ""), _object_name(row), " ".join(values))


@cache
def _built_in_gates() -> Gates:
    return load_gates(GateScope.TOPOLOGY)


def _object_name(row: Mapping[str, object]) -> str:
    columns = (c.CHANNEL, c.QUEUE, c.TOPIC, c.CLUSTER, c.CONNAME, c.QMID, c.QMGR)
    return next((str(row[column]) for column in columns if row.get(column)), "")


def _run_rules_in_memory(
    rules: Sequence[SqlRule],
    snapshot: Snapshot,
    tables: Mapping[str, pa.Table],
    max_rows: int = KEPT_ROWS,
) -> list[GateResult]:
    """Run SQL quality rules in SQLite, with missing tables empty. Raise if one cannot run."""
    all_tables = {}
    for table in SNAPSHOT_TABLES:
        empty = table.arrow(table.names).empty_table()
        all_tables[table.name] = tables.get(table.name, empty)
    rows = SnapshotRows(arrow=with_derived_tables(all_tables), spark={})
    with closing(snapshot_gate_input(snapshot, rows)) as gate_input:
        results = run_rules(rules, gate_input, max_rows)
    require_evaluated(results)
    return results


def _with_evidence(snapshot: Snapshot, finding: Finding) -> Finding:
    rows = [
        row
        for table, column in _EVIDENCE_COLUMNS
        for row in snapshot.lookup(table, column, [finding.object])
        if finding.qmgr in ("", row[c.QMGR])
    ]
    evidence = []
    for row in rows or [snapshot.qmgr(finding.qmgr)]:
        evidence += list(evidence_in(row, f"{finding.object} on {row.get(c.QMGR)}"))
    return replace(finding, evidence=tuple(evidence))


def _rule_findings(rules: Sequence[SqlRule], results: Sequence[GateResult]) -> Iterator[Finding]:
    """Yield a finding for each failing row of the rules that name an MQSC command to `confirm`."""
    commands = {rule.id: rule.words.confirm for rule in rules}
    for result in results:
        command = commands.get(result.gate)
        if not command:
            continue
        for row in result.found.rows:
            yield Finding(
                kind=result.gate,
                qmgr=str(row.get(c.QMGR) or ""),
                object=_object_name(row),
                summary=f"Expected: {result.title} Found: {row.get('detail')}. {result.why}",
                fix=result.remedy,
                impact=Impact.SUSPECTED,
                established=False,
                confirm=command,
                depth=Depth.HINT,
                fault=_gate_fault(result.gate, row),
            )
