"""Rebuild MQSC definitions from a snapshot's rows, and the script between two snapshots."""

import json
import re
import zlib
from collections import defaultdict
from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any, Final

from clwl_spark.mq import commands, syntax
from clwl_spark.mq.attributes import ATTRIBUTES, OBJECT_TABLES, TABLE_OF, Attribute, Role, Text
from clwl_spark.mq.read import values
from clwl_spark.mq.read.rows import EVERYONE
from clwl_spark.mq.read.security import rule_command
from clwl_spark.mq.syntax import quote_value, unquote_list, unquote_value
from clwl_spark.mq.vocabulary import CHLAUTH
from clwl_spark.rows import Row
from clwl_spark.tables import TABLES
from clwl_spark.tables import columns as c


@dataclass(frozen=True, slots=True)
class Omission:
    """A row or attribute of a snapshot that no MQSC or DISPLAY output can express.

    Attributes:
        row: its `row_label`.
        column: the attribute; '' = the whole row.
    """

    row: str
    column: str
    why: str

    def __str__(self) -> str:
        column = f", {self.column}" if self.column else ""
        return f"{self.row}{column}: {self.why}"


def omission_for(table: str, row: Mapping[str, Any], column: str, why: str) -> Omission:
    """Build the record that a row, or one of its attributes, cannot be exported as MQSC."""
    return Omission(row_label(table, row), column, why)


def timestamp_attributes(row: Mapping[str, Any], prefix: str) -> list[tuple[str, str]]:
    """Return when a row was altered as (keyword, value) pairs, such as ALTDATE and ALTTIME."""
    date, _, time = str(row.get(c.ALTERED) or "").partition(" ")
    return [(f"{prefix}{x}", value) for x, value in (("DATE", date), ("TIME", time)) if value]


def row_label(table: str, row: Mapping[str, Any]) -> str:
    """Name a row by its table and key for the user, such as `queues (*, QM1, APP.Q, K)`."""
    keys = (key for key in TABLES[table].keys if key != c.SNAPSHOT_ID)
    return f"{table} ({', '.join(str(row.get(key)) for key in keys)})"


def display_value(column: str, value: object) -> str:
    """Format a value as DISPLAY prints it between parentheses. An empty one is a single blank.

    Ingest strips the quotes that some tools add, so a value that is itself quoted gets more.
    """
    text = values.to_mqsc_value(column, value)
    return f"'{text}'" if text[:1] == text[-1:] == "'" else text or " "


Tables = Mapping[str, Sequence[Row]]

_ORDER: Final = ("namelist", "process", "queue", "qmgr", "listener", "channel", "topic", "sub")
"""Objects come before those that refer to them."""
_NOT_SETTABLE: Final = values.DISPLAY_ONLY | {"", "QSGNAME", "SUBTYPE"}
_NOT_OF_DEFINITION: Final = {c.SOURCE, c.SNAPSHOT_ID, c.SUSPENDED, c.QMTYPE, c.CLUSTER}
_OF_APPLICATION: Final = re.compile(r"JMS:|AMQ\.|SYSTEM\.(?:MANAGED|JMS|BROKER)\.")
"""Names and destinations of subscriptions that an application or MQ created."""


@dataclass(slots=True)
class ObjectDefinition:
    """One object, as MQSC defines it.

    Attributes:
        kind: one of `_ORDER`.
        subtype: the type of a queue or channel.
        name: the object's name.
        values: keyword -> value in MQSC syntax, or a Boolean for a flag such as SHARE.
        secrets: the keywords whose values were left out.
        is_whole: all its attributes were captured.
        row: its first row; empty for a namelist that only stands in for an unknown one.
    """

    kind: str
    subtype: str
    name: str
    values: dict[str, str | bool] = field(default_factory=dict)
    secrets: tuple[str, ...] = ()
    is_whole: bool = False
    row: Row = field(default_factory=dict)

    @property
    def object_type(self) -> str:
        """The object's type keyword in an MQSC command, such as QLOCAL or CHANNEL."""
        return self.subtype if self.kind == "queue" else self.kind.upper()

    @property
    def can_replace(self) -> bool:
        """Whether DEFINE with REPLACE would reset nothing that the object had."""
        return self.is_whole and not self.secrets and self.kind != "qmgr"

    def command(self, verb: str, attributes: Mapping[str, str | bool], *flags: str) -> str:
        """Build an MQSC command for the object, given attribute values in MQSC syntax."""
        if self.kind == "listener" and verb != "DELETE":  # MQ requires it right after the name.
            attributes = {"TRPTYPE": self.values.get("TRPTYPE", "TCP"), **attributes}
        if self.values.get("QSGDISP", "QMGR") != "QMGR":  # It is part of an object's identity.
            attributes = {**attributes, "QSGDISP": self.values["QSGDISP"]}
        name = None if self.kind == "qmgr" else self.name
        chltype = self.subtype if self.kind == "channel" and verb != "DELETE" else None
        parameters = (commands.stored_parameter(*x) for x in attributes.items())
        return commands.command(verb, self.object_type, name, *parameters, *flags, CHLTYPE=chltype)


def value_text(attribute: Attribute, value: object) -> str | bool:
    """Convert a column's value to MQSC syntax, or to a Boolean for the flag TRIGGER."""
    if attribute.column == c.TRIGGERED:
        return bool(value)
    if attribute.values is Text.LIST:
        return ",".join(map(quote_value, str(value).split(",")))
    return next((x for x, meant in attribute.words.items() if meant == value), quote_value(value))


def authority_command(verb: str, row: Row, **authorities: object) -> str:
    """Build SET or DELETE AUTHREC for a row of `authorities`."""
    about = {
        "PROFILE": row[c.PROFILE] or None,
        "OBJTYPE": row[c.OBJTYPE] or None,
        row[c.ENTITY_TYPE]: row[c.ENTITY] or None,
    }
    return commands.command(verb, "AUTHREC", None, **about, **authorities)


class QmgrDefinitions:
    """Everything that MQSC can set on one queue manager.

    Attributes:
        objects: in an order in which MQ can define them. Rows that contradict each other give
            several definitions of one object.
        suspended: cluster -> whether the queue manager is suspended, where that is known.
        authorities: its rows of `authorities`.
        rules: its CHLAUTH rules, as rows of `definitions`, by name.
        left_out: the rows and attributes that no command can express.
    """

    def __init__(self, qmgr: str, tables: Tables) -> None:
        """Read the queue manager's own rows, by table. Null columns may be absent."""
        self.objects: list[ObjectDefinition] = []
        self.left_out: list[Omission] = []
        self.authorities = _definition_rows(tables, "authorities")
        self._stored = {
            (x[c.KIND], x[c.OBJECT]): x for x in _definition_rows(tables, "definitions")
        }
        self.rules = {name: x for (kind, name), x in self._stored.items() if kind == CHLAUTH}
        self._topics = {
            x[c.TOPIC]: x.get(c.TOPICSTR) or "" for x in _definition_rows(tables, "topics")
        }
        self._namelists: dict[str, set[str]] = {}
        for (kind, name), row in self._stored.items():
            if kind == "namelist":
                names = self._add_object(kind, "", name, row).values.get("NAMES", "")
                self._namelists[name] = set(unquote_list(str(names)))
            elif kind == "process":
                self._add_object(kind, "", name, row)
        for table in OBJECT_TABLES:
            for rows in _group_by_definition(table, _definition_rows(tables, table)):
                self._add_rows(table, rows)
        channels = {x.name for x in self.objects if x.kind == "channel"}
        for (kind, name), row in self._stored.items():
            if kind == "channel" and name not in channels and (subtype := row.get(c.SUBTYPE)):
                # A cluster channel in no cluster has no row with its CONNAME and SSLCIPH.
                self._add_object(kind, subtype, name, row).is_whole &= (
                    kind,
                    subtype,
                ) not in TABLE_OF
        self.suspended = self._read_memberships(qmgr, _definition_rows(tables, "cluster_channels"))
        self.objects.sort(key=lambda x: _ORDER.index(x.kind))

    def _add_object(self, kind: str, subtype: str, name: str, row: Row) -> ObjectDefinition:
        """Start an MQ object's definition from its raw MQSC attributes; add it and return it."""
        stored = self._stored.get((kind, name), {})
        if stored.get(c.SUBTYPE) not in (None, "", subtype):
            stored = {}
        kept = json.loads(stored.get(c.ATTRIBUTES) or "{}")
        kept = {x: kept[x] for x in kept if x not in syntax.read_only(kind, subtype)}
        stated = {x: value for x, value in kept.items() if value is not None}
        secrets, is_whole = tuple(sorted(kept.keys() - stated)), bool(stored.get(c.WHOLE))
        self.objects.append(ObjectDefinition(kind, subtype, name, stated, secrets, is_whole, row))
        return self.objects[-1]

    def _add_rows(self, table: str, rows: Sequence[Row]) -> None:
        """Rebuild an MQ object's MQSC definition from its snapshot rows, and add it to the list."""
        row, objects = rows[0], OBJECT_TABLES[table]
        kind, name = objects.kind, row[objects.name]
        if table == "cluster_channels" and not row[c.CLUSTER]:
            self._record_omissions(table, rows, "", "the CLUSRCVR channel is not in a cluster")
            return
        if not self._is_administered(kind, name, row):
            return
        subtype = row.get(c.QTYPE) or row.get(c.CHLTYPE) or objects.subtypes[0]
        definition = self._add_object(kind, subtype, name, row)
        keywords = syntax.keywords(kind, "DEFINE ALTER", subtype)
        for column, attribute in ATTRIBUTES[table].items():
            keyword, value = attribute.keyword, row.get(column)
            if keyword == "CLSTATE" and value:
                self._record_omissions(table, rows, column, f"no MQSC command sets {keyword}")
            if value is None or keyword in _NOT_SETTABLE:
                continue
            if keyword in keywords:
                # MCAST(DISABLED) is kept, and so is a value that a listener does not yet run with.
                if (value != "" and kind != "listener") or keyword not in definition.values:
                    definition.values[keyword] = value_text(attribute, value)
            elif value != attribute.default:
                self._record_omissions(table, rows, column, f"a {subtype} has no {keyword}")
        self._set_clusters(
            definition, "CLUSTER", "CLUSNL", {x.get(c.CLUSTER) or "" for x in rows} - {""}
        )
        _add_implied_attributes(definition)
        if kind == "sub":
            self._split_topic_string(definition)

    def _is_administered(self, kind: str, name: str, row: Row) -> bool:
        """Return False for listeners and subscriptions that exist without having been defined."""
        if kind not in ("listener", "sub"):
            return True
        is_automatic = row.get(c.SUBTYPE) == "PROXY" or any(
            map(_OF_APPLICATION.match, (name, row.get(c.DEST) or ""))
        )
        return bool(name) and (kind, name) in self._stored and not is_automatic

    def _split_topic_string(self, sub: ObjectDefinition) -> None:
        """Remove the part of the stored topic string that the subscription's TOPICOBJ supplies."""
        topic = unquote_value(str(sub.values.get("TOPICOBJ", "")))
        prefix, string = self._topics.get(topic), sub.row.get(c.TOPICSTR) or ""
        if prefix and f"{string}/".startswith(f"{prefix}/"):
            sub.values["TOPICSTR"] = quote_value(string[len(prefix) + 1 :])
        elif topic and prefix != "":
            del sub.values["TOPICOBJ"]
            sub.is_whole = False

    def _set_clusters(
        self, owner: ObjectDefinition, single: str, plural: str, clusters: set[str]
    ) -> None:
        """Set CLUSTER or CLUSNL (or REPOS or REPOSNL), keeping the real namelist if it is known."""
        namelist = unquote_value(str(owner.values.get(plural, "")))
        members = self._namelists.get(namelist)
        # REPOSNL can also list clusters in which the queue manager has no CLUSRCVR yet.
        if members == clusters or (owner.kind == "qmgr" and members and members > clusters):
            return
        if namelist:
            del owner.values[plural]
        names = ",".join(map(quote_value, sorted(clusters)))
        if len(clusters) == 1:
            owner.values[single] = names
        elif clusters:
            owner.values[plural] = namelist = f"CLUSTERS.{zlib.crc32(names.encode()):08X}"
            if namelist not in self._namelists:
                self._namelists[namelist] = clusters
                self.objects.append(
                    ObjectDefinition("namelist", "", namelist, {"NAMES": names}, is_whole=True)
                )

    def _read_memberships(self, qmgr: str, channels: Sequence[Row]) -> dict[str, bool]:
        """Set the QMGR's REPOS from its CLUSRCVR rows, and return SUSPEND by cluster."""
        repositories = {x[c.CLUSTER] for x in channels if x.get(c.QMTYPE) == "REPOS"}
        if repositories:
            definition = next((x for x in self.objects if x.kind == "qmgr"), None)
            self._set_clusters(
                definition or self._add_object("qmgr", "", qmgr, {}),
                "REPOS",
                "REPOSNL",
                repositories,
            )
        suspended: dict[str, bool | None] = {}
        why = "MQSC sets one value for all of a queue manager's channels in a cluster"
        for row in channels:
            first = suspended.setdefault(row[c.CLUSTER], row.get(c.SUSPENDED))
            if bool(row.get(c.SUSPENDED)) != bool(first):
                self._record_omissions("cluster_channels", [row], c.SUSPENDED, why)
            if row[c.CLUSTER] in repositories and row.get(c.QMTYPE) != "REPOS":
                self._record_omissions("cluster_channels", [row], c.QMTYPE, why)
        return {x: value for x, value in suspended.items() if x and value is not None}

    def _record_omissions(self, table: str, rows: Iterable[Row], column: str, why: str) -> None:
        """Record that MQSC cannot express these rows, or one column of them."""
        self.left_out += [omission_for(table, x, column, why) for x in rows]


def _add_implied_attributes(definition: ObjectDefinition) -> None:
    """Add a dump's blank CLUSTER and NOTRIGGER. DEFINE would copy them from the default object."""
    if "CLUSNL" in definition.values:
        definition.values.setdefault("CLUSTER", quote_value(""))
    if "TRIGTYPE" in definition.values and definition.is_whole:
        definition.values.setdefault("TRIGGER", False)


def _definition_rows(tables: Tables, table: str) -> list[Row]:
    """Return a table's rows that are definitions, not a cluster cache's DISPLAY, in key order."""
    defined = (x for x in tables.get(table, ()) if x.get(c.OBSERVER, EVERYONE) == EVERYONE)
    return sorted(defined, key=lambda row: row_label(table, row))


def _group_by_definition(table: str, rows: Iterable[Row]) -> Iterable[list[Row]]:
    """Group the rows that differ only in their cluster. A topic cannot have several clusters."""
    groups: dict[object, list[Row]] = {}
    for row in rows:
        stated = frozenset(
            x for x in row.items() if x[1] is not None and x[0] not in _NOT_OF_DEFINITION
        )
        cluster = row[c.CLUSTER] if table == "topics" else bool(row.get(c.CLUSTER))
        groups.setdefault((cluster, stated), []).append(row)
    return groups.values()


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


def change_scripts(current: Tables, target: Tables) -> dict[str, ChangeScript]:
    """Return MQSC scripts, by queue manager, that turn the `current` definitions into `target`.

    The scripts use ALTER where they can, so secrets and attributes that were not captured stay as
    they are. They do not cover channel status, the values of secrets, or objects that snapshots do
    not store, such as AUTHINFO.
    """
    old, new = _definitions_by_qmgr(current), _definitions_by_qmgr(target)
    scripts = {}
    for qmgr in sorted(old.keys() | new.keys()):
        if qmgr not in new:
            limit = f"Nothing is known about the wanted state of {qmgr}, so it is left as it is."
            scripts[qmgr] = ChangeScript(limits=[limit])
        elif old.get(qmgr) != new[qmgr]:
            scripts[qmgr] = _build_script(
                *(QmgrDefinitions(qmgr, x.get(qmgr, {})) for x in (old, new))
            )
    return {qmgr: x for qmgr, x in scripts.items() if x.commands or x.limits}


def _definitions_by_qmgr(tables: Tables) -> dict[str, dict[str, list[Row]]]:
    """Group definition rows by queue manager and table, without their snapshot and source."""
    found: dict[str, dict[str, list[Row]]] = defaultdict(lambda: defaultdict(list))
    for table in DEFINING_TABLES:
        for row in tables.get(table, ()):
            if row.get(c.OBSERVER, EVERYONE) == EVERYONE:
                found[row[c.QMGR]][table].append({**row, c.SNAPSHOT_ID: None, c.SOURCE: None})
    return found


def _build_script(current: QmgrDefinitions, target: QmgrDefinitions) -> ChangeScript:
    """Build the MQSC script that turns one queue manager's `current` definitions into `target`."""
    script = ChangeScript()
    old, new = (
        {(x.kind, x.name): x for x in side.objects if x.row or x.kind == "qmgr"}
        for side in (current, target)
    )
    created = set()
    # A missing queue is defined before other queues are pointed at it.
    in_order = sorted(
        new.items(),
        key=lambda x: (_ORDER.index(x[1].kind), x[0] in old or x[1].subtype != "QLOCAL"),
    )
    for key, definition in in_order:
        # Two topic objects cannot have the same topic string, not even for a moment.
        for rival in (
            _topics_with_same_string(definition, old) if definition.kind == "topic" else ()
        ):
            script.commands.append(old.pop(rival).command("DELETE", {}))
        if _add_object_commands(script, old.get(key), definition):
            created.add((definition.kind.upper(), definition.name))
        old[key] = definition
    script.commands[:0] = [
        x.command("DEFINE", x.values, "REPLACE")
        for x in target.objects
        if (x.kind, x.name) not in new and any(x.name in text for text in script.commands)
    ]
    for cluster in sorted(current.suspended.keys() | target.suspended.keys()):
        if (suspend := target.suspended.get(cluster, False)) != current.suspended.get(
            cluster, False
        ):
            script.commands.append((commands.suspend if suspend else commands.resume)(cluster))
    script.commands += _authority_commands(current, target, created)
    script.commands += _chlauth_commands(current, target)
    for definition in reversed([x for key, x in old.items() if key not in new]):
        if definition.kind == "qmgr" or definition.name.startswith("SYSTEM."):
            script.limits.append(f"The wanted attributes of {_label(definition)} are unknown.")
        else:
            script.commands.append(definition.command("DELETE", {}))
    return script


def _topics_with_same_string(
    topic: ObjectDefinition, objects: Mapping[_Key, ObjectDefinition]
) -> list[_Key]:
    """Return the other topic objects that have a topic's string."""
    string = topic.row.get(c.TOPICSTR)
    same = (x for x, y in objects.items() if x[0] == "topic" and y.row.get(c.TOPICSTR) == string)
    return [x for x in same if string and x[1] != topic.name]


def _add_object_commands(
    script: ChangeScript, old: ObjectDefinition | None, new: ObjectDefinition
) -> bool:
    """Append the MQSC that turns an object from `old` into `new`; return whether it is created."""
    if old is None and _is_built_in(new):
        old = ObjectDefinition(new.kind, new.subtype, new.name)
    changed = _changed_keywords(old, new) if old else set()
    fixed = {x for x, rule in syntax.parameters("DEFINE", new.kind).items() if rule.is_fixed}
    if old and old.subtype == new.subtype and changed.isdisjoint(fixed):
        if "CLROUTE" in changed and unquote_value(str(old.values.get("CLUSTER", ""))):
            # MQ changes CLROUTE only while the topic is in no cluster.
            script.commands.append(new.command("ALTER", {"CLUSTER": "' '"}))
            changed.add("CLUSTER")
        _add_alter_commands(script, new, changed, set(old.secrets) - set(new.secrets))
        script.limits += (_secret_warning(new, x) for x in new.secrets if x not in old.secrets)
        return False
    script.commands += [old.command("DELETE", {})] if old else []
    script.commands.append(new.command("DEFINE", new.values))
    script.limits += (_secret_warning(new, x) for x in new.secrets)
    if new.subtype == "QLOCAL":
        script.notes.append(f"{_label(new)} is created empty: no messages are restored.")
    if not new.is_whole:
        script.limits.append(f"{_label(new)} gets defaults for attributes that were not captured.")
    return True


def _add_alter_commands(
    script: ChangeScript, new: ObjectDefinition, changed: set[str], unset: set[str]
) -> None:
    """Append the MQSC that sets an object's changed attributes and clears its `unset` secrets."""
    is_blank = new.is_whole and new.kind != "qmgr"
    settable = dict.fromkeys(unset if is_blank else (), "' '") | _assumed_values(new) | new.values
    changed = changed | unset
    unknown = changed - settable.keys()
    attributes = {x: settable[x] for x in sorted(changed - unknown)}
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
        result = "it gets MQ's default" if keyword in settable else "it is left as it is"
        script.limits.append(f"The wanted {keyword} of {_label(new)} is unknown, so {result}.")


def _changed_keywords(old: ObjectDefinition, new: ObjectDefinition) -> set[str]:
    """Return the MQSC attributes in which two definitions differ, ignoring quotes and secrets."""
    before, after = (_assumed_values(x) | x.values for x in (old, new))
    return {
        x
        for x in old.values.keys() | new.values.keys()
        if x not in new.secrets
        and unquote_list(str(before.get(x, ""))) != unquote_list(str(after.get(x, "")))
    }


def _assumed_values(definition: ObjectDefinition) -> dict[str, str | bool]:
    """Return the values to assume for MQSC attributes that an object's definition omits.

    A partial capture's SSLCIPH, for example, is not assumed to be blank.
    """
    declared = ATTRIBUTES.get(TABLE_OF.get((definition.kind, definition.subtype), ""), {})
    return _SHARING | {
        x.keyword: value_text(x, x.null_equals)
        for x in declared.values()
        if definition.is_whole or x.role not in (Role.DELIVERY, Role.CAVEAT)
    }


def _authority_commands(
    current: QmgrDefinitions, target: QmgrDefinitions, created: Collection[_Key]
) -> Iterator[str]:
    """Yield the SET and DELETE AUTHREC commands that turn `current` authorities into `target`.

    Deleting an object deletes its records too, so those of `created` objects are set again.
    """
    emptied = {x for x in created if x[0] in ("QUEUE", "TOPIC")}
    old, new = (
        {tuple(row[x] for x in _AUTHORITY): row for row in side.authorities}
        for side in (current, target)
    )
    old = {x: row for x, row in old.items() if (row[c.OBJTYPE], row[c.PROFILE]) not in emptied}
    yield from (authority_command("DELETE", row) for key, row in old.items() if key not in new)
    for key, row in new.items():
        had, has = (set(unquote_list(x.get(c.AUTHORITIES) or "")) for x in (old.get(key, {}), row))
        if had - has:
            yield authority_command("SET", row, AUTHRMV=sorted(had - has))
        if has - had or key not in old or (row[c.OBJTYPE], row[c.PROFILE]) in created:
            yield authority_command("SET", row, AUTHADD=sorted(has) or "NONE")


def _chlauth_commands(current: QmgrDefinitions, target: QmgrDefinitions) -> Iterator[str]:
    """Yield the SET CHLAUTH commands that reach `target`; restrictions last, to block nobody."""
    old, new = current.rules, target.rules
    changed = (
        x for name, x in new.items() if x[c.ATTRIBUTES] != old.get(name, {}).get(c.ATTRIBUTES)
    )
    steps = [*((x, "REPLACE") for x in changed), *((old[x], "REMOVE") for x in old if x not in new)]

    def restricts(step: tuple[Row, str]) -> bool:
        blocks = step[0][c.SUBTYPE].startswith("BLOCK") or "NOACCESS" in step[0][c.ATTRIBUTES]
        return blocks == (step[1] == "REPLACE")

    return (rule_command(*x) for x in sorted(steps, key=restricts))


def _is_built_in(definition: ObjectDefinition) -> bool:
    """Return whether an object exists without a DEFINE: the QMGR, or a partly known SYSTEM one."""
    is_system = definition.name.startswith("SYSTEM.") and not definition.is_whole
    return definition.kind == "qmgr" or is_system


def _label(definition: ObjectDefinition) -> str:
    """Name an object as MQSC does, such as QLOCAL(APP.Q)."""
    return commands.parameter(definition.object_type, definition.name)


def _secret_warning(definition: ObjectDefinition, keyword: str) -> str:
    """Return the warning that a secret attribute, such as a password, must be set by hand."""
    return f"Set {keyword} of {_label(definition)} yourself: secrets are not stored."
