"""When a snapshot starts, and what the daily job reports if puts are rejected."""

import gzip
import json
import os
import re
from datetime import UTC, datetime, timedelta
from shlex import split
from zoneinfo import ZoneInfo

import pytest
from support.estates.small_worlds import message
from support.random_cases.worlds import put_rows

from clwl_spark.cli import main
from clwl_spark.errors import IngestError
from clwl_spark.lakehouse.store.lake import Lake
from clwl_spark.lakehouse.stored_snapshots.capture_time import files_time, usable_start
from clwl_spark.snapshots.input_files import find_sources

SIX = datetime(2024, 3, 4, 6, tzinfo=UTC)
MODIFIED = SIX.replace(day=9)
SCRIPT = """* Queue manager name: QM1
ALTER QMGR REPOS(K)
DEFINE CHANNEL(K.QM1) CHLTYPE(CLUSRCVR) CLUSTER(K) CONNAME('qm1.example(1414)')
DEFINE QLOCAL(IN)
"""
DUMP = f"* Script generated on 2024-03-04   at 06.00.00 \n{SCRIPT}"
COLLECTED = [{"qmgr": "QM1", "command": "DISPLAY QMGR ALL", "time": "2024-03-04T06:00:00.000Z"}]


def start_of(folder, *contents, zone=None, earlier=None, base=None):
    for n, content in enumerate(contents):
        path = folder / f"file{n}"
        path.write_bytes(content.encode() if isinstance(content, str) else content)
        os.utime(path, (0, MODIFIED.timestamp()))
    return usable_start(files_time(find_sources([folder]), zone), earlier or {}, base).time


@pytest.mark.parametrize(
    "content",
    [
        DUMP,
        DUMP.replace("\n", "\r\n").encode("utf-16"),
        gzip.compress(DUMP.encode()),
        "* 2024-03-04T07:00:00+01:00\r\n" + SCRIPT,
        json.dumps(COLLECTED, indent=1),
    ],
    ids=["dump", "windows", "gzip", "comment", "collected"],
)
def test_a_snapshot_starts_at_the_latest_time_that_its_files_state(tmp_path, content):
    outdated, invalid = DUMP.replace("03-04", "01-01"), DUMP.replace("03-04", "13-45")
    assert start_of(tmp_path, outdated, content, invalid, SCRIPT) == SIX


def test_the_time_zone_applies_only_to_times_without_one(tmp_path):
    paris = ZoneInfo("Europe/Paris")
    assert start_of(tmp_path, DUMP, zone=paris) == SIX.replace(hour=5)
    assert start_of(tmp_path, json.dumps(COLLECTED), zone=paris) == SIX


def test_files_without_a_time_start_when_they_were_modified(tmp_path):
    assert start_of(tmp_path, SCRIPT) == MODIFIED


def test_a_dump_from_the_future_is_rejected(tmp_path):
    with pytest.raises(IngestError, match="future"):
        start_of(tmp_path, DUMP.replace("2024", "2924"))


def test_a_late_dump_starts_before_newer_snapshots(tmp_path):
    assert start_of(tmp_path, DUMP, earlier={"newer": MODIFIED}) == SIX


@pytest.mark.parametrize(
    ("content", "known"),
    [
        (f"* {datetime.now(UTC) + timedelta(hours=20):%FT%TZ}\n{SCRIPT}", {}),
        (DUMP, {"base": SIX}),
        (DUMP, {"earlier": {"yesterday": SIX}}),
        (SCRIPT, {"earlier": {"yesterday": MODIFIED.replace(day=10)}}),
    ],
    ids=["future", "not after its base", "old dump", "old script"],
)
def test_a_snapshot_with_an_unusable_capture_time_starts_now(tmp_path, content, known):
    assert datetime.now(UTC) <= start_of(tmp_path, content, **known) <= datetime.now(UTC)


@pytest.fixture
def lake(spark, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    (tmp_path / "FILES").write_text(DUMP)
    return Lake(spark, str(tmp_path / "lake"))


@pytest.fixture
def clwl(lake, capsys):
    def run(line, code=0):
        assert main([*split(line), "--lake", lake.root, "--json"]) == code, capsys.readouterr()
        return json.loads(capsys.readouterr().out)

    run("init")
    return run


def put(lake, day, count, name="IN", **values):
    time = SIX.replace(day=day, hour=9, microsecond=750_000)
    rows = [message("QM1", name, 100 * day + n, put_time=time, **values) for n in range(count)]
    put_rows(lake, "messages", rows)


@pytest.mark.full
@pytest.mark.slow
def test_the_printed_commands_repair_a_snapshot_that_starts_too_late(lake, clwl):
    clwl("ingest FILES --snapshot monday --valid-from 2026-12-31T00:00:00Z")
    put(lake, 4, 10)
    routed = clwl("route --hops 8")
    assert (routed["verdict"], routed["rejections"]) == ("unknown", {"NO_SNAPSHOT": 10})
    clwl("validate --outcomes", 1)
    for command in re.findall("`clwl (.*?)`", routed["verdict_text"]):
        clwl(f"{command} --set unchecked_snapshots=reject")
    routed = clwl("route --hops 8")
    assert (routed["verdict"], routed["rejections"]) == ("ok", {})
    assert routed["dispositions"] == [{"disposition": "delivered", "messages": 10}]
    clwl("validate --outcomes")


@pytest.mark.full
def test_one_rejected_put_is_not_ok_and_does_not_hide_harm(lake, clwl):
    clwl("ingest FILES --snapshot monday --valid-from 2024-03-04T06:00:00Z")
    put(lake, 1, 1)
    put(lake, 4, 10)
    assert [clwl("route --hops 8")["verdict"] for _ in range(2)] == ["unknown"] * 2
    clwl("validate --outcomes")
    put(lake, 5, 1, "MISSING")
    routed = clwl("route --hops 8")
    assert routed["verdict"] == "harm"
    assert "NO_SNAPSHOT" in routed["verdict_text"]


@pytest.mark.full
def test_earlier_days_do_not_hide_a_rejected_day(lake, clwl):
    clwl("ingest FILES --snapshot monday --valid-from captured")
    put(lake, 4, 50)
    put(lake, 5, 5, bind="SOMETIMES")
    assert clwl("route")["rejections"] == {"UNKNOWN_BIND": 5}
    assert "5 of 5 puts" in json.dumps(clwl("validate --outcomes", 1))


@pytest.mark.full
@pytest.mark.slow
def test_rejected_duplicates_are_ok(lake, clwl):
    clwl("ingest FILES --snapshot monday --valid-from captured")
    for _ in range(3):
        put(lake, 4, 2)
    routed = clwl("route --hops 8 --duplicates reject")
    assert (routed["verdict"], routed["rejected"]) == ("ok", 4)
    clwl("validate --outcomes")


@pytest.mark.full
@pytest.mark.slow
def test_a_retry_or_an_unchanged_folder_leaves_the_past_alone(lake, clwl):
    clwl("ingest FILES --snapshot monday")
    clwl("ingest FILES --snapshot monday --valid-from captured")
    put(lake, 4, 2)
    assert clwl("route")["outcomes"] == 2
    for name in ("monday", "tuesday", "tuesday", "monday"):
        clwl(f"ingest FILES --snapshot {name} --valid-from captured")
    assert clwl("route")["stale"] == []
