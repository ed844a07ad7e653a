"""`cw.route` between real servers: from Kafka into Delta, and on a cluster with its data in S3."""

import json
import os
import random
import signal
import subprocess
import sys
import time
from collections import Counter
from contextlib import contextmanager, suppress
from pathlib import Path

import pyarrow as pa
import pyarrow.parquet as pq
import pyspark
import pytest
from deltalake import DeltaTable
from support.estates.small_worlds import alias, message, qmgr, queue, rcvr, tables
from support.platforms import routing_jobs
from support.platforms.kafka_broker import BROKER, kafka_broker
from support.platforms.object_stores import BUCKET, KEY, REGION, SECRET, s3_server
from support.platforms.platform_home import system_program
from support.platforms.platform_jars import S3A, S3A_EXCLUDED, platform_jars
from support.platforms.ports import HOST
from support.platforms.standalone import standalone_cluster
from support.random_cases.seed import SEED
from support.random_cases.worlds import comparable
from support.reference.router import Reference

from clwl_spark.spark.runtime import cache_folder
from clwl_spark.spark.runtime.jars import delta_jars
from clwl_spark.spark.runtime.java import java_home

pytestmark = [pytest.mark.network, pytest.mark.timeout(2400)]

SENDERS = ("APP1", "APP2", "APP3", "APP4")
WEIGHTS = {"HOST1": 20, "HOST2": 30, "HOST3": 50}
CONNECTOR = f"org.apache.spark:spark-sql-kafka-0-10_2.13:{pyspark.__version__}"
IN_SPARK = "org.apache.hadoop:*,org.scala-lang:*,org.slf4j:*,org.xerial.snappy:*,com.google*:*"
SETTINGS = {
    "spark.sql.extensions": "io.delta.sql.DeltaSparkSessionExtension",
    "spark.sql.catalog.spark_catalog": "org.apache.spark.sql.delta.catalog.DeltaCatalog",
    "spark.sql.shuffle.partitions": "2",
    "spark.databricks.delta.snapshotPartitions": "1",
    "spark.driver.host": HOST,
    "spark.ui.enabled": "false",
    "spark.ui.showConsoleProgress": "false",
}


@pytest.fixture
def exports(tmp_path):
    """The MQSC of the cluster that `expected` describes to the reference router."""
    folder = tmp_path / "exports"
    folder.mkdir()
    for name, weight in (dict.fromkeys(SENDERS, 50) | WEIGHTS).items():
        channel = f"CHLTYPE(CLUSRCVR) CLUSTER(K) CONNAME('{name}.example') CLWLWGHT({weight})"
        lines = [f"DEFINE CHANNEL(TO.{name}) {channel}"]
        if name in SENDERS:
            lines.append("DEFINE QALIAS(ENTRY) TARGET(ORDERS) DEFBIND(NOTFIXED)")
        else:
            lines.append("DEFINE QLOCAL(ORDERS) CLUSTER(K) DEFBIND(NOTFIXED)")
        if name in ("HOST1", "HOST2"):
            lines += ["ALTER QMGR REPOS(K)", "DEFINE QLOCAL(SESSIONS) CLUSTER(K) DEFBIND(OPEN)"]
        (folder / f"{name}.mqsc").write_text("\n".join(lines) + "\n")
    return folder


def expected(messages):
    """The reference router's outcomes, and the keys and errors of the puts that it rejects."""
    cluster = tables(
        *(qmgr(x) for x in (*SENDERS, *WEIGHTS)),
        *(rcvr(x) for x in SENDERS),
        *(rcvr(x, clwlwght=y) for x, y in WEIGHTS.items()),
        *(alias(x, "ENTRY", "ORDERS", defbind="NOTFIXED") for x in SENDERS),
        *(queue(x, "ORDERS", "K", defbind="NOTFIXED") for x in WEIGHTS),
        *(queue(x, "SESSIONS", "K", defbind="OPEN") for x in ("HOST1", "HOST2")),
    )
    reference = Reference(cluster)
    outcomes = reference.route(messages)
    assert {x["dest_qmgr"] for x in outcomes} == {*WEIGHTS}
    assert any(x["bound"] for x in outcomes)
    assert reference.rejected
    return Counter(map(comparable, outcomes)), Counter(map(rejection, reference.rejected))


def rejection(row):
    return row["qmgr"], row["put_seq"], row["error"]


def puts(count):
    """Weighted and bound puts, whose destinations depend on all earlier ones. A few are invalid."""
    rng = random.Random(SEED)
    return [
        message(
            rng.choice(SENDERS),
            rng.choice(("ORDERS", "ENTRY", "SESSIONS")) if number % 97 else None,
            number,
            bind="AS_Q_DEF",
            open_id=rng.randrange(8),
            order_no=f"order {number}",
        )
        for number in range(1, count + 1)
    ]


def rows_of(table, **options):
    return DeltaTable(str(table), **options).to_pyarrow_dataset().to_table().to_pylist()


def assert_routed_once(rows, messages):
    outcomes = Counter(comparable(x) for x in rows if x["error"] is None)
    rejected = Counter(rejection(x) for x in rows if x["error"] is not None)
    assert (outcomes, rejected) == expected(messages), SEED
    assert all(x["order_no"] == f"order {x['put_seq']}" for x in rows)


@contextmanager
def job(folder, settings, jars, *arguments):
    """Start a driver. What is left of its processes is killed when the block ends."""
    cache = cache_folder(os.environ)
    java = java_home(cache, os.environ)
    jars = ",".join(map(str, (*delta_jars(cache, java, os.environ), *jars)))
    local = {"spark.jars": jars, "spark.local.dir": str(folder / "driver")}
    environment = {x: y for x, y in os.environ.items() if "SPARK" not in x} | {
        "JAVA_HOME": str(java.path),
        "PYSPARK_PYTHON": sys.executable,
        "SPARK_LOCAL_IP": HOST,
        "AWS_EC2_METADATA_DISABLED": "true",
    }
    command = [sys.executable, routing_jobs.__file__, json.dumps(SETTINGS | local | settings)]
    with (folder / "driver.log").open("w") as log:
        driver = subprocess.Popen(
            [*command, *map(str, arguments)],
            cwd=folder, env=environment, stdout=log, stderr=log, start_new_session=True,
        )  # fmt: skip
    try:
        yield driver
    finally:
        with suppress(ProcessLookupError):
            os.killpg(driver.pid, signal.SIGKILL)
        driver.wait()


def log_of(folder):
    """The driver's log, without Java's stack traces."""
    lines = (folder / "driver.log").read_text().splitlines()
    return "\n".join(x for x in lines if not x.startswith("\tat "))[-6000:]


def test_a_stream_from_kafka_into_delta_survives_kills(tmp_path, exports):
    messages, table = puts(600), tmp_path / "outcomes"
    first, later = tmp_path / "first.parquet", tmp_path / "later.parquet"
    pq.write_table(pa.Table.from_pylist(messages[:500]), first)
    pq.write_table(pa.Table.from_pylist(messages[500:]), later)
    connector, settings = platform_jars([CONNECTOR], IN_SPARK), {"spark.master": "local[2]"}
    kills = [
        # The second micro-batch has its offsets, but no outcomes yet.
        (Path(f"{table}.checkpoint/offsets/1"), [first]),
        # The third one is in the table, and probably not yet in Spark's commit log.
        (table / "_delta_log" / f"{2:020}.json", []),
    ]
    with kafka_broker(platform_jars([BROKER], "org.apache.hadoop:*"), tmp_path) as servers:
        arguments = ("from_kafka", exports, servers, table)
        for sign, new_puts in kills:
            with job(tmp_path, settings, connector, *arguments, *new_puts) as driver:
                while not sign.exists():
                    assert driver.poll() is None, log_of(tmp_path)
                    time.sleep(0.005)
            assert driver.returncode == -signal.SIGKILL
            assert 0 < len(rows_of(table)) < 500
        with job(tmp_path, settings, connector, *arguments, later) as driver:
            assert driver.wait() == 0, log_of(tmp_path)
    assert_routed_once(rows_of(table), messages)


def test_workers_that_share_no_files_with_the_driver_route_puts_in_s3(tmp_path, exports):
    system_program("unshare", "util-linux")
    messages, jars = puts(600), platform_jars(S3A, S3A_EXCLUDED)
    with (
        s3_server(tmp_path) as server,
        standalone_cluster(tmp_path / "cluster", workers=2, isolated=True) as master,
    ):
        for number, part in enumerate((messages[:300], messages[300:])):
            file = f"{BUCKET}/job/puts/{number}.parquet"
            pq.write_table(pa.Table.from_pylist(part), file, filesystem=server.files())
            time.sleep(1.1)  # The stream takes the oldest file first, and S3 counts in seconds.
        s3a = {
            "endpoint": server.endpoint,
            "endpoint.region": REGION,
            "path.style.access": "true",
            "aws.credentials.provider": "org.apache.hadoop.fs.s3a.SimpleAWSCredentialsProvider",
            "access.key": KEY,
            "secret.key": SECRET,
        }
        # Spark would read the other worker's shuffle files directly, as it has the same address.
        settings = {"spark.master": master, "spark.shuffle.readHostLocalDisk": "false"}
        settings |= {f"spark.hadoop.fs.s3a.{x}": y for x, y in s3a.items()}
        with job(tmp_path, settings, jars, "in_store", exports, f"s3a://{BUCKET}/job") as driver:
            assert driver.wait() == 0, log_of(tmp_path)
        access = server.environment | {
            "AWS_ENDPOINT_URL": server.endpoint,
            "AWS_ALLOW_HTTP": "true",
        }
        batch, chained, stream, hops = (
            rows_of(f"s3://{BUCKET}/job/{x}", storage_options=access)
            for x in ("batch", "chained", "stream", "hops")
        )
    for rows in (batch, chained, stream):
        assert_routed_once(rows, messages)
    first_hops = Counter(
        (x["put_seq"], x["dest_qmgr"]) for x in hops if x["hop"] == 1 and not x["error"]
    )
    assert first_hops == Counter((x["put_seq"], x["dest_qmgr"]) for x in batch if not x["error"])
