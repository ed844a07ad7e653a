"""Routing a DataFrame changes no setting of a classic session, wherever it plans."""

import sys

import pytest
from api.test_transformation import destinations, puts, write_scripts
from pyspark.sql import SparkSession
from pyspark.sql.conf import RuntimeConfig
from structlog.testing import capture_logs

import clwl_spark as cw
from clwl_spark.snapshots import private_source
from clwl_spark.spark import helper_process
from clwl_spark.spark.conf import with_settings

pytestmark = [pytest.mark.full, pytest.mark.spark]


@pytest.fixture(scope="module")
def lake_root(spark, tmp_path_factory):
    folder = tmp_path_factory.mktemp("user_session")
    lake = cw.lake(folder / "lake", spark=spark, create=True)
    lake.ingest(write_scripts(folder / "in"), "s", valid_from="2026-01-01T00:00:00Z")
    return folder / "lake"


@pytest.mark.parametrize("helper", ["works", "fails", "cannot hold the tables"])
def test_no_setting_changes(spark, lake_root, monkeypatch, helper):
    changed, original = [], RuntimeConfig.set

    def record(conf, name, value):
        changed.extend([name] * (conf is spark.conf))
        original(conf, name, value)

    lake = cw.lake(lake_root, spark=spark)
    monkeypatch.setattr(RuntimeConfig, "set", record)
    if helper == "fails":
        monkeypatch.setattr(sys, "executable", "false")
        monkeypatch.setattr(helper_process, "_helper_of", lambda _: helper_process._Helper())
    elif helper != "works":
        monkeypatch.setattr(private_source, "MAX_ROWS_IN_MEMORY", 1)
    with capture_logs() as logs:
        outcomes = cw.route(puts(spark, 3), lake.topology())
    assert len([x for x in logs if x["log_level"] == "warning"]) == (helper == "fails")
    assert destinations(outcomes) == ["ONE", "TWO", "ONE"]
    assert not changed
    assert SparkSession.getActiveSession() is spark


@pytest.mark.parametrize(("partitions", "warnings"), [("200", 1), ("8", 0)])
def test_a_stream_warns_of_partitions_that_it_cannot_use(spark, tmp_path, partitions, warnings):
    topology = cw.topology(write_scripts(tmp_path / "in"), spark=spark)
    stream = spark.readStream.schema(puts(spark, 1).schema).parquet(str(tmp_path))
    with with_settings(spark, {"spark.sql.shuffle.partitions": partitions}), capture_logs() as logs:
        cw.route(stream, topology, senders="APP")
    assert len([x for x in logs if x["log_level"] == "warning"]) == warnings
