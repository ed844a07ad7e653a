"""The puts of each day and feed, which get one verdict."""

from collections.abc import Iterable
from dataclasses import replace
from datetime import date, datetime, timedelta, tzinfo
from typing import Final, NamedTuple

from pyspark.sql import Column, DataFrame
from pyspark.sql import functions as F

from clwl_spark.lakehouse.store.lake import Lake
from clwl_spark.lakehouse.store.periods import PERIOD_COLUMNS
from clwl_spark.lakehouse.store.sizing import sized_for
from clwl_spark.lakehouse.store.time_ranges import ALWAYS, END, TimeRanges
from clwl_spark.lakehouse.store.zone import lake_zone
from clwl_spark.spark.conf import measuring_broadcasts
from clwl_spark.spark.materialize import checkpoint
from clwl_spark.tables import MESSAGES, OUTCOMES, REJECTED_MESSAGES
from clwl_spark.tables import columns as c
from clwl_spark.tables.days import date_sql, round_down
from clwl_spark.tables.loading import LOAD_ID
from clwl_spark.tables.timestamps import DAY, FIRST, HOUR, LAST, from_epoch_micros, to_epoch_micros
from clwl_spark.time_options import TimeSpan, start_of_day

_KEPT_TIMES: Final = TimeRanges.of([(FIRST + 3 * DAY, LAST - 3 * DAY)])
"""Python has no next or previous day at the ends of its calendar."""
_IS_TAKEN: Final = "is_taken"


class FeedDay(NamedTuple):
    """The rows of `messages` of one day and feed. A blank feed stands for those without one."""

    put_date: date
    feed: str
    puts: int
    unrouted: int
    first_put: datetime
    last_put: datetime

    @property
    def span(self) -> TimeSpan:
        return TimeSpan.including(self.first_put, self.last_put)


def read_feed_days(
    lake: Lake, times: TimeRanges = ALWAYS, *, counts_unrouted: bool = False
) -> list[FeedDay]:
    """Count the puts of a lake's period that have some times, in order of day and feed."""
    times &= TimeRanges.during(lake.span) & _KEPT_TIMES
    if not (times and lake.exists(MESSAGES.name)):
        return []
    puts = lake.read_times(MESSAGES.name, times)
    unrouted = F.lit(0)
    if counts_unrouted:
        outcomes, rejects = (
            lake.read_times(table.name, times).select(*PERIOD_COLUMNS)
            for table in (OUTCOMES, REJECTED_MESSAGES)
        )
        taken = outcomes.union(rejects).distinct().withColumn(_IS_TAKEN, F.lit(True))
        puts = puts.join(taken, list(PERIOD_COLUMNS), "left")
        # A put without a whole key matches nothing. Routing rejects it, which is a doubt anyway.
        has_key = F.isnotnull(c.QMGR) & F.isnotnull(c.PUT_SEQ)
        unrouted = (F.isnull(_IS_TAKEN) & has_key).cast("int")
    day = F.expr(date_sql(c.PUT_TIME, lake_zone(lake))).alias("day")
    time = F.unix_micros(c.PUT_TIME)
    sums = puts.groupBy(day, feed_column(puts).alias("feed")).agg(
        F.count(F.lit(1)), F.sum(unrouted), F.min(time), F.max(time)
    )
    with measuring_broadcasts(lake.spark), sized_for(lake, [MESSAGES], times):
        rows = sums.collect()
    return sorted(
        FeedDay(put_date, feed, count, waiting, from_epoch_micros(first), from_epoch_micros(last))
        for put_date, feed, count, waiting, first, last in rows
    )


def only_feed(lake: Lake, feed: str) -> Lake:
    """Return a lake that reads only one feed's puts of its period, which must have a limit."""
    puts = lake.read(MESSAGES.name)
    with measuring_broadcasts(lake.spark):
        others = checkpoint(puts.where(feed_column(puts) != feed).select(*PERIOD_COLUMNS))
    return replace(lake, left_out=others)


def feed_column(puts: DataFrame) -> Column:
    if LOAD_ID not in puts.columns:
        return F.lit("")
    # Only a feed's load ID has this character.
    is_feed = F.col(LOAD_ID).contains("@")
    return F.when(is_feed, F.substring_index(LOAD_ID, "@", 1)).otherwise("")


def span_of_day(day: date, zone: tzinfo) -> TimeSpan:
    return TimeSpan(start_of_day(day, zone), start_of_day(day + timedelta(days=1), zone))


def times_of_spans(spans: Iterable[TimeSpan]) -> TimeRanges:
    return TimeRanges.of(part for span in spans for part in TimeRanges.during(span).ranges)


def day_of(time: datetime, zone: tzinfo) -> date:
    """Return the date of a time, which is moved away from the ends of the calendar."""
    micros = min(max(to_epoch_micros(time), _KEPT_TIMES.start), _KEPT_TIMES.end)
    return from_epoch_micros(micros).astimezone(zone).date()


def in_whole_days(times: TimeRanges, zone: tzinfo) -> TimeRanges:
    """Widen some times to the days that they touch."""
    days = []
    for start, end in times.ranges:
        first = round_down(start, DAY, zone)
        # A day has up to 25 hours.
        next_day = round_down(round_down(end - 1, DAY, zone) + DAY + 2 * HOUR, DAY, zone)
        days.append((first, END if end == END else next_day))
    return TimeRanges.of(days)
