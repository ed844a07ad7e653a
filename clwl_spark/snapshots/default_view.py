"""Merge definitions with what queue managers display, attribute by attribute.

A dump never shows that a queue manager is suspended, and often there is no dump of one, so what
full repositories and owners display completes the default view (observer `*`). In turn, the default
view supplies whatever a DISPLAY left out, so that partial output never hides what is known.

Source: CONTRACT, "What MQ's texts become", 1 and 10; SEMANTICS S2.
"""

import re
from collections import Counter, defaultdict
from collections.abc import Iterable, Mapping, Sequence
from collections.abc import Set as AbstractSet
from dataclasses import dataclass, field
from typing import Final, NamedTuple

from clwl_spark.mq.attributes import ATTRIBUTES, OBJECT_TABLES, effective_value
from clwl_spark.mq.read.records import BY_NAME, FILTERED
from clwl_spark.mq.vocabulary import DEFAULT_OBSERVER, QmType
from clwl_spark.rows import Row, group_by, without_empty, without_keys, without_nulls
from clwl_spark.snapshots.completeness import Inventories
from clwl_spark.snapshots.qmgr_rows import (
    RowKey,
    as_displayed,
    fill_from_definition,
    is_displayed,
    is_self_display,
    rows_of,
)
from clwl_spark.tables import CLUSTER_CHANNELS, QUEUES, TOPICS
from clwl_spark.tables import columns as c

CLUSTER_OBJECT_TABLES: Final = (CLUSTER_CHANNELS.name, QUEUES.name, TOPICS.name)
"""The tables of cluster objects. A row's key is (table, observer, qmgr, name, cluster)."""

WORKLOAD: Final = (c.CLWLRANK, c.CLWLPRTY, c.CLWLWGHT, c.NETPRTY)
TO_CONNECT: Final = (c.CONNAME, c.SSLCIPH)
COMPARED: Final = {
    QUEUES.name: (c.PUT_ENABLED, c.CLWLRANK, c.CLWLPRTY, c.DEFBIND),
    CLUSTER_CHANNELS.name: (*WORKLOAD, c.SUSPENDED, *TO_CONNECT),
    TOPICS.name: (c.TOPICSTR, c.CLROUTE, c.PUB_ENABLED, c.PUB_SCOPE, c.SUB_SCOPE),
}
"""The attributes in which a cached record must agree with its owner's definition."""

SHOWS_IT: Final = " shows it"
NOT_PLACED: Final = ", cluster not shown"
"""Ends the source of a definition whose display left the cluster out."""
OUTSIDE_FILTER: Final = ", outside the filter"
"""Ends the source of a row of the default view that completes a filtered DISPLAY."""
LAST_KNOWN_STATUS: Final = "the last known status"
"""The source of a channel status that a snapshot keeps from an earlier capture."""
CACHED_MARK: Final = ", cached:"
_CACHED_COLUMNS: Final = re.compile(rf"{CACHED_MARK}((?: \w+)+)")
"""In a definition's source: the columns in which a repository's value replaced MQ's default."""

_LOOKED_UP_BY: Final = {CLUSTER_CHANNELS.name: c.QMGR, QUEUES.name: c.QUEUE, TOPICS.name: ""}
"""A view's rows hide all rows of the default view that have the same value in this column (S2a)."""


@dataclass(frozen=True, slots=True, order=True)
class RepositoryConflict:
    """An object that full repositories display differently, where no CLUSDATE decides.

    Attributes:
        qmgr: the object's owner.
        columns: the attributes that differ.
        observers: the full repositories.
    """

    table: str
    qmgr: str
    name: str
    cluster: str
    columns: tuple[str, ...]
    observers: tuple[str, ...]


def is_from_repository(source: str | None) -> bool:
    """Return whether a row's source shows that it comes only from a full repository's DISPLAY."""
    return (source or "").endswith(SHOWS_IT)


def cached_columns(row: Row) -> set[str]:
    """Return the columns that a DEFINE left at their defaults, and a full repository overrode."""
    match = _CACHED_COLUMNS.search(row.get(c.SOURCE) or "")
    return set(match[1].split()) if match else set()


def with_cached_columns(source: str, columns: AbstractSet[str]) -> str:
    """Return a definition's source with these as its `cached_columns`."""
    unmarked = _CACHED_COLUMNS.sub("", source)
    return f"{unmarked}{CACHED_MARK} {' '.join(sorted(columns))}" if columns else unmarked


def filter_mark(row: Row) -> str:
    """Return the suffix in a row's `source` that marks it as from a filtered DISPLAY, or ''."""
    source = row.get(c.SOURCE) or ""
    return next((mark for mark in (FILTERED, BY_NAME) if mark in source), "")


def full_repositories(channels: Iterable[Row]) -> set[tuple[str, str]]:
    """Return (queue manager, cluster) of each full repository, according to its own channels."""
    qmtypes = {}
    # Definitions come first, so that the owner's DISPLAY of a channel overrides them.
    for row in sorted(channels, key=is_displayed):
        is_from_owner = row[c.OBSERVER] in (DEFAULT_OBSERVER, row[c.QMGR])
        if is_from_owner and row[c.QMTYPE] is not None and row[c.CLUSTER]:
            qmtypes[row[c.QMGR], row[c.CLUSTER], row[c.CHANNEL]] = row[c.QMTYPE]
    return {
        (qmgr, cluster) for (qmgr, cluster, _), qmtype in qmtypes.items() if qmtype == QmType.REPOS
    }


class _Inquiry(NamedTuple):
    """A table, and the name by which repositories are asked for its objects (SEMANTICS S2a)."""

    table: str
    name: str | None


_RepositoryRecords = Mapping[RowKey, Sequence[RowKey]]
"""The key of a cluster object's definition -> the keys of full repositories' rows about it."""


@dataclass(slots=True)
class ViewMerge:
    """One merge of a snapshot's definitions and views.

    Attributes:
        rows: all rows of the tables that have views; `run` changes them.
        stated: the keys of the rows that the new files state. The others were there before.
        merging: the files add to the snapshot's input, so their order does not matter. Otherwise
            they are a later change.
        inventories: the hosts whose objects are all known.
        whole: (queue manager, kind, name) of the definitions that omit only defaults.
        completed: table -> how many rows of the default view full repositories gave or completed.
        conflicts: the objects that full repositories show differently.
    """

    rows: dict[RowKey, Row]
    stated: AbstractSet[RowKey]
    merging: bool
    inventories: Inventories
    whole: AbstractSet[tuple[str, ...]] = frozenset()
    completed: Counter[str] = field(default_factory=Counter)
    conflicts: list[RepositoryConflict] = field(default_factory=list)

    def run(self) -> None:
        """Fill gaps in MQ definitions from DISPLAY output, and the reverse, in place."""
        filled_before = self._undo_earlier_merge()
        stale = self._drop_stale_objects()
        if any(key.table in CLUSTER_OBJECT_TABLES for key in self.stated):
            records = self._repository_records(stale)
            self._take_from_repositories(records)
            self._take_own_suspensions(records)
        views = [key for key in self.rows if key.observer != DEFAULT_OBSERVER]
        self._fill_views(views, filled_before)
        self._complete_filtered_views(views)
        self.conflicts.sort()

    def _undo_earlier_merge(self) -> set[RowKey]:
        """Remove the values that DISPLAY rows got from definitions; return those rows' keys."""
        filled_before = set()
        for key, row in list(self.rows.items()):
            if (row[c.SOURCE] or "").endswith(OUTSIDE_FILTER):
                del self.rows[key]
            elif key.observer != DEFAULT_OBSERVER:
                displayed = as_displayed(key.table, row)
                if displayed is not row:
                    self.rows[key] = displayed
                    filled_before.add(key)
        return filled_before

    def _drop_stale_objects(self) -> set[RowKey]:
        """Drop objects that cluster caches list but their host no longer has.

        Other queue managers keep their entries, because they still send to the host.

        Returns:
            The objects' keys in the default view, without the cluster.
        """
        in_any_view = set(map(_object_key, rows_of(self.rows, *CLUSTER_OBJECT_TABLES)))
        undefined = in_any_view - self._defined_objects()
        stale = {
            key for key in undefined if self.inventories.would_list(key.table, key.qmgr, key.name)
        }
        if stale:
            for key in list(self.rows):
                if key.observer in (DEFAULT_OBSERVER, key.qmgr) and _object_key(key) in stale:
                    del self.rows[key]
        return stale

    def _defined_objects(self) -> set[RowKey]:
        """Return the keys, without the cluster, of the objects that have a real definition."""
        return {
            key.without_cluster
            for key, row in self.rows.items()
            if key.observer == DEFAULT_OBSERVER and not is_from_repository(row[c.SOURCE])
        }

    def _repository_records(self, stale: AbstractSet[RowKey]) -> _RepositoryRecords:
        """Find full repositories' newest rows about other queue managers' cluster objects."""
        repositories = full_repositories(rows_of(self.rows, CLUSTER_CHANNELS.name).values())
        records = defaultdict(list)
        for key in self.rows:
            is_cached = key.table in CLUSTER_OBJECT_TABLES and key.observer != key.qmgr
            if is_cached and (key.observer, key.cluster) in repositories:
                records[key.seen_by(DEFAULT_OBSERVER)].append(key)
        newest = {}
        for key, views in records.items():
            if key.without_cluster not in stale:
                # The rows that were altered last, followed by those whose time is unknown.
                by_time = group_by(sorted(views), lambda view: self.rows[view][c.ALTERED] or "")
                undated = by_time.pop("", [])
                newest[key] = by_time.get(max(by_time, default=""), []) + undated
        return newest

    def _take_from_repositories(self, records: _RepositoryRecords) -> None:
        """Add or complete the definitions of cluster objects from full repositories' DISPLAYs."""
        defined = self._defined_objects()
        assigned = self._assign_clusters(records)
        for key, views in records.items():
            old = self.rows.get(key)
            is_newly_displayed = not self.stated.isdisjoint(views)
            if old is None and (not is_newly_displayed or key.without_cluster in defined):
                continue
            displayed = self._merge_attributes(key, views)
            if old is None or (is_newly_displayed and is_from_repository(old[c.SOURCE])):
                self.rows[key] = _as_definition(self.rows[views[0]], displayed)
                self.completed[key.table] += 1
                continue

            taken = self._values_to_take(key, displayed, is_newly_displayed=is_newly_displayed)
            self.rows[key] = old | taken
            if self.rows[key] != old or key in assigned:
                self.completed[key.table] += 1
            # In a later change, a display without its definition is the newer of the two.
            self._mark_cached(key, taken if self.merging or key in self.stated else {})

    def _values_to_take(self, key: RowKey, displayed: Row, *, is_newly_displayed: bool) -> Row:
        definition = self.rows[key]
        taken = {}
        if self.merging or is_newly_displayed:
            taken = without_keys(displayed, without_nulls(definition).keys())
        # No definition states SUSPEND, so the latest display counts.
        if displayed.get(c.SUSPENDED) is not None:
            was_reset = key in self.stated and definition[c.SUSPENDED] is None
            if is_newly_displayed or was_reset:
                taken[c.SUSPENDED] = displayed[c.SUSPENDED]
        return taken

    def _mark_cached(self, key: RowKey, taken: Row) -> None:
        """Note in a complete definition's source which values come only from repositories."""
        row = self.rows[key]
        kind = OBJECT_TABLES[key.table].kind
        if not row[c.SOURCE] or (key.qmgr, kind, key.name) not in self.whole:
            return
        own_display = self.rows.get(key.seen_by(key.qmgr), {})
        newly_cached = (taken.keys() & COMPARED[key.table]) - {c.SUSPENDED}
        # A value needs no mark if the owner displays it too, or if it is MQ's default.
        columns = {
            column
            for column in cached_columns(row) | newly_cached
            if row[column]
            not in (own_display.get(column), effective_value(key.table, column, None))
        }
        self.rows[key] = row | {c.SOURCE: with_cached_columns(row[c.SOURCE], columns)}

    def _assign_clusters(self, records: _RepositoryRecords) -> set[RowKey]:
        """Set objects' unknown CLUSTER from full repositories' DISPLAYs; return their keys."""
        assigned = set()
        for key in records:
            row = self.rows.get(key.in_cluster(""), {})
            source = row.get(c.SOURCE) or ""
            if source.endswith(NOT_PLACED):
                moved = {c.CLUSTER: key.cluster, c.SOURCE: source.removesuffix(NOT_PLACED)}
                self.rows[key] = row | moved
                assigned.add(key)
        # Only now, because an object can be in several clusters.
        for key in assigned:
            self.rows.pop(key.in_cluster(""), None)
        return assigned

    def _merge_attributes(self, key: RowKey, views: Sequence[RowKey]) -> Row:
        rows = [self.rows[view] for view in views]
        merged = {}
        differing = []
        for column in ATTRIBUTES[key.table]:
            values = [row[column] for row in rows if row[column] is not None]
            if values:
                merged[column] = any(values) if column == c.SUSPENDED else values[0]
            if len(set(values)) > 1:
                differing.append(column)
        if differing:
            observers = tuple(sorted(view.observer for view in views))
            self.conflicts.append(
                RepositoryConflict(
                    key.table, key.qmgr, key.name, key.cluster, tuple(differing), observers
                )
            )
        return merged

    def _take_own_suspensions(self, records: _RepositoryRecords) -> None:
        """Copy a queue manager's displayed SUSPEND to its CLUSRCVRs, unless a repository has it."""
        for key, row in self.rows.items():
            suspended = row.get(c.SUSPENDED)
            if suspended is None or key.observer != key.qmgr:
                continue
            definition_key = key.seen_by(DEFAULT_OBSERVER)
            if definition_key not in self.rows:
                continue
            before = self.rows[definition_key][c.SUSPENDED]
            # A repository's SUSPEND counts only if it is as recent as the new files.
            repository_decides = any(
                self.rows[view][c.SUSPENDED] is not None and (self.merging or view in self.stated)
                for view in records.get(definition_key, ())
            )
            is_newly_displayed = key in self.stated and not repository_decides
            was_reset = before is None and definition_key in self.stated
            if (is_newly_displayed or was_reset) and suspended != bool(before):
                self.rows[definition_key] = self.rows[definition_key] | {c.SUSPENDED: suspended}

    def _fill_views(self, views: Sequence[RowKey], filled_before: AbstractSet[RowKey]) -> None:
        """Fill the attributes that DISPLAY output left out, from the objects' definitions."""
        # Owners' displays come first, because they stand in for a missing definition.
        for key in sorted(views, key=lambda key: key.observer != key.qmgr):
            row = self.rows[key]
            definition_key = key.seen_by(DEFAULT_OBSERVER)
            is_affected = (
                key in filled_before or key in self.stated or definition_key in self.stated
            )
            # A row that another program wrote has no source, and its nulls are MQ's defaults (P1).
            if is_self_display(row) or (row[c.SOURCE] and is_affected):
                known = self.rows.get(definition_key) or self.rows.get(key.seen_by(key.qmgr), {})
                self.rows[key] = fill_from_definition(key.table, row, known)

    def _complete_filtered_views(self, views: Sequence[RowKey]) -> None:
        """Add the cluster objects that a WHERE or similar filter left out of DISPLAY output."""
        marks, channel_marks = self._filter_marks(views)
        members = {(key.qmgr, key.cluster) for key in rows_of(self.rows, CLUSTER_CHANNELS.name)}
        clusters_with_topics = {key.cluster for key in rows_of(self.rows, TOPICS.name)}
        publishing = {qmgr for qmgr, cluster in members if cluster in clusters_with_topics}
        for key in rows_of(self.rows, *CLUSTER_OBJECT_TABLES):
            if key.observer != DEFAULT_OBSERVER:
                continue
            showing = marks.get(self._inquiry(key), {})
            observers = [observer for observer, mark in showing.items() if mark == FILTERED]
            if key.table == CLUSTER_CHANNELS.name and key.qmgr in publishing:
                # A publication has no first open that would find the other members (P37).
                observers += without_keys(without_empty(channel_marks), showing)
            for observer in observers:
                if observer != key.qmgr and (observer, key.cluster) in members:
                    definition = self.rows[key]
                    source = f"{definition[c.SOURCE] or ''}{OUTSIDE_FILTER}"
                    origin = {c.OBSERVER: observer, c.SOURCE: source, c.ALTERED: None}
                    self.rows.setdefault(key.seen_by(observer), definition | origin)

    def _filter_marks(
        self, views: Sequence[RowKey]
    ) -> tuple[dict[_Inquiry, dict[str, str]], dict[str, str]]:
        """Find each observer's weakest `filter_mark`: per inquiry, and among all its channels."""
        by_inquiry: dict[_Inquiry, dict[str, str]] = defaultdict(dict)
        of_channels: dict[str, str] = {}
        for key in views:
            if key.table not in CLUSTER_OBJECT_TABLES or key.observer == key.qmgr:
                continue
            # In alphabetical order, the mark that leaves out less comes first.
            mark = filter_mark(self.rows[key])
            marks = by_inquiry[self._inquiry(key)]
            marks[key.observer] = min(marks.get(key.observer, FILTERED), mark)
            if key.table == CLUSTER_CHANNELS.name:
                of_channels[key.observer] = min(of_channels.get(key.observer, FILTERED), mark)
        return by_inquiry, of_channels

    def _inquiry(self, key: RowKey) -> _Inquiry:
        return _Inquiry(key.table, self.rows[key].get(_LOOKED_UP_BY[key.table]))


def _object_key(key: RowKey) -> RowKey:
    """Return the key that an object's rows in all views and clusters have in common."""
    return key.seen_by(DEFAULT_OBSERVER).without_cluster


def _as_definition(record: Row, attributes: Row) -> Row:
    """Turn a full repository's row about an object into a row of the default view."""
    location = (record[c.SOURCE] or "").removesuffix(filter_mark(record))
    source = f"{location}, as {record[c.OBSERVER]}{SHOWS_IT}"
    return record | attributes | {c.OBSERVER: DEFAULT_OBSERVER, c.SOURCE: source, c.ALTERED: None}
