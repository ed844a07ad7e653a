"""Timestamps and periods given as options, such as --at, --since and --until."""

import re
from dataclasses import dataclass
from datetime import UTC, date, datetime, time, timedelta, tzinfo
from typing import Final

from clwl_spark.errors import UsageError
from clwl_spark.settings import parse_duration, parse_timestamp
from clwl_spark.tables.days import from_local
from clwl_spark.tables.timestamps import (
    FIRST,
    LAST,
    from_epoch_micros,
    optional_timestamp,
    to_epoch_micros,
)

_OF_A_DAY: Final = re.compile(r"(([01]\d|2[0-3]):\d\d(:\d\d)?)(Z|[+-]\d\d:?\d\d)?")

TimeOption = str | datetime
"""A timestamp as ISO 8601 text, or as a datetime with a time zone."""


def start_of_day(day: date, zone: tzinfo) -> datetime:
    """Return the first instant of a day in a zone, as a time in UTC."""
    return datetime.combine(day, time.min, zone).astimezone(UTC)


def parse_time_option(option: str, given: TimeOption) -> datetime:
    """Parse an option's timestamp, clamped to the years 1 to 9999. Errors name the option."""
    try:
        parsed = parse_timestamp(given if isinstance(given, str) else given.isoformat())
    except UsageError as error:
        raise UsageError(f"{option} {error}") from error
    return (
        parsed
        if FIRST <= to_epoch_micros(parsed) <= LAST
        else from_epoch_micros(to_epoch_micros(parsed))
    )


def optional_time(option: str, given: TimeOption | None) -> datetime | None:
    return None if given is None else parse_time_option(option, given)


def is_age(given: TimeOption | None) -> bool:
    """Return whether an option's value is relative to now, unlike a timestamp or a date."""
    return isinstance(given, str) and not {"-", "T"} & {*given}


def is_date(given: TimeOption | None) -> bool:
    """Return whether an option's value is a date, whose start depends on the lake's time zone."""
    return isinstance(given, str) and bool(re.fullmatch(r"\d+-\d+-\d+", given))


def parse_time_or_date(option: str, given: TimeOption, zone: tzinfo) -> datetime:
    """Parse an option's timestamp or date. A date means its first instant in `zone`."""
    if not is_date(given):
        return parse_time_option(option, given)
    local = option_micros(option, f"{given}T00:00:00Z")
    return from_epoch_micros(from_local(local, zone))


def parse_time_or_age(option: str, given: TimeOption, zone: tzinfo = UTC) -> datetime:
    """Parse an option's timestamp, date, or age such as 2d, which is counted back from now."""
    if isinstance(given, str) and is_age(given):
        try:
            return datetime.now(UTC) - parse_duration(given)
        except (UsageError, OverflowError) as error:
            raise UsageError(
                f"{option} {given!r} is not a valid timestamp, date or age. Examples: "
                "2026-06-30T14:00:00Z, 2026-06-30, 2d"
            ) from error
    return parse_time_or_date(option, given, zone)


@dataclass(frozen=True, slots=True)
class TimeSpan:
    """The period of --since (inclusive) and --until (exclusive). It is false without a limit."""

    since: datetime | None = None
    until: datetime | None = None

    @classmethod
    def parse(
        cls, since: TimeOption | None, until: TimeOption | None, zone: tzinfo | None = None
    ) -> "TimeSpan":
        """Parse two timestamps, dates or ages; raise `UsageError` if the period is empty.

        `zone` is the lake's. Before the lake is open it is None, and dates are taken for UTC's.
        """
        start, end = parse_since_until(since, until, zone or UTC)
        is_comparable = zone is not None or is_date(since) == is_date(until)
        if start and end and end <= start and is_comparable:
            raise UsageError(
                "--until is not later than --since. For one day, specify the next day as --until"
            )
        return cls(start, end)

    @classmethod
    def including(cls, first: datetime | None, last: datetime | None) -> "TimeSpan":
        """Return the shortest period that includes two times."""
        end = to_epoch_micros(last) if last else LAST
        return cls(first, from_epoch_micros(end + 1) if end < LAST else None)

    def __bool__(self) -> bool:
        """Return whether the period has a limit."""
        return bool(self.since or self.until)

    def __and__(self, other: "TimeSpan") -> "TimeSpan":
        """Return the overlap of two periods, which may be empty."""
        return TimeSpan(
            max(filter(None, (self.since, other.since)), default=None),
            min(filter(None, (self.until, other.until)), default=None),
        )

    def overlaps(self, other: "TimeSpan") -> bool:
        """Return whether two periods have any time in common."""
        common = self & other
        return not (common.since and common.until) or common.since < common.until

    @property
    def text(self) -> str:
        """A phrase such as "from TIME until TIME"; blank without a limit."""
        limits = zip(("from", "until"), self.to_json().values(), strict=True)
        return " ".join(f"{word} {limit}" for word, limit in limits if limit)

    def to_json(self) -> dict[str, str | None]:
        return {"since": optional_timestamp(self.since), "until": optional_timestamp(self.until)}


ALL_TIME: Final = TimeSpan()


def parse_since_until(
    since: TimeOption | None, until: TimeOption | None, zone: tzinfo = UTC
) -> tuple[datetime | None, datetime | None]:
    return (
        None if since is None else parse_time_or_age("--since", since, zone),
        None if until is None else parse_time_or_age("--until", until, zone),
    )


def option_micros(option: str, given: TimeOption) -> int:
    return to_epoch_micros(parse_time_option(option, given))


def optional_micros(option: str, given: TimeOption | None, zone: tzinfo = UTC) -> int | None:
    """Parse an option's timestamp, date or age into microseconds since 1970; None stays None."""
    return None if given is None else to_epoch_micros(parse_time_or_age(option, given, zone))


def _usual_clock(text: str) -> str:
    """Write 9:00 as 09:00, and 24:00 as 00:00."""
    return re.sub(r"^24(?=:00(?!:(?!00)))", "00", re.sub(r"^(?=\d:)", "0", text))


def micros_before(option: str, given: TimeOption, last: int, zone: tzinfo = UTC) -> int:
    """Parse an option's timestamp, date, age or time of day (14:00) into microseconds since 1970.

    A time of day means its last occurrence up to `last`, in microseconds. Without an offset, it is
    in `zone`.
    """
    clock = _OF_A_DAY.fullmatch(_usual_clock(given)) if isinstance(given, str) else None
    if not clock:
        return to_epoch_micros(parse_time_or_age(option, given, zone))
    has_offset = bool(clock[4])
    day = from_epoch_micros(last)
    stamps = [f"{day + timedelta(days=days):%Y-%m-%d}T{clock[0]}" for days in (1, 0, -1, -2)]
    candidates = (
        option_micros(option, stamp)
        if has_offset
        else from_local(option_micros(option, f"{stamp}Z"), zone)
        for stamp in stamps
    )
    return next(x for x in candidates if x <= last)
