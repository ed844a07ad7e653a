"""Spark's stream passes over a commit that takes files away; routing finds its new rows."""

from collections import Counter

import pytest
from damaged_lakes import newest_run
from deltalake import DeltaTable, write_deltalake
from worlds import World, comparable, put_rows

from clwl_spark.routing.engines import batch
from clwl_spark.routing.plans.provide import PlanProvider
from clwl_spark.tables import MESSAGES

pytestmark = pytest.mark.spark


def upsert(world, rows):
    """New messages come by a MERGE that updates all of the others."""
    new = world.lake.arrow_rows("messages", ([x.get(y) for y in MESSAGES.names] for x in rows))
    merging = DeltaTable(world.lake.path("messages")).merge(new, "t.qmgr = s.qmgr || '?'", "s", "t")
    merging.when_not_matched_insert_all().when_not_matched_by_source_update(
        {"object_name": "t.object_name"}
    ).execute()


def test_they_are_routed_once_though_they_come_while_a_run_plans_and_it_is_killed(
    spark, tmp_path, monkeypatch
):
    world = World.random(spark, tmp_path, 11, 1, "v9")
    rows = [x for at in world.batches() for x in world.batch(at)]
    size = len(rows) // 3
    first, second, third = parts = [rows[x * size : (x + 1) * size] for x in range(3)]
    put_rows(world.lake, "messages", first)
    world.route(engine="embedded")
    appended, merged = second[::2], [second[1::2]]
    put_rows(world.lake, "messages", appended)
    plan = PlanProvider.plan_new_messages

    def beside_a_merge(provider):
        plan(provider)
        if merged:
            upsert(world, merged.pop())

    with monkeypatch.context() as patched:
        patched.setattr(PlanProvider, "plan_new_messages", beside_a_merge)
        patched.setattr(batch, "write_memories", lambda *_: 1 / 0)
        with pytest.raises(Exception, match="division by zero"):
            world.route()
    assert world.route().messages == len(second)
    assert newest_run(world.lake)["checkpoint"].endswith("-from-1-by-key")
    put_rows(world.lake, "messages", third)
    assert world.route().engine == "arrow"
    expected = Counter(comparable(y) for x in parts for y in world.references[0].route(x))
    assert world.outcomes() == expected
    place = world.lake.path("messages")
    write_deltalake(place, DeltaTable(place).to_pyarrow_table(), mode="overwrite")
    assert world.route().messages == 0
    assert world.route().batch_id is None
