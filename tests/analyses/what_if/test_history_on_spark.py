"""Spark replays a period of a lake in a catalog without collecting its messages."""

import pytest
from pyspark.sql.classic.dataframe import DataFrame
from support.estates.outage_estate import HELD, route_without_release
from support.lakes.replayed_days import counts, deepen
from support.lakes.templates import run_embedded

import clwl_spark as cw
from clwl_spark.store.protocol import SMALL_ROWS

pytestmark = [pytest.mark.full, pytest.mark.spark]


def test_no_message_reaches_the_driver(spark, tmp_path, monkeypatch):
    run_embedded(spark, route_without_release, tmp_path)
    spark.sql(f"CREATE SCHEMA replayed LOCATION '{tmp_path}/schema'")
    for log in (tmp_path / "lake").glob("*/_delta_log"):
        spark.sql(f"CREATE TABLE replayed.{log.parent.name} USING delta LOCATION '{log.parent}'")
    commits = set(tmp_path.rglob("*.json"))
    sizes = []

    def measure(name, size):
        method = getattr(DataFrame, name)

        def call(frame, *arguments, **options):
            result = method(frame, *arguments, **options)
            assert "answers" not in frame.columns  # A block of routed messages is one row.
            sizes.append(size(result))
            return result

        monkeypatch.setattr(DataFrame, name, call)

    measure("collect", len)
    measure("_collect_as_arrow", lambda batches: sum(map(len, batches)))
    with cw.lake(catalog="spark_catalog.replayed", spark=spark) as lake:
        result = lake.what_if_history("ENDMQM GATE", deepen(HELD), start="06:00", end="08:00")
    assert sum(counts(result, "before")) == sum(counts(result, "after")) == HELD
    assert counts(result, "after") == (0, HELD, 0, 0)
    assert 0 < max(sizes) < SMALL_ROWS < HELD
    assert set(tmp_path.rglob("*.json")) == commits
