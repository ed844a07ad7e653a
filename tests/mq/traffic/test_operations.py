"""Activity trace before it is made into puts: amqsact's text, and the operations of an event."""

import pytest

from clwl_spark.mq.read.records import UnreadableText
from clwl_spark.mq.traffic.activity import (
    FIELDS,
    OperationKind,
    Operations,
    add_operations,
    normalize_field_name,
    parse_amqsact,
)
from clwl_spark.mq.traffic.records import RecordError

START = "MonitoringType: MQI Activity Trace\n"
RULE = "=" * 40


def taken(*operations, **data):
    found = Operations()
    told = {"queueMgrName": "QM1", "activityTrace": list(operations), **data}
    add_operations({"eventData": told}, 7, found)
    return found


def fields(row):
    return {x: y for x, y in zip(FIELDS, row[3:], strict=True) if y is not None}


@pytest.mark.parametrize(
    ("field", "spellings"),
    [
        ("objectqmgr", ["objectQueueMgrName", "Object_Q_mgr_name", "MQCACF_OBJECT_Q_MGR_NAME"]),
        ("reasoncode", ["reasonCode", "Reason Code", "Reason"]),
        ("resolvedlocalqname", ["resolvedLocalQueueName", "Resolved_local_Q_name"]),
        ("remoteqmgr", ["xqhRemoteQueueMgr", "MQCACF_XQH_REMOTE_Q_MGR"]),
    ],
)
def test_a_field_is_the_same_in_the_spellings_of_all_tools(field, spellings):
    assert set(map(normalize_field_name, spellings)) == {field}


@pytest.mark.parametrize(
    ("name", "kind"),
    [
        ("Open", OperationKind.OPEN),
        ("MQXF_CLOSE", OperationKind.CLOSE),
        (8, OperationKind.PUT1),
        ("9", OperationKind.PUT),
        ("MQPUT1", OperationKind.PUT1),
        ({"name": "Put", "value": 9}, OperationKind.PUT),
    ],
)
def test_an_operation_is_known_by_its_name_or_by_its_number(name, kind):
    assert [x[0] for x in taken({"operationId": name}).rows] == [kind]


def test_operations_keep_their_places_among_those_that_put_nothing():
    names = ["Connx", "Open", "Get", "MQXF_GET", "Put", "MQCMIT"]
    found = taken(*({"operationId": x} for x in names))
    assert [x[:3] for x in found.rows] == [
        (OperationKind.OPEN, 0, 1),
        (OperationKind.PUT, 0, 4),
        (OperationKind.COMMIT, 0, 5),
    ]
    assert (found.others, found.refused) == ({"MQCONNX": 1, "MQGET": 2, "MQCMIT": 1}, [])


def test_what_is_no_operation_is_told_and_the_rest_is_taken():
    found = taken("Put", {"operationId": "Fly"}, {"hobj": 2}, {"operationId": "Put"})
    assert [(line, text) for line, text, _ in found.refused] == [(7, "Put"), (7, "Fly"), (7, "")]
    assert len(found.rows) == 1


def test_of_two_fields_that_mean_the_same_the_first_counts_and_bodies_are_left():
    (row,) = taken({"operationId": 9, "hobj": 2, "objectHandle": 3, "messageData": "AB"}).rows
    assert fields(row) == {"operationid": 9, "hobj": 2}


@pytest.mark.parametrize(
    ("correl_id", "is_used"), [("414D514301", True), ("414D512001", False), ("00", False)]
)
def test_the_correl_id_is_the_connection_unless_it_is_a_subscriptions(correl_id, is_used):
    assert taken(Correl_id=correl_id).events[0].is_connection == is_used


def test_a_connection_without_an_identifier_is_told_by_its_process_and_thread():
    (named,) = taken(connectionId="0a0b", processId=1).events
    assert (named.connection, named.is_connection) == ("0A0B", True)
    events = [taken(processId=x, threadId=y).events[0] for x, y in [(1, 23), (12, 3), (1, 24)]]
    assert len({x.connection for x in events}) == 3
    assert not any(x.is_connection for x in events)


@pytest.mark.parametrize(
    ("kind", "by_cluster"),
    [("MQCHT_CLUSRCVR", True), (8, True), ({"name": "Clusrcvr"}, True), ("Svrconn", False)],
)
def test_a_cluster_receiver_is_known_by_its_type(kind, by_cluster):
    assert taken(channelType=kind).events[0].by_cluster is by_cluster


@pytest.mark.parametrize(
    ("data", "why"),
    [
        ({"queueMgrName": " "}, "queueMgrName field is missing"),
        ({"connectionId": "\ud800"}, "not valid Unicode text"),
        ({"sequenceNumber": -1}, "sequenceNumber -1 is out of range"),
        ({"SeqNumber": 2**31}, "sequenceNumber 2147483648 is out of range"),
        ({"sequenceNumber": "first"}, "is not an integer"),
        ({"activityTrace": {}}, "must be a JSON list"),
    ],
)
def test_an_event_that_lacks_what_all_its_operations_need_is_refused(data, why):
    with pytest.raises(RecordError, match=why):
        taken({"operationId": "Put"}, **data)


def data_of(*lines):
    (piece,) = parse_amqsact(START + "\n".join([*lines, RULE, "", ""]))
    return piece.item["eventData"]


def test_fields_of_verbose_text_are_of_the_event_until_an_operation_begins():
    data = data_of(
        "QueueManager: 'QM1'",
        "MQI Operation: 0",
        "  Operation Id: MQXF_PUT",
        "    Object_name: 'OF.A.DISTRIBUTION.LIST'",
        "  Object_name: 'A: B'",
        "  Object_name: 'SECOND'",
        "MQI Operation: 1",
        "  Object_name: ''",
    )
    assert data["QueueManager"] == "QM1"
    assert data["activityTrace"] == [
        {"Operation Id": "MQXF_PUT", "Object_name": "A: B"},
        {"Object_name": ""},
    ]


def test_bytes_over_several_lines_are_one_value_without_the_text_beside_them():
    data = data_of(
        "ConnectionId:",
        "00000000:  414D 5143 514D 3120 2020 2020 2020 2020  'AMQCQM1         '",
        "00000010:  4142 43                                  'ABC             '",
    )
    assert bytes.fromhex(data["ConnectionId"]) == b"AMQCQM1         ABC"


def test_a_line_of_terse_text_is_an_operation_and_a_dash_is_no_handle():
    data = data_of(
        RULE,
        " Tid Date       Time      Operation    CompCode  MQRC  HObj (ObjName)",
        " 001 2026-09-14 08:00:00  MQXF_CONNX   MQCC_OK   0000  -",
        " 001 2026-09-14 08:00:01  MQXF_PUT     MQCC_FAILED 2051  2 (A(1))",
    )
    names = ("operationId", "reasonCode", "hobj", "objectName")
    assert [tuple(map(x.get, names)) for x in data["activityTrace"]] == [
        ("MQXF_CONNX", "0000", None, None),
        ("MQXF_PUT", "2051", "2", "A(1)"),
    ]


@pytest.mark.parametrize(
    ("before", "why"),
    [
        ("Subscribing to the activity trace topic:\n  '$SYS/MQ'\n", []),
        ("$ amqsact -m QM1\n", ["this text is not an amqsact record"]),
        (f"{START}{RULE}\n Tid Date\n", ["the amqsact record is incomplete"]),
    ],
)
def test_what_stands_before_a_record_does_not_cost_it(before, why):
    *others, last = parse_amqsact(f"{before}{START}{RULE}\n\n")
    assert [x.item.reason for x in others] == why
    assert (last.offset, isinstance(last.item, UnreadableText)) == (len(before), False)
