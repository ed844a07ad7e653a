"""The table `router_memory`: what the queue managers remember after the last routed batch.

Every engine begins a batch with it and writes it after the batch's other tables, so a lake may
change its engine from batch to batch, and a lost checkpoint of Spark's is no loss. A batch that is
routed again begins with the version of the table that it began with before.
"""

from collections import defaultdict
from collections.abc import Iterator, Mapping
from typing import Final

import pyarrow as pa
from pyspark.sql import DataFrame

from clwl_spark.delta.lake import Lake
from clwl_spark.errors import LakeStateError
from clwl_spark.pipeline.ledger.run_record import Run
from clwl_spark.routing.state.history import (
    FORM,
    chosen_channels,
    from_bytes,
    from_state,
    history_table,
    is_damaged,
    table_of,
)
from clwl_spark.routing.state.history import VERSION as STATE_VERSION
from clwl_spark.spark.frames import frame_from_arrow
from clwl_spark.tables import BALANCE_HISTORY, ROUTER_MEMORY
from clwl_spark.tables import columns as c

VERSION: Final = "version"
PAYLOAD: Final = "payload"
_BATCH: Final = "batch_id"


def memory_frame(lake: Lake, run: Run) -> DataFrame:
    """The table before the run's batch."""
    rows = lake.rows_as_of(ROUTER_MEMORY.name, run.memory_version)
    return rows if isinstance(rows, DataFrame) else frame_from_arrow(lake.spark, rows)


def remembers_before(lake: Lake, run: Run) -> bool:
    """Whether any queue manager remembers something before the run's batch."""
    rows = lake.rows_as_of(ROUTER_MEMORY.name, run.memory_version)
    return not rows.isEmpty() if isinstance(rows, DataFrame) else rows.num_rows > 0


def memories_before(lake: Lake, run: Run) -> dict[str, bytes]:
    """What each queue manager remembers before the run's batch (`history.to_bytes`).

    Raises:
        LakeStateError: a row was written by a version of this package that is not known.
    """
    return memories_in(rows_before(lake, run))


def memories_as_of(lake: Lake, version: int) -> dict[str, bytes]:
    """Return the states in a version of the table."""
    return memories_in(_rows_as_of(lake, version))


def rows_before(lake: Lake, run: Run) -> pa.Table:
    """The rows of the table before the run's batch."""
    return _rows_as_of(lake, run.memory_version)


def _rows_as_of(lake: Lake, version: int) -> pa.Table:
    rows = lake.rows_as_of(ROUTER_MEMORY.name, version)
    return rows.toArrow() if isinstance(rows, DataFrame) else rows


def current_rows(lake: Lake) -> pa.Table:
    """The rows of the table as it is; none where it is not there.

    Raises:
        LakeStateError: a row was written by a version of this package that is not known.
    """
    table = lake.in_memory(ROUTER_MEMORY.name)
    _refuse_other_forms(table)
    return table


def damaged_memories(lake: Lake) -> dict[int, set[str]]:
    """Queue managers whose memory is not as it was written, by the batch that wrote it, in order.

    Raises:
        LakeStateError: a row was written by a version of this package that is not known.
    """
    damaged: dict[int, set[str]] = defaultdict(set)
    for row in current_rows(lake).to_pylist():
        if is_damaged(row[PAYLOAD]):
            damaged[row[_BATCH]].add(row[c.QMGR])
    return dict(sorted(damaged.items()))


def memories_in(table: pa.Table) -> dict[str, bytes]:
    """What rows of the table say that queue managers remember (`history.to_bytes`).

    Raises:
        LakeStateError: a row was written by a version of this package that is not known.
    """
    _refuse_other_forms(table)
    return dict(zip(table[c.QMGR].to_pylist(), table[PAYLOAD].to_pylist(), strict=True))


def _refuse_other_forms(table: pa.Table) -> None:
    other = {x for x in table[VERSION].to_pylist() if x != FORM}
    if other:
        raise LakeStateError(
            f"the saved routing state (table {ROUTER_MEMORY.name}) is in format version "
            f"{min(other)}, but this release of clwl uses version {FORM}. Use the clwl release "
            "that routed the lake"
        )


def memory_rows(lake: Lake, batch_id: int, memories: Mapping[str, bytes]) -> pa.Table:
    """Rows of the table, by queue manager in order."""
    return _rows(batch_id, memories).cast(lake.arrow_schema(ROUTER_MEMORY.name))


def _rows(batch_id: int, memories: Mapping[str, bytes]) -> pa.Table:
    """Rows of the table, by queue manager in order."""
    rows = [(qmgr, batch_id, FORM, memories[qmgr]) for qmgr in sorted(memories)]
    return table_of(rows, ROUTER_MEMORY.arrow(ROUTER_MEMORY.names))


def history_of(lake: Lake, memories: Mapping[str, bytes]) -> pa.Table:
    """Rows of `balance_history` that memories say."""
    columns = lake.arrow_schema(BALANCE_HISTORY.name)
    chosen = [history_table(x, chosen_channels(from_bytes(y, x))) for x, y in memories.items()]
    return pa.concat_tables([columns.empty_table(), *(x.cast(columns) for x in chosen)])


def unpack_memories(data: bytes) -> dict[str, bytes]:
    """The memories of a routed block of them, by queue manager."""
    return from_state("", STATE_VERSION, data)


def memory_batches(batch_id: int, batches: Iterator[pa.RecordBatch]) -> Iterator[pa.RecordBatch]:
    """One row per routed block of memories in, one row of the table per queue manager out."""
    for batch in batches:
        for data in batch.column(0):
            yield from _rows(batch_id, unpack_memories(data.as_py())).to_batches()
