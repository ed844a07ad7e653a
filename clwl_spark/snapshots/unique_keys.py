"""Check that a snapshot's configuration tables have no key twice, before routes are calculated."""

from functools import reduce
from typing import Final

from pyspark.sql import DataFrame
from pyspark.sql import functions as F

from clwl_spark.errors import LakeStateError
from clwl_spark.snapshots.table_source import collect_column
from clwl_spark.snapshots.views import TOPOLOGY_DEFAULTS, TopologyFrames
from clwl_spark.spark.materialize import is_known_unique
from clwl_spark.tables import TABLES

_MAX_KEYS_IN_ERROR: Final = 3


def check_unique_keys(topology: TopologyFrames) -> None:
    unchecked = [
        table
        for table in TOPOLOGY_DEFAULTS
        if not is_known_unique(getattr(topology, table), TABLES[table].keys)
    ]
    if not unchecked:
        return
    # Grouping many statuses by a hash takes a twentieth of the time that their keys take.
    collisions = (_name_if_hash_repeats(topology, table) for table in unchecked)
    suspects = collect_column(reduce(DataFrame.unionAll, collisions), "table")
    if not suspects:
        return
    duplicates = reduce(
        DataFrame.unionAll, (_duplicate_keys(topology, table) for table in suspects)
    )
    rows = duplicates.limit(_MAX_KEYS_IN_ERROR + 1).collect()
    if not rows:
        return  # Different keys had the same hash.
    examples = [
        f"{row['table']} ({row['row']}) {row['count']} times" for row in rows[:_MAX_KEYS_IN_ERROR]
    ]
    more = " and more" if len(rows) > _MAX_KEYS_IN_ERROR else ""
    raise LakeStateError(
        "cannot calculate routes, because the stored cluster configuration has duplicate keys: "
        f"{'; '.join(examples)}{more}. Keep one row per key, or ingest the files into a new "
        "snapshot."
    )


def _name_if_hash_repeats(topology: TopologyFrames, name: str) -> DataFrame:
    frame: DataFrame = getattr(topology, name)
    hashes = frame.select(F.xxhash64(*TABLES[name].keys).alias("hash"))
    counts = hashes.groupBy("hash").agg(F.count(F.lit(1)).alias("rows"))
    largest = counts.agg(F.max("rows").alias("rows")).where(F.col("rows") > 1)
    return largest.select(F.lit(name).alias("table"))


def _duplicate_keys(topology: TopologyFrames, name: str) -> DataFrame:
    """Return (table, row = the key as text, count) for each key that a table has more than once."""
    frame: DataFrame = getattr(topology, name)
    keys = TABLES[name].keys
    key_values = [F.coalesce(F.col(key).cast("string"), F.lit("null")) for key in keys]
    text = F.concat_ws(", ", *key_values)
    counted = frame.groupBy(*keys).count().where(F.col("count") > 1)
    return counted.select(F.lit(name).alias("table"), text.alias("row"), "count")
