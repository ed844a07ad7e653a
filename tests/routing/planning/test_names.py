"""What is gathered for name resolution: own definitions, and the names that are seen elsewhere."""

import pytest
from support.estates.small_worlds import alias, at, qmgr, queue, rcvr, remote, seen_by

from clwl_spark.routing.planning.names import (
    join_remote_queues,
    local_queue_definitions,
    resolve_names,
    visible_qmgrs,
    visible_queues,
)
from clwl_spark.spark.materialize import inline

pytestmark = pytest.mark.quick

# L is in J and K. P is in K and has a view of its own, in which B's ORDERS is missing.
DEFINITIONS = (
    qmgr("L", defxmitq="FALLBACK"),
    *(rcvr(name) for name in ("L", "P", "A", "A.B", "B")),
    rcvr("L", "J", "J.L"),
    rcvr("FAR", "X"),
    queue("L", "BOTH", "K", defbind="GROUP"),
    queue("L", "BOTH", "J", defbind="NOTFIXED"),
    queue("L", "HALF", "A.CLUSTER", put_enabled=False),
    queue("L", "HALF", "K"),
    queue("L", "FOREIGN", "X"),
    queue("L", "REPLACED", defbind="GROUP"),
    *seen_by("L", queue("L", "REPLACED", put_enabled=False)),
    *seen_by("A", queue("L", "RUMOUR", "K")),
    queue("L", "OUT", usage="XMITQ"),
    alias("L", "FRONT", "MIDDLE", defbind="GROUP"),
    remote("L", "MIDDLE", "DEEP", "GATE"),
    remote("L", "GATE", "", "B"),
    remote("L", "DRAIN", "", "ELSEWHERE", xmitq="OUT"),
    queue("B", "ORDERS", "J", defbind="GROUP"),
    queue("A", "ORDERS", "K", defbind="NOTFIXED"),
    queue("A", "TWICE", "K", defbind="GROUP"),
    queue("A", "TWICE", "J", defbind="NOTFIXED"),
    queue("A", "PREFIX", "K", defbind="GROUP"),
    queue("A.B", "PREFIX", "J", defbind="NOTFIXED"),
    queue("A", "PRIVATE"),
    queue("FAR", "ABROAD", "X"),
    remote("A", "ANY.QM", "", "", cluster="K"),
    remote("FAR", "FAR.ALIAS", "", "", cluster="X"),
    remote("A", "FORWARDED", "Q", "B", cluster="K"),
    *seen_by("P", queue("A", "TWICE", "K"), rcvr("A")),
    *at("S2", rcvr("L"), queue("L", "ORDERS"), queue("B", "LATER", "K")),
)
# (snapshot, sender, O, R): (kind, reason, resolved O, resolved R)
ENDS = {
    ("S1", "L", "ORDERS", ""): ("QUEUE", 0, "ORDERS", ""),
    ("S2", "L", "ORDERS", ""): ("LOCAL", 0, "ORDERS", ""),
    ("S1", "L", "FOREIGN", ""): ("LOCAL", 0, "FOREIGN", ""),
    ("S1", "L", "FRONT", ""): ("QMGR", 0, "DEEP", "B"),
    ("S1", "L", "Q", "ANY.QM"): ("QMGR", 0, "Q", "ANY.QM"),
    ("S1", "L", "Q", "DRAIN"): ("XMITQ", 0, "Q", "ELSEWHERE"),
    ("S1", "L", "Q", "FAR"): ("XMITQ", 0, "Q", "FAR"),
    ("S1", "P", "ORDERS", ""): ("QUEUE", 0, "ORDERS", ""),
    ("S1", "P", "Q", "B"): ("QMGR", 0, "Q", "B"),
}
REASONS = {
    ("S1", "L", "orders", ""): 2085,
    ("S1", "L", "LATER", ""): 2085,
    ("S1", "L", "ABROAD", ""): 2085,
    ("S1", "L", "ANY.QM", ""): 2085,
    ("S1", "L", "REPLACED", ""): 2051,
    ("S2", "L", "Q", "FAR"): 2087,
    ("S1", "NOBODY", "ORDERS", ""): 2085,
    ("S1", "NOBODY", "ORDERS", "A"): 2087,
}
ASKED = "snapshot_id string, viewer string, object_name string, object_qmgr string"


@pytest.fixture(scope="module")
def world(planning):
    return planning(*DEFINITIONS)


@pytest.fixture(scope="module")
def known(world):
    return world.known("L", "P", "NOBODY", snapshots=("S1", "S2"))


def by_name(frame, viewer):
    rows = [x for x in frame if (x.snapshot_id, x.viewer) == ("S1", viewer)]
    assert len({x.name for x in rows}) == len(rows)
    return {x.name: x for x in rows}


@pytest.fixture(scope="module")
def own(world, known):
    return by_name(local_queue_definitions(known, world.topology).collect(), "L")


@pytest.fixture(scope="module")
def queues(world, known):
    return visible_queues(known, world.topology).collect()


@pytest.fixture(scope="module")
def resolved(world, known):
    asked = world.frame([*ENDS, *REASONS], ASKED)
    rows = resolve_names(asked, known, world.topology, inline).collect()
    assert len(rows) == len(ENDS) + len(REASONS)
    return {tuple(x[:4]): x for x in rows}


def test_of_an_own_queue_in_two_clusters_the_row_of_the_lower_one_counts(own):
    assert own["BOTH"].defbind == "NOTFIXED"
    assert own["HALF"].put_enabled is False


def test_an_own_queue_is_shared_where_any_of_its_clusters_is_the_sender_s(own):
    assert {name for name, x in own.items() if x.shared} == {"BOTH", "HALF"}


def test_the_sender_s_own_word_replaces_everybody_s_row_whole(own):
    assert (own["REPLACED"].put_enabled, own["REPLACED"].defbind) == (False, "OPEN")


def test_what_a_third_one_sees_of_the_sender_defines_nothing(own):
    assert "RUMOUR" not in own


def test_seen_queues_are_those_of_others_in_own_clusters_and_no_queue_manager_aliases(queues):
    assert set(by_name(queues, "L")) == {"ORDERS", "TWICE", "PREFIX", "FORWARDED"}
    assert by_name(queues, "NOBODY") == {}


@pytest.mark.parametrize(
    ("name", "defbind"), [("ORDERS", "NOTFIXED"), ("TWICE", "NOTFIXED"), ("PREFIX", "GROUP")]
)
def test_defbind_is_that_of_the_lowest_queue_manager_and_then_cluster(queues, name, defbind):
    assert by_name(queues, "L")[name].defbind == defbind


def test_a_name_in_the_own_view_stays_as_it_is_there_and_others_are_asked_for(queues):
    seen = by_name(queues, "P")
    assert (seen["TWICE"].defbind, seen["ORDERS"].defbind) == ("OPEN", "NOTFIXED")


def test_seen_queue_managers_are_members_and_their_aliases_but_not_the_viewer(world, known):
    rows = visible_qmgrs(known, world.topology).collect()
    assert set(by_name(rows, "L")) == {"P", "A", "A.B", "B", "ANY.QM"}
    assert set(by_name(rows, "P")) == {"L", "A", "A.B", "B", "ANY.QM"}


def test_names_that_one_viewer_asks_for_are_not_looked_up_for_another(world, known):
    rows = [("S1", "L", "B"), ("S1", "L", "FAR"), ("S1", "P", "ANY.QM")]
    names = world.frame(rows, "snapshot_id string, viewer string, name string")
    found = visible_qmgrs(known, world.topology, names).collect()
    assert sorted(map(tuple, found)) == [("S1", "L", "B"), ("S1", "P", "ANY.QM")]


def test_rows_of_a_name_say_whether_a_first_open_brought_them(world, known):
    rows = [("S1", "P", "TWICE"), ("S1", "P", "ORDERS"), ("S1", "L", "BOTH")]
    named = world.frame(rows, "snapshot_id string, viewer string, wanted string")
    found = join_remote_queues(named, known, world.topology.queues, "wanted").collect()
    assert sorted((x.wanted, x.qmgr, x.cluster, x.first_open) for x in found) == [
        ("ORDERS", "A", "K", True),
        ("ORDERS", "B", "J", True),
        ("TWICE", "A", "K", False),
    ]


@pytest.mark.parametrize("put", ENDS, ids="-".join)
def test_a_name_is_resolved_with_what_its_sender_knows_in_its_snapshot(resolved, put):
    found = resolved[put]
    assert (found.kind, found.reason, found.resolved_object, found.resolved_qmgr) == ENDS[put]


@pytest.mark.parametrize("put", REASONS, ids="-".join)
def test_a_name_that_leads_nowhere_keeps_its_row_and_has_a_reason(resolved, put):
    assert resolved[put].reason == REASONS[put]


def test_a_transmission_queue_is_that_of_the_alias_or_else_the_default_one(resolved):
    assert resolved["S1", "L", "Q", "DRAIN"].xmitq == "OUT"
    assert resolved["S1", "L", "Q", "FAR"].xmitq == "FALLBACK"


def test_defbind_is_that_of_the_object_that_was_opened(resolved):
    assert resolved["S1", "L", "FRONT", ""].bind_default == "GROUP"
    assert resolved["S1", "L", "ORDERS", ""].bind_default == "NOTFIXED"
