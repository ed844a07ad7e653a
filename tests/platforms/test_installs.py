"""Both distributions, installed by pip in new environments, run the main job."""

import json
import os
import subprocess
import sys
from collections import Counter
from pathlib import Path

import pytest
from deltalake import DeltaTable
from support.platforms.other_versions import wheel_of_this
from support.platforms.platform_jars import platform_jars
from support.random_cases.worlds import comparable
from support.reference.router import Reference

from clwl_spark.spark.conf import SMALL_WORK
from clwl_spark.spark.runtime import cache_folder
from clwl_spark.spark.runtime.java import java_home
from clwl_spark.tables import TOPOLOGY

ROOT = Path(__file__).parents[2]
SAMPLES = ROOT / "data" / "samples"
INGEST = ("ingest", SAMPLES / "topology", "--snapshot=s", "--valid-from=2026-09-14T06:00:00Z")
MAIN_JOB = (INGEST, ("load", SAMPLES / "records"), ("validate",))
EXPLAIN = ("explain", "--from=SHOP1", "--object=PARCEL.IN")
SHARED = (
    "pandas==2.2.3",
    "numpy==2.1.3",
    "grpcio==1.67.0",
    "grpcio-status==1.67.0",
    "protobuf==5.29.4",
)
PLATFORMS = {
    "4.0.1": ("delta-spark_2.13", "4.0.0", "pyarrow==19.0.1"),
    "4.1.1": ("delta-spark_4.1_2.13", "4.1.0", "pyarrow==21.0.0"),
}
"""By pyspark: Delta's artifact and version. Libraries are those of Databricks 17.3 and 18.0."""
IN_ONE_SESSION = """
import json, sys
from pyspark.sql import SparkSession
from clwl_spark.cli import main
spark = SparkSession.builder.getOrCreate()
for arguments in json.loads(sys.argv[1]):
    assert main(arguments) == 0, arguments

# Only Spark reaches a lake at a URI, but its small tables must still take no job.
from pathlib import Path
from clwl_spark.lakehouse.store.lake import Lake
count_jobs = spark.sparkContext._jsc.sc().dagScheduler().numTotalJobs
jobs = count_jobs()
assert Lake(spark, Path("lake").absolute().as_uri()).rows("queues")
assert count_jobs() == jobs
"""

pytestmark = pytest.mark.timeout(2400)


def run(*command, cwd=None, env=None):
    inherited = {x: y for x, y in os.environ.items() if not x.startswith(("PYTHONPATH", "SPARK"))}
    done = subprocess.run(
        [*map(str, command)],
        cwd=cwd,
        env=inherited | (env or {}),
        capture_output=True,
        text=True,
        check=False,
    )
    assert done.returncode == 0, done.stdout[-2000:] + done.stderr[-4000:]
    return done


def environment(folder, *requirements):
    run(sys.executable, "-m", "venv", folder)
    run(folder / "bin" / "pip", "install", "--no-compile", *requirements)
    return folder / "bin"


def assert_routed_as_by_the_reference(lake):
    def rows(name):
        return DeltaTable(lake / name).to_pyarrow_dataset().to_table().to_pylist()

    names = {"snapshots", *(x.name for x in TOPOLOGY)}
    reference = Reference({x: rows(x) for x in names if (lake / x).is_dir()})
    expected = Counter(map(comparable, reference.route(rows("messages"))))
    assert expected.total() > 300
    assert Counter(map(comparable, rows("outcomes"))) == expected


@pytest.mark.parametrize("source", ["wheel", "git"])
def test_a_plain_install_runs_the_main_job_without_a_jvm(source, tmp_path):
    wanted = wheel_of_this(tmp_path / "dist") if source == "wheel" else f"git+{ROOT.as_uri()}"
    programs = environment(tmp_path / "venv", wanted)
    no_java = {"PATH": str(programs), "JAVA_HOME": "", "CLWL_CACHE": str(tmp_path / "cache")}
    for command in (("doctor",), ("demo",)):
        run(programs / "clwl", *command, cwd=tmp_path, env=no_java)
    for command in (*MAIN_JOB, ("route",), EXPLAIN, ("report", "--out=report")):
        run(programs / "clwl", *command, "--lake=own", cwd=tmp_path, env=no_java)
    assert_routed_as_by_the_reference(tmp_path / "own")
    assert (tmp_path / "report" / "report.html").is_file()


def test_the_slim_install_replaces_an_old_pyarrow_with_one_that_suits_numpy_1(tmp_path):
    platform = ("numpy==1.26.4", "pandas==1.5.3", "pyarrow==15.0.2")
    programs = environment(tmp_path / "venv", *platform)
    run(programs / "pip", "install", "--no-compile", wheel_of_this(tmp_path / "dist", "slim"))
    versions = "import numpy, pyarrow; print(numpy.__version__, pyarrow.__version__)"
    numpy, pyarrow = run(programs / "python", "-c", versions).stdout.split()
    assert numpy == "1.26.4"
    assert int(pyarrow.partition(".")[0]) >= 18


@pytest.mark.parametrize("spark_version", PLATFORMS)
def test_the_slim_install_leaves_a_platform_alone_and_runs_on_its_spark(spark_version, tmp_path):
    artifact, delta, pyarrow = PLATFORMS[spark_version]
    own = (f"pyspark=={spark_version}", f"delta-spark=={delta}", pyarrow, *SHARED)
    programs = environment(tmp_path / "venv", *own)
    run(programs / "pip", "install", "--no-compile", wheel_of_this(tmp_path / "dist", "slim"))
    assert set(own) <= set(run(programs / "pip", "freeze").stdout.replace("_", "-").split())

    jars = platform_jars(
        [f"io.delta:{artifact}:{delta}"], "org.apache*:*,com.fasterxml*:*,org.slf4j:*"
    )
    settings = SMALL_WORK | {
        "spark.driver.extraClassPath": os.pathsep.join(map(str, jars)),
        "spark.sql.extensions": "io.delta.sql.DeltaSparkSessionExtension",
        "spark.sql.catalog.spark_catalog": "org.apache.spark.sql.delta.catalog.DeltaCatalog",
        "spark.sql.shuffle.partitions": "2",
        "spark.databricks.delta.snapshotPartitions": "1",
        "spark.ui.enabled": "false",
    }
    route = ("route", "--engine=spark", "--set=state_partitions=2")
    commands = [[*map(str, x), "--lake=lake"] for x in (*MAIN_JOB, route, EXPLAIN)]
    (tmp_path / "job.py").write_text(IN_ONE_SESSION)
    variables = {
        "PATH": f"{programs}:{os.environ['PATH']}",
        "JAVA_HOME": str(java_home(cache_folder(os.environ), os.environ).path),
        "SPARK_LOCAL_IP": "127.0.0.1",
    }
    submit = (
        programs / "spark-submit",
        "--master=local[2]",
        *(f"--conf={x}={y}" for x, y in settings.items()),
    )
    done = run(*submit, "job.py", json.dumps(commands), cwd=tmp_path, env=variables)
    assert "untested Spark" not in done.stderr
    assert_routed_as_by_the_reference(tmp_path / "lake")
