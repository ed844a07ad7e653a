"""Run questions on a lake, and create its views in a catalog."""

from collections.abc import Callable, Iterable, Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass, replace
from datetime import datetime, timedelta
from typing import Any, Final

from pyspark.errors import UnsupportedOperationException
from pyspark.sql import DataFrame
from pyspark.sql import functions as F

from clwl_spark.errors import UsageError, did_you_mean
from clwl_spark.pipeline.hops.dispositions import PUT, completed_tables, replan_hops
from clwl_spark.planning.plans import RuleSet
from clwl_spark.render.questions.sql import (
    Question,
    View,
    all_views,
    portable_spark_sql,
    required_tables,
    required_views,
)
from clwl_spark.spark.conf import with_settings
from clwl_spark.spark.frames import MAX_LIMIT, NamedFrames, frame_from_rows, named_frames, to_arrow
from clwl_spark.spark.parallel import run_parallel
from clwl_spark.store.lake import Lake
from clwl_spark.store.spark_tables import name_in_catalog
from clwl_spark.tables import HOP_ENDINGS, HOPS, ROUTE_CANDIDATES, ROUTE_PLANS, TABLES
from clwl_spark.tables import columns as c
from clwl_spark.tables import hops as j
from clwl_spark.tables.timestamps import format_timestamp, to_epoch_micros

_MAX_PLANS: Final = 50_000
"""The newest plans are kept. `plan_traffic.whole_paths` marks the snapshots of the others."""


def with_later_plans(lake: Lake, get_rule_set: Callable[[], RuleSet]) -> dict[str, DataFrame]:
    """Return the tables of puts' possible routes, extended to hops after the first, by name.

    The tables are `route_plans` and `route_candidates`; nothing is stored. Views need the extra
    rows to show those hops' candidates and weights. The dict is empty if none are missing.
    """
    stored = lake.read_or_empty(ROUTE_PLANS.name).select(c.PLAN_ID)
    needs_plan = (F.col(j.HOP) > 1) & ((F.col(c.REASON) != 0) | ~F.col(c.IS_LOCAL))
    missing = (
        lake.read_or_empty(HOPS.name)
        .where(needs_plan)
        .groupBy(c.PLAN_ID, *PUT)
        .agg(F.unix_micros(F.max(c.PUT_TIME)).alias(c.PUT_TIME))
        .join(stored, c.PLAN_ID, "left_anti")
        .orderBy(F.desc(c.PUT_TIME), c.PLAN_ID)
        .limit(_MAX_PLANS)
    )
    if not (puts := [x.asDict() for x in missing.collect()]):
        return {}
    found = zip(puts, replan_hops(lake, puts, get_rule_set()), strict=True)
    plans = [y for x, y in found if y and y.plan[c.PLAN_ID] == x[c.PLAN_ID]]
    new = {
        ROUTE_PLANS: [x.plan for x in plans],
        ROUTE_CANDIDATES: [row for x in plans for row in x.candidates],
    }
    return {
        table.name: lake.read_or_empty(table.name).unionByName(
            frame_from_rows(lake.spark, rows, table.schema)
        )
        for table, rows in new.items()
    }


_FINAL: Final = "final_dispositions"
_VIEWS_OF_PLANS: Final = frozenset({"plan_traffic", "plan_routes"})
_NOT_FOLLOWED: Final = """SELECT
  CAST(sum(not_followed) AS BIGINT) AS not_followed,
  CAST(sum(messages) AS BIGINT) AS messages,
  min(CASE WHEN NOT whole_paths THEN hour END) AS first_hour,
  max(CASE WHEN NOT whole_paths THEN hour END) AS last_hour
FROM hop_coverage"""
_WHOLE_PATHS: Final = "whole_paths"
_IN_UTC: Final = {"spark.sql.session.timeZone": "UTC"}


class FolderLakeError(UsageError):
    """Permanent views were requested for a lake that is a folder, not a catalog schema."""

    def __init__(self, lake: str) -> None:
        super().__init__(
            f"lake {lake or '(none)'} is a folder, so it cannot store views. Use --catalog "
            "CATALOG.SCHEMA, call lake.view(NAME) in Python, "
            "or print the views for DuckDB with `clwl ask --sql`"
        )


@dataclass(frozen=True, slots=True)
class QueryResult:
    """The rows that a question returned.

    Attributes:
        numbers: the columns that hold numbers.
        rows: values in the order of `columns`; times are in UTC.
        more: there are rows beyond the limit.
        note: which messages lack their later hops; "" if none do, or it does not matter.
    """

    question: Question
    columns: tuple[str, ...]
    numbers: frozenset[str]
    rows: tuple[tuple[Any, ...], ...]
    more: bool
    note: str = ""

    def for_readers(self) -> "QueryResult":
        """Return a query's rows for display, dropping `whole_paths` if it is true in all rows.

        That column only marks the rows whose messages were followed to their last hop.
        """
        if self.columns[-1] != _WHOLE_PATHS or not all(x[-1] for x in self.rows):
            return self
        return replace(self, columns=self.columns[:-1], rows=tuple(x[:-1] for x in self.rows))


@contextmanager
def question_sources(
    lake: Lake, questions: Iterable[Question], get_rule_set: Callable[[], RuleSet] | None = None
) -> Iterator[NamedFrames]:
    """Register the tables and views that built-in SQL queries read, within a `with` block.

    A table that the lake lacks is empty. With `get_rule_set`, the plans of later hops are added,
    and `final_dispositions` has expected rows where `hops` has none.

    Raises:
        MissingColumnsError: a table lacks columns, or has them with other types.
    """
    queries = [question.sql for question in questions]
    with (
        with_settings(lake.spark, _IN_UTC),
        named_frames(lake.spark) as sources,
        named_frames(lake.spark) as completed,
    ):
        _register_sources(lake, sources, queries, get_rule_set)
        # This comes last, so that the view `puts` keeps to what was really routed.
        if get_rule_set and any(_FINAL in x for x in queries):
            hops, endings = completed_tables(lake, get_rule_set())
            completed.add(HOPS.name, hops)
            completed.add(HOP_ENDINGS.name, endings)
            completed.add(ROUTE_PLANS.name, lake.read_or_empty(ROUTE_PLANS.name))
            sources.add(_FINAL, completed.query(all_views()[_FINAL].sql))
        yield sources


def view_frame(
    lake: Lake, sources: NamedFrames, name: str, get_rule_set: Callable[[], RuleSet] | None = None
) -> DataFrame:
    """Return a built-in SQL view as a DataFrame, readable for as long as `sources` is kept.

    Raises:
        UsageError: there is no such view.
    """
    if name not in all_views():
        raise UsageError(f"unknown view {name!r}: {did_you_mean(name, all_views())}")
    sql = f"SELECT * FROM {name}"  # noqa: S608  (one of our views)
    _register_sources(lake, sources, [sql], get_rule_set)
    return sources.query(sql)


def _register_sources(
    lake: Lake,
    sources: NamedFrames,
    queries: Sequence[str],
    get_rule_set: Callable[[], RuleSet] | None,
) -> None:
    """Register the lake's tables and the SQL views that some queries need, by name."""
    tables = required_tables(*queries)
    frames = dict(zip(tables, run_parallel(lake.spark, lake.read_or_empty, tables), strict=True))
    needed = {view.name for sql in queries for view in required_views(sql)}
    if get_rule_set and needed & _VIEWS_OF_PLANS:
        frames |= with_later_plans(lake, get_rule_set)
    for name, frame in frames.items():
        sources.add(name, frame)
    for name, view in all_views().items():
        if name in needed:
            sources.add(name, sources.query(portable_spark_sql(view.sql)))


def run_question(sources: NamedFrames, question: Question, limit: int) -> QueryResult:
    """Run a built-in SQL query on the registered tables, and collect up to `limit` rows."""
    table = to_arrow(sources.query(question.sql).limit(min(limit + 1, MAX_LIMIT)))
    rows = [tuple(row.values()) for row in table.to_pylist()]
    types = zip(table.column_names, map(str, table.schema.types), strict=True)
    numbers = frozenset(name for name, kind in types if kind.startswith(("int", "double")))
    columns = tuple(table.column_names)
    return QueryResult(question, columns, numbers, tuple(rows[:limit]), len(rows) > limit)


def reads_hops(sql: str) -> bool:
    """Return whether a SQL query reads the `hops` table, directly or through views."""
    return HOPS.name in required_tables(sql)


def hops_note(lake: Lake, since: datetime | None, until: datetime | None) -> str:
    """Return a warning of how many of a period's messages lack predicted later hops, or ""."""
    with named_frames(lake.spark) as sources:
        for name in required_tables(_NOT_FOLLOWED):
            rows, time = lake.read_or_empty(name), F.col(c.PUT_TIME)
            rows = (
                rows.where(time >= F.timestamp_micros(F.lit(to_epoch_micros(since))))
                if since
                else rows
            )
            rows = (
                rows.where(time < F.timestamp_micros(F.lit(to_epoch_micros(until))))
                if until
                else rows
            )
            sources.add(name, rows)
        for view in required_views(_NOT_FOLLOWED):
            sources.add(view.name, sources.query(portable_spark_sql(view.sql)))
        (row,) = to_arrow(sources.query(_NOT_FOLLOWED)).to_pylist()
    missing, messages, first, last = row.values()
    if not missing:
        return ""
    start, end = (format_timestamp(x, "seconds") for x in (first, last + timedelta(hours=1)))
    return (
        f"Later hops are missing for {missing:,} of {messages:,} messages, which were put between "
        f"{start} and {end}, so this answer can miss part of their paths. Run "
        "`clwl route --hops 10` to follow them."
    )


def create_views(lake: Lake) -> list[str]:
    """Create or replace all views in the lake's catalog, and return their full names.

    Tables that they read and the lake lacks are created empty.

    Raises:
        FolderLakeError: the lake is a folder, which cannot store views.
    """
    if not lake.in_catalog:
        raise FolderLakeError(lake.root)
    views = all_views().values()
    lake.create([TABLES[name] for name in required_tables(*(view.sql for view in views))])
    for view in views:
        _replace_view(lake, view)
    return [f"{lake.root}.{view.name}" for view in views]


def _replace_view(lake: Lake, view: View) -> None:
    """Create or replace a SQL view in the lake's catalog in one step, which keeps its grants.

    Unity Catalog cannot replace a view, so there it is dropped first.
    """
    statement = _create_view_statement(view, lake.root)
    try:
        lake.spark.sql(statement)
    except UnsupportedOperationException:
        lake.spark.sql(f"DROP VIEW IF EXISTS {name_in_catalog(lake.root, view.name)}")
        lake.spark.sql(statement.replace("OR REPLACE ", "", 1))


def view_statements(schema: str) -> dict[str, str]:
    """Return each view's CREATE VIEW statement for Spark, in the given `catalog.schema`."""
    return {name: _create_view_statement(view, schema) for name, view in all_views().items()}


def _create_view_statement(view: View, schema: str) -> str:
    """Return Spark's CREATE OR REPLACE VIEW statement for a view, with its comments."""
    columns = ",\n  ".join(f"`{name}` COMMENT {_sql_string(x)}" for name, x in view.columns.items())
    comment = _sql_string(f"{view.title}. A row is {view.row}")
    return (
        f"CREATE OR REPLACE VIEW {name_in_catalog(schema, view.name)} (\n  {columns}\n) "
        f"COMMENT {comment} AS\n{portable_spark_sql(view.sql, schema)}"
    )


def _sql_string(text: str) -> str:
    """Quote text as a Spark SQL string literal."""
    escaped = text.replace("\\", "\\\\").replace("'", "\\'")
    return f"'{escaped}'"
