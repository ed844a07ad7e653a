"""Count a walk's messages by path and time, in the tasks that hold its blocks."""

from collections.abc import Iterable, Iterator
from dataclasses import dataclass
from typing import Final

import numpy as np
import pyarrow as pa
from pyspark.sql import DataFrame
from pyspark.sql import functions as F

from clwl_spark.mq.algorithm.walk import CAME_BACK
from clwl_spark.mq.vocabulary import End
from clwl_spark.pipeline.counts.path_ids import numbered_path
from clwl_spark.routing.answers import decode_dictionaries
from clwl_spark.routing.blocks import PAYLOAD
from clwl_spark.routing.hop_rows import WalkedBlock, legs_of
from clwl_spark.routing.output import ANSWERS, DATA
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


@dataclass(frozen=True, slots=True)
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
                new = [x for x in codes if x not in known]
                known.update((x, y[-1]) for x, y in zip(new, self._paths(new), strict=True))
                sums = _sum_by_path(messages.append_column(_CODES, pa.array(path)))
                columns = {x: sums[x] for x in sums.column_names}
                for name in (k.PATH_ID, c.BIND, c.PERSISTENT, _CODES):
                    columns[name] = pa.array([known[x][name] for x in codes]).take(sums[_CODES])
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
        rows = [y for x in self._paths(sorted(codes.to_pylist())) for y in x]
        return pa.Table.from_pylist(rows, PATHS.arrow(PATHS.names)), counted.select(
            PATH_COUNTS.names
        )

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
            shared |= {j.FIRST_PLAN_ID: first[c.PLAN_ID], _CODES: sequence}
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
