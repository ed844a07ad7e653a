"""Merge the messages of all senders into the order of their turns, in bounded memory.

A message's *turn* is the greatest put_time that its sender has reached with it. Equal turns go by
the sender's name, and then by the sender's own order.

Source: SEMANTICS 11 (turns).
"""

from bisect import bisect_right
from collections.abc import Iterator
from functools import partial
from typing import Any, Final

import numpy as np
import pyarrow as pa
from numpy.typing import NDArray

from clwl_spark.routing.transport.scratch import Extent, TableFile
from clwl_spark.routing.transport.window import SAMPLE_EVERY

TURN: Final = "turn"
SENDER: Final = "sender"
_Position = tuple[int, int, int, int]
"""Turn, sender, run and row: the order of all messages."""


class TurnOrder:
    """An external merge sort of tables with the columns TURN and SENDER."""

    def __init__(self, file: TableFile, window: int) -> None:
        """Keep the sorted runs in `file`, and return about `window` messages at a time."""
        self._file = file
        self._every = max(window // SAMPLE_EVERY, 1)
        self._runs: list[Extent] = []
        self._samples: list[_Position] = []
        self._next: dict[int, _Position] = {}

    def add(self, messages: pa.Table) -> None:
        """Add messages that are in order of turn, and follow their senders' earlier ones."""
        run, last = len(self._runs), messages.num_rows - 1
        position = partial(_position, messages[TURN].to_numpy(), messages[SENDER].to_numpy(), run)
        self._samples += map(position, [*range(SAMPLE_EVERY - 1, last, SAMPLE_EVERY), last])
        self._next[run] = position(0)
        self._runs.append(self._file.write(messages))

    def windows(self) -> Iterator[pa.Table]:
        samples = sorted(self._samples)
        for bound in sorted({*samples[self._every - 1 :: self._every], *samples[-1:]}):
            due = [run for run, first in self._next.items() if first <= bound]
            tables = self._file.read(*(self._runs[x] for x in due))
            rows = pa.concat_tables(map(partial(self._take, bound), due, tables)).combine_chunks()
            del tables
            turn = rows[TURN].to_numpy()
            if len(due) > 1 and not np.all(turn[1:] > turn[:-1]):
                rows = rows.take(np.lexsort([rows[SENDER].to_numpy(), turn]))
            yield rows

    def _take(self, bound: _Position, run: int, rows: pa.Table) -> pa.Table:
        position = partial(_position, rows[TURN].to_numpy(), rows[SENDER].to_numpy(), run)
        start = self._next[run][-1]
        end = bisect_right(range(rows.num_rows), bound, start, key=position)
        if end < rows.num_rows:
            self._next[run] = position(end)
        else:
            del self._next[run]
        return rows[start:end]


def _position(turn: NDArray[Any], sender: NDArray[Any], run: int, row: int) -> _Position:
    return int(turn[row]), int(sender[row]), run, row
