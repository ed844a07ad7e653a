"""The eligibility and the routes of waiting messages, for a channel stop that no snapshot shows.

Source: SEMANTICS 8, P22, P23, P28, P30, P31, P42; Dick's article.
"""

from collections.abc import Collection, Mapping, Sequence
from dataclasses import replace
from typing import Final, NamedTuple

from pyspark.sql import DataFrame, SparkSession

from clwl_spark.lakehouse.backlogs.routes import PlannedRoutes, RouteTable, ineligible_reason
from clwl_spark.lakehouse.route.hops.replanning import replan_hops
from clwl_spark.mq.algorithm.resolution import Request
from clwl_spark.mq.algorithm.rules import rule_numbers_in_order
from clwl_spark.mq.text.lists import among
from clwl_spark.mq.vocabulary import Algorithm, ObjectType
from clwl_spark.routing.links.hops import load_plans
from clwl_spark.routing.paths.put_plans import PutPlan, topic_string
from clwl_spark.routing.planning.facts import build_facts_from_frames
from clwl_spark.routing.planning.plan_ids import REQUESTS, spark_hash
from clwl_spark.routing.planning.plans import (
    BASE_ID,
    NEW_STATUS,
    VARIANTS,
    Planner,
    RuleSet,
    copy_for_variants,
    patch_candidates,
)
from clwl_spark.routing.planning.topics import direct_publications
from clwl_spark.rows import Row
from clwl_spark.snapshots.snapshot import read_checked_topology
from clwl_spark.snapshots.table_source import MemoryTables, TableSource
from clwl_spark.snapshots.views import VIEWER
from clwl_spark.spark.conf import broadcast
from clwl_spark.spark.frames import frame_from_rows, to_arrow
from clwl_spark.spark.materialize import Materialize, checkpoint, materializer_for
from clwl_spark.tables import ROUTE_CANDIDATES, ROUTE_PLANS
from clwl_spark.tables import columns as c
from clwl_spark.tables.hops import HOP
from clwl_spark.tables.waiting import IneligibleReason

_DECIDED_BY_BALANCING: Final = 15
_NO_OTHER_ROUTE: Final = 0


class Situation(NamedTuple):
    """A snapshot in which one cluster-sender channel has another status."""

    snapshot_id: str
    channel: str
    status: str


def ineligible_reasons(
    puts: Sequence[Row], rules: RuleSet, source: TableSource
) -> list[IneligibleReason | None]:
    """Return for each put why MQ cannot reallocate its messages, or None if it can.

    Each row of `puts` is a hop that also has the columns bind and logical_order.
    """
    plans = load_plans(source, {put[c.PLAN_ID] for put in puts})
    # Plan again the hops whose plans are not stored. If that fails because the snapshot is gone,
    # the put counts as eligible.
    missing = [put for put in puts if put[c.PLAN_ID] not in plans]
    replanned = zip(missing, replan_hops(source, missing, rules), strict=True)
    plans |= {put[c.PLAN_ID]: plan for put, plan in replanned if plan}
    direct = _direct_plans(plans, source)

    def reason_of(put: Row) -> IneligibleReason | None:
        plan_id = put[c.PLAN_ID]
        if plan_id not in plans:
            return None
        is_forwarded = put[HOP] > 1
        # `is_copy` marks the copy of a publication that is addressed to one queue manager.
        return ineligible_reason(
            plans[plan_id],
            put[c.BIND],
            rules.semantics,
            logical_order=put[c.LOGICAL_ORDER],
            is_forwarded=is_forwarded,
            is_copy=plan_id in direct or (is_forwarded and put[c.OBJECT_TYPE] == ObjectType.TOPIC),
        )

    return [reason_of(put) for put in puts]


def plan_stops(
    puts: Collection[tuple[Request, Situation]], rules: RuleSet, source: TableSource
) -> dict[tuple[Request, Situation], PlannedRoutes]:
    """Compute the routes that puts would have while a cluster-sender channel is stopped.

    Each put comes with its `Situation`, and all are planned in one pass. Publications to a topic
    that is CLROUTE(DIRECT) in that snapshot are left out, because MQ does not reallocate them.
    """
    if not puts:
        return {}
    plan_ids = {(request, stop): spark_hash((*request, *stop)) for request, stop in puts}
    snapshot_ids = sorted({situation.snapshot_id for _, situation in puts})
    keep = materializer_for(len(puts))
    planner = Planner(read_checked_topology(source, snapshot_ids, checkpoint), rules, keep)
    plan_rows, candidates = _plan_variants(planner, plan_ids, source.spark, keep)

    # Convert the plans to the rotations that workload balancing chooses from.
    tables = {ROUTE_PLANS.name: to_arrow(plan_rows), ROUTE_CANDIDATES.name: to_arrow(candidates)}
    plans = load_plans(MemoryTables(source.spark, tables), plan_ids.values())
    facts = build_facts_from_frames(
        plan_rows, candidates, planner.topology, by_factor=rules.semantics.by_factor
    )
    table = RouteTable(to_arrow(facts), snapshot_ids)
    direct = _direct_plans(plans, source)
    return {
        key: table.routes(plans[plan_id])
        for key, plan_id in plan_ids.items()
        if plan_id not in direct
    }


def _plan_variants(
    planner: Planner,
    plan_ids: Mapping[tuple[Request, Situation], int],
    spark: SparkSession,
    keep: Materialize,
) -> tuple[DataFrame, DataFrame]:
    """Return the plans and candidates of puts during stops, under the given plan IDs.

    A stop is a variant of the put's ordinary plan. The ordinary candidates are listed once, and are
    copied for each stop with the channel's new status. Only then are the rules applied.
    """
    bases, stops = _bases_and_stops(plan_ids, spark)
    draft = planner.draft(bases, {request.object_type for request, _ in plan_ids})
    variants = broadcast(stops.select(BASE_ID, c.PLAN_ID))
    candidates = keep(patch_candidates(draft.candidates, variants, stops.drop(BASE_ID)))
    plans = copy_for_variants(draft.plans, variants)
    planned = planner.finish(replace(draft, plans=plans, candidates=candidates))
    return keep(planned.plans), planned.candidates


def _bases_and_stops(
    plan_ids: Mapping[tuple[Request, Situation], int], spark: SparkSession
) -> tuple[DataFrame, DataFrame]:
    """Return two DataFrames for planning puts during channel stops.

    The first has each distinct put as it is planned without a stop, under a base ID. The second has
    a row for each put and stop: the base ID, the plan ID for the result, the channel and its new
    status.
    """
    base_rows = set()
    stop_rows = []
    for (request, situation), plan_id in plan_ids.items():
        base = request._replace(snapshot_id=situation.snapshot_id)
        base_id = spark_hash(base)
        base_rows.add((base_id, *base))
        # False is for is_local. A local route has no sender channel, so the stop leaves it alone.
        stop_rows.append((base_id, plan_id, situation.channel, False, situation.status))
    schema = f"{VARIANTS}, {c.CHANNEL} string, {c.IS_LOCAL} boolean, {NEW_STATUS} string"
    return frame_from_rows(spark, base_rows, REQUESTS), frame_from_rows(spark, stop_rows, schema)


def _direct_plans(plans: Mapping[int, PutPlan], source: TableSource) -> set[int]:
    """Return the plans that publish to a CLROUTE(DIRECT) topic, even without subscribers (P31)."""
    rows = []
    for plan_id, put in plans.items():
        plan = put.plan
        topic = topic_string(plan)
        if topic is not None:
            names = (plan[c.QMGR], ObjectType.TOPIC.value, topic, "")
            rows.append(
                (plan_id, *Request(plan[c.SNAPSHOT_ID], *names, plan[c.VIA], plan[c.SCOPE]))
            )
    if not rows:
        return set()

    requests = frame_from_rows(source.spark, rows, REQUESTS).withColumnRenamed(c.QMGR, VIEWER)
    snapshot_ids = sorted({snapshot_id for _, snapshot_id, *_ in rows})
    topology = read_checked_topology(source, snapshot_ids, checkpoint)
    keep = materializer_for(len(rows))
    return {plan_id for (plan_id,) in direct_publications(requests, topology, keep).collect()}


def favouring_rule(plan: PutPlan, channel: str, algorithm: Algorithm) -> int:
    """Return the rule that eliminates the last alternative to a channel: `deciding_rule`.

    The result is 15 if an alternative survives all rules, so that workload balancing decides. It is
    0 if there is no alternative.
    """
    rules = {
        candidate[c.ELIMINATED_BY]
        for candidate in plan.candidates
        if candidate[c.IS_LOCAL] or candidate[c.CHANNEL] != channel
    }
    # A candidate that no rule eliminated has None.
    if None in rules:
        return _DECIDED_BY_BALANCING
    order = rule_numbers_in_order(algorithm)
    after_membership = order[order.index(2) + 1 :]  # Rules 1 and 2 remove what is no route at all.
    return next(reversed(among(after_membership, rules)), _NO_OTHER_ROUTE)
