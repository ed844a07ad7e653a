"""Find out whether a delivery has fewer puts than the lake, as a partial export has.

The total is not enough, because late rows can make up for missing ones. So each sender's puts are
counted, in each *part* of the period. A part ends at midnight, and where a stored delivery begins
or ends. A corrected put is not a missing one.

Source: CONTRACT, "Feeds".
"""

from datetime import timedelta
from itertools import pairwise
from typing import Final

from pyspark.sql import DataFrame, Window
from pyspark.sql import functions as F

from clwl_spark.lakehouse.load.compare.problems import Problems
from clwl_spark.lakehouse.load.feeds.stored import SURPLUS, VALUES, Difference, StoredPeriod
from clwl_spark.lakehouse.load.loaded.feed_period import FeedPeriod
from clwl_spark.spark.conf import broadcast
from clwl_spark.spark.frames import frame_from_rows
from clwl_spark.tables import columns as c
from clwl_spark.tables import loading
from clwl_spark.tables.loading import LoadProblem
from clwl_spark.tables.timestamps import from_epoch_micros, to_epoch_micros
from clwl_spark.time_options import start_of_day

_START: Final = "part_start"
_END: Final = "part_end"


def describe_loss(stored: StoredPeriod, puts: DataFrame, difference: Difference) -> str:
    """Say which puts of the lake a delivery lacks; blank if it only adds and corrects puts."""
    if difference.removed > difference.added:
        missing = difference.removed - difference.added
        return f"{missing:,} put(s) fewer than the lake has for {stored.period.in_words}"
    loss = _loss_in_a_part(stored, puts, difference) if difference.removed else ""
    return loss or _loss_since_kill(stored, puts)


def _loss_in_a_part(stored: StoredPeriod, puts: DataFrame, difference: Difference) -> str:
    """Describe a part in which a sender has fewer puts, or lacks most of those to one object."""
    parts = broadcast(_parts(stored, difference))
    time = F.unix_micros(c.PUT_TIME)
    is_in_part = (F.col(_START) <= time) & (time < F.col(_END))
    key = [_START, _END, c.QMGR, c.OBJECT_NAME]

    # A put whose sender was corrected leaves and returns with the same time and values.
    same_put = F.sum(SURPLUS).over(Window.partitionBy(c.PUT_TIME, VALUES))
    changed = difference.puts.withColumn("same_put", same_put).where(F.col("same_put") != 0)
    # A put whose object was corrected leaves its instant with as many puts as before.
    same_instant = F.sum(SURPLUS).over(Window.partitionBy(c.QMGR, c.PUT_TIME))
    is_corrected = (F.col(SURPLUS) < 0) & (same_instant >= 0)
    changed = changed.withColumn("uncorrected", F.when(is_corrected, 0).otherwise(F.col(SURPLUS)))

    by_object = changed.join(parts, is_in_part).groupBy(*key)
    gains = by_object.agg(F.sum(SURPLUS).alias(SURPLUS), F.sum("uncorrected").alias("of_object"))
    of_sender = F.sum(SURPLUS).over(Window.partitionBy(_START, c.QMGR))
    gains = gains.withColumn("of_sender", of_sender)
    delivered = puts.join(parts, is_in_part).groupBy(*key).count()
    lacks_most = -F.col("of_object") > F.coalesce("count", F.lit(0))
    losses = gains.join(delivered, key, "left").where((F.col("of_sender") < 0) | lacks_most)
    first = losses.orderBy("of_sender", "of_object", *key).first()
    if first is None:
        return ""

    limits = (from_epoch_micros(first[_START]), from_epoch_micros(first[_END]))
    part = FeedPeriod(stored.period.feed, *limits, stored.period.zone)
    lacking = f"{-first['of_sender']:,} put(s) of {first[c.QMGR]}"
    if first["of_sender"] >= 0:
        lacking = f"{-first['of_object']:,} put(s) of {first[c.QMGR]} to {first[c.OBJECT_NAME]}"
    return f"{lacking} fewer than the lake has for {part.text}"


def _parts(stored: StoredPeriod, difference: Difference) -> DataFrame:
    """Return the start and the end of each part of the period, in microseconds."""
    period = stored.period
    limits = {period.start, period.end}
    for delivery in stored.deliveries:
        limits |= {delivery.start, delivery.end}
    # A period can be far longer than its puts, so only the days that differ are listed.
    ((first, end),) = difference.times.ranges
    day = from_epoch_micros(first).astimezone(period.zone).date()
    last_day = from_epoch_micros(end - 1).astimezone(period.zone).date()
    for days in range((last_day - day).days + 2):
        limits.add(start_of_day(day + timedelta(days=days), period.zone))
    inside = sorted(to_epoch_micros(time) for time in limits if period.start <= time <= period.end)
    return frame_from_rows(
        stored.lake.spark, list(pairwise(inside)), f"{_START} bigint, {_END} bigint"
    )


def _loss_since_kill(stored: StoredPeriod, puts: DataFrame) -> str:
    """Compare a delivery with one that was killed after it had removed puts.

    The lake lacks those puts for now, so it would not show that the retry lacks them too.
    """
    period = stored.period
    killed_ids = {
        problem[loading.LOAD_ID]
        for problem in Problems.read(stored.lake).stored
        if problem[c.KIND] == LoadProblem.REPLACING
    }
    for load in stored.loads:
        killed = FeedPeriod.of_load(load[loading.LOAD_ID], period.zone)
        if killed and killed.load_id in killed_ids and period.includes(killed):
            missing = load[loading.ROWS] - puts.where(killed.times.condition).count()
            if missing > 0:
                return f"{missing:,} put(s) fewer than the interrupted load of {killed.text}"
    return ""
