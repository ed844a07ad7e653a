"""Outages from their start to their end, as each command reports them."""

import shutil
from collections import Counter
from datetime import datetime
from functools import partial
from unittest.mock import Mock

import pytest
from support.estates.outage_estate import SCTQ, Capture, at, event_text, load, put
from support.kills.writes import killed_after
from support.lakes.counted_progress import stored_progress

import clwl_spark as cw
from clwl_spark.lakehouse.backlogs import release
from clwl_spark.lakehouse.context import Context
from clwl_spark.lakehouse.publish.publishing import publish_traffic
from clwl_spark.lakehouse.runs.journal import open_journal, unreported_changes
from clwl_spark.lakehouse.summary.inquiry import Inquiry
from clwl_spark.lakehouse.summary.reading import read_account
from clwl_spark.settings import read_settings

pytestmark = [pytest.mark.full, pytest.mark.slow]

EAST_DOWN = {"BANK.EAST": "RETRYING"}


@pytest.fixture
def lake(spark, tmp_path):
    with cw.lake(tmp_path / "lake", spark=spark) as opened:
        yield opened


def run_day(lake, folder, *captures, puts=(), events=()):
    for x in captures:
        x.ingest(lake, folder)
    load(lake, folder, puts, events)
    return lake.route(hops=8).to_json()["run"]


@pytest.fixture
def day(lake, tmp_path):
    return partial(run_day, lake, tmp_path)


def ends(lake):
    return Counter((x.progress, x.final_qmgr) for x in lake.view("puts").collect())


def to_east(minutes, name="LOANS"):
    return [put(x, "GATE", name, "EAST") for x in minutes]


def asked(lake, question):
    return lake.ask(question).to_dict("records")


@pytest.mark.core
def test_a_short_outage_delays_messages(lake, day):
    events = [(20, "SHOP.GATE", "RUNNING"), (10, "SHOP.GATE", "RETRYING")]
    run = day(Capture(0), puts=[put(x, "SHOP", "ORDERS") for x in range(1, 31)], events=events)
    assert run["verdict"] == "ok"
    assert run["progress"] == {
        "arrived": 30,
        "arrived_late": 10,
        "waiting": 0,
        "failed": 0,
        "longest_delay_seconds": 600,
    }
    (outage,) = lake.view("outages").toArrow().to_pylist()
    assert (outage["started_at"], outage["ended_at"], outage["peak_backlog"]) == (
        at(10),
        at(20),
        10,
    )
    late = lake.view("puts").where("delay_seconds > 0").collect()
    assert {(x.has_arrived, x.cause, x.cause_object) for x in late} == {
        (True, "CHANNEL_DOWN", "SHOP.GATE")
    }


def test_a_release_that_is_killed_after_any_write_is_completed(spark, lake, day, tmp_path):
    day(Capture(0, EAST_DOWN), puts=to_east([1, 2]))
    Capture(2880).ingest(lake, tmp_path)
    for write in range(1, 6):
        folder = shutil.copytree(tmp_path / "lake", tmp_path / f"copy{write}")
        with cw.lake(folder, spark=spark) as copy:
            with killed_after(write):
                release.release_backlogs(copy.tables)
            release.release_backlogs(copy.tables)
            publish_traffic(copy.tables, "")
            assert ends(copy) == {("arrived_late", "EAST"): 2}
            assert stored_progress(folder) == {"arrived_late": 2}


@pytest.mark.core
def test_a_queue_overflows_only_in_a_proven_outage_and_then_for_all_its_channels(lake, day):
    down = Capture(0, EAST_DOWN, max_depth=5)
    day(
        down,
        puts=[*to_east(range(1, 9)), put(9, "GATE", "LOANS", "WEST"), put(10, "DESK", "ORDERS")],
    )
    (outage,) = lake.view("outages").toArrow().to_pylist()
    assert (outage["waiting"], outage["failed"], outage["would_fill_at"]) == (8, 0, at(6))
    inquiry = Inquiry(Context(lake.tables, read_settings()))
    basis = read_account(inquiry).to_json()["basis"]
    assert datetime.fromisoformat(basis["would_fill_at"]) == at(6)
    day(down._replace(minute=1440))
    assert ("failed", "GATE") not in ends(lake)
    assert [doubt.kind for doubt in lake.view("doubts").collect()] == ["UNPROVEN_OUTAGE"]
    day(down._replace(minute=2880, shown={"BANK.EAST": "XQMSGSA(5)"}))
    found = Counter((x.disposition, x.reason) for x in lake.view("puts").collect())
    assert found == {("waiting", 0): 5, ("refused", 2053): 4, ("dead_lettered", 2053): 1}


SHOP_DOWN = {"SHOP.GATE": "RETRYING"}
SECOND_STOP = (30, "SHOP.GATE", "RETRYING")
SHOP_PUTS = [put(minute, "SHOP", "ORDERS") for minute in (1, 2, 3, 40)]


def progress(lake):
    return Counter(row.progress for row in lake.view("puts").collect())


def doubts(lake):
    return [(row.kind, row.subject, row.size) for row in lake.view("doubts").collect()]


@pytest.mark.parametrize(
    "attribute",
    [pytest.param("NOTRIGGER", marks=pytest.mark.core), "GET(DISABLED)", "MAXDEPTH(2)"],
)
def test_a_sender_that_stops_again_has_sent_its_backlog(lake, day, attribute):
    """The second stop does not prove that the outage lasted, so a small queue refuses no put."""
    capture = Capture(0, SHOP_DOWN, {"SHOP": f"ALTER QLOCAL(GATE) {attribute}"})
    day(capture, puts=SHOP_PUTS, events=[SECOND_STOP])
    assert progress(lake) == {"arrived_late": 3, "waiting": 1}
    assert ("UNPROVEN_OUTAGE", "SHOP.GATE", 3) in doubts(lake)


@pytest.mark.core
def test_a_backlog_from_before_the_capture_is_in_doubt_after_a_second_stop(lake, day):
    day(Capture(0, SHOP_DOWN), puts=SHOP_PUTS)
    day(Capture(1440, SHOP_DOWN), events=[(1500, "SHOP.GATE", "RETRYING")])
    assert progress(lake) == {"arrived_late": 4}
    assert doubts(lake) == [("UNPROVEN_OUTAGE", "SHOP.GATE", 4)]


@pytest.mark.parametrize(("released_at", "in_doubt"), [(100, 2), (200, 0)])
def test_a_late_message_meets_the_gaps_of_the_time_of_its_hop(lake, day, released_at, in_doubt):
    """One message is put before the gap on the second channel, and the other during it."""
    events = [(released_at, "SHOP.GATE", "RUNNING"), (150, "BANK.EAST", "RUNNING")]
    events += [(50, "BANK.EAST", "RETRYING"), (120, "BANK.EAST", "RETRYING")]
    only_east = dict.fromkeys(("NORTH", "WEST"), "ALTER QLOCAL(LOANS) PUT(DISABLED)")
    puts = [put(minute, "SHOP", "ORDERS") for minute in (1, 60)]
    day(Capture(0, SHOP_DOWN, only_east), puts=puts, events=events)
    assert ends(lake) == {("arrived_late", "EAST"): 2}
    assert sum(size for _, _, size in doubts(lake)) == in_doubt


@pytest.mark.parametrize(
    ("changes", "shown", "waiting"),
    [
        pytest.param({30.1: "RETRYING"}, "XQMSGSA(3)", 3, marks=pytest.mark.core),
        ({30.1: "RETRYING"}, "XQMSGSA(0)", 0),
        ({35: "RETRYING"}, "XQMSGSA(3)", 0),
        ({30.1: "RETRYING", 50: "RUNNING", 60: "RETRYING"}, "XQMSGSA(3)", 0),
        ({30.1: "RETRYING", 50: "RUNNING"}, "XQMSGSA(3)", 0),
    ],
)
def test_a_backlog_that_is_captured_after_a_brief_run_still_waits(
    lake, day, changes, shown, waiting
):
    events = [(30, "SHOP.GATE", "RUNNING")]
    events += [(minute, "SHOP.GATE", status) for minute, status in changes.items()]
    day(Capture(0, SHOP_DOWN), puts=SHOP_PUTS[:3], events=events)
    day(Capture(1440, SHOP_DOWN, shown={"SHOP.GATE": shown}))
    assert progress(lake) == Counter(waiting=waiting, arrived_late=3 - waiting)
    assert doubts(lake) == []


def test_a_backlog_from_an_earlier_day_still_waits_after_an_inferred_run(lake, day):
    day(Capture(0, SHOP_DOWN), puts=SHOP_PUTS)
    day(Capture(1440, SHOP_DOWN), events=[(1500, "SHOP.GATE", "RETRYING")])
    day(Capture(2880, SHOP_DOWN, shown={"SHOP.GATE": "XQMSGSA(4)"}))
    assert progress(lake) == {"waiting": 4}
    assert not read_account(Inquiry(Context(lake.tables, read_settings()))).doubts


@pytest.mark.parametrize("backlog", [1, 2])
def test_later_puts_are_part_of_a_backlog_after_a_brief_run(lake, day, backlog):
    events = [(30, "SHOP.GATE", "RUNNING"), (30.1, "SHOP.GATE", "RETRYING")]
    later = Capture(1440, SHOP_DOWN, shown={"SHOP.GATE": f"XQMSGSA({backlog})"})
    day(Capture(0, SHOP_DOWN), later, puts=SHOP_PUTS, events=events)
    assert progress(lake) == {"waiting": backlog, "arrived_late": 4 - backlog}
    assert doubts(lake) == []


@pytest.mark.parametrize(("depth", "is_in_doubt"), [(4, False), (6, True)])
def test_another_channel_explains_a_shared_depth(lake, day, depth, is_in_doubt):
    shown = {
        "BANK.EAST": f"XMITQ({SCTQ}) XQMSGSA(0)",
        "BANK.WEST": f"XMITQ({SCTQ}) XQMSGSA(4)\n"
        f"AMQ8450I: Display queue status details.\n   QUEUE({SCTQ}) TYPE(QUEUE) CURDEPTH({depth})",
    }
    later = Capture(1440, EAST_DOWN | {"BANK.WEST": "RETRYING"}, shown=shown)
    events = [(30, "BANK.EAST", "RUNNING"), (30.1, "BANK.EAST", "RETRYING")]
    day(Capture(0, EAST_DOWN), later, puts=to_east([1, 2]), events=events)
    assert bool(doubts(lake)) == is_in_doubt


@pytest.mark.core
def test_the_next_job_covers_the_puts_that_a_later_capture_puts_in_doubt(lake, day):
    events = [(30, "SHOP.GATE", "RUNNING"), (30.1, "SHOP.GATE", "RETRYING")]
    day(Capture(0, SHOP_DOWN), puts=SHOP_PUTS[:3], events=events)
    open_journal(lake.tables)
    later = Capture(1440, SHOP_DOWN, shown={"SHOP.GATE": "XQMSGSA(3)"})
    day(later, puts=to_east([1500]))
    assert unreported_changes(lake.tables).since <= at(1)


def test_a_second_stop_sends_nothing_to_a_receiver_that_is_stopped(lake, day, tmp_path):
    (tmp_path / "receiver.json").write_text(event_text(at(20), "GATE", "SHOP.GATE", "STOPPED"))
    lake.load(tmp_path / "receiver.json")
    day(Capture(0, SHOP_DOWN), puts=SHOP_PUTS, events=[SECOND_STOP])
    assert progress(lake) == {"waiting": 4}
    assert doubts(lake) == []


@pytest.mark.core
def test_a_stopped_channel_reallocates_only_as_it_stops(lake, day):
    events = [(10, "BANK.EAST", "STOPPED"), (10, "BANK.NORTH", "STOPPED")]
    events += [(10, "BANK.WEST", "STOPPED"), (30, "BANK.WEST", "RUNNING")]
    day(Capture(0), puts=[put(minute, "GATE", "LOANS") for minute in range(11, 21)], events=events)
    assert ends(lake) == {("arrived_late", "WEST"): 4, ("waiting", "GATE"): 6}
    assert {row["stay_reason"] for row in asked(lake, "waiting-channels")} == {"CHANNEL_STOPPED"}


@pytest.mark.core
def test_a_blocked_channel_holds_the_messages_of_later_runs_until_it_is_repaired(lake, day):
    day(Capture(0), puts=[*to_east([1, 3]), *to_east([2], "NEW")])
    assert day(puts=to_east([60, 61]))["verdict"] == "harm"
    assert ends(lake) == {("arrived", "EAST"): 1, ("failed", "EAST"): 1, ("waiting", "GATE"): 3}
    day(Capture(100, more={"EAST": "DEFINE QLOCAL(NEW)"}))
    assert ends(lake) == {("arrived", "EAST"): 1, ("arrived_late", "EAST"): 4}


@pytest.mark.core
def test_a_captured_backlog_was_not_sent_and_its_in_doubt_batch_stays(lake, day):
    prefer = {"EAST": "ALTER QLOCAL(LOANS) CLWLPRTY(5)", "WEST": "ALTER QLOCAL(LOANS) CLWLPRTY(3)"}
    day(Capture(0, more=prefer), puts=[put(x, "DESK", "ORDERS") for x in range(1, 11)])
    day(Capture(1440, EAST_DOWN, prefer, {"BANK.EAST": "XQMSGSA(6) INDOUBT(YES) CURMSGS(2)"}))
    assert ends(lake) == {
        ("arrived", "EAST"): 4,
        ("waiting", "GATE"): 2,
        ("arrived_late", "WEST"): 4,
    }
    assert [x["stay_reason"] for x in asked(lake, "waiting-channels")] == ["IN_DOUBT"]


@pytest.mark.core
def test_each_copy_of_a_publication_waits_by_itself(lake, day):
    sub = "DEFINE QLOCAL(IN)\nDEFINE SUB(S) TOPICSTR('news') DEST(IN)\n"
    remote = "DEFINE SUB(R) TOPICSTR('news') DEST(LOANS) DESTQMGR(NORTH)\n"
    more = {
        "GATE": f"{sub}{remote}DEFINE TOPIC(NEWS) TOPICSTR('news') CLUSTER(BANK)",
        "EAST": sub,
        "WEST": sub,
    }
    puts = [put(x, "GATE", "news", object_type="TOPIC") for x in (1, 2)]
    day(Capture(0, EAST_DOWN | {"BANK.NORTH": "STOPPED"}, more), puts=puts)
    on_time = {("arrived", "GATE"): 2, ("arrived", "WEST"): 2}
    assert ends(lake) == on_time | {("waiting", "GATE"): 4}
    day(events=[(1440, "BANK.EAST", "RUNNING"), (1450, "BANK.NORTH", "RUNNING")])
    assert ends(lake) == on_time | {("arrived_late", "EAST"): 2, ("arrived_late", "NORTH"): 2}


@pytest.mark.core
def test_replies_keep_their_names_and_long_messages_fail_after_the_wait(lake, day):
    replies = [put(x, "GATE", f"AMQ.{x:016X}", "WEST") for x in range(1, 121)]
    sized = [put(x, "GATE", "LOANS", "WEST", msg_length=x) for x in (130, 140, 150)]
    later = Capture(200, more={"WEST": "ALTER QLOCAL(LOANS) MAXMSGL(140)"})
    day(Capture(0, {"BANK.WEST": "STOPPED"}), later, puts=replies + sized)
    assert ends(lake) == {("arrived_late", "WEST"): 122, ("failed", "WEST"): 1}
    names = {x.dest_object for x in lake.view("routed_hops").where("hop = 2").collect()}
    assert names == {x["object_name"] for x in replies + sized}


@pytest.mark.core
def test_timelines_are_rebuilt_when_a_snapshot_is_ingested_or_dropped(lake, tmp_path):
    def names():
        return sorted(x.snapshot_id[:4] for x in lake.table("snapshots").collect())

    Capture(0).ingest(lake, tmp_path)
    load(lake, tmp_path, events=[(5, "BANK.WEST", "INACTIVE"), (30, "BANK.EAST", "RETRYING")])
    assert names() == ["s0", "s0@2"]
    Capture(20).ingest(lake, tmp_path)
    assert names() == ["s0", "s20", "s20@"]
    lake.drop_snapshot("s20")
    assert names() == ["s0", "s0@2"]
    (tmp_path / "change.mqsc").write_text("DEFINE QLOCAL(MORE)")
    lake.ingest(tmp_path / "change.mqsc", "more", observer="WEST", base="s0", valid_from=at(40))
    assert run_day(lake, tmp_path, puts=to_east([35, 45]))["progress"]["waiting"] == 2


@pytest.mark.core
def test_stale_and_new_messages_of_one_snapshot_wait_on_their_own_paths(lake, day):
    """After the late event, a snapshot of the same name gives the same hosts by another rule."""
    capture = Capture(0, SHOP_DOWN | {"BANK.NORTH": "RETRYING"})
    day(capture, puts=[put(21, "SHOP", "ORDERS")], events=[(20, "BANK.NORTH", "RUNNING")])
    day(puts=[put(41, "SHOP", "ORDERS")], events=[(10, "BANK.WEST", "STOPPED")])
    assert ends(lake) == {("waiting", "SHOP"): 2}


@pytest.mark.core
def test_a_channel_that_stays_down_adds_only_the_new_messages(lake, day, monkeypatch):
    day(Capture(0, EAST_DOWN), puts=to_east([10, 20, 30]))
    followed = Mock(wraps=release.follow_messages)
    monkeypatch.setattr(release, "follow_messages", followed)
    day(Capture(1440, EAST_DOWN, shown={"BANK.EAST": "XQMSGSA(3)"}), puts=to_east([1450, 1460]))
    assert ends(lake) == {("waiting", "GATE"): 5}
    (call,) = followed.call_args_list
    assert call.args[1].hull.since == at(1450)
