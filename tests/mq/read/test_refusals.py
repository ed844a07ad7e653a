"""A DISPLAY that MQ refused is unknown; one that found nothing is empty."""

import json

import pytest
from mq.read.mqsc_texts import clusqmgr, one, session
from support.estates.readings import apply_changes, read_text, read_texts

from clwl_spark.mq.read.texts import parse_file

DENIED = "AMQ8135E: Not authorized."
SEEN = clusqmgr("CLUSQMGR(QM2)", "CHANNEL(TO.QM2)", "CLUSTER(K)", "STATUS(RUNNING)")
HTTP_ERROR = json.dumps({"error": [{"msgId": "MQWB0104E", "message": "MQWB0104E: Log in first."}]})


def asked(command, *output):
    return session("QM1", f"     1 : {command}", *output)


def reply(*reasons):
    items = [{"completionCode": 2, "reasonCode": x, "message": ["It failed."]} for x in reasons]
    return json.dumps({"commandResponse": items, "overallReasonCode": 3008})


def views(reading):
    return {x["table"]: x["whole"] for x in reading.rows["views"]}


@pytest.mark.parametrize(
    ("text", "unknown"),
    [
        (asked("DISPLAY CHSTATUS(*)", DENIED), ["channel_status"]),
        (asked("dis qc(*)", "AMQ8416E: MQSC timed out waiting for a response."), ["queues"]),
        (asked("DISPLAY CLUSQMGR(*)", SEEN, DENIED), ["cluster_channels"]),
        (asked("DISPLAY SUB(*)", "AMQ8101S: IBM MQ error (893) has occurred."), ["subscriptions"]),
        (asked("DISPLAY AUTHINFO(*)", DENIED), []),
        (session("QM1", DENIED), []),
        ("DISPLAY TOPIC(*)\nCSQ9016E %QM1 ' DISPLAY' command request not authorized", ["topics"]),
        (reply(2035), []),
        (reply(2035, 3008), []),
        (HTTP_ERROR, []),
        (f"$ curl https://mq.example/ibmmq/rest/v2/admin/qmgr\n{HTTP_ERROR}\n" + asked("END"), []),
    ],
)
def test_a_refusal_is_one_reject_and_leaves_the_view_unknown(text, unknown):
    reading = read_text(text, "capture", "QM1")
    (reject,) = reading.rejects
    assert "refused" in reject.reason
    assert views(reading) == dict.fromkeys(unknown, False)


@pytest.mark.parametrize(
    "text",
    [
        asked("DISPLAY QCLUSTER(*)", "AMQ8147E: IBM MQ object * not found."),
        asked("DISPLAY CHSTATUS(*)", "AMQ8420: Channel Status not found."),
        reply(2085),
        reply(3065, 3008),
        "CSQM412I QM1 CHANNEL(SYSTEM.DEF.CLUSRCVR) CHLTYPE(CLUSRCVR) QSGDISP(QMGR)",
    ],
)
def test_an_empty_answer_is_noted_and_not_rejected(text):
    reading = parse_file(text, "capture")
    assert (reading.rejects, reading.error) == ((), "")
    assert reading.needless


def test_a_failed_definition_or_a_typing_error_is_not_a_refused_display():
    texts = [asked("DEFINE QLOCAL(A)", DENIED), asked("DIS QL(", "AMQ8405I: Syntax error.")]
    reading = read_texts([("a", texts[0]), ("b", texts[1])])
    assert (reading.rejects, views(reading)) == ([], {})


def test_a_whole_view_in_another_file_outweighs_a_refusal():
    refused, whole = asked("DIS CLUSQMGR(*)", DENIED), asked("DIS CLUSQMGR(*)", SEEN)
    assert views(read_texts([("a", whole), ("b", refused)])) == {"cluster_channels": True}


def test_later_output_ends_a_refusal():
    base = read_text(asked("DISPLAY CHSTATUS(*)", DENIED), "a").rows
    changes = apply_changes(base, session("QM1", SEEN), "b", "QM1")
    assert changes.deleted == {"views": [("QM1", "channel_status")]}


@pytest.mark.parametrize("prefix", ["SYSTEM.TEMPQMGR.", "SYSTEM.TEMPUUID."])
def test_a_temporary_name_gives_only_a_channel_status(prefix):
    name = f"{prefix}host(1414)"
    shown = clusqmgr(f"CLUSQMGR({name})", "CHANNEL(TO.FR)", "CLUSTER(K)", "STATUS(RETRYING)")
    reading = read_text(session("QM1", shown), "f")
    assert (reading.rejects, reading.rows["cluster_channels"]) == ([], [])
    assert one(reading, "channel_status")["remote_qmgr"] == name


def test_runmqsc_output_in_a_reply_inside_a_log_is_read():
    answer = json.dumps({"commandResponse": [{"completionCode": 0, "text": [SEEN]}]})
    reading = read_text(f"$ curl https://mq.example/admin/action/qmgr/QM1/mqsc\n{answer}\n", "log")
    assert one(reading, "cluster_channels")["qmgr"] == "QM2"


def test_codes_may_be_strings():
    items = [
        {"completionCode": "0", "parameters": {"queue": "A", "type": "QLOCAL"}},
        {"completionCode": "2", "reasonCode": "2085"},
    ]
    reading = read_text(json.dumps({"commandResponse": items}), "f", "QM1")
    assert (one(reading, "queues")["queue"], reading.rejects) == ("A", [])
