"""Timestamps and periods given as options, such as --at, --since and --until."""

import re
from datetime import UTC, datetime, timedelta
from typing import Final

from clwl_spark.errors import UsageError
from clwl_spark.settings import duration, moment
from clwl_spark.tables.timestamps import FIRST, LAST, micros, moment_at

_OF_A_DAY: Final = re.compile(r"\d\d:\d\d(:\d\d)?(Z|[+-]\d\d:?\d\d)?")

Moment = str | datetime
"""A moment as text in ISO 8601, or with its zone."""


def moment_of(option: str, given: Moment) -> datetime:
    """The moment that an option gives; beyond the years 1 to 9999 of UTC the nearer end of them.

    Raises:
        UsageError: it is none; the sentence names the option.
    """
    try:
        parsed = moment(given if isinstance(given, str) else given.isoformat())
    except UsageError as error:
        raise UsageError(f"{option} {error}") from error
    return parsed if FIRST <= micros(parsed) <= LAST else moment_at(micros(parsed))


def moment_or_age(option: str, given: Moment) -> datetime:
    """As `moment_of`, but also accept a UTC date, or an age such as 2d."""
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
    """As `moment_of`, of `--since` and `--until`, where they are given."""
    return (
        None if since is None else moment_of("--since", since),
        None if until is None else moment_of("--until", until),
    )


def micros_of(option: str, given: Moment) -> int:
    """The same in microseconds since 1970.

    Raises:
        UsageError: it is none.
    """
    return micros(moment_of(option, given))


def micros_if(option: str, given: Moment | None) -> int | None:
    """As `micros_of`, where something is given."""
    return None if given is None else micros_of(option, given)


def micros_before(option: str, given: Moment, last: int) -> int:
    """As `micros_of`; a time of day, 14:00, is the last one up to a moment, in UTC without zone.

    Args:
        option: the option.
        given: what it gives.
        last: that moment, in microseconds since 1970.

    Raises:
        UsageError: it is none.
    """
    if not isinstance(given, str) or not _OF_A_DAY.fullmatch(given):
        return micros_of(option, given)
    zone = "" if given[-1] == "Z" or given[5:].strip("0123456789:") else "Z"
    days = [moment_at(last) + timedelta(days=x) for x in (1, 0, -1, -2)]
    candidates = (micros_of(option, f"{day:%Y-%m-%d}T{given}{zone}") for day in days)
    return next(x for x in candidates if x <= last)
