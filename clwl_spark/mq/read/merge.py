"""Rows of many texts to one row per table key."""

from collections.abc import Iterable
from dataclasses import replace
from typing import Final

from clwl_spark.mq.attributes import ATTRIBUTES, RECEIVING, Role, columns_of, effective
from clwl_spark.mq.read import values
from clwl_spark.mq.read.records import SHOWN_TEXT, Reject, SourcedRow
from clwl_spark.mq.vocabulary import DEFAULT_STATUS, STATUS_TIERS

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
"""Table -> its key; the tables of a `Reading`."""

Key = tuple[object, ...]


def merge(rows: Iterable[SourcedRow]) -> tuple[list[SourcedRow], list[Reject]]:
    """Keep one row per table key.

    Rows that do not contradict one another become one; of others the one changed last, where MQ
    tells both times; else the later row is a reject that names both places.

    Grain: any number of rows per key, before; one row per (table, key), after.

    Source: CONTRACT, "What MQ's texts become", 8 and 9.
    """
    rejects: list[Reject] = []
    merged = [_settled(x, rejects) if len(x) > 1 else x[0] for x in _by_key(rows)]
    return merged, rejects


def _by_key(rows: Iterable[SourcedRow]) -> Iterable[list[SourcedRow]]:
    """The rows of each key, in the order of the texts.

    A row whose display left the cluster out is with each of the object's rows, else unshared.
    """
    keys: dict[Key, list[SourcedRow]] = {}
    waiting: list[SourcedRow] = []
    for row in rows:
        if row.partial and row.values.get("cluster", "") is None:
            waiting.append(row)
        else:
            keys.setdefault(_key(row), []).append(row)
    of_object: dict[Key, list[Key]] = {}
    for key in keys if waiting else ():
        of_object.setdefault(key[:4], []).append(key)
    for row in waiting:
        for key in of_object.get(_key(row)[:4], [(*_key(row)[:4], "")]):
            placed = replace(row, values={**row.values, "cluster": key[4]})
            keys.setdefault(key, []).append(placed)
    return keys.values()


def _key(row: SourcedRow) -> Key:
    return (row.table, *map(row.values.__getitem__, KEYS[row.table]))


def _settled(rows: list[SourcedRow], rejects: list[Reject]) -> SourcedRow:
    """One row of those of a key; what contradicts it becomes a reject.

    Rows whose times MQ tells are settled among themselves first, from the oldest on, so that
    neither the order of the texts nor a row without a time between them decides which one counts.
    """
    dated = [row for row in rows if row.stamp]
    if len(dated) > 1:
        dated.sort(key=lambda row: row.stamp)
        first = next(place for place, row in enumerate(rows) if row.stamp)
        undated = [row for row in rows[first:] if not row.stamp]
        rows = [*rows[:first], _folded(dated, rejects), *undated]
    return _folded(rows, rejects)


def _folded(rows: list[SourcedRow], rejects: list[Reject]) -> SourcedRow:
    merged, *others = rows
    for row in others:
        merged = _joined(merged, row, rejects)
    return merged


def _joined(old: SourcedRow, row: SourcedRow, rejects: list[Reject]) -> SourcedRow:
    """What is known by two rows of a key."""
    if row.table == "captures":
        return old if old.values["whole"] else row
    if row.table == values.TABLE:
        return _overlaid(*((row, old) if "" < row.stamp < old.stamp else (old, row)))
    if row.table == "listeners":  # A running listener keeps its port when it is altered.
        return (
            _filled(row, old)
            if row.knows("status") or not old.knows("status")
            else _filled(old, row)
        )
    return _reconciled(old, row, rejects)


def _reconciled(old: SourcedRow, row: SourcedRow, rejects: list[Reject]) -> SourcedRow:
    """Merge two rows attribute by attribute. If they contradict each other, the newer one wins."""
    column = _contradiction(old, row)
    if not column:
        return _with_later_counts(_filled(old, row), row)
    if old.stamp and row.stamp and old.stamp != row.stamp:
        newer, older = (row, old) if row.stamp > old.stamp else (old, row)
        return newer if newer.known() is None else _updated(newer, older)
    if "status" in row.values and row.values["chltype"] in RECEIVING:
        return min(old, row, key=_tier)
    rejects.append(_conflict(old, row, column))
    return old


def _overlaid(older: SourcedRow, newer: SourcedRow) -> SourcedRow:
    """Merge two rows of `definitions`. A dated dump replaces an older one."""
    if (older.values, older.stamp, older.partial) == (newer.values, newer.stamp, newer.partial):
        return older
    if not newer.partial and "" < older.stamp < newer.stamp:
        return newer
    merged = values.overlaid(older.values, newer.values)
    stamp = max(older.stamp, newer.stamp)
    return replace(newer, values=merged, stamp=stamp, partial=older.partial and newer.partial)


def _contradiction(old: SourcedRow, new: SourcedRow) -> str:
    """The first column in which the rows cannot both be right, else ''."""
    declared = ATTRIBUTES.get(old.table, {})
    for column, left in old.values.items():
        right = new.values.get(column)
        if left == right or not (old.knows(column) and new.knows(column)):
            continue
        role = declared[column].role if column in declared else None
        if role is Role.COUNT or (role is Role.DELIVERY and None in (left, right)):
            continue
        # DISPLAY wraps a long selector and drops its quotes, so only its presence can be compared.
        if column == "selector" and left and right:
            continue
        if effective(old.table, column, left) != effective(old.table, column, right):
            return column
    return ""


def _filled(row: SourcedRow, other: SourcedRow) -> SourcedRow:
    """The row with what it does not know, or leaves null, taken from the other one."""
    merged = {
        column: value
        if (value is not None and row.knows(column)) or not other.knows(column)
        else other.values.get(column)
        for column, value in row.values.items()
    }
    columns, other_columns = row.known(), other.known()
    stated = None if columns is None or other_columns is None else columns | other_columns
    stamp = max(row.stamp, other.stamp)
    partial = row.partial and other.partial
    filtered = min(row.filtered, other.filtered)
    return replace(
        row, values=merged, stamp=stamp, partial=partial, shown=stated, filtered=filtered
    )


def _with_later_counts(row: SourcedRow, later: SourcedRow) -> SourcedRow:
    """The row with the later counts: what waits for a channel changes from moment to moment."""
    columns = columns_of(row.table, Role.COUNT)
    counts = {x: y for x, y in later.values.items() if x in columns and y is not None}
    return replace(row, values={**row.values, **counts}) if counts else row


def _updated(newer: SourcedRow, older: SourcedRow) -> SourcedRow:
    """The older row with what the newer one tells."""
    known = {column: value for column, value in newer.values.items() if newer.knows(column)}
    return replace(_filled(newer, older), values={**older.values, **known})


def _tier(row: SourcedRow) -> int:
    """Several instances of a receiving channel: the best one counts (SEMANTICS 3)."""
    return STATUS_TIERS[str(row.values["status"] or DEFAULT_STATUS)]


def _conflict(old: SourcedRow, new: SourcedRow, column: str) -> Reject:
    """The reject of a row that contradicts an earlier one."""
    key = ", ".join(str(new.values[part]) for part in KEYS[new.table])
    reason = (
        f"the files disagree about {key} ({new.table}): {column} is {new.values[column]!r} at "
        f"{new.file}:{new.line} and {old.values[column]!r} at {old.file}:{old.line}, and no "
        "ALTDATE shows which is newer. Remove the outdated one"
    )
    return Reject(new.file, new.line, key[:SHOWN_TEXT], reason)
