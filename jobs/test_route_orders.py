"""Unit tests of route_orders.py. They run on the embedded engine, so they need no Java."""

from collections.abc import Iterator

import pandas as pd
import pytest
from pyspark.sql import DataFrame
from route_orders import check_delivered, route_orders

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


@pytest.fixture(scope="module")
def topology() -> Iterator[cw.Topology]:
    with cw.topology(TABLES) as topology:
        yield topology


def orders_to(topology: cw.Topology, queues: list[str]) -> DataFrame:
    rows = [
        (f"o-{number}", "north", "SHOP", queue, f"2026-09-14T09:00:{number:02}Z")
        for number, queue in enumerate(queues, 1)
    ]
    columns = ["order_id", "region", "sent_from", "sent_to", "sent_at"]
    return topology.spark.createDataFrame(rows, columns)


def test_orders_are_shared_by_the_weights_of_the_depots(topology: cw.Topology) -> None:
    routed, verdict = route_orders(orders_to(topology, ["ORDERS"] * 6), topology)

    depots = sorted(order.final_qmgr for order in routed.collect())
    assert depots == ["DEPOT1"] * 4 + ["DEPOT2"] * 2
    check_delivered(routed, verdict)


def test_an_order_to_an_unknown_queue_fails_the_job(topology: cw.Topology) -> None:
    routed, verdict = route_orders(orders_to(topology, ["ORDERS", "ORDRES"]), topology)

    with pytest.raises(RuntimeError, match=r"harm.*o-2.*refused.*2085"):
        check_delivered(routed, verdict)
