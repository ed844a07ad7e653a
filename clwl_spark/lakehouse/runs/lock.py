"""Allow one routing run, and one daily job, at a time on a lake.

A run's claim in the ledger guarantees that no message is lost or doubled. This module only
distinguishes a live run from a killed one. In a local folder it takes the system's lock on the
folder `runs`, which ends with the process. A daily job locks the lake's own folder.

Object stores and catalogs have no locks, so there a run rewrites a small heartbeat file. Whoever
finds one watches it: if it does not change, its run was killed. No two clocks are compared, and
nobody has to delete the file by hand.
"""

import errno
import fcntl
import os
import socket
import time
import uuid
from collections.abc import Callable, Iterator
from contextlib import AbstractContextManager, ExitStack, contextmanager, suppress
from contextvars import ContextVar
from dataclasses import dataclass
from functools import partial
from pathlib import Path
from typing import Final

import structlog

from clwl_spark.errors import LakeBusyError, StorageError
from clwl_spark.lakehouse.runs.runs import lake_busy_error
from clwl_spark.lakehouse.store.lake import Lake
from clwl_spark.spark.files import HadoopPath, hadoop_path
from clwl_spark.spark.filesystem import files
from clwl_spark.spark.filesystem.locations import is_store, is_uri, join_path
from clwl_spark.spark.java_errors import Py4JError
from clwl_spark.spark.signals import repeating_in_background
from clwl_spark.tables import RUNS

BEAT_SECONDS: Final = 2.0
"""The time between beats. Stores report a file's time only to the second."""
SILENT_BEATS: Final = 5
"""A run that misses this many beats is considered killed."""
_CHECKS_PER_BEAT: Final = 4
_FAULTS: Final = (OSError, StorageError, Py4JError)


@dataclass(frozen=True, slots=True)
class DirectPath:
    """A file that this process reaches without Spark, with the methods of a `HadoopPath`."""

    file: str

    def fingerprint(self) -> tuple[object, ...] | None:
        return files.fingerprint(self.file)

    def write_new(self, text: str) -> bool:
        if is_store(self.file):
            return files.write_new(self.file, text)
        # `files.write_new` would use a hard link, which a platform's volume does not support.
        try:
            with Path(self.file).open("x", encoding="utf-8") as new:
                new.write(text)
        except FileExistsError:
            return False
        return True

    def write_over(self, text: str) -> None:
        files.write_over(self.file, text)

    def delete(self) -> None:
        files.delete_file(self.file)


def is_another_alive(file: DirectPath | HadoopPath) -> bool:
    """Return whether another routing process is alive, judging by its heartbeat file.

    If none is, this process takes the file over. After a kill, that takes `SILENT_BEATS` heartbeat
    intervals. An inaccessible file counts as no process. That is safe, because Delta's transactions
    still keep two runs from storing the same batch.
    """
    try:
        if file.write_new(_beat_text()):
            return False
        # The file exists, so watch whether its owner still rewrites it.
        before = file.fingerprint()
        after = None if before is None else _wait_for_beat(file, before)
        # The owner has finished and deleted the file. Another process may create it first.
        if after is None:
            return not file.write_new(_beat_text())
        if after != before:
            return True
        structlog.get_logger().info("heartbeat", silent_seconds=SILENT_BEATS * BEAT_SECONDS)
        file.write_over(_beat_text())
    except _FAULTS as error:
        structlog.get_logger().info("heartbeat", not_written=type(error).__name__)
    return False


def _wait_for_beat(
    file: DirectPath | HadoopPath, before: tuple[object, ...]
) -> tuple[object, ...] | None:
    """Wait for a heartbeat file to change, up to a timeout, and return its fingerprint.

    `before` is its fingerprint so far, which is also the result after a timeout. None means that
    the file was deleted.
    """
    for _ in range(SILENT_BEATS * _CHECKS_PER_BEAT):
        time.sleep(BEAT_SECONDS / _CHECKS_PER_BEAT)
        now = file.fingerprint()
        if now != before:
            return now
    return before


@contextmanager
def beating(file: DirectPath | HadoopPath) -> Iterator[None]:
    """Signal that routing is alive by rewriting a heartbeat file during a `with` block.

    Failures are ignored, and the file is deleted afterwards.
    """
    try:
        with repeating_in_background(lambda: file.write_over(_beat_text()), BEAT_SECONDS, _FAULTS):
            yield
    finally:
        with suppress(*_FAULTS):
            file.delete()


def _beat_text() -> str:
    """Return a new, unique text for the heartbeat file, which explains it to a reader."""
    return f"clwl routes on {socket.gethostname()} while this file changes: {uuid.uuid4().hex}\n"


HEARTBEAT: Final = "_heartbeat"
"""Delta's readers and VACUUM skip names that start with an underscore."""
_LOCK_IS_TAKEN: Final = (errno.EWOULDBLOCK, errno.EACCES)
PATIENCE: Final = 60.0
"""Seconds that a restatement, unload or expiry waits for a batch of `route --follow` to end."""
_RETRY_SECONDS: Final = 0.2
_WHOLE_LAKE: Final = ""
"""In place of a table's name, this gives the lake's own folder."""
_OWNED: Final[ContextVar[frozenset[str]]] = ContextVar("owned lakes", default=frozenset())


@contextmanager
def exclusively(lake: Lake, patience: float = 0.0) -> Iterator[None]:
    """Hold the lake's routing lock for a whole block, which may itself start routing runs.

    If another process has the lock, wait for up to `patience` seconds, and then raise
    `LakeBusyError`.
    """
    with ExitStack() as stack:
        _wait_for_lock(partial(one_runner, lake), stack, patience)
        # Within the block, `one_runner` sees that this process has the lock already.
        token = _OWNED.set(_OWNED.get() | {lake.path(RUNS.name)})
        stack.callback(_OWNED.reset, token)
        yield


@contextmanager
def one_job(lake: Lake, patience: float) -> Iterator[None]:
    """Let daily jobs take turns. Raise `LakeBusyError` after waiting for `patience` seconds."""
    busy = LakeBusyError(
        f"another daily job is running on lake {lake.root}. Run this one again when that has "
        "finished, or raise the setting job_wait"
    )
    with ExitStack() as stack:
        try:
            stack.enter_context(_locked(lake, _WHOLE_LAKE, busy))
        except LakeBusyError:
            why = f"waiting for another daily job on lake {lake.root}"
            structlog.get_logger().warning("waiting", why=why)
            _wait_for_lock(partial(_locked, lake, _WHOLE_LAKE, busy), stack, patience)
        yield


def _wait_for_lock(
    lock: Callable[[], AbstractContextManager[None]], stack: ExitStack, patience: float
) -> None:
    """Hold a lock until `stack` closes, trying for up to `patience` seconds."""
    deadline = time.monotonic() + patience
    while True:
        try:
            stack.enter_context(lock())
            break
        except LakeBusyError:
            if time.monotonic() >= deadline:
                raise
            time.sleep(_RETRY_SECONDS)


@contextmanager
def one_runner(lake: Lake) -> Iterator[None]:
    """Keep other processes from routing the lake during the block, or raise `LakeBusyError`.

    It locks the folder `runs` if it can, and otherwise keeps a heartbeat file. If neither is
    possible, only Delta's transactions keep two runs apart.
    """
    # An enclosing `exclusively` block holds the lock already.
    if lake.path(RUNS.name) in _OWNED.get():
        yield
        return
    with _locked(lake, RUNS.name, lake_busy_error(lake)):
        yield


@contextmanager
def _locked(lake: Lake, table: str, busy: LakeBusyError) -> Iterator[None]:
    """Hold the lock of a table, or of `_WHOLE_LAKE`. Raise `busy` if another process has it."""
    folder = lake.path(table).removeprefix("file:")
    if not (lake.in_catalog or is_uri(folder)) and (
        lake.backend.shows_files or _local_folder(lake.root)
    ):
        with suppress(OSError):  # The first write explains why the folder is unusable.
            Path(folder).mkdir(parents=True, exist_ok=True)
    with ExitStack() as stack:
        is_locked = not lake.in_catalog and _lock_folder(lake.path(table), stack, busy)
        heartbeat = None if is_locked else _heartbeat_file(lake, table)
        if heartbeat:
            if is_another_alive(heartbeat):
                raise busy
            stack.enter_context(beating(heartbeat))
        lake.look_again()  # See what the previous holder of the lock has committed.
        stack.callback(lake.commit_ledger)  # The next holder must see all of this one's changes.
        yield


def _lock_folder(location: str, stack: ExitStack, busy: LakeBusyError) -> bool:
    """Lock a folder until `stack` closes; return False if it is not local or cannot be locked."""
    path = _local_folder(location)
    if not path:
        return False
    folder = os.open(path, os.O_RDONLY)
    stack.callback(os.close, folder)
    try:
        fcntl.flock(folder, fcntl.LOCK_EX | fcntl.LOCK_NB)
    except OSError as error:
        if error.errno in _LOCK_IS_TAKEN:
            raise busy from None
        return False  # The file system does not support locks.
    return True


def _heartbeat_file(lake: Lake, table: str) -> DirectPath | HadoopPath | None:
    """Return the file that a lock's holder keeps rewriting to show others that it is alive.

    It is in the table's folder, or next to the checkpoints of a lake in a catalog. The result is
    None if only a Spark Connect server can reach that folder, because the Spark jobs that write the
    heartbeat would have to wait for those that route.
    """
    if lake.in_catalog:
        # Several lakes may share the folder of checkpoints.
        folder = lake.checkpoints
        table_name = lake.sql_name(table).replace("`", "").rstrip(".")
        name = f"{HEARTBEAT}-{table_name}"
    else:
        folder = lake.path(table)
        name = HEARTBEAT
    if not folder:
        return None

    # Write the file directly if this process can reach it, and otherwise through Spark's JVM.
    direct_folder = folder if lake.backend.shows_files else _local_folder(folder)
    if direct_folder:
        return DirectPath(join_path(direct_folder, name))
    return hadoop_path(lake.spark, join_path(folder, name))


def _local_folder(location: str) -> str:
    """Return the path of a location if it is a folder on this machine; otherwise ''."""
    path = location.removeprefix("file:")
    return path if not is_uri(path) and Path(path).is_dir() else ""
