"""Track which file contents a lake has loaded."""

import hashlib
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from datetime import datetime
from mmap import mmap
from typing import Any, Final

import pyarrow as pa
import pyarrow.compute as pc

from clwl_spark.store.lake import Lake
from clwl_spark.store.protocol import Transaction
from clwl_spark.tables import (
    CONFIG_EVENTS,
    COUNTER_READINGS,
    LOADS,
    MESSAGES,
    OBSERVED_COUNTS,
    OBSERVED_ROUTES,
    REPEATED_PUTS,
    STATUS_EVENTS,
)
from clwl_spark.tables import columns as c
from clwl_spark.tables import loading as t
from clwl_spark.traffic.records.counters import FROM, TO

# MERGED bounds:
# Rows between two moments: what else files hold is left in them.


_MOMENTS: Final = {
    MESSAGES.name: (c.PUT_TIME, c.PUT_TIME),
    REPEATED_PUTS.name: (c.PUT_TIME, c.PUT_TIME),
    OBSERVED_ROUTES.name: (c.PUT_TIME, c.PUT_TIME),
    OBSERVED_COUNTS.name: (FROM, TO),
    STATUS_EVENTS.name: (t.AT, t.AT),
    CONFIG_EVENTS.name: (t.AT, t.AT),
    COUNTER_READINGS.name: (t.AT, t.AT),
}
"""Table -> the columns that begin and end what its rows are about."""


@dataclass(frozen=True, slots=True)
class TimeBounds:
    """What is loaded.

    Attributes:
        since: rows of before are not; None = all of them are.
        until: rows of this moment and later are not; None = all of them are.
    """

    since: datetime | None = None
    until: datetime | None = None

    @property
    def name(self) -> str:
        """What tells these bounds from others; "" = there are none."""
        moments = [x.isoformat() if x else "" for x in (self.since, self.until)]
        return "/".join(moments) if any(moments) else ""

    def within(self, table: str, rows: pa.Table) -> pa.Table:
        """The rows between the bounds; a count whole in them; those without a moment are not."""
        if not self.name or table not in _MOMENTS:
            return rows
        return rows.filter(self._hold(table, rows))

    def without(self, table: str, rows: pa.Table) -> pa.Table:
        """The rows that `within` leaves out."""
        if not self.name or table not in _MOMENTS:
            return rows.slice(0, 0)
        return rows.filter(pc.invert(self._hold(table, rows)))

    def _hold(self, table: str, rows: pa.Table) -> pa.ChunkedArray:
        """(rows,) whether each is between the bounds."""
        begin, end = _MOMENTS[table]
        inside = pc.is_valid(rows[begin])
        if self.since is not None:
            inside = pc.and_kleene(inside, pc.greater_equal(rows[begin], _scalar(self.since)))
        if self.until is not None:
            before = pc.less if begin == end else pc.less_equal
            inside = pc.and_kleene(inside, before(rows[end], _scalar(self.until)))
        return inside


def _scalar(moment: datetime) -> pa.Scalar:
    return pa.scalar(moment, pa.timestamp("us", "UTC"))


# MERGED ledger:
# Which contents of files a lake has loaded already, by their bytes and not by their names.


_APPLICATION: Final = "clwl-load-"
_ID_LENGTH: Final = 16


def once(transaction_id: str) -> Transaction:
    """Return the Delta transaction that keeps a load's append from being done twice."""
    return Transaction(f"{_APPLICATION}{transaction_id}", 1)


def load_id_of(content: str) -> str:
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
    """What of a file is new.

    Attributes:
        start: bytes of it that the lake has.
        content: the SHA-256 of all of it.
        written: tables that have its rows already: a run was killed before the others had.
        within: what it is known by where only its rows between some moments are loaded.
        whole: `content`, also where only such rows are loaded.
        earlier: tables that have rows of all of it already, and the bounds of these rows.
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
    """What a lake has loaded.

    Attributes:
        contents: size -> SHA-256 of contents of this size, whole in all their tables.
        written: SHA-256 of a content that is not whole -> the tables that have its rows.
        bounded: SHA-256 of a content -> tables that have rows of it, and the bounds of these rows.
        ids: SHA-256 of a content -> the ID of its load.
    """

    contents: Mapping[int, frozenset[str]] = field(default_factory=dict)
    written: Mapping[str, frozenset[str]] = field(default_factory=dict)
    bounded: Mapping[str, Sequence[tuple[str, TimeBounds]]] = field(default_factory=dict)
    ids: Mapping[str, str] = field(default_factory=dict)

    def part(
        self, data: bytes | mmap, *, grows: bool, size: int | None = None, bounds: str = ""
    ) -> NewPart:
        """What of a file's bytes is new; `start` is their number where nothing is.

        Args:
            data: the whole file.
            grows: it is of lines, so that more can come behind what was loaded.
            size: how many of its bytes count; None = all.
            bounds: the moments between which its rows are loaded; "" = all of them are.
        """
        end = len(data) if size is None else size
        sizes = {end, *(x for x in self.contents if grows and x < end)}
        return self.new_part(prefix_hashes(data, sizes), bounds)

    def new_part(self, hashes: Mapping[int, str], bounds: str) -> NewPart:
        """Return what is new in a content, given its hash at its full size and at earlier ones."""
        known = {size: x for size, x in sorted(hashes.items()) if self.has(x, size, bounds)}
        content = hashes[max(hashes)]
        within = _within(content, bounds)
        written = self.written.get(content, frozenset()) | self.written.get(within, frozenset())
        ids = [
            self.ids[y] for x in known.values() for y in (x, _within(x, bounds)) if y in self.ids
        ]
        bounded = self.bounded.get(content, ())
        return NewPart(max(known, default=0), content, written, within, content, bounded, ids)

    def has(self, content: str, size: int, bounds: str = "") -> bool:
        """Whether a content of this size is loaded: all of it, or its rows between these bounds."""
        digests = self.contents.get(size, ())
        return content in digests or _within(content, bounds) in digests


def _within(content: str, bounds: str) -> str:
    """What a content is known by of which only rows between some moments are loaded."""
    return hashlib.sha256(f"{content} {bounds}".encode()).hexdigest() if bounds else ""


def current_loads(lake: Lake) -> list[dict[str, Any]]:
    """Return the rows of `loads`, without those that were unloaded."""
    return [x for x in lake.in_memory(LOADS.name).to_pylist() if x[t.UNLOADED_AT] is None]


def known_contents(lake: Lake) -> LoadedContents:
    """Return what the lake has loaded. A killed load counts only for the tables that it wrote."""
    rows = current_loads(lake)
    missing = _not_written(lake, rows)
    loaded = [x for x in rows if _write_of(x) not in missing]
    broken = {x[t.CONTENT] for x in rows if _write_of(x) in missing}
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
    )


def _write_of(row: Mapping[str, Any]) -> tuple[str, str]:
    return row[c.TABLE], row[t.TRANSACTION_ID] or row[t.LOAD_ID]


def _not_written(lake: Lake, rows: Sequence[Mapping[str, Any]]) -> set[tuple[str, str]]:
    """Return (table, transaction) of the writes that a table does not have.

    Each lookup reads the table's log, or takes a write on Spark, so finished loads are trusted.
    """
    doubted = [x for x in rows if x[c.LOADED_AT] is None]
    if lake.backend.shows_transactions:
        finished = sorted((x for x in rows if x[c.LOADED_AT]), key=lambda x: x[c.LOADED_AT])
        oldest = dict(map(_write_of, reversed(finished)))
        recreated = {x for x in oldest if x and not _is_written(lake, x, oldest[x])}
        # Earlier releases set loaded_at before they wrote the rows.
        doubted += [x for x in finished if x[c.TABLE] in recreated or not x[t.TRANSACTION_ID]]
    return {x for x in {*map(_write_of, doubted)} if x[0] and not _is_written(lake, *x)}


def _is_written(lake: Lake, table: str, transaction_id: str) -> bool:
    """Whether a table has a run's transaction; a MERGE of Spark's has none, and is done again."""
    return lake.exists(table) and lake.backend.probe_transaction(table, once(transaction_id))
