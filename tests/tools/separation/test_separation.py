"""Which queues share channels and transmission queues."""

import pytest
from support.estates.small_worlds import alias, at, rcvr, snapshot, topic
from tools.separation.conftest import NEAR
from tools.share_queue.lakes import lake_of

from clwl_spark.routing.planning.plans import RuleSet
from clwl_spark.tools.separation.separation import SeparationQuestion, read_separation

pytestmark = [pytest.mark.full, pytest.mark.slow]


def lines_of(lake, **question):
    found = read_separation(lake, SeparationQuestion(limit=2**63, **question), RuleSet())
    assert found.lines_total == len(found.lines)
    return {(x["qmgr"], x["xmitq"], x["channel"]): x for x in found.lines}


@pytest.fixture(scope="module")
def found(lake):
    return lines_of(lake)


def test_queues_of_one_cluster_share_the_channel_to_their_host(found):
    to_qm1 = found["APP", NEAR, "TO.QM1"]
    assert to_qm1["names"] == ["BILLS", "NOTES", "ORDERS", "RANKED", "STOCK"]
    assert (to_qm1["queues"], to_qm1["beside"], to_qm1["dest_qmgr"]) == (5, 0, "QM1")
    to_qm2 = found["APP", NEAR, "TO.QM2"]
    assert (to_qm2["names"], to_qm2["queues"], to_qm2["beside"]) == (["ORDERS", "STOCK"], 2, 3)


def test_a_cluster_of_its_own_separates_and_a_transmission_queue_alone_does_not(found):
    own = found["GATE", NEAR, "OWN.QM1"]
    assert (own["names"], own["next_xmitq"]) == (["IN.SAFE", "SAFE"], "XMIT.OWN")
    to_qm1 = found["GATE", "XMIT.QM1", "TO.QM1"]
    assert "SAFE" not in to_qm1["names"]
    assert (to_qm1["queues"], to_qm1["beside"]) == (8, 0)
    # With DEFCLXQ(CHANNEL) each channel has its queue, and yet five queues share it.
    split = found["SPLIT", "SYSTEM.CLUSTER.TRANSMIT.TO.QM1", "TO.QM1"]
    assert (split["queues"], split["beside"]) == (5, 0)


def test_a_definition_that_names_the_transmission_queue_has_no_channel(found):
    away = found["GATE", "TO.FAR", ""]
    assert (away["names"], away["dest_qmgr"]) == (["AWAY"], "FAR")


def test_the_host_of_a_queue_does_not_send_it(found):
    """QM1 has all but the ranked one's other instance itself; QM2 has two, and sends the others."""
    names = {key: x["names"] for key, x in found.items() if key[0] in ("QM1", "QM2")}
    assert names == {("QM2", NEAR, "TO.QM1"): ["BILLS", "NOTES", "RANKED"]}


def test_a_queue_is_told_who_is_with_it_and_who_is_beside_it(lake):
    question = SeparationQuestion(qmgr="GATE", objects=["SAFE", "STOCK"])
    safe, stock = sorted(
        read_separation(lake, question, RuleSet()).queues, key=lambda x: x["queue"]
    )
    assert (safe["channels"], safe["xmitqs"]) == (["OWN.QM1 to QM1"], [NEAR])
    assert (safe["on_channel"], safe["on_channel_names"]) == (1, ["IN.SAFE"])
    assert (safe["on_xmitq"], safe["on_xmitq_names"]) == (2, ["ORDERS", "STOCK"])
    assert stock["xmitqs"] == [NEAR, "XMIT.QM1"]
    assert (stock["on_channel"], stock["on_xmitq"]) == (7, 2)
    assert stock["on_channel_names"] == ["BILLS", "BILLS.ALIAS", "IN.BILLS", "IN.NOTES", "NOTES"]
    assert stock["on_xmitq_names"] == ["IN.SAFE", "SAFE"]


def test_an_alias_of_a_topic_uses_only_the_channels_to_real_members(spark, tmp_path):
    lake = lake_of(
        spark,
        tmp_path / "lake",
        snapshot("S1"),
        *at(
            "S1",
            rcvr("QM1"),
            rcvr("QM2"),
            topic("QM1", "NEWS", "news", proxysub="FORCE"),
            alias("QM1", "NEWS.ALIAS", "NEWS", targtype="TOPIC"),
        ),
    )
    names = {key: line["names"] for key, line in lines_of(lake).items()}
    assert names == {("QM1", NEAR, "TO.QM2"): ["NEWS.ALIAS"]}
