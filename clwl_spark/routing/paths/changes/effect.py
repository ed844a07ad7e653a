"""The effect of a change on flows.

`Effect.comparison` covers the traffic that it is given, or else every put that the change can
affect.

Source: SEMANTICS 11.
"""

from collections import defaultdict
from collections.abc import Collection, Iterable, Mapping, Sequence
from dataclasses import dataclass, replace
from functools import cached_property
from typing import Final

import pyarrow as pa

from clwl_spark.mq.algorithm.resolution import Request
from clwl_spark.mq.attributes import Role, columns_with_role
from clwl_spark.mq.vocabulary import ObjectType
from clwl_spark.routing.paths.changes.rows import ChangedRow, changed_rows
from clwl_spark.routing.paths.changes.scope import PutScope, affected_puts, is_implicit_queue
from clwl_spark.routing.paths.compare import FlowChange, FlowComparison
from clwl_spark.routing.paths.engine import Paths
from clwl_spark.routing.paths.entry_points import entry_points
from clwl_spark.routing.paths.flows import Flow, flow_of_stopped_sender
from clwl_spark.routing.paths.model import Put
from clwl_spark.routing.paths.network import Network, definition_affects_paths
from clwl_spark.routing.paths.put_plans import PutPlan, plan_requests, relabel_plan
from clwl_spark.routing.planning.plans import RuleSet
from clwl_spark.snapshots.comparison import CONFIGURATION_TABLES
from clwl_spark.snapshots.snapshot import Memo, Snapshot, every_row
from clwl_spark.snapshots.table_source import MemoryTables
from clwl_spark.snapshots.views import TOPOLOGY_DEFAULTS, read_topology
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
_UNUSED_COLUMNS: Final = frozenset({c.BACKLOG, c.OPPROCS})
_MAX_PLANS: Final = 100_000
_MAX_CHANGES: Final = 8
"""Changed snapshots that a long-lived context keeps for each snapshot."""


def unchanged_paths(network: Network, rule_set: RuleSet) -> tuple[Paths, Memo]:
    """Return the paths that all changes of a snapshot share, and a cache for those changes."""

    def create() -> tuple[Paths, Memo]:
        return Paths(network, rule_set), Memo(_MAX_CHANGES)

    if rule_set.exit_function is not None:
        return create()  # An exit may answer differently each time, so nothing is shared.
    # Each snapshot keeps only the paths of the latest rules and links.
    latest = network.snapshot.memo.get("unchanged paths", lambda: Memo(1))
    paths, changes = latest.get((rule_set, *network.stated.items()), create)
    if len(paths.plans) >= _MAX_PLANS:
        return latest.get(object(), create)  # A new key evicts the paths that grew too large.
    return paths, changes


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
        """The rows of configuration and status that the change adds, removes or alters."""
        tables = dict.fromkeys((*CONFIGURATION_TABLES, *READ_BY_PATHS))
        return list(changed_rows(self.before.network.snapshot, self.changed.snapshot, tables))

    @cached_property
    def rows(self) -> list[ChangedRow]:
        """The snapshot rows that the change alters in a way that can affect message paths."""
        rows = [
            row
            for row in self.differences
            if row.table in READ_BY_PATHS and _differs_except(row, _UNUSED_COLUMNS)
        ]
        definitions = changed_rows(
            self.before.network.snapshot, self.changed.snapshot, ["definitions"]
        )
        rows += [row for row in definitions if definition_affects_paths(row.before, row.after)]
        return rows

    @cached_property
    def scope(self) -> PutScope:
        """The set of puts that the simulated MQ change can affect, if there is no workload exit."""
        return affected_puts(self.rows, self.before.network, self.changed)

    def affects(self, put: Put | Request) -> bool:
        """Return whether the change can alter a put's paths; always so with a workload exit."""
        return self._has_exit or put in self.scope

    @cached_property
    def after(self) -> Paths:
        """The paths after the change. They reuse the plans and subscribers that it cannot alter."""
        shortcut = None if self._has_exit else self._reusable_plans
        subscribers = {} if self._can_change_subscribers() else self.before.subscribers.copy()
        network = replace(self.changed, baseline=self.before.network)
        return Paths(network, self.before.rule_set, shortcut, subscribers=subscribers)

    def _can_change_subscribers(self) -> bool:
        topic_clusters = self.changed.snapshot.names("topics", c.CLUSTER)
        return any(
            row.table in ("topics", "subscriptions")
            or (row.table == "cluster_channels" and row.versions[0][c.CLUSTER] in topic_clusters)
            for row in self.rows
        )

    def possible_puts(self, *, members: bool = False) -> list[Put]:
        """Return each put that an application could make, and that the change can affect.

        Args:
            members: also put to each cluster member by its name, as a reply can. Without
                traffic that shows such puts, they make every stopped channel look harmful.
        """
        sides = (self.before.network, self.changed)
        queue_names = {name for side in sides for name in side.snapshot.names("queues", c.QUEUE)}

        def select(kind: str, name: str, qmgr: str, senders: Iterable[str]) -> Iterable[str]:
            # A queue manager name that is also a queue's is an alias or a transmission queue.
            names_member = qmgr != "" and qmgr not in queue_names
            if names_member and not members:
                return ()
            return senders if self._has_exit else self.scope.senders_to(kind, name, qmgr, senders)

        near = None if self._has_exit else self.scope.near
        puts = (put for side in sides for put in entry_points(side, select=select, near=near))
        return [put for put in dict.fromkeys(puts) if put.qmgr not in self.changed.down]

    def comparison(
        self,
        messages: Mapping[Put, float] | None = None,
        *,
        all_matter: bool = False,
        known: Mapping[Put, Flow] | None = None,
    ) -> FlowComparison:
        """Compare where the messages of some puts end up before and after a simulated MQ change.

        Args:
            messages: by put. The default is one for each of `possible_puts`.
            all_matter: report an unknown path even if the change does not touch it.
            known: the flows before the change, if the caller has them.
        """
        counts = dict.fromkeys(self.possible_puts(), 1.0) if messages is None else messages
        old_flows = known or self.before.flows(counts)
        down = self.changed.down
        affected = [put for put in counts if self.affects(put) and put.qmgr not in down]
        # Plan all hops in one pass, instead of one pass for each hop.
        self.after.plans_of(self.likely_requests(old_flows[put] for put in affected))
        new_flows = self.after.flows(affected)
        new_flows |= {put: flow_of_stopped_sender(put) for put in counts if put.qmgr in down}

        changes = []
        for put, count in counts.items():
            old = old_flows[put]
            new = new_flows.get(put, old)
            changes.append(FlowChange(old, new, count, is_exposed=self._may_return(old)))
        return FlowComparison(changes, all_matter)

    def likely_requests(self, earlier: Iterable[Flow]) -> list[Request]:
        """Return the hops of flows before the change. Most remain, so one pass can plan them."""
        if self._has_exit:
            return []  # An exit must see only the puts that are really made.
        puts = {flow_hop.hop.place for flow in earlier for flow_hop in flow.flow_hops}
        return [put.request(self.changed.snapshot_id) for put in puts]

    @property
    def _has_exit(self) -> bool:
        return self.before.rule_set.exit_function is not None

    @cached_property
    def _changed_queues(self) -> set[str]:
        return {row.versions[0][c.QUEUE] for row in self.rows if row.table == "queues"}

    def _may_return(self, flow: Flow) -> bool:
        return any(
            ending.is_unknown and ending.queue in self._changed_queues for ending in flow.endings
        )

    @cached_property
    def _replan_scope(self) -> PutScope:
        """The puts whose choice of routes the change can alter, and not only their delivery."""
        routing_rows = [
            row
            for row in self.rows
            if row.table in TOPOLOGY_TABLES
            and _differs_except(row, columns_with_role(row.table, Role.DELIVERY))
        ]
        if len(routing_rows) == len(self.rows):
            return self.scope
        return affected_puts(routing_rows, self.before.network, self.changed)

    def _reusable_plans(self, requests: Collection[Request]) -> dict[Request, PutPlan]:
        old_id = self.before.network.snapshot_id
        reusable = {}
        for request in requests:
            plan = self.before.plans.get(request._replace(snapshot_id=old_id))
            if plan and self._keeps_plan(request):
                is_same_snapshot = request.snapshot_id == old_id
                reusable[request] = plan if is_same_snapshot else relabel_plan(plan, request)
        return reusable

    def _keeps_plan(self, request: Request) -> bool:
        if request not in self._replan_scope:
            return True
        return request.object_type == ObjectType.TOPIC and self._keeps_topic_plans

    @cached_property
    def _keeps_topic_plans(self) -> bool:
        before = self.before.network
        if before.defined != self.changed.defined or before.down != self.changed.down:
            return False
        return all(
            self._is_ordinary_queue(row) for row in self.rows if row.table in TOPOLOGY_TABLES
        )

    def _is_ordinary_queue(self, row: ChangedRow) -> bool:
        return row.table == "queues" and not any(
            is_implicit_queue(side, queue[c.QMGR], queue[c.QUEUE])
            for side in (self.before.network, self.changed)
            for queue in row.versions
        )


def plan_together(effects: Sequence[tuple[Effect, Collection[Put]]]) -> None:
    """Plan puts after several alternative changes in one pass, because a pass has high fixed costs.

    The changes must share their rules. For the pass, each changed snapshot gets a name of its own.
    """
    parts: dict[str, list[pa.Table]] = defaultdict(list)
    # Each request under its temporary name -> the paths that need its plan, and the real request.
    origins: dict[Request, tuple[Paths, Request]] = {}
    for position, (effect, puts) in enumerate(effects):
        paths = effect.after
        requests = paths.unplanned(effect.likely_requests(effect.before.flows(puts).values()))
        if not requests:
            continue
        temporary_id = str(position)
        for request in requests:
            origins[request._replace(snapshot_id=temporary_id)] = (paths, request)
        for table, rows in _planning_rows(effect.changed.snapshot, requests, temporary_id).items():
            parts[table].append(rows)
    if not origins:
        return

    first_effect, _ = effects[0]
    before = first_effect.before
    tables = {
        table: pa.concat_tables(rows, promote_options="permissive") for table, rows in parts.items()
    }
    source = MemoryTables(before.network.snapshot.spark, tables)
    topology = read_topology(source, sorted({request.snapshot_id for request in origins}))
    rules = replace(before.rule_set, is_onward=True)
    for temporary_request, plan in plan_requests(origins, topology, rules).items():
        paths, request = origins[temporary_request]
        paths.plans[request] = relabel_plan(plan, request)


def _planning_rows(
    snapshot: Snapshot, requests: Sequence[Request], snapshot_id: str
) -> dict[str, pa.Table]:
    """Return, by table, the rows that planning some requests reads, under another snapshot ID."""
    filters = snapshot.planning_filters(requests)
    tables = {}
    for table in TOPOLOGY_DEFAULTS:
        rows = snapshot.select(table, filters.get(table, every_row))
        position = rows.column_names.index(c.SNAPSHOT_ID)
        tables[table] = rows.set_column(position, c.SNAPSHOT_ID, pa.repeat(snapshot_id, len(rows)))
    return tables


def _differs_except(row: ChangedRow, ignored: Collection[str]) -> bool:
    return len(row.versions) == 1 or not set(row.columns).issubset(ignored)
