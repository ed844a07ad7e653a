"""The nightly files of a small estate, in which SHOP sends to PLANT through the gateway HUB."""

import json
from datetime import UTC, datetime, timedelta
from pathlib import Path

MONDAY = datetime(2026, 5, 4, tzinfo=UTC)
XMITQ_DEPTH = 5

_DEFINITIONS = {
    "SHOP": """\
ALTER QMGR REPOS(OUTER) CHLEV(ENABLED)
DEFINE CHANNEL(OUTER.SHOP) CHLTYPE(CLUSRCVR) CLUSTER(OUTER) CONNAME('shop(1414)')
DEFINE CHANNEL(OUTER.HUB) CHLTYPE(CLUSSDR) CLUSTER(OUTER) CONNAME('hub(1414)')
DEFINE QLOCAL(TO.HUB) USAGE(XMITQ) CLCHNAME('OUTER.*') MAXDEPTH({depth})
""",
    "HUB": """\
ALTER QMGR REPOSNL(ALL) CHLEV(ENABLED)
DEFINE NAMELIST(ALL) NAMES(OUTER,INNER)
DEFINE CHANNEL(OUTER.HUB) CHLTYPE(CLUSRCVR) CLUSTER(OUTER) CONNAME('hub(1414)')
DEFINE CHANNEL(INNER.HUB) CHLTYPE(CLUSRCVR) CLUSTER(INNER) CONNAME('hub(1414)')
DEFINE CHANNEL(OUTER.SHOP) CHLTYPE(CLUSSDR) CLUSTER(OUTER) CONNAME('shop(1414)')
DEFINE CHANNEL(INNER.PLANT) CHLTYPE(CLUSSDR) CLUSTER(INNER) CONNAME('plant(1414)')
DEFINE QALIAS(ORDERS) TARGET(WORK) CLUSTER(OUTER) DEFBIND(NOTFIXED) PUT({put})
""",
    "PLANT": """\
ALTER QMGR REPOS(INNER) CHLEV(ENABLED)
DEFINE CHANNEL(INNER.PLANT) CHLTYPE(CLUSRCVR) CLUSTER(INNER) CONNAME('plant(1414)')
DEFINE CHANNEL(INNER.HUB) CHLTYPE(CLUSSDR) CLUSTER(INNER) CONNAME('hub(1414)')
DEFINE QLOCAL(WORK) CLUSTER(INNER) DEFBIND(NOTFIXED)
""",
}
_STATUS = """\
Starting MQSC for queue manager {qmgr}.
     1 : DISPLAY CHSTATUS(*) ALL
AMQ8417I: Display Channel Status details.
   CHANNEL({cluster}.{peer})   CHLTYPE(CLUSSDR)
   RQMNAME({peer})   STATUS(RUNNING)
"""


def at(day, hour):
    """Return a time, counted from Monday's midnight."""
    return MONDAY + timedelta(days=day, hours=hour)


def write_dumps(day, hour=6, put="ENABLED"):
    """Write a capture to a new folder. `put` is the attribute of the alias on the gateway."""
    folder = Path(f"dumps-{day}-{hour}")
    folder.mkdir(exist_ok=True)
    for qmgr, commands in _DEFINITIONS.items():
        header = f"* Script generated on {at(day, hour):%F at %H.%M.%S}\n"
        header += f"* Queue manager name: {qmgr}\n"
        (folder / f"{qmgr}.mqsc").write_text(header + commands.format(depth=XMITQ_DEPTH, put=put))
    for qmgr, cluster, peer in (("SHOP", "OUTER", "HUB"), ("HUB", "INNER", "PLANT")):
        (folder / f"{qmgr}.txt").write_text(_STATUS.format(qmgr=qmgr, cluster=cluster, peer=peer))
    return folder


def write_puts(day, hour=9, count=20, queue="ORDERS"):
    """Add a file with a put a minute to the folder `records`."""
    times = (at(day, hour) + timedelta(minutes=number) for number in range(count))
    rows = "".join(f"SHOP,{time.isoformat()},{queue}\n" for time in times)
    return _write_record(f"{queue}-{day}-{hour}.csv", f"qmgr,put_time,object_name\n{rows}")


def write_channel_event(time, *, is_running):
    """Record that the channel from SHOP to the gateway starts, or begins to retry."""
    data = {"channelName": "OUTER.HUB", "xmitQName": "TO.HUB", "connectionName": "hub(1414)"}
    if is_running:
        return _write_event(time, 46, 2282, data)
    return _write_event(time, 46, 2283, data | {"reasonQualifier": "Channel Stopped Retry"})


def write_put_inhibited_event(time):
    return _write_event(time, 44, 2051, {"queueName": "ORDERS"})


def _write_event(time, kind, reason, data):
    event = {
        "eventType": {"value": kind},
        "eventReason": {"value": reason},
        "eventCreation": {"epoch": int(time.timestamp())},
        "eventData": {"queueMgrName": "SHOP", **data},
    }
    return _write_record(f"event-{time:%d-%H%M}.json", json.dumps(event) + "\n")


def _write_record(name, text):
    file = Path("records", name)
    file.parent.mkdir(exist_ok=True)
    file.write_text(text)
    return file
