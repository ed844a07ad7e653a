"""Lakes with a routing state for each hop continue with each gateway's history."""

import subprocess
import sys
import tarfile
from pathlib import Path

import pytest
from compat import release_hops
from compat.release_hops import clwl
from deltalake import DeltaTable
from support.kills.killed_lakes import environment
from support.lakes.lake_rows import stored_rows

import clwl_spark as cw
from clwl_spark.lakehouse.runs.state import current_state_rows, states_in
from clwl_spark.lakehouse.store.lake import Lake
from clwl_spark.routing.state import parse_state

LAKES = Path(__file__).with_name("releases") / "hops" / "lakes.tar.xz"
COLUMNS = ["put_seq", "hop", "at_qmgr", "dest_qmgr", "channel", "ends"]
pytestmark = [pytest.mark.full, pytest.mark.slow, pytest.mark.usefixtures("spark")]


def paths(lake):
    rows = stored_rows(lake, "hops").select(COLUMNS).to_pylist()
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
    ("name", "host", "gate"),
    [("1704febb-busy", "SHIP", "eliminated")],
)
def test_gates_check_the_choices_that_a_release_stored(name, host, gate, spark, tmp_path):
    folder = unpacked(name, tmp_path)
    with cw.lake(folder, spark=spark) as lake:
        lake.upgrade()
        healthy = lake.validate(outcomes=True)
        assert (healthy.failed, healthy.value.notes) == (False, ())
        route = {"dest_qmgr": host, "channel": f"ROAD.{host}"}
        DeltaTable(folder / "paths").update(new_values=route, predicate="hop = 2 AND NOT is_local")
        assert f"outcomes.{gate}" in {*lake.validate(outcomes=True).findings["gate"]}


@pytest.mark.parametrize(
    "name",
    [
        "1704febb-complete",
        "1704febb-killed",
        "a1068769-cut-off",
        "5fe384c6-complete",
        "4e7bed54-unfollowed",
    ],
)
def test_the_next_day_equals_a_new_lake(name, expected, tmp_path):
    lake = unpacked(name, tmp_path)
    release_hops.load(lake, tmp_path, 3)
    clwl(lake, "route", "--hops", 4)
    assert paths(lake) == expected
    if name.endswith("complete"):  # nothing that was stored is routed again
        assert not any(stored_rows(lake, "runs")["restates"].to_pylist())
    with cw.lake(lake) as opened:
        verified = opened.verify_state().value.to_json()
    assert (verified["differences"], verified["untold"]) == ([], {})
    clwl(lake, "restate", "--from", "2026-09-02")
    assert paths(lake) == expected
    clwl(lake, "state", "verify")


def test_verify_names_the_states_that_it_cannot_replay_until_a_day_is_routed(spark, tmp_path):
    with cw.lake(unpacked("1704febb-complete", tmp_path), spark=spark) as lake:
        lake.upgrade()
        verified = lake.verify_state().value.to_json()
    assert verified["differences"] == []
    assert set(verified["untold"]) == {"SHIP", "PORT", "DEPOT1", "DEPOT2"}


@pytest.mark.java
def test_a_lake_of_the_first_release_continues_after_one_run_on_spark(expected, tmp_path):
    """Its routing state is only in Spark's checkpoints, one for each hop."""
    lake = unpacked("49e03d75-complete", tmp_path)
    release_hops.append(lake, tmp_path, 3)
    for words in (["upgrade", "--engine", "spark"], ["route", "--hops", "4"]):
        command = [sys.executable, "-m", "clwl_spark", *words, "--lake", str(lake)]
        subprocess.run(command, env=environment(), check=True)
    assert paths(lake) == expected
    clwl(lake, "state", "verify")
    clwl(lake, "restate", "--from", "2026-09-02")
    assert paths(lake) == expected


def gateway(lake):
    return parse_state(states_in(current_state_rows(lake))["PORT"])


def test_a_gateway_keeps_its_choices_and_bindings_through_a_restatement(spark, tmp_path):
    folder = unpacked("1704febb-busy", tmp_path)
    lake, stored = Lake(spark, str(folder)), paths(folder)
    own = gateway(lake.delta_tables)  # Its tables still have their old names.
    clwl(folder, "route", "--hops", 4)
    assert paths(folder) == stored
    assert (own.counter, len(own.bindings)) == (3, 1)
    assert (gateway(lake).counter, gateway(lake).bindings) == (3 + 26, own.bindings)
    clwl(folder, "state", "verify")
    release_hops.load_busy(folder, tmp_path, 3)
    for day, messages in ((2, 32), (1, 48)):
        clwl(folder, "restate", "--from", f"2026-09-0{day}")
        clwl(folder, "route", "--hops", 4)
        assert lake.greatest("runs", "batch_id")[0]["messages"] == messages
        assert gateway(lake).counter == 4 + 39
        clwl(folder, "state", "verify")
    fresh = tmp_path / "fresh"
    release_hops.ingest(fresh, tmp_path)
    for day in (1, 2, 3):
        release_hops.load_busy(fresh, tmp_path, day)
    clwl(fresh, "route", "--hops", 4)
    assert paths(folder) == paths(fresh)
