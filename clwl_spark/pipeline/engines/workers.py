"""Worker processes of this machine, for work on files that are there for all of them.

They are forked from a clean process that has loaded what they need, never from this one, whose
session has threads; and they know nothing of the program that runs here, so that a script without
`if __name__ == "__main__"` is not run again in each of them.
"""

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
from clwl_spark.filesystem import access
from clwl_spark.filesystem.access import Storage
from clwl_spark.spark.machine import (
    TemporaryFolder,
    end_with_parent,
    machine_cores,
    without_program,
)

Task = TypeVar("Task")
Done = TypeVar("Done")
_PRELOADED: Final = ("clwl_spark.pipeline.engines.preload",)


class Workers:
    """Processes that do tasks side by side, and a folder of temporary files for all of them.

    Processes are started when they are first wanted, and kept until `close`.
    """

    def __init__(self, processes: int) -> None:
        """Start nothing yet.

        Args:
            processes: how many, at the most.
        """
        self.processes = processes
        self._temporary = TemporaryFolder("clwl-route-")
        self._pool: ProcessPoolExecutor | None = None

    @property
    def folder(self) -> Path:
        """Of temporary files."""
        return self._temporary.path

    def do(
        self, function: Callable[[Task], Done], tasks: Iterable[Task], *, here: bool
    ) -> Iterator[Done]:
        """What a function makes of tasks, in their order.

        Args:
            function: of a module, so that workers find it.
            tasks: given to it.
            here: within this process, one after the other.

        Raises:
            WorkerLostError: the system ended a worker.
        """
        if here:
            yield from map(function, tasks)
            return
        try:
            yield from self._started().map(function, tasks)
        except BrokenProcessPool:
            self._pool = None
            raise WorkerLostError(
                "a worker process was killed, probably because the system ran out of memory. "
                "Lower the worker_memory_mib setting, or use --engine spark. Nothing is lost: "
                "the next `clwl route` resumes where this one stopped"
            ) from None

    def start_loading(self) -> bool:
        """Have the workers' libraries loaded meanwhile; False = the workers are there already."""
        if self._pool is None:
            start_soon()
        return self._pool is None

    def close(self) -> None:
        """End the processes, whatever they do, and take their files away."""
        if self._pool is not None:
            # There is no public way to stop busy workers (tests/spark/test_internals.py).
            for process in (self._pool._processes or {}).values():  # noqa: SLF001
                process.terminate()
            self._pool.shutdown(cancel_futures=True)
        self._pool = None
        self._temporary.close()

    def _started(self) -> ProcessPoolExecutor:
        if self._pool is None:
            start_soon()
            context = get_context("forkserver")
            # Of the environment they have what it was when their parent process began.
            given = (str(self.folder), access.in_use(), access.variables())
            self._pool = ProcessPoolExecutor(self.processes, context, _begin, given)
            with without_program():
                for _ in range(self.processes):
                    self._pool.submit(_nothing)
        return self._pool


def start_soon() -> None:
    """Start the process that workers are forked from, which loads what they need meanwhile."""
    set_forkserver_preload([*_PRELOADED])
    resource_tracker.ensure_running()  # first, since it unblocks signals
    # It inherits this: Ctrl-C would print the stack of its imports.
    before = signal.pthread_sigmask(signal.SIG_BLOCK, [signal.SIGINT])
    try:
        ensure_running()
    finally:
        signal.pthread_sigmask(signal.SIG_SETMASK, before)


@contextmanager
def workers(processes: int = 0) -> Iterator[Workers]:
    """Lend workers for the block.

    Args:
        processes: how many, at the most; 0 = as many as this process has cores.
    """
    pool = Workers(processes or machine_cores())
    try:
        yield pool
    finally:
        pool.close()


def _begin(folder: str, storage: Storage, variables: dict[str, str]) -> None:
    """In a worker: reach object stores as this process does, and end with it."""
    access.take_variables(variables)
    access.use(storage)
    end_with_parent(folder)


def _nothing() -> None:
    """A task that makes a process start."""
