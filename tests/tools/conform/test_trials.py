"""Healthy and faulty recorded days, which the reference router plays. They share one lake.

In each trial, S and T put to queues on the hosts A, B and C, directly or through aliases on the
gateways G and H. The trace begins after 50 puts.
"""

import random
from collections import defaultdict
from datetime import timedelta
from itertools import groupby
from typing import NamedTuple

import pytest
from support.estates.small_worlds import NOON, alias, message, qmgr, queue, rcvr, tables
from support.lakes.waiting_worlds import routed_lake
from support.random_cases.worlds import put_rows
from tools.trace.reference_journeys import ReferenceJourneys

from clwl_spark.tools.conform.conform import conform
from clwl_spark.tools.conform.match import ALL_RECORDS

pytestmark = [pytest.mark.full, pytest.mark.slow]

QUEUES = {"ALL": "ABC", "AB": "AB", "BC": "BC", "A": "A"}


class Trial(NamedTuple):
    """`known` changes the estate, and `fault` only the real one. A key is a host or attribute."""

    puts: str
    known: dict | None = None
    fault: dict | None = None
    order: str = "random"
    per_open: int = 0
    per_burst: int = 0
    kept: float = 1.0
    traced: str = "STGH"
    knows_bind: bool = True
    size: int = 1200
    per_handle: int = 9999
    opened_before_trace: int = 0


def weights(*values):
    return {x: {"clwlwght": y} for x, y in zip("ABC", values, strict=True)}


HEAVY, EVEN, OPEN = weights(60, 30, 30), weights(30, 30, 30), {"defbind": "OPEN"}
SUSPENDED, PREFERRED = {"B": {"suspended": True}}, {"C": {"clwlprty": 1}}
ANY = {"clwluseq": "ANY"}
SHARED, GATEWAY = "S:ALL S:ALL S:BC", "S:G T:G G:BC"
TRIALS = {
    "shared": Trial(SHARED),
    "shared, weighted": Trial(SHARED, HEAVY),
    "shared, in a cycle": Trial("S:AB S:BC S:ALL", order="cycle"),
    "shared, one after the other": Trial("S:ALL S:A", HEAVY, order="sorted"),
    "shared, sampled": Trial("S:A S:AB", order="cycle", kept=0.3),
    "shared, with gaps": Trial("S:AB S:BC", HEAVY, kept=0.85),
    "small sample": Trial("S:ALL", HEAVY, kept=0.03),
    "handles": Trial(SHARED, HEAVY, per_open=3),
    "one handle": Trial("S:ALL", per_open=9999, size=200),
    "unknown option, rotating": Trial("S:ALL", OPEN, knows_bind=False),
    "unknown option, bound": Trial("S:ALL", per_open=9999, knows_bind=False, size=200),
    "unknown option, reopened": Trial("S:ALL", OPEN, per_open=100, knows_bind=False, size=400),
    "unknown option, few handles": Trial(
        "S:ALL", HEAVY, per_open=200, per_handle=200, knows_bind=False, size=400
    ),
    "unknown option, many handles": Trial(
        "S:ALL", HEAVY, per_open=10, per_handle=10, knows_bind=False, size=400
    ),
    "gateway": Trial(GATEWAY, HEAVY),
    "gateway, in a cycle": Trial("S:G T:G G:ALL", order="cycle"),
    "gateway, sampled": Trial(GATEWAY, kept=0.1),
    "two gateways": Trial("S:GH G:A", HEAVY),
    "gateway without a trace": Trial("S:G", traced="S", size=300),
    "only one host traced": Trial("S:G", traced="SA", size=300),
    "bound gateway": Trial(GATEWAY, OPEN),
    "bound gateway, restarting": Trial("S:G", OPEN | HEAVY, per_burst=10, size=500),
    "shared, weight too low": Trial(SHARED, HEAVY, EVEN),
    "shared, weight too high": Trial(SHARED, EVEN, HEAVY),
    "shared, weight not the default": Trial(SHARED, None, weights(99, 50, 50)),
    "shared, weight in a chain": Trial("S:AB S:BC", EVEN, weights(30, 60, 30)),
    "shared, weight beside one host": Trial("S:ALL S:ALL S:ALL S:A", HEAVY, EVEN),
    "shared, suspended": Trial("S:AB S:BC", EVEN, SUSPENDED),
    "shared, priority": Trial(SHARED, None, PREFERRED),
    "handles, weight": Trial("S:ALL", HEAVY, EVEN, per_open=2),
    "handles, suspended": Trial("S:ALL", None, SUSPENDED, per_open=5, size=400),
    "unknown option, suspended": Trial("S:ALL", OPEN, SUSPENDED, knows_bind=False, size=300),
    "gateway, weight": Trial("S:G", HEAVY, EVEN),
    "gateway, shared weight": Trial(GATEWAY, HEAVY, EVEN),
    "gateway, suspended": Trial(GATEWAY, None, SUSPENDED),
    "gateway, standby used": Trial("S:G", PREFERRED, {"C": {}}, size=100),
    "gateway, really bound": Trial("S:G", None, OPEN, size=200),
    "two gateways, weight": Trial("S:GH", EVEN, weights(90, 30, 30)),
    "only hosts traced, priority": Trial("S:G", None, PREFERRED, traced="SABC", size=200),
    "bound gateway, spread": Trial("S:G", OPEN, {"defbind": "NOTFIXED"}, size=100),
    "bound gateway, standby used": Trial("S:G", OPEN | PREFERRED, {"C": {}}, size=100),
    "bound gateway, restarting, priority": Trial("S:G", OPEN, PREFERRED, per_burst=10, size=400),
    "unknown option, one host": Trial(
        "S:ALL", None, PREFERRED, per_handle=20, knows_bind=False, size=500
    ),
    "some options unknown": Trial("A:ALL", ANY, traced="A", opened_before_trace=300, size=400),
    "some options unknown, all local": Trial(
        "A:ALL", ANY, {"clwluseq": "LOCAL"}, traced="A", opened_before_trace=300, size=400
    ),
}


def estate(cluster, changes):
    name, options = f"{cluster}.{{}}".format, {"defbind": changes.get("defbind", "NOTFIXED")}
    local = options | {"clwluseq": changes.get("clwluseq", "QMGR")}
    return [
        *(qmgr(name(x)) for x in "STGHABC"),
        *(rcvr(name(x), cluster, **changes.get(x, {})) for x in "STGHABC"),
        *(queue(name(y), name(f"Q{x}"), cluster, **local) for x in QUEUES for y in QUEUES[x]),
        *(
            alias(name(y), name(f"Q{x}"), name("QALL"), cluster=cluster, **options)
            for x in ("G", "GH")
            for y in x
        ),
    ]


def traffic(rng, cluster, trial):
    names = (trial.puts.split() * trial.size)[: trial.size]
    orders = {
        "cycle": names,
        "sorted": sorted(names)[::-1],
        "random": rng.sample(names, len(names)),
    }
    for number, (sender, name) in enumerate(x.split(":") for x in orders[trial.order]):
        pauses = trial.per_burst and number // trial.per_burst
        time = NOON + timedelta(seconds=number, hours=2 * pauses)
        put = message(f"{cluster}.{sender}", f"{cluster}.Q{name}", number, put_time=time)
        handle = {"bind": "ON_OPEN", "open_id": number // trial.per_open} if trial.per_open else {}
        yield put | handle | {"message_id": f"{cluster} {number}".encode()}


def recorded_day(cluster, trial):
    """Yield each traced message, and its first hop."""
    rng, changes = random.Random(cluster), (trial.known or {}) | (trial.fault or {})
    real = ReferenceJourneys(tables(*estate(cluster, changes)), 4)
    real.route(puts := [*traffic(rng, cluster, trial)])
    for number, rows in groupby(real.rows, lambda x: x["put_seq"]):
        hops = [x for x in rows if x["at_qmgr"][-1] in trial.traced]
        if number >= 50 and rng.random() < trial.kept:
            route = " ".join("{at_qmgr}>{dest_qmgr}".format_map(x) for x in hops)
            put = puts[number] | {"recorded_route": route, "recorded_qmgr": hops[0]["dest_qmgr"]}
            if not trial.knows_bind or number < trial.opened_before_trace:
                put |= {"bind": None, "open_id": number // trial.per_handle}
            yield put, hops[0]


def recorded_lake(spark, folder, trials):
    rows, puts = [], []
    for number, trial in enumerate(trials):
        rows += estate(f"K{number}", trial.known or {})
        puts += recorded_day(f"K{number}", trial)
    lake = routed_lake(spark, folder, tables(*rows), [x for x, _ in puts], hops=4)
    put_rows(lake, "observed_routes", [x for _, x in puts])
    return lake


@pytest.fixture(scope="module")
def alarms(spark, tmp_path_factory):
    lake = recorded_lake(spark, tmp_path_factory.mktemp("trials"), TRIALS.values())
    found, by_trial = conform(lake, ALL_RECORDS, 0), defaultdict(list)
    for sender, text in (*((x.qmgr, x.text) for x in found.differences), *found.suspect.items()):
        by_trial[[*TRIALS][int(sender[1:-2])]].append(text)
    return by_trial


@pytest.mark.parametrize("name", TRIALS)
def test_only_a_planted_fault_raises_an_alarm(alarms, name):
    assert bool(alarms[name]) == bool(TRIALS[name].fault), alarms[name]


def test_a_recorded_binding_is_not_compared_with_itself(spark, tmp_path):
    lake = recorded_lake(spark, tmp_path, [Trial("S:ALL", None, PREFERRED, per_open=2, size=170)])
    assert {x.dest_qmgr for x in lake.read("outcomes").collect()} == {"K0.C"}
    found = conform(lake, ALL_RECORDS)
    assert (found.verdict, found.compared, found.agree) == ("differs", 120, 40)
    assert [x["routed"] for x in found.shares[0]["destinations"]] == [1 / 3] * 3
