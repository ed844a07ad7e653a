"""Route a lake's messages, and summarize the outcomes. Set `CLWL_LAKE` to the lake's location.

Each `spark-pipelines run` recomputes the views. The last one reads the table `traffic`, which clwl
publishes. Without a lake, remove it, and use `cw.topology("exports/")` and any table of messages
that exists before the pipeline starts.
"""

import os

from pyspark import pipelines as dp
from pyspark.sql import DataFrame, SparkSession, Window
from pyspark.sql import functions as F

import clwl_spark as cw

LAKE = os.environ.get("CLWL_LAKE", "/data/lake")
OBJECT = ("object_type", "object_name", "object_qmgr")

# cw.route needs the messages' schema, and a query function must not ask Spark to analyze a plan.
# With plan_ahead, the messages are read only when the pipeline runs.
spark = SparkSession.active()
topology = cw.lake(LAKE, spark=spark).topology()
messages = spark.read.load(f"{LAKE}/messages", "delta")
# The first two views are about the senders' own choices. Without hops=0, you get whole paths.
predicted = cw.route(messages, topology, hops=0, plan_ahead=True)


@dp.materialized_view(format="delta")
def outcomes() -> DataFrame:
    """Each message's first hop, with the hour in which it was put."""
    return predicted.withColumn("hour", F.date_trunc("HOUR", "put_time"))


@dp.materialized_view(format="delta")
def share_per_hour() -> DataFrame:
    """First hops of each object's messages by hour: clwl's share_per_hour view at hop = 1."""
    routed = SparkSession.active().read.table("outcomes").where("reason = 0")
    by_way = routed.groupBy(*OBJECT, "hour", "dest_qmgr", "channel")
    counted = by_way.agg(F.count("*").alias("messages"))
    whole = F.sum("messages").over(Window.partitionBy(*OBJECT, "hour"))
    return counted.withColumn("share", F.col("messages") / whole)


@dp.materialized_view(format="delta")
def failures_per_hour() -> DataFrame:
    """Messages that did not arrive, at any hop, by hour and root cause."""
    failed = SparkSession.active().read.load(f"{LAKE}/traffic", "delta").where("is_harm")
    hour = F.date_trunc("HOUR", "put_time").alias("hour")
    cause = ("reason", "cause", "cause_qmgr", "cause_object")
    return failed.groupBy("qmgr", *OBJECT, hour, *cause).agg(F.sum("messages").alias("messages"))
