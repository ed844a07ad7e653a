"""This machine's resources: cores, memory, worker processes and temporary folders.

In a container, a process may use less than the machine has. Source: the Linux kernel's
documentation, "Control Group v2", "CFS Bandwidth Control" and "Memory Resource Controller".
"""

import ctypes
import fcntl
import gc
import math
import os
import platform
import resource
import shutil
import signal
import sys
import tempfile
import threading
import time
from collections.abc import Callable, Iterator, Mapping, Sequence
from concurrent.futures import ProcessPoolExecutor
from concurrent.futures.process import BrokenProcessPool
from contextlib import contextmanager, suppress
from multiprocessing import connection, current_process, get_context, parent_process
from pathlib import Path
from types import ModuleType
from typing import Final, TypeVar

_ROOT: Final = Path("/")
_MEBIBYTE: Final = 2**20


def machine_cores(root: Path = _ROOT) -> int:
    """Return how many cores this process may use. A quota of 1.5 counts as two."""
    allowed = len(os.sched_getaffinity(0)) if hasattr(os, "sched_getaffinity") else os.cpu_count()
    quotas = (
        *_cgroup_limits(root, "", "cpu.max"),
        *_cgroup_limits(root, "cpu", "cpu.cfs_quota_us", "cpu.cfs_period_us"),
    )
    return min([allowed or 1, *(math.ceil(quota / period) for quota, period in quotas)])


def machine_memory_mib(root: Path = _ROOT) -> int:
    """Return how much memory this process and its children may use together."""
    physical = os.sysconf("SC_PAGE_SIZE") * os.sysconf("SC_PHYS_PAGES")
    limits = (
        *_cgroup_limits(root, "", "memory.max"),
        *_cgroup_limits(root, "memory", "memory.limit_in_bytes"),
    )
    return min([physical, *(limit for (limit,) in limits)]) // _MEBIBYTE


@contextmanager
def with_environment(variables: Mapping[str, str]) -> Iterator[None]:
    before = {name: os.environ.get(name) for name in variables}
    os.environ.update(variables)
    try:
        yield
    finally:
        for name, value in before.items():
            if value is None:
                os.environ.pop(name, None)
            else:
                os.environ[name] = value


def without_spark_variables(env: Mapping[str, str]) -> dict[str, str]:
    return {name: value for name, value in env.items() if not name.startswith(("PYSPARK", "SPARK"))}


def peak_mib() -> float:
    """Return this process's peak resident memory in MiB."""
    unit = 1 if sys.platform == "darwin" else 1024
    return resource.getrusage(resource.RUSAGE_SELF).ru_maxrss * unit / _MEBIBYTE


def _cgroup_limits(root: Path, controller: str, *files: str) -> Iterator[list[int]]:
    """Yield the numbers in these cgroup files, for this process's groups that set a limit."""
    for group in _cgroup_folders(root, controller):
        texts = [_read_or_blank(group / x) for x in files]
        values = " ".join(texts).split()
        if all(texts) and all(x.isdecimal() for x in values):
            yield [*map(int, values)]


def _cgroup_folders(root: Path, controller: str) -> Iterator[Path]:
    """Yield the folders of this process's control group and its parents; controller '' = v2.

    A container may have its own group mounted at the top, and then the others do not exist.
    """
    for line in _read_or_blank(root / "proc/self/cgroup").splitlines():
        _, controllers, name = line.split(":", 2)
        if controller in controllers.split(","):
            group = Path(name.lstrip("/"))
            yield from (root / "sys/fs/cgroup" / controller / x for x in (group, *group.parents))


def _read_or_blank(file: Path) -> str:
    try:
        return os.fsdecode(file.read_bytes()).strip()
    except OSError:
        return ""


_ALLOCATOR_VARIABLES: Final = {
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
    """Configure the allocators to return freed memory. Call this before importing the libraries.

    Arrow, Sail and delta-rs each bring an allocator that is tuned for short bursts of work. Over
    thousands of small batches they hold ever more freed memory. The user's own settings stay.
    """
    for name, value in _ALLOCATOR_VARIABLES.items():
        os.environ.setdefault(name, value)
    # glibc spreads short-lived threads over many arenas, and each keeps its freed pages. It read
    # MALLOC_ARENA_MAX before Python started, so this needs mallopt(3).
    if platform.libc_ver()[0] == "glibc" and "MALLOC_ARENA_MAX" not in os.environ:
        ctypes.CDLL(None).mallopt(_M_ARENA_MAX, 1)


Task = TypeVar("Task")
Done = TypeVar("Done")
_MAIN: Final = "__main__"
_MAX_PROCESSES: Final = 8
_CHUNKS_PER_PROCESS: Final = 16


def map_in_processes(function: Callable[[Task], Done], tasks: Sequence[Task]) -> Iterator[Done]:
    """Yield the results of a function without side effects, in order, using several cores.

    If the platform cannot start or keep the processes, the remaining tasks run in this one.
    """
    count, done = min(machine_cores(), len(tasks), _MAX_PROCESSES), 0
    if count > 1 and not current_process().daemon:
        with suppress(OSError, NotImplementedError, BrokenProcessPool):
            pool = ProcessPoolExecutor(count, get_context("spawn"), _init_worker)
            try:
                with without_main_module():
                    size = 1 + len(tasks) // (count * _CHUNKS_PER_PROCESS)
                    results = pool.map(function, tasks, chunksize=size)
                for result in results:
                    done += 1
                    yield result
            finally:
                pool.shutdown(cancel_futures=True)
    yield from map(function, tasks[done:])


def _init_worker() -> None:
    gc.set_threshold(50_000)
    end_with_parent()


@contextmanager
def without_main_module() -> Iterator[None]:
    """Hide `__main__` during the block, so that new processes do not rerun the user's script."""
    program = sys.modules[_MAIN]
    sys.modules[_MAIN] = ModuleType(_MAIN)
    try:
        yield
    finally:
        sys.modules[_MAIN] = program


def end_with_parent(folder: str = "") -> None:
    """Make a worker ignore Ctrl-C, and exit and delete `folder` when its parent process ends."""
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


PREFIXES: Final = ("clwl-route-", "clwl-compaction-", "clwl-sail-", "clwl-spark-")
_YOUNG_SECONDS: Final = 60
"""A folder that is younger than this may be about to be locked."""


class TemporaryFolder:
    """A temporary folder that this process locks until `close`.

    The system releases the lock however the process ends, so an unlocked folder is abandoned and
    may be deleted. Nothing is deleted on a file system without locks.
    """

    def __init__(self, prefix: str) -> None:
        """Delete abandoned folders, and create one whose name starts with one of PREFIXES."""
        delete_abandoned_folders()
        self.path = Path(tempfile.mkdtemp(prefix=prefix))
        self._lock: int | None = _try_lock(self.path)

    def close(self) -> None:
        """Delete the folder with its contents. This can be called twice."""
        shutil.rmtree(self.path, ignore_errors=True)
        if self._lock is not None:
            os.close(self._lock)
        self._lock = None


def delete_abandoned_folders() -> None:
    parent = Path(tempfile.gettempdir())
    with suppress(OSError):
        for name in os.listdir(parent):  # noqa: PTH208  (the system's folder may be large)
            if name.startswith(PREFIXES):
                _delete_if_abandoned(parent / name)


def _delete_if_abandoned(folder: Path) -> None:
    """Delete this user's folder, unless it was created just now or another process has its lock."""
    with suppress(OSError):
        status = folder.lstat()
        is_old = time.time() - status.st_mtime > _YOUNG_SECONDS
        # Only a real folder can be locked, and not a file or a link.
        if is_old and status.st_uid == os.getuid() and (lock := _try_lock(folder)) is not None:
            shutil.rmtree(folder, ignore_errors=True)
            os.close(lock)


def _try_lock(folder: Path) -> int | None:
    """Lock a folder and return the descriptor that holds the lock; None if that fails."""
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
