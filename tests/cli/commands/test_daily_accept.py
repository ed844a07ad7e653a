"""`clwl daily` is red only for what is new: accepted failures, and a share of rejected rows."""

import json
import shutil
import sys
from contextlib import chdir
from pathlib import Path

import pytest
from support.estates.nightly import at, write_dumps, write_puts

import clwl_spark as cw
from clwl_spark.cli import main
from clwl_spark.tools.metrics.metrics import read_lake_metrics

pytestmark = [pytest.mark.full, pytest.mark.slow]


def write_estate(day, **options):
    """Write a capture in which the gateway's alias PROBE leads to a deleted queue."""
    folder = write_dumps(day, **options)
    with (folder / "HUB.mqsc").open("a") as dump:
        dump.write("DEFINE QALIAS(PROBE) TARGET(GONE) CLUSTER(OUTER)\nDEFINE QLOCAL(DEAD)\n")
        dump.write("ALTER QMGR DEADQ(DEAD)\n")
    return folder


def write_traffic(day):
    write_puts(day)
    write_puts(day, count=5, queue="PROBE")


@pytest.fixture(scope="module")
def monday(spark, tmp_path_factory):
    """A folder with a lake whose first job has accepted the puts to PROBE."""
    folder = tmp_path_factory.mktemp("accept")
    with chdir(folder), cw.lake("lake", spark=spark, create=True) as lake:
        write_traffic(0)
        Path("known").write_text("# The old monitor.\nPROBE@SHOP\n")
        job = lake.daily(write_estate(0), "records", fail_on="unknown", accept_file="known")
        assert (job.failed, job.verdict, job.progress["failed"]) == (False, "ok", 5)
    return folder


@pytest.fixture
def lake(monday, spark, tmp_path, monkeypatch):
    monkeypatch.chdir(shutil.copytree(monday, tmp_path / "copy"))
    with cw.lake(Path("lake").absolute(), spark=spark) as opened:
        yield opened


def statuses(job):
    return [(failure["status"], *failure["names"]) for failure in job["failures"]]


def gauges(lake):
    return {
        metric.name: {(*sample.labels.values(),)[-1]: sample.value for sample in metric.samples}
        for metric in read_lake_metrics(lake.tables).figures
        if metric.samples[0].labels
    }


@pytest.mark.core
def test_a_new_failure_is_notified_and_alerts_but_an_accepted_one_does_not(lake, capsys):
    write_traffic(1)
    write_puts(1, count=1, queue="PAYROLL")
    Path("known").write_text("PROBE@SHOP\nPAYROL@SHOP\n")
    Path("notify.py").write_text("open('notified', 'a').write(input())")
    options = ["--records=records", "--accept-file=known", "--fail-on=harm"]
    assert main(["daily", "--lake=lake", *options, f"--on-failure={sys.executable} notify.py"]) == 1

    job = json.loads(Path("notified").read_text())
    assert statuses(job) == [("new", "PAYROLL"), ("accepted", "PROBE")]
    assert "PAYROLL" in job["verdict_text"]
    screen, notes = capsys.readouterr()
    assert ("PAYROL@SHOP" in notes, "PROBE@SHOP" in notes) == (True, False)
    assert all(failure["key"] in screen for failure in job["failures"])
    metrics = gauges(lake)
    assert metrics["clwl_current_failures"] == {"PAYROLL": 1}
    assert list(metrics["clwl_accepted_failures"]) == ["PROBE"]


def test_a_cause_stays_new_until_a_job_has_reported_it(lake, monkeypatch):
    write_puts(1, count=9, queue="TYPO")
    lake.daily(records="records")
    write_puts(2, count=9, queue="TYPO")
    write_puts(2, count=1, queue="PAYROLL")
    with monkeypatch.context() as killed:
        killed.setattr("clwl_spark.lakehouse.daily.mark_reported", lambda *_: None)
        lake.daily(records="records")
    for attempt in ("after a kill", "rerun"):
        job = lake.daily(records="records").to_json()
        assert statuses(job) == [("new", "PAYROLL"), ("open", "TYPO")], attempt
        assert "PAYROLL" in job["verdict_text"]


def test_a_name_does_not_hide_a_later_cause_but_the_printed_key_accepts_it(lake):
    write_traffic(1)
    dumps = write_estate(1)
    with (dumps / "HUB.mqsc").open("a") as dump:
        dump.write("ALTER QALIAS(PROBE) PUT(DISABLED)\n")
    job = lake.daily(dumps, "records", accept_file="known", fail_on="harm")
    assert (job.failed, statuses(job.to_json())) == (True, [("new", "PROBE")])
    assert not lake.daily(accept=job.failures[0]["key"], fail_on="harm").failed


def test_the_name_of_a_queue_manager_accepts_no_puts_to_a_queue_of_that_name(lake):
    write_puts(1, count=3, queue="PLANT")
    write_puts(1, count=2, queue="OLD")
    job = lake.daily(write_estate(1), "records", accept=["PLANT", "OLD"]).to_json()
    assert statuses(job) == [("new", "PLANT"), ("accepted", "OLD")]
    assert lake.daily(accept=["PLANT@*", "OLD"]).verdict == "ok"
    with pytest.raises(cw.UsageError, match="topology="):
        lake.daily(accept="PLANT")


@pytest.mark.core
def test_every_reader_follows_the_jobs_share_of_rejected_rows(lake, capsys):
    file = write_puts(1, count=100)
    unreadable_time = file.read_text().replace(f"{at(1, 0):%F}T", "n/a ", 1)
    file.write_text(unreadable_time.replace(f"{at(1, 0):%F}T", "2020-01-01T", 1))
    options = ["--records=records", "--accept-file=known", "--set=max_rejected_share=0.02"]
    main(["daily", "--lake=lake", *options, "--json"])

    job = json.loads(capsys.readouterr().out)
    assert (job["verdict"], job["rejections"]) == ("ok", {"NO_SNAPSHOT": 1})
    assert [doubt["kind"] for doubt in job["tolerated"]] == ["REJECTED_PUTS", "REJECTED_RECORDS"]
    assert lake.view("doubts").count() == lake.table("stored_doubts").count() == len(job["doubts"])
    assert gauges(lake)["clwl_verdict"]["ok"] == 1
