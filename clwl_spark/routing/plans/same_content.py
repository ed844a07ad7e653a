"""Reuse plans for a snapshot whose content equals that of an earlier one, as most daily ones do."""

from collections.abc import Mapping
from dataclasses import fields
from functools import reduce

import pyarrow as pa
import pyarrow.compute as pc
from pyspark.sql import DataFrame
from pyspark.sql import functions as F

from clwl_spark.snapshots.table_source import TableSource
from clwl_spark.snapshots.views import TopologyFrames
from clwl_spark.spark.frames import rows_at_hand
from clwl_spark.tables import RUNS, SNAPSHOTS
from clwl_spark.tables import columns as c
from clwl_spark.version import __version__


def has_current_plans(lake: TableSource, snapshot_id: str) -> bool:
    """Whether every run since the snapshot was written used this release's rules and no exit."""
    heads = lake.rows(SNAPSHOTS.name, c.SNAPSHOT_ID, [snapshot_id])
    if not heads or (written := heads[0][c.LOADED_AT]) is None:
        return False
    names = ("finished_at", "versions", "exit_function")
    runs = lake.in_memory(RUNS.name, names=names)
    since = runs.filter(pc.greater_equal(runs["finished_at"], written).fill_null(True))
    return all(
        not x["exit_function"] and ("clwl-spark", __version__) in (x["versions"] or ())
        for x in since.to_pylist()
    )


def is_same_content(topology: TopologyFrames, one: str, other: str) -> bool:
    """Whether planning sees the same rows in two snapshots. No key may be repeated in either."""
    queries = []
    for frame in (getattr(topology, x.name) for x in fields(topology)):
        content = [x for x in frame.columns if x != c.SNAPSHOT_ID]
        if (rows := rows_at_hand(frame)) is None:
            both = frame.where(F.col(c.SNAPSHOT_ID).isin(one, other))
            queries.append(both.groupBy(*content).count().where("count != 2").select("count"))
            continue
        rows = rows.filter(pc.field(c.SNAPSHOT_ID).isin([one, other]))
        if 2 * rows.group_by(content).aggregate([]).num_rows != rows.num_rows:
            return False
    return not queries or not reduce(DataFrame.union, queries).count()


def under_new_ids(rows: pa.Table, new_ids: Mapping[int, int]) -> pa.Table:
    """Return rows of plans or candidates with each plan_id replaced."""
    places = pc.index_in(rows[c.PLAN_ID], pa.array(new_ids.keys(), pa.int64()))
    ids = pa.array(new_ids.values(), pa.int64()).take(places)
    return rows.set_column(rows.schema.get_field_index(c.PLAN_ID), c.PLAN_ID, ids)
