"""Which snapshots reset a queue manager's history, according to the table `snapshot_resets`.

The table has a row per sender and snapshot, so it is searched with Arrow and not row by row.

Source: SEMANTICS C1.
"""

from collections.abc import Iterable, Mapping, Sequence
from typing import Final

import numpy as np
import pyarrow as pa
import pyarrow.compute as pc

from clwl_spark.snapshots.table_source import TableSource
from clwl_spark.tables import SNAPSHOT_RESETS
from clwl_spark.tables import columns as c

_PLACE: Final = "place"
Pair = tuple[str, str]
"""A snapshot and the valid one before it."""


def resets_among(lake: TableSource, neighbours: Iterable[Pair]) -> Mapping[str, Sequence[str]]:
    """Return by queue manager the snapshots that reset its history, among some pairs."""
    rows = lake.in_memory(SNAPSHOT_RESETS.name)
    rows = _among(rows.filter(rows[c.IS_RESET]), [*neighbours])
    lists = rows.group_by(c.QMGR, use_threads=False).aggregate([(c.SNAPSHOT_ID, "distinct")])
    names = lists[f"{c.SNAPSHOT_ID}_distinct"]
    return dict(zip(lists[c.QMGR].to_pylist(), names.to_pylist(), strict=True))


def unrecorded(
    lake: TableSource, neighbours: Sequence[Pair], reached: Mapping[str, int]
) -> list[tuple[str, str, str]]:
    """Return the (queue manager, snapshot, previous snapshot) that have no row yet, in order.

    Args:
        lake: the lake.
        neighbours: pairs of snapshots, in order.
        reached: by queue manager, how many of the first pairs it needs.
    """
    qmgrs = sorted(x for x, count in reached.items() if count)
    if not qmgrs:
        return []
    rows = _among(lake.in_memory(SNAPSHOT_RESETS.name, c.QMGR, qmgrs), neighbours)
    sender = pc.index_in(rows[c.QMGR], pa.array(qmgrs, pa.string())).to_numpy()
    is_missing = np.arange(len(neighbours)) < np.array([[reached[x]] for x in qmgrs])
    is_missing[sender, rows[_PLACE].to_numpy()] = False
    return [(qmgrs[x], *neighbours[y]) for x, y in np.argwhere(is_missing).tolist()]


def recorded(lake: TableSource, snapshot_ids: Iterable[str]) -> set[tuple[str, str, str]]:
    """Return the (queue manager, snapshot, previous snapshot) of these snapshots' rows."""
    rows = lake.in_memory(SNAPSHOT_RESETS.name, c.SNAPSHOT_ID, sorted(set(snapshot_ids)))
    columns = (rows[x].to_pylist() for x in (c.QMGR, c.SNAPSHOT_ID, c.PREVIOUS_ID))
    return set(zip(*columns, strict=True))


def _among(rows: pa.Table, pairs: Sequence[Pair]) -> pa.Table:
    """Keep the rows of some pairs, and add each pair's place. Pairs differ in their snapshot."""
    later, earlier = (pa.array([x[side] for x in pairs], pa.string()) for side in (0, 1))
    place = pc.index_in(rows[c.SNAPSHOT_ID], later)
    is_pair = pc.equal(rows[c.PREVIOUS_ID], earlier.take(place))
    return rows.append_column(_PLACE, place).filter(is_pair)
