"""Parse and check the options of a load: its period, its timeline and its time zone."""

from zoneinfo import ZoneInfo, ZoneInfoNotFoundError

from clwl_spark.errors import UsageError
from clwl_spark.settings import duration
from clwl_spark.time_options import Moment, span_of
from clwl_spark.traffic.ledger import TimeBounds
from clwl_spark.traffic.records.timeline import TimelineOptions
from clwl_spark.traffic.tabular.cells import Reading
from clwl_spark.traffic.tabular.timestamps import check_time_format


def bounds_of(since: Moment | None, until: Moment | None) -> TimeBounds:
    """Parse --since and --until; raise `UsageError` if one is invalid or the period is empty."""
    bounds = TimeBounds(*span_of(since, until))
    if bounds.since is not None and bounds.until is not None and bounds.until <= bounds.since:
        raise UsageError("--until must be later than --since")
    return bounds


def timeline_of(base: str | None, step: str) -> TimelineOptions | None:
    """Parse --timeline and --step; None without --timeline. The step must be whole seconds."""
    seconds = duration(step).total_seconds()
    if seconds < 1 or seconds != int(seconds):
        raise UsageError(
            f"invalid --step {step}: use a whole number of seconds, minutes or hours, such as 1s, "
            "1m or 1h"
        )
    return None if base is None else TimelineOptions(base, int(seconds))


def reading_of(observer: str | None, time_zone: str | None, time_format: str | None) -> Reading:
    """Check --observer, --time-zone and --time-format; raise `UsageError` if one is invalid."""
    if time_format is not None:
        check_time_format(time_format)
    return Reading(observer, zone_named(time_zone), time_format)


def zone_named(name: str | None) -> ZoneInfo | None:
    """Return the zone that --time-zone names; raise `UsageError` if it is unknown."""
    if name is None:
        return None
    try:
        return ZoneInfo(name)
    except (ZoneInfoNotFoundError, ValueError, OSError) as error:
        raise UsageError(
            f"unknown --time-zone {name}: use UTC or a zone name such as Europe/Paris"
        ) from error
