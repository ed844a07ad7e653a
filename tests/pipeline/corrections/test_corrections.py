"""MQ's record of a message decides its result."""

import json
import shutil
from collections import Counter

import pytest
from support.estates.outage_estate import Capture, at, load
from support.kills.writes import killed_after
from support.mq_output.recorded_day import (
    DEAD,
    FULL,
    MORE,
    RECORDED,
    hosts_calls,
    prepare_day,
    received,
    senders_calls,
    sent,
)
from support.reference.records import message_id, number_of, traced_put, write_table, write_trace

import clwl_spark as cw
from clwl_spark.cli import main
from clwl_spark.pipeline.backlogs.release import release_backlogs


def results(lake):
    return {
        number_of(row): (row.progress, row.final_qmgr, row.reason, row.evidence)
        for row in lake.view("puts").collect()
    }


@pytest.fixture(scope="module")
def corrected_day(spark, tmp_path_factory):
    """Return the folder of a lake, and the result of its job."""
    folder = tmp_path_factory.mktemp("corrected")
    with cw.lake(folder / "lake", spark=spark) as lake:
        return folder, lake.daily(records=prepare_day(lake, folder)).to_json()


@pytest.fixture
def lake(corrected_day, spark, tmp_path):
    shutil.copytree(corrected_day[0], tmp_path, dirs_exist_ok=True)
    with cw.lake(tmp_path / "lake", spark=spark) as opened:
        yield opened


@pytest.mark.core
def test_records_decide_the_views_and_the_account(lake, corrected_day):
    _, job = corrected_day
    assert results(lake) == RECORDED
    assert (job["verdict"], job["doubts"]) == ("harm", [])
    assert [job["progress"][name] for name in ("arrived", "waiting", "failed")] == [5, 0, 2]
    evidence = job["basis"]["evidence"]
    assert [evidence[name] for name in ("confirmed", "corrected", "predicted")] == [1, 5, 1]
    totals = lake.view("traffic").groupBy().sum("confirmed", "corrected", "messages")
    assert totals.collect() == [(1, 5, 7)]
    predicted = Counter(row.disposition for row in lake.table("hops").collect() if row.disposition)
    assert predicted == {"delivered": 4, "refused": 1, "waiting": 2}


@pytest.mark.full
@pytest.mark.slow
def test_where_and_diagnose_follow_the_records(lake, tmp_path, capsys):
    for number in (DEAD, FULL, 7):
        progress, qmgr, _, evidence = RECORDED[number]
        capsys.readouterr()
        main(["where", message_id(number).hex(), f"--lake={tmp_path / 'lake'}", "--json"])
        (found,) = json.loads(capsys.readouterr().out)
        assert found["state"] == ("FAILED" if progress == "failed" else "ARRIVED")
        assert (found["hops"][-1]["qmgr"], found["evidence"]) == (qmgr, evidence)

    # The next morning's capture shows no fault, which does not undo the failures.
    Capture(1440, more=MORE).ingest(lake, tmp_path)
    lake.restate()
    causes = lake.diagnose().to_json()["causes"]
    assert {each["object"] for each in causes if each["impact"] == "harm"} == {"LOANS", "OWN"}


def put_inhibited_event(minute):
    document = {
        "eventType": {"value": 44},
        "eventReason": {"value": 2051},
        "eventCreation": {"epoch": int(at(minute).timestamp())},
        "eventData": {"queueMgrName": "GATE", "queueName": "LOANS"},
    }
    return json.dumps(document) + "\n"


@pytest.mark.full
@pytest.mark.slow
def test_unloaded_records_are_undone_and_late_ones_are_reported_once(lake, tmp_path):
    def job(minute, *files):
        """Return the failed messages, and the sizes of the doubts about recorded failures."""
        puts = write_table(tmp_path / f"{minute}.csv", [sent(minute, "EAST")])
        result = lake.daily(records=[puts, *files]).to_json()
        doubts = [doubt for doubt in result["doubts"] if doubt["kind"] == "RECORDED_FAILURES"]
        return result["progress"]["failed"], [doubt["size"] for doubt in doubts]

    assert lake.unload(tmp_path / "hosts.json").needs_restate
    assert job(1500) == (1, [])
    undone = results(lake)
    assert undone[DEAD] == ("arrived", "WEST", 0, "predicted")
    assert undone[6] == ("waiting", "DESK", 0, "predicted")

    events = tmp_path / "events.json"
    events.write_text("".join(map(put_inhibited_event, (115, 125, 600))))
    assert job(1600, tmp_path / "hosts.json", events) == (2, [2, 1])
    assert results(lake).items() > RECORDED.items()
    assert job(1700) == (0, [])


@pytest.mark.full
@pytest.mark.slow
def test_a_killed_correction_is_completed_by_the_next(lake, tmp_path):
    late = write_trace(tmp_path / "late.json", [received(2, "NORTH", "DLQ")])
    lake.load(late)
    assert "STALE" in {row.kind for row in lake.view("doubts").collect()}
    for commits in (2, 3, 4):
        with killed_after(commits):
            release_backlogs(lake.tables)
    release_backlogs(lake.tables)
    assert results(lake) == RECORDED | {2: ("failed", "NORTH", 0, "corrected")}


@pytest.mark.full
@pytest.mark.slow
def test_a_failure_that_two_loads_recorded_outlasts_one_of_them(lake, tmp_path):
    lake.load(write_trace(tmp_path / "both.json", senders_calls() + hosts_calls()))
    lake.unload([tmp_path / "senders.json", tmp_path / "hosts.json"])
    lake.restate()
    assert results(lake) == RECORDED


@pytest.mark.full
@pytest.mark.slow
def test_an_outage_of_unknown_length_is_no_doubt_for_a_recorded_arrival(lake, tmp_path):
    unrecorded = write_table(
        tmp_path / "puts.csv", [traced_put(200, 200, "DESK", "GATE", "ORDERS")]
    )
    lake.load(unrecorded)
    load(lake, tmp_path, events=[(minute, "FRONT.GATE", "RETRYING") for minute in (150, 300)])
    lake.restate()
    assert [(row.kind, row.size) for row in lake.view("doubts").collect()] == [
        ("UNPROVEN_OUTAGE", 1)
    ]
