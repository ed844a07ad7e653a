"""The CLUSRCVRs that a queue manager sees, their status, and which changes reset its history."""

import pytest
from support.estates.small_worlds import at, rcvr, receiver, seen_by, sender

from clwl_spark.snapshots.history_resets import (
    SnapshotDifferences,
    consecutive_pairs,
    find_resets,
    pair_rows,
)
from clwl_spark.snapshots.views import channels_in_view, with_channel_status
from clwl_spark.spark.materialize import inline

pytestmark = pytest.mark.quick

DEFINITIONS = (
    rcvr("L", clwlwght=10),
    rcvr("P"),
    rcvr("A", suspended=True),
    rcvr("A", "K", "SECOND.A"),
    rcvr("A", "X", "X.A"),
    rcvr("B", "K", "SAME"),
    rcvr("C", "K", "SAME"),
    *seen_by("L", rcvr("L", clwlwght=20)),
    *seen_by("P", rcvr("A")),
    sender("L", "B", "RETRYING", "SAME"),
    sender("P", "A", "STOPPED"),
    receiver("L", "A", "PAUSED", "TO.A"),
    receiver("L", "A", "STOPPED"),
    receiver("L", "B", "STARTING"),
    sender("P", "P", "STOPPED"),
)


@pytest.fixture(scope="module")
def seen(planning):
    world = planning(*DEFINITIONS)
    channels = channels_in_view(world.known("L", "P"), world.topology)
    rows = with_channel_status(channels, world.topology).collect()
    found = {(x.viewer, x.qmgr, x.channel): x for x in rows}
    assert len(found) == len(rows)
    return found


def test_an_own_view_has_the_own_channels_too_and_nothing_is_asked_for(seen):
    assert sorted(key[1:] for key in seen if key[0] == "P") == [("A", "TO.A"), ("P", "TO.P")]


def test_what_a_queue_manager_shows_of_itself_counts_and_hides_no_others(seen):
    assert seen["L", "L", "TO.L"].clwlwght == 20
    assert {qmgr for viewer, qmgr, _ in seen if viewer == "L"} == {*"LPABC"}


def test_one_suspended_channel_suspends_its_queue_manager_in_that_cluster_and_view(seen):
    found = sorted(key for key, x in seen.items() if x.suspended)
    assert found == [("L", "A", "SECOND.A"), ("L", "A", "TO.A")]


def test_a_status_is_of_the_viewer_s_sender_of_that_name_to_that_queue_manager(seen):
    found = {key: (x.status, x.status_tier) for key, x in seen.items() if x.status != "INACTIVE"}
    assert found == {
        ("L", "B", "SAME"): ("RETRYING", 3),
        ("L", "L", "TO.L"): ("STARTING", 2),
        ("P", "A", "TO.A"): ("STOPPED", 4),
    }


L, A = rcvr("L"), rcvr("A")
DOWN = sender("L", "A", "RETRYING")
# what happens: (definitions before, definitions after)
RESETTING = {
    "rank": ((L, A), (L, rcvr("A", clwlrank=1))),
    "priority": ((L, A), (L, rcvr("A", clwlprty=1))),
    "weight": ((L, A), (L, rcvr("A", clwlwght=51))),
    "netprty": ((L, A), (L, rcvr("A", netprty=1))),
    "own weight": ((L, A), (rcvr("L", clwlwght=1), A)),
    "a new channel": ((L,), (L, A)),
    "a channel is back": ((L, A, DOWN), (L, A)),
    "the viewer joins": ((A,), (L, A)),
    "the viewer joins with its receiver down": ((A,), (L, A, receiver("L", "A", "STOPPED"))),
    "the own view learns": (
        (L, A, rcvr("B"), *seen_by("L", A)),
        (L, A, rcvr("B"), *seen_by("L", A, rcvr("B"))),
    ),
}
LEAVING = {
    "nothing": ((L, A), (L, A)),
    "a suspension": ((L, A), (L, rcvr("A", suspended=True))),
    "a channel goes": ((L, A), (L,)),
    "a channel fails": ((L, A), (L, A, DOWN)),
    "a channel runs": ((L, A), (L, A, sender("L", "A", "RUNNING"))),
    "half way back": ((L, A, DOWN), (L, A, sender("L", "A", "BINDING"))),
    "weight while down": ((L, A, DOWN), (L, rcvr("A", clwlwght=1), DOWN)),
    "another's channel is back": ((L, A, sender("B", "A", "STOPPED")), (L, A)),
    "another cluster": ((L, A), (L, rcvr("A", suspended=True), rcvr("A", "X", "X.A"))),
    "unseen": ((L, A, *seen_by("L", A)), (L, rcvr("A", clwlwght=1), *seen_by("L", A))),
}


@pytest.fixture(scope="module")
def is_reset(spark, planning):
    cases = RESETTING | LEAVING
    world = planning(
        *(x for name, (before, _) in cases.items() for x in at(f"before {name}", *before)),
        *(x for name, (_, after) in cases.items() for x in at(name, *after)),
    )
    pairs = [(name, f"before {name}") for name in cases]
    columns = "viewer string, snapshot_id string, previous_id string"
    wanted = world.frame([("L", *pair) for pair in pairs], columns)
    differences = SnapshotDifferences(pair_rows(spark, pairs), world.topology, inline)
    rows = find_resets(wanted, differences, inline).collect()
    assert len(rows) == len(cases)
    return {x.snapshot_id: x.is_reset for x in rows}


@pytest.mark.parametrize("change", RESETTING)
def test_an_available_channel_that_is_new_changed_or_back_resets_the_history(is_reset, change):
    assert is_reset[change] is True


@pytest.mark.parametrize("change", LEAVING)
def test_any_other_change_leaves_the_history(is_reset, change):
    assert is_reset[change] is False


def test_each_snapshot_but_the_first_has_the_one_before_it():
    assert consecutive_pairs(["c", "a", "b"]) == [("a", "c"), ("b", "a")]
    assert consecutive_pairs(["a"]) == consecutive_pairs([]) == []
