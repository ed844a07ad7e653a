"""What a local session's Python workers are forked from: it has their libraries already.

Spark's own imports none of them, so that each worker does, for a second; and it looks through all
of them for garbage after each task. Source: `pyspark.daemon`, whose work this leaves to it.
"""

import gc
import importlib
import sys

_OF_WORKERS = ("pandas", "pyarrow", "pyspark.worker", "clwl_spark.routing.engines.arrow")

if __name__ == "__main__":
    # Spark puts archives first, whose PySpark is compiled anew each time; the installed one is not.
    sys.path.sort(key=lambda x: x.endswith((".zip", ".jar")))
    daemon = importlib.import_module("pyspark.daemon")
    for name in _OF_WORKERS:
        importlib.import_module(name)
    gc.freeze()
    daemon.manager()
