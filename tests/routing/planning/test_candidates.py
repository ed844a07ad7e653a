"""The instances that a choice can end at, and the candidate rows that their channels give."""

import pytest
from support.estates.small_worlds import alias, qmgr, queue, rcvr, receiver, remote, sender

from clwl_spark.routing.planning.candidates import (
    build_candidates,
    qmgr_instances,
    queue_instances,
    topic_instances,
)
from clwl_spark.snapshots.views import channels_after_first_open, with_channel_status
from clwl_spark.spark.materialize import inline

pytestmark = pytest.mark.quick

DEFINITIONS = (
    qmgr("ANYONE", clwluseq="ANY"),
    rcvr("ANYONE"),
    rcvr("L"),
    rcvr("A", clwlrank=3, clwlprty=4, netprty=5, clwlwght=20),
    rcvr("A", "X", "X.A", suspended=True),
    rcvr("B", clwlrank=1, clwlprty=2),
    rcvr("HUB"),
    rcvr("HUB", "X", "X.HUB"),
    sender("L", "A", "RETRYING"),
    sender("ANYONE", "B", "STOPPED"),
    receiver("L", "A", "STOPPED"),
    receiver("L", "B", "BINDING"),
    queue("L", "Q", "K"),
    queue("L", "Q", "X"),
    queue("A", "Q", "K", clwlrank=7, clwlprty=8, put_enabled=False),
    queue("A", "Q", "X"),
    alias("B", "Q", "OTHER", cluster="K"),
    remote("C", "Q", "OTHER", "A", cluster="K"),
    remote("D", "Q", "", "A", cluster="K"),
    queue("E", "Q"),
    alias("L", "ALIASED", "ALIASED", cluster="K"),
    queue("B", "ALIASED", "K"),
    *(
        queue(name, f"USE.{use}", "K", clwluseq=use)
        for name in ("L", "ANYONE")
        for use in ("LOCAL", "QMGR", "ANY")
    ),
    remote("A", "HUB", "", "", cluster="K", clwlrank=0, clwlprty=9, put_enabled=False),
    remote("B", "HUB", "Q", "A", cluster="K"),
    remote("C", "HUB", "", ""),
    queue("D", "HUB", "K"),
    remote("L", "HUB", "", "HUB", cluster="K"),
)
# (sender, queue, via): whether its local instance takes all (rule 6)
USES_LOCAL = {
    ("L", "USE.LOCAL", "LOCAL"): True,
    ("L", "USE.QMGR", "LOCAL"): True,
    ("L", "USE.ANY", "LOCAL"): False,
    ("L", "USE.ANY", "CLUSTER"): True,
    ("ANYONE", "USE.LOCAL", "LOCAL"): True,
    ("ANYONE", "USE.QMGR", "LOCAL"): False,
    ("ANYONE", "USE.QMGR", "CLUSTER"): True,
}
Q, ALIASED, FAILED, HUB, HOSTED, COPIED = range(100, 106)
PLAN = "plan_id long, snapshot_id string, viewer string"


@pytest.fixture(scope="module")
def world(planning):
    return planning(*DEFINITIONS)


@pytest.fixture(scope="module")
def known(world):
    return world.known("L", "ANYONE")


@pytest.fixture(scope="module")
def of_all_kinds(world, known):
    puts = [
        *((at, "S1", *put, 0) for at, put in enumerate(USES_LOCAL)),
        (Q, "S1", "L", "Q", "LOCAL", 0),
        (ALIASED, "S1", "L", "ALIASED", "LOCAL", 0),
        (FAILED, "S1", "L", "ALIASED", "LOCAL", 2051),
    ]
    queues = world.frame(puts, f"{PLAN}, resolved_object string, via string, reason int")
    qmgrs = world.frame(
        [(HUB, "S1", "L", "REPLY", "HUB", 0)],
        f"{PLAN}, resolved_object string, resolved_qmgr string, reason int",
    )
    hosts = world.frame(
        [
            (plan, "S1", "L", name, "NEWS", cluster, name != "A", plan == COPIED)
            for plan in (HOSTED, COPIED)
            for name, cluster in (("HUB", "K"), ("A", "K"), ("B", "K"), ("A", "X"))
        ],
        f"{PLAN}, qmgr string, topic string, cluster string, pub_enabled boolean, is_copy boolean",
    )
    return inline(
        queue_instances(queues, known, world.topology)
        .unionByName(qmgr_instances(qmgrs, known, world.topology))
        .unionByName(topic_instances(hosts))
    )


def picker(frame):
    """Gives the sorted values of some columns in the rows of a plan."""
    rows = frame.collect()

    def pick(plan, *columns, **where):
        found = (x for x in rows if all(x[k] == v for k, v in {"plan_id": plan, **where}.items()))
        return sorted(tuple(x[name] for name in columns) for x in found)

    return pick


@pytest.fixture(scope="module")
def instances(of_all_kinds):
    return picker(of_all_kinds)


@pytest.fixture(scope="module")
def rows(world, known, of_all_kinds):
    channels = with_channel_status(channels_after_first_open(known, world.topology), world.topology)
    return picker(build_candidates(of_all_kinds, channels))


def test_instances_of_others_are_clustered_queues_of_any_type_in_any_cluster(instances):
    found = instances(Q, "dest_qmgr", "instance_cluster", is_local=False)
    assert found == [("A", "K"), ("A", "X"), ("B", "K"), ("C", "K")]


def test_an_own_instance_is_a_qlocal_in_a_cluster_of_the_sender_s(instances):
    assert instances(Q, "dest_qmgr", "instance_cluster", is_local=True) == [("L", "K")]
    assert instances(ALIASED, "dest_qmgr") == [("B",)]


def test_each_row_of_a_queue_has_its_own_attributes(instances):
    columns = ("instance_cluster", "queue_rank", "queue_prty", "put_enabled")
    assert instances(Q, *columns, dest_qmgr="A") == [("K", 7, 8, False), ("X", 0, 0, True)]


@pytest.mark.parametrize(("plan", "put"), [*enumerate(USES_LOCAL)], ids=str)
def test_the_local_instance_takes_all_as_clwluseq_and_the_way_in_say(instances, plan, put):
    assert instances(plan, "is_local", "uses_local") == [(False, False), (True, USES_LOCAL[put])]


def test_a_queue_manager_s_instances_are_itself_and_its_clustered_aliases_on_others(instances):
    found = instances(HUB, "dest_qmgr", "dest_object", "is_alias", "put_enabled", "kind")
    assert found == [("A", "REPLY", True, False, "QMGR"), ("HUB", "REPLY", False, True, "QMGR")]


def test_an_alias_s_rank_and_priority_are_not_those_of_a_queue(instances):
    assert instances(HUB, "queue_rank", "queue_prty") == [(0, 0), (0, 0)]


def test_topic_hosts_are_one_choice_in_which_pub_counts(instances):
    assert instances(HOSTED, "choice", "dest_qmgr", "put_enabled", "dest_object") == [
        (0, "A", False, "NEWS"),
        (0, "A", False, "NEWS"),
        (0, "B", True, "NEWS"),
        (0, "HUB", True, "NEWS"),
    ]


def test_copies_are_a_choice_for_each_queue_manager_by_name_whatever_pub_says(instances):
    found = instances(COPIED, "choice", "dest_qmgr", "put_enabled")
    assert found == [(0, "A", True), (0, "A", True), (1, "B", True), (2, "HUB", True)]


def test_every_instance_meets_every_channel_of_its_queue_manager(rows):
    columns = ("instance_cluster", "channel", "instance_shared", "channel_shared")
    assert rows(Q, *columns, dest_qmgr="A") == [
        ("K", "TO.A", True, True),
        ("K", "X.A", True, False),
        ("X", "TO.A", False, True),
        ("X", "X.A", False, False),
    ]


def test_an_instance_on_a_queue_manager_without_a_channel_gives_no_row(rows):
    assert set(rows(Q, "dest_qmgr")) == {("A",), ("B",), ("L",)}


def test_a_plan_that_has_failed_has_instances_and_no_rows(instances, rows):
    assert instances(FAILED, "dest_qmgr", "reason") == [("B", 2051)]
    assert rows(FAILED, "dest_qmgr") == []


def test_a_row_has_the_attributes_of_its_channel(rows):
    columns = ("channel", "channel_rank", "channel_prty", "netprty", "clwlwght", "suspended")
    assert rows(Q, *columns, dest_qmgr="A", instance_cluster="K") == [
        ("TO.A", 3, 4, 5, 20, False),
        ("X.A", 0, 0, 0, 50, True),
    ]


def test_status_is_the_sender_s_own_and_of_a_local_row_the_best_of_its_receivers(rows):
    found = rows(Q, "channel", "status", "status_tier", instance_cluster="K", channel_cluster="K")
    assert found == [("TO.A", "RETRYING", 3), ("TO.B", "INACTIVE", 1), ("TO.L", "BINDING", 2)]


def test_an_alias_s_rank_and_priority_replace_the_channel_s_even_where_they_are_0(rows):
    assert rows(HUB, "channel_rank", "channel_prty", channel="TO.A") == [(0, 9)]


def test_a_queue_manager_itself_is_in_the_cluster_of_each_channel(rows):
    columns = ("instance_cluster", "channel_cluster", "instance_shared")
    assert rows(HUB, *columns, dest_qmgr="HUB") == [("K", "K", True), ("X", "X", False)]
