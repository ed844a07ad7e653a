"""Accept the gaps that a lake's feeds already have, such as weekends that were never delivered."""

import pyarrow as pa

from clwl_spark.lakehouse.coverage.feeds import feed_loads, left_out_period, undelivered_times
from clwl_spark.lakehouse.migrations.upgrade import Upgrade
from clwl_spark.tables import LOADS
from clwl_spark.tables.timestamps import from_epoch_micros


def accept_gaps(upgrade: Upgrade) -> None:
    """Record each gap as left out on purpose. Earlier releases offered no way to state that."""
    lake = upgrade.lake
    rows = [
        left_out_period(feed, from_epoch_micros(start), from_epoch_micros(end))
        for feed, loads in feed_loads(lake).items()
        for start, end in undelivered_times(loads).ranges
    ]
    lake.merge(LOADS.name, pa.Table.from_pylist(rows, lake.arrow_schema(LOADS.name)))
