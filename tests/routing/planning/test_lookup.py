"""Requests of one object type, looked up: their ends, their candidates, their first opens."""

import pytest
from support.estates.small_worlds import alias, queue, rcvr, remote, seen_by, sender, topic

from clwl_spark.mq.algorithm.resolution import Request
from clwl_spark.mq.vocabulary import ObjectType
from clwl_spark.routing.planning.lookup import LOOKUPS, LookupContext
from clwl_spark.spark.materialize import inline

pytestmark = pytest.mark.full

# L's own view has A, and queues on A and B; of B's and C's channels it knows nothing yet.
CACHED = (rcvr("A"), queue("A", "CACHED", "K"), queue("B", "HALF", "K"))
DEFINITIONS = (
    *CACHED,
    *seen_by("L", *CACHED),
    *(rcvr(name) for name in "LBC"),
    sender("L", "B", "RETRYING"),
    queue("C", "CACHED", "K"),
    queue("A", "NEW", "K"),
    queue("GONE", "ORPHAN", "K"),
    queue("FAR", "ABROAD", "X"),
    queue("L", "MINE"),
    queue("A", "MINE", "K"),
    alias("L", "FRONT", "CACHED"),
    remote("A", "ANY.QM", "", "", cluster="K"),
    topic("A", "NEAR", "near", clroute="TOPICHOST"),
    topic("B", "FARTHER", "farther", clroute="TOPICHOST"),
    topic("C", "ALL", "all", proxysub="FORCE"),
)
# (O, R): (kind, reason, channels of the candidates, whether there is a first open)
QUEUES = {
    ("CACHED", ""): ("QUEUE", 0, ["TO.A"], False),
    ("FRONT", ""): ("QUEUE", 0, ["TO.A"], False),
    ("NEW", ""): ("QUEUE", 0, ["TO.A"], True),
    ("HALF", ""): ("QUEUE", 0, ["TO.B"], True),
    ("ORPHAN", ""): ("QUEUE", 0, [], True),
    ("ABROAD", ""): ("QUEUE", 2085, [], True),
    ("UNKNOWN", ""): ("QUEUE", 2085, [], False),
    ("MINE", ""): ("LOCAL", 0, [], False),
    ("Q", "A"): ("QMGR", 0, ["TO.A"], False),
    ("Q", "C"): ("QMGR", 0, ["TO.C"], True),
    ("Q", "ANY.QM"): ("QMGR", 0, ["TO.A"], True),
    ("Q", "UNKNOWN"): ("QMGR", 2087, [], False),
}
TOPICS = {
    ("near", ""): ("TOPIC", 0, ["TO.A"], False),
    ("farther", ""): ("TOPIC", 0, ["TO.B"], True),
    ("all", ""): ("TOPIC", 0, ["TO.A"], False),
    ("unknown", ""): ("LOCAL", 0, [], False),
}


class Found:
    """What L's requests come to."""

    def __init__(self, world, known, requests):
        self.requests = requests
        looking = LookupContext(
            known,
            world.topology,
            is_onward=False,
            materialize=inline,
            dynamic_prefixes=(),
        )
        met = LOOKUPS[ObjectType(requests[0].object_type)](world.asked(requests), looking)
        self.resolved, self.candidates = met.resolved.collect(), met.candidates.collect()
        self.opened = {x.plan_id for x in met.opened.collect()}

    def end(self, request):
        plan = self.requests.index(request)
        (found,) = (x for x in self.resolved if x.plan_id == plan)
        channels = sorted(x.channel for x in self.candidates if x.plan_id == plan)
        return found.kind, found.reason, channels, plan in self.opened


@pytest.fixture(scope="module")
def world(planning):
    return planning(*DEFINITIONS)


@pytest.fixture(scope="module")
def known(world):
    return world.known("L")


RECEIVED = Request("S1", "L", "QUEUE", "NEW", via="CLUSTER")


@pytest.fixture(scope="module")
def queues(world, known):
    return Found(world, known, [*(Request("S1", "L", "QUEUE", *x) for x in QUEUES), RECEIVED])


@pytest.fixture(scope="module")
def topics(world, known):
    return Found(world, known, [Request("S1", "L", "TOPIC", *x) for x in TOPICS])


@pytest.mark.parametrize("names", QUEUES, ids="@".join)
def test_a_put_has_a_first_open_where_an_instance_or_its_channel_was_asked_for(queues, names):
    assert queues.end(Request("S1", "L", "QUEUE", *names)) == QUEUES[names]


@pytest.mark.parametrize("names", TOPICS, ids="".join)
def test_a_publication_has_a_first_open_for_the_channels_of_a_host_alone(topics, names):
    assert topics.end(Request("S1", "L", "TOPIC", *names)) == TOPICS[names]


def test_two_requests_of_one_name_have_their_rows_once_each(queues):
    assert queues.end(RECEIVED) == QUEUES["NEW", ""]


def test_a_channel_that_was_asked_for_has_the_status_that_the_sender_knows(queues, topics):
    for found in (queues, topics):
        assert {x.status for x in found.candidates if x.channel == "TO.B"} == {"RETRYING"}


def test_both_types_have_the_same_columns_so_that_they_can_be_put_together(queues, topics):
    assert queues.resolved[0].asDict().keys() == topics.resolved[0].asDict().keys()
