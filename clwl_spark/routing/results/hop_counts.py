"""Count the hops of a walk in the tasks, instead of building a row for each message."""

from collections.abc import Iterable, Iterator
from typing import Final

import pyarrow as pa
import pyarrow.compute as pc

from clwl_spark.routing.arrow_rows import columns_of
from clwl_spark.routing.plans.classes import COUNT
from clwl_spark.routing.results.output import GROUP, group_results
from clwl_spark.tables import HOPS
from clwl_spark.tables import columns as c
from clwl_spark.tables import hops as hop_columns

COUNTED: Final = (
    hop_columns.HOP, hop_columns.AT_QMGR, c.OBJECT_TYPE, c.OBJECT_NAME, c.OBJECT_QMGR, c.VIA,
    c.REASON, c.DEST_QMGR, c.DEST_OBJECT, c.CHANNEL, c.IS_LOCAL, hop_columns.HAPPENS,
    hop_columns.ENDING_ID,
)  # fmt: skip
HOP_COUNTS: Final = pa.schema(
    [
        *((field.name, field.type) for field in HOPS.arrow(COUNTED)),
        (c.ERROR, pa.string()),
        (COUNT, pa.int64()),
    ]
)
"""Hops that are alike, by class of names, or messages that were rejected with the same `error`."""


def count_hops(legs: pa.Table, blocks: Iterable[pa.RecordBatch]) -> Iterator[pa.RecordBatch]:
    """Yield the HOP_COUNTS of each routed block."""
    for rows in group_results((), blocks, legs, COUNTED):
        columns = columns_of(rows)
        columns[COUNT] = pc.list_value_length(rows[GROUP])
        absent = pa.nulls(len(rows))
        cells = [columns.get(field.name, absent).cast(field.type) for field in HOP_COUNTS]
        yield pa.record_batch(cells, schema=HOP_COUNTS)
