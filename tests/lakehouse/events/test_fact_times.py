"""A status, an event or a change holds from its own time, and only as long as the evidence shows.

Each case has its own sender and host, and all share one lake. A sender puts a message every hour
from 08:30 to 17:30, through a transmission queue that holds three.
"""

import json
from collections import Counter, defaultdict
from typing import NamedTuple
from zoneinfo import ZoneInfo

import pytest
from support.estates.nightly import at

import clwl_spark as cw

pytestmark = pytest.mark.core

ZONE = ZoneInfo("Asia/Tokyo")
LONG_AGO = -1000


def channel_event(hour, reason, *, of_instance=True, **data):
    data["channelName"] = "TO.@.H"
    return hour, 46, reason, data | ({"connectionName": "host(1414)"} if of_instance else {})


def stop(hour, qualifier="Retry"):
    return channel_event(hour, 2283, reasonQualifier=f"Channel Stopped {qualifier}")


def start(hour):
    return channel_event(hour, 2282)


def start_command(hour):
    return channel_event(hour, 2282, of_instance=False)


def alter(hour, name, kind, **data):
    return hour, 43, 2368, {"objectType": "Queue", "queueName": name, "queueType": kind, **data}


def host_event(hour, reason):
    return hour, 44, reason, {"queueMgrName": "@.H"}


def traced_put(hour, **head):
    call = {"operationId": "Put1", "objectName": "@.Q", "msgId": "AB" * 24}
    call["highresTime"] = int(at(0, hour).timestamp()) * 10**6
    return hour, 209, 0, head | {"activityTrace": [call]}


def crossing(hour):
    receiver = {"queueMgrName": "@.H", "channelName": "TO.@.H", "channelType": "Clusrcvr"}
    return traced_put(hour), traced_put(hour + 0.001, **receiver)


class Case(NamedTuple):
    """`@` stands for the case's name. `changes` are the sender's, in Tuesday's dump."""

    progress: dict
    events: tuple = ()
    doubt: str = ""
    chlev: str = "ENABLED"
    statuses: tuple = ("STATUS(RUNNING)", "STATUS(RUNNING)")
    changes: tuple = ()


ON_TIME = {"arrived": 10}
OVERFLOW = {"arrived": 5, "arrived_late": 3, "failed": 2}
DELAY = {"arrived": 5, "arrived_late": 5}
DISABLED = (("QALIAS(IN)", "TARGET(@.Q) PUT(DISABLED)", 13),)
CASES = {
    "HEALTHY": Case(ON_TIME, (start_command(7), start(7.01), stop(19, "Ok"))),
    "FUTILE": Case(OVERFLOW, (stop(9), start_command(10), start(14))),
    "RESTARTED": Case(OVERFLOW, (stop(9, "Disabled"), start(14), start_command(14))),
    "CROSSED": Case(DELAY, (stop(9), *crossing(12), start(14)), "UNPROVEN_OUTAGE"),
    "TWO_STOPS": Case(DELAY, (stop(9), stop(13), start(14)), "UNPROVEN_OUTAGE"),
    "EXCEPTION": Case(ON_TIME, (stop(9), stop(17)), "UNPROVEN_OUTAGE", "EXCEPTION"),
    "AT_NIGHT": Case(ON_TIME, (stop(23),), chlev="EXCEPTION"),
    "CONFIRMED": Case(
        {"arrived": 1, "waiting": 3, "failed": 6},
        (stop(9),),
        chlev="EXCEPTION",
        statuses=("STATUS(RUNNING)", "STATUS(RETRYING) XQMSGSA(3)"),
    ),
    "NO_DEPTH": Case({"waiting": 10}, doubt="UNPROVEN_OUTAGE", statuses=("STATUS(RETRYING)",) * 2),
    "OLD_STATUS": Case(ON_TIME, (start(5.75),), statuses=("STATUS(RETRYING)", "STATUS(RUNNING)")),
    "NO_START": Case({"arrived": 9, "arrived_late": 1}, (stop(17),)),
    "DEEPER": Case(DELAY, (stop(9), alter(10, "XMIT", "Local", maxQueueDepth=99), start(14))),
    "INACTIVE": Case(OVERFLOW, (host_event(9, 2223), stop(9.01, "Ok"), host_event(14, 2222))),
    "ALTERED": Case({"arrived": 5, "failed": 5}, changes=DISABLED),
    "DELETED": Case(ON_TIME, doubt="INCOMPLETE_CHANGE", changes=(("QALIAS(IN)", "", 0),)),
}


def write_capture(folder, cases, day):
    """The status is from 05:30 UTC, and the dumps are from 06:00."""
    folder.mkdir()
    header = f"* Script generated on {at(day, 6).astimezone(ZONE):%F at %H.%M.%S}\n"
    for name, case in cases.items():
        sender = [
            ("QLOCAL(XMIT)", "USAGE(XMITQ) CLCHNAME(TO.@.H) MAXDEPTH(3)", LONG_AGO),
            ("QALIAS(IN)", "TARGET(@.Q)", LONG_AGO),
            *(case.changes if day else ()),
        ]
        host = [("QLOCAL(@.Q)", "CLUSTER(@)", LONG_AGO)]
        for qmgr, objects in (("@", sender), ("@.H", host)):
            text = f"{header}* Queue manager name: {qmgr}\n* Command issued: dmpmqcfg -a\n"
            text += f"ALTER QMGR REPOS(@) CHLEV({case.chlev})\n"
            text += f"DEFINE CHANNEL(TO.{qmgr}) CHLTYPE(CLUSRCVR) CLUSTER(@) CONNAME('{qmgr}')\n"
            for head, attributes, hour in {each[0]: each for each in objects}.values():
                time = at(0, hour).astimezone(ZONE)
                altered = f"*  ALTDATE({time:%F}) +\n*  ALTTIME({time:%H.%M.%S}) +\n"
                if attributes:
                    text += f"DEFINE {head} +\n{altered}   {attributes} REPLACE\n"
            (folder / f"{qmgr}.mqsc".replace("@", name)).write_text(text.replace("@", name))
        (folder / f"{name}.txt").write_text(
            f"* {at(day, 5.5):%FT%TZ}\nStarting MQSC for queue manager {name}.\n"
            f"AMQ8417I: Display Channel Status details.\n   CHANNEL(TO.{name}.H) CHLTYPE(CLUSSDR) "
            f"RQMNAME({name}.H) {case.statuses[day]}\n"
        )
    return folder


def write_records(folder, cases):
    folder.mkdir()
    puts = (f"{name},{at(0, 8.5 + hour):%FT%TZ},IN\n" for name in cases for hour in range(10))
    (folder / "puts.csv").write_text("qmgr,put_time,object_name\n" + "".join(puts))
    for name, case in cases.items():
        for hour, kind, reason, data in case.events:
            event = {
                "eventType": {"value": kind},
                "eventReason": {"value": reason},
                "eventCreation": {"epoch": int(at(0, hour).timestamp())},
                "eventData": {"queueMgrName": name, **data},
            }
            with (folder / "events.json").open("a") as file:
                print(json.dumps(event).replace("@", name), file=file)
    return folder


def store_days(lake, folder, cases):
    # The traced put of CROSSED is not among those of the table.
    lake.load(write_records(folder / "records", cases), keep_repeated=True)
    for day in (0, 1):
        dumps = write_capture(folder / f"dumps{day}", cases, day)
        lake.ingest(dumps, f"day{day}", valid_from="captured", time_zone=ZONE.key)


@pytest.fixture(scope="module")
def results(spark, tmp_path_factory):
    folder = tmp_path_factory.mktemp("facts")
    with cw.lake(folder / "lake", spark=spark, create=True) as lake:
        store_days(lake, folder, CASES)
        doubts = defaultdict(dict)  # The largest doubt of each kind comes first.
        for doubt in lake.route(hops=8).to_json()["run"]["doubts"]:
            doubts[doubt["qmgr"].removesuffix(".H")].setdefault(doubt["kind"], doubt["size"])
        return lake.view("puts").where("object_name = 'IN'").collect(), doubts


@pytest.mark.parametrize("name", CASES)
def test_messages_end_as_the_evidence_shows(results, name):
    puts, doubts = results
    assert Counter(put.progress for put in puts if put.qmgr == name) == CASES[name].progress
    assert doubts[name].keys() == {CASES[name].doubt} - {""}


def test_a_doubt_counts_only_the_messages_of_its_time(results):
    _, doubts = results
    sizes = [doubts[name]["UNPROVEN_OUTAGE"] for name in ("EXCEPTION", "TWO_STOPS", "NO_DEPTH")]
    assert sizes == [9, 4, 7]


def test_a_wait_ends_when_the_status_was_taken_and_not_with_the_last_dump(results):
    puts, _ = results
    assert max(put.delay_seconds or 0 for put in puts if put.qmgr == "NO_START") == 12 * 3600
