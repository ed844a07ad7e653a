"""The driver reads a catalog's small tables without a Spark job, and sees every writer's commit."""

import pyarrow as pa
import pytest
from support.platforms.spark_jobs import audited, counting_jobs, temporary_schema

from clwl_spark.errors import LakeBusyError
from clwl_spark.lakehouse.runs.runs import begin_run, claim
from clwl_spark.lakehouse.store.lake import Lake
from clwl_spark.lakehouse.store.mirror import may_read_files
from clwl_spark.lakehouse.store.protocol import Transaction
from clwl_spark.spark.materialize import releasing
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
    rival.create([RUNS, ROUTER_MEMORY])
    for table in ("_clwl_ledger", "_clwl_router_memory"):
        register(rival, table)
    ours = begin_run(lake)
    theirs = begin_run(rival)
    claim(rival, theirs)
    with pytest.raises(LakeBusyError):
        claim(lake, ours)
    assert [row["run_id"] for row in lake.rows("runs")] == [theirs.run_id]


def test_a_session_with_a_listener_reads_tables_through_spark(spark, lake):
    assert lake.backend.mirror("snapshots")
    with audited(spark), counting_jobs(spark) as jobs, releasing():
        assert lake.backend.mirror("snapshots") is None
        assert names(lake) == ["A"]
    assert jobs
    assert lake.backend.mirror("snapshots")


def test_a_session_with_another_catalog_class_is_not_plain(spark):
    session = spark.newSession()
    session.conf.set("spark.sql.catalog.spark_catalog", "com.example.DeltaCatalog")
    assert may_read_files(spark)
    assert not may_read_files(session)
