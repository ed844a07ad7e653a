"""The daily job with a feed: its verdict after a rerun, after a kill, and on Spark."""

import shutil
from itertools import count

import pandas as pd
import pytest
from pyspark.sql import functions as F
from support.kills.pipeline_lakes import START, write_cluster
from support.kills.writes import killed_before
from support.platforms.spark_jobs import temporary_schema

import clwl_spark as cw
from clwl_spark.lakehouse.load.inputs import executor_files
from clwl_spark.lakehouse.load.inputs.record_sources import NothingLoadedError

FEED = {"feed": "orders", "period": "2026-03-01", "keep_columns": "order_id"}


def frame(*puts):
    """Build puts from their order, queue and hour."""
    rows = [(order, "A", queue, START + pd.Timedelta(hours=hour)) for order, queue, hour in puts]
    return pd.DataFrame(rows, columns=["order_id", "qmgr", "object_name", "put_time"])


def open_lake(spark, folder, **where):
    lake = cw.lake(**(where or {"place": folder / "lake"}), spark=spark, create=True)
    lake.ingest(write_cluster(folder / "cluster", 50), "only", valid_from=START, observer="{stem}")
    return lake


def progress(lake):
    return dict(lake.sql("SELECT order_id, progress FROM puts").collect())


@pytest.mark.core
def test_a_rerun_corrects_the_verdict_and_the_same_rows_restate_nothing(spark, tmp_path):
    with open_lake(spark, tmp_path) as lake:
        first = frame(("1", "Q", 1), ("2", "FAR", 2), ("3", "FAAR", 23))
        assert lake.daily(records=first, **FEED).verdict == "harm"

        corrected = frame(("0", "Q", 0), ("2", "FAR", 2), ("3", "FAR", 23))
        rerun = lake.daily(records=corrected, **FEED)
        assert (rerun.verdict, rerun.failed) == ("ok", False)
        assert "2 added, 2 removed" in str(rerun)
        assert progress(lake) == dict.fromkeys("023", "arrived")
        assert lake.outcomes(load_id="orders@2026-03-01").count() == 3

        again = lake.daily(records=corrected, **FEED).to_json()
        assert (again["route"]["messages"], again["restate"]["needed"]) == (0, False)

        # 23:00 UTC is on the next day in Paris.
        with pytest.raises(NothingLoadedError, match="1 of 3 puts outside"):
            lake.daily(records=corrected, time_zone="Europe/Paris", **FEED)


@pytest.mark.core
def test_the_verdict_covers_the_delivered_puts_that_have_not_changed(spark, tmp_path):
    options = FEED | {"since": "changed", "fail_on": "harm"}
    with open_lake(spark, tmp_path) as lake:
        misspelled = ("1", "FAAR", 1)
        assert lake.daily(records=frame(misspelled), **options).failed

        with_late_row = frame(misspelled, ("2", "FAR", 23))
        assert lake.daily(records=with_late_row, **options).failed

        next_day = options | {"period": "2026-03-02"}
        assert not lake.daily(records=frame(("3", "FAR", 25)), **next_day).failed
        assert lake.daily(records=with_late_row, **options).failed


@pytest.mark.full
@pytest.mark.slow
def test_a_rerun_that_is_killed_at_any_write_is_in_doubt_until_its_retry(spark, tmp_path):
    first = frame(("1", "Q", 1), ("2", "Q", 1), ("3", "Q", 5))
    corrected = frame(("0", "Q", 0), ("2", "Q", 1), ("3", "FAR", 5))
    with open_lake(spark, tmp_path) as lake:
        lake.load_frame(first, **FEED)
        lake.route()

    results = []
    for write in count(1):
        with cw.lake(
            shutil.copytree(tmp_path / "lake", tmp_path / str(write)), spark=spark
        ) as lake:
            with killed_before(write) as kill:
                lake.load_frame(corrected, **FEED)
            if lake.tables.count("messages") < len(first):
                assert lake.daily().verdict == "unknown"
                with pytest.raises(NothingLoadedError, match="fewer"):
                    lake.load_frame(corrected[:2], **FEED)
                continue
            lake.load_frame(corrected, **FEED)
            assert not lake.tables.in_memory("load_problems").num_rows
            results.append(lake.tables.in_memory("messages").sort_by("put_seq"))
        if not kill.happened:
            break
    assert len(results) < write, "no kill came between removing and adding"
    assert all(result == results[-1] for result in results)


@pytest.fixture
def schema(spark, tmp_path):
    with temporary_schema(spark, "feeds", tmp_path / "schema") as name:
        yield name


@pytest.mark.full
@pytest.mark.slow
@pytest.mark.spark
def test_a_catalog_table_a_dataframe_and_files_replace_a_day_on_spark(
    spark, schema, tmp_path, monkeypatch
):
    settings = {"checkpoints": str(tmp_path / "checkpoints"), "state_partitions": 1}
    puts = spark.range(1_500).select(
        F.col("id").cast("string").alias("order_id"),
        F.lit("A").alias("qmgr"),
        F.when(F.col("id") == 7, "FAAR").otherwise("FAR").alias("object_name"),
        F.timestamp_seconds(F.floor(F.col("id") / 2) + int(START.timestamp())).alias("put_time"),
    )
    next_day = puts.withColumn("put_time", F.expr("put_time + INTERVAL 24 HOURS"))
    puts.union(next_day).write.format("delta").saveAsTable("feeds.orders")
    late = spark.createDataFrame(frame(("late", "Q", 0)))
    corrected = puts.where("order_id != '3'").replace("FAAR", "FAR").unionByName(late)
    corrected.write.parquet(str(tmp_path / "files"))
    monkeypatch.setattr(executor_files, "TASK_BYTES", 1)

    with open_lake(spark, tmp_path, catalog=schema, settings=settings) as lake:
        assert lake.daily(table="feeds.orders", **FEED).verdict == "harm"
        rerun = lake.daily(records=corrected, **FEED)
        change = rerun.to_json()["load"]["feed"]
        assert (change["added"], change["removed"], rerun.verdict) == (2, 2, "ok")
        assert progress(lake) == {row.order_id: "arrived" for row in corrected.collect()}
        assert not lake.load(tmp_path / "files", **FEED).written
