"""The Asset Bundle of conf/platforms: read by Databricks' library, its tasks run in a kernel."""

import json
import re
import subprocess
from pathlib import Path

import pytest
import yaml
from deltalake import DeltaTable
from e2e.jobs.wheel_tasks import wheel_tasks
from support.platforms.hive_metastore import hive_settings
from support.platforms.platform_home import BUNDLES, platform_program

ROOT = Path(__file__).parents[2]
BUNDLE = yaml.safe_load((ROOT / "conf" / "platforms" / "databricks.yml").read_text())
(JOB,) = BUNDLE["resources"]["jobs"].values()
READ = """
import json, sys
from databricks.bundles.jobs import Job
print(json.dumps(Job.from_dict(json.load(sys.stdin)).as_dict()))
"""
SESSION = """
import tomllib
from clwl_spark.spark.local import spark_session
from clwl_spark.spark.conf import SMALL_WORK
with open({config!r}, "rb") as file:
    given = {{f"spark.{{x}}": y for x, y in tomllib.load(file)["spark"].items()}}
running = spark_session({{**SMALL_WORK, **given}})
spark = running.__enter__()
"""


def read_by_databricks(job):
    python = platform_program("python", BUNDLES)
    return subprocess.run(
        [python, "-c", READ], input=json.dumps(job), capture_output=True, text=True, check=False
    )


def test_its_job_is_one_that_databricks_knows_field_for_field():
    read = read_by_databricks(JOB)
    assert read.returncode == 0, read.stderr[-3000:]
    assert json.loads(read.stdout) == JOB
    assert "max_runs" in read_by_databricks({**JOB, "max_runs": 1}).stderr


def words_of(task, variables):
    """A task's command, with the values of `${var.x}` and `{day}`."""
    words = (task.get("python_wheel_task") or task["spark_python_task"])["parameters"]
    return [
        re.sub(r"\$\{var\.(\w+)\}|\{(day)\}", lambda x: str(variables[x[1] or x[2]]), word)
        for word in words[words.index(task["task_key"]) :]
    ]


@pytest.mark.timeout(2400)
def test_its_tasks_run_in_the_platform_s_python_and_a_retry_adds_no_snapshot(tmp_path):
    variables = {
        "catalog": "spark_catalog", "schema": "mq", "landing": ROOT / "data/samples/topology",
        "checkpoints": tmp_path / "checkpoints", "reports": tmp_path / "reports",
        "records": ROOT / "data/samples/records", "time_zone": "UTC",
        "puts": tmp_path / "puts", "day": "2026-09-15",
    }  # fmt: skip
    export = tmp_path / "puts" / "2026-09-15" / "puts.csv"
    export.parent.mkdir(parents=True)
    export.write_text("qmgr,put_time,object_name\nSHOP1,2026-09-15T09:00:00Z,PARCEL.IN\n")
    tasks = {x["task_key"]: x for x in JOB["tasks"]}
    entry = [tasks["maintain"]["python_wheel_task"][x] for x in ("package_name", "entry_point")]
    session = SESSION.format(config=str(hive_settings(tmp_path)))
    with wheel_tasks(tmp_path, session, seconds=900) as run:

        def do(*words):
            ending = run(*entry, [str(x) for x in words])
            assert ending.error is None, ending.said[-3000:]

        for task in tasks.values():
            do(*words_of(task, variables))
        do(*words_of(tasks["daily"], variables))
    tables = tmp_path / "warehouse" / "mq.db"
    snapshots = DeltaTable(tables / "snapshots").to_pyarrow_dataset().to_table()["snapshot_id"]
    assert len(snapshots) == 1
    assert DeltaTable(tables / "outcomes").to_pyarrow_dataset().to_table().num_rows > 0
    assert (tmp_path / "reports" / "report.html").is_file()
