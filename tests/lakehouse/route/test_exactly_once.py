"""A run that is killed at any point and started again gives the tables of one that was not."""

import random
import subprocess
import sys
from pathlib import Path

import pytest
from support.kills.killed_lakes import HOP_STEPS, STEPS, Killed
from support.kills.writes import killed_after
from support.random_cases.seed import SEED
from support.random_cases.worlds import World, random_cases

from clwl_spark.errors import LakeStateError
from clwl_spark.mq.algorithm.rules import SemanticsOptions
from clwl_spark.mq.vocabulary import Algorithm

pytestmark = pytest.mark.full

OTHER_STEPS = ("outcomes", "snapshot_resets")
"""A real process is killed after `outcomes`, and the batch has no resets."""
LATE_SNAPSHOT = {
    "snapshot_id": "S9",
    "valid_from": None,
    "status": "VALID",
    "source": "test",
    "loaded_at": None,
}


def resume_with_a_late_snapshot(killed: Killed, world: World) -> None:
    """A snapshot that arrives after a kill must not change the killed batch."""
    first = killed.world.lake.read("snapshots").orderBy("valid_from").first()
    world.append("snapshots", [LATE_SNAPSHOT | {"valid_from": first.valid_from}])
    world.route()
    killed.check(world)


@pytest.mark.core
@pytest.mark.slow
@pytest.mark.fault(3, 10)
def test_a_killed_process_loses_and_doubles_nothing(killed: Killed, tmp_path: Path) -> None:
    world = killed.copy(tmp_path / "lake")
    killed.kill(world, "after:outcomes")
    resume_with_a_late_snapshot(killed, world)


@pytest.mark.slow
@pytest.mark.parametrize("table", [x for x in (*STEPS, *HOP_STEPS) if x not in OTHER_STEPS])
def test_a_kill_after_a_commit_loses_and_doubles_nothing(
    killed: Killed, tmp_path: Path, table: str
) -> None:
    world = killed.copy(tmp_path / "lake")
    with killed_after(table) as kill:
        world.route()
    assert kill.happened
    resume_with_a_late_snapshot(killed, world)


@pytest.mark.soak
def test_kills_without_hops_lose_and_double_nothing(spark, tmp_path):
    killed = Killed(spark, tmp_path, random_cases(5, 25), hops=0)
    world = killed.copy(tmp_path / "lake")
    for table in ("route_plans", "outcomes", "router_memory"):
        killed.kill(world, f"after:{table}")
    world.route()
    killed.check(world)


@pytest.mark.slow
@pytest.mark.fault(1)
def test_kills_at_random_moments_lose_and_double_nothing(killed: Killed, tmp_path: Path) -> None:
    moments = random.Random(SEED)
    print(f"CLWL_SEED={SEED}")  # noqa: T201
    world = killed.copy(tmp_path / "lake")
    for _ in range(2):
        killed.kill(world, f"{moments.uniform(0.1, 2):.2f}")
    world.route()
    killed.check(world, SEED)


@pytest.mark.slow
@pytest.mark.fault(24)
def test_another_algorithm_is_refused(killed: Killed) -> None:
    with pytest.raises(LakeStateError, match="first routed with algorithm v9"):
        killed.world.route(wanted=SemanticsOptions(Algorithm.V7))


@pytest.mark.slow
@pytest.mark.fault(11)
def test_only_one_of_two_concurrent_runs_routes(killed: Killed, tmp_path: Path) -> None:
    """The other one waits, and finds nothing left."""
    world = killed.copy(tmp_path / "lake")
    command = ["-m", "clwl_spark", "route", "--lake", world.lake.root, "--engine", "embedded"]
    command.append(f"--hops={world.hops}")
    both = [
        subprocess.Popen([sys.executable, *command], stderr=subprocess.PIPE, stdout=subprocess.PIPE)
        for _ in range(2)
    ]
    said = [x.communicate(timeout=600) for x in both]
    assert [x.returncode for x in both] == [0, 0], said
    killed.check(world)
