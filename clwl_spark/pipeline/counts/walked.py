"""Count a walk's messages by path and time, in the tasks that hold its blocks."""

from collections.abc import Iterable, Iterator
from dataclasses import dataclass
from functools import cached_property
from itertools import pairwise
from typing import Final

import numpy as np
import pyarrow as pa
from numpy.typing import NDArray
from pyspark.sql import DataFrame
from pyspark.sql import functions as F

from clwl_spark.mq.algorithm.walk import CAME_BACK, CODES_PER_LEG
from clwl_spark.mq.vocabulary import End
from clwl_spark.pipeline.counts.path_ids import numbered_path
from clwl_spark.planning.plan_ids import spark_hash
from clwl_spark.routing.answers import decode_dictionaries
from clwl_spark.routing.blocks import PAYLOAD
from clwl_spark.routing.hop_rows import WalkedBlock, legs_of
from clwl_spark.routing.output import ANSWERS, DATA
from clwl_spark.routing.state import factorize_rows
from clwl_spark.rows import Row
from clwl_spark.spark.materialize import checkpoint
from clwl_spark.tables import OUTCOMES, PATH_COUNTS, PATHS
from clwl_spark.tables import columns as c
from clwl_spark.tables import counts as k
from clwl_spark.tables import hops as j
from clwl_spark.tables.timestamps import DAY

_CODES: Final = "codes"
COUNTED_SCHEMA: Final = PATH_COUNTS.arrow(PATH_COUNTS.names).append(pa.field(_CODES, pa.binary()))
_OF_OUTCOME: Final = [x for x in k.STEP_NAMES if x in OUTCOMES.names]


@dataclass(frozen=True)
class PathCounter:
    """Counts the blocks of one run. `legs` are those of its `WalkPlan`."""

    legs: pa.Table
    run_id: str

    def count(self, blocks: Iterable[pa.RecordBatch]) -> Iterator[pa.RecordBatch]:
        """Yield each block's counts, with COUNTED_SCHEMA."""
        known: dict[bytes, Row] = {}
        for batch in blocks:
            for cells in zip(batch[DATA], batch[ANSWERS], batch[PAYLOAD], strict=True):
                codes, path, messages = WalkedBlock(
                    self.legs, *(x.as_buffer() for x in cells)
                ).paths()
                shapes, first_legs = self._shapes(codes)
                new = [x for x in dict.fromkeys(shapes) if x not in known]
                known.update((x, y[-1]) for x, y in zip(new, self._paths(new), strict=True))
                sums = _sum_by_path(messages.append_column(_CODES, pa.array(path)))
                columns = {x: sums[x] for x in sums.column_names}
                of_path = {
                    y: [known[x][y] for x in shapes] for y in (k.PATH_ID, c.BIND, c.PERSISTENT)
                }
                of_path |= {
                    k.PATH_ID: self._snapshot_hashes[first_legs] ^ of_path[k.PATH_ID],
                    _CODES: codes,
                }
                columns |= {x: pa.array(y).take(sums[_CODES]) for x, y in of_path.items()}
                columns[k.PUT_DATE] = (sums[c.PUT_TIME].to_numpy() // DAY).astype(np.int32)
                columns[c.RUN_ID] = pa.repeat(self.run_id, sums.num_rows)
                yield from (
                    pa.table(columns).select(COUNTED_SCHEMA.names).cast(COUNTED_SCHEMA).to_batches()
                )

    def combine(self, counted: DataFrame | pa.Table) -> tuple[pa.Table, DataFrame | pa.Table]:
        """Turn the results of `count` into rows for `paths` and `path_counts`."""
        totals = {**k.TOTALS, _CODES: "min"}
        if isinstance(counted, DataFrame):
            sums = (F.expr(f"{y}({x})").alias(x) for x, y in totals.items())
            counted = checkpoint(counted.groupBy(*k.COUNT_KEY).agg(*sums))
            codes = counted.groupBy(k.PATH_ID).agg(F.min(_CODES)).toArrow()[1]
        else:
            groups = counted.group_by(k.COUNT_KEY, use_threads=False)
            counted = groups.aggregate([*totals.items()]).rename_columns(COUNTED_SCHEMA.names)
            codes = counted.group_by(k.PATH_ID).aggregate([(_CODES, "min")])[1]
        return self._path_rows(sorted(codes.to_pylist())), counted.select(PATH_COUNTS.names)

    @cached_property
    def _snapshot_hashes(self) -> NDArray[np.int64]:
        codes, names = factorize_rows(self.legs.select([c.SNAPSHOT_ID]))
        return np.array([spark_hash([x]) for x in names[0].to_pylist()], np.int64)[codes]

    @cached_property
    def _first_alike(self) -> NDArray[np.intp]:
        """For each leg, the first one that differs at most in its snapshot."""
        codes, _ = factorize_rows(self.legs.drop_columns(c.SNAPSHOT_ID))
        return np.unique(codes, return_index=True)[1][codes]

    def _shapes(self, sequences: list[bytes]) -> tuple[list[bytes], NDArray[np.int32]]:
        """Return sequences of codes that are equal in all snapshots, and each one's first leg."""
        codes, bounds = (
            np.frombuffer(b"".join(sequences), np.int32),
            np.cumsum([0, *map(len, sequences)]),
        )
        legs, flags = np.divmod(codes, CODES_PER_LEG)
        alike = (self._first_alike[legs] * CODES_PER_LEG + flags).astype(np.int32).tobytes()
        return [alike[x:y] for x, y in pairwise(bounds.tolist())], legs[
            bounds[:-1] // codes.itemsize
        ]

    def _path_rows(self, sequences: list[bytes]) -> pa.Table:
        shapes, first_legs = self._shapes(sequences)
        numbers, schema = (
            {x: at for at, x in enumerate(dict.fromkeys(shapes))},
            PATHS.arrow(PATHS.names),
        )
        paths = pa.array(self._paths([*numbers]), pa.list_(pa.struct(schema))).take(
            [numbers[x] for x in shapes]
        )
        rows, legs = paths.flatten(), first_legs[paths.value_parent_indices().to_numpy()]
        columns = {x: rows.field(x) for x in schema.names}
        columns[c.SNAPSHOT_ID] = self.legs[c.SNAPSHOT_ID].take(legs)
        columns[k.PATH_ID] = columns[k.PATH_ID].to_numpy() ^ self._snapshot_hashes[legs]
        return pa.table(columns).cast(schema)

    def _paths(self, sequences: list[bytes]) -> Iterator[list[Row]]:
        """Yield the rows of each sequence of codes. Its hops also have the first put's options."""
        used = np.unique(np.frombuffer(b"".join(sequences), np.int32))
        legs = dict(
            zip(
                used.tolist(),
                decode_dictionaries(legs_of(self.legs, used)).to_pylist(),
                strict=True,
            )
        )
        for sequence in sequences:
            codes, rows = np.frombuffer(sequence, np.int32).tolist(), []
            first = legs[codes[0]]
            shared = {x: first[x] for x in (c.QMGR, c.BIND, c.PERSISTENT)}
            shared |= {j.FIRST_PLAN_ID: first[c.PLAN_ID]}
            for code in codes:
                leg, came_back = legs[code], bool(code & CAME_BACK)
                ends = End.LOOP.value if came_back and leg[j.ENDS] == End.MORE_HOPS else leg[j.ENDS]
                rows.append(
                    leg | shared | {j.AT_QMGR: leg[c.QMGR], j.CAME_BACK: came_back, j.ENDS: ends}
                )
                if leg[j.HOP] == 1:
                    rows.append({x: leg[x] for x in _OF_OUTCOME} | {j.HOP: k.OUTCOME_HOP})
            yield numbered_path(rows)


def _sum_by_path(messages: pa.Table) -> pa.Table:
    time, length = messages[c.PUT_TIME].to_numpy(), messages[c.MSG_LENGTH]
    keys = {
        _CODES: messages[_CODES],
        c.PUT_TIME: time // k.BUCKET * k.BUCKET,
        k.LENGTH_CLASS: np.searchsorted(k.LENGTH_BOUNDS, length.fill_null(0).to_numpy(), "right"),
        c.OUT_OF_ORDER: messages[c.OUT_OF_ORDER],
        c.APPLICATION: messages[c.APPLICATION],
    }
    totals = {
        k.WEIGHT: ("time", "count"),
        k.SIZED: ("length", "count"),
        k.BYTES: ("length", "sum"),
        k.LONGEST: ("length", "max"),
        k.FIRST_PUT: ("time", "min"),
        k.LAST_PUT: ("time", "max"),
    }
    groups = pa.table({**keys, "time": time, "length": length}).group_by([*keys], use_threads=False)
    return groups.aggregate([*totals.values()]).rename_columns([*keys, *totals])
