"""Read the time zone in which a lake's dates are. `lakehouse.time_zone` stores it."""

from typing import Final
from zoneinfo import ZoneInfo

from clwl_spark.lakehouse.store.lake import Lake
from clwl_spark.lakehouse.store.ledger import Ledger
from clwl_spark.snapshots.table_source import TableSource

TIME_ZONE: Final = "time_zone"
"""The name of the lake's property."""


def lake_zone(lake: TableSource) -> ZoneInfo:
    """Return the zone of a lake's dates, which is UTC until it is given one."""
    return ZoneInfo(Lake.of(lake).read_property(TIME_ZONE) or "UTC")


def zone_in_ledger(ledger: Ledger) -> ZoneInfo:
    """Do what `lake_zone` does without a session."""
    return ZoneInfo(ledger.property(TIME_ZONE) or "UTC")
