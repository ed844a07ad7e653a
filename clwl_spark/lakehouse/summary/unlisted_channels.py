"""Find the channels that carry messages, but that the scrapes omit. Source: SEMANTICS S11.

A channel that has just sent a message is running, so an exporter that monitors it lists it. Only
the routed messages show which channels those are, so these holes are not part of the coverage.
"""

from collections import defaultdict
from collections.abc import Collection, Iterator
from typing import Final

import pyarrow.compute as pc
from pyspark.sql import functions as F

from clwl_spark.lakehouse.backlogs.corrections.trust import undecided_hops
from clwl_spark.lakehouse.choices.uses import Use, read_candidates, read_put_kinds, read_uses
from clwl_spark.lakehouse.counts.reading import read_counts
from clwl_spark.lakehouse.coverage.periods import Hole, HoleKind, SourceKind, SourcePeriod, times_of
from clwl_spark.lakehouse.store.time_ranges import END, TimeRanges, micros_or
from clwl_spark.lakehouse.stored_snapshots.scrapes import first_listings, scrape_times
from clwl_spark.lakehouse.summary.inquiry import Inquiry
from clwl_spark.routing.links.legs import NO_STATUS
from clwl_spark.routing.paths.put_plans import surviving
from clwl_spark.snapshots.table_source import column_tuples
from clwl_spark.tables import HOP_ENDINGS, HOPS, MESSAGE_CHANNELS
from clwl_spark.tables import columns as c
from clwl_spark.tables.counts import BUCKET
from clwl_spark.tables.hops import AT_QMGR, CAUSE, ENDING_COLUMNS
from clwl_spark.tables.timestamps import FIRST, MINUTE, from_epoch_micros

_KEEPS_RUNNING: Final = 100 * MINUTE
"""The default of DISCINT, after which an idle channel has no status."""
_EXPORTER_LAG: Final = 5 * MINUTE
"""An exporter can poll the status less often than it is scraped."""
_REMEDY: Final = (
    "Add the channel to the exporter's objects.channels (ibmmq.monitoredChannels). If it is there "
    "but disconnects between two scrapes, set showInactiveChannels. For the past, ingest the "
    "sender's DISPLAY CHSTATUS, or remove its scrapes with `clwl unload`"
)


def unlisted_holes(inquiry: Inquiry) -> Iterator[SourcePeriod]:
    """Yield the times in which a message would have made a scrape list a channel that none has."""
    lake = inquiry.whole_lake
    scrapes = scrape_times(lake)
    if not scrapes:
        return
    first_listed = first_listings(lake)
    since = micros_or(inquiry.span.since, FIRST)
    for qmgr, channel in _channels_without_status(inquiry, scrapes.keys()):
        if not (channel and qmgr in scrapes):
            continue
        times = scrapes[qmgr].micros
        # The scrape that first lists it also covers the messages that started it.
        covered_from = first_listed.get((qmgr, channel), END) - _KEEPS_RUNNING
        omitting = times[(times >= since) & (times < covered_from)].tolist()
        missed = TimeRanges.of((time - _KEEPS_RUNNING, time - _EXPORTER_LAG) for time in omitting)
        if not missed:
            continue
        known = times_of(
            period
            for period in inquiry.coverage
            if (period.kind, period.source) == (SourceKind.STATUS, qmgr)
            and period.channel in ("", channel)
        )
        reason = f"the scrapes of {qmgr} do not list its channel {channel}"
        hole = Hole(HoleKind.STATUS_GAP, reason, _REMEDY)
        start = from_epoch_micros(missed.start)
        yield from SourcePeriod(SourceKind.STATUS, qmgr, start, None, hole, channel).within(
            missed & ~known
        )


def _channels_without_status(inquiry: Inquiry, scraped: Collection[str]) -> set[tuple[str, str]]:
    """Return each (sender, channel) that messages may have crossed without a captured status."""
    lake = inquiry.whole_lake
    names = [ENDING_COLUMNS["qmgr"], ENDING_COLUMNS["channel"]]
    assumed = lake.in_memory(HOP_ENDINGS.name, CAUSE, [NO_STATUS], names=names)
    channels = set(column_tuples(assumed, *names))

    # When a sender's polls stop, its snapshots keep the last one, so no ending has that note.
    polled: dict[str, TimeRanges] = defaultdict(TimeRanges)
    for period in inquiry.coverage:
        is_of_polls = period.kind == SourceKind.STATUS and not (period.channel or period.hole)
        if is_of_polls and period.source in scraped:
            polled[period.source] |= period.times
    asked = TimeRanges.during(inquiry.span)
    stopped = [qmgr for qmgr, times in polled.items() if (asked & ~times).end > times.start]
    if stopped and lake.exists(HOPS.name):
        hops = undecided_hops(read_counts(inquiry.lake, grain=BUCKET))
        crossed = hops.where(F.col(AT_QMGR).isin(stopped)).select(AT_QMGR, c.CHANNEL).distinct()
        channels.update((qmgr, channel) for qmgr, channel in crossed.collect())
        # A hop names only the transmission queue of a channel outside clusters.
        defined = lake.in_memory(MESSAGE_CHANNELS.name, c.QMGR, stopped)
        senders = defined.filter(pc.field(c.XMITQ) != "")
        channels.update(column_tuples(senders, c.QMGR, c.CHANNEL))
    return channels


def plans_that_may_avoid_them(inquiry: Inquiry) -> set[int]:
    """Return the plans whose messages may all have stayed local, or crossed a listed channel.

    Which host a handle or a single message gets is only a draw. The channel to any other host is
    then idle, and rightly not listed.
    """
    uses, _ = read_uses(inquiry.counts)
    candidates = read_candidates(inquiry.lake, uses)
    uses = [use for use in uses if use.route and use.plan[c.PLAN_ID] in candidates]
    if not uses:
        return set()
    kinds = read_put_kinds(inquiry.lake, {use.target for use in uses})
    first_listed = first_listings(inquiry.whole_lake)

    def is_listed(use: Use, channel: str) -> bool:
        return first_listed.get((use.place.qmgr, channel), END) <= use.last_put + _KEEPS_RUNNING

    avoidable = set()
    unavoidable = set()
    for use in uses:
        plan_id = use.plan[c.PLAN_ID]
        routes = surviving(candidates[plan_id])
        if any(route[c.IS_LOCAL] or is_listed(use, route[c.CHANNEL]) for route in routes):
            avoidable.add(plan_id)
        # Two choices of one route span a whole rotation, wherever that starts.
        keeps_handle = any(kind.may_keep_handle(use.plan) for kind in kinds[use.target])
        rotates = use.messages > 1 and not (use.is_bound or keeps_handle)
        if rotates and use.route and use.route[1] and not is_listed(use, use.route[1]):
            unavoidable.add(plan_id)
    return avoidable - unavoidable
