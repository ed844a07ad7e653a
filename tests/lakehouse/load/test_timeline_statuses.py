"""Which rows of channel_status an event changes, and what is looked up where it does not tell."""

import pytest

from clwl_spark.lakehouse.events.changes import Statuses
from clwl_spark.tables import CHANNEL_STATUS

OWNERS = [("QM1", "TO.QM1"), ("QM2", "TO.QM2"), ("QM2", "TO.ALL"), ("QM3", "TO.ALL")]
SENDER = ("QM1", "TO.QM2", "CLUSSDR", "QM2")
FROM_1, FROM_3, NAMELESS = (("QM2", "TO.QM2", "CLUSRCVR", x) for x in ("QM1", "QM3", ""))


def row(key, status="RUNNING", **more):
    named = dict(zip(("qmgr", "channel", "chltype", "remote_qmgr"), key, strict=True))
    return dict.fromkeys(CHANNEL_STATUS.names) | named | {"status": status, **more}


def event(qmgr, channel, status, **more):
    untold = {"chltype": None, "remote_qmgr": None, "source": "events:7"}
    return {"qmgr": qmgr, "channel": channel, "status": status, **untold, **more}


def after(rows, *events):
    statuses = Statuses(rows, OWNERS)
    for one in events:
        assert statuses.apply(one)
    return {key: x["status"] for key, x in statuses.rows.items()}


def changes(rows, *events):
    statuses = Statuses(rows, OWNERS)
    for one in events:
        statuses.apply(one)
    return statuses.pop_changes()


def test_a_new_status_keeps_the_transmission_queue_and_clears_backlog_and_altered():
    known = row(SENDER, snapshot_id="S1", xmitq="XQ", backlog=40, altered="then", source="base:1")
    (change,) = changes([known], event("QM1", "TO.QM2", "RETRYING"))
    expected = row(SENDER, "RETRYING", xmitq="XQ", source="events:7")
    del expected["snapshot_id"]
    assert (change.table, change.change, change.source) == ("channel_status", "CHANGED", "events:7")
    assert change.row == expected


def test_an_event_with_the_current_status_changes_nothing():
    assert changes([row(SENDER, "RETRYING", backlog=40)], event("QM1", "TO.QM2", "RETRYING")) == []


def test_a_status_that_returns_within_a_step_is_a_change_only_if_a_backlog_was_known():
    there_and_back = [event("QM1", "TO.QM2", x) for x in ("RETRYING", "RUNNING")]
    assert changes([row(SENDER)], *there_and_back) == []
    (change,) = changes([row(SENDER, backlog=0)], *there_and_back)
    assert (change.row["status"], change.row["backlog"]) == ("RUNNING", None)


def test_status_changes_are_sorted_by_key_and_marked_as_added_or_changed():
    events = [event(x, "TO.QM2", "STOPPED") for x in ("QM3", "QM1", "QM0")]
    found = [(x.row["qmgr"], x.change) for x in changes([row(SENDER)], *events)]
    assert found == [("QM0", "ADDED"), ("QM1", "CHANGED"), ("QM3", "ADDED")]


def test_a_channel_name_with_several_owners_gives_a_sender_to_each():
    assert after([], event("QM1", "TO.ALL", "RETRYING")) == {
        ("QM1", "TO.ALL", "CLUSSDR", "QM2"): "RETRYING",
        ("QM1", "TO.ALL", "CLUSSDR", "QM3"): "RETRYING",
    }


def test_an_event_applies_only_to_known_senders_if_the_snapshot_has_some():
    known = ("QM1", "TO.ALL", "CLUSSDR", "QM3")
    assert after([row(known)], event("QM1", "TO.ALL", "STOPPED")) == {known: "STOPPED"}


def test_a_sender_event_from_a_channels_owner_adds_no_sender_to_itself():
    told = event("QM2", "TO.ALL", "RUNNING", chltype="CLUSSDR")
    assert after([], told) == {("QM2", "TO.ALL", "CLUSSDR", "QM3"): "RUNNING"}


def test_an_event_with_a_remote_queue_manager_changes_only_that_instance():
    told = event("QM2", "TO.QM2", "STOPPED", remote_qmgr="QM3")
    assert after([row(FROM_1), row(FROM_3)], told) == {FROM_1: "RUNNING", FROM_3: "STOPPED"}


def test_a_receiver_event_without_a_remote_end_changes_other_instances_only_if_it_is_a_stop():
    ended, stopped = (event("QM2", "TO.QM2", x) for x in ("INACTIVE", "STOPPED"))
    assert after([row(FROM_1)], ended) == {FROM_1: "RUNNING", NAMELESS: "INACTIVE"}
    assert after([row(FROM_1)], ended, stopped) == {FROM_1: "STOPPED", NAMELESS: "STOPPED"}
    assert after([], stopped) == {NAMELESS: "STOPPED"}


def test_stopping_a_receiver_does_not_stop_a_sender_of_the_same_name():
    sends, receives = (("QM2", "TO.ALL", x, "QM3") for x in ("CLUSSDR", "CLUSRCVR"))
    found = after([row(sends), row(receives)], event("QM2", "TO.ALL", "STOPPED"))
    assert found == {sends: "RUNNING", receives: "STOPPED"}


@pytest.mark.parametrize(
    "told",
    [
        event("QM1", "PARTNER", "STOPPED"),
        event("QM1", "PARTNER", "STOPPED", chltype="CLUSSDR", remote_qmgr="QM2"),
        event("QM1", "TO.QM2", "STOPPED", chltype="SDR", remote_qmgr="QM2"),
    ],
    ids=["unknown name", "nobody's receiver", "another type"],
)
def test_an_event_for_a_channel_outside_any_cluster_is_ignored(told):
    statuses = Statuses([], OWNERS)
    assert (statuses.apply(told), statuses.rows) == (False, {})


def test_events_for_a_channel_apply_only_after_its_receiver_is_defined():
    statuses, told = Statuses([], OWNERS), event("QM1", "TO.QM9", "RUNNING")
    assert not statuses.apply(told)
    statuses.track_receiver("QM9", "TO.QM9")
    assert statuses.apply(told)
    assert [*statuses.rows] == [("QM1", "TO.QM9", "CLUSSDR", "QM9")]


def test_only_cluster_senders_to_other_queue_managers_are_listed_as_senders():
    rows = [row(SENDER), row(FROM_1), row(("QM1", "TO.QM1", "CLUSSDR", "QM1"))]
    assert Statuses(rows, OWNERS).senders == {("QM1", "QM2", "TO.QM2")}


def test_a_sender_can_still_fail_after_its_receiver_is_deleted():
    statuses = Statuses([row(SENDER)], OWNERS)
    statuses.track_receiver("QM2", "TO.QM2", exists=False)
    assert statuses.apply(event("QM1", "TO.QM2", "RETRYING"))
    assert statuses.rows[SENDER]["status"] == "RETRYING"


def test_a_sender_that_starts_restarts_only_its_own_stopped_receiver():
    rows = [row(key, "STOPPED") for key in (SENDER, FROM_1, FROM_3)]
    retrying = after(rows, event("QM1", "TO.QM2", "RETRYING"))
    running = after(rows, event("QM1", "TO.QM2", "RUNNING"))
    assert retrying == {SENDER: "RETRYING", FROM_1: "STOPPED", FROM_3: "STOPPED"}
    assert running == {SENDER: "RUNNING", FROM_1: "RUNNING", FROM_3: "STOPPED"}


@pytest.mark.parametrize(("status", "in_doubt"), [("RUNNING", None), ("STOPPED", 3)])
def test_only_a_start_resolves_a_batch_in_doubt(status, in_doubt):
    (change,) = changes([row(SENDER, "RETRYING", curmsgs=3)], event("QM1", "TO.QM2", status))
    assert change.row["curmsgs"] == in_doubt
