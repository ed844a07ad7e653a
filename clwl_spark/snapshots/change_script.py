"""Build the MQSC script that turns one snapshot's definitions into another's."""

from collections import defaultdict
from collections.abc import Collection, Iterable, Iterator, Mapping
from dataclasses import dataclass, field
from itertools import starmap
from typing import Final

from clwl_spark.mq import commands, syntax
from clwl_spark.mq.attributes import ATTRIBUTES, TABLE_OF, Role
from clwl_spark.mq.read.records import AuthorityKey
from clwl_spark.mq.read.security import rule_command
from clwl_spark.mq.syntax import unquote_list, unquote_value
from clwl_spark.rows import Row, only_keys, without_keys
from clwl_spark.snapshots.definitions import (
    DEFINING_TABLES,
    KIND_ORDER,
    ObjectDefinition,
    QmgrDefinitions,
    Tables,
    authority_command,
    value_text,
)
from clwl_spark.snapshots.qmgr_rows import defined_rows
from clwl_spark.tables import columns as c

_BLANK: Final = "' '"
_BLANK_IF_OMITTED: Final = {keyword: _BLANK for pair in syntax.EXCLUSIVE for keyword in pair}
"""Attributes that exclude one another, such as CLUSTER and CLUSNL."""
_Key = tuple[str, str]
"""An object's kind and name."""


@dataclass(slots=True)
class ChangeScript:
    """The changes for one queue manager.

    Attributes:
        commands: one-line commands, in the order in which to run them.
        limits: a sentence for each thing that the commands do not restore.
        notes: other things that whoever runs them must know.
    """

    commands: list[str] = field(default_factory=list)
    limits: list[str] = field(default_factory=list)
    notes: list[str] = field(default_factory=list)

    def text(self) -> str:
        """Return the script for runmqsc, with its limits and warnings as comments."""
        comments = (f"* {sentence}" for sentence in (*self.limits, *self.notes))
        return commands.script([*comments, *self.commands]) + "\n"


def change_scripts(current: Tables, target: Tables) -> dict[str, ChangeScript]:
    """Return MQSC scripts, by queue manager, that turn the `current` definitions into `target`.

    The scripts use ALTER where they can, so secrets and attributes that were not captured stay as
    they are. They do not cover channel status, the values of secrets, or objects that snapshots do
    not store, such as AUTHINFO.
    """
    old = _definitions_by_qmgr(current)
    new = _definitions_by_qmgr(target)
    scripts = {}
    for qmgr in sorted(old.keys() | new.keys()):
        if qmgr not in new:
            limit = f"Nothing is known about the wanted state of {qmgr}, so it is left as it is."
            scripts[qmgr] = ChangeScript(limits=[limit])
        elif old.get(qmgr) != new[qmgr]:
            before = QmgrDefinitions(qmgr, old.get(qmgr, {}))
            after = QmgrDefinitions(qmgr, new[qmgr])
            scripts[qmgr] = _build_script(before, after)
    return {qmgr: script for qmgr, script in scripts.items() if script.commands or script.limits}


def _definitions_by_qmgr(tables: Tables) -> dict[str, dict[str, list[Row]]]:
    by_qmgr: dict[str, dict[str, list[Row]]] = defaultdict(lambda: defaultdict(list))
    for table in DEFINING_TABLES:
        for row in defined_rows(tables, table):
            by_qmgr[row[c.QMGR]][table].append({**row, c.SNAPSHOT_ID: None, c.SOURCE: None})
    return by_qmgr


def _build_script(current: QmgrDefinitions, target: QmgrDefinitions) -> ChangeScript:
    script = ChangeScript()
    existing = _real_objects(current)
    wanted = _real_objects(target)

    created = set()
    for key in _definition_order(wanted, existing):
        definition = wanted[key]
        # Two topic objects cannot have the same topic string, not even briefly.
        for clashing in _topics_with_same_string(definition, existing):
            script.commands.append(existing.pop(clashing).command("DELETE", {}))
        if _add_object_commands(script, existing.get(key), definition):
            created.add((definition.kind.upper(), definition.name))
        existing[key] = definition

    # A substitute namelist is defined first, and only if a command refers to it.
    script.commands[:0] = [
        namelist.command("DEFINE", namelist.values, "REPLACE")
        for namelist in target.objects
        if (namelist.kind, namelist.name) not in wanted
        and any(namelist.name in command for command in script.commands)
    ]
    for cluster in sorted(current.suspended.keys() | target.suspended.keys()):
        is_wanted = target.suspended.get(cluster, False)
        if is_wanted != current.suspended.get(cluster, False):
            script.commands.append(
                commands.suspend(cluster) if is_wanted else commands.resume(cluster)
            )
    script.commands += _authority_commands(current, target, created)
    script.commands += _chlauth_commands(current, target)

    # In reverse, so that an object is deleted before those that it refers to.
    for definition in reversed(without_keys(existing, wanted).values()):
        if definition.kind == "qmgr" or definition.name.startswith("SYSTEM."):
            script.limits.append(f"The wanted attributes of {_label(definition)} are unknown.")
        else:
            script.commands.append(definition.command("DELETE", {}))
    return script


def _real_objects(definitions: QmgrDefinitions) -> dict[_Key, ObjectDefinition]:
    """Return a queue manager's objects, without the substitutes for unknown namelists."""
    return {
        (definition.kind, definition.name): definition
        for definition in definitions.objects
        if definition.row or definition.kind == "qmgr"
    }


def _definition_order(
    wanted: Mapping[_Key, ObjectDefinition], existing: Collection[_Key]
) -> list[_Key]:
    """Sort objects by kind. A missing local queue is defined before others are pointed at it."""

    def position(key: _Key) -> tuple[int, bool]:
        is_new_local_queue = key not in existing and wanted[key].subtype == "QLOCAL"
        return KIND_ORDER.index(wanted[key].kind), not is_new_local_queue

    return sorted(wanted, key=position)


def _topics_with_same_string(
    definition: ObjectDefinition, objects: Mapping[_Key, ObjectDefinition]
) -> list[_Key]:
    topic_string = definition.row.get(c.TOPICSTR)
    if definition.kind != "topic" or not topic_string:
        return []
    return [
        key
        for key, other in objects.items()
        if other.kind == "topic"
        and other.name != definition.name
        and other.row.get(c.TOPICSTR) == topic_string
    ]


def _add_object_commands(
    script: ChangeScript, old: ObjectDefinition | None, new: ObjectDefinition
) -> bool:
    """Append the MQSC that turns an object from `old` into `new`; return whether it is created."""
    # The QMGR exists without a DEFINE, and so does a partly known SYSTEM object.
    is_built_in = new.kind == "qmgr" or (new.name.startswith("SYSTEM.") and not new.is_whole)
    if old is None and is_built_in:
        old = ObjectDefinition(new.kind, new.subtype, new.name)
    if old is not None:
        changed = _changed_keywords(old, new)
        rules = syntax.parameters("DEFINE", new.kind)
        unalterable = {keyword for keyword, rule in rules.items() if rule.is_fixed}
        if old.subtype == new.subtype and changed.isdisjoint(unalterable):
            _alter_object(script, old, new, changed)
            return False
        script.commands.append(old.command("DELETE", {}))
    script.commands.append(new.command("DEFINE", new.values))
    script.limits += _secret_warnings(new, new.secrets)
    if new.subtype == "QLOCAL":
        script.notes.append(f"{_label(new)} is created empty: no messages are restored.")
    if not new.is_whole:
        script.limits.append(f"{_label(new)} gets defaults for attributes that were not captured.")
    return True


def _alter_object(
    script: ChangeScript, old: ObjectDefinition, new: ObjectDefinition, changed: set[str]
) -> None:
    if "CLROUTE" in changed and unquote_value(str(old.values.get("CLUSTER", ""))):
        # MQ changes CLROUTE only while the topic is in no cluster.
        script.commands.append(new.command("ALTER", {"CLUSTER": _BLANK}))
        changed = changed | {"CLUSTER"}
    removed_secrets = set(old.secrets) - set(new.secrets)
    _add_alter_commands(script, new, changed | removed_secrets, removed_secrets)
    added_secrets = sorted(set(new.secrets) - set(old.secrets))
    script.limits += _secret_warnings(new, added_secrets)


def _add_alter_commands(
    script: ChangeScript, new: ObjectDefinition, changed: set[str], removed_secrets: set[str]
) -> None:
    # Only a complete definition shows that a secret is blank, and ALTER QMGR may be partial.
    is_complete = new.is_whole and new.kind != "qmgr"
    wanted = _assumed_values(new) | new.values
    if is_complete:
        wanted = {**dict.fromkeys(removed_secrets, _BLANK), **wanted}
    unknown = changed - wanted.keys()
    attributes = dict(sorted(only_keys(wanted, changed).items()))

    # REPLACE resets the unknown attributes. It has no FORCE, so those that need it go first.
    replaces = bool(unknown) and new.can_replace
    flags = ["FORCE"] if syntax.needs_force(new.kind, attributes) else []
    if attributes and (flags or not replaces):
        script.commands.append(new.command("ALTER", attributes, *flags))
    if replaces:
        script.commands.append(new.command("DEFINE", new.values, "REPLACE"))
        return

    if not is_complete:
        unknown = changed - new.values.keys() - _BLANK_IF_OMITTED.keys()
    for keyword in sorted(unknown):
        result = "it gets MQ's default" if keyword in wanted else "it is left as it is"
        script.limits.append(f"The wanted {keyword} of {_label(new)} is unknown, so {result}.")


def _changed_keywords(old: ObjectDefinition, new: ObjectDefinition) -> set[str]:
    """Return the MQSC attributes in which two definitions differ, ignoring quotes and secrets."""
    before = _assumed_values(old) | old.values
    after = _assumed_values(new) | new.values
    compared = (old.values.keys() | new.values.keys()) - set(new.secrets)
    return {
        keyword
        for keyword in compared
        if unquote_list(str(before.get(keyword, ""))) != unquote_list(str(after.get(keyword, "")))
    }


def _assumed_values(definition: ObjectDefinition) -> dict[str, str | bool]:
    """Return the values to assume for MQSC attributes that an object's definition omits.

    A partial capture's SSLCIPH, for example, is not assumed to be blank.
    """
    table = TABLE_OF.get((definition.kind, definition.subtype), "")
    return _BLANK_IF_OMITTED | {
        attribute.keyword: value_text(attribute, attribute.null_equals)
        for attribute in ATTRIBUTES.get(table, {}).values()
        if definition.is_whole or attribute.role not in (Role.DELIVERY, Role.CAVEAT)
    }


def _authority_commands(
    current: QmgrDefinitions, target: QmgrDefinitions, created: Collection[_Key]
) -> Iterator[str]:
    """Yield the SET and DELETE AUTHREC commands that turn `current` authorities into `target`.

    Deleting an object deletes its records too, so those of `created` objects are set again.
    """
    emptied = {(objtype, name) for objtype, name in created if objtype in ("QUEUE", "TOPIC")}
    old = _authorities_by_key(
        row for row in current.authorities if (row[c.OBJTYPE], row[c.PROFILE]) not in emptied
    )
    new = _authorities_by_key(target.authorities)
    for row in without_keys(old, new).values():
        yield authority_command("DELETE", row)
    for key, row in new.items():
        granted = _granted(old.get(key, {}))
        wanted = _granted(row)
        if granted - wanted:
            yield authority_command("SET", row, AUTHRMV=sorted(granted - wanted))
        if wanted - granted or key not in old or (row[c.OBJTYPE], row[c.PROFILE]) in created:
            yield authority_command("SET", row, AUTHADD=sorted(wanted) or "NONE")


def _authorities_by_key(rows: Iterable[Row]) -> dict[AuthorityKey, Row]:
    return {
        AuthorityKey(row[c.PROFILE], row[c.OBJTYPE], row[c.ENTITY_TYPE], row[c.ENTITY]): row
        for row in rows
    }


def _granted(authority_record: Row) -> set[str]:
    return set(unquote_list(authority_record.get(c.AUTHORITIES) or ""))


def _chlauth_commands(current: QmgrDefinitions, target: QmgrDefinitions) -> list[str]:
    """Return the SET CHLAUTH commands that reach `target`; restrictions last, to block nobody."""

    def restricts_access(change: tuple[Row, str]) -> bool:
        rule, action = change
        blocks = rule[c.SUBTYPE].startswith("BLOCK") or "NOACCESS" in rule[c.ATTRIBUTES]
        return blocks if action == "REPLACE" else not blocks

    changes = [
        (rule, "REPLACE")
        for name, rule in target.rules.items()
        if rule[c.ATTRIBUTES] != current.rules.get(name, {}).get(c.ATTRIBUTES)
    ]
    changes += [(rule, "REMOVE") for rule in without_keys(current.rules, target.rules).values()]
    return list(starmap(rule_command, sorted(changes, key=restricts_access)))


def _label(definition: ObjectDefinition) -> str:
    """Name an object as MQSC does, such as QLOCAL(APP.Q)."""
    return commands.parameter(definition.object_type, definition.name)


def _secret_warnings(definition: ObjectDefinition, keywords: Iterable[str]) -> Iterator[str]:
    for keyword in keywords:
        yield f"Set {keyword} of {_label(definition)} yourself: secrets are not stored."
