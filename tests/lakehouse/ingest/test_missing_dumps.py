"""A missing dump deletes nothing, and the same command repairs the day when it arrives."""

import json
import shutil
from contextlib import chdir
from pathlib import Path

import pandas as pd
import pytest
from support.estates.nightly import at, write_puts
from support.estates.nightly_dumps import DUMP_FAULTS, dump_text, list_members, write_capture

import clwl_spark as cw

pytestmark = [pytest.mark.full, pytest.mark.slow]


@pytest.fixture(scope="module")
def monday(spark, tmp_path_factory):
    folder = tmp_path_factory.mktemp("dumps")
    with chdir(folder), cw.lake("lake", spark=spark, create=True) as lake:
        lake.daily(write_capture(0), write_puts(0)).raise_if_failed()
    return folder


@pytest.fixture
def lake(monday, spark, tmp_path, monkeypatch):
    monkeypatch.chdir(shutil.copytree(monday, tmp_path / "copy"))
    with cw.lake(Path("lake").absolute(), spark=spark) as opened:
        yield opened


def ingest(lake, name, **options):
    return lake.ingest("exports", name, **options)


def states(ingested):
    return {capture["qmgr"]: capture["state"] for capture in ingested.captures}


def doubted(lake):
    return [(doubt.kind, doubt.qmgr) for doubt in lake.view("doubts").collect()]


def hosts(lake, snapshot):
    return {row.qmgr for row in lake.table("queues").collect() if row.snapshot_id == snapshot}


@pytest.mark.core
def test_a_dump_that_is_taken_again_repairs_its_day(lake):
    dump = write_capture(1) / "WEST.mqsc"
    dump.unlink()
    job = lake.daily("exports", write_puts(1))
    assert (job.verdict, job.progress["arrived"], job.new_warnings) == ("unknown", 20, [])
    assert doubted(lake) == [("CAPTURE_GAP", "WEST")]
    assert hosts(lake, job.ingest["snapshot_id"]) == {"EAST", "WEST"}

    dump.write_text(dump_text("WEST", at(1, 11)))
    job = lake.daily("exports", "records")
    assert (job.verdict, job.restate["messages"], doubted(lake)) == ("ok", 20, [])
    assert hosts(lake, job.ingest["snapshot_id"]) == {"EAST"}


def test_definitions_keep_their_age_over_several_bad_nights(lake):
    for day, fault in ((1, "error"), (2, "cut"), (2, "cut")):
        DUMP_FAULTS[fault](write_capture(day) / "WEST.mqsc")
        ingested = ingest(lake, f"day{day}")
        assert ingested.snapshot_id == f"day{day}"
        assert [gap["captured_at"][:10] for gap in ingested.captures] == [f"{at(0, 6):%F}"]
    assert hosts(lake, "day2") == {"EAST", "WEST"}
    assert doubted(lake) == [("CAPTURE_GAP", "WEST")]


@pytest.mark.core
def test_a_retirement_is_remembered(lake):
    (write_capture(1) / "WEST.mqsc").unlink()
    assert states(ingest(lake, "tuesday")) == {"WEST": "MISSING"}
    assert ingest(lake, "tuesday", retire="WEST").snapshot_id == "tuesday.r2"
    assert ingest(lake, "tuesday").snapshot_id == "tuesday.r2"
    (write_capture(2) / "WEST.mqsc").unlink()
    ingest(lake, "wednesday")
    assert (hosts(lake, "wednesday"), doubted(lake)) == ({"EAST"}, [])


def test_a_sender_without_any_file_is_kept_because_it_puts(lake):
    for file in write_capture(1).glob("SHOP.*"):
        file.unlink()
    job = lake.daily("exports", write_puts(1))
    assert (job.progress["arrived"], doubted(lake)) == (20, [("CAPTURE_GAP", "SHOP")])


def test_a_retirement_is_a_new_warning_and_no_doubt(lake):
    job = lake.daily(list_members(write_capture(1, ["EAST"])), write_puts(1))
    assert job.verdict == "ok"
    assert "previous.definitions" in [warning["gate"] for warning in job.new_warnings]


@pytest.mark.usefixtures("lake")
def test_puts_are_unknown_without_earlier_definitions(spark):
    DUMP_FAULTS["cut"](write_capture(0, ["EAST"]) / "EAST.mqsc")
    with cw.lake(Path("new").absolute(), spark=spark, create=True) as new:
        job = new.daily("exports", "records")
        assert (job.verdict, job.progress["failed"]) == ("unknown", 0)
        assert [put.disposition for put in new.view("puts").collect()] == ["unknown"] * 20
        assert doubted(new) == [("CAPTURE_GAP", "EAST")]


def test_the_right_files_win_again_after_a_bad_copy_of_them(lake):
    DUMP_FAULTS["cut"](write_capture(0) / "EAST.mqsc")
    assert lake.daily("exports").verdict == "unknown"
    assert lake.daily(write_capture(0)).verdict == "ok"


def test_dumps_that_stop_coming_are_doubted(lake):
    write_capture(1)
    ingest(lake, "tuesday")
    lake.daily(write_capture(2), write_puts(6))
    assert ("CAPTURES_STOPPED", "") in doubted(lake)
    write_capture(6)
    ingest(lake, "sunday")
    assert ("CAPTURES_STOPPED", "") not in doubted(lake)


def test_a_capture_without_any_dump_is_rejected(lake):
    for dump in write_capture(1).glob("*.mqsc"):
        DUMP_FAULTS["error"](dump)
    with pytest.raises(cw.InputError, match="EAST"):
        lake.daily("exports")
    assert lake.table("snapshots").count() == 1


def test_gates_compare_a_plain_ingest_with_the_previous_snapshot(lake):
    (write_capture(1) / "WEST.mqsc").unlink()
    Path("exports/SHOP.txt").unlink()
    dump = Path("exports/SHOP.mqsc")
    dump.write_text(dump.read_text().partition("DEFINE CHANNEL")[0])
    lake.ingest("exports", "plain", retire="WEST", accept="SHOP")
    sql = "SELECT qmgr, queue FROM queues_before EXCEPT SELECT qmgr, queue FROM queues"
    rules = [{"id": on, "title": "Ours.", "sql": sql, "runs_on": on} for on in ("any", "spark")]
    Path("ours.yml").write_text(json.dumps({"suite": "ours", "rules": rules}))
    results = lake.validate(gates="ours.yml").results
    failing = {result["gate"]: [row.get("qmgr") for row in result["rows"]] for result in results}
    assert failing["any"] == failing["spark"] == failing["previous.definitions"] == ["WEST"]
    assert failing["previous.receivers"] == failing["previous.status"] == ["SHOP"]


def test_frames_keep_a_queue_manager_that_a_status_names(lake):
    status = {"qmgr": "SHOP", "channel": "K.WEST", "chltype": "CLUSSDR", "remote_qmgr": "WEST"}
    tables = {
        "queue_managers": pd.DataFrame({"qmgr": ["SHOP", "HUB", "EAST"]}),
        "channel_status": pd.DataFrame([status | {"status": "INACTIVE"}]),
    }
    # The others have lost their channels and queues, which they keep too.
    gaps = dict.fromkeys(["SHOP", "HUB", "EAST"], "CUT") | {"WEST": "MISSING"}
    for is_first in (True, False):
        stored = lake.ingest_frames(tables, "frames", valid_from=at(1, 6))
        assert (states(stored), stored.changed) == (gaps, is_first)
    assert hosts(lake, "frames") == {"EAST", "WEST"}
