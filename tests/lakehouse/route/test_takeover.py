"""Lakes that earlier versions of the package routed, whose memory is in a checkpoint alone."""

import tarfile
from collections import Counter
from collections.abc import Iterable
from pathlib import Path

import pytest
from pyspark.sql import SparkSession
from support.random_cases.worlds import World, comparable, random_cases

from clwl_spark.errors import EngineError
from clwl_spark.lakehouse.context import Context
from clwl_spark.lakehouse.maintenance.verify import verify
from clwl_spark.lakehouse.migrations.runner import upgrade_lake
from clwl_spark.lakehouse.store.lake import Lake
from clwl_spark.settings import read_settings

pytestmark = pytest.mark.full

GOLDEN = Path(__file__).parents[1] / "golden"
"""By version of the state: a lake of `random_cases(21, 6)`, batch 0 routed and batch 1 put."""
CASES = (21, 6)
CORRECTED = ("C001.QM1", "C005.QM1")
"""Their stored plans accept puts that are rejected now. They keep those plans (SEMANTICS P45)."""
ZERO_GROUP = "C004.QM5"
"""The old release bound a put by its all-zero GroupId, so this history lacks one choice."""


def world_of(spark: SparkSession, folder: Path, version: int) -> World:
    """The golden lake, with references that have routed what it has."""
    with tarfile.open(GOLDEN / f"state-{version}.tar.xz") as archive:
        archive.extractall(folder, filter="data")
    return World(Lake(spark, str(folder / "lake")), random_cases(*CASES))


def of_the_others(rows: Iterable[tuple[object, ...]]) -> Counter[tuple[object, ...]]:
    """Count the rows, which start with a queue manager, except those of `CORRECTED`."""
    return Counter({row: count for row, count in Counter(rows).items() if row[0] not in CORRECTED})


@pytest.mark.fault(15)
@pytest.mark.spark
@pytest.mark.parametrize("version", [1, 2])
def test_state_in_an_old_checkpoint_is_migrated(
    spark: SparkSession, tmp_path: Path, version: int
) -> None:
    world = world_of(spark, tmp_path, version)
    stored = world.outcomes()
    # Stored outcomes keep their last two columns, `bound` and `out_of_order`, though later releases
    # corrected those.
    first = of_the_others(comparable(row)[:-2] for row in world.expected(0))
    assert of_the_others(x[:-2] for x in stored.elements()) == first
    expected = stored + Counter(map(comparable, world.expected(1)))
    upgrade_lake(Context(world.lake, read_settings()))
    world.route(engine="spark")
    assert of_the_others(world.outcomes()) == of_the_others(expected)
    memories = {row["qmgr"] for row in world.lake.read("router_memory").collect()}
    assert memories == {row["qmgr"] for row in world.lake.read("outcomes").collect()}
    world.append("messages", world.batch(2))
    expected.update(comparable(row) for row in world.expected(2))
    assert world.route(engine="embedded").engine == "embedded"
    assert of_the_others(world.outcomes()) == of_the_others(expected)
    assert world.outcomes() >= stored
    assert verify(world.lake).differences == []
    assert of_the_others(x for x in world.history() if x[0] != ZERO_GROUP) == of_the_others(
        (x["qmgr"], x["dest_qmgr"], x["channel"], x["dest_seq_number"], x["dest_seq_factor"])
        for reference in world.references
        for x in reference.balance_history()
        if x["qmgr"] != ZERO_GROUP
    )


def test_the_embedded_engine_rejects_a_lake_whose_state_is_only_in_a_checkpoint(
    spark: SparkSession, tmp_path: Path
) -> None:
    world = world_of(spark, tmp_path, 2)
    settings = read_settings(options={"lake": world.lake.root})
    with pytest.raises(EngineError, match="--engine spark"):
        upgrade_lake(Context(world.lake, settings))
