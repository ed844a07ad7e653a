"""A snapshot as the path engine reads it: objects by name, and the links between queue managers."""

import json
import re
from collections import defaultdict
from collections.abc import Callable, Collection, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from functools import cached_property, wraps
from typing import Any, Concatenate, Final, NamedTuple, ParamSpec, TypeVar

from clwl_spark.mq import commands
from clwl_spark.mq.algorithm.resolution import Request
from clwl_spark.mq.attributes import READ_BY_PATHS
from clwl_spark.mq.syntax import unquote_value
from clwl_spark.mq.vocabulary import (
    CHLAUTH,
    DEFAULT_STATUS,
    STATUS_TIERS,
    ClusterRoute,
    ObjectType,
    QueueType,
    SubType,
    Usage,
    Via,
)
from clwl_spark.paths.model import ANY_QUEUE, Put, StatusOverrides
from clwl_spark.rows import Row
from clwl_spark.snapshots.default_view import SHOWS_IT
from clwl_spark.snapshots.snapshot import Condition, Snapshot, channel_links, every_row, is_in
from clwl_spark.snapshots.table_source import TableSource
from clwl_spark.snapshots.views import DEFAULT_OBSERVER, TopologyFrames, check_qmgr, read_topology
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
    SUBSCRIPTIONS,
    TOPICS,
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
    """Decorate a function to cache its results on its first argument, a `Network`."""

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

        def is_own(col: Callable[[str], Any]) -> Any:  # noqa: ANN401
            return (col(c.OBSERVER) == DEFAULT_OBSERVER) | (col(c.OBSERVER) == col(c.QMGR))

        tables = (QUEUE_MANAGERS.name, CLUSTER_CHANNELS.name, QUEUES.name)

        def find() -> frozenset[str]:
            names_by_table = [self.snapshot.names(table, c.QMGR, is_own) for table in tables]
            return frozenset().union(*names_by_table)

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
        if linked is not None:
            names = [linked]
        else:
            # By convention, a transmission queue is named after its destination.
            names = [name for name in (xmitq, meant_for) if name != qmgr]
        for name in names:
            if name in self.defined:
                return [name]
            members = [member for member in self.snapshot.groups.named(name) if member != qmgr]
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
        running = [member for member in candidates if member not in self.down]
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
        """Read the raw definitions that channels depend on, by (queue manager, kind) and name."""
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
        """Return an object's MQSC attribute by keyword, unquoted; None if it was not captured."""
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
        """Return whether the snapshot has every queue of a queue manager."""
        return (
            self.is_ingested(qmgr) and self.snapshot.qmgr(qmgr).get(c.QUEUES_COMPLETE) is not False
        )

    def has_all_channels(self, qmgr: str) -> bool:
        """Return whether the snapshot has every channel of a queue manager."""
        return self.is_scripted(qmgr) or bool(self.captured(qmgr, "CHANNEL"))

    def is_scripted(self, qmgr: str) -> bool:
        """Return whether a queue manager's definitions come from a dump or a complete script."""
        return bool(self.captured(qmgr, "DUMP") or self.captured(qmgr, "SCRIPT"))


def capture_advice(subject: str, qmgr: str) -> str:
    """Return the advice to ingest `DISPLAY subject(*) ALL` from a queue manager."""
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


_INTERNAL: Final = ("SYSTEM.", "AMQ.", "$SYS")
_WILDCARDS: Final = ("#", "+")


class OpenableName(NamedTuple):
    """A target of puts, which is known on `owner` and to the members of `cluster`."""

    owner: str
    cluster: str
    object_type: str
    object_name: str
    object_qmgr: str = ""


Selection = Callable[[str, str, str, Iterable[str]], Iterable[str]]
"""Takes an object type, name and queue manager and their senders, and returns some senders."""


def entry_points(
    network: Network,
    *,
    addressed: bool = True,
    select: Selection | None = None,
    near: tuple[Collection[str], Collection[str]] | None = None,
) -> list[Put]:
    """List the puts that applications could make: from each queue manager to each name it knows.

    MQ's own queues and transmission queues are left out. Topic objects and subscriptions each
    contribute one topic string.

    Args:
        addressed: also put to `ANY_QUEUE` on each queue manager and alias that the sender knows,
            as replies do.
        select: narrows the senders of each name, before the puts are listed.
        near: (names, senders). Puts to other queues from other senders may be left out, which is
            much faster in a large estate.
    """
    # Each lookup scans a table, so fill the cache for all queue managers at once.
    for table in (QUEUE_MANAGERS, CLUSTER_CHANNELS):
        network.snapshot.lookup(table, c.QMGR, network.defined)
    senders = {qmgr for qmgr in network.defined - network.down if network.is_ingested(qmgr)}
    members: dict[str, set[str]] = defaultdict(set)
    for qmgr in senders:
        for cluster in network.snapshot.clusters(qmgr):
            members[cluster].add(qmgr)
    names = _openable_near(network, *near) if near else openable_names(network)

    # There can be millions of puts, and tuples sort much faster than `Put`s.
    puts = set()
    for owner, cluster, object_type, name, object_qmgr in names:
        if object_qmgr and not addressed:
            continue
        known_to: Iterable[str] = (owner, *members[cluster])
        if select:
            known_to = select(object_type, name, object_qmgr, known_to)
        for sender in known_to:
            if sender in senders and sender != object_qmgr:
                puts.add((sender, name, object_qmgr, object_type))
    return [
        Put(sender, name, object_qmgr, object_type=object_type)
        for sender, name, object_qmgr, object_type in sorted(puts)
    ]


@cached_per_network
def openable_names(network: Network) -> set[OpenableName]:
    """Return each name that applications can put to, with its owner and its cluster."""
    return _openable(network, every_row)


def _openable_near(
    network: Network, names: Collection[str], senders: Collection[str]
) -> set[OpenableName]:
    """Return the openable names, without the queues that are neither named nor seen by a sender."""
    receivers = network.snapshot.lookup(CLUSTER_CHANNELS, c.QMGR, senders)
    clusters = {receiver[c.CLUSTER] for receiver in receivers} - {""}
    return _openable(
        network,
        lambda col: (
            is_in(col(c.QUEUE), names)
            | is_in(col(c.QMGR), senders)
            | is_in(col(c.OBSERVER), senders)
            | is_in(col(c.CLUSTER), clusters)
        ),
    )


def _openable(network: Network, queues: Condition) -> set[OpenableName]:
    """Return the names of the selected queues and of all topics, without MQ's own."""
    names = (*_queue_names(network, queues), *_topic_strings(network))
    return {
        name for name in names if not (name.object_qmgr or name.object_name).startswith(_INTERNAL)
    }


def _queue_names(network: Network, queues: Condition) -> Iterator[OpenableName]:
    """Yield the queues, queue manager aliases and cluster members that a put can name."""
    snapshot = network.snapshot
    object_type = ObjectType.QUEUE.value
    qmgrs_and_groups = network.defined.union(snapshot.groups.values())
    columns = (c.OBSERVER, c.QMGR, c.CLUSTER, c.QUEUE, c.QTYPE, c.RNAME, c.USAGE)
    rows = snapshot.distinct(QUEUES.name, columns, queues)
    for observer, host, cluster, name, qtype, rname, usage in rows:
        # A row from a cluster cache shows only that the cache's own queue manager knows the name.
        is_cached = observer not in (DEFAULT_OBSERVER, host)
        owner = observer if is_cached else host
        shared_in = "" if is_cached else cluster
        is_xmitq = usage == Usage.XMITQ
        is_qmgr_alias = qtype == QueueType.QREMOTE and not rname
        if is_qmgr_alias or (is_xmitq and name in qmgrs_and_groups):
            yield OpenableName(owner, shared_in, object_type, ANY_QUEUE, object_qmgr=name)
        elif not is_xmitq and qtype != QueueType.QMODEL:
            yield OpenableName(owner, shared_in, object_type, name)
    for member, cluster in snapshot.distinct(CLUSTER_CHANNELS.name, (c.QMGR, c.CLUSTER)):
        if member in network.defined:
            yield OpenableName(member, cluster, object_type, ANY_QUEUE, object_qmgr=member)


def _topic_strings(network: Network) -> Iterator[OpenableName]:
    """Yield each topic object's string, and a string that matches each subscription."""
    object_type = ObjectType.TOPIC.value
    cluster_topics = set()
    topics = network.snapshot.distinct(TOPICS.name, (c.QMGR, c.CLUSTER, c.TOPICSTR, c.TOPIC))
    for host, cluster, string, name in topics:
        if string and not name.startswith(_INTERNAL):
            yield OpenableName(host, cluster, object_type, string)
            if cluster:
                cluster_topics.add((cluster, string))

    subscriptions = network.snapshot.distinct(SUBSCRIPTIONS.name, (c.QMGR, c.TOPICSTR, c.SUB_NAME))
    for host, pattern, name in subscriptions:
        if not pattern or name.startswith(_INTERNAL):
            continue
        levels = pattern.split("/")
        yield OpenableName(host, "", object_type, _example_topic_string(levels, []))
        # Other members reach the subscription with a string below one of their cluster's topics.
        for cluster, root in cluster_topics:
            string = _example_topic_string(levels, root.split("/"))
            if f"{string}/".startswith(f"{root}/"):
                yield OpenableName(host, cluster, object_type, string)


def _example_topic_string(pattern: list[str], root: list[str]) -> str:
    """Return a topic string that matches a subscription, filling wildcards from `root` or "any"."""
    fillers = root + ["any"] * len(pattern)
    return "/".join(
        fillers[depth] if level in _WILDCARDS else level for depth, level in enumerate(pattern)
    )


_MAX_GUESSES: Final = 100
_FEW_REQUESTS: Final = 1_000


def with_later_hops(network: Network, requests: Sequence[Request]) -> list[Request]:
    """Return a small batch of requests, plus those that they probably cause on later hops."""
    batch = list(requests)
    if len(batch) > _FEW_REQUESTS:
        return batch
    # Each lookup scans a table, so fill the cache for all requests at once.
    network.snapshot.lookup(QUEUES, c.QMGR, {request.qmgr for request in batch})
    network.snapshot.lookup(
        QUEUES, c.QUEUE, {request.object_qmgr or request.object_name for request in batch}
    )

    seen = set(requests)
    size_limit = _MAX_GUESSES + 2 * len(requests)
    for request in batch:  # The list grows, so that a guess leads to further guesses.
        if len(batch) >= size_limit:
            break
        if request.object_type == ObjectType.QUEUE:
            guesses = _guess_queue_hops(network, request)
        else:
            guesses = _guess_topic_hops(network, request)
        unseen = [guess for guess in dict.fromkeys(guesses) if guess not in seen][:_MAX_GUESSES]
        batch += unseen
        seen.update(unseen)
    return batch


def _guess_topic_hops(network: Network, request: Request) -> Iterator[Request]:
    """Yield the routing requests that a publication probably causes on hosts and subscribers."""
    if request.via == Via.CLUSTER:
        return
    topic = request.object_name
    to_queue = request._replace(object_type=ObjectType.QUEUE.value, scope=None)
    for subscriber in _subscriber_queues(network):
        if topic.startswith(subscriber.topic_prefix):
            yield to_queue._replace(
                qmgr=subscriber.qmgr,
                object_name=subscriber.queue,
                object_qmgr=subscriber.object_qmgr,
            )
    to_host = request._replace(object_qmgr=request.qmgr, via=Via.CLUSTER.value)
    for hosted in network.snapshot.lookup(TOPICS, c.CLROUTE, [ClusterRoute.TOPICHOST.value]):
        if topic.startswith(hosted[c.TOPICSTR] or ""):
            yield to_host._replace(qmgr=hosted[c.QMGR])


class _SubscriberQueue(NamedTuple):
    """Where a subscription puts its copies. `topic_prefix` is its string up to any wildcard."""

    topic_prefix: str
    qmgr: str
    queue: str
    object_qmgr: str


@cached_per_network
def _subscriber_queues(network: Network) -> list[_SubscriberQueue]:
    """Return the destinations of the first few subscriptions that are not proxies."""
    rows = network.snapshot.distinct(
        SUBSCRIPTIONS.name,
        (c.TOPICSTR, c.QMGR, c.DEST, c.DEST_QMGR),
        lambda col: (col(c.DEST) != "") & (col(c.SUBTYPE) != SubType.PROXY.value),
    )
    queues = []
    for pattern, qmgr, dest, dest_qmgr in rows[:_MAX_GUESSES]:
        before_wildcard = re.split(r"/?[#+*?]", pattern or "")[0]
        queues.append(_SubscriberQueue(before_wildcard, qmgr, dest, dest_qmgr or ""))
    return queues


def _guess_queue_hops(network: Network, request: Request) -> Iterator[Request]:
    """Yield the routing requests that a put to a queue probably causes at the next hop."""
    # Resolve the names through one local alias or remote queue, which is the usual case.
    qmgr = request.qmgr
    object_qmgr = "" if request.object_qmgr == qmgr else request.object_qmgr
    definition = network.queue(qmgr, object_qmgr or request.object_name)
    name = definition.get(c.TARGET) or definition.get(c.RNAME) or request.object_name
    if definition.get(c.QTYPE) == QueueType.QREMOTE:
        object_qmgr = definition[c.RQMNAME]
    onward = request._replace(object_name=name, object_qmgr=object_qmgr, via=Via.CLUSTER.value)

    # The message may take a sender channel, or a cluster channel to the named queue manager.
    linked = network.links.get((qmgr, definition.get(c.XMITQ) or object_qmgr))
    if linked:
        receiver = min(network.snapshot.groups.named(linked), default=linked)
        yield onward._replace(qmgr=receiver, via=Via.LOCAL.value)
    elif object_qmgr in network.defined:
        yield onward._replace(qmgr=object_qmgr)

    # It may also go to any host of a cluster object of that name, either unbound or bound.
    for instance in network.snapshot.lookup(QUEUES, c.QUEUE, [object_qmgr or name]):
        host = instance[c.QMGR]
        if instance[c.CLUSTER] and host != qmgr:
            yield onward._replace(qmgr=host)
            yield onward._replace(qmgr=host, object_qmgr=object_qmgr or host)
