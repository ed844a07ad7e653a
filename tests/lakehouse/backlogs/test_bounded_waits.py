"""Events and captured depths bound a wait, and routine events raise no doubt."""

import json
from collections import Counter

import pytest
from support.estates.outage_estate import CHANNELS, SCTQ, Capture, at, event_text, load, put

import clwl_spark as cw
from clwl_spark.lakehouse.events.silences import (
    Sender,
    Silence,
    idle_times,
    silent_times,
    times_of_lost_events,
)
from clwl_spark.lakehouse.summary.silences import Use, needing_uses
from clwl_spark.tables.timestamps import to_epoch_micros

DAY = 1440
EAST_DOWN = {"BANK.EAST": "RETRYING"}
ONLY_EAST = dict.fromkeys(("NORTH", "WEST"), "ALTER QLOCAL(LOANS) PUT(DISABLED)")


def event(minute, status, channel="TO.B"):
    return {"qmgr": "A", "channel": channel, "at": at(minute), "status": status}


def periods(silences):
    return [(silence.since, silence.until) for silence in silences]


@pytest.mark.parametrize(
    ("statuses", "reports_starts", "running_at", "idle"),
    [
        ({0: "INACTIVE", 60: "RUNNING"}, False, [], [(5, 55)]),
        ({0: "INACTIVE", 10: "RUNNING"}, True, [], []),
        ({0: "RETRYING", 60: "RUNNING"}, True, [], []),
        ({0: "INACTIVE", 60: "STOPPED", 90: "RUNNING"}, True, [], [(5, 55)]),
        ({0: "INACTIVE", 60: "INACTIVE"}, False, [], []),
        ({0: "INACTIVE"}, True, [], [(5, 100 + DAY - 5)]),
        ({0: "INACTIVE"}, True, [-30, 30, 50], [(5, 25)]),
        ({0: "INACTIVE", 20: "RUNNING", 40: "INACTIVE"}, True, [99], [(5, 15), (45, 94)]),
    ],
)
def test_a_sender_is_idle_from_a_normal_stop_until_it_is_known_to_run(
    statuses, reports_starts, running_at, idle
):
    sender = Sender("TO.B", ("A",), reports_starts=reports_starts)
    events = [event(*status) for status in statuses.items()]
    found = idle_times(sender, events, [at(minute) for minute in running_at], at(100))
    assert periods(found) == [(at(since), at(until)) for since, until in idle]


@pytest.mark.parametrize(
    ("statuses", "failures", "reports_starts", "running_at", "failed"),
    [
        ({60: "RUNNING"}, [20], False, [], [(15, 55)]),
        ({0: "INACTIVE", 60: "RUNNING"}, [20, 21, 40], True, [], [(5, 55)]),
        ({18: "INACTIVE", 60: "RUNNING"}, [20], True, [], [(18, 55)]),
        ({20: "INACTIVE", 60: "RUNNING"}, [20], True, [], [(20, 55)]),
        ({0: "INACTIVE", 21: "RUNNING"}, [20], True, [], []),
        ({20: "RUNNING"}, [20], True, [], []),
        ({}, [20], True, [], [(15, 100 + DAY - 5)]),
        ({}, [20], True, [17, 50], [(17, 45)]),
        ({}, [20, 40, 90], False, [], [(15, 60), (85, 110)]),
    ],
)
def test_a_sender_is_silent_from_a_failed_start_until_it_may_have_run(
    statuses, failures, reports_starts, running_at, failed
):
    sender = Sender("TO.B", ("A",), reports_starts=reports_starts)
    events = [event(*status) for status in statuses.items()]
    errors = [event(minute, None) for minute in failures]
    found = silent_times(sender, events, errors, [at(minute) for minute in running_at], at(100))
    found = [silence for silence in found if silence.has_failed]
    assert periods(found) == [(at(since), at(until)) for since, until in failed]


@pytest.mark.parametrize(
    ("events", "lost"),
    [
        ([(0, "STOPPED", ""), (60, "RUNNING", "")], []),
        ([(60, "RUNNING", "")], [(60 - DAY, 55)]),
        ([(20, "RUNNING"), (59, "RUNNING"), (60, "RUNNING", "")], [(20, 55)]),
        ([(0, "STOPPED", ""), (10, "RUNNING", ""), (60, "RUNNING", "")], [(10, 55)]),
    ],
)
def test_events_may_be_lost_before_a_start_whose_end_has_no_event(events, lost):
    found = times_of_lost_events([event(*values) for values in events])
    assert periods(found) == [(at(since), at(until)) for since, until in lost]


@pytest.mark.parametrize(
    ("routes", "choices", "is_recorded", "is_needed"),
    [
        ({"TO.B"}, 1, False, True),
        ({"TO.B", "ALSO.IDLE"}, 1, False, True),
        ({"TO.B", "IDLE.LATER"}, 1, False, False),
        ({"TO.B", "IDLE.ELSEWHERE"}, 1, False, False),
        ({"TO.B", None}, 1, False, False),
        ({"TO.B", "RUNS"}, 9, False, False),
        ({"TO.B", "RUNS"}, 10, False, True),
        ({"TO.B", "RUNS"}, 1, True, True),
    ],
)
def test_an_idle_channel_is_no_doubt_if_the_message_can_have_taken_another_route(
    routes, choices, is_recorded, is_needed
):
    def idle(qmgr, channel, since):
        return Silence(qmgr, channel, channel, at(since), at(since), at(60))

    own = idle("A", "TO.B", 0)
    others = [
        idle("A", "ALSO.IDLE", 0),
        idle("A", "IDLE.LATER", 31),
        idle("Z", "IDLE.ELSEWHERE", 0),
    ]
    time = to_epoch_micros(at(30))
    use = Use(7, time, time, time, 500, choices, is_recorded)
    assert needing_uses(own, [use], {7: routes}, [own, *others]) == [use] * is_needed
    assert needing_uses(own._replace(has_failed=True), [use], {7: routes}, others) == [use]


@pytest.fixture
def lake(spark, tmp_path):
    with cw.lake(tmp_path / "lake", spark=spark) as opened:
        yield opened


def doubts_of(run):
    return {(doubt["qmgr"], doubt["subject"]): doubt["size"] for doubt in run["doubts"]}


def route(lake):
    return lake.route(hops=8).to_json()["run"]


def queue_depth(queue, depth):
    return f"\nAMQ8450I: Display queue status details.\n QUEUE({queue}) CURDEPTH({depth})"


def progress(lake):
    return Counter((row.progress, row.final_qmgr) for row in lake.view("puts").collect())


@pytest.mark.core
def test_only_messages_put_long_before_their_channel_started_are_in_doubt(lake, tmp_path):
    # The channels ended on the evening before the capture.
    trigger = "TRIGGER TRIGTYPE(FIRST) INITQ(SYSTEM.CHANNEL.INITQ) TRIGDATA(SHOP.GATE)"
    more = {"SHOP": f"ALTER QLOCAL(GATE) {trigger}"}
    more |= dict.fromkeys(("NORTH", "WEST"), "DEFINE QLOCAL(PAIRED) CLUSTER(BANK) DEFBIND(OPEN)")
    Capture(0, dict.fromkeys(CHANNELS, "INACTIVE"), more).ingest(lake, tmp_path)
    starts = {"SHOP.GATE": 200, "FRONT.GATE": 100, "BANK.EAST": 300, "BANK.NORTH": 100}
    events = [(-600, channel, "INACTIVE") for channel in starts]
    events += [(minute, channel, "RUNNING") for channel, minute in starts.items()]
    puts = [
        *(put(minute, "SHOP", "ORDERS") for minute in (150, 170, 199)),
        *(put(minute, "GATE", "LOANS", "EAST") for minute in (120, 140, 310)),
        put(100, "DESK", "ORDERS"),
        # One of these is simulated over NORTH, but WEST can have taken them all.
        *(put(minute, "GATE", "LOANS") for minute in range(50, 55)),
        # NORTH runs, but WEST fails to start for the handle that is bound to it.
        *(put(minute, "GATE", "PAIRED", open_id=1) for minute in (500, 520, 540)),
    ]
    events += [(500.1, "BANK.WEST", "TLS_ERROR"), (600, "BANK.WEST", "RUNNING")]
    events += [(600, "BANK.WEST", "TLS_ERROR")]
    # Then NORTH fails to start, so the handle may be bound to it instead.
    puts += [put(minute, "GATE", "PAIRED", open_id=1) for minute in (710, 720)]
    events += [(700, "BANK.NORTH", "TLS_ERROR"), (800, "BANK.NORTH", "RUNNING")]
    load(lake, tmp_path, puts, events)
    inbound = [("GATE", "SHOP.GATE"), ("GATE", "APP.SVRCONN"), ("EAST", "BANK.EAST"), ("GATE", "")]
    errors = (event_text(at(305), *channel, "TLS_ERROR") for channel in inbound)
    (tmp_path / "inbound.json").write_text("".join(errors))
    lake.load(tmp_path / "inbound.json")
    assert doubts_of(route(lake)) == {
        ("SHOP", "SHOP.GATE"): 2,
        ("GATE", "BANK.EAST"): 2,
        ("GATE", "BANK.WEST"): 3,
        ("GATE", "BANK.NORTH"): 2,
    }


@pytest.mark.full
def test_forwarded_messages_need_the_gateways_channel_only_when_they_reach_it(lake, tmp_path):
    Capture(0, more=ONLY_EAST).ingest(lake, tmp_path)
    events = [(10, "FRONT.GATE", "RETRYING"), (200, "FRONT.GATE", "RUNNING")]
    events += [(20, "BANK.EAST", "INACTIVE"), (200, "BANK.EAST", "RUNNING")]
    events += [(300, "BANK.EAST", "INACTIVE"), (500, "BANK.EAST", "RUNNING")]
    puts = [put(minute, "DESK", "ORDERS") for minute in (50, 60, 70, 400, 410)]
    load(lake, tmp_path, puts, events)
    assert doubts_of(route(lake)) == {("GATE", "BANK.EAST"): 2}


@pytest.mark.core
def test_a_captured_depth_limits_the_messages_that_still_wait(lake, tmp_path):
    def puts(minutes):
        return [put(minute, "DESK", "ORDERS") for minute in minutes]

    def waiting():
        return sum(lake.ask("waiting-channels")["messages"])

    down = Capture(0, EAST_DOWN, ONLY_EAST, max_depth=10)
    down.ingest(lake, tmp_path)
    load(lake, tmp_path, puts(range(1, 7)))
    route(lake)

    # The earlier messages alone would fit, so the new ones have to displace them.
    # A smaller XQMSGSA limits nothing.
    shown = {"BANK.EAST": f"XQMSGSA(3){queue_depth(SCTQ, 7)}"}
    down._replace(minute=2 * DAY, shown=shown).ingest(lake, tmp_path)
    route(lake)
    assert waiting() == 6
    load(lake, tmp_path, puts(range(DAY + 1, DAY + 7)))
    lake.route(hops=8)
    lake.restate()
    assert progress(lake) == {("arrived_late", "EAST"): 5, ("waiting", "GATE"): 7}
    assert waiting() == 7

    # An empty queue ends the rest. The start event then proves no overflow before it.
    down._replace(minute=3 * DAY, shown={"BANK.EAST": queue_depth(SCTQ, 0)}).ingest(lake, tmp_path)
    load(lake, tmp_path, events=[(3 * DAY + 60, "BANK.EAST", "RUNNING")])
    route(lake)
    assert progress(lake) == {("arrived_late", "EAST"): 12}
    assert lake.view("waits").where(f"left_at > '{at(3 * DAY):%F %T}Z'").count() == 0
    assert 12 in {doubt.size for doubt in lake.view("doubts").collect()}


@pytest.mark.core
def test_a_depth_that_a_change_script_only_inherits_ends_no_wait(lake, tmp_path):
    empty_queue = {"BANK.EAST": queue_depth(SCTQ, 0)}
    Capture(0, EAST_DOWN, ONLY_EAST, empty_queue).ingest(lake, tmp_path)
    script = tmp_path / "change.mqsc"
    script.write_text("DEFINE QLOCAL(NEW)")
    lake.ingest(script, "changed", base="s0", observer="DESK", valid_from=at(30))
    load(lake, tmp_path, [put(minute, "DESK", "ORDERS") for minute in (1, 2, 3)])
    route(lake)
    assert progress(lake) == {("waiting", "GATE"): 3}


@pytest.mark.full
@pytest.mark.parametrize(("max_depth", "doubts"), [(4, {("GATE", SCTQ): 2}), (6, {})])
def test_a_lower_maxdepth_without_a_date_is_a_doubt_if_a_backlog_exceeds_it(
    lake, tmp_path, max_depth, doubts
):
    # Only dumps are compared, and an ALTDATE marks these files as dumps.
    more = ONLY_EAST | {
        "DESK": "DEFINE QLOCAL(OLD) +\n* ALTDATE(2020-01-01) +\n* ALTTIME(01.00.00) +\n REPLACE"
    }
    for capture in (Capture(0, more=more), Capture(DAY, more=more, max_depth=max_depth)):
        capture.ingest(lake, tmp_path)
    events = [(minute, "BANK.EAST", "RETRYING") for minute in (10, 100)]
    events += [(minute, "BANK.EAST", "RUNNING") for minute in (50, 150)]
    puts = [put(minute, "DESK", "ORDERS") for minute in (*range(20, 26), *range(110, 113))]
    load(lake, tmp_path, puts, events)
    assert doubts_of(route(lake)) == doubts


@pytest.mark.full
def test_a_captured_depth_also_limits_sender_channels_blocks_and_publications(lake, tmp_path):
    topic = "DEFINE TOPIC(NEWS) TOPICSTR('news') CLUSTER(BANK)"
    subscriber = "DEFINE QLOCAL(IN)\nDEFINE SUB(S) TOPICSTR('news') DEST(IN)"
    down = {"SHOP.GATE": "RETRYING", "BANK.NORTH": "RETRYING"}
    first = Capture(0, down, {"GATE": topic, "NORTH": subscriber})
    first.ingest(lake, tmp_path)
    shown = {
        "SHOP.GATE": queue_depth("GATE", 1),
        "BANK.NORTH": queue_depth(SCTQ, 1),
    }
    first._replace(minute=DAY, down=down | {"BANK.EAST": "INACTIVE"}, shown=shown).ingest(
        lake, tmp_path
    )
    puts = [
        *(put(minute, "SHOP", "ORDERS") for minute in (1, 2, 3)),
        *(put(minute, "GATE", "news", object_type="TOPIC") for minute in (14, 15, 16)),
        put(7, "GATE", "MISSING", "EAST"),
        *(put(minute, "GATE", "LOANS", "EAST") for minute in (8, 9)),
    ]
    load(lake, tmp_path, puts)
    assert doubts_of(route(lake)) == {("SHOP", "GATE"): 2, ("GATE", SCTQ): 2}
    results = Counter((row.object_name, row.progress) for row in lake.view("puts").collect())
    assert results == {
        ("ORDERS", "arrived_late"): 2,
        ("ORDERS", "waiting"): 1,
        ("news", "unknown"): 2,
        ("news", "waiting"): 1,
        ("MISSING", "failed"): 1,
        ("LOANS", "arrived_late"): 2,
    }


@pytest.mark.core
def test_a_queue_event_is_a_doubt_only_if_messages_or_evidence_may_be_lost(lake, tmp_path):
    def record(kind, reason, qmgr, queue=""):
        document = {
            "eventType": {"value": kind},
            "eventReason": {"value": reason},
            "eventCreation": {"epoch": int(at(60).timestamp())},
            "eventData": {"queueMgrName": qmgr, "baseObjectName": queue},
        }
        return json.dumps(document) + "\n"

    harmless = ["SYSTEM.ADMIN.STATISTICS.QUEUE", "SYSTEM.ADMIN.ACCOUNTING.QUEUE"]
    doubtful = ["SYSTEM.ADMIN.CHANNEL.EVENT", "SYSTEM.ADMIN.TRACE.ACTIVITY.QUEUE", SCTQ]
    records = [record(45, 2053, "GATE", queue) for queue in harmless + doubtful]
    records += [record(44, 2222, qmgr) for qmgr in ("DESK", "SHOP")]
    (tmp_path / "events.json").write_text("".join(records))
    Capture(0).ingest(lake, tmp_path)
    lake.load(tmp_path / "events.json")
    load(lake, tmp_path, [put(10, "DESK", "ORDERS"), put(70, "SHOP", "ORDERS")])
    assert doubts_of(route(lake)) == {("DESK", ""): 1} | {("GATE", name): 1 for name in doubtful}
