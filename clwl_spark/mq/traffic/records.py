"""The records that the traffic parsers return, and their timestamps."""

import re
from bisect import bisect_left
from collections.abc import Iterator
from dataclasses import dataclass
from datetime import datetime
from typing import Any, Final

from clwl_spark.errors import InputError

# MERGED records:
# The records that readers pass on.


Document = dict[str, Any]
MOST: Final = 2**63 - 1
ACCOUNTING: Final = "accounting"
"""Kind of a record that counts for one connection or task alone."""


class RecordRefusedError(InputError):
    """A record that cannot be used."""


@dataclass(frozen=True, slots=True)
class Record:
    """A row that a record gives.

    Attributes:
        table: of the contract.
        values: by column; moments of `LocalMoment` have no zone yet.
        kind: of the record, where `source` has to tell it: "probe"; "" = it has not.
    """

    table: str
    values: Document
    kind: str = ""


@dataclass(frozen=True, slots=True)
class UnusablePiece:
    """A piece of a text that cannot be used: what it says, and why."""

    text: str
    reason: str


@dataclass(frozen=True, slots=True)
class NeedlessRecord:
    """A record that gives no row: what it is."""

    kind: str


Item = Record | UnusablePiece | NeedlessRecord
Items = Iterator[tuple[int, Item]]
"""What a text holds: line, item."""


@dataclass(frozen=True, slots=True)
class LocalMoment:
    """A moment as MQ writes it down without a zone: in that of the queue manager's machine.

    Attributes:
        when: without a zone.
        near: a moment with one that is close to it, for the hour that comes twice.
    """

    when: datetime
    near: datetime | None = None


def text(document: Document, *names: str) -> str:
    """The first of some texts that is there, without blanks at its end; '' = none."""
    for name in names:
        value = document.get(name)
        if isinstance(value, str) and value.strip():
            return value.rstrip()
    return ""


def json_objects(elements: object) -> list[Document]:
    """Return the objects in a JSON list; empty if the value is not a list."""
    return [x for x in elements if isinstance(x, dict)] if isinstance(elements, list) else []


def is_writable(words: str) -> bool:
    r"""Whether a text can be written down: JSON may have half a character, as in "\ud800"."""
    try:
        words.encode()
    except UnicodeEncodeError:
        return False
    return True


def count(value: object) -> int:
    """A count, which MQ gives as a number, a text or a list by persistence.

    Raises:
        RecordRefusedError: it is none.
    """
    if isinstance(value, list):
        return sum(map(count, value))
    try:
        number = int(str(value if value is not None else 0))
    except ValueError as error:
        raise RecordRefusedError(f"{value!r} is not a valid count of messages") from error
    if number < 0:
        raise RecordRefusedError(f"{number} is not a valid count of messages: it must be 0 or more")
    if number > MOST:
        raise RecordRefusedError(
            f"the message count {number} is too large for a 64-bit integer, so the record is "
            "probably damaged"
        )
    return number


def local_moment(date: str, time: str) -> LocalMoment:
    """A date and a time as MQ's tools write them: with / or -, with points or a comma.

    Raises:
        RecordRefusedError: they are none.
    """
    clock = time.strip() if ":" in time else time.strip().replace(".", ":", 2)
    words = f"{date.strip().replace('/', '-')}T{clock.replace(',', '.')}"
    try:
        return LocalMoment(datetime.fromisoformat(words).replace(tzinfo=None))
    except ValueError as error:
        raise RecordRefusedError(
            f"{date} {time} is not a valid timestamp; expected one like 2026-09-14 08.00.00"
        ) from error


# MERGED headings:
# Moments that a line of its own tells: output of tools that do not say when they looked.
#
# `date -u +'* %FT%TZ'` writes one before a DISPLAY of runmqsc, `date -u +'# %FT%TZ'` before a
# scrape.


_HEADING: Final = re.compile(
    r"^[ \t]*+(?:\d* ?:)?[ \t]*+[*#]+[ \t]*"
    r"(\d{4}-\d\d-\d\d[T ]\d\d:\d\d:\d\d(?:[.,]\d{1,9})?(?:Z|[+-]\d\d:?\d\d)?)\s*$",
    re.MULTILINE,
)

Moment = datetime | LocalMoment


class Headings:
    """The moments of a text, by line."""

    def __init__(self, text: str) -> None:
        self._lines: list[int] = []
        self._moments: list[Moment] = []
        line = at = 0
        for match in _HEADING.finditer(text):
            moment = moment_of(match[1])
            if moment is None:
                continue
            line += text.count("\n", at, match.start(1))
            at = match.start(1)
            self._lines.append(line + 1)
            self._moments.append(moment)

    def before(self, line: int) -> Moment | None:
        """The moment of the last heading above a line; None = there is none."""
        at = bisect_left(self._lines, line)
        return self._moments[at - 1] if at else None


def moment_of(words: str) -> Moment | None:
    """The moment that words tell, without a zone where they name none; None = they tell none."""
    try:
        parsed = datetime.fromisoformat(words.replace(",", "."))
    except ValueError:
        return None
    return parsed if parsed.tzinfo else LocalMoment(parsed)
