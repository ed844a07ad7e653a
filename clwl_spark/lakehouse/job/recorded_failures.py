"""Decide which feed's job reports the failures that MQ has recorded, but that match no put.

Such a record has no feed. Its *owners* are the feeds whose messages have lately used its queue, or
else its queue manager. Without any, it concerns every feed whose period has it.
"""

from collections.abc import Collection, Sequence
from datetime import timedelta
from typing import Final

from pyspark.sql import functions as F

from clwl_spark.lakehouse.load.loaded.feed_period import FeedPeriod
from clwl_spark.lakehouse.runs.journal import Changes
from clwl_spark.lakehouse.store.lake import Lake
from clwl_spark.lakehouse.store.periods import PERIOD_COLUMNS
from clwl_spark.lakehouse.store.time_ranges import TimeRanges
from clwl_spark.lakehouse.summary.doubt import Doubt, DoubtKind, of_kind
from clwl_spark.tables import HOPS, MESSAGES
from clwl_spark.tables import columns as c
from clwl_spark.tables.hops import AT_QMGR
from clwl_spark.tables.loading import LOAD_ID
from clwl_spark.time_options import TimeSpan

_LATELY: Final = timedelta(days=1)
"""Another feed's job may follow this one, and then only its previous day shows what it uses."""


def failures_of_other_jobs(
    lake: Lake, doubts: Sequence[Doubt], changes: Changes, new: Collection[Doubt]
) -> set[Doubt]:
    """Return the doubts about recorded failures that another job has reported, or will report.

    `new` are those that no earlier job has seen.
    """
    feed = FeedPeriod.of_load(changes.delivery)
    failures = of_kind(doubts, DoubtKind.RECORDED_FAILURES)
    if not (feed and failures):
        return set()
    deliveries = list(filter(None, map(FeedPeriod.of_load, changes.known_deliveries)))
    other_feeds = {delivery.feed for delivery in deliveries} - {feed.feed}
    uses = _uses(lake, feed, failures) if other_feeds else []

    new_keys = {doubt.key for doubt in new}
    of_others = set()
    for doubt in failures:
        times = TimeRanges.during(doubt.span)
        on_qmgr = [(queue, user) for qmgr, queue, user in uses if qmgr == doubt.qmgr]
        owners = {user for queue, user in on_qmgr if queue == doubt.subject}
        owners = owners or {user for _, user in on_qmgr}
        judged = {delivery.feed for delivery in deliveries if delivery.times & times}
        if owners and owners <= other_feeds:
            # Records that come after all their owners' verdicts have no other job to wait for.
            is_left = bool(owners - judged) or doubt.key not in new_keys
        else:
            is_left = times.start >= feed.times.end and feed.feed not in judged
        if is_left:
            of_others.add(doubt)
    return of_others


def _uses(lake: Lake, feed: FeedPeriod, failures: Sequence[Doubt]) -> list[tuple[str, str, str]]:
    """Return (queue manager, name, feed) for what messages open where failures are recorded."""
    recent = lake.during(TimeSpan(feed.start - _LATELY, feed.end))
    hops = recent.read_or_empty(HOPS.name)
    hops = hops.where(F.col(AT_QMGR).isin([doubt.qmgr for doubt in failures]))
    # Only a feed's load ID has this character.
    user = F.regexp_extract(F.coalesce(LOAD_ID, F.lit("")), "^([^@]*)@", 1).alias("feed")
    puts = recent.read(MESSAGES.name).select(*PERIOD_COLUMNS, user)
    # Dynamic queues can have countless names, so only the failing ones are collected.
    is_failing = F.col(c.OBJECT_NAME).isin([doubt.subject for doubt in failures])
    name = F.when(is_failing, F.col(c.OBJECT_NAME)).alias("name")
    uses = hops.join(puts, list(PERIOD_COLUMNS)).select(AT_QMGR, name, "feed")
    return [tuple(row) for row in uses.distinct().collect()]
