"""Supply the views about choices, such as `host_shares`, with the rows of one period."""

from collections.abc import Sequence

from pyspark.sql import DataFrame

from clwl_spark.pipeline.counts.held import has_held, held_counts
from clwl_spark.pipeline.counts.reading import current_tables
from clwl_spark.spark.frames import frame_from_rows
from clwl_spark.store.lake import Lake
from clwl_spark.store.lookups import read_referenced
from clwl_spark.tables import PATH_COUNTS, PATHS
from clwl_spark.tables import columns as c
from clwl_spark.tables.backlogs import HELD_COUNTS, HELD_PATH_ID, HELD_PATHS


def stored_paths(lake: Lake, earlier: Sequence[str]) -> dict[str, DataFrame]:
    """Return the period's counts, with its paths and those of some `earlier` snapshots.

    The keys are the table names that the views read. The held paths and counts are those of the
    messages that waited. The earlier paths show which choice preceded the period.
    """
    paths, counts = current_tables(lake)
    if has_held(lake):
        held = held_counts(lake)
        held_paths = read_referenced(lake, HELD_PATHS, held, HELD_PATH_ID)
    else:
        held = frame_from_rows(lake.spark, [], HELD_COUNTS.schema)
        held_paths = frame_from_rows(lake.spark, [], HELD_PATHS.schema)
    if earlier:
        paths = paths.unionByName(lake.read_or_empty(PATHS.name, c.SNAPSHOT_ID, earlier))
    return {
        PATHS.name: paths,
        PATH_COUNTS.name: counts,
        HELD_PATHS.name: held_paths,
        "counted_held": held,
    }
