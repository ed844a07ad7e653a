"""Find the puts that a change can affect, without planning any.

A message reaches an object only through names: those in its put, and those that definitions
substitute on its path. So the changed rows are followed backwards, through every definition that
leads to them. This can find too many puts, but never too few.
"""

from collections import defaultdict
from collections.abc import Collection, Iterable, Iterator, Sequence
from dataclasses import dataclass, field
from typing import Final

from clwl_spark.mq.algorithm.resolution import Request
from clwl_spark.mq.vocabulary import ChannelType, ObjectType, QmType, TargetType
from clwl_spark.routing.paths.changes.rows import ChangedRow
from clwl_spark.routing.paths.model import Put
from clwl_spark.routing.paths.network import Network, cached_per_network
from clwl_spark.routing.paths.repositories import repository_access_key
from clwl_spark.rows import Row
from clwl_spark.snapshots.qmgr_rows import row_owner
from clwl_spark.snapshots.snapshot import LEADS_TO, Snapshot
from clwl_spark.tables import columns as c

Node = tuple[str, str]
"""Something that a flow can meet, as (kind, name).

The kind is one of the constants below or, for a channel outside clusters, the name of its table.
"""

NAME: Final = "name"
"""The flow resolves the name of a queue, or of a queue manager."""
AT: Final = "at"
"""The flow has a hop on the queue manager."""
TO: Final = "to"
"""The queue manager is a candidate of one of the flow's cluster choices."""
PUBLICATION: Final = ("publication", "")

_VIEWED: Final = ("cluster_channels", "queues", "topics")
_MESSAGE_CHANNELS: Final = ("message_channels", "message_channel_status")


@dataclass(slots=True)
class PutScope:
    """A set of puts; test it with `in`.

    Attributes:
        anywhere: a put that meets one of these is in the set.
        qmgrs: so is one that meets one of these queue managers, and also one of `local`.
        local: what has changed only as seen from `qmgrs`.
    """

    anywhere: set[Node] = field(default_factory=set)
    qmgrs: set[Node] = field(default_factory=set)
    local: set[Node] = field(default_factory=set)

    def __contains__(self, put: Put | Request) -> bool:
        return bool(self.senders_to(put.object_type, put.object_name, put.object_qmgr, [put.qmgr]))

    @property
    def near(self) -> tuple[set[str], set[str]]:
        """Some names and senders, such that each put to a queue in this set has one of them."""
        names = _names_of(NAME, self.anywhere | self.local)
        if _names_of(AT, self.local):
            # The sender supplies the local change, so the name need only lead to `qmgrs`.
            names |= _names_of(NAME, self.qmgrs)
        senders = _names_of(AT, self.anywhere | (self.local & self.qmgrs))
        return names, senders

    def senders_to(self, kind: str, name: str, qmgr: str, senders: Iterable[str]) -> list[str]:
        """Return those of `senders` whose put to an MQ object is in this set of affected puts."""
        target = [PUBLICATION] if kind == ObjectType.TOPIC else [(NAME, name), (NAME, qmgr)]
        target_meets_local = not self.local.isdisjoint(target)
        target_meets_qmgrs = not self.qmgrs.isdisjoint(target)
        if not self.anywhere.isdisjoint(target) or (target_meets_local and target_meets_qmgrs):
            return list(senders)

        # A sender also leads to names, such as its default transmission queue.
        affected = []
        for sender in senders:
            node = (AT, sender)
            meets_local = target_meets_local or node in self.local
            if node in self.anywhere or (
                meets_local and (target_meets_qmgrs or node in self.qmgrs)
            ):
                affected.append(sender)
        return affected


def _names_of(kind: str, nodes: Iterable[Node]) -> set[str]:
    return {name for node_kind, name in nodes if node_kind == kind}


def affected_puts(rows: Sequence[ChangedRow], before: Network, after: Network) -> PutScope:
    """Return a set that includes every put whose paths some changed snapshot rows can alter."""
    sides = (before, after)
    changed = PutScope()
    for change in rows:
        for row in change.versions:
            _add_row_to_scope(changed, change, row, sides)
    # Queue managers that start or stop, come or go, or gain or lose their view or repositories.
    qmgrs = (before.down ^ after.down) | (before.defined ^ after.defined)
    for table in {row.table for row in rows}.intersection(_VIEWED):
        qmgrs |= _qmgrs_with_own_view(before, table) ^ _qmgrs_with_own_view(after, table)
    qmgrs |= _qmgrs_with_changed_repository_access(rows, before, after)
    changed.anywhere |= {(AT, qmgr) for qmgr in qmgrs}
    changed_links = before.links.items() ^ after.links.items()
    changed.anywhere |= {(NAME, xmitq) for (_, xmitq), _ in changed_links}
    return PutScope(
        anywhere=_leading_to(changed.anywhere, sides),
        qmgrs=_leading_to(changed.qmgrs, sides),
        local=_leading_to(changed.local, sides),
    )


def puts_through(network: Network, column: str, name: str) -> PutScope:
    """Return the set of puts whose messages can pass a queue, channel or queue manager.

    `column` is `queue`, `channel` or `qmgr`.
    """
    if column == c.QUEUE:
        nodes = {(NAME, name)}
        nodes |= {(AT, qmgr) for qmgr in network.defined if is_implicit_queue(network, qmgr, name)}
    elif column == c.CHANNEL:
        hosts = network.snapshot.names("cluster_channels", c.QMGR, lambda col: col(column) == name)
        nodes = {(table, name) for table in _MESSAGE_CHANNELS}
        nodes |= {(TO, host) for host in hosts}
    else:
        nodes = {(AT, name)}
    return PutScope(anywhere=_leading_to(nodes, [network]))


def _add_row_to_scope(
    scope: PutScope, change: ChangedRow, row: Row, sides: Sequence[Network]
) -> None:
    table = change.table
    qmgr = row.get(c.QMGR, "")
    is_own = qmgr == row_owner(row)
    if table in ("queues", "queue_status"):
        # A queue outside clusters matters only to the flows that reach its queue manager.
        is_advertised = row.get(c.CLUSTER) or not is_own
        nodes = scope.anywhere if is_advertised else scope.local
        nodes.add((NAME, row[c.QUEUE]))
        scope.qmgrs.add((AT, qmgr))
    elif table == "channel_status" and row[c.CHLTYPE] == ChannelType.CLUSSDR:
        # A sender's status affects only its own choices.
        scope.local.add((TO, row[c.REMOTE_QMGR]))
        scope.qmgrs.add((AT, qmgr))
    elif table in ("channel_status", "cluster_channels"):
        kind = AT if is_own and _changes_membership(change) else TO
        scope.anywhere.add((kind, qmgr))
    elif table in _MESSAGE_CHANNELS:
        scope.anywhere.add((table, row[c.CHANNEL]))
    elif table in ("topics", "subscriptions"):
        scope.anywhere.add(PUBLICATION)
    elif table != "cluster_senders":  # A manual CLUSSDR affects only access to repositories.
        scope.anywhere.add((AT, row_owner(row)))

    is_own_queue = is_own and c.QUEUE in row
    if is_own_queue and any(is_implicit_queue(side, qmgr, row[c.QUEUE]) for side in sides):
        scope.anywhere.add((AT, qmgr))


def _changes_membership(change: ChangedRow) -> bool:
    is_other_role = len(change.versions) == 1 or c.QMTYPE in change.columns
    return change.table == "cluster_channels" and is_other_role


def is_implicit_queue(network: Network, qmgr: str, queue: str) -> bool:
    """Return whether a queue manager uses a queue implicitly, as its DEADQ or a cluster XMITQ."""
    is_default = queue.startswith(("SYSTEM.CLUSTER.TRANSMIT.", "SYSTEM.QSG."))
    return is_default or (qmgr, queue) in _implicit_queues(network)


@cached_per_network
def _implicit_queues(network: Network) -> set[tuple[str, str]]:
    distinct = network.snapshot.distinct
    return {
        *distinct("queue_managers", (c.QMGR, c.DEADQ)),
        *distinct("channel_status", (c.QMGR, c.XMITQ)),
        *distinct("queues", (c.QMGR, c.QUEUE), lambda col: col(c.CLCHNAME) != ""),
    }


def _qmgrs_with_own_view(network: Network, table: str) -> set[str]:
    """Return the queue managers whose DISPLAY shows others' objects; `*` stands for definitions."""
    return network.snapshot.names(table, c.OBSERVER, lambda col: col(c.OBSERVER) != col(c.QMGR))


def _qmgrs_with_changed_repository_access(
    rows: Sequence[ChangedRow], before: Network, after: Network
) -> set[str]:
    full_repositories = before.snapshot.names(
        "cluster_channels", c.QMGR, lambda col: col(c.QMTYPE) == QmType.REPOS.value
    )
    partial_repositories = before.defined - full_repositories
    if any(row.table == "cluster_senders" or _changes_membership(row) for row in rows):
        suspects = set(before.defined)
    else:
        # Only a changed status of a channel that may lead to a full repository can matter.
        statuses = (
            status for row in rows if row.table == "channel_status" for status in row.versions
        )
        suspects = {
            status[c.QMGR]
            for status in statuses
            if status[c.REMOTE_QMGR] not in partial_repositories
        }
    before.prefetch(suspects)
    after.prefetch(suspects)
    return {
        qmgr
        for qmgr in suspects
        if repository_access_key(before, qmgr) != repository_access_key(after, qmgr)
    }


def _leading_to(nodes: Collection[Node], sides: Sequence[Network]) -> set[Node]:
    """Return these nodes, plus all from which messages can reach them on any of the `sides`."""
    found = set(nodes)
    pending = list(nodes)
    while pending:
        kind, name = pending.pop()
        sources = {source for side in sides for source in _predecessors(side).get((kind, name), ())}
        if kind == AT:
            sources.add((TO, name))
        elif kind == TO:
            # A put can name any member, and a publication can go to any.
            sources |= {(NAME, name), PUBLICATION}
        pending += sources - found
        found |= sources
    return found - {(NAME, "")}


@cached_per_network
def _predecessors(network: Network) -> dict[Node, set[Node]]:
    predecessors = defaultdict(set)
    for source, target in reachability_edges(network):
        if not _is_blank(source) and not _is_blank(target):
            predecessors[target].add(source)
    return predecessors


def _is_blank(node: Node) -> bool:
    _, name = node
    return not name and node != PUBLICATION


def reachability_edges(network: Network) -> Iterator[tuple[Node, Node]]:
    """Yield the (from, to) edges along which messages pass between MQ names and queue managers."""
    yield from _queue_edges(network.snapshot)
    yield from _qmgr_edges(network.snapshot)
    yield from _channel_edges(network)


def _queue_edges(snapshot: Snapshot) -> Iterator[tuple[Node, Node]]:
    for name, target_type, *targets in snapshot.distinct(
        "queues", (c.QUEUE, c.TARGTYPE, *LEADS_TO)
    ):
        for target in filter(None, targets):
            yield (NAME, name), (NAME, target)
        if target_type == TargetType.TOPIC:
            yield (NAME, name), PUBLICATION
    instances = snapshot.distinct("queues", (c.QUEUE, c.QMGR), lambda col: col(c.CLUSTER) != "")
    for name, host in instances:
        yield (NAME, name), (TO, host)
    for dest, dest_qmgr in snapshot.distinct("subscriptions", (c.DEST, c.DEST_QMGR)):
        yield PUBLICATION, (NAME, dest)
        yield PUBLICATION, (NAME, dest_qmgr)


def _qmgr_edges(snapshot: Snapshot) -> Iterator[tuple[Node, Node]]:
    for qmgr, xmitq, group in snapshot.distinct("queue_managers", (c.QMGR, c.DEFXMITQ, c.QSGNAME)):
        yield (AT, qmgr), (NAME, xmitq)
        # The members of a queue-sharing group read each other's rows, and host each other's queues.
        for kind in (AT, TO):
            yield (kind, qmgr), (kind, group)
            yield (kind, group), (kind, qmgr)


def _channel_edges(network: Network) -> Iterator[tuple[Node, Node]]:
    for (_, xmitq), dest in network.links.items():
        yield (NAME, xmitq), (AT, dest)
    for table in _MESSAGE_CHANNELS:
        for xmitq, channel in network.snapshot.distinct(table, (c.XMITQ, c.CHANNEL)):
            # A change to either the channel's definition or its status affects the queue.
            for kind in _MESSAGE_CHANNELS:
                yield (NAME, xmitq), (kind, channel)
