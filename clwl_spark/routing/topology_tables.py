"""The DataFrames that describe a topology: its snapshots, plans and candidates."""

from collections.abc import Sequence
from functools import reduce
from itertools import zip_longest

import pyarrow as pa
import pyarrow.compute as pc
from pyspark.sql import DataFrame, SparkSession

from clwl_spark.mq.algorithm.rules import BY_NUMBER
from clwl_spark.routing.links.ahead import list_possible_requests
from clwl_spark.routing.plans.plan_maker import index_requests
from clwl_spark.routing.replan import plan_again, plan_rows, with_members
from clwl_spark.routing.router import Router
from clwl_spark.snapshots.catalog import SnapshotRef, snapshot_names
from clwl_spark.spark.frames import frame_from_rows
from clwl_spark.tables import ROUTE_CANDIDATES, ROUTE_PLANS
from clwl_spark.tables import columns as c
from clwl_spark.tables.timestamps import from_epoch_micros


def snapshot_periods(spark: SparkSession, refs: Sequence[SnapshotRef]) -> DataFrame:
    """Return each snapshot's ID, `valid_from` and `valid_until`, which is null for the newest."""
    names = snapshot_names(refs)
    starts = [from_epoch_micros(ref.valid_from) for ref in refs]
    rows = zip_longest(names, starts, starts[1:])
    schema = f"{c.SNAPSHOT_ID} string, {c.VALID_FROM} timestamp, valid_until timestamp"
    return frame_from_rows(spark, rows, schema)


def plans_frame(router: Router, outcomes: DataFrame | None) -> DataFrame:
    """Return how each distinct put's name resolves, as in the table `route_plans`.

    It includes the puts of the routed messages in `outcomes`, if given.
    """
    members = _make_plans(router, outcomes)
    plans = plan_rows(router, ROUTE_PLANS.name)
    return with_members(router.snapshots.source.spark, plans, plans, members)


def candidates_frame(router: Router, outcomes: DataFrame | None) -> DataFrame:
    """Return the puts' candidate destinations, with the name of the `rule` that eliminated each."""
    members = _make_plans(router, outcomes)
    candidates = plan_rows(router, ROUTE_CANDIDATES.name)
    rule_numbers = pa.array(list(BY_NUMBER), pa.int32())
    rule_names = pa.array([rule.name for rule in BY_NUMBER.values()])
    positions = pc.index_in(candidates[c.ELIMINATED_BY], rule_numbers)
    candidates = candidates.append_column("rule", rule_names.take(positions))
    plans = plan_rows(router, ROUTE_PLANS.name)
    return with_members(router.snapshots.source.spark, candidates, plans, members)


def _make_plans(router: Router, outcomes: DataFrame | None) -> DataFrame | None:
    """Make the plans to list, and return the puts that have only the plan of their class."""
    if outcomes is not None:
        return plan_again(router, outcomes).members

    plans = router.plans()
    if not plan_rows(router, ROUTE_PLANS.name).num_rows:
        # Nothing was routed yet, so list every put that the topology allows.
        possible = list_possible_requests(plans.tables, router.refs, {c.OBJECT_TYPE}, (), None)
        router.make_plans(1, index_requests(possible))
    members = router.snapshots.members
    return reduce(DataFrame.union, members) if members else None
