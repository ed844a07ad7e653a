"""Apply a file's commands and displays to one queue manager's objects.

A command for an object that the file does not define is deferred until all files are read. A file
that gives no row has its contents counted, so that the user learns why.

Source: CONTRACT, 3, 5, 6 (ALTER, DELETE, REPLACE and LIKE, in order) and 8.
"""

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
    DISPLAYED_KEYWORDS,
    ENDS,
    EVERY_KEYWORD,
    OBJECTS,
    OTHER_OBJECTS,
    VERBS,
)
from clwl_spark.mq.read.mqsc import (
    Command,
    changes_definitions,
    check_complete,
    parse_command,
    verb_and_object_type,
)
from clwl_spark.mq.read.records import (
    GROUP_MEMBER,
    IN_PART,
    MAX_REJECT_TEXT,
    Attributes,
    Captured,
    CommandFailure,
    Definition,
    DisplayObject,
    Event,
    FileState,
    Key,
    RefusedDisplay,
    Reject,
    ScriptCommand,
    SkippedOutput,
    StatementError,
    files_with,
    format_attributes,
    of_type,
)
from clwl_spark.mq.read.rows import missing_namelist_error
from clwl_spark.mq.read.sections import Section
from clwl_spark.mq.read.security import (
    authorities_deleted_with,
    displayed_rule,
    is_authority_command,
    is_rule_command,
    parse_authority_command,
    parse_displayed_authority,
    parse_rule_command,
)
from clwl_spark.mq.read.values import interpreted_attributes, misspelling_of
from clwl_spark.mq.syntax import TYPES
from clwl_spark.mq.text.lists import among
from clwl_spark.mq.text.matches import first_group
from clwl_spark.mq.vocabulary import QSG_TRANSMIT_QUEUE, SYSTEM_CLUSTER_TRANSMIT
from clwl_spark.rows import only_keys, pick

_CHANNEL_TYPES: Final = TYPES["channel"]
_INSERT: Final = re.compile(r"\+[A-Z][A-Z0-9_]*\+")
_DESCRIPTION: Final = re.compile(r"\bDESCR\s*\(\s*'(?:[^']|'')*'\s*\)", re.IGNORECASE)


class _NotDefinedError(StatementError):
    """A command refers to an object that its file does not define."""


def apply_command(state: FileState, script: ScriptCommand, *, dump: bool) -> None:
    """Apply an MQSC command to a file's objects, or defer it if another file may define its object.

    In a `dump`, an omitted attribute has MQ's default, and not that of a default object. Raise
    `StatementError` if the command is malformed or MQ would reject it.
    """
    if is_authority_command(script.text):
        state.authorities.extend(parse_authority_command(script))
        return
    if is_rule_command(script.text):
        state.rules.append(parse_rule_command(script))
        return
    if not changes_definitions(script.text):
        return
    command = _parse_for_qmgr(state, script)
    if command.verb == "DELETE":
        state.authorities.extend(authorities_deleted_with(script, command.kind, command.name))
    # A keyword that clwl does not know may be from a newer release, so it only gives a warning.
    for keyword in sorted(command.others - EVERY_KEYWORD):
        state.unknown.setdefault(keyword, script.line)
    # A command must wait if the DEFINE of its own object, or of the one in its LIKE, was deferred.
    names = (command.name, command.attributes.get("LIKE", ""))
    if any((command.kind, name) in state.pending for name in names):
        _defer_command(state, command, script)
        return
    try:
        _apply_parsed(state, command, script, dump=dump)
    except _NotDefinedError:
        _defer_command(state, command, script)
    else:
        # Defer a successful DELETE too, because an earlier file may define the same object.
        if command.verb == "DELETE":
            state.open.append(script)


def _defer_command(state: FileState, command: Command, script: ScriptCommand) -> None:
    """Set an MQSC command aside until all files are read, as another may define its object."""
    state.open.append(script)
    if command.verb == "DEFINE":
        state.pending.add((command.kind, command.name))


def apply_deferred_commands(states: Sequence[FileState]) -> None:
    """Apply the commands that each file deferred, now that all files have been read.

    A command is deferred if it refers to an object that its own file does not define, as an ALTER
    of a queue from an earlier file does. The states are changed in place, and a command that still
    cannot be applied becomes a reject.
    """
    defined = {key for state in states for key in (*state.objects, *state.pending)}
    for index, state in enumerate(states):
        _inherit_earlier_defaults(state, states[:index])
        _alter_earlier_system_objects(state, states[:index], defined)
        for script in state.open:
            try:
                _apply_deferred(state, states[:index], script, defined)
            except StatementError as error:
                state.rejects.append(statement_reject(state.source, script, str(error)))
        state.open.clear()


def _inherit_earlier_defaults(state: FileState, before: Sequence[FileState]) -> None:
    """Give a file's new objects the attributes of SYSTEM.DEFAULT objects from earlier files.

    For example, a DEFINE QLOCAL inherits from an earlier file's SYSTEM.DEFAULT.LOCAL.QUEUE. The
    attributes that the DEFINE states itself take precedence.

    `before` are the earlier files. An object's `starts_as` is the default object that its own file
    does not fully define, or ''.
    """
    owner_of = {key: other for other in before for key in other.objects}
    for key, created in state.objects.items():
        owner = owner_of.get((created.kind, created.starts_as))
        if created.starts_as and owner is not None:
            template, _ = _inherited_attributes(
                owner, created.kind, created.subtype, created.starts_as
            )
            state.objects[key] = replace(created, attributes={**template, **created.attributes})


def _alter_earlier_system_objects(
    state: FileState, before: Sequence[FileState], defined: set[Key]
) -> None:
    """Move each ALTER of a SYSTEM object to the earlier files that define the object.

    While a file is read by itself, such an ALTER creates an implied definition. That is no longer
    needed if an earlier file has the real one.

    `before` are the earlier files, and `defined` has the kind and name of the objects in all files.
    """
    implied = [key for key, definition in state.objects.items() if definition.implied]
    for kind, name in implied:
        owners = files_with(before, (kind, name))
        if not owners:
            continue
        altered = state.objects.pop((kind, name))
        command = Command("ALTER", kind, altered.subtype, name, altered.attributes, replace=False)
        script = ScriptCommand(altered.line, "", "ALTER")
        try:
            _check_namelist(command, defined, state.qmgr)
            for owner in owners:
                _define_or_alter(owner, command, script, dump=False)
        except StatementError as error:
            text = f"ALTER {altered.subtype or kind}({name})"
            state.rejects.append(Reject(state.source, altered.line, text, str(error)))


def _apply_deferred(
    state: FileState, before: Sequence[FileState], script: ScriptCommand, defined: set[Key]
) -> None:
    """Apply an MQSC command whose object, or LIKE object, was not defined in its own file.

    `before` are the earlier files, and `defined` has the kind and name of the objects in all files.
    An ALTER or DELETE changes each file that has the object.
    """
    command = _parse_for_qmgr(state, script)
    _check_namelist(command, defined, state.qmgr)
    like = command.attributes.get("LIKE", "")
    key = (command.kind, like or command.name)
    owners = files_with(before, key)
    if key in state.pending and key in state.objects:  # A deferred DEFINE in this file created it.
        owners.append(state)
    if command.verb == "DEFINE":
        _apply_deferred_define(state, owners, command, script)
        return
    for owner in owners:
        _apply_parsed(owner, command, script, dump=False)
    # A DELETE of an unknown object is harmless. So is an ALTER of an unknown listener or process,
    # because a snapshot may lack these kinds.
    may_be_unknown = command.verb == "DELETE" or command.kind in ("listener", "process")
    if not owners and not may_be_unknown:
        raise _undefined_object_error(f"{command.verb} of {command.name}", command.kind)


def _check_namelist(command: Command, defined: set[Key], qmgr: str) -> None:
    """Raise `StatementError` if a command's CLUSNL names a namelist that no file defines."""
    namelist = command.attributes.get("CLUSNL")
    if namelist and ("namelist", namelist) not in defined:
        raise missing_namelist_error(namelist, "CLUSNL", qmgr)


def _apply_deferred_define(
    state: FileState, owners: Sequence[FileState], command: Command, script: ScriptCommand
) -> None:
    """Apply a postponed MQSC DEFINE, copying its LIKE object from the last file that defines it.

    `owners` are the files that have the LIKE object, in order. They can include `state` itself.
    """
    like = command.attributes.get("LIKE", "")
    if like and not owners:
        raise _undefined_object_error(f"LIKE({like})", command.kind)
    # Without LIKE, or with a LIKE object in this file, nothing is needed from another file.
    if not like or owners[-1] is state:
        _apply_parsed(state, command, script, dump=False)
        return
    key = (command.kind, like)
    own_version = state.objects.get(key)
    # Copy the LIKE object into this file, where the DEFINE looks for it. It is marked as implied,
    # because this file does not define it. If the file has its own version, restore that later.
    state.objects[key] = replace(owners[-1].objects[key], implied=True)
    try:
        _apply_parsed(state, command, script, dump=False)
    finally:
        if own_version is not None:
            state.objects[key] = own_version


def _undefined_object_error(what: str, kind: str) -> StatementError:
    reason = (
        f"{what} cannot be applied, because the object is not defined in this file or an earlier "
        "one"
    )
    if kind == "namelist":
        reason += "; DEFINE the namelist, and set CLUSNL or REPOSNL again"
    return StatementError(reason)


def _parse_for_qmgr(state: FileState, script: ScriptCommand) -> Command:
    """Parse a command as the queue manager of `state` would run it, with +QMNAME+ filled in.

    Raise `StatementError` if another variable has no value, or if CMDSCOPE directs the command to
    another queue manager.
    """
    check_complete(script)
    text = script.text.replace("+QMNAME+", state.qmgr)
    # A description may mention a variable without needing its value.
    if "+" in text and (insert := _INSERT.search(_DESCRIPTION.sub("", text))):
        stanza = "AutoCluster" if insert[0] == "+AUTOCL+" else "Variables"
        reason = (
            f"the variable {insert[0]} has no value; ingest the script together with the ini file "
            f"whose {stanza} stanza sets it"
        )
        if insert[0] in ("+AUTOCL+", "+CONNAME+"):
            reason += ", or name the members with --member"
        raise StatementError(reason)

    command = parse_command(text, lenient=True)
    if text != script.text and command.attributes.get("CHLTYPE", "").upper() == "CLUSSDR":
        # In a CLUSSDR's name, +QMNAME+ stands for the full repository and not for this queue
        # manager. So the name stays as written, until `with_repository_names` fills it in.
        command = command._replace(name=parse_command(script.text, lenient=True).name)
    scope = command.attributes.pop("CMDSCOPE", "")
    if scope not in ("", "*", state.qmgr):
        raise StatementError(
            f"the command has CMDSCOPE({scope}), but this file is for queue manager {state.qmgr}; "
            f"move the command to a file for {scope}"
        )
    return command


def _apply_parsed(state: FileState, command: Command, script: ScriptCommand, *, dump: bool) -> None:
    """Apply a parsed MQSC command to a file's objects, ignoring client-connection channels.

    Raise `_NotDefinedError` if the command needs an object that the file does not have.
    """
    if command.is_client_channel:
        return
    if command.kind == "qmgr":
        _change_qmgr(state, command, script)
    elif command.verb == "DELETE":
        old = state.objects.get((command.kind, command.name))
        if old is None:
            raise _NotDefinedError(command.name)
        # As in MQ, a DELETE for the wrong type of queue changes nothing. A queue that is known only
        # from a cluster DISPLAY may be of any type.
        if not command.subtype or old.subtype in ("", command.subtype):
            del state.objects[command.kind, command.name]
    else:
        _define_or_alter(state, command, script, dump=dump)


def _change_qmgr(state: FileState, command: Command, script: ScriptCommand) -> None:
    if command.verb == "ALTER":
        _check_values("qmgr", "", command.attributes)
        key = ("qmgr", state.qmgr)
        old = state.objects.get(key) or Definition("qmgr", "", state.qmgr, {}, script.line)
        # `kept` has the attributes that are stored without being interpreted. `notes` has those in
        # the command's comment lines, such as ALTDATE.
        attributes = {**old.attributes, **command.attributes, **command.kept, **script.notes}
        state.objects[key] = Definition("qmgr", "", state.qmgr, attributes, old.line, old.shown)
    elif command.verb in ("SUSPEND", "RESUME"):
        for word in ("CLUSTER", "CLUSNL"):
            name = command.attributes.get(word)
            if name:
                # Remove an earlier entry first, so that the dictionary stays in command order.
                state.suspensions.pop((word, name), None)
                state.suspensions[word, name] = (command.verb == "SUSPEND", script.line)


def _define_or_alter(
    state: FileState, command: Command, script: ScriptCommand, *, dump: bool
) -> None:
    old = state.objects.get((command.kind, command.name))
    # `kept` has the attributes that are stored without being interpreted. `notes` has those in the
    # command's comment lines, such as ALTDATE.
    attributes = {**command.attributes, **command.kept, **script.notes}
    like = attributes.pop("LIKE", "")
    subtype = _object_subtype(command, old)
    _check_values(command.kind, subtype, attributes)
    new = Definition(
        command.kind, subtype, command.name, attributes, script.line, replaces=command.replace
    )
    if command.verb == "ALTER":
        new = _apply_alter(old, new)
        values.check_clusters(new.attributes)
        state.objects[new.kind, new.name] = new
        return
    # In a script, omitted attributes come from the LIKE object or the default object.
    if like or not dump:
        template, starts_as = _inherited_attributes(state, command.kind, subtype, like)
        new = replace(new, attributes={**template, **attributes}, starts_as=starts_as)
    values.check_clusters(new.attributes)
    # On z/OS, a local object takes precedence over the group definition, whichever comes first.
    if old and _is_master(new, old):
        return
    # An object that is known only from an ALTER or from DISPLAY output needs no REPLACE.
    if old is None or command.replace or old.implied or old.shown or _is_master(old, new):
        state.objects[new.kind, new.name] = new
    # The object exists and stays, so a repeated DEFINE must agree with the first.
    elif interpreted_attributes(old.attributes) != interpreted_attributes(new.attributes):
        raise StatementError(
            f"{new.name} is already defined at line {old.line}; add REPLACE to redefine it"
        )


def _is_master(one: Definition, other: Definition) -> bool:
    """Return whether `one` is a z/OS group definition, and `other` is a local object.

    A definition with QSGDISP(GROUP) is only the master from which each queue manager makes its own
    copy. Applications use the copy.
    """
    disposition = one.attributes.get("QSGDISP", "QMGR").upper()
    other_disposition = other.attributes.get("QSGDISP", "QMGR").upper()
    return disposition == "GROUP" and other_disposition != "GROUP"


def _check_values(kind: str, subtype: str, attributes: Attributes) -> None:
    """Raise `StatementError` if an object's attributes have a value that MQ would reject.

    Only the objects that have a table are checked. They are converted just to find invalid values.
    """
    table = TABLE_OF.get((kind, subtype))
    if table:
        values.convert_attributes(table, attributes)
        if attributes.get("CLUSTER"):
            values.check_name(table, "cluster", attributes["CLUSTER"])


def _object_subtype(command: Command, old: Definition | None) -> str:
    """Return the queue or channel type of a command's object; raise if the command changes it.

    `old` is the existing definition, if there is one. Its type is '' if that is unknown.
    """
    stated = command.subtype or command.attributes.get("CHLTYPE", "").upper()
    needs_chltype = command.kind == "channel" and (stated or command.verb == "DEFINE")
    if needs_chltype and stated not in _CHANNEL_TYPES:
        raise StatementError(
            f"CHLTYPE({stated}): the channel type must be one of "
            f"{', '.join(sorted(_CHANNEL_TYPES))}"
        )
    if old is None or old.implied:
        return stated
    subtype = stated or old.subtype
    if old.subtype not in ("", subtype):
        # Line 0 marks an object that was restored from the stored snapshot.
        where = f"at line {old.line}" if old.line else "in the base snapshot"
        raise StatementError(
            f"{command.name} is already defined as a {old.subtype} {where}, and its type cannot "
            "change. DELETE it first, or use another name"
        )
    return subtype


def _apply_alter(old: Definition | None, new: Definition) -> Definition:
    """Return the object after an ALTER. SYSTEM objects exist without a DEFINE."""
    if old:
        return replace(old, subtype=new.subtype, attributes={**old.attributes, **new.attributes})
    if not new.name.startswith("SYSTEM."):
        raise _NotDefinedError(new.name)
    # The real definition may be in another file, so this one is marked as implied.
    return replace(
        new, attributes=_system_object_attributes(new.kind, new.name) | new.attributes, implied=True
    )


def _system_object_attributes(kind: str, name: str) -> Attributes:
    """Return the routing attributes, other than defaults, that MQ gives one of its own objects."""
    if (kind, name) == ("topic", BASE_TOPIC):
        return {"TOPICSTR": ""}
    transmits = name == QSG_TRANSMIT_QUEUE or name.startswith(f"{SYSTEM_CLUSTER_TRANSMIT}.")
    return {"USAGE": "XMITQ"} if kind == "queue" and transmits else {}


def _inherited_attributes(
    state: FileState, kind: str, subtype: str, like: str
) -> tuple[Attributes, str]:
    """Return the attributes that a new object inherits, and the object still to be looked up.

    It inherits from its LIKE object, or else from a default such as SYSTEM.DEFAULT.LOCAL.QUEUE.
    Some attributes may come from a SYSTEM object that only an earlier file defines in full. The
    second result is then that object's name, for `Definition.starts_as`. Otherwise it is ''.
    """
    name = like or DEFAULT_OBJECTS.get((kind, subtype), "")
    model = state.objects.get((kind, name))
    if model is None:
        if like and not like.startswith("SYSTEM."):
            raise _NotDefinedError(like)
        return _system_object_attributes(kind, name), name
    # ALTDATE and ALTTIME belong to the model itself.
    inherited = {key: value for key, value in model.attributes.items() if not key.startswith("ALT")}
    # A model that this file only alters may be fully defined in an earlier file. Any other model
    # passes on the lookup that it still needs itself.
    return inherited, name if model.implied else model.starts_as


_KINDS_WITHOUT_ROWS: Final = frozenset({"qmstatus", "pubsub", "namelist"})
_QUEUES: Final = frozenset({"queue", "qstatus"})
_QUEUE_TYPES_WITHOUT_ROWS: Final = {"HANDLE": "QSTATUS of handles"}
_CHLTYPE: Final = re.compile(r"(?:[^']|'[^']*+')*?\bCHLTYPE\s*\(\s*'?(\w+)", re.IGNORECASE)
"""The first CHLTYPE outside quotes."""
_ACTING: Final = {"REFRESH": "REFRESH", "REF": "REFRESH", "RESET": "RESET"}
OPERATING: Final = frozenset(
    f"{verb} {word}" for verb in ("STOP", "START", "STA") for word in ("CHANNEL", "CHL")
)
"""The first two words of the commands that stop or start a channel."""
_SYNONYMS: Final = {"CHL": "CHANNEL"}
_ASKING: Final = frozenset({"DIS", "DISPLAY", *ENDS})


def count_skipped_content(events: Iterable[Event]) -> dict[str, int]:
    """Count a file's commands and output by kind, if none of them gives a row.

    The counts tell the user why the file was skipped. The result is {} as soon as anything in the
    file may give a row.
    """
    counts: Counter[str] = Counter()
    for event in events:
        kind = _describe_skipped(event)
        if kind is None:
            return {}
        if kind:
            counts[kind] += 1
    return dict(counts)


def find_actions(events: Iterable[Event]) -> dict[str, int]:
    lines: dict[str, int] = {}
    for script in of_type(events, ScriptCommand):
        if action := action_name(script.text):
            lines.setdefault(action, script.line)
    return lines


def action_name(text: str) -> str:
    """Return a REFRESH or RESET command's name, such as `REFRESH CLUSTER`; '' for any other."""
    verb, word = verb_and_object_type(text)
    return f"{_ACTING[verb]} {_SYNONYMS.get(word, word)}" if verb in _ACTING else ""


def _describe_skipped(event: Event) -> str | None:
    """Return a label, such as "SVRCONN channel", for a command or output that gives no row.

    The label tells the user why a file was skipped. It is '' for an event that is not worth
    mentioning. None means that the event may give a row.
    """
    if isinstance(event, SkippedOutput):
        return event.what
    if isinstance(event, DisplayObject):
        return _describe_skipped_object(event)
    return _describe_skipped_command(event) if isinstance(event, ScriptCommand) else ""


def _describe_skipped_object(record: DisplayObject) -> str | None:
    """Return a label for a type of DISPLAY output that ingest ignores; None if it may be stored."""
    chltype = record.attributes.get("CHLTYPE", "")
    qtype = record.attributes.get("TYPE", "")
    if record.kind == "status" and "SAVED" in record.attributes:
        return "saved channel status"
    if chltype and record.kind in ("status", "channel") and chltype not in STORED_CHANNEL_TYPES:
        return f"{chltype} {'channel status' if record.kind == 'status' else 'channel'}"
    attributes = record.attributes
    is_default = attributes.get("CHANNEL", "").startswith("SYSTEM.DEF.CLUS")
    if is_default and not (attributes.get("CLUSTER") or attributes.get("CLUSNL")):
        return "default channel"
    # An object of an unknown kind is labelled by its first keyword.
    if not record.kind:
        return next(iter(record.attributes), "")
    if record.kind in _KINDS_WITHOUT_ROWS:
        return record.kind.upper()
    return _QUEUE_TYPES_WITHOUT_ROWS.get(qtype) if record.kind in _QUEUES else None


def _describe_skipped_command(script: ScriptCommand) -> str | None:
    """Return a label, such as "NAMELIST", for an MQSC command that produces no table row.

    It is '' if that is not worth reporting, as for a DISPLAY, and None if it may produce a row.
    """
    verb, word = verb_and_object_type(script.text)
    # `_ASKING` has DISPLAY and the commands that end a session.
    if not word or verb in _ASKING:
        return ""
    if is_authority_command(script.text) or (verb, word) == ("SET", "CHLAUTH"):
        return None
    if verb not in VERBS or word not in OBJECTS:
        return f"{verb} {word}"
    kind, _ = OBJECTS[word]
    if kind == "channel":
        chltype = first_group(_CHLTYPE.match(script.text)).upper()
        return f"{chltype} channel" if chltype and chltype not in STORED_CHANNEL_TYPES else None
    return "NAMELIST" if kind == "namelist" else None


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


def apply_sections(
    sections: Iterable[Section], source: str
) -> tuple[list[FileState], list[Reject]]:
    """Apply a file's MQSC and DISPLAY output; return each queue manager's objects, and rejects.

    A section is rejected if its queue manager's name is invalid, as a shell variable is.
    """
    states: dict[str, FileState] = {}
    rejects: list[Reject] = []
    for section in sections:
        if not is_qmgr_name(section.qmgr):
            reason = (
                f"'{section.qmgr}' is not a valid queue manager name; its section of the file was "
                "skipped"
            )
            rejects.append(Reject(source, section.events[0].line, section.qmgr, reason))
            continue
        _apply_section(section, states, source)
    return list(states.values()), rejects


def _apply_section(section: Section, states: dict[str, FileState], source: str) -> None:
    state = states.setdefault(section.qmgr, FileState(section.qmgr, source))
    for refusal in of_type(section.events, RefusedDisplay):
        if refusal.table:
            state.refused[refusal.table] = refusal.line
    state.captured.update({event.subject: event for event in of_type(section.events, Captured)})
    for event in _without_failed_commands(section.events):
        try:
            if isinstance(event, ScriptCommand):
                _apply_or_record(state, event, dump=section.origin == "dump")
            elif event.kind == GROUP_MEMBER:
                # A line of DISPLAY GROUP describes a member, which may be another queue manager.
                name = event.attributes["QMNAME"]
                member = states.setdefault(name, FileState(name, source))
                _add_local_definition(member, replace(event, kind="qmgr"))
            elif event is section.events[-1] and _lacks_status(event):
                raise StatementError(_CUT_BEFORE_STATUS)  # noqa: TRY301
            else:
                _add_displayed(state, event)
        except StatementError as error:
            state.rejects.append(statement_reject(state.source, event, str(error)))
            if isinstance(event, DisplayObject):
                # The file's list of this kind of object can no longer count as complete.
                state.unread.add(event.kind)


_CUT_BEFORE_STATUS: Final = "the output ends before this channel's STATUS, so it was cut short"


def _lacks_status(record: DisplayObject) -> bool:
    """Return whether a sending channel's current status lacks STATUS, which MQ always shows."""
    is_sender = record.attributes.get("CHLTYPE") in ("CLUSSDR", "SDR", "SVR")
    has_none = record.attributes.keys().isdisjoint({"STATUS", "SAVED"})
    return record.kind == "status" and is_sender and has_none


def _apply_or_record(state: FileState, script: ScriptCommand, *, dump: bool) -> None:
    """Apply a command to a file's objects, unless it changes no definition.

    A REFRESH or RESET is recorded as an action. For a DISPLAY, the queue types that it lists are
    recorded. STOP CHANNEL and START CHANNEL are skipped.
    """
    if action_name(script.text):
        state.actions.append(script)
    elif script.verb in ("DIS", "DISPLAY"):
        state.listed.update(listed_queue_types(script.text))
    else:
        apply_command(state, script, dump=dump)


def statement_reject(source: str, event: ScriptCommand | DisplayObject, reason: str) -> Reject:
    if isinstance(event, ScriptCommand):
        text = event.text
    else:
        text = event.unread or format_attributes(event.attributes)
    return Reject(source, event.line, text[:MAX_REJECT_TEXT], reason)


def _without_failed_commands(events: Iterable[Event]) -> list[ScriptCommand | DisplayObject]:
    """Return the commands and displayed objects, except commands that MQ answered with an error."""
    accepted: list[ScriptCommand | DisplayObject] = []
    last: Event | None = None
    for event in events:
        if isinstance(event, ScriptCommand | DisplayObject):
            accepted.append(event)
            last = event
        elif isinstance(event, CommandFailure) and isinstance(last, ScriptCommand):
            accepted.pop()
            # One failure can print several messages, which must not remove further commands.
            last = None
    return accepted


_MALFORMED_OUTPUT: Final = (
    "expected KEYWORD(value) in the DISPLAY output; the rest of this object was skipped"
)
_NO_ATTRIBUTES: Final = "this DISPLAY message is not followed by the object's attributes"


def _add_displayed(state: FileState, record: DisplayObject) -> None:
    """Add one object from DISPLAY output to the part of a file's state where it belongs.

    Raise `StatementError` if the object could not be read.
    """
    # `unread` is a line that could not be parsed: either an AMQ message that no object follows, or
    # a malformed attribute.
    if record.unread:
        is_bare_message = record.unread.startswith("AMQ")
        raise StatementError(_NO_ATTRIBUTES if is_bare_message else _MALFORMED_OUTPUT)
    # An object of another kind gives no row. It is skipped, unless MQ has no such type at all.
    if record.kind not in DISPLAYED_KEYWORDS:
        first = next(iter(record.attributes), "")
        if not record.kind and first not in EVERY_KEYWORD and first not in OTHER_OBJECTS:
            raise StatementError(f"MQ has no object type {first}")
        return
    # DISPLAY QSTATUS TYPE(HANDLE) has no counts.
    if record.kind in _QUEUES and record.attributes.get("TYPE") == "HANDLE":
        return
    _note_unknown_attributes(state, record)
    if record.kind == "authrec":
        state.authorities.append(parse_displayed_authority(record.attributes, record.line))
    elif record.kind == "chlauth":
        state.rules.append(displayed_rule(record.attributes, record.line))
    elif record.kind == "apstatus":
        _add_application_status(state, record)
    else:
        _add_view_or_definition(state, record)


def _add_view_or_definition(state: FileState, record: DisplayObject) -> None:
    """Add a displayed object to `state.views` or, if it is a local definition, to its objects.

    `views` takes each status, and each cluster object, which has a CLUSQMGR.
    """
    # DISPLAY QLOCAL can show both a status, such as CURDEPTH, and a definition.
    _add_queue_status(state, record)
    # A record of DISPLAY QSTATUS has nothing more to give, and snapshots omit client channels.
    is_status = (record.kind, record.attributes.get("TYPE")) == ("queue", "QUEUE")
    if is_status or record.kind == "qstatus" or record.attributes.get("CHLTYPE") == "CLNTCONN":
        return

    attributes = only_keys(record.attributes, values.USED)
    attributes |= values.normalize_trigger(record.attributes)
    if "TARGQ" in attributes:  # The older name of TARGET.
        attributes["TARGET"] = attributes.pop("TARGQ")
    if "NAMES" in attributes:
        # DISPLAY prints names without quotes, but their case matters.
        names = attributes["NAMES"].split(",")
        attributes["NAMES"] = ",".join(f"'{name.strip()}'" for name in names)
    used = replace(record, attributes=attributes)
    value = used.attributes.get(values.BACKLOG, "")
    if not values.is_count(value):
        reason = f"{values.BACKLOG}({value}) is not a number{IN_PART}"
        state.rejects.append(statement_reject(state.source, used, reason))
        del used.attributes[values.BACKLOG]
    if record.kind == "status":
        used.attributes.update(_in_doubt_attributes(record.attributes))
    if record.kind in ("clusqmgr", "status", "lsstatus") or used.attributes.get("CLUSQMGR"):
        state.views.append(used)
    else:
        # A local object also keeps its other attributes, so that it can be exported whole.
        subtype = record.attributes.get(_SUBTYPE_KEYS.get(record.kind, ""), "")
        used.attributes.update(
            values.uninterpreted_from_display(record.kind, subtype, record.attributes)
        )
        _add_local_definition(state, used)


def _note_unknown_attributes(state: FileState, record: DisplayObject) -> None:
    for keyword in sorted({*record.attributes} - EVERY_KEYWORD):
        if not record.attributes[keyword]:
            continue
        meant = misspelling_of(keyword, DISPLAYED_KEYWORDS[record.kind])
        if meant:
            reason = f"MQ has no attribute {keyword}; it may be a misspelling of {meant}{IN_PART}"
            state.rejects.append(statement_reject(state.source, record, reason))
        else:
            state.unknown.setdefault(keyword, record.line)


def _in_doubt_attributes(status: Attributes) -> Attributes:
    """Return a channel status's INDOUBT, and CURMSGS if a batch is stuck; {} if it is not shown."""
    if status.get("INDOUBT") not in ("YES", "NO"):
        return {}
    # A running channel is in doubt for a moment in every batch, so that counts as NO.
    if status["INDOUBT"] == "NO" or status.get("STATUS") == "RUNNING":
        return {"INDOUBT": "NO"}
    size = status.get("CURMSGS", "")
    return {"INDOUBT": "YES", "CURMSGS": size if values.is_count(size) else ""}


def _add_queue_status(state: FileState, record: DisplayObject) -> None:
    if record.kind not in _QUEUES or record.attributes.get("CLUSQMGR"):
        return
    # Keep the queue's name and the status attributes that have a column. A record that has none of
    # those attributes, such as a plain definition, gives no status.
    names = ("QUEUE", "QSTATUS", *KEYWORDS["queue_status"].values())
    attributes = pick(record.attributes, among(names, record.attributes))
    if any(map(attributes.get, KEYWORDS["queue_status"].values())):
        state.views.append(DisplayObject(record.line, "qstatus", attributes))


def _add_application_status(state: FileState, record: DisplayObject) -> None:
    attributes = {**record.attributes}
    # Each TYPE has attributes that the others lack, so infer it from those.
    is_local = not attributes.keys().isdisjoint({"CONNTAG", "MOVABLE", "IMMREASN"})
    status_type = "LOCAL" if is_local else "QMGR" if "QMNAME" in attributes else "APPL"
    if attributes.setdefault("TYPE", status_type) == "LOCAL" and not attributes.get("CONNTAG"):
        # Without a tag, all instances would have the same key and count as one.
        attributes["CONNTAG"] = f"#{len(state.views) + 1}"
    state.views.append(replace(record, attributes=attributes))


def _add_local_definition(state: FileState, record: DisplayObject) -> None:
    attributes = record.attributes
    kind = record.kind
    name = state.qmgr
    if kind != "qmgr":
        name = next((attributes[key] for key in NAME_KEYS[kind] if attributes.get(key)), "")
        # A cluster object gets here only if the output lacks CLUSQMGR, so its host is unknown.
        if not name or attributes.get("TYPE") in ("CLUSTER", "QCLUSTER"):
            raise StatementError(
                f"the displayed {kind} has no name, or it is a cluster object without CLUSQMGR. "
                "Run the DISPLAY command again with ALL"
            )
    subtype = attributes.get(_SUBTYPE_KEYS.get(kind, ""), "")
    old = state.objects.get((kind, name))
    # On z/OS a group definition is the master of copies; the copy is the object.
    is_master = attributes.get("QSGDISP") == "GROUP"
    if is_master and old and old.attributes.get("QSGDISP") != "GROUP":
        return
    # Keep the attributes that are already known, unless the object's type has changed.
    known_attributes = old.attributes if old and old.subtype == subtype else {}
    # An object that the file has also defined stays fully known.
    is_fully_defined = old is not None and not old.shown and not old.implied
    state.objects[kind, name] = Definition(
        kind, subtype, name, known_attributes | attributes, record.line, shown=not is_fully_defined
    )
