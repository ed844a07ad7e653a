"""Write snapshots to the lake, whole or as a timeline of changes to a base.

A snapshot consists of its *content*, which is its rows in the topology tables, and its *head*,
which is its row in `snapshots`. Everything is checked first, and rows that exist are not written
again. The head comes last, so that a half-written snapshot is never VALID.

`commit_snapshots` writes whole snapshots, and `write_timeline` those that are stored as changes.

Source: CONTRACT, "Topology"; "What MQ's texts become", 9.
"""

import json
from collections.abc import Collection, Iterable, Mapping, Sequence
from dataclasses import asdict, dataclass
from datetime import UTC, datetime
from typing import Any, Final

import pyarrow as pa
from pyspark.sql import DataFrame
from pyspark.sql import functions as F

from clwl_spark.errors import InputError, LakeStateError, TopologyError
from clwl_spark.lakehouse.store.lake import Lake
from clwl_spark.lakehouse.store.marks import keeping_valid
from clwl_spark.lakehouse.store.protocol import SMALL_ROWS
from clwl_spark.lakehouse.stored_snapshots.listing import automatic_patches
from clwl_spark.mq.vocabulary import SnapshotStatus
from clwl_spark.rows import Row, without_keys, without_nulls
from clwl_spark.snapshots.catalog import snapshot_catalog
from clwl_spark.snapshots.comparison import stored_values
from clwl_spark.snapshots.inspection import (
    IS_DELETED,
    Inspection,
    inspect_all,
    inspect_snapshots,
    rows_to_change,
)
from clwl_spark.snapshots.table_source import by_snapshot_id, collect_column, select_rows
from clwl_spark.spark.conf import ONE_TASK_ROWS, in_one_task
from clwl_spark.spark.frames import collect_rows, rows_at_hand
from clwl_spark.spark.materialize import frame_at_hand
from clwl_spark.tables import (
    HOPS,
    ROUTE_CANDIDATES,
    ROUTE_PLANS,
    SNAPSHOT_CHANGES,
    SNAPSHOT_REPLACEMENTS,
    SNAPSHOT_RESETS,
    SNAPSHOTS,
    TABLES,
)
from clwl_spark.tables import columns as c
from clwl_spark.tables.published import PUBLISHED_MARKS
from clwl_spark.tables.require import conform_to_table
from clwl_spark.tables.topology import REMOVED

DROPPED: Final = "(being dropped)"
"""The `source` of a snapshot whose rows are being deleted. Any that remain are ignored."""

_ROWS_PER_FILE: Final = 1_000_000
"""A row takes 3 to 6 bytes, so a file has a few megabytes."""
_PLANS_PER_DELETE: Final = 10_000
_ALSO_USED_IN: Final = (
    (SNAPSHOT_RESETS.name, c.SNAPSHOT_ID),
    (SNAPSHOT_RESETS.name, c.PREVIOUS_ID),
    (HOPS.name, c.SNAPSHOT_ID),
)
"""The tables and columns in which routing can name a snapshot, apart from `route_plans`."""

_Heads = Mapping[str, Row]
"""Rows of `snapshots`, by snapshot ID."""


def commit_snapshots(lake: Lake, inspection: Inspection, snapshots: DataFrame) -> dict[str, int]:
    """Write the content and the heads of some snapshots. Return the row counts by table.

    Args:
        inspection: the content, and how it differs from what the lake has.
        snapshots: the heads.

    Raises:
        LakeStateError: routing has used a snapshot that would change.
    """
    is_small = sum(inspection.rows.values()) <= ONE_TASK_ROWS
    with in_one_task(lake.spark, when=is_small):
        lake.look_again()  # A run may have begun to use a snapshot while its files were read.
        heads = by_snapshot_id(collect_rows(snapshots).select(SNAPSHOTS.names))
        stored_heads = by_snapshot_id(lake.in_memory(SNAPSHOTS.name))
        # A head with the source DROPPED is left from an interrupted drop, so its name is free.
        existing = {name for name, head in stored_heads.items() if head[c.SOURCE] != DROPPED}
        new = heads.keys() - existing
        differs = stored_values(SNAPSHOTS.name).differing
        edited = {name for name in heads.keys() - new if differs(stored_heads[name], heads[name])}
        # An existing snapshot may change only if routing has not used it.
        _require_unused(lake, (inspection.changed_content | edited) - new)

        content_tables = [TABLES[name] for name in inspection.frames]
        lake.create([SNAPSHOTS, *content_tables])
        # A new snapshot may reuse the name of a dropped one, but must not get its plans.
        forget_plans(lake, new)

        # Routing skips a withdrawn snapshot, so a job that is killed here does no harm.
        withdrawn = withdraw(lake, inspection.changed_content.intersection(stored_heads))
        lake.side_by_side(lambda table: _write_table(lake, table, inspection), inspection.frames)

        # The heads come last, which also makes the withdrawn snapshots usable again.
        new_starts = {
            name: head[c.VALID_FROM]
            for name, head in heads.items()
            if name in new or head[c.VALID_FROM] != stored_heads[name][c.VALID_FROM]
        }
        _record_replacements(lake, new_starts, stored_heads)
        _write_heads(lake, heads, new | edited | withdrawn)
    return dict(inspection.rows)


def _require_unused(lake: Lake, snapshot_ids: frozenset[str]) -> None:
    """Raise if a snapshot cannot change, as routing used it or a timeline includes it."""
    if not snapshot_ids:
        return
    require_no_timeline(lake, snapshot_ids)
    if used := first_used(lake, snapshot_ids):
        raise LakeStateError(
            f"snapshot '{used}' in {lake.root} cannot be changed, because messages were already "
            "routed with it; nothing was written. Store the change under a new snapshot name. "
            "To correct this snapshot, give the new one the same --valid-from, and then run "
            "`clwl restate`."
        )


def first_used(lake: Lake, snapshot_ids: frozenset[str]) -> str | None:
    """Return the name of one of these snapshots that routing has used; None if it has used none.

    A used snapshot must not change. It is used if stored plans or hops name it, or if the resets of
    the round robin at its start or end are recorded (SEMANTICS P21).
    """
    ids = sorted(snapshot_ids)
    references = [(ROUTE_PLANS.name, c.SNAPSHOT_ID)]
    other_references = [(table, column) for table, column in _ALSO_USED_IN if lake.exists(table)]
    # The table `hops` is large, so it is not searched for snapshots that do not exist yet.
    if other_references and lake.rows(SNAPSHOTS.name, c.SNAPSHOT_ID, ids):
        references += other_references

    for table, column in references:
        uses = lake.read_or_empty(table, column, ids).select(column).limit(1).collect()
        if uses:
            return str(uses[0][column])
    return None


def forget_plans(lake: Lake, snapshot_ids: Collection[str]) -> None:
    """Delete the plans and history resets that dropped snapshots have left under these names.

    Call it before a new snapshot reuses such a name. A plan's ID depends on the snapshot's name and
    not on its content, so routing would otherwise reuse the old plans.
    """
    if not snapshot_ids:
        return
    names = sorted(snapshot_ids)
    plans = lake.in_memory(ROUTE_PLANS.name, c.SNAPSHOT_ID, names, names=[c.PLAN_ID])
    if plans.num_rows:
        # The change of snapshots publishes their own days again, and the earlier ones can stay.
        with keeping_valid(lake, PUBLISHED_MARKS, (ROUTE_CANDIDATES, ROUTE_PLANS)):
            for batch in plans.to_batches(_PLANS_PER_DELETE):
                lake.delete(ROUTE_CANDIDATES.name, c.PLAN_ID, *batch[c.PLAN_ID].to_pylist())
            lake.delete(ROUTE_PLANS.name, c.SNAPSHOT_ID, *names)
    _delete_rows_naming(lake, SNAPSHOT_RESETS.name, (c.SNAPSHOT_ID, c.PREVIOUS_ID), names)


def _delete_rows_naming(
    lake: Lake, table: str, columns: Sequence[str], snapshot_ids: Sequence[str]
) -> None:
    """Delete the rows that name one of the snapshots in any of these columns."""
    for column in columns:
        if lake.in_memory(table, column, snapshot_ids, names=[column]).num_rows:
            lake.delete(table, column, *snapshot_ids)


def withdraw(lake: Lake, snapshot_ids: frozenset[str], source: str | None = None) -> frozenset[str]:
    """Quarantine snapshots while their rows are rewritten or deleted; return those that exist.

    If `source` is given, it replaces the one in their rows.
    """
    if not snapshot_ids:
        return frozenset()
    existing = _of_snapshots(lake.read(SNAPSHOTS.name), snapshot_ids)
    ids = frozenset(collect_column(existing, c.SNAPSHOT_ID))
    quarantined = existing.withColumns(
        {
            c.STATUS: F.lit(SnapshotStatus.QUARANTINED.value),
            c.BEING_WRITTEN: F.lit(True),
            c.SOURCE: F.col(c.SOURCE) if source is None else F.lit(source),
        }
    )
    if ids:
        lake.replace(SNAPSHOTS.name, quarantined, c.SNAPSHOT_ID, ids, len(ids))
    return ids


def _write_table(lake: Lake, table: str, inspection: Inspection) -> None:
    """Replace the rows of the changed snapshots in one table with their new content."""
    snapshot_ids = inspection.changed[table]
    row_count = inspection.rows[table]
    frame = inspection.frames[table]
    if not snapshot_ids:
        return

    # If most rows stay as they are, replacing all would copy them to the change data feed.
    if table in inspection.few:
        edits = inspection.edits.get(table)
        if edits is None:
            edits = rows_to_change(lake, TABLES[table], frame, sorted(snapshot_ids))
        lake.change(table, edits, IS_DELETED, c.SNAPSHOT_ID, snapshot_ids, row_count)
        return

    # Sorting keeps a queue manager's rows together, which makes the files compress well.
    keys = TABLES[table].keys or TABLES[table].names
    rows = rows_at_hand(frame) if row_count <= SMALL_ROWS else None
    if rows is None:
        file_count = 1 + row_count // _ROWS_PER_FILE
        in_order = frame.repartitionByRange(file_count, *keys).sortWithinPartitions(*keys)
        changed = _of_snapshots(in_order, snapshot_ids)
        lake.replace(table, changed, c.SNAPSHOT_ID, snapshot_ids, row_count)
    else:  # This takes no Spark job to sort the rows, or to read the table back.
        rows = select_rows(rows, c.SNAPSHOT_ID, sorted(snapshot_ids)).select(TABLES[table].names)
        rows = rows.sort_by([(key, "ascending") for key in keys])
        lake.replace(table, rows.cast(lake.arrow_schema(table)), c.SNAPSHOT_ID, snapshot_ids)


def _of_snapshots(rows: DataFrame, snapshot_ids: Collection[str]) -> DataFrame:
    return rows.where(F.col(c.SNAPSHOT_ID).isin(sorted(snapshot_ids)))


def _record_replacements(
    lake: Lake, new_starts: Mapping[str, datetime | None], stored_heads: _Heads
) -> None:
    """Record that new or moved snapshots replace those with the same `valid_from` (S1)."""
    if not new_starts:
        return
    table = SNAPSHOT_REPLACEMENTS.name
    # What was recorded for these names applied to their earlier starts, or to dropped snapshots.
    _delete_rows_naming(lake, table, (c.SNAPSHOT_ID, c.REPLACES), sorted(new_starts))
    patches = lake.patches()
    replacements = []
    for earlier_id in stored_heads.keys() - new_starts.keys():
        earlier_starts = [stored_heads[earlier_id][c.VALID_FROM]]
        if earlier_id in patches:  # A patch is replaced together with the root of its timeline.
            earlier_starts.append(stored_heads.get(patches[earlier_id].root, {}).get(c.VALID_FROM))
        for snapshot_id, start in new_starts.items():
            if start is not None and start in earlier_starts:
                replacements.append((snapshot_id, earlier_id))
    lake.append(table, lake.arrow_rows(table, sorted(replacements)))


def _write_heads(lake: Lake, heads: _Heads, snapshot_ids: set[str]) -> None:
    """Store the heads of some snapshots. A head without a `loaded_at` gets the current time."""
    if not snapshot_ids:
        return
    now = datetime.now(UTC)
    rows = [
        heads[name] | {c.LOADED_AT: heads[name][c.LOADED_AT] or now}
        for name in sorted(snapshot_ids)
    ]
    lake.replace(SNAPSHOTS.name, _as_head_table(lake, rows), c.SNAPSHOT_ID, snapshot_ids)


def _as_head_table(lake: Lake, heads: Sequence[Row]) -> pa.Table:
    return pa.Table.from_pylist(list(heads), lake.declared_schema(SNAPSHOTS.name))


def write_topology(lake: Lake, tables: Mapping[str, DataFrame]) -> dict[str, int]:
    """Replace the stored content of snapshots with these frames; return row counts by table.

    Writing the same rows again changes nothing. `tables["snapshots"]` must name every snapshot that
    the other frames have rows of.

    Raises:
        TopologyError: an invalid value, a null or duplicate key, or a snapshot not in `snapshots`.
        LakeStateError: routing has used a snapshot whose content would change.
    """
    if SNAPSHOTS.name not in tables:
        raise InputError(
            "the tables to write do not include 'snapshots'. Add a DataFrame with that name and "
            "one row for each snapshot"
        )
    snapshots = tables[SNAPSHOTS.name]
    ids = collect_column(conform_to_table(snapshots, SNAPSHOTS), c.SNAPSHOT_ID)
    content = without_keys(tables, [SNAPSHOTS.name])
    inspection = inspect_snapshots(lake, ids, content)
    # This validates the heads, and gives them the table's columns and types.
    heads = inspect_all(lake, ids, {SNAPSHOTS.name: snapshots}).frames[SNAPSHOTS.name]
    return commit_snapshots(lake, inspection, heads)


@dataclass(frozen=True, slots=True)
class SnapshotRow:
    """A snapshot's row in `snapshots`. A `valid_from` without a zone is in UTC."""

    snapshot_id: str
    valid_from: datetime
    source: str
    status: str = SnapshotStatus.VALID.value
    base: str | None = None
    base_loaded_at: datetime | None = None

    def __post_init__(self) -> None:
        if self.status not in tuple(SnapshotStatus):
            row = f"{c.SNAPSHOT_ID}={self.snapshot_id}"
            problem = "is not VALID or QUARANTINED"
            raise TopologyError(SNAPSHOTS.name, c.STATUS, self.status, row, problem)


def snapshot_frame(lake: Lake, snapshot: SnapshotRow) -> DataFrame:
    start = snapshot.valid_from
    head = asdict(snapshot) | {
        c.VALID_FROM: start.replace(tzinfo=start.tzinfo or UTC),
        c.STATUS: str(snapshot.status),
    }
    return frame_at_hand(lake.spark, _as_head_table(lake, [head]))


def renew_base(lake: Lake, snapshot: SnapshotRow) -> None:
    """Update a snapshot's `base_loaded_at`, which says what version of its base it came from."""
    head = _read_head(lake, snapshot.snapshot_id)
    renewed = head | {c.BASE_LOADED_AT: snapshot.base_loaded_at}
    if renewed != head:
        lake.merge(SNAPSHOTS.name, _as_head_table(lake, [renewed]))


@dataclass(frozen=True, slots=True)
class RowChange:
    """A row in which a snapshot differs from the previous one.

    Attributes:
        row: its columns without snapshot_id; only its key if it was removed.
        change: ADDED, CHANGED or REMOVED.
        source: the file and line that reported it.
    """

    table: str
    row: Mapping[str, Any]
    change: str
    source: str

    @property
    def key(self) -> str:
        """The changed row's key columns as a JSON array, as `snapshot_changes` stores them."""
        _snapshot_id, *key_columns = TABLES[self.table].keys
        key_values = [self.row[column] for column in key_columns]
        return json.dumps(key_values, ensure_ascii=False)


@dataclass(frozen=True, slots=True)
class TimelinePatch:
    """A snapshot of a timeline. It has at least one change, and at most one for each row."""

    snapshot_id: str
    valid_from: datetime
    changes: Sequence[RowChange]


def write_timeline(lake: Lake, base: str, patches: Sequence[TimelinePatch]) -> None:
    """Store a series of topology snapshots, each as its changes to the previous one.

    They continue the timeline of `base`. Rows that a killed attempt has left are replaced.
    """
    if not patches:
        return
    lake.create([SNAPSHOTS, SNAPSHOT_CHANGES])
    snapshot_ids = [patch.snapshot_id for patch in patches]
    _delete_rows_naming(lake, SNAPSHOT_CHANGES.name, [c.SNAPSHOT_ID], snapshot_ids)

    changes = [row for patch in patches for row in change_rows(patch)]
    lake.append(SNAPSHOT_CHANGES.name, lake.arrow_rows(SNAPSHOT_CHANGES.name, changes))

    stored = stored_patches(lake, base)
    heads = _heads_of_patches(patches, base=_read_head(lake, [base, *stored][-1]))
    lake.append(SNAPSHOTS.name, _as_head_table(lake, heads))


def stored_patches(lake: Lake, base: str) -> list[str]:
    """Return the names of the patches in a snapshot's timeline, in order."""
    return [name for name, patch in lake.patches().items() if patch.root == base]


def change_rows(patch: TimelinePatch) -> Iterable[tuple[Any, ...]]:
    """Yield a `snapshot_changes` row for each row that a snapshot adds, changes or removes."""
    for change in patch.changes:
        non_null = without_nulls(change.row)
        values = None if change.change == REMOVED else json.dumps(non_null, ensure_ascii=False)
        yield patch.snapshot_id, change.table, change.key, change.change, values, change.source


def _heads_of_patches(patches: Sequence[TimelinePatch], base: Row) -> list[Row]:
    """Build a head for each patch. The first is based on `base`, and each other on the previous."""
    now = datetime.now(UTC)
    heads: list[Row] = []
    for patch in patches:
        changed_tables = sorted({change.table for change in patch.changes})
        files = []
        for change in patch.changes:
            file, _, _line = change.source.rpartition(":")
            files.append(file or change.source)
        head = {
            c.SNAPSHOT_ID: patch.snapshot_id,
            c.VALID_FROM: patch.valid_from,
            c.STATUS: SnapshotStatus.VALID.value,
            c.SOURCE: "; ".join(dict.fromkeys(files)),
            c.LOADED_AT: now,
            c.BASE: base[c.SNAPSHOT_ID],
            c.BASE_LOADED_AT: base[c.LOADED_AT],
            c.CHANGED_TABLES: ",".join(changed_tables),
        }
        heads.append(head)
        base = head
    return heads


def _read_head(lake: Lake, snapshot_id: str) -> Row:
    return lake.rows(SNAPSHOTS.name, c.SNAPSHOT_ID, [snapshot_id])[0]


def require_unused_names(lake: Lake, patches: Iterable[TimelinePatch]) -> None:
    """Raise if the lake already has a snapshot with the name of one that is to be appended."""
    existing = set(snapshot_catalog(lake).names)
    for patch in patches:
        if patch.snapshot_id in existing:
            raise LakeStateError(
                f"the events need to create a snapshot named '{patch.snapshot_id}', but that "
                f"already exists in {lake.root}; nothing was written. Drop it first with "
                "`clwl snapshots --drop`."
            )


def require_no_timeline(lake: Lake, snapshot_ids: Iterable[str]) -> None:
    """Raise if a snapshot is in, or is the base of, a timeline that is not derived again."""
    patches = lake.patches()
    if not patches:
        return
    # The root of an automatic timeline may change, because that timeline is derived again.
    automatic_roots = set(automatic_patches(lake).values())
    roots = {patch.root for patch in patches.values()} - automatic_roots
    for name in sorted(snapshot_ids):
        if name in patches or name in roots:
            raise LakeStateError(
                f"snapshot '{name}' in {lake.root} is part of a timeline of events, so "
                "changing it would also change the later snapshots; "
                "nothing was written. Use another snapshot name."
            )


def require_no_later_patches(lake: Lake, snapshot_id: str) -> None:
    """Raise if a snapshot cannot be dropped, because later ones are stored as changes to it."""
    patches = lake.patches()
    # A snapshot that is not a patch may be the root of a timeline, which has place 0 in it.
    root = snapshot_id
    place = 0
    if snapshot_id in patches:
        root = patches[snapshot_id].root
        place = patches[snapshot_id].place

    later = [patch for patch in patches.values() if patch.root == root and patch.place > place]
    if later:
        last = later[-1]
        raise LakeStateError(
            f"cannot drop snapshot '{snapshot_id}' in {lake.root}, because {len(later)} later "
            "snapshot(s) were built on it from events. Drop those first, starting "
            f"with the last, '{last.snapshot_id}'; nothing was deleted"
        )
