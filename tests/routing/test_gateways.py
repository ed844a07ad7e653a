"""A gateway balances its own puts and those that it forwards with one history."""

from collections import Counter
from pathlib import Path

import pytest
from support.estates.small_worlds import alias, message, qmgr, queue, rcvr, sender, tables
from support.random_cases.worlds import frame

import clwl_spark as cw

pytestmark = pytest.mark.full

STATE_PER_HOP = Path(__file__).parents[1] / "compat/releases/hops/state.parquet"
"""The state that release 1704febb returned for EARLIER, with `hops=3`."""
EARLIER = [
    message("GATE", "AUDIT", 1, bind="ON_OPEN", open_id=7),
    message("APP", "IN", 2, group_id=b"one"),
    message("APP", "IN", 3, group_id=b"two"),
    message("APP", "IN", 4),
]


def gateway_topology(spark):
    rows = tables(
        *map(qmgr, ("APP", "GATE", "A", "B", "C")),
        *(rcvr(x, "FRONT", f"FRONT.{x}") for x in ("APP", "GATE")),
        *(rcvr(x, "BACK", clwlwght=60) for x in ("GATE", "A", "B", "C")),
        alias("GATE", "IN", "WORK", cluster="FRONT", defbind="GROUP"),
        *(queue(x, "WORK", "BACK") for x in "AB"),
        *(queue(x, "AUDIT", "BACK") for x in "AC"),
    )
    frames = {x: frame(spark, x, rows[x]) for x in ("queue_managers", "cluster_channels", "queues")}
    return cw.topology(frames, name="S1")


@pytest.fixture(scope="module")
def topology(spark):
    return gateway_topology(spark)


def on_gateway(topology, puts, **options):
    hops = cw.route(frame(topology.spark, "messages", puts), topology, hops=3, **options)
    return hops.where("at_qmgr = 'GATE'").orderBy("put_seq", "hop").collect()


def in_turn(source, count):
    return [message(*(("GATE", "AUDIT") if x % 2 else (source, "IN")), x) for x in range(count)]


@pytest.mark.parametrize("source", ["GATE", pytest.param("APP", marks=pytest.mark.quick)])
def test_own_and_forwarded_puts_share_the_channels_equally(topology, source):
    found = Counter(x.dest_qmgr for x in on_gateway(topology, in_turn(source, 600)))
    assert found == {"A": 200, "B": 200, "C": 200}


@pytest.mark.slow
def test_own_columns_bypass_the_walk_and_stay_with_their_messages(topology, monkeypatch):
    puts = [*in_turn("APP", 60), message("APP", "", 60)]
    tied = frame(topology.spark, "messages", puts).selectExpr("*", "explode(array(1, 1, 2)) AS n")
    messages = tied.selectExpr("*", "array(concat('note ', put_seq)) AS notes")
    in_one_task = cw.route(messages, topology, hops=3).collect()
    monkeypatch.setattr("clwl_spark.spark.parallel._MESSAGES_PER_TASK", 50)
    rows = cw.route(messages.repartition(3, "n", "put_seq"), topology, hops=3).collect()
    assert sorted(map(repr, rows)) == sorted(map(repr, in_one_task))
    assert {(x.put_seq, *x.notes) for x in rows} == {(x, f"note {x}") for x in range(61)}


@pytest.mark.slow
def test_a_message_exit_sees_the_shared_history_and_changes_later_hops(topology, monkeypatch):
    puts = in_turn("APP", 12)
    assert on_gateway(topology, puts, message_exit="support.message_exits:by_hand") == on_gateway(
        topology, puts
    )
    monkeypatch.setattr("clwl_spark.spark.parallel._MESSAGES_PER_TASK", 5)
    monkeypatch.setattr("clwl_spark.routing.transport.blocks.BLOCK_ROWS", 5)
    rows = on_gateway(topology, puts, message_exit="support.message_exits:to_the_last")
    assert "".join(x.dest_qmgr for x in rows) == "BC" * 6


@pytest.mark.slow
def test_a_bound_message_waits_for_a_stopped_channel_that_is_no_longer_a_candidate(spark, topology):
    bound = frame(spark, "messages", EARLIER[:1])
    _, state = cw.route(bound, topology, return_state=True, hops=0)
    rows = tables(
        *map(qmgr, ("GATE", "A", "C")),
        *(rcvr(x, "BACK") for x in ("GATE", "A", "C")),
        queue("A", "AUDIT"),
        queue("C", "AUDIT", "BACK"),
        sender("GATE", "A", "STOPPED"),
    )
    names = ("queue_managers", "cluster_channels", "queues", "channel_status")
    frames = {x: frame(spark, x, rows[x]) for x in names}
    (hop,) = on_gateway(cw.topology(frames, name="S1"), [EARLIER[0] | {"put_seq": 2}], state=state)
    assert (hop.dest_qmgr, hop.bound, hop.disposition) == ("A", True, "waiting")


@pytest.mark.slow
def test_a_state_with_a_history_per_hop_continues(spark, topology):
    state = spark.read.parquet(str(STATE_PER_HOP))
    assert sorted(x.hop for x in state.where("qmgr = 'GATE'").collect()) == [1, 2]
    later = [x | {"put_seq": x["put_seq"] + 10} for x in EARLIER]
    rows = on_gateway(topology, later, state=state)
    assert [(x.dest_qmgr, x.bound, x.at_seq) for x in rows] == [
        ("A", True, 11), ("A", True, 4), ("B", True, 5), ("B", False, 6),
    ]  # fmt: skip
    _, merged = cw.route(
        frame(spark, "messages", []), topology, state=state, return_state=True, hops=0
    )
    assert sorted(x.qmgr for x in merged.collect()) == ["A", "APP", "B", "GATE"]
    assert on_gateway(topology, later, state=merged) == rows
