"""Carry a change to a queue-sharing group's object from one member's files to all members.

Source: SEMANTICS S4.
"""

from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from dataclasses import replace

import pyarrow as pa
import pyarrow.compute as pc

from clwl_spark.mq.read.captures import DELETED_COPY, DUMP, copy_subject
from clwl_spark.mq.read.mqsc import Command, parse_command
from clwl_spark.mq.read.records import (
    Attributes,
    DisplayObject,
    FileState,
    Key,
    ScriptCommand,
    StatementError,
)
from clwl_spark.mq.read.values import PREFIX
from clwl_spark.mq.vocabulary import DEFAULT_OBSERVER, SHARED, ChannelType
from clwl_spark.snapshots.comparison import effective_values
from clwl_spark.snapshots.sharing_groups import (
    COPY,
    GROUP,
    GROUP_TABLES,
    Membership,
    SharingGroups,
    listing_key,
)
from clwl_spark.tables import CAPTURES, DEFINITIONS, QUEUE_MANAGERS, QUEUE_STATUS, QUEUES, TABLES
from clwl_spark.tables import columns as c

Tables = Mapping[str, pa.Table]


def for_all_members(states: Sequence[FileState], base: Tables) -> Iterator[FileState]:
    """Yield the files of a change, each followed by its effect on the other members of its group.

    In `base`, every member must have its group's objects.
    """
    groups = Membership.of(base[QUEUE_MANAGERS.name])
    shared = _shared_queues(base) if groups else set()
    private = _private_queues(base) if groups else set()
    last: list[FileState] = []
    for state in states:
        yield state
        for member in (x for x in groups.members(state.qmgr) if x != state.qmgr):
            queues = {("queue", name) for qmgr, name in shared if qmgr == state.qmgr}
            own = [x for x in states if x.qmgr == member]
            echo = _echo(state, member, own, queues)
            # A member keeps its private queue of the same name, until its own files delete that.
            kept = {("queue", name) for qmgr, name in private if qmgr == member}
            echo.open[:] = [
                x for x, y in _deferred_commands(echo.open) if (y.kind, y.name) not in kept
            ]
            echo.pending.difference_update(kept)
            for key in sorted(echo.objects.keys() & kept):
                definition = echo.objects.pop(key)
                commands = (y for x in own for _, y in _deferred_commands(x.open))
                if any((x.verb, x.kind, x.name) == ("DELETE", *key) for x in commands):
                    last.append(FileState(member, state.source, objects={key: definition}))
            if echo.objects or echo.open or echo.views:
                yield echo
    yield from last


def captures_with_deleted_copies(before: Tables, after: Tables) -> pa.Table:
    """Return `captures` with a row for each deleted copy, which its group would otherwise imply."""
    captures = after[CAPTURES.name]
    if not (groups := Membership.of(before[QUEUE_MANAGERS.name])):
        return captures
    old, new = (
        {(qmgr, copy_subject(*key)) for qmgr, *key in _groups_of(x).copies} for x in (before, after)
    )
    old |= {(x[c.QMGR], x[c.SUBJECT]) for x in captures.filter(_is_deleted_copy()).to_pylist()}
    snapshot_id = before[QUEUE_MANAGERS.name][c.SNAPSHOT_ID][0].as_py()
    rows = [
        {c.SNAPSHOT_ID: snapshot_id, c.QMGR: qmgr, c.SUBJECT: subject, c.WHOLE: True}
        for qmgr, subject in sorted(old - new)
        if any((x, subject) in new for x in groups.members(qmgr))
    ]
    deleted = pa.Table.from_pylist(rows, captures.schema)
    return pa.concat_tables([captures.filter(~_is_deleted_copy()), deleted])


def with_refreshed_copies(base: Tables, states: Sequence[FileState]) -> Tables:
    """Restore the deleted copies of the group definitions that a change alters, as MQ does."""
    captures = base[CAPTURES.name]
    if not captures.filter(_is_deleted_copy()).num_rows:
        return base
    groups = Membership.of(base[QUEUE_MANAGERS.name])
    for state in states:
        is_member = pc.field(c.QMGR).isin(groups.members(state.qmgr))
        for _, x in _deferred_commands(state.open):
            if _is_of_group({**x.attributes, **x.kept}):
                is_named = pc.field(c.SUBJECT) == copy_subject(x.kind, x.name)
                captures = captures.filter(~(is_member & is_named))
    tables = {**base, CAPTURES.name: captures}
    refreshed = _groups_of(tables)
    return {x: refreshed.applied(x, rows) for x, rows in tables.items()}


def _is_deleted_copy() -> pc.Expression:
    return pc.starts_with(pc.field(c.SUBJECT), DELETED_COPY)


def _groups_of(tables: Tables) -> SharingGroups:
    return SharingGroups(tables[QUEUE_MANAGERS.name], tables.__getitem__)


def _echo(
    state: FileState, member: str, own: Sequence[FileState], shared: Collection[Key]
) -> FileState:
    """Select what a file states about group objects, unless a member's `own` files state it."""
    echo = FileState(member, state.source)
    for key, x in state.objects.items():
        if _is_of_group(x.attributes, is_shown=x.shown) and all(key not in y.objects for y in own):
            echo.objects[key] = x
    for script, command in _deferred_commands(state.open):
        key = (command.kind, command.name)
        if key in shared or _is_of_group({**command.attributes, **command.kept}):
            echo.open.append(script)
            echo.pending.update({key} & state.pending)
    displayed = {name for x in own for name, _ in _depths(x)}
    echo.views.extend(x for y, x in _depths(state) if ("queue", y) in shared and y not in displayed)
    return echo


def _is_of_group(attributes: Attributes, *, is_shown: bool = False) -> bool:
    """Return whether a statement affects all members. Displaying a group definition does not."""
    value = (attributes.get("QSGDISP") or attributes.get(f"{PREFIX}QSGDISP", "")).strip("'").upper()
    is_copied = not is_shown and attributes.get("CHLTYPE") != ChannelType.CLUSRCVR
    return value == SHARED or (value == GROUP and is_copied)


def _deferred_commands(scripts: Iterable[ScriptCommand]) -> Iterator[tuple[ScriptCommand, Command]]:
    for script in scripts:
        try:
            yield script, parse_command(script.text, lenient=True)
        except StatementError:
            continue  # The member whose file has the command reports it.


def _depths(state: FileState) -> Iterator[tuple[str, DisplayObject]]:
    """Yield each queue whose CURDEPTH a file shows, with a status that has only that."""
    for x in state.views:
        if x.kind == "qstatus" and (depth := x.attributes.get("CURDEPTH")):
            name = x.attributes.get("QUEUE") or x.attributes.get("QSTATUS", "")
            yield name, replace(x, attributes={"QUEUE": name, "CURDEPTH": depth})


def _shared_queues(tables: Tables) -> set[tuple[str, str]]:
    rows = tables[QUEUES.name].filter(pc.field(c.QSGDISP) == SHARED).select([c.QMGR, c.QUEUE])
    return {(x[c.QMGR], x[c.QUEUE]) for x in rows.to_pylist()}


def _private_queues(tables: Tables) -> set[tuple[str, str]]:
    """Return (queue manager, name) of the fully defined queues that do not belong to a group."""
    is_private = ~pc.field(c.QSGDISP).isin([SHARED, GROUP, COPY])
    queues = tables[QUEUES.name].filter(is_private & (pc.field(c.OBSERVER) == DEFAULT_OBSERVER))
    whole = tables[DEFINITIONS.name].filter(pc.field(c.WHOLE) & (pc.field(c.KIND) == "queue"))
    found, known = (
        {*zip(x[c.QMGR].to_pylist(), x[name].to_pylist(), strict=True)}
        for x, name in ((queues, c.QUEUE), (whole, c.OBJECT))
    )
    return found & known


def without_superseded_listings(before: Tables, after: Tables) -> Tables:
    """Drop a member's unchanged rows of a group's object that another member's files change.

    `before` and `after` are two versions of the same files. The member then gets the new rows, or
    loses the object if it has disappeared from the other member's dump.
    """
    if not before or not (groups := Membership.of(after[QUEUE_MANAGERS.name])):
        return after
    old, new = (_groups_of(x).listed for x in (before, after))
    is_dump = (pc.field(c.SUBJECT) == DUMP) & pc.field(c.WHOLE)
    dumped = {*after[CAPTURES.name].filter(is_dump)[c.QMGR].to_pylist()}
    changed = {x for x in old - new if x[0] in dumped}
    tables = [x for x in GROUP_TABLES if x != QUEUE_STATUS.name]
    for table in tables:
        sides = (x[table].filter(_is_defined_on(table, groups)) for x in (before, after))
        rows = effective_values(table).unmatched(*sides)[1]
        changed |= new & {listing_key(table, x) for x in rows.to_pylist()}
    stale = new & {(y, *x[1:]) for x in changed for y in groups.members(x[0])} - changed
    result = {**after}
    for table in tables if stale else ():
        is_own = _is_defined_on(table, groups)
        own = after[table].filter(is_own)
        kept = pa.array([listing_key(table, x) not in stale for x in own.to_pylist()], pa.bool_())
        result[table] = pa.concat_tables([after[table].filter(~is_own), own.filter(kept)])
    return result


def _is_defined_on(table: str, qmgrs: Iterable[str]) -> pc.Expression:
    """Select these queue managers' definitions, without the records of cluster caches."""
    is_own = pc.field(c.QMGR).isin([*qmgrs])
    has_views = c.OBSERVER in TABLES[table].names
    return is_own & (pc.field(c.OBSERVER) == DEFAULT_OBSERVER) if has_views else is_own
