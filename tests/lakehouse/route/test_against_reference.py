"""The whole thread against the plain router, over hundreds of random clusters.

CLWL_SEED repeats a run; the seed is in every failure's message.
"""

from collections import Counter, defaultdict
from pathlib import Path

import pytest
from pyspark.sql import SparkSession
from support.random_cases.seed import CASES, SEED
from support.random_cases.worlds import CANDIDATE, World, comparable, random_cases

from clwl_spark.lakehouse.runs.runs import newest_run
from clwl_spark.lakehouse.store.lake import Lake
from clwl_spark.mq.algorithm.resolution import REQUEST
from clwl_spark.spark.conf import with_settings

pytestmark = [pytest.mark.full, pytest.mark.slow]

FEW_CASES = CASES // 3
CASES_ON_SPARK = max(8, CASES // 6)

TOO_LONG = 2189
"""Of a chain of names that is given up, P10 leaves open which name it ends with."""


@pytest.mark.parametrize("algorithm", [pytest.param("v9", marks=pytest.mark.core), "v7"])
def test_results_equal_those_of_the_reference_router(
    spark: SparkSession,
    tmp_path: Path,
    algorithm: str,
) -> None:
    cases = CASES if algorithm == "v9" else FEW_CASES
    world = _world(spark, tmp_path, cases, algorithm)
    for batch in world.batches():
        _route_batch(world, batch, "embedded")
    _compare_all(world)


def test_shared_opens_are_routed_as_by_the_reference_router(
    spark: SparkSession, tmp_path: Path
) -> None:
    world = _world(spark, tmp_path, FEW_CASES, "v7").sharing_null_opens()
    for batch in world.batches():
        _route_batch(world, batch, "embedded")
    _compare_all(world)
    assert _binds_without_an_open_id(world)


@pytest.mark.fault(16)
@pytest.mark.spark
@pytest.mark.usefixtures("two_partitions")
def test_each_engine_continues_from_the_state_of_the_other(spark, tmp_path, monkeypatch):
    world = _world(spark, tmp_path, CASES_ON_SPARK, "v9").sharing_null_opens()
    with with_settings(spark, {"spark.sql.execution.arrow.maxRecordsPerBatch": "7"}):
        _route_batch(world, 0, "spark")
    _route_batch(world, 1, "embedded")

    # A large routing state must stay out of Spark's driver and checkpoint.
    with monkeypatch.context() as patch:
        patch.setattr("clwl_spark.lakehouse.runs.state._DRIVER_BYTES", 100)
        patch.setattr("clwl_spark.lakehouse.route.engines.spark._BRIEF_BYTES", 0)
        patch.setattr("clwl_spark.lakehouse.runs.state.current_state_rows", _fail_on_the_driver)
        patch.setattr(Lake, "rows_as_of", _fail_on_the_driver)
        _route_batch(world, 2, "spark")
    assert "stateOperators.numRowsTotal" not in dict(newest_run(world.lake)["stream"])
    _compare_all(world)


def _fail_on_the_driver(*_arguments):
    raise AssertionError("the driver reads the state")


def _world(spark: SparkSession, folder: Path, cases: int, algorithm: str) -> World:
    drawn = random_cases(SEED, cases, wide=True, paths=True)
    return World.made(spark, folder, drawn, algorithm)


def _route_batch(world: World, batch: int, engine: str) -> None:
    world.append("messages", world.batch(batch), files=3)
    summary = world.route(engine=engine)
    assert (summary.engine, summary.messages) == (engine, len(world.batch(batch))), SEED


def _compare_all(world: World) -> None:
    """Compare the outcomes, balance history, rejected messages and plans with the reference."""
    expected = Counter(comparable(row) for at in world.batches() for row in world.expected(at))
    found = world.outcomes()
    assert not (found - expected), (SEED, list(found - expected)[:3])
    assert not (expected - found), (SEED, list(expected - found)[:3])
    assert world.history() == sorted(
        (x["qmgr"], x["dest_qmgr"], x["channel"], x["dest_seq_number"], x["dest_seq_factor"])
        for reference in world.references
        for x in reference.balance_history()
    ), SEED
    assert world.rejected() == Counter(
        (x["qmgr"], x["put_seq"], x["error"])
        for reference in world.references
        for x in reference.rejected
    ), SEED
    _compare_plans(world)


def _binds_without_an_open_id(world: World) -> bool:
    """Whether a message followed another one's choice that named no open either."""
    puts = world.lake.read("messages").where("open_id IS NULL AND bind = 'ON_OPEN'")
    bound = world.lake.read("outcomes").where("bound")
    return bool(bound.join(puts, ["qmgr", "put_seq", "message_id"]).count())


def _compare_plans(world: World) -> None:
    """Every plan's kind, reason, and the rule that eliminated each candidate row."""
    candidates = defaultdict(list)
    for row in world.lake.read("route_candidates").collect():
        candidates[row["plan_id"]].append(tuple(str(row[name]) for name in CANDIDATE))
    references = {
        case.prefix: reference
        for case, reference in zip(world.cases, world.references, strict=True)
    }
    for plan in world.lake.read("route_plans").collect():
        asked = [plan[x] for x in REQUEST[:-1]]
        owner = plan["qmgr"][: plan["qmgr"].index(".") + 1]
        if owner not in references:
            continue
        wanted = references[owner].plan(*asked, plan["scope"] or "ALL")
        assert plan["reason"] == wanted["reason"], (SEED, plan)
        assert plan["bind_default"] == wanted["bind_default"], (SEED, plan)
        assert plan["topicstr"] == wanted["topicstr"], (SEED, plan)
        assert bool(plan["failed_step"]) == bool(plan["reason"]), (SEED, plan)
        if plan["reason"] != TOO_LONG:
            assert plan["kind"] == wanted["kind"], (SEED, plan)
            assert plan["first_open"] == wanted["first_open"], (SEED, plan)
        if plan["reason"] == 0:
            assert plan["resolved_object"] == wanted["resolved_object"], (SEED, plan)
        rows = sorted(tuple(str(x[name]) for name in CANDIDATE) for x in wanted["candidates"])
        assert sorted(candidates[plan["plan_id"]]) == rows, (SEED, plan)
