"""Update a queue manager's rows when its files move objects between clusters.

`rows`, `states` and `merging` mean what they do in `qmgr_update`, which calls these functions.

Source: CONTRACT, "What MQ's texts become".
"""

from collections.abc import Iterable, Mapping, Sequence
from typing import Final

from clwl_spark.mq.attributes import MESSAGE_CHANNEL_TYPES
from clwl_spark.mq.read.assemble import build_context, reconcile_files
from clwl_spark.mq.read.records import Definition, FileState, SourcedRow, by_name, definitions_of
from clwl_spark.mq.read.values import alteration_time
from clwl_spark.mq.text.lists import among
from clwl_spark.mq.vocabulary import QmType
from clwl_spark.rows import Row, group_by
from clwl_spark.snapshots.default_view import CLUSTER_OBJECT_TABLES, full_repositories
from clwl_spark.snapshots.qmgr_rows import (
    RowKey,
    Tables,
    is_newer,
    is_self_display,
    row_key,
    rows_of,
    self_display_key,
)
from clwl_spark.snapshots.views import DEFAULT_OBSERVER
from clwl_spark.tables import CLUSTER_CHANNELS
from clwl_spark.tables import columns as c

_CHANNEL_TYPES: Final = {
    "cluster_channels": ("CLUSRCVR",),
    "cluster_senders": ("CLUSSDR",),
    "message_channels": MESSAGE_CHANNEL_TYPES,
}
"""Table -> the types of its channels."""


def move_between_clusters(
    rows: dict[RowKey, Row], qmgr: str, merged: Sequence[SourcedRow], *, merging: bool
) -> None:
    """Update snapshot rows in place for MQ objects whose cluster the ingested files change.

    A partly stated row takes its other attributes along to its new cluster. So does an earlier
    DISPLAY of an object that a later file moves.
    """
    if not rows:
        return
    stored_keys = group_by(rows, lambda key: key.without_cluster)

    by_object: dict[RowKey, list[SourcedRow]] = {}
    for row in merged:
        if row.values.get(c.OBSERVER) == DEFAULT_OBSERVER and row.values.get(c.CLUSTER) is not None:
            key = row_key(row.table, row.values)
            by_object.setdefault(key.without_cluster, []).append(row)
    for object_key, new_rows in by_object.items():
        if not all(row.knows(c.CLUSTER) for row in new_rows):
            continue
        defined = stored_keys.get(object_key, [])
        display_key = None if merging else self_display_key(object_key, qmgr)
        displayed = stored_keys.get(display_key, []) if display_key else []
        clusters = {row.values[c.CLUSTER] for row in new_rows}
        leaving = [key for key in (*defined, *displayed) if key.cluster not in clusters]
        _leave_clusters(rows, leaving, new_rows)
        _join_clusters(rows, among(defined, rows), new_rows)


def _leave_clusters(
    rows: dict[RowKey, Row], leaving: Sequence[RowKey], new_rows: Sequence[SourcedRow]
) -> None:
    """Drop an object's rows in its former clusters, unless they are newer than the new rows."""
    newest = max(row.stamp for row in new_rows)
    for key in leaving:
        if is_newer(rows[key], newest):
            continue
        old = rows.pop(key)
        for row in new_rows:
            if row.partial:
                cluster = str(row.values[c.CLUSTER])
                rows.setdefault(key.in_cluster(cluster), {**old, c.CLUSTER: cluster})


def _join_clusters(
    rows: dict[RowKey, Row], staying: Sequence[RowKey], new_rows: Sequence[SourcedRow]
) -> None:
    """Copy an object's attributes from a cluster that it stays in to each one that it joins."""
    for key in sorted(staying):
        for row in new_rows:
            if row.partial and not is_newer(rows[key], row.stamp):
                cluster = str(row.values[c.CLUSTER])
                rows.setdefault(key.in_cluster(cluster), {**rows[key], c.CLUSTER: cluster})


def drop_redefined_channels(
    rows: dict[RowKey, Row], states: Sequence[FileState], *, merging: bool
) -> bool:
    """Drop the rows of channels that left all clusters or changed type; return whether any did."""
    if not rows:
        return False
    qmgr = states[0].qmgr
    observers = (DEFAULT_OBSERVER,) if merging else (DEFAULT_OBSERVER, qmgr)
    channels = by_name(definitions_of(reconcile_files(states), "channel"))
    outdated = [
        key
        for key, row in rows_of(rows, *_CHANNEL_TYPES).items()
        if row[c.QMGR] == qmgr
        and row.get(c.OBSERVER, DEFAULT_OBSERVER) in observers
        and _no_longer_belongs(key.table, row, channels.get(row[c.CHANNEL]))
    ]
    for key in outdated:
        del rows[key]
    return bool(outdated)


def _no_longer_belongs(table: str, row: Row, new: Definition | None) -> bool:
    """Return whether a channel's newer definition changes its type or leaves all clusters."""
    if new is None or new.implied or is_newer(row, alteration_time(new.attributes, "ALT")):
        return False
    if new.subtype not in _CHANNEL_TYPES[table]:
        return bool(new.subtype)
    # An attribute that DISPLAY omits is unknown, but one that DEFINE omits is blank.
    if_omitted = None if new.shown else ""
    cluster = new.attributes.get("CLUSTER", if_omitted)
    namelist = new.attributes.get("CLUSNL", if_omitted)
    return c.CLUSTER in row and cluster == "" and namelist == ""


def fill_memberships(rows: Mapping[RowKey, Row], states: Sequence[FileState]) -> None:
    """Fill in QMTYPE and SUSPEND on a queue manager's CLUSRCVRs that only DISPLAY shows."""
    displayed = [
        row
        for key, row in rows_of(rows, CLUSTER_CHANNELS.name).items()
        if is_self_display(row) and key.seen_by(DEFAULT_OBSERVER) not in rows
    ]
    if not displayed:
        return
    context, _ = build_context(reconcile_files(states))
    for row in displayed:
        if row[c.QMTYPE] is None and context.repositories is not None:
            is_full_repository = row[c.CLUSTER] in context.repositories
            row[c.QMTYPE] = QmType.REPOS.value if is_full_repository else QmType.NORMAL.value
        if row[c.SUSPENDED] is None:
            row[c.SUSPENDED] = context.suspended.get(row[c.CLUSTER])


def new_repository_keys(rows: Mapping[RowKey, Row], earlier: Tables, qmgr: str) -> set[RowKey]:
    """Return the keys of a queue manager's cached objects in clusters where it became a repository.

    They are then merged as if just ingested, so that the order of files does not matter. This is
    not done for a later change (`--base`), where old output must not override newer definitions.
    """
    before = _repository_clusters(earlier.get(CLUSTER_CHANNELS.name, ()), qmgr)
    channels = rows_of(rows, CLUSTER_CHANNELS.name).values()
    added = _repository_clusters(channels, qmgr) - before
    return {
        key
        for key in rows
        if key.table in CLUSTER_OBJECT_TABLES
        and key.observer == qmgr
        and key.qmgr != qmgr
        and key.cluster in added
    }


def _repository_clusters(channels: Iterable[Row], qmgr: str) -> set[str]:
    return {cluster for name, cluster in full_repositories(channels) if name == qmgr}
