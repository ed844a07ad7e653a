"""Detect queue managers whose clocks differ, from the channel starts that both ends report."""

from collections import defaultdict
from collections.abc import Iterable, Mapping, Sequence
from datetime import datetime
from statistics import median
from typing import Any, Final, NamedTuple

from clwl_spark.tables import columns as c
from clwl_spark.tables.loading import AT

_MIN_STARTS: Final = 3
"""Both ends must report this many channel starts; a difference in fewer may be chance."""
_MIN_SKEW_SECONDS: Final = 5.0
"""The two ends of a channel start closer together than this."""
_SKEW_TOLERANCE_SECONDS: Final = 2.0
"""How far each start's difference may be from the median, if the clocks are merely offset."""


class ClockDifference(NamedTuple):
    """Two queue managers whose clocks differ.

    Attributes:
        seconds: how far the clock of `other` is ahead; negative = behind.
        pairs: the number of channel starts, reported by both ends, that show this.
    """

    qmgr: str
    other: str
    seconds: float
    pairs: int


def channel_start_times(
    events: Iterable[Mapping[str, Any]],
) -> dict[tuple[str, str], list[datetime]]:
    """Return the times of the RUNNING events, by (queue manager, channel)."""
    starts: dict[tuple[str, str], list[datetime]] = defaultdict(list)
    for event in events:
        if event.get(c.STATUS) == "RUNNING":
            starts[event[c.QMGR], event[c.CHANNEL]].append(event[AT])
    return starts


def clock_differences(
    starts: Mapping[tuple[str, str], Sequence[datetime]], senders: Iterable[tuple[str, str, str]]
) -> list[ClockDifference]:
    """Find the queue managers whose clocks differ, from the channel starts that both report.

    Two ends' starts are matched if both have the same number, and all are equally far apart.

    Args:
        starts: the ascending start times, by (queue manager, channel).
        senders: (queue manager, remote queue manager, channel).
    """
    differences = []
    for qmgr, other, channel in sorted(senders):
        local_starts = starts.get((qmgr, channel), ())
        remote_starts = starts.get((other, channel), ())
        if len(local_starts) != len(remote_starts) or len(local_starts) < _MIN_STARTS:
            continue
        # Both ends report each start, so the nth local and the nth remote time are the same event.
        pairs = zip(local_starts, remote_starts, strict=True)
        offsets = [(remote - local).total_seconds() for local, remote in pairs]
        skew = median(offsets)
        is_steady = all(abs(offset - skew) <= _SKEW_TOLERANCE_SECONDS for offset in offsets)
        # A small difference can be the delay of a channel's start.
        if is_steady and abs(skew) >= _MIN_SKEW_SECONDS:
            differences.append(ClockDifference(qmgr, other, skew, len(local_starts)))
    return differences
