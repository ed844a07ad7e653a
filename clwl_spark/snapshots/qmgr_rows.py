"""The rows that belong to each queue manager, and their keys.

A queue manager's DISPLAY of its own objects takes precedence over their definitions (SEMANTICS S2),
but often shows only a few attributes. The rest are filled in from the definition. The row's source
records which, so that they can be filled in again when the definition changes.

Source: CONTRACT, "What MQ's texts become", 1.
"""

from collections.abc import Callable, Iterable, Mapping, Sequence
from functools import reduce
from itertools import repeat
from typing import Any, Final

import pyarrow as pa
import pyarrow.compute as pc
from pyspark.sql import Column, DataFrame
from pyspark.sql import functions as F

from clwl_spark.mq.attributes import ATTRIBUTES, Role, columns_with_role
from clwl_spark.mq.read.merge import KEYS
from clwl_spark.mq.text.lists import other_than
from clwl_spark.mq.vocabulary import DEFAULT_OBSERVER, QueueType
from clwl_spark.rows import Row, without_empty, without_keys, without_nulls
from clwl_spark.snapshots.comparison import CONTENT
from clwl_spark.snapshots.table_source import TableSource
from clwl_spark.tables import CLUSTER_CHANNELS, QUEUE_MANAGERS, QUEUES, TABLES, TOPICS, Table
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
    if c.OBSERVER not in rows.column_names:
        return rows[c.QMGR]
    if c.QMGR not in rows.column_names:
        return rows[c.OBSERVER]
    return pc.if_else(pc.equal(rows[c.OBSERVER], DEFAULT_OBSERVER), rows[c.QMGR], rows[c.OBSERVER])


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
        columns = other_than(TABLES[name].names, c.SNAPSHOT_ID)
        rows = source.read_or_empty(name, c.SNAPSHOT_ID, [snapshot_id])
        table = F.lit(name).alias(TABLE_COLUMN)
        row = F.to_json(F.struct(*columns)).alias(JSON_COLUMN)
        frames.append(rows.select(owner_column(TABLES[name]).alias(OWNER_COLUMN), table, row))
    return reduce(DataFrame.unionByName, frames)


def group_by_table(rows: Sequence[tuple[str, Row]]) -> dict[str, list[Row]]:
    tables: dict[str, list[Row]] = {}
    for table, row in rows:
        tables.setdefault(table, []).append(row)
    return tables


class RowKey(tuple[str, ...]):
    """A row's table name, followed by the values of its key columns (see `KEYS`).

    The key of a queue, topic or cluster channel is (table, observer, qmgr, name, cluster), and that
    of a queue manager ends after `qmgr`. The properties name those parts.
    """

    __slots__ = ()

    @property
    def table(self) -> str:
        return self[0]

    @property
    def observer(self) -> str:
        return self[1]

    @property
    def qmgr(self) -> str:
        return self[2]

    @property
    def name(self) -> str:
        return self[3]

    @property
    def cluster(self) -> str:
        return self[4]

    @property
    def without_cluster(self) -> "RowKey":
        """The key that an object's rows in all of its clusters have in common."""
        return RowKey(self[:4])

    def in_cluster(self, cluster: str) -> "RowKey":
        return RowKey((*self[:4], cluster))

    def seen_by(self, observer: str) -> "RowKey":
        """Return the key of the same object's row as another queue manager, or `*`, sees it."""
        return RowKey((self[0], observer, *self[2:]))


def make_key(table: str, *values: str) -> RowKey:
    return RowKey((table, *values))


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
    CLUSTER_CHANNELS.name: columns_with_role(CLUSTER_CHANNELS.name, Role.RULE, Role.SETTING),
    TOPICS.name: columns_with_role(TOPICS.name, Role.RULE, Role.SETTING),
}
"""The attributes that other queue managers learn, and route by."""


def row_key(table: str, row: Mapping[str, Any]) -> RowKey:
    """Return a row's key. A missing key column counts as `*`."""
    return RowKey((table, *map(row.get, KEYS[table], repeat(DEFAULT_OBSERVER))))


def self_display_key(key: RowKey, qmgr: str) -> RowKey | None:
    """Given the key of one of `qmgr`'s definitions, return that of its own DISPLAY of the object.

    Return None for any other key, and for a table that has no separate rows for DISPLAY output.
    """
    has_views = KEYS[key.table][:2] == (c.OBSERVER, c.QMGR)
    if has_views and key.observer == DEFAULT_OBSERVER and key.qmgr == qmgr:
        return key.seen_by(qmgr)
    return None


def is_newer(row: Mapping[str, Any], timestamp: str) -> bool:
    """Return whether a row was altered after a timestamp. False if either time is unknown."""
    return bool(timestamp) and (row.get(c.ALTERED) or "") > timestamp


def is_displayed(row: Mapping[str, Any]) -> bool:
    """Return whether a row is from a queue manager's DISPLAY, rather than a definition."""
    return bool(row.get(c.OBSERVER, DEFAULT_OBSERVER) != DEFAULT_OBSERVER)


def is_self_display(row: Mapping[str, Any]) -> bool:
    return is_displayed(row) and row[c.OBSERVER] == row.get(c.QMGR)


def is_owners_view(col: Callable[[str], Any]) -> Any:  # noqa: ANN401
    """Match definitions and owners' displays of their objects, with Spark's or Arrow's columns."""
    return (col(c.OBSERVER) == DEFAULT_OBSERVER) | (col(c.OBSERVER) == col(c.QMGR))


def is_defined_on(table: str, qmgrs: Iterable[str]) -> pc.Expression:
    """Select these queue managers' definitions, without the records of cluster caches."""
    is_own = pc.field(c.QMGR).isin(list(qmgrs))
    if c.OBSERVER not in TABLES[table].names:
        return is_own
    return is_own & (pc.field(c.OBSERVER) == DEFAULT_OBSERVER)


def defined_rows(tables: Tables, table: str) -> list[Row]:
    return [row for row in tables.get(table, ()) if not is_displayed(row)]


def rows_of(rows: Mapping[RowKey, Row], *tables: str) -> dict[RowKey, Row]:
    return {key: row for key, row in rows.items() if key.table in tables}


def as_displayed(table: str, row: Row) -> Row:
    """Return a row with only what DISPLAY showed, without values filled in from its definition."""
    source = str(row.get(c.SOURCE) or "")
    if _FILLED not in source:
        return row
    location, _, filled_columns = source.partition(_FILLED)
    nulls = dict.fromkeys(filled_columns.split(", "))
    displayed = {**row, **nulls, c.SOURCE: location}
    is_remote = table == QUEUES.name and displayed[c.QTYPE] == QueueType.QREMOTE
    if is_remote and displayed[c.RNAME] is None:
        # DISPLAY QCLUSTER never shows RNAME, so the queue's own name stands in for it.
        displayed[c.RNAME] = row[c.QUEUE]
    return displayed


def self_display_as_definitions(tables: Tables, qmgr: str) -> dict[str, list[Row]]:
    by_table = {
        table: [
            {**row, c.OBSERVER: DEFAULT_OBSERVER}
            for row in tables.get(table, ())
            if is_self_display(row) and row[c.QMGR] == qmgr
        ]
        for table in TABLES_WITH_VIEWS
    }
    return without_empty(by_table)


def supersede_display(
    rows: dict[RowKey, Row], key: RowKey, stated: Row, display_key: RowKey
) -> None:
    """Let the attributes that a later file states override an earlier DISPLAY of the object.

    Args:
        rows: a queue manager's rows; changed in place.
        key: the definition's key.
        stated: the values that the file gives the definition.
        display_key: the displayed row's key. Nothing happens if there is no such row.
    """
    if display_key not in rows:
        return
    displayed = rows[display_key]
    untouched = {*KEYS[display_key.table], *_ORIGIN_COLUMNS}
    untouched |= _UNDEFINED - without_nulls(stated).keys()
    overriding = without_keys(stated, untouched)
    if key not in rows:
        rows[display_key] = {**displayed, **overriding}
        return

    # Clear the displayed values, so that the definition supplies them from now on.
    cleared: Row = dict.fromkeys(overriding)
    if c.QTYPE in overriding and _has_no_rname(displayed):
        cleared[c.RNAME] = None
    rows[display_key] = {**displayed, **cleared}


def _has_no_rname(displayed: Row) -> bool:
    """Return whether a displayed QREMOTE has its own name in place of the RNAME that is unknown."""
    is_remote = displayed.get(c.QTYPE) == QueueType.QREMOTE
    return is_remote and displayed[c.RNAME] == displayed[c.QUEUE]


def fill_from_definition(table: str, row: Row, definition: Row) -> Row:
    """Fill a DISPLAY row's nulls from the object's definition, and list those in its `source`."""
    is_own = is_self_display(row)
    columns = ATTRIBUTES[table] if is_own else _ADVERTISED.get(table, ())
    lacks_rname = is_own and _has_no_rname(row)
    filled = {}
    for column in columns:
        is_unknown = row.get(column) is None or (lacks_rname and column == c.RNAME)
        if is_unknown and definition.get(column) is not None:
            filled[column] = definition[column]
    if filled.get(c.QTYPE) == QueueType.QREMOTE and definition.get(c.RNAME) is not None:
        filled[c.RNAME] = definition[c.RNAME]  # It distinguishes a queue manager alias.
    if not filled:
        return row

    source = row.get(c.SOURCE)
    if source:
        source = f"{source}{_FILLED}{', '.join(filled)}"
    return row | filled | {c.SOURCE: source}
