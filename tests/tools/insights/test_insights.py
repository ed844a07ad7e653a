"""What a whole topology shows, on a cluster made to show it."""

import pytest
from support.estates.small_worlds import qmgr, queue, rcvr, sender, snapshot
from support.estates.topology_frames import frames
from support.lakes.templates import lake_with

from clwl_spark.mq.vocabulary import Algorithm
from clwl_spark.routing.paths.engine import Paths
from clwl_spark.routing.paths.model import Put
from clwl_spark.routing.paths.network import open_network
from clwl_spark.tools.insights.insights import Insights, find_insights
from clwl_spark.tools.insights.screen import render_insights
from clwl_spark.tools.repository.objects import count_view_mismatches

pytestmark = [pytest.mark.full, pytest.mark.slow]

WORLD = (
    snapshot("S1"),
    qmgr("APP"),
    qmgr("QM1"),
    qmgr("QM2"),
    rcvr("APP"),
    rcvr("QM1", clwlprty=3),
    rcvr("QM2"),
    # RANKED: QM2 gets nothing, whatever becomes of QM1.
    queue("QM1", "RANKED", "K", clwlrank=5, defbind="NOTFIXED"),
    queue("QM2", "RANKED", "K", defbind="NOTFIXED"),
    # DISABLED: nothing can be put on QM2.
    queue("QM1", "DISABLED", "K", defbind="NOTFIXED"),
    queue("QM2", "DISABLED", "K", defbind="NOTFIXED", put_enabled=False),
    # Nobody puts to it, and nothing else has CLWLUSEQ.
    queue("QM2", "ASIDE", "K", clwluseq="ANY"),
    queue("QM2", "ASIDE", "L", clwluseq="ANY"),
    # Here the CLWLPRTY of QM1's channel decides, but for QM2, which has the queue itself.
    queue("QM1", "OPENED", "K", defbind="OPEN"),
    queue("QM2", "OPENED", "K", defbind="OPEN"),
    # APP's own view tells no CLWLUSEQ and TARGET, as none does, nor DEFBIND, as nobody asked.
    queue("QM2", "ALIAS", "K", qtype="QALIAS", target="OPENED", clwluseq="LOCAL", defbind="GROUP"),
    ("queues", {"observer": "APP", "qmgr": "QM2", "queue": "ALIAS", "cluster": "K",
                "qtype": "QALIAS"}),
    # APP's own view is older than what QM2 defines, and knows of a queue that is gone.
    ("queues", {"observer": "APP", "qmgr": "QM2", "queue": "OPENED", "cluster": "K",
                "qtype": "QLOCAL", "defbind": "NOTFIXED"}),
    ("queues", {"observer": "APP", "qmgr": "QM1", "queue": "OPENED", "cluster": "K",
                "qtype": "QLOCAL", "defbind": "OPEN"}),
    ("queues", {"observer": "APP", "qmgr": "QM9", "queue": "GONE", "cluster": "K",
                "qtype": "QLOCAL"}),
    sender("QM2", "QM1", "RETRYING"),
)  # fmt: skip
PUTS = {("QM2", "OPENED"): 40, ("APP", "OPENED"): 10, ("QM2", "RANKED"): 8, ("QM2", "DISABLED"): 6}


COUNTED = (
    snapshot("S1"),
    # Its own display tells the limit that it goes by, which is not what others once saw.
    qmgr("SMALL"),
    ("queue_managers", {"observer": "SMALL", "qmgr": "SMALL", "clwlmruc": 1}),
    ("queue_managers", {"observer": "QM1", "qmgr": "SMALL", "clwlmruc": 5}),
    *(qmgr(name) for name in ("APP", "QM1", "QM2", "QM3", "QM4")),
    *(rcvr(name) for name in ("APP", "SMALL", "QM1", "QM2", "QM3")),
    rcvr("QM4", clwlwght=80),
    queue("QM1", "WIDE", "K"),
    queue("QM2", "WIDE", "K"),
    queue("QM1", "NARROW", "K"),
    queue("QM3", "FREE", "K", defbind="NOTFIXED"),
    queue("QM4", "FREE", "K", defbind="NOTFIXED"),
    # Of QM3's own, and no candidate of any put.
    queue("QM3", "LOOSE", "", qtype="QALIAS", target="WIDE", defbind="NOTFIXED"),
    queue("QM3", "SHUT", "", qtype="QALIAS", target="WIDE", put_enabled=False),
)
COUNTED_PUTS = {("APP", "WIDE"): 20, ("APP", "NARROW"): 10, ("APP", "FREE"): 4,
                ("SMALL", "FREE"): 12, ("QM3", "LOOSE"): 6, ("QM3", "SHUT"): 3}  # fmt: skip


def insights_of(spark, root, world, counts):
    lake = lake_with(spark, root)
    for name, frame in frames(spark, *world, snapshot_id="S1").items():
        lake.append(name, frame)
    traffic = {Put(*x): y for x, y in counts.items()}
    return find_insights(
        Paths(open_network(lake, "S1")), traffic, count_view_mismatches(lake, "S1")
    )[0]


@pytest.fixture(scope="module")
def found(spark, tmp_path_factory):
    return insights_of(spark, tmp_path_factory.mktemp("insights"), WORLD, PUTS)


@pytest.fixture(scope="module")
def counted(spark, tmp_path_factory):
    return insights_of(spark, tmp_path_factory.mktemp("counted"), COUNTED, COUNTED_PUTS)


def test_every_message_has_one_deciding_rule(found):
    assert sum(row["messages"] for row in found.deciding) == sum(PUTS.values())
    assert sum(row["requests"] for row in found.deciding) == len(PUTS)


def test_rank_and_disabled_puts_make_several_hosts_one(found):
    whys = {row["object_name"]: (row["hosts"], row["why"]) for row in found.illusions}
    assert whys["RANKED"][0] == 2
    assert "CLWLRANK" in whys["RANKED"][1]
    assert "PUT(DISABLED)" in whys["DISABLED"][1]


def test_an_attribute_that_nobody_meets_is_idle(found):
    idle = {row["attribute"]: row for row in found.idle}
    assert idle["CLWLUSEQ of queues"]["set_on"] == 2
    assert idle["CLWLUSEQ of queues"]["messages_decided"] == 0
    assert idle["CLWLRANK of queues"]["messages_decided"] == 8


def test_views_that_differ_are_counted_by_observer(found):
    assert list(found.views) == [
        {"observer": "APP", "differs": 1, "unknown": 1, "absent": 5, "table": "queues"},
    ]


def test_recent_use_weights_and_binding_are_among_the_attributes(counted):
    idle = {row["attribute"]: row for row in counted.idle}
    decided = {name: (row["set_on"], row["messages_decided"]) for name, row in idle.items()}
    assert decided == {
        "CLWLMRUC": (1, 12),
        "CLWLWGHT": (1, 4),
        "DEFBIND": (3, 10),
        "PUT(DISABLED)": (1, 3),
    }


def test_recent_use_decides_where_there_are_more_routes_than_it_leaves(counted):
    # SMALL puts 12 to FREE, which has two routes, and uses one at a time.
    assert {row["rule"]: row["messages"] for row in counted.deciding}[15] == 12


def test_the_older_balancing_counts_what_other_queues_got(counted):
    # MQ 9 gives WIDE to QM1 and QM2 in turn; MQ 7 makes up for what NARROW sent to QM1: 15 each.
    moved = {(row["qmgr"], row["object_name"]): row["moved"] for row in counted.balancing}
    assert moved == {("APP", "WIDE"): 5.0}
    assert counted.releases == []


@pytest.mark.quick
def test_where_nothing_is_set_that_is_what_is_said():
    nothing = Insights([], [], [], [], [], [])
    text = " ".join(str(x) for x in render_insights(nothing, "S1", Algorithm.V9, 10))
    assert "no effect: none; all attributes have MQ's defaults" in text
    assert "owners' definitions: none" in text


def test_what_the_older_algorithm_sends_otherwise(found):
    # MQ 7 does not look at a channel's CLWLPRTY for queues: APP's ten go half and half; and it
    # keeps a local queue before it looks at ranks.
    moved = {(row["qmgr"], row["object_name"]): row["moved"] for row in found.releases}
    assert moved == {("APP", "OPENED"): 5.0, ("QM2", "RANKED"): 8.0}
