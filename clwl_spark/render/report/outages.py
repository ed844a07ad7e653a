"""The outages of a period, each with its backlog over time."""

from collections import defaultdict
from datetime import datetime
from typing import Final

from clwl_spark.pipeline.counts.reading import Counts
from clwl_spark.pipeline.views.frames import open_views
from clwl_spark.rows import Row
from clwl_spark.spark.frames import to_arrow
from clwl_spark.tables.timestamps import format_timestamp

_MAX_POINTS: Final = 120
_QUERIES: Final = (
    "SELECT * FROM outages ORDER BY waiting DESC, failed DESC, peak_backlog DESC, 3, 1",
    "SELECT * FROM backlogs ORDER BY changed_at",
)


def read_outages(counts: Counts) -> list[Row]:
    """Return the rows of the view `outages` as JSON, worst first, with the points of a chart."""
    if not counts.has_held:
        return []
    with open_views(counts, _QUERIES) as views:
        outages, changes = (
            [*map(_as_json, to_arrow(views.query(x)).to_pylist())] for x in _QUERIES
        )
    points = defaultdict(list)
    for x in changes:
        points[x["outage"], x["outage_start"]].append(
            {"at": x["changed_at"], "backlog": x["backlog"]}
        )
    return [x | {"points": _thinned(points[x["outage"], x["started_at"]])} for x in outages]


def _as_json(row: Row) -> Row:
    return {x: format_timestamp(y) if isinstance(y, datetime) else y for x, y in row.items()}


def _thinned(points: list[Row]) -> list[Row]:
    """Drop points from long stretches of growth. Every peak and every release stays."""
    step, sizes = 1 + len(points) // _MAX_POINTS, [0, *(x["backlog"] for x in points), -1]
    return [
        x
        for at, x in enumerate(points)
        if not (at % step and sizes[at] < sizes[at + 1] < sizes[at + 2])
    ]
