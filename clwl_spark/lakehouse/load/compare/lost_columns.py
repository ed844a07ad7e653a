"""Find the columns that a sender's puts had, and that a new input has lost.

An optional column that turns null, or whose field is renamed, would get MQ's default unnoticed. It
stays expected until it returns, or the user unmaps it.

Days and hours are those of the lake's time zone, and are counted from 1970.

Source: CONTRACT, "Lost columns".
"""

from collections import defaultdict
from collections.abc import Callable, Collection, Iterable, Mapping, Sequence
from datetime import UTC, datetime, timedelta, tzinfo
from functools import cache
from operator import itemgetter
from typing import Final, NamedTuple

import pyarrow as pa

from clwl_spark.lakehouse.counts.feed_senders import (
    HALF_HOUR,
    WATCHED,
    Sender,
    senders_of,
    senders_to_text,
)
from clwl_spark.lakehouse.load.loaded.contents import current_loads
from clwl_spark.lakehouse.load.loaded.feed_period import FeedPeriod
from clwl_spark.lakehouse.load.model import FileOptions, LoadFile, LoadWarning, Overlap
from clwl_spark.lakehouse.load.spool import table_slices
from clwl_spark.lakehouse.store.lake import Lake
from clwl_spark.lakehouse.store.zone import lake_zone
from clwl_spark.lakehouse.summary.volumes import HOURS, WEEK, WEEKEND
from clwl_spark.rows import Row, group_by, without_empty
from clwl_spark.snapshots.table_source import column_tuples
from clwl_spark.tables import MESSAGES
from clwl_spark.tables import columns as c
from clwl_spark.tables.days import to_local
from clwl_spark.tables.loading import LAST_RECORD, LOAD_ID, SENDERS, LoadProblem
from clwl_spark.tables.timestamps import DAY, HOUR, to_epoch_micros

HalfHours = Mapping[int, Sequence[int]]
"""For each half hour with a sender's puts: their number, and how many have each WATCHED column."""

_FEWEST_PUTS: Final = 20
"""Fewer puts can all have a value by chance."""
_FEWEST_MISSED: Final = 10
"""Fewer values can all be missing by chance."""
_FEWEST_DAYS: Final = 3
_USUAL_VOLUME: Final = 0.75
"""With a smaller share of the usual puts, the application that fills a column may only be idle."""
_COMPARED_DAYS: Final = 2 * WEEK


class _Sample(NamedTuple):
    """A sender's puts in one earlier input on one day, and how many of them had a column."""

    day: int
    puts: int
    values: int
    is_expected: bool


class ComparedSenders(NamedTuple):
    """The senders to store with an input, and by column the puts of each that has `lost` it."""

    senders: Mapping[str, Sender]
    lost: Mapping[str, Mapping[str, int]]


class ColumnHistory:
    """The columns that the senders had in some rows of `loads`, for the inputs from `start` on."""

    def __init__(self, loads: Iterable[Row], start: datetime, zone: tzinfo) -> None:
        self._hour = cache(lambda half_hour: to_local(half_hour * HALF_HOUR, zone) // HOUR)
        self._samples = cache(self._read_samples)
        self._earlier: dict[str, list[Sender]] = defaultdict(list)
        self._seen: dict[str, set[str]] = defaultdict(set)
        compared = timedelta(days=_COMPARED_DAYS + 1)
        for load in loads:
            if load[SENDERS] and load[LAST_RECORD] and start - load[LAST_RECORD] < compared:
                self.add(senders_of(load))

    def add(self, senders: Mapping[str, Sender]) -> None:
        """Add an input, with which those of later days are compared."""
        for qmgr, sender in senders.items():
            self._earlier[qmgr].append(sender)
            self._seen[qmgr].update(sender.columns, sender.filled)

    def compare(
        self,
        counts: Mapping[str, HalfHours],
        unmapped: Collection[str],
        of_feed: Mapping[str, Sequence[str]] | None = None,
    ) -> ComparedSenders:
        """Compare an input's senders. `of_feed` has their columns in the previous delivery."""
        senders = {}
        lost: dict[str, dict[str, int]] = defaultdict(dict)
        for qmgr, half_hours in sorted(counts.items()):
            puts = {time: numbers[0] for time, numbers in half_hours.items()}
            total = sum(puts.values())
            first_day = self._hour(min(puts)) // HOURS
            columns = []
            filled = {}
            for position, column in enumerate(WATCHED, 1):
                values = without_empty({time: each[position] for time, each in half_hours.items()})
                if column in unmapped and not values:
                    continue
                if of_feed is None:
                    is_expected = self._had_in_all_inputs(qmgr, column, first_day)
                else:
                    is_expected = column in of_feed.get(qmgr, ())
                if lacking := self._count_lost(qmgr, column, puts, values, is_expected=is_expected):
                    lost[column][qmgr] = lacking
                    columns.append(column)
                elif values == puts and (is_expected or total >= _FEWEST_PUTS):
                    columns.append(column)
                elif values:
                    times = range(min(puts), max(puts) + 1)
                    filled[column] = [values.get(time, 0) for time in times]
            senders[qmgr] = Sender.of(puts, columns)._replace(filled=filled)
        return ComparedSenders(senders, lost)

    def _count_lost(
        self,
        qmgr: str,
        column: str,
        puts: Mapping[int, int],
        values: Mapping[int, int],
        *,
        is_expected: bool,
    ) -> int:
        """Count the puts that have lost a column. `puts` and `values` are by half hour."""
        if values:
            # An exporter can be redeployed in the middle of a day.
            last_hour = self._hour(max(values))
            is_lost = self._is_lost_after(last_hour, puts, values)
            puts = {time: number for time, number in puts.items() if self._hour(time) > last_hour}
            is_lost = is_lost or (
                is_expected and bool(puts) and self._is_missed(qmgr, column, puts)
            )
        else:
            is_lost = is_expected or self._is_missed(qmgr, column, puts)
        return sum(puts.values()) if is_lost else 0

    def _is_lost_after(self, hour: int, puts: Mapping[int, int], values: Mapping[int, int]) -> bool:
        """Return whether an input's own days show a loss: all puts before an hour had a value."""
        earlier = [time for time in puts if self._hour(time) < hour]
        later = [time for time in puts if self._hour(time) // HOURS > hour // HOURS]
        earlier_days = {self._hour(time) // HOURS for time in earlier}
        later_days = {self._hour(time) // HOURS for time in later}
        return (
            len(earlier_days) >= _FEWEST_DAYS
            and all(values.get(time) == puts[time] for time in earlier)
            and all(sum(puts[time] for time in times) >= _FEWEST_PUTS for times in (earlier, later))
            and (any(map(_is_weekend, earlier_days)) or not all(map(_is_weekend, later_days)))
        )

    def _had_in_all_inputs(self, qmgr: str, column: str, day: int) -> bool:
        """Return whether a column is expected of any input without a feed.

        Such inputs can come from several sources, so one that has lacked it excuses the others.
        """
        samples = self._samples(qmgr, column, day, frozenset(range(HOURS)))
        last_day = max((sample.day for sample in samples), default=None)
        return all(sample.values for sample in samples) and any(
            sample.is_expected for sample in samples if sample.day == last_day
        )

    def _is_missed(self, qmgr: str, column: str, by_half_hour: Mapping[int, int]) -> bool:
        """Return whether some of these puts should have a column that none has.

        The application that fills it may work only in office hours, or only on working days.
        """
        puts = sum(by_half_hour.values())
        hours = set(map(self._hour, by_half_hour))
        days = {hour // HOURS for hour in hours}
        samples = self._samples(qmgr, column, min(days), frozenset(hour % HOURS for hour in hours))
        samples = [sample for sample in samples if sample.puts >= _FEWEST_PUTS]
        if not any(map(_is_weekend, days)):
            samples = [sample for sample in samples if not _is_weekend(sample.day)]
        elif not any(_is_weekend(sample.day) for sample in samples):
            return False
        return (
            len({sample.day for sample in samples}) >= _FEWEST_DAYS
            and all(puts * sample.values >= _FEWEST_MISSED * sample.puts for sample in samples)
            and puts / len(days) >= _USUAL_VOLUME * min(sample.puts for sample in samples)
        )

    def _read_samples(
        self, qmgr: str, column: str, day: int, hours_of_day: frozenset[int]
    ) -> list[_Sample]:
        """Return the samples of some hours on the days before one; none if no put had a value."""
        if column not in self._seen[qmgr]:
            return []
        samples = []
        for sender in self._earlier[qmgr]:
            if self._hour(sender.first + len(sender.puts)) // HOURS < day - _COMPARED_DAYS:
                continue
            is_expected = column in sender.columns
            values = sender.puts if is_expected else sender.filled.get(column)
            positions = _positions_by_day(sender, self._hour, hours_of_day)
            for other_day, of_day in positions.items():
                if day - _COMPARED_DAYS <= other_day < day:
                    puts = sum(sender.puts[position] for position in of_day)
                    filled = sum(values[position] for position in of_day) if values else 0
                    samples.append(_Sample(other_day, puts, filled, is_expected))
        return samples


def _positions_by_day(
    sender: Sender, hour_of: Callable[[int], int], hours_of_day: Collection[int]
) -> dict[int, list[int]]:
    """Return the positions in a sender's `puts` that have any in some hours of the day."""
    hours = {at: hour_of(sender.first + at) for at, puts in enumerate(sender.puts) if puts}
    positions = [position for position, hour in hours.items() if hour % HOURS in hours_of_day]
    return group_by(positions, lambda position: hours[position] // HOURS)


def _is_weekend(day: int) -> bool:
    return day % WEEK in WEEKEND


def note_lost_columns(
    lake: Lake,
    files: Sequence[LoadFile],
    surveyed: Mapping[str, Mapping[str, HalfHours]],
    options: FileOptions,
) -> None:
    """Give each table of puts without a feed its `sender_counts`, and a doubt for a lost column.

    `surveyed` has the counts of the inputs that Spark holds, by load ID. The files that the
    executors have read together count for the first of them.
    """
    counts: dict[str, Mapping[str, HalfHours]] = {
        file.load_id: _count_rows(file.rows[MESSAGES.name])
        for file in files
        if file.fields and MESSAGES.name in file.rows
    }
    counts |= surveyed
    tables = [(file, file.times) for file in files if file.times and counts.get(file.load_id)]
    if not tables:
        return
    loads = (load for load in current_loads(lake) if not FeedPeriod.of_load(load[LOAD_ID]))
    history = ColumnHistory(loads, min(times.first for _, times in tables), lake_zone(lake))
    for file, times in sorted(tables, key=itemgetter(1)):
        recent_counts = _latest_days(counts[file.load_id])
        senders, lost = history.compare(recent_counts, options.unmapped)
        history.add(senders)
        file.sender_counts = senders_to_text(senders)
        first, last = map(to_epoch_micros, times)
        for column, by_sender in lost.items():
            puts = sum(by_sender.values())
            file.doubts.append(Overlap(LoadProblem.LOST_COLUMN, (), column, puts, first, last))
            why = f"its puts have lost {column}, which gives the doubt LOST_COLUMN"
            file.warnings.append(LoadWarning(file.name, 0, why))


def _count_rows(puts: pa.Table) -> dict[str, HalfHours]:
    """Count the rows of `messages` that this process holds, by sender."""
    counted = [c.QMGR, *WATCHED]
    counts: dict[str, dict[int, Sequence[int]]] = defaultdict(dict)
    for _, part in table_slices(puts.select([c.PUT_TIME, *counted])):
        times = part[c.PUT_TIME].cast(pa.int64()).fill_null(0).to_numpy() // HALF_HOUR
        groups = part.set_column(0, c.PUT_TIME, pa.array(times)).group_by([c.QMGR, c.PUT_TIME])
        sums = groups.aggregate([(name, "count") for name in counted])
        names = [f"{name}_count" for name in counted]
        for qmgr, time, *numbers in column_tuples(sums, c.QMGR, c.PUT_TIME, *names):
            before = counts[qmgr].get(time, [0] * len(numbers))
            counts[qmgr][time] = [sum(pair) for pair in zip(before, numbers, strict=True)]
    return dict(counts)


def _latest_days(counts: Mapping[str, HalfHours]) -> dict[str, HalfHours]:
    """Keep the days that later inputs are compared with, because a wrong clock can add decades."""
    tomorrow = (to_epoch_micros(datetime.now(UTC)) + DAY) // HALF_HOUR
    latest: dict[str, HalfHours] = {}
    for qmgr, half_hours in counts.items():
        end = max((time for time in half_hours if time < tomorrow), default=max(half_hours))
        times = range(end - _COMPARED_DAYS * DAY // HALF_HOUR, end + 1)
        latest[qmgr] = {time: numbers for time, numbers in half_hours.items() if time in times}
    return latest
