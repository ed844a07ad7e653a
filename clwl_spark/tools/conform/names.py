"""Merge the names that applications make up, so that the counts do not grow with the traffic.

A dynamic reply queue, or a topic string with an order number, is a new name for nearly every put.
"""

from typing import Final

from pyspark.sql import DataFrame, Window
from pyspark.sql import functions as F

from clwl_spark.lakehouse.store.lake import Lake
from clwl_spark.mq.text.lists import other_than
from clwl_spark.rows import Row
from clwl_spark.spark.frames import to_arrow
from clwl_spark.tables import QUEUES, ROUTE_CANDIDATES, ROUTE_PLANS
from clwl_spark.tables import columns as c
from clwl_spark.tools.conform.match import WHY_NOT, tally_matches

OTHER_NAMES: Final = "<other names>"
MAX_COUNTS: Final = 5_000
"""Names are merged if there would otherwise be more counts than this."""
SHARED_PLAN: Final = "shared_plan"
_ROUTES: Final = "routes"
_NAME_COLUMNS: Final = (
    c.PLAN_ID, c.OBJECT_NAME, c.RESOLVED_OBJECT, c.RESOLUTION_PATH, c.FAILED_OBJECT, c.DEST_OBJECT,
)  # fmt: skip


def collect_tally(lake: Lake, pairs: DataFrame, selected: str | None) -> list[Row]:
    """Count the matched records by put and route.

    If that gives too many counts, the names that no queue has are merged into OTHER_NAMES. The name
    that the user has `selected` is never merged.
    """
    tally = to_arrow(tally_matches(pairs).limit(MAX_COUNTS + 1))
    if tally.num_rows > MAX_COUNTS:
        # SHARED_PLAN is set for a name that no queue has. WHY_NOT is set for a record that cannot
        # be compared, and the names of those are merged too.
        shared = F.col(SHARED_PLAN)
        is_skipped = F.col(WHY_NOT).isNotNull() & (F.col(c.OBJECT_NAME) != (selected or ""))
        name = F.when(shared.isNotNull() | is_skipped, OTHER_NAMES).otherwise(F.col(c.OBJECT_NAME))
        merged = {c.OBJECT_NAME: name, c.PLAN_ID: F.coalesce(shared, c.PLAN_ID)}
        pairs = pairs.join(shared_plans(lake, selected), c.PLAN_ID, "left").withColumns(merged)
        tally = to_arrow(tally_matches(pairs))
    return [*tally.to_pylist()]


def shared_plans(lake: Lake, selected: str | None) -> DataFrame:
    """Group the plans of undefined names that are routed alike, to count each group as one.

    For example, the plans of many dynamic reply queues on one host differ only in the name. The
    result maps each plan_id to the lowest of its group, in the column SHARED_PLAN. The `selected`
    name, which the user asked about, is left out.
    """
    # Hash a plan's row, and a candidate's row, without the columns that depend on the name.
    plan_hash, candidate_hash = (
        F.xxhash64(F.to_json(F.struct(*other_than(table.names, *_NAME_COLUMNS))))
        for table in (ROUTE_PLANS, ROUTE_CANDIDATES)
    )
    candidates = lake.read_or_empty(ROUTE_CANDIDATES.name).groupBy(c.PLAN_ID)
    # A sum of hashes does not depend on the order of the candidates, and a decimal does not
    # overflow.
    routes = candidates.agg(F.sum(candidate_hash.cast("decimal(20,0)")).alias(_ROUTES))
    defined = lake.read_or_empty(QUEUES.name).select(F.col(c.QUEUE).alias(c.OBJECT_NAME)).distinct()
    plans = (
        lake.read_or_empty(ROUTE_PLANS.name)
        .where(F.col(c.OBJECT_NAME) != (selected or ""))
        .join(defined, c.OBJECT_NAME, "left_anti")
        .select(c.PLAN_ID, plan_hash.alias("head"))
        .join(routes, c.PLAN_ID, "left")
    )
    alike = Window.partitionBy("head", _ROUTES)
    return plans.select(c.PLAN_ID, F.min(c.PLAN_ID).over(alike).alias(SHARED_PLAN))
