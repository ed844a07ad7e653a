"""The periods that the scrapes of channel status cover. Source: SEMANTICS S11.

An exporter monitors only the channels that it is told to, so a scrape covers only those that it
lists. A site can have both scrapes and captured status, so each fills holes of the other.
"""

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import replace
from datetime import datetime
from functools import cache, reduce
from operator import attrgetter, or_
from typing import Final

from clwl_spark.lakehouse.context import Context
from clwl_spark.lakehouse.coverage.captures import newest_put
from clwl_spark.lakehouse.coverage.pauses import GIVEN_UP, Deliveries, overdue_pauses
from clwl_spark.lakehouse.coverage.periods import Hole, HoleKind, SourceKind, SourcePeriod, times_of
from clwl_spark.lakehouse.coverage.status import status_periods
from clwl_spark.lakehouse.store.lake import Lake
from clwl_spark.lakehouse.store.time_ranges import END, NEVER, TimeRanges
from clwl_spark.lakehouse.stored_snapshots.scrapes import Listings, channel_listings
from clwl_spark.rows import group_by
from clwl_spark.settings import Settings
from clwl_spark.snapshots.table_source import column_tuples
from clwl_spark.tables import STATUS_TABLES
from clwl_spark.tables import columns as c
from clwl_spark.tables.timestamps import format_timestamp, from_epoch_micros
from clwl_spark.time_options import TimeSpan

_REMEDY: Final = (
    "Load the missing scrapes and run the job again. The exporter must monitor all sending "
    "channels, and with showInactiveChannels it also lists the idle ones. If such a pause is "
    "normal, state the longest one in the setting max_status_age. If you do not collect scrapes "
    "regularly, remove the earlier ones with `clwl unload`"
)


def all_status_periods(context: Context) -> Iterator[SourcePeriod]:
    """Yield the periods and holes of each sender's status, whether it is captured or scraped."""
    captured = group_by(status_periods(context), attrgetter("source"))
    listings = channel_listings(context.lake)
    last_put = cache(lambda: newest_put(context.lake))
    for qmgr, by_channel in listings.items():
        periods = captured.pop(qmgr, [])
        captured_times = times_of(period for period in periods if not period.hole)
        scraped_times = {}
        for channel, listed in by_channel.items():
            holes = list(_holes(qmgr, channel, listed, context.settings, last_put()))
            scraped_times[channel] = TimeRanges.of([(int(listed.times[0]), END)]) & ~times_of(holes)
            for hole in holes:
                # A daily capture misses the outages that the scrapes would have shown.
                given_up = TimeRanges.during(TimeSpan(hole.since + GIVEN_UP))
                yield from hole.within(~(captured_times & given_up))
        yield from _with_scrapes(context.lake, qmgr, periods, scraped_times)
    for periods in captured.values():
        yield from periods


def _holes(
    qmgr: str, channel: str, listed: Listings, settings: Settings, last_put: datetime | None
) -> Iterator[SourcePeriod]:
    is_down = listed.is_down
    deliveries = Deliveries(
        listed.times,
        settings.max_status_age,
        hides_change=lambda position: is_down[position] != is_down[position - 1],
    )
    for late in overdue_pauses(deliveries, settings, last_put):
        last = format_timestamp(late.last, "seconds")
        reason = f"the scrapes of channel {channel} on {qmgr} stop after {last}"
        hole = Hole(HoleKind.STATUS_GAP, reason, _REMEDY)
        yield SourcePeriod(SourceKind.STATUS, qmgr, late.since, late.until, hole, channel)


def _with_scrapes(
    lake: Lake, qmgr: str, captured: Sequence[SourcePeriod], scraped: Mapping[str, TimeRanges]
) -> Iterator[SourcePeriod]:
    """Yield a sender's scraped and captured periods, and what the scrapes leave of its holes.

    `scraped` has the times that the scrapes cover, by channel.
    """
    any_scraped = reduce(or_, scraped.values())
    whole = SourcePeriod(SourceKind.STATUS, qmgr, from_epoch_micros(any_scraped.start), None)
    for channel, times in scraped.items():
        yield from replace(whole, channel=channel).within(times)
    channels = cache(lambda: _captured_channels(lake, qmgr))
    for period in captured:
        if not period.hole:
            yield period
            continue
        yield from period.within(~any_scraped)
        for channel in [period.channel] if period.channel else channels():
            unlisted = any_scraped & ~scraped.get(channel, NEVER)
            yield from replace(period, channel=channel).within(unlisted)


def _captured_channels(lake: Lake, qmgr: str) -> set[str]:
    """Return the sending channels that any capture has shown on a queue manager."""
    names = [c.CHANNEL, c.CHLTYPE]
    tables = (lake.in_memory(table, c.QMGR, [qmgr], names=names) for table in STATUS_TABLES)
    return {
        channel
        for rows in tables
        for channel, chltype in column_tuples(rows.group_by(names).aggregate([]), *names)
        if chltype not in ("CLUSRCVR", "RCVR", "RQSTR")
    }
