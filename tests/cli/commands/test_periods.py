"""Verdicts on an empty and on a healthy period of the realistic week."""

import json

import pytest

import clwl_spark as cw
from clwl_spark.cli import main

pytestmark = [pytest.mark.full, pytest.mark.slow]


@pytest.fixture(scope="module")
def lake(spark, week_lake):
    with cw.lake(week_lake, spark=spark) as opened:
        yield opened


def test_an_empty_period_gives_no_all_clear(lake, capsys):
    command = ["shares", "--lake", lake.tables.root, "--since=2027-01-01", "--json"]
    assert main([*command, "--traffic"]) == 0
    found = json.loads(capsys.readouterr().out)
    assert (found["verdict"], found["period"]["first_put"]) == ("unknown", None)
    assert main([*command, "--from=Z1A1", "--object=Q"]) == 2
    assert lake.insights(since="2027-01-01").verdict == "unknown"


def test_a_priority_that_prefers_a_queue_manager_to_its_aliases_is_no_finding(lake):
    found = lake.diagnose(since="2026-03-08").to_json()
    assert found["verdict"] == "ok"
    assert "Z1.Z1A1" not in [x["object"] for x in found["causes"]]
