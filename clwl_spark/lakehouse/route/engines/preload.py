"""Importing this module prepares the process from which workers are forked.

It loads the tasks and the compiled kernel.
"""

import gc
import signal
from importlib import import_module

gc.set_threshold(50_000)  # before the imports, whose objects are permanent
import_module("clwl_spark.lakehouse.route.engines.tasks")
import_module("clwl_spark.mq.algorithm.choose").load()
# A worker that looked through all this for garbage would copy the pages that it shares.
gc.freeze()
# Ctrl-C was held back until here (`start_fork_server`); one that has come is dropped.
_handler = signal.signal(signal.SIGINT, signal.SIG_IGN)
signal.signal(signal.SIGINT, _handler)
signal.pthread_sigmask(signal.SIG_UNBLOCK, [signal.SIGINT])
