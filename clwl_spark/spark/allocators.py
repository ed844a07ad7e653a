"""Allocator settings that limit the memory growth of a long-running process.

Arrow, Sail and delta-rs each bring their own allocator, tuned for short bursts of work. Over
thousands of small batches they hold on to ever more freed memory, although live data does not grow.
"""

import ctypes
import os
import platform
from typing import Final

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
