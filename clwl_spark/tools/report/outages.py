"""The outages of a period, each with its backlog over time."""

from collections import defaultdict
from dataclasses import replace
from datetime import datetime
from typing import Final

from pyspark.sql import DataFrame
from pyspark.sql import functions as F

from clwl_spark.lakehouse.counts.held import has_held, held_counts
from clwl_spark.lakehouse.counts.reading import Counts
from clwl_spark.lakehouse.store.lake import Lake
from clwl_spark.lakehouse.views.frames import open_views
from clwl_spark.rows import Row
from clwl_spark.spark.frames import to_arrow
from clwl_spark.tables.backlogs import HELD_PATH_ID, HELD_PATHS
from clwl_spark.tables.counts import PATH_ID
from clwl_spark.tables.published import FINAL_COUNTS
from clwl_spark.tables.timestamps import format_timestamp, to_epoch_micros
from clwl_spark.time_options import ALL_TIME, TimeSpan
from clwl_spark.tools.reallocate.account import held_until

_MAX_POINTS: Final = 120
_OUTAGES: Final = (
    "SELECT * FROM outages ORDER BY waiting DESC, failed DESC, peak_backlog DESC, 3, 1"
)
_BACKLOGS: Final = "SELECT * FROM backlogs ORDER BY changed_at"
_WAITS: Final = "SELECT * FROM waits"


def read_outages(counts: Counts) -> list[Row]:
    """Return the rows of the view `outages` as JSON, worst first, with the points of a chart.

    They include the messages that were put before the period and still wait at its start.
    `earlier_messages` is their number, and `earlier_from` their first put.
    """
    lake = counts.lake
    earlier = _waiting_at_start(lake)
    # There is no outage unless the lake has held some messages for a channel.
    if not (counts.has_held or earlier):
        return []
    held = held_counts(lake)
    held = held.unionByName(earlier) if earlier else held
    frames = {FINAL_COUNTS.name: held.withColumn(PATH_ID, F.col(HELD_PATH_ID))}
    with open_views(lake, [_OUTAGES, _BACKLOGS], frames) as views:
        outages = _json_rows(views.query(_OUTAGES))
        changes = _json_rows(views.query(_BACKLOGS))
        carried = {}
        if earlier:
            waits = views.query(_WAITS).where(F.col("first_put") < F.lit(lake.span.since))
            sums = waits.groupBy("outage", "outage_start").agg(
                F.sum("messages").alias("earlier_messages"),
                F.min("first_put").alias("earlier_from"),
            )
            carried = {
                (row.pop("outage"), row.pop("outage_start")): row for row in _json_rows(sums)
            }
    points = defaultdict(list)
    for change in changes:
        points[change["outage"], change["outage_start"]].append(
            {"at": change["changed_at"], "backlog": change["backlog"]}
        )
    for outage in outages:
        key = (outage["outage"], outage["started_at"])
        outage.update(carried.get(key, {"earlier_messages": 0, "earlier_from": None}))
        outage["points"] = _thinned(points[key])
    return outages


def _waiting_at_start(lake: Lake) -> DataFrame | None:
    """Return the `held_counts` of the puts before a lake's period that wait in it; None if none."""
    since = lake.span.since
    before = replace(lake, span=ALL_TIME).during(TimeSpan(until=since))
    if since is None or not has_held(before):
        return None
    waits = before.read(HELD_PATHS.name).where(held_until() >= to_epoch_micros(since))
    waiting = held_counts(before).join(waits.select(HELD_PATH_ID), HELD_PATH_ID, "left_semi")
    return None if waiting.isEmpty() else waiting


def _json_rows(frame: DataFrame) -> list[Row]:
    return [
        {name: format_timestamp(x) if isinstance(x, datetime) else x for name, x in row.items()}
        for row in to_arrow(frame).to_pylist()
    ]


def _thinned(points: list[Row]) -> list[Row]:
    """Reduce the points of a backlog's chart, by dropping some of those at which it only grows.

    Every peak and every fall is kept.
    """
    step = 1 + len(points) // _MAX_POINTS
    # The backlog is 0 before the first point, and the last point counts as a peak.
    sizes = [0, *(point["backlog"] for point in points), -1]
    kept = []
    for index, point in enumerate(points):
        before, size, after = sizes[index : index + 3]
        is_growing = before < size < after
        if index % step == 0 or not is_growing:
            kept.append(point)
    return kept
