"""What another host would need, on the deck's scenarios of ways into and between clusters."""

import pytest
from tools.trace.way_files import definitions, lake_of

from clwl_spark.routing.paths.engine import Paths
from clwl_spark.routing.paths.model import Put
from clwl_spark.routing.paths.network import open_network
from clwl_spark.tools.advise.new_host import (
    CurrentPath,
    advise_new_host,
    channel_needs,
    queue_needs,
)

pytestmark = [pytest.mark.full, pytest.mark.slow]

SCENARIOS = ("into_cluster_1", "into_cluster_2", "into_cluster_3", "between_clusters_4",
             "between_clusters_5")  # fmt: skip


@pytest.fixture(scope="module")
def lake(spark, tmp_path_factory):
    named = {name: definitions(name) for name in SCENARIOS}
    return lake_of(spark, tmp_path_factory.mktemp("new_host") / "lake", named)


def needed(lake, name, *put, new="NEW"):
    found = advise_new_host(Paths(open_network(lake, name)), Put(*put), new).to_json()
    own = [x["command"] for x in found["on_new_host"]]
    return found, own, {(x["qmgr"], x["command"]) for x in found["on_others"]}


def test_one_host_named_gets_all_until_others_change(lake):
    found, own, others = needed(lake, "into_cluster_1", "QMX", "CQ1", "QMB")
    assert found["design"] == "ONE_HOST_NAMED"
    assert "DEFINE QLOCAL(CQ1) CLUSTER(BLUE)" in own
    assert ("the application", "") in others


def test_an_alias_on_each_host_comes_with_the_host(lake):
    found, own, others = needed(lake, "into_cluster_2", "QMX", "CQ1", "CQM")
    assert found["design"] == "ALIAS_ON_EACH_HOST"
    assert found["hosts"] == ["QMB", "QMC", "QMD"]
    assert own == [
        "DEFINE CHANNEL(BLUE.NEW) CHLTYPE(CLUSRCVR) CONNAME(<conname>) CLUSTER(BLUE)",
        "",
        "DEFINE QLOCAL(CQ1)",
        "DEFINE QREMOTE(CQM) RNAME(' ') RQMNAME(NEW) CLUSTER(BLUE)",
    ]
    assert others == set()


def test_behind_a_gateway_nobody_else_changes(lake):
    for name, put in (("into_cluster_3", ("QMX", "CQ1", "CQM")),
                      ("between_clusters_5", ("QMA", "CQ1", "CQM")),
                      ("between_clusters_4", ("QMA", "ACQ1"))):  # fmt: skip
        found, own, others = needed(lake, name, *put)
        assert (found["design"], others) == ("ALIAS_ON_A_GATEWAY", set()), name
        assert [x for x in own if "QLOCAL(CQ1)" in x], name
        assert found["unchanged"] > 0


RESUMED = "RESUME QMGR CLUSTER(K)"


@pytest.mark.quick
@pytest.mark.parametrize(("qtype", "words"), [("QALIAS", ""), ("QLOCAL", " CLWLUSEQ(ANY)")])
def test_an_attribute_of_local_queues_is_copied_to_no_other(qtype, words):
    """Tables that another program writes may have CLWLUSEQ of an alias, which MQ does not take."""
    row = shared_queue("QM1", qtype=qtype, clwluseq="ANY")
    way = CurrentPath(frozenset({"QM1"}), frozenset({"Q"}), frozenset())
    (need,) = queue_needs(way, [row], "NEW")
    target = " TARGET(T)" if qtype == "QALIAS" else ""
    assert need.command == f"DEFINE {qtype}(Q){target} CLUSTER(K){words}"


@pytest.mark.quick
def test_an_alias_that_leads_elsewhere_on_the_new_host_is_to_lead_where_the_others_do():
    rows = [shared_queue("QM1", qtype="QALIAS"), shared_queue("NEW", qtype="QALIAS", target="X")]
    (need,) = queue_needs(
        CurrentPath(frozenset({"QM1"}), frozenset({"Q"}), frozenset()), rows, "NEW"
    )
    assert need.command == "ALTER QALIAS(Q) TARGET(T)"


@pytest.mark.quick
def test_a_new_queue_is_ranked_as_high_as_any():
    """What has less gets nothing beside them (rules 4 and 14)."""
    hosts = ("QM1", "QM2", "QM3")
    rows = [
        shared_queue(name, clwlrank=rank, clwlprty=rank)
        for name, rank in zip(hosts, (0, 3, 0), strict=True)
    ]
    (need,) = queue_needs(CurrentPath(frozenset(hosts), frozenset({"Q"}), frozenset()), rows, "NEW")
    assert need.command == "DEFINE QLOCAL(Q) CLUSTER(K) CLWLRANK(3) CLWLPRTY(3)"
    assert "differ in CLWLRANK, CLWLPRTY" in need.why


@pytest.mark.quick
def test_the_best_of_several_channels_is_the_one_that_has_to_be_as_good():
    """In whatever order the rows lie; one row that says so suspends the queue manager (P8)."""
    hosts = [receiver("QM1", "TO.QM1", clwlrank=5, clwlprty=3)]
    own = [receiver("NEW", "B", clwlrank=5), receiver("NEW", "A"), receiver("NEW", "C")]
    own[1]["suspended"] = True
    rank = "ALTER CHANNEL(B) CHLTYPE(CLUSRCVR) CLWLPRTY(3)"
    good = receiver("NEW", "D", clwlrank=6, clwlprty=3)
    for rows in (own, own[::-1]):
        needs = channel_needs("NEW", ["QM1"], ["K"], [*rows, *hosts])
        assert [x.command for x in needs] == [rank, RESUMED]
        needs = channel_needs("NEW", ["QM1"], ["K"], [good, *rows, *hosts])
        assert [x.command for x in needs] == [RESUMED]


@pytest.mark.quick
def test_a_cluster_sender_that_the_new_host_has_comes_into_the_cluster():
    """The full repository has one CLUSRCVR for both clusters, whose name a CLUSSDR has to have."""
    channels = [receiver("FR", "TO.FR", qmtype="REPOS"), receiver("NEW", "TO.NEW", cluster="J")]
    needs = channel_needs("NEW", ["FR"], ["K"], channels, [{"channel": "TO.FR", "cluster": "J"}])
    assert [x.command for x in needs[1:]] == [
        "DEFINE NAMELIST(J.K) NAMES(J,K)",
        "ALTER CHANNEL(TO.FR) CHLTYPE(CLUSSDR) CLUSTER(' ') CLUSNL(J.K)",
    ]
    needs = channel_needs("NEW", ["FR"], ["K"], channels, [{"channel": "TO.FR", "cluster": "K"}])
    assert len(needs) == 1


def receiver(qmgr, channel, **set_to):
    return {
        "qmgr": qmgr, "channel": channel, "cluster": "K", "clwlrank": 0, "clwlprty": 0,
        "suspended": False, "qmtype": "NORMAL", "conname": "", **set_to,
    }  # fmt: skip


def shared_queue(qmgr, **set_to):
    return {
        "qmgr": qmgr, "queue": "Q", "cluster": "K", "qtype": "QLOCAL", "target": "T", "rname": "",
        "rqmname": "", "clwlrank": 0, "clwlprty": 0, "clwluseq": "QMGR", "defbind": "OPEN",
        "put_enabled": True, **set_to,
    }  # fmt: skip
