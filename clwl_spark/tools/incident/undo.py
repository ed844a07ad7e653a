"""Work out how to undo an incident's changes of choice, and whether that is still needed."""

from collections.abc import Sequence
from typing import Final

import pyarrow.compute as pc

from clwl_spark.lakehouse.choice_changes.edits import NAME_COLUMNS, Edit, find_edits
from clwl_spark.lakehouse.choice_changes.listing import ChoiceChange
from clwl_spark.lakehouse.store.lake import Lake
from clwl_spark.mq import commands
from clwl_spark.rows import Row
from clwl_spark.snapshots.catalog import SnapshotHead, snapshot_catalog
from clwl_spark.snapshots.change_script import change_scripts
from clwl_spark.tables import CHANNEL_STATUS
from clwl_spark.tables import columns as c
from clwl_spark.tables.timestamps import from_epoch_micros
from clwl_spark.tools.incident.model import IncidentChange

_MAX_ADVISED: Final = 20
_SNAPSHOTS_AROUND: Final = 50
"""This many snapshots on each side of the changes show what came before and after them."""


def with_undo(lake: Lake, changes: Sequence[ChoiceChange]) -> list[IncidentChange]:
    """Add to the first changes the MQSC that undoes them, and what the lake knows of other times.

    An incident's period can begin after a mistake, or end before its repair.
    """
    advised = [change for change in changes[:_MAX_ADVISED] if not change.is_recovery]
    heads = _snapshots_around(lake, advised)
    edits = find_edits(lake, heads, {change.table for change in advised})
    return [
        _with_undo(lake, change, heads, edits) if change in advised else IncidentChange(change)
        for change in changes
    ]


def _snapshots_around(lake: Lake, changes: Sequence[ChoiceChange]) -> list[SnapshotHead]:
    heads = snapshot_catalog(lake).valid
    changed = {change.snapshot_id for change in changes}
    positions = [position for position, head in enumerate(heads) if head.snapshot_id in changed]
    if not positions:
        return []
    end = positions[-1] + _SNAPSHOTS_AROUND
    # The newest snapshot shows whether a change still holds.
    return heads[max(positions[0] - _SNAPSHOTS_AROUND, 0) : end] + heads[end:][-1:]


def _with_undo(
    lake: Lake, change: ChoiceChange, heads: Sequence[SnapshotHead], edits: Sequence[Edit]
) -> IncidentChange:
    times = [from_epoch_micros(head.valid_from or 0) for head in heads]
    position = [head.snapshot_id for head in heads].index(change.snapshot_id)
    undone_at = change.until
    for edit in edits:
        table, _, qmgr, name, column = edit.subject
        changed = (change.table, change.qmgr, change.name, change.column)
        is_same = (table, qmgr, name, column) == changed
        if not is_same or edit.end is None or edit.is_recovery:
            continue
        # Undoing a repair would bring the fault back.
        if edit.end == position:
            return IncidentChange(change, undone_at=undone_at, reverts=times[edit.positions[0]])
        if edit.positions[0] == position:
            undone_at = undone_at or times[edit.end]
    return IncidentChange(change, _undo_commands(lake, change), undone_at)


def _undo_commands(lake: Lake, change: ChoiceChange) -> list[str]:
    """Return the MQSC that restores the attribute; none if no command on its queue manager does."""
    if change.table == CHANNEL_STATUS.name:
        is_stopped = change.new.endswith("(STOPPED)")
        return [commands.start_channel(change.name)] if is_stopped else []
    current = _object_rows(lake, change, change.snapshot_id)
    earlier = _object_rows(lake, change, change.previous_id)
    if change.column != c.CLUSTER and earlier:
        # The object's other attributes can have changed too, and for a good reason.
        values = {row.get(c.CLUSTER): row[change.column] for row in earlier}
        default = earlier[0][change.column]
        earlier = [
            row | {change.column: values.get(row.get(c.CLUSTER), default)} for row in current
        ]
    # A queue manager without any row would be left as it is.
    owner = {"queue_managers": [{c.QMGR: change.qmgr}]}
    scripts = change_scripts(owner | {change.table: current}, owner | {change.table: earlier})
    return scripts[change.qmgr].commands if scripts else []


def _object_rows(lake: Lake, change: ChoiceChange, snapshot_id: str) -> list[Row]:
    rows = lake.in_memory(change.table, c.SNAPSHOT_ID, [snapshot_id])
    is_named = pc.field(NAME_COLUMNS[change.table]) == change.name
    return list(rows.filter(is_named & (pc.field(c.QMGR) == change.qmgr)).to_pylist())
