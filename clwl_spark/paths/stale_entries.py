"""Find the objects that a cluster cache lists on a host whose complete definitions lack them."""

from collections.abc import Sequence
from typing import NamedTuple

from clwl_spark.paths.network import Network
from clwl_spark.snapshots.views import EVERYBODY
from clwl_spark.tables import CAPTURES, QUEUES, TOPICS, Table
from clwl_spark.tables import columns as c


class StaleEntry(NamedTuple):
    """An instance of a queue or topic that exists only in the cache of `observer`."""

    observer: str
    host: str
    cluster: str
    name: str


def stale_queues(network: Network, name: str) -> Sequence[StaleEntry]:
    """Return the stale entries for one queue name."""
    found = network.snapshot.memo.get(
        "stale queues", lambda: _grouped(network, QUEUES, c.QUEUE, by=c.QUEUE)
    )
    return found.get(name, ())


def stale_topics(network: Network, string: str) -> Sequence[StaleEntry]:
    """Return the stale entries for a topic string and its ancestors."""
    found = network.snapshot.memo.get(
        "stale topics", lambda: _grouped(network, TOPICS, c.TOPIC, by=c.TOPICSTR)
    )
    ancestors = (x for x in sorted(found) if not x or f"{string}/".startswith(f"{x}/"))
    return [entry for x in ancestors for entry in found[x]]


def _grouped(network: Network, table: Table, column: str, by: str) -> dict[str, list[StaleEntry]]:
    """Return a table's stale entries by the value of `by`; `column` has the objects' names."""
    held, key = network.snapshot, [c.QMGR, column]
    found: dict[str, list[StaleEntry]] = {}
    cached = held.select(table.name, lambda col: col(c.OBSERVER) != EVERYBODY)
    if not cached.num_rows:
        return found
    defined = held.select(table.name, lambda col: col(c.OBSERVER) == EVERYBODY).select(key)
    complete = held.names(
        CAPTURES.name, c.QMGR, lambda col: (col(c.SUBJECT) == column.upper()) & col(c.WHOLE)
    )
    entries = cached.select([*{*key, by, c.OBSERVER, c.CLUSTER}])
    for row in entries.join(defined, key, join_type="left anti").to_pylist():
        host, name = row[c.QMGR], row[column]
        own = (
            network.queue(host, name) if table is QUEUES else network.row(table, host, column, name)
        )
        if host in complete and not own:
            entry = StaleEntry(row[c.OBSERVER], host, row[c.CLUSTER], name)
            found.setdefault(row[by] or "", []).append(entry)
    return {name: sorted(entries) for name, entries in found.items()}
