"""Collect the plans that a batch needs, and keep them on the driver."""

from collections import defaultdict
from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from contextlib import AbstractContextManager, nullcontext
from dataclasses import dataclass
from threading import Lock
from typing import Any, Final

import pyarrow as pa
import pyarrow.compute as pc
from pyspark.sql import DataFrame, SparkSession

from clwl_spark.errors import UsageError
from clwl_spark.mq.algorithm.resolution import REQUEST, Request
from clwl_spark.mq.vocabulary import ObjectType, QueueType, Reach, Via
from clwl_spark.paths.model import ANY_QUEUE
from clwl_spark.paths.network import Network, entry_points, known_names, network_of
from clwl_spark.planning.facts import (
    CANDIDATE_COLUMNS,
    DOCUMENTS,
    PLAN_COLUMNS,
    SENDER_TABLES,
    STEP_COLUMNS,
    build_facts,
    sender_groups,
)
from clwl_spark.planning.plans import RuleSet
from clwl_spark.routing.history import encoded_changes, table_of
from clwl_spark.routing.plan_maker import Lines, PlanMaker, PlanStep, ends_of
from clwl_spark.snapshots.catalog import SnapshotRef
from clwl_spark.snapshots.history_resets import available_channels, neighbours, resets_among
from clwl_spark.snapshots.table_source import MemoryTables, TableSource
from clwl_spark.snapshots.views import VIEWER, check_qmgr
from clwl_spark.spark.conf import INTERPRETED_REQUESTS, interpreting
from clwl_spark.spark.embedded import queries_released
from clwl_spark.spark.frames import frame_from_rows, to_arrow
from clwl_spark.spark.materialize import releasing
from clwl_spark.tables import (
    BALANCE_HISTORY,
    QUEUES,
    ROUTE_CANDIDATES,
    ROUTE_PLANS,
    RUNS,
    SNAPSHOT_RESETS,
)
from clwl_spark.tables import columns as c

# MERGED gather:
# The facts of the plans that a run may use, gathered from the lake.
#
# Source: SEMANTICS 5 (CLWLMRUC, resets), 7 (transmission queues).


_CHOSEN: Final = (c.QMGR, c.DEST_QMGR, c.CHANNEL)
_STEP_ROWS: Final = pa.schema([(c.QMGR, pa.string()), *((x, pa.int64()) for x in STEP_COLUMNS)])


@dataclass(frozen=True, slots=True)
class PlanScope:
    """Which plans a run may use.

    Attributes:
        snapshots: the run's.
        plan_ids: plans; none = all of its snapshots.
        by_factor: of the semantics that they were made by.
        lines: among the snapshots; None = of plans that take the place of others nothing is said.
        has_history: `balance_history` lists every channel that a binding may still use.
        available: as for `build_facts`.
    """

    snapshots: Sequence[str]
    plan_ids: frozenset[int] = frozenset()
    by_factor: bool = False
    lines: Lines | None = None
    has_history: bool = True
    available: Mapping[str, Any] | None = None

    @property
    def heads(self) -> Mapping[str, str]:
        """The head of each snapshot that continues one."""
        return {} if self.lines is None else self.lines.heads


@dataclass(frozen=True, slots=True)
class PlanFacts:
    """Facts, and the plans that are in them.

    Attributes:
        facts: (qmgr, facts) of `planning.facts`, or a DataFrame of them.
        plan_ids: their ids.
    """

    facts: DataFrame | pa.Table
    plan_ids: frozenset[int]


def gather_facts(lake: TableSource, in_use: PlanScope) -> PlanFacts:
    """Build the facts of a lake's plans, as an Arrow table."""
    of_plans = [*dict.fromkeys((c.QMGR, *PLAN_COLUMNS, *REQUEST))]
    # The plans that replace others along a line are not among `plan_ids`.
    if in_use.plan_ids and not in_use.heads:
        plans = lake.in_memory(ROUTE_PLANS.name, c.PLAN_ID, [*in_use.plan_ids], names=of_plans)
    else:
        plans = lake.in_memory(ROUTE_PLANS.name, c.SNAPSHOT_ID, in_use.snapshots, names=of_plans)
    plans = plans.filter(pc.is_in(plans[c.SNAPSHOT_ID], pa.array(in_use.snapshots, pa.string())))
    steps, lacking = _complete(_steps(lake, in_use, plans), plans[c.PLAN_ID].to_pylist())
    plans = _used(plans, in_use, steps, lacking)
    snapshots = pc.unique(plans[c.SNAPSHOT_ID]).to_pylist()
    topology = {x: lake.scan(x, c.SNAPSHOT_ID, snapshots) for x in SENDER_TABLES}
    resets = resets_among(lake, neighbours(in_use.snapshots))
    cells = [(x.request.qmgr, x.plan_id, x.since, x.to) for x in steps]
    step_rows = table_of(cells, _STEP_ROWS) if steps else None
    documents = [DOCUMENTS.empty_table()] if not plans.num_rows else []
    for group in sender_groups(plans):
        ids, senders = group[c.PLAN_ID].to_pylist(), pc.unique(group[c.QMGR]).to_pylist()
        candidates = lake.in_memory(ROUTE_CANDIDATES.name, c.PLAN_ID, ids, names=CANDIDATE_COLUMNS)
        chosen = None
        if in_use.has_history:
            chosen = lake.in_memory(BALANCE_HISTORY.name, c.QMGR, senders, names=_CHOSEN)
        documents.append(
            build_facts(
                group,
                candidates,
                topology,
                chosen=chosen,
                resets=resets,
                steps=step_rows,
                available=in_use.available,
                by_factor=in_use.by_factor,
            )
        )
    return PlanFacts(pa.concat_tables(documents), frozenset(plans[c.PLAN_ID].to_pylist()))


def _steps(lake: TableSource, in_use: PlanScope, plans: pa.Table) -> list[PlanStep]:
    """Which plans take the place of those in use, and when.

    Args:
        lake: has the candidates.
        in_use: the plans.
        plans: rows of route_plans, with REQUEST.
    """
    if in_use.lines is None or not in_use.lines.by_head:
        return []
    requests = {
        row[c.PLAN_ID]: Request(*(row[x] for x in REQUEST))
        for row in plans.select([c.PLAN_ID, *REQUEST]).to_pylist()
        if row[c.SNAPSHOT_ID] in in_use.lines.by_head
        and (not in_use.plan_ids or row[c.PLAN_ID] in in_use.plan_ids)
    }
    return in_use.lines.steps(requests, ends_of(lake, requests))


def _complete(
    steps: Sequence[PlanStep], existing: Iterable[int]
) -> tuple[list[PlanStep], frozenset[int]]:
    """The steps of plans of which all that take their place are there, and the other plans.

    A line that has grown since these were planned asks for more: whoever needs them is told so.
    """
    known = frozenset(existing)
    lacking = frozenset(x.plan_id for x in steps if x.to not in known)
    return [x for x in steps if x.plan_id not in lacking], lacking


def _used(
    plans: pa.Table, in_use: PlanScope, steps: Sequence[PlanStep], lacking: frozenset[int]
) -> pa.Table:
    """The plans in use and those that take their place; all stand for the head of their line."""
    if lacking:
        is_lacking = pc.is_in(plans[c.PLAN_ID], pa.array(lacking, pa.int64()))
        plans = plans.filter(pc.invert(is_lacking))
    if in_use.plan_ids:
        ids = in_use.plan_ids | {x.to for x in steps}
        plans = plans.filter(pc.is_in(plans[c.PLAN_ID], pa.array(ids, pa.int64())))
    if not in_use.heads:
        return plans
    heads = [in_use.heads.get(x, x) for x in plans[c.SNAPSHOT_ID].to_pylist()]
    at = plans.schema.get_field_index(c.SNAPSHOT_ID)
    return plans.set_column(at, c.SNAPSHOT_ID, pa.array(heads, pa.string()))


# MERGED held_plans:
# Plans that are made on demand from a source's snapshots, and kept in the driver's memory.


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

    def __init__(self, source: TableSource, ladder: RuleSet) -> None:
        """Start without plans."""
        self.ladder = ladder
        empty = {x: source.arrow_schema(x).empty_table() for x in _OWN}
        self.tables = MemoryTables.over(source, empty)
        self._available: dict[str, list[tuple[int, str]]] = {}
        self._lock = Lock()

    def make(self, requests: Mapping[int, Request], pins: Sequence[SnapshotRef]) -> PlanMaker:
        """Plan the requests that have no plan yet."""
        spark, maker = self.tables.spark, PlanMaker(self.tables, pins, self.ladder)
        with self._lock, queries_released(spark), releasing(), _suited(spark, len(requests)):
            maker.make_in_parts(requests)
        return maker

    def facts(
        self,
        requests: Mapping[int, Request],
        pins: Sequence[SnapshotRef],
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
        self, senders: Collection[str], pins: Sequence[SnapshotRef]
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
    source: TableSource,
    pins: Sequence[SnapshotRef],
    columns: Collection[str],
    senders: Collection[str],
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
