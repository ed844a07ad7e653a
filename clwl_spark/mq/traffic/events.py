"""Parse events, statistics and accounting, from amqsevt's JSON and amqsmon's text.

amqsevt names a field after its constant: without the prefix, with Q spelled out, in camel case.
amqsmon's text is that printed without `-a`.

Source: IBM MQ, "Event message descriptions" and "amqsmon".
"""

import json
import re
from collections.abc import Callable, Iterator, Mapping
from contextlib import suppress
from datetime import UTC, datetime
from enum import StrEnum
from typing import Final

from clwl_spark.mq.text.parsers import json_object, json_objects
from clwl_spark.mq.traffic.config_events import parse_config_change
from clwl_spark.mq.traffic.records import (
    ACCOUNTING,
    Document,
    InvalidRecord,
    Items,
    LocalTime,
    Record,
    RecordError,
    SkippedRecord,
    constant_value,
    parse_count,
    parse_local_time,
    text_field,
    whole_number,
    with_errors,
)


class Origin(StrEnum):
    """What issued a status event, as far as its own fields show."""

    INSTANCE = "INSTANCE"
    COMMAND = "COMMAND"
    QMGR = "QMGR"
    UNSTATED = "UNSTATED"
    SCRAPE = "SCRAPE"


FAILED_PUTS: Final = frozenset({
    2001, 2051, 2053, 2057, 2082, 2085, 2087, 2091, 2092, 2184, 2189, 2196, 2197, 2198, 2199, 2268,
    2270,
})  # fmt: skip
"""The reason codes of queue manager events that report a failed put."""

_CONFIG_EVENT: Final = 43
_QMGR_EVENT: Final = 44
_PERFORMANCE_EVENT: Final = 45
_CHANNEL_EVENT: Final = 46
_STATISTICS_QUEUE: Final = 165
_STATISTICS_CHANNEL: Final = 166
_ACCOUNTING_QUEUE: Final = 168
_NOT_AUTHORIZED: Final = 2035
_QUEUE_FULL: Final = 2053
_MQOO_OUTPUT: Final = 0x10
_QMGR_STATUSES: Final = {2222: "RUNNING", 2223: "STOPPED"}
"""Queue Manager Active, and Queue Manager Not Active."""
_CHANNEL_STARTED: Final = 2282
_CHANNEL_STOPPED: Final = 2283
_STOPPED_BY_USER: Final = 2279
_CHANNEL_SSL_ERROR: Final = 2371
_STOPPED: Final = frozenset({_CHANNEL_STOPPED, _STOPPED_BY_USER})
_STARTED: Final[Mapping[int, str]] = {2282: "RUNNING", 2295: "STARTING", 2296: "STARTING"}
"""Reason of a channel event -> status. A channel that waits for an active slot is STARTING."""
_STATUSES: Final[Mapping[str, str]] = {
    "CHANNEL STOPPED OK": "INACTIVE",
    "CHANNEL STOPPED ERROR": "INACTIVE",
    "CHANNEL STOPPED RETRY": "RETRYING",
    "CHANNEL STOPPED DISABLED": "STOPPED",
}
"""ReasonQualifier -> the status that the channel has then."""

Rows = Iterator[Record | RecordError]
"""Rows, with an error in place of each unusable entry."""


def is_event(document: Document) -> bool:
    return "eventData" in document and "eventType" in document


def event_records(document: Document) -> Rows:
    """Yield the table rows for an amqsevt event, statistics or accounting message, if it has any.

    Raise `RecordError` if a field that all its rows need is missing.
    """
    data = document["eventData"]
    event_type = constant_value(document["eventType"])
    if not event_type and "eventReason" in document:
        raise RecordError("the MQ event's eventType has no numeric value, which is required")
    # Other types of event have no reader, and give no rows.
    reader = _READERS.get(event_type)
    if reader is not None and isinstance(data, dict):
        yield from reader(document, data)


def _qmgr_event(document: Document, data: Document) -> Iterator[Record]:
    reason = _event_reason(document)
    if reason in FAILED_PUTS or (reason == _NOT_AUTHORIZED and _opens_for_output(data)):
        yield _failed_put(document, data, reason)
    elif reason in _QMGR_STATUSES:
        # A status event without a channel is about the queue manager itself.
        values = {
            "qmgr": _event_qmgr(document, data),
            "channel": "",
            "at": _event_time(document),
            "status": _QMGR_STATUSES[reason],
            "reason": text_field(data, "reasonQualifier") or None,
            "origin": Origin.QMGR.value,
        }
        yield Record("status_events", values)


def _opens_for_output(data: Document) -> bool:
    """Return whether a Not Authorized event may be for an application that tried to put.

    It must be for the opening of a queue or topic, with MQOO_OUTPUT. A missing qualifier or missing
    open options do not rule that out.
    """
    if text_field(data, "reasonQualifier").upper() not in ("", "OPEN NOT AUTHORIZED"):
        return False
    options = data.get("openOptions")
    if isinstance(options, dict):
        options = options.get("options")
    options = whole_number(options)
    if options is not None and not options & _MQOO_OUTPUT:
        return False
    return bool(text_field(data, "queueName", "objectName", "topicString"))


def _performance_event(document: Document, data: Document) -> Iterator[Record]:
    """Yield a failed put for Queue Full. MQ reports only the first until the queue has drained."""
    if _event_reason(document) == _QUEUE_FULL:
        queue = _required_field(data, "baseObjectName", "baseQueueName", "queueName")
        yield _failed_put(document, data | {"queueName": queue}, _QUEUE_FULL)


def _failed_put(document: Document, data: Document, reason: int) -> Record:
    return Record(
        "observed_routes",
        {
            "qmgr": _event_qmgr(document, data),
            "object_type": "TOPIC" if text_field(data, "topicString") else "QUEUE",
            "object_name": text_field(data, "queueName", "objectName", "topicString"),
            "object_qmgr": text_field(
                data, "objectQueueMgrName", "objectQMgrName", "objectQmgrName"
            ),
            "put_time": _event_time(document),
            "reason": reason,
        },
    )


def _channel_event(document: Document, data: Document) -> Iterator[Record]:
    reason = _event_reason(document)
    qualifier = text_field(data, "reasonQualifier")
    if reason in _STARTED:
        status = _STARTED[reason]
    elif reason in _STOPPED:
        # The qualifier says whether the channel has ended, will retry, or is disabled.
        status = _STATUSES.get(qualifier.upper(), "STOPPED")
    elif reason == _CHANNEL_SSL_ERROR:
        # An inbound TLS handshake can fail before the channel's name is known.
        if channel := text_field(data, "channelName"):
            values = {
                "qmgr": _event_qmgr(document, data),
                "channel": channel,
                "at": _event_time(document),
                "reason": qualifier or None,
            }
            yield Record("failed_starts", values)
        return
    elif reason:
        return  # The other events, such as a blocked or refused connection, change no status.
    else:
        raise RecordError(
            "the MQ channel event's eventReason has no numeric value, which is required"
        )
    yield Record(
        "status_events",
        {
            "qmgr": _event_qmgr(document, data),
            "channel": _required_field(data, "channelName"),
            "at": _event_time(document),
            "chltype": text_field(data, "channelType").upper() or None,
            "remote_qmgr": text_field(data, "remoteQueueMgrName") or None,
            "status": status,
            "reason": qualifier or text_field(document.get("eventReason", {}), "name") or None,
            "origin": _channel_origin(reason, document, data).value,
        },
    )


def _channel_origin(reason: int, document: Document, data: Document) -> Origin:
    if reason == _STOPPED_BY_USER:
        return Origin.COMMAND
    # The remaining events say that a channel is activated, or is waiting for an active slot.
    if reason not in (_CHANNEL_STARTED, _CHANNEL_STOPPED):
        return Origin.QMGR
    # This is a Channel Started or Stopped event. Only a running instance has these fields.
    if text_field(data, "connectionName", "xmitQueueName", "xmitQName"):
        return Origin.INSTANCE
    # A Channel Started event without them comes from a START CHANNEL command, unless a log tool
    # dropped the fields. That is unlikely if all fields of eventSource are still present.
    source = json_object(document.get("eventSource"))
    has_all_fields = source.keys() >= {"objectName", "objectType", "queueMgr"}
    return Origin.COMMAND if has_all_fields and reason == _CHANNEL_STARTED else Origin.UNSTATED


def _channel_statistics(document: Document, data: Document) -> Rows:
    channels = json_objects(data.get("chlStatisticsData"))
    senders = [
        channel for channel in channels if text_field(channel, "channelType").upper() == "CLUSSDR"
    ]
    return _count_records(document, data, senders, _channel_count)


def _queue_statistics(document: Document, data: Document) -> Rows:
    queues = json_objects(data.get("queueStatisticsData", data.get("qStatisticsData")))
    return _count_records(document, data, queues, _queue_count)


def _queue_accounting(document: Document, data: Document) -> Rows:
    # The name of the list varies by release.
    queues = json_objects(data.get("queueAccountingData", data.get("qAccountingData")))
    counts = _count_records(document, data, queues, _queue_count, ACCOUNTING)
    # A queue that the connection did not put to gives no row.
    return (count for count in counts if isinstance(count, RecordError) or count.values["messages"])


def _count_records(
    document: Document,
    data: Document,
    groups: list[Document],
    read: Callable[[Document], Document],
    kind: str = "",
) -> Rows:
    """Yield a message count row, or an error, for each queue or channel in a statistics message.

    An invalid interval raises `RecordError` for the whole message.

    `groups` has the statistics of each queue or channel, and `read` converts one of them to its
    columns. `kind` is `ACCOUNTING` if the message counts only one connection, and else ''.
    """
    for statistics in groups:
        # The message's UTC put time, if it has one, resolves an end time in the hour that repeats
        # when the clocks go back.
        near = None
        with suppress(RecordError):
            near = _event_time(document)
        interval = {
            "qmgr": _event_qmgr(document, data),
            "from_time": _read_local_time(data, "startDate", "startTime"),
            "to_time": LocalTime(_read_local_time(data, "endDate", "endTime").when, near),
        }
        try:
            yield Record("observed_counts", interval | read(statistics), kind)
        except RecordError as error:
            name = text_field(statistics, "channelName", "queueName", "qName")
            yield RecordError(f"{name}: {error}") if name else error


def _channel_count(statistics: Document) -> Document:
    return {
        "object_type": "CHANNEL",
        "object_name": _required_field(statistics, "channelName"),
        "remote_qmgr": text_field(statistics, "remoteQueueMgrName"),
        "messages": parse_count(statistics.get("msgs")),
    }


def _queue_count(statistics: Document) -> Document:
    return {
        "object_type": "QUEUE",
        "object_name": _required_field(statistics, "queueName", "qName"),
        "remote_qmgr": "",
        "messages": parse_count(statistics.get("puts")) + parse_count(statistics.get("put1s")),
    }


def _config_event(document: Document, data: Document) -> Iterator[Record]:
    change = parse_config_change(_event_reason(document), document, data)
    # There is no change for an object that clwl does not model, or for the image before a change.
    if change:
        # `_event_qmgr` reads only queueMgrName, but this type of event may use another field.
        qmgr_field = {"queueMgrName": text_field(data, "queueMgrName", "eventQueueMgr")}
        values = {
            **change,
            "qmgr": _event_qmgr(document, qmgr_field),
            "at": _event_time(document),
            "attributes": json.dumps(change["attributes"], ensure_ascii=False),
        }
        yield Record("config_events", values)


_READERS: Final[Mapping[int, Callable[[Document, Document], Rows]]] = {
    _CONFIG_EVENT: _config_event,
    _QMGR_EVENT: _qmgr_event,
    _PERFORMANCE_EVENT: _performance_event,
    _CHANNEL_EVENT: _channel_event,
    _STATISTICS_QUEUE: _queue_statistics,
    _STATISTICS_CHANNEL: _channel_statistics,
    _ACCOUNTING_QUEUE: _queue_accounting,
}


def _required_field(document: Document, *names: str) -> str:
    field = text_field(document, *names)
    if not field:
        raise RecordError(
            f"the MQ event or statistics record has no {names[0]} field, which is required"
        )
    return field


def _event_qmgr(document: Document, data: Document) -> str:
    source = json_object(document.get("eventSource"))
    name = text_field(data, "queueMgrName") or text_field(source, "queueMgr")
    if not name:
        raise RecordError(
            "the MQ event or statistics record does not name its queue manager: it has no "
            "queueMgrName field"
        )
    return name


def _event_reason(document: Document) -> int:
    return constant_value(document.get("eventReason"))


def _event_time(document: Document) -> datetime:
    """Return when the event message was put, to the second."""
    epoch = json_object(document.get("eventCreation")).get("epoch")
    try:
        return datetime.fromtimestamp(int(str(whole_number(epoch))), UTC)
    except (ValueError, OverflowError, OSError) as error:
        raise RecordError(
            "the MQ event has no usable timestamp: its field eventCreation.epoch is missing or "
            "invalid"
        ) from error


def _read_local_time(data: Document, date: str, time: str) -> LocalTime:
    try:
        return parse_local_time(text_field(data, date), text_field(data, time))
    except RecordError as error:
        raise RecordError(f"{date} and {time}: {error}") from error


SIGN: Final = re.compile(r"^MonitoringType: ", re.MULTILINE)
_LINE: Final = re.compile(r"\s*(\w+):\s*(.*?)\s*")
_END: Final = re.compile(r"^(?:[ \t\r]*\n|\d+ Records Processed)", re.MULTILINE)
_TYPES: Final = {
    "MQIStatistics": 164,
    "QueueStatistics": 165,
    "ChannelStatistics": 166,
    "MQIAccounting": 167,
    "QueueAccounting": 168,
}
"""MonitoringType -> the command that its message has."""
_GROUPS: Final = {
    "QueueStatistics": "queueStatisticsData",
    "ChannelStatistics": "chlStatisticsData",
    "QueueAccounting": "queueAccountingData",
}
_AMQSMON_FIELDS: Final = {
    "QueueManager": "queueMgrName",
    "IntervalStartDate": "startDate",
    "IntervalStartTime": "startTime",
    "IntervalEndDate": "endDate",
    "IntervalEndTime": "endTime",
    "QueueName": "queueName",
    "QName": "queueName",
    "PutCount": "puts",
    "Put1Count": "put1s",
    "ChannelName": "channelName",
    "ChannelType": "channelType",
    "RemoteQMgr": "remoteQueueMgrName",
    "RemoteQmgr": "remoteQueueMgrName",
    "MsgCount": "msgs",
}
"""amqsmon's name of a field -> amqsevt's."""


def monitoring_items(text: str) -> Items:
    """Parse amqsmon's output into message counts; yield (line, table row or error) for each."""
    for line, kind, data in _parse_amqsmon(text):
        if kind not in _TYPES:
            yield line, InvalidRecord(f"MonitoringType: {kind}", "unknown MonitoringType")
            continue
        # Wrap the record as amqsevt would, so that both tools share one reader.
        document = {"eventType": {"value": _TYPES[kind]}, "eventData": data}
        rows = list(with_errors(event_records(document)))
        if not rows:
            yield line, SkippedRecord(kind)
        for row in rows:
            yield line, InvalidRecord(kind, str(row)) if isinstance(row, RecordError) else row


def is_truncated_record(record: str) -> bool:
    """Return whether an amqsmon record lists queues or channels, and lacks its end.

    Its type is on its first line, as in "MonitoringType: QueueStatistics". It ends with a blank
    line, or with amqsmon's count of records.
    """
    return record.partition("\n")[0].split(":")[-1].strip() in _GROUPS and not _END.search(record)


def _parse_amqsmon(text: str) -> list[tuple[int, str, Document]]:
    """Return the line, MonitoringType and fields of each amqsmon record, as amqsevt nests them."""
    records = []
    data: Document = {}  # This one takes the fields before the first record, and is dropped.
    group = data
    for number, line in enumerate(text.split("\n"), 1):
        match = _LINE.fullmatch(line)
        if not match:
            continue
        name, value = match.groups()
        if name == "MonitoringType":
            data = group = {}
            records.append((number, value, data))
        elif name in _GROUPS:
            # A line such as "QueueStatistics: 0" starts the fields of the next queue or channel.
            group = {}
            data.setdefault(_GROUPS[name], []).append(group)
        elif field := _AMQSMON_FIELDS.get(name):
            # Numbers stay text, also in a list.
            if value.startswith("[") and value.endswith("]"):
                group[field] = [element.strip() for element in value[1:-1].split(",")]
            else:
                group[field] = value.strip("'")
    return records
