"""Which snapshots exist, when each is in force, and which semantics a lake uses."""

from collections.abc import Iterable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from contextvars import ContextVar
from dataclasses import dataclass
from datetime import datetime
from functools import cached_property
from typing import Any, Final, NamedTuple

import pyarrow as pa

from clwl_spark.errors import InputError, LakeStateError
from clwl_spark.mq.algorithm.rules import NEWEST, Semantics
from clwl_spark.mq.vocabulary import (
    Algorithm,
    ChannelHandles,
    Edition,
    NullOpenId,
    RouteSource,
    SnapshotStatus,
)
from clwl_spark.snapshots.table_source import TableSource
from clwl_spark.tables import RUNS, SNAPSHOT_REPLACEMENTS, SNAPSHOTS, STATUS_TABLES
from clwl_spark.tables import columns as c
from clwl_spark.tables.runs import DYNAMIC_PREFIXES
from clwl_spark.tables.timestamps import format_timestamp, from_epoch_micros, to_epoch_micros

_MAX_NAMES_IN_ERROR: Final = 10
_VALID: Final = SnapshotStatus.VALID.value
_COLUMNS: Final = (c.SNAPSHOT_ID, c.VALID_FROM, c.STATUS, c.BEING_WRITTEN, c.BASE, c.CHANGED_TABLES)
_LAST_READ: Final[dict[str, tuple[pa.Table, "SnapshotCatalog"]]] = {}
"""The last catalog and its rows, by lake. Every batch needs it, and it rarely changes."""


class MissingSnapshotError(InputError):
    """The lake has no such snapshot, or no valid one at all."""


class SnapshotRef(NamedTuple):
    """A snapshot that a run uses.

    Attributes:
        valid_from: when it comes into force, in microseconds since 1970, UTC.
        continues: it is stored as changes of only channel status against the previous snapshot.
    """

    snapshot_id: str
    valid_from: int
    continues: bool = False


def timeline_starts(refs: Iterable[SnapshotRef]) -> tuple[SnapshotRef, ...]:
    """Return the snapshots other than those that change only channel status."""
    return tuple(x for x in refs if not x.continues)


def without_timelines(refs: Iterable[SnapshotRef]) -> tuple[SnapshotRef, ...]:
    """Return the snapshots, unmarking those that change only channel status.

    Each then gets its own routes, as a workload exit requires.
    """
    return tuple(x._replace(continues=False) for x in refs)


class SnapshotHead(NamedTuple):
    """A snapshot's row in `snapshots`; `valid_from` in microseconds since 1970, UTC.

    `rivals` counts the snapshots with the same start that were ingested later, and `replaced_by`
    is one of those that is valid.
    """

    snapshot_id: str
    valid_from: int | None
    status: str | None
    being_written: bool
    base: str | None = None
    changed_tables: str | None = None
    rivals: int = 0
    replaced_by: str | None = None

    @property
    def is_valid(self) -> bool:
        """Whether routing uses this snapshot."""
        return self.status == _VALID and self.valid_from is not None and not self.replaced_by

    def continues(self, earlier: str | None) -> bool:
        """Return whether this snapshot is stored as only channel status changes to `earlier`."""
        return self.base == earlier and {*(self.changed_tables or "").split(",")} <= {
            *STATUS_TABLES
        }

    @property
    def order(self) -> tuple[bool, int, int, bytes]:
        """The snapshot's sort key: start time (none first), ingest order, then name (S1)."""
        start = self.valid_from
        return start is not None, start or 0, -self.rivals, self.snapshot_id.encode()


_SKIPPED: Final[ContextVar[tuple[dict[SnapshotHead, str | None], ...]]] = ContextVar(
    "skipped snapshots", default=()
)


@contextmanager
def recording_skipped() -> Iterator[dict[SnapshotHead, str | None]]:
    """Collect, during a `with` block, each invalid snapshot skipped and the one used instead."""
    skipped: dict[SnapshotHead, str | None] = {}
    outer = _SKIPPED.set((*_SKIPPED.get(), skipped))
    try:
        yield skipped
    finally:
        _SKIPPED.reset(outer)


@dataclass(frozen=True)
class SnapshotCatalog:
    """The snapshots of the lake at `root`, in order of validity."""

    root: str
    ordered: Sequence[SnapshotHead]

    @cached_property
    def valid(self) -> list[SnapshotHead]:
        """The snapshots that routing uses."""
        return [x for x in self.ordered if x.is_valid]

    @cached_property
    def refs(self) -> tuple[SnapshotRef, ...]:
        """The name and start time of each valid snapshot, in order."""
        return self.refs_for(x.snapshot_id for x in self.valid)

    def refs_for(self, names: Iterable[str]) -> tuple[SnapshotRef, ...]:
        """Return references to the named snapshots that exist, in order, whatever their status."""
        used = set(names)
        heads = [x for x in self.ordered if x.snapshot_id in used]
        before = [None, *(x.snapshot_id for x in heads)]
        return tuple(
            SnapshotRef(x.snapshot_id, x.valid_from or 0, continues=x.continues(earlier))
            for x, earlier in zip(heads, before, strict=False)
        )

    def in_force(self, at: int) -> str | None:
        """Return the valid snapshot in force at a microsecond; None if there is none yet (S1)."""
        return next((x.snapshot_id for x in reversed(self.refs) if x.valid_from <= at), None)

    def with_same_definitions(self, name: str) -> list[str]:
        """List a snapshot, after the earlier ones of its timeline that differ only in status."""
        names: list[str] = []
        for ref in self.refs:
            names = [*names, ref.snapshot_id] if ref.continues else [ref.snapshot_id]
            if ref.snapshot_id == name:
                return names
        return [name]

    def fallback_for(self, head: SnapshotHead) -> str | None:
        """Return the valid snapshot that routing uses instead of an invalid one, or None."""
        valid = [x for x in self.valid if x != head and x.order[:2] <= head.order[:2]]
        return valid[-1].snapshot_id if valid else None

    def passed_over(self) -> list[tuple[str, str | None]]:
        """List the quarantined snapshots after the last valid one, each with its fallback.

        Partly written snapshots are left out.
        """
        valid = [at for at, x in enumerate(self.ordered) if x.is_valid]
        return [
            (x.snapshot_id, self.fallback_for(x))
            for x in self.ordered[valid[-1] + 1 if valid else 0 :]
            if x.status == SnapshotStatus.QUARANTINED.value and not x.being_written
        ]

    def note_skipped(self, since: int | None = None, until: int | None = None) -> None:
        """Note which invalid snapshots a period skips, so that the user can be warned.

        They go to any active `recording_skipped` context. Times are in microseconds. `since`
        defaults to `until`, and that to the latest snapshot.
        """
        for head in reversed(self.ordered):
            if head.valid_from is None or (until is not None and head.valid_from > until):
                continue
            if head.replaced_by:
                continue
            if head.is_valid and (since is None or head.valid_from <= since):
                return
            if not head.is_valid and (used := self.fallback_for(head)):
                for recorded in _SKIPPED.get():
                    recorded[head] = used

    def whole(self, name: str | None) -> SnapshotHead:
        """Return a completely written snapshot: the named one, or else the newest.

        Raises:
            InputError: it does not exist, or is only partly written.
        """
        if name is None:
            complete = [x for x in self.ordered if not x.being_written]
            if not complete:
                raise InputError(
                    f"there is no snapshot (stored cluster configuration) in {self.root}. Create "
                    "one with `clwl ingest`"
                )
            return complete[-1]
        self.require(name)
        head = next(x for x in self.ordered if x.snapshot_id == name)
        if head.being_written:
            raise InputError(
                f"snapshot '{name}' in {self.root} is only partly written; ingest its files again"
            )
        return head

    def history(self, at: datetime | None = None) -> dict[str, datetime]:
        """Return the start time of each valid snapshot up to `at`, or of all, in order.

        Raises:
            MissingSnapshotError: no snapshot is valid by then.

        Source: SEMANTICS S1, C1 (order).
        """
        valid = [(x.snapshot_id, from_epoch_micros(x.valid_from)) for x in self.refs]
        starts = {name: since for name, since in valid if at is None or since <= at}
        if starts:
            self.note_skipped(until=None if at is None else to_epoch_micros(at))
            return starts
        self.chosen(None)
        name, since = valid[0]
        requested, first = (format_timestamp(x, "seconds") for x in (at or since, since))
        raise MissingSnapshotError(
            f"{requested} is before the first valid snapshot in {self.root} ({name}, valid "
            f"from {first}). "
            "Specify that time or a later one."
        )

    def require(self, *names: str) -> None:
        """Raise `MissingSnapshotError` unless all of the named snapshots exist."""
        existing = [x.snapshot_id for x in self.ordered]
        if unknown := [x for x in names if x not in existing]:
            more = (
                f" and {len(existing) - _MAX_NAMES_IN_ERROR} more"
                if len(existing) > _MAX_NAMES_IN_ERROR
                else ""
            )
            raise MissingSnapshotError(
                f"no snapshot '{unknown[0]}' in {self.root}. Specify one of those available: "
                f"{', '.join(existing[-_MAX_NAMES_IN_ERROR:]) or 'none'}{more}"
            )

    def chosen(self, name: str | None) -> str:
        """Return the named snapshot, whatever its status, or by default the last valid one.

        Raises:
            MissingSnapshotError: there is no such snapshot.
        """
        if name is not None:
            self.require(name)
            return name
        if not self.valid:
            raise MissingSnapshotError(
                f"no valid snapshot (stored cluster configuration) in {self.root}. Create one "
                "with `clwl ingest` or `clwl generate`. If one exists, run `clwl validate` to "
                "see which checks it fails, or select it with --snapshot"
            )
        self.note_skipped()
        return self.valid[-1].snapshot_id

    def replaced_by(self, snapshot_id: str) -> list[str]:
        """List the valid snapshots that this one supersedes, having the same start time."""
        replaced = (x for x in self.ordered if x.replaced_by == snapshot_id)
        return [x.snapshot_id for x in replaced if x.status == _VALID]

    def valid_up_to(self, snapshot_id: str) -> list[str]:
        """List the valid snapshots up to and including a snapshot of any status, in order."""
        names = [x.snapshot_id for x in self.ordered]
        upto = self.ordered[: names.index(snapshot_id) + 1]
        return [x.snapshot_id for x in upto if x.is_valid]


def snapshot_catalog(source: TableSource) -> SnapshotCatalog:
    """Read the catalog of a lake's snapshots. Raise `MissingLakeError` if it has no such table."""
    rows = source.in_memory(SNAPSHOTS.name, names=_COLUMNS, or_empty=False)
    last = _LAST_READ.get(source.root)
    if last is None or not last[0].equals(rows):
        last = rows, SnapshotCatalog(source.root, _sorted_heads(source, rows))
        _LAST_READ.clear()
        _LAST_READ[source.root] = last
    return last[1]


def _sorted_heads(source: TableSource, rows: pa.Table) -> tuple[SnapshotHead, ...]:
    """Convert rows of the table `snapshots` to metadata objects, sorted by start time."""
    columns = {x: rows[x] for x in _COLUMNS}
    columns[c.VALID_FROM] = rows[c.VALID_FROM].cast(pa.int64())
    columns[c.BEING_WRITTEN] = rows[c.BEING_WRITTEN].fill_null(False)
    heads = [*map(SnapshotHead, *(x.to_pylist() for x in columns.values()))]
    if len({x.valid_from for x in heads}) < len(heads):
        heads = _with_replacements(heads, source.in_memory(SNAPSHOT_REPLACEMENTS.name))
    return tuple(sorted(heads, key=lambda x: x.order))


def _with_replacements(heads: Sequence[SnapshotHead], replacements: pa.Table) -> list[SnapshotHead]:
    """Mark the snapshots that a later ingest with the same start time replaces.

    Earlier releases wrote no `snapshot_replacements`, so their ties are broken by name.
    """
    by_name = {x.snapshot_id: x for x in heads}
    rivals: dict[str, list[SnapshotHead]] = {x: [] for x in by_name}
    for row in replacements.to_pylist():
        if row[c.SNAPSHOT_ID] in by_name and row[c.REPLACES] in by_name:
            rivals[row[c.REPLACES]].append(by_name[row[c.SNAPSHOT_ID]])

    def ranked(head: SnapshotHead) -> SnapshotHead:
        later = rivals[head.snapshot_id]
        valid = (x.snapshot_id for x in later if x.is_valid)
        last = min(valid, key=lambda x: len(rivals[x]), default=None)
        return head._replace(rivals=len(later), replaced_by=last)

    return [*map(ranked, heads)]


def select_snapshot(source: TableSource, name: str | None, at: datetime | None = None) -> str:
    """Return the snapshot in force at `at`, or else the named one, or else the last valid one.

    Raises:
        MissingSnapshotError: there is none.
        MissingLakeError: the lake has no snapshots.
    """
    catalog = snapshot_catalog(source)
    return catalog.chosen(name) if at is None else list(catalog.history(at))[-1]


def require_snapshots(source: TableSource, *snapshot_ids: str) -> None:
    """Raise `MissingSnapshotError` unless the lake has all of these snapshots."""
    snapshot_catalog(source).require(*snapshot_ids)


def lake_semantics(source: TableSource) -> Semantics:
    """Return the MQ algorithm version and options that the last stored routing run used.

    If there has been no run, return the newest.
    """
    rows = source.greatest(RUNS.name, "batch_id") if source.exists(RUNS.name) else []
    if not rows:
        return NEWEST
    return run_semantics(rows[0])


def run_semantics(row: Mapping[str, Any]) -> Semantics:
    """Read the algorithm version and options from a row of `runs`; missing ones are the oldest.

    Raises:
        LakeStateError: this release does not support them.
    """
    try:
        return Semantics(
            Algorithm(row["algorithm"]),
            Edition(row.get("edition") or Edition.FIRST),
            NullOpenId(row.get("null_open_id") or NullOpenId.OWN),
            tuple(row.get(DYNAMIC_PREFIXES) or NEWEST.dynamic_prefixes),
            ChannelHandles(row.get("channel_handles") or NEWEST.channel_handles),
            RouteSource(row.get("binding_source") or NEWEST.binding_source),
        )
    except ValueError as error:
        raise LakeStateError(
            "the lake was routed by another version of clwl with options that this one does "
            f"not support ({error}). Use that version or a newer one."
        ) from error
