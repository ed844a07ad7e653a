"""Track which file contents a lake has loaded. Files are recognized by hash, not by name."""

import hashlib
import os
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from datetime import UTC, datetime
from mmap import mmap
from typing import Any, Final, NamedTuple

import pyarrow as pa
import pyarrow.compute as pc

from clwl_spark.filesystem.locations import absolute
from clwl_spark.store.lake import Lake
from clwl_spark.store.protocol import Transaction
from clwl_spark.tables import (
    CONFIG_EVENTS,
    COUNTER_READINGS,
    FAILED_STARTS,
    LOADS,
    MESSAGES,
    OBSERVED_COUNTS,
    OBSERVED_ROUTES,
    PENDING_PUTS,
    REPEATED_PUTS,
    STATUS_EVENTS,
)
from clwl_spark.tables import columns as c
from clwl_spark.tables import loading as t
from clwl_spark.traffic.feed_period import FeedPeriod
from clwl_spark.traffic.records.counters import FROM, TO
from clwl_spark.traffic.tabular.file_table import replace_surrogates

_PERIOD_COLUMNS: Final = {
    PENDING_PUTS.name: (c.PUT_TIME, c.PUT_TIME),
    MESSAGES.name: (c.PUT_TIME, c.PUT_TIME),
    REPEATED_PUTS.name: (c.PUT_TIME, c.PUT_TIME),
    OBSERVED_ROUTES.name: (c.PUT_TIME, c.PUT_TIME),
    OBSERVED_COUNTS.name: (FROM, TO),
    STATUS_EVENTS.name: (t.AT, t.AT),
    FAILED_STARTS.name: (t.AT, t.AT),
    CONFIG_EVENTS.name: (t.AT, t.AT),
    COUNTER_READINGS.name: (t.AT, t.AT),
}
"""Table -> the columns with the start and the end of the time that a row covers."""


STANDARD_INPUT_NAME: Final = "standard input"


class RecordTimes(NamedTuple):
    """The times of a file's earliest and latest valid record."""

    first: datetime
    last: datetime

    @classmethod
    def of(cls, row: Mapping[str, Any]) -> "RecordTimes | None":
        """Return the times in a row of `loads` or `load_problems`."""
        return cls(row[t.FIRST_RECORD], row[t.LAST_RECORD]) if row[t.FIRST_RECORD] else None

    @classmethod
    def of_rows(cls, table: str, rows: pa.Table) -> "RecordTimes | None":
        begin, end = _PERIOD_COLUMNS.get(table, (c.PUT_TIME, c.PUT_TIME))
        first = pc.min(rows[begin]).as_py()
        return cls(first, pc.max(rows[end]).as_py()) if first else None

    @classmethod
    def spanning(cls, parts: Iterable["RecordTimes | None"]) -> "RecordTimes | None":
        times = [time for part in parts if part for time in part]
        return cls(min(times), max(times)) if times else None

    def covers(self, other: "RecordTimes") -> bool:
        return self.first <= other.first and other.last <= self.last

    def overlaps(self, other: "RecordTimes") -> bool:
        return self.first <= other.last and other.first <= self.last


def absolute_name(name: str) -> str:
    """Return a name for a file that means the same in every working directory."""
    return name if name == STANDARD_INPUT_NAME else replace_surrogates(absolute(name))


def is_same_file(name: str, other: str) -> bool:
    """Return whether two loads name the same path, which may no longer exist."""
    if name == STANDARD_INPUT_NAME or name.rpartition(os.sep)[2] != other.rpartition(os.sep)[2]:
        return False
    return name == other or os.path.realpath(name) == os.path.realpath(other)


@dataclass(frozen=True, slots=True)
class TimeBounds:
    """The period to load, from `since` up to but excluding `until`. None = no limit."""

    since: datetime | None = None
    until: datetime | None = None

    @property
    def name(self) -> str:
        """The --since and --until times as one string, "since/until"; "" if neither is set."""
        times = [x.isoformat() if x else "" for x in (self.since, self.until)]
        return "/".join(times) if any(times) else ""

    def within(self, table: str, rows: pa.Table) -> pa.Table:
        """Return the rows that lie entirely within a load's time bounds; all if it has none."""
        if not self.name or table not in _PERIOD_COLUMNS:
            return rows
        return rows.filter(self._contains(table, rows))

    def without(self, table: str, rows: pa.Table) -> pa.Table:
        """Return the rows that are not entirely within a load's time bounds, or have no time."""
        if not self.name or table not in _PERIOD_COLUMNS:
            return rows.slice(0, 0)
        return rows.filter(pc.invert(self._contains(table, rows)))

    def _contains(self, table: str, rows: pa.Table) -> pa.ChunkedArray:
        """Return a mask of the rows whose time or interval lies within a load's time bounds."""
        begin, end = _PERIOD_COLUMNS[table]
        inside = pc.is_valid(rows[begin])
        if self.since is not None:
            inside = pc.and_kleene(
                inside, pc.greater_equal(rows[begin], _timestamp_scalar(self.since))
            )
        if self.until is not None:
            before = pc.less if begin == end else pc.less_equal
            inside = pc.and_kleene(inside, before(rows[end], _timestamp_scalar(self.until)))
        return inside


def _timestamp_scalar(time: datetime) -> pa.Scalar:
    """Convert a datetime to an Arrow timestamp scalar in UTC."""
    return pa.scalar(time, pa.timestamp("us", "UTC"))


_APPLICATION: Final = "clwl-load-"
_ID_LENGTH: Final = 16


def load_transaction(transaction_id: str) -> Transaction:
    """Return the Delta (txnAppId, txnVersion) that makes a load's append idempotent."""
    return Transaction(f"{_APPLICATION}{transaction_id}", 1)


def derive_load_id(content: str) -> str:
    """Derive a load's ID from its content's hash, so that a retry gets the same one."""
    return content[:_ID_LENGTH]


def prefix_hashes(data: bytes | mmap, sizes: Iterable[int]) -> dict[int, str]:
    """Return the SHA-256 of the first bytes of `data`, for each size that it reaches."""
    digest, at, hashes = hashlib.sha256(), 0, {}
    with memoryview(data) as view:
        for size in sorted(x for x in sizes if x <= len(view)):
            digest.update(view[at:size])
            at, hashes[size] = size, digest.hexdigest()
    return hashes


@dataclass(frozen=True, slots=True)
class NewPart:
    """The part of a file that the lake has not loaded yet.

    Attributes:
        start: the number of bytes that are already loaded.
        content: the hash to record in `loads`: `whole`, or `within` if the bounds omit rows.
        written: the tables that a killed run already wrote its rows to.
        within: the hash that identifies a load of only the rows within the time bounds.
        whole: the SHA-256 of the whole file.
        earlier: the table and time bounds of each earlier partial load of this content.
        earlier_loads: the IDs of the loads that supplied its first `start` bytes, oldest first.
    """

    start: int
    content: str
    written: frozenset[str] = frozenset()
    within: str = ""
    whole: str = ""
    earlier: Sequence[tuple[str, TimeBounds]] = ()
    earlier_loads: Sequence[str] = ()


@dataclass(frozen=True, slots=True)
class LoadedContents:
    """The SHA-256 hashes of the contents that a lake has loaded.

    Attributes:
        contents: size -> hashes of the contents that are written to all their tables.
        written: hash of a partly written content -> the tables that have its rows.
        bounded: hash -> the table and time bounds of each partial load.
        ids: hash -> the ID of its load.
        has_unfinished: a load was killed, and may not have linked the rows that it wrote.
        loads: the rows of `loads` for the `contents`, oldest first.
    """

    contents: Mapping[int, frozenset[str]] = field(default_factory=dict)
    written: Mapping[str, frozenset[str]] = field(default_factory=dict)
    bounded: Mapping[str, Sequence[tuple[str, TimeBounds]]] = field(default_factory=dict)
    ids: Mapping[str, str] = field(default_factory=dict)
    has_unfinished: bool = False
    loads: Sequence[dict[str, Any]] = ()

    def part(
        self, data: bytes | mmap, *, grows: bool, size: int | None = None, bounds: str = ""
    ) -> NewPart:
        """Find by hash how much of a file is already loaded; `start` is the first new byte.

        Args:
            grows: the format allows appending, so a loaded content may be a prefix of this one.
            size: the number of bytes to consider; None = all.
            bounds: `TimeBounds.name` of this load.
        """
        end = len(data) if size is None else size
        sizes = {end, *(x for x in self.contents if grows and x < end)}
        return self.new_part(prefix_hashes(data, sizes), bounds)

    def new_part(self, hashes: Mapping[int, str], bounds: str) -> NewPart:
        """Return where an input's not yet loaded content starts, and which loads had the rest.

        `hashes` has the hash of the file's or Delta table's content at each size or version count.
        """
        loaded = {size: x for size, x in sorted(hashes.items()) if self.has(x, size, bounds)}
        content = hashes[max(hashes)]
        within = _bounded_hash(content, bounds)
        written = self.written.get(content, frozenset()) | self.written.get(within, frozenset())
        ids = [
            self.ids[y]
            for x in loaded.values()
            for y in (x, _bounded_hash(x, bounds))
            if y in self.ids
        ]
        bounded = self.bounded.get(content, ())
        return NewPart(max(loaded, default=0), content, written, within, content, bounded, ids)

    def has(self, content: str, size: int, bounds: str = "") -> bool:
        """Return whether a file with this hash was loaded, whole or with the same time bounds."""
        digests = self.contents.get(size, ())
        return content in digests or _bounded_hash(content, bounds) in digests


def _bounded_hash(content: str, bounds: str) -> str:
    """Hash a file's hash with --since and --until, to identify a partial load; "" if unbounded."""
    return hashlib.sha256(f"{content} {bounds}".encode()).hexdigest() if bounds else ""


def current_loads(lake: Lake) -> list[dict[str, Any]]:
    """Return the lake's records of loaded files (table `loads`), except the unloaded ones."""
    return [x for x in lake.in_memory(LOADS.name).to_pylist() if x[t.UNLOADED_AT] is None]


def read_loaded_contents(lake: Lake) -> LoadedContents:
    """Read the hashes of the files that the lake has loaded, to recognize them again.

    A killed load counts only for the tables that it wrote.
    """
    # A feed's delivery is compared with the stored puts, and is never skipped for its content.
    rows = [row for row in current_loads(lake) if not FeedPeriod.of_load(row[t.LOAD_ID])]
    missing = _missing_writes(lake, rows)
    loaded = [x for x in rows if _write_key(x) not in missing]
    broken = {x[t.CONTENT] for x in rows if _write_key(x) in missing}
    by_size: dict[int, set[str]] = {}
    written: dict[str, set[str]] = {}
    bounded: dict[str, list[tuple[str, TimeBounds]]] = {}
    for row in loaded:
        if row[t.CONTENT] in broken:
            written.setdefault(row[t.CONTENT], set()).add(row[c.TABLE])
        else:
            by_size.setdefault(row[t.BYTES], set()).add(row[t.CONTENT])
        if row[t.WHOLE]:
            between = TimeBounds(row[t.SINCE], row[t.UNTIL])
            bounded.setdefault(row[t.WHOLE], []).append((row[c.TABLE], between))
    return LoadedContents(
        {size: frozenset(contents) for size, contents in by_size.items()},
        {content: frozenset(tables) for content, tables in written.items()},
        bounded,
        {x[t.CONTENT]: x[t.LOAD_ID] for x in loaded},
        any(row[c.LOADED_AT] is None for row in loaded),
        sorted(
            (row for row in loaded if row[t.CONTENT] not in broken),
            key=lambda row: row[c.LOADED_AT] or datetime.now(UTC),
        ),
    )


def _write_key(row: Mapping[str, Any]) -> tuple[str, str]:
    """Return the target table and the Delta transaction ID from a row of the table `loads`."""
    return row[c.TABLE], row[t.TRANSACTION_ID] or row[t.LOAD_ID]


def _missing_writes(lake: Lake, rows: Sequence[Mapping[str, Any]]) -> set[tuple[str, str]]:
    """Return (table, transaction ID) of recorded loads whose rows never reached that table.

    Each lookup reads the table's log, or takes a write on Spark, so finished loads are trusted.
    """
    doubted = [x for x in rows if x[c.LOADED_AT] is None]
    if lake.backend.shows_transactions:
        finished = sorted((x for x in rows if x[c.LOADED_AT]), key=lambda x: x[c.LOADED_AT])
        oldest = dict(map(_write_key, reversed(finished)))
        recreated = {x for x in oldest if x and not _is_written(lake, x, oldest[x])}
        # Earlier releases set loaded_at before they wrote the rows.
        doubted += [x for x in finished if x[c.TABLE] in recreated or not x[t.TRANSACTION_ID]]
    return {x for x in {*map(_write_key, doubted)} if x[0] and not _is_written(lake, *x)}


def _is_written(lake: Lake, table: str, transaction_id: str) -> bool:
    """Return whether a load's write reached a table, judging by its Delta transaction ID.

    A MERGE on Spark records no transaction, so it is repeated.
    """
    return lake.exists(table) and lake.backend.probe_transaction(
        table, load_transaction(transaction_id)
    )
