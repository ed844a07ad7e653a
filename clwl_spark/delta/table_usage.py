"""Which tables this process reads and writes, for who asks: others may write beside it."""

from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass, field
from typing import Final


@dataclass(frozen=True, slots=True, eq=False)
class TableAccess:
    """Tables, each as `Lake.path` gives it.

    Attributes:
        read: whose rows were asked for.
        written: to which something was committed without Apache Spark.
    """

    read: set[str] = field(default_factory=set)
    written: set[str] = field(default_factory=set)


_NOTED: Final[list[TableAccess]] = []


@contextmanager
def noted() -> Iterator[TableAccess]:
    """What any thread uses within the block."""
    used = TableAccess()
    _NOTED.append(used)
    try:
        yield used
    finally:
        _NOTED.remove(used)


def note_read(path: str) -> None:
    """Rows of a table are asked for."""
    for used in _NOTED:
        used.read.add(path)


def note_written(path: str) -> None:
    """A commit to a table is tried."""
    for used in _NOTED:
        used.written.add(path)
