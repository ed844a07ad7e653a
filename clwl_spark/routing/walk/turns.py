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

TURN: Final = "turn"
SENDER: Final = "sender"
_SAMPLES_PER_WINDOW: Final = 64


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
        self._sample_every = max(window // _SAMPLES_PER_WINDOW, 1)
        self._runs: list[Extent] = []
        self._samples: list[_Position] = []
        self._first_unread: dict[int, _Position] = {}
        """By run. A run that has been read to its end has no entry."""

    def add(self, messages: pa.Table) -> None:
        """Add messages that are in their senders' order, and follow their earlier ones."""
        messages = _in_turn(messages)
        run = len(self._runs)
        position_of = _positions(messages, run)
        last_row = messages.num_rows - 1
        sampled_rows = [*range(self._sample_every - 1, last_row, self._sample_every), last_row]
        self._samples += map(position_of, sampled_rows)
        self._first_unread[run] = position_of(0)
        self._runs.append(self._file.write(messages))

    def windows(self) -> Iterator[pa.Table]:
        """Yield all messages in order of turn and sender, one window at a time."""
        samples = sorted(self._samples)
        step = _SAMPLES_PER_WINDOW
        for bound in sorted({*samples[step - 1 :: step], *samples[-1:]}):
            runs = [run for run, first in self._first_unread.items() if first <= bound]
            rows = self._take_from_runs(runs, bound)
            yield _in_turn(rows) if len(runs) > 1 else rows

    def _take_from_runs(self, runs: list[int], bound: _Position) -> pa.Table:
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


def _in_turn(rows: pa.Table) -> pa.Table:
    """Sort messages stably by turn and sender. They are usually in that order, or nearly."""
    turn = rows[TURN].to_numpy()
    sender = rows[SENDER].to_numpy()
    follows_tie = (turn[1:] == turn[:-1]) & (sender[1:] >= sender[:-1])
    if np.all((turn[1:] > turn[:-1]) | follows_tie):
        return rows

    # A stable sort of one key takes next to no time for the stretches that are in order.
    earliest = int(turn.min())
    senders = int(sender.max()) + 1
    if (int(turn.max()) - earliest + 1) * senders < 2**63:
        return rows.take(np.argsort((turn - earliest) * senders + sender, kind="stable"))
    return rows.take(np.lexsort([sender, turn]))


def _positions(rows: pa.Table, run: int) -> Callable[[int], _Position]:
    """Return a function from a row number of a run to that message's position."""
    turn = rows[TURN].to_numpy()
    sender = rows[SENDER].to_numpy()
    return lambda row: _Position(int(turn[row]), int(sender[row]), run, row)
