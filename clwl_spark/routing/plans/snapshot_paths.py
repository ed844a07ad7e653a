"""Open snapshots for the path engine, sharing whatever a timeline's events leave unchanged."""

from collections import defaultdict
from collections.abc import Collection, Hashable, Iterable, Mapping, Sequence
from dataclasses import replace
from functools import cached_property, partial
from typing import Any, Final, NamedTuple

import pyarrow as pa
import pyarrow.compute as pc

from clwl_spark.mq.algorithm.resolution import Request
from clwl_spark.paths.engine import Paths
from clwl_spark.paths.network import Network, open_network
from clwl_spark.paths.put_plans import PutPlan
from clwl_spark.planning.plans import RuleSet
from clwl_spark.rows import Row
from clwl_spark.snapshots.catalog import SnapshotRef, snapshot_catalog
from clwl_spark.snapshots.snapshot import Snapshot
from clwl_spark.snapshots.table_source import TableSource
from clwl_spark.tables import (
    MESSAGE_CHANNEL_STATUS,
    SNAPSHOT_CHANGES,
    SNAPSHOTS,
    STATUS_TABLES,
    TABLES,
)
from clwl_spark.tables import columns as c
from clwl_spark.tables.topology import ROW_KEY, ROW_VALUES, parse_changed_row

_KEY: Final = (c.QMGR, c.CHANNEL, c.CHLTYPE, c.REMOTE_QMGR)
ANY_STATUS: Final = ("all", "")
SENDER_STATUS: Final = ("table", MESSAGE_CHANNEL_STATUS.name)
Subject = tuple[str, str]
"""Selects status rows: one of the above, or the column qmgr or channel with a value."""


class StatusChange(NamedTuple):
    """A row of channel status that a step of a timeline adds, changes or removes."""

    table: str
    row: Row
    is_removed: bool

    @property
    def key(self) -> tuple[str, ...]:
        return self.table, *(self.row[x] for x in _KEY)

    @property
    def subjects(self) -> tuple[Subject, ...]:
        return ANY_STATUS, ("table", self.table), *((x, self.row[x]) for x in _KEY[:2])


def timeline_heads(refs: Iterable[SnapshotRef]) -> dict[str, str]:
    """Map each snapshot to the latest one, up to itself, that changed more than channel status."""
    heads, head = {}, ""
    for ref in refs:
        head = heads[ref.snapshot_id] = head if ref.continues else ref.snapshot_id
    return heads


class SnapshotPaths:
    """Returns a snapshot's `Paths` by name, and keeps the most recently used ones open."""

    def __init__(self, source: TableSource, rule_set: RuleSet, max_open: int = 4) -> None:
        self._source, self._rule_set, self._max_open = source, rule_set, max_open
        self._opened: dict[str, Paths] = {}
        self._changes: dict[str, dict[str, list[StatusChange]]] = {}
        self._differences: dict[str, dict[Subject, frozenset[Any]]] = {}
        self._stand_ins: dict[Hashable, str] = {}

    def __call__(self, name: str) -> Paths:
        opened = self._opened
        if name in opened:
            opened[name] = opened.pop(name)
            return opened[name]
        opened[name] = self._open(name)
        # A step holds little more than its statuses, so many more of them stay open.
        is_head = self.heads.get(name, name) == name
        alike = [x for x in opened if (self.heads.get(x, x) == x) == is_head]
        if len(alike) > self._max_open ** (1 if is_head else 2):
            del opened[alike[0]]
        return opened[name]

    @cached_property
    def heads(self) -> Mapping[str, str]:
        """The `timeline_heads` of the source."""
        has_catalog = self._source.exists(SNAPSHOTS.name)
        return timeline_heads(snapshot_catalog(self._source).refs if has_catalog else ())

    def changes(self, head: str) -> Mapping[str, Sequence[StatusChange]]:
        """Return the changes of each snapshot that continues a head, in order."""
        if head not in self._changes:
            steps = self._changes[head] = {x: [] for x, y in self.heads.items() if x != y == head}
            for x in self._source.in_memory(
                SNAPSHOT_CHANGES.name, c.SNAPSHOT_ID, [*steps]
            ).to_pylist():
                row = parse_changed_row(TABLES[x[c.TABLE]], x[ROW_KEY], x[ROW_VALUES])
                steps[x[c.SNAPSHOT_ID]].append(StatusChange(x[c.TABLE], row, x[ROW_VALUES] is None))
        return self._changes[head]

    def stand_in(self, name: str, subjects: tuple[Subject, ...]) -> str:
        """Return one snapshot for all those of a timeline that agree on some channel statuses."""
        if (head := self.heads.get(name, name)) == name:
            return name
        if name not in self._differences:
            self._compare_with(head)
        key = tuple(map(self._differences[name].get, subjects))
        return self._stand_ins.setdefault((head, subjects, key), name) if any(key) else head

    def _compare_with(self, head: str) -> None:
        """Note the statuses in which each step differs from its head."""

        def state(row: Row) -> Hashable:
            return row.get(c.STATUS), row.get(c.BACKLOG) or 0, row.get(c.INDOUBT) == "YES"

        snapshot, steps = self(head).network.snapshot, self.changes(head)
        qmgrs = {y.row[c.QMGR] for x in steps.values() for y in x}
        first = {
            (x, *(y[z] for z in _KEY)): state(y)
            for x in STATUS_TABLES
            for y in snapshot.lookup(TABLES[x], c.QMGR, qmgrs)
        }
        differing: dict[Subject, dict[Hashable, Hashable]] = defaultdict(dict)
        current: dict[Subject, frozenset[Any]] = {}
        for name, changes in steps.items():
            for change, subject in ((x, y) for x in changes for y in x.subjects):
                now = None if change.is_removed else state(change.row)
                differing[subject][change.key] = now
                if now == first.get(change.key):
                    del differing[subject][change.key]
            current |= {
                x: frozenset(differing[x].items()) for x in {z for y in changes for z in y.subjects}
            }
            self._differences[name] = {x: y for x, y in current.items() if y}

    def _open(self, name: str) -> Paths:
        paths, head = Paths(self._network(name), self._rule_set), self.heads.get(name, name)
        if head == name or self._rule_set.exit_function:
            return paths
        return replace(paths, shortcut=partial(self._plans_of_head, name), head=self(head))

    def _plans_of_head(self, name: str, requests: Collection[Request]) -> dict[Request, PutPlan]:
        """Return the plans that a step's channel statuses leave as they are in its head."""
        head = self.heads[name]
        plans = self(head).plans_of([x._replace(snapshot_id=head) for x in requests])
        return {
            x._replace(snapshot_id=name): plan
            for x, plan in plans.items()
            if self.stand_in(name, ((c.QMGR, x.qmgr),)) == head
            or self.stand_in(name, tuple((c.CHANNEL, y[c.CHANNEL]) for y in plan.candidates))
            == head
        }

    def _network(self, name: str) -> Network:
        if (head := self.heads.get(name, name)) == name:
            return open_network(self._source, name)
        base = self(head).network
        latest: dict[Hashable, StatusChange] = {}
        for step, changes in self.changes(head).items():
            latest |= {x.key: x for x in changes}
            if step == name:
                break
        snapshot = replace(Snapshot.of(self._source, name), head=base.snapshot)
        for table in STATUS_TABLES:
            if (rows := base.snapshot.held(table)) is not None:
                changed = with_changes(rows, [x for x in latest.values() if x.table == table], name)
                snapshot.memo.get(table, changed.combine_chunks)
        return replace(base, snapshot=snapshot)


def with_changes(rows: pa.Table, changes: Sequence[StatusChange], snapshot_id: str) -> pa.Table:
    keys = pc.binary_join_element_wise(*(rows[x] for x in _KEY), "\0")
    is_changed = pc.is_in(keys, pa.array(("\0".join(x.key[1:]) for x in changes), keys.type))
    added = [x.row | {c.SNAPSHOT_ID: snapshot_id} for x in changes if not x.is_removed]
    rows = pa.concat_tables(
        [rows.filter(pc.invert(is_changed)), pa.Table.from_pylist(added, rows.schema)]
    )
    at = rows.column_names.index(c.SNAPSHOT_ID)
    return rows.set_column(at, c.SNAPSHOT_ID, pa.repeat(snapshot_id, rows.num_rows))
