"""A standby's three hours, in a lake whose days are not those of UTC, on both engines."""

from datetime import date, timedelta

import pandas as pd
import pytest

import clwl_spark as cw

pytestmark = [pytest.mark.full, pytest.mark.slow, pytest.mark.spark]

NAMES = ["APP", "LIVE1", "LIVE2", "DR1"]
# The clocks in Paris go forward on the second day, which has 23 hours.
START = "2026-03-27T23:00:00Z"
RANKS = {START: 0, "2026-03-29T09:00:00Z": 1, "2026-03-29T12:00:00Z": 0}


def topology():
    channels = {"qmgr": NAMES, "channel": [f"TO.{name}" for name in NAMES], "cluster": "PAY"}
    channels |= {"clwlprty": [5, 5, 5, 1], "clwlwght": 25}
    queues = {"qmgr": NAMES[1:], "queue": "PAY.IN", "cluster": "PAY", "qtype": "QLOCAL"}
    return {
        "queue_managers": pd.DataFrame({"qmgr": NAMES, "at": START}),
        "cluster_channels": pd.concat(
            pd.DataFrame(channels | {"clwlrank": [0, 0, 0, rank], "at": at})
            for at, rank in RANKS.items()
        ),
        "queues": pd.DataFrame(queues | {"defbind": "NOTFIXED", "at": START}),
    }


def night(lake, day):
    times = pd.date_range(day, day + timedelta(days=1), freq="10min", tz="Europe/Paris")[:-1]
    puts = pd.DataFrame({"qmgr": "APP", "object_name": "PAY.IN", "put_time": times})
    options = {"as_of": "at", "time_zone": "Europe/Paris", "feed": "pay", "period": str(day)}
    return lake.daily(topology(), puts, **options)


def test_the_job_lists_an_undone_change_and_the_view_has_each_local_day(spark, tmp_path):
    days = [date(2026, 3, 28), date(2026, 3, 29)]
    with cw.lake(tmp_path / "lake", create=True, spark=spark) as lake:
        jobs = [night(lake, day) for day in days]
        query = "SELECT *, unix_seconds(ends_at) - unix_seconds(starts_at) AS seconds"
        rows = lake.sql(f"{query} FROM host_shares WHERE host = 'DR1'").toPandas()

    (change,) = jobs[1].choice_changes
    assert (change["qmgr"], change["new"], change["messages"]) == ("DR1", "CLWLRANK(1)", 18)
    assert (jobs[1].verdict, change["is_undone"]) == ("ok", True)
    sums = rows.groupby("put_date")[["messages", "seconds"]].sum()
    assert sums.to_dict("index") == {
        days[0]: {"messages": 0, "seconds": 24 * 3600},
        days[1]: {"messages": 18, "seconds": 23 * 3600},
    }
