"""Open the views as DataFrames."""

from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from datetime import tzinfo
from typing import Final

from pyspark.sql import DataFrame
from pyspark.sql import functions as F

from clwl_spark.errors import UsageError, did_you_mean
from clwl_spark.lakehouse.answers.reading import period_frames
from clwl_spark.lakehouse.counts.held import held_counts
from clwl_spark.lakehouse.counts.later_plans import with_later_plans
from clwl_spark.lakehouse.counts.quarantined import current_in_parts, quarantined_frame
from clwl_spark.lakehouse.counts.reading import Counts
from clwl_spark.lakehouse.store.lake import Lake
from clwl_spark.lakehouse.store.periods import put_during
from clwl_spark.lakehouse.store.unpublished import unpublished_entries
from clwl_spark.lakehouse.store.zone import lake_zone
from clwl_spark.lakehouse.views.definitions import (
    COUNTED,
    all_views,
    described_views,
    portable_spark_sql,
    required_tables,
    required_views,
    sources_of,
    with_sources,
)
from clwl_spark.lakehouse.views.kept_columns import PUTS, KeptTypes, read_kept_types, views_with
from clwl_spark.lakehouse.views.shown import SHOWN_TABLES
from clwl_spark.routing.planning.plans import RuleSet
from clwl_spark.spark.frames import NamedFrames, named_frames
from clwl_spark.spark.parallel import run_parallel
from clwl_spark.tables import (
    REPEATED_PUTS,
    ROUTE_CANDIDATES,
    ROUTE_PLANS,
    STORED_DOUBTS,
)
from clwl_spark.tables.published import ANSWERS, FINAL_COUNTS

_SUPPLIED: Final = COUNTED | {"quarantined_periods"}
"""The views whose rows are computed in Python, in place of their SQL."""
_VIEWS_OF_PLANS: Final = frozenset({"plan_traffic", "plan_routes"})
_REPEATED_IN_PERIOD: Final = "repeated_puts_in_period"


def view_frame(
    lake: Lake,
    sources: NamedFrames,
    name: str,
    get_rule_set: Callable[[], RuleSet] | None = None,
    *,
    is_current: bool = False,
) -> DataFrame:
    """Return a view of the stored rows, readable for as long as `sources` is kept.

    Args:
        get_rule_set: returns the rules with which to compute the plans of later hops, which the
            lake does not store; None = leave those out.
        is_current: as for `period_frame`.

    Raises:
        UsageError: there is no such view.
    """
    if name not in described_views():
        raise UsageError(f"unknown view {name!r}: {did_you_mean(name, described_views())}")
    if name not in all_views():
        return _read_tables(lake, {name}, is_current=is_current)[name]
    sql = f"SELECT * FROM {name}"  # noqa: S608  (one of our views)
    _register_views(Counts.of_detail(lake), sources, [sql], get_rule_set, is_current=is_current)
    return sources.query(sql)


@contextmanager
def open_views(
    counts: Counts,
    queries: Sequence[str],
    get_rule_set: Callable[[], RuleSet] | None = None,
    *,
    is_current: bool = True,
) -> Iterator[NamedFrames]:
    """Register the tables and views that some SQL queries read, within a `with` block.

    The views sum `counts`, and a table that the lake lacks is empty. With `get_rule_set`, missing
    plans are added. `is_current` is as for `period_frame`.
    """
    with named_frames(counts.lake.spark) as sources:
        _register_views(counts, sources, queries, get_rule_set, is_current=is_current)
        yield sources


@contextmanager
def open_views_over(
    lake: Lake,
    names: Sequence[str],
    frames: Mapping[str, DataFrame],
) -> Iterator[NamedFrames]:
    """Register some views within a `with` block. `frames` replace tables or other views."""
    queries = [f"SELECT * FROM {name}" for name in names]  # noqa: S608  (our views)
    supplied = frames.keys()
    stored = _read_tables(
        lake, set(required_tables(*queries, supplied=supplied)) - supplied, is_current=False
    )
    with named_frames(lake.spark) as sources:
        needed = required_views("\n".join(queries), supplied)
        views = {view.name: view.sql for view in needed if view.name not in supplied}
        zone = lake_zone(lake)
        portable = {name: portable_spark_sql(sql, zone) for name, sql in views.items()}
        _add_all(sources, {**stored, **frames}, portable | _plain_tables(lake, views))
        yield sources


def _register_views(
    counts: Counts,
    sources: NamedFrames,
    queries: Sequence[str],
    get_rule_set: Callable[[], RuleSet] | None,
    *,
    is_current: bool,
) -> None:
    """Add to `sources` all tables and views that some queries read."""
    lake = counts.lake
    # `views` are those whose SQL has to run, and `inputs` all else that they and the queries read.
    needed = {view.name for sql in queries for view in required_views(sql, _SUPPLIED)}
    kept = read_kept_types(lake) if PUTS in needed else {}
    views = _view_queries(needed - _SUPPLIED, kept, lake_zone(lake))
    views |= _plain_tables(lake, needed)
    inputs = {name for sql in (*queries, *views.values()) for name in sources_of(sql)}
    inputs -= views.keys()

    # Counts and computed rows take the place of some inputs. The others are read from the lake.
    frames = _counted_frames(counts, inputs)
    if kept:
        frames[_REPEATED_IN_PERIOD] = put_during(lake.read_or_empty(REPEATED_PUTS.name), lake.span)
    if get_rule_set and needed & _VIEWS_OF_PLANS:
        plans, candidates = with_later_plans(counts, get_rule_set)
        frames |= {ROUTE_PLANS.name: plans, ROUTE_CANDIDATES.name: candidates}
    frames |= _read_tables(lake, inputs - frames.keys(), is_current=is_current)
    _add_all(sources, frames, views)


def _plain_tables(lake: Lake, names: Iterable[str]) -> dict[str, str]:
    """Return simpler SQL for the `SHOWN_TABLES` among some views, if no rows are hidden."""
    shown = SHOWN_TABLES.keys() & names
    if not shown or unpublished_entries(lake):
        return {}
    return {name: f"SELECT * FROM {SHOWN_TABLES[name].name}" for name in shown}  # noqa: S608  (our tables)


def _read_tables(lake: Lake, names: set[str], *, is_current: bool) -> dict[str, DataFrame]:
    """Open some of a lake's tables. A missing one is empty, and a published one has its period."""
    published = [table for table in (*ANSWERS, FINAL_COUNTS) if table.name in names]
    frames = period_frames(lake, published, is_current=is_current) if published else {}
    others = sorted(names - frames.keys())
    read = run_parallel(lake.spark, lake.read_or_empty, others)
    return frames | dict(zip(others, read, strict=True))


def _add_all(
    sources: NamedFrames, frames: Mapping[str, DataFrame], views: Mapping[str, str]
) -> None:
    """Register frames in `sources`, and then the views that read them, in the given order."""
    for name, frame in frames.items():
        sources.add(name, frame)
    for name, sql in views.items():
        sources.add_query(name, sql)


def _view_queries(names: set[str], kept: KeptTypes, zone: tzinfo) -> dict[str, str]:
    """Return Spark's SQL for some views, each after the views that it uses."""
    views = {
        name: portable_spark_sql(view.sql, zone)
        for name, view in views_with(kept).items()
        if name in names
    }
    if kept:
        # With kept columns, `puts` also reads `repeated_puts`. The lake does not limit that table
        # to its period, so the view reads a filtered frame that the caller registers.
        views[PUTS] = with_sources(views[PUTS], {REPEATED_PUTS.name: _REPEATED_IN_PERIOD})
    return views


def _counted_frames(counts: Counts, names: set[str]) -> dict[str, DataFrame]:
    """Return a DataFrame for each of the tables and views in `names` that the counts replace."""
    lake = counts.lake
    # These are functions, so that only the frames in `names` are built.
    suppliers: dict[str, Callable[[], DataFrame]] = {
        "counted_outcomes": lambda: _as_view("counted_outcomes", counts.outcomes),
        "counted_hops": lambda: _as_view("counted_hops", counts.hops),
        "counted_current": lambda: _as_view("counted_current", current_in_parts(counts)),
        "quarantined_periods": lambda: quarantined_frame(lake),
        "counted_held": lambda: _as_view("counted_held", held_counts(lake)),
        "counted_lengths": lambda: counts.lengths,
        STORED_DOUBTS.name: lambda: _doubts_of_period(lake),
        ROUTE_PLANS.name: lambda: counts.plans,
        ROUTE_CANDIDATES.name: lambda: counts.candidates,
    }
    return {name: supply() for name, supply in suppliers.items() if name in names}


def _as_view(name: str, rows: DataFrame) -> DataFrame:
    """Select the columns that a view declares, in order, from the rows that stand in for it."""
    return rows.select(*all_views()[name].columns)


def _doubts_of_period(lake: Lake) -> DataFrame:
    """Return the stored doubts that overlap the lake's period. A null time is an open end."""
    doubts = lake.read_or_empty(STORED_DOUBTS.name)
    if lake.span.since:
        doubts = doubts.where(F.isnull("until") | (F.col("until") > lake.span.since))
    if lake.span.until:
        doubts = doubts.where(F.isnull("since") | (F.col("since") < lake.span.until))
    return doubts
