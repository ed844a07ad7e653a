"""Parse the JSON of MQ's administrative REST API, and displayed objects as JSON lines.

Resources have nested attributes with their own names, which are converted to MQSC keywords.

Source: MQ REST API, "POST /admin/action/qmgr/{qmgrName}/mqsc", and "Response body attributes" of
queues, channels and queue managers.
"""

import json
import re
from collections.abc import Iterable, Iterator, Mapping, Sequence
from itertools import pairwise
from typing import Any, Final, NamedTuple, cast

from clwl_spark.mq.attributes import STORED_CHANNEL_TYPES
from clwl_spark.mq.read.captures import KINDS, find_display, requested_kind, rest_request_as_mqsc
from clwl_spark.mq.read.display import FIRST_KEYS
from clwl_spark.mq.read.records import (
    MAX_REJECT_TEXT,
    Attributes,
    Captured,
    CommandFailure,
    DisplayObject,
    EmbeddedOutput,
    Event,
    RefusedDisplay,
    ScriptCommand,
    SessionStart,
    SkippedOutput,
    UnreadableText,
    format_attributes,
    hash_of_record,
    of_type,
)
from clwl_spark.mq.syntax import KEYWORDS
from clwl_spark.mq.text import limits
from clwl_spark.mq.text.lists import among
from clwl_spark.mq.text.matches import first_group
from clwl_spark.mq.text.parsers import DECODER, json_object, json_objects
from clwl_spark.mq.vocabulary import RULE_TYPES
from clwl_spark.rows import only_keys, without_keys

_TYPES: Final = {
    "local": "QLOCAL",
    "alias": "QALIAS",
    "remote": "QREMOTE",
    "model": "QMODEL",
    "cluster": "QCLUSTER",
    "queueManagerAlias": "QMGR",
    "sender": "SDR",
    "server": "SVR",
    "receiver": "RCVR",
    "requester": "RQSTR",
    "clusterSender": "CLUSSDR",
    "clusterReceiver": "CLUSRCVR",
}
_QUEUE: Final = {
    "name": "QUEUE",
    "type": "TYPE",
    "cluster.name": "CLUSTER",
    "cluster.namelist": "CLUSNL",
    "cluster.qmgrName": "CLUSQMGR",
    "cluster.qmgrId": "QMID",
    "cluster.queueType": "CLUSQT",
    "cluster.workloadPriority": "CLWLPRTY",
    "cluster.workloadRank": "CLWLRANK",
    "cluster.workloadQueueUse": "CLWLUSEQ",
    "cluster.transmissionQueueForChannelName": "CLCHNAME",
    "general.inhibitPut": "PUT",
    "general.inhibitGet": "GET",
    "general.isTransmissionQueue": "USAGE",
    "applicationDefaults.clusterBind": "DEFBIND",
    "alias.targetName": "TARGET",
    "alias.targetType": "TARGTYPE",
    "remote.queueName": "RNAME",
    "remote.qmgrName": "RQMNAME",
    "remote.transmissionQueueName": "XMITQ",
    "timestamps.altered": "ALT",
    "timestamps.clustered": "CLUS",
}
_CHANNEL: Final = {
    "name": "CHANNEL",
    "type": "CHLTYPE",
    "sender.transmissionQueueName": "XMITQ",
    "sender.connection": "CONNAME",
    "server.transmissionQueueName": "XMITQ",
    "server.connection": "CONNAME",
    "clusterSender.clusterName": "CLUSTER",
    "clusterSender.clusterNamelist": "CLUSNL",
    "clusterSender.connection": "CONNAME",
    "clusterReceiver.clusterName": "CLUSTER",
    "clusterReceiver.clusterNamelist": "CLUSNL",
    "clusterReceiver.connection": "CONNAME",
    "clusterRouting.networkPriority": "NETPRTY",
    "clusterRouting.workloadPriority": "CLWLPRTY",
    "clusterRouting.workloadRank": "CLWLRANK",
    "clusterRouting.workloadWeight": "CLWLWGHT",
    "timestamps.altered": "ALT",
}
_SUBSCRIPTION: Final = {
    "name": "SUB",
    "id": "SUBID",
    "resolvedTopicString": "TOPICSTR",
    "topic.string": "TOPICSTR",
    "destination.name": "DEST",
    "destination.qmgrName": "DESTQMGR",
    "general.type": "SUBTYPE",
}
_MQSC_VALUES: Final = {
    "TYPE": _TYPES,
    "CHLTYPE": _TYPES,
    "CLUSQT": _TYPES,
    "CLWLUSEQ": {"asQmgr": "QMGR"},
    "DEFBIND": {"onOpen": "OPEN", "notFixed": "NOTFIXED", "onGroup": "GROUP"},
    "PUT": {"true": "DISABLED", "false": "ENABLED"},
    "GET": {"true": "DISABLED", "false": "ENABLED"},
    "USAGE": {"true": "XMITQ", "false": "NORMAL"},
}

_DATES: Final = frozenset({"ALT", "CLUS"})

RESOURCES: Final = {
    "queue": ("queue", _QUEUE),
    "channel": ("channel", _CHANNEL),
    "qmgr": ("qmstatus", {"name": "QMNAME"}),
    "subscription": ("sub", _SUBSCRIPTION),
}
"""Name of a resource's list -> kind of its objects, and path of an attribute -> MQSC keyword."""


def resource_objects(
    resource: str, item: Mapping[str, object], line: int
) -> Iterator[DisplayObject]:
    """Convert a REST resource to displayed objects: its definition, and a channel's status.

    `resource` is the name of the list that `item` is in, such as "queue". A field such as
    {"cluster": {"name": "CL1"}} becomes CLUSTER(CL1). Channels of types that are not stored are
    skipped.
    """
    kind, keyword_by_path = RESOURCES[resource]
    attributes: Attributes = {}
    for path, value in _flatten(item):
        keyword = keyword_by_path.get(path)
        if keyword in _DATES:
            prefix = str(keyword)
            date, _, time = str(value).partition("T")
            attributes.update({f"{prefix}DATE": date, f"{prefix}TIME": time[:8].replace(":", ".")})
        elif keyword:
            attributes[keyword] = _to_mqsc_value(keyword, value)
    if kind == "channel" and attributes.get("CHLTYPE") not in STORED_CHANNEL_TYPES:
        return
    yield DisplayObject(line, kind, attributes)

    instances = item.get("currentStatus")  # Only a channel has them.
    for instance in instances if isinstance(instances, list) else []:
        fields = dict(_flatten(json_object(instance)))
        state = fields.get("state", fields.get("general.state", ""))
        partner = fields.get("partner.qmgrName", fields.get("remoteQmgrName", ""))
        status = {key: attributes.get(key, "") for key in ("CHANNEL", "CHLTYPE")}
        status |= {"STATUS": str(state).upper(), "RQMNAME": str(partner).strip()}
        yield DisplayObject(line, "status", status)


def _flatten(item: Mapping[str, object], before: str = "") -> Iterator[tuple[str, object]]:
    """Yield the dotted path and value of each field of a REST resource, to one level of nesting.

    `before` is the path of `item` itself, with a trailing dot, or '' at the top level.
    """
    for key, value in item.items():
        if isinstance(value, dict) and not before:
            yield from _flatten(value, f"{before}{key}.")
        else:
            yield before + key, value


def _to_mqsc_value(keyword: str, value: object) -> str:
    if isinstance(value, list):
        return ",".join(map(_format_address, value))
    text = str(value).strip()
    if isinstance(value, bool):
        text = text.lower()
    # Only the keywords with a fixed set of values are translated. Names keep their case.
    spellings = _MQSC_VALUES.get(keyword)
    return text if spellings is None else spellings.get(text, text.upper())


def _format_address(part: object) -> str:
    if not isinstance(part, dict):
        return str(part).strip()
    host = str(part.get("host", ""))
    port = part.get("port")
    return host if port is None else f"{host}({port})"


_ITEM_LISTS: Final = frozenset({"commandResponse", *RESOURCES})
_ITEM_KEYS: Final = frozenset({"PARAMETERS", "TEXT", *FIRST_KEYS})
_LISTS: Final = re.compile(rf'"(commandResponse|{"|".join(RESOURCES)})"\s*:\s*\[')
_BLANK: Final = re.compile(r"[\s,]*")
DOCUMENT_START: Final = re.compile(r"^[{\[]", re.MULTILINE)


class JsonItem(NamedTuple):
    """A JSON value with its offset, and the name of the list that it is in ('' = none)."""

    offset: int
    of: str
    item: object


class LineNumbers:
    """Converts ascending offsets to line numbers, counting each part of the text only once."""

    def __init__(self, text: str) -> None:
        self.text = text
        self.offset = 0
        self.line = 1

    def at(self, offset: int) -> int:
        """Return the line number of an offset, from 1.

        The offset must not be smaller than that of the previous call.
        """
        start = self.offset
        self.offset = max(offset, self.offset)
        self.line += self.text.count("\n", start, self.offset)
        return self.line


def split_json_items(text: str) -> list[JsonItem]:
    """Split a text of REST JSON into items: objects, replies, and markers for broken JSON.

    After a broken document, each line that starts with a bracket is taken to begin a new one. Each
    of those parts is decoded separately, so that the time to decode it does not grow with the text
    that follows.
    """
    items, broken_at = _decode_until_broken(text)
    starts = [match.start() for match in DOCUMENT_START.finditer(text, broken_at + 1)]
    for start, stop in pairwise([broken_at, *starts, len(text)]):
        part = text[start:stop]
        part_items, at = _decode_until_broken(part)
        if at < len(part):
            part_items += _salvage_items(part, at)
        items += [item._replace(offset=item.offset + start) for item in part_items]
    return items


def _decode_until_broken(text: str) -> tuple[list[JsonItem], int]:
    """Return the MQ objects and replies before the first invalid JSON, and the offset of that."""
    items: list[JsonItem] = []
    at = _skip_separators(text, 0)
    while at < len(text):
        try:
            document, end = DECODER.raw_decode(text, at)
        except json.JSONDecodeError:
            return items, at
        items += document_items(text, at, end, document)
        at = _skip_separators(text, end)
    return items, at


def _skip_separators(text: str, at: int) -> int:
    return cast("re.Match[str]", _BLANK.match(text, at)).end()  # It matches any text.


def document_items(text: str, at: int, end: int, document: object) -> Iterator[JsonItem]:
    """Yield the MQ objects and replies in a valid JSON document, unwrapping REST responses.

    `document` is the decoded value of `text[at:end]`. The text is walked again to find the offset
    of each item, from which its line number is derived.
    """
    if isinstance(document, list):
        yield from _list_items(text, text.index("[", at) + 1, "")
        return
    payload_keys = _payload_keys(document)
    if not payload_keys or not isinstance(document, dict):
        yield JsonItem(at, "", document)
        return
    # A wrapper that names its queue manager and command, as those of `clwl collect` do, gives an
    # item for these before its contents.
    if isinstance(document.get("qmgr"), str):
        yield JsonItem(at, "", only_keys(document, ("qmgr", "command")))
    for key, start, stop, value in _object_fields(text, text.index("{", at) + 1, end):
        if key in _ITEM_LISTS and isinstance(value, list):
            yield from _list_items(text, start + 1, key)
        elif key in payload_keys:
            yield from document_items(text, start, stop, value)


def _payload_keys(document: object) -> list[str]:
    """Return the keys under which a JSON object wraps MQ objects or replies; [] if it wraps none.

    A REST response has them in a known list, such as "commandResponse". Another tool's wrapper can
    use any key. It is unwrapped only if exactly one key holds them, because several keys may stand
    for different queue managers.
    """
    fields = json_object(document)
    list_keys = [key for key in fields if key in _ITEM_LISTS and isinstance(fields[key], list)]
    # A key such as "parameters" shows that the object is itself a reply, and not a wrapper.
    if list_keys or not _ITEM_KEYS.isdisjoint(map(str.upper, fields)):
        return list_keys
    keys = [key for key, value in fields.items() if _holds_items(value)]
    return keys if len(keys) == 1 else []


def _holds_items(value: object) -> bool:
    if not isinstance(value, list):
        return bool(_payload_keys(value))
    rows = json_objects(value)
    # An object is an MQ object or a reply if it has a key such as "queue" or "parameters".
    return any(not _ITEM_KEYS.isdisjoint(map(str.upper, row)) or _payload_keys(row) for row in rows)


def _object_fields(text: str, at: int, end: int) -> Iterator[tuple[str, int, int, object]]:
    """Yield the key, start offset, end offset and value of each field of a valid JSON object.

    `at` is the offset after the object's opening brace, and `end` is where the object ends.
    """
    while (at := _skip_separators(text, at)) < end and text[at] == '"':
        key, at = DECODER.raw_decode(text, at)
        start = _skip_separators(text, text.index(":", at) + 1)
        value, at = DECODER.raw_decode(text, start)
        yield key, start, at, value


def _list_items(text: str, at: int, list_name: str) -> Iterator[JsonItem]:
    """Yield the items of a JSON list, up to its end or its first invalid element.

    `at` is the offset after the opening bracket. `list_name` is the list's key in a REST response,
    such as "queue". In a list without a name, each object may be a whole response, and is
    unwrapped.
    """
    at = _skip_separators(text, at)
    while at < len(text) and text[at] != "]":
        try:
            item, end = DECODER.raw_decode(text, at)
        except json.JSONDecodeError:
            return
        if list_name or not isinstance(item, dict):
            yield JsonItem(at, list_name, item)
        else:
            yield from document_items(text, at, end, item)
        at = _skip_separators(text, end)


def _salvage_items(text: str, at: int) -> list[JsonItem]:
    """Return what can still be read of the broken JSON document that starts at `at`.

    These are the intact elements at the start of its list, followed by a marker for the rest.
    """
    match = _LISTS.search(text, at)
    list_name = first_group(match)
    items: list[JsonItem] = []
    if match:
        items = list(_list_items(text, match.end(), list_name))
    elif text[at] == "[":
        items = list(_list_items(text, at + 1, ""))
    offset = items[-1].offset if items else at
    near = text[offset:].split("\n", 1)[0][:MAX_REJECT_TEXT]
    reason = (
        f"the JSON from this line on is incomplete, invalid or {limits.TOO_DEEP}, and was "
        "skipped. Export the file again"
    )
    # The marker's line is 0 for now. `_item_events` sets it from the offset.
    # Without one of MQ's lists, the JSON may be anything of the user's.
    broken = UnreadableText(0, near if match else hash_of_record(near), reason)
    return [*items, JsonItem(offset, list_name, broken)]


_KEY_ORDER: Final = "QSTATUS QUEUE TOPIC SUB CLUSQMGR CHSTATUS CHANNEL NAMELIST LISTENER QMNAME"
_KIND_ORDER: Final = tuple(_KEY_ORDER.split())
"""The first of these keys that an object has gives its kind. Many kinds have a CLUSQMGR."""

_OTHER_KEYS: Final = frozenset(
    {"AUTHINFO", "CHLAUTH", "CONN", "ENTITY", "OBJNAME", "POLICY"}
    | {"PROFILE", "SBSTATUS", "SERVICE", "TPSTATUS"}
)
"""Keys of objects that give no row, though they have a CHANNEL or a QUEUE as well."""

_AUTHORITY_KEYS: Final = frozenset({"PROFILE", "ENTITY", "AUTHLIST"})

_STATUS_KEYS: Final = {
    "CHANNEL": ("STATUS", "status"),
    "QMNAME": ("STATUS", "qmstatus"),
    "LISTENER": ("STATUS", "lsstatus"),
    "SUB": ("NUMMSGS", ""),
    "QUEUE": ("MSGAGE", "qstatus"),
}
"""Key of a kind -> the attribute by which the object is a status, and the status's kind."""

GAP: Final = "gap"
"""Key of the reason in the record that `clwl collect` saves for a queue manager without replies."""
FAILED: Final = "failed"
"""Key of the reason in its record of one optional command that failed."""
_UNKNOWN_IN_A_GAP: Final = (
    "queue_managers", "cluster_channels", "channel_status", "queues", "topics", "subscriptions",
)  # fmt: skip

ERROR_LOG: Final = "error log message"
_LOGGED: Final = "ibm_messageId"
_ANSWER: Final = '"commandResponse"'
_REPLY: Final = re.compile(rf'{_ANSWER}|"error"\s*:\s*\[')


def read_rest_json(text: str) -> list[Event] | None:
    """Parse MQ REST API JSON into displayed objects, commands and failures, with line numbers.

    Return None if the text is not JSON that MQ or its tools write.
    """
    if text.lstrip()[:1] not in ("{", "["):
        return None
    items = split_json_items(text)
    # Text that is broken from the start, and has no list of MQ's, is probably not JSON at all.
    if not items or (isinstance(items[0].item, UnreadableText) and not items[0].of):
        return None
    events = list(_item_events(items, text))
    # A list such as "commandResponse" proves that this is MQ's JSON. Without one, at least one item
    # must have been understood.
    is_understood = len(of_type(events, UnreadableText)) < len(events)
    return events if is_understood or any(item.of for item in items) else None


def read_embedded_response(lines: Sequence[str], index: int) -> tuple[list[Event], int] | None:
    """Parse a REST response that starts at `lines[index]`, among other text such as a log.

    Return its events and the index of the line after it, or None if none starts there.
    """
    if lines[index].lstrip()[:1] != "{" or not _REPLY.search("".join(lines[index : index + 4])):
        return None
    end = _end_of_response(lines, index)
    text = "\n".join(lines[index:end])
    try:
        document, stop = DECODER.raw_decode(text, text.index("{"))
    except json.JSONDecodeError:
        return None
    # Accept a command's reply, or an error of the REST API itself, whose IDs start with MQWB.
    if not isinstance(document.get("commandResponse"), list) and "MQWB" not in text:
        return None
    items = document_items(text, 0, stop, document)
    return list(_item_events(items, text, lines_before=index)), end


def _end_of_response(lines: Sequence[str], index: int) -> int:
    """Return the index after the line where a REST response closes, or the next one begins.

    The braces of a truncated response never balance, so also stop at a second "commandResponse".
    """
    depth = 0
    responses_seen = 0
    for at in range(index, len(lines)):
        depth += lines[at].count("{") - lines[at].count("}")
        responses_seen += _ANSWER in lines[at]
        if depth <= 0 or responses_seen > 1:
            return at + 1
    return len(lines)


def _item_events(items: Iterable[JsonItem], text: str, lines_before: int = 0) -> Iterator[Event]:
    line_numbers = LineNumbers(text)
    for offset, list_name, item in items:
        line = lines_before + line_numbers.at(offset)
        if isinstance(item, UnreadableText):
            yield UnreadableText(line, item.text, item.reason)
        elif isinstance(item, dict):
            yield from _object_events(item, list_name, line)


def _object_events(item: dict[str, Any], list_name: str, line: int) -> Iterator[Event]:
    """Yield the events of a JSON object by what it is. `list_name` is the list that it was in."""
    has_collector_keys = GAP in item or FAILED in item or item.keys() == {"qmgr", "command"}
    if _LOGGED in item:  # An entry of MQ's error log in JSON format.
        yield SkippedOutput(line, ERROR_LOG)
    elif has_collector_keys and isinstance(item.get("qmgr"), str):
        yield from _collector_events(item, line)
    elif requested_kind(rest_request_as_mqsc(item)) is not None:  # A request for a DISPLAY.
        yield ScriptCommand(line, rest_request_as_mqsc(item), "DISPLAY")
    elif list_name in RESOURCES:
        yield from resource_objects(list_name, item, line)
    # An HTTP error, or a reply with a completion code other than 0.
    elif isinstance(item.get("error"), list) or (list_name and _read_code(item, "completionCode")):
        yield _command_failure(item, line)
    # The reply to a plain-text command holds lines of runmqsc output.
    elif isinstance(item.get("text"), list):
        yield EmbeddedOutput(line, "\n".join(map(str, item["text"])))
    else:
        yield from _displayed_objects(item, line)


def _collector_events(record: Mapping[str, object], line: int) -> Iterator[Event]:
    """Yield the events for a record that `clwl collect` saved about one of its requests.

    The record says that a whole queue manager could not be collected, that one optional command
    failed, or which command the following replies answer.

    The first two cases are marked by the keys `GAP` and `FAILED`.
    """
    qmgr = str(record["qmgr"]).strip()
    command = str(record.get("command", ""))
    if qmgr:
        yield SessionStart(line, qmgr, "json")
    if GAP in record:
        reason = (
            f"{qmgr} was not collected, so clwl does not know which cluster objects it sees. Run "
            "`clwl collect` again when it is reachable"
        )
        yield UnreadableText(line, str(record[GAP]), reason)
        # Mark everything as not captured, so that a missing object is not taken to be absent.
        yield from (RefusedDisplay(line, table) for table in _UNKNOWN_IN_A_GAP)
        yield from (Captured(line, subject, whole=False) for subject in KINDS)
    elif display := find_display(command):
        object_type, _, _ = display
        if FAILED in record:
            yield Captured(line, object_type, whole=False)
        else:
            yield ScriptCommand(line, command, "DISPLAY")


def _read_code(item: Mapping[str, object], key: str) -> int:
    """Read a completion or reason code, which some tools write as a string; -1 if invalid."""
    try:
        return int(float(str(item.get(key) or 0)))
    except (ValueError, OverflowError):
        return -1


def _command_failure(item: Mapping[str, object], line: int) -> CommandFailure:
    errors = item.get("error")
    if isinstance(errors, list) and errors and isinstance(errors[0], dict):
        item = errors[0]
    message = item.get("message") or item.get("text") or ""
    text = " ".join(map(str, message)) if isinstance(message, list) else str(message)
    # A reason of 0 would mark a message from runmqsc, so a reply without a code gets -1.
    reason = _read_code(item, "reasonCode") or -1
    return CommandFailure(line, f"{text} (reason {reason})" if reason > 0 else text, reason)


def _displayed_objects(item: Mapping[str, object], line: int) -> Iterator[Event]:
    """Yield the objects in a reply such as {"parameters": {"queue": "A", "type": "QLOCAL"}}.

    The attributes may also be at the top level. If the reply names its queue manager, a
    `SessionStart` comes first.
    """
    name = item.get("qmgr")
    if isinstance(name, str) and name.strip():
        yield SessionStart(line, name.strip(), "json")
    parameters = item.get("parameters", item)
    if not isinstance(parameters, dict):
        return
    # A reply normally has one object. With a list of them, its other parameters apply to each.
    parts = parameters.get("objects")
    for part in parts if isinstance(parts, list) else [{}]:
        attributes = _to_attributes(parameters | json_object(part))
        kind = _kind_from_keys(attributes)
        if kind is not None:
            yield DisplayObject(line, kind, attributes)
        elif attributes:
            text = format_attributes(attributes)
            if not attributes.keys() <= KEYWORDS:  # These may be the user's own fields.
                text = hash_of_record(text)
            yield UnreadableText(
                line, text, "an object in this REST API reply has no name attribute"
            )


def _to_attributes(parameters: Mapping[str, object]) -> Attributes:
    return {
        str(key).upper(): ",".join(str(part).strip() for part in value)
        if isinstance(value, list)
        else ("" if value is None else str(value).strip())
        # These two keys are not MQSC attributes. The callers read them separately.
        for key, value in without_keys(parameters, ("objects", "qmgr")).items()
    }


def _kind_from_keys(attributes: Attributes) -> str | None:
    """Infer the kind of a displayed object from its attributes, because JSON does not state it.

    Return '' for a kind that is not stored, and None if the object is not recognized.
    """
    if attributes.keys() >= _AUTHORITY_KEYS:
        return "authrec"
    if "APPLNAME" in attributes:
        return "apstatus"
    is_rule = attributes.get("TYPE") in RULE_TYPES
    if "CHLAUTH" in attributes and (is_rule or "QMNAME" in attributes):
        return "chlauth" if is_rule else "qmgr"  # DISPLAY QMGR ALL has CHLAUTH(ENABLED).
    # Some objects that give no row also have a CHANNEL or a QUEUE, so rule those out first.
    if not _OTHER_KEYS.isdisjoint(attributes):
        return ""
    name_keyword = next(iter(among(_KIND_ORDER, attributes)), None)
    if name_keyword is None:
        return None
    # A definition and a status have the same name attribute. Only a status has, say, STATUS.
    status_keyword, status_kind = _STATUS_KEYS.get(name_keyword, ("", ""))
    return status_kind if status_keyword in attributes else FIRST_KEYS[name_keyword]
