"""The experiment behind the rates in docs/how-to/conform.md, which are for CLWL_CASES=100."""

import random
from collections import Counter
from itertools import pairwise

import pytest
from support.lakes.waiting_worlds import routed_lake
from support.random_cases.hidden_worlds import FAULTS, HEALTHY, hidden_worlds
from support.random_cases.seed import CASES
from support.random_cases.worlds import put_rows

from clwl_spark.checks.splits import Split, as_shares, compare_splits
from clwl_spark.routing.paths.model import Put
from clwl_spark.tools.conform.conform import conform
from clwl_spark.tools.conform.match import ALL_RECORDS

pytestmark = [pytest.mark.full, pytest.mark.slow]


def test_healthy_clusters_pass_and_planted_faults_are_found(spark, tmp_path):
    kinds = [HEALTHY] * CASES + [*FAULTS] * (CASES // 4)
    tables, messages, records = hidden_worlds(1, kinds)
    lake = routed_lake(spark, tmp_path, tables, messages)
    put_rows(lake, "observed_routes", records)
    found = conform(lake, ALL_RECORDS)
    differing = {x.qmgr for x in found.differences}
    failed = Counter(x for at, x in enumerate(kinds) if f"C{at}.0" in differing)
    print(failed)  # noqa: T201
    assert [x["choices"] for x in found.shares] == [1000] * len(kinds)
    assert {x["verdict"] for x in found.shares} == {"agrees", "differs"}
    assert failed[HEALTHY] <= 1
    assert sum(failed[x] for x in FAULTS) >= 0.95 * (len(kinds) - CASES)


@pytest.mark.parametrize("size", [10, 100])
def test_small_random_samples_of_a_healthy_rotation_pass(size):
    rng, alarms = random.Random(size), 0
    for rotation in ["AB", "AAB", "ABC", "ABACD"] * 250:
        hosts = rng.choices(rotation, k=size)
        routed = Counter((rotation * size)[:size])
        split = Split(Put("APP", "Q"), as_shares(Counter(rotation)), routed, Counter(hosts))
        split.switches = sum(x != y for x, y in pairwise(hosts))
        compare_splits([split])
        alarms += split.is_suspect or split.verdict == "differs"
    assert alarms <= 5
