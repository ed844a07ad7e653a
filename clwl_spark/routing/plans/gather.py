"""The facts of the plans that a run may use, gathered from the lake.

Source: SEMANTICS 5 (CLWLMRUC, resets), 7 (transmission queues).
"""

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass
from typing import Any, Final

import pyarrow as pa
import pyarrow.compute as pc
from pyspark.sql import DataFrame

from clwl_spark.mq.algorithm.request import REQUEST, Request
from clwl_spark.planning.facts import (
    PLAN_COLUMNS,
    STEP_COLUMNS,
)
from clwl_spark.planning.facts_in_memory import (
    CANDIDATE_COLUMNS,
    DOCUMENTS,
    SENDER_TABLES,
    build_facts,
    sender_groups,
)
from clwl_spark.routing.plans.lines import Lines, PlanStep, ends_of
from clwl_spark.routing.state.resets import resets_among
from clwl_spark.snapshots.history_resets import neighbours
from clwl_spark.snapshots.table_source import TableSource
from clwl_spark.tables import (
    BALANCE_HISTORY,
    ROUTE_CANDIDATES,
    ROUTE_PLANS,
)
from clwl_spark.tables import columns as c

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
    step_rows = _step_rows(steps) if steps else None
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


def _step_rows(steps: Sequence[PlanStep]) -> pa.Table:
    """(qmgr, *STEP_COLUMNS), in the order of the steps."""
    rows = [(x.request.qmgr, x.plan_id, x.since, x.to) for x in steps]
    columns = zip(*rows, strict=True) if rows else ((),) * len(_STEP_ROWS)
    return pa.table(
        [pa.array(x, y.type) for x, y in zip(columns, _STEP_ROWS, strict=True)], schema=_STEP_ROWS
    )
