"""Divide time into the days and hours of a zone, in Python and in Spark's SQL.

Times are microseconds since 1970. A *local* time is what the zone's clocks show, counted as if that
were UTC. Every local day has 24 hours, so local times can be rounded by division. The SQL does not
depend on the session's time zone.
"""

from datetime import UTC, timedelta, tzinfo
from typing import Final

from clwl_spark.tables.timestamps import DAY, FIRST, HOUR, LAST, from_epoch_micros

_MICROSECOND: Final = timedelta(microseconds=1)


def is_utc(zone: tzinfo) -> bool:
    return str(zone) == str(UTC)


def to_local(time: int, zone: tzinfo) -> int:
    offset = from_epoch_micros(_convertible(time)).astimezone(zone).utcoffset()
    return time + (offset or timedelta()) // _MICROSECOND


def from_local(local: int, zone: tzinfo) -> int:
    """Return the first instant of a local time. One that the clocks skip is moved forward."""
    offset = from_epoch_micros(_convertible(local)).replace(tzinfo=zone).utcoffset()
    return local - (offset or timedelta()) // _MICROSECOND


def _convertible(time: int) -> int:
    """Keep a time so far from the years 0 and 10000 that Python can add any offset."""
    return min(max(time, FIRST + 2 * DAY), LAST - 2 * DAY)


def round_down(time: int, width: int, zone: tzinfo) -> int:
    """Return the start of a time's hour, day or other period of `width` on a zone's clocks."""
    local = to_local(time, zone)
    # The hour that the clocks repeat in autumn stays two hours.
    if width <= HOUR:
        return time - local % width
    return from_local(local - local % width, zone)


def local_sql(timestamp: str, zone: tzinfo) -> str:
    """Return SQL for `to_local` of a timestamp column."""
    shifted = timestamp if is_utc(zone) else f"from_utc_timestamp({timestamp}, '{zone}')"
    return f"unix_micros({shifted})"


def round_down_sql(timestamp: str, width: int, zone: tzinfo) -> str:
    """Return SQL for `round_down` of a timestamp column."""
    local = local_sql(timestamp, zone)
    if width <= HOUR or is_utc(zone):
        return f"(unix_micros({timestamp}) - pmod({local}, {width}))"
    start = f"timestamp_micros({local} - pmod({local}, {width}))"
    return f"unix_micros(to_utc_timestamp({start}, '{zone}'))"


def date_sql(timestamp: str, zone: tzinfo) -> str:
    """Return SQL for the date of a timestamp column in a zone."""
    local = local_sql(timestamp, zone)
    return f"date_from_unix_date(CAST(({local} - pmod({local}, {DAY})) / {DAY} AS INT))"
