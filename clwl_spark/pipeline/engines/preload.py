"""What the process loads that workers are forked from: the tasks, and the compiled kernel.

Importing it is all that is wanted of it.
"""

import gc
import signal
from importlib import import_module

gc.set_threshold(50_000)  # before the libraries: what they leave is there to stay
import_module("clwl_spark.pipeline.engines.tasks")
import_module("clwl_spark.mq.algorithm.choose").load()
# A worker that looked through all this for garbage would copy the pages that it shares.
gc.freeze()
# Ctrl-C was held back until here (`start_soon`); one that has come is dropped.
signal.signal(signal.SIGINT, signal.signal(signal.SIGINT, signal.SIG_IGN))
signal.pthread_sigmask(signal.SIG_UNBLOCK, [signal.SIGINT])
