"""Snapshots for a terminal: what was ingested, exported or generated, and their differences.

A *change* is a row of `clwl diff`, and concerns one attribute of one object. It has the object's
table and key, its kind (added, removed or changed), the attribute, and the old and new values. An
object's changes are passed around as a list.
"""

from collections import Counter, defaultdict
from collections.abc import Iterable, Iterator, Mapping, Sequence
from pathlib import Path
from typing import Any, Final

from rich.text import Text

from clwl_spark.cli.screen.terminal import Listing, count_table, row_of
from clwl_spark.lakehouse.stored_snapshots.listing import SnapshotEntry
from clwl_spark.mq.attributes import ATTRIBUTES, effective_value
from clwl_spark.mq.attributes import Text as Syntax
from clwl_spark.mq.commands import parameter, stored_parameter
from clwl_spark.mq.text.lists import among
from clwl_spark.mq.text.plurals import counted
from clwl_spark.rows import group_by, pick, without_empty, without_keys
from clwl_spark.snapshots import diff
from clwl_spark.snapshots.comparison import WRITABLE
from clwl_spark.snapshots.definitions import value_text
from clwl_spark.snapshots.qmgr_update import UNCOUNTED
from clwl_spark.snapshots.views import DEFAULT_OBSERVER
from clwl_spark.tables import columns as c

_CHANGES: Final = ("added", "removed", "changed")
_LABELS: Final = {
    "cluster_channels": "cluster_channels (CLUSRCVR)",
    "cluster_senders": "cluster_senders (defined CLUSSDR)",
    "views": "views (complete DISPLAY listings found)",
}


def ingest_table(summary: Mapping[str, Any]) -> Listing:
    """Return a table of the rows that an ingest stored, or that an update changed, by table.

    `summary` is the ingest's JSON document.
    """
    changes = summary["changes"]
    if changes:
        numbers: Sequence[str] = _CHANGES
        rows = [
            row_of(_LABELS.get(table, table), *pick(counts, _CHANGES).values())
            for table, counts in changes.items()
        ]
    else:
        numbers = ("rows",)
        stored = without_empty(summary["rows"])
        rows = [row_of(_LABELS.get(table, table), count) for table, count in stored.items()]
    rejects = counted(len(summary["rejects"]), "rejected record")
    return Listing(
        ("table", *numbers), rows, numbers, f"Snapshot {summary['snapshot_id']}: {rejects}"
    )


def snapshots_table(entries: Sequence[SnapshotEntry]) -> Listing:
    rows = []
    for entry in entries:
        valid_from = entry.to_json()["valid_from"] or ""
        changed = " (changed since)" if entry.base_changed else ""
        base = f"{entry.base or ''}{changed}"
        # WRITABLE has the tables of a snapshot. The UNCOUNTED ones only add detail to other rows.
        counts = ", ".join(
            f"{entry.rows[name]:,} {name.replace('_', ' ')}"
            for name in WRITABLE
            if entry.rows[name] and name not in UNCOUNTED
        )
        replaced = f", replaced by {entry.replaced_by}" if entry.replaced_by else ""
        status = "being written" if entry.being_written else f"{entry.status}{replaced}"
        rows.append((entry.snapshot_id, valid_from, status, base, counts))
    headings = ("snapshot", "valid from", "status", "base", "rows")
    return Listing(headings, rows, title=counted(len(entries), "snapshot"))


def export_table(document: dict[str, Any]) -> Listing:
    counts = {"files": len(document["files"]), "left out": len(document["left_out"])}
    folders = ", ".join(sorted({str(Path(path).parent) for path in document["files"]}))
    title = f"Snapshot {document['snapshot_id']} as MQSC"
    if folders:
        title += f", in {folders}"
    return count_table(title, {**counts, "rows": document["rows"]})


Change = Mapping[str, Any]

MAX_DIFF_OBJECTS: Final = 200
_SUBJECTS: Final = {
    "queue_managers": "QMGR",
    "cluster_channels": "CHANNEL({channel}) CHLTYPE(CLUSRCVR)",
    "cluster_senders": "CHANNEL({channel}) CHLTYPE(CLUSSDR)",
    "message_channels": "CHANNEL({channel})",
    "channel_status": "CHSTATUS({channel})",
    "message_channel_status": "CHSTATUS({channel})",
    "queues": "{qtype}({queue})",
    "topics": "TOPIC({topic})",
    "subscriptions": "SUB({sub_name})",
    "listeners": "LISTENER({listener})",
    "authorities": "AUTHREC PROFILE({profile}) OBJTYPE({objtype}) {entity_type}({entity})",
    "views": "DISPLAY output of {table}",
}
_KEY_KEYWORDS: Final = {c.CHLTYPE: "CHLTYPE", c.CLUSTER: "CLUSTER", c.REMOTE_QMGR: "RQMNAME"}
_OTHER_KEYWORDS: Final = {c.QTYPE: "TYPE", c.AUTHORITIES: "AUTHLIST", "other_qmids": "older QMID"}
_NOT_MQSC: Final = {c.QUEUES_COMPLETE: "all queues listed", "whole": "complete"}
_STYLES: Final = {diff.ADDED: "green", diff.REMOVED: "red", diff.CHANGED: "yellow"}


def render_diff(difference: diff.SnapshotDiff) -> Iterator[Text]:
    names = f"{difference.before} and {difference.after}"
    objects = group_changes_by_object(difference.changes)
    if not objects:
        yield Text(f"{names} have the same topology")
        return
    kinds = Counter(changes[0][diff.CHANGE] for changes in objects)
    counts = ", ".join(f"{kinds[kind]:,} {kind.lower()}" for kind in among(_STYLES, kinds))
    yield Text(f"{names} differ in {counted(len(objects), 'object')}: {counts}", "bold")
    yield Text()
    by_location = group_by(objects[:MAX_DIFF_OBJECTS], lambda changes: change_location(changes[0]))
    for location, located in sorted(by_location.items()):
        yield Text(location, "bold")
        yield from (Text("  ") + object_line(changes) for changes in located)
    more = len(objects[MAX_DIFF_OBJECTS:])
    if more:
        yield Text(f"and {more:,} more; --json lists them all")


def group_changes_by_object(changes: Iterable[Change]) -> list[list[Change]]:
    """Group the attribute changes between two snapshots by the MQ object that they belong to.

    An object has a separate row for each of its clusters. These stay apart, unless the object only
    moves from one cluster to another.
    """
    objects: dict[object, dict[str, list[Change]]] = defaultdict(lambda: defaultdict(list))
    for change in changes:
        name = (change[diff.TABLE], *without_keys(change[diff.KEY], [c.CLUSTER]).values())
        objects[name][change[diff.KEY].get(c.CLUSTER)].append(change)
    return [merged for rows in objects.values() for merged in _merge_cluster_move([*rows.values()])]


def _merge_cluster_move(rows: list[list[Change]]) -> list[list[Change]]:
    """Merge an MQ object's removal from one cluster and addition to another into one change.

    The cluster is part of a row's key, so altering CLUSTER looks like a removal and an addition.
    `rows` has the changes of one object, with a list for each cluster. It is returned unchanged
    unless it is exactly such a pair.
    """
    if sorted(changes[0][diff.CHANGE] for changes in rows) != [diff.ADDED, diff.REMOVED]:
        return rows
    added, removed = sorted(rows, key=lambda changes: changes[0][diff.CHANGE])
    table = added[0][diff.TABLE]
    key = added[0][diff.KEY]
    old = _values_with_cluster(removed, diff.OLD)
    new = _values_with_cluster(added, diff.NEW)
    moved = {diff.TABLE: table, diff.KEY: {**key, c.CLUSTER: ""}, diff.CHANGE: diff.CHANGED}

    # Keep the attributes that differ, among them the cluster. A null stands for MQ's default.
    merged: list[Change] = []
    for column in filter(None, old | new):
        before = old.get(column)
        after = new.get(column)
        if effective_value(table, column, before) != effective_value(table, column, after):
            merged.append({**moved, diff.ATTRIBUTE: column, diff.OLD: before, diff.NEW: after})
    return [merged]


def _values_with_cluster(changes: Sequence[Change], side: str) -> dict[str, Any]:
    return {c.CLUSTER: changes[0][diff.KEY][c.CLUSTER]} | _values(changes, side)


def _values(changes: Sequence[Change], side: str) -> dict[str, Any]:
    return {change[diff.ATTRIBUTE]: change[side] for change in changes}


def change_location(change: Change) -> str:
    """Return a label for a changed object's queue manager, such as "QM1, as QM2 sees it"."""
    # The observer is the queue manager whose view changed. DEFAULT_OBSERVER marks a definition, or
    # the view of the full repositories.
    qmgr = change[diff.KEY].get(c.QMGR)
    observer = change[diff.KEY].get(c.OBSERVER, DEFAULT_OBSERVER)
    if qmgr and observer not in (DEFAULT_OBSERVER, qmgr):
        return f"{qmgr}, as {observer} sees it"
    return str(qmgr or observer)


def object_line(changes: Sequence[Change], where: str = "") -> Text:
    """Return a line of MQSC-style text on how one MQ object was added, removed or changed.

    `where` is added after the object's name and attributes, as in " on QM1".
    """
    kind = changes[0][diff.CHANGE]
    return Text.assemble((f"{kind.lower() + ':':9}", _STYLES[kind]), change_text(changes, where))


def change_text(changes: Sequence[Change], where: str = "") -> str:
    """Return the text of `object_line` without the kind of change."""
    table = changes[0][diff.TABLE]
    key = changes[0][diff.KEY]
    kind = changes[0][diff.CHANGE]
    if kind == diff.CHANGED:
        transitions = []
        for change in changes:
            old = attribute_text(table, change[diff.ATTRIBUTE], change[diff.OLD])
            new = attribute_text(table, change[diff.ATTRIBUTE], change[diff.NEW])
            transitions.append(f"{old} -> {new}")
        return f"{_object_text(table, key, {})}{where}: {', '.join(transitions)}"
    side = diff.OLD if kind == diff.REMOVED else diff.NEW
    return _object_text(table, key, _values(changes, side)) + where


def _object_text(table: str, key: Mapping[str, Any], values: Mapping[str, Any]) -> str:
    """Write an object in MQSC's style: its name, its other keys, and non-default `values`."""
    attributes = dict(values)
    # A queue is named by its type, as in QLOCAL(ORDERS). QUEUE stands in if that is not listed.
    qtype = attributes.pop(c.QTYPE, "QUEUE")
    names = {column: name or "' '" for column, name in {**key, c.QTYPE: qtype}.items()}
    # `_SUBJECTS` has a template for each table, such as "TOPIC({topic})".
    parts = [_SUBJECTS[table].format_map(names)]
    for column, keyword in _KEY_KEYWORDS.items():
        if key.get(column):
            parts.append(parameter(keyword, key[column]))
    for column, value in attributes.items():
        # The column is None for an object that sets no attribute. The effective value of None is
        # MQ's default.
        if column and value not in ("", effective_value(table, column, None)):
            parts.append(attribute_text(table, column, value))
    return " ".join(parts)


def attribute_text(table: str, column: str, value: object) -> str:
    """Format a stored column value as an MQSC parameter, such as CLWLWGHT(50); null = default."""
    attribute = ATTRIBUTES.get(table, {}).get(column)
    value = effective_value(table, column, value)
    # These flags are clwl's own, and are written in words, such as "not complete".
    if column in _NOT_MQSC:
        return f"{'' if value else 'not '}{_NOT_MQSC[column]}"
    # A name may need quotes. Other declared attributes have their own MQSC spelling, and any
    # remaining column is written as a list.
    if attribute and attribute.values is Syntax.NAME:
        return parameter(attribute.keyword, value)
    if attribute and attribute.keyword:
        return stored_parameter(attribute.keyword, value_text(attribute, value))
    return parameter(_OTHER_KEYWORDS.get(column, column.upper()), str(value or "").split(","))
