"""Small estates as tables, with their puts."""

import random
from datetime import UTC, datetime, timedelta

import pandas as pd

START = datetime(2026, 12, 8, 22, tzinfo=UTC)


def tables_of(channels, queues, status=()):
    """`channels` are (qmgr, cluster, attributes), and `queues` (qmgr, queue, cluster, others)."""
    names = sorted({qmgr for qmgr, _, _ in channels})
    receivers = [
        {"qmgr": qmgr, "channel": f"{cluster}.{qmgr}"[-20:], "cluster": cluster}
        | {"clwlwght": 50, "clwlprty": 5, **attributes}
        for qmgr, cluster, attributes in channels
    ]
    defined = [
        {"qmgr": qmgr, "queue": queue, "cluster": cluster, "qtype": "QLOCAL", "defbind": "NOTFIXED"}
        | attributes
        for qmgr, queue, cluster, attributes in queues
    ]
    tables = {"queue_managers": [{"qmgr": name} for name in names]}
    tables |= {"cluster_channels": receivers, "queues": defined, "channel_status": list(status)}
    return {name: pd.DataFrame(rows) for name, rows in tables.items() if rows}


def puts_of(counts):
    """Spread the messages of each (sender, queue, hour) over its hour, in a random order."""
    chance = random.Random(1)
    rows = [
        (sender, queue, START + timedelta(hours=hour + chance.random() * 0.999))
        for (sender, queue, hour), count in counts.items()
        for _ in range(count)
    ]
    return pd.DataFrame(rows, columns=["qmgr", "object_name", "put_time"]).sort_values("put_time")


def route(lake, tables, puts, zone="UTC"):
    lake.daily(tables, puts, valid_from="2026-12-08T00:00:00Z", time_zone=zone)
