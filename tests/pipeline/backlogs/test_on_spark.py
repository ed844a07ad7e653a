"""Spark releases and reallocates a backlog without collecting its messages."""

import pytest
from pyspark.sql.classic.dataframe import DataFrame
from support.estates.outage_estate import HELD, at, route_without_release
from support.lakes.templates import run_embedded

from clwl_spark.analyses.reallocate.events import ChannelEvent
from clwl_spark.analyses.reallocate.reallocate import reallocate
from clwl_spark.pipeline.backlogs.release import release_backlogs
from clwl_spark.planning.plans import RuleSet
from clwl_spark.store.lake import Lake
from clwl_spark.store.protocol import SMALL_ROWS
from clwl_spark.tables.timestamps import to_epoch_micros

pytestmark = [pytest.mark.full, pytest.mark.spark]


def test_the_driver_does_not_collect_a_backlog(spark, tmp_path, monkeypatch):
    def measured(method, size):
        def call(*arguments, **options):
            sizes.append(size(result := method(*arguments, **options)))
            return result

        return call

    run_embedded(spark, route_without_release, tmp_path)
    # Only Spark reads and writes a lake that has a URI, like one in a catalog.
    lake, sizes = Lake(spark, f"file:{tmp_path}/lake"), []
    for name, size in (("collect", len), ("_collect_as_arrow", lambda x: sum(map(len, x)))):
        monkeypatch.setattr(DataFrame, name, measured(getattr(DataFrame, name), size))
    release_backlogs(lake)
    stop = ChannelEvent("GATE", "BANK.EAST", "STOPPED", to_epoch_micros(at(100)))
    assert reallocate(lake, [stop], RuleSet()).to_json()["moved"] == HELD * 2 // 5
    assert lake.count("held_messages") == HELD
    # The lake reads this many rows of any small file, to see whether it can cache the table.
    assert 0 < max(sizes) <= SMALL_ROWS + 1 < HELD * 2 // 5
