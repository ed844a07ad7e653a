"""Application activity trace: what queue managers record of puts loads back as it was."""

from datetime import UTC, datetime, timedelta
from zoneinfo import ZoneInfo

import pyarrow as pa
import pytest
from support.mq_output import activity_traces as written

from clwl_spark.errors import UsageError
from clwl_spark.lakehouse.load.records import parts
from clwl_spark.lakehouse.load.records.operations import operations_table
from clwl_spark.lakehouse.load.records.trace_puts import FILE, derive_traced_puts
from clwl_spark.lakehouse.load.unload import unload
from clwl_spark.mq.traffic.read import parse_mq_records

pytestmark = pytest.mark.full

FORMS = {
    "json": written.as_json,
    "json at the left": written.as_raw_json,
    "json_compact": written.as_compact,
    "amqsact": written.as_amqsact,
}


@pytest.mark.slow
def test_bodies_and_users_are_not_stored(lake, load, tmp_path):
    events = written.events_of(puts_of(4))
    for event in events:
        for operation in event["eventData"]["activityTrace"]:
            operation["messageData"] = b"very secret".hex()
    (tmp_path / "trace").write_text(written.as_json(events))
    load(tmp_path / "trace")
    for name in ("messages", "observed_routes", "load_rejects"):
        assert not lake.exists(name) or "secret" not in str(lake.rows(name))
        assert not lake.exists(name) or "clerk" not in str(lake.rows(name))


PUT = {
    "qmgr": "QM1", "put_time": datetime(2026, 9, 14, 8, 0, 0, 250_000, tzinfo=UTC),
    "object_type": "QUEUE", "object_name": "ORDERS", "object_qmgr": "", "bind": "NOT_FIXED",
    "open_id": 1, "group_id": None, "persistent": True, "msg_length": 20, "message_id": b"\1" * 24,
    "reason": 0, "dest_qmgr": "QM2", "dest_object": "ORDERS", "is_local": False, "xmitq": "XMIT",
}  # fmt: skip


def puts_of(count, **more):
    """Puts a second apart."""
    start = PUT["put_time"]
    return [
        {**PUT, "put_time": start + timedelta(seconds=x), "message_id": bytes([x + 1] * 24), **more}
        for x in range(count)
    ]


def messages_of(lake):
    return lake.read("messages").orderBy("qmgr", "put_seq").collect()


@pytest.mark.slow
@pytest.mark.parametrize("form", ["json", "amqsact"])
def test_a_cut_last_record_is_loaded_once_it_is_complete(lake, load, tmp_path, form):
    text = FORMS[form](written.events_of(puts_of(20), per_event=8))
    last = text.rindex('{\n "eventSource' if form == "json" else "MonitoringType")
    file = tmp_path / "trace"
    file.write_text(text[: (last + len(text)) // 2])
    first = load(file)
    (reject,) = first["rejects"]
    assert reject["reason"].startswith("the last record is incomplete")
    assert reject["line"] == text[:last].count("\n") + 1
    before = first["rows"]["messages"]
    again = load(file)
    why = (
        "the only new content is an incomplete record. "
        "Load the file again when it has been written completely"
    )
    assert (again["written"], [x["why"] for x in again["passed_over"]]) == (
        False, [why]
    )  # fmt: skip
    file.write_text(text)
    rest = load(file)
    assert (rest["rejects"], rest["rows"]["messages"], rest["unopened"]) == ([], 20 - before, 0)
    found = messages_of(lake)
    assert [x.put_seq for x in found] == [*range(1, 21)]
    assert [bytes(x.message_id)[0] for x in found] == [*range(1, 21)]
    assert {(x.bind, x.open_id) for x in found} == {("NOT_FIXED", found[0].open_id)}


@pytest.mark.slow
def test_a_large_file_is_mapped_and_read_in_parts_by_workers(lake, load, tmp_path, monkeypatch):
    events = written.events_of(puts_of(60), per_event=7)
    text = FORMS["json at the left"](events)
    lines = [text[:x].count("\n") + 1 for x in _starts(text)]
    monkeypatch.setattr(parts, "PART_BYTES", 3000)
    monkeypatch.setattr(parts, "MAPPED_BYTES", 1)
    monkeypatch.setattr(parts, "IN_PROCESS_BYTES", 1)
    file = tmp_path / "trace"
    half = _starts(text)[4]
    file.write_text(text[: half + 700])
    first = load(file)
    file.write_text(text)
    document = load(file)
    assert first["rows"]["messages"] + document["rows"]["messages"] == 60
    assert (len(first["rejects"]), document["rejects"], document["unopened"]) == (1, [], 0)
    found = messages_of(lake)
    assert [bytes(x.message_id)[0] for x in found] == [*range(1, 61)]
    assert len({x.open_id for x in found}) == 1
    seen = lake.read("observed_routes").collect()
    assert {int(x.source.rpartition(":")[2]) for x in seen} == set(lines)


def _starts(text):
    sign = "MonitoringType" if text.startswith("M") else '{\n"eventSource"'
    return [x for x in range(len(text)) if text.startswith(sign, x)]


def test_duplicates_count_once_and_are_reported(lake, load, tmp_path):
    events = written.events_of(puts_of(30), per_event=10)
    one, two = tmp_path / "one", tmp_path / "two"
    one.write_text(written.as_json([*events, events[1]]))
    two.write_text(written.as_compact(events[:2]))
    document = load(one, two)
    assert (document["rows"]["messages"], document["repeated"]) == (30, 10 + 18)
    assert document["rows"]["observed_routes"] == 30
    later = tmp_path / "later"
    more = written.events_of(puts_of(32), per_event=10)
    later.write_text(written.as_amqsact(more))
    document = load(later)
    assert (document["rows"]["messages"], document["repeated"]) == (2, 30)
    assert lake.read("observed_routes").count() == 32
    assert load(later)["known"] == 1
    only_old = tmp_path / "only old"
    only_old.write_text(written.as_compact(more[:1]))
    assert load(only_old)["repeated"] == 8
    assert load(only_old)["known"] == 1
    assert lake.read("messages").count() == 32
    with pytest.raises(UsageError, match="together"):
        unload(lake, [str(one)])
    assert unload(lake, [str(one), str(two)]).kept == 30
    assert unload(lake, [str(later)]).removed == 24
    assert [lake.count(x) for x in ("messages", "observed_routes")] == [8, 8]


def test_a_reused_handle_gets_each_of_its_opens_even_from_another_file(lake, load, tmp_path):
    """Handle 2 is opened three times, and the last open is told by another file."""
    puts = [{**x, "open_id": None, "bind": "ON_OPEN"} for x in puts_of(3)]
    events = written.events_of(puts, per_event=8)
    assert [len(x["eventData"]["activityTrace"]) for x in events] == [8, 2]
    for name, event in zip("ba", events, strict=True):
        (tmp_path / name).write_text(written.as_json([event]))
    document = load(tmp_path / "a", tmp_path / "b")
    assert document["unopened"] == 0
    found = messages_of(lake)
    assert [x.bind for x in found] == ["ON_OPEN"] * 3
    assert len({x.open_id for x in found}) == 3


@pytest.mark.quick
@pytest.mark.parametrize("form", [written.as_json, written.as_amqsact, written.as_terse])
def test_a_put_that_ends_with_a_warning_is_a_message(form):
    (event,) = written.events_of(puts_of(2, reason=2241))
    event["eventData"]["activityTrace"][-1]["compCode"] = {"name": "Warning", "value": 1}
    found = traced_of(form([event]))
    assert [x.second for x in found.messages["put_time"].to_pylist()] == [1]
    assert [x for x in found.routes["reason"].to_pylist() if x] == [2241]


@pytest.mark.quick
def test_a_put_to_another_object_does_not_use_the_mqopen_before_a_gap():
    (event,) = written.events_of(puts_of(2))
    *_, first, second = event["eventData"]["activityTrace"]
    first["objectName"], second["objectName"] = "ORDERS", "STOCK"
    found = traced_of(written.as_json([event]))
    assert found.messages["object_name"].to_pylist() == ["ORDERS", "STOCK"]
    assert (found.messages["bind"].to_pylist(), found.unopened) == (["NOT_FIXED", None], 1)


def traced_of(text):
    operations, _ = operations_table(parse_mq_records(text).operations, ZoneInfo("UTC"))
    return derive_traced_puts(
        operations.append_column(FILE, pa.array([0] * len(operations))), ["file"]
    )


def event_with(change, count=2):
    """An event of an MQOPEN and puts, changed."""
    (event,) = written.events_of(puts_of(count))
    change(event, event["eventData"], event["eventData"]["activityTrace"])
    return event


def in_put(**more):
    """Changes the first put; None takes the field away."""

    def change(_event, _data, trace):
        operation = next(x for x in trace if x["operationId"] == "Put")
        operation.update(more)
        for name in [x for x, y in more.items() if y is None]:
            del operation[name]

    return change


def without_opens(_event, data, trace):
    data["activityTrace"] = [x for x in trace if x["operationId"] != "Open"]


BAD: dict = {
    "no MQOPEN, and no name": (without_opens, 0, "not include the MQOPEN for its handle"),
    "no queue manager": (
        lambda event, data, _: (data.pop("queueMgrName"), event["eventSource"].pop("queueMgr")),
        0, "queueMgrName field is missing",
    ),
    "no list": (lambda _, data, __: data.update(activityTrace=7), 0, "must be a JSON list"),
    "no operation": (lambda _, __, trace: trace.append("Put"), 2, "is not a JSON object"),
    "unknown operation": (
        lambda _, __, trace: trace.append({"operationId": "Teleport"}), 2,
        "unknown MQI operation",
    ),
    "operation without a name": (lambda _, __, trace: trace.append({}), 2, "unknown MQI operation"),
    "sequence": (
        lambda _, data, __: data.update(sequenceNumber="x"), 0, "'x' is not an integer"
    ),
    "numbers as texts": (in_put(hobj="100", msgLength="20", persistence="1"), 2, None),
    "reason as a number": (in_put(reasonCode=0), 2, None),
    "a reason alone": (in_put(reasonCode="2053", resolvedQueueMgr=None), 2, None),
    "length in words": (in_put(msgLength="long"), 1, "msglength 'long' is invalid"),
    "length out of range": (in_put(msgLength=1 << 40), 1, "msglength 1099511627776 is out of"),
    "identifier": (in_put(msgId="XYZ"), 1, "msgid 'XYZ' is invalid"),
    "no identifier": (in_put(msgId=None), 2, None),
    "a list for a name": (in_put(resolvedQueueName=[1]), 1, "resolvedqname [1] is invalid"),
    "a name that is no text": (in_put(resolvedQueueName="\ud800"), 1, "is invalid"),
    "moment": (in_put(highresTime=-5), 1, "highresTime -5 is not a valid timestamp"),
    "no moment but without a zone": (in_put(highresTime=None), 1, "use --time-zone"),
    "no moment": (
        in_put(highresTime=None, operationDate=None), 1, "call has no timestamp"
    ),
    "put date": (in_put(highresTime=None, putDate="20260914", putTime="08000025"), 2, None),
    "put date of another": (
        in_put(highresTime=None, putDate="20260914", putTime="08000025", putOptions="0x00000800 "),
        1, "use --time-zone",
    ),
    "no persistence": (in_put(persistence=2), 2, None),
}  # fmt: skip


@pytest.mark.parametrize("kind", BAD)
def test_unusable_records_are_rejected_and_the_rest_is_loaded(load, tmp_path, kind):
    change, usable, reason = BAD[kind]
    (tmp_path / "trace").write_text(written.as_json([event_with(change)]))
    (tmp_path / "puts.csv").write_text("qmgr,put_time,queue\nQM9,2026-09-14T08:00:00Z,X\n")
    if reason:
        told = load("--strict", tmp_path / "trace", tmp_path / "puts.csv", code=2)
        assert "record(s) were rejected" in told
    document = load(tmp_path / "trace", tmp_path / "puts.csv")
    assert document["rows"]["messages"] == usable + 1
    reasons = [x["reason"] for x in document["rejects"]]
    assert len(reasons) == (0 if reason is None else 2 if usable == 0 and "MQOPEN" in reason else 1)
    assert all(reason in x for x in reasons)


@pytest.mark.slow
def test_a_publication_has_its_topic_string_and_a_cluster_receivers_put_has_via_cluster(
    lake, load, tmp_path
):
    topics = puts_of(2, object_type="TOPIC", object_name="/prices/DE")
    received = puts_of(1, qmgr="QM2", via="CLUSTER", is_local=True, dest_qmgr="QM2", xmitq=None)
    (tmp_path / "trace").write_text(written.as_json(written.events_of([*topics, *received])))
    load(tmp_path / "trace")
    assert [(x.object_type, x.object_name, x.via) for x in messages_of(lake)] == [
        ("TOPIC", "/prices/DE", "LOCAL"), ("TOPIC", "/prices/DE", "LOCAL"),
        ("QUEUE", "ORDERS", "CLUSTER"),
    ]  # fmt: skip
    (route,) = lake.read("observed_routes").collect()
    assert (route.dest_qmgr, route.xmitq, route.put_seq) == ("QM2", None, 1)
