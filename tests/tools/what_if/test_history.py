"""`what-if --method history` replays a period with its outages."""

import pytest
from support.estates.outage_estate import Capture, at, put
from support.lakes.replayed_days import (
    ENABLE,
    ONLY_WEST,
    build_outage_day,
    counts,
    deepen,
    fill,
    orders,
)
from support.lakes.templates import template

import clwl_spark as cw
from clwl_spark.errors import UsageError
from clwl_spark.tools.what_if.command import WhatIfOptions
from clwl_spark.tools.what_if.history.depths import QueueDepth
from clwl_spark.tools.what_if.history.doubts import unknown_limits

pytestmark = [pytest.mark.full, pytest.mark.slow]

DAY = 1440


@pytest.fixture
def day(spark):
    """The shared lake of `build_outage_day`. No replay may touch any of its files."""
    folder = template("outage day", lambda folder: build_outage_day(spark, folder)) / "lake"

    def modified():
        return {path: path.stat().st_mtime_ns for path in (folder, *folder.rglob("*"))}

    before = modified()
    with cw.lake(folder, spark=spark) as lake:
        yield lake
    assert modified() == before


@pytest.fixture
def empty(spark, tmp_path):
    with cw.lake(tmp_path / "lake", spark=spark) as lake:
        yield lake


def queues(result, side):
    rows = result.to_json()["transmission_queues"][side]
    return [(row["qmgr"], row["full_at"], row["maxdepth_needed"]) for row in rows]


def doubts(result):
    return {doubt["kind"] for doubt in result.to_json()["doubts"]}


@pytest.mark.core
def test_another_instance_would_have_saved_every_message(day):
    result = day.what_if_history(ENABLE)
    assert counts(result, "before") == (120, 25, 0, 35)
    assert counts(result, "after") == (180, 0, 0, 0)
    assert result.to_json()["longest_delay_seconds"] == {"before": 3600, "after": 0}
    assert queues(result, "before") == [("GATE", "2026-09-14T07:25:00Z", 60)]
    assert result.verdict == "ok"


def test_a_rehearsal_is_judged_by_what_it_adds_and_can_have_a_duration(day):
    result = day.what_if_history("ALTER QLOCAL(LOANS) CLWLPRTY(1) ON WEST", start="7:00", end="30m")
    assert result.to_json()["applies"] == {
        "since": "2026-09-14T07:00:00Z",
        "until": "2026-09-14T07:30:00Z",
    }
    assert counts(result, "after") == counts(result, "before") == (120, 25, 0, 35)
    assert result.verdict == "ok"


def test_an_empty_period_is_unknown(day):
    assert day.what_if_history(ENABLE, since="2026-09-20").verdict == "unknown"


def test_a_change_that_the_real_status_hides_is_not_ok(day):
    change = "ALTER CHANNEL(SHOP.GATE) CHLTYPE(SDR) SSLCIPH(ANY_TLS12) ON SHOP"
    assert day.what_if_history(change, until=at(60)).verdict != "ok"


def test_harm_to_messages_that_already_waited_is_a_doubt(day):
    changes = (
        ENABLE,
        "ALTER QLOCAL(LOANS) CLWLPRTY(9) ON NORTH",
        "ALTER QLOCAL(LOANS) MAXDEPTH(0) ON WEST",
    )
    result = day.what_if_history(*changes, since=at(120))
    assert counts(result, "after") == (60, 0, 0, 0)
    assert result.verdict == "unknown"
    assert 25 in [doubt["size"] for doubt in result.to_json()["doubts"]]


@pytest.mark.quick
@pytest.mark.parametrize("other", [{"method": "plans"}, {"puts": ["A:B"]}, {"snapshot": "s"}])
def test_options_for_one_snapshot_are_rejected(other):
    with pytest.raises(UsageError, match="history"):
        WhatIfOptions(change=[ENABLE], start="10:00", **other)


def test_overflow_in_an_outage_of_unknown_length_is_a_doubt(empty, tmp_path):
    captures = [Capture(0, {"BANK.WEST": "RETRYING"}, ONLY_WEST), Capture(DAY, more=ONLY_WEST)]
    fill(empty, tmp_path, captures, orders(range(30)))
    result = empty.what_if_history(deepen(10))
    assert counts(result, "after") == (0, 30, 0, 0)
    assert (result.verdict, doubts(result)) == ("unknown", {"UNPROVEN_OUTAGE"})


@pytest.mark.parametrize(
    ("put_at", "released_at", "is_in_doubt"),
    [pytest.param(1, 100, True, marks=pytest.mark.core), (60, 200, False)],
)
def test_a_diverted_message_meets_the_gaps_of_the_time_of_its_hop(
    empty, tmp_path, put_at, released_at, is_in_doubt
):
    """Nothing shows when the channel to EAST ran between its two stops."""
    events = [(50, "BANK.EAST", "RETRYING"), (120, "BANK.EAST", "RETRYING")]
    events += [(150, "BANK.EAST", "RUNNING"), (released_at, "SHOP.GATE", "RUNNING")]
    capture = Capture(0, {"SHOP.GATE": "RETRYING"}, ONLY_WEST)
    fill(empty, tmp_path, [capture], [put(put_at, "SHOP", "ORDERS")], events)
    assert empty.view("doubts").count() == 0

    result = empty.what_if_history("ALTER QLOCAL(LOANS) PUT(ENABLED) CLWLRANK(9) ON EAST")
    assert counts(result, "after") == (0, 1, 0, 0)
    assert ("UNPROVEN_OUTAGE" in doubts(result)) == is_in_doubt


@pytest.mark.quick
def test_a_large_backlog_on_a_queue_of_unknown_size_is_a_doubt():
    depths = [QueueDepth("GATE", f"X{needed}", None, None, needed) for needed in (5000, 5001)]
    assert [doubt.subject for doubt in unknown_limits(depths)] == ["X5001"]
