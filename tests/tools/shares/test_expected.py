"""Expected shares of random requests against messages that the reference router puts one by one."""

from collections import defaultdict

import pytest
from support.random_cases.seed import CASES, SEED
from support.random_cases.worlds import merged_tables, random_cases
from support.reference.route_shares import route_shares
from support.reference.router import Reference
from tools.what_if.plain import (
    choices_of,
    ends_of,
    messages_of,
    requests_of,
    shares_by_end,
    topology_of,
)

from clwl_spark.mq.algorithm.resolution import REQUEST, REQUEST_TYPES
from clwl_spark.mq.algorithm.rules import Semantics
from clwl_spark.mq.vocabulary import Algorithm
from clwl_spark.routing.planning.plans import Planner, RuleSet, plan_id
from clwl_spark.spark.materialize import checkpoint

SNAPSHOTS = ("S1", "S4")


@pytest.mark.full
@pytest.mark.slow
def test_shares_are_those_of_the_reference_in_random_clusters(spark):
    cases = CASES // 3
    worlds = random_cases(SEED, cases, wide=True, paths=True)
    references = {}
    for case in worlds:
        reference = Reference(case.tables, algorithm="v9")
        references |= dict.fromkeys(requests_of(case, SNAPSHOTS), reference)
    requests = spark.createDataFrame(list(references), REQUEST_TYPES)
    requests = checkpoint(requests.select(plan_id().alias("plan_id"), *REQUEST))
    topology = topology_of(spark, merged_tables(worlds))
    ladder = RuleSet(Semantics(Algorithm.V9))
    made = Planner(topology, ladder, checkpoint).plan(requests)

    found = defaultdict(list)
    for row in route_shares(made.plans, made.candidates, topology).collect():
        found[tuple(row[name] for name in REQUEST)].append(row.asDict())

    assert found.keys() == references.keys()
    compared = 0
    for request, reference in references.items():
        shares, counted = shares_by_end(found[request]), ends_of(reference, request)
        cut_short = 2 / messages_of(reference, request)  # a cycle, at either end
        for end in shares.keys() | counted.keys():
            assert abs(shares.get(end, 0) - counted.get(end, 0)) <= cut_short, (request, end)
        for choice in {row["choice"] for row in found[request]}:
            of_choice = [row["share"] for row in found[request] if row["choice"] == choice]
            assert sum(of_choice) == pytest.approx(1)
        compared += any(len(choice.routes) > 1 for choice in choices_of(reference, request))
    assert compared >= cases // 3
