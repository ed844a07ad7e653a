"""Find what a snapshot has lost wholesale since the previous one, as a failed capture does."""

from collections.abc import Callable
from typing import Final

import pyarrow as pa
import pyarrow.compute as pc

from clwl_spark.mq.vocabulary import DEFAULT_OBSERVER
from clwl_spark.snapshots.default_view import SHOWS_IT
from clwl_spark.tables import (
    CAPTURES,
    CLUSTER_CHANNELS,
    MESSAGE_CHANNELS,
    QUEUE_MANAGERS,
    QUEUES,
    STATUS_TABLES,
    TOPICS,
)
from clwl_spark.tables import columns as c

ReadTable = Callable[[str], pa.Table]
"""Returns a table of one snapshot by name."""

TABLE: Final = "snapshot_losses"
SCHEMA: Final = pa.schema([(name, pa.string()) for name in (c.QMGR, c.KIND, c.OBJECT, "detail")])

_STEADY_TABLES: Final = (QUEUE_MANAGERS, CLUSTER_CHANNELS, QUEUES, TOPICS, MESSAGE_CHANNELS)
"""Statuses and subscriptions are left out, because they come and go with the traffic."""


def distinct(rows: pa.Table, column: str, **wanted: object) -> set[str]:
    """Return a text column's values, except blanks, in the rows that have the `wanted` values."""
    rows = rows.select([column, *wanted])
    for name, value in wanted.items():
        rows = rows.filter(pc.equal(rows[name], value))
    return set(filter(None, pc.unique(rows[column]).to_pylist()))


def distinct_in_statuses(read: ReadTable, column: str, **wanted: object) -> set[str]:
    """Return the `distinct` values of a column in both tables of channel status."""
    return set().union(*(distinct(read(table), column, **wanted) for table in STATUS_TABLES))


def defined_qmgrs(table: ReadTable) -> set[str]:
    """Return the queue managers that a snapshot knows from their own definitions."""
    qmgrs = distinct(table(QUEUE_MANAGERS.name), c.QMGR, observer=DEFAULT_OBSERVER)
    return qmgrs | _with_receivers(table)


def find_losses(before: ReadTable, after: ReadTable) -> pa.Table:
    """List who lost `definitions`, `receivers` or `status`, and the tables that lost `rows`."""
    remaining = defined_qmgrs(after)
    lost = {
        "definitions": defined_qmgrs(before) - remaining,
        "receivers": (_with_receivers(before) - _with_receivers(after)) & remaining,
        "status": (_with_status(before) - _with_status(after)) & remaining,
    }
    rows = [{c.QMGR: qmgr, c.KIND: kind} for kind in lost for qmgr in sorted(lost[kind])]
    for table in _STEADY_TABLES:
        old = _count_definitions(before(table.name))
        new = _count_definitions(after(table.name)) if old else 0
        # Deleting a table's only object is an ordinary change.
        if old > 1 and new < old / 2:
            detail = f"it has {new:,} of the {old:,} rows that the previous snapshot had"
            rows.append({c.KIND: "rows", c.OBJECT: table.name, "detail": detail})
    return pa.Table.from_pylist(rows, SCHEMA)


def _count_definitions(rows: pa.Table) -> int:
    if c.OBSERVER in rows.column_names:
        rows = rows.select([c.OBSERVER]).filter(pc.field(c.OBSERVER) == DEFAULT_OBSERVER)
    return int(rows.num_rows)


def _with_receivers(table: ReadTable) -> set[str]:
    channels = table(CLUSTER_CHANNELS.name)
    is_cached = pc.ends_with(channels[c.SOURCE].fill_null(""), pattern=SHOWS_IT)
    return distinct(channels.filter(pc.invert(is_cached)), c.QMGR, observer=DEFAULT_OBSERVER)


def _with_status(table: ReadTable) -> set[str]:
    return distinct(table(CAPTURES.name), c.QMGR, subject="CHSTATUS", whole=True)
