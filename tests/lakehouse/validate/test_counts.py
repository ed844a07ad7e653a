"""Which objects count a message, and how far a count may be from what routing gives."""

import math

import pandas as pd
import pytest

from clwl_spark.lakehouse.validate.counts import (
    TimeWindow,
    attributed_counts,
    compare_counts,
    counts_by_plan,
    max_deviation,
)
from clwl_spark.lakehouse.validate.routed_counts import RoutedCounts

SECOND = 1_000_000
HOUR = TimeWindow(0, 3600 * SECOND)
MIDDLE = 1800 * SECOND
WAY = ["qmgr", "plan_id", "dest_qmgr", "dest_object", "channel"]
OBJECT = ["qmgr", "object_type", "object_name", "remote_qmgr"]


def sent(dest, messages, *, at=MIDDLE, plan=1, putter="L"):
    """Messages for queue Q; to the putter itself they take no channel."""
    way = ("", "") if dest == putter else (f"TO.{dest}", "XMIT")
    return (at, putter, plan, dest, "Q", *way, messages)


def routed(*taken, unused=(), opens=(), resets=()):
    rows = pd.DataFrame(taken, columns=["at", *WAY, "xmitq", "outcomes"])
    ways = pd.DataFrame([x[1:6] for x in (*taken, *unused)], columns=WAY).drop_duplicates()
    of_opens = pd.DataFrame(opens, columns=["plan_id", "first_at", "last_at", "squares", "largest"])
    of_resets = pd.DataFrame(resets, columns=["qmgr", "at"]).astype({"at": "int64"})
    return RoutedCounts(rows, ways, of_opens.astype("int64"), of_resets)


def on_channel(found, dest, plan=1):
    (row,) = found[(found.remote_qmgr == dest) & (found.plan_id == plan)].itertuples()
    return row


def test_a_window_has_its_start_and_not_its_end():
    at = pd.Series([9, 10, 19, 20])
    assert at[TimeWindow(10, 20).has(at)].tolist() == [10, 19]


def test_near_a_window_is_as_much_before_each_end_as_behind_it():
    at = pd.Series(range(30))
    assert at[TimeWindow(10, 20).near(at, 2)].tolist() == [8, 9, 10, 11, 18, 19, 20, 21]


def test_a_message_counts_on_its_channel_its_transmission_queue_and_where_it_arrives():
    found = attributed_counts(routed(sent("A", 3), sent("B", 5), sent("L", 7)).taken)
    assert found.set_index(OBJECT).outcomes.to_dict() == {
        ("L", "CHANNEL", "TO.A", "A"): 3,
        ("L", "CHANNEL", "TO.A", ""): 3,
        ("L", "CHANNEL", "TO.B", "B"): 5,
        ("L", "CHANNEL", "TO.B", ""): 5,
        ("L", "QUEUE", "XMIT", ""): 8,
        ("A", "QUEUE", "Q", ""): 3,
        ("B", "QUEUE", "Q", ""): 5,
        ("L", "QUEUE", "Q", ""): 7,
    }
    assert found[found.channels > 0].set_index("object_name").channels.to_dict() == {"XMIT": 2}


def test_a_transmission_queue_that_no_cluster_channel_takes_has_no_messages_of_the_cluster():
    found = routed((MIDDLE, "L", 1, "FAR", "Q", "", "XMIT", 500))
    assert attributed_counts(found.taken).channels.tolist() == [0, 0]
    bounds = compared(found, ("L", "QUEUE", "XMIT", 500), ("FAR", "QUEUE", "Q", 500)).highest
    assert bounds["XMIT"] == bounds["Q"]


def test_a_put_that_failed_is_counted_nowhere():
    assert attributed_counts(routed((MIDDLE, "L", 1, "", "", "", "", 4)).taken).empty


def test_the_spread_is_that_of_drawing_by_lot_with_one_message_added_to_each_side():
    row = on_channel(counts_by_plan(routed(sent("A", 24), sent("B", 74)), HOUR), "A")
    assert (row.outcomes, row.tried) == (24, 98)
    assert row.spread == row.open_spread == pytest.approx(98 * 0.25 * 0.75)


def test_a_route_that_got_nothing_leaves_room_for_chance_and_a_single_route_none():
    found = counts_by_plan(routed(sent("A", 8), sent("A", 8, plan=2), unused=[sent("B", 0)]), HOUR)
    assert on_channel(found, "B").spread == pytest.approx(8 * 0.1 * 0.9)
    assert on_channel(found, "A", plan=2).spread == 0


def test_opens_with_messages_in_the_window_widen_the_spread():
    opens = [(1, -5, 0, 6, 3), (1, 7, 9, 2, 2), (1, HOUR.end, HOUR.end, 90, 10), (1, -5, -1, 20, 5)]
    row = on_channel(counts_by_plan(routed(sent("A", 5), sent("B", 5), opens=opens), HOUR), "A")
    assert (row.largest, row.open_spread) == (3, (10 + 6 + 2) / 4)


@pytest.mark.parametrize(
    ("putter", "others", "is_shared"),
    [("L", "AB", False), ("L", "CD", False), ("L", "BC", True), ("M", "BC", False)],
)
def test_plans_of_a_sender_disturb_one_another_where_they_share_some_channels(
    putter, others, is_shared
):
    second = [sent(dest, 5, plan=2, putter=putter) for dest in others]
    found = counts_by_plan(routed(sent("A", 5), sent("B", 5), *second), HOUR)
    assert on_channel(found, "A").shared == is_shared


@pytest.mark.parametrize(
    ("reset", "counts"), [(("L", 0), True), (("L", HOUR.end), False), (("M", MIDDLE), False)]
)
def test_a_reset_counts_for_its_queue_manager_within_the_window(reset, counts):
    assert (
        on_channel(counts_by_plan(routed(sent("A", 5), resets=[reset]), HOUR), "A").was_reset
        == counts
    )


@pytest.mark.parametrize(("variance", "largest"), [(0, 1), (25, 1), (400, 30)])
def test_room_is_where_bernstein_s_bound_reaches_the_level(variance, largest):
    (far,) = max_deviation(pd.Series([variance]), largest, 6.0)
    assert far**2 / 2 / (variance + largest * far / 3) == pytest.approx(6.0)


def compared(found, *counts):
    """Counts (qmgr, type, name, messages) of the hour, by name."""
    rows = [(qmgr, kind, name, "", HOUR.start, HOUR.end, n) for qmgr, kind, name, n in counts]
    frame = pd.DataFrame(rows, columns=[*OBJECT, "from_time", "to_time", "messages"])
    return compare_counts(frame, found).set_index("object_name")


@pytest.mark.parametrize(("messages", "to_a"), [(10, 5), (200, 100), (400, 4), (400, 390)])
def test_drawing_by_lot_stays_within_the_bounds_99_times_of_100(messages, to_a):
    found = routed(sent("A", to_a), sent("B", messages - to_a))
    row = compared(found, ("A", "QUEUE", "Q", to_a)).loc["Q"]
    share = to_a / messages
    within = range(int(row.lowest), min(int(row.highest), messages) + 1)
    chance = sum(math.comb(messages, n) * share**n * (1 - share) ** (messages - n) for n in within)
    assert chance >= 0.99
    assert row.lowest >= 0


def test_the_bounds_themselves_are_no_deviation():
    found = routed(sent("A", 500))
    row = compared(found, ("A", "QUEUE", "Q", 0)).loc["Q"]
    counts = (row.lowest - 1, row.lowest, row.highest, row.highest + 1)
    causes = [compared(found, ("A", "QUEUE", "Q", n)).cause["Q"] for n in counts]
    assert causes == ["NOT_COUNTED", "", "", "OTHER_TRAFFIC"]


def test_what_is_put_close_to_an_end_may_be_counted_on_either_side():
    count = ("A", "QUEUE", "Q", 500)
    calm = compared(routed(sent("A", 500), sent("A", 99, at=-6 * SECOND)), count).loc["Q"]
    edges = sent("A", 30, at=-5 * SECOND), sent("A", 20, at=HOUR.end - 1)
    busy = compared(routed(sent("A", 480), *edges), count).loc["Q"]
    assert calm.expected == busy.expected == 500
    assert (calm.lowest - busy.lowest, busy.highest - calm.highest) == (50, 50)


def test_the_more_counts_are_compared_the_wider_are_the_bounds_of_each():
    found, count = routed(sent("A", 5000), sent("B", 5000)), ("A", "QUEUE", "Q", 5000)
    others = [("A", "QUEUE", f"OTHER.{n}", 0) for n in range(50)]
    assert compared(found, count, *others).lowest["Q"] < compared(found, count).lowest["Q"]


def test_of_what_nobody_puts_to_only_a_system_queue_may_have_any_count():
    names = (("QUEUE", "SYSTEM.ADMIN"), ("QUEUE", "APP"), ("CHANNEL", "SYSTEM.DEF"))
    found = compared(routed(sent("A", 5)), *(("L", *x, 1000) for x in names))
    assert found.cause.tolist() == ["", "OTHER_TRAFFIC", "OTHER_TRAFFIC"]
