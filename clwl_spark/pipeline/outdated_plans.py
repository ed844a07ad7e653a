"""Keep a lake's stored plans in line with the setting `dynamic_queues` (SEMANTICS P49).

A plan's ID has no settings in it, and everything that routes reuses stored plans. So they are
corrected once, before the first run under other prefixes.
"""

from functools import reduce
from operator import or_

from pyspark.sql import functions as F

from clwl_spark.mq.algorithm.resolution import REQUEST
from clwl_spark.mq.algorithm.rules import Semantics
from clwl_spark.mq.vocabulary import ObjectType, PlanKind, Reason
from clwl_spark.pipeline.horizon import horizon
from clwl_spark.pipeline.ledger.staleness import record_stale
from clwl_spark.planning.plans import Planner, RuleSet
from clwl_spark.snapshots.catalog import lake_semantics, snapshot_catalog
from clwl_spark.snapshots.snapshot import read_checked_topology
from clwl_spark.spark.frames import distinct_rows
from clwl_spark.spark.materialize import checkpoint, releasing
from clwl_spark.store.lake import Lake
from clwl_spark.tables import ROUTE_PLANS
from clwl_spark.tables import columns as c
from clwl_spark.tables.timestamps import DAY, FIRST, to_epoch_micros


def correct_plans(lake: Lake, semantics: Semantics) -> None:
    """Replace the plans that differ from the last run's, and mark their outcomes as stale."""
    prefixes = {*semantics.dynamic_prefixes} ^ {*lake_semantics(lake).dynamic_prefixes}
    if not prefixes:
        return
    # A prefix decides between these two results. Neither has candidates.
    is_open = (F.col(c.KIND) == PlanKind.LOCAL.value) | (
        F.col(c.REASON) == Reason.UNKNOWN_OBJECT_NAME.value
    )
    matches = reduce(or_, (F.col(c.RESOLVED_OBJECT).startswith(x) for x in prefixes))
    stored = lake.read(ROUTE_PLANS.name).where(
        is_open & matches & (F.col(c.OBJECT_TYPE) == ObjectType.QUEUE.value)
    )
    starts = {x.snapshot_id: x.valid_from for x in snapshot_catalog(lake).refs}
    if not (names := sorted(x for (x,) in distinct_rows(stored, c.SNAPSHOT_ID) if x in starts)):
        return
    with releasing():
        stored = checkpoint(stored.where(F.col(c.SNAPSHOT_ID).isin(names)))
        planner = Planner(
            read_checked_topology(lake, names, checkpoint), RuleSet(semantics), checkpoint
        )
        plans = planner.plan(stored.select(c.PLAN_ID, *REQUEST), [ObjectType.QUEUE]).plans
        old = stored.select(c.PLAN_ID, c.RESET_EPOCH, F.col(c.REASON).alias("old"))
        changed = checkpoint(plans.join(old, c.PLAN_ID).where(F.col(c.REASON) != F.col("old")))
        if times := [starts[x] for (x,) in distinct_rows(changed, c.SNAPSHOT_ID)]:
            oldest = horizon(lake)  # Only the whole days after it can be restated.
            first = FIRST if oldest is None else -(-to_epoch_micros(oldest) // DAY) * DAY
            record_stale(lake, [max(min(times), first)], "the setting dynamic_queues has changed")
            lake.merge(ROUTE_PLANS.name, changed.select(*ROUTE_PLANS.names))
