"""Track which file contents a lake has loaded. Files are recognized by hash, not by name.

A "content" is the SHA-256 of a file's bytes. The table `loads` has a row for each content and each
table that it wrote to. A file that has grown is recognized because the hash of its first bytes is a
loaded content. A load with "time bounds" (--since and --until) takes only part of a file, and is
recorded under a hash of the content and the bounds.
"""

import hashlib
import os
from collections.abc import Collection, Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from datetime import UTC, datetime
from mmap import mmap
from operator import itemgetter
from typing import Any, Final, NamedTuple

import pyarrow as pa
import pyarrow.compute as pc

from clwl_spark.lakehouse.load.loaded.feed_period import FeedPeriod
from clwl_spark.lakehouse.load.records.counters import FROM, TO
from clwl_spark.lakehouse.load.tabular.file_table import replace_surrogates
from clwl_spark.lakehouse.store.lake import Lake
from clwl_spark.lakehouse.store.protocol import Transaction
from clwl_spark.spark.filesystem.locations import absolute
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
    loading,
)
from clwl_spark.tables import columns as c

_PERIOD_COLUMNS: Final = {
    PENDING_PUTS.name: (c.PUT_TIME, c.PUT_TIME),
    MESSAGES.name: (c.PUT_TIME, c.PUT_TIME),
    REPEATED_PUTS.name: (c.PUT_TIME, c.PUT_TIME),
    OBSERVED_ROUTES.name: (c.PUT_TIME, c.PUT_TIME),
    OBSERVED_COUNTS.name: (FROM, TO),
    STATUS_EVENTS.name: (loading.AT, loading.AT),
    FAILED_STARTS.name: (loading.AT, loading.AT),
    CONFIG_EVENTS.name: (loading.AT, loading.AT),
    COUNTER_READINGS.name: (loading.AT, loading.AT),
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
        first, last = row[loading.FIRST_RECORD], row[loading.LAST_RECORD]
        return cls(first, last) if first else None

    @classmethod
    def of_rows(cls, table: str, rows: pa.Table) -> "RecordTimes | None":
        """Return the period that some rows of a lake table cover; None if they have no time."""
        begin, end = _PERIOD_COLUMNS.get(table, (c.PUT_TIME, c.PUT_TIME))
        first = pc.min(rows[begin]).as_py()
        return cls(first, pc.max(rows[end]).as_py()) if first else None

    @classmethod
    def spanning(cls, parts: Iterable["RecordTimes | None"]) -> "RecordTimes | None":
        """Return the shortest period that includes all `parts`; None if there are none."""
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
    # Comparing the base names first saves resolving most paths.
    has_same_base_name = os.path.basename(name) == os.path.basename(other)  # noqa: PTH119
    # Standard input is never the same file as an earlier one.
    if name == STANDARD_INPUT_NAME or not has_same_base_name:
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
        times = [limit.isoformat() if limit else "" for limit in (self.since, self.until)]
        return "/".join(times) if any(times) else ""

    def within(self, table: str, rows: pa.Table) -> pa.Table:
        """Return the rows that lie entirely within a load's time bounds; all if it has none."""
        if not self.name or table not in _PERIOD_COLUMNS:
            return rows
        return rows.filter(self._contains(table, rows))

    def without(self, table: str, rows: pa.Table) -> pa.Table:
        """Return the opposite of `within`: the rows outside the bounds, or without a time."""
        if not self.name or table not in _PERIOD_COLUMNS:
            return rows.slice(0, 0)
        return rows.filter(pc.invert(self._contains(table, rows)))

    def _contains(self, table: str, rows: pa.Table) -> pa.ChunkedArray:
        begin, end = _PERIOD_COLUMNS[table]
        inside = pc.is_valid(rows[begin])
        if self.since is not None:
            has_begun = pc.greater_equal(rows[begin], _timestamp_scalar(self.since))
            inside = pc.and_kleene(inside, has_begun)
        if self.until is not None:
            # An interval may end at `until`, but an instant there belongs to the next period.
            is_before = pc.less if begin == end else pc.less_equal
            has_ended = is_before(rows[end], _timestamp_scalar(self.until))
            inside = pc.and_kleene(inside, has_ended)
        return inside


def _timestamp_scalar(time: datetime) -> pa.Scalar:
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
    digest = hashlib.sha256()
    hashed_bytes = 0
    hashes = {}
    with memoryview(data) as view:
        for size in sorted(sizes):
            if size > len(view):
                break
            digest.update(view[hashed_bytes:size])
            hashes[size] = digest.hexdigest()
            hashed_bytes = size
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

    contents: Mapping[int, Collection[str]] = field(default_factory=dict)
    written: Mapping[str, Collection[str]] = field(default_factory=dict)
    bounded: Mapping[str, Sequence[tuple[str, TimeBounds]]] = field(default_factory=dict)
    ids: Mapping[str, str] = field(default_factory=dict)
    has_unfinished: bool = False
    loads: Sequence[dict[str, Any]] = ()

    def part(
        self, data: bytes | mmap, *, grows: bool, size: int | None = None, bounds: str = ""
    ) -> NewPart:
        """Hash a file, and find out how much of it is already loaded.

        Args:
            grows: the format allows appending, so a loaded content may be a prefix of this one.
            size: the number of bytes to consider; None = all.
            bounds: `TimeBounds.name` of this load.
        """
        end = len(data) if size is None else size
        # Hash the whole file, and also its start at the size of each shorter content that is
        # loaded.
        sizes = {end, *(size for size in self.contents if grows and size < end)}
        return self.new_part(prefix_hashes(data, sizes), bounds)

    def new_part(self, hashes: Mapping[int, str], bounds: str) -> NewPart:
        """Return which part of an input is not loaded yet, given the hashes of its prefixes.

        For example, if the first 100 bytes of a file were loaded before it grew, the result has
        `start=100`.

        `hashes` maps a size to the hash of the input's first bytes up to that size. The greatest
        size is the whole input. For a Delta table, a size is a number of versions. `bounds` is
        --since and --until as text, or '' without them.
        """
        loaded_size = 0
        earlier_loads = []
        for size, prefix_hash in sorted(hashes.items()):
            if self.has(prefix_hash, size, bounds):
                loaded_size = size
                # A load is recorded under the plain hash, or under the bounded one if its time
                # bounds left rows out.
                recorded_as = (prefix_hash, _bounded_hash(prefix_hash, bounds))
                earlier_loads += [self.ids[digest] for digest in recorded_as if digest in self.ids]

        whole_hash = hashes[max(hashes)]
        bounded_hash = _bounded_hash(whole_hash, bounds)
        # A killed attempt may have recorded the input under either hash.
        written_tables = frozenset(
            [*self.written.get(whole_hash, ()), *self.written.get(bounded_hash, ())]
        )
        return NewPart(
            start=loaded_size,
            content=whole_hash,
            written=written_tables,
            within=bounded_hash,
            whole=whole_hash,
            earlier=self.bounded.get(whole_hash, ()),
            earlier_loads=earlier_loads,
        )

    def has(self, content: str, size: int, bounds: str = "") -> bool:
        """Return whether a file with this hash was loaded, whole or with the same time bounds."""
        digests = self.contents.get(size, ())
        return content in digests or _bounded_hash(content, bounds) in digests


def _bounded_hash(content: str, bounds: str) -> str:
    """Return the hash that identifies a load of a file within some time bounds; '' if none."""
    return hashlib.sha256(f"{content} {bounds}".encode()).hexdigest() if bounds else ""


def current_loads(lake: Lake) -> list[dict[str, Any]]:
    """Return the lake's records of loaded files (table `loads`), except the unloaded ones."""
    loads = lake.in_memory(LOADS.name).to_pylist()
    return [load for load in loads if load[loading.UNLOADED_AT] is None]


def ids_of_loads(loads: Iterable[Mapping[str, Any]]) -> set[str]:
    """Return the load IDs of some rows of `loads`, which has several rows for one load."""
    return {load[loading.LOAD_ID] for load in loads}


def read_loaded_contents(lake: Lake) -> LoadedContents:
    """Read the hashes of the files that the lake has loaded, to recognize them again.

    A killed load counts only for the tables that it wrote.
    """
    # A feed's delivery is compared with the stored puts, and is never skipped for its content.
    rows = [row for row in current_loads(lake) if not FeedPeriod.of_load(row[loading.LOAD_ID])]
    missing_writes = _missing_writes(lake, rows)
    written_rows = [row for row in rows if _write_of(row) not in missing_writes]
    partly_written = {row[loading.CONTENT] for row in rows if _write_of(row) in missing_writes}

    contents: dict[int, set[str]] = {}
    written: dict[str, set[str]] = {}
    bounded: dict[str, list[tuple[str, TimeBounds]]] = {}
    ids = {}
    complete_rows = []
    for row in written_rows:
        content = row[loading.CONTENT]
        ids[content] = row[loading.LOAD_ID]
        # A content counts as loaded only if none of its writes is missing.
        if content in partly_written:
            written.setdefault(content, set()).add(row[c.TABLE])
        else:
            contents.setdefault(row[loading.BYTES], set()).add(content)
            complete_rows.append(row)
        # Only a load that its time bounds cut short has WHOLE, the hash of its whole file.
        if row[loading.WHOLE]:
            bounds = TimeBounds(row[loading.SINCE], row[loading.UNTIL])
            bounded.setdefault(row[loading.WHOLE], []).append((row[c.TABLE], bounds))

    has_unfinished = any(row[c.LOADED_AT] is None for row in written_rows)
    complete_rows.sort(key=lambda row: row[c.LOADED_AT] or datetime.now(UTC))
    return LoadedContents(contents, written, bounded, ids, has_unfinished, complete_rows)


class _Write(NamedTuple):
    """A load's write to one table. `table` is '' if the load had no rows."""

    table: str
    transaction_id: str


def _write_of(load: Mapping[str, Any]) -> _Write:
    # Without an ID of its own, the transaction is named after the load.
    return _Write(load[c.TABLE], load[loading.TRANSACTION_ID] or load[loading.LOAD_ID])


def _missing_writes(lake: Lake, loads: Sequence[Mapping[str, Any]]) -> set[_Write]:
    """Return the writes that `loads` records, but whose rows are not in their table.

    A load is recorded before its rows are written, so a kill can leave such a write. So can
    deleting a table. A check is slow, so the other finished writes are trusted.
    """
    # A load without LOADED_AT has not finished.
    doubted = [load for load in loads if load[c.LOADED_AT] is None]
    # Finished loads are checked only if the Delta log can be read. Otherwise each check would take
    # a write on Spark.
    if lake.backend.shows_transactions:
        finished = [load for load in loads if load[c.LOADED_AT]]
        finished.sort(key=itemgetter(c.LOADED_AT))
        # A table that was created again lacks the transaction of its oldest load, which wins here.
        oldest_writes = dict(map(_write_of, reversed(finished)))
        recreated = {
            table
            for table, transaction_id in oldest_writes.items()
            if table and not _is_written(lake, table, transaction_id)
        }
        # A load without a transaction ID set loaded_at before it wrote.
        doubted += [
            load
            for load in finished
            if load[c.TABLE] in recreated or not load[loading.TRANSACTION_ID]
        ]
    writes = set(map(_write_of, doubted))
    return {write for write in writes if write.table and not _is_written(lake, *write)}


def _is_written(lake: Lake, table: str, transaction_id: str) -> bool:
    """Return whether a load's write reached a table, judging by its Delta transaction ID.

    A MERGE on Spark records no transaction, so it counts as not written and is repeated. That is
    harmless, because it merges by key.
    """
    return lake.exists(table) and lake.backend.probe_transaction(
        table, load_transaction(transaction_id)
    )
