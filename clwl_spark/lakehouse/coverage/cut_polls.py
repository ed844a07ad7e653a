"""Find the polls that may be cut short, because they lack a channel that was down.

A channel that recovers runs before it goes idle. One that only vanishes would end its outage, and
all waiting messages would count as sent. Source: SEMANTICS S11.
"""

from collections.abc import Iterator, Mapping, Sequence
from datetime import datetime, timedelta
from itertools import pairwise, zip_longest
from typing import Final, NamedTuple

from clwl_spark.lakehouse.coverage.periods import Hole, HoleKind, SourceKind, SourcePeriod
from clwl_spark.lakehouse.store.lake import Lake
from clwl_spark.tables import columns as c
from clwl_spark.tables.timestamps import format_timestamp

_REMEDY: Final = (
    "Supply that whole poll or the next one, and run the job again. If the channel was idle, give "
    "it a row with the status INACTIVE. If the table has a row only when a status changes, set "
    "status_lists_only_changes"
)

ChannelsDown = Mapping[tuple[str, str], set[str]]
"""The channels that a table of status shows down, by snapshot and queue manager."""


class Poll(NamedTuple):
    """A sender's part of a status table with a time column.

    Attributes:
        digest: a hash of its rows; None if it has none.
        is_whole: after it, a lack of rows means that there is no trouble.
    """

    time: datetime
    snapshot_id: str
    digest: str | None
    is_whole: bool


def cut_poll_holes(
    lake: Lake, table: str, qmgr: str, polls: Sequence[Poll], down: ChannelsDown, daily: timedelta
) -> Iterator[SourcePeriod]:
    """Yield a hole for each channel that a poll lacks, although the one before showed it down.

    The next poll ends the doubt, unless it shows that channel down again. So does a pause of
    `daily`, in which a channel can well recover and go idle.
    """
    for (earlier, poll), following in zip_longest(pairwise(polls), polls[2:]):
        ended = down[earlier.snapshot_id, qmgr] - down[poll.snapshot_id, qmgr]
        if following:
            ended &= down[following.snapshot_id, qmgr]
        if not ended or poll.is_whole or poll.time - earlier.time >= daily:
            continue
        rows = lake.in_memory(table, c.SNAPSHOT_ID, [poll.snapshot_id]).to_pylist()
        listed = {row[c.CHANNEL] for row in rows if row[c.QMGR] == qmgr}
        time = format_timestamp(poll.time, "seconds")
        for channel in sorted(ended - listed):
            reason = f"the status of {qmgr} at {time} lacks channel {channel}, which was down"
            hole = Hole(HoleKind.STATUS_GAP, reason, _REMEDY, table)
            until = following.time if following else None
            yield SourcePeriod(SourceKind.STATUS, qmgr, poll.time, until, hole, channel)
