"""Parse events, statistics and accounting, from amqsevt and amqsmon."""

import json
import re
from collections.abc import Callable, Iterator, Mapping
from contextlib import suppress
from datetime import UTC, datetime
from typing import Any, Final

from clwl_spark.mq.attributes import ATTRIBUTES
from clwl_spark.mq.traffic.records import (
    ACCOUNTING,
    Document,
    Items,
    LocalMoment,
    NeedlessRecord,
    Record,
    RecordRefusedError,
    UnusablePiece,
    count,
    json_objects,
    local_moment,
    text,
)

# MERGED configuration:
# Configuration events: what an object is after it was created or changed, and that it was deleted.
#
# Attributes become columns of the topology; what an event does not tell is left out. The image
# before
# a change gives nothing: the snapshot has it.
#
# Source: IBM MQ, "Configuration events" (Create, Change, Delete, Refresh object), as amqsevt names
# their fields: the constant's words without its prefix, Q spelled out, in camel case. Of queues
# there
# was a capture; of channels and queue managers the rule is that of amqsevt's published source.


_RANGES: Final = {
    x.column: (x.values[0], x.values[-1])
    for own in ATTRIBUTES.values()
    for x in own.values()
    if isinstance(x.values, range)
}

CREATED: Final = "CREATED"
CHANGED: Final = "CHANGED"
DELETED: Final = "DELETED"
CHANGES: Final[Mapping[int, str]] = {2367: CREATED, 2368: CHANGED, 2369: DELETED, 2370: CHANGED}
"""Reason of the event -> what became of the object."""

QUEUE: Final = "QUEUE"
CHANNEL: Final = "CHANNEL"
QMGR: Final = "QMGR"
_BEFORE: Final = "BEFORE CHANGE"
_QUEUE_TYPES: Final = {"LOCAL": "QLOCAL", "ALIAS": "QALIAS", "REMOTE": "QREMOTE"}
_USES: Final = {"USEQ AS QUEUE MGR": "QMGR", "USEQ LOCAL": "LOCAL", "USEQ ANY": "ANY"}
_WORDS: Final[Mapping[str, tuple[str, Mapping[str, object]]]] = {
    "inhibitPut": ("put_enabled", {"PUT ALLOWED": True, "PUT INHIBITED": False}),
    "clwlUseq": ("clwluseq", _USES),
    "defBind": (
        "defbind",
        {"BIND ON OPEN": "OPEN", "BIND NOT FIXED": "NOTFIXED", "BIND ON GROUP": "GROUP"},
    ),
    "usage": ("usage", {"NORMAL": "NORMAL", "TRANSMISSION": "XMITQ"}),
    "queueType": ("qtype", _QUEUE_TYPES),
    "defClusterXmitQueueType": ("defclxq", {"SCTQ": "SCTQ", "CHANNEL": "CHANNEL"}),
}
"""Field -> column, and its values by their words."""
_NUMBERS: Final[Mapping[str, str]] = {
    "clwlQueueRank": "clwlrank", "clwlQueuePriority": "clwlprty", "clwlChannelRank": "clwlrank",
    "clwlChannelPriority": "clwlprty", "clwlChannelWeight": "clwlwght",
    "networkPriority": "netprty", "clwlMruChannels": "clwlmruc",
}  # fmt: skip
_NAMES: Final[Mapping[str, str]] = {
    "clusterName": "cluster", "clusChlName": "clchname", "baseObjectName": "target",
    "baseQueueName": "target", "remoteQueueName": "rname", "remoteQueueMgrName": "rqmname",
    "xmitQueueName": "xmitq", "connectionName": "conname", "defXmitQueueName": "defxmitq",
}  # fmt: skip


def configured(reason: int, document: Document, data: Document) -> Iterator[Document]:
    """The object of an event: object_type, object_name, change and attributes; none of no use.

    Raises:
        RecordRefusedError: it says something that cannot be used.
    """
    change = CHANGES.get(reason)
    if change is None:
        raise RecordRefusedError(
            f"the MQ configuration event has the unknown reason code {reason}, so clwl cannot "
            "determine whether the object was created, changed or deleted"
        )
    if text(document, "objectState").upper() == _BEFORE:
        return
    kind = text(data, "objectType").upper().replace(" ", "")
    if kind == "QUEUE" and text(data, "queueType").upper() in _QUEUE_TYPES:
        yield _object(QUEUE, _required_text(data, "queueName"), change, data)
    elif kind == "CHANNEL" and _is_receiver(text(data, "channelType")):
        yield _object(CHANNEL, _required_text(data, "channelName"), change, data)
    elif kind in ("QUEUEMGR", "QUEUEMANAGER"):
        yield _object(QMGR, "", change, data)


def _object(kind: str, name: str, change: str, data: Document) -> Document:
    attributes = {} if change == DELETED else dict(_attributes(data))
    return {"object_type": kind, "object_name": name, "change": change, "attributes": attributes}


def _attributes(data: Document) -> Iterator[tuple[str, Any]]:
    if text(data, "clusterNamelist"):
        raise RecordRefusedError(
            "the MQ configuration event refers to a cluster namelist but does not list its "
            "clusters. Read the object's current definition with `clwl ingest` instead"
        )
    for field, (column, words) in _WORDS.items():
        word = text(data, field).upper()
        if word and word not in words:
            raise RecordRefusedError(
                f"the MQ configuration event's {field} {word!r} is not one of {', '.join(words)}"
            )
        if word:
            yield column, words[word]
    for field, column in _NUMBERS.items():
        if isinstance(data.get(field), int):
            yield column, _number(field, data[field], *_RANGES[column])
    for field, column in _NAMES.items():
        if isinstance(data.get(field), str):
            yield column, data[field].rstrip()


def _number(field: str, value: int, least: int, most: int) -> int:
    if isinstance(value, bool) or not least <= value <= most:
        raise RecordRefusedError(
            f"the MQ configuration event has an invalid value: {field} must be from {least} to "
            f"{most}, not {value}"
        )
    return value


def _required_text(data: Document, field: str) -> str:
    name = text(data, field)
    if not name:
        raise RecordRefusedError(
            f"the MQ configuration event has no {field} field, which is required"
        )
    return name


def _is_receiver(words: str) -> bool:
    return words.upper().replace(" ", "") in ("CLUSRCVR", "CLUSTERRCVR", "CLUSTERRECEIVER")


# MERGED events:
# amqsevt's JSON: events of channels and queue managers, statistics and accounting.


FAILED_PUTS: Final = frozenset({
    2001, 2051, 2053, 2057, 2082, 2085, 2087, 2091, 2092, 2184, 2189, 2196, 2197, 2198, 2199, 2268,
    2270,
})  # fmt: skip
"""Reasons of queue manager events that a put ended with."""

_CONFIG_EVENT: Final = 43
_QMGR_EVENT: Final = 44
_CHANNEL_EVENT: Final = 46
_STATISTICS_QUEUE: Final = 165
_STATISTICS_CHANNEL: Final = 166
_ACCOUNTING_QUEUE: Final = 168
_STOPPED: Final = frozenset({2283, 2279})
_BEGUN: Final[Mapping[int, str]] = {2282: "RUNNING", 2295: "STARTING", 2296: "STARTING"}
"""Reason of a channel event -> status. Activated or not, a channel that waits for a place among the
active ones is starting."""
_NO_STATUS: Final = frozenset({2233, 2234, 2284, 2371, 2552, 2577, 2578})
"""Channel auto-defined or not, errors of conversion and TLS, and what was blocked: no channel has
another status for that alone."""
_STATUSES: Final[Mapping[str, str]] = {
    "CHANNEL STOPPED OK": "INACTIVE",
    "CHANNEL STOPPED ERROR": "INACTIVE",
    "CHANNEL STOPPED RETRY": "RETRYING",
    "CHANNEL STOPPED DISABLED": "STOPPED",
}
"""ReasonQualifier -> the status that the channel has then."""

Rows = Iterator[Record | RecordRefusedError]
"""Rows, and in the place of an entry that cannot be used, why."""


def is_event(document: Document) -> bool:
    """Whether a document is one of amqsevt's."""
    return "eventData" in document and "eventType" in document


def event_records(document: Document) -> Rows:
    """The rows of an event or of statistics; none where it is about something else.

    Raises:
        RecordRefusedError: something that all its rows need is not there.
    """
    kind = document["eventType"]
    number = kind.get("value") if isinstance(kind, dict) else None
    data = document["eventData"]
    reader = _READERS.get(number if isinstance(number, int) else 0)
    if reader is not None and isinstance(data, dict):
        yield from reader(document, data)


def _qmgr_event(document: Document, data: Document) -> Iterator[Record]:
    reason = _reason(document)
    if reason not in FAILED_PUTS:
        return
    yield Record(
        "observed_routes",
        {
            "qmgr": _qmgr(document, data),
            "object_type": "TOPIC" if text(data, "topicString") else "QUEUE",
            "object_name": text(data, "queueName", "objectName", "topicString"),
            "object_qmgr": text(data, "objectQueueMgrName", "objectQMgrName", "objectQmgrName"),
            "put_time": _created(document),
            "reason": reason,
        },
    )


def _channel_event(document: Document, data: Document) -> Iterator[Record]:
    reason, qualifier = _reason(document), text(data, "reasonQualifier")
    if reason in _BEGUN:
        status = _BEGUN[reason]
    elif reason in _STOPPED:
        status = _STATUSES.get(qualifier.upper(), "STOPPED")
    elif reason in _NO_STATUS:
        return
    else:
        raise RecordRefusedError(
            f"the MQ channel event has the unknown reason code {reason}, so clwl cannot determine "
            "the channel's new status"
        )
    yield Record(
        "status_events",
        {
            "qmgr": _qmgr(document, data),
            "channel": _required(data, "channelName"),
            "at": _created(document),
            "chltype": text(data, "channelType").upper() or None,
            "remote_qmgr": text(data, "remoteQueueMgrName") or None,
            "status": status,
            "reason": qualifier or text(document.get("eventReason", {}), "name") or None,
        },
    )


def _channel_statistics(document: Document, data: Document) -> Rows:
    channels = _list(data, "chlStatisticsData")
    senders = [x for x in channels if text(x, "channelType").upper() == "CLUSSDR"]
    return _counts(document, data, senders, _sent)


def _queue_statistics(document: Document, data: Document) -> Rows:
    return _counts(document, data, _list(data, "queueStatisticsData", "qStatisticsData"), _puts)


def _queue_accounting(document: Document, data: Document) -> Rows:
    """Puts of one connection, by queue; of queues that it put nothing to there is no row."""
    queues = _list(data, "queueAccountingData", "qAccountingData")
    counts = _counts(document, data, queues, _puts, ACCOUNTING)
    return (x for x in counts if isinstance(x, RecordRefusedError) or x.values["messages"])


def _counts(
    document: Document,
    data: Document,
    groups: list[Document],
    read: Callable[[Document], Document],
    kind: str = "",
) -> Rows:
    """A count of each group, or why it gives none; without an interval all are refused as one."""
    for one in groups:
        interval = _interval(document, data)
        try:
            yield Record("observed_counts", interval | read(one), kind)
        except RecordRefusedError as error:
            name = text(one, "channelName", "queueName", "qName")
            yield RecordRefusedError(f"{name}: {error}") if name else error


def _sent(one: Document) -> Document:
    """Messages of a channel."""
    return {
        "object_type": "CHANNEL",
        "object_name": _required(one, "channelName"),
        "remote_qmgr": text(one, "remoteQueueMgrName"),
        "messages": count(one.get("msgs")),
    }


def _puts(one: Document) -> Document:
    """Puts to a queue, persistent or not."""
    return {
        "object_type": "QUEUE",
        "object_name": _required(one, "queueName", "qName"),
        "remote_qmgr": "",
        "messages": count(one.get("puts")) + count(one.get("put1s")),
    }


def _config_event(document: Document, data: Document) -> Iterator[Record]:
    for change in configured(_reason(document), document, data):
        named = {"queueMgrName": text(data, "queueMgrName", "eventQueueMgr")}
        values = {
            **change,
            "qmgr": _qmgr(document, named),
            "at": _created(document),
            "attributes": json.dumps(change["attributes"], ensure_ascii=False),
        }
        yield Record("config_events", values)


_READERS: Final[Mapping[int, Callable[[Document, Document], Rows]]] = {
    _CONFIG_EVENT: _config_event,
    _QMGR_EVENT: _qmgr_event,
    _CHANNEL_EVENT: _channel_event,
    _STATISTICS_QUEUE: _queue_statistics,
    _STATISTICS_CHANNEL: _channel_statistics,
    _ACCOUNTING_QUEUE: _queue_accounting,
}


def _list(data: Document, *names: str) -> list[Document]:
    """The groups of the first of some names that is there; releases spell them differently."""
    return json_objects(next((data[x] for x in names if x in data), None))


def _required(document: Document, *names: str) -> str:
    field = text(document, *names)
    if not field:
        raise RecordRefusedError(
            f"the MQ event or statistics record has no {names[0]} field, which is required"
        )
    return field


def _qmgr(document: Document, data: Document) -> str:
    source = document.get("eventSource")
    name = text(data, "queueMgrName") or text(
        source if isinstance(source, dict) else {}, "queueMgr"
    )
    if not name:
        raise RecordRefusedError(
            "the MQ event or statistics record does not name its queue manager: it has no "
            "queueMgrName field"
        )
    return name


def _reason(document: Document) -> int:
    reason = document.get("eventReason")
    value = reason.get("value") if isinstance(reason, dict) else None
    return value if isinstance(value, int) else 0


def _created(document: Document) -> datetime:
    """When the event message was put, to the second."""
    created = document.get("eventCreation")
    epoch = created.get("epoch") if isinstance(created, dict) else None
    try:
        return datetime.fromtimestamp(int(str(epoch)), UTC)
    except (ValueError, OverflowError, OSError) as error:
        raise RecordRefusedError(
            "the MQ event has no usable timestamp: its field eventCreation.epoch is missing or "
            "invalid"
        ) from error


def _interval(document: Document, data: Document) -> Document:
    """The time that statistics count, in the queue manager's zone."""
    near = None
    with suppress(RecordRefusedError):
        near = _created(document)
    return {
        "qmgr": _qmgr(document, data),
        "from_time": _local(data, "startDate", "startTime"),
        "to_time": LocalMoment(_local(data, "endDate", "endTime").when, near),
    }


def _local(data: Document, date: str, time: str) -> LocalMoment:
    try:
        return local_moment(text(data, date), text(data, time))
    except RecordRefusedError as error:
        raise RecordRefusedError(f"{date} and {time}: {error}") from error


# MERGED monitoring:
# amqsmon's text: statistics and accounting, as it prints them without `-a` for fields.
#
# Source: IBM MQ documentation, "amqsmon (Display formatted monitoring information)".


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
_NAMES__from_monitoring: Final = {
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
    """The rows of amqsmon's records."""
    for line, kind, data in _messages(text):
        if kind not in _TYPES:
            yield (
                line,
                UnusablePiece(f"MonitoringType: {kind}", "unknown MonitoringType"),
            )
            continue
        document = {"eventType": {"value": _TYPES[kind]}, "eventData": data}
        given = 0
        try:
            for one in event_records(document):
                given += 1
                yield (
                    line,
                    UnusablePiece(kind, str(one)) if isinstance(one, RecordRefusedError) else one,
                )
        except RecordRefusedError as error:
            given += 1
            yield line, UnusablePiece(kind, str(error))
        if not given:
            yield line, NeedlessRecord(kind)


def is_truncated_record(record: str) -> bool:
    """Whether a record has counts of queues or channels, and more of them may come yet."""
    return record.partition("\n")[0].split(":")[-1].strip() in _GROUPS and not _END.search(record)


def _messages(text: str) -> Iterator[tuple[int, str, Document]]:
    """Line, MonitoringType and fields of each message, the groups in lists as amqsevt has them."""
    kind, begins = "", 0
    data: Document = {}
    group = data
    for number, line in enumerate(text.split("\n"), 1):
        match = _LINE.fullmatch(line)
        if not match:
            continue
        name, value = match.groups()
        if name == "MonitoringType":
            if begins:
                yield begins, kind, data
            kind, begins, data = value, number, {}
            group = data
        elif name in _GROUPS:
            group = {}
            data.setdefault(_GROUPS[name], []).append(group)
        elif name in _NAMES__from_monitoring:
            group[_NAMES__from_monitoring[name]] = _value(value)
    if begins:
        yield begins, kind, data


def _value(value: str) -> str | list[str]:
    """A text in quotation marks, a list of numbers, or a number, which stays a text."""
    if value.startswith("[") and value.endswith("]"):
        return [x.strip() for x in value[1:-1].split(",")]
    return value.strip("'")
