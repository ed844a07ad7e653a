"""Find the feeds that are no longer delivered, while the lake's other sources of puts go on.

Such a feed has no job that could report it, and its senders' other puts hide the loss. It looks
like one that was retired, so the user has to state which it is.

Source: CONTRACT, "Feeds".
"""

from calendar import SATURDAY
from collections.abc import Iterator, Sequence
from datetime import date, datetime, timedelta
from operator import attrgetter, itemgetter
from typing import Final, NamedTuple

from clwl_spark.lakehouse.context import Context
from clwl_spark.lakehouse.coverage.feeds import FeedTimes, feed_loads, read_feed_times
from clwl_spark.lakehouse.coverage.schedules import with_stored_schedule
from clwl_spark.lakehouse.store.lake import Lake
from clwl_spark.lakehouse.summary.doubt import Doubt, DoubtKind
from clwl_spark.lakehouse.summary.holes import needed_holes
from clwl_spark.lakehouse.summary.inquiry import Inquiry
from clwl_spark.rows import Row, group_by
from clwl_spark.settings import Settings
from clwl_spark.tables import LOADS, MESSAGES
from clwl_spark.tables import columns as c
from clwl_spark.tables.loading import (
    FEED_LABEL,
    FIRST_RECORD,
    LAST_RECORD,
    LOAD_ID,
    SINCE,
    UNLOADED_AT,
    UNTIL,
)
from clwl_spark.time_options import start_of_day

FEED_END: Final = "@end"
"""After a feed's name, it is the subject of this doubt, and the argument of `unload` for it."""

_RETIRED_PROPERTY: Final = "retired@"
_DAY: Final = timedelta(days=1)
_WEEK: Final = timedelta(days=7)
_CLOCK_CHANGE: Final = timedelta(hours=1)
_SAME_NIGHT: Final = timedelta(hours=22)
"""A feed's job can come at any time of the next day."""
_FEWEST_DAYS: Final = 3
"""A feed with puts on fewer days may have been a trial."""


class _Delivery(NamedTuple):
    """The period of a feed's delivery, or of a load's puts if `feed` is blank."""

    feed: str
    since: datetime
    until: datetime
    loaded_at: datetime


def feed_gaps(inquiry: Inquiry) -> Iterator[Doubt]:
    """Yield a doubt for each hole in a feed, including the one after its last delivery."""
    yield from needed_holes(inquiry, DoubtKind.FEED_GAP)
    stops = _stopped_feeds(inquiry.context.for_all_time())
    yield from (doubt for doubt in stops if doubt.span.overlaps(inquiry.span))


def retire_feed(lake: Lake, feed: str) -> None:
    """State that a feed has ended. That holds until it delivers a later period."""
    lake.write_property(_RETIRED_PROPERTY + feed, _end_of(feed_loads(lake)[feed]).isoformat())


def is_retired(lake: Lake, feed: str, loads: Sequence[Row]) -> bool:
    stated = lake.read_property(_RETIRED_PROPERTY + feed)
    return stated is not None and _end_of(loads) <= datetime.fromisoformat(stated)


def _end_of(loads: Sequence[Row]) -> datetime:
    """Return the end of a feed's last period, and of the unloaded ones that continue it."""
    in_order = sorted(loads, key=itemgetter(SINCE))
    end: datetime = in_order[0][UNTIL]
    for load in in_order:
        if load[SINCE] <= end or not load[UNLOADED_AT]:
            end = max(end, load[UNTIL])
    return end


def _stopped_feeds(context: Context) -> Iterator[Doubt]:
    lake = context.lake
    by_feed = group_by(_deliveries(lake), attrgetter("feed"))
    for feed, loads in feed_loads(lake).items():
        end = _end_of(loads)
        # A source that began only afterwards has taken over, and the volumes show if it has not.
        later = [
            delivery
            for deliveries in by_feed.values()
            if deliveries[0].since < end
            for delivery in deliveries
            if delivery.since > end
        ]
        if not later or is_retired(lake, feed, loads):
            continue
        times = read_feed_times(context)[feed]
        if len(times.busy_days) < _FEWEST_DAYS:
            continue
        settings = with_stored_schedule(context, feed).settings
        offset = timedelta(microseconds=times.day_offset)
        days = _days_from((end - offset + _CLOCK_CHANGE).astimezone(context.zone).date())
        missed = next((day for day in days if _expects_puts(day, times, settings)), None)
        if missed is None:
            continue
        due = start_of_day(missed + _period_length(by_feed[feed], end), context.zone) + offset
        delay = max(settings.feed_delay, with_stored_schedule(context).settings.feed_delay)
        overdue = due + max(delay + _CLOCK_CHANGE, _SAME_NIGHT)
        # One delivery of several days can precede this feed's own in the same night.
        if any(each.since >= due and min(each.until, each.loaded_at) > overdue for each in later):
            yield _stop_doubt(feed, missed, max(end, start_of_day(missed, context.zone) + offset))


def _deliveries(lake: Lake) -> list[_Delivery]:
    """Return the current loads of puts, in the order of their periods."""
    deliveries = []
    for load in lake.in_memory(LOADS.name, c.TABLE, [MESSAGES.name]).to_pylist():
        feed, is_feed, _ = (load[LOAD_ID] or "").rpartition("@")
        since = load[SINCE if is_feed else FIRST_RECORD]
        until = load[UNTIL if is_feed else LAST_RECORD]
        if since and load[c.LOADED_AT] and not load[UNLOADED_AT]:
            deliveries.append(_Delivery(feed, since, until, load[c.LOADED_AT]))
    return sorted(deliveries, key=attrgetter("since"))


def _days_from(first: date) -> Iterator[date]:
    """Yield the days of a year. A feed whose settings expect no puts in one has nothing due."""
    return (first + number * _DAY for number in range(366))


def _expects_puts(day: date, times: FeedTimes, settings: Settings) -> bool:
    """A feed rests on a weekday without any puts so far, if it has seen one or it is a weekend."""
    has_had_puts = any(day.weekday() == busy.weekday() for busy in times.busy_days)
    is_new_working_day = day.weekday() < SATURDAY and day - _WEEK < min(times.busy_days)
    return (has_had_puts or is_new_working_day) and not settings.is_quiet_day(day)


def _period_length(deliveries: Sequence[_Delivery], start: datetime) -> timedelta:
    """Return how long a feed's period from `start` may be. A single long one was a backfill."""
    same_weekday = [each for each in deliveries if round((start - each.since) / _DAY) % 7 == 0]
    days = 1
    for alike in (deliveries, same_weekday):
        if len(alike) > 1:
            days = max(days, min(round((each.until - each.since) / _DAY) for each in alike[-2:]))
    # A month can have three days more than the one before.
    return (days + days // 8) * _DAY


def _stop_doubt(feed: str, missed: date, since: datetime) -> Doubt:
    return Doubt(
        DoubtKind.FEED_GAP,
        f"{FEED_LABEL}{feed} has no delivery from {missed} on, although other puts go on",
        "Check its job, and load the missing periods. If it always comes that late, state the "
        f"delay in the setting feed_delay. If it has ended, run `clwl unload {feed}{FEED_END}`, "
        "which removes no put",
        since,
        subject=feed + FEED_END,
    )
