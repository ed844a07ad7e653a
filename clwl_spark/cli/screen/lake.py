"""The results of creating and maintaining tables, and the routing state, for a terminal."""

from collections.abc import Iterator, Sequence
from typing import Final

from rich.text import Text

from clwl_spark.cli.screen.terminal import Cell, Listing, row_of
from clwl_spark.lakehouse.maintenance.compaction import Upkeep
from clwl_spark.lakehouse.route.state_export import QmgrStateSummary
from clwl_spark.lakehouse.store.delta_tables import Creation
from clwl_spark.lakehouse.store.maintenance import TableUpkeep
from clwl_spark.mq.text.plurals import counted
from clwl_spark.rows import group_by
from clwl_spark.tables import TABLES

_MAINTENANCE_NUMBERS: Final = (
    "Files",
    "after",
    "Deleted",
    "Orphans",
    "Log files deleted",
    "Bytes freed",
)
_UNKNOWN: Final = "?"


def maintenance_table(upkeep: Upkeep, *, dry_run: bool) -> Listing:
    rows = []
    for table in upkeep.tables:
        is_changed = table.files_after != table.files_before or table.log_checkpoint is not None
        if is_changed or table.files_deleted or table.log_files_deleted:
            rows.append(_maintenance_row(table))
    if upkeep.checkpoints:
        label = counted(len(upkeep.checkpoints), "old checkpoint")
        rows.append(row_of(label, "", "", "", "", "", upkeep.checkpoint_bytes, ""))
    summed = ("files_before", "files_after", "files_deleted", "orphans", "log_files_deleted")
    totals = map(upkeep.total, summed)
    rows.append(row_of(f"all {len(upkeep.tables)} tables", *totals, upkeep.bytes_freed, ""))
    title = "Planned changes (dry run)" if dry_run else "Done"
    return Listing(
        ("Table", *_MAINTENANCE_NUMBERS, "Log checkpoint"), rows, _MAINTENANCE_NUMBERS, title
    )


def _maintenance_row(table: TableUpkeep) -> list[Cell]:
    counts = (
        table.files_before,
        table.files_after,
        table.files_deleted,
        table.orphans,
        table.log_files_deleted,
        table.bytes_freed,
    )
    cells = [_UNKNOWN if count is None else f"{count:,}" for count in counts]
    version = table.log_checkpoint
    return [table.table, *cells, "" if version is None else f"version {version}"]


def maintenance_notes(upkeep: Upkeep) -> Iterator[Text]:
    for note, tables in group_by(upkeep.tables, lambda table: table.note).items():
        if note:
            yield Text(f"{', '.join(table.table for table in tables)}: {note}")


def creation_table(root: str, creations: Sequence[Creation]) -> Listing:
    rows = [
        (creation.table, _status_text(creation), TABLES[creation.table].comment)
        for creation in creations
    ]
    new = sum(creation.is_new for creation in creations)
    title = f"Created {counted(new, 'table')} in {root}; {len(creations) - new} already existed"
    return Listing(("Table", "", "Contents"), rows, title=title)


def _status_text(creation: Creation) -> str:
    if creation.is_new:
        return "created"
    return f"exists, added {', '.join(creation.added)}" if creation.added else "exists"


_STATE_NUMBERS: Final = (
    "Choices",
    "Channels",
    "Bindings",
    "Highest put_seq",
    "Snapshots",
    "Bytes",
    "Batch",
)


def state_table(states: Sequence[QmgrStateSummary]) -> Listing:
    rows = []
    for state in states:
        document = state.to_json()
        rows.append(
            [
                state.qmgr,
                f"{state.choices:,}",
                f"{state.channels:,}",
                f"{state.bindings:,}",
                document["oldest"] or "",
                document["newest"] or "",
                "" if state.highest_put_seq is None else f"{state.highest_put_seq}",
                # These are the snapshots whose resets have been applied to the state.
                f"{len(state.brought):,}",
                f"{state.bytes:,}",
                f"{state.batch_id}",
            ]
        )
    headings = (
        "Queue manager",
        *_STATE_NUMBERS[:3],
        "Oldest binding",
        "Newest binding",
        *_STATE_NUMBERS[3:],
    )
    title = f"Routing state of {len(states)} queue manager(s)"
    return Listing(headings, rows, _STATE_NUMBERS, title)
