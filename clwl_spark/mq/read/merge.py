"""Merge the rows from many files into one row per table key.

Source: CONTRACT, 8 and 9.
"""

from collections.abc import Iterable
from dataclasses import replace
from functools import partial, reduce
from typing import Final

from clwl_spark.mq.attributes import ATTRIBUTES, RECEIVING, Role, columns_with_role, effective_value
from clwl_spark.mq.read import values
from clwl_spark.mq.read.records import DISPUTED_STATUS, MAX_REJECT_TEXT, Reject, SourcedRow
from clwl_spark.mq.vocabulary import DEFAULT_STATUS, STATUS_TIERS
from clwl_spark.rows import group_by, only_keys, without_nulls

KEYS: Final[dict[str, tuple[str, ...]]] = {
    "queue_managers": ("observer", "qmgr"),
    "cluster_channels": ("observer", "qmgr", "channel", "cluster"),
    "channel_status": ("qmgr", "channel", "chltype", "remote_qmgr"),
    "queues": ("observer", "qmgr", "queue", "cluster"),
    "topics": ("observer", "qmgr", "topic", "cluster"),
    "subscriptions": ("qmgr", "sub_name"),
    "views": ("observer", "table"),
    "cluster_senders": ("observer", "qmgr", "channel", "cluster"),
    "queue_status": ("qmgr", "queue"),
    "authorities": ("qmgr", "profile", "objtype", "entity_type", "entity"),
    "message_channels": ("qmgr", "channel"),
    "actions": ("qmgr", "command"),
    "application_status": ("qmgr", "applname", "status_type", "subject"),
    "message_channel_status": ("qmgr", "channel", "chltype", "remote_qmgr"),
    "listeners": ("qmgr", "listener"),
    "captures": ("qmgr", "subject"),
    "definitions": ("qmgr", "kind", "object"),
}
"""Table -> the columns of its key."""

Key = tuple[object, ...]


def merge_rows_by_key(rows: Iterable[SourcedRow]) -> tuple[list[SourcedRow], list[Reject]]:
    """Merge the snapshot rows from many files into one per table and key; also return rejects.

    Compatible rows are combined. Of conflicting rows, the one altered last wins if both have a
    time. Otherwise the later row becomes a reject that names both locations.
    """
    rejects: list[Reject] = []
    merged = [
        _merge_group(group, rejects) if len(group) > 1 else group[0]
        for group in _group_by_key(rows)
    ]
    return merged, rejects


_CLUSTER_IN_KEY = 4
"""Where the cluster is in the `_row_key` of a clustered object. The rest names the object."""


def _group_by_key(rows: Iterable[SourcedRow]) -> Iterable[list[SourcedRow]]:
    """Group topology rows from several files by table and primary key, keeping file order.

    A row whose DISPLAY omitted the cluster is copied to each cluster that its object is in, or else
    counts as not clustered.
    """
    rows_by_key: dict[Key, list[SourcedRow]] = {}
    rows_without_cluster: list[SourcedRow] = []
    for row in rows:
        if row.partial and row.values.get("cluster", "") is None:
            rows_without_cluster.append(row)
        else:
            rows_by_key.setdefault(_row_key(row), []).append(row)
    if rows_without_cluster:
        keys_by_object = group_by(rows_by_key, lambda key: key[:_CLUSTER_IN_KEY])
        for row in rows_without_cluster:
            object_key = _row_key(row)[:_CLUSTER_IN_KEY]
            for key in keys_by_object.get(object_key, [(*object_key, "")]):
                placed = replace(row, values={**row.values, "cluster": key[_CLUSTER_IN_KEY]})
                rows_by_key.setdefault(key, []).append(placed)
    return rows_by_key.values()


def _row_key(row: SourcedRow) -> Key:
    return (row.table, *map(row.values.__getitem__, KEYS[row.table]))


def _merge_group(rows: list[SourcedRow], rejects: list[Reject]) -> SourcedRow:
    """Merge the rows that several files give for one MQ object; add conflicts to `rejects`.

    Rows with an alteration time are merged first, oldest first, so that neither the order of the
    files nor an undated row between them decides which one wins.
    """
    merge = partial(_merge_pair, rejects=rejects)
    dated = [row for row in rows if row.stamp]
    if len(dated) > 1:
        first_dated = rows.index(dated[0])
        dated.sort(key=lambda row: row.stamp)
        undated = [row for row in rows[first_dated:] if not row.stamp]
        # The merged dated rows take the place of the first of them.
        rows = [*rows[:first_dated], reduce(merge, dated), *undated]
    return reduce(merge, rows)


def _merge_pair(old: SourcedRow, row: SourcedRow, rejects: list[Reject]) -> SourcedRow:
    """Merge two files' rows for the same MQ object, by the rules of their table."""
    # One complete capture of a subject is enough.
    if row.table == "captures":
        return old if old.values["whole"] else row
    if row.table == values.DEFINITIONS_TABLE:
        # Pass the older row first. Without two dates, that is the one from the earlier file.
        return _merge_definitions(*((row, old) if "" < row.stamp < old.stamp else (old, row)))
    if row.table == "listeners":  # A running listener keeps its port when it is altered.
        # So the row with a status takes precedence, and otherwise the later one does.
        is_first = row.knows("status") or not old.knows("status")
        return _fill_nulls(row, old) if is_first else _fill_nulls(old, row)
    return _merge_attributes(old, row, rejects)


def _merge_attributes(old: SourcedRow, row: SourcedRow, rejects: list[Reject]) -> SourcedRow:
    """Merge two rows of one object, where `old` is the earlier one.

    Rows that agree complete each other. If they conflict, the one that was altered later wins.
    If their times do not decide, the conflict is reported in `rejects`.
    """
    column = _conflicting_column(old, row)
    if not column:
        merged = _fill_nulls(old, row)
        # Values that keep changing, such as a queue's depth, come from the later row.
        counts = without_nulls(only_keys(row.values, columns_with_role(row.table, Role.COUNT)))
        return replace(merged, values=merged.values | counts)
    if old.stamp and row.stamp and old.stamp != row.stamp:
        older, newer = sorted((old, row), key=lambda candidate: candidate.stamp)
        stated = newer.known()
        if stated is None:  # It states all columns, and needs nothing from the older row.
            return newer
        # `_fill_nulls` merges the rows' times and known columns. Its values are replaced, because
        # it would overwrite a null that the newer row states.
        overlaid = older.values | only_keys(newer.values, stated)
        return replace(_fill_nulls(newer, older), values=overlaid)
    return _settle_conflict(old, row, column, rejects)


def _settle_conflict(
    old: SourcedRow, row: SourcedRow, column: str, rejects: list[Reject]
) -> SourcedRow:
    """Return the row to keep of two that conflict in `column`, when no ALTDATE decides.

    That is `old`, the earlier one, and `row` is reported in `rejects`. A receiving channel can run
    several instances, so its row with the best status is kept instead. Its conflict is reported
    only if two files disagree enough to change a route.
    """
    is_receiver = "status" in row.values and row.values["chltype"] in RECEIVING
    # Several instances of a receiver in one DISPLAY are normal, and are not reported.
    are_instances = is_receiver and old.file == row.file
    # A disputed status or suspension has its own kind of reject, as it puts the capture in doubt.
    disputed = _disputed_status(old, row)
    if disputed and not are_instances:
        reason = (
            f"the files disagree about channel {row.values['channel']} on {row.values['qmgr']}: "
            f"{disputed} is {row.values[disputed]!r} at {row.file}:{row.line} and "
            f"{old.values[disputed]!r} at {old.file}:{old.line}. Remove the outdated one, or put "
            "the time of each into its name, as in status_2026-09-07_0600.txt"
        )
        rejects.append(Reject(row.file, row.line, DISPUTED_STATUS, reason))
    elif not is_receiver:
        key = ", ".join(map(str, _row_key(row)[1:]))
        reason = (
            f"the files disagree about {key} ({row.table}): {column} is {row.values[column]!r} at "
            f"{row.file}:{row.line} and {old.values[column]!r} at {old.file}:{old.line}, and no "
            "ALTDATE shows which is newer. Remove the outdated one"
        )
        rejects.append(Reject(row.file, row.line, key[:MAX_REJECT_TEXT], reason))
    # An outage that only one of two undated files shows is a doubt, and must not count as harm.
    return min(old, row, key=_status_tier) if is_receiver or disputed == "status" else old


def _disputed_status(old: SourcedRow, new: SourcedRow) -> str:
    """Return "status" or "suspended" if two rows differ enough in it to change a route; else ''.

    Statuses are compared by their tier, which is their rank in the workload algorithm.
    """
    if "status" in new.values and old.values["status"] and new.values["status"]:
        # A channel may start or go idle between two DISPLAYs, and is usable either way. So every
        # tier better than that of STARTING counts as equal to it.
        tiers = {max(_status_tier(row), STATUS_TIERS["STARTING"]) for row in (old, new)}
        return "status" if len(tiers) > 1 else ""
    suspended = {row.values.get("suspended") for row in (old, new) if row.knows("suspended")}
    return "suspended" if suspended == {True, False} else ""


def _merge_definitions(older: SourcedRow, newer: SourcedRow) -> SourcedRow:
    """Merge two `definitions` rows of one object.

    A complete row with a later ALTDATE replaces the older one. Otherwise their attributes are
    combined, and the newer row's values win.
    """
    # Keep the first of two equal rows, so that its file and line remain the row's source.
    if (older.values, older.stamp, older.partial) == (newer.values, newer.stamp, newer.partial):
        return older
    # The comparison with '' ensures that both rows have a date.
    if not newer.partial and "" < older.stamp < newer.stamp:
        return newer
    merged = values.overlay_definition_rows(older.values, newer.values)
    stamp = max(older.stamp, newer.stamp)
    return replace(newer, values=merged, stamp=stamp, partial=older.partial and newer.partial)


def _conflicting_column(old: SourcedRow, new: SourcedRow) -> str:
    """Return the first column in which two rows of one MQ object contradict each other, or ''."""
    table = old.table
    for column, before in old.values.items():
        after = new.values.get(column)
        if before == after or not (old.knows(column) and new.knows(column)):
            continue
        attribute = ATTRIBUTES.get(table, {}).get(column)
        role = attribute.role if attribute else None
        # Counts change all the time, and a null delivery attribute was merely not captured.
        if role is Role.COUNT or (role is Role.DELIVERY and None in (before, after)):
            continue
        # DISPLAY wraps a long selector and drops its quotes, so only its presence can be compared.
        if column == "selector" and before and after:
            continue
        # A null stands for the default, so it does not contradict a default that is spelled out.
        if effective_value(table, column, before) != effective_value(table, column, after):
            return column
    return ""


def _fill_nulls(row: SourcedRow, other: SourcedRow) -> SourcedRow:
    """Return a row with its unstated and null values taken from another row."""
    merged = {
        column: value
        if (value is not None and row.knows(column)) or not other.knows(column)
        else other.values.get(column)
        for column, value in row.values.items()
    }
    own_columns = row.known()
    other_columns = other.known()
    # None means that a row states all columns, and then the merged row does too.
    stated = None if own_columns is None or other_columns is None else own_columns | other_columns
    stamp = max(row.stamp, other.stamp)
    is_partial = row.partial and other.partial
    # `filtered` marks a row whose DISPLAY may have left out other instances of the object. The
    # marks sort by how much may be missing, so keep that of the more complete DISPLAY.
    filtered = min(row.filtered, other.filtered)
    return replace(
        row, values=merged, stamp=stamp, partial=is_partial, shown=stated, filtered=filtered
    )


def _status_tier(row: SourcedRow) -> int:
    """Rank a row's channel status as the workload algorithm does; 1 is best (SEMANTICS 3)."""
    return STATUS_TIERS[str(row.values["status"] or DEFAULT_STATUS)]
