"""Parse application activity trace, from amqsevt and amqsact.

Each MQOPEN, MQCLOSE, put and end of a unit of work gives one row, and other operations are only
counted. Message bodies, users and connection names are ignored.

amqsact's text, verbose or terse, is first converted to the
document that amqsevt would write. Fields are named as in `amqsevt -o json`: PCF parameters without
their prefix.

An event is one trace message, and an operation is one of the MQI calls in it. A `document` is an
event as amqsevt writes it, and its `data` is the object under "eventData".

Source: IBM MQ, "Application activity trace message reference" and "amqsact sample program".
"""

import re
from collections import Counter
from collections.abc import Callable, Iterator, Mapping
from dataclasses import dataclass, field
from enum import IntEnum
from functools import lru_cache
from itertools import pairwise
from operator import itemgetter
from typing import Any, Final, NamedTuple

from clwl_spark.mq.read.records import MAX_REJECT_TEXT, UnreadableText
from clwl_spark.mq.read.rest import JsonItem
from clwl_spark.mq.text.parsers import json_object, json_objects
from clwl_spark.mq.traffic.records import (
    CHANNEL_PROGRAM,
    Document,
    RecordError,
    constant_value,
    is_writable,
    text_field,
    whole_number,
)


class OperationKind(IntEnum):
    """The MQI calls that give a row. The puts have the highest numbers."""

    BACK = -3
    COMMIT = -2
    OPEN = 0
    CLOSE = 1
    PUT = 2
    PUT1 = 3


FIELDS: Final = (
    "operationid", "hobj", "reasoncode", "openoptions", "putoptions", "objecttype", "objectname",
    "objectqmgr", "objectstring", "resolvedobjectstring", "resolvedqname", "resolvedqmgr",
    "resolvedlocalqname", "remoteqmgr", "highrestime", "operationdate", "operationtime", "putdate",
    "puttime", "msgid", "groupid", "persistence", "msglength", "compcode", "msgtype",
)  # fmt: skip
"""The fields of an operation, as `normalize_field_name` spells them."""

_ACTIVITY_TRACE: Final = 209
_MAX_SHAPES: Final = 4096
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
    "applicationname": "applname",
    "connname": "connectionname",
    "correlationid": "correlid",
    "applicationpid": "processid",
    "applicationtid": "threadid",
}
_KINDS: Final[Mapping[object, OperationKind]] = {
    spelling: kind
    for kind, names in (
        (OperationKind.OPEN, {"OPEN": 6}),
        (OperationKind.CLOSE, {"CLOSE": 7}),
        (OperationKind.PUT1, {"PUT1": 8}),
        (OperationKind.PUT, {"PUT": 9}),
        (OperationKind.BACK, {"BACK": 16, "XAROLLBACK": 32}),
        # Another connection can commit an XA transaction, so the start of the next one ends it too.
        (OperationKind.COMMIT, {"CMIT": 15, "DISC": 5, "XACOMMIT": 25, "XASTART": 33}),
    )
    for name, number in names.items()
    for spelling in (name.title(), f"MQXF_{name}", f"MQ{name}", number, str(number))
}
_ENDS_OF_WORK: Final = frozenset({OperationKind.BACK, OperationKind.COMMIT})
_OTHERS: Final = re.compile(
    r"(?:MQXF_|MQ)?(?:CONNX?|DISC|GET|INQ|SET|BEGIN|CMIT|BACK|STAT|CB|CTL|CALLBACK|SUB|SUBRQ|INIT|"
    r"TERM|DATA_CONV_ON_GET|XA ?\w+|AX ?\w+|[1-5]|[1-4]\d)",
    re.IGNORECASE,
)
_CLUSTER_RECEIVERS: Final = ("CLUSRCVR", "CLUSTERRECEIVER", "8")
_RECEIVERS: Final = (*_CLUSTER_RECEIVERS, "RECEIVER", "RCVR", "3", "REQUESTER", "RQSTR", "4")
_SENDERS: Final = ("CLUSSDR", "CLUSTERSENDER", "9", "SENDER", "SDR", "1", "SERVER", "SVR", "2")
_NO_CONNECTION: Final = re.compile(r"0*$|414D5120")
"""A CorrelId that is blank or starts with "AMQ ", as that of a subscription to the trace does."""
_PROCESS: Final = ("processid", "applname", "channelname", "connectionname", "threadid")
_NOT_A_CALL: Final = (
    "the activity trace is malformed: this entry of its activityTrace list is not a JSON object "
    "that describes an MQI call"
)


class ActivityEvent(NamedTuple):
    """The fields that all operations of one activity trace event share.

    Attributes:
        connection: the connection ID if `is_connection`, else other fields that identify it.
        sequence: the event's position among those of its connection, from 0.
        by_cluster: a cluster-receiver channel performs the operations.
        by_sender: a sending channel does. It only moves messages that were put before.
        inbound_channel: the receiving channel that does; blank if it has no name, None for none.
    """

    line: int
    qmgr: str
    connection: str
    is_connection: bool
    sequence: int
    by_cluster: bool
    by_sender: bool = False
    inbound_channel: str | None = None
    application: str | None = None


class WrittenAt(NamedTuple):
    """When MQ put a trace message, in seconds since 1970, and the local end of its interval."""

    epoch: int
    date: str
    time: str


@dataclass(slots=True)
class Operations:
    """The traced events and operations of a file, in order.

    Attributes:
        rows: (kind, index of the event, position in it, values of FIELDS); None = no such field.
        refused: (line, text, reason) for each invalid operation.
        others: the number of other operations, by name.
        written: by the index of the event. amqsact does not print it.
    """

    events: list[ActivityEvent] = field(default_factory=list)
    rows: list[tuple[Any, ...]] = field(default_factory=list)
    refused: list[tuple[int, str, str]] = field(default_factory=list)
    others: Counter[str] = field(default_factory=Counter)
    written: dict[int, WrittenAt] = field(default_factory=dict)


def is_trace(document: Document) -> bool:
    number = constant_value(document["eventType"])
    return number == _ACTIVITY_TRACE or "activityTrace" in json_object(document["eventData"])


def add_operations(document: Document, line: int, operations: Operations) -> None:
    """Add one trace event and its MQI calls to `operations`.

    Opens, closes, puts and the ends of units of work become rows. Other calls are only counted.
    Raise `RecordError` if the event as a whole is invalid.
    """
    data = document["eventData"]
    trace = data.get("activityTrace", []) if isinstance(data, dict) else None
    if not isinstance(trace, list):
        raise RecordError(
            "the activity trace record is malformed: its activityTrace field must be a JSON list "
            "of MQI calls. Export it again with amqsevt -o json"
        )
    event_index = len(operations.events)
    operations.events.append(_parse_event(document, data, line))
    # The local end of the trace interval, against this time, shows the offset from UTC. The limit
    # is after the year 6000, so a greater value is not a real time in seconds.
    epoch = whole_number(json_object(document.get("eventCreation")).get("epoch"))
    if epoch is not None and 0 < epoch < 1 << 37:
        end = (text_field(data, "endDate"), text_field(data, "endTime"))
        operations.written[event_index] = WrittenAt(epoch, *end)
    _add_calls(trace, event_index, line, operations)


def _add_calls(calls: list[Any], event_index: int, line: int, operations: Operations) -> None:
    rows = operations.rows
    for position, call in enumerate(calls):
        if not isinstance(call, dict):
            operations.refused.append((line, str(call)[:80], _NOT_A_CALL))
            continue
        # For speed, calls with the same keys share one getter. It reads any field that the call
        # lacks from the key '', which is therefore set to None.
        get_fields = _field_getter(tuple(call))
        call[""] = None
        row = get_fields(call)
        # The first field is the operation: a name, a number, or a {name, value} object.
        name = row[0]
        if not isinstance(name, str | int):
            # Take the name out of the object. `text_field` gives '' if that is not text.
            name = text_field({"": _constant_name(name)}, "")
        kind = _KINDS.get(name)
        if kind is None or kind in _ENDS_OF_WORK:  # It is not an open, a close or a put.
            if _OTHERS.fullmatch(str(name)):
                # It is counted under one spelling, so that MQXF_GET and Get both give MQGET.
                bare = str(name).upper().removeprefix("MQXF_").removeprefix("MQ")
                operations.others[f"MQ{bare}"] += 1
            else:
                operations.refused.append((line, str(name)[:80], "unknown MQI operation"))
        if kind is not None:
            rows.append((kind, event_index, position, *row))


@lru_cache(_MAX_SHAPES)
def normalize_field_name(name: str) -> str:
    """Normalize an activity trace field's name, so that amqsevt's and amqsact's spellings match.

    For example, "resolvedQueueName" and "Resolved_Q_Name" both become "resolvedqname".
    """
    bare = re.sub(r"^MQ[A-Z0-9]+_", "", name)
    short = re.sub(r"[^a-z0-9]", "", bare.lower()).replace("queue", "q")
    short = short.replace("qmgrname", "qmgr")
    return _OTHER_NAMES.get(short, short)


@lru_cache(_MAX_SHAPES)
def _field_getter(names: tuple[str, ...]) -> Callable[[Document], tuple[Any, ...]]:
    """Build a function that returns the values of `FIELDS` from a traced MQI call.

    `names` are the call's keys, as its tool spells them. A field that the call lacks is read from
    the key '', which the caller must set to None.
    """
    # Reversed, so that the first key wins if two have the same normalized name.
    by_normalized = {normalize_field_name(name): name for name in reversed(names)}
    return itemgetter(*(by_normalized.get(name, "") for name in FIELDS))


def _constant_name(value: object) -> object:
    """Return the name from amqsevt's {name, value} form of a constant; any other value as it is."""
    return value.get("name", value.get("value")) if isinstance(value, dict) else value


def _parse_event(document: Document, data: Document, line: int) -> ActivityEvent:
    fields = {
        normalize_field_name(name): content
        for name, content in data.items()
        if not isinstance(content, list)
    }
    source_fields = json_object(document.get("eventSource"))
    qmgr = text_field(fields, "qmgr") or text_field(source_fields, "queueMgr")
    if not qmgr:
        raise RecordError(
            "the activity trace record does not name its queue manager: the queueMgrName field "
            "is missing"
        )
    # Without a connection ID, the process and thread have to identify the connection.
    # MQ normally sets the CorrelId of a trace message to the connection ID.
    correl = text_field(fields, "correlid") or text_field(document, "correlationID", "correlId")
    # A CorrelId that is blank, or that belongs to a subscription to the trace, is no connection ID.
    correl = "" if _NO_CONNECTION.match(correl.upper()) else correl
    connection = (text_field(fields, "connectionid") or correl).upper()
    identity = connection or _thread_of(fields, data.get("activityTrace", []))
    if not is_writable(qmgr + identity):
        raise RecordError(
            "the queue manager name or connection ID in this activity trace record is not valid "
            "Unicode text. Check the file's encoding"
        )

    written = str(_constant_name(fields.get("channeltype")) or "")
    channel_type = re.sub(r"^MQCHT|[\W_]", "", written.upper())
    program = _storable_text(fields, "applname")
    # Without a channel type, a receiving channel is recognized by its program, such as amqrmppa.
    is_inbound = channel_type in _RECEIVERS if channel_type else CHANNEL_PROGRAM.search(program)
    return ActivityEvent(
        line=line,
        qmgr=qmgr,
        connection=identity,
        is_connection=bool(connection),
        sequence=_parse_sequence_number(fields.get("sequencenumber")),
        by_cluster=channel_type in _CLUSTER_RECEIVERS,
        by_sender=channel_type in _SENDERS,
        inbound_channel=_storable_text(fields, "channelname") if is_inbound else None,
        # A channel's program is not the application that put the message.
        application=program if program and not is_inbound else None,
    )


def _storable_text(fields: Document, name: str) -> str:
    """Return a field's text with lone surrogates replaced, which JSON allows but UTF-8 does not."""
    return text_field(fields, name).encode(errors="replace").decode()


def _thread_of(fields: Document, operations: list[Any]) -> str:
    """Return a stand-in for a missing connection ID: the process, program, channel and thread.

    It is needed because amqsevt omits the CorrelId. `fields` are the event's own fields by their
    normalized names, and `operations` are its calls.
    """
    first = next(iter(json_objects(operations)), {})
    thread = next(
        (content for name, content in first.items() if normalize_field_name(name) == "threadid"), ""
    )
    # The thread ID is in the event's own fields, or else in its first call.
    known = {"threadid": thread, **fields}
    return " ".join(str(known.get(name, "")).strip() for name in _PROCESS)


def _parse_sequence_number(value: object) -> int:
    """Parse an activity trace record's sequenceNumber; 0 for None. Raise if it is invalid."""
    try:
        number = int(str(value if value is not None else 0).removesuffix(".0"))
    except ValueError as error:
        raise RecordError(
            f"the activity trace record's sequenceNumber {value!r} is not an integer"
        ) from error
    if not 0 <= number < 1 << 31:
        raise RecordError(f"the activity trace record's sequenceNumber {number} is out of range")
    return number


STARTS: Final = re.compile(r"^MonitoringType: MQI Activity Trace", re.MULTILINE)
STARTS_BYTES: Final = re.compile(STARTS.pattern.encode(), re.MULTILINE)
ENDS: Final = re.compile(r"^={20,}[ \t]*\r?\n[ \t]*\r?\n", re.MULTILINE)
"""The end of a record. The line above terse output's titles has no blank line after it."""
ENDS_BYTES: Final = re.compile(ENDS.pattern.encode(), re.MULTILINE)
_FIELD: Final = re.compile(r"(?P<indent> *)(?P<name>[A-Za-z_][\w ]*?) ?:(?: (?P<text>.*))?")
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
_LIST_INDENT: Final = 4
"""The indentation of a distribution list's fields, which are nested in an operation's."""


def parse_amqsact(text: str) -> Iterator[JsonItem]:
    """Yield amqsact's records as amqsevt documents. A truncated one gives an `UnreadableText`."""
    starts = [match.start() for match in STARTS.finditer(text)]
    # Only amqsact's own opening line and record count may precede the first record.
    leading_text = _COUNTED.sub("", text[: starts[0] if starts else None]).strip()
    if leading_text and not leading_text.startswith(_SUBSCRIBING):
        near = leading_text.split("\n", 1)[0][:MAX_REJECT_TEXT]
        yield JsonItem(0, "", UnreadableText(0, near, "this text is not an amqsact record"))
    for start, stop in pairwise([*starts, len(text)]):
        # A complete record ends with a line of equals signs and a blank line (`ENDS`).
        ends = [match.start() for match in ENDS.finditer(text, start, stop)]
        if ends:
            yield JsonItem(start, "", _to_amqsevt_document(text[start : ends[-1]]))
        else:
            near = text[start:stop].split("\n", 1)[0][:MAX_REJECT_TEXT]
            yield JsonItem(start, "", UnreadableText(0, near, "the amqsact record is incomplete"))


def _to_amqsevt_document(record: str) -> dict[str, Any]:
    """Convert the text of one amqsact record to the document that amqsevt would write.

    The record starts with the event's own fields, as `Name: value` lines. In verbose output, each
    "MQI Operation:" line then starts the fields of a call. In terse output, each call is one line.
    """
    data: dict[str, Any] = {}
    trace: list[dict[str, Any]] = []
    current_fields = data
    name = ""
    for line in map(str.rstrip, record.splitlines()):
        if hex_dump := _BYTES.fullmatch(line):
            # A hex dump continues the value of the field above it.
            digits = hex_dump[1].replace(" ", "")
            current_fields[name] = current_fields.get(name, "") + digits
        elif terse := _TERSE.fullmatch(line):
            fields = zip(_TERSE_NAMES, terse.groups(), strict=True)
            trace.append({name: text for name, text in fields if text not in (None, "-")})
        elif line.startswith("MQI Operation:"):
            current_fields = {}
            trace.append(current_fields)
        # Deeper lines belong to a distribution list, and are not the call's own fields.
        elif (field := _FIELD.fullmatch(line)) and len(field["indent"]) < _LIST_INDENT:
            name = field["name"]
            text = field["text"] or ""
            is_quoted = len(text) > 1 and text[0] == text[-1] == "'"
            current_fields.setdefault(name, text[1:-1] if is_quoted else text)
    data["activityTrace"] = trace
    return {"eventType": {"name": "Activity Trace", "value": _ACTIVITY_TRACE}, "eventData": data}
