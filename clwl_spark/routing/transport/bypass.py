"""Take the messages past the task that chooses, and bring them together with their steps.

One shuffle sends each run to that task, and everything else to tasks that only pass it on. A second
shuffle brings each sorted block and its steps to the same task. So a stream is never forked, and
its source is read once.

Spark compares the checksums of shuffled rows, and fails a write if a repeated task changes them. So
no block has statistics about its task before the second shuffle.
"""

import zlib
from collections.abc import Sequence
from typing import Final

from pyspark.sql import Column, DataFrame
from pyspark.sql import functions as F

from clwl_spark.routing.transport.blocks import SPLIT
from clwl_spark.spark.frames import repartition_by_number
from clwl_spark.tables import columns as c
from clwl_spark.tables.portable import try_cast

WALK_BUCKET: Final = "0"
"""The only bucket of a walk. A stream's checkpoint has its state under this key."""
_DIGEST: Final = "digest"
_TASK: Final = "task"


def with_digest(messages: DataFrame, user_columns: Sequence[Column]) -> DataFrame:
    """Add a hash of the user's columns, which orders messages that differ in nothing else.

    It is the first column, so that it decides before any of them is compared.
    """
    null_flags = [column.isNull() for column in user_columns]  # xxhash64 skips nulls.
    digest = F.xxhash64(*user_columns, *null_flags)
    return messages.select(digest.alias(_DIGEST), "*")


def in_fixed_order(messages: DataFrame, user_columns: Sequence[str]) -> DataFrame:
    """Sort each partition, so that a repeated task packs the same blocks, even after a shuffle."""
    other_columns = [name for name in messages.columns if name not in user_columns]
    return messages.sortWithinPartitions(c.PUT_SEQ, *other_columns)


def bypass_bucket(contents: bytes, tasks: int | None) -> str:
    """Return a bucket other than WALK_BUCKET, for a block that the choices do not need.

    A batch has one for each of its `tasks`. A stream, with None, gives each block its own, because
    Spark holds a whole group in memory. These groups never get a state.
    """
    checksum = zlib.crc32(contents)
    return str(1 + (checksum % tasks if tasks else checksum))


def spread_blocks(blocks: DataFrame, tasks: int) -> DataFrame:
    """Send each block to the task for the number that begins its label, or else to the first."""
    number = F.coalesce(try_cast(F.substring_index(SPLIT, " ", 1), "int"), F.lit(0))
    return repartition_by_number(blocks.withColumn(_TASK, number % tasks), tasks, _TASK).drop(_TASK)
