"""Date the differences between two captures by ALTDATE and ALTTIME. Source: SEMANTICS S6.

ALTTIME is a local time whose zone may be unknown, so a change has a `Window` of possible times.
"""

from collections.abc import Callable, Iterator, Sequence
from datetime import UTC, datetime, timedelta, timezone
from functools import cached_property
from operator import itemgetter
from typing import Final

from clwl_spark.lakehouse.events.changes import NEW_ROWS, is_own_row
from clwl_spark.lakehouse.events.differences import CapturePair, Difference, group_rows
from clwl_spark.lakehouse.events.gaps import Gap, GapKind
from clwl_spark.lakehouse.events.placing import Placing, Window
from clwl_spark.lakehouse.stored_snapshots.clocks import Zones, zones_of
from clwl_spark.lakehouse.stored_snapshots.fact_times import FactTimes
from clwl_spark.rows import Row
from clwl_spark.tables import CLUSTER_CHANNELS, DEFINITIONS, QUEUES
from clwl_spark.tables import columns as c
from clwl_spark.tables.loading import AT

_LONGEST_CAPTURE: Final = timedelta(hours=1)
"""An object can change after its own dump, and before the last dump starts the snapshot."""
_LARGEST_OFFSET: Final = timedelta(hours=14)
_SAME_CHANGE: Final = timedelta(minutes=1)


class Alterations:
    """Dates the changes between two captures, which start at `start` and `end`.

    `times` has the `FactTimes` of both captures, which include their time zones. `last_seen`
    returns when a queue manager's rows of a table were captured, which is before `start` if the
    first snapshot has only a newer status.
    """

    def __init__(
        self,
        pair: CapturePair,
        start: datetime,
        end: datetime,
        times: tuple[FactTimes, FactTimes],
        last_seen: Callable[[str, str], datetime | None],
    ) -> None:
        self._last_seen = last_seen
        self._pair = pair
        self._start = start
        self._end = end
        self._times_before, self._times_after = times

    def find(self, recorded: Sequence[Row]) -> tuple[list[Row], list[Gap]]:
        """Return an event for each change that can be dated, and the gaps that remain.

        A change gets no event if one of the `recorded` configuration events already reports it.
        """
        identity = itemgetter(c.QMGR, c.OBJECT_TYPE, c.OBJECT_NAME)
        last_event = {identity(event): event[AT] for event in recorded}
        # A queue manager that the first capture lacks joined when it got its CLUSRCVR.
        joined = {
            difference.qmgr: self._window_of(difference)
            for difference in self._pair.differences
            if difference.table == CLUSTER_CHANNELS.name
            and not self._pair.before.is_ingested(difference.qmgr)
        }

        reported = {}
        windows = {}
        gaps = []
        for difference in self._pair.differences:
            window = self._window_of(difference)
            # A new member brings the objects that it had before it joined.
            if difference.can_be_dated and not (window or difference.old):
                window = joined.get(difference.qmgr)
            reported_at = last_event.get(difference.identity)
            # If the event is before the window, the object was altered again, which needs a date.
            if reported_at and not (window and reported_at < window.earliest - _SAME_CHANGE):
                reported[difference] = reported_at
            elif window:
                windows[difference] = window
            else:
                gaps.append(self._undated_gap(difference))

        # Choose a time in each window that invents no harm. A change that gets none applies only
        # with the next capture.
        placed = Placing(self._pair).place(windows, reported, self._end)
        for difference, window in windows.items():
            gaps += self._open_times(difference, window, placed.get(difference, self._end))
        return [_as_event(difference, time) for difference, time in placed.items()], gaps

    def _open_times(
        self, difference: Difference, window: Window, applied_at: datetime
    ) -> Iterator[Gap]:
        """Yield the gaps in which a change may have happened, but the timeline lacks it.

        `applied_at` is when the timeline applies it. There are up to two gaps. Within the window,
        the unknown time zone leaves open whether it has happened. After the window, it has
        certainly happened, but was postponed.
        """
        # The changes of one minute apply together, so they are also in doubt together.
        earliest, latest, applied = (
            max(time.replace(second=0, microsecond=0), self._start)
            for time in (window.earliest, window.latest, applied_at)
        )
        subject = (difference.qmgr, difference.label)
        is_postponed = latest < applied
        if earliest < min(latest, applied):
            # The first gap ends with the window, or earlier if the change is applied within it.
            until = latest if is_postponed else applied_at
            yield Gap(GapKind.UNKNOWN_ZONE, earliest, until, *subject)
        if is_postponed:
            yield Gap(GapKind.POSTPONED_CHANGE, latest, applied_at, *subject)

    def _undated_gap(self, difference: Difference) -> Gap:
        """Return the gap for a change whose time is unknown. It lasts until the next capture."""
        last_seen = self._last_seen(difference.table, difference.qmgr) or self._start
        since = last_seen if last_seen < self._start - _LONGEST_CAPTURE else self._start
        period_and_subject = (since, self._end, difference.qmgr, difference.label)
        # Puts to a deleted queue fail from some unknown time on. `hop_name` lets the doubt find the
        # hops to that queue.
        if self._was_last_instance(difference):
            return Gap(GapKind.DELETED_QUEUE, *period_and_subject, hop_name=difference.name)
        return Gap(GapKind.UNDATED_CHANGE, *period_and_subject)

    def _window_of(self, difference: Difference) -> Window | None:
        """Return when an object can have changed; None if its ALTDATE does not show that."""
        # Some objects, such as CHLAUTH rules and authority records, change only with the next
        # capture.
        if not difference.can_be_dated:
            return None
        old = list(filter(is_own_row, difference.old))
        new = list(filter(is_own_row, difference.new))
        if _last_altered(old) != _last_altered(new):
            return self._within_period(difference.qmgr, _last_altered(new))
        if new and {row.get(c.CLUSTER) for row in old} != {row.get(c.CLUSTER) for row in new}:
            # A namelist changes an object's clusters without altering the object.
            altered = _last_altered(self._namelists[difference.qmgr])
            return self._within_period(difference.qmgr, altered)
        return None

    def _within_period(self, qmgr: str, altered: str) -> Window | None:
        """Return the window in which a local "ALTDATE ALTTIME" can lie, cut to the period.

        The result is None if the text is not a time, or if that time is outside the period.
        """
        times = possible_times(altered, self._zones(qmgr))
        # A change can be a little earlier than the start, and still be missing from its queue
        # manager's dump.
        tolerance = _LONGEST_CAPTURE
        if self._times_before.time_zone != self._times_after.time_zone:
            tolerance += _LARGEST_OFFSET  # The start itself was read in another zone.
        if not times or max(times) < self._start - tolerance or min(times) >= self._end:
            return None
        return Window(
            earliest=self._clamped(min(times)),
            likeliest=self._clamped(times[0]),
            latest=self._clamped(max(times)),
        )

    def _clamped(self, time: datetime) -> datetime:
        """Move a time into the period, if it is outside."""
        return min(max(time, self._start), self._end)

    def _zones(self, qmgr: str) -> Zones:
        """Return the time zones that a queue manager's ALTTIME can be in, the likeliest first."""
        before = zones_of(self._times_before.zones or {}, qmgr)
        after = zones_of(self._times_after.zones or {}, qmgr)
        # Normally the next capture's zones apply. But if both captures only show a fixed offset
        # from UTC (a `timezone`), the clocks may have changed in between, so either offset is
        # possible. That holds only if the user stated the same `time_zone` for both, or none.
        are_offsets = all(zones and isinstance(zones[0], timezone) for zones in (before, after))
        is_same_setting = self._times_before.time_zone == self._times_after.time_zone
        return (*after, *before) if are_offsets and is_same_setting else after

    @cached_property
    def _namelists(self) -> dict[str, list[Row]]:
        """The namelists of the next capture, by queue manager."""
        snapshot = self._pair.after.snapshot
        rows = snapshot.select(DEFINITIONS.name, lambda col: col(c.KIND) == "namelist")
        return group_rows(rows, c.QMGR)

    def _was_last_instance(self, difference: Difference) -> bool:
        """Return whether a change deletes a queue, and no cluster queue of that name is left.

        Puts to that name then fail, instead of going to another instance.
        """
        if difference.table != QUEUES.name or not difference.is_deletion:
            return False
        others = self._pair.after.snapshot.lookup(QUEUES, c.QUEUE, [difference.name])
        return not any(row[c.CLUSTER] for row in others)


def possible_times(altered: str, zones: Zones) -> list[datetime]:
    """Return the UTC times that "ALTDATE ALTTIME" can stand for, the likeliest first."""
    date, _, clock = altered.partition(" ")
    try:
        local = datetime.fromisoformat(f"{date}T{clock.replace('.', ':')}")
        # When daylight saving time ends, one hour occurs twice.
        return [
            local.replace(tzinfo=zone, fold=fold).astimezone(UTC)
            for zone in zones
            for fold in (0, 1)
        ]
    except (ValueError, OverflowError):
        return []


def _last_altered(rows: Sequence[Row]) -> str:
    """Return the latest "ALTDATE ALTTIME" of some rows; blank if they have none."""
    return max((row[c.ALTERED] or "" for row in rows), default="")


def _as_event(difference: Difference, time: datetime) -> Row:
    """Return a configuration event that gives an object its rows of the next capture."""
    qmgr, kind, name = difference.identity
    event = {AT: time, c.QMGR: qmgr, c.OBJECT_TYPE: kind, c.OBJECT_NAME: name}
    # With NEW_ROWS, an event replaces whole rows instead of setting attributes.
    return event | {c.TABLE: difference.table, NEW_ROWS: difference.altered_rows}
