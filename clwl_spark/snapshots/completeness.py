"""Decide whether a snapshot has all of a queue manager's objects, so that absence means deletion.

Source: CONTRACT, "What MQ's texts become", 1.
"""

from collections.abc import Callable, Mapping, Sequence
from collections.abc import Set as AbstractSet
from dataclasses import dataclass
from functools import cached_property
from typing import Final

import pyarrow as pa

from clwl_spark.mq.attributes import OBJECT_TABLES
from clwl_spark.mq.read.captures import DUMP, QUEUE_TYPES, SCRIPT
from clwl_spark.mq.read.records import (
    PARTIAL,
    Definition,
    FileState,
    all_definitions,
    by_name,
    definitions_of,
    with_subtype,
)
from clwl_spark.mq.vocabulary import DEFAULT_OBSERVER
from clwl_spark.rows import Row, without_keys
from clwl_spark.snapshots.qmgr_rows import RowKey, Tables, defined_rows, make_key
from clwl_spark.snapshots.table_source import column_tuples
from clwl_spark.tables import CAPTURES, QUEUE_MANAGERS, QUEUES, TOPICS
from clwl_spark.tables import columns as c

_CAPTURE_SUBJECTS: Final = {QUEUES.name: "QUEUE", TOPICS.name: "TOPIC"}
"""Table -> the subject of the capture that lists all its objects."""


@dataclass(frozen=True)
class Inventories:
    """The complete lists of their own objects that queue managers gave in a dump or a DISPLAY.

    Attributes:
        captures: that table, after the new files.
        earlier: the snapshot's tables before the new files.
        stated: the keys of the rows that the new files state.
        merging: the files add to the snapshot's input; otherwise they are a change to a base.
    """

    captures: pa.Table
    earlier: Mapping[str, pa.Table]
    stated: AbstractSet[RowKey]
    merging: bool

    def would_list(self, table: str, qmgr: str, name: str) -> bool:
        """Return whether a host's complete dump or DISPLAY would list an object if it existed."""
        subject = _CAPTURE_SUBJECTS.get(table)
        if subject is None or (qmgr, subject) not in self._complete_captures:
            return False
        if make_key(CAPTURES.name, qmgr, subject) in self.stated:
            return True

        # The list is older than the new files, so the object may have been created since.
        observers = self._earlier_observers.get((table, qmgr, name), set())
        if DEFAULT_OBSERVER in observers or qmgr in observers:
            return False
        # An object that a cache first shows in a later snapshot was created after the list.
        return self.merging or bool(observers)

    @cached_property
    def _complete_captures(self) -> set[tuple[str, str]]:
        complete = self.captures.filter(self.captures[c.WHOLE])
        return set(column_tuples(complete, c.QMGR, c.SUBJECT))

    @cached_property
    def _earlier_observers(self) -> dict[tuple[str, str, str], set[str]]:
        """Map (table, host, name) to the queue managers that had displayed it; `*` = defined."""
        observers: dict[tuple[str, str, str], set[str]] = {}
        for table in _CAPTURE_SUBJECTS:
            rows = column_tuples(self.earlier[table], c.OBSERVER, c.QMGR, OBJECT_TABLES[table].name)
            for observer, qmgr, name in rows:
                observers.setdefault((table, qmgr, name), set()).add(observer)
        return observers


def note_completeness(
    rows: dict[RowKey, Row], states: Sequence[FileState], earlier: Tables, *, merging: bool
) -> bool:
    """Record whether all of a queue manager's queues are known, adding its row if it is missing.

    MQ needs no ALTER QMGR, so a script without one describes a queue manager with defaults.

    Args:
        rows: the queue manager's rows; changed in place.
        states: its input files.
        earlier: its rows before these files, by table.
        merging: the files add to the snapshot's input; otherwise they are a change to a base.

    Returns:
        Whether these files give the queue manager's row without stating it.
    """
    qmgr = states[0].qmgr
    key = make_key(QUEUE_MANAGERS.name, DEFAULT_OBSERVER, qmgr)
    scripted_at = _first_location(states, _is_scripted)
    source = scripted_at or _first_location(states, lambda row: row.shown and row.kind == "queue")
    if key not in rows:
        if source is None:
            return False
        nulls = without_keys(dict.fromkeys(QUEUE_MANAGERS.names), [c.SNAPSHOT_ID])
        rows[key] = {**nulls, c.OBSERVER: DEFAULT_OBSERVER, c.QMGR: qmgr, c.SOURCE: source}
    rows[key][c.QUEUES_COMPLETE] = _are_queues_complete(states, earlier, merging=merging)

    has_dump_or_rejects = any(DUMP in state.captured or state.rejects for state in states)
    is_script = scripted_at and not has_dump_or_rejects
    if is_script and _scripts_define_all_queues(states, earlier, merging=merging):
        capture = {c.QMGR: qmgr, c.SUBJECT: SCRIPT, c.WHOLE: True, c.SOURCE: source}
        rows.setdefault(make_key(CAPTURES.name, qmgr, SCRIPT), capture | {c.ALTERED: None})

    is_stated = bool(definitions_of(states, "qmgr"))
    return not is_stated and source is not None and rows[key].get(c.SOURCE) == source


def _is_scripted(definition: Definition) -> bool:
    return not definition.shown and not definition.implied


def _first_location(
    states: Sequence[FileState], matches: Callable[[Definition], bool]
) -> str | None:
    """Return the `file:line` of the first matching object that is not a PROCESS, or None."""
    for state in states:
        for definition in state.objects.values():
            if definition.kind != "process" and matches(definition):
                return f"{state.source}:{definition.line}"
    return None


def _are_queues_complete(
    states: Sequence[FileState], earlier: Tables, *, merging: bool
) -> bool | None:
    """Return whether all of a queue manager's queues are known. None means undecided."""
    scripted = list(filter(_is_scripted, all_definitions(states)))
    if any(PARTIAL in definition.attributes for definition in scripted):
        return False
    is_dump = any(definition.kind == "qmgr" and not definition.is_change for definition in scripted)
    is_listed = is_dump or _display_lists_all_queues(states)
    if is_listed or _scripts_define_all_queues(states, earlier, merging=merging):
        return True

    # The files do not decide it, so it stays as it was.
    if qmgr_rows := defined_rows(earlier, QUEUE_MANAGERS.name):
        were_complete: bool | None = qmgr_rows[0].get(c.QUEUES_COMPLETE)
        return were_complete
    return None if defined_rows(earlier, QUEUES.name) else False


def _scripts_define_all_queues(
    states: Sequence[FileState], earlier: Tables, *, merging: bool
) -> bool:
    if not merging and any(earlier.values()):
        return False  # A change to a base has only what changes.
    scripted = list(filter(_is_scripted, all_definitions(states)))
    if not scripted or any(PARTIAL in definition.attributes for definition in scripted):
        return False
    queues = definitions_of(states, "queue")
    known = {queue.name for queue in queues if not queue.implied}
    known |= {row[c.QUEUE] for row in defined_rows(earlier, QUEUES.name)}
    unscripted = known - by_name(filter(_is_scripted, queues)).keys()
    return all(name.startswith("SYSTEM.") for name in unscripted)


def _display_lists_all_queues(states: Sequence[FileState]) -> bool:
    """Return whether DISPLAY listed all queues, with the USAGE that marks transmission queues."""
    usable = [
        state
        for state in states
        if "queue" not in state.unread and QUEUES.name not in state.refused
    ]
    listed_types = set[str]().union(*(state.listed for state in usable))
    local_queues = with_subtype(all_definitions(usable), "QLOCAL")
    names = by_name(local_queues).keys()
    with_usage = {queue.name for queue in local_queues if "USAGE" in queue.attributes}
    return bool(names) and listed_types == QUEUE_TYPES and with_usage == names
