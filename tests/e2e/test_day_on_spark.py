"""One day of the realistic week on Apache Spark, with hops."""

from collections import Counter

import pytest
from support.estates.week import Week, expected
from support.lakes.lake_rows import stored_rows
from support.lakes.templates import DAILY_HOPS
from support.lakes.week_lakes import copy_week_lake

import clwl_spark as cw
from clwl_spark.spark import parallel

pytestmark = [pytest.mark.core, pytest.mark.spark]

DAY = "tuesday"
PATH = ["qmgr", "put_seq", "message_id", "hop", "at_qmgr", "channel", "dest_qmgr", "disposition"]


def paths(hops):
    return Counter(tuple(x.values()) for x in hops.select(PATH).to_pylist())


@pytest.fixture
def embedded_paths(tmp_path):
    folder = copy_week_lake(tmp_path / "embedded", (DAY,))
    hops = stored_rows(folder, "hops")
    assert max(hops["hop"].to_pylist()) > 1
    return paths(hops)


@pytest.fixture
def lake(spark, tmp_path):
    folder = copy_week_lake(tmp_path / "lake", (DAY,), routed=False)
    with cw.lake(folder, spark=spark, settings={"engine": "spark", "state_partitions": 2}) as lake:
        yield lake


def test_a_lake_has_the_planted_faults_and_the_embedded_engines_paths(
    lake, embedded_paths, monkeypatch
):
    monkeypatch.setattr(parallel, "_MESSAGES_PER_TASK", 10)  # Two tasks write the results.
    routed = lake.route(hops=DAILY_HOPS).to_json()
    planted = expected(
        [x.known_at(x.time.date()) for puts in Week().arriving(DAY).values() for x in puts]
    )
    counts = {x["disposition"]: x["messages"] for x in routed["run"]["dispositions"]}
    assert (routed["engine"], routed["run"]["verdict"]) == ("spark", "harm")
    assert counts == planted["dispositions"]
    assert paths(lake.table("hops").toArrow()) == embedded_paths
