"""The end state of one queue manager's objects after a text's commands and displays."""

import re
from collections.abc import Iterable
from dataclasses import replace
from typing import Final

from clwl_spark.mq.attributes import KEYWORDS
from clwl_spark.mq.read import other_attributes, values
from clwl_spark.mq.read.authorities import displayed
from clwl_spark.mq.read.changes import carry_out
from clwl_spark.mq.read.channel_rules import displayed_rule
from clwl_spark.mq.read.display_commands import listed_queue_types
from clwl_spark.mq.read.keywords import EVERY_KEYWORD, OTHER_OBJECTS, SHOWN
from clwl_spark.mq.read.mqsc import command_words
from clwl_spark.mq.read.naming import Section
from clwl_spark.mq.read.needless import OPERATING, action_of
from clwl_spark.mq.read.records import (
    GROUP_MEMBER,
    IN_PART,
    SHOWN_TEXT,
    Attributes,
    Captured,
    CommandFailure,
    Definition,
    DisplayObject,
    Event,
    PieceRefusedError,
    RefusedDisplay,
    Reject,
    Script,
    TextState,
)
from clwl_spark.mq.read.unknown_attributes import misspelling_of

NAME_KEYS: Final = {
    "queue": ("QUEUE",),
    "channel": ("CHANNEL",),
    "namelist": ("NAMELIST",),
    "listener": ("LISTENER",),
    "topic": ("TOPIC",),
    "sub": ("SUB", "SUBID"),
}
"""Kind -> the attributes that may hold an object's name; the first that is not blank counts."""

_SUBTYPE_KEYS: Final = {"queue": "TYPE", "channel": "CHLTYPE"}
_NAME: Final = re.compile(r"[A-Za-z0-9._/%]{1,48}")


def gather(
    sections: Iterable[Section], source: str, known: Iterable[TextState] = ()
) -> tuple[list[TextState], list[Reject]]:
    """Apply a text's sections in order, each to its queue manager.

    Args:
        sections: sections that name their queue manager.
        source: the text's name.
        known: what is known of some queue managers before the text; it is changed.

    Returns:
        One state per queue manager, in order of appearance, and the sections of which the name
        is none (a shell variable, for one).

    Source: CONTRACT, "What MQ's texts become", 6 (ALTER, DELETE, REPLACE, LIKE in order).
    """
    states = {state.qmgr: state for state in known}
    rejects: list[Reject] = []
    for section in sections:
        if not _NAME.fullmatch(section.qmgr):
            reason = (
                f"'{section.qmgr}' is not a valid queue manager name; its section of the file was "
                "skipped"
            )
            rejects.append(Reject(source, section.events[0].line, section.qmgr, reason))
            continue
        state = states.setdefault(section.qmgr, TextState(section.qmgr, source))
        dump = section.origin == "dump"
        refusals = (x for x in section.events if isinstance(x, RefusedDisplay) and x.table)
        state.refused.update({x.table: x.line for x in refusals})
        state.captured.update({x.subject: x for x in section.events if isinstance(x, Captured)})
        for event in _carried_out(section.events):
            try:
                if isinstance(event, Script):
                    _run(state, event, dump=dump)
                elif event.kind == GROUP_MEMBER:
                    name = event.attributes["QMNAME"]
                    member = states.setdefault(name, TextState(name, source))
                    _show_own(member, replace(event, kind="qmgr"))
                else:
                    _show(state, event)
            except PieceRefusedError as error:
                state.rejects.append(refuse(state.source, event, str(error)))
                if isinstance(event, DisplayObject):
                    state.unread.add(event.kind)
    return list(states.values()), rejects


def _run(state: TextState, script: Script, *, dump: bool) -> None:
    """Apply a command to the state, or record it if it changes no definition."""
    if action_of(script.text):
        state.actions.append(script)
    elif " ".join(command_words(script.text)) in OPERATING:
        state.operated.append(script)
    elif script.verb in ("DIS", "DISPLAY"):
        state.listed.update(listed_queue_types(script.text))
    else:
        carry_out(state, script, dump=dump)


def refuse(source: str, event: Script | DisplayObject, reason: str) -> Reject:
    """Make the reject of a command or a displayed object."""
    if isinstance(event, Script):
        text = event.text
    elif event.unread:
        text = event.unread
    else:
        text = " ".join(f"{key}({value})" for key, value in event.attributes.items())
    return Reject(source, event.line, text[:SHOWN_TEXT], reason)


def _carried_out(events: Iterable[Event]) -> list[Script | DisplayObject]:
    """Leave out the commands that MQ answered with an error, or with several."""
    accepted: list[Script | DisplayObject] = []
    last: Event | None = None
    for event in events:
        if isinstance(event, Script | DisplayObject):
            accepted.append(event)
            last = event
        elif isinstance(event, CommandFailure) and isinstance(last, Script):
            accepted.pop()
            last = None
    return accepted


_NOT_READ_ON: Final = (
    "expected KEYWORD(value) in the DISPLAY output; the rest of this object was skipped"
)
_NOTHING_BEHIND: Final = "this DISPLAY message is not followed by the object's attributes"


def _show(state: TextState, shown: DisplayObject) -> None:
    """Take a displayed object in: the queue manager's own into its state, others as a view."""
    if shown.unread:
        is_head = shown.unread.startswith("AMQ")
        raise PieceRefusedError(_NOTHING_BEHIND if is_head else _NOT_READ_ON)
    if shown.kind not in SHOWN:
        _refuse_unknown_type(shown)
        return
    if _is_handle(shown):
        return
    _note_unknown(state, shown)
    if shown.kind == "authrec":
        state.authorities.append(displayed(shown.attributes, shown.line))
        return
    if shown.kind == "chlauth":
        state.rules.append(displayed_rule(shown.attributes, shown.line))
        return
    if shown.kind == "apstatus":
        _show_application(state, shown)
        return
    _show_counts(state, shown)
    if _is_left_out(shown):
        return
    slim = replace(shown, attributes=_slim(shown.attributes))
    _drop_bad_count(state, slim)
    if shown.kind in ("clusqmgr", "status", "lsstatus") or slim.attributes.get("CLUSQMGR"):
        state.views.append(slim)
    else:
        subtype = shown.attributes.get(_SUBTYPE_KEYS.get(shown.kind, ""), "")
        slim.attributes.update(other_attributes.of_display(shown.kind, subtype, shown.attributes))
        _show_own(state, slim)


def _slim(shown: Attributes) -> Attributes:
    """The attributes that rows are made of, as a command would write them."""
    attributes = {key: value for key, value in shown.items() if key in values.USED}
    attributes |= values.trigger_of(shown)
    if "TARGQ" in attributes:
        attributes["TARGET"] = attributes.pop("TARGQ")
    if "NAMES" in attributes:
        # Shown names have no quotes, and their case is meant.
        names = [name.strip() for name in attributes["NAMES"].split(",")]
        attributes["NAMES"] = ",".join(f"'{name}'" for name in names)
    return attributes


def _refuse_unknown_type(shown: DisplayObject) -> None:
    """Refuse an object that MQ does not have; those that give no row are left out.

    Raises:
        PieceRefusedError: no object of MQ's has this attribute first.
    """
    first = next(iter(shown.attributes), "")
    if not shown.kind and first not in EVERY_KEYWORD and first not in OTHER_OBJECTS:
        reason = f"MQ has no object type {first}"
        raise PieceRefusedError(reason)


def _note_unknown(state: TextState, shown: DisplayObject) -> None:
    """Warn of unknown attributes and reject misspelt ones; the rest of the object is used."""
    for keyword in sorted({*shown.attributes} - EVERY_KEYWORD):
        if not shown.attributes[keyword]:
            continue
        if meant := misspelling_of(keyword, SHOWN[shown.kind]):
            reason = f"MQ has no attribute {keyword}; it may be a misspelling of {meant}{IN_PART}"
            state.rejects.append(refuse(state.source, shown, reason))
        else:
            state.unknown.setdefault(keyword, shown.line)


def _drop_bad_count(state: TextState, shown: DisplayObject) -> None:
    """Refuse a backlog that is no number; the status that it stands beside is used."""
    value = shown.attributes.get(values.BACKLOG, "")
    if not values.is_count(value):
        reason = f"{values.BACKLOG}({value}) is not a number{IN_PART}"
        state.rejects.append(refuse(state.source, shown, reason))
        del shown.attributes[values.BACKLOG]


def _show_counts(state: TextState, shown: DisplayObject) -> None:
    """Take in depth and handles, of the status of a queue or of a local queue itself."""
    if shown.kind not in ("queue", "qstatus") or shown.attributes.get("CLUSQMGR"):
        return
    names = ("QUEUE", "QSTATUS", *KEYWORDS["queue_status"].values())
    attributes = {x: shown.attributes[x] for x in names if x in shown.attributes}
    if any(attributes.get(x) for x in KEYWORDS["queue_status"].values()):
        state.views.append(DisplayObject(shown.line, "qstatus", attributes))


def _show_application(state: TextState, shown: DisplayObject) -> None:
    """Keep a record of DISPLAY APSTATUS, with the TYPE that releases before 9.2 do not print."""
    attributes = {**shown.attributes}
    is_local = not attributes.keys().isdisjoint({"CONNTAG", "MOVABLE", "IMMREASN"})
    of_type = "LOCAL" if is_local else "QMGR" if "QMNAME" in attributes else "APPL"
    if attributes.setdefault("TYPE", of_type) == "LOCAL" and not attributes.get("CONNTAG"):
        # Without a tag, all instances would have the same key and count as one.
        attributes["CONNTAG"] = f"#{len(state.views) + 1}"
    state.views.append(replace(shown, attributes=attributes))


def _is_handle(shown: DisplayObject) -> bool:
    """True where DISPLAY QSTATUS shows who has a queue open: a block each, and no count."""
    return shown.kind in ("queue", "qstatus") and shown.attributes.get("TYPE") == "HANDLE"


def _is_status_of_queue(shown: DisplayObject) -> bool:
    """True where DISPLAY QSTATUS shows it: some texts have it like a queue, of another TYPE."""
    return shown.kind == "qstatus" or (
        shown.kind == "queue" and shown.attributes.get("TYPE") == "QUEUE"
    )


def _is_left_out(shown: DisplayObject) -> bool:
    """True for the status of a queue, and for channels of clients."""
    if _is_status_of_queue(shown):
        return True
    return shown.attributes.get("CHLTYPE") == "CLNTCONN"


def _show_own(state: TextState, shown: DisplayObject) -> None:
    """Add a displayed definition to what is known of it."""
    attributes, kind = shown.attributes, shown.kind
    name = state.qmgr if kind == "qmgr" else _name(kind, attributes)
    subtype = attributes.get(_SUBTYPE_KEYS.get(kind, ""), "")
    old = state.objects.get((kind, name))
    if old and attributes.get("QSGDISP") == "GROUP" != old.attributes.get("QSGDISP"):
        # On z/OS a group definition is the master of copies; the copy is the object.
        return
    base = old.attributes if old and old.subtype == subtype else {}
    complete = old is not None and not old.shown and not old.implied
    state.objects[kind, name] = Definition(
        kind, subtype, name, {**base, **attributes}, shown.line, shown=not complete
    )


def _name(kind: str, attributes: Attributes) -> str:
    """The displayed object's name; a cluster's topic or queue must say whose it is."""
    name = next((attributes[key] for key in NAME_KEYS[kind] if attributes.get(key)), "")
    if not name or attributes.get("TYPE") in ("CLUSTER", "QCLUSTER"):
        reason = (
            f"the displayed {kind} has no name, or it is a cluster object without CLUSQMGR. Run "
            "the DISPLAY command again with ALL"
        )
        raise PieceRefusedError(reason)
    return name
