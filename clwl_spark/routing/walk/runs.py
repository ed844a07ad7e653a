"""The runs of a batch, which wait on disk in the task that chooses.

Messages and openings are numbered through all runs. A message's number is its POSITION.
"""

import json
from collections.abc import Iterator
from functools import cached_property
from typing import Final, NamedTuple

import numpy as np
import pyarrow as pa

from clwl_spark.mq.algorithm.choose import Longs
from clwl_spark.mq.algorithm.walk import PAIR
from clwl_spark.routing.results.output import RoutedBlock
from clwl_spark.routing.transport.blocks import equal_runs, from_ipc
from clwl_spark.routing.transport.scratch import Extent, TableFile
from clwl_spark.routing.walk.sorter import BLOCKS, NEWEST, NO_OPENING, OPENING
from clwl_spark.tables.timestamps import FIRST

POSITION: Final = "position"


class _Run(NamedTuple):
    """A run in the temporary file. Runs sort by their `place`: the slice, and the number in it."""

    place: tuple[int, ...]
    messages: Extent
    openings: Extent | None
    blocks: list[tuple[str, int]]


class Runs:
    """Collects the runs in any order. Once all are added, it returns them in order of put_seq.

    Attributes:
        newest: the greatest put_time.
    """

    def __init__(self) -> None:
        self.newest = FIRST
        self._file = TableFile()
        self._unordered: list[_Run] = []

    def __len__(self) -> int:
        return len(self._unordered)

    def add(self, block: RoutedBlock) -> None:
        """Store a block of KIND_RUN."""
        metadata = pa.ipc.open_stream(block.data).schema.metadata
        self.newest = max(self.newest, int(metadata[NEWEST]))
        place = tuple(map(int, block.split.split()))
        messages = self._file.write_bytes(block.data)
        openings = self._file.write(from_ipc(block.payload)) if block.payload else None
        self._unordered.append(_Run(place, messages, openings, json.loads(metadata[BLOCKS])))

    def close(self) -> None:
        self._file.close()

    @cached_property
    def _runs(self) -> list[_Run]:
        return sorted(self._unordered)

    @cached_property
    def labels(self) -> list[str]:
        """The label of each sorted block."""
        return [label for run in self._runs for label, _ in run.blocks]

    @cached_property
    def block_starts(self) -> Longs:
        """The POSITION at which each sorted block begins, and then the number of messages."""
        return np.cumsum([0, *(messages for run in self._runs for _, messages in run.blocks)])

    def blocks_at(self, position: Longs) -> Iterator[tuple[int, slice]]:
        """Yield the number of each sorted block with its part of some ascending positions."""
        starts = np.searchsorted(position, self.block_starts)
        for block in np.flatnonzero(np.diff(starts)).tolist():
            yield block, slice(starts[block], starts[block + 1])

    def messages(self) -> Iterator[pa.Table]:
        """Yield each run's messages with their POSITION, and with OPENING if any run has that."""
        has_openings = any(run.openings for run in self._runs)
        first = 0
        for number, run in enumerate(self._runs):
            rows = from_ipc(self._file.read_bytes(run.messages)).replace_schema_metadata()
            rows = rows.append_column(POSITION, pa.array(np.arange(first, first + len(rows))))
            first += len(rows)
            if run.openings:
                own = rows[OPENING].to_numpy().astype(np.int64)
                opening = np.where(own == NO_OPENING, NO_OPENING, own + number * PAIR)
                rows = rows.drop_columns(OPENING).append_column(OPENING, pa.array(opening))
            elif has_openings:
                rows = rows.append_column(OPENING, pa.array(np.full(len(rows), NO_OPENING)))
            yield rows

    def all_openings(self) -> Iterator[pa.Table]:
        """Yield the openings of each run that has any."""
        for run in self._runs:
            if run.openings:
                yield from self._file.read(run.openings)

    def openings(self, numbers: Longs) -> pa.Table:
        """Return the openings with some ascending numbers. There must be at least one."""
        run, row = np.divmod(numbers, PAIR)
        tables = []
        for part in equal_runs(run):
            (of_run,) = self._file.read(self._runs[run[part.start]].openings)
            tables.append(of_run.take(row[part]))
        # Only the runs with recorded routes have that column.
        return pa.concat_tables(tables, promote_options="default")
