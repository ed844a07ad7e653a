"""Share plans between the parts of a command, and between snapshots with the same topology.

A planning pass takes ten queries, however few its puts are. Most nights have the configuration of
the night before, and each check opens the snapshots for itself.
"""

from collections.abc import Collection, Mapping
from dataclasses import dataclass, field
from typing import Final

import pyarrow as pa

from clwl_spark.mq.algorithm.resolution import Request
from clwl_spark.routing.paths.put_plans import PutPlan, relabel_plan
from clwl_spark.routing.planning.plans import RuleSet
from clwl_spark.snapshots.snapshot import Memo, Snapshot
from clwl_spark.snapshots.views import TOPOLOGY_DEFAULTS, planning_columns
from clwl_spark.spark.materialize import is_releasing, once_per_block
from clwl_spark.tables import columns as c

_MAX_TOPOLOGIES: Final = 4
_MAX_PLANS: Final = 10_000
"""For each topology. With more puts, a pass's fixed cost no longer matters."""


@dataclass(frozen=True, slots=True)
class _Basis:
    """All that a plan depends on, apart from its put. Tables are equal if their rows are."""

    rule_set: RuleSet
    tables: tuple[pa.Table, ...] = field(hash=False)


class KnownPlans:
    """The plans that were made under one topology and rule set, whatever the snapshot's name."""

    def __init__(self) -> None:
        self._plans: dict[Request, PutPlan] = {}

    def find(self, requests: Collection[Request]) -> dict[Request, PutPlan]:
        return {
            request: relabel_plan(plan, request)
            for request in requests
            if (plan := self._plans.get(_without_snapshot(request)))
        }

    def add(self, plans: Mapping[Request, PutPlan]) -> None:
        if len(self._plans) + len(plans) <= _MAX_PLANS:
            self._plans |= {_without_snapshot(request): plan for request, plan in plans.items()}


def known_plans(snapshot: Snapshot, rule_set: RuleSet) -> KnownPlans | None:
    """Return the plans that the current `releasing` block shares; None if none can be shared."""
    # An exit may answer differently each time, and a simulated change rarely occurs twice.
    if rule_set.exit_function or snapshot.unedited is not snapshot or not is_releasing():
        return None
    tables = snapshot.memo.get("planning columns", lambda: _planning_tables(snapshot))
    if tables is None:
        return None
    by_basis = once_per_block("known plans", lambda: Memo(_MAX_TOPOLOGIES))
    return by_basis.get(_Basis(rule_set, tables), KnownPlans)


def _planning_tables(snapshot: Snapshot) -> tuple[pa.Table, ...] | None:
    """Return what planning reads of a snapshot, without its name; None if that is too large."""
    tables = []
    for name in TOPOLOGY_DEFAULTS:
        rows = snapshot.held(name)
        if rows is None:
            return None
        tables.append(planning_columns(name, rows).drop_columns(c.SNAPSHOT_ID))
    return tuple(tables)


def _without_snapshot(request: Request) -> Request:
    return request._replace(snapshot_id="")
