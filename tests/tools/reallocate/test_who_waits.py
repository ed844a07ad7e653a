"""Who waits for a channel, worked out by hand from SEMANTICS 8, P27, P30, P40, P41."""

import json
from datetime import timedelta

import pytest
from support.estates.small_worlds import (
    NOON,
    at,
    message,
    qmgr,
    queue,
    rcvr,
    sender,
    snapshot,
    tables,
)
from support.lakes.waiting_worlds import routed_lake
from support.random_cases.worlds import put_rows

from clwl_spark.cli import main
from clwl_spark.mq.algorithm.rules import NEWEST
from clwl_spark.routing.planning.plans import RuleSet
from clwl_spark.snapshots.catalog import SnapshotRef
from clwl_spark.tables import CHANNEL_EVENTS
from clwl_spark.tables.timestamps import to_epoch_micros
from clwl_spark.tables.waiting import WaitingBy
from clwl_spark.tools.reallocate.events import (
    NONE_WAITS,
    ChannelEvent,
    SenderStatus,
    WaitingFilter,
    filter_from_status,
)
from clwl_spark.tools.reallocate.reallocate import reallocate

pytestmark = [pytest.mark.full, pytest.mark.slow]

SENDER = ("GATE", "TO.QM1")
HALF = timedelta(minutes=30)
PUTS = {1: 1, 2: 2, 3: 3, 4: 5, 5: 7, 6: 9, 7: 9.5}
"""Half hours after noon of each put: 2 comes with S2 itself."""


def half(number):
    return NOON + number * HALF


def moment(number):
    return half(number).strftime("%Y-%m-%dT%H:%M:%SZ")


def event(number, since=None, backlog=None, channel="TO.QM1"):
    at = None if since is None else to_epoch_micros(half(since))
    return ChannelEvent("GATE", channel, "STOPPED", to_epoch_micros(half(number)), at, backlog)


def world():
    """SOLE is on QM1 alone. TO.QM1 is up in S1, down in S2 and S3, up in S4, and then counted."""
    there = (qmgr("GATE"), rcvr("GATE"), rcvr("QM1"), queue("QM1", "SOLE", "K", defbind="NOTFIXED"))
    heads = [snapshot(f"S{number}", number - 1) for number in range(1, 7)]
    heads.append(snapshot("Q3", 2.5, "QUARANTINED"))
    status = {"S1": "RUNNING", "S2": "RETRYING", "S3": "STOPPED", "S4": None, "S5": "RUNNING"}
    rows = [*heads]
    for name, word in {**status, "S6": "STOPPED", "Q3": "RUNNING"}.items():
        more = {"S5": {"backlog": 2}, "S6": {"backlog": 0}}.get(name, {})
        rows += at(name, *there, sender("GATE", "QM1", word, **more))
    return tables(*rows)


@pytest.fixture
def lake(spark, tmp_path):
    puts = [message("GATE", "SOLE", x, put_time=half(y)) for x, y in PUTS.items()]
    return routed_lake(spark, tmp_path, world(), puts)


def run(lake, *events, semantics=NEWEST):
    return reallocate(lake, list(events), RuleSet(semantics)).events


def waited(lake, summary):
    rows = lake.read("reallocations").where(f"event_id = '{summary.event.event_id}'").collect()
    return sorted(row.put_seq for row in rows)


def test_a_tier_that_is_not_1_tells_since_when_the_channel_is_down(lake):
    """In S3; S2 is down as well, S1 is not; Q3, in which it is up, is no valid snapshot."""
    early, later = run(lake, event(5.5), event(5.6))
    assert early.event.waits == WaitingFilter(WaitingBy.TIER, put_from=to_epoch_micros(half(2)))
    assert waited(lake, early) == [2, 3, 4]
    assert waited(lake, later) == [2, 3, 4]
    (row,) = lake.read("reallocation_events").where("event_number = 1").collect()
    assert (row.waiting_by, row.backlog, row.waiting) == ("TIER", None, 3)


def test_a_backlog_that_is_known_is_the_last_so_many(lake):
    summary, nothing = run(lake, event(9.2), event(10))
    assert summary.event.waits == WaitingFilter(WaitingBy.STATUS_BACKLOG, last=2)
    assert waited(lake, summary) == [5, 6]
    # A backlog of 0: none waits, though the channel is down; the event counts.
    assert nothing.event.waits == WaitingFilter(WaitingBy.STATUS_BACKLOG, last=0)
    assert waited(lake, nothing) == []
    assert lake.read("reallocation_events").count() == 2


def test_since_and_backlog_go_before_the_status(lake):
    first, second, third = run(
        lake, event(7.5, since=3), event(7.6, backlog=2), event(9.2, since=2)
    )
    assert waited(lake, first) == [4, 5], "put after S, not at S"
    assert (first.event.waits.by, second.event.waits.by) == (WaitingBy.SINCE, WaitingBy.BACKLOG)
    assert waited(lake, second) == [4, 5], "the last by put_seq, whatever their new put_time"
    # P27: those that chose anew are put when they did; 3 was put at 3, after 2.
    assert waited(lake, third) == [3, 4, 5, 6]


def test_a_table_of_events_says_it_for_each(lake, capsys):
    def history(*rows):
        lake.create([CHANNEL_EVENTS])
        lake.delete("channel_events", "qmgr", "GATE")
        same = {"qmgr": "GATE", "channel": "TO.QM1", "status": "STOPPED"}
        put_rows(lake, "channel_events", [{**same, **row} for row in rows])
        capsys.readouterr()
        words = ["reallocate", "--lake", lake.root, "--events", "channel_events", "--json"]
        return main(words), capsys.readouterr()

    code, said = history(
        {"at": half(5.5)}, {"at": half(7.2), "backlog": 1}, {"at": half(7.4), "since": half(6)},
        {"at": half(7.6)},
    )  # fmt: skip
    assert code == 0
    found = json.loads(said.out)["events"]
    assert [x["waiting_by"] for x in found] == ["TIER", "BACKLOG", "SINCE", "NONE"]
    assert [x["waiting"] for x in found] == [3, 1, 1, 0]
    assert (found[0]["put_from"], found[2]["since"]) == (
        "2024-05-06T13:00:00+00:00", "2024-05-06T15:00:00+00:00",
    )  # fmt: skip
    code, said = history({"at": half(8), "since": half(6), "backlog": 1})
    assert code == 2
    assert "since and backlog cannot be used together" in said.err
    code, said = history({"at": half(8), "backlog": -1})
    assert (code, "backlog -1 is out of range" in said.err) == (2, True)
    words = ["reallocate", "--lake", lake.root, "--events", "channel_events", "--backlog", "1"]
    assert main(words) == 2
    assert "add since or backlog columns" in capsys.readouterr().err


@pytest.mark.quick
@pytest.mark.parametrize(
    ("tiers", "down_from"),
    [
        ((1, 1, 1), None), ((1, 3, 4), 10), ((4, 1, 4), 20), ((4, 4, 4), 0), ((4, 4, 1), None),
        ((None, None, 2), 20), ((4, None, 4), 20),
    ],
)  # fmt: skip
def test_the_run_goes_back_to_where_the_channel_was_last_up(tiers, down_from):
    """A snapshot that has no status of it counts as tier 1."""
    pins = [SnapshotRef(f"S{at}", 10 * at) for at in range(3)]
    seen = {(f"S{at}", SENDER): SenderStatus(x) for at, x in enumerate(tiers) if x is not None}
    who = filter_from_status(SENDER, pins, seen)
    assert who == (NONE_WAITS if down_from is None else WaitingFilter(WaitingBy.TIER, down_from))
