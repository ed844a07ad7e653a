"""Apply a change to a snapshot in memory. The result is what ingesting the change would give.

Source: SEMANTICS P1, S2.
"""

from collections import defaultdict
from collections.abc import Callable, Collection, Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from functools import reduce
from operator import or_
from typing import Any, Final, NamedTuple

import pyarrow as pa
import pyarrow.compute as pc
from pyspark.sql import Column, DataFrame
from pyspark.sql import functions as F

from clwl_spark.errors import InputError
from clwl_spark.mq.attributes import column_default
from clwl_spark.mq.read.records import FileState, Reject
from clwl_spark.mq.read.texts import FileReading, parse_file
from clwl_spark.mq.vocabulary import ChannelType, QmType
from clwl_spark.paths.changes.mqsc import (
    ChangeTexts,
    NothingHitError,
    Operation,
    SenderKey,
    SenderStatus,
    SnapshotOutline,
    apply_status_changes,
    build_change_texts,
    channel_ends,
)
from clwl_spark.paths.changes.parser import (
    Change,
    ChannelCommand,
    QmgrDown,
    QmgrUp,
)
from clwl_spark.paths.changes.restart import with_restarted_listeners
from clwl_spark.paths.changes.scope import ChangedRow, changed_rows
from clwl_spark.paths.network import Network
from clwl_spark.rows import Row
from clwl_spark.snapshots.comparison import CONFIGURATION_TABLES, CONTENT, effective_values
from clwl_spark.snapshots.default_view import SHOWS_IT
from clwl_spark.snapshots.qmgr_rows import (
    TABLES_WITH_VIEWS,
    as_displayed,
    fill_from_definition,
    is_displayed,
    is_self_display,
    row_key,
    row_owner,
)
from clwl_spark.snapshots.qmgr_update import Neighbours, apply_qmgr_files
from clwl_spark.snapshots.reading import read_snapshot
from clwl_spark.snapshots.snapshot import Condition, Snapshot, every_row, is_in
from clwl_spark.snapshots.table_source import TableSource
from clwl_spark.snapshots.views import DEFAULT_OBSERVER, TOPOLOGY_DEFAULTS
from clwl_spark.spark.frames import to_arrow
from clwl_spark.spark.materialize import checkpoint
from clwl_spark.tables import CHANNEL_STATUS, DEFINITIONS, QUEUE_STATUS, TABLES
from clwl_spark.tables import columns as c

SnapshotFrames = Mapping[str, DataFrame]


def with_defaults_filled(tables: SnapshotFrames) -> SnapshotFrames:
    """Return the snapshot tables whose nulls ingest would overwrite, with MQ's defaults there.

    Only other programs write such rows, so the result is usually empty. Ingest completes a queue
    manager's DISPLAY of its own objects from their definitions, and definitions from views.
    Applying a change would do the same to these nulls, which must keep meaning the default.

    Grain: one row per row of the table.
    """
    displays = {
        table: _displays_with_definitions(table, tables[table]) for table in TABLES_WITH_VIEWS
    }

    # One query finds the tables that have such rows: each probe yields its table's name, if so.
    probes = []
    for table in TABLES_WITH_VIEWS:
        lacks_value = reduce(or_, map(_is_missing_from_display, TOPOLOGY_DEFAULTS[table]))
        incomplete_displays = displays[table].where(lacks_value)
        incomplete_definitions = _sourceless_definitions_with_views(table, tables[table])
        for rows in (incomplete_displays, incomplete_definitions):
            probes.append(rows.select(F.lit(table).alias(c.TABLE)).limit(1))  # noqa: PERF401
    affected = {row[c.TABLE] for row in reduce(DataFrame.unionAll, probes).collect()}
    return {
        table: checkpoint(_fill_defaults(table, tables[table], displays[table]))
        for table in sorted(affected)
    }


def _displays_with_definitions(table: str, rows: DataFrame) -> DataFrame:
    """Join a queue manager's DISPLAY rows of its own objects to the values in their definitions.

    Grain: one row per such DISPLAY row.
    """
    keys = [column for column in TABLES[table].keys if column != c.OBSERVER]
    attributes = (
        F.col(column).alias(_definition_column(column)) for column in TOPOLOGY_DEFAULTS[table]
    )
    defined = rows.where(F.col(c.OBSERVER) == DEFAULT_OBSERVER).select(*keys, *attributes)
    return rows.where(_is_own_display()).join(defined, keys, "left")


def _sourceless_definitions_with_views(table: str, rows: DataFrame) -> DataFrame:
    """Select the MQ definitions whose nulls ingest would fill from a DISPLAY of a cluster cache.

    Only definitions that have no source file are selected.
    """
    keys = [column for column in TABLES[table].keys if column != c.OBSERVER]
    views = rows.where((F.col(c.OBSERVER) != DEFAULT_OBSERVER) & ~_is_own_display()).select(*keys)
    has_null = reduce(or_, (F.col(column).isNull() for column in TOPOLOGY_DEFAULTS[table]))
    return rows.where(_is_sourceless_definition() & has_null).join(views, keys, "left_semi")


def _fill_defaults(table: str, rows: DataFrame, displays: DataFrame) -> DataFrame:
    """Return a table of MQ objects with MQ's defaults in the nulls that ingest would overwrite.

    These are the nulls of definitions that have no source file, and those in a queue manager's
    DISPLAY of its own object where the definition sets the attribute.
    """
    in_displays = {}
    in_definitions = {}
    for column, value in TOPOLOGY_DEFAULTS[table].items():
        default = F.lit(value)
        unchanged = F.col(column)
        in_displays[column] = F.when(_is_missing_from_display(column), default).otherwise(unchanged)
        filled = F.coalesce(column, default)
        in_definitions[column] = F.when(_is_sourceless_definition(), filled).otherwise(unchanged)
    own_displays = displays.withColumns(in_displays).select(*rows.columns)
    other_rows = rows.where(~_is_own_display()).withColumns(in_definitions)
    return other_rows.unionAll(own_displays)


def _is_missing_from_display(column: str) -> Column:
    """True where an MQ object's definition sets an attribute that is null in its DISPLAY row."""
    return F.col(column).isNull() & F.col(_definition_column(column)).isNotNull()


def _is_sourceless_definition() -> Column:
    """True for a row with an MQ object's definition that was not ingested from a file."""
    return (F.col(c.OBSERVER) == DEFAULT_OBSERVER) & F.col(c.SOURCE).isNull()


def _is_own_display() -> Column:
    """True for rows from a queue manager's DISPLAY output about its own objects."""
    return F.col(c.OBSERVER) == F.col(c.QMGR)


def _definition_column(column: str) -> str:
    """Return the temporary column name for an attribute's defined, not displayed, value."""
    return f"_defined_{column}"


_CHANNELS: Final = "cluster_channels"
_ASKED_FOR: Final = {_CHANNELS: c.QMGR, "queues": c.QUEUE, "topics": None}
"""Tables of cluster objects, and the name that a member asks for. Topics go to all members."""

_VIEWED: Final = (*_ASKED_FOR, "queue_managers")
_NOT_DEFINED: Final = frozenset({c.SUSPENDED, c.QMTYPE})
"""Attributes that a channel's definition does not state, so a view keeps its own values."""

_Key = tuple[Any, ...]
_Definitions = dict[_Key, Row]
"""The definitions in one table, by `_object_key`."""
_Members = dict[tuple[str, str], bool]
"""(queue manager, cluster) -> whether it is a full repository of the cluster."""


class _Membership(NamedTuple):
    """The members of all clusters after a change, and the (queue manager, cluster) that it adds."""

    members: _Members
    joined: set[tuple[str, str]]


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
    """Apply changed definitions to the owners' own rows, which an older DISPLAY may contradict."""

    def is_owners_row(col: Callable[[str], Any]) -> Any:  # noqa: ANN401
        return is_in(col(c.QMGR), owners) & ~_is_view(col)

    comparison = effective_values(table)
    by_key = {_object_key(table, change.versions[0]): change for change in changes}
    rows = []
    for row in snapshot.select(table, is_owners_row).to_pylist():
        change = by_key.get(_object_key(table, row))
        if change is None:
            rows.append(row)
        elif change.after:  # Otherwise the object was deleted.
            altered = comparison.differing(change.before or change.after, change.after)
            rows.append(row | {column: change.after[column] for column in altered})
    return snapshot.replacing(table, is_owners_row, rows)


def _owner_definitions(snapshot: Snapshot, table: str) -> pa.Table:
    """Return a table's definitions read from their own queue manager, not from a repository."""
    rows = snapshot.select(table, lambda col: col(c.OBSERVER) == DEFAULT_OBSERVER)
    return rows.filter(pc.invert(pc.ends_with(rows[c.SOURCE].fill_null(""), SHOWS_IT)))


def _has_all_objects(network: Network, table: str, qmgr: str) -> bool:
    """Return whether the snapshot has all queues, channels or topics of a queue manager."""
    if table == "queues":
        return network.has_all_queues(qmgr)
    subject = "CHANNEL" if table == _CHANNELS else "TOPIC"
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
    membership = _Membership(members, joined=members.keys() - _cluster_members(before).keys())
    # With `hosts`, `after` has caches of its own, which show who has asked for which names.
    with_caches = after if hosts else before

    updated = after
    for table in tables:
        owners = _owners_to_propagate(table, before, after, hosts, membership)
        if not owners:
            continue
        of_owners = _hosted_on(owners)
        rows = after.select(table, of_owners).to_pylist()
        old = _definitions_by_key(table, before.select(table, of_owners).to_pylist())
        new = _definitions_by_key(table, rows)
        updated_rows = list(_update_view_rows(table, rows, old, new))
        if table in _ASKED_FOR:
            present = {_view_key(table, row) for row in rows}
            learned = _new_view_rows(table, with_caches, old, new, membership)
            updated_rows += [row for row in learned if _view_key(table, row) not in present]
        updated = updated.replacing(table, of_owners, updated_rows)
    return updated


def _owners_to_propagate(
    table: str, before: Snapshot, after: Snapshot, hosts: set[str] | None, membership: _Membership
) -> set[str]:
    """Return the queue managers whose objects in a table the other members must learn again."""
    if hosts:
        owners = set(hosts)
    else:
        owners = {change.versions[0][c.QMGR] for change in changed_rows(before, after, [table])}
    # A new member learns the cluster's objects, and the cluster learns the member's.
    if membership.joined and table in _ASKED_FOR:
        clusters = {cluster for _, cluster in membership.joined}
        owners |= after.names(table, c.QMGR, lambda col: is_in(col(c.CLUSTER), clusters))
    return owners


def _hosted_on(qmgrs: set[str]) -> Condition:
    """Return a filter for the rows about these queue managers' objects, in any view."""
    return lambda col: is_in(col(c.QMGR), qmgrs)


def _update_view_rows(
    table: str, rows: list[Row], old: _Definitions, new: _Definitions
) -> Iterator[Row]:
    """Yield rows with cluster cache entries updated to the `new` definitions, or else dropped."""
    not_attributes = (*TABLES[table].keys, c.SOURCE, c.ALTERED)
    attributes = [column for column in TABLES[table].names if column not in not_attributes]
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
    table: str, with_caches: Snapshot, old: _Definitions, new: _Definitions, membership: _Membership
) -> Iterator[Row]:
    """Yield the cluster cache entries that queue managers would gain from a simulated change.

    Full repositories and interested members gain them. A member is interested if it has asked for
    the name. An object needs a row if it did not exist, or if its owner or the observer has just
    joined the cluster.
    """
    observers_by_cluster = defaultdict(list)
    for qmgr, cluster in membership.members:
        if qmgr in _observers(with_caches, table):
            observers_by_cluster[cluster].append(qmgr)
    name_column = _ASKED_FOR[table]
    asked = _names_asked_for(with_caches, table, new)

    for key, definition in new.items():
        owner = definition[c.QMGR]
        cluster = definition[c.CLUSTER]
        is_new = key not in old or (owner, cluster) in membership.joined
        for observer in observers_by_cluster[cluster]:
            is_full_repository = membership.members[observer, cluster]
            is_interested = name_column is None or (observer, definition[name_column]) in asked
            is_unknown_to_it = is_new or (observer, cluster) in membership.joined
            if observer != owner and (is_full_repository or is_interested) and is_unknown_to_it:
                yield definition | {c.OBSERVER: observer}


def _names_asked_for(
    snapshot: Snapshot, table: str, definitions: _Definitions
) -> set[tuple[str, str]]:
    """Return (observer, name) for each name of these definitions that a cluster cache holds."""
    name_column = _ASKED_FOR[table]
    if name_column is None:
        return set()
    names = {definition[name_column] for definition in definitions.values()}
    columns = (c.OBSERVER, name_column)
    return set(
        snapshot.distinct(
            table, columns, lambda col: _is_view(col) & is_in(col(name_column), names)
        )
    )


def _definitions_by_key(table: str, rows: list[Row]) -> _Definitions:
    """Map each MQ object's key to its definition, or else to its owner's DISPLAY row."""
    displayed = {_object_key(table, row): row for row in rows if row[c.OBSERVER] == row[c.QMGR]}
    defined = {_object_key(table, row): row for row in rows if row[c.OBSERVER] == DEFAULT_OBSERVER}
    return displayed | defined


def _view_key(table: str, row: Row) -> tuple[str, _Key]:
    """Return whose view a row is in, and the key of its object."""
    return row[c.OBSERVER], _object_key(table, row)


def _cluster_members(snapshot: Snapshot) -> _Members:
    """Map each (queue manager, cluster) to whether it is a full repository of that cluster."""
    members: _Members = {}
    columns = (c.QMGR, c.CLUSTER, c.QMTYPE)
    for qmgr, cluster, qmtype in snapshot.distinct(_CHANNELS, columns, lambda col: ~_is_view(col)):
        if cluster:
            members[qmgr, cluster] = members.get((qmgr, cluster)) or qmtype == QmType.REPOS
    return members


def _observers(snapshot: Snapshot, table: str) -> set[str]:
    """Return the queue managers whose cluster cache has rows in one of a snapshot's tables."""
    key = ("viewers", table)
    return snapshot.memo.get(key, lambda: snapshot.names(table, c.OBSERVER, _is_view))


def _is_view(col: Callable[[str], Any]) -> Any:  # noqa: ANN401
    """True for a row that one queue manager's cluster cache has about another's object."""
    return (col(c.OBSERVER) != DEFAULT_OBSERVER) & (col(c.OBSERVER) != col(c.QMGR))


def _object_key(table: str, row: Row) -> _Key:
    """Return the key of the MQ object in a row, whichever snapshot or DISPLAY it comes from."""
    return tuple(
        row[column] for column in TABLES[table].keys if column not in (c.SNAPSHOT_ID, c.OBSERVER)
    )


_KIND_AND_NAME_COLUMN: Final = {
    "cluster_channels": ("channel", c.CHANNEL),
    "queues": ("queue", c.QUEUE),
    "topics": ("topic", c.TOPIC),
    "subscriptions": ("sub", c.SUB_NAME),
}
_STATUS: Final = CHANNEL_STATUS.name
COMPARED_TABLES: Final = (*CONFIGURATION_TABLES, QUEUE_STATUS.name)
"""The tables in which a change must make a difference."""

NO_EFFECT: Final = (
    "the change has no effect: the snapshot already has these values. Check the values in "
    "the change, or choose another --snapshot"
)


@dataclass(frozen=True, slots=True)
class Sides:
    """A snapshot before and after a change.

    `commands` has, by queue manager, the MQSC that makes the change there, apart from scripts.
    """

    original: Snapshot
    changed: Snapshot
    commands: Mapping[str, Sequence[str]] = field(default_factory=dict)

    @property
    def down(self) -> frozenset[str]:
        """The queue managers that the change ends; nothing is put on them."""
        return self.changed.ended - self.original.ended

    @property
    def before(self) -> SnapshotFrames:
        """The configuration tables before the change, as DataFrames by name."""
        return configuration_tables(self.original, self.original.snapshot_id)

    @property
    def after(self) -> SnapshotFrames:
        """The configuration tables after the change, as DataFrames by name."""
        return configuration_tables(self.changed, self.changed.snapshot_id)


def apply_readings(
    snapshot: Snapshot, readings: Sequence[FileReading]
) -> tuple[Snapshot, list[Reject]]:
    """Apply parsed MQSC to a snapshot in memory; also return the commands that cannot be read."""
    start = _snapshot_with_defaults(snapshot)
    qmgrs = _qmgrs_in(readings)
    scope = {table: _owned_by(table, qmgrs) for table in CONTENT}
    changed, rejects = _merge_readings(start, readings, scope)
    return propagate_to_views(start, changed), rejects


def apply_displays(snapshot: Snapshot, readings: Sequence[FileReading]) -> Snapshot:
    """Return a snapshot after parsed DISPLAY output is added to it."""
    start = _snapshot_with_defaults(snapshot)
    changed, rejects = _ingest_readings(start, readings)
    if rejects:
        first = rejects[0]
        raise InputError(f"{first.file}:{first.line} cannot be read: {first.reason}")
    return propagate_to_views(start, changed)


def apply_operations(
    snapshot: Snapshot, operations: Sequence[Operation]
) -> tuple[Snapshot, set[tuple[str, str]]]:
    """Stop and start channels and queue managers in a copy of a snapshot.

    Also return (queue manager, channel) of the channels whose earlier connection has ended.
    """
    texts = build_change_texts(operations, outline_of(snapshot, operations), skips_unknown=True)
    if texts.of_qmgr:
        reading = parse_file("".join(texts.of_qmgr.values()), "what-if")
        snapshot, _ = _merge_readings(snapshot, [reading], _scope_of_texts(texts))
    changed = apply_status_changes(snapshot, texts.operations).ending(texts.down)
    stopped = {
        (change.qmgr, change.channel) for change in texts.operations if change.status != "RUNNING"
    }
    return changed, stopped | texts.started


def _scope_of_texts(texts: ChangeTexts) -> dict[str, Condition]:
    """Return, by table, a filter for the rows that ingesting some stops and starts can alter."""
    scope = {}
    if texts.defining:
        scope = {table: _owned_by(table, texts.defining) for table in CONTENT}
    # Stopping a channel has a text for every sender; these need only that channel's status.
    scope[_STATUS] = lambda col: (
        is_in(col(c.QMGR), texts.defining)
        | (is_in(col(c.QMGR), texts.of_qmgr) & is_in(col(c.CHANNEL), texts.channels))
    )
    return scope


def sides_from_snapshots(lake: TableSource, snapshot_id: str, other_id: str) -> Sides:
    """Return two stored snapshots as the before and after of a change.

    Raises:
        NothingHitError: they are the same snapshot, or have the same content.
    """
    if snapshot_id == other_id:
        raise NothingHitError(
            f"cannot compare snapshot {snapshot_id} with itself: choose a different baseline with "
            "--snapshot"
        )
    original = Snapshot.of(lake, snapshot_id)
    other = Snapshot.of(original.source, other_id)
    sides = Sides(original, with_current_views(original, other))
    if not sides_differ(sides):
        raise NothingHitError(NO_EFFECT)
    return sides


def configuration_tables(lake: TableSource, snapshot_id: str) -> SnapshotFrames:
    """Return a snapshot's MQ configuration tables as DataFrames, by name."""
    return {
        name: lake.read_or_empty(name, c.SNAPSHOT_ID, [snapshot_id])
        for name in CONFIGURATION_TABLES
    }


def _snapshot_with_defaults(snapshot: Snapshot) -> Snapshot:
    """Return a snapshot with MQ's defaults in the nulls that applying a change would overwrite."""

    def filled_tables() -> dict[str, pa.Table]:
        if all(
            snapshot.names(table, c.OBSERVER) <= {DEFAULT_OBSERVER} for table in TABLES_WITH_VIEWS
        ):
            return {}
        frames = with_defaults_filled(
            {table: snapshot.read_or_empty(table) for table in TABLES_WITH_VIEWS}
        )
        return {name: to_arrow(frame) for name, frame in frames.items()}

    for name, rows in snapshot.memo.get("defaults", filled_tables).items():
        snapshot = snapshot.replacing(name, every_row, rows)
    return snapshot


def _qmgrs_in(readings: Sequence[FileReading]) -> set[str]:
    return {qmgr for reading in readings for qmgr in reading.qmgrs}


def _ingest_readings(
    snapshot: Snapshot, readings: Sequence[FileReading]
) -> tuple[Snapshot, list[Reject]]:
    """Apply parsed MQSC files to a snapshot in memory, as `clwl ingest --base` would."""
    qmgrs = {member for qmgr in _qmgrs_in(readings) for member in snapshot.groups.members(qmgr)}
    # What a full repository displays can change the definitions of other queue managers.
    scope = {
        table: every_row if table in TABLES_WITH_VIEWS else _owned_by(table, qmgrs)
        for table in CONTENT
    }
    base = {table: snapshot.select(table, condition) for table, condition in scope.items()}
    content = read_snapshot(readings, snapshot.snapshot_id, base)
    for table, condition in scope.items():
        if not base[table].equals(content.tables[table]):
            snapshot = snapshot.replacing(table, condition, content.tables[table])
    return snapshot, content.rejects


_RowsByTable = dict[str, dict[Any, Row]]
"""Rows by their table, and then by their `row_key`."""


def _merge_readings(
    snapshot: Snapshot, readings: Sequence[FileReading], scope: Mapping[str, Condition]
) -> tuple[Snapshot, list[Reject]]:
    """Apply parsed commands or channel status to the rows in `scope`.

    That usually needs only ingest's step for one queue manager, which takes milliseconds.
    """
    if "queues" in scope and any(qmgr in snapshot.groups for qmgr in _qmgrs_in(readings)):
        return _ingest_readings(snapshot, readings)  # It reaches the group's other members.

    rows_in_scope = {
        table: snapshot.select(table, condition).drop_columns(c.SNAPSHOT_ID).to_pylist()
        for table, condition in scope.items()
    }
    before = _as_ingested(rows_in_scope)
    after, rejects = _apply_to_each_qmgr(snapshot, readings, rows_in_scope)
    if _needs_repositories(snapshot, before[_CHANNELS], after[_CHANNELS]):
        return _ingest_readings(snapshot, readings)
    for table, condition in scope.items():
        if after[table] != before[table]:
            rows = _with_displays_filled(table, after[table])
            snapshot = snapshot.replacing(table, condition, rows)
    return snapshot, rejects


def _as_ingested(tables: Mapping[str, list[Row]]) -> _RowsByTable:
    """Return stored rows as ingest's step gives them, before it completes an owner's DISPLAY."""
    by_table: _RowsByTable = defaultdict(dict)
    for table, rows in tables.items():
        for row in rows:
            displayed = as_displayed(table, row) if is_self_display(row) else row
            by_table[table][row_key(table, row)] = displayed
    return by_table


def _apply_to_each_qmgr(
    snapshot: Snapshot, readings: Sequence[FileReading], tables: Mapping[str, list[Row]]
) -> tuple[_RowsByTable, list[Reject]]:
    """Run ingest's step for each queue manager in `readings`, on its rows in `tables`."""
    rows_by_owner: dict[str, dict[str, list[Row]]] = defaultdict(lambda: defaultdict(list))
    for table, rows in tables.items():
        for row in rows:
            rows_by_owner[row_owner(row)][table].append(row)
    states = [state for reading in readings for state in reading.states]
    states_by_qmgr: dict[str, list[FileState]] = defaultdict(list)
    for state in states:
        states_by_qmgr[state.qmgr].append(state)
    cluster_tables = {
        table: snapshot.select(table) for table in ("topics", _CHANNELS) if table in tables
    }
    neighbours = Neighbours.of(cluster_tables, states)

    by_table: _RowsByTable = defaultdict(dict)
    rejects = [reject for reading in readings for reject in reading.rejects]
    for qmgr, own_states in states_by_qmgr.items():
        result = apply_qmgr_files(qmgr, own_states, rows_by_owner[qmgr], neighbours, merging=False)
        rejects += result.rejects
        for key, row in result.rows.items():
            table = key[0]
            by_table[table][key] = row
    return by_table, rejects


def _needs_repositories(
    snapshot: Snapshot, before: Mapping[Any, Row], after: Mapping[Any, Row]
) -> bool:
    """Return whether a redefined CLUSRCVR loses its SUSPEND value, which a DISPLAY may supply."""
    for key, row in after.items():
        if is_displayed(row) or row.get(c.SUSPENDED) is not None:
            continue
        is_redefined = key not in before or before[key][c.SUSPENDED] is not None
        if is_redefined:
            return snapshot.names(_CHANNELS, c.OBSERVER) != {DEFAULT_OBSERVER}
    return False


def _with_displays_filled(table: str, rows: Mapping[Any, Row]) -> list[Row]:
    """Return rows with gaps in owners' DISPLAY output filled from the objects' definitions."""
    filled = []
    for key, row in rows.items():
        if is_self_display(row):
            _table, _observer, *object_key = key
            definition = rows.get((table, DEFAULT_OBSERVER, *object_key), {})
            filled.append(fill_from_definition(table, row, definition))
        else:
            filled.append(row)
    return filled


def _owned_by(table: str, qmgrs: Collection[str]) -> Condition:
    """Return a filter for a snapshot table's rows that were ingested from these queue managers."""
    columns = TABLES[table].names
    if c.OBSERVER not in columns:
        return lambda col: is_in(col(c.QMGR), qmgrs)
    if c.QMGR not in columns:
        return lambda col: is_in(col(c.OBSERVER), qmgrs)
    return lambda col: (
        is_in(col(c.OBSERVER), qmgrs)
        | ((col(c.OBSERVER) == DEFAULT_OBSERVER) & is_in(col(c.QMGR), qmgrs))
    )


def outline_of(snapshot: Snapshot, changes: Sequence[Change]) -> SnapshotOutline:
    """Collect a snapshot's object names, and the status of the channels in `changes`."""
    outline = snapshot.memo.get("outline", lambda: _outline_objects(snapshot))
    channels = {change.channel for change in changes if isinstance(change, ChannelCommand)}
    qmgrs = {change.qmgr for change in changes if isinstance(change, QmgrDown | QmgrUp)}
    if qmgrs:
        channels |= snapshot.names(_CHANNELS, c.CHANNEL, lambda col: is_in(col(c.QMGR), qmgrs))

    senders: dict[SenderKey, SenderStatus] = {}
    receiving: dict[tuple[str, str], set[str]] = defaultdict(set)
    columns = (c.QMGR, c.CHANNEL, c.REMOTE_QMGR, c.STATUS, c.XMITQ, c.CHLTYPE)
    statuses = snapshot.distinct(_STATUS, columns, lambda col: is_in(col(c.CHANNEL), channels))
    for qmgr, channel, partner, status, xmitq, chltype in statuses:
        if chltype == ChannelType.CLUSSDR:
            senders[SenderKey(qmgr, channel, partner)] = SenderStatus(status or "", xmitq or "")
        else:
            receiving[qmgr, channel].add(partner or "")
    return replace(
        outline,
        senders=senders,
        receiving={key: frozenset(partners) for key, partners in receiving.items()},
    )


def _outline_objects(snapshot: Snapshot) -> SnapshotOutline:
    """List a snapshot's queue managers, object owners, clusters and message channels."""
    owners: dict[tuple[str, str], set[str]] = defaultdict(set)
    for table, (kind, column) in _KIND_AND_NAME_COLUMN.items():
        for qmgr, name in snapshot.distinct(table, (c.QMGR, column)):
            owners[kind, name].add(qmgr)
    clusters: dict[str, set[str]] = defaultdict(set)
    for qmgr, cluster in snapshot.distinct(_CHANNELS, (c.QMGR, c.CLUSTER)):
        if cluster:
            clusters[qmgr].add(cluster)
    ends = channel_ends(snapshot)
    get_disabled = snapshot.distinct("queues", (c.QMGR, c.QUEUE), lambda col: col(c.QGET) != "")
    return SnapshotOutline(
        qmgrs=snapshot.qmgrs() | snapshot.names("topics", c.QMGR) | {qmgr for qmgr, _ in ends},
        owners={key: frozenset(names) for key, names in owners.items()},
        clusters={qmgr: frozenset(names) for qmgr, names in clusters.items()},
        ends=ends,
        unreadable=frozenset(get_disabled),
    )


def sides_differ(sides: Sides) -> bool:
    """Return whether a change ends a queue manager or alters a row of the snapshot."""
    if sides.down:
        return True
    rows = changed_rows(sides.original, sides.changed, (*COMPARED_TABLES, DEFINITIONS.name))
    return any(not _is_fluctuation(row, sides.changed) for row in rows)


def _is_fluctuation(row: ChangedRow, snapshot: Snapshot) -> bool:
    """Return whether a changed row only shows normal drift in a queue's depth or writers.

    The queue must be neither empty nor full, both before and after.
    """
    if row.table != QUEUE_STATUS.name or not (row.before and row.after) or c.IPPROCS in row.columns:
        return False
    qmgr = row.after[c.QMGR]
    queue = row.after[c.QUEUE]
    limits = snapshot.distinct(
        "queues", (c.MAXDEPTH,), lambda col: (col(c.QMGR) == qmgr) & (col(c.QUEUE) == queue)
    )
    stated = [limit for (limit,) in limits if limit is not None]
    max_depth = int(min(stated, default=column_default("queues", c.MAXDEPTH)))
    return all(0 < (status[c.CURDEPTH] or 0) < max_depth for status in row.versions)
