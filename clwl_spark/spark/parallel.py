"""Run a session's small jobs in parallel, and find out how many cores it has."""

from collections.abc import Callable, Iterable
from concurrent.futures import ThreadPoolExecutor
from contextvars import copy_context
from typing import Final, TypeVar

from pyspark import inheritable_thread_target
from pyspark.errors import PySparkAttributeError
from pyspark.sql import SparkSession
from pyspark.sql import functions as F

from clwl_spark.spark.embedded import is_embedded
from clwl_spark.spark.machine import machine_cores

Given = TypeVar("Given")
Made = TypeVar("Made")
_AT_A_TIME: Final = 4
_RANGE: Final = 100_000


def run_parallel(
    spark: SparkSession, do: Callable[[Given], Made], many: Iterable[Given]
) -> list[Made]:
    """Call a function for each item in four threads, and return the results in order."""
    target = inheritable_thread_target(spark)(do)
    with ThreadPoolExecutor(_AT_A_TIME) as pool:
        futures = [pool.submit(copy_context().run, target, x) for x in many]
        return [x.result() for x in futures]


def session_cores(spark: SparkSession) -> int:
    """Return how many tasks the session runs at a time."""
    if is_embedded(spark):
        return machine_cores()
    try:
        return int(spark.sparkContext.defaultParallelism)
    except PySparkAttributeError:
        # Spark Connect has no way to ask; a range has as many partitions.
        parts = spark.range(_RANGE).select(F.spark_partition_id()).distinct()
        return int(parts.count())


def runs_on_this_machine(spark: SparkSession) -> bool:
    """Return whether the session's tasks run only on this process's own cores."""
    if is_embedded(spark):
        return True
    try:
        return str(spark.sparkContext.master).startswith("local")
    except PySparkAttributeError:
        return False
