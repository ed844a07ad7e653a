"""Plan the walk of a lake's batch, for either engine."""

from collections.abc import Sequence
from dataclasses import replace
from functools import partial
from typing import NamedTuple

import pyarrow as pa

from clwl_spark.pipeline.ledger.run_record import Run
from clwl_spark.planning.facts import FACTS
from clwl_spark.planning.plans import RuleSet
from clwl_spark.routing.links.hops import paths_by_snapshot
from clwl_spark.routing.links.transitions import WalkPlan, plan_walk
from clwl_spark.routing.plans.classes import DistinctPuts
from clwl_spark.routing.plans.plan_cache import CachedPlans, InMemoryPlans
from clwl_spark.snapshots.catalog import SnapshotRef
from clwl_spark.snapshots.private_source import run_privately
from clwl_spark.snapshots.table_source import TableSource
from clwl_spark.store.lake import Lake
from clwl_spark.tables import PATHS, ROUTE_CANDIDATES, ROUTE_PLANS, SNAPSHOT_RESETS, SNAPSHOTS
from clwl_spark.tables import columns as c


class PlannedWalk(NamedTuple):
    """A walk, with the facts of each queue manager that its messages can pass."""

    plan: WalkPlan
    facts: dict[str, str]


class WalkPlanner:
    """Plans walks, and keeps the plans while a lake's snapshots stay the same."""

    def __init__(self) -> None:
        self._kept: tuple[object, InMemoryPlans] | None = None

    def plan(
        self,
        lake: Lake,
        run: Run,
        rule_set: RuleSet,
        puts: DistinctPuts,
        bound: pa.Table,
        *,
        is_private: bool = False,
    ) -> PlannedWalk:
        """Plan all hops of some starts, whose own plans must be in the lake.

        `bound` has the `bound_routes` of the starting state. With `is_private`, the planning runs
        outside the lake's session, where it would take dozens of Spark jobs.
        """
        key = (lake.in_memory(SNAPSHOTS.name), run.refs, rule_set)
        if self._kept is None or self._kept[0] != key:
            self._kept = key, InMemoryPlans(lake, replace(rule_set, is_onward=True))
        plans, table = self._kept[1], SNAPSHOT_RESETS.name
        plans.tables.tables[table] = resets = lake.in_memory(table).cast(lake.arrow_schema(table))
        snapshots = puts.rows[c.SNAPSHOT_ID].unique().to_pylist()
        used = lake.in_memory(PATHS.name, c.SNAPSHOT_ID, snapshots, names=[c.PLAN_ID])[0]
        plans.adopt(lake, [*puts.requests, *used.unique().drop_null().to_pylist()])
        work = partial(
            _plan_on_copy, plans.export(), rule_set, run.refs, run.hop_limit, puts, bound
        )
        # An exit may need the session, and so stays in it.
        if not is_private or rule_set.exit_function:
            walk, extended = work(lake)
        else:
            walk, extended = run_privately(work, lake, may_embed=True)
        plans.restore(extended)
        lake.append(table, plans.tables.in_memory(table).slice(resets.num_rows))
        ids = walk.plan.legs[c.PLAN_ID].unique().to_pylist()
        rows = {
            x: plans.tables.in_memory(x, c.PLAN_ID, ids)
            for x in (ROUTE_CANDIDATES.name, ROUTE_PLANS.name)
        }
        return walk._replace(plan=replace(walk.plan, plans=rows))


def _plan_on_copy(  # noqa: PLR0913, PLR0917
    cached: CachedPlans,
    rule_set: RuleSet,
    refs: Sequence[SnapshotRef],
    hops: int,
    puts: DistinctPuts,
    bound: pa.Table,
    source: TableSource,
) -> tuple[PlannedWalk, CachedPlans]:
    plans, facts = InMemoryPlans(source, replace(rule_set, is_onward=True)), {}
    plans.restore(cached)
    walk = plan_walk(puts, plans, refs, paths_by_snapshot(source, rule_set), hops, bound)
    if walk.requests:
        rows = plans.facts(walk.requests, refs, has_state=True, is_complete=True)
        facts = {x[c.QMGR]: x[FACTS] for x in rows.to_pylist()}
    return PlannedWalk(walk, facts), plans.export()
