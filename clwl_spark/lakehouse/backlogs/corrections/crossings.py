"""Find the waits that end early, because MQ recorded another message beyond their channel.

A *link* is a sending queue manager, a channel and a receiving queue manager. Source: SEMANTICS P65
and P95.

A *wait* is a row of `held_paths`. Times are in microseconds.
"""

from collections import defaultdict
from typing import Final

from pyspark.sql import Column, DataFrame, Window
from pyspark.sql import functions as F

from clwl_spark.lakehouse.backlogs.channels import Crossings
from clwl_spark.lakehouse.backlogs.corrections.model import BETWEEN_FIELDS, BETWEEN_PUTS, MAX_SKEW
from clwl_spark.lakehouse.counts.held import all_held_counts
from clwl_spark.lakehouse.counts.sums import bucket_start
from clwl_spark.lakehouse.store.lake import Lake
from clwl_spark.lakehouse.store.time_ranges import END, TimeRanges
from clwl_spark.spark.frames import is_known_empty
from clwl_spark.spark.materialize import checkpoint
from clwl_spark.tables import HOPS, SIGHTINGS
from clwl_spark.tables import columns as c
from clwl_spark.tables.backlogs import (
    DOWN_SINCE,
    HELD_MESSAGES,
    HELD_PATH_ID,
    HELD_PATHS,
    LEFT_AT,
    NEXT_QMGR,
    REACHED_AT,
    WAIT_CHANNEL,
    WAIT_END,
    WaitEnd,
)
from clwl_spark.tables.counts import BUCKET, FIRST_PUT
from clwl_spark.tables.hops import AT_QMGR
from clwl_spark.tables.loading import AMBIGUOUS, ORIGIN_TIME, PREVIOUS_QMGR, PREVIOUS_TIME
from clwl_spark.tables.timestamps import MINUTE

CROSSED: Final = "crossed"
"""The waits of a message that crossings end, as text for `Crossing.parse`."""
CROSSED_AT: Final = "crossed_at"
_LINK: Final = [AT_QMGR, WAIT_CHANNEL, NEXT_QMGR]
_SINCE: Final = "since"


def recorded_crossings(lake: Lake, since: int) -> Crossings:
    """Return some times at which each (queue manager, channel) sent a message, from `since` on.

    Only the first and the last time in every ten minutes are included.
    """
    rows = _crossings(lake, since)
    if rows is None:
        return {}
    bucket = F.floor(F.col(CROSSED_AT) / BUCKET).alias("bucket")
    bounds = rows.groupBy(AT_QMGR, WAIT_CHANNEL, bucket).agg(F.min(CROSSED_AT), F.max(CROSSED_AT))
    crossings: dict[tuple[str, str], list[int]] = defaultdict(list)
    for qmgr, channel, _bucket, first, last in bounds.collect():
        crossings[qmgr, channel] += [first, last]
    return dict(crossings)


def first_crossed_put(lake: Lake, since: int) -> int | None:
    """Return the earliest put time of the waiting messages that a new crossing may release.

    Results from that put on have to be decided again. The crossings from `since` on count as new.
    The result is None if they fall into no stored wait.
    """
    crossings = _crossings(lake, since) if lake.count(HELD_MESSAGES.name) else None
    if crossings is None:
        return None
    periods = crossings.groupBy(*_LINK).agg(
        F.min(CROSSED_AT).alias("first"), F.max(CROSSED_AT).alias("last")
    )
    waits = _waits(lake).join(periods, _LINK)
    # A wait can end early if the link's crossings overlap the time from _SINCE to its predicted
    # end.
    waits = waits.where((F.col("last") >= F.col(_SINCE)) & _ends_wait(F.col("first")))
    puts = all_held_counts(lake).join(waits, HELD_PATH_ID, "left_semi")
    (row,) = puts.agg(F.min(F.unix_micros(FIRST_PUT))).collect()
    first_put: int | None = row[0]
    return first_put


def crossed_messages(lake: Lake, held: DataFrame, key: str, since: int) -> DataFrame | None:
    """Find the held messages that wait for a channel which a crossing shows to be running.

    The result has the columns `key`, put_time, CROSSED and CROSSED_AT. It is None if no crossing
    falls into an outage.

    `key` names the column that identifies a message in `held`. CROSSED lists the crossings that end
    its waits, as text, and CROSSED_AT is the time of the last one.
    """
    crossings = _crossings(lake, since)
    if crossings is None:
        return None
    waits = _waits(lake).join(held.select(key, c.PUT_TIME, HELD_PATH_ID), HELD_PATH_ID)
    # Keep the crossings of a link at a time when messages are predicted to wait for it.
    outages = waits.groupBy(*_LINK, _SINCE).agg(F.max(LEFT_AT).alias(LEFT_AT))
    is_during_outage = (F.col(CROSSED_AT) >= F.col(_SINCE)) & _ends_wait(F.col(CROSSED_AT))
    crossings = checkpoint(outages.join(crossings, _LINK).where(is_during_outage), on_disk=True)
    # Drop the crossings whose sender is uncertain, because they may have come through a gateway.
    crossings = _without_detours(lake, crossings)
    if crossings is None:
        return None

    ended = _with_next_crossing(waits, crossings)
    # The rows without a key are the crossings themselves, which `_with_next_crossing` leaves in.
    ended = ended.where(F.isnotnull(key) & _ends_wait(F.col(CROSSED_AT)))
    messages = ended.groupBy(key, c.PUT_TIME).agg(
        F.array_join(F.sort_array(F.collect_set(_crossing_text())), BETWEEN_PUTS).alias(CROSSED),
        F.timestamp_micros(F.max(CROSSED_AT)).alias(CROSSED_AT),
    )
    return checkpoint(messages, on_disk=True)


def _with_next_crossing(waits: DataFrame, crossings: DataFrame) -> DataFrame:
    """Add the next crossing's time as CROSSED_AT. Crossings get rows too, with null waits."""
    # Sorting both together finds each wait's next crossing, which a join would do quadratically.
    waits = waits.withColumn(_SINCE, F.greatest(_SINCE, F.unix_micros(c.PUT_TIME)))
    times = crossings.select(*_LINK, CROSSED_AT, F.col(CROSSED_AT).alias(_SINCE))
    both = waits.unionByName(times, allowMissingColumns=True)
    # In descending order, the window's rows so far are those from the wait's start on.
    from_then_on = Window.partitionBy(*_LINK).orderBy(F.desc(_SINCE))
    return both.withColumn(CROSSED_AT, F.min(CROSSED_AT).over(from_then_on))


def _crossing_text() -> Column:
    """Encode the `Crossing` that ends a wait, in the format that `Crossing.parse` reads.

    Its time is rounded up to a minute, so that many messages share one text. It is 0 if the
    crossing came so soon that the message did not wait.
    """
    crossed_at = F.col(CROSSED_AT)
    # REACHED_AT is when the message got to the queue after an earlier wait. Without one, it is
    # null.
    is_late = crossed_at - F.unix_micros(F.coalesce(REACHED_AT, c.PUT_TIME)) > MAX_SKEW
    end_of_minute = bucket_start(F.timestamp_micros(crossed_at), MINUTE) + MINUTE
    until = F.when(is_late, end_of_minute).otherwise(0)
    return F.concat_ws(BETWEEN_FIELDS, *_LINK, until.cast("string"))


def _crossings(lake: Lake, since: int) -> DataFrame | None:
    """Return the link, time and message of each sighting whose sender is known.

    Only the sightings from `since` on count. The result is None if there are known to be none.
    ORIGIN_TIME is when the application put the message, and AMBIGUOUS means that the records also
    allow another sender.
    """
    if not lake.exists(SIGHTINGS.name):
        return None
    sightings = lake.read_times(SIGHTINGS.name, TimeRanges.of([(since, END)]))
    if is_known_empty(sightings):
        return None
    # A forwarded publication has no previous put. Its new ID names the queue manager that made it.
    # In hex, the ID starts with "AMQ " and 12 printable characters of that name.
    issuer = F.regexp_extract(F.hex(c.MESSAGE_ID), "^414D5120((?:[2-7][0-9A-F]){12})", 1)
    is_forwarded = F.col(c.OBJECT_NAME) == "SYSTEM.INTER.QMGR.PUBS"
    publisher = F.when(is_forwarded, F.rtrim(F.unhex(issuer).cast("string")))
    return sightings.select(
        F.coalesce(PREVIOUS_QMGR, publisher).alias(AT_QMGR),
        F.col(c.INBOUND_CHANNEL).alias(WAIT_CHANNEL),
        F.col(c.QMGR).alias(NEXT_QMGR),
        # Clocks differ, but the message cannot have crossed before its previous put.
        F.greatest(F.unix_micros(c.PUT_TIME), F.unix_micros(PREVIOUS_TIME)).alias(CROSSED_AT),
        c.MESSAGE_ID,
        ORIGIN_TIME,
        AMBIGUOUS,
    ).dropna(subset=_LINK)


def _waits(lake: Lake) -> DataFrame:
    """Return the stored waits for a channel that is down, which a crossing could end.

    A crossing counts only from the column _SINCE on: after the message has reached the queue, and
    later in the outage than different clocks can explain. LEFT_AT is END if the wait has no end.
    """
    # A message that is reallocated or refused keeps its result. DOWN_SINCE is null if the channel
    # is only blocked.
    is_sent = F.isnull(WAIT_END) | (F.col(WAIT_END) == WaitEnd.SENT.value)
    waits = lake.read_or_empty(HELD_PATHS.name).where(F.isnotnull(DOWN_SINCE) & is_sent)
    since = F.greatest(F.unix_micros(DOWN_SINCE) + MAX_SKEW, F.unix_micros(REACHED_AT))
    left_at = F.coalesce(F.unix_micros(LEFT_AT), F.lit(END))
    return waits.select(
        HELD_PATH_ID, *_LINK, REACHED_AT, since.alias(_SINCE), left_at.alias(LEFT_AT)
    )


def _ends_wait(time: Column) -> Column:
    """True if a crossing at `time` shows that a wait ended before LEFT_AT, its predicted end.

    It must be earlier by more than MAX_SKEW, which is how much clocks can differ.
    """
    return time < F.col(LEFT_AT) - MAX_SKEW


def _without_detours(lake: Lake, crossings: DataFrame) -> DataFrame | None:
    """Drop the crossings whose message may have come from another sender than it seems.

    All senders share a cluster channel's name. If a message passes a gateway that has no records,
    it seems to come directly from the queue manager before that gateway.

    A crossing's AT_QMGR is its apparent sender, and NEXT_QMGR is where it was sighted. The result
    is None if `crossings` is empty.
    """
    # ORIGIN_TIME is when the application put the message. With its ID, it finds the message's hops.
    put_time = F.coalesce(F.unix_micros(ORIGIN_TIME), CROSSED_AT)
    ((first_put,),) = crossings.agg(F.min(put_time)).collect()
    if first_put is None:
        return None
    hops = lake.read_times(HOPS.name, TimeRanges.of([(first_put, END)])).where(F.col(c.XMITQ) != "")
    hops = hops.withColumnRenamed(c.PUT_TIME, ORIGIN_TIME)
    message = [c.MESSAGE_ID, ORIGIN_TIME]
    # A gateway is a destination on which the message is put to a transmission queue again.
    gateways = hops.select(*message, F.col(AT_QMGR).alias(c.DEST_QMGR))
    to_gateways = hops.select(*message, AT_QMGR, c.DEST_QMGR).join(gateways, gateways.columns)
    # AMBIGUOUS means that the records themselves allow another sender.
    rows = crossings.where(~F.coalesce(AMBIGUOUS, F.lit(False)))
    rows = rows.join(to_gateways, [*message, AT_QMGR], "left")
    # A message that was routed to a gateway counts only if it was sighted on that gateway. For any
    # other message, DEST_QMGR is null, so it always counts.
    return rows.where(F.coalesce(c.DEST_QMGR, NEXT_QMGR) == F.col(NEXT_QMGR))
