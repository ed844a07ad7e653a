"""One queue manager's chain of events, without Spark: no message is lost, and history goes on."""

import json
from collections import Counter
from dataclasses import replace
from unittest import mock

import pyarrow as pa
from hypothesis import given
from hypothesis import strategies as st

from clwl_spark.lakehouse.backlogs.model import Rotation
from clwl_spark.routing.transport.blocks import from_ipc
from clwl_spark.tables.waiting import WaitingBy
from clwl_spark.tools.reallocate import blocks
from clwl_spark.tools.reallocate.events import ChannelEvent, LakeEvent, WaitingFilter
from clwl_spark.tools.reallocate.history import PriorHistory
from clwl_spark.tools.reallocate.redrive import Reallocator, Rerouting, rerouted_result
from clwl_spark.tools.reallocate.waiting import INELIGIBLE_REASONS

CHANNELS = ("TO.A", "TO.B", "TO.C")
REQUESTS = (7, 8, 9)  # Q leads to all three, R to the first two, S to the local queue


def reroutings(stopped):
    """Request 10 fails, and 11 has only the stopped channel."""
    others, puts = [x for x in CHANNELS if x != stopped], {}
    channels = {7: others, 8: [x for x in others if x != "TO.C"], 9: [], 10: [], 11: [stopped]}
    for request, own in channels.items():
        same = {"reason": 2085 * (request == 10), "dest_object": "Q", "cluster": "K"}
        outcomes = (
            same
            | {
                "dest_qmgr": (x or "L")[-1],
                "channel": x,
                "xmitq": x and f"SYSTEM.CLUSTER.TRANSMIT.{x}",
            }
            for x in own or [None]
        )
        rotation = Rotation("L", tuple(((x[-1], x), 50, False) for x in own), 999, by_factor=False)
        puts[request] = Rerouting(rotation, [rerouted_result(x, stopped, 3) for x in outcomes])
    return puts


def event(number, channel, at):
    return LakeEvent(f"E{number}", number, ChannelEvent("L", channel, "STOPPED", at), "S1")


def messages(rows):
    """(request, ineligible, channel) of each message, put one microsecond after the other."""
    count = len(rows)
    request, ineligible, channel = zip(*rows, strict=True) if rows else ((), (), ())
    return pa.table(
        {
            "put_seq": pa.array(range(count), pa.int64()),
            "message_id": pa.array([b"%24d" % x for x in range(count)], pa.binary()),
            "put_time": pa.array(range(count), pa.int64()),
            "message_key": pa.array(range(count), pa.int64()),
            "held_until": pa.array([0] * count, pa.int64()),
            "gone_at": pa.array([2**62] * count, pa.int64()),
            "duplicate": pa.array([0] * count, pa.int32()),
            "plan_id": pa.array([1] * count, pa.int64()),
            "request_key": pa.array(request, pa.int64()),
            "ineligible": pa.array(ineligible, pa.int8()),
            "qmgr": pa.repeat("L", count),
            "channel": pa.array(channel, pa.string()),
            "xmitq": pa.array([f"SYSTEM.CLUSTER.TRANSMIT.{x}" for x in channel], pa.string()),
        }
    )


def run(rows, events, past=None):
    """(rows of all events, figures by event)."""
    reallocator = Reallocator(messages(rows), past or PriorHistory())
    found = blocks.to_blocks(reallocator.apply(x, reroutings(x.what.channel)) for x in events)
    data, totals = (x.drop_null().to_pylist() for x in found.columns)
    figures = [x | x["counts"] for x in map(json.loads, totals)]
    return [row for x in data for row in from_ipc(x).to_pylist()], figures


def test_a_stop_moves_messages_in_turn_to_what_is_left():
    rows, (figures,) = run([(7, 0, "TO.A")] * 4, [event(1, "TO.A", 10)])
    assert [row["to_channel"] for row in rows] == ["TO.B", "TO.C", "TO.B", "TO.C"]
    assert {row["outcome"] for row in rows} == {"MOVED"}
    assert rows[0]["to_xmitq"] == "SYSTEM.CLUSTER.TRANSMIT.TO.B"
    assert figures["choices"] == [
        {"dest_qmgr": x, "channel": f"TO.{x}", "chosen": 2, "last": y, "factor": 40}
        for x, y in (("B", 3), ("C", 4))
    ]


def test_the_history_of_earlier_events_goes_on():
    past = PriorHistory(9, {("B", "TO.B"): [9, 60]})
    rows, _ = run([(7, 0, "TO.A")] * 2, [event(1, "TO.A", 10)], past)
    assert [row["to_channel"] for row in rows] == ["TO.C", "TO.B"]


def test_only_what_was_put_by_then_waits():
    rows, figures = run([(7, 0, "TO.A")] * 3, [event(1, "TO.A", 1), event(2, "TO.A", 2)])
    assert [(row["event_id"], row["put_seq"]) for row in rows] == [("E1", 0), ("E1", 1), ("E2", 2)]
    assert [x["waiting"] for x in figures] == [2, 1]


def test_ineligible_and_local_and_still_favoured_messages():
    rows, (figures,) = run([(7, 1, "TO.A"), (9, 0, "TO.A"), (8, 0, "TO.A")], [event(1, "TO.A", 10)])
    assert [row["outcome"] for row in rows] == ["NOT_ELIGIBLE", "MOVED", "MOVED"]
    assert [row["ineligible_reason"] for row in rows] == ["BIND_ON_OPEN", None, None]
    assert [row["to_channel"] for row in rows] == ["TO.A", None, "TO.B"]
    assert [row["to_xmitq"] is None for row in rows] == [False, True, False]
    assert figures["reasons"] == {"BIND_ON_OPEN": 1}


def test_no_message_at_all_still_gives_figures():
    rows, (figures,) = run([], [event(1, "TO.A", 10)])
    assert rows == []
    assert (figures["waiting"], figures["choices"]) == (0, [])


def test_a_failed_or_unchanged_choice_moves_nothing_and_only_the_latter_is_put_again():
    later = replace(event(2, "TO.A", 20), waits=WaitingFilter(WaitingBy.SINCE, put_from=5))
    rows, (first, _) = run(
        [(10, 0, "TO.A"), (11, 0, "TO.A"), (11, 0, "TO.A")], [event(1, "TO.A", 10), later]
    )
    assert [(x["outcome"], x["reason"], x["deciding_rule"]) for x in rows] == [
        ("FAILED", 2085, None),
        *[("STILL_FAVOURED", None, 3)] * 4,
    ]
    assert {x["to_channel"] for x in rows} == {"TO.A"}
    assert first["rules"] == {"3": 2}


def test_puts_share_the_history_and_one_without_routes_leaves_it():
    rows, (figures,) = run([(8, 0, "TO.A"), (9, 0, "TO.A"), (7, 0, "TO.A")], [event(1, "TO.A", 9)])
    assert [x["to_channel"] for x in rows] == ["TO.B", None, "TO.C"]
    assert [(x["channel"], x["last"]) for x in figures["choices"]] == [("TO.C", 2), ("TO.B", 1)]


@given(
    st.lists(
        st.tuples(
            st.sampled_from(REQUESTS[:2]), st.sampled_from((0, 0, 0, 1)), st.sampled_from(CHANNELS)
        ),
        max_size=30,
    ),
    st.lists(st.tuples(st.sampled_from(CHANNELS), st.integers(0, 5)), max_size=8),
    st.sampled_from((1, 4, 100)),
)
def test_no_message_is_lost_or_doubled_over_any_chain_of_events(rows, chain, block):
    events, at = [], 0
    for number, (channel, pause) in enumerate(chain, 1):
        at += pause
        events.append(event(number, channel, at))
    with mock.patch.object(blocks, "_ROWS_PER_BLOCK", block):
        found, figures = run(rows, events, history := PriorHistory())
    place = dict(enumerate(channel for _, _, channel in rows))
    for happened, said in zip(events, figures, strict=True):
        of_event = [row for row in found if row["event_id"] == happened.event_id]
        waits = [x for x, channel in place.items() if channel == happened.what.channel]
        waits = [x for x in waits if x <= happened.what.at]
        assert [row["put_seq"] for row in of_event] == waits
        counts = Counter(row["outcome"].lower() for row in of_event)
        assert all(said[name] == count for name, count in counts.items())
        assert said["waiting"] == len(waits)
        for row in of_event:
            if rows[row["put_seq"]][1]:
                assert row["to_channel"] == row["from_channel"]
                assert row["ineligible_reason"] == INELIGIBLE_REASONS[1]
            place[row["put_seq"]] = row["to_channel"]
    assert len(place) == len(rows)
    assert all(channel in CHANNELS for channel in place.values())
    assert history.counter == sum(y["chosen"] for x in figures for y in x["choices"])
