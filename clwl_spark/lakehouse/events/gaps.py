"""The parts of a timeline that its evidence leaves open. They are doubts if messages meet them."""

from collections.abc import Sequence
from datetime import datetime
from enum import StrEnum
from typing import Final, NamedTuple


class GapKind(StrEnum):
    """What a timeline does not know."""

    UNREPORTED_START = "UNREPORTED_START"
    MISSING_START = "MISSING_START"
    BRIEF_RUN = "BRIEF_RUN"
    INACTIVE_QMGR = "INACTIVE_QMGR"
    DELETED_QUEUE = "DELETED_QUEUE"
    UNKNOWN_CLUSTERS = "UNKNOWN_CLUSTERS"
    UNDATED_CHANGE = "UNDATED_CHANGE"
    UNKNOWN_ZONE = "UNKNOWN_ZONE"
    POSTPONED_CHANGE = "POSTPONED_CHANGE"


OUTAGE_GAPS: Final = (
    GapKind.UNREPORTED_START,
    GapKind.MISSING_START,
    GapKind.BRIEF_RUN,
    GapKind.INACTIVE_QMGR,
)


class Gap(NamedTuple):
    """A row of `timeline_gaps`, whose declaration describes the fields."""

    kind: str
    since: datetime
    until: datetime | None = None
    qmgr: str = ""
    object: str = ""
    hop_name: str = ""


def joined(gaps: Sequence[Gap]) -> list[Gap]:
    """Join an object's consecutive gaps, so that a channel which keeps breaking has only one."""
    gap_by_end: dict[tuple[object, ...], Gap] = {}
    for gap in sorted(gaps, key=lambda gap: gap.since):
        subject = (gap.kind, gap.qmgr, gap.object)
        # If a gap ends where this one starts, it is extended.
        first = gap_by_end.pop((*subject, gap.since), gap)
        gap_by_end.setdefault((*subject, gap.until), first._replace(until=gap.until))
    return list(gap_by_end.values())
