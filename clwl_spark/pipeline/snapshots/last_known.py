"""Keep the definitions of queue managers that did not answer, so that a gap deletes nothing.

A full repository that answered knows better than the earlier snapshot. In its clusters, objects
get the attributes that it shows, and objects that it no longer shows are dropped. Status and the
queue manager's own view of the cluster are never kept: they are unknown.
"""

import json
from collections.abc import Iterator, Mapping, Sequence
from pathlib import Path
from typing import Any, Final

from pyspark.sql import functions as F

from clwl_spark.snapshots.collect.run import LAST_KNOWN, Replies, read_saved_rows
from clwl_spark.snapshots.default_view import is_from_repository
from clwl_spark.snapshots.definitions import DEFINING_TABLES
from clwl_spark.snapshots.mqsc_writer import qmgr_file_contents
from clwl_spark.snapshots.qmgr_rows import OWNER_COLUMN, TABLE_COLUMN, group_by_table, rows_as_json
from clwl_spark.snapshots.views import DEFAULT_OBSERVER
from clwl_spark.store.lake import Lake
from clwl_spark.tables import columns as c

_ADVERTISED: Final = {"cluster_channels": c.CHANNEL, "queues": c.QUEUE, "topics": c.TOPIC}
"""Tables of objects that full repositories show -> the column of their names."""

_Values = Mapping[str, Any]
_Key = tuple[object, ...]


def keep_last_known(lake: Lake, snapshot_id: str, replies: Replies) -> list[str]:
    """Write MQSC files from an earlier snapshot for queue managers that did not answer.

    Return the names of those for which it had definitions.
    """
    files = {x.qmgr: Path(x.file).stem for x in replies.gaps}
    clusters, advertised = _repository_views(replies)
    earlier: dict[str, list[tuple[str, dict[str, Any]]]] = {}
    condition = F.col(OWNER_COLUMN).isin(*files) & F.col(TABLE_COLUMN).isin(*DEFINING_TABLES)
    for qmgr, table, row in rows_as_json(lake, snapshot_id).where(condition).collect():
        earlier.setdefault(qmgr, []).append((table, json.loads(row)))
    kept = []
    for qmgr, rows in earlier.items():
        if current := list(_still_true(rows, clusters, advertised)):
            kept.append(qmgr)
            head = f"{LAST_KNOWN} {json.dumps(snapshot_id)}.\n"
            for number, text in enumerate(qmgr_file_contents(qmgr, group_by_table(current))[0], 1):
                name = f"{files[qmgr]}~last-known{number if number > 1 else ''}.mqsc"
                (replies.folder / name).write_text(head + text, encoding="utf-8")
    return sorted(kept)


def _repository_views(replies: Replies) -> tuple[set[object], dict[_Key, _Values]]:
    """Return what full repositories report about the queue managers that did not answer.

    The results are the clusters whose full repository answered, and the reported objects by key.
    """
    gaps = {x.qmgr for x in replies.gaps}
    clusters: set[object] = set()
    advertised: dict[_Key, _Values] = {}
    for result in (x for x in replies.answered if x.repository_for):
        clusters.update(result.repository_for)
        for row in read_saved_rows(replies.folder / result.file):
            values = row.values
            is_of_gap = (
                values.get(c.QMGR) in gaps and values.get(c.CLUSTER) in result.repository_for
            )
            if is_of_gap and row.table in _ADVERTISED:
                # A cluster display has no RNAME; the reader fills in a placeholder.
                present = {x: y for x, y in values.items() if y is not None and row.knows(x)}
                kept = {x: y for x, y in present.items() if x not in (c.OBSERVER, c.RNAME)}
                advertised[_object_key(row.table, values)] = kept
    return clusters, advertised


def _still_true(
    rows: Sequence[tuple[str, dict[str, Any]]],
    clusters: set[object],
    advertised: Mapping[_Key, _Values],
) -> Iterator[tuple[str, dict[str, Any]]]:
    """Yield an unreachable queue manager's old definitions that no full repository contradicts.

    They are updated with the attribute values that the repository reports.
    """
    for table, row in rows:
        if row.get(c.OBSERVER, DEFAULT_OBSERVER) != DEFAULT_OBSERVER:
            continue
        if table == "listeners":
            yield table, {**row, c.STATUS: None}
        elif table not in _ADVERTISED or row[c.CLUSTER] not in clusters:
            yield table, row
        elif _object_key(table, row) in advertised and not is_from_repository(row.get(c.SOURCE)):
            yield table, {**row, **advertised[_object_key(table, row)]}


def _object_key(table: str, row: _Values) -> _Key:
    """Return (table, queue manager, name, cluster), which identifies a cluster object."""
    return table, row[c.QMGR], row[_ADVERTISED[table]], row[c.CLUSTER]
