"""A snapshot as the path engine reads it: objects by name, and where channels lead."""

from collections.abc import Callable, Iterable, Mapping
from dataclasses import dataclass, field
from functools import cached_property, wraps
from typing import Any, Concatenate, ParamSpec, TypeVar

from clwl_spark.paths.model import Hits
from clwl_spark.snapshots.channel_links import channel_links
from clwl_spark.snapshots.for_everybody import SHOWS_IT
from clwl_spark.snapshots.queue_managers import check_qmgr
from clwl_spark.snapshots.snapshot import Row, Snapshot
from clwl_spark.snapshots.table_source import TableSource
from clwl_spark.snapshots.views import EVERYBODY, TopologyFrames, read_topology
from clwl_spark.tables import (
    CAPTURES,
    CHANNEL_STATUS,
    CLUSTER_CHANNELS,
    CLUSTER_SENDERS,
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
        results: the cache of `per_network`.
    """

    snapshot: Snapshot
    stated: Links = field(default_factory=dict)
    failed: frozenset[str] = frozenset()
    stopped: frozenset[tuple[str, str]] = frozenset()
    hits: Hits = field(default_factory=dict)
    results: dict[tuple[Any, ...], Any] = field(default_factory=dict, init=False, repr=False)

    @property
    def snapshot_id(self) -> str:
        """The snapshot's name."""
        return self.snapshot.snapshot_id

    @cached_property
    def down(self) -> frozenset[str]:
        """The queue managers that a simulated change or outage has stopped."""
        return self.failed | self.snapshot.ended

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
        for table in (*definitions, QUEUE_STATUS, CLUSTER_SENDERS):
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
