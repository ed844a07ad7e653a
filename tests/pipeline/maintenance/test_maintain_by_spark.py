"""Spark maintains the tables that only it can reach."""

from datetime import UTC, datetime, timedelta
from pathlib import Path

import pyarrow as pa
import pytest
from deltalake import DeltaTable
from support.lakes.aged import grow_older, listed

from clwl_spark.pipeline.maintenance import compaction
from clwl_spark.pipeline.maintenance.compaction import maintain
from clwl_spark.spark.conf import with_settings
from clwl_spark.store.lake import Lake
from clwl_spark.store.maintenance import Permission
from clwl_spark.store.table_maintenance import maintain_by_spark
from clwl_spark.tables import MESSAGES, SNAPSHOTS

pytestmark = [pytest.mark.full, pytest.mark.spark]

AT = datetime(2026, 1, 2, tzinfo=UTC)
WEEK = timedelta(days=7)


def kept_up(lake, *, dry_run=False):
    found = maintain(lake, WEEK, dry_run=dry_run, on_progress=lambda *_: None)
    return {x.table: x for x in found.tables}


def put(lake, first, last):
    """Messages in a commit each."""
    for at in range(first, last):
        row = {"qmgr": "QM1", "put_seq": at, "put_time": AT, "object_name": "Q1"}
        fields = dict.fromkeys(MESSAGES.names) | row
        rows = pa.Table.from_pylist([fields], schema=lake.arrow_schema("messages"))
        lake.append("messages", rows)


def test_tables_elsewhere_are_maintained_by_spark(spark, tmp_path, monkeypatch):
    lake = Lake(spark, str(tmp_path / "lake"))
    lake.create([MESSAGES])
    put(lake, 1001, 1003)
    elsewhere = Lake(lake.spark, f"file:{lake.root}")
    found = kept_up(elsewhere)
    assert "not routed yet" in found["messages"].note
    version = elsewhere.version("messages")
    row = {
        "status": "DONE",
        "messages_id": "T",
        "messages_version": version,
        "memory_version": 1,
        "checkpoint": None,
        "batch_id": 0,
        "algorithm": "v9",
        "router_id": "256-0af",
    }
    monkeypatch.setattr(compaction, "_newest_runs", lambda _lake: [row])
    before = listed(lake.root)
    would = kept_up(elsewhere, dry_run=True)["messages"]
    assert listed(lake.root) == before
    done = kept_up(elsewhere)["messages"]
    assert would.files_before == done.files_before > done.files_after == 1
    assert (would.files_after, done.note) == (None, "")
    grow_older(lake.root, 8)
    done = kept_up(elsewhere)["messages"]
    assert done.files_deleted == would.files_before
    assert done.bytes_freed is None
    assert len(list(Path(lake.path("messages")).glob("*.parquet"))) == 1
    assert elsewhere.read("messages").count() == 2


@pytest.mark.parametrize(
    ("keep", "retention", "age", "deleted"),
    [(30, None, 10, 0), (1, 14, 10, 0), (1, None, 2, 2)],
)
def test_spark_deletes_nothing_that_keep_or_the_table_covers(
    spark, tmp_path, keep, retention, age, deleted
):
    lake = Lake(spark, str(tmp_path))
    lake.create([MESSAGES])
    put(lake, 1, 3)
    table = DeltaTable(lake.path("messages"))
    if retention:
        table.alter.set_table_properties(
            {"delta.deletedFileRetentionDuration": f"interval {retention} days"}
        )
    table.optimize.compact()
    grow_older(tmp_path, age)
    done = maintain_by_spark(
        lake, "messages", Permission(compact=False), timedelta(days=keep), dry_run=False
    )
    assert done.files_deleted == deleted
    assert len([*tmp_path.glob("messages/*.parquet")]) == 3 - deleted
    assert ("deletedFileRetentionDuration" in done.note) == (keep > (retention or 7))


def test_spark_makes_no_commit_that_could_clean_up_the_log_within_keep(spark, tmp_path):
    lake = Lake(spark, str(tmp_path))
    lake.create([MESSAGES])
    put(lake, 1, 3)
    grow_older(tmp_path, 40)
    done = maintain_by_spark(lake, "messages", Permission(), timedelta(days=60), dry_run=False)
    assert (lake.version("messages"), "logRetentionDuration" in done.note) == (2, True)


def test_few_files_are_looked_for_in_few_tasks(spark, tmp_path):
    """Spark's own numbers are 200 and 10,000, for each step of VACUUM."""
    lake = Lake(spark, f"file:{tmp_path / 'lake'}")
    lake.create([MESSAGES])
    executors = spark.sparkContext._jsc.sc().statusStore()
    own = {
        "spark.sql.shuffle.partitions": "200",
        "spark.sql.sources.parallelPartitionDiscovery.parallelism": "10000",
    }
    with with_settings(spark, own):
        before = executors.executorSummary("driver").totalTasks()
        maintain_by_spark(lake, MESSAGES.name, Permission(), WEEK, dry_run=True)
        assert executors.executorSummary("driver").totalTasks() - before < 100
        assert {x: spark.conf.get(x) for x in own} == own


def test_a_folder_of_change_data_is_no_file_to_delete(spark, tmp_path):
    lake = Lake(spark, str(tmp_path / "lake"))
    lake.create([SNAPSHOTS])
    for status in ("VALID", "QUARANTINED"):
        row = dict.fromkeys(SNAPSHOTS.names) | {"snapshot_id": "S", "status": status}
        lake.merge("snapshots", pa.Table.from_pylist([row], schema=lake.arrow_schema("snapshots")))
    assert Path(lake.path("snapshots"), "_change_data").is_dir()
    elsewhere = Lake(spark, f"file:{lake.root}")
    assert kept_up(elsewhere, dry_run=True)["snapshots"].files_deleted == 0
