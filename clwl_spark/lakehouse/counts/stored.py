"""Read the rows of `final_counts` that are valid for a period."""

from typing import NamedTuple

import pyarrow as pa
from pyspark.sql import DataFrame
from pyspark.sql import functions as F

from clwl_spark.lakehouse.store.lake import Lake
from clwl_spark.lakehouse.store.marks import current_versions
from clwl_spark.lakehouse.store.time_ranges import NEVER, TimeRanges
from clwl_spark.spark.frames import is_known_empty, rows_at_hand, to_arrow
from clwl_spark.spark.materialize import once_per_block
from clwl_spark.tables import columns as c
from clwl_spark.tables.counts import BUCKET, FIRST_PUT, LAST_PUT
from clwl_spark.tables.published import FINAL_COUNTS


class StoredCounts(NamedTuple):
    """The valid rows of `final_counts` in a lake's period, and the put times that they lack."""

    counts: DataFrame
    missing: TimeRanges


def stored_counts(lake: Lake, outdated: TimeRanges) -> StoredCounts:
    """Return a period's counts, except those of `outdated` times and of buckets that it cuts."""
    period = TimeRanges.during(lake.span)
    outdated = outdated.rounded(BUCKET)
    # The stored counts include the puts that such a reader leaves out.
    if lake.leaves_out_puts or not period & ~outdated:
        return StoredCounts(lake.read_times(FINAL_COUNTS.name, NEVER), period)

    counts = lake.read_times(FINAL_COUNTS.name, period.rounded(BUCKET))
    cut = (~period).rounded(BUCKET) & period.rounded(BUCKET) & ~outdated
    if cut:  # A bucket can still be used if all of its puts are in the period.
        key = (lake.root, *current_versions(lake, [FINAL_COUNTS]).values(), period, cut)
        cut_counts = lake.read_times(FINAL_COUNTS.name, cut)
        cut = once_per_block(key, lambda: _buckets_beyond(cut_counts, period))
    unusable = (outdated | cut) & period.rounded(BUCKET)
    if unusable and not is_known_empty(counts):
        counts = counts.where((~unusable).condition)
    return StoredCounts(counts, unusable & period)


def _buckets_beyond(counts: DataFrame, period: TimeRanges) -> TimeRanges:
    """Return the buckets in which some counts have puts outside a period."""
    rows = rows_at_hand(counts)
    if rows is None:
        extremes = (F.min(FIRST_PUT).alias(FIRST_PUT), F.max(LAST_PUT).alias(LAST_PUT))
        rows = to_arrow(counts.groupBy(c.PUT_TIME).agg(*extremes))
    bounds = rows.group_by(c.PUT_TIME).aggregate([(FIRST_PUT, "min"), (LAST_PUT, "max")])
    first_puts = bounds[f"{FIRST_PUT}_min"].cast(pa.int64()).to_pylist()
    last_puts = bounds[f"{LAST_PUT}_max"].cast(pa.int64()).to_pylist()
    beyond = NEVER
    for first_put, last_put in zip(first_puts, last_puts, strict=True):
        used = TimeRanges.of([(first_put, last_put + 1)])
        if used & ~period:
            beyond |= used
    return beyond.rounded(BUCKET)
