"""The Python API in a scheduled job, with its own session and continuous routing."""

from pathlib import Path

import pandas as pd
import pytest
from cli.readme_commands import steps_of
from prometheus_client import generate_latest

import clwl_spark as cw
from clwl_spark import api

pytestmark = pytest.mark.full

PAGE = Path(__file__).parents[2] / "docs/how-to/pipeline.md"
START = "2026-03-02T00:00:00Z"
MQSC = """\
ALTER QMGR REPOS(K)
DEFINE CHANNEL(TO.{0}) CHLTYPE(CLUSRCVR) CLUSTER(K) CONNAME('{0}(1414)')
DEFINE QLOCAL(Q) CLUSTER(K) DEFBIND(NOTFIXED)
"""


def predict(spark, place):
    """Run the manual's `job.py`."""
    steps = steps_of(PAGE.read_text(encoding="utf-8"))
    (source,) = (step.what for step in steps if step.kind == "file" and "def predict" in step.what)
    job = {}
    exec(source, job)  # noqa: S102
    return job["predict"](spark, place)


@pytest.mark.slow
def test_a_job_of_separate_steps_leaves_its_session_as_it_was(spark, tmp_path):
    before = dict(spark.conf.getAll)
    tables = spark.catalog.listTables()
    counts = predict(spark, tmp_path / "lake")
    assert counts == {"QM1": 400, "QM2": 200}
    assert dict(spark.conf.getAll) == before
    assert spark.catalog.listTables() == tables


@pytest.fixture
def new(spark, tmp_path):
    """A new lake in which QM1 and QM2 host Q."""
    lake = cw.lake(tmp_path / "lake", spark=spark, create=True, settings={"state_partitions": 1})
    for qmgr in ("QM1", "QM2"):
        (tmp_path / f"{qmgr}.mqsc").write_text(MQSC.format(qmgr))
        assert lake.ingest(
            tmp_path / f"{qmgr}.mqsc", "one", observer=qmgr, valid_from=START
        ).written
    return lake


def puts(*numbers):
    row = {"qmgr": "QM1", "put_time": "2026-03-02T09:00:00Z", "object_name": "Q"}
    return pd.DataFrame([{**row, "put_seq": x} for x in numbers])


@pytest.mark.slow
def test_following_yields_each_run_and_its_outcomes_outlive_the_loop(new):
    new.load_frame(puts(1, 2))
    outcomes = []
    for run in new.follow(poll="10ms"):
        outcomes.append(new.outcomes(run))
        if not new.load_frame(puts(3)).messages:
            break
    assert [sorted(x.put_seq for x in run.collect()) for run in outcomes] == [[1, 2], [3]]
    assert list(new.follow(lambda: True)) == []
    assert b"clwl_" in generate_latest(new.metrics_registry())


def test_the_package_exports_the_whole_api():
    assert all(getattr(cw, x) is getattr(api, x) for x in api.__all__)
