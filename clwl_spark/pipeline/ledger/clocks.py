"""The put times that a lake believes. A put outside of them comes from a wrong clock.

Such a put is routed or rejected like any other, but it does not make other puts late or stale.
"""

import time
from datetime import datetime

import pyarrow.compute as pc

from clwl_spark.delta.lake import Lake
from clwl_spark.snapshots.catalog import snapshot_catalog
from clwl_spark.tables import RUNS, SNAPSHOTS
from clwl_spark.tables.moments import DAY, FIRST, SECOND, WRONG_CLOCK, micros
from clwl_spark.tables.runs import NEWEST_PUT_TIME


def credible_from(lake: Lake, horizon: datetime | None) -> int:
    """Return the first day that a snapshot covers, unless that is long before the horizon."""
    pins = snapshot_catalog(lake).pins if lake.exists(SNAPSHOTS.name) else ()
    covered = pins[0].valid_from // DAY * DAY if pins else FIRST
    return covered if horizon is None else max(covered, micros(horizon) - WRONG_CLOCK)


def credible_until(lake: Lake) -> int:
    """Return the time after which a put is far ahead of both today and all routed puts."""
    newest = pc.max(lake.in_memory(RUNS.name, names=[NEWEST_PUT_TIME])[0]).as_py()
    return max(int(time.time()) * SECOND, FIRST if newest is None else micros(newest)) + WRONG_CLOCK
