"""Carry a change to a queue-sharing group's object from one member's files to all members.

Source: SEMANTICS S4.
"""

from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from dataclasses import replace
from typing import Final

import pyarrow as pa
import pyarrow.compute as pc

from clwl_spark.mq.read.captures import DELETED_COPY, DUMP, copy_subject
from clwl_spark.mq.read.mqsc import parsed_commands
from clwl_spark.mq.read.records import Attributes, DisplayObject, FileState, Key
from clwl_spark.mq.read.values import PREFIX
from clwl_spark.mq.text.lists import other_than
from clwl_spark.mq.vocabulary import DEFAULT_OBSERVER, SHARED, ChannelType
from clwl_spark.snapshots.comparison import effective_values
from clwl_spark.snapshots.qmgr_rows import is_defined_on
from clwl_spark.snapshots.sharing_groups import (
    COPY,
    GROUP,
    GROUP_TABLES,
    MemberObject,
    Membership,
    SharingGroups,
    listing_key,
)
from clwl_spark.snapshots.table_source import column_tuples
from clwl_spark.tables import CAPTURES, DEFINITIONS, QUEUE_MANAGERS, QUEUE_STATUS, QUEUES
from clwl_spark.tables import columns as c

Tables = Mapping[str, pa.Table]

_DEFINITION_TABLES: Final = other_than(GROUP_TABLES, QUEUE_STATUS.name)


def for_all_members(states: Sequence[FileState], base: Tables) -> Iterator[FileState]:
    """Yield the files of a change, each followed by its effect on the other members of its group.

    In `base`, every member must have its group's objects.
    """
    groups = Membership.of(base[QUEUE_MANAGERS.name])
    if not groups:
        yield from states
        return
    rows = base[QUEUES.name].filter(pc.field(c.QSGDISP) == SHARED)
    shared = set(column_tuples(rows, c.QMGR, c.QUEUE))
    private = _private_queues(base)
    postponed: list[FileState] = []
    for state in states:
        yield state
        for member in other_than(groups.members(state.qmgr), state.qmgr):
            own_states = [other for other in states if other.qmgr == member]
            effect = _effect_on_member(state, member, own_states, _queues_of(state.qmgr, shared))
            postponed += _spare_private_queues(effect, _queues_of(member, private), own_states)
            if effect.objects or effect.open or effect.views:
                yield effect
    yield from postponed


def _queues_of(qmgr: str, queues: Iterable[tuple[str, str]]) -> set[Key]:
    return {("queue", name) for owner, name in queues if owner == qmgr}


def _spare_private_queues(
    effect: FileState, private: set[Key], own_states: Sequence[FileState]
) -> list[FileState]:
    """Remove from a change's effect on a member whatever has the name of a private queue of it.

    Returns:
        The removed definitions that apply after all, because its own files delete that queue.
    """
    effect.open[:] = [
        script
        for script, command in parsed_commands(effect.open)
        if (command.kind, command.name) not in private
    ]
    effect.pending.difference_update(private)
    postponed = []
    for key in sorted(effect.objects.keys() & private):
        definition = effect.objects.pop(key)
        commands = (command for state in own_states for _, command in parsed_commands(state.open))
        if any(each.verb == "DELETE" and (each.kind, each.name) == key for each in commands):
            postponed.append(FileState(effect.qmgr, effect.source, objects={key: definition}))
    return postponed


def captures_with_deleted_copies(before: Tables, after: Tables) -> pa.Table:
    """Return `captures` with a row for each deleted copy, which its group would otherwise imply."""
    captures = after[CAPTURES.name]
    groups = Membership.of(before[QUEUE_MANAGERS.name])
    if not groups:
        return captures
    already_deleted = column_tuples(captures.filter(_is_deleted_copy()), c.QMGR, c.SUBJECT)
    existing = _copy_subjects(after)
    missing = (_copy_subjects(before) | set(already_deleted)) - existing

    # If no member has the object any more, the group's definition itself was deleted.
    snapshot_id = before[QUEUE_MANAGERS.name][c.SNAPSHOT_ID][0].as_py()
    rows = [
        {c.SNAPSHOT_ID: snapshot_id, c.QMGR: qmgr, c.SUBJECT: subject, c.WHOLE: True}
        for qmgr, subject in sorted(missing)
        if any((member, subject) in existing for member in groups.members(qmgr))
    ]
    deleted = pa.Table.from_pylist(rows, captures.schema)
    return pa.concat_tables([captures.filter(~_is_deleted_copy()), deleted])


def _copy_subjects(tables: Tables) -> set[tuple[str, str]]:
    return {(copy.qmgr, copy_subject(copy.kind, copy.name)) for copy in _groups_of(tables).copies}


def with_refreshed_copies(base: Tables, states: Sequence[FileState]) -> Tables:
    """Restore the deleted copies of the group definitions that a change alters, as MQ does."""
    captures = base[CAPTURES.name]
    if not captures.filter(_is_deleted_copy()).num_rows:
        return base
    groups = Membership.of(base[QUEUE_MANAGERS.name])
    for state in states:
        is_member = pc.field(c.QMGR).isin(groups.members(state.qmgr))
        for _, command in parsed_commands(state.open):
            if _is_of_group({**command.attributes, **command.kept}):
                is_named = pc.field(c.SUBJECT) == copy_subject(command.kind, command.name)
                captures = captures.filter(~(is_member & is_named))
    return with_group_objects({**base, CAPTURES.name: captures})


def with_group_objects(tables: Tables) -> dict[str, pa.Table]:
    """Return a snapshot's tables with each group's objects on all of its members."""
    groups = _groups_of(tables)
    return {table: groups.applied(table, rows) for table, rows in tables.items()}


def _is_deleted_copy() -> pc.Expression:
    return pc.starts_with(pc.field(c.SUBJECT), DELETED_COPY)


def _groups_of(tables: Tables) -> SharingGroups:
    return SharingGroups(tables[QUEUE_MANAGERS.name], tables.__getitem__)


def _effect_on_member(
    state: FileState, member: str, own_states: Sequence[FileState], shared: Collection[Key]
) -> FileState:
    """Select what a file states about group objects, unless the member's own files state it."""
    effect = FileState(member, state.source)
    for key, definition in state.objects.items():
        is_of_group = _is_of_group(definition.attributes, is_shown=definition.shown)
        if is_of_group and not any(key in own.objects for own in own_states):
            effect.objects[key] = definition

    for script, command in parsed_commands(state.open):
        key = (command.kind, command.name)
        if key in shared or _is_of_group({**command.attributes, **command.kept}):
            effect.open.append(script)
            if key in state.pending:
                effect.pending.add(key)

    with_own_depth = {queue for own in own_states for queue, _ in _depths(own)}
    for queue, status in _depths(state):
        if ("queue", queue) in shared and queue not in with_own_depth:
            effect.views.append(status)
    return effect


def _is_of_group(attributes: Attributes, *, is_shown: bool = False) -> bool:
    """Return whether a statement affects all members. Displaying a group definition does not."""
    stated = attributes.get("QSGDISP") or attributes.get(f"{PREFIX}QSGDISP", "")
    qsgdisp = stated.strip("'").upper()
    is_copied = not is_shown and attributes.get("CHLTYPE") != ChannelType.CLUSRCVR
    return qsgdisp == SHARED or (qsgdisp == GROUP and is_copied)


def _depths(state: FileState) -> Iterator[tuple[str, DisplayObject]]:
    for status in state.views:
        depth = status.attributes.get("CURDEPTH")
        if status.kind == "qstatus" and depth:
            name = status.attributes.get("QUEUE") or status.attributes.get("QSTATUS", "")
            yield name, replace(status, attributes={"QUEUE": name, "CURDEPTH": depth})


def _private_queues(tables: Tables) -> set[tuple[str, str]]:
    """Return (queue manager, name) of the fully defined queues that do not belong to a group."""
    is_private = ~pc.field(c.QSGDISP).isin([SHARED, GROUP, COPY])
    queues = tables[QUEUES.name].filter(is_private & (pc.field(c.OBSERVER) == DEFAULT_OBSERVER))
    whole = tables[DEFINITIONS.name].filter(pc.field(c.WHOLE) & (pc.field(c.KIND) == "queue"))
    private = set(column_tuples(queues, c.QMGR, c.QUEUE))
    fully_defined = set(column_tuples(whole, c.QMGR, c.OBJECT))
    return private & fully_defined


def without_superseded_listings(before: Tables, after: Tables) -> Tables:
    """Drop a member's unchanged rows of a group's object that another member's files change.

    `before` and `after` are two versions of the same files. The member then gets the new rows, or
    loses the object if it has disappeared from the other member's dump.
    """
    if not before:
        return after
    groups = Membership.of(after[QUEUE_MANAGERS.name])
    if not groups:
        return after
    superseded = _superseded_listings(before, after, groups)
    if not superseded:
        return after

    tables = dict(after)
    for table in _DEFINITION_TABLES:
        is_of_member = is_defined_on(table, groups)
        of_members = after[table].filter(is_of_member)
        is_current = [listing_key(table, row) not in superseded for row in of_members.to_pylist()]
        current = of_members.filter(pa.array(is_current, pa.bool_()))
        tables[table] = pa.concat_tables([after[table].filter(~is_of_member), current])
    return tables


def _superseded_listings(before: Tables, after: Tables, groups: Membership) -> set[MemberObject]:
    """Find the group objects that a member lists as before, but another changed or dropped."""
    listed = _groups_of(after).listed
    is_dump = (pc.field(c.SUBJECT) == DUMP) & pc.field(c.WHOLE)
    with_dump = set(after[CAPTURES.name].filter(is_dump)[c.QMGR].to_pylist())
    changed = {
        dropped for dropped in _groups_of(before).listed - listed if dropped.qmgr in with_dump
    }
    for table in _DEFINITION_TABLES:
        is_of_member = is_defined_on(table, groups)
        old_rows = before[table].filter(is_of_member)
        new_rows = after[table].filter(is_of_member)
        _, altered = effective_values(table).unmatched(old_rows, new_rows)
        changed |= listed & {listing_key(table, row) for row in altered.to_pylist()}

    on_all_members = {
        listing._replace(qmgr=member)
        for listing in changed
        for member in groups.members(listing.qmgr)
    }
    return listed & (on_all_members - changed)
