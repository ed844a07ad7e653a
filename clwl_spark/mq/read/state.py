"""Apply a file's commands and displays to one queue manager's objects."""

import re
from collections import Counter
from collections.abc import Iterable, Sequence
from dataclasses import replace
from typing import Final

from clwl_spark.mq.attributes import KEYWORDS, STORED_CHANNEL_TYPES, TABLE_OF
from clwl_spark.mq.read import values
from clwl_spark.mq.read.captures import listed_queue_types
from clwl_spark.mq.read.deployments import is_qmgr_name
from clwl_spark.mq.read.keywords import (
    BASE_TOPIC,
    DEFAULT_OBJECTS,
    ENDS,
    EVERY_KEYWORD,
    OBJECTS,
    OTHER_OBJECTS,
    SHOWN,
    VERBS,
)
from clwl_spark.mq.read.mqsc import (
    Command,
    changes_definitions,
    check_complete,
    command_words,
    parse,
)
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
    Key,
    PieceRefusedError,
    RefusedDisplay,
    Reject,
    Script,
    SkippedPiece,
    TextState,
    format_attributes,
)
from clwl_spark.mq.read.rows import no_namelist
from clwl_spark.mq.read.sections import Section
from clwl_spark.mq.read.security import (
    commanded,
    commanded_rule,
    deleted_with,
    displayed,
    displayed_rule,
    is_authority_command,
    is_rule_command,
)
from clwl_spark.mq.read.values import interpreted, misspelling_of
from clwl_spark.mq.syntax import TYPES
from clwl_spark.mq.vocabulary import QSG_TRANSMIT_QUEUE, SYSTEM_CLUSTER_TRANSMIT

# MERGED changes:
# MQSC commands applied to the objects of one queue manager.


_CHANNEL_TYPES: Final = TYPES["channel"]
_INSERT: Final = re.compile(r"\+[A-Z][A-Z0-9_]*\+")
_DESCRIPTION: Final = re.compile(r"\bDESCR\s*\(\s*'(?:[^']|'')*'\s*\)", re.IGNORECASE)


class _NotDefinedError(PieceRefusedError):
    """A command about an object that the text does not define."""


def carry_out(state: TextState, script: Script, *, dump: bool) -> None:
    """Apply one command; commands that change no object of ours are left out.

    Args:
        state: what is known so far; its objects and suspensions are changed.
        script: the command.
        dump: in a dump, an attribute left out has MQ's default, not that of a default object.

    Raises:
        PieceRefusedError: it cannot be understood, or MQ would not carry it out.

    Source: CONTRACT, "What MQ's texts become", 6.
    """
    if is_authority_command(script.text):
        state.authorities.extend(commanded(script))
        return
    if is_rule_command(script.text):
        state.rules.append(commanded_rule(script))
        return
    if not changes_definitions(script.text):
        return
    command = _command(state, script)
    if command.verb == "DELETE":
        state.authorities.extend(deleted_with(script, command.kind, command.name))
    for keyword in sorted(command.others - EVERY_KEYWORD):
        state.unknown.setdefault(keyword, script.line)
    if _waits(state, command):
        _leave_open(state, command, script)
        return
    try:
        _carry_out(state, command, script, dump=dump)
    except _NotDefinedError:
        _leave_open(state, command, script)
    else:
        # An earlier file may also define the object that this one defined and deleted.
        if command.verb == "DELETE":
            state.open.append(script)


def _waits(state: TextState, command: Command) -> bool:
    """Whether a command is about, or is like, an object that an open one defines."""
    names = (command.name, command.attributes.get("LIKE", ""))
    return any((command.kind, name) in state.pending for name in names)


def _leave_open(state: TextState, command: Command, script: Script) -> None:
    state.open.append(script)
    if command.verb == "DEFINE":
        state.pending.add((command.kind, command.name))


def settle(states: Sequence[TextState]) -> None:
    """Carry out what texts say of objects that earlier texts of their queue manager define.

    Args:
        states: of one queue manager, in order of the texts; they are changed.
    """
    known = {key for state in states for key in (*state.objects, *state.pending)}
    for index, state in enumerate(states):
        _settle_defaults(state, states[:index])
        _settle_implied(state, states[:index], known)
        for script in state.open:
            try:
                _settle(state, states[:index], script, known)
            except PieceRefusedError as error:
                text = script.text[:SHOWN_TEXT]
                state.rejects.append(Reject(state.source, script.line, text, str(error)))
        state.open.clear()


def _settle_defaults(state: TextState, before: Sequence[TextState]) -> None:
    """Take from default objects of earlier texts what new objects start with."""
    owner_of = {key: other for other in before for key in other.objects}
    for key, created in state.objects.items():
        owner = owner_of.get((created.kind, created.starts_as))
        if created.starts_as and owner is not None:
            template, _ = _template(owner, created.kind, created.subtype, created.starts_as)
            state.objects[key] = replace(created, attributes={**template, **created.attributes})


def _settle_implied(state: TextState, before: Sequence[TextState], known: set[Key]) -> None:
    """Alter objects of MQ's where earlier texts define them: later texts find all of it there."""
    implied = [key for key, x in state.objects.items() if x.implied]
    for kind, name in (key for key in implied if any(key in x.objects for x in before)):
        altered = state.objects.pop((kind, name))
        command = Command("ALTER", kind, altered.subtype, name, altered.attributes, replace=False)
        try:
            _check_namelist(command, known, state.qmgr)
            for owner in (x for x in before if (kind, name) in x.objects):
                _define(owner, command, Script(altered.line, "", "ALTER"), dump=False)
        except PieceRefusedError as error:
            text = f"ALTER {altered.subtype or kind}({name})"
            state.rejects.append(Reject(state.source, altered.line, text, str(error)))


def _settle(state: TextState, before: Sequence[TextState], script: Script, known: set[Key]) -> None:
    """Carry out one command where the object is defined, or with the object that it is like."""
    command = _command(state, script)
    _check_namelist(command, known, state.qmgr)
    like = command.attributes.get("LIKE", "")
    key = (command.kind, like or command.name)
    owners = [other for other in before if key in other.objects]
    creators = [state] if key in state.pending and key in state.objects else []
    if command.verb == "DEFINE":
        _settle_define(state, [*owners, *creators], command, script)
        return
    for owner in (*owners, *creators):
        _carry_out(owner, command, script, dump=False)
    # Snapshots of earlier releases have no listeners, so an unknown one is not an error.
    if not (owners or creators or command.verb == "DELETE" or command.kind == "listener"):
        raise _nowhere_defined(f"{command.verb} of {command.name}", command.kind)


def _check_namelist(command: Command, known: set[Key], qmgr: str) -> None:
    """Refuse the command, and not its object, where the clusters would not be known."""
    namelist = command.attributes.get("CLUSNL")
    if namelist and ("namelist", namelist) not in known:
        raise no_namelist(namelist, "CLUSNL", qmgr)


def _settle_define(
    state: TextState, owners: Sequence[TextState], command: Command, script: Script
) -> None:
    """Carry out a DEFINE; with LIKE, of the object as the last of its owners has it."""
    like = command.attributes.get("LIKE", "")
    if like and not owners:
        raise _nowhere_defined(f"LIKE({like})", command.kind)
    if like and owners[-1] is not state:
        _define_like(state, owners[-1], command, script)
    else:
        _carry_out(state, command, script, dump=False)


def _nowhere_defined(what: str, kind: str) -> PieceRefusedError:
    reason = (
        f"{what} cannot be applied, because the object is not defined in this file or an earlier "
        "one"
    )
    if kind == "namelist":
        reason += "; DEFINE the namelist, and set CLUSNL or REPOSNL again"
    return PieceRefusedError(reason)


def _define_like(state: TextState, owner: TextState, command: Command, script: Script) -> None:
    """Carry out a DEFINE with LIKE of an object that was another text's when it was said."""
    key = (command.kind, command.attributes["LIKE"])
    anew = state.objects.get(key)
    state.objects[key] = replace(owner.objects[key], implied=True)
    try:
        _carry_out(state, command, script, dump=False)
    finally:
        if anew is not None:
            state.objects[key] = anew


def _command(state: TextState, script: Script) -> Command:
    """Parse a command, with the one insert that has a value here."""
    check_complete(script)
    text = script.text.replace("+QMNAME+", state.qmgr)
    insert = _INSERT.search(_DESCRIPTION.sub("", text)) if "+" in text else None
    if insert:
        stanza = "AutoCluster" if insert[0] == "+AUTOCL+" else "Variables"
        reason = (
            f"the variable {insert[0]} has no value; ingest the script together with the ini file "
            f"whose {stanza} stanza sets it"
        )
        if stanza == "AutoCluster" or insert[0] == "+CONNAME+":
            reason += ", or name the members with --member"
        raise PieceRefusedError(reason)
    command = parse(text, lenient=True)
    if text != script.text and command.attributes.get("CHLTYPE", "").upper() == "CLUSSDR":
        # There, +QMNAME+ stands for the full repository; see `with_repository_names`.
        command = command._replace(name=parse(script.text, lenient=True).name)
    scope = command.attributes.pop("CMDSCOPE", "")
    if scope not in ("", "*", state.qmgr):
        reason = (
            f"the command has CMDSCOPE({scope}), but this file is for queue manager {state.qmgr}; "
            f"move the command to a file for {scope}"
        )
        raise PieceRefusedError(reason)
    return command


def _carry_out(state: TextState, command: Command, script: Script, *, dump: bool) -> None:
    """Apply one parsed command."""
    attributes = command.attributes
    if attributes.get("CHLTYPE") == "CLNTCONN" or attributes.get("CHLTABLE") == "CLNTTBL":
        return
    if command.kind == "qmgr":
        _change_qmgr(state, command, script)
    elif command.verb == "DELETE":
        _delete(state, command)
    else:
        _define(state, command, script, dump=dump)


def _change_qmgr(state: TextState, command: Command, script: Script) -> None:
    """ALTER QMGR, SUSPEND QMGR and RESUME QMGR."""
    if command.verb == "ALTER":
        _check("qmgr", "", command.attributes)
        key = ("qmgr", state.qmgr)
        old = state.objects.get(key)
        attributes = {
            **(old.attributes if old else {}),
            **command.attributes,
            **command.kept,
            **script.notes,
        }
        line = old.line if old else script.line
        shown = old.shown if old else False
        state.objects[key] = Definition("qmgr", "", state.qmgr, attributes, line, shown)
    elif command.verb in ("SUSPEND", "RESUME"):
        for word in ("CLUSTER", "CLUSNL"):
            name = command.attributes.get(word)
            if name:
                state.suspensions.pop((word, name), None)
                state.suspensions[word, name] = (command.verb == "SUSPEND", script.line)


def _delete(state: TextState, command: Command) -> None:
    """DELETE: an object that is not there is not there afterwards either."""
    old = state.objects.get((command.kind, command.name))
    if old is None:
        raise _NotDefinedError(command.name)
    # A queue that is known only from a cluster DISPLAY may be of any type.
    if not command.subtype or old.subtype in ("", command.subtype):
        del state.objects[command.kind, command.name]


def _define(state: TextState, command: Command, script: Script, *, dump: bool) -> None:
    """DEFINE and ALTER of an object."""
    old = state.objects.get((command.kind, command.name))
    own = {**command.attributes, **command.kept, **script.notes}
    like = own.pop("LIKE", "")
    subtype = _subtype(command, old)
    _check(command.kind, subtype, own)
    new = Definition(
        command.kind, subtype, command.name, own, script.line, replaces=command.replace
    )
    if command.verb == "ALTER":
        new = _altered(old, new)
        values.check_clusters(new.attributes)
        state.objects[new.kind, new.name] = new
        return
    if like or not dump:
        template, starts_as = _template(state, command.kind, subtype, like)
        new = replace(new, attributes={**template, **own}, starts_as=starts_as)
    values.check_clusters(new.attributes)
    if old is None or _takes_the_place(new, old, command):
        state.objects[new.kind, new.name] = new
    elif not _is_master(new, old):
        _expect_same(old, new)


def _takes_the_place(new: Definition, old: Definition, command: Command) -> bool:
    """True where a definition replaces the one that is there."""
    if _is_master(new, old):
        return False
    return bool(command.replace or old.implied or old.shown or _is_master(old, new))


def _is_master(one: Definition, other: Definition) -> bool:
    """True where one is the z/OS group definition that the other is a copy of."""
    mine, others = (part.attributes.get("QSGDISP", "QMGR").upper() for part in (one, other))
    return mine == "GROUP" and others != "GROUP"


def _check(kind: str, subtype: str, attributes: Attributes) -> None:
    """Refuse values that MQ would refuse; the object stays as it was before the command."""
    if table := TABLE_OF.get((kind, subtype)):
        values.convert(table, attributes)
        if attributes.get("CLUSTER"):
            values.name(table, "cluster", attributes["CLUSTER"])


def _subtype(command: Command, old: Definition | None) -> str:
    """Type of the object that a command names; it cannot change without a DELETE."""
    given = command.subtype or command.attributes.get("CHLTYPE", "").upper()
    if command.kind == "channel" and (given or command.verb == "DEFINE"):
        _check_channel_type(given)
    if old is None or old.implied:
        return given
    subtype = given or old.subtype
    if old.subtype not in ("", subtype):
        where = f"at line {old.line}" if old.line else "in the base snapshot"
        raise PieceRefusedError(
            f"{command.name} is already defined as a {old.subtype} {where}, and its type cannot "
            "change. DELETE it first, or use another name"
        )
    return subtype


def _check_channel_type(given: str) -> None:
    """Refuse a channel of no type, or of one that MQ does not have."""
    if given not in _CHANNEL_TYPES:
        reason = (
            f"CHLTYPE({given}): the channel type must be one of {', '.join(sorted(_CHANNEL_TYPES))}"
        )
        raise PieceRefusedError(reason)


def _altered(old: Definition | None, new: Definition) -> Definition:
    """The object after an ALTER; MQ's own objects are there without a DEFINE."""
    if old:
        return replace(old, subtype=new.subtype, attributes={**old.attributes, **new.attributes})
    if not new.name.startswith("SYSTEM."):
        raise _NotDefinedError(new.name)
    return replace(new, attributes=_supplied(new.kind, new.name) | new.attributes, implied=True)


def _supplied(kind: str, name: str) -> Attributes:
    """Return the routing attributes, other than defaults, that MQ gives one of its own objects."""
    if (kind, name) == ("topic", BASE_TOPIC):
        return {"TOPICSTR": ""}
    transmits = name == QSG_TRANSMIT_QUEUE or name.startswith(f"{SYSTEM_CLUSTER_TRANSMIT}.")
    return {"USAGE": "XMITQ"} if kind == "queue" and transmits else {}


def _expect_same(old: Definition, new: Definition) -> None:
    """A second DEFINE without REPLACE changes nothing, so it must say nothing new."""
    if interpreted(old.attributes) != interpreted(new.attributes):
        reason = f"{new.name} is already defined at line {old.line}; add REPLACE to redefine it"
        raise PieceRefusedError(reason)


def _template(state: TextState, kind: str, subtype: str, like: str) -> tuple[Attributes, str]:
    """The attributes that a new object starts with.

    Returns:
        Them, and the object of MQ's that has the others, where the text does not tell all of it.
    """
    name = like or DEFAULT_OBJECTS.get((kind, subtype), "")
    model = state.objects.get((kind, name))
    if model is None:
        if like and not like.startswith("SYSTEM."):
            raise _NotDefinedError(like)
        return _supplied(kind, name), name
    inherited = {key: value for key, value in model.attributes.items() if not key.startswith("ALT")}
    return inherited, name if model.implied else model.starts_as


# MERGED needless:
# What of MQ's gives no row, texts and commands in them: said, so that nobody looks for it.


_NEEDLESS: Final = frozenset({"qmstatus", "pubsub", "namelist"})
_QUEUES: Final = frozenset({"queue", "qstatus"})
_OF_TYPES: Final = {"HANDLE": "QSTATUS of handles"}
"""Types of queues' rows that give none."""
_CHLTYPE: Final = re.compile(r"(?:[^']|'[^']*+')*?\bCHLTYPE\s*\(\s*'?(\w+)", re.IGNORECASE)
"""The first one outside of quotes."""
_ACTING: Final = {"REFRESH": "REFRESH", "REF": "REFRESH", "RESET": "RESET"}
OPERATING: Final = frozenset(
    f"{verb} {word}" for verb in ("STOP", "START", "STA") for word in ("CHANNEL", "CHL")
)
"""How commands begin that stop or start a channel."""
_SYNONYMS: Final = {"CHL": "CHANNEL"}
_ASKING: Final = frozenset({"DIS", "DISPLAY", *ENDS})


def needless(events: Iterable[Event]) -> dict[str, int]:
    """Count what a text holds, by kind, if none of it gives a row.

    Args:
        events: the events of one text.

    Returns:
        Words for a kind -> how many; empty where something may give a row, or nothing is MQ's.

    Source: CONTRACT, "What MQ's texts become", 3, 5 and 8.
    """
    counts: Counter[str] = Counter()
    for event in events:
        kind = _kind(event)
        if kind is None:
            return {}
        if kind:
            counts[kind] += 1
    return dict(counts)


def actions(events: Iterable[Event]) -> dict[str, int]:
    """The commands that make a running queue manager do something, and change no definition.

    Args:
        events: the events of one text.

    Returns:
        `REFRESH CLUSTER`, `RESET CHANNEL` and others -> the line of the first.

    Source: CONTRACT, "What MQ's texts become", 8.
    """
    lines: dict[str, int] = {}
    for event in events:
        if isinstance(event, Script):
            action = action_of(event.text)
            if action:
                lines.setdefault(action, event.line)
    return lines


def action_of(text: str) -> str:
    """What a command makes a running queue manager do, as `REFRESH CLUSTER`; '' = nothing."""
    verb, word = command_words(text)
    return f"{_ACTING[verb]} {_SYNONYMS.get(word, word)}" if verb in _ACTING else ""


def _kind(event: Event) -> str | None:
    """What an event is; '' = nothing by itself, None = it may give a row."""
    if isinstance(event, SkippedPiece):
        return event.what
    if isinstance(event, DisplayObject):
        return _displayed_kind(event)
    return _command__from_needless(event) if isinstance(event, Script) else ""


def _displayed_kind(shown: DisplayObject) -> str | None:
    """What a displayed object is; None = it may give a row."""
    chltype = shown.attributes.get("CHLTYPE", "")
    qtype = shown.attributes.get("TYPE", "")
    if shown.kind == "status" and "SAVED" in shown.attributes:
        return "saved channel status"
    if chltype and shown.kind in ("status", "channel") and chltype not in STORED_CHANNEL_TYPES:
        return f"{chltype} {'channel status' if shown.kind == 'status' else 'channel'}"
    if _is_default_channel(shown):
        return "default channel"
    if not shown.kind:
        return next(iter(shown.attributes), "")
    if shown.kind in _NEEDLESS:
        return shown.kind.upper()
    return _OF_TYPES.get(qtype) if shown.kind in _QUEUES else None


def _is_default_channel(shown: DisplayObject) -> bool:
    """Check for SYSTEM.DEF.CLUSRCVR or SYSTEM.DEF.CLUSSDR, shown without a cluster."""
    attributes = shown.attributes
    is_default = attributes.get("CHANNEL", "").startswith("SYSTEM.DEF.CLUS")
    return is_default and not (attributes.get("CLUSTER") or attributes.get("CLUSNL"))


def _command__from_needless(script: Script) -> str | None:
    """What a command is about; None = it may give a row."""
    verb, word = command_words(script.text)
    if not word or verb in _ASKING:
        return ""
    if is_authority_command(script.text) or (verb, word) == ("SET", "CHLAUTH"):
        return None
    if verb not in VERBS or word not in OBJECTS:
        return f"{verb} {word}"
    kind, _ = OBJECTS[word]
    if kind == "channel":
        return _other_channel(script)
    return "NAMELIST" if kind == "namelist" else None


def _other_channel(script: Script) -> str | None:
    """A channel of a kind that gives no row; None = of another one."""
    match = _CHLTYPE.match(script.text)
    chltype = match[1].upper() if match else ""
    return f"{chltype} channel" if chltype and chltype not in STORED_CHANNEL_TYPES else None


# MERGED state:
# The end state of one queue manager's objects after a text's commands and displays.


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
        if not is_qmgr_name(section.qmgr):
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
        text = format_attributes(event.attributes)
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
    if _is_status_of_queue(shown) or shown.attributes.get("CHLTYPE") == "CLNTCONN":
        return
    slim = replace(shown, attributes=_slim(shown.attributes))
    _drop_bad_count(state, slim)
    if shown.kind in ("clusqmgr", "status", "lsstatus") or slim.attributes.get("CLUSQMGR"):
        state.views.append(slim)
    else:
        subtype = shown.attributes.get(_SUBTYPE_KEYS.get(shown.kind, ""), "")
        slim.attributes.update(values.of_display(shown.kind, subtype, shown.attributes))
        _show_own(state, slim)


def _slim(shown: Attributes) -> Attributes:
    """The attributes that rows are made of, as a command would write them."""
    attributes = {key: value for key, value in shown.items() if key in values.USED}
    attributes |= values.trigger_of(shown)
    if "TARGQ" in attributes:
        attributes["TARGET"] = attributes.pop("TARGQ")
    if "NAMES" in attributes:
        # DISPLAY prints names without quotes, but their case matters.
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
    if shown.kind not in _QUEUES or shown.attributes.get("CLUSQMGR"):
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
    return shown.kind in _QUEUES and shown.attributes.get("TYPE") == "HANDLE"


def _is_status_of_queue(shown: DisplayObject) -> bool:
    """True where DISPLAY QSTATUS shows it: some texts have it like a queue, of another TYPE."""
    return shown.kind == "qstatus" or (
        shown.kind == "queue" and shown.attributes.get("TYPE") == "QUEUE"
    )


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
