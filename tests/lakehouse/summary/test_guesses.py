"""Results that rest on a guess or on a quarantined snapshot are unknown."""

import json
from datetime import UTC, datetime
from pathlib import Path

import pandas as pd
import pytest
from support.estates.nightly import write_dumps, write_puts

import clwl_spark as cw

pytestmark = [pytest.mark.full, pytest.mark.slow]


@pytest.fixture
def lake(spark, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    with cw.lake(tmp_path / "lake", spark=spark, create=True) as opened:
        yield opened


def write_gate(sql, **options):
    rule = {"id": "ours", "title": "Our rule.", "sql": sql}
    Path("gate.yml").write_text(json.dumps({"suite": "ours", "rules": [rule], **options}))
    return "gate.yml"


@pytest.mark.core
def test_a_failure_in_the_repeated_hour_is_unknown_unless_it_fails_in_both(lake):
    for hour, put in ((0, "DISABLED"), (1, "ENABLED")):
        queue = {"qmgr": "A", "queue": "Q", "qtype": "QLOCAL", "cluster": "", "put": put}
        queues = pd.DataFrame([queue, queue | {"queue": "OFF", "put": "DISABLED"}])
        start = datetime(2026, 10, 25, hour, tzinfo=UTC)
        tables = {"queue_managers": pd.DataFrame({"qmgr": ["A"]}), "queues": queues}
        lake.ingest_frames(tables, f"at{hour}", valid_from=start)

    def verdict(*names):
        rows = "".join(f"A,2026-10-25 02:30:00,{name}\n" for name in names)
        Path("puts.csv").write_text(f"qmgr,put_time,object_name\n{rows}")
        options = {"feed": "puts", "period": "2026-10-25", "time_zone": "Europe/Paris"}
        return lake.daily(records="puts.csv", **options).verdict

    assert [verdict("Q"), verdict("Q", "OFF")] == ["unknown", "harm"]


def test_an_outage_that_one_of_two_undated_statuses_shows_is_unknown(lake):
    dumps = write_dumps(0)
    running = (dumps / "SHOP.txt").read_text()
    (dumps / "SHOP-other.txt").write_text(running.replace("RUNNING", "RETRYING"))
    job = lake.daily(dumps, write_puts(0), time_zone="UTC")
    assert (job.verdict, job.progress["waiting"]) == ("unknown", 0)
    assert lake.daily(dumps, write_puts(0, 10, queue="TYPO")).verdict == "harm"


def results_by_day(lake):
    """Return the messages by day and progress, after checking that the views agree."""
    results = []
    for name, count in (
        ("traffic", "messages"),
        ("puts", "copies"),
        ("dispositions_per_hour", "messages"),
    ):
        rows = lake.view(name).groupBy("put_date", "progress").sum(count).collect()
        results.append({(day.day, progress): messages for day, progress, messages in rows})
    assert results[1:] == results[:-1]
    return results[0]


@pytest.mark.core
def test_the_puts_of_a_quarantined_snapshot_are_unknown_until_it_is_valid(lake):
    gate = write_gate("SELECT queue FROM queues WHERE NOT put_enabled")
    lake.daily(write_dumps(0), write_puts(0), time_zone="UTC")
    dumps = write_dumps(1, put="DISABLED")
    job = lake.daily(dumps, write_puts(1), gates=gate, report="pages")
    assert (job.verdict, job.failed, job.progress["arrived"]) == ("unknown", True, 0)
    assert results_by_day(lake) == {(4, "arrived"): 20, (5, "unknown"): 20}
    shares = lake.view("host_shares").where("put_date = '2026-05-05'")
    assert shares.groupBy().sum("arrived", "failed").first() == (0, 0)

    write_gate("SELECT queue FROM queues WHERE NOT put_enabled", quarantine=False)
    assert lake.daily(dumps, gates=gate).verdict == "harm"
    assert results_by_day(lake) == {(4, "arrived"): 20, (5, "failed"): 20}


@pytest.mark.core
def test_a_failed_gate_is_named_and_is_no_doubt_about_the_counts(lake):
    gate = write_gate("SELECT qmgr FROM traffic", scope="outcomes")
    job = lake.daily(write_dumps(0), write_puts(0), gates=gate, time_zone="UTC")
    assert (job.failed, job.verdict) == (True, "unknown")
    assert str(job).startswith("GATE FAILED")
    assert "ours" in job.to_json()["verdict_text"]
