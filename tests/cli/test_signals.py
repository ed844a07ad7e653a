"""What all of a command's processes print when it is stopped, or Java fails: no stack."""

import os
import signal
import subprocess
import sys
import time
from collections.abc import Callable
from contextlib import suppress
from pathlib import Path

import psutil
import pytest
from support.estates.small_worlds import messages, queue, rcvr, tables
from support.kills.killed_lakes import clwl, complains, environment
from support.lakes.checked import mark_checked
from support.lakes.lake_rows import stored_rows
from support.lakes.templates import lake_with
from support.random_cases.worlds import put_rows

pytestmark = [pytest.mark.full, pytest.mark.fault(26)]

# Whoever runs the tests in the background has Ctrl-C ignored; and few messages start no workers.
# The parent waits, so that the signal comes while they load.
PROGRAM = """
import signal, time
signal.signal(signal.SIGINT, signal.default_int_handler)
from clwl_spark.lakehouse.route.engines import choose
from clwl_spark.lakehouse.route.engines import workers
choose.HERE_ROWS = 0
from clwl_spark.cli import program
workers.start_fork_server = lambda start=workers.start_fork_server: (start(), time.sleep(120))
program()
"""


@pytest.fixture
def lake(spark, tmp_path) -> Path:
    rows = tables(rcvr("A"), rcvr("B"), queue("B", "Q", "K")) | {"messages": messages(9, "A", "Q")}
    made = lake_with(spark, tmp_path, [*rows])
    for table, own in rows.items():
        put_rows(made, table, own)
    mark_checked(made)
    return tmp_path


def stopped(
    lake: Path, engine: str, number: int, is_time: Callable[[int], bool], send=os.killpg
) -> tuple:
    """Exit code and standard error of `route`, which ends only when all of its processes have."""
    words = [sys.executable, "-c", PROGRAM, "route", "--lake", lake, "--engine", engine, "--quiet"]
    with subprocess.Popen(
        words, env=environment(), stderr=subprocess.PIPE, text=True, start_new_session=True
    ) as process:
        try:
            while process.poll() is None and not is_time(process.pid):
                time.sleep(0.01)
            time.sleep(0.2)
            send(process.pid, number)
            _, said = process.communicate(timeout=180)
        finally:
            with suppress(ProcessLookupError):
                os.killpg(process.pid, signal.SIGKILL)
    return process.returncode, said


def has_begun(lake: Path) -> Callable[[int], bool]:
    return lambda _: any(stored_rows(lake, "runs")["run_id"].to_pylist())


def has_child(word: str) -> Callable[[int], bool]:
    def has(pid: int) -> bool:
        with suppress(psutil.Error):
            return any(word in " ".join(x.cmdline()) for x in psutil.Process(pid).children())
        return False

    return has


LOSING = """
import signal, sys, time
signal.signal(signal.SIGINT, signal.default_int_handler)

def caught():
    try:
        signal.raise_signal({number})
    except BaseException:
        pass

class in_a_finalizer:
    def __del__(self):
        signal.raise_signal({number})


class Finder:
    def find_spec(self, name, *_):
        if name == "{module}":
            {how}()
            time.sleep(60)

sys.meta_path.insert(0, Finder())
from clwl_spark.__main__ import run
run()
"""


@pytest.mark.slow
@pytest.mark.parametrize(
    ("module", "how", "number"),
    [
        ("pyspark", "caught", signal.SIGTERM.value),
        ("pyspark", "in_a_finalizer", signal.SIGINT.value),
    ],
)
def test_a_signal_within_an_import_ends_the_command_without_a_word(tmp_path, module, how, number):
    program = LOSING.format(module=module, how=how, number=number)
    words = [sys.executable, "-c", program, "snapshots", "--lake", tmp_path]
    done = subprocess.run(words, capture_output=True, text=True, timeout=30, check=False)
    assert (done.returncode, done.stderr) == (128 + number, "")


@pytest.mark.slow
def test_ctrl_c_while_workers_load_prints_no_stack(lake):
    assert stopped(lake, "embedded", signal.SIGINT, has_child("forkserver")) == (130, "")


@pytest.mark.java
def test_ctrl_c_while_java_starts_leaves_none_behind(lake):
    assert stopped(lake, "spark", signal.SIGINT, has_child("pyspark-shell")) == (130, "")


@pytest.mark.java
def test_sigterm_while_spark_works_ends_without_a_word(lake):
    assert stopped(lake, "spark", signal.SIGTERM, has_begun(lake)) == (143, "")


@pytest.mark.java
def test_a_java_that_the_system_ends_is_one_sentence(lake):
    def to_java(pid: int, number: int) -> None:
        (java,) = (x for x in psutil.Process(pid).children() if x.name() == "java")
        java.send_signal(number)

    code, said = stopped(lake, "spark", signal.SIGKILL, has_begun(lake), to_java)
    assert (code, said.count("\n")) == (3, 1), said
    assert said.startswith("clwl: Spark's JVM was killed")


@pytest.mark.java
def test_a_task_that_fails_in_java_is_one_sentence(lake):
    (file,) = lake.glob("messages/*.parquet")
    file.unlink()
    done = clwl("route", "--lake", str(lake), "--engine", "spark", "--quiet", alone=True)
    complains(done, 2, f"file {file.name} of the messages table", "is gone")


HANDLED_INTERRUPT = """
import os, signal, time
from clwl_spark.spark.embedded import embedded_session

# On one core and without preemption, the engine's thread starts late.
os.sched_setaffinity(0, [min(os.sched_getaffinity(0))])
os.sched_setscheduler(0, os.SCHED_BATCH, os.sched_param(0))
signal.signal(signal.SIGINT, lambda *_: None)
with embedded_session() as spark:
    signal.raise_signal(signal.SIGINT)
    time.sleep(0.3)
    print(spark.range(3).count())
"""


@pytest.mark.slow
@pytest.mark.skipif(sys.platform != "linux", reason="sets the scheduling policy")
def test_a_handled_interrupt_does_not_stop_the_embedded_engine():
    for _ in range(3):
        assert (
            subprocess.check_output([sys.executable, "-c", HANDLED_INTERRUPT], timeout=90) == b"3\n"
        )
