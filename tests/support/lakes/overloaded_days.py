"""Nights on which every message arrives, but LON1 gets more than it may."""

from collections.abc import Sequence
from pathlib import Path

import pandas as pd
from pyspark.sql import SparkSession

import clwl_spark as cw

NAMES = ["APP", "LON1", "LON2", "DR1"]
INTENT = """assertions:
  - load(LON1) <= 400 per hour
  - share(PAY.IN to LON1) between 40% and 60%
  - standby(PAY.IN on DR1)
"""
HEALTHY, OVERLOADED = "2026-11-02", "2026-11-03"


def estate(day: str, retrying: Sequence[int] = (), ranked: Sequence[int] = ()) -> dict:
    """LON1 and LON2 share PAY.IN. Between two hours, LON2 is unreachable or DR1 outranks both."""
    channels = pd.DataFrame({"qmgr": NAMES, "cluster": "PAY", "clwlprty": [5, 5, 5, 0]})
    channels["channel"] = "TO." + channels["qmgr"]
    status = pd.DataFrame({"qmgr": "APP", "chltype": "CLUSSDR", "remote_qmgr": NAMES[1:]})
    status["channel"] = "TO." + status["remote_qmgr"]
    queue = {"queue": "PAY.IN", "cluster": "PAY", "qtype": "QLOCAL", "defbind": "NOTFIXED"}
    return {
        "queue_managers": pd.DataFrame({"qmgr": NAMES, "at": f"{day}T00:00Z"}),
        "queues": pd.DataFrame({"qmgr": NAMES[1:], **queue, "at": f"{day}T00:00Z"}),
        "cluster_channels": pd.concat(
            channels.assign(at=f"{day}T{hour:02}:00Z", clwlrank=[0, 0, 0, int(hour in ranked[:1])])
            for hour in (0, *ranked)
        ),
        "channel_status": pd.concat(
            status.assign(
                at=f"{day}T{hour:02}:00Z",
                status=["RUNNING", "RETRYING" if hour in retrying[:1] else "RUNNING", "RUNNING"],
            )
            for hour in (0, *retrying)
        ),
    }


def run_night(lake: cw.OpenLake, folder: Path, day: str, **faults: Sequence[int]) -> cw.Result:
    """Run the job for 480 puts an hour from 08:00 to 14:00."""
    (folder / "intent.yml").write_text(INTENT)
    times = pd.date_range(f"{day}T08:00:01Z", periods=6 * 480, freq="7500ms")
    puts = pd.DataFrame({"qmgr": "APP", "object_name": "PAY.IN", "put_time": times})
    options = {"as_of": "at", "time_zone": "UTC", "feed": "pay", "gates": folder / "intent.yml"}
    return lake.daily(estate(day, **faults), puts, period=day, **options)


def build_overloaded_days(spark: SparkSession, folder: Path) -> None:
    """Build `lake` in a folder, with a healthy night and one on which LON2 is unreachable."""
    with cw.lake(folder / "lake", spark=spark, create=True) as lake:
        run_night(lake, folder, HEALTHY)
        run_night(lake, folder, OVERLOADED, retrying=(9, 11))
