"""List what changed on an incident's paths, snapshot by snapshot."""

from collections.abc import Collection, Sequence
from dataclasses import dataclass
from itertools import pairwise
from typing import Final

from clwl_spark.lakehouse.store.lake import Lake
from clwl_spark.mq.vocabulary import DEFAULT_STATUS, STATUS_TIERS
from clwl_spark.snapshots.catalog import SnapshotRef
from clwl_spark.snapshots.diff import ATTRIBUTE, KEY, NEW, OLD, TABLE, compare_snapshots
from clwl_spark.tables import CHANNEL_STATUS, SNAPSHOT_CHANGES, TABLES
from clwl_spark.tables import columns as c
from clwl_spark.tables.timestamps import format_micros
from clwl_spark.tables.topology import ROW_KEY, ROW_VALUES, parse_changed_row
from clwl_spark.tools.incident.evidence import Change
from clwl_spark.tools.reallocate.events import UP

CHANGED_AT: Final = "changed_at"
_MAX_COMPARISONS: Final = 50


@dataclass(frozen=True, slots=True)
class ChangeHistory:
    """The changes of a period, in time order.

    Attributes:
        changes: rows of `clwl diff`, each with `snapshot_id` and `changed_at`.
        routine: the number of other rows, in which a channel only starts or goes idle.
        skipped: the number of snapshots whose changes are merged into those of a later one.
    """

    changes: Sequence[Change] = ()
    routine: int = 0
    skipped: int = 0


def change_history(
    lake: Lake,
    before: str,
    between: Sequence[SnapshotRef],
    channels: Collection[str],
    preferred: Collection[str],
) -> ChangeHistory:
    """Compare each snapshot of a period with the one before it.

    `before` is the snapshot in force before the period, and `between` are those that took effect in
    it.

    Args:
        channels: those on the paths. A timeline's patches that touch none are not compared.
        preferred: the snapshots to compare first, if there are too many.
    """
    if not between:
        return ChangeHistory()
    *earlier, last = between
    patches = [ref.snapshot_id for ref in earlier if ref.continues]
    touching = set()
    if patches:
        for change in lake.in_memory(SNAPSHOT_CHANGES.name, c.SNAPSHOT_ID, patches).to_pylist():
            changed = parse_changed_row(
                TABLES[change[c.TABLE]], change[ROW_KEY], change[ROW_VALUES]
            )
            if changed[c.CHANNEL] in channels:
                touching.add(change[c.SNAPSHOT_ID])
    relevant = [ref for ref in earlier if not ref.continues or ref.snapshot_id in touching]
    # The last snapshot is always compared. A skipped one's changes appear under the next that is.
    by_preference = sorted(relevant, key=lambda ref: ref.snapshot_id not in preferred)
    selected = sorted(by_preference[: _MAX_COMPARISONS - 1], key=relevant.index)
    compared = [*selected, last]

    changes: list[Change] = []
    routine = 0
    for old, new in pairwise([SnapshotRef(before, 0), *compared]):
        rows = compare_snapshots(lake, old.snapshot_id, new.snapshot_id).changes
        # Channels start and go idle all day, which would bury the changes that matter.
        kept = _without_routine(rows) if len(compared) > 1 else rows
        routine += len(rows) - len(kept)
        when = format_micros(new.valid_from)
        changes += [{**row, c.SNAPSHOT_ID: new.snapshot_id, CHANGED_AT: when} for row in kept]
    return ChangeHistory(changes, routine, len(relevant) - len(selected))


def _without_routine(rows: Sequence[Change]) -> list[Change]:
    """Drop the status rows of the cluster channels that are up in both snapshots.

    `rows` are those of `clwl diff`. A channel is up if it is RUNNING or INACTIVE, or has no status.
    All rows with its key are dropped, whichever attribute they are about.
    """
    staying_up = {
        tuple(row[KEY].items())
        for row in rows
        if (row[TABLE], row[ATTRIBUTE]) == (CHANNEL_STATUS.name, c.STATUS)
        and all(STATUS_TIERS[row[side] or DEFAULT_STATUS] == UP for side in (OLD, NEW))
    }
    return [row for row in rows if tuple(row[KEY].items()) not in staying_up]
