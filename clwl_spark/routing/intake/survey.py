"""Read a batch once, to count its puts and to find the columns that need normalization.

Testing the distinct names costs much less than normalizing and validating every row. So the puts
are counted as they are written, and counted again only if one of them is not in its normal form.
"""

from collections.abc import Iterable, Sequence
from dataclasses import replace
from typing import Final

import pyarrow.compute as pc
from pyspark.sql import Column, DataFrame
from pyspark.sql import functions as F

from clwl_spark.mq.algorithm.resolution import REQUEST
from clwl_spark.planning.plans import RuleSet
from clwl_spark.routing.intake.messages import (
    TEXT_COLUMNS,
    UserFrame,
    valid_messages,
    with_requests,
)
from clwl_spark.routing.links.starts import count_starts
from clwl_spark.routing.plans.classes import ROWS_AT_ONCE, DistinctPuts, collect_puts, combine_puts
from clwl_spark.snapshots.catalog import SnapshotRef
from clwl_spark.snapshots.table_source import TableSource
from clwl_spark.spark.frames import to_arrow
from clwl_spark.tables import columns as c
from clwl_spark.tables.normalize import spellings
from clwl_spark.tables.normalize.by_spark import is_clean

_UNCLEAN: Final = "unclean"
"""The sum of the `_BITS` of the columns whose value is not normalized or not valid."""
_BITS: Final = {x: 1 << at for at, x in enumerate(sorted(TEXT_COLUMNS))}


def survey_batch(
    frame: UserFrame, refs: Sequence[SnapshotRef], source: TableSource, rules: RuleSet, hops: int
) -> tuple[UserFrame, DistinctPuts]:
    """Return the batch with its `clean` columns, and the puts of its valid messages."""

    def counted(requests: DataFrame, *also: str) -> DataFrame:
        if hops:
            return count_starts(requests, refs, frame.columns, also)
        return requests.groupBy(*REQUEST, *also).count()

    hopeful, unclean = replace(frame, clean=TEXT_COLUMNS), F.col(_UNCLEAN)
    rows = with_requests(hopeful.messages.withColumn(_UNCLEAN, _bits(spellings.OPTIONS)), refs)
    rows = rows.withColumn(c.SNAPSHOT_ID, F.when(F.col(c.ERROR).isNull(), F.col(c.SNAPSHOT_ID)))
    rows = counted(rows, _UNCLEAN).withColumn(_UNCLEAN, unclean + _bits(spellings.NAMES))
    # Text that is not UTF-8 must not reach Python.
    rows = rows.withColumns({x: F.when(unclean == 0, F.col(x)) for x in REQUEST})
    found = to_arrow(rows.orderBy(unclean.desc()).limit(ROWS_AT_ONCE))
    sums, is_whole = found[_UNCLEAN].unique().to_pylist(), found.num_rows < ROWS_AT_ONCE
    if is_whole and not any(sums):
        valid = found.filter(pc.field(c.SNAPSHOT_ID).is_valid()).drop_columns(_UNCLEAN)
        return hopeful, combine_puts(lambda: [valid], source, rules)
    if is_whole or 0 in sums:  # No unclean put was cut off.
        clean = (x for x, bit in _BITS.items() if not any(y & bit for y in sums))
        frame = replace(frame, clean=frozenset(clean))
    return frame, collect_puts(counted(valid_messages(frame.messages, refs)), source, rules)


def _bits(names: Iterable[str]) -> Column:
    return sum((F.when(~is_clean(x), _BITS[x]).otherwise(0) for x in names), F.lit(0))
