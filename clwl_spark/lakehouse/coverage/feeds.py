"""What each feed covers: the periods that it has delivered whole.

A *gap* is a time between a feed's periods that was never delivered. An *empty day* was delivered
without a put. Each is a hole, unless no puts were expected, or the user has unloaded it or let it
expire. A period whose correction was killed is a hole too, but its doubt comes from
`load_problems`.

No job has reported a gap, because its job never ran. So the feed's newest period needs it too, and
every night fails until it is filled. An earlier period does not, so a backfill can take its days in
any order.
"""

from calendar import SATURDAY
from collections import defaultdict
from collections.abc import Iterable, Iterator, Sequence
from datetime import UTC, date, datetime, timedelta, tzinfo
from operator import itemgetter
from typing import Final, NamedTuple

from clwl_spark.lakehouse.context import Context
from clwl_spark.lakehouse.coverage.periods import Hole, HoleKind, SourceKind, SourcePeriod
from clwl_spark.lakehouse.coverage.rest_days import before_first_puts, rest_days
from clwl_spark.lakehouse.coverage.schedules import with_stored_schedule
from clwl_spark.lakehouse.runs.staleness import expired_before
from clwl_spark.lakehouse.store.day_ranges import (
    days_in,
    limits_of,
    period_in_words,
    period_text,
    shifted,
    times_of_days,
    whole_days,
)
from clwl_spark.lakehouse.store.lake import Lake
from clwl_spark.lakehouse.store.time_ranges import NEVER, TimeRanges
from clwl_spark.rows import Row, group_by
from clwl_spark.tables import LOAD_PROBLEMS, LOADS, MESSAGES, loading
from clwl_spark.tables import columns as c
from clwl_spark.tables.days import to_local
from clwl_spark.tables.loading import FEED_LABEL, LoadProblem
from clwl_spark.tables.timestamps import (
    DAY,
    HOUR,
    to_epoch_micros,
)
from clwl_spark.time_options import TimeSpan

_ONE_DAY: Final = timedelta(days=1)
_SHORTEST_DAY: Final = 23 * HOUR
_DAYS_OF_A_SCHEDULE: Final = 3
_HOLE_PROBLEMS: Final = (LoadProblem.EMPTY.value, LoadProblem.REPLACING.value)


class FeedTimes(NamedTuple):
    """What a feed has delivered, among the times that have not expired.

    Attributes:
        gaps: the times that were not delivered, and are holes.
        empty: the days that were delivered without a put, and are holes.
        quiet: the days on which it need not have puts.
        newest_start: that of its newest period; None if all were unloaded.
        busy_days: the days on which it has delivered puts.
        day_offset: how long after midnight its days begin, in microseconds.
    """

    delivered: TimeRanges
    gaps: TimeRanges
    empty: TimeRanges
    half_replaced: TimeRanges
    quiet: TimeRanges
    newest_start: datetime | None
    busy_days: set[date]
    day_offset: int


def feed_periods(context: Context) -> Iterator[SourcePeriod]:
    """Yield the covered periods and the holes of each feed."""
    for feed, times in read_feed_times(context).items():
        yield from _periods_of(feed, times, context.zone)


def read_feed_times(context: Context) -> dict[str, FeedTimes]:
    """Return the times of each feed, by the settings of its last job."""
    lake = context.for_all_time().lake
    problems = lake.in_memory(LOAD_PROBLEMS.name, c.KIND, _HOLE_PROBLEMS).to_pylist()
    by_label = group_by(problems, itemgetter(loading.FILE))
    kept = TimeRanges.during(TimeSpan(expired_before(lake)))
    return {
        feed: _feed_times(
            with_stored_schedule(context, feed), loads, by_label.get(FEED_LABEL + feed, ()), kept
        )
        for feed, loads in feed_loads(lake).items()
    }


def feed_loads(lake: Lake) -> dict[str, list[Row]]:
    """Return the rows of `loads` of each feed, including the unloaded ones."""
    by_feed = defaultdict(list)
    for load in lake.in_memory(LOADS.name).to_pylist():
        feed, is_feed, _ = (load[loading.LOAD_ID] or "").partition("@")
        if is_feed:
            by_feed[feed].append(load)
    return by_feed


def _feed_times(
    context: Context, loads: Sequence[Row], problems: Sequence[Row], kept: TimeRanges
) -> FeedTimes:
    """Divide one feed's `kept` times. `problems` are its `_HOLE_PROBLEMS`."""
    zone = context.zone
    current = _not_unloaded(loads)
    delivered = times_of_rows(load for load in current if load[c.LOADED_AT]) & kept
    gaps = undelivered_times(loads) & kept
    by_kind = group_by(problems, itemgetter(c.KIND))
    empty_problems = by_kind.get(LoadProblem.EMPTY, ())
    without_puts = times_of_rows(empty_problems) & kept

    offset = _offset_of_days(current, zone)
    idle = shifted(gaps | without_puts, -offset)
    busy_days = days_in(shifted(delivered & ~without_puts, -offset), zone)
    # A delivery that was killed shows that a job does run on its day.
    skipped = shifted(gaps & ~times_of_rows(current), -offset)
    skipped_days = days_in(whole_days(skipped, zone), zone)
    quiet_days = set(filter(context.settings.is_quiet_day, days_in(idle, zone)))
    quiet_days |= rest_days(busy_days, days_in(whole_days(idle, zone), zone))
    quiet_days |= _first_weekend(busy_days, skipped_days)
    quiet = times_of_days(quiet_days, zone)
    quiet |= shifted(quiet, offset)
    empty = _empty_days(empty_problems, quiet, zone) & kept
    allowed = _short_runs(empty, without_puts | (gaps & quiet), context.settings.max_empty_days)
    return FeedTimes(
        delivered,
        gaps=gaps & ~quiet,
        empty=empty & ~allowed,
        half_replaced=times_of_rows(by_kind.get(LoadProblem.REPLACING, ())) & kept,
        quiet=quiet | allowed,
        newest_start=max((load[loading.SINCE] for load in current), default=None),
        busy_days=busy_days,
        day_offset=offset,
    )


def _offset_of_days(loads: Sequence[Row], zone: tzinfo) -> int:
    """Return how long after the nearest midnight a feed's days begin, such as six hours."""
    days = (load for load in loads if _is_one_day(load[loading.UNTIL] - load[loading.SINCE]))
    starts = [to_local(to_epoch_micros(load[loading.SINCE]), zone) for load in days]
    return (max(starts, default=0) + DAY // 2) % DAY - DAY // 2


def _is_one_day(length: timedelta) -> bool:
    return abs(length - _ONE_DAY) <= timedelta(hours=1)


def _first_weekend(busy_days: set[date], skipped_days: set[date]) -> set[date]:
    """Return the skipped Saturdays and Sundays of a feed that has had puts only on working days.

    No job has passed them, so they need not recur first. Puts on the next weekend make them holes.
    """
    if len(busy_days) < _DAYS_OF_A_SCHEDULE:
        return set()
    first_busy_weekend = min(filter(_is_weekend, busy_days), default=date.max)
    candidates = filter(_is_weekend, before_first_puts(busy_days, skipped_days))
    # Puts on a Sunday show that the feed works at weekends, so they make its Saturday a hole too.
    return {day for day in candidates if day + _ONE_DAY < first_busy_weekend}


def _is_weekend(day: date) -> bool:
    return day.weekday() >= SATURDAY


def _short_runs(empty: TimeRanges, silent: TimeRanges, most_days: int) -> TimeRanges:
    """Return the first `most_days` of the `empty` days in each unbroken `silent` time."""
    allowed = NEVER
    for silence in silent.ranges:
        days_left = most_days
        for start, end in (empty & TimeRanges.of([silence])).ranges:
            # A day has 23 or 25 hours when the clocks change.
            days = round((end - start) / DAY)
            allowed_end = end if days <= days_left else start + days_left * DAY
            allowed |= TimeRanges.of([(start, allowed_end)])
            days_left = max(days_left - days, 0)
    return allowed


def _periods_of(feed: str, times: FeedTimes, zone: tzinfo) -> Iterator[SourcePeriod]:
    for since, until in limits_of(times.delivered & ~times.empty & ~times.half_replaced):
        yield SourcePeriod(SourceKind.FEED, feed, since, until)
    for since, until in limits_of(times.half_replaced):
        period = period_text(since, until, zone)
        hole = Hole(
            HoleKind.REJECTED_RECORDS,
            f"feed {feed} was interrupted while it replaced {period_in_words(since, until, zone)}",
            f"Load it again with --feed {feed} --period {period}",
        )
        yield SourcePeriod(SourceKind.FEED, feed, since, until, hole)
    for since, until in limits_of(times.gaps):
        period = period_text(since, until, zone)
        hole = Hole(
            HoleKind.FEED_GAP,
            f"feed {feed} was not delivered for {period_in_words(since, until, zone)}",
            f"Load it with --feed {feed} --period {period}. If it has no puts on such days, list "
            "their dates or weekdays in the setting volume_quiet_days. To do without those puts, "
            f"run `clwl unload {feed}@{period}`",
            subject=feed,
            needed_from=times.newest_start,
        )
        yield SourcePeriod(SourceKind.FEED, feed, since, until, hole)
    for since, until in limits_of(times.empty):
        period = period_text(since, until, zone)
        hole = Hole(
            HoleKind.FEED_GAP,
            f"feed {feed} has no puts for {period_in_words(since, until, zone)}",
            f"Check the export, and load it again with --feed {feed} --period {period}. If it has "
            "no puts on such days, list their dates or weekdays in the setting volume_quiet_days. "
            "If any day can be empty, set max_empty_days to the most in a row",
            subject=f"{feed}@{period}",
        )
        yield SourcePeriod(SourceKind.FEED, feed, since, until, hole)


def undelivered_times(loads: Sequence[Row]) -> TimeRanges:
    """Return the times between a feed's periods that were neither delivered nor unloaded."""
    started = times_of_rows(_not_unloaded(loads))
    # A delivery without LOADED_AT was killed before its puts were stored.
    stated = times_of_rows(load for load in loads if load[c.LOADED_AT] or load[loading.UNLOADED_AT])
    return TimeRanges.of([(started.start, started.end)]) & ~stated


def left_out_period(feed: str, since: datetime, until: datetime) -> Row:
    """Return the row of `loads` which says that a feed's period is missing on purpose."""
    load_id = f"{feed}@{period_text(since, until, UTC)}"
    now = datetime.now(UTC)
    return {
        loading.CONTENT: load_id,
        c.TABLE: MESSAGES.name,
        loading.BYTES: 0,
        loading.FILE: FEED_LABEL + feed,
        loading.ROWS: 0,
        loading.LOAD_ID: load_id,
        loading.TRANSACTION_ID: load_id,
        loading.SINCE: since,
        loading.UNTIL: until,
        c.LOADED_AT: now,
        loading.UNLOADED_AT: now,
    }


def _empty_days(problems: Sequence[Row], quiet: TimeRanges, zone: tzinfo) -> TimeRanges:
    """Return the days without puts that are not `quiet`. A few empty hours are normal."""
    # A site can deliver days that do not start at the lake's midnight.
    long_ones = [
        (start, end)
        for problem in problems
        for start, end in (times_of_rows([problem]) & ~quiet).ranges
        if end - start >= _SHORTEST_DAY
    ]
    return (whole_days(times_of_rows(problems), zone) & ~quiet) | TimeRanges.of(long_ones)


def may_be_empty(context: Context, feed: str, times: TimeRanges) -> bool:
    """Return whether a feed need not have puts at any of some times."""
    return not times & ~read_feed_times(context)[feed].quiet


def allowed_empty_days(context: Context) -> Iterator[tuple[date, str]]:
    """Yield the days that a feed has delivered and need not have puts on, each with that feed."""
    if context.lake.in_memory(LOAD_PROBLEMS.name, c.KIND, [LoadProblem.EMPTY.value]).num_rows:
        for feed, times in read_feed_times(context).items():
            days = whole_days(times.delivered & times.quiet, context.zone)
            yield from ((day, feed) for day in sorted(days_in(days, context.zone)))


def _not_unloaded(loads: Sequence[Row]) -> list[Row]:
    return [load for load in loads if not load[loading.UNLOADED_AT]]


def times_of_rows(rows: Iterable[Row]) -> TimeRanges:
    """Return the periods of some rows of `loads` or `load_problems`."""
    return TimeRanges.of(
        (to_epoch_micros(row[loading.SINCE]), to_epoch_micros(row[loading.UNTIL])) for row in rows
    )
