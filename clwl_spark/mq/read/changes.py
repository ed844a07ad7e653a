"""MQSC commands applied to the objects of one queue manager."""

import re
from collections.abc import Sequence
from dataclasses import replace
from typing import Final

from clwl_spark.mq.attributes import TABLE_OF
from clwl_spark.mq.read import values
from clwl_spark.mq.read.authorities import commanded, deleted_with, is_authority_command
from clwl_spark.mq.read.channel_rules import commanded_rule, is_rule_command
from clwl_spark.mq.read.keywords import EVERY_KEYWORD
from clwl_spark.mq.read.mqsc import Command, changes_definitions, check_complete, parse
from clwl_spark.mq.read.other_attributes import interpreted
from clwl_spark.mq.read.records import (
    SHOWN_TEXT,
    Attributes,
    Definition,
    Key,
    PieceRefusedError,
    Reject,
    Script,
    TextState,
)
from clwl_spark.mq.read.rows import no_namelist
from clwl_spark.mq.read.words import BASE_TOPIC, DEFAULT_OBJECTS
from clwl_spark.mq.syntax import TYPES
from clwl_spark.mq.vocabulary import QSG_TRANSMIT_QUEUE, SYSTEM_CLUSTER_TRANSMIT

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
        # What the text defined and deletes again may have been there before.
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
        # There, +QMNAME+ stands for the full repository; see `inserts.with_repository_names`.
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
    # A queue of which only a display of the cluster is known may be of any type.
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
