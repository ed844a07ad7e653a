"""Timestamps and periods given as options, such as --at, --since and --until."""

import re
from datetime import UTC, datetime, timedelta
from typing import Final

from clwl_spark.errors import UsageError
from clwl_spark.settings import duration, moment
from clwl_spark.tables.timestamps import FIRST, LAST, micros, moment_at

_OF_A_DAY: Final = re.compile(r"\d\d:\d\d(:\d\d)?(Z|[+-]\d\d:?\d\d)?")

Moment = str | datetime
"""A timestamp as ISO 8601 text, or as a datetime with a time zone."""


def moment_of(option: str, given: Moment) -> datetime:
    """Parse an option's timestamp, clamped to the years 1 to 9999. Errors name the option."""
    try:
        parsed = moment(given if isinstance(given, str) else given.isoformat())
    except UsageError as error:
        raise UsageError(f"{option} {error}") from error
    return parsed if FIRST <= micros(parsed) <= LAST else moment_at(micros(parsed))


def moment_or_age(option: str, given: Moment) -> datetime:
    """As `parse_time_option`, but also accept a UTC date, or an age such as 2d."""
    if isinstance(given, str) and "-" not in given:
        try:
            return datetime.now(UTC) - duration(given)
        except (UsageError, OverflowError) as error:
            raise UsageError(
                f"{option} {given!r} is not valid. Specify a timestamp, a date such as "
                "2026-06-30, or an age such as 2d"
            ) from error
    is_date = isinstance(given, str) and ":" not in given
    return moment_of(option, f"{given}T00:00:00Z" if is_date else given)


def span_of(since: Moment | None, until: Moment | None) -> tuple[datetime | None, datetime | None]:
    """Parse `--since` and `--until`. One that was not specified stays None."""
    return (
        None if since is None else moment_of("--since", since),
        None if until is None else moment_of("--until", until),
    )


def micros_of(option: str, given: Moment) -> int:
    """Parse an option's timestamp into microseconds since 1970."""
    return micros(moment_of(option, given))


def micros_if(option: str, given: Moment | None) -> int | None:
    """As `option_micros`, but None stays None."""
    return None if given is None else micros_of(option, given)


def micros_before(option: str, given: Moment, last: int) -> int:
    """As `option_micros`, but a time of day such as 14:00 means its last occurrence up to `last`.

    `last` is in microseconds since 1970. A time of day without a zone is in UTC.
    """
    if not isinstance(given, str) or not _OF_A_DAY.fullmatch(given):
        return micros_of(option, given)
    zone = "" if given[-1] == "Z" or given[5:].strip("0123456789:") else "Z"
    days = [moment_at(last) + timedelta(days=x) for x in (1, 0, -1, -2)]
    candidates = (micros_of(option, f"{day:%Y-%m-%d}T{given}{zone}") for day in days)
    return next(x for x in candidates if x <= last)
