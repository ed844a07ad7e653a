"""Maintenance and routing state for a terminal."""

from collections import defaultdict
from collections.abc import Iterator, Sequence
from typing import Final

from rich.text import Text

from clwl_spark.pipeline.maintenance.compaction import Upkeep
from clwl_spark.pipeline.maintenance.state_export import QmgrMemory
from clwl_spark.render.terminal import Listing
from clwl_spark.store.lake import Creation
from clwl_spark.store.maintenance import TableUpkeep
from clwl_spark.tables import TABLES

# MERGED maintain:
# The results of creating and maintaining tables.


_NUMBERS: Final = ("Files", "after", "Deleted", "Orphans", "Log files deleted", "Bytes freed")
_UNKNOWN: Final = "?"


def upkeep_table(upkeep: Upkeep, *, dry_run: bool) -> Listing:
    """A line per table in which there is something to do, and the totals."""
    rows = [_row(x) for x in upkeep.tables if _is_done(x)]
    if upkeep.checkpoints:
        size = f"{upkeep.checkpoint_bytes:,}"
        rows.append([f"{len(upkeep.checkpoints)} old checkpoints", "", "", "", "", "", size, ""])
    summed = ("files_before", "files_after", "files_deleted", "orphans", "log_files_deleted")
    totals = [f"{upkeep.total(x):,}" for x in summed]
    rows.append([f"all {len(upkeep.tables)} tables", *totals, f"{upkeep.bytes_freed:,}", ""])
    title = "Planned changes (dry run)" if dry_run else "Done"
    return Listing(("Table", *_NUMBERS, "Log checkpoint"), rows, _NUMBERS, title)


def _is_done(table: TableUpkeep) -> bool:
    changed = table.files_after != table.files_before or table.log_checkpoint is not None
    return changed or bool(table.files_deleted or table.log_files_deleted)


def _row(table: TableUpkeep) -> list[str]:
    figures = (
        table.files_before,
        table.files_after,
        table.files_deleted,
        table.orphans,
        table.log_files_deleted,
        table.bytes_freed,
    )
    shown = [_UNKNOWN if x is None else f"{x:,}" for x in figures]
    version = table.log_checkpoint
    return [table.table, *shown, "" if version is None else f"version {version}"]


def upkeep_notes(upkeep: Upkeep) -> Iterator[Text]:
    """A line for each reason to leave something undone, with the tables that it is true of."""
    tables = defaultdict(list)
    for table in upkeep.tables:
        if table.note:
            tables[table.note].append(table.table)
    for note, names in tables.items():
        yield Text(f"{', '.join(names)}: {note}")


def creation_table(root: str, creations: Sequence[Creation]) -> Listing:
    """A line per table: whether it was made, and what it is for."""
    rows = [(x.table, _status_text(x), TABLES[x.table].comment) for x in creations]
    new = sum(x.is_new for x in creations)
    title = f"Created {new} tables in {root}; {len(creations) - new} already existed"
    return Listing(("Table", "", "Contents"), rows, title=title)


def _status_text(creation: Creation) -> str:
    if creation.is_new:
        return "created"
    return f"exists, added {', '.join(creation.added)}" if creation.added else "exists"


# MERGED state:
# The routing state of queue managers.


_NUMBERS__from_state: Final = (
    "Choices",
    "Channels",
    "Bindings",
    "Highest put_seq",
    "Snapshots",
    "Bytes",
    "Batch",
)


def state_table(memories: Sequence[QmgrMemory]) -> Listing:
    """A line per queue manager."""
    rows = []
    for one in memories:
        document = one.to_json()
        rows.append(
            [
                one.qmgr,
                f"{one.choices:,}",
                f"{one.channels:,}",
                "unknown" if one.bindings is None else f"{one.bindings:,}",
                document["oldest"] or "",
                document["newest"] or "",
                "" if one.highest_put_seq is None else f"{one.highest_put_seq}",
                f"{len(one.brought):,}",
                f"{one.bytes:,}",
                f"{one.batch_id}",
            ]
        )
    headings = (
        "Queue manager",
        *_NUMBERS__from_state[:3],
        "Oldest binding",
        "Newest binding",
        *_NUMBERS__from_state[3:],
    )
    title = f"Routing state of {len(memories)} queue manager(s)"
    return Listing(headings, rows, _NUMBERS__from_state, title)
