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
from clwl_spark.pipeline.hops.dispositions import PUT, completed_tables, replanned
from clwl_spark.planning.plans import RuleSet
from clwl_spark.render.questions.sql import (
    Question,
    View,
    all_views,
    for_spark,
    tables_of,
    views_of,
)
from clwl_spark.spark.conf import with_settings
from clwl_spark.spark.frames import MOST_ROWS, NamedFrames, frame_from_rows, named_frames, to_arrow
from clwl_spark.spark.parallel import run_parallel
from clwl_spark.store.lake import Lake
from clwl_spark.store.spark_tables import name_in_catalog
from clwl_spark.tables import HOP_ENDINGS, HOPS, ROUTE_CANDIDATES, ROUTE_PLANS, TABLES
from clwl_spark.tables import columns as c
from clwl_spark.tables import hops as j
from clwl_spark.tables.timestamps import micros, moment_text

# MERGED later_plans:
# Plan the later hops that `hops` records, so that views can show their candidates and weights.


_MOST_PLANS: Final = 50_000
"""The newest plans are kept. `plan_traffic.whole_paths` marks the snapshots of the others."""


def with_later_plans(lake: Lake, ladder: Callable[[], RuleSet]) -> dict[str, DataFrame]:
    """Return `route_plans` and `route_candidates` with the later hops' rows, if any are missing."""
    stored = lake.read_or_empty(ROUTE_PLANS.name).select(c.PLAN_ID)
    is_wanted = (F.col(j.HOP) > 1) & ((F.col(c.REASON) != 0) | ~F.col(c.IS_LOCAL))
    missing = (
        lake.read_or_empty(HOPS.name)
        .where(is_wanted)
        .groupBy(c.PLAN_ID, *PUT)
        .agg(F.unix_micros(F.max(c.PUT_TIME)).alias(c.PUT_TIME))
        .join(stored, c.PLAN_ID, "left_anti")
        .orderBy(F.desc(c.PUT_TIME), c.PLAN_ID)
        .limit(_MOST_PLANS)
    )
    if not (puts := [x.asDict() for x in missing.collect()]):
        return {}
    found = zip(puts, replanned(lake, puts, ladder()), strict=True)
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


# MERGED running:
# Questions asked of a lake, and its views made permanent in a catalog.


_FINAL: Final = "final_dispositions"
_OF_PLANS: Final = frozenset({"plan_traffic", "plan_routes"})
_NOT_FOLLOWED: Final = """SELECT
  CAST(sum(not_followed) AS BIGINT) AS not_followed,
  CAST(sum(messages) AS BIGINT) AS messages,
  min(CASE WHEN NOT whole_paths THEN hour END) AS first_hour,
  max(CASE WHEN NOT whole_paths THEN hour END) AS last_hour
FROM hop_coverage"""
_WHOLE_PATHS: Final = "whole_paths"
_IN_UTC: Final = {"spark.sql.session.timeZone": "UTC"}


class FolderLakeError(UsageError):
    """Views are to be made permanent in a lake that is a folder."""

    def __init__(self, lake: str) -> None:
        """Name the lake, and what can be done instead."""
        super().__init__(
            f"lake {lake or '(none)'} is a folder, so it cannot store views. Use --catalog "
            "CATALOG.SCHEMA, call lake.view(NAME) in Python, "
            "or print the views for DuckDB with `clwl ask --sql`"
        )


@dataclass(frozen=True, slots=True)
class QueryResult:
    """What a question came to.

    Attributes:
        question: the question.
        columns: names of the result's columns.
        numbers: those of them that hold numbers.
        rows: values in the order of columns; moments are in UTC.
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
        """Leave out the last column, `whole_paths`, if it is true in every row."""
        if self.columns[-1] != _WHOLE_PATHS or not all(x[-1] for x in self.rows):
            return self
        return replace(self, columns=self.columns[:-1], rows=tuple(x[:-1] for x in self.rows))


@contextmanager
def prepared(
    lake: Lake, questions: Iterable[Question], ladder: Callable[[], RuleSet] | None = None
) -> Iterator[NamedFrames]:
    """What the questions can be asked of, for the block; the lake's session is left as it was.

    There are the tables of the lake that the questions read, where the lake lacks one without
    rows, and the views, each made of those before it.

    Args:
        lake: the lake.
        questions: what will be asked.
        ladder: returns the lake's rules. With it, the plans of later hops are added, and
            `final_dispositions` has expected rows where `hops` has none.

    Raises:
        MissingColumnsError: a table lacks columns, or has them with other types.
    """
    queries = [question.sql for question in questions]
    with (
        with_settings(lake.spark, _IN_UTC),
        named_frames(lake.spark) as named,
        named_frames(lake.spark) as completed,
    ):
        _name_sources(lake, named, queries, ladder)
        # This comes last, so that the view `puts` keeps to what was really routed.
        if ladder and any(_FINAL in x for x in queries):
            hops, endings = completed_tables(lake, ladder())
            completed.add(HOPS.name, hops)
            completed.add(HOP_ENDINGS.name, endings)
            completed.add(ROUTE_PLANS.name, lake.read_or_empty(ROUTE_PLANS.name))
            named.add(_FINAL, completed.query(all_views()[_FINAL].sql))
        yield named


def view_frame(
    lake: Lake, named: NamedFrames, name: str, ladder: Callable[[], RuleSet] | None = None
) -> DataFrame:
    """Return a view as a DataFrame, which can be read for as long as `named` is kept.

    Raises:
        UsageError: there is no such view.
    """
    if name not in all_views():
        raise UsageError(f"unknown view {name!r}: {did_you_mean(name, all_views())}")
    sql = f"SELECT * FROM {name}"  # noqa: S608  (one of our views)
    _name_sources(lake, named, [sql], ladder)
    return named.query(sql)


def _name_sources(
    lake: Lake,
    named: NamedFrames,
    queries: Sequence[str],
    ladder: Callable[[], RuleSet] | None,
) -> None:
    tables = tables_of(*queries)
    frames = dict(zip(tables, run_parallel(lake.spark, lake.read_or_empty, tables), strict=True))
    needed = {view.name for sql in queries for view in views_of(sql)}
    if ladder and needed & _OF_PLANS:
        frames |= with_later_plans(lake, ladder)
    for name, frame in frames.items():
        named.add(name, frame)
    for name, view in all_views().items():
        if name in needed:
            named.add(name, named.query(for_spark(view.sql)))


def ask(named: NamedFrames, question: Question, limit: int) -> QueryResult:
    """Ask one question.

    Args:
        named: of `prepared`, for this question among others.
        question: the question.
        limit: most rows that are wanted, from 1.
    """
    table = to_arrow(named.query(question.sql).limit(min(limit + 1, MOST_ROWS)))
    rows = [tuple(row.values()) for row in table.to_pylist()]
    types = zip(table.column_names, map(str, table.schema.types), strict=True)
    numbers = frozenset(name for name, kind in types if kind.startswith(("int", "double")))
    columns = tuple(table.column_names)
    return QueryResult(question, columns, numbers, tuple(rows[:limit]), len(rows) > limit)


def reads_hops(sql: str) -> bool:
    """Return whether a query's result depends on the hops that were routed."""
    return HOPS.name in tables_of(sql)


def hops_note(lake: Lake, since: datetime | None, until: datetime | None) -> str:
    """Describe the messages of a period whose later hops are missing; "" if there are none."""
    with named_frames(lake.spark) as named:
        for name in tables_of(_NOT_FOLLOWED):
            rows, time = lake.read_or_empty(name), F.col(c.PUT_TIME)
            rows = rows.where(time >= F.timestamp_micros(F.lit(micros(since)))) if since else rows
            rows = rows.where(time < F.timestamp_micros(F.lit(micros(until)))) if until else rows
            named.add(name, rows)
        for view in views_of(_NOT_FOLLOWED):
            named.add(view.name, named.query(for_spark(view.sql)))
        (row,) = to_arrow(named.query(_NOT_FOLLOWED)).to_pylist()
    missing, messages, first, last = row.values()
    if not missing:
        return ""
    start, end = (moment_text(x, "seconds") for x in (first, last + timedelta(hours=1)))
    return (
        f"Later hops are missing for {missing:,} of {messages:,} messages, which were put between "
        f"{start} and {end}, so this answer can miss part of their paths. Run "
        "`clwl route --hops 10` to follow them."
    )


def create_views(lake: Lake) -> list[str]:
    """Make all views permanent in the lake's catalog, with comments; return their full names.

    Views of these names are replaced. Tables that they read and the lake lacks are created, empty.

    Args:
        lake: a lake in a catalog.

    Raises:
        FolderLakeError: the lake is a folder, which cannot keep views.
    """
    if not lake.in_catalog:
        raise FolderLakeError(lake.root)
    views = all_views().values()
    lake.create([TABLES[name] for name in tables_of(*(view.sql for view in views))])
    for view in views:
        _replace_view(lake, view)
    return [f"{lake.root}.{view.name}" for view in views]


def _replace_view(lake: Lake, view: View) -> None:
    """In one step, which keeps its grants; in two where a catalog replaces none (Unity's own)."""
    statement = _statement(view, lake.root)
    try:
        lake.spark.sql(statement)
    except UnsupportedOperationException:
        lake.spark.sql(f"DROP VIEW IF EXISTS {name_in_catalog(lake.root, view.name)}")
        lake.spark.sql(statement.replace("OR REPLACE ", "", 1))


def view_statements(schema: str) -> dict[str, str]:
    """Spark's SQL that makes each view permanent, by its name.

    Args:
        schema: `catalog.schema`.
    """
    return {name: _statement(view, schema) for name, view in all_views().items()}


def _statement(view: View, schema: str) -> str:
    """The statement that makes a view permanent."""
    columns = ",\n  ".join(f"`{name}` COMMENT {_text(x)}" for name, x in view.columns.items())
    comment = _text(f"{view.title}. A row is {view.row}")
    return (
        f"CREATE OR REPLACE VIEW {name_in_catalog(schema, view.name)} (\n  {columns}\n) "
        f"COMMENT {comment} AS\n{for_spark(view.sql, schema)}"
    )


def _text(text: str) -> str:
    """A text within Spark's SQL."""
    escaped = text.replace("\\", "\\\\").replace("'", "\\'")
    return f"'{escaped}'"
