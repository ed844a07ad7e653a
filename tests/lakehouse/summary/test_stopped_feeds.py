"""A feed that is no longer delivered is a doubt, but not one that is only later in the night."""

from datetime import UTC, datetime, timedelta

import pandas as pd
import pytest
from lakehouse.summary.test_feed_volumes import MONDAY, TOPOLOGY, day

import clwl_spark as cw
from clwl_spark.lakehouse.context import Context
from clwl_spark.lakehouse.load.loaded.feed_period import FeedPeriod
from clwl_spark.lakehouse.load.write.writing import write_loads
from clwl_spark.lakehouse.store.lake import Lake
from clwl_spark.lakehouse.summary.inquiry import Inquiry
from clwl_spark.lakehouse.summary.stopped_feeds import feed_gaps
from clwl_spark.settings import read_settings
from clwl_spark.tables import LOADS

pytestmark = pytest.mark.full


def daily(days):
    return [(number, number + 1) for number in days]


def weeks(count):
    return [(7 * number, 7 * number + 7) for number in range(count)]


WITH_WEEKENDS = [(0, 1), (1, 2), (2, 3), (3, 4), (4, 7)]
TWO_WEEKS = [(start + week, end + week) for week in (0, 7) for start, end in WITH_WEEKENDS]
SITES = {
    "later in the night": (daily(range(8)), daily(range(9)), None),
    "a night later": (daily(range(8)), daily(range(10)), 8),
    "after a backfill": ([(0, 8)], [(0, 8), *daily([8, 9])], 8),
    "both catch up": (daily(range(8)), [*daily(range(8)), (8, 11)], None),
    "next to an hourly feed": (daily(range(8)), [(0, 9), (9, 9.5)], None),
    "a first weekend": (daily(range(5)), daily(range(8)), None),
    "after the weekend": (daily(range(5)), daily(range(9)), 7),
    "weekly": (weeks(2), daily(range(21)), None),
    "a missed week": (weeks(2), daily(range(22)), 14),
    "weekends in one": ([*TWO_WEEKS, *daily(range(14, 18))], daily(range(21)), None),
    "renamed": (daily(range(8)), daily(range(8, 12)), None),
    "a trial": (daily([0]), daily(range(9)), None),
}
"""The periods of two feeds, in days since a Monday, and the day from which the first is missed."""


def load_row(feed, start, end):
    period = FeedPeriod(feed, day(start), day(end))
    return {
        "content": period.load_id,
        "load_id": period.load_id,
        "table": "messages",
        "since": period.start,
        "until": period.end,
        "loaded_at": datetime.now(UTC),
    }


@pytest.mark.parametrize("site", SITES)
def test_a_feed_has_stopped_once_another_is_a_night_ahead(spark, tmp_path, site):
    own, other, expected = SITES[site]
    rows = [load_row("own", *days) for days in own] + [load_row("other", *days) for days in other]
    lake = Lake(spark, str(tmp_path))
    lake.create([LOADS])
    write_loads(lake, rows)
    doubts = feed_gaps(Inquiry(Context(lake, read_settings())))
    found = [(doubt.subject, doubt.since) for doubt in doubts]
    assert found == ([("own@end", day(expected))] if expected else [])


@pytest.mark.slow
def test_a_stopped_feed_fails_the_other_jobs_until_its_end_is_stated(spark, tmp_path):
    def job(feed, days, minutes, **options):
        period = (day(days.start), day(days.stop))
        times = pd.date_range(*period, freq=timedelta(minutes=minutes), inclusive="left")
        puts = pd.DataFrame({"qmgr": "WEB", "object_name": "IN", "put_time": times})
        result = lake.daily(records=puts, feed=feed, period=period, **options)
        return result.verdict, [doubt["subject"] for doubt in result.to_json()["doubts"]]

    def published(feed):
        return {row.verdict for row in lake.table("verdicts").collect() if row.feed == feed}

    with cw.lake(tmp_path, spark=spark, create=True) as lake:
        assert job("clicks", range(8), 4, topology=TOPOLOGY, valid_from=MONDAY) == ("ok", [])
        assert job("pay", range(9), 30) == ("ok", [])
        verdict, subjects = job("pay", range(9, 10), 30)
        assert (verdict, subjects[0]) == ("unknown", "clicks@end")
        assert published("clicks") == {"ok", "unknown"}
        assert lake.unload("clicks@end").removed == 0
        assert job("pay", range(10, 11), 30) == ("ok", [])
        assert published("clicks") == published("pay") == {"ok"}
