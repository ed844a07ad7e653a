"""Decide which pauses of a source are too long. Source: SEMANTICS S11.

A *delivery* is an export of definitions, a poll or a file of a sender's status, or a scrape that
lists a channel. A *pause* is the time from one delivery until the next. Only earlier deliveries
decide how long a pause may be, so a later job finds the same holes.

Times are in microseconds. A year has many deliveries and few long pauses, so arrays find those.
"""

from bisect import bisect_left
from collections.abc import Callable, Iterable, Iterator, Sequence
from dataclasses import dataclass
from datetime import datetime, timedelta
from functools import cached_property
from typing import Final, NamedTuple

import numpy as np
from numpy.typing import NDArray

from clwl_spark.lakehouse.store.time_ranges import END, TimeRanges, micros_or
from clwl_spark.settings import Settings
from clwl_spark.tables.timestamps import DAY, HOUR, from_epoch_micros, to_epoch_micros
from clwl_spark.time_options import TimeSpan

Times = NDArray[np.int64]

RECENT: Final = 8
"""This many deliveries show a schedule."""
EXPORT_REACH: Final = timedelta(hours=3)
"""A nightly export also covers the puts of this time before it."""
GIVEN_UP: Final = timedelta(days=8)
"""After this time without scrapes or status files, the status of a capture is enough again."""
_LONGEST_REACH: Final = 4 * HOUR
_SHORTEST_INTERVAL: Final = HOUR
"""The lake keeps only one of each hour's equal polls, so no shorter interval can be seen."""
_WEEKEND: Final = timedelta(days=3)
_COMPARED_DAYS: Final = 7
_SAME_TIME_OF_DAY: Final = 2 * HOUR
_EARLIER_TURNS: Final = np.outer([DAY, 7 * DAY], np.arange(1, 7))
"""The distances to the same time of the last six days, and of the last six weeks."""


def as_times(times: Iterable[datetime]) -> Times:
    return np.fromiter(map(to_epoch_micros, times), np.int64)


def rounds_of(sources: Iterable[Times]) -> Times:
    """Return each delivery of some sources with that source's previous one, in order.

    The result has two rows: the deliveries, and the previous ones.
    """
    pairs = [np.stack([times[1:], times[:-1]]) for times in sources]
    rounds = np.concatenate([np.empty((2, 0), np.int64), *pairs], axis=1)
    return rounds[:, np.argsort(rounds[0])]


@dataclass(frozen=True)
class Deliveries:
    """When a source has delivered, and what else decides whether it is late.

    The functions take the position of a delivery in `times`.

    Attributes:
        stated_pause: the longest pause that the user allows; None = it follows from `times`.
        repeats: whether a delivery has the same content as the one before it; None = the source is
            known to deliver on a schedule.
        hides_change: whether something has changed since the delivery before, at an unknown time.
        peers: the `rounds_of` sources that may usually deliver along with this one.
        learned_after: before this many deliveries, it may pause for a weekend like a daily one.
    """

    times: Times
    stated_pause: timedelta | None
    repeats: Callable[[int], bool] | None = None
    hides_change: Callable[[int], bool] = lambda _: False
    peers: Sequence[Times] = ()
    learned_after: float = 2

    @cached_property
    def pauses(self) -> Times:
        return np.diff(self.times)

    @cached_property
    def _usual_by_day(self) -> tuple[list[int], list[int]]:
        """The days on which a pause began, and the usual length of each one's pauses."""
        days, starts = np.unique(self.times[:-1] // DAY, return_index=True)
        return days.tolist(), [_usual(part.tolist()) for part in np.split(self.pauses, starts)[1:]]

    def usual_interval(self, position: int) -> int:
        """Return the usual pause before a delivery's day, or else on that day; 0 if there is none.

        Each day counts once, so a day with many extra deliveries does not shorten it.
        """
        days, by_day = self._usual_by_day
        earlier = bisect_left(days, self.times[position] // DAY)
        recent_days = by_day[max(earlier - _COMPARED_DAYS, 0) : earlier]
        return _usual(recent_days or self.pauses[:position].tolist() or [0])

    def recurring_pauses(self, positions: Times) -> Times:
        """Return for some deliveries the pause that has followed twice at their time; 0 if none.

        That is the same time of day or of the week, so it finds nights and weekends.
        """
        starts = self.times[positions, None, None] - _EARLIER_TURNS
        # A long pause that began at about that time is still going on shortly after it.
        begun = np.searchsorted(self.times, starts + _SAME_TIME_OF_DAY, side="right") - 1
        is_alike = (begun >= 0) & (self.times[begun] >= starts - _SAME_TIME_OF_DAY)
        lengths = np.append(self.pauses, 0)[begun] * is_alike
        return np.asarray(np.sort(lengths)[:, :, -2].max(axis=1))

    def is_on_schedule(self, position: int) -> bool:
        """Return whether deliveries came on a schedule, and not only when something changed."""
        if self.repeats is None:
            return True
        first = max(position + 1 - RECENT, 0)
        pauses = np.sort(self.pauses[first:position])
        # Depths and counts can differ in every delivery, so an even rhythm shows a schedule too.
        is_even = len(pauses) == RECENT - 1 and pauses[-2] <= 1.5 * pauses[1]
        recent = range(position, first, -1)
        return len(recent) > 1 and bool(is_even or any(map(self.repeats, recent)))

    def passed_over_at(self, position: int, usual: int, following: int) -> int:
        """Return when a peer shows that the delivery after one was missed; END if none does.

        A weekend or a holiday pauses both, so it cannot explain that only the peer came again.
        """
        last = int(self.times[position])
        recent = self.pauses[max(position - RECENT, 0) : position]
        is_steady = not position or np.median(abs(recent - usual)) <= usual / 10
        missed = [END]
        for rounds in self.peers:
            first, end = np.searchsorted(rounds[0], [last + 1, following])
            times, previous = rounds[:, first:end]
            was_along = (previous == last) | (is_steady & (previous >= last - usual / 4))
            has_same_pace = times - previous >= usual / 1.5
            due = times + np.maximum(last - previous, 0)
            # Sources can change their order within a round.
            is_only_later = following - due <= (usual or times - previous) / 2
            missed += due[was_along & has_same_pace & ~is_only_later][:1].tolist()
        # After its first delivery, the source may simply be a daily one among faster peers.
        return min(missed) if position else max(min(missed), last + DAY)


class Overdue(NamedTuple):
    """The part of a pause that no delivery covers.

    Attributes:
        position: that of the delivery before it, whose time is `last`.
        until: None if the source has not delivered again.
    """

    position: int
    last: datetime
    since: datetime
    until: datetime | None

    @property
    def span(self) -> TimeSpan:
        return TimeSpan(self.since, self.until)


def overdue_pauses(
    source: Deliveries, settings: Settings, newest_put: datetime | None
) -> Iterator[Overdue]:
    """Yield the times in which a source was overdue. It needs at least one delivery.

    The pause after its last delivery is not too long yet if the lake has no put that late.
    """
    daily = _micros(settings.max_dump_lag)
    weekend = _micros(settings.max_dump_age or _WEEKEND)
    following_times = np.append(source.times[1:], END)
    positions = np.flatnonzero(following_times - source.times > 2 * _SHORTEST_INTERVAL)
    recurring_pauses = source.recurring_pauses(positions).tolist()
    for position, recurring in zip(positions.tolist(), recurring_pauses, strict=True):
        last = int(source.times[position])
        following = int(following_times[position])
        usual = source.usual_interval(position)
        interval = max(usual, _SHORTEST_INTERVAL)

        since = END
        if source.stated_pause:
            due = last + max(_micros(source.stated_pause), 2 * _SHORTEST_INTERVAL)
        elif following - last <= max(usual * 5 // 4, recurring):
            continue
        else:
            may_rest = usual >= daily or position + 1 < source.learned_after
            due = last + max(2 * interval, recurring + interval, weekend * may_rest)
            since = max(source.passed_over_at(position, usual, following), last + recurring)

        is_open = following == END
        needed_until = micros_or(newest_put, last) if is_open else following
        if due < min(since, needed_until) and source.is_on_schedule(position):
            since = due
        until = following
        if since < until < END and not source.hides_change(position + 1):
            # An idle channel has no status, so its first puts precede the poll that shows it.
            until -= (
                _micros(EXPORT_REACH)
                if usual >= daily
                else min(interval * 11 // 10, _LONGEST_REACH)
            )
        if since < until:
            (span,) = TimeRanges.of([(since, until)]).spans()
            yield Overdue(position, from_epoch_micros(last), from_epoch_micros(since), span.until)


def _usual(pauses: Sequence[int]) -> int:
    """Return a pause that two thirds do not exceed. Of several, it is never the longest."""
    return sorted(pauses)[(len(pauses) - 1) * 2 // 3]


def _micros(duration: timedelta) -> int:
    return duration // timedelta.resolution
