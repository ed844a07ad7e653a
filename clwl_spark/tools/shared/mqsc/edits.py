"""The objects in which two snapshots differ, each with the command that is responsible.

An object's kind is a word such as `queue`, `channel` or `qmgr`. There are also `chstatus` and
`qstatus` for a status, and `suspension` for a queue manager's suspension from clusters.

An attribute is interpreted if it has a table column, as those that predict routes do. The others
are only stored, as JSON in the table `definitions`.
"""

import json
from collections import defaultdict
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field
from functools import cached_property
from operator import itemgetter
from typing import Final

import pyarrow.compute as pc

from clwl_spark.mq import commands
from clwl_spark.mq.attributes import ATTRIBUTES, OBJECT_TABLES
from clwl_spark.mq.read.base import is_initial
from clwl_spark.mq.read.records import AuthorityKey
from clwl_spark.mq.read.security import applies_to_rule
from clwl_spark.mq.syntax import quote_value, unquote_list, unquote_value
from clwl_spark.mq.text.lists import among, other_than
from clwl_spark.mq.vocabulary import CHLAUTH, RULE_CONDITIONS, QmType
from clwl_spark.routing.paths.changes.rows import changed_rows
from clwl_spark.routing.paths.findings import Cause, evidence_in
from clwl_spark.routing.paths.network import Network
from clwl_spark.rows import Row
from clwl_spark.snapshots.definitions import value_text
from clwl_spark.snapshots.snapshot import Snapshot, is_in
from clwl_spark.snapshots.views import DEFAULT_OBSERVER
from clwl_spark.tables import TABLES
from clwl_spark.tables import columns as c
from clwl_spark.tools.shared.mqsc.statements import QmgrObject, QmgrObjectKey, ScriptStatement

Values = dict[str, str | bool]
"""Keyword -> value in MQSC syntax, or a Boolean for a flag. Defaults are left out."""

AUTHREC: Final = "AUTHREC"
_STATUSES: Final = {
    "channel_status": ("chstatus", c.CHANNEL),
    "message_channel_status": ("chstatus", c.CHANNEL),
    "queue_status": ("qstatus", c.QUEUE),
}
_TABLES: Final = {
    "definitions": ("", c.OBJECT),
    **{table: (declared.kind, declared.name) for table, declared in OBJECT_TABLES.items()},
    **_STATUSES,
}
"""Table -> the kind of its objects, and the column of their names."""
_STORED_APART: Final = frozenset({"", "SUSPEND", "QMTYPE", "XQMSGSA"})


@dataclass(slots=True)
class ObjectState:
    """An object on one side of a change.

    Attributes:
        subtype: the type of a queue or channel.
        values: its attributes that differ from their defaults.
        defaults: the defaults of the attributes that clwl interprets.
        clusters: those that it is shared in; of a queue manager, those that it is a repository of;
            of a suspension, those that the queue manager is suspended from.
        initial: uninterpreted attributes that the files state with MQ's default value.
        source: the file and line that it was read from.
        stated: the keywords that the files show.
        is_whole: the definition is complete, so an attribute that it omits has MQ's default.
    """

    subtype: str = ""
    values: Values = field(default_factory=dict)
    defaults: Values = field(default_factory=dict)
    clusters: set[str] = field(default_factory=set)
    initial: Values = field(default_factory=dict)
    source: str = ""
    stated: set[str] = field(default_factory=set)
    is_whole: bool = False

    def get(self, keyword: str) -> str:
        """Return an MQSC attribute's value or default, without quotes; blank if it is not known."""
        return unquote_value(str(self.values.get(keyword, self.defaults.get(keyword, ""))))

    def text(self, keyword: str) -> str:
        """Format an attribute as MQSC, such as `MAXDEPTH(5000)`.

        An attribute that is not set shows its default value, or "<default>" if that is unknown.
        """
        value = (self.initial | self.defaults | self.values).get(keyword, "<default>")
        return commands.stored_parameter(keyword, value)


@dataclass(eq=False)
class Edit:
    """An object that differs. `old` or `new` is None where it does not exist.

    `statements` are the commands about it. `is_scripted` means that they were run as a script, so
    that they can be quoted as the cause.
    """

    qmgr: str
    kind: str
    name: str
    old: ObjectState | None
    new: ObjectState | None
    statements: Sequence[ScriptStatement] = ()
    is_scripted: bool = False

    @property
    def key(self) -> QmgrObject:
        return QmgrObject(self.qmgr, self.kind, self.name)

    @property
    def sides(self) -> list[ObjectState]:
        """The MQ object's old and new states; only one if the change adds or deletes it."""
        return [state for state in (self.old, self.new) if state]

    @property
    def is_status(self) -> bool:
        """Whether what changed is the status of a channel or queue, and not a definition."""
        return self.kind.endswith("status")

    @property
    def is_altered(self) -> bool:
        """Whether the MQ object exists both before and after the change, with the same type."""
        return bool(self.old and self.new and self.old.subtype == self.new.subtype)

    @cached_property
    def keywords(self) -> list[str]:
        """The MQSC keywords of the object's attributes that differ before and after the change."""
        old = (self.old or ObjectState()).values
        new = (self.new or ObjectState()).values

        def differs(keyword: str) -> bool:
            if old.get(keyword) == new.get(keyword):
                return False
            # Values that differ only in their quotes are the same.
            return unquote_list(str(old.get(keyword, ""))) != unquote_list(
                str(new.get(keyword, ""))
            )

        return sorted(filter(differs, old.keys() | new.keys()))

    @cached_property
    def interpreted(self) -> list[str]:
        """The MQSC keywords of the changed attributes that clwl uses to predict message paths."""
        # Only the attributes that clwl interprets have an entry in `defaults`.
        return [
            keyword
            for keyword in self.keywords
            if any(keyword in state.defaults for state in self.sides)
        ]

    @cached_property
    def cause(self) -> Cause:
        """The MQSC command, file and line to blame for this object's change.

        Unless a script made the change, the command is reconstructed from the difference.
        """
        changed = set(self.interpreted or self.keywords)

        def relevance(statement: ScriptStatement) -> tuple[bool, bool]:
            """Rank a command: first if it can explain the change, then if it was not removed.

            An ALTER can explain it only if it sets one of the changed attributes.
            """
            is_alter = statement.command is not None and statement.command.verb == "ALTER"
            can_explain = not is_alter or bool(changed & statement.keywords)
            return can_explain, not statement.is_removed

        if self.statements:
            # The list is reversed so that the last of several equally relevant commands is blamed.
            cause = max(reversed(self.statements), key=relevance).cause
            if self.is_scripted:
                return cause
        else:
            # No command is known, so cite the file and line that the object was read from.
            file, line, _ = evidence_in({c.SOURCE: self.sides[-1].source}, "")[0]
            cause = Cause(self.qmgr, "", file, line, self.new is None)
        return cause._replace(
            command=self._as_command(), difference=self._as_clause(), result=self._new_values()
        )

    @property
    def _label(self) -> str:
        """The object as MQSC names it, such as `QLOCAL(ORDERS)`."""
        word = self.sides[-1].subtype if self.kind == "queue" else self.kind.upper()
        return commands.parameter(word, self.name) if self.name else word

    def _new_values(self) -> str:
        """Describe an altered object, as in `QLOCAL(ORDERS) has PUT(DISABLED)`; else return ""."""
        if self.kind in ("suspension", CHLAUTH) or not (self.new and self.is_altered):
            return ""
        return f"{self._label} has {' '.join(map(self.new.text, self.keywords))}"

    def _as_clause(self) -> str:
        """Describe an object's change in words, such as `QLOCAL(ORDERS) is no longer defined`."""
        old = self.old
        new = self.new
        if self.kind == "suspension":
            clusters = ", ".join(sorted(new.clusters)) if new else "no cluster"
            return f"the queue manager is now suspended from {clusters}"
        if self.kind == CHLAUTH or (self.kind == "qmgr" and not self.is_altered):
            return self._as_command()
        if new is None:
            return f"{self._label} is no longer {'listed' if self.is_status else 'defined'}"
        if old and self.is_altered:
            was = " ".join(map(old.text, self.keywords))
            return f"{self._new_values()} instead of {was}"
        values = " ".join(map(new.text, among(self.interpreted, new.values)))
        return f"{self._label} is new, with {values}" if values else f"{self._label} is new"

    def _as_command(self) -> str:
        """Describe an object's change as the MQSC command that would make it, if there is one."""
        old = self.old
        new = self.new
        if self.kind == "suspension":
            # Its `clusters` are those that the queue manager is suspended from.
            before = (old or ObjectState()).clusters
            after = (new or ObjectState()).clusters
            suspended = map(commands.suspend, sorted(after - before))
            resumed = map(commands.resume, sorted(before - after))
            return "; ".join([*suspended, *resumed])
        if self.kind == CHLAUTH:
            # A rule's name already has its profile and conditions.
            keywords = other_than(self.keywords, "CHLAUTH", *RULE_CONDITIONS)
            state = " ".join(map(self.new.text, keywords)) if self.new else "is removed"
            return f"CHLAUTH rule {self.name} {state}".strip()
        if self.kind == "qmgr" and not (old and new):
            return "the queue manager is new" if new else "the queue manager is no longer defined"
        if new is None:
            label = self._label
            return f"{label} is no longer listed" if self.is_status else f"DELETE {label}"
        if old and self.is_altered:
            was = " ".join(map(old.text, self.keywords))
            return f"{self._command_text('ALTER', new, self.keywords)}, was {was}"
        return self._command_text("DEFINE", new, among(self.interpreted, new.values))

    def _command_text(self, verb: str, new: ObjectState, keywords: Sequence[str]) -> str:
        """Format a DEFINE or ALTER of some attributes. A status is shown without the verb."""
        chltype = f"CHLTYPE({new.subtype})" if self.kind == "channel" else ""
        words = ["" if self.is_status else verb, self._label, chltype, *map(new.text, keywords)]
        return " ".join(filter(None, words))


@dataclass(eq=False)
class AuthorityEdit(Edit):
    """An authority record that differs. Its name is the profile, or else the queue manager."""

    record: AuthorityKey = field(default=AuthorityKey("", "", "", ""))

    @cached_property
    def cause(self) -> Cause:
        """The last command that changed this authority record, or else a text of the change."""
        if self.statements:
            return self.statements[-1].cause
        who = commands.parameter(self.record.entity_type, self.record.entity)
        was, now = (state.get("AUTHLIST") if state else "NONE" for state in (self.old, self.new))
        text = f"{who} has {now} for {self.name}, was {was}"
        return Cause(self.qmgr, text, difference=text)


def edits_between(
    before: Snapshot,
    after: Snapshot,
    statements: Sequence[ScriptStatement] = (),
    *,
    is_scripted: bool = False,
) -> list[Edit]:
    """Return the MQ objects that differ between two snapshots, each with the commands about it.

    `statements` are the commands that may explain the differences. `is_scripted` means that they
    were run as a script, and not found by comparing files of definitions.
    """
    # Find the names in the rows that differ, and then compare only those objects in full.
    qmgrs = set()
    names = set()
    for change in changed_rows(before, after, _TABLES):
        row = change.versions[0]
        _, name_column = _TABLES[change.table]
        qmgrs.add(row[c.QMGR])
        names |= {row[c.QMGR], row[name_column]}

    old = _object_states(before, qmgrs, names)
    new = _object_states(after, qmgrs, names)
    keys = old.keys() | new.keys()
    about = _statements_by_object(statements, keys, after, is_scripted=is_scripted)

    edits = []
    for key in sorted(keys):
        edit = Edit(*key, old.get(key), new.get(key), is_scripted=is_scripted)
        if edit.keywords or not edit.is_altered:
            edit.statements = _statements_behind(edit, about)
            edits.append(edit)
    return [*edits, *_authority_edits(before, after, statements, is_scripted=is_scripted)]


def _statements_by_object(
    statements: Sequence[ScriptStatement],
    keys: set[QmgrObjectKey],
    snapshot: Snapshot,
    *,
    is_scripted: bool,
) -> dict[QmgrObjectKey, list[ScriptStatement]]:
    """Group commands by the (queue manager, kind, name) of each object that they change.

    STOP and START CHANNEL get a blank queue manager, because they can change the channel's status
    on others too. They count only with `is_scripted`: in a file of definitions they are not run,
    and so explain no change of status.

    `keys` are the objects being compared. They are needed to find the rules that a SET CHLAUTH
    affects.
    """
    about: dict[QmgrObjectKey, list[ScriptStatement]] = defaultdict(list)
    for statement in statements:
        changed: Sequence[QmgrObjectKey] = ()
        if statement.operates_channel:
            changed = [("", "chstatus", statement.key.name)] if is_scripted else []
        elif statement.command:
            # In a queue-sharing group, one command can change the object on every member.
            changed = statement.reached(snapshot)
        elif statement.rule:
            changed = [
                (qmgr, kind, name)
                for qmgr, kind, name in keys
                if (qmgr, kind) == (statement.qmgr, CHLAUTH)
                and applies_to_rule(statement.rule, name)
            ]
        for key in changed:
            about[key].append(statement)
    return about


def _statements_behind(
    edit: Edit, about: dict[QmgrObjectKey, list[ScriptStatement]]
) -> list[ScriptStatement]:
    """Return the commands that may have caused a difference in an object.

    `about` has the commands by object. Those about the object itself are preferred. Next come a
    STOP or START CHANNEL on any queue manager, and then the commands about its CLUSNL or REPOSNL
    namelist. Among these, the commands of the object's own queue manager are preferred.
    """
    # A blank queue manager finds STOP and START: stopping a receiver affects its senders too.
    related = [edit.key, ("", edit.kind, edit.name)]
    for state in edit.sides:
        related += [
            (edit.qmgr, "namelist", state.get(keyword)) for keyword in ("CLUSNL", "REPOSNL")
        ]
    statements = next((about[key] for key in related if about.get(key)), [])
    return [statement for statement in statements if statement.qmgr == edit.qmgr] or statements


def _authority_state(row: Row | None) -> ObjectState | None:
    """Represent an authority record as an object whose only attribute is AUTHLIST."""
    return ObjectState(values={"AUTHLIST": row[c.AUTHORITIES] or "NONE"}) if row else None


def _authority_edits(
    before: Snapshot, after: Snapshot, statements: Sequence[ScriptStatement], *, is_scripted: bool
) -> Iterator[AuthorityEdit]:
    """Yield the authority records that differ between two snapshots, each with its commands."""
    about: dict[tuple[str, AuthorityKey], list[ScriptStatement]] = defaultdict(list)
    for statement in statements:
        for change in statement.authorities:
            about[statement.qmgr, change.key].append(statement)
    for row in changed_rows(before, after, ["authorities"]):
        qmgr = row.versions[0][c.QMGR]
        key = AuthorityKey(*itemgetter(*AuthorityKey._fields)(row.versions[0]))
        old = _authority_state(row.before)
        new = _authority_state(row.after)
        name = qmgr if key.objtype == "QMGR" else key.profile
        yield AuthorityEdit(qmgr, AUTHREC, name, old, new, about[qmgr, key], is_scripted, key)


def _object_states(
    snapshot: Snapshot, qmgrs: set[str], names: set[str]
) -> dict[QmgrObjectKey, ObjectState]:
    """Read the attributes of the objects with these names on these queue managers in a snapshot.

    Whatever the names, the result also has each queue manager's REPOS and its suspensions.
    """
    if not qmgrs:
        return {}

    states: dict[QmgrObjectKey, ObjectState] = defaultdict(ObjectState)
    for table, (_, name_column) in _TABLES.items():
        rows = snapshot.select(table, lambda col: is_in(col(c.QMGR), qmgrs))
        # Keep all CLUSRCVRs, because any of them can show a full repository or a suspension.
        if table != "cluster_channels":
            rows = rows.filter(is_in(pc.field(name_column), names))
        for row in _best_views(rows.to_pylist(), name_column):
            qmgr = row[c.QMGR]
            if row[name_column] in names:
                _add_row_to_state(states[_object_key(table, row)], table, row)
            if row.get(c.QMTYPE) == QmType.REPOS:
                _add_cluster(states[qmgr, "qmgr", ""], "REPOS", row[c.CLUSTER])
            if row.get(c.SUSPENDED):
                _add_cluster(states[qmgr, "suspension", ""], "CLUSTER", row[c.CLUSTER])
    return dict(states)


def _object_key(table: str, row: Row) -> QmgrObjectKey:
    """Return a row's (queue manager, kind, name). The name is blank for the kind `qmgr`."""
    table_kind, name_column = _TABLES[table]
    # The table `definitions` holds objects of any kind, and has the kind in a column.
    kind = table_kind or row[c.KIND]
    return row[c.QMGR], kind, "" if kind == "qmgr" else row[name_column]


def _best_views(rows: Sequence[Row], name_column: str) -> Iterator[Row]:
    """Yield each object's rows from the most reliable source, if several observers show it."""

    def precedence(row: Row) -> tuple[bool, bool]:
        # A definition goes before the owner's own view, and that before the views of others.
        observer = row.get(c.OBSERVER)
        return observer != DEFAULT_OBSERVER, observer != row[c.QMGR]

    best_observers: dict[tuple[str, str], str] = {}
    for row in sorted(rows, key=precedence):
        observer = row.get(c.OBSERVER, "")
        best = best_observers.setdefault((row[c.QMGR], row[name_column]), observer)
        if observer == best:
            yield row


def object_state(network: Network, key: QmgrObjectKey) -> ObjectState | None:
    """Return the type and attributes of one MQ object in a snapshot; None if it does not exist."""
    qmgr, kind, _ = key
    state = ObjectState()
    rows = list(_rows_of_object(network, key))
    for table, row in rows:
        _add_row_to_state(state, table, row)
    # Snapshots record REPOS on the queue manager's CLUSRCVR rows, and not on its own row.
    if kind == "qmgr":
        for row in network.rows(TABLES["cluster_channels"], qmgr, c.QMTYPE, QmType.REPOS):
            _add_cluster(state, "REPOS", row[c.CLUSTER])
    return state if rows or state.clusters else None


def _rows_of_object(network: Network, key: QmgrObjectKey) -> Iterator[tuple[str, Row]]:
    """Yield (table, row) for each row that describes an MQ object."""
    qmgr, kind, name = key
    for table, (table_kind, name_column) in _TABLES.items():
        # The table `definitions` has a blank kind, because it holds objects of any kind.
        if table_kind not in ("", kind):
            continue
        # A queue manager's key has a blank name, but its rows have its real one.
        for row in network.rows(TABLES[table], qmgr, name_column, name or qmgr):
            if row.get(c.KIND, kind) == kind:
                yield table, row


def _add_row_to_state(state: ObjectState, table: str, row: Row) -> None:
    """Merge one snapshot row into an MQ object's attributes, which are keyed by MQSC keyword."""
    state.source = row[c.SOURCE] or state.source
    if table == "definitions":
        state.subtype = row[c.SUBTYPE] or ""
        state.is_whole = bool(row[c.WHOLE])
        # Attributes with MQ's default value go to `initial`, so that spelling out a default is not
        # a change. A password is null in the row.
        for keyword, value in json.loads(row[c.ATTRIBUTES] or "{}").items():
            is_default = is_initial(row[c.KIND], state.subtype, keyword, value)
            values = state.initial if is_default else state.values
            values[keyword] = "***" if value is None else value
            state.stated.add(keyword)
        return
    if table in OBJECT_TABLES:
        state.subtype = row.get(c.QTYPE) or row.get(c.CHLTYPE) or OBJECT_TABLES[table].subtypes[0]
        _add_cluster(state, "REPOS" if table == "queue_managers" else "CLUSTER", row.get(c.CLUSTER))
    for column, attribute in ATTRIBUTES[table].items():
        # These, such as SUSPEND and the backlog, are not compared as attributes of this object.
        if attribute.keyword in _STORED_APART:
            continue
        default = attribute.null_equals
        state.defaults[attribute.keyword] = value_text(attribute, default)
        if row[column] is not None:
            state.stated.add(attribute.keyword)
        if row[column] not in (None, default):
            state.values[attribute.keyword] = value_text(attribute, row[column])


def _add_cluster(state: ObjectState, keyword: str, cluster: str | None) -> None:
    """Add a cluster to the CLUSTER or REPOS attribute of an MQ object, in place.

    Without a cluster, this only records that the attribute is known, with blank as its default.
    """
    state.defaults[keyword] = "' '"
    state.stated.add(keyword)
    if cluster:
        state.clusters.add(cluster)
        state.values[keyword] = ",".join(map(quote_value, sorted(state.clusters)))
