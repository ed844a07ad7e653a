"""Count routed messages by the application that put them."""

from collections import Counter, defaultdict
from typing import Final

from pyspark.sql import DataFrame
from pyspark.sql import functions as F

from clwl_spark.lakehouse.counts.held import current_counts
from clwl_spark.lakehouse.counts.reading import Counts, current_tables
from clwl_spark.lakehouse.store.time_ranges import NEVER, TimeRanges
from clwl_spark.routing.paths.findings import Applications
from clwl_spark.tables import HOP_ENDINGS, MESSAGES, PATH_COUNTS
from clwl_spark.tables import columns as c
from clwl_spark.tables.counts import BUCKET, PATH_ID, WEIGHT
from clwl_spark.tables.hops import CAUSE, ENDING_ID

_CAUSE_NAMES: Final = (CAUSE, "cause_qmgr", "cause_object")


def applications_by_cause(counts: Counts, *snapshot_ids: str) -> Applications:
    """Count each application's messages that met each cause, such as a channel that is down.

    With `snapshot_ids`, only the messages under those snapshots are counted.

    A cause is identified by its kind, and by the queue manager and object at fault.
    """
    if not _has_names(counts):
        return Applications()
    paths, path_counts = current_tables(counts.lake)
    # Count the held messages on the paths that they really take.
    if counts.has_held:
        paths, path_counts = current_counts(counts.lake, paths, path_counts)
    if snapshot_ids:
        paths = paths.where(F.col(c.SNAPSHOT_ID).isin(*snapshot_ids))

    # An ending has a blank cause if nothing is wrong. Several of a path's endings can share one.
    endings = counts.lake.read_or_empty(HOP_ENDINGS.name).where(F.col(CAUSE) != "")
    path_endings = endings.join(paths.select(PATH_ID, ENDING_ID), ENDING_ID)
    path_causes = path_endings.select(PATH_ID, *_CAUSE_NAMES).distinct()
    groups = path_causes.join(_sums(path_counts), PATH_ID).groupBy(*_CAUSE_NAMES, c.APPLICATION)

    by_cause: dict[tuple[str, ...], Counter[str]] = defaultdict(Counter)
    for *cause, application, messages in groups.agg(F.sum(WEIGHT)).collect():
        by_cause[tuple(cause)][application] = messages
    return Applications(dict(by_cause))


def _has_names(counts: Counts) -> bool:
    """Return whether any message of the period names its application."""
    # Search the stored counts, if there are any. `counts.detail` are the put times that they do not
    # cover, and for those `messages` is searched.
    period = NEVER if counts.stored is None else TimeRanges.during(counts.lake.span)
    sources = {PATH_COUNTS.name: period.rounded(BUCKET), MESSAGES.name: counts.detail}
    tables = (counts.lake.read_times(table, times) for table, times in sources.items() if times)
    return any(rows.select(c.APPLICATION).dropna().take(1) for rows in tables)


def _sums(counts: DataFrame) -> DataFrame:
    groups = counts.dropna(subset=[c.APPLICATION]).groupBy(PATH_ID, c.APPLICATION)
    return groups.agg(F.sum(WEIGHT).alias(WEIGHT))
