"""The test of nightly_orders.py. Views on the embedded engine stand in for the catalog's tables."""

from datetime import date
from pathlib import Path

import pandas as pd
import pytest
from nightly_orders import run_night
from pyspark.sql import SparkSession

import clwl_spark as cw

TABLES = {
    "queue_managers": pd.DataFrame({"qmgr": ["SHOP", "DEPOT1", "DEPOT2"]}),
    "cluster_channels": pd.DataFrame(
        {
            "qmgr": ["SHOP", "DEPOT1", "DEPOT2"],
            "channel": ["SALES.SHOP", "SALES.DEPOT1", "SALES.DEPOT2"],
            "cluster": "SALES",
            "clwlwght": [50, 60, 30],
        }
    ),
    "queues": pd.DataFrame(
        {
            "qmgr": ["DEPOT1", "DEPOT2"],
            "queue": "ORDERS",
            "cluster": "SALES",
            "qtype": "QLOCAL",
            "defbind": "NOTFIXED",
        }
    ),
}
DAY = date(2026, 9, 14)


def publish(spark: SparkSession, table: str, rows: pd.DataFrame) -> None:
    spark.createDataFrame(rows).createOrReplaceGlobalTempView(table)


def test_a_day_that_is_run_again_has_the_corrected_orders_and_topology(tmp_path: Path) -> None:
    stopped = {"qmgr": "SHOP", "channel": "SALES.DEPOT2", "chltype": "CLUSSDR"}
    status = pd.DataFrame([stopped | {"remote_qmgr": "DEPOT2", "status": "STOPPED"}])
    orders = pd.DataFrame({"order_id": ["o-1", "o-2", "o-3"], "sent_from": "SHOP"})
    orders["sent_at"] = pd.date_range("2026-09-14T09:00Z", periods=3, freq="1min")

    with cw.lake(tmp_path, create=True) as lake:
        spark = lake.table("snapshots").sparkSession
        for table, rows in TABLES.items():
            publish(spark, table, rows.assign(captured_at="2026-09-14T00:00Z"))
        publish(spark, "channel_status", status.assign(captured_at="2026-09-14T10:00Z"))
        publish(spark, "orders", orders.assign(sent_to=["ORDERS", "ORDERS", "ORDRES"]))
        with pytest.raises(cw.GateError):
            run_night(spark, lake, "global_temp", DAY)

        publish(spark, "channel_status", status.assign(captured_at="2026-09-14T08:00Z"))
        publish(spark, "orders", orders.assign(sent_to="ORDERS"))
        run_night(spark, lake, "global_temp", DAY)
        ends = dict(lake.view("puts").select("order_id", "final_qmgr").collect())

    assert ends == {"o-1": "DEPOT1", "o-2": "DEPOT1", "o-3": "DEPOT1"}
