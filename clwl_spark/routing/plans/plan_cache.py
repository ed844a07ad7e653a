"""Collect the plans that a batch needs as routing facts, and cache plans on the driver.

Source: SEMANTICS 5 (CLWLMRUC, resets), 7 (transmission queues).
"""

from collections.abc import Collection, Iterable, Mapping, Sequence
from contextlib import AbstractContextManager, nullcontext
from dataclasses import dataclass
from itertools import product
from threading import Lock
from typing import Any, Final, NamedTuple

import pyarrow as pa
import pyarrow.compute as pc
from pyspark.sql import DataFrame, SparkSession

from clwl_spark.mq.algorithm.resolution import REQUEST, Request
from clwl_spark.routing.arrow_rows import table_from_tuples
from clwl_spark.routing.planning.facts import (
    CANDIDATE_COLUMNS,
    DOCUMENTS,
    PLAN_CHANGE_COLUMNS,
    PLAN_COLUMNS,
    PLANNED_IN,
    SENDER_TABLES,
    build_facts,
    sender_groups,
)
from clwl_spark.routing.planning.plan_ids import spark_hash
from clwl_spark.routing.planning.plans import RuleSet
from clwl_spark.routing.plans.plan_maker import PlanMaker, SnapshotVersions, with_values
from clwl_spark.routing.plans.plan_timelines import PlanChange, PlanTimelines, candidate_channels
from clwl_spark.routing.state import encode_availability
from clwl_spark.snapshots.catalog import SnapshotRef, snapshot_names
from clwl_spark.snapshots.history_resets import available_channels, consecutive_pairs, read_resets
from clwl_spark.snapshots.sharing_groups import SharingGroups
from clwl_spark.snapshots.table_source import MemoryTables, TableSource, column_tuples
from clwl_spark.snapshots.views import VIEWER, read_topology
from clwl_spark.spark.conf import INTERPRETED_REQUESTS, interpreting
from clwl_spark.spark.embedded import queries_released
from clwl_spark.spark.frames import frame_from_rows, to_arrow
from clwl_spark.spark.materialize import releasing
from clwl_spark.tables import BALANCE_HISTORY, ROUTE_CANDIDATES, ROUTE_PLANS, RUNS, SNAPSHOT_RESETS
from clwl_spark.tables import columns as c

_CHOSEN: Final = (c.QMGR, c.DEST_QMGR, c.CHANNEL)
_STEP_ROWS: Final = pa.schema(
    [(c.QMGR, pa.string()), *((name, pa.int64()) for name in PLAN_CHANGE_COLUMNS)]
)
_PLAN_COLUMNS: Final = list(dict.fromkeys((c.QMGR, *PLAN_COLUMNS, *REQUEST)))


@dataclass(frozen=True, slots=True)
class PlanScope:
    """The plans that a run may use.

    Attributes:
        plan_ids: empty = all plans of the snapshots.
        by_factor: `Semantics.by_factor` of the plans.
        timelines: those among the snapshots; None = no plan is replaced along one.
        has_history: `balance_history` lists every channel that a binding may still use.
        available: as for `build_facts`.
    """

    snapshots: Sequence[str]
    plan_ids: frozenset[int] = frozenset()
    by_factor: bool = False
    timelines: PlanTimelines | None = None
    has_history: bool = True
    available: Mapping[str, Any] | None = None


@dataclass(frozen=True, slots=True)
class PlanFacts:
    """The (qmgr, facts) rows of `planning.facts`, and the IDs of the plans in them."""

    facts: DataFrame | pa.Table
    plan_ids: frozenset[int]


def gather_facts(source: TableSource, scope: PlanScope) -> PlanFacts:
    """Read the stored plans in a scope, and return them as a JSON document per sender."""
    plans, steps = _read_plans_and_steps(source, scope)
    snapshot_ids = pc.unique(plans[c.SNAPSHOT_ID]).to_pylist()
    topology = {table: source.scan(table, c.SNAPSHOT_ID, snapshot_ids) for table in SENDER_TABLES}
    if snapshot_ids and SharingGroups.of(source, snapshot_ids):
        # A member of a queue-sharing group also has the queues that other members define.
        topology["queues"] = read_topology(source, snapshot_ids).queues
    resets = read_resets(source, consecutive_pairs(scope.snapshots))
    step_cells = [(step.request.qmgr, step.plan_id, step.since, step.to) for step in steps]
    step_rows = table_from_tuples(step_cells, _STEP_ROWS) if steps else None

    documents = [] if plans.num_rows else [DOCUMENTS.empty_table()]
    for group in sender_groups(plans):
        plan_ids = group[c.PLAN_ID].to_pylist()
        candidates = source.in_memory(
            ROUTE_CANDIDATES.name, c.PLAN_ID, plan_ids, names=CANDIDATE_COLUMNS
        )
        chosen = None
        if scope.has_history:
            senders = pc.unique(group[c.QMGR]).to_pylist()
            chosen = source.in_memory(BALANCE_HISTORY.name, c.QMGR, senders, names=_CHOSEN)
        documents.append(
            build_facts(
                group,
                candidates,
                topology,
                chosen=chosen,
                resets=resets,
                steps=step_rows,
                available=scope.available,
                by_factor=scope.by_factor,
            )
        )
    return PlanFacts(pa.concat_tables(documents), frozenset(plans[c.PLAN_ID].to_pylist()))


def _read_plans_and_steps(
    source: TableSource, scope: PlanScope
) -> tuple[pa.Table, list[PlanChange]]:

    def read_plans(key: str, values: Collection[Any]) -> pa.Table:
        return source.in_memory(ROUTE_PLANS.name, key, list(values), names=_PLAN_COLUMNS)

    if scope.plan_ids:
        plans = read_plans(c.PLAN_ID, scope.plan_ids)
    else:
        plans = read_plans(c.SNAPSHOT_ID, scope.snapshots)
    plans = plans.filter(pc.is_in(plans[c.SNAPSHOT_ID], pa.array(scope.snapshots, pa.string())))

    steps = _find_steps(source, scope, plans)
    if scope.plan_ids:
        unread_ids = {step.to for step in steps} - scope.plan_ids
        if unread_ids:
            replacements = read_plans(c.PLAN_ID, unread_ids)
            plans = pa.concat_tables([plans, replacements], promote_options="permissive")

    # A replacement is missing if snapshots were added after planning. Its plan then counts as
    # missing too, so that it is planned again.
    stored_ids = set(plans[c.PLAN_ID].to_pylist())
    incomplete_ids = {step.plan_id for step in steps if step.to not in stored_ids}
    steps = [step for step in steps if step.plan_id not in incomplete_ids]
    wanted_ids = scope.plan_ids | {step.to for step in steps} if scope.plan_ids else stored_ids
    kept_ids = pa.array(wanted_ids - incomplete_ids, pa.int64())
    plans = plans.filter(pc.is_in(plans[c.PLAN_ID], kept_ids))

    # Each plan is filed under its timeline's head.
    plans = plans.append_column(PLANNED_IN, plans[c.SNAPSHOT_ID])
    if scope.timelines and (heads := scope.timelines.heads):
        names = [heads.get(name, name) for name in plans[c.SNAPSHOT_ID].to_pylist()]
        plans = with_values(plans, c.SNAPSHOT_ID, names)
    return plans, steps


def _find_steps(source: TableSource, scope: PlanScope, plans: pa.Table) -> list[PlanChange]:
    if scope.timelines is None or not scope.timelines.by_head:
        return []
    requests = {
        plan_id: Request(snapshot_id, *put)
        for plan_id, snapshot_id, *put in column_tuples(plans, c.PLAN_ID, *REQUEST)
        if snapshot_id in scope.timelines.by_head
    }
    return scope.timelines.steps(requests, candidate_channels(source, requests))


_PRIVATE_TABLES: Final = tuple(
    table.name for table in (ROUTE_PLANS, ROUTE_CANDIDATES, SNAPSHOT_RESETS, RUNS)
)
"""Tables that start empty, even if the source is a lake that has routed."""
Availability = dict[str, list[tuple[int, str]]]
"""By sender: (snapshot index, base64 of its available channels' hashes), wherever these change."""


class CachedPlans(NamedTuple):
    """The contents of an `InMemoryPlans`, in a form that belongs to no session."""

    tables: dict[str, pa.Table]
    available: Availability


class UnstoredPlans(NamedTuple):
    """The plans of a walk, of which a lake stores some when it commits the results.

    Attributes:
        rows: of `route_plans` and `route_candidates`, by table name.
        first_ids: the plans of the first hops, under each channel status of their timelines.
        versions: those of the snapshots before they were read for planning.
    """

    rows: Mapping[str, pa.Table]
    first_ids: set[int]
    versions: SnapshotVersions


class InMemoryPlans:
    """The plans of one rule set, made on demand and kept on the driver. It is thread-safe.

    Attributes:
        tables: the source's snapshots, with the plans so far.
    """

    def __init__(self, source: TableSource, rule_set: RuleSet) -> None:
        self.rule_set = rule_set
        empty = {name: source.arrow_schema(name).empty_table() for name in _PRIVATE_TABLES}
        self.tables = MemoryTables.over(source, empty)
        self._available: Availability = {}
        self._lock = Lock()
        self._timelines = PlanTimelines(self.tables, ())

    def export(self) -> CachedPlans:
        tables = {name: self.tables.in_memory(name) for name in _PRIVATE_TABLES}
        return CachedPlans(tables, dict(self._available))

    def restore(self, cached: CachedPlans) -> None:
        """Take over the contents of a cache that has at least the plans of this one."""
        self.tables.tables.update(cached.tables)
        self._available.update(cached.available)

    def make(self, requests: Mapping[int, Request], refs: Sequence[SnapshotRef]) -> PlanMaker:
        spark = self.tables.spark
        maker = PlanMaker(self.tables, refs, self.rule_set)
        # Timelines cache the statuses that they read, so keep them while the snapshots stay.
        timelines = self._timelines
        if timelines.refs == refs:
            maker.timelines = timelines
        self._timelines = maker.timelines
        with (
            self._lock,
            queries_released(spark),
            releasing(),
            _interpret_if_few(spark, len(requests)),
        ):
            maker.make_in_parts(requests)
        return maker

    def with_replacements(self, requests: Mapping[int, Request]) -> set[int]:
        """Return the IDs of some made plans, and of those that replace them along timelines."""
        if not self._timelines.by_head:
            return set(requests)
        steps = self._timelines.steps(requests, candidate_channels(self.tables, requests))
        return {*requests, *(step.to for step in steps)}

    def unplanned(self, requests: Iterable[Request]) -> list[Request]:
        planned_ids = self._plan_ids()
        return [request for request in requests if spark_hash(request) not in planned_ids]

    def _plan_ids(self) -> set[int]:
        return set(self.tables.in_memory(ROUTE_PLANS.name)[c.PLAN_ID].to_pylist())

    def adopt(self, source: TableSource, plan_ids: Collection[int]) -> None:
        """Copy plans from another source, such as a lake, unless they are here already."""
        with self._lock:
            new_ids = sorted(set(plan_ids) - self._plan_ids())
            if not new_ids:
                return
            plans = source.in_memory(ROUTE_PLANS.name, c.PLAN_ID, new_ids)
            # A kill can leave candidates without their plan. Planning it would then repeat them.
            found_ids = plans[c.PLAN_ID].to_pylist()
            if found_ids:
                candidates = source.in_memory(ROUTE_CANDIDATES.name, c.PLAN_ID, found_ids)
                self.tables.add_rows(ROUTE_CANDIDATES.name, candidates)
                self.tables.add_rows(ROUTE_PLANS.name, plans)

    def facts(
        self,
        requests: Mapping[int, Request],
        refs: Sequence[SnapshotRef],
        *,
        has_state: bool,
        is_complete: bool = False,
        ahead: Mapping[int, Request] | None = None,
    ) -> pa.Table:
        """Plan the requests, and return their plans as a JSON document per sender.

        Args:
            has_state: routing continues from a state, or returns one.
            is_complete: `refs` include all snapshots that this state has seen. Otherwise the facts
                include what it needs to continue under another topology.
            ahead: requests that are probably needed next, and are planned in the same pass.
        """
        maker = self.make({**(ahead or {}), **requests}, refs)
        available = None
        if has_state and not is_complete:
            senders = {request.qmgr for request in requests.values()}
            new_senders = senders.difference(self._available)
            if new_senders:
                hashes = self._read_available_channels(new_senders, refs)
                for sender in new_senders:
                    by_snapshot = (hashes.get((ref.snapshot_id, sender), ()) for ref in refs)
                    self._available[sender] = list(encode_availability(by_snapshot))
            available = self._available
        scope = PlanScope(
            snapshots=snapshot_names(refs),
            plan_ids=frozenset(requests),
            by_factor=self.rule_set.semantics.by_factor,
            timelines=maker.timelines,
            has_history=not has_state,
            available=available,
        )
        with releasing():
            facts: pa.Table = gather_facts(self.tables, scope).facts
        return facts

    def _read_available_channels(
        self, senders: Collection[str], refs: Sequence[SnapshotRef]
    ) -> dict[tuple[str, str], pa.Array]:
        spark = self.tables.spark
        snapshot_ids = snapshot_names(refs)
        pairs = list(product(snapshot_ids, senders))
        viewers = frame_from_rows(spark, pairs, f"{c.SNAPSHOT_ID} string, {VIEWER} string")
        with queries_released(spark), releasing(), _interpret_if_few(spark, len(pairs)):
            topology = PlanMaker(self.tables, refs, self.rule_set).topology(snapshot_ids)
            with topology.planning(len(pairs)):
                rows = to_arrow(available_channels(viewers, topology, topology.keep(len(pairs))))
        return {
            (snapshot_id.as_py(), sender.as_py()): hashes.values
            for snapshot_id, sender, hashes in zip(*rows.columns, strict=True)
        }


def _interpret_if_few(spark: SparkSession, requests: int) -> AbstractContextManager[None]:
    return interpreting(spark) if requests <= INTERPRETED_REQUESTS else nullcontext()
