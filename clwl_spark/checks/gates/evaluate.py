"""Evaluate SQL gates, and the built-in expectations that a review needs.

Rules run on SQLite if the rows fit in memory, and on Spark otherwise. Great Expectations takes
several seconds to import, so only `clwl validate` uses it, and a review uses `unexpected_rows`.
"""

import re
import time
from collections.abc import Callable, Collection, Iterable, Iterator, Mapping, Sequence
from contextlib import closing
from dataclasses import dataclass, field, replace
from functools import cache, cached_property, partial
from typing import Any, Final

import pyarrow as pa
import pyarrow.compute as pc
from pyspark.sql import DataFrame

from clwl_spark.checks.gates.engines import SparkSqlEngine, SqliteEngine, SqlView
from clwl_spark.checks.gates.results import KEPT_ROWS, GateResult, GateScope, Severity
from clwl_spark.checks.gates.suites import (
    LAKE_VIEWS,
    PATH_TABLE_COLUMNS,
    PREVIOUS_TABLES,
    ExpectationWords,
    Gates,
    RuleWords,
    SqlRule,
    load_gates,
    names_read_by_gate,
    tables_read_by_gate,
)
from clwl_spark.checks.gates.views import (
    RAW_TABLE_NAME,
    SNAPSHOT_INDEXES,
    SNAPSHOT_TABLES,
    AllSenderTables,
    LazyFrames,
    PathTables,
    SnapshotRows,
    snapshot_views,
    table_views,
    with_derived_tables,
)
from clwl_spark.errors import InputError
from clwl_spark.mq.read.records import Reject
from clwl_spark.paths.findings import Depth, Finding, Impact, evidence_in, merge_and_rank
from clwl_spark.paths.model import Fault
from clwl_spark.rows import Row
from clwl_spark.snapshots.comparison import CONTENT
from clwl_spark.snapshots.losses import ReadTable
from clwl_spark.snapshots.snapshot import Memo, Snapshot
from clwl_spark.snapshots.table_source import TableSource
from clwl_spark.tables import (
    CLUSTER_CHANNELS,
    CLUSTER_SENDERS,
    INGEST_REJECTS,
    QUEUE_MANAGERS,
    QUEUE_STATUS,
    TABLES,
)
from clwl_spark.tables import columns as c


def _is_out_of_bounds(
    values: pa.Array, min_value: int | None = None, max_value: int | None = None
) -> Any:  # noqa: ANN401
    # A missing bound is null, which these two functions skip.
    low, high = (pa.scalar(x, pa.int64()) for x in (min_value, max_value))
    return pc.not_equal(values, pc.max_element_wise(pc.min_element_wise(values, high), low))


_IS_UNEXPECTED: Final[dict[str, Callable[..., Any]]] = {
    "expect_column_values_to_be_between": _is_out_of_bounds,
    "expect_column_value_lengths_to_be_between": lambda x, **bounds: _is_out_of_bounds(
        pc.utf8_length(x), **bounds
    ),
    "expect_column_values_to_be_in_set": lambda x, value_set: pc.and_(
        pc.is_valid(x), pc.invert(pc.is_in(x, pa.array(value_set)))
    ),
    "expect_column_values_to_not_be_null": pc.is_null,
    "expect_column_values_to_not_match_regex": lambda x, regex: pc.match_substring_regex(
        x, pattern=regex
    ),
}


def unexpected_rows(expectation: ExpectationWords, table: pa.Table) -> Iterator[Row]:
    """Yield the Arrow rows that fail an expectation, without importing Great Expectations.

    Raises:
        KeyError, TypeError: this kind of expectation, or one of its arguments, is not implemented.
    """
    arguments = {**expectation.arguments}
    if expectation.expect == "expect_table_row_count_to_be_between":
        if _is_out_of_bounds(pa.array([table.num_rows]), **arguments)[0].as_py():
            yield {"detail": f"{table.num_rows} rows"}
    elif expectation.expect == "expect_compound_columns_to_be_unique":
        yield from _duplicate_keys(table, **arguments)
    else:
        is_unexpected, column = _IS_UNEXPECTED[expectation.expect], arguments.pop("column")
        for row in table.filter(is_unexpected(table[column], **arguments)).to_pylist():
            yield row | {"detail": f"{column} {row[column]!r}"}


def _duplicate_keys(table: pa.Table, column_list: Sequence[str]) -> Iterator[Row]:
    """Yield each duplicated combination of these columns' values, unless all are null."""
    counts = table.group_by([*column_list]).aggregate([([], "count_all")])
    for row in counts.filter(pc.field("count_all") > 1).to_pylist():
        if any(row[x] is not None for x in column_list):
            yield row | {"detail": f"{row['count_all']} rows"}


IN_MEMORY_ROWS: Final = 1_500_000
"""A snapshot is validated in memory if no table has more rows than this."""


@dataclass(frozen=True)
class GateInput:
    """The tables that rules read, and the SQL engines for them, which start on first use.

    Attributes:
        arrow: the tables in memory; empty if they do not fit.
        spark: the same tables as DataFrames.
        indexes: the columns that rules join on, by table or view.
        read_table: returns a table or view of the lake; None = rules cannot read those.
        paths: a snapshot's flows, which are computed only if a rule names one of their tables.
        user_paths: the flows for the user's rules.
        previous: reads a table of the previous snapshot, if a rule names it.
    """

    lake: TableSource
    arrow: Mapping[str, pa.Table]
    spark: Mapping[str, DataFrame]
    views: Sequence[SqlView]
    indexes: Mapping[str, Sequence[str]]
    read_table: Callable[[str], DataFrame] | None = None
    paths: PathTables | None = None
    user_paths: AllSenderTables | None = None
    previous: ReadTable | None = None
    _added_previous: set[tuple[str, str]] = field(default_factory=set)
    _added: dict[tuple[str, str], PathTables] = field(default_factory=dict)

    @cached_property
    def in_memory(self) -> SqliteEngine:
        """The SQLite engine for quality rules, loaded with the tables on first use."""
        return SqliteEngine(self.arrow, self.views, self.indexes)

    @cached_property
    def in_spark(self) -> SparkSqlEngine:
        """The Spark SQL engine for quality rules, with the tables registered on first use."""
        return SparkSqlEngine(self.lake.spark, self.spark, self.views)

    def engine_for_rule(self, rule: SqlRule) -> SqliteEngine | SparkSqlEngine:
        """Return the engine, SQLite or Spark, for a SQL quality rule, with its tables loaded."""
        views = LAKE_VIEWS.keys() & tables_read_by_gate(rule)
        is_large = rule.words.runs_on != "any" or views or TABLES.keys() & tables_read_by_gate(rule)
        if self.read_table and is_large:
            for name in views | TABLES.keys() & re.findall(r"\w+", rule.words.sql):
                self.in_spark.add_large(name, self.read_table(name))
            return self.in_spark
        small = bool(self.arrow) and rule.words.runs_on == "any"
        engine = self.in_memory if small else self.in_spark
        own = self.user_paths
        paths = own if own and rule in own.gates.user_gates else self.paths
        for name in PATH_TABLE_COLUMNS.keys() & re.findall(r"\w+", rule.words.sql):
            if paths and self._added.get((engine.name, name)) is not paths:
                self._added[engine.name, name] = paths
                engine.add_rows(name, paths.table(name))
        for name in PREVIOUS_TABLES.keys() & names_read_by_gate(rule):
            if self.previous and (engine.name, name) not in self._added_previous:
                self._added_previous.add((engine.name, name))
                table = PREVIOUS_TABLES[name]
                engine.add_rows(RAW_TABLE_NAME.format(name), self.previous(table.name))
                for view in table_views(table, name):
                    engine.add_view(view)
        return engine

    def close(self) -> None:
        """Close the SQLite and Spark SQL engines for quality rules, if they were started."""
        for name in ("in_memory", "in_spark"):
            if name in self.__dict__:
                getattr(self, name).close()


def snapshot_gate_input(
    lake: TableSource, rows: SnapshotRows, gates: Gates | None = None
) -> GateInput:
    """Bundle a snapshot's tables with the SQL views and indexes that quality rules query."""
    return GateInput(
        lake,
        {RAW_TABLE_NAME.format(name): table for name, table in rows.arrow.items()},
        LazyFrames(
            {RAW_TABLE_NAME.format(x): partial(rows.spark.__getitem__, x) for x in rows.spark}
        ),
        snapshot_views(),
        SNAPSHOT_INDEXES,
        paths=rows.paths,
        previous=rows.previous,
        user_paths=AllSenderTables(sample=rows.paths, gates=gates)
        if gates and gates.user_gates
        else None,
    )


def run_rules(rules: Iterable[SqlRule], tables: GateInput) -> list[GateResult]:
    """Evaluate SQL quality rules in order, and return the result of each."""
    return [_run_rule(rule, tables) for rule in rules]


def _run_rule(rule: SqlRule, tables: GateInput, most: int = KEPT_ROWS) -> GateResult:
    """Evaluate one SQL quality rule, and return its failing rows and run time."""
    started = time.monotonic()
    engine = tables.engine_for_rule(rule)
    finding = engine.failing(rule.words.sql, most)
    return GateResult(
        gate=rule.words.id,
        suite=rule.suite,
        table="",
        severity=rule.severity,
        found=finding,
        engine=engine.name,
        seconds=round(time.monotonic() - started, 4),
        title=rule.words.title,
        why=rule.words.why,
        remedy=rule.words.remedy,
        quarantine=rule.words.quarantine,
    )


def ranked_causes(
    rows: SnapshotRows, rules: Sequence[SqlRule], results: Sequence[GateResult]
) -> tuple[Finding, ...]:
    """Return the message delivery problems that validating a snapshot found, worst first."""
    of_paths = rows.paths.findings if rows.paths.is_computed else ()
    return tuple(
        x for x in merge_and_rank([*of_paths, *_rule_findings(rules, results)]) if x.impact.is_cause
    )


def risk_findings(snapshot: Snapshot) -> list[Finding]:
    """Find risks to delivery, such as a stopped repository manager, with built-in SQL rules."""
    rules = [x for x in _built_in_gates().rules if x.words.confirm]
    results = _run_rules_in_memory(rules, snapshot, {x: snapshot.select(x) for x in CONTENT})
    return [_with_evidence(snapshot, x) for x in _rule_findings(rules, results)]


def quarantine_findings(snapshot: Snapshot, rejects: Sequence[Reject]) -> list[Finding]:
    """Return a finding per row that fails a built-in quality gate of severity error.

    These are the failures for which `clwl validate` quarantines a snapshot. Results for tables
    that a simulated change leaves alone are shared with the original snapshot.
    """
    gates, edited = _built_in_gates(), {x.table for x in snapshot.edits()}
    rules = [x for x in gates.rules if x.severity == Severity.ERROR]
    # A rule TABLE.qmgr finds rows without a queue manager, so a large table need not be loaded.
    owned = (x for x in _tables_named(rules) if c.QMGR in TABLES[x].names)
    passing = {f"{x}.qmgr" for x in owned if all(snapshot.select(x)[c.QMGR].unique().to_pylist())}
    rules = [x for x in rules if x.words.id not in passing]

    def of_rules() -> list[Finding]:
        rows = [
            {"file": x.file, "line": x.line, "text": x.text, "reason": x.reason} for x in rejects
        ]
        table = pa.Table.from_pylist(rows, INGEST_REJECTS.arrow(INGEST_REJECTS.names))
        return rule_failures(snapshot, [x.words.id for x in rules], {INGEST_REJECTS.name: table})

    def of_table(name: str) -> list[Finding]:
        table, own = snapshot.select(name), (x for x in gates.expectations if x.table == name)
        errors = (x.words for x in own if x.severity == Severity.ERROR)
        return [_gate_finding(x, row) for x in errors for row in unexpected_rows(x, table)]

    def memo(*tables: str) -> Memo:
        return (snapshot.unedited if edited.isdisjoint(tables) else snapshot).memo

    names = dict.fromkeys(x.table for x in gates.expectations if x.severity == Severity.ERROR)
    found = [y for x in names for y in memo(x).get(("gates", x), partial(of_table, x))]
    return found + memo(*_tables_named(rules)).get(("rules", *sorted(passing), *rejects), of_rules)


def rule_failures(
    snapshot: Snapshot, ids: Collection[str], given: Mapping[str, pa.Table]
) -> list[Finding]:
    """Return a finding for every row that fails some built-in SQL rules.

    The `given` tables are used in place of the snapshot's.
    """
    rules = [x for x in _built_in_gates().rules if x.words.id in ids]
    tables = {x: snapshot.select(x) for x in _tables_named(rules) if x not in given}
    results = _run_rules_in_memory(rules, snapshot, {**tables, **given}, IN_MEMORY_ROWS)
    pairs = zip(rules, results, strict=True)
    return [_gate_finding(x.words, row) for x, result in pairs for row in result.found.rows]


def _tables_named(rules: Sequence[SqlRule]) -> list[str]:
    """Return the tables that rules need, because loading one into SQLite takes time."""
    sql = " ".join([CLUSTER_CHANNELS.name, QUEUE_MANAGERS.name, *(x.words.sql for x in rules)])
    return [x for x in CONTENT if re.search(rf"\b{x}(_\w+)?\b", sql)]


def _gate_finding(gate: ExpectationWords | RuleWords, row: Row) -> Finding:
    """Build the finding for one failing row."""
    fault = _gate_fault(gate.id, row)
    return Finding(*fault[:3], f"{gate.title} Found: {row.get('detail')}", gate.remedy, fault=fault)


def _gate_fault(gate: str, row: Mapping[str, object]) -> Fault:
    """Identify a failing row by its object, and the names and numbers in its detail."""
    values = re.findall(r"[\w.*/%]*[A-Z\d][\w.*/%]*", str(row.get("detail")))
    return Fault(gate, str(row.get(c.QMGR) or ""), _object_name(row), " ".join(values))


@cache
def _built_in_gates() -> Gates:
    return load_gates(GateScope.TOPOLOGY)


def _run_rules_in_memory(
    rules: Sequence[SqlRule],
    snapshot: Snapshot,
    tables: Mapping[str, pa.Table],
    most: int = KEPT_ROWS,
) -> list[GateResult]:
    """Run SQL quality rules in SQLite, with missing tables empty. Raise if one cannot run."""
    empty = {x.name: x.arrow(x.names).empty_table() for x in SNAPSHOT_TABLES}
    rows = SnapshotRows(with_derived_tables({x: tables.get(x, y) for x, y in empty.items()}), {})
    with closing(snapshot_gate_input(snapshot, rows)) as gate_input:
        results = [_run_rule(x, gate_input, most) for x in rules]
    require_evaluated(results)
    return results


def _object_name(row: Mapping[str, object]) -> str:
    """Return the name of the MQ object in a row that fails a quality gate, or ''."""
    names = (c.CHANNEL, c.QUEUE, c.TOPIC, c.CLUSTER, c.CONNAME, c.QMID, c.QMGR)
    return next((str(row[x]) for x in names if row.get(x)), "")


def _with_evidence(snapshot: Snapshot, found: Finding) -> Finding:
    """Add to a finding the source file and line of each snapshot row about its MQ object."""
    lookups = (
        (QUEUE_STATUS, c.QUEUE),
        (CLUSTER_SENDERS, c.CHANNEL),
        *((CLUSTER_CHANNELS, x) for x in (c.CHANNEL, c.CONNAME, c.CLUSTER)),
    )
    rows = (x for table, column in lookups for x in snapshot.lookup(table, column, [found.object]))
    matching = [x for x in rows if found.qmgr in ("", x[c.QMGR])] or [snapshot.qmgr(found.qmgr)]
    return replace(
        found,
        evidence=tuple(
            y for x in matching for y in evidence_in(x, f"{found.object} on {x.get(c.QMGR)}")
        ),
    )


def _rule_findings(rules: Sequence[SqlRule], results: Sequence[GateResult]) -> Iterator[Finding]:
    """Yield a suspected delivery problem for each row that fails a SQL quality rule.

    Only rules that name an MQSC command to `confirm` the problem are included.
    """
    confirm = {x.words.id: x.words.confirm for x in rules}
    for gate in (x for x in results if confirm.get(x.gate)):
        for row in gate.found.rows:
            yield Finding(
                gate.gate,
                str(row.get(c.QMGR) or ""),
                _object_name(row),
                f"Expected: {gate.title} Found: {row.get('detail')}. {gate.why}",
                gate.remedy,
                Impact.SUSPECTED,
                established=False,
                confirm=confirm[gate.gate],
                depth=Depth.HINT,
                fault=_gate_fault(gate.gate, row),
            )


def require_evaluated(results: Sequence[GateResult]) -> None:
    """Raise InputError if a quality gate could not be evaluated, as with invalid SQL."""
    broken = [x for x in results if x.found.error]
    if broken:
        first, more = broken[0], len(broken) - 1
        others = f" and {more} more" if more else ""
        raise InputError(
            f"the data quality check (gate) '{first.gate}'{others} could not be evaluated: "
            f"{first.found.error}. The gate is in your --gates suite {first.suite!r}"
        )
