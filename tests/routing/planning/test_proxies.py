"""Who wants a publication: proxy subscriptions, and user subscriptions that stand in for them."""

import pytest
from support.estates.small_worlds import at, proxy, rcvr, topic

from clwl_spark.routing.planning.topic_tree import (
    receiving_subscriptions,
    subscribed_qmgrs,
    with_scopes,
)
from clwl_spark.spark.materialize import inline

pytestmark = pytest.mark.full


def user(name, sub_name, topicstr, **more):
    return "subscriptions", {"qmgr": name, "sub_name": sub_name, "topicstr": topicstr, **more}


PROXIES = (
    proxy("L", "news/#", "A"),
    proxy("L", "news/+", "A"),
    proxy("L", "ne*t", "B", wschema="CHAR"),
    proxy("L", "news/*", "C"),
    proxy("L", "news/sport", "D", sub_scope="QMGR"),
    proxy("ELSEWHERE", "#", "E"),
    *at("S2", proxy("M", "#", "E")),
)
USERS = (
    user("A", "WIDE", "news/#", dest="INBOX", dest_qmgr="A"),
    user("A", "ALSO", "news/sport"),
    user("B", "NARROW", "news/#", sub_scope="QMGR"),
    user("C", "INHERITS", "news/#"),
    user("D", "OVERRULES", "news/#", sub_scope="ALL"),
    user("E", "SPORT", "+/sport"),
    user("E", "WEATHER", "weather"),
)
TOPICS = (
    *(rcvr(name) for name in "ABCDELM"),
    *(topic(name, "NEWS", "news", "", sub_scope="QMGR") for name in "CDEM"),
)
# L has proxy subscriptions, M has none in S1.
PUTS = (("L", "news/sport"), ("L", "news"), ("L", "weather"), ("M", "news/sport"), ("M", "other"))
BY_PROXIES = {("L", "news/sport"): "ABD", ("L", "news"): "A"}
REACHED = "plan_id long, snapshot_id string, viewer string, object_name string, qmgr string"


def wanting(world):
    """The queue managers that want each put, as one text."""
    rows = [(plan, "S1", *put, name) for plan, put in enumerate(PUTS) for name in "ABCDE"]
    found = subscribed_qmgrs(world.frame(rows, REACHED), world.topology, inline)
    names = {}
    for plan, name in sorted(found.collect()):
        names[PUTS[plan]] = names.get(PUTS[plan], "") + name
    return names


@pytest.fixture(scope="module")
def world(planning):
    return planning(*PROXIES, *USERS, *TOPICS)


def test_users_of_scope_all_stand_in_only_for_a_sender_without_any_proxy(world):
    assert wanting(world) == {**BY_PROXIES, ("M", "news/sport"): "ADE"}


def test_without_any_proxy_or_scope_of_a_topic_users_stand_in_for_every_sender(planning):
    assert wanting(planning(*USERS)) == {
        ("L", "news/sport"): "ACDE",
        ("L", "news"): "ACD",
        ("L", "weather"): "E",
        ("M", "news/sport"): "ACDE",
    }


@pytest.fixture(scope="module")
def handed(world):
    rows = [("S1", name, "news/sport", is_local) for name in "ABCDL" for is_local in (True, False)]
    arrived = world.frame(
        rows, "snapshot_id string, qmgr string, object_name string, is_local boolean"
    )
    return receiving_subscriptions(arrived, world.topology, inline).collect()


def test_what_is_published_on_a_queue_manager_goes_to_its_users_of_any_scope(handed):
    found = sorted(x.sub_name for x in handed if x.is_local)
    assert found == ["ALSO", "INHERITS", "NARROW", "OVERRULES", "WIDE"]


def test_what_comes_from_elsewhere_goes_to_users_of_scope_all(handed):
    assert sorted(x.sub_name for x in handed if not x.is_local) == ["ALSO", "OVERRULES", "WIDE"]


def test_a_subscription_is_told_with_its_own_string_and_its_destination(handed):
    found = {(x.object_name, x.topicstr, x.dest, x.dest_qmgr) for x in handed if x.dest}
    assert found == {("news/sport", "news/#", "INBOX", "A")}


def test_subscriptions_that_are_alike_each_keep_a_row_and_get_their_scope(world):
    rows = [
        ("S1", "A", "news/#", None),
        ("S1", "C", "news/#", None),
        ("S1", "C", "news/#", None),
        ("S1", "C", "news/#", "ALL"),
        ("S1", "C", "weather", "QMGR"),
    ]
    held = world.frame(rows, "snapshot_id string, qmgr string, pattern string, sub_scope string")
    found = with_scopes(held, world.topology, inline).collect()
    assert sorted((x.qmgr, x.pattern, x.reach) for x in found) == [
        ("A", "news/#", "ALL"),
        ("C", "news/#", "ALL"),
        ("C", "news/#", "QMGR"),
        ("C", "news/#", "QMGR"),
        ("C", "weather", "QMGR"),
    ]
