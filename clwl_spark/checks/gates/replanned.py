"""Plan again, for the outcome gates, the forwarded publications and the hops of earlier formats.

The lake does not store their plans. The new ones get IDs of their own, because a first put with the
same ID can have another plan, and because early releases had a round robin for each hop number.
"""

from collections.abc import Callable
from dataclasses import dataclass
from typing import Final

from pyspark.sql import Column, DataFrame
from pyspark.sql import functions as F

from clwl_spark.mq.vocabulary import DefBind, ObjectType, Via
from clwl_spark.paths.model import HARMFUL
from clwl_spark.pipeline.counts.reading import Counts
from clwl_spark.pipeline.hops.later_plans import PUT, replan_hops
from clwl_spark.planning.plans import RuleSet
from clwl_spark.rows import Row
from clwl_spark.spark.frames import frame_from_rows
from clwl_spark.store.lake import Lake
from clwl_spark.store.time_ranges import ALWAYS, TimeRanges
from clwl_spark.tables import ROUTE_CANDIDATES, ROUTE_PLANS, RUNS, TOPICS
from clwl_spark.tables import columns as c
from clwl_spark.tables.counts import WEIGHT
from clwl_spark.tables.hops import AT_QMGR, DISPOSITION, ENDS, HAPPENS, HOP

IS_TURN: Final = "is_turn"
"""False if it is not known whether a hop advanced the round robin."""
_MAX_PLANS: Final = 10_000
_NEW_ID: Final = "new_id"


@dataclass(frozen=True, slots=True)
class ReplannedHops:
    """Weighted, unbound hops as puts on their own queue managers, and the plans that they name."""

    hops: DataFrame
    plans: DataFrame
    candidates: DataFrame


def lacks_stored_plan() -> Column:
    """True for the later hops whose plans `route_plans` never has."""
    return F.isnull(c.VIA) | (F.col(c.OBJECT_TYPE) == ObjectType.TOPIC.value)


def replan_for_gates(
    counts: Counts, times: TimeRanges, get_rule_set: Callable[[], RuleSet] | None
) -> tuple[ReplannedHops | None, list[str]]:
    """Plan the puts that have such hops in `times`. Also return notes on those left out."""
    if not times or get_rule_set is None:
        return None, []
    lake, key = counts.lake, (c.PLAN_ID, HOP, c.VIA, *PUT)
    hops = counts.hops.where(
        (F.col(HOP) > 1) & lacks_stored_plan() & F.coalesce(HAPPENS, F.lit(True))
    ).withColumn(_NEW_ID, F.xxhash64(*key))
    chosen = hops.where(~_has_no_choice(lake))

    def busiest(rows: DataFrame) -> list[Row]:
        sums = (F.min(c.IS_LOCAL).alias(c.IS_LOCAL), F.sum(WEIGHT).alias(WEIGHT))
        ranked = rows.groupBy(_NEW_ID, *key).agg(*sums).orderBy(c.IS_LOCAL, F.desc(WEIGHT), _NEW_ID)
        return [x.asDict() for x in ranked.take(_MAX_PLANS + 1)]

    puts = busiest(chosen.where(times.condition))
    if times != ALWAYS and any(x[c.VIA] is None for x in puts):
        # An earlier release's hop can be bound to a route that was chosen on another day.
        puts = busiest(chosen.where(times.condition | F.isnull(c.VIA)))
    if not puts:
        return None, []
    if not _has_same_exit(lake, rule_set := get_rule_set()):
        return None, [_note("the lake was routed with another workload exit")]
    found = zip(puts, replan_hops(lake, puts[:_MAX_PLANS], rule_set), strict=False)
    new = [({c.PLAN_ID: x[_NEW_ID]}, y) for x, y in found if y]
    why = f"they have over {_MAX_PLANS:,} plans" if puts[_MAX_PLANS:] else "their snapshot is gone"
    notes = [_note(why)] if len(new) < len(puts) else []
    if not new:
        return None, notes
    plans = frame_from_rows(lake.spark, [y.plan | x for x, y in new], ROUTE_PLANS.schema)
    rows = [z | x for x, y in new for z in y.candidates]
    candidates = frame_from_rows(lake.spark, rows, ROUTE_CANDIDATES.schema)
    as_puts = _as_puts(counts, hops, plans)
    can_bind = any(y.plan[c.BIND_DEFAULT] == DefBind.GROUP for _, y in new)
    if can_bind and (unproven := _count_unproven(as_puts.where(c.BOUND), plans, candidates)):
        notes.append(
            f"Not confirmed: hops of an earlier release ({unproven:,}) took a route that none of "
            "the checked snapshots allows. That is right only if their group was bound before. "
            "Run `clwl restate --from DATE` to route them again."
        )
    return ReplannedHops(as_puts.where(~F.col(c.BOUND)), plans, candidates), notes


def _has_no_choice(lake: Lake) -> Column:
    """True for a local delivery of an addressed message, or of a publication to its subscriber."""
    here = F.col(AT_QMGR)
    hosts = lake.in_memory(TOPICS.name, c.CLROUTE, ["TOPICHOST"], names=[c.QMGR])[0].drop_null()
    is_last = F.when(_is_publication(), ~here.isin("", *hosts.unique().to_pylist()))
    is_own = (F.col(c.OBJECT_QMGR) == here) & (F.col(c.DEST_OBJECT) == F.col(c.OBJECT_NAME))
    stays = F.col(c.IS_LOCAL) & (F.col(c.DEST_QMGR) == here) & (F.col(c.REASON) == 0)
    return F.coalesce(stays & is_last.otherwise(is_own), F.lit(False))


def _is_publication() -> Column:
    return F.col(c.OBJECT_TYPE).eqNullSafe(ObjectType.TOPIC.value)


def _count_unproven(bound: DataFrame, plans: DataFrame, candidates: DataFrame) -> int:
    """Count the bound hops to a host that no plan of their put, in any snapshot, can choose."""
    key = [c.QMGR, c.OBJECT_NAME, c.DEST_QMGR]
    routes = candidates.where(F.isnull(c.ELIMINATED_BY)).select(c.PLAN_ID, c.DEST_QMGR)
    host = F.coalesce(c.DEST_QMGR, F.nullif(F.col(c.RESOLVED_QMGR), F.lit("")), c.QMGR)
    allowed = plans.join(routes, c.PLAN_ID, "left").select(*key[:2], host.alias(c.DEST_QMGR))
    others = bound.where(F.col(c.REASON) == 0).join(allowed, key, "left_anti")
    return int(others.agg(F.sum(WEIGHT)).collect()[0][0] or 0)


def _has_same_exit(lake: Lake, rule_set: RuleSet) -> bool:
    runs = lake.read_or_empty(RUNS.name).select("exit_function").distinct()
    exits = {x or "" for (x,) in runs.collect()}
    return len(exits) <= 1 and any(exits) == (rule_set.exit_function is not None)


def _note(why: str) -> str:
    return f"Not checked: some forwarded publications or hops of an earlier release, because {why}."


def _as_puts(counts: Counts, hops: DataFrame, plans: DataFrame) -> DataFrame:
    """Select the planned hops. DEFBIND stands in where a release did not store `bound`."""
    # The hops that a gateway's own trace repeats take no turn.
    received = counts.plans.where(F.col(c.VIA) == Via.CLUSTER.value).select(c.PLAN_ID)
    traced = received.join(counts.outcomes, c.PLAN_ID).select(c.SNAPSHOT_ID)
    default = F.col(c.BIND_DEFAULT)
    is_turn = F.isnotnull(c.BOUND) | (default == DefBind.NOTFIXED.value)
    # Without `happens`, a hop is certain only if no message of its snapshot stopped on the way.
    stops = F.isnull(HAPPENS) & F.isnull(ENDS) & F.col(DISPOSITION).isin([x.value for x in HARMFUL])
    unsure = traced.union(counts.hops.where(stops).select(c.SNAPSHOT_ID)).distinct()
    if snapshots := [x for (x,) in unsure.collect()]:
        is_turn &= ~F.col(c.SNAPSHOT_ID).isin(snapshots)
    may_be_bound = ~_is_publication() & default.eqNullSafe(DefBind.GROUP.value)
    return (
        plans.select(F.col(c.PLAN_ID).alias(_NEW_ID), default)
        .join(hops, _NEW_ID)
        .withColumn(IS_TURN, F.coalesce(is_turn, F.lit(False)))
        .withColumns({c.QMGR: F.col(AT_QMGR), c.PLAN_ID: F.col(_NEW_ID)})
        .withColumns({c.BOUND: may_be_bound, c.OUT_OF_ORDER: F.lit(False)})
    )
