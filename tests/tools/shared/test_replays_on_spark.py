"""Spark replays the messages of a lake in a catalog where they are stored."""

import pytest
from pyspark.sql.classic.dataframe import DataFrame
from support.estates.outage_estate import HELD
from support.lakes.replayed_days import NEW_PAIR_HOST, NOT_EAST, build_bound_day, counts, deepen
from support.lakes.templates import run_embedded

import clwl_spark as cw
from clwl_spark.lakehouse.store.protocol import SMALL_ROWS

pytestmark = [pytest.mark.full, pytest.mark.spark]


def in_catalog(spark, folder, schema):
    """Register the tables of `folder`/lake in a new schema, and return its name."""
    spark.sql(f"CREATE SCHEMA {schema} LOCATION '{folder}/schema'")
    for log in (folder / "lake").glob("*/_delta_log"):
        spark.sql(f"CREATE TABLE {schema}.{log.parent.name} USING delta LOCATION '{log.parent}'")
    return f"spark_catalog.{schema}"


def test_history_keeps_recorded_bindings_and_collects_no_message(spark, tmp_path, monkeypatch):
    run_embedded(spark, build_bound_day, tmp_path, HELD)
    catalog = in_catalog(spark, tmp_path, "replayed")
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
    with cw.lake(catalog=catalog, spark=spark) as lake:
        # The new host outdates some of the recorded opens of PAIR.
        result = lake.what_if_history(deepen(15), NOT_EAST, NEW_PAIR_HOST)
    assert counts(result, "before") == (80, HELD + 12, 0, 8)
    assert counts(result, "after") == (80, HELD + 15, 0, 5)
    assert 0 < max(sizes) < SMALL_ROWS < HELD
    assert set(tmp_path.rglob("*.json")) == commits
