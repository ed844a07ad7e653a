"""The scenario folders through the package: all plans in one frame, each sender with no history.

A folder is a snapshot of its own, a day each, so that one pass of Spark plans all of them.
"""

from collections import Counter
from datetime import timedelta
from typing import Any

import pyarrow as pa
import pytest
from pyspark.sql import DataFrame, SparkSession
from support.estates.scenario_files import (
    START,
    TABLES,
    Line,
    Scenario,
    counted,
    read_scenario,
    scenario_names,
)
from support.random_cases.worlds import frame

from clwl_spark.routing.choice.bindings import BindingRules
from clwl_spark.routing.choice.bucket import Bucket
from clwl_spark.routing.intake.messages import routable_requests, select_block_columns
from clwl_spark.routing.planning.facts import build_facts_from_frames
from clwl_spark.routing.planning.plans import Planner, RuleSet, plan_id
from clwl_spark.routing.results.output import (
    ANSWERS,
    DATA,
    KIND_OUTCOMES,
    ResultReader,
    RoutedBlock,
)
from clwl_spark.routing.transport.blocks import FOR_OUTCOMES, KIND_FACTS, KIND_MESSAGES, pack_blocks
from clwl_spark.snapshots.catalog import SnapshotRef
from clwl_spark.snapshots.table_source import MemoryTables
from clwl_spark.snapshots.views import read_topology

pytestmark = pytest.mark.quick

DAY = timedelta(days=1)
HOUR = 3_600_000_000


class Scenarios:
    """Every folder, planned."""

    def __init__(self, spark: SparkSession) -> None:
        self.all = [read_scenario(name) for name in scenario_names()]
        self.refs = [
            SnapshotRef(x.name, int((START + at * DAY).timestamp()) * 1_000_000)
            for at, x in enumerate(self.all)
        ]
        messages = frame(
            spark, "messages", [row for at, _ in enumerate(self.all) for row in self.put(at)]
        )
        tables = MemoryTables(spark, {name: self.table(spark, name).toArrow() for name in TABLES})
        topology = read_topology(tables, [x.name for x in self.all])
        distinct = routable_requests(messages, self.refs).distinct()
        requests = distinct.select(plan_id().alias("plan_id"), "*").localCheckpoint()
        made = Planner(topology, RuleSet(), lambda x: x.localCheckpoint()).plan(requests)
        found = build_facts_from_frames(made.plans, made.candidates, topology)
        self.facts = {row["qmgr"]: row["facts"] for row in found.collect()}
        options = {copy: messages[name] for name, copy in FOR_OUTCOMES.items()}
        carrying = messages.withColumns(options)
        self.blocks = select_block_columns(carrying, self.refs, carried=[*options]).toArrow()

    def put(self, at: int) -> list[dict[str, Any]]:
        return [row | {"put_time": row["put_time"] + at * DAY} for row in self.all[at].messages]

    def table(self, spark: SparkSession, name: str) -> DataFrame:
        rows = [row | {"snapshot_id": x.name} for x in self.all for row in x.tables[name]]
        return frame(spark, name, rows)

    def outcomes(self, at: int) -> Counter[Line]:
        """What the package says of a folder's messages."""
        first = self.refs[at].valid_from
        times = self.blocks["put_time"].to_numpy()
        mine = self.blocks.filter((times >= first) & (times < first + 24 * HOUR))
        rows: list[dict[str, Any]] = []
        for blocks in self.packed(mine, buckets=3).values():
            bucket = Bucket({}, self.refs, BindingRules(24 * HOUR), 64)
            for block in blocks:
                if block["kind"] == KIND_MESSAGES:
                    bucket.add(block["keys"], block["payload"])
            asked = [block["qmgr"] for block in blocks if block["kind"] == KIND_FACTS]
            for routed in bucket.route({qmgr: self.facts[qmgr] for qmgr in asked}):
                if routed.kind == KIND_OUTCOMES:
                    rows += _rows(routed)
        return counted(rows)

    @staticmethod
    def packed(messages: pa.Table, buckets: int) -> dict[str, list[dict[str, Any]]]:
        """The blocks of messages, and what asks for facts, by bucket."""
        found: dict[str, list[dict[str, Any]]] = {}
        for batch in pack_blocks(iter(messages.to_batches()), buckets):
            for block in batch.to_pylist():
                found.setdefault(block["bucket"], []).append(block)
        return found


def _rows(routed: RoutedBlock) -> list[dict[str, Any]]:
    columns = {
        DATA: pa.array([routed.data], pa.binary()),
        ANSWERS: pa.array([routed.answers], pa.binary()),
        "payload": pa.array([routed.payload], pa.binary()),
    }
    return [
        row
        for out in ResultReader().rows(iter([pa.record_batch(columns)]))
        for row in out.to_pylist()
    ]


@pytest.fixture(scope="module")
def scenarios(spark: SparkSession) -> Scenarios:
    return Scenarios(spark)


@pytest.mark.parametrize("name", scenario_names())
def test_scenario(scenarios: Scenarios, name: str) -> None:
    at = scenario_names().index(name)
    scenario: Scenario = scenarios.all[at]
    assert scenarios.outcomes(at) == scenario.expected
