"""A Spark job passes its own DataFrames to a lake, and gets the outcomes back."""

from datetime import UTC, datetime

import pandas as pd
import pyarrow as pa
import pytest
from deltalake import write_deltalake
from pyspark.sql import functions as F

from clwl_spark.errors import (
    InputError,
    LakeStateError,
    MissingColumnsError,
    TopologyError,
    UsageError,
)
from clwl_spark.lakehouse.context import Context
from clwl_spark.lakehouse.job.route import route_lake
from clwl_spark.lakehouse.load.dataframes.user_frames import (
    ingest_frames,
    load_frame,
    read_outcomes,
)
from clwl_spark.lakehouse.load.kept.columns import KeptColumn
from clwl_spark.lakehouse.store.lake import Lake
from clwl_spark.settings import read_settings

pytestmark = pytest.mark.full

START = "2026-01-01T00:00:00Z"
NOON = datetime(2026, 1, 1, 12, tzinfo=UTC)
QMGRS = ["APP", "QM1", "QM2"]


@pytest.fixture
def context(spark, tmp_path):
    root = str(tmp_path / "lake")
    return Context(Lake(spark, root), read_settings(None, [], {"lake": root}))


def cluster(**channels):
    """Return a cluster in which QM1 and QM2 host ORDERS."""
    names = {"qmgr": QMGRS, "channel": [f"TO.{x}" for x in QMGRS], "cluster": "C"}
    queues = {"qmgr": QMGRS[1:], "queue": "ORDERS", "cluster": "C", "defbind": "NOTFIXED"}
    return {
        "queue_managers": pd.DataFrame({"qmgr": QMGRS}),
        "cluster_channels": pd.DataFrame(names | channels),
        "queues": pd.DataFrame(queues | {"qtype": "QLOCAL"}),
    }


def puts(spark, first, last):
    return spark.range(first, last + 1).select(
        F.lit("APP").alias("qmgr"),
        F.col("id").alias("put_seq"),
        F.lit("2026-01-01T12:00:00Z").alias("put_time"),
        F.lit("ORDERS").alias("object_name"),
        F.lit(None).alias("bind"),
    )


def put_seqs(frame):
    return sorted(row.put_seq for row in frame.collect())


def test_dataframes_of_topology_and_messages_are_loaded_and_routed(context):
    spark, tables = context.lake.spark, cluster(clwlrank=[None, 1, None])
    tables["queues"] = spark.createDataFrame(tables["queues"])
    assert ingest_frames(context.lake, tables, "monday", START).rows["cluster_channels"] == 3
    loaded = load_frame(context.lake, puts(spark, 1, 4))
    assert (loaded.messages, loaded.load_id) == (4, "427e72b1c3f58724")  # on either engine
    first = route_lake(context).summary
    assert load_frame(context.lake, puts(spark, 1, 4).orderBy(F.desc("put_seq"))).already_loaded
    overlapping = load_frame(context.lake, puts(spark, 4, 7), keep_repeated=True)
    assert (overlapping.messages, overlapping.reused) == (4, 1)
    second = route_lake(context).summary
    assert put_seqs(read_outcomes(context.lake, first)) == [1, 2, 3, 4]
    assert put_seqs(read_outcomes(context.lake, second.run_id)) == [4, 5, 6, 7]
    assert [x.dest_qmgr for x in read_outcomes(context.lake).collect()] == ["QM1"] * 8
    assert read_outcomes(context.lake, route_lake(context).summary).count() == 0
    with pytest.raises(UsageError, match="no run 'other'"):
        read_outcomes(context.lake, "other")
    with pytest.raises(LakeStateError, match="already routed with it"):
        ingest_frames(context.lake, cluster(), "monday")


@pytest.mark.spark
def test_spark_identifies_a_dataframe_as_the_embedded_engine_does(context, spark):
    assert load_frame(context.lake, puts(spark, 1, 4)).load_id == "427e72b1c3f58724"
    assert load_frame(context.lake, puts(spark, 1, 4).orderBy(F.desc("put_seq"))).already_loaded
    overlapping = load_frame(context.lake, puts(spark, 4, 7), keep_repeated=True)
    assert (overlapping.messages, overlapping.reused) == (4, 1)


@pytest.mark.parametrize(
    ("tables", "error", "named"),
    [
        (cluster(clwlwght=100), TopologyError, "clwlwght"),
        (cluster(clwlwght=1.5), InputError, "clwlwght"),
        (cluster(clwlwght="heavy"), TopologyError, "clwlwght"),
        (cluster(clwlweight=1), InputError, "unused column 'clwlweight'"),
        (cluster(qmgr="QM1", channel="TO.QM1", netprty=[1, 2, 2]), TopologyError, "more than once"),
        (cluster(snapshot_id=["a", "a", "b"]), InputError, "several snapshots"),
        ({"queues": pd.DataFrame({"qmgr": ["QM1"]})}, MissingColumnsError, "'queue'"),
        ({"queue": pd.DataFrame()}, InputError, "did you mean 'queues'"),
        ({"queues": [{"qmgr": "QM1"}]}, UsageError, "is a list"),
        ({}, InputError, "no rows"),
    ],
)
def test_an_invalid_topology_writes_nothing(context, tables, error, named):
    with pytest.raises(error, match=named):
        ingest_frames(context.lake, tables, "monday")
    assert not any(map(context.lake.exists, ["snapshots", "queue_managers", "cluster_channels"]))


def test_pandas_and_spark_dataframes_with_the_same_rows_are_loaded_once(context, spark):
    frame = pd.DataFrame(
        {
            "qmgr": pd.Categorical(["APP", "APP"]),
            "put_seq": [1.0, 2.0],
            "put_time": pd.Timestamp("2026-01-01T12:00:00Z"),
            "object_name": "ORDERS",
            "open_id": float("nan"),
            "payload": [{}, 3],
        }
    )
    result = load_frame(context.lake, frame)
    assert (result.messages, result.unused) == (2, ("payload",))
    assert load_frame(context.lake, puts(spark, 1, 2)).already_loaded
    assert load_frame(context.lake, frame[:0]).messages == 0
    assert [x["put_time"] for x in context.lake.rows("messages")] == [NOON, NOON]


def test_messages_that_cannot_be_stored_are_not_loaded(context, spark):
    frame = puts(spark, 1, 2)
    with pytest.raises(MissingColumnsError, match="put_time"):
        load_frame(context.lake, frame.drop("put_time"))
    with pytest.raises(MissingColumnsError, match="seen_around"):
        load_frame(context.lake, frame.drop("put_time").withColumn("seen_around", F.lit(1)))
    bad_time = F.when(F.col("put_seq") == 2, "noon").otherwise(F.col("put_time"))
    loaded = load_frame(context.lake, frame.withColumn("put_time", bad_time))
    assert [reject.line for reject in loaded.rejects] == [2]
    assert put_seqs(context.lake.read("messages")) == [1]


def test_rows_with_the_lakes_arrow_schema_can_be_appended_by_delta_rs(context):
    lake = context.lake
    put = {"qmgr": "APP", "put_time": NOON, "object_name": "ORDERS"}
    for number, kept in enumerate([[], [KeptColumn("order_id", "order_id")]]):
        frame = pd.DataFrame([put | {"put_seq": number, "order_id": "7"}])
        load_frame(lake, frame, kept=kept, keep_repeated=True)
        rows = pa.Table.from_pylist([put | {"put_seq": 10 + number}], lake.arrow_schema("messages"))
        write_deltalake(lake.path("messages"), rows, mode="append")
    stored = {row["put_seq"]: row["kept_values"] for row in lake.rows("messages")}
    assert stored == {0: None, 10: None, 1: '{"order_id":"7"}', 11: None}
