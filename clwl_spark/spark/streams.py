"""Run a stream over the available data, and hand each batch to a function."""

from collections.abc import Callable, Iterator
from contextlib import contextmanager
from functools import partial
from typing import Final

from pyspark.errors import PySparkException
from pyspark.sql import DataFrame, SparkSession
from pyspark.sql.streaming.listener import StreamingQueryProgress

from clwl_spark.errors import raised_within
from clwl_spark.spark.conf import limit_to_serverless, reading_logs, serverless_folder
from clwl_spark.spark.internals import has_jvm, keeping_active_session
from clwl_spark.spark.parallel import job_name, jobs_named

BatchFunction = Callable[[DataFrame, int], None]
_SLOW_START: Final = "Python worker failed to connect back"
"""Spark gives a new Python 10 seconds to start; on a machine that is busy it may need longer."""
_STARTS: Final = 4
_STATE_METRICS: Final = (
    "numRowsTotal",
    "numRowsUpdated",
    "allUpdatesTimeMs",
    "commitTimeMs",
    "memoryUsedBytes",
)
"""The metrics that are summed over a stream's stateful operators."""


def batches_run_in_process(spark: SparkSession) -> bool:
    """Return whether `foreachBatch` functions run in this process, and so can set variables."""
    return has_jvm(spark) and not serverless_folder(spark)


def run_batches(rows: DataFrame, function: BatchFunction, checkpoint: str) -> dict[str, int]:
    """Run a stream's available data through `foreachBatch`; return the last batch's metrics.

    With Spark Connect the function is pickled and runs in a process of the server, so what it
    leaves in variables is lost. A clwl error that it or a worker raises is raised here as well.
    """
    for left in reversed(range(_STARTS)):
        try:
            return _run_once(rows, function, checkpoint)
        except PySparkException as error:  # Connect starts a Python before there is a query
            ours = raised_within(str(error))
            if ours is not None:
                raise ours from None
            if not left or _SLOW_START not in str(error):
                raise
    return {}


def _run_once(rows: DataFrame, function: BatchFunction, checkpoint: str) -> dict[str, int]:
    if name := job_name(rows.sparkSession):
        function = partial(_run_named, function, name)
    with (
        reading_logs(rows.sparkSession),
        keeping_active_session(),
        released_callback(function, serverless_folder(rows.sparkSession)) as callback,
    ):
        query = (
            rows.writeStream.foreachBatch(callback)
            .option("checkpointLocation", checkpoint)
            .trigger(availableNow=True)
            .start()
        )
        query.awaitTermination()
        batches = [progress for progress in query.recentProgress if _input_rows(progress)]
        return progress_metrics(batches[-1]) if batches else {}


def _run_named(function: BatchFunction, name: str, frame: DataFrame, batch_id: int) -> None:
    with jobs_named(frame.sparkSession, name):
        function(frame, batch_id)


def _input_rows(progress: StreamingQueryProgress) -> int:
    # Through Spark Connect, only the sources have a count.
    return sum(int(source["numInputRows"]) for source in progress["sources"])


def progress_metrics(progress: StreamingQueryProgress) -> dict[str, int]:
    """Return a batch's metrics under Spark's names, as a StreamingQueryListener gets them.

    These are `numInputRows`, the milliseconds of each step (`durationMs.addBatch`), and sums over
    the stateful operators (`stateOperators.numRowsTotal`).
    """
    operators = progress["stateOperators"]  # PySpark 3.5 gives a plain dictionary.
    state = {x: sum(int(y[x]) for y in operators) for x in _STATE_METRICS if operators}
    return {
        "numInputRows": _input_rows(progress),
        **{f"durationMs.{x}": int(y) for x, y in sorted(progress["durationMs"].items())},
        **{f"stateOperators.{x}": y for x, y in state.items()},
    }


@contextmanager
def released_callback(function: BatchFunction, rows_in: str = "") -> Iterator[BatchFunction]:
    """Yield a `foreachBatch` wrapper that drops its reference to `function` after the block.

    The JVM never releases a callback while Python holds the stream's frames, and Python keeps those
    while the JVM holds the callback. `route --follow` would fill its memory with plans. `rows_in`
    is the serverless folder for the batches' session, which may differ from the caller's.
    """
    slot = [function]

    def call(frame: DataFrame, batch_id: int) -> None:
        limit_to_serverless(frame.sparkSession, rows_in)
        slot[0](frame, batch_id)

    try:
        yield call
    finally:
        slot.clear()
