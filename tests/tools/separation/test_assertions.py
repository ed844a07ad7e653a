"""`separate(...)` asked of a snapshot: the same cluster with and without what separates."""

import pytest
from tools.assertions.hand_made import assertions
from tools.separation.conftest import NEAR

from clwl_spark.routing.paths.network import open_network
from clwl_spark.routing.planning.plans import RuleSet
from clwl_spark.tools.assertions.answering import SnapshotAnswers
from clwl_spark.tools.assertions.evaluate import evaluate_assertions
from clwl_spark.tools.assertions.results import AssertionVerdict

pytestmark = pytest.mark.full

FACTS = {
    # One host and one cluster: one channel.
    "separate(BILLS from GATE, NOTES from GATE)": (
        "on GATE they share channel TO.QM1 to QM1 and transmission queue XMIT.QM1: give one queue "
        "its own cluster and CLUSRCVR on QM1, then define a transmission queue on GATE"
    ),
    # DEFCLXQ(CHANNEL) alone does not separate what shares a channel.
    "separate(BILLS from SPLIT, NOTES from SPLIT)": (
        "on SPLIT they share channel TO.QM1 to QM1 and transmission queue "
        "SYSTEM.CLUSTER.TRANSMIT.TO.QM1: give one queue its own cluster"
    ),
    # Another cluster, and another transmission queue now and after the next start.
    "separate(BILLS from GATE, SAFE from GATE)": None,
    # SAFE's channel is on SYSTEM.CLUSTER.TRANSMIT.QUEUE until it starts again.
    "separate(STOCK from GATE, SAFE from GATE)": (
        f"on GATE they share transmission queue {NEAR}: restart OWN.QM1"
    ),
    # The ranked queue's other host is never taken, the one of lower CLWLPRTY is if it has to be.
    "separate(RANKED from APP, STOCK from APP)": "on APP they share channel TO.QM1 to QM1 and",
    # An alias, and two queue managers: each has its own transmission queues.
    "not separate(BILLS.ALIAS from GATE, NOTES from GATE)": None,
    "separate(BILLS from APP, BILLS from GATE)": None,
    # Apart at first, and together from the gateway on.
    "separate(IN.BILLS from IN1, IN.NOTES from IN2)": (
        "on GATE they share channel TO.QM1 to QM1 and transmission queue XMIT.QM1: give"
    ),
    "separate(IN.BILLS from IN1, IN.SAFE from IN2)": None,
    # What is put where it stays takes nothing.
    "separate(BILLS from QM1, NOTES from QM1)": None,
    "separate(AWAY from GATE, BILLS from GATE)": None,
}


@pytest.fixture(scope="module")
def results(lake):
    network = open_network(lake, "S1", {})
    report = evaluate_assertions(assertions(*FACTS), SnapshotAnswers(network, RuleSet()))
    return dict(zip(FACTS, report.results, strict=True))


@pytest.mark.parametrize("fact", FACTS)
def test_what_is_shared_is_told(results, fact):
    said = FACTS[fact]
    assert results[fact].verdict == (
        AssertionVerdict.FAILED if said else AssertionVerdict.PASSED
    ), results[fact]
    assert results[fact].said.startswith(said or "")
