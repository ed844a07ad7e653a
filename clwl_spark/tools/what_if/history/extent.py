"""Decide when a change applies, and which puts and snapshots a period's result depends on."""

from contextlib import suppress
from dataclasses import dataclass, replace
from datetime import timedelta, tzinfo
from typing import Final

import pyarrow.compute as pc
from pyspark.sql import Column
from pyspark.sql import functions as F

from clwl_spark.errors import UsageError
from clwl_spark.lakehouse.backlogs.channels import captured_backlogs
from clwl_spark.lakehouse.backlogs.progress import outdated_waits, unsettled_waits
from clwl_spark.lakehouse.route.hops.coverage import hops_missing_from
from clwl_spark.lakehouse.runs.intake.pending import count_backlog
from clwl_spark.lakehouse.store.lake import Lake
from clwl_spark.lakehouse.store.time_ranges import END, TimeRanges
from clwl_spark.lakehouse.store.zone import lake_zone
from clwl_spark.mq.vocabulary import DAILY_HOPS
from clwl_spark.settings import parse_duration
from clwl_spark.snapshots.catalog import SnapshotHead, snapshot_catalog
from clwl_spark.tables import HOPS, RUNS
from clwl_spark.tables import columns as c
from clwl_spark.tables.backlogs import LEFT_AT
from clwl_spark.tables.counts import FIRST_PUT
from clwl_spark.tables.days import from_local, round_down, to_local
from clwl_spark.tables.runs import NEWEST_PUT_TIME
from clwl_spark.tables.timestamps import DAY, FIRST, to_epoch_micros
from clwl_spark.time_options import ALL_TIME, TimeOption, micros_before

EARLIER: Final = "earlier"
WITHIN: Final = "within"
LATER: Final = "later"


@dataclass(frozen=True, slots=True)
class Extent:
    """The times of a replay.

    Attributes:
        period: the puts that are counted.
        replayed: those, and the puts that share their queues or routing state.
        changed: when the change applies.
    """

    period: TimeRanges
    replayed: TimeRanges
    changed: TimeRanges
    snapshots: list[SnapshotHead]

    @property
    def measured(self) -> TimeRanges:
        """The times whose backlogs are reported: the period, and all of a temporary change."""
        return self.period | self.changed if self.changed.end < END else self.period

    @property
    def part(self) -> Column:
        """Whether a message was put EARLIER than the period, WITHIN it or LATER."""
        is_earlier = F.unix_micros(c.PUT_TIME) < self.period.start
        return F.when(self.period.condition, WITHIN).when(is_earlier, EARLIER).otherwise(LATER)


def change_times(
    lake: Lake, first_put: int, last_put: int, start: TimeOption | None, end: TimeOption | None
) -> TimeRanges:
    """Parse --start and --end. A time of day is on the period's last day, or follows --start.

    Without --start, the change applies from the start of the period or, if that is later, of the
    snapshot in force at the first put. Without --end, it never ends.

    Raises:
        UsageError: they are invalid, or outside the days of the period's puts.
    """
    zone = lake_zone(lake)
    next_midnight = from_local((to_local(last_put, zone) // DAY + 1) * DAY, zone)
    days = TimeRanges.of([(max(round_down(first_put, DAY, zone), FIRST), next_midnight)])
    days &= TimeRanges.during(lake.span)
    # A change need not fit a snapshot that was replaced before the first put.
    starts = [ref.valid_from for ref in snapshot_catalog(lake).refs if ref.valid_from <= first_put]
    since = max([TimeRanges.during(lake.span).start, *starts])
    # A time of day in --end means its last occurrence before `anchor`.
    if start is not None:
        since = micros_before("--start", start, days.end - 1, zone)
        anchor = since + DAY
    else:
        anchor = next_midnight
    until = (
        END if end is None else _parse_end(end, since if start is not None else None, anchor, zone)
    )
    if start is not None and until <= since:
        raise UsageError("--end is not later than --start")
    times = TimeRanges.of([(since, until)])
    if not times & days:
        raise UsageError(
            f"the change does not apply to the period's puts, which are {days.hull.text}. Check "
            "--start and --end"
        )
    return times


def _parse_end(end: TimeOption, start: int | None, anchor: int, zone: tzinfo) -> int:
    """Parse --end. After --start, a duration such as 4h is how long the change lasts."""
    if start is not None and isinstance(end, str):
        with suppress(UsageError, OverflowError):
            return min(start + parse_duration(end) // timedelta(microseconds=1), END)
    return micros_before("--end", end, anchor, zone)


def find_extent(lake: Lake, first_put: int, last_put: int, changed: TimeRanges) -> Extent:
    """Find the puts and snapshots that must be replayed to decide how a period's messages end.

    The replay starts at a midnight when no message was waiting. It ends when the period's last
    waiting message has left, or never if that is unknown. It uses the snapshots from the last
    capture before its start to the first capture from its end on. `changed` is when the change
    applies.
    """
    period = TimeRanges.during(lake.span)
    lake = replace(lake, span=ALL_TIME)
    catalog = snapshot_catalog(lake)
    known_until = _waits_known_until(lake)
    since = _quiet_midnight(lake, min(first_put, changed.start, known_until))

    until = END
    if last_put < known_until and period.end < END:
        # By then the period is over, its waiting messages have left, and a temporary change has
        # ended.
        last_release = pc.max(unsettled_waits(lake, last_put, period.end)[LEFT_AT]).as_py()
        change_end = changed.end if changed.end < END else FIRST
        until = max(period.end, last_release or FIRST, change_end)

    # Only a snapshot that is derived from events has `changed_tables`.
    captures = [head.valid_from or 0 for head in catalog.valid if head.changed_tables is None]
    # The previous day's snapshots can have resets that a saved routing state has not seen yet.
    first = max((time for time in captures if time < since), default=FIRST)
    last = min((time for time in captures if time >= until), default=END)
    # These captures show a channel that is down with unsent messages.
    stuck = {row[c.SNAPSHOT_ID] for row in captured_backlogs(lake, catalog, until - 1)}
    # A captured backlog consists of the last puts before the capture. To identify those, the replay
    # must run up to it.
    if catalog.in_force(last) in stuck:
        until = last
    snapshots = [head for head in catalog.valid if first <= (head.valid_from or 0) <= last]
    return Extent(period, TimeRanges.of([(since, until)]), changed, snapshots)


def _waits_known_until(lake: Lake) -> int:
    """Return the put time up to which a lake's stored waits are complete and up to date."""
    if not lake.exists(HOPS.name):
        return FIRST
    times = [
        hops_missing_from(lake, DAILY_HOPS),
        *(outdated.start for outdated in outdated_waits(lake)),
    ]
    # Some messages may not be routed yet, so nothing is known after the newest routed put.
    if count_backlog(lake) != 0:
        newest = pc.max(lake.in_memory(RUNS.name, names=[NEWEST_PUT_TIME])[0]).as_py()
        times.append(to_epoch_micros(newest) if newest else FIRST)
    return min(times)


def _quiet_midnight(lake: Lake, time: int) -> int:
    """Return the latest midnight, up to a time, at which no message was waiting.

    A replay can start there, because routing states are saved at midnight.
    """
    midnight = _midnight(time)
    while midnight > FIRST:
        waits = unsettled_waits(lake, midnight, put_before=midnight)
        if not waits.num_rows:
            break
        # Go back to the day on which the oldest of the waiting messages was put, and check again.
        midnight = _midnight(pc.min(waits[FIRST_PUT]).as_py())
    return midnight


def _midnight(time: int) -> int:
    return max(time // DAY * DAY, FIRST)
