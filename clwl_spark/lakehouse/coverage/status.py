"""The periods that each sender's channel status covers. Source: SEMANTICS S11.

A *poll* is one queue manager's status at one time. It covers until that queue manager's next poll,
unless its rows stop. A queue manager that was never polled has neither periods nor holes.
"""

import json
from collections import defaultdict
from collections.abc import Iterable, Iterator, Mapping, Sequence
from datetime import datetime
from functools import cache, partial
from itertools import chain
from operator import attrgetter, itemgetter
from typing import Final

import pyarrow.compute as pc

from clwl_spark.lakehouse.backlogs.channels import DOWN
from clwl_spark.lakehouse.context import Context
from clwl_spark.lakehouse.coverage.captures import (
    Capture,
    captured_tables,
    newest_put,
    valid_captures,
)
from clwl_spark.lakehouse.coverage.cut_polls import ChannelsDown, Poll, cut_poll_holes
from clwl_spark.lakehouse.coverage.definitions import table_exports
from clwl_spark.lakehouse.coverage.pauses import (
    RECENT,
    Deliveries,
    as_times,
    overdue_pauses,
    rounds_of,
)
from clwl_spark.lakehouse.coverage.periods import Hole, HoleKind, SourceKind, SourcePeriod, times_of
from clwl_spark.lakehouse.coverage.status_files import overdue_saves
from clwl_spark.lakehouse.ingest.table_states import Absence
from clwl_spark.lakehouse.store.lake import Lake
from clwl_spark.lakehouse.store.time_ranges import END
from clwl_spark.lakehouse.stored_snapshots.capture_log import CaptureState
from clwl_spark.lakehouse.stored_snapshots.saves import read_saves
from clwl_spark.rows import Row, group_by
from clwl_spark.snapshots.default_view import LAST_KNOWN_STATUS
from clwl_spark.snapshots.table_source import column_tuples
from clwl_spark.tables import CAPTURE_LOG, CAPTURES, STATUS_TABLES
from clwl_spark.tables import columns as c
from clwl_spark.tables.timestamps import format_timestamp

_INCOMPLETE: Final = [state.value for state in CaptureState if state != CaptureState.COMPLETE]
_SUPPLY: Final = (
    "Supply it and run the job again. In a table, give an idle channel the status INACTIVE"
)
_REMEDY_OF_CAPTURES: Final = (
    f"{_SUPPLY}. If you capture the status only now and then, or only of channels in trouble, add "
    "`--set status_lists_only_trouble=true` to every job"
)
_REMEDY_OF_FILES: Final = (
    "Supply the missing files of DISPLAY CHSTATUS and run the job again. If such a pause is "
    "normal, or you now save the status less often, state the longest pause in the setting "
    "max_status_age"
)
_REMEDY_OF_HISTORIES: Final = (
    f"{_SUPPLY}. If such a pause is normal, state the longest one in the setting max_status_age. "
    "If the table has a row only when a status changes, set status_lists_only_changes. If each "
    "poll lists all channels in trouble and no others, set status_lists_only_trouble"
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
    periods = list(_periods_of_whole_captures(context, whole, rows_by_snapshot))
    yield from _with_stopped_files(context, periods, whole)
    repeated = (
        row | {c.SNAPSHOT_ID: capture.snapshot_id}
        for capture in captures
        if capture.snapshot_id in histories
        for repeat in capture.repeats
        for row in repeat.records
        if row[c.TABLE] in STATUS_TABLES
    )
    by_table = group_by(chain(*histories.values(), repeated), itemgetter(c.TABLE))
    # Both tables can cover the same period.
    yield from {
        period
        for table, rows in by_table.items()
        for period in _periods_of_history(context, table, captures, rows)
    }


def _hole(
    qmgr: str,
    last_poll: datetime,
    since: datetime,
    until: datetime | None,
    remedy: str,
    table: str = "",
) -> SourcePeriod:
    """Build a hole in one status `table` of a sender, or else in both."""
    reason = f"the channel status of {qmgr} stops after {format_timestamp(last_poll, 'seconds')}"
    hole = Hole(HoleKind.STATUS_GAP, reason, remedy, table)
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
        last_polls |= dict.fromkeys(renewed, capture.times[-1])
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


def _with_stopped_files(
    context: Context, periods: Sequence[SourcePeriod], captures: Sequence[Capture]
) -> Iterator[SourcePeriod]:
    """Cut a hole into the covered periods wherever the files between the dumps are overdue."""
    settings = context.settings
    by_sender = group_by(periods, attrgetter("source"))
    # With that setting, no file is due while no channel is in trouble.
    saves = {} if settings.status_lists_only_trouble else read_saves(context.lake)
    capture_times = [time for capture in captures for time in capture.times]
    last_put = cache(partial(newest_put, context.lake))
    for qmgr in saves.keys() & by_sender.keys():
        own = by_sender.pop(qmgr)
        covered = times_of(period for period in own if not period.hole)
        holes: list[SourcePeriod] = []
        for late, times in overdue_saves(saves[qmgr], capture_times, settings, last_put()):
            hole = _hole(qmgr, late.last, late.since, late.until, _REMEDY_OF_FILES)
            holes += hole.within(times & covered)
        yield from holes
        yield from chain.from_iterable(period.within(~times_of(holes)) for period in own)
    yield from chain.from_iterable(by_sender.values())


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


def _polls_by_sender(rows: Iterable[Row], *, are_whole: bool) -> dict[str, list[Poll]]:
    """Return the polls in one table's rows of `table_captures`, which are in order.

    Equal polls are recorded about once an hour, so a shorter pause does not show.
    """
    polls: dict[str, list[Poll]] = defaultdict(list)
    for row in rows:
        if row["is_carried"] and polls:
            continue
        time = row["captured_at"]
        digests = json.loads(row["parts"])
        is_whole = row["absence"] != Absence.UNKNOWN or not digests
        for qmgr in {*digests, *polls} if is_whole else digests:
            if not polls[qmgr] or polls[qmgr][-1].time < time:
                poll = Poll(time, row[c.SNAPSHOT_ID], digests.get(qmgr), is_whole or are_whole)
                polls[qmgr].append(poll)
    return polls


def _periods_of_history(
    context: Context, table: str, captures: Sequence[Capture], rows: Sequence[Row]
) -> Iterator[SourcePeriod]:
    """Yield each sender's periods and holes in a table with a time column.

    `rows` are that table's of `table_captures`.
    """
    settings = context.settings
    rank = {capture.snapshot_id: position for position, capture in enumerate(captures)}
    rows = [row for row in rows if row[c.SNAPSHOT_ID] in rank]
    rows.sort(key=lambda row: (rank[row[c.SNAPSHOT_ID]], row["captured_at"]))
    polls_by_sender = _polls_by_sender(rows, are_whole=settings.status_lists_only_trouble)
    if not polls_by_sender:
        return
    end = captures[rank[rows[-1][c.SNAPSHOT_ID]]].until
    times = {qmgr: as_times(poll.time for poll in polls) for qmgr, polls in polls_by_sender.items()}
    rounds = rounds_of(times.values())
    exports = rounds_of(map(as_times, map(sorted, table_exports(context.lake, captures).values())))
    last_put = newest_put(context.lake)
    down = _channels_down(context.lake, table)

    def holes_of(qmgr: str, polls: Sequence[Poll]) -> Iterator[SourcePeriod]:
        def has_other_outages(position: int) -> bool:
            before = down[polls[position - 1].snapshot_id, qmgr]
            return before != down[polls[position].snapshot_id, qmgr]

        # It takes three polls to show that the status comes with each export of definitions.
        third_poll = times[qmgr][2:].min(initial=END)
        deliveries = Deliveries(
            times[qmgr],
            settings.max_status_age,
            repeats=lambda position: polls[position].digest == polls[position - 1].digest,
            hides_change=has_other_outages,
            peers=[rounds, exports[:, exports[0] > third_poll]],
            learned_after=RECENT,
        )
        for late in overdue_pauses(deliveries, settings, last_put):
            if not polls[late.position].is_whole:
                yield _hole(qmgr, late.last, late.since, late.until, _REMEDY_OF_HISTORIES, table)

    for qmgr, polls in polls_by_sender.items():
        history = SourcePeriod(SourceKind.STATUS, qmgr, polls[0].time, end)
        holes = list(holes_of(qmgr, polls))
        yield from history.within(~times_of(holes))
        holes += cut_poll_holes(context.lake, table, qmgr, polls, down, settings.max_dump_lag)
        for hole in holes:
            yield from hole.within(history.times)


def _channels_down(lake: Lake, table: str) -> ChannelsDown:
    """Return the channels that a status table shows down, by snapshot and queue manager."""
    names = [c.SNAPSHOT_ID, c.QMGR, c.CHANNEL]
    rows = lake.in_memory(table, c.STATUS, DOWN, names=names)
    down = defaultdict(set)
    for snapshot_id, qmgr, channel in column_tuples(rows, *names):
        down[snapshot_id, qmgr].add(channel)
    return down
