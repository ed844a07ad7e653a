"""What others' own views are told of a change: who asked for a name, and full repositories."""

import pytest

from clwl_spark.lakehouse.store.lake import Lake
from clwl_spark.routing.paths.changes.cluster_caches import propagate_to_views
from clwl_spark.snapshots.snapshot import Snapshot, every_row

pytestmark = pytest.mark.full


def channel(observer, qmgr, cluster="K", **rest):
    return {"observer": observer, "qmgr": qmgr, "channel": f"TO.{qmgr}", "cluster": cluster, **rest}


def queue(observer, qmgr, name, cluster="K", **rest):
    return {"observer": observer, "qmgr": qmgr, "queue": name, "cluster": cluster, **rest}


MEMBERS = [
    channel("*", "FULL", qmtype="REPOS"),
    channel("*", "ASKED"),
    channel("*", "NEVER"),
    channel("*", "BLIND"),
    channel("*", "ELSEWHERE", "J"),
]
SEEN = [
    queue("FULL", "OTHER", "A"),
    queue("ASKED", "HOST", "Q", clwlrank=3),
    queue("NEVER", "OTHER", "A"),
    queue("ELSEWHERE", "HOST", "Q", "J"),
]


@pytest.fixture
def empty(spark, tmp_path):
    return Snapshot.of(Lake(spark, str(tmp_path)), "S")


def after(snapshot, table, before, rows, members=MEMBERS, joined=()):
    """The table after a change of its rows, and after members have joined."""
    sides = []
    for own, of in ((before, members), (rows, [*members, *joined])):
        given = {"cluster_channels": [*of]}
        given.setdefault(table, []).extend(own)
        for name, content in given.items():
            snapshot = snapshot.replacing(name, every_row, content)
        sides.append(snapshot)
    return propagate_to_views(*sides).select(table).to_pylist()


def test_a_new_host_is_told_to_who_asked_for_its_queue_and_to_full_repositories(empty):
    before = [queue("*", "HOST", "Q"), *SEEN]
    rows = after(empty, "queues", before, [*before, queue("*", "NEW", "Q", defbind="NOTFIXED")])
    told = [x for x in rows if x["qmgr"] == "NEW"]
    assert {x["observer"] for x in told} == {"*", "FULL", "ASKED"}
    assert {x["defbind"] for x in told} == {"NOTFIXED"}
    assert len(rows) == len(before) + 3


@pytest.mark.slow
def test_nobody_is_told_of_its_own_or_twice(empty):
    before = [queue("*", "HOST", "Q"), *SEEN, queue("FULL", "ASKED", "Q")]
    rows = after(empty, "queues", before, [*before, queue("*", "ASKED", "Q")])
    told = [x["observer"] for x in rows if x["qmgr"] == "ASKED"]
    assert sorted(told) == ["*", "FULL"]


def test_an_object_that_moves_is_seen_in_its_new_cluster(empty):
    before = [queue("*", "HOST", "Q"), *SEEN]
    moved = [queue("*", "HOST", "Q", "J"), *SEEN]
    members = [*MEMBERS, channel("*", "ASKED", "J")]
    rows = after(empty, "queues", before, moved, members)
    there = {(x["observer"], x["cluster"]) for x in rows if x["queue"] == "Q"}
    assert there == {("*", "J"), ("ASKED", "J"), ("ELSEWHERE", "J")}


@pytest.mark.slow
def test_every_member_is_told_of_a_topic(empty):
    seen = [
        {"observer": x, "qmgr": "HOST", "topic": "T", "cluster": "K"} for x in ("ASKED", "NEVER")
    ]
    new = {"observer": "*", "qmgr": "HOST", "topic": "NEW", "cluster": "K", "topicstr": "a/b"}
    rows = after(empty, "topics", seen, [*seen, new])
    assert {x["observer"] for x in rows if x["topic"] == "NEW"} == {"*", "ASKED", "NEVER"}


@pytest.mark.slow
@pytest.mark.parametrize("suspended", [True, None])
def test_a_view_keeps_what_no_definition_tells(empty, suspended):
    seen = channel("ASKED", "HOST", suspended=suspended, clwlwght=9, clwlprty=4)
    rows = after(
        empty,
        "cluster_channels",
        [channel("*", "HOST"), seen],
        [channel("*", "HOST", clwlwght=7), seen],
    )
    (row,) = [x for x in rows if x["observer"] == "ASKED"]
    assert (row["clwlwght"], row["clwlprty"], row["suspended"]) == (7, 4, suspended)


@pytest.mark.slow
def test_what_a_queue_manager_displays_of_its_own_is_no_view_of_others(empty):
    own = queue("HOST", "HOST", "Q", clwlrank=2)
    rows = after(
        empty,
        "queues",
        [queue("*", "HOST", "Q"), own],
        [queue("*", "HOST", "Q", clwlrank=5), own],
    )
    assert {x["observer"]: x["clwlrank"] for x in rows} == {"*": 5, "HOST": 2}


@pytest.mark.slow
def test_who_joins_a_cluster_is_seen_with_what_it_shares_there_already(empty):
    before = [queue("*", "NEW", "Q"), *SEEN]
    rows = after(empty, "queues", before, before, joined=[channel("*", "NEW")])
    told = {x["observer"] for x in rows if x["qmgr"] == "NEW"}
    assert told == {"*", "FULL", "ASKED"}


@pytest.mark.slow
def test_who_joins_a_cluster_is_told_there_of_what_it_has_asked_for(empty):
    before = [queue("*", "HOST", "Q"), *SEEN]
    rows = after(empty, "queues", before, before, joined=[channel("*", "ELSEWHERE")])
    assert {(x["observer"], x["cluster"]) for x in rows if x["qmgr"] == "HOST"} == {
        ("*", "K"),
        ("ASKED", "K"),
        ("ELSEWHERE", "J"),
        ("ELSEWHERE", "K"),
    }


@pytest.mark.slow
def test_what_its_owner_alone_displays_is_followed_as_a_definition_is(empty):
    own = queue("HOST", "HOST", "Q", put_enabled=True)
    seen = queue("ASKED", "HOST", "Q", put_enabled=True)
    rows = after(empty, "queues", [own, seen], [{**own, "put_enabled": False}, seen])
    assert {x["observer"]: x["put_enabled"] for x in rows} == {"HOST": False, "ASKED": False}
    assert after(empty, "queues", [own, seen], [seen]) == []
