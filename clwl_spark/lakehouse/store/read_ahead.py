"""Read many snapshots with one scan of each table, for work that then takes them one at a time.

A month of hourly statuses is 720 snapshots of a few rows each, and a read costs far more than that.
"""

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, field, fields
from typing import Final

import pyarrow as pa

from clwl_spark.lakehouse.store.lake import Lake
from clwl_spark.lakehouse.store.table_copies import if_few
from clwl_spark.snapshots.table_source import Values, select_rows
from clwl_spark.tables import SNAPSHOT_CONTENT
from clwl_spark.tables import columns as c

_CONTENT: Final = frozenset(table.name for table in SNAPSHOT_CONTENT)
_MAX_SNAPSHOTS: Final = 256
_MAX_ROWS: Final = 200_000
"""Of one table. With more, fewer snapshots are read at once."""


@dataclass
class _Window:
    """The rows that one table has for some consecutive snapshots."""

    rows: pa.Table | None = None
    snapshot_ids: Sequence[str] = ()
    size: int = _MAX_SNAPSHOTS


@dataclass(frozen=True)
class ReadAhead(Lake):
    """A lake whose snapshots do not change while it is in use.

    Attributes:
        snapshot_ids: those that will be read, in about that order.
        held: whole tables, which `in_memory` returns in place of the stored ones.
    """

    snapshot_ids: Sequence[str] = field(default=(), kw_only=True, repr=False, compare=False)
    held: dict[str, pa.Table] = field(default_factory=dict, kw_only=True, repr=False, compare=False)
    _windows: Mapping[str, _Window] = field(
        default_factory=lambda: {table: _Window() for table in _CONTENT},
        kw_only=True,
        repr=False,
        compare=False,
    )

    @classmethod
    def over(cls, lake: Lake, snapshot_ids: Iterable[str]) -> "ReadAhead":
        # A patch is rebuilt from its changes, so no scan has its rows.
        patches = lake.patches()
        whole = [name for name in dict.fromkeys(snapshot_ids) if name not in patches]
        attributes = {each.name: getattr(lake, each.name) for each in fields(Lake)}
        return cls(**attributes, snapshot_ids=whole)

    def few_in_memory(
        self,
        table: str,
        column: str = "",
        values: Values = (),
        most: int | None = None,
        *,
        names: Sequence[str] = (),
    ) -> pa.Table | None:
        rows = self.held.get(table)
        if table in _CONTENT and column == c.SNAPSHOT_ID and len(values) == 1:
            rows = self._rows_around(table, str(values[0]))
        if rows is None:
            return super().few_in_memory(table, column, values, most, names=names)
        return if_few(select_rows(rows, column, values, names), most)

    def _rows_around(self, table: str, snapshot_id: str) -> pa.Table | None:
        """Return the rows of a snapshot and its neighbours; None if it is read by itself."""
        window = self._windows[table]
        if snapshot_id in window.snapshot_ids:
            return window.rows
        if snapshot_id not in self.snapshot_ids:
            return None
        position = self.snapshot_ids.index(snapshot_id)
        # A look back, as at the last valid snapshot, must not replace the rows that come next.
        if window.snapshot_ids and position < self.snapshot_ids.index(window.snapshot_ids[0]):
            return None
        while min(window.size, len(self.snapshot_ids)) > 1:
            # The one before is included, because a snapshot is often compared with it.
            snapshot_ids = self.snapshot_ids[max(position - 1, 0) : position + window.size]
            rows = super().few_in_memory(table, c.SNAPSHOT_ID, snapshot_ids, _MAX_ROWS)
            if rows is not None:
                window.rows = rows.combine_chunks()
                window.snapshot_ids = snapshot_ids
                return window.rows
            window.size //= 16
        return None
