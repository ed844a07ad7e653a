"""Open snapshots for the path engine, sharing whatever a timeline's events leave unchanged."""

from collections import defaultdict
from collections.abc import Collection, Hashable, Iterable, Mapping, Sequence
from dataclasses import replace
from functools import cached_property, partial
from typing import Any, Final, NamedTuple

import pyarrow as pa
import pyarrow.compute as pc

from clwl_spark.mq.algorithm.resolution import Request
from clwl_spark.routing.paths.engine import Paths
from clwl_spark.routing.paths.network import Network, open_network
from clwl_spark.routing.paths.put_plans import PutPlan
from clwl_spark.routing.planning.plans import RuleSet
from clwl_spark.rows import Row, without_empty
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
    """A row of channel status that a patch of a timeline adds, changes or removes."""

    table: str
    row: Row
    is_removed: bool

    @property
    def key(self) -> tuple[str, ...]:
        """The table, followed by the values that identify the row in it."""
        return self.table, *(self.row[name] for name in _KEY)

    @property
    def subjects(self) -> tuple[Subject, ...]:
        return (
            ANY_STATUS,
            ("table", self.table),
            (c.QMGR, self.row[c.QMGR]),
            (c.CHANNEL, self.row[c.CHANNEL]),
        )


def timeline_heads(refs: Iterable[SnapshotRef]) -> dict[str, str]:
    """Map each snapshot to the latest one, up to itself, that changed more than channel status."""
    heads = {}
    head = ""
    for ref in refs:
        if not ref.continues:
            head = ref.snapshot_id
        heads[ref.snapshot_id] = head
    return heads


class SnapshotPaths:
    """Returns a snapshot's `Paths` by name, and keeps the most recently used ones open.

    A *patch* is a snapshot that continues a timeline's head, and changes only channel status.
    """

    def __init__(self, source: TableSource, rule_set: RuleSet, max_open: int = 4) -> None:
        self._source = source
        self._rule_set = rule_set
        self._max_open = max_open
        self._opened: dict[str, Paths] = {}
        """The least recently used snapshot comes first."""
        self._changes: dict[str, dict[str, list[StatusChange]]] = {}
        self._differences: dict[str, dict[Subject, frozenset[Any]]] = {}
        """For each patch, the statuses in which it differs from its head."""
        self._stand_ins: dict[Hashable, str] = {}

    def __call__(self, name: str) -> Paths:
        if name in self._opened:
            paths = self._opened.pop(name)
            self._opened[name] = paths
            return paths
        paths = self._open(name)
        self._opened[name] = paths

        # A patch holds little more than its statuses, so many more of them stay open.
        is_head = self._is_head(name)
        limit = self._max_open if is_head else self._max_open**2
        same_kind = [other for other in self._opened if self._is_head(other) == is_head]
        if len(same_kind) > limit:
            del self._opened[same_kind[0]]
        return paths

    def _is_head(self, name: str) -> bool:
        return self.heads.get(name, name) == name

    @cached_property
    def heads(self) -> Mapping[str, str]:
        has_catalog = self._source.exists(SNAPSHOTS.name)
        return timeline_heads(snapshot_catalog(self._source).refs if has_catalog else ())

    def changes(self, head: str) -> Mapping[str, Sequence[StatusChange]]:
        """Return the changes of each snapshot that continues a head, in order."""
        if head not in self._changes:
            self._changes[head] = self._read_changes(head)
        return self._changes[head]

    def _read_changes(self, head: str) -> dict[str, list[StatusChange]]:
        by_patch: dict[str, list[StatusChange]] = {
            name: [] for name, own_head in self.heads.items() if own_head == head and name != head
        }
        stored = self._source.in_memory(SNAPSHOT_CHANGES.name, c.SNAPSHOT_ID, list(by_patch))
        for change in stored.to_pylist():
            table = change[c.TABLE]
            row = parse_changed_row(TABLES[table], change[ROW_KEY], change[ROW_VALUES])
            is_removed = change[ROW_VALUES] is None
            by_patch[change[c.SNAPSHOT_ID]].append(StatusChange(table, row, is_removed))
        return by_patch

    def stand_in(self, name: str, subjects: tuple[Subject, ...]) -> str:
        """Return one snapshot for all those of a timeline that agree on some channel statuses."""
        if self._is_head(name):
            return name
        head = self.heads[name]
        if name not in self._differences:
            self._compare_with(head)
        differences = tuple(self._differences[name].get(subject) for subject in subjects)
        if not any(differences):
            return head
        # The first patch that is asked for stands in for all that differ from the head as it does.
        return self._stand_ins.setdefault((head, subjects, differences), name)

    def _compare_with(self, head: str) -> None:
        head_states = self._states_in_head(head)
        differing: dict[Subject, dict[Hashable, Hashable]] = defaultdict(dict)
        frozen: dict[Subject, frozenset[Any]] = {}
        for patch, changes in self.changes(head).items():
            touched: set[Subject] = set()
            for change in changes:
                state = None if change.is_removed else _channel_state(change.row)
                for subject in change.subjects:
                    touched.add(subject)
                    if state == head_states.get(change.key):
                        differing[subject].pop(change.key, None)
                    else:
                        differing[subject][change.key] = state

            # Patches share the frozen sets of the subjects that they do not touch.
            for subject in touched:
                frozen[subject] = frozenset(differing[subject].items())
            self._differences[patch] = without_empty(frozen)

    def _states_in_head(self, head: str) -> dict[tuple[str, ...], Hashable]:
        snapshot = self(head).network.snapshot
        patches = self.changes(head)
        qmgrs = {change.row[c.QMGR] for changes in patches.values() for change in changes}
        return {
            StatusChange(table, row, is_removed=False).key: _channel_state(row)
            for table in STATUS_TABLES
            for row in snapshot.lookup(TABLES[table], c.QMGR, qmgrs)
        }

    def _open(self, name: str) -> Paths:
        """Open a snapshot. A patch reuses its head's plans, unless an exit can tell them apart."""
        paths = Paths(self._network(name), self._rule_set)
        if self._is_head(name) or self._rule_set.exit_function:
            return paths
        head_paths = self(self.heads[name])
        return replace(paths, shortcut=partial(self._plans_of_head, name), head=head_paths)

    def _plans_of_head(self, name: str, requests: Collection[Request]) -> dict[Request, PutPlan]:
        head = self.heads[name]

        def is_unchanged(request: Request, plan: PutPlan) -> bool:
            if self.stand_in(name, ((c.QMGR, request.qmgr),)) == head:
                return True
            channels = tuple((c.CHANNEL, candidate[c.CHANNEL]) for candidate in plan.candidates)
            return self.stand_in(name, channels) == head

        plans = self(head).plans_of([request._replace(snapshot_id=head) for request in requests])
        return {
            request._replace(snapshot_id=name): plan
            for request, plan in plans.items()
            if is_unchanged(request, plan)
        }

    def _network(self, name: str) -> Network:
        """Open a snapshot's network. A patch's is that of its head, with other status tables."""
        if self._is_head(name):
            return open_network(self._source, name)
        head_network = self(self.heads[name]).network
        changes = self._changes_up_to(name)
        snapshot = replace(Snapshot.of(self._source, name), head=head_network.snapshot)
        for table in STATUS_TABLES:
            # Where the head's rows are in memory, patching them saves reading the patch's.
            head_rows = head_network.snapshot.held(table)
            if head_rows is not None:
                own_changes = [change for change in changes if change.table == table]
                rows = with_changes(head_rows, own_changes, name)
                snapshot.memo.get(table, rows.combine_chunks)
        return replace(head_network, snapshot=snapshot)

    def _changes_up_to(self, name: str) -> list[StatusChange]:
        latest: dict[Hashable, StatusChange] = {}
        for patch, changes in self.changes(self.heads[name]).items():
            latest |= {change.key: change for change in changes}
            if patch == name:
                break
        return list(latest.values())


def _channel_state(row: Row) -> Hashable:
    return row.get(c.STATUS), row.get(c.BACKLOG) or 0, row.get(c.INDOUBT) == "YES"


def with_changes(rows: pa.Table, changes: Sequence[StatusChange], snapshot_id: str) -> pa.Table:
    """Apply changes to the rows of a status table, and label them all with another snapshot."""
    keys = pc.binary_join_element_wise(*(rows[name] for name in _KEY), "\0")
    changed_keys = ["\0".join(change.row[name] for name in _KEY) for change in changes]
    unchanged = rows.filter(pc.invert(pc.is_in(keys, pa.array(changed_keys, keys.type))))
    added = [
        change.row | {c.SNAPSHOT_ID: snapshot_id} for change in changes if not change.is_removed
    ]
    rows = pa.concat_tables([unchanged, pa.Table.from_pylist(added, rows.schema)])
    position = rows.column_names.index(c.SNAPSHOT_ID)
    return rows.set_column(position, c.SNAPSHOT_ID, pa.repeat(snapshot_id, rows.num_rows))
