"""The ID of a path, calculated in the same way in Python and in a query."""

from collections.abc import Sequence
from functools import reduce
from operator import xor
from typing import Final

from pyspark.sql import DataFrame, Window
from pyspark.sql import functions as F

from clwl_spark.planning.plan_ids import spark_hash
from clwl_spark.rows import Row
from clwl_spark.tables.counts import PATH_ID, STEP, STEP_NAMES
from clwl_spark.tables.hops import HOP

_NULL: Final = "<null>"
_HASH: Final = "row_hash"


def numbered_path(rows: Sequence[Row]) -> list[Row]:
    """Add `path_id` and `step` to the rows of one path."""

    def as_text(value: object) -> str:
        if isinstance(value, bool):
            return str(value).lower()
        return _NULL if value is None else str(value)

    hashed = [(spark_hash(as_text(x.get(y)) for y in STEP_NAMES), x) for x in rows]
    steps = [*enumerate(sorted(hashed, key=lambda x: (x[1][HOP], x[0])), 1)]
    path_id = reduce(xor, (spark_hash((str(x), str(step))) for step, (x, _) in steps))
    return [{**row, PATH_ID: path_id, STEP: step} for step, (_, row) in steps]


def with_path_ids(rows: DataFrame, message: str) -> DataFrame:
    """Do the same for many paths. The rows of one have the same value in the column `message`."""
    texts = (F.coalesce(F.col(x).cast("string"), F.lit(_NULL)) for x in STEP_NAMES)
    path = Window.partitionBy(message)
    step_hash = F.xxhash64(F.col(_HASH).cast("string"), F.col(STEP).cast("string"))
    return (
        rows.withColumn(_HASH, F.xxhash64(*texts))
        .withColumn(STEP, F.row_number().over(path.orderBy(HOP, _HASH)))
        .withColumn(PATH_ID, F.bit_xor(step_hash).over(path))
    )
