"""The report's shares, summed over its period from the view `host_shares`.

A *pair* is a queue manager that chose, and the name that it put to.
"""

from typing import Final

from pyspark.sql import DataFrame, Window
from pyspark.sql import functions as F

from clwl_spark.spark.conf import broadcast
from clwl_spark.spark.frames import greatest_by
from clwl_spark.tables import columns as c
from clwl_spark.tools.report.aggregate import OutcomeSums
from clwl_spark.tools.report.data import Deviation, ObjectShares, ReportedShare
from clwl_spark.tools.report.routes import TOP_FINDINGS

TOP_OBJECTS: Final = 12
DESTINATIONS: Final = 8
MIN_DEVIATION: Final = 0.05
"""Shares are reported as deviating if at least this part of the messages is misplaced."""
MIN_MESSAGES: Final = 10
"""Fewer messages give no finding, because an unfinished round skews their shares."""

_PAIR: Final = (c.QMGR, "at_object_name")
_CHOICE: Final = (
    *_PAIR,
    "at_object_qmgr",
    c.OBJECT_TYPE,
    c.OBJECT_NAME,
    c.OBJECT_QMGR,
    c.VIA,
    "hop",
)


def sum_host_shares(all_shares: DataFrame, aggregate: OutcomeSums) -> DataFrame:
    """Return each host's messages next to the number that the weights imply.

    Grain: one row per pair and host that got or should get messages: (`_PAIR`, host, object_type,
    messages, expected, reason, total). `expected` is null if a plan of the pair is not stored.
    """
    rows = all_shares.dropna(subset="host")
    if aggregate.traced_gateways:
        rows = rows.where((F.col("hop") == 1) | ~F.col(c.QMGR).isin(*aggregate.traced_gateways))
    stretch = Window.partitionBy(*_CHOICE, "starts_at", c.SNAPSHOT_ID)
    planned = F.sum("expected_share").over(stretch)
    fair_share = F.when(planned > 0, F.col("expected_share") / planned)
    rows = rows.withColumn("expected", fair_share * F.sum("messages").over(stretch))

    excess = F.round(F.abs(F.col("messages") - F.col("expected")), 6)
    hosts = rows.groupBy(*_PAIR, "host").agg(
        F.max(c.OBJECT_TYPE).alias(c.OBJECT_TYPE),
        F.sum("messages").alias("messages"),
        F.sum("expected").alias("expected"),
        F.max(F.isnull("expected") & (F.col("messages") > 0)).alias("lacks_plan"),
        greatest_by(c.REASON, F.coalesce(excess, F.lit(0.0))).alias(c.REASON),
    )
    pair = Window.partitionBy(*_PAIR)
    expected = F.when(~F.max("lacks_plan").over(pair), F.coalesce("expected", F.lit(0.0)))
    hosts = hosts.withColumns({"expected": expected, "total": F.sum("messages").over(pair)})
    return aggregate.keep(hosts.where((F.col("messages") > 0) | (F.col("expected") > 0)))


def busiest_objects(hosts: DataFrame) -> tuple[tuple[ObjectShares, ...], int, int]:
    """Return the shares of the busiest pairs, and the numbers of all pairs and their messages."""
    totals = hosts.groupBy(*_PAIR).agg(F.max("total").alias("total"), F.count("*").alias("hosts"))
    ((pairs, messages),) = totals.agg(F.count("*"), F.coalesce(F.sum("total"), F.lit(0))).collect()
    busiest = totals.orderBy(F.desc("total"), *_PAIR).limit(TOP_OBJECTS).drop("total")
    # A host that should have got many messages is listed, even if it got none.
    order = (F.desc("total"), *_PAIR, F.greatest("messages", "expected").desc(), "host")
    by_pair: dict[tuple[str, str, int, int], list[ReportedShare]] = {}
    for row in hosts.join(broadcast(busiest), [*_PAIR]).orderBy(*order).collect():
        share = None if row.expected is None else row.expected / row.total
        listed = by_pair.setdefault((row.qmgr, row.at_object_name, row.total, row.hosts), [])
        listed.append(ReportedShare(row.host, row.messages, share))

    shares = []
    for (qmgr, name, total, count), listed in by_pair.items():
        others = sum(share.messages for share in listed[DESTINATIONS:])
        shares.append(ObjectShares(qmgr, name, total, tuple(listed[:DESTINATIONS]), others, count))
    return tuple(shares), pairs, messages


def find_deviations(hosts: DataFrame) -> tuple[Deviation, ...]:
    excess = F.round(F.col("messages") - F.col("expected"), 6)
    # A gain wins a tie with the loss that it causes.
    worst = greatest_by(F.struct("host", "messages", "expected", c.REASON), F.abs(excess), excess)
    rows = (
        hosts.where(F.col("expected").isNotNull() & (F.col("total") >= MIN_MESSAGES))
        .groupBy(*_PAIR)
        .agg(
            F.max(c.OBJECT_TYPE).alias(c.OBJECT_TYPE),
            F.max("total").alias("total"),
            F.sum(F.greatest(excess, F.lit(0.0))).alias("misplaced"),
            worst.alias("worst"),
        )
        .where(F.col("misplaced") >= MIN_DEVIATION * F.col("total"))
        .orderBy(F.desc("misplaced"), *_PAIR)
        .limit(TOP_FINDINGS)
        .collect()
    )
    return tuple(
        Deviation(
            row.qmgr,
            row.at_object_name,
            messages=row.total,
            misplaced=round(row.misplaced),
            dest_qmgr=row.worst.host,
            reason=row.worst.reason,
            share=row.worst.messages / row.total,
            expected=row.worst.expected / row.total,
            object_type=row.object_type,
        )
        for row in rows
    )
