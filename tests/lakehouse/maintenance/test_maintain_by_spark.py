"""Spark maintains the tables that only it can reach."""

from datetime import UTC, datetime, timedelta

import pyarrow as pa
import pytest
from deltalake import DeltaTable
from support.lakes.aged import grow_older
from support.platforms.spark_jobs import counting_jobs

from clwl_spark.lakehouse.store.lake import Lake
from clwl_spark.lakehouse.store.maintenance import Permission
from clwl_spark.lakehouse.store.table_maintenance import maintain_by_spark
from clwl_spark.tables import MESSAGES

pytestmark = [pytest.mark.full, pytest.mark.spark]

AT = datetime(2026, 1, 2, tzinfo=UTC)


def put(lake, first, last):
    """Messages in a commit each."""
    for at in range(first, last):
        row = {"qmgr": "QM1", "put_seq": at, "put_time": AT, "object_name": "Q1"}
        fields = dict.fromkeys(MESSAGES.names) | row
        rows = pa.Table.from_pylist([fields], schema=lake.arrow_schema("messages"))
        lake.append("messages", rows)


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


@pytest.mark.slow
def test_a_table_that_needs_nothing_takes_no_job_until_its_next_commit(spark, tmp_path):
    lake = Lake(spark, str(tmp_path))
    lake.create([MESSAGES])
    put(lake, 1, 2)
    grow_older(tmp_path / "messages", 3)

    def maintain():
        allowed = Permission(compact=lake.count("messages") == 1)
        return maintain_by_spark(lake, "messages", allowed, timedelta(days=1), dry_run=False)

    assert maintain().files_deleted == 0
    with counting_jobs(spark) as jobs:
        assert maintain().files_deleted == 0
    assert jobs.total() == 0

    put(lake, 2, 3)
    DeltaTable(lake.path("messages")).optimize.compact()
    grow_older(tmp_path / "messages", 3)
    assert maintain().files_deleted == 2
