"""Record what a file captures completely, so that "not there" differs from "not captured"."""

import re
from collections.abc import Iterable, Iterator, Sequence
from collections.abc import Set as AbstractSet
from dataclasses import replace
from typing import Final, NamedTuple

from clwl_spark.mq.read.display_commands import display_on
from clwl_spark.mq.read.records import (
    BY_NAME,
    FILTERED,
    NOTHING_FOUND,
    Captured,
    DisplayObject,
    Event,
    Hint,
    OtherLine,
    RefusedDisplay,
    Row,
    Script,
    SessionEnd,
    SessionStart,
    SkippedPiece,
    TextState,
)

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


def capture_rows(state: TextState, unread: AbstractSet[str], *, has_rejects: bool) -> Iterator[Row]:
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
            yield Row("captures", values, state.source, event.line)
