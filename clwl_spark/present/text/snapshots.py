"""Snapshots, and what was ingested, exported or generated."""

from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Any, Final

from rich.table import Table

from clwl_spark.pipeline.snapshots.listing import SnapshotEntry
from clwl_spark.present.listing import count_table, listing
from clwl_spark.snapshots.inspection import WRITABLE
from clwl_spark.snapshots.qmgr_update import UNCOUNTED

_CHANGES: Final = ("added", "removed", "changed")
_LABELS: Final = {
    "cluster_channels": "cluster_channels (CLUSRCVR)",
    "cluster_senders": "cluster_senders (defined CLUSSDR)",
    "views": "views (complete DISPLAY listings found)",
}


def ingest_table(summary: Mapping[str, Any]) -> Table:
    """Rows by table; of a change, what was added, removed and changed."""
    table = Table(title=f"Snapshot {summary['snapshot_id']}", title_justify="left")
    table.add_column("Table")
    if summary["changes"]:
        _add_changes(table, summary["changes"])
    else:
        table.add_column("Rows", justify="right")
        for name, count in summary["rows"].items():
            table.add_row(_LABELS.get(name, name), f"{count:,}")
    table.add_row("rejected records", f"{len(summary['rejects']):,}")
    return table


def _add_changes(table: Table, changes: Mapping[str, Mapping[str, int]]) -> None:
    """Three columns, and a line for each table that changed."""
    for word in _CHANGES:
        table.add_column(word.capitalize(), justify="right")
    for name, counts in changes.items():
        table.add_row(_LABELS.get(name, name), *(f"{counts[word]:,}" for word in _CHANGES))


def snapshots_table(entries: Sequence[SnapshotEntry]) -> Table:
    """One line per snapshot; of its tables those that have rows."""
    rows = [
        (
            entry.snapshot_id,
            entry.to_json()["valid_from"] or "",
            _status(entry),
            f"{entry.base or ''}{' (changed since)' if entry.base_changed else ''}",
            ", ".join(
                f"{entry.rows[name]:,} {name.replace('_', ' ')}"
                for name in WRITABLE
                if entry.rows[name] and name not in UNCOUNTED
            ),
        )
        for entry in entries
    ]
    headings = ("Snapshot", "Valid from", "Status", "Base", "Rows")
    return listing(headings, rows, title=f"{len(entries)} snapshot(s)")


def _status(entry: SnapshotEntry) -> str:
    if entry.being_written:
        return "being written"
    replaced = f", replaced by {entry.replaced_by}" if entry.replaced_by else ""
    return f"{entry.status}{replaced}"


def export_table(document: dict[str, Any]) -> Table:
    """Show what an export wrote."""
    counts = {x.replace("_", " "): len(document[x]) for x in ("files", "left_out")}
    title = f"Snapshot {document['snapshot_id']} as MQSC"
    table = count_table(title, {**counts, "rows": document["rows"]})
    folder = {str(Path(path).parent) for path in document["files"]}
    table.caption = f"in {', '.join(sorted(folder))}" if folder else None
    return table


def generated_table(summary: dict[str, Any]) -> Table:
    """The summary as a table."""
    counts = {x: summary[x] for x in ("snapshots", "qmgrs", "messages", "seconds")}
    return count_table(f"Generated into {summary['lake']}", counts)
