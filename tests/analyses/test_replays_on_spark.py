"""Spark replays the messages of a lake in a catalog where they are stored."""

import pytest
from pyspark.sql.classic.dataframe import DataFrame
from support.estates.outage_estate import HELD
from support.estates.small_worlds import message, qmgr, queue, rcvr, tables
from support.lakes.replayed_days import NEW_PAIR_HOST, NOT_EAST, build_bound_day, counts, deepen
from support.lakes.templates import run_embedded
from support.lakes.waiting_worlds import routed_lake

import clwl_spark as cw
from clwl_spark.analyses.lake_shares import lake_traffic_shares
from clwl_spark.pipeline.context import Context
from clwl_spark.settings import read_settings
from clwl_spark.store.protocol import SMALL_ROWS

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


def test_a_replay_checks_the_length_of_messages(spark, tmp_path):
    estate = tables(
        qmgr("APP"),
        qmgr("SRV", deadq="DLQ"),
        rcvr("APP"),
        rcvr("SRV"),
        queue("SRV", "DLQ"),
        queue("SRV", "Q", "K", maxmsgl=100),
    )
    puts = [message("APP", "Q", 1, msg_length=10), message("APP", "Q", 2, msg_length=5000)]
    routed_lake(spark, tmp_path / "lake", estate, puts)
    with cw.lake(catalog=in_catalog(spark, tmp_path, "lengths"), spark=spark) as lake:
        result = lake_traffic_shares(Context(lake.tables, read_settings()), "S1")
    assert not result.warnings
    document = result.dispositions.to_json()
    messages = {row["disposition"]: row["messages"] for row in document["dispositions"]}
    assert (messages, document["verdict"]) == ({"delivered": 1, "dead_lettered": 1}, "harm")
