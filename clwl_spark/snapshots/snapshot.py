"""One snapshot of the configuration: its rows, lookups by name, and edits that write nothing.

This module also derives a snapshot's caveats and the far ends of its sender channels.
"""

from collections import defaultdict
from collections.abc import Callable, Collection, Hashable, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from functools import cached_property, partial, reduce
from itertools import groupby
from operator import or_
from threading import Lock
from typing import Any, Final, NamedTuple, Self, TypeVar

import pyarrow as pa
import pyarrow.compute as pc
from pyspark.sql import DataFrame, SparkSession
from pyspark.sql import functions as F

from clwl_spark.errors import LakeStateError
from clwl_spark.mq.algorithm.resolution import Request
from clwl_spark.mq.attributes import ATTRIBUTES, OBJECT_TABLES, Role, columns_with_role
from clwl_spark.mq.syntax import addresses_without_default_port
from clwl_spark.mq.vocabulary import SHARED, ChannelType, ObjectType, QmType, TargetType
from clwl_spark.rows import Row
from clwl_spark.snapshots.comparison import CONTENT
from clwl_spark.snapshots.sharing_groups import GROUP_TABLES, Membership, SharingGroups
from clwl_spark.snapshots.table_source import TableSource, Values, select_rows
from clwl_spark.snapshots.views import (
    DEFAULT_OBSERVER,
    FILLED_DEFAULTS,
    TOPOLOGY_DEFAULTS,
    TopologyFrames,
    read_topology,
)
from clwl_spark.spark.frames import frame_from_arrow, to_arrow
from clwl_spark.spark.materialize import Materialize, is_known_unique, keep_lazy
from clwl_spark.tables import (
    CLUSTER_CHANNELS,
    MESSAGE_CHANNEL_STATUS,
    MESSAGE_CHANNELS,
    QUEUE_MANAGERS,
    QUEUES,
    STATUS_TABLES,
    TABLES,
    VIEWS,
    Table,
)
from clwl_spark.tables import columns as c

_MAX_KEYS_IN_ERROR: Final = 3


def read_checked_topology(
    source: TableSource, snapshot_ids: Sequence[str], materialize: Materialize = keep_lazy
) -> TopologyFrames:
    """Read snapshots' configuration tables; raise `LakeStateError` on a duplicate key.

    Only other programs write such rows. Source: CONTRACT, "Topology" (nulls and ranges).
    """
    topology = read_topology(source, snapshot_ids, materialize)
    _check_unique_keys(topology)
    return topology


def _check_unique_keys(topology: TopologyFrames) -> None:
    """Raise `LakeStateError` if any topology table has a key twice."""
    unchecked = [
        name
        for name in TOPOLOGY_DEFAULTS
        if not is_known_unique(getattr(topology, name), TABLES[name].keys)
    ]
    names = _tables_with_repeated_hashes(topology, unchecked)
    if not names:
        return
    duplicates = reduce(DataFrame.unionAll, (_duplicate_keys(topology, name) for name in names))
    rows = duplicates.limit(_MAX_KEYS_IN_ERROR + 1).collect()
    if not rows:
        return
    keys = [
        f"{row['table']} ({row['row']}) {row['count']} times" for row in rows[:_MAX_KEYS_IN_ERROR]
    ]
    more = " and more" if rows[_MAX_KEYS_IN_ERROR:] else ""
    raise LakeStateError(
        "cannot calculate routes, because the stored cluster configuration has duplicate keys: "
        f"{'; '.join(keys)}{more}. Keep one row per key, or ingest the files into a new snapshot."
    )


def _tables_with_repeated_hashes(topology: TopologyFrames, names: Sequence[str]) -> list[str]:
    """Return the tables in which two keys have the same hash, and so may be duplicates.

    Grouping many statuses by a hash takes a twentieth of the time that their keys take.
    """
    if not names:
        return []
    collisions = reduce(
        DataFrame.unionAll, (_name_if_hash_repeats(topology, name) for name in names)
    )
    return [row["table"] for row in collisions.collect()]


def _name_if_hash_repeats(topology: TopologyFrames, name: str) -> DataFrame:
    """Return one row with the table's name if two of its keys have the same hash, else no row."""
    frame: DataFrame = getattr(topology, name)
    hashes = frame.select(F.xxhash64(*TABLES[name].keys).alias("hash"))
    counts = hashes.groupBy("hash").agg(F.count(F.lit(1)).alias("rows"))
    largest = counts.agg(F.max("rows").alias("rows")).where(F.col("rows") > 1)
    return largest.select(F.lit(name).alias("table"))


def _duplicate_keys(topology: TopologyFrames, name: str) -> DataFrame:
    """Return (table, row = the key as text, count) for each key that a table has more than once."""
    frame: DataFrame = getattr(topology, name)
    keys = TABLES[name].keys
    text = F.concat_ws(", ", *(F.coalesce(F.col(x).cast("string"), F.lit("null")) for x in keys))
    counted = frame.groupBy(*keys).count().where(F.col("count") > 1)
    return counted.select(F.lit(name).alias("table"), text.alias("row"), "count")


_MAX_CAVEAT_ROWS: Final = 100_000
_ONLY_PUBLICATIONS: Final = frozenset({c.PSMODE, c.PSCLUS, c.PARENT})
_OBJECTS: Final = [x for x in OBJECT_TABLES if columns_with_role(x, Role.CAVEAT)]


@dataclass(frozen=True, slots=True)
class Caveat:
    """Something that routing does not model, and that can change the answers about an object.

    Attributes:
        qmgr: the queue manager that owns the object.
        kind: QMGR, QUEUE, TOPIC, SUB or CHANNEL.
        name: the object's name; for QMGR, the queue manager's.
        attribute: the MQSC keyword, or DISPLAY for a command that MQ refused.
        value: the attribute's value; for DISPLAY, the tables that the commands would have filled.
        applies_to: TOPIC if it affects only publications, else None.
        text: a sentence for the user.
    """

    qmgr: str
    kind: str
    name: str
    attribute: str
    value: str
    applies_to: ObjectType | None
    text: str


def read_caveats(source: TableSource, snapshot_id: str) -> list[Caveat]:
    """List a snapshot's warnings about unmodelled attributes and refused DISPLAY commands."""
    caveats = {x for table in _OBJECTS for x in _attribute_caveats(source, snapshot_id, table)}
    return sorted(
        {*caveats, *_refusal_caveats(source, snapshot_id)}, key=lambda x: (x.qmgr, x.text)
    )


def caveats_for(
    caveats: Iterable[Caveat], objects: Collection[tuple[str, str, str]], object_type: str
) -> list[str]:
    """Return the warnings about unmodelled attributes of the objects on a message's path.

    Args:
        objects: (qmgr, kind, name) of each object, as in `Caveat`.
        object_type: QUEUE for a put, TOPIC for a publication.
    """
    relevant = (x for x in caveats if x.applies_to in (None, object_type))
    return [x.text for x in relevant if (x.qmgr, x.kind, x.name) in objects]


def _attribute_caveats(source: TableSource, snapshot_id: str, table: str) -> Iterator[Caveat]:
    """Yield a caveat for each unmodelled attribute that an object in a table sets."""
    kind, name_column = OBJECT_TABLES[table].kind.upper(), OBJECT_TABLES[table].name
    columns = columns_with_role(table, Role.CAVEAT)
    names = [*dict.fromkeys((c.QMGR, name_column)), *columns]
    rows = source.few_in_memory(table, c.SNAPSHOT_ID, [snapshot_id], _MAX_CAVEAT_ROWS, names=names)
    if rows is None:
        every = source.read_or_empty(table, c.SNAPSHOT_ID, [snapshot_id]).select(*names)
        flagged = every.where(F.concat_ws("", *columns) != "").distinct().collect()
        rows = pa.Table.from_pylist([x.asDict() for x in flagged], TABLES[table].arrow(names))
    for column in columns:
        attribute = ATTRIBUTES[table][column]
        applies_to = ObjectType.TOPIC if column in _ONLY_PUBLICATIONS else None
        for row in rows.filter(pc.field(column) != "").to_pylist():
            qmgr, name, value = row[c.QMGR], row[name_column], row[column]
            subject = qmgr if kind == "QMGR" else f"{kind}({name}) on {qmgr}"
            text = f"{subject} has {attribute.keyword}({value}): {attribute.effect}."
            yield Caveat(qmgr, kind, name, attribute.keyword, value, applies_to, text)


def _refusal_caveats(source: TableSource, snapshot_id: str) -> Iterator[Caveat]:
    """Yield a caveat for each queue manager that refused a DISPLAY or did not answer."""
    unknown: dict[tuple[str, ObjectType | None], list[str]] = {}
    for row in source.in_memory(VIEWS.name, c.SNAPSHOT_ID, [snapshot_id]).to_pylist():
        if row[c.WHOLE] is False:
            applies_to = ObjectType.TOPIC if row[c.TABLE] in ("topics", "subscriptions") else None
            unknown.setdefault((row[c.OBSERVER], applies_to), []).append(row[c.TABLE])
    for (qmgr, applies_to), tables in unknown.items():
        names = ", ".join(sorted(tables))
        text = (
            f"{qmgr} refused a DISPLAY or did not answer, so clwl does not know which "
            f"{names.replace('_', ' ')} it sees. Repeat the command with authority to display "
            "them, and ingest the output."
        )
        yield Caveat(qmgr, "QMGR", qmgr, "DISPLAY", names, applies_to, text)


_RECEIVING: Final = ("RCVR", "RQSTR")


def channel_links(source: TableSource, snapshot_id: str) -> dict[tuple[str, str], str]:
    """Map (queue manager, transmission queue) to the queue manager or group at the other end.

    The RQMNAME in the sender's status decides. Without it, if several queue managers have a
    receiver of the sender's name, the one whose CLUSRCVR has the sender's CONNAME is taken. A
    transmission queue that remains ambiguous is left out.
    """
    snapshot = Snapshot.of(source, snapshot_id)
    rows = snapshot.select(MESSAGE_CHANNELS.name).to_pylist()
    receivers: dict[str, set[str]] = defaultdict(set)
    for row in rows:
        if row[c.CHLTYPE] in _RECEIVING:
            receivers[row[c.CHANNEL]].add(row[c.QMGR])
    senders = [(x, receivers[x[c.CHANNEL]] - {x[c.QMGR]}) for x in rows if x[c.XMITQ]]
    rivals = {name for _, names in senders if len(names) > 1 for name in names}
    addresses = _receiver_addresses(source, snapshot_id, rivals)
    partners: dict[tuple[str, str], set[str]] = defaultdict(set)
    for sender, names in senders:
        conname = addresses_without_default_port(sender[c.CONNAME])
        matching = {x for x in names if addresses[x] & conname}
        for host in snapshot.hosts(sender[c.QMGR], sender[c.XMITQ]):
            partners[host, sender[c.XMITQ]] |= matching or names
    for (qmgr, xmitq), names in partners.items():
        if len(names) > 1 and xmitq not in names:
            partners[qmgr, xmitq] = {snapshot.groups.get(x, x) for x in names}
    xmitqs = {(x[c.QMGR], x[c.CHANNEL]): x[c.XMITQ] for x, _ in senders}
    for row in source.in_memory(
        MESSAGE_CHANNEL_STATUS.name, c.SNAPSHOT_ID, [snapshot_id]
    ).to_pylist():
        xmitq = xmitqs.get((row[c.QMGR], row[c.CHANNEL]), row[c.XMITQ])
        if xmitq and row[c.REMOTE_QMGR]:
            partners |= {
                (x, xmitq): {row[c.REMOTE_QMGR]} for x in snapshot.hosts(row[c.QMGR], xmitq)
            }
    return {xmitq: min(names) for xmitq, names in partners.items() if len(names) == 1}


def _receiver_addresses(
    source: TableSource, snapshot_id: str, qmgrs: set[str]
) -> dict[str, set[str]]:
    """Return the addresses in the CLUSRCVR connection names of some queue managers."""
    addresses: dict[str, set[str]] = defaultdict(set)
    if qmgrs:
        channels = source.read_or_empty(CLUSTER_CHANNELS.name, c.SNAPSHOT_ID, [snapshot_id])
        connames = channels.where(channels[c.QMGR].isin(*qmgrs)).select(c.QMGR, c.CONNAME)
        for qmgr, conname in connames.distinct().collect():
            addresses[qmgr] |= addresses_without_default_port(conname)
    return addresses


Condition = Callable[[Callable[[str], Any]], Any]
"""Builds a row filter from a function that returns a column, either Spark's or Arrow's."""

_Value = TypeVar("_Value")

MAX_ROWS_IN_MEMORY: Final = 2_000_000
"""Larger tables stay in the lake. In practice these are the statuses of thousands of members."""

_MAX_ROWS_IN_FRAME: Final = 100_000
"""The engine reads more rows from the lake, because copying them for each query is slower."""

_MAX_CACHED_LOOKUPS: Final = 100_000
"""Callers can ask for any number of unknown names, so a lookup's cache is emptied at this size."""

LEADS_TO: Final = (c.TARGET, c.RNAME, c.RQMNAME, c.XMITQ, c.STREAMQ)
"""Columns in which a queue definition names another object."""


def every_row(col: Callable[[str], Any]) -> Any:  # noqa: ANN401
    """Build a filter that matches all rows, with Spark's or Arrow's columns."""
    return col(c.SNAPSHOT_ID) == col(c.SNAPSHOT_ID)


def is_in(column: Any, values: Iterable[str]) -> Any:  # noqa: ANN401
    """Test whether a Spark or Arrow column has one of the values."""
    # Arrow cannot infer the type of an empty list. No MQ name contains a NUL character.
    return column.isin(sorted(values) or ["\0"])


def any_of(conditions: Iterable[Condition]) -> Condition:
    """Combine one or more row filters with OR."""
    return lambda col: reduce(or_, (x(col) for x in conditions))


class Memo:
    """Values that are computed once, even if several threads ask at the same time."""

    def __init__(self, max_size: int | None = None) -> None:
        """Keep all values, or only the `max_size` most recently used ones."""
        self._max_size = max_size
        self._lock = Lock()
        self._entries: dict[Hashable, tuple[Lock, list[Any]]] = {}

    def get(self, key: Hashable, compute: Callable[[], _Value]) -> _Value:
        """Return a key's value, computing it once. Only threads that need the same key wait."""
        with self._lock:
            lock, box = self._entries[key] = self._entries.pop(key, (Lock(), []))
            if self._max_size is not None and len(self._entries) > self._max_size:
                del self._entries[next(iter(self._entries))]
        with lock:
            if not box:
                box.append(compute())
        value: _Value = box[0]
        return value

    def clear(self) -> None:
        with self._lock:
            self._entries.clear()


@dataclass(frozen=True, slots=True)
class RowEdit:
    """The rows of a table that meet a condition are replaced by other rows."""

    table: str
    condition: Condition
    rows: pa.Table


class _Lookup(NamedTuple):
    table: str
    column: str
    observer: str | None
    any_case: bool


@dataclass(frozen=True, kw_only=True)
class Snapshot(TableSource):
    """One snapshot, whose tables are each read once. Other tables are those of its source.

    It keeps Arrow tables and no DataFrames, because a large DataFrame of the embedded engine is
    backed by a scratch file that is deleted at the end of the request.

    Attributes:
        source: where unedited rows come from: a lake, files, or the snapshot before the edit.
        snapshot_id: the snapshot.
        edit: how this snapshot differs from `source`.
        ended: the queue managers that a simulated change has ended. No table records this.
        head: a snapshot that differs only in channel status, and shares its other rows.
        memo: its tables, and anything else that callers derive from them.
    """

    spark: SparkSession
    root: str
    source: TableSource
    snapshot_id: str
    edit: RowEdit | None = None
    ended: frozenset[str] = frozenset()
    head: "Snapshot | None" = field(default=None, repr=False, compare=False)
    memo: Memo = field(default_factory=Memo, repr=False, compare=False)

    @classmethod
    def of(cls, source: TableSource, snapshot_id: str) -> Self:
        """Open one of a source's snapshots. Each table is read when it is first needed."""
        if isinstance(source, cls) and source.snapshot_id == snapshot_id:
            return source
        return cls(spark=source.spark, root=source.root, source=source, snapshot_id=snapshot_id)

    @property
    def unedited(self) -> "Snapshot":
        """The snapshot as it was read, without any simulated changes."""
        return self.source.unedited if isinstance(self.source, Snapshot) else self

    def last_to_edit(self, *tables: str) -> "Snapshot":
        """Return the snapshot before any edits of other tables, to share its caches of these."""
        found: Snapshot = self
        while found.edit and found.edit.table not in tables and isinstance(found.source, Snapshot):
            found = found.source
        is_shared = found.unedited is found and {*tables}.isdisjoint(STATUS_TABLES)
        return (is_shared and found.head) or found

    def replacing(self, table: str, condition: Condition, rows: pa.Table | Iterable[Row]) -> Self:
        """Return a copy of the snapshot in which `rows` replace a table's matching rows."""
        schema = self.arrow_schema(table)
        if not isinstance(rows, pa.Table):
            with_id = [{**x, c.SNAPSHOT_ID: self.snapshot_id} for x in rows]
            rows = pa.Table.from_pylist(with_id, schema)
        edit = RowEdit(table, condition, rows.select(schema.names))
        return replace(self, source=self, edit=edit, memo=Memo())

    def ending(self, qmgrs: frozenset[str]) -> Self:
        """Return a copy of the snapshot that simulates these queue managers being down too."""
        if qmgrs <= self.ended:
            return self
        return replace(self, source=self, edit=None, ended=self.ended | qmgrs, memo=Memo())

    def edits(self) -> list[RowEdit]:
        """Return the simulated row replacements made since the snapshot was read, in order."""
        earlier = self.source.edits() if isinstance(self.source, Snapshot) else []
        return [*earlier, self.edit] if self.edit else earlier

    def held(self, table: str) -> pa.Table | None:
        """Return a snapshot's table as cached Arrow rows; None if it is too large for memory."""
        return self.memo.get(table, lambda: self._load_table(table))

    def _load_table(self, table: str) -> pa.Table | None:
        """Read a table into Arrow, and apply any simulated change; None if it is too large."""
        source, edit, ids = self.source, self.edit, [self.snapshot_id]
        if self.head and source is self.head.source and table not in STATUS_TABLES:
            if (rows := self.head.held(table)) is None:
                return None
            at = rows.column_names.index(c.SNAPSHOT_ID)
            return rows.set_column(at, c.SNAPSHOT_ID, pa.repeat(self.snapshot_id, rows.num_rows))
        if not isinstance(source, Snapshot):
            limit = MAX_ROWS_IN_MEMORY if source.is_local else _MAX_ROWS_IN_FRAME
            rows = source.few_in_memory(table, c.SNAPSHOT_ID, ids, limit)
            if rows is None and not source.reads_directly(table, c.SNAPSHOT_ID, ids):
                frame = source.read_or_empty(table, c.SNAPSHOT_ID, ids)
                rows = to_arrow(frame.select(*TABLES[table].names).limit(limit + 1))
            if rows is None or rows.num_rows > limit:
                return None
            rows = rows.combine_chunks()
            return self._stored_groups.applied(table, rows) if table in GROUP_TABLES else rows
        rows = source.held(table)
        if rows is None or edit is None or edit.table != table:
            return rows
        kept = rows.filter(~edit.condition(pc.field))
        return pa.concat_tables([kept, edit.rows], promote_options="permissive").combine_chunks()

    @cached_property
    def _stored_groups(self) -> SharingGroups:
        read = partial(self.source.in_memory, column=c.SNAPSHOT_ID, values=[self.snapshot_id])
        return SharingGroups(self.select(QUEUE_MANAGERS.name), read)

    @property
    def has_group_objects(self) -> bool:
        """True, because they are added when a table is read."""
        return True

    @cached_property
    def groups(self) -> Membership:
        """The queue-sharing group of each queue manager that is in one."""
        earlier = self.last_to_edit(QUEUE_MANAGERS.name)
        return (
            Membership.of(self.select(QUEUE_MANAGERS.name)) if earlier is self else earlier.groups
        )

    def hosts(self, qmgr: str, queue: str) -> tuple[str, ...]:
        """Return the queue managers on which a name is this same queue: several if it is shared."""
        is_shared = qmgr in self.groups and (self.queue(qmgr, queue) or {}).get(c.QSGDISP) == SHARED
        return self.groups.members(qmgr) if is_shared else (qmgr,)

    def select(self, table: str, condition: Condition = every_row) -> pa.Table:
        """Return the rows of a table that meet a condition."""
        rows = self.held(table)
        if rows is None:
            return to_arrow(self.read_or_empty(table).where(condition(F.col)))
        return rows if condition is every_row else rows.filter(condition(pc.field))

    def distinct(self, table: str, columns: Sequence[str], condition: Condition = every_row) -> Any:  # noqa: ANN401
        """Return the distinct values of some columns, as a list of tuples."""
        if self.held(table) is None:
            rows = to_arrow(
                self.read_or_empty(table).where(condition(F.col)).select(*columns).distinct()
            )
        else:
            rows = self.select(table, condition).group_by([*columns]).aggregate([])
        return [*zip(*(rows[x].to_pylist() for x in columns), strict=True)]

    def names(self, table: str, column: str, condition: Condition = every_row) -> set[str]:
        """Return the distinct values of a text column, without blanks and nulls."""
        return {x for x in pc.unique(self.select(table, condition)[column]).to_pylist() if x}

    def qmgrs(self) -> frozenset[str]:
        """Return the queue managers that have attributes, CLUSRCVRs or queues in the snapshot."""
        tables = ("queue_managers", "cluster_channels", "queues")
        return self.memo.get(
            "qmgrs", lambda: frozenset().union(*(self.names(x, c.QMGR) for x in tables))
        )

    @cached_property
    def _lookup_cache(self) -> dict[_Lookup, dict[str, list[Row]]]:
        return {}

    @cached_property
    def _group_cache(self) -> dict[tuple[str, str, str], dict[str, list[Row]]]:
        return {}

    def lookup(
        self,
        table: Table,
        column: str,
        values: Iterable[str],
        *,
        observer: str | None = None,
        any_case: bool = False,
    ) -> list[Row]:
        """Return the rows whose text column has one of the values, in key order for each value.

        Rows have MQ's defaults in place of nulls.

        Args:
            values: fetched together, so ask for many at once where you can.
            observer: whose view; None = objects as their owners define them.
        """
        lookup = _Lookup(table.name, column, observer, any_case)
        fold: Callable[[str], str] = str.upper if any_case else str
        keys = dict.fromkeys(map(fold, values))
        found = self._lookup_cache.setdefault(lookup, {})
        missing: dict[str, list[Row]] = {x: [] for x in keys if x not in found}
        if missing:
            if (earlier := self.last_to_edit(table.name)) is self:
                rows = _one_row_per_object(table, self._fetch(lookup, [*missing]).to_pylist())
            else:
                rows = earlier.lookup(table, column, missing, observer=observer, any_case=any_case)
            for row in rows:
                missing.setdefault(fold(row[column]), []).append(row)
            found |= missing
            if len(found) > _MAX_CACHED_LOOKUPS:
                self._lookup_cache[lookup] = {}
        return [row for value in keys for row in found[value]]

    def grouped(self, table: Table, qmgr: str, column: str) -> dict[str, list[Row]]:
        """Group a table's rows about one queue manager's own objects by a column; cached."""
        key = (table.name, qmgr, column)
        if (groups := self._group_cache.get(key)) is None:
            if self.head and self.last_to_edit(table.name) is self.head:
                return self._group_cache.setdefault(key, self.head.grouped(table, qmgr, column))
            groups = {}
            for row in self.lookup(table, c.QMGR, [qmgr]):
                groups.setdefault(row[column], []).append(row)
            self._group_cache[key] = groups
        return groups

    @cached_property
    def caveats(self) -> dict[str, list[Caveat]]:
        """Unmodelled attributes and refused DISPLAY commands, by queue manager."""
        if self.head and self.unedited is self:
            return self.head.caveats
        caveats = read_caveats(self, self.snapshot_id)
        return {qmgr: [*own] for qmgr, own in groupby(caveats, key=lambda x: x.qmgr)}

    def qmgr(self, name: str) -> Row:
        """Return a queue manager's attributes; empty if the snapshot has none."""
        return next(iter(self.grouped(QUEUE_MANAGERS, name, c.QMGR).get(name, ())), {})

    def clusters(self, qmgr: str) -> set[str]:
        """Return the clusters in which a queue manager has a CLUSRCVR."""
        return {x[c.CLUSTER] for x in self.lookup(CLUSTER_CHANNELS, c.QMGR, [qmgr])} - {""}

    def queue(self, qmgr: str, name: str) -> Row | None:
        """Return a queue manager's definition of a queue, if it has one."""
        if cached := self._group_cache.get((QUEUES.name, qmgr, c.QUEUE), {}).get(name):
            return cached[0]
        rows = self.lookup(QUEUES, c.QUEUE, [name], any_case=True)
        return next((x for x in rows if (x[c.QMGR], x[c.QUEUE]) == (qmgr, name)), None)

    def _fetch(self, lookup: _Lookup, values: list[str]) -> pa.Table:
        """Read the rows whose column has one of `values`, from memory or else with a query."""
        table, column, observer, any_case = lookup
        in_memory, has_views = self.held(table), c.OBSERVER in TABLES[table].names
        if in_memory is None:
            name = F.upper(column) if any_case else F.col(column)
            frame = self.read_or_empty(table)
            frame = frame.where(name.isin(*values))
            if has_views:
                owners = (F.lit(DEFAULT_OBSERVER), F.col(c.QMGR))
                frame = frame.where(F.col(c.OBSERVER).isin(*([observer] if observer else owners)))
            return to_arrow(frame)
        cells = pc.utf8_upper(in_memory[column]) if any_case else in_memory[column]
        rows = in_memory.filter(pc.is_in(cells, pa.array(values, cells.type)))
        if has_views:
            by = rows[c.OBSERVER]
            is_owners = pc.or_(pc.equal(by, DEFAULT_OBSERVER), pc.equal(by, rows[c.QMGR]))
            rows = rows.filter(pc.equal(by, observer) if observer else is_owners)
        return rows

    def check(self) -> None:
        """Raise LakeStateError if a table has the same key twice."""
        if isinstance(self.source, Snapshot):
            self.source.check()
        else:
            self.memo.get("checked", lambda: bool(read_checked_topology(self, [self.snapshot_id])))

    def topology_for(self, requests: Collection[Request]) -> TopologyFrames:
        """Return only the configuration rows that can affect the routes of these puts.

        Planning time grows with the rows that a query plan holds, and planning skips the steps for
        features that no row uses.
        """
        tables = Memo()
        for name, condition in self.planning_filters(requests).items():
            tables.get(name, lambda: self.select(name, condition))  # noqa: B023  (called at once)
        return read_topology(replace(self, source=self, edit=None, memo=tables), [self.snapshot_id])

    def planning_filters(self, requests: Collection[Request]) -> Mapping[str, Condition]:
        """Return a row filter per configuration table that keeps what can affect these puts.

        Source: SEMANTICS 1-3, 9.
        """
        senders = {x.qmgr for x in requests}

        def own(col: Callable[[str], Any]) -> Any:  # noqa: ANN401
            return is_in(col(c.QMGR), senders)

        def seen(col: Callable[[str], Any]) -> Any:  # noqa: ANN401
            return is_in(col(c.OBSERVER), {DEFAULT_OBSERVER, *senders})

        # A sender's own view stays whole: whether it has any row decides what the sender sees.
        def viewed(col: Callable[[str], Any]) -> Any:  # noqa: ANN401
            return is_in(col(c.OBSERVER), senders)

        def defined(col: Callable[[str], Any]) -> Any:  # noqa: ANN401
            return own(col) & seen(col)

        names = {name for x in requests for name in (x.object_name, x.object_qmgr)}
        names |= self.names("queue_managers", c.DEFXMITQ, own)
        definitions = self.distinct("queues", (c.TARGTYPE, *LEADS_TO), defined)
        names |= {name for _, *named in definitions for name in named if name}
        queues = any_of([defined, viewed, lambda col: seen(col) & is_in(col(c.QUEUE), names)])
        tables: dict[str, Condition] = {"queues": queues, "views": viewed}
        is_alias = any(x[0] == TargetType.TOPIC for x in definitions)
        if is_alias or any(x.object_type == ObjectType.TOPIC for x in requests):
            # How far a subscription reaches depends on what other queue managers see.
            return {**tables, "queue_managers": every_row, "channel_status": own}
        hosts = senders | names | self.names("queues", c.QMGR, queues)
        return {
            **tables,
            # A workload exit reads the QMID of each destination.
            "queue_managers": lambda col: is_in(col(c.QMGR), hosts) | (col(c.QSGNAME) != ""),
            "cluster_channels": lambda col: (
                viewed(col)
                | seen(col) & (is_in(col(c.QMGR), hosts) | (col(c.QMTYPE) == QmType.REPOS.value))
            ),
            "channel_status": lambda col: (
                own(col)
                & (is_in(col(c.REMOTE_QMGR), hosts) | (col(c.CHLTYPE) != ChannelType.CLUSSDR.value))
            ),
            "topics": viewed,
            "subscriptions": lambda col: ~every_row(col),
        }

    def exists(self, table: str) -> bool:
        """Return whether the table exists in the source, or a simulated change created it."""
        return (self.edit is not None and self.edit.table == table) or self.source.exists(table)

    def few_in_memory(
        self,
        table: str,
        column: str = "",
        values: Values = (),
        most: int | None = None,
        *,
        names: Sequence[str] = (),
    ) -> pa.Table | None:
        """Return a table's Arrow rows, with simulated changes; None if there are too many."""
        if table not in CONTENT:
            return self.source.few_in_memory(table, column, values, most, names=names)
        rows = self.held(table)
        if rows is None:
            return None
        if column and (column, [*values]) != (c.SNAPSHOT_ID, [self.snapshot_id]):
            rows = select_rows(rows, column, values)
        if most is not None and rows.num_rows > most:
            return None
        return select_rows(rows, "", (), names)

    def read_or_empty(self, table: str, column: str = "", values: Values = ()) -> DataFrame:
        """Return a table's rows as a DataFrame, with simulated changes; empty if it is missing."""
        if table not in CONTENT:
            return self.source.read_or_empty(table, column, values)
        rows = self.few_in_memory(table, column, values, _MAX_ROWS_IN_FRAME)
        if rows is not None:
            return frame_from_arrow(self.spark, rows)
        frame = self.source.read_or_empty(table, c.SNAPSHOT_ID, [self.snapshot_id])
        frame = frame.select(*TABLES[table].names)
        if table in GROUP_TABLES and not self.source.has_group_objects:
            frame = self._stored_groups.applied_to_frame(table, frame)
        if self.edit is not None and self.edit.table == table:
            kept = frame.where(~self.edit.condition(F.col))
            frame = kept.unionByName(frame_from_arrow(self.spark, self.edit.rows))
        return frame.where(F.col(column).isin(*values)) if column else frame

    def read(self, table: str, column: str = "", values: Values = ()) -> DataFrame:
        """Return a table's rows as a DataFrame; raise if a lake lacks the table."""
        if table in CONTENT and self.exists(table):
            return self.read_or_empty(table, column, values)
        return self.source.read(table, column, values)

    def reads_directly(self, table: str, column: str = "", values: Values = ()) -> bool:
        """Return whether a table can be read without Spark; never for the snapshot's own tables."""
        return table not in CONTENT and self.source.reads_directly(table, column, values)

    @property
    def is_local(self) -> bool:
        """Whether this process can read the source's tables without Spark."""
        return self.source.is_local


def _one_row_per_object(table: Table, rows: Iterable[Row]) -> list[Row]:
    """Keep one row per MQ object, with defaults; its owner's DISPLAY beats its definition (S2)."""
    keys = [x for x in table.keys if x != c.OBSERVER]
    defaults = FILLED_DEFAULTS.get(table.name, {})
    by_key = {
        tuple(row[x] or "" for x in keys): row
        | {x: y for x, y in defaults.items() if row[x] is None}
        for row in sorted(rows, key=lambda x: x.get(c.OBSERVER) != DEFAULT_OBSERVER)
    }
    return [by_key[key] for key in sorted(by_key)]
