"""A feed covers the periods that it has delivered. Its holes fail the jobs that need them."""

import re
from datetime import UTC
from itertools import count
from types import SimpleNamespace

import pandas as pd
import pytest
from support.kills.pipeline_lakes import START, write_cluster
from support.kills.writes import killed_before

import clwl_spark as cw
from clwl_spark.lakehouse.context import Context
from clwl_spark.lakehouse.coverage.feeds import feed_periods
from clwl_spark.lakehouse.migrations.format_11.feeds import accept_gaps
from clwl_spark.lakehouse.runs.staleness import record_change
from clwl_spark.lakehouse.summary.given_up import given_up_days
from clwl_spark.settings import read_settings
from clwl_spark.tables.runs import ChangeKind

pytestmark = pytest.mark.core


@pytest.fixture
def lake(spark, tmp_path):
    with cw.lake(tmp_path / "lake", spark=spark, create=True) as opened:
        cluster = write_cluster(tmp_path / "cluster", 50)
        opened.ingest(cluster, "only", valid_from=START, observer="{stem}")
        yield opened


def march(day):
    """The first of March is a Sunday."""
    return f"2026-03-{day:02}"


def puts(*days):
    times = pd.to_datetime([f"{march(day)}T12:00Z" for day in (1, *days)])
    return pd.DataFrame({"qmgr": "A", "object_name": "Q", "put_time": times})[1:]


def deliver(lake, *days):
    for day in days:
        lake.load_frame(puts(day), feed="orders", period=march(day))


def night(lake, day):
    return lake.daily(records=puts(day), feed="orders", period=march(day))


def holes(lake, quiet_days=(), feed="orders", **stated):
    settings = read_settings().model_copy(update={"volume_quiet_days": quiet_days, **stated})
    periods = feed_periods(Context(lake.tables, settings))
    return sorted((x.since.day, x.until.day) for x in periods if x.hole and x.source == feed)


@pytest.mark.slow
def test_a_missed_night_fails_the_later_ones_but_not_a_backfill(lake):
    days = [1, 5, 6, 3, 1, 4, 7, 2, 8]
    verdicts = [night(lake, day).verdict for day in days]
    assert [day for day, verdict in zip(days, verdicts, strict=True) if verdict != "ok"] == [
        5,
        6,
        7,
    ]


def test_a_hole_can_be_given_up_as_its_doubt_says(lake):
    deliver(lake, 1)
    (doubt,) = night(lake, 4).to_json()["doubts"]
    assert doubt["kind"] == "FEED_GAP"
    lake.unload(*re.findall(r"`clwl unload (.*?)`", doubt["remedy"]))
    assert night(lake, 4).verdict == "ok"


def test_unloaded_and_expired_periods_are_no_holes(lake):
    deliver(lake, 1, 3, 4, 5, 7)
    lake.unload(f"orders@{march(4)}")
    assert holes(lake) == [(2, 3), (6, 7)]
    record_change(lake.tables, ChangeKind.EXPIRED, START + pd.Timedelta(days=2), "retention")
    assert holes(lake) == [(6, 7)]


def test_a_day_without_puts_is_a_hole_unless_it_is_stated(lake):
    lake.load_frame(puts(2, 4, 6), feed="orders", period=(march(2), march(7)))
    lake.load_frame(puts(), feed="orders", period=march(7))
    lake.load_frame(puts(), feed="orders", period=(march(9), f"{march(9)}T06:00Z"))
    assert holes(lake) == [(3, 4), (5, 6), (7, 8)]
    deliver(lake, 3)
    assert holes(lake, ("Saturday", "Sunday", pd.Timestamp(march(5)).date())) == []


def test_a_feed_rests_on_the_weekdays_that_never_have_puts(lake):
    def load(feed, first, end, *empty):
        days = [day for day in range(first, end) if day not in empty]
        lake.load_frame(puts(*days), feed=feed, period=(march(first), march(end)))

    load("orders", 2, 14, 6, 7, 8)
    load("orders", 14, 15, 14)
    assert holes(lake) == [(6, 7), (8, 9)]
    assert holes(lake, max_empty_days=1) == [(8, 9)]
    assert holes(lake, max_empty_days=2) == []

    load("stopped", 2, 23, *range(4, 23))
    assert holes(lake, feed="stopped") == [(4, 23)]

    load("skipping", 4, 7)
    load("skipping", 9, 10)
    assert holes(lake, feed="skipping") == []
    load("skipping", 10, 15)
    assert holes(lake, feed="skipping") == [(7, 8)]

    load("every-day", 4, 8)
    load("every-day", 9, 10)
    assert holes(lake, feed="every-day") == [(8, 9)]

    for day in (6, 9):
        period = (f"{march(day)}T06:00Z", f"{march(day + 1)}T06:00Z")
        lake.load_frame(puts(day), feed="from-six", period=period)
    assert holes(lake, ("Saturday", "Sunday"), "from-six") == []


@pytest.mark.full
@pytest.mark.slow
def test_a_busy_feed_needs_no_fact_for_its_weekends_and_one_for_other_empty_days(
    spark, lake, tmp_path
):
    def job(lake, first, end, *empty):
        busy = puts(*(day for day in range(first, end) if day not in empty))
        steps = pd.timedelta_range("0min", periods=60, freq="10min")
        records = pd.concat(busy.assign(put_time=busy.put_time + step) for step in steps)
        return lake.daily(records=records, feed="orders", period=(march(first), march(end))).verdict

    assert job(lake, 2, 21, 7, 8, 14, 15) == job(lake, 21, 23, 21, 22) == "ok"
    assert job(lake, 23, 24, 23) == "unknown"
    with cw.lake(tmp_path / "lake", spark=spark, settings={"max_empty_days": 1}) as stated:
        assert job(stated, 23, 24, 23) == job(stated, 24, 25) == "ok"
        assert job(stated, 25, 27, 25, 26) == "unknown"


def test_a_stated_weekday_may_be_empty(spark, lake, tmp_path):
    deliver(lake, 6)
    empty = {"records": puts(), "feed": "orders", "period": march(7)}
    assert lake.daily(**empty).verdict == "unknown"
    settings = {"volume_quiet_days": ["sat", "Sunday"]}
    with cw.lake(tmp_path / "lake", spark=spark, settings=settings) as stated:
        assert not stated.daily(**empty).failed
        assert stated.daily(**empty | {"period": march(8)}).verdict == "ok"
        assert night(stated, 9).verdict == "ok"
        assert stated.daily(**empty | {"period": march(10)}).verdict == "unknown"


def test_readers_take_each_feeds_quiet_days_from_its_last_job(spark, lake, tmp_path):
    settings = {"volume_quiet_days": ["Saturday", march(8)]}
    with cw.lake(tmp_path / "lake", spark=spark, settings=settings) as stated:
        deliver(stated, 6)
        assert night(stated, 9).verdict == "ok"
    assert lake.sql("SELECT * FROM doubts").collect() == []

    returns = puts(6, 9).assign(put_time=lambda rows: rows.put_time + pd.Timedelta(hours=1))
    lake.load_frame(returns[:1], feed="returns", period=march(6))
    assert lake.daily(records=returns[1:], feed="returns", period=march(9)).verdict == "unknown"
    gaps = lake.sql("SELECT source FROM coverage WHERE NOT is_covered").collect()
    assert [row.source for row in gaps] == ["returns"]


def test_a_day_that_is_given_up_has_no_missing_puts_either(lake):
    def deliver_many(day):
        times = pd.date_range(f"{march(day)}T08:00Z", periods=60, freq="10min")
        return pd.DataFrame({"qmgr": "A", "object_name": "Q", "put_time": times})

    lake.load_frame(
        pd.concat(map(deliver_many, (2, 3, 4))), feed="orders", period=(march(2), march(5))
    )
    friday = {"records": deliver_many(6), "feed": "orders", "period": march(6)}
    doubts = lake.daily(**friday).to_json()["doubts"]
    assert {doubt["kind"] for doubt in doubts} == {"FEED_GAP", "MISSING_PUTS"}
    lake.unload(f"orders@{march(5)}")
    assert lake.daily(**friday).verdict == "ok"


def test_giving_up_a_feeds_day_excuses_no_source_without_a_feed(lake):
    deliver(lake, 3, 5)
    lake.unload(f"orders@{march(4)}")
    assert [day.day for day in given_up_days(lake.tables, UTC)] == [4]
    lake.load_frame(puts(2))
    assert given_up_days(lake.tables, UTC) == set()


def test_a_killed_correction_covers_nothing_until_it_is_repeated(lake):
    deliver(lake, 1, 2, 3)
    corrected = puts(2).assign(put_time=lambda rows: rows.put_time + pd.Timedelta(hours=1))
    for write in count(1):
        with killed_before(write) as kill:
            lake.load_frame(corrected, feed="orders", period=march(2))
        assert holes(lake) == [(2, 3)] or lake.tables.count("messages") == 3
        if not kill.happened:
            break
    assert (holes(lake), lake.tables.count("messages")) == ([], 3)


@pytest.mark.full
def test_a_killed_delivery_covers_nothing(lake):
    deliver(lake, 1, 3)
    for write in count(1):
        with killed_before(write) as kill:
            deliver(lake, 2)
        assert holes(lake) == [(2, 3)] or lake.tables.count("messages") == 3
        if not kill.happened:
            break
    assert (holes(lake), lake.tables.count("messages")) == ([], 3)


def test_an_upgrade_accepts_the_gaps_that_a_feed_has(lake):
    deliver(lake, 6, 9)
    accept_gaps(SimpleNamespace(lake=lake.tables))
    assert holes(lake) == []
