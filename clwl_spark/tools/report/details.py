"""The report's last sections, which are sums of the tables `host_shares` and `traffic`."""

from typing import Final

from pyspark.sql import Window
from pyspark.sql import functions as F

from clwl_spark.lakehouse.answers.reading import period_frame
from clwl_spark.lakehouse.store.lake import Lake
from clwl_spark.mq.vocabulary import ObjectType
from clwl_spark.rows import Row
from clwl_spark.spark.frames import to_arrow
from clwl_spark.tables import columns as c
from clwl_spark.tables.counts import WEIGHT
from clwl_spark.tables.published import HOST_SHARES, TRAFFIC

_MAX_ROWS: Final = 300


def busiest_shares(lake: Lake) -> list[Row]:
    """Sum each host's messages by the reason for its share, starting with the busiest chooser.

    A chooser is a sender or gateway, and the name that it puts to. `total` is all its messages.
    """
    chooser = (c.QMGR, "at_object_name")
    sums = (
        period_frame(lake, HOST_SHARES)
        .dropna(subset="host")
        .groupBy(*chooser, "host", c.REASON)
        .agg(F.sum(WEIGHT).alias(WEIGHT))
        .withColumn("total", F.sum(WEIGHT).over(Window.partitionBy(*chooser)))
        .orderBy(F.desc("total"), *chooser, "host", F.desc(WEIGHT), c.REASON)
    )
    return list(to_arrow(sums.limit(_MAX_ROWS)).to_pylist())


def busiest_publications(lake: Lake) -> list[Row]:
    """Sum the copies of publications by publisher, topic and end, largest first."""
    keys = (c.QMGR, c.OBJECT_NAME, "final_qmgr", "final_queue", "subscription", "disposition")
    sums = (
        period_frame(lake, TRAFFIC)
        .where(F.col(c.OBJECT_TYPE) == ObjectType.TOPIC.value)
        .groupBy(*keys)
        .agg(F.sum(WEIGHT).alias(WEIGHT))
        .orderBy(F.desc(WEIGHT), *keys)
    )
    return list(to_arrow(sums.limit(_MAX_ROWS)).to_pylist())
