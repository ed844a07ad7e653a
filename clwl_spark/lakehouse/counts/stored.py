"""Decide which stored counts are valid for a period."""

from typing import NamedTuple

import pyarrow as pa
from pyspark.sql import DataFrame
from pyspark.sql import functions as F

from clwl_spark.lakehouse.store.lake import Lake
from clwl_spark.lakehouse.store.marks import read_mark
from clwl_spark.lakehouse.store.time_ranges import NEVER, TimeRanges
from clwl_spark.spark.frames import rows_at_hand, to_arrow
from clwl_spark.spark.materialize import once_per_block
from clwl_spark.tables import COUNT_MARKS, PATH_COUNTS
from clwl_spark.tables import columns as c
from clwl_spark.tables.counts import BUCKET, FIRST_PUT, LAST_PUT
from clwl_spark.tables.timestamps import FIRST


class StoredCounts(NamedTuple):
    """The valid rows of `path_counts` in a lake's period, and the times that they leave out.

    Attributes:
        outdated: the put times whose counts are missing or out of date.
        edges: the period's put times in ten-minute buckets that also have puts outside it.
    """

    counts: DataFrame
    outdated: TimeRanges
    edges: TimeRanges


def stored_counts(lake: Lake) -> StoredCounts | None:
    """Return the counts of a lake's period; None if it has no valid ones."""
    mark = read_mark(lake, COUNT_MARKS)
    # The lake has never been counted, or the counts include puts that this reader leaves out.
    if not mark.versions or lake.leaves_out_puts:
        return None
    period = TimeRanges.during(lake.span)
    # Read the counts before checking what is outdated, so that the check notices every commit that
    # this read includes.
    counts = lake.read_times(PATH_COUNTS.name, period.rounded(BUCKET))
    outdated = mark.outdated(lake).rounded(BUCKET)
    if not period & ~outdated:
        return None

    # A bucket is cut if it has times both outside and inside the period.
    cut = (~period).rounded(BUCKET) & period.rounded(BUCKET) & ~outdated
    if cut:  # A bucket can still be used if all of its puts are in the period.
        # Keep only the buckets that do have puts outside. A command can ask many times, so the
        # result is cached for these versions of the tables.
        cache_key = (lake.root, *mark.versions.values(), period, cut)
        cut_counts = lake.read_times(PATH_COUNTS.name, cut)
        cut = once_per_block(cache_key, lambda: buckets_beyond(_extremes(cut_counts), period))
    if outdated or cut:
        counts = counts.where((~(outdated | cut)).condition)
    return StoredCounts(counts, outdated & period, cut & period)


def _extremes(counts: DataFrame) -> pa.Table:
    """Return at least the first and the last put of each bucket in some rows of `path_counts`."""
    rows = rows_at_hand(counts)
    if rows is not None:
        return rows
    extremes = (F.min(FIRST_PUT).alias(FIRST_PUT), F.max(LAST_PUT).alias(LAST_PUT))
    return to_arrow(counts.groupBy(c.PUT_TIME).agg(*extremes))


def buckets_beyond(rows: pa.Table, period: TimeRanges) -> TimeRanges:
    """Return the buckets that have puts outside a period.

    `rows` are counts, whose put_time is the start of their bucket.
    """
    bounds = rows.group_by(c.PUT_TIME).aggregate([(FIRST_PUT, "min"), (LAST_PUT, "max")])
    first_puts = bounds[f"{FIRST_PUT}_min"].cast(pa.int64()).to_pylist()
    last_puts = bounds[f"{LAST_PUT}_max"].cast(pa.int64()).to_pylist()
    beyond = NEVER
    for first_put, last_put in zip(first_puts, last_puts, strict=True):
        # Messages without a put time count as the earliest.
        span = (FIRST, FIRST + 1) if first_put is None else (first_put, last_put + 1)
        used = TimeRanges.of([span])
        if used & ~period:
            beyond |= used
    return beyond.rounded(BUCKET)
