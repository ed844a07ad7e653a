"""Count a replay's messages by path and time, in the tasks that hold the blocks of its walk."""

from collections.abc import Iterable, Iterator
from dataclasses import dataclass
from typing import Final

import numpy as np
import pyarrow as pa

from clwl_spark.routing.arrow_rows import columns_of
from clwl_spark.routing.results.hop_rows import WalkedBlock
from clwl_spark.routing.results.output import ANSWERS, DATA
from clwl_spark.routing.results.paths import WalkPaths
from clwl_spark.routing.transport.blocks import PAYLOAD
from clwl_spark.tables import columns as c
from clwl_spark.tables.counts import (
    BUCKET,
    BYTES,
    COUNT_KEY,
    COUNTS,
    FIRST_PUT,
    LAST_PUT,
    LENGTH_BOUNDS,
    LENGTH_CLASS,
    LONGEST,
    PATH_ID,
    PUT_DATE,
    SIZED,
    TOTALS,
    WEIGHT,
)

_CODES: Final = "codes"
COUNTED_SCHEMA: Final = COUNTS.arrow(COUNTS.names).append(pa.field(_CODES, pa.binary()))


@dataclass(frozen=True)
class PathCounter:
    """Counts the blocks of one run. `legs` are those of its `WalkPlan`."""

    legs: pa.Table
    run_id: str

    def count(self, blocks: Iterable[pa.RecordBatch]) -> Iterator[pa.RecordBatch]:
        """Yield each block's counts, with COUNTED_SCHEMA."""
        paths = WalkPaths(self.legs)
        for batch in blocks:
            # Each row is one block, whose parts are serialized in these three columns.
            for data, answers, payload in zip(
                batch[DATA], batch[ANSWERS], batch[PAYLOAD], strict=True
            ):
                block = WalkedBlock(
                    self.legs, data.as_buffer(), answers.as_buffer(), payload.as_buffer()
                )
                yield from self._count_block(block, paths).to_batches()

    def _count_block(self, block: WalkedBlock, paths: WalkPaths) -> pa.Table:
        # These are the distinct sequences, each message's index in them, and the messages' own
        # columns.
        sequences, sequence_of_message, messages = block.paths()
        by_sequence = columns_of(paths.traits(sequences).columns) | {_CODES: pa.array(sequences)}

        # In `sums`, the column _CODES is the index of a sequence, by which its values are looked
        # up.
        sums = _sum_by_path(messages.append_column(_CODES, pa.array(sequence_of_message)))
        columns = columns_of(sums)
        for name, values in by_sequence.items():
            columns[name] = values.take(sums[_CODES])
        columns[PUT_DATE] = pa.nulls(sums.num_rows)  # A replay is not divided into days.
        columns[c.RUN_ID] = pa.repeat(self.run_id, sums.num_rows)
        return pa.table(columns).select(COUNTED_SCHEMA.names).cast(COUNTED_SCHEMA)

    def combine(self, counted: pa.Table) -> tuple[pa.Table, pa.Table]:
        """Turn the results of `count` into rows of `paths`, and their counts.

        Several blocks can have counts for the same path and time, and these are added up.
        """
        totals = {**TOTALS, _CODES: "min"}
        groups = counted.group_by(COUNT_KEY, use_threads=False)
        counted = groups.aggregate([*totals.items()]).rename_columns(COUNTED_SCHEMA.names)
        examples = counted.group_by(PATH_ID).aggregate([(_CODES, "min")])
        # Any one sequence of a path gives its rows.
        _path_ids, sequences = examples.columns
        paths = WalkPaths(self.legs).rows(sequences.to_pylist())
        return paths, counted.select(COUNTS.names)


def _sum_by_path(messages: pa.Table) -> pa.Table:
    """Sum a block's messages by their sequence and by the other keys of the counts."""
    time = messages[c.PUT_TIME].to_numpy()
    length = messages[c.MSG_LENGTH]
    # The bind option and persistence follow from the sequence. put_time becomes the start of its
    # ten minutes, and the length class is the number of bounds that a length reaches.
    keys = {
        _CODES: messages[_CODES],
        c.PUT_TIME: time // BUCKET * BUCKET,
        LENGTH_CLASS: np.searchsorted(LENGTH_BOUNDS, length.fill_null(0).to_numpy(), "right"),
        c.OUT_OF_ORDER: messages[c.OUT_OF_ORDER],
        c.APPLICATION: messages[c.APPLICATION],
    }
    # Each total has its input column and function. Arrow's count skips nulls, so SIZED counts the
    # known lengths.
    totals = {
        WEIGHT: ("time", "count"),
        SIZED: ("length", "count"),
        BYTES: ("length", "sum"),
        LONGEST: ("length", "max"),
        FIRST_PUT: ("time", "min"),
        LAST_PUT: ("time", "max"),
    }
    rows = pa.table({**keys, "time": time, "length": length})
    sums = rows.group_by(list(keys), use_threads=False).aggregate(list(totals.values()))
    return sums.rename_columns([*keys, *totals])
