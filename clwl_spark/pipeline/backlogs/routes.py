"""The routes of the puts that released messages make, planned in as few passes as possible."""

from collections.abc import Callable, Collection, Sequence
from dataclasses import replace
from itertools import pairwise
from typing import NamedTuple, TypeVar

import numpy as np
import pyarrow as pa

from clwl_spark.mq.algorithm.choose import NOT_CHOSEN
from clwl_spark.mq.algorithm.resolution import BIND_OF, Request
from clwl_spark.mq.algorithm.rules import EXIT, Semantics, rule_numbers_in_order
from clwl_spark.mq.vocabulary import Bind, ClusterRoute, Edition, PlanKind
from clwl_spark.paths.channels import Link
from clwl_spark.paths.later_hops import with_later_hops
from clwl_spark.paths.put_plans import PutPlan
from clwl_spark.pipeline.backlogs.channels import ChannelHistory
from clwl_spark.pipeline.backlogs.model import Rotation
from clwl_spark.planning.facts import FACTS, parse_facts
from clwl_spark.planning.plans import RuleSet
from clwl_spark.routing.links.hops import load_plans
from clwl_spark.routing.plans.bucket_plans import read_facts
from clwl_spark.routing.plans.plan_cache import InMemoryPlans
from clwl_spark.routing.plans.plan_maker import index_requests
from clwl_spark.routing.plans.snapshot_paths import timeline_heads
from clwl_spark.routing.results.answers import AnswerCodes, decode_dictionaries
from clwl_spark.rows import Row
from clwl_spark.snapshots.catalog import without_timelines
from clwl_spark.snapshots.private_source import run_privately
from clwl_spark.snapshots.table_source import TableSource
from clwl_spark.spark.conf import capabilities
from clwl_spark.tables import SNAPSHOT_RESETS
from clwl_spark.tables import columns as c
from clwl_spark.tables.waiting import IneligibleReason

_Result = TypeVar("_Result")


class PlannedRoutes(NamedTuple):
    """A put's plan. Each copy has a rotation, and the outcome of each of its routes."""

    plan: PutPlan
    copies: Sequence[tuple[Rotation, Sequence[Row]]]

    @property
    def is_copy(self) -> bool:
        """Whether a publication is copied to each subscribing queue manager."""
        plan = self.plan.plan
        return bool(plan[c.KIND] == PlanKind.TOPIC and plan[c.CLROUTE] != ClusterRoute.TOPICHOST)

    @property
    def channels(self) -> set[str | None]:
        """The channels of the routes on which the put succeeds; None stands for other routes."""
        return {x[c.CHANNEL] for _, outcomes in self.copies for x in outcomes if not x[c.REASON]}


def plan_privately(
    work: Callable[[TableSource], _Result], source: TableSource, rule_set: RuleSet
) -> _Result:
    """Plan outside a session that would need many Spark jobs for it, unless an exit needs that."""
    if rule_set.exit_function or not capabilities(source.spark).runs_jobs:
        return work(source)
    return run_privately(work, source, may_embed=True)


class RouteTable:
    """Decodes the (qmgr, facts) rows of a planning pass."""

    def __init__(self, facts: pa.Table, snapshots: Sequence[str]) -> None:
        self.plans = read_facts(
            {x[c.QMGR]: parse_facts(x[FACTS]) for x in facts.to_pylist()}, snapshots
        )
        self._coder = AnswerCodes(self.plans)

    def routes(self, put: PutPlan) -> PlannedRoutes:
        """Return the routes of one of the plans."""
        plans, plan = self.plans, self.plans.index[put.plan[c.PLAN_ID]]
        sender, copies = plans.sender[plan], []
        bounds = plans.first_route[plans.first_choice[plan] : plans.first_choice[plan + 1] + 1]
        for copy, (begin, end) in enumerate(pairwise(bounds.tolist())):
            numbers = np.arange(begin, end) - plans.first_planned_route[sender]
            numbers = numbers if begin < end else np.array([NOT_CHOSEN])
            size = len(numbers)
            codes = self._coder.codes(
                np.full(size, plan), np.full(size, copy), numbers, np.zeros(size, np.bool_)
            )
            outcomes = plans.with_requests(decode_dictionaries(self._coder.answers(codes)))
            routes = tuple(
                (plans.channels[plans.channel[x]], int(plans.weight[x]), bool(plans.is_local[x]))
                for x in range(begin, end)
            )
            rotation = Rotation(
                plans.qmgrs[sender], routes, int(plans.mruc[plan]), plans.by_factor[sender]
            )
            copies.append((rotation, outcomes.to_pylist()))
        return PlannedRoutes(put, copies)


class RouteCatalog:
    """Looks up routes. It collects the puts that have no plan, until `plan_missing` is called."""

    def __init__(self, history: ChannelHistory, rule_set: RuleSet) -> None:
        source, refs, resets = history.source, history.catalog.refs, SNAPSHOT_RESETS.name
        self.plans = InMemoryPlans(source, replace(rule_set, is_onward=True))
        self.plans.tables.tables[resets] = source.in_memory(resets).cast(
            source.arrow_schema(resets)
        )
        self._history, self._refs = (
            history,
            without_timelines(refs) if rule_set.exit_function else refs,
        )
        self._heads = timeline_heads(self._refs)
        self._missing: dict[Request, None] = {}
        self._planned: dict[Request, tuple[RouteTable, int]] = {}
        self._put_plans: dict[int, PutPlan] = {}
        self._found: dict[tuple[Request, int], PlannedRoutes | None] = {}
        self._routes: dict[int, PlannedRoutes] = {}

    def find(self, request: Request, position: int) -> PlannedRoutes | None:
        """Return the routes of a put in a snapshot; None if it is not planned yet."""
        if (found := self._found.get(key := (request, position))) is None:
            found = self._found[key] = self._look_up(request, position)
        return found

    def _look_up(self, request: Request, position: int) -> PlannedRoutes | None:
        request = request._replace(snapshot_id=self._heads[self._refs[position].snapshot_id])
        if request not in self._planned:
            self._missing[request] = None
            return None
        table, head = self._planned[request]
        time = np.array([self._refs[position].valid_from])
        plan = int(table.plans.steps.at(np.array([head], np.int32), time)[0])
        if (plan_id := table.plans.plans[c.PLAN_ID][plan].as_py()) not in self._routes:
            self._routes[plan_id] = table.routes(self._put_plans[plan_id])
        return self._routes[plan_id]

    def plan_missing(self, stored: Collection[int] = ()) -> bool:
        """Plan what `find` lacked, and return whether it did. The lake may have plans `stored`."""
        requests, self._missing = [*self._missing], {}
        if not requests:
            return False
        history = self._history
        for name in (
            () if self.plans.rule_set.exit_function else sorted({x.snapshot_id for x in requests})
        ):
            own = [x for x in requests if x.snapshot_id == name]
            requests += with_later_hops(history.paths_of(name).network, own)
        indexed = index_requests(x for x in requests if x not in self._planned)
        self.plans.adopt(history.source, [*stored, *indexed])
        facts = self.plans.facts(indexed, self._refs, has_state=True, is_complete=True)
        table = RouteTable(facts, history.names)
        self._planned |= {y: (table, table.plans.index[x]) for x, y in indexed.items()}
        self._put_plans |= load_plans(self.plans.tables, table.plans.index)
        return True


def ineligible_reason(
    planned: PutPlan,
    bind: str | None,
    semantics: Semantics,
    *,
    logical_order: bool,
    is_forwarded: bool,
    is_copy: bool,
) -> IneligibleReason | None:
    """Return why a waiting message cannot be reallocated (SEMANTICS 8, P23, P51)."""
    plan = planned.plan
    names_qmgr = plan[c.KIND] == PlanKind.QMGR and plan[c.OBJECT_QMGR]
    if bind in (None, Bind.AS_Q_DEF):
        is_passing = is_forwarded and names_qmgr and plan[c.OBJECT_QMGR] != plan[c.QMGR]
        bind = Bind.NOT_FIXED if is_passing else BIND_OF.get(plan[c.BIND_DEFAULT])
    rules = rule_numbers_in_order(semantics.algorithm)
    early = rules[: rules.index(EXIT) + 1]
    hosts = {x[c.DEST_QMGR] for x in planned.candidates if x[c.ELIMINATED_BY] not in early}
    is_named = (
        plan[c.OBJECT_QMGR]
        if semantics.edition == Edition.FIRST
        else names_qmgr and len(hosts) == 1
    )
    binds = plan[c.KIND] != PlanKind.TOPIC
    reasons = {
        IneligibleReason.BIND_ON_OPEN: binds and bind == Bind.ON_OPEN,
        IneligibleReason.LOGICAL_GROUP: binds and bind == Bind.ON_GROUP and logical_order,
        IneligibleReason.NAMED_QMGR: is_named or is_copy,
        IneligibleReason.SYSTEM_MESSAGE: plan[c.OBJECT_NAME].startswith("SYSTEM."),
    }
    return next((x for x, applies in reasons.items() if applies), None)


def moves_away(
    history: ChannelHistory, routes: RouteCatalog, link: Link, request: Request, position: int
) -> bool:
    """Return whether a snapshot reallocates a put's eligible messages to other channels."""
    found = routes.find(request, position) if history.reallocates(link, position) else None
    if found is None:
        return False
    return bool(found.channels) and link.channel not in found.channels and not found.is_copy
