"""MQ's record of a message decides its result."""

import shutil
from collections import Counter

import pytest
from support.kills.writes import killed_after
from support.mq_output.recorded_day import (
    RECORDED,
    prepare_day,
    received,
)
from support.reference.records import number_of, write_trace

import clwl_spark as cw
from clwl_spark.lakehouse.backlogs.release import release_backlogs


def results(lake):
    return {
        number_of(row): (row.progress, row.final_qmgr, row.reason, row.evidence)
        for row in lake.view("puts").collect()
    }


@pytest.fixture(scope="module")
def corrected_day(spark, tmp_path_factory):
    """Return the folder of a lake, and the result of its job."""
    folder = tmp_path_factory.mktemp("corrected")
    with cw.lake(folder / "lake", spark=spark) as lake:
        return folder, lake.daily(records=prepare_day(lake, folder)).to_json()


@pytest.fixture
def lake(corrected_day, spark, tmp_path):
    shutil.copytree(corrected_day[0], tmp_path, dirs_exist_ok=True)
    with cw.lake(tmp_path / "lake", spark=spark) as opened:
        yield opened


@pytest.mark.core
def test_recorded_results_replace_predictions_in_the_views_and_the_account(lake, corrected_day):
    _, job = corrected_day
    assert results(lake) == RECORDED
    assert (job["verdict"], job["doubts"]) == ("harm", [])
    assert [job["progress"][name] for name in ("arrived", "waiting", "failed")] == [5, 0, 2]
    evidence = job["basis"]["evidence"]
    assert [evidence[name] for name in ("confirmed", "corrected", "predicted")] == [1, 5, 1]
    totals = lake.view("traffic").groupBy().sum("confirmed", "corrected", "messages")
    assert totals.collect() == [(1, 5, 7)]
    predicted = Counter(row.disposition for row in lake.table("hops").collect() if row.disposition)
    assert predicted == {"delivered": 4, "refused": 1, "waiting": 2}


@pytest.mark.full
@pytest.mark.slow
def test_a_killed_correction_is_completed_by_the_next_run(lake, tmp_path):
    late = write_trace(tmp_path / "late.json", [received(2, "NORTH", "DLQ")])
    lake.load(late)
    assert "STALE" in {row.kind for row in lake.view("doubts").collect()}
    for commits in (2, 3, 4):
        with killed_after(commits):
            release_backlogs(lake.tables)
    release_backlogs(lake.tables)
    assert results(lake) == RECORDED | {2: ("failed", "NORTH", 0, "corrected")}
