"""Carry changed definitions into the cluster caches of the other queue managers.

Full repositories forward an owner's change at once to every member that has asked for the object's
name. So the rows of other queue managers' cluster caches (their views) follow the definitions.

Source: SEMANTICS P1, S2; Hughson's deck.
"""

from collections import defaultdict
from collections.abc import Callable, Iterator, Mapping, Sequence
from typing import Any, Final

import pyarrow as pa
import pyarrow.compute as pc

from clwl_spark.mq.text.lists import other_than
from clwl_spark.mq.vocabulary import QmType
from clwl_spark.routing.paths.changes.restart import with_restarted_listeners
from clwl_spark.routing.paths.changes.rows import ChangedRow, changed_rows
from clwl_spark.routing.paths.network import Network, one_of
from clwl_spark.rows import Row, pick
from clwl_spark.snapshots.comparison import effective_values
from clwl_spark.snapshots.default_view import SHOWS_IT
from clwl_spark.snapshots.qmgr_rows import is_owners_view
from clwl_spark.snapshots.snapshot import Snapshot, is_in
from clwl_spark.snapshots.views import DEFAULT_OBSERVER
from clwl_spark.tables import CLUSTER_CHANNELS, TABLES
from clwl_spark.tables import columns as c

_ASKED_FOR: Final = {CLUSTER_CHANNELS.name: c.QMGR, "queues": c.QUEUE, "topics": None}
"""Tables of cluster objects, and the name that a member asks for. Topics go to all members."""
_VIEWED: Final = (*_ASKED_FOR, "queue_managers")
_NOT_DEFINED: Final = frozenset({c.SUSPENDED, c.QMTYPE})
"""Attributes that a channel's definition does not state, so a view keeps its own values."""
_Key = tuple[Any, ...]
_Definitions = dict[_Key, Row]
"""The definitions in one table, by `_object_key`."""
_Members = dict[tuple[str, str], bool]
"""(queue manager, cluster) -> whether it is a full repository of the cluster."""


def tables_with_views(snapshot: Snapshot) -> list[str]:
    """Return the names of a snapshot's channel, queue and topic tables that have DISPLAY rows."""
    return [table for table in _ASKED_FOR if snapshot.names(table, c.OBSERVER) - {DEFAULT_OBSERVER}]


def with_current_views(
    before: Snapshot, after: Snapshot, stated: Sequence[Mapping[str, pa.Table]] = ()
) -> Snapshot:
    """Return `after` with its caches and listeners updated for definitions changed since `before`.

    A DISPLAY can be older than the dump next to it. Ingest completes definitions from the caches,
    and senders keep their entries for a deleted queue.

    Args:
        stated: both sides' definitions by table, if a missing one is known to be deleted.
            Otherwise it is deleted only if its owner was captured completely.
    """
    after = with_restarted_listeners(before, after)
    network = Network(after)
    hosts: set[str] = set()
    for table in tables_with_views(after):
        changes = _changed_definitions(table, before, network, stated)
        owners = {change.versions[0][c.QMGR] for change in changes}
        if owners:
            after = _with_owners_rows_updated(after, table, changes, owners)
            hosts |= owners
    return propagate_to_views(before, after, hosts) if hosts else after


def _changed_definitions(
    table: str, before: Snapshot, after: Network, stated: Sequence[Mapping[str, pa.Table]]
) -> list[ChangedRow]:
    """Return the definitions that differ, without those that may only be missing from the files."""
    if stated:
        old_rows, new_rows = (side[table] for side in stated)
    else:
        old_rows = _owner_definitions(before, table)
        new_rows = _owner_definitions(after.snapshot, table)
    changes = (
        ChangedRow(table, old, new)
        for old, new in effective_values(table).pairs(old_rows, new_rows)
    )
    return [
        change
        for change in changes
        if change.after or stated or _has_all_objects(after, table, change.versions[0][c.QMGR])
    ]


def _with_owners_rows_updated(
    snapshot: Snapshot, table: str, changes: Sequence[ChangedRow], owners: set[str]
) -> Snapshot:

    def is_owners_row(col: Callable[[str], Any]) -> Any:  # noqa: ANN401
        return is_in(col(c.QMGR), owners) & is_owners_view(col)

    comparison = effective_values(table)
    by_key = {_object_key(table, change.versions[0]): change for change in changes}
    rows = []
    for row in snapshot.select(table, is_owners_row).to_pylist():
        change = by_key.get(_object_key(table, row))
        if change is None:
            rows.append(row)
        elif change.after:  # Otherwise the object was deleted.
            altered = comparison.differing(change.before or change.after, change.after)
            rows.append(row | pick(change.after, altered))
    return snapshot.replacing(table, is_owners_row, rows)


def _owner_definitions(snapshot: Snapshot, table: str) -> pa.Table:
    rows = snapshot.select(table, lambda col: col(c.OBSERVER) == DEFAULT_OBSERVER)
    return rows.filter(pc.invert(pc.ends_with(rows[c.SOURCE].fill_null(""), SHOWS_IT)))


def _has_all_objects(network: Network, table: str, qmgr: str) -> bool:
    if table == "queues":
        return network.has_all_queues(qmgr)
    subject = "CHANNEL" if table == CLUSTER_CHANNELS.name else "TOPIC"
    return network.is_scripted(qmgr) or bool(network.captured(qmgr, subject))


def propagate_to_views(
    before: Snapshot, after: Snapshot, hosts: set[str] | None = None
) -> Snapshot:
    """Return `after` with changed definitions copied into other queue managers' cluster caches.

    `hosts` names the queue managers whose objects changed. By default they are found by comparison.
    """
    tables = [
        table
        for table in _VIEWED
        if _observers(before, table) or (hosts and _observers(after, table))
    ]
    if not tables:
        return after

    members = _cluster_members(after)
    joined = members.keys() - _cluster_members(before).keys()
    new_clusters = {cluster for _, cluster in joined}
    # With `hosts`, `after` has caches of its own, which show who has asked for which names.
    with_caches = after if hosts else before
    updated = after
    for table in tables:
        owners = hosts or {row.versions[0][c.QMGR] for row in changed_rows(before, after, [table])}
        # A new member learns the cluster's objects, and the cluster learns the member's.
        if joined and table in _ASKED_FOR:
            owners = owners | after.names(table, c.QMGR, one_of(c.CLUSTER, new_clusters))
        if not owners:
            continue

        of_owners = one_of(c.QMGR, owners)
        rows = after.select(table, of_owners).to_pylist()
        old = _definitions_by_key(table, before.select(table, of_owners).to_pylist())
        new = _definitions_by_key(table, rows)
        updated_rows = list(_update_view_rows(table, rows, old, new))
        if table in _ASKED_FOR:
            present = {_view_key(table, row) for row in rows}
            learned = _new_view_rows(table, with_caches, old, new, members, joined)
            updated_rows += [row for row in learned if _view_key(table, row) not in present]
        updated = updated.replacing(table, of_owners, updated_rows)
    return updated


def _update_view_rows(
    table: str, rows: list[Row], old: _Definitions, new: _Definitions
) -> Iterator[Row]:
    """Yield rows with cluster cache entries updated to the `new` definitions, or else dropped."""
    not_attributes = (*TABLES[table].keys, c.SOURCE, c.ALTERED)
    attributes = other_than(TABLES[table].names, *not_attributes)
    for row in rows:
        key = _object_key(table, row)
        is_cache_entry = row[c.OBSERVER] not in (DEFAULT_OBSERVER, row[c.QMGR])
        if not is_cache_entry or key not in old:
            yield row
        elif key in new:
            yield row | _cluster_update(old[key], new[key], attributes)


def _cluster_update(old: Row, new: Row, attributes: Sequence[str]) -> Row:
    """Return the values that the repositories send out for a definition; none if it is the same."""
    changed = {column: new[column] for column in attributes if new[column] != old[column]}
    if not changed:
        return {}
    # An update carries the whole definition, as far as it is known.
    stated = {
        column: new[column]
        for column in attributes
        if new[column] is not None and column not in _NOT_DEFINED
    }
    return stated | changed


def _new_view_rows(
    table: str,
    with_caches: Snapshot,
    old: _Definitions,
    new: _Definitions,
    members: _Members,
    joined: set[tuple[str, str]],
) -> Iterator[Row]:
    """Yield the cluster cache entries that queue managers would gain from a simulated change.

    Full repositories and interested members gain them. A member is interested if it has asked for
    the name. An object needs a row if it did not exist, or if its owner or the observer has just
    joined the cluster.
    """
    observers_by_cluster = defaultdict(list)
    for qmgr, cluster in members:
        if qmgr in _observers(with_caches, table):
            observers_by_cluster[cluster].append(qmgr)
    name_column = _ASKED_FOR[table]
    asked = set()  # (observer, name) for each of these names that a cluster cache holds.
    if name_column:
        names = {definition[name_column] for definition in new.values()}
        columns = (c.OBSERVER, name_column)
        asked = set(
            with_caches.distinct(
                table, columns, lambda col: _is_view(col) & is_in(col(name_column), names)
            )
        )

    for key, definition in new.items():
        owner = definition[c.QMGR]
        cluster = definition[c.CLUSTER]
        is_new = key not in old or (owner, cluster) in joined
        for observer in observers_by_cluster[cluster]:
            is_full_repository = members[observer, cluster]
            is_interested = name_column is None or (observer, definition[name_column]) in asked
            is_unknown_to_it = is_new or (observer, cluster) in joined
            if observer != owner and (is_full_repository or is_interested) and is_unknown_to_it:
                yield definition | {c.OBSERVER: observer}


def _definitions_by_key(table: str, rows: list[Row]) -> _Definitions:
    displayed = {_object_key(table, row): row for row in rows if row[c.OBSERVER] == row[c.QMGR]}
    defined = {_object_key(table, row): row for row in rows if row[c.OBSERVER] == DEFAULT_OBSERVER}
    return displayed | defined


def _view_key(table: str, row: Row) -> tuple[str, _Key]:
    return row[c.OBSERVER], _object_key(table, row)


def _cluster_members(snapshot: Snapshot) -> _Members:
    members: _Members = {}
    columns = (c.QMGR, c.CLUSTER, c.QMTYPE)
    for qmgr, cluster, qmtype in snapshot.distinct(CLUSTER_CHANNELS.name, columns, is_owners_view):
        if cluster:
            members[qmgr, cluster] = members.get((qmgr, cluster)) or qmtype == QmType.REPOS
    return members


def _observers(snapshot: Snapshot, table: str) -> set[str]:
    key = ("viewers", table)
    return snapshot.memo.get(key, lambda: snapshot.names(table, c.OBSERVER, _is_view))


def _is_view(col: Callable[[str], Any]) -> Any:  # noqa: ANN401
    return (col(c.OBSERVER) != DEFAULT_OBSERVER) & (col(c.OBSERVER) != col(c.QMGR))


def _object_key(table: str, row: Row) -> _Key:
    return tuple(
        row[column] for column in TABLES[table].keys if column not in (c.SNAPSHOT_ID, c.OBSERVER)
    )
