"""Compare each sender's puts with its own earlier days. These are pure functions of counts.

Days and hours are in UTC, and are counted from 1970.
"""

from collections import Counter
from collections.abc import Collection, Iterator, Mapping
from dataclasses import dataclass
from statistics import median_low
from typing import Final, NamedTuple

HISTORY_DAYS: Final = 28
WEEK: Final = 7
HOURS: Final = 24
_WEEKEND: Final = (2, 3)
"""1970 began on a Thursday."""
_MIN_SAMPLES: Final = 2
_REGULAR_SHARE: Final = 0.8
_SMALL_SENDER_FACTOR: Final = 5
"""Below this multiple of `min_puts`, counts vary too much for anything but silence to matter."""
_LATE_SHARE: Final = 0.05

PutsByHour = Mapping[int, int]


@dataclass(frozen=True, slots=True)
class VolumeRule:
    """The settings `volume_*` and `feed_*`."""

    min_share: float
    min_puts: int
    delay_hours: int
    max_silence_hours: int
    quiet_days: Collection[int] = ()


class Shortfall(NamedTuple):
    """Too few puts on a day. `sender` is blank if only the senders' sum is large enough to tell."""

    day: int
    sender: str
    puts: int
    usual: int


def find_shortfalls(
    senders: Mapping[str, PutsByHour], first_day: int, rule: VolumeRule
) -> Iterator[Shortfall]:
    """Yield the shortfalls from a day on, up to the newest put of any sender."""
    total = _total(senders)
    if not total:
        return
    end = _finished_until(total, rule)
    # Nothing is expected after a longer silence, which also skips the years up to a wrong clock.
    active = {hour // HOURS for hour in total}
    days = {day + later for day in active for later in range(1, HISTORY_DAYS)}
    for day in sorted(day for day in days if first_day <= day and day * HOURS < end):
        hours = min(HOURS, end - day * HOURS)
        found = list(_shortfalls_on(day, hours, senders, rule))
        yield from found
        if not found and day not in active:
            yield from _shortfalls_on(day, hours, {"": total}, rule)


def has_stopped(senders: Mapping[str, PutsByHour], now: int, rule: VolumeRule) -> bool:
    """Return whether puts are overdue at the hour `now`."""
    total = _total(senders)
    if not total:
        return False
    newest = max(total)
    for day in range(newest // HOURS + 1, (now - rule.delay_hours) // HOURS):
        usual = _usual_puts(total, day, HOURS, rule)
        if usual is not None and usual >= rule.min_puts:
            return True
        if usual != 0 and now - newest > rule.max_silence_hours:
            return True
    return False


def _total(senders: Mapping[str, PutsByHour]) -> PutsByHour:
    total: Counter[int] = Counter()
    for puts in senders.values():
        total.update(puts)
    return total


def _finished_until(total: PutsByHour, rule: VolumeRule) -> int:
    """Return the hour before which every sender's puts should have been loaded."""
    newest = max(total)
    later_in_day = sum(puts for hour, puts in total.items() if hour % HOURS > newest % HOURS)
    is_day_over = later_in_day <= _LATE_SHARE * sum(total.values())
    # With a delay of a day or more, some senders' files come only with a later job.
    if is_day_over and rule.delay_hours < HOURS:
        return newest + 1
    return newest - rule.delay_hours


def _shortfalls_on(
    day: int, hours: int, senders: Mapping[str, PutsByHour], rule: VolumeRule
) -> Iterator[Shortfall]:
    for sender, by_hour in sorted(senders.items()):
        puts = _puts_on(by_hour, day)
        usual = _usual_puts(by_hour, day, hours, rule) or 0
        needed = rule.min_puts * (_SMALL_SENDER_FACTOR if puts else 1)
        if usual >= needed and puts < rule.min_share * usual:
            yield Shortfall(day, sender, puts, usual)


def _puts_on(by_hour: PutsByHour, day: int, hours: int = HOURS) -> int:
    return sum(by_hour.get(hour, 0) for hour in range(day * HOURS, day * HOURS + hours))


def _usual_puts(by_hour: PutsByHour, day: int, hours: int, rule: VolumeRule) -> int | None:
    """Return a sender's usual puts in the first hours of a day; None if it has no pattern."""
    if day in rule.quiet_days:
        return 0
    earlier = [past for past in range(day - HISTORY_DAYS, day) if past not in rule.quiet_days]
    active = [past for past in earlier if _puts_on(by_hour, past)]
    if not active:
        return None
    # The days before it joined say nothing, and a silence that goes on must not become usual.
    history = [past for past in earlier if active[0] <= past <= active[-1]]
    weekdays = {past % WEEK for past in active}
    if len(active) < _REGULAR_SHARE * sum(past % WEEK in weekdays for past in history):
        return None

    same_weekday = [past for past in history if past % WEEK == day % WEEK]
    if len(same_weekday) >= _MIN_SAMPLES:
        return median_low(_puts_on(by_hour, past, hours) for past in same_weekday)
    alike = [past for past in history if (past % WEEK in _WEEKEND) == (day % WEEK in _WEEKEND)]
    if len(alike) >= _MIN_SAMPLES:
        return min(_puts_on(by_hour, past, hours) for past in alike)
    return None
