"""Carry a change to a queue-sharing group's object from one member's files to all members.

Source: SEMANTICS S4.
"""

from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from dataclasses import replace

import pyarrow as pa
import pyarrow.compute as pc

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
from clwl_spark.snapshots.sharing_groups import COPY, GROUP, Membership
from clwl_spark.tables import DEFINITIONS, QUEUE_MANAGERS, QUEUES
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
    """Drop a member's unchanged rows of a group's queue that another member's files change.

    `before` and `after` are two versions of the same files. The member then gets the new rows.
    """
    if not before or not (groups := Membership.of(after[QUEUE_MANAGERS.name])):
        return after
    is_of_group = pc.field(c.QSGDISP).isin([SHARED, GROUP]) & (
        pc.field(c.OBSERVER) == DEFAULT_OBSERVER
    )
    old, new = (x[QUEUES.name].filter(is_of_group) for x in (before, after))
    listed, changed = (
        {(x[c.QMGR], x[c.QUEUE]) for x in rows.to_pylist()}
        for rows in (new, effective_values(QUEUES.name).unmatched(old, new)[1])
    )
    superseded = {(x, name) for qmgr, name in changed for x in groups.members(qmgr)} & listed
    keys = pa.array([f"{qmgr} {name}" for qmgr, name in superseded - changed], pa.string())
    tables = {**after}
    for table, name, column, value in (
        (QUEUES.name, c.QUEUE, c.OBSERVER, DEFAULT_OBSERVER),
        (DEFINITIONS.name, c.OBJECT, c.KIND, "queue"),
    ):
        rows = after[table]
        is_named = pc.is_in(pc.binary_join_element_wise(rows[c.QMGR], rows[name], " "), keys)
        tables[table] = rows.filter(pc.invert(pc.and_(is_named, pc.equal(rows[column], value))))
    return tables
