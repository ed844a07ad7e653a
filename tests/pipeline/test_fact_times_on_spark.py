"""The tables and queries behind the times of facts also work in a Spark catalog."""

import pytest
from pipeline.test_fact_times import CASES, store_days

import clwl_spark as cw

pytestmark = [pytest.mark.full, pytest.mark.spark]


@pytest.mark.timeout(1800)
def test_a_catalog_has_the_same_failures_and_doubts(spark, tmp_path):
    spark.sql(f"CREATE SCHEMA fact_times LOCATION '{tmp_path}/schema'")
    settings = {"checkpoints": f"{tmp_path}/checkpoints", "state_partitions": 2}
    cases = {name: CASES[name] for name in ("EXCEPTION", "ALTERED", "NO_DEPTH")}
    with cw.lake(catalog="spark_catalog.fact_times", spark=spark, settings=settings) as lake:
        store_days(lake, tmp_path, cases)
        run = lake.route(hops=8).to_json()["run"]
    assert (run["progress"]["failed"], run["progress"]["waiting"]) == (5, 10)
    doubts = {doubt["qmgr"]: doubt["size"] for doubt in run["doubts"]}
    assert doubts == {"EXCEPTION": 9, "NO_DEPTH": 7}
