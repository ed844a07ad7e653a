"""Rebuild the whole definitions of a queue manager's objects from a snapshot's rows."""

import json
import re
import zlib
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any, Final

from clwl_spark.mq import commands, syntax
from clwl_spark.mq.attributes import ATTRIBUTES, OBJECT_TABLES, TABLE_OF, Attribute, Text
from clwl_spark.mq.quoting import cook, cook_list, spelled
from clwl_spark.mq.read import values
from clwl_spark.mq.read.rows import EVERYONE
from clwl_spark.mq.vocabulary import CHLAUTH
from clwl_spark.snapshots.spelling import Omission, key_of, left_out_of
from clwl_spark.tables import columns as c

Row = Mapping[str, Any]
Tables = Mapping[str, Sequence[Row]]

_ORDER: Final = ("namelist", "queue", "qmgr", "listener", "channel", "topic", "sub")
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
        """Its keyword in a command, such as QLOCAL or CHANNEL."""
        return self.subtype if self.kind == "queue" else self.kind.upper()

    @property
    def can_replace(self) -> bool:
        """Whether DEFINE with REPLACE would reset nothing that the object had."""
        return self.is_whole and not self.secrets and self.kind != "qmgr"

    def command(self, verb: str, attributes: Mapping[str, str | bool], *flags: str) -> str:
        """Build a command for the object, with attributes in the form of `values`."""
        if self.kind == "listener" and verb != "DELETE":  # MQ requires it right after the name.
            attributes = {"TRPTYPE": self.values.get("TRPTYPE", "TCP"), **attributes}
        if self.values.get("QSGDISP", "QMGR") != "QMGR":  # It is part of an object's identity.
            attributes = {**attributes, "QSGDISP": self.values["QSGDISP"]}
        name = None if self.kind == "qmgr" else self.name
        chltype = self.subtype if self.kind == "channel" and verb != "DELETE" else None
        parameters = (commands.stored_parameter(*x) for x in attributes.items())
        return commands.command(verb, self.object_type, name, *parameters, *flags, CHLTYPE=chltype)


def value_text(attribute: Attribute, value: object) -> str | bool:
    """Convert a column's value to the form of `ObjectDefinition.values`."""
    if attribute.column == c.TRIGGERED:
        return bool(value)
    if attribute.values is Text.LIST:
        return ",".join(map(spelled, str(value).split(",")))
    return next((x for x, meant in attribute.words.items() if meant == value), spelled(value))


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
        self.authorities = _own(tables, "authorities")
        self._stored = {(x[c.KIND], x[c.OBJECT]): x for x in _own(tables, "definitions")}
        self.rules = {name: x for (kind, name), x in self._stored.items() if kind == CHLAUTH}
        self._topics = {x[c.TOPIC]: x.get(c.TOPICSTR) or "" for x in _own(tables, "topics")}
        self._namelists: dict[str, set[str]] = {}
        for (kind, name), row in self._stored.items():
            if kind == "namelist":
                names = self._add(kind, "", name, row).values.get("NAMES", "")
                self._namelists[name] = set(cook_list(str(names)))
        for table in OBJECT_TABLES:
            for rows in _by_definition(table, _own(tables, table)):
                self._add_rows(table, rows)
        channels = {x.name for x in self.objects if x.kind == "channel"}
        for (kind, name), row in self._stored.items():
            if kind == "channel" and name not in channels and (subtype := row.get(c.SUBTYPE)):
                # A cluster channel in no cluster has no row with its CONNAME and SSLCIPH.
                self._add(kind, subtype, name, row).is_whole &= (kind, subtype) not in TABLE_OF
        self.suspended = self._memberships(qmgr, _own(tables, "cluster_channels"))
        self.objects.sort(key=lambda x: _ORDER.index(x.kind))

    def _add(self, kind: str, subtype: str, name: str, row: Row) -> ObjectDefinition:
        """Add an object with the attributes that have no column."""
        stored = self._stored.get((kind, name), {})
        if stored.get(c.SUBTYPE) not in (None, "", subtype):
            stored = {}
        kept = json.loads(stored.get(c.ATTRIBUTES) or "{}")
        kept = {x: kept[x] for x in kept if x not in syntax.read_only(kind, subtype)}
        known = {x: value for x, value in kept.items() if value is not None}
        secrets, is_whole = tuple(sorted(kept.keys() - known)), bool(stored.get(c.WHOLE))
        self.objects.append(ObjectDefinition(kind, subtype, name, known, secrets, is_whole, row))
        return self.objects[-1]

    def _add_rows(self, table: str, rows: Sequence[Row]) -> None:
        """Add the object that has these rows, one for each of its clusters."""
        row, objects = rows[0], OBJECT_TABLES[table]
        kind, name = objects.kind, row[objects.name]
        if table == "cluster_channels" and not row[c.CLUSTER]:
            self._leave_out(table, rows, "", "the CLUSRCVR channel is not in a cluster")
            return
        if not self._is_administered(kind, name, row):
            return
        subtype = row.get(c.QTYPE) or row.get(c.CHLTYPE) or objects.subtypes[0]
        definition = self._add(kind, subtype, name, row)
        keywords = syntax.keywords(kind, "DEFINE ALTER", subtype)
        for column, attribute in ATTRIBUTES[table].items():
            keyword, value = attribute.keyword, row.get(column)
            if keyword == "CLSTATE" and value:
                self._leave_out(table, rows, column, f"no MQSC command sets {keyword}")
            if value is None or keyword in _NOT_SETTABLE:
                continue
            if keyword in keywords:
                if value != "" or keyword not in definition.values:  # MCAST(DISABLED) is kept.
                    definition.values[keyword] = value_text(attribute, value)
            elif value != attribute.default:
                self._leave_out(table, rows, column, f"a {subtype} has no {keyword}")
        self._share(definition, "CLUSTER", "CLUSNL", {x.get(c.CLUSTER) or "" for x in rows} - {""})
        _state_implied(definition)
        if kind == "sub":
            self._split_topic_string(definition)

    def _is_administered(self, kind: str, name: str, row: Row) -> bool:
        """Exclude listeners and subscriptions that exist without having been defined."""
        if kind not in ("listener", "sub"):
            return True
        is_automatic = row.get(c.SUBTYPE) == "PROXY" or any(
            map(_OF_APPLICATION.match, (name, row.get(c.DEST) or ""))
        )
        return bool(name) and (kind, name) in self._stored and not is_automatic

    def _split_topic_string(self, sub: ObjectDefinition) -> None:
        """Remove the part of the stored topic string that the subscription's TOPICOBJ supplies."""
        topic = cook(str(sub.values.get("TOPICOBJ", "")))
        prefix, string = self._topics.get(topic), sub.row.get(c.TOPICSTR) or ""
        if prefix and f"{string}/".startswith(f"{prefix}/"):
            sub.values["TOPICSTR"] = spelled(string[len(prefix) + 1 :])
        elif topic and prefix != "":
            del sub.values["TOPICOBJ"]
            sub.is_whole = False

    def _share(self, owner: ObjectDefinition, single: str, listed: str, clusters: set[str]) -> None:
        """Set CLUSTER or CLUSNL (or REPOS or REPOSNL), keeping the real namelist if it is known."""
        namelist = cook(str(owner.values.get(listed, "")))
        known = self._namelists.get(namelist)
        # REPOSNL can also list clusters in which the queue manager has no CLUSRCVR yet.
        if known == clusters or (owner.kind == "qmgr" and known and known > clusters):
            return
        if namelist:
            del owner.values[listed]
        names = ",".join(map(spelled, sorted(clusters)))
        if len(clusters) == 1:
            owner.values[single] = names
        elif clusters:
            owner.values[listed] = namelist = f"CLUSTERS.{zlib.crc32(names.encode()):08X}"
            if namelist not in self._namelists:
                self._namelists[namelist] = clusters
                self.objects.append(
                    ObjectDefinition("namelist", "", namelist, {"NAMES": names}, is_whole=True)
                )

    def _memberships(self, qmgr: str, channels: Sequence[Row]) -> dict[str, bool]:
        """Set REPOS, and return the suspensions. The CLUSRCVRs' rows hold both."""
        repositories = {x[c.CLUSTER] for x in channels if x.get(c.QMTYPE) == "REPOS"}
        if repositories:
            own = next((x for x in self.objects if x.kind == "qmgr"), None)
            self._share(own or self._add("qmgr", "", qmgr, {}), "REPOS", "REPOSNL", repositories)
        suspended: dict[str, bool | None] = {}
        why = "MQSC sets one value for all of a queue manager's channels in a cluster"
        for row in channels:
            first = suspended.setdefault(row[c.CLUSTER], row.get(c.SUSPENDED))
            if bool(row.get(c.SUSPENDED)) != bool(first):
                self._leave_out("cluster_channels", [row], c.SUSPENDED, why)
            if row[c.CLUSTER] in repositories and row.get(c.QMTYPE) != "REPOS":
                self._leave_out("cluster_channels", [row], c.QMTYPE, why)
        return {x: value for x, value in suspended.items() if x and value is not None}

    def _leave_out(self, table: str, rows: Iterable[Row], column: str, why: str) -> None:
        self.left_out += [left_out_of(table, x, column, why) for x in rows]


def _state_implied(definition: ObjectDefinition) -> None:
    """Add a dump's blank CLUSTER and NOTRIGGER. DEFINE would copy them from the default object."""
    if "CLUSNL" in definition.values:
        definition.values.setdefault("CLUSTER", spelled(""))
    if "TRIGTYPE" in definition.values and definition.is_whole:
        definition.values.setdefault("TRIGGER", False)


def _own(tables: Tables, table: str) -> list[Row]:
    """Return a table's rows without those of cluster views, in key order."""
    own = (x for x in tables.get(table, ()) if x.get(c.OBSERVER, EVERYONE) == EVERYONE)
    return sorted(own, key=lambda row: key_of(table, row))


def _by_definition(table: str, rows: Iterable[Row]) -> Iterable[list[Row]]:
    """Group the rows that differ only in their cluster. A topic cannot have several clusters."""
    groups: dict[object, list[Row]] = {}
    for row in rows:
        stated = frozenset(
            x for x in row.items() if x[1] is not None and x[0] not in _NOT_OF_DEFINITION
        )
        cluster = row[c.CLUSTER] if table == "topics" else bool(row.get(c.CLUSTER))
        groups.setdefault((cluster, stated), []).append(row)
    return groups.values()
