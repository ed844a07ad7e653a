"""Find what a snapshot has lost wholesale since the previous one, as a failed capture does."""

from collections.abc import Callable
from typing import Final

import pyarrow as pa
import pyarrow.compute as pc

from clwl_spark.mq.vocabulary import DEFAULT_OBSERVER
from clwl_spark.snapshots.default_view import SHOWS_IT
from clwl_spark.tables import CAPTURES, CLUSTER_CHANNELS, QUEUE_MANAGERS
from clwl_spark.tables import columns as c

ReadTable = Callable[[str], pa.Table]
"""Returns a table of one snapshot by name."""

TABLE: Final = "snapshot_losses"
SCHEMA: Final = pa.schema([(c.QMGR, pa.string()), (c.KIND, pa.string())])


def distinct(rows: pa.Table, column: str, **wanted: object) -> set[str]:
    """Return a text column's values, except blanks, in the rows that have the `wanted` values."""
    rows = rows.select([column, *wanted])
    for name, value in wanted.items():
        rows = rows.filter(pc.equal(rows[name], value))
    return set(filter(None, pc.unique(rows[column]).to_pylist()))


def defined_qmgrs(table: ReadTable) -> set[str]:
    """Return the queue managers that a snapshot knows from their own definitions."""
    qmgrs = distinct(table(QUEUE_MANAGERS.name), c.QMGR, observer=DEFAULT_OBSERVER)
    return qmgrs | _with_receivers(table)


def find_losses(before: ReadTable, after: ReadTable) -> pa.Table:
    """List the queue managers that lost their `definitions`, `receivers` or `status`."""
    remaining = defined_qmgrs(after)
    lost = {
        "definitions": defined_qmgrs(before) - remaining,
        "receivers": (_with_receivers(before) - _with_receivers(after)) & remaining,
        "status": (_with_status(before) - _with_status(after)) & remaining,
    }
    rows = [{c.QMGR: qmgr, c.KIND: kind} for kind in lost for qmgr in sorted(lost[kind])]
    return pa.Table.from_pylist(rows, SCHEMA)


def _with_receivers(table: ReadTable) -> set[str]:
    """Return the queue managers with a CLUSRCVR that is defined, not only cached by others."""
    channels = table(CLUSTER_CHANNELS.name)
    is_cached = pc.ends_with(channels[c.SOURCE].fill_null(""), pattern=SHOWS_IT)
    return distinct(channels.filter(pc.invert(is_cached)), c.QMGR, observer=DEFAULT_OBSERVER)


def _with_status(table: ReadTable) -> set[str]:
    """Return the queue managers whose DISPLAY CHSTATUS was captured completely."""
    return distinct(table(CAPTURES.name), c.QMGR, subject="CHSTATUS", whole=True)
