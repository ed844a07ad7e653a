"""A unit of work can end in another file than its puts."""

import json

import pytest
from outage_estate import Capture, at

import clwl_spark as cw

CHANNEL = {"queueMgrName": "WEST", "channelName": "BANK.WEST", "channelType": "Clusrcvr"}
SECOND = int(at(10).timestamp())


def call(name, **fields):
    time = {"operationDate": f"{at(10):%F}", "operationTime": f"{at(10):%T}"}
    return {"operationId": name, **time, **fields}


def put(number):
    route = {"objectName": "LOANS", "resolvedQueueName": "LOANS", "resolvedQueueMgr": "WEST"}
    exact = SECOND * 10**6 + number * 1000
    return call("Put1", msgId=f"{number:048X}", putOptions=2, highresTime=exact, **route)


@pytest.fixture
def lake(spark, tmp_path):
    with cw.lake(tmp_path / "lake", spark=spark, create=True) as opened:
        yield opened


@pytest.fixture
def trace(tmp_path):
    def write(sequence, *calls, **head):
        data = {"queueMgrName": "GATE", "sequenceNumber": sequence, "activityTrace": calls} | head
        event = {"eventType": {"value": 209}, "eventCreation": {"epoch": SECOND}, "eventData": data}
        file = tmp_path / f"{data['queueMgrName']}{sequence}.json"
        file.write_text(json.dumps(event) + "\n")
        return file

    return write


def stored(lake, table="messages"):
    return sorted(row["message_id"][-1] for row in lake.tables.in_memory(table).to_pylist())


@pytest.mark.parametrize(
    "loads",
    [
        pytest.param([[0], [1]], marks=pytest.mark.core, id="backout later"),
        pytest.param([[1], [0]], marks=pytest.mark.full, id="backout earlier"),
        pytest.param([[0, 1]], marks=pytest.mark.full, id="together"),
    ],
)
def test_a_put_is_no_message_while_its_backout_is_loaded(lake, trace, loads):
    files = [trace(0, put(1), call("Cmit"), put(2)), trace(1, call("Back"), call("Disc"))]
    for numbers in loads:
        lake.load([files[number] for number in numbers])
    assert stored(lake) == stored(lake, "observed_routes") == [1]
    lake.unload(files[1])
    assert stored(lake) == stored(lake, "observed_routes") == [1, 2]


@pytest.mark.full
def test_a_late_commit_before_the_backout_restores_the_put(lake, trace):
    lake.load([trace(0, put(1)), trace(2, put(3), call("Back"))])
    lake.load(trace(1, call("Cmit"), put(2)))
    assert stored(lake) == [1]


@pytest.mark.full
def test_the_job_restates_a_day_after_a_backout(lake, trace, tmp_path):
    def evidence(*files):
        lake.daily(records=files)
        return sorted(row.evidence for row in lake.view("puts").collect())

    Capture(0).ingest(lake, tmp_path)
    puts = [trace(0, put(1), call("Cmit"), put(2)), trace(0, put(1), **CHANNEL)]
    assert evidence(*puts) == ["confirmed", "predicted"]
    backouts = [trace(1, call("Back")), trace(1, call("Back"), **CHANNEL)]
    assert evidence(*backouts) == ["predicted"]
    assert lake.unload(backouts).needs_restate
    assert evidence() == ["confirmed", "predicted"]
