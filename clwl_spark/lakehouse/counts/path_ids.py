"""The ID of a path, calculated in the same way in Python and in a query.

It is the XOR of two hashes: that of its snapshot, and that of everything else. The snapshots of a
timeline have mostly the same paths, whose rows are then hashed only once.
"""

from collections.abc import Sequence
from typing import Final

from pyspark.sql import DataFrame, Window
from pyspark.sql import functions as F

from clwl_spark.routing.planning.plan_ids import spark_hash
from clwl_spark.rows import Row
from clwl_spark.tables.columns import SNAPSHOT_ID
from clwl_spark.tables.counts import PATH_ID, STEP, STEP_NAMES
from clwl_spark.tables.hops import HOP

_NULL: Final = "<null>"
_HASHED: Final = tuple(name for name in STEP_NAMES if name != SNAPSHOT_ID)
_HASH: Final = "row_hash"


def numbered_path(rows: Sequence[Row]) -> list[Row]:
    """Add `path_id` and `step` to the rows of one path.

    The caller still has to combine this ID with the hash of the snapshot.
    """
    # The rows of one hop are ordered by their hash, as in `with_path_ids`.
    steps = sorted((row[HOP], _row_hash(row), index) for index, row in enumerate(rows))
    path_id = 0
    numbered = []
    for step, (_, row_hash, index) in enumerate(steps, 1):
        # With the step, two equal rows do not cancel each other out.
        path_id ^= spark_hash((str(row_hash), str(step)))
        numbered.append({**rows[index], STEP: step})
    return [row | {PATH_ID: path_id} for row in numbered]


def _row_hash(row: Row) -> int:
    """Hash one row of a path without its snapshot, exactly as `with_path_ids` does in a query."""
    return spark_hash(_as_text(row.get(name)) for name in _HASHED)


def _as_text(value: object) -> str:
    """Format a value as Spark's cast to a string does."""
    if isinstance(value, bool):
        return str(value).lower()
    return _NULL if value is None else str(value)


def with_path_ids(rows: DataFrame, message: str) -> DataFrame:
    """Add `path_id` and `step` to the rows of many paths. These IDs include the snapshot.

    `message` names the column whose value is the same for all rows of one path.
    """
    # xxhash64 skips nulls, so they are replaced by a text, as in `_as_text`.
    texts = (F.coalesce(F.col(name).cast("string"), F.lit(_NULL)) for name in _HASHED)
    path = Window.partitionBy(message)
    step_hash = F.xxhash64(F.col(_HASH).cast("string"), F.col(STEP).cast("string"))
    snapshot_hash = F.max(F.xxhash64(SNAPSHOT_ID)).over(path)
    return (
        # Number a path's rows by hop and hash, and combine their hashes as `numbered_path` does.
        rows.withColumn(_HASH, F.xxhash64(*texts))
        .withColumn(STEP, F.row_number().over(path.orderBy(HOP, _HASH)))
        .withColumn(PATH_ID, F.bit_xor(step_hash).over(path).bitwiseXOR(snapshot_hash))
    )
