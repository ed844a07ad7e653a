"""Facts about what is at the other end of a transmission queue, while that is down."""

import pytest
from support.estates.small_worlds import qmgr, queue, rcvr, remote
from tools.assertions.hand_made import assertions
from tools.trace.way_files import lake_of

from clwl_spark.routing.paths.network import open_network
from clwl_spark.routing.planning.plans import RuleSet
from clwl_spark.tools.assertions.answering import SnapshotAnswers
from clwl_spark.tools.assertions.evaluate import evaluate_assertions
from clwl_spark.tools.assertions.results import AssertionVerdict

pytestmark = pytest.mark.full

FACTS = {
    "reachable(FAR from ME)": True,
    "goes to B (FAR from ME)": True,
    "reachable(ALONE from ME)": True,
    # No message comes to what is down, whichever kind of channel leads to it.
    "reachable(FAR from ME) when B down": False,
    "not reachable(FAR from ME) when B down": True,
    "goes to B (FAR from ME) when B down": False,
    "reachable(FAR from ME) when cluster M down": True,
    "reachable(FAR from ME) when N down": True,
    # N has no channel of a cluster.
    "reachable(ALONE from ME) when N down": False,
    "reachable(NEAR from ME) when any queue manager down": False,
    "reachable(FAR from ME) when A down": True,
    # Of OUT nothing is known but that messages are sent there.
    "share(AWAY from ME to OUT) = 1": True,
    "share(NEAR from ME to OUT) > 0": False,
}


@pytest.fixture(scope="module")
def results(spark, tmp_path_factory):
    told = (
        qmgr("ME"), rcvr("ME"), qmgr("A"), rcvr("A"), qmgr("B"), rcvr("B", "M"), qmgr("N"),
        *(queue("ME", x, usage="XMITQ") for x in ("B", "N")),
        remote("ME", "FAR", "Q", "B"), remote("ME", "ALONE", "Q", "N"),
        remote("ME", "AWAY", "Q", "OUT", xmitq="N"),
        queue("B", "Q"), queue("N", "Q"), queue("A", "NEAR", "K"),
    )  # fmt: skip
    rows = {}
    for table, row in told:
        rows.setdefault(table, []).append({"observer": "*", **row})
    lake = lake_of(spark, tmp_path_factory.mktemp("behind") / "lake", {"S1": rows})
    network = open_network(lake, "S1", {("ME", "B"): "B", ("ME", "N"): "N"})
    report = evaluate_assertions(assertions(*FACTS), SnapshotAnswers(network, RuleSet()))
    return dict(zip(FACTS, report.results, strict=True))


@pytest.mark.parametrize("fact", FACTS)
def test_a_fact_holds_or_not(results, fact):
    assert results[fact].verdict == (
        AssertionVerdict.PASSED if FACTS[fact] else AssertionVerdict.FAILED
    )


def test_it_is_told_where_messages_wait(results):
    said = results["reachable(FAR from ME) when B down"].said
    assert "100% waiting on transmission queue B on ME (B is down)" in said
