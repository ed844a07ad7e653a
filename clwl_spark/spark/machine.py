"""This machine's resources: cores, memory, worker processes and temporary folders."""

import ctypes
import fcntl
import gc
import math
import os
import platform
import resource
import shutil
import signal
import stat
import sys
import tempfile
import threading
import time
from collections.abc import Callable, Iterator, Sequence
from concurrent.futures import ProcessPoolExecutor
from concurrent.futures.process import BrokenProcessPool
from contextlib import contextmanager, suppress
from multiprocessing import connection, current_process, get_context, parent_process
from pathlib import Path
from types import ModuleType
from typing import Final, TypeVar

# MERGED machine:
# The cores and the memory that this process may use: in a container, less than the machine has.
#
# Source: the Linux kernel's documentation, "Control Group v2" and, of version 1, "CFS Bandwidth
# Control" and "Memory Resource Controller".


_ROOT: Final = Path("/")
_MEBIBYTE: Final = 2**20


def machine_cores(root: Path = _ROOT) -> int:
    """Cores that this process may keep busy, from 1; a quota of 1.5 counts as two.

    Args:
        root: of the file system that has `proc` and `sys`.
    """
    allowed = len(os.sched_getaffinity(0)) if hasattr(os, "sched_getaffinity") else os.cpu_count()
    quotas = (
        *_limits(root, "", "cpu.max"),
        *_limits(root, "cpu", "cpu.cfs_quota_us", "cpu.cfs_period_us"),
    )
    return min([allowed or 1, *(math.ceil(quota / period) for quota, period in quotas)])


def machine_memory_mib(root: Path = _ROOT) -> int:
    """Memory that this process and its children may use together.

    Args:
        root: of the file system that has `proc` and `sys`.
    """
    physical = os.sysconf("SC_PAGE_SIZE") * os.sysconf("SC_PHYS_PAGES")
    limits = (*_limits(root, "", "memory.max"), *_limits(root, "memory", "memory.limit_in_bytes"))
    return min([physical, *(most for (most,) in limits)]) // _MEBIBYTE


def peak_mib() -> float:
    """The largest memory that this process ever had, MiB."""
    unit = 1 if sys.platform == "darwin" else 1024
    return resource.getrusage(resource.RUSAGE_SELF).ru_maxrss * unit / _MEBIBYTE


def _limits(root: Path, controller: str, *files: str) -> Iterator[list[int]]:
    """The numbers in these files, of each group that has a limit: not `max`, and not -1."""
    for group in _groups(root, controller):
        texts = [_text(group / x) for x in files]
        words = " ".join(texts).split()
        if all(texts) and all(x.isdecimal() for x in words):
            yield [*map(int, words)]


def _groups(root: Path, controller: str) -> Iterator[Path]:
    """Folders of this process's control group and of those above it; controller '' = version 2.

    A container may have its own group mounted as the uppermost: the others are not there then.
    """
    for line in _text(root / "proc/self/cgroup").splitlines():
        _, controllers, name = line.split(":", 2)
        if controller in controllers.split(","):
            own = Path(name.lstrip("/"))
            yield from (root / "sys/fs/cgroup" / controller / x for x in (own, *own.parents))


def _text(file: Path) -> str:
    try:
        return os.fsdecode(file.read_bytes()).strip()
    except OSError:
        return ""


# MERGED allocators:
# Allocator settings that limit the memory growth of a long-running process.
#
# Arrow, Sail and delta-rs each bring their own allocator, tuned for short bursts of work. Over
# thousands of small batches they hold on to ever more freed memory, although live data does not
# grow.


_VARIABLES: Final = {
    # Arrow's mimalloc keeps freed pages for each thread of its pools.
    "ARROW_DEFAULT_MEMORY_POOL": "system",
    # Sail's mimalloc asks for huge pages, so one live object keeps 2 MiB resident.
    "MIMALLOC_ALLOW_THP": "0",
    "MIMALLOC_PURGE_DELAY": "100",
    # delta-rs grows a pool of over 100 threads, and its jemalloc keeps a cache for each.
    "_RJEM_MALLOC_CONF": "narenas:1,tcache:false,dirty_decay_ms:1000",
}
_M_ARENA_MAX: Final = -8


def prepare_long_run() -> None:
    """Set the variables that the user has not set. Each library reads them when it is imported."""
    for name, value in _VARIABLES.items():
        os.environ.setdefault(name, value)
    # glibc spreads short-lived threads over many arenas, and each keeps its freed pages. It read
    # MALLOC_ARENA_MAX before Python started, so this needs mallopt(3).
    if platform.libc_ver()[0] == "glibc" and "MALLOC_ARENA_MAX" not in os.environ:
        ctypes.CDLL(None).mallopt(_M_ARENA_MAX, 1)


# MERGED processes:
# Start worker processes on this machine safely, from any program and next to a session.


Task = TypeVar("Task")
Done = TypeVar("Done")
_MAIN: Final = "__main__"
_MOST_PROCESSES: Final = 8
_CHUNKS_PER_PROCESS: Final = 16


def map_in_processes(function: Callable[[Task], Done], tasks: Sequence[Task]) -> Iterator[Done]:
    """Yield the results of a function without side effects, in order, using several cores.

    If the platform cannot start or keep the processes, the remaining tasks run in this one.
    """
    count, done = min(machine_cores(), len(tasks), _MOST_PROCESSES), 0
    if count > 1 and not current_process().daemon:
        with suppress(OSError, NotImplementedError, BrokenProcessPool):
            pool = ProcessPoolExecutor(count, get_context("spawn"), _begin)
            try:
                with without_program():
                    size = 1 + len(tasks) // (count * _CHUNKS_PER_PROCESS)
                    results = pool.map(function, tasks, chunksize=size)
                for result in results:
                    done += 1
                    yield result
            finally:
                pool.shutdown(cancel_futures=True)
    yield from map(function, tasks[done:])


def _begin() -> None:
    gc.set_threshold(50_000)
    end_with_parent()


@contextmanager
def without_program() -> Iterator[None]:
    """For the block, processes that start get no program to load."""
    program = sys.modules[_MAIN]
    sys.modules[_MAIN] = ModuleType(_MAIN)
    try:
        yield
    finally:
        sys.modules[_MAIN] = program


def end_with_parent(folder: str = "") -> None:
    """In a worker: end when the process that has the workers ends, however it does.

    Ctrl-C reaches the whole group of processes; it is for that one to say what happens.
    """
    signal.signal(signal.SIGINT, signal.SIG_IGN)
    parent = parent_process()
    if parent is None:
        return
    sentinel = parent.sentinel

    def watch() -> None:
        connection.wait([sentinel])
        if folder:
            shutil.rmtree(folder, ignore_errors=True)
        os._exit(1)

    threading.Thread(target=watch, daemon=True).start()


# MERGED temporary:
# Temporary folders of this process; those that killed processes left behind are taken away.
#
# Each is locked by its process, by the system: the lock is gone with the process, however that
# ends,
# so a folder whose lock can be had is nobody's. Nothing is taken away where there are no locks.


PREFIXES: Final = ("clwl-route-", "clwl-compaction-", "clwl-sail-", "clwl-spark-")
_YOUNG_SECONDS: Final = 60
"""A folder that was made so lately may be one that is going to be locked."""


class TemporaryFolder:
    """A folder of this process, until `close`.

    Attributes:
        path: of it.
    """

    def __init__(self, prefix: str) -> None:
        """Make it, and take away what others have left behind.

        Args:
            prefix: one of PREFIXES, which its name begins with.
        """
        sweep()
        self.path = Path(tempfile.mkdtemp(prefix=prefix))
        self._lock: int | None = _locked(self.path)

    def close(self) -> None:
        """Take it away, with all that is in it; done twice it does nothing."""
        shutil.rmtree(self.path, ignore_errors=True)
        if self._lock is not None:
            os.close(self._lock)
        self._lock = None


def sweep() -> None:
    """Take away the folders of this user's processes that are gone."""
    place = Path(tempfile.gettempdir())
    with suppress(OSError):
        for name in os.listdir(place):  # noqa: PTH208  (the system's folder may be large)
            if name.startswith(PREFIXES) and _is_left(place / name):
                _take_away(place / name)


def _is_left(folder: Path) -> bool:
    """Whether a folder may be one that was left behind: this user's, and not made just now."""
    try:
        status = folder.lstat()
    except OSError:
        return False
    is_ours = stat.S_ISDIR(status.st_mode) and status.st_uid == os.getuid()
    return is_ours and time.time() - status.st_mtime > _YOUNG_SECONDS


def _take_away(folder: Path) -> None:
    lock = _locked(folder)
    if lock is not None:
        shutil.rmtree(folder, ignore_errors=True)
        os.close(lock)


def _locked(folder: Path) -> int | None:
    """A lock on a folder, held until it is closed; None where another process has it."""
    try:
        opened = os.open(folder, os.O_RDONLY | os.O_DIRECTORY | os.O_NOFOLLOW)
    except OSError:
        return None
    try:
        fcntl.flock(opened, fcntl.LOCK_EX | fcntl.LOCK_NB)
    except OSError:
        os.close(opened)
        return None
    return opened
