"""Six orders with the user's own IDs and kept columns, on the tutorial's estate."""

from pathlib import Path

from pyspark.sql import SparkSession

from clwl_spark.tools.demo.tutorial import FILES
from support.lakes.served_lakes import run
from support.lakes.templates import template

FORMULA = "=1+1"
_ORDERS = f"""\
order_id,region,message_id,qmgr,put_time,object_name
A-1001,north,ORD-1,SHOP1,2026-09-22T09:00:01Z,LABEL.INN
A-1002,north,ORD-2,SHOP1,2026-09-22T09:00:02Z,LABEL.IN
{FORMULA},north,ORD-3,SHOP1,2026-09-22T09:00:03Z,LABEL.INN
A-1004,north,ORD:17,SHOP1,2026-09-22T09:00:04Z,PARCEL.IN
A-1005,north,123,SHOP1,2026-09-22T09:00:05Z,PARCEL.IN
123,north,,SHOP1,2026-09-22T09:00:06Z,LABEL.INN
"""


def orders_lake(_session: SparkSession) -> Path:
    """Return the lake, which tests must not change. The three puts to LABEL.INN are refused."""

    def build(folder: Path) -> None:
        lake = folder / "lake"
        (folder / "orders.csv").write_text(_ORDERS)
        start = ("--valid-from", "2026-09-22T06:00:00Z")
        run(lake, "ingest", FILES / "tuesday/dumps", "--snapshot", "tuesday", *start)
        run(lake, "load", folder / "orders.csv", "--keep-columns", "order_id,region")
        run(lake, "route", "--hops", "8")

    return template("orders", build) / "lake"
