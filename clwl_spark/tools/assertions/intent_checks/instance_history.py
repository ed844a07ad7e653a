"""Find the queue instances and channels that a share's wildcards stand for in each hour.

A new instance counts from its first whole hour, because it had no share to miss before. A deleted
one counts until the end of that day, so that the deletion fails one job, and not every later one.
"""

from collections import defaultdict
from collections.abc import Collection, Sequence
from datetime import datetime

from pyspark.sql import Column
from pyspark.sql import functions as F

from clwl_spark.lakehouse.store.lake import Lake
from clwl_spark.lakehouse.store.zone import lake_zone
from clwl_spark.routing.arrow_rows import as_tuples
from clwl_spark.snapshots.catalog import snapshot_catalog
from clwl_spark.spark.frames import to_arrow
from clwl_spark.tables import CLUSTER_CHANNELS, QUEUES
from clwl_spark.tables import columns as c
from clwl_spark.tables.timestamps import to_epoch_micros
from clwl_spark.time_options import start_of_day
from clwl_spark.tools.assertions.intent_checks.targets import (
    CHANNEL_COLUMNS,
    QUEUE_COLUMNS,
    Instances,
)


def instances_by_hour(
    lake: Lake, hours: Collection[datetime], is_wanted_queue: Column
) -> dict[datetime, Instances]:
    """Return what has existed between the end of the day before an hour and that hour's start."""
    catalog = snapshot_catalog(lake)
    zone = lake_zone(lake)
    snapshots_by_hour = {}
    for hour in hours:
        midnight = to_epoch_micros(start_of_day(hour.astimezone(zone).date(), zone))
        first = catalog.in_force(midnight - 1) or catalog.refs[0].snapshot_id
        since_midnight = [
            ref.snapshot_id
            for ref in catalog.refs
            if midnight <= ref.valid_from <= to_epoch_micros(hour)
        ]
        snapshots_by_hour[hour] = {first, *since_midnight}
    snapshot_ids = sorted(set().union(*snapshots_by_hour.values()))

    def read(
        table: str, columns: Sequence[str], is_wanted: Column
    ) -> dict[str, set[tuple[str, ...]]]:
        rows = lake.read(table, c.SNAPSHOT_ID, snapshot_ids).where(is_wanted)
        by_snapshot = defaultdict(set)
        for snapshot_id, *row in as_tuples(to_arrow(rows.select(c.SNAPSHOT_ID, *columns))):
            by_snapshot[snapshot_id].add(tuple(row))
        return by_snapshot

    queues = read(QUEUES.name, QUEUE_COLUMNS, is_wanted_queue)
    channels = read(CLUSTER_CHANNELS.name, CHANNEL_COLUMNS, F.lit(True))
    return {
        hour: Instances(
            frozenset().union(*(queues[name] for name in names)),
            frozenset().union(*(channels[name] for name in names)),
        )
        for hour, names in snapshots_by_hour.items()
    }
