"""Traced calls with only the fields that IBM lists for them, and units of work."""

import json
from datetime import UTC, datetime, timedelta

import pyarrow as pa
import pytest

from clwl_spark.lakehouse.load import spool
from clwl_spark.lakehouse.load.records.parts import ReadOptions, rows_from_records
from clwl_spark.lakehouse.load.records.trace_puts import FILE, derive_traced_puts

START = datetime(2026, 9, 14, 22, tzinfo=UTC)
OFFSET = timedelta(hours=5, minutes=30)
BOUND, NOT_FIXED = 0x4010, 0x8010


@pytest.fixture(autouse=True, params=[2, 1_000])
def _slices(request, monkeypatch):
    monkeypatch.setattr(spool, "SLICE", request.param)


def call(name, second=0, **fields):
    local = START + OFFSET + timedelta(seconds=second)
    times = {"operationDate": f"{local:%F}", "operationTime": f"{local:%T}"}
    return {"operationId": name, **times, **fields}


def opening(options, **fields):
    return call("Open", hobj=2, objectName="ORDERS", openOptions=options, **fields)


def put(number, options=0x2):
    exact = int(START.timestamp()) * 10**6 + number * 1000
    fields = {"msgId": f"{number:02X}", "putOptions": options, "objectName": "ORDERS"}
    return call("Put", hobj=2, highresTime=exact, **fields)


def event(*calls, sequence=0, process=1, **outer):
    head = {"queueMgrName": "QM1", "processId": process, "sequenceNumber": sequence}
    data = head | {"activityTrace": calls}
    return json.dumps({"eventType": {"value": 209}, "eventData": data, **outer}) + "\n"


def parse(text):
    return rows_from_records(text, "trace", ReadOptions(None, None))


def read(*files):
    calls = pa.concat_tables(parse(text).operations for text in files)
    calls = calls.append_column(FILE, pa.array([0] * len(calls), pa.int32()))
    return derive_traced_puts(calls, ["trace"])


FAILED_OPEN = opening(BOUND, reasonCode=2085)


@pytest.mark.parametrize(
    "text",
    [
        event(FAILED_OPEN, put(1)),
        event(FAILED_OPEN) + event(put(1), process=2),
        event(FAILED_OPEN, eventCreation={"epoch": int(START.timestamp()) + 3}),
    ],
    ids=["same record", "other connection", "time of the record"],
)
def test_a_failed_open_takes_its_zone_from_the_trace(text):
    assert read(text).routes["put_time"].to_pylist() == [START]


def test_a_failed_open_without_any_zone_is_rejected():
    assert len(parse(event(FAILED_OPEN)).refused) == 1


def test_failed_opens_of_one_second_all_count_but_not_those_of_a_copy():
    text = event(FAILED_OPEN) * 3 + event(put(1), process=2)
    assert len(read(text, text).routes) == 3


def test_a_handle_that_is_reopened_within_a_second_keeps_its_puts_apart():
    records = [[opening(BOUND)], [put(1)], [call("Close", hobj=2), opening(NOT_FIXED)], [put(2)]]
    trace = read("".join(event(*calls, sequence=number) for number, calls in enumerate(records)))
    assert trace.messages["bind"].to_pylist() == ["ON_OPEN", "NOT_FIXED"]
    first, second = trace.messages["open_id"].to_pylist()
    assert first != second
    assert trace.opens["open_id"].to_pylist() == [second]


@pytest.mark.parametrize(
    "end",
    [
        call("Back"),
        call("Back", compCode=1, reasonCode=2124),
        call("Xarollback"),
        call("Cmit", reasonCode=2003),
        call("Cmit", compCode=1, reasonCode=2003),
        call("Disc", compCode=1, reasonCode=2003),
    ],
)
def test_a_backout_removes_only_the_puts_of_its_unit_of_work(end):
    text = event(put(1), call("Cmit"), put(2), put(3, options=0x4), put(4))
    text += event(put(5), process=2)
    text += event(end, sequence=1) + event(put(6), sequence=2)
    trace = read(text, text)
    assert trace.messages["message_id"].to_pylist() == [bytes([kept]) for kept in (1, 3, 5, 6)]
    assert trace.backed_out.tolist() == [2]
