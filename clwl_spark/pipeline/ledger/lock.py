"""Allow one run at a time on a lake."""

import errno
import fcntl
import os
import socket
import time
import uuid
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager, suppress
from contextvars import ContextVar
from dataclasses import dataclass
from pathlib import Path
from typing import Final

import structlog
from py4j.protocol import Py4JError

from clwl_spark.errors import LakeBusyError, StorageError
from clwl_spark.filesystem import files
from clwl_spark.filesystem.locations import is_store, is_uri, joined
from clwl_spark.pipeline.ledger.runs import routed_elsewhere
from clwl_spark.spark.files import HadoopPath, hadoop_path
from clwl_spark.spark.signals import repeating
from clwl_spark.store.lake import Lake
from clwl_spark.tables import RUNS

# MERGED heartbeat:
# A run that lives says so, where there are no locks: a small file that it writes again and again.
#
# The file locks nothing. Who finds one watches it: if it changes, a run is alive; if it stays as it
# is, its run was killed. No two clocks are compared, and nobody has to take a file away by hand.


BEAT_SECONDS: Final = 2.0
"""Between two beats; more than the second by which stores tell when a file was written."""
SILENT_BEATS: Final = 5
"""A run that misses so many is taken for killed."""
_LOOKS_A_BEAT: Final = 4
_FAULTS: Final = (OSError, StorageError, Py4JError)


@dataclass(frozen=True, slots=True)
class OwnPath:
    """A file that this process reaches by itself, with the methods of a `HadoopPath`."""

    file: str

    def fingerprint(self) -> tuple[object, ...] | None:
        """What changes when it is written; None = there is none."""
        return files.fingerprint(self.file)

    def write_new(self, text: str) -> bool:
        """Write it unless it is there; False = it was."""
        if is_store(self.file):
            return files.write_new(self.file, text)
        try:  # not by a link, which a volume of a platform does not have
            with Path(self.file).open("x", encoding="utf-8") as new:
                new.write(text)
        except FileExistsError:
            return False
        return True

    def write_over(self, text: str) -> None:
        """Write it anew."""
        files.write_over(self.file, text)

    def delete(self) -> None:
        """Take it away; it may be gone."""
        files.delete_file(self.file)


def is_another_alive(file: OwnPath | HadoopPath) -> bool:
    """Whether another run beats; if none does, the file is this one's from now on.

    After a kill it takes `SILENT_BEATS` beats to know. A file that cannot be had tells of no run.
    """
    try:
        if file.write_new(_beat()):
            return False
        before = file.fingerprint()
        after = before and _watched(file, before)
        if after is None:  # its run has ended meanwhile; a third one may be faster
            return not file.write_new(_beat())
        if after != before:
            return True
        structlog.get_logger().info("heartbeat", silent_seconds=SILENT_BEATS * BEAT_SECONDS)
        file.write_over(_beat())
    except _FAULTS as error:
        structlog.get_logger().info("heartbeat", not_written=type(error).__name__)
    return False


def _watched(file: OwnPath | HadoopPath, before: tuple[object, ...]) -> tuple[object, ...] | None:
    """The file's fingerprint as soon as it is another one; the same after a silence."""
    for _ in range(SILENT_BEATS * _LOOKS_A_BEAT):
        time.sleep(BEAT_SECONDS / _LOOKS_A_BEAT)
        if (now := file.fingerprint()) != before:
            return now
    return before


@contextmanager
def beating(file: OwnPath | HadoopPath) -> Iterator[None]:
    """For the block the file changes with each beat, then it goes; a beat that fails is missed."""
    try:
        with repeating(lambda: file.write_over(_beat()), BEAT_SECONDS, _FAULTS):
            yield
    finally:
        with suppress(*_FAULTS):
            file.delete()


def _beat() -> str:
    """A text that no beat had before, for who opens the file."""
    return f"clwl routes on {socket.gethostname()} while this file changes: {uuid.uuid4().hex}\n"


# MERGED one_runner:
# One run at a time on a lake.
#
# What makes it sure that no message is lost or doubled are Delta's transactions (`runs.claim`);
# this
# tells a run that is alive from one that was killed. In a folder of this machine it is the system's
# lock on the folder of table `runs`: it is gone with the process, however that ends. Object stores
# and catalogs have no locks: there it is a heartbeat.


HEARTBEAT: Final = "_heartbeat"
"""Delta's readers and its VACUUM pass over what begins with an underscore."""
_HELD: Final = (errno.EWOULDBLOCK, errno.EACCES)
PATIENCE: Final = 60.0
"""Seconds that a restatement, unload or expiry waits for a batch of `route --follow` to end."""
_RETRY_SECONDS: Final = 0.2
_OWNED: Final[ContextVar[frozenset[str]]] = ContextVar("owned lakes", default=frozenset())


@contextmanager
def exclusively(lake: Lake, patience: float = 0.0) -> Iterator[None]:
    """As `one_runner`, for work that includes runs of its own. It waits for `patience` seconds."""
    if not lake.exists(RUNS.name):
        yield
        return
    deadline = time.monotonic() + patience
    with ExitStack() as stack:
        while True:
            try:
                stack.enter_context(one_runner(lake))
                break
            except LakeBusyError:
                if time.monotonic() >= deadline:
                    raise
                time.sleep(_RETRY_SECONDS)
        stack.callback(_OWNED.reset, _OWNED.set(_OWNED.get() | {lake.path(RUNS.name)}))
        yield


@contextmanager
def one_runner(lake: Lake) -> Iterator[None]:
    """For the block, no other process routes the lake.

    Raises:
        LakeStateError: another one does.
    """
    with ExitStack() as stack:
        is_owned = lake.path(RUNS.name) in _OWNED.get()
        if not is_owned and not _locked(lake, stack) and (file := _heartbeat_of(lake)):
            if is_another_alive(file):
                raise routed_elsewhere(lake)
            stack.enter_context(beating(file))
        yield


def _locked(lake: Lake, stack: ExitStack) -> bool:
    """Lock the folder of `runs`; False = it is none of this machine, or there are no locks."""
    place = "" if lake.in_catalog else _folder_here(lake.path(RUNS.name))
    if not place:
        return False
    folder = os.open(place, os.O_RDONLY)
    stack.callback(os.close, folder)
    try:
        fcntl.flock(folder, fcntl.LOCK_EX | fcntl.LOCK_NB)
    except OSError as error:
        if error.errno in _HELD:
            raise routed_elsewhere(lake) from None
        return False
    return True


def _heartbeat_of(lake: Lake) -> OwnPath | HadoopPath | None:
    """The file: in the folder of `runs`, of a catalog's lake beside the checkpoints.

    Returns:
        None where a Connect server alone reaches it: its jobs would wait for those that route.
    """
    if lake.in_catalog:
        folder, name = lake.checkpoints, f"{HEARTBEAT}-{lake.sql_name(RUNS.name).replace('`', '')}"
    else:
        folder, name = lake.path(RUNS.name), HEARTBEAT
    if not folder:
        return None
    if own := folder if lake.backend.shows_files else _folder_here(folder):
        return OwnPath(joined(own, name))
    return hadoop_path(lake.spark, joined(folder, name))


def _folder_here(place: str) -> str:
    """The path of a folder that this machine has; '' = it has none there."""
    path = place.removeprefix("file:")
    return path if not is_uri(path) and Path(path).is_dir() else ""
