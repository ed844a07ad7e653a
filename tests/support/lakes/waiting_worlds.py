"""Small routed lakes with messages that wait, for tests of re-allocation and switching."""

from pathlib import Path
from typing import Any

from pyspark.sql import SparkSession

from clwl_spark.lakehouse.route.run import RouteOptions, route
from clwl_spark.lakehouse.store.lake import Lake
from clwl_spark.mq.algorithm.rules import NEWEST, Semantics
from support.lakes.templates import DAILY_HOPS, lake_with, made_once, run_embedded
from support.random_cases.worlds import put_rows

Row = dict[str, Any]


def routed_lake(
    spark: SparkSession,
    folder: Path,
    tables: dict[str, list[Row]],
    messages: list[Row],
    semantics: Semantics = NEWEST,
    hops: int = DAILY_HOPS,
) -> Lake:
    """Copy a lake with these rows to a folder. By default it is routed as in the daily job."""
    rows = {**tables, "messages": messages}
    options = RouteOptions(state_partitions=2, wanted=semantics.wanted, hops=hops)
    key = ("routed", rows, options)
    return made_once(spark, folder, key, lambda x: run_embedded(spark, _route, x, rows, options))


def _route(spark, folder, rows, options):
    lake = lake_with(spark, folder)
    for name, found in rows.items():
        put_rows(lake, name, found)
    route(lake, options)
