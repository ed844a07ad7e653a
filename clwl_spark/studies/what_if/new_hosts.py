"""What the hosts that a change adds to a queue need beside it, per design."""

from collections.abc import Sequence
from typing import Final

from clwl_spark.errors import UsageError
from clwl_spark.mq.vocabulary import QueueType
from clwl_spark.paths.changes.changed_tables import Sides
from clwl_spark.paths.model import Place
from clwl_spark.planning.plans import Ladder
from clwl_spark.snapshots.queue_managers import UnknownQueueManagerError
from clwl_spark.snapshots.snapshot import Snapshot, among
from clwl_spark.snapshots.table_source import TableSource
from clwl_spark.snapshots.views import EVERYBODY
from clwl_spark.studies.new_host.run import NewHost, new_host
from clwl_spark.studies.what_if.comparison import BEFORE, Row
from clwl_spark.tables import columns as c

MOST_HOSTS: Final = 3
"""New hosts that are looked into, of queues that somebody puts to: each is traced by itself."""


def hosts_added(
    lake: TableSource, snapshot_id: str, sides: Sides, by_object: Sequence[Row], ladder: Ladder
) -> list[NewHost]:
    """What each new instance of a queue that others host needs, for those who put most to it.

    Args:
        lake: with topology.
        snapshot_id: as it is.
        sides: the topology before and after.
        by_object: rows of `Moves.by_object`: who puts.
        ladder: the rules.
    """
    put_to = {x[c.OBJECT_NAME] for x in by_object}
    before, after = (_instances(x, put_to) for x in (sides.original, sides.changed))
    hosted = {queue for queue, _ in before}
    hosts = sorted(x for x in after - before if x[0] in hosted)
    new_hosts = []
    for queue, host in hosts[:MOST_HOSTS]:
        place = _busiest(by_object, queue)
        try:
            new_hosts.append(new_host(lake, place, host, snapshot_id, ladder, tries=False))
        except (UsageError, UnknownQueueManagerError):
            continue  # its messages come to no queue as it is: the tables say so
    return new_hosts


def _instances(snapshot: Snapshot, queues: set[str]) -> set[tuple[str, str]]:
    """Return (queue, qmgr) of the local cluster queues that are defined with these names."""
    rows = snapshot.distinct(
        "queues",
        (c.QUEUE, c.QMGR, c.QTYPE),
        lambda col: (
            among(col(c.QUEUE), queues) & (col(c.CLUSTER) != "") & (col(c.OBSERVER) == EVERYBODY)
        ),
    )
    return {(queue, qmgr) for queue, qmgr, qtype in rows if qtype in (None, QueueType.QLOCAL)}


def _busiest(by_object: Sequence[Row], queue: str) -> Place:
    """The put to a queue that most messages take."""
    rows = [x for x in by_object if x[c.OBJECT_NAME] == queue]
    most = max(rows, key=lambda x: (x[BEFORE] or 0, x[c.QMGR]))
    return Place(most[c.QMGR], queue, most[c.OBJECT_QMGR] or "")
