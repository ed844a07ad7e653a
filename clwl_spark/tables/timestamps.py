"""Timestamps as Delta stores them and routing counts them: microseconds since 1970, in UTC."""

from datetime import UTC, datetime, timedelta
from typing import Final

EPOCH: Final = datetime(1970, 1, 1, tzinfo=UTC)

MILLISECOND: Final = 1_000
SECOND: Final = 1_000 * MILLISECOND
MINUTE: Final = 60 * SECOND
HOUR: Final = 60 * MINUTE
DAY: Final = 24 * HOUR
"""In microseconds."""
WRONG_CLOCK: Final = 366 * DAY
"""A put time that is this far from all others is taken for a mistake."""

ISO_8601: Final = (
    "^(?<date>[0-9]{4}-(?:0[1-9]|1[0-2])-(?:0[1-9]|[12][0-9]|3[01]))"
    "(?:[T ](?<time>(?:[01][0-9]|2[0-3]):[0-5][0-9])"
    r"(?:(?<seconds>:[0-5][0-9])(?:(?<fraction>\.[0-9]{1,6})[0-9]{0,3})?)?"
    r"(?:Z|(?<hours>[+-](?:0[0-9]|1[0-7]))(?::?(?<minutes>[0-5][0-9]))?)?)?\z"
)
"""A timestamp as text, with the groups of PARTS. Spark, Sail and Arrow all accept this pattern."""
PARTS: Final = {
    "date": "",
    "time": "00:00",
    "seconds": ":00",
    "fraction": "",
    "hours": "+00",
    "minutes": "00",
}
"""The groups of ISO_8601 with their defaults: midnight, and UTC."""
SPELLED: Final = ("date", "T", "time", "seconds", "fraction", "hours", ":", "minutes")
"""The groups and separators of a timestamp that is written in full."""


def to_epoch_micros(at: datetime) -> int:
    return (at - EPOCH) // timedelta(microseconds=1)


def from_epoch_micros(microseconds: int) -> datetime:
    """Convert microseconds since 1970 to a UTC datetime, clamped to the years 1 to 9999."""
    return EPOCH + timedelta(microseconds=min(max(microseconds, FIRST), LAST))


def format_timestamp(at: datetime, precision: str = "auto") -> str:
    """Format a datetime as 2026-09-14T06:00:00Z. `precision` is `isoformat`'s timespec."""
    return at.astimezone(UTC).isoformat(timespec=precision).replace("+00:00", "Z")


def format_micros(microseconds: int, precision: str = "auto") -> str:
    return format_timestamp(from_epoch_micros(microseconds), precision)


def optional_epoch_micros(at: datetime | None) -> int | None:
    return None if at is None else to_epoch_micros(at)


def optional_datetime(microseconds: int | None) -> datetime | None:
    return None if microseconds is None else from_epoch_micros(microseconds)


def optional_timestamp(at: datetime | None, precision: str = "auto") -> str | None:
    return None if at is None else format_timestamp(at, precision)


FIRST: Final = to_epoch_micros(datetime.min.replace(tzinfo=UTC))
LAST: Final = to_epoch_micros(datetime.max.replace(tzinfo=UTC))
"""The first microsecond of year 1 and the last of year 9999; Delta's tables have no others."""
