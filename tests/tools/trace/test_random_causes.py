"""In random clusters, every failing put has a cause, and no other put has one."""

import random

import pytest
from support.lakes.templates import lake_with
from support.random_cases.clusters import merged_tables, random_case
from support.random_cases.seed import SEED
from support.random_cases.worlds import put_rows

from clwl_spark.mq.algorithm.resolution import Request
from clwl_spark.routing.paths.failure_findings import put_failures
from clwl_spark.routing.paths.put_plans import PlannedPut, plan_requests
from clwl_spark.routing.planning.plans import RuleSet
from clwl_spark.snapshots.snapshot import Snapshot
from clwl_spark.snapshots.views import read_topology
from clwl_spark.tools.explain.caveats import collect_caveats

pytestmark = [pytest.mark.full, pytest.mark.slow]


def puts_in(case, rng):
    qmgrs = sorted({x["qmgr"] for x in case.tables["queue_managers"]})
    names = [*sorted({x["queue"] for x in case.tables["queues"]}), "NONE"]
    for qmgr in qmgrs:
        yield Request("S1", qmgr, "TOPIC", rng.choice(["/a", "/a/b/c", "b/c"]))
        for name in rng.sample(names, min(len(names), 6)):
            yield Request("S1", qmgr, "QUEUE", name)
            yield Request("S1", qmgr, "QUEUE", name, rng.choice([*qmgrs, *names]), "CLUSTER")


def test_each_reason_code_of_a_put_has_a_cause(spark, tmp_path):
    rng = random.Random(SEED)
    cases = [random_case(rng, f"C{x}.", wide=True, paths=True) for x in range(15)]
    lake = lake_with(spark, tmp_path / "lake")
    for name, rows in merged_tables(cases).items():
        put_rows(lake, name, rows)
    requests = {x for case in cases for x in puts_in(case, rng)}
    index, failures = Snapshot.of(lake, "S1"), 0
    for request, x in plan_requests(requests, read_topology(lake, ["S1"]), RuleSet()).items():
        put = PlannedPut(index, x.plan, x.candidates, x.routes, request.via == "CLUSTER")
        causes = put_failures(put)
        reasons = {put.reason, *(route["put_reason"] for route in x.routes)} - {0, None}
        assert {cause.reason for cause in causes} == reasons, request
        assert all(bool(cause.consequence) == put.has_arrived for cause in causes), request
        notes, warnings = collect_caveats([put])
        sentences = [*notes, *warnings, *(f"{cause.summary} {cause.fix}" for cause in causes)]
        # A lookup that found nothing leaves a gap or a None in its sentence.
        assert not [text for text in sentences if "  " in text or "None" in text], request
        failures += bool(causes)
    assert failures
