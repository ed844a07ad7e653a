"""A replay keeps the recorded bindings that a change leaves valid, and simulates the others."""

from collections import Counter

import pytest
from support.estates.outage_estate import Capture, at, put
from support.lakes.replayed_days import counts, deepen, fill, west_down
from support.reference.records import message_id, traced_put, write_trace

import clwl_spark as cw

pytestmark = pytest.mark.full

OPENS = 40
NOT_EAST = "ALTER QLOCAL(FIXED) PUT(DISABLED) ON EAST"
MORE = dict.fromkeys(("EAST", "WEST"), "DEFINE QLOCAL(PAIR) CLUSTER(BANK) DEFBIND(OPEN)")


@pytest.fixture(scope="module")
def lake(spark, tmp_path_factory):
    """Two handles are bound to WEST, which a simulation would not choose for both.

    One is an application's on the gateway, and one is the gateway's channel's. Of their 60
    messages, 20 meet an outage and a queue for 12. Later, single puts to PAIR use both its hosts.
    """
    folder = tmp_path_factory.mktemp("bound")
    puts = []
    calls = []
    for minute in range(1, 31):
        calls.append(traced_put(minute, minute, "GATE", "WEST", "FIXED", open_id=1))
        number = 100 + minute
        puts.append(put(minute + 0.5, "SHOP", "PINNED", message_id=message_id(number).hex()))
        calls.append(traced_put(number, minute + 0.5, "GATE", "WEST", "FIXED", "SHOP"))
    for number in range(200, 200 + OPENS):
        host = "EAST" if number % 4 < 2 else "WEST"
        calls.append(traced_put(number, number, "GATE", host, "PAIR", open_id=number))
    with cw.lake(folder / "lake", spark=spark) as opened:
        capture = Capture(0, more=MORE, max_depth=12)
        fill(opened, folder, [capture], puts, west_down(10.8, 20.8), hops=None)
        opened.load(write_trace(folder / "trace.json", calls))
        opened.route(hops=8)
        yield opened


@pytest.mark.core
def test_history_keeps_a_binding_that_the_change_leaves_valid(lake):
    result = lake.what_if_history(deepen(15), NOT_EAST, until=at(100))
    assert (counts(result, "before"), counts(result, "after")) == ((40, 12, 0, 8), (40, 15, 0, 5))


def test_history_moves_a_binding_that_the_change_rules_out(lake):
    result = lake.what_if_history("ALTER QLOCAL(FIXED) PUT(DISABLED) ON WEST", until=at(100))
    assert counts(result, "after") == (60, 0, 0, 0)


@pytest.mark.parametrize(
    ("change", "expected"),
    [
        ("DEFINE QLOCAL(PAIR) CLUSTER(BANK) DEFBIND(OPEN) ON NORTH", [16, 8, 30 + 16]),
        ("ALTER CHANNEL(BANK.EAST) CHLTYPE(CLUSRCVR) CLWLWGHT(10) ON EAST", [7, 0, 30 + 33]),
    ],
)
def test_many_recorded_opens_follow_new_hosts_and_weights(lake, change, expected):
    """The counts are of first hops, so WEST also has the 30 of the application's handle."""
    result = lake.what_if(change, NOT_EAST, method="replay").to_json()
    found = Counter({row["dest_qmgr"]: row["after"] for row in result["by_queue_manager"]})
    assert [found["EAST"], found["NORTH"], found["WEST"]] == pytest.approx(expected, abs=1)
