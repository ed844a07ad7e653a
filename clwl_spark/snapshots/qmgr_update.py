"""Apply one queue manager's files to the rows that a snapshot has for it.

A file states a whole row (DEFINE), states part of one (DISPLAY) or changes one (ALTER, SUSPEND).
Other attributes stay as they were. Of two statements, the one with the newer ALTDATE or CLUSDATE
counts, or else the one that is ingested later. A later change to a definition also applies to the
queue manager's own DISPLAY of the object (see `qmgr_rows`).

Throughout, `rows` are the queue manager's rows by `row_key`, and are changed in place. `states` are
its parsed files. `merging` means that the files add to the snapshot's input; otherwise they are a
later change.

Source: CONTRACT, "What MQ's texts become", 1, 2, 4, 6, 8, 9 and 10.
"""

from collections.abc import Iterable, Mapping, Sequence
from collections.abc import Set as AbstractSet
from dataclasses import dataclass, field, replace
from typing import Final, NamedTuple

import pyarrow as pa
import pyarrow.compute as pc

from clwl_spark.mq.attributes import OBJECT_TABLES
from clwl_spark.mq.read.assemble import assemble_rows, cluster_topics, fill_remote_qmgrs
from clwl_spark.mq.read.base import restore_definitions
from clwl_spark.mq.read.deployments import with_repository_names
from clwl_spark.mq.read.merge import KEYS, merge_rows_by_key
from clwl_spark.mq.read.mqsc import defined_name, parsed_commands
from clwl_spark.mq.read.records import IN_PART, FileState, Reject, SourcedRow, with_subtype
from clwl_spark.mq.read.values import DEFINITIONS_TABLE, overlay_definition_rows
from clwl_spark.mq.vocabulary import DEFAULT_STATUS
from clwl_spark.rows import Row, only_keys, without_nulls
from clwl_spark.snapshots.cluster_moves import (
    drop_redefined_channels,
    fill_memberships,
    move_between_clusters,
    new_repository_keys,
)
from clwl_spark.snapshots.completeness import note_completeness
from clwl_spark.snapshots.default_view import (
    NOT_PLACED,
    OUTSIDE_FILTER,
    cached_columns,
    filter_mark,
    is_from_repository,
    with_cached_columns,
)
from clwl_spark.snapshots.listeners import as_defined, record_definitions
from clwl_spark.snapshots.namelists import reject_unlinked_namelists
from clwl_spark.snapshots.qmgr_rows import (
    RowKey,
    Tables,
    as_displayed,
    is_displayed,
    is_newer,
    is_self_display,
    make_key,
    row_key,
    rows_of,
    self_display_as_definitions,
    self_display_key,
    supersede_display,
)
from clwl_spark.snapshots.table_source import column_tuples
from clwl_spark.snapshots.views import DEFAULT_OBSERVER
from clwl_spark.tables import CLUSTER_CHANNELS
from clwl_spark.tables import columns as c

_FROM_SNAPSHOT: Final = "\0earlier"
"""The source of definitions that are rebuilt from the snapshot. No file can have this name."""

_READ_ONLY_NAMES: Final = frozenset({c.QMID, c.QSGNAME, c.UNIFORM_CLUSTER})
_KINDS: Final = {table: objects.kind for table, objects in OBJECT_TABLES.items()}
_INSTANCE_TABLES: Final = ("application_status", "message_channel_status")
"""Tables in which the last key column distinguishes the instances of an application or channel."""
UNCOUNTED: Final = ("captures", DEFINITIONS_TABLE)
"""Tables that only add detail to other rows, and that summaries leave out."""

_Locations = Mapping[tuple[str, ...], str]
"""An object's kind and name -> the `file:line` of the command that changes it."""


@dataclass(slots=True)
class UpdatedRows:
    """The rows of one queue manager after its files were applied.

    Attributes:
        rows: by `row_key`, including the unchanged ones.
        given: how many rows the files supplied or changed, by table.
        used: whether any part of the files could be used.
        stated_keys: the keys of the rows that the files state, wholly or in part.
    """

    rows: dict[RowKey, Row]
    given: dict[str, int] = field(default_factory=dict)
    rejects: list[Reject] = field(default_factory=list)
    used: bool = False
    stated_keys: set[RowKey] = field(default_factory=set)

    def count(self, table: str) -> None:
        self.given[table] = self.given.get(table, 0) + 1
        self.used |= table not in UNCOUNTED


@dataclass(frozen=True, slots=True)
class Neighbours:
    """The objects of other queue managers that a queue manager's files can refer to.

    Attributes:
        receivers: name of a CLUSRCVR -> each queue manager that has one -> its CONNAME. They
            identify the other end of a CLUSSDR.
        topics: (cluster, topic object) -> its topic string, for a subscription's TOPICOBJ.
    """

    receivers: dict[str, dict[str, str]] = field(default_factory=dict)
    topics: dict[tuple[str, str], str] = field(default_factory=dict)

    @classmethod
    def of(cls, base: Mapping[str, pa.Table], states: Iterable[FileState]) -> "Neighbours":
        """Collect all CLUSRCVRs and cluster topics from a snapshot and the new input files."""
        neighbours = cls()
        if "topics" in base:
            for row in base["topics"].to_pylist():
                if row[c.CLUSTER] and row[c.TOPICSTR] is not None:
                    neighbours.topics[row[c.CLUSTER], row[c.TOPIC]] = row[c.TOPICSTR]
        if "cluster_channels" in base:
            defined = base["cluster_channels"].filter(pc.field(c.OBSERVER) == DEFAULT_OBSERVER)
            for name, qmgr, conname in column_tuples(defined, c.CHANNEL, c.QMGR, c.CONNAME):
                neighbours.receivers.setdefault(name, {})[qmgr] = conname or ""
        for state in states:
            neighbours.topics.update(cluster_topics(state))
            for channel in with_subtype(state.objects.values(), "CLUSRCVR"):
                connames = neighbours.receivers.setdefault(channel.name, {})
                connames[state.qmgr] = channel.attributes.get("CONNAME") or connames.get(
                    state.qmgr, ""
                )
        return neighbours


def apply_qmgr_files(
    qmgr: str,
    states: Sequence[FileState],
    earlier: Tables,
    neighbours: Neighbours,
    *,
    merging: bool,
) -> UpdatedRows:
    earlier = {
        table: [as_displayed(table, row) if is_self_display(row) else row for row in rows]
        for table, rows in earlier.items()
    }
    copies = {row_key(table, row): dict(row) for table, rows in earlier.items() for row in rows}
    updated = UpdatedRows(copies)
    listeners = as_defined(earlier.get("listeners", ()), earlier.get(DEFINITIONS_TABLE, ()))
    base = restore_definitions({**earlier, "listeners": listeners}, qmgr, _FROM_SNAPSHOT)
    base.cluster_topics.update(neighbours.topics)
    states = [with_repository_names(state, neighbours.receivers) for state in states]

    # First the commands that change what the snapshot has, such as ALTER and DELETE.
    run = _run_files_on_base(base, states)
    _apply_commands(
        updated,
        _run_files_on_base(base, []).existing_rows,
        run.existing_rows,
        _command_locations(states),
    )
    rejects = run.rejects
    if not merging:
        displayed = restore_definitions(
            self_display_as_definitions(earlier, qmgr), qmgr, _FROM_SNAPSHOT
        )
        rejects = _apply_commands_to_display(updated, displayed, states, rejects)
    rejects += reject_unlinked_namelists(base, states)

    # Then the rows that the files define or display, after dropping those that they replace.
    new_rows = _with_remote_qmgrs(run.new_rows, updated, neighbours.receivers)
    merged, conflicts = merge_rows_by_key(new_rows)
    updated.used |= drop_redefined_channels(updated.rows, states, merging=merging)
    move_between_clusters(updated.rows, qmgr, merged, merging=merging)
    _drop_replaced_status(updated, qmgr, merged)
    if not merging:
        _drop_unlisted_status(updated, merged)
    _apply_rows(updated, qmgr, merged, merging=merging)

    # Last, whatever follows from all rows together.
    record_definitions(updated.rows, (*run.existing_rows.values(), *run.new_rows))
    fill_memberships(updated.rows, states)
    if note_completeness(updated.rows, states, earlier, merging=merging):
        updated.count("queue_managers")
    if merging:
        updated.stated_keys |= new_repository_keys(updated.rows, earlier, qmgr)
    # Some usable commands need not give a row.
    rejected = {(reject.file, reject.line) for reject in rejects}
    updated.used |= any(
        state.suspensions
        or state.rules
        or any((state.source, command.line) not in rejected for command in state.open)
        for state in states
    )
    existing = {(_KINDS[key.table], _object_name(key)) for key in rows_of(updated.rows, *_KINDS)}
    updated.rejects = [_with_consequence(reject, existing) for reject in (*rejects, *conflicts)]
    return updated


def _apply_rows(
    updated: UpdatedRows, qmgr: str, rows: Sequence[SourcedRow], *, merging: bool
) -> None:
    """Merge rows from ingested files into a queue manager's snapshot rows, in place.

    In a change to an existing snapshot, definitions also override earlier DISPLAY output.
    """
    # Definitions go first, because DISPLAY output in the same files is at least as new.
    for row in sorted(rows, key=lambda row: is_displayed(row.values)):
        updated.count(row.table)
        for key, values in _target_keys(updated, row):
            stated = _apply_row(updated, row, key, values)
            if merging:
                continue
            display_key = self_display_key(key, qmgr)
            if display_key and not is_newer(updated.rows.get(display_key, {}), row.stamp):
                supersede_display(updated.rows, key, stated, display_key)


def _drop_replaced_status(updated: UpdatedRows, qmgr: str, rows: Sequence[SourcedRow]) -> None:
    """Drop a queue manager's stored status rows that newly ingested DISPLAY output replaces.

    These are notes of a refused DISPLAY, and application and channel instances.
    """
    for table in {row.table for row in rows if row.partial}:
        view_key = make_key("views", qmgr, table)
        was_refused = updated.rows.get(view_key, {}).get(c.WHOLE) is False
        if was_refused:
            del updated.rows[view_key]

    # Instances come and go, so those of an application or a channel are replaced together.
    instances = {row_key(row.table, row.values) for row in rows if row.table in _INSTANCE_TABLES}
    applications_and_channels = {key[:-1] for key in instances}
    for key in list(updated.rows):
        if key[:-1] in applications_and_channels and key not in instances:
            del updated.rows[key]


def _drop_unlisted_status(updated: UpdatedRows, rows: Sequence[SourcedRow]) -> None:
    """Drop the earlier status of whatever a later, complete DISPLAY no longer lists."""
    complete = {
        row.values[c.SUBJECT] for row in rows if row.table == "captures" and row.values[c.WHOLE]
    }
    if not complete:
        return
    listed = {row_key(row.table, row.values) for row in rows}
    for key, stored in list(updated.rows.items()):
        if key.table.endswith("channel_status") and "CHSTATUS" in complete and key not in listed:
            # DISPLAY CHSTATUS never lists inactive channels; those rows are from CLUSQMGR.
            if stored[c.STATUS] != DEFAULT_STATUS:
                del updated.rows[key]
                updated.used = True
        elif key.table == "listeners" and "LSSTATUS" in complete:
            stored[c.STATUS] = None
        elif key.table == "queue_managers" and "CLUSQMGR" in complete:
            stored[c.OTHER_QMIDS] = None


def _with_consequence(reject: Reject, existing: AbstractSet[tuple[str, str]]) -> Reject:
    """Add to a rejected DEFINE's reason whether the object keeps its definition or is missing."""
    rejected = _rejected_object(reject)
    kind, name = rejected or ("", "")
    if kind not in _KINDS.values() or reject.reason.endswith(IN_PART):
        return reject
    consequence = "keeps its previous definition" if rejected in existing else "was not created"
    return replace(reject, reason=f"{reject.reason}; {kind} {name} {consequence}")


def _rejected_object(reject: Reject) -> tuple[str, str] | None:
    """Return the kind and name of the object that a rejected DEFINE was for, or None."""
    return defined_name(reject.text) or defined_name(f"DEFINE {reject.text}")


def _object_name(key: RowKey) -> str:
    position = KEYS[key.table].index(OBJECT_TABLES[key.table].name)
    return str(key[1 + position])  # The table's name precedes the key columns.


class _CommandRun(NamedTuple):
    """The result of running files' commands on existing definitions.

    Attributes:
        new_rows: what the files define or display.
        existing_rows: the existing definitions, after the commands.
    """

    new_rows: list[SourcedRow]
    existing_rows: dict[RowKey, SourcedRow]
    rejects: list[Reject]


def _run_files_on_base(base: FileState, states: Sequence[FileState]) -> _CommandRun:
    """Run the commands in MQSC files on a queue manager's existing definitions."""
    rows, rejects = assemble_rows([base, *states])
    run = _CommandRun([], {}, [reject for reject in rejects if reject.file != _FROM_SNAPSHOT])
    for row in rows:
        if row.file == _FROM_SNAPSHOT:
            run.existing_rows[row_key(row.table, row.values)] = row
        else:
            run.new_rows.append(row)
    return run


def _command_locations(states: Sequence[FileState]) -> _Locations:
    locations: dict[tuple[str, ...], str] = {}
    for state in states:
        for (_keyword, name), (_is_suspended, line) in state.suspensions.items():
            locations["cluster", name] = f"{state.source}:{line}"
        for script, command in parsed_commands(state.open):
            locations[command.kind, command.name] = f"{state.source}:{script.line}"
    return locations


def _apply_commands(
    updated: UpdatedRows,
    before: Mapping[RowKey, SourcedRow],
    after: Mapping[RowKey, SourcedRow],
    locations: _Locations,
) -> None:
    in_any_cluster = {
        key.without_cluster: updated.rows[key] for key in before if key in updated.rows
    }
    for key in before.keys() - after.keys():
        updated.rows.pop(key, None)
        updated.used = True
    for key, row in after.items():
        changed = _changed_values(before.get(key), row)
        if not changed:
            continue
        existing = updated.rows.get(key, {})
        source = _command_location(row, key, locations) or existing.get(c.SOURCE)
        if source:
            # A change of CLUSTER gives the object a new row, but a cached value stays marked.
            old = existing or in_any_cluster.get(key.without_cluster, {})
            still_cached = {
                column
                for column in cached_columns(old)
                if column not in changed or changed[column] == old[column]
            }
            source = with_cached_columns(source, still_cached)
        values = existing or row.values
        updated.rows[key] = {**values, **changed, c.SOURCE: source, c.ALTERED: None}
        updated.stated_keys.add(key)
        updated.count(row.table)


def _apply_commands_to_display(
    updated: UpdatedRows, base: FileState, states: Sequence[FileState], rejects: Sequence[Reject]
) -> list[Reject]:
    """Apply MQSC commands to a queue manager's earlier DISPLAY of its own objects.

    Args:
        base: what was displayed, as definitions.
        rejects: the commands that apply to no definition.

    Returns:
        Those that apply to no displayed object either. Rejected DEFINEs stay rejected, because a
        display has too few attributes to copy from.
    """
    if not base.objects:
        return list(rejects)
    run = _run_files_on_base(base, states)
    before = _run_files_on_base(base, []).existing_rows
    for key in before.keys() - run.existing_rows.keys():
        if deleted_key := self_display_key(key, base.qmgr):
            updated.rows.pop(deleted_key, None)

    locations = _command_locations(states)
    for key, row in run.existing_rows.items():
        display_key = self_display_key(key, base.qmgr)
        if display_key is None:
            continue
        changed = _changed_values(before.get(key), row)
        supersede_display(updated.rows, key, changed, display_key)
        if changed and key not in updated.rows:
            # The object has no definition, so its displayed row must record the change.
            existing = updated.rows.get(display_key, {**changed, c.OBSERVER: base.qmgr})
            source = _command_location(row, key, locations) or existing.get(c.SOURCE)
            updated.rows[display_key] = {**existing, c.SOURCE: source, c.ALTERED: None}
            updated.count(row.table)

    rejected_again = {(reject.file, reject.line) for reject in run.rejects}
    return [
        reject
        for reject in rejects
        if (reject.file, reject.line) in rejected_again or _rejected_object(reject)
    ]


def _changed_values(before: SourcedRow | None, after: SourcedRow) -> Row:
    old = {} if before is None else before.values
    return {
        column: value
        for column, value in after.values.items()
        if column not in old or old[column] != value
    }


def _command_location(row: SourcedRow, key: RowKey, locations: _Locations) -> str | None:
    """Return the `file:line` of the command that changed a row, or None."""
    if row.table not in _KINDS:
        return locations.get(key[2:])  # A key of `definitions` ends with the kind and name.
    of_object = locations.get((_KINDS[row.table], _object_name(key)))
    # SUSPEND and RESUME name the cluster, and change its channels.
    return of_object or locations.get(("cluster", str(row.values.get(c.CLUSTER))))


def _with_remote_qmgrs(
    rows: Sequence[SourcedRow], updated: UpdatedRows, receiver_owners: Mapping[str, Iterable[str]]
) -> list[SourcedRow]:
    """Fill in the remote queue manager of CLUSSDR statuses that lack it, from known CLUSRCVRs."""
    channels = {
        str(row.values[c.CHANNEL])
        for row in rows
        if row.table == "channel_status" and not row.values[c.REMOTE_QMGR]
    }
    if not channels:
        return list(rows)
    receivers = [row.values for row in rows if row.table == CLUSTER_CHANNELS.name]
    receivers += rows_of(updated.rows, CLUSTER_CHANNELS.name).values()
    receivers += [
        {c.OBSERVER: DEFAULT_OBSERVER, c.CHANNEL: channel, c.QMGR: qmgr}
        for channel in sorted(channels & receiver_owners.keys())
        for qmgr in receiver_owners[channel]
    ]
    return list(fill_remote_qmgrs(rows, receivers))


def _target_keys(updated: UpdatedRows, row: SourcedRow) -> list[tuple[RowKey, Row]]:
    """Return the keys of the snapshot rows that an ingested row updates, each with its values.

    A row that omits its cluster applies to the object in all of its clusters.
    """
    key = row_key(row.table, row.values)
    if row.values.get(c.CLUSTER) == "" and not row.knows(c.CLUSTER):
        object_key = key.without_cluster
        # The cluster is the key's last part. Slicing is faster than `without_cluster`.
        targets = [stored for stored in updated.rows if stored[:-1] == object_key]
        if targets:
            return [(target, {**row.values, c.CLUSTER: target.cluster}) for target in targets]
    if row.values.get(c.CHLTYPE) == "CLUSSDR" and row.values[c.REMOTE_QMGR]:
        # This replaces the row in which the remote queue manager was unknown.
        unknown_partner = row_key(row.table, {**row.values, c.REMOTE_QMGR: ""})
        updated.rows.pop(unknown_partner, None)
    return [(key, row.values)]


def _apply_row(updated: UpdatedRows, row: SourcedRow, key: RowKey, values: Row) -> Row:
    """Store or merge an ingested row, unless the old one is newer; return the values it set."""
    old = updated.rows.get(key)
    if old is not None:
        if is_newer(old, row.stamp):
            return {}
        is_assumed = (old.get(c.SOURCE) or "").endswith(OUTSIDE_FILTER)
        old = None if is_assumed else as_displayed(row.table, old)
    updated.stated_keys.add(key)
    if row.table == DEFINITIONS_TABLE and old and row.partial:
        values = overlay_definition_rows(old, values)
    columns = _stated_columns(row, values)
    stated = values if columns is None else only_keys(values, columns)
    location = f"{row.file}:{row.line}"
    if not row.knows(c.CLUSTER) and values.get(c.CLUSTER) == "":
        location += NOT_PLACED
    if old is None:
        origin = {c.SOURCE: location + row.filtered, c.ALTERED: row.stamp or None}
        updated.rows[key] = values | origin
        return stated

    # A row that states all columns replaces the old one. Any other is laid over it.
    retained = {} if columns is None else old
    altered = row.stamp or retained.get(c.ALTERED)
    # The old source stays if the new values add nothing.
    source = old.get(c.SOURCE) or location
    changes_values = any(old.get(column) != value for column, value in stated.items())
    reveals_cluster = c.CLUSTER in stated and source.endswith(NOT_PLACED)
    if changes_values or reveals_cluster or is_from_repository(source):
        source = location
    # Of two filter marks, the alphabetically first leaves out less, and so describes both displays.
    old_mark = filter_mark(old)
    source = source.removesuffix(old_mark) + min(old_mark, row.filtered)
    source = with_cached_columns(source, cached_columns(retained) - stated.keys())
    updated.rows[key] = {**retained, **stated, c.SOURCE: source, c.ALTERED: altered}
    return stated


def _stated_columns(row: SourcedRow, values: Row) -> frozenset[str] | None:
    """Return the columns for which an ingested row gives values; None = all.

    ALTER QMGR states what it changes, and DISPLAY CLUSQMGR only the QMID. What a dump omits has
    MQ's default, except for the names that no command sets.
    """
    if row.table != "queue_managers":
        return row.known()
    stated = frozenset(without_nulls(values))
    is_dump = row.known() is None
    return stated | (values.keys() - _READ_ONLY_NAMES) if is_dump else stated
