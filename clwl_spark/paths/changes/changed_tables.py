"""Apply a change to a snapshot in memory. The result is what ingesting the change would give."""

from collections import defaultdict
from collections.abc import Callable, Collection, Mapping, Sequence
from dataclasses import dataclass, field, replace
from pathlib import Path
from typing import Any, Final

import pyarrow as pa
from pyspark.sql import DataFrame

from clwl_spark.errors import InputError
from clwl_spark.logs import ignore_progress
from clwl_spark.mq.attributes import default_of
from clwl_spark.mq.read.records import Reject, TextState
from clwl_spark.mq.read.texts import FileReading, read_states
from clwl_spark.mq.vocabulary import ChannelType, QueueType
from clwl_spark.paths.changes.change_mqsc import (
    ChangeTexts,
    Instance,
    NothingHitError,
    SnapshotOutline,
    channel_command,
    texts_of,
)
from clwl_spark.paths.changes.change_parser import (
    Change,
    ChannelState,
    ConsumerChange,
    DefinitionChange,
    OtherCommand,
    QmgrDown,
    QmgrUp,
)
from clwl_spark.paths.changes.differences import ChangedRow, changed_rows
from clwl_spark.paths.changes.message_channels import channel_ends, operated
from clwl_spark.paths.changes.null_defaults import with_defaults_filled
from clwl_spark.paths.changes.repository_updates import passed_on, with_current_views
from clwl_spark.paths.changes.script_channels import channel_states, is_known
from clwl_spark.snapshots.in_memory import read_snapshot
from clwl_spark.snapshots.input_files import Sources, definitions_in, read_here
from clwl_spark.snapshots.inspection import CONTENT, STATE
from clwl_spark.snapshots.own_display import (
    TABLES_DISPLAYED,
    as_displayed,
    filled,
    is_displayed,
    is_own,
    key_of,
)
from clwl_spark.snapshots.qmgr_update import Neighbours, settle
from clwl_spark.snapshots.row_owners import owner
from clwl_spark.snapshots.snapshot import Condition, Row, Snapshot, among, every_row
from clwl_spark.snapshots.table_source import TableSource
from clwl_spark.snapshots.views import EVERYBODY
from clwl_spark.spark.frames import to_arrow
from clwl_spark.tables import CHANNEL_STATUS, DEFINITIONS, QUEUE_STATUS, TABLES
from clwl_spark.tables import columns as c

_SHOWN: Final = 3
_NAMED: Final = {
    "cluster_channels": ("channel", c.CHANNEL),
    "queues": ("queue", c.QUEUE),
    "topics": ("topic", c.TOPIC),
    "subscriptions": ("sub", c.SUB_NAME),
}
_STATUS: Final = CHANNEL_STATUS.name
COMPARED: Final = (*STATE, QUEUE_STATUS.name)
"""The tables in which a change must make a difference."""

_OnRejects = Callable[[Sequence[Reject]], None]
Tables = Mapping[str, DataFrame]


@dataclass(frozen=True, slots=True)
class Sides:
    """A snapshot before and after a change.

    Attributes:
        original: the snapshot as it is.
        changed: the snapshot after the change.
        commands: queue manager -> the MQSC that makes the change there, apart from scripts.
    """

    original: Snapshot
    changed: Snapshot
    commands: Mapping[str, Sequence[str]] = field(default_factory=dict)

    @property
    def down(self) -> frozenset[str]:
        """The queue managers that the change ends; nothing is put on them."""
        return self.changed.ended - self.original.ended

    @property
    def before(self) -> Tables:
        """The tables of `original`."""
        return tables_of(self.original, self.original.snapshot_id)

    @property
    def after(self) -> Tables:
        """The tables of `changed`."""
        return tables_of(self.changed, self.changed.snapshot_id)


def changed_by_words(
    lake: TableSource,
    snapshot_id: str,
    changes: Sequence[Change],
    scripts: Sequence[Path] = (),
    *,
    qmgrs: Mapping[str, str] | None = None,
    acts: bool = False,
) -> Sides:
    """Apply scripts and then commands to a snapshot.

    Args:
        lake: where the snapshot is.
        snapshot_id: the snapshot.
        changes: in order.
        scripts: MQSC files.
        qmgrs: by file name, the queue manager of a script that does not name one.
        acts: there are commands, such as STOP LISTENER, that need not change any row.

    Raises:
        NothingHitError: a change names an unknown object, or nothing would change.
        InputError: MQ would reject a command.
        IngestError: a script names no queue manager.
    """
    original = Snapshot.of(lake, snapshot_id)

    def parse(text: str, file: str, observer: str | None) -> FileReading:
        return read_states(text, file, (qmgrs or {}).get(file, observer))

    readings = (
        read_here(replace(definitions_in(scripts), parse=parse), ignore_progress) if scripts else []
    )
    changes = [_of_client_channel(original, x) or x for x in changes]
    sides = _sides(original, readings, changes, _refuse)
    return sides if acts or any(isinstance(x, OtherCommand) for x in changes) else _checked(sides)


def _of_client_channel(snapshot: Snapshot, change: Change) -> OtherCommand | None:
    """Return the STOP or START of a SVRCONN, whose status no table holds, as a plain command."""
    if isinstance(change, ChannelState):
        rows = snapshot.lookup(DEFINITIONS, c.OBJECT, [change.channel])
        if any((x[c.QMGR], x[c.SUBTYPE]) == (change.on, "SVRCONN") for x in rows):
            return OtherCommand(change.words, channel_command(change), change.on)
    return None


def apply_readings(
    snapshot: Snapshot, readings: Sequence[FileReading]
) -> tuple[Snapshot, list[Reject]]:
    """Apply scripts as far as MQ would, and also return the commands that it would reject."""
    rejects: list[Reject] = []
    return _sides(snapshot, readings, (), rejects.extend).changed, rejects


def _sides(
    original: Snapshot,
    scripts: Sequence[FileReading],
    changes: Sequence[Change],
    on_rejects: _OnRejects,
) -> Sides:
    start, states = _with_defaults(original), [*channel_states(scripts)]
    # Commands come after the scripts. Ingested together with them, they would contradict them.
    base = _ingested(start, scripts, on_rejects) if scripts else start
    if not states and not changes:
        return Sides(original, passed_on(start, base))
    outline = _outline_for(base, [*states, *changes])
    texts = texts_of([*(x for x in states if is_known(x, outline)), *changes], outline)
    changed = operated(passed_on(start, _applied(base, texts)), texts.operations)
    return Sides(
        original, _with_consumers(changed, texts.consumers).ending(texts.down), texts.commands
    )


def changed_to(lake: TableSource, snapshot_id: str, other_id: str) -> Sides:
    """Take two snapshots as the sides of a change.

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
    return _checked(Sides(original, with_current_views(original, other)))


def tables_of(lake: TableSource, snapshot_id: str) -> Tables:
    """Return the tables that describe a snapshot's configuration."""
    return {name: lake.read_or_empty(name, c.SNAPSHOT_ID, [snapshot_id]) for name in STATE}


def _with_defaults(snapshot: Snapshot) -> Snapshot:
    """Fill in the nulls that applying a change would otherwise give other values."""

    def tables() -> dict[str, pa.Table]:
        if all(snapshot.names(x, c.OBSERVER) <= {EVERYBODY} for x in TABLES_DISPLAYED):
            return {}
        frames = with_defaults_filled({x: snapshot.read_or_empty(x) for x in TABLES_DISPLAYED})
        return {name: to_arrow(frame) for name, frame in frames.items()}

    for name, rows in snapshot.memo.get("defaults", tables).items():
        snapshot = snapshot.replacing(name, every_row, rows)
    return snapshot


def _ingested(
    snapshot: Snapshot, readings: Sequence[FileReading], on_rejects: _OnRejects
) -> Snapshot:
    """Apply any files, with all steps of `clwl ingest --base`."""
    qmgrs = {name for x in readings for name in x.qmgrs}
    # What a full repository displays can change the definitions of other queue managers.
    scope = {x: every_row if x in TABLES_DISPLAYED else _owned_by(x, qmgrs) for x in CONTENT}
    base = {table: snapshot.select(table, rows) for table, rows in scope.items()}
    content = read_snapshot(readings, snapshot.snapshot_id, base)
    on_rejects(content.rejects)
    for table, rows in scope.items():
        if base[table].num_rows or content.tables[table].num_rows:
            snapshot = snapshot.replacing(table, rows, content.tables[table])
    return snapshot


def _applied(snapshot: Snapshot, texts: ChangeTexts) -> Snapshot:
    """Apply commands with ingest's `settle`, which needs no query and takes milliseconds."""
    if not texts.of_qmgr:
        return snapshot
    sources = Sources((), "what-if", text="".join(texts.of_qmgr.values()).encode())
    states = _states(sources)
    # Stopping a channel has a text for every sender; these need only that channel's status.
    scope = {x: _owned_by(x, texts.defining) for x in CONTENT if texts.defining}
    scope[_STATUS] = lambda col: (
        among(col(c.QMGR), texts.defining)
        | among(col(c.QMGR), states) & among(col(c.CHANNEL), texts.channels)
    )
    earlier: dict[str, dict[str, list[Row]]] = defaultdict(lambda: defaultdict(list))
    before: dict[str, dict[Any, Row]] = defaultdict(dict)
    for table, condition in scope.items():
        for row in snapshot.select(table, condition).drop_columns(c.SNAPSHOT_ID).to_pylist():
            earlier[owner(row)][table].append(row)
            before[table][key_of(table, row)] = as_displayed(table, row) if is_own(row) else row
    after: dict[str, dict[Any, Row]] = defaultdict(dict)
    rejects = []
    neighbours = Neighbours.of(
        {"topics": snapshot.select("topics", every_row)} if texts.defining else {}, ()
    )
    for qmgr, own in states.items():
        settled = settle(qmgr, own, earlier[qmgr], neighbours, merging=False)
        rejects += settled.rejects
        for key, row in settled.rows.items():
            after[key[0]][key] = row
    _refuse(rejects)
    if _needs_repositories(snapshot, before["cluster_channels"], after["cluster_channels"]):
        return _ingested(snapshot, read_here(sources, ignore_progress), _refuse)
    for table, condition in scope.items():
        if after[table] != before[table]:
            rows = _with_displays_filled(table, after[table])
            snapshot = snapshot.replacing(table, condition, rows)
    return snapshot


def _states(sources: Sources) -> dict[str, list[TextState]]:
    states: dict[str, list[TextState]] = defaultdict(list)
    for reading in read_here(sources, ignore_progress):
        _refuse(reading.rejects)
        for state in reading.states:
            states[state.qmgr].append(state)
    return states


def _needs_repositories(
    snapshot: Snapshot, before: Mapping[Any, Row], after: Mapping[Any, Row]
) -> bool:
    """Whether a channel is redefined, so that ingest may take its SUSPEND state from a view."""
    is_redefined = any(
        row.get(c.SUSPENDED) is None and (key not in before or before[key][c.SUSPENDED] is not None)
        for key, row in after.items()
        if not is_displayed(row)
    )
    return is_redefined and snapshot.names("cluster_channels", c.OBSERVER) != {EVERYBODY}


def _with_displays_filled(table: str, rows: Mapping[Any, Row]) -> list[Row]:
    """Complete what a queue manager displays of its own objects from their definitions."""
    return [
        filled(table, row, rows.get((table, EVERYBODY, *key[2:]), {})) if is_own(row) else row
        for key, row in rows.items()
    ]


def _with_consumers(snapshot: Snapshot, consumers: Mapping[tuple[str, str], int]) -> Snapshot:
    """Set IPPROCS of some (queue manager, queue) pairs."""
    if not consumers:
        return snapshot
    queues = {queue for _, queue in consumers}

    def condition(col: Callable[[str], Any]) -> Any:  # noqa: ANN401
        return among(col(c.QUEUE), queues)

    known = snapshot.select(QUEUE_STATUS.name, condition).to_pylist()
    rows = {(x[c.QMGR], x[c.QUEUE]): x for x in known}
    for (qmgr, queue), count in consumers.items():
        row = rows.get((qmgr, queue), {c.QMGR: qmgr, c.QUEUE: queue})
        rows[qmgr, queue] = {**row, c.IPPROCS: count}
    return snapshot.replacing(QUEUE_STATUS.name, condition, rows.values())


def _owned_by(table: str, qmgrs: Collection[str]) -> Condition:
    """Select the rows that come from these queue managers' files, as `row_owners.owner` does."""
    columns = [x for x in (c.OBSERVER, c.QMGR) if x in TABLES[table].names]
    if len(columns) == 1:
        return lambda col: among(col(columns[0]), qmgrs)
    return lambda col: (
        among(col(c.OBSERVER), qmgrs) | (col(c.OBSERVER) == EVERYBODY) & among(col(c.QMGR), qmgrs)
    )


def _refuse(rejects: Sequence[Reject]) -> None:
    if rejects:
        reasons = "; ".join(f"{x.text.strip() or x.file}: {x.reason}" for x in rejects[:_SHOWN])
        raise InputError(
            f"part of the change cannot be applied: {reasons}. Correct the MQSC and run it again"
        )


def _outline_for(snapshot: Snapshot, changes: Sequence[Change]) -> SnapshotOutline:
    """Outline the snapshot, including the channels that some of the changes define."""
    outline = _outline(snapshot, changes)
    defining = [x for x in changes if isinstance(x, DefinitionChange)]
    if len(changes) == len(defining) or not any(
        x.command.kind in ("channel", "namelist") for x in defining
    ):
        return outline
    later = _applied(snapshot, texts_of(defining, outline))
    return outline.with_channels_of(_outline(later, changes))


def _outline(snapshot: Snapshot, changes: Sequence[Change]) -> SnapshotOutline:
    """Outline a snapshot, with the status of only those channels and queues that changes name."""
    outline = snapshot.memo.get("outline", lambda: _objects(snapshot))
    channels = {x.channel for x in changes if isinstance(x, ChannelState)}
    if down := {x.qmgr for x in changes if isinstance(x, QmgrDown | QmgrUp)}:
        channels |= snapshot.names(
            "cluster_channels", c.CHANNEL, lambda col: among(col(c.QMGR), down)
        )
    senders: dict[tuple[str, str, str], tuple[str, str]] = {}
    receiving: dict[tuple[str, str], set[str]] = defaultdict(set)
    columns = (c.QMGR, c.CHANNEL, c.REMOTE_QMGR, c.STATUS, c.XMITQ, c.CHLTYPE)
    statuses = snapshot.distinct(_STATUS, columns, lambda col: among(col(c.CHANNEL), channels))
    for qmgr, channel, other, status, xmitq, chltype in statuses:
        if chltype == ChannelType.CLUSSDR:
            senders[qmgr, channel, other] = (status or "", xmitq or "")
        else:
            receiving[qmgr, channel].add(other or "")
    queues = {x.queue for x in changes if isinstance(x, ConsumerChange)}
    return replace(
        outline,
        senders=senders,
        receiving={key: frozenset(names) for key, names in receiving.items()},
        instances=_instances(snapshot, queues) if queues else {},
    )


def _objects(snapshot: Snapshot) -> SnapshotOutline:
    owners: dict[tuple[str, str], set[str]] = defaultdict(set)
    for table, (kind, column) in _NAMED.items():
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


def _instances(snapshot: Snapshot, queues: set[str]) -> dict[tuple[str, str], Instance]:
    """Return the local queues of these names, by (queue manager, queue)."""

    def named(col: Callable[[str], Any]) -> Any:  # noqa: ANN401
        return among(col(c.QUEUE), queues)

    statuses = snapshot.distinct(QUEUE_STATUS.name, (c.QMGR, c.QUEUE, c.IPPROCS), named)
    readers = {(qmgr, queue): count for qmgr, queue, count in statuses}
    rows = snapshot.select("queues", named).to_pylist()
    rows.sort(key=lambda x: (is_own(x), x[c.OBSERVER] == EVERYBODY, x[c.CLUSTER]))
    return {
        (x[c.QMGR], x[c.QUEUE]): Instance(
            bool(x[c.CLUSTER]), x[c.CLWLPRTY] or 0, readers.get((x[c.QMGR], x[c.QUEUE]))
        )
        for x in rows
        if x[c.QTYPE] in (None, QueueType.QLOCAL)
    }


def _checked(sides: Sides) -> Sides:
    """Reject a change that changes nothing."""
    rows = changed_rows(sides.original, sides.changed, (*COMPARED, DEFINITIONS.name))
    if sides.down or not all(_is_fluctuation(x, sides.changed) for x in rows):
        return sides
    raise NothingHitError(
        "the change has no effect: the snapshot already has these values. Check the values in "
        "the change, or choose another --snapshot"
    )


def _is_fluctuation(row: ChangedRow, snapshot: Snapshot) -> bool:
    """Whether only a queue's depth or writers differ, and it is neither empty nor full."""
    if row.table != QUEUE_STATUS.name or not (row.before and row.after) or c.IPPROCS in row.columns:
        return False
    qmgr, queue = row.after[c.QMGR], row.after[c.QUEUE]
    limits = snapshot.distinct(
        "queues", (c.MAXDEPTH,), lambda col: (col(c.QMGR) == qmgr) & (col(c.QUEUE) == queue)
    )
    limit = min((x for (x,) in limits if x is not None), default=default_of("queues", c.MAXDEPTH))
    return all(0 < (x[c.CURDEPTH] or 0) < int(limit) for x in row.versions)
