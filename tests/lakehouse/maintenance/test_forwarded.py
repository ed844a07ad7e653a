"""Checks and tools on a lake in which forwarded puts share a queue manager's history."""

import pytest
from deltalake import DeltaTable
from support.kills.pipeline_lakes import DAYS, Pipeline, day
from support.lakes.damaged_lakes import compact_and_vacuum

from clwl_spark.lakehouse.maintenance.verify import verify
from clwl_spark.lakehouse.route.run import RouteOptions, route
from clwl_spark.lakehouse.route.state_export import list_states
from clwl_spark.lakehouse.runs.state import current_state_rows, state_rows
from clwl_spark.routing.state import parse_state, serialize_state

pytestmark = [pytest.mark.full, pytest.mark.slow]


def with_own_puts(spark, folder, **cells):
    """The gateway G puts to Q whenever A puts to FAR, which G forwards to Q."""
    pipeline = Pipeline(spark, folder, hops=4)
    own = {"qmgr": "G", "object_name": "Q", "bind": "NOT_FIXED", **cells}
    sent = [x | {"via": "LOCAL"} for x in pipeline.puts if x["qmgr"] != "G"]
    pipeline.puts = sent + [x | own for x in sent if (x["qmgr"], x["object_name"]) == ("A", "FAR")]
    return pipeline


@pytest.fixture
def gateway(spark, tmp_path):
    pipeline = with_own_puts(spark, tmp_path)
    pipeline.ingest(0)
    pipeline.ingest(2.5)
    return pipeline


def assert_healthy(lake, **options):
    found = verify(lake, **options)
    assert (found.differences, found.untold) == ([], {})
    assert found.queue_managers == len(list_states(lake)) > 0


def test_a_healthy_lake_stays_verifiable(gateway):
    lake = gateway.lake
    for first, senders, hops in ((0, "AG", 4), (0, "E", 4), (2, "AEG", 0), (4, "AEG", 4)):
        gateway.load(first, 2, senders)
        route(lake, RouteOptions(state_partitions=1, hops=hops))
        if not hops:
            assert_healthy(lake)
    for table in ("outcomes", "paths", "router_memory"):
        compact_and_vacuum(lake, table)
    assert_healthy(lake, at_once=60)
    gateway.api.restate()
    gateway.api.restate(since=day(4))
    assert_healthy(lake)


def test_damage_at_a_gateway_is_found(gateway):
    lake = gateway.lake
    gateway.load(0, DAYS, "AEG")
    gateway.route()
    (intact,) = (x for x in current_state_rows(lake).to_pylist() if x["qmgr"] == "G")
    state = parse_state(intact["payload"])
    state.balance = dict(zip(state.balance, reversed(state.balance.values()), strict=True))
    lake.merge("router_memory", state_rows(lake, intact["batch_id"], {"G": serialize_state(state)}))
    assert ("G", "channel TO.B to B") in {(x.qmgr, x.what) for x in verify(lake).differences}
    lake.merge("router_memory", state_rows(lake, intact["batch_id"], {"G": intact["payload"]}))
    DeltaTable(lake.path("outcomes")).update({"path_id": "0"}, "qmgr = 'A' AND put_seq = 7")
    found = {(x.qmgr, x.what) for x in verify(lake).differences}
    assert found >= {("G", "arrivals"), ("G", "counter")}


def stored_state(lake, qmgr):
    (row,) = lake.rows("router_memory", "qmgr", [qmgr])
    return row["batch_id"], parse_state(row["payload"])


def test_a_gateway_that_only_forwards_survives_maintenance(gateway):
    lake = gateway.lake
    gateway.load(0, 3)
    last = gateway.load(3, 2)
    gateway.route()
    before = stored_state(lake, "G")
    DeltaTable(lake.path("router_memory")).update({"payload": "X'00'"}, predicate="qmgr = 'G'")
    gateway.api.repair_state()
    assert stored_state(lake, "G") == before
    gateway.expire(2)
    gateway.unload(last)
    gateway.load(3, 1, "E")
    gateway.restate()
    assert_healthy(lake)
