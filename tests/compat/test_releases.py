"""The lakes that a release stored keep opening."""

import json
import tarfile
from pathlib import Path

import pytest
from compat import release_lake

from clwl_spark.cli import main

pytestmark = pytest.mark.core

RELEASES = Path(__file__).with_name("releases")
FORMAT_1 = Path(__file__).parents[1] / "pipeline" / "golden"


def unpacked(archive, folder):
    with tarfile.open(archive) as files:
        files.extractall(folder, filter="data")
    return folder / "lake"


@pytest.mark.usefixtures("spark")
@pytest.mark.parametrize("archive", sorted(RELEASES.glob("*.tar.xz")), ids=lambda x: x.name)
def test_a_lake_of_a_release_opens_whole_and_routing_continues(archive, tmp_path):
    lake = unpacked(archive, tmp_path)
    expected = json.loads((tmp_path / "expected.json").read_text())
    for command in (["state", "verify"], ["metrics"], ["upgrade"]):
        assert main([*command, "--lake", str(lake)]) == 0
    assert release_lake.row_counts(lake) == expected["rows"]
    assert release_lake.route_the_same_puts_again(lake) == expected["outcomes"]
    assert main(["state", "verify", "--lake", str(lake)]) == 0
    assert main(["restate", "--from", "2026-01-01", "--lake", str(lake)]) == 0
    assert release_lake.destinations(lake) == expected["outcomes"]
    assert len(release_lake.rows(lake / "outcomes")["run_id"].unique()) == 1
    assert main(["state", "verify", "--lake", str(lake)]) == 0


@pytest.mark.full
@pytest.mark.spark
@pytest.mark.usefixtures("spark")
def test_a_killed_run_of_the_arrow_engine_resumes_from_its_checkpoint(tmp_path):
    lake = unpacked(RELEASES / "killed" / "a1068769-arrow.tar.xz", tmp_path)
    expected = json.loads((tmp_path / "expected.json").read_text())
    assert main(["route", "--lake", str(lake), "--engine", "spark"]) == 0
    assert release_lake.destinations(lake) == expected["outcomes"]
    runs = release_lake.rows(lake / "runs").sort_by("batch_id").to_pylist()
    assert [(x["engine"], x["status"]) for x in runs] == [("arrow", "DONE"), ("spark", "DONE")]
    assert runs[0]["checkpoint"] == runs[1]["checkpoint"]
    assert main(["state", "verify", "--lake", str(lake)]) == 0


@pytest.mark.full
@pytest.mark.usefixtures("spark")
@pytest.mark.parametrize("name", ["state-1", "state-2"])
def test_a_lake_with_its_state_in_the_checkpoint_is_monitored_without_a_jvm(name, tmp_path, capsys):
    lake = unpacked(FORMAT_1 / f"{name}.tar.xz", tmp_path)
    routed = release_lake.rows(lake / "outcomes")
    (run,) = release_lake.rows(lake / "runs").to_pylist()
    waiting = release_lake.rows(lake / "messages").num_rows - run["messages"]
    assert main(["metrics", "--lake", str(lake)]) == 0
    assert f"clwl_backlog_messages {waiting}.0" in capsys.readouterr().out
    assert main(["state", "--lake", str(lake), "--json"]) == 0
    listed = json.loads(capsys.readouterr().out)["queue_managers"]
    highest = routed.group_by("qmgr").aggregate([("put_seq", "max")]).to_pylist()
    assert {x["qmgr"]: x["highest_put_seq"] for x in listed} == {
        x["qmgr"]: x["put_seq_max"] for x in highest
    }
    assert {x["bindings"] for x in listed} == {None}
    assert main(["state", "--lake", str(lake)]) == 0
    assert "checkpoint" in capsys.readouterr().out
