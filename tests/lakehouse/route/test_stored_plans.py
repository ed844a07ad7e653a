"""A walk stores its plans with one commit for each table, and each name of a class gets a copy."""

import shutil
from collections import Counter

import pytest

import clwl_spark as cw
from clwl_spark.errors import OtherWriterError
from clwl_spark.lakehouse.route import commit
from clwl_spark.lakehouse.store.lake import Lake

pytestmark = [pytest.mark.full, pytest.mark.slow]

NAMES = 120
TABLES = ("route_plans", "route_candidates")
MQSC = """
ALTER QMGR REPOS(C) DEADQ(DLQ)
DEFINE QLOCAL(DLQ)
DEFINE CHANNEL(TO.{qmgr}) CHLTYPE(CLUSRCVR) CONNAME('{qmgr}(1414)') CLUSTER(C)
DEFINE CHANNEL(TO.{other}) CHLTYPE(CLUSSDR) CONNAME('{other}(1414)') CLUSTER(C)
DEFINE SUB(ALL) TOPICSTR('orders/#') DEST(DLQ)
"""


def write_puts(file, hour, numbers):
    lines = ["put_time,qmgr,object_type,object_name,object_qmgr"]
    for n in numbers:
        puts = (
            f"QUEUE,AMQ.{n:016X},B",
            f"QUEUE,TYPO.{n},B",
            f"QUEUE,DLQ,QM{n}",
            f"TOPIC,orders/{n},",
        )
        lines += (f"2026-03-02T{hour}:{n // 60:02}:{n % 60:02}Z,A,{put}" for put in puts)
    file.write_text("\n".join(lines) + "\n")
    return file


@pytest.fixture(scope="module")
def loaded(spark, tmp_path_factory):
    folder = tmp_path_factory.mktemp("plans")
    for qmgr, other in ("AB", "BA"):
        (folder / f"{qmgr}.mqsc").write_text(MQSC.format(qmgr=qmgr, other=other))
    with cw.lake(folder / "lake", create=True, spark=spark) as lake:
        lake.ingest(sorted(folder.glob("*.mqsc")), "s", valid_from="2026-03-01T00:00:00Z")
        lake.load(write_puts(folder / "puts.csv", 10, range(NAMES)))
    return folder


def copy_of(spark, loaded, name):
    root = shutil.copytree(loaded / "lake", loaded / name)
    return cw.lake(root, spark=spark), Lake(spark, str(root))


def plans_of_outcomes(stored):
    plan_ids = stored.in_memory("outcomes")["plan_id"].unique().to_pylist()
    rows = (stored.in_memory(table, "plan_id", plan_ids).to_pylist() for table in TABLES)
    return [Counter(map(str, table)) for table in rows]


@pytest.fixture(scope="module")
def planned_by_name(spark, loaded):
    lake, stored = copy_of(spark, loaded, "by_name")
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr("clwl_spark.routing.plans.classes.FEW_NAMES", 10 * NAMES)
        lake.route()
        lake.load(write_puts(loaded / "more.csv", 11, range(NAMES // 2, 2 * NAMES)))
        lake.route()
    return plans_of_outcomes(stored)


@pytest.mark.parametrize("small_batch", [pytest.param(10_000, marks=pytest.mark.core), 0])
def test_copies_equal_the_plans_of_single_names(
    spark, loaded, planned_by_name, monkeypatch, small_batch
):
    monkeypatch.setattr("clwl_spark.lakehouse.route.stored_plans._SMALL_BATCH", small_batch)
    lake, stored = copy_of(spark, loaded, f"by_class_{small_batch}")
    lake.route()
    versions = [stored.version(table) for table in TABLES]
    lake.load(loaded / "more.csv")
    lake.route()

    assert stored.in_memory("hops")["class_id"].drop_null()
    assert plans_of_outcomes(stored) == planned_by_name
    assert versions == [1, 1]
    assert [stored.version(table) for table in TABLES] == [2, 2]


def test_a_snapshot_that_changes_during_routing_gets_no_plans(spark, loaded, monkeypatch):
    lake, stored = copy_of(spark, loaded, "changed")
    write_plans = commit.store_batch_plans

    def change_and_write(*arguments):
        (head,) = stored.rows("snapshots")
        changed = stored.arrow_rows("snapshots", [(head | {"being_written": True}).values()])
        stored.merge("snapshots", changed)
        write_plans(*arguments)

    monkeypatch.setattr(commit, "store_batch_plans", change_and_write)
    with pytest.raises(OtherWriterError):
        lake.route()
    assert [stored.count(table) for table in (*TABLES, "outcomes")] == [0, 0, 0]
