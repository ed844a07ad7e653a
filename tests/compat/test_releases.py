"""The lakes that a release stored keep opening."""

import json
import tarfile
from pathlib import Path

import pytest
from compat import release_lake
from support.lakes.lake_rows import stored_rows

from clwl_spark.cli import main

pytestmark = pytest.mark.core

RELEASES = Path(__file__).with_name("releases")
DERIVED_COUNTS = ("path_counts", "held_counts", "count_marks")
"""The migration to format 12 replaces these with `final_counts`."""


def unpacked(archive, folder):
    with tarfile.open(archive) as files:
        files.extractall(folder, filter="data")
    return folder / "lake"


@pytest.mark.usefixtures("spark")
@pytest.mark.parametrize("archive", sorted(RELEASES.glob("*.tar.xz")), ids=lambda x: x.name)
def test_a_lake_of_a_release_opens_whole_and_routing_continues(archive, tmp_path):
    lake = unpacked(archive, tmp_path)
    expected = json.loads((tmp_path / "expected.json").read_text())
    for command in (["upgrade"], ["state", "verify"], ["metrics"]):
        assert main([*command, "--lake", str(lake)]) == 0
    kept = {name: rows for name, rows in expected["rows"].items() if name not in DERIVED_COUNTS}
    if "lake_properties" in kept:
        kept["lake_properties"] += 1  # It now lists the replaced tables, for `clwl maintain`.
    assert {name: len(stored_rows(lake, name)) for name in kept} == kept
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
    runs = stored_rows(lake, "runs").sort_by("batch_id").to_pylist()
    assert [(x["engine"], x["status"]) for x in runs] == [("arrow", "DONE"), ("spark", "DONE")]
    assert runs[0]["checkpoint"] == runs[1]["checkpoint"]
    assert main(["state", "verify", "--lake", str(lake)]) == 0
