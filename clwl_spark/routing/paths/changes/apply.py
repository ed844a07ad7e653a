"""Apply a change to a snapshot in memory. The result is what ingesting the change would give.

Source: SEMANTICS P1, S2.
"""

from collections import defaultdict
from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass, field, replace
from operator import attrgetter
from typing import Any, Final

from clwl_spark.errors import InputError
from clwl_spark.mq.attributes import column_default
from clwl_spark.mq.read.records import Reject
from clwl_spark.mq.read.texts import FileReading, parse_file
from clwl_spark.mq.vocabulary import ChannelType
from clwl_spark.routing.paths.changes.cluster_caches import propagate_to_views, with_current_views
from clwl_spark.routing.paths.changes.defaults import SnapshotFrames, snapshot_with_defaults
from clwl_spark.routing.paths.changes.operations import (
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
from clwl_spark.routing.paths.changes.parser import Change, ChannelCommand, QmgrDown, QmgrUp
from clwl_spark.routing.paths.changes.rows import ChangedRow, changed_rows
from clwl_spark.routing.paths.network import one_of
from clwl_spark.rows import Row, group_by
from clwl_spark.snapshots.comparison import CONFIGURATION_TABLES, CONTENT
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
from clwl_spark.snapshots.views import DEFAULT_OBSERVER
from clwl_spark.tables import CHANNEL_STATUS, CLUSTER_CHANNELS, DEFINITIONS, QUEUE_STATUS, TABLES
from clwl_spark.tables import columns as c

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
        return configuration_tables(self.original, self.original.snapshot_id)

    @property
    def after(self) -> SnapshotFrames:
        return configuration_tables(self.changed, self.changed.snapshot_id)


def apply_readings(
    snapshot: Snapshot, readings: Sequence[FileReading]
) -> tuple[Snapshot, list[Reject]]:
    """Apply parsed MQSC to a snapshot in memory; also return the commands that cannot be read."""
    start = snapshot_with_defaults(snapshot)
    changed, rejects = _merge_readings(start, readings, _scope_of_qmgrs(_qmgrs_in(readings)))
    return propagate_to_views(start, changed), rejects


def apply_displays(snapshot: Snapshot, readings: Sequence[FileReading]) -> Snapshot:
    """Return a snapshot after parsed DISPLAY output is added to it."""
    start = snapshot_with_defaults(snapshot)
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
    if text := "".join(texts.of_qmgr.values()):
        reading = parse_file(text, "what-if")
        snapshot, _ = _merge_readings(snapshot, [reading], _scope_of_texts(texts))
    changed = apply_status_changes(snapshot, texts.operations).ending(frozenset(texts.down))
    stopped = {
        (change.qmgr, change.channel) for change in texts.operations if change.status != "RUNNING"
    }
    return changed, stopped | texts.started


def _scope_of_qmgrs(qmgrs: Collection[str]) -> dict[str, Condition]:
    return {table: _owned_by(table, qmgrs) for table in CONTENT}


def _scope_of_texts(texts: ChangeTexts) -> dict[str, Condition]:
    """Return, by table, a filter for the rows that ingesting some stops and starts can alter."""
    scope = _scope_of_qmgrs(texts.lines) if texts.lines else {}
    # Stopping a channel has a text for every sender; these need only that channel's status.
    channels = {channel for shown in texts.shown.values() for channel, _, _ in shown}
    scope[_STATUS] = lambda col: (
        is_in(col(c.QMGR), texts.lines)
        | (is_in(col(c.QMGR), texts.shown) & is_in(col(c.CHANNEL), channels))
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


def _qmgrs_in(readings: Sequence[FileReading]) -> set[str]:
    return {qmgr for reading in readings for qmgr in reading.qmgrs}


def _ingest_readings(
    snapshot: Snapshot, readings: Sequence[FileReading]
) -> tuple[Snapshot, list[Reject]]:
    qmgrs = {member for qmgr in _qmgrs_in(readings) for member in snapshot.groups.members(qmgr)}
    # What a full repository displays can change the definitions of other queue managers.
    scope = _scope_of_qmgrs(qmgrs) | dict.fromkeys(TABLES_WITH_VIEWS, every_row)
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
    # Usually this needs only ingest's step for one queue manager, which takes milliseconds.
    if "queues" in scope and any(qmgr in snapshot.groups for qmgr in _qmgrs_in(readings)):
        return _ingest_readings(snapshot, readings)  # It reaches the group's other members.

    rows_in_scope = {
        table: snapshot.select(table, condition).drop_columns(c.SNAPSHOT_ID).to_pylist()
        for table, condition in scope.items()
    }
    # These are the stored rows as ingest gives them, before it completes an owner's DISPLAY.
    before: _RowsByTable = defaultdict(dict)
    for table, rows in rows_in_scope.items():
        for row in rows:
            displayed = as_displayed(table, row) if is_self_display(row) else row
            before[table][row_key(table, row)] = displayed
    after, rejects = _apply_to_each_qmgr(snapshot, readings, rows_in_scope)
    if _needs_repositories(snapshot, before[CLUSTER_CHANNELS.name], after[CLUSTER_CHANNELS.name]):
        return _ingest_readings(snapshot, readings)
    for table, condition in scope.items():
        if after[table] != before[table]:
            filled = [_filled(key, after[table]) for key in after[table]]
            snapshot = snapshot.replacing(table, condition, filled)
    return snapshot, rejects


def _filled(key: tuple[Any, ...], rows: Mapping[Any, Row]) -> Row:
    """Return a row. What an owner's DISPLAY omits is filled from the object's definition."""
    row = rows[key]
    if not is_self_display(row):
        return row
    table, _observer, *object_key = key
    return fill_from_definition(table, row, rows.get((table, DEFAULT_OBSERVER, *object_key), {}))


def _apply_to_each_qmgr(
    snapshot: Snapshot, readings: Sequence[FileReading], tables: Mapping[str, list[Row]]
) -> tuple[_RowsByTable, list[Reject]]:
    rows_by_owner: dict[str, dict[str, list[Row]]] = defaultdict(lambda: defaultdict(list))
    for table, rows in tables.items():
        for row in rows:
            rows_by_owner[row_owner(row)][table].append(row)
    states = [state for reading in readings for state in reading.states]
    cluster_tables = {
        table: snapshot.select(table)
        for table in ("topics", CLUSTER_CHANNELS.name)
        if table in tables
    }
    neighbours = Neighbours.of(cluster_tables, states)

    by_table: _RowsByTable = defaultdict(dict)
    rejects = [reject for reading in readings for reject in reading.rejects]
    for qmgr, own_states in group_by(states, attrgetter("qmgr")).items():
        result = apply_qmgr_files(qmgr, own_states, rows_by_owner[qmgr], neighbours, merging=False)
        rejects += result.rejects
        for key, row in result.rows.items():
            by_table[key.table][key] = row
    return by_table, rejects


def _needs_repositories(
    snapshot: Snapshot, before: Mapping[Any, Row], after: Mapping[Any, Row]
) -> bool:
    """Return whether a redefined CLUSRCVR loses its SUSPEND value, which a DISPLAY may supply."""
    is_redefined = any(
        key not in before or before[key][c.SUSPENDED] is not None
        for key, row in after.items()
        if not is_displayed(row) and row.get(c.SUSPENDED) is None
    )
    return is_redefined and snapshot.names(CLUSTER_CHANNELS.name, c.OBSERVER) != {DEFAULT_OBSERVER}


def _owned_by(table: str, qmgrs: Collection[str]) -> Condition:
    columns = TABLES[table].names
    if c.OBSERVER not in columns:
        return one_of(c.QMGR, qmgrs)
    if c.QMGR not in columns:
        return one_of(c.OBSERVER, qmgrs)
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
        channels |= snapshot.names(CLUSTER_CHANNELS.name, c.CHANNEL, one_of(c.QMGR, qmgrs))

    senders: dict[SenderKey, SenderStatus] = {}
    receiving: dict[tuple[str, str], set[str]] = defaultdict(set)
    columns = (c.QMGR, c.CHANNEL, c.REMOTE_QMGR, c.STATUS, c.XMITQ, c.CHLTYPE)
    statuses = snapshot.distinct(_STATUS, columns, one_of(c.CHANNEL, channels))
    for qmgr, channel, partner, status, xmitq, chltype in statuses:
        if chltype == ChannelType.CLUSSDR:
            senders[SenderKey(qmgr, channel, partner)] = SenderStatus(status or "", xmitq or "")
        else:
            receiving[qmgr, channel].add(partner or "")
    return replace(outline, senders=senders, receiving=dict(receiving))


def _outline_objects(snapshot: Snapshot) -> SnapshotOutline:
    owners: dict[tuple[str, str], set[str]] = defaultdict(set)
    for table, (kind, column) in _KIND_AND_NAME_COLUMN.items():
        for qmgr, name in snapshot.distinct(table, (c.QMGR, column)):
            owners[kind, name].add(qmgr)
    clusters: dict[str, set[str]] = defaultdict(set)
    channel_clusters: dict[tuple[str, str], set[str]] = defaultdict(set)
    receivers = snapshot.distinct(CLUSTER_CHANNELS.name, (c.QMGR, c.CHANNEL, c.CLUSTER))
    for qmgr, channel, cluster in receivers:
        if cluster:
            clusters[qmgr].add(cluster)
            channel_clusters[qmgr, channel].add(cluster)
    ends = channel_ends(snapshot)
    get_disabled = snapshot.distinct("queues", (c.QMGR, c.QUEUE), lambda col: col(c.QGET) != "")
    return SnapshotOutline(
        qmgrs=snapshot.qmgrs() | snapshot.names("topics", c.QMGR) | {qmgr for qmgr, _ in ends},
        owners={key: frozenset(names) for key, names in owners.items()},
        clusters=dict(clusters),
        ends=ends,
        unreadable=frozenset(get_disabled),
        channel_clusters=dict(channel_clusters),
    )


def sides_differ(sides: Sides) -> bool:
    """Return whether a change ends a queue manager or alters a row of the snapshot."""
    if sides.down:
        return True
    rows = changed_rows(sides.original, sides.changed, (*COMPARED_TABLES, DEFINITIONS.name))
    return any(not _is_fluctuation(row, sides.changed) for row in rows)


def _is_fluctuation(row: ChangedRow, snapshot: Snapshot) -> bool:
    """Return whether a queue's depth or writers only drift, and it is never empty or full."""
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
