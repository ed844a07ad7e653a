"""Make the next job derive the timelines again that an earlier release left out, or got wrong.

Until then the results are stale, because a timeline is out of date once it has lost its mark.
"""

import json

import pyarrow as pa

from clwl_spark.lakehouse.events.periods import snapshot_periods, stored_events
from clwl_spark.lakehouse.events.timelines import plan_timeline
from clwl_spark.lakehouse.migrations.format_11.runs import was_routed_before_1_4
from clwl_spark.lakehouse.migrations.upgrade import Upgrade
from clwl_spark.lakehouse.stored_snapshots.clocks import OTHER_QMGRS
from clwl_spark.tables import CAPTURE_TIMES, EVENT_MARKS, SNAPSHOTS, TIMELINE_GAPS
from clwl_spark.tables import columns as c
from clwl_spark.tables.topology import TIME_ZONE, ZONES


def add_zones(upgrade: Upgrade) -> None:
    """Store release 1.5's one time zone of a capture as that of all its queue managers."""
    lake = upgrade.lake
    captures = lake.in_memory(CAPTURE_TIMES.name).to_pylist()
    for capture in captures:
        if capture[TIME_ZONE] and not capture[ZONES]:
            capture[ZONES] = json.dumps({OTHER_QMGRS: [capture[TIME_ZONE]]})
    table = pa.Table.from_pylist(captures, lake.arrow_schema(CAPTURE_TIMES.name))
    lake.overwrite(CAPTURE_TIMES.name, table)


def outdate_unchecked_changes(upgrade: Upgrade) -> None:
    """Outdate the timelines whose changes release 1.5 applied without checking for harm."""
    lake = upgrade.lake
    gaps = lake.in_memory(TIMELINE_GAPS.name, c.KIND, ["ORDER_OF_CHANGES"])
    lake.delete(EVENT_MARKS.name, c.SNAPSHOT_ID, *gaps[c.SNAPSHOT_ID].to_pylist())
    lake.delete(TIMELINE_GAPS.name, c.KIND, "ORDER_OF_CHANGES")


def outdate_ignored_events(upgrade: Upgrade) -> None:
    """Outdate the snapshots whose events a release up to 1.3 only stored.

    Later releases marked those events as applied, so an outage that they report would stay hidden.
    """
    lake = upgrade.lake
    if not (lake.exists(SNAPSHOTS.name) and was_routed_before_1_4(lake)):
        return
    events = stored_events(lake)
    if not len(events.times):
        return
    with_timeline = {patch.root for patch in lake.patches().values()}
    ignored = [
        name
        for name, period in snapshot_periods(lake).items()
        if name not in with_timeline and plan_timeline(lake, period, events).added
    ]
    if ignored:
        lake.delete(EVENT_MARKS.name, c.SNAPSHOT_ID, *ignored)
        upgrade.note("Some stored events were never applied. Run `clwl restate`.")
