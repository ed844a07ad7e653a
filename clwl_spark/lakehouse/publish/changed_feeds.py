"""Find the feeds whose messages have other results than the published ones.

Routing again moves some messages and leaves most. The published counts cannot tell which, because
they have no feed: two feeds that take turns can swap their hosts without changing any sum.
"""

from collections.abc import Callable, Sequence
from datetime import date
from functools import partial
from typing import Final

from pyspark.sql import DataFrame
from pyspark.sql import functions as F

from clwl_spark.lakehouse.findings.feed_days import FeedDay, feed_column
from clwl_spark.lakehouse.store.lake import Lake
from clwl_spark.lakehouse.store.periods import PERIOD_COLUMNS
from clwl_spark.lakehouse.store.sizing import sized_for
from clwl_spark.lakehouse.store.time_ranges import TimeRanges
from clwl_spark.lakehouse.store.unpublished import read_shown_rows
from clwl_spark.lakehouse.store.zone import lake_zone
from clwl_spark.spark.conf import measuring_broadcasts
from clwl_spark.tables import MESSAGES, OUTCOMES, Table
from clwl_spark.tables import columns as c
from clwl_spark.tables.backlogs import HELD_MESSAGES, HELD_PATH_ID
from clwl_spark.tables.days import date_sql
from clwl_spark.tables.findings import FEED
from clwl_spark.tables.routing import OPTIONS

_RESULT: Final = (c.OBJECT_NAME, *OPTIONS, c.REASON, c.DEST_QMGR, c.CHANNEL, c.PATH_ID)
_HASHES: Final = 2**31
"""The sum of a day's hashes must not overflow."""


def with_changed_results(lake: Lake, days: Sequence[FeedDay], times: TimeRanges) -> list[FeedDay]:
    """Return those of some days and feeds whose results differ at some put times."""
    with measuring_broadcasts(lake.spark), sized_for(lake, [MESSAGES], times):
        old = _checksums(lake, partial(read_shown_rows, lake, times=times))
        new = _checksums(lake, lambda table: lake.read_times(table.name, times))
    changed = {key for key, _ in old.items() ^ new.items()}
    # An earlier command can have removed or renumbered a result's put, which may be any feed's.
    return [day for day in days if changed & {(day.put_date, day.feed), (day.put_date, None)}]


def _checksums(
    lake: Lake, read: Callable[[Table], DataFrame]
) -> dict[tuple[date, str | None], int]:
    """Sum a hash of each message's result, by day and feed."""
    key = list(PERIOD_COLUMNS)
    puts = read(MESSAGES)
    results = (
        read(OUTCOMES)
        .select(*key, *_RESULT)
        .join(read(HELD_MESSAGES).select(*key, HELD_PATH_ID), key, "left")
        .join(puts.select(*key, feed_column(puts).alias(FEED)), key, "left")
    )
    # The hash has no put_seq, because another feed's puts change that.
    hashed = F.xxhash64(F.unix_micros(c.PUT_TIME), c.QMGR, *_RESULT, HELD_PATH_ID)
    day = F.expr(date_sql(c.PUT_TIME, lake_zone(lake))).alias("day")
    sums = results.groupBy(day, FEED).agg(F.sum(hashed % _HASHES))
    return {(put_date, feed): checksum for put_date, feed, checksum in sums.collect()}
