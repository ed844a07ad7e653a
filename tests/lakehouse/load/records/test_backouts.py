"""A unit of work can end in another file than its puts."""

import json
from datetime import timedelta

import pytest
from support.estates.outage_estate import Capture, at
from support.kills.writes import killed_copies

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


@pytest.mark.slow
@pytest.mark.parametrize(
    "loads",
    [
        pytest.param([[0], [1]], marks=pytest.mark.core, id="backout later"),
        pytest.param([[1], [0]], marks=pytest.mark.full, id="backout earlier"),
    ],
)
def test_a_put_does_not_count_as_a_message_while_its_backout_is_loaded(lake, trace, loads):
    files = [trace(0, put(1), call("Cmit"), put(2)), trace(1, call("Back"), call("Disc"))]
    for numbers in loads:
        lake.load([files[number] for number in numbers])
    assert stored(lake) == stored(lake, "observed_routes") == [1]
    lake.unload(files[1])
    assert stored(lake) == stored(lake, "observed_routes") == [1, 2]


@pytest.mark.full
@pytest.mark.slow
def test_a_late_commit_before_the_backout_restores_the_put(lake, trace):
    lake.load([trace(0, put(1)), trace(2, put(3), call("Back"))])
    lake.load(trace(1, call("Cmit"), put(2)))
    assert stored(lake) == [1]


@pytest.mark.full
@pytest.mark.slow
def test_a_routed_day_is_restated_after_a_backout(lake, trace, tmp_path):
    def evidence(*files):
        if files:
            lake.load(files)
        lake.route(hops=8)
        lake.restate()
        return sorted(row.evidence for row in lake.view("puts").collect())

    Capture(0).ingest(lake, tmp_path)
    puts = [trace(0, put(1), call("Cmit"), put(2)), trace(0, put(1), **CHANNEL)]
    assert evidence(*puts) == ["confirmed", "predicted"]
    backouts = [trace(1, call("Back")), trace(1, call("Back"), **CHANNEL)]
    assert evidence(*backouts) == ["predicted"]
    assert lake.unload(backouts).needs_restate
    assert evidence() == ["confirmed", "predicted"]


@pytest.fixture
def application_log(tmp_path):
    """A table of the puts 1 to 3. The application does not know which were backed out."""
    lines = ["qmgr,object_name,put_time,message_id"]
    for number in (1, 2, 3):
        time = at(10) + timedelta(milliseconds=number)
        lines.append(f"GATE,LOANS,{time.isoformat()},{number:048X}")
    file = tmp_path / "puts.csv"
    file.write_text("\n".join(lines) + "\n")
    return file


@pytest.mark.slow
@pytest.mark.core
def test_a_backout_outranks_a_table_that_lists_the_put(lake, trace, application_log):
    whole = trace(2, put(1), call("Cmit"), put(2), call("Back"))
    lake.load(application_log)
    lake.load(whole)
    assert stored(lake) == [1, 3]

    lake.unload(whole)
    assert stored(lake) == [1, 2, 3]
    assert lake.table("messages").select("put_seq").distinct().count() == 3
    lake.unload(application_log)
    assert stored(lake) == []


@pytest.mark.full
@pytest.mark.slow
def test_a_dataframe_does_not_bring_back_a_backed_out_put(lake, trace, spark):
    lake.load(trace(0, put(1), call("Back")))
    rows = [
        ("GATE", "LOANS", number, at(10) + timedelta(milliseconds=number), number.to_bytes(24))
        for number in (1, 2)
    ]
    schema = "qmgr string, object_name string, put_seq long, put_time timestamp, message_id binary"
    lake.load_frame(spark.createDataFrame(rows, schema))
    assert stored(lake) == [2]


@pytest.mark.full
@pytest.mark.parametrize("step", [1, -1], ids=["table first", "trace first"])
def test_a_table_with_whole_seconds_repeats_the_traced_puts(lake, trace, tmp_path, step):
    table = tmp_path / "puts.csv"
    lines = [f"GATE,{at(10).isoformat()},LOANS,{number:048X}\n" for number in (1, 3)]
    table.write_text("qmgr,put_time,object_name,message_id\n" + "".join(lines))
    traced = trace(0, put(1), put(2))
    for file in [table, traced][::step]:
        lake.load(file)
    rows = sorted(lake.tables.rows("messages"), key=lambda row: row["message_id"])
    found = [(row["put_time"].microsecond, row["recorded_qmgr"]) for row in rows]
    assert found == [(1000, "WEST"), (2000, "WEST"), (0, None)]
    lake.unload(traced)
    assert stored(lake) == [1, 3]


@pytest.mark.full
def test_a_backout_removes_a_tables_put_with_whole_seconds(lake, trace, tmp_path):
    table = tmp_path / "puts.csv"
    lines = [f"GATE,{at(10).isoformat()},LOANS,{number:048X}\n" for number in (1, 3)]
    table.write_text("qmgr,put_time,object_name,message_id\n" + "".join(lines))
    lake.load(table)
    traced = trace(0, put(1), call("Back"))
    lake.load(traced)
    assert stored(lake) == [3]
    lake.unload(traced)
    assert stored(lake) == [1, 3]


def local_put(number, **fields):
    return {name: value for name, value in put(number).items() if name != "highresTime"} | fields


@pytest.mark.full
def test_a_trace_with_whole_seconds_repeats_a_tables_puts(lake, trace, tmp_path):
    table = tmp_path / "puts.csv"
    lines = [f"GATE,{at(10):%FT%T}.{fraction}Z,LOANS,{fraction + 1:048X}\n" for fraction in (0, 1)]
    table.write_text("qmgr,put_time,object_name,message_id\n" + "".join(lines))
    lake.load(table)
    lake.load(trace(0, local_put(1), local_put(2), local_put(3)), time_zone="UTC")
    assert stored(lake) == stored(lake, "observed_routes") == [1, 2, 3]
    assert {row["recorded_qmgr"] for row in lake.tables.rows("messages")} == {"WEST"}


@pytest.mark.full
@pytest.mark.parametrize("loads", [[[0], [1]], [[0, 1]]], ids=["trace later", "one load"])
def test_a_traced_put_that_a_table_has_without_its_id_is_refused(lake, trace, tmp_path, loads):
    table = tmp_path / "puts.csv"
    table.write_text(f"qmgr,put_time,object_name\nGATE,{at(10).isoformat()},LOANS\n")
    files = [table, trace(0, put(1), put(2))]
    *earlier, last = ([files[number] for number in numbers] for numbers in loads)
    for paths in earlier:
        lake.load(paths)
    with pytest.raises(cw.InputError, match="no message ID"):
        lake.load(last)


@pytest.mark.full
def test_a_traced_local_time_in_the_repeated_hour_is_recorded(lake, trace):
    night = {"operationDate": "2026-10-25", "operationTime": "02:30:00"}
    calls = [
        local_put(1, **night),
        local_put(2, **night, putDate="20261025", putTime="00300000"),
        local_put(3, **night | {"operationTime": "03:30:00"}),
    ]
    lake.load(trace(0, *calls), time_zone="Europe/Paris")
    (problem,) = lake.tables.rows("load_problems")
    assert (problem["kind"], problem["rows"]) == ("AMBIGUOUS", 1)
    assert (problem["since"].hour, problem["until"].hour) == (0, 1)


@pytest.mark.soak
def test_a_tables_put_is_removed_and_restored_despite_a_kill(
    spark, lake, trace, application_log, tmp_path
):
    backout = trace(0, put(2), call("Back"))
    lake.load(application_log)
    for retried in killed_copies(spark, tmp_path / "lake", "load", backout):
        retried.load(backout)
        assert stored(retried) == [1, 3]
        assert stored(retried, "repeated_puts") == [2]

    lake.load(backout)
    for retried in killed_copies(spark, tmp_path / "lake", "unload", backout):
        retried.unload(backout)
        assert stored(retried) == [1, 2, 3]
