"""Probes of dspmqrte and dspmqrtj: which operations are puts, and which send took each away."""

from datetime import UTC, datetime

import pytest

from clwl_spark.mq.traffic import probes
from clwl_spark.mq.traffic.probes import probe_items, probe_records
from clwl_spark.mq.traffic.records import InvalidRecord, RecordError, SkippedRecord


def operation(kind, qmgr, **fields):
    told = {"QMgrName": qmgr, **fields}
    return f" OperationType: {kind}\n" + "".join(f"  {x}: '{y} '\n" for x, y in told.items())


def put(qmgr, to, **fields):
    return operation("Put", qmgr, QName="A", RemoteQMgrName=to, **fields)


def send(qmgr, channel):
    return operation("Send", qmgr, ChannelName=channel)


def routes(operations, *names):
    return [tuple(map(x.values.get, names)) for _, x in probe_items("".join(operations))]


def test_each_put_on_the_way_has_the_channel_and_the_names_of_its_own_hop():
    way = [
        put("QM1", "GATE", ResolvedQName="X1", RemoteQName="B"),
        send("QM1", "TO.GATE"),
        operation("Receive", "GATE", ChannelName="TO.GATE"),
        put("GATE", "QM3", ResolvedQName="X2", RemoteQName="C"),
        send("GATE", "TO.QM3"),
        put("QM3", "", ResolvedQName="D"),
    ]
    assert routes(way, "qmgr", "dest_qmgr", "channel", "xmitq", "resolved_object") == [
        ("QM1", "GATE", "TO.GATE", "X1", "B"),
        ("GATE", "QM3", "TO.QM3", "X2", "C"),
        ("QM3", "QM3", None, None, "D"),
    ]


@pytest.mark.parametrize(
    ("later", "channel"),
    [
        ([], None),
        ([put("QM1", "QM3"), send("QM1", "TO.QM3")], None),
        ([send("QM7", "OTHER"), send("QM1", "TO.QM2")], "TO.QM2"),
        ([send("", "TO.QM2")], "TO.QM2"),
        ([send("QM1", "")], None),
    ],
    ids=["none", "the next probe's", "another's first", "nameless", "without channel"],
)
def test_a_put_takes_no_send_of_another_probe_or_queue_manager(later, channel):
    assert routes([put("QM1", "QM2"), *later], "channel")[0] == (channel,)


def test_a_probe_does_not_copy_the_operations_of_all_later_ones(monkeypatch):
    copied = []
    monkeypatch.setattr(
        probes, "_sending_channel", lambda _, later: copied.append(isinstance(later, list))
    )
    routes([put("QM1", "QM2"), send("QM1", "TO.QM2")] * 2)
    assert copied == [False, False]


def test_a_put_that_names_its_own_queue_manager_stays():
    way = [put("QM1", "QM1", ResolvedQName="B"), send("QM1", "TO.QM2")]
    assert routes(way, "dest_qmgr", "resolved_object", "channel", "xmitq") == [
        ("QM1", "B", None, None)
    ]


@pytest.mark.parametrize(
    ("feedback", "reason", "destination"),
    [
        ("None", 0, "QM1"),
        ("0", 0, "QM1"),
        ("MQFB_NOT_DELIVERED", 0, "QM1"),
        ("284", 0, "QM1"),
        ("PutInhibited", 2051, None),
        ("2001", 2001, None),
    ],
)
def test_feedback_tells_whether_a_probe_arrived(feedback, reason, destination):
    way = [operation("Discard", "QM1", QName="A", Feedback=feedback)]
    assert routes(way, "reason", "dest_qmgr") == [(reason, destination)]


@pytest.mark.parametrize("feedback", ["282", "2000", "3000", "MaxActivities"])
def test_feedback_that_is_no_mqrc_leaves_the_reason_open(feedback):
    assert routes([operation("Discard", "QM1", Feedback=feedback)], "reason") == [(None,)]


@pytest.mark.parametrize("feedback", ["282", "MaxActivities", "NotForwarded", "NewReason"])
@pytest.mark.parametrize("remote_qmgr", ["", "QM2"])
def test_a_probe_discarded_for_an_unknown_reason_has_no_destination(feedback, remote_qmgr):
    discard = operation("Discard", "QM1", RemoteQMgrName=remote_qmgr, Feedback=feedback)
    assert routes([discard], "reason", "dest_qmgr") == [(None, None)]


def test_a_topic_string_is_the_object_of_a_publication():
    way = [put("QM1", "", TopicString="it's: news")]
    assert routes(way, "object_type", "object_name") == [("TOPIC", "it's: news")]


def test_a_moment_or_an_identifier_that_cannot_be_read_is_null_and_the_put_counts():
    way = [put("QM1", "", MsgId="0A0", OperationDate="2026-09-14")]
    assert routes(way, "qmgr", "message_id", "put_time") == [("QM1", None, None)]


def test_a_put_of_no_queue_manager_is_told_with_its_line():
    (line, refused), (last, _) = probe_items("Activity:\n" + put("", "") + put("QM1", ""))
    assert (line, last) == (2, 6)
    assert refused == InvalidRecord(
        "OperationType: Put",
        "the put in the dspmqrte output does not name its queue manager (no QMgrName), "
        "so the start of the route is unknown",
    )


def test_output_without_a_put_is_said_to_be_so():
    found = list(probe_items(send("QM1", "C") + operation("Discard", "")))
    assert found == [(1, SkippedRecord("dspmqrte output without a put"))]


def of_json(*operations, **summary):
    document = {"summary": summary, "activities": [{"operations": list(operations)}]}
    return [x.values for x in probe_records(document)]


@pytest.mark.parametrize("words", ["-m QM1 -q A", "--q=A -msgCount=3 --m=QM1", "-m 'QM1' -q 'A'"])
def test_the_commands_options_tell_the_put_however_they_are_written(words):
    (row,) = of_json(parameters=words, finalQueueManager="QM2", channelCount=1)
    assert (row["qmgr"], row["object_name"], row["dest_qmgr"]) == ("QM1", "A", "QM2")


def test_a_summary_of_several_channels_gives_no_destination_of_the_first_hop():
    (row,) = of_json(parameters="-m QM1 -q A", finalQueueManager="QM3", channelCount=2)
    assert (row["qmgr"], row["reason"], row["dest_qmgr"]) == ("QM1", 0, None)


def test_a_put_that_is_shown_goes_before_the_command_and_has_its_moment_in_utc():
    details = {"queueManager": "QM5", "objectType": "topic", "objectName": "news"}
    shown = {"operation": "MQPUT", "epochMilliSec": 1_001, "details": details}
    (row,) = of_json(shown, parameters="-m QM1 -q A", finalQueueManager="QM2")
    assert (row["qmgr"], row["object_type"], row["object_name"]) == ("QM5", "TOPIC", "news")
    assert row["put_time"] == datetime(1970, 1, 1, 0, 0, 1, 1_000, tzinfo=UTC)
    with pytest.raises(RecordError, match="epochMilliSec 'soon' is not a valid timestamp"):
        of_json({**shown, "epochMilliSec": "soon"})
