"""Passages of evidence with their location, and the parts that are unreadable."""

from collections.abc import Sequence
from dataclasses import dataclass, field
from typing import NamedTuple

from clwl_spark.mq.text import limits


class Evidence(NamedTuple):
    """A location in an input file, and what it shows. Line 0 stands for the whole file."""

    file: str
    line: int
    text: str

    def __str__(self) -> str:
        location = f"{self.file}:{self.line}" if self.line else self.file
        return f"{location}: {self.text}" if location else self.text


@dataclass(slots=True)
class Damage:
    """Counts damaged entries, and keeps the first ones."""

    count: int = 0
    listed: list[Evidence] = field(default_factory=list)

    def add(self, file: str, line: int, problem: str) -> None:
        self.count += 1
        if len(self.listed) < limits.LISTED_DAMAGE:
            self.listed.append(Evidence(file, line, problem))


class Source(NamedTuple):
    """The writer of some evidence.

    Attributes:
        file: the file, or the member of an archive.
        origin: the container or host that an envelope names; '' = none.
        qmgr: the queue manager that the user or MQ's folder names; '' = unknown.
    """

    file: str
    origin: str = ""
    qmgr: str = ""


class Passage(NamedTuple):
    """Text from one source without its envelope, oldest first. A large file has several passages.

    Attributes:
        lines: the line in the file for each line of the text. It can have spare items.
        times: the envelope's ISO timestamp for each line, or ''. It is empty without an envelope.
    """

    source: Source
    text: str
    lines: Sequence[int]
    times: Sequence[str] = ()

    def time_at(self, index: int) -> str:
        """Return the timestamp that a log tool gave a line of the text, counted from 0, or ''."""
        return self.times[index] if self.times else ""
