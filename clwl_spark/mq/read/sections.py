"""Group a file's statements by queue manager, and reject stray lines that were meant as MQSC.

Source: CONTRACT, 1, 6 and 8.
"""

import re
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass, replace
from itertools import chain, takewhile
from typing import Final, TypeGuard

from clwl_spark.errors import IngestError
from clwl_spark.mq.attributes import MESSAGE_CHANNEL_TYPES
from clwl_spark.mq.read.keywords import (
    ABBREVIATIONS,
    DEFINED,
    ENDS,
    OBJECTS,
    OTHER_OBJECTS,
    OTHER_VERBS,
    VERBS,
)
from clwl_spark.mq.read.mqsc import changes_definitions, is_mqsc_command, verb_and_object_type
from clwl_spark.mq.read.records import (
    MAX_REJECT_TEXT,
    Captured,
    CommandFailure,
    DisplayObject,
    Event,
    OtherLine,
    QmgrHint,
    RefusedDisplay,
    Reject,
    ScriptCommand,
    SessionEnd,
    SessionStart,
    StatementError,
    UnreadableText,
    format_attributes,
    has_event,
    hash_of_record,
    of_type,
)
from clwl_spark.mq.read.scan import opens_session
from clwl_spark.mq.read.values import USED
from clwl_spark.mq.text.lists import only_name


@dataclass(frozen=True, slots=True)
class Section:
    """Consecutive events of one queue manager. `origin` is '' if no line opens the section.

    `hint` is the queue manager in a preceding shell command or prompt.

    The origin "session" is runmqsc's opening line, "here" a here-document or piped MQSC, and
    "shown" the output of DISPLAY QMGR. The others are "dump", "zos" and "json". `terminator` is the
    word that ends a here-document.
    """

    qmgr: str
    origin: str
    events: tuple[Event, ...]
    terminator: str = ""
    hint: str = ""
    follows_end: bool = False
    """A call of runmqsc opens it, after the END of a session that was typed."""


def assign_qmgrs(sections: Sequence[Section], source: str, observer: str | None) -> list[Section]:
    """Give each section of a file its queue manager, and drop those without MQ content.

    A section that names none gets its hint, or the queue manager of the previous section. At the
    start of the file, it gets the first name in the file. `observer` is used if the file names
    none. Raise `IngestError` if the file has objects to store, but no name can be found.
    """
    names = _section_names(sections, observer)
    current_qmgr = next(filter(None, names), "") or observer or _qmgr_from_output(sections)
    if not current_qmgr:
        if any(map(_may_give_rows, sections)):
            raise IngestError(
                f"{source}: the file does not name its queue manager. Specify it with --observer, "
                "or add the output of DISPLAY QMGR. If each file or folder is named after its "
                "queue manager, use --observer '{stem}' or --observer '{folder}'"
            )
        return []
    assigned: list[Section] = []
    for section, name in zip(sections, names, strict=True):
        current_qmgr = name or current_qmgr
        if has_event(section.events, ScriptCommand, DisplayObject, RefusedDisplay, Captured):
            assigned.append(replace(section, qmgr=current_qmgr))
    return assigned


def _section_names(sections: Sequence[Section], observer: str | None) -> list[str]:
    """Return the queue manager that each section states or hints at; '' if there is none.

    `observer` is the user's --observer. Where it applies, the names are '', and the caller uses it.
    """
    names = [section.qmgr or _qmgr_from_clusrcvr(section.events) for section in sections]
    stated = set(names) - {""}
    # `observer` is used if there is no name, or only a shell variable, as in `runmqsc $QMGR`.
    is_one_variable = len(stated) == 1 and "$" in min(stated)
    if observer and (not stated or is_one_variable):
        names = [""] * len(names)
        # It also overrides names from shell lines, unless those show several queue managers.
        hints = {section.hint for section in sections} - {""}
        if len(hints) <= 1 or not any(section.follows_end for section in sections):
            return names
    return [name or section.hint for name, section in zip(names, sections, strict=True)]


def _may_give_rows(section: Section) -> bool:
    """Return whether part of a file changes or displays objects that need a known queue manager."""
    # Objects of an unknown kind (''), and the output of DISPLAY QMSTATUS and PUBSUB, give no rows.
    # Supplements, such as listeners, can be skipped if their queue manager is unknown.
    return any(
        (isinstance(event, DisplayObject) and event.kind not in ("", "qmstatus", "pubsub"))
        or (isinstance(event, ScriptCommand) and is_mqsc_command(event.text, changing=True))
        for event in section.events
        if not describe_supplement(event)
    )


def describe_supplement(event: Event) -> str:
    """Name the type of a record that is optional, such as a listener or CHLAUTH rule; else ''.

    Such a record is skipped with a note if its queue manager is unknown.
    """
    if isinstance(event, ScriptCommand):
        _, word = verb_and_object_type(event.text)
        word = ABBREVIATIONS.get(word, word)
        return word if word in ("LISTENER", "CHLAUTH", "PROCESS") else ""
    if not isinstance(event, DisplayObject):
        return ""
    if event.kind == "status" and event.attributes.get("CHLTYPE") in MESSAGE_CHANNEL_TYPES:
        return f"{event.attributes['CHLTYPE']} channel status"
    is_supplement = event.kind in ("apstatus", "chlauth", "listener", "lsstatus")
    return f"{event.kind.upper()} output" if is_supplement else ""


def _qmgr_from_clusrcvr(events: Iterable[Event]) -> str:
    """Return the queue manager that ran DISPLAY CLUSQMGR: the one with DEFTYPE(CLUSRCVR), or ''."""
    names = {
        event.attributes.get("CLUSQMGR", "")
        for event in of_type(events, DisplayObject)
        if event.kind == "clusqmgr" and event.attributes.get("DEFTYPE") == "CLUSRCVR"
    }
    return only_name(names)


def _qmgr_from_output(sections: Iterable[Section]) -> str:
    """Infer the queue manager from DISPLAY QMSTATUS or PUBSUB, else from z/OS command prefixes.

    By custom, the prefix is the queue manager's name. Return '' unless there is exactly one.
    """
    events = chain.from_iterable(section.events for section in sections)
    displayed_names: set[str] = set()
    command_prefixes: set[str] = set()
    for event in of_type(events, DisplayObject):
        command_prefixes.add(event.system)
        # DISPLAY PUBSUB also names parents and children. TYPE(LOCAL) is the queue manager itself.
        if event.kind == "qmstatus" or event.attributes.get("TYPE") == "LOCAL":
            displayed_names.add(event.attributes.get("QMNAME", ""))
    return only_name(displayed_names - {""}) or only_name(command_prefixes - {""})


_OBJECTS: Final = OBJECTS.keys() | OTHER_OBJECTS
_KEYWORDS: Final = frozenset().union(*DEFINED.values(), OBJECTS)
_FIRST_WORDS: Final = re.compile(r"[\s,]*([A-Za-z]\w*)(?:\s+([A-Za-z]\w*))?\s*\(")
_QMGR_COMMAND: Final = re.compile(r"\s*([A-Za-z]+)\s+(QMGR)\s+[A-Z]+\s*\(", re.IGNORECASE)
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
_ENDS_IN_VALUE: Final = re.compile(r'\)(?>(?:\s++[A-Z]++)*)[\s+;|"-]*+$')
_COMMENT: Final = re.compile(r"\s*+(?:#|//\*|:\s*+\*)")
_MQ_MESSAGE: Final = re.compile(r"\b(?:AMQ\d{4}|CSQ\w\d{3})|Process\(", re.IGNORECASE)
_SURROUNDED_COMMAND: Final = "the command has other text around it; put it on a line of its own"


def reject_unknown_lines(events: Sequence[Event], source: str) -> list[Reject]:
    """Return rejects for misspelt commands, and for attributes that continue no command.

    Shell lines, YAML and prose are ignored. However, a file with no MQ content at all gives one
    reject, for the line that looks most like MQSC.
    """
    other_lines = of_type(events, OtherLine)
    strays = [event for event in other_lines if _stray_line_reason(event.text)]
    if not any(map(_is_mq_content, events)):
        most_like_mqsc = strays or other_lines
        reason = "not an MQSC command; expected an MQSC script, a dump, DISPLAY output or REST JSON"
        # A command with other text around it has a more specific reason, so that is tried first.
        return reject_unread_lines(events, source)[:1] or [
            _line_reject(source, event, reason)
            if strays or _MQ_MESSAGE.search(event.text)
            # Any file can end up among the dumps, such as an export of payments.
            else Reject(source, event.line, hash_of_record(event.text), reason)
            for event in most_like_mqsc[:1]
        ]
    return [_line_reject(source, event, _stray_line_reason(event.text)) for event in strays]


def reject_unread_lines(events: Sequence[Event], source: str) -> list[Reject]:
    """Return rejects for lines with an MQSC command or attribute that the parser did not pick up.

    A command that runmqsc echoes elsewhere in the file was read there. The syntax help that
    follows a failed command, and comments, are not reported.
    """
    rejects: list[Reject] = []
    for line in _unexplained_lines(events):
        has_command = _CHANGE.search(line.text)
        reason = _SURROUNDED_COMMAND if has_command else _stray_attribute_reason(line.text)
        if reason:
            rejects.append(_line_reject(source, line, reason))
    return rejects


def _unexplained_lines(events: Sequence[Event]) -> Iterator[OtherLine | QmgrHint]:
    """Yield the lines that the parser did not understand, and that may hide unread MQSC.

    Comments and MQ's syntax help are left out. So is a typed command that runmqsc echoed, because
    its echo was read.
    """
    echoed_changes = {_normalized_change(event.text) for event in events if _is_echo(event)}
    is_explained = False  # This holds until the next statement, to cover continuation lines.
    for event in events:
        if isinstance(event, CommandFailure):
            is_explained = True  # MQ's syntax help follows.
        elif _starts_statement(event, has_echoes=bool(echoed_changes)):
            is_explained = False
        elif isinstance(event, OtherLine | QmgrHint) and not _COMMENT.match(event.text):
            change = _normalized_change(event.text)
            if change:
                is_explained = change in echoed_changes
            if not is_explained:
                yield event


def _is_echo(event: Event) -> TypeGuard[ScriptCommand]:
    return isinstance(event, ScriptCommand) and bool(event.number)


def _starts_statement(event: Event, *, has_echoes: bool) -> bool:
    """Return whether an event is a new command, a displayed object or the boundary of a session."""
    if isinstance(event, ScriptCommand):
        # MQ's syntax help has lines that look like commands, but only an echo has a number.
        return bool(event.number) or not has_echoes
    return isinstance(event, DisplayObject | SessionStart | SessionEnd)


def _normalized_change(line: str) -> str:
    """Return a key for comparing the command in a line with its echo; '' if there is none.

    For example, `$ define qlocal('A.B')` gives "DEFINEQLOCALAB". Only commands that change
    definitions have a key.
    """
    change = _CHANGE.search(line)
    return re.sub(r"[\W_]", "", change[0]).upper() if change else ""


def _stray_attribute_reason(line: str) -> str:
    """Return why a line of attributes outside any command is rejected; '' = ignore it."""
    affects_a_row = not _MEANINGFUL.isdisjoint(_KEYWORD.findall(line))
    # Ignore prose that merely mentions an attribute, and commands such as DISPLAY.
    if not affects_a_row or not _ENDS_IN_VALUE.search(line) or _OTHER_COMMAND.search(line):
        return ""
    return "this attribute is outside any command or displayed object; remove the text before it"


def _is_mq_content(event: Event) -> bool:
    if isinstance(event, ScriptCommand):
        return is_mqsc_command(event.text)
    return not isinstance(event, OtherLine | UnreadableText | QmgrHint)


def _stray_line_reason(line: str) -> str:
    """Return why a line that looks like MQSC is not a valid command; '' = ignore it."""
    match = _FIRST_WORDS.match(line) or _QMGR_COMMAND.match(line)
    if match is None:
        return ""
    first_word, second_word = match.groups()
    # As in `DEFNE QLOCAL(A)`.
    if second_word and second_word.upper() in _OBJECTS:
        return f"not an MQSC command: MQ has no verb {first_word}"
    # As in `CLUSTER(CL1)` on a line of its own.
    if not second_word and first_word.upper() in _KEYWORDS:
        return (
            "not an MQSC command: this is an attribute, but the previous line does not end with "
            "+ or -"
        )
    return ""


def _line_reject(source: str, event: OtherLine | QmgrHint | ScriptCommand, reason: str) -> Reject:
    return Reject(source, event.line, event.text.strip()[:MAX_REJECT_TEXT], reason)


def reject_unknown_types(events: Sequence[Event], source: str) -> list[Reject]:
    rejects: list[Reject] = []
    for script in of_type(events, ScriptCommand):
        try:
            # The call is made only for its error, which it raises for an unknown object type.
            changes_definitions(script.text)
        except StatementError as error:
            rejects.append(_line_reject(source, script, str(error)))
    return rejects


RUNS: Final = frozenset({"session", "here"})
"""The origins of sections that start a new run of runmqsc, which cancels an earlier END."""


def read_sections(
    events: Sequence[Event], source: str, observer: str | None
) -> tuple[list[Section], list[Reject]]:
    """Split a file's parsed commands and output by queue manager; also return the rejects.

    `observer` is the queue manager of a file that names none. Without it, such a file raises
    `IngestError` if it has objects to store.
    """
    unreadable = [
        Reject(source, event.line, event.text[:MAX_REJECT_TEXT], event.reason)
        for event in of_type(events, UnreadableText)
    ]
    # Commands that were only typed or quoted in a transcript are dropped, as are those after END.
    sections, rejects = _without_prose(events, source)
    sections, after_end = _cut_after_end(sections)
    assigned = assign_qmgrs(sections, source, observer)
    # Commands in assigned sections are checked later, when they are applied.
    bad_types = [] if assigned else reject_unknown_types(events, source)
    if after_end:
        reason = (
            f"{len(after_end):,} command(s) or object(s) after END were ignored; remove the END to "
            "include them"
        )
        first = after_end[0]
        text = (
            first.text if isinstance(first, ScriptCommand) else format_attributes(first.attributes)
        )
        rejects.append(Reject(source, first.line, text[:MAX_REJECT_TEXT], reason))
    # A file without any section needs no further rejects if it already has one. Otherwise report
    # the MQSC that was not picked up, once per line.
    if assigned or not rejects:
        reported = {reject.line for reject in rejects}
        rejects += [
            reject for reject in reject_unread_lines(events, source) if reject.line not in reported
        ]
    return assigned, [*unreadable, *rejects, *bad_types]


def _is_end(event: Event) -> bool:
    return isinstance(event, ScriptCommand) and event.verb.rstrip(";") in ENDS


def _restarts_runmqsc(section: Section) -> bool:
    return section.follows_end or section.origin in RUNS


def _split_into_sections(events: Iterable[Event]) -> list[Section]:
    """Split parsed MQSC and output at runmqsc session boundaries and changes of queue manager."""
    sections = []
    current = Section("", "", ())
    collected: list[Event] = []
    last_echo_number = 0
    is_ended = False  # A typed END, unlike an echoed one, holds until runmqsc restarts.
    for event in events:
        following = _section_after_end(current, event) if is_ended else None
        following = following or _section_started_by(current, event, last_echo_number)
        if following:
            sections.append(replace(current, events=tuple(collected)))
            current = following
            collected = []
            last_echo_number = 0
            is_ended = is_ended and not _restarts_runmqsc(following)
        collected.append(event)
        # Echo numbers and a typed END are tracked, because they show where the next session starts.
        if _is_echo(event):
            last_echo_number = event.number
        elif isinstance(event, ScriptCommand):
            is_ended |= _is_end(event)
        # DISPLAY QMGR names the queue manager of a section that has none yet.
        elif isinstance(event, DisplayObject) and event.kind == "qmgr" and not current.qmgr:
            current = replace(current, qmgr=event.attributes.get("QMNAME", ""))
    sections.append(replace(current, events=tuple(collected)))
    return [section for section in sections if section.events]


def _section_after_end(current: Section, event: Event) -> Section | None:
    """Return a new section if this line starts runmqsc again after an END; otherwise None."""
    if not isinstance(event, QmgrHint | OtherLine) or not opens_session(event.text):
        return None
    if isinstance(event, QmgrHint):
        return Section("", "", (), hint=event.qmgr, follows_end=True)
    # This call names no queue manager, so it opens the default one. A section without a name would
    # inherit the previous session's, which may be wrong, so start none in that case.
    return None if current.hint or current.qmgr else Section("", "", (), follows_end=True)


def _section_started_by(current: Section, event: Event, number: int) -> Section | None:
    """Return a new section if the session or the queue manager changes at this event.

    Return None if `current` continues. `number` is that of the last command that runmqsc echoed in
    the current section.
    """
    if isinstance(event, SessionStart):
        return Section(event.qmgr, event.origin, (), event.terminator)
    if isinstance(event, ScriptCommand):
        # Echoed commands are numbered from 1, so a number that does not rise means a new session.
        return Section("", "", ()) if 0 < event.number <= number else None
    if isinstance(event, DisplayObject):
        name = event.attributes.get("QMNAME", current.qmgr)
        is_other = event.kind == "qmgr" and current.qmgr not in ("", name)
        return Section(name, "shown", ()) if is_other else None
    # Inside a run of runmqsc, hints are ignored, and only the run's end starts a new section.
    if current.origin in RUNS:
        return Section("", "", ()) if _ends_run(current, event) else None
    if isinstance(event, QmgrHint) and event.qmgr != current.hint:
        return Section("", "", (), hint=event.qmgr)
    return None


def _ends_run(run: Section, event: Event) -> bool:
    if isinstance(event, OtherLine):
        return bool(run.terminator) and event.text.strip() == run.terminator
    return isinstance(event, SessionEnd)


def _without_prose(events: Sequence[Event], source: str) -> tuple[list[Section], list[Reject]]:
    """Return the sections with only the commands that runmqsc ran, and rejects for stray MQSC.

    A transcript of a terminal can show a command twice: as it was typed, and as runmqsc echoed it.
    Only the echo counts. The rejects are for MQSC that is misspelt or outside any session.
    """
    sections = _split_into_sections(events)
    has_echoes = any(map(_is_echo, events))
    has_runs = any(section.origin in RUNS for section in sections)
    if not (has_echoes or has_runs or has_event(events, DisplayObject)):  # It is a plain script.
        return sections, reject_unknown_lines(events, source)
    cleaned: list[Section] = []
    rejects: list[Reject] = []
    for section in sections:
        # Commands that were typed in a session, or are quoted in prose, are dropped. Those in a
        # dump, a here-document or a plain script count without an echo.
        is_prose = not section.origin and has_event(section.events, OtherLine, QmgrHint)
        typed = []
        if has_echoes and (section.origin == "session" or is_prose):
            typed = [each for each in of_type(section.events, ScriptCommand) if not each.number]
        dropped = {script.line for script in typed}
        kept = tuple(event for event in section.events if event.line not in dropped)
        cleaned.append(replace(section, events=kept))

        if is_prose and (commands := [each for each in typed if is_mqsc_command(each.text)]):
            reason = (
                f"{len(commands)} command(s) were ignored because they are mixed with other text "
                "outside a runmqsc session. To apply them, put them in a file of their own"
            )
            first = commands[0]
            rejects.append(Reject(source, first.line, first.text[:MAX_REJECT_TEXT], reason))
        if section.origin in ("here", "dump"):  # A here-document or a dump holds only MQSC.
            rejects.extend(reject_unknown_lines(section.events, source))
    return cleaned, rejects


def _cut_after_end(
    sections: Sequence[Section],
) -> tuple[list[Section], list[ScriptCommand | DisplayObject]]:
    """Drop everything between an MQSC END and the next start of runmqsc.

    Return the remaining sections, and the definitions and displayed objects that were dropped.
    """
    trimmed: list[Section] = []
    dropped_events: list[Event] = []
    ended = False
    for section in sections:
        if ended and not _restarts_runmqsc(section):
            dropped_events += section.events
            continue
        kept = tuple(takewhile(lambda event: not _is_end(event), section.events))
        from_end = section.events[len(kept) :]
        trimmed.append(replace(section, events=kept))
        dropped_events += from_end
        # An echoed END ends only its own section. One in a script also covers later ones.
        ended = bool(from_end) and not _is_echo(from_end[0])
    return trimmed, list(filter(_is_change_or_object, dropped_events))


def _is_change_or_object(event: Event) -> TypeGuard[ScriptCommand | DisplayObject]:
    is_change = isinstance(event, ScriptCommand) and is_mqsc_command(event.text, changing=True)
    return is_change or isinstance(event, DisplayObject)
