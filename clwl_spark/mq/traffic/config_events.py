"""Convert a configuration event of amqsevt to the topology columns that it states.

The image before a change is ignored, because the snapshot has it. amqsevt names fields and values
after MQ's constants, without their prefix. Those for queues are from a capture, and the others
follow amqsevt's published source.

Source: IBM MQ, "Configuration events".
"""

import re
from collections.abc import Iterator, Mapping
from typing import Any, Final

from clwl_spark.mq.attributes import ATTRIBUTES, EVENT_FIELDS, OBJECT_TABLES, TABLE_OF, Attribute
from clwl_spark.mq.text.lists import trimmed_items
from clwl_spark.mq.traffic.activity import normalize_field_name
from clwl_spark.mq.traffic.records import Document, RecordError, text_field, whole_number

CREATED: Final = "CREATED"
CHANGED: Final = "CHANGED"
DELETED: Final = "DELETED"
CHANGES: Final[Mapping[int, str]] = {2367: CREATED, 2368: CHANGED, 2369: DELETED, 2370: CHANGED}
"""The event's reason code -> the type of change."""

QUEUE: Final = "QUEUE"
CHANNEL: Final = "CHANNEL"
QMGR: Final = "QMGR"

_QUEUE_TYPES: Final = {"LOCAL": "QLOCAL", "ALIAS": "QALIAS", "REMOTE": "QREMOTE"}
_CLUSTER_TABLES: Final = ("queues", "topics", "cluster_channels", "cluster_senders")
_VALUE_PREFIX: Final = re.compile(r"^(?:PUT|GET|PUB|SUB|USEQ|BIND ON|BIND|PROXY SUB|CONTROL) ")
_MQSC_WORDS: Final = {
    "ALLOWED": "ENABLED", "INHIBITED": "DISABLED", "ON": "YES", "OFF": "NO",
    "QUEUEMGR": "QMGR", "QUEUEMANAGER": "QMGR", "ASQUEUEMGR": "QMGR", "ASQMGR": "QMGR",
    "QMGRSTART": "STARTONLY", "QUEUEMGRSTART": "STARTONLY",
    "TRANSMISSION": "XMITQ", "BESTEFFORT": "BESTEF",
    "SENDER": "SDR", "SERVER": "SVR", "RECEIVER": "RCVR", "REQUESTER": "RQSTR",
    "CLUSTERRCVR": "CLUSRCVR", "CLUSTERRECEIVER": "CLUSRCVR", "CLUSTERSENDER": "CLUSSDR",
}  # fmt: skip
"""The values that amqsevt does not spell as MQSC does, without their blanks."""
_STREAM_QUALITIES: Final = {0: "BESTEF", 1: "MUSTDUP"}


def parse_config_change(reason: int, document: Document, data: Document) -> Document | None:
    """Return a configuration event's object_type, object_name, change and attributes.

    Return None for an object that clwl does not model. A change gives two events, and the one with
    the old attributes also gives None, because the snapshot has those. Raise `RecordError` if the
    event is invalid. `reason` is its reason code, and `data` is the "eventData" of the `document`.
    """
    change = CHANGES.get(reason)
    if change is None:
        raise RecordError(
            f"the MQ configuration event has the unknown reason code {reason}, so clwl cannot "
            "determine whether the object was created, changed or deleted"
        )
    kind = _mqsc_word(text_field(data, "objectType"))
    attributes = {}
    subtype = ""
    if kind == QUEUE:
        subtype = _QUEUE_TYPES.get(text_field(data, "queueType").upper(), "")
        attributes["qtype"] = subtype
    elif kind == CHANNEL:
        subtype = _mqsc_word(text_field(data, "channelType"))
        attributes["chltype"] = subtype
    table = TABLE_OF.get((kind.lower(), subtype))
    if table is None or text_field(document, "objectState").upper() == "BEFORE CHANGE":
        return None

    name_field = f"{OBJECT_TABLES[table].kind}Name"
    name = text_field(data, name_field)
    if kind != QMGR and not name:
        raise RecordError(
            f"the MQ configuration event has no {name_field} field, which is required"
        )
    if change != DELETED:
        attributes.update(_columns(table, data))
    return {"object_type": kind, "object_name": name, "change": change, "attributes": attributes}


def _columns(table: str, data: Document) -> Iterator[tuple[str, Any]]:
    if text_field(data, "clusterNamelist"):
        # The event names a namelist, but not its clusters. Null means the object's current ones.
        yield "cluster", None
    elif table in _CLUSTER_TABLES and isinstance(data.get("clusterName"), str):
        yield "cluster", data["clusterName"].rstrip()

    # Match the event's fields with MQ's constants by their normalized names.
    fields = {normalize_field_name(field): field for field in data}
    for attribute in ATTRIBUTES[table].values():
        for constant in EVENT_FIELDS.get(attribute.keyword, ()):
            field = fields.get(normalize_field_name(constant))
            if field:
                yield from _column(attribute, field, data[field])


def _column(attribute: Attribute, field: str, value: object) -> Iterator[tuple[str, Any]]:
    """Convert one field of an event, and yield its column and value.

    Yield nothing if the field has no usable value. Raise `RecordError` if a number is out of range,
    or a word is not one that the attribute allows. `field` is the name for that error.
    """
    value = _plain_value(attribute, value)
    # The attribute takes a number, free text, or one of a list of words.
    if isinstance(attribute.values, range):
        allowed = attribute.values
        if isinstance(value, int):
            if isinstance(value, bool) or value not in allowed:
                raise RecordError(
                    f"the MQ configuration event has an invalid value: {field} must be from "
                    f"{allowed[0]} to {allowed[-1]}, not {value}"
                )
            yield attribute.column, value
    elif isinstance(value, str) and not attribute.words:
        yield attribute.column, value.rstrip()
    elif isinstance(value, str) and value.strip():
        word = _mqsc_word(value)
        if (attribute.keyword, word) == ("CLROUTE", "NONE"):  # The topic is in no cluster.
            return
        if word not in attribute.words:
            raise RecordError(
                f"the MQ configuration event's {field} {value.strip().upper()!r} is not one of "
                f"the values of {attribute.keyword}: {', '.join(attribute.words)}"
            )
        yield attribute.column, attribute.words[word]


def _plain_value(attribute: Attribute, value: object) -> object:
    if isinstance(value, list):
        return ",".join(trimmed_items(value))
    # STRMQOS has words, but an older amqsevt does not know them, and writes their numbers.
    is_quality = attribute.keyword == "STRMQOS"
    number = whole_number(value)
    if number is not None and (is_quality or isinstance(attribute.values, range)):
        value = number
    return _STREAM_QUALITIES.get(value) if is_quality and isinstance(value, int) else value


def _mqsc_word(value: str) -> str:
    """Convert a value such as "Put Inhibited" to MQSC's word, here DISABLED."""
    word = _VALUE_PREFIX.sub("", value.upper()).replace(" ", "")
    return _MQSC_WORDS.get(word, word)
