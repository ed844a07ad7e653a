"""Evaluate SQL rules: on SQLite if the rows fit in memory, and on Spark otherwise."""

import re
import time
from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import dataclass, field, replace
from functools import cached_property, partial
from typing import Final

import pyarrow as pa
from pyspark.sql import DataFrame

from clwl_spark.errors import InputError
from clwl_spark.lakehouse.validate.engines import SparkSqlEngine, SqliteEngine, SqlView
from clwl_spark.lakehouse.validate.results import KEPT_ROWS, GateResult
from clwl_spark.lakehouse.validate.scopes import LAKE_VIEWS, PATH_TABLE_COLUMNS, PREVIOUS_TABLES
from clwl_spark.lakehouse.validate.suites import (
    Gates,
    SqlRule,
    gate_result,
    names_read_by_gate,
    tables_read_by_gate,
)
from clwl_spark.lakehouse.validate.views import (
    RAW_TABLE_NAME,
    SNAPSHOT_INDEXES,
    AllSenderTables,
    LazyFrames,
    PathTables,
    SnapshotRows,
    snapshot_views,
    table_views,
)
from clwl_spark.mq.text.lists import and_more
from clwl_spark.mq.text.plurals import with_singulars
from clwl_spark.snapshots.losses import ReadTable
from clwl_spark.snapshots.table_source import TableSource
from clwl_spark.tables import TABLES

IN_MEMORY_ROWS: Final = 1_500_000
"""A snapshot is validated in memory if no table has more rows than this."""
_PUT_DISABLED: Final = "some-put-disabled"
"""The one rule about idle instances that does not read `findings`, which has no standbys."""


_Engine = SqliteEngine | SparkSqlEngine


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
    _loaded_previous: set[tuple[_Engine, str]] = field(default_factory=set)
    _loaded_paths: dict[tuple[_Engine, str], PathTables] = field(default_factory=dict)

    @cached_property
    def in_memory(self) -> SqliteEngine:
        """The SQLite engine for quality rules, loaded with the tables on first use."""
        return SqliteEngine(self.arrow, self.views, self.indexes)

    @cached_property
    def in_spark(self) -> SparkSqlEngine:
        """The Spark SQL engine for quality rules, with the tables registered on first use."""
        return SparkSqlEngine(self.lake.spark, self.spark, self.views)

    def engine_for_rule(self, rule: SqlRule) -> _Engine:
        """Return the engine, SQLite or Spark, for a SQL quality rule, with its tables loaded."""
        is_portable = rule.words.runs_on == "any"
        tables_read = tables_read_by_gate(rule)
        views = LAKE_VIEWS.keys() & tables_read
        reads_lake = views or TABLES.keys() & tables_read

        # The lake's own tables and views can be of any size, so only Spark reads them.
        if self.read_table and (reads_lake or not is_portable):
            for name in views | _mentioned_in(rule, TABLES):
                self.in_spark.add_large(name, self.read_table(name))
            return self.in_spark

        engine = self.in_memory if self.arrow and is_portable else self.in_spark
        # A user's rule gets the flows of all senders.
        is_users = self.user_paths and rule in self.user_paths.gates.user_gates
        paths = self.user_paths if is_users else self.paths
        for name in _mentioned_in(rule, PATH_TABLE_COLUMNS):
            if paths and self._loaded_paths.get((engine, name)) is not paths:
                self._loaded_paths[engine, name] = paths
                engine.add_rows(name, paths.table(name))

        for name in PREVIOUS_TABLES.keys() & names_read_by_gate(rule):
            if self.previous and (engine, name) not in self._loaded_previous:
                self._loaded_previous.add((engine, name))
                table = PREVIOUS_TABLES[name]
                engine.add_rows(RAW_TABLE_NAME.format(name), self.previous(table.name))
                for view in table_views(table, name):
                    engine.add_view(view)
        return engine

    def close(self) -> None:
        """Close the SQLite and Spark SQL engines for quality rules, if they were started."""
        for name in vars(self).keys() & {"in_memory", "in_spark"}:
            getattr(self, name).close()


def _mentioned_in(rule: SqlRule, tables: Iterable[str]) -> set[str]:
    """Return the tables whose names occur in a rule's SQL. This needs no SQL parser."""
    return set(tables).intersection(re.findall(r"\w+", rule.words.sql))


def snapshot_gate_input(
    lake: TableSource, rows: SnapshotRows, gates: Gates | None = None
) -> GateInput:
    """Bundle a snapshot's tables with the SQL views and indexes that quality rules query."""
    # The plain names are left for the views, which fill in MQ's defaults.
    arrow = {RAW_TABLE_NAME.format(name): table for name, table in rows.arrow.items()}
    readers = {
        RAW_TABLE_NAME.format(name): partial(rows.spark.__getitem__, name) for name in rows.spark
    }
    user_paths = None
    if gates and gates.user_gates:
        user_paths = AllSenderTables(sample=rows.paths, gates=gates)
    return GateInput(
        lake,
        arrow,
        LazyFrames(readers),
        snapshot_views(),
        SNAPSHOT_INDEXES,
        paths=rows.paths,
        previous=rows.previous,
        user_paths=user_paths,
    )


def run_rules(
    rules: Iterable[SqlRule], tables: GateInput, max_rows: int = KEPT_ROWS
) -> list[GateResult]:
    """Evaluate SQL quality rules in order. Each result keeps up to `max_rows` failing rows."""
    return [_run_rule(rule, tables, max_rows) for rule in rules]


def _run_rule(rule: SqlRule, tables: GateInput, max_rows: int) -> GateResult:
    started = time.monotonic()
    engine = tables.engine_for_rule(rule)
    finding = engine.failing(rule.words.sql, max_rows)
    for row in finding.rows:
        if isinstance(row.get("detail"), str):
            row["detail"] = with_singulars(row["detail"])
    if rule.id == _PUT_DISABLED and tables.paths:
        standbys = tables.paths.standbys
        rows = tuple(row for row in finding.rows if not standbys.has(row["queue"], row["qmgr"]))
        failing = finding.failing - len(finding.rows) + len(rows)
        finding = replace(finding, failing=failing, rows=rows)
    # Built-in rules are not parsed. Those that compare are in the suite `previous`.
    compares = rule.suite == "previous" or bool(PREVIOUS_TABLES.keys() & names_read_by_gate(rule))
    result = gate_result(rule, "", finding, engine.name, time.monotonic() - started)
    return replace(result, compares=compares)


def require_evaluated(results: Sequence[GateResult]) -> None:
    """Raise InputError if a quality gate could not be evaluated, as with invalid SQL."""
    broken = [result for result in results if result.found.error]
    if broken:
        first, *others = broken
        raise InputError(
            f"the data quality check (gate) '{first.gate}'{and_more(len(others))} could not be "
            f"evaluated: {first.found.error}. The gate is in your --gates suite {first.suite!r}"
        )
