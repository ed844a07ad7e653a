"""The effect of a change on flows, and on senders that no flow shows, such as clients.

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
from clwl_spark.rows import Row
from clwl_spark.snapshots.comparison import CONFIGURATION_TABLES
from clwl_spark.snapshots.snapshot import Memo, every_row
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
    fresh = Paths(network, rule_set), Memo(_MAX_CHANGES)
    # An exit may answer differently each time.
    if rule_set.exit_function is not None:
        return fresh
    latest = network.snapshot.memo.get("unchanged paths", lambda: Memo(1))
    paths, cache = latest.get((rule_set, *network.stated.items()), lambda: fresh)
    # Another key evicts paths that have grown too large.
    return (paths, cache) if len(paths.plans) < _MAX_PLANS else latest.get(object(), lambda: fresh)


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
        return [*changed_rows(self.before.network.snapshot, self.changed.snapshot, tables)]

    @cached_property
    def rows(self) -> list[ChangedRow]:
        """The snapshot rows that the change alters in a way that can affect message paths."""
        rows = (
            x
            for x in self.differences
            if x.table in READ_BY_PATHS and _differs_except(x, _UNUSED_COLUMNS)
        )
        others = changed_rows(self.before.network.snapshot, self.changed.snapshot, ["definitions"])
        return [*rows, *(x for x in others if definition_affects_paths(x.before, x.after))]

    @cached_property
    def scope(self) -> PutScope:
        """The set of puts that the simulated MQ change can affect, if there is no workload exit."""
        return affected_puts(self.rows, self.before.network, self.changed)

    def affects(self, put: Put | Request) -> bool:
        """Return whether the change can alter a put's paths; always so with a workload exit."""
        return self._has_exit or put in self.scope

    @cached_property
    def after(self) -> Paths:
        """The object that traces where puts go after the simulated MQ change."""
        shortcut = None if self._has_exit else self._reusable_plans
        with_topics = self.changed.snapshot.names("topics", c.CLUSTER)
        is_other = any(
            x.table in ("topics", "subscriptions")
            or (x.table == "cluster_channels" and x.versions[0][c.CLUSTER] in with_topics)
            for x in self.rows
        )
        matched = {} if is_other else self.before.subscribers.copy()
        network = replace(self.changed, baseline=self.before.network)
        return Paths(network, self.before.rule_set, shortcut, subscribers=matched)

    def possible_puts(self, *, members: bool = False) -> list[Put]:
        """Return each put that an application could make, and that the change can affect.

        Args:
            members: also put to each cluster member by its name, as a reply can. Without
                traffic that shows such puts, they make every stopped channel look harmful.
        """
        sides = (self.before.network, self.changed)
        queue_names = {""}.union(*(x.snapshot.names("queues", c.QUEUE) for x in sides))

        def select(kind: str, name: str, qmgr: str, senders: Iterable[str]) -> Iterable[str]:
            if not members and qmgr not in queue_names:
                return ()
            return senders if self._has_exit else self.scope.senders_to(kind, name, qmgr, senders)

        near = None if self._has_exit else self.scope.near
        puts = {x: None for side in sides for x in entry_points(side, select=select, near=near)}
        return [x for x in puts if x.qmgr not in self.changed.down]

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
        old, down = known or self.before.flows(counts), self.changed.down
        affected = [x for x in counts if self.affects(x) and x.qmgr not in down]
        self.after.plans_of(self.likely_requests(old[x] for x in affected))
        new = self.after.flows(affected)
        new |= {x: flow_of_stopped_sender(x) for x in counts if x.qmgr in down}
        changes = [
            FlowChange(old[put], new.get(put, old[put]), counts[put], self._may_return(old[put]))
            for put in counts
        ]
        return FlowComparison(changes, all_matter)

    def likely_requests(self, earlier: Iterable[Flow]) -> list[Request]:
        """Return the hops of flows before the change. Most remain, so one pass can plan them."""
        puts = () if self._has_exit else {y.hop.place for x in earlier for y in x.steps}
        return [x.request(self.changed.snapshot_id) for x in puts]

    @property
    def _has_exit(self) -> bool:
        """Whether routing runs a model of a cluster workload exit."""
        return self.before.rule_set.exit_function is not None

    @cached_property
    def _changed_queues(self) -> set[str]:
        """The names of the queues that the simulated MQ change adds, removes or alters."""
        return {x.versions[0][c.QUEUE] for x in self.rows if x.table == "queues"}

    def _may_return(self, flow: Flow) -> bool:
        """Return whether a put has an untraceable path to a queue name that a what-if changes."""
        return any(x.is_unknown and x.queue in self._changed_queues for x in flow.endings)

    @cached_property
    def _replan_scope(self) -> PutScope:
        """The puts whose choice of routes the change can alter, and not only their delivery."""
        rows = [x for x in self.rows if x.table in TOPOLOGY_TABLES]
        rows = [x for x in rows if _differs_except(x, columns_with_role(x.table, Role.DELIVERY))]
        is_all = len(rows) == len(self.rows)
        return self.scope if is_all else affected_puts(rows, self.before.network, self.changed)

    def _reusable_plans(self, requests: Collection[Request]) -> dict[Request, PutPlan]:
        """Return the routes already computed for these puts, where the change cannot alter them."""
        name, plans = self.before.network.snapshot_id, self.before.plans
        return {
            x: plan if x.snapshot_id == name else _relabel_plan(plan, x)
            for x in requests
            if (plan := plans.get(x._replace(snapshot_id=name)))
            and (
                x not in self._replan_scope
                or (x.object_type == ObjectType.TOPIC and self._keeps_topic_plans)
            )
        }

    @cached_property
    def _keeps_topic_plans(self) -> bool:
        """Whether only ordinary queues change, which publications meet after they are routed."""
        sides = (self.before.network, self.changed)
        return (
            sides[0].defined == sides[1].defined
            and sides[0].down == sides[1].down
            and all(
                x.table == "queues"
                and not any(
                    is_implicit_queue(y, z[c.QMGR], z[c.QUEUE]) for y in sides for z in x.versions
                )
                for x in self.rows
                if x.table in TOPOLOGY_TABLES
            )
        )


def plan_together(effects: Sequence[tuple[Effect, Collection[Put]]]) -> None:
    """Plan puts after several alternative changes in one pass, because a pass has high fixed costs.

    The changes must share their rules. For the pass, each changed snapshot gets a name of its own.
    """
    parts: dict[str, list[pa.Table]] = defaultdict(list)
    owners: dict[Request, tuple[Paths, Request]] = {}
    for at, (effect, puts) in enumerate(effects):
        paths, snapshot, name = effect.after, effect.changed.snapshot, str(at)
        if requests := paths.unplanned(effect.likely_requests(effect.before.flows(puts).values())):
            owners |= {x._replace(snapshot_id=name): (paths, x) for x in requests}
            filters = snapshot.planning_filters(requests)
            for table in TOPOLOGY_DEFAULTS:
                rows = snapshot.select(table, filters.get(table, every_row))
                ids, column = pa.repeat(name, len(rows)), rows.column_names.index(c.SNAPSHOT_ID)
                parts[table].append(rows.set_column(column, c.SNAPSHOT_ID, ids))
    if not owners:
        return
    start = effects[0][0].before
    tables = {x: pa.concat_tables(y, promote_options="permissive") for x, y in parts.items()}
    source = MemoryTables(start.network.snapshot.spark, tables)
    topology = read_topology(source, sorted({x.snapshot_id for x in owners}))
    for x, plan in plan_requests(owners, topology, replace(start.rule_set, is_onward=True)).items():
        paths, request = owners[x]
        paths.plans[request] = _relabel_plan(plan, request)


def _differs_except(row: ChangedRow, ignored: Collection[str]) -> bool:
    """Return whether a row is added, removed, or altered in a column that is not ignored."""
    return len(row.versions) == 1 or any(x not in ignored for x in row.columns)


def _relabel_plan(plan: PutPlan, request: Request) -> PutPlan:
    """Copy a put's possible routes for reuse in another snapshot, replacing their IDs."""
    names = {c.SNAPSHOT_ID: request.snapshot_id, c.PLAN_ID: spark_hash(request)}
    return replace(plan, plan=plan.plan | names)


def new_obstacles(network: Network, qmgrs: Collection[str]) -> list[Obstacle]:
    """Return the obstacles after a change, minus those before, on channels to or from `qmgrs`.

    This covers the channels that no flow shows, such as those of clients and manual CLUSSDRs.
    Whether they are in use is not known, so no answer is worse than unknown.
    """
    if (before := network.before) is None or not qmgrs:
        return []
    found = []
    for connection in dict.fromkeys(y for x in (before, network) for y in _connections(x, qmgrs)):
        qmgr, channel, dest, _ = connection
        if {qmgr, dest} & network.down or not network.is_ingested(qmgr or dest):
            continue
        was, now = (x.channel(qmgr or dest, channel) for x in (before, network))
        if qmgr and not (now and (not dest or dest in network.defined)):
            continue  # A member that has joined its cluster no longer needs its CLUSSDR.
        stops = (
            not qmgr and _is_stopped(network, connection) and not _is_stopped(before, connection)
        )
        if was and not qmgr and (now.get(c.CHLTYPE) != was[c.CHLTYPE] or stops):
            state = "is stopped" if now.get(c.CHLTYPE) == was[c.CHLTYPE] else "no longer exists"
            senders = "clients" if was[c.CHLTYPE] in CLIENT_CHANNELS else "other queue managers"
            text = f"{was[c.CHLTYPE]} {channel} on {dest} {state}, and {senders} may still use it"
            check = f"{commands.display('CHSTATUS', channel, 'ALL')} on {dest}"
            found.append(
                Obstacle(ChannelAnswer.UNKNOWN, "SOURCE", dest, channel, text, f"run {check}")
            )
        elif obstacles := can_start(network, connection).obstacles:
            old = {x.fault for x in can_start(before, connection).obstacles} if was else set()
            new = (x for x in obstacles if x.fault not in old and not _is_expected(x, was))
            found += (replace(x, answer=ChannelAnswer.UNKNOWN) for x in new)
    return [*dict.fromkeys(found)]


def _is_expected(obstacle: Obstacle, earlier: Row) -> bool:
    """Return whether a channel is only idle, lacks its partner's files, or is created closed."""
    is_closed = not earlier and obstacle.text.startswith(f"CHLAUTH rule {obstacle.object} ")
    is_gap = (obstacle.cause, obstacle.answer) == ("NO_RECEIVER", ChannelAnswer.UNKNOWN)
    return is_closed or is_gap or obstacle.cause == "CHANNEL_DOWN"


def _is_stopped(network: Network, connection: Connection) -> bool:
    """Return whether a channel has a status, and all of its instances are STOPPED."""
    return connection_statuses(network, connection) == {"STOPPED"}


def _connections(network: Network, qmgrs: Collection[str]) -> list[Connection]:
    """List the connections to or from some queue managers, including those from outside the files.

    Automatic cluster channels between ingested members are left out, because flows cross them all.
    """
    snapshot, found, paired = network.snapshot, [], set()
    for x in list_connections(network, qmgrs):
        if not x.is_automatic:
            found.append(x)
            paired.add((x.dest, x.channel))
        elif _has_outside_members(network, network.channel(x.dest, x.channel)[c.CLUSTER]):
            found.append(x)
    for qmgr in sorted(qmgrs):
        channels = snapshot.grouped(MESSAGE_CHANNELS, qmgr, c.CHANNEL)
        for name in sorted({*channels, *network.definitions(qmgr, "channel")}):
            chltype = network.channel(qmgr, name).get(c.CHLTYPE)
            is_inbound = chltype in (*RECEIVERS, *CLIENT_CHANNELS)
            is_template = name.startswith(("SYSTEM.DEF.", "SYSTEM.AUTO."))
            if is_inbound and not is_template and (qmgr, name) not in paired:
                found.append(Connection("", name, qmgr))
    return found


@cached_per_network
def _has_outside_members(network: Network, cluster: str) -> bool:
    """Return whether a cluster has, or probably has, members that were not ingested."""
    rows = network.snapshot.lookup(CLUSTER_CHANNELS, c.CLUSTER, [cluster])
    members = {x[c.QMGR] for x in rows}
    network.snapshot.lookup(QUEUE_MANAGERS, c.QMGR, members)
    return len(members) == 1 or not all(map(network.is_ingested, members))
