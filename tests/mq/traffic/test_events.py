"""Events and statistics, of amqsevt and of amqsmon, with fields left out, padded or wrong."""

import json
from datetime import UTC, datetime

import pytest

from clwl_spark.mq.attributes import EVENT_FIELDS, KEYWORDS, OBJECT_TABLES
from clwl_spark.mq.traffic.events import event_records, monitoring_items
from clwl_spark.mq.traffic.read import parse_mq_records
from clwl_spark.mq.traffic.records import InvalidRecord, RecordError, SkippedRecord

TIMES = {
    "startDate": "2026-09-14",
    "startTime": "23.45.00",
    "endDate": "2026-09-15",
    "endTime": "00.15.00",
}


def rows(kind, reason, data, **outer):
    document = {
        "eventSource": {"queueMgr": "SOURCE"},
        "eventType": {"value": kind},
        "eventReason": {"name": "Its Name", "value": reason},
        "eventCreation": {"epoch": 86_400},
        "eventData": data,
    }
    return [x.values for x in event_records(document | outer)]


def counted(kind, group, entries, **times):
    data = {"queueMgrName": "QM1", **TIMES, **times, group: entries}
    return parse_mq_records(json.dumps({"eventType": {"value": kind}, "eventData": data}))


def test_a_channel_event_tells_type_and_other_end_without_padding():
    data = {"channelName": "TO.QM2  ", "channelType": "Clussdr", "remoteQueueMgrName": "QM2 "}
    data |= {"queueMgrName": "QM1   ", "reasonQualifier": "Channel Stopped Retry"}
    assert rows(46, 2283, data) == [
        {
            "qmgr": "QM1",
            "channel": "TO.QM2",
            "at": datetime(1970, 1, 2, tzinfo=UTC),
            "chltype": "CLUSSDR",
            "remote_qmgr": "QM2",
            "status": "RETRYING",
            "reason": "Channel Stopped Retry",
            "origin": "UNSTATED",
        }
    ]


def test_what_an_events_data_leave_blank_is_taken_from_its_head_or_is_null():
    (row,) = rows(46, 2279, {"channelName": "C", "queueMgrName": " ", "remoteQueueMgrName": " "})
    assert (row["qmgr"], row["reason"], row["status"]) == ("SOURCE", "Its Name", "STOPPED")
    assert (row["chltype"], row["remote_qmgr"]) == (None, None)


@pytest.mark.parametrize(
    ("outer", "why"),
    [
        ({"eventSource": "QM1"}, "has no queueMgrName"),
        (
            {"eventCreation": {"timeStamp": "2026-09-14T08:00:00Z"}},
            "eventCreation.epoch is missing or invalid",
        ),
        ({"eventCreation": {"epoch": 10**30}}, "eventCreation.epoch is missing or invalid"),
        ({"eventReason": "Channel Started"}, "eventReason has no numeric value"),
    ],
)
def test_an_event_without_its_whose_when_or_why_is_refused(outer, why):
    with pytest.raises(RecordError, match=why):
        rows(46, 2282, {"channelName": "C"}, **outer)


@pytest.mark.parametrize(
    ("kind", "reason"),
    [(44, 2016), (44, 2411), (45, 2224), (46, 2234), (46, 2552), (46, 2537), (99, 2412)],
    ids=[
        "get inhibited",
        "logger",
        "depth high",
        "auto-definition",
        "TLS warning",
        "client limit",
        "command",
    ],
)
def test_an_event_of_neither_a_failed_put_nor_a_status_gives_no_row(kind, reason):
    assert rows(kind, reason, {"queueName": "A", "channelName": "C"}) == []


def test_a_tls_error_without_a_channel_name_is_skipped():
    assert rows(46, 2371, {"connectionName": "scanner.example"}) == []


@pytest.mark.parametrize(
    ("data", "put"),
    [
        ({"queueName": "A", "objectQmgrName": "QM9 "}, ("QUEUE", "A", "QM9")),
        ({"queueName": "A", "objectQueueMgrName": "QM9"}, ("QUEUE", "A", "QM9")),
        ({"queueName": " ", "objectName": "B"}, ("QUEUE", "B", "")),
        ({"topicString": "news/today"}, ("TOPIC", "news/today", "")),
    ],
)
def test_a_put_that_failed_is_to_a_queue_or_to_a_topic_string(data, put):
    (row,) = rows(44, 2085, data)
    assert (row["object_type"], row["object_name"], row["object_qmgr"]) == put


def test_queue_full_is_a_failed_put_to_its_base_object():
    (row,) = rows(45, 2053, {"baseObjectName": "ORDERS"})
    assert (row["object_name"], row["reason"]) == ("ORDERS", 2053)


@pytest.mark.parametrize(
    ("call", "options", "puts"), [("Open", 0x2010, 1), ("Open", 0x2002, 0), ("Sub Dest", 0x10, 0)]
)
def test_not_authorized_is_a_failed_put_only_for_an_open_for_output(call, options, puts):
    data = {"reasonQualifier": f"{call} Not Authorized", "openOptions": {"options": options}}
    assert len(rows(44, 2035, data | {"queueName": "ORDERS"})) == puts


def test_each_modelled_attribute_of_a_definition_has_an_event_field():
    tables = OBJECT_TABLES.keys() - {"subscriptions"}
    keywords = {keyword for table in tables for keyword in KEYWORDS[table].values()}
    not_in_definitions = {"SUSPEND", "QMTYPE", "CLSTATE", "STATUS", "UNIFORMCL"}
    assert keywords - not_in_definitions == EVENT_FIELDS.keys()


@pytest.mark.parametrize(
    ("data", "columns"),
    [
        (
            {"objectType": "Queue", "queueName": "Q", "queueType": "Local", "maxQueueDepth": 7,
             "inhibitGet": "Get Inhibited", "triggerControl": "Off", "scope": "Queue Mgr",
             "streamQueueQos": "Must Dup"},
            {"qtype": "QLOCAL", "maxdepth": 7, "qget": "DISABLED", "triggered": None, "qscope": "",
             "strmqos": "MUSTDUP"},
        ),
        (
            {"objectType": "Queue Mgr", "deadLetterQueueName": "DLQ ", "pubsubMode": "Compat"},
            {"deadq": "DLQ", "psmode": "COMPAT"},
        ),
        (
            {"objectType": "Topic", "topicName": "T", "inhibitPub": "Pub As Parent",
             "clusterPubRoute": "Topic Host", "proxySub": "Proxy Sub Force"},
            {"pub_enabled": None, "clroute": "TOPICHOST", "proxysub": "FORCE"},
        ),
        (
            {"objectType": "Channel", "channelName": "C", "channelType": "Sender",
             "xmitQueueName": "X", "msgExitName": ["a", "b"], "useDeadLetterQueue": "No"},
            {"chltype": "SDR", "xmitq": "X", "msgexit": "a,b", "usedlq": "NO"},
        ),
    ],
)  # fmt: skip
def test_a_configuration_event_sets_the_columns_of_its_object(data, columns):
    (row,) = rows(43, 2368, data)
    assert json.loads(row["attributes"]) == columns


@pytest.mark.parametrize("event_type", [None, float("nan"), ""])
def test_an_event_without_a_type_is_rejected(event_type):
    document = {"eventType": {"value": event_type}, "eventReason": {"value": 2283}, "eventData": {}}
    with pytest.raises(RecordError):
        list(event_records(document))


@pytest.mark.parametrize("spelled", [str, float])
def test_numbers_that_a_log_tool_rewrote_are_read(spelled):
    data = {"objectType": "Queue", "queueType": "Local", "queueName": "Q"}
    data["maxQueueDepth"] = spelled(99)
    (row,) = rows(spelled(43), spelled(2368), data, eventCreation={"epoch": spelled(86_400)})
    assert json.loads(row["attributes"])["maxdepth"] == 99


@pytest.mark.parametrize(
    ("value", "word"), [("Control Q Mgr Start", "STARTONLY"), ("Control Queue Mgr", "QMGR")]
)
def test_a_listeners_control_is_read_with_the_prefix_of_its_constant(value, word):
    (row,) = rows(
        43, 2368, {"objectType": "Listener", "listenerName": "L", "listenerControl": value}
    )
    assert json.loads(row["attributes"]) == {"control": word}


def test_an_idle_queue_is_counted_by_statistics_and_not_by_accounting():
    queues = [{"qName": "IDLE"}, None, {"qName": "BUSY", "puts": ["1", 20], "put1s": 300}]
    data = {**TIMES, "qStatisticsData": queues, "qAccountingData": queues}
    counted = [[(x["object_name"], x["messages"]) for x in rows(y, 0, data)] for y in (165, 168)]
    assert counted == [[("IDLE", 0), ("BUSY", 321)], [("BUSY", 321)]]


def test_an_interval_may_pass_midnight():
    (row,) = rows(165, 0, {**TIMES, "qStatisticsData": [{"qName": "A"}]})
    assert (row["to_time"].when - row["from_time"].when).total_seconds() == 1_800


@pytest.mark.parametrize(
    ("channel", "times", "why"),
    [
        ({"msgs": -1}, {}, "-1 is not a valid count"),
        ({"msgs": [1, 1.5]}, {}, "1.5 is not a valid count"),
        ({"msgs": True}, {}, "True is not a valid count"),
        ({"msgs": 2**63}, {}, "too large for a 64-bit integer"),
        ({"channelName": ""}, {}, "record has no channelName"),
        ({}, {"endTime": None}, "endDate and endTime: "),
    ],
)
def test_statistics_that_count_nothing_that_can_be_are_refused(channel, times, why):
    one = {"channelName": "C", "channelType": "Clussdr", "msgs": 2**63 - 1}
    assert rows(166, 0, {**TIMES, "chlStatisticsData": [one]})[0]["messages"] == 2**63 - 1
    (refused,) = counted(166, "chlStatisticsData", [one | channel], **times).refused
    assert why in refused.reason


@pytest.mark.parametrize(
    ("kind", "group"),
    [(165, "qStatisticsData"), (166, "chlStatisticsData"), (168, "qAccountingData")],
)
def test_a_bad_entry_of_statistics_costs_itself_alone_and_a_bad_interval_is_told_once(kind, group):
    entries = [
        {"qName": name, "channelName": name, "channelType": "Clussdr", "puts": n, "msgs": n}
        for name, n in [("A", 1), ("B", "many"), ("C", 3), ("", 4), ("E", 5)]
    ]
    found = counted(kind, group, entries)
    assert [x.values["object_name"] for _, x in found.records] == ["A", "C", "E"]
    nameless = "channelName" if kind == 166 else "queueName"
    assert [x.reason for x in found.refused] == [
        "B: 'many' is not a valid count of messages",
        f"the MQ event or statistics record has no {nameless} field, which is required",
    ]
    found = counted(kind, group, entries, endTime="late")
    assert (len(found.records), len(found.refused)) == (0, 1)


def report(kind, *lines):
    """Six lines, and those given."""
    head = [f"MonitoringType: {kind}", "QueueManager: 'QM1   '"]
    times = [f"Interval{x[0].upper()}{x[1:]}: '{value}'" for x, value in TIMES.items()]
    return "\n".join([*head, *times, *lines, ""])


def test_a_group_of_amqsmon_has_only_its_own_fields():
    first = ["QueueStatistics: 0", "  QueueName: 'A'", "  PutCount: [1, 2]", "  Put1Count: [4, 8]"]
    second = ["QueueStatistics: 1", "  QName: 'B'", "  PutCount: 5", "  GetCount: [9, 9]"]
    text = "QueueName: 'BEFORE'\n" + report("QueueStatistics", *first, *second)
    names = ("qmgr", "object_name", "messages")
    found = [(line, *map(x.values.get, names)) for line, x in monitoring_items(text)]
    assert found == [(2, "QM1", "A", 15), (2, "QM1", "B", 5)]


def test_a_report_of_amqsmon_that_gives_no_row_says_why_and_the_next_is_read():
    channel = ["ChannelStatistics: 0", "ChannelName: 'C'", "ChannelType: Clussdr"]
    text = report("Weather") + report("MQIAccounting", "PutCount: [1, 1]")
    text += report("ChannelStatistics", *channel, "MsgCount: many")
    text += report("ChannelStatistics", *channel, "RemoteQmgr: 'QM2'", "MsgCount: 3")
    *others, (line, last) = monitoring_items(text)
    assert others == [
        (1, InvalidRecord("MonitoringType: Weather", "unknown MonitoringType")),
        (7, SkippedRecord("MQIAccounting")),
        (14, InvalidRecord("ChannelStatistics", "C: 'many' is not a valid count of messages")),
    ]
    assert (line, last.values["remote_qmgr"], last.values["messages"]) == (24, "QM2", 3)


def test_a_bad_group_of_amqsmon_costs_itself_alone():
    first = ["QueueStatistics: 0", "QueueName: 'A'", "PutCount: many"]
    second = ["QueueStatistics: 1", "QueueName: 'B'", "PutCount: 5"]
    (_, bad), (_, good) = monitoring_items(report("QueueStatistics", *first, *second))
    assert bad == InvalidRecord("QueueStatistics", "A: 'many' is not a valid count of messages")
    assert (good.values["object_name"], good.values["messages"]) == ("B", 5)
