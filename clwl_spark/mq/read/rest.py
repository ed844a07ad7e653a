"""JSON: answers of the administrative REST interface, and displayed objects one to a line."""

import json
import re
from collections.abc import Iterator, Mapping, Sequence
from typing import Final

from clwl_spark.mq.read.captures import KINDS
from clwl_spark.mq.read.display import FIRST_KEYS
from clwl_spark.mq.read.display_commands import display_on, request_of, requested_kind
from clwl_spark.mq.read.documents import LineNumbers, Piece, document_items, pieces_of
from clwl_spark.mq.read.records import (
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
)
from clwl_spark.mq.read.resources import RESOURCES, shown_resource
from clwl_spark.mq.vocabulary import RULE_TYPES
from clwl_spark.text.safe_json import DECODER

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
            text = " ".join(f"{key}({value})" for key, value in attributes.items())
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
