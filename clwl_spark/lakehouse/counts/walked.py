"""Count a walk's messages by path and time, in the tasks that hold its blocks.

The walk gives each message a sequence of codes, one for each leg that it takes. A shape is such a
sequence without its snapshot, so the rows of a path that many snapshots share are built once.

A code is a leg's index times CODES_PER_LEG, plus flags. A path's ID is the XOR of a hash of its
shape's rows and a hash of its snapshot.
"""

from collections.abc import Iterable, Iterator
from dataclasses import dataclass
from datetime import UTC, tzinfo
from functools import cached_property
from itertools import pairwise
from typing import Final

import numpy as np
import pyarrow as pa
from numpy.typing import NDArray
from pyspark.sql import DataFrame
from pyspark.sql import functions as F

from clwl_spark.lakehouse.counts.path_ids import numbered_path
from clwl_spark.mq.algorithm import walk
from clwl_spark.mq.vocabulary import End
from clwl_spark.routing.arrow_rows import columns_of, factorize_rows
from clwl_spark.routing.planning.plan_ids import spark_hash
from clwl_spark.routing.results.answers import decode_dictionaries
from clwl_spark.routing.results.hop_rows import WalkedBlock, legs_of
from clwl_spark.routing.results.output import ANSWERS, DATA
from clwl_spark.routing.transport.blocks import PAYLOAD
from clwl_spark.rows import Row, pick
from clwl_spark.spark.frames import to_arrow
from clwl_spark.spark.materialize import checkpoint
from clwl_spark.tables import OUTCOMES, PATH_COUNTS, PATHS
from clwl_spark.tables import columns as c
from clwl_spark.tables.counts import (
    BUCKET,
    BYTES,
    COUNT_KEY,
    FIRST_PUT,
    LAST_PUT,
    LENGTH_BOUNDS,
    LENGTH_CLASS,
    LONGEST,
    OUTCOME_HOP,
    PATH_ID,
    PUT_DATE,
    SIZED,
    STEP_NAMES,
    TOTALS,
    WEIGHT,
)
from clwl_spark.tables.days import to_local
from clwl_spark.tables.hops import AT_QMGR, CAME_BACK, ENDS, FIRST_PLAN_ID, HOP
from clwl_spark.tables.timestamps import DAY

_CODES: Final = "codes"
COUNTED_SCHEMA: Final = PATH_COUNTS.arrow(PATH_COUNTS.names).append(pa.field(_CODES, pa.binary()))
_OF_OUTCOME: Final = [name for name in STEP_NAMES if name in OUTCOMES.names]


@dataclass(frozen=True)
class PathCounter:
    """Counts the blocks of one run. `legs` are those of its `WalkPlan`."""

    legs: pa.Table
    run_id: str
    zone: tzinfo = UTC

    def count(self, blocks: Iterable[pa.RecordBatch]) -> Iterator[pa.RecordBatch]:
        """Yield each block's counts, with COUNTED_SCHEMA."""
        # This cache is shared by all blocks of the task.
        last_hop_by_shape: dict[bytes, Row] = {}
        for batch in blocks:
            # Each row is one block, whose parts are serialized in these three columns.
            for data, answers, payload in zip(
                batch[DATA], batch[ANSWERS], batch[PAYLOAD], strict=True
            ):
                block = WalkedBlock(
                    self.legs, data.as_buffer(), answers.as_buffer(), payload.as_buffer()
                )
                yield from self._count_block(block, last_hop_by_shape).to_batches()

    def _count_block(self, block: WalkedBlock, last_hop_by_shape: dict[bytes, Row]) -> pa.Table:
        """Count one block, and add its new shapes to `last_hop_by_shape`."""
        # These are the distinct sequences, each message's index in them, and the messages' own
        # columns.
        sequences, sequence_of_message, messages = block.paths()
        by_sequence = self._describe_sequences(sequences, last_hop_by_shape)

        # In `sums`, the column _CODES is the index of a sequence, by which its values are looked
        # up.
        sums = _sum_by_path(messages.append_column(_CODES, pa.array(sequence_of_message)))
        columns = columns_of(sums)
        for name, values in by_sequence.items():
            columns[name] = values.take(sums[_CODES])
        buckets, bucket_of_row = np.unique(sums[c.PUT_TIME].to_numpy(), return_inverse=True)
        days = [to_local(int(bucket), self.zone) // DAY for bucket in buckets]
        columns[PUT_DATE] = np.array(days, np.int32)[bucket_of_row]
        columns[c.RUN_ID] = pa.repeat(self.run_id, sums.num_rows)
        return pa.table(columns).select(COUNTED_SCHEMA.names).cast(COUNTED_SCHEMA)

    def _describe_sequences(
        self, sequences: list[bytes], last_hop_by_shape: dict[bytes, Row]
    ) -> dict[str, pa.Array]:
        """Return each sequence's path ID, bind option, persistence and codes, as columns."""
        shapes, first_legs = self._shapes(sequences)
        # A shape's last hop has the put's options, and the path's ID without its snapshot.
        new_shapes = [shape for shape in dict.fromkeys(shapes) if shape not in last_hop_by_shape]
        for shape, rows in zip(new_shapes, self._paths(new_shapes), strict=True):
            last_hop_by_shape[shape] = rows[-1]
        last_hops = [last_hop_by_shape[shape] for shape in shapes]
        path_ids = self._snapshot_hashes[first_legs] ^ [hop[PATH_ID] for hop in last_hops]
        return {
            PATH_ID: pa.array(path_ids),
            c.BIND: pa.array([hop[c.BIND] for hop in last_hops]),
            c.PERSISTENT: pa.array([hop[c.PERSISTENT] for hop in last_hops]),
            _CODES: pa.array(sequences),
        }

    def combine(self, counted: DataFrame | pa.Table) -> tuple[pa.Table, DataFrame | pa.Table]:
        """Turn the results of `count` into rows for `paths` and `path_counts`.

        Several blocks can have counts for the same path and time, and these are added up.
        """
        # A query and an Arrow table are summed alike. Each sum keeps one sequence of its path, as
        # _CODES.
        totals = {**TOTALS, _CODES: "min"}
        if isinstance(counted, DataFrame):
            sums = (F.call_function(total, name).alias(name) for name, total in totals.items())
            counted = checkpoint(counted.groupBy(*COUNT_KEY).agg(*sums))
            examples = to_arrow(counted.groupBy(PATH_ID).agg(F.min(_CODES)))
        else:
            groups = counted.group_by(COUNT_KEY, use_threads=False)
            counted = groups.aggregate([*totals.items()]).rename_columns(COUNTED_SCHEMA.names)
            examples = counted.group_by(PATH_ID).aggregate([(_CODES, "min")])
        # Any one sequence of a path gives its rows.
        _path_ids, sequences = examples.columns
        paths = self._path_rows(sorted(sequences.to_pylist()))
        return paths, counted.select(PATH_COUNTS.names)

    @cached_property
    def _snapshot_hashes(self) -> NDArray[np.int64]:
        """For each leg, the part of a path's ID that stands for its snapshot."""
        # Each distinct snapshot is hashed only once.
        snapshot_of_leg, snapshots = factorize_rows(self.legs.select([c.SNAPSHOT_ID]))
        hashes = [spark_hash([name]) for name in snapshots[c.SNAPSHOT_ID].to_pylist()]
        return np.array(hashes, np.int64)[snapshot_of_leg]

    @cached_property
    def _first_alike(self) -> NDArray[np.intp]:
        """For each leg, the index of the first leg that is equal to it apart from its snapshot."""
        kind_of_leg, _ = factorize_rows(self.legs.drop_columns(c.SNAPSHOT_ID))
        _, first_leg_of_kind = np.unique(kind_of_leg, return_index=True)
        return first_leg_of_kind[kind_of_leg]

    def _shapes(self, sequences: list[bytes]) -> tuple[list[bytes], NDArray[np.int32]]:
        """Return the shape and the first leg of each sequence."""
        # All sequences are converted as one array, and then cut apart again.
        codes = np.frombuffer(b"".join(sequences), np.int32)
        byte_offsets = np.cumsum([0, *map(len, sequences)])
        legs, flags = np.divmod(codes, walk.CODES_PER_LEG)
        # Replacing each leg with its first equal one removes the snapshot from a sequence.
        shape_codes = self._first_alike[legs] * walk.CODES_PER_LEG + flags
        all_shapes = shape_codes.astype(np.int32).tobytes()
        shapes = [all_shapes[start:end] for start, end in pairwise(byte_offsets.tolist())]
        # The offsets count bytes, and are converted to the index of each sequence's first code.
        first_legs = legs[byte_offsets[:-1] // codes.itemsize]
        return shapes, first_legs

    def _path_rows(self, sequences: list[bytes]) -> pa.Table:
        """Return the rows of `paths` for some sequences. Those of each shape are built once."""
        schema = PATHS.arrow(PATHS.names)
        # Build a list of rows for each distinct shape, and repeat it for each sequence of that
        # shape.
        shapes, first_legs = self._shapes(sequences)
        shape_numbers = {shape: number for number, shape in enumerate(dict.fromkeys(shapes))}
        rows_by_shape = pa.array(self._paths(list(shape_numbers)), pa.list_(pa.struct(schema)))
        rows_by_sequence = rows_by_shape.take([shape_numbers[shape] for shape in shapes])
        rows = rows_by_sequence.flatten()

        # A shape has no snapshot, so each row gets that of its sequence's first leg.
        legs = first_legs[rows_by_sequence.value_parent_indices().to_numpy()]
        columns = {name: rows.field(name) for name in schema.names}
        columns[c.SNAPSHOT_ID] = self.legs[c.SNAPSHOT_ID].take(legs)
        columns[PATH_ID] = columns[PATH_ID].to_numpy() ^ self._snapshot_hashes[legs]
        return pa.table(columns).cast(schema)

    def _paths(self, sequences: list[bytes]) -> Iterator[list[Row]]:
        """Yield the rows of `paths` for each sequence. Their ID still lacks the snapshot."""
        # Convert the leg of each distinct code to a row only once.
        used = np.unique(np.frombuffer(b"".join(sequences), np.int32))
        used_legs = decode_dictionaries(legs_of(self.legs, used)).to_pylist()
        legs = dict(zip(used.tolist(), used_legs, strict=True))
        for sequence in sequences:
            codes = np.frombuffer(sequence, np.int32).tolist()
            yield numbered_path(_rows_of(codes, legs))


def _rows_of(codes: list[int], legs: dict[int, Row]) -> list[Row]:
    """Turn a message's sequence of codes into rows for its hops and its outcomes.

    `legs` has the leg of each code. The hops also get the first put's sender, plan and options.
    """
    first = legs[codes[0]]
    shared = pick(first, (c.QMGR, c.BIND, c.PERSISTENT))
    shared[FIRST_PLAN_ID] = first[c.PLAN_ID]
    rows = []
    for code in codes:
        leg = legs[code]
        # The message was put to the same object here before. If the hop limit then cuts its path
        # off, it is in a loop.
        came_back = bool(code & walk.CAME_BACK)
        ends = End.LOOP.value if came_back and leg[ENDS] == End.MORE_HOPS else leg[ENDS]
        # A leg's qmgr is where its own put is made. In a hop, that column has the first sender.
        rows.append(leg | shared | {AT_QMGR: leg[c.QMGR], CAME_BACK: came_back, ENDS: ends})
        # Each first hop is also an outcome.
        if leg[HOP] == 1:
            rows.append(pick(leg, _OF_OUTCOME) | {HOP: OUTCOME_HOP})
    return rows


def _sum_by_path(messages: pa.Table) -> pa.Table:
    """Sum a block's messages by their sequence and by the other keys of `path_counts`."""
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
