"""A recorded failure that matches no put fails the job of the feed and period that it concerns."""

from pathlib import Path

import pytest
from support.estates.nightly import at, write_dumps, write_put_inhibited_event, write_puts

import clwl_spark as cw

pytestmark = [pytest.mark.full, pytest.mark.slow]


@pytest.fixture
def lake(spark, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    with cw.lake(tmp_path / "lake", spark=spark, create=True) as opened:
        opened.ingest(write_dumps(0), time_zone="UTC")
        yield opened


def doubts(lake, feed, day, *events):
    """Run a feed's job. SHOP's puts pass the gateway, on which the feed `hub` makes its own."""
    puts = write_puts(day)
    if feed == "hub":
        puts = puts.rename(Path(f"hub-{day}.csv"))
        puts.write_text(puts.read_text().replace("SHOP", "HUB"))
    job = lake.daily(records=[puts, *events], feed=feed, period=f"{at(day, 0):%F}")
    return [doubt["kind"] for doubt in job.to_json()["doubts"] if doubt["kind"] != "MISSING_PUTS"]


@pytest.mark.core
def test_only_the_feed_that_uses_the_queue_gets_the_doubt_in_either_order(lake):
    failure = write_put_inhibited_event(at(0, 12))
    assert doubts(lake, "shop", 0, failure) == ["RECORDED_FAILURES"]
    assert doubts(lake, "hub", 0) == []
    assert doubts(lake, "hub", 1, write_put_inhibited_event(at(1, 12))) == []
    assert doubts(lake, "shop", 1) == ["RECORDED_FAILURES"]


def test_a_record_that_comes_after_its_feeds_job_is_reported_by_the_next(lake):
    assert doubts(lake, "shop", 0) == []
    assert doubts(lake, "hub", 0, write_put_inhibited_event(at(0, 12))) == ["RECORDED_FAILURES"]


def test_a_failure_after_the_period_is_left_to_the_job_of_its_own(lake):
    assert doubts(lake, "shop", 0, write_put_inhibited_event(at(1, 1))) == []
    assert doubts(lake, "shop", 1) == ["RECORDED_FAILURES"]
