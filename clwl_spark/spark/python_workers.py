"""The daemon from which a local session forks its Python workers, with their libraries loaded.

With Spark's own daemon each worker takes a second to import them, and searches all of them for
garbage after each task. This module wraps `pyspark.daemon`, and replaces its `worker` function.
"""

import gc
import importlib
import sys
from collections.abc import Callable

_PRELOADED = ("pandas", "pyarrow", "numba", "pyspark.worker", "clwl_spark.routing.transform")

_HANGUPS = (BrokenPipeError, ConnectionResetError)


def _ignoring_hangups(worker: Callable[..., int]) -> Callable[..., int]:
    """Wrap a worker so that it ends without a traceback when Spark closes the connection.

    Spark does that when a task has enough rows, as for `isEmpty`. Nothing has failed then.
    """

    def work(*arguments: object) -> int:
        try:
            return worker(*arguments)
        except _HANGUPS:
            return 1

    return work


def _report_unless_hangup(unraisable: "sys.UnraisableHookArgs") -> None:
    """From Python 3.13 on, the worker's buffered output reports the hangup again as it closes."""
    if not isinstance(unraisable.exc_value, _HANGUPS):
        sys.__unraisablehook__(unraisable)


if __name__ == "__main__":
    # Prefer the installed PySpark: the one in Spark's archives is compiled again each time.
    sys.path.sort(key=lambda x: x.endswith((".zip", ".jar")))
    daemon = importlib.import_module("pyspark.daemon")
    for name in _PRELOADED:
        importlib.import_module(name)
    vars(daemon)["worker"] = _ignoring_hangups(daemon.worker)
    sys.unraisablehook = _report_unless_hangup
    gc.freeze()
    daemon.manager()
