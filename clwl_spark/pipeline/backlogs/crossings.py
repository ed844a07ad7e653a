"""When MQ recorded a message beyond a channel, which shows that the channel ran (P65)."""

from collections import defaultdict
from collections.abc import Mapping, Sequence

from pyspark.sql import functions as F

from clwl_spark.spark.frames import is_known_empty
from clwl_spark.store.lake import Lake
from clwl_spark.tables import SIGHTINGS
from clwl_spark.tables import columns as c
from clwl_spark.tables.counts import BUCKET
from clwl_spark.tables.loading import PREVIOUS_QMGR

Crossings = Mapping[tuple[str, str], Sequence[int]]
"""(sending queue manager, channel) -> some times at which it delivered a message."""


def recorded_crossings(lake: Lake, since: int) -> Crossings:
    """Return each channel's first and last recorded message of every ten minutes from a time on."""
    if not lake.exists(SIGHTINGS.name):
        return {}
    sightings = lake.read_from(SIGHTINGS.name, {c.PUT_TIME: since})
    if is_known_empty(sightings):
        return {}
    channel = [PREVIOUS_QMGR, c.INBOUND_CHANNEL]
    time = F.unix_micros(c.PUT_TIME)
    linked = sightings.dropna(subset=channel).withColumn("bucket", F.floor(time / BUCKET))
    buckets = linked.groupBy(*channel, "bucket").agg(F.min(time), F.max(time))
    crossings: dict[tuple[str, str], list[int]] = defaultdict(list)
    for qmgr, name, _, first, last in buckets.collect():
        crossings[qmgr, name] += [first, last]
    return dict(crossings)
