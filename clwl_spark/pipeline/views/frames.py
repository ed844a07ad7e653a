"""Open the views as DataFrames, and create them in a catalog."""

from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from typing import Final

from pyspark.errors import UnsupportedOperationException
from pyspark.sql import DataFrame
from pyspark.sql import functions as F

from clwl_spark.errors import UsageError, did_you_mean
from clwl_spark.pipeline.hops.dispositions import PUT, completed_tables, replan_hops
from clwl_spark.pipeline.views.definitions import (
    View,
    all_views,
    portable_spark_sql,
    required_tables,
    required_views,
    with_sources,
)
from clwl_spark.planning.plans import RuleSet
from clwl_spark.spark.frames import NamedFrames, frame_from_rows, named_frames
from clwl_spark.spark.parallel import run_parallel
from clwl_spark.store.lake import Lake
from clwl_spark.store.spark_tables import name_in_catalog
from clwl_spark.tables import HOP_ENDINGS, HOPS, ROUTE_CANDIDATES, ROUTE_PLANS, TABLES
from clwl_spark.tables import columns as c
from clwl_spark.tables import hops as j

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


_ESTIMATED: Final = ("final_dispositions", "dispositions_per_hour")
_VIEWS_OF_PLANS: Final = frozenset({"plan_traffic", "plan_routes"})


class FolderLakeError(UsageError):
    """Permanent views were requested for a lake that is a folder, not a catalog schema."""

    def __init__(self, lake: str) -> None:
        super().__init__(
            f"lake {lake or '(none)'} is a folder, so it cannot store views. Use --catalog "
            "CATALOG.SCHEMA, call lake.view(NAME) in Python, "
            "or print the views for DuckDB with `clwl ask --sql`"
        )


def view_frame(
    lake: Lake, sources: NamedFrames, name: str, get_rule_set: Callable[[], RuleSet] | None = None
) -> DataFrame:
    """Return a view of the stored rows, readable for as long as `sources` is kept.

    Raises:
        UsageError: there is no such view.
    """
    if name not in all_views():
        raise UsageError(f"unknown view {name!r}: {did_you_mean(name, all_views())}")
    sql = f"SELECT * FROM {name}"  # noqa: S608  (one of our views)
    register_views(lake, sources, [sql], get_rule_set)
    return sources.query(sql)


@contextmanager
def open_views(
    lake: Lake, queries: Sequence[str], get_rule_set: Callable[[], RuleSet] | None = None
) -> Iterator[NamedFrames]:
    """Register the tables and views that some SQL queries read, within a `with` block.

    A table that the lake lacks is empty. With `get_rule_set`, the plans of later hops are added,
    and dispositions are estimated where later hops were not routed (`is_expected`).
    """
    with named_frames(lake.spark) as sources:
        register_views(lake, sources, queries, get_rule_set, estimates=True)
        yield sources


def register_views(
    lake: Lake,
    sources: NamedFrames,
    queries: Sequence[str],
    get_rule_set: Callable[[], RuleSet] | None,
    *,
    estimates: bool = False,
) -> None:
    """Add the tables and views that some SQL queries read to `sources`, as in `open_views`."""
    tables = required_tables(*queries)
    frames = dict(zip(tables, run_parallel(lake.spark, lake.read_or_empty, tables), strict=True))
    needed = {view.name for sql in queries for view in required_views(sql)}
    views = {x: portable_spark_sql(y.sql) for x, y in all_views().items() if x in needed}
    if get_rule_set and needed & _VIEWS_OF_PLANS:
        frames |= with_later_plans(lake, get_rule_set)
    final, hourly = _ESTIMATED
    if get_rule_set and estimates and (hourly in needed or any(final in x for x in queries)):
        completed = {HOPS.name: "completed_hops", HOP_ENDINGS.name: "completed_endings"}
        frames |= zip(completed.values(), completed_tables(lake, get_rule_set()), strict=True)
        if "puts" in views:  # It lists single messages, so it keeps to what was really routed.
            puts = with_sources(views["puts"], {final: "routed_dispositions"})
            views = {"routed_dispositions": views[final], **views, "puts": puts}
        views |= {x: with_sources(views[x], completed) for x in _ESTIMATED if x in views}
    for name, frame in frames.items():
        sources.add(name, frame)
    for name, sql in views.items():
        sources.add(name, sources.query(sql))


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
