"""Jobs report missing puts until they are loaded. `test_volumes.py` has the cases of the rule."""

from datetime import UTC, datetime, timedelta
from pathlib import Path

import pytest
from support.estates.nightly import at, write_dumps, write_puts

import clwl_spark as cw

pytestmark = [pytest.mark.full, pytest.mark.slow]


@pytest.fixture
def lake(spark, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    with cw.lake(tmp_path / "lake", spark=spark, create=True) as opened:
        yield opened


def write_hub(day):
    """Write a day's puts of SHOP, and the same of the gateway."""
    of_hub = write_puts(day).read_text().replace("SHOP", "HUB")
    Path(f"records/hub-{day}.csv").write_text(of_hub)


def nightly_doubts(lake, dumps=()):
    doubts = lake.daily(dumps, "records").to_json()["doubts"]
    return [(doubt["kind"], doubt["qmgr"]) for doubt in doubts]


def test_a_stopped_feed_leaves_a_missing_day_until_that_is_loaded(lake):
    write_puts(0)
    write_puts(1)
    assert nightly_doubts(lake, write_dumps(0)) == []
    assert nightly_doubts(lake, write_dumps(3)) == [("FEED_STOPPED", "")]
    write_puts(3)
    assert nightly_doubts(lake) == [("MISSING_PUTS", "SHOP")]
    assert lake.view("doubts").count() == 1
    assert lake.view("doubts", since=at(3, 0)).isEmpty()

    lake.load(write_puts(2))
    lake.route(hops=8)
    assert lake.view("doubts").isEmpty()


def test_a_fresh_dump_after_a_backfill_shows_that_the_feed_has_stopped(lake):
    write_puts(0)
    write_puts(1)
    assert nightly_doubts(lake, write_dumps(0)) == []
    days_to_now = (datetime.now(UTC) - at(0, 0)) / timedelta(days=1)
    assert nightly_doubts(lake, write_dumps(days_to_now, hour=0)) == [("FEED_STOPPED", "")]


@pytest.mark.core
def test_a_silent_sender_is_named_until_its_file_arrives(lake):
    write_hub(0)
    write_hub(1)
    write_puts(2)
    assert nightly_doubts(lake, write_dumps(0)) == [("MISSING_PUTS", "HUB")]
    write_hub(2)
    lake.ingest(write_dumps(2), snapshot="now")
    assert nightly_doubts(lake) == []


def test_a_silent_sender_is_found_without_the_daily_job(lake):
    write_hub(0)
    write_hub(1)
    assert nightly_doubts(lake, write_dumps(0)) == []

    lake.load(write_puts(2, 12))
    assert lake.route(hops=8).verdict == "unknown"
    assert [doubt.qmgr for doubt in lake.view("doubts").collect()] == ["HUB"]


def test_a_long_silence_is_not_reported_again_after_it_has_ended(lake):
    for day in range(24):
        write_puts(day)
    for day in (*range(10), *range(21, 24)):
        write_hub(day)
    assert nightly_doubts(lake, write_dumps(0)) == [("MISSING_PUTS", "HUB")]
    write_hub(24)
    assert nightly_doubts(lake) == []
    assert lake.view("doubts").toArrow()["since"].to_pylist() == [at(10, 9)]
