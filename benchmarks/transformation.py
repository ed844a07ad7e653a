"""Measure `cw.route` on a user's own Spark session, against two programs in plain Spark.

All programs read a Delta table and write one, in turns, after a small run that warms the JVM up.
The peak memory of the Python processes is then measured in a new process for each case (Linux).
Prints one JSON document for `publish.py`, and each row on standard error.
"""

import argparse
import json
import os
import statistics
import sys
import time
import uuid
from collections.abc import Callable, Iterator, Mapping
from contextlib import contextmanager
from dataclasses import dataclass
from itertools import product
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Any, Final

import publish
from processes import JAVA, TREE, timed_process, watched
from pyspark.sql import Column, DataFrame, SparkSession, Window
from pyspark.sql import functions as F
from stages import read_log, recorded

import clwl_spark as cw
from clwl_spark.spark.machine import peak_mib
from clwl_spark.spark.runtime import cache_folder
from clwl_spark.spark.runtime.jars import delta_jars
from clwl_spark.spark.runtime.java import java_home

SENDERS: Final = 50
QUEUES: Final = 20
HOSTS: Final = 8
WARM_UP_MESSAGES: Final = 20_000
_FILES: Final = 8
_FIRST_PUT_MILLIS: Final = 1_790_000_000_000
_CONSTANT_OUTCOME: Final = {
    "object_type": "QUEUE",
    "object_qmgr": "",
    "snapshot_id": "bench",
    "plan_id": 1,
    "reason": 0,
    "cluster": "BENCH",
    "xmitq": "SYSTEM.CLUSTER.TRANSMIT.QUEUE",
    "is_local": False,
    "bound": False,
    "out_of_order": False,
}
Run = Callable[[], DataFrame]
"""The timed part of a program. It returns the stored outcomes."""


@dataclass(frozen=True, slots=True)
class Bench:
    """A session and its temporary folder. Each program prepares a `Run` for some messages."""

    spark: SparkSession
    folder: Path

    def stored(self, rows: DataFrame) -> DataFrame:
        """Write a new Delta table, and return it."""
        table = str(self.folder / uuid.uuid4().hex)
        rows.write.format("delta").save(table)
        return self.spark.read.format("delta").load(table)

    def messages(self, count: int, busy: float = 0.0) -> DataFrame:
        """Store puts to random queues. One sender has the share `busy`, besides its even part."""
        number = F.col("id")
        is_busy = F.pmod(F.hash(number, F.lit("busy")), F.lit(1000)) < busy * 1000
        sender = F.when(is_busy, 0).otherwise(F.pmod(F.hash(number), F.lit(SENDERS)))
        puts = self.spark.range(1, count + 1, numPartitions=_FILES).select(
            F.concat(F.lit("SEND"), sender).alias("qmgr"),
            number.alias("put_seq"),
            F.unhex(F.md5(number.cast("string"))).alias("message_id"),
            F.timestamp_millis(number + _FIRST_PUT_MILLIS).alias("put_time"),
            F.concat(F.lit("Q"), F.pmod(F.xxhash64(number), F.lit(QUEUES))).alias("object_name"),
        )
        return self.stored(puts)

    def copy(self, messages: DataFrame) -> Run:
        """Write the columns of `outcomes`, and decide nothing."""
        return lambda: self.stored(_sent_to(messages, F.col("qmgr")))

    def round_robin(self, messages: DataFrame) -> Run:
        """Number each sender's messages, and join the remainder to a queue's instances."""
        instances = [(f"Q{q}", at, f"HOST{at}") for q, at in product(range(QUEUES), range(HOSTS))]
        hosts = self.spark.createDataFrame(instances, "object_name string, turn int, host string")
        position = F.row_number().over(Window.partitionBy("qmgr").orderBy("put_seq"))
        turns = messages.withColumn("turn", (position - 1) % HOSTS)
        joined = turns.join(F.broadcast(hosts), ["object_name", "turn"])
        return lambda: self.stored(_sent_to(joined, F.col("host")).drop("turn", "host"))

    def route(self, messages: DataFrame) -> Run:
        """Call `cw.route` with a topology that has no plans yet."""
        topology = cw.topology(self._exports(), spark=self.spark)
        return lambda: self.stored(cw.route(messages, topology))

    def lake(self, messages: DataFrame) -> Run:
        """Route a new lake in a catalog. Loading the messages is not timed."""
        name = f"lake_{uuid.uuid4().hex}"
        lake = cw.lake(
            catalog=f"spark_catalog.{name}",
            settings={"checkpoints": str(self.folder / name)},
            spark=self.spark,
            create=True,
        )
        lake.ingest(self._exports(), "bench", valid_from="2026-01-01T00:00:00Z")
        lake.load_frame(messages)

        def run() -> DataFrame:
            lake.route()
            return lake.outcomes()

        return run

    def _exports(self) -> Path:
        folder = self.folder / "exports"
        folder.mkdir(exist_ok=True)
        queues = [f"DEFINE QLOCAL(Q{x}) CLUSTER(BENCH) DEFBIND(NOTFIXED)" for x in range(QUEUES)]
        own = {f"SEND{x}": list[str]() for x in range(SENDERS)}
        own |= {f"HOST{x}": queues for x in range(HOSTS)}
        own |= {x: [*queues, "ALTER QMGR REPOS(BENCH)"] for x in ("HOST0", "HOST1")}
        for qmgr, lines in own.items():
            receiver = f"CHANNEL(TO.{qmgr}) CHLTYPE(CLUSRCVR) CLUSTER(BENCH) CONNAME('{qmgr}')"
            (folder / f"{qmgr}.mqsc").write_text("\n".join([f"DEFINE {receiver}", *lines, ""]))
        return folder


def main() -> None:
    """Measure what the options ask for."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--messages", type=int, default=10_000_000, help="for the timed runs")
    parser.add_argument(
        "--rounds", type=int, default=2, help="timed runs of each program; 0 = none"
    )
    parser.add_argument("--lake", action="store_true", help="also time a lake in a catalog")
    parser.add_argument(
        "--memory", type=int, nargs="*", default=[2_000_000, 20_000_000], help="sizes of a batch"
    )
    parser.add_argument(
        "--busy",
        type=float,
        nargs="+",
        default=[0.0, 0.5],
        help="share of one sender, for --memory",
    )
    parser.add_argument("--publish", action="store_true", help="store the figures in the docs")
    parser.add_argument("--one-case", action="store_true", help=argparse.SUPPRESS)
    options = parser.parse_args()
    if options.one_case:
        print(json.dumps(peak_memory(options.memory[0], options.busy[0])))
        return
    times = timed(options.messages, options.rounds, lake=options.lake) if options.rounds else []
    memory = []
    for busy, messages in product(options.busy, options.memory):
        case = [__file__, "--one-case", "--memory", str(messages), "--busy", str(busy)]
        memory.append(timed_process(case).output)
        print(json.dumps(memory[-1]), file=sys.stderr, flush=True)
    document = {"transformation": times, "ratios": publish.ratios(times), "worker_memory": memory}
    print(json.dumps(document, indent=1))
    if options.publish:
        publish.publish([document])


def timed(messages: int, rounds: int, *, lake: bool) -> list[dict[str, Any]]:
    """Return each program's median time, and the most Spark jobs that one of its runs started."""
    with _bench() as bench:
        programs = {
            "Spark copy": bench.copy,
            publish.ROUND_ROBIN: bench.round_robin,
            "cw.route": bench.route,
            **({"lake.route, in a catalog": bench.lake} if lake else {}),
        }
        few, many = bench.messages(WARM_UP_MESSAGES), bench.messages(messages)
        for prepare in programs.values():
            prepare(few)()
        runs: dict[str, list[tuple[float, int]]] = {x: [] for x in programs}
        for _, (name, prepare) in product(range(rounds), programs.items()):
            runs[name].append(_measure(bench, prepare(many), messages))
            print(json.dumps({name: runs[name][-1]}), file=sys.stderr, flush=True)
    return [
        {
            "program": name,
            "messages": messages,
            "seconds": round(statistics.median(x for x, _ in own), 2),
            "jobs": max(x for _, x in own),
            "rounds": [x for x, _ in own],
        }
        for name, own in runs.items()
    ]


def peak_memory(messages: int, busy: float) -> Mapping[str, float]:
    """Route one batch, and return the peak memory of the largest worker and of this process."""
    with _bench() as bench:
        run = bench.route(bench.messages(messages, busy))
        with watched() as memory:
            outcomes = run()
        _check(outcomes, messages)
    worker = max(mib for name, mib in memory.items() if name not in (JAVA, TREE))
    mib = {"worker_mib": round(worker), "driver_mib": round(peak_mib())}
    return {"messages": messages, "busy": busy, **mib}


def _measure(bench: Bench, run: Run, messages: int) -> tuple[float, int]:
    """Return a run's seconds and Spark jobs, including those of the Delta commit."""
    log = bench.folder / f"log-{uuid.uuid4().hex}"
    with recorded(bench.spark, log):
        start = time.perf_counter()
        outcomes = run()
        seconds = round(time.perf_counter() - start, 2)
    _check(outcomes, messages)
    return seconds, read_log(log).jobs


def _check(outcomes: DataFrame, messages: int) -> None:
    routed = outcomes.where(F.col("dest_qmgr").isNotNull()).count()
    if routed != messages:
        sys.exit(f"{routed:,} of {messages:,} messages have a destination")


def _sent_to(messages: DataFrame, host: Column) -> DataFrame:
    channel = F.concat(F.lit("TO."), host)
    chosen = {"dest_qmgr": host, "dest_object": F.col("object_name"), "channel": channel}
    return messages.withColumns(chosen | {x: F.lit(y) for x, y in _CONSTANT_OUTCOME.items()})


@contextmanager
def _bench() -> Iterator[Bench]:
    """Start a local session with Delta, and none of the tuning of a session that clwl starts."""
    cache = cache_folder(os.environ)
    java = java_home(cache, os.environ)
    jars = os.pathsep.join(map(str, delta_jars(cache, java, os.environ)))
    os.environ.update(
        JAVA_HOME=str(java.path), PYSPARK_PYTHON=sys.executable, SPARK_LOCAL_IP="127.0.0.1"
    )
    with TemporaryDirectory(prefix="clwl-bench-") as folder:
        settings = {
            "spark.master": "local[*]",
            "spark.driver.memory": "8g",
            "spark.driver.extraClassPath": jars,
            "spark.sql.extensions": "io.delta.sql.DeltaSparkSessionExtension",
            "spark.sql.catalog.spark_catalog": "org.apache.spark.sql.delta.catalog.DeltaCatalog",
            "spark.sql.warehouse.dir": f"{folder}/warehouse",
            "spark.databricks.delta.snapshotPartitions": "2",
            "spark.log.level": "ERROR",
            "spark.ui.enabled": "false",
            "spark.ui.showConsoleProgress": "false",
        }
        with SparkSession.builder.config(map={**settings}).getOrCreate() as spark:
            yield Bench(spark, Path(folder))


if __name__ == "__main__":
    main()
