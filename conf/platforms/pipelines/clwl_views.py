"""Route a lake's messages, and summarize the outcomes. Set `CLWL_LAKE` to the lake's location.

Each `spark-pipelines run` recomputes the views. The last two read what `clwl route` has
stored. Without a lake, remove those, and use `cw.topology("exports/")` and any table of messages
that exists before the pipeline starts.
"""

import os

from pyspark import pipelines as dp
from pyspark.sql import DataFrame, SparkSession, Window
from pyspark.sql import functions as F

import clwl_spark as cw

LAKE = os.environ.get("CLWL_LAKE", "/data/lake")
# For a lake that was upgraded from a release before 2.0, set CLWL_PREFIX to an empty text.
PREFIX = os.environ.get("CLWL_PREFIX", "_clwl_")
FOLDERS = {x: PREFIX + x for x in ("held_messages", "held_paths")}
OBJECT = ("object_type", "object_name", "object_qmgr")
VIEWS = {x["name"]: x for x in cw.views().to_json()["views"]}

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
def dispositions_per_hour() -> DataFrame:
    """How messages end and why, at any hop. This is clwl's own view, over the lake's tables."""
    view = VIEWS["dispositions_per_hour"]
    inputs = [f"{x} AS (TABLE delta.`{LAKE}/{FOLDERS.get(x, x)}`)" for x in view["tables"]]
    inputs += [f"{x} AS ({VIEWS[x]['sql']}\n)" for x in view["views"]]
    return SparkSession.active().sql(f"WITH {', '.join(inputs)} ({view['sql']}\n)")


@dp.materialized_view(format="delta")
def failures_per_hour() -> DataFrame:
    """Messages that did not arrive, by hour and root cause."""
    failed = SparkSession.active().read.table("dispositions_per_hour").where("is_harm")
    cause = (F.col("final_reason").alias("reason"), "cause", "cause_qmgr", "cause_object")
    return failed.groupBy("qmgr", *OBJECT, "hour", *cause).agg(F.sum("messages").alias("messages"))
