"""The history that an event begins with: earlier choices added up, resets brought once."""

import pytest

from clwl_spark.tools.reallocate.events import ChannelEvent, LakeEvent
from clwl_spark.tools.reallocate.history import (
    PriorHistory,
    _advance_to_snapshot,
    _applied_by_routing,
    _latest_per_run,
)

ORDER = ["S1", "S2", "S3"]


def stop(event_id, qmgr, snapshot_id):
    return LakeEvent(event_id, 1, ChannelEvent(qmgr, "TO.A", "STOPPED", 0), snapshot_id)


def chosen(dest_qmgr, channel, last, factor):
    return {"dest_qmgr": dest_qmgr, "channel": channel, "last": last, "factor": factor}


def test_an_earlier_events_sums_stand_for_its_choices():
    past = PriorHistory(counter=10, balance={("A", "TO.A"): [10, 40]})
    past.add_choices([chosen("A", "TO.A", 3, 20), chosen("B", "TO.B", 4, 100)], 4)
    assert past.counter == 14
    assert past.balance == {("A", "TO.A"): [13, 60], ("B", "TO.B"): [14, 100]}
    past.reset()
    assert past.balance == {("A", "TO.A"): [13, 0], ("B", "TO.B"): [14, 0]}


@pytest.mark.parametrize(
    ("snapshot", "pinned", "brought"),
    [
        ("S3", [{"S1", "S2", "S3"}], {"S1", "S2", "S3"}),
        ("S1", [{"S1", "S2", "S3"}], {"S1"}),
        ("S3", [{"S1", "S3"}], {"S1", "S3"}),
        ("S3", [], {"S1", "S2", "S3"}),
        ("GONE", [{"S1"}], set()),
    ],
)
def test_a_routed_message_brought_what_its_run_knew(snapshot, pinned, brought):
    assert _applied_by_routing(snapshot, ORDER, pinned) == brought


@pytest.mark.parametrize(
    ("pinned", "last"),
    [
        ([{"S1", "S2", "S3"}], {"S3"}),
        ([{"S1", "S3"}, {"S1", "S2"}], {"S2", "S3"}),
        ([{"S3"}], {"S2", "S3"}),
    ],
)
def test_only_the_last_snapshots_of_runs_are_asked_what_they_brought(pinned, last):
    assert _latest_per_run({*ORDER, "GONE"}, ORDER, pinned) == last
    all_brought, by_last = (
        {x for y in used for x in _applied_by_routing(y, ORDER, pinned)} for used in (ORDER, last)
    )
    assert by_last == all_brought


def test_a_reset_is_brought_once_and_never_by_an_earlier_snapshot():
    past = PriorHistory(applied_snapshots={"S1"})
    resetting = {("L", "S2")}
    assert not _advance_to_snapshot(past, stop("E1", "L", "S1"), ORDER, resetting)
    assert _advance_to_snapshot(past, stop("E2", "L", "S3"), ORDER, resetting)
    assert not _advance_to_snapshot(past, stop("E3", "L", "S3"), ORDER, resetting)
    assert not _advance_to_snapshot(PriorHistory(), stop("E4", "L", "GONE"), ORDER, resetting)
