"""Find the days on which a source of puts rests, because its earlier weeks had no puts then either.

One empty day excuses nothing, and neither does a source that has stopped: the days of rest must
come a week apart, with puts between them.
"""

from collections.abc import Collection
from datetime import date, timedelta
from typing import Final

_WEEK: Final = timedelta(days=7)


def rest_days(busy: Collection[date], idle: Collection[date]) -> set[date]:
    """Select the `idle` days whose weekday has had no puts, and is idle in a neighbouring week.

    `busy` has all days with puts.
    """
    candidates = before_first_puts(busy, idle)

    def recurs_after(day: date) -> bool:
        between = (day + timedelta(days=later) for later in range(1, _WEEK.days))
        return day + _WEEK in candidates and any(other in busy for other in between)

    first_of_pairs = set(filter(recurs_after, candidates))
    return first_of_pairs | {day + _WEEK for day in first_of_pairs}


def before_first_puts(busy: Collection[date], idle: Collection[date]) -> set[date]:
    """Select the `idle` days whose weekday has had no puts, up to and including the next week."""
    first_puts = {day.weekday(): day for day in sorted(busy, reverse=True)}
    return {day for day in idle if first_puts.get(day.weekday(), date.max) > day + _WEEK}
