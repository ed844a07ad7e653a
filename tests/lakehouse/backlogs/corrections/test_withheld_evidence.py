"""A lake agrees with whatever part of MQ's evidence it has, and is exact with all of it."""

from collections import Counter
from random import Random

import pytest
from support.estates.outage_estate import CHANNELS, HOSTS, SCTQ, Capture, Event, at, load
from support.random_cases.seed import SEED
from support.reference.records import PlayedMQ, number_of, write_table, write_trace

import clwl_spark as cw
from clwl_spark.tables import TOPOLOGY_TABLES

pytestmark = [pytest.mark.full, pytest.mark.slow]

DAY = 1440
SENDERS = (("DESK", "ORDERS"), ("SHOP", "ORDERS"), ("GATE", "LOANS"))
QMGRS = ("DESK", "SHOP", "GATE", *HOSTS)
MAX_DEPTH = 8


def draw_outages(chance):
    """Return captures and events. Every channel fails once, and the hosts' outages overlap."""
    together = chance.randrange(DAY - 400, DAY)
    events = []
    down_at_capture = {}
    for offset, (channel, (sender, _)) in enumerate(CHANNELS.items()):
        start = together if sender == "GATE" else chance.randrange(60, DAY + 600)
        start += (1 + offset) / 10
        end = start + chance.randrange(200, 600)
        events += [Event(start, channel, "RETRYING"), Event(end, channel, "RUNNING")]
        if start < DAY < end:
            down_at_capture[channel] = "RETRYING"
    statuses = {0: {}, DAY: down_at_capture, 2 * DAY: {}}
    return [Capture(minute, down, max_depth=MAX_DEPTH) for minute, down in statuses.items()], events


def play(spark, folder, chance, captures, events):
    with cw.lake(folder / "topology", spark=spark) as lake:
        for capture in captures:
            capture.ingest(lake, folder)
        names = ("snapshots", *TOPOLOGY_TABLES)
        tables = {name: lake.tables.in_memory(name).to_pylist() for name in names}
    start = chance.randrange(2 * DAY - 300)
    played = PlayedMQ(tables, captures, events, [("WEST", start, start + 300)])
    minutes = sorted(chance.sample(range(1, 2 * DAY - 1), 200))
    ends = played.play([(minute + 0.8, *chance.choice(SENDERS)) for minute in minutes])
    return ends, played.calls


def results(lake):
    """Return each message's row of `puts`, after checking that the stored counts agree."""
    lake.route(hops=8)
    lake.restate()
    rows = lake.view("puts").collect()
    counted = Counter()
    evidence = Counter()
    for row in lake.view("traffic").collect():
        counted[row.progress, row.final_qmgr] += row.messages
        evidence.update(confirmed=row.confirmed, corrected=row.corrected)
    assert evidence == Counter(row.evidence for row in rows if row.evidence != "predicted")
    assert counted == Counter((row.progress, row.final_qmgr) for row in rows)
    by_number = {number_of(row): row for row in rows}
    assert len(by_number) == len(rows)
    return by_number


def proven_backlog(time, events, joined):
    """Return how many messages can be on the gateway in outages that the evidence shows at a time.

    An outage needs a start event to end it, with no other stop before that. `joined` has the host,
    start and end of each wait there.
    """
    lasting = set()
    for host in HOSTS:
        own = sorted(event for event in events if event.channel == f"BANK.{host}")
        before = [event.status for event in own if at(event.minute) <= time]
        after = [event.status for event in own if at(event.minute) > time]
        if before[-1:] == ["RETRYING"] and after[:1] == ["RUNNING"]:
            lasting.add(host)
    return sum(host in lasting and start <= time < end for host, start, end in joined)


def check_overflows(lake, found, captures, events):
    """Each overflow that no record shows needs MAX_DEPTH messages in outages that are proven."""
    captured = [
        Event(capture.minute, channel, "CAPTURED" if status == "RUNNING" else status)
        for capture in captures
        for channel, status in capture.statuses().items()
    ]
    steps = lake.tables.in_memory("held_paths").to_pylist()
    joined = []
    times = {}
    for message in lake.tables.in_memory("held_messages").to_pylist():
        row = found[int.from_bytes(message["message_id"][4:])]
        predicted = message["predicted_path_id"] or message["held_path_id"]
        for wait in steps:
            if (wait["part"], wait["at_qmgr"]) != ("WAIT", "GATE"):
                continue
            start = wait["reached_at"] or message["put_time"]
            if wait["wait_end"] != "REFUSED" and wait["held_path_id"] == predicted:
                joined.append((wait["next_qmgr"], start, wait["left_at"] or at(3 * DAY)))
            elif wait["wait_end"] == "REFUSED" and wait["held_path_id"] == message["held_path_id"]:
                times[row] = start

    unrecorded = [
        row for row in found.values() if row.cause_object == SCTQ and row.evidence == "predicted"
    ]
    for row in unrecorded:
        time = times[row]
        # A later capture that still shows the outage neither ends nor proves it.
        shown = [each for each in captured if at(each.minute) <= time or each.status == "CAPTURED"]
        assert proven_backlog(time, [*events, *shown], joined) >= MAX_DEPTH
    return unrecorded


def end_of(row):
    return row.disposition, row.final_qmgr, row.reason


def test_counts_stay_consistent_when_only_some_traces_and_events_are_loaded(spark, tmp_path):
    chance = Random(SEED + 1)
    captures, events = draw_outages(chance)
    ends, calls = play(spark, tmp_path, chance, captures, events)
    traces = {
        qmgr: write_trace(
            tmp_path / f"{qmgr}.json", [call for call in calls if call["qmgr"] == qmgr]
        )
        for qmgr in QMGRS
    }
    # Only a day without the gateway's trace has overflows that are merely predicted.
    traced = chance.sample([qmgr for qmgr in QMGRS if qmgr != "GATE"], 2)
    known_events = [event for event in events if chance.random() < 0.7]
    late_capture = chance.choice(captures[1:])
    files = [traces[qmgr] for qmgr in traced]
    files.append(
        write_table(tmp_path / "puts.csv", [call for call in calls if "inbound" not in call])
    )

    with cw.lake(tmp_path / "lake", spark=spark) as lake:
        for capture in captures:
            if capture is not late_capture:
                capture.ingest(lake, tmp_path)
        load(lake, tmp_path, events=known_events)
        known_captures = [capture for capture in captures if capture is not late_capture]
        for file in chance.sample(files, len(files)):
            lake.load(file)
        found = results(lake)

        assert found.keys() == ends.keys()
        for number, end in ends.items():
            if end[1] in traced:
                assert end_of(found[number]) == end
                assert found[number].evidence != "predicted"
            else:
                assert found[number].evidence != "confirmed"
        for call in calls:
            row = found[call["number"]]
            if call["qmgr"] in traced and call["xmitq"]:  # It got this far, and was accepted.
                assert row.final_qmgr != call.get("sender")
                assert row.final_qmgr != call["qmgr"] or row.progress != "failed"
        check_overflows(lake, found, known_captures, known_events)

        late_capture.ingest(lake, tmp_path)
        load(lake, tmp_path, events=[event for event in events if event not in known_events])
        overflows = check_overflows(lake, results(lake), captures, events)
        assert bool(overflows) == any(end[1] == "GATE" for end in ends.values())
        lake.load([traces[qmgr] for qmgr in QMGRS if qmgr not in traced])
        assert {number: end_of(row) for number, row in results(lake).items()} == ends
        assert lake.view("doubts").collect() == []
