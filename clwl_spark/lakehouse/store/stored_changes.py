"""Rebuild whole snapshots from those that are stored as changes, for every reader of a lake.

A snapshot of a timeline names its base, and `snapshot_changes` has the rows in which it differs.
The base may be such a snapshot itself. The first one, the root, is stored whole. Each base has at
most one such successor, so a root's snapshots form a line.

A snapshot that is stored as changes is called a *patch*.
"""

from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from operator import attrgetter
from typing import Any, Final

import pyarrow as pa
import pyarrow.compute as pc
from pyspark.sql import DataFrame
from pyspark.sql import functions as F

from clwl_spark.lakehouse.store.table_copies import unmatched
from clwl_spark.mq.text.lists import other_than
from clwl_spark.snapshots.table_source import column_tuples, select_rows, with_snapshot_id
from clwl_spark.spark.conf import broadcast
from clwl_spark.spark.frames import frame_from_arrow, frame_from_rows
from clwl_spark.tables import Table
from clwl_spark.tables import columns as c
from clwl_spark.tables.topology import ROW_KEY, ROW_VALUES, parse_changed_row

_ROOT: Final = "root_"
_PLACE: Final = "place_"
_FIRST: Final = "first_"
_END: Final = "end_"
_GONE: Final = "gone_"
_PATCHES: Final = f"{c.SNAPSHOT_ID} string, {_ROOT} string, {_PLACE} bigint"
_NEVER: Final = 2**62
"""The `_END` of a change that no later snapshot replaces."""
_VALIDITY_FIELDS: Final = (
    pa.field(_ROOT, pa.string()),
    pa.field(_FIRST, pa.int64()),
    pa.field(_END, pa.int64()),
    pa.field(_GONE, pa.bool_()),
)
"""A change holds in its root's line from the place `_FIRST` to just before `_END`."""


@dataclass(frozen=True, slots=True)
class StoredChange:
    """A snapshot that is stored as changes. `place` is its position after `root`, from 1."""

    snapshot_id: str
    root: str
    place: int


def timeline_patches(snapshots: Iterable[Mapping[str, Any]]) -> dict[str, StoredChange]:
    """Map each snapshot stored as changes to the full snapshot it builds on, and its distance."""
    successor_of = {
        snapshot[c.BASE]: snapshot[c.SNAPSHOT_ID]
        for snapshot in snapshots
        if snapshot[c.CHANGED_TABLES] is not None  # It is null if the snapshot is stored whole.
    }
    # A root is a base that is not a patch itself.
    roots = successor_of.keys() - set(successor_of.values())

    patches: dict[str, StoredChange] = {}
    for root in roots:
        snapshot_id = successor_of.get(root)
        place = 1
        while snapshot_id is not None:
            patches[snapshot_id] = StoredChange(snapshot_id, root, place)
            snapshot_id = successor_of.get(snapshot_id)
            place += 1
    return patches


def patches_leading_to(
    selected: Sequence[StoredChange], all_patches: Iterable[StoredChange]
) -> list[StoredChange]:
    """Return the selected patches, and the earlier ones of their roots, which they build on."""
    last_places = {patch.root: patch.place for patch in sorted(selected, key=attrgetter("place"))}
    return [patch for patch in all_patches if patch.place <= last_places.get(patch.root, 0)]


def with_patches(
    stored: DataFrame,
    table: Table,
    selected: Sequence[StoredChange],
    changes: pa.Table,
    line: Iterable[StoredChange],
) -> DataFrame:
    """Return a table's `stored` rows, plus the rebuilt rows of the `selected` patches.

    `line` has those patches and all the earlier ones that they build on. `changes` has their rows
    of `snapshot_changes`.

    Grain: that of the table, before and after.
    """
    spark = stored.sparkSession
    places = [(patch.snapshot_id, patch.root, patch.place) for patch in selected]
    patches = broadcast(frame_from_rows(spark, places, _PATCHES))

    # Each selected snapshot starts as a copy of its root.
    roots = sorted({patch.root for patch in selected})
    root_rows = stored.where(F.col(c.SNAPSHOT_ID).isin(roots))
    rows = root_rows.withColumnRenamed(c.SNAPSHOT_ID, _ROOT).join(patches, _ROOT)

    edits = _changed_rows(table, changes, line)
    if edits.num_rows:
        rows = _apply_edits(rows, table, frame_from_arrow(spark, edits), patches)
    return stored.unionByName(rows.select(*stored.columns))


def patch_rows(
    stored: pa.Table,
    table: Table,
    selected: Sequence[StoredChange],
    changes: pa.Table,
    line: Iterable[StoredChange],
) -> Iterator[pa.Table]:
    """Yield the rebuilt rows of each `selected` patch. This is `with_patches` for few rows."""
    edits = _changed_rows(table, changes, line)
    keys = other_than(table.keys, c.SNAPSHOT_ID)
    for patch in selected:
        rows = select_rows(stored, c.SNAPSHOT_ID, [patch.root])
        is_in_force = (pc.field(_FIRST) <= patch.place) & (pc.field(_END) > patch.place)
        changed = edits.filter((pc.field(_ROOT) == patch.root) & is_in_force)
        if changed.num_rows:
            upserts = changed.filter(~pc.field(_GONE))
            upserts = upserts.append_column(c.SNAPSHOT_ID, pa.repeat(patch.root, upserts.num_rows))
            new_rows = upserts.select(rows.column_names).cast(rows.schema)
            rows = pa.concat_tables([unmatched(rows, changed, keys), new_rows])
        yield with_snapshot_id(rows, patch.snapshot_id)


def _apply_edits(rows: DataFrame, table: Table, edits: DataFrame, patches: DataFrame) -> DataFrame:
    """Replace or delete each patch's rows, by key, with the edits in force at its place."""
    in_force = (F.col(_PLACE) >= F.col(_FIRST)) & (F.col(_PLACE) < F.col(_END))
    changed = edits.join(patches, _ROOT).where(in_force)
    unchanged = rows.join(changed.select(*table.keys), list(table.keys), "left_anti")
    upserts = changed.where(~F.col(_GONE))
    return unchanged.unionByName(upserts, allowMissingColumns=True)


def _changed_rows(table: Table, changes: pa.Table, line: Iterable[StoredChange]) -> pa.Table:
    """Return a topology table's changed rows, each with the range of snapshots it is valid in.

    Grain: one row per (root, key, change): the table's columns without snapshot_id, `_ROOT`,
    `_FIRST`, `_END` and `_GONE`.
    """
    patches = {patch.snapshot_id: patch for patch in line}
    own_changes = changes.filter(pc.field(c.TABLE) == table.name)
    cells = column_tuples(own_changes, c.SNAPSHOT_ID, ROW_KEY, ROW_VALUES)
    newest_first = sorted(cells, key=lambda change: patches[change[0]].place, reverse=True)
    # A change holds from its own place until the next change of that row.
    next_changes: dict[tuple[str, str], int] = {}
    rows = []
    for snapshot_id, row_key, values in newest_first:
        patch = patches[snapshot_id]
        end = next_changes.get((patch.root, row_key), _NEVER)
        next_changes[patch.root, row_key] = patch.place
        # The key and the values are stored as JSON. The values are null if the row was deleted.
        validity = {_ROOT: patch.root, _FIRST: patch.place, _END: end, _GONE: values is None}
        rows.append(parse_changed_row(table, row_key, values) | validity)
    table_fields = table.arrow(other_than(table.names, c.SNAPSHOT_ID))
    return pa.Table.from_pylist(rows, pa.schema([*table_fields, *_VALIDITY_FIELDS]))
