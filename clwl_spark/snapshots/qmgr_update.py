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

from collections.abc import Iterable, Iterator, Mapping, Sequence
from collections.abc import Set as AbstractSet
from dataclasses import dataclass, field, replace
from typing import Any, Final

import pyarrow as pa
import pyarrow.compute as pc

from clwl_spark.mq.attributes import MESSAGE_CHANNEL_TYPES, OBJECT_TABLES
from clwl_spark.mq.read.assemble import (
    assemble_rows,
    build_context,
    cluster_topics,
    fill_remote_qmgrs,
    reconcile_files,
)
from clwl_spark.mq.read.base import restore_definitions
from clwl_spark.mq.read.deployments import with_repository_names
from clwl_spark.mq.read.merge import KEYS, merge_rows_by_key
from clwl_spark.mq.read.mqsc import defined_name, parse_command
from clwl_spark.mq.read.records import (
    IN_PART,
    Definition,
    FileState,
    Reject,
    ScriptCommand,
    SourcedRow,
    StatementError,
)
from clwl_spark.mq.read.values import (
    DEFINITIONS_TABLE,
    INCOMPLETE,
    PREFIX,
    alteration_time,
    overlay_definition_rows,
)
from clwl_spark.mq.syntax import unquote_list
from clwl_spark.mq.vocabulary import DEFAULT_STATUS, QmType
from clwl_spark.rows import Row
from clwl_spark.snapshots.default_view import (
    CLUSTER_OBJECT_TABLES,
    NOT_PLACED,
    OUTSIDE_FILTER,
    cached_columns,
    filter_mark,
    full_repositories,
    is_from_repository,
    with_cached_columns,
)
from clwl_spark.snapshots.listeners import as_defined, record_definitions
from clwl_spark.snapshots.qmgr_rows import (
    Key,
    Tables,
    as_displayed,
    is_displayed,
    is_self_display,
    note_completeness,
    row_key,
    self_display_as_definitions,
    self_display_key,
    supersede_display,
)
from clwl_spark.snapshots.views import DEFAULT_OBSERVER
from clwl_spark.tables import CLUSTER_CHANNELS
from clwl_spark.tables import columns as c

_CHANNELS: Final = {
    "cluster_channels": ("CLUSRCVR",),
    "cluster_senders": ("CLUSSDR",),
    "message_channels": MESSAGE_CHANNEL_TYPES,
}
"""Table -> the types of its channels."""


def move_between_clusters(
    rows: dict[Key, Row], qmgr: str, merged: Sequence[SourcedRow], *, merging: bool
) -> None:
    """Update snapshot rows in place for MQ objects whose cluster the ingested files change.

    A partly stated row takes its other attributes along to its new cluster. So does an earlier
    DISPLAY of an object that a later file moves.
    """
    if not rows:
        return
    objects: dict[Key, list[SourcedRow]] = {}
    for row in merged:
        if row.values.get(c.OBSERVER) == DEFAULT_OBSERVER and row.values.get(c.CLUSTER) is not None:
            objects.setdefault(row_key(row.table, row.values)[:-1], []).append(row)
    earlier: dict[Key, list[Key]] = {}
    for key in rows:
        earlier.setdefault(key[:-1], []).append(key)
    for name, new_rows in objects.items():
        clusters = {row.values[c.CLUSTER] for row in new_rows}
        old_keys = earlier.get(name, [])
        if not merging:
            old_keys = [*old_keys, *earlier.get(self_display_key(name, qmgr), [])]
        elsewhere = [key for key in old_keys if key[-1] not in clusters]
        if not all(row.knows(c.CLUSTER) for row in new_rows):
            continue
        _leave_clusters(rows, elsewhere, new_rows)
        _join_clusters(rows, [key for key in earlier.get(name, []) if key in rows], new_rows)


def _leave_clusters(
    rows: dict[Key, Row], elsewhere: Sequence[Key], new_rows: Sequence[SourcedRow]
) -> None:
    """Drop an object's rows in its former clusters, unless they are newer than the new rows."""
    newest = max(row.stamp for row in new_rows)
    for key in elsewhere:
        if is_newer(rows[key], newest):
            continue
        old = rows.pop(key)
        for row in new_rows:
            if row.partial:
                cluster = row.values[c.CLUSTER]
                rows.setdefault((*key[:-1], cluster), {**old, c.CLUSTER: cluster})


def _join_clusters(
    rows: dict[Key, Row], old_keys: Sequence[Key], new_rows: Sequence[SourcedRow]
) -> None:
    """Copy an object's attributes from a cluster that it stays in to each one that it joins."""
    for key in sorted(old_keys):
        for row in new_rows:
            if row.partial and not is_newer(rows[key], row.stamp):
                cluster = row.values[c.CLUSTER]
                rows.setdefault((*key[:-1], cluster), {**rows[key], c.CLUSTER: cluster})


def drop_redefined_channels(
    rows: dict[Key, Row], states: Sequence[FileState], *, merging: bool
) -> bool:
    """Drop the rows of channels that left all clusters or changed type; return whether any did."""
    qmgr = states[0].qmgr
    observers = (DEFAULT_OBSERVER,) if merging else (DEFAULT_OBSERVER, qmgr)
    channels = _final_channels(states) if rows else {}
    gone = [
        key
        for key, row in rows.items()
        if key[0] in _CHANNELS
        and row[c.QMGR] == qmgr
        and row.get(c.OBSERVER, DEFAULT_OBSERVER) in observers
        and _no_longer_belongs(key[0], row, channels.get(row[c.CHANNEL]))
    ]
    for key in gone:
        del rows[key]
    return bool(gone)


def _final_channels(states: Sequence[FileState]) -> dict[str, Definition]:
    """Return each channel's definition after all input files are applied, by name."""
    definitions = (x for state in reconcile_files(states) for x in state.objects.values())
    return {x.name: x for x in definitions if x.kind == "channel"}


def _no_longer_belongs(table: str, row: Row, new: Definition | None) -> bool:
    """Return whether a channel's newer definition changes its type or leaves all clusters."""
    if new is None or new.implied or is_newer(row, alteration_time(new.attributes, "ALT")):
        return False
    if new.subtype not in _CHANNELS[table]:
        return bool(new.subtype)
    unsaid = None if new.shown else ""
    return c.CLUSTER in row and all(
        new.attributes.get(x, unsaid) == "" for x in ("CLUSTER", "CLUSNL")
    )


def is_newer(old: Mapping[str, Any], timestamp: str) -> bool:
    """Return whether a row was altered after a timestamp. False if either time is unknown."""
    return bool(timestamp) and (old.get(c.ALTERED) or "") > timestamp


def fill_memberships(rows: Mapping[Key, Row], states: Sequence[FileState]) -> None:
    """Fill in QMTYPE and SUSPEND on a queue manager's CLUSRCVRs that only DISPLAY shows."""
    displayed = [
        row
        for key, row in rows.items()
        if key[0] == CLUSTER_CHANNELS.name
        and is_self_display(row)
        and (key[0], DEFAULT_OBSERVER, *key[2:]) not in rows
    ]
    if not displayed:
        return
    around, _ = build_context(reconcile_files(states))
    for row in displayed:
        if row[c.QMTYPE] is None and around.repositories is not None:
            is_full = row[c.CLUSTER] in around.repositories
            row[c.QMTYPE] = (QmType.REPOS if is_full else QmType.NORMAL).value
        if row[c.SUSPENDED] is None:
            row[c.SUSPENDED] = around.suspended.get(row[c.CLUSTER])


def new_repository_keys(rows: Mapping[Key, Row], earlier: Tables, qmgr: str) -> set[Key]:
    """Return the keys of a queue manager's cached objects in clusters where it became a repository.

    They are then merged as if just ingested, so that the order of files does not matter. This is
    not done for a later change (`--base`), where old output must not override newer definitions.
    """
    before = _repository_clusters(earlier.get(CLUSTER_CHANNELS.name, ()), qmgr)
    channels = [row for key, row in rows.items() if key[0] == CLUSTER_CHANNELS.name]
    added = _repository_clusters(channels, qmgr) - before
    return {
        key
        for key, row in rows.items()
        if key[0] in CLUSTER_OBJECT_TABLES and key[1] == qmgr != key[2] and row[c.CLUSTER] in added
    }


def _repository_clusters(channels: Sequence[Row], qmgr: str) -> set[str]:
    """Return the clusters of which a queue manager is a full repository, by its channels' rows."""
    return {cluster for name, cluster in full_repositories(channels) if name == qmgr}


_LISTS: Final = ("CLUSNL", "REPOSNL")
_SHARED: Final = ("CLUSTER", "REPOS", *_LISTS)


def reject_unlinked_namelists(base: FileState, states: Sequence[FileState]) -> Iterator[Reject]:
    """Reject the namelists that files define while objects in the snapshot may depend on them.

    Snapshots of earlier releases do not store which objects use a namelist, so such a definition
    could move nothing. `base` has the queue manager's earlier definitions.
    """
    redefined = {key for state in states for key, x in state.objects.items() if not x.implied}
    # A script's ALTER QMGR is never whole, but any REPOSNL in it was stored.
    is_current = any(
        INCOMPLETE not in x.attributes for x in base.objects.values() if x.kind == "channel"
    )
    unknown = (
        x
        for key, x in base.objects.items()
        if key not in redefined
        and INCOMPLETE in x.attributes
        and not (x.kind == "qmgr" and is_current)
        and not any(PREFIX + name in x.attributes for name in _LISTS)
    )
    clusters = [set(_object_clusters(x, base)) for x in unknown]
    used = {name for kind, name in base.objects if kind == "namelist"}
    used |= {x for state in states for x in _namelists_in_file(state)}
    used |= {x for state in states for script in state.open for x in _namelists_in_command(script)}
    for state in states:
        for namelist in state.objects.values():
            names = _namelist_members(namelist)
            if names and namelist.name not in used and any(x and x != names for x in clusters):
                reason = (
                    f"the snapshot has no namelists, so changing {namelist.name} has no effect. "
                    f"Set CLUSNL({namelist.name}) or REPOSNL({namelist.name}) again on each "
                    "object that uses it."
                )
                yield Reject(state.source, namelist.line, f"NAMELIST({namelist.name})", reason)


def _namelist_members(definition: Definition) -> set[str]:
    """Return the names in a namelist that is defined, not only displayed; else nothing."""
    if definition.kind != "namelist" or definition.shown:
        return set()
    return set(unquote_list(definition.attributes.get("NAMES", ""))) - {""}


def _object_clusters(definition: Definition, base: FileState) -> list[str]:
    """Return the clusters that an object names, directly or through a namelist in `base`."""
    clusters: list[str] = []
    for keyword in _SHARED:
        value = definition.attributes.get(keyword, "")
        namelist = base.objects.get(("namelist", value)) if keyword in _LISTS else None
        clusters += (
            unquote_list(namelist.attributes["NAMES"]) if namelist else [value] if value else []
        )
    return clusters


def _namelists_in_file(state: FileState) -> Iterator[str]:
    """Yield the namelists that a file's definitions, SUSPEND and RESUME commands refer to."""
    for definition in state.objects.values():
        yield from (definition.attributes[x] for x in _LISTS if x in definition.attributes)
    yield from (name for keyword, name in state.suspensions if keyword in _LISTS)


def _namelists_in_command(script: ScriptCommand) -> Iterator[str]:
    """Yield the namelists that one command refers to; none if it cannot be parsed."""
    try:
        attributes = parse_command(script.text, lenient=True).attributes
    except StatementError:
        return
    yield from (attributes[x] for x in _LISTS if x in attributes)


_EARLIER: Final = "\0earlier"
"""The source of definitions that are rebuilt from the snapshot. No file can have this name."""

_IDENTITY: Final = frozenset({c.QMID, c.QSGNAME, c.UNIFORM_CLUSTER})
_KINDS: Final = {table: x.kind for table, x in OBJECT_TABLES.items()}
UNCOUNTED: Final = ("captures", DEFINITIONS_TABLE)
"""Tables that only add detail to other rows, and that summaries leave out."""


@dataclass(slots=True)
class UpdatedRows:
    """The rows of one queue manager after its files were applied.

    Attributes:
        rows: by `row_key`, including the unchanged ones.
        given: how many rows the files supplied or changed, by table.
        used: whether any part of the files could be used.
        stated_keys: the keys of the rows that the files state, wholly or in part.
    """

    rows: dict[Key, Row]
    given: dict[str, int] = field(default_factory=dict)
    rejects: list[Reject] = field(default_factory=list)
    used: bool = False
    stated_keys: set[Key] = field(default_factory=set)

    def count(self, table: str) -> None:
        """Add one to the number of rows that the input files supplied for a table."""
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
        found = cls()
        for row in base["topics"].to_pylist() if "topics" in base else ():
            if row[c.CLUSTER] and row[c.TOPICSTR] is not None:
                found.topics[row[c.CLUSTER], row[c.TOPIC]] = row[c.TOPICSTR]
        if "cluster_channels" in base:
            defined = base["cluster_channels"].filter(pc.field(c.OBSERVER) == DEFAULT_OBSERVER)
            for row in defined.select([c.CHANNEL, c.QMGR, c.CONNAME]).to_pylist():
                found.receivers.setdefault(row[c.CHANNEL], {})[row[c.QMGR]] = row[c.CONNAME] or ""
        for state in states:
            found.topics.update(cluster_topics(state))
            for receiver in (x for x in state.objects.values() if x.subtype == "CLUSRCVR"):
                found.receivers.setdefault(receiver.name, {})[state.qmgr] = receiver.attributes.get(
                    "CONNAME"
                ) or found.receivers.get(receiver.name, {}).get(state.qmgr, "")
        return found


def apply_qmgr_files(
    qmgr: str,
    states: Sequence[FileState],
    earlier: Tables,
    neighbours: Neighbours,
    *,
    merging: bool,
) -> UpdatedRows:
    """Apply a queue manager's parsed MQSC and DISPLAY files to its `earlier` snapshot rows."""
    earlier = {
        t: [as_displayed(t, row) if is_self_display(row) else row for row in rows]
        for t, rows in earlier.items()
    }
    updated = UpdatedRows({row_key(t, row): {**row} for t, rows in earlier.items() for row in rows})
    base = _earlier_definitions(earlier, qmgr)
    states = [with_repository_names(x, neighbours.receivers) for x in states]
    base.cluster_topics.update(neighbours.topics)
    fresh, after, rejects = _run_files_on_base(base, states)
    _apply_commands(updated, _base_rows(base), after, _command_locations(states))
    if not merging:
        displayed = restore_definitions(self_display_as_definitions(earlier, qmgr), qmgr, _EARLIER)
        rejects = _apply_commands_to_display(updated, displayed, states, rejects)
    rejects += reject_unlinked_namelists(base, states)
    merged, conflicts = merge_rows_by_key(_with_remote_qmgrs(fresh, updated, neighbours.receivers))
    updated.rejects += [*rejects, *conflicts]
    updated.used |= drop_redefined_channels(updated.rows, states, merging=merging)
    move_between_clusters(updated.rows, qmgr, merged, merging=merging)
    _drop_replaced_status(updated, qmgr, merged)
    if not merging:
        _drop_unlisted_status(updated, merged)
    _apply_rows(updated, qmgr, merged, merging=merging)
    record_definitions(updated.rows, (*after.values(), *fresh))
    fill_memberships(updated.rows, states)
    if note_completeness(updated.rows, states, earlier, merging=merging):
        updated.count("queue_managers")
    if merging:
        updated.stated_keys |= new_repository_keys(updated.rows, earlier, qmgr)
    refused = {(x.file, x.line) for x in rejects}
    updated.used = updated.used or any(
        state.suspensions
        or state.rules
        or any((state.source, x.line) not in refused for x in state.open)
        for state in states
    )
    existing = {(_KINDS[key[0]], _object_name(key)) for key in updated.rows if key[0] in _KINDS}
    updated.rejects = [_with_consequence(x, existing) for x in updated.rejects]
    return updated


def _earlier_definitions(earlier: Tables, qmgr: str) -> FileState:
    """Rebuild a queue manager's definitions from its rows, without its listeners' status."""
    listeners = as_defined(earlier.get("listeners", ()), earlier.get(DEFINITIONS_TABLE, ()))
    return restore_definitions({**earlier, "listeners": listeners}, qmgr, _EARLIER)


def _apply_rows(
    updated: UpdatedRows, qmgr: str, rows: Sequence[SourcedRow], *, merging: bool
) -> None:
    """Merge rows from ingested files into a queue manager's snapshot rows, in place.

    In a change to an existing snapshot, definitions also override earlier DISPLAY output.
    """
    # Definitions go first, because DISPLAY output in the same files is at least as new.
    for row in sorted(rows, key=lambda x: is_displayed(x.values)):
        updated.count(row.table)
        for key, targeted in _target_keys(updated, row):
            stated = _apply_row(updated, row, key, targeted)
            if not (
                merging or is_newer(updated.rows.get(self_display_key(key, qmgr), {}), row.stamp)
            ):
                supersede_display(updated.rows, key, stated, self_display_key(key, qmgr))


def _drop_replaced_status(updated: UpdatedRows, qmgr: str, rows: Sequence[SourcedRow]) -> None:
    """Drop a queue manager's stored status rows that newly ingested DISPLAY output replaces.

    These are notes of a refused DISPLAY, and application and channel instances.
    """
    for table in {row.table for row in rows if row.partial}:
        if updated.rows.get(("views", qmgr, table), {}).get(c.WHOLE) is False:
            del updated.rows["views", qmgr, table]
    # Instances come and go, so those of an application or a channel are replaced together.
    tables = ("application_status", "message_channel_status")
    displayed = {row_key(x.table, x.values) for x in rows if x.table in tables}
    types = {key[:-1] for key in displayed}
    for key in [x for x in updated.rows if x[:-1] in types and x not in displayed]:
        del updated.rows[key]


def _drop_unlisted_status(updated: UpdatedRows, rows: Sequence[SourcedRow]) -> None:
    """Drop the earlier status of whatever a later, complete DISPLAY no longer lists."""
    complete = {x.values[c.SUBJECT] for x in rows if x.table == "captures" and x.values[c.WHOLE]}
    if not complete:
        return
    listed = {row_key(x.table, x.values) for x in rows}
    for key, row in [*updated.rows.items()]:
        if key[0].endswith("channel_status") and "CHSTATUS" in complete and key not in listed:
            # DISPLAY CHSTATUS never lists inactive channels; those rows are from CLUSQMGR.
            if row[c.STATUS] != DEFAULT_STATUS:
                del updated.rows[key]
                updated.used = True
        elif key[0] == "listeners" and "LSSTATUS" in complete:
            row[c.STATUS] = None
        elif key[0] == "queue_managers" and "CLUSQMGR" in complete:
            row[c.OTHER_QMIDS] = None


def _with_consequence(reject: Reject, existing: AbstractSet[tuple[str, str]]) -> Reject:
    """Add to a rejected DEFINE's reason whether the object keeps its definition or is missing."""
    about = _rejected_object(reject)
    if about is None or about[0] not in _KINDS.values() or reject.reason.endswith(IN_PART):
        return reject
    means = "keeps its previous definition" if about in existing else "was not created"
    return replace(reject, reason=f"{reject.reason}; {about[0]} {about[1]} {means}")


def _rejected_object(reject: Reject) -> tuple[str, str] | None:
    """Return the kind and name of the object that a rejected DEFINE was for, or None."""
    return defined_name(reject.text) or defined_name(f"DEFINE {reject.text}")


def _object_name(key: Key) -> str:
    """Extract the MQ object's name from a (table, *key columns) tuple."""
    return str(key[1 + KEYS[key[0]].index(OBJECT_TABLES[key[0]].name)])


def _run_files_on_base(
    base: FileState, states: Sequence[FileState]
) -> tuple[list[SourcedRow], dict[Key, SourcedRow], list[Reject]]:
    """Apply MQSC files to existing definitions; return (new rows, existing rows, rejects)."""
    rows, rejects = assemble_rows([base, *states])
    fresh = [row for row in rows if row.file != _EARLIER]
    after = {row_key(x.table, x.values): x for x in rows if x.file == _EARLIER}
    return fresh, after, [x for x in rejects if x.file != _EARLIER]


def _base_rows(base: FileState) -> dict[Key, SourcedRow]:
    """Convert a queue manager's existing definitions into table rows by key."""
    rows, _ = assemble_rows([base])
    return {row_key(row.table, row.values): row for row in rows}


def _command_locations(states: Sequence[FileState]) -> dict[tuple[str, str], str]:
    """Map each (kind, name) that MQSC files change but do not define to its `file:line`."""
    locations: dict[tuple[str, str], str] = {}
    for state in states:
        for (_, name), (_, line) in state.suspensions.items():
            locations["cluster", name] = f"{state.source}:{line}"
        for script in state.open:
            try:
                command = parse_command(script.text, lenient=True)
            except StatementError:
                continue
            locations[command.kind, command.name] = f"{state.source}:{script.line}"
    return locations


def _apply_commands(
    updated: UpdatedRows,
    before: Mapping[Key, SourcedRow],
    after: Mapping[Key, SourcedRow],
    locations: Mapping[tuple[str, str], str],
) -> None:
    """Apply the effects of MQSC commands, such as ALTER and DELETE, to snapshot rows in place."""
    earlier = {key[:4]: updated.rows[key] for key in before if key in updated.rows}
    for key in before.keys() - after.keys():
        updated.rows.pop(key, None)
        updated.used = True
    for key, row in after.items():
        new = _changed_values(before.get(key), row)
        if not new:
            continue
        existing = updated.rows.get(key, {})
        source = _command_location(row, key, locations) or existing.get(c.SOURCE)
        # A change of CLUSTER gives the object a new row, but a cached value is still not its own.
        old = existing or earlier.get(key[:4], {})
        cached = {name for name in cached_columns(old) if new.get(name, old[name]) == old[name]}
        source = source and with_cached_columns(source, cached)
        updated.rows[key] = {**(existing or row.values), **new, c.SOURCE: source, c.ALTERED: None}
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
        return [*rejects]
    _, after, refused = _run_files_on_base(base, states)
    before = _base_rows(base)
    for key in before.keys() - after.keys():
        updated.rows.pop(self_display_key(key, base.qmgr), None)
    locations = _command_locations(states)
    for key, row in after.items():
        new, display_key = _changed_values(before.get(key), row), self_display_key(key, base.qmgr)
        supersede_display(updated.rows, key, new, display_key)
        if new and display_key and key not in updated.rows:
            # The object has no definition, so its displayed row must record the change.
            existing = updated.rows.get(display_key, {**new, c.OBSERVER: base.qmgr})
            source = _command_location(row, key, locations) or existing.get(c.SOURCE)
            updated.rows[display_key] = {**existing, c.SOURCE: source, c.ALTERED: None}
            updated.count(row.table)
    still = {(x.file, x.line) for x in refused}
    return [x for x in rejects if (x.file, x.line) in still or _rejected_object(x)]


def _changed_values(before: SourcedRow | None, after: SourcedRow) -> Row:
    """Return the columns of `after` that differ from `before`; all if there was no row."""
    old = {} if before is None else before.values
    return {x: value for x, value in after.values.items() if x not in old or old[x] != value}


def _command_location(
    row: SourcedRow, key: Key, locations: Mapping[tuple[str, str], str]
) -> str | None:
    """Return the `file:line` of the command that changed a row, or None."""
    if row.table not in _KINDS:
        return locations.get(key[2:])
    kind, name = _KINDS[row.table], _object_name(key)
    return locations.get((kind, name)) or locations.get(("cluster", str(row.values.get(c.CLUSTER))))


def _with_remote_qmgrs(
    fresh: Sequence[SourcedRow], updated: UpdatedRows, owners: Mapping[str, Iterable[str]]
) -> list[SourcedRow]:
    """Fill in the remote queue manager of CLUSSDR statuses that lack it, from known CLUSRCVRs."""
    blank = {
        str(row.values[c.CHANNEL])
        for row in fresh
        if row.table == "channel_status" and not row.values[c.REMOTE_QMGR]
    }
    if not blank:
        return list(fresh)
    table = "cluster_channels"
    receivers = [x for key, x in updated.rows.items() if key[0] == table and x[c.CHANNEL] in blank]
    receivers += [
        {c.OBSERVER: DEFAULT_OBSERVER, c.CHANNEL: channel, c.QMGR: qmgr}
        for channel in sorted(blank & owners.keys())
        for qmgr in owners[channel]
    ]
    helpers = [SourcedRow(table, dict(values), _EARLIER, 0) for values in receivers]
    return list(fill_remote_qmgrs([*fresh, *helpers]))[: len(fresh)]


def _target_keys(updated: UpdatedRows, row: SourcedRow) -> list[tuple[Key, Row]]:
    """Return the keys of the snapshot rows that an ingested row updates, each with its values.

    A row that omits its cluster applies to the object in all of its clusters.
    """
    key = row_key(row.table, row.values)
    if row.values.get(c.CLUSTER) == "" and not row.knows(c.CLUSTER):
        keys = [x for x in updated.rows if x[:-1] == key[:-1]]
        if keys:
            return [(x, {**row.values, c.CLUSTER: x[-1]}) for x in keys]
    if row.values.get(c.CHLTYPE) == "CLUSSDR" and row.values[c.REMOTE_QMGR]:
        # This replaces the row in which the remote queue manager was unknown.
        updated.rows.pop((*key[:-1], ""), None)
    return [(key, row.values)]


def _apply_row(updated: UpdatedRows, row: SourcedRow, key: Key, values: Row) -> Row:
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
    stated = values if columns is None else {x: values[x] for x in values if x in columns}
    location = _new_source(row, values)
    if old is None:
        updated.rows[key] = {
            **values,
            c.SOURCE: location + row.filtered,
            c.ALTERED: row.stamp or None,
        }
        return stated
    retained = {} if columns is None else old
    altered = row.stamp or retained.get(c.ALTERED)
    mark = filter_mark(old)
    source = (_unchanged_source(old, stated) or location).removesuffix(mark) + min(
        mark, row.filtered
    )
    source = with_cached_columns(source, cached_columns(retained) - stated.keys())
    updated.rows[key] = {**retained, **stated, c.SOURCE: source, c.ALTERED: altered}
    return stated


def _new_source(row: SourcedRow, values: Row) -> str:
    """Return an ingested row's `file:line`, with a suffix if its object's cluster is unknown."""
    is_placed = row.knows(c.CLUSTER) or values.get(c.CLUSTER) != ""
    return f"{row.file}:{row.line}" + ("" if is_placed else NOT_PLACED)


def _unchanged_source(old: Row, stated: Row) -> str | None:
    """Return a row's existing `file:line` if newly ingested values add nothing; else None."""
    same = all(old.get(column) == value for column, value in stated.items())
    source: str | None = old.get(c.SOURCE)
    is_open = c.CLUSTER in stated and (source or "").endswith(NOT_PLACED)
    return source if same and not is_from_repository(source) and not is_open else None


def _stated_columns(row: SourcedRow, values: Row) -> frozenset[str] | None:
    """Return the columns for which an ingested row gives values; None = all.

    ALTER QMGR states what it changes, and DISPLAY CLUSQMGR only the QMID. What a dump omits has
    MQ's default, except for the names that no command sets.
    """
    if row.table != "queue_managers":
        return row.known()
    stated = frozenset(column for column, value in values.items() if value is not None)
    return stated | (values.keys() - _IDENTITY) if row.known() is None else stated
