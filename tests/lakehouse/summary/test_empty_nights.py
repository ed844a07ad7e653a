"""A job without a feed repeats the last verdict only if its input has not moved on."""

import pytest
from support.estates.nightly import at, write_channel_event, write_dumps, write_puts

import clwl_spark as cw

pytestmark = [pytest.mark.full, pytest.mark.slow]


@pytest.fixture
def lake(spark, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    settings = {"volume_quiet_days": ["Saturday", "Sunday"]}
    with cw.lake(tmp_path / "lake", spark=spark, create=True, settings=settings) as opened:
        yield opened


def night(lake, dumps=()):
    job = lake.daily(dumps, "records", time_zone="UTC")
    return job.verdict, job.progress["arrived"]


@pytest.mark.core
def test_a_newer_topology_without_puts_is_not_ok_and_a_retry_is(lake):
    write_puts(0)
    assert night(lake, write_dumps(0)) == ("ok", 20)
    for _ in range(2):
        assert night(lake, write_dumps(1)) == ("unknown", 0)
    assert lake.daily().verdict == "unknown"
    assert night(lake, write_dumps(0)) == ("ok", 20)
    write_puts(1)
    assert night(lake, write_dumps(1)) == ("ok", 20)


@pytest.mark.parametrize("nights_later", [0, 1], ids=["before the puts", "after the puts"])
def test_only_stated_quiet_days_need_no_puts(lake, nights_later):
    write_puts(4)
    lake.ingest(write_dumps(3), time_zone="UTC")
    verdicts = [night(lake, write_dumps(day + nights_later)) for day in (4, 4, 6, 7)]
    assert verdicts == [("ok", 20), ("ok", 20), ("ok", 0), ("unknown", 0)]


def test_a_lake_learns_that_its_weekends_have_no_puts(spark, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    for day in (3, 4, 7, 8, 9, 10, 11):
        write_puts(day)
    with cw.lake(tmp_path / "lake", spark=spark, create=True) as lake:
        lake.ingest(write_dumps(3), time_zone="UTC")
        verdicts = [night(lake, write_dumps(day))[0] for day in (11, 13, 14)]
    assert verdicts == ["ok", "ok", "unknown"]


def test_the_retry_of_a_job_that_also_restates_is_ok(lake):
    write_puts(0)
    night(lake, write_dumps(0))
    write_puts(0, 7, count=2)
    write_puts(1)
    first, retry = (night(lake, write_dumps(2)) for _ in range(2))
    assert (first[0], retry) == ("ok", first)


def test_a_backlog_that_arrives_does_not_make_an_empty_day_ok(lake):
    write_puts(0, 19, count=4)
    write_channel_event(at(0, 18), is_running=False)
    assert night(lake, write_dumps(0)) == ("harm", 0)
    write_channel_event(at(1, 2), is_running=True)
    for _ in range(2):
        assert night(lake, write_dumps(1)) == ("unknown", 4)


def test_the_events_of_a_later_day_are_not_a_retry(lake):
    write_puts(0)
    dumps = write_dumps(0)
    assert night(lake, dumps) == ("ok", 20)
    write_channel_event(at(1, 12), is_running=True)
    for _ in range(2):
        assert night(lake, dumps) == ("unknown", 0)
