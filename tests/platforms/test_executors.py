"""spark-submit: to a standalone cluster, and to executors whose Python lacks the package."""

import os
import signal
import subprocess
import sys
import sysconfig
from pathlib import Path

import pyarrow.parquet as pq
import pyspark
import pytest
from support.estates.nightly import write_dumps, write_puts
from support.lakes.lake_rows import differing, rows_of
from support.platforms import routing_jobs
from support.platforms.object_stores import BUCKET, s3_server
from support.platforms.platform_jars import S3A, S3A_EXCLUDED, platform_jars
from support.platforms.standalone import standalone_cluster

from clwl_spark.cli import main
from clwl_spark.spark.conf import INTERPRETED
from clwl_spark.spark.filesystem import access
from clwl_spark.spark.runtime import cache_folder
from clwl_spark.spark.runtime.java import java_home

JOBS = Path(__file__).parents[2] / "jobs"
FEW_TASKS = (
    "--conf=spark.ui.enabled=false",
    "--conf=spark.sql.shuffle.partitions=2",
    "--conf=spark.databricks.delta.snapshotPartitions=1",
)
SHORT_RUN = "-XX:TieredStopAtLevel=1 -XX:ReservedCodeCacheSize=240m -XX:+UseSerialGC"

pytestmark = pytest.mark.usefixtures("_without_java")


def python_without_clwl(folder):
    """A Python with the libraries of this one: what an editable install adds, it does not see."""
    program = folder / "python"
    libraries = sysconfig.get_path("purelib")
    program.write_text(
        f'#!/bin/sh\nPYTHONPATH="$PYTHONPATH:{libraries}" exec "{sys._base_executable}" "$@"\n'
    )
    program.chmod(0o755)
    return program


def submitted(folder, master, python, *words):
    """A job that has ended, whose executors had that Python."""
    java = java_home(cache_folder(os.environ), os.environ)
    known = {x: y for x, y in os.environ.items() if "SPARK" not in x and x != "PYTHONPATH"}
    env = known | {
        "PATH": f"{java.path / 'bin'}:{os.environ['PATH']}",
        "SPARK_LOCAL_IP": "127.0.0.1",
        "PYSPARK_DRIVER_PYTHON": sys.executable,
        "PYSPARK_PYTHON": str(python),
    }
    submit = str(Path(pyspark.__file__).parent / "bin" / "spark-submit")
    return subprocess.run(
        [submit, f"--master={master}", "--conf=spark.driver.host=127.0.0.1", *words],
        cwd=folder, env=env, capture_output=True, text=True, check=False,
    )  # fmt: skip


def generated(lake):
    assert main(["generate", "--lake", str(lake), "--messages", "20", "--quiet"]) == 0
    return str(lake)


def test_a_standalone_cluster_writes_what_one_process_writes(tmp_path):
    alone, wide = generated(tmp_path / "alone"), generated(tmp_path / "wide")
    assert main(["route", "--lake", alone, "--quiet"]) == 0
    words = [JOBS / "clwl.py", "route", "--lake", wide, "--set", "state_partitions=2"]
    (tmp_path / "cluster").mkdir()
    with standalone_cluster(tmp_path / "cluster", workers=1) as master:
        done = submitted(tmp_path, master, sys.executable, *FEW_TASKS, *words)
    assert done.returncode == 0, done.stderr[-3000:]
    assert differing(alone, wide) == set()


def test_hops_and_state_are_the_same_after_executors_are_killed_in_a_walk(tmp_path):
    host = "ALTER QMGR REPOS(C)\nDEFINE QLOCAL(WORK) CLUSTER(C) DEFBIND(NOTFIXED)"
    gateway = "DEFINE QALIAS(FAR) TARGET(WORK) CLUSTER(C) DEFBIND(NOTFIXED)"
    (exports := tmp_path / "exports").mkdir()
    for name, text in {"APP0": "", "APP1": "", "GATE": gateway, "ONE": host, "TWO": host}.items():
        channel = f"DEFINE CHANNEL(TO.{name}) CHLTYPE(CLUSRCVR) CLUSTER(C) CONNAME('{name}')"
        (exports / f"{name}.mqsc").write_text(f"{channel}\n{text}\n")
    words = [routing_jobs.__file__, "{}", "losing_an_executor", exports, tmp_path]
    with standalone_cluster(tmp_path / "cluster", workers=2) as master:
        done = submitted(tmp_path, master, sys.executable, *FEW_TASKS, *words)
    assert done.returncode == 0, done.stdout[:3000] + done.stderr[-3000:]
    assert len([*tmp_path.glob("killed*")]) == 2
    assert (done.stdout + done.stderr).count("Lost executor") >= 2

    def rows(run, table, *key):
        return pq.read_table(tmp_path / run / table).sort_by([(x, "ascending") for x in key])

    hops = rows("disturbed", "hops", "put_seq", "hop")
    assert hops == rows("calm", "hops", "put_seq", "hop")
    assert rows("disturbed", "state", "qmgr") == rows("calm", "state", "qmgr")
    forwarded = [(x["order_no"], x["dest_qmgr"]) for x in hops.to_pylist() if x["hop"] == 2]
    assert forwarded == [(f"order {x}", ("ONE", "TWO")[x % 2]) for x in range(2501, 5002)]


def test_the_daily_job_on_two_workers_survives_an_executor_killed_in_its_walk(
    tmp_path, monkeypatch
):
    monkeypatch.chdir(tmp_path)
    daily = ["daily", f"--topology={write_dumps(0)}", f"--records={write_puts(0, count=40)}"]
    assert main([*daily, "--lake=calm"]) == 0
    job = [
        *FEW_TASKS,
        *(f"--conf=spark.{jvm}.extraJavaOptions={SHORT_RUN}" for jvm in ("driver", "executor")),
        f"--py-files={routing_jobs.__file__}",
        str(Path(routing_jobs.__file__).with_name("disturbed_daily.py")),
    ]
    daily += ["--lake=lake", "--engine=spark", "--set=state_partitions=2"]
    with standalone_cluster(tmp_path / "cluster", workers=2) as master:
        done = submitted(tmp_path, master, sys.executable, *job, "in_walk", *daily)
    assert done.returncode == 0, done.stdout[-3000:] + done.stderr[-3000:]
    assert Path("killed").exists()
    for table in ("messages", "outcomes", "hops", "balance_history"):
        assert rows_of("lake", table) == rows_of("calm", table)


@pytest.fixture
def store(tmp_path, monkeypatch):
    """An S3 server, whose address and credentials every new process inherits."""
    for name in access.store_variables():
        monkeypatch.delenv(name)
    with s3_server(tmp_path) as server:
        for name, value in (server.environment | {"AWS_ENDPOINT_URL": server.endpoint}).items():
            monkeypatch.setenv(name, value)
        yield server.store()


@pytest.mark.timeout(2400)
def test_the_daily_job_in_s3_survives_a_killed_executor_and_driver(store, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    dumps = write_dumps(0)
    for file in (*dumps.iterdir(), write_puts(0, hour=9), write_puts(0, hour=10)):
        store.put(str(file), file.read_bytes())
    assert main(["daily", f"--topology={dumps}", "--records=records", "--lake=calm"]) == 0

    root = f"s3a://{BUCKET}"
    lake = f"{root}/lake"
    jars = ",".join(map(str, platform_jars(S3A, S3A_EXCLUDED)))
    job = [
        *FEW_TASKS,
        *(f"--conf={name}={value}" for name, value in INTERPRETED.items()),
        *(f"--conf=spark.{jvm}.extraJavaOptions={SHORT_RUN}" for jvm in ("driver", "executor")),
        f"--jars={jars}",
        f"--py-files={routing_jobs.__file__}",
        str(Path(routing_jobs.__file__).with_name("disturbed_daily.py")),
    ]
    daily = ["daily", f"--topology={root}/{dumps}", f"--records={root}/records", f"--lake={lake}"]
    daily += [f"--report={root}/out", "--fail-on=unknown", "--set=state_partitions=1"]
    # With one worker, the executor that is killed holds all the puts.
    with standalone_cluster(tmp_path / "cluster", workers=1) as master:
        killed = submitted(tmp_path, master, sys.executable, *job, "disturbed", *daily)
        assert killed.returncode == -signal.SIGKILL, killed.stdout[-3000:] + killed.stderr[-3000:]
        executors = list(tmp_path.glob("cluster/worker0/app-*/*/stderr"))
        assert len(executors) > 2
        assert rows_of(lake, "hops") == rows_of("calm", "hops")
        assert not rows_of(lake, "balance_history")
        retry = submitted(tmp_path, master, sys.executable, *job, "calm", *daily)
    assert retry.returncode == 0, retry.stdout[-3000:] + retry.stderr[-3000:]
    assert store.head("out/report.html")["size"]
    for table in ("messages", "outcomes", "hops", "balance_history"):
        assert rows_of(lake, table) == rows_of("calm", table)


def test_the_remedy_is_named(tmp_path):
    words = [JOBS / "clwl.py", "route", "--lake", generated(tmp_path / "lake"), "--engine", "spark"]
    words += ["--set", "state_partitions=2"]
    few = [*FEW_TASKS, *(f"--conf={x}={y}" for x, y in INTERPRETED.items())]
    done = submitted(tmp_path, "local[1]", python_without_clwl(tmp_path), *few, *words)
    assert done.returncode == 3
    (said,) = [x for x in done.stderr.splitlines() if x.startswith("clwl: ")]
    assert "cannot import clwl_spark" in said
    assert "set PYSPARK_PYTHON to that Python" in said
