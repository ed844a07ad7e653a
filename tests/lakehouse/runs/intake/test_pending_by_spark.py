"""Spark's stream passes over a commit that takes files away; routing finds its new rows."""

import shutil
from collections import Counter
from datetime import timedelta
from pathlib import Path

import pytest
from deltalake import DeltaTable
from support.lakes.damaged_lakes import lose_newest_commit, newest_run
from support.random_cases.worlds import World, comparable, put_rows

from clwl_spark.errors import DamagedMemoryError, LakeStateError
from clwl_spark.lakehouse.maintenance.compaction import old_checkpoints
from clwl_spark.lakehouse.route.engines import spark
from clwl_spark.lakehouse.route.engines.plans import PlanProvider
from clwl_spark.lakehouse.runs.progress import require_no_losses
from clwl_spark.lakehouse.runs.run_record import UNKNOWN
from clwl_spark.lakehouse.runs.runs import begin_run
from clwl_spark.lakehouse.store.lake import Lake
from clwl_spark.tables import MESSAGES

pytestmark = [pytest.mark.full, pytest.mark.spark]


def upsert(world, rows):
    """New messages come by a MERGE that updates all of the others."""
    new = world.lake.arrow_rows("messages", ([x.get(y) for y in MESSAGES.names] for x in rows))
    merging = DeltaTable(world.lake.path("messages")).merge(new, "t.qmgr = s.qmgr || '?'", "s", "t")
    merging.when_not_matched_insert_all().when_not_matched_by_source_update(
        {"object_name": "t.object_name"}
    ).execute()


@pytest.fixture
def world(spark, tmp_path):
    """A cluster with four parts of messages, the first of which is routed."""
    world = World.random(spark, tmp_path / "lake", 11, 1, "v9")
    rows = [x for at in world.batches() for x in world.batch(at)]
    size = len(rows) // 4
    world.parts = [rows[x * size : (x + 1) * size] for x in range(4)]
    put_rows(world.lake, "messages", world.parts[0])
    world.route(engine="embedded")
    return world


def is_right(world, parts):
    routed = (y for x in world.parts[:parts] for y in world.references[0].route(x))
    return world.outcomes() == Counter(map(comparable, routed))


def killed_after_its_outcomes(world):
    with pytest.MonkeyPatch.context() as patched:
        patched.setattr(spark._SparkResult, "states", lambda *_: 1 / 0)
        with pytest.raises(Exception, match="division by zero"):
            world.route()


def test_rows_hidden_from_the_stream_during_planning_are_routed_once_despite_a_kill(
    world, monkeypatch
):
    _, second, third, last = world.parts
    merged, plan = [second[1::2]], PlanProvider.plan_new_messages

    def beside_a_merge(provider):
        plan(provider)
        if merged:
            upsert(world, merged.pop())

    monkeypatch.setattr(PlanProvider, "plan_new_messages", beside_a_merge)
    put_rows(world.lake, "messages", second[::2])
    killed_after_its_outcomes(world)
    assert world.route().messages == len(second)
    put_rows(world.lake, "messages", third)
    assert world.route().engine == "spark"
    assert "-from-1-by-key-" in newest_run(world.lake)["checkpoint"]
    assert old_checkpoints(world.lake, timedelta(0)) == []
    upsert(world, last)
    assert world.route().engine == "embedded"
    assert is_right(world, 4)
    assert len(old_checkpoints(world.lake, timedelta(0))) == 2


def test_messages_whose_commits_left_the_log_are_routed(world):
    for rows in (world.parts[1][:1], world.parts[1][1:]):
        put_rows(world.lake, "messages", rows)
    DeltaTable(world.lake.path("messages")).create_checkpoint()
    for commit in sorted(Path(world.lake.path("messages")).glob("_delta_log/*.json"))[:-1]:
        commit.unlink()
    world.route(engine="spark")
    assert is_right(world, 2)


def by_spark_alone(lake, folder):
    """A copy, with files of this moment, that is read as one in a catalog or a store is."""
    shutil.copytree(lake.root, folder, copy_function=shutil.copy)
    return Lake(lake.spark, f"file:{folder}")


def test_spark_distinguishes_a_table_that_lost_a_commit_from_a_copy(world, tmp_path):
    copy = by_spark_alone(world.lake, tmp_path / "copy")
    require_no_losses(copy, may_write=True)
    assert copy.version("outcomes") == 1
    assert begin_run(copy).taken.version == 1
    lose_newest_commit(world.lake, "messages")
    put_rows(world.lake, "messages", world.parts[1])
    lose_newest_commit(world.lake, "outcomes")
    damaged = by_spark_alone(world.lake, tmp_path / "damaged")
    assert begin_run(damaged).taken.version == UNKNOWN
    with pytest.raises(LakeStateError, match=r"table outcomes .* has lost batch 0.* restore"):
        World(damaged).route()
    assert damaged.version("outcomes") == 0


def test_a_null_routing_state_is_reported_as_damaged(world):
    DeltaTable(world.lake.path("router_memory")).update({"payload": "NULL"})
    put_rows(world.lake, "messages", world.parts[0])
    with pytest.raises(DamagedMemoryError):
        world.route(engine="spark")
