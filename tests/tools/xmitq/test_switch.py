"""A switch played over a lake: every message in one place, in order, and told in words."""

import json

import pytest

from clwl_spark.cli import main
from clwl_spark.routing.planning.plans import RuleSet
from clwl_spark.settings import parse_timestamp
from clwl_spark.tables.timestamps import to_epoch_micros
from clwl_spark.tools.reallocate import blocks
from clwl_spark.tools.xmitq.associations import read_associations
from clwl_spark.tools.xmitq.steps import Pace
from clwl_spark.tools.xmitq.switch import SwitchRequest, describe_switch, simulate_switch

pytestmark = [pytest.mark.full, pytest.mark.slow]

OLD = "SYSTEM.CLUSTER.TRANSMIT.QUEUE"
NEW = "XMITQ.CL1.QM1"
DAY = "2024-05-06T12:00:"


def at(seconds):
    return to_epoch_micros(parse_timestamp(f"{DAY}{seconds:02d}Z"))


def request(lake, start, **more):
    (of,) = [x for x in read_associations(lake, "GATE", "S1") if x.pending]
    pace = Pace(at(start), more.pop("moves", 10), more.pop("batch", 2))
    return SwitchRequest("GATE", "S1", of, pace, since=at(0), **more)


def rows_of(lake, summary):
    rows = lake.read("switched_messages").where(f"switch_id = '{summary.switch_id}'")
    return rows.orderBy("position").collect()


def check_all_there(lake, rows):
    """Each outcome of the channel is in one place, in put order."""
    outcomes = lake.read("outcomes").where("channel = 'CL1.QM1'").orderBy("put_seq").collect()
    assert [row.put_seq for row in rows] == [row.put_seq for row in outcomes]
    assert [bytes(row.message_id) for row in rows] == [bytes(row.message_id) for row in outcomes]


def test_waiting_messages_move_and_later_ones_go_to_the_new_queue(lake):
    summary = simulate_switch(lake, request(lake, 25), RuleSet())
    rows = rows_of(lake, summary)
    check_all_there(lake, rows)
    assert (summary.figures["waiting"], summary.figures["switched"]) == (15, 16)
    assert summary.figures["put_on_new"] == 4
    assert {(row.how, row.xmitq) for row in rows} == {("SWITCHED", NEW), ("PUT_ON_NEW", NEW)}
    moved = [row.placed_at for row in rows if row.how == "SWITCHED"]
    assert moved == sorted(moved)
    told = describe_switch(summary)
    assert told[-1].endswith(f"AMQ7341: The transmission queue for channel CL1.QM1 is {NEW}.")
    assert not summary.outrun
    (kept,) = lake.read("switches").where(f"switch_id = '{summary.switch_id}'").collect()
    assert (kept.from_xmitq, kept.to_xmitq, kept.switched) == (OLD, NEW, 16)


def test_a_quick_restart_shares_the_messages_between_balancing_and_the_switch(lake, monkeypatch):
    monkeypatch.setattr(blocks, "_ROWS_PER_BLOCK", 4)
    asked = request(lake, 33, moves=2, batch=1, stopped_at=at(31), rebalanced_per_second=2)
    summary = simulate_switch(lake, asked, RuleSet())
    rows = rows_of(lake, summary)
    check_all_there(lake, rows)
    assert summary.figures["rebalanced"] == 4
    assert summary.figures["switched"] == 16
    taken = [row for row in rows if row.how == "REBALANCED"]
    assert {row.xmitq for row in taken} == {"XMITQ.CL1"}
    slow = request(lake, 59, stopped_at=at(31), rebalanced_per_second=100)
    summary = simulate_switch(lake, slow, RuleSet())
    assert (summary.figures["rebalanced"], summary.figures["switched"]) == (10, 10)
    assert "workload balancing" in describe_switch(summary)[0]


def test_the_command_shows_channels_and_plays_switches(capsys, lake):
    words = ["xmitq", "--lake", lake.root, "--qmgr", "GATE"]
    assert main([*words, "--json"]) == 0
    assert [x["channel"] for x in json.loads(capsys.readouterr().out)] == [
        "CL1.QM1", "CL1.QM2", "CS.QM3",
    ]  # fmt: skip
    assert main(words) == 0
    assert "(switch pending)" in capsys.readouterr().out
    start = ["--channel", "CL1.QM1", "--start-at", f"{DAY}25Z", "--since", f"{DAY}00Z"]
    assert main([*words, *start, "--json", "--interrupt", f"{DAY}26Z/{DAY}28Z"]) == 0
    document = json.loads(capsys.readouterr().out)
    assert document["switched"] == 15
    assert document["steps"][-1].startswith("2024-05-06T12:00:26Z Interrupted in step 2")
    assert main([*words, *start]) == 0
    assert "AMQ7341" in capsys.readouterr().out
