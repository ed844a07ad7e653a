"""Turn the holes in the lake's coverage into doubts about the periods that need them."""

from collections.abc import Iterator

from clwl_spark.lakehouse.coverage.periods import SourceKind
from clwl_spark.lakehouse.summary.doubt import Doubt, DoubtKind
from clwl_spark.lakehouse.summary.inquiry import Inquiry
from clwl_spark.time_options import TimeSpan


def needed_holes(inquiry: Inquiry, kind: DoubtKind) -> Iterator[Doubt]:
    """Yield a doubt for each hole of one kind that the inquiry's period overlaps."""
    for period in inquiry.coverage:
        hole = period.hole
        if hole is None or hole.kind.value != kind:
            continue
        is_needed_later = bool(
            hole.needed_from and inquiry.span and inquiry.span.overlaps(TimeSpan(hole.needed_from))
        )
        if is_needed_later or period.span.overlaps(inquiry.span):
            until = None if is_needed_later else period.until
            qmgr = "" if period.kind == SourceKind.FEED else period.source
            yield Doubt(kind, hole.reason, hole.remedy, period.since, until, qmgr, hole.subject)
