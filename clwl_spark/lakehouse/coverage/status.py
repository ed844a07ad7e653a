"""The periods that each sender's channel status covers. Source: SEMANTICS S11.

A *poll* is one queue manager's status at one time. It covers until that queue manager's next poll,
unless its rows stop. A queue manager that was never polled has neither periods nor holes.
"""

import json
from bisect import bisect_left, bisect_right
from collections import defaultdict
from collections.abc import Iterator, Mapping, Sequence
from datetime import datetime, timedelta
from functools import cached_property
from itertools import pairwise
from operator import itemgetter
from statistics import median_low
from typing import Final

import numpy as np
import pyarrow.compute as pc
from numpy.lib.stride_tricks import sliding_window_view

from clwl_spark.lakehouse.context import Context
from clwl_spark.lakehouse.coverage.captures import (
    Capture,
    captured_tables,
    missed_export,
    newest_put,
    pauses_between,
    valid_captures,
)
from clwl_spark.lakehouse.coverage.definitions import table_exports
from clwl_spark.lakehouse.coverage.periods import Hole, HoleKind, SourceKind, SourcePeriod
from clwl_spark.lakehouse.ingest.table_states import Absence
from clwl_spark.lakehouse.store.lake import Lake
from clwl_spark.lakehouse.stored_snapshots.capture_log import CaptureState
from clwl_spark.rows import Row
from clwl_spark.settings import Settings
from clwl_spark.snapshots.default_view import LAST_KNOWN_STATUS
from clwl_spark.tables import CAPTURE_LOG, CAPTURES, STATUS_TABLES
from clwl_spark.tables import columns as c
from clwl_spark.tables.timestamps import format_timestamp

_INCOMPLETE: Final = [state.value for state in CaptureState if state != CaptureState.COMPLETE]
_RECENT_POLLS: Final = 8
"""How many polls show how often a sender is polled."""
_POLLS_OF_A_ROUTINE: Final = 3
_SLACK: Final = 1.5
"""A pause can be this many times longer or shorter than another, and still be the same rhythm."""
_STEADY: Final = 1.25
"""A pause of at most this many times the shortest recent one needs no closer look."""
_SCHEDULE: Final = timedelta(days=8)
"""The pauses of this time show a schedule, including its nights and its weekend."""
_SUPPLY: Final = (
    "Supply it and run the job again. In a table, give an idle channel the status INACTIVE"
)
_REMEDY_OF_CAPTURES: Final = (
    f"{_SUPPLY}. If you capture the status only now and then, or only of channels in trouble, add "
    "`--set status_lists_only_trouble=true` to every job"
)
# With that setting, another sender's change would end an outage in a log of changes.
_REMEDY_OF_HISTORIES: Final = (
    f"{_SUPPLY}. If the table has a row only when a status changes, add a column with the time of "
    "that channel's next row, and pass `--topology-map channel_status.valid_to=COLUMN`. If each "
    "poll lists all channels in trouble and no others, add `--set status_lists_only_trouble=true` "
    "to every job"
)


def status_periods(context: Context) -> Iterator[SourcePeriod]:
    """Yield the periods and holes of each queue manager that has ever had a status."""
    lake = context.lake
    captures = valid_captures(lake)
    if not captures:
        return
    rows_by_snapshot = captured_tables(lake, STATUS_TABLES)
    histories = {
        name: rows
        for name, rows in rows_by_snapshot.items()
        if any(row["fingerprint"] for row in rows)
    }
    whole = [capture for capture in captures if capture.snapshot_id not in histories]
    periods = {*_periods_of_whole_captures(context, whole, rows_by_snapshot)}
    if histories:
        last_put = newest_put(lake)
        export_times = [sorted(times) for times in table_exports(lake, captures).values()]
        for table in STATUS_TABLES:
            history = _History(table, captures, histories)
            periods.update(history.periods(context.settings, last_put, export_times))
    yield from periods


def _hole(
    qmgr: str, last_poll: datetime, since: datetime, until: datetime | None, remedy: str
) -> SourcePeriod:
    reason = f"the channel status of {qmgr} stops after {format_timestamp(last_poll, 'seconds')}"
    hole = Hole(HoleKind.STATUS_GAP, reason, remedy)
    return SourcePeriod(SourceKind.STATUS, qmgr, since, until, hole)


def _periods_of_whole_captures(
    context: Context, captures: Sequence[Capture], rows_by_snapshot: Mapping[str, Sequence[Row]]
) -> Iterator[SourcePeriod]:
    """Yield the periods from the captures that have all their status, such as those of dumps."""
    polled = _polled_qmgrs(context.lake, [capture.snapshot_id for capture in captures])
    if not polled:
        return
    log = context.lake.in_memory(CAPTURE_LOG.name, "state", _INCOMPLETE).to_pylist()
    incomplete = {(row[c.SNAPSHOT_ID], row[c.QMGR]): row["captured_at"] for row in log}
    last_polls: dict[str, datetime] = {}
    # A sender's period is yielded only when it ends, so that healthy nights add none.
    covered_since: dict[str, datetime] = {}
    end = None
    for capture in captures:
        rows = rows_by_snapshot.get(capture.snapshot_id, ())
        renewed = polled[capture.snapshot_id] - _senders_of_older_tables(rows)
        last_polls |= dict.fromkeys(renewed, capture.since)
        is_absence_stated = context.settings.status_lists_only_trouble or any(
            row["absence"] != Absence.UNKNOWN for row in rows
        )
        covered = set(last_polls) if is_absence_stated else renewed
        for qmgr in covered_since.keys() - (covered if end == capture.since else set()):
            yield SourcePeriod(SourceKind.STATUS, qmgr, covered_since.pop(qmgr), end)
        covered_since = dict.fromkeys(covered, capture.since) | covered_since
        end = capture.until
        for qmgr in last_polls.keys() - covered:
            # One that was not captured has a hole in its definitions, or the user's decision.
            if (capture.snapshot_id, qmgr) not in incomplete:
                last_poll = last_polls[qmgr]
                yield _hole(qmgr, last_poll, capture.since, capture.until, _REMEDY_OF_CAPTURES)
            elif incomplete[capture.snapshot_id, qmgr] is None:  # It is retired.
                del last_polls[qmgr]
    for qmgr, since in covered_since.items():
        yield SourcePeriod(SourceKind.STATUS, qmgr, since, end)


def _senders_of_older_tables(rows: Sequence[Row]) -> set[str]:
    """Return the senders that keep an older status, by a snapshot's rows of `table_captures`."""
    newest = {row[c.TABLE]: row for row in sorted(rows, key=itemgetter("captured_at"))}
    older = (row for row in rows if row is not newest[row[c.TABLE]])
    return {qmgr for row in older for qmgr in json.loads(row["parts"])}


def _polled_qmgrs(lake: Lake, snapshot_ids: Sequence[str]) -> defaultdict[str, set[str]]:
    """Return, by snapshot, the queue managers that show a status, or that they have none."""
    polled = defaultdict(set)
    keys = [c.SNAPSHOT_ID, c.QMGR]
    for table in (*STATUS_TABLES, CAPTURES.name) if snapshot_ids else ():
        if table == CAPTURES.name:
            names = [*keys, c.SUBJECT, c.WHOLE]
            is_poll = (pc.field(c.SUBJECT) == "CHSTATUS") & pc.field(c.WHOLE)
        else:
            names = [*keys, c.SOURCE]
            is_poll = ~pc.field(c.SOURCE).isin([LAST_KNOWN_STATUS])
        rows = lake.in_memory(table, c.SNAPSHOT_ID, snapshot_ids, names=names).filter(is_poll)
        for row in rows.group_by(keys).aggregate([]).to_pylist():
            polled[row[c.SNAPSHOT_ID]].add(row[c.QMGR])
    return polled


class _History:
    """The polls of a status table with a time column, as far as snapshots have recorded them.

    Equal polls are recorded about once an hour, so a shorter pause does not show.
    """

    def __init__(
        self, table: str, captures: Sequence[Capture], histories: Mapping[str, Sequence[Row]]
    ) -> None:
        self._polls: dict[str, list[datetime]] = defaultdict(list)
        # After these polls, a lack of rows means that there is no trouble.
        self._needs_no_next: set[tuple[str, datetime]] = set()
        self._digests: dict[str, list[str | None]] = defaultdict(list)
        self._end: datetime | None = None
        for capture in captures:
            rows = [row for row in histories.get(capture.snapshot_id, ()) if row[c.TABLE] == table]
            for row in sorted(rows, key=itemgetter("captured_at")):
                self._end = capture.until
                if not row["is_carried"] or not self._polls:
                    self._add(row)

    def _add(self, row: Row) -> None:
        time = row["captured_at"]
        qmgrs = json.loads(row["parts"])
        is_whole = row["absence"] != Absence.UNKNOWN or not qmgrs
        for qmgr in {*qmgrs, *self._polls} if is_whole else qmgrs:
            polls = self._polls[qmgr]
            if not polls or polls[-1] < time:
                polls.append(time)
                self._digests[qmgr].append(qmgrs.get(qmgr))
            if is_whole:
                self._needs_no_next.add((qmgr, time))

    @cached_property
    def _repeats(self) -> list[tuple[datetime, datetime]]:
        """Each poll of any sender with that sender's previous one, in order."""
        pairs = (pair for polls in self._polls.values() for pair in pairwise(polls))
        return sorted({(later, earlier) for earlier, later in pairs})

    def periods(
        self, settings: Settings, last_put: datetime | None, exports: Sequence[Sequence[datetime]]
    ) -> Iterator[SourcePeriod]:
        """Yield each sender's covered periods, and the holes between them.

        `exports` has the times of each table of definitions.
        """
        for qmgr, polls in self._polls.items():
            since = polls[0]
            for position in _after_which_late(polls):
                poll = polls[position]
                if settings.status_lists_only_trouble or (qmgr, poll) in self._needs_no_next:
                    continue
                until = polls[position + 1] if position + 1 < len(polls) else self._end
                passed_over = self._passed_over(polls, position, until)
                digests = self._digests[qmgr]
                overdue = _overdue(polls, digests, position, until or last_put, settings)
                left_out = _left_out(polls, position, until, exports)
                start = min(filter(None, (passed_over, overdue, left_out)), default=None)
                if start:
                    yield SourcePeriod(SourceKind.STATUS, qmgr, since, start)
                    yield _hole(qmgr, poll, start, until, _REMEDY_OF_HISTORIES)
                    if not until:
                        break
                    since = until
            else:
                if since != self._end:
                    yield SourcePeriod(SourceKind.STATUS, qmgr, since, self._end)

    def _passed_over(
        self, polls: Sequence[datetime], position: int, until: datetime | None
    ) -> datetime | None:
        """Return when the other senders' polls show that a sender has missed its turn, if they do.

        Its poll at `position` is followed by the next at `until`.
        """
        poll = polls[position]
        usual = usual_pause(polls, position)
        if until and usual and until - poll <= usual * _SLACK:
            return None
        first = bisect_right(self._repeats, poll, key=itemgetter(0))
        for index in range(first, len(self._repeats)):
            time, previous = self._repeats[index]
            if until and time >= until:
                break
            # Another sender has had a whole round since. That proves nothing if it is polled more
            # often, or if the two have only changed their order.
            is_due = not usual or time - previous >= usual / _SLACK or time - poll > usual * _SLACK
            is_only_later = until and until - time <= (time - previous) / 2
            if previous >= poll and is_due and not is_only_later:
                return min(time, poll + usual) if usual and time - poll > usual * _SLACK else time
        return None


def _after_which_late(polls: Sequence[datetime]) -> list[int]:
    """Return the positions of the polls that a hole can follow.

    Those are the first ones, the last, and any whose pause is well above the shortest recent one.
    A steady sender so needs no search, however long its history is.
    """
    pauses = np.diff([poll.timestamp() for poll in polls])
    if len(pauses) <= _RECENT_POLLS:
        return list(range(len(polls)))
    shortest = sliding_window_view(pauses[:-1], _RECENT_POLLS).min(axis=1)
    late = np.flatnonzero(pauses[_RECENT_POLLS:] > shortest * _STEADY) + _RECENT_POLLS
    return [*range(_RECENT_POLLS), *late.tolist(), len(pauses)]


def _left_out(
    polls: Sequence[datetime],
    position: int,
    until: datetime | None,
    exports: Sequence[Sequence[datetime]],
) -> datetime | None:
    """Return the first export of definitions without a poll, if each recent one had a poll."""
    recent = polls[max(position + 1 - _RECENT_POLLS, 0) : position + 1]
    if len(recent) < _POLLS_OF_A_ROUTINE:
        return None
    for times in exports:
        missed = missed_export(recent, times)
        # A poll that is only somewhat late still belongs to that export.
        if missed and not (until and until - missed <= (missed - recent[-1]) / 2):
            return missed
    return None


def usual_pause(polls: Sequence[datetime], position: int) -> timedelta | None:
    """Return a sender's usual pause before a poll, or else after its next one."""
    before = polls[max(position - _RECENT_POLLS, 0) : position + 1]
    nearby = before if position else polls[1 : 1 + _RECENT_POLLS]
    pauses = pauses_between(nearby)
    return median_low(pauses) if pauses else None


def _overdue(
    polls: Sequence[datetime],
    digests: Sequence[str | None],
    position: int,
    until: datetime | None,
    settings: Settings,
) -> datetime | None:
    """Return when the poll after one at `position` was due, if that is before `until`.

    This finds a collector that has stopped altogether, which no other sender's polls can show.
    """
    poll = polls[position]
    if not until or position + 1 < _POLLS_OF_A_ROUTINE:
        return None
    # No poll is overdue before twice the last pause, which saves the search below.
    if until - poll <= 2 * (poll - polls[position - 1]):
        return None
    first = min(bisect_left(polls, poll - _SCHEDULE), max(position - _RECENT_POLLS, 0))
    pauses = pauses_between(polls[first : position + 1])
    # A table that gets rows only when a status changes has no schedule. Counts can change with
    # every poll, so an even rhythm shows one too.
    has_repeat = any(old == new for old, new in pairwise(digests[first : position + 1]))
    recent = pauses[1 - _RECENT_POLLS :]
    is_even = len(recent) == _RECENT_POLLS - 1 and max(recent) <= 2 * median_low(recent)
    if not (has_repeat or is_even):
        return None
    allowed = 2 * max(pauses)
    # A few polls show no schedule yet, and a daily one may pause for the weekend.
    if len(pauses) < _RECENT_POLLS - 1 or min(pauses) >= settings.max_dump_lag:
        allowed = max(allowed, settings.max_dump_age)
    return poll + allowed if poll + allowed < until else None
