"""Determine what a file captures completely, so that "absent" differs from "not captured"."""

import json
import re
from collections.abc import Iterable, Iterator, Mapping, Sequence
from collections.abc import Set as AbstractSet
from dataclasses import replace
from typing import Final, NamedTuple

from clwl_spark.mq.read.keywords import EVERY_KEYWORD, OBJECTS
from clwl_spark.mq.read.records import (
    BY_NAME,
    FILTERED,
    NOTHING_FOUND,
    SHOWN_TEXT,
    BrokenPiece,
    Captured,
    CommandFailure,
    DisplayObject,
    Event,
    Hint,
    OtherLine,
    RefusedDisplay,
    Script,
    SessionEnd,
    SessionStart,
    SkippedPiece,
    SourcedRow,
    TextState,
)
from clwl_spark.text.parsers import DECODER

# MERGED refusals:
# Tell a DISPLAY that MQ refused from one that found nothing: the first leaves a view unknown.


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

_DISPLAY__from_refusals: Final = re.compile(r"(?<![A-Z0-9])DIS(?:PLAY)?\s+([A-Z]+)", re.IGNORECASE)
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
    """Add a reject and a `RefusedDisplay` after each failure that leaves a view unknown.

    A DEFINE or ALTER that failed is not reported: the queue manager does not have that change.
    """
    table: str | None = ""  # '' = the command is not shown; None = it is not a DISPLAY
    is_display = False
    for event in events:
        yield event
        if isinstance(event, CommandFailure):
            yield from _outcome(event, table, is_display=is_display)
        elif isinstance(event, Script):
            match = _DISPLAY__from_refusals.match(event.text)
            table, is_display = _TABLES.get(match[1].upper(), "") if match else None, bool(match)
        elif isinstance(event, OtherLine | Hint) and (
            match := _DISPLAY__from_refusals.search(event.text)
        ):
            table, is_display = _TABLES.get(match[1].upper(), ""), False
        elif isinstance(event, DisplayObject) and not is_display:
            table = _TABLES.get(event.kind.upper(), "")
        elif isinstance(event, SessionEnd) or (isinstance(event, SessionStart) and not table):
            table, is_display = "", False


def _outcome(failure: CommandFailure, table: str | None, *, is_display: bool) -> Iterator[Event]:
    if table is None or failure.reason == _SUMMARY:
        return
    if failure.reason in _EMPTY_REASONS or (not failure.reason and _NOT_FOUND.search(failure.text)):
        if is_display or failure.reason or table:
            yield SkippedPiece(failure.line, NOTHING_FOUND)
    elif (
        failure.reason
        or _DENIED.search(failure.text)
        or (is_display and not _MISTYPED.search(failure.text))
    ):
        yield BrokenPiece(failure.line, failure.text[:SHOWN_TEXT], _REFUSED)
        yield RefusedDisplay(failure.line, table)


# MERGED display_commands:
# DISPLAY commands that a text shows: which of them ask for all that a queue manager sees.
#
# A full repository knows everything, so of a name that it does not show it can be said that there
# is none: but only where the text itself shows that nothing was left out of it.
#
# Source: CONTRACT, "What MQ's texts become", 11; MQSC reference, DISPLAY CLUSQMGR and QUEUE.


TABLES_OF_VIEWS: Final = {"clusqmgr": "cluster_channels", "queue": "queues"}
"""Kind of a displayed object -> the table of which a queue manager's view can be whole."""

PART: Final = ""
"""What is asked for is no whole view."""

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
_AROUND: Final = re.compile(r"[\s;,\"'`}\])]*(?:[|<>#].*)?$", re.DOTALL)
_WANTED: Final = EVERY_KEYWORD | {"ALL", "CLUSINFO", "MONITOR", "WHERE"}
_NO_FILTER: Final = frozenset({("QSGDISP", "ALL"), ("QSGDISP", "LIVE")})
_REQUESTS: Final = frozenset({"runCommand", "runCommandJSON"})


def with_questions(events: Iterable[Event]) -> Iterator[Event]:
    """Note on displayed objects the command that asked for all of their kind, where one did.

    Args:
        events: the events of one text.

    Returns:
        The events, and those of `with_refusals`; `asked` of a displayed object is the line of
        such a command.
    """
    question = _LastDisplay(PART)
    for event in with_refusals(events):
        if isinstance(event, DisplayObject):
            whole = question.kind != PART and event.kind == question.kind
            yield replace(event, asked=question.line) if whole else event
        else:
            yield event
            question = _question_after(question, event)


class _LastDisplay(NamedTuple):
    """What was asked for last."""

    kind: str
    line: int = 0
    by_script: bool = False


def _question_after(question: _LastDisplay, event: Event) -> _LastDisplay:
    """What is asked for from an event on."""
    if isinstance(event, Script):
        return _LastDisplay(requested_kind(event.text) or PART, event.line, by_script=True)
    if isinstance(event, OtherLine | Hint):
        kind = requested_kind_on(event.text)
        return question if kind is None else _LastDisplay(kind, event.line)
    # The reply to a command on a shell's line comes after the session's opening line.
    ends = isinstance(event, CommandFailure | SessionEnd) or (
        isinstance(event, SessionStart) and question.by_script
    )
    return _LastDisplay(PART) if ends else question


def requested_kind(command: str) -> str | None:
    """The kind of objects that a DISPLAY command asks for without leaving any out.

    Args:
        command: one command on one line.

    Returns:
        A kind as in `TABLES_OF_VIEWS`; `PART` where it asks for some, or for others; None where
        it is no DISPLAY command.
    """
    match = _DISPLAY.match(command.strip())
    return _kind(match) if match else None


def requested_kind_on(line: str) -> str | None:
    """As `requested_kind`, of a line with more than a command: a prompt's, shell's, console's."""
    if "{" in line and (request := _request_on(line)):
        return requested_kind(request)
    match = _DISPLAY.search(line)
    return _kind(match) if match else None


def display_on(line: str) -> tuple[str, str, dict[str, str] | None] | None:
    """Find a DISPLAY on a line, and return its object type, name, and parameters with values.

    The parameters are None if the command cannot be understood, or asks for saved status.
    """
    text = ("{" in line and _request_on(line)) or line
    match = _DISPLAY.search(text) or _UNNAMED.search(text)
    if match is None:
        return None
    limits = None if _NOT_CURRENT.match(match[3]) else _limits(match[3])
    return match[1].upper(), match[2].strip("' ") or "*", limits


def listed_queue_types(command: str) -> frozenset[str]:
    """Return the types of the queue manager's own queues that a DISPLAY lists without a filter."""
    match = _DISPLAY.match(command.strip())
    limits = _limits(match[3]) if match and match[2].strip("' ") == "*" else None
    if match is None or limits is None:
        return frozenset()
    word = match[1].upper()
    if word in _ANY_QUEUES:
        word = limits.pop("TYPE", "") or limits.pop("QTYPE", "") or "ALL"
    if not limits.items() <= _NO_FILTER:
        return frozenset()
    return QUEUE_TYPES if word == "ALL" else QUEUE_TYPES & {OBJECTS.get(word, ("", ""))[1]}


def _words(text: str) -> Iterator[re.Match[str]]:
    """The attributes at the start of a text."""
    at = 0
    while (word := _WORDS.match(text, at)) and word[1].upper() in _WANTED:
        yield word
        at = word.end()


def _kind(command: re.Match[str]) -> str:
    """What a command asks for."""
    word = command[1].upper()
    name = command[2].strip().strip("'").strip()
    if name != "*" or (word not in _OBJECTS and word not in _ANY_QUEUES):
        return PART
    limits = _limits(command[3])
    if limits is None:
        return PART
    types = {limits.pop(key) for key in _TYPES if key in limits}
    if limits or not types <= {"QCLUSTER"} or (word in _ANY_QUEUES and not types):
        return PART
    return _OBJECTS.get(word, "queue")


def _limits(text: str) -> dict[str, str] | None:
    """What a command leaves objects out by: its attributes with a value; None = not understood."""
    words = list(_words(text))
    if not _AROUND.match(text, words[-1].end() if words else 0):
        return None
    attributes = {x[1].upper(): (x[2] or "").strip().strip("'").strip().upper() for x in words}
    return {key: value for key, value in attributes.items() if value or key == "WHERE"}


def request_of(item: Mapping[str, object]) -> str:
    """The MQSC command that a request to the REST interface is; '' = it is none.

    Args:
        item: a JSON document, as it is posted to /admin/action/qmgr/{qmgrName}/mqsc.

    Source: MQ REST API, "POST /admin/action/qmgr/{qmgrName}/mqsc", request body.
    """
    parameters = item.get("parameters", {})
    if item.get("type") not in _REQUESTS or not isinstance(parameters, dict):
        return ""
    if item["type"] == "runCommand":
        return str(parameters.get("command", ""))
    limits = [f"{str(key).upper()}({value})" for key, value in parameters.items()]
    wanted = item.get("responseParameters", [])
    words = [str(x).upper() for x in wanted] if isinstance(wanted, list) else []
    head = f"{item.get('command')} {item.get('qualifier')}".upper()
    return " ".join([f"{head}({item.get('name', '')})", *limits, *words])


def _request_on(line: str) -> str:
    """The command of a request that stands on a line; '' = there is none."""
    try:
        item, _ = DECODER.raw_decode(line, line.index("{"))
    except json.JSONDecodeError:
        return ""
    return request_of(item) if isinstance(item, dict) else ""


# MERGED captures:
# Record what a file captures completely, so that "not there" differs from "not captured".


DUMP: Final = "DUMP"
SCRIPT: Final = "SCRIPT"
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
_DUMP_FILTER: Final = re.compile(
    r"""\s-(?:n\s*+(?!['"\\]?\*['"]?(?:\s|$))|t\s*+(?!all\b)|x\s*+(?!all\b|object\b))""",
    re.IGNORECASE,
)
_PIPED: Final = re.compile(r"\brunmqsc\b[^|]*+\|(?!\||\s*+(?:tee|cat|more|less)\b[^|]*$)")


def dump_capture(line: int, command: str) -> Captured:
    """Interpret the dmpmqcfg command in a dump's header."""
    return Captured(line, DUMP, whole=not _DUMP_FILTER.search(command))


class _Request(NamedTuple):
    """What a DISPLAY asks for."""

    subjects: Sequence[str] = ()
    by_name: bool = False
    by_filter: bool = False


def with_captures(events: Iterable[Event]) -> Iterator[Event]:
    """Add a `Captured` event where MQ answers an unfiltered DISPLAY, or refuses any.

    The objects of a filtered DISPLAY are marked as such.
    """
    request = _Request()
    awaited = in_session = False
    for event in events:
        yield _marked(event, request) if isinstance(event, DisplayObject) else event
        if isinstance(event, Script | Hint | OtherLine):
            if (asked := _request(event)) is not None:
                request, in_session = asked, isinstance(event, Script)
                awaited = bool(asked.subjects) and not (asked.by_name or asked.by_filter)
        elif isinstance(event, RefusedDisplay):
            awaited = False
            yield from (Captured(event.line, x, whole=False) for x in request.subjects)
        elif isinstance(event, SessionEnd) or (in_session and isinstance(event, SessionStart)):
            request, awaited = _Request(), False
        elif awaited and _answers(event, request.subjects[0]):
            awaited = False
            yield from (Captured(event.line, x, whole=True) for x in request.subjects)


def _marked(shown: DisplayObject, request: _Request) -> DisplayObject:
    # A name selects all instances of a queue or a queue manager, but only part of the topic tree.
    if request.by_filter or (request.by_name and shown.kind == "topic"):
        return replace(shown, filtered=FILTERED)
    return (
        replace(shown, filtered=BY_NAME) if request.by_name and shown.kind == "clusqmgr" else shown
    )


def _request(event: Script | Hint | OtherLine) -> _Request | None:
    """Return what a line asks for; None if it is not a command."""
    is_other_command = isinstance(event, Script) and not event.verb.startswith("DIS")
    display = None if is_other_command else display_on(event.text)
    if display is None:
        return None if isinstance(event, OtherLine) else _Request()
    word, name, limits = display
    word = _SYNONYMS.get(word, word)
    subjects: Sequence[str] = (word,) if word in KINDS else ()
    by_filter = limits is None or bool(_PIPED.search(event.text))
    for keyword, value in (limits or {}).items():
        if (word, keyword, value) in _BY_PARAMETER:
            subjects = _BY_PARAMETER[word, keyword, value]
        elif keyword != "DISTYPE" and value not in ("ALL", "LIVE"):
            by_filter = True
    return _Request(subjects, name != "*", by_filter)


def _answers(event: Event, subject: str) -> bool:
    if isinstance(event, DisplayObject):
        # The REST API's queue status can look like a queue.
        return event.kind == KINDS[subject] or (subject, event.kind) == ("QSTATUS", "queue")
    return isinstance(event, SkippedPiece) and event.what == NOTHING_FOUND


def capture_rows(
    state: TextState, unread: AbstractSet[str], *, has_rejects: bool
) -> Iterator[SourcedRow]:
    """Yield a file's rows of `captures`. A capture is not whole if part of it was rejected.

    Args:
        state: what the file contains for one queue manager.
        unread: the kinds of objects of which at least one was rejected.
        has_rejects: whether anything was rejected.
    """
    captured = dict(state.captured)
    dump = captured.pop(DUMP, None)
    kinds = {kind for kind, _ in state.objects}
    # dmpmqcfg writes the channels after the queues, so a dump without any was cut short.
    if dump and dump.whole and "channel" in kinds and not has_rejects:
        listed = [DUMP, "QUEUE", "CHANNEL", "TOPIC", *(["LISTENER"] if "listener" in kinds else [])]
        captured |= dict.fromkeys(listed, dump)
    for subject, event in captured.items():
        if not (event.whole and KINDS.get(subject) in unread):
            values = {"qmgr": state.qmgr, "subject": subject, "whole": event.whole}
            yield SourcedRow("captures", values, state.source, event.line)
