"""Keep the values of a user's own fields out of the reasons and warnings about a table of puts.

A reason quotes the value at fault. But if a row's cells have shifted, that can be a card number or
a payload. So a value is only quoted where the rest of its row shows that nothing has moved.
"""

import re
from collections.abc import Mapping, Sequence
from functools import cached_property
from typing import Final

import numpy as np
import pyarrow as pa

from clwl_spark.lakehouse.load.spool import Mask
from clwl_spark.mq.text.lists import other_than
from clwl_spark.tables.puts.values import cells_as_text

QUOTED_VALUE: Final = re.compile(r"""(?<!\w)(?:'(?:[^'\\]|\\.)*'|"(?:[^"\\]|\\.)*")""")
"""Matches a value that a reject's reason or a warning quotes from a file."""
WITHHELD: Final = "'...'"
_SEVERAL_CELLS: Final = re.compile(r"[,;|]|\\[nrt]")
"""A stray quote can join a value with the cells that follow it."""
_SAMPLE_ROWS: Final = 1_000
_LAYOUT_CHARACTERS: Final = 40


class OwnValues:
    """The fields of some rows that clwl does not use, and how they look in the valid rows."""

    def __init__(self, rows: pa.Table, mapping: Mapping[str, str], is_valid: Mask) -> None:
        self._own = rows.select(other_than(rows.column_names, *mapping.values()))
        self._is_valid = is_valid

    def withhold(self, messages: Mapping[int, str]) -> dict[int, str]:
        """Return messages by row index, without the quoted values that may be the user's own."""
        if not self._own.num_columns or not messages:
            return dict(messages)
        layouts_by_field = self._layouts(list(messages))
        safe = {}
        for position, (row, message) in enumerate(messages.items()):
            is_aligned = all(
                layouts[position] in usual
                for layouts, usual in zip(layouts_by_field, self._usual_layouts, strict=True)
            )
            quoted = {_layout(value[1:-1]) for value in QUOTED_VALUE.findall(message)}
            is_ours = (
                is_aligned
                and all(map(quoted.isdisjoint, self._usual_layouts))
                and not any(map(_SEVERAL_CELLS.search, QUOTED_VALUE.findall(message)))
            )
            safe[row] = message if is_ours else QUOTED_VALUE.sub(WITHHELD, message)
        return safe

    @cached_property
    def _usual_layouts(self) -> list[set[str]]:
        """For each field, the layouts that show that a cell is in its place."""
        valid_rows = np.flatnonzero(self._is_valid)[:_SAMPLE_ROWS].tolist()
        # A shift can leave a cell empty, so an empty one is no evidence.
        return [set(layouts) - {""} for layouts in self._layouts(valid_rows)]

    def _layouts(self, rows: Sequence[int]) -> list[list[str]]:
        """Return, for each field, the layout of its cell in each of some rows."""
        selected = self._own.take(pa.array(rows, pa.int64()))
        texts = (cells_as_text(column.combine_chunks()).to_pylist() for column in selected.columns)
        return [[_layout(text or "") for text in column] for column in texts]


def _layout(text: str) -> str:
    """Reduce the start of a value to its punctuation, and its runs of letters and of digits."""
    start = text.strip()[:_LAYOUT_CHARACTERS]
    return re.sub(r"\d+", "9", re.sub(r"[^\W\d]+", "a", start))
