"""A container's limits count, not those of its node; long runs tune the allocators."""

import os
import platform
import subprocess
import sys

import pytest

from clwl_spark.lakehouse.route.engines.workers import workers
from clwl_spark.spark.machine import machine_cores, machine_memory_mib

GIB = 2**30
NODE = (64, 256 * 1024)
OF_DOCKER = "4:memory:/docker/7f\n3:cpuset:/\n2:cpu,cpuacct:/docker/7f\n0::/"
QUOTA, PERIOD = "cpu/cpu.cfs_quota_us", "cpu/cpu.cfs_period_us"
LIMIT = "memory/memory.limit_in_bytes"
CASES = {
    "no files of groups": ("0::/", {}, NODE),
    "no limits": ("0::/", {"cpu.max": "max 100000", "memory.max": "max"}, NODE),
    "a pod": ("0::/", {"cpu.max": "150000 100000", "memory.max": 6 * GIB}, (2, 6144)),
    "a tenth of a core": ("0::/", {"cpu.max": "10000 100000"}, (1, NODE[1])),
    "more than there is": ("0::/", {"cpu.max": "9900000 100000", "memory.max": 999 * GIB}, NODE),
    "a group above has less": (
        "0::/a/b:c",
        {"a/memory.max": GIB, "a/b:c/memory.max": 2 * GIB, "a/b:c/cpu.max": "300000 100000"},
        (3, 1024),
    ),
    "somebody else's group": ("0::/a", {"b/memory.max": GIB}, NODE),
    "version 1": (OF_DOCKER, {QUOTA: 400000, PERIOD: 100000, LIMIT: 2 * GIB}, (4, 2048)),
    "version 1 without limits": (OF_DOCKER, {QUOTA: -1, PERIOD: 100000, LIMIT: 2**63 - 4096}, NODE),
}


@pytest.fixture
def node(tmp_path, monkeypatch):
    """The root folder of a large machine."""
    monkeypatch.setattr(os, "sched_getaffinity", lambda _: range(64), raising=False)
    monkeypatch.setattr(os, "sysconf", {"SC_PAGE_SIZE": GIB, "SC_PHYS_PAGES": 256}.get)
    return tmp_path


@pytest.mark.parametrize(("groups", "files", "wanted"), CASES.values(), ids=CASES)
def test_the_least_limit_counts(node, groups, files, wanted):
    texts = {"proc/self/cgroup": groups} | {f"sys/fs/cgroup/{x}": y for x, y in files.items()}
    for name, text in texts.items():
        (node / name).parent.mkdir(parents=True, exist_ok=True)
        (node / name).write_text(f"{text}\n")
    assert (machine_cores(node), machine_memory_mib(node)) == wanted


@pytest.mark.skipif(not hasattr(os, "sched_getaffinity"), reason="only Linux says so")
def test_without_limits_every_core_of_this_process_counts(tmp_path):
    assert machine_cores(tmp_path) == len(os.sched_getaffinity(0))


@pytest.mark.full
def test_a_system_that_is_not_linux_has_workers(tmp_path, monkeypatch):
    monkeypatch.delattr(os, "sched_getaffinity", raising=False)
    assert machine_cores(tmp_path) == os.cpu_count()
    with workers() as pool:
        assert pool.processes == machine_cores()


THREAD_AND_STATISTICS = """
import ctypes, threading
from clwl_spark.spark.machine import prepare_long_run

prepare_long_run()
thread = threading.Thread(target=bytearray, args=(10_000,))
thread.start()
thread.join()
ctypes.CDLL(None).malloc_stats()
"""


@pytest.mark.full
@pytest.mark.skipif(platform.libc_ver()[0] != "glibc", reason="counts glibc's arenas")
@pytest.mark.parametrize(("setting", "arenas"), [(None, 1), ("4", 2)])
def test_threads_share_one_arena_unless_the_user_chose(monkeypatch, setting, arenas):
    monkeypatch.delenv("MALLOC_ARENA_MAX", raising=False)
    if setting:
        monkeypatch.setenv("MALLOC_ARENA_MAX", setting)
    command = [sys.executable, "-c", THREAD_AND_STATISTICS]
    assert subprocess.check_output(command, stderr=subprocess.STDOUT).count(b"Arena ") == arenas
