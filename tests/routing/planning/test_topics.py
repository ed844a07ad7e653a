"""Which topic object a publication meets, and which queue managers it may go to."""

import pytest
from support.estates.small_worlds import proxy, rcvr, seen_by, topic

from clwl_spark.mq.algorithm.resolution import Request
from clwl_spark.routing.planning.topics import (
    direct_publications,
    drop_local_publications,
    matching_topics,
    possible_topic_targets,
    resolve_publications,
    select_publications,
    topic_destinations,
)
from clwl_spark.snapshots.views import channels_after_first_open
from clwl_spark.spark.materialize import inline

pytestmark = pytest.mark.quick

HOST = {"clroute": "TOPICHOST"}
# L, H, A, B and P are in K; L, B and C in J; FAR in X. Of the others, P's own view has only A.
DEFINITIONS = (
    *(rcvr(name) for name in "LHABP"),
    *(rcvr(name, "J", f"J.{name}") for name in "LBC"),
    rcvr("FAR", "X"),
    *seen_by("P", rcvr("A")),
    topic("A", "NEWS", "news"),
    topic("A", "Z.SPORT", "news/sport"),
    topic("B", "SPORT", "news/sport"),
    topic("L", "UNSHARED", "news/mine", ""),
    topic("FAR", "ABROAD", "news/abroad", "X"),
    topic("FAR", "NEWS", "news", "X", proxysub="FORCE", **HOST),
    topic("A", "ALL", "all", proxysub="FORCE"),
    topic("C", "ALL", "all", "J"),
    topic("L", "OWN", "own", "J", proxysub="FORCE"),
    topic("H", "PRICES", "prices", **HOST),
    topic("B", "PRICES", "prices", pub_enabled=False, **HOST),
    topic("A", "PRICES", "prices"),
    topic("FAR", "PRICES", "prices", "X", **HOST),
    topic("C", "PRICES", "prices", "", **HOST),
    topic("H", "KEPT", "kept", proxysub="FORCE", pub_scope="QMGR", **HOST),
    topic("A", "QUIET", "quiet", proxysub="FORCE", pub_scope="QMGR"),
    *(proxy("L", "news/+", name) for name in ("A", "C", "FAR")),
    *(proxy("H", "prices", name) for name in ("A", "L", "C")),
)


def put(name, string, came_from=""):
    return Request("S1", name, "TOPIC", string, came_from, "CLUSTER" if came_from else "LOCAL")


# put: (kind, CLROUTE, dest_object, queue manager and cluster of each destination)
DIRECT = {
    put("L", "news/today"): ("TOPIC", "DIRECT", "NEWS", "A:K"),
    put("L", "all"): ("TOPIC", "DIRECT", "ALL", "A:K B:J B:K C:J H:K P:K"),
    put("L", "own/x"): ("TOPIC", "DIRECT", "OWN", "B:J C:J"),
    put("P", "all"): ("TOPIC", "DIRECT", "ALL", "A:K"),
}
HOSTED = {
    put("L", "prices"): ("TOPIC", "TOPICHOST", "PRICES", "B:K FAR:X H:K"),
    put("H", "prices"): ("LOCAL", None, "PRICES", ""),
}
STAYING = {
    put("L", "news"): ("LOCAL", None, "NEWS", ""),
    put("L", "newsletter"): ("LOCAL", None, "newsletter", ""),
    put("L", "kept"): ("LOCAL", None, "KEPT", ""),
    put("L", "quiet"): ("LOCAL", None, "QUIET", ""),
    put("L", "all")._replace(scope="QMGR"): ("LOCAL", None, "ALL", ""),
}
ARRIVED = {
    put("H", "prices", "L"): ("TOPIC", "DIRECT", "PRICES", "A:K"),
    put("H", "kept", "L"): ("TOPIC", "DIRECT", "KEPT", "A:K B:K P:K"),
    put("A", "prices", "H"): ("LOCAL", None, "PRICES", ""),
    put("B", "all", "L"): ("LOCAL", None, "ALL", ""),
}
OBJECTS = {"news/sport/golf": "SPORT", "news/mine": "NEWS", "news/abroad": "NEWS"}
PUTS = [*DIRECT, *HOSTED, *STAYING, *ARRIVED, *(put("L", x) for x in OBJECTS)]


class Steps:
    """All puts, taken through the module's steps."""

    def __init__(self, world):
        self.world, topology = world, world.topology
        self.known = world.known(*"LHABP")
        self.asked = select_publications(world.asked(PUTS), is_onward=True)
        self.matched = inline(matching_topics(self.asked, self.known, topology))
        going = inline(drop_local_publications(self.asked, self.matched, self.known, topology))
        channels = inline(channels_after_first_open(self.known, topology))
        chosen = inline(topic_destinations(going, channels, topology, inline))
        self.met, self.chosen = self.matched.collect(), chosen.collect()
        self.resolved = resolve_publications(self.asked, self.matched, chosen).collect()

    def of(self, rows, request):
        return [x for x in rows if PUTS[x.plan_id] == request]

    def end(self, request):
        (found,) = self.of(self.resolved, request)
        ends = sorted(f"{x.qmgr}:{x.cluster}" for x in self.of(self.chosen, request))
        return found.kind, found.clroute, found.resolved_object, " ".join(ends)


@pytest.fixture(scope="module")
def steps(planning):
    return Steps(planning(*DEFINITIONS))


def named(request):
    return "-".join(filter(None, request[1:]))


@pytest.mark.parametrize("string", OBJECTS)
def test_the_topic_object_is_the_longest_shared_one_and_then_the_lowest_name(steps, string):
    assert {x.topic for x in steps.of(steps.met, put("L", string))} == {OBJECTS[string]}


def test_a_row_in_a_foreign_cluster_is_there_and_says_nothing_about_the_topic(steps):
    rows = steps.of(steps.met, put("L", "news"))
    found = sorted((x.qmgr, x.is_shared, x.is_host_routed, x.forced) for x in rows)
    assert found == [("A", True, False, False), ("FAR", False, False, False)]


@pytest.mark.parametrize("one", DIRECT, ids=named)
def test_copies_go_to_seen_members_of_the_topic_s_clusters_that_want_them(steps, one):
    assert steps.end(one) == DIRECT[one]


@pytest.mark.parametrize("one", HOSTED, ids=named)
def test_a_host_is_chosen_unless_the_sender_is_one(steps, one):
    assert steps.end(one) == HOSTED[one]


def test_a_host_keeps_what_its_pub_says(steps):
    hosts = steps.of(steps.chosen, put("L", "prices"))
    assert [x.qmgr for x in hosts if x.pub_enabled is False] == ["B"]


@pytest.mark.parametrize("one", STAYING, ids=named)
def test_what_nobody_gets_or_a_scope_keeps_has_one_local_end(steps, one):
    assert steps.end(one) == STAYING[one]


@pytest.mark.parametrize("one", ARRIVED, ids=named)
def test_what_has_arrived_goes_on_from_a_host_alone_and_never_back(steps, one):
    assert steps.end(one) == ARRIVED[one]


@pytest.mark.parametrize(
    ("one", "ends"),
    [
        (put("L", "prices"), ["A", "B", "FAR", "H"]),
        (put("L", "own/x"), ["B", "C", "L"]),
        (put("H", "kept", "L"), ["A", "B", "H", "L", "P"]),
    ],
    ids=["to a host", "direct", "from a host"],
)
def test_channels_are_wanted_of_a_topic_s_owners_or_of_its_clusters_members(steps, one, ends):
    matched = steps.matched.where(steps.matched.plan_id == PUTS.index(one))
    assert (
        sorted(x.qmgr for x in possible_topic_targets(matched, steps.world.topology).collect())
        == ends
    )


@pytest.mark.parametrize(("is_onward", "came_from"), [(True, "A"), (False, None)])
def test_only_a_received_publication_on_its_way_came_from_somewhere(steps, is_onward, came_from):
    received = put("L", "news", "A")
    others = [received._replace(via="LOCAL"), received._replace(object_qmgr="")]
    asked = steps.world.asked([received, *others, received._replace(object_type="QUEUE")])
    found = select_publications(asked, is_onward=is_onward).collect()
    assert {x.plan_id: x.came_from for x in found} == {0: came_from, 1: None, 2: None}


def test_routed_directly_is_what_meets_a_direct_topic_and_is_let_go(steps):
    puts = [put("L", x) for x in ("news", "all", "prices", "quiet", "newsletter")]
    asked = steps.world.asked([*puts, Request("S1", "L", "QUEUE", "news")])
    found = direct_publications(asked, steps.world.topology, inline)
    assert sorted(x.plan_id for x in found.collect()) == [0, 1]
