"""Date the traced calls for which MQ writes only a local time, to the second.

Only the calls that put or get a message have HighResTime. They have the local time too, so a trace
shows its own offset from UTC.

An event is one trace message, which has several calls. A `row` is the index of a call. A local time
is held as microseconds that are counted as if it were UTC, so subtracting the zone's offset gives
the real time. `Operations.written` has the UTC time at which MQ wrote each event.

Source: IBM MQ, "Variable parameters for application activity MQI operations".
"""

from bisect import bisect_left
from collections import defaultdict
from collections.abc import Mapping, Sequence
from datetime import UTC, tzinfo
from functools import lru_cache
from typing import Any, Final, NamedTuple

from clwl_spark.mq.traffic.activity import Operations
from clwl_spark.mq.traffic.records import RecordError, parse_local_time
from clwl_spark.tables.timestamps import SECOND, to_epoch_micros

_ZONE_UNIT: Final = 15 * 60 * SECOND
_LARGEST_OFFSET: Final = 14 * 3600 * SECOND
_LONGEST_DELAY: Final = 120 * SECOND


class _KnownOffset(NamedTuple):
    """The offset from UTC that a queue manager had at a local time. Both are in microseconds."""

    local: int
    offset: int


class TraceClock:
    """Converts the local times of a trace's calls to microseconds in UTC."""

    def __init__(
        self,
        operations: Operations,
        fields: Mapping[str, Sequence[Any]],
        exact_times: Mapping[int, int],
        zone: tzinfo | None,
    ) -> None:
        """Learn the offset from UTC of each event, from the calls that have both kinds of time.

        `fields` has the values of each field, by row. `exact_times` maps the row of one call in
        each event to its UTC time. `zone` is the user's --time-zone, if any.
        """
        self._operations = operations
        self._fields = fields
        self._zone = zone
        self._event_offsets: dict[int, int] = {}
        self._qmgr_offsets: dict[str, list[_KnownOffset]] = defaultdict(list)
        for row, exact in exact_times.items():
            local = self._read(row, UTC)
            offset = _zone_offset(local, exact)
            if local is not None and offset is not None:
                event = fields["event"][row]
                self._event_offsets[event] = offset
                qmgr = operations.events[event].qmgr
                self._qmgr_offsets[qmgr].append(_KnownOffset(local, offset))
        for offsets in self._qmgr_offsets.values():
            offsets.sort()

    def time_of(self, row: int) -> int | None:
        """Return a call's time; None if it is invalid, or nothing shows its zone."""
        event = self._fields["event"][row]
        local = self._read(row, UTC)
        if local is None:
            return None

        # The evidence, best first: a put in the same event, the event's own message, the user's
        # zone, the nearest put of the queue manager, and when the message was written.
        if event in self._event_offsets:
            return local - self._event_offsets[event]
        offset = self._offset_of_message(event)
        if offset is None and self._zone:
            return self._read(row, self._zone)
        if offset is None:
            offset = self._nearest_offset(self._operations.events[event].qmgr, local)
        if offset is None and event in self._operations.written:
            offset = _zone_offset(local, self._operations.written[event].epoch * SECOND)
        return None if offset is None else local - offset

    def _read(self, row: int, zone: tzinfo) -> int | None:
        """Return a call's date and time of day, read in a zone; None if they are invalid."""
        date = str(self._fields["operationdate"][row])
        time = str(self._fields["operationtime"][row])
        return _microseconds(date, time, zone)

    def _offset_of_message(self, event: int) -> int | None:
        """Return the offset from UTC that an event's own timestamps show; None if unknown."""
        written = self._operations.written.get(event)
        if written is None:
            return None
        # MQ writes an event at the end of its trace interval. `written` has that moment twice: as
        # the interval's end in local time (`date` and `time`), and in UTC (`epoch`).
        interval_end = _microseconds(written.date, written.time, UTC)
        return _zone_offset(interval_end, written.epoch * SECOND)

    def _nearest_offset(self, qmgr: str, local: int) -> int | None:
        """Return the offset of the queue manager's put that is nearest to a local time.

        One offset for the whole trace would be wrong if summer time begins or ends in it.
        """
        offsets = self._qmgr_offsets[qmgr]
        if not offsets:
            return None
        after = bisect_left(offsets, (local,))
        neighbours = offsets[max(after - 1, 0) : after + 1]
        nearest = min(neighbours, key=lambda known: abs(known.local - local))
        return nearest.offset


def _zone_offset(local: int | None, exact: int) -> int | None:
    """Infer a zone's offset from a local time and a UTC time of about the same moment.

    All are in microseconds. The result is None unless the difference is within two minutes of a
    possible offset, which is a multiple of 15 minutes.
    """
    if local is None:
        return None
    offset = round((local - exact) / _ZONE_UNIT) * _ZONE_UNIT
    fits = abs(offset) <= _LARGEST_OFFSET and abs(local - exact - offset) <= _LONGEST_DELAY
    return offset if fits else None


@lru_cache(4096)
def _microseconds(date: str, time: str, zone: tzinfo) -> int | None:
    """Return a date and time in a zone as microseconds since 1970; None if they are invalid."""
    try:
        return to_epoch_micros(parse_local_time(date, time).when.replace(tzinfo=zone))
    except (RecordError, OverflowError):
        return None
