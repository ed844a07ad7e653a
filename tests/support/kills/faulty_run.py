"""Run `clwl` in this process, and kill its worker processes as soon as they exist.

Usage: faulty_run.py worker:killed ARGUMENT..., with the arguments of `clwl`.
"""

import os
import signal
import sys
import threading
import time
from collections.abc import Callable
from typing import Any

from clwl_spark.cli import main
from clwl_spark.lakehouse.route.engines import embedded
from clwl_spark.lakehouse.route.engines.workers import Workers


def with_workers(happens: Callable[[int], None]) -> None:
    """Let workers do everything, and something happen to one of them before it has work."""
    embedded.HERE_ROWS = 0
    started = Workers._running_pool

    def start(self: Workers) -> Any:
        pool = started(self)
        deadline = time.monotonic() + 60
        while not pool._processes and time.monotonic() < deadline:
            time.sleep(0.01)
        if not hasattr(self, "met"):
            self.met = True  # type: ignore[attr-defined]
            for worker in [*pool._processes]:
                happens(worker)
        return pool

    Workers._running_pool = start  # type: ignore[method-assign]


def kill(worker: int) -> None:
    threading.Timer(0.05, os.kill, (worker, signal.SIGKILL)).start()


FAULTS = {"worker:killed": kill}

if __name__ == "__main__":
    with_workers(FAULTS[sys.argv[1]])
    sys.exit(main(sys.argv[2:]))
