"""The rows that belong to each queue manager, and whether they are complete.

A queue manager's DISPLAY of its own objects takes precedence over their definitions (SEMANTICS S2),
but often shows only a few attributes. The rest are filled in from the definition. The row's source
records which, so that they can be filled in again when the definition changes.

Source: CONTRACT, "What MQ's texts become", 1.
"""

from collections.abc import Mapping, Sequence
from collections.abc import Set as AbstractSet
from dataclasses import dataclass
from functools import cached_property, reduce
from itertools import repeat
from typing import Any, Final

import pyarrow as pa
import pyarrow.compute as pc
from pyspark.sql import Column, DataFrame
from pyspark.sql import functions as F

from clwl_spark.mq.attributes import ATTRIBUTES, Role, columns_with_role
from clwl_spark.mq.read.captures import DUMP, QUEUE_TYPES, SCRIPT
from clwl_spark.mq.read.merge import KEYS
from clwl_spark.mq.read.records import PARTIAL, FileState
from clwl_spark.mq.vocabulary import DEFAULT_OBSERVER, QueueType
from clwl_spark.rows import Row
from clwl_spark.snapshots.comparison import CONTENT
from clwl_spark.snapshots.table_source import TableSource
from clwl_spark.tables import (
    CAPTURES,
    CLUSTER_CHANNELS,
    QUEUE_MANAGERS,
    QUEUES,
    TABLES,
    TOPICS,
    Table,
)
from clwl_spark.tables import columns as c

OWNER_COLUMN: Final = "text_of"
"""The column with a row's `row_owner`."""

TABLE_COLUMN: Final = "of"
JSON_COLUMN: Final = "row"


def row_owner(row: Mapping[str, Any]) -> str:
    """Return the queue manager that displayed a row, or for a definition the one that has it."""
    observer = row.get(c.OBSERVER, DEFAULT_OBSERVER)
    return str(row[c.QMGR] if observer == DEFAULT_OBSERVER else observer)


def row_owners(rows: pa.Table) -> pa.ChunkedArray:
    """Return, for each Arrow row, the queue manager that displayed it or else defines it."""
    first, *second = (rows[x] for x in (c.OBSERVER, c.QMGR) if x in rows.column_names)
    return pc.if_else(pc.equal(first, DEFAULT_OBSERVER), second[0], first) if second else first


def owner_column(table: Table) -> Column:
    """Return a Spark column of the queue manager that displayed each row or else defines it."""
    if c.OBSERVER not in table.names:
        return F.col(c.QMGR)
    if c.QMGR not in table.names:
        return F.col(c.OBSERVER)
    return F.when(F.col(c.OBSERVER) == DEFAULT_OBSERVER, F.col(c.QMGR)).otherwise(F.col(c.OBSERVER))


def rows_as_json(source: TableSource, snapshot_id: str) -> DataFrame:
    """Return all rows of a snapshot's tables as JSON in one DataFrame.

    Grain: one row per row of any table: its owner, its table, and its JSON without nulls.
    """
    frames = []
    for name in CONTENT:
        columns = [column for column in TABLES[name].names if column != c.SNAPSHOT_ID]
        rows = source.read_or_empty(name, c.SNAPSHOT_ID, [snapshot_id])
        table = F.lit(name).alias(TABLE_COLUMN)
        row = F.to_json(F.struct(*columns)).alias(JSON_COLUMN)
        frames.append(rows.select(owner_column(TABLES[name]).alias(OWNER_COLUMN), table, row))
    return reduce(DataFrame.unionByName, frames)


def group_by_table(rows: Sequence[tuple[str, Row]]) -> dict[str, list[Row]]:
    """Group (table name, row) pairs by table name."""
    tables: dict[str, list[Row]] = {}
    for table, row in rows:
        tables.setdefault(table, []).append(row)
    return tables


Key = tuple[Any, ...]
Tables = Mapping[str, Sequence[Row]]

TABLES_WITH_VIEWS: Final = (QUEUE_MANAGERS.name, CLUSTER_CHANNELS.name, QUEUES.name, TOPICS.name)
"""The tables in which a queue manager's display of its own objects has separate rows."""

_FILLED: Final = ", as defined: "
"""In the source of a displayed row, this precedes the columns that the definition filled in."""

_UNDEFINED: Final = frozenset({c.SUSPENDED, c.QMTYPE})
"""Attributes that a channel's own definition does not state."""

_ORIGIN_COLUMNS: Final = frozenset({c.SOURCE, c.ALTERED})
_ADVERTISED: Final = {
    QUEUES.name: [c.QTYPE, c.PUT_ENABLED, c.CLWLRANK, c.CLWLPRTY, c.DEFBIND],
    **{
        x.name: columns_with_role(x.name, Role.RULE, Role.SETTING)
        for x in (CLUSTER_CHANNELS, TOPICS)
    },
}
"""The attributes that other queue managers learn, and route by."""


def row_key(table: str, row: Mapping[str, Any]) -> Key:
    """Return a row's table name followed by its key values; a missing column counts as `*`."""
    return (table, *map(row.get, KEYS[table], repeat(DEFAULT_OBSERVER)))


def self_display_key(key: Key, qmgr: str) -> Key:
    """Return the row key of `qmgr`'s DISPLAY of an object it defines; () for another's object."""
    of_both = KEYS[key[0]][:2] == (c.OBSERVER, c.QMGR)
    return (key[0], qmgr, *key[2:]) if of_both and key[1:3] == (DEFAULT_OBSERVER, qmgr) else ()


def is_displayed(row: Mapping[str, Any]) -> bool:
    """Return whether a row is from a queue manager's DISPLAY, rather than a definition."""
    return bool(row.get(c.OBSERVER, DEFAULT_OBSERVER) != DEFAULT_OBSERVER)


def is_self_display(row: Mapping[str, Any]) -> bool:
    """Return whether a row is a queue manager's display of one of its own objects."""
    return is_displayed(row) and row[c.OBSERVER] == row.get(c.QMGR)


def as_displayed(table: str, row: Row) -> Row:
    """Return a row with only what DISPLAY showed, without values filled in from its definition."""
    location, is_filled, columns = str(row.get(c.SOURCE) or "").partition(_FILLED)
    if not is_filled:
        return row
    displayed = {**row, **dict.fromkeys(columns.split(", ")), c.SOURCE: location}
    is_remote = table == QUEUES.name and displayed[c.QTYPE] == QueueType.QREMOTE
    if is_remote and displayed[c.RNAME] is None:
        # DISPLAY QCLUSTER never shows RNAME, so the queue's own name stands in for it.
        displayed[c.RNAME] = row[c.QUEUE]
    return displayed


def self_display_as_definitions(tables: Tables, qmgr: str) -> dict[str, list[Row]]:
    """Return a queue manager's DISPLAY of its own objects as definition rows, by table."""
    by_table = {
        table: [
            {**row, c.OBSERVER: DEFAULT_OBSERVER}
            for row in tables.get(table, ())
            if is_self_display(row) and row[c.QMGR] == qmgr
        ]
        for table in TABLES_WITH_VIEWS
    }
    return {table: rows for table, rows in by_table.items() if rows}


def supersede_display(rows: dict[Key, Row], key: Key, stated: Row, display_key: Key) -> None:
    """Let the attributes that a later file states override an earlier DISPLAY of the object.

    Args:
        rows: a queue manager's rows by `row_key`; changed in place.
        key: the definition's key.
        display_key: the displayed row's key. Nothing happens if there is no such row.
    """
    if display_key not in rows:
        return
    left = {*KEYS[display_key[0]], *_ORIGIN_COLUMNS} | {
        x for x in _UNDEFINED if stated.get(x) is None
    }
    new = {x: value for x, value in stated.items() if x not in left}
    displayed = rows[display_key]
    if key not in rows:
        rows[display_key] = {**displayed, **new}
        return
    if c.QTYPE in new and _has_no_rname(displayed):
        new[c.RNAME] = None
    # From now on, the definition supplies these values.
    rows[display_key] = {**displayed, **dict.fromkeys(new)}


def _has_no_rname(displayed: Row) -> bool:
    """Return whether a displayed QREMOTE has its own name in place of the RNAME that is unknown."""
    is_remote = displayed.get(c.QTYPE) == QueueType.QREMOTE
    return is_remote and displayed[c.RNAME] == displayed[c.QUEUE]


def fill_from_definition(table: str, row: Row, definition: Row) -> Row:
    """Fill a DISPLAY row's nulls from the object's definition, and list those in its `source`."""
    columns = ATTRIBUTES[table] if is_self_display(row) else _ADVERTISED.get(table, ())
    lacks_rname = is_self_display(row) and _has_no_rname(row)
    taken = {
        x: definition[x]
        for x in columns
        if definition.get(x) is not None and (row.get(x) is None or (x == c.RNAME and lacks_rname))
    }
    if taken.get(c.QTYPE) == QueueType.QREMOTE and definition.get(c.RNAME) is not None:
        taken[c.RNAME] = definition[c.RNAME]  # It distinguishes a queue manager alias.
    if not taken:
        return row
    source = row.get(c.SOURCE) and f"{row[c.SOURCE]}{_FILLED}{', '.join(taken)}"
    return row | taken | {c.SOURCE: source}


_LISTED_BY: Final = {QUEUES.name: ("QUEUE", c.QUEUE), TOPICS.name: ("TOPIC", c.TOPIC)}
"""Table -> the subject of the capture that lists all its objects, and the column of their names."""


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
    stated: AbstractSet[Key]
    merging: bool

    def would_list(self, table: str, qmgr: str, name: str) -> bool:
        """Return whether a host's complete dump or DISPLAY would list an object if it existed."""
        if (
            table not in _LISTED_BY
            or (capture := (qmgr, _LISTED_BY[table][0])) not in self._complete_captures
        ):
            return False
        if (CAPTURES.name, *capture) in self.stated:
            return True
        # An object that a cache first shows in a later snapshot was created after the list.
        observers = self._earlier_observers.get((table, qmgr, name), set())
        return observers.isdisjoint((DEFAULT_OBSERVER, qmgr)) and (self.merging or bool(observers))

    @cached_property
    def _complete_captures(self) -> set[tuple[str, str]]:
        """The (queue manager, object type) for which a dump or DISPLAY lists all objects."""
        return {(x[c.QMGR], x[c.SUBJECT]) for x in self.captures.to_pylist() if x[c.WHOLE]}

    @cached_property
    def _earlier_observers(self) -> dict[Key, set[str]]:
        """Map each queue and topic to the queue managers that had displayed it; `*` = defined."""
        found: dict[Key, set[str]] = {}
        for table, (_, name) in _LISTED_BY.items():
            for row in self.earlier[table].select([c.OBSERVER, c.QMGR, name]).to_pylist():
                found.setdefault((table, row[c.QMGR], row[name]), set()).add(row[c.OBSERVER])
        return found


def note_completeness(
    rows: dict[Key, Row], states: Sequence[FileState], earlier: Tables, *, merging: bool
) -> bool:
    """Record whether all of a queue manager's queues are known, adding its row if it is missing.

    MQ needs no ALTER QMGR, so a script without one describes a queue manager with defaults.

    Args:
        rows: (table, key) -> row of the queue manager; changed in place.
        states: its input files.
        earlier: its rows before these files, by table.
        merging: the files add to the snapshot's input; otherwise they are a change to a base.

    Returns:
        Whether these files give the row without stating it.
    """
    qmgr = states[0].qmgr
    key = (QUEUE_MANAGERS.name, DEFAULT_OBSERVER, qmgr)
    objects = [(state.source, x) for state in states for x in state.objects.values()]
    objects = [x for x in objects if x[1].kind != "process"]
    scripted = [(file, x) for file, x in objects if not x.shown and not x.implied]
    first = scripted or [(file, x) for file, x in objects if x.shown and x.kind == "queue"]
    source = next((f"{file}:{x.line}" for file, x in first), None)
    if key not in rows:
        if source is None:
            return False
        blank = dict.fromkeys(x for x in QUEUE_MANAGERS.names if x != c.SNAPSHOT_ID)
        rows[key] = {**blank, c.OBSERVER: DEFAULT_OBSERVER, c.QMGR: qmgr, c.SOURCE: source}
    rows[key][c.QUEUES_COMPLETE] = _are_queues_complete(states, earlier, merging=merging)
    is_script = scripted and not any(DUMP in x.captured or x.rejects for x in states)
    if (
        is_script
        and (merging or not any(earlier.values()))
        and _scripts_define_all_queues(states, earlier)
    ):
        capture = {
            c.QMGR: qmgr,
            c.SUBJECT: SCRIPT,
            c.WHOLE: True,
            c.SOURCE: source,
            c.ALTERED: None,
        }
        rows.setdefault((CAPTURES.name, qmgr, SCRIPT), capture)
    is_implied = not any(x.kind == "qmgr" for _, x in objects)
    return is_implied and source is not None and rows[key].get(c.SOURCE) == source


def _are_queues_complete(
    states: Sequence[FileState], earlier: Tables, *, merging: bool
) -> bool | None:
    """Return whether all of a queue manager's queues are known. Earlier releases left it None."""
    objects = [x for state in states for x in state.objects.values() if not x.implied]
    scripted = [x for x in objects if not x.shown]
    if any(PARTIAL in x.attributes for x in scripted):
        return False
    is_dump = any(x.kind == "qmgr" and not x.is_change for x in scripted)
    if is_dump or _display_lists_all_queues(states):
        return True
    heads, queues = (
        [x for x in earlier.get(table.name, ()) if x[c.OBSERVER] == DEFAULT_OBSERVER]
        for table in (QUEUE_MANAGERS, QUEUES)
    )
    before: bool | None = heads[0].get(c.QUEUES_COMPLETE) if heads else None
    if not (heads or queues):
        before = False
    # A script lists all queues unless it is a change to a base, or other queues are known.
    is_first = merging or not any(earlier.values())
    return (is_first and _scripts_define_all_queues(states, earlier)) or before


def _scripts_define_all_queues(states: Sequence[FileState], earlier: Tables) -> bool:
    """Return whether scripts define every known queue, apart from MQ's own."""
    objects = [x for state in states for x in state.objects.values() if not x.implied]
    scripted = [x for x in objects if not x.shown]
    queues = {x.name for x in objects if x.kind == "queue"}
    queues |= {
        x[c.QUEUE] for x in earlier.get(QUEUES.name, ()) if x[c.OBSERVER] == DEFAULT_OBSERVER
    }
    others = queues - {x.name for x in scripted if x.kind == "queue"}
    is_partial = any(PARTIAL in x.attributes for x in scripted)
    return bool(scripted) and not is_partial and all(x.startswith("SYSTEM.") for x in others)


def _display_lists_all_queues(states: Sequence[FileState]) -> bool:
    """Return whether DISPLAY listed all queues, with the USAGE that marks transmission queues."""
    usable = [x for x in states if "queue" not in x.unread and QUEUES.name not in x.refused]
    local = [x for state in usable for x in state.objects.values() if x.subtype == "QLOCAL"]
    with_usage = {x.name for x in local if "USAGE" in x.attributes}
    listed = {qtype for state in usable for qtype in state.listed}
    return bool(local) and listed == QUEUE_TYPES and with_usage == {x.name for x in local}
