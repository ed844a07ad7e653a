"""Lakes with a copy of the routing tables for each hop continue with each gateway's history."""

import subprocess
import sys
import tarfile
from pathlib import Path

import pytest
from compat import release_hops, release_lake
from compat.release_hops import clwl
from killed_lakes import environment

from clwl_spark.errors import LakeStateError
from clwl_spark.pipeline.hops.following import follow_messages
from clwl_spark.routing.options import RouteOptions
from clwl_spark.store.lake import Lake

LAKES = Path(__file__).with_name("releases") / "hops" / "lakes.tar.xz"
COLUMNS = ["put_seq", "hop", "at_qmgr", "dest_qmgr", "channel", "ends"]
pytestmark = pytest.mark.usefixtures("spark")


def paths(lake):
    rows = release_lake.rows(lake / "hops").select(COLUMNS).to_pylist()
    return sorted(tuple(map(str, x.values())) for x in rows)


def unpacked(name, folder):
    with tarfile.open(LAKES) as files:
        files.extractall(folder, [x for x in files if x.name.startswith(name)], filter="data")
    return folder / name / "lake"


@pytest.fixture(scope="module")
def expected(tmp_path_factory):
    folder = tmp_path_factory.mktemp("fresh")
    release_hops.ingest(folder / "lake", folder)
    for day in (1, 2, 3):
        release_hops.load(folder / "lake", folder, day)
    clwl(folder / "lake", "route", "--hops", 4)
    return paths(folder / "lake")


@pytest.mark.parametrize(
    "name",
    [
        "a1068769-complete",
        "a1068769-unfollowed",
        "a1068769-cut-off",
        "a1068769-killed",
        "5fe384c6-complete",
        "4e7bed54-unfollowed",
    ],
)
def test_the_next_day_and_a_restatement_equal_a_new_lake(name, expected, tmp_path):
    lake = unpacked(name, tmp_path)
    first_day = release_lake.rows(lake / "hops").to_pylist()
    release_hops.load(lake, tmp_path, 3)
    clwl(lake, "route", "--hops", 4)
    assert paths(lake) == expected
    if name.endswith("complete"):  # nothing that was stored is routed again
        assert release_lake.rows(lake / "hops")["bound"].null_count == len(first_day)
    clwl(lake, "state", "verify")
    clwl(lake, "restate", "--from", "2026-09-02")
    assert paths(lake) == expected


@pytest.mark.java
def test_a_lake_of_the_first_release_continues_after_one_run_on_spark(expected, tmp_path):
    """Its routing state is only in Spark's checkpoints, one for each hop."""
    lake = unpacked("49e03d75-complete", tmp_path)
    release_hops.append(lake, tmp_path, 3)
    route = [sys.executable, "-m", "clwl_spark", "route", "--hops", "4", "--lake", str(lake)]
    subprocess.run(route, env=environment(), check=True)
    assert paths(lake) == expected
    clwl(lake, "state", "verify")
    clwl(lake, "restate", "--from", "2026-09-02")
    assert paths(lake) == expected


@pytest.mark.parametrize("table", ["hop_saved_states", "hop_states", "hop_batches"])
def test_a_killed_migration_is_completed(table, expected, spark, tmp_path, monkeypatch):
    lake = unpacked("a1068769-killed", tmp_path)
    for method in ("append", "merge"):

        def killed(self, name, *rest, _write=getattr(Lake, method)):  # noqa: B008
            _write(self, name, *rest)
            if name == table:
                raise LakeStateError("killed")

        monkeypatch.setattr(Lake, method, killed)
    with pytest.raises(LakeStateError, match="killed"):
        follow_messages(Lake(spark, str(lake)), RouteOptions(), 4)
    monkeypatch.undo()
    release_hops.load(lake, tmp_path, 3)
    clwl(lake, "route", "--hops", 4)
    assert paths(lake) == expected
