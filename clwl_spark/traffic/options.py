"""Options of a load from plain values: its bounds, its timeline, how cells are read."""

from zoneinfo import ZoneInfo, ZoneInfoNotFoundError

from clwl_spark.errors import UsageError
from clwl_spark.settings import duration
from clwl_spark.time_options import Moment, span_of
from clwl_spark.traffic.ledger import TimeBounds
from clwl_spark.traffic.records.timeline import TimelineOptions
from clwl_spark.traffic.tabular.cells import Reading
from clwl_spark.traffic.tabular.timestamps import check_time_format


def bounds_of(since: Moment | None, until: Moment | None) -> TimeBounds:
    """The moments between which rows are loaded.

    Raises:
        UsageError: a moment that is none; nothing can be between the two.
    """
    bounds = TimeBounds(*span_of(since, until))
    if bounds.since is not None and bounds.until is not None and bounds.until <= bounds.since:
        raise UsageError("--until must be later than --since")
    return bounds


def timeline_of(base: str | None, step: str) -> TimelineOptions | None:
    """How events become snapshots; None = they become none.

    Raises:
        UsageError: the step is no duration of whole seconds.
    """
    seconds = duration(step).total_seconds()
    if seconds < 1 or seconds != int(seconds):
        raise UsageError(
            f"invalid --step {step}: use a whole number of seconds, minutes or hours, such as 1s, "
            "1m or 1h"
        )
    return None if base is None else TimelineOptions(base, int(seconds))


def reading_of(observer: str | None, time_zone: str | None, time_format: str | None) -> Reading:
    """Check the options that say what files leave open.

    Raises:
        UsageError: the zone or the format is not valid.
    """
    if time_format is not None:
        check_time_format(time_format)
    return Reading(observer, zone_named(time_zone), time_format)


def zone_named(name: str | None) -> ZoneInfo | None:
    """The time zone of a name."""
    if name is None:
        return None
    try:
        return ZoneInfo(name)
    except (ZoneInfoNotFoundError, ValueError, OSError) as error:
        raise UsageError(
            f"unknown --time-zone {name}: use UTC or a zone name such as Europe/Paris"
        ) from error
