"""The Python API in a scheduled job, with its own session and continuous routing."""

from datetime import UTC, datetime

import pandas as pd
import pytest
from prometheus_client import generate_latest
from pyspark.sql import functions as F

import clwl_spark as cw
from clwl_spark import api

pytestmark = pytest.mark.full

START = "2026-03-02T00:00:00Z"
MQSC = """\
ALTER QMGR REPOS(K)
DEFINE CHANNEL(TO.{0}) CHLTYPE(CLUSRCVR) CLUSTER(K) CONNAME('{0}(1414)')
DEFINE QLOCAL(Q) CLUSTER(K) DEFBIND(NOTFIXED)
"""


def predict(spark, place):
    """Route 600 orders, and return the number of messages for each queue manager."""
    qmgrs = spark.createDataFrame([("APP",), ("QM1",), ("QM2",)], "qmgr string")
    channels = spark.createDataFrame(
        [
            ("APP", "TO.APP", "SALES", 50),
            ("QM1", "TO.QM1", "SALES", 50),
            ("QM2", "TO.QM2", "SALES", 25),
        ],
        "qmgr string, channel string, cluster string, clwlwght int",
    )
    queues = spark.createDataFrame(
        [(qmgr, "ORDERS", "QLOCAL", "SALES", "NOTFIXED") for qmgr in ("QM1", "QM2")],
        "qmgr string, queue string, qtype string, cluster string, defbind string",
    )
    messages = spark.range(1, 601).select(
        F.lit("APP").alias("qmgr"),
        F.col("id").alias("put_seq"),
        F.lit("2026-03-02T09:00:00Z").alias("put_time"),
        F.lit("ORDERS").alias("object_name"),
    )

    with cw.lake(place, spark=spark, create=True) as lake:
        topology = {"queue_managers": qmgrs, "cluster_channels": channels, "queues": queues}
        lake.ingest_frames(topology, "monday", valid_from=datetime(2026, 3, 2, tzinfo=UTC))
        lake.validate("monday").raise_if_failed()

        load = lake.load_frame(messages, feed="orders", period="2026-03-02")
        lake.route()
        lake.validate(outcomes=True).raise_if_failed()

        puts = lake.view("puts").where(F.col("load_id") == load.load_id)
        if not puts.where("NOT has_arrived").isEmpty():
            raise RuntimeError("some messages would not arrive")
        return dict(puts.groupBy("final_qmgr").count().orderBy("final_qmgr").collect())


@pytest.mark.slow
def test_a_job_of_separate_steps_leaves_its_session_as_it_was(spark, tmp_path):
    before = dict(spark.conf.getAll)
    tables = spark.catalog.listTables()
    counts = predict(spark, tmp_path / "lake")
    assert counts == {"QM1": 400, "QM2": 200}
    assert dict(spark.conf.getAll) == before
    assert spark.catalog.listTables() == tables


@pytest.fixture
def new(spark, tmp_path):
    """A new lake in which QM1 and QM2 host Q."""
    lake = cw.lake(tmp_path / "lake", spark=spark, create=True, settings={"state_partitions": 1})
    for qmgr in ("QM1", "QM2"):
        (tmp_path / f"{qmgr}.mqsc").write_text(MQSC.format(qmgr))
        assert lake.ingest(
            tmp_path / f"{qmgr}.mqsc", "one", observer=qmgr, valid_from=START
        ).written
    return lake


def puts(*numbers):
    row = {"qmgr": "QM1", "put_time": "2026-03-02T09:00:00Z", "object_name": "Q"}
    return pd.DataFrame([{**row, "put_seq": x} for x in numbers])


@pytest.mark.slow
def test_following_yields_each_run_and_its_outcomes_outlive_the_loop(new):
    new.load_frame(puts(1, 2))
    outcomes = []
    for run in new.follow(poll="10ms"):
        outcomes.append(new.outcomes(run))
        if not new.load_frame(puts(3).assign(put_time="2026-03-02T10:00:00Z")).messages:
            break
    assert [sorted(x.put_seq for x in run.collect()) for run in outcomes] == [[1, 2], [3]]
    assert list(new.follow(lambda: True)) == []
    assert b"clwl_" in generate_latest(new.metrics_registry())


def test_the_package_exports_the_whole_api():
    assert all(getattr(cw, x) is getattr(api, x) for x in api.__all__)
