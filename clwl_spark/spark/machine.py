"""The cores and the memory that this process may use: in a container, less than the machine has.

Source: the Linux kernel's documentation, "Control Group v2" and, of version 1, "CFS Bandwidth
Control" and "Memory Resource Controller".
"""

import math
import os
import resource
import sys
from collections.abc import Iterator
from pathlib import Path
from typing import Final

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
