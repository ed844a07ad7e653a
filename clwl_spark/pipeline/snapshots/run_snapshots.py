"""The valid snapshots that each run knew, stored without repeating the history in every row.

A row of `runs` lists the newest snapshots, and all that differ from the previous run's list. It
omits the older ones, and stores their number and a hash of their names. The hash lets a run check
its own list against the previous row without reading any earlier row.
"""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from itertools import takewhile
from operator import eq
from typing import Any, Final

import xxhash

from clwl_spark.delta.lake import Lake
from clwl_spark.errors import LakeStateError
from clwl_spark.snapshots.catalog import snapshot_catalog
from clwl_spark.tables import RUNS
from clwl_spark.tables.runs import OMITTED_HASH, OMITTED_SNAPSHOTS

ALWAYS_LISTED: Final = 10
_BATCH: Final = "batch_id"
_LISTED: Final = "snapshots"


@dataclass(frozen=True, slots=True)
class KnownSnapshots:
    """The snapshots of consecutive runs, between which snapshots were only added at the end.

    Attributes:
        names: the last run's snapshots, in order of validity.
        counts: by batch, how many of the first names its run knew.
    """

    names: tuple[str, ...]
    counts: dict[int, int]


def hash_of(names: Sequence[str]) -> str | None:
    """Return the `omitted_hash` of a row that omits these snapshots."""
    return xxhash.xxh3_128_hexdigest("\0".join(names).encode()) if names else None


def omits_start_of(row: Mapping[str, Any], names: Sequence[str]) -> bool:
    """Whether a list starts with the snapshots that a row of `runs` omits."""
    return hash_of(names[: row.get(OMITTED_SNAPSHOTS) or 0]) == row.get(OMITTED_HASH)


def omissible(previous: Mapping[str, Any], names: Sequence[str]) -> int:
    """Return how many of a run's first snapshots its row can omit, given the previous row."""
    if not omits_start_of(previous, names):
        return 0
    omitted: int = previous.get(OMITTED_SNAPSHOTS) or 0
    is_same = map(eq, previous[_LISTED] or (), names[omitted:])
    shared: int = omitted + sum(takewhile(bool, is_same))
    return max(min(shared, len(names) - ALWAYS_LISTED), 0)


def snapshots_of(lake: Lake, row: Mapping[str, Any]) -> Sequence[str]:
    """Return all snapshots that the run of a row of `runs` knew.

    Raises:
        LakeStateError: earlier rows were deleted, and the snapshots have changed since.
    """
    omitted = _omitted_by_catalog(lake, row)
    if omitted is None:
        known = next(x for x in known_snapshots(lake, row[_BATCH]) if row[_BATCH] in x.counts)
        omitted = known.names[: row[OMITTED_SNAPSHOTS]]
    return [*omitted, *(row[_LISTED] or ())]


def known_snapshots(lake: Lake, first: int = 0) -> list[KnownSnapshots]:
    """Return the snapshots of at least the runs from batch `first` on, newest runs first.

    Raises:
        LakeStateError: earlier rows were deleted, and the snapshots have changed since.
    """
    columns = [_BATCH, _LISTED, OMITTED_SNAPSHOTS, OMITTED_HASH]
    rows = lake.in_memory(RUNS.name, names=columns).sort_by(_BATCH)
    lists: list[KnownSnapshots] = []
    names: list[str] = []
    counts: dict[int, int] = {}
    # A row that omits nothing needs no earlier row, so gaps before it do not matter.
    heads = rows.select([_BATCH, OMITTED_SNAPSHOTS]).to_pylist()
    whole = (at for at, x in enumerate(heads) if x[_BATCH] <= first and not x[OMITTED_SNAPSHOTS])
    # A few rows at a time, because each row of an earlier release lists the whole history.
    parts = rows.slice(max(whole, default=0)).to_batches(max_chunksize=32)
    for row in (x for part in parts for x in part.to_pylist()):
        omitted, listed = row[OMITTED_SNAPSHOTS] or 0, row[_LISTED] or []
        if omitted and row[_BATCH] - 1 not in counts and not omits_start_of(row, names):
            start = _omitted_by_catalog(lake, row)
            if start is None:
                raise LakeStateError(
                    f"the log of routing runs (table {lake.name_of(RUNS.name)}) in lake "
                    f"{lake.root} has no batch {row[_BATCH] - 1}, which is needed to determine "
                    f"the snapshots that batch {row[_BATCH]} used. Restore the table from a backup"
                )
            omitted, listed = 0, [*start, *listed]
        if names[omitted:] != listed[: len(names) - omitted]:
            lists.append(KnownSnapshots(tuple(names), counts))
            counts = {}
        names[omitted:] = listed
        counts[row[_BATCH]] = len(names)
    return [KnownSnapshots(tuple(names), counts), *reversed(lists)] if counts else []


def _omitted_by_catalog(lake: Lake, row: Mapping[str, Any]) -> Sequence[str] | None:
    """Return the snapshots that a row omits, if they are still the lake's oldest valid ones."""
    if not row.get(OMITTED_SNAPSHOTS):
        return ()
    names = [x.snapshot_id for x in snapshot_catalog(lake).pins]
    return names[: row[OMITTED_SNAPSHOTS]] if omits_start_of(row, names) else None
