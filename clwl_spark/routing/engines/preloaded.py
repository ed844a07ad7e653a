"""What the process loads that workers are forked from: the tasks, and the compiled kernel.

Importing it is all that is wanted of it.
"""

import gc
from importlib import import_module

gc.set_threshold(50_000)  # before the libraries: what they leave is there to stay
import_module("clwl_spark.routing.engines.tasks")
import_module("clwl_spark.algorithm.choose").load()
# A worker that looked through all this for garbage would copy the pages that it shares.
gc.freeze()
