"""Plan again the later hops whose plans the lake does not store.

Those are final deliveries, publications, single names of a class, and hops without `via`.

A *later hop* is a put that a channel makes. Its `via` says whether that is a cluster channel.
"""

from collections.abc import Callable, Mapping, Sequence
from dataclasses import replace
from itertools import chain
from typing import Final

from pyspark.sql import DataFrame
from pyspark.sql import functions as F

from clwl_spark.lakehouse.counts.reading import Counts
from clwl_spark.mq.algorithm.resolution import Request
from clwl_spark.mq.vocabulary import Via
from clwl_spark.routing.paths.put_plans import PutPlan, plan_requests
from clwl_spark.routing.planning.plan_ids import spark_hash
from clwl_spark.routing.planning.plans import RuleSet
from clwl_spark.routing.plans.snapshot_paths import timeline_heads
from clwl_spark.rows import Row
from clwl_spark.snapshots.catalog import snapshot_catalog
from clwl_spark.snapshots.table_source import TableSource
from clwl_spark.snapshots.views import read_topology
from clwl_spark.spark.frames import collect_dicts, frame_from_rows
from clwl_spark.tables import ROUTE_CANDIDATES, ROUTE_PLANS
from clwl_spark.tables import columns as c
from clwl_spark.tables.counts import WEIGHT
from clwl_spark.tables.hops import AT_QMGR, HOP

PUT: Final = (c.SNAPSHOT_ID, AT_QMGR, c.OBJECT_TYPE, c.OBJECT_NAME, c.OBJECT_QMGR)
"""The columns of `hops` that, with `via`, identify the put of a later hop."""

_MAX_PLANS: Final = 50_000
"""The newest plans are kept. `plan_traffic.whole_paths` marks the snapshots of the others."""


def hop_request(row: Row, heads: Mapping[str, str]) -> Request:
    """Return the put of a row of `hops`.

    `heads` maps each snapshot to the first snapshot of its timeline. It is needed only to work out
    a missing `via`.
    """
    request = Request(*(row[name] for name in PUT))
    via = row.get(c.VIA) or _via_of_plan(row[c.PLAN_ID], request, heads)
    return request._replace(via=via)


def _via_of_plan(plan_id: int, request: Request, heads: Mapping[str, str]) -> str:
    """Return the `via` of an old hop that did not store it, worked out from the hop's plan ID.

    A plan ID is a hash of the whole request, so each possible `via` is tried until the hash
    matches. `heads` maps each snapshot to the first snapshot of its timeline.
    """
    # The plan can be that of any patch of the timeline.
    head = heads.get(request.snapshot_id, request.snapshot_id)
    timeline = (snapshot_id for snapshot_id, its_head in heads.items() if its_head == head)
    for snapshot_id in chain((request.snapshot_id, head), timeline):
        for via in Via:
            guess = request._replace(snapshot_id=snapshot_id, via=via.value)
            if spark_hash(guess) == plan_id:
                return via.value
    # No guess matches, so the put is taken to have come over a cluster channel.
    return Via.CLUSTER.value


def replan_hops(lake: TableSource, rows: Sequence[Row], rule_set: RuleSet) -> list[PutPlan | None]:
    """Return the possible routes at each recorded hop, recomputed; None if its snapshot is gone."""
    catalog = snapshot_catalog(lake)
    heads = timeline_heads(catalog.refs)
    requests = [hop_request(row, heads) for row in rows]
    existing = set(catalog.names)
    plannable = [request for request in dict.fromkeys(requests) if request.snapshot_id in existing]
    if not plannable:
        return [None] * len(rows)
    topology = read_topology(lake, sorted({request.snapshot_id for request in plannable}))
    # `is_onward` says that channels make these puts, which changes how a publication continues.
    plans = plan_requests(plannable, topology, replace(rule_set, is_onward=True))
    return list(map(plans.get, requests))


def with_later_plans(
    counts: Counts, get_rule_set: Callable[[], RuleSet], busiest: int | None = None
) -> tuple[DataFrame, DataFrame]:
    """Return the plans and candidates of every hop that sends a counted message on or fails.

    With `busiest`, only that many of the missing plans are made.

    `get_rule_set` is called only if a plan is missing.
    """
    hops = _hops_without_plans(counts, busiest)
    if not hops:
        return counts.plans, counts.candidates
    replanned = replan_hops(counts.lake, hops, get_rule_set())
    # A plan with another ID is not the one that the hop refers to.
    matching = [
        put_plan
        for hop, put_plan in zip(hops, replanned, strict=True)
        if put_plan and put_plan.plan[c.PLAN_ID] == hop[c.PLAN_ID]
    ]
    plan_rows = [put_plan.plan for put_plan in matching]
    candidate_rows = [candidate for put_plan in matching for candidate in put_plan.candidates]
    plans = frame_from_rows(counts.lake.spark, plan_rows, ROUTE_PLANS.schema)
    candidates = frame_from_rows(counts.lake.spark, candidate_rows, ROUTE_CANDIDATES.schema)
    return counts.plans.unionByName(plans), counts.candidates.unionByName(candidates)


def _hops_without_plans(counts: Counts, busiest: int | None) -> list[Row]:
    """Return an example hop for each plan that later hops use but the lake does not store.

    `busiest` limits the result to that many plans with the most messages. Without it, the limit is
    _MAX_PLANS, and the most recently used are kept.
    """
    rank = F.sum(WEIGHT) if busiest else F.unix_micros(F.max(c.PUT_TIME))
    # The plans of first hops are always stored, and a successful local delivery needs none.
    needs_plan = (F.col(HOP) > 1) & ((F.col(c.REASON) != 0) | ~F.col(c.IS_LOCAL))
    missing = (
        counts.hops.where(needs_plan)
        .groupBy(c.PLAN_ID, *PUT)
        .agg(F.max(c.VIA).alias(c.VIA), rank.alias("rank"))
        .join(counts.plans.select(c.PLAN_ID), c.PLAN_ID, "left_anti")
        .orderBy(F.desc("rank"), c.PLAN_ID)
        .limit(busiest or _MAX_PLANS)
    )
    return collect_dicts(missing)
