"""The slim wheel under `spark-submit` of Spark 3.5: a lake has the embedded engine's rows."""

import pytest
from support.lakes.working_day import (
    ON_SPARK,
    SAMPLES,
    TUTORIAL,
    WHOLE_DAY,
    Launcher,
    assert_as_on_the_disk,
    assert_same_rows,
    worked,
)
from support.platforms.other_versions import ROOT
from support.platforms.spark35 import spark35_with_this_checkout

from clwl_spark.errors import SetupError

pytestmark = pytest.mark.timeout(2400)

WEIGHTS = """{
  "name": "cluster_channels",
  "expectations": [{
    "type": "expect_column_values_to_be_between",
    "kwargs": {"column": "clwlwght", "min_value": 30},
    "severity": "warning"
  }]
}"""
"""A Great Expectations suite, which DEPOT2's weight of 20 does not meet."""


@pytest.fixture(scope="module")
def platform(tmp_path_factory):
    return spark35_with_this_checkout(tmp_path_factory.mktemp("slim"))


def with_delta(platform, version):
    return Launcher(platform.submit(version), platform.environment)


def in_catalog(folder):
    return {"catalog": "spark_catalog.mq", "checkpoints": str(folder / "checkpoints")}


def test_the_tutorials_three_days_give_the_rows_of_the_embedded_engine(platform, tmp_path):
    (tmp_path / "cluster_channels.json").write_text(WEIGHTS)
    with_suite = "validate --snapshot wednesday --gates ../cluster_channels.json"
    commands = (*TUTORIAL, with_suite, "ask --create-views", "maintain")
    launcher = with_delta(platform, "3.2.1")
    documents = assert_as_on_the_disk(tmp_path, commands, in_catalog(tmp_path), launcher)
    failing = {gate["gate"]: gate["failing"] for gate in documents[with_suite]["results"]}
    assert failing["cluster_channels.1"] == 1


def test_a_days_other_commands_give_the_answers_of_the_embedded_engine(platform, tmp_path):
    assert_as_on_the_disk(tmp_path, WHOLE_DAY, in_catalog(tmp_path), with_delta(platform, "3.3.2"))


def test_spark_4_continues_a_lake_and_its_checkpoint(platform, tmp_path):
    two_days = TUTORIAL[:2]
    monday, tuesday = two_days
    # At a URI, only Spark reads and writes the lake, as in a catalog.
    settings = ON_SPARK | {"lake": (tmp_path / "lake").as_uri()}
    worked(tmp_path / "old", (monday, "maintain"), settings, with_delta(platform, "3.3.2"))
    worked(tmp_path / "new", (tuesday,), settings)
    worked(tmp_path / "embedded", two_days, {"lake": "lake", "engine": "embedded"})
    assert_same_rows(tmp_path / "new", tmp_path / "embedded")


def test_the_example_job_needs_no_delta(platform, tmp_path):
    inputs = (SAMPLES / "orders" / "topology", SAMPLES / "orders" / "orders.csv")
    job = ROOT / "jobs" / "route_orders.py"
    done = platform.run(tmp_path, *platform.submit(None), job, *inputs, "routed")
    assert done.returncode == 0, done.stdout[-3000:]
    assert "delivered" in done.stdout


@pytest.mark.parametrize(("delta", "exit_code"), [(None, 3), ("3.1.0", 3), ("3.2.1", 0)])
def test_a_job_for_a_lake_needs_delta_3_2(delta, exit_code, platform, tmp_path):
    job = ROOT / "jobs" / "clwl.py"
    done = platform.run(tmp_path, *platform.submit(delta), job, "init", "--lake=lake")
    is_rejected = exit_code == SetupError.exit_code
    assert done.returncode == exit_code, done.stderr[-3000:]
    assert ("Delta Lake 3.2 or 3.3" in done.stderr) is is_rejected
    assert (tmp_path / "lake" / "outcomes").exists() is not is_rejected
