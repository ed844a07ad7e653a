"""Snapshots, and what was ingested, exported or generated."""

from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Any, Final

from clwl_spark.pipeline.snapshots.listing import SnapshotEntry
from clwl_spark.present.listing import Listing, count_table, counted
from clwl_spark.snapshots.inspection import WRITABLE
from clwl_spark.snapshots.qmgr_update import UNCOUNTED

_CHANGES: Final = ("added", "removed", "changed")
_LABELS: Final = {
    "cluster_channels": "cluster_channels (CLUSRCVR)",
    "cluster_senders": "cluster_senders (defined CLUSSDR)",
    "views": "views (complete DISPLAY listings found)",
}


def ingest_table(summary: Mapping[str, Any]) -> Listing:
    """Rows by table; of a change, what was added, removed and changed."""
    if changes := summary["changes"]:
        numbers: Sequence[str] = _CHANGES
        rows = [(_label(x), *(f"{y[z]:,}" for z in _CHANGES)) for x, y in changes.items()]
    else:
        numbers = ("rows",)
        rows = [(_label(x), f"{y:,}") for x, y in summary["rows"].items() if y]
    rejects = counted(len(summary["rejects"]), "rejected record")
    return Listing(
        ("table", *numbers), rows, numbers, f"Snapshot {summary['snapshot_id']}: {rejects}"
    )


def _label(table: str) -> str:
    return _LABELS.get(table, table)


def snapshots_table(entries: Sequence[SnapshotEntry]) -> Listing:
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
    headings = ("snapshot", "valid from", "status", "base", "rows")
    return Listing(headings, rows, title=counted(len(entries), "snapshot"))


def _status(entry: SnapshotEntry) -> str:
    if entry.being_written:
        return "being written"
    replaced = f", replaced by {entry.replaced_by}" if entry.replaced_by else ""
    return f"{entry.status}{replaced}"


def export_table(document: dict[str, Any]) -> Listing:
    """Show what an export wrote."""
    counts = {x.replace("_", " "): len(document[x]) for x in ("files", "left_out")}
    folders = ", ".join(sorted({str(Path(path).parent) for path in document["files"]}))
    title = f"Snapshot {document['snapshot_id']} as MQSC{folders and f', in {folders}'}"
    return count_table(title, {**counts, "rows": document["rows"]})


def generated_table(summary: dict[str, Any]) -> Listing:
    """The summary as a table."""
    counts = {x: summary[x] for x in ("snapshots", "qmgrs", "messages", "seconds")}
    return count_table(f"Generated into {summary['lake']}", counts)
