"""Plans that are made on demand from a source's snapshots, and kept in the driver's memory."""

from collections import defaultdict
from collections.abc import Collection, Iterator, Mapping, Sequence
from contextlib import AbstractContextManager, nullcontext
from threading import Lock
from typing import Final

import pyarrow as pa
from pyspark.sql import SparkSession

from clwl_spark.errors import UsageError
from clwl_spark.mq.algorithm.request import Request
from clwl_spark.mq.vocabulary import ObjectType, QueueType, Reach, Via
from clwl_spark.paths.entry_points import entry_points, known_names
from clwl_spark.paths.model import ANY_QUEUE
from clwl_spark.paths.network import Network, network_of
from clwl_spark.planning.plans import Ladder
from clwl_spark.routing.plans.gather import PlanScope, gather_facts
from clwl_spark.routing.plans.plan_maker import PlanMaker
from clwl_spark.routing.state.availability import encoded_changes
from clwl_spark.snapshots.catalog import Pin
from clwl_spark.snapshots.history_resets import available_channels
from clwl_spark.snapshots.queue_managers import check_qmgr
from clwl_spark.snapshots.table_source import MemoryTables, TableSource
from clwl_spark.snapshots.views import VIEWER
from clwl_spark.spark.embedded import queries_released
from clwl_spark.spark.frames import frame_from_rows, to_arrow
from clwl_spark.spark.materialize import releasing
from clwl_spark.spark.small_queries import INTERPRETED_REQUESTS, interpreting
from clwl_spark.tables import QUEUES, ROUTE_CANDIDATES, ROUTE_PLANS, RUNS, SNAPSHOT_RESETS
from clwl_spark.tables import columns as c

_OWN: Final = tuple(x.name for x in (ROUTE_PLANS, ROUTE_CANDIDATES, SNAPSHOT_RESETS, RUNS))
"""Tables that start empty, even if the source is a lake that has routed."""
MOST_AHEAD: Final = 500_000
"""More plans than this take gigabytes in the driver, and slow down every micro-batch."""


class HeldPlans:
    """The plans of one set of rules. Several threads can use them.

    Attributes:
        ladder: the rules.
        tables: the source's snapshots, with the plans so far.
    """

    def __init__(self, source: TableSource, ladder: Ladder) -> None:
        """Start without plans."""
        self.ladder = ladder
        empty = {x: source.arrow_schema(x).empty_table() for x in _OWN}
        self.tables = MemoryTables.over(source, empty)
        self._available: dict[str, list[tuple[int, str]]] = {}
        self._lock = Lock()

    def make(self, requests: Mapping[int, Request], pins: Sequence[Pin]) -> PlanMaker:
        """Plan the requests that have no plan yet."""
        spark, maker = self.tables.spark, PlanMaker(self.tables, pins, self.ladder)
        with self._lock, queries_released(spark), releasing(), _suited(spark, len(requests)):
            maker.make_in_parts(requests)
        return maker

    def facts(
        self,
        requests: Mapping[int, Request],
        pins: Sequence[Pin],
        *,
        has_state: bool,
        is_complete: bool = False,
        ahead: Mapping[int, Request] | None = None,
    ) -> pa.Table:
        """Plan requests, and return their senders' facts.

        Args:
            requests: by plan ID.
            pins: the snapshots.
            has_state: routing continues from a state, or returns one.
            is_complete: `pins` include all snapshots that this state has seen. Otherwise the facts
                include what it needs to continue under another topology.
            ahead: requests that are probably needed next, and are planned in the same pass.
        """
        maker = self.make({**(ahead or {}), **requests}, pins)
        senders, may_change = {x.qmgr for x in requests.values()}, has_state and not is_complete
        scope = PlanScope(
            [x.snapshot_id for x in pins],
            frozenset(requests),
            self.ladder.semantics.by_factor,
            maker.lines,
            has_history=not has_state,
            available=self._available_to(senders, pins) if may_change else None,
        )
        with releasing():
            facts: pa.Table = gather_facts(self.tables, scope).facts
        return facts

    def _available_to(
        self, senders: Collection[str], pins: Sequence[Pin]
    ) -> dict[str, list[tuple[int, str]]]:
        spark, names = self.tables.spark, [x.snapshot_id for x in pins]
        if new := [x for x in senders if x not in self._available]:
            pairs = [(name, x) for name in names for x in new]
            viewers = frame_from_rows(spark, pairs, f"{c.SNAPSHOT_ID} string, {VIEWER} string")
            with queries_released(spark), releasing(), _suited(spark, len(pairs)):
                topology = PlanMaker(self.tables, pins, self.ladder).topology(names)
                with topology.planning(len(pairs)):
                    rows = to_arrow(
                        available_channels(viewers, topology, topology.keep(len(pairs)))
                    )
            found = {(x.as_py(), y.as_py()): z.values for x, y, z in zip(*rows, strict=True)}
            for x in new:
                self._available[x] = [*encoded_changes(found.get((y, x), ()) for y in names)]
        return self._available


def _suited(spark: SparkSession, requests: int) -> AbstractContextManager[None]:
    return interpreting(spark) if requests <= INTERPRETED_REQUESTS else nullcontext()


def requests_ahead(
    source: TableSource, pins: Sequence[Pin], columns: Collection[str], senders: Collection[str]
) -> list[Request]:
    """List what the snapshots let each sender open.

    Args:
        source: has the snapshots.
        pins: the snapshots.
        columns: those that the messages have. Options that they cannot express are left out.
        senders: the queue managers to plan for; empty = all.

    Raises:
        UnknownQueueManagerError: no snapshot has one of the senders.
        UsageError: there are too many requests.
    """
    networks = [network_of(source, x.snapshot_id) for x in pins]
    known = frozenset[str]().union(*(x.defined for x in networks))
    for sender in senders:
        check_qmgr(sender, known, pins[-1].snapshot_id)
    requests: list[Request] = []
    for network in networks:
        requests += _requests_in(network, columns, frozenset(senders) or known)
        if len(requests) > MOST_AHEAD:
            raise UsageError(
                f"the topology allows more than {MOST_AHEAD:,} different puts, which is too many "
                "to plan ahead. Pass the queue managers that send as senders=[...], or use fewer "
                "snapshots with lake.topology(since=...)"
            )
    return requests


def _requests_in(
    network: Network, columns: Collection[str], senders: frozenset[str]
) -> Iterator[Request]:
    is_addressed = c.OBJECT_QMGR in columns
    puts = entry_points(network, addressed=is_addressed, select=lambda *x: senders & {*x[-1]})
    names = defaultdict(set)
    for put in puts:
        names[put.object_type].add((put.qmgr, put.object_name, put.object_qmgr))
    own = network.snapshot.distinct(QUEUES.name, (c.QMGR, c.QUEUE, c.QTYPE))
    models = ((x, name, "") for x, name, qtype in own if qtype == QueueType.QMODEL and x in senders)
    names[ObjectType.QUEUE.value].update(models)
    if is_addressed:  # A reply to a queue on the replying queue manager names that one.
        for owner, _, kind, name, _ in known_names(network):
            if owner in senders and kind == ObjectType.QUEUE and name != ANY_QUEUE:
                names[kind].add((owner, name, owner))
    vias = [x.value for x in Via if x == Via.LOCAL or c.VIA in columns]
    scopes: dict[str, list[str | None]] = {ObjectType.QUEUE.value: [None]}
    if c.OBJECT_TYPE in columns:
        scopes[ObjectType.TOPIC.value] = [None, *[Reach.QMGR.value] * (c.SCOPE in columns)]
    return (
        Request(network.snapshot_id, qmgr, kind, name, object_qmgr, via, scope)
        for kind, reaches in scopes.items()
        for qmgr, name, object_qmgr in sorted(names[kind])
        for via in vias
        for scope in reaches
    )
