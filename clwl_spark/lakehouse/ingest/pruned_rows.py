"""Keep the rows that were pruned from a history with an end column. Source: SEMANTICS S10.

Such a table states its whole content at each time. Once its retention has removed the ended rows,
it seems to state that their objects did not exist, and the past would be routed without them.
"""

from bisect import bisect_right
from collections.abc import Callable, Mapping
from datetime import datetime
from functools import cached_property

import pyarrow as pa

from clwl_spark.lakehouse.ingest.table_states import TableCapture, split_parts
from clwl_spark.mq.text.lists import other_than
from clwl_spark.rows import group_by
from clwl_spark.snapshots.qmgr_rows import row_owners
from clwl_spark.snapshots.table_history import TableHistory, Version, content_digest
from clwl_spark.tables import Table
from clwl_spark.tables import columns as c

_Row = dict[str, object]
_Object = tuple[object, ...]
"""The names that identify an object. It has a row for each of its clusters or partners."""


class PrunedRows:
    """Compares a job's table with the captures that the lake has of it."""

    def __init__(
        self,
        table: Table,
        history: TableHistory,
        stored: Mapping[datetime, TableCapture],
        read: Callable[[TableCapture, str], pa.Table],
    ) -> None:
        self._names = other_than(table.keys[1:], c.CLUSTER, c.REMOTE_QMGR)
        self._history = history
        self._stored = stored
        self._times = sorted(stored)
        self._read = read
        self._objects_by_digest: dict[str, dict[_Object, list[_Row]]] = {}

    def restore(self, capture: TableCapture, rows: pa.Table) -> TableCapture:
        """Return a capture of the job, whose rows are `rows`, with the pruned rows of its time."""
        stored = self._stored_at(capture.time)
        if not stored:
            return capture
        changed = [qmgr for qmgr, part in stored.parts.items() if part != capture.parts.get(qmgr)]
        owned = zip(row_owners(rows).to_pylist(), rows.select(self._names).to_pylist(), strict=True)
        present = {self._object(row) for qmgr, row in owned if qmgr in changed}
        pruned = [
            row
            for qmgr in changed
            for name, lost_rows in self._objects(stored, qmgr).items()
            if name not in present and self._is_pruned(qmgr, name, lost_rows, capture.time)
            for row in lost_rows
        ]
        if not pruned:
            return capture
        rows = pa.concat_tables([rows, pa.Table.from_pylist(pruned, rows.schema)])
        digest = content_digest(rows)
        return TableCapture(
            capture.table, capture.time, capture.fingerprint, digest, split_parts(rows)
        )

    def _is_pruned(self, qmgr: str, name: _Object, rows: list[_Row], time: datetime) -> bool:
        """Decide whether an object's rows of a time were pruned, rather than ended or withdrawn."""
        first = self._first_versions.get(name)
        if not first:
            # Retention removes the rows that ended first, and never a current one.
            later = self._times[bisect_right(self._times, time) :]
            ends = (at for at in later if name not in self._objects(self._stored[at], qmgr))
            end = next(ends, None)
            return bool(end and all(end < version.end for version in self._versions))
        if first.start <= time:
            return False
        # The same row with a later start is a correction, unless the lake has seen a change there.
        was_unchanged = self._objects(self._stored_at(first.start), qmgr).get(name) == rows
        is_same = any(_agrees(first.row, row) for row in rows)
        return first.start in self._stored or not (was_unchanged and is_same)

    @cached_property
    def _versions(self) -> list[Version]:
        return self._history.versions()

    @cached_property
    def _first_versions(self) -> dict[_Object, Version]:
        return {self._object(version.row): version for version in reversed(self._versions)}

    def _stored_at(self, time: datetime) -> TableCapture | None:
        position = bisect_right(self._times, time)
        return self._stored[self._times[position - 1]] if position else None

    def _objects(self, stored: TableCapture | None, qmgr: str) -> dict[_Object, list[_Row]]:
        """Return a queue manager's rows of a stored capture. Equal parts are read only once."""
        if not stored or qmgr not in stored.parts:
            return {}
        digest = stored.parts[qmgr].digest
        if digest not in self._objects_by_digest:
            rows = self._read(stored, qmgr).to_pylist()
            self._objects_by_digest[digest] = group_by(rows, self._object)
        return self._objects_by_digest[digest]

    def _object(self, row: _Row) -> _Object:
        return tuple(row[name] for name in self._names)


def _agrees(given: _Row, stored: _Row) -> bool:
    """Compare a row with a stored one, in which clwl may have filled in a type or a partner."""
    return all(
        value == stored[column] or (not value and column in (c.QTYPE, c.REMOTE_QMGR))
        for column, value in given.items()
    )
