"""Routes that the rules allow but a put cannot take.

A remote route fails if its cluster transmission queue is put-disabled. A local queue fails if it
has STRMQOS(MUSTDUP) and the copy to its STREAMQ fails.

Source: SEMANTICS 2 (streaming queues), R5.
"""

from collections.abc import Callable
from typing import Any

from pyspark.sql import DataFrame
from pyspark.sql import functions as F

from clwl_spark.mq.algorithm.transmit import now
from clwl_spark.mq.vocabulary import FailedStep, ObjectType, PlanKind, Reason, StreamQuality, Usage
from clwl_spark.planning.facts import senders_among, transmission_queues
from clwl_spark.planning.names import NAME, own_definitions
from clwl_spark.snapshots.views import VIEW_KEY, VIEWER, TopologyFrames
from clwl_spark.spark.frames import frame_from_rows
from clwl_spark.tables import columns as c


def is_closed_xmitq(col: Callable[[str], Any]) -> Any:  # noqa: ANN401 - as of `views.has_row`
    """Test for a put-disabled transmission queue."""
    return (col(c.USAGE) == Usage.XMITQ.value) & ~col(c.PUT_ENABLED)


def must_duplicate(col: Callable[[str], Any]) -> Any:  # noqa: ANN401 - as of `views.has_row`
    """Test for a queue whose puts fail if their copies do."""
    return (col(c.STRMQOS) == StreamQuality.MUSTDUP.value) & (col(c.STREAMQ) != "")


def with_closed_xmitqs(
    candidates: DataFrame, plans: DataFrame, known: DataFrame, topology: TopologyFrames
) -> DataFrame:
    """Set `put_reason` of the remote candidates whose transmission queue is put-disabled.

    Few queue managers have such a queue, so their channels are matched on the driver.
    """
    queues = own_definitions(known, topology).where(is_closed_xmitq(F.col))
    closed = {tuple(row) for row in queues.select(*VIEW_KEY, NAME).collect()}
    if not closed:
        return candidates
    spark, key = candidates.sparkSession, f"{c.SNAPSHOT_ID} string, {VIEWER} string"
    owners = frame_from_rows(spark, sorted({x[:2] for x in closed}), key)
    xmitqs = {
        (row[c.SNAPSHOT_ID], row[VIEWER]): transmission_queues(row.asDict(recursive=True))
        for row in senders_among(known.join(owners, list(VIEW_KEY)), topology).collect()
    }
    senders = plans.select(c.PLAN_ID, c.SNAPSHOT_ID, F.col(c.QMGR).alias(VIEWER))
    senders = senders.join(owners, list(VIEW_KEY))
    remote = candidates.where(~F.col(c.IS_LOCAL)).join(senders, c.PLAN_ID)
    channels = remote.select(*VIEW_KEY, c.DEST_QMGR, c.CHANNEL).distinct().collect()
    rows = [
        (snapshot, qmgr, dest, channel, Reason.PUT_INHIBITED.value, xmitq)
        for snapshot, qmgr, dest, channel in channels
        if (snapshot, qmgr, xmitq := now(channel, dest, xmitqs[snapshot, qmgr])) in closed
    ]
    if not rows:
        return candidates
    types = f"{key}, {c.DEST_QMGR} string, {c.CHANNEL} string, fails int, cause string"
    failing = frame_from_rows(spark, rows, types).join(senders, list(VIEW_KEY)).drop(*VIEW_KEY)
    return _with_failures(candidates, failing)


def duplicated(plans: DataFrame, known: DataFrame, topology: TopologyFrames) -> DataFrame:
    """The plans that can end on an own MUSTDUP queue: (plan_id, snapshot_id, qmgr, streamq)."""
    queues = own_definitions(known, topology).where(must_duplicate(F.col))
    named = queues.select(
        c.SNAPSHOT_ID, F.col(VIEWER).alias(c.QMGR), F.col(NAME).alias(c.RESOLVED_OBJECT), c.STREAMQ
    )
    to_queues = plans.where(
        (F.col(c.OBJECT_TYPE) == ObjectType.QUEUE.value)
        & F.col(c.TOPICSTR).isNull()
        & F.col(c.KIND).isin(PlanKind.LOCAL.value, PlanKind.QUEUE.value)
        & (F.col(c.REASON) == 0)
    )
    joined = to_queues.join(named, [c.SNAPSHOT_ID, c.QMGR, c.RESOLVED_OBJECT])
    return joined.select(c.PLAN_ID, c.SNAPSHOT_ID, c.QMGR, c.STREAMQ)


def with_failed_copies(
    plans: DataFrame, candidates: DataFrame, streams: DataFrame, copies: DataFrame
) -> tuple[DataFrame, DataFrame]:
    """Give plans of kind LOCAL, and local candidates, the reason of their failing copy.

    Args:
        plans: before the rules.
        candidates: theirs.
        streams: `duplicated`.
        copies: the plans of puts to these streaming queues.
    """
    failed = copies.where(F.col(c.REASON) != 0).select(
        c.SNAPSHOT_ID, c.QMGR, F.col(c.OBJECT_NAME).alias(c.STREAMQ), F.col(c.REASON).alias("fails")
    )
    failing = streams.join(failed, [c.SNAPSHOT_ID, c.QMGR, c.STREAMQ]).select(
        c.PLAN_ID, "fails", F.col(c.STREAMQ).alias("cause")
    )
    fails = F.col("fails").isNotNull() & (F.col(c.KIND) == PlanKind.LOCAL.value)
    ends = {
        c.REASON: F.col("fails"),
        c.FAILED_STEP: F.lit(FailedStep.STREAMQ.value),
        c.FAILED_OBJECT: F.col("cause"),
    }
    ended = plans.join(failing, c.PLAN_ID, "left").withColumns(
        {name: F.when(fails, value).otherwise(F.col(name)) for name, value in ends.items()}
    )
    local = failing.withColumn(c.IS_LOCAL, F.lit(True))
    return ended.select(*plans.columns), _with_failures(candidates, local)


def _with_failures(candidates: DataFrame, failing: DataFrame) -> DataFrame:
    """Mark candidates with `fails` and `cause` of the rows that agree in their other columns."""
    key = [x for x in failing.columns if x in candidates.columns]
    marks = {
        c.PUT_REASON: F.coalesce("fails", c.PUT_REASON),
        c.FAILED_OBJECT: F.coalesce("cause", c.FAILED_OBJECT),
    }
    return candidates.join(failing, key, "left").withColumns(marks).select(*candidates.columns)
