"""The effect of a change on flows.

`Effect.comparison` covers the traffic that it is given, or else every put that the change can
affect.

Source: SEMANTICS 11.
"""

from collections import defaultdict
from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from functools import cached_property
from typing import Final

import pyarrow as pa

from clwl_spark.mq import commands
from clwl_spark.mq.algorithm.resolution import Request
from clwl_spark.mq.attributes import Role, columns_with_role
from clwl_spark.mq.vocabulary import CLIENT_CHANNELS, ObjectType
from clwl_spark.paths.changes.scope import (
    ChangedRow,
    PutScope,
    affected_puts,
    changed_rows,
    is_implicit_queue,
)
from clwl_spark.paths.compare import FlowChange, FlowComparison
from clwl_spark.paths.connections import (
    RECEIVERS,
    Connection,
    can_start,
    connection_statuses,
    list_connections,
)
from clwl_spark.paths.engine import Paths
from clwl_spark.paths.flows import Flow, flow_of_stopped_sender
from clwl_spark.paths.model import ChannelAnswer, Obstacle, Put
from clwl_spark.paths.network import (
    Network,
    cached_per_network,
    definition_affects_paths,
    entry_points,
)
from clwl_spark.paths.put_plans import PutPlan, plan_requests
from clwl_spark.planning.plan_ids import spark_hash
from clwl_spark.planning.plans import RuleSet
from clwl_spark.snapshots.comparison import CONFIGURATION_TABLES
from clwl_spark.snapshots.snapshot import Memo, Snapshot, every_row
from clwl_spark.snapshots.table_source import MemoryTables
from clwl_spark.snapshots.views import TOPOLOGY_DEFAULTS, read_topology
from clwl_spark.tables import CLUSTER_CHANNELS, MESSAGE_CHANNELS, QUEUE_MANAGERS, TOPOLOGY_TABLES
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
        """Return whether a topic, a subscription, or a member of a topic's cluster changes."""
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
        puts = {step.hop.place for flow in earlier for step in flow.steps}
        return [put.request(self.changed.snapshot_id) for put in puts]

    @property
    def _has_exit(self) -> bool:
        """Whether routing runs a model of a cluster workload exit."""
        return self.before.rule_set.exit_function is not None

    @cached_property
    def _changed_queues(self) -> set[str]:
        """The names of the queues that the simulated MQ change adds, removes or alters."""
        return {row.versions[0][c.QUEUE] for row in self.rows if row.table == "queues"}

    def _may_return(self, flow: Flow) -> bool:
        """Return whether a put has an untraceable path to a queue name that a what-if changes."""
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
        """Return the routes already computed for these puts, where the change cannot alter them."""
        old_id = self.before.network.snapshot_id
        reusable = {}
        for request in requests:
            plan = self.before.plans.get(request._replace(snapshot_id=old_id))
            if plan and self._keeps_plan(request):
                is_same_snapshot = request.snapshot_id == old_id
                reusable[request] = plan if is_same_snapshot else _relabel_plan(plan, request)
        return reusable

    def _keeps_plan(self, request: Request) -> bool:
        """Return whether a put is certain to have the same routes after the change."""
        if request not in self._replan_scope:
            return True
        return request.object_type == ObjectType.TOPIC and self._keeps_topic_plans

    @cached_property
    def _keeps_topic_plans(self) -> bool:
        """Whether only ordinary queues change, which publications meet after they are routed."""
        before = self.before.network
        if before.defined != self.changed.defined or before.down != self.changed.down:
            return False
        return all(
            self._is_ordinary_queue(row) for row in self.rows if row.table in TOPOLOGY_TABLES
        )

    def _is_ordinary_queue(self, row: ChangedRow) -> bool:
        """Return whether a changed row is that of a queue which MQ itself does not put to."""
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
        paths.plans[request] = _relabel_plan(plan, request)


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
    """Return whether a row is added, removed, or altered in a column that is not ignored."""
    return len(row.versions) == 1 or any(column not in ignored for column in row.columns)


def _relabel_plan(plan: PutPlan, request: Request) -> PutPlan:
    """Copy a put's possible routes for reuse in another snapshot, replacing their IDs."""
    ids = {c.SNAPSHOT_ID: request.snapshot_id, c.PLAN_ID: spark_hash(request)}
    return replace(plan, plan=plan.plan | ids)


def new_obstacles(network: Network, qmgrs: Collection[str]) -> list[Obstacle]:
    """Return the obstacles after a change, minus those before, on channels to or from `qmgrs`.

    This covers the channels that no flow shows, such as those of clients and manual CLUSSDRs.
    Whether they are in use is not known, so no answer is worse than unknown.
    """
    before = network.before
    if before is None or not qmgrs:
        return []
    obstacles = []
    for connection in dict.fromkeys(_connections(before, qmgrs) + _connections(network, qmgrs)):
        if not _can_be_checked(network, connection):
            continue
        if closed := _closed_entrance(before, network, connection):
            obstacles.append(closed)
        else:
            obstacles += _added_obstacles(before, network, connection)
    return list(dict.fromkeys(obstacles))


def _can_be_checked(network: Network, connection: Connection) -> bool:
    """Return whether a connection's queue managers run, and the files show enough of its ends."""
    qmgr, channel, dest, _ = connection
    if {qmgr, dest} & network.down or not network.is_ingested(qmgr or dest):
        return False
    if not qmgr:
        return True
    # A deleted sender is skipped: a member that has joined its cluster needs no CLUSSDR.
    return bool(network.channel(qmgr, channel)) and (not dest or dest in network.defined)


def _closed_entrance(before: Network, after: Network, connection: Connection) -> Obstacle | None:
    """Return a warning if a change deletes or stops a channel that unknown senders may use."""
    qmgr, channel, dest, _ = connection
    if qmgr:
        return None
    old = before.channel(dest, channel)
    if not old:
        return None
    chltype = old[c.CHLTYPE]
    if after.channel(dest, channel).get(c.CHLTYPE) != chltype:
        state = "no longer exists"
    elif _is_stopped(after, connection) and not _is_stopped(before, connection):
        state = "is stopped"
    else:
        return None
    senders = "clients" if chltype in CLIENT_CHANNELS else "other queue managers"
    text = f"{chltype} {channel} on {dest} {state}, and {senders} may still use it"
    fix = f"run {commands.display('CHSTATUS', channel, 'ALL')} on {dest}"
    return Obstacle(ChannelAnswer.UNKNOWN, "SOURCE", dest, channel, text, fix)


def _added_obstacles(before: Network, after: Network, connection: Connection) -> list[Obstacle]:
    """Return the obstacles that a change adds to a connection, each as a possible one."""
    obstacles = can_start(after, connection).obstacles
    if not obstacles:
        return []
    is_new_channel = not before.channel(connection.qmgr or connection.dest, connection.channel)
    old_obstacles = () if is_new_channel else can_start(before, connection).obstacles
    old_faults = {obstacle.fault for obstacle in old_obstacles}
    return [
        replace(obstacle, answer=ChannelAnswer.UNKNOWN)
        for obstacle in obstacles
        if obstacle.fault not in old_faults
        and not _is_expected(obstacle, is_new_channel=is_new_channel)
    ]


def _is_expected(obstacle: Obstacle, *, is_new_channel: bool) -> bool:
    """Return whether a channel is only idle, lacks its partner's files, or is created closed."""
    is_blocked_by_own_rule = obstacle.text.startswith(f"CHLAUTH rule {obstacle.object} ")
    is_created_closed = is_new_channel and is_blocked_by_own_rule
    return is_created_closed or obstacle.is_gap or obstacle.cause == "CHANNEL_DOWN"


def _is_stopped(network: Network, connection: Connection) -> bool:
    """Return whether a channel has a status, and all of its instances are STOPPED."""
    return connection_statuses(network, connection) == {"STOPPED"}


def _connections(network: Network, qmgrs: Collection[str]) -> list[Connection]:
    """List the connections to or from some queue managers, including those from outside the files.

    Automatic cluster channels between ingested members are left out, because flows cross them all.
    """
    connections = []
    with_known_sender = set()
    for connection in list_connections(network, qmgrs):
        if connection.is_automatic:
            cluster = network.channel(connection.dest, connection.channel)[c.CLUSTER]
            if _has_outside_members(network, cluster):
                connections.append(connection)
        else:
            connections.append(connection)
            with_known_sender.add((connection.dest, connection.channel))
    for qmgr in sorted(qmgrs):
        connections += [
            Connection(qmgr="", channel=channel, dest=qmgr)
            for channel in _inbound_channels(network, qmgr)
            if (qmgr, channel) not in with_known_sender
        ]
    return connections


def _inbound_channels(network: Network, qmgr: str) -> Iterator[str]:
    """Yield the names of a queue manager's receiver and client channels, without MQ's templates."""
    message_channels = network.snapshot.grouped(MESSAGE_CHANNELS, qmgr, c.CHANNEL)
    for name in sorted({*message_channels, *network.definitions(qmgr, "channel")}):
        is_inbound = network.channel(qmgr, name).get(c.CHLTYPE) in (*RECEIVERS, *CLIENT_CHANNELS)
        if is_inbound and not name.startswith(("SYSTEM.DEF.", "SYSTEM.AUTO.")):
            yield name


@cached_per_network
def _has_outside_members(network: Network, cluster: str) -> bool:
    """Return whether a cluster has, or probably has, members that were not ingested."""
    rows = network.snapshot.lookup(CLUSTER_CHANNELS, c.CLUSTER, [cluster])
    members = {row[c.QMGR] for row in rows}
    # Each lookup scans a table, so fill the cache for all members at once.
    network.snapshot.lookup(QUEUE_MANAGERS, c.QMGR, members)
    return len(members) == 1 or not all(map(network.is_ingested, members))
