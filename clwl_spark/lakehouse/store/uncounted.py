"""Find the put times for which `final_counts` is out of date.

Two marks share the work. `held_marks` notices every commit to the messages' results. The release of
backlogs then follows those puts, and passes their times on to `published_marks`.
"""

from typing import Final

from clwl_spark.lakehouse.store.lake import Lake
from clwl_spark.lakehouse.store.marks import read_mark
from clwl_spark.lakehouse.store.time_ranges import ALWAYS, NEVER, TimeRanges
from clwl_spark.snapshots.table_source import MemoryTables
from clwl_spark.tables import OUTCOMES, PATHS
from clwl_spark.tables.backlogs import HELD_MARKS, HELD_MESSAGES, HELD_PATHS, RECORDED_RESULTS
from clwl_spark.tables.published import FINAL_COUNTS, PUBLISHED_MARKS

COUNTED_TABLES: Final = (OUTCOMES, PATHS, HELD_PATHS, HELD_MESSAGES, RECORDED_RESULTS)
"""The results from which the counts are derived."""


def uncounted_times(lake: Lake) -> TimeRanges:
    """Return the put times whose results have changed since their counts were published."""
    if lake.memory is not None:
        has_counts = (
            isinstance(lake.memory, MemoryTables) and FINAL_COUNTS.name in lake.memory.tables
        )
        return NEVER if has_counts else ALWAYS
    unpublished = read_mark(lake, PUBLISHED_MARKS).only([FINAL_COUNTS]).outdated(lake)
    return unpublished | read_mark(lake, HELD_MARKS).only(COUNTED_TABLES).outdated(lake)
