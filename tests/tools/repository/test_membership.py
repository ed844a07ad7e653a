"""Queue managers that come, go, are cut off or restored: what each then holds of the others."""

from contextlib import suppress
from datetime import timedelta

import pytest
from hypothesis import given
from hypothesis import strategies as st
from tools.repository.stories import event, started, story

from clwl_spark.tools.repository.knowledge import describe_where_stopped
from clwl_spark.tools.repository.model import RepositoryError, UnknownReason
from clwl_spark.tools.repository.simulation import advance_time, apply_event, simulate_scenario

USED = [
    *started(("QM2",)),
    event("1d", "join", "QM1", qmid="ONE"),
    event("1d", "define", "QM1", queue="Q", attributes={"clwlrank": 0, "clwlprty": 0}),
    event("1d", "open", "QM2", queue="Q"),
]
"""QM2 uses the queue of QM1."""


def after(*events, before=USED):
    """Events are (do, qmgr) or (do, qmgr, more), one a day from day 2 on."""
    told = [
        event(f"{day}d", do, qmgr, **(more[0] if more else {}))
        for day, (do, qmgr, *more) in enumerate(events, 2)
    ]
    return simulate_scenario(story(*before, *told))


def rank(value):
    return "alter", "QM1", {"queue": "Q", "attributes": {"clwlrank": value}}


def between(do, one, *others):
    return [(do, one, {"of": x}) for x in others]


def held(cluster, qmgr, name="Q"):
    return [x for x in cluster.node(qmgr).all_known() if x.key.name == name]


def ranks(cluster, *qmgrs):
    """CLWLRANK of Q as each knows it; None = it does not know Q."""
    return [next((x.attributes["clwlrank"] for x in held(cluster, y)), None) for y in qmgrs]


def test_an_alteration_keeps_what_it_does_not_name():
    (record,) = held(after(rank(4)), "QM2")
    assert (record.attributes, record.version) == ({"clwlrank": 4, "clwlprty": 0}, 2)


def test_a_queue_that_is_defined_again_is_newer_than_its_deletion_and_has_nothing_of_before():
    again = ("define", "QM1", {"queue": "Q"})
    (record,) = held(after(rank(4), ("delete", "QM1", {"queue": "Q"}), again), "QM2")
    assert (record.attributes, record.version) == ({}, 4)


def test_news_go_round_by_the_other_full_repository_where_one_way_is_cut():
    cluster = after(*between("disconnect", "QM2", "FR1"), rank(4))
    assert ranks(cluster, "FR1", "FR2", "QM2") == [4, 4, 4]


def test_news_wait_for_a_channel_and_go_when_one_runs_whichever_end_is_named():
    cut = [*between("disconnect", "QM2", "FR1", "FR2"), rank(4), rank(5)]
    assert ranks(after(*cut), "FR1", "QM2") == [5, 0]
    cluster = after(*cut, *between("connect", "FR2", "QM2"))
    assert ranks(cluster, "QM2") == [5]
    assert [cluster.nodes[x.sender].name for x in cluster.held] == ["FR1", "FR1"]


@pytest.mark.parametrize(
    ("away", "back"),
    [
        ([("stop", "QM2")], [("start", "QM2")]),
        (between("disconnect", "QM2", "FR1", "FR2"), between("connect", "QM2", "FR1", "FR2")),
    ],
    ids=["command queue", "transmission queues"],
)
def test_news_that_are_purged_are_lost_until_the_owner_publishes_again(away, back):
    lost = [*away, rank(4), ("purge", "QM2"), *back]
    assert ranks(after(*lost), "FR1", "QM2") == [4, 0]
    assert ranks(after(*lost, *[("wait", "QM1")] * 27), "QM2") == [4]


def test_a_purge_leaves_what_waits_for_others():
    cut = [*between("disconnect", "QM1", "FR1", "FR2"), rank(4), ("purge", "FR1")]
    cluster = after(*cut, *between("connect", "QM1", "FR1", "FR2"))
    assert ranks(cluster, "FR1", "FR2") == [0, 4]


@pytest.mark.parametrize(
    ("moved", "then", "known"),
    [
        (["QM1"], [], 4),
        (["FR1"], [], 4),
        (["QM1", "FR1"], [], 0),
        (["QM1", "FR1"], [("refresh", "QM2")], 0),
        (["QM1", "FR1"], [("refresh", "QM1")], 4),
        (["QM1", "FR1"], [("refresh", "FR1")], 4),
    ],
)
def test_two_that_both_moved_while_cut_off_meet_again_by_a_refresh_of_either(moved, then, known):
    before = [x for x in USED if x["qmgr"] != "FR2"]
    away = [*between("disconnect", "QM1", "FR1"), *(("conname", x) for x in moved)]
    cluster = after(*away, *between("connect", "QM1", "FR1"), rank(4), *then, before=before)
    assert ranks(cluster, "FR1") == [known]


def test_a_restored_owner_is_not_believed_until_its_versions_catch_up_or_it_refreshes():
    restored = [("backup", "QM1"), rank(1), rank(2), rank(3), ("restore", "QM1"), rank(7)]
    assert ranks(after(*restored), "QM1", "FR1", "QM2") == [7, 3, 3]
    assert ranks(after(*restored, rank(8), rank(9)), "FR1", "QM2") == [9, 9]
    assert ranks(after(*restored, ("refresh", "QM1")), "FR1", "QM2") == [7, 7]


def test_a_refresh_since_the_backup_stays_counted_so_that_the_next_one_is_believed():
    events = [("backup", "QM1"), ("refresh", "QM1"), rank(3), ("restore", "QM1")]
    assert ranks(after(*events, ("refresh", "QM1")), "FR1", "QM2") == [0, 0]


def test_a_restore_brings_back_what_was_known_then_and_what_waited_is_still_delivered():
    events = [("backup", "QM2"), rank(1)]
    assert ranks(after(*events, ("restore", "QM2")), "QM2") == [0]
    assert ranks(after(*events, ("stop", "QM2"), rank(2), ("restore", "QM2")), "QM2") == [2]


def test_a_backup_may_be_restored_twice():
    twice = [("backup", "QM1"), ("restore", "QM1"), rank(5), ("restore", "QM1")]
    assert ranks(after(*twice), "QM1") == [0]


def test_what_has_expired_since_a_backup_is_forgotten_when_it_is_restored():
    cluster = after(("backup", "QM2"), ("lose", "QM1"), *[("wait", "QM2")] * 95, ("restore", "QM2"))
    forgotten = cluster.node("QM2").forgotten
    assert [why for key, (why, _) in forgotten.items() if key.name == "Q"] == [
        UnknownReason.EXPIRED
    ]


def test_one_that_is_made_anew_twice_in_a_second_is_three_queue_managers_of_one_name():
    cluster = simulate_scenario(story(*started(("QM1",)), *[event("1d", "recreate", "QM1")] * 2))
    assert len({x.key.owner for x in held(cluster, "FR2", "QM1")}) == 3
    assert [x.name for x in cluster.alive()] == ["FR1", "FR2", "QM1"]


def test_one_that_was_reset_is_not_heard_whatever_it_alters_and_a_stopped_one_learns_of_it_late():
    events = [("stop", "QM2"), ("reset", "FR2", {"qmid": "ONE"}), rank(4)]
    assert ranks(after(*events), "QM1", "FR1", "FR2", "QM2") == [4, None, None, 0]
    assert ranks(after(*events, ("start", "QM2")), "QM2") == [None]


@pytest.mark.parametrize("is_stopped", [False, True])
def test_who_turned_to_demoted_full_repositories_subscribes_with_the_new_one(is_stopped):
    moved = [("join", "FR3", {"full": True}), ("demote", "FR1"), ("demote", "FR2")]
    events = [("stop", "QM2"), *moved, ("start", "QM2")] if is_stopped else moved
    assert ranks(after(*events, rank(4)), "FR3", "QM2") == [4, 4]


QMGRS = ("QM1", "QM2", "FR1", "FR2")
CHANGES = ("promote", "demote", "leave", "join", "stop", "start", "refresh", "define", "delete")


@given(
    st.lists(st.tuples(st.sampled_from(CHANGES), st.sampled_from(QMGRS)), min_size=6, max_size=20)
)
def test_however_roles_and_members_change_full_repositories_come_to_know_what_there_is(changes):
    """What cannot happen is left out. After 90 days all is renewed or has expired."""
    cluster = after()
    for do, qmgr in [*changes, *(("start", x) for x in QMGRS)]:
        advance_time(cluster, cluster.now + timedelta(days=1))
        with suppress(RepositoryError):
            apply_event(cluster, story(event("0d", do, qmgr, queue="Q")).events[0])
    advance_time(cluster, cluster.now + timedelta(days=91))
    defined = {key: x.version for node in cluster.alive() for key, x in node.own.items()}
    for full in cluster.full_repositories():
        assert {x.key: x.version for x in full.all_known()} == defined


@pytest.mark.parametrize(
    ("events", "said"),
    [
        ([("join", "QM1")], "already in cluster DEMO"),
        ([("lose", "FR1"), ("lose", "FR2"), ("join", "QM3")], "has no full repository"),
        ([("demote", "FR1"), ("demote", "FR2")], "the last full repository of DEMO. Promote"),
        ([("reset", "QM2", {"qmid": "ONE"})], "Run it on FR1 or FR2"),
        ([("reset", "FR1", {"qmid": "TWO"})], "QMID of another queue manager .*ONE"),
        ([("promote", "QM1"), ("reset", "QM1", {"qmid": "ONE"})], "QMID of another queue manager"),
        (
            [("stop", "QM1"), ("refresh", "QM1")],
            "refresh event on QM1: the queue manager is stopped",
        ),
        ([("backup", "QM1"), ("recreate", "QM1"), ("restore", "QM1")], "it has no backup"),
    ],
)
def test_what_a_queue_manager_cannot_do_is_refused_with_what_to_do(events, said):
    with pytest.raises(RepositoryError, match=said):
        after(*events)


@pytest.mark.parametrize(
    ("path", "said"),
    [
        ({}, "no other full repository is known, so check the channels between QM1 and QM2"),
        ({"B": None, "A": None}, "the lake has no views from A and B: ingest their DISPLAY output"),
        ({"A": None}, "the lake has no view from A: ingest its DISPLAY output"),
        ({"A": None, "B": False}, "between QM1 and the full repositories: B does not have it"),
        ({"A": None, "B": True}, "between the full repositories and QM2: B has it"),
        (dict.fromkeys("CAB", True), "between the full repositories and QM2: A, B and C have it"),
    ],
)
def test_a_full_repository_that_nothing_is_told_of_is_neither_blamed_nor_cleared(path, said):
    assert describe_where_stopped("QM1", path, "QM2") == said
