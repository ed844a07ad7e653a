"""A spark-submit job that runs a command, with the executors reading even small files of puts.

If its first argument is `disturbed`, an executor is killed while it holds the puts, and the driver
as soon as they are committed.
"""

import os
import signal
import sys
from pathlib import Path

from pyspark import TaskContext
from routing_jobs import kill_own_executor

from clwl_spark.cli import main
from clwl_spark.traffic import executor_files, load_inputs, writing


def kill_executor(_):
    if TaskContext.get().attemptNumber() == 0:
        kill_own_executor()


def read_then_lose_executor(spark, *arguments):
    files = executor_files.read_on_executors(spark, *arguments)
    assert any(file.remote for file in files.values())
    spark.sparkContext.parallelize([0], 1).foreach(kill_executor)
    return files


def write_then_die(*arguments, write_rows=writing.write_rows):
    write_rows(*arguments)
    jvm = os.getppid()
    assert "SparkSubmit" in Path(f"/proc/{jvm}/cmdline").read_text()
    os.kill(jvm, signal.SIGKILL)
    os.kill(os.getpid(), signal.SIGKILL)


if __name__ == "__main__":
    executor_files.TASK_BYTES = 1
    if sys.argv[1] == "disturbed":
        load_inputs.read_on_executors = read_then_lose_executor
        writing.write_rows = write_then_die
    sys.exit(main(sys.argv[2:]))
