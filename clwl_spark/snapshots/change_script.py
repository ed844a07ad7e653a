"""Build the MQSC that turns one snapshot's definitions into another's."""

from collections import defaultdict
from collections.abc import Collection, Iterator, Mapping
from dataclasses import dataclass, field
from typing import Final

from clwl_spark.mq import commands, syntax
from clwl_spark.mq.attributes import ATTRIBUTES, OBJECT_TABLES, TABLE_OF, Role
from clwl_spark.mq.quoting import cook, cook_list
from clwl_spark.mq.read.channel_rules import rule_command
from clwl_spark.mq.read.rows import EVERYONE
from clwl_spark.snapshots.definitions import (
    ObjectDefinition,
    QmgrDefinitions,
    Row,
    Tables,
    authority_command,
    value_text,
)
from clwl_spark.tables import columns as c

DEFINING_TABLES: Final = (*OBJECT_TABLES, "definitions", "authorities")
"""The tables that `change_scripts` reads."""

_SHARING: Final = {x: "' '" for pair in syntax.EXCLUSIVE for x in pair}
_Key = tuple[str, str]
_AUTHORITY: Final = (c.PROFILE, c.OBJTYPE, c.ENTITY_TYPE, c.ENTITY)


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
        comments = (f"* {x}" for x in (*self.limits, *self.notes))
        return commands.script([*comments, *self.commands]) + "\n"


def change_scripts(current: Tables, wanted: Tables) -> dict[str, ChangeScript]:
    """Return a script for each queue manager whose definitions differ between two snapshots.

    The scripts use ALTER where they can, so secrets and attributes that were not captured stay as
    they are. They do not cover channel status, the values of secrets, or objects that snapshots do
    not store, such as AUTHINFO.

    Args:
        current: the rows of the snapshot that the scripts run on, by table.
        wanted: the rows of the snapshot to arrive at.
    """
    old, new = _by_qmgr(current), _by_qmgr(wanted)
    scripts = {}
    for qmgr in sorted(old.keys() | new.keys()):
        if qmgr not in new:
            limit = f"Nothing is known about the wanted state of {qmgr}, so it is left as it is."
            scripts[qmgr] = ChangeScript(limits=[limit])
        elif old.get(qmgr) != new[qmgr]:
            scripts[qmgr] = _script(*(QmgrDefinitions(qmgr, x.get(qmgr, {})) for x in (old, new)))
    return {qmgr: x for qmgr, x in scripts.items() if x.commands or x.limits}


def _by_qmgr(tables: Tables) -> dict[str, dict[str, list[Row]]]:
    found: dict[str, dict[str, list[Row]]] = defaultdict(lambda: defaultdict(list))
    for table in DEFINING_TABLES:
        for row in tables.get(table, ()):
            if row.get(c.OBSERVER, EVERYONE) == EVERYONE:
                found[row[c.QMGR]][table].append({**row, c.SNAPSHOT_ID: None, c.SOURCE: None})
    return found


def _script(current: QmgrDefinitions, wanted: QmgrDefinitions) -> ChangeScript:
    script = ChangeScript()
    old, new = (
        {(x.kind, x.name): x for x in side.objects if x.row or x.kind == "qmgr"}
        for side in (current, wanted)
    )
    created = set()
    for key, definition in new.items():
        # Two topic objects cannot have the same topic string, not even for a moment.
        for rival in _rivals(definition, old) if definition.kind == "topic" else ():
            script.commands.append(old.pop(rival).command("DELETE", {}))
        if _change(script, old.get(key), definition):
            created.add((definition.kind.upper(), definition.name))
        old[key] = definition
    script.commands[:0] = [
        x.command("DEFINE", x.values, "REPLACE")
        for x in wanted.objects
        if (x.kind, x.name) not in new and any(x.name in text for text in script.commands)
    ]
    for cluster in sorted(current.suspended.keys() | wanted.suspended.keys()):
        if (suspend := wanted.suspended.get(cluster, False)) != current.suspended.get(
            cluster, False
        ):
            script.commands.append((commands.suspend if suspend else commands.resume)(cluster))
    script.commands += _authorities(current, wanted, created)
    script.commands += _rules(current, wanted)
    for definition in reversed([x for key, x in old.items() if key not in new]):
        if definition.kind == "qmgr" or definition.name.startswith("SYSTEM."):
            script.limits.append(f"The wanted attributes of {_label(definition)} are unknown.")
        else:
            script.commands.append(definition.command("DELETE", {}))
    return script


def _rivals(topic: ObjectDefinition, objects: Mapping[_Key, ObjectDefinition]) -> list[_Key]:
    """Return the other topic objects that have a topic's string."""
    string = topic.row.get(c.TOPICSTR)
    same = (x for x, y in objects.items() if x[0] == "topic" and y.row.get(c.TOPICSTR) == string)
    return [x for x in same if string and x[1] != topic.name]


def _change(script: ChangeScript, old: ObjectDefinition | None, new: ObjectDefinition) -> bool:
    """Add the commands for one object, and return whether they create it."""
    if old is None and _is_supplied(new):
        old = ObjectDefinition(new.kind, new.subtype, new.name)
    changed = _changed(old, new) if old else set()
    fixed = {x for x, rule in syntax.parameters("DEFINE", new.kind).items() if rule.is_fixed}
    if old and old.subtype == new.subtype and changed.isdisjoint(fixed):
        if "CLROUTE" in changed and cook(str(old.values.get("CLUSTER", ""))):
            # MQ changes CLROUTE only while the topic is in no cluster.
            script.commands.append(new.command("ALTER", {"CLUSTER": "' '"}))
            changed.add("CLUSTER")
        _alter(script, new, changed, set(old.secrets) - set(new.secrets))
        script.limits += (_secret(new, x) for x in new.secrets if x not in old.secrets)
        return False
    script.commands += [old.command("DELETE", {})] if old else []
    script.commands.append(new.command("DEFINE", new.values))
    script.limits += (_secret(new, x) for x in new.secrets)
    if new.subtype == "QLOCAL":
        script.notes.append(f"{_label(new)} is created empty: no messages are restored.")
    if not new.is_whole:
        script.limits.append(f"{_label(new)} gets defaults for attributes that were not captured.")
    return True


def _alter(script: ChangeScript, new: ObjectDefinition, changed: set[str], unset: set[str]) -> None:
    """Add the commands that set an object's changed attributes and clear its `unset` secrets."""
    is_blank = new.is_whole and new.kind != "qmgr"
    known = dict.fromkeys(unset if is_blank else (), "' '") | _defaults(new) | new.values
    changed = changed | unset
    unknown = changed - known.keys()
    attributes = {x: known[x] for x in sorted(changed - unknown)}
    forced = syntax.needs_force(new.kind, attributes)
    replaces = unknown and new.can_replace
    # REPLACE has no FORCE, so the attributes that need it are altered first.
    if attributes and (forced or not replaces):
        script.commands.append(new.command("ALTER", attributes, *["FORCE"] * bool(forced)))
    if replaces:
        script.commands.append(new.command("DEFINE", new.values, "REPLACE"))
        return
    if not new.is_whole or new.kind == "qmgr":
        unknown = changed - new.values.keys() - _SHARING.keys()
    for keyword in sorted(unknown):
        result = "it gets MQ's default" if keyword in known else "it is left as it is"
        script.limits.append(f"The wanted {keyword} of {_label(new)} is unknown, so {result}.")


def _changed(old: ObjectDefinition, new: ObjectDefinition) -> set[str]:
    """Return the keywords whose values differ, however they are quoted."""
    before, after = (_defaults(x) | x.values for x in (old, new))
    return {
        x
        for x in old.values.keys() | new.values.keys()
        if x not in new.secrets
        and cook_list(str(before.get(x, ""))) != cook_list(str(after.get(x, "")))
    }


def _defaults(definition: ObjectDefinition) -> dict[str, str | bool]:
    """Return what unstated attributes are taken to be. A partial capture's SSLCIPH is not blank."""
    declared = ATTRIBUTES.get(TABLE_OF.get((definition.kind, definition.subtype), ""), {})
    return _SHARING | {
        x.keyword: value_text(x, x.null_equals)
        for x in declared.values()
        if definition.is_whole or x.role not in (Role.DELIVERY, Role.CAVEAT)
    }


def _authorities(
    current: QmgrDefinitions, wanted: QmgrDefinitions, created: Collection[_Key]
) -> Iterator[str]:
    """Yield the changes of authority records. Deleting an object deletes its records too."""
    emptied = {x for x in created if x[0] in ("QUEUE", "TOPIC")}
    old, new = (
        {tuple(row[x] for x in _AUTHORITY): row for row in side.authorities}
        for side in (current, wanted)
    )
    old = {x: row for x, row in old.items() if (row[c.OBJTYPE], row[c.PROFILE]) not in emptied}
    yield from (authority_command("DELETE", row) for key, row in old.items() if key not in new)
    for key, row in new.items():
        had, has = (set(cook_list(x.get(c.AUTHORITIES) or "")) for x in (old.get(key, {}), row))
        if had - has:
            yield authority_command("SET", row, AUTHRMV=sorted(had - has))
        if has - had or key not in old or (row[c.OBJTYPE], row[c.PROFILE]) in created:
            yield authority_command("SET", row, AUTHADD=sorted(has) or "NONE")


def _rules(current: QmgrDefinitions, wanted: QmgrDefinitions) -> Iterator[str]:
    """Yield the changes of CHLAUTH rules, in an order that blocks no connection for a moment."""
    old, new = current.rules, wanted.rules
    changed = (
        x for name, x in new.items() if x[c.ATTRIBUTES] != old.get(name, {}).get(c.ATTRIBUTES)
    )
    steps = [*((x, "REPLACE") for x in changed), *((old[x], "REMOVE") for x in old if x not in new)]

    def restricts(step: tuple[Row, str]) -> bool:
        blocks = step[0][c.SUBTYPE].startswith("BLOCK") or "NOACCESS" in step[0][c.ATTRIBUTES]
        return blocks == (step[1] == "REPLACE")

    return (rule_command(*x) for x in sorted(steps, key=restricts))


def _is_supplied(definition: ObjectDefinition) -> bool:
    """Return whether the object exists even if no file defines it."""
    is_system = definition.name.startswith("SYSTEM.") and not definition.is_whole
    return definition.kind == "qmgr" or is_system


def _label(definition: ObjectDefinition) -> str:
    return commands.parameter(definition.object_type, definition.name)


def _secret(definition: ObjectDefinition, keyword: str) -> str:
    return f"Set {keyword} of {_label(definition)} yourself: secrets are not stored."
