"""Collect the plans that a batch needs as routing facts, and cache plans on the driver.

Source: SEMANTICS 5 (CLWLMRUC, resets), 7 (transmission queues).
"""

from collections.abc import Collection, Iterable, Mapping, Sequence
from contextlib import AbstractContextManager, nullcontext
from dataclasses import dataclass
from threading import Lock
from typing import Any, Final

import pyarrow as pa
import pyarrow.compute as pc
from pyspark.sql import DataFrame, SparkSession

from clwl_spark.mq.algorithm.resolution import REQUEST, Request
from clwl_spark.planning.facts import (
    CANDIDATE_COLUMNS,
    DOCUMENTS,
    PLAN_COLUMNS,
    PLANNED_IN,
    SENDER_TABLES,
    STEP_COLUMNS,
    build_facts,
    sender_groups,
)
from clwl_spark.planning.plan_ids import spark_hash
from clwl_spark.planning.plans import RuleSet
from clwl_spark.routing.plans.plan_maker import (
    PlanMaker,
    PlanStep,
    PlanTimelines,
    candidate_channels,
)
from clwl_spark.routing.state import encode_availability, table_from_tuples
from clwl_spark.snapshots.catalog import SnapshotRef
from clwl_spark.snapshots.history_resets import available_channels, consecutive_pairs, read_resets
from clwl_spark.snapshots.sharing_groups import SharingGroups
from clwl_spark.snapshots.table_source import MemoryTables, TableSource
from clwl_spark.snapshots.views import VIEWER, read_topology
from clwl_spark.spark.conf import INTERPRETED_REQUESTS, interpreting
from clwl_spark.spark.embedded import queries_released
from clwl_spark.spark.frames import frame_from_rows, to_arrow
from clwl_spark.spark.materialize import releasing
from clwl_spark.tables import (
    BALANCE_HISTORY,
    ROUTE_CANDIDATES,
    ROUTE_PLANS,
    RUNS,
    SNAPSHOT_RESETS,
)
from clwl_spark.tables import columns as c

_CHOSEN: Final = (c.QMGR, c.DEST_QMGR, c.CHANNEL)
_STEP_ROWS: Final = pa.schema([(c.QMGR, pa.string()), *((x, pa.int64()) for x in STEP_COLUMNS)])


@dataclass(frozen=True, slots=True)
class PlanScope:
    """The plans that a run may use.

    Attributes:
        plan_ids: empty = all plans of the snapshots.
        by_factor: `Semantics.by_factor` of the plans.
        lines: the timelines among the snapshots; None = no plan is replaced along one.
        has_history: `balance_history` lists every channel that a binding may still use.
        available: as for `build_facts`.
    """

    snapshots: Sequence[str]
    plan_ids: frozenset[int] = frozenset()
    by_factor: bool = False
    lines: PlanTimelines | None = None
    has_history: bool = True
    available: Mapping[str, Any] | None = None

    @property
    def heads(self) -> Mapping[str, str]:
        """Map each snapshot that changes only channel status to the one that it builds on."""
        return {} if self.lines is None else self.lines.heads


@dataclass(frozen=True, slots=True)
class PlanFacts:
    """The (qmgr, facts) rows of `planning.facts`, and the IDs of the plans in them."""

    facts: DataFrame | pa.Table
    plan_ids: frozenset[int]


def gather_facts(source: TableSource, scope: PlanScope) -> PlanFacts:
    """Read puts' stored routes, and return a JSON document of them per sending queue manager."""
    columns = [*dict.fromkeys((c.QMGR, *PLAN_COLUMNS, *REQUEST))]
    key = (c.PLAN_ID, [*scope.plan_ids]) if scope.plan_ids else (c.SNAPSHOT_ID, scope.snapshots)
    plans = source.in_memory(ROUTE_PLANS.name, *key, names=columns)
    plans = plans.filter(pc.is_in(plans[c.SNAPSHOT_ID], pa.array(scope.snapshots, pa.string())))
    steps = _find_steps(source, scope, plans)
    if scope.plan_ids and (later := {x.to for x in steps} - scope.plan_ids):
        more = source.in_memory(ROUTE_PLANS.name, c.PLAN_ID, [*later], names=columns)
        plans = pa.concat_tables([plans, more], promote_options="permissive")
    steps, lacking = _split_off_incomplete(steps, plans[c.PLAN_ID].to_pylist())
    plans = plans.append_column(PLANNED_IN, plans[c.SNAPSHOT_ID])
    plans = _select_plans(plans, scope, steps, lacking)
    snapshots = pc.unique(plans[c.SNAPSHOT_ID]).to_pylist()
    topology = {x: source.scan(x, c.SNAPSHOT_ID, snapshots) for x in SENDER_TABLES}
    if snapshots and SharingGroups.of(source, snapshots):
        topology["queues"] = read_topology(source, snapshots).queues
    resets = read_resets(source, consecutive_pairs(scope.snapshots))
    cells = [(x.request.qmgr, x.plan_id, x.since, x.to) for x in steps]
    step_rows = table_from_tuples(cells, _STEP_ROWS) if steps else None
    documents = [DOCUMENTS.empty_table()] if not plans.num_rows else []
    for group in sender_groups(plans):
        ids, senders = group[c.PLAN_ID].to_pylist(), pc.unique(group[c.QMGR]).to_pylist()
        candidates = source.in_memory(
            ROUTE_CANDIDATES.name, c.PLAN_ID, ids, names=CANDIDATE_COLUMNS
        )
        chosen = None
        if scope.has_history:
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


def _find_steps(source: TableSource, scope: PlanScope, plans: pa.Table) -> list[PlanStep]:
    """List the times at which a channel status change gives these puts other possible routes."""
    if scope.lines is None or not scope.lines.by_head:
        return []
    requests = {
        row[c.PLAN_ID]: Request(*(row[x] for x in REQUEST))
        for row in plans.select([c.PLAN_ID, *REQUEST]).to_pylist()
        if row[c.SNAPSHOT_ID] in scope.lines.by_head
        and (not scope.plan_ids or row[c.PLAN_ID] in scope.plan_ids)
    }
    return scope.lines.steps(requests, candidate_channels(source, requests))


def _split_off_incomplete(
    steps: Sequence[PlanStep], existing: Iterable[int]
) -> tuple[list[PlanStep], frozenset[int]]:
    """Separate the puts that have stored routes for all later channel statuses from the rest.

    Return the route changes of the former, and the IDs of the latter. These are reported as
    missing, which happens if snapshots were added after their routes were worked out.
    """
    ids = frozenset(existing)
    lacking = frozenset(x.plan_id for x in steps if x.to not in ids)
    return [x for x in steps if x.plan_id not in lacking], lacking


def _select_plans(
    plans: pa.Table, scope: PlanScope, steps: Sequence[PlanStep], lacking: frozenset[int]
) -> pa.Table:
    """Filter `route_plans` to the wanted puts, with their versions for later channel statuses.

    Each version is relabelled with the snapshot that the status changes build on.
    """
    if lacking:
        is_lacking = pc.is_in(plans[c.PLAN_ID], pa.array(lacking, pa.int64()))
        plans = plans.filter(pc.invert(is_lacking))
    if scope.plan_ids:
        ids = scope.plan_ids | {x.to for x in steps}
        plans = plans.filter(pc.is_in(plans[c.PLAN_ID], pa.array(ids, pa.int64())))
    if not scope.heads:
        return plans
    heads = [scope.heads.get(x, x) for x in plans[c.SNAPSHOT_ID].to_pylist()]
    at = plans.schema.get_field_index(c.SNAPSHOT_ID)
    return plans.set_column(at, c.SNAPSHOT_ID, pa.array(heads, pa.string()))


_PRIVATE_TABLES: Final = tuple(
    x.name for x in (ROUTE_PLANS, ROUTE_CANDIDATES, SNAPSHOT_RESETS, RUNS)
)
"""Tables that start empty, even if the source is a lake that has routed."""
CachedPlans = tuple[dict[str, pa.Table], dict[str, list[tuple[int, str]]]]


class InMemoryPlans:
    """The plans of one rule set, made on demand and kept on the driver. It is thread-safe.

    Attributes:
        tables: the source's snapshots, with the plans so far.
    """

    def __init__(self, source: TableSource, rule_set: RuleSet) -> None:
        self.rule_set = rule_set
        empty = {x: source.arrow_schema(x).empty_table() for x in _PRIVATE_TABLES}
        self.tables = MemoryTables.over(source, empty)
        self._available: dict[str, list[tuple[int, str]]] = {}
        self._lock = Lock()
        self._lines = PlanTimelines(self.tables, ())

    def export(self) -> CachedPlans:
        """Return the contents of the cache, in a form that belongs to no session."""
        return {x: self.tables.in_memory(x) for x in _PRIVATE_TABLES}, {**self._available}

    def restore(self, cached: CachedPlans) -> None:
        """Take over the contents of a cache that has at least the plans of this one."""
        self.tables.tables.update(cached[0])
        self._available.update(cached[1])

    def make(self, requests: Mapping[int, Request], refs: Sequence[SnapshotRef]) -> PlanMaker:
        """Work out and cache the possible routes of the puts that are not cached yet."""
        spark, maker = self.tables.spark, PlanMaker(self.tables, refs, self.rule_set)
        known = self._lines
        maker.lines = self._lines = known if known.refs == refs else maker.lines
        with (
            self._lock,
            queries_released(spark),
            releasing(),
            _interpret_if_few(spark, len(requests)),
        ):
            maker.make_in_parts(requests)
        return maker

    def unplanned(self, requests: Iterable[Request]) -> list[Request]:
        """Return the requests that have no plan yet."""
        planned = {*self.tables.in_memory(ROUTE_PLANS.name)[c.PLAN_ID].to_pylist()}
        return [x for x in requests if spark_hash(x) not in planned]

    def adopt(self, source: TableSource, plan_ids: Collection[int]) -> None:
        """Copy plans from another source, such as a lake, unless they are here already."""
        with self._lock:
            planned = self.tables.in_memory(ROUTE_PLANS.name)[c.PLAN_ID].to_pylist()
            if new := sorted({*plan_ids}.difference(planned)):
                for table in (ROUTE_CANDIDATES.name, ROUTE_PLANS.name):
                    self.tables.add_rows(table, source.in_memory(table, c.PLAN_ID, new))

    def facts(
        self,
        requests: Mapping[int, Request],
        refs: Sequence[SnapshotRef],
        *,
        has_state: bool,
        is_complete: bool = False,
        ahead: Mapping[int, Request] | None = None,
    ) -> pa.Table:
        """Work out the puts' possible routes, and return them as a JSON document per sender.

        Args:
            has_state: routing continues from a state, or returns one.
            is_complete: `refs` include all snapshots that this state has seen. Otherwise the facts
                include what it needs to continue under another topology.
            ahead: requests that are probably needed next, and are planned in the same pass.
        """
        maker = self.make({**(ahead or {}), **requests}, refs)
        senders, may_change = {x.qmgr for x in requests.values()}, has_state and not is_complete
        scope = PlanScope(
            [x.snapshot_id for x in refs],
            frozenset(requests),
            self.rule_set.semantics.by_factor,
            maker.lines,
            has_history=not has_state,
            available=self._channel_availability(senders, refs) if may_change else None,
        )
        with releasing():
            facts: pa.Table = gather_facts(self.tables, scope).facts
        return facts

    def _channel_availability(
        self, senders: Collection[str], refs: Sequence[SnapshotRef]
    ) -> dict[str, list[tuple[int, str]]]:
        """Return by queue manager the hashes of its available channels, wherever they change.

        Each is a list of (snapshot index, base64 of the hashes), and is cached.
        """
        spark, names = self.tables.spark, [x.snapshot_id for x in refs]
        if new := [x for x in senders if x not in self._available]:
            pairs = [(name, x) for name in names for x in new]
            viewers = frame_from_rows(spark, pairs, f"{c.SNAPSHOT_ID} string, {VIEWER} string")
            with queries_released(spark), releasing(), _interpret_if_few(spark, len(pairs)):
                topology = PlanMaker(self.tables, refs, self.rule_set).topology(names)
                with topology.planning(len(pairs)):
                    rows = to_arrow(
                        available_channels(viewers, topology, topology.keep(len(pairs)))
                    )
            found = {(x.as_py(), y.as_py()): z.values for x, y, z in zip(*rows, strict=True)}
            for x in new:
                self._available[x] = [*encode_availability(found.get((y, x), ()) for y in names)]
        return self._available


def _interpret_if_few(spark: SparkSession, requests: int) -> AbstractContextManager[None]:
    """Return a context that turns off Spark's code generation if there are few puts to plan."""
    return interpreting(spark) if requests <= INTERPRETED_REQUESTS else nullcontext()
