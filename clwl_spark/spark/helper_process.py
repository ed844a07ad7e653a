"""Run functions on the embedded engine in a helper process, next to a session of Apache Spark.

The two cannot share a process: PySpark builds its columns either for a JVM or for Connect, and
Declarative Pipelines blocks the methods of every Connect session. The helper keeps no data between
calls. It ends when it has been idle for a while, or when this process closes its pipe by ending.
"""

import atexit
import os
import pickle
import select
import subprocess
import sys
import traceback
from collections.abc import Callable
from contextlib import suppress
from functools import cache
from threading import Lock
from typing import IO, Any, Final, TypeVar, cast

from pyspark.sql import SparkSession

from clwl_spark.errors import raised_within
from clwl_spark.spark.embedded import embedded_session, queries_released, why_no_embedded_engine
from clwl_spark.spark.machine import without_spark_variables
from clwl_spark.spark.materialize import releasing
from clwl_spark.spark.private_port import can_close_ports

_Result = TypeVar("_Result")
Callback = Callable[..., Any]
_IDLE_SECONDS: Final = 600
_STOP_SECONDS: Final = 2
_CALLBACK, _RESULT, _ERROR = range(3)


class HelperError(Exception):
    """The helper process could not start, has ended, or its engine failed."""


@cache
def has_helper() -> bool:
    """Return whether this installation can start the helper process, and keep others from it."""
    return can_close_ports() and bool(sys.executable) and not why_no_embedded_engine()


def run_in_helper(job: Callable[[SparkSession, Callback], _Result], callback: Callback) -> _Result:
    """Call a picklable function with the helper's session, and a callback that runs here.

    Raises:
        HelperError: the caller should do the work in another way.
        ClwlError: the function raised it.
    """
    kind, value = _helper_of(os.getpid()).call(job, callback)
    if kind == _ERROR:
        raise raised_within(value) or HelperError(value.strip().splitlines()[-1])
    return cast("_Result", value)


class _Helper:
    """The helper process, which is started on demand and takes one call at a time."""

    def __init__(self) -> None:
        self._lock = Lock()
        self._process: subprocess.Popen[bytes] | None = None
        atexit.register(self._stop)

    def call(self, job: object, callback: Callback) -> tuple[int, Any]:
        with self._lock:
            if self._process is not None and self._process.poll() is not None:
                self._stop()
            try:
                kind, value = self._exchange(job)
                while kind == _CALLBACK:
                    kind, value = self._exchange(callback(*value))
            except BaseException:
                self._stop()  # Otherwise the next call would get this one's reply.
                raise
            return kind, value

    def _exchange(self, message: object) -> tuple[int, Any]:
        try:
            process = self._process = self._process or _start()
            _send(cast("IO[bytes]", process.stdin), message)
            return cast("tuple[int, Any]", _receive(cast("IO[bytes]", process.stdout)))
        except (OSError, EOFError, pickle.UnpicklingError) as error:
            raise HelperError(f"the helper process does not answer: {error}") from error

    def _stop(self) -> None:
        process, self._process = self._process, None
        if process is not None:
            with suppress(OSError, subprocess.TimeoutExpired):
                process.communicate(timeout=_STOP_SECONDS)
            with suppress(OSError), process:
                process.kill()


@cache
def _helper_of(_pid: int) -> _Helper:
    """Return a process's helper. A forked process must not write to the pipe of its parent's."""
    return _Helper()


def _start() -> subprocess.Popen[bytes]:
    # Spark's variables would lead the helper's client to the user's JVM or server.
    variables = without_spark_variables(os.environ)
    return subprocess.Popen(  # noqa: S603  (our own module)
        [sys.executable, "-P", "-m", __name__],
        stdin=subprocess.PIPE,
        stdout=subprocess.PIPE,
        stderr=subprocess.DEVNULL,
        env=variables | {"PYTHONPATH": os.pathsep.join(map(str, sys.path))},
        start_new_session=True,  # Ctrl-C is for the user's program.
    )


def _send(pipe: IO[bytes], message: object) -> None:
    pickle.dump(message, pipe, pickle.HIGHEST_PROTOCOL)
    pipe.flush()


def _receive(pipe: IO[bytes]) -> Any:  # noqa: ANN401
    return pickle.load(pipe)  # noqa: S301  (only our two processes have the pipe)


def _serve() -> None:
    requests, replies, lock = sys.stdin.buffer, os.fdopen(os.dup(sys.stdout.fileno()), "wb"), Lock()
    os.dup2(sys.stderr.fileno(), sys.stdout.fileno())  # A library's output would corrupt a reply.

    def callback(*arguments: object) -> object:
        with lock:
            _send(replies, (_CALLBACK, arguments))
            return _receive(requests)

    def run(job: Callback) -> tuple[int, object]:
        try:
            with queries_released(spark), releasing():
                return _RESULT, job(spark, callback)
        except Exception as error:  # noqa: BLE001  (the caller raises it)
            return _ERROR, "".join(traceback.format_exception_only(error))

    with embedded_session() as spark, suppress(EOFError):
        while select.select([requests], [], [], _IDLE_SECONDS)[0]:
            _send(replies, run(_receive(requests)))


if __name__ == "__main__":
    _serve()
