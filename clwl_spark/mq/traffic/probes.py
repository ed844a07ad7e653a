"""Parse trace-route probes, from dspmqrte (text) and dspmqrtj (JSON), into observed routes.

Each put of a probe gives a row, including those by channels on later queue managers.

Source: IBM MQ documentation, "Activity report reference"; ibm-messaging/mq-metric-samples,
`dspmqrtj`, whose times are in UTC.
"""

import re
from collections.abc import Iterator
from contextlib import suppress
from dataclasses import dataclass
from datetime import UTC, datetime
from typing import Final

from clwl_spark.mq.text.parsers import json_object, json_objects
from clwl_spark.mq.traffic.records import (
    Document,
    InvalidRecord,
    Items,
    Moment,
    Record,
    RecordError,
    SkippedRecord,
    parse_local_time,
    text_field,
)
from clwl_spark.mq.vocabulary import REASON_TEXTS

SIGN: Final = re.compile(r"^AMQ86\d\d[A-Z]?: DSPMQRTE |^[^\S\n]*OperationType: ", re.MULTILINE)
KIND: Final = "probe"
_FIELD: Final = re.compile(r"\s*(\w+): ?(?:X?'(.*?)\s*'|(.*?))\s*")
_REASONS: Final = {text.replace("_", "").upper(): code for code, text in REASON_TEXTS.items()}
_MQRC: Final = range(2001, 3000)
_PUT: Final = frozenset({"PUT", "MQPUT"})
_ARRIVED: Final = frozenset({"NOTDELIVERED", "MQFBNOTDELIVERED", "284"})
"""Feedback of a probe that was discarded at its target queue because it is only a probe."""
_PARAMETER: Final = re.compile(r"(?:^|\s)--?(\w+)[ =]'?([^\s']+)")


@dataclass(frozen=True, slots=True)
class Operation:
    """An operation on a probe message, from either tool."""

    kind: str
    line: int = 0
    qmgr: str = ""
    queue: str = ""
    resolved: str = ""
    remote_queue: str = ""
    remote_qmgr: str = ""
    channel: str = ""
    feedback: str = ""
    message_id: bytes | None = None
    at: Moment | None = None
    topic: str = ""
    shows_destination: bool = True


def is_probe(document: Document) -> bool:
    summary = document.get("summary")
    return isinstance(summary, dict) and ("parameters" in summary or "activities" in document)


def probe_records(document: Document) -> Iterator[Record]:
    """Yield an observed route for each put in dspmqrtj's output; raise if there is none."""
    summary: Document = document["summary"]
    # The tool's command line, such as "-m QM1 -q ORDERS", by option letter.
    parameters = dict(_PARAMETER.findall(text_field(summary, "parameters")))
    operations = [
        _parse_json_operation(operation)
        for activity in json_objects(document.get("activities"))
        for operation in json_objects(activity.get("operations"))
    ]
    # Without activity reports, only the tool's options and summary show the put.
    if not any(operation.kind in _PUT for operation in operations):
        operations.insert(0, _requested_put(parameters, summary, document.get("error")))
    rows = [record for _, record in _route_records(operations)]
    if not rows:
        raise RecordError(
            "the dspmqrte output has no put operation, so it does not show a route. Run dspmqrte "
            "again with -v outline identifiers"
        )
    yield from rows


def probe_items(output: str) -> Items:
    """Parse dspmqrte's output; yield (line, row or error) for the destination of each put."""
    usable = []
    for operation in _parse_text_operations(output):
        if operation.kind in _PUT and not operation.qmgr:
            why = (
                "the put in the dspmqrte output does not name its queue manager (no QMgrName), "
                "so the start of the route is unknown"
            )
            yield operation.line, InvalidRecord("OperationType: Put", why)
        else:
            usable.append(operation)
    rows = list(_route_records(usable))
    yield from rows
    if not rows:
        yield 1, SkippedRecord("dspmqrte output without a put")


def _route_records(operations: list[Operation]) -> Iterator[tuple[int, Record]]:
    for at, operation in enumerate(operations):
        if operation.qmgr and operation.kind in (*_PUT, "DISCARD"):
            later = (operations[position] for position in range(at + 1, len(operations)))
            yield operation.line, _route_record(operation, later)


def _route_record(operation: Operation, later: Iterator[Operation]) -> Record:
    """Convert a put or discard. The sending channel is found among the `later` operations."""
    reason = _feedback_reason(operation.feedback)
    # Any feedback but "not delivered" means a failure, even if it is not a reason code (None).
    has_failed = reason != 0
    has_destination = operation.shows_destination and not has_failed
    put = {
        "qmgr": operation.qmgr,
        "object_type": "TOPIC" if operation.topic else "QUEUE",
        "object_name": operation.topic or operation.queue,
        "put_time": operation.at,
        "message_id": operation.message_id,
        "reason": reason,
        # A put that failed has no destination, and one without a remote queue manager is local.
        "dest_qmgr": (operation.remote_qmgr or operation.qmgr) if has_destination else None,
        "resolved_object": operation.resolved or None,
        "channel": None,
        "xmitq": None,
    }
    if operation.remote_qmgr not in ("", operation.qmgr):
        put["resolved_object"] = operation.remote_queue or None
        put["channel"] = _sending_channel(operation, later)
        # For a put to a remote queue, MQ reports the transmission queue as the resolved queue.
        put["xmitq"] = operation.resolved or None
    return Record("observed_routes", put, KIND)


def _sending_channel(operation: Operation, later: Iterator[Operation]) -> str | None:
    """Return the channel whose SEND follows a trace-route put before the next put, or None."""
    for following in later:
        if following.kind in _PUT:
            return None
        if following.kind == "SEND" and (not following.qmgr or following.qmgr == operation.qmgr):
            return following.channel or None
    return None


def _feedback_reason(feedback: str) -> int | None:
    """Convert trace-route feedback to a reason code: 0 if it arrived, None if it is not an MQRC.

    Feedback is a number or a name, such as "2085" or "UnknownObjectName".
    """
    plain = re.sub("[^A-Z0-9]", "", feedback.upper())
    # A probe is discarded at its target with the feedback "not delivered", which is a success.
    if not plain or plain in _ARRIVED or plain in {"0", "NONE"}:
        return 0
    if plain.isdecimal():
        return int(plain) if int(plain) in _MQRC else None
    return _REASONS.get(plain, _REASONS.get(f"MQRC{plain}"))


def _parse_json_operation(one: Document) -> Operation:
    details = json_object(one.get("details"))
    milliseconds = one.get("epochMilliSec")
    is_topic = text_field(details, "objectType") == "topic"
    return Operation(
        kind=text_field(one, "operation").upper(),
        qmgr=text_field(details, "localQueueManager", "queueManager"),
        queue=text_field(details, "objectName", "queue"),
        resolved=text_field(details, "resolvedQueue"),
        remote_queue=text_field(details, "remoteQueue"),
        remote_qmgr=text_field(details, "remoteQueueManager"),
        channel=text_field(details, "channelName"),
        feedback=str(details.get("feedback", "")),
        at=_parse_epoch_millis(milliseconds) if milliseconds else None,
        topic=text_field(details, "topicString")
        or (text_field(details, "objectName") if is_topic else ""),
    )


def _requested_put(parameters: dict[str, str], summary: Document, error: object) -> Operation:
    """Reconstruct a probe's put from dspmqrtj's options and summary, when no operation shows it.

    `parameters` has the options by letter: -m is the queue manager, and -q the queue. If the probe
    neither arrived nor failed, the operation's kind is blank, so that it gives no row.
    """
    failed = json_object(error)
    hops = summary.get("channelCount", 0)
    final = text_field(summary, "finalQueueManager")
    # After more than one channel, the final queue manager is not the put's own destination.
    is_direct = isinstance(hops, int) and hops <= 1
    return Operation(
        kind="PUT" if final or failed else "",
        qmgr=parameters.get("m", ""),
        queue=parameters.get("q", ""),
        remote_qmgr=final if is_direct else "",
        shows_destination=is_direct,
        feedback=str(failed.get("mqrc", "")),
    )


def _parse_epoch_millis(milliseconds: object) -> datetime:
    try:
        return datetime.fromtimestamp(int(str(milliseconds)) / 1_000, UTC)
    except (ValueError, OverflowError, OSError) as error:
        raise RecordError(
            f"the dspmqrte output's epochMilliSec {milliseconds!r} is not a valid timestamp: it "
            "must be milliseconds since 1970"
        ) from error


_OPERATION_FIELDS: Final = {
    "QMgrName": "qmgr",
    "QName": "queue",
    "ResolvedQName": "resolved",
    "RemoteQName": "remote_queue",
    "RemoteQMgrName": "remote_qmgr",
    "ChannelName": "channel",
    "Feedback": "feedback",
    "TopicString": "topic",
}
"""dspmqrte's field -> the field of `Operation`."""


def _parse_text_operations(output: str) -> Iterator[Operation]:
    """Yield the operations in dspmqrte's output, which has one field on each line."""
    fields_by_line: dict[int, dict[str, str]] = {}
    fields: dict[str, str] = {}  # This one takes the fields before the first operation.
    for line, content in enumerate(output.split("\n"), 1):
        if match := _FIELD.fullmatch(content):
            name, quoted, unquoted = match.groups()
            if name == "OperationType":
                fields = fields_by_line[line] = {}
            fields[name] = (unquoted if quoted is None else quoted).strip()

    for line, fields in fields_by_line.items():
        # An invalid MsgId or time counts as not stated.
        message_id = None
        with suppress(ValueError):
            message_id = bytes.fromhex(fields.get("MsgId", "")) or None
        at = None
        with suppress(RecordError):
            at = parse_local_time(fields.get("OperationDate", ""), fields.get("OperationTime", ""))
        texts: Document = {ours: fields.get(name, "") for name, ours in _OPERATION_FIELDS.items()}
        kind = fields["OperationType"].upper()
        yield Operation(kind, line, message_id=message_id, at=at, **texts)
