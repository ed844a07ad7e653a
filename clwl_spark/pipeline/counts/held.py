"""Read hops and counts as they are after waits have ended, like the `current_` views."""

from collections.abc import Sequence
from typing import Final

from pyspark.errors import PySparkException
from pyspark.sql import Column, DataFrame
from pyspark.sql import functions as F

from clwl_spark.pipeline.counts.recount import put_key, single_counts, sum_counts
from clwl_spark.routing.classes import RENAMED
from clwl_spark.spark.frames import is_known_empty
from clwl_spark.spark.java_errors import Py4JJavaError
from clwl_spark.store.lake import Lake
from clwl_spark.store.time_ranges import TimeRanges
from clwl_spark.tables import HOPS
from clwl_spark.tables import backlogs as b
from clwl_spark.tables import columns as c
from clwl_spark.tables import counts as k
from clwl_spark.tables import hops as j

_KEY: Final = "held_key"
_ADDED: Final = {x.name: x.type for x in b.HELD_PATHS.columns if x.name in (b.PART, *b.DELAY)}
CURRENT: Final = (*HOPS.names, *_ADDED)
"""The columns of current hops. `part` is null unless the message was held."""


def has_held(lake: Lake) -> bool:
    """Return whether a lake's period may have held messages."""
    try:
        if not lake.exists(b.HELD_COUNTS.name):
            return False
        rows = lake.read_times(b.HELD_COUNTS.name, TimeRanges.during(lake.span).rounded(k.BUCKET))
        return not is_known_empty(rows) and bool(rows.select(k.WEIGHT).take(1))
    except (PySparkException, Py4JJavaError):  # A reader may have been granted only older tables.
        return False


def count_held(messages: DataFrame) -> DataFrame:
    """Turn rows of `held_messages` into those of `held_counts`."""
    return sum_counts(single_counts(messages, b.HELD_COUNTS.names), b.HELD_PATH_ID, *b.COUNT_KEY)


def held_counts(lake: Lake) -> DataFrame:
    """Return the `held_counts` of a lake's period. Buckets that it cuts are counted again."""
    period = TimeRanges.during(lake.span)
    whole = ~(~period).rounded(k.BUCKET)
    counts = lake.read_times(b.HELD_COUNTS.name, whole).select(*b.HELD_COUNTS.names)
    edges = lake.read_times(b.HELD_MESSAGES.name, period & ~whole)
    if is_known_empty(edges):
        return counts
    return count_held(edges) if not whole else counts.unionByName(count_held(edges))


def held_steps(
    lake: Lake, condition: Column | None = None, paths: DataFrame | None = None
) -> DataFrame:
    """Return each held message's rows of `held_paths`, with its own key and literal names."""
    messages = lake.read_or_empty(b.HELD_MESSAGES.name)
    messages = messages if condition is None else messages.where(condition)
    messages = messages.select(
        b.HELD_PATH_ID, *b.MESSAGE_KEY, *(F.col(x).alias(f"real_{x}") for x in b.FIRST_NAMES)
    )
    rows = (
        (lake.read_or_empty(b.HELD_PATHS.name) if paths is None else paths)
        .drop(c.QMGR, j.FIRST_PLAN_ID)
        .join(messages, b.HELD_PATH_ID)
    )
    for name, common in b.FIRST_NAMES.items():
        rows = rows.withColumns(
            {
                x: F.coalesce(F.when(F.col(x) == F.col(common), F.col(f"real_{name}")), x)
                for x in RENAMED[name]
            }
        )
    at_seq = F.when(F.col(j.HOP) == 1, F.col(c.PUT_SEQ))
    return rows.withColumns({j.AT_SEQ: at_seq, j.CLASS_ID: F.lit(None).cast("bigint")})


def without_held(
    lake: Lake, hops: DataFrame, keys: Sequence[str] = (j.FIRST_PLAN_ID, c.RUN_ID)
) -> DataFrame:
    """Remove the hops that `held_paths` supersedes. `keys` tell identical puts apart."""
    key = F.xxhash64(put_key(), *keys).alias(_KEY)
    held = lake.read_or_empty(b.HELD_MESSAGES.name).select(key, b.HELD_PATH_ID)
    rows = held.join(hops.select("*", key), _KEY, "right")
    return rows.where(F.isnull(b.HELD_PATH_ID)).select(*hops.columns)


def only_held(lake: Lake, hops: DataFrame) -> DataFrame:
    """Keep the hops that `held_paths` supersedes."""
    key = F.xxhash64(put_key(), j.FIRST_PLAN_ID, c.RUN_ID).alias(_KEY)
    return lake.read(b.HELD_MESSAGES.name).select(key).distinct().join(hops.select("*", key), _KEY)


def without_delay(hops: DataFrame) -> DataFrame:
    """Give hops of messages that were never held the columns of current hops."""
    return hops.withColumns({x: F.lit(None).cast(y) for x, y in _ADDED.items()})


def current_hops(lake: Lake) -> DataFrame:
    """Return every message's hops, with CURRENT."""
    hops = without_delay(lake.read_or_empty(HOPS.name).select(*HOPS.names))
    if not has_held(lake):
        return hops
    held = held_steps(lake).where(F.col(b.PART) != b.Part.WAIT.value)
    return without_held(lake, hops).unionByName(held.select(*CURRENT))


def current_counts(lake: Lake, paths: DataFrame, counts: DataFrame) -> tuple[DataFrame, DataFrame]:
    """Move the held messages in `paths` and `path_counts` to the paths that they really take."""
    held, names = held_counts(lake), (*b.COUNT_KEY, *k.TOTALS)
    removed = held.withColumns({x: -F.col(x) for x, y in k.TOTALS.items() if y == "sum"})
    left = sum_counts(counts.select(*names).union(removed.select(*names)), *b.COUNT_KEY)
    moved = held.withColumn(k.PATH_ID, F.col(b.HELD_PATH_ID)).select(*names)
    paths = without_delay(paths)
    taken = lake.read(b.HELD_PATHS.name).where(F.col(b.PART) != b.Part.WAIT.value)
    taken = taken.withColumnRenamed(b.HELD_PATH_ID, k.PATH_ID).select(*paths.columns)
    return paths.union(taken), left.where(F.col(k.WEIGHT) > 0).union(moved)
