"""The gate on conformity: which queue managers' messages went where predicted."""

import json

import pytest
from support.estates.orders_worlds import ways, world
from support.estates.small_worlds import messages, qmgr, rcvr, tables
from support.lakes.waiting_worlds import routed_lake
from support.random_cases.worlds import put_rows

from clwl_spark.cli import main
from clwl_spark.lakehouse.validate.results import GateScope
from clwl_spark.lakehouse.validate.suites import load_gates

pytestmark = pytest.mark.full

ELSEWHERE = {"APP1": range(0), "APP2": range(1), "APP3": range(2)}
"""By queue manager, which of its 100 records are of other destinations."""


@pytest.fixture(scope="module")
def lake(spark, tmp_path_factory):
    """Three queue managers of 100 records each, of which none, one and two went elsewhere."""
    model = world()
    more = tables(*(x for name in ("APP2", "APP3") for x in (qmgr(name), rcvr(name))))
    for table, rows in more.items():
        model[table] += [x for x in rows if x not in model[table]]
    puts = [x for name in ELSEWHERE for x in messages(100, name, "ORDERS")]
    lake = routed_lake(spark, tmp_path_factory.mktemp("conformity") / "lake", model, puts)
    records = ways(model, puts)
    for name, places in ELSEWHERE.items():
        own = [x for x in records if x["qmgr"] == name]
        for at in places:
            own[at] |= {"dest_qmgr": "SRV9", "channel": None}
    put_rows(lake, "observed_routes", records)
    put_rows(lake, "observed_routes", [{**records[0], "qmgr": "NOBODY"}])
    return lake


def failing(lake, capsys, *more):
    """Exit code, and the failing rows of the gates that fail."""
    code = main(["validate", "--lake", lake.root, "--observed", "--json", *more])
    report = json.loads(capsys.readouterr().out)
    return code, {x["gate"]: x["rows"] for x in report["results"] if x["verdict"] == "FAILED"}


def test_a_queue_manager_below_the_least_agreement_is_named(lake, capsys):
    """99 of 100 are the 99 % that are asked for; who is not known has no row."""
    detail = "98 of 100 messages went where predicted"
    row = {"qmgr": "APP3", "compared": 100, "agree": 98, "detail": detail}
    assert failing(lake, capsys) == (1, {"observed.conform": [row]})


def test_a_period_leaves_out_earlier_records(lake, capsys):
    third = sorted({x["put_time"] for x in lake.rows("messages")})[2].isoformat()
    assert failing(lake, capsys, "--since", third) == (0, {})
    _, found = failing(lake, capsys, "--until", third)
    assert found["observed.conform"][0]["compared"] == 6


@pytest.mark.quick
def test_gates_on_what_was_observed_say_why_and_what_to_do():
    gates = load_gates(GateScope.OBSERVED)
    for gate in (*gates.expectations, *gates.rules):
        for text in (gate.words.title, gate.words.why, gate.words.remedy):
            assert text.endswith("."), gate.words.id
