"""The what-if on plans, in random clusters, against the replay and against planning everything."""

import random
from collections import Counter
from contextlib import suppress
from functools import reduce
from operator import and_

import pytest
from analyses.what_if.plain import requests_of
from support.lakes.templates import lake_with
from support.random_cases.clusters import START, merged_tables
from support.random_cases.seed import CASES, SEED
from support.random_cases.worlds import put_rows, random_cases

from clwl_spark.analyses.what_if.simulate import Proposal, apply_proposal
from clwl_spark.commands import what_if
from clwl_spark.commands.what_if import WhatIfOptions
from clwl_spark.errors import InputError
from clwl_spark.mq.syntax import quote_name
from clwl_spark.mq.vocabulary import STATUS_TIERS
from clwl_spark.paths.changes.rows import changed_rows
from clwl_spark.paths.changes.scope import affected_puts
from clwl_spark.paths.network import Network
from clwl_spark.paths.put_plans import plan_requests, replan_with_statuses
from clwl_spark.pipeline.context import Context
from clwl_spark.planning.plans import RuleSet
from clwl_spark.settings import read_settings
from clwl_spark.snapshots.snapshot import Snapshot, every_row
from clwl_spark.snapshots.views import read_topology
from clwl_spark.tables import TOPOLOGY_TABLES

pytestmark = [pytest.mark.full, pytest.mark.slow]

MESSAGES = 1_000
TOLERANCE = 0.03 * MESSAGES
"""Balancing starts from an empty history, and the last round of the weights is incomplete."""


@pytest.fixture(scope="module")
def cases():
    return random_cases(SEED, max(4, CASES // 10), edition=2, paths=True)


@pytest.fixture(scope="module")
def lake(spark, tmp_path_factory, cases):
    """Each sender has one request, because requests that share a channel balance together."""
    lake = lake_with(spark, tmp_path_factory.mktemp("random") / "lake")
    for name, rows in merged_tables(cases).items():
        put_rows(lake, name, rows)
    requests = [x for case in cases for x in requests_of(case, ["S1"])]
    random.Random(SEED).shuffle(requests)
    # A sender's last request counts. Few random ones have a choice, so put those last.
    plans = plan_requests(requests, read_topology(lake, ["S1"]), RuleSet())
    requests.sort(key=lambda x: len(plans[x].routes) > 1)
    messages = [
        {**x._asdict(), "put_seq": at, "put_time": START, "bind": "NOT_FIXED"}
        for x in {x.qmgr: x for x in requests}.values()
        for at in range(MESSAGES)
    ]
    put_rows(lake, "messages", messages)
    return lake


def random_change(case, rng):
    channels = [x for x in case.tables["cluster_channels"] if x["snapshot_id"] == "S1"]
    row = rng.choice([x for x in channels if x["observer"] == "*" and x["cluster"]] or channels)
    channel, qmgr = quote_name(row["channel"]), quote_name(row["qmgr"])
    return rng.choice(
        [
            f"STOP CHANNEL({channel}) ON {qmgr}",
            f"ENDMQM {qmgr}",
            f"SUSPEND QMGR({qmgr}) CLUSTER({quote_name(row['cluster'])})",
            f"ALTER CHANNEL({channel}) CHLTYPE(CLUSRCVR) CLWLWGHT({rng.randint(10, 99)}) ON {qmgr}",
            f"ALTER CHANNEL({channel}) CHLTYPE(CLUSRCVR) CLWLRANK({rng.randint(0, 9)}) ON {qmgr}",
        ]
    )


@pytest.fixture(scope="module")
def commands(lake, cases):
    """A change for each cluster, without those that change nothing or that MQ would reject."""
    context, rng = Context(lake, read_settings(), is_long_lived=True), random.Random(SEED)
    accepted = []
    for case in cases:
        with suppress(InputError, IndexError):
            command = random_change(case, rng)
            apply_proposal(context, Proposal([command], snapshot="S1"))
            accepted.append(command)
    return accepted


def counts(rows, side, *keys):
    return Counter({tuple(x[key] for key in keys): x[side] for x in rows if x[side]})


@pytest.mark.parametrize("kind", ["commands", "snapshot"])
def test_both_methods_agree_on_routes_and_on_shares_of_long_unbound_traffic(lake, commands, kind):
    context = Context(lake, read_settings())
    change = {"change": commands} if kind == "commands" else {"to": "S2"}
    replay, plans = (
        what_if.run(context, WhatIfOptions(**change, snapshot="S1", method=x)).moves
        for x in ("replay", "plans")
    )
    assert plans.by_object
    assert (plans.before, plans.after) == pytest.approx((replay.before, replay.after))
    assert plans.stranded == replay.stranded
    replanned = {x["qmgr"] for x in plans.by_object}
    assert all(x["before"] == x["after"] for x in replay.by_object if x["qmgr"] not in replanned)
    # With a low CLWLMRUC, the first few messages can take a route that then drops out for good.
    limited = {x["qmgr"] for x in lake.rows("queue_managers") if (x["clwlmruc"] or 99) < 99}
    for side in ("before", "after"):
        for table, keys in (("by_object", ("dest_qmgr", "channel")), ("by_reason", ("reason",))):
            exact, expected = (
                counts(getattr(x, table), side, "qmgr", *keys) for x in (replay, plans)
            )
            if table == "by_object":
                exact = Counter({x: n for x, n in exact.items() if x[0] in replanned})
            assert expected.keys() <= exact.keys()
            assert {x[0] for x in exact.keys() - expected.keys()} <= limited
            assert {x: expected[x] for x in exact} == pytest.approx(exact, abs=TOLERANCE)
    assert plans.waiting == pytest.approx(replay.waiting, abs=TOLERANCE, rel=0.01)


def without_ids(plan):
    rows = (plan.plan, *plan.candidates, *plan.routes)
    return [{x: y for x, y in row.items() if x not in ("plan_id", "snapshot_id")} for row in rows]


def test_a_request_that_is_not_touched_keeps_its_plan(lake, cases):
    """In each cluster, one row at a time takes the value that it has in another snapshot."""
    before, other = Snapshot.of(lake, "S1"), Snapshot.of(lake, "S4")
    differing = [*changed_rows(before, other, TOPOLOGY_TABLES)]
    requests = {case.prefix: requests_of(case, ["S1"]) for case in cases}
    everything = [x for own in requests.values() for x in own]
    old = plan_requests(everything, read_topology(before, ["S1"]), RuleSet())
    rng, untouched = random.Random(SEED), 0
    for _ in range(2):
        after, chosen = before, {}
        for prefix in requests:
            own = [x for x in differing if prefix in str(x.to_json()["key"])]
            if own:
                chosen[prefix] = rng.choice(own)
                after = with_row(after, chosen[prefix])
        new = plan_requests(everything, read_topology(after, ["S1"]), RuleSet())
        networks = Network(before), Network(after)
        for prefix, row in chosen.items():
            touched = affected_puts([row], *networks)
            for request in (x for x in requests[prefix] if x not in touched):
                untouched += 1
                assert without_ids(new[request]) == without_ids(old[request]), (row, request)
    assert untouched


def with_row(snapshot, change):
    key = change.to_json()["key"]

    def has_key(col):
        return reduce(and_, (col(x) == value for x, value in key.items()))

    return snapshot.replacing(change.table, has_key, [change.after] if change.after else [])


def test_the_rows_selected_for_some_requests_give_the_same_plans(lake, cases):
    snapshot, rng = Snapshot.of(lake, "S1"), random.Random(SEED)
    requests = [requests_of(x, ["S1"]) for x in cases]
    whole = plan_requests(
        [x for own in requests for x in own], read_topology(lake, ["S1"]), RuleSet()
    )
    aliasing = snapshot.names("queues", "qmgr", lambda col: col("targtype") == "TOPIC")
    for is_wanted in (
        lambda x: x.object_type == "QUEUE" and x.qmgr not in aliasing,
        lambda x: x.object_type == "QUEUE",
        lambda x: x.object_type == "TOPIC",
    ):
        wanted = ([*filter(is_wanted, own)] for own in requests)
        some = [rng.choice(own) for own in wanted if own]
        assert plan_requests(some, snapshot.topology_for(some), RuleSet()) == {
            x: whole[x] for x in some
        }


def test_the_candidate_patch_gives_the_plans_of_a_full_pass(lake, cases):
    before, rng = Snapshot.of(lake, "S1"), random.Random(SEED)
    rows = before.select("channel_status").to_pylist()
    rows = [x | {"status": rng.choice([*STATUS_TIERS])} for x in rows]
    after = before.replacing("channel_status", every_row, rows)
    # The copy to a MUSTDUP queue is planned before the rules, so the patch does not revise it.
    streaming = before.names("queues", "qmgr", lambda col: col("strmqos") == "MUSTDUP")
    requests = [x for case in cases for x in requests_of(case, ["S1"]) if x.qmgr not in streaming]
    old, new = (
        plan_requests(requests, read_topology(x, ["S1"]), RuleSet()) for x in (before, after)
    )
    changed = [x for x in old if old[x] != new[x]]
    variants = [
        (old[x], {(y["dest_qmgr"], y["channel"]): y["status"] for y in new[x].candidates})
        for x in changed
    ]
    assert changed
    assert replan_with_statuses(variants, before, RuleSet()) == [new[x] for x in changed]
