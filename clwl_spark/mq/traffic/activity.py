"""Parse application activity trace, from amqsevt and amqsact."""

import re
from collections import Counter
from collections.abc import Callable, Iterable, Iterator, Mapping
from dataclasses import dataclass, field
from enum import IntEnum
from functools import lru_cache
from itertools import pairwise
from operator import itemgetter
from typing import Any, Final, NamedTuple

from clwl_spark.mq.read.records import SHOWN_TEXT, BrokenPiece
from clwl_spark.mq.read.rest import Piece
from clwl_spark.mq.traffic.records import Document, RecordRefusedError, is_writable, text

# MERGED activity:
# Application activity trace: the MQOPENs, MQCLOSEs and puts of events, as rows of their fields.
#
# Grain: one row per operation. What other operations there are is counted. Message bodies, users
# and
# connection names are not looked at.
#
# Source: IBM MQ documentation, "Application activity trace message reference"; fields are called as
# amqsevt (`-o json`, names of PCF parameters without their prefix) and amqsact call them.


class OperationKind(IntEnum):
    """What an operation does."""

    OPEN = 0
    CLOSE = 1
    PUT = 2
    PUT1 = 3


FIELDS: Final = (
    "operationid", "hobj", "reasoncode", "openoptions", "putoptions", "objecttype", "objectname",
    "objectqmgr", "objectstring", "resolvedobjectstring", "resolvedqname", "resolvedqmgr",
    "resolvedlocalqname", "remoteqmgr", "highrestime", "operationdate", "operationtime", "putdate",
    "puttime", "msgid", "groupid", "persistence", "msglength", "compcode",
)  # fmt: skip
"""Fields of an operation, as `plain` makes their names."""

_ACTIVITY_TRACE: Final = 209
_MOST_SHAPES: Final = 4096
_OTHER_NAMES: Final[Mapping[str, str]] = {
    "objecthandle": "hobj",
    "reason": "reasoncode",
    "completioncode": "compcode",
    "xqhremoteqmgr": "remoteqmgr",
    "transmitheaderremoteqmgr": "remoteqmgr",
    "qmanager": "qmgr",
    "seqnumber": "sequencenumber",
    "intervalstartdate": "startdate",
    "intervalstarttime": "starttime",
    "applicationpid": "processid",
    "applicationtid": "threadid",
}
_KINDS: Final[Mapping[object, OperationKind]] = {
    name: kind
    for kind, number in (
        (OperationKind.OPEN, 6),
        (OperationKind.CLOSE, 7),
        (OperationKind.PUT1, 8),
        (OperationKind.PUT, 9),
    )
    for name in (kind.name.title(), f"MQXF_{kind.name}", f"MQ{kind.name}", number, str(number))
}
_OTHERS: Final = re.compile(
    r"(?:MQXF_|MQ)?(?:CONNX?|DISC|GET|INQ|SET|BEGIN|CMIT|BACK|STAT|CB|CTL|CALLBACK|SUB|SUBRQ|INIT|"
    r"TERM|DATA_CONV_ON_GET|XA ?\w+|AX ?\w+|[1-5]|[1-4]\d)",
    re.IGNORECASE,
)
_RECEIVERS: Final = frozenset({"CLUSRCVR", "MQCHT_CLUSRCVR", "8"})


class ActivityEvent(NamedTuple):
    """What an event says of all its operations.

    Attributes:
        line: that it begins in.
        qmgr: queue manager.
        connection: its identifier; where the event has none, what else tells the connection.
        is_connection: whether that is an identifier.
        sequence: which of the connection's events it is, from 0.
        by_cluster: whether a cluster receiver does the operations.
    """

    line: int
    qmgr: str
    connection: str
    is_connection: bool
    sequence: int
    by_cluster: bool


@dataclass(slots=True)
class Operations:
    """Operations in their order.

    Attributes:
        events: in their order.
        rows: (kind, index of the event, place in it, values of FIELDS), None = no such field.
        refused: (line, text, reason) of those that are none.
        others: names of the operations that put nothing, and how many there are.
    """

    events: list[ActivityEvent] = field(default_factory=list)
    rows: list[tuple[Any, ...]] = field(default_factory=list)
    refused: list[tuple[int, str, str]] = field(default_factory=list)
    others: Counter[str] = field(default_factory=Counter)


def is_trace(document: Document) -> bool:
    """Whether an event is one of activity trace."""
    kind = document["eventType"]
    data = document["eventData"]
    number = kind.get("value") if isinstance(kind, dict) else None
    return number == _ACTIVITY_TRACE or (isinstance(data, dict) and "activityTrace" in data)


def take_operations(document: Document, line: int, operations: Operations) -> None:
    """Take an event's operations.

    Raises:
        RecordRefusedError: it does not say what all of them need.
    """
    data = document["eventData"]
    trace = data.get("activityTrace", []) if isinstance(data, dict) else None
    if not isinstance(trace, list):
        raise RecordRefusedError(
            "the activity trace record is malformed: its activityTrace field must be a JSON list "
            "of MQI calls. Export it again with amqsevt -o json"
        )
    event = len(operations.events)
    operations.events.append(_event(document, data, line))
    rows, kinds = operations.rows, _KINDS
    for at, operation in enumerate(trace):
        if not isinstance(operation, dict):
            operations.refused.append(
                (
                    line,
                    str(operation)[:80],
                    (
                        "the activity trace is malformed: this entry of its activityTrace list "
                        "is not a JSON object that describes an MQI call"
                    ),
                )
            )
            continue
        values = _values_of(tuple(operation))
        operation[""] = None
        row = values(operation)
        name = row[0] if isinstance(row[0], str | int) else text({"": _name_in(row[0])}, "")
        kind = kinds.get(name)
        if kind is not None:
            rows.append((kind, event, at, *row))
        else:
            _note_other(name, line, operations)


def plain(name: str) -> str:
    """A field's name without case, separators and what the tools write differently."""
    bare = re.sub(r"^MQ[A-Z0-9]+_", "", name)
    short = re.sub(r"[^a-z0-9]", "", bare.lower()).replace("queue", "q")
    short = short.replace("qmgrname", "qmgr")
    return _OTHER_NAMES.get(short, short)


@lru_cache(_MOST_SHAPES)
def _values_of(names: tuple[str, ...]) -> Callable[[Document], tuple[Any, ...]]:
    """What gets the values of FIELDS from an operation that has these fields, and one named ''."""
    own = {plain(name): name for name in reversed(names)}
    return itemgetter(*(own.get(x, "") for x in FIELDS))


def _name_in(value: object) -> object:
    """The name in a value that has a name and a number."""
    return value.get("name", value.get("value")) if isinstance(value, dict) else value


def _note_other(name: str | int, line: int, operations: Operations) -> None:
    shown = str(name)
    if _OTHERS.fullmatch(shown):
        operations.others[f"MQ{shown.upper().removeprefix('MQXF_').removeprefix('MQ')}"] += 1
    else:
        operations.refused.append((line, shown[:80], "unknown MQI operation"))


def _event(document: Document, data: Document, line: int) -> ActivityEvent:
    """What an event says of all its operations."""
    fields = {plain(x): y for x, y in data.items() if not isinstance(y, list)}
    source = document.get("eventSource")
    qmgr = text(fields, "qmgr") or text(source if isinstance(source, dict) else {}, "queueMgr")
    if not qmgr:
        raise RecordRefusedError(
            "the activity trace record does not name its queue manager: the queueMgrName field "
            "is missing"
        )
    connection = text(fields, "connectionid").upper()
    parts: Iterable[str] = ("startdate", "starttime", "processid", "threadid", "sequencenumber")
    channel = str(_name_in(fields.get("channeltype")) or "")
    words = connection or " ".join(str(fields.get(x, "")) for x in parts)
    if not (is_writable(qmgr) and is_writable(words)):
        raise RecordRefusedError(
            "the queue manager name or connection ID in this activity trace record is not valid "
            "Unicode text. Check the file's encoding"
        )
    return ActivityEvent(
        line,
        qmgr,
        words,
        bool(connection),
        _sequence(fields.get("sequencenumber")),
        channel.strip().upper() in _RECEIVERS,
    )


def _sequence(value: object) -> int:
    """Which of the connection's events it is."""
    try:
        number = int(str(value if value is not None else 0))
    except ValueError as error:
        raise RecordRefusedError(
            f"the activity trace record's sequenceNumber {value!r} is not an integer"
        ) from error
    if not 0 <= number < 1 << 31:
        raise RecordRefusedError(
            f"the activity trace record's sequenceNumber {number} is out of range"
        )
    return number


# MERGED amqsact:
# amqsact's text, verbose and terse: each record as the document that amqsevt would write of it.
#
# Source: IBM MQ documentation, "amqsact sample program".


STARTS: Final = re.compile(r"^MonitoringType: MQI Activity Trace", re.MULTILINE)
STARTS_BYTES: Final = re.compile(STARTS.pattern.encode(), re.MULTILINE)
ENDS: Final = re.compile(r"^={20,}[ \t]*\r?\n[ \t]*\r?\n", re.MULTILINE)
"""Behind a record; the line that terse output draws above its titles has no blank one behind it."""
ENDS_BYTES: Final = re.compile(ENDS.pattern.encode(), re.MULTILINE)
_FIELD: Final = re.compile(r"( *)([A-Za-z_][\w ]*?) ?:(?: (.*))?")
_BYTES: Final = re.compile(r" *[0-9A-F]{8}: ((?: +[0-9A-F]{2,4}|[0-9A-F]{4})+)(?: .*)?")
_TERSE: Final = re.compile(
    r" *(\d+) +(\d{4}-\d\d-\d\d) +(\d\d[:.]\d\d[:.]\d\d) +(\S+) +(\S+) +(\d+) +(-?\d+|-)"
    r"(?: \((.*)\))? *"
)
_TERSE_NAMES: Final = ("threadId", "operationDate", "operationTime", "operationId", "compCode",
                       "reasonCode", "hobj", "objectName")  # fmt: skip
_SUBSCRIBING: Final = "Subscribing to the activity trace topic"
_COUNTED: Final = re.compile(r"^\d+ Records Processed\.", re.MULTILINE)
"""The last line of a run, and the only one of a run that found nothing."""
_IN_LIST: Final = 4
"""Blanks before the fields of a distribution list, which stand within an operation's."""


def records_of_amqsact(text: str) -> Iterator[Piece]:
    """The records of a text, in order, as documents; one that is cut off is a `BrokenPiece`."""
    starts = [match.start() for match in STARTS.finditer(text)]
    before = _COUNTED.sub("", text[: starts[0] if starts else None]).strip()
    if before and not before.startswith(_SUBSCRIBING):
        near = before.split("\n", 1)[0][:SHOWN_TEXT]
        yield Piece(0, "", BrokenPiece(0, near, "this text is not an amqsact record"))
    for start, stop in pairwise([*starts, len(text)]):
        end = None
        for end in ENDS.finditer(text, start, stop):  # noqa: B007  (the last one counts)
            pass
        if end is None:
            near = text[start:stop].split("\n", 1)[0][:SHOWN_TEXT]
            yield Piece(start, "", BrokenPiece(0, near, "the amqsact record is incomplete"))
        else:
            yield Piece(start, "", _document(text[start : end.start()]))


def _document(record: str) -> dict[str, Any]:
    """The document of a record."""
    data: dict[str, Any] = {}
    trace: list[dict[str, Any]] = []
    into, name = data, ""
    for line in map(str.rstrip, record.splitlines()):
        if hexes := _BYTES.fullmatch(line):
            into[name] = f"{into.get(name) or ''}{hexes[1].replace(' ', '')}"
        elif terse := _TERSE.fullmatch(line):
            values = zip(_TERSE_NAMES, terse.groups(), strict=True)
            trace.append({x: y for x, y in values if y not in (None, "-")})
        elif line.startswith("MQI Operation:"):
            into = {}
            trace.append(into)
        elif (field := _FIELD.fullmatch(line)) and len(field[1]) < _IN_LIST:
            name = field[2]
            into.setdefault(name, _value(field[3] or ""))
    data["activityTrace"] = trace
    return {"eventType": {"name": "Activity Trace", "value": 209}, "eventData": data}


def _value(word: str) -> str:
    """A value without its quotes."""
    return word[1:-1] if len(word) > 1 and word[0] == word[-1] == "'" else word
