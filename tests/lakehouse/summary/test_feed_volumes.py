"""Each feed is compared with its own earlier days, whatever other feeds deliver, and when."""

from datetime import UTC, datetime, timedelta

import pandas as pd
import pytest

import clwl_spark as cw
from clwl_spark.lakehouse.counts.feed_senders import Sender, read_feed_volume, senders_to_text

MONDAY = datetime(2026, 6, 1, tzinfo=UTC)
NAMES = ["WEB", "TILL", "HUB"]
TOPOLOGY = {
    "queue_managers": pd.DataFrame({"qmgr": NAMES}),
    "cluster_channels": pd.DataFrame(
        {"qmgr": NAMES, "channel": [f"PAY.{name}" for name in NAMES], "cluster": "PAY"}
    ),
    "queues": pd.DataFrame([{"qmgr": "HUB", "queue": "IN", "cluster": "PAY", "qtype": "QLOCAL"}]),
}


def day(number):
    return MONDAY + timedelta(days=number)


def load(days, each, loaded, unloaded=None):
    """Return a row of `loads` with `each` puts in the first half hour of some days."""
    puts = {int(day(number).timestamp()) // 1800: each for number in days}
    return {
        "since": day(days.start),
        "until": day(days.stop),
        "loaded_at": day(loaded),
        "unloaded_at": unloaded and day(unloaded),
        "senders": each and senders_to_text({"WEB": Sender.of(puts, [])}),
    }


def test_the_newest_delivery_of_a_day_holds_and_unloaded_days_are_undelivered():
    loads = [
        load(range(1), 1, loaded=10),
        load(range(6), 2, loaded=11),
        load(range(1, 2), 3, loaded=12),
        load(range(2, 3), 4, loaded=9, unloaded=13),
        load(range(4, 5), None, loaded=14, unloaded=14),
    ]
    volume = read_feed_volume(loads, MONDAY, UTC)
    first = int(MONDAY.timestamp()) // 86_400
    by_day = {hour // 24 - first: puts for hour, puts in volume.puts["WEB"].items()}
    assert by_day == {0: 2, 1: 3, 3: 2, 5: 2}
    assert volume.undelivered_days(UTC) == {first + 2, first + 4}


@pytest.mark.core
def test_a_broken_feed_fails_only_its_own_job_and_a_young_one_is_still_learning(spark, tmp_path):
    def job(feed, senders, days, per_day=144, **options):
        times = pd.date_range(day(days.start), periods=per_day * len(days), freq="10min")
        puts = [
            {"qmgr": name, "object_name": "IN", "put_time": t} for name in senders for t in times
        ]
        period = (day(days.start), day(days.stop))
        result = lake.daily(records=pd.DataFrame(puts), feed=feed, period=period, **options)
        document = result.to_json()
        doubts = [(doubt["kind"], doubt["subject"], doubt["qmgr"]) for doubt in document["doubts"]]
        return result.verdict, doubts, document["volume_learning"]

    with cw.lake(tmp_path, spark=spark, create=True) as lake:
        first = {"topology": TOPOLOGY, "valid_from": MONDAY}
        assert job("pay", ["WEB"], range(2), **first) == ("ok", [], ["WEB"])
        assert job("clicks", ["WEB", "TILL"], range(4)) == ("ok", [], [])
        assert job("pay", ["WEB"], range(2, 4)) == ("ok", [], [])
        # The other feed's job has not run yet, so TILL is not missed.
        missing = [("MISSING_PUTS", "feed pay", "WEB")]
        assert job("pay", ["WEB"], range(4, 5), per_day=2) == ("unknown", missing, [])
        assert job("clicks", ["WEB", "TILL"], range(4, 5)) == ("ok", [], [])


@pytest.mark.full
@pytest.mark.slow
def test_a_backfill_of_two_weeks_from_sunday_to_thursday_misses_no_friday(spark, tmp_path):
    times = pd.date_range(day(6), day(20), freq="20min", inclusive="left")
    times = times[~times.day_name().isin(["Friday", "Saturday"])]
    puts = pd.DataFrame({"qmgr": "WEB", "object_name": "IN", "put_time": times})
    with cw.lake(tmp_path, spark=spark, create=True) as lake:
        job = lake.daily(
            topology=TOPOLOGY, valid_from=MONDAY, records=puts, feed="pay", period=(day(6), day(20))
        )
    assert (job.verdict, job.to_json()["doubts"]) == ("ok", [])
