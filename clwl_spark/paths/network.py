"""A snapshot as the path engine reads it: objects by name, and where channels lead."""

import json
from collections.abc import Callable, Iterable, Mapping
from dataclasses import dataclass, field
from functools import cached_property, wraps
from typing import Any, Concatenate, Final, ParamSpec, TypeVar

from clwl_spark.mq.quoting import cook
from clwl_spark.mq.vocabulary import CHLAUTH
from clwl_spark.paths.model import Hits
from clwl_spark.snapshots.channel_links import channel_links
from clwl_spark.snapshots.for_everybody import SHOWS_IT
from clwl_spark.snapshots.queue_managers import check_qmgr
from clwl_spark.snapshots.snapshot import Row, Snapshot, among
from clwl_spark.snapshots.table_source import TableSource
from clwl_spark.snapshots.views import EVERYBODY, TopologyFrames, read_topology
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

READ_ATTRIBUTES: Final = frozenset(
    {"CHLAUTH", "DISCINT", "MCAUSER", "MRRTY", "MRTMR", "NPMSPEED", "PUTAUT", "SEQWRAP", "SSLCIPH"}
    | {"INITQ", "TRIGDATA", "TRIGDPTH", "TRIGMPRI", "TRIGTYPE"}
)
"""The attributes without a column that `Network.attribute` is asked for."""

_Arguments = ParamSpec("_Arguments")
_Result = TypeVar("_Result")


def per_network(
    function: Callable[Concatenate["Network", _Arguments], _Result],
) -> Callable[Concatenate["Network", _Arguments], _Result]:
    """Cache a function's results for as long as its first argument, a network, lives."""

    @wraps(function)
    def cached(
        network: "Network", /, *args: _Arguments.args, **named: _Arguments.kwargs
    ) -> _Result:
        key = (function, *args, *named.items())
        if key not in network.results:
            network.results[key] = function(network, *args, **named)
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
        results: the cache of `per_network`.
    """

    snapshot: Snapshot
    stated: Links = field(default_factory=dict)
    failed: frozenset[str] = frozenset()
    stopped: frozenset[tuple[str, str]] = frozenset()
    hits: Hits = field(default_factory=dict)
    baseline: "Network | None" = field(default=None, repr=False)
    results: dict[tuple[Any, ...], Any] = field(default_factory=dict, init=False, repr=False)

    @property
    def snapshot_id(self) -> str:
        """The snapshot's name."""
        return self.snapshot.snapshot_id

    @cached_property
    def down(self) -> frozenset[str]:
        """The queue managers that a simulated change or outage has stopped."""
        return self.failed | self.snapshot.ended

    @cached_property
    def before(self) -> "Network | None":
        """The network before a change: the baseline, or else the snapshot without its edits."""
        unedited = self.snapshot.unedited
        is_edited = unedited is not self.snapshot
        return self.baseline or (Network(unedited, self.stated) if is_edited else None)

    @property
    def topology(self) -> TopologyFrames:
        """The whole snapshot as DataFrames, which do not outlive the current request."""
        return read_topology(self.snapshot, [self.snapshot_id])

    @cached_property
    def defined(self) -> frozenset[str]:
        """The queue managers with rows of their own, and not only in another's view."""

        def is_own(col: Callable[[str], Any]) -> Any:  # noqa: ANN401
            return (col(c.OBSERVER) == EVERYBODY) | (col(c.OBSERVER) == col(c.QMGR))

        tables = (QUEUE_MANAGERS, CLUSTER_CHANNELS, QUEUES)
        names = (self.snapshot.names(x.name, c.QMGR, is_own) for x in tables)
        return self.snapshot.memo.get("defined", lambda: frozenset().union(*names))

    @cached_property
    def links(self) -> Links:
        """The transmission queues whose other end is known."""
        held = self.snapshot
        found = held.memo.get("links", lambda: channel_links(held, held.snapshot_id))
        return {**found, **self.stated}

    def other_end(self, qmgr: str, xmitq: str, meant_for: str) -> str | None:
        """Return the queue manager that a transmission queue leads to, if the snapshot has it."""
        linked = self.links.get((qmgr, xmitq))
        if linked is not None:
            return linked if linked in self.defined else None
        named = (name for name in (xmitq, meant_for) if name in self.defined and name != qmgr)
        return next(named, None)

    def prefetch(self, qmgrs: Iterable[str]) -> None:
        """Read the rows of several queue managers at once, ahead of single lookups."""
        names = {*qmgrs}
        definitions = (QUEUE_MANAGERS, QUEUES, CLUSTER_CHANNELS, MESSAGE_CHANNELS, CAPTURES)
        for table in (*definitions, QUEUE_STATUS, CLUSTER_SENDERS, LISTENERS):
            self.snapshot.lookup(table, c.QMGR, names)
        for table in (CHANNEL_STATUS, MESSAGE_CHANNEL_STATUS):
            self.snapshot.lookup(table, c.QMGR, names)
            self.snapshot.unedited.lookup(table, c.QMGR, names)

    def rows(self, table: Table, qmgr: str, column: str, value: str) -> list[Row]:
        """Return the rows of one queue manager that have a value in a column."""
        return self.snapshot.grouped(table, qmgr, column).get(value, [])

    def row(self, table: Table, qmgr: str, column: str, value: str) -> Row:
        """Return the first of `rows`; empty if there is none."""
        return next(iter(self.rows(table, qmgr, column, value)), {})

    def queue(self, qmgr: str, name: str) -> Row:
        """Return a queue's definition; empty if the snapshot has none."""
        own = self.row(QUEUES, qmgr, c.QUEUE, name)
        if own or not self.snapshot.qmgr(qmgr).get(c.QSGNAME):
            return own
        return self.snapshot.queue(qmgr, name) or {}

    def channel(self, qmgr: str, name: str) -> Row:
        """Return the definition of a channel of any type; empty if the snapshot has none."""
        if own := self.row(MESSAGE_CHANNELS, qmgr, c.CHANNEL, name):
            return own
        for table, chltype in ((CLUSTER_CHANNELS, "CLUSRCVR"), (CLUSTER_SENDERS, "CLUSSDR")):
            if own := self.row(table, qmgr, c.CHANNEL, name):
                return own | {c.CHLTYPE: chltype}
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
        """Return a queue manager's rows of `definitions` that channels depend on, by name.

        These are the channels, the CHLAUTH rules, the queue manager and the transmission queues.
        """

        def read() -> dict[tuple[str, str], dict[str, Row]]:
            xmitqs = self.snapshot.names(MESSAGE_CHANNELS.name, c.XMITQ)
            rows = self.snapshot.select(
                DEFINITIONS.name,
                lambda col: (
                    among(col(c.KIND), ("channel", CHLAUTH, "qmgr")) | among(col(c.OBJECT), xmitqs)
                ),
            )
            found: dict[tuple[str, str], dict[str, Row]] = {}
            for row in rows.to_pylist():
                found.setdefault((row[c.QMGR], row[c.KIND]), {})[row[c.OBJECT]] = row
            return found

        return self.snapshot.memo.get("channel definitions", read).get((qmgr, kind), {})

    def _definition(self, qmgr: str, kind: str, name: str) -> Row:
        found = self.definitions(qmgr, kind).get(name)
        if found or kind != "queue":
            return found or {}
        rows = self.snapshot.lookup(DEFINITIONS, c.OBJECT, [name])
        return next((x for x in rows if (x[c.QMGR], x[c.KIND]) == (qmgr, kind)), {})

    def is_whole(self, qmgr: str, kind: str, name: str) -> bool:
        """Return whether the attributes that an object's definition omits have MQ's defaults."""
        return bool(self._definition(qmgr, kind, name).get(c.WHOLE))

    def attribute(
        self, qmgr: str, kind: str, name: str, keyword: str, default: str = ""
    ) -> str | None:
        """Return an attribute that has no column, without quotes; None if it was not captured."""
        row = self._definition(qmgr, kind, name)
        value = json.loads(row.get(c.ATTRIBUTES) or "{}").get(keyword)
        if value is None:
            return default if row.get(c.WHOLE) else None
        return cook(str(value))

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
        """Return whether a queue manager's rows come from itself, and not from a repository."""
        if self.snapshot.qmgr(qmgr):
            return True
        rows = (
            x for y in (CLUSTER_CHANNELS, QUEUES) for x in self.snapshot.lookup(y, c.QMGR, [qmgr])
        )
        return any(not (x[c.SOURCE] or "").endswith(SHOWS_IT) for x in rows)

    def has_all_queues(self, qmgr: str) -> bool:
        """Return whether a queue that the snapshot lacks does not exist on the queue manager."""
        return (
            self.is_ingested(qmgr) and self.snapshot.qmgr(qmgr).get(c.QUEUES_COMPLETE) is not False
        )

    def has_all_channels(self, qmgr: str) -> bool:
        """Return whether a channel that the snapshot lacks does not exist on the queue manager."""
        return self.is_scripted(qmgr) or bool(self.captured(qmgr, "CHANNEL"))

    def is_scripted(self, qmgr: str) -> bool:
        """Return whether a queue manager's definitions come from a dump or a complete script."""
        return bool(self.captured(qmgr, "DUMP") or self.captured(qmgr, "SCRIPT"))


def is_read_differently(old: Row | None, new: Row | None) -> bool:
    """Return whether paths depend on how a row of `definitions` changes, apart from other rows."""
    if not (old and new) or new[c.KIND] == CHLAUTH:
        return (old or new or {}).get(c.KIND) in (CHLAUTH, "qmgr")
    before, after = (json.loads(x[c.ATTRIBUTES] or "{}") for x in (old, new))
    return old[c.WHOLE] != new[c.WHOLE] or any(
        before.get(x) != after.get(x) for x in READ_ATTRIBUTES
    )


def network_of(lake: TableSource, snapshot_id: str, links: Links | None = None) -> Network:
    """Open a snapshot for the path engine.

    Args:
        lake: where it is. This can be a `Snapshot` with changes, or `MemoryTables`.
        snapshot_id: the snapshot.
        links: in addition to those in the table `xmitq_links`.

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
