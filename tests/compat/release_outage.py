"""Record three days with outages, a gateway and a trace: `python release_outage.py FOLDER`.

Run it with the release and `tests` on the path, and pack the lake:

    tar -cJf tests/compat/releases/outages/VERSION.tar.xz -C FOLDER lake

On day 1, the channel to the gateway retries. Day 2 is healthy, and the gateway has traced puts of
its own. On day 3, the gateway's channels retry, so the lake ends with messages that still wait.
The archive `bbc3ea2c-071c1c8c` has the first release's lake after the second one's `clwl upgrade`.
"""

import json
import os
import sys
from datetime import UTC, datetime
from pathlib import Path

from compat.release_hops import FILES, clwl, load

CHANNELS = {"SHIP": ["SEA.PORT"], "PORT": ["ROAD.DEPOT1", "ROAD.DEPOT2"]}
RETRYING_SENDER = {1: "SHIP", 3: "PORT"}
TRACED_HOSTS = ("DEPOT2", "DEPOT2", "DEPOT1")


def ingest(lake: Path, scratch: Path, day: int) -> None:
    folder = scratch / f"dumps{day}"
    folder.mkdir()
    for qmgr, definitions in FILES.items():
        (folder / f"{qmgr}.mqsc").write_text(definitions)
    for qmgr, channels in CHANNELS.items():
        status = "RETRYING" if RETRYING_SENDER.get(day) == qmgr else "RUNNING"
        records = [
            f"AMQ8417I: Display Channel Status details.\n   CHANNEL({channel}) CHLTYPE(CLUSSDR)\n"
            f"   RQMNAME({channel.partition('.')[2]}) STATUS({status})\n"
            for channel in channels
        ]
        (folder / f"{qmgr}.txt").write_text("".join(records))
    start = ("--snapshot", f"day{day}", "--valid-from", f"2026-09-0{day}T00:00:00Z")
    clwl(lake, "ingest", *sorted(folder.iterdir()), *start, "--observer", "{stem}")


def load_trace(lake: Path, scratch: Path) -> None:
    start = int(datetime(2026, 9, 2, 10, tzinfo=UTC).timestamp())
    calls = [
        {
            "operationId": "Put1",
            "threadId": 1,
            "operationDate": "2026-09-02",
            "operationTime": f"10:00:0{second}",
            "highresTime": (start + second) * 1_000_000,
            "compCode": {"value": 0},
            "reasonCode": {"value": 0},
            "objectType": "Queue",
            "objectName": "CRATES",
            "resolvedQueueName": "CRATES",
            "resolvedQueueMgr": host,
            "persistence": 1,
            "msgId": f"{second:048X}",
            "msgLength": 700,
        }
        for second, host in enumerate(TRACED_HOSTS, 1)
    ]
    record = {
        "eventType": {"name": "Activity Trace", "value": 209},
        "eventCreation": {"epoch": start + 5},
        "eventData": {"queueMgrName": "PORT", "applName": "crane", "activityTrace": calls},
    }
    file = scratch / "PORT.activity.json"
    file.write_text(json.dumps(record))
    clwl(lake, "load", file)


def record(folder: Path) -> None:
    folder.mkdir(parents=True)
    lake = folder / "lake"
    for day in (1, 2, 3):
        ingest(lake, folder, day)
        load(lake, folder, day)
        if day == 2:
            load_trace(lake, folder)
        clwl(lake, "route", "--hops", 4)


if __name__ == "__main__":
    record(Path(sys.argv[1]))
    os._exit(0)
