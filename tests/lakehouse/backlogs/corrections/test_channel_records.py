"""A channel's records decide its dead letters, the copies of publications, and others' waits."""

from collections import Counter, defaultdict

import pytest
from support.estates.outage_estate import HOSTS, Capture, at, load, put
from support.reference.records import traced_put, write_trace

import clwl_spark as cw

pytestmark = pytest.mark.full

PUBS = "SYSTEM.INTER.QMGR.PUBS"
DOWN = dict.fromkeys(("BANK.NORTH", "FRONT.GATE", "SHOP.GATE"), "RETRYING")
LATER_DOWN = dict.fromkeys(("BANK.NORTH", "BANK.WEST", "FRONT.GATE"), "RETRYING")
MORE = {
    "GATE": "DEFINE TOPIC(NEWS) TOPICSTR('news') CLUSTER(BANK)",
    "WEST": "DEFINE SUB(W) TOPICSTR('news') DEST(LOANS)",
    "NORTH": "DEFINE SUB(N) TOPICSTR('news') DEST(LOANS)",
}


@pytest.fixture
def lake(spark, tmp_path):
    with cw.lake(tmp_path / "lake", spark=spark) as opened:
        yield opened


def after_job(lake, *files):
    """Return the rows of `puts` in order, after checking that the counts agree."""
    if files:
        lake.load(files)
    lake.route(hops=8)
    lake.restate()
    rows = lake.view("puts").orderBy("put_time", "subscription").collect()
    counted = Counter()
    for row in lake.view("traffic").collect():
        counted[row.progress] += row.messages
    assert counted == Counter(row.progress for row in rows)
    return rows


def progress(lake, *files):
    return [row.progress for row in after_job(lake, *files)]


@pytest.mark.core
def test_a_recorded_crossing_ends_only_the_earlier_waits_for_its_channel(lake, tmp_path):
    Capture(0, DOWN, MORE).ingest(lake, tmp_path)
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


def near_limit(minute, qmgr, name, limit):
    """Return a put that just fits a MAXMSGL, and one that does not."""
    return [put(minute + extra, qmgr, name, msg_length=limit + extra) for extra in (0, 1)]


@pytest.fixture(scope="module")
def cases(spark, tmp_path_factory):
    """Return the rows of `puts` by their minute, and the doubts, of one lake for all the cases."""
    folder = tmp_path_factory.mktemp("channels")
    remote = {"SHOP": "DEFINE QREMOTE(PINNED.WEST) RNAME(LOANS) RQMNAME(WEST) XMITQ(GATE)"}
    small = {host: MORE.get(host, "") + "\nALTER QLOCAL(LOANS) MAXMSGL(2000)" for host in HOSTS}
    captures = [
        Capture(100, DOWN, MORE | small),
        Capture(1605, DOWN, remote),
        Capture(1620, LATER_DOWN, remote | {"WEST": "ALTER QLOCAL(LOANS) MAXMSGL(1000)"}),
        Capture(1670, LATER_DOWN, remote),
    ]
    new_id = b"AMQ GATE        " + bytes(range(8))
    sender = {"inbound": "BANK.WEST", "channel_type": "Clussdr"}
    calls = [
        traced_put(1, 1680, "GATE", "WEST", "LOANS"),
        traced_put(1, 1680, "WEST", "WEST", "LOANS", "GATE"),
        traced_put(2, 160, "DESK", "GATE", "ORDERS"),
        traced_put(2, 160, "GATE", "WEST", "ORDERS", "DESK", dest_object="LOANS"),
        traced_put(3, 210, "GATE", None, "news", object_type="TOPIC"),
        traced_put(3, 210.1, "NORTH", "NORTH", PUBS, "GATE", message_id=new_id),
        traced_put(4, 220, "GATE", None, "news", object_type="TOPIC"),
        traced_put(4, 220, "WEST", "WEST", "DLQ", "GATE"),
        traced_put(5, 310, "GATE", "WEST"),
        traced_put(6, 320, "DESK", "GATE", "ORDERS"),
        *(traced_put(number, 1500, "GATE", "GATE", "DLQ", "DESK", **sender) for number in (5, 6)),
    ]
    with cw.lake(folder / "lake", spark=spark) as lake:
        for capture in captures:
            capture.ingest(lake, folder)
        puts = near_limit(110, "DESK", "ORDERS", 2000)
        load(lake, folder, puts + near_limit(1610, "SHOP", "PINNED.WEST", 1000))
        rows = after_job(lake, write_trace(folder / "trace.json", calls))
        by_minute = defaultdict(list)
        for row in rows:
            by_minute[round((row.put_time.timestamp() - at(0).timestamp()) / 60)].append(row)
        return by_minute, lake.view("doubts").collect()


# The minutes of each case's puts, and the progress of their messages or copies.
CASES = {
    "a released message meets the limits of a snapshot without puts": (
        (1610, 1611, 1680),
        ["arrived_late", "failed", "arrived"],
    ),
    "a message that a crossing sends can be too long for its queue": (
        (110, 111, 160),
        ["arrived_late", "failed", "arrived"],
    ),
    "a forwarded publication shows that its channel ran": ((210,), ["arrived", "arrived"]),
    "a dead letter decides one copy of a publication": ((220,), ["waiting", "failed"]),
}


@pytest.mark.core
@pytest.mark.parametrize("case", CASES)
def test_a_record_beyond_a_channel_also_corrects_other_messages_and_copies(cases, case):
    minutes, expected = CASES[case]
    by_minute, _ = cases
    assert [row.progress for minute in minutes for row in by_minute[minute]] == expected


def test_a_sending_channels_dead_letter_corrects_its_message_to_dead_lettered(cases):
    by_minute, doubts = cases
    rows = by_minute[310] + by_minute[320]
    found = [(row.disposition, row.final_qmgr, row.evidence) for row in rows]
    assert found == [("dead_lettered", "GATE", "corrected")] * 2
    assert doubts == []
