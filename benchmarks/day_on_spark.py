"""`lake.daily` in a catalog on a user's own Spark session, against a hand-written job (Linux).

The estate and its puts are those of `whole_day.py`. The hand-written job stores the puts, spreads
them over a list of hosts, writes up to three hops with all columns of `hops`, stores their counts,
and checks that each put ends once. It reads no dumps, and knows no rules, history or gates.

Each day has a new session without Delta's cached logs, as a scheduled job does, but the JVM stays
warm. The first day only warms it up. CPU time includes the JVM and Python's workers.

With `--slim --governed`, the job runs as on a managed platform: without the embedded engine, and
without access to the tables' files.
"""

import argparse
import json
import os
import resource
import sys
import time
from collections.abc import Iterator
from concurrent.futures import ProcessPoolExecutor
from contextlib import chdir, contextmanager
from importlib import metadata
from multiprocessing import get_context
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Final
from unittest.mock import patch

from processes import cpu_ticks
from pyspark.sql import DataFrame, SparkSession, Window
from pyspark.sql import functions as F
from transformation import plain_session
from whole_day import ESTATES, write_day

import clwl_spark as cw
from clwl_spark.lakehouse import daily
from clwl_spark.lakehouse.context import Context
from clwl_spark.tables import HOPS

# ruff: noqa: SLF001  (Spark's count of jobs and the job's steps have no public hook)

JOB: Final = "lake.daily"
SOURCE: Final = "spark_catalog.landing.puts"
HOP_COLUMNS: Final = {
    "hop": "position + 1",
    "at_seq": "put_seq + position",
    "object_type": "'QUEUE'",
    "snapshot_id": "'today'",
    "plan_id": "xxhash64(at_qmgr, object_name, object_qmgr)",
    "reason": "0",
    "dest_qmgr": "coalesce(next, at_qmgr)",
    "dest_object": "object_name",
    "channel": "'CORE.' || next",
    "cluster": "nvl2(next, 'CORE', NULL)",
    "xmitq": "nvl2(next, 'SYSTEM.CLUSTER.TRANSMIT.QUEUE', NULL)",
    "is_local": "next IS NULL",
    "came_back": "false",
    "ends": "nvl2(next, NULL, 'DELIVERED')",
    "disposition": "nvl2(next, NULL, 'delivered')",
    "final_qmgr": "nvl2(next, NULL, at_qmgr)",
    "final_reason": "nvl2(next, NULL, 0)",
    "cause": "nvl2(next, NULL, '')",
    "cause_object": "nvl2(next, NULL, '')",
    "ending_id": "nvl2(next, NULL, xxhash64(at_qmgr))",
    "first_plan_id": "xxhash64(qmgr, object_name, object_qmgr)",
    "bound": "false",
    "deciding_rule": "string(NULL)",
    "via": "IF(position = 0, 'LOCAL', 'CLUSTER')",
    "reader_state": "nvl2(next, NULL, 'READ')",
    "happens": "true",
    "class_id": "bigint(NULL)",
    "route_source": "'simulated'",
    "run_id": "'today'",
}
"""How the hand-written job fills the columns of `hops` that a put does not have."""


class Meter:
    """Measures named steps."""

    def __init__(self, spark: SparkSession) -> None:
        self.costs: dict[str, dict[str, float]] = {}
        self._scheduler = spark.sparkContext._jsc.sc().dagScheduler()
        self._ticks: dict[int, int] = {}

    @contextmanager
    def step(self, name: str) -> Iterator[None]:
        """Record the cost of a block."""
        before = self._read()
        yield
        self.costs[name] = {key: round(now - before[key], 1) for key, now in self._read().items()}
        print(name, self.costs[name], file=sys.stderr)

    def _read(self) -> dict[str, float]:
        # Nobody waits for Spark's workers, so one that has ended keeps its last reading.
        self._ticks |= cpu_ticks(os.getpid())
        return {
            "seconds": time.monotonic(),
            "cpu_seconds": sum(self._ticks.values()) / os.sysconf("SC_CLK_TCK"),
            "jobs": self._scheduler.numTotalJobs(),
            "driver_growth_mib": peak_mib(),
        }


def peak_mib() -> int:
    """Return the most memory that the Python driver has held."""
    return resource.getrusage(resource.RUSAGE_SELF).ru_maxrss // 1024


def by_hand(spark: SparkSession, puts: DataFrame, day: int) -> None:
    """Run the job that an engineer would write without clwl."""

    def store(rows: DataFrame, table: str) -> DataFrame:
        writer = rows.withColumn("day", F.lit(day)).write.format("delta").mode("append")
        writer.options(txnAppId="daily", txnVersion=day).saveAsTable(f"by_hand.{table}")
        return spark.table(f"by_hand.{table}").where(F.col("day") == day)

    calls = ESTATES["Estate"](40, seed=1).calls
    routes = {(call.sender, call.opens): call for call in calls}
    listed = [(*put, list(call.hosts), call.opens != call.service) for put, call in routes.items()]
    columns = "qmgr string, object_name string, hosts array<string>, has_gateway boolean"
    hosts = F.broadcast(spark.createDataFrame(listed, columns))

    messages = store(puts, "messages")
    turn = F.row_number().over(Window.partitionBy("qmgr", "object_name").orderBy("put_seq"))
    host = F.coalesce(F.get("hosts", turn % F.size("hosts")), "object_qmgr")
    routed = messages.join(hosts, ["qmgr", "object_name"], "left").withColumn("host", host)
    path = "IF(has_gateway, array(qmgr, 'GATEWAY' || put_seq % 2, host), array(qmgr, host))"
    steps = (
        routed.withColumn("path", F.expr(path))
        .selectExpr("*", "posexplode(path) AS (position, at_qmgr)")
        .withColumn("next", F.expr("get(path, position + 1)"))
    )
    hops = steps.select(*(F.expr(HOP_COLUMNS.get(name, name)).alias(name) for name in HOPS.names))
    ends = store(hops, "hops").where("disposition IS NOT NULL")

    bucket = F.window("put_time", "10 minutes").start.alias("put_time")
    counts = store(ends.groupBy("qmgr", "at_qmgr", bucket).count(), "counts")
    counts.groupBy("at_qmgr").sum("count").collect()
    if messages.select("qmgr", "put_seq").exceptAll(ends.select("qmgr", "put_seq")).count():
        sys.exit("the hand-written job lost a put")


def run_day(
    spark: SparkSession, meter: Meter, day: int, messages: int, *, files: bool, named: bool = False
) -> DataFrame:
    """Run `lake.daily` on a new day's files in this folder, and return the day's puts."""
    # Generating the puts here would count as the driver's memory.
    with ProcessPoolExecutor(1, get_context("spawn")) as pool:
        lost = pool.submit(write_day, day, messages).result()
    file = Path("puts.parquet").absolute()
    puts = spark.read.parquet(str(file))
    if not files:
        puts.write.format("delta").mode("append").saveAsTable(SOURCE)
    spark._jvm.org.apache.spark.sql.delta.DeltaLog.clearCache()  # type: ignore[union-attr]
    run_step = daily._step

    @contextmanager
    def measured_step(context: Context, name: str) -> Iterator[Context]:
        with meter.step(name), run_step(context, name) as current:
            yield current

    settings = {"checkpoints": str(Path("checkpoints").absolute())}
    with (
        meter.step(JOB),
        patch.object(daily, "_step", measured_step),
        cw.lake(catalog="spark_catalog.mq", spark=spark, settings=settings) as lake,
    ):
        source = {"records": file} if files else {"table": SOURCE}
        snapshot = f"day{day + 1}" if named else None
        result = lake.daily("dumps", **source, snapshot=snapshot, fail_on="never")
    found = {row["disposition"]: row["messages"] for row in result.to_json()["dispositions"]}
    right = {"delivered": messages // 2 * 2 - lost, "dead_lettered": lost}
    if result.failed or found != right:
        sys.exit(f"day {day + 1} should pass its gates and have {right}:\n{result}")
    return puts


def uninstall_embedded_engine() -> None:
    """Make pysail look missing for the rest of this process, as with the slim wheel."""
    installed_version = metadata.version

    def version(distribution_name: str) -> str:
        if distribution_name == "pysail":
            raise metadata.PackageNotFoundError(distribution_name)
        return installed_version(distribution_name)

    patch.object(metadata, "version", version).start()


def hide_table_files() -> None:
    """Let only Spark read the tables for the rest of this process, as a governed catalog does."""
    patch("clwl_spark.lakehouse.store.mirror.is_plain_session", lambda _: False).start()


def figures_of_day(meter: Meter, setup: list[str]) -> dict[str, object]:
    """Return the cost of the day that has just run."""
    job = meter.costs[JOB]
    baseline = meter.costs["by hand"]
    return {
        "program": ", ".join([JOB, *setup]),
        "seconds": job["seconds"],
        "jobs": job["jobs"],
        "driver_mib": peak_mib(),
        "baseline_seconds": baseline["seconds"],
        "times_by_hand": round(job["cpu_seconds"] / baseline["cpu_seconds"], 1),
    }


def main() -> None:
    """Run the days, and print the figures of all but the first."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument(
        "--messages",
        type=int,
        nargs="+",
        default=[20_000, 20_000],
        help="of each day, starting with the warm-up; no day may have fewer than the one before",
    )
    parser.add_argument("--files", action="store_true", help="load a file instead of a table")
    parser.add_argument("--named", action="store_true", help="store a new snapshot every day")
    parser.add_argument("--slim", action="store_true", help="hide the embedded engine")
    parser.add_argument("--governed", action="store_true", help="only Spark may read the tables")
    options = parser.parse_args()
    if options.messages != sorted(options.messages) or not options.messages[1:]:
        parser.error("--messages needs at least two numbers, in ascending order")
    source = "file" if options.files else "table"
    setup = [name for name in ("slim", "governed", "named") if getattr(options, name)]
    if options.slim:
        uninstall_embedded_engine()
    if options.governed:
        hide_table_files()
    rows = []
    with TemporaryDirectory() as folder, plain_session(folder) as spark, chdir(folder):
        meter = Meter(spark)
        for schema in ("landing", "mq", "by_hand"):
            spark.sql(f"CREATE SCHEMA {schema}")
        for day, messages in enumerate(options.messages):
            session = spark.newSession()
            puts = run_day(session, meter, day, messages, files=options.files, named=options.named)
            with meter.step("by hand"):
                by_hand(session, puts, day)
            case = {"day": day + 1, "messages": messages, "source": source}
            rows.append(case | figures_of_day(meter, setup))
            print(rows[-1], file=sys.stderr)
    print(json.dumps({"day_on_spark": rows[1:]}, indent=1))


if __name__ == "__main__":
    main()
