"""Follow one day's orders to their end, from tables in a catalog. Run any day again at any time.

spark-submit jobs/nightly_orders.py SOURCE_SCHEMA LAKE_SCHEMA CHECKPOINT_FOLDER DAY
"""

import argparse
from datetime import date

from pyspark.sql import SparkSession
from pyspark.sql import functions as F

import clwl_spark as cw

TOPOLOGY = ("queue_managers", "cluster_channels", "queues", "channel_status")
# clwl's name for a column -> ours.
FIELDS = {"qmgr": "sent_from", "object_name": "sent_to", "put_time": "sent_at"}


def run_night(spark: SparkSession, lake: cw.OpenLake, source: str, day: date) -> None:
    """Replace the day's orders in the lake, and raise unless all of them surely arrive."""
    orders = spark.table(f"{source}.orders").where(F.to_date("sent_at") == day)
    result = lake.daily(
        {table: f"{source}.{table}" for table in TOPOLOGY},
        orders,
        as_of="captured_at",
        feed="orders",
        period=day,
        fields=FIELDS,
        keep_columns="order_id",
    )
    print(result)  # noqa: T201
    result.raise_if_failed()


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("source", help="schema with the table orders, and the topology's histories")
    parser.add_argument("lake", help="CATALOG.SCHEMA for clwl's tables")
    parser.add_argument("checkpoints", help="folder or URI for Spark's checkpoints of this lake")
    parser.add_argument("day", type=date.fromisoformat, help="a day in UTC, such as 2026-09-14")
    arguments = parser.parse_args()

    builder = SparkSession.builder.appName("nightly orders")
    spark = builder.config("spark.sql.session.timeZone", "UTC").getOrCreate()
    settings = {"checkpoints": arguments.checkpoints}
    with cw.lake(catalog=arguments.lake, spark=spark, create=True, settings=settings) as lake:
        run_night(spark, lake, arguments.source, arguments.day)


if __name__ == "__main__":
    main()
