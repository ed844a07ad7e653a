"""What MQ records: each kind of record gives its rows, and what cannot be used is told."""

import json
from datetime import UTC, datetime

import pytest

from clwl_spark.cli import main
from clwl_spark.mq.attributes import EVENT_FIELDS
from clwl_spark.mq.traffic.activity import normalize_field_name
from clwl_spark.mq.traffic.read import parse_mq_records

CREATED = {"timeStamp": "2026-09-14T08:00:05Z", "epoch": 1789372805}
AT = datetime(2026, 9, 14, 8, 0, 5, tzinfo=UTC)


def event(kind, reason, data, name="Event"):
    return {
        "eventSource": {"objectName": "SYSTEM.ADMIN.EVENT", "queueMgr": "QM1"},
        "eventType": {"name": name, "value": kind},
        "eventReason": {"name": "Some Reason", "value": reason},
        "eventCreation": CREATED,
        "eventData": {"queueMgrName": "QM1", **data},
    }


def channel_event(reason, qualifier=None, **more):
    data = {"channelName": "TO.QM2", **more}
    return event(46, reason, data | ({"reasonQualifier": qualifier} if qualifier else {}))


def statistics(**more):
    times = {"startDate": "2026-09-14", "startTime": "10.00.00", "endDate": "2026-09-14"}
    return {**times, "endTime": "10.15.00", **more}


def span(name, operation="MQPUT", qmgr="QM1", nanos="1789372805000123456", **told):
    words = {
        "messaging.operation.name": operation, "messaging.destination.name": name,
        "messaging.message.id": "0A0B", **told,
    }  # fmt: skip
    kinds = {bool: "boolValue", int: "intValue", str: "stringValue"}
    attributes = [
        {"key": key, "value": {kinds[type(x)]: str(x) if type(x) is int else x}}
        for key, x in words.items()
    ]
    spans = [{"name": f"{operation} {name}", "startTimeUnixNano": nanos, "attributes": attributes}]
    service = {"attributes": [{"key": "service.name", "value": {"stringValue": qmgr}}]}
    return {"resourceSpans": [{"resource": service, "scopeSpans": [{"spans": spans}]}]}


def values(*documents):
    found = parse_mq_records("\n".join(map(json.dumps, documents)))
    assert not found.refused
    return [(x.table, x.values) for _, x in found.records]


@pytest.mark.parametrize(
    ("reason", "qualifier", "status"),
    [
        (2282, None, "RUNNING"),
        (2295, None, "STARTING"),
        (2296, None, "STARTING"),
        (2283, "Channel Stopped Ok", "INACTIVE"),
        (2283, "Channel Stopped Error", "INACTIVE"),
        (2283, "Channel Stopped Retry", "RETRYING"),
        (2283, "Channel Stopped Disabled", "STOPPED"),
        (2279, "Channel Stopped Disabled", "STOPPED"),
    ],
)
def test_a_channel_event_gives_a_status_event(reason, qualifier, status):
    ((table, row),) = values(channel_event(reason, qualifier))
    assert table == "status_events"
    assert (row["qmgr"], row["channel"], row["at"], row["status"]) == ("QM1", "TO.QM2", AT, status)


@pytest.mark.parametrize("reason", [2001, 2051, 2085, 2087, 2092, 2196])
def test_a_put_that_failed_is_an_observed_route_with_its_reason(reason):
    ((table, row),) = values(event(44, reason, {"queueName": "ORDERS", "objectQMgrName": "QM9"}))
    assert table == "observed_routes"
    assert (row["object_name"], row["object_qmgr"], row["reason"]) == ("ORDERS", "QM9", reason)
    assert row["put_time"] == AT


def test_statistics_give_counts_only_for_cluster_senders_and_queues():
    channels = [
        {"channelName": "TO.QM2", "channelType": "Clussdr", "remoteQueueMgrName": "QM2", "msgs": 7},
        {"channelName": "CLIENTS", "channelType": "Svrconn", "msgs": 9},
    ]
    queues = [{"queueName": "ORDERS", "puts": [3, 4], "put1s": [0, 1]}]
    found = values(
        event(166, 0, statistics(chlStatisticsData=channels)),
        event(165, 0, statistics(queueStatisticsData=queues)),
    )
    assert [(x["object_type"], x["object_name"], x["messages"]) for _, x in found] == [
        ("CHANNEL", "TO.QM2", 7), ("QUEUE", "ORDERS", 8)
    ]  # fmt: skip
    assert {x["from_time"].when for _, x in found} == {datetime(2026, 9, 14, 10)}  # noqa: DTZ001


def test_a_put_span_gives_a_message_and_its_observed_route():
    resolved = {"messaging.ibmmq.destination.resolved_qmgr_name": "QM2"}
    xmitq = {"messaging.ibmmq.destination.transmission_queue": "XMIT.QM2"}
    put = span("ORDERS", **resolved, **xmitq, **{"messaging.message.body.size": 20})
    (_, message), (_, route) = values(put, span("ORDERS", "MQGET"))
    assert (message["qmgr"], message["object_name"], message["msg_length"]) == ("QM1", "ORDERS", 20)
    assert message["put_time"] == AT.replace(microsecond=123)
    assert message["message_id"] == route["message_id"] == b"\n\x0b"
    assert (route["dest_qmgr"], route["xmitq"], route["reason"]) == ("QM2", "XMIT.QM2", 0)
    wrapped = span("ORDERS", **xmitq, **{"messaging.ibmmq.message.original_message_id": "0C"})
    assert [x["message_id"] for _, x in values(wrapped)] == [b"\x0c"] * 2
    failed = {"messaging.ibmmq.application.reason_code": "MQRC_UNKNOWN_OBJECT_NAME"}
    ((table, row),) = values(span("NOWHERE", **failed))
    assert (table, row["reason"]) == ("observed_routes", 2085)


def test_amqsevt_field_names_match_the_mq_constants_of_configuration_events():
    def field_of(constant):
        _, *words = constant.replace("_Q_", "_QUEUE_", 1).split("_")
        return words[0].lower() + "".join(x.title() for x in words[1:])

    for constants in EVENT_FIELDS.values():
        for constant in constants:
            assert normalize_field_name(field_of(constant)) == normalize_field_name(constant)


def test_invalid_records_are_rejected_with_their_lines_and_the_others_are_read():
    good = json.dumps(channel_event(2282))
    bad = event(46, 2282, {})
    later = json.dumps(bad, indent=1)
    found = parse_mq_records(f"{good}\n{later}\n[1]\n{good}\n" + good[:40])
    assert len(found.records) == 2
    lines = later.count("\n") + 1
    assert [(line, why) for line, _, why in found.refused] == [
        (2, "the MQ event or statistics record has no channelName field, which is required"),
        (2 + lines, "this JSON value is not an MQ record: expected an object, as from amqsevt"),
        (4 + lines, "invalid or truncated JSON, on this line or a later one"),
    ]
    documents = [event(164, 0, {}, "Statistics MQI"), event(43, 2368, {}, "Config Event")]
    blocked = event(46, 2577, {"connectionName": "10.0.0.7"}, "Channel Event")
    needless = parse_mq_records("\n".join(map(json.dumps, [*documents, blocked]))).needless
    assert dict(needless) == {
        "Statistics MQI, Some Reason": 1,
        "Config Event, Some Reason": 1,
        "Channel Event, Some Reason": 1,
    }


@pytest.mark.full
def test_each_kind_of_record_is_loaded_once_into_its_table(lake, tmp_path, capsys):
    folder = tmp_path / "records"
    folder.mkdir()
    counted = statistics(qStatisticsData=[{"queueName": "ORDERS", "puts": 3, "put1s": 0}])
    documents = [channel_event(2282), event(44, 2085, {"queueName": "X"}), event(165, 0, counted)]
    (folder / "events.json").write_text("\n".join(map(json.dumps, documents)))
    (folder / "spans.json").write_text(json.dumps(span("ORDERS")) + "\n")
    words = ["load", str(folder), "--lake", lake.root, "--json"]
    assert main(words) == 0
    first = json.loads(capsys.readouterr().out)
    assert first["rows"] == {"observed_routes": 2, "status_events": 1, "messages": 1}
    assert [x["reason"] for x in first["rejects"]] == [
        "the timestamps have no time zone: use --time-zone"
    ]
    (row,) = lake.read("status_events").collect()
    assert (row.channel, row.status, row.source) == (
        "TO.QM2", "RUNNING", f"{folder}/events.json:1"
    )  # fmt: skip
    assert main(words) == 0
    again = json.loads(capsys.readouterr().out)
    assert (again["known"], again["written"]) == (2, False)
    assert lake.read("observed_routes").count() == 2
    (folder / "counts.json").write_text(json.dumps(documents[2]))
    assert main([*words, "--time-zone", "Europe/Paris"]) == 0
    (row,) = lake.read("observed_counts").collect()
    assert row.from_time.astimezone(UTC) == datetime(2026, 9, 14, 8, tzinfo=UTC)


@pytest.mark.full
def test_spans_of_exports_that_overlap_count_once(lake, tmp_path, capsys):
    def loaded(*exports, fraction=123456):
        for seconds in exports:
            spans = (span("ORDERS", nanos=f"17893728{x:02}{fraction:09}") for x in seconds)
            (folder / f"{seconds}.json").write_text("\n".join(map(json.dumps, spans)))
        assert main(["load", str(folder), "--lake", lake.root, "--json"]) == 0
        told = json.loads(capsys.readouterr().out)
        return told["repeated"], *(told["rows"].get(x, 0) for x in ("messages", "observed_routes"))

    (folder := tmp_path / "spans").mkdir()
    assert loaded((1, 2, 2), (2, 3)) == (2, 3, 3)
    assert loaded((3, 1), (3, 4)) == (3, 1, 1)
    assert [x["put_time"].second for x in lake.rows("messages")].count(2) == 1
    assert loaded((5, 5), fraction=1_000_000) == (0, 2, 2)
