"""A channel's records decide its dead letters, the copies of publications, and others' waits."""

from collections import Counter

import pytest
from outage_estate import Capture, load, put
from reference_records import traced_put, write_trace

import clwl_spark as cw

pytestmark = pytest.mark.full

PUBS = "SYSTEM.INTER.QMGR.PUBS"
DOWN = dict.fromkeys(("BANK.NORTH", "FRONT.GATE", "SHOP.GATE"), "RETRYING")
MORE = {
    "GATE": "DEFINE TOPIC(NEWS) TOPICSTR('news') CLUSTER(BANK)",
    "WEST": "DEFINE SUB(W) TOPICSTR('news') DEST(LOANS)",
    "NORTH": "DEFINE SUB(N) TOPICSTR('news') DEST(LOANS)",
}


@pytest.fixture
def lake(spark, tmp_path):
    with cw.lake(tmp_path / "lake", spark=spark) as opened:
        Capture(0, DOWN, MORE).ingest(opened, tmp_path)
        yield opened


def after_job(lake, *files):
    """Return the rows of `puts` in order, after checking that the counts agree."""
    lake.daily(records=files)
    rows = lake.view("puts").orderBy("put_time", "subscription").collect()
    counted = Counter()
    for row in lake.view("traffic").collect():
        counted[row.progress] += row.messages
    assert counted == Counter(row.progress for row in rows)
    return rows


def progress(lake, *files):
    return [row.progress for row in after_job(lake, *files)]


@pytest.mark.core
def test_a_crossing_sends_only_the_earlier_messages_of_its_channel(lake, tmp_path):
    untraced = [put(minute, "DESK", "ORDERS") for minute in (10, 1499, 1600)]
    load(lake, tmp_path, [put(5, "SHOP", "ORDERS"), *untraced])
    assert progress(lake) == ["waiting"] * 4

    calls = [
        traced_put(1, 1500, "DESK", "GATE", "ORDERS"),
        traced_put(1, 1500, "GATE", "WEST", "ORDERS", "DESK", dest_object="LOANS"),
    ]
    trace = write_trace(tmp_path / "trace.json", calls)
    assert progress(lake, trace) == ["waiting", "arrived_late", "arrived", "arrived", "waiting"]

    Capture(2880, more=MORE).ingest(lake, tmp_path)
    minutes = [(row.delay_seconds or 0) // 60 for row in after_job(lake)]
    assert minutes == pytest.approx([2875, 1491, 0, 0, 1280], abs=1)
    lake.unload(trace)
    assert [row.delay_seconds // 60 for row in after_job(lake)] == [2875, 2870, 1381, 1280]


@pytest.mark.core
def test_a_message_that_a_crossing_sends_can_be_too_long_for_its_queue(lake, tmp_path):
    small = dict.fromkeys(("WEST", "EAST", "NORTH"), "ALTER QLOCAL(LOANS) MAXMSGL(1000)")
    Capture(5, DOWN, small).ingest(lake, tmp_path)
    lengths = {10: 1000, 11: 1001}
    load(
        lake,
        tmp_path,
        [put(minute, "DESK", "ORDERS", msg_length=length) for minute, length in lengths.items()],
    )
    calls = [
        traced_put(1, 60, "DESK", "GATE", "ORDERS"),
        traced_put(1, 60, "GATE", "WEST", "ORDERS", "DESK", dest_object="LOANS"),
    ]
    trace = write_trace(tmp_path / "trace.json", calls)
    assert progress(lake, trace) == ["arrived_late", "failed", "arrived"]


def test_a_released_message_meets_the_limits_of_a_snapshot_without_puts(lake, tmp_path):
    lengths = {10: 1000, 11: 1001}
    puts = [
        put(minute, "DESK", "PINNED.WEST", msg_length=length) for minute, length in lengths.items()
    ]
    remote = {"GATE": "DEFINE QREMOTE(PINNED.WEST) RNAME(LOANS) RQMNAME(WEST) CLUSTER(FRONT)"}
    small = {"WEST": "ALTER QLOCAL(LOANS) MAXMSGL(1000)"}
    Capture(5, DOWN, remote).ingest(lake, tmp_path)
    Capture(20, {"BANK.WEST": "RETRYING"}, remote | small).ingest(lake, tmp_path)
    Capture(70, {"BANK.WEST": "RETRYING"}, remote).ingest(lake, tmp_path)
    load(lake, tmp_path, puts)
    calls = [
        traced_put(1, 80, "GATE", "WEST", "LOANS"),
        traced_put(1, 80, "WEST", "WEST", "LOANS", "GATE"),
    ]
    trace = write_trace(tmp_path / "trace.json", calls)
    assert progress(lake, trace) == ["arrived_late", "failed", "arrived"]


def test_records_decide_the_copies_of_a_publication(lake, tmp_path):
    new_id = b"AMQ GATE        " + bytes(range(8))
    calls = [
        traced_put(1, 10, "GATE", None, "news", object_type="TOPIC"),
        traced_put(1, 10.1, "NORTH", "NORTH", PUBS, "GATE", message_id=new_id),
        traced_put(2, 20, "GATE", None, "news", object_type="TOPIC"),
        traced_put(2, 20, "WEST", "WEST", "DLQ", "GATE"),
    ]
    found = progress(lake, write_trace(tmp_path / "trace.json", calls))
    assert found == ["arrived", "arrived", "waiting", "failed"]
    assert lake.view("doubts").collect() == []


def test_a_sending_channels_dead_letter_decides_its_message(lake, tmp_path):
    sent = [traced_put(1, 10, "GATE", "WEST"), traced_put(2, 20, "DESK", "GATE", "ORDERS")]
    assert progress(lake, write_trace(tmp_path / "sent.json", sent)) == ["arrived", "waiting"]

    channel = {"inbound": "BANK.WEST", "channel_type": "Clussdr"}
    dead = [traced_put(number, 1500, "GATE", "GATE", "DLQ", "DESK", **channel) for number in (1, 2)]
    trace = write_trace(tmp_path / "dead.json", dead)
    found = [(row.disposition, row.final_qmgr, row.evidence) for row in after_job(lake, trace)]
    assert found == [("dead_lettered", "GATE", "corrected")] * 2
    assert lake.view("doubts").collect() == []
    lake.unload(trace)
    assert progress(lake) == ["arrived", "waiting"]
