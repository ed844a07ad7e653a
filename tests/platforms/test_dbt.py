"""The project of conf/platforms/dbt is built by a real dbt, in DuckDB."""

import os
import shutil
import subprocess
from collections import Counter
from pathlib import Path

import duckdb
import pytest
from support.estates.week import Week
from support.lakes.lake_rows import stored_rows
from support.platforms.other_versions import python_of
from support.platforms.platform_home import DBT, platform_program

from clwl_spark.cli import main

PROJECT = Path(__file__).parents[2] / "conf" / "platforms" / "dbt"

pytestmark = pytest.mark.usefixtures("_without_java")


def build(lake, folder):
    """Build the models over a lake, and ask their tests."""
    python = python_of("3.13") or pytest.skip("dbt-core 1.11 needs Python 3.13, not 3.14")
    shutil.copytree(PROJECT, folder, dirs_exist_ok=True)
    env = os.environ | {"CLWL_LAKE": str(lake), "DBT_SEND_ANONYMOUS_USAGE_STATS": "False"}
    return subprocess.run(
        [platform_program("dbt", DBT, python), "build", "--profiles-dir", "."],
        cwd=folder, env=env, capture_output=True, text=True, check=False,
    )  # fmt: skip


def test_its_models_have_the_lakes_failures_and_first_hops(week_lake, tmp_path):
    lake = shutil.copytree(week_lake, tmp_path / "lake")
    # The project tests the results of the gates, which a daily job would have stored.
    assert main(["validate", "--lake", str(lake), "--quiet"]) == 0
    done = build(lake, tmp_path / "dbt")
    assert done.returncode == 0, done.stdout[-3000:]
    with duckdb.connect(tmp_path / "dbt" / "clwl.duckdb", read_only=True) as built:
        built.execute("SET TimeZone = 'UTC'")
        first = "SELECT host, sum(messages) FROM share_per_day WHERE hop = 1 GROUP BY 1"
        chosen = Counter(dict(built.execute(first).fetchall()))
        lost = "SELECT put_date, sum(messages) FROM dispositions_per_hour WHERE is_harm GROUP BY 1"
        planted = {x.date: y for x in Week().days.values() if (y := x.expected()["not_arrived"])}
        assert dict(built.execute(lost).fetchall()) == planted
    assert +chosen == Counter(stored_rows(lake, "outcomes")["dest_qmgr"].drop_null().to_pylist())


def test_a_gate_that_said_no_fails_its_test(tmp_path):
    lake = tmp_path / "lake"
    assert main(["demo", "--lake", str(lake), "--quiet"]) == 0
    assert main(["validate", "--outcomes", "--lake", str(lake), "--quiet"]) == 0
    done = build(lake, tmp_path / "dbt")
    assert done.returncode == 1
    assert "Failure in test no_gate_said_no" in done.stdout
    assert "ERROR=1 " in done.stdout
