"""Find the rows that a change alters, and the puts that it can affect, without planning any.

A message reaches an object only through names: those in its put, and those that definitions
substitute on the way. So the changed rows are followed backwards, through every definition that
leads to them. This can find too many puts, but never too few.
"""

from collections import defaultdict
from collections.abc import Collection, Iterable, Iterator, Sequence
from dataclasses import dataclass, field
from typing import Any, Final

from pyspark.sql import functions as F

from clwl_spark.mq.algorithm.resolution import Request
from clwl_spark.mq.attributes import effective_value
from clwl_spark.mq.vocabulary import ChannelType, ObjectType, QmType, TargetType
from clwl_spark.paths.model import Put
from clwl_spark.paths.network import Network, cached_per_network
from clwl_spark.paths.opens import repository_access_key
from clwl_spark.rows import Row
from clwl_spark.snapshots.comparison import NEW, OLD, RowComparison, effective_values
from clwl_spark.snapshots.qmgr_rows import row_owner
from clwl_spark.snapshots.snapshot import LEADS_TO, Condition, Snapshot, any_of, every_row
from clwl_spark.snapshots.views import TOPOLOGY_DEFAULTS
from clwl_spark.spark.frames import to_arrow
from clwl_spark.tables import QUEUE_STATUS, TABLES
from clwl_spark.tables import columns as c

_IGNORED: Final = (c.SNAPSHOT_ID, c.SOURCE, c.ALTERED)


@dataclass(frozen=True, slots=True)
class ChangedRow:
    """A row before and after a change, with MQ's defaults for nulls; None = it does not exist."""

    table: str
    before: Row | None
    after: Row | None

    @property
    def versions(self) -> list[Row]:
        """The old and new version of a changed snapshot row; only one if it is added or removed."""
        return [x for x in (self.before, self.after) if x is not None]

    @property
    def columns(self) -> list[str]:
        """The names of the non-key columns whose values differ before and after the change."""
        old, new, keys = self.before or {}, self.after or {}, TABLES[self.table].keys
        if old and new:
            return _row_comparison(self.table).differing(old, new)
        return [x for x in self.versions[0] if x not in keys and old.get(x) != new.get(x)]

    def to_json(self) -> dict[str, Any]:
        """Return the changed row's table, key, and old and new values, for JSON output."""
        row, keys = self.versions[0], TABLES[self.table].keys
        return {
            "table": self.table,
            "key": {x: row[x] for x in keys if x in row},
            "before": self.before and {x: self.before[x] for x in self.columns},
            "after": self.after and {x: self.after[x] for x in self.columns},
        }


def _is_derived(snapshot: object, origin: Snapshot) -> bool:
    """Return whether a snapshot is `origin`, or was made by editing it."""
    while isinstance(snapshot, Snapshot) and snapshot is not origin:
        snapshot = snapshot.source
    return snapshot is origin


def changed_rows(before: Snapshot, after: Snapshot, tables: Iterable[str]) -> Iterator[ChangedRow]:
    """Yield the rows of these tables that differ between two snapshots.

    If `after` is an edited copy of `before`, only the edited rows are read.
    """
    is_edited = _is_derived(after, before)
    edits = after.edits()[len(before.edits()) :]
    for table in tables:
        conditions = [x.condition for x in edits if x.table == table] if is_edited else [every_row]
        if conditions:
            yield from _compare_table(before, after, table, any_of(conditions))


def _compare_table(
    before: Snapshot, after: Snapshot, table: str, condition: Condition
) -> Iterator[ChangedRow]:
    """Yield one table's rows that differ between two snapshots, on Spark if not in memory."""
    comparison = _row_comparison(table)
    if before.held(table) is None or after.held(table) is None:
        old, new = (x.read_or_empty(table).where(condition(F.col)) for x in (before, after))
        rows = to_arrow(comparison.paired(old, new).orderBy(*comparison.keys)).to_pylist()
        pairs = [(x[OLD], x[NEW]) for x in rows]
    else:
        pairs = comparison.pairs(before.select(table, condition), after.select(table, condition))
    for pair in pairs:
        yield ChangedRow(table, *(x and _with_defaults(table, x) for x in pair))


def _row_comparison(table: str) -> RowComparison:
    """Return the comparer that decides whether a table's row differs between two snapshots."""
    # Unlike `clwl diff`, what-if can change the number of readers.
    return effective_values(table, counts=table == QUEUE_STATUS.name)


def _with_defaults(table: str, row: Row) -> Row:
    """Return a snapshot row with MQ's defaults for nulls, and without its provenance columns."""
    defaults = TOPOLOGY_DEFAULTS.get(table, {})
    return {
        x: effective_value(table, x, y) if x in defaults else y
        for x, y in row.items()
        if x not in _IGNORED
    }


Node = tuple[str, str]
"""Something that a flow can meet: a name, a queue manager, or publish/subscribe."""

NAME: Final = "name"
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
        nodes = self.anywhere | self.local
        nodes |= self.qmgrs if any(kind == AT for kind, _ in self.local) else set()
        senders = self.anywhere | (self.local & self.qmgrs)
        return {x for kind, x in nodes if kind == NAME}, {x for kind, x in senders if kind == AT}

    def senders_to(self, kind: str, name: str, qmgr: str, senders: Iterable[str]) -> list[str]:
        """Return those of `senders` whose put to an MQ object is in this set of affected puts."""
        met = [PUBLICATION] if kind == ObjectType.TOPIC else [(NAME, name), (NAME, qmgr)]
        is_local, is_at_qmgr = (not x.isdisjoint(met) for x in (self.local, self.qmgrs))
        if not self.anywhere.isdisjoint(met) or (is_local and is_at_qmgr):
            return [*senders]
        # A sender also leads to names, such as its default transmission queue.
        return [
            x
            for x in senders
            if (at := (AT, x)) in self.anywhere
            or ((is_local or at in self.local) and (is_at_qmgr or at in self.qmgrs))
        ]


def affected_puts(rows: Sequence[ChangedRow], before: Network, after: Network) -> PutScope:
    """Return a set that includes every put whose paths some changed snapshot rows can alter."""
    found, sides = PutScope(), (before, after)
    for change in rows:
        for row in change.versions:
            _add_row_to_scope(found, change, row, sides)
    qmgrs = {*(before.down ^ after.down), *(before.defined ^ after.defined)}
    for table in {x.table for x in rows}.intersection(_VIEWED):
        qmgrs |= _qmgrs_with_own_view(before, table) ^ _qmgrs_with_own_view(after, table)
    qmgrs |= _qmgrs_with_changed_repository_access(rows, before, after)
    found.anywhere |= {(AT, x) for x in qmgrs}
    found.anywhere |= {(NAME, x) for (_, x), _ in before.links.items() ^ after.links.items()}
    return PutScope(*(_leading_to(x, sides) for x in (found.anywhere, found.qmgrs, found.local)))


def puts_through(network: Network, column: str, name: str) -> PutScope:
    """Return the set of puts whose messages can pass a queue, channel or queue manager.

    `column` is `queue`, `channel` or `qmgr`.
    """
    nodes = {(AT, name)}
    if column == c.QUEUE:
        users = (x for x in network.defined if is_implicit_queue(network, x, name))
        nodes = {(NAME, name), *((AT, x) for x in users)}
    elif column == c.CHANNEL:
        hosts = network.snapshot.names("cluster_channels", c.QMGR, lambda col: col(column) == name)
        nodes = {*((x, name) for x in _MESSAGE_CHANNELS), *((TO, x) for x in hosts)}
    return PutScope(_leading_to(nodes, [network]))


def _add_row_to_scope(
    scope: PutScope, change: ChangedRow, row: Row, sides: Sequence[Network]
) -> None:
    """Widen the set of puts that a simulated change may affect, for one changed snapshot row."""
    table, qmgr = change.table, row.get(c.QMGR, "")
    is_own = qmgr == row_owner(row)
    if table in ("queues", "queue_status"):
        is_shared = row.get(c.CLUSTER) or not is_own
        (scope.anywhere if is_shared else scope.local).add((NAME, row[c.QUEUE]))
        scope.qmgrs.add((AT, qmgr))
    elif table == "channel_status" and row[c.CHLTYPE] == ChannelType.CLUSSDR:
        scope.local.add((TO, row[c.REMOTE_QMGR]))
        scope.qmgrs.add((AT, qmgr))
    elif table in ("channel_status", "cluster_channels"):
        scope.anywhere.add((AT if is_own and _changes_membership(change) else TO, qmgr))
    elif table in _MESSAGE_CHANNELS:
        scope.anywhere.add((table, row[c.CHANNEL]))
    elif table in ("topics", "subscriptions"):
        scope.anywhere.add(PUBLICATION)
    elif table != "cluster_senders":
        scope.anywhere.add((AT, row_owner(row)))
    if is_own and c.QUEUE in row and any(is_implicit_queue(x, qmgr, row[c.QUEUE]) for x in sides):
        scope.anywhere.add((AT, qmgr))


def _changes_membership(change: ChangedRow) -> bool:
    """Return whether a CLUSRCVR is added or removed, or its queue manager's QMTYPE changes."""
    is_other_role = len(change.versions) == 1 or c.QMTYPE in change.columns
    return change.table == "cluster_channels" and is_other_role


def is_implicit_queue(network: Network, qmgr: str, queue: str) -> bool:
    """Return whether a queue manager uses a queue implicitly, as its DEADQ or a cluster XMITQ."""
    is_default = queue.startswith(("SYSTEM.CLUSTER.TRANSMIT.", "SYSTEM.QSG."))
    return is_default or (qmgr, queue) in _implicit_queues(network)


@cached_per_network
def _implicit_queues(network: Network) -> set[tuple[str, str]]:
    """Return (queue manager, queue) of the dead-letter queues and cluster transmission queues."""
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
    """Return the queue managers that gain or lose contact with their full repositories."""
    partial = before.defined - before.snapshot.names(
        "cluster_channels", c.QMGR, lambda col: col(c.QMTYPE) == QmType.REPOS.value
    )
    statuses = (y for x in rows if x.table == "channel_status" for y in x.versions)
    suspects = {x[c.QMGR] for x in statuses if x[c.REMOTE_QMGR] not in partial}
    if any(x.table == "cluster_senders" or _changes_membership(x) for x in rows):
        suspects = {*before.defined}
    for side in (before, after):
        side.prefetch(suspects)
    return {
        x for x in suspects if repository_access_key(before, x) != repository_access_key(after, x)
    }


def _leading_to(nodes: Collection[Node], sides: Sequence[Network]) -> set[Node]:
    """Return these MQ names and queue managers, plus all from which messages can reach them."""
    found, queue = {*nodes}, [*nodes]
    for kind, name in queue:
        earlier = {x for side in sides for x in _predecessors(side).get((kind, name), ())}
        if kind == AT:
            earlier.add((TO, name))
        elif kind == TO:
            earlier |= {(NAME, name), PUBLICATION}
        queue += earlier - found
        found |= earlier
    return found - {(NAME, "")}


@cached_per_network
def _predecessors(network: Network) -> dict[Node, set[Node]]:
    """Map each MQ name or queue manager to those from which messages can reach it directly."""
    found = defaultdict(set)
    for source, target in reachability_edges(network):
        if all(x[1] or x == PUBLICATION for x in (source, target)):
            found[target].add(source)
    return found


def reachability_edges(network: Network) -> Iterator[tuple[Node, Node]]:
    """Yield the (from, to) edges along which messages pass between MQ names and queue managers."""
    distinct = network.snapshot.distinct
    for name, kind, *targets in distinct("queues", (c.QUEUE, c.TARGTYPE, *LEADS_TO)):
        yield from (((NAME, name), (NAME, x)) for x in targets if x)
        if kind == TargetType.TOPIC:
            yield (NAME, name), PUBLICATION
    for name, host in distinct("queues", (c.QUEUE, c.QMGR), lambda col: col(c.CLUSTER) != ""):
        yield (NAME, name), (TO, host)
    for names in distinct("subscriptions", (c.DEST, c.DEST_QMGR)):
        yield from ((PUBLICATION, (NAME, x)) for x in names)
    for qmgr, xmitq, group in distinct("queue_managers", (c.QMGR, c.DEFXMITQ, c.QSGNAME)):
        yield (AT, qmgr), (NAME, xmitq)
        # The members of a queue-sharing group read each other's rows, and host each other's queues.
        for kind in (AT, TO):
            yield (kind, qmgr), (kind, group)
            yield (kind, group), (kind, qmgr)
    for (_, xmitq), other in network.links.items():
        yield (NAME, xmitq), (AT, other)
    for table in _MESSAGE_CHANNELS:
        for xmitq, channel in distinct(table, (c.XMITQ, c.CHANNEL)):
            yield from (((NAME, xmitq), (x, channel)) for x in _MESSAGE_CHANNELS)
