"""In a catalog, a run writes `runs` only twice. A kill anywhere still routes each message once."""

import json
import shutil
import uuid
from unittest import mock

import pytest
from support.kills.pipeline_lakes import Pipeline, write_undisturbed_results
from support.kills.writes import KilledError, killed_after
from support.lakes.templates import run_embedded

from clwl_spark.lakehouse.route import commit
from clwl_spark.lakehouse.runs.progress import newest_mark
from clwl_spark.lakehouse.runs.runs import begin_run

pytestmark = [pytest.mark.full, pytest.mark.spark]


def route_until(pipeline, function):
    with (
        mock.patch(f"clwl_spark.lakehouse.{function}", side_effect=KilledError),
        pytest.raises(Exception, match=r"^$|KilledError"),
    ):
        pipeline.route()


@pytest.mark.fault(2, 4)
def test_runs_killed_after_their_claim_or_while_restating_are_completed(spark, tmp_path):
    run_embedded(spark, write_undisturbed_results, tmp_path / "undisturbed")
    routed, restated = json.loads((tmp_path / "undisturbed/results.json").read_text())

    pipeline = Pipeline(spark, tmp_path, catalog=f"spark_catalog.kills_{uuid.uuid4().hex}")
    spark.sql(f"CREATE SCHEMA {pipeline.lake.root}")
    pipeline.ingest(0)
    pipeline.load(0, 1, "A")
    pipeline.route()

    # Nothing is written yet, so the batch may take more than it has claimed.
    pipeline.load(1, 1, "A")
    route_until(pipeline, "route.run._plan_and_route")
    pipeline.load(2, 1, "A")
    # The stream has committed the batch, and its run is not finished.
    route_until(pipeline, "route.engines.spark.finish")
    pipeline.load(3, 1, "A")
    # That batch is repeated and finished. The next one has written its outcomes, but no state.
    second = mock.Mock(wraps=commit._write_state, side_effect=[mock.DEFAULT, KilledError])
    with (
        mock.patch.object(commit, "_write_state", second),
        pytest.raises(Exception, match="KilledError"),
    ):
        pipeline.route()
    assert pipeline.lake.count("outcomes") == 28
    assert begin_run(pipeline.lake).upto == newest_mark(pipeline.lake)
    for checkpoint in tmp_path.glob("lake/buckets-*"):
        shutil.rmtree(checkpoint)
    pipeline.route()

    assert pipeline.results() == routed
    runs = pipeline.lake.in_memory("runs").sort_by("batch_id").to_pylist()
    assert [(x["status"], x["messages"]) for x in runs] == [("DONE", x) for x in (7, 14, 7)]
    assert dict(runs[-1]["stream"])["numInputRows"] == 7

    # Only in a catalog does Spark itself replace and delete a period's rows.
    pipeline.ingest(3.3)
    with killed_after("outcomes") as kill:
        pipeline.api.restate()
    assert kill.happened
    pipeline.expire(2)
    assert pipeline.results() == restated
