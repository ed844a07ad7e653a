"""Recover the plans that stored outcomes or hops refer to, by class of names as routing does."""

from collections.abc import Iterable, Iterator, Mapping
from itertools import product
from typing import NamedTuple

import pyarrow as pa
import pyarrow.compute as pc
from pyspark.sql import DataFrame, SparkSession
from pyspark.sql import functions as F

from clwl_spark.errors import UsageError
from clwl_spark.mq.algorithm.resolution import REQUEST, Request
from clwl_spark.mq.text.lists import other_than
from clwl_spark.mq.vocabulary import Reach, Via
from clwl_spark.routing.planning.facts import PLANNED_IN
from clwl_spark.routing.planning.name_classes import NameClasses
from clwl_spark.routing.planning.plan_ids import spark_hash
from clwl_spark.routing.plans.classes import (
    MEMBER_SCHEMA,
    collect_puts,
    copy_for_members,
    distinct_members,
    new_members,
    requests_in,
    with_copies,
)
from clwl_spark.routing.plans.plan_maker import index_requests
from clwl_spark.routing.plans.snapshot_paths import timeline_heads
from clwl_spark.routing.router import Router
from clwl_spark.routing.transport.blocks import CLASS_ID, NAMES
from clwl_spark.spark.conf import broadcast
from clwl_spark.spark.frames import frame_from_arrow, frame_from_rows, rows_at_hand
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
    by_hop = {}
    for hop in (1, 2):
        rows = puts.rows.filter(puts.rows[HOP].to_numpy() == hop)
        in_heads = index_requests(requests_in(rows))
        by_hop[hop] = in_heads | index_requests(_in_own_snapshot(requests_in(rows), rows))
        # Planning a timeline's head also plans most of its other snapshots, and much faster.
        for requests in (in_heads, by_hop[hop]):
            unplanned = router.plans(hop).unplanned(requests.values())
            router.make_plans(hop, index_requests(unplanned))
    members = _members(used, puts.classes) if puts.classes else None
    return Replanned(by_hop[1], members)


def plan_rows(router: Router, table: str) -> pa.Table:
    """Return the cached rows of `route_plans` or `route_candidates`, of all hops."""
    first_hop = router.plans(hop=1).tables
    later_hops = router.plans(hop=2).tables
    first_ids = first_hop.in_memory(ROUTE_PLANS.name)[c.PLAN_ID].combine_chunks()
    only_later = later_hops.in_memory(table).filter(~pc.field(c.PLAN_ID).isin(first_ids))
    return pa.concat_tables([first_hop.in_memory(table), only_later])


def with_members(
    spark: SparkSession, rows: pa.Table, plans: pa.Table, members: DataFrame | None
) -> DataFrame:
    """Return plans or candidates, with copies for the names that were planned by class."""
    if members is None:
        return frame_from_arrow(spark, rows)
    at_hand = rows_at_hand(members)
    if at_hand is not None:  # No query that reads the result then needs Python workers.
        copies = copy_for_members(rows, plans, distinct_members(at_hand.cast(MEMBER_SCHEMA), plans))
        return frame_from_arrow(spark, pa.concat_tables([rows, copies]))
    plan_ids = frame_from_arrow(spark, plans.select([c.PLAN_ID]))
    return with_copies(rows, rows, plans, new_members(members, plan_ids))


def require_routed_batch(results: DataFrame, columns: Iterable[str], what: str) -> None:
    """Raise unless a user's stored results, such as "hops", are a batch with these columns."""
    missing = other_than(columns, *results.columns)
    if missing:
        raise UsageError(f"the {what} have no column {missing[0]!r}; pass what route() returned")
    if results.isStreaming:
        raise UsageError(f"the {what} are a stream; pass a batch, such as the stream's sink table")


def _used_requests(router: Router, results: DataFrame) -> DataFrame:
    """Return the distinct requests, with their timeline's head as snapshot, and hop 1 or 2.

    The results lack `via`, `scope` and the snapshot that they were PLANNED_IN, so each
    combination is tried, and the one whose hash is the `plan_id` is kept.
    """
    put_columns = [c.PLAN_ID, c.SNAPSHOT_ID, c.QMGR, c.OBJECT_TYPE, *NAMES]
    require_routed_batch(results, put_columns, "outcomes")

    hop = F.lit(1)
    if AT_QMGR in results.columns:  # These are hops. All after the first share their plans.
        hop = F.least(F.col(HOP), F.lit(2))
        results = results.withColumn(c.QMGR, F.col(AT_QMGR))

    # Replace each put's snapshot by the head of its timeline.
    spark = results.sparkSession
    heads = timeline_heads(router.refs)
    schema = f"{PLANNED_IN} string, {c.SNAPSHOT_ID} string"
    used = results.select(hop.alias(HOP), *put_columns).withColumnRenamed(c.SNAPSHOT_ID, PLANNED_IN)
    used = used.join(broadcast(frame_from_rows(spark, heads.items(), schema)), PLANNED_IN)
    used = used.drop(PLANNED_IN).distinct()

    combinations = [
        (own, head, via.value, scope)
        for (own, head), via, scope in product(heads.items(), Via, (None, Reach.QMGR.value))
    ]
    candidates = frame_from_rows(spark, combinations, f"{schema}, {c.VIA} string, {c.SCOPE} string")
    tried = used.join(broadcast(candidates), c.SNAPSHOT_ID)
    return tried.where(F.xxhash64(PLANNED_IN, *REQUEST[1:]) == F.col(c.PLAN_ID))


def _in_own_snapshot(requests: Iterable[Request], rows: pa.Table) -> Iterator[Request]:
    for request, snapshot_id in zip(requests, rows[PLANNED_IN].to_pylist(), strict=True):
        yield request._replace(snapshot_id=snapshot_id)


def _members(used: DataFrame, classes: NameClasses) -> DataFrame:
    """Return each used request with the plan ID of its class, as rows of MEMBER_SCHEMA."""

    def classify(batches: Iterable[pa.RecordBatch]) -> Iterator[pa.RecordBatch]:
        for batch in batches:
            rows = pa.table(batch)
            class_requests = _in_own_snapshot(map(classes.of, requests_in(rows)), rows)
            class_ids = pa.array(map(spark_hash, class_requests), pa.int64())
            members = rows.append_column(CLASS_ID, class_ids)
            yield from members.select(MEMBER_SCHEMA.names).cast(MEMBER_SCHEMA).to_batches()

    return used.mapInArrow(classify, from_arrow_schema(MEMBER_SCHEMA))
