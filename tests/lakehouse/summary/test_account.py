"""Every reader gives the same account of a period, and some job reports every failure."""

import json
import shutil
import sys
from contextlib import chdir
from pathlib import Path

import pytest
from pyspark.errors import AnalysisException
from support.estates.nightly import (
    XMITQ_DEPTH,
    at,
    write_channel_event,
    write_dumps,
    write_put_inhibited_event,
    write_puts,
)
from support.kills.writes import killed_before
from support.lakes.served_lakes import serving

import clwl_spark as cw
from clwl_spark.cli import main
from clwl_spark.lakehouse.store.lake import Lake
from clwl_spark.tables import LEDGER
from clwl_spark.time_options import TimeSpan
from clwl_spark.tools.metrics.metrics import read_lake_metrics

pytestmark = [pytest.mark.full, pytest.mark.slow]

NO_DISABLED_QUEUE = "SELECT queue FROM queues WHERE NOT put_enabled"


@pytest.fixture(scope="module")
def healthy_monday(spark, tmp_path_factory):
    folder = tmp_path_factory.mktemp("account")
    with chdir(folder), cw.lake("lake", spark=spark, create=True) as lake:
        write_puts(0)
        lake.daily(write_dumps(0), "records", fail_on="unknown").raise_if_failed()
    return folder


@pytest.fixture
def lake(healthy_monday, spark, tmp_path, monkeypatch):
    monkeypatch.chdir(shutil.copytree(healthy_monday, tmp_path / "copy"))
    with cw.lake(Path("lake").absolute(), spark=spark) as opened:
        yield opened


def write_gate(sql):
    rule = {"id": "ours", "title": "Our rule.", "sql": sql}
    Path("gate.yml").write_text(json.dumps({"suite": "ours", "rules": [rule]}))
    return "gate.yml"


def kinds(doubts):
    return {doubt["kind"] for doubt in doubts} - {"FAILED_GATES"}


def every_doubt(lake):
    """Leave one doubt of each of five kinds, and return their kinds."""
    write_put_inhibited_event(at(0, 9.1))
    file = write_puts(1)
    file.write_text(file.read_text().replace(f"{at(1, 0):%F}T", "n/a ", 10))
    job = lake.daily(write_dumps(1, put="DISABLED"), "records", gates=write_gate(NO_DISABLED_QUEUE))
    of_job = {"REJECTED_RECORDS", "RECORDED_FAILURES", "QUARANTINED"}
    assert (job.verdict, kinds(job.doubts)) == ("unknown", of_job)

    lake.ingest(write_dumps(0, 8, put="DISABLED"), snapshot="eight", valid_from="captured")
    lake.ingest(write_dumps(0, 12), snapshot="noon", valid_from="captured")
    lake.load(write_puts(0, 13, count=40))
    return of_job | {"STALE", "NOT_ROUTED"}


def healthy(lake):
    assert lake.daily(write_dumps(1), write_puts(1)).verdict == "ok"
    return set()


def overflow_is_learned_later(lake):
    write_channel_event(at(0, 18), is_running=False)
    write_puts(0, 19)
    assert lake.daily(records="records").to_json()["progress"]["waiting"] == 20
    write_channel_event(at(1, 2), is_running=True)
    write_puts(1)
    job = lake.daily(write_dumps(1), "records")
    assert (job.verdict, job.progress["failed"], job.doubts) == ("harm", 20 - XMITQ_DEPTH, [])
    return set()


@pytest.mark.parametrize(
    ("state", "verdict"),
    [
        pytest.param(every_doubt, "unknown", marks=pytest.mark.core),
        (healthy, "ok"),
        (overflow_is_learned_later, "harm"),
    ],
)
def test_every_reader_has_the_same_verdict_and_doubts(lake, capsys, monkeypatch, state, verdict):
    def command(*arguments):
        capsys.readouterr()
        main([*arguments, "--lake=lake", "--json"])
        return json.loads(capsys.readouterr().out)

    expected = state(lake)
    documents = {"report": command("report", "--out=pages")}
    monkeypatch.setattr("clwl_spark.tools.explorer.server._warm_up", lambda _: None)
    with serving(lake.tables.spark, lake.tables.root) as explorer:
        documents["explorer"] = explorer.get("traffic")
    documents["incident"] = command(
        "incident", "--object=ORDERS", f"--since={at(0, 7):%FT%TZ}", f"--until={at(2, 0):%F}"
    )
    for reader, document in documents.items():
        assert (document["verdict"], kinds(document["doubts"])) == (verdict, expected), reader

    # A diagnosis is about the present.
    assert command("diagnose")["verdict"] == ("unknown" if expected else "ok")

    arrivals = command("ask", "arrivals")
    assert (kinds(arrivals["doubts"]), bool(arrivals["note"])) == (expected, bool(expected))
    assert any(row["failed"] for row in arrivals["rows"]) == (verdict == "harm")
    assert kinds(lake.view("doubts").collect()) == expected

    gauges = {
        metric.name: [sample.labels for sample in metric.samples if sample.value]
        for metric in read_lake_metrics(lake.tables.during(TimeSpan(at(0, 0)))).figures
    }
    assert gauges["clwl_verdict"] == [{"verdict": verdict}]
    assert kinds(gauges["clwl_doubts"]) == expected

    gates = command("validate", "--outcomes", "--gates", write_gate("SELECT kind FROM doubts"))
    assert (bool(gates["errors"]), bool(gates["warnings"])) == (bool(expected), verdict != "ok")
    assert kinds(lake.table("stored_doubts").collect()) == expected

    routed = command("route", "--hops=8")
    # The new puts are routed with the stale ones, which then meet the disabled queue.
    assert routed["verdict"] == ("harm" if "STALE" in expected else verdict)
    # That also explains the failure which MQ recorded.
    assert kinds(routed["doubts"]) == expected - {"NOT_ROUTED", "STALE", "RECORDED_FAILURES"}


@pytest.mark.core
def test_a_reader_who_may_not_read_a_table_gets_its_answer_with_a_doubt(lake, monkeypatch, capsys):
    read = Lake.in_memory

    def read_if_granted(self, table, *arguments, **options):
        if table == "data_changes":
            raise AnalysisException("permission denied")
        return read(self, table, *arguments, **options)

    monkeypatch.setattr(Lake, "in_memory", read_if_granted)
    assert main(["ask", "arrivals", f"--lake={lake.tables.root}", "--json"]) == 0
    answer = json.loads(capsys.readouterr().out)
    assert answer["rows"][0]["arrived"] == 20
    assert kinds(answer["doubts"]) == {"NOT_CHECKED"}


@pytest.mark.parametrize("is_hidden", [False, True])
def test_a_reader_who_may_not_read_the_traffic_gets_no_answer(lake, monkeypatch, capsys, is_hidden):
    exists = Lake.exists

    def exists_if_granted(self, table):
        if table == "traffic" and not is_hidden:
            raise AnalysisException("permission denied")
        return table != "traffic" and exists(self, table)

    monkeypatch.setattr(Lake, "exists", exists_if_granted)
    assert main(["ask", "arrivals", f"--lake={lake.tables.root}", "--json"]) > 1
    assert "arrived" not in capsys.readouterr().out


def test_changes_before_a_date_are_flagged_and_left_to_the_next_job(lake):
    files = [write_puts(1, queue="TYPO"), write_puts(2)]
    limited = lake.daily(records=files, since=at(2, 0))
    assert (limited.verdict, limited.omits_changes) == ("ok", True)
    following = lake.daily()
    assert (following.verdict, following.omits_changes) == ("harm", False)


@pytest.mark.usefixtures("lake")
def test_fail_on_turns_the_verdict_into_an_exit_code_and_a_notification():
    Path("notify.py").write_text("open('notified', 'a').write(input() + '\\n')")
    hook = f"--on-failure={sys.executable} notify.py"

    def exit_code(verdict):
        return main(["daily", "--lake=lake", "--records=records", f"--fail-on={verdict}", hook])

    write_put_inhibited_event(at(0, 9.1))
    assert [exit_code("harm"), exit_code("unknown"), exit_code("ok")] == [0, 1, 2]
    write_puts(1, queue="TYPO")
    assert exit_code("harm") == 1
    notified = map(json.loads, Path("notified").read_text().splitlines())
    assert [document["verdict"] for document in notified] == ["unknown", "harm"]


def test_the_next_days_job_reports_what_a_killed_job_changed(lake):
    write_channel_event(at(0, 18), is_running=False)
    write_puts(0, 19)
    lake.daily(records="records")
    write_channel_event(at(1, 2), is_running=True)
    # A view cannot be read from within the ledger's commit, which holds its lock.
    with killed_before(lambda table: table != LEDGER.name and has_failed_puts(lake)) as kill:
        lake.daily(records="records")
    assert kill.happened

    job = lake.daily(records=write_puts(1)).to_json()
    assert job["progress"]["failed"] == 20 - XMITQ_DEPTH


def has_failed_puts(lake):
    return not lake.view("puts").where("progress = 'failed'").isEmpty()
