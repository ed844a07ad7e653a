"""How the ledger stores the rows of the bookkeeping tables: each as a JSON text in one entry.

An entry without a text deletes the entry with the same ID, so every change is an append. JSON lets
a table gain columns without a change to the ledger, and SQL can read it on any engine.
"""

import json
import secrets
from collections import defaultdict
from collections.abc import Iterable
from typing import Any, Final

import numpy as np
import pyarrow as pa
import pyarrow.compute as pc

from clwl_spark.rows import without_nulls
from clwl_spark.tables import LEDGER, Table
from clwl_spark.tables.ledger import CELLS, COMMIT, ENTRY, KIND

_ENCODER: Final = json.JSONEncoder(ensure_ascii=False, separators=(",", ":"), default=str)
ENTRY_SCHEMA: Final = LEDGER.arrow([KIND, ENTRY, CELLS])


def encode(table: Table, rows: pa.Table) -> pa.Table:
    """Return a new entry for each row."""
    maps = [column.name for column in rows.schema if pa.types.is_map(column.type)]
    texts = []
    for row in rows.to_pylist():
        cells = without_nulls(row)
        cells |= {name: dict(cells[name]) for name in maps if name in cells}
        texts.append(_ENCODER.encode(cells))
    ids = secrets.randbits(62) + np.arange(len(texts))
    return pa.table([[table.name] * len(texts), ids, texts], schema=ENTRY_SCHEMA)


def decode(table: Table, entries: pa.Table) -> pa.Table:
    """Return the rows of some entries in a table's declared columns, followed by the entries."""
    schema = table.arrow(table.names)
    as_written = [
        column.with_type(pa.string()) if pa.types.is_temporal(column.type) else column
        for column in schema
    ]
    cells: list[dict[str, Any]] = json.loads(f"[{','.join(entries[CELLS].to_pylist())}]")
    rows = pa.Table.from_arrays(pa.array(cells, pa.struct(as_written)).flatten(), table.names)
    rows = rows.cast(schema)
    return rows.append_column(ENTRY, entries[ENTRY]).append_column(CELLS, entries[CELLS])


def without_deleted(entries: pa.Table) -> pa.Table:
    """Return the entries that hold a row which no other entry deletes."""
    deleted = entries[ENTRY].filter(entries[CELLS].is_null())
    return entries.filter(pc.invert(pc.is_in(entries[ENTRY], deleted)))


def differences(table: Table, before: pa.Table, after: pa.Table) -> pa.Table:
    """Return the entries that turn some decoded rows into others. An equal row keeps its entry."""
    removed: dict[str, list[int]] = defaultdict(list)
    for entry, text in _entries_not_in(before, after):
        removed[text].append(entry)
    changes: list[tuple[int, str | None]] = []
    for entry, text in _entries_not_in(after, before):
        if removed.get(text):
            removed[text].pop()
        else:
            changes.append((entry, text))
    changes += [(entry, None) for entries in removed.values() for entry in entries]
    rows = [{KIND: table.name, ENTRY: entry, CELLS: text} for entry, text in changes]
    return pa.Table.from_pylist(rows, ENTRY_SCHEMA)


def _entries_not_in(rows: pa.Table, others: pa.Table) -> Iterable[tuple[int, str]]:
    own = rows.select([ENTRY, CELLS]).filter(pc.invert(pc.is_in(rows[ENTRY], others[ENTRY])))
    return zip(own[ENTRY].to_pylist(), own[CELLS].to_pylist(), strict=True)


def numbered(entries: pa.Table, commit: int) -> pa.Table:
    """Return entries as rows of the ledger's Delta table."""
    numbers = pa.repeat(pa.scalar(commit, pa.int64()), entries.num_rows)
    return entries.select(ENTRY_SCHEMA.names).append_column(COMMIT, numbers).select(LEDGER.names)


def texts_sql(table: Table, ledger: str) -> str:
    """Return SQL for Spark and DuckDB that selects a table's JSON texts from the `ledger`."""
    return (
        f"SELECT max({CELLS}) AS {CELLS} FROM {ledger} WHERE {KIND} = '{table.name}' "  # noqa: S608
        f"GROUP BY {ENTRY} HAVING count({CELLS}) = count(*)"
    )
