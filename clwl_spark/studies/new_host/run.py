"""A new host of a queue, worked out of a lake: the way of puts now, and what it would need."""

from collections.abc import Sequence
from dataclasses import asdict, dataclass, replace
from operator import itemgetter
from typing import Any

from pyspark.sql import DataFrame
from pyspark.sql import functions as F

from clwl_spark.errors import UsageError
from clwl_spark.paths.model import Place
from clwl_spark.planning.plans import Ladder
from clwl_spark.snapshots.contradictions import consistent_topology
from clwl_spark.snapshots.table_source import TableSource
from clwl_spark.snapshots.views import VIEWER, own_rows
from clwl_spark.studies.new_host.joining import membership
from clwl_spark.studies.new_host.needs import (
    DESIGN_TEXTS,
    CurrentWay,
    Design,
    Need,
    Row,
    changes,
    copies,
    design_of,
)
from clwl_spark.studies.new_host.trial import tried
from clwl_spark.studies.trace.trace import Trace, TraceRequest, trace
from clwl_spark.tables import CLUSTER_SENDERS
from clwl_spark.tables import columns as c
from clwl_spark.tables.journeys import End


@dataclass(frozen=True, slots=True)
class NewHost:
    """The answer.

    Attributes:
        new: the queue manager that is to host the queue.
        place: the put whose way it is to be on.
        snapshot_id: the snapshot.
        design: how messages find a host now.
        hosts: the hosts now.
        on_new: what the new one needs, in order.
        on_others: what has to change elsewhere.
        unchanged: queue managers of the clusters where nothing changes.
        share: of the put's messages that the new one gets when it has what it needs; None = not
            tried, since what others need leaves something open.
        why_nothing: why that is nothing; "" = it gets some, or it was not tried.
    """

    new: str
    place: Place
    snapshot_id: str
    design: Design
    hosts: Sequence[str]
    on_new: Sequence[Need]
    on_others: Sequence[Need]
    unchanged: int
    share: float | None = None
    why_nothing: str = ""

    def to_json(self) -> dict[str, Any]:
        """The document of `clwl advise --add-host --json`."""
        return {
            "new_host": self.new,
            "from": self.place.qmgr,
            "object_name": self.place.object_name,
            "object_qmgr": self.place.object_qmgr,
            "snapshot_id": self.snapshot_id,
            "design": self.design.value,
            "text": DESIGN_TEXTS[self.design],
            "hosts": list(self.hosts),
            "on_new_host": [asdict(x) for x in self.on_new],
            "on_others": [asdict(x) for x in self.on_others],
            "unchanged": self.unchanged,
            "share": self.share,
            "why_nothing": self.why_nothing,
        }


def new_host(
    lake: TableSource,
    place: Place,
    new: str,
    snapshot_id: str,
    ladder: Ladder,
    *,
    tries: bool = True,
) -> NewHost:
    """What another host of the queue that a put comes to would need.

    Args:
        lake: with topology.
        place: the put.
        new: name of the new host; it may be in the snapshot or not.
        snapshot_id: the snapshot.
        ladder: the rules.
        tries: whether what it needs is carried out, to see what the new host gets then.

    Raises:
        UsageError: the put comes to no queue, or the new host is one already.
        UnknownQueueManagerError: the snapshot has no such queue manager to put at.
    """
    request = TraceRequest(place, snapshot_id, ladder)
    traced = trace(lake, request)
    way = _way(traced)
    if not way.hosts:
        raise UsageError(
            f"a put to {place.object_name} on {place.qmgr} does not reach a queue in snapshot "
            f"{snapshot_id}. Run `clwl trace` to see where it ends up"
        )
    if new in way.hosts:
        raise UsageError(
            f"{new} already hosts the queue (current hosts: {', '.join(sorted(way.hosts))}). Name "
            "a different queue manager as the new host"
        )
    topology = consistent_topology(lake, [snapshot_id])
    known = topology.queues.where(F.col(c.QUEUE).isin(sorted(way.names)))
    rows = _owned(known, c.QUEUE)
    used = _clusters(way, rows) or _clusters_to(way.hosts, traced)
    counts = F.col(c.CLUSTER).isin(sorted(used)) | (F.col(c.QMGR) == new)
    channels = _owned(topology.cluster_channels.where(counts), c.CHANNEL)
    defined = lake.read_or_empty(CLUSTER_SENDERS.name, c.SNAPSHOT_ID, [snapshot_id])
    of_new = defined.where((F.col(c.QMGR) == new) & (F.col(c.CLUSTER) != ""))
    senders = [row.asDict() for row in of_new.collect()]
    own = _once([*membership(new, way.hosts, used, channels, senders), *copies(way, rows, new)])
    elsewhere = changes(way, rows)
    touched = {new, *(x.qmgr for x in elsewhere)}
    proposal = NewHost(
        new,
        place,
        snapshot_id,
        design_of(way, rows),
        sorted(way.hosts),
        own,
        elsewhere,
        len({row[c.QMGR] for row in channels} - touched),
    )
    if not tries or elsewhere:
        return proposal
    share, why = tried(lake, request, new, [x.command for x in own if x.command])
    return replace(proposal, share=share, why_nothing=why)


def _once(needs: Sequence[Need]) -> list[Need]:
    """Each command where it is first needed: MQ refuses to define a name list again."""
    first: dict[str, Need] = {}
    for need in needs:
        first.setdefault(need.command or need.why, need)
    return list(first.values())


def _owned(table: DataFrame, name: str) -> list[Row]:
    """What queue managers have themselves, as it is defined, or as they show it, by its key.

    Args:
        table: rows of queues or channels.
        name: its column that names them.
    """
    owners = table.select(c.SNAPSHOT_ID, F.col(c.QMGR).alias(VIEWER)).distinct()
    rows = [row.asDict() for row in own_rows(owners, table, (name, c.CLUSTER)).collect()]
    return sorted(rows, key=itemgetter(c.QMGR, name, c.CLUSTER))


def _way(traced: Trace) -> CurrentWay:
    """Hosts, names and queue managers of a trace."""
    place = traced.request.place
    ends = [x for x in traced.ends if x.end == End.QUEUE]
    hosts = frozenset(x.qmgr for x in ends)
    names = {x.object_name for x in ends}
    for hop in traced.hops:
        path = hop.plan[c.RESOLUTION_PATH] or ()
        names |= {hop.place.object_name, hop.place.object_qmgr}
        names |= {part for text in path for part in text.split("@")}
    others = {hop.place.qmgr for hop in traced.hops} - hosts
    return CurrentWay(hosts, frozenset(names - {"", *hosts}), frozenset(others), place.object_qmgr)


def _clusters(way: CurrentWay, rows: Sequence[Row]) -> set[str]:
    """The clusters in which the hosts share what is on the way."""
    return {
        row[c.CLUSTER]
        for row in rows
        if row[c.QMGR] in way.hosts and row[c.QUEUE] in way.names and row[c.CLUSTER]
    }


def _clusters_to(hosts: frozenset[str], traced: Trace) -> set[str]:
    """The clusters over which messages come to the hosts."""
    routes = (route for hop in traced.hops for route in hop.routes if not route[c.IS_LOCAL])
    return {route[c.CLUSTER] for route in routes if route[c.DEST_QMGR] in hosts}
