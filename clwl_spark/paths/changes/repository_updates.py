"""Pass a change on to the queue managers that have their own view of the cluster.

Full repositories forward an owner's change at once (Hughson's deck) to every member that has asked
for the object's name. The rows of these views therefore follow the definitions.
"""

from collections import defaultdict
from collections.abc import Callable, Iterator, Mapping, Sequence
from typing import Any, Final

import pyarrow as pa
import pyarrow.compute as pc

from clwl_spark.mq.vocabulary import QmType
from clwl_spark.paths.changes.differences import changed_rows
from clwl_spark.paths.network import Network
from clwl_spark.snapshots.comparison import effective_values
from clwl_spark.snapshots.for_everybody import SHOWS_IT
from clwl_spark.snapshots.snapshot import Row, Snapshot, among
from clwl_spark.snapshots.views import EVERYBODY
from clwl_spark.tables import TABLES
from clwl_spark.tables import columns as c

_CHANNELS: Final = "cluster_channels"
_ASKED_FOR: Final = {_CHANNELS: c.QMGR, "queues": c.QUEUE, "topics": None}
"""Tables of cluster objects, and the name that a member asks for. Topics go to all members."""

_VIEWED: Final = (*_ASKED_FOR, "queue_managers")
_NOT_DEFINED: Final = frozenset({c.SUSPENDED, c.QMTYPE})
"""Attributes that a channel's definition does not state, so a view keeps its own values."""

_Key = tuple[Any, ...]
_Members = dict[tuple[str, str], bool]
"""(queue manager, cluster) -> whether it is a full repository of the cluster."""


def tables_with_views(snapshot: Snapshot) -> list[str]:
    """Return the tables of cluster objects that have rows from a cluster cache."""
    return [x for x in _ASKED_FOR if snapshot.names(x, c.OBSERVER) - {EVERYBODY}]


def with_current_views(
    before: Snapshot, after: Snapshot, stated: Sequence[Mapping[str, pa.Table]] = ()
) -> Snapshot:
    """Let the definitions that differ between two snapshots override the later one's views.

    A DISPLAY can be older than the dump next to it. Ingest completes definitions from the views,
    and senders keep their entries for a deleted queue.

    Args:
        before: the earlier snapshot.
        after: the later one.
        stated: both sides' definitions by table, if a missing one is known to be deleted.
            Otherwise it is deleted only if its owner was captured completely.
    """
    network, hosts = Network(after), set[str]()
    for table in tables_with_views(after):
        comparison, rows = effective_values(table), []
        old, new = [x[table] for x in stated] or [_stated(x, table) for x in (before, after)]
        pairs = {
            _key(table, row): (was, now)
            for was, now in comparison.pairs(old, new)
            if (row := was or now) and (now or stated or _has_all(network, table, row[c.QMGR]))
        }
        owners = {x[c.QMGR] for pair in pairs.values() for x in pair if x}
        hosts |= owners

        def owned(col: Callable[[str], Any], owners: set[str] = owners) -> Any:  # noqa: ANN401
            return among(col(c.QMGR), owners) & ~_is_view(col)

        for row in after.select(table, owned).to_pylist():
            was, now = pairs.get(_key(table, row), (row, row))
            if now:
                rows.append(row | {x: now[x] for x in comparison.differing(was or now, now)})
        after = after.replacing(table, owned, rows) if owners else after
    return passed_on(before, after, hosts) if hosts else after


def _stated(snapshot: Snapshot, table: str) -> pa.Table:
    """Return the definitions that come from their owners, and not from a full repository."""
    rows = snapshot.select(table, lambda col: col(c.OBSERVER) == EVERYBODY)
    return rows.filter(pc.invert(pc.ends_with(rows[c.SOURCE].fill_null(""), SHOWS_IT)))


def _has_all(network: Network, table: str, qmgr: str) -> bool:
    if table == "queues":
        return network.has_all_queues(qmgr)
    subject = "CHANNEL" if table == _CHANNELS else "TOPIC"
    return network.is_scripted(qmgr) or bool(network.captured(qmgr, subject))


def passed_on(before: Snapshot, after: Snapshot, hosts: set[str] | None = None) -> Snapshot:
    """Return `after` with the views of other queue managers updated, or only those of `hosts`."""
    tables = [x for x in _VIEWED if _viewers(before, x) or (hosts and _viewers(after, x))]
    if not tables:
        return after
    members = _members(after)
    joined = members.keys() - _members(before).keys()
    clusters = {cluster for _, cluster in joined}
    updated = after
    for table in tables:
        changes = changed_rows(before, after, [table])
        owners = {*(hosts or (x.versions[0][c.QMGR] for x in changes))}
        # A new member learns the cluster's objects, and the cluster learns the member's.
        if joined and table in _ASKED_FOR:
            owners |= after.names(table, c.QMGR, lambda col: among(col(c.CLUSTER), clusters))
        if not owners:
            continue

        def owned(col: Callable[[str], Any], owners: set[str] = owners) -> Any:  # noqa: ANN401
            return among(col(c.QMGR), owners)

        rows = after.select(table, owned).to_pylist()
        old = _definitions(table, before.select(table, owned).to_pylist())
        new = _definitions(table, rows)
        views = {(x[c.OBSERVER], _key(table, x)) for x in rows}
        rows = [*_followed(table, rows, old, new)]
        if table in _ASKED_FOR:
            news = _news(table, after if hosts else before, (old, new), members, joined)
            rows += [x for x in news if (x[c.OBSERVER], _key(table, x)) not in views]
        updated = updated.replacing(table, owned, rows)
    return updated


def _followed(
    table: str, rows: list[Row], old: dict[_Key, Row], new: dict[_Key, Row]
) -> Iterator[Row]:
    """Yield the rows, with views of changed objects updated and views of deleted ones dropped."""
    attributes = [
        x for x in TABLES[table].names if x not in (*TABLES[table].keys, c.SOURCE, c.ALTERED)
    ]
    for row in rows:
        key = _key(table, row)
        if row[c.OBSERVER] in (EVERYBODY, row[c.QMGR]) or key not in old:
            yield row
        elif key in new:
            changed = {x: new[key][x] for x in attributes if new[key][x] != old[key][x]}
            # An update carries the whole definition, as far as it is known.
            stated = (x for x in attributes if new[key][x] is not None and x not in _NOT_DEFINED)
            yield row | {x: new[key][x] for x in stated} | changed if changed else row


def _news(
    table: str,
    before: Snapshot,
    definitions: tuple[dict[_Key, Row], dict[_Key, Row]],
    members: _Members,
    joined: set[tuple[str, str]],
) -> Iterator[Row]:
    """Yield view rows for full repositories, and for members that have asked for the name.

    An object is news if it did not exist, or if its owner or the viewer has just joined.
    """
    (old, new), asked_for = definitions, _ASKED_FOR[table]
    viewers = defaultdict(list)
    for (qmgr, cluster), is_full in members.items():
        if qmgr in _viewers(before, table):
            viewers[cluster].append((qmgr, is_full))
    asked = set()
    if asked_for is not None:
        names = {x[asked_for] for x in new.values()}
        columns = (c.OBSERVER, asked_for)
        asked = set(
            before.distinct(
                table, columns, lambda col: _is_view(col) & among(col(asked_for), names)
            )
        )
    for key, row in new.items():
        cluster = row[c.CLUSTER]
        is_new = key not in old or (row[c.QMGR], cluster) in joined
        for viewer, is_full in viewers[cluster]:
            wants = is_full or asked_for is None or (viewer, row[asked_for]) in asked
            if wants and viewer != row[c.QMGR] and (is_new or (viewer, cluster) in joined):
                yield {**row, c.OBSERVER: viewer}


def _definitions(table: str, rows: list[Row]) -> dict[_Key, Row]:
    """Return objects as they are defined, or else as their owner displays them."""
    displayed = {_key(table, x): x for x in rows if x[c.OBSERVER] == x[c.QMGR]}
    return displayed | {_key(table, x): x for x in rows if x[c.OBSERVER] == EVERYBODY}


def _members(snapshot: Snapshot) -> _Members:
    members: _Members = {}
    columns = (c.QMGR, c.CLUSTER, c.QMTYPE)
    for qmgr, cluster, qmtype in snapshot.distinct(_CHANNELS, columns, lambda col: ~_is_view(col)):
        if cluster:
            members[qmgr, cluster] = members.get((qmgr, cluster)) or qmtype == QmType.REPOS
    return members


def _viewers(snapshot: Snapshot, table: str) -> set[str]:
    """Return the queue managers that have their own view of other members' objects."""
    key = ("viewers", table)
    return snapshot.memo.get(key, lambda: snapshot.names(table, c.OBSERVER, _is_view))


def _is_view(col: Callable[[str], Any]) -> Any:  # noqa: ANN401
    return (col(c.OBSERVER) != EVERYBODY) & (col(c.OBSERVER) != col(c.QMGR))


def _key(table: str, row: Row) -> _Key:
    return tuple(row[x] for x in TABLES[table].keys if x not in (c.SNAPSHOT_ID, c.OBSERVER))
