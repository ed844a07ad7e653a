"""Small files of `messages`, as a stream leaves them, put together before they are routed.

A block is of one split and one bucket, and costs milliseconds whatever is in it; a row group of
outcomes is of one split, too. The copies are temporary: the table stays as it is.
"""

import shutil
from collections.abc import Sequence
from dataclasses import replace
from itertools import groupby
from pathlib import Path
from typing import Final

import pyarrow as pa
import pyarrow.parquet as pq

from clwl_spark.pipeline.engines.fitness import HERE_ROWS
from clwl_spark.pipeline.engines.portions import grouped
from clwl_spark.pipeline.engines.workers import Workers
from clwl_spark.pipeline.intake.pending_messages import PendingMessages
from clwl_spark.pipeline.intake.splits import Split, as_written, without_views
from clwl_spark.routing.intake.blocks import GATHERED_ROWS
from clwl_spark.tables import MESSAGES

_FEWEST: Final = 8
"""Splits that are worth a copy, if together they have no more rows than are packed at a time."""
_COLUMNS: Final = MESSAGES.arrow(MESSAGES.names)


def put_together(pending: PendingMessages, workers: Workers) -> PendingMessages:
    """The same messages in the same order, until the next call."""
    groups = [*grouped(pending.splits, GATHERED_ROWS)]
    if all(len(x) < _FEWEST for x in groups):
        return pending
    folder = workers.folder / "together"
    shutil.rmtree(folder, ignore_errors=True)
    folder.mkdir()
    tasks = [(x, folder / f"{at}") for at, x in enumerate(groups)]
    copied = workers.do(_copied, tasks, here=pending.rows <= HERE_ROWS)
    return replace(pending, splits=tuple(y for x in copied for y in x))


def _copied(task: tuple[Sequence[Split], Path]) -> Sequence[Split]:
    """Splits in files of that stem; cells are judged later, so other types begin another file."""
    splits, stem = task
    if len(splits) < _FEWEST:
        return splits
    copies: list[Split] = []
    batches = (y for x in splits for y in as_written(x, _COLUMNS, GATHERED_ROWS))
    for schema, alike in groupby(batches, lambda x: x.schema):
        if not schema.names:  # Parquet counts no rows without a column
            return splits
        rows = pa.Table.from_batches(alike).cast(without_views(schema))
        file = f"{stem}-{len(copies)}.parquet"
        pq.write_table(rows, file, store_schema=False, write_statistics=False)
        copies.append(Split(file, 0, rows.num_rows))
    return copies
