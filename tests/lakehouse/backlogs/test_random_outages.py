"""A lake equals the reference router, however its days, events and runs are cut."""

from collections import Counter, defaultdict
from random import Random

import pytest
from support.estates.outage_estate import CHANNELS, Capture, Event, load, put
from support.kills.writes import killed_after
from support.miscounts import miscounted_messages
from support.random_cases.seed import SEED
from support.reference.backlogs import Backlogs

import clwl_spark as cw
from clwl_spark.lakehouse.backlogs import messages
from clwl_spark.lakehouse.store.lake import Lake
from clwl_spark.tables import TOPOLOGY_TABLES

pytestmark = [pytest.mark.full, pytest.mark.slow]

MINUTES = 3 * 1440
PUTS = {
    ("SHOP", "ORDERS"): 8, ("SHOP", "PINNED"): 3, ("DESK", "ORDERS"): 8, ("GATE", "LOANS"): 8,
    ("GATE", "FIXED"): 3, ("GATE", "LOANS", "EAST"): 4, ("GATE", "NEW", "WEST"): 1,
    ("GATE", "NEW", "EAST"): 1,
}  # fmt: skip


def draw(chance):
    """Return captures, events and puts. Some changes of status have no event."""
    down, captures, events = {}, [], []
    depth, repaired = chance.choice((12, 25, 5000)), chance.randrange(MINUTES)
    for minute in sorted({0, 1440, 2880, MINUTES, *chance.sample(range(MINUTES), 18)}):
        channel = chance.choice([*CHANNELS])
        status = chance.choice(("RETRYING", "STOPPED", *["RUNNING"] * 3 * (channel in down)))
        down = {x: y for x, y in (down | {channel: status}).items() if y != "RUNNING"}
        if minute % 1440:
            events.append(Event(minute, channel, status))
        else:
            captures.append(
                Capture(
                    minute,
                    down,
                    {"EAST": "DEFINE QLOCAL(NEW)" * (minute > repaired)},
                    max_depth=depth,
                )
            )
    times = sorted(chance.sample(range(1, MINUTES), 300))
    return captures, events, [put(x, *chance.choices([*PUTS], PUTS.values())[0]) for x in times]


def assert_equal_to_reference(api, lake, captures, events):
    paths = defaultdict(list)
    for hop in sorted(lake.rows("hops"), key=lambda x: x["hop"]):
        paths[hop["put_seq"]].append(hop)
    names = [f"s{x.minute}" for x in captures]
    tables = {
        x: lake.in_memory(x, "snapshot_id", names).to_pylist()
        for x in ("snapshots", *TOPOLOGY_TABLES)
    }
    right = dict(zip(paths, Backlogs(tables, captures, events).follow(paths.values()), strict=True))
    rows = api.view("final_dispositions").collect()
    assert {
        x.put_seq: (x.disposition, x.final_qmgr, x.final_reason, x.delay_seconds) for x in rows
    } == right
    counted = Counter()
    for x in api.view("traffic").collect():
        counted[x.progress, x.final_qmgr] += x.messages
    assert counted == Counter((x.progress, x.final_qmgr) for x in rows)
    assert counted.total() == len(right)
    assert miscounted_messages(lake).collect() == []


def test_brief_runs_match_the_reference_day_by_day(spark, tmp_path):
    """One channel has reported runs, and the next an inferred one. Both recover on a later day."""
    chance = Random(SEED)
    down = dict.fromkeys(("SHOP.GATE", "BANK.EAST"), "RETRYING")
    shown = {channel: f"XQMSGSA({chance.randint(4, 16)})" for channel in down}
    captures = [Capture(0, down), Capture(1440, down, shown=shown), Capture(2880)]
    runs = {300: "RUNNING", 300.5: "RETRYING", 600: "RUNNING", 600.5: "RETRYING"}
    events = [Event(minute, "SHOP.GATE", status) for minute, status in runs.items()]
    events.append(Event(700, "BANK.EAST", "RETRYING"))
    puts = [put(minute, "SHOP", "ORDERS") for minute in range(50, 750, 50)]
    puts += [put(minute, "GATE", "LOANS", "EAST") for minute in range(55, 850, 50)]
    with cw.lake(tmp_path / "lake", spark=spark) as api:
        for day, capture in enumerate(captures, start=1):
            capture.ingest(api, tmp_path)
            if day == 1:
                load(api, tmp_path, puts, events)
            api.route(hops=8)
            assert_equal_to_reference(api, api.tables, captures[:day], events)


def test_random_outages_match_the_reference_however_runs_are_split_or_killed(spark, tmp_path):
    chance = Random(SEED)
    captures, events, puts = draw(chance)
    cuts = [0, *sorted(chance.sample(range(1, len(puts)), 3)), len(puts)]
    lateness, loaded = {x: chance.choice((0, 0, 0, 1500 * (SEED % 2))) for x in events}, []
    with cw.lake(tmp_path / "lake", spark=spark) as api:
        for start, end in zip(cuts, [*cuts[1:], None], strict=True):
            now = puts[end - 1]["put_seq"] / 600 if end else 2 * MINUTES
            for capture in (x for x in captures if x.minute <= now and x not in loaded):
                capture.ingest(api, tmp_path)
                loaded.append(capture)
            new = [x for x in events if x.minute + lateness[x] <= now and x not in loaded]
            loaded += new
            load(api, tmp_path, puts[start:end], chance.sample(new, len(new)))
            with killed_after(chance.randint(1, 25)):
                api.route(hops=8)
                api.restate()
            if not end or chance.random() < 0.7:
                api.route(hops=8)
        api.restate()
        assert api.table("outcomes").count() == len(puts)
        assert_equal_to_reference(api, Lake(spark, str(tmp_path / "lake")), captures, events)


@pytest.mark.core
def test_an_outage_that_is_followed_in_slices_matches_the_reference(spark, tmp_path, monkeypatch):
    """Messages wait twice, are reallocated, block a channel and overflow a queue."""
    monkeypatch.setattr(messages, "SLICE_MESSAGES", 20)
    chance = Random(SEED)
    down = dict.fromkeys(("SHOP.GATE", "FRONT.GATE", "BANK.WEST"), "RETRYING")
    captures = [
        Capture(0, down, max_depth=40),
        Capture(1440, {"BANK.NORTH": "RETRYING"}, max_depth=40),
    ]
    times = sorted(chance.sample(range(1, 1400), 200))
    puts = [put(minute, *chance.choices([*PUTS], PUTS.values())[0]) for minute in times]
    with cw.lake(tmp_path / "lake", spark=spark) as api:
        for capture in captures:
            capture.ingest(api, tmp_path)
        load(api, tmp_path, puts)
        api.route(hops=8)
        assert_equal_to_reference(api, api.tables, captures, [])


@pytest.mark.spark
def test_slices_match_the_reference_on_spark(spark, tmp_path, monkeypatch):
    test_an_outage_that_is_followed_in_slices_matches_the_reference(spark, tmp_path, monkeypatch)
