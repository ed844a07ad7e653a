"""A feed's period, which names a load, and what a delivery changes in it. `feeds` does the work.

Source: CONTRACT, "Feeds".
"""

import re
from dataclasses import dataclass, field
from datetime import UTC, date, datetime, time, timedelta, tzinfo
from typing import Any, Final, Self

from clwl_spark.errors import UsageError
from clwl_spark.lakehouse.store.day_ranges import period_in_words, period_text
from clwl_spark.lakehouse.store.time_ranges import TimeRanges
from clwl_spark.tables.loading import FEED_LABEL
from clwl_spark.tables.timestamps import format_timestamp
from clwl_spark.time_options import TimeSpan

PeriodOption = str | date | tuple[str | date, str | date]
"""A day, `START/END`, or a start and an end. A datetime is a date too."""

_NAME: Final = re.compile(r"[A-Za-z0-9][A-Za-z0-9_.-]{0,63}")
_SEPARATOR: Final = "@"
"""It follows the feed's name in a load ID. No other load ID has one."""
_DATE: Final = re.compile(r"\d{4}-?\d\d-?\d\d")
_ONE_DAY: Final = timedelta(days=1)


@dataclass(frozen=True, slots=True)
class FeedPeriod:
    """A feed's puts from `start` up to but excluding `end`. Both are in UTC.

    Attributes:
        zone: the lake's time zone, in which the user reads and writes dates.
        depends_on_zone: the user gave a date or a local time, which `zone` has turned into UTC.
    """

    feed: str
    start: datetime
    end: datetime
    zone: tzinfo = field(default=UTC, compare=False)
    depends_on_zone: bool = field(default=False, compare=False)

    @classmethod
    def of_load(cls, load_id: str | None, zone: tzinfo = UTC) -> Self | None:
        """Parse a stored load ID, which is always in UTC; return None if it is not a feed's."""
        period = cls.of_target(load_id or "", UTC)
        return period and cls(period.feed, period.start, period.end, zone)

    @classmethod
    def of_target(cls, target: str, zone: tzinfo) -> Self | None:
        """Parse a user's FEED@PERIOD, such as "orders@2026-09-22"; None if it is something else."""
        feed, _, period = target.partition(_SEPARATOR)
        if not (period and _NAME.fullmatch(feed)):
            return None
        try:
            start, end, depends_on_zone = _parse_period(period, zone)
        except UsageError:
            return None
        return cls(feed, start, end, zone, depends_on_zone)

    @property
    def load_id(self) -> str:
        """The period is in UTC here, so that an ID keeps its meaning if the lake's zone changes."""
        return f"{self.feed}{_SEPARATOR}{period_text(self.start, self.end, UTC)}"

    @property
    def target(self) -> str:
        """The argument of `clwl unload` for this period."""
        return f"{self.feed}{_SEPARATOR}{self.text}"

    @property
    def label(self) -> str:
        """The text that `loads` stores in place of a file name."""
        return FEED_LABEL + self.feed

    @property
    def text(self) -> str:
        """The shortest value of --period that means this period."""
        return period_text(self.start, self.end, self.zone)

    @property
    def in_words(self) -> str:
        return period_in_words(self.start, self.end, self.zone)

    @property
    def timestamps(self) -> str:
        """The value of --period that means this period in any zone."""
        return f"{format_timestamp(self.start)}/{format_timestamp(self.end)}"

    @property
    def has_whole_days(self) -> bool:
        """Whether the period starts and ends at midnight in the lake's zone."""
        return self.text != self.timestamps

    def includes(self, other: "FeedPeriod") -> bool:
        """Return whether another period is of the same feed, and lies wholly within this one."""
        return other.feed == self.feed and self.start <= other.start and other.end <= self.end

    @property
    def span(self) -> TimeSpan:
        return TimeSpan(self.start, self.end)

    @property
    def times(self) -> TimeRanges:
        return TimeRanges.during(self.span)


@dataclass(frozen=True, slots=True)
class FeedChange:
    """How a delivery differs from what the lake had. A corrected put is removed and added.

    Attributes:
        puts: the number of puts that the feed now has in the period.
    """

    period: FeedPeriod
    puts: int
    added: int
    removed: int

    def to_json(self) -> dict[str, Any]:
        """Return the member `feed` of a load's JSON object."""
        return {
            "name": self.period.feed,
            "since": format_timestamp(self.period.start),
            "until": format_timestamp(self.period.end),
            "puts": self.puts,
            "added": self.added,
            "removed": self.removed,
        }


def parse_feed_period(
    feed: str | None,
    period: PeriodOption | None,
    zone: tzinfo | None,
    stated_zone: tzinfo | None = None,
) -> FeedPeriod | None:
    """Parse --feed and --period; return None if neither is specified.

    Args:
        zone: the lake's, for dates and for times without an offset; None = UTC.
        stated_zone: the zone of the input. It is an error if the period would be another there.
    """
    if feed is None and period is None:
        return None
    if feed is None or period is None:
        raise UsageError(
            "--feed and --period belong together. Specify both, such as --feed orders "
            "--period 2026-09-22"
        )
    if not _NAME.fullmatch(str(feed)):
        raise UsageError(
            f"invalid --feed {feed!r}: use up to 64 letters, digits, dots, hyphens and "
            "underscores, starting with a letter or a digit"
        )
    start, end, depends_on_zone = _parse_period(period, zone or UTC)
    parsed = FeedPeriod(str(feed), start, end, zone or UTC, depends_on_zone)
    as_stated = parse_feed_period(feed, period, stated_zone) if stated_zone else None
    if as_stated and as_stated != parsed:
        raise UsageError(
            f"the lake's dates are in {parsed.zone}, but the stated time zone is {stated_zone}, so "
            f"--period is unclear. Specify {parsed.timestamps} for the lake's period, or "
            f"{as_stated.timestamps} for the other. If the lake's zone is wrong, run `clwl init "
            f"--time-zone {stated_zone}`"
        )
    return parsed


def _parse_period(period: PeriodOption, zone: tzinfo) -> tuple[datetime, datetime, bool]:
    """Return the start and the end in UTC, and whether `zone` was needed for that.

    A single date stands for its whole day.
    """
    parts = period.split("/") if isinstance(period, str) else period
    try:
        written_limits = parts if isinstance(parts, list | tuple) else [parts]
        limits = [_parse_limit(part) for part in written_limits]
        if len(limits) == 1 and not isinstance(limits[0], datetime):
            limits.append(limits[0] + _ONE_DAY)
        start, end = (_in_utc(limit, zone) for limit in limits)
    except (ValueError, TypeError, OverflowError) as error:
        raise UsageError(
            f"invalid --period {period!r}: specify a day such as 2026-09-22, or START/END such as "
            "2026-09-20/2026-09-23 or 2026-09-22T06:00Z/2026-09-22T07:00Z"
        ) from error
    if end <= start:
        raise UsageError(
            f"invalid --period {period!r}: END is not part of the period, so it must be later "
            "than START"
        )
    return start, end, any(getattr(limit, "tzinfo", None) is None for limit in limits)


def _parse_limit(limit: str | date) -> date:
    if isinstance(limit, date):
        return limit
    return date.fromisoformat(limit) if _DATE.fullmatch(limit) else datetime.fromisoformat(limit)


def _in_utc(limit: date, zone: tzinfo) -> datetime:
    """Convert a period's start or end to UTC. A date means its midnight in `zone`."""
    if not isinstance(limit, datetime):
        limit = datetime.combine(limit, time.min)
    # A scheduler's or pandas' subclass of datetime has its own arithmetic and text.
    plain = datetime.combine(limit.date(), limit.time(), limit.tzinfo or zone)
    return plain.astimezone(UTC)
