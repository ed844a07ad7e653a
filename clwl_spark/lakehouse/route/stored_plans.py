"""Store the plans that a batch's results refer to, with one commit for each of their tables.

Names that route alike, such as those of reply queues, form a *class* and are planned only once.
Each of these *members* still gets a copy of the plan, so that its results can be joined to one.
"""

from collections.abc import Collection, Mapping
from typing import Final

import pyarrow as pa
import pyarrow.compute as pc
from pyspark.sql import DataFrame

from clwl_spark.lakehouse.store.lake import Lake
from clwl_spark.lakehouse.store.protocol import SMALL_ROWS
from clwl_spark.mq.vocabulary import ObjectType
from clwl_spark.routing.plans.classes import (
    MEMBER_SCHEMA,
    copy_for_members,
    distinct_members,
    new_members,
    with_copies,
)
from clwl_spark.routing.plans.plan_cache import UnstoredPlans
from clwl_spark.routing.plans.plan_maker import check_unchanged
from clwl_spark.routing.transport.blocks import CLASS_ID
from clwl_spark.snapshots.table_source import select_rows
from clwl_spark.spark.frames import distinct_rows, frame_from_arrow, to_arrow
from clwl_spark.spark.materialize import checkpoint
from clwl_spark.tables import ROUTE_CANDIDATES, ROUTE_PLANS
from clwl_spark.tables import columns as c

_TABLES: Final = (ROUTE_CANDIDATES.name, ROUTE_PLANS.name)
"""Candidates go first, so that a kill leaves no plan without them."""
_SMALL_BATCH: Final = 100_000
"""A batch with more outcomes is not searched for few members, which would take another pass."""

PlanRows = Mapping[str, pa.Table]
"""Rows of `route_plans` and `route_candidates`, by table name."""


def store_plans(lake: Lake, rows: PlanRows, plan_ids: Collection[int]) -> None:
    """Copy the plans of some later hops to the lake, except stored ones and those of topics."""
    _append(lake, _unstored(lake, rows, _of_queues(rows, plan_ids)))


def store_batch_plans(
    lake: Lake,
    planned: UnstoredPlans | None,
    later_ids: Collection[int],
    members: DataFrame | None,
    outcomes: int,
) -> None:
    """Store the plans of a batch's first hops, those of `later_ids`, and the members' copies.

    `planned` is None if the batch has only first hops, whose plans are stored before routing.

    Raises:
        OtherWriterError: a snapshot has changed since the batch was planned.
    """
    new = {table: lake.arrow_schema(table).empty_table() for table in _TABLES}
    if planned is not None:
        new = _unstored(lake, planned.rows, planned.first_ids | _of_queues(planned.rows, later_ids))
    rows: Mapping[str, pa.Table | DataFrame] = new
    if members is not None:
        few = to_arrow(members.limit(SMALL_ROWS)) if outcomes <= _SMALL_BATCH else None
        if few is not None and few.num_rows < SMALL_ROWS:
            rows = _with_few_copies(lake, new, few.cast(MEMBER_SCHEMA))
        else:
            rows = _with_many_copies(lake, new, members)
    # Anybody may change a snapshot until it has plans.
    if planned is not None and new[ROUTE_PLANS.name].num_rows:
        check_unchanged(lake, planned.versions)
    _append(lake, rows)


def _append(lake: Lake, rows: Mapping[str, pa.Table | DataFrame]) -> None:
    """Add plans that the lake lacks, in place of any candidates that a kill has left of them."""
    plans = rows[ROUTE_PLANS.name]
    # Only a batch has too many plans for the driver, and it deletes such rows when it is resumed.
    if isinstance(plans, pa.Table) and plans.num_rows:
        plan_ids = plans[c.PLAN_ID].to_pylist()
        left = lake.in_memory(ROUTE_CANDIDATES.name, c.PLAN_ID, plan_ids, names=[c.PLAN_ID])
        lake.delete(ROUTE_CANDIDATES.name, c.PLAN_ID, *left[c.PLAN_ID].unique().to_pylist())
    for table in _TABLES:
        lake.append(table, rows[table])


def _of_queues(rows: PlanRows, plan_ids: Collection[int]) -> set[int]:
    """Leave out the publications among the plans of later hops.

    An application's own publication can have the same ID but another plan (`RuleSet.is_onward`).
    """
    plans = select_rows(rows[ROUTE_PLANS.name], c.PLAN_ID, list(plan_ids))
    queue_plans = plans.filter(pc.field(c.OBJECT_TYPE) != ObjectType.TOPIC.value)
    return set(queue_plans[c.PLAN_ID].to_pylist())


def _without_stored(lake: Lake, plan_ids: set[int]) -> list[int]:
    if not plan_ids:
        return []
    stored = lake.in_memory(ROUTE_PLANS.name, c.PLAN_ID, list(plan_ids), names=[c.PLAN_ID])
    return list(plan_ids.difference(stored[c.PLAN_ID].to_pylist()))


def _unstored(lake: Lake, rows: PlanRows, plan_ids: set[int]) -> dict[str, pa.Table]:
    """Select the rows of those plans that the lake does not have."""
    new_ids = _without_stored(lake, plan_ids)
    return {
        table: select_rows(rows[table], c.PLAN_ID, new_ids).cast(lake.arrow_schema(table))
        for table in _TABLES
    }


def _class_rows(lake: Lake, new: PlanRows, class_ids: Collection[int]) -> dict[str, pa.Table]:
    """Return the plans of some classes, which are either `new` or stored."""
    stored_ids = list(set(class_ids).difference(new[ROUTE_PLANS.name][c.PLAN_ID].to_pylist()))
    rows = {table: select_rows(new[table], c.PLAN_ID, list(class_ids)) for table in _TABLES}
    for table in _TABLES if stored_ids else ():
        stored = lake.in_memory(table, c.PLAN_ID, stored_ids).cast(rows[table].schema)
        rows[table] = pa.concat_tables([rows[table], stored])
    return rows


def _with_few_copies(lake: Lake, new: PlanRows, members: pa.Table) -> dict[str, pa.Table]:
    """Add the members' copies in memory. The lake then need not read its tables back."""
    distinct = distinct_members(members, new[ROUTE_PLANS.name])
    member_ids = set(distinct[c.PLAN_ID].to_pylist())
    unstored = select_rows(distinct, c.PLAN_ID, _without_stored(lake, member_ids))

    classes = _class_rows(lake, new, unstored[CLASS_ID].unique().to_pylist())
    plans = classes[ROUTE_PLANS.name]
    return {
        table: pa.concat_tables([new[table], copy_for_members(classes[table], plans, unstored)])
        for table in _TABLES
    }


def _with_many_copies(
    lake: Lake, new: PlanRows, members: DataFrame
) -> Mapping[str, pa.Table | DataFrame]:
    """Add the members' copies in tasks, so that only their classes reach the driver."""
    members = checkpoint(members)
    class_ids = [int(class_id) for (class_id,) in distinct_rows(members, CLASS_ID)]
    if not class_ids:
        return new
    classes = _class_rows(lake, new, class_ids)
    plans = classes[ROUTE_PLANS.name]

    # A member's plan has the snapshot of its class, so the other days' plans are not read.
    snapshot_ids = plans[c.SNAPSHOT_ID].unique().to_pylist()
    stored = lake.read_or_empty(ROUTE_PLANS.name, c.SNAPSHOT_ID, snapshot_ids).select(c.PLAN_ID)
    new_ids = frame_from_arrow(members.sparkSession, new[ROUTE_PLANS.name].select([c.PLAN_ID]))
    unstored = checkpoint(new_members(members, stored.union(new_ids)))
    return {table: with_copies(new[table], classes[table], plans, unstored) for table in _TABLES}
