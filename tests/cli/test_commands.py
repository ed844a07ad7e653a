import json
import os
import re
import shlex
import signal

import pytest
from support.lakes.demo_lake import DEMO_LAKE, demo_folder
from support.output.screens import lines_of
from support.random_cases.worlds import put_rows

from clwl_spark.cli import main
from clwl_spark.cli.screen.route import run_summary_table
from clwl_spark.lakehouse.route import run as routing
from clwl_spark.lakehouse.runs.run_record import RunSummary
from clwl_spark.lakehouse.store.lake import Lake
from clwl_spark.spark import doctor
from clwl_spark.spark.doctor import Check
from clwl_spark.tables import DELTA_TABLES, MAIN_TABLES, SNAPSHOTS

pytestmark = pytest.mark.full

SIZES = ["--qmgrs", "6", "--queues", "4", "--instances", "2", "--messages", "300"]


def document(capsys, words, exit_code=0):
    capsys.readouterr()
    assert main([*words, "--json"]) == exit_code
    return json.loads(capsys.readouterr().out)


@pytest.fixture(scope="module")
def lake(spark, tmp_path_factory):  # noqa: ARG001  (its session is used)
    folder = tmp_path_factory.mktemp("generated") / "lake"
    assert main(["generate", "--lake", str(folder), *SIZES, "--unknown", "0.2", "--quiet"]) == 0
    return folder


def test_a_lake_is_generated_once(capsys, lake):
    assert main(["generate", "--lake", str(lake), *SIZES]) == 2
    assert "already has messages" in capsys.readouterr().err


def test_a_cluster_that_was_ingested_is_not_generated_over(capsys, spark, tmp_path):
    lake = Lake(spark, str(tmp_path))
    lake.create([SNAPSHOTS])
    put_rows(lake, "snapshots", [{"snapshot_id": "S1", "source": "exports"}])
    assert main(["generate", "--lake", lake.root, *SIZES]) == 2
    assert "already has snapshots" in capsys.readouterr().err


def test_route_prints_one_document_and_logs_to_standard_error(capsys, lake):
    assert main(["route", "--hops=0", "--lake", str(lake), "--json"]) == 0
    shown = capsys.readouterr()
    summary = json.loads(shown.out)
    assert summary["messages"] == summary["outcomes"] == 300
    assert summary["rejected"] == summary["out_of_order"] == 0
    assert sum(summary["by_reason"].values()) == 300
    assert set(summary["by_reason"]) == {"0", "2085"}
    assert (summary["snapshots"], summary["quarantined"]) == (["S1"], [])
    assert summary["verdict"] == "unknown"
    lines = [json.loads(line) for line in shown.err.splitlines()]
    assert {line["command"] for line in lines} == {"route"}
    (last,) = [line for line in lines if line["event"] == "routed"]
    assert last["run_id"] == summary["run_id"]

    assert main(["route", "--lake", str(lake)]) == 0
    shown = capsys.readouterr().out
    assert "messages per second" in shown
    assert document(capsys, ["route", "--lake", str(lake)])["messages"] == 0


@pytest.mark.quick
def test_reasons_are_named_in_the_summary():
    summary = RunSummary("r", 7, 7, by_reason={"2085": 4, "0": 3}, seconds=2.0)
    lines = [x.split() for x in lines_of(run_summary_table(summary))]
    assert ["0", "MQRC_NONE", "3"] in lines
    assert ["2085", "MQRC_UNKNOWN_OBJECT_NAME", "4"] in lines


def test_the_lakes_algorithm_cannot_be_changed(capsys, lake):
    main(["route", "--lake", str(lake), "--quiet"])
    assert main(["route", "--lake", str(lake), "--algorithm", "v7"]) == 2
    assert "first routed with algorithm v9" in capsys.readouterr().err


@pytest.mark.slow
@pytest.mark.fault(26)
def test_following_ends_after_the_batch_in_hand(capsys, lake, monkeypatch):
    def follow(_lake, _options, poll_seconds, stop, progress, around):
        assert poll_seconds == 0.5
        progress("routing", 0, 1)
        one = RunSummary("one", messages=3, outcomes=3)
        around.finish(one)
        yield one
        assert not stop()
        os.kill(os.getpid(), signal.SIGTERM)
        assert stop()
        two = RunSummary("two", messages=4, outcomes=4)
        around.finish(two)
        yield two

    monkeypatch.setattr(routing, "follow", follow)
    before = signal.getsignal(signal.SIGINT), signal.getsignal(signal.SIGTERM)
    totals = document(
        capsys, ["route", "--lake", str(lake), "--follow", "--poll=500ms", "--hops=0"]
    )
    counts = {"runs": 2, "messages": 7, "outcomes": 7, "rejected": 0, "out_of_order": 0}
    assert totals.pop("verdict_text") == totals["run"]["verdict_text"]
    assert totals.pop("run")["verdict"] == "unknown"
    assert totals == counts | {"engine": "embedded", "verdict": "unknown", "assumption": ""}
    assert (signal.getsignal(signal.SIGINT), signal.getsignal(signal.SIGTERM)) == before


@pytest.mark.usefixtures("spark")
def test_a_folder_without_messages_is_bad_input(capsys, tmp_path):
    assert main(["route", "--lake", str(tmp_path)]) == 2
    assert "no table 'messages' in" in capsys.readouterr().err


@pytest.mark.usefixtures("spark")
def test_ingest_of_nothing_usable_is_bad_input(capsys, tmp_path):
    words = ["ingest", str(tmp_path / "none.txt"), "--snapshot", "s", "--lake", str(tmp_path / "l")]
    assert main(words) == 2
    assert "no such file or folder" in capsys.readouterr().err


@pytest.mark.core
@pytest.mark.parametrize(("engine", "exit_code"), [("embedded", 0), ("spark", 3)])
def test_doctor_needs_spark_only_if_it_is_the_engine(capsys, monkeypatch, engine, exit_code):
    # An earlier test may have left a session of Spark.
    monkeypatch.setattr("clwl_spark.cli.commands.doctor.is_on_platform", lambda _: False)
    monkeypatch.setattr(doctor, "run_static_checks", list)  # The Java check would start a JVM.
    monkeypatch.setattr(doctor, "check_spark", lambda: Check("engine spark", ok=False, found=""))
    found = document(capsys, ["doctor", "--engine", engine], exit_code)
    passed = {check["name"]: check["ok"] for check in found["checks"]}
    assert passed == {"engine embedded": True, "engine spark": False}
    assert found["ok"] is (exit_code == 0)


@pytest.mark.core
@pytest.mark.usefixtures("spark")
def test_init_creates_the_main_tables_and_ddl_prints_all(capsys, tmp_path):
    statements = document(capsys, ["ddl", "--lake", str(tmp_path)])["ddl"]
    assert [*tmp_path.iterdir()] == []
    assert main(["init", "--lake", str(tmp_path)]) == 0
    created = {x.parent.name for x in tmp_path.glob("*/_delta_log")}
    assert created == {table.name for table in MAIN_TABLES}
    assert statements.keys() == {table.name for table in DELTA_TABLES}


def next_commands(shown):
    """Return the arguments of each command that the demo suggests, by the command's name."""
    lines = shown.partition("Next steps")[2].splitlines()
    commands = [shlex.split(line)[1:] for line in lines if line.lstrip().startswith("clwl ")]
    return {arguments[0]: arguments for arguments in commands}


@pytest.mark.core
@pytest.mark.usefixtures("spark")
def test_demo_is_one_screen_with_three_verdicts_and_next_steps():
    folder = demo_folder()
    shown = (folder / "stdout.txt").read_text(encoding="utf-8")
    assert (folder / "stderr.txt").read_text(encoding="utf-8") == ""
    assert len(shown.splitlines()) <= 35
    results, _, steps = shown.partition("Next steps")
    assert re.findall("^(HARM|OK|UNKNOWN): ", results, re.MULTILINE) == ["HARM", "OK", "HARM"]
    for fact in ("145 of 4,405", "71.4%", "night.mqsc:3"):
        assert fact in results
    assert "restate" not in results  # The sample's rejects are deliberate, and need no repair.
    assert (folder / f"{DEMO_LAKE}-report" / "report.html").is_file()
    assert "report.html" in steps
    commands = next_commands(shown)
    assert list(commands) == ["diagnose", "review", "what-if", "serve"]
    assert commands["serve"] == ["serve", "--lake", DEMO_LAKE]


def test_demo_leaves_other_lakes_alone(capsys, lake):
    assert main(["demo", "--lake", str(lake)]) == 2
    assert "not created by the demo" in capsys.readouterr().err
