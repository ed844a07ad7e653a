"""PUBSCOPE and SUBSCOPE: which topic object says how far a topic string goes."""

from dataclasses import replace

import pytest
from support.estates.small_worlds import at, rcvr, seen_by, topic

from clwl_spark.mq.algorithm.resolution import Request
from clwl_spark.routing.planning.topic_tree import (
    has_no_scope,
    inherited_scopes,
    local_publications,
    scopes_with_origin,
)

pytestmark = pytest.mark.full

DEFINITIONS = (
    rcvr("L"),
    rcvr("L", "J", "J.L"),
    rcvr("P"),
    topic("A", "SPORT", "sport", pub_scope="QMGR", sub_scope="ALL"),
    topic("A", "TENNIS", "sport/tennis", pub_scope="ALL"),
    topic("A", "GOLF", "sport/golf", sub_scope="QMGR"),
    topic("L", "CHESS", "sport/chess", "", pub_scope="ALL"),
    topic("L", "Z.OWN", "own", "", pub_scope="QMGR"),
    topic("A", "A.OWN", "own", pub_scope="ALL"),
    topic("L", "SILENT", "silent", ""),
    topic("A", "LOUD", "silent", pub_scope="QMGR"),
    topic("B", "T1", "names", pub_scope="QMGR"),
    topic("A", "T2", "names", "J", pub_scope="ALL"),
    topic("B", "C", "clusters", "J", pub_scope="QMGR"),
    topic("A", "C", "clusters", "K", pub_scope="ALL"),
    topic("A", "H", "hosts", pub_scope="QMGR"),
    topic("B", "H", "hosts", pub_scope="ALL"),
    topic("L", "STRAY", "stray", "X", pub_scope="QMGR"),
    topic("A", "ABROAD", "abroad", "X", pub_scope="QMGR"),
    topic("A", "PRIVATE", "private", "", pub_scope="QMGR"),
    topic("A", "BASE", "", pub_scope="QMGR"),
    topic("A", "GRUSS", "grüße/日本", pub_scope="QMGR"),
    *seen_by("P", topic("A", "SPORT", "sport", pub_scope="ALL")),
    *at("S2", topic("L", "LATER", "later", "", pub_scope="QMGR")),
)
# string that L publishes to: (PUBSCOPE, and topic, cluster and queue manager that say it)
NEAREST = {
    "sport": ("QMGR", "SPORT", "K", "A"),
    "sport/": ("QMGR", "SPORT", "K", "A"),
    "sport/tennis/final": ("ALL", "TENNIS", "K", "A"),
    "sport/tennisball": ("QMGR", "SPORT", "K", "A"),
    "sport/golf/open": ("QMGR", "SPORT", "K", "A"),
    "sport/chess": ("ALL", "CHESS", "", "L"),
    "grüße/日本/東京": ("QMGR", "GRUSS", "K", "A"),
    "stray": ("QMGR", "STRAY", "X", "L"),
}
AT_ONE_STRING = {
    "own": ("QMGR", "Z.OWN", "", "L"),
    "silent": ("QMGR", "LOUD", "K", "A"),
    "names": ("QMGR", "T1", "K", "B"),
    "clusters": ("QMGR", "C", "J", "B"),
    "hosts": ("QMGR", "H", "K", "A"),
}
UNSAID = ("sports", "Sport", "/sport", "abroad", "private", "later")
STRINGS = "snapshot_id string, viewer string, string string"


@pytest.fixture(scope="module")
def world(planning):
    return planning(*DEFINITIONS)


@pytest.fixture(scope="module")
def known(world):
    return world.known("L", "P")


@pytest.fixture(scope="module")
def said(world, known):
    strings = [("S1", name, x) for name in "LP" for x in (*NEAREST, *AT_ONE_STRING, *UNSAID)]
    rows = scopes_with_origin(
        world.frame(strings, STRINGS), known, world.topology, "pub_scope"
    ).collect()
    found = {(x.viewer, x.string): (x.reach, x.topic, x.cluster, x.qmgr) for x in rows}
    assert len(found) == len(rows)
    return found


@pytest.mark.parametrize("string", NEAREST)
def test_the_nearest_topic_object_above_that_has_a_scope_says_it(said, string):
    assert said["L", string] == NEAREST[string]


@pytest.mark.parametrize("string", AT_ONE_STRING)
def test_at_one_string_own_rows_go_first_then_name_cluster_and_queue_manager(said, string):
    assert said["L", string] == AT_ONE_STRING[string]


@pytest.mark.parametrize("string", UNSAID)
def test_what_is_not_above_a_string_or_not_seen_says_nothing(said, string):
    assert ("L", string) not in said


def test_an_own_view_of_topics_is_all_that_its_queue_manager_goes_by(said):
    assert {x for (viewer, _), x in said.items() if viewer == "P"} == {("ALL", "SPORT", "K", "A")}


def test_subscope_is_found_by_itself_and_wildcards_are_plain_levels(world, known):
    strings = [("S1", "L", x) for x in ("sport/golf/#", "sport/+/open", "sport/tennis", "#", "own")]
    found = inherited_scopes(world.frame(strings, STRINGS), known, world.topology, "sub_scope")
    assert {x.string: x.reach for x in found.collect()} == {
        "sport/golf/#": "QMGR",
        "sport/+/open": "ALL",
        "sport/tennis": "ALL",
    }


def published(*puts):
    return [Request("S1", name, "TOPIC", string, scope=scope) for name, string, scope in puts]


def test_a_publication_stays_where_it_or_its_topic_says_qmgr(world, known):
    staying = [("L", "sport", None), ("L", "sport/tennis", "QMGR"), ("L", "sport", "QMGR")]
    going = [("L", "sport/tennis", None), ("P", "sport", None), ("L", "unknown", None)]
    found = local_publications(world.asked(published(*staying, *going)), known, world.topology)
    assert sorted(x.plan_id for x in found.collect()) == [0, 1, 2]


def test_a_publication_s_own_scope_counts_where_no_topic_has_one(planning, known):
    world = planning(rcvr("L"), topic("A", "SPORT", "sport", sub_scope="QMGR"))
    asked = world.asked(published(("L", "sport", None), ("L", "sport", "QMGR")))
    assert [x.plan_id for x in local_publications(asked, known, world.topology).collect()] == [1]


def test_that_no_topic_has_a_scope_is_only_said_of_rows_at_hand(planning):
    topology = planning(topic("A", "SPORT", "sport", sub_scope="ALL")).topology
    assert has_no_scope(topology, "pub_scope")
    assert not has_no_scope(topology, "sub_scope")
    assert not has_no_scope(replace(topology, topics=topology.topics.select("*")), "pub_scope")
