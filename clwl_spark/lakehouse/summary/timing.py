"""Find the messages whose result depends on a time that no evidence shows.

A *gap* is a row of `timeline_gaps`: a period in which the state of a channel, queue or queue
manager is not certain. Messages *meet* a gap if they use its object during that period, which
can be long after their put if they have waited.

A gap's `hop_name` is the channel or queue that an affected hop names. `held_paths` has a row for
each wait of the messages that an outage holds up, and `final_counts` has their numbers.
"""

from collections.abc import Callable, Collection, Iterator
from functools import reduce
from typing import Final

import pyarrow as pa
import pyarrow.compute as pc
from pyspark.sql import Column, DataFrame
from pyspark.sql import functions as F

from clwl_spark.lakehouse.backlogs.corrections.trust import undecided_hops
from clwl_spark.lakehouse.counts.held import held_counts
from clwl_spark.lakehouse.counts.reading import read_counts
from clwl_spark.lakehouse.events.gaps import GapKind
from clwl_spark.lakehouse.summary.brief_runs import without_explained_runs
from clwl_spark.lakehouse.summary.doubt import Doubt, DoubtKind
from clwl_spark.lakehouse.summary.inquiry import Inquiry
from clwl_spark.lakehouse.summary.silences import met_silences
from clwl_spark.lakehouse.summary.unplaced import DELETION, unplaced_changes
from clwl_spark.mq.vocabulary import Disposition
from clwl_spark.spark.conf import broadcast
from clwl_spark.spark.frames import Condition, frame_from_arrow, is_known_empty, where
from clwl_spark.tables import HOPS, TIMELINE_GAPS
from clwl_spark.tables import columns as c
from clwl_spark.tables.backlogs import (
    DELAYED_UNTIL,
    DOWN_SINCE,
    DOWN_UNTIL,
    HELD_PATH_ID,
    HELD_PATHS,
    IS_OVER_LIMIT,
    LEFT_AT,
    WAIT_END,
    WaitEnd,
)
from clwl_spark.tables.counts import BUCKET, FIRST_PUT, LAST_PUT, WEIGHT
from clwl_spark.tables.hops import AT_QMGR, DISPOSITION, HAPPENS, HOP
from clwl_spark.tables.timestamps import LAST, format_micros, from_epoch_micros
from clwl_spark.time_options import TimeSpan

_OUTAGE_TEXTS: Final = {
    GapKind.UNREPORTED_START: (
        (
            "channel {name} on {qmgr} stopped at {time}, and CHLEV(EXCEPTION) does not report "
            "its next start. The later messages ({count:,}) count as sent, but may have waited"
        ),
        "Check the channel's status, and run ALTER QMGR CHLEV(ENABLED) on {qmgr}",
    ),
    GapKind.MISSING_START: (
        (
            "channel {name} on {qmgr} was down at {time} and later stopped again, but no event "
            "shows its start. Its messages ({count:,}) count as sent just before that stop"
        ),
        "Load all channel events of {qmgr}, which needs CHLEV(ENABLED)",
    ),
    GapKind.BRIEF_RUN: (
        (
            "channel {name} on {qmgr} started at {time}, stopped within a minute, and has a "
            "backlog in the next capture. Its messages ({count:,}) count as sent, but may still "
            "be waiting"
        ),
        "Look for the channel in the error log of {qmgr}, and check its transmission queue",
    ),
    GapKind.INACTIVE_QMGR: (
        "{qmgr} was not active from {time}, but messages ({count:,}) count as reaching it then",
        "Load the channel events of the queue managers that send to {qmgr}",
    ),
}
_CHANGE_TEXTS: Final = {GapKind.DELETED_QUEUE: (DELETION.detail, DELETION.remedy)}


def unproven_outages(inquiry: Inquiry) -> Iterator[Doubt]:
    """Yield a doubt for each outage of unknown length that messages depend on.

    There are four sources: gaps in the events, channels that carried messages although no event
    shows their start, queues that may have filled up, and backlogs that shrank without explanation.
    """
    yield from _met_gaps(inquiry, DoubtKind.UNPROVEN_OUTAGE, _OUTAGE_TEXTS)
    yield from met_silences(inquiry)
    # A wait is over the limit if the queue was full, provided that the outage lasted (P65).
    for qmgr, xmitq, span, count in _waits_by_queue(inquiry, lambda col: col(IS_OVER_LIMIT)):
        yield possible_overflow(qmgr, xmitq, span, count)
    yield from _shrunken_backlogs(inquiry)


def incomplete_changes(inquiry: Inquiry) -> Iterator[Doubt]:
    """Yield a doubt for each change of a definition whose time or content is not fully known."""
    # The time of these changes is unknown. For those in the loop below, the content is.
    yield from unplaced_changes(inquiry, DoubtKind.INCOMPLETE_CHANGE)
    for gap in _gaps(inquiry, [GapKind.UNKNOWN_CLUSTERS], inquiry.span).to_pylist():
        yield Doubt(
            DoubtKind.INCOMPLETE_CHANGE,
            f"an event shares {gap[c.OBJECT]} on {gap[c.QMGR]} through a cluster namelist, but "
            "does not list its clusters",
            f"Ingest a new dump of {gap[c.QMGR]}",
            gap["since"],
            gap["until"],
            gap[c.QMGR],
            gap[c.OBJECT],
        )


def gaps_met_by(inquiry: Inquiry, read_hops: Callable[[], DataFrame]) -> Iterator[Doubt]:
    """Yield the doubts about the gaps that some hops meet, for hops that the lake does not store.

    `read_hops` returns them as they are after their waits, with their weights. It is called only if
    the period has gaps.
    """
    yield from _met_gaps(inquiry, DoubtKind.UNPROVEN_OUTAGE, _OUTAGE_TEXTS, read_hops)
    yield from _met_gaps(inquiry, DoubtKind.INCOMPLETE_CHANGE, _CHANGE_TEXTS, read_hops)


def _gaps(
    inquiry: Inquiry, kinds: Collection[GapKind], span: TimeSpan, *, has_hops: bool = False
) -> pa.Table:
    """Return the rows of `timeline_gaps` that overlap a span of time.

    The result is empty if there are no hops, either in the lake or from the caller (`has_hops`).
    """
    gaps = inquiry.whole_lake.in_memory(TIMELINE_GAPS.name, c.KIND, [kind.value for kind in kinds])
    if span.since:
        gaps = gaps.filter(pc.field("until").is_null() | (pc.field("until") > span.since))
    if span.until:
        gaps = gaps.filter(pc.field("since") < span.until)
    # Without hops, no message can be shown to have met a gap.
    can_be_met = gaps.num_rows and (has_hops or inquiry.lake.exists(HOPS.name))
    return gaps if can_be_met else gaps.slice(0, 0)


def _met_gaps(
    inquiry: Inquiry,
    kind: DoubtKind,
    texts: dict[GapKind, tuple[str, str]],
    read_hops: Callable[[], DataFrame] | None = None,
) -> Iterator[Doubt]:
    """Yield a doubt of one `kind` for each object that messages have used during a gap.

    Args:
        texts: the templates of the detail and the remedy, for each kind of gap to look for.
        read_hops: returns the hops to check; None = those of the lake.
    """
    # A message that waits can meet a gap after the end of the period in which it was put.
    from_period_on = TimeSpan(inquiry.span.since, None)
    gaps = _gaps(inquiry, texts, from_period_on, has_hops=read_hops is not None)
    gaps = without_explained_runs(inquiry.whole_lake, gaps)
    if not gaps.num_rows:
        return
    # A message is not in doubt if MQ has recorded its end.
    hops = read_hops() if read_hops else undecided_hops(read_counts(inquiry.lake, grain=BUCKET))
    totals = _sum_by_gap(hops, frame_from_arrow(inquiry.lake.spark, gaps))
    for _snapshot_id, gap_kind, qmgr, subject, gap_start, first, last, count in totals.collect():
        time = format_micros(gap_start, "seconds")
        values = {"name": subject, "qmgr": qmgr, "time": time, "count": count}
        detail, remedy = texts[gap_kind]
        yield Doubt(
            kind,
            detail.format(**values),
            remedy.format(**values),
            since=from_epoch_micros(first),
            until=from_epoch_micros(last + 1),
            qmgr=qmgr,
            subject=subject,
            size=count,
        )


def _sum_by_gap(hops: DataFrame, gaps: DataFrame) -> DataFrame:
    """Sum the hops that use an object during its gaps, with their first and last put time.

    A row has the gap's snapshot, kind, queue manager and object, then its start, the first and the
    last put time in microseconds, and the number of messages.
    """
    # HAPPENS is false for a hop that the message never reaches, and a hop that still waits does not
    # count as sent.
    is_waiting = F.col(DISPOSITION).eqNullSafe(Disposition.WAITING.value)
    taken = hops.where(F.col(HAPPENS) & ~is_waiting)
    # A row stands for WEIGHT messages, which were put from `put_time` to LAST_PUT.
    hops = taken.select(
        F.col(AT_QMGR).alias(c.QMGR),
        F.array(c.CHANNEL, c.XMITQ, c.OBJECT_NAME, c.DEST_OBJECT).alias("names"),
        F.unix_micros(c.PUT_TIME).alias(FIRST_PUT),
        F.unix_micros(LAST_PUT).alias(LAST_PUT),
        F.unix_micros(DELAYED_UNTIL).alias(DELAYED_UNTIL),
        HOP,
        WEIGHT,
    )
    since = F.unix_micros("since")
    until = F.coalesce(F.unix_micros("until"), F.lit(LAST))
    name = F.col("hop_name")
    # A gap without a name is of the whole queue manager, and concerns all that arrives there.
    is_used = F.when(name == "", F.col(HOP) > 1).otherwise(F.array_contains("names", name))
    # DELAYED_UNTIL is when the hop took place if the message has waited, and is otherwise null.
    first_use = F.coalesce(DELAYED_UNTIL, FIRST_PUT)
    last_use = F.coalesce(DELAYED_UNTIL, LAST_PUT)
    return (
        hops.join(broadcast(gaps), c.QMGR)
        .where(is_used & (last_use >= since) & (first_use < until))
        .groupBy(c.SNAPSHOT_ID, c.KIND, c.QMGR, c.OBJECT)
        .agg(F.min(since), F.min(FIRST_PUT), F.max(LAST_PUT), F.sum(WEIGHT))
    )


def _shrunken_backlogs(inquiry: Inquiry) -> Iterator[Doubt]:
    """Yield a doubt for each queue that messages left while their channel was down (P68).

    Only a captured CURDEPTH shows that they left. They count as sent, but may have expired or been
    removed.
    """
    # DOWN_SINCE and DOWN_UNTIL are the times of the first snapshots that show the outage and its
    # end. A null DOWN_SINCE means that there was no outage, and a null DOWN_UNTIL that it has not
    # ended.
    is_early = F.isnull(DOWN_UNTIL) | (F.col(LEFT_AT) < F.col(DOWN_UNTIL))
    sent = _waits_by_queue(
        inquiry, lambda col: col(WAIT_END) == WaitEnd.SENT.value, F.isnotnull(DOWN_SINCE) & is_early
    )
    for qmgr, xmitq, span, count in sent:
        yield Doubt(
            DoubtKind.UNPROVEN_OUTAGE,
            f"a captured depth shows that messages ({count:,}) have left {xmitq} on {qmgr}, but "
            "nothing shows that their channel ran. They count as sent, but may have expired or "
            "been removed",
            f"Load the channel events of {qmgr}",
            span.since,
            span.until,
            qmgr,
            xmitq,
            count,
        )


def _waits_by_queue(
    inquiry: Inquiry, kind: Condition, *conditions: Column
) -> Iterator[tuple[str, str, TimeSpan, int]]:
    """Sum, by transmission queue, the waiting messages whose `held_paths` row is of some kind.

    Each item is (queue manager, transmission queue, period of the puts, number of messages).
    """
    lake = inquiry.lake
    if not inquiry.counts.has_held:
        return
    waits = where(inquiry.whole_lake.read(HELD_PATHS.name), kind)
    if is_known_empty(waits):
        return
    waits = reduce(DataFrame.where, conditions, waits)
    waits = waits.select(HELD_PATH_ID, AT_QMGR, c.XMITQ).distinct()
    queues = held_counts(lake).join(waits, HELD_PATH_ID).groupBy(AT_QMGR, c.XMITQ)
    totals = queues.agg(
        F.min(F.unix_micros(FIRST_PUT)), F.max(F.unix_micros(LAST_PUT)), F.sum(WEIGHT)
    )
    for qmgr, xmitq, first, last, count in totals.collect():
        yield qmgr, xmitq, TimeSpan(from_epoch_micros(first), from_epoch_micros(last + 1)), count


def possible_overflow(qmgr: str, xmitq: str, span: TimeSpan, count: int) -> Doubt:
    """Build the doubt that an outage of unknown length may have filled a transmission queue.

    The queue would then have refused `count` messages, which were put during `span`.
    """
    return Doubt(
        DoubtKind.UNPROVEN_OUTAGE,
        f"nothing shows how long an outage lasted. If it did not end sooner, {xmitq} on {qmgr} "
        f"was full, and refused messages ({count:,}) that count as late or waiting",
        f"Load the channel events of {qmgr}, or capture the queue's depth with its status",
        span.since,
        span.until,
        qmgr,
        xmitq,
        count,
    )
