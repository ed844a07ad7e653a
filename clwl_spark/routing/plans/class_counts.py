"""Count traffic by class of names, so that an analysis does not follow every reply queue.

Source: SEMANTICS P50.
"""

from collections import Counter
from collections.abc import Callable, Mapping
from dataclasses import replace

import pyarrow as pa
from pyspark.sql import DataFrame
from pyspark.sql import functions as F

from clwl_spark.mq.algorithm.resolution import REQUEST, Request
from clwl_spark.paths.engine import Paths
from clwl_spark.paths.model import Put
from clwl_spark.planning.name_classes import NameClasses
from clwl_spark.planning.plans import RuleSet
from clwl_spark.routing.plans.classes import FEW_NAMES, collect_puts
from clwl_spark.routing.transport.blocks import NAMES
from clwl_spark.snapshots.snapshot import Snapshot
from clwl_spark.tables import columns as c

Collect = Callable[[DataFrame], pa.Table]
"""Brings grouped rows to the driver: `to_arrow`, or the result of `by_class`."""


def by_class(snapshot: Snapshot, rules: RuleSet) -> Collect:
    """Return a function that collects groups of puts, and merges the many names of one class.

    The groups need object_type, the NAMES and COUNT, and may have LEAST and GREATEST. Every other
    column keeps groups apart.
    """
    # These columns are made constant, so that one name from many senders is not many names.
    fixed = {x: "" for x in REQUEST if x not in (c.OBJECT_TYPE, *NAMES)}
    fixed[c.SNAPSHOT_ID] = snapshot.snapshot_id

    def collect(groups: DataFrame) -> pa.Table:
        own = [f"own_{x}" if x in fixed else x for x in groups.columns]
        puts = groups.toDF(*own).withColumns({x: F.lit(y) for x, y in fixed.items()})
        return collect_puts(puts, snapshot, rules).rows.select(own).rename_columns(groups.columns)

    return collect


def merged_by_class(
    traffic: Mapping[Put, float], paths: Paths, *changed: Snapshot
) -> Mapping[Put, float]:
    """Merge the many names of one class, except those that a changed snapshot tells apart."""
    targets = {(x.object_type, x.object_name, x.object_qmgr) for x in traffic}
    if paths.rule_set.exit_function or len(targets) <= FEW_NAMES:
        return traffic
    prefixes = paths.rule_set.semantics.dynamic_prefixes
    sides = [
        NameClasses.read(x, [x.snapshot_id], prefixes) for x in (paths.network.snapshot, *changed)
    ]
    classes = {x: frozenset(y.of(Request("", "", *x, "", "")) for y in sides) for x in targets}
    sizes = Counter(classes.values())
    merged: dict[Put, float] = {}
    for put, count in traffic.items():
        key, common = put, classes[put.object_type, put.object_name, put.object_qmgr]
        if len(common) == 1 and sizes[common] > FEW_NAMES:
            (names,) = common
            key = replace(put, object_name=names.object_name, object_qmgr=names.object_qmgr)
        merged[key] = merged.get(key, 0) + count
    return merged
