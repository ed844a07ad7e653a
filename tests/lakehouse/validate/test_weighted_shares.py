"""The gate `outcomes.shares` on weighted routes, in a period that begins with catching up."""

from datetime import timedelta

import pytest
from deltalake import DeltaTable
from support.estates.small_worlds import NOON, at, message, qmgr, queue, rcvr, snapshot, tables
from support.lakes.waiting_worlds import routed_lake

import clwl_spark as cw

pytestmark = pytest.mark.full

RESUMED = NOON + timedelta(hours=1)


@pytest.fixture
def lake(spark, tmp_path):
    """B misses an hour of turns, and then takes the first 30 of 180 messages."""
    rows = [snapshot("S1"), snapshot("S2", 1)]
    for name in ("S1", "S2"):
        channels = [
            rcvr("APP"),
            rcvr("A", clwlwght=40),
            rcvr("B", clwlwght=20, suspended=name == "S1"),
        ]
        rows += at(
            name, *map(qmgr, ("APP", "A", "B")), *channels, *(queue(x, "Q", "K") for x in "AB")
        )
    puts = [message("APP", "Q", n + 1, put_time=NOON + timedelta(minutes=n)) for n in range(240)]
    with cw.lake(routed_lake(spark, tmp_path, tables(*rows), puts).root, spark=spark) as opened:
        yield opened


def verdict(lake, since):
    results = lake.validate(outcomes=True, since=since).to_json()["results"]
    return next(result["verdict"] for result in results if result["gate"] == "outcomes.shares")


def send_to_b(lake, predicate):
    route = {"dest_qmgr": "B", "channel": "TO.B"}
    DeltaTable(lake.tables.path("outcomes")).update(new_values=route, predicate=predicate)


@pytest.mark.core
def test_catching_up_passes_and_a_later_excess_fails(lake):
    assert verdict(lake, RESUMED) == "PASSED"
    send_to_b(lake, "put_seq > 220")
    assert verdict(lake, RESUMED) == "FAILED"


def test_a_period_with_all_puts_is_checked_like_the_whole_lake(lake):
    assert verdict(lake, NOON) == "PASSED"
    send_to_b(lake, "put_seq > 60")
    assert verdict(lake, NOON) == "FAILED"


def test_puts_outside_a_period_fill_the_gaps_in_its_round_robin(spark, tmp_path):
    """Every second put is stamped an hour early, so that the period has only one host's turns."""
    hosts = [*map(qmgr, ("APP", "A", "B")), *map(rcvr, ("APP", "A", "B"))]
    rows = [snapshot("S1"), *at("S1", *hosts, *(queue(x, "Q", "K") for x in "AB"))]
    puts = [message("APP", "Q", n + 1, put_time=(NOON, RESUMED)[n % 2]) for n in range(40)]
    with cw.lake(routed_lake(spark, tmp_path, tables(*rows), puts).root, spark=spark) as opened:
        assert verdict(opened, RESUMED) == "PASSED"
