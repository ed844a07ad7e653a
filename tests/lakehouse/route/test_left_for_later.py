"""What one run leaves for another: judged resets and the facts of plans."""

from dataclasses import replace
from datetime import UTC, datetime

import pyarrow as pa
import pytest
from pyspark.sql import DataFrame
from support.lakes.templates import lake_with

from clwl_spark.lakehouse.route.engines.plans import FactsCache
from clwl_spark.lakehouse.runs.run_record import Run
from clwl_spark.lakehouse.store.lake import Lake
from clwl_spark.mq.algorithm.rules import NEWEST
from clwl_spark.routing.plans.plan_cache import PlanFacts
from clwl_spark.snapshots.catalog import SnapshotRef
from clwl_spark.snapshots.history_resets import read_resets
from clwl_spark.tables import TABLES

pytestmark = pytest.mark.full

RUN = Run("R1", 0, (SnapshotRef("S", 0),), NEWEST, "1-a", datetime(2024, 1, 1, tzinfo=UTC))
FACTS = pa.table({"qmgr": ["L"], "facts": ["{}"]})


def test_a_reset_applies_only_after_the_snapshot_that_it_was_compared_with(spark, tmp_path):
    assert read_resets(Lake(spark, str(tmp_path)), [("C", "A")]) == {}
    lake = lake_with(spark, tmp_path, ["snapshot_resets"])
    judged = [
        ("L", "C", "A", True),
        ("L", "C", "B", False),
        ("L", "B", "A", True),
        ("M", "C", "B", True),
    ]
    lake.append("snapshot_resets", lake.arrow_rows("snapshot_resets", judged))
    assert read_resets(lake, [("C", "A")]) == {"L": ["C"]}
    assert read_resets(lake, iter([("B", "A"), ("C", "B")])) == {"L": ["B"], "M": ["C"]}


@pytest.fixture
def lake(spark, tmp_path) -> Lake:
    return lake_with(spark, tmp_path, ["snapshots", "route_plans", "channel_status", "outcomes"])


@pytest.fixture
def kept(lake) -> FactsCache:
    """Holds the facts of plans 1 and 2."""
    cache = FactsCache()
    cache.keep(lake, RUN, PlanFacts(FACTS, frozenset({1, 2})))
    return cache


def add_a_row(lake: Lake, name: str) -> None:
    """One with nothing but what it has to have."""
    cells = {"string": "CLUSSDR", "bigint": 1}
    row = [cells[x.type] if x.required else None for x in TABLES[name].columns]
    lake.append(name, lake.arrow_rows(name, [row]))


@pytest.mark.slow
def test_cached_facts_are_reused_for_the_same_plans_and_engine(lake, kept):
    later = replace(RUN, run_id="R2", batch_id=1)
    add_a_row(lake, "outcomes")
    assert kept.plan_ids(later) == {1, 2}
    assert kept.facts_for(lake, later, [2], pa.Table) is FACTS
    assert kept.facts_for(lake, later, [2, 3], pa.Table) is None
    assert kept.facts_for(lake, later, [2], DataFrame) is None


@pytest.mark.parametrize(
    "pins", [(SnapshotRef("S", 1),), (SnapshotRef("S", 0), SnapshotRef("T", 5))]
)
def test_cached_facts_are_not_reused_with_other_snapshots(lake, kept, pins):
    assert kept.plan_ids(replace(RUN, refs=pins)) == set()
    assert kept.facts_for(lake, replace(RUN, refs=pins), [1], pa.Table) is None


@pytest.mark.parametrize("name", ["snapshots", "route_plans", "channel_status", "snapshot_resets"])
def test_cached_facts_are_not_reused_after_a_source_table_has_changed(lake, kept, name):
    lake.create([TABLES[name]])
    add_a_row(lake, name)
    assert kept.facts_for(lake, RUN, [1], pa.Table) is None
