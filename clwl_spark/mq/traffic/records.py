"""The records that the traffic parsers return, and their timestamps."""

import hashlib
import re
from bisect import bisect_left
from collections.abc import Iterable, Iterator
from dataclasses import dataclass
from datetime import datetime
from typing import Any, Final

from clwl_spark.errors import InputError
from clwl_spark.mq.text.parsers import json_object

Document = dict[str, Any]
MAX_COUNT: Final = 2**63 - 1
_WHOLE_NUMBER: Final = re.compile(r"\s*(-?[0-9]{1,19})(?:\.0*)?\s*")
ACCOUNTING: Final = "accounting"
"""The kind of a record that counts only one connection or task."""
CHANNEL_PROGRAM: Final = re.compile(r"(?i)\b(?:amqrmppa|amqcrsta|runmqchl)(?:\.exe)?$")
"""The programs that run message channels on distributed platforms."""
REPLY_TYPES: Final = ("MQMT_REPLY", "MQMT_REPORT", "Reply", "Report", "2", "4")
"""The types of messages that are addressed to a request's ReplyToQMgr, in each tool's spelling."""


class RecordError(InputError):
    """A record cannot be used."""


@dataclass(frozen=True, slots=True)
class Record:
    """A row for a table. `kind`, such as "probe", is set if the row's `source` must mention it."""

    table: str
    values: Document
    kind: str = ""


@dataclass(frozen=True, slots=True)
class InvalidRecord:
    """A record that cannot be used: its text, and the reason."""

    text: str
    reason: str


@dataclass(frozen=True, slots=True)
class SkippedRecord:
    """A valid record that gives no row, with a description of its kind."""

    kind: str


Item = Record | InvalidRecord | SkippedRecord
Items = Iterator[tuple[int, Item]]
"""A file's items, each with its line."""


@dataclass(frozen=True, slots=True)
class LocalTime:
    """A time that MQ wrote without a zone, in that of the queue manager's machine.

    `near` is a nearby time with a zone. It resolves the hour that repeats when the clocks go back.
    """

    when: datetime
    near: datetime | None = None


def text_field(document: Document, *names: str) -> str:
    """Return the first non-blank string in a JSON object's named fields, right-trimmed, or ''."""
    for name in names:
        value = document.get(name)
        if isinstance(value, str) and value.strip():
            return value.rstrip()
    return ""


def whole_number(value: object) -> int | None:
    """Return an integer, which a log tool may have rewritten as "43" or 43.0; else None."""
    if type(value) is int:  # `isinstance` would also accept True and False.
        return value
    match = _WHOLE_NUMBER.fullmatch(str(value)) if isinstance(value, str | float) else None
    return int(match[1]) if match else None


def constant_value(constant: object) -> int:
    """Return the number in amqsevt's {name, value} form of a constant; 0 if there is none."""
    return whole_number(json_object(constant).get("value")) or 0


def hash_to_open_id(*values: object) -> int:
    """Derive an `open_id` from the values that identify an open object.

    It is the same in every process, and is below 2**63, so that it fits a signed 64-bit column.
    """
    text = "|".join(map(str, values)).encode(errors="replace")
    return int.from_bytes(hashlib.blake2b(text, digest_size=8).digest()) >> 1


def with_errors(records: Iterable[Record | RecordError]) -> Iterator[Record | RecordError]:
    """Yield a reader's records, followed by its error if it raises one."""
    try:
        yield from records
    except RecordError as error:
        yield error


def is_writable(value: str) -> bool:
    """Return whether a string can be encoded as UTF-8; JSON can contain lone surrogates."""
    try:
        value.encode()
    except UnicodeEncodeError:
        return False
    return True


def parse_count(value: object) -> int:
    """Parse a count of messages; None counts as 0. Raise `RecordError` if it is invalid.

    MQ gives many counts as a list, such as [3, 5] for non-persistent and persistent messages. A
    list is summed.
    """
    if isinstance(value, list):
        return sum(map(parse_count, value))
    try:
        number = int(str(value if value is not None else 0).removesuffix(".0"))
    except ValueError as error:
        raise RecordError(f"{value!r} is not a valid count of messages") from error
    if number < 0:
        raise RecordError(f"{number} is not a valid count of messages: it must be 0 or more")
    if number > MAX_COUNT:
        raise RecordError(
            f"the message count {number} is too large for a 64-bit integer, so the record is "
            "probably damaged"
        )
    return number


def parse_local_time(date: str, time: str) -> LocalTime:
    """Parse a date and a time in any form that MQ's tools write. Reject invalid ones.

    For example, a date can be 2026/09/14, and a time 08.00.00 or 08:00:00,25.
    """
    clock = time.strip() if ":" in time else time.strip().replace(".", ":", 2)
    iso = f"{date.strip().replace('/', '-')}T{clock.replace(',', '.')}"
    try:
        return LocalTime(datetime.fromisoformat(iso).replace(tzinfo=None))
    except ValueError as error:
        raise RecordError(
            f"{date} {time} is not a valid timestamp; expected one like 2026-09-14 08.00.00"
        ) from error


_HEADING: Final = re.compile(
    r"^[ \t]*+(?:\d* ?:)?[ \t]*+[*#]+[ \t]*"
    r"(\d{4}-\d\d-\d\d[T ]\d\d:\d\d:\d\d(?:[.,]\d{1,9})?(?:Z|[+-]\d\d:?\d\d)?)\s*$",
    re.MULTILINE,
)
_MINUTES_AND_SECONDS: Final = re.compile(r":\d\d:\d\d")

Moment = datetime | LocalTime


def find_headings(text: str) -> list[re.Match[str]]:
    """Find the comment lines that hold only a timestamp, which is each match's first group."""
    # A dump has no such time, and a pattern that starts with a literal finds that out much sooner.
    return list(_HEADING.finditer(text)) if _MINUTES_AND_SECONDS.search(text) else []


class Headings:
    """The timestamp lines that date the output of tools which print no time.

    `date -u +'* %FT%TZ'` writes one before a DISPLAY, and `date -u +'# %FT%TZ'` before a scrape.
    """

    def __init__(self, text: str) -> None:
        self._lines: list[int] = []
        self._moments: list[Moment] = []
        line = 0
        at = 0
        for match in find_headings(text):
            try:
                time = datetime.fromisoformat(match[1].replace(",", "."))
            except ValueError:
                continue
            # Count only the line breaks since the previous heading, so that the text is read once.
            line += text.count("\n", at, match.start(1))
            at = match.start(1)
            self._lines.append(line + 1)
            self._moments.append(time if time.tzinfo else LocalTime(time))

    def before(self, line: int) -> Moment | None:
        """Return the time in the last timestamp comment above a line of tool output, or None."""
        at = bisect_left(self._lines, line)
        return self._moments[at - 1] if at else None
