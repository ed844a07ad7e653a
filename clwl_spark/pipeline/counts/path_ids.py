"""The ID of a path, calculated in the same way in Python and in a query.

It is the XOR of two hashes: that of its snapshot, and that of everything else. The snapshots of a
timeline have mostly the same paths, whose rows are then hashed only once.
"""

from collections.abc import Sequence
from functools import reduce
from operator import xor
from typing import Final

from pyspark.sql import DataFrame, Window
from pyspark.sql import functions as F

from clwl_spark.planning.plan_ids import spark_hash
from clwl_spark.rows import Row
from clwl_spark.tables.columns import SNAPSHOT_ID
from clwl_spark.tables.counts import PATH_ID, STEP, STEP_NAMES
from clwl_spark.tables.hops import HOP

_NULL: Final = "<null>"
_HASHED: Final = tuple(x for x in STEP_NAMES if x != SNAPSHOT_ID)
_HASH: Final = "row_hash"


def numbered_path(rows: Sequence[Row]) -> list[Row]:
    """Add `path_id` and `step` to the rows of one path. The ID still lacks the snapshot."""

    def as_text(value: object) -> str:
        if isinstance(value, bool):
            return str(value).lower()
        return _NULL if value is None else str(value)

    hashed = [(spark_hash(as_text(x.get(y)) for y in _HASHED), x) for x in rows]
    steps = [*enumerate(sorted(hashed, key=lambda x: (x[1][HOP], x[0])), 1)]
    path_id = reduce(xor, (spark_hash((str(x), str(step))) for step, (x, _) in steps))
    return [{**row, PATH_ID: path_id, STEP: step} for step, (_, row) in steps]


def with_path_ids(rows: DataFrame, message: str) -> DataFrame:
    """Add whole IDs to many paths. The rows of one have the same value in `message`."""
    texts = (F.coalesce(F.col(x).cast("string"), F.lit(_NULL)) for x in _HASHED)
    path = Window.partitionBy(message)
    step_hash = F.xxhash64(F.col(_HASH).cast("string"), F.col(STEP).cast("string"))
    return (
        rows.withColumn(_HASH, F.xxhash64(*texts))
        .withColumn(STEP, F.row_number().over(path.orderBy(HOP, _HASH)))
        .withColumn(
            PATH_ID,
            F.bit_xor(step_hash).over(path).bitwiseXOR(F.max(F.xxhash64(SNAPSHOT_ID)).over(path)),
        )
    )
