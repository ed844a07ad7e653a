"""A small estate whose puts wait on Tuesday, and its lake as it was after any commit."""

import shutil
from pathlib import Path

import pandas as pd

MONDAY, TUESDAY, WEDNESDAY = "2026-09-14", "2026-09-15", "2026-09-16"
JOB = {"feed": "pay", "fail_on": "never"}
START = f"{MONDAY}T00:00Z"
RECEIVERS = [("SHOP", "F"), ("GW", "F"), ("GW", "B"), ("BANK1", "B"), ("BANK2", "B")]
UPLINK = {START: "RUNNING", f"{TUESDAY}T08:00Z": "RETRYING", f"{TUESDAY}T12:00Z": "RUNNING"}


def topology():
    """SHOP puts to PAY.IN, which GW forwards to two banks. Tuesday's puts wait for GW."""
    queue = {"at": START, "qtype": "QLOCAL", "cluster": "B", "defbind": "NOTFIXED"}
    alias = {"qmgr": "GW", "queue": "PAY.IN", "qtype": "QALIAS", "cluster": "F", "target": "PAY"}
    uplink = {"qmgr": "SHOP", "channel": "F.GW", "chltype": "CLUSSDR", "remote_qmgr": "GW"}
    rows = {
        "queue_managers": [{"at": START, "qmgr": name} for name in dict(RECEIVERS)],
        "cluster_channels": [
            {"at": START, "qmgr": name, "channel": f"{cluster}.{name}", "cluster": cluster}
            for name, cluster in RECEIVERS
        ],
        "queues": [
            queue | alias,
            *(queue | {"qmgr": name, "queue": "PAY"} for name in ("BANK1", "BANK2")),
        ],
        "channel_status": [uplink | {"at": at, "status": status} for at, status in UPLINK.items()],
    }
    return {name: pd.DataFrame(of_table) for name, of_table in rows.items()}


def puts(day, count=6):
    times = [f"{day}T09:{minute:02}:00Z" for minute in range(count)]
    return pd.DataFrame({"qmgr": "SHOP", "object_name": "PAY.IN", "put_time": times})


def commits(folder):
    files = Path(folder).glob("*/_delta_log/*[0-9].json")
    return sorted(files, key=lambda file: file.stat().st_mtime_ns)


def as_of(folder, commit, target):
    """Copy a lake as it was right after a commit, which is also what a kill leaves."""
    files = commits(folder)
    shutil.copytree(folder, target)
    for file in files[files.index(commit) + 1 :]:
        log = target / file.parent.relative_to(folder)
        if int(file.stem) == 0:
            shutil.rmtree(log.parent)
        for later in log.glob(f"{file.stem}.*"):
            if "checkpoint" in later.name:
                (log / "_last_checkpoint").unlink(missing_ok=True)
            later.unlink()
    return target
