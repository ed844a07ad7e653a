"""The DAG of conf/platforms is run by a real Airflow."""

import os
import shutil
import subprocess
import sys
from pathlib import Path

import pytest
from deltalake import DeltaTable
from support.platforms.platform_home import AIRFLOW, platform_program

from clwl_spark.cli import main

ROOT = Path(__file__).parents[2]

pytestmark = pytest.mark.usefixtures("_without_java")


@pytest.fixture
def airflow(tmp_path):
    """Airflow with the DAG and nothing else; runs a command of it."""
    shutil.copy(ROOT / "conf" / "platforms" / "airflow_clwl.py", tmp_path / "clwl_dag.py")
    env = {x: y for x, y in os.environ.items() if not x.startswith(("AIRFLOW", "PYTEST"))} | {
        "AIRFLOW_HOME": str(tmp_path / "home"),
        "AIRFLOW__CORE__DAGS_FOLDER": str(tmp_path),
        "AIRFLOW__CORE__LOAD_EXAMPLES": "False",
        "CLWL_LAKE": str(tmp_path / "lake"),
        "CLWL_LANDING": str(ROOT / "data" / "samples" / "topology"),
        "CLWL_REPORTS": str(tmp_path / "reports"),
        "CLWL_PYTHON": sys.executable,
        "CLWL_RECORDS": str(ROOT / "data" / "samples" / "records"),
    }

    def run(*words, **variables):
        return subprocess.run(
            [platform_program("airflow", AIRFLOW), *words],
            env=env | variables,
            capture_output=True,
            text=True,
            check=False,
        )

    assert run("db", "migrate").returncode == 0
    return run


def test_a_bad_day_fails_without_a_retry_and_the_next_one_passes(airflow, scheduled_days, tmp_path):
    for variables, expected in scheduled_days:
        done = airflow("dags", "test", "clwl", **variables)
        code = done.returncode
        said = done.stdout + done.stderr
        assert (code != 0) == (expected != 0), said[-3000:]
        assert not expected or f"clwl daily exited with code {expected}" in said
        assert "up_for_retry" not in said
        assert expected == 2 or '"command": "maintain"' in said
    assert DeltaTable(tmp_path / "lake/outcomes").to_pyarrow_dataset().count_rows() == 2
    assert (tmp_path / "reports" / "report.html").is_file()


def test_mq_records_are_routed_and_compared(airflow, tmp_path):
    lake = tmp_path / "lake"
    earlier = ("--snapshot", "old", "--valid-from", "2026-09-14T06:00Z")
    assert main(["ingest", str(ROOT / "data/samples/topology"), "--lake", str(lake), *earlier]) == 0
    done = airflow("dags", "test", "clwl", CLWL_CONFORM="true")
    assert done.returncode == 0, (done.stdout + done.stderr)[-3000:]
    assert (lake / "observed_routes").is_dir()
    put, routed = (
        DeltaTable(lake / x).to_pyarrow_dataset().count_rows() for x in ("messages", "outcomes")
    )
    assert routed >= put > 0
    assert (tmp_path / "reports" / "report.html").is_file()
