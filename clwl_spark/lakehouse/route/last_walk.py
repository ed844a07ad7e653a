"""Keep the plans of a session's last walk for the step that follows its waiting messages.

The lake lacks some of them, such as those of final deliveries and of routes that no message took.
On Spark, making them again takes about ten jobs.
"""

from collections.abc import Mapping
from typing import Final, NamedTuple
from weakref import WeakKeyDictionary

import pyarrow as pa
from pyspark.sql import SparkSession

from clwl_spark.lakehouse.store.lake import Lake
from clwl_spark.routing.planning.plans import RuleSet
from clwl_spark.spark.session_copies import origin_of
from clwl_spark.tables import SNAPSHOTS


class _Walk(NamedTuple):
    planned_under: tuple[str, pa.Table, RuleSet]
    rows: Mapping[str, pa.Table]


_LAST_WALKS: Final[WeakKeyDictionary[SparkSession, _Walk]] = WeakKeyDictionary()


def keep_plans(
    lake: Lake, snapshots: pa.Table, rule_set: RuleSet, rows: Mapping[str, pa.Table]
) -> None:
    """Keep rows of `route_plans` and `route_candidates`, by table name.

    `snapshots` is that table as it was before they were planned.
    """
    _LAST_WALKS[origin_of(lake.spark)] = _Walk((lake.root, snapshots, rule_set), rows)


def take_plans(lake: Lake, rule_set: RuleSet) -> Mapping[str, pa.Table]:
    """Return the kept rows, or none if they are of another lake, other snapshots or other rules."""
    walk = _LAST_WALKS.pop(origin_of(lake.spark), None)
    if walk and walk.planned_under == (lake.root, lake.in_memory(SNAPSHOTS.name), rule_set):
        return walk.rows
    return {}
