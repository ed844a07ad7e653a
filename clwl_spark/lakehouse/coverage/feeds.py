"""What each feed covers: the periods that it has delivered whole.

A *gap* is a time between a feed's periods that was never delivered. An *empty day* was delivered
without a put. Each is a hole, unless the user has listed it in the setting `volume_quiet_days`, has
unloaded it, or has let it expire. A period whose correction was killed is a hole too, but its doubt
comes from `load_problems`.

No job has reported a gap, because its job never ran. So the feed's newest period needs it too, and
every night fails until it is filled. An earlier period does not, so a backfill can take its days in
any order.
"""

from collections import defaultdict
from collections.abc import Iterable, Iterator, Sequence
from datetime import UTC, date, datetime, timedelta, tzinfo
from itertools import chain
from operator import itemgetter
from typing import Final

from pyspark.sql import functions as F

from clwl_spark.lakehouse.context import Context
from clwl_spark.lakehouse.coverage.periods import Hole, HoleKind, SourceKind, SourcePeriod
from clwl_spark.lakehouse.coverage.schedules import with_stored_schedule
from clwl_spark.lakehouse.runs.staleness import expired_before
from clwl_spark.lakehouse.store.lake import Lake
from clwl_spark.lakehouse.store.time_ranges import TimeRanges
from clwl_spark.rows import Row, group_by
from clwl_spark.settings import Settings
from clwl_spark.tables import LOAD_PROBLEMS, LOADS, MESSAGES, loading
from clwl_spark.tables import columns as c
from clwl_spark.tables.loading import FEED_LABEL, LoadProblem
from clwl_spark.tables.timestamps import HOUR, format_timestamp, from_epoch_micros, to_epoch_micros
from clwl_spark.time_options import TimeSpan, start_of_day

_ONE_DAY: Final = timedelta(days=1)
_SHORTEST_DAY: Final = 23 * HOUR
_COMPARED_WEEKS: Final = 5 * 7 * 24 * HOUR
"""The check of volumes compares a day with its last four weeks."""
_HOLE_PROBLEMS: Final = (LoadProblem.EMPTY.value, LoadProblem.REPLACING.value)


def feed_periods(context: Context) -> Iterator[SourcePeriod]:
    """Yield the covered periods and the holes of each feed."""
    problems = context.lake.in_memory(LOAD_PROBLEMS.name, c.KIND, _HOLE_PROBLEMS).to_pylist()
    kept = TimeRanges.during(TimeSpan(expired_before(context.lake)))
    for feed, loads in feed_loads(context.lake).items():
        own = [row for row in problems if row[loading.FILE] == FEED_LABEL + feed]
        yield from _periods_of(with_stored_schedule(context, feed), feed, loads, own, kept)


def feed_loads(lake: Lake) -> dict[str, list[Row]]:
    """Return the rows of `loads` of each feed, including the unloaded ones."""
    by_feed = defaultdict(list)
    for load in lake.in_memory(LOADS.name).to_pylist():
        feed, is_feed, _ = (load[loading.LOAD_ID] or "").partition("@")
        if is_feed:
            by_feed[feed].append(load)
    return by_feed


def _periods_of(
    context: Context, feed: str, loads: Sequence[Row], problems: Sequence[Row], kept: TimeRanges
) -> Iterator[SourcePeriod]:
    """Yield one feed's periods within the `kept` times. `problems` are its `_HOLE_PROBLEMS`."""
    zone = context.zone
    current = _not_unloaded(loads)
    delivered = _times_of(load for load in current if load[c.LOADED_AT])
    gaps = _unless_quiet(undelivered_times(loads) & kept, context.settings, zone)
    by_kind = group_by(problems, itemgetter(c.KIND))
    empty = _empty_days(by_kind.get(LoadProblem.EMPTY, ()), context.settings, zone) & kept
    half_replaced = _times_of(by_kind.get(LoadProblem.REPLACING, ())) & kept

    for since, until in _limits(delivered & kept & ~empty & ~half_replaced):
        yield SourcePeriod(SourceKind.FEED, feed, since, until)
    for since, until in _limits(half_replaced):
        period = period_text(since, until, zone)
        hole = Hole(
            HoleKind.REJECTED_RECORDS,
            f"feed {feed} was interrupted while it replaced {period}",
            f"Load it again with --feed {feed} --period {period}",
        )
        yield SourcePeriod(SourceKind.FEED, feed, since, until, hole)
    newest_start = max((load[loading.SINCE] for load in current), default=None)
    for since, until in _limits(gaps):
        period = period_text(since, until, zone)
        hole = Hole(
            HoleKind.FEED_GAP,
            f"feed {feed} was not delivered for {period}",
            f"Load it with --feed {feed} --period {period}. If it has no puts on such days, list "
            "their dates or weekdays in the setting volume_quiet_days. To do without those puts, "
            f"run `clwl unload {feed}@{period}`",
            subject=feed,
            needed_from=newest_start,
        )
        yield SourcePeriod(SourceKind.FEED, feed, since, until, hole)
    for since, until in _limits(empty):
        period = period_text(since, until, zone)
        hole = Hole(
            HoleKind.FEED_GAP,
            f"feed {feed} has no puts for {period}",
            f"Check the export, and load it again with --feed {feed} --period {period}. If it has "
            "no puts on such days, list their dates or weekdays in the setting volume_quiet_days",
            subject=f"{feed}@{period}",
        )
        yield SourcePeriod(SourceKind.FEED, feed, since, until, hole)


def undelivered_times(loads: Sequence[Row]) -> TimeRanges:
    """Return the times between a feed's periods that were neither delivered nor unloaded."""
    started = _times_of(_not_unloaded(loads))
    # A delivery without LOADED_AT was killed before its puts were stored.
    stated = _times_of(load for load in loads if load[c.LOADED_AT] or load[loading.UNLOADED_AT])
    return TimeRanges.of([(started.start, started.end)]) & ~stated


def given_up_days(lake: Lake, zone: tzinfo) -> set[date]:
    """Return the days that the user has unloaded, and that no feed has delivered.

    There are none if other puts came without a feed in the weeks before, since only their volume
    shows a hole.
    """
    loads = list(chain.from_iterable(feed_loads(lake).values()))
    unloaded = _times_of(load for load in loads if load[loading.UNLOADED_AT])
    delivered = _times_of(_not_unloaded(loads))
    days = whole_days(unloaded & ~delivered, zone)
    if days:
        weeks = TimeRanges.of((start - _COMPARED_WEEKS, end) for start, end in days.ranges)
        has_feed = F.coalesce(F.col(loading.LOAD_ID).contains("@"), F.lit(False))
        if lake.read_times(MESSAGES.name, weeks).where(~has_feed).take(1):
            return set()
    return {day for day in _days_in(days, zone) if times_of_days([day], zone) & days}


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


def _empty_days(problems: Sequence[Row], settings: Settings, zone: tzinfo) -> TimeRanges:
    """Return the days without puts that are not stated. A few empty hours are normal."""
    # A site can deliver days that do not start at the lake's midnight.
    long_ones = [
        (start, end)
        for problem in problems
        for start, end in _unless_quiet(_times_of([problem]), settings, zone).ranges
        if end - start >= _SHORTEST_DAY
    ]
    days = _unless_quiet(whole_days(_times_of(problems), zone), settings, zone)
    return days | TimeRanges.of(long_ones)


def is_stated_quiet(context: Context, times: TimeRanges) -> bool:
    """Return whether some times lie wholly on the days of `volume_quiet_days`."""
    return not _unless_quiet(times, context.settings, context.zone)


def _unless_quiet(times: TimeRanges, settings: Settings, zone: tzinfo) -> TimeRanges:
    quiet = filter(settings.is_quiet_day, _days_in(times, zone))
    return times & ~times_of_days(quiet, zone)


def whole_days(times: TimeRanges, zone: tzinfo) -> TimeRanges:
    """Return the days that lie wholly within some times."""
    days = []
    for since, until in _limits(times):
        first = (since - timedelta.resolution).astimezone(zone).date() + _ONE_DAY
        end = until.astimezone(zone).date()
        days.append((_midnight(first, zone), _midnight(end, zone)))
    return TimeRanges.of(days)


def times_of_days(days: Iterable[date], zone: tzinfo) -> TimeRanges:
    return TimeRanges.of((_midnight(day, zone), _midnight(day + _ONE_DAY, zone)) for day in days)


def period_text(since: datetime, until: datetime, zone: tzinfo) -> str:
    """Return the shortest value of --period that means these times."""
    first, end = (limit.astimezone(zone).date() for limit in (since, until))
    if (start_of_day(first, zone), start_of_day(end, zone)) != (since, until):
        return f"{format_timestamp(since)}/{format_timestamp(until)}"
    return str(first) if end - first == _ONE_DAY else f"{first}/{end}"


def _days_in(times: TimeRanges, zone: tzinfo) -> Iterator[date]:
    for since, until in _limits(times):
        first, last = (limit.astimezone(zone).toordinal() for limit in (since, until))
        yield from map(date.fromordinal, range(first, last + 1))


def _midnight(day: date, zone: tzinfo) -> int:
    return to_epoch_micros(start_of_day(day, zone))


def _not_unloaded(loads: Sequence[Row]) -> list[Row]:
    return [load for load in loads if not load[loading.UNLOADED_AT]]


def _times_of(rows: Iterable[Row]) -> TimeRanges:
    return TimeRanges.of(
        (to_epoch_micros(row[loading.SINCE]), to_epoch_micros(row[loading.UNTIL])) for row in rows
    )


def _limits(times: TimeRanges) -> Iterator[tuple[datetime, datetime]]:
    return ((from_epoch_micros(start), from_epoch_micros(end)) for start, end in times.ranges)
