"""Convert between ranges of times and the days of a zone, and write such periods as text."""

from collections.abc import Iterable, Iterator
from datetime import date, datetime, timedelta, tzinfo
from typing import Final

from clwl_spark.lakehouse.store.time_ranges import TimeRanges
from clwl_spark.tables.timestamps import format_timestamp, from_epoch_micros, to_epoch_micros
from clwl_spark.time_options import start_of_day

_ONE_DAY: Final = timedelta(days=1)


def whole_days(times: TimeRanges, zone: tzinfo) -> TimeRanges:
    """Return the days that lie wholly within some times."""
    days = []
    for since, until in limits_of(times):
        first = (since - timedelta.resolution).astimezone(zone).date() + _ONE_DAY
        end = until.astimezone(zone).date()
        days.append((_midnight(first, zone), _midnight(end, zone)))
    return TimeRanges.of(days)


def days_in(times: TimeRanges, zone: tzinfo) -> set[date]:
    """Return the days that some times touch."""
    days: set[date] = set()
    for since, until in limits_of(times):
        first = since.astimezone(zone).toordinal()
        last = (until - timedelta.resolution).astimezone(zone).toordinal()
        days.update(map(date.fromordinal, range(first, last + 1)))
    return days


def times_of_days(days: Iterable[date], zone: tzinfo) -> TimeRanges:
    return TimeRanges.of((_midnight(day, zone), _midnight(day + _ONE_DAY, zone)) for day in days)


def shifted(times: TimeRanges, offset: int) -> TimeRanges:
    return TimeRanges.of((start + offset, end + offset) for start, end in times.ranges)


def period_text(since: datetime, until: datetime, zone: tzinfo) -> str:
    """Return the shortest value of --period that means these times."""
    first, end = (limit.astimezone(zone).date() for limit in (since, until))
    if (start_of_day(first, zone), start_of_day(end, zone)) != (since, until):
        return f"{format_timestamp(since)}/{format_timestamp(until)}"
    return str(first) if end - first == _ONE_DAY else f"{first}/{end}"


def period_in_words(since: datetime, until: datetime, zone: tzinfo) -> str:
    """Describe a period for a sentence. Unlike in --period, the last day is included."""
    first, is_range, end = period_text(since, until, zone).partition("/")
    if not is_range:
        return first
    if "T" in first:
        return f"the time from {first} until {end}"
    return f"the days from {first} through {date.fromisoformat(end) - _ONE_DAY}"


def limits_of(times: TimeRanges) -> Iterator[tuple[datetime, datetime]]:
    return ((from_epoch_micros(start), from_epoch_micros(end)) for start, end in times.ranges)


def _midnight(day: date, zone: tzinfo) -> int:
    return to_epoch_micros(start_of_day(day, zone))
