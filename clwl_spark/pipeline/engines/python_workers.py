"""What a local session's Python workers are forked from: it has their libraries already.

Spark's own imports none of them, so that each worker does, for a second; and it looks through all
of them for garbage after each task. Source: `pyspark.daemon`, whose work this leaves to it.
"""

import gc
import importlib
import sys
from collections.abc import Callable

_OF_WORKERS = ("pandas", "pyarrow", "numba", "pyspark.worker", "clwl_spark.routing.transform")


def _quietly(worker: Callable[..., int]) -> Callable[..., int]:
    """A worker that ends without a traceback where Spark has hung up.

    So it does when a task has the rows that it wants, as that of `isEmpty`: nothing has failed.
    """

    def work(*arguments: object) -> int:
        try:
            return worker(*arguments)
        except (BrokenPipeError, ConnectionResetError):
            return 1

    return work


if __name__ == "__main__":
    # Spark puts archives first, whose PySpark is compiled anew each time; the installed one is not.
    sys.path.sort(key=lambda x: x.endswith((".zip", ".jar")))
    daemon = importlib.import_module("pyspark.daemon")
    for name in _OF_WORKERS:
        importlib.import_module(name)
    vars(daemon)["worker"] = _quietly(daemon.worker)
    gc.freeze()
    daemon.manager()
