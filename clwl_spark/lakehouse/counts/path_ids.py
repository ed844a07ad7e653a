"""Calculate the ID of a path in a query, exactly as `routing.results.paths` does in Python."""

from typing import Final

from pyspark.sql import DataFrame, Window
from pyspark.sql import functions as F

from clwl_spark.routing.results.paths import HASHED, NULL_TEXT
from clwl_spark.tables.columns import SNAPSHOT_ID
from clwl_spark.tables.counts import ARRIVAL, FIRST_NAMES, OUTCOME_HOP, PATH_ID, STEP
from clwl_spark.tables.hops import HOP

_HASH: Final = "row_hash"


def with_path_ids(rows: DataFrame, message: str) -> DataFrame:
    """Add the columns of `paths` that `hops` lacks to the rows of many paths.

    `message` names the column whose value is the same for all rows of one path.
    """
    texts = (F.coalesce(F.col(name).cast("string"), F.lit(NULL_TEXT)) for name in HASHED)
    path = Window.partitionBy(message)
    step_hash = F.xxhash64(F.col(_HASH).cast("string"), F.col(STEP).cast("string"))
    snapshot_hash = F.max(F.xxhash64(SNAPSHOT_ID)).over(path)
    hop = F.col(HOP)
    on_sender = F.count(F.when(hop <= 1, 1)).over(path)
    derived = {ARRIVAL: F.when(hop > 1, F.col(STEP) - on_sender).cast("int")}
    for name, copy in FIRST_NAMES.items():
        derived[copy] = F.when(hop != OUTCOME_HOP, F.max(F.when(hop == 1, F.col(name))).over(path))
    return (
        # Number a path's rows by hop and hash, and combine their hashes as `numbered_path` does.
        rows.withColumn(_HASH, F.xxhash64(*texts))
        .withColumn(STEP, F.row_number().over(path.orderBy(HOP, _HASH)))
        .withColumn(PATH_ID, F.bit_xor(step_hash).over(path).bitwiseXOR(snapshot_hash))
        .withColumns(derived)
    )
