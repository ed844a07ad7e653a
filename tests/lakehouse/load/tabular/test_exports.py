"""Exports of logs and tools: what has one meaning is read, and what has two is rejected."""

import json

import pytest
from lakehouse.load.tables_of_puts import AT, column, rejected, table


def record(**fields):
    return json.dumps({"timestamp": AT, **fields}) + "\n"


def calls(header, *values):
    return f"time,qmgr,queue,{header}\n" + "".join(
        f"{AT},A,Q{x},{y}\n" for x, y in enumerate(values)
    )


@pytest.mark.parametrize(
    ("text", "option"),
    [
        (record(qmgr="A", target="Q", response={"queue": "R"}), "object_name="),
        (record(qmgr="A", deadLetter={"queue": "R"}), "object_name="),
        (record(qmgr="A", target="Q", worker={"queue": "R"}), "object_name=target"),
        (record(sender="A", queue="Q", destination={"qmgr": "B"}), "qmgr="),
        (calls("Queue Name", "R"), "object_name=Queue Name"),
        (calls("verb", "Put", "Get"), "operation=verb"),
        (record(qmgr="A", destination="PARIS"), "object_name=destination"),
    ],
)
def test_a_doubtful_field_is_not_guessed(text, option):
    file = table(text)
    assert not file.rows
    assert option in file.rejects[0].reason


@pytest.mark.parametrize(
    "text",
    [
        record(source={"qmgr": "A"}, destination={"qmgr": "B", "queue": "Q0"}),
        record(qmgr="A", request={"queue": "Q0"}, response={"queue": "R"}),
        f"@timestamp,qmgr.keyword,mq.queue.keyword,mq.queue\n{AT},A,Q0,Q0\n",
        calls("Queue Name", "Q0"),
        calls("object_qmgr,bind", "(empty),(empty)"),
        calls("scope,via", "production,gateway"),
    ],
)
def test_a_file_with_one_meaning_is_read(text):
    names = ("qmgr", "object_name", "object_qmgr", "scope")
    assert [column(table(text), x) for x in names] == [["A"], ["Q0"], [None], [None]]


def test_a_real_scope_is_read_and_a_missing_queue_is_rejected():
    file = table(calls("scope", "QMGR", "sometimes") + f"{AT},A,(empty),ALL\n")
    assert (column(file, "scope"), rejected(file)) == (["QMGR"], [3, 4])


@pytest.mark.parametrize(
    ("header", "values", "puts"),
    [
        ("operation", "MQOPEN MQPUT MQGET MQPUT1 MQCLOSE", [1, 3]),
        ("Aufruf", "MQXF_GET MQXF_PUT", [1]),
        ("operation", "Put Get", [0]),
        ("action", "MQOPEN MQPUT", [1]),
        ("messaging.operation", "receive publish", [1]),
        ("operation", "MQGET", []),
        ("operation", "createOrder getPrice get", [0, 1, 2]),
        ("verb", "GET POST PUT", [0, 1, 2]),
    ],
)
def test_only_puts_are_loaded(header, values, puts):
    file = table(calls(header, *values.split()))
    assert column(file, "object_name") == [f"Q{x}" for x in puts]
    assert sum(x.rows for x in file.warnings) == len(values.split()) - len(puts)
    assert not file.rejects


def test_business_words_under_a_vague_name_drop_no_row():
    file = table(calls("action", "OPEN", "SEND", "CLOSE"))
    assert column(file, "object_name") == ["Q0", "Q1", "Q2"]
    assert "operation=action" in file.warnings[0].message


def test_an_unknown_call_is_rejected_unless_the_column_is_unmapped():
    text = calls("operation", "MQPUT", "MQPTU", "MQGET")
    assert rejected(table(text)) == [3]
    assert len(column(table(text, fields={"operation": ""}), "qmgr")) == 3


def test_a_put_without_a_handle_belongs_to_no_open():
    assert column(table(calls("Operation,Hobj", "MQPUT1,2", "MQPUT,2")), "open_id") == [None, 2]
    assert column(table(calls("Hobj", 0, -1, 2)), "open_id") == [None, None, 2]
    assert column(table(calls("open_id", 0)), "open_id") == [0]


@pytest.mark.parametrize(
    ("header", "value"),
    [
        ("time", "46279.37501157"),
        ("date", "46279,37501157"),
        ("date;time", "46279;09:00:01"),
        ("date;time", "46279;0.37501157"),
    ],
)
def test_excel_serial_dates_are_local_times(header, value):
    text = f"qmgr;queue;{header}\nA;Q;{value}\n"
    file = table(text, zone="Europe/Paris")
    assert [x.isoformat() for x in column(file, "put_time")] == ["2026-09-14T07:00:01+00:00"]
    assert len(file.warnings) == 1
    assert "--time-zone" in table(text, zone=None).rejects[0].reason
