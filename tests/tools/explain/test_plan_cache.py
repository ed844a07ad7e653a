"""Explanations come from cached plans, until the lake changes."""

import shutil

import pytest
from api.api_worlds import WORLD
from support.estates.small_worlds import message, sender
from support.lakes.waiting_worlds import routed_lake
from support.random_cases.worlds import put_rows

import clwl_spark as cw
from clwl_spark.routing.paths import engine
from clwl_spark.routing.paths.put_plans import plan_requests

pytestmark = [pytest.mark.full, pytest.mark.slow]


@pytest.fixture
def plannings(monkeypatch):
    """How many requests each pass of planning had."""
    counts = []

    def counted(requests, topology, ladder):
        counts.append(len(requests))
        return plan_requests(requests, topology, ladder)

    monkeypatch.setattr(engine, "plan_requests", counted)
    return counts


def test_the_second_question_plans_nothing_and_a_changed_lake_is_planned_anew(
    spark, plannings, tmp_path
):
    lake = routed_lake(spark, tmp_path / "lake", WORLD, [message("GATE", "Q")])
    asked = cw.lake(lake.root)
    assert set(asked.explain("GATE", "Q").routes["dest_qmgr"]) == {"QM1", "QM2"}
    assert len(plannings) == 1
    asked.explain("GATE", "IN")
    asked.explain("QM1", "Q")
    asked.explain("GATE", "news", object_type="TOPIC")
    assert len(plannings) == 1
    copy = shutil.copytree(lake.root, tmp_path / "copy")
    _, stopped = sender("GATE", "QM1", "STOPPED")
    put_rows(lake, "channel_status", [{"snapshot_id": "S1", "observer": "*", **stopped}])
    assert list(asked.explain("GATE", "Q").routes["dest_qmgr"]) == ["QM2"]
    assert len(plannings) == 2
    # Back to the copy, and another change: the same tables come to the same versions.
    shutil.rmtree(lake.root)
    copy.rename(lake.root)
    _, stopped = sender("GATE", "QM2", "STOPPED")
    put_rows(lake, "channel_status", [{"snapshot_id": "S1", "observer": "*", **stopped}])
    assert list(asked.explain("GATE", "Q").routes["dest_qmgr"]) == ["QM1"]
