"""Rebuild whole snapshots from those that are stored as changes, for every reader of a lake.

A snapshot of a timeline names its base, and `snapshot_changes` has the rows in which it differs.
The base may be such a snapshot itself. The first one, the root, is stored whole. Each base has at
most one such successor, so a root's snapshots form a line.
"""

from collections import defaultdict
from collections.abc import Iterable, Mapping
from dataclasses import dataclass
from typing import Any, Final

import pyarrow as pa
from pyspark.sql import DataFrame
from pyspark.sql import functions as F

from clwl_spark.spark.frames import frame_from_arrow, frame_from_rows
from clwl_spark.tables import Table
from clwl_spark.tables import columns as c
from clwl_spark.tables.topology import ROW_KEY, ROW_VALUES, parse_changed_row

_ROOT: Final = "root_"
_PLACE: Final = "place_"
_FIRST: Final = "first_"
_END: Final = "end_"
_GONE: Final = "gone_"
_STEPS: Final = f"{c.SNAPSHOT_ID} string, {_ROOT} string, {_PLACE} bigint"
_NEVER: Final = 2**62


@dataclass(frozen=True, slots=True)
class StoredChange:
    """A snapshot that is stored as changes. `place` is its position after `root`, from 1."""

    snapshot_id: str
    root: str
    place: int


def timeline_steps(snapshots: Iterable[Mapping[str, Any]]) -> dict[str, StoredChange]:
    """Map each snapshot stored as changes to the full snapshot it builds on, and its distance."""
    following = {x[c.BASE]: x[c.SNAPSHOT_ID] for x in snapshots if x[c.CHANGED_TABLES] is not None}
    later = set(following.values())
    steps: dict[str, StoredChange] = {}
    for root in following.keys() - later:
        name, place = following.get(root), 1
        while name is not None:
            steps[name] = StoredChange(name, root, place)
            name, place = following.get(name), place + 1
    return steps


def with_steps(
    stored: DataFrame,
    table: Table,
    selected: Iterable[StoredChange],
    changes: pa.Table,
    line: Iterable[StoredChange],
) -> DataFrame:
    """Return a topology table plus the rows of `selected` snapshots, rebuilt from their changes.

    `line` has the series of change-only snapshots up to the last of them, and `changes` its rows of
    `snapshot_changes`.

    Grain: that of the table, before and after.
    """
    spark = stored.sparkSession
    step_rows = [(x.snapshot_id, x.root, x.place) for x in selected]
    steps = F.broadcast(frame_from_rows(spark, step_rows, _STEPS))
    roots = sorted({root for _, root, _ in step_rows})
    of_roots = stored.where(F.col(c.SNAPSHOT_ID).isin(roots))
    rows = of_roots.withColumnRenamed(c.SNAPSHOT_ID, _ROOT).join(steps, _ROOT)
    edits = _changed_rows(table, changes, line)
    if edits.num_rows:
        in_force = (F.col(_PLACE) >= F.col(_FIRST)) & (F.col(_PLACE) < F.col(_END))
        changed = frame_from_arrow(spark, edits).join(steps, _ROOT).where(in_force)
        rows = rows.join(changed.select(*table.keys), list(table.keys), "left_anti")
        upserts = changed.where(~F.col(_GONE))
        rows = rows.unionByName(upserts, allowMissingColumns=True)
    return stored.unionByName(rows.select(*stored.columns))


def _changed_rows(table: Table, changes: pa.Table, line: Iterable[StoredChange]) -> pa.Table:
    """Return a topology table's changed rows, each with the range of snapshots it is valid in.

    Grain: one row per (root, key, change): the table's columns without snapshot_id, `_ROOT`,
    `_FIRST`, `_END` and `_GONE`.
    """
    steps = {x.snapshot_id: x for x in line}
    by_key: dict[tuple[str, str], list[tuple[int, dict[str, Any], bool]]] = defaultdict(list)
    names = (c.SNAPSHOT_ID, c.TABLE, ROW_KEY, ROW_VALUES)
    for snapshot_id, table_name, row_key, values in zip(
        *(changes[x].to_pylist() for x in names), strict=True
    ):
        if table_name != table.name or snapshot_id not in steps:
            continue
        step = steps[snapshot_id]
        row = parse_changed_row(table, row_key, values)
        by_key[step.root, row_key].append((step.place, row, values is None))
    rows = []
    for (root, _), history in by_key.items():
        history.sort(key=lambda x: x[0])
        ends = [*(place for place, _, _ in history[1:]), _NEVER]
        for (place, row, gone), end in zip(history, ends, strict=True):
            rows.append({**row, _ROOT: root, _FIRST: place, _END: end, _GONE: gone})
    content = table.arrow([x for x in table.names if x != c.SNAPSHOT_ID])
    places = [(_ROOT, pa.string()), (_FIRST, pa.int64()), (_END, pa.int64()), (_GONE, pa.bool_())]
    return pa.Table.from_pylist(rows, pa.schema([*content, *(pa.field(*x) for x in places)]))
