"""Supply the views about choices, such as `host_shares`, with the rows of one period."""

from collections.abc import Sequence
from typing import Final

from pyspark.sql import DataFrame

from clwl_spark.lakehouse.counts.held import has_held, held_counts
from clwl_spark.lakehouse.counts.reading import current_tables
from clwl_spark.lakehouse.store.lake import Lake
from clwl_spark.lakehouse.store.lookups import read_referenced
from clwl_spark.lakehouse.views.frames import open_views_over
from clwl_spark.snapshots.catalog import snapshot_catalog
from clwl_spark.spark.frames import frame_from_rows
from clwl_spark.spark.materialize import checkpoint
from clwl_spark.tables import PATH_COUNTS, PATHS
from clwl_spark.tables import columns as c
from clwl_spark.tables.backlogs import HELD_COUNTS, HELD_PATH_ID, HELD_PATHS
from clwl_spark.tables.timestamps import to_epoch_micros

_EARLIER_SNAPSHOTS: Final = 50
"""This many snapshots before a period are searched for the choice that preceded it."""


def period_shares(lake: Lake) -> DataFrame:
    """Compute the view `host_shares` for all queues in a lake's period."""
    frames = stored_paths(lake, snapshots_before(lake))
    with open_views_over(lake, ["host_shares"], frames) as views:
        return checkpoint(views.query("SELECT * FROM host_shares"))


def snapshots_before(lake: Lake) -> list[str]:
    """Return the IDs of the last few snapshots that became valid before the lake's period."""
    if lake.span.since is None:
        return []
    since = to_epoch_micros(lake.span.since)
    earlier = [ref.snapshot_id for ref in snapshot_catalog(lake).refs if ref.valid_from < since]
    return earlier[-_EARLIER_SNAPSHOTS:]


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
