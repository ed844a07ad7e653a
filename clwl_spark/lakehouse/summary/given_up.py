"""Find the days whose missing puts the user has decided to do without."""

from datetime import date, tzinfo
from itertools import chain
from typing import Final

from pyspark.sql import functions as F

from clwl_spark.lakehouse.coverage.feeds import feed_loads, times_of_rows
from clwl_spark.lakehouse.store.day_ranges import days_in, whole_days
from clwl_spark.lakehouse.store.lake import Lake
from clwl_spark.lakehouse.store.time_ranges import TimeRanges
from clwl_spark.lakehouse.summary.volumes import HISTORY_DAYS
from clwl_spark.tables import MESSAGES, loading
from clwl_spark.tables.timestamps import DAY

_COMPARED_WEEKS: Final = HISTORY_DAYS * DAY


def given_up_days(lake: Lake, zone: tzinfo) -> set[date]:
    """Return the days that the user has unloaded, and that no feed has delivered.

    There are none if other puts came without a feed in the weeks before, since only their volume
    shows a hole.
    """
    loads = list(chain.from_iterable(feed_loads(lake).values()))
    unloaded = times_of_rows(load for load in loads if load[loading.UNLOADED_AT])
    delivered = times_of_rows(load for load in loads if not load[loading.UNLOADED_AT])
    days = whole_days(unloaded & ~delivered, zone)
    if days:
        weeks = TimeRanges.of((start - _COMPARED_WEEKS, end) for start, end in days.ranges)
        has_feed = F.coalesce(F.col(loading.LOAD_ID).contains("@"), F.lit(False))
        if lake.read_times(MESSAGES.name, weeks).where(~has_feed).take(1):
            return set()
    return days_in(days, zone)
