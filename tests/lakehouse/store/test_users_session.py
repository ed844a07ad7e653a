"""Spark's writes are right whatever the user's session has set, and whoever else commits."""

from datetime import UTC, datetime

import pytest
from deltalake import DeltaTable
from pyspark.sql import functions as F

from clwl_spark.lakehouse.store import spark_tables as writes
from clwl_spark.lakehouse.store.lake import Lake
from clwl_spark.lakehouse.store.time_ranges import END, TimeRanges
from clwl_spark.spark.conf import with_settings
from clwl_spark.spark.frames import frame_from_rows
from clwl_spark.tables import BALANCE_HISTORY as HISTORY
from clwl_spark.tables import FAILED_STARTS
from clwl_spark.tables.timestamps import to_epoch_micros

pytestmark = [pytest.mark.full, pytest.mark.spark]


@pytest.fixture
def lake(spark):
    spark.sql("CREATE SCHEMA users_session")
    lake = Lake(spark, "spark_catalog.users_session", in_catalog=True)
    lake.create([HISTORY, FAILED_STARTS])
    yield lake
    spark.sql("DROP SCHEMA users_session CASCADE")


def history(lake, qmgr):
    return lake.arrow_rows(HISTORY.name, [(qmgr, "A", "TO.A", 1, 20)])


@pytest.mark.core
def test_a_replacement_from_the_repeated_hour_keeps_the_hour_before(lake):
    first, second = (datetime(2026, 10, 25, hour, 30, tzinfo=UTC) for hour in (0, 1))
    table = FAILED_STARTS.name

    def rows(reason, *times):
        return lake.arrow_rows(table, [("QM1", time, "TO.A", reason, "") for time in times])

    lake.append(table, rows("old", first, second))
    times = TimeRanges.of([(to_epoch_micros(second.replace(minute=0)), END)])
    with with_settings(lake.spark, {"spark.sql.session.timeZone": "Europe/Paris"}):
        lake.replace_times(table, rows("new", second), times, "at")
    stored = lake.read(table).orderBy("at").select("reason").collect()
    assert [row.reason for row in stored] == ["old", "new"]


@pytest.mark.core
def test_the_transaction_of_the_users_session_skips_none_of_our_writes(lake):
    version = "spark.databricks.delta.write.txnVersion"
    own = {"spark.databricks.delta.write.txnAppId": "nightly", version: "7"}
    with with_settings(lake.spark, own):
        lake.append(HISTORY.name, history(lake, "QM1"))
        lake.append(HISTORY.name, history(lake, "QM2"))
        lake.merge(HISTORY.name, history(lake, "QM3"))
        lake.delete(HISTORY.name, "qmgr", "QM1")
        assert lake.spark.conf.get(version) == "7"
    assert sorted(row.qmgr for row in lake.read(HISTORY.name).collect()) == ["QM2", "QM3"]


def test_a_merge_is_repeated_after_a_compaction(spark, tmp_path):
    lake = Lake(spark, str(tmp_path)).delta_tables
    lake.create([HISTORY])
    for qmgr in ("QM1", "QM2"):
        lake.append(HISTORY.name, history(lake, qmgr))
    folder = lake.path(HISTORY.name)

    @F.udf("string")
    def while_compacting(value):
        DeltaTable(folder).optimize.compact()
        return value

    changed = frame_from_rows(spark, [("QM1", "A", "TO.A", 9, 20)], HISTORY.schema)
    writes.merge_frame(lake, HISTORY, changed.withColumn("qmgr", while_compacting("qmgr")))
    table = DeltaTable(folder)
    assert [commit["operation"] for commit in table.history(2)] == ["MERGE", "OPTIMIZE"]
    rows = lake.in_memory(HISTORY.name).sort_by("qmgr")
    assert rows[HISTORY.names[3]].to_pylist() == [9, 1]
