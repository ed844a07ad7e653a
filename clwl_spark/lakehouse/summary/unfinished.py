"""Find the input that the lake has, but that its results do not reflect."""

from collections.abc import Iterator

from pyspark.sql import functions as F

from clwl_spark.lakehouse.counts.quarantined import quarantined_periods
from clwl_spark.lakehouse.coverage.captures import newest_put
from clwl_spark.lakehouse.runs.intake.pending import count_backlog
from clwl_spark.lakehouse.store.lake import Lake
from clwl_spark.lakehouse.summary.doubt import Doubt, DoubtKind
from clwl_spark.lakehouse.summary.inquiry import Inquiry
from clwl_spark.mq.text.plurals import counted
from clwl_spark.mq.vocabulary import DAILY_HOPS
from clwl_spark.snapshots.catalog import snapshot_catalog
from clwl_spark.tables import MESSAGES, OUTCOMES
from clwl_spark.tables import columns as c
from clwl_spark.tables.timestamps import from_epoch_micros
from clwl_spark.time_options import ALL_TIME, TimeSpan


def unrouted_messages(inquiry: Inquiry) -> Iterator[Doubt]:
    """Yield a doubt if the period has messages that no run has taken yet."""
    # `runs` is set only while a job reports its own runs.
    if inquiry.runs is not None:
        return  # What a producer appended while a job ran belongs to the next job.
    # This is the number of messages that are not routed yet, or None if that is unknown.
    backlog = count_backlog(inquiry.whole_lake)
    if not backlog:
        return
    span = _span_of_backlog(inquiry.whole_lake, backlog)
    if span.overlaps(inquiry.span):
        yield Doubt(
            DoubtKind.NOT_ROUTED,
            f"the lake has {counted(backlog, 'message')} left to route",
            f"Run `clwl route --hops {DAILY_HOPS}`",
            span.since,
            span.until,
            size=backlog,
        )


def _span_of_backlog(lake: Lake, backlog: int) -> TimeSpan:
    """Return the period in which the `backlog` messages that are not routed yet were put.

    Normally they are all newer than the newest routed put. If some are not, the result is all time.
    """
    # This is the instant just after the newest routed put, or None if nothing is routed.
    after_routed = TimeSpan.including(None, newest_put(lake)).until
    later = lake.during(TimeSpan(after_routed)).read(MESSAGES.name)
    time = F.unix_micros(c.PUT_TIME)
    ((count, first, last),) = later.agg(F.count(time), F.min(time), F.max(time)).collect()
    if count < backlog:
        return ALL_TIME
    return TimeSpan(from_epoch_micros(first), from_epoch_micros(last + 1))


def quarantined_snapshots(inquiry: Inquiry) -> Iterator[Doubt]:
    """Yield a doubt for each quarantined snapshot whose puts were routed with an earlier one."""
    catalog = snapshot_catalog(inquiry.lake, or_empty=True)
    for head, span in quarantined_periods(catalog):
        if not span.overlaps(inquiry.span):
            continue
        puts = inquiry.lake.during(span).count(OUTCOMES.name)
        if puts:
            yield Doubt(
                DoubtKind.QUARANTINED,
                f"snapshot {head.snapshot_id} is quarantined, so the results of the puts of its "
                f"time ({puts:,}) are unknown. They were routed with {catalog.fallback_for(head)}",
                f"Run `clwl validate --snapshot {head.snapshot_id} --explain`, and correct the "
                "files. If they are right, give the gate `quarantine: false`",
                span.since,
                span.until,
                subject=head.snapshot_id,
                size=puts,
            )
