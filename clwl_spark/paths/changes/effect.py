"""The effect of a change: the flows of two snapshots, compared.

effect = Effect(Paths(network_of(lake, old_id), ladder), network_of(lake, new_id))
effect.comparison()  # of every put that the change can affect
effect.comparison({Place("QM1", "ORDERS"): 100})  # of known traffic
"""

from collections.abc import Collection, Iterable, Mapping
from dataclasses import dataclass, replace
from functools import cached_property
from typing import Final

from clwl_spark.mq.algorithm.request import Request
from clwl_spark.mq.attributes import Role, columns_of
from clwl_spark.paths.changes.differences import ChangedRow, changed_rows
from clwl_spark.paths.changes.scope import Scope, scope_of
from clwl_spark.paths.compare import Comparison, FlowChange
from clwl_spark.paths.engine import Paths
from clwl_spark.paths.entry_points import entry_points
from clwl_spark.paths.flows import Flow, not_put
from clwl_spark.paths.model import Place
from clwl_spark.paths.network import Network, is_read_differently
from clwl_spark.paths.put_plans import PutPlan
from clwl_spark.planning.plan_ids import spark_hash
from clwl_spark.snapshots.inspection import STATE
from clwl_spark.tables import TOPOLOGY_TABLES
from clwl_spark.tables import columns as c

READ_BY_PATHS: Final = (
    *TOPOLOGY_TABLES,
    "cluster_senders",
    "message_channels",
    "message_channel_status",
    "queue_status",
    "captures",
    "listeners",
    "authorities",
)
_UNREAD: Final = frozenset({c.BACKLOG, c.OPPROCS})


@dataclass(frozen=True)
class Effect:
    """What a change does to flows. Only the puts that it can affect are planned again.

    Attributes:
        before: the paths before the change. Share them between changes, to plan them once.
        changed: the network after it: an edited `Snapshot`, or another snapshot.
    """

    before: Paths
    changed: Network

    @cached_property
    def differences(self) -> list[ChangedRow]:
        """The rows that differ."""
        tables = dict.fromkeys((*STATE, *READ_BY_PATHS))
        return [*changed_rows(self.before.network.snapshot, self.changed.snapshot, tables)]

    @cached_property
    def rows(self) -> list[ChangedRow]:
        """The differences in something that the path engine reads."""
        rows = (x for x in self.differences if x.table in READ_BY_PATHS and _differs(x, _UNREAD))
        others = changed_rows(self.before.network.snapshot, self.changed.snapshot, ["definitions"])
        return [*rows, *(x for x in others if is_read_differently(x.before, x.after))]

    @cached_property
    def scope(self) -> Scope:
        """The puts whose flows can differ, unless there is a workload exit."""
        return scope_of(self.rows, self.before.network, self.changed)

    def affects(self, put: Place | Request) -> bool:
        """Return whether a put's flow can differ. A workload exit can read anything."""
        return self._has_exit or put in self.scope

    @cached_property
    def after(self) -> Paths:
        """The paths after the change."""
        shortcut = None if self._has_exit else self._kept_plans
        is_other = any(
            x.table in ("topics", "subscriptions", "cluster_channels") for x in self.rows
        )
        matched = {} if is_other else self.before.subscribers.copy()
        network = replace(self.changed, baseline=self.before.network)
        return Paths(network, self.before.ladder, shortcut, subscribers=matched)

    def possible_puts(self, *, members: bool = False) -> list[Place]:
        """Return the entry points of either side that the change can affect.

        Args:
            members: also put to each cluster member by its name, as a reply can. Without
                traffic that shows such puts, they make every stopped channel look harmful.
        """
        sides = (self.before.network, self.changed)
        named = {""}.union(*(x.snapshot.names("queues", c.QUEUE) for x in sides))

        def select(kind: str, name: str, qmgr: str, senders: Iterable[str]) -> Iterable[str]:
            if not members and qmgr not in named:
                return ()
            return senders if self._has_exit else self.scope.senders_to(kind, name, qmgr, senders)

        puts = {x: None for side in sides for x in entry_points(side, select=select)}
        return [x for x in puts if x.qmgr not in self.changed.down]

    def comparison(
        self,
        messages: Mapping[Place, float] | None = None,
        *,
        all_matter: bool = False,
        known: Mapping[Place, Flow] | None = None,
    ) -> Comparison:
        """Compare the flows of some puts.

        Args:
            messages: by put. The default is one for each of `possible_puts`.
            all_matter: as in `Comparison`.
            known: their flows before the change, if the caller has them.
        """
        counts = dict.fromkeys(self.possible_puts(), 1.0) if messages is None else messages
        old, down = known or self.before.flows(counts), self.changed.down
        affected = [x for x in counts if self.affects(x) and x.qmgr not in down]
        if not self._has_exit:
            # Most hops remain, so one planning pass usually covers the whole paths.
            places = {x.hop.place for put in affected for x in old[put].steps}
            self.after.plans_of([x.request(self.changed.snapshot_id) for x in places])
        new = self.after.flows(affected)
        new |= {x: not_put(x) for x in counts if x.qmgr in down}
        changes = [
            FlowChange(old[put], new.get(put, old[put]), counts[put], self._may_return(old[put]))
            for put in counts
        ]
        return Comparison(changes, all_matter)

    @property
    def _has_exit(self) -> bool:
        return self.before.ladder.exit_function is not None

    @cached_property
    def _changed_queues(self) -> set[str]:
        return {x.versions[0][c.QUEUE] for x in self.rows if x.table == "queues"}

    def _may_return(self, flow: Flow) -> bool:
        """Return whether a flow leaves the snapshot on its way to a name that has changed."""
        return any(x.is_unknown and x.queue in self._changed_queues for x in flow.endings)

    @cached_property
    def _replanned(self) -> Scope:
        rows = [x for x in self.rows if x.table in TOPOLOGY_TABLES]
        rows = [x for x in rows if _differs(x, columns_of(x.table, Role.DELIVERY))]
        is_all = len(rows) == len(self.rows)
        return self.scope if is_all else scope_of(rows, self.before.network, self.changed)

    def _kept_plans(self, requests: Collection[Request]) -> dict[Request, PutPlan]:
        name, plans = self.before.network.snapshot_id, self.before.plans
        return {
            x: plan if x.snapshot_id == name else _for_request(plan, x)
            for x in requests
            if (plan := plans.get(x._replace(snapshot_id=name))) and x not in self._replanned
        }


def _differs(row: ChangedRow, ignored: Collection[str]) -> bool:
    return len(row.versions) == 1 or any(x not in ignored for x in row.columns)


def _for_request(plan: PutPlan, request: Request) -> PutPlan:
    names = {c.SNAPSHOT_ID: request.snapshot_id, c.PLAN_ID: spark_hash(request)}
    return replace(plan, plan=plan.plan | names)
