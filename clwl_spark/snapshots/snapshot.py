"""One snapshot of the configuration: its rows, lookups by name, and edits that write nothing."""

from collections.abc import Callable, Collection, Hashable, Iterable, Mapping, Sequence
from dataclasses import dataclass, field, replace
from functools import cached_property, partial, reduce
from operator import attrgetter, itemgetter, or_
from threading import Lock
from typing import Any, Final, NamedTuple, Self, TypeVar

import pyarrow as pa
import pyarrow.compute as pc
from pyspark.sql import DataFrame, SparkSession
from pyspark.sql import functions as F

from clwl_spark.mq.algorithm.resolution import Request
from clwl_spark.mq.text.lists import other_than
from clwl_spark.mq.vocabulary import SHARED, ChannelType, ObjectType, QmType, TargetType
from clwl_spark.rows import Row, group_by
from clwl_spark.snapshots.caveats import Caveat, read_caveats
from clwl_spark.snapshots.comparison import CONTENT
from clwl_spark.snapshots.own_definitions import with_own_definitions
from clwl_spark.snapshots.qmgr_rows import is_owners_view
from clwl_spark.snapshots.row_finder import RowFinder
from clwl_spark.snapshots.sharing_groups import GROUP_TABLES, Membership, SharingGroups
from clwl_spark.snapshots.table_source import (
    TableSource,
    Values,
    column_tuples,
    select_rows,
    with_snapshot_id,
)
from clwl_spark.snapshots.unique_keys import check_unique_keys
from clwl_spark.snapshots.views import (
    DEFAULT_OBSERVER,
    FILLED_DEFAULTS,
    TOPOLOGY_DEFAULTS,
    TopologyFrames,
    read_topology,
)
from clwl_spark.spark.frames import frame_from_arrow, to_arrow
from clwl_spark.spark.materialize import Materialize, keep_lazy
from clwl_spark.tables import CLUSTER_CHANNELS, QUEUE_MANAGERS, QUEUES, STATUS_TABLES, TABLES, Table
from clwl_spark.tables import columns as c

AnyColumn = Any
"""A Spark column or an Arrow expression. Both have the operators that row filters use."""

ColumnByName = Callable[[str], AnyColumn]
"""`F.col` or `pc.field`."""

Condition = Callable[[ColumnByName], AnyColumn]
"""A row filter that works with Spark and with Arrow, such as `lambda col: col("qmgr") == "QM1"`."""

_Value = TypeVar("_Value")

MAX_ROWS_IN_MEMORY: Final = 2_000_000
"""Larger tables stay in the lake. In practice these are the statuses of thousands of members."""

_MAX_ROWS_IN_FRAME: Final = 100_000
"""The engine reads more rows from the lake, because copying them for each query is slower."""

_MAX_CACHED_LOOKUPS: Final = 100_000
"""Callers can ask for any number of unknown names, so a lookup's cache is emptied at this size."""

LEADS_TO: Final = (c.TARGET, c.RNAME, c.RQMNAME, c.XMITQ, c.STREAMQ)
"""Columns in which a queue definition names another object."""


def every_row(col: ColumnByName) -> AnyColumn:
    """Build a filter that matches all rows, with Spark's or Arrow's columns."""
    return col(c.SNAPSHOT_ID) == col(c.SNAPSHOT_ID)


def is_in(column: AnyColumn, values: Iterable[str]) -> AnyColumn:
    """Test whether a Spark or Arrow column has one of the values."""
    # Arrow cannot infer the type of an empty list. No MQ name contains a NUL character.
    return column.isin(sorted(values) or ["\0"])


def any_of(conditions: Iterable[Condition]) -> Condition:
    return lambda col: reduce(or_, (condition(col) for condition in conditions))


@dataclass(slots=True)
class _MemoEntry:
    lock: Lock = field(default_factory=Lock)
    is_computed: bool = False
    value: Any = None


class Memo:
    """Values that are computed once, even if several threads ask at the same time."""

    def __init__(self, max_size: int | None = None) -> None:
        """Keep all values, or only the `max_size` most recently used ones."""
        self._max_size = max_size
        self._lock = Lock()
        self._entries: dict[Hashable, _MemoEntry] = {}

    def get(self, key: Hashable, compute: Callable[[], _Value]) -> _Value:
        """Return a key's value, computing it once. Only threads that need the same key wait."""
        with self._lock:
            # Inserting the entry again moves it to the end, so the least recently used is first.
            entry = self._entries.pop(key, None) or _MemoEntry()
            self._entries[key] = entry
            if self._max_size is not None and len(self._entries) > self._max_size:
                del self._entries[next(iter(self._entries))]
        with entry.lock:
            if not entry.is_computed:
                entry.value = compute()
                entry.is_computed = True
        value: _Value = entry.value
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
    """The arguments of `Snapshot.lookup`, apart from the values. Each has its own cache."""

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
        return self.source.unedited if isinstance(self.source, Snapshot) else self

    def last_to_edit(self, *tables: str) -> "Snapshot":
        """Return the earliest snapshot that has the same rows in these tables, to share its caches.

        That is the one before any edits of other tables, or else the `head`.
        """
        snapshot: Snapshot = self
        while (
            snapshot.edit
            and snapshot.edit.table not in tables
            and isinstance(snapshot.source, Snapshot)
        ):
            snapshot = snapshot.source
        is_unedited = snapshot.unedited is snapshot
        if snapshot.head and is_unedited and set(tables).isdisjoint(STATUS_TABLES):
            return snapshot.head
        return snapshot

    def replacing(self, table: str, condition: Condition, rows: pa.Table | Iterable[Row]) -> Self:
        """Return a copy of the snapshot in which `rows` replace a table's matching rows."""
        schema = self.arrow_schema(table)
        if not isinstance(rows, pa.Table):
            with_id = [{**row, c.SNAPSHOT_ID: self.snapshot_id} for row in rows]
            rows = pa.Table.from_pylist(with_id, schema)
        edit = RowEdit(table, condition, rows.select(schema.names))
        return replace(self, source=self, edit=edit, memo=Memo())

    def ending(self, qmgrs: frozenset[str]) -> Self:
        """Return a copy of the snapshot that simulates these queue managers being down too."""
        if qmgrs <= self.ended:
            return self
        return replace(self, source=self, edit=None, ended=self.ended | qmgrs, memo=Memo())

    def edits(self) -> list[RowEdit]:
        earlier = self.source.edits() if isinstance(self.source, Snapshot) else []
        return [*earlier, self.edit] if self.edit else earlier

    def held(self, table: str) -> pa.Table | None:
        """Return a snapshot's table as cached Arrow rows; None if it is too large for memory."""
        return self.memo.get(table, lambda: self._load_table(table))

    def _load_table(self, table: str) -> pa.Table | None:
        """Read a table into Arrow, and apply any simulated change; None if it is too large."""
        if self.head and self.source is self.head.source and table not in STATUS_TABLES:
            rows = self.head.held(table)
            return None if rows is None else with_snapshot_id(rows, self.snapshot_id)
        if not isinstance(self.source, Snapshot):
            return self._read_stored_table(table)

        rows = self.source.held(table)
        if rows is None or self.edit is None or self.edit.table != table:
            return rows
        kept = rows.filter(~self.edit.condition(pc.field))
        edited = pa.concat_tables([kept, self.edit.rows], promote_options="permissive")
        return edited.combine_chunks()

    def _read_stored_table(self, table: str) -> pa.Table | None:
        """Read a table from the source, with its groups' objects; None if it is too large."""
        source = self.source
        snapshot_ids = [self.snapshot_id]
        limit = MAX_ROWS_IN_MEMORY if source.is_local else _MAX_ROWS_IN_FRAME
        rows = source.few_in_memory(table, c.SNAPSHOT_ID, snapshot_ids, limit)
        if rows is None and not source.reads_directly(table, c.SNAPSHOT_ID, snapshot_ids):
            # The table may still be small, but only a query can read it.
            frame = source.read_or_empty(table, c.SNAPSHOT_ID, snapshot_ids)
            rows = to_arrow(frame.select(*TABLES[table].names).limit(limit + 1))
        if rows is None or rows.num_rows > limit:
            return None
        rows = rows.combine_chunks()
        return self._stored_groups.applied(table, rows) if table in GROUP_TABLES else rows

    @cached_property
    def _stored_groups(self) -> SharingGroups:
        read = partial(self.source.in_memory, column=c.SNAPSHOT_ID, values=[self.snapshot_id])
        return SharingGroups(self.select(QUEUE_MANAGERS.name), read)

    @property
    def has_group_objects(self) -> bool:
        """True: a queue-sharing group's objects are added to its members as tables are read."""
        return True

    @cached_property
    def groups(self) -> Membership:
        earlier = self.last_to_edit(QUEUE_MANAGERS.name)
        if earlier is not self:
            return earlier.groups
        return Membership.of(self.select(QUEUE_MANAGERS.name))

    def hosts(self, qmgr: str, queue: str) -> tuple[str, ...]:
        """Return the queue managers on which a name is this same queue: several if it is shared."""
        if qmgr in self.groups:
            definition = self.queue(qmgr, queue) or {}
            if definition.get(c.QSGDISP) == SHARED:
                return self.groups.members(qmgr)
        return (qmgr,)

    def select(self, table: str, condition: Condition = every_row) -> pa.Table:
        rows = self.held(table)
        if rows is None:
            return to_arrow(self.read_or_empty(table).where(condition(F.col)))
        return rows if condition is every_row else rows.filter(condition(pc.field))

    def distinct(self, table: str, columns: Sequence[str], condition: Condition = every_row) -> Any:  # noqa: ANN401
        if self.held(table) is None:
            matching = self.read_or_empty(table).where(condition(F.col))
            rows = to_arrow(matching.select(*columns).distinct())
        else:
            rows = self.select(table, condition).group_by(list(columns)).aggregate([])
        return column_tuples(rows, *columns)

    def names(self, table: str, column: str, condition: Condition = every_row) -> set[str]:
        """Return the distinct values of a text column, without blanks and nulls."""
        values = pc.unique(self.select(table, condition)[column])
        return set(values.to_pylist()) - {"", None}

    def qmgrs(self) -> frozenset[str]:
        """Return the queue managers that have attributes, CLUSRCVRs or queues in the snapshot."""

        def read_names() -> frozenset[str]:
            tables = ("queue_managers", "cluster_channels", "queues")
            return frozenset().union(*(self.names(table, c.QMGR) for table in tables))

        return self.memo.get("qmgrs", read_names)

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
        normalize: Callable[[str], str] = str.upper if any_case else str
        wanted = dict.fromkeys(map(normalize, values))
        cached = self._lookup_cache.setdefault(lookup, {})
        missing: dict[str, list[Row]] = {value: [] for value in wanted if value not in cached}
        if missing:
            earlier = self.last_to_edit(table.name)
            if earlier is self:
                rows = _one_row_per_object(table, self._fetch(lookup, list(missing)).to_pylist())
            else:
                rows = earlier.lookup(table, column, missing, observer=observer, any_case=any_case)
            for row in rows:
                missing.setdefault(normalize(row[column]), []).append(row)
            cached |= missing
            if len(cached) > _MAX_CACHED_LOOKUPS:
                self._lookup_cache[lookup] = {}
        return [row for value in wanted for row in cached[value]]

    def grouped(self, table: Table, qmgr: str, column: str) -> dict[str, list[Row]]:
        """Group a table's rows about one queue manager's own objects by a column; cached."""
        key = (table.name, qmgr, column)
        groups = self._group_cache.get(key)
        if groups is not None:
            return groups
        if self.head and self.last_to_edit(table.name) is self.head:
            return self._group_cache.setdefault(key, self.head.grouped(table, qmgr, column))
        groups = group_by(self.lookup(table, c.QMGR, [qmgr]), itemgetter(column))
        self._group_cache[key] = groups
        return groups

    @cached_property
    def caveats(self) -> dict[str, list[Caveat]]:
        """Unmodelled attributes and refused DISPLAY commands, by queue manager."""
        if self.head and self.unedited is self:
            return self.head.caveats
        return group_by(read_caveats(self, self.snapshot_id), attrgetter("qmgr"))

    def qmgr(self, name: str) -> Row:
        """Return a queue manager's attributes; empty if the snapshot has none."""
        rows = self.grouped(QUEUE_MANAGERS, name, c.QMGR).get(name)
        return rows[0] if rows else {}

    def clusters(self, qmgr: str) -> set[str]:
        receivers = self.lookup(CLUSTER_CHANNELS, c.QMGR, [qmgr])
        return {receiver[c.CLUSTER] for receiver in receivers} - {""}

    def seen_by(self, qmgr: str, table: Table) -> list[Row]:
        """Return the CLUSRCVRs, queues or topics that a queue manager sees, as routing does.

        Its own objects come first, whether or not they are shared. The others are those in its
        clusters: from its own DISPLAY output if that shows any, or else from the default view.
        What it would learn from a full repository at a first open is left out.

        Source: SEMANTICS S2.
        """
        owned = self.select(table.name, lambda col: (col(c.QMGR) == qmgr) & is_owners_view(col))
        own_rows = _one_row_per_object(table, with_own_definitions(table.name, owned).to_pylist())

        clusters = self.clusters(qmgr)
        visible = self.lookup(table, c.OBSERVER, [qmgr], observer=qmgr)
        if all(row[c.QMGR] == qmgr for row in visible):
            visible = self.lookup(table, c.CLUSTER, sorted(clusters), observer=DEFAULT_OBSERVER)
        others = [row for row in visible if row[c.QMGR] != qmgr and row[c.CLUSTER] in clusters]
        return own_rows + others

    def queue(self, qmgr: str, name: str) -> Row | None:
        if cached := self._group_cache.get((QUEUES.name, qmgr, c.QUEUE), {}).get(name):
            return cached[0]
        rows = self.lookup(QUEUES, c.QUEUE, [name], any_case=True)
        return next((row for row in rows if row[c.QMGR] == qmgr and row[c.QUEUE] == name), None)

    def _fetch(self, lookup: _Lookup, values: list[str]) -> pa.Table:
        """Read the rows whose column has one of `values`, from memory or else with a query."""
        table, name, observer, any_case = lookup
        has_observer = c.OBSERVER in TABLES[table].names
        rows = self.held(table)
        if rows is None:
            column = F.upper(name) if any_case else F.col(name)
            frame = self.read_or_empty(table).where(column.isin(*values))
            if has_observer:
                frame = frame.where(
                    F.col(c.OBSERVER) == observer if observer else is_owners_view(F.col)
                )
            return to_arrow(frame)

        finder = self.memo.get((table, name, any_case), lambda: RowFinder(rows, name, any_case))
        rows = finder.find(values)
        if not has_observer or not rows.num_rows:
            return rows
        if observer:
            return rows.filter(pc.equal(rows[c.OBSERVER], observer))
        is_definition = pc.equal(rows[c.OBSERVER], DEFAULT_OBSERVER)
        return rows.filter(pc.or_(is_definition, pc.equal(rows[c.OBSERVER], rows[c.QMGR])))

    def check(self) -> None:
        """Raise LakeStateError if a table has the same key twice."""
        if isinstance(self.source, Snapshot):
            self.source.check()
        else:
            self.memo.get("checked", self._check_keys)

    def _check_keys(self) -> None:
        # Whoever checks a snapshot goes on to follow puts through it, which takes all its tables.
        self.source.read_together(CONTENT)
        # Building the DataFrames takes far longer than counting the keys of rows in memory.
        for table in TOPOLOGY_DEFAULTS:
            rows = self.held(table)
            keys = list(TABLES[table].keys)
            if rows is None or rows.group_by(keys, use_threads=False).aggregate([]).num_rows < len(
                rows
            ):
                read_checked_topology(self, [self.snapshot_id])
                return

    def topology_for(self, requests: Collection[Request]) -> TopologyFrames:
        """Return only the configuration rows that can affect the routes of these puts.

        Planning time grows with the rows that a query plan holds, and planning skips the steps for
        features that no row uses.
        """
        tables = Memo()
        for table, condition in self.planning_filters(requests).items():
            tables.get(table, partial(self.select, table, condition))
        # This copy finds the filtered tables in its memo, and reads the others from this snapshot.
        filtered = replace(self, source=self, edit=None, memo=tables)
        return read_topology(filtered, [self.snapshot_id])

    def planning_filters(self, requests: Collection[Request]) -> Mapping[str, Condition]:
        """Return a row filter per configuration table that keeps what can affect these puts.

        Source: SEMANTICS 1-3, 9.
        """
        senders = _SenderFilters({request.qmgr for request in requests})

        # A put can resolve to the names that it specifies, or that its sender's definitions do.
        names = {request.object_name for request in requests}
        names |= {request.object_qmgr for request in requests}
        names |= self.names("queue_managers", c.DEFXMITQ, senders.own)
        definitions = self.distinct("queues", (c.TARGTYPE, *LEADS_TO), senders.define)
        names |= {name for _, *referenced in definitions for name in referenced if name}

        def queues(col: ColumnByName) -> AnyColumn:
            is_named = senders.see(col) & is_in(col(c.QUEUE), names)
            return senders.define(col) | senders.display(col) | is_named

        filters: dict[str, Condition] = {"queues": queues, "views": senders.display}
        has_topic_alias = any(targtype == TargetType.TOPIC for targtype, *_ in definitions)
        if has_topic_alias or any(request.object_type == ObjectType.TOPIC for request in requests):
            # How far a subscription reaches depends on what other queue managers see.
            return {**filters, "queue_managers": every_row, "channel_status": senders.own}
        hosts = senders.qmgrs | names | self.names("queues", c.QMGR, queues)
        return {**filters, **_filters_without_topics(senders, hosts)}

    def exists(self, table: str) -> bool:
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
        selects_all = column == c.SNAPSHOT_ID and list(values) == [self.snapshot_id]
        if column and not selects_all:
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
        return self.source.is_local


@dataclass(frozen=True, slots=True)
class _SenderFilters:
    """Row filters for what the queue managers that put the messages own and see."""

    qmgrs: set[str]

    def own(self, col: ColumnByName) -> AnyColumn:
        """Match the rows about their objects, whoever displayed them."""
        return is_in(col(c.QMGR), self.qmgrs)

    def see(self, col: ColumnByName) -> AnyColumn:
        """Match the default view, and their DISPLAY output."""
        return is_in(col(c.OBSERVER), {DEFAULT_OBSERVER, *self.qmgrs})

    def display(self, col: ColumnByName) -> AnyColumn:
        """Match their DISPLAY output. Keep all of it, because any row makes it a sender's view."""
        return is_in(col(c.OBSERVER), self.qmgrs)

    def define(self, col: ColumnByName) -> AnyColumn:
        """Match their own objects, as they see them."""
        return self.own(col) & self.see(col)


def _filters_without_topics(senders: _SenderFilters, hosts: set[str]) -> dict[str, Condition]:
    """Return the row filters for puts that publish nothing, and can reach only these hosts.

    Each filter is named after its table. All of the senders' own DISPLAY output is kept.
    """

    def queue_managers(col: ColumnByName) -> AnyColumn:
        # A workload exit reads the QMID of each destination.
        return is_in(col(c.QMGR), hosts) | (col(c.QSGNAME) != "")

    def cluster_channels(col: ColumnByName) -> AnyColumn:
        # Besides the hosts' channels, the senders need those of the full repositories.
        is_needed = is_in(col(c.QMGR), hosts) | (col(c.QMTYPE) == QmType.REPOS.value)
        return senders.display(col) | (senders.see(col) & is_needed)

    def channel_status(col: ColumnByName) -> AnyColumn:
        # Only a cluster sender to another queue manager cannot affect these puts.
        is_receiver = col(c.CHLTYPE) != ChannelType.CLUSSDR.value
        return senders.own(col) & (is_in(col(c.REMOTE_QMGR), hosts) | is_receiver)

    return {
        "queue_managers": queue_managers,
        "cluster_channels": cluster_channels,
        "channel_status": channel_status,
        "topics": senders.display,
        "subscriptions": lambda col: ~every_row(col),
    }


def _one_row_per_object(table: Table, rows: Iterable[Row]) -> list[Row]:
    """Keep one row per MQ object, in key order and with MQ's defaults in place of nulls."""
    key_columns = other_than(table.keys, c.OBSERVER)
    defaults = FILLED_DEFAULTS.get(table.name, {})
    by_key = {}
    # Definitions come first, so that the owner's DISPLAY of an object replaces them (S2).
    for row in sorted(rows, key=lambda row: row.get(c.OBSERVER) != DEFAULT_OBSERVER):
        key = tuple(row[column] or "" for column in key_columns)
        filled = {column: default for column, default in defaults.items() if row[column] is None}
        by_key[key] = row | filled
    return [by_key[key] for key in sorted(by_key)]


def read_checked_topology(
    source: TableSource, snapshot_ids: Sequence[str], materialize: Materialize = keep_lazy
) -> TopologyFrames:
    """Read snapshots' configuration tables; raise `LakeStateError` on a duplicate key.

    Only other programs write such rows. Source: CONTRACT, "Topology" (nulls and ranges).
    """
    topology = read_topology(source, snapshot_ids, materialize)
    check_unique_keys(topology)
    return topology
