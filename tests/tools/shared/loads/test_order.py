"""A limit or a share of a proposed topology must hold with the puts in their real order.

In each estate, A, B and C share the queues Q and R. Most assertions take C down.
"""

# ruff: noqa: PT009  (`assert_` is our method)

import random
from datetime import timedelta

import pandas as pd
import pytest
from tools.shared.loads.estates import START, route, tables_of
from tools.shared.loads.test_bindings import declare

import clwl_spark as cw
from clwl_spark.tools.shared.loads import order, scenarios

pytestmark = pytest.mark.full

MIXED = random.Random(1).sample("QR" * 600, 1200)
ORDERS = {
    "TURN": "QR" * 100,
    "GATE": "QR" * 100,
    "PAIR": "QR" * 100,
    "TWIN": "QRST" * 100,
    "OPENS": "QR" * 100,
    "HEAVY": "QRS" * 100,
    "LATE": [*MIXED, *"QR" * 600],
    "QUIET": "QR" * 72,
    "REPLY": "Q?" * 300,
    "LOG": "QR" * 100,
    "MIXED": MIXED,
    "MIXGATE": MIXED,
    "BATCH": "Q" * 100 + "R" * 100,
    "THREE": "QRS" * 100,
}
"""Each put's queue. They take one hour, except that QUIET takes twelve. `?` is a reply to A."""
GATEWAYS = {"GATE": ["GW1"], "PAIR": ["GW1"], "MIXGATE": ["GW1"], "TWIN": ["GW1", "GW2"]}
UNSAFE = ["TURN", "GATE", "PAIR", "TWIN", "OPENS", "HEAVY", "LATE", "QUIET"]
SAFE = ["MIXED", "MIXGATE", "BATCH", "THREE"]


def estates():
    channels, queues = [], []
    for name in ORDERS:
        gateways = GATEWAYS.get(name, [])
        weights = {"A": 25} if name == "HEAVY" else {}
        channels += [
            (f"{name}.{qmgr}", name, {"clwlwght": weights.get(qmgr, 50)})
            for qmgr in ("A", "B", "C", *gateways)
        ]
        channels += [(f"{name}.{qmgr}", f"{name}F", {}) for qmgr in gateways]
        front = f"{name}F" if gateways else name
        channels += [(f"{name}.{qmgr}", front, {}) for qmgr in ("APP", "APP2")]
        defbind = {"defbind": "OPEN" if name == "OPENS" else "NOTFIXED"}
        for queue in "QRST":
            hosts = "A" if (name, queue) == ("LOG", "R") else "ABC"
            queues += [(f"{name}.{host}", f"{name}.{queue}", name, defbind) for host in hosts]
        alias = {"qtype": "QREMOTE"}
        queues += [(f"{name}.{qmgr}", f"{name}.ANY", front, alias) for qmgr in gateways]
    return tables_of(channels, queues)


def puts():
    rows = []
    for name, queues in ORDERS.items():
        hours = 12 if name == "QUIET" else 1
        for position, queue in enumerate(queues):
            sender = "APP2" if (name, queue) == ("PAIR", "R") else "APP"
            row = {"qmgr": f"{name}.{sender}", "object_name": f"{name}.{queue}"}
            row["object_qmgr"] = f"{name}.ANY" if name in GATEWAYS else ""
            if queue == "?":
                row |= {"object_name": f"AMQ.{position:016X}", "object_qmgr": f"{name}.A"}
            row["put_time"] = START + timedelta(hours=hours * position / len(queues))
            rows.append(row | {"open_id": position})
    return pd.DataFrame(rows)


def limit_of(name, part=0.55, host="A", more=""):
    per_hour = ORDERS[name].count("Q") / (12 if name == "QUIET" else 1)
    load = f"load({name}.Q on {name}.{host}) <= {int(per_hour * part)} per hour"
    return f"{load} when {name}.C down{more}"


def share_of(name):
    low = 28 if name == "HEAVY" else 45
    return f"share({name}.Q to {name}.A) between {low}% and {low + 10}% when {name}.C down"


HOLDING = [
    *(fact(name) for name in SAFE for fact in (limit_of, share_of)),
    *(limit_of(name, 1) for name in UNSAFE),
    limit_of("MIXED", 1.1, more=" and traffic times 2"),
    # With three hosts, two queues do not keep in step with the rotation.
    "load(TURN.Q on TURN.A) <= 34 per hour",
    "share(TURN.Q to TURN.A) between 30% and 36%",
    # What one queue gains on a host, the other loses.
    "load(TURN.* on TURN.A) <= 100 per hour when TURN.C down",
    "load(GATE.A) <= 100 per hour when GATE.C down",
    "load(OPENS.A) <= 100 per hour when OPENS.C down",
    # A takes every turn of LOG.R, so it is always B's turn for LOG.Q.
    limit_of("LOG", 0.4),
]
UNPROVEN = [
    *(limit_of(name) for name in UNSAFE),
    *(limit_of(name, 0.99, host) for name in ("TURN", "GATE", "TWIN") for host in "AB"),
    limit_of("TURN", 1.9, more=" and traffic times 2"),
    "load(THREE.Q on THREE.B) <= 99 per hour",
]
"""These hold from some starts of the rotation, and the next from none."""
BROKEN = [
    *(share_of(name) for name in UNSAFE),
    limit_of("LOG", 0.9, "B"),
    limit_of("REPLY", 0.9, "B"),
    "load(LOG.B) <= 90 per hour when LOG.C down",
    "share(LOG.Q to LOG.B) between 60% and 90% when LOG.C down",
]


@pytest.fixture(scope="module")
def lake(spark, tmp_path_factory):
    with cw.lake(tmp_path_factory.mktemp("order") / "lake", create=True, spark=spark) as opened:
        route(opened, estates(), puts())
        yield opened


def check(lake, folder, facts, **options):
    return lake.assert_(declare(folder, facts), **options).to_json()["results"]


@pytest.fixture(scope="module")
def results(lake, tmp_path_factory):
    facts = list(dict.fromkeys(HOLDING + UNPROVEN + BROKEN))
    return dict(zip(facts, check(lake, tmp_path_factory.mktemp("facts"), facts), strict=True))


@pytest.fixture
def reads(monkeypatch):
    calls = []

    def read_orders(*arguments):
        calls.append(arguments)
        return order.read_orders(*arguments)

    monkeypatch.setattr(scenarios, "read_orders", read_orders)
    return calls


@pytest.mark.core
@pytest.mark.parametrize("fact", UNPROVEN + BROKEN)
def test_an_assertion_that_the_order_can_break_does_not_pass(results, fact):
    assert results[fact]["verdict"] == ("FAILED" if fact in BROKEN else "UNKNOWN"), results[fact]


@pytest.mark.core
@pytest.mark.parametrize("fact", HOLDING)
def test_an_assertion_that_holds_in_the_real_order_passes(results, fact):
    assert results[fact]["verdict"] == "PASSED", results[fact]


def test_stretches_of_a_busy_hour_show_a_pattern_but_not_chance(lake, tmp_path, monkeypatch):
    monkeypatch.setattr(order, "_PUTS_PER_HOUR", (100, 800))
    monkeypatch.setattr(order, "_PUTS_PER_STRETCH", 200)
    facts = [fact(name) for name in ("LATE", "MIXED") for fact in (limit_of, share_of)]
    verdicts = [result["verdict"] for result in check(lake, tmp_path, facts)]
    assert verdicts == ["UNKNOWN", "UNKNOWN", "PASSED", "PASSED"]


def test_a_sweep_reads_the_order_once_and_shows_the_worst_case(lake, tmp_path, reads):
    limits = [f"load({name}.Q on {name}.A) <= 60 per hour" for name in ("TURN", "GATE", "BATCH")]
    cells = lake.load_grid(assertions=declare(tmp_path, limits)).cells.dropna(subset="at_worst")
    found = sorted(zip(cells["host"], cells["at_worst"], strict=True))
    assert found == [("GATE.A", 100)] * 2 + [("TURN.A", 100)] * 2
    assert len(reads) == 1


def test_the_order_is_not_read_if_it_cannot_break_a_limit(lake, tmp_path, reads):
    facts = [limit_of("TURN", 1), "load(TURN.A) <= 100 per hour when TURN.C down"]
    assert {result["verdict"] for result in check(lake, tmp_path, facts)} == {"PASSED"}
    assert not reads


def test_the_result_for_stated_puts_says_that_they_have_no_order(lake, tmp_path):
    stated = {("TURN.APP", "TURN.Q"): 100, ("TURN.APP", "TURN.R"): 100}
    for result in check(lake, tmp_path, [limit_of("TURN"), share_of("TURN")], puts=stated):
        assert result["verdict"] == "PASSED"
        assert scenarios.Estimate.STATED in str(result)


@pytest.mark.slow
@pytest.mark.spark
def test_the_order_is_read_on_spark(lake, tmp_path):
    results = check(lake, tmp_path, [limit_of("PAIR"), limit_of("MIXED")])
    assert [result["verdict"] for result in results] == ["UNKNOWN", "PASSED"]
