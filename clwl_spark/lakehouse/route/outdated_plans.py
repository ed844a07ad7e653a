"""Keep a lake's stored plans in line with its exit, and with `dynamic_queues` (SEMANTICS P49).

A plan's ID has no settings in it, and everything that routes reuses stored plans. So they are
corrected once, before the first run under other prefixes or another exit.

The setting lists the name prefixes of dynamic queues, which count as local queues although no dump
defines them.
"""

from collections.abc import Iterable
from functools import reduce
from operator import or_
from typing import Final

from pyspark.sql import Column, DataFrame
from pyspark.sql import functions as F

from clwl_spark.errors import LakeStateError
from clwl_spark.lakehouse.runs.horizon import horizon
from clwl_spark.lakehouse.runs.runs import newest_run
from clwl_spark.lakehouse.runs.staleness import first_midnight_from, record_stale
from clwl_spark.lakehouse.store.lake import Lake
from clwl_spark.mq.algorithm.resolution import REQUEST
from clwl_spark.mq.algorithm.rules import Semantics
from clwl_spark.mq.vocabulary import ObjectType, PlanKind, Reason
from clwl_spark.routing.options import RouteOptions
from clwl_spark.routing.planning.plans import Planner, Plans, RuleSet
from clwl_spark.rules.exit import load_exit
from clwl_spark.rules.function_references import fingerprint
from clwl_spark.snapshots.catalog import lake_semantics, snapshot_catalog
from clwl_spark.snapshots.snapshot import read_checked_topology
from clwl_spark.spark.frames import distinct_rows
from clwl_spark.spark.materialize import checkpoint, releasing
from clwl_spark.tables import ROUTE_CANDIDATES, ROUTE_PLANS
from clwl_spark.tables import columns as c
from clwl_spark.tables.timestamps import FIRST, to_epoch_micros

_EXIT: Final = "exit"
"""The property with the fingerprint of the exit that the stored plans have."""
_MIXED: Final = "changing"
_CANDIDATE: Final = (
    c.PLAN_ID,
    c.CHOICE,
    c.DEST_QMGR,
    c.DEST_OBJECT,
    c.CHANNEL,
    c.IS_ALIAS,
    c.INSTANCE_CLUSTER,
    c.CHANNEL_CLUSTER,
    c.ELIMINATED_BY,
)


def apply_exit(lake: Lake, options: RouteOptions) -> None:
    """Plan again if the exit's name, data or code has changed, and mark changed outcomes as stale.

    Raises:
        LakeStateError: the last run had an exit, and the user has said nothing about it.
    """
    last_run = newest_run(lake)
    last_exit = last_run and last_run["exit_function"]
    # A forgotten option must not rewrite the lake's history.
    if last_exit and not options.exit_function and "exit" not in options.given:
        raise LakeStateError(
            f"the messages were routed with exit {last_exit}. Specify it again with --set "
            f"exit={last_exit}, or use --set exit= if it no longer applies"
        )
    exit_function = load_exit(options.exit_function)
    wanted = fingerprint(options.exit_function)
    if (lake.read_property(_EXIT, is_fresh=True) or last_exit or "") == wanted:
        return

    with releasing():
        if lake.exists(ROUTE_PLANS.name):
            # After a kill, the next run must plan again even if it has the earlier exit.
            lake.write_property(_EXIT, _MIXED)
            _replace_eliminations(lake, RuleSet(lake_semantics(lake), exit_function))
        lake.write_property(_EXIT, wanted)


def _replace_eliminations(lake: Lake, rule_set: RuleSet) -> None:
    """Make the stored plans again, and replace those whose candidates are eliminated otherwise."""
    stored = lake.read(ROUTE_PLANS.name)
    snapshot_ids = _snapshots_in_use(lake, stored)
    if not snapshot_ids:
        return
    stored, planned = _plan_again(lake, stored, snapshot_ids, rule_set)
    candidates = checkpoint(planned.candidates)

    as_text = F.to_json(F.struct(*_CANDIDATE)).alias("candidate")
    earlier = lake.read(ROUTE_CANDIDATES.name).select(as_text)
    differing = candidates.select(c.PLAN_ID, as_text).join(earlier, "candidate", "left_anti")
    changed = stored.join(differing, c.PLAN_ID, "left_semi").select(c.PLAN_ID, c.RESET_EPOCH)
    plans = checkpoint(planned.plans.join(changed, c.PLAN_ID))
    # The candidates go last, because a retry finds the changed plans by them.
    if _replace_plans(lake, plans, "the cluster workload exit has changed"):
        plan_ids = [plan_id for (plan_id,) in distinct_rows(plans, c.PLAN_ID)]
        rows = candidates.join(plans, c.PLAN_ID, "left_semi").select(*ROUTE_CANDIDATES.names)
        lake.replace(ROUTE_CANDIDATES.name, checkpoint(rows), c.PLAN_ID, plan_ids)


def correct_plans(lake: Lake, semantics: Semantics) -> None:
    """Replace the plans that `semantics` changes, and mark their outcomes as stale.

    Nothing happens if `semantics` has the same prefixes as the lake's last run.
    """
    changed_prefixes = set(semantics.dynamic_prefixes) ^ set(lake_semantics(lake).dynamic_prefixes)
    if not changed_prefixes:
        return
    stored = lake.read(ROUTE_PLANS.name).where(_depends_on(changed_prefixes))
    snapshot_ids = _snapshots_in_use(lake, stored)
    if not snapshot_ids:
        return

    with releasing():
        stored, planned = _plan_again(lake, stored, snapshot_ids, RuleSet(semantics))
        # The planner does not supply the reset epoch, so each new row keeps the stored one.
        old = stored.select(c.PLAN_ID, c.RESET_EPOCH, F.col(c.REASON).alias("old"))
        changed = planned.plans.join(old, c.PLAN_ID).where(F.col(c.REASON) != F.col("old"))
        _replace_plans(lake, checkpoint(changed), "the setting dynamic_queues has changed")


def _snapshots_in_use(lake: Lake, plans: DataFrame) -> list[str]:
    """Return those snapshots of some plans that routing still uses."""
    valid = {ref.snapshot_id for ref in snapshot_catalog(lake).refs}
    return sorted(name for (name,) in distinct_rows(plans, c.SNAPSHOT_ID) if name in valid)


def _replace_plans(lake: Lake, plans: DataFrame, reason: str) -> bool:
    """Store corrected plans and mark their outcomes as stale; return whether there are any."""
    valid_from = {ref.snapshot_id: ref.valid_from for ref in snapshot_catalog(lake).refs}
    starts = [valid_from[name] for (name,) in distinct_rows(plans, c.SNAPSHOT_ID)]
    if starts:
        # The stale mark goes first, so that a kill cannot hide the change. It must not start
        # among deleted messages, or no restatement could clear it.
        oldest = horizon(lake)
        first_day = FIRST if oldest is None else first_midnight_from(to_epoch_micros(oldest))
        record_stale(lake, [max(min(starts), first_day)], reason)
        lake.merge(ROUTE_PLANS.name, plans.select(*ROUTE_PLANS.names))
    return bool(starts)


def _depends_on(prefixes: Iterable[str]) -> Column:
    """Return the condition for plans that can change with these prefixes of dynamic queues."""
    # A prefix decides between these two results. Neither has candidates.
    is_local = F.col(c.KIND) == PlanKind.LOCAL.value
    is_unknown = F.col(c.REASON) == Reason.UNKNOWN_OBJECT_NAME.value
    has_prefix = reduce(or_, (F.col(c.RESOLVED_OBJECT).startswith(prefix) for prefix in prefixes))
    return (is_local | is_unknown) & has_prefix & (F.col(c.OBJECT_TYPE) == ObjectType.QUEUE.value)


def _plan_again(
    lake: Lake, stored: DataFrame, snapshot_ids: list[str], rule_set: RuleSet
) -> tuple[DataFrame, Plans]:
    """Return the `stored` plans of some snapshots, and new plans for the same requests."""
    stored = checkpoint(stored.where(F.col(c.SNAPSHOT_ID).isin(snapshot_ids)))
    topology = read_checked_topology(lake, snapshot_ids, checkpoint)
    object_types = {object_type for (object_type,) in distinct_rows(stored, c.OBJECT_TYPE)}
    planner = Planner(topology, rule_set, checkpoint)
    return stored, planner.plan(stored.select(c.PLAN_ID, *REQUEST), object_types)
