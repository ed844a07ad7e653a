"""`clwl daily`: retries, quarantines, missing inputs and the user's gates."""

import json
import re
import shutil
import sys
from contextlib import chdir
from html import escape
from pathlib import Path

import pytest
from structlog.testing import capture_logs
from support.kills.writes import watching_writes

import clwl_spark as cw
from clwl_spark.cli import main
from clwl_spark.lakehouse import daily

pytestmark = [pytest.mark.full, pytest.mark.slow]

DUMP = """\
* Script generated on 2026-03-0{day} at 06.00.00
* Queue manager name: QM1
ALTER QMGR REPOS(K)
DEFINE CHANNEL(K.QM1) CHLTYPE(CLUSRCVR) CLUSTER(K) CONNAME('qm1(1414)')
DEFINE QLOCAL(GOOD)
* Queue manager name: QM2
DEFINE CHANNEL({channel}) CHLTYPE(CLUSRCVR) CLUSTER(K) CONNAME('qm2(1414)')
"""
BOTH = ("--topology=dump.mqsc", "--records=puts.csv")


def write_day(day, *queues, is_broken=False):
    Path("dump.mqsc").write_text(DUMP.format(day=day, channel="K.QM1" if is_broken else "K.QM2"))
    rows = (f"QM1,2026-03-0{day}T09:00:0{n}Z,{x}\n" for n, x in enumerate(queues))
    Path("puts.csv").write_text("qmgr,put_time,object_name\n" + "".join(rows))


@pytest.fixture(scope="module")
def first_day(spark, tmp_path_factory):
    """A folder with a lake that has had only a topology, and then only one failing put."""
    with chdir(folder := tmp_path_factory.mktemp("daily")):
        write_day(1, "OLD.TYPO")
        with cw.lake("lake", spark=spark, create=True) as lake:
            jobs = [lake.daily("dump.mqsc"), lake.daily(records="puts.csv")]
    assert [(job.verdict, job.failed) for job in jobs] == [("unknown", True), ("harm", True)]
    return folder


@pytest.fixture
def job(first_day, tmp_path, monkeypatch, capsys):
    monkeypatch.chdir(shutil.copytree(first_day, tmp_path / "copy"))

    def run(*options, lake="lake"):
        code = main(["daily", *options, "--lake", lake, "--json"])
        return code, json.loads(capsys.readouterr().out or "null")

    return run


def test_retries_after_each_step_store_the_day_once_and_report_it(job, monkeypatch):
    write_day(2, "GOOD", "TYPO", "TYPO")
    with Path("dump.mqsc").open("a") as dump:
        dump.write("DEFINE QLOCAL(SPARE)\n")
    step = daily._step
    for failing in ("validate", "load", "route", "restate", "validate outcomes", "summary"):
        with monkeypatch.context() as patch:
            patch.setattr(daily, "_step", lambda x, y, at=failing: 1 / 0 if y == at else step(x, y))
            assert job(*BOTH) == (3, None)
    code, done = job(*BOTH, "--report=pages")
    assert (code, done["verdict"], done["route"]["messages"]) == (1, "harm", 0)
    assert [(x["cause_object"], x["not_arrived"]) for x in done["causes"]] == [("TYPO", 2)]
    assert Path(done["report"]).is_file()
    with cw.lake("lake") as lake:
        assert [lake.table(x).count() for x in ("snapshots", "outcomes", "hops")] == [2, 4, 4]
    assert len(job("--since=2026-03-01")[1]["causes"]) == 2


def write_gate(sql):
    rule = {"id": "ours", "title": "Ours.", "sql": sql}
    Path("gates.yml").write_text(json.dumps({"suite": "ours", "rules": [rule]}))
    return "--gates=gates.yml"


def headline_of(report):
    saved = re.search(r'id="saved">(.*?)</script>', Path(report).read_text())[1]
    return json.loads(saved)["traffic"]


@pytest.mark.core
def test_the_report_of_a_job_is_not_ok_if_a_gate_has_failed(job):
    write_day(2, "GOOD")
    code, done = job(*BOTH, write_gate("SELECT 1 FROM traffic"), "--report=pages")
    headline = headline_of(done["report"])
    assert (code, headline["verdict"]) == (1, "unknown")
    assert headline["verdict_text"] == done["verdict_text"]


def test_the_report_of_a_job_is_not_ok_if_its_delivery_was_rejected(job):
    delivery = (*BOTH, "--feed=f", "--period=2026-03-02", "--report=pages")
    write_day(2, "GOOD", "GOOD")
    code, done = job(*delivery)
    assert (code, headline_of(done["report"])["verdict"]) == (0, "ok")
    write_day(2, "GOOD")
    assert job(*delivery)[0] == 2
    assert headline_of(done["report"])["verdict"] == "unknown"


@pytest.mark.core
def test_a_job_that_stops_does_not_leave_the_last_jobs_report(job):
    write_day(2, "GOOD")
    code, done = job(*BOTH, "--report=pages")
    page = Path(done["report"])
    healthy = page.read_text()
    assert (code, headline_of(page)["verdict"]) == (0, "ok")
    for missing in ("--records=missing.csv", "--topology=missing.mqsc"):
        page.write_text(healthy)
        assert job(missing, "--report=pages")[0] == 2
        assert "<p>UNKNOWN: " in page.read_text()


def test_a_job_without_any_puts_reports_its_verdict(job):
    write_day(2)
    _, done = job("--topology=dump.mqsc", "--report=pages", lake="new")
    assert escape(done["verdict_text"]) in Path(done["report"]).read_text()


@pytest.mark.core
def test_the_report_of_a_job_shows_its_harm_although_the_cause_is_repaired(job):
    write_day(2, "LATE")
    Path("dump.mqsc").write_text(DUMP.format(day=3, channel="K.QM2").replace("GOOD", "LATE"))
    code, done = job(*BOTH, "--report=pages")
    assert (code, done["verdict"], headline_of(done["report"])["verdict"]) == (1, "harm", "harm")


@pytest.mark.core
def test_other_days_do_not_dilute_a_gate_on_the_puts_of_the_job(job):
    gate = write_gate(
        "SELECT 1 FROM traffic HAVING sum(IF(is_harm, messages, 0)) > sum(messages) / 2"
    )
    write_day(3, *["GOOD"] * 5)
    assert job(*BOTH, gate)[0] == 0  # The first day's failure is not this job's.

    write_day(2, "TYPO")
    earlier_day = ("--records=puts.csv", "--feed=f", "--period=2026-03-02", "--fail-on=never")
    assert job(*earlier_day, gate)[0] == 1
    assert job(*earlier_day, gate, "--since=all")[0] == 0


@pytest.mark.core
def test_a_failed_job_alerts_once_with_the_same_keys_whatever_failed(job):
    Path("notify.py").write_text("open('notified', 'a').write(input() + '\\n')")
    hook = f"--on-failure={sys.executable} notify.py"
    write_day(2, "GOOD")
    assert job(*BOTH, hook)[0] == 0
    write_day(3, "TYPO")
    assert job(*BOTH, hook)[0] == 1
    write_day(4, "TYPO", is_broken=True)
    assert job(*BOTH, hook)[0] == 1
    assert job(hook, write_gate("SELECT missing FROM queues"), "--topology=nowhere")[0] == 2

    lines = Path("notified").read_text().splitlines()
    harmed, quarantined, stopped = map(json.loads, lines)
    assert harmed.keys() == quarantined.keys() == stopped.keys()
    assert [gate["gate"] for gate in quarantined["failed_gates"]] == ["channel-of-two"]
    assert (quarantined["verdict"], quarantined["failures"]) == ("unknown", [])
    assert (harmed["verdict"], harmed["failures"][0]["names"]) == ("harm", ["TYPO"])
    assert (stopped["verdict"], "nowhere" in stopped["error"]) == ("unknown", True)
    assert max(map(len, lines)) < 5_000


@pytest.mark.core
def test_a_gate_on_a_misspelled_queue_fails_the_job_after_routing(job):
    write_day(2, "GOOD")
    gate = write_gate("SELECT qmgr FROM queues WHERE queue = 'GODO' AND NOT put_enabled")
    code, done = job(*BOTH, gate)
    assert (code, done["verdict"], done["route"]["outcomes"]) == (2, "unknown", 1)


@pytest.mark.core
@pytest.mark.usefixtures("job")
def test_python_logs_the_notes_that_the_command_line_prints(spark, capsys):
    write_day(2, "GOOD")
    with Path("dump.mqsc").open("a") as dump:
        dump.write("DEFINE QLOCAL(BROKEN) CLWLRANK(99)\n")
    shutil.copytree("lake", "twin")
    main(["daily", *BOTH, "--lake=twin", "--quiet"])
    printed = [line for line in capsys.readouterr().err.splitlines() if "dump.mqsc" in line]
    with cw.lake("lake", spark=spark) as lake, capture_logs() as logs:
        lake.daily("dump.mqsc", "puts.csv")
    assert printed
    with_keywords = {line.replace("--time-zone", "time_zone=") for line in printed}
    assert with_keywords <= {log.get("why") for log in logs}


@pytest.mark.core
def test_a_quarantine_fails_the_job_after_routing(job):
    write_day(2, "GOOD", is_broken=True)
    code, done = job(*BOTH)
    assert (code, done["verdict"], done["route"]["outcomes"]) == (1, "unknown", 1)


def test_puts_are_rejected_if_the_only_snapshot_is_quarantined(job):
    write_day(2, "GOOD", is_broken=True)
    code, done = job(*BOTH, lake="new")
    assert (code, done["verdict"], done["rejections"]) == (1, "unknown", {"NO_SNAPSHOT": 1})


@pytest.mark.core
def test_an_invalid_gate_of_the_user_stops_the_job_before_routing(job):
    write_day(2, "GOOD")
    found, done = job(*BOTH, write_gate("SELECT missing FROM queues"))
    assert (found, cw.lake("lake").table("outcomes").count()) == (2, 1)
    assert done is None


@pytest.mark.core
@pytest.mark.parametrize(
    "option",
    [
        "--hops=0",
        "--since=soon",
        "--time-zone=Mars",
        "--report=puts.csv",
        "--records=-",
        "--accept-file=missing",
    ],
)
def test_an_invalid_option_of_any_step_writes_nothing(job, option):
    assert job(*BOTH, option, lake="new") == (2, None)
    assert not Path("new").exists()


@pytest.mark.core
def test_an_internal_error_exits_with_3_and_the_retry_reports_the_day(job):
    def crash(_lake, _table):
        raise ZeroDivisionError

    write_day(2, "GOOD", "TYPO", "TYPO")
    with watching_writes(after=crash):
        assert job(*BOTH) == (3, None)
    code, done = job(*BOTH)
    assert (code, done["verdict"], done["route"]["messages"]) == (1, "harm", 3)
    assert [(row["cause_object"], row["not_arrived"]) for row in done["causes"]] == [("TYPO", 2)]
