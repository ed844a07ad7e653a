"""Find where the status files that are saved between the dumps stop. Source: SEMANTICS S11."""

from bisect import bisect_left
from collections.abc import Iterator, Sequence
from datetime import datetime
from operator import attrgetter
from typing import Final

import numpy as np

from clwl_spark.lakehouse.coverage.pauses import (
    GIVEN_UP,
    RECENT,
    Deliveries,
    Overdue,
    overdue_pauses,
)
from clwl_spark.lakehouse.store.time_ranges import END, TimeRanges, micros_or
from clwl_spark.lakehouse.stored_snapshots.saves import Save
from clwl_spark.settings import Settings
from clwl_spark.tables.timestamps import DAY, HOUR, MINUTE, to_epoch_micros

_SAME_TIME_OF_DAY: Final = 15 * MINUTE
_EARLIER_DAYS: Final = DAY * np.arange(1, 8)
_MOST_BEHIND_UTC: Final = 12 * HOUR
_MOST_AHEAD_OF_UTC: Final = 14 * HOUR


def overdue_saves(
    saves: Sequence[Save],
    capture_times: Sequence[datetime],
    settings: Settings,
    last_put: datetime | None,
) -> Iterator[tuple[Overdue, TimeRanges]]:
    """Yield each pause in a sender's scheduled saves, with the times that it leaves uncovered."""
    times = np.fromiter(map(attrgetter("time"), saves), np.int64)

    def is_scheduled(save: Save) -> bool:
        """A person who saves a status now and then does not keep to a time of day."""
        earlier = save.time - _EARLIER_DAYS
        first = np.searchsorted(times, earlier - _SAME_TIME_OF_DAY)
        end = np.searchsorted(times, earlier + _SAME_TIME_OF_DAY, side="right")
        return bool(save.is_between_dumps and np.count_nonzero(end - first) > 1)

    def has_other_outages(position: int) -> bool:
        return saves[position].channels_down != saves[position - 1].channels_down

    deliveries = Deliveries(times, settings.max_status_age, hides_change=has_other_outages)
    for late in overdue_pauses(deliveries, settings, last_put):
        if not any(map(is_scheduled, saves[: late.position + 1][-RECENT:])):
            continue
        since = to_epoch_micros(late.since)
        until = micros_or(late.until, END)
        if not saves[late.position].has_zone:
            since += _MOST_BEHIND_UTC
            until -= _MOST_AHEAD_OF_UTC * (until < END)
        # A site may have gone back to saving the status only with its dumps.
        later = capture_times[bisect_left(capture_times, late.since + GIVEN_UP) :]
        given_up = to_epoch_micros(later[0]) if later else END
        yield late, TimeRanges.of([(since, min(until, given_up))])
