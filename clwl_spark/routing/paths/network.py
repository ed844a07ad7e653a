"""A snapshot as the path engine reads it: objects by name, and the links between queue managers."""

import json
from collections.abc import Callable, Collection, Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from functools import cached_property, wraps
from typing import Any, Concatenate, Final, ParamSpec, TypeVar

from clwl_spark.mq import commands
from clwl_spark.mq.attributes import READ_BY_PATHS
from clwl_spark.mq.syntax import unquote_value
from clwl_spark.mq.text.lists import other_than
from clwl_spark.mq.vocabulary import CHLAUTH, DEFAULT_STATUS, STATUS_TIERS
from clwl_spark.routing.paths.model import StatusOverrides
from clwl_spark.rows import Row
from clwl_spark.snapshots.channel_links import channel_links
from clwl_spark.snapshots.default_view import LAST_KNOWN_STATUS, SHOWS_IT
from clwl_spark.snapshots.qmgr_rows import is_owners_view
from clwl_spark.snapshots.snapshot import Condition, Snapshot, is_in
from clwl_spark.snapshots.table_source import TableSource
from clwl_spark.snapshots.views import TopologyFrames, check_qmgr, read_topology
from clwl_spark.tables import (
    CAPTURES,
    CHANNEL_STATUS,
    CLUSTER_CHANNELS,
    CLUSTER_SENDERS,
    DEFINITIONS,
    LISTENERS,
    MESSAGE_CHANNEL_STATUS,
    MESSAGE_CHANNELS,
    QUEUE_MANAGERS,
    QUEUE_STATUS,
    QUEUES,
    XMITQ_LINKS,
    Table,
)
from clwl_spark.tables import columns as c

Links = Mapping[tuple[str, str], str]
"""(queue manager, transmission queue) -> the queue manager at the other end of its channel."""

_PRELOADED_KINDS: Final = ("channel", CHLAUTH, "qmgr")
"""The kinds of raw definition that are read all at once. Others are looked up by name."""

_Arguments = ParamSpec("_Arguments")
_Result = TypeVar("_Result")


def cached_per_network(
    function: Callable[Concatenate["Network", _Arguments], _Result],
) -> Callable[Concatenate["Network", _Arguments], _Result]:
    @wraps(function)
    def cached(
        network: "Network", /, *args: _Arguments.args, **kwargs: _Arguments.kwargs
    ) -> _Result:
        key = (function, *args, *kwargs.items())
        if key not in network.results:
            network.results[key] = function(network, *args, **kwargs)
        result: _Result = network.results[key]
        return result

    return cached


@dataclass(frozen=True)
class Network:
    """The queue managers of one snapshot, and the channels between them.

    Attributes:
        snapshot: its rows, with any changes applied.
        stated: links that the user supplied. They override what the channels show.
        failed: queue managers that are assumed to be stopped.
        stopped: (queue manager, channel) of the sender channels that are assumed to be stopped.
        hits: the statuses that cluster channels are assumed to have, unless theirs are worse.
        baseline: the network that this one is compared with, if it is the result of a change.
        results: the cache of `cached_per_network`.
    """

    snapshot: Snapshot
    stated: Links = field(default_factory=dict)
    failed: frozenset[str] = frozenset()
    stopped: frozenset[tuple[str, str]] = frozenset()
    hits: StatusOverrides = field(default_factory=dict)
    baseline: "Network | None" = field(default=None, repr=False)
    results: dict[tuple[Any, ...], Any] = field(default_factory=dict, init=False, repr=False)

    @property
    def snapshot_id(self) -> str:
        return self.snapshot.snapshot_id

    @cached_property
    def down(self) -> frozenset[str]:
        """The queue managers that a simulated change or outage has stopped."""
        return self.failed | self.snapshot.ended

    @cached_property
    def before(self) -> "Network | None":
        """The network before the simulated change; None if there is no change."""
        if self.baseline:
            return self.baseline
        unedited = self.snapshot.unedited
        return None if unedited is self.snapshot else Network(unedited, self.stated)

    @property
    def topology(self) -> TopologyFrames:
        """The snapshot's routing tables as DataFrames, valid only during the current request."""
        return read_topology(self.snapshot, [self.snapshot_id])

    @cached_property
    def defined(self) -> frozenset[str]:
        """The queue managers that the snapshot describes, not only in others' cluster caches."""
        tables = (QUEUE_MANAGERS.name, CLUSTER_CHANNELS.name, QUEUES.name)

        def find() -> frozenset[str]:
            names = [self.snapshot.names(table, c.QMGR, is_owners_view) for table in tables]
            return frozenset().union(*names)

        # Edited copies of a snapshot share the result, unless they edit one of these tables.
        return self.snapshot.last_to_edit(*tables).memo.get("defined", find)

    @cached_property
    def links(self) -> Links:
        """The queue manager that each transmission queue leads to, where that is known."""
        tables = [MESSAGE_CHANNELS.name, MESSAGE_CHANNEL_STATUS.name, CLUSTER_CHANNELS.name]
        if self.snapshot.groups:
            tables.append(QUEUES.name)  # A transmission queue may be shared.
        snapshot = self.snapshot.last_to_edit(*tables)
        derived = snapshot.memo.get("links", lambda: channel_links(snapshot, snapshot.snapshot_id))
        return {**derived, **self.stated}

    def other_end(self, qmgr: str, xmitq: str, meant_for: str) -> str | None:
        """Return the queue manager that a transmission queue leads to, if the snapshot has it."""
        return next(iter(self.other_ends(qmgr, xmitq, meant_for)), None)

    def other_ends(self, qmgr: str, xmitq: str, meant_for: str) -> Sequence[str]:
        """Return the queue managers that a transmission queue can lead to, the likeliest first.

        There are several only if it leads to a queue-sharing group. `meant_for` is the queue
        manager name in the message.
        """
        linked = self.links.get((qmgr, xmitq))
        # By convention, a transmission queue is named after its destination.
        names = other_than((xmitq, meant_for), qmgr) if linked is None else [linked]
        for name in names:
            if name in self.defined:
                return [name]
            members = other_than(self.snapshot.groups.named(name), qmgr)
            if members:
                return self._accepting_members(members, self.senders(qmgr, xmitq), meant_for)
        return []

    def _accepting_members(
        self, members: list[str], senders: list[Row], meant_for: str
    ) -> list[str]:
        """Narrow a group's members to those that have a receiver and are running, if any do."""
        with_receiver = [
            member
            for member in members
            if any(self.channel(member, sender[c.CHANNEL]) for sender in senders)
        ]
        candidates = with_receiver or members
        running = other_than(candidates, *self.down)
        return sorted(
            running or candidates,
            key=lambda member: (member != meant_for, not self.has_all_queues(member)),
        )

    def senders(self, qmgr: str, xmitq: str) -> list[Row]:
        """Return the definitions of the channels that serve a transmission queue.

        A shared channel is returned once, as it is defined on the member where it runs.
        """

        def rank(sender: Row) -> tuple[object, ...]:
            member = sender[c.QMGR]
            return member in self.down, self._status_precedence(member, sender[c.CHANNEL])

        hosts = self.snapshot.hosts(qmgr, xmitq)
        rows = [row for host in hosts for row in self.rows(MESSAGE_CHANNELS, host, c.XMITQ, xmitq)]
        if len(hosts) <= 1:
            return rows
        rows.sort(key=rank)
        best_by_name = {row[c.CHANNEL]: row for row in reversed(rows)}
        return list(best_by_name.values())

    def channel_statuses(self, qmgr: str, channel: str) -> list[Row]:
        """Return the status rows of a channel outside clusters, on whichever member it runs."""
        if qmgr in self.snapshot.groups:
            xmitq = self.channel(qmgr, channel).get(c.XMITQ) or ""
            members = self.snapshot.hosts(qmgr, xmitq)
            qmgr = min(members, key=lambda member: self._status_precedence(member, channel))
        return self.rows(MESSAGE_CHANNEL_STATUS, qmgr, c.CHANNEL, channel)

    def _status_precedence(self, member: str, channel: str) -> tuple[bool, bool, int]:
        """Return a key that sorts first the member whose status of a shared channel counts.

        A simulated outage comes first, then a simulated status, then the worst captured status.
        """

        def statuses_in(snapshot: Snapshot) -> set[Any]:
            rows = snapshot.grouped(MESSAGE_CHANNEL_STATUS, member, c.CHANNEL).get(channel, ())
            return {row[c.STATUS] for row in rows}

        statuses = statuses_in(self.snapshot)
        is_stopped = (member, channel) in self.stopped
        is_simulated = statuses != statuses_in(self.snapshot.unedited)
        tiers = (STATUS_TIERS[status] for status in statuses - {None, DEFAULT_STATUS})
        return not is_stopped, not is_simulated, -max(tiers, default=0)

    def prefetch(self, qmgrs: Iterable[str]) -> None:
        """Cache the snapshot rows of several queue managers at once, to speed up later lookups."""
        names = set(qmgrs)
        definitions = (QUEUE_MANAGERS, QUEUES, CLUSTER_CHANNELS, MESSAGE_CHANNELS, CAPTURES)
        for table in (*definitions, QUEUE_STATUS, CLUSTER_SENDERS, LISTENERS):
            self.snapshot.lookup(table, c.QMGR, names)
        # The captured channel status is read as well as the simulated one.
        for table in (CHANNEL_STATUS, MESSAGE_CHANNEL_STATUS):
            self.snapshot.lookup(table, c.QMGR, names)
            self.snapshot.unedited.lookup(table, c.QMGR, names)

    def rows(self, table: Table, qmgr: str, column: str, value: str) -> list[Row]:
        """Return a queue manager's rows of a snapshot table in which `column` equals `value`."""
        return self.snapshot.grouped(table, qmgr, column).get(value, [])

    def row(self, table: Table, qmgr: str, column: str, value: str) -> Row:
        """Return a queue manager's first snapshot row in which `column` equals `value`, or {}."""
        return next(iter(self.rows(table, qmgr, column, value)), {})

    def queue(self, qmgr: str, name: str) -> Row:
        """Return a queue's definition; empty if the snapshot has none."""
        return self.row(QUEUES, qmgr, c.QUEUE, name)

    def cluster_members(self, clusters: Iterable[str]) -> set[str]:
        """Return the queue managers that have a CLUSRCVR in any of some clusters."""
        return {row[c.QMGR] for row in self.snapshot.lookup(CLUSTER_CHANNELS, c.CLUSTER, clusters)}

    def channel(self, qmgr: str, name: str) -> Row:
        """Return the definition of a channel of any type; empty if the snapshot has none."""
        if row := self.row(MESSAGE_CHANNELS, qmgr, c.CHANNEL, name):
            return row
        for table, chltype in ((CLUSTER_CHANNELS, "CLUSRCVR"), (CLUSTER_SENDERS, "CLUSSDR")):
            if row := self.row(table, qmgr, c.CHANNEL, name):
                return row | {c.CHLTYPE: chltype}
        # Other channels, such as a SVRCONN, have only their raw definition.
        if raw := self.definitions(qmgr, "channel").get(name):
            return raw | {c.CHANNEL: name, c.CHLTYPE: raw[c.SUBTYPE]}
        return {}

    def cipher(self, channel: Row) -> str | None:
        """Return a channel's SSLCIPH in upper case; blank without TLS, None if not captured."""
        if not channel:
            return None
        qmgr = channel[c.QMGR]
        name = channel[c.CHANNEL]
        cipher = channel.get(c.SSLCIPH)
        if c.SSLCIPH not in channel:
            cipher = self.attribute(qmgr, "channel", name, "SSLCIPH")
        elif cipher is None and (self.is_scripted(qmgr) or self.is_whole(qmgr, "channel", name)):
            cipher = ""  # A complete definition that omits SSLCIPH has no TLS.
        return None if cipher is None else cipher.upper()

    def definitions(self, qmgr: str, kind: str) -> Mapping[str, Row]:
        """Return a queue manager's raw MQSC definitions of one kind, by object name.

        It has only channels, CHLAUTH rules, the queue manager and transmission queues.
        """
        memo = self.snapshot.last_to_edit(DEFINITIONS.name, MESSAGE_CHANNELS.name).memo
        return memo.get("channel definitions", self._read_definitions).get((qmgr, kind), {})

    def _read_definitions(self) -> dict[tuple[str, str], dict[str, Row]]:
        xmitqs = self.snapshot.names(MESSAGE_CHANNELS.name, c.XMITQ)
        rows = self.snapshot.select(
            DEFINITIONS.name,
            lambda col: is_in(col(c.KIND), _PRELOADED_KINDS) | is_in(col(c.OBJECT), xmitqs),
        )
        definitions: dict[tuple[str, str], dict[str, Row]] = {}
        for row in rows.to_pylist():
            by_name = definitions.setdefault((row[c.QMGR], row[c.KIND]), {})
            by_name[row[c.OBJECT]] = row
        return definitions

    def _find_definition(self, qmgr: str, kind: str, name: str) -> Row:
        """Return an MQ object's raw MQSC attributes from the table `definitions`, or {}."""
        preloaded = self.definitions(qmgr, kind).get(name)
        if preloaded or kind in _PRELOADED_KINDS:
            return preloaded or {}
        rows = self.snapshot.lookup(DEFINITIONS, c.OBJECT, [name])
        return next((row for row in rows if row[c.QMGR] == qmgr and row[c.KIND] == kind), {})

    def is_whole(self, qmgr: str, kind: str, name: str) -> bool:
        """Return whether an MQ definition is complete, so that omitted attributes have defaults."""
        return bool(self._find_definition(qmgr, kind, name).get(c.WHOLE))

    def attribute(
        self, qmgr: str, kind: str, name: str, keyword: str, default: str = ""
    ) -> str | None:
        """Return an object's MQSC attribute by keyword, unquoted; None if it was not captured.

        A complete definition that omits the attribute has MQ's `default`.
        """
        row = self._find_definition(qmgr, kind, name)
        value = json.loads(row.get(c.ATTRIBUTES) or "{}").get(keyword)
        if value is None:
            return default if row.get(c.WHOLE) else None
        return unquote_value(str(value))

    def is_secret(self, qmgr: str, kind: str, name: str, keyword: str) -> bool:
        """Return whether an object's attribute has a value that ingest left out."""
        attributes = json.loads(self._find_definition(qmgr, kind, name).get(c.ATTRIBUTES) or "{}")
        return keyword in attributes and attributes[keyword] is None

    def captured(self, qmgr: str, subject: str) -> bool | None:
        """Return whether a DISPLAY ran completely (True), failed (False) or was not ingested."""
        return self.row(CAPTURES, qmgr, c.SUBJECT, subject).get(c.WHOLE)

    def has_status(self, qmgr: str) -> bool:
        """Return whether a queue manager's channel status was ingested, and not just simulated."""
        tables = (CHANNEL_STATUS, MESSAGE_CHANNEL_STATUS)
        return bool(self.captured(qmgr, "CHSTATUS")) or any(
            self.snapshot.unedited.grouped(table, qmgr, c.CHANNEL) for table in tables
        )

    def keeps_earlier_status(self, qmgr: str) -> bool:
        """Return whether a queue manager's channel status is only that of an earlier capture."""
        return any(
            row[c.SOURCE] == LAST_KNOWN_STATUS
            for table in (CHANNEL_STATUS, MESSAGE_CHANNEL_STATUS)
            for row in self.snapshot.lookup(table, c.QMGR, [qmgr])
        )

    def is_ingested(self, qmgr: str) -> bool:
        """Return whether a queue manager's own files were ingested, not just a repository's."""
        if self.snapshot.qmgr(qmgr):
            return True
        sources = (
            row[c.SOURCE] or ""
            for table in (CLUSTER_CHANNELS, QUEUES)
            for row in self.snapshot.lookup(table, c.QMGR, [qmgr])
        )
        return any(not source.endswith(SHOWS_IT) for source in sources)

    def has_all_queues(self, qmgr: str) -> bool:
        return (
            self.is_ingested(qmgr) and self.snapshot.qmgr(qmgr).get(c.QUEUES_COMPLETE) is not False
        )

    def has_all_channels(self, qmgr: str) -> bool:
        return self.is_scripted(qmgr) or bool(self.captured(qmgr, "CHANNEL"))

    def is_scripted(self, qmgr: str) -> bool:
        """Return whether a queue manager's definitions come from a dump or a complete script."""
        return bool(self.captured(qmgr, "DUMP") or self.captured(qmgr, "SCRIPT"))


def one_of(column: str, values: Collection[str]) -> Condition:
    """Return the filter for a snapshot's rows that have one of the values in a column."""
    return lambda col: is_in(col(column), values)


def capture_advice(subject: str, qmgr: str) -> str:
    return f"ingest the output of {commands.display(subject, '*', 'ALL')} from {qmgr}"


def definition_affects_paths(old: Row | None, new: Row | None) -> bool:
    """Return whether a change to an object's raw MQSC attributes can affect message delivery."""
    if not old or not new:
        # The other kinds of object have tables of their own, which show that one came or went.
        added_or_removed = old or new or {}
        return added_or_removed.get(c.KIND) in (CHLAUTH, "qmgr", "process")
    if new[c.KIND] == CHLAUTH or old[c.WHOLE] != new[c.WHOLE]:
        return True
    before = json.loads(old[c.ATTRIBUTES] or "{}")
    after = json.loads(new[c.ATTRIBUTES] or "{}")
    return any(before.get(keyword) != after.get(keyword) for keyword in READ_BY_PATHS)


def open_network(lake: TableSource, snapshot_id: str, links: Links | None = None) -> Network:
    """Open a snapshot for tracing puts. `links` says where more transmission queues lead.

    Raises:
        LakeStateError: a table has the same key twice.
        UnknownQueueManagerError: a link names a queue manager that the snapshot does not have.
    """
    snapshot = Snapshot.of(lake, snapshot_id)
    snapshot.check()
    rows = lake.in_memory(XMITQ_LINKS.name).to_pylist()
    stored = {(row[c.QMGR], row[c.XMITQ]): row[c.REMOTE_QMGR] for row in rows}
    network = Network(snapshot, {**stored, **(links or {})})
    for (qmgr, _), other in (links or {}).items():
        check_qmgr(qmgr, network.defined, snapshot_id)
        check_qmgr(other, network.defined, snapshot_id)
    return network
