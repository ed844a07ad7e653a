"""Find the columns of a topology table that have lost their values, and restore the last known.

When a source drops a column, loaders leave it null in all new rows. Null would mean MQ's default,
so a put-disabled queue would count as enabled. Source: SEMANTICS S10.
"""

from collections.abc import Collection, Mapping
from typing import Final

import pyarrow as pa
import pyarrow.compute as pc

from clwl_spark.mq.attributes import ATTRIBUTES, Role, Text
from clwl_spark.mq.text.lists import among, other_than
from clwl_spark.rows import Row, group_by, pick
from clwl_spark.snapshots.table_columns import INHIBITED
from clwl_spark.snapshots.table_values import is_null_text, without_deleted_rows
from clwl_spark.tables import Table
from clwl_spark.tables import columns as c
from clwl_spark.tables.normalize.spellings import PADDING

_EVERYONE: Final = ("", "*")

StatedColumns = Mapping[str, Collection[str]]
"""A queue manager -> the columns in which one of its rows has a value, as the user wrote them."""


def _watched_columns(table: Table) -> list[str]:
    """Return the columns that can lose their values. A queue without a type is invalid instead."""
    attributes = ATTRIBUTES.get(table.name, {})
    names = [name for name, attribute in attributes.items() if attribute.role is not Role.COUNT]
    return [*among([c.CLUSTER], table.keys), *other_than(names, c.QTYPE)]


def _is_text(table: Table, column: str) -> bool:
    return column == c.CLUSTER or isinstance(ATTRIBUTES[table.name][column].values, Text)


def _trimmed(cells: pa.ChunkedArray) -> pa.ChunkedArray:
    return pc.utf8_trim(cells, characters=PADDING).fill_null("")


def stated_columns(table: Table, texts: pa.Table) -> StatedColumns:
    """Find the columns that a user's rows state.

    Cleaned rows cannot show this, because they also have null for NOTRIGGER and ASPARENT.
    """
    if c.QMGR not in texts.column_names:
        return {}
    texts = without_deleted_rows(texts)
    owners = _trimmed(texts[c.QMGR])
    if c.OBSERVER in texts.column_names:
        observers = _trimmed(texts[c.OBSERVER])
        owners = pc.if_else(pc.is_in(observers, pa.array(_EVERYONE)), owners, observers)

    stated: dict[str, list[str]] = {qmgr: [] for qmgr in pc.unique(owners).to_pylist()}
    for column in _watched_columns(table):
        for name in among([column, INHIBITED.get(column, "")], texts.column_names):
            is_null = is_null_text(texts[name])
            # A blank is a value only where MQ or clwl writes one, as in DEADQ('').
            if not (_is_text(table, column) or "" in ATTRIBUTES[table.name][column].words.values()):
                is_null = pc.or_(is_null, pc.equal(_trimmed(texts[name]), ""))
            for qmgr in pc.unique(owners.filter(pc.invert(is_null))).to_pylist():
                stated[qmgr].append(column)
    return stated


def columns_in_stored(table: Table, rows: pa.Table) -> list[str]:
    """Return the columns that one queue manager's cleaned rows may have stated."""
    attributes = ATTRIBUTES.get(table.name, {})
    return [
        column
        for column in _watched_columns(table)
        if not pc.all(is_null_text(rows[column].cast(pa.string()))).as_py()
        or (column in attributes and None in attributes[column].words.values())
    ]


def lost_columns(
    table: Table, before: pa.Table, now: pa.Table, stated: Collection[str]
) -> list[str]:
    """Return the columns with a value in all of a queue manager's rows `before`, and none `now`."""
    lost = [
        column
        for column in other_than(_watched_columns(table), *stated)
        if _is_full(table, column, before[column])
    ]
    # Other objects can have other attributes, as when a local queue replaces the only alias.
    return lost if lost and _objects(table, before).keys() & _objects(table, now).keys() else []


def _is_full(table: Table, column: str, cells: pa.ChunkedArray) -> bool:
    if cells.null_count or not _is_text(table, column):
        return not cells.null_count
    return not pc.any(pc.or_(is_null_text(cells), pc.equal(cells, ""))).as_py()


def _objects(table: Table, rows: pa.Table) -> dict[tuple[object, ...], list[Row]]:
    """Group rows by their object, which has one for each of its clusters."""
    names = [*other_than(table.keys[1:], c.CLUSTER), *among([c.QTYPE], table.names)]
    return group_by(rows.to_pylist(), lambda row: tuple(row[name] for name in names))


def with_last_values(
    table: Table, before: pa.Table, now: pa.Table, columns: Collection[str]
) -> pa.Table:
    """Give the objects that were known `before` their values of then, in some columns."""
    known = _objects(table, before)
    rows = []
    for name, own_rows in _objects(table, now).items():
        earlier = known.get(name)
        if not earlier:
            rows += own_rows
        elif c.CLUSTER in columns:
            rows += [own_rows[0] | pick(row, columns) for row in earlier]
        else:
            by_cluster = {row.get(c.CLUSTER): pick(row, columns) for row in earlier}
            elsewhere = pick(earlier[0], columns)
            rows += [row | by_cluster.get(row.get(c.CLUSTER), elsewhere) for row in own_rows]
    return pa.Table.from_pylist(rows, now.schema)


def without_values(table: Table, rows: pa.Table, columns: Collection[str]) -> pa.Table:
    """Undo `with_last_values`."""
    empty = {column: "" if column == c.CLUSTER else None for column in columns}
    emptied = [row | empty for row in rows.to_pylist()]
    by_key = {tuple(row[name] for name in table.keys[1:]): row for row in emptied}
    return pa.Table.from_pylist(list(by_key.values()), rows.schema)
