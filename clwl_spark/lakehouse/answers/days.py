"""The days that are published, as put times.

A row of counts covers ten minutes, and has the date of their start. So in a zone whose midnight
cuts those, such as Nepal's, a day's put times begin and end five minutes late.
"""

from collections.abc import Iterable
from datetime import UTC, date, datetime, time, tzinfo

from clwl_spark.lakehouse.store.time_ranges import END, TimeRanges
from clwl_spark.tables.counts import BUCKET
from clwl_spark.tables.days import from_local, to_local
from clwl_spark.tables.timestamps import DAY, FIRST, LAST, from_epoch_micros, to_epoch_micros


def day_of(put_time: int, zone: tzinfo) -> date:
    """Return the `put_date` under which a put is counted."""
    local = to_local(put_time - put_time % BUCKET, zone)
    return from_epoch_micros(min(max(local, FIRST), LAST)).date()


def midnights(day: date, zone: tzinfo) -> tuple[int, int]:
    """Return the start of a day and that of the next, in microseconds."""
    local = to_epoch_micros(datetime.combine(day, time(), UTC))
    return from_local(local, zone), from_local(local + DAY, zone)


def times_of_days(days: Iterable[date], zone: tzinfo) -> TimeRanges:
    """Return the put times that are counted under some days."""
    bounds = (midnights(day, zone) for day in days)
    return TimeRanges.of((start + -start % BUCKET, end + -end % BUCKET) for start, end in bounds)


def whole_days(times: TimeRanges, zone: tzinfo) -> TimeRanges:
    """Widen some put times to the days that they touch."""
    first_days = [day_of(start, zone) for start, _ in times.ranges if start > FIRST]
    last_days = [day_of(end - 1, zone) for _, end in times.ranges if end < END]
    return times | times_of_days([*first_days, *last_days], zone)


def days_within(days: Iterable[date], times: TimeRanges, zone: tzinfo) -> list[date]:
    """Select the days that have any of some put times, in order."""
    widened = whole_days(times, zone)
    return sorted(day for day in days if times_of_days([day], zone).start in widened)
