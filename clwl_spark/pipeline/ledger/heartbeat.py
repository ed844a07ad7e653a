"""A run that lives says so, where there are no locks: a small file that it writes again and again.

The file locks nothing. Who finds one watches it: if it changes, a run is alive; if it stays as it
is, its run was killed. No two clocks are compared, and nobody has to take a file away by hand.
"""

import socket
import time
import uuid
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from dataclasses import dataclass
from pathlib import Path
from typing import Final

import structlog
from py4j.protocol import Py4JError

from clwl_spark.errors import StorageError
from clwl_spark.spark.files import HadoopPath
from clwl_spark.spark.repeating import repeating
from clwl_spark.storage import files
from clwl_spark.storage.places import is_store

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
