"""Rebuild a queue manager's MQSC definitions from its rows in a snapshot."""

import json
import re
import zlib
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from functools import partial
from typing import Any, Final

from clwl_spark.mq import commands, syntax
from clwl_spark.mq.attributes import ATTRIBUTES, OBJECT_TABLES, TABLE_OF, Attribute, Text
from clwl_spark.mq.read import values
from clwl_spark.mq.read.base import repository_clusters
from clwl_spark.mq.syntax import quote_value, unquote_list, unquote_value
from clwl_spark.mq.text.lists import other_than
from clwl_spark.mq.vocabulary import CHLAUTH
from clwl_spark.rows import Row, group_by, without_empty, without_keys, without_nulls
from clwl_spark.snapshots.qmgr_rows import defined_rows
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
    return Omission(row_label(table, row), column, why)


def timestamp_attributes(row: Mapping[str, Any], prefix: str) -> list[tuple[str, str]]:
    """Return when a row was altered as (keyword, value) pairs, such as ALTDATE and ALTTIME."""
    date, _, time = str(row.get(c.ALTERED) or "").partition(" ")
    return list(without_empty({f"{prefix}DATE": date, f"{prefix}TIME": time}).items())


def row_label(table: str, row: Mapping[str, Any]) -> str:
    """Name a row by its table and key for the user, such as `queues (*, QM1, APP.Q, K)`."""
    keys = other_than(TABLES[table].keys, c.SNAPSHOT_ID)
    return f"{table} ({', '.join(str(row.get(key)) for key in keys)})"


def display_value(column: str, value: object) -> str:
    """Format a value as DISPLAY prints it between parentheses. An empty one is a single blank.

    Ingest strips the quotes that some tools add, so a value that is itself quoted gets more.
    """
    text = values.to_mqsc_value(column, value)
    if text.startswith("'") and text.endswith("'"):
        return f"'{text}'"
    return text or " "


Tables = Mapping[str, Sequence[Row]]

KIND_ORDER: Final = ("namelist", "process", "queue", "qmgr", "listener", "channel", "topic", "sub")
"""Objects come before those that refer to them."""
_NOT_SETTABLE: Final = values.DISPLAY_ONLY | {"", "QSGNAME", "SUBTYPE"}
_NOT_OF_DEFINITION: Final = {c.SOURCE, c.SNAPSHOT_ID, c.SUSPENDED, c.QMTYPE, c.CLUSTER}
_OF_APPLICATION: Final = re.compile(r"JMS:|AMQ\.|SYSTEM\.(?:MANAGED|JMS|BROKER)\.")
"""Names and destinations of subscriptions that an application or MQ created."""


@dataclass(slots=True)
class ObjectDefinition:
    """One object, as MQSC defines it.

    Attributes:
        kind: one of `KIND_ORDER`.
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
        return self.subtype if self.kind == "queue" else self.kind.upper()

    @property
    def can_replace(self) -> bool:
        """Whether DEFINE with REPLACE would reset nothing that the object had."""
        return self.is_whole and not self.secrets and self.kind != "qmgr"

    def command(self, verb: str, attributes: Mapping[str, str | bool], *flags: str) -> str:
        if self.kind == "listener" and verb != "DELETE":  # MQ requires it right after the name.
            attributes = {"TRPTYPE": self.values.get("TRPTYPE", "TCP"), **attributes}
        if self.values.get("QSGDISP", "QMGR") != "QMGR":  # It is part of an object's identity.
            attributes = {**attributes, "QSGDISP": self.values["QSGDISP"]}
        name = None if self.kind == "qmgr" else self.name
        chltype = self.subtype if self.kind == "channel" and verb != "DELETE" else None
        parameters = (
            commands.stored_parameter(keyword, value) for keyword, value in attributes.items()
        )
        return commands.command(verb, self.object_type, name, *parameters, *flags, CHLTYPE=chltype)


def value_text(attribute: Attribute, value: object) -> str | bool:
    """Convert a column's value to MQSC syntax, or to a Boolean for the flag TRIGGER."""
    if attribute.column == c.TRIGGERED:
        return bool(value)
    if attribute.values is Text.LIST:
        return ",".join(map(quote_value, str(value).split(",")))
    for word, meaning in attribute.words.items():
        if meaning == value:
            return word
    return quote_value(value)


def authority_command(verb: str, row: Row, **authorities: object) -> str:
    """Build SET or DELETE AUTHREC for a row of `authorities`."""
    identity = {
        "PROFILE": row[c.PROFILE] or None,
        "OBJTYPE": row[c.OBJTYPE] or None,
        row[c.ENTITY_TYPE]: row[c.ENTITY] or None,
    }
    return commands.command(verb, "AUTHREC", None, **identity, **authorities)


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
        # The table `definitions` has, as MQSC, the attributes that no other table has columns for.
        self._stored = {
            (row[c.KIND], row[c.OBJECT]): row for row in _definition_rows(tables, "definitions")
        }
        self.rules = {name: row for (kind, name), row in self._stored.items() if kind == CHLAUTH}
        self._topic_strings = {
            row[c.TOPIC]: row.get(c.TOPICSTR) or "" for row in _definition_rows(tables, "topics")
        }
        self._namelists: dict[str, set[str]] = {}

        for (kind, name), row in self._stored.items():
            if kind == "namelist":
                namelist = self._add_object(kind, "", name, row)
                members = unquote_list(str(namelist.values.get("NAMES", "")))
                self._namelists[name] = set(members)
            elif kind == "process":
                self._add_object(kind, "", name, row)
        for table in OBJECT_TABLES:
            for rows in _group_by_definition(table, _definition_rows(tables, table)):
                self._add_rows(table, rows)
        self._add_remaining_channels()
        receivers = _definition_rows(tables, "cluster_channels")
        if clusters := repository_clusters(receivers):
            existing = next((each for each in self.objects if each.kind == "qmgr"), None)
            definition = existing or self._add_object("qmgr", "", qmgr, {})
            self._set_clusters(definition, "REPOS", "REPOSNL", clusters)
        self.suspended = self._read_suspensions(receivers)
        self.objects.sort(key=lambda definition: KIND_ORDER.index(definition.kind))

    def names_of(self, kind: str) -> set[str]:
        return {definition.name for definition in self.objects if definition.kind == kind}

    def _add_remaining_channels(self) -> None:
        added = self.names_of("channel")
        for (kind, name), row in self._stored.items():
            chltype = row.get(c.SUBTYPE)
            if kind == "channel" and chltype and name not in added:
                channel = self._add_object(kind, chltype, name, row)
                # A cluster channel in no cluster has no row with its CONNAME and SSLCIPH.
                if (kind, chltype) in TABLE_OF:
                    channel.is_whole = False

    def _add_object(self, kind: str, subtype: str, name: str, row: Row) -> ObjectDefinition:
        stored = self._stored.get((kind, name), {})
        if stored.get(c.SUBTYPE) not in (None, "", subtype):
            stored = {}  # That is another object of the same name.
        definition = ObjectDefinition(
            kind, subtype, name, is_whole=bool(stored.get(c.WHOLE)), row=row
        )
        attributes = json.loads(stored.get(c.ATTRIBUTES) or "{}")
        settable = without_keys(attributes, syntax.read_only(kind, subtype))
        definition.values = without_nulls(settable)
        definition.secrets = tuple(sorted(settable.keys() - definition.values.keys()))
        self.objects.append(definition)
        return definition

    def _add_rows(self, table: str, rows: Sequence[Row]) -> None:
        row = rows[0]
        object_table = OBJECT_TABLES[table]
        kind = object_table.kind
        name = row[object_table.name]
        if table == "cluster_channels" and not row[c.CLUSTER]:
            self._record_omissions(table, rows, "", "the CLUSRCVR channel is not in a cluster")
            return
        if not self._is_administered(kind, name, row):
            return

        subtype = row.get(c.QTYPE) or row.get(c.CHLTYPE) or object_table.subtypes[0]
        definition = self._add_object(kind, subtype, name, row)
        self._set_attributes(definition, table, rows)
        clusters = {row[c.CLUSTER] for row in rows if row.get(c.CLUSTER)}
        self._set_clusters(definition, "CLUSTER", "CLUSNL", clusters)
        # A dump has a blank CLUSTER and NOTRIGGER. DEFINE would copy them from the default object.
        if "CLUSNL" in definition.values:
            definition.values.setdefault("CLUSTER", quote_value(""))
        if "TRIGTYPE" in definition.values and definition.is_whole:
            definition.values.setdefault("TRIGGER", False)
        if kind == "sub":
            self._split_topic_string(definition)

    def _set_attributes(
        self, definition: ObjectDefinition, table: str, rows: Sequence[Row]
    ) -> None:
        settable = syntax.keywords(definition.kind, "DEFINE ALTER", definition.subtype)
        for column, attribute in ATTRIBUTES[table].items():
            keyword = attribute.keyword
            value = rows[0].get(column)
            if keyword == "CLSTATE" and value:
                self._record_omissions(table, rows, column, f"no MQSC command sets {keyword}")
            if value is None or keyword in _NOT_SETTABLE:
                continue
            if keyword in settable:
                # MCAST(DISABLED) is kept, and so is a value that a listener does not yet run with.
                keeps_stored = value == "" or definition.kind == "listener"
                if not (keeps_stored and keyword in definition.values):
                    definition.values[keyword] = value_text(attribute, value)
            elif value != attribute.default:
                why = f"a {definition.subtype} has no {keyword}"
                self._record_omissions(table, rows, column, why)

    def _is_administered(self, kind: str, name: str, row: Row) -> bool:
        """Return False for listeners and subscriptions that exist without having been defined."""
        if kind not in ("listener", "sub"):
            return True
        destination = row.get(c.DEST) or ""
        is_of_application = _OF_APPLICATION.match(name) or _OF_APPLICATION.match(destination)
        if is_of_application or row.get(c.SUBTYPE) == "PROXY":
            return False
        return bool(name) and (kind, name) in self._stored

    def _split_topic_string(self, subscription: ObjectDefinition) -> None:
        """Remove the part of the stored topic string that the subscription's TOPICOBJ supplies."""
        topic_object = unquote_value(str(subscription.values.get("TOPICOBJ", "")))
        prefix = self._topic_strings.get(topic_object)
        topic_string = subscription.row.get(c.TOPICSTR) or ""
        if prefix and f"{topic_string}/".startswith(f"{prefix}/"):
            subscription.values["TOPICSTR"] = quote_value(topic_string[len(prefix) + 1 :])
        elif topic_object and prefix != "":
            # The topic object is unknown or has changed, so subscribe to the full string instead.
            del subscription.values["TOPICOBJ"]
            subscription.is_whole = False

    def _set_clusters(
        self,
        definition: ObjectDefinition,
        cluster_keyword: str,
        namelist_keyword: str,
        clusters: set[str],
    ) -> None:
        """Set CLUSTER or CLUSNL (or REPOS or REPOSNL), keeping the real namelist if it is known."""
        namelist = unquote_value(str(definition.values.get(namelist_keyword, "")))
        members = self._namelists.get(namelist)
        # REPOSNL can also list clusters in which the queue manager has no CLUSRCVR yet.
        if members == clusters or (definition.kind == "qmgr" and members and members > clusters):
            return
        if namelist:
            del definition.values[namelist_keyword]
        if len(clusters) == 1:
            definition.values[cluster_keyword] = quote_value(min(clusters))
        elif clusters:
            names = ",".join(map(quote_value, sorted(clusters)))
            substitute = f"CLUSTERS.{zlib.crc32(names.encode()):08X}"
            definition.values[namelist_keyword] = substitute
            if substitute not in self._namelists:
                self._namelists[substitute] = clusters
                self.objects.append(
                    ObjectDefinition("namelist", "", substitute, {"NAMES": names}, is_whole=True)
                )

    def _read_suspensions(self, receivers: Sequence[Row]) -> dict[str, bool]:
        repository_for = repository_clusters(receivers)
        suspended: dict[str, bool | None] = {}
        why = "MQSC sets one value for all of a queue manager's channels in a cluster"
        for row in receivers:
            of_first_channel = suspended.setdefault(row[c.CLUSTER], row.get(c.SUSPENDED))
            if bool(row.get(c.SUSPENDED)) != bool(of_first_channel):
                self._record_omissions("cluster_channels", [row], c.SUSPENDED, why)
            if row[c.CLUSTER] in repository_for and row.get(c.QMTYPE) != "REPOS":
                self._record_omissions("cluster_channels", [row], c.QMTYPE, why)
        return without_nulls(without_keys(suspended, ("", None)))

    def _record_omissions(self, table: str, rows: Iterable[Row], column: str, why: str) -> None:
        self.left_out += [omission_for(table, row, column, why) for row in rows]


def _definition_rows(tables: Tables, table: str) -> list[Row]:
    return sorted(defined_rows(tables, table), key=partial(row_label, table))


def _group_by_definition(table: str, rows: Iterable[Row]) -> Iterable[list[Row]]:
    """Group the rows that differ only in their cluster. A topic cannot have several clusters."""

    def definition(row: Row) -> object:
        stated = frozenset(without_nulls(without_keys(row, _NOT_OF_DEFINITION)).items())
        cluster = row[c.CLUSTER] if table == "topics" else bool(row.get(c.CLUSTER))
        return cluster, stated

    return group_by(rows, definition).values()


DEFINING_TABLES: Final = (*OBJECT_TABLES, "definitions", "authorities")
"""The tables from which definitions are rebuilt."""
