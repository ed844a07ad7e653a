"""Merge the messages of all senders into the order of their turns, in bounded memory.

A message's *turn* is the greatest put_time that its sender has reached with it. Equal turns go by
the sender's name, and then by the sender's own order.

Source: SEMANTICS 11 (turns).
"""

from bisect import bisect_right
from collections.abc import Callable, Iterator
from typing import Final, NamedTuple

import numpy as np
import pyarrow as pa

from clwl_spark.routing.transport.scratch import Extent, TableFile
from clwl_spark.routing.transport.window import SAMPLE_EVERY

TURN: Final = "turn"
SENDER: Final = "sender"


class _Position(NamedTuple):
    """A message's place in the order of all messages. A *run* is one sorted table."""

    turn: int
    sender: int
    run: int
    row: int


class TurnOrder:
    """An external merge sort of tables with the columns TURN and SENDER."""

    def __init__(self, file: TableFile, window: int) -> None:
        """Keep the sorted runs in `file`, and return about `window` messages at a time."""
        self._file = file
        self._samples_per_window = max(window // SAMPLE_EVERY, 1)
        self._runs: list[Extent] = []
        self._samples: list[_Position] = []
        self._first_unread: dict[int, _Position] = {}
        """By run. A run that has been read to its end has no entry."""

    def add(self, messages: pa.Table) -> None:
        """Add messages that are in order of turn, and follow their senders' earlier ones."""
        run = len(self._runs)
        position_of = _positions(messages, run)
        last_row = messages.num_rows - 1
        sampled_rows = [*range(SAMPLE_EVERY - 1, last_row, SAMPLE_EVERY), last_row]
        self._samples += map(position_of, sampled_rows)
        self._first_unread[run] = position_of(0)
        self._runs.append(self._file.write(messages))

    def windows(self) -> Iterator[pa.Table]:
        """Yield all messages in order of turn and sender, one window at a time."""
        for bound in self._window_bounds():
            runs = [run for run, first in self._first_unread.items() if first <= bound]
            rows = self._take_from_runs(runs, bound)
            turn = rows[TURN].to_numpy()
            if len(runs) > 1 and not np.all(turn[1:] > turn[:-1]):
                rows = rows.take(np.lexsort([rows[SENDER].to_numpy(), turn]))
            yield rows

    def _window_bounds(self) -> list[_Position]:
        """Estimate from the samples where each window ends."""
        samples = sorted(self._samples)
        step = self._samples_per_window
        return sorted({*samples[step - 1 :: step], *samples[-1:]})

    def _take_from_runs(self, runs: list[int], bound: _Position) -> pa.Table:
        """Concatenate the unread rows of some runs up to `bound`."""
        tables = self._file.read(*(self._runs[run] for run in runs))
        parts = [self._take(rows, run, bound) for run, rows in zip(runs, tables, strict=True)]
        return pa.concat_tables(parts).combine_chunks()

    def _take(self, rows: pa.Table, run: int, bound: _Position) -> pa.Table:
        """Return a run's unread rows up to `bound`, and mark them as read."""
        position_of = _positions(rows, run)
        start = self._first_unread[run].row
        end = bisect_right(range(rows.num_rows), bound, start, key=position_of)
        if end < rows.num_rows:
            self._first_unread[run] = position_of(end)
        else:
            del self._first_unread[run]
        return rows[start:end]


def _positions(rows: pa.Table, run: int) -> Callable[[int], _Position]:
    """Return a function from a row number of a run to that message's position."""
    turn = rows[TURN].to_numpy()
    sender = rows[SENDER].to_numpy()
    return lambda row: _Position(int(turn[row]), int(sender[row]), run, row)
