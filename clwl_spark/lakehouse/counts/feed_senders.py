"""What each sender has delivered: its puts by half hour, and the columns that it fills.

Each delivery and each table of puts stores this in its row of `loads`. So an input is compared with
the earlier weeks without reading their messages.
"""

import json
from collections import Counter, defaultdict
from collections.abc import Iterable, Mapping, Sequence
from datetime import datetime, tzinfo
from itertools import pairwise
from operator import itemgetter
from typing import Final, NamedTuple

from clwl_spark.lakehouse.store.time_ranges import NEVER, TimeRanges
from clwl_spark.rows import Row
from clwl_spark.tables import columns as c
from clwl_spark.tables.days import to_local
from clwl_spark.tables.loading import SENDERS, SINCE, UNLOADED_AT, UNTIL
from clwl_spark.tables.timestamps import DAY, HOUR, to_epoch_micros
from clwl_spark.time_options import TimeSpan

HALF_HOUR: Final = HOUR // 2
WATCHED: Final = (
    c.OBJECT_TYPE, c.OBJECT_QMGR, c.BIND, c.OPEN_ID, c.GROUP_ID, c.VIA, c.SCOPE, c.PERSISTENT,
    c.MSG_LENGTH,
)  # fmt: skip
"""The optional columns that decide where a put goes, or whether it arrives."""


class Sender(NamedTuple):
    """One queue manager's part of a delivery.

    Attributes:
        first: the half hour of its first put, counted from 1970 in UTC.
        puts: the number of its puts in each half hour from `first` on.
        columns: the optional columns that its puts are expected to have.
        filled: for the other columns that some puts have, the number of those, as in `puts`.
    """

    first: int
    puts: Sequence[int]
    columns: Sequence[str]
    filled: Mapping[str, Sequence[int]]

    @classmethod
    def of(cls, by_half_hour: Mapping[int, int], columns: Iterable[str]) -> "Sender":
        """Build it from the numbers of the half hours that have puts."""
        half_hours = range(min(by_half_hour), max(by_half_hour) + 1)
        puts = [by_half_hour.get(half_hour, 0) for half_hour in half_hours]
        return cls(half_hours.start, puts, sorted(columns), {})


def senders_to_text(senders: Mapping[str, Sender]) -> str:
    return json.dumps(senders, separators=(",", ":"), sort_keys=True)


def senders_of(load: Row) -> dict[str, Sender]:
    return {qmgr: Sender(*cells) for qmgr, cells in json.loads(load[SENDERS]).items()}


def expected_columns(
    loads: Iterable[Row], start: datetime, qmgrs: Iterable[str]
) -> dict[str, Sequence[str]]:
    """Return each sender's `columns` in the last of a feed's loads that starts by some time."""
    wanted = set(qmgrs)
    expected: dict[str, Sequence[str]] = {}
    earlier = (load for load in loads if load[SINCE] <= start)
    for load in sorted(earlier, key=itemgetter(SINCE), reverse=True):
        senders = senders_of(load)
        expected |= {qmgr: senders[qmgr].columns for qmgr in wanted & senders.keys()}
        wanted -= senders.keys()
        if not wanted:
            break
    return expected


class FeedVolume(NamedTuple):
    """A feed's current puts.

    Attributes:
        puts: by sender, and by their hour since 1970 in the lake's time zone.
        delivered: the times that those numbers cover. They end when they were loaded.
    """

    puts: Mapping[str, Mapping[int, int]]
    delivered: TimeRanges

    def undelivered_days(self, zone: tzinfo) -> set[int]:
        """Return the local days since 1970 that lie wholly between the `delivered` times."""
        days: set[int] = set()
        for (_, end), (start, _) in pairwise(self.delivered.ranges):
            days.update(range(to_local(end - 1, zone) // DAY + 1, to_local(start, zone) // DAY))
        return days


def read_feed_volume(loads: Iterable[Row], since: datetime, zone: tzinfo) -> FeedVolume:
    """Combine a feed's rows of `loads` that end after some time. The newest one of a time holds."""
    finished = (load for load in loads if load[c.LOADED_AT] and load[UNTIL] > since)
    puts: dict[str, Counter[int]] = defaultdict(Counter)
    delivered = NEVER
    replaced = NEVER
    for load in sorted(finished, key=_last_change, reverse=True):
        period = TimeRanges.during(TimeSpan(load[SINCE], load[UNTIL]))
        current = period & ~replaced
        replaced |= period
        if load[UNLOADED_AT]:
            continue
        delivered |= current & TimeRanges.during(TimeSpan(None, load[c.LOADED_AT]))
        start = to_epoch_micros(load[SINCE])
        for qmgr, sender in senders_of(load).items():
            for half_hour, count in enumerate(sender.puts, sender.first):
                time = max(half_hour * HALF_HOUR, start)
                if count and any(first <= time < end for first, end in current.ranges):
                    puts[qmgr][to_local(time, zone) // HOUR] += count
    return FeedVolume(puts, delivered)


def _last_change(load: Row) -> datetime:
    time: datetime = load[UNLOADED_AT] or load[c.LOADED_AT]
    return time
