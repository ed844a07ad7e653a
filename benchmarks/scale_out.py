"""Measure how evenly routing on Spark divides into tasks, whatever the size of this machine.

Spark splits the work as it would for a cluster with one core per partition, but runs one task at a
time. A task's cost is its CPU time in the event log, plus the CPU time that the Python workers used
while it ran. Prints one JSON document, and each row on standard error.
"""

import argparse
import json
import sys
import threading
import time
from collections import defaultdict
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager, suppress
from itertools import product
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Any, Final

import lakes
import numpy as np
import psutil
from pyspark.sql import SparkSession
from stages import Log, read_log, recorded

from clwl_spark.lakehouse.route.run import RouteOptions, route
from clwl_spark.lakehouse.store.lake import Lake
from clwl_spark.spark.conf import with_settings
from clwl_spark.spark.local import spark_session

WARM_UP_MESSAGES: Final = 1_000_000
_SAMPLE_SECONDS: Final = 0.02
_SAMPLES_PER_LISTING: Final = 25
_PARALLELISM: Final = ("spark.sql.leafNodeDefaultParallelism", "spark.sql.shuffle.partitions")
_STEPS: Final = {
    "FlatMapGroupsInPandasWithState": "route",
    "Scan parquet": "read",
    "MapInArrow": "write",
}
"""A stage is named after the first of these plan nodes that it has."""
CpuBetween = Callable[[float, float], float]


def main() -> None:
    """Measure every combination of the options in one JVM."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--messages", type=int, nargs="+", default=[10_000_000, 100_000_000])
    parser.add_argument("--partitions", type=int, nargs="+", default=[2, 16, 128])
    parser.add_argument(
        "--busy", type=float, nargs="+", default=[0.0, 0.5], help="share of one queue manager"
    )
    parser.add_argument("--hops", type=int, default=0, help="as for `clwl route`")
    parser.add_argument("--work", type=Path, default=lakes.WORK, help="where lakes are kept")
    options = parser.parse_args()
    rows = []
    with spark_session({"spark.master": "local[1]"}) as spark:
        measure(spark, lakes.generated(options.work, WARM_UP_MESSAGES), 2, options.hops)
        cases = product(options.messages, options.partitions, options.busy)
        for messages, partitions, busy in cases:
            lake = lakes.generated(options.work, messages, busy)
            case = {"engine": "spark", "messages": messages, "partitions": partitions, "busy": busy}
            rows.append(case | measure(spark, lake, partitions, options.hops))
            print(json.dumps(rows[-1]), file=sys.stderr, flush=True)
    print(json.dumps({"scale_out": rows}, indent=1))


def measure(spark: SparkSession, source: Path, partitions: int, hops: int = 0) -> dict[str, Any]:
    """Route a copy of the lake, and summarise its tasks."""
    lake = Lake(spark, str(lakes.fresh_copy(source)))
    with TemporaryDirectory() as folder:
        log = Path(folder, "log")
        with (
            with_settings(spark, dict.fromkeys(_PARALLELISM, str(partitions))),
            python_workers_cpu() as python_cpu,
            recorded(spark, log),
        ):
            route(lake, RouteOptions(engine="spark", state_partitions=partitions, hops=hops))
        return summarise(read_log(log), python_cpu)


def summarise(log: Log, python_cpu: CpuBetween) -> dict[str, Any]:
    """Return the total CPU time of a run's tasks, and the parts that more cores cannot shorten.

    `serial` is the share spent in stages with one task. `critical_path` is the share spent in the
    largest task of each stage; its inverse is the greatest possible speed-up.
    """
    seconds: dict[int, list[float]] = defaultdict(list)
    for task in log.tasks:
        seconds[task.stage].append(task.cpu_seconds + python_cpu(task.start, task.end))
    total = sum(map(sum, seconds.values()))
    steps = {x.number: _step(x.steps) for x in log.stages}
    by_size = sorted(seconds, key=lambda x: -max(seconds[x]))
    return {
        "task_seconds": round(total, 1),
        "serial": round(sum(x[0] for x in seconds.values() if len(x) == 1) / total, 4),
        "largest_task": round(max(seconds[by_size[0]]) / total, 4),
        "largest_step": steps[by_size[0]],
        "critical_path": round(sum(map(max, seconds.values())) / total, 4),
        "stages": [
            [steps[x], len(seconds[x]), round(sum(seconds[x]), 2), round(max(seconds[x]), 2)]
            for x in by_size[:6]
        ],
    }


def _step(nodes: Sequence[str]) -> str:
    return next((name for node, name in _STEPS.items() if node in nodes), "other")


@contextmanager
def python_workers_cpu() -> Iterator[CpuBetween]:
    """Sample the Python workers, and yield a function that returns their CPU time in a period."""
    times: list[float] = []
    totals: list[float] = []
    done = threading.Event()

    def sample() -> None:
        used: dict[int, float] = {}
        workers: list[psutil.Process] = []
        while not done.wait(_SAMPLE_SECONDS):
            with suppress(psutil.NoSuchProcess):
                if len(times) % _SAMPLES_PER_LISTING == 0:
                    workers = [y for x in psutil.Process().children() for y in x.children(True)]
            for worker in workers:
                with suppress(psutil.NoSuchProcess):
                    cpu = worker.cpu_times()
                    used[worker.pid] = cpu.user + cpu.system
            times.append(time.time())
            totals.append(sum(used.values()))

    def between(start: float, end: float) -> float:
        before, after = np.interp([start, end], times, totals)
        return float(after - before)

    sampler = threading.Thread(target=sample)
    sampler.start()
    try:
        yield between
    finally:
        done.set()
        sampler.join()


if __name__ == "__main__":
    main()
