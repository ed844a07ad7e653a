"""A snapshot as the path engine reads it: objects by name, channel links and entry points."""

import json
import re
from collections import defaultdict
from collections.abc import Callable, Collection, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from functools import cached_property, reduce, wraps
from operator import or_
from typing import Any, Concatenate, Final, ParamSpec, TypeVar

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
        """The MQ network before the simulated change; None if there is no change."""
        unedited = self.snapshot.unedited
        is_edited = unedited is not self.snapshot
        return self.baseline or (Network(unedited, self.stated) if is_edited else None)

    @property
    def topology(self) -> TopologyFrames:
        """The snapshot's routing tables as DataFrames, valid only during the current request."""
        return read_topology(self.snapshot, [self.snapshot_id])

    @cached_property
    def defined(self) -> frozenset[str]:
        """The queue managers that the snapshot describes, not only in others' cluster caches."""

        def is_own(col: Callable[[str], Any]) -> Any:  # noqa: ANN401
            return (col(c.OBSERVER) == DEFAULT_OBSERVER) | (col(c.OBSERVER) == col(c.QMGR))

        tables = (QUEUE_MANAGERS, CLUSTER_CHANNELS, QUEUES)
        names = (self.snapshot.names(x.name, c.QMGR, is_own) for x in tables)
        memo = self.snapshot.last_to_edit(*(x.name for x in tables)).memo
        return memo.get("defined", lambda: frozenset().union(*names))

    @cached_property
    def links(self) -> Links:
        """The queue manager that each transmission queue leads to, where that is known."""
        tables = (MESSAGE_CHANNELS, MESSAGE_CHANNEL_STATUS, CLUSTER_CHANNELS)
        shared = [QUEUES.name] if self.snapshot.groups else []
        snapshot = self.snapshot.last_to_edit(*(x.name for x in tables), *shared)
        found = snapshot.memo.get("links", lambda: channel_links(snapshot, snapshot.snapshot_id))
        return {**found, **self.stated}

    def other_end(self, qmgr: str, xmitq: str, meant_for: str) -> str | None:
        """Return the queue manager that a transmission queue leads to, if the snapshot has it."""
        return next(iter(self.other_ends(qmgr, xmitq, meant_for)), None)

    def other_ends(self, qmgr: str, xmitq: str, meant_for: str) -> Sequence[str]:
        """Return that queue manager, or the members of a group that can accept the channel."""
        linked = self.links.get((qmgr, xmitq))
        for name in [x for x in (xmitq, meant_for) if x != qmgr] if linked is None else [linked]:
            if name in self.defined:
                return [name]
            if members := [x for x in self.snapshot.groups.named(name) if x != qmgr]:
                channels = [x[c.CHANNEL] for x in self.senders(qmgr, xmitq)]
                able = [x for x in members if any(self.channel(x, y) for y in channels)] or members
                running = [x for x in able if x not in self.down] or able
                return sorted(running, key=lambda x: (x != meant_for, not self.has_all_queues(x)))
        return []

    def senders(self, qmgr: str, xmitq: str) -> list[Row]:
        """Return the channels that serve a transmission queue; a shared one where it runs."""
        hosts = self.snapshot.hosts(qmgr, xmitq)
        rows = [x for host in hosts for x in self.rows(MESSAGE_CHANNELS, host, c.XMITQ, xmitq)]
        if not hosts[1:]:
            return rows
        rows.sort(key=lambda x: (x[c.QMGR] in self.down, self._claim(x[c.QMGR], x[c.CHANNEL])))
        return [*{x[c.CHANNEL]: x for x in reversed(rows)}.values()]

    def channel_statuses(self, qmgr: str, channel: str) -> list[Row]:
        """Return the status rows of a channel outside clusters, on whichever member it runs."""
        if qmgr in self.snapshot.groups:
            hosts = self.snapshot.hosts(qmgr, self.channel(qmgr, channel).get(c.XMITQ) or "")
            qmgr = min(hosts, key=lambda x: self._claim(x, channel))
        return self.rows(MESSAGE_CHANNEL_STATUS, qmgr, c.CHANNEL, channel)

    def _claim(self, member: str, channel: str) -> tuple[bool, bool, int]:
        """Order members by whose status of a shared channel counts: a simulated or the worst."""
        now, captured = (
            {
                y[c.STATUS]
                for y in x.grouped(MESSAGE_CHANNEL_STATUS, member, c.CHANNEL).get(channel, ())
            }
            for x in (self.snapshot, self.snapshot.unedited)
        )
        worst = max((STATUS_TIERS[x] for x in now - {None, DEFAULT_STATUS}), default=0)
        return (member, channel) not in self.stopped, now == captured, -worst

    def prefetch(self, qmgrs: Iterable[str]) -> None:
        """Cache the snapshot rows of several queue managers at once, to speed up later lookups."""
        names = {*qmgrs}
        definitions = (QUEUE_MANAGERS, QUEUES, CLUSTER_CHANNELS, MESSAGE_CHANNELS, CAPTURES)
        for table in (*definitions, QUEUE_STATUS, CLUSTER_SENDERS, LISTENERS):
            self.snapshot.lookup(table, c.QMGR, names)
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
        stored = self.definitions(qmgr, "channel").get(name, {})
        return stored and stored | {c.CHANNEL: name, c.CHLTYPE: stored[c.SUBTYPE]}

    def cipher(self, channel: Row) -> str | None:
        """Return a channel's SSLCIPH; None if it was not captured."""
        if not channel:
            return None
        qmgr, name, value = channel[c.QMGR], channel[c.CHANNEL], channel.get(c.SSLCIPH)
        if c.SSLCIPH not in channel:
            value = self.attribute(qmgr, "channel", name, "SSLCIPH")
        elif value is None and (self.is_scripted(qmgr) or self.is_whole(qmgr, "channel", name)):
            value = ""
        return value and value.upper()

    def definitions(self, qmgr: str, kind: str) -> Mapping[str, Row]:
        """Return a queue manager's raw MQSC definitions of one kind, by object name.

        It has only channels, CHLAUTH rules, the queue manager and transmission queues.
        """

        def read() -> dict[tuple[str, str], dict[str, Row]]:
            xmitqs = self.snapshot.names(MESSAGE_CHANNELS.name, c.XMITQ)
            rows = self.snapshot.select(
                DEFINITIONS.name,
                lambda col: (
                    is_in(col(c.KIND), ("channel", CHLAUTH, "qmgr")) | is_in(col(c.OBJECT), xmitqs)
                ),
            )
            found: dict[tuple[str, str], dict[str, Row]] = {}
            for row in rows.to_pylist():
                found.setdefault((row[c.QMGR], row[c.KIND]), {})[row[c.OBJECT]] = row
            return found

        memo = self.snapshot.last_to_edit(DEFINITIONS.name, MESSAGE_CHANNELS.name).memo
        return memo.get("channel definitions", read).get((qmgr, kind), {})

    def _find_definition(self, qmgr: str, kind: str, name: str) -> Row:
        """Return an MQ object's raw MQSC attributes from the table `definitions`, or {}."""
        found = self.definitions(qmgr, kind).get(name)
        if found or kind in ("channel", CHLAUTH, "qmgr"):
            return found or {}
        rows = self.snapshot.lookup(DEFINITIONS, c.OBJECT, [name])
        return next((x for x in rows if (x[c.QMGR], x[c.KIND]) == (qmgr, kind)), {})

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
        stored = self._find_definition(qmgr, kind, name).get(c.ATTRIBUTES) or "{}"
        return json.loads(stored).get(keyword, "") is None

    def captured(self, qmgr: str, subject: str) -> bool | None:
        """Return whether a DISPLAY ran completely (True), failed (False) or was not ingested."""
        return self.row(CAPTURES, qmgr, c.SUBJECT, subject).get(c.WHOLE)

    def has_status(self, qmgr: str) -> bool:
        """Return whether a queue manager's channel status was ingested, and not just simulated."""
        tables = (CHANNEL_STATUS, MESSAGE_CHANNEL_STATUS)
        return bool(self.captured(qmgr, "CHSTATUS")) or any(
            self.snapshot.unedited.grouped(x, qmgr, c.CHANNEL) for x in tables
        )

    def is_ingested(self, qmgr: str) -> bool:
        """Return whether a queue manager's own files were ingested, not just a repository's."""
        if self.snapshot.qmgr(qmgr):
            return True
        rows = (
            x for y in (CLUSTER_CHANNELS, QUEUES) for x in self.snapshot.lookup(y, c.QMGR, [qmgr])
        )
        return any(not (x[c.SOURCE] or "").endswith(SHOWS_IT) for x in rows)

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
    if not (old and new) or new[c.KIND] == CHLAUTH:
        return (old or new or {}).get(c.KIND) in (CHLAUTH, "qmgr", "process")
    before, after = (json.loads(x[c.ATTRIBUTES] or "{}") for x in (old, new))
    return old[c.WHOLE] != new[c.WHOLE] or any(before.get(x) != after.get(x) for x in READ_BY_PATHS)


def open_network(lake: TableSource, snapshot_id: str, links: Links | None = None) -> Network:
    """Open a snapshot for tracing puts. `links` says where more transmission queues lead.

    Raises:
        LakeStateError: a table has the same key twice.
        UnknownQueueManagerError: a link names a queue manager that the snapshot does not have.
    """
    snapshot = Snapshot.of(lake, snapshot_id)
    snapshot.check()
    rows = lake.in_memory(XMITQ_LINKS.name).to_pylist()
    stored = {(x[c.QMGR], x[c.XMITQ]): x[c.REMOTE_QMGR] for x in rows}
    network = Network(snapshot, {**stored, **(links or {})})
    for (qmgr, _), other in (links or {}).items():
        check_qmgr(qmgr, network.defined, snapshot_id)
        check_qmgr(other, network.defined, snapshot_id)
    return network


_INTERNAL: Final = ("SYSTEM.", "AMQ.", "$SYS")
_WILDCARDS: Final = ("#", "+")
_Name = tuple[str, str, str, str, str]
"""Owner, cluster, object type, object name and object queue manager."""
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
    for table in (QUEUE_MANAGERS, CLUSTER_CHANNELS):
        network.snapshot.lookup(table, c.QMGR, network.defined)
    senders = {x for x in network.defined - network.down if network.is_ingested(x)}
    members: dict[str, set[str]] = defaultdict(set)
    for qmgr in senders:
        for cluster in network.snapshot.clusters(qmgr):
            members[cluster].add(qmgr)
    names = _openable_near(network, *near) if near else openable_names(network)
    puts = {
        (sender, name, qmgr, kind)
        for owner, cluster, kind, name, qmgr in names
        if addressed or not qmgr
        for known_to in [(owner, *members[cluster])]
        for sender in (select(kind, name, qmgr, known_to) if select else known_to)
        if sender in senders and sender != qmgr
    }
    return [Put(*x[:3], object_type=x[3]) for x in sorted(puts)]


@cached_per_network
def openable_names(network: Network) -> set[_Name]:
    """Return each name that applications can put to, with its owner and its cluster."""
    return _openable(network, every_row)


def _openable_near(
    network: Network, names: Collection[str], senders: Collection[str]
) -> set[_Name]:
    """Return the openable names, without the queues that are neither named nor seen by a sender."""
    clusters = {x[c.CLUSTER] for x in network.snapshot.lookup(CLUSTER_CHANNELS, c.QMGR, senders)}
    wanted = {c.QUEUE: names, c.QMGR: senders, c.OBSERVER: senders, c.CLUSTER: clusters - {""}}
    return _openable(
        network, lambda col: reduce(or_, (is_in(col(x), y) for x, y in wanted.items()))
    )


def _openable(network: Network, queues: Condition) -> set[_Name]:
    names = (*_queue_names(network, queues), *_topic_strings(network))
    return {x for x in names if not (x[4] or x[3]).startswith(_INTERNAL)}


def _queue_names(network: Network, queues: Condition) -> Iterator[_Name]:
    """Yield the queues, queue manager aliases and cluster members that a put can name."""
    kind, snapshot = ObjectType.QUEUE.value, network.snapshot
    columns = (c.OBSERVER, c.QMGR, c.CLUSTER, c.QUEUE, c.QTYPE, c.RNAME, c.USAGE)
    addresses = network.defined.union(snapshot.groups.values())
    for observer, host, *row in snapshot.distinct(QUEUES.name, columns, queues):
        cluster, name, qtype, rname, usage = row
        known_to = (host, cluster) if observer in (DEFAULT_OBSERVER, host) else (observer, "")
        is_xmitq = usage == Usage.XMITQ
        if (qtype == QueueType.QREMOTE and not rname) or (is_xmitq and name in addresses):
            yield *known_to, kind, ANY_QUEUE, name
        elif not is_xmitq and qtype != QueueType.QMODEL:
            yield *known_to, kind, name, ""
    for host, cluster in snapshot.distinct(CLUSTER_CHANNELS.name, (c.QMGR, c.CLUSTER)):
        if host in network.defined:
            yield host, cluster, kind, ANY_QUEUE, host


def _topic_strings(network: Network) -> Iterator[_Name]:
    """Yield each topic object's string, and a string that matches each subscription."""
    kind, snapshot = ObjectType.TOPIC.value, network.snapshot
    topics = snapshot.distinct(TOPICS.name, (c.QMGR, c.CLUSTER, c.TOPICSTR, c.TOPIC))
    topics = [x[:3] for x in topics if x[2] and not x[3].startswith(_INTERNAL)]
    yield from ((host, cluster, kind, string, "") for host, cluster, string in topics)
    shared = {(cluster, string) for _, cluster, string in topics if cluster}
    columns = (c.QMGR, c.TOPICSTR, c.SUB_NAME)
    for host, pattern, name in snapshot.distinct(SUBSCRIPTIONS.name, columns):
        if not pattern or name.startswith(_INTERNAL):
            continue
        levels = pattern.split("/")
        yield host, "", kind, _example_topic_string(levels, []), ""
        for cluster, root in shared:
            string = _example_topic_string(levels, root.split("/"))
            if f"{string}/".startswith(f"{root}/"):
                yield host, cluster, kind, string, ""


def _example_topic_string(pattern: list[str], root: list[str]) -> str:
    """Return a topic string that matches a subscription, filling wildcards from `root` or "any"."""
    fillers = [*root, *["any"] * len(pattern)]
    return "/".join(fillers[at] if x in _WILDCARDS else x for at, x in enumerate(pattern))


_MAX_GUESSES: Final = 100
_FEW_REQUESTS: Final = 1_000


def with_later_hops(network: Network, requests: Sequence[Request]) -> list[Request]:
    """Return a small batch of puts plus the puts that they probably cause on later hops.

    Working out all their routes together saves Spark passes. A planning pass has a high fixed cost,
    and a few more requests add almost nothing to it. A wrong guess is never used, and a request
    that was not guessed is planned in the next pass.
    """
    found, seen = [*requests], {*requests}
    if len(found) > _FEW_REQUESTS:
        return found
    network.snapshot.lookup(QUEUES, c.QMGR, {x.qmgr for x in found})
    network.snapshot.lookup(QUEUES, c.QUEUE, {x.object_qmgr or x.object_name for x in found})
    for request in found:
        if len(found) >= _MAX_GUESSES + 2 * len(requests):
            break
        guess = _guess_queue_hops if request.object_type == ObjectType.QUEUE else _guess_topic_hops
        new = [x for x in dict.fromkeys(guess(network, request)) if x not in seen][:_MAX_GUESSES]
        found += new
        seen.update(new)
    return found


def _guess_topic_hops(network: Network, request: Request) -> Iterator[Request]:
    """Yield the routing requests that a publication probably causes on hosts and subscribers."""
    if request.via != Via.CLUSTER:
        to_queue = request._replace(object_type=ObjectType.QUEUE.value, scope=None)
        for prefix, qmgr, name, object_qmgr in _subscribed_queues(network):
            if request.object_name.startswith(prefix):
                yield to_queue._replace(qmgr=qmgr, object_name=name, object_qmgr=object_qmgr)
        onward = request._replace(object_qmgr=request.qmgr, via=Via.CLUSTER.value)
        for row in network.snapshot.lookup(TOPICS, c.CLROUTE, [ClusterRoute.TOPICHOST.value]):
            if request.object_name.startswith(row[c.TOPICSTR] or ""):
                yield onward._replace(qmgr=row[c.QMGR])


@cached_per_network
def _subscribed_queues(network: Network) -> list[tuple[str, str, str, str]]:
    """Return a few subscriptions: the topic string before any wildcard, and the put of a copy."""
    names = (c.TOPICSTR, c.QMGR, c.DEST, c.DEST_QMGR)
    rows = network.snapshot.distinct(
        "subscriptions",
        names,
        lambda col: (col(c.DEST) != "") & (col(c.SUBTYPE) != SubType.PROXY.value),
    )
    return [
        (re.split(r"/?[#+*?]", x or "")[0], y, z, at or "") for x, y, z, at in rows[:_MAX_GUESSES]
    ]


def _guess_queue_hops(network: Network, request: Request) -> Iterator[Request]:
    """Yield the routing requests that a put to a queue probably causes at the next hop."""
    qmgr, name = request.qmgr, request.object_name
    object_qmgr = "" if request.object_qmgr == qmgr else request.object_qmgr
    queue = network.queue(qmgr, object_qmgr or name)
    name = queue.get(c.TARGET) or queue.get(c.RNAME) or name
    object_qmgr = queue[c.RQMNAME] if queue.get(c.QTYPE) == QueueType.QREMOTE else object_qmgr
    onward = request._replace(object_name=name, object_qmgr=object_qmgr, via=Via.CLUSTER.value)
    if other := network.links.get((qmgr, queue.get(c.XMITQ) or object_qmgr)):
        other = min(network.snapshot.groups.named(other), default=other)
        yield onward._replace(qmgr=other, via=Via.LOCAL.value)
    elif object_qmgr in network.defined:
        yield onward._replace(qmgr=object_qmgr)
    for row in network.snapshot.lookup(QUEUES, c.QUEUE, [object_qmgr or name]):
        if row[c.CLUSTER] and (host := row[c.QMGR]) != qmgr:
            yield from (
                onward._replace(qmgr=host, object_qmgr=object_qmgr or x) for x in ("", host)
            )
