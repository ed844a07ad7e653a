"""The driver reads a catalog's small tables without a Spark job, and sees every writer's commit."""

import shutil

import pyarrow as pa
import pytest
from deltalake import DeltaTable
from support.platforms.spark_jobs import counting_jobs, temporary_schema

from clwl_spark.errors import LakeBusyError
from clwl_spark.pipeline.ledger.runs import begin_run, claim
from clwl_spark.spark.materialize import releasing
from clwl_spark.store import backends
from clwl_spark.store.history import commits_after
from clwl_spark.store.lake import Lake
from clwl_spark.store.protocol import Transaction
from clwl_spark.tables import ROUTER_MEMORY, RUNS, SNAPSHOTS

pytestmark = [pytest.mark.full, pytest.mark.spark]


@pytest.fixture
def rival(spark, tmp_path):
    """A second writer, whose commits Spark is not told of."""
    lake = Lake(spark, str(tmp_path / "a lake"))
    lake.create([SNAPSHOTS])
    add(lake, "A")
    return lake


@pytest.fixture
def lake(spark, rival, tmp_path):
    with temporary_schema(spark, "mirrored", tmp_path / "schema") as schema:
        register(rival, "snapshots")
        yield Lake(spark, schema, in_catalog=True)


def register(lake, table):
    lake.spark.sql(f"CREATE TABLE mirrored.{table} USING delta LOCATION '{lake.path(table)}'")


def add(lake, *snapshots, transaction=None):
    rows = [{"snapshot_id": name, "status": "VALID", "valid_from": 0} for name in snapshots]
    table = pa.Table.from_pylist(rows, lake.arrow_schema("snapshots"))
    lake.append("snapshots", table, transaction)


def names(lake, *selection):
    return sorted(lake.in_memory("snapshots", *selection)["snapshot_id"].to_pylist())


@pytest.mark.core
def test_a_second_writers_commits_are_seen_at_once_and_without_a_job(spark, lake, rival):
    with counting_jobs(spark) as jobs, releasing():
        assert names(lake) == ["A"]
        add(rival, "B", "C", transaction=Transaction("rival", 7))
        assert names(lake) == ["A", "B", "C"]
        rival.delete("snapshots", "snapshot_id", "B")
        assert names(lake, "snapshot_id", ["B", "C"]) == ["C"]
        assert (lake.version("snapshots"), lake.count("snapshots")) == (3, 2)
        assert lake.backend.probe_transaction("snapshots", Transaction("rival", 7))
        assert not lake.backend.probe_transaction("snapshots", Transaction("rival", 8))
    assert not jobs


def test_a_batch_that_a_second_writer_claims_first_is_not_claimed_again(lake, rival):
    for table in (RUNS, ROUTER_MEMORY):
        rival.create([table])
        register(rival, table.name)
    ours = begin_run(lake)
    theirs = begin_run(rival)
    claim(rival, theirs)
    with pytest.raises(LakeBusyError):
        claim(lake, ours)
    assert [row["run_id"] for row in lake.rows("runs")] == [theirs.run_id]


def test_a_replaced_dropped_or_moved_table_is_noticed(spark, lake, rival, tmp_path):
    assert names(lake) == ["A"]
    shutil.rmtree(rival.path("snapshots"))
    rival.create([SNAPSHOTS])
    add(rival, "B")
    assert names(lake) == ["B"]

    spark.sql("DROP TABLE mirrored.snapshots")
    assert not lake.exists("snapshots")
    moved = Lake(spark, str(tmp_path / "moved"))
    moved.create([SNAPSHOTS])
    add(moved, "C")
    register(moved, "snapshots")
    assert names(lake) == ["C"]


def test_a_log_that_was_cleaned_up_is_read_from_its_checkpoint(spark, lake, rival, tmp_path):
    assert names(lake) == ["A"]
    for name in "BCD":
        add(rival, name)
    DeltaTable(rival.path("snapshots")).create_checkpoint()
    for commit in sorted(tmp_path.glob("a lake/snapshots/_delta_log/*.json"))[:3]:
        commit.unlink()
    with counting_jobs(spark) as jobs:
        assert names(lake) == list("ABCD")
        assert len(commits_after(lake, "snapshots", 2)) == 2
    assert not jobs
    min(tmp_path.glob("a lake/snapshots/_delta_log/*.json")).unlink()
    assert commits_after(lake, "snapshots", 2) is None
    assert commits_after(lake, "snapshots", 0) is None


def test_a_table_that_gets_deletion_vectors_is_left_to_spark(spark, lake, rival):
    add(rival, "B", "C")
    assert names(lake) == list("ABC")
    spark.sql("ALTER TABLE mirrored.snapshots SET TBLPROPERTIES (delta.enableDeletionVectors=true)")
    spark.sql("DELETE FROM mirrored.snapshots WHERE snapshot_id = 'B'")
    assert (names(lake), lake.count("snapshots")) == (["A", "C"], 2)


def test_many_small_files_are_combined_and_sparks_checkpoint_is_read(
    spark, lake, rival, monkeypatch
):
    monkeypatch.setattr(backends, "_FILES_TO_COMPACT", 9)
    for name in "BCDEFGHI":
        add(rival, name, transaction=Transaction(name, 1))
    lake.backend.compact_small_files("snapshots")  # Spark writes a checkpoint at version 10.
    next_job = Lake(spark.newSession(), lake.root, in_catalog=True)
    with counting_jobs(spark) as jobs:
        assert names(next_job, "snapshot_id", ["C"]) == ["C"]
        assert next_job.backend.size("snapshots")[0] == 1
        assert next_job.backend.probe_transaction("snapshots", Transaction("B", 1))
    assert not jobs
