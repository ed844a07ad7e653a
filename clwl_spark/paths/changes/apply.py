"""Apply a change to a snapshot in memory. The result is what ingesting the change would give.

Full repositories forward an owner's change at once to every member that has asked for the object's
name. So the rows of other queue managers' cluster caches (their views) follow the definitions.

Source: SEMANTICS P1, S2; Hughson's deck.
"""

from collections import defaultdict
from collections.abc import Callable, Collection, Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from functools import reduce
from operator import or_
from typing import Any, Final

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
    NothingHitError,
    Operation,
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
    beside = {x: _displays_with_definitions(x, tables[x]) for x in TABLES_WITH_VIEWS}
    probes = [
        rows.select(F.lit(x).alias(c.TABLE)).limit(1)
        for x in TABLES_WITH_VIEWS
        for rows in (
            beside[x].where(reduce(or_, map(_is_missing_from_display, TOPOLOGY_DEFAULTS[x]))),
            _sourceless_definitions_with_views(x, tables[x]),
        )
    ]
    names = {row[c.TABLE] for row in reduce(DataFrame.unionAll, probes).collect()}
    return {x: checkpoint(_fill_defaults(x, tables[x], beside[x])) for x in sorted(names)}


def _displays_with_definitions(table: str, rows: DataFrame) -> DataFrame:
    """Join a queue manager's DISPLAY rows of its own objects to the values in their definitions.

    Grain: one row per such DISPLAY row.
    """
    keys = [x for x in TABLES[table].keys if x != c.OBSERVER]
    attributes = (F.col(x).alias(_definition_column(x)) for x in TOPOLOGY_DEFAULTS[table])
    defined = rows.where(F.col(c.OBSERVER) == DEFAULT_OBSERVER).select(*keys, *attributes)
    return rows.where(_is_own_display()).join(defined, keys, "left")


def _sourceless_definitions_with_views(table: str, rows: DataFrame) -> DataFrame:
    """Select the MQ definitions whose nulls ingest would fill from a DISPLAY of a cluster cache.

    Only definitions that have no source file are selected.
    """
    keys = [x for x in TABLES[table].keys if x != c.OBSERVER]
    views = rows.where((F.col(c.OBSERVER) != DEFAULT_OBSERVER) & ~_is_own_display()).select(*keys)
    has_null = reduce(or_, (F.col(x).isNull() for x in TOPOLOGY_DEFAULTS[table]))
    return rows.where(_is_sourceless_definition() & has_null).join(views, keys, "left_semi")


def _fill_defaults(table: str, rows: DataFrame, displays: DataFrame) -> DataFrame:
    """Return a table of MQ objects with MQ's defaults in the nulls that ingest would overwrite.

    These are the nulls of definitions that have no source file, and those in a queue manager's
    DISPLAY of its own object where the definition sets the attribute.
    """
    defaults = {x: F.lit(default) for x, default in TOPOLOGY_DEFAULTS[table].items()}
    in_displays = {
        x: F.when(_is_missing_from_display(x), y).otherwise(F.col(x)) for x, y in defaults.items()
    }
    sourceless = {
        x: F.when(_is_sourceless_definition(), F.coalesce(x, y)).otherwise(F.col(x))
        for x, y in defaults.items()
    }
    displayed = displays.withColumns(in_displays).select(*rows.columns)
    return rows.where(~_is_own_display()).withColumns(sourceless).unionAll(displayed)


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
_Members = dict[tuple[str, str], bool]
"""(queue manager, cluster) -> whether it is a full repository of the cluster."""


def tables_with_views(snapshot: Snapshot) -> list[str]:
    """Return the names of a snapshot's channel, queue and topic tables that have DISPLAY rows."""
    return [x for x in _ASKED_FOR if snapshot.names(x, c.OBSERVER) - {DEFAULT_OBSERVER}]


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
    network, hosts = Network(after), set[str]()
    for table in tables_with_views(after):
        comparison, rows = effective_values(table), []
        old, new = [x[table] for x in stated] or [
            _owner_definitions(x, table) for x in (before, after)
        ]
        pairs = {
            _object_key(table, row): (was, now)
            for was, now in comparison.pairs(old, new)
            if (row := was or now)
            and (now or stated or _has_all_objects(network, table, row[c.QMGR]))
        }
        owners = {x[c.QMGR] for pair in pairs.values() for x in pair if x}
        hosts |= owners

        def owned(col: Callable[[str], Any], owners: set[str] = owners) -> Any:  # noqa: ANN401
            return is_in(col(c.QMGR), owners) & ~_is_view(col)

        for row in after.select(table, owned).to_pylist():
            was, now = pairs.get(_object_key(table, row), (row, row))
            if now:
                rows.append(row | {x: now[x] for x in comparison.differing(was or now, now)})
        after = after.replacing(table, owned, rows) if owners else after
    return propagate_to_views(before, after, hosts) if hosts else after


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
    tables = [x for x in _VIEWED if _observers(before, x) or (hosts and _observers(after, x))]
    if not tables:
        return after
    members = _cluster_members(after)
    joined = members.keys() - _cluster_members(before).keys()
    clusters = {cluster for _, cluster in joined}
    updated = after
    for table in tables:
        changes = changed_rows(before, after, [table])
        owners = {*(hosts or (x.versions[0][c.QMGR] for x in changes))}
        # A new member learns the cluster's objects, and the cluster learns the member's.
        if joined and table in _ASKED_FOR:
            owners |= after.names(table, c.QMGR, lambda col: is_in(col(c.CLUSTER), clusters))
        if not owners:
            continue

        def owned(col: Callable[[str], Any], owners: set[str] = owners) -> Any:  # noqa: ANN401
            return is_in(col(c.QMGR), owners)

        rows = after.select(table, owned).to_pylist()
        old = _definitions_by_key(table, before.select(table, owned).to_pylist())
        new = _definitions_by_key(table, rows)
        views = {(x[c.OBSERVER], _object_key(table, x)) for x in rows}
        rows = [*_update_view_rows(table, rows, old, new)]
        if table in _ASKED_FOR:
            news = _new_view_rows(table, after if hosts else before, (old, new), members, joined)
            rows += [x for x in news if (x[c.OBSERVER], _object_key(table, x)) not in views]
        updated = updated.replacing(table, owned, rows)
    return updated


def _update_view_rows(
    table: str, rows: list[Row], old: dict[_Key, Row], new: dict[_Key, Row]
) -> Iterator[Row]:
    """Yield rows with cluster cache entries updated to the `new` definitions, or else dropped."""
    attributes = [
        x for x in TABLES[table].names if x not in (*TABLES[table].keys, c.SOURCE, c.ALTERED)
    ]
    for row in rows:
        key = _object_key(table, row)
        if row[c.OBSERVER] in (DEFAULT_OBSERVER, row[c.QMGR]) or key not in old:
            yield row
        elif key in new:
            changed = {x: new[key][x] for x in attributes if new[key][x] != old[key][x]}
            # An update carries the whole definition, as far as it is known.
            stated = (x for x in attributes if new[key][x] is not None and x not in _NOT_DEFINED)
            yield row | {x: new[key][x] for x in stated} | changed if changed else row


def _new_view_rows(
    table: str,
    before: Snapshot,
    definitions: tuple[dict[_Key, Row], dict[_Key, Row]],
    members: _Members,
    joined: set[tuple[str, str]],
) -> Iterator[Row]:
    """Yield the cluster cache entries that queue managers would gain from a simulated change.

    Full repositories and interested members gain them. A member is interested if it has asked for
    the name. An object needs a row if it did not exist, or if its owner or the observer has just
    joined the cluster.
    """
    (old, new), asked_for = definitions, _ASKED_FOR[table]
    observers = defaultdict(list)
    for (qmgr, cluster), is_full in members.items():
        if qmgr in _observers(before, table):
            observers[cluster].append((qmgr, is_full))
    asked = set()
    if asked_for is not None:
        names = {x[asked_for] for x in new.values()}
        columns = (c.OBSERVER, asked_for)
        asked = set(
            before.distinct(
                table, columns, lambda col: _is_view(col) & is_in(col(asked_for), names)
            )
        )
    for key, row in new.items():
        cluster = row[c.CLUSTER]
        is_new = key not in old or (row[c.QMGR], cluster) in joined
        for observer, is_full in observers[cluster]:
            wants = is_full or asked_for is None or (observer, row[asked_for]) in asked
            if wants and observer != row[c.QMGR] and (is_new or (observer, cluster) in joined):
                yield {**row, c.OBSERVER: observer}


def _definitions_by_key(table: str, rows: list[Row]) -> dict[_Key, Row]:
    """Map each MQ object's key to its definition, or else to its owner's DISPLAY row."""
    displayed = {_object_key(table, x): x for x in rows if x[c.OBSERVER] == x[c.QMGR]}
    return displayed | {_object_key(table, x): x for x in rows if x[c.OBSERVER] == DEFAULT_OBSERVER}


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
    return tuple(row[x] for x in TABLES[table].keys if x not in (c.SNAPSHOT_ID, c.OBSERVER))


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
    start, qmgrs = _snapshot_with_defaults(snapshot), {y for x in readings for y in x.qmgrs}
    changed, rejects = _merge_readings(start, readings, {x: _owned_by(x, qmgrs) for x in CONTENT})
    return propagate_to_views(start, changed), rejects


def apply_displays(snapshot: Snapshot, readings: Sequence[FileReading]) -> Snapshot:
    """Return a snapshot after parsed DISPLAY output is added to it."""
    start = _snapshot_with_defaults(snapshot)
    changed, rejects = _ingest_readings(start, readings)
    for x in rejects:
        raise InputError(f"{x.file}:{x.line} cannot be read: {x.reason}")
    return propagate_to_views(start, changed)


def apply_operations(
    snapshot: Snapshot, operations: Sequence[Operation]
) -> tuple[Snapshot, set[tuple[str, str]]]:
    """Stop and start channels and queue managers in a copy of a snapshot.

    Also return (queue manager, channel) of the channels whose earlier connection has ended.
    """
    texts = build_change_texts(operations, outline_of(snapshot, operations), skips_unknown=True)
    if texts.of_qmgr:
        # Stopping a channel has a text for every sender; these need only that channel's status.
        scope = {x: _owned_by(x, texts.defining) for x in CONTENT if texts.defining}
        scope[_STATUS] = lambda col: (
            is_in(col(c.QMGR), texts.defining)
            | is_in(col(c.QMGR), texts.of_qmgr) & is_in(col(c.CHANNEL), texts.channels)
        )
        reading = parse_file("".join(texts.of_qmgr.values()), "what-if")
        snapshot, _ = _merge_readings(snapshot, [reading], scope)
    stopped = {(x.qmgr, x.channel) for x in texts.operations if x.status != "RUNNING"}
    changed = apply_status_changes(snapshot, texts.operations).ending(texts.down)
    return changed, stopped | texts.started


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

    def tables() -> dict[str, pa.Table]:
        if all(snapshot.names(x, c.OBSERVER) <= {DEFAULT_OBSERVER} for x in TABLES_WITH_VIEWS):
            return {}
        frames = with_defaults_filled({x: snapshot.read_or_empty(x) for x in TABLES_WITH_VIEWS})
        return {name: to_arrow(frame) for name, frame in frames.items()}

    for name, rows in snapshot.memo.get("defaults", tables).items():
        snapshot = snapshot.replacing(name, every_row, rows)
    return snapshot


def _ingest_readings(
    snapshot: Snapshot, readings: Sequence[FileReading]
) -> tuple[Snapshot, list[Reject]]:
    """Apply parsed MQSC files to a snapshot in memory, as `clwl ingest --base` would."""
    qmgrs = {y for x in readings for name in x.qmgrs for y in snapshot.groups.members(name)}
    # What a full repository displays can change the definitions of other queue managers.
    scope = {x: every_row if x in TABLES_WITH_VIEWS else _owned_by(x, qmgrs) for x in CONTENT}
    base = {table: snapshot.select(table, rows) for table, rows in scope.items()}
    content = read_snapshot(readings, snapshot.snapshot_id, base)
    for table, rows in scope.items():
        if not base[table].equals(content.tables[table]):
            snapshot = snapshot.replacing(table, rows, content.tables[table])
    return snapshot, content.rejects


def _merge_readings(
    snapshot: Snapshot, readings: Sequence[FileReading], scope: Mapping[str, Condition]
) -> tuple[Snapshot, list[Reject]]:
    """Apply parsed commands or channel status to the rows in `scope`.

    That usually needs only ingest's step for one queue manager, which takes milliseconds.
    """
    if "queues" in scope and any(y in snapshot.groups for x in readings for y in x.qmgrs):
        return _ingest_readings(snapshot, readings)  # It reaches the group's other members.
    states: dict[str, list[FileState]] = defaultdict(list)
    for state in (y for x in readings for y in x.states):
        states[state.qmgr].append(state)
    earlier: dict[str, dict[str, list[Row]]] = defaultdict(lambda: defaultdict(list))
    before: dict[str, dict[Any, Row]] = defaultdict(dict)
    for table, condition in scope.items():
        for row in snapshot.select(table, condition).drop_columns(c.SNAPSHOT_ID).to_pylist():
            earlier[row_owner(row)][table].append(row)
            before[table][row_key(table, row)] = (
                as_displayed(table, row) if is_self_display(row) else row
            )
    after: dict[str, dict[Any, Row]] = defaultdict(dict)
    rejects = [y for x in readings for y in x.rejects]
    neighbours = Neighbours.of(
        {x: snapshot.select(x) for x in ("topics", _CHANNELS) if x in scope},
        (y for x in readings for y in x.states),
    )
    for qmgr, qmgr_states in states.items():
        settled = apply_qmgr_files(qmgr, qmgr_states, earlier[qmgr], neighbours, merging=False)
        rejects += settled.rejects
        for key, row in settled.rows.items():
            after[key[0]][key] = row
    if _needs_repositories(snapshot, before[_CHANNELS], after[_CHANNELS]):
        return _ingest_readings(snapshot, readings)
    for table, condition in scope.items():
        if after[table] != before[table]:
            rows = _with_displays_filled(table, after[table])
            snapshot = snapshot.replacing(table, condition, rows)
    return snapshot, rejects


def _needs_repositories(
    snapshot: Snapshot, before: Mapping[Any, Row], after: Mapping[Any, Row]
) -> bool:
    """Return whether a redefined CLUSRCVR loses its SUSPEND value, which a DISPLAY may supply."""
    is_redefined = any(
        row.get(c.SUSPENDED) is None and (key not in before or before[key][c.SUSPENDED] is not None)
        for key, row in after.items()
        if not is_displayed(row)
    )
    return is_redefined and snapshot.names("cluster_channels", c.OBSERVER) != {DEFAULT_OBSERVER}


def _with_displays_filled(table: str, rows: Mapping[Any, Row]) -> list[Row]:
    """Return rows with gaps in owners' DISPLAY output filled from the objects' definitions."""
    return [
        fill_from_definition(table, row, rows.get((table, DEFAULT_OBSERVER, *key[2:]), {}))
        if is_self_display(row)
        else row
        for key, row in rows.items()
    ]


def _owned_by(table: str, qmgrs: Collection[str]) -> Condition:
    """Return a filter for a snapshot table's rows that were ingested from these queue managers."""
    columns = [x for x in (c.OBSERVER, c.QMGR) if x in TABLES[table].names]
    if len(columns) == 1:
        return lambda col: is_in(col(columns[0]), qmgrs)
    return lambda col: (
        is_in(col(c.OBSERVER), qmgrs)
        | (col(c.OBSERVER) == DEFAULT_OBSERVER) & is_in(col(c.QMGR), qmgrs)
    )


def outline_of(snapshot: Snapshot, changes: Sequence[Change]) -> SnapshotOutline:
    """Collect a snapshot's object names, and the status of the channels in `changes`."""
    outline = snapshot.memo.get("outline", lambda: _outline_objects(snapshot))
    channels = {x.channel for x in changes if isinstance(x, ChannelCommand)}
    if down := {x.qmgr for x in changes if isinstance(x, QmgrDown | QmgrUp)}:
        channels |= snapshot.names(
            "cluster_channels", c.CHANNEL, lambda col: is_in(col(c.QMGR), down)
        )
    senders: dict[tuple[str, str, str], tuple[str, str]] = {}
    receiving: dict[tuple[str, str], set[str]] = defaultdict(set)
    columns = (c.QMGR, c.CHANNEL, c.REMOTE_QMGR, c.STATUS, c.XMITQ, c.CHLTYPE)
    statuses = snapshot.distinct(_STATUS, columns, lambda col: is_in(col(c.CHANNEL), channels))
    for qmgr, channel, other, status, xmitq, chltype in statuses:
        if chltype == ChannelType.CLUSSDR:
            senders[qmgr, channel, other] = (status or "", xmitq or "")
        else:
            receiving[qmgr, channel].add(other or "")
    return replace(
        outline,
        senders=senders,
        receiving={key: frozenset(names) for key, names in receiving.items()},
    )


def _outline_objects(snapshot: Snapshot) -> SnapshotOutline:
    """List a snapshot's queue managers, object owners, clusters and message channels."""
    owners: dict[tuple[str, str], set[str]] = defaultdict(set)
    for table, (kind, column) in _KIND_AND_NAME_COLUMN.items():
        for qmgr, name in snapshot.distinct(table, (c.QMGR, column)):
            owners[kind, name].add(qmgr)
    clusters: dict[str, set[str]] = defaultdict(set)
    for qmgr, cluster in snapshot.distinct("cluster_channels", (c.QMGR, c.CLUSTER)):
        if cluster:
            clusters[qmgr].add(cluster)
    return SnapshotOutline(
        snapshot.qmgrs()
        | snapshot.names("topics", c.QMGR)
        | {x for x, _ in channel_ends(snapshot)},
        {key: frozenset(names) for key, names in owners.items()},
        {qmgr: frozenset(names) for qmgr, names in clusters.items()},
        ends=channel_ends(snapshot),
        unreadable=frozenset(
            snapshot.distinct("queues", (c.QMGR, c.QUEUE), lambda col: col(c.QGET) != "")
        ),
    )


def sides_differ(sides: Sides) -> bool:
    """Return whether a change ends a queue manager or alters a row of the snapshot."""
    rows = changed_rows(sides.original, sides.changed, (*COMPARED_TABLES, DEFINITIONS.name))
    return bool(sides.down) or not all(_is_fluctuation(x, sides.changed) for x in rows)


def _is_fluctuation(row: ChangedRow, snapshot: Snapshot) -> bool:
    """Return whether a changed row only shows normal drift in a queue's depth or writers.

    The queue must be neither empty nor full, both before and after.
    """
    if row.table != QUEUE_STATUS.name or not (row.before and row.after) or c.IPPROCS in row.columns:
        return False
    qmgr, queue = row.after[c.QMGR], row.after[c.QUEUE]
    limits = snapshot.distinct(
        "queues", (c.MAXDEPTH,), lambda col: (col(c.QMGR) == qmgr) & (col(c.QUEUE) == queue)
    )
    limit = min(
        (x for (x,) in limits if x is not None), default=column_default("queues", c.MAXDEPTH)
    )
    return all(0 < (x[c.CURDEPTH] or 0) < int(limit) for x in row.versions)
