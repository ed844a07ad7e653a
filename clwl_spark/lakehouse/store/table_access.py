"""Record which tables this process reads and writes, for lineage. Others may write them too."""

from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass, field
from typing import Final


@dataclass(frozen=True, slots=True, eq=False)
class AccessedPaths:
    """The paths of the tables that were read, and of those written without Apache Spark."""

    read: set[str] = field(default_factory=set)
    written: set[str] = field(default_factory=set)


_RECORDINGS: Final[list[AccessedPaths]] = []


@contextmanager
def recording_access() -> Iterator[AccessedPaths]:
    """Collect, for lineage, the tables that any thread reads or writes in a `with` block."""
    recording = AccessedPaths()
    _RECORDINGS.append(recording)
    try:
        yield recording
    finally:
        _RECORDINGS.remove(recording)


def note_read(path: str) -> None:
    """Record, for lineage, that this process is reading a table's rows."""
    for recording in _RECORDINGS:
        recording.read.add(path)


def note_written(path: str) -> None:
    """Record, for lineage, that this process is attempting a commit to a table."""
    for recording in _RECORDINGS:
        recording.written.add(path)
