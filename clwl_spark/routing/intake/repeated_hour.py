"""Doubt the local put times that occur twice, if the configuration changed in between."""

from collections.abc import Mapping, Sequence
from itertools import pairwise
from zoneinfo import ZoneInfo

from pyspark.sql import functions as F

from clwl_spark.routing.intake.conversion import LATER_TIME
from clwl_spark.routing.intake.entrance import accept_messages
from clwl_spark.snapshots.catalog import SnapshotRef
from clwl_spark.snapshots.diff import diff_frame
from clwl_spark.snapshots.table_source import TableSource
from clwl_spark.spark.user_frames import Frame
from clwl_spark.tables import columns as c
from clwl_spark.tables.timestamps import HOUR, format_micros, from_epoch_micros


def repeated_hour_doubts(
    source: TableSource,
    refs: Sequence[SnapshotRef],
    messages: Frame,
    fields: Mapping[str, str],
    zone: ZoneInfo,
) -> tuple[str, ...]:
    """Describe the first change that some puts may have been made before or after."""
    for before, after in pairwise(refs):
        change = after.valid_from
        earlier = from_epoch_micros(change - 2 * HOUR).astimezone(zone)
        later = from_epoch_micros(change + 2 * HOUR).astimezone(zone)
        if earlier.utcoffset() == later.utcoffset():
            continue
        puts = accept_messages(source.spark, messages, fields, zone, has_later_times=True)
        if LATER_TIME not in puts.columns:
            return ()
        spans_change = (F.unix_micros(c.PUT_TIME) < change) & (F.unix_micros(LATER_TIME) >= change)
        count = puts.where(spans_change).count()
        # A new snapshot need not differ from the one before it.
        if count and not diff_frame(source, before.snapshot_id, after.snapshot_id).isEmpty():
            time = format_micros(change, "seconds")
            doubt = (
                f"{count:,} put(s) may be an hour later, because the clocks went back, and a "
                f"definition or status changed at {time}. Pass their times in UTC or with offsets"
            )
            return (doubt,)
    return ()
