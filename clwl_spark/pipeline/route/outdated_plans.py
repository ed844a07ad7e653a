"""Keep a lake's stored plans in line with the setting `dynamic_queues` (SEMANTICS P49).

A plan's ID has no settings in it, and everything that routes reuses stored plans. So they are
corrected once, before the first run under other prefixes.

A *plan* is the stored result of resolving one distinct put under one snapshot. The setting lists
the name prefixes of dynamic queues, which count as local queues although no dump defines them.
"""

from collections.abc import Iterable
from functools import reduce
from operator import or_

from pyspark.sql import Column, DataFrame
from pyspark.sql import functions as F

from clwl_spark.mq.algorithm.resolution import REQUEST
from clwl_spark.mq.algorithm.rules import Semantics
from clwl_spark.mq.vocabulary import ObjectType, PlanKind, Reason
from clwl_spark.pipeline.ledger.horizon import horizon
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
    """Replace the plans that `semantics` changes, and mark their outcomes as stale.

    Nothing happens if `semantics` has the same prefixes as the lake's last run.
    """
    changed_prefixes = set(semantics.dynamic_prefixes) ^ set(lake_semantics(lake).dynamic_prefixes)
    if not changed_prefixes:
        return
    stored = lake.read(ROUTE_PLANS.name).where(_depends_on(changed_prefixes))
    valid_from = {ref.snapshot_id: ref.valid_from for ref in snapshot_catalog(lake).refs}
    # Only the snapshots that routing still uses matter.
    snapshot_ids = sorted(
        name for (name,) in distinct_rows(stored, c.SNAPSHOT_ID) if name in valid_from
    )
    if not snapshot_ids:
        return

    with releasing():
        changed = _changed_plans(lake, stored, snapshot_ids, semantics)
        starts = [valid_from[name] for (name,) in distinct_rows(changed, c.SNAPSHOT_ID)]
        if starts:
            # The stale mark goes first, so that a kill cannot hide the change. It must not start
            # among deleted messages, or no restatement could clear it.
            stale_from = max(min(starts), _first_restatable_day(lake))
            record_stale(lake, [stale_from], "the setting dynamic_queues has changed")
            lake.merge(ROUTE_PLANS.name, changed.select(*ROUTE_PLANS.names))


def _depends_on(prefixes: Iterable[str]) -> Column:
    """Return the condition for plans that can change with these prefixes of dynamic queues."""
    # A prefix decides between these two results. Neither has candidates.
    is_local = F.col(c.KIND) == PlanKind.LOCAL.value
    is_unknown = F.col(c.REASON) == Reason.UNKNOWN_OBJECT_NAME.value
    has_prefix = reduce(or_, (F.col(c.RESOLVED_OBJECT).startswith(prefix) for prefix in prefixes))
    return (is_local | is_unknown) & has_prefix & (F.col(c.OBJECT_TYPE) == ObjectType.QUEUE.value)


def _changed_plans(
    lake: Lake, stored: DataFrame, snapshot_ids: list[str], semantics: Semantics
) -> DataFrame:
    """Make the `stored` plans of some snapshots again; return those with another reason code."""
    stored = checkpoint(stored.where(F.col(c.SNAPSHOT_ID).isin(snapshot_ids)))
    topology = read_checked_topology(lake, snapshot_ids, checkpoint)
    planner = Planner(topology, RuleSet(semantics), checkpoint)
    plans = planner.plan(stored.select(c.PLAN_ID, *REQUEST), [ObjectType.QUEUE]).plans
    # The planner does not supply the reset epoch, so each new row keeps the stored one.
    old = stored.select(c.PLAN_ID, c.RESET_EPOCH, F.col(c.REASON).alias("old"))
    return checkpoint(plans.join(old, c.PLAN_ID).where(F.col(c.REASON) != F.col("old")))


def _first_restatable_day(lake: Lake) -> int:
    """Return the start of the first day that can be routed again, in microseconds.

    That is the first whole day after the horizon, before which messages were deleted. It is FIRST
    if none were.
    """
    oldest = horizon(lake)
    return FIRST if oldest is None else (to_epoch_micros(oldest) + DAY - 1) // DAY * DAY
