"""Plan again, for the outcome gates, the forwarded publications and the hops without `via`.

The lake does not store their plans. The new ones get IDs of their own, because a first put with the
same ID can have another plan, and because a hop without `via` has a round robin for its number.
"""

from collections.abc import Callable, Sequence
from dataclasses import dataclass
from typing import Final

import pyarrow.compute as pc
from pyspark.sql import Column, DataFrame
from pyspark.sql import functions as F

from clwl_spark.lakehouse.counts.reading import Counts
from clwl_spark.lakehouse.route.hops.replanning import PUT, replan_hops
from clwl_spark.lakehouse.store.lake import Lake
from clwl_spark.lakehouse.store.time_ranges import ALWAYS, TimeRanges
from clwl_spark.mq.vocabulary import DefBind, ObjectType, Via
from clwl_spark.routing.paths.model import HARMFUL
from clwl_spark.routing.planning.plans import RuleSet
from clwl_spark.rows import Row
from clwl_spark.spark.frames import frame_from_rows, may_have_row
from clwl_spark.tables import PATHS, ROUTE_CANDIDATES, ROUTE_PLANS, RUNS, TOPICS
from clwl_spark.tables import columns as c
from clwl_spark.tables.counts import WEIGHT
from clwl_spark.tables.hops import AT_QMGR, DISPOSITION, ENDS, HAPPENS, HOP
from clwl_spark.tables.portable import nullif

IS_TURN: Final = "is_turn"
"""False if it is not known whether a hop advanced the round robin."""
_MAX_PLANS: Final = 10_000
_NEW_ID: Final = "new_id"
_PUT_KEY: Final = (c.PLAN_ID, HOP, c.VIA, *PUT)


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
    """Plan the hops in `times` that lack a stored plan. Also return notes on those left out."""
    if not times or get_rule_set is None:
        return None, []
    lake = counts.lake
    # If the few paths are in memory, they show without a query that there is nothing to plan.
    lacks_plan = pc.field(c.VIA).is_null() | (pc.field(c.OBJECT_TYPE) == ObjectType.TOPIC.value)
    paths = lake.read_or_empty(PATHS.name)
    if not (counts.stored is None or may_have_row(paths, (pc.field(HOP) > 1) & lacks_plan)):
        return None, []
    is_unplanned = (F.col(HOP) > 1) & lacks_stored_plan() & F.coalesce(HAPPENS, F.lit(True))
    hops = counts.hops.where(is_unplanned).withColumn(_NEW_ID, F.xxhash64(*_PUT_KEY))
    puts = _puts_to_plan(hops.where(~_has_no_choice(lake)), times)
    if not puts:
        return None, []
    rule_set = get_rule_set()
    exits = {name or "" for name in lake.in_memory(RUNS.name)["exit_function"].to_pylist()}
    if len(exits) > 1 or any(exits) != (rule_set.exit_function is not None):
        return None, [_note("the lake was routed with another workload exit")]

    plan_rows, candidate_rows = _plan_with_new_ids(lake, puts[:_MAX_PLANS], rule_set)
    notes = []
    if len(puts) > _MAX_PLANS:
        notes.append(_note(f"they have over {_MAX_PLANS:,} plans"))
    elif len(plan_rows) < len(puts):
        notes.append(_note("their snapshot is gone"))
    if not plan_rows:
        return None, notes

    plans = frame_from_rows(lake.spark, plan_rows, ROUTE_PLANS.schema)
    candidates = frame_from_rows(lake.spark, candidate_rows, ROUTE_CANDIDATES.schema)
    as_puts = _as_puts(counts, hops, plans)
    if any(plan[c.BIND_DEFAULT] == DefBind.GROUP for plan in plan_rows):
        unproven = _count_unproven(as_puts.where(c.BOUND), plans, candidates)
        if unproven:
            notes.append(
                f"Not confirmed: hops without a stored plan ({unproven:,}) took a route that none "
                "of the checked snapshots allows. That is right only if their group was bound "
                "before. Run `clwl restate --from DATE` to route them again."
            )
    return ReplannedHops(as_puts.where(~F.col(c.BOUND)), plans, candidates), notes


def _puts_to_plan(hops: DataFrame, times: TimeRanges) -> list[Row]:
    """Return the distinct puts of the hops in `times`, the most important first."""
    puts = _busiest_puts(hops.where(times.condition))
    if times != ALWAYS and any(put[c.VIA] is None for put in puts):
        # A hop without `via` can be bound to a route that was chosen on another day.
        return _busiest_puts(hops.where(times.condition | F.isnull(c.VIA)))
    return puts


def _busiest_puts(hops: DataFrame) -> list[Row]:
    """Collect one put more than can be planned: remote ones first, and then by their messages."""
    puts = hops.groupBy(_NEW_ID, *_PUT_KEY).agg(
        F.min(c.IS_LOCAL).alias(c.IS_LOCAL), F.sum(WEIGHT).alias(WEIGHT)
    )
    ranked = puts.orderBy(c.IS_LOCAL, F.desc(WEIGHT), _NEW_ID)
    return [put.asDict() for put in ranked.take(_MAX_PLANS + 1)]


def _plan_with_new_ids(
    lake: Lake, puts: Sequence[Row], rule_set: RuleSet
) -> tuple[list[Row], list[Row]]:
    plans = []
    candidates = []
    for put, planned in zip(puts, replan_hops(lake, puts, rule_set), strict=True):
        if planned:
            new_id = {c.PLAN_ID: put[_NEW_ID]}
            plans.append(planned.plan | new_id)
            candidates += [candidate | new_id for candidate in planned.candidates]
    return plans, candidates


def _has_no_choice(lake: Lake) -> Column:
    """True for a local delivery of an addressed message, or of a publication to its subscriber."""
    here = F.col(AT_QMGR)
    stays_here = F.col(c.IS_LOCAL) & (F.col(c.DEST_QMGR) == here) & (F.col(c.REASON) == 0)

    # A topic host passes a publication on, so it does have a choice.
    hosted_topics = lake.in_memory(TOPICS.name, c.CLROUTE, ["TOPICHOST"], names=[c.QMGR])
    topic_hosts = hosted_topics[c.QMGR].drop_null().unique().to_pylist()
    is_not_topic_host = ~here.isin("", *topic_hosts)

    keeps_its_name = F.col(c.DEST_OBJECT) == F.col(c.OBJECT_NAME)
    is_addressed_here = (F.col(c.OBJECT_QMGR) == here) & keeps_its_name
    is_final = F.when(_is_publication(), is_not_topic_host).otherwise(is_addressed_here)
    return F.coalesce(stays_here & is_final, F.lit(False))


def _is_publication() -> Column:
    return F.col(c.OBJECT_TYPE).eqNullSafe(ObjectType.TOPIC.value)


def _count_unproven(bound: DataFrame, plans: DataFrame, candidates: DataFrame) -> int:
    """Count the bound hops to a host that no plan of their put, in any snapshot, can choose."""
    routes = candidates.where(F.isnull(c.ELIMINATED_BY)).select(c.PLAN_ID, c.DEST_QMGR)
    # A plan without candidates leads to the queue manager that it resolves to, or stays local.
    host = F.coalesce(c.DEST_QMGR, nullif(F.col(c.RESOLVED_QMGR), F.lit("")), c.QMGR)
    allowed = plans.join(routes, c.PLAN_ID, "left")
    allowed = allowed.select(c.QMGR, c.OBJECT_NAME, host.alias(c.DEST_QMGR))

    successful = bound.where(F.col(c.REASON) == 0)
    unproven = successful.join(allowed, [c.QMGR, c.OBJECT_NAME, c.DEST_QMGR], "left_anti")
    ((messages,),) = unproven.agg(F.sum(WEIGHT)).collect()
    return int(messages or 0)


def _note(why: str) -> str:
    return f"Not checked: some forwarded publications or hops without a plan, because {why}."


def _as_puts(counts: Counts, hops: DataFrame, plans: DataFrame) -> DataFrame:
    """Return the hops that have a new plan, as puts. DEFBIND stands in where `bound` is null."""
    bind_default = F.col(c.BIND_DEFAULT)
    is_turn = F.isnotnull(c.BOUND) | (bind_default == DefBind.NOTFIXED.value)
    uncertain = _snapshots_with_uncertain_turns(counts)
    if uncertain:
        is_turn &= ~F.col(c.SNAPSHOT_ID).isin(uncertain)
    may_be_bound = ~_is_publication() & bind_default.eqNullSafe(DefBind.GROUP.value)
    return (
        plans.select(F.col(c.PLAN_ID).alias(_NEW_ID), bind_default)
        .join(hops, _NEW_ID)
        .withColumn(IS_TURN, F.coalesce(is_turn, F.lit(False)))
        .withColumns({c.QMGR: F.col(AT_QMGR), c.PLAN_ID: F.col(_NEW_ID)})
        .withColumns({c.BOUND: may_be_bound, c.OUT_OF_ORDER: F.lit(False)})
    )


def _snapshots_with_uncertain_turns(counts: Counts) -> list[str]:
    """Return the snapshots in which a later hop need not have advanced the round robin."""
    # The hops that a gateway's own trace repeats take no turn.
    channel_plans = counts.plans.where(F.col(c.VIA) == Via.CLUSTER.value).select(c.PLAN_ID)
    with_trace = channel_plans.join(counts.outcomes, c.PLAN_ID).select(c.SNAPSHOT_ID)

    # Without `happens`, a hop is certain only if no message of its snapshot stopped on the way.
    is_harmful = F.col(DISPOSITION).isin([disposition.value for disposition in HARMFUL])
    stops = F.isnull(HAPPENS) & F.isnull(ENDS) & is_harmful
    with_stops = counts.hops.where(stops).select(c.SNAPSHOT_ID)
    return [snapshot_id for (snapshot_id,) in with_trace.union(with_stops).distinct().collect()]
