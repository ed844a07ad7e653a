"""Scopes, the cluster's own messages, and temporary dynamic queues."""

import pytest
from support.estates.outage_estate import at
from support.estates.small_estates import member, network_of, write

import clwl_spark as cw
from clwl_spark.routing.paths.dynamic_queues import persistence_problem

pytestmark = pytest.mark.full

REPOSITORY = member(
    "QB",
    "ALTER QMGR REPOS(K)",
    "DEFINE TOPIC(PAY) TOPICSTR('pay') CLUSTER(K)",
    "DEFINE QLOCAL(WORK) CLUSTER(K)",
)
TEMPORARY, PERMANENT = "DEFINE QMODEL(T) DEFTYPE(TEMPDYN)", "DEFINE QMODEL(P) DEFTYPE(PERMDYN)"


@pytest.fixture(scope="module")
def lake(spark, tmp_path_factory):
    folder = tmp_path_factory.mktemp("limits")
    publisher = member("QA", "DEFINE TOPIC(US) TOPICSTR('pay/us') PUBSCOPE(QMGR)")
    subscriber = member(
        "QC",
        TEMPORARY,
        "DEFINE QLOCAL(IN)",
        "DEFINE TOPIC(EU) TOPICSTR('pay/eu') SUBSCOPE(QMGR)",
        *(f"DEFINE SUB({x}) TOPICSTR('pay/{x}') DEST(IN)" for x in ("eu", "us", "all")),
        "DEFINE SUB(OWN) TOPICSTR('pay/own') DEST(IN) SUBSCOPE(QMGR)",
    )
    with cw.lake(folder / "lake", spark=spark) as opened:
        opened.ingest(
            write(folder / "in", publisher, REPOSITORY, subscriber), "S", valid_from=at(0)
        )
        yield opened


@pytest.mark.slow
@pytest.mark.parametrize(
    ("qmgr", "topic", "reasons"),
    [
        pytest.param(
            "QA", "pay/eu", ["TOPIC(EU) on QC has SUBSCOPE(QMGR)"], marks=pytest.mark.core
        ),
        ("QA", "pay/us", ["TOPIC(US) on QA has PUBSCOPE(QMGR)"]),
    ],
)
def test_an_excluded_subscription_is_shown_with_its_reason(lake, qmgr, topic, reasons):
    for ask in (lake.explain, lake.trace):
        found = ask(qmgr, topic, object_type="TOPIC").to_json()
        assert [x["why"] for x in found["excluded_subscriptions"]] == reasons


@pytest.mark.parametrize(
    ("models", "is_harm"),
    [([TEMPORARY], True), ([TEMPORARY, PERMANENT], False), ([PERMANENT], None), ([], None)],
)
def test_the_models_decide_whether_a_dynamic_queue_is_temporary(spark, models, is_harm):
    problem = persistence_problem(network_of(spark, member("QC", *models)), "QC")
    assert (problem and problem.is_harm) == is_harm
