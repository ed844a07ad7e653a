"""Which days a restatement routes again, and when it must change nothing."""

import shutil
from datetime import UTC, datetime
from pathlib import Path

import pytest
from deltalake import DeltaTable
from support.kills.pipeline_lakes import Pipeline, day, write_cluster
from support.lakes.templates import DAILY_HOPS

import clwl_spark as cw
from clwl_spark.errors import EngineError, LakeStateError
from clwl_spark.lakehouse.counts.reading import counted_puts

pytestmark = pytest.mark.core

PUTS_A_DAY = 14


@pytest.fixture(scope="module")
def four_days(spark, tmp_path_factory):
    """A lake whose first three days were routed without hops, which the last run has added."""
    pipeline = Pipeline(spark, tmp_path_factory.mktemp("days"), hops=DAILY_HOPS)
    pipeline.ingest(0)
    pipeline.load(0, 3)
    assert pipeline.api.restate().to_json()["new_messages"] == 3 * PUTS_A_DAY
    pipeline.route()
    pipeline.load(3, 1)
    pipeline.route()
    return pipeline.lake.root


@pytest.fixture
def lake(spark, four_days, tmp_path):
    with cw.lake(shutil.copytree(four_days, tmp_path / "lake"), spark=spark) as copy:
        yield copy


def ingest_late(lake, number):
    files = write_cluster(Path(lake.tables.root).parent / "cluster", weight=20 + number)
    lake.ingest(files, f"late{number}", valid_from=day(number + 0.5), observer="{stem}")


def days_to_restate(lake, since=None):
    return lake.restate(since=since, dry_run=True).to_json()["messages"] / PUTS_A_DAY


def assert_each_put_counts_once(lake):
    stored = lake.table("final_counts").groupBy().sum("messages").first()[0]
    assert stored == lake.table("hops").where("hop = 1").count() == 4 * PUTS_A_DAY


def test_nothing_is_stale_after_missing_hops_were_added(lake):
    planned = lake.restate(dry_run=True).to_json()
    assert (planned["needed"], planned["messages"], planned["new_messages"]) == (False, 0, 0)
    assert_each_put_counts_once(lake)


def test_the_earliest_cause_or_requested_time_starts_the_period(lake):
    ingest_late(lake, 2)
    assert days_to_restate(lake) == 2
    assert days_to_restate(lake, since=day(3)) == 2
    assert days_to_restate(lake, since=day(1.9)) == 3


def test_a_start_at_the_earliest_possible_time_restates_everything(lake):
    assert days_to_restate(lake, since=datetime.min.replace(tzinfo=UTC)) == 4


def test_an_earlier_put_with_a_wrong_clock_is_not_restated_with_later_days(spark, tmp_path):
    pipeline = Pipeline(spark, tmp_path, hops=DAILY_HOPS)
    pipeline.ingest(0)
    rows = [put for put in pipeline.puts if put["put_time"] < day(3)]
    rows[2] = rows[2] | {"put_time": day(20_000)}
    pipeline.api.load_frame(spark.createDataFrame(rows))
    pipeline.route()
    before = sorted(pipeline.api.table("outcomes").select("qmgr", "put_seq", "channel").collect())

    assert pipeline.api.restate(since=day(2)).to_json()["messages"] == PUTS_A_DAY
    after = pipeline.api.table("outcomes").select("qmgr", "put_seq", "channel").collect()
    assert sorted(after) == before


def test_the_counts_summarize_every_put_including_a_refused_one(spark, lake):
    refused = {"qmgr": "A", "put_seq": 99, "put_time": day(3.9), "object_name": "UNKNOWN"}
    lake.load_frame(spark.createDataFrame([refused]))
    lake.route(hops=DAILY_HOPS)
    counted = counted_puts(lake.tables).routed.groupBy("qmgr", "object_name").sum("messages")
    stored = lake.table("messages").groupBy("qmgr", "object_name").count()
    assert sorted(map(tuple, counted.collect())) == sorted(map(tuple, stored.collect()))


def test_a_restatement_replaces_the_counts_of_its_period(lake):
    assert lake.restate(since=day(2)).to_json()["messages"] == 2 * PUTS_A_DAY
    assert_each_put_counts_once(lake)


def test_a_cause_before_the_horizon_is_an_error_unless_a_later_start_is_requested(lake):
    lake.maintain(expire_before=day(2).date())
    ingest_late(lake, 0)
    with pytest.raises(LakeStateError, match="late0"):
        days_to_restate(lake)
    with pytest.raises(LakeStateError, match="horizon"):
        days_to_restate(lake, since=day(1.9))
    assert days_to_restate(lake, since=day(2)) == 2


def test_no_run_starts_if_a_table_forbids_deletes(lake):
    table = "outcomes"
    DeltaTable(lake.tables.path(table)).alter.set_table_properties({"delta.appendOnly": "true"})
    runs = lake.table("runs").count()
    with pytest.raises((EngineError, LakeStateError), match=table):
        lake.restate(since=day(2))
    assert lake.table("runs").count() == runs


def test_counts_that_were_removed_are_derived_again(lake):
    shutil.rmtree(lake.tables.path("final_counts"))
    lake.restate(since=day(3))
    assert_each_put_counts_once(lake)
