"""Worker processes on this machine, which exchange data through temporary files.

They are forked from a clean process that has loaded their libraries, and never from this one, whose
session has threads. They do not load the main module, so a script without
`if __name__ == "__main__"` does not run again in each of them.
"""

import os
import signal
from collections.abc import Callable, Iterable, Iterator
from concurrent.futures import ProcessPoolExecutor
from concurrent.futures.process import BrokenProcessPool
from contextlib import contextmanager
from multiprocessing import get_context, resource_tracker
from multiprocessing.forkserver import ensure_running, set_forkserver_preload
from pathlib import Path
from typing import Final, TypeVar

from clwl_spark.errors import WorkerLostError
from clwl_spark.spark.filesystem import access
from clwl_spark.spark.filesystem.access import Storage
from clwl_spark.spark.machine import (
    TemporaryFolder,
    end_with_parent,
    machine_cores,
    with_environment,
    without_main_module,
)

Task = TypeVar("Task")
Done = TypeVar("Done")
_PRELOADED: Final = ("clwl_spark.lakehouse.route.engines.preload",)
_REUSE_FREED_MEMORY: Final = {
    "MALLOC_MMAP_THRESHOLD_": str(32 * 2**20),
    "MALLOC_TRIM_THRESHOLD_": str(256 * 2**20),
    "MIMALLOC_PURGE_DELAY": "1000",
}
"""Settings of glibc's and Arrow's allocators. Each task frees and allocates the same large arrays,
and by default the allocators return them to the kernel, which then has to clear every page again.
"""


class Workers:
    """A pool of processes with a shared temporary folder. They start on first use."""

    def __init__(self, processes: int) -> None:
        self.processes = processes
        self._temporary = TemporaryFolder("clwl-route-")
        self._pool: ProcessPoolExecutor | None = None

    @property
    def folder(self) -> Path:
        return self._temporary.path

    def do(
        self, function: Callable[[Task], Done], tasks: Iterable[Task], *, here: bool
    ) -> Iterator[Done]:
        """Yield `function(task)` for each task, in order.

        It runs in this process if `here` is true, and otherwise in the workers. The function must
        be defined at module level.

        Raises:
            WorkerLostError: a worker was killed.
        """
        if here:
            yield from map(function, tasks)
            return
        try:
            yield from self._running_pool().map(function, tasks)
        except BrokenProcessPool:
            self._pool = None
            raise WorkerLostError(
                "a worker process was killed, probably because the system ran out of memory. "
                "Lower the worker_memory_mib setting, or use --engine spark. Nothing is lost: "
                "the next `clwl route` resumes where this one stopped"
            ) from None

    def start_loading(self) -> bool:
        """Begin to load the workers' libraries in the background, unless the workers are running.

        Return True if it has begun, in which case the caller has time for other work.
        """
        if self._pool is None:
            start_fork_server()
        return self._pool is None

    def close(self) -> None:
        """Terminate the processes, even if they are busy, and delete their files."""
        if self._pool is not None:
            # There is no public way to stop busy workers (tests/spark/test_internals.py).
            for process in (self._pool._processes or {}).values():  # noqa: SLF001
                process.terminate()
            self._pool.shutdown(cancel_futures=True)
        self._pool = None
        self._temporary.close()

    def _running_pool(self) -> ProcessPoolExecutor:
        """Return the pool, and start its processes if they are not running."""
        if self._pool is None:
            start_fork_server()
            context = get_context("forkserver")
            # Workers inherit the environment from when the fork server started, which may be old.
            arguments = (str(self.folder), access.current_storage(), access.store_variables())
            self._pool = ProcessPoolExecutor(self.processes, context, _init_worker, arguments)
            # Start all processes now, while the main module is hidden from them.
            with without_main_module():
                for _ in range(self.processes):
                    self._pool.submit(_nothing)
        return self._pool


def start_fork_server() -> None:
    """Start multiprocessing's fork server, which preloads the routing workers' libraries."""
    set_forkserver_preload([*_PRELOADED])
    resource_tracker.ensure_running()  # first, since it unblocks signals
    allocator_settings = {
        name: os.environ.get(name, default) for name, default in _REUSE_FREED_MEMORY.items()
    }
    # The server inherits the blocked signal. Otherwise Ctrl-C would print the stack of its imports.
    previous_mask = signal.pthread_sigmask(signal.SIG_BLOCK, [signal.SIGINT])
    try:
        with with_environment(allocator_settings):
            ensure_running()
    finally:
        signal.pthread_sigmask(signal.SIG_SETMASK, previous_mask)


@contextmanager
def workers(processes: int = 0) -> Iterator[Workers]:
    """Yield a pool of worker processes, and close it afterwards; 0 = one for each core."""
    pool = Workers(processes or machine_cores())
    try:
        yield pool
    finally:
        pool.close()


def _init_worker(folder: str, storage: Storage, variables: dict[str, str]) -> None:
    """Give a worker its parent's access to object stores, and make it end with its parent.

    `folder` is the shared temporary folder, and `variables` are the stores' environment variables.
    """
    access.set_store_variables(variables)
    access.use_storage(storage)
    end_with_parent(folder)


def _nothing() -> None:
    """Do nothing. Submitting this task makes the pool start a process."""
