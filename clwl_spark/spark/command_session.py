"""A local Spark that a command has started for itself: it ends soon, and without stacks."""

import logging
import signal
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from typing import Final

from py4j.protocol import Py4JError
from pyspark.sql import SparkSession

from clwl_spark.spark.internals import has_jvm, silence_accumulator_errors
from clwl_spark.spark.signals import on_stop, repeating

_CANCEL_SECONDS: Final = 0.2


@contextmanager
def commanded(spark: SparkSession, *, verbose: bool) -> Iterator[None]:
    """A signal that ends the block cancels Spark's jobs, for which other threads may wait.

    Args:
        spark: the session; one without Java is left as it is.
        verbose: failures are logged beside being raised; so they are under `spark.log.level`.
    """
    if not has_jvm(spark):
        yield
        return
    context = spark.sparkContext
    if not (verbose or spark.conf.get("spark.log.level", None)):
        context.setLogLevel("OFF")
        silence_accumulator_errors(spark)
        logging.getLogger("py4j").setLevel(logging.CRITICAL)
        logging.getLogger().addFilter(lambda x: x.module != "java_gateway")  # Py4J's too

    def stop(number: int) -> None:
        try:
            signal.raise_signal(number)
        except BaseException:
            # By another thread: this one's connection to Java is in the midst of a call.
            stack.enter_context(
                repeating(context.cancelAllJobs, _CANCEL_SECONDS, (Py4JError, OSError))
            )
            raise

    with ExitStack() as stack, on_stop(stop, once=True):
        yield
