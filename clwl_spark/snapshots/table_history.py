"""Split a user's topology table into captures: its whole content at each of its times.

Each row of a history holds for an interval. Without an end column, that lasts until the table's
next time.
"""

import re
from bisect import bisect_left
from collections import Counter, defaultdict
from collections.abc import Collection, Iterator, Sequence
from datetime import UTC, datetime, timedelta, tzinfo
from itertools import accumulate, chain, groupby, pairwise
from typing import Final, NamedTuple

import numpy as np
import pyarrow as pa
import pyarrow.compute as pc
import xxhash
from pyspark.sql import DataFrame
from pyspark.sql import functions as F

from clwl_spark.errors import InputError
from clwl_spark.mq.attributes import Role, columns_with_role
from clwl_spark.mq.text.lists import among, other_than
from clwl_spark.rows import group_by, without_empty
from clwl_spark.snapshots.from_frames import UserTable
from clwl_spark.snapshots.table_columns import AS_OF, IS_DELETED, STATED_TIME, VALID_TO
from clwl_spark.snapshots.table_gaps import StatedColumns, stated_columns
from clwl_spark.snapshots.table_values import (
    NULL_WORDS,
    InvalidRow,
    clean_rows,
    convert_values,
    row_text,
)
from clwl_spark.spark.frames import to_arrow
from clwl_spark.tables import columns as c
from clwl_spark.tables.normalize.spellings import PADDING
from clwl_spark.tables.timestamps import format_timestamp

_Spelling = str | datetime | None
"""A value of a time column. Several can stand for the same time."""
_NEVER: Final = datetime.max.replace(tzinfo=UTC)
_UNCERTAIN: Final = " uncertain "
_DLT_END: Final = "_dlt_valid_to"
_CLOCK_ERROR: Final = timedelta(minutes=30)
_FAR: Final = timedelta(days=3653)
"""An end that is this far in the future, such as 9999-12-31, means that the row is current."""


class _Group(NamedTuple):
    """The rows that have the same values in the time columns, and the sum of their hashes."""

    spellings: tuple[_Spelling, ...]
    rows: int
    hashes: int


class _Interval(NamedTuple):
    """A group, and when its rows hold."""

    group: _Group
    start: datetime
    end: datetime


class Version(NamedTuple):
    """A cleaned row of a history with an end column, and when it holds."""

    row: dict[str, object]
    start: datetime
    end: datetime


class TableHistory:
    """A table with a time column. Only the times that are asked for reach the driver.

    A local time in the hour that repeats when the clocks go back stands for two times. Of the rows
    that it has for one key, the first holds at the earlier time and the last at the later.

    Attributes:
        invalid: the faults of the rows that have been read, and of all times.
        has_ends: it has an end column, so it has a time only where something changes.
        stated: the columns that have values, at each time that has been read.
    """

    def __init__(self, table: UserTable, zone: tzinfo | None) -> None:
        self.invalid: list[InvalidRow] = []
        self.has_ends = VALID_TO in table.columns
        self.stated: dict[datetime, StatedColumns] = {}
        self._table = table
        # The tools that write an end column use UTC, wherever the queue managers are.
        is_doubtful = self.has_ends and str(zone) not in ("UTC", "Etc/UTC")
        self._zone = table.zone or (None if is_doubtful else zone)
        self._first_passes: dict[datetime, datetime] = {}
        """Each time that an ambiguous local time can mean -> the earlier of the two."""

        parsed = map(self._interval, _group_by_time(table))
        self._intervals = _with_exclusive_ends([interval for interval in parsed if interval])
        times = {time for _, start, end in self._intervals for time in (start, end)}
        self._times = sorted(times - {_NEVER})
        # The times of an invalid group have no rows.
        self._first_passes = {
            time: first for time, first in self._first_passes.items() if first in times
        }
        if not self.has_ends:
            ends = dict(pairwise([*self._times, _NEVER]))
            self._intervals = [each._replace(end=ends[each.start]) for each in self._intervals]

    def _interval(self, group: _Group) -> _Interval | None:
        """Read a group's times. Return None, and note the fault, if they are invalid."""
        times = {VALID_TO: _NEVER}
        for column, spelling in zip((AS_OF, VALID_TO), group.spellings, strict=False):
            try:
                times[column] = self._time(column, spelling, times.get(AS_OF))
            except ValueError as error:
                value = str(spelling or "")
                labels = self._table.labels
                place = f"{labels[AS_OF]}={group.spellings[0] or ''}; {group.rows:,} such row(s)"
                fault = InvalidRow(self._table.table.name, labels[column], value, place, str(error))
                self.invalid.append(fault)
                return None
        return _Interval(group, times[AS_OF], max(times.values()))

    def _time(self, column: str, spelling: _Spelling, start: datetime | None) -> datetime:
        text = str(spelling or "").strip(PADDING).upper()
        if column == VALID_TO and text in ("", "INFINITY", *NULL_WORDS):
            return _NEVER
        try:
            time = datetime.fromisoformat(re.sub(r" ?(UTC|GMT)$", "Z", text))
            if start and time.replace(tzinfo=UTC) - max(start, datetime.now(UTC)) > _FAR:
                return _NEVER
            local = time.replace(tzinfo=time.tzinfo or self._zone or UTC)
            first, second = (local.replace(fold=fold).astimezone(UTC) for fold in (0, 1))
        except (ValueError, OverflowError):
            raise ValueError("is not an ISO 8601 time, such as 2026-09-14T06:00:00Z") from None
        if not (time.tzinfo or self._zone):
            raise ValueError(f"has no time zone; {self._zone_remedy()}")
        if first < second:
            self._first_passes |= {first: first, second: first}
        if start and start > max(first, second):
            raise ValueError("is before the row's start")
        return first

    def _zone_remedy(self) -> str:
        if not self.has_ends:
            return "specify --time-zone (time_zone in Python)"
        field = f"{self._table.labels[AS_OF]}:UTC"
        return f'state it with the start column, as in --as-of {field} (as_of="{field}" in Python)'

    def add_times(self, times: Collection[datetime]) -> None:
        """Also give a capture at each of these times that lies between the table's own.

        A table with an end column states its content for all of that period.
        """
        if self._times:
            between = {time for time in times if self._times[0] < time < self._times[-1]}
            self._times = sorted({*self._times, *between - self._first_passes.keys()})

    def versions(self) -> list[Version]:
        """Return all rows of a table with an end column, oldest first."""
        periods = {group.spellings: (start, end) for group, start, end in self._intervals}
        texts = self._texts_at({spellings[0] for spellings in periods})
        spellings = zip(texts[AS_OF].to_pylist(), texts[VALID_TO].to_pylist(), strict=True)
        content = texts.drop_columns([AS_OF, VALID_TO])
        rows = convert_values(self._table.table, content, are_names_checked=False).rows
        versions = [
            Version(row, *periods[times])
            for row, times in zip(rows.to_pylist(), spellings, strict=True)
            if times in periods
        ]
        return sorted(versions, key=lambda version: version.start)

    def may_lack_deletions(self) -> bool:
        """Return whether nothing shows that a history of versions records deletions.

        By default, dbt and SQLMesh leave a deleted object's row current, while dlt ends it. So an
        end column proves nothing until some object's last row has ended.
        """
        labels = self._table.labels
        if not self.has_ends or IS_DELETED in labels or labels[VALID_TO].lower() == _DLT_END:
            return False
        names = other_than(self._table.table.keys[1:], c.CLUSTER)
        objects = group_by(self.versions(), lambda version: tuple(map(version.row.get, names)))
        ends = {max(version.end for version in versions) for versions in objects.values()}
        return ends == {_NEVER}

    def fingerprints(self) -> dict[datetime, str]:
        """Return a hash of each time's rows as the user wrote them, whatever their order.

        In a repeated hour it also has the time, and what `uncertain_period` returns.
        """
        row_changes: Counter[datetime] = Counter()
        hash_changes: Counter[datetime] = Counter()
        for group, start, end in self._intervals:
            for time, sign in ((start, 1), (end, -1)):
                row_changes[time] += sign * group.rows
                hash_changes[time] += sign * group.hashes
        columns = self._table.columns
        counts = accumulate(row_changes[time] for time in self._times)
        sums = accumulate(hash_changes[time] for time in self._times)
        fingerprints = {
            time: xxhash.xxh64_hexdigest(repr((columns, [(rows, total % 2**64)])).encode())
            for time, rows, total in zip(self._times, counts, sums, strict=True)
        }
        for time, first in self._first_passes.items():
            fingerprints[time] = fingerprints.get(time) or fingerprints[first]
        times = sorted(fingerprints)
        for is_repeated, run in groupby(times, self._first_passes.__contains__):
            if is_repeated:
                hour = list(run)
                mark = self._mark_of(hour, times)
                fingerprints |= {time: f"{fingerprints[time]} {time}{mark}" for time in hour}
        return fingerprints

    def read(self, times: Collection[datetime]) -> dict[datetime, pa.Table]:
        """Return the cleaned rows of some times, and add their faults to `invalid`."""
        if not times:
            return {}
        captures, invalid = self._captures(sorted(times))
        self.invalid += invalid
        return captures

    def reject_future(self, times: Collection[datetime]) -> None:
        """Add to `invalid` the first row of each export among some times that is dated ahead.

        It would replace the real exports of that time. A history with an end column can state a
        planned change.
        """
        latest = datetime.now(UTC) + _CLOCK_ERROR
        # A local time in a repeated hour has its rows under the earlier of its two times.
        ahead = sorted({self._first_passes.get(time, time) for time in times if time > latest})
        if self.has_ends or not ahead:
            return
        table = self._table
        texts, positions = self._rows_at(ahead)
        for first, *others in filter(None, positions.values()):
            (cells,) = texts.slice(first, 1).to_pylist()
            row = row_text(table.table, table.labels, cells, ())
            row += f"; {len(others) + 1:,} such row(s)"
            reason = (
                "is in the future; check that the exporter's clock is right, and that you have "
                "stated the zone in which it writes times"
            )
            value = str(cells[STATED_TIME])
            self.invalid.append(
                InvalidRow(table.table.name, table.labels[AS_OF], value, row, reason)
            )

    def _mark_of(self, hour: list[datetime], times: Sequence[datetime]) -> str:
        """Describe the period that a repeated hour leaves in doubt; '' if nothing changes in it."""
        position = times.index(hour[0])
        captures, _ = self._captures([*times[:position][-1:], *hour])
        counts = list(columns_with_role(self._table.table.name, Role.COUNT))
        digests = [content_digest(rows.drop_columns(counts)) for rows in captures.values()]
        # A row that ends before the local time of its start is in none of the captures.
        is_hidden = any(start == end and start in hour for _, start, end in self._intervals)
        if len(set(digests)) == 1 and not is_hidden:
            return ""
        # Exports that differ could be in either order, which only the next one settles.
        is_settled = self.has_ends or len(set(digests[-len(hour) :])) == 1
        until = hour[-1] if is_settled else [*times, ""][position + len(hour)]
        return f"{_UNCERTAIN}{hour[0]}/{until}"

    def _captures(
        self, times: Sequence[datetime]
    ) -> tuple[dict[datetime, pa.Table], list[InvalidRow]]:
        stated = set(self._times)
        sources = {time: time if time in stated else self._first_passes[time] for time in times}
        texts, positions = self._rows_at(sorted(set(sources.values())))
        chosen = [self._of_pass(texts, positions[sources[time]], time) for time in times]
        names = pa.array(map(format_timestamp, times))
        cells = names.take(np.repeat(np.arange(len(times)), list(map(len, chosen))))
        texts = texts.take(pa.array(list(chain(*chosen)), pa.int64()))
        texts = texts.append_column(AS_OF, cells)
        table = self._table
        rows, invalid = clean_rows(
            table.table, texts, table.labels, table.unclear_flags, table.numeric
        )
        offsets = accumulate(map(len, chosen), initial=0)
        for time, offset, own in zip(times, offsets, chosen, strict=False):
            self.stated[time] = stated_columns(table.table, texts.slice(offset, len(own)))

        counts = Counter(rows[AS_OF].to_pylist())
        lengths = [counts[name] for name in names.to_pylist()]
        rows = rows.drop_columns(AS_OF)
        slices = zip(times, accumulate(lengths, initial=0), lengths, strict=False)
        return {time: rows.slice(offset, length) for time, offset, length in slices}, invalid

    def _of_pass(self, texts: pa.Table, positions: list[int], time: datetime) -> list[int]:
        """Choose among the rows of a local time that stands for two times."""
        if time not in self._first_passes:
            return positions
        columns = among(self._table.table.keys[1:], texts.column_names)
        keys = texts.select(columns).take(pa.array(positions, pa.int64())).to_pylist()
        by_key = defaultdict(list)
        for position, key in zip(positions, keys, strict=True):
            by_key[tuple(key.values())].append(position)
        if time == self._first_passes[time]:
            return [rows[0] for rows in by_key.values()]
        # An object that is in only one of two exports has come or gone between them.
        exports = 1 if self.has_ends else max(map(len, by_key.values()), default=1)
        return [rows[-1] for rows in by_key.values() if len(rows) >= exports]

    def _rows_at(self, times: Sequence[datetime]) -> tuple[pa.Table, dict[datetime, list[int]]]:
        """Fetch the rows that hold at some times. Return them, and their positions by time."""
        spans = {
            group: times[bisect_left(times, start) : bisect_left(times, end)]
            for group, start, end in self._intervals
        }
        wanted = without_empty(spans)
        texts = self._texts_at({group.spellings[0] for group in wanted})
        columns = _time_columns(self._table)
        numbered = texts.select(columns).append_column("row", pa.array(np.arange(texts.num_rows)))
        lists = numbered.group_by(columns, use_threads=False).aggregate([("row", "list")])
        fetched = {tuple(map(row.get, columns)): row["row_list"] for row in lists.to_pylist()}

        positions: dict[datetime, list[int]] = {time: [] for time in times}
        for group in wanted:
            rows = fetched.get(group.spellings, [])
            # A Spark DataFrame is evaluated twice. Rows that are gone must not look deleted.
            if len(rows) != group.rows:
                raise InputError(
                    f"table '{self._table.table.name}' changed while its rows of "
                    f"{group.spellings[0]} were read; nothing was written. Try again when its "
                    "export has finished. If its time column is the current time, leave that out"
                )
            for time in spans[group]:
                positions[time] += rows
        return texts.rename_columns({AS_OF: STATED_TIME}), positions

    def _texts_at(self, spellings: Collection[_Spelling]) -> pa.Table:
        texts = self._table.texts
        if isinstance(texts, DataFrame):
            return to_arrow(texts.where(F.col(AS_OF).isin(list(spellings))))
        return texts.filter(pc.is_in(texts[AS_OF], pa.array(spellings, pa.string())))


def _with_exclusive_ends(intervals: Sequence[_Interval]) -> list[_Interval]:
    """Move an inclusive end, such as 23:59:59, to the start that follows it within a second."""
    starts = [*sorted({interval.start for interval in intervals}), _NEVER]
    adjusted = []
    for group, start, end in intervals:
        following = starts[bisect_left(starts, end)]
        is_inclusive = following - end <= timedelta(seconds=1)
        adjusted.append(_Interval(group, start, following if is_inclusive else end))
    return adjusted


def uncertain_period(fingerprint: str) -> tuple[datetime, datetime | None] | None:
    """Return the period in which a capture's local time leaves its table in doubt, if any.

    The period has no end while no later export has settled it.
    """
    since, _, until = fingerprint.partition(_UNCERTAIN)[2].partition("/")
    if not since:
        return None
    return datetime.fromisoformat(since), datetime.fromisoformat(until) if until else None


def _time_columns(table: UserTable) -> list[str]:
    return among((AS_OF, VALID_TO), table.columns)


def _group_by_time(table: UserTable) -> Iterator[_Group]:
    texts = table.texts
    times = _time_columns(table)
    content = other_than(table.columns, *times, c.SNAPSHOT_ID)
    if isinstance(texts, DataFrame):
        # xxhash64 skips nulls, so a value that moves to the next column needs its name in the hash.
        row_hash = F.xxhash64(F.to_json(F.struct(*content))).cast("decimal(20,0)")
        totals = (F.count(F.lit(1)).alias("rows"), F.sum(row_hash).alias("hashes"))
        groups = to_arrow(texts.groupBy(*times).agg(*totals))
    else:
        hashes = pa.array(_row_hashes(texts.select(content)))
        hashed = texts.select(times).append_column("hash", hashes)
        sums = [("hash", "count"), ("hash", "sum")]
        groups = hashed.group_by(times, use_threads=False).aggregate(sums)
        groups = groups.rename_columns({"hash_count": "rows", "hash_sum": "hashes"})
    for row in groups.to_pylist():
        yield _Group(tuple(map(row.get, times)), row["rows"], int(row["hashes"]))


def content_digest(rows: pa.Table) -> str:
    """Hash cleaned rows, whatever their order. A column that a later release adds is null."""
    names = [
        name
        for name in rows.column_names
        if name != c.SOURCE and rows[name].null_count < rows.num_rows
    ]
    hashes = np.sort(_row_hashes(rows.select(names))).tobytes() if names else b""
    return xxhash.xxh64_hexdigest(repr(names).encode() + hashes)


def _row_hashes(rows: pa.Table) -> np.ndarray:
    cells = [column.cast(pa.string()).fill_null("\x1e") for column in rows.columns]
    lines = pc.binary_join_element_wise(*cells, "\x1f").cast(pa.binary()).to_pylist()
    return np.fromiter(map(xxhash.xxh64_intdigest, lines), np.uint64, len(lines))
