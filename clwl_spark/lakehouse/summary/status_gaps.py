"""Find the messages that a queue manager has sent while its channel status was not covered."""

from collections.abc import Collection, Iterable, Iterator
from typing import Final

import pyarrow as pa
from pyspark.sql import functions as F

from clwl_spark.lakehouse.backlogs.corrections.trust import undecided_hops
from clwl_spark.lakehouse.counts.reading import read_counts
from clwl_spark.lakehouse.coverage.periods import HoleKind, SourcePeriod
from clwl_spark.lakehouse.store.time_ranges import micros_or
from clwl_spark.lakehouse.summary.doubt import Doubt, DoubtKind
from clwl_spark.lakehouse.summary.inquiry import Inquiry
from clwl_spark.lakehouse.summary.unlisted_channels import plans_that_may_avoid_them, unlisted_holes
from clwl_spark.snapshots.table_source import column_tuples
from clwl_spark.spark.conf import broadcast
from clwl_spark.spark.frames import frame_from_arrow
from clwl_spark.tables import CHANNEL_STATUS, HOPS, MESSAGE_CHANNEL_STATUS, MESSAGE_CHANNELS
from clwl_spark.tables import columns as c
from clwl_spark.tables.backlogs import DELAYED_UNTIL
from clwl_spark.tables.counts import BUCKET, LAST_PUT, WEIGHT
from clwl_spark.tables.hops import AT_QMGR, HAPPENS
from clwl_spark.tables.timestamps import LAST, from_epoch_micros, to_epoch_micros
from clwl_spark.time_options import TimeSpan

_HOLE: Final = "hole"
_TABLE: Final = "status_table"
_HOP_NAME: Final = "hop_name"


def needed_status_holes(inquiry: Inquiry) -> Iterator[Doubt]:
    """Yield a doubt for each hole in a sender's status during which it had messages to send.

    An idle channel has no status, so a hole that no message needs is no doubt.
    """
    yield from _needed(inquiry, inquiry.coverage)
    unlisted = list(unlisted_holes(inquiry))
    # Most are of a host that came later, so the plans are read only if messages need one.
    if any(_needed(inquiry, unlisted)):
        yield from _needed(inquiry, unlisted, plans_that_may_avoid_them(inquiry))


def _needed(
    inquiry: Inquiry, periods: Iterable[SourcePeriod], exempt_plans: Collection[int] = ()
) -> Iterator[Doubt]:
    # A message that waits can need a status after the end of the period in which it was put.
    from_period_on = TimeSpan(inquiry.span.since, None)
    holes = [
        (period, period.hole)
        for period in periods
        if period.hole
        and period.hole.kind == HoleKind.STATUS_GAP
        and period.span.overlaps(from_period_on)
    ]
    if not (holes and inquiry.lake.exists(HOPS.name)):
        return
    # A hop names only the transmission queue of a channel outside clusters.
    channels = list({period.channel for period, _ in holes})
    names = [c.QMGR, c.CHANNEL, c.XMITQ]
    defined = inquiry.lake.in_memory(MESSAGE_CHANNELS.name, c.CHANNEL, channels, names=names)
    xmitqs = {(qmgr, channel): xmitq for qmgr, channel, xmitq in column_tuples(defined, *names)}
    rows = [
        {
            _HOLE: number,
            AT_QMGR: period.source,
            _TABLE: hole.subject,
            _HOP_NAME: xmitqs.get((period.source, period.channel)) or period.channel,
            "since": to_epoch_micros(period.since),
            "until": micros_or(period.until, LAST),
        }
        for number, (period, hole) in enumerate(holes)
    ]
    spans = frame_from_arrow(inquiry.lake.spark, pa.Table.from_pylist(rows))

    # A row stands for WEIGHT messages, which were put from `put_time` to LAST_PUT. DELAYED_UNTIL is
    # when the hop took place if they have waited.
    hops = undecided_hops(read_counts(inquiry.lake, grain=BUCKET))
    is_in_cluster = F.col(c.CHANNEL) != ""
    hop_name = F.when(is_in_cluster, F.col(c.CHANNEL)).otherwise(F.col(c.XMITQ))
    table = F.when(is_in_cluster, CHANNEL_STATUS.name).otherwise(MESSAGE_CHANNEL_STATUS.name)
    sent = hops.where(F.col(HAPPENS) & (hop_name != ""))
    if exempt_plans:
        sent = sent.where(~F.coalesce(F.col(c.PLAN_ID).isin(*exempt_plans), F.lit(False)))
    lacks_table = (F.col(_TABLE) == "") | (F.col(_TABLE) == table)
    lacks_channel = (F.col(_HOP_NAME) == "") | (F.col(_HOP_NAME) == hop_name)
    first_use = F.unix_micros(F.coalesce(DELAYED_UNTIL, c.PUT_TIME))
    last_use = F.unix_micros(F.coalesce(DELAYED_UNTIL, LAST_PUT))
    totals = (
        sent.join(broadcast(spans), AT_QMGR)
        .where(lacks_table & lacks_channel)
        .where((last_use >= F.col("since")) & (first_use < F.col("until")))
        .groupBy(_HOLE)
        .agg(F.min(F.unix_micros(c.PUT_TIME)), F.max(F.unix_micros(LAST_PUT)), F.sum(WEIGHT))
    )
    for number, first_put, last_put, messages in totals.collect():
        period, hole = holes[number]
        yield Doubt(
            DoubtKind.STATUS_GAP,
            f"{hole.reason}, so it is unknown whether its messages ({messages:,}) were sent",
            hole.remedy,
            from_epoch_micros(first_put),
            from_epoch_micros(last_put + 1),
            period.source,
            period.channel,
            messages,
        )
