"""Failures tried at once against each one made by hand in the tables and planned anew."""

import random
from collections import Counter, defaultdict
from copy import deepcopy
from dataclasses import asdict

import pytest
from support.estates.small_worlds import queue, rcvr
from support.estates.small_worlds import sender as status_of
from support.estates.small_worlds import tables as tables_of
from support.random_cases.seed import CASES, SEED
from support.random_cases.worlds import frame, merged_tables, random_cases
from support.reference.route_shares import route_shares
from support.reference.router import Reference
from tools.what_if.plain import requests_of, topology_of

from clwl_spark.errors import InputError
from clwl_spark.mq.algorithm.resolution import REQUEST, REQUEST_TYPES, Request
from clwl_spark.routing.paths.changes.outages import (
    Components,
    Outage,
    OutageKind,
    UnknownOutageError,
    down_qmgrs,
    list_components,
)
from clwl_spark.routing.paths.engine import Paths
from clwl_spark.routing.paths.network import Network
from clwl_spark.routing.planning.plans import Planner, RuleSet, plan_id
from clwl_spark.snapshots.snapshot import Snapshot
from clwl_spark.snapshots.table_source import MemoryTables
from clwl_spark.snapshots.views import TOPOLOGY_DEFAULTS
from clwl_spark.spark.frames import to_arrow
from clwl_spark.spark.materialize import checkpoint
from clwl_spark.tools.what_if.sweep import FirstHopCosts

pytestmark = pytest.mark.full

SNAPSHOT = "S4"
FIGURES = (
    "messages_moved", "messages_waiting", "messages_not_put", "requests_hit", "requests_stranded",
)  # fmt: skip
TIERS = {
    "INACTIVE": 1, "RUNNING": 1, "BINDING": 2, "INITIALIZING": 2, "STARTING": 2, "STOPPING": 2,
    "RETRYING": 3, "REQUESTING": 4, "PAUSED": 4, "STOPPED": 4, "SWITCHING": 4,
}  # fmt: skip


# ---- a failure made by hand --------------------------------------------------------------------


def channels_hit(outage, tables):
    """(queue manager, channel) that the failure hits, and the status that they get."""
    there = {(x["qmgr"], x["channel"], x["cluster"]) for x in tables["cluster_channels"]}
    if outage.part is OutageKind.QMGR:
        return {(q, ch) for q, ch, _ in there if q == outage.name}, "RETRYING"
    if outage.part is OutageKind.CLUSTER:
        return {(q, ch) for q, ch, cluster in there if cluster == outage.name}, "STOPPED"
    ends = {(q, ch) for q, ch, _ in there if ch == outage.name and outage.to in ("", q)}
    return ends, "STOPPED"


def broken(tables, outages, senders):
    """The channel_status rows while things are down: the worse of two states counts."""
    rows = {
        (x["qmgr"], x["channel"], x["chltype"], x["remote_qmgr"]): dict(x)
        for x in tables["channel_status"]
    }
    for outage in outages:
        hit, status = channels_hit(outage, tables)
        for sender in [outage.on] if outage.on else senders:
            for qmgr, channel in hit:
                key = (sender, channel, "CLUSSDR", qmgr)
                names = dict(zip(("qmgr", "channel", "chltype", "remote_qmgr"), key, strict=True))
                row = rows.setdefault(key, {**names, "status": None})
                if sender != qmgr and TIERS[row["status"] or "INACTIVE"] < TIERS[status]:
                    row["status"] = status
    return list(rows.values())


def one_by_one(spark, tables, requests, cases, ladder):
    """Ends of every request in every case, each case a snapshot of its own.

    A case has the requests of its part of the world alone: the prefix of names tells them apart.
    """
    of_case = defaultdict(list)
    for request in requests:
        of_case[request[1].split(".")[0]].append(request)
    several, asked = defaultdict(list), []
    for number, case in enumerate(cases):
        prefix = case[0].name.split(".")[0]
        senders = {request[1] for request in of_case[prefix]}
        own = {
            name: [x for x in rows if x.get("qmgr", "").startswith(f"{prefix}.")]
            for name, rows in tables.items()
        }
        own["channel_status"] = broken(own, case, senders)
        for name, rows in own.items():
            several[name] += [{**row, "snapshot_id": f"{number}"} for row in rows]
        asked += [(f"{number}", *request[1:]) for request in of_case[prefix]]
    return planned_ends(spark, several, asked, ladder, lambda row: int(row["snapshot_id"]))


def planned_ends(spark, tables, asked, ladder, number):
    requests = spark.createDataFrame(asked, REQUEST_TYPES)
    requests = checkpoint(requests.select(plan_id().alias("plan_id"), *REQUEST))
    topology = topology_of(spark, tables)
    made = Planner(topology, ladder, checkpoint).plan(requests)
    ends = route_shares(made.plans, made.candidates, topology)
    return ends_by_request(ends.collect(), number)


def end_of(row):
    """(choice, reason, where to), which tells one end of a request from another."""
    names = ("choice", "reason", "dest_qmgr", "dest_object", "channel", "is_alias", "is_local")
    return tuple(row[name] for name in names)


def is_remote(end):
    return end[4] is not None and not end[6]


def waits(end, tier):
    return is_remote(end) and tier >= 3


def way_of(end):
    """The end; what stays on its queue manager is one way, by whichever of its CLUSRCVRs."""
    if end[1]:
        return (end[0], "fails")
    return (end[0], "stays") if end[6] else end


# ---- what it costs, counted --------------------------------------------------------------------


def cost_of(case, before, after, messages):
    """`Survival` of a case, less the case; requests are (qmgr, ...) without a snapshot."""
    down = {x.name for x in case if x.part is OutageKind.QMGR}
    found = Counter()
    for request, puts in messages.items():
        now = after.get(request, before[request])
        if request[0] in down:
            found["messages_not_put"] += puts
            continue
        failing = 0.0
        moved, more, of_choice, earlier = 0.0, 0.0, defaultdict(float), defaultdict(float)
        for end, (share, tier) in before[request].items():
            earlier[end[0]] += share if waits(end, tier) else 0
        for choice in {end[0] for end in now}:
            ends = {end: x for end, x in now.items() if end[0] == choice}
            waiting = sum(share for end, (share, tier) in ends.items() if waits(end, tier))
            now_at, was_at = Counter(), Counter()
            for end, (share, tier) in ends.items():
                now_at[way_of(end)] += 0 if waits(end, tier) else share
            for end, (share, _) in before[request].items():
                was_at[way_of(end)] += share if end[0] == choice else 0
            kept = sum(min(share, was_at[way]) for way, share in now_at.items())
            newly_failing = max(now_at[choice, "fails"] - was_at[choice, "fails"], 0)
            of_choice[choice] = waiting
            more += max(waiting - earlier[choice], 0)
            moved += 1 - waiting - kept - newly_failing
            failing += newly_failing
        found["requests_hit"] += puts * (moved + more + failing) > 1e-9
        found["messages_not_put"] += puts * failing
        found["messages_waiting"] += puts * more
        found["messages_moved"] += puts * moved
        stay = min(of_choice.values()) > 0.999
        found["requests_stranded"] += stay and not min(earlier.values()) > 0.999
    return found


def world(seed, cases):
    """Random clusters of one snapshot, and puts to their objects."""
    worlds = random_cases(seed, cases)
    tables = {
        name: [x for x in rows if x["snapshot_id"] == SNAPSHOT]
        for name, rows in deepcopy(merged_tables(worlds)).items()
    }
    rng = random.Random(seed)
    requests = [x for case in worlds for x in requests_of(case, [SNAPSHOT])]
    return tables, {request: rng.choice([1.0, 2.0, 30.0]) for request in requests}


def network_in(spark, tables, snapshot_id):
    rows = {x: to_arrow(frame(spark, x, tables.get(x, []))) for x in TOPOLOGY_DEFAULTS}
    return Network(Snapshot.of(MemoryTables(spark, tables=rows), snapshot_id))


def costs_of(spark, tables, puts, cases, ladder):
    network = network_in(spark, tables, next(iter(puts))[0])
    costs, requests = FirstHopCosts(list_components(network), cases), sorted(puts, key=str)
    for batch in (requests[::2], requests[1::2]):
        costs.add(Paths(network, ladder), {Request(*x): puts[x] for x in batch})
    costs.finish()
    return costs


def pairs(outages, rng, count):
    """Two failures of one part of the world at the same time, and one seen by one sender alone."""
    found = []
    while len(found) < count:
        first, second = rng.sample(outages, 2)
        if first.name.split(".")[0] == second.name.split(".")[0]:
            found.append((first, second))
    channels = [x for x in outages if x.part is OutageKind.CHANNEL]
    for one in rng.sample(channels, count):
        other = next(x.name for x in outages if x.part is OutageKind.QMGR and x.name != one.to)
        if other.split(".")[0] == one.to.split(".")[0]:
            found.append((Outage(one.part, one.name, one.to, on=other),))
    return found


def ends_by_request(rows, number):
    """Ends by (number of a row's case, request), each with its share and tier."""
    found = defaultdict(dict)
    for row in rows:
        key = (number(row), tuple(row[name] for name in REQUEST[1:]))
        # Routes that fail for one reason are one end.
        share, _ = found[key].get(end_of(row), (0, None))
        found[key][end_of(row)] = (round(share + row["share"], 12), row["status_tier"])
    return found


@pytest.mark.slow
def test_failures_at_once_are_what_each_is_by_itself(spark):
    tables, puts = world(31, 3)
    single = list_components(network_in(spark, tables, SNAPSHOT)).outages()
    chance = random.Random(SEED)
    drawn = chance.sample(single, min(CASES // 3, len(single)))
    tried = [*dict.fromkeys([(outage,) for outage in drawn] + pairs(single, chance, 4))]
    after = one_by_one(spark, tables, list(puts), tried, RuleSet())
    before = {
        x: ends for (_, x), ends in planned_ends(spark, tables, [*puts], RuleSet(), len).items()
    }
    survivals = costs_of(spark, tables, puts, tried, RuleSet()).survivals.values()
    messages = {request[1:]: count for request, count in puts.items()}
    seen = Counter()
    for number, (case, survival) in enumerate(zip(tried, survivals, strict=True)):
        own = {request: ends for (of, request), ends in after.items() if of == number}
        cost = cost_of(case, before, own, messages)
        told = asdict(survival)
        for figure in FIGURES:
            assert told[figure] == pytest.approx(cost[figure], abs=1e-6), (case, figure)
            seen[figure] += bool(cost[figure])
    assert seen["requests_hit"]


# ---- small clusters ----------------------------------------------------------------------------

ORDERS = ("S1", "ME", "QUEUE", "Q", "", "LOCAL")


def stopped(spark, definitions, outage, ladder=None):
    """What one failure costs 12 messages that ME puts to Q."""
    tables = tables_of(rcvr("ME"), *definitions)
    costs = costs_of(spark, tables, {ORDERS: 12.0}, [(outage,)], ladder or RuleSet())
    return costs.survivals[outage,]


def test_the_others_take_what_a_stopped_channel_had(spark):
    hosts = [rcvr("A"), rcvr("B"), rcvr("C"), *(queue(x, "Q", "K") for x in "ABC")]
    survival = stopped(spark, hosts, Outage(OutageKind.CHANNEL, "TO.A", on="ME"))
    assert survival.to_json() == {
        "case": ["channel TO.A on ME stopped"], "messages_moved": 4.0, "messages_waiting": 0.0,
        "messages_not_put": 0.0, "requests_hit": 1, "requests_stranded": 0,
    }  # fmt: skip


@pytest.mark.slow
def test_messages_that_fail_over_to_a_closed_transmission_queue_are_not_put(spark):
    hosts = [rcvr("A"), rcvr("B"), queue("A", "Q", "K"), queue("B", "Q", "K")]
    closed = queue("ME", "FOR.B", usage="XMITQ", clchname="TO.B", put_enabled=False)
    survival = stopped(spark, [*hosts, closed], Outage(OutageKind.CHANNEL, "TO.A"))
    assert (survival.messages_moved, survival.messages_not_put) == (0.0, 6.0)


NETWORK_PRIORITY = [
    rcvr("A", channel="A.FAST", netprty=5),
    rcvr("A", channel="A.SLOW", clwlprty=9),
    rcvr("B", clwlprty=3),
    queue("A", "Q", "K"),
    queue("B", "Q", "K"),
]


@pytest.mark.slow
def test_a_channel_without_traffic_may_let_a_better_one_in_when_it_stops(spark):
    """NETPRTY prefers A.FAST on A, and B beats that: with A.FAST stopped, A.SLOW beats B."""
    survival = stopped(spark, NETWORK_PRIORITY, Outage(OutageKind.CHANNEL, "A.FAST"))
    assert survival.messages_moved == 12.0


@pytest.mark.quick
def test_the_reference_moves_everything_when_that_channel_stops():
    """So that the test above says what SEMANTICS 4 does, rules 8 to 13."""
    now = tables_of(rcvr("ME"), *NETWORK_PRIORITY)
    then = tables_of(rcvr("ME"), *NETWORK_PRIORITY, status_of("ME", "A", "STOPPED", "A.FAST"))
    routes = [Reference(x).plan(*ORDERS)["routes"] for x in (now, then)]
    assert [[route["channel"] for route in found] for found in routes] == [["TO.B"], ["A.SLOW"]]


# ---- what fails --------------------------------------------------------------------------------

CHANNELS = Components(
    frozenset(
        {("A", "TO.A", "K"), ("A", "TO.A", "L"), ("B", "TO.B", "K"), ("B", "ANY", ""),
         ("C", "ANY", "L")}
    )
)  # fmt: skip


@pytest.mark.quick
def test_every_single_failure_is_listed_once_and_in_order():
    assert [str(x) for x in CHANNELS.outages()] == [
        "channel ANY to B stopped", "channel ANY to C stopped", "channel TO.A to A stopped",
        "channel TO.B to B stopped", "cluster K down", "cluster L down", "queue manager A down",
        "queue manager B down", "queue manager C down",
    ]  # fmt: skip
    assert [x.name for x in CHANNELS.outages([OutageKind.CLUSTER])] == ["K", "L"]


@pytest.mark.quick
@pytest.mark.parametrize(
    ("case", "hits"),
    [
        ([Outage(OutageKind.CHANNEL, "ANY")], [("", "B", "ANY", 4), ("", "C", "ANY", 4)]),
        ([Outage(OutageKind.CHANNEL, "ANY", to="C")], [("", "C", "ANY", 4)]),
        ([Outage(OutageKind.CHANNEL, "ANY", on="B")], [("B", "C", "ANY", 4)]),
        ([Outage(OutageKind.QMGR, "B")], [("", "B", "ANY", 3), ("", "B", "TO.B", 3)]),
        ([Outage(OutageKind.CLUSTER, "K")], [("", "A", "TO.A", 4), ("", "B", "TO.B", 4)]),
        (
            [Outage(OutageKind.QMGR, "B"), Outage(OutageKind.CLUSTER, "K")],
            [("", "A", "TO.A", 4), ("", "B", "ANY", 3), ("", "B", "TO.B", 4)],
        ),
        (
            [Outage(OutageKind.CLUSTER, "K"), Outage(OutageKind.QMGR, "A")],
            [("", "A", "TO.A", 4), ("", "B", "TO.B", 4)],
        ),
    ],
)
def test_a_failure_hits_channels_and_the_worst_state_counts(case, hits):
    found = [(x.on, x.dest_qmgr, x.channel, x.tier) for x in CHANNELS.hits(case)]
    assert found == hits


@pytest.mark.quick
@pytest.mark.parametrize(
    ("outage", "said"),
    [
        (Outage(OutageKind.CHANNEL, "to.b"), "no such channel .*Available: TO.B, ...$"),
        (Outage(OutageKind.CHANNEL, "TO.B", to="A"), "channel TO.B to A stopped"),
        (Outage(OutageKind.CHANNEL, "TO.B", on="B"), "channel TO.B on B stopped"),
        (Outage(OutageKind.QMGR, "Z"), "no such queue manager .*Available: A, B, C$"),
        (Outage(OutageKind.CLUSTER, "M"), "no such cluster .*Available: K, L$"),
    ],
)
def test_a_failure_of_what_is_not_there_is_bad_input(outage, said):
    with pytest.raises(UnknownOutageError, match=said) as raised:
        CHANNELS.hits([Outage(OutageKind.QMGR, "A"), outage])
    assert isinstance(raised.value, InputError)


@pytest.mark.quick
def test_a_queue_manager_without_a_cluster_channel_can_be_down_too():
    known = Components(CHANNELS.rows, frozenset({"A", "ALONE"}))
    assert known.hits([Outage(OutageKind.QMGR, "ALONE")]) == []
    with pytest.raises(UnknownOutageError):
        known.hits([Outage(OutageKind.CHANNEL, "ALONE")])


@pytest.mark.quick
def test_the_queue_managers_that_are_down_put_nothing():
    case = [
        Outage(OutageKind.QMGR, "B"),
        Outage(OutageKind.CLUSTER, "K"),
        Outage(OutageKind.QMGR, "A"),
    ]
    assert down_qmgrs(case) == {"A", "B"}
