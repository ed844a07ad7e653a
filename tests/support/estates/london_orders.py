"""A shop's orders to two hosts in London, as the tables and the job of any day."""

from datetime import date, timedelta
from pathlib import Path

import pandas as pd

from support.lakes.lake_rows import stored_rows

MONDAY, TUESDAY, WEDNESDAY, THURSDAY, FRIDAY, SATURDAY = (
    date(2026, 3, 2) + timedelta(days=number) for number in range(6)
)
INTENT = """
assertions:
  - load(LON1) <= 40 per hour
  - share(ORDERS to LON1) between 45% and 55%
  - share(ORDERS to LON2) between 45% and 55%
"""
NO_AUDITS = """
suite: ours
rules:
  - id: no-audits
    title: Nothing is put to AUDIT
    why: It is retired.
    remedy: Stop the application.
    sql: SELECT object_name AS detail FROM messages WHERE object_name = 'AUDIT'
"""


def topology(day, down=None):
    """SHOP sends ORDERS to LON1 and LON2, and AUDIT to LON2. `down` has the hours LON2 is out."""
    start = f"{day}T00:00Z"
    qmgrs = ["SHOP", "LON1", "LON2"]
    statuses = {0: "RUNNING"} | dict(zip(down or (), ("RETRYING", "RUNNING"), strict=False))
    queues = {"qmgr": ["LON1", "LON2", "LON2"], "queue": ["ORDERS", "ORDERS", "AUDIT"]}
    queues["qtype"] = "QLOCAL"
    senders = {"qmgr": "SHOP", "channel": ["TO.LON1", "TO.LON2"], "remote_qmgr": qmgrs[1:]}
    return {
        "queue_managers": pd.DataFrame({"qmgr": qmgrs, "at": start}),
        "cluster_channels": pd.DataFrame(
            {"qmgr": qmgrs, "channel": [f"TO.{x}" for x in qmgrs], "cluster": "UK", "at": start}
        ),
        "queues": pd.DataFrame(queues).assign(cluster="UK", defbind="NOTFIXED", at=start),
        "channel_status": pd.concat(
            pd.DataFrame(senders).assign(
                chltype="CLUSSDR", status=["RUNNING", status], at=f"{day}T{hour:02}:00Z"
            )
            for hour, status in statuses.items()
        ),
    }


def puts(day, name="ORDERS", count=240, hour=8, minutes=1):
    times = pd.date_range(f"{day}T{hour:02}:00:30Z", periods=count, freq=f"{minutes}min")
    return pd.DataFrame({"qmgr": "SHOP", "object_name": name, "put_time": times})


def job(lake, day, *records, down=None, feed="orders", **options):
    rows = pd.concat(records or [puts(day)])
    return lake.daily(
        topology(day, down), rows, feed=feed, period=day, as_of="at", time_zone="UTC", **options
    )


def stored(lake, table, day=None):
    """Read a table as a program without clwl does."""
    rows = stored_rows(Path(lake.tables.root), table).to_pylist()
    return [row for row in rows if day in (None, row["put_date"])]


def verdicts(lake, feed="orders"):
    rows = stored(lake, "verdicts")
    return {row["put_date"]: row["verdict"] for row in rows if row["feed"] == feed}
