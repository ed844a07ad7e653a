"""The sizes of batches, buckets and windows do not change the results (C3)."""

import random
from pathlib import Path

import pytest
from pyspark.sql import SparkSession
from support.random_cases.clusters import Case, random_case
from support.random_cases.worlds import World

from clwl_spark.lakehouse.runs import runs

pytestmark = [pytest.mark.full, pytest.mark.slow]

CASES = 20


def _cases(seed: int) -> list[Case]:
    """Cases whose messages come in order, all in one list."""
    made = []
    for at in range(CASES):
        case = random_case(random.Random(seed * 1000 + at), f"C{at:03d}.", unique_put_seq=True)
        ordered = sorted(
            (row for batch in case.batches for row in batch),
            key=lambda row: (row["qmgr"] or "", row["put_seq"] or 0),
        )
        made.append(Case(case.prefix, case.tables, [ordered]))
    return made


def _outcomes(world: World) -> tuple[object, ...]:
    return world.outcomes(), world.history(), world.rejected()


@pytest.fixture(scope="module")
def planned(spark: SparkSession, tmp_path_factory: pytest.TempPathFactory) -> World:
    """Everything in one batch."""
    world = World.made(spark, tmp_path_factory.mktemp("whole"), _cases(3), "v9")
    world.append("messages", world.batch(0))
    world.route()
    return world


@pytest.fixture(scope="module")
def whole(planned: World) -> tuple[object, ...]:
    """What comes of it."""
    return _outcomes(planned)


@pytest.mark.fault(16)
def test_a_lake_without_buckets_gives_the_same_results_in_two_batches(
    spark: SparkSession, tmp_path: Path, whole: tuple[object, ...], monkeypatch: pytest.MonkeyPatch
) -> None:
    """With no buckets, each queue manager has its own state, as in the earliest lakes."""
    monkeypatch.setattr(runs, "BUCKETS", 0)
    world = World.made(spark, tmp_path, _cases(3), "v9")
    rows = world.batch(0)
    for part in (rows[: len(rows) // 2], rows[len(rows) // 2 :]):
        world.append("messages", part, files=2)
        world.route(worker_memory_mib=1)
    assert {row.router_id.split("-")[0] for row in world.lake.read("runs").collect()} == {"0"}
    assert _outcomes(world) == whole
