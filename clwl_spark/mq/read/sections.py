"""Group a file's statements by queue manager."""

import re
from collections.abc import Iterable, Sequence
from dataclasses import dataclass, replace
from typing import Final

from clwl_spark.errors import IngestError
from clwl_spark.mq.attributes import MESSAGE_CHANNEL_TYPES
from clwl_spark.mq.read.keywords import DEFINED, ENDS, OBJECTS, OTHER_OBJECTS, OTHER_VERBS, VERBS
from clwl_spark.mq.read.mqsc import changes_definitions, command_words, is_mqs_command
from clwl_spark.mq.read.records import (
    SHOWN_TEXT,
    BrokenPiece,
    Captured,
    CommandFailure,
    DisplayObject,
    Event,
    Hint,
    OtherLine,
    PieceRefusedError,
    RefusedDisplay,
    Reject,
    Script,
    SessionEnd,
    SessionStart,
    format_attributes,
)
from clwl_spark.mq.read.scan import opens_session
from clwl_spark.mq.read.values import USED

# MERGED naming:
# Whose text a section is: by its own words, its neighbours', or those around it.


@dataclass(frozen=True, slots=True)
class Section:
    """Consecutive events of one queue manager; origin '' where no line opens it.

    `hint` is what a shell's or prompt's words before it say, for texts that name nobody better.
    """

    qmgr: str
    origin: str
    events: tuple[Event, ...]
    terminator: str = ""
    hint: str = ""
    follows_end: bool = False
    """A call of runmqsc opens it, after the END of a session that was typed."""


def with_names(sections: Sequence[Section], source: str, observer: str | None) -> list[Section]:
    """Give every section its queue manager: its own, a neighbour's, else the observer.

    Args:
        sections: the sections of one text, in order.
        source: the text's name.
        observer: the queue manager of a text that names none.

    Returns:
        The sections that have commands or objects.

    Raises:
        IngestError: the text says something, but neither it nor `observer` names a queue manager.

    Source: CONTRACT, "What MQ's texts become", 1.
    """
    names = [section.qmgr or _own_receiver(section.events) for section in sections]
    variables = {x for x in names if "$" in x}
    if observer and len(variables) == 1 and variables == {*names} - {""}:  # runmqsc $QMGR
        names = [""] * len(names)
    # One name cannot stand for typed sessions with several queue managers.
    are_several = (
        any(x.follows_end for x in sections) and len({x.hint for x in sections} - {""}) > 1
    )
    if any(names) or not observer or are_several:
        names = [name or part.hint for name, part in zip(names, sections, strict=True)]
    fallback = next(filter(None, names), "") or observer or _hinted(sections)
    if not fallback:
        _refuse_nameless(sections, source)
        return []
    named: list[Section] = []
    for section, name in zip(sections, names, strict=True):
        fallback = name or fallback
        named.append(replace(section, qmgr=fallback))
    return list(filter(_has_content, named))


def _has_content(section: Section) -> bool:
    return any(
        isinstance(x, Script | DisplayObject | RefusedDisplay | Captured) for x in section.events
    )


def _refuse_nameless(sections: Iterable[Section], source: str) -> None:
    """Refuse a text that says something of a queue manager, but not of which.

    Raises:
        IngestError: it does.
    """
    if any(map(_says_something, sections)):
        message = (
            f"{source}: the file does not name its queue manager. Specify it with --observer, "
            "or add the output of DISPLAY QMGR. If each file or folder is named after its queue "
            "manager, use --observer '{stem}' or --observer '{folder}'"
        )
        raise IngestError(message)


def _says_something(section: Section) -> bool:
    """True where rows may come of a section, so that it matters whose text it is."""
    return any(
        (isinstance(event, DisplayObject) and event.kind not in ("", "qmstatus", "pubsub"))
        or (isinstance(event, Script) and is_mqs_command(event.text, changing=True))
        for event in section.events
        if not supplement(event)
    )


def supplement(event: Event) -> str:
    """Name a record that is skipped with a note if its queue manager is unknown; otherwise ''."""
    if isinstance(event, Script):
        word = command_words(event.text)[1]
        return {"LISTENER": "LISTENER", "LSTR": "LISTENER", "CHLAUTH": "CHLAUTH"}.get(word, "")
    if not isinstance(event, DisplayObject):
        return ""
    if event.kind == "status" and event.attributes.get("CHLTYPE") in MESSAGE_CHANNEL_TYPES:
        return f"{event.attributes['CHLTYPE']} channel status"
    is_supplement = event.kind in ("apstatus", "chlauth", "listener", "lsstatus")
    return f"{event.kind.upper()} output" if is_supplement else ""


def _own_receiver(events: Iterable[Event]) -> str:
    """The viewer of DISPLAY CLUSQMGR output: the one shown with its own CLUSRCVR."""
    names = {
        event.attributes.get("CLUSQMGR", "")
        for event in events
        if isinstance(event, DisplayObject)
        and event.kind == "clusqmgr"
        and event.attributes.get("DEFTYPE") == "CLUSRCVR"
    }
    return names.pop() if len(names) == 1 else ""


def _hinted(sections: Iterable[Section]) -> str:
    """The last resort: words around the text that all speak of the same queue manager.

    QMSTATUS and PUBSUB; then the command prefix of z/OS messages, by custom the queue manager's
    name.
    """
    events = [event for section in sections for event in section.events]
    hints: set[str] = set()
    systems: set[str] = set()
    for event in events:
        if not isinstance(event, DisplayObject):
            continue
        systems.add(event.system)
        if event.kind == "qmstatus" or event.attributes.get("TYPE") == "LOCAL":
            hints.add(event.attributes.get("QMNAME", ""))
    for names in (hints - {""}, systems - {""}):
        if len(names) == 1:
            return names.pop()
    return ""


# MERGED stray_lines:
# Lines that are neither a command nor output: noise, or a piece that was meant to be read.


_OBJECTS: Final = OBJECTS.keys() | OTHER_OBJECTS
_KEYWORDS: Final = frozenset().union(*DEFINED.values(), OBJECTS)
_FIRST_WORDS: Final = re.compile(r"[\s,]*([A-Za-z]\w*)(?:\s+([A-Za-z]\w*))?\s*\(")
_OF_QMGR: Final = re.compile(r"\s*([A-Za-z]+)\s+(QMGR)\s+[A-Z]+\s*\(", re.IGNORECASE)
_CHANGE: Final = re.compile(
    rf"(?:{'|'.join(VERBS)}|SET(?=\s+AUTHREC))[\W_]{{0,8}}"
    rf"(?:(?:{'|'.join(OBJECTS)})\s*+\([^()]*+|(?:QMGR|AUTHREC)\s++(?:[A-Z]++\s*+\(|[+-]\s*+$))",
    re.IGNORECASE,
)
"""The beginning of a command that changes rows, anywhere in a line."""
_OTHER_COMMAND: Final = re.compile(
    rf"\b(?:{'|'.join([*VERBS, *OTHER_VERBS])})\s++[A-Z]++(?:\s++[A-Z]++)?\s*+\(", re.IGNORECASE
)
_KEYWORD: Final = re.compile(r"\b[A-Z][A-Z0-9]++(?=\()")
_MEANINGFUL: Final = USED - {"QMNAME", "STATUS", "LISTENER", "PORT", "IPADDR", "CONTROL"}
"""Attributes that rows are made of. Those left out are also in the output of other programs."""
_ENDS_IN_VALUE: Final = re.compile(r'\)(?:\s++[A-Z]++)*+[\s+;|"-]*+$')
_COMMENT: Final = re.compile(r"\s*+(?:#|//\*|:\s*+\*)")


def unknown_lines(events: Sequence[Event], source: str) -> list[Reject]:
    """Refuse the lines of a script that no program would take.

    Shell lines, YAML around MQSC and prose are noise; a misspelt command and an attribute that no
    command goes on with are not. A text of nothing but noise is one reject.

    Args:
        events: the events of a text or of a part of it.
        source: the text's name.

    Source: CONTRACT, "What MQ's texts become", 8.
    """
    others = [event for event in events if isinstance(event, OtherLine)]
    if not any(map(_is_mqs, events)):
        alike = [event for event in others if _why(event.text)] or others
        reason = "not an MQSC command; expected an MQSC script, a dump, DISPLAY output or REST JSON"
        return unread_lines(events, source)[:1] or [_reject(source, x, reason) for x in alike[:1]]
    reasons = ((event, _why(event.text)) for event in others)
    return [_reject(source, event, reason) for event, reason in reasons if reason]


def unread_lines(events: Sequence[Event], source: str) -> list[Reject]:
    """Reject the lines of any file that contain a command or an attribute that was not read.

    A command that runmqsc echoes elsewhere in the file was read there. The syntax help that
    follows a failed command, and comments, are not reported.
    """
    echoed = {_change_in(x.text) for x in events if isinstance(x, Script) and x.number}
    rejects: list[Reject] = []
    is_explained = False
    for event in events:
        if isinstance(event, OtherLine | Hint):
            if _COMMENT.match(event.text):
                continue
            change = _change_in(event.text)
            if change:
                is_explained = change in echoed
                reason = "the command has other text around it; put it on a line of its own"
            else:
                reason = _why_attribute(event.text)
            if reason and not is_explained:
                rejects.append(_reject(source, event, reason))
        elif isinstance(event, CommandFailure):
            is_explained = True
        elif isinstance(event, DisplayObject | SessionStart | SessionEnd) or (
            isinstance(event, Script) and (event.number or not echoed)
        ):
            is_explained = False
    return rejects


def _change_in(line: str) -> str:
    """The verb and object of a changing command in a line, normalized; '' = there is none."""
    change = _CHANGE.search(line)
    return re.sub(r"[\W_]", "", change[0]).upper() if change else ""


def _why_attribute(line: str) -> str:
    """The reason to report a line of attributes; '' = it is noise."""
    if _MEANINGFUL.isdisjoint(_KEYWORD.findall(line)):
        return ""
    if not _ENDS_IN_VALUE.search(line) or _OTHER_COMMAND.search(line):
        return ""
    return "this attribute is outside any command or displayed object; remove the text before it"


def _is_mqs(event: Event) -> bool:
    """True where an event is part of something that MQ reads or prints."""
    if isinstance(event, Script):
        return is_mqs_command(event.text)
    return not isinstance(event, OtherLine | BrokenPiece | Hint)


def _why(line: str) -> str:
    """Why a line was meant to be read but cannot be; '' = it is noise."""
    words = _FIRST_WORDS.match(line) or _OF_QMGR.match(line)
    if words is None:
        return ""
    if words[2] and words[2].upper() in _OBJECTS:
        return f"not an MQSC command: MQ has no verb {words[1]}"
    if not words[2] and words[1].upper() in _KEYWORDS:
        return (
            "not an MQSC command: this is an attribute, but the previous line does not end with "
            "+ or -"
        )
    return ""


def _reject(source: str, event: OtherLine | Hint | Script, reason: str) -> Reject:
    return Reject(source, event.line, event.text.strip()[:SHOWN_TEXT], reason)


def unknown_types(events: Sequence[Event], source: str) -> list[Reject]:
    """Refuse the commands about objects that MQ does not have, of a text that has no others."""
    rejects: list[Reject] = []
    for event in events:
        if isinstance(event, Script):
            try:
                changes_definitions(event.text)
            except PieceRefusedError as error:
                rejects.append(_reject(source, event, str(error)))
    return rejects


# MERGED sections:
# Events grouped by queue manager, and what is no part of any of its texts.


RUNS: Final = frozenset({"session", "here"})
"""Openings that start another run of runmqsc, where text behind an END counts again."""


def read_sections(
    events: Sequence[Event], source: str, observer: str | None
) -> tuple[list[Section], list[Reject]]:
    """Group a text's events by the queue manager whose text it is.

    Args:
        events: the events of one text.
        source: its name, for rejects.
        observer: the queue manager of a text that names none.

    Returns:
        Sections that all name their queue manager, and the lines that no program would take.

    Raises:
        IngestError: the text says something, but neither it nor `observer` names a queue manager.

    Source: CONTRACT, "What MQ's texts become", 1 and 6.
    """
    broken = [
        Reject(source, event.line, event.text[:SHOWN_TEXT], event.reason)
        for event in events
        if isinstance(event, BrokenPiece)
    ]
    sections, rejects = _without_prose(_split(events), source)
    sections, ignored = _until_end(sections)
    named = with_names(sections, source, observer)
    untold = [] if named else unknown_types(events, source)
    if ignored:
        reason = (
            f"{len(ignored):,} command(s) or object(s) after END were ignored; remove the END to "
            "include them"
        )
        first = ignored[0]
        text = first.text if isinstance(first, Script) else format_attributes(first.attributes)
        rejects.append(Reject(source, first.line, text[:SHOWN_TEXT], reason))
    if named or not rejects:
        reported = {reject.line for reject in rejects}
        rejects += [x for x in unread_lines(events, source) if x.line not in reported]
    return named, [*broken, *rejects, *untold]


def _split(events: Iterable[Event]) -> list[Section]:
    """Start a section at every opening, at a session's end and where runmqsc counts anew."""
    sections: list[Section] = []
    current = Section("", "", ())
    pending: list[Event] = []
    number, is_ended = 0, False
    for event in events:
        following = _reopened(current, event) if is_ended else None
        following = following or _following(current, event, number)
        if following is not None:
            sections.append(replace(current, events=tuple(pending)))
            current, pending, number = following, [], 0
            is_ended = is_ended and not (following.follows_end or following.origin in RUNS)
        if isinstance(event, Script):
            number = event.number or number
            is_ended = is_ended or (event.verb.rstrip(";") in ENDS and not event.number)
        if isinstance(event, DisplayObject) and event.kind == "qmgr" and not current.qmgr:
            current = replace(current, qmgr=event.attributes.get("QMNAME", ""))
        pending.append(event)
    sections.append(replace(current, events=tuple(pending)))
    return [section for section in sections if section.events]


def _reopened(current: Section, event: Event) -> Section | None:
    """The section that a call of runmqsc starts after a typed END."""
    if not isinstance(event, Hint | OtherLine) or not opens_session(event.text):
        return None
    if isinstance(event, Hint):
        return Section("", "", (), hint=event.qmgr, follows_end=True)
    # The default queue manager need not be the one that the previous session named.
    return None if current.hint or current.qmgr else Section("", "", (), follows_end=True)


def _following(current: Section, event: Event, number: int) -> Section | None:
    """The section that this event starts, if it starts one."""
    if isinstance(event, SessionStart):
        return Section(event.qmgr, event.origin, (), event.terminator)
    if isinstance(event, Script):
        return Section("", "", ()) if 0 < event.number <= number else None
    if isinstance(event, DisplayObject):
        return _of_another(current, event)
    if current.origin in RUNS:
        return Section("", "", ()) if _ends(current, event) else None
    if isinstance(event, Hint) and event.qmgr != current.hint:
        return Section("", "", (), hint=event.qmgr)
    return None


def _of_another(current: Section, shown: DisplayObject) -> Section | None:
    """The section that DISPLAY QMGR starts where it shows another queue manager."""
    name = shown.attributes.get("QMNAME", current.qmgr) if shown.kind == "qmgr" else current.qmgr
    return Section(name, "shown", ()) if current.qmgr and name != current.qmgr else None


def _ends(run: Section, event: Event) -> bool:
    """True where a run of runmqsc ends: by its closing words, or with its here-document."""
    if isinstance(event, OtherLine):
        return bool(run.terminator) and event.text.strip() == run.terminator
    return isinstance(event, SessionEnd)


def _without_prose(sections: list[Section], source: str) -> tuple[list[Section], list[Reject]]:
    """Drop what stands around sessions in logs and documents; refuse unknown lines of scripts."""
    events = [event for section in sections for event in section.events]
    echoed = any(isinstance(event, Script) and event.number for event in events)
    if not (echoed or _is_log(sections, events)):
        return sections, unknown_lines(events, source)
    cleaned: list[Section] = []
    rejects: list[Reject] = []
    for section in sections:
        # runmqsc echoes each typed command, so the typed copy is dropped.
        typed = _typed(section) if echoed else []
        cleaned.append(replace(section, events=_without(section.events, typed)))
        rejects.extend(_typed_in_prose(section, typed, source))
        if section.origin in ("here", "dump"):
            rejects.extend(unknown_lines(section.events, source))
    return cleaned, rejects


def _is_log(sections: Iterable[Section], events: Iterable[Event]) -> bool:
    """True where a text shows objects, or runs of runmqsc."""
    runs = any(section.origin in RUNS for section in sections)
    return runs or any(isinstance(event, DisplayObject) for event in events)


def _typed(section: Section) -> list[Script]:
    """Commands without an echo, in a session or among other text."""
    prose = not section.origin and any(
        isinstance(event, OtherLine | Hint) for event in section.events
    )
    if section.origin != "session" and not prose:
        return []
    return [event for event in section.events if isinstance(event, Script) and not event.number]


def _without(events: Sequence[Event], dropped: Sequence[Event]) -> tuple[Event, ...]:
    lines = {event.line for event in dropped}
    return tuple(event for event in events if event.line not in lines)


def _typed_in_prose(section: Section, typed: Sequence[Script], source: str) -> list[Reject]:
    """One reject for the commands that stand among other text, outside any session."""
    commands = [script for script in typed if is_mqs_command(script.text)]
    if section.origin or not commands:
        return []
    first = commands[0]
    reason = (
        f"{len(commands)} command(s) were ignored because they are mixed with other text outside "
        "a runmqsc session. To apply them, put them in a file of their own"
    )
    return [Reject(source, first.line, first.text[:SHOWN_TEXT], reason)]


def _until_end(sections: Sequence[Section]) -> tuple[list[Section], list[Script | DisplayObject]]:
    """Cut off what follows an END, up to the next run of runmqsc, and return what that loses."""
    trimmed: list[Section] = []
    cut: list[Event] = []
    ended = False
    for section in sections:
        ended = ended and section.origin not in RUNS and not section.follows_end
        if ended:
            cut += section.events
            continue
        events = list(section.events)
        for index, event in enumerate(events):
            if isinstance(event, Script) and event.verb.rstrip(";") in ENDS:
                cut += events[index:]
                del events[index:]
                ended = not event.number
                break
        trimmed.append(replace(section, events=tuple(events)))
    return trimmed, [
        x
        for x in cut
        if isinstance(x, DisplayObject)
        or (isinstance(x, Script) and is_mqs_command(x.text, changing=True))
    ]
