"""Merge definitions with what queue managers display, attribute by attribute.

A dump never shows that a queue manager is suspended, and often there is no dump of one, so what
full repositories and owners display completes the default view (observer `*`). In turn, the default
view supplies whatever a DISPLAY left out, so that partial output never hides what is known.

Source: CONTRACT, "What MQ's texts become", 1 and 10; SEMANTICS S2.
"""

import re
from collections import Counter, defaultdict
from collections.abc import Mapping, Sequence
from collections.abc import Set as AbstractSet
from dataclasses import dataclass, field
from typing import Final

from clwl_spark.mq.attributes import ATTRIBUTES, OBJECT_TABLES, effective_value
from clwl_spark.mq.read.records import BY_NAME, FILTERED
from clwl_spark.mq.vocabulary import DEFAULT_OBSERVER, QmType
from clwl_spark.rows import Row
from clwl_spark.snapshots.qmgr_rows import (
    Inventories,
    Key,
    as_displayed,
    fill_from_definition,
    is_displayed,
    is_self_display,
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
CACHED_MARK: Final = ", cached:"
_CACHED: Final = re.compile(rf"{CACHED_MARK}((?: \w+)+)")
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
    found = _CACHED.search(row.get(c.SOURCE) or "")
    return {*found[1].split()} if found else set()


def with_cached_columns(source: str, columns: AbstractSet[str]) -> str:
    """Return a definition's source with these as its `cached_columns`."""
    return _CACHED.sub("", source) + (f", cached: {' '.join(sorted(columns))}" if columns else "")


def filter_mark(row: Row) -> str:
    """Return the suffix in a row's `source` that marks it as from a filtered DISPLAY, or ''."""
    return next((x for x in (FILTERED, BY_NAME) if x in (row.get(c.SOURCE) or "")), "")


def full_repositories(channels: Sequence[Row]) -> set[tuple[str, str]]:
    """Return (queue manager, cluster) of each full repository, according to its own channels."""
    kinds = {
        (x[c.QMGR], x[c.CLUSTER], x[c.CHANNEL]): x[c.QMTYPE]
        for x in sorted(channels, key=is_displayed)
        if x[c.OBSERVER] in (DEFAULT_OBSERVER, x[c.QMGR])
        and x[c.QMTYPE] is not None
        and x[c.CLUSTER]
    }
    return {key[:2] for key, kind in kinds.items() if kind == QmType.REPOS}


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

    rows: dict[Key, Row]
    stated: AbstractSet[Key]
    merging: bool
    inventories: Inventories
    whole: AbstractSet[Key] = frozenset()
    completed: Counter[str] = field(default_factory=Counter)
    conflicts: list[RepositoryConflict] = field(default_factory=list)

    def run(self) -> None:
        """Fill gaps in MQ definitions from DISPLAY output, and the reverse, in place."""
        was_filled = self._undo_earlier_merge()
        stale = self._drop_stale_objects()
        if any(key[0] in CLUSTER_OBJECT_TABLES for key in self.stated):
            shown = {x: y for x, y in self._repository_rows().items() if x[:4] not in stale}
            self._take_from_repositories(shown)
            self._take_own_suspensions(shown)
        views = [key for key in self.rows if key[1] != DEFAULT_OBSERVER]
        for key in sorted(views, key=lambda x: x[1] != x[2]):
            row, default = self.rows[key], _with_observer(DEFAULT_OBSERVER, key)
            is_affected = key in was_filled or key in self.stated or default in self.stated
            # In a row that another program wrote, null is MQ's default (P1).
            if is_self_display(row) or (row[c.SOURCE] and is_affected):
                known = self.rows.get(default) or self.rows.get(_with_observer(key[2], key), {})
                self.rows[key] = fill_from_definition(key[0], row, known)
        self._complete_filtered_views(views)
        self.conflicts.sort()

    def _undo_earlier_merge(self) -> set[Key]:
        """Remove the values that DISPLAY rows got from definitions; return those rows' keys."""
        was_filled = set()
        for key, row in [*self.rows.items()]:
            if (row[c.SOURCE] or "").endswith(OUTSIDE_FILTER):
                del self.rows[key]
            elif key[1] != DEFAULT_OBSERVER and (displayed := as_displayed(key[0], row)) is not row:
                self.rows[key] = displayed
                was_filled.add(key)
        return was_filled

    def _drop_stale_objects(self) -> set[Key]:
        """Drop objects that cluster caches list but their host no longer has; return their keys.

        Other queue managers keep their entries, because they still send to the host.
        """
        cached = {
            (x[0], DEFAULT_OBSERVER, *x[2:4]) for x in self.rows if x[0] in CLUSTER_OBJECT_TABLES
        }
        stale = {
            x for x in cached - self._defined_objects() if self.inventories.would_list(x[0], *x[2:])
        }
        for key in [x for x in self.rows if stale and x[1] in (DEFAULT_OBSERVER, x[2])]:
            if _with_observer(DEFAULT_OBSERVER, key)[:4] in stale:
                del self.rows[key]
        return stale

    def _defined_objects(self) -> set[Key]:
        """Return the keys, without the cluster, of the objects that have a real definition."""
        return {
            x[:4]
            for x, row in self.rows.items()
            if x[1] == DEFAULT_OBSERVER and not is_from_repository(row[c.SOURCE])
        }

    def _repository_rows(self) -> dict[Key, list[Key]]:
        """Map each cluster object's key to its newest rows in full repositories' DISPLAYs."""
        fulls = full_repositories(
            [y for x, y in self.rows.items() if x[0] == CLUSTER_CHANNELS.name]
        )
        shown = defaultdict(list)
        for key in self.rows:
            if key[0] in CLUSTER_OBJECT_TABLES and key[1] != key[2] and (key[1], key[4]) in fulls:
                shown[_with_observer(DEFAULT_OBSERVER, key)].append(key)
        for keys in shown.values():
            stamps = {x: self.rows[x][c.ALTERED] or "" for x in sorted(keys)}
            current = dict.fromkeys((max(stamps.values()), ""))
            keys[:] = [x for stamp in current for x in stamps if stamps[x] == stamp]
        return shown

    def _take_from_repositories(self, displayed: Mapping[Key, Sequence[Key]]) -> None:
        """Add or complete the definitions of cluster objects from full repositories' DISPLAYs."""
        defined = self._defined_objects()
        placed = self._assign_clusters(displayed)
        for key, views in displayed.items():
            old, is_news = self.rows.get(key), not self.stated.isdisjoint(views)
            if old is None and (not is_news or key[:4] in defined):
                continue
            best = self._merge_attributes(key, views)
            if old is None or (is_news and is_from_repository(old[c.SOURCE])):
                first = self.rows[views[0]]
                location = (first[c.SOURCE] or "").removesuffix(filter_mark(first))
                source = f"{location}, as {first[c.OBSERVER]}{SHOWS_IT}"
                origin = {c.OBSERVER: DEFAULT_OBSERVER, c.SOURCE: source, c.ALTERED: None}
                self.rows[key] = first | best | origin
                self.completed[key[0]] += 1
                continue
            new = {x: y for x, y in best.items() if old[x] is None and (self.merging or is_news)}
            # No definition states SUSPEND, so the latest display counts.
            if best.get(c.SUSPENDED) is not None and (
                is_news or (key in self.stated and old[c.SUSPENDED] is None)
            ):
                new[c.SUSPENDED] = best[c.SUSPENDED]
            self.rows[key] = old | new
            if self.rows[key] != old or key in placed:
                self.completed[key[0]] += 1
            # In a later change, a display without its definition is the newer of the two.
            self._mark_cached(key, new if self.merging or key in self.stated else {})

    def _mark_cached(self, key: Key, taken: Row) -> None:
        """Note in a whole definition's source which of its values only repositories vouch for."""
        table, _, qmgr, name, _ = key
        row, own = self.rows[key], self.rows.get(_with_observer(qmgr, key), {})
        if row[c.SOURCE] and (qmgr, OBJECT_TABLES[table].kind, name) in self.whole:
            columns = {
                x
                for x in cached_columns(row) | (taken.keys() & {*COMPARED[table]} - {c.SUSPENDED})
                if row[x] not in (own.get(x), effective_value(table, x, None))
            }
            self.rows[key] = row | {c.SOURCE: with_cached_columns(row[c.SOURCE], columns)}

    def _assign_clusters(self, shown: Mapping[Key, Sequence[Key]]) -> set[Key]:
        """Set objects' unknown CLUSTER from full repositories' DISPLAYs; return their keys."""
        placed = set()
        for key in shown:
            row = self.rows.get((*key[:4], ""), {})
            if (source := row.get(c.SOURCE) or "").endswith(NOT_PLACED):
                moved = {c.CLUSTER: key[4], c.SOURCE: source.removesuffix(NOT_PLACED)}
                self.rows[key] = row | moved
                placed.add(key)
        for key in placed:
            self.rows.pop((*key[:4], ""), None)
        return placed

    def _merge_attributes(self, key: Key, views: Sequence[Key]) -> Row:
        """Merge full repositories' rows of an object (first non-null wins), noting conflicts."""
        rows = [self.rows[x] for x in views]
        displayed = {x: [row[x] for row in rows if row[x] is not None] for x in ATTRIBUTES[key[0]]}
        if differing := tuple(x for x, values in displayed.items() if len(set(values)) > 1):
            table, _, qmgr, name, cluster = key
            observers = tuple(sorted(x[1] for x in views))
            self.conflicts.append(
                RepositoryConflict(table, qmgr, name, cluster, differing, observers)
            )
        return {x: max(y) if x == c.SUSPENDED else y[0] for x, y in displayed.items() if y}

    def _take_own_suspensions(self, shown: Mapping[Key, Sequence[Key]]) -> None:
        """Copy a queue manager's displayed SUSPEND to its CLUSRCVRs, unless a repository has it."""
        for key, row in self.rows.items():
            default = _with_observer(DEFAULT_OBSERVER, key)
            if key[1] != key[2] or row.get(c.SUSPENDED) is None or default not in self.rows:
                continue
            before = self.rows[default][c.SUSPENDED]
            is_news = key in self.stated and not any(
                self.rows[x][c.SUSPENDED] is not None and (self.merging or x in self.stated)
                for x in shown.get(default, ())
            )
            applies = is_news or (before is None and default in self.stated)
            if applies and row[c.SUSPENDED] != bool(before):
                self.rows[default] = self.rows[default] | {c.SUSPENDED: row[c.SUSPENDED]}

    def _complete_filtered_views(self, views: Sequence[Key]) -> None:
        """Add the cluster objects that a WHERE or similar filter left out of DISPLAY output."""
        marks: dict[Key, dict[str, str]] = defaultdict(dict)
        for key in (x for x in views if x[0] in CLUSTER_OBJECT_TABLES and x[1] != x[2]):
            for group in (marks[self._lookup_key(key)], marks[key[:1]]):
                group[key[1]] = min(group.get(key[1], FILTERED), filter_mark(self.rows[key]))
        members = {(x[2], x[4]) for x in self.rows if x[0] == CLUSTER_CHANNELS.name}
        with_topics = {x[4] for x in self.rows if x[0] == TOPICS.name}
        publishing = {qmgr for qmgr, cluster in members if cluster in with_topics}
        for key in [
            x for x in self.rows if x[0] in CLUSTER_OBJECT_TABLES and x[1] == DEFAULT_OBSERVER
        ]:
            showing = marks.get(self._lookup_key(key), {})
            observers = [x for x, mark in showing.items() if mark == FILTERED]
            if key[0] == CLUSTER_CHANNELS.name and key[2] in publishing:
                # A publication has no first open that would find the other members (P37).
                observers += [x for x, mark in marks[key[:1]].items() if mark and x not in showing]
            for observer in (x for x in observers if x != key[2] and (x, key[4]) in members):
                source = f"{self.rows[key][c.SOURCE] or ''}{OUTSIDE_FILTER}"
                origin = {c.OBSERVER: observer, c.SOURCE: source, c.ALTERED: None}
                self.rows.setdefault(_with_observer(observer, key), self.rows[key] | origin)

    def _lookup_key(self, key: Key) -> Key:
        """Return a cluster object's table, and the name by which repositories are asked for it.

        Source: SEMANTICS S2a.
        """
        return key[0], self.rows[key].get(_LOOKED_UP_BY[key[0]])


def _with_observer(observer: str, key: Key) -> Key:
    """Return the key of the same object's row as another queue manager (or `*`) sees it."""
    return key[0], observer, *key[2:]
