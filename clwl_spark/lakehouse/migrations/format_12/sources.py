"""Complete what format 11 stored about a lake's feeds, scrapes and schedules."""

import json
from collections import defaultdict
from datetime import timedelta
from typing import Final

import pyarrow.compute as pc
from pyspark.sql import functions as F

from clwl_spark.lakehouse.counts.feed_senders import HALF_HOUR, Sender, senders_to_text
from clwl_spark.lakehouse.coverage.feeds import feed_loads
from clwl_spark.lakehouse.coverage.schedules import SCHEDULE_PROPERTY
from clwl_spark.lakehouse.load.feeds.stored import PUT_TABLES
from clwl_spark.lakehouse.load.write.writing import write_loads
from clwl_spark.lakehouse.migrations.upgrade import Upgrade
from clwl_spark.lakehouse.store.lake import Lake
from clwl_spark.lakehouse.store.time_ranges import TimeRanges
from clwl_spark.lakehouse.summary.volumes import HISTORY_DAYS, WEEK
from clwl_spark.mq.traffic.events import Origin
from clwl_spark.rows import Row
from clwl_spark.tables import LAKE_PROPERTIES, STATUS_EVENTS
from clwl_spark.tables import columns as c
from clwl_spark.tables.loading import LOAD_ID, ORIGIN, SENDERS, SINCE, UNLOADED_AT, UNTIL
from clwl_spark.tables.timestamps import to_epoch_micros
from clwl_spark.time_options import TimeSpan

_DEFAULT_DUMP_AGE: Final = "P3D"
_COMPARED: Final = timedelta(days=HISTORY_DAYS + 2 * WEEK)
"""The check of volumes reads no earlier deliveries."""


def unstate_default_pauses(upgrade: Upgrade) -> None:
    """Format 11 stored the default of `max_dump_age` as if the user had stated it."""
    lake = upgrade.lake
    # A feed whose only job failed to load has a schedule too.
    for row in lake.in_memory(LAKE_PROPERTIES.name).to_pylist():
        schedule = json.loads(row["value"]) if row["name"].startswith(SCHEDULE_PROPERTY) else {}
        if schedule and "max_status_age" not in schedule:
            if schedule["max_dump_age"] == _DEFAULT_DUMP_AGE:
                schedule["max_dump_age"] = None
            schedule |= {"max_status_age": None, "max_empty_days": 0, "feed_delay": "PT3H"}
            lake.write_property(row["name"], json.dumps(schedule))


def remove_scrapes_without_channel(upgrade: Upgrade) -> None:
    """Format 11 had such a row for each scrape, and took it for a poll of all channels."""
    lake = upgrade.lake
    scrapes = lake.in_memory(STATUS_EVENTS.name, ORIGIN, [Origin.SCRAPE.value])
    of_channels = scrapes.filter(pc.field(c.CHANNEL) != "")
    if of_channels.num_rows < scrapes.num_rows:
        lake.replace(STATUS_EVENTS.name, of_channels, ORIGIN, [Origin.SCRAPE.value])


def count_senders(upgrade: Upgrade) -> None:
    """Store each delivery's puts by sender, so that its feed can be compared at once."""
    for feed, loads in feed_loads(upgrade.lake).items():
        uncounted = [load for load in loads if load[SENDERS] is None and not load[UNLOADED_AT]]
        if uncounted:
            since = max(load[SINCE] for load in uncounted) - _COMPARED
            puts = _puts_by_half_hour(upgrade.lake, feed, TimeSpan(since))
            counted = [load | {SENDERS: _senders_text(load, puts)} for load in uncounted]
            write_loads(upgrade.lake, counted)


def _puts_by_half_hour(lake: Lake, feed: str, span: TimeSpan) -> dict[str, dict[int, int]]:
    puts: dict[str, dict[int, int]] = defaultdict(lambda: defaultdict(int))
    half_hours = F.floor(F.unix_micros(c.PUT_TIME) / HALF_HOUR).alias("half_hour")
    for table in filter(lake.exists, PUT_TABLES):
        rows = lake.read_times(table, TimeRanges.during(span))
        own = rows.where(F.col(LOAD_ID).startswith(f"{feed}@") & (F.col(c.QMGR) != ""))
        for qmgr, half_hour, count in own.groupBy(c.QMGR, half_hours).count().collect():
            puts[qmgr][int(half_hour)] += count
    return puts


def _senders_text(load: Row, puts: dict[str, dict[int, int]]) -> str:
    """An unchanged put keeps its earlier load ID, so a delivery's puts are found by their time."""
    start = to_epoch_micros(load[SINCE])
    end = to_epoch_micros(load[UNTIL])
    senders = {}
    for qmgr, counts in puts.items():
        own = {time: count for time, count in counts.items() if start <= time * HALF_HOUR < end}
        if own:
            senders[qmgr] = Sender.of(own, columns=())
    return senders_to_text(senders)
