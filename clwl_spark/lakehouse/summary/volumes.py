"""Compare each sender's puts with the same hours of earlier weeks. These are pure functions.

Two things are suspicious: a silent stretch of hours that usually have puts, and any 24 hours with
far fewer puts than usual. Neither depends on where the sender's day begins.

Days and hours are those of the lake's time zone, and are counted from 1970. Every day has 24 hours:
one is empty when the clocks go forward, and one has the puts of two when they go back.

These terms are used below:

- The *usual* puts of a period are those of the same hours in a typical earlier week.
- A *lag* is the number of hours back to the period that is compared, such as 168 for last week.
- A sender's *leeway* is the number of hours by which its puts may come early or late.
- `newest` is the last hour that has been loaded. By default, it is that of the newest put of all.
- `due` is the hour before which all usual puts should have been made and loaded.
- A *quiet day* is one, such as a holiday, on which the settings expect no puts.

`total` is the puts of all senders together. A `_Sender` whose own puts are that total stands for
the whole feed.
"""

import math
from bisect import bisect_left
from collections import Counter
from collections.abc import Collection, Container, Iterable, Iterator, Mapping
from dataclasses import dataclass
from itertools import accumulate, chain, groupby, pairwise
from statistics import median_low
from typing import Final, NamedTuple

from clwl_spark.rows import group_by, without_empty

HISTORY_DAYS: Final = 35
"""More than a month, so that a month-end sender is not taken for a new one."""
WEEK: Final = 7
HOURS: Final = 24
ALL_SENDERS: Final = ""

_WEEK_HOURS: Final = WEEK * HOURS
_HISTORY_HOURS: Final = HISTORY_DAYS * HOURS
WEEKEND: Final = (2, 3)
"""Saturday and Sunday, as a day's number modulo 7. Day 0 was a Thursday."""
_MIN_SAMPLES: Final = 2
_MAX_SAMPLES: Final = 4
_REGULAR_SHARE: Final = 0.8
"""The share of a sender's days that must keep to its schedule, within the drift."""
_MIN_LEEWAY: Final = 4
"""A batch may be two hours early in one week, and two hours late in the next."""
_MAX_LEEWAY: Final = 12
_LATE_BATCH_HOURS: Final = 2
_LONG_WEEKEND_HOURS: Final = 3 * HOURS
_SMALL_SENDER_FACTOR: Final = 5
"""Below this multiple of `min_puts`, counts vary too much for anything but silence to matter."""
_FAR: Final = 10**9
"""More hours than lie between any two times. It stands for a put that does not exist."""
_LATE_SHARE: Final = 0.05
"""Hours of the day that have at most this share of all puts count as having none."""

PutsByHour = Mapping[int, int]
"""Only the hours that have puts."""


@dataclass(frozen=True, slots=True)
class VolumeRule:
    """The settings `volume_*` and `feed_*`.

    Attributes:
        min_share: a period is low if it has less than this share of its usual puts.
        min_puts: a period with fewer usual puts than this is not reported.
        delay_hours: how late a sender's records may arrive.
        max_silence_hours: how long a feed without a clear pattern may have no puts.
    """

    min_share: float
    min_puts: int
    delay_hours: int
    max_silence_hours: int
    quiet_days: Container[int] = ()

    def count_quiet_days(self, since: int, until: int) -> int:
        """Count the quiet days that the hours from `since` to the start of `until` touch."""
        days = range(since // HOURS, (until - 1) // HOURS + 1)
        return sum(day in self.quiet_days for day in days)

    def is_too_few(self, puts: int, usual: int) -> bool:
        """Return whether a period's puts are so far below the usual ones that it is reported."""
        # Small counts vary too much, so a period that has any puts needs a higher usual volume than
        # a silent one.
        min_usual = self.min_puts * (_SMALL_SENDER_FACTOR if puts else 1)
        return usual >= min_usual and puts < self.min_share * usual


class Shortfall(NamedTuple):
    """Too few puts from the hour `since` to the start of `until`.

    Attributes:
        senders: one, unless nobody has any puts. It is empty if only their sum is large enough.
    """

    senders: tuple[str, ...]
    since: int
    until: int
    puts: int
    usual: int


def find_shortfalls(
    senders: Mapping[str, PutsByHour],
    since: int,
    rule: VolumeRule,
    *,
    ignored: Collection[str] = (),
    known_until: Mapping[str, int] | None = None,
    loaded_until: Mapping[str, int] | None = None,
) -> list[Shortfall]:
    """Return the periods with too few puts, from the hour `since` up to the `newest` hour.

    Args:
        senders: each sender's puts by hour, including the earlier weeks to compare with.
        ignored: the senders that are not expected to put.
        known_until: by sender, the hour up to which its shortfalls are known already, and are not
            looked for again. The entry for `ALL_SENDERS` applies to every sender.
        loaded_until: in the same way, the end of the `newest` hour, where a feed's period shows it.
    """
    total = _sum_of(senders)
    known = {ALL_SENDERS: since, **(known_until or {})}
    since = max(since, known[ALL_SENDERS])
    ends = {ALL_SENDERS: total.last_before(_FAR) + 1, **(loaded_until or {})}

    shortfalls: list[Shortfall] = []
    for name, by_hour in sorted(without_empty(senders).items()):
        sender = _Sender(_Puts(by_hour), total, rule)
        newest = ends.get(name, ends[ALL_SENDERS]) - 1
        shortfalls += sender.shortfalls((name,), max(since, known.get(name, since)), newest)
    # Senders that are each too small to be missed can still show together that a day is missing.
    for shortfall in _Sender(total, total, rule).shortfalls((), since, ends[ALL_SENDERS] - 1):
        is_reported = any(
            shortfall.since < other.until and other.since < shortfall.until for other in shortfalls
        )
        silence_end = min(total.first_from(shortfall.since), ends[ALL_SENDERS])
        is_missing_day = silence_end - total.last_before(shortfall.since) > HOURS
        if is_missing_day and not (shortfall.puts or is_reported):
            shortfalls.append(shortfall)

    expected = [shortfall for shortfall in shortfalls if set(shortfall.senders).isdisjoint(ignored)]
    return _merge_common_silences(expected, total)


def find_learning(senders: Mapping[str, PutsByHour], day: int, rule: VolumeRule) -> list[str]:
    """Return the senders with puts on a day that has too few earlier days to be compared with."""
    total = _sum_of(senders)
    return sorted(
        name
        for name, by_hour in senders.items()
        if _Sender(_Puts(by_hour), total, rule).is_learning(day)
    )


def has_stopped(senders: Mapping[str, PutsByHour], now: int, rule: VolumeRule) -> bool:
    """Return whether the feed has stopped: a whole day's puts are overdue at the hour `now`."""
    total = _sum_of(senders)
    newest = total.last_before(_FAR)
    # These are the whole days after the newest put that should have been loaded by now.
    days = range(newest // HOURS + 1, (now - rule.delay_hours) // HOURS)
    # A small or irregular feed is overdue only after a long silence.
    is_long = now - newest > rule.max_silence_hours
    # `usual` is None if the earlier weeks show no pattern, and 0 if no puts are expected that day.
    return bool(total.hours) and any(
        (usual or 0) >= rule.min_puts or (usual != 0 and is_long)
        for usual in map(_Sender(total, total, rule).usual_puts_on, days)
    )


class _Puts:
    """Puts by hour, with fast sums. The end of a period is exclusive."""

    def __init__(self, by_hour: PutsByHour) -> None:
        self.by_hour = by_hour
        self.hours = sorted(by_hour)
        self._bounded_hours = [-_FAR, *self.hours, _FAR]
        self._running_totals = [0, *accumulate(map(self.at, self.hours))]

    def at(self, hour: int) -> int:
        return self.by_hour.get(hour, 0)

    def between(self, since: int, until: int) -> int:
        first = bisect_left(self.hours, since)
        end = bisect_left(self.hours, until, first)
        return self._running_totals[end] - self._running_totals[first]

    def hours_between(self, since: int, until: int) -> list[int]:
        return self.hours[bisect_left(self.hours, since) : bisect_left(self.hours, until)]

    def first_from(self, hour: int) -> int:
        """Return the first hour with puts from `hour` on; _FAR if there is none."""
        return self._bounded_hours[bisect_left(self.hours, hour) + 1]

    def last_before(self, hour: int) -> int:
        """Return the last hour with puts before `hour`; -_FAR if there is none."""
        return self._bounded_hours[bisect_left(self.hours, hour)]

    def distance_to_put(self, hour: int) -> int:
        """Return how many hours the nearest hour with puts is away."""
        return min(hour - self.last_before(hour), self.first_from(hour) - hour)

    def share_at(self, hours_of_day: Collection[int]) -> float:
        """Return the share of all puts that were made at these hours of the day."""
        puts = sum(puts for hour, puts in self.by_hour.items() if hour % HOURS in hours_of_day)
        return puts / max(self._running_totals[-1], 1)


class _LowDay(NamedTuple):
    """24 hours with too few puts, compared with those that were `lag` hours earlier."""

    start: int
    lag: int
    missing: int


class _Sender:
    """One sender's puts, and what its earlier ones lead us to expect."""

    def __init__(self, puts: _Puts, total: _Puts, rule: VolumeRule) -> None:
        self.puts = puts
        self.total = total
        self.rule = rule
        self._leeways: dict[int, int | None] = {}

    def shortfalls(self, names: tuple[str, ...], since: int, newest: int) -> Iterator[Shortfall]:
        """Yield the periods from the hour `since` on in which this sender has too few puts.

        Hours that lack puts are joined into one period, unless an hour between them has any puts.
        `names` only labels the result.
        """
        due = self._due_before(newest)
        # An earlier start finds a shortfall that only ends in the period.
        usual_by_hour = self._low_hours(since - HOURS, due, newest)
        usual_by_hour |= self._silent_hours(since - HOURS, due)
        suspicious = sorted(hour for hour in usual_by_hour if hour >= since)
        for hours in self._stretches(suspicious):
            first = hours[0]
            until = hours[-1] + 1
            usual = sum(map(usual_by_hour.__getitem__, hours))
            yield Shortfall(names, first, until, self.puts.between(first, until), usual)

    def _stretches(self, hours: Iterable[int]) -> list[list[int]]:
        """Divide ascending hours into lists. An hour with puts between two of them ends a list."""
        stretches: list[list[int]] = []
        for hour in hours:
            if not stretches or self.puts.between(stretches[-1][-1] + 1, hour):
                stretches.append([])
            stretches[-1].append(hour)
        return stretches

    def is_learning(self, day: int) -> bool:
        """Return whether the sender has puts on a day, but nothing to compare them with."""
        start = day * HOURS
        has_puts = self.puts.between(start, start + HOURS) > 0
        return has_puts and self._usual_lag(start, start + HOURS) is None

    def usual_puts_on(self, day: int) -> int | None:
        """Return the usual puts of a day; None if the earlier days show no pattern."""
        if day in self.rule.quiet_days:
            return 0
        start = day * HOURS
        lag = self._usual_lag(start, start + HOURS)
        if lag is None or self._leeway(day) is None:
            return None
        return self.puts.between(start - lag, start - lag + HOURS)

    def _due_before(self, newest: int) -> int:
        """Return the hour before which the usual puts should have been made and loaded.

        If the `newest` hour is at the usual end of the day, the day counts as completely loaded.
        Otherwise more puts may be on their way, so the last hours are not due yet.
        """
        rest_of_day = range(newest % HOURS + 1, HOURS)
        next_hours = [(newest + 1 + later) % HOURS for later in range(_MIN_LEEWAY)]
        # The day is over if this sender hardly ever puts in the next few hours of the day, and all
        # senders together hardly ever do before midnight.
        is_day_over = (
            # With a delay of a day or more, some senders' files come only with a later job.
            self.rule.delay_hours < HOURS
            and self.puts.share_at(next_hours) <= _LATE_SHARE
            and self.total.share_at(rest_of_day) <= _LATE_SHARE
        )
        if not is_day_over:
            # Allow for the feed's delay, and at least for a batch that is a few hours late.
            return newest + 1 - max(self.rule.delay_hours + 1, _MIN_LEEWAY)
        # A batch that slips past midnight is in tomorrow's file.
        midnight = (newest // HOURS + 1) * HOURS
        return min(newest + 1, midnight - _LATE_BATCH_HOURS)

    def _silent_hours(self, since: int, due: int) -> dict[int, int]:
        """Find this sender's unusually long silences, and return {hour: usual puts} of them."""
        unusual: dict[int, int] = {}
        active_hours = self.puts.hours_between(since - _HISTORY_HOURS, due)
        for last_put, next_put in pairwise([*active_hours, due]):
            unusual |= self._missed_in_silence(last_put, next_put, since)
        return {
            hour: puts
            for hour, puts in unusual.items()
            if hour // HOURS not in self.rule.quiet_days
        }

    def _missed_in_silence(self, last_put: int, next_put: int, since: int) -> dict[int, int]:
        """Return {hour: usual puts} between two hours with puts, if that silence is unusual.

        The result is empty if it is not. Only the hours from `since` on count.
        """
        # Nothing is expected after a longer silence, such as the years after a wrong clock.
        end = min(next_put, last_put + _HISTORY_HOURS)
        silence = range(max(last_put + 1, since), end)
        usual = without_empty({hour: self._usual_puts_at(hour) for hour in silence})
        # Count the silent hours that usually have puts. A sender's holiday may begin at another
        # midnight than the lake's, so each one excuses any 24 of them.
        unexcused = len(usual) - HOURS * self.rule.count_quiet_days(last_put + 1, next_put)
        # So short a pause is within every sender's leeway.
        is_long = unexcused > _MIN_LEEWAY and sum(usual.values()) >= self.rule.min_puts
        # A sender without a schedule has no leeway, and none of its silences is unusual.
        is_unusual = is_long and unexcused > (self._leeway(last_put // HOURS + 1) or _FAR)
        return usual if is_unusual else {}

    def _usual_puts_at(self, hour: int) -> int:
        """Return the median of the puts in the same hour of earlier weeks."""
        lags = self._weekly_lags(hour, hour + 1)
        return median_low(self.puts.at(hour - lag) for lag in lags) if lags else 0

    def _low_hours(self, since: int, due: int, newest: int) -> dict[int, int]:
        """Find the 24-hour periods with far too few puts, and return {hour: usual puts} of them.

        Each period is trimmed to run from its first hour with too few puts to its last.
        """
        starts = self._suspicious_starts(since, due, newest)
        low_days = filter(None, (self._low_day(start, due) for start in starts))

        # Neighbouring periods show the same shortfall. The one that lacks the most describes it.
        usual_by_hour: dict[int, int] = {}
        described: set[int] = set()
        worst_first = sorted(low_days, key=lambda day: (-day.missing, day.start))
        for start, lag, _missing in worst_first:
            hours = range(start, min(start + HOURS, due))
            if described.isdisjoint(hours):
                described.update(hours)
                usual_by_hour |= self._trimmed_to_low_hours(hours, lag)
        return usual_by_hour

    def _trimmed_to_low_hours(self, hours: range, lag: int) -> dict[int, int]:
        """Return {hour: usual puts} for a low day, without the normal hours at its start and end.

        The usual puts are those of `lag` hours earlier. At least one of the `hours` must be low.
        """
        usual = {hour: self.puts.at(hour - lag) for hour in hours}
        low = [hour for hour in hours if self.puts.at(hour) < self.rule.min_share * usual[hour]]
        return {hour: usual[hour] for hour in range(low[0], low[-1] + 1)}

    def _suspicious_starts(self, since: int, due: int, newest: int) -> Iterator[int]:
        """Yield the first hour of each 24-hour period that may have too few puts.

        This is a cheap filter for `_low_day`. It skips the periods that have enough puts even
        compared with the sender's busiest days.
        """
        active_days = {hour // HOURS for hour in self.puts.hours}
        # Any 24 hours lie within two calendar days, so no usual volume exceeds the greatest.
        pairs = (self.puts.between(day * HOURS, (day + 2) * HOURS) for day in active_days)
        surely_enough = self.rule.min_share * max(pairs, default=0)
        # Puts can be expected only on the days whose history has some.
        for day in {day + later for day in active_days for later in range(HISTORY_DAYS)}:
            midnight = day * HOURS
            for start in range(max(midnight, since), min(midnight + HOURS, due)):
                # A period that extends past the newest hour may be only partly loaded. It is
                # checked only if it is a calendar day.
                is_loaded = start + HOURS <= newest + 1 or start == midnight
                if is_loaded and self.puts.between(start, start + HOURS) < surely_enough:
                    yield start

    def _low_day(self, start: int, due: int) -> _LowDay | None:
        """Return the 24 hours from `start` as a `_LowDay` if they have far too few puts; else None.

        They are compared with the usual puts of only those of the hours that are before `due`.
        """
        end = start + HOURS
        due_end = min(end, due)
        lag = self._usual_lag(start, due_end)
        if lag is None or self.rule.count_quiet_days(start, end):
            return None
        puts = self.puts.between(start, end)
        usual = self.puts.between(start - lag, due_end - lag)
        # A sender that keeps no schedule has no leeway, and cannot be late.
        leeway = self.rule.is_too_few(puts, usual) and self._leeway(start // HOURS)
        if not leeway:
            return None

        # The puts may only have moved to the hours next to the period.
        nearby = self.puts.between(start - leeway, end + leeway) - puts
        usual_nearby = self.puts.between(start - leeway - lag, min(end + leeway, due) - lag) - usual
        moved = max(nearby - usual_nearby, 0)
        has_enough_with_moved = puts + moved >= self.rule.min_share * usual
        # If most of the usual puts are next to the period, it holds only the edge of a busy time.
        # The last hour of a Friday, for example, leaves it when daylight saving time begins.
        has_only_an_edge = usual <= usual_nearby
        if has_only_an_edge or has_enough_with_moved:
            return None
        return _LowDay(start, lag, usual - puts)

    def _usual_lag(self, since: int, until: int) -> int | None:
        """Return how many hours back the typical earlier period is; None if there is none.

        That is the same period in the median of the earlier weeks. A sender without enough weeks is
        compared with the quietest of its similar days.
        """

        def puts_before(lag: int) -> int:
            return self.puts.between(since - lag, until - lag)

        weekly = sorted(self._weekly_lags(since, until), key=puts_before)
        if weekly:
            return weekly[(len(weekly) - 1) // 2]  # The week with the median number of puts.
        return min(self._daily_lags(since, until), key=puts_before, default=None)

    def _weekly_lags(self, since: int, until: int) -> list[int]:
        """Return how many hours ago the latest comparable weeks were."""
        lags = range(_WEEK_HOURS, _HISTORY_HOURS + 1, _WEEK_HOURS)
        return self._comparable(lags, since, until)[:_MAX_SAMPLES]

    def _daily_lags(self, since: int, until: int) -> list[int]:
        """Return how many hours ago the similar days were, for a sender without two earlier weeks.

        A working day is compared with other working days, and a weekend day with other weekend
        days.
        """

        def weekend_days(lag: int) -> list[bool]:
            return [(hour - lag) // HOURS % WEEK in WEEKEND for hour in (since, until - 1)]

        lags = range(HOURS, _MIN_SAMPLES * _WEEK_HOURS, HOURS)
        # The pattern says whether the period's first hour and its last are on a weekend.
        pattern = weekend_days(0)
        return self._comparable((lag for lag in lags if weekend_days(lag) == pattern), since, until)

    def _comparable(self, lags: Iterable[int], since: int, until: int) -> list[int]:
        """Select the lags that lead to an earlier period with which this one can be compared.

        That period must start while the sender was active, and touch no quiet day. The result is
        empty if too few lags remain, or if the sender may only run once a month.
        """
        history_start = since // HOURS * HOURS - _HISTORY_HOURS
        first = self.puts.first_from(history_start)
        last = self.puts.last_before(since)
        # A sender whose history starts days after the others' may be a monthly job.
        has_joined_late = first - self.total.first_from(history_start) > _LONG_WEEKEND_HOURS
        may_be_monthly = has_joined_late and _may_be_monthly_run(last - first, since - last)
        # Less than a day of activity shows no pattern.
        if last - first < HOURS or may_be_monthly:
            return []

        # The days before it joined say nothing, and a silence that goes on must not become usual.
        joined_at = first // HOURS * HOURS
        usable = [
            lag
            for lag in lags
            if joined_at <= since - lag <= last
            and not self.rule.count_quiet_days(since - lag, until - lag)
        ]
        return usable if len(usable) >= _MIN_SAMPLES else []

    def _leeway(self, day: int) -> int | None:
        """Return by how many hours a day's puts may move; None if the sender keeps no schedule."""
        if day not in self._leeways:
            # Puts can be early in one week and late in the next, so the leeway is twice the drift.
            # A drift of half a day or more means that there is no schedule.
            drift = self._weekly_drift(day)
            leeway = min(max(2 * drift, _MIN_LEEWAY), _MAX_LEEWAY)
            self._leeways[day] = leeway if drift < _MAX_LEEWAY else None
        return self._leeways[day]

    def _weekly_drift(self, day: int) -> int:
        """Return by how many hours the sender's puts move from one week to the next, before a day.

        For the middle hour of each active day, it measures how far the nearest put is from the same
        hour a week earlier and a week later. The result is the distance that most of these stay
        within.
        """
        history = self.puts.hours_between((day - HISTORY_DAYS) * HOURS, day * HOURS)
        distances = sorted(map(self.puts.distance_to_put, self._hours_a_week_away(history)))
        if not distances:
            return 0
        regular_count = math.ceil(_REGULAR_SHARE * len(distances))
        return distances[regular_count - 1]

    def _hours_a_week_away(self, history: list[int]) -> Iterator[int]:
        """Yield the hours at which a sender with an exact weekly schedule would also have puts.

        They are a week before and after the middle of each active day. `history` has the hours with
        puts. An hour outside it or on a quiet day is skipped, because a lack of puts then means
        nothing.
        """
        for _day, hours in groupby(history, key=lambda hour: hour // HOURS):
            middle = median_low(hours)
            for other in (middle - _WEEK_HOURS, middle + _WEEK_HOURS):
                is_in_history = history[0] // HOURS <= other // HOURS and other <= history[-1]
                if is_in_history and other // HOURS not in self.rule.quiet_days:
                    yield other


def _may_be_monthly_run(active_hours: int, silent_hours: int) -> bool:
    """Return whether a sender that began later than the others may only run once a month.

    Its silence is then no surprise. `active_hours` is the time from its first put in the history to
    its last, and `silent_hours` the time since then.
    """
    # Soon after the end of a longer run, the history still has the previous month's.
    is_after_longer_run = active_hours < 2 * _WEEK_HOURS and silent_hours > _LONG_WEEKEND_HOURS
    return active_hours < _WEEK_HOURS or is_after_longer_run


def _sum_of(senders: Mapping[str, PutsByHour]) -> _Puts:
    total: Counter[int] = Counter()
    for puts in senders.values():
        total.update(puts)
    return _Puts(total)


def _merge_common_silences(shortfalls: Collection[Shortfall], total: _Puts) -> list[Shortfall]:
    """Merge the shortfalls that lie in the same silence of all senders, and sort the result.

    A missing file is then reported once, and not for each of its senders.
    """

    def place(shortfall: Shortfall) -> Shortfall | int:
        # A silence is identified by the last hour before it in which anybody put.
        has_puts = total.between(shortfall.since, shortfall.until)
        return shortfall if has_puts else total.last_before(shortfall.since)

    merged = map(_merge, group_by(shortfalls, place).values())
    return sorted(merged, key=lambda shortfall: (shortfall.since, shortfall.senders))


def _merge(parts: Collection[Shortfall]) -> Shortfall:
    senders, starts, ends, puts, usual = zip(*parts, strict=True)
    return Shortfall(tuple(chain(*senders)), min(starts), max(ends), sum(puts), sum(usual))
