"""A lake agrees with whatever part of MQ's evidence it has, and is exact with all of it."""

import os
from collections import Counter
from random import Random

import pytest
from outage_estate import CHANNELS, HOSTS, SCTQ, Capture, Event, load
from reference_records import PlayedMQ, number_of, write_table, write_trace

import clwl_spark as cw
from clwl_spark.tables import TOPOLOGY_TABLES

pytestmark = pytest.mark.full

SEED = int(os.environ.get("CLWL_SEED", "1"))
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
    for row in lake.view("traffic").collect():
        counted[row.progress, row.final_qmgr] += row.messages
    assert counted == Counter((row.progress, row.final_qmgr) for row in rows)
    by_number = {number_of(row): row for row in rows}
    assert len(by_number) == len(rows)
    return by_number


def end_of(row):
    return row.disposition, row.final_qmgr, row.reason


@pytest.mark.parametrize("seed", range(SEED, SEED + 2))
def test_counts_agree_with_any_part_of_the_evidence(spark, tmp_path, seed):
    chance = Random(seed)
    captures, events = draw_outages(chance)
    ends, calls = play(spark, tmp_path, chance, captures, events)
    traces = {
        qmgr: write_trace(
            tmp_path / f"{qmgr}.json", [call for call in calls if call["qmgr"] == qmgr]
        )
        for qmgr in QMGRS
    }
    traced = chance.sample(QMGRS, 3)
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
        # Without a record, only the event that ends an outage shows that it lasted.
        restarted = {CHANNELS[each.channel][0] for each in known_events if each.status == "RUNNING"}
        for row in found.values():
            if row.cause_object == SCTQ and row.evidence == "predicted":
                assert row.cause_qmgr in restarted - set(traced)

        late_capture.ingest(lake, tmp_path)
        load(lake, tmp_path, events=[event for event in events if event not in known_events])
        lake.load([traces[qmgr] for qmgr in QMGRS if qmgr not in traced])
        assert {number: end_of(row) for number, row in results(lake).items()} == ends
        assert lake.view("doubts").collect() == []
