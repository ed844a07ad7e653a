"""Separate the puts whose snapshot is quarantined. They were routed with an older one.

The view `quarantined_periods` has the same periods for readers that have only SQL.
"""

from collections.abc import Iterator
from dataclasses import replace

from clwl_spark.lakehouse.counts.reading import Counts, read_counts
from clwl_spark.lakehouse.store.lake import Lake
from clwl_spark.lakehouse.store.time_ranges import NEVER, TimeRanges
from clwl_spark.mq.vocabulary import SnapshotStatus
from clwl_spark.snapshots.catalog import SnapshotCatalog, SnapshotHead, snapshot_catalog
from clwl_spark.tables.timestamps import from_epoch_micros
from clwl_spark.time_options import TimeSpan


def quarantined_periods(catalog: SnapshotCatalog) -> Iterator[tuple[SnapshotHead, TimeSpan]]:
    """Yield each quarantined capture that no valid one replaces, with its period, newest first.

    A valid capture replaces it if both have the same start. The period lasts until the next
    capture.
    """
    # `changed_tables` is set only for a snapshot that events gave, which is stored as changes.
    # Those continue the earlier snapshot, so only another capture ends a period.
    captures = [head for head in catalog.ordered if head.changed_tables is None]
    valid_starts = {head.valid_from for head in captures if head.is_valid}
    next_start = None
    for head in reversed(captures):
        # A snapshot is also quarantined while it is being written, which is not a failed
        # validation.
        if head.valid_from is None or head.being_written:
            continue
        start = from_epoch_micros(head.valid_from)
        is_replaced = head.valid_from in valid_starts
        if head.status == SnapshotStatus.QUARANTINED and not is_replaced:
            yield head, TimeSpan(start, next_start)
        next_start = start


def _periods_of(lake: Lake) -> list[tuple[SnapshotHead, TimeSpan]]:
    """Return the quarantined periods that overlap a lake's period."""
    if lake.memory is not None:
        return []
    periods = quarantined_periods(snapshot_catalog(lake, or_empty=True))
    return [(head, span) for head, span in periods if span.overlaps(lake.span)]


def split_at_quarantines(counts: Counts) -> list[tuple[Counts, bool]]:
    """Divide counts into parts, each with whether its snapshot is quarantined.

    A weighted row sums the puts of many times, so it cannot be divided afterwards.
    """
    lake = counts.lake
    quarantined = NEVER
    for _, span in _periods_of(lake):
        quarantined |= TimeRanges.during(span)
    if not quarantined:
        return [(counts, False)]

    period = TimeRanges.during(lake.span)
    parts = []
    for times, is_quarantined in ((period & ~quarantined, False), (period & quarantined, True)):
        for span in times.spans():
            # The stored counts may lack a column that the condition needs.
            if counts.stored is None or counts.condition is not None:
                part = Counts.of_detail(lake.during(span), counts.condition)
            else:
                part = read_counts(lake.during(span), counts.grain)
            parts.append((replace(part, looks_up_plans=counts.looks_up_plans), is_quarantined))
    return parts
