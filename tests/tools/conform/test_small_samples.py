"""Thresholds and initial counters, where the records are too few for a verdict on the shares."""

import json
import random

import pytest
from support.estates.orders_worlds import HOSTS, ways, world
from support.estates.small_worlds import messages
from support.lakes.waiting_worlds import routed_lake
from support.random_cases.worlds import put_rows

from clwl_spark.cli import main
from clwl_spark.tools.conform.start import initial_counters

pytestmark = pytest.mark.full

PUTS = messages(40, "APP1", "ORDERS")


@pytest.fixture
def thresholds(spark, tmp_path, capsys):
    """Compare hosts with a split of 2:1. Return the exit code and JSON of both commands."""

    def run(hosts):
        lake = routed_lake(spark, tmp_path, world(HOSTS[:2], {"SRV2": 25}), PUTS)
        records = [x | {"dest_qmgr": y} for x, y in zip(PUTS, hosts, strict=False)]
        put_rows(lake, "observed_routes", records)
        capsys.readouterr()
        return [
            (main([*x, "--lake", lake.root, "--json"]), json.loads(capsys.readouterr().out))
            for x in (["conform", "--fail-under=0.99"], ["validate", "--observed"])
        ]

    return run


def test_a_wrong_weight_fails_both_thresholds(thresholds):
    (code, found), (gate_code, _) = thresholds(["SRV1", "SRV2"] * 20)
    assert (code, gate_code, found["conforming"], found["start"]) == (1, 1, 22, [])


def test_a_rotation_that_began_earlier_passes_with_a_note_and_its_counters(thresholds):
    earlier = ways(world(HOSTS[:2], {"SRV2": 25}), messages(44, "APP1", "ORDERS"))
    (code, found), (gate_code, report) = thresholds(x["dest_qmgr"] for x in earlier[4:])
    assert (code, gate_code, found["conforming"], len(report["notes"])) == (0, 0, 40, 1)
    assert found["undecided"] == 40 - found["agree"] > 0
    (start,), (first,) = found["start"], found["first_disagreements"]
    assert (start["fits"], start["of"], start["counters"]) == (40, 40, first["start"])
    assert first["cause"] == "HISTORY_BEFORE_TRACE"


@pytest.mark.parametrize("seed", range(10))
def test_inferred_counters_reproduce_the_choices(seed):
    rng = random.Random(seed)
    weights = {x: rng.choice((20, 33, 50, 99)) for x in HOSTS}
    records = ways(world(weight=weights), messages(120, "APP1", "ORDERS"))[rng.randint(1, 40) :]
    eligible = {(x, f"TO.{x}"): y for x, y in weights.items()}
    choices = [((x["dest_qmgr"], x["channel"]), eligible) for x in records]
    counters = {
        x["dest_qmgr"]: (x["dest_seq_factor"], x["dest_seq_number"])
        for x in initial_counters(choices, by_factor=False)
    }
    for turn, record in enumerate(records, len(HOSTS) + 1):
        host = min(counters, key=counters.get)
        assert host == record["dest_qmgr"]
        counters[host] = (counters[host][0] + 1000 // weights[host], turn)
    assert not initial_counters(choices + choices[:1] * 10, by_factor=False)
