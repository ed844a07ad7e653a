"""Parse the JSON of MQ's administrative REST API."""

import json
import re
from collections.abc import Iterator, Mapping, Sequence
from itertools import pairwise
from typing import Final, NamedTuple

from clwl_spark.mq.attributes import STORED_CHANNEL_TYPES
from clwl_spark.mq.read.captures import KINDS, display_on, request_of, requested_kind
from clwl_spark.mq.read.display import FIRST_KEYS
from clwl_spark.mq.read.records import (
    SHOWN_TEXT,
    Attributes,
    BrokenPiece,
    Captured,
    CommandFailure,
    DisplayObject,
    EmbeddedOutput,
    Event,
    RefusedDisplay,
    Script,
    SessionStart,
    SkippedPiece,
    format_attributes,
)
from clwl_spark.mq.vocabulary import RULE_TYPES
from clwl_spark.text import limits
from clwl_spark.text.parsers import DECODER

# MERGED resources:
# Objects as the administrative REST interface names them: queues, channels, queue managers.
#
# Its attributes are nested and have names of their own; they are turned into those of MQSC.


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
    **{
        f"{kind}.{name}": keyword
        for kind in ("sender", "server")
        for name, keyword in (("transmissionQueueName", "XMITQ"), ("connection", "CONNAME"))
    },
    **{
        f"{kind}.{name}": keyword
        for kind in ("clusterSender", "clusterReceiver")
        for name, keyword in (
            ("clusterName", "CLUSTER"),
            ("clusterNamelist", "CLUSNL"),
            ("connection", "CONNAME"),
        )
    },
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
_WORDS: Final = {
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


def shown_resource(resource: str, item: Mapping[str, object], line: int) -> Iterator[DisplayObject]:
    """Give one resource as displayed objects: its definition, and a channel's status.

    Args:
        resource: `queue`, `channel`, `qmgr` or `subscription`.
        item: the resource as the interface answers it.
        line: where it stands.

    Source: MQ REST API, "Response body attributes" of queues, channels and queue managers.
    """
    kind, names = RESOURCES[resource]
    attributes: Attributes = {}
    for path, value in _leaves(item):
        keyword = names.get(path)
        if keyword in _DATES:
            attributes.update(_stamp(str(keyword), str(value)))
        elif keyword:
            attributes[keyword] = _word(keyword, value)
    if kind != "channel" or attributes.get("CHLTYPE") in STORED_CHANNEL_TYPES:
        yield DisplayObject(line, kind, attributes)
        yield from _status(item, attributes, line)


def _status(item: Mapping[str, object], channel: Attributes, line: int) -> Iterator[DisplayObject]:
    """The instances of a channel that run."""
    instances = item.get("currentStatus")
    for instance in instances if isinstance(instances, list) else []:
        fields = dict(_leaves(instance)) if isinstance(instance, dict) else {}
        state = fields.get("state", fields.get("general.state", ""))
        partner = fields.get("partner.qmgrName", fields.get("remoteQmgrName", ""))
        attributes = {key: channel.get(key, "") for key in ("CHANNEL", "CHLTYPE")}
        yield DisplayObject(
            line,
            "status",
            {**attributes, "STATUS": str(state).upper(), "RQMNAME": str(partner).strip()},
        )


def _leaves(item: Mapping[str, object], before: str = "") -> Iterator[tuple[str, object]]:
    """Path and value of every attribute, nested ones with a point between the names."""
    for key, value in item.items():
        if isinstance(value, dict) and before.count(".") < 1:
            yield from _leaves(value, f"{before}{key}.")
        else:
            yield before + key, value


def _word(keyword: str, value: object) -> str:
    """A value as MQSC writes it."""
    if isinstance(value, list):
        return ",".join(_connection(part) for part in value)
    text = str(value).strip()
    if isinstance(value, bool):
        text = text.lower()
    words = _WORDS.get(keyword)
    return text if words is None else words.get(text, text.upper())


def _connection(part: object) -> str:
    """One host(port) of a connection name."""
    if not isinstance(part, dict):
        return str(part).strip()
    host, port = str(part.get("host", "")), part.get("port")
    return host if port is None else f"{host}({port})"


def _stamp(prefix: str, value: str) -> Attributes:
    """Date and time of MQSC out of 2026-01-02T03:04:05.000Z."""
    date, _, time = value.partition("T")
    return {f"{prefix}DATE": date, f"{prefix}TIME": time[:8].replace(":", ".")}


# MERGED documents:
# JSON documents of a text, and the items of their lists with the place that each has.


_ITEM_LISTS: Final = frozenset({"commandResponse", *RESOURCES})
_OF_AN_ITEM: Final = frozenset({"PARAMETERS", "TEXT", *FIRST_KEYS})
_LISTS: Final = re.compile(rf'"(commandResponse|{"|".join(RESOURCES)})"\s*:\s*\[')
_BLANK: Final = re.compile(r"[\s,]*")
DOCUMENT_START: Final = re.compile(r"^[{\[]", re.MULTILINE)


class Piece(NamedTuple):
    """One item of a list, where it begins, and the list's name ('' = none, a document)."""

    offset: int
    of: str
    item: object


class LineNumbers:
    """Line numbers of growing offsets; each part of the text is counted once."""

    def __init__(self, text: str) -> None:
        self.text, self.offset, self.line = text, 0, 1

    def at(self, offset: int) -> int:
        """Line number of an offset."""
        start, self.offset = self.offset, max(offset, self.offset)
        self.line += self.text.count("\n", start, self.offset)
        return self.line


def pieces_of(text: str) -> list[Piece]:
    """The items of all documents of a text, in order; a broken one is a `BrokenPiece`.

    Behind a broken one, documents begin at lines that begin with a parenthesis; each is decoded
    by itself, so that the time does not grow with what follows.
    """
    pieces, broken = _documents(text)
    if broken == len(text):
        return pieces
    starts = [
        broken,
        *(match.start() for match in DOCUMENT_START.finditer(text, broken + 1)),
        len(text),
    ]
    for start, stop in pairwise(starts):
        part = text[start:stop]
        part_pieces, at = _documents(part)
        if at < len(part):
            part_pieces += _salvaged(part, at)
        pieces += [piece._replace(offset=piece.offset + start) for piece in part_pieces]
    return pieces


def _documents(text: str) -> tuple[list[Piece], int]:
    """The items of the documents before one that is broken; where that begins, or the end."""
    pieces: list[Piece] = []
    at = _skip(text, 0)
    while at < len(text):
        try:
            document, end = DECODER.raw_decode(text, at)
        except json.JSONDecodeError:
            return pieces, at
        pieces += document_items(text, at, end, document)
        at = _skip(text, end)
    return pieces, at


def _skip(text: str, at: int) -> int:
    """Where the next value begins."""
    blank = _BLANK.match(text, at)
    return blank.end() if blank else at


def document_items(text: str, at: int, end: int, document: object) -> Iterator[Piece]:
    """The items of one whole document."""
    if isinstance(document, list):
        yield from _items(text, text.index("[", at) + 1, "")
        return
    keys = _payload_keys(document)
    if not keys or not isinstance(document, dict):
        yield Piece(at, "", document)
        return
    if isinstance(document.get("qmgr"), str):
        yield Piece(at, "", {x: document[x] for x in ("qmgr", "command") if x in document})
    for key, start, stop, value in _fields(text, text.index("{", at) + 1, end):
        if key in _ITEM_LISTS and isinstance(value, list):
            yield from _items(text, start + 1, key)
        elif key in keys:
            yield from document_items(text, start, stop, value)


def _payload_keys(document: object) -> list[str]:
    """The keys under which a response or a wrapper holds its items; none for an item itself.

    A wrapper has exactly one. With several, the keys may stand for different queue managers.
    """
    if not isinstance(document, dict):
        return []
    lists = [x for x in document if x in _ITEM_LISTS and isinstance(document[x], list)]
    if lists or not _OF_AN_ITEM.isdisjoint(map(str.upper, document)):
        return lists
    keys = [key for key, value in document.items() if _holds_items(value)]
    return keys if len(keys) == 1 else []


def _holds_items(value: object) -> bool:
    if not isinstance(value, list):
        return bool(_payload_keys(value))
    rows = (x for x in value if isinstance(x, dict))
    return any(not _OF_AN_ITEM.isdisjoint(map(str.upper, x)) or _payload_keys(x) for x in rows)


def _fields(text: str, at: int, end: int) -> Iterator[tuple[str, int, int, object]]:
    """Yield the key, start, end and value of each field of a valid object."""
    while (at := _skip(text, at)) < end and text[at] == '"':
        key, at = DECODER.raw_decode(text, at)
        start = _skip(text, text.index(":", at) + 1)
        value, at = DECODER.raw_decode(text, start)
        yield key, start, at, value


def _items(text: str, at: int, list_name: str) -> Iterator[Piece]:
    """The items of a list, as far as they are whole; an array's may be answers themselves."""
    at = _skip(text, at)
    while at < len(text) and text[at] != "]":
        try:
            item, end = DECODER.raw_decode(text, at)
        except json.JSONDecodeError:
            return
        if list_name or not isinstance(item, dict):
            yield Piece(at, list_name, item)
        else:
            yield from document_items(text, at, end, item)
        at = _skip(text, end)


def _salvaged(text: str, at: int) -> list[Piece]:
    """The whole items of a document that breaks off, and the break."""
    match = _LISTS.search(text, at)
    list_name = match[1] if match else ""
    pieces: list[Piece] = []
    if match:
        pieces = list(_items(text, match.end(), list_name))
    elif text[at] == "[":
        pieces = list(_items(text, at + 1, ""))
    place = pieces[-1].offset if pieces else at
    near = text[place:].split("\n", 1)[0][:SHOWN_TEXT]
    reason = (
        f"the JSON from this line on is incomplete, invalid or {limits.TOO_DEEP}, and was "
        "skipped. Export the file again"
    )
    broken = BrokenPiece(0, near, reason)
    return [*pieces, Piece(place, list_name, broken)]


# MERGED rest:
# JSON: answers of the administrative REST interface, and displayed objects one to a line.


_KEY_ORDER: Final = "QSTATUS QUEUE TOPIC SUB CLUSQMGR CHSTATUS CHANNEL NAMELIST LISTENER QMNAME"
_KIND_ORDER: Final = tuple(_KEY_ORDER.split())
"""Of these keys the first that an object has tells its kind: many kinds have a CLUSQMGR."""

_OTHER_KEYS: Final = frozenset(
    {"AUTHINFO", "CHLAUTH", "CONN", "ENTITY", "OBJNAME", "POLICY"}
    | {"PROFILE", "SBSTATUS", "SERVICE", "TPSTATUS"}
)
"""Keys of objects that give no row, though they have a CHANNEL or a QUEUE as well."""

_OF_AUTHORITY: Final = frozenset({"PROFILE", "ENTITY", "AUTHLIST"})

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


def read_json(text: str) -> list[Event] | None:
    """Read a text of JSON documents: one, an array, one behind the other, or one a line.

    Args:
        text: a whole text.

    Returns:
        The objects that were found, with keys and values as MQSC has them, and the documents that
        are broken; None where the text is no JSON that MQ or its tools write.

    Source: MQ REST API, "POST /admin/action/qmgr/{qmgrName}/mqsc", and the resources' GET.
    """
    if text.lstrip()[:1] not in ("{", "["):
        return None
    pieces = pieces_of(text)
    if not pieces or (isinstance(pieces[0].item, BrokenPiece) and not pieces[0].of):
        return None
    counts = LineNumbers(text)
    events = [event for piece in pieces for event in _events(piece, counts.at(piece.offset))]
    if any(piece.of for piece in pieces):
        return events
    return events if any(not isinstance(event, BrokenPiece) for event in events) else None


def read_embedded(lines: Sequence[str], index: int) -> tuple[list[Event], int] | None:
    """Read an answer that stands among other text, as a terminal's log or a document shows it.

    Args:
        lines: all lines of the text.
        index: the line that the answer may begin on.

    Returns:
        Its objects, and the index of the first line behind it; None where none begins here.
    """
    if lines[index].lstrip()[:1] != "{" or not _REPLY.search("".join(lines[index : index + 4])):
        return None
    end = _end_of_answer(lines, index)
    text = "\n".join(lines[index:end])
    try:
        document, stop = DECODER.raw_decode(text, text.index("{"))
    except json.JSONDecodeError:
        return None
    if not isinstance(document.get("commandResponse"), list) and "MQWB" not in text:
        return None
    counts = LineNumbers(text)
    events: list[Event] = []
    for piece in document_items(text, 0, stop, document):
        events.extend(_events(piece, index + counts.at(piece.offset)))
    return events, end


def _end_of_answer(lines: Sequence[str], index: int) -> int:
    """The line behind an answer: its braces match there, or the next answer begins."""
    depth = answers = 0
    for place in range(index, len(lines)):
        depth += lines[place].count("{") - lines[place].count("}")
        answers += _ANSWER in lines[place]
        if depth <= 0 or answers > 1:
            return place + 1
    return len(lines)


def _events(piece: Piece, line: int) -> Iterator[Event]:
    """Turn one item of a reply into events."""
    item = piece.item
    if isinstance(item, BrokenPiece):
        yield BrokenPiece(line, item.text, item.reason)
    elif not isinstance(item, dict):
        return
    elif _LOGGED in item:
        yield SkippedPiece(line, ERROR_LOG)
    elif isinstance(item.get("qmgr"), str) and (
        GAP in item or FAILED in item or item.keys() == {"qmgr", "command"}
    ):
        yield from _collected(item, line)
    elif requested_kind(request_of(item)) is not None:
        yield Script(line, request_of(item), "DISPLAY")
    elif piece.of in RESOURCES:
        yield from shown_resource(piece.of, item, line)
    elif isinstance(item.get("error"), list) or (piece.of and _code(item, "completionCode")):
        yield _failure(item, line)
    elif isinstance(item.get("text"), list):
        yield EmbeddedOutput(line, "\n".join(str(part) for part in item["text"]))
    else:
        yield from _objects(item, line)


def _collected(record: Mapping[str, object], line: int) -> Iterator[Event]:
    """Read the head of a saved reply, or the record of a queue manager that did not answer."""
    qmgr, command = str(record["qmgr"]).strip(), str(record.get("command", ""))
    if qmgr:
        yield SessionStart(line, qmgr, "json")
    if GAP in record:
        reason = (
            f"{qmgr} was not collected, so clwl does not know which cluster objects it sees. Run "
            "`clwl collect` again when it is reachable"
        )
        yield BrokenPiece(line, str(record[GAP]), reason)
        yield from (RefusedDisplay(line, table) for table in _UNKNOWN_IN_A_GAP)
        yield from (Captured(line, subject, whole=False) for subject in KINDS)
    elif FAILED in record and (display := display_on(command)):
        yield Captured(line, display[0], whole=False)
    elif display_on(command) is not None:
        yield Script(line, command, "DISPLAY")


def _code(item: Mapping[str, object], key: str) -> int:
    """Read a completion or reason code, which some tools write as a string; -1 if invalid."""
    try:
        return int(float(str(item.get(key) or 0)))
    except (ValueError, OverflowError):
        return -1


def _failure(item: Mapping[str, object], line: int) -> CommandFailure:
    """Describe a reply with a completion code, or the body of an HTTP error."""
    errors = item.get("error")
    if isinstance(errors, list) and errors and isinstance(errors[0], dict):
        item = errors[0]
    message = item.get("message") or item.get("text") or ""
    text = " ".join(map(str, message)) if isinstance(message, list) else str(message)
    reason = _code(item, "reasonCode") or -1
    return CommandFailure(line, f"{text} (reason {reason})" if reason > 0 else text, reason)


def _objects(item: Mapping[str, object], line: int) -> Iterator[Event]:
    """The objects of an item: its parameters, or itself where it is a row of a display."""
    name = item.get("qmgr")
    if isinstance(name, str) and name.strip():
        yield SessionStart(line, name.strip(), "json")
    parameters = item.get("parameters", item)
    if not isinstance(parameters, dict):
        return
    parts = parameters.get("objects")
    for part in parts if isinstance(parts, list) else [{}]:
        attributes = _attributes({**parameters, **(part if isinstance(part, dict) else {})})
        kind = _kind(attributes)
        if kind is not None:
            yield DisplayObject(line, kind, attributes)
        elif attributes:
            text = format_attributes(attributes)
            yield BrokenPiece(line, text, "an object in this REST API reply has no name attribute")


def _attributes(parameters: Mapping[str, object]) -> Attributes:
    """Keys in upper case; lists with commas; blank values as ''."""
    return {
        str(key).upper(): ",".join(str(part).strip() for part in value)
        if isinstance(value, list)
        else ("" if value is None else str(value).strip())
        for key, value in parameters.items()
        if key not in ("objects", "qmgr")
    }


def _kind(attributes: Attributes) -> str | None:
    """Kind of an object by its keys, '' where it gives no row; None where MQ has no such keys."""
    if attributes.keys() >= _OF_AUTHORITY:
        return "authrec"
    if "APPLNAME" in attributes:
        return "apstatus"
    is_rule = attributes.get("TYPE") in RULE_TYPES
    if "CHLAUTH" in attributes and (is_rule or "QMNAME" in attributes):
        return "chlauth" if is_rule else "qmgr"  # DISPLAY QMGR ALL has CHLAUTH(ENABLED).
    if not _OTHER_KEYS.isdisjoint(attributes):
        return ""
    key = next((key for key in _KIND_ORDER if key in attributes), None)
    if key is None:
        return None
    sign, status = _STATUS_KEYS.get(key, ("", ""))
    return status if sign in attributes else FIRST_KEYS[key]
