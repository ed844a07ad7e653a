"""What the earlier puts of an application show about a handle whose open is not known.

A handle can stay open for as long as its application runs, so it can be on any route that one of
those puts had. The stored plans have these routes, so no old snapshot is planned to find them.
"""

from collections import defaultdict
from collections.abc import Collection, Mapping
from typing import NamedTuple

from pyspark.sql import functions as F

from clwl_spark.lakehouse.choices.history import History
from clwl_spark.lakehouse.choices.uses import RouteKey, drawn_route, is_recorded, puts_to
from clwl_spark.lakehouse.counts.reading import read_counts
from clwl_spark.lakehouse.store.lake import Lake
from clwl_spark.mq.algorithm.resolution import REQUEST, Request
from clwl_spark.routing.paths.model import Put
from clwl_spark.spark.conf import broadcast
from clwl_spark.spark.frames import frame_from_rows
from clwl_spark.tables import ROUTE_CANDIDATES, ROUTE_PLANS
from clwl_spark.tables import columns as c
from clwl_spark.tables.counts import LAST_PUT
from clwl_spark.tables.timestamps import from_epoch_micros
from clwl_spark.time_options import TimeSpan

_Names = tuple[str, str, str]
"""A put's queue manager, object name and object queue manager."""


class PastRoute(NamedTuple):
    """A route that a put had under a snapshot, and not after the microsecond `until`."""

    route: RouteKey
    snapshot_id: str
    until: int


Past = Mapping[Put, Collection[PastRoute]]


def read_past(lake: Lake, history: History, places: Collection[Put], before: int) -> Past:
    """Return each route that some puts had before a time, with its first and its last snapshot."""
    names = [name for name, period in history.periods.items() if period.start < before]
    if not places or len(history.periods) <= 1:
        return {}
    schema = f"{c.SNAPSHOT_ID} string, position int"
    positions = frame_from_rows(lake.spark, [(name, at) for at, name in enumerate(names)], schema)
    request = [name for name in REQUEST if name != c.SNAPSHOT_ID]
    plans = puts_to(lake.read(ROUTE_PLANS.name), places).where(F.col(c.REASON) == 0)
    plans = plans.join(broadcast(positions), c.SNAPSHOT_ID).select(c.PLAN_ID, *request, "position")
    routes = lake.read_or_empty(ROUTE_CANDIDATES.name).where(F.isnull(c.ELIMINATED_BY))
    groups = plans.join(routes, c.PLAN_ID).groupBy(*request, *drawn_route())
    rows = groups.agg(F.min("position").alias("first"), F.max("position").alias("last")).collect()

    # A plan is used again by the later snapshots of its timeline.
    heads = history.paths.heads
    ends = {heads[name]: period.stop for name, period in history.periods.items()}
    past: dict[Put, set[PastRoute]] = defaultdict(set)
    for row in rows:
        place = Put.of(Request("", *row[: len(request)]))
        route = RouteKey(row.dest_qmgr, row.channel, row.dest_object)
        for name in (names[row["first"]], names[row["last"]]):
            past[place].add(PastRoute(route, name, ends[heads[name]]))
    return past


class Milestones(NamedTuple):
    """The microseconds at which some puts opened a handle or had their route recorded.

    Attributes:
        last_record: None if none was recorded. It can be up to ten minutes early.
    """

    first: int
    last: int
    last_record: int | None


def read_milestones(
    lake: Lake, targets: Collection[Put], since: int, until: int
) -> dict[_Names, Milestones]:
    """Return the milestones of some applications' puts in a period, from the stored counts."""
    period = lake.during(TimeSpan(from_epoch_micros(since), from_epoch_micros(until)))
    outcomes = puts_to(read_counts(period).outcomes, targets)
    groups = outcomes.where(~F.col(c.BOUND) | is_recorded()).groupBy(
        c.QMGR, c.OBJECT_NAME, c.OBJECT_QMGR
    )
    first_put = F.unix_micros(c.PUT_TIME)
    rows = groups.agg(
        F.min(first_put), F.max(F.unix_micros(LAST_PUT)), F.max(F.when(is_recorded(), first_put))
    ).collect()
    return {(qmgr, name, to): Milestones(*times) for qmgr, name, to, *times in rows}
