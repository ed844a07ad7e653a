"""SMF 116 in CSV and in JSON: the same rows of both, and a bad line costs no other."""

import csv
import io

import pytest

from clwl_spark.mq.traffic.records import InvalidRecord, Record, RecordError, SkippedRecord
from clwl_spark.mq.traffic.smf import smf_items, smf_records

SESSION = {
    "QMgr": "QML1",
    "Chl_Name": "TO.QM2  ",
    "Type": "ClusSdr",
    "Start (DATE)": "2026/09/14",
    "Start (TIME)": "23:59:59,500000",
    "Stop (DATE)": "2026/09/15",
    "Stop (TIME)": "00:00:01,000000",
    "Msg_All_Count": "42",
    "Remote_QMgr_Or_App": "QM2",
}
TASK = {
    "QMgr": "QML1",
    "Open_Name": "ORDERS",
    "Open (DATE)": "2026/09/14",
    "Open (TIME)": "08:00:00,000000",
    "Close (DATE)": "2026/09/14",
    "Close (TIME)": "08:00:00,000000",
    "Put_Count": "0",
    "Put1_Count": "3",
}


def text(*rows):
    out = io.StringIO()
    csv.writer(out).writerows([rows[0].keys(), *(x.values() for x in rows)])
    return out.getvalue()


def item(row):
    ((_, found),) = smf_items(text(row))
    return found


def test_a_session_is_counted_from_its_start_to_its_stop_as_accounting():
    found = item(SESSION)
    assert (found.values["to_time"].when - found.values["from_time"].when).total_seconds() == 1.5
    assert (found.table, found.kind) == ("observed_counts", "accounting")


@pytest.mark.parametrize(("row", "structure"), [(SESSION, "QCST"), (TASK, "WQ")])
def test_fields_are_known_by_name_in_any_order_and_spelling(row, structure):
    spelt = {"".join(filter(str.isalnum, x)).lower(): y for x, y in reversed(row.items())}
    expected = item(row)
    assert isinstance(expected, Record)
    assert item(spelt) == expected
    assert list(smf_records({"recordType": 116, "structure": structure, **spelt})) == [expected]


def test_a_cell_that_is_kept_from_spreadsheets_is_its_text():
    found = item({**SESSION, "QMgr": '="0001"', "Msg_All_Count": ' ="7 " '}).values
    assert (found["qmgr"], found["messages"]) == ("0001", 7)


@pytest.mark.parametrize(("shown", "name"), [("........", ""), ("  ", ""), ("QM.2", "QM.2")])
def test_points_alone_are_no_name_of_the_other_end(shown, name):
    assert item({**SESSION, "Remote_QMgr_Or_App": shown}).values["remote_qmgr"] == name


def test_a_queue_has_no_other_end_and_may_be_open_for_no_time():
    found = item({**TASK, "Remote_QMgr_Or_App": "QM2"}).values
    assert (found["remote_qmgr"], found["messages"]) == ("", 3)
    assert found["from_time"] == found["to_time"]


@pytest.mark.parametrize(
    ("kind", "expected"),
    [
        ("Cluster Sender", Record),
        ("CLUSSDRB", Record),
        ("ClusRcvr", SkippedRecord),
        ("", SkippedRecord),
    ],
)
def test_a_cluster_sender_is_counted_even_where_it_sent_nothing(kind, expected):
    assert type(item({**SESSION, "Type": kind, "Msg_All_Count": "0"})) is expected


def test_a_task_without_a_put_needs_no_end():
    idle = {**TASK, "Put1_Count": "0", "Close (DATE)": ""}
    assert item(idle) == SkippedRecord("SMF 116 WQ without a put")
    assert list(smf_records({"structure": "WQ", **idle})) == []


@pytest.mark.parametrize(
    ("field", "value", "why"),
    [
        ("Stop (DATE)", "", "the SMF record has no end"),
        ("Stop (DATE)", "2026/09/14", "end time is before its start time"),
        ("Start (TIME)", "", "is not a valid timestamp"),
        ("QMgr", "    ", "the SMF record has no qmgr"),
        ("Msg_All_Count", "-1", "-1 is not a valid count"),
    ],
)
def test_a_session_that_cannot_be_used_is_told_by_its_channel(field, value, why):
    found = item({**SESSION, field: value})
    assert found.text == "QCST TO.QM2"
    assert why in found.reason
    with pytest.raises(RecordError, match=why):
        list(smf_records({"structure": "QCST", **SESSION, field: value}))


def test_rows_have_the_line_that_they_begin_in_behind_whatever_stands_before():
    head, row = text(SESSION).splitlines(keepends=True)
    lines = [head, row.replace("QML1", '"QML1\n"'), "a,b\n", "x" * 200_000 + "\n", row]
    found = [(line, type(x)) for line, x in smf_items("".join(lines))]
    assert found == [(2, Record), (4, InvalidRecord), (5, InvalidRecord), (6, Record)]


def test_names_of_fields_alone_give_nothing():
    assert list(smf_items("")) == list(smf_items(",".join(SESSION))) == []


def test_blank_lines_and_names_of_fields_that_come_again_are_passed_over():
    both = text(SESSION) + "\r\n  \n" + text(SESSION) + "\n"
    assert [(line, type(x)) for line, x in smf_items(both)] == [(2, Record), (6, Record)]
