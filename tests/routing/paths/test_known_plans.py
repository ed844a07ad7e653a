"""Snapshots share their plans only if routing cannot tell them apart."""

from unittest.mock import Mock

import pyarrow as pa
import pytest
from support.estates.small_worlds import at, qmgr, queue, rcvr, sender, snapshot, tables

from clwl_spark.routing.paths import engine
from clwl_spark.routing.paths.model import Put
from clwl_spark.routing.paths.network import open_network
from clwl_spark.snapshots.table_source import MemoryTables
from clwl_spark.spark.materialize import releasing
from clwl_spark.tables import TABLES

pytestmark = pytest.mark.core

MEMBERS = [make(name) for name in ("APP", "QM1", "QM2") for make in (qmgr, rcvr)]
FIRST = queue("QM1", "Q", "K")
SECOND = queue("QM2", "Q", "K")
NIGHTS = {
    "first": (SECOND, sender("APP", "QM2", "RUNNING")),
    "deeper queue": (queue("QM2", "Q", "K", maxdepth=9_000), sender("APP", "QM2", "RUNNING")),
    "higher rank": (queue("QM2", "Q", "K", clwlrank=5), sender("APP", "QM2", "RUNNING")),
    "stopped channel": (SECOND, sender("APP", "QM2", "STOPPED")),
    "idle channel": (SECOND, sender("APP", "QM2", "INACTIVE")),
    "other channel": (SECOND, sender("APP", "QM1", "RUNNING")),
}


def test_a_put_is_planned_again_only_if_its_snapshot_can_route_it_differently(spark, monkeypatch):
    planning = Mock(wraps=engine.plan_requests)
    monkeypatch.setattr(engine, "plan_requests", planning)
    definitions = []
    for hour, (name, own) in enumerate(NIGHTS.items()):
        definitions += [snapshot(name, hour), *at(name, *MEMBERS, FIRST, *own)]
    rows = {
        table: pa.Table.from_pylist(found, TABLES[table].arrow(TABLES[table].names))
        for table, found in tables(*definitions).items()
    }
    source = MemoryTables(spark, rows)

    def plan_under(name):
        request = Put("APP", "Q").request(name)
        return engine.Paths(open_network(source, name)).plans_of([request])[request]

    with releasing():
        plans = {name: plan_under(name) for name in NIGHTS}

    assert planning.call_count == 3
    assert {name: [x["dest_qmgr"] for x in plan.routes] for name, plan in plans.items()} == {
        "first": ["QM1", "QM2"],
        "deeper queue": ["QM1", "QM2"],
        "higher rank": ["QM2"],
        "stopped channel": ["QM1"],
        "idle channel": ["QM1", "QM2"],
        "other channel": ["QM1", "QM2"],
    }
    for name in ("deeper queue", "idle channel", "other channel"):
        assert plans[name] == plan_under(name)
