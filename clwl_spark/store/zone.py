"""Read the time zone in which a lake's dates are. `pipeline.time_zone` stores it."""

from typing import Final
from zoneinfo import ZoneInfo

from clwl_spark.filesystem.locations import join_path
from clwl_spark.snapshots.table_source import TableSource
from clwl_spark.store.lake import Lake
from clwl_spark.store.properties import read_property
from clwl_spark.store.protocol import arrow_dataset, open_table
from clwl_spark.tables import LAKE_PROPERTIES

TIME_ZONE: Final = "time_zone"
"""The name of the lake's property."""


def lake_zone(lake: TableSource) -> ZoneInfo:
    """Return the zone of a lake's dates, which is UTC until it is given one."""
    return ZoneInfo(read_property(Lake.of(lake), TIME_ZONE) or "UTC")


def zone_in_folder(root: str) -> ZoneInfo:
    """Do what `lake_zone` does without a session, for a lake in a folder or a store."""
    table = open_table(join_path(root, LAKE_PROPERTIES.name))
    rows = [] if table is None else arrow_dataset(table).to_table().to_pylist()
    properties = {row["name"]: row["value"] for row in rows}
    return ZoneInfo(properties.get(TIME_ZONE, "UTC"))
