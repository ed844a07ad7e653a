"""A job judges its own puts, and the other results that it has really changed."""

import json
from pathlib import Path

import pytest
from support.estates.nightly import XMITQ_DEPTH, at, write_channel_event, write_dumps, write_puts

import clwl_spark as cw

pytestmark = [pytest.mark.full, pytest.mark.slow]


@pytest.fixture
def lake(spark, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    with cw.lake(tmp_path / "lake", spark=spark, create=True) as opened:
        yield opened


def deliver(lake, day, *files, feed="orders", topology=None, **options):
    dumps = topology or write_dumps(day)
    period = f"{at(day, 0):%F}"
    return lake.daily(dumps, list(files), feed=feed, period=period, time_zone="UTC", **options)


def result(job):
    return job.verdict, job.progress["arrived"], job.progress["failed"]


@pytest.fixture
def no_failures(tmp_path):
    rule = {"id": "ours", "title": "All arrive.", "sql": "SELECT qmgr FROM traffic WHERE is_harm"}
    file = tmp_path / "gate.yml"
    file.write_text(json.dumps({"suite": "ours", "scope": "outcomes", "rules": [rule]}))
    return file


@pytest.mark.core
def test_a_healthy_day_passes_again_after_a_bad_one_which_stays_bad(lake, no_failures):
    monday = write_puts(0)
    tuesday = write_puts(1), write_puts(1, 10, count=3, queue="TYPO")
    assert result(deliver(lake, 0, monday)) == ("ok", 20, 0)
    assert result(deliver(lake, 1, *tuesday)) == ("harm", 20, 3)

    unchanged = deliver(lake, 0, monday, gates=no_failures)
    assert (result(unchanged), unchanged.failed) == (("ok", 20, 0), False)
    corrected = deliver(lake, 0, write_puts(0, count=21), gates=no_failures)
    assert (result(corrected), corrected.failed) == (("ok", 21, 0), False)
    assert result(deliver(lake, 1, *tuesday)) == ("harm", 20, 3)


def test_files_without_a_feed_get_their_own_verdict_again(lake):
    monday, tuesday = write_puts(0, queue="TYPO"), write_puts(1)
    for _ in range(2):
        assert result(lake.daily(write_dumps(0), monday, time_zone="UTC")) == ("harm", 0, 20)
        assert result(lake.daily(write_dumps(1), tuesday)) == ("ok", 20, 0)


def test_an_empty_day_has_no_counts_and_no_new_warnings(lake):
    deliver(lake, 0, write_puts(0))
    empty = deliver(lake, 1, write_puts(1, count=0), report="pages")
    assert (result(empty), empty.to_json()["new_warnings"]) == (("unknown", 0, 0), [])
    assert "feed orders has no puts" in Path("pages/report.html").read_text()


def test_a_correction_that_harms_the_next_day_fails_and_so_does_its_retry(lake):
    dumps = write_dumps(0)
    deliver(lake, 0, write_puts(0))
    stop = write_channel_event(at(0, 18), is_running=False)
    start = write_channel_event(at(1, 12), is_running=True)
    tuesday = deliver(lake, 1, write_puts(1, count=4), stop, start, topology=dumps)
    assert result(tuesday) == ("ok", 4, 0)

    # Monday's late puts fill the transmission queue, so Tuesday's are refused.
    monday = write_puts(0), write_puts(0, 19, count=XMITQ_DEPTH)
    for _ in range(2):
        assert result(deliver(lake, 0, *monday)) == ("harm", 20 + XMITQ_DEPTH, 4)


@pytest.mark.core
def test_one_feeds_failures_stay_out_of_another_feeds_job(lake, no_failures):
    bad = write_puts(0, 9.005, count=3, queue="TYPO")
    assert result(deliver(lake, 0, bad, feed="probes")) == ("harm", 0, 3)
    healthy = deliver(lake, 0, write_puts(0), gates=no_failures, report="pages")
    assert (result(healthy), healthy.failed) == (("ok", 20, 0), False)
    assert "TYPO" not in Path("pages/report.html").read_text()
    assert result(deliver(lake, 0, bad, feed="probes")) == ("harm", 0, 3)


def test_one_feeds_rejected_rows_stay_out_of_another_feeds_job(lake):
    damaged = write_puts(0, 11)
    damaged.write_text(damaged.read_text().replace(f"{at(0, 0):%F}T", "n/a ", 1))
    assert deliver(lake, 0, damaged, feed="probes").verdict == "unknown"
    assert result(deliver(lake, 0, write_puts(0))) == ("ok", 20, 0)


def test_one_feeds_unroutable_puts_do_not_fail_a_gate_of_another_feed(lake):
    lake.ingest(write_dumps(0), "stated", valid_from=at(0, 6), time_zone="UTC")
    day = f"{at(0, 0):%F}"
    before_the_capture = lake.daily(records=write_puts(0, 2, count=30), feed="probes", period=day)
    assert before_the_capture.to_json()["rejections"] == {"NO_SNAPSHOT": 30}
    healthy = lake.daily(records=write_puts(0), feed="orders", period=day)
    assert (result(healthy), healthy.failed) == (("ok", 20, 0), False)


def test_a_late_file_does_not_bring_back_the_failures_of_the_days_in_between(lake):
    lake.daily(write_dumps(0), write_puts(0), time_zone="UTC")
    assert lake.daily(records=write_puts(1, count=3, queue="TYPO")).verdict == "harm"
    for _ in range(2):
        job = lake.daily(records=[write_puts(0, 15, count=2), write_puts(2)])
        assert result(job) == ("ok", 22, 0)


def test_a_correction_that_makes_other_messages_fail_is_reported(lake):
    dumps = write_dumps(0)
    hub = dumps / "HUB.mqsc"
    definitions = hub.read_text() + "DEFINE QLOCAL({}) CLUSTER(OUTER) DEFBIND(NOTFIXED)\n"
    hub.write_text(definitions.format("LEFT"))
    deliver(lake, 0, write_puts(0), topology=dumps)
    tuesday = write_puts(1, 9, count=3, queue="LEFT"), write_puts(1, 10, count=3, queue="RIGHT")
    assert result(deliver(lake, 1, *tuesday, topology=dumps)) == ("harm", 3, 3)
    hub.write_text(definitions.format("RIGHT"))
    assert result(deliver(lake, 0, write_puts(0), topology=dumps)) == ("harm", 20, 3)


def test_the_next_job_reports_the_failures_of_a_job_that_gave_no_verdict(lake, monkeypatch):
    deliver(lake, 0, write_puts(0))
    with monkeypatch.context() as killed:
        killed.setattr("clwl_spark.lakehouse.daily.mark_reported", lambda *_: None)
        deliver(lake, 0, write_puts(0), write_puts(0, 10, count=3, queue="TYPO"))
    job = deliver(lake, 1, write_puts(1))
    assert (job.verdict, job.progress["failed"]) == ("harm", 3)


def test_messages_that_arrive_late_do_not_bring_back_their_days_failures(lake):
    stop = write_channel_event(at(0, 18), is_running=False)
    monday = write_puts(0), write_puts(0, 10, queue="TYPO"), write_puts(0, 19, count=4)
    assert deliver(lake, 0, *monday, stop).verdict == "harm"
    job = deliver(lake, 1, write_puts(1), write_channel_event(at(1, 2), is_running=True))
    assert (result(job), job.progress["arrived_late"]) == (("ok", 24, 0), 4)
