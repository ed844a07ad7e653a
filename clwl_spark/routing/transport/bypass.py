"""Take the messages past the task that chooses, and bring them together with their steps.

One shuffle sends each run to that task, and everything else to tasks that only pass it on. A second
shuffle brings each sorted block and its steps to the same task. So a stream is never forked, and
its source is read once.

Spark compares the checksums of shuffled rows, and fails a write if a repeated task changes them. So
no block has statistics about its task before the second shuffle.
"""

import zlib
from typing import Final

from pyspark.sql import DataFrame
from pyspark.sql import functions as F

from clwl_spark.routing.transport.blocks import SPLIT
from clwl_spark.spark.frames import repartition_by_number
from clwl_spark.tables.portable import try_cast

WALK_BUCKET: Final = "0"
"""The only bucket of a walk. A stream's checkpoint has its state under this key."""
_TASK: Final = "task"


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
