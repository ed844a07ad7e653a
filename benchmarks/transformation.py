"""Measure `cw.route` on a user's own Spark session, against two programs in plain Spark.

All programs read a Delta table and write one, in turns, after a small run that warms the JVM up.
With --gateway, each message takes three hops, and the rows are counted instead of written.
The peak memory of the Python processes is then measured in a new process for each case (Linux).
Prints one JSON document, and each row on standard error.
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

from processes import JAVA, TREE, timed_process, watched, with_baselines
from pyspark.sql import Column, DataFrame, Observation, SparkSession, Window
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
GATEWAYS: Final = 2
WARM_UP_MESSAGES: Final = 200_000
"""Enough to compile the routing loop, which a small batch only interprets."""
ROUND_ROBIN: Final = "hand-written round-robin"
BASELINES: Final = {
    ROUND_ROBIN: "Spark copy",
    "cw.route": ROUND_ROBIN,
    "lake.route, in a catalog": ROUND_ROBIN,
}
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
Run = Callable[[], Callable[[], int]]
"""The timed part of a program. It returns a function that counts the rows with a destination."""


@dataclass(frozen=True, slots=True)
class Bench:
    """A session and its temporary folder. Each program prepares a `Run` for some messages."""

    spark: SparkSession
    folder: Path
    has_gateways: bool = False

    def finish(self, rows: DataFrame) -> Callable[[], int]:
        """Evaluate a program's rows. Writing three per message would hide the cost of routing."""
        if not self.has_gateways:
            return self.stored(rows).dropna(subset="dest_qmgr").count
        counts = Observation()
        counted = rows.observe(counts, F.count("dest_qmgr").alias("routed"))
        counted.write.save(format="noop", mode="append")
        return lambda: int(counts.get["routed"])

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
        return lambda: self.finish(self._rows(messages, "qmgr", "qmgr"))

    def round_robin(self, messages: DataFrame) -> Run:
        """Number each sender's messages, and join the remainder to a queue's instances."""
        steps = (
            [("qmgr", "GATE", GATEWAYS), ("GATE", "HOST", HOSTS)]
            if self.has_gateways
            else [("qmgr", "HOST", HOSTS)]
        )
        for sender, role, count in steps:
            instances = [
                (f"Q{q}", at, f"{role}{at}") for q, at in product(range(QUEUES), range(count))
            ]
            hosts = self.spark.createDataFrame(
                instances, f"object_name string, turn int, {role} string"
            )
            position = F.row_number().over(Window.partitionBy(sender).orderBy("put_seq"))
            turns = messages.withColumn("turn", (position - 1) % count)
            messages = turns.join(F.broadcast(hosts), ["object_name", "turn"]).drop("turn")
        return lambda: self.finish(self._rows(messages, "GATE", "HOST").drop("GATE", "HOST"))

    def _rows(self, messages: DataFrame, gateway: str, host: str) -> DataFrame:
        to = F.explode(F.array(gateway, host, host)) if self.has_gateways else F.col(host)
        return _sent_to(messages.withColumn("dest_qmgr", to), F.col("dest_qmgr"))

    def route(self, messages: DataFrame) -> Run:
        """Call `cw.route` with a topology that has no plans yet."""
        topology = cw.topology(self._exports(), spark=self.spark)
        return lambda: self.finish(cw.route(messages, topology, hops=4 if self.has_gateways else 0))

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

        def run() -> Callable[[], int]:
            lake.route(hops=0)
            return lake.outcomes().dropna(subset="dest_qmgr").count

        return run

    def _exports(self) -> Path:
        folder = self.folder / "exports"
        folder.mkdir(exist_ok=True)
        front, prefix = ("FRONT", "BACK.Q") if self.has_gateways else ("BENCH", "Q")
        queues = [
            f"DEFINE QLOCAL({prefix}{x}) CLUSTER(BENCH) DEFBIND(NOTFIXED)" for x in range(QUEUES)
        ]
        aliases = [
            f"DEFINE QALIAS(Q{x}) TARGET(BACK.Q{x}) CLUSTER(FRONT) DEFBIND(NOTFIXED)"
            for x in range(QUEUES)
        ]
        own = {f"SEND{x}": ([front], list[str]()) for x in range(SENDERS)}
        own |= {f"HOST{x}": (["BENCH"], queues) for x in range(HOSTS)}
        own |= {x: (["BENCH"], [*queues, "ALTER QMGR REPOS(BENCH)"]) for x in ("HOST0", "HOST1")}
        for x in range(GATEWAYS if self.has_gateways else 0):
            own[f"GATE{x}"] = (["FRONT", "BENCH"], [*aliases, "ALTER QMGR REPOS(FRONT)"])
        for qmgr, (clusters, lines) in own.items():
            receivers = (
                f"DEFINE CHANNEL({x}.{qmgr}) CHLTYPE(CLUSRCVR) CLUSTER({x}) CONNAME('{qmgr}')"
                for x in clusters
            )
            (folder / f"{qmgr}.mqsc").write_text("\n".join([*receivers, *lines, ""]))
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
    parser.add_argument("--gateway", action="store_true", help="follow hops through gateways")
    parser.add_argument("--one-case", action="store_true", help=argparse.SUPPRESS)
    options = parser.parse_args()
    if options.gateway and options.lake:
        parser.error("--gateway cannot be combined with --lake")
    if options.one_case:
        print(json.dumps(peak_memory(options.memory[0], options.busy[0], gateway=options.gateway)))
        return
    times = (
        timed(options.messages, options.rounds, lake=options.lake, gateway=options.gateway)
        if options.rounds
        else []
    )
    memory = []
    for busy, messages in product(options.busy, options.memory):
        case = [__file__, "--one-case", "--memory", str(messages), "--busy", str(busy)]
        memory.append(timed_process(case + ["--gateway"] * options.gateway).output)
        print(json.dumps(memory[-1]), file=sys.stderr, flush=True)
    document = {"transformation": with_baselines(times, BASELINES), "worker_memory": memory}
    print(json.dumps(document, indent=1))


def timed(messages: int, rounds: int, *, lake: bool, gateway: bool) -> list[dict[str, Any]]:
    """Return each program's median time, and the most Spark jobs that one of its runs started."""
    with _bench(gateway=gateway) as bench:
        programs = {
            "Spark copy": bench.copy,
            ROUND_ROBIN: bench.round_robin,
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


def peak_memory(messages: int, busy: float, *, gateway: bool) -> Mapping[str, float]:
    """Route one batch, and return the peak memory of the largest worker and of this process."""
    with _bench(gateway=gateway) as bench:
        run = bench.route(bench.messages(messages, busy))
        with watched() as memory:
            count = run()
        _check(bench, count(), messages)
    worker = max(mib for name, mib in memory.items() if name not in (JAVA, TREE))
    mib = {"worker_mib": round(worker), "driver_mib": round(peak_mib())}
    return {"messages": messages, "busy": busy, **mib}


def _measure(bench: Bench, run: Run, messages: int) -> tuple[float, int]:
    """Return a run's seconds and Spark jobs, including those of the Delta commit."""
    log = bench.folder / f"log-{uuid.uuid4().hex}"
    with recorded(bench.spark, log):
        start = time.perf_counter()
        count = run()
        seconds = round(time.perf_counter() - start, 2)
    _check(bench, count(), messages)
    return seconds, read_log(log).jobs


def _check(bench: Bench, routed: int, messages: int) -> None:
    if routed != (rows := messages * (3 if bench.has_gateways else 1)):
        sys.exit(f"{routed:,} of {rows:,} rows have a destination")


def _sent_to(messages: DataFrame, host: Column) -> DataFrame:
    channel = F.concat(F.lit("TO."), host)
    chosen = {"dest_qmgr": host, "dest_object": F.col("object_name"), "channel": channel}
    return messages.withColumns(chosen | {x: F.lit(y) for x, y in _CONSTANT_OUTCOME.items()})


@contextmanager
def _bench(*, gateway: bool) -> Iterator[Bench]:
    with TemporaryDirectory(prefix="clwl-bench-") as folder, plain_session(folder) as spark:
        yield Bench(spark, Path(folder), gateway)


def plain_session(folder: str, changes: dict[str, str] | None = None) -> SparkSession:
    """Start a local session with Delta, and none of the tuning of a session that clwl starts."""
    cache = cache_folder(os.environ)
    java = java_home(cache, os.environ)
    jars = os.pathsep.join(map(str, delta_jars(cache, java, os.environ)))
    os.environ.update(
        JAVA_HOME=str(java.path), PYSPARK_PYTHON=sys.executable, SPARK_LOCAL_IP="127.0.0.1"
    )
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
    return SparkSession.builder.config(map={**settings, **(changes or {})}).getOrCreate()


if __name__ == "__main__":
    main()
