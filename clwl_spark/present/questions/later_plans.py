"""Plan the later hops that `hops` records, so that views can show their candidates and weights."""

from collections.abc import Callable
from dataclasses import replace
from typing import Final

from pyspark.sql import DataFrame
from pyspark.sql import functions as F

from clwl_spark.delta.lake import Lake
from clwl_spark.mq.algorithm.request import Request
from clwl_spark.mq.vocabulary import Via
from clwl_spark.paths.put_plans import planned
from clwl_spark.planning.plan_ids import spark_hash
from clwl_spark.planning.plans import Ladder
from clwl_spark.snapshots.views import read_topology
from clwl_spark.spark.frames import frame_from_rows
from clwl_spark.tables import HOPS, ROUTE_CANDIDATES, ROUTE_PLANS
from clwl_spark.tables import columns as c
from clwl_spark.tables import journeys as j

_MOST_PLANS: Final = 50_000
"""The newest plans are kept. `plan_traffic.whole_paths` marks the snapshots of the others."""


def with_later_plans(lake: Lake, ladder: Callable[[], Ladder]) -> dict[str, DataFrame]:
    """Return `route_plans` and `route_candidates` with the later hops' rows, if any are missing."""
    stored = lake.read_or_empty(ROUTE_PLANS.name).select(c.PLAN_ID)
    is_wanted = (F.col(j.HOP) > 1) & ((F.col(c.REASON) != 0) | ~F.col(c.IS_LOCAL))
    names = (c.SNAPSHOT_ID, j.AT_QMGR, c.OBJECT_TYPE, c.OBJECT_NAME, c.OBJECT_QMGR)
    missing = (
        lake.read_or_empty(HOPS.name)
        .where(is_wanted)
        .groupBy(c.PLAN_ID, *names)
        .agg(F.unix_micros(F.max(c.PUT_TIME)).alias(c.PUT_TIME))
        .join(stored, c.PLAN_ID, "left_anti")
        .orderBy(F.desc(c.PUT_TIME), c.PLAN_ID)
        .limit(_MOST_PLANS)
    )
    # `hops` does not record how a message arrived, but its plan ID is a hash of the whole request.
    requests = [
        request
        for row in missing.collect()
        for request in (Request(*(row[x] for x in names))._replace(via=y.value) for y in Via)
        if spark_hash(request) == row[c.PLAN_ID]
    ]
    if not requests:
        return {}
    topology = read_topology(lake, sorted({x.snapshot_id for x in requests}))
    plans = planned(requests, topology, replace(ladder(), is_onward=True)).values()
    new = {
        ROUTE_PLANS: [x.plan for x in plans],
        ROUTE_CANDIDATES: [row for x in plans for row in x.candidates],
    }
    return {
        table.name: lake.read_or_empty(table.name).unionByName(
            frame_from_rows(lake.spark, rows, table.schema)
        )
        for table, rows in new.items()
    }
