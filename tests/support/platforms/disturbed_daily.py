"""A spark-submit job that runs a command, with the executors reading even small files of puts.

If its first argument is `disturbed`, an executor is killed while it holds the puts, and another
while it holds the routed batch. The driver is killed when the outcomes and hops are committed, but
not yet the counts and the routing state.

With `in_walk`, the day has several slices, and the executor that has made the choices is killed
before it has stored their state.
"""

import os
import signal
import sys
from pathlib import Path

from pyspark import TaskContext
from routing_jobs import kill_own_executor  # Submitted with --py-files, without its package.

from clwl_spark.cli import main
from clwl_spark.lakehouse.load.inputs import executor_files, load_inputs
from clwl_spark.lakehouse.route import commit
from clwl_spark.routing import transform
from clwl_spark.routing.transport.bypass import WALK_BUCKET
from clwl_spark.spark import parallel


def kill_executor(_):
    if TaskContext.get().attemptNumber() == 0:
        kill_own_executor()


def read_then_lose_executor(spark, *arguments):
    files = executor_files.read_on_executors(spark, *arguments)
    assert any(file.remote for file in files.values())
    spark.sparkContext.parallelize([0], 1).foreach(kill_executor)
    return files


def write_and_disturb(lake, run, batch, table, once, write=commit._write_results, **options):
    write(lake, run, batch, table, once, **options)
    if table == "outcomes":
        lake.spark.sparkContext.parallelize([0], 1).foreach(kill_executor)
    else:  # The rejected messages are the last results.
        kill_driver()


def walk_then_lose_executor(*arguments, build=transform.bucket_state_function):
    route = build(*arguments)
    marker = Path("killed").absolute()

    def route_and_kill(key, rows, state):
        yield from route(key, rows, state)
        if key == (WALK_BUCKET,) and not marker.exists():
            marker.touch()
            kill_own_executor()

    return route_and_kill


def kill_driver():
    jvm = os.getppid()
    assert "SparkSubmit" in Path(f"/proc/{jvm}/cmdline").read_text()
    os.kill(jvm, signal.SIGKILL)
    os.kill(os.getpid(), signal.SIGKILL)


if __name__ == "__main__":
    executor_files.TASK_BYTES = 1
    if sys.argv[1] == "disturbed":
        load_inputs.read_on_executors = read_then_lose_executor
        commit._write_results = write_and_disturb
    if sys.argv[1] == "in_walk":
        parallel._MESSAGES_PER_TASK = 10
        transform.bucket_state_function = walk_then_lose_executor
    sys.exit(main(sys.argv[2:]))
