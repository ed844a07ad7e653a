"""Determine what a file captures completely, so that "absent" differs from "not captured".

A DISPLAY that MQ refused leaves a view unknown, unlike one that found nothing. A full repository
knows every cluster object, so a name that it does not show does not exist. That holds only if the
file includes the DISPLAY command, and the command has no filter.

A subject is a type of object or status that a DISPLAY can list, such as QUEUE or CHSTATUS.

Source: CONTRACT, 11; MQSC reference, DISPLAY CLUSQMGR and QUEUE.
"""

import json
import re
from collections.abc import Iterable, Iterator, Mapping, Sequence
from collections.abc import Set as AbstractSet
from dataclasses import dataclass, replace
from typing import Final, NamedTuple

from clwl_spark.mq.read.keywords import EVERY_KEYWORD, OBJECTS
from clwl_spark.mq.read.records import (
    BY_NAME,
    FILTERED,
    MAX_REJECT_TEXT,
    NOTHING_FOUND,
    Captured,
    CommandFailure,
    DisplayObject,
    Event,
    FileState,
    OtherLine,
    QmgrHint,
    RefusedDisplay,
    ScriptCommand,
    SessionEnd,
    SessionStart,
    SkippedOutput,
    SourcedRow,
    UnreadableText,
)
from clwl_spark.mq.text.parsers import DECODER
from clwl_spark.rows import only_keys

_TABLES: Final = {
    word: table
    for table, words in {
        "queue_managers": "QMGR",
        "cluster_channels": "CLUSQMGR CHANNEL CHL",
        "channel_status": "CHSTATUS CHS STATUS",
        "queues": "QUEUE Q QCLUSTER QC QLOCAL QL QALIAS QA QREMOTE QR QMODEL QM",
        "topics": "TOPIC TCLUSTER",
        "subscriptions": "SUB",
    }.items()
    for word in words.split()
}
"""Object keyword of a DISPLAY, or kind of a displayed object -> topology table."""

_DISPLAY_OBJECT_TYPE: Final = re.compile(r"(?<![A-Z0-9])DIS(?:PLAY)?\s+([A-Z]+)", re.IGNORECASE)
_DENIED: Final = re.compile(r"AMQ8(?:118|135|145|146|156|416)|CSQ901[67]E")
"""Not authorized, no connection to the queue manager, or no reply in time."""
_NOT_FOUND: Final = re.compile(r"AMQ8(?:147|420|464|884)|\bnot found\b", re.IGNORECASE)
_MISTYPED: Final = re.compile(r"AMQ8(?:405|426|427|569)|CSQ")
"""Syntax errors; on z/OS, also the follow-up messages of a command that found nothing."""
_EMPTY_REASONS: Final = frozenset({2085, 2425, 2428, 3065, 3200, 3338, 4032, 4097})
"""Reason codes for no such object, topic string, subscription, status, match, rule or channel."""
_SUMMARY: Final = 3008
"""MQRCCF_COMMAND_FAILED, which follows the reply that has the real reason."""
_REFUSED: Final = (
    "MQ refused the DISPLAY command, so clwl does not know which objects exist. Repeat it with "
    "authority to display them"
)


def with_refusals(events: Iterable[Event]) -> Iterator[Event]:
    """Yield the events, adding after each failed DISPLAY whether it found nothing or was refused.

    Other failed commands add nothing. A DEFINE or ALTER that failed has not changed the queue
    manager, so it leaves nothing unknown.
    """
    # MQ's error message does not repeat the command, so track the latest one.
    command = _LastCommand()
    for event in events:
        yield event
        if isinstance(event, CommandFailure):
            yield from _classify_failure(event, command.table, is_display=command.is_display)
        else:
            command.update(event)


@dataclass(slots=True)
class _LastCommand:
    """The command that a failure would answer.

    Attributes:
        table: where its output would be stored; '' = unknown, None = it is not a DISPLAY.
        is_display: it is a DISPLAY in MQSC, and was not inferred from a shell line or from output.
    """

    table: str | None = ""
    is_display: bool = False

    def update(self, event: Event) -> None:
        """Record what an event shows about the latest command.

        runmqsc's echo shows the command itself, and so can a shell line. If the file has no DISPLAY
        in MQSC, the type of a displayed object stands in for it.
        """
        if isinstance(event, ScriptCommand):
            match = _DISPLAY_OBJECT_TYPE.match(event.text)
            self.table = _displayed_table(match[1]) if match else None
            self.is_display = match is not None
        elif isinstance(event, OtherLine | QmgrHint):  # As in `echo "DIS QC(*)" | runmqsc QM1`.
            match = _DISPLAY_OBJECT_TYPE.search(event.text)
            if match:
                self.table = _displayed_table(match[1])
                self.is_display = False
        elif isinstance(event, DisplayObject) and not self.is_display:
            self.table = _displayed_table(event.kind)
        # A command on a shell line precedes its session's start, so a start keeps a known table.
        elif isinstance(event, SessionEnd) or (isinstance(event, SessionStart) and not self.table):
            self.table = ""
            self.is_display = False


def _displayed_table(object_type: str) -> str:
    """Return the table that stores a DISPLAY's type of object; '' if it is not listed."""
    return _TABLES.get(object_type.upper(), "")


def _classify_failure(
    failure: CommandFailure, table: str | None, *, is_display: bool
) -> Iterator[Event]:
    """Yield events that say whether a failed DISPLAY found nothing, or was refused by MQ.

    An empty result proves that no such objects exist, but a refusal leaves that unknown.

    `table` is where the command's rows would go: '' if that is unknown, and None if the command is
    not a DISPLAY. `is_display` means that the file shows the DISPLAY as an MQSC command, so that it
    was not merely inferred. A mistyped command yields nothing.
    """
    # A REST reply with the reason `_SUMMARY` only repeats the failure in the reply before it.
    if table is None or failure.reason == _SUMMARY:
        return
    # Only REST replies have a reason code. runmqsc's messages are recognized by their text.
    if failure.reason in _EMPTY_REASONS or (not failure.reason and _NOT_FOUND.search(failure.text)):
        # "Not found" can also answer other commands, so there must be some sign of a DISPLAY.
        if is_display or failure.reason or table:
            yield SkippedOutput(failure.line, NOTHING_FOUND)
        return
    is_denied = failure.reason or _DENIED.search(failure.text)
    if is_denied or (is_display and not _MISTYPED.search(failure.text)):
        yield UnreadableText(failure.line, failure.text[:MAX_REJECT_TEXT], _REFUSED)
        yield RefusedDisplay(failure.line, table)


TABLES_OF_VIEWS: Final = {"clusqmgr": "cluster_channels", "queue": "queues"}
"""Kind of a displayed object -> the table of which a queue manager's view can be complete."""

PARTIAL_VIEW: Final = ""
"""The kind of a DISPLAY that does not request a complete view."""

_OBJECTS: Final = {"CLUSQMGR": "clusqmgr", "QCLUSTER": "queue", "QC": "queue"}
_ANY_QUEUES: Final = frozenset({"QUEUE", "Q"})
QUEUE_TYPES: Final = frozenset({"QLOCAL", "QALIAS", "QREMOTE"})
"""A queue manager's queues count as complete once all of these types are listed."""
_TYPES: Final = frozenset({"TYPE", "QTYPE"})
_DISPLAY: Final = re.compile(
    r"(?<![A-Z0-9])DIS(?:PLAY)?\s+([A-Z]+)\s*\(([^()]*)\)(.*)", re.IGNORECASE | re.DOTALL
)
_UNNAMED: Final = re.compile(r"\bDIS(?:PLAY)?\s+(QMGR|AUTHREC)\b()(.*)", re.IGNORECASE)
_NOT_CURRENT: Final = re.compile(r"[^|<>]*?\bSAVED\b", re.IGNORECASE)
_WORDS: Final = re.compile(r"[\s,]*([A-Z][A-Z0-9]*)(?:\s*\(([^()]*)\))?", re.IGNORECASE)
_TRAILING_TEXT: Final = re.compile(r"[\s;,\"'`}\])]*(?:[|<>#].*)?$", re.DOTALL)
_DISPLAY_KEYWORDS: Final = EVERY_KEYWORD | {"ALL", "CLUSINFO", "MONITOR", "WHERE"}
_NO_FILTER: Final = frozenset({("QSGDISP", "ALL"), ("QSGDISP", "LIVE")})
_REQUESTS: Final = ("runCommand", "runCommandJSON")
"""This is not a set, because another document's `type` can be a list, which has no hash."""


def mark_complete_displays(events: Iterable[Event]) -> Iterator[Event]:
    """Yield the events, marking the objects that belong to a complete view of the cluster.

    These are the replies to DISPLAY CLUSQMGR(*) or QCLUSTER(*) without a filter.

    A marked object has the line number of its DISPLAY command in `asked`.
    """
    display = _LastDisplay(PARTIAL_VIEW)
    for event in with_refusals(events):
        if isinstance(event, DisplayObject):
            is_complete = display.kind != PARTIAL_VIEW and event.kind == display.kind
            yield replace(event, asked=display.line) if is_complete else event
        else:
            yield event
            display = _display_after(display, event)


class _LastDisplay(NamedTuple):
    """The kind of complete view that the latest DISPLAY requested, and its line.

    `by_script` means that the DISPLAY was an MQSC command inside a session, and not on a shell
    line.
    """

    kind: str
    line: int = 0
    by_script: bool = False


def _display_after(display: _LastDisplay, event: Event) -> _LastDisplay:
    """Return the DISPLAY whose output is expected after `event`, given the one before it.

    A new command replaces it. A failure or the end of the session cancels it.
    """
    if isinstance(event, ScriptCommand):
        return _LastDisplay(requested_kind(event.text) or PARTIAL_VIEW, event.line, by_script=True)
    if isinstance(event, OtherLine | QmgrHint):
        # A line of other text changes nothing, unless it has a DISPLAY, as a shell command can.
        kind = requested_kind_on(event.text)
        return display if kind is None else _LastDisplay(kind, event.line)
    # The reply to a command on a shell's line comes after the session's opening line.
    ends = isinstance(event, CommandFailure | SessionEnd) or (
        isinstance(event, SessionStart) and display.by_script
    )
    return _LastDisplay(PARTIAL_VIEW) if ends else display


def requested_kind(command: str) -> str | None:
    """Return "clusqmgr" or "queue" if a command is an unfiltered DISPLAY CLUSQMGR or QCLUSTER.

    Any other DISPLAY gives `PARTIAL_VIEW`, and any other command None.
    """
    match = _DISPLAY.match(command.strip())
    return _complete_view_kind(match) if match else None


def requested_kind_on(line: str) -> str | None:
    """Return "clusqmgr" or "queue" if a line has an unfiltered DISPLAY CLUSQMGR or QCLUSTER.

    Any other DISPLAY gives `PARTIAL_VIEW`, and a line without one None. The DISPLAY can be anywhere
    in the line, as in a shell command or the JSON body of a REST request.
    """
    if "{" in line and (request := _find_rest_command(line)):
        return requested_kind(request)
    match = _DISPLAY.search(line)
    return _complete_view_kind(match) if match else None


def find_display(line: str) -> tuple[str, str, dict[str, str] | None] | None:
    """Find a DISPLAY command on a line, and return its object type, name and filters.

    The filters are None if they cannot be parsed, or if the command asks for saved status.

    For example, `DIS QUEUE(*) TYPE(QLOCAL) ALL` gives ("QUEUE", "*", {"TYPE": "QLOCAL"}).
    """
    text = ("{" in line and _find_rest_command(line)) or line
    # DISPLAY QMGR and DISPLAY AUTHREC take no name, which then counts as "*".
    match = _DISPLAY.search(text) or _UNNAMED.search(text)
    if match is None:
        return None
    object_type, name, parameters = match.groups()
    filters = None if _NOT_CURRENT.match(parameters) else _parse_filters(parameters)
    return object_type.upper(), name.strip("' ") or "*", filters


def listed_queue_types(command: str) -> frozenset[str]:
    """Return the types of queue of which a DISPLAY command lists every local definition.

    For example, `DISPLAY QLOCAL(*)` gives {"QLOCAL"}. A command with a name or a filter gives an
    empty set.
    """
    match = _DISPLAY.match(command.strip())
    if match is None:
        return frozenset()
    object_type, name, parameters = match.groups()
    filters = _parse_filters(parameters)
    if name.strip("' ") != "*" or filters is None:
        return frozenset()

    listed_type = object_type.upper()
    if listed_type in _ANY_QUEUES:  # DISPLAY QUEUE(*) TYPE(QLOCAL) is DISPLAY QLOCAL(*).
        listed_type = filters.pop("TYPE", "") or filters.pop("QTYPE", "") or "ALL"
    # QSGDISP(ALL) and QSGDISP(LIVE) are the only parameters that leave out no queue.
    if not filters.items() <= _NO_FILTER:
        return frozenset()
    _, queue_type = OBJECTS.get(listed_type, ("", ""))
    return QUEUE_TYPES if listed_type == "ALL" else QUEUE_TYPES & {queue_type}


def _complete_view_kind(command: re.Match[str]) -> str:
    """Return "clusqmgr" or "queue" for an unfiltered DISPLAY CLUSQMGR or QCLUSTER, else ''."""
    object_type, written_name, parameters = command.groups()
    word = object_type.upper()
    name = written_name.strip().strip("'").strip()
    filters = _parse_filters(parameters)
    if name != "*" or word not in (*_OBJECTS, *_ANY_QUEUES) or filters is None:
        return PARTIAL_VIEW
    # TYPE(QCLUSTER) is not a filter: it turns DISPLAY QUEUE(*) into DISPLAY QCLUSTER(*). Any other
    # filter or type makes the view partial, and so does DISPLAY QUEUE(*) without a type.
    types = set(only_keys(filters, _TYPES).values())
    if filters.keys() - _TYPES or not types <= {"QCLUSTER"} or (word in _ANY_QUEUES and not types):
        return PARTIAL_VIEW
    return _OBJECTS.get(word, "queue")


def _parse_filters(text: str) -> dict[str, str] | None:
    """Return the parameters that filter a DISPLAY, by keyword; None if they cannot be parsed.

    For example, `TYPE(QLOCAL) DESCR` gives {"TYPE": "QLOCAL"}. A keyword without a value only
    selects an attribute to show, so it is not a filter. WHERE always counts as one.
    """
    attributes = {}
    at = 0
    while (parameter := _WORDS.match(text, at)) and parameter[1].upper() in _DISPLAY_KEYWORDS:
        keyword, written = parameter.groups(default="")
        attributes[keyword.upper()] = written.strip().strip("'").strip().upper()
        at = parameter.end()
    # Only closing punctuation, a pipe, a redirection or a comment may follow the parameters.
    if not _TRAILING_TEXT.match(text, at):
        return None
    return {key: value for key, value in attributes.items() if value or key == "WHERE"}


def rest_request_as_mqsc(item: Mapping[str, object]) -> str:
    """Return the MQSC command of a REST request body, or '' if the document is not one.

    Source: MQ REST API, "POST /admin/action/qmgr/{qmgrName}/mqsc", request body.
    """
    parameters = item.get("parameters", {})
    if item.get("type") not in _REQUESTS or not isinstance(parameters, dict):
        return ""
    # runCommand has the command as text. runCommandJSON has its parts, as in {"command": "display",
    # "qualifier": "qlocal", "name": "*"}.
    if item["type"] == "runCommand":
        return str(parameters.get("command", ""))
    filters = [f"{str(key).upper()}({value})" for key, value in parameters.items()]
    requested = item.get("responseParameters", [])
    keywords = map(str, requested) if isinstance(requested, list) else ()
    head = f"{item.get('command')} {item.get('qualifier')}".upper()
    return " ".join([f"{head}({item.get('name', '')})", *filters, *map(str.upper, keywords)])


def _find_rest_command(line: str) -> str:
    """Return the MQSC command of a REST request within a line, or ''."""
    try:
        item, _ = DECODER.raw_decode(line, line.index("{"))
    except json.JSONDecodeError:
        return ""
    return rest_request_as_mqsc(item)


DUMP: Final = "DUMP"
SCRIPT: Final = "SCRIPT"
DELETED_COPY: Final = "COPY:"
KINDS: Final = {
    "QMGR": "qmgr", "QUEUE": "queue", "CHANNEL": "channel", "TOPIC": "topic", "SUB": "sub",
    "PROXYSUB": "sub", "NAMELIST": "namelist", "LISTENER": "listener", "AUTHREC": "authrec",
    "CLUSQMGR": "clusqmgr", "QCLUSTER": "queue", "TCLUSTER": "topic", "CHSTATUS": "status",
    "QSTATUS": "qstatus", "LSSTATUS": "lsstatus", "APSTATUS": "apstatus", "CHLAUTH": "chlauth",
}  # fmt: skip
"""Subject of a capture -> kind of the objects that its DISPLAY shows."""

_SYNONYMS: Final = {
    "Q": "QUEUE", "CHL": "CHANNEL", "NL": "NAMELIST", "LSTR": "LISTENER", "QC": "QCLUSTER",
    "CHS": "CHSTATUS", "QS": "QSTATUS", "APS": "APSTATUS",
}  # fmt: skip
_BY_PARAMETER: Final = {
    ("QUEUE", "TYPE", "QCLUSTER"): ("QCLUSTER",),
    ("QUEUE", "QTYPE", "QCLUSTER"): ("QCLUSTER",),
    ("TOPIC", "TYPE", "CLUSTER"): ("TCLUSTER",),
    ("TOPIC", "TYPE", "LOCAL"): ("TOPIC",),
    ("TOPIC", "TYPE", "ALL"): ("TOPIC", "TCLUSTER"),
    ("QSTATUS", "TYPE", "QUEUE"): ("QSTATUS",),
    ("APSTATUS", "TYPE", "APPL"): ("APSTATUS",),
    ("SUB", "SUBTYPE", "USER"): ("SUB",),
    ("SUB", "SUBTYPE", "PROXY"): ("PROXYSUB",),
    ("SUB", "SUBTYPE", "ALL"): ("SUB", "PROXYSUB"),
}
"""Parameters that select a subject instead of filtering one."""
_PIPED: Final = re.compile(r"\brunmqsc\b[^|]*+\|(?!\||\s*+(?:tee|cat|more|less)\b[^|]*$)")


def copy_subject(kind: str, name: str) -> str:
    """Return the key in `captures`, such as COPY:queue:ORDERS, that marks a deleted z/OS copy.

    Each member of a queue-sharing group is assumed to have a copy of every QSGDISP(GROUP) object. A
    row with this subject records that one member does not.
    """
    return f"{DELETED_COPY}{kind}:{name}"


class _Request(NamedTuple):
    """The subjects that a DISPLAY lists, and whether a name or a filter restricts it."""

    subjects: Sequence[str] = ()
    by_name: bool = False
    by_filter: bool = False
    in_session: bool = False  # It is an MQSC command, and not part of a shell line.

    @property
    def lists_all(self) -> bool:
        return bool(self.subjects) and not (self.by_name or self.by_filter)

    def captures(self, line: int, *, whole: bool) -> list[Captured]:
        return [Captured(line, subject, whole=whole) for subject in self.subjects]


def with_captures(events: Iterable[Event]) -> Iterator[Event]:
    """Yield the events, adding a `Captured` for each subject that a DISPLAY lists in full.

    A subject, such as QUEUE, counts as captured when the first reply to an unfiltered DISPLAY
    arrives, even an empty one. A refused DISPLAY gives a `Captured` that is not whole. The objects
    of a filtered DISPLAY are marked as filtered.
    """
    request = _Request()
    awaits_reply = False
    for event in events:
        yield _mark_if_filtered(event, request) if isinstance(event, DisplayObject) else event
        new_request = _request_after(event, request)
        if new_request is not None:
            request = new_request
            awaits_reply = request.lists_all
        elif isinstance(event, RefusedDisplay):
            awaits_reply = False
            yield from request.captures(event.line, whole=False)
        elif awaits_reply and _is_reply(event, request.subjects[0]):
            awaits_reply = False
            yield from request.captures(event.line, whole=True)


def _mark_if_filtered(displayed: DisplayObject, request: _Request) -> DisplayObject:
    """Return a displayed object, marked if its DISPLAY may have left out related objects.

    `FILTERED` means that other instances of the object may be missing. `BY_NAME` means that DISPLAY
    CLUSQMGR named some queue managers, so that the others may be missing.
    """
    # A name selects all instances of a queue or a queue manager, but only part of the topic tree.
    if request.by_filter or (request.by_name and displayed.kind == "topic"):
        return replace(displayed, filtered=FILTERED)
    if request.by_name and displayed.kind == "clusqmgr":
        return replace(displayed, filtered=BY_NAME)
    return displayed


def _is_reply(event: Event, subject: str) -> bool:
    """Return whether parsed output is MQ's reply, even an empty one, to a DISPLAY of `subject`.

    An empty reply, such as "not found", has been turned into a `SkippedOutput` by `with_refusals`.
    """
    if isinstance(event, DisplayObject):
        # The REST API's queue status can look like a queue.
        return event.kind == KINDS[subject] or (subject, event.kind) == ("QSTATUS", "queue")
    return isinstance(event, SkippedOutput) and event.what == NOTHING_FOUND


def _request_after(event: Event, current: _Request) -> _Request | None:
    """Return the DISPLAY that the output after `event` answers; None if that is still `current`.

    An empty request means that no DISPLAY is known, as after another command, a prompt or the end
    of a session. Unrelated text changes nothing.
    """
    if not isinstance(event, ScriptCommand | QmgrHint | OtherLine):
        # A command on a shell line precedes its session's start, so that start does not cancel it.
        is_next_session = current.in_session and isinstance(event, SessionStart)
        return _Request() if is_next_session or isinstance(event, SessionEnd) else None
    is_other_command = isinstance(event, ScriptCommand) and not event.verb.startswith("DIS")
    display = None if is_other_command else find_display(event.text)
    if display is None:
        return None if isinstance(event, OtherLine) else _Request()
    written, name, filters = display
    word = _SYNONYMS.get(written, written)
    subjects: Sequence[str] = (word,) if word in KINDS else ()
    # Output that is piped into a program such as grep may have lost objects too.
    by_filter = filters is None or bool(_PIPED.search(event.text))
    for keyword, value in (filters or {}).items():
        if (word, keyword, value) in _BY_PARAMETER:
            subjects = _BY_PARAMETER[word, keyword, value]
        # DISTYPE only changes how a subscription is shown, and ALL and LIVE are not restrictions.
        elif keyword != "DISTYPE" and value not in ("ALL", "LIVE"):
            by_filter = True
    return _Request(subjects, name != "*", by_filter, isinstance(event, ScriptCommand))


def capture_rows(state: FileState, unread: AbstractSet[str]) -> Iterator[SourcedRow]:
    """Yield a file's `captures` rows: the object types that it lists in full, or that MQ refused.

    A list with a rejected entry is not complete, and gives no row. `unread` has the kinds of object
    with such an entry. A rejected command has the same effect on a whole dump.
    """
    captured = dict(state.captured)
    dump = captured.pop(DUMP, None)
    if dump and dump.whole and not state.rejects:
        kinds = {kind for kind, _ in state.objects}
        # dmpmqcfg writes the channels after the queues, so a dump without any was cut short.
        if "channel" in kinds:
            # DUMP stands for the dump itself. Listeners count as listed only if the dump shows one.
            captured |= dict.fromkeys((DUMP, "QUEUE", "CHANNEL", "TOPIC"), dump)
            if "listener" in kinds:
                captured["LISTENER"] = dump
    # Do not claim that a list is whole if one of its objects was rejected.
    for subject, event in captured.items():
        if not (event.whole and KINDS.get(subject) in unread):
            values = {"qmgr": state.qmgr, "subject": subject, "whole": event.whole}
            yield SourcedRow("captures", values, state.source, event.line)
