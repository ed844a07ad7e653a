"""Find the messages that would end otherwise if their application kept its handle open.

A put ON_OPEN without an open_id is routed as a separate open, and so avoids a host that has failed.
A handle that was opened earlier would still send there. A route is *lost* if a new open could take
it within HANDLE_AGE before messages meet its plan, but no longer does. So is one that a new open
would take if its channel were not down since before that time, or since before the first snapshot.

Planning earlier snapshots is costly, so it is done only for the uses whose hosts show some trouble.

Source: SEMANTICS 6.
"""

from collections import defaultdict
from collections.abc import Collection, Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from itertools import chain, pairwise
from operator import itemgetter
from typing import Final, NamedTuple

from pyspark.sql import functions as F

from clwl_spark.lakehouse.counts.reading import Counts
from clwl_spark.lakehouse.events.outages import is_down
from clwl_spark.lakehouse.runs.stated_handles import are_handles_stated
from clwl_spark.lakehouse.store.lake import Lake
from clwl_spark.lakehouse.store.read_ahead import ReadAhead
from clwl_spark.lakehouse.summary.doubt import Doubt, DoubtKind
from clwl_spark.lakehouse.summary.inquiry import Inquiry
from clwl_spark.mq.algorithm.resolution import REQUEST, Request
from clwl_spark.mq.vocabulary import (
    DEFAULT_STATUS,
    TIER_OF_WAITING,
    Bind,
    DefBind,
    Disposition,
    ObjectType,
    Persistence,
    RouteSource,
)
from clwl_spark.routing.links.legs import Leg, evaluate_legs
from clwl_spark.routing.paths.put_plans import EXPECTED_SHARE, PutPlan, replan_with_statuses
from clwl_spark.routing.planning.plans import RuleSet
from clwl_spark.routing.plans.snapshot_paths import SnapshotPaths
from clwl_spark.rows import Row, group_by
from clwl_spark.snapshots.catalog import snapshot_catalog
from clwl_spark.snapshots.snapshot import Snapshot, is_in
from clwl_spark.snapshots.table_source import TableSource
from clwl_spark.spark.frames import to_arrow
from clwl_spark.tables import (
    CHANNEL_STATUS,
    CLUSTER_CHANNELS,
    HOPS,
    MESSAGES,
    QUEUES,
    ROUTE_CANDIDATES,
    ROUTE_PLANS,
    SNAPSHOTS,
)
from clwl_spark.tables import columns as c
from clwl_spark.tables.counts import LAST_PUT, WEIGHT
from clwl_spark.tables.hops import CLASS_ID, FIRST_PLAN_ID, HAPPENS, HOP
from clwl_spark.tables.timestamps import DAY, LAST, format_micros, from_epoch_micros

HANDLE_AGE: Final = 7 * DAY
"""How long a lost route keeps the doubt. Without a limit, a retired host would keep it for ever."""

_REMEDY: Final = (
    "State how the application opens the queue: add a column `bind` or `open_id` to the puts, or "
    "run the job once with --set null_open_id=own (an open for each put) or --set "
    "null_open_id=shared (one handle that stays open)"
)


class _Use(NamedTuple):
    """Messages that were first put with `first_plan`, and then meet `plan`.

    Times are in microseconds. `bound` means that they follow the handle of a gateway's channel.
    """

    plan: Row
    first_plan: Row
    is_forwarded: bool
    bound: bool
    first_put: int
    last_put: int
    messages: int

    @property
    def request(self) -> Request:
        return Request(*(self.plan[name] for name in REQUEST))

    @property
    def target(self) -> tuple[str, str]:
        """The queue manager and the name that the application puts to."""
        return self.first_plan[c.QMGR], self.first_plan[c.OBJECT_NAME]

    @property
    def opener(self) -> tuple[tuple[str, str], Request]:
        """What the uses of one handle have in common, whatever their snapshot."""
        return self.target, self.request._replace(snapshot_id="")

    @property
    def opened_name(self) -> str:
        """The name of the queue, or queue manager alias, among whose instances the plan chooses."""
        return self.plan[c.RESOLVED_QMGR] or self.plan[c.RESOLVED_OBJECT] or ""

    def may_be_bound_to(self, lost: "_LostRoute") -> bool:
        """Return whether a route was lost before these puts, but not longer than HANDLE_AGE."""
        if lost.is_standing:
            # A channel's handle is modelled from the first snapshot on, and so avoids that route.
            return not self.is_forwarded
        return self.first_put - HANDLE_AGE < lost.lost_at <= self.first_put


class _LostRoute(NamedTuple):
    """A row of `PutPlan.routes`, and the time from which no new open takes it.

    `is_standing` means that its channel was down already at that time.
    """

    route: Row
    lost_at: int
    is_standing: bool = False


def unstated_handles(inquiry: Inquiry) -> Iterator[Doubt]:
    """Yield a doubt for each queue whose messages arrive only if no older handle is still open."""
    lake = inquiry.whole_lake
    if not (lake.exists(HOPS.name) and lake.exists(SNAPSHOTS.name)) or are_handles_stated(lake):
        return
    if may_have_lost_routes(lake):
        yield from handle_doubts(inquiry.counts, lake, inquiry.context.rule_set())


def may_have_lost_routes(source: TableSource) -> bool:
    """Return whether there are several snapshots, or a cluster channel is down in the only one."""
    names = list(_periods_in_force(source))
    if len(names) != 1:
        return bool(names)
    statuses = source.in_memory(CHANNEL_STATUS.name, c.SNAPSHOT_ID, names, names=[c.STATUS])
    return any(map(is_down, statuses[c.STATUS].unique().to_pylist()))


def handle_doubts(counts: Counts, lake: Lake, rule_set: RuleSet) -> Iterator[Doubt]:
    """Yield the doubts about some counted messages. `lake` has the snapshots of all time."""
    history = _History(SnapshotPaths(lake, rule_set), _periods_in_force(lake))
    uses = [use for use in _read_uses(counts) if use.request.snapshot_id in history.periods]
    # Keep the first puts that chose a route, and the forwarded ones that follow a handle. A first
    # put that is bound has an open_id or a group, and a forwarded one that is not has just opened.
    suspects = [use for use in uses if use.bound == use.is_forwarded]
    suspects = _with_troubled_hosts(lake, history, suspects)
    suspects = _without_stated_handles(counts.lake, suspects)
    if not suspects:
        return

    # A channel's handle is modelled, so it is known to be no older than its last open.
    opens = defaultdict(list)
    for use in uses:
        if use.is_forwarded and not use.bound:
            opens[use.opener].append(use.first_put)

    at_risk = defaultdict(list)
    for use, lost in _stranding_routes(history, suspects):
        if not any(lost.lost_at <= time <= use.first_put for time in opens[use.opener]):
            at_risk[use.target].append((use, lost))
    for stranded in at_risk.values():
        yield _as_doubt(stranded)


def _as_doubt(stranded: Sequence[tuple[_Use, _LostRoute]]) -> Doubt:
    """Build the doubt about the uses of one target, each with a route that would strand it."""
    first_use, first_lost = min(stranded, key=lambda pair: (pair[0].first_put, pair[1].lost_at))
    qmgr, queue = first_use.target
    messages = sum({id(use): use.messages for use, _ in stranded}.values())
    last_put = max(
        use.last_put if lost.is_standing else min(use.last_put, lost.lost_at + HANDLE_AGE)
        for use, lost in stranded
    )
    time = format_micros(first_lost.lost_at, "seconds")
    when = "its channel failed" if first_lost.is_standing else time
    detail = (
        f"the puts to {queue} on {qmgr} do not show whether their handle stays open. A handle that "
        f"{first_use.plan[c.QMGR]} bound to {first_lost.route[c.DEST_QMGR]} before {when} would "
        f"keep sending there, and its messages (up to {messages:,}) would not arrive"
    )
    since = from_epoch_micros(first_use.first_put)
    until = from_epoch_micros(last_put + 1)
    return Doubt(DoubtKind.UNSTATED_HANDLES, detail, _REMEDY, since, until, qmgr, queue, messages)


def _periods_in_force(lake: TableSource) -> dict[str, range]:
    """Return the microseconds in which each valid snapshot is in force, in order."""
    refs = snapshot_catalog(lake).refs
    bounds = pairwise([*(ref.valid_from for ref in refs), LAST])
    periods = {ref.snapshot_id: range(*bound) for ref, bound in zip(refs, bounds, strict=True)}
    return {name: period for name, period in periods.items() if period.start < period.stop}


@dataclass(frozen=True)
class _History:
    """A lake's valid snapshots, with the time in which each is in force."""

    paths: SnapshotPaths
    periods: Mapping[str, range]

    def during(self, since: int, until: int) -> list[str]:
        """List the snapshots that are in force at some time from `since` up to `until`."""
        return [
            name
            for name, period in self.periods.items()
            if period.stop > since and period.start <= until
        ]

    def plans(self, name: str, requests: Collection[Request]) -> dict[Request, PutPlan]:
        """Plan requests that have no snapshot of their own in the snapshot `name`."""
        # Most steps of a timeline leave a sender's channels as they were in an earlier one.
        by_stand_in = group_by(
            requests, lambda request: self.paths.stand_in(name, ((c.QMGR, request.qmgr),))
        )
        plans: dict[Request, PutPlan] = {}
        for stand_in, own in by_stand_in.items():
            named = [request._replace(snapshot_id=stand_in) for request in own]
            plans.update(zip(own, self.paths(stand_in).plans_of(named).values(), strict=True))
        return plans


def _read_uses(counts: Counts) -> list[_Use]:
    """Return the period's successful puts to queues, except where MQ has recorded their route."""
    is_forwarded = F.col(HOP) > 1
    is_recorded = F.col(c.ROUTE_SOURCE).eqNullSafe(RouteSource.RECORDED.value)
    hops = counts.hops.where(
        F.coalesce(HAPPENS, F.lit(True))  # The hops of `cw.route` lack the column.
        & (F.col(c.REASON) == 0)
        & (F.col(c.OBJECT_TYPE) == ObjectType.QUEUE.value)
        & F.isnull(CLASS_ID)  # A dynamic queue has one host.
        & ~(is_forwarded & F.col(c.IS_LOCAL))
        & ~is_recorded
    )
    sums = hops.groupBy(c.PLAN_ID, FIRST_PLAN_ID, is_forwarded.alias("forwarded"), c.BOUND).agg(
        F.min(F.unix_micros(c.PUT_TIME)), F.max(F.unix_micros(LAST_PUT)), F.sum(WEIGHT)
    )
    rows = sums.collect()
    plan_ids = {plan_id for row in rows for plan_id in row[:2] if plan_id is not None}
    names = [c.PLAN_ID, *REQUEST, c.BIND_DEFAULT, c.RESOLVED_OBJECT, c.RESOLVED_QMGR]
    stored = counts.lake.in_memory(ROUTE_PLANS.name, c.PLAN_ID, sorted(plan_ids), names=names)
    plans = {plan[c.PLAN_ID]: plan for plan in stored.to_pylist()}
    return [
        _Use(plans[plan_id], plans[first_plan_id], *others)
        for plan_id, first_plan_id, *others in rows
        if plan_id in plans and first_plan_id in plans
    ]


def _with_troubled_hosts(lake: Lake, history: _History, uses: Sequence[_Use]) -> list[_Use]:
    """Keep the uses that avoid a failed or suspended host, or whose name has lately lost one."""
    if not uses:
        return []
    since = min(use.first_put for use in uses) - HANDLE_AGE
    snapshots = history.during(since, max(use.last_put for use in uses))

    plan_ids = sorted({use.plan[c.PLAN_ID] for use in uses})
    names = [c.PLAN_ID, c.ELIMINATED_BY, c.STATUS_TIER, c.PUT_ENABLED, c.SUSPENDED]
    candidates = lake.in_memory(ROUTE_CANDIDATES.name, c.PLAN_ID, plan_ids, names=names)
    troubled_plans = {
        row[c.PLAN_ID]
        for row in candidates.filter(candidates[c.ELIMINATED_BY].is_valid()).to_pylist()
        if _is_down(row) or row[c.SUSPENDED] or row[c.PUT_ENABLED] is False
    }
    heads = dict.fromkeys(history.paths.heads[name] for name in snapshots)
    shrunk = _names_that_lose_hosts(lake, list(heads), {use.opened_name for use in uses})
    return [
        use for use in uses if use.plan[c.PLAN_ID] in troubled_plans or use.opened_name in shrunk
    ]


def _is_down(candidate: Row) -> bool:
    return bool((candidate[c.STATUS_TIER] or 0) >= TIER_OF_WAITING)


def _names_that_lose_hosts(lake: Lake, snapshots: Sequence[str], names: set[str]) -> set[str]:
    """Return the names that lose an instance, or its CLUSRCVR, from one snapshot to the next."""
    if len(snapshots) == 1:  # This saves reading it.
        return set()
    source = ReadAhead.over(lake, snapshots)  # A week of hourly statuses is 168 snapshots.
    instances = (_instances(Snapshot.of(source, name), names) for name in snapshots)
    return {name for earlier, later in pairwise(instances) for name, *_ in earlier - later}


def _instances(snapshot: Snapshot, names: set[str]) -> set[tuple[str, ...]]:
    """Return the (name, queue manager, cluster, channel) by which some names can be reached."""
    channels = defaultdict(list)
    for qmgr, channel in snapshot.distinct(CLUSTER_CHANNELS.name, [c.QMGR, c.CHANNEL]):
        channels[qmgr].append(channel)
    queues = snapshot.distinct(
        QUEUES.name, [c.QUEUE, c.QMGR, c.CLUSTER], lambda column: is_in(column(c.QUEUE), names)
    )
    return {
        (name, qmgr, cluster, channel)
        for name, qmgr, cluster in queues
        for channel in channels[qmgr]
    }


def _without_stated_handles(lake: Lake, uses: Sequence[_Use]) -> list[_Use]:
    """Keep the uses with puts that bind on open, and have no open_id. Only those are counted."""
    if not uses:
        return []
    bind = F.coalesce(c.BIND, F.lit(Bind.AS_Q_DEF.value))
    puts = lake.read(MESSAGES.name).where(
        F.col(c.QMGR).isin(*{use.target[0] for use in uses})
        & F.isnull(c.OPEN_ID)
        & bind.isin(Bind.AS_Q_DEF.value, Bind.ON_OPEN.value)
        & F.col(c.OBJECT_NAME).isin(*{use.target[1] for use in uses})
    )
    time = F.unix_micros(c.PUT_TIME)
    sums = puts.groupBy(c.QMGR, c.OBJECT_NAME, bind.alias(c.BIND)).agg(
        F.min(time).alias("first"), F.max(time).alias("last"), F.count(time).alias(WEIGHT)
    )
    unstated = group_by(to_arrow(sums).to_pylist(), itemgetter(c.QMGR, c.OBJECT_NAME))

    kept = []
    for use in uses:
        binds_by_default = use.is_forwarded or use.plan[c.BIND_DEFAULT] == DefBind.OPEN
        messages = sum(
            row[WEIGHT]
            for row in unstated.get(use.target, ())
            if (binds_by_default or row[c.BIND] == Bind.ON_OPEN)
            and row["first"] <= use.last_put
            and row["last"] >= use.first_put
        )
        if messages:
            kept.append(use._replace(messages=min(messages, use.messages)))
    return kept


def _stranding_routes(history: _History, uses: Sequence[_Use]) -> Iterator[tuple[_Use, _LostRoute]]:
    """Yield each use with each of its lost routes on which its messages would not arrive."""
    uses_by_snapshot = group_by(uses, lambda use: use.request.snapshot_id)
    requests = {use.request._replace(snapshot_id="") for use in uses}
    since = min(use.first_put for use in uses) - HANDLE_AGE
    until = max(use.last_put for use in uses) + HANDLE_AGE

    # By request and then by host and channel: the routes that opens have taken so far, and those on
    # which messages would be waiting, unless the channel starts again.
    taken: dict[Request, dict[tuple[str, str], _LostRoute]] = defaultdict(dict)
    waiting: dict[Request, list[tuple[_Use, _LostRoute]]] = defaultdict(list)
    snapshots = history.during(since, until)
    taken.update(_standing_outages(history, snapshots[0], requests))
    for name in snapshots:
        if not uses_by_snapshot and not any(waiting.values()):
            break
        plans = history.plans(name, requests)
        for request, plan in plans.items():
            taken[request] |= _routes_lost_at(plan, history.periods[name].stop)
            working = {_key(row) for row in plan.candidates if not _is_down(row)}
            waiting[request] = [
                (use, lost) for use, lost in waiting[request] if _key(lost.route) not in working
            ]

        for use in uses_by_snapshot.pop(name, ()):
            request = use.request._replace(snapshot_id="")
            for lost in filter(use.may_be_bound_to, taken[request].values()):
                disposition = _bound_failure(history, use, plans[request], lost.route)
                if disposition == Disposition.WAITING:
                    waiting[request].append((use, lost))
                elif disposition:
                    yield use, lost
    yield from chain.from_iterable(waiting.values())


def _standing_outages(
    history: _History, name: str, requests: Collection[Request]
) -> Iterator[tuple[Request, dict[tuple[str, str], _LostRoute]]]:
    """Yield the routes that each request would take if a snapshot had no channel down."""
    recovered = {
        request: (plan, {_key(row): DEFAULT_STATUS for row in plan.candidates if _is_down(row)})
        for request, plan in history.plans(name, requests).items()
        if any(map(_is_down, plan.candidates))
    }
    paths = history.paths(name)
    healthy = replan_with_statuses(list(recovered.values()), paths.network.snapshot, paths.rule_set)
    start = history.periods[name].start
    for request, plan in zip(recovered, healthy, strict=True):
        yield request, _routes_lost_at(plan, start, is_standing=True)


def _routes_lost_at(
    plan: PutPlan, time: int, *, is_standing: bool = False
) -> dict[tuple[str, str], _LostRoute]:
    """Return the routes that an open can take under a plan, by host and channel."""
    return {
        _key(route): _LostRoute(route, time, is_standing)
        for route in plan.routes
        if route[EXPECTED_SHARE] > 0
    }


def _key(route: Row) -> tuple[str, str]:
    return route[c.DEST_QMGR], route[c.CHANNEL]


def _bound_failure(history: _History, use: _Use, plan: PutPlan, route: Row) -> Disposition | None:
    """Return how a use's messages would fail if they were bound to a route; None if they arrive."""
    candidates = [row for row in plan.candidates if _key(row) == _key(route)]
    if use.is_forwarded and not candidates:
        return None  # The channel opens the queue again (P51).
    if route[c.IS_LOCAL] and any(row[c.PUT_ENABLED] is False for row in candidates):
        return Disposition.REFUSED  # P46

    snapshot_id = use.request.snapshot_id
    leg = Leg(
        snapshot_id=snapshot_id,
        plan_id=use.plan[c.PLAN_ID],
        at_qmgr=use.plan[c.QMGR],
        reason=0,
        dest_qmgr=route[c.DEST_QMGR],
        dest_object=route[c.DEST_OBJECT],
        channel=route[c.CHANNEL],
        cluster=route[c.CLUSTER],
        xmitq=route[c.XMITQ],
        is_local=route[c.IS_LOCAL],
        bound=True,
        bind=Bind.ON_OPEN.value,
        in_group=False,
        persistence=Persistence.UNKNOWN,
        arrival="",
        msg_length=None,
    )
    plans = {leg.plan_id: replace(plan, plan=plan.plan | {c.SNAPSHOT_ID: snapshot_id})}
    (result,) = evaluate_legs(history.paths(snapshot_id), [leg], plans, is_last=False, expects=True)
    for ending, copies, _subscription in result.endings:
        # Nothing is known about a host that has vanished from the snapshot.
        if copies and (ending.is_harm or (ending.is_unknown and not candidates)):
            return ending.disposition
    return None
