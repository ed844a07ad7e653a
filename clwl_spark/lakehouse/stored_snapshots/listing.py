"""List a lake's snapshots: their sizes, their gate results, and the runs that used them.

A row of `runs` lists the newest snapshots, and all that differ from the previous run's list. It
omits the older ones, and stores their number and a hash of their names. The hash lets a run check
its own list against the previous row without reading any earlier row.
"""

from collections import Counter
from collections.abc import Collection, Iterator, Mapping, Sequence
from dataclasses import asdict, dataclass
from datetime import datetime
from functools import reduce
from itertools import takewhile
from operator import eq
from typing import Any, Final

import pyarrow.compute as pc
import xxhash
from pyspark.sql import DataFrame
from pyspark.sql import functions as F

from clwl_spark.errors import LakeStateError, first_names
from clwl_spark.lakehouse.store.lake import Lake
from clwl_spark.lakehouse.stored_snapshots.repeats import Repeat, read_repeats
from clwl_spark.mq.vocabulary import SnapshotStatus
from clwl_spark.rows import Row
from clwl_spark.snapshots.catalog import EARLIER, SnapshotCatalog, SnapshotRef, snapshot_catalog
from clwl_spark.snapshots.comparison import CONTENT, WRITABLE
from clwl_spark.snapshots.losses import distinct
from clwl_spark.snapshots.table_source import TableSource, by_snapshot_id, column_tuples
from clwl_spark.tables import EVENT_MARKS, GATE_RESULTS, RUNS, SNAPSHOT_CHANGES, SNAPSHOTS
from clwl_spark.tables import columns as c
from clwl_spark.tables.gates import JUDGED_AT, SNAPSHOT_LOADED_AT
from clwl_spark.tables.runs import OMITTED_HASH, OMITTED_SNAPSHOTS
from clwl_spark.tables.timestamps import optional_timestamp
from clwl_spark.tables.topology import ADDED, CHANGE, REMOVED

_VALID: Final = SnapshotStatus.VALID.value
_ROWS_GAINED: Final = {ADDED: 1, REMOVED: -1}


@dataclass(frozen=True, slots=True)
class SnapshotEntry:
    """One snapshot, as `clwl snapshots` lists it. Times are in UTC.

    Attributes:
        status: VALID or QUARANTINED.
        being_written: it is withdrawn because its rows are being replaced, or that was interrupted.
        base_changed: its base has changed since, so the same files would now give another result.
        rows: counts by table; `ingest_rejects` counts the rejected records.
        replaced_by: a later snapshot with the same start, which routing uses instead.
    """

    snapshot_id: str
    valid_from: datetime | None
    status: str | None
    being_written: bool
    source: str | None
    base: str | None
    base_changed: bool
    loaded_at: datetime | None
    rows: dict[str, int]
    replaced_by: str | None = None

    def to_json(self) -> dict[str, Any]:
        return {
            **asdict(self),
            "valid_from": optional_timestamp(self.valid_from),
            "loaded_at": optional_timestamp(self.loaded_at),
        }


def list_snapshots(lake: Lake) -> list[SnapshotEntry]:
    """Return all snapshots, in the order in which they come into force."""
    counts = _count_rows(lake)
    heads = by_snapshot_id(lake.in_memory(SNAPSHOTS.name))
    entries = []
    for listed in snapshot_catalog(lake, or_empty=True).ordered:
        head = heads.get(listed.snapshot_id)
        # The catalog is read separately, so it can have a snapshot that was written meanwhile.
        if head is None:
            continue
        base_loaded_at = heads.get(head[c.BASE], {}).get(c.LOADED_AT)
        entry = SnapshotEntry(
            snapshot_id=listed.snapshot_id,
            valid_from=head[c.VALID_FROM],
            status=head[c.STATUS],
            being_written=bool(head[c.BEING_WRITTEN]),
            source=head[c.SOURCE],
            base=head[c.BASE],
            base_changed=has_base_changed(
                head[c.LOADED_AT], head[c.BASE_LOADED_AT], base_loaded_at
            ),
            loaded_at=head[c.LOADED_AT],
            rows={table: counts.get((listed.snapshot_id, table), 0) for table in WRITABLE},
            replaced_by=listed.replaced_by,
        )
        entries.append(entry)
    return entries


def derived_snapshots(lake: Lake, snapshot_id: str) -> tuple[str, ...]:
    """Return the names of the snapshots that have this one as their base, in order."""
    return tuple(sorted(distinct(lake.in_memory(SNAPSHOTS.name), c.SNAPSHOT_ID, base=snapshot_id)))


def has_base_changed(
    loaded_at: datetime | None, base_then: datetime | None, base_now: datetime | None
) -> bool:
    """Return whether a snapshot's base has changed since the snapshot was created from it.

    Args:
        loaded_at: the snapshot's `loaded_at`.
        base_then: its `base_loaded_at`; None = unknown.
        base_now: its base's `loaded_at`; None = the base is missing.
    """
    if base_now is None:
        return False
    if base_then is not None:
        return base_then != base_now
    # The base's version was not recorded, so it counts as changed if it was written later.
    return loaded_at is not None and base_now > loaded_at


def _count_rows(lake: Lake) -> dict[tuple[str, str], int]:
    """Count the rows of each (snapshot, table), including snapshots stored only as changes."""
    frames = []
    for table in WRITABLE:
        by_snapshot = lake.stored(table).groupBy(c.SNAPSHOT_ID).count()
        frames.append(by_snapshot.select(F.lit(table).alias("of"), "*"))
    rows = reduce(DataFrame.unionByName, frames).collect()
    counts = Counter({(snapshot_id, table): count for table, snapshot_id, count in rows})
    patches = lake.patches()
    if not patches:
        return counts

    # A patch of a timeline has the rows of the patch before it, plus those added, minus those
    # removed.
    gained: Counter[tuple[str, str]] = Counter()
    for change in lake.in_memory(SNAPSHOT_CHANGES.name).to_pylist():
        gained[change[c.SNAPSHOT_ID], change[c.TABLE]] += _ROWS_GAINED.get(change[CHANGE], 0)

    last_patch_of_root: dict[str, str] = {}
    for patch_id, patch in patches.items():
        previous_id = last_patch_of_root.get(patch.root, patch.root)
        for table in CONTENT:
            counts[patch_id, table] = counts[previous_id, table] + gained[patch_id, table]
        last_patch_of_root[patch.root] = patch_id
    return counts


class UncheckedSnapshotError(LakeStateError):
    """Routing would use a snapshot that no gate has checked, and the settings forbid that."""

    @classmethod
    def of(cls, lake: TableSource, names: Sequence[str]) -> "UncheckedSnapshotError":
        return cls(
            f"the quality gates have not checked snapshot(s) {first_names(names)} in lake "
            f"{lake.root}, so no message was routed with them. Run `clwl validate` first"
        )


def checked_snapshots(lake: TableSource) -> set[str]:
    """Return the snapshots whose current content went through all quality gates, pass or fail."""
    heads = lake.in_memory(SNAPSHOTS.name, names=(c.SNAPSHOT_ID, c.LOADED_AT, c.STATUS))
    loaded_at = dict(column_tuples(heads, c.SNAPSHOT_ID, c.LOADED_AT))
    status = dict(column_tuples(heads, c.SNAPSHOT_ID, c.STATUS))

    keys = ["validation_id", c.SNAPSHOT_ID, SNAPSHOT_LOADED_AT]
    results = lake.in_memory(GATE_RESULTS.name, "scope", ["topology"], names=(*keys, "verdict"))
    # A validation in which a gate could not run does not count, nor one of other content.
    validations = set(column_tuples(results.group_by(keys).aggregate([]), *keys))
    validations -= set(column_tuples(results.filter(pc.field("verdict") == "ERROR"), *keys))
    checked = {name for _, name, time in validations if (name, time) in loaded_at.items()}

    # A restored repeat has the content of the snapshot that it repeated, and shares its validation.
    for repeat in read_repeats(lake, restored=True):
        has_passed = repeat.snapshot_id in checked and status[repeat.snapshot_id] == _VALID
        if has_passed and loaded_at.get(repeat.name) == repeat.loaded_at:
            checked.add(repeat.name)
    # The copy that serves the puts before the first capture has that capture's content.
    checked |= {snapshot_id + EARLIER for snapshot_id in checked} & loaded_at.keys()
    # The patches that were derived from events count as checked if their root is. Events record
    # what MQ did, so there is nothing to quarantine.
    return checked | {patch for patch, root in automatic_patches(lake).items() if root in checked}


def unchecked_repeats(lake: TableSource) -> list[Repeat]:
    """Return the repeats that have come since their snapshot was last validated."""
    repeats = read_repeats(lake)
    if not repeats:
        return []
    results = lake.in_memory(
        GATE_RESULTS.name, "scope", ["topology"], names=(c.SNAPSHOT_ID, JUDGED_AT)
    )
    latest = results.group_by(c.SNAPSHOT_ID).aggregate([(JUDGED_AT, "max")])
    judged_at = dict(column_tuples(latest, c.SNAPSHOT_ID, f"{JUDGED_AT}_max"))
    return [
        repeat
        for repeat in repeats
        if repeat.loaded_at >= judged_at.get(repeat.snapshot_id, repeat.loaded_at)
    ]


def automatic_patches(lake: TableSource) -> dict[str, str]:
    """Map each patch of an automatic timeline to its root, the whole snapshot that it starts from.

    A timeline is automatic if it was derived from loaded events.
    """
    patches = lake.patches() if isinstance(lake, Lake) else {}
    marks = lake.in_memory(EVENT_MARKS.name)
    # `event_marks` has a row for each root.
    roots = set(marks[c.SNAPSHOT_ID].to_pylist())
    return {patch_id: patch.root for patch_id, patch in patches.items() if patch.root in roots}


def unchecked_among(catalog: SnapshotCatalog, checked: Collection[str]) -> list[str]:
    """Return the snapshots that routing can use but no quality gate has checked, oldest first.

    A snapshot that only changes the channel statuses of a checked one counts as checked too,
    because a timeline can have thousands of those.
    """
    passed = set()
    unchecked = []
    for head in catalog.valid:
        # `continues` means that it differs from its base only in the status of channels.
        if head.snapshot_id in checked or (head.base in passed and head.continues(head.base)):
            passed.add(head.snapshot_id)
        else:
            unchecked.append(head.snapshot_id)
    return unchecked


def usable_snapshots(lake: TableSource, *, only_checked: bool) -> tuple[SnapshotRef, ...]:
    """Return the valid topology snapshots to route with, in the order they take effect.

    They are read once, so that none escapes the `only_checked` test.

    Raises:
        UncheckedSnapshotError: `only_checked` is set, and one of them is unchecked.
    """
    if not only_checked:
        return snapshot_catalog(lake).refs
    # In this order, because `validate` quarantines a snapshot before it records the results.
    checked = checked_snapshots(lake)
    catalog = snapshot_catalog(lake)
    if unchecked := unchecked_among(catalog, checked):
        raise UncheckedSnapshotError.of(lake, unchecked)
    return catalog.refs


def unchecked_snapshots(lake: TableSource) -> list[str]:
    """Return the snapshots that routing can use although no gate has checked them."""
    if not lake.exists(SNAPSHOTS.name):
        return []
    return unchecked_among(snapshot_catalog(lake), checked_snapshots(lake))


ALWAYS_LISTED: Final = 10
_BATCH: Final = "batch_id"
_LISTED: Final = "snapshots"


@dataclass(frozen=True, slots=True)
class KnownSnapshots:
    """The snapshots of consecutive runs, between which snapshots were only added at the end.

    `names` are the last run's, in order. `counts` says by batch how many of them its run knew.
    """

    names: tuple[str, ...]
    counts: dict[int, int]


def omitted_hash(names: Sequence[str]) -> str | None:
    """Hash the snapshot names that a row of `runs` leaves out to save space; None if none."""
    return xxhash.xxh3_128_hexdigest("\0".join(names).encode()) if names else None


def omits_start_of(row: Mapping[str, Any], names: Sequence[str]) -> bool:
    """Return whether `names` begins with the snapshot names that a row of `runs` omits."""
    omitted_count = row[OMITTED_SNAPSHOTS] or 0
    return bool(omitted_hash(names[:omitted_count]) == row[OMITTED_HASH])


def omissible(previous: Mapping[str, Any], names: Sequence[str]) -> int:
    """Return how many of its oldest snapshot names a run need not list in its row of `runs`.

    They are those at the start that it shares with the `previous` run. The newest ALWAYS_LISTED
    names are never omitted.
    """
    if not omits_start_of(previous, names):
        return 0
    omitted_count: int = previous[OMITTED_SNAPSHOTS] or 0
    agreements = map(eq, previous[_LISTED] or (), names[omitted_count:])
    agreeing_count: int = sum(takewhile(bool, agreements))  # Up to the first name that differs.
    most_omissible = max(len(names) - ALWAYS_LISTED, 0)
    return min(omitted_count + agreeing_count, most_omissible)


def run_snapshots(lake: Lake, row: Mapping[str, Any]) -> Sequence[str]:
    """Return the names of all snapshots that a routing run used, given its row of `runs`.

    Raises:
        LakeStateError: earlier rows were deleted, and the snapshots have changed since.
    """
    omitted = _omitted_by_catalog(lake, row)
    # The row omits its oldest names. If the lake's snapshots have changed since the run, they
    # cannot supply those, and the earlier rows of `runs` have to.
    if omitted is None:
        batch_id = row[_BATCH]
        known = next(runs for runs in known_snapshots(lake, batch_id) if batch_id in runs.counts)
        omitted = known.names[: row[OMITTED_SNAPSHOTS]]
    return [*omitted, *(row[_LISTED] or ())]


def known_snapshots(lake: Lake, first: int = 0) -> list[KnownSnapshots]:
    """Rebuild the full lists of snapshots that the runs used, from batch `first` or earlier on.

    Consecutive runs share one list as long as snapshots were only added at its end. The newest list
    comes first.

    Raises:
        LakeStateError: earlier rows were deleted, and the snapshots have changed since.
    """
    earlier_lists: list[KnownSnapshots] = []
    names: list[str] = []
    counts: dict[int, int] = {}
    # `names` is the full list of the previous run. Each row keeps its first `omitted_count` names,
    # and replaces the rest with those that it lists.
    for run in _runs_needed_from(lake, first):
        batch_id = run[_BATCH]
        omitted_count = run[OMITTED_SNAPSHOTS] or 0
        listed = run[_LISTED] or []
        if omitted_count and batch_id - 1 not in counts and not omits_start_of(run, names):
            # The previous row is missing, so the current snapshots supply the omitted names.
            omitted_count = 0
            listed = [*_require_omitted(lake, run), *listed]

        # A run that does more than add names at the end starts a new list.
        replaced = names[omitted_count:]
        only_appends = replaced == listed[: len(names) - omitted_count]
        if not only_appends:
            earlier_lists.append(KnownSnapshots(tuple(names), counts))
            counts = {}
        names[omitted_count:] = listed
        counts[batch_id] = len(names)

    if not counts:
        return []
    return [KnownSnapshots(tuple(names), counts), *reversed(earlier_lists)]


def _runs_needed_from(lake: Lake, first_batch: int) -> Iterator[Row]:
    """Yield, in order, the rows of `runs` needed to rebuild the lists from `first_batch` on.

    They start at the last row, up to that batch, that lists all of its snapshots.
    """
    columns = [_BATCH, _LISTED, OMITTED_SNAPSHOTS, OMITTED_HASH]
    runs = lake.in_memory(RUNS.name, names=columns).sort_by(_BATCH)
    # A row that omits nothing needs no earlier row, so gaps before it do not matter.
    start = 0
    for position, run in enumerate(runs.select([_BATCH, OMITTED_SNAPSHOTS]).to_pylist()):
        if run[_BATCH] <= first_batch and not run[OMITTED_SNAPSHOTS]:
            start = position
    # A few rows at a time, because a row can list the whole history.
    for some_runs in runs.slice(start).to_batches(max_chunksize=32):
        yield from some_runs.to_pylist()


def _require_omitted(lake: Lake, run: Row) -> Sequence[str]:
    """Return the names that a run omits although the previous run's row is gone, or raise."""
    omitted = _omitted_by_catalog(lake, run)
    if omitted is None:
        raise LakeStateError(
            f"the log of routing runs (table {RUNS.name}) in lake "
            f"{lake.root} has no batch {run[_BATCH] - 1}, which is needed to determine "
            f"the snapshots that batch {run[_BATCH]} used. Restore the table from a backup"
        )
    return omitted


def _omitted_by_catalog(lake: Lake, run: Mapping[str, Any]) -> Sequence[str] | None:
    """Return the snapshot names that a row of `runs` stores only as a hash, to save space.

    They are taken from the current snapshots. The result is None if those no longer match.
    """
    if not run[OMITTED_SNAPSHOTS]:
        return ()
    names = [ref.snapshot_id for ref in snapshot_catalog(lake).refs]
    return names[: run[OMITTED_SNAPSHOTS]] if omits_start_of(run, names) else None
