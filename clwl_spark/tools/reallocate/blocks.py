"""Return a serial task's rows as Arrow streams, so that all cores can unpack and write them."""

import json
from collections.abc import Iterable, Iterator
from typing import Final

import pyarrow as pa
from pyspark.sql import DataFrame

from clwl_spark.routing.transport.blocks import from_ipc, to_ipc
from clwl_spark.rows import Row
from clwl_spark.spark.parallel import session_cores
from clwl_spark.tables import Table

BLOCK_SCHEMA: Final = "data binary, totals string"
_BLOCK: Final = pa.schema([("data", pa.binary()), ("totals", pa.string())])
_ROWS_PER_BLOCK: Final = 100_000


def to_blocks(results: Iterable[tuple[pa.Table, Row]]) -> pa.Table:
    """Serialize tables into blocks. A block holds either a slice of rows or one table's totals."""
    blocks = []
    for rows, totals in results:
        blocks.append(pa.record_batch([[None], [json.dumps(totals)]], schema=_BLOCK))
        for start in range(0, rows.num_rows, _ROWS_PER_BLOCK):
            data = to_ipc(rows.slice(start, _ROWS_PER_BLOCK).combine_chunks())
            blocks.append(pa.record_batch([[data], [None]], schema=_BLOCK))
    return pa.Table.from_batches(blocks, _BLOCK)


def block_totals(blocks: DataFrame) -> list[Row]:
    """Collect the totals of the serialized tables, without reading their rows."""
    return [json.loads(totals) for (totals,) in blocks.select("totals").dropna().collect()]


def block_rows(blocks: DataFrame, table: Table) -> DataFrame:
    """Return the rows in some blocks as a DataFrame, which all cores unpack in parallel."""
    spread = blocks.select("data").dropna().repartition(session_cores(blocks.sparkSession))
    return spread.mapInArrow(_unpack, table.schema)


def _unpack(batches: Iterable[pa.RecordBatch]) -> Iterator[pa.RecordBatch]:
    for batch in batches:
        for data in batch.column(0):
            yield from from_ipc(data.as_buffer()).to_batches()
