import platform
import subprocess
import sys

import pytest

THREAD_AND_STATISTICS = """
import ctypes, threading
from clwl_spark.spark.machine import prepare_long_run

prepare_long_run()
thread = threading.Thread(target=bytearray, args=(10_000,))
thread.start()
thread.join()
ctypes.CDLL(None).malloc_stats()
"""


@pytest.mark.skipif(platform.libc_ver()[0] != "glibc", reason="counts glibc's arenas")
@pytest.mark.parametrize(("setting", "arenas"), [(None, 1), ("4", 2)])
def test_threads_share_one_arena_unless_the_user_chose(monkeypatch, setting, arenas):
    monkeypatch.delenv("MALLOC_ARENA_MAX", raising=False)
    if setting:
        monkeypatch.setenv("MALLOC_ARENA_MAX", setting)
    command = [sys.executable, "-c", THREAD_AND_STATISTICS]
    assert subprocess.check_output(command, stderr=subprocess.STDOUT).count(b"Arena ") == arenas
