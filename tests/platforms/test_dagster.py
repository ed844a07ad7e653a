"""The job of conf/platforms is run by a real Dagster."""

import os
import shutil
import subprocess
import sys
from pathlib import Path

import pytest
from deltalake import DeltaTable
from support.platforms.platform_home import DAGSTER, platform_program

ROOT = Path(__file__).parents[2]

pytestmark = pytest.mark.usefixtures("_without_java")


@pytest.fixture
def run(tmp_path):
    """Runs the job, in an instance of its own."""
    home = tmp_path / "home"
    home.mkdir()
    job = shutil.copy(ROOT / "conf" / "platforms" / "dagster_clwl.py", tmp_path)
    env = {x: y for x, y in os.environ.items() if not x.startswith("PYTEST")} | {
        "DAGSTER_HOME": str(home),
        "CLWL_LAKE": str(tmp_path / "lake"),
        "CLWL_REPORTS": str(tmp_path / "reports"),
        "CLWL_PYTHON": sys.executable,
    }
    words = [platform_program("dagster", DAGSTER), "job", "execute", "-f", job, "-j", "clwl_job"]

    def run(**variables):
        done = subprocess.run(
            words, cwd=tmp_path, env=env | variables, capture_output=True, text=True, check=False
        )
        return done.returncode, done.stdout + done.stderr

    return run


def test_a_bad_day_fails_without_a_retry_and_the_next_one_passes(run, scheduled_days, tmp_path):
    for variables, expected in scheduled_days:
        code, said = run(**variables)
        assert (code != 0) == (expected != 0), said[-3000:]
        assert not expected or f"clwl daily exited with code {expected}" in said
        assert "STEP_UP_FOR_RETRY" not in said
        assert expected == 2 or '"command": "maintain"' in said
    assert DeltaTable(tmp_path / "lake/outcomes").to_pyarrow_dataset().count_rows() == 2
    assert (tmp_path / "reports" / "report.html").is_file()
