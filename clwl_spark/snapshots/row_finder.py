"""Find the rows of a table in memory by a name, however often that is asked."""

from collections.abc import Sequence
from dataclasses import dataclass
from functools import cached_property
from typing import Final

import numpy as np
import pyarrow as pa
import pyarrow.compute as pc

SCANS_BEFORE_INDEX: Final = 10
"""Building the index takes about as long as this many scans, and most columns get fewer."""


@dataclass
class RowFinder:
    """Finds rows by the values of a text column, which are in upper case if `any_case` is set."""

    rows: pa.Table
    column: str
    any_case: bool
    scans: int = 0

    def find(self, values: Sequence[str]) -> pa.Table:
        """Return the rows that have one of some distinct values, in the table's order."""
        if self.scans < SCANS_BEFORE_INDEX:
            self.scans += 1
            cells = self._cells()
            return self.rows.filter(pc.is_in(cells, pa.array(values, cells.type)))
        groups, positions = self._index
        found = pa.array([groups[value] for value in values if value in groups], pa.int64())
        if not found:
            return self.rows.slice(0, 0)
        return self.rows.take(positions.take(found).flatten().sort())

    def _cells(self) -> pa.ChunkedArray:
        cells = self.rows[self.column]
        return pc.utf8_upper(cells) if self.any_case else cells

    @cached_property
    def _index(self) -> tuple[dict[str, int], pa.ListArray]:
        """The number of each value's group, and the positions of each group's rows."""
        numbered = pa.table({"value": self._cells(), "row": np.arange(self.rows.num_rows)})
        grouped = numbered.group_by("value", use_threads=False).aggregate([("row", "list")])
        groups = {value: number for number, value in enumerate(grouped["value"].to_pylist())}
        return groups, grouped["row_list"].combine_chunks()
