"""The periods that the scrapes of a sender's channel status cover. Source: SEMANTICS S11.

A site can have both scrapes and captured status, so each fills holes of the other.
"""

from collections import defaultdict
from collections.abc import Iterable, Iterator
from dataclasses import replace
from datetime import datetime, timedelta
from typing import Final

import numpy as np

from clwl_spark.lakehouse.context import Context
from clwl_spark.lakehouse.coverage.captures import newest_put
from clwl_spark.lakehouse.coverage.periods import Hole, HoleKind, SourceKind, SourcePeriod
from clwl_spark.lakehouse.coverage.status import status_periods, usual_pause
from clwl_spark.lakehouse.store.time_ranges import NEVER, TimeRanges
from clwl_spark.lakehouse.stored_snapshots.scrapes import scrape_times
from clwl_spark.tables.timestamps import format_timestamp
from clwl_spark.time_options import TimeSpan

_LONGEST_UNSEEN_PAUSE: Final = timedelta(hours=2)
"""The lake keeps only one of each hour's equal scrapes, so a shorter pause proves nothing."""
_GIVEN_UP: Final = timedelta(days=8)
"""After this time without scrapes, a sender's captured status is enough again."""


def all_status_periods(context: Context) -> Iterator[SourcePeriod]:
    """Yield the periods and holes of each sender's status, whether it is captured or scraped."""
    captured = list(status_periods(context))
    scraped = list(_scraped_periods(context))
    captured_times = _covered_times(captured)
    scraped_times = _covered_times(scraped)
    for period in captured:
        yield from _without(period, scraped_times[period.source])
    for period in scraped:
        # A daily capture misses the outages that the scrapes would have shown.
        given_up = TimeRanges.during(TimeSpan(period.since + _GIVEN_UP)) if period.hole else NEVER
        yield from _without(period, captured_times[period.source] & given_up)


def _covered_times(periods: Iterable[SourcePeriod]) -> defaultdict[str, TimeRanges]:
    ranges: dict[str, list[tuple[int, int]]] = defaultdict(list)
    for period in periods:
        if not period.hole:
            ranges[period.source] += TimeRanges.during(period.span).ranges
    return defaultdict(TimeRanges, {qmgr: TimeRanges.of(own) for qmgr, own in ranges.items()})


def _without(period: SourcePeriod, times: TimeRanges) -> Iterator[SourcePeriod]:
    if not times:
        yield period
        return
    for span in (TimeRanges.during(period.span) & ~times).spans():
        yield replace(period, since=span.since or period.since, until=span.until)


def _scraped_periods(context: Context) -> Iterator[SourcePeriod]:
    times_by_sender = scrape_times(context.lake)
    last_put = newest_put(context.lake) if times_by_sender else None
    for qmgr, times in times_by_sender.items():
        since: datetime | None = times[0]
        is_long = np.diff(times.micros) > _LONGEST_UNSEEN_PAUSE // timedelta.resolution
        for position in [*np.flatnonzero(is_long).tolist(), len(times) - 1]:
            time = times[position]
            next_time = times[position + 1] if position + 1 < len(times) else None
            until = next_time or last_put
            if not (since and until) or until - time <= _LONGEST_UNSEEN_PAUSE:
                continue
            usual = usual_pause(times, position)
            longest = context.settings.max_dump_age
            due = time + (max(2 * usual, _LONGEST_UNSEEN_PAUSE) if usual else longest)
            if due < until:
                yield SourcePeriod(SourceKind.STATUS, qmgr, since, due)
                yield SourcePeriod(SourceKind.STATUS, qmgr, due, next_time, _hole(qmgr, time))
                since = next_time
        if since:
            yield SourcePeriod(SourceKind.STATUS, qmgr, since, None)


def _hole(qmgr: str, last_scrape: datetime) -> Hole:
    reason = f"the scrapes of {qmgr} stop after {format_timestamp(last_scrape, 'seconds')}"
    remedy = (
        "Load the missing scrapes and run the job again. If you do not collect them regularly, "
        "remove the earlier ones with `clwl unload`"
    )
    return Hole(HoleKind.STATUS_GAP, reason, remedy)
