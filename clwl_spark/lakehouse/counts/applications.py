"""Count routed messages by the application that put them."""

from collections import Counter, defaultdict
from typing import Final

from pyspark.sql import functions as F

from clwl_spark.lakehouse.counts.reading import Counts, current_counts, with_held_paths
from clwl_spark.routing.paths.findings import Applications
from clwl_spark.spark.frames import has_row
from clwl_spark.tables import HOP_ENDINGS
from clwl_spark.tables import columns as c
from clwl_spark.tables.counts import PATH_ID, WEIGHT
from clwl_spark.tables.hops import CAUSE, ENDING_ID

_CAUSE_NAMES: Final = (CAUSE, "cause_qmgr", "cause_object")


def applications_by_cause(counts: Counts, *snapshot_ids: str) -> Applications:
    """Count each application's messages that met each cause, such as a channel that is down.

    With `snapshot_ids`, only the messages under those snapshots are counted.

    A cause is identified by its kind, and by the queue manager and object at fault.
    """
    lake = counts.lake
    rows, paths = counts.source or current_counts(lake)
    named = rows.dropna(subset=[c.APPLICATION])
    if not has_row(named):
        return Applications()
    if counts.has_held:
        paths = with_held_paths(lake, paths, named)
    if snapshot_ids:
        paths = paths.where(F.col(c.SNAPSHOT_ID).isin(*snapshot_ids))

    # An ending has a blank cause if nothing is wrong. Several of a path's endings can share one.
    endings = lake.read_or_empty(HOP_ENDINGS.name).where(F.col(CAUSE) != "")
    path_endings = endings.join(paths.select(PATH_ID, ENDING_ID), ENDING_ID)
    path_causes = path_endings.select(PATH_ID, *_CAUSE_NAMES).distinct()
    groups = path_causes.join(named, PATH_ID).groupBy(*_CAUSE_NAMES, c.APPLICATION)

    by_cause: dict[tuple[str, ...], Counter[str]] = defaultdict(Counter)
    for *cause, application, messages in groups.agg(F.sum(WEIGHT)).collect():
        by_cause[tuple(cause)][application] = messages
    return Applications(dict(by_cause))
