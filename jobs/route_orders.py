"""Predict where each order goes, and fail if one does not arrive. Copy this job to start your own.

spark-submit jobs/route_orders.py TOPOLOGY_FOLDER ORDERS_CSV OUTPUT_FOLDER
"""

import argparse

from pyspark.sql import DataFrame, SparkSession

import clwl_spark as cw

# clwl's name for a column -> ours. The other columns, such as order_id, pass through.
FIELDS = {"qmgr": "sent_from", "object_name": "sent_to", "put_time": "sent_at"}


def route_orders(orders: DataFrame, topology: cw.Topology) -> tuple[DataFrame, str]:
    """Return one row per order, with the queue manager on which it ends, and the verdict on all."""
    hops = cw.route(orders, topology, fields=FIELDS)
    # The gates fail if a row is lost or a choice breaks MQ's rules. The verdict is checked later.
    result = cw.check(hops, topology, messages=orders, fields=FIELDS, state=None, fail_on="never")
    result.raise_if_failed()
    columns = ["order_id", "region", "disposition", "final_qmgr", "final_reason", "error"]
    return hops.where("disposition IS NOT NULL").select(columns), result.verdict


def check_delivered(routed: DataFrame, verdict: str) -> None:
    """Raise unless all orders are known to arrive."""
    if verdict != "ok":
        examples = routed.where("disposition != 'delivered'").orderBy("order_id").take(3)
        raise RuntimeError(f"the verdict is {verdict}. Orders that do not arrive: {examples}")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("topology", help="folder with queue_managers.csv, queues.csv and so on")
    parser.add_argument("orders", help="CSV file or folder of orders")
    parser.add_argument("output", help="folder for the result, which is replaced")
    arguments = parser.parse_args()

    spark = SparkSession.builder.appName("route orders").getOrCreate()
    topology = cw.topology(arguments.topology, spark=spark)
    orders = spark.read.csv(arguments.orders, header=True)
    routed, verdict = route_orders(orders, topology)
    routed.write.parquet(arguments.output, mode="overwrite")

    # The result is stored first, so that you can look up the orders that failed.
    routed = spark.read.parquet(arguments.output)
    routed.groupBy("disposition", "final_qmgr").count().orderBy("final_qmgr").show()
    check_delivered(routed, verdict)


if __name__ == "__main__":
    main()
