"""Recover the plans that stored outcomes or hops refer to, by class of names as routing does."""

from collections.abc import Iterable, Iterator, Mapping
from itertools import product
from typing import NamedTuple

import pyarrow as pa
import pyarrow.compute as pc
from pyspark.sql import DataFrame
from pyspark.sql import functions as F

from clwl_spark.errors import UsageError
from clwl_spark.mq.algorithm.resolution import REQUEST, Request
from clwl_spark.mq.vocabulary import Reach, Via
from clwl_spark.planning.facts import PLANNED_IN
from clwl_spark.planning.name_classes import NameClasses
from clwl_spark.planning.plan_ids import spark_hash
from clwl_spark.routing.plans.classes import (
    MEMBER_SCHEMA,
    collect_puts,
    copy_for_members,
    new_members,
    requests_in,
)
from clwl_spark.routing.plans.plan_maker import index_requests
from clwl_spark.routing.plans.snapshot_paths import timeline_heads
from clwl_spark.routing.router import Router
from clwl_spark.routing.transport.blocks import CLASS_ID, NAMES
from clwl_spark.spark.frames import frame_from_rows
from clwl_spark.tables import ROUTE_PLANS
from clwl_spark.tables import columns as c
from clwl_spark.tables.declare import from_arrow_schema
from clwl_spark.tables.hops import AT_QMGR, HOP


class Replanned(NamedTuple):
    """The requests of the first hop, and the puts that have only the plan of their class."""

    requests: Mapping[int, Request]
    members: DataFrame | None


def plan_again(router: Router, results: DataFrame) -> Replanned:
    """Plan the puts of routed messages, and cache the plans in `router`."""
    used = _used_requests(router, results)
    counted = used.groupBy(*REQUEST, PLANNED_IN, HOP).count()
    puts = collect_puts(counted, router.snapshots.source, router.plans().rule_set)
    made = {}
    for hop in (1, 2):
        rows = puts.rows.filter(puts.rows[HOP].to_numpy() == hop)
        # Planning a timeline's head also plans most of its steps, and much faster.
        heads = index_requests(requests_in(rows))
        made[hop] = heads | index_requests(_in_own_snapshot(requests_in(rows), rows))
        for requests in (heads, made[hop]):
            new = router.plans(hop).unplanned(requests.values())
            router.make_plans(hop, index_requests(new))
    return Replanned(made[1], _members(used, puts.classes) if puts.classes else None)


def plan_rows(router: Router, table: str) -> pa.Table:
    """Return the cached rows of `route_plans` or `route_candidates`, of all hops."""
    first, onward = router.plans(), router.plans(hop=2)
    ids = first.tables.in_memory(ROUTE_PLANS.name)[c.PLAN_ID].combine_chunks()
    later = onward.tables.in_memory(table).filter(~pc.field(c.PLAN_ID).isin(ids))
    return pa.concat_tables([first.tables.in_memory(table), later])


def with_members(rows: DataFrame, plans: DataFrame, members: DataFrame | None) -> DataFrame:
    """Return plans or candidates, with copies for the names that were planned by class."""
    if members is None:
        return rows
    return rows.union(copy_for_members(rows, plans, new_members(members, plans)))


def _used_requests(router: Router, results: DataFrame) -> DataFrame:
    """Return the distinct requests, with their timeline's head as snapshot, and hop 1 or 2.

    The results lack `via`, `scope` and the step of the timeline that they were PLANNED_IN, so each
    combination is tried, and the one whose hash is the `plan_id` is kept.
    """
    put = [c.PLAN_ID, c.SNAPSHOT_ID, c.QMGR, c.OBJECT_TYPE, *NAMES]
    if missing := [x for x in put if x not in results.columns]:
        raise UsageError(f"the outcomes have no column {missing[0]!r}; pass what route() returned")
    if results.isStreaming:
        raise UsageError("the outcomes are a stream; pass a batch, such as the stream's sink table")
    hop, spark, heads = F.lit(1), results.sparkSession, timeline_heads(router.refs)
    if AT_QMGR in results.columns:
        hop, results = F.least(F.col(HOP), F.lit(2)), results.withColumn(c.QMGR, F.col(AT_QMGR))
    schema = f"{PLANNED_IN} string, {c.SNAPSHOT_ID} string"
    used = results.select(hop.alias(HOP), *put).withColumnRenamed(c.SNAPSHOT_ID, PLANNED_IN)
    used = used.join(F.broadcast(frame_from_rows(spark, heads.items(), schema)), PLANNED_IN)
    cells = [(*x, y.value, z) for x, y, z in product(heads.items(), Via, (None, Reach.QMGR.value))]
    options = frame_from_rows(spark, cells, f"{schema}, {c.VIA} string, {c.SCOPE} string")
    tried = used.drop(PLANNED_IN).distinct().join(F.broadcast(options), c.SNAPSHOT_ID)
    return tried.where(F.xxhash64(PLANNED_IN, *REQUEST[1:]) == F.col(c.PLAN_ID))


def _in_own_snapshot(requests: Iterable[Request], rows: pa.Table) -> Iterator[Request]:
    pairs = zip(requests, rows[PLANNED_IN].to_pylist(), strict=True)
    return (x._replace(snapshot_id=y) for x, y in pairs)


def _members(used: DataFrame, classes: NameClasses) -> DataFrame:
    def classify(batches: Iterable[pa.RecordBatch]) -> Iterator[pa.RecordBatch]:
        for rows in map(pa.table, batches):
            common = _in_own_snapshot(map(classes.of, requests_in(rows)), rows)
            members = rows.append_column(CLASS_ID, pa.array(map(spark_hash, common), pa.int64()))
            yield from members.select(MEMBER_SCHEMA.names).cast(MEMBER_SCHEMA).to_batches()

    return used.mapInArrow(classify, from_arrow_schema(MEMBER_SCHEMA))
