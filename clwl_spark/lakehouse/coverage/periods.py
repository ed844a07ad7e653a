"""A period that a source covers, or a hole that it leaves."""

from collections.abc import Iterable, Iterator
from dataclasses import dataclass, replace
from datetime import datetime
from enum import StrEnum
from itertools import chain

from clwl_spark.lakehouse.store.time_ranges import TimeRanges
from clwl_spark.rows import Row
from clwl_spark.time_options import TimeSpan


class SourceKind(StrEnum):
    """What a source supplies."""

    FEED = "feed"
    DEFINITIONS = "definitions"
    STATUS = "status"


class HoleKind(StrEnum):
    """Why a period is not covered. Each is also a kind of doubt."""

    FEED_GAP = "FEED_GAP"
    REJECTED_RECORDS = "REJECTED_RECORDS"
    CAPTURE_GAP = "CAPTURE_GAP"
    CAPTURES_STOPPED = "CAPTURES_STOPPED"
    STATUS_GAP = "STATUS_GAP"
    QUARANTINED = "QUARANTINED"


@dataclass(frozen=True, slots=True)
class Hole:
    """What a source lacks, and what fills it.

    Attributes:
        reason: a clause without a full stop, which names the source.
        remedy: sentences without the last full stop.
        subject: the feed, table, file or snapshot that it concerns; may be blank.
        needed_from: the periods from this later time on are in doubt too.
    """

    kind: HoleKind
    reason: str
    remedy: str
    subject: str = ""
    needed_from: datetime | None = None


@dataclass(frozen=True, slots=True)
class SourcePeriod:
    """A period of one source. It is covered unless it has a `hole`.

    Attributes:
        source: the name of a feed or a queue manager; blank = all sources of this kind.
        until: the exclusive end; None = it has not ended.
        channel: the only channel that a period of a sender's status concerns; blank = all.
    """

    kind: SourceKind
    source: str
    since: datetime
    until: datetime | None
    hole: Hole | None = None
    channel: str = ""

    @property
    def span(self) -> TimeSpan:
        return TimeSpan(self.since, self.until)

    @property
    def times(self) -> TimeRanges:
        return TimeRanges.during(self.span)

    def within(self, times: TimeRanges) -> Iterator["SourcePeriod"]:
        """Yield the parts of the period that lie in some times."""
        for span in (self.times & times).spans():
            yield replace(self, since=span.since or self.since, until=span.until)

    def to_row(self) -> Row:
        """Return the period as a row of the view `coverage`."""
        return {
            "kind": self.kind.value,
            "source": self.source,
            "since": self.since,
            "until": self.until,
            "is_covered": self.hole is None,
            "doubt": self.hole and self.hole.kind.value,
            "reason": self.hole and self.hole.reason,
            "remedy": self.hole and self.hole.remedy,
            "channel": self.channel,
        }

    def to_json(self) -> Row:
        return self.to_row() | self.span.to_json()


def times_of(periods: Iterable[SourcePeriod]) -> TimeRanges:
    return TimeRanges.of(chain.from_iterable(period.times.ranges for period in periods))


def join_periods(periods: Iterable[SourcePeriod]) -> list[SourcePeriod]:
    """Sort periods by source and time, and join those that continue each other.

    Holes are joined if they have the same kind and subject. The later one's reason is kept.
    """
    joined: list[SourcePeriod] = []
    last_by_state: dict[object, int] = {}
    for period in sorted(periods, key=lambda period: (period.kind, period.source, period.since)):
        cause = period.hole and (period.hole.kind, period.hole.subject)
        state = (period.kind, period.source, period.channel, cause)
        position = last_by_state.get(state)
        if position is not None and joined[position].until == period.since:
            joined[position] = replace(period, since=joined[position].since)
        else:
            last_by_state[state] = len(joined)
            joined.append(period)
    return joined
