"""A small estate's nightly input as plain rows, and the entrances through which a job can get them.

    APP ──ORDERS──▶ H1          WEB ──SALES.IN──▶ GW ──SALES──▶ H2 (and later H3)

Each row has its `table`, its `qmgr` and its time `at`. An entrance divides rows into *parts*, which
are files or DataFrames.
"""

import random
from collections import defaultdict
from collections.abc import Callable, Collection
from dataclasses import dataclass, field
from datetime import UTC, date, datetime, time, timedelta
from zoneinfo import ZoneInfo

import pandas as pd

ZONE = ZoneInfo("Europe/Paris")
FIRST_DAY = date(2026, 10, 12)
"""A Monday. The clocks go back on day 13."""
DEFINITIONS = ("queue_managers", "cluster_channels", "queues")
STATUS = "channel_status"
SCRAPES = "scrapes"
PUTS = "puts"

_CLUSTERS = {"FRONT": ("APP", "WEB", "GW", "H1"), "BACK": ("GW", "H2", "H3")}
_CHANNELS = (
    ("APP", "FRONT", "H1"),
    ("WEB", "FRONT", "GW"),
    ("GW", "BACK", "H2"),
    ("GW", "BACK", "H3"),
)
_QUEUES = (
    ("H1", "FRONT", "ORDERS", None),
    ("GW", "FRONT", "SALES.IN", "SALES"),
    ("GW", "FRONT", "CLOSED.IN", "CLOSED"),
    ("H2", "BACK", "CLOSED", None),
    ("H2", "BACK", "SALES", None),
    ("H3", "BACK", "SALES", None),
)


def day_of(number):
    return FIRST_DAY + timedelta(days=number)


def local(day, hours):
    """Return the time that the estate's clocks show as some hours of a day."""
    shown = datetime.combine(day_of(day), time(), ZONE) + timedelta(seconds=round(hours * 3600))
    return shown.astimezone(UTC)


def topology_rows(day, has_new_host=False):
    """Return a day's definitions, whose tables are stamped seconds apart, and its polls in turn."""
    absent = set() if has_new_host else {"H3"}
    members = [(qmgr, cluster) for cluster, names in _CLUSTERS.items() for qmgr in names]
    tables = {
        "queue_managers": [{"qmgr": qmgr} for qmgr in dict(members)],
        "cluster_channels": [
            {"qmgr": qmgr, "channel": f"{cluster}.{qmgr}", "cluster": cluster}
            for qmgr, cluster in members
        ],
        "queues": [
            {"qmgr": qmgr, "queue": queue, "cluster": cluster, "defbind": "NOTFIXED"}
            | {"qtype": "QALIAS" if target else "QLOCAL", "target": target}
            | {"put_enabled": queue != "CLOSED"}
            for qmgr, cluster, queue, target in _QUEUES
        ],
    }
    rows = [
        row | {"table": table, "at": local(day, 6 + 5 * position / 3600)}
        for position, table in enumerate(DEFINITIONS)
        for row in tables[table]
        if row["qmgr"] not in absent
    ]
    senders = ["APP", "WEB", "GW"]
    random.Random(day).shuffle(senders)
    times = {sender: local(day, 6 + (turn + 1) / 60) for turn, sender in enumerate(senders)}
    return rows + [
        _status(STATUS, times[sender], sender, cluster, host)
        for sender, cluster, host in _CHANNELS
        if host not in absent
    ]


def scrape_rows(day, has_new_host=False):
    """Return a day's scrapes. Each sender is scraped twice an hour, at a minute of its own."""
    start, end = local(day, 0), local(day + 1, 0)
    times = pd.date_range(start, end, freq="30min", inclusive="left").to_pydatetime()
    return [
        _status(SCRAPES, at + timedelta(minutes=len(sender) + ord(sender[0]) % 7), sender, *to)
        for at in times
        for sender, *to in _CHANNELS
        if has_new_host or to[1] != "H3"
    ]


def _status(table, at, sender, cluster, host):
    channel = {"channel": f"{cluster}.{host}", "chltype": "CLUSSDR", "remote_qmgr": host}
    return {"table": table, "at": at, "qmgr": sender, **channel, "status": "RUNNING"}


def put_rows(day, seed, per_hour=10):
    """Return each sender's puts at random times from 08:00 to 20:00."""
    draw = random.Random(f"{seed} {day}")
    return [
        {"table": PUTS, "at": local(day, hours), "qmgr": sender, "object_name": name}
        for sender, name in (("APP", "ORDERS"), ("WEB", "SALES.IN"))
        for hours in sorted(draw.uniform(8, 20) for _ in range(12 * per_hour))
    ]


@dataclass(frozen=True)
class Entrance:
    """A way to supply some `tables`, as the `argument` of `daily`.

    Attributes:
        part_of: names the file or DataFrame of a row.
        render: gives the text of a file from its rows; None = the parts are DataFrames.
    """

    argument: str
    tables: Collection[str]
    part_of: Callable
    render: Callable | None = None
    options: dict = field(default_factory=dict)

    def parts(self, rows):
        """Return the text or the DataFrame of each part, by name."""
        by_part = defaultdict(list)
        for row in rows:
            if row["table"] in self.tables:
                by_part[self.part_of(row)].append(row)
        return {name: (self.render or _frame)(own) for name, own in by_part.items()}


def _frame(rows):
    frame = pd.DataFrame(rows).drop(columns="table")
    return frame.rename(columns={"at": "put_time"}) if rows[0]["table"] == PUTS else frame


def _csv(rows):
    return _frame(rows).to_csv(index=False)


def _dump_name(row):
    # The folder is not taken from `at`, so that a file with a wrong time stays where it is.
    day = row.get("folder") or row["at"].date()
    return f"{day}/{row['qmgr']}.{'txt' if row['table'] == STATUS else 'mqsc'}"


def _dump(rows):
    qmgr = rows[0]["qmgr"]
    if rows[0]["table"] == STATUS:
        return f"Starting MQSC for queue manager {qmgr}.\n" + "".join(
            "AMQ8417I: Display Channel Status details.\n"
            f"   CHANNEL({row['channel']}) CHLTYPE(CLUSSDR) RQMNAME({row['remote_qmgr']})\n"
            f"   STATUS({row['status']})\n"
            for row in rows
        )
    stamp = f"{rows[0]['at'].astimezone(ZONE):%F   at %H.%M.%S}"
    lines = [f"* Script generated on {stamp}", f"* Queue manager name: {qmgr}"]
    for row in rows:
        if row["table"] == "queue_managers":
            lines.append("ALTER QMGR CHLEV(DISABLED) FORCE")
        elif row["table"] == "cluster_channels":
            channel = f"DEFINE CHANNEL({row['channel']}) CHLTYPE(CLUSRCVR)"
            lines.append(f"{channel} CLUSTER({row['cluster']})")
        else:
            target = f" TARGET({row['target']})" if row["target"] else ""
            put = "ENABLED" if row["put_enabled"] else "DISABLED"
            queue = f"DEFINE {row['qtype']}({row['queue']}){target} CLUSTER({row['cluster']})"
            altered = row.get("altered", local(-100, 12)).astimezone(ZONE)
            lines.append(f"{queue} DEFBIND(NOTFIXED) PUT({put}) +")
            lines.append(f"*  ALTDATE({altered:%F}) +\n*  ALTTIME({altered:%H.%M.%S}) +")
            lines.append("   REPLACE")
    return "\n".join([*lines, f"* Script ended on {stamp}", ""])


def _status_file_name(row):
    return f"status/{row['qmgr']}-{row['at'].astimezone(ZONE):%FT%H%M}.txt"


def _status_file(rows):
    return _dump([row | {"table": STATUS} for row in rows])


def _scrapes(rows):
    lines = []
    for row in rows:
        qmgr = f'qmgr="{row["qmgr"]}"'
        labels = f'channel="{row["channel"]}",{qmgr},rqmname="{row["remote_qmgr"]}",type="CLUSSDR"'
        millis = int(row["at"].timestamp() * 1000)
        lines.append(f"ibmmq_qmgr_status{{{qmgr}}} 2 {millis}")
        lines.append(
            f"ibmmq_channel_status{{{labels}}} {3 if row['status'] == 'RUNNING' else 5} {millis}"
        )
    return "\n".join([*lines, ""])


_TOPOLOGY = (*DEFINITIONS, STATUS)
ENTRANCES = {
    "dumps": Entrance("topology", _TOPOLOGY, _dump_name, _dump),
    "table files": Entrance(
        "topology", _TOPOLOGY, lambda row: f"{row['table']}.csv", _csv, {"as_of": "at"}
    ),
    "frames": Entrance("topology", _TOPOLOGY, lambda row: row["table"], None, {"as_of": "at"}),
    "feed files": Entrance("records", [PUTS], lambda row: f"{row['qmgr']}.csv", _csv),
    "feed frames": Entrance("records", [PUTS], lambda _: PUTS),
    "scrapes": Entrance("records", [SCRAPES], lambda row: f"{row['qmgr']}.prom", _scrapes),
    "status files": Entrance("topology", [SCRAPES], _status_file_name, _status_file),
}


def run_job(lake, folder, parts_by_entrance, days):
    """Write the parts that are files below a new folder, and run the job of a range of days."""
    arguments = {"time_zone": ZONE.key}
    for name, parts in parts_by_entrance.items():
        entrance = ENTRANCES[name]
        # A job can do without a new topology, but always names its feed.
        if not parts and entrance.argument == "topology":
            continue
        arguments |= entrance.options
        if PUTS in entrance.tables:
            arguments |= {"feed": "shop", "period": f"{day_of(days.start)}/{day_of(days.stop)}"}
        if not entrance.render:
            arguments[entrance.argument] = parts.get(PUTS, parts or ())
            continue
        arguments[entrance.argument] = folder / entrance.argument
        arguments[entrance.argument].mkdir(parents=True, exist_ok=True)
        for part, text in parts.items():
            path = folder / entrance.argument / part
            path.parent.mkdir(parents=True, exist_ok=True)
            path.write_text(text)
    return lake.daily(**arguments)
