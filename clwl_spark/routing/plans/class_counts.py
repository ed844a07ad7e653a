"""Count traffic by class of names, so that an analysis does not follow every reply queue.

Source: SEMANTICS P50.
"""

from collections import Counter
from collections.abc import Callable, Collection, Mapping, Sequence
from dataclasses import replace

import pyarrow as pa
from pyspark.sql import DataFrame
from pyspark.sql import functions as F

from clwl_spark.mq.algorithm.resolution import REQUEST, Request
from clwl_spark.mq.text.lists import other_than
from clwl_spark.routing.paths.engine import Paths
from clwl_spark.routing.paths.model import Put
from clwl_spark.routing.planning.name_classes import NAMING_COLUMNS, NameClasses, mentioned_names
from clwl_spark.routing.planning.plans import RuleSet
from clwl_spark.routing.plans.classes import FEW_NAMES, collect_puts
from clwl_spark.routing.transport.blocks import NAMES
from clwl_spark.snapshots.snapshot import Snapshot
from clwl_spark.snapshots.table_source import MemoryTables, TableSource
from clwl_spark.tables import columns as c

Collect = Callable[[DataFrame], pa.Table]
"""Brings grouped rows to the driver: `to_arrow`, or the result of `by_class`."""


def by_class(snapshot: Snapshot, rules: RuleSet) -> Collect:
    """Return a function that collects groups of puts, and merges the many names of one class.

    The groups need object_type, the NAMES and COUNT, and may have LEAST and GREATEST. Every other
    column keeps groups apart.
    """
    # These columns are made constant, so that one name from many senders is not many names.
    fixed = dict.fromkeys(other_than(REQUEST, c.OBJECT_TYPE, *NAMES), "")
    fixed[c.SNAPSHOT_ID] = snapshot.snapshot_id

    def collect(groups: DataFrame) -> pa.Table:
        # The groups' own columns of those names step aside, and get their names back afterwards.
        renamed = [f"own_{name}" if name in fixed else name for name in groups.columns]
        constants = {name: F.lit(value) for name, value in fixed.items()}
        puts = collect_puts(groups.toDF(*renamed).withColumns(constants), snapshot, rules)
        return puts.rows.select(renamed).rename_columns(groups.columns)

    return collect


def added_names(snapshot: Snapshot, changed: Snapshot) -> dict[str, pa.Table]:
    added = {}
    for table, columns in NAMING_COLUMNS.items():
        old = mentioned_names(snapshot, [snapshot.snapshot_id], table)
        new = mentioned_names(changed, [changed.snapshot_id], table)
        rows = new.join(old, list(columns), join_type="left anti", use_threads=False)
        if rows.num_rows:
            added[table] = rows
    return added


def with_names(snapshot: Snapshot, added: Mapping[str, pa.Table]) -> TableSource:
    """Return the source of the classes that hold in a snapshot, and with some `added_names` too.

    Both sides of a change can be compared under those. It serves only to read `NameClasses`.
    """
    tables = {}
    for table, rows in added.items():
        both = pa.concat_tables([mentioned_names(snapshot, [snapshot.snapshot_id], table), rows])
        snapshot_ids = pa.repeat(snapshot.snapshot_id, both.num_rows)
        tables[table] = both.append_column(c.SNAPSHOT_ID, snapshot_ids)
    return MemoryTables.over(snapshot, tables)


def merged_by_class(
    traffic: Mapping[Put, float], paths: Paths, *changed: Snapshot
) -> Mapping[Put, float]:
    """Merge the many names of one class, except those that a changed snapshot tells apart."""
    targets = {_target(put) for put in traffic}
    if paths.rule_set.exit_function or len(targets) <= FEW_NAMES:
        return traffic
    class_of = _large_classes(targets, paths, changed)

    merged: dict[Put, float] = {}
    for put, count in traffic.items():
        key = put
        if common := class_of.get(_target(put)):
            key = replace(put, object_name=common.object_name, object_qmgr=common.object_qmgr)
        merged[key] = merged.get(key, 0) + count
    return merged


def _target(put: Put) -> Request:
    return Request("", "", put.object_type, put.object_name, put.object_qmgr, via="", scope="")


def _large_classes(
    targets: Collection[Request], paths: Paths, changed: Sequence[Snapshot]
) -> dict[Request, Request]:
    """Map targets to their class, if all snapshots agree on it and it has many members."""
    prefixes = paths.rule_set.semantics.dynamic_prefixes
    classifiers = [
        NameClasses.read(snapshot, [snapshot.snapshot_id], prefixes)
        for snapshot in (paths.network.snapshot, *changed)
    ]
    agreed = {}
    for target in targets:
        classes = {classifier.of(target) for classifier in classifiers}
        if len(classes) == 1:
            agreed[target] = classes.pop()
    sizes = Counter(agreed.values())
    return {target: common for target, common in agreed.items() if sizes[common] > FEW_NAMES}
