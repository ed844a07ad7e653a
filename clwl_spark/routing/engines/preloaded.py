"""What the process loads that workers are forked from: the tasks, and the compiled kernel.

Importing it is all that is wanted of it.
"""

import gc

from clwl_spark.algorithm import choose
from clwl_spark.routing.engines import tasks

__all__ = ["tasks"]

choose.load()
# A worker that looked through all this for garbage would copy the pages that it shares.
gc.freeze()
gc.set_threshold(50_000)
