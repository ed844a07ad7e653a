"""Hand-made definitions as the frames that planning takes."""

from collections.abc import Callable

import pyarrow as pa
import pytest
from pyspark.sql import DataFrame, SparkSession
from support.estates.small_worlds import Definition

from clwl_spark.mq.algorithm.resolution import REQUEST_TYPES, Request
from clwl_spark.snapshots.views import (
    FILLED_DEFAULTS,
    VIEWER,
    TopologyFrames,
    describe_viewers,
    drop_unused_first_opens,
    with_first_opens,
)
from clwl_spark.spark.frames import frame_from_rows
from clwl_spark.spark.materialize import frame_at_hand, inline
from clwl_spark.tables import TABLES
from clwl_spark.tables.declare import to_arrow_schema


class Planning:
    """Definitions, in snapshot S1 unless they name another, and frames of those who look."""

    def __init__(self, spark: SparkSession, *definitions: Definition) -> None:
        self.spark = spark
        self.topology = TopologyFrames(**{x: self._table(x, definitions) for x in FILLED_DEFAULTS})

    def _table(self, name: str, definitions: tuple[Definition, ...]) -> DataFrame:
        unsaid = {"snapshot_id": "S1", "observer": "*", **FILLED_DEFAULTS[name]}
        rows = [unsaid | row for table, row in definitions if table == name]
        whole = pa.Table.from_pylist(rows, to_arrow_schema(TABLES[name].schema))
        unused = {"source", "altered", "backlog", "indoubt", "curmsgs"} & {*whole.column_names}
        return frame_at_hand(self.spark, whole.drop_columns([*unused]))

    def frame(self, rows: list[tuple], columns: str) -> DataFrame:
        return frame_from_rows(self.spark, rows, columns)

    def known(self, *names: str, snapshots: tuple[str, ...] = ("S1",)) -> DataFrame:
        """These queue managers as senders."""
        rows = [(snapshot, name) for snapshot in snapshots for name in names]
        seen = describe_viewers(
            self.frame(rows, f"snapshot_id string, {VIEWER} string"), self.topology
        )
        return drop_unused_first_opens(inline(with_first_opens(seen, self.topology)))

    def asked(self, requests: list[Request]) -> DataFrame:
        """Requests, each with its place in the list as plan_id."""
        rows = [(at, *request) for at, request in enumerate(requests)]
        found = self.frame(rows, f"plan_id long, {REQUEST_TYPES}")
        return found.withColumnRenamed("qmgr", VIEWER)


@pytest.fixture(scope="session")
def planning(spark: SparkSession) -> Callable[..., Planning]:
    """Makes a `Planning` of definitions."""
    return lambda *definitions: Planning(spark, *definitions)
