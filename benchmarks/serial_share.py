"""The share of a message's cost in `lake.daily` that more cores cannot shorten (Linux).

The days are those of `day_on_spark.py --slim --governed`. Spark divides the work as it would for 16
cores, but runs one task at a time, so that the Python workers' CPU time belongs to that task.

Serial are the driver, and each task that takes more CPU time than the rest of its stage. The JVM's
compiler and collector are left out. A message's cost is the difference between the last two days,
so the fixed cost of a night does not count. Earlier days only warm up the JVM.
"""

import argparse
import json
import re
import sys
import threading
from collections import defaultdict
from collections.abc import Callable, Iterator, Mapping
from contextlib import chdir, contextmanager, suppress
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Final

import psutil
from day_on_spark import JOB, Meter, hide_table_files, run_day, uninstall_embedded_engine
from pyspark.sql import SparkSession
from scale_out import CpuBetween, python_workers_cpu
from stages import Log, read_log, recorded
from transformation import plain_session

MILLION: Final = 1_000_000
PARALLEL: Final = "parallel_tasks"
SETTINGS: Final = {
    "spark.master": "local[1]",
    "spark.default.parallelism": "16",
    # A compiler thread that ends would leave its CPU time in the process's total.
    "spark.driver.extraJavaOptions": "-XX:-UseDynamicNumberOfCompilerThreads",
}
HOUSEKEEPING: Final = re.compile(r"C\d Compiler|GC Thread|G1 |VM Thread|spark-listener")
"""The names of the JVM's threads that work beside the job."""


class SerialMeter(Meter):
    """Also divides the CPU seconds of each day's job into its serial and its parallel parts."""

    def __init__(self, spark: SparkSession) -> None:
        super().__init__(spark)
        self.days: list[dict[str, float]] = []
        self._spark = spark
        children = psutil.Process().children(recursive=True)
        self._jvm = next(child for child in children if child.name() == "java")

    @contextmanager
    def step(self, name: str) -> Iterator[None]:
        """Record the cost of a block."""
        if name != JOB:
            with super().step(name):
                yield
            return
        earlier_threads = set(threading.enumerate())
        with TemporaryDirectory() as folder, python_workers_cpu() as workers_cpu:
            samplers = {thread.native_id for thread in set(threading.enumerate()) - earlier_threads}
            with recorded(self._spark, Path(folder, "log")), super().step(name):
                python_before = cpu_seconds(psutil.Process(), samplers.__contains__)
                jvm_before = cpu_seconds(self._jvm, self._is_housekeeping)
                yield
                python = cpu_seconds(psutil.Process(), samplers.__contains__) - python_before
                jvm = cpu_seconds(self._jvm, self._is_housekeeping) - jvm_before
            log = read_log(Path(folder, "log"))
            self.days.append({"python_driver": python, **divide(log, jvm, workers_cpu)})
        print(self.days[-1], file=sys.stderr)

    def _is_housekeeping(self, thread_id: int) -> bool:
        with suppress(OSError):
            name = Path(f"/proc/{self._jvm.pid}/task/{thread_id}/comm").read_text()
            return bool(HOUSEKEEPING.match(name))
        return False


def cpu_seconds(process: psutil.Process, is_left_out: Callable[[int], bool]) -> float:
    """Return a process's CPU time so far, without that of the threads with some IDs."""
    threads = [thread for thread in process.threads() if is_left_out(thread.id)]
    used = process.cpu_times()
    left_out = sum(thread.user_time + thread.system_time for thread in threads)
    return float(used.user + used.system - left_out)


def divide(log: Log, jvm_seconds: float, workers_cpu: CpuBetween) -> dict[str, float]:
    """Divide the CPU time of a JVM and its Python workers among the driver and the tasks."""
    by_stage: dict[int, list[float]] = defaultdict(list)
    for task in log.tasks:
        by_stage[task.stage].append(task.cpu_seconds + workers_cpu(task.start, task.end))
    lone = sum(max(tasks) for tasks in by_stage.values() if 2 * max(tasks) > sum(tasks))
    return {
        "jvm_driver": jvm_seconds - sum(task.cpu_seconds for task in log.tasks),
        "lone_tasks": lone,
        PARALLEL: sum(map(sum, by_stage.values())) - lone,
    }


def cost_of_a_million(
    smaller: Mapping[str, float], larger: Mapping[str, float], more_messages: int
) -> dict[str, float]:
    """Return the CPU seconds that a further million messages add to each part, and their share."""
    # A part that does not grow can seem to shrink, which must not hide another's growth.
    parts = {name: max(larger[name] - smaller[name], 0) for name in larger}
    total = sum(parts.values())
    figures = {name: round(seconds * MILLION / more_messages, 2) for name, seconds in parts.items()}
    return figures | {"serial_share": round(1 - parts[PARALLEL] / total, 4)}


def main() -> None:
    """Run the days, and print the cost of a million messages."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument(
        "--messages",
        type=int,
        nargs="+",
        default=[20_000, MILLION, 3 * MILLION],
        help="of each day; a small day takes other paths through the code than a large one",
    )
    sizes = parser.parse_args().messages
    if not sizes[1:] or sizes != sorted(set(sizes)):
        parser.error("--messages needs at least two different numbers, in ascending order")
    uninstall_embedded_engine()
    hide_table_files()
    with TemporaryDirectory() as folder, plain_session(folder, SETTINGS) as spark, chdir(folder):
        meter = SerialMeter(spark)
        for schema in ("landing", "mq"):
            spark.sql(f"CREATE SCHEMA {schema}")
        for day, messages in enumerate(sizes):
            run_day(spark.newSession(), meter, day, messages, files=False)
    figures = cost_of_a_million(meter.days[-2], meter.days[-1], sizes[-1] - sizes[-2])
    print(json.dumps({"serial_share": [{"messages": sizes[-1], **figures}]}, indent=1))


if __name__ == "__main__":
    main()
