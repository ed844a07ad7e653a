"""Read a batch once, to count its puts and to find the columns that need normalization.

Testing the distinct names costs much less than normalizing and validating every row. So the puts
are counted as they are written, and counted again only if one of them is not in its normal form.
"""

from collections.abc import Iterable, Sequence
from contextlib import nullcontext
from dataclasses import replace
from typing import Final

import pyarrow.compute as pc
from pyspark.sql import Column, DataFrame
from pyspark.sql import functions as F

from clwl_spark.mq.algorithm.resolution import REQUEST
from clwl_spark.routing.intake.messages import valid_messages, with_requests
from clwl_spark.routing.intake.user_frame import TEXT_COLUMNS, UserFrame
from clwl_spark.routing.links.starts import count_starts
from clwl_spark.routing.planning.plans import RuleSet
from clwl_spark.routing.plans.classes import (
    ROWS_AT_ONCE,
    DistinctPuts,
    collect_many_puts,
    collect_puts,
    combine_puts,
)
from clwl_spark.snapshots.catalog import SnapshotRef
from clwl_spark.snapshots.table_source import TableSource
from clwl_spark.spark.frames import to_arrow
from clwl_spark.spark.materialize import persisted
from clwl_spark.tables import columns as c
from clwl_spark.tables.normalize import spellings
from clwl_spark.tables.normalize.by_spark import is_clean

_UNCLEAN: Final = "unclean"
"""The sum of the `_BITS` of the columns whose value is not normalized or not valid."""
_BITS: Final = {name: 1 << position for position, name in enumerate(sorted(TEXT_COLUMNS))}


def survey_batch(
    frame: UserFrame,
    refs: Sequence[SnapshotRef],
    source: TableSource,
    rules: RuleSet,
    hops: int,
    *,
    may_cache: bool = False,
) -> tuple[UserFrame, DistinctPuts]:
    """Return the batch with its `clean` columns, and the puts of its valid messages.

    `may_cache` saves a scan if there are many distinct puts. It is for a session with few shuffle
    partitions, because Spark does not merge those of a cached frame.
    """
    assumed_clean = replace(frame, clean=TEXT_COLUMNS)
    as_written = _count_as_written(assumed_clean, refs, hops)
    with persisted(as_written) if may_cache else nullcontext(as_written) as counted:
        # Unclean puts come first. So if a clean one is among the rows, no unclean one was cut off.
        puts = to_arrow(counted.orderBy(F.col(_UNCLEAN).desc()).limit(ROWS_AT_ONCE))
        unclean_masks = puts[_UNCLEAN].unique().to_pylist()
        is_complete = puts.num_rows < ROWS_AT_ONCE

        if not any(unclean_masks):
            if is_complete:
                valid = puts.filter(pc.field(c.SNAPSHOT_ID).is_valid()).drop_columns(_UNCLEAN)
                return assumed_clean, combine_puts(lambda: [valid], source, rules)
            many = counted.dropna(subset=[c.SNAPSHOT_ID]).drop(_UNCLEAN)
            return assumed_clean, collect_many_puts(many, source, rules)

    if is_complete or 0 in unclean_masks:
        clean = [
            name for name, bit in _BITS.items() if not any(mask & bit for mask in unclean_masks)
        ]
        frame = replace(frame, clean=frozenset(clean))
    return frame, collect_puts(count_valid_puts(frame, refs, hops), source, rules)


def count_valid_puts(frame: UserFrame, refs: Sequence[SnapshotRef], hops: int) -> DataFrame:
    """Count the distinct puts of the valid messages, normalizing every column that is not clean."""
    return _count_puts(valid_messages(frame.messages, refs), frame, refs, hops)


def _count_as_written(frame: UserFrame, refs: Sequence[SnapshotRef], hops: int) -> DataFrame:
    """Count the distinct puts without normalizing them, and mark the unclean ones.

    The puts of invalid messages have no snapshot_id, and unclean ones have no request at all.
    """
    unclean = F.col(_UNCLEAN)
    messages = frame.messages.withColumn(_UNCLEAN, _unclean_mask(spellings.OPTIONS))
    requests = with_requests(messages, refs)
    snapshot_if_valid = F.when(F.col(c.ERROR).isNull(), F.col(c.SNAPSHOT_ID))
    requests = requests.withColumn(c.SNAPSHOT_ID, snapshot_if_valid)

    # Names survive the grouping, so each distinct one is tested only once.
    puts = _count_puts(requests, frame, refs, hops, also_by=(_UNCLEAN,))
    puts = puts.withColumn(_UNCLEAN, unclean + _unclean_mask(spellings.NAMES))
    # Text that is not UTF-8 must not reach Python.
    return puts.withColumns({name: F.when(unclean == 0, F.col(name)) for name in REQUEST})


def _count_puts(
    requests: DataFrame,
    frame: UserFrame,
    refs: Sequence[SnapshotRef],
    hops: int,
    also_by: tuple[str, ...] = (),
) -> DataFrame:
    """Count the messages of each distinct put, or with `hops` of each distinct start of a walk."""
    if hops:
        return count_starts(requests, refs, frame.columns, also_by)
    return requests.groupBy(*REQUEST, *also_by).count()


def _unclean_mask(names: Iterable[str]) -> Column:
    bits = (F.when(~is_clean(name), _BITS[name]).otherwise(0) for name in names)
    return sum(bits, F.lit(0))
