"""Take the user's own columns past the task that walks a batch, and spread its results again.

One shuffle sends each block's keys to the walk, and its *cargo* to a task that only passes it on. A
second shuffle brings both to a task for their input partition. If Spark repeats that task, it gets
the same messages, however they were divided into blocks.
"""

import hashlib
import zlib
from collections.abc import Iterable, Iterator, Sequence
from contextlib import closing
from typing import Any, Final

import pyarrow as pa
from pyspark import TaskContext
from pyspark.sql import Column, DataFrame
from pyspark.sql import functions as F

from clwl_spark.errors import InputError
from clwl_spark.routing.transport.blocks import (
    BUCKET,
    CARGO,
    KEYS,
    KIND,
    KIND_CARGO,
    KIND_FACTS,
    KIND_REJECTS,
    MESSAGES,
    PAYLOAD,
    SPLIT,
)
from clwl_spark.routing.transport.scratch import TableFile
from clwl_spark.spark.frames import repartition_by_number
from clwl_spark.tables import columns as c

_DIGEST: Final = "digest"
_TASK: Final = "task"


def with_digest(messages: DataFrame, cargo: Sequence[Column]) -> DataFrame:
    """Add a hash of the cargo, which orders messages that differ in nothing else.

    It comes first, so that the order is the same if the cargo stays with its block.
    """
    return messages.select(F.xxhash64(*cargo, *(x.isNull() for x in cargo)).alias(_DIGEST), "*")


def in_fixed_order(messages: DataFrame, cargo: Sequence[str]) -> DataFrame:
    """Sort each partition, so that a repeated task packs the same blocks, even after a shuffle."""
    others = (x for x in messages.columns if x not in cargo)
    return messages.sortWithinPartitions(c.PUT_SEQ, *others)


def address_block(tasks: int, block: dict[str, Any]) -> Iterator[dict[str, Any]]:
    """Label a block with the task that builds its rows, and yield any cargo as a row of its own.

    The walk is bucket 0. What it does not need goes to the buckets from 1 to `tasks`.
    """
    if block[KIND] == KIND_FACTS:
        return
    context = TaskContext.get()  # The embedded engine has none, and repeats no task.
    task = (context.partitionId() if context else zlib.crc32(block[KEYS])) % tasks
    label, beside = str(task), str(1 + task)
    if cargo := block.pop(CARGO, None):
        label += " " + hashlib.sha256(block[KEYS] + block[PAYLOAD]).hexdigest()
        yield {BUCKET: beside, KIND: KIND_CARGO, MESSAGES: 0, PAYLOAD: cargo, SPLIT: label}
    yield block | {SPLIT: label} | ({BUCKET: beside} if block[KIND] == KIND_REJECTS else {})


def spread_blocks(blocks: DataFrame, tasks: int) -> DataFrame:
    """Send each labelled block to its task."""
    task = F.coalesce(F.substring_index(SPLIT, " ", 1).try_cast("int"), F.lit(0))
    return repartition_by_number(blocks.withColumn(_TASK, task), tasks, _TASK).drop(_TASK)


def with_cargo(
    blocks: Iterable[pa.RecordBatch],
) -> Iterator[tuple[pa.RecordBatch, pa.Buffer | None]]:
    """Pair each block with its cargo, if it has one. Both wait on disk until all have arrived.

    Raises:
        InputError: a block's cargo is missing.
    """
    cargo, waiting = {}, []
    with closing(TableFile()) as file:
        for block in blocks:
            label = block[SPLIT][0].as_py()
            if block[KIND][0].as_py() == KIND_CARGO:
                cargo[label] = file.write(pa.table(block))
            elif " " in label:
                waiting.append((label, file.write(pa.table(block))))
            else:
                yield block, None
        for label, extent in waiting:
            if label not in cargo:
                raise InputError(
                    "Spark repeated a task, and the messages were not the same as before. If a "
                    "column is random, store the messages before you route them"
                )
            walked, own = file.read(extent, cargo[label])
            yield walked.to_batches()[0], own[PAYLOAD][0].as_buffer()
